// SPDX-License-Identifier: Apache-2.0
/* The text that names a source of evidence: KIND[+VTPM][:DIR][,OPTION=VALUE]... */
#include "trusted/evidence/evidence_internal.h"

#include <stdio.h>

enum err evidence_refuse_source(const char *text, const char *reason, struct explain *why)
{
    explain(why, "evidence '%s': %s", text,
            reason != NULL
                ? reason
                : "permitted are software:DIR, sgx, snp and tdx, the last three also with "
                  ":DIR; with a vTPM snp+azure, tdx+azure, snp+host and software+host:DIR; "
                  "and agent:SOCKET");
    return ERR_USAGE;
}

char *evidence_cut(char *text, char separator)
{
    char *at = strchr(text, separator);

    if (at == NULL) {
        return NULL;
    }
    *at = '\0';
    return at + 1;
}

bool evidence_take_path(const char *path, char to[static EVIDENCE_PATH_MAX + 1])
{
    if (path == NULL || path[0] == '\0' || strlen(path) > EVIDENCE_PATH_MAX) {
        return false;
    }
    memcpy(to, path, strlen(path) + 1);
    return true;
}

enum err evidence_source_parse(const char *text, struct evidence_source *ret, struct explain *why)
{
    static const char *const defaults[ATTEST_KINDS_N] = {
        [ATTEST_SGX] = "/dev/attestation",
        [ATTEST_TDX] = "/sys/kernel/config/tsm/report",
        [ATTEST_SNP] = "/sys/kernel/config/tsm/report",
    };
    char kind[4 * EVIDENCE_PATH_MAX], *options = NULL, *vtpm;
    const char *path;

    *ret = (struct evidence_source){0};
    if (snprintf(kind, sizeof(kind), "%s", text) >= (int)sizeof(kind)) {
        return evidence_refuse_source("...", "the path is empty or too long", why);
    }
    /* Without a vTPM there are no options, and a path may have commas. */
    if (kind[strcspn(kind, "+:")] == '+') {
        options = evidence_cut(kind, ',');
    }
    path = evidence_cut(kind, ':');
    if (strcmp(kind, "agent") == 0 && evidence_take_path(path, ret->path)) {
        ret->is_agent = true;
        return OK;
    }
    vtpm = evidence_cut(kind, '+');
    if (!attest_kind_parse(kind, &ret->kind)) {
        return evidence_refuse_source(text, NULL, why);
    }
    if (vtpm != NULL) {
        TRY(evidence_vtpm_parse(text, vtpm, options, ret, why));
    }
    if (ret->vtpm == ATTEST_VTPM_AZURE && path != NULL) {
        return evidence_refuse_source(
            text, "Azure's evidence needs no folder; ',tpm=PATH' names a device", why);
    }
    path = path == NULL ? defaults[ret->kind] : path;
    if (!evidence_take_path(path, ret->path)) {
        return evidence_refuse_source(
            text,
            path == NULL ? "software needs the folder of its platform, as software:DIR"
                         : "the path is empty or too long",
            why);
    }
    return OK;
}
