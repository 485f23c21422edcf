// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_FIRMWARE_CHECK_H
#define CLI_ATTEST_FIRMWARE_CHECK_H

/* What can be checked about a value of a cloud's firmware, and the option --accept-firmware. */

#include "admin/cloud_list.h"

#define ACCEPT_FIRMWARE_OPTION(to)                                                                 \
    TEXT_OPTION(                                                                                   \
        "accept-firmware", "LIST", to,                                                             \
        "for a cloud's firmware: values in hex, 'endorsed', 'any' or versions, with commas")

enum firmware_rating {
    FIRMWARE_UNVERIFIED, /* It could forge the registers of the image. */
    FIRMWARE_SETTINGS,   /* It configures firmware that another register names. */
    FIRMWARE_ENDORSED,
    FIRMWARE_UNSAFE, /* It admits any guest, and is never accepted. */
};

struct firmware_value {
    const char *name, *hex;
    /* From firmware_check: */
    enum firmware_rating rating;
    struct explain finding;
};

/* Fetches the endorsement of an MRTD from Google, or from $AVOCADO_GOOGLE_ENDORSEMENTS. */
void firmware_check(const struct cloud_platform *p, struct firmware_value *value);

/* Whom the user trusts besides the processor's vendor, as words that follow "trusts", or NULL. The
 * evidence is of hardware, and `p` is NULL outside a known cloud. */
const char *firmware_trusted_party(const struct attest_verdict *v, const struct cloud_platform *p);
/* Whether the evidence is of a VM, whose kernel gets ACPI tables. */
bool firmware_has_acpi(const struct attest_verdict *v);

/* In these, `option` is the value of --accept-firmware, or NULL. USAGE */
enum err firmware_option_check(const char *option, struct explain *why);
bool firmware_option_has(const char *option, const char *word);
bool firmware_option_accepts(const char *option, const struct firmware_value *value);

/*
 * Other items accept processors whose firmware is below the policy, which `any` does not cover:
 * a version such as Milan:snp=24, one of Intel's statuses or advisories, or one of these words.
 */
#define FIRMWARE_NO_ALIAS_CHECK "no-alias-check"
#define FIRMWARE_UNKNOWN_ADVISORIES "unknown-advisories"
bool firmware_option_has_versions(const char *option);
/* A version also covers all higher ones. */
bool firmware_option_covers(const char *option, const char *item);

#endif
