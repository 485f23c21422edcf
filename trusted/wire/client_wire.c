// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/client_wire_internal.h"

#include "common/check.h"
#include "trusted/wire/commit_wire.h"

_Static_assert((int)CLIENT_REQUEST_HEAD_MAX <= (int)MESSAGE_HEAD_MAX, "fits a question's head");
_Static_assert((int)CLIENT_RESPONSE_HEAD_LEN <= (int)MESSAGE_HEAD_MAX, "fits an answer's head");
_Static_assert(ERR_N <= UINT8_MAX, "a reason is one byte");
_Static_assert((int)KEY_MAX <= (int)UINT16_MAX, "a key length is two bytes");

enum { TTL_FLAGS = CLIENT_KEEP_TTL | CLIENT_RETURN_TTL | CLIENT_TTL_IF_NEW };

const struct rmw_rule rmw_rules[CLIENT_RMW_END] = {
    [CLIENT_RMW_CAS] = {.has_expected = true,
                        .has_value = true,
                        .may_mismatch = true,
                        .may_be_absent = true},
    [CLIENT_RMW_PUT_NEW] = {.has_value = true, .may_mismatch = true},
    [CLIENT_RMW_INCR] = {.result = RMW_RESULT_NUMBER,
                         .has_delta = true,
                         .needs_number = true,
                         .keeps_ttl = true,
                         .term_flags = TTL_FLAGS},
    [CLIENT_RMW_APPEND] = {.result = RMW_RESULT_NUMBER,
                           .has_value = true,
                           .keeps_ttl = true,
                           .term_flags = TTL_FLAGS},
    [CLIENT_RMW_GET_SET] = {.result = RMW_RESULT_OLD_VALUE, .has_value = true},
    [CLIENT_RMW_DELETE_IF] = {.has_expected = true, .may_mismatch = true, .may_be_absent = true},
    [CLIENT_RMW_SET] = {.has_value = true, .term_flags = CLIENT_RETURN_OLD | TTL_FLAGS},
    [CLIENT_RMW_DELETE] = {.may_be_absent = true,
                           .term_flags = CLIENT_RETURN_OLD | CLIENT_RETURN_TTL},
    [CLIENT_RMW_EXPIRE] = {.may_be_absent = true,
                           .term_flags = CLIENT_RETURN_OLD | CLIENT_RETURN_TTL},
    [CLIENT_RMW_TXN] = {.result = RMW_RESULT_NUMBER,
                        .has_value = true,
                        .may_mismatch = true,
                        .may_be_absent = true,
                        .term_flags = CLIENT_RETURN_OLD | CLIENT_RETURN_TTL},
    [CLIENT_RMW_COMMIT] = {.has_value = true, .may_mismatch = true},
};

/* A step of a transaction has its time to live in its value. */
static bool may_begin_lease(const struct client_request *m)
{
    return (m->terms.ttl_ms != 0 && (m->terms.flags & CLIENT_KEEP_TTL) == 0) ||
           (m->op == CLIENT_RMW && m->rmw == CLIENT_RMW_TXN);
}

/* CLI-40, of a request that has terms. */
static NOINLINE bool terms_are_legal(const struct client_request *m)
{
    const struct client_terms *t = &m->terms;
    unsigned allowed =
        m->op == CLIENT_RMW && rmw_is_known(m->rmw) ? rmw_rules[m->rmw].term_flags : 0;
    const bool takes_kind =
        m->op == CLIENT_PUT || (m->op == CLIENT_RMW && m->rmw == CLIENT_RMW_SET);

    if (t->ttl_ms > TTL_MS_MAX || t->when > CLIENT_IF_VALUE ||
        t->kind > (takes_kind ? VALUE_KIND_MAX : 0)) {
        return false;
    }
    if (t->sent_date_ms != 0 && !may_begin_lease(m)) {
        return false;
    }
    if (m->op == CLIENT_GET) {
        return t->when == CLIENT_ALWAYS && t->ttl_ms == 0 &&
               (t->flags & ~(CLIENT_RETURN_TTL | CLIENT_NO_VALUE | CLIENT_ANY_KIND)) == 0;
    }
    if (m->op == CLIENT_PUT) {
        return t->when == CLIENT_ALWAYS && t->flags == 0;
    }
    if ((t->flags & CLIENT_IF_TIME_LEFT) != 0) {
        return takes_kind && t->flags == (CLIENT_IF_TIME_LEFT | CLIENT_KEEP_TTL) &&
               t->ttl_ms != 0 && t->when == CLIENT_IF_VERSION && m->expect_len == TAG_WIRE_LEN;
    }
    if (t->flags == CLIENT_EVEN_IF_ABSENT) {
        return m->op == CLIENT_RMW && m->rmw == CLIENT_RMW_DELETE && t->when == CLIENT_IF_ABSENT &&
               t->ttl_ms == 0;
    }
    if (t->ttl_ms != 0 && (m->rmw == CLIENT_RMW_DELETE || (t->flags & CLIENT_KEEP_TTL) != 0)) {
        return false;
    }
    return allowed != 0 && (t->flags & ~(allowed | CLIENT_ANY_KIND)) == 0 &&
           (t->when != CLIENT_IF_VERSION || m->expect_len == TAG_WIRE_LEN);
}

/* Only HOLD may ask for the old value, which would show the secrets of a record or an intent. A
 * step has a request id for the sake of its end, and is never repeated under it (TXN-20). */
static bool step_is_legal(const struct client_request *m)
{
    return m->value.p != NULL && txn_request_is_legal(m->key, m->value) &&
           (!is_named(&m->name) ||
            (m->name.claim == 0 && txn_step_has_end(txn_kind_of(m->value)))) &&
           m->expect_len == 0 && (m->delta == 0 || txn_kind_of(m->value) == TXN_PLACE) &&
           m->terms.when == CLIENT_ALWAYS && m->terms.ttl_ms == 0 &&
           (m->terms.flags == 0 || txn_kind_of(m->value) == TXN_HOLD);
}

static NOINLINE bool any_rmw_is_legal(const struct client_request *m)
{
    struct rmw_rule rule;

    if (!rmw_is_known(m->rmw) || m->expect_len > m->value.n || m->value.n > VALUE_MAX) {
        return false;
    }
    if (m->rmw == CLIENT_RMW_TXN) {
        return step_is_legal(m);
    }
    if (m->rmw == CLIENT_RMW_COMMIT && (!is_commit_key(m->key) || m->delta != 0)) {
        return false;
    }
    rule = rmw_rule_of(m->rmw, &m->terms);
    return (rule.has_expected || m->expect_len == 0) &&
           (rule.has_value || m->expect_len == m->value.n) &&
           (rule.has_delta || m->delta == 0 || client_request_has_proof(m));
}

static bool rmw_is_legal(const struct client_request *m)
{
    return (m->rmw == CLIENT_RMW_INCR && m->value.n == 0 && m->expect_len == 0) ||
           any_rmw_is_legal(m);
}

static bool name_is_legal(const struct client_request *m)
{
    bool is_single = m->op >= CLIENT_PUT && m->op <= CLIENT_RMW;

    return m->name.use == NAME_ORIGIN && !is_convoy(&m->name) &&
           (is_single ? m->name.claim <= 1 : m->op == CLIENT_MPUT && m->name.claim == 0);
}

/* CLI-2: what both ends hold to be one request. */
bool client_request_is_legal(const struct client_request *m)
{
    if (m->timeout_ms == 0 || m->timeout_ms > CLIENT_TIMEOUT_MS_MAX) {
        return false;
    }
    if (client_has_terms(&m->terms) && !terms_are_legal(m)) {
        return false;
    }
    if (is_named(&m->name) && !name_is_legal(m)) {
        return false;
    }
    if (m->op == CLIENT_CLOCK) {
        return m->group < GROUPS_MAX && m->key.n == 0 && m->value.n == 0;
    }
    if (client_op_is_batch(m->op)) {
        return m->group < GROUPS_MAX && m->key.n == 0 && m->value.n != 0 &&
               m->value.n <= CLIENT_BODY_MAX;
    }
    if (m->key.n == 0 || m->key.n > KEY_MAX || m->group != 0) {
        return false;
    }
    switch (m->op) {
    case CLIENT_GET:
    case CLIENT_DELETE:
        return m->value.n == 0;
    case CLIENT_PUT:
        return m->value.n <= VALUE_MAX;
    case CLIENT_RMW:
        return rmw_is_legal(m);
    case CLIENT_SCAN:
    case CLIENT_MGET:
    case CLIENT_MPUT:
    case CLIENT_LOOK:
    case CLIENT_CLOCK:
    case CLIENT_VIEW:
    case CLIENT_WATCH:
    case CLIENT_CHANNEL:
    case CLIENT_TUNNEL:
    default:
        return false;
    }
}

/* A request is decoded in place, and nothing of a malformed one may stay there. */
static NOINLINE enum err refuse(struct client_request *m)
{
    memset(m, 0, sizeof(*m));
    return ERR_MALFORMED;
}

FLATTEN enum err client_request_decode(struct bytes from, struct client_request *restrict ret)
{
    struct reader r = {.rest = from};
    uint16_t key_len;
    uint8_t op;

    if (!reader_has(&r, CLIENT_REQUEST_HEAD_LEN)) {
        return refuse(ret);
    }
    op = get_u8(&r);
    *ret = (struct client_request){.op = (enum client_op)(op & (CLIENT_OP_NEEDS_FLUSH - 1))};
    ret->needs_flush = (op & CLIENT_OP_NEEDS_FLUSH) != 0;
    ret->group = get_u8(&r);
    ret->timeout_ms = get_u32(&r);
    if (ret->timeout_ms >> 16 == CLIENT_KNOWS_KINDS) {
        ret->timeout_ms &= UINT16_MAX;
    }
    key_len = get_u16(&r);
    if (ret->op == CLIENT_RMW) {
        ret->rmw = (enum client_rmw)get_u8(&r);
        ret->delta = (int64_t)get_u64(&r);
        ret->expect_len = get_u32(&r);
    }
    if ((op & CLIENT_OP_TERMS) != 0) {
        ret->terms.when = get_u8(&r);
        ret->terms.kind = ret->terms.when >> VALUE_KIND_SHIFT;
        ret->terms.when &= VALUE_BELOW_KIND;
        ret->terms.flags = get_u8(&r);
        ret->terms.ttl_ms = get_ttl(&r, &ret->terms.sent_date_ms);
        r.failed |= !client_has_terms(&ret->terms);
        /* In any other request these bits make the timeout illegal. */
        if (ret->timeout_ms >> 16 == (CLIENT_KNOWS_KINDS | CLIENT_SENDS_PATCH) &&
            ret->rmw == CLIENT_RMW_SET && ret->terms.when == CLIENT_IF_VERSION) {
            ret->is_patch = true;
            ret->timeout_ms &= UINT16_MAX;
        }
    }
    if ((op & CLIENT_OP_NAMED) != 0) {
        get_write_name(&r, &ret->name);
    }
    ret->key = get_bytes(&r, key_len);
    ret->value = get_rest(&r);
    return reader_done(&r) && client_request_is_legal(ret) ? OK : refuse(ret);
}

void client_response_encode_head(const struct client_response *m,
                                 uint8_t to[static CLIENT_RESPONSE_HEAD_LEN])
{
    struct writer w = {.to.n = CLIENT_RESPONSE_HEAD_LEN};

    w.to.p = to;
    CHECK(response_is_legal(m));
    put_u8(&w, (uint8_t)m->status);
    put_u8(&w, (uint8_t)((m->absent ? CLIENT_FLAG_ABSENT : m->lacks) |
                         (m->ttl_ms != 0 ? CLIENT_FLAG_TTL : 0) |
                         (m->is_verdict ? CLIENT_FLAG_VERDICT : 0) | m->kind << VALUE_KIND_SHIFT));
    put_tag(&w, m->tag);
    CHECK(!w.failed && w.len == CLIENT_RESPONSE_HEAD_LEN);
}
