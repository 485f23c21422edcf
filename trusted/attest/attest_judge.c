// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/attest_judge.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static const char absent[] = "not part of this evidence";

struct judge {
    const struct attest_input *in;
    const struct attest_section *section;
    const struct attest_tcb_rules *tcb;
    struct attest_verdict *v;
    char wanted[ATTEST_TEXT_MAX]; /* by the next check */
};

/* Says what the next check wants. Several calls make a list. */
__attribute__((format(printf, 2, 3))) static void want(struct judge *j, const char *format, ...)
{
    char item[ATTEST_TEXT_MAX];
    size_t at = strlen(j->wanted);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(item, sizeof(item), format, args);
    va_end(args);
    if (snprintf(j->wanted + at, sizeof(j->wanted) - at, "%s%s", at == 0 ? "" : ", ", item) >=
        (int)(sizeof(j->wanted) - at)) {
        memcpy(j->wanted + sizeof(j->wanted) - sizeof("..."), "...", sizeof("..."));
    }
}

/* Every rule ends here, so an explanation cannot differ from the verdict. */
__attribute__((format(printf, 5, 6))) static void
check(struct judge *j, const char *key, enum attest_rule rule, bool is_met, const char *format, ...)
{
    char found[ATTEST_TEXT_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(found, sizeof(found), format, args);
    va_end(args);
    if (!is_met) {
        attest_fail(j->v, rule, j->wanted, "%s", found);
    }
    if (j->in->on_check != NULL) {
        j->in->on_check(j->in->ctx, &(struct attest_check){key, rule, is_met, found, j->wanted});
    }
    j->wanted[0] = '\0';
}

static const char *format_value(const struct attest_register *r, struct bytes b,
                                char to[static 140])
{
    if (!r->is_text) {
        return attest_hex(b, to, 140);
    }
    (void)snprintf(to, 140, "%.*s", (int)b.n, (const char *)b.p);
    return to;
}

/* ATT-32. The one register of text is csp_id. */
static void judge_register(struct judge *j, const struct attest_register *r)
{
    struct bytes csp_id = {(const uint8_t *)j->v->csp_id, strlen(j->v->csp_id)};
    struct bytes found = r->is_text ? csp_id : attest_field_get(j->v, r->name);
    bool is_allowed = false;
    char text[140];

    for (uint32_t i = 0; i < r->n && i < ATTEST_ALLOWED_MAX; i++) {
        is_allowed |= bytes_equal(found, (struct bytes){r->allowed[i].b, r->allowed[i].n});
    }
    want(j, "%s%s", format_value(r, (struct bytes){r->allowed[0].b, r->allowed[0].n}, text),
         r->n > 1 ? " or another that the policy lists" : "");
    check(j, r->name, ATTEST_RULE_MEASUREMENT, is_allowed, "%s is %s", r->name,
          found.n == 0 ? absent : format_value(r, found, text));
}

/* The number of this name; false when there is none. */
static bool get_number(const struct attest_verdict *v, const char *name, uint64_t *ret)
{
    for (uint32_t i = 0; i < v->numbers_n; i++) {
        if (strcmp(v->number[i].name, name) == 0) {
            *ret = v->number[i].value;
            return true;
        }
    }
    return false;
}

/* ATT-33: a number that the evidence does not have is below every minimum. */
static void judge_minimum(struct judge *j, const char *name, uint32_t min)
{
    uint64_t found = 0;
    char key[ATTEST_REGISTER_LEN + 5];

    (void)snprintf(key, sizeof(key), "%s_min", name);
    want(j, "at least %u", min);
    if (get_number(j->v, name, &found)) {
        check(j, key, ATTEST_RULE_MINIMUM, found >= min, "%s is %" PRIu64, name, found);
    } else {
        check(j, key, ATTEST_RULE_MINIMUM, false, "%s is %s", name, absent);
    }
}

static bool is_skipped(const struct judge *j, unsigned group)
{
    return (j->in->skipped & group) != 0;
}

static void judge_numbers(struct judge *j)
{
    const struct attest_minimums *m = &j->tcb->minimums[j->v->product];
    uint64_t found = 0;

    j->v->is_evaluation_low = j->v->tcb_evaluation < m->min[ATTEST_EVALUATION];
    for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
        const bool is_of_program = (ATTEST_PROGRAM_SVNS >> i & 1) != 0;

        if ((m->given >> i & 1) != 0 && (is_of_program || !is_skipped(j, ATTEST_SKIP_FIRMWARE))) {
            judge_minimum(j, attest_svn_name((enum attest_svn)i), m->min[i]);
        }
    }
    if (j->section->has_isvprodid) {
        bool is_met = get_number(j->v, "isvprodid", &found) && found == j->section->isvprodid;

        want(j, "%u", (unsigned)j->section->isvprodid);
        check(j, "isvprodid", ATTEST_RULE_MEASUREMENT, is_met, "isvprodid is %" PRIu64, found);
    }
    if (j->tcb->has_vmpl_max) {
        bool is_met = get_number(j->v, "vmpl", &found) && found <= j->tcb->vmpl_max;

        want(j, "at most %u", j->tcb->vmpl_max);
        check(j, "vmpl_max", ATTEST_RULE_ATTRIBUTES, is_met, "vmpl is %" PRIu64, found);
    }
}

/* ATT-34 */
static void judge_status(struct judge *j)
{
    enum attest_tcb status = j->v->tcb_status;

    if (j->v->kind == ATTEST_SNP || is_skipped(j, ATTEST_SKIP_FIRMWARE)) {
        return;
    }
    for (unsigned i = 1; i < ATTEST_TCB_N; i++) {
        if ((j->tcb->statuses >> i & 1) != 0) {
            want(j, "%s", attest_tcb_name((enum attest_tcb)i));
        }
    }
    check(j, "tcb_statuses", ATTEST_RULE_TCB_STATUS, (j->tcb->statuses >> status & 1) != 0, "%s",
          status == ATTEST_TCB_NONE ? "not determined" : attest_tcb_name(status));
}

/* ATT-40 */
static void judge_advisories(struct judge *j, const struct attest_advisories *list, bool allows)
{
    const char *key = allows ? "advisories_allowed" : "advisories_forbidden";
    const char *first = NULL;
    uint32_t n = 0;

    if (list->n == 0) {
        return;
    }
    want(j, "none %s %s", allows ? "but" : "of", list->id[0]);
    for (uint32_t i = 1; i < list->n; i++) {
        want(j, "%s", list->id[i]);
    }
    for (uint32_t i = 0; i < j->v->advisories_n; i++) {
        if (attest_advisories_has(list, j->v->advisory[i]) != allows && n++ == 0) {
            first = j->v->advisory[i];
        }
    }
    if (first != NULL) {
        check(j, key, ATTEST_RULE_ADVISORY, false, "%s%s", first, n > 1 ? " and more" : "");
    } else if (j->v->advisories_incomplete || j->v->tcb_status == ATTEST_TCB_NONE) {
        check(j, key, ATTEST_RULE_ADVISORY, false,
              "collateral that does not name all advisories (TCB info of version 2 names none)");
    } else {
        check(j, key, ATTEST_RULE_ADVISORY, true, "%s", allows ? "no others" : "none of them");
    }
}

/* ATT-35, ATT-38 */
static void judge_attributes(struct judge *j)
{
    const struct attest_tcb_rules *r = j->tcb;
    const struct attest_verdict *v = j->v;

    want(j, "%s", r->debug_allowed ? "either" : "no debugging");
    check(j, "debug", ATTEST_RULE_DEBUG, !v->debug || r->debug_allowed,
          "the TEE %s be debugged by its host", v->debug ? "can" : "cannot");
    if (v->kind == ATTEST_SNP || v->kind == ATTEST_TDX) {
        want(j, "%s", r->migration_allowed ? "either" : "a guest launched without migration");
        check(j, "migration", ATTEST_RULE_MIGRATION, !v->migratable || r->migration_allowed,
              "the guest permits %s migration agent", v->migratable ? "a" : "no");
    }
    if (r->bits_set != 0) {
        want(j, "bits 0x%" PRIx64 " set", r->bits_set);
        check(j, "attributes_set", ATTEST_RULE_ATTRIBUTES, (r->bits_set & ~v->attributes) == 0,
              "0x%" PRIx64, v->attributes);
    }
    if (r->bits_clear != 0) {
        want(j, "bits 0x%" PRIx64 " clear", r->bits_clear);
        check(j, "attributes_clear", ATTEST_RULE_ATTRIBUTES, (r->bits_clear & v->attributes) == 0,
              "0x%" PRIx64, v->attributes);
    }
}

/* ATT-66: evidence with another vTPM than the policy's, or with none, is other evidence. */
static void judge_vtpm(struct judge *j)
{
    enum attest_vtpm found = j->v->vtpm, wanted = j->section->vtpm;

    if (found == ATTEST_VTPM_NONE && wanted == ATTEST_VTPM_NONE) {
        return;
    }
    if (wanted == ATTEST_VTPM_NONE) {
        want(j, "none, unless the policy opts in with `vtpm: %s`", attest_vtpm_name(found));
    } else {
        want(j, "%s, which trusts %s", attest_vtpm_name(wanted), attest_vtpm_trusts(wanted));
    }
    check(j, "vtpm", ATTEST_RULE_VTPM_NOT_ACCEPTED, found == wanted, "the vTPM is %s",
          found == ATTEST_VTPM_NONE ? absent : attest_vtpm_name(found));
}

/* ATT-39 */
static void judge_product(struct judge *j)
{
    const char *name = attest_product_name(j->v->product);

    if (!j->section->names_products) {
        return;
    }
    for (unsigned p = 1; p < ATTEST_PRODUCTS_N; p++) {
        if ((j->tcb->products >> p & 1) != 0) {
            want(j, "%s", attest_product_name((enum attest_product)p));
        }
    }
    check(j, "products", ATTEST_RULE_PRODUCT_NOT_ACCEPTED,
          (j->tcb->products >> j->v->product & 1) != 0, "%s",
          name == NULL ? "not determined" : name);
}

/* ATT-41: a flag that the evidence does not state meets neither list. */
static void judge_platform(struct judge *j)
{
    for (unsigned f = 0; f < ATTEST_FLAGS_N; f++) {
        const char *name = attest_flag_name((enum attest_flag)f);
        bool is_on = (j->v->flags_on >> f & 1) != 0, is_off = (j->v->flags_off >> f & 1) != 0;
        const char *found = is_on ? "on" : is_off ? "off" : absent;

        if ((j->tcb->flags_required >> f & 1) != 0) {
            want(j, "on");
            check(j, "platform_required", ATTEST_RULE_PLATFORM, is_on, "%s is %s", name, found);
        }
        if ((j->tcb->flags_forbidden >> f & 1) != 0) {
            want(j, "off");
            check(j, "platform_forbidden", ATTEST_RULE_PLATFORM, is_off, "%s is %s", name, found);
        }
    }
    if (j->tcb->mitigations != 0) {
        want(j, "bits 0x%" PRIx64 " set", j->tcb->mitigations);
        check(j, "mitigations_set", ATTEST_RULE_PLATFORM,
              (j->tcb->mitigations & ~j->v->mitigations) == 0,
              "mitigations 0x%" PRIx64 " since launch", j->v->mitigations);
    }
}

/* ATT-36: collateral may be within its own dates and still older than the owner wants. */
static void judge_freshness(struct judge *j)
{
    uint64_t age_s = j->tcb->max_age_s, issued_s = j->v->issued_s;
    uint64_t from_s = j->in->now_s < age_s ? 0 : j->in->now_s - age_s;
    char text[32];

    if (age_s == 0) {
        return;
    }
    want(j, "%s or later", attest_time_format(from_s, text));
    check(j, "collateral_max_age", ATTEST_RULE_FRESHNESS, issued_s >= from_s,
          "the oldest collateral was issued %s",
          issued_s == 0 ? "at an unknown time" : attest_time_format(issued_s, text));
}

/* ATT-37 */
static void judge_report_data(struct judge *j)
{
    struct bytes wanted = {j->section->report_data, sizeof(j->section->report_data)};
    char hex[140];

    if (!j->section->has_report_data) {
        return;
    }
    want(j, "%s", attest_hex(wanted, hex, sizeof(hex)));
    check(j, "report_data", ATTEST_RULE_REPORT_DATA, bytes_equal(j->v->report_data, wanted), "%s",
          attest_hex(j->v->report_data, hex, sizeof(hex)));
}

void attest_policy_judge(const struct attest_input *in, struct attest_verdict *v)
{
    const struct attest_section *s = &in->policy->section[in->kind];
    const char *kind = attest_kind_name(in->kind);
    struct judge j = {.in = in, .section = s, .tcb = &s->tcb, .v = v};

    want(&j, "a kind that the policy has a section for");
    check(&j, kind, ATTEST_RULE_NO_POLICY_FOR_KIND, s->given, "%s", kind);
    if (!s->given || !v->parsed) {
        return; /* nothing to compare; the evidence is refused already */
    }
    judge_vtpm(&j);
    judge_status(&j);
    judge_attributes(&j);
    for (uint32_t i = 0; i < s->registers_n && i < ATTEST_REGISTERS_MAX; i++) {
        judge_register(&j, &s->reg[i]);
    }
    judge_product(&j);
    judge_numbers(&j);
    if (!is_skipped(&j, ATTEST_SKIP_FIRMWARE)) {
        judge_advisories(&j, &s->tcb.advisories_allowed, true);
        judge_advisories(&j, &s->tcb.advisories_forbidden, false);
        judge_platform(&j);
    }
    if (is_skipped(&j, ATTEST_SKIP_FRESHNESS)) {
        return;
    }
    judge_freshness(&j);
    judge_report_data(&j);
    if (s->tcb.crl_required) {
        bool is_there = in->collateral.crl.n > 0;

        want(&j, "crl.der");
        check(&j, "crl", ATTEST_RULE_CRL_REQUIRED, is_there, "there is %s",
              is_there ? "one" : "none");
    }
}
