// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/firmware_check.h"

#include "cli/attest/google_endorsement.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/collateral/vendor_http.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

enum { FETCH_MS = 10000, MRTD_LEN = 48, URL_SIZE = 1024 };

static const char google_endorsements[] =
    "https://storage.googleapis.com/gce_tcb_integrity/ovmf_x64_csm/tdx";
static const char known_key[] = "a key that is known from published evidence of Azure's paravisors";

/* The first row that matches applies. ADR 296 has the sources of the values. */
static const struct {
    const char *name, *hex;
    enum firmware_rating rating;
    const char *finding;
} findings[] = {
    {"id_key_digest",
     "0356215882a825279a85b300b0b742931d113bf7e32dde2e"
     "50ffde7ec743ca491ecdd7f336dc28a6e0b2bb57af7a44a3",
     FIRMWARE_ENDORSED, known_key},
    {"id_key_digest",
     "942fd93ebde6ea7a96efadeafc60f1c6b3d10e703b1dafd7"
     "555b92f7f3d32d0e006767648cba5b102af3d65756af4177",
     FIRMWARE_ENDORSED, known_key},
    {"id_key_digest",
     "000000000000000000000000000000000000000000000000"
     "000000000000000000000000000000000000000000000000",
     FIRMWARE_UNSAFE, "UNSAFE: nobody has signed this paravisor, so the value admits any guest"},
    {"id_key_digest", NULL, FIRMWARE_UNVERIFIED,
     "NOT VERIFIED: this release does not know the key as Microsoft's"},
    {"pcr2", "3d458cfe55cc03ea1f443f1562beec8df51c75e14a9fcf9a7234a13f198e7969", FIRMWARE_ENDORSED,
     "the firmware has loaded no further driver"},
    {"pcr2", NULL, FIRMWARE_UNVERIFIED,
     "NOT VERIFIED: UEFI drivers, either the firmware's own or the host's"},
    {"mrtd", NULL, FIRMWARE_UNVERIFIED,
     "NOT VERIFIED: the paravisor and firmware, for which there is no endorsement to check"},
    {"rtmr0", NULL, FIRMWARE_SETTINGS,
     "NOT VERIFIED: the firmware's variables and ACPI tables, which Google does not sign; code in "
     "those tables can read the guest"},
    {"vtpm_key", NULL, FIRMWARE_UNVERIFIED,
     "NOT VERIFIED: the key of one instance's TPM; compare it with that instance's console"},
};

static enum err check_with_google(const char *hex, struct explain *why)
{
    const char *mirror = getenv("AVOCADO_GOOGLE_ENDORSEMENTS");
    struct vendor_answer answer = {0};
    struct vendor_http *http = NULL;
    uint8_t mrtd[MRTD_LEN];
    char url[URL_SIZE];
    enum err err;

    if (!hex_decode(hex, strlen(hex), HEX_LOWER, mrtd, sizeof(mrtd))) {
        explain(why, "it is no MRTD");
        return ERR_MALFORMED;
    }
    (void)snprintf(url, sizeof(url), "%s/%s.binarypb",
                   mirror == NULL ? google_endorsements : mirror, hex);
    TRY(vendor_http_open(&(struct vendor_http_options){.timeout_ms = FETCH_MS}, &http, why));
    err = vendor_http_get(http, url, &answer, why);
    if (err == OK) {
        err = google_endorsement_verify(answer.body, google_endorsement_root(),
                                        (struct bytes){mrtd, sizeof(mrtd)}, why);
    } else if (answer.status == 404) {
        explain(why, "Google has published no endorsement of this firmware");
    }
    vendor_http_close(http);
    return err;
}

void firmware_check(const struct cloud_platform *p, struct firmware_value *value)
{
    struct explain cause = {{0}};

    value->rating = FIRMWARE_UNVERIFIED;
    if (strcmp(p->cloud, "google") == 0 && strcmp(value->name, "mrtd") == 0) {
        if (check_with_google(value->hex, &cause) == OK) {
            value->rating = FIRMWARE_ENDORSED;
            explain(&value->finding, "Google has signed an endorsement of this firmware");
        } else {
            explain(&value->finding, "NOT VERIFIED: %s", cause.text);
        }
        return;
    }
    for (size_t i = 0; i < countof(findings); i++) {
        if (strcmp(findings[i].name, value->name) == 0 &&
            (findings[i].hex == NULL || strcmp(findings[i].hex, value->hex) == 0)) {
            value->rating = findings[i].rating;
            explain(&value->finding, "%s", findings[i].finding);
            return;
        }
    }
}

/* Evidence does not show the kernel's command line, so only the user knows whether AML is off. */
const char *firmware_trusted_party(const struct attest_verdict *v, const struct cloud_platform *p)
{
    if (v->vtpm != ATTEST_VTPM_NONE) {
        return attest_vtpm_trusts(v->vtpm);
    }
    if (!firmware_has_acpi(v)) {
        return NULL;
    }
    if (p != NULL && strcmp(p->cloud, "google") == 0) {
        return "Google, whose ACPI tables can run code in the guest and read its memory";
    }
    return "the host, whose ACPI tables can run code in the guest and read its memory, unless the "
           "measurement is of a direct boot with cmdline-ROLE-no-aml";
}

bool firmware_has_acpi(const struct attest_verdict *v)
{
    return v->kind == ATTEST_SNP || v->kind == ATTEST_TDX;
}

/* ---- --accept-firmware ---- */

static const char *next_item(const char *item)
{
    const char *comma = strchr(item, ',');

    return comma == NULL ? NULL : comma + 1;
}

static bool is_item(const char *item, const char *word)
{
    return strcspn(item, ",") == strlen(word) && strncasecmp(item, word, strlen(word)) == 0;
}

/* Reads PRODUCT:NAME=NUMBER. Returns the length up to the number, or 0 for any other item. */
static size_t read_version(const char *item, uint64_t *ret)
{
    const size_t n = strcspn(item, ",=");
    const char *end = NULL;

    if (item[n] == '=' && memchr(item, ':', n) != NULL) {
        end = decimal_prefix(item + n + 1, UINT32_MAX, ret);
    }
    return end != NULL && (*end == ',' || *end == '\0') ? n + 1 : 0;
}

static bool is_version_item(const char *item)
{
    bool is_status = false;
    uint64_t unused;

    for (enum attest_tcb status = ATTEST_TCB_UP_TO_DATE; status < ATTEST_TCB_NOT_SUPPORTED;
         status++) {
        is_status |= is_item(item, attest_tcb_name(status));
    }
    return is_status || read_version(item, &unused) > 0 || strncmp(item, "INTEL-", 6) == 0 ||
           is_item(item, FIRMWARE_NO_ALIAS_CHECK) || is_item(item, FIRMWARE_UNKNOWN_ADVISORIES);
}

enum err firmware_option_check(const char *option, struct explain *why)
{
    for (const char *item = option; item != NULL; item = next_item(item)) {
        const size_t n = strcspn(item, ",");

        if (!is_item(item, "endorsed") && !is_item(item, "any") && !is_version_item(item) &&
            (hex_span(item, HEX_ANY) != n || (n != 64 && n != 96))) {
            explain(why, "--accept-firmware takes values of 64 or 96 hex digits, 'endorsed', "
                         "'any', or the versions that a refusal prints, with commas");
            return ERR_USAGE;
        }
    }
    return OK;
}

bool firmware_option_has_versions(const char *option)
{
    while (option != NULL && !is_version_item(option)) {
        option = next_item(option);
    }
    return option != NULL;
}

bool firmware_option_covers(const char *option, const char *item)
{
    uint64_t needed = 0, given = 0;
    const size_t n = read_version(item, &needed);

    for (const char *at = option; n > 0 && at != NULL; at = next_item(at)) {
        if (read_version(at, &given) == n && strncasecmp(at, item, n) == 0 && given <= needed) {
            return true;
        }
    }
    return firmware_option_has(option, item);
}

bool firmware_option_has(const char *option, const char *word)
{
    while (option != NULL && !is_item(option, word)) {
        option = next_item(option);
    }
    return option != NULL;
}

bool firmware_option_accepts(const char *option, const struct firmware_value *value)
{
    return value->rating != FIRMWARE_UNSAFE &&
           (firmware_option_has(option, value->hex) || firmware_option_has(option, "any") ||
            (firmware_option_has(option, "endorsed") && value->rating != FIRMWARE_UNVERIFIED));
}
