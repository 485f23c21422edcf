// SPDX-License-Identifier: Apache-2.0
#include "admin/accept.h"

#include "admin/cloud_list.h"
#include "admin/measurement_list.h"
#include "admin/role_rules.h"
#include "admin/utf.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

enum { RULES_MAX = 64 << 10 };

/* Every report of `avocado measure` has a line that begins like this. */
static const char MEASURE_REPORT[] = "\n  in a policy of evidence";

/* Replaces a list of measurements by its rules. Rules stay as they are. */
static enum err convert_list(struct accepted *a, struct explain *why)
{
    char *rules = NULL;

    a->is_cloud_list = cloud_list_detect(a->rules);
    if (a->is_cloud_list) {
        explain(why, "this list of guest images is for 'avocado owner init --cloud' and 'avocado "
                     "verify --accept'");
        return ERR_USAGE;
    }
    a->is_list = measurement_list_detect(a->rules);
    if (a->is_list) {
        TRY(measurement_list_to_rules(a->rules, &rules, why));
        free(a->rules);
        a->rules = rules;
    }
    return OK;
}

static void explain_unread(int error, struct explain *why)
{
    if (error == EFBIG) {
        explain(why,
                "the file is larger than %d KiB; remove its comments, and the "
                "measurements of releases that no longer run",
                RULES_MAX >> 10);
    } else {
        explain(why,
                "%s; give a file with rules of evidence, or a measurement of SGX (64 hex "
                "digits) or SNP (96)",
                strerror(error));
    }
}

/* A measurement alone is enough for SGX and SNP. TDX also needs the RTMRs, and so a file. */
enum err accept_read(const char *option, const char *value, const char *role, struct accepted *ret,
                     struct explain *why)
{
    size_t n = strlen(value);
    struct attest_policy *rules = calloc(1, sizeof(*rules));
    struct explain inner = {"it is neither a readable file with rules of evidence, nor a "
                            "measurement of SGX (64 hex digits) or SNP (96)"};
    enum err err = ERR_USAGE;
    char text[160], *selected = NULL;

    if ((n == 64 || n == 96) && hex_span(value, HEX_ANY) == n) {
        (void)snprintf(text, sizeof(text), "version: 2\n%s: [%s]\n",
                       n == 64 ? "sgx:\n  mrenclave" : "snp:\n  measurement", value);
        ret->rules = strdup(text);
        n = strlen(text);
    } else if (slurp_at(AT_FDCWD, value, RULES_MAX, (uint8_t **)&ret->rules, &n) != SLURP_OK) {
        explain_unread(errno, &inner);
    }
    if (rules != NULL && ret->rules != NULL &&
        utf_decode((uint8_t **)&ret->rules, &n, &inner) == OK && strlen(ret->rules) == n &&
        convert_list(ret, &inner) == OK &&
        role_rules_select(ret->rules, role, &selected, rules, &inner) == OK) {
        ret->names_programs =
            rules->section[ATTEST_SGX].given || rules->section[ATTEST_SOFTWARE].given;
        ret->has_bare_snp =
            rules->section[ATTEST_SNP].given && rules->section[ATTEST_SNP].vtpm == ATTEST_VTPM_NONE;
        err = OK;
    }
    if (err != OK && ret->rules != NULL && strstr(ret->rules, MEASURE_REPORT) != NULL) {
        explain(&inner, "this is the report that 'avocado measure' prints for people to read. Give "
                        "a release's list of measurements, which 'avocado-enclave measure' or "
                        "'avocado measure --list' prints, or copy the report's values into a file "
                        "of rules (docs/reference/policy.md)");
    }
    free(selected);
    free(rules);
    explain(why, "%s %s: %s", option, value, inner.text);
    return err;
}

bool accept_nth_program(const struct cas_role *role, uint32_t n,
                        char to[static 2 * MEASUREMENT_LEN + 1])
{
    const struct attest_section *s = &role->evidence.section[ATTEST_SOFTWARE];

    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (strcmp(s->reg[i].name, "mrenclave") == 0 && n < s->reg[i].n) {
            (void)hex_encode(s->reg[i].allowed[n].b, MEASUREMENT_LEN, to);
            return true;
        }
    }
    return false;
}
