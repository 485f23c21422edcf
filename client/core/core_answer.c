// SPDX-License-Identifier: Apache-2.0
/* What follows from the answer to a call, or from its failure (CLI-7). */
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "common/arithmetic.h"
#include "trusted/wire/batch_wire.h"

static const uint8_t nothing; /* where the value of no bytes lies */

/* Whether this answer has a value, be it empty. */
static bool has_value(const struct op *o, const struct client_response *m)
{
    if (o->op == CLIENT_GET || client_op_is_batch(o->op)) {
        return m->status == OK;
    }
    if (o->op != CLIENT_RMW || m->absent) {
        return false;
    }
    return m->status == ERR_MISMATCH ||
           (m->status == OK && rmw_rule_of(o->rmw, &o->terms).result != RMW_RESULT_NOTHING);
}

/* A value is kept in the block it came in, or in a copy. */
static void finish_answered(struct core *c, struct op *o, const struct client_response *m)
{
    o->tag = m->tag;
    o->ttl_ms = m->ttl_ms;
    o->kind = m->kind;
    if (!has_value(o, m)) {
        if (o->op == CLIENT_RMW && o->rmw == CLIENT_RMW_SET && m->status == OK && !m->is_verdict &&
            o->cause == OK) {
            core_cache_add(
                c, o,
                (struct bytes){o->block + o->key_len + o->expect_len, o->value_len - o->expect_len},
                o->calls[0].began_ns);
        }
        if (o->rmw == CLIENT_RMW_COMMIT && m->status == OK && !m->is_verdict && o->cause == OK) {
            core_cache_add_commit(c, o);
        }
        if (o->op == CLIENT_GET && !o->needs_flush && m->tag.writer == 0) {
            o->tag.ts = 0; /* Only reads that are validated want the gc epoch (TXN-8). */
        }
        core_finish(c, o, m->status, OK);
        return;
    }
    if (op_omits_value(o)) {
        core_finish(c, o, m->status, OK);
        return;
    }
    if (rpc_take_body(c->rpc, &o->value_block, &o->value_block_n)) {
        o->value = m->value;
    } else if (m->value.n != 0) {
        o->value_block_n = m->value.n;
        o->value_block = heap_alloc(c->config.heap, m->value.n);
        if (o->value_block == NULL) {
            core_finish(c, o, op_is_read(o) ? ERR_FULL : ERR_INDETERMINATE, OK);
            return;
        }
        memcpy(o->value_block, m->value.p, m->value.n);
        o->value = (struct bytes){.p = o->value_block, .n = m->value.n};
    }
    if (o->value.n == 0) {
        o->value = (struct bytes){.p = &nothing, .n = 0};
    } else if (o->value.n >= CACHED_STRING_MIN && o->op == CLIENT_GET &&
               (o->kind == 0 || o->kind == VALUE_KIND_MAX) && o->cause == OK &&
               o->met_ticket == 0) {
        /* A quorum read of several keys has no room for a long string or JSON document. */
        core_cache_add(c, o, o->value, o->calls[0].began_ns);
    }
    core_finish(c, o, m->status, OK);
}

/* Whether another coordinator may do it although this one may have done it. */
static bool may_repeat(const struct core *c, const struct op *o)
{
    return op_is_read(o) || o->naming == OP_ASKS_CLOCK ||
           planted(c->plants, CORE_PLANT_RETRY_TWICE);
}

/* TXN-6: a replica that had no room for an intent cannot settle it, but one that holds it can.
 * STORE-24: a put may have been refused because one host withholds memory. */
static void on_no_room(struct core *c, struct op *o, enum err status)
{
    const bool is_step = o->inner != NULL && o->inner->is_repeatable;
    const bool is_put = o->op == CLIENT_PUT && status == ERR_HOST_MEMORY && !c->are_disks_full;

    if ((is_step || is_put) && core_has_other(c, o)) {
        core_try_again(c, o, status, true);
    } else {
        core_finish(c, o, status, OK);
    }
}

bool core_are_disks_full(const struct core *c)
{
    return c->are_disks_full;
}

/* CLI-7: the answer of one coordinator. */
static void on_answer(struct core *c, struct op *o, const struct client_response *m)
{
    bool is_read = op_is_read(o);

    switch (m->status) {
    case OK:
    case ERR_NOT_FOUND:
    case ERR_MISMATCH:
    case ERR_NOT_NUMBER:
    case ERR_OVERFLOW:
    case ERR_WRONG_KIND:
        finish_answered(c, o, m);
        return;
    case ERR_BUSY:
        c->counters.busy++;
        core_try_again(c, o, ERR_BUSY, false);
        core_turn_await(c, o);
        return;
    case ERR_INTENT:
        core_meet_intent(c, o, m->value);
        return;
    case ERR_UNAVAILABLE:
    case ERR_EPOCH:
        core_try_again(c, o, m->status, false);
        return;
    case ERR_CLOSED: /* it is about to end, and did nothing */
        core_try_again(c, o, ERR_CLOSED, core_has_other(c, o));
        return;
    case ERR_INTEGRITY: /* CLI-11: another coordinator may reach an intact copy */
        if (!is_read) {
            core_finish(c, o, ERR_INTEGRITY, OK);
            return;
        }
        core_try_again(c, o, ERR_INTEGRITY, false);
        return;
    case ERR_LOST: /* CLI-11: it knows nothing of the key, and did nothing */
        core_try_again(c, o, ERR_INTEGRITY, false);
        return;
    case ERR_ENCLAVE_MEMORY:
    case ERR_HOST_MEMORY:
        on_no_room(c, o, m->status);
        return;
    case ERR_TOO_BIG:
    case ERR_POLICY:
    case ERR_USAGE:
        o->lacks = m->lacks;
        core_finish(c, o, m->status, OK);
        return;
    case ERR_MALFORMED:
    case ERR_AUTH:
    case ERR_REPLAY:
    case ERR_BOUNDARY:
    case ERR_UNKNOWN_INDEX:
    case ERR_FULL:
    case ERR_TIMEOUT:
    case ERR_INDETERMINATE:
    case ERR_IO:
    case ERR_CONFLICT:
    case ERR_HELD:
    case ERR_N:
    default:
        if (may_repeat(c, o)) {
            core_try_again(c, o, m->status, false);
            return;
        }
        core_unknown(c, o, m->status);
        return;
    }
}

/* One encoding, but not every answer fits every question. */
static bool answers(const struct op *o, const struct client_response *m)
{
    if (m->status == OK && !m->absent && !client_op_is_batch(o->op)) {
        return m->value.n == 0 || has_value(o, m);
    }
    /* Row 0 allows nothing. */
    const struct rmw_rule rule =
        o->op == CLIENT_RMW ? rmw_rule_of(o->rmw, &o->terms) : rmw_rules[0];

    if (m->status == ERR_INTENT) {
        return m->value.n >= TXN_NOTICE_LEN && !o->is_help;
    }
    if (o->is_withdrawn && m->status != OK) {
        return true; /* Any refusal fits an inquiry, and its value is not used. */
    }
    if ((m->value.n != 0 && !has_value(o, m)) ||
        (m->absent && rule.result != RMW_RESULT_OLD_VALUE)) {
        return false;
    }
    if (client_op_is_batch(o->op) && !o->is_split && m->status == OK && m->value.n == 0 &&
        o->naming != OP_ASKS_CLOCK && o->naming != OP_REPEATS) {
        return false;
    }
    if (m->status == ERR_NOT_FOUND) {
        return rule.may_be_absent || o->op == CLIENT_GET || o->rmw == CLIENT_RMW_COMMIT;
    }
    if (m->status == ERR_MISMATCH) {
        return rule.may_mismatch;
    }
    if (m->status == ERR_NOT_NUMBER) {
        return rule.needs_number;
    }
    /* Every kind overflows when the tag has no successor (RMW-1). */
    return (m->status != ERR_OVERFLOW && m->status != ERR_WRONG_KIND) || o->op == CLIENT_RMW;
}

static void on_failure(struct core *c, struct op *o, bool left, enum err err)
{
    if (op_is_read(o) && err == ERR_TOO_BIG) {
        core_finish(c, o, ERR_TOO_BIG, OK);
        return;
    }
    if (may_repeat(c, o) || !left) {
        core_try_again(c, o, err, err == ERR_CLOSED);
        return;
    }
    core_unknown(c, o, err);
}

/* The operation named by a cookie and which of its calls; NULL for one that has ended. */
static struct op *look_up(struct core *c, uint64_t cookie, struct op_call **ret_call)
{
    uint32_t i = (uint32_t)cookie & 0xffffff;
    uint32_t call = (uint32_t)cookie >> 24;
    struct op *o;

    CHECK(call < CORE_CALLS_MAX);
    if (i >= c->ops_n) { /* core_trim has freed it. */
        return NULL;
    }
    o = core_op_at(c, i);
    if (o->state != OP_CALLED || o->generation != (uint32_t)(cookie >> 32) ||
        !o->calls[call].live) {
        return NULL;
    }
    *ret_call = &o->calls[call];
    return o;
}

/* What a refusal says of its replica. Returns false if the answer is to be timed. */
static NOINLINE bool note_refusal(struct core *c, struct op *o, uint32_t place,
                                  const struct client_response *m)
{
    if (m->status == ERR_CLOSED) {
        core_session(c, place, o->shard)->leaving = true;
    } else if (m->status == ERR_HOST_MEMORY) {
        c->are_disks_full = tag_compare_fields(m->tag, CLIENT_TAG_DISK_FULL) == 0;
    } else if (m->status == ERR_UNAVAILABLE && !op_is_read(o)) { /* CLI-33 */
        core_speed_note_failure(c, place);
    } else if (m->status == ERR_INDETERMINATE && o->rmw == CLIENT_RMW_COMMIT) {
        return true; /* STG-7: the home has waited for its partner, and avoids that one now. */
    } else if (m->status == ERR_UNAVAILABLE && o->op == CLIENT_GET &&
               m->tag.rmwc == CLIENT_RMWC_WRITE_BACK) {
        core_progress_write_back(c, o, lesser(m->tag.ts, VALUE_MAX));
        return false;
    } else if (m->status == ERR_BUSY && tag_compare_fields(m->tag, CLIENT_TAG_FENCED) == 0) {
        c->counters.heartbeats_heard++; /* TXN-32 */
        core_progress_heartbeat(c, o);
    } else {
        return m->status == ERR_BUSY;
    }
    return true;
}

void core_ended(struct core *c, const struct rpc_event *e)
{
    struct session *s = &c->sessions[e->session & INDEX_SLOT_MASK];
    struct client_response m;
    struct op_call *call;
    struct op *o;
    bool left;

    o = look_up(c, e->cookie, &call);
    if (o == NULL) {
        c->counters.answers_stale++;
        return;
    }
    left = call->sent_before != c->sent;
    core_drop_call(c, o, call);
    if (e->kind == RPC_EVENT_FAILED) {
        on_failure(c, o, left, e->err);
    } else if (client_response_decode(e->body, &m) != OK || !answers(o, &m)) {
        c->counters.answers_malformed++;
        on_failure(c, o, true, ERR_MALFORMED);
    } else {
        const bool has_met_rival =
            o->op == CLIENT_RMW && o->naming != OP_ASKS_CLOCK && core_has_met_rival(c, o, &m);

        if ((m.status == OK || !note_refusal(c, o, call->place, &m)) && !has_met_rival) {
            core_speed_note_call(c, o, call, m.value.n);
        }
        if (c->is_durable && m.status == OK && !op_is_read(o) && o->naming != OP_ASKS_CLOCK) {
            core_stall_note_write(c, o, call);
        }
        if (o->op == CLIENT_SCAN && m.status == SCAN_BY_SHARD) { /* SCAN-13 */
            core_finish(c, o, m.status, OK);
        } else if (o->naming == OP_UNNAMED || !core_name_takes(c, o, &m)) {
            on_answer(c, o, &m);
        }
        if (m.value.n > c->config.datagram_bytes) {
            core_turn_give(c, s);
        }
    }
    core_pump(c, s);
}
