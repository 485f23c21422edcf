// SPDX-License-Identifier: Apache-2.0
/* The strictest rules that were ever in force, so that no detour over a policy without them makes
 * them weaker: CAS-12. */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

/* What a row without "vtpms" means, as releases before 0.3 have stored it. */
enum { NO_VTPM = 1 << ATTEST_VTPM_NONE };

/* No policy may be weaker than `to`, so what the newest says is the strictest. Products that it
 * leaves out keep their minimums. */
static void take_rules(struct attest_tcb_rules *to, const struct attest_tcb_rules *from)
{
    struct attest_tcb_rules next = *from;

    for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
        if ((from->products >> p & 1) == 0) {
            next.minimums[p] = to->minimums[p];
        }
    }
    next.products |= to->products;
    *to = next;
}

void cas_strictest_take(struct cas_strictest *s, const struct cas_policy *p)
{
    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
            if (p->role[r].evidence.section[k].given) {
                take_rules(&s->of[r][k], &p->role[r].evidence.section[k].tcb);
                s->vtpms[r][k] |= 1U << p->role[r].evidence.section[k].vtpm;
            }
        }
    }
}

static const char *product_key(unsigned p)
{
    return p == ATTEST_PRODUCT_UNKNOWN ? "any" : attest_product_name((enum attest_product)p);
}

static json_t *pack_minimums(const struct attest_minimums *m)
{
    json_t *o = json_object();

    for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
        if ((m->given >> i & 1) != 0) {
            (void)json_object_set_new(o, attest_svn_name((enum attest_svn)i),
                                      json_integer(m->min[i]));
        }
    }
    return o;
}

static json_t *pack_advisories(const struct attest_advisories *a)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < a->n; i++) {
        (void)json_array_append_new(list, json_string(a->id[i]));
    }
    return list;
}

static json_t *pack_one(const struct attest_tcb_rules *r, uint32_t vtpms)
{
    json_t *products = json_object(), *accepts = json_array(), *o;

    for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
        if ((r->products >> p & 1) != 0) {
            (void)json_object_set_new(products, product_key(p), pack_minimums(&r->minimums[p]));
        }
    }
    for (unsigned t = 1; t < ATTEST_TCB_N; t++) {
        if ((r->statuses & 1U << t) != 0) {
            (void)json_array_append_new(accepts, json_string(attest_tcb_name((enum attest_tcb)t)));
        }
    }
    o = json_pack("{s:b,s:b,s:b,s:o,s:o}", "debug", r->debug_allowed, "migration",
                  r->migration_allowed, "crl", r->crl_required, "minimums", products, "tcb",
                  accepts);
    (void)json_object_set_new(o, "advisories_allowed", pack_advisories(&r->advisories_allowed));
    (void)json_object_set_new(o, "advisories_forbidden", pack_advisories(&r->advisories_forbidden));
    field_set_unsigned(o, "max_age", r->max_age_s);
    field_set_unsigned(o, "bits_set", r->bits_set);
    field_set_unsigned(o, "bits_clear", r->bits_clear);
    field_set_unsigned(o, "mitigations", r->mitigations);
    field_set_unsigned(o, "flags_required", r->flags_required);
    field_set_unsigned(o, "flags_forbidden", r->flags_forbidden);
    if (r->has_vmpl_max) {
        field_set_unsigned(o, "vmpl_max", r->vmpl_max);
    }
    if (vtpms != NO_VTPM) {
        field_set_unsigned(o, "vtpms", vtpms);
    }
    return o;
}

void cas_strictest_put(struct cas_batch *b, const struct cas_strictest *s)
{
    json_t *all = json_object();

    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        json_t *role = json_object();

        for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
            if (s->of[r][k].products != 0) {
                (void)json_object_set_new(role, attest_kind_name((enum attest_kind)k),
                                          pack_one(&s->of[r][k], s->vtpms[r][k]));
            }
        }
        (void)json_object_set_new(all, cas_role_name((enum cas_role_kind)r), role);
    }
    cas_batch_put(b, "policy", "strictest", all);
}

static uint64_t get_number(const json_t *o, const char *key)
{
    return (uint64_t)field_number(o, key);
}

static void unpack_minimums(const json_t *o, struct attest_minimums *m)
{
    for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
        const char *name = attest_svn_name((enum attest_svn)i);

        if (json_object_get(o, name) != NULL) {
            m->given |= 1U << i;
            m->min[i] = (uint32_t)get_number(o, name);
        }
    }
}

static bool unpack_advisories(const json_t *list, struct attest_advisories *a)
{
    for (a->n = 0; a->n < json_array_size(list); a->n++) {
        const char *id = json_string_value(json_array_get(list, a->n));

        if (id == NULL || a->n == ATTEST_LISTED_MAX) {
            return false;
        }
        (void)snprintf(a->id[a->n], sizeof(a->id[0]), "%s", id);
    }
    return true;
}

static bool unpack_one(const json_t *j, struct attest_tcb_rules *r)
{
    const json_t *minimums = json_object_get(j, "minimums"), *accepts = json_object_get(j, "tcb");
    json_t *v;
    size_t i;

    *r = (struct attest_tcb_rules){
        .debug_allowed = field_flag(j, "debug"),
        .migration_allowed = field_flag(j, "migration"),
        .crl_required = field_flag(j, "crl"),
        .has_vmpl_max = json_object_get(j, "vmpl_max") != NULL,
        .vmpl_max = (uint32_t)get_number(j, "vmpl_max"),
        .flags_required = (uint32_t)get_number(j, "flags_required"),
        .flags_forbidden = (uint32_t)get_number(j, "flags_forbidden"),
        .max_age_s = get_number(j, "max_age"),
        .bits_set = get_number(j, "bits_set"),
        .bits_clear = get_number(j, "bits_clear"),
        .mitigations = get_number(j, "mitigations"),
    };
    for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
        v = json_object_get(minimums, product_key(p));
        if (v != NULL) {
            r->products |= 1U << p;
            unpack_minimums(v, &r->minimums[p]);
        }
    }
    json_array_foreach(accepts, i, v)
    {
        enum attest_tcb tcb;

        if (!json_is_string(v) || !attest_tcb_parse(json_string_value(v), &tcb)) {
            return false;
        }
        r->statuses |= 1U << tcb;
    }
    return json_is_object(minimums) && json_is_array(accepts) &&
           unpack_advisories(json_object_get(j, "advisories_allowed"), &r->advisories_allowed) &&
           unpack_advisories(json_object_get(j, "advisories_forbidden"), &r->advisories_forbidden);
}

bool cas_strictest_read(struct cas_strictest *s, const json_t *row)
{
    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        const json_t *role = json_object_get(row, cas_role_name((enum cas_role_kind)r));

        for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
            const json_t *j = json_object_get(role, attest_kind_name((enum attest_kind)k));

            if (j != NULL && !unpack_one(j, &s->of[r][k])) {
                return false;
            }
            s->vtpms[r][k] = (uint32_t)get_number(j, "vtpms");
            if (j != NULL && s->vtpms[r][k] == 0) {
                s->vtpms[r][k] = NO_VTPM;
            }
        }
    }
    return true;
}

void cas_put_policy(struct cas_batch *b, const char *text, const struct cas_strictest *strictest)
{
    cas_strictest_put(b, strictest);
    cas_batch_put(b, "policy", "now", json_pack("{s:s}", "text", text));
}
