// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/attest_record.h"

#include "common/hex.h"
#include "trusted/attest/attest_judge.h"
#include "trusted/attest/attest_tcb.h"

#include <stdio.h>

static json_t *hex_json(const uint8_t *p, size_t n)
{
    char text[2 * ATTEST_DIGEST_MAX + 1];

    return n > ATTEST_DIGEST_MAX ? NULL : json_string(hex_encode(p, n, text));
}

int attest_record_add_advisories(const struct attest_verdict *v, json_t *to)
{
    json_t *advisories = json_array();
    int failed = 0;

    for (uint32_t i = 0; i < v->advisories_n; i++) {
        failed |= json_array_append_new(advisories, json_string(v->advisory[i]));
    }
    failed |= json_object_set_new(to, "advisories", advisories);
    return failed |
           json_object_set_new(to, "more_advisories", json_boolean(v->advisories_incomplete));
}

static int add_tcb_level(const struct attest_verdict *v, json_t *record)
{
    const struct attest_tcb_level *level = &v->tcb_level;
    int failed = attest_record_add_advisories(v, record);

    failed |= json_object_update_new(
        record, json_pack("{s:s*,s:o,s:o,s:i,s:i}", "status", attest_tcb_name(v->tcb_status),
                          "fmspc", hex_json(v->fmspc, sizeof(v->fmspc)), "components",
                          hex_json(level->components, ATTEST_COMPONENTS_N), "pcesvn",
                          (int)level->pcesvn, "qe_svn", (int)level->qe_svn));
    if (level->is_tdx) {
        failed |=
            json_object_set_new(record, "launched", hex_json(level->launched, ATTEST_COMPONENTS_N));
    }
    if (level->has_running) {
        failed |=
            json_object_set_new(record, "running", hex_json(level->running, ATTEST_COMPONENTS_N));
    }
    return failed;
}

json_t *attest_record_make(const struct attest_verdict *v)
{
    json_t *record = json_pack(
        "{s:s,s:s,s:b,s:b,s:s*,s:s,s:I,s:I,s:I,s:I,s:{},s:{}}", "kind", attest_kind_name(v->kind),
        "vtpm", attest_vtpm_name(v->vtpm), "debug", v->debug, "migratable", v->migratable,
        "product", attest_product_name(v->product), "csp_id", v->csp_id, "attributes",
        (json_int_t)v->attributes, "flags_on", (json_int_t)v->flags_on, "flags_off",
        (json_int_t)v->flags_off, "mitigations", (json_int_t)v->mitigations, "fields", "numbers");
    int failed = 0;

    for (const struct attest_field *f = v->field; f < v->field + v->fields_n; f++) {
        /* This one is new at each launch, and no rule can name it. */
        if (strcmp(f->name, "report_id") != 0) {
            failed |= json_object_set_new(json_object_get(record, "fields"), f->name,
                                          hex_json(f->value.p, f->value.n));
        }
    }
    for (const struct attest_number *n = v->number; n < v->number + v->numbers_n; n++) {
        failed |= json_object_set_new(json_object_get(record, "numbers"), n->name,
                                      json_integer((json_int_t)n->value));
    }
    if (v->kind != ATTEST_SNP) {
        failed |= add_tcb_level(v, record);
    }
    if (failed != 0) {
        json_decref(record);
        return NULL;
    }
    return record;
}

static const char *text_of(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

static uint64_t number_at(const json_t *record, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(record, key));
}

static void read_measurements(const json_t *record, struct attest_review *to)
{
    struct attest_verdict *v = &to->verdict;
    const char *name;
    json_t *value;

    json_object_foreach(json_object_get(record, "fields"), name, value)
    {
        const size_t n = json_string_length(value) / 2;

        if (v->fields_n < ATTEST_FIELDS_MAX && n <= ATTEST_DIGEST_MAX &&
            hex_decode(text_of(value), 2 * n, HEX_LOWER, to->values[v->fields_n], n)) {
            attest_field_add(v, name, (struct bytes){to->values[v->fields_n], n});
        }
    }
    json_object_foreach(json_object_get(record, "numbers"), name, value)
    {
        if (v->numbers_n < ATTEST_NUMBERS_MAX) {
            attest_number_add(v, name, (uint64_t)json_integer_value(value));
        }
    }
}

static void read_platform(const json_t *record, struct attest_verdict *v)
{
    const char *product = text_of(json_object_get(record, "product"));

    if (!attest_vtpm_parse(v->kind, text_of(json_object_get(record, "vtpm")), &v->vtpm)) {
        v->vtpm = ATTEST_VTPM_NONE;
    }
    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if (strcmp(product, attest_product_name(p)) == 0) {
            v->product = p;
        }
    }
    (void)snprintf(v->csp_id, sizeof(v->csp_id), "%s", text_of(json_object_get(record, "csp_id")));
    v->debug = json_is_true(json_object_get(record, "debug"));
    v->migratable = json_is_true(json_object_get(record, "migratable"));
    v->attributes = number_at(record, "attributes");
    v->flags_on = (uint32_t)number_at(record, "flags_on");
    v->flags_off = (uint32_t)number_at(record, "flags_off");
    v->mitigations = number_at(record, "mitigations");
}

static void read_rating(const json_t *record, struct attest_verdict *v)
{
    const json_t *advisories = json_object_get(record, "advisories");

    if (!attest_tcb_parse(text_of(json_object_get(record, "status")), &v->tcb_status)) {
        v->tcb_status = ATTEST_TCB_NONE;
    }
    v->advisories_incomplete = json_is_true(json_object_get(record, "more_advisories"));
    for (size_t i = 0; i < json_array_size(advisories) && i < ATTEST_ADVISORIES_MAX; i++) {
        (void)snprintf(v->advisory[v->advisories_n++], sizeof(v->advisory[0]), "%s",
                       text_of(json_array_get(advisories, i)));
    }
}

static void read_tcb_level(const json_t *record, struct attest_tcb_level *to)
{
    (void)attest_json_hex(record, "components",
                          (struct mbytes){to->components, ATTEST_COMPONENTS_N});
    to->pcesvn = (uint16_t)number_at(record, "pcesvn");
    to->qe_svn = (uint16_t)number_at(record, "qe_svn");
    to->is_tdx =
        attest_json_hex(record, "launched", (struct mbytes){to->launched, ATTEST_COMPONENTS_N});
    to->has_running =
        attest_json_hex(record, "running", (struct mbytes){to->running, ATTEST_COMPONENTS_N});
}

void attest_record_judge(const json_t *record, const struct attest_statements *statements,
                         const struct attest_policy *policy, unsigned skipped,
                         struct attest_review *ret)
{
    struct attest_input in = {.policy = policy, .skipped = skipped | ATTEST_SKIP_FRESHNESS};
    struct attest_verdict *v = &ret->verdict;

    memset(v, 0, sizeof(*v));
    v->parsed = v->accepted = v->has_policy = true;
    if (!attest_kind_parse(text_of(json_object_get(record, "kind")), &v->kind)) {
        attest_fail(v, ATTEST_RULE_KIND, "sgx, tdx, snp or software", "another kind");
        return;
    }
    in.kind = v->kind;
    /* The rating comes first, so that rules find its evaluation number before the recorded one. */
    if (statements != NULL) {
        read_tcb_level(record, &v->tcb_level);
        attest_tcb_rate(statements, v);
    } else {
        read_rating(record, v);
    }
    read_platform(record, v);
    read_measurements(record, ret);
    attest_policy_judge(&in, v);
}
