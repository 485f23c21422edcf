// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/attest_policy.h"

#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/attest/attest_internal.h"
#include "trusted/attest/attest_policy_schema.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    POLICY_TEXT_MAX = 64 << 10,
    LAUNCH_OFFSET = ATTEST_LAUNCH_BOOTLOADER - ATTEST_BOOTLOADER,
    AMD_PRODUCTS = (1 << ATTEST_PRODUCTS_N) - (1 << ATTEST_MILAN),
};

/* One section while it is judged. */
struct judge {
    struct schema *s;
    uint32_t line; /* where the section starts */
    enum attest_kind kind;
    bool is_version_1;
    bool amends; /* a key that is absent leaves its rule as it is */
};

static uint32_t line_of(const struct schema *s, const char *key)
{
    return yaml_scan_line(&s->scan, key, 0);
}

/* Complaints name a line: of several mentions of a key, the first after the section's own. */
static enum err refuse(const struct judge *j, const char *key, const char *found,
                       const char *permitted)
{
    j->s->nth = 0;
    for (uint32_t i = 0; i < j->s->scan.keys_n; i++) {
        if (j->s->scan.keys[i].line < j->line && strcmp(j->s->scan.keys[i].name, key) == 0) {
            j->s->nth++;
        }
    }
    return schema_refuse(j->s, key, found, permitted);
}

static enum err get_number(const struct judge *j, const char *key, const char *text, uint64_t max,
                           uint64_t *ret)
{
    struct explain quiet = {0};
    struct schema s = {.why = &quiet};
    char permitted[64];

    if (schema_get_number(&s, &(struct schema_number){key, text, 0, max, false}, ret) != OK) {
        (void)snprintf(permitted, sizeof(permitted), "a whole number from 0 to %llu",
                       (unsigned long long)max);
        return refuse(j, key, text, permitted);
    }
    return OK;
}

/* "14d", "36h", "600s" */
static bool read_age(const char *text, uint64_t *ret)
{
    uint64_t v = 0;
    size_t n = strspn(text, "0123456789");

    if (n == 0 || n > 6 || text[n] == '\0' || text[n + 1] != '\0') {
        return false;
    }
    (void)decimal_prefix(text, UINT64_MAX, &v);
    switch (text[n]) {
    case 'd':
        v *= 86400;
        break;
    case 'h':
        v *= 3600;
        break;
    case 's':
        break;
    default:
        return false;
    }
    *ret = v;
    return v > 0;
}

static enum err get_mask(const struct judge *j, const char *key, const char *text, uint64_t *ret)
{
    size_t n = text == NULL ? 0 : strlen(text);

    if (text == NULL) {
        return OK;
    }
    if (strncmp(text, "0x", 2) != 0 || !hex_number(text + 2, n - 2, ret)) {
        return refuse(j, key, text, "a mask in hex, as 0x40000");
    }
    return OK;
}

/* One of two words; the first is `false`. */
static enum err get_choice(const struct judge *j, const char *key, const char *text,
                           const char *const words[2], bool *ret)
{
    char permitted[64];

    if (text == NULL) {
        return OK;
    }
    for (unsigned i = 0; i < 2; i++) {
        if (strcmp(text, words[i]) == 0) {
            *ret = i == 1;
            return OK;
        }
    }
    (void)snprintf(permitted, sizeof(permitted), "%s or %s", words[0], words[1]);
    return refuse(j, key, text, permitted);
}

static enum err get_statuses(const struct judge *j, const struct attest_raw_list *list,
                             uint32_t *ret)
{
    uint32_t accept = 0;

    if (list->v == NULL) {
        *ret = j->amends ? *ret : 1U << ATTEST_TCB_UP_TO_DATE;
        return OK;
    }
    for (uint32_t i = 0; i < list->n; i++) {
        enum attest_tcb tcb = ATTEST_TCB_NONE;

        if (!attest_tcb_parse(list->v[i], &tcb) || tcb == ATTEST_TCB_REVOKED ||
            tcb == ATTEST_TCB_NOT_SUPPORTED) {
            return refuse(j, "tcb_statuses", list->v[i],
                          "UpToDate, SWHardeningNeeded, ConfigurationNeeded, ... as Intel names "
                          "them, but not Revoked and not NotSupported");
        }
        accept |= 1U << tcb;
    }
    *ret = accept;
    return OK;
}

bool attest_advisories_has(const struct attest_advisories *list, const char *id)
{
    for (uint32_t i = 0; i < list->n; i++) {
        if (strcmp(list->id[i], id) == 0) {
            return true;
        }
    }
    return false;
}

/* The spelling is strict, because a mistyped name among the forbidden ones would forbid nothing. */
static bool is_advisory(const char *id)
{
    static const char *const series[] = {"INTEL-SA-", "INTEL-DOC-"};

    for (size_t i = 0; i < countof(series); i++) {
        size_t n = strlen(series[i]);

        if (strncmp(id, series[i], n) == 0) {
            return strspn(id + n, "0123456789") == 5 && id[n + 5] == '\0';
        }
    }
    return false;
}

static bool is_waived(const struct judge *j, const struct attest_raw_list *list)
{
    return j->amends && list->n == 1 && strcmp(list->v[0], "waived") == 0;
}

static enum err get_advisories(const struct judge *j, const char *key,
                               const struct attest_raw_list *list, struct attest_advisories *to)
{
    if (list->n > 0) {
        to->n = 0;
    }
    for (uint32_t i = 0; i < list->n && !is_waived(j, list); i++) {
        if (i == ATTEST_LISTED_MAX || !is_advisory(list->v[i])) {
            return refuse(j, key, list->v[i], "up to 32 names such as INTEL-SA-00615");
        }
        (void)snprintf(to->id[to->n++], sizeof(to->id[0]), "%s", list->v[i]);
    }
    return OK;
}

/* ATT-34, ATT-40 */
static enum err get_status_rules(const struct judge *j, const struct attest_raw_section *raw,
                                 struct attest_tcb_rules *to)
{
    static const struct attest_advisories mitigated_by_gramine = {
        2, {"INTEL-SA-00615", "INTEL-SA-00657"}};

    TRY(get_statuses(j, &raw->tcb_statuses, &to->statuses));
    TRY(get_advisories(j, "advisories_allowed", &raw->advisories_allowed, &to->advisories_allowed));
    TRY(get_advisories(j, "advisories_forbidden", &raw->advisories_forbidden,
                       &to->advisories_forbidden));
    if (j->kind == ATTEST_SGX && !j->is_version_1 && !j->amends && raw->tcb_statuses.n == 0) {
        to->statuses |= 1U << ATTEST_TCB_SW_HARDENING;
        if (to->advisories_allowed.n == 0) {
            to->advisories_allowed = mitigated_by_gramine;
        }
    }
    return OK;
}

static enum err get_flags(const struct judge *j, const char *key,
                          const struct attest_raw_list *list, uint32_t *to)
{
    bool is_amd = j->kind == ATTEST_SNP;
    uint32_t known = is_amd ? ATTEST_AMD_FLAGS : ATTEST_INTEL_FLAGS;

    if (list->n > 0) {
        *to = 0;
    }
    for (uint32_t i = 0; i < list->n && !is_waived(j, list); i++) {
        unsigned f = 0;

        while (f < ATTEST_FLAGS_N &&
               strcmp(list->v[i], attest_flag_name((enum attest_flag)f)) != 0) {
            f++;
        }
        if ((known >> f & 1) == 0) {
            return refuse(j, key, list->v[i],
                          is_amd ? "smt, tsme, ecc, rapl_disabled, ciphertext_hiding, alias_check"
                                 : "smt, dynamic_platform, cached_keys");
        }
        *to |= 1U << f;
    }
    return OK;
}

static enum err get_register(const struct judge *j, size_t at, const struct attest_raw_list *list,
                             struct attest_section *to)
{
    struct attest_register *r = &to->reg[to->registers_n];
    struct attest_register_key key = attest_register_key(j->kind, at);
    char permitted[64] = "1 to 16 names of at most 64 characters";

    if (list->v == NULL) {
        return OK;
    }
    r->is_text = key.n == 0;
    if (!r->is_text) {
        (void)snprintf(permitted, sizeof(permitted), "1 to %d values of %u hex digits each",
                       ATTEST_ALLOWED_MAX, 2U * key.n);
    }
    if (list->n > ATTEST_ALLOWED_MAX) {
        return refuse(j, key.name, "a longer list", permitted);
    }
    (void)snprintf(r->name, sizeof(r->name), "%s", key.name);
    for (uint32_t i = 0; i < list->n; i++) {
        size_t n = strlen(list->v[i]);

        if (r->is_text && n > 0 && n <= ATTEST_DIGEST_MAX) {
            memcpy(r->allowed[i].b, list->v[i], n);
            r->allowed[i].n = (uint8_t)n;
        } else if (!r->is_text && hex_decode(list->v[i], n, HEX_ANY, r->allowed[i].b, key.n)) {
            r->allowed[i].n = key.n;
        } else {
            return refuse(j, key.name, list->v[i], permitted);
        }
    }
    r->n = list->n;
    to->registers_n++;
    return OK;
}

/* ATT-33: what is given replaces what `to` has. A launch minimum defaults to the reported one. */
static enum err get_minimums(const struct judge *j, const struct attest_raw_section *raw,
                             struct attest_minimums *to)
{
    for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
        const char *text = raw->minimum[i];
        char key[ATTEST_REGISTER_LEN + 5];
        uint64_t v = 0;

        if (text == NULL && i >= ATTEST_LAUNCH_BOOTLOADER) {
            text = raw->minimum[i - LAUNCH_OFFSET];
        }
        if (text != NULL) {
            (void)snprintf(key, sizeof(key), "%s_min", attest_svn_name((enum attest_svn)i));
            TRY(get_number(j, key, text, UINT32_MAX, &v));
            to->min[i] = (uint32_t)v;
            to->given |= 1U << i;
        }
    }
    return OK;
}

/* ATT-39 */
static enum err get_products(const struct judge *j, const struct attest_raw_section *raw,
                             struct attest_tcb_rules *to)
{
    uint32_t named = 0;

    for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
        TRY(get_minimums(j, raw, &to->minimums[p]));
        if (raw->products != NULL && raw->products->of[p] != NULL) {
            struct judge inner = *j;

            inner.line = line_of(j->s, attest_product_name((enum attest_product)p));
            TRY(get_minimums(&inner, raw->products->of[p], &to->minimums[p]));
            named |= 1U << p;
        }
    }
    if (j->amends) {
        return (named & ~to->products) == 0
                   ? OK
                   : refuse(j, "products", "a new one", "those that the role accepts");
    }
    if (j->kind != ATTEST_SNP) {
        to->products = 1U << ATTEST_PRODUCT_UNKNOWN;
    } else {
        to->products = raw->products != NULL ? named : AMD_PRODUCTS;
    }
    return to->products != 0 ? OK : refuse(j, "products", "none", "Milan, Genoa, Turin");
}

static enum err get_tcb_rules(const struct judge *j, const struct attest_raw_section *raw,
                              struct attest_tcb_rules *to)
{
    static const char *const allowed[2] = {"forbidden", "allowed"};
    static const char *const required[2] = {"optional", "required"};
    uint64_t v = 0;

    TRY(get_choice(j, "debug", raw->debug, allowed, &to->debug_allowed));
    TRY(get_choice(j, "migration", raw->migration, allowed, &to->migration_allowed));
    TRY(get_choice(j, "crl", raw->crl, required, &to->crl_required));
    TRY(get_status_rules(j, raw, to));
    TRY(get_mask(j, "attributes_set", raw->attributes_set, &to->bits_set));
    TRY(get_mask(j, "attributes_clear", raw->attributes_clear, &to->bits_clear));
    TRY(get_mask(j, "mitigations_set", raw->mitigations_set, &to->mitigations));
    TRY(get_flags(j, "platform_required", &raw->platform_required, &to->flags_required));
    TRY(get_flags(j, "platform_forbidden", &raw->platform_forbidden, &to->flags_forbidden));
    if ((to->flags_required & to->flags_forbidden) != 0) {
        return refuse(j, "platform_forbidden", "a required flag", "each flag in one list only");
    }
    if (raw->collateral_max_age != NULL && !read_age(raw->collateral_max_age, &to->max_age_s)) {
        return refuse(j, "collateral_max_age", raw->collateral_max_age,
                      "a number and d, h or s, as 14d");
    }
    if (j->kind == ATTEST_SNP) {
        to->unused_age_s = to->max_age_s;
        to->max_age_s = 0; /* ATT-36: AMD issues nothing that the window applies to */
    }
    if (raw->vmpl_max != NULL) {
        TRY(get_number(j, "vmpl_max", raw->vmpl_max, 3, &v));
        to->has_vmpl_max = true;
        to->vmpl_max = (uint32_t)v;
    }
    return get_products(j, raw, to);
}

bool attest_section_names(const struct attest_section *s, const char *name)
{
    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (strcmp(s->reg[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* ATT-67: what a section must name, or else anybody could make a vTPM with the PCRs that it wants.
 * NULL: it does. */
static const char *lacks_anchor(enum attest_kind kind, const struct attest_section *s)
{
    if (!attest_section_names(s, "pcr2") || !attest_section_names(s, "pcr4") ||
        !attest_section_names(s, "pcr9")) {
        return "it only with pcr2, pcr4 and pcr9, from 'avocado measure': no fewer name a program";
    }
    if (s->vtpm == ATTEST_VTPM_HOST) {
        return kind == ATTEST_SOFTWARE || attest_section_names(s, "vtpm_key")
                   ? NULL
                   : "it only with vtpm_key: a guest can make up a vTPM";
    }
    if (kind == ATTEST_TDX) {
        return attest_section_names(s, "mrtd") ? NULL : "it only with the paravisor's mrtd";
    }
    return attest_section_names(s, "measurement") || attest_section_names(s, "id_key_digest")
               ? NULL
               : "it only with the paravisor's measurement or id_key_digest";
}

/* ATT-66, ATT-67 */
static enum err get_vtpm(const struct judge *j, const struct attest_raw_section *raw,
                         struct attest_section *to)
{
    const char *lack;

    if (raw->vtpm == NULL) {
        for (size_t i = ATTEST_LIST_VTPM_KEY; i < ATTEST_LISTS_MAX; i++) {
            if (raw->list[i].v != NULL) {
                return refuse(j, attest_register_key(j->kind, i).name, "no key vtpm beside it",
                              "it only with `vtpm`, which says whom that trusts");
            }
        }
        return OK;
    }
    if (!attest_vtpm_parse(j->kind, raw->vtpm, &to->vtpm)) {
        return refuse(j, "vtpm", raw->vtpm, "azure under snp and tdx, host under snp and software");
    }
    lack = lacks_anchor(j->kind, to);
    return lack == NULL ? OK : refuse(j, "vtpm", raw->vtpm, lack);
}

static enum err get_section(const struct judge *j, const struct attest_raw_section *raw,
                            struct attest_section *to)
{
    uint64_t v = 0;

    if (j->amends) {
        return to->given ? get_tcb_rules(j, raw, &to->tcb)
                         : refuse(j, attest_kind_name(j->kind), "a new kind of evidence",
                                  "those that the role accepts");
    }
    to->given = true;
    to->names_products = raw->products != NULL;
    TRY(get_tcb_rules(j, raw, &to->tcb));
    TRY(get_choice(j, "role_binding", raw->role_binding,
                   (const char *const[]){"optional", "required"}, &to->requires_role_binding));
    if (raw->report_data != NULL) {
        to->has_report_data = true;
        if (!hex_decode(raw->report_data, strlen(raw->report_data), HEX_ANY, to->report_data,
                        sizeof(to->report_data))) {
            return refuse(j, "report_data", raw->report_data, "128 hex digits");
        }
    }
    if (raw->isvprodid != NULL) {
        TRY(get_number(j, "isvprodid", raw->isvprodid, UINT16_MAX, &v));
        to->has_isvprodid = true;
        to->isvprodid = (uint16_t)v;
    }
    for (size_t i = 0; i < ATTEST_LISTS_MAX; i++) {
        TRY(get_register(j, i, &raw->list[i], to));
    }
    if (j->kind == ATTEST_TDX && to->tcb.migration_allowed && line_of(j->s, "mrservicetd") == 0) {
        return refuse(j, "migration", raw->migration,
                      "forbidden, unless mrservicetd names the migration TD");
    }
    return get_vtpm(j, raw, to);
}

static enum err get_policy(struct schema *s, const struct attest_raw_policy *raw, bool amends,
                           struct attest_policy *to)
{
    struct judge j = {.s = s, .is_version_1 = strcmp(raw->version, "1") == 0, .amends = amends};
    const char *fixed = amends ? attest_keys_fixed(&s->scan) : NULL;

    if (!j.is_version_1 && strcmp(raw->version, "2") != 0) {
        return schema_refuse(s, "version", raw->version, "1 or 2");
    }
    if (fixed != NULL) {
        return schema_refuse(s, fixed, "a rule that no emergency changes",
                             "age, crl, statuses, advisories, platform flags and minimums");
    }
    for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
        if (raw->section[k] != NULL) {
            j.kind = (enum attest_kind)k;
            j.line = line_of(s, attest_kind_name(j.kind));
            TRY(get_section(&j, raw->section[k], &to->section[k]));
        }
    }
    return OK;
}

static enum err parse(const struct attest_policy *base, const char *yaml, size_t n,
                      struct attest_policy *ret, struct explain *why)
{
    struct schema s = {.manual = "docs/reference/policy.md", .why = why};
    struct attest_policy *policy = NULL;
    void *raw = NULL;
    enum err err = OK;

    if (n > POLICY_TEXT_MAX) {
        explain(why, "more than %d bytes; is it the right file?", POLICY_TEXT_MAX);
        return ERR_MALFORMED;
    }
    TRY(schema_load(&s, yaml, n, &attest_policy_schema, &raw));
    policy = calloc(1, sizeof(*policy)); /* too large for a stack */
    if (policy == NULL) {
        explain(why, "out of memory");
        err = ERR_MALFORMED;
    } else {
        if (base != NULL) {
            *policy = *base;
        }
        err = get_policy(&s, raw, base != NULL, policy);
    }
    if (err == OK) {
        *ret = *policy;
    }
    free(policy);
    schema_free(&attest_policy_schema, raw);
    return err;
}

enum err attest_policy_parse(const char *yaml, size_t n, struct attest_policy *ret,
                             struct explain *why)
{
    return parse(NULL, yaml, n, ret, why);
}

enum err attest_policy_amend(const struct attest_policy *base, const char *yaml, size_t n,
                             struct attest_policy *ret, struct explain *why)
{
    return parse(base, yaml, n, ret, why);
}
