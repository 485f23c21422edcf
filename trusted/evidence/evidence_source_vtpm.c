// SPDX-License-Identifier: Apache-2.0
/* The part of a source's text that names a vTPM, and its options. */
#include "os/address.h"
#include "trusted/evidence/evidence_internal.h"

bool evidence_metadata_address(const char *text, struct address *ret)
{
    char ip[ADDRESS_IP_TEXT];
    uint16_t port = 0;

    return address_split(text, ip, sizeof(ip), &port) && address_parse(ip, port, ret);
}

static bool take_options(char *options, struct evidence_source *to)
{
    bool good = evidence_take_path("/dev/tpmrm0", to->tpm) &&
                evidence_take_path("169.254.169.254:80", to->metadata);
    struct address address;

    while (good && options != NULL) {
        char *name = options, *value;

        options = evidence_cut(name, ',');
        value = evidence_cut(name, '=');
        if (strcmp(name, "tpm") == 0) {
            good = evidence_take_path(value, to->tpm);
        } else {
            good = strcmp(name, "metadata") == 0 && to->vtpm == ATTEST_VTPM_AZURE &&
                   evidence_take_path(value, to->metadata) &&
                   evidence_metadata_address(to->metadata, &address);
        }
    }
    return good;
}

enum err evidence_vtpm_parse(const char *text, const char *vtpm, char *options,
                             struct evidence_source *to, struct explain *why)
{
    if (!attest_vtpm_parse(to->kind, vtpm, &to->vtpm)) {
        return evidence_refuse_source(text, NULL, why);
    }
    if (!take_options(options, to)) {
        return evidence_refuse_source(
            text, "permitted options are tpm=PATH, and on Azure metadata=IP:PORT", why);
    }
    return OK;
}
