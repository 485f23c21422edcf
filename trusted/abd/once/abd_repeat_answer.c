// SPDX-License-Identifier: Apache-2.0
/* Builds the answer to a repeated write from its verdict, as its first attempt gave it. */
#include "trusted/abd/once/abd_once.h"

/* The note has the whole length of the lease, of which less may be left. */
static uint64_t ttl_left(struct abd *a, struct bytes key, const struct write_plan *p)
{
    uint64_t left_ms = p->ttl_ms;
    struct value_head h;
    struct tag held;

    if (store_head(a->store, key, &held, &h) == OK && h.ttl_ms != 0 &&
        tag_compare(value_lease(held, &h), p->tag) <= 0) {
        left_ms = abd_time_left(a, &h) + 1;
    }
    return left_ms < p->ttl_ms ? left_ms : p->ttl_ms;
}

/* ONCE-4 */
struct client_response abd_repeat_first_answer(struct abd *a, const struct abd_repeat *r)
{
    const struct client_request *q = &r->request;
    const struct write_plan *p = &r->best.plan;
    enum rmw_result result =
        q->op == CLIENT_RMW ? rmw_rule_of(q->rmw, &q->terms).result : RMW_RESULT_NOTHING;
    struct client_response m = {.status = (enum err)p->status, .tag = p->tag, .is_verdict = true};

    m.kind = m.status == ERR_WRONG_KIND ? p->value_kind : 0;
    if (q->op != CLIENT_RMW || (m.status != OK && m.status != ERR_MISMATCH)) {
        return m;
    }
    m.ttl_ms = (q->terms.flags & CLIENT_RETURN_TTL) != 0 ? ttl_left(a, q->key, p) : 0;
    if (m.status == OK && q->rmw == CLIENT_RMW_APPEND) {
        m.value = (struct bytes){a->rmw.text, abd_format_number(p->length, a->rmw.text)};
    } else if (m.status == OK && result == RMW_RESULT_OLD_VALUE && p->was_absent) {
        m.absent = true;
    } else if (m.status == ERR_MISMATCH || result != RMW_RESULT_NOTHING) {
        m.value = r->best.data;
        m.kind = p->value_kind;
        return p->has_data ? m : (struct client_response){.status = ERR_INDETERMINATE};
    }
    return m;
}
