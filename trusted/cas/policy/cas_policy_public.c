// SPDX-License-Identifier: Apache-2.0
/*
 * Writes rules of evidence as JSON, with the keys of the policy file, so that attest_policy_parse
 * reads them back. The owner's text is not published, because its comments may be private.
 */
#include "trusted/cas/policy/cas_policy.h"

#include "common/hex.h"

#include <inttypes.h>
#include <stdio.h>

/* Each writer leaves out a rule that has its default, and keeps count of failed allocations. */
struct writer {
    json_t *to;
    int *failed;
};

static void set(struct writer w, const char *key, json_t *value)
{
    *w.failed |= json_object_set_new(w.to, key, value);
}

static struct writer open_object(struct writer w, const char *key)
{
    set(w, key, json_object());
    return (struct writer){json_object_get(w.to, key), w.failed};
}

static void append(struct writer w, const char *key, json_t *value)
{
    if (json_object_get(w.to, key) == NULL) {
        set(w, key, json_array());
    }
    *w.failed |= json_array_append_new(json_object_get(w.to, key), value);
}

static void write_word(struct writer w, const char *key, bool is_set, const char *word)
{
    if (is_set) {
        set(w, key, json_string(word));
    }
}

static void write_mask(struct writer w, const char *key, uint64_t mask)
{
    if (mask != 0) {
        set(w, key, json_sprintf("0x%" PRIx64, mask));
    }
}

static void write_flags(struct writer w, const char *key, uint32_t flags)
{
    for (enum attest_flag f = 0; f < ATTEST_FLAGS_N; f++) {
        if ((flags >> f & 1) != 0) {
            append(w, key, json_string(attest_flag_name(f)));
        }
    }
}

static void write_advisories(struct writer w, const char *key, const struct attest_advisories *list)
{
    for (uint32_t i = 0; i < list->n; i++) {
        append(w, key, json_string(list->id[i]));
    }
}

/* `which` has a bit for each enum attest_svn. */
static void write_minimums(struct writer w, const struct attest_minimums *m, uint32_t which)
{
    for (enum attest_svn i = 0; i < ATTEST_SVNS_N; i++) {
        char key[ATTEST_REGISTER_LEN + 5];

        if (((m->given & which) >> i & 1) != 0) {
            (void)snprintf(key, sizeof(key), "%s_min", attest_svn_name(i));
            set(w, key, json_integer(m->min[i]));
        }
    }
}

static void write_products(struct writer w, const struct attest_tcb_rules *r)
{
    const uint32_t of_amd = ~0U << ATTEST_BOOTLOADER;
    const struct writer products = open_object(w, "products");

    write_minimums(w, &r->minimums[ATTEST_PRODUCT_UNKNOWN], ~of_amd);
    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if ((r->products >> p & 1) != 0) {
            write_minimums(open_object(products, attest_product_name(p)), &r->minimums[p], of_amd);
        }
    }
}

/* The parser takes six digits, so long times need the unit in which they were given. */
static json_t *format_age(uint64_t s)
{
    if (s % 86400 == 0) {
        return json_sprintf("%" PRIu64 "d", s / 86400);
    }
    if (s % 3600 == 0) {
        return json_sprintf("%" PRIu64 "h", s / 3600);
    }
    return json_sprintf("%" PRIu64 "s", s);
}

static void write_platform(struct writer w, enum attest_kind kind, const struct attest_tcb_rules *r)
{
    write_word(w, "debug", r->debug_allowed, "allowed");
    write_word(w, "migration", r->migration_allowed, "allowed");
    write_word(w, "crl", r->crl_required, "required");
    for (enum attest_tcb t = 1; kind != ATTEST_SNP && t < ATTEST_TCB_N; t++) {
        if ((r->statuses >> t & 1) != 0) {
            append(w, "tcb_statuses", json_string(attest_tcb_name(t)));
        }
    }
    write_advisories(w, "advisories_allowed", &r->advisories_allowed);
    write_advisories(w, "advisories_forbidden", &r->advisories_forbidden);
    write_flags(w, "platform_required", r->flags_required);
    write_flags(w, "platform_forbidden", r->flags_forbidden);
    write_mask(w, "attributes_set", r->bits_set);
    write_mask(w, "attributes_clear", r->bits_clear);
    write_mask(w, "mitigations_set", r->mitigations);
    if (r->max_age_s != 0) {
        set(w, "collateral_max_age", format_age(r->max_age_s));
    }
    if (r->has_vmpl_max) {
        set(w, "vmpl_max", json_integer(r->vmpl_max));
    }
    if (kind == ATTEST_SNP) {
        write_products(w, r);
    } else {
        write_minimums(w, &r->minimums[ATTEST_PRODUCT_UNKNOWN], ~0U);
    }
}

static void write_section(struct writer w, enum attest_kind kind, const struct attest_section *s)
{
    char hex[2 * ATTEST_DIGEST_MAX + 1];

    for (const struct attest_register *r = s->reg; r < s->reg + s->registers_n; r++) {
        for (uint32_t i = 0; i < r->n; i++) {
            append(w, r->name,
                   r->is_text ? json_stringn((const char *)r->allowed[i].b, r->allowed[i].n)
                              : json_string(hex_encode(r->allowed[i].b, r->allowed[i].n, hex)));
        }
    }
    if (s->vtpm != ATTEST_VTPM_NONE) {
        set(w, "vtpm", json_string(attest_vtpm_name(s->vtpm)));
    }
    if (s->has_isvprodid) {
        set(w, "isvprodid", json_integer(s->isvprodid));
    }
    write_word(w, "role_binding", s->requires_role_binding, "required");
    write_word(w, "report_data", s->has_report_data,
               hex_encode(s->report_data, sizeof(s->report_data), hex));
    write_platform(w, kind, &s->tcb);
}

json_t *cas_evidence_rules_json(const struct attest_policy *rules)
{
    int failed = 0;
    const struct writer w = {json_object(), &failed};

    set(w, "version", json_integer(2));
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        if (rules->section[kind].given) {
            write_section(open_object(w, attest_kind_name(kind)), kind, &rules->section[kind]);
        }
    }
    if (failed != 0) {
        json_decref(w.to);
        return NULL;
    }
    return w.to;
}
