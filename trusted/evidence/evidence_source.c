// SPDX-License-Identifier: Apache-2.0
/* The text that names a source of evidence: KIND[+VTPM][:DIR][,OPTION=VALUE]... */
#include "trusted/evidence/evidence_internal.h"

#include "os/address.h"

#include <stdio.h>

static enum err refuse(const char *text, const char *reason, struct explain *why)
{
    explain(why, "evidence '%s': %s", text, reason);
    return ERR_USAGE;
}

/* Ends `text` at the first `separator`, and returns what followed it, or NULL. */
static char *cut(char *text, char separator)
{
    char *at = strchr(text, separator);

    if (at == NULL) {
        return NULL;
    }
    *at = '\0';
    return at + 1;
}

static bool take_path(const char *path, char to[static EVIDENCE_PATH_MAX + 1])
{
    if (path == NULL || path[0] == '\0' || strlen(path) > EVIDENCE_PATH_MAX) {
        return false;
    }
    memcpy(to, path, strlen(path) + 1);
    return true;
}

bool evidence_metadata_address(const char *text, struct address *ret)
{
    char ip[ADDRESS_IP_TEXT];
    uint16_t port = 0;

    return address_split(text, ip, sizeof(ip), &port) && address_parse(ip, port, ret);
}

static bool take_options(char *options, struct evidence_source *to)
{
    bool good = take_path("/dev/tpmrm0", to->tpm) && take_path("169.254.169.254:80", to->metadata);
    struct address address;

    while (good && options != NULL) {
        char *name = options, *value;

        options = cut(name, ',');
        value = cut(name, '=');
        if (strcmp(name, "tpm") == 0) {
            good = take_path(value, to->tpm);
        } else {
            good = strcmp(name, "metadata") == 0 && to->vtpm == ATTEST_VTPM_AZURE &&
                   take_path(value, to->metadata) &&
                   evidence_metadata_address(to->metadata, &address);
        }
    }
    return good;
}

RESULT evidence_source_parse(const char *text, struct evidence_source *ret, struct explain *why)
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
        return refuse("...", "the path is empty or too long", why);
    }
    /* Without a vTPM there are no options, and a path may have commas. */
    if (kind[strcspn(kind, "+:")] == '+') {
        options = cut(kind, ',');
    }
    path = cut(kind, ':');
    vtpm = cut(kind, '+');
    if (!attest_kind_parse(kind, &ret->kind) ||
        (vtpm != NULL && !attest_vtpm_parse(ret->kind, vtpm, &ret->vtpm))) {
        return refuse(text,
                      "permitted are software:DIR, sgx, snp and tdx, the last three also with "
                      ":DIR; with a vTPM snp+azure, tdx+azure, snp+host and software+host:DIR",
                      why);
    }
    if (vtpm != NULL && !take_options(options, ret)) {
        return refuse(text, "permitted options are tpm=PATH, and on Azure metadata=IP:PORT", why);
    }
    if (ret->vtpm == ATTEST_VTPM_AZURE && path != NULL) {
        return refuse(text, "Azure's evidence needs no folder; ',tpm=PATH' names a device", why);
    }
    path = path == NULL ? defaults[ret->kind] : path;
    if (!take_path(path, ret->path)) {
        return refuse(text,
                      path == NULL ? "software needs the folder of its platform, as software:DIR"
                                   : "the path is empty or too long",
                      why);
    }
    return OK;
}
