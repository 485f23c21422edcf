// SPDX-License-Identifier: Apache-2.0
/*
 * CLI-51: a write that has not left simply ends. One that may have reached a replica becomes an
 * inquiry, which is a repetition without the value and with a condition that no key meets. The
 * inquiry learns whether the write has happened. If it has not, "refused" becomes its verdict, so a
 * copy that is still in a network or a socket buffer can no longer take effect (ONCE-7).
 */
#include "client/core/core_withdraw.h"

#include "client/core/core_internal.h"
#include "trusted/wire/withdrawal.h"

void core_make_inquiry(struct client_request *m)
{
    CHECK(m->name.claim != 0);
    if (m->op != CLIENT_RMW) {
        m->rmw = m->op == CLIENT_PUT ? CLIENT_RMW_SET : CLIENT_RMW_DELETE;
        m->op = CLIENT_RMW;
    }
    if (m->rmw == CLIENT_RMW_COMMIT) {
        return; /* Its repetition is an inquiry anyway (STG-7). */
    }
    /* The kind and these flags stay, so that a write that has happened gets its usual answer. */
    m->terms = (struct client_terms){
        .when = CLIENT_IF_VERSION,
        .flags = (uint8_t)((m->terms.flags & (CLIENT_RETURN_OLD | CLIENT_RETURN_TTL)) |
                           CLIENT_ANY_KIND)};
    m->value = (struct bytes){withdrawal_version, sizeof(withdrawal_version)};
    m->expect_len = sizeof(withdrawal_version);
}

static bool may_have_left(const struct core *c, const struct op *o)
{
    if (o->naming == OP_REPEATS || o->is_unknown) {
        return true;
    }
    for (uint32_t i = 0; i < CORE_CALLS_MAX && o->naming != OP_ASKS_CLOCK; i++) {
        const struct op_call *call = &o->calls[i];

        if (call->live && call->sent_before != c->sent &&
            !rpc_call_is_unsent(c->rpc, &call->call)) {
            return true;
        }
    }
    return false;
}

/* An application may send a write with its own id again later, so that id must not be refused. The
 * steps of a transaction are never repeated (TXN-20), and some kinds of update take no
 * condition. */
bool core_can_inquire(const struct core *c, const struct op *o)
{
    const bool has_own_name = o->lane != NULL;
    const bool takes_condition = o->op != CLIENT_RMW || o->rmw == CLIENT_RMW_COMMIT ||
                                 (o->rmw != CLIENT_RMW_TXN && rmw_rules[o->rmw].term_flags != 0);

    return has_own_name && takes_condition && !planted(c->plants, CORE_PLANT_NO_INQUIRY);
}

static void withdraw(struct core *c, struct op *o)
{
    o->has_starved = false;
    if (o->is_withdrawn) {
        return;
    }
    if (!may_have_left(c, o) || planted(c->plants, CORE_PLANT_WITHDRAWAL_ASSUMES)) {
        o->naming = o->naming == OP_REPEATS ? OP_FIRST : o->naming;
        core_finish(c, o, ERR_UNAVAILABLE, ERR_TIMEOUT);
        return;
    }
    if (!core_can_inquire(c, o)) {
        core_finish(c, o, ERR_INDETERMINATE, ERR_TIMEOUT);
        return;
    }
    o->is_withdrawn = true;
    o->tried = 0;
    if (o->state == OP_CALLED) {
        core_cancel_calls(c, o);
        core_unknown(c, o, ERR_TIMEOUT);
    }
    CHECK(o->state == OP_DONE || o->naming == OP_REPEATS);
}

static void withdraw_selected(struct core *c, uint64_t now_ns, struct core_selection selection,
                              bool are_batches)
{
    core_hear(c, now_ns);
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        if (op_is_under_way(o) && o->inner == NULL && client_op_is_batch(o->op) == are_batches &&
            !op_is_read(o) && selection.includes(selection.context, o->user)) {
            withdraw(c, o);
        }
    }
}

void core_withdraw_writes(struct core *c, uint64_t now_ns, struct core_selection selection)
{
    withdraw_selected(c, now_ns, selection, false);
}

void core_withdraw_batches(struct core *c, uint64_t now_ns, struct core_selection selection)
{
    withdraw_selected(c, now_ns, selection, true);
}

/* SETTLE and ABORT count as reads, because they change no value. So they go on. */
void core_withdraw_steps(struct core *c, uint64_t now_ns, const struct core_rank *rank)
{
    core_hear(c, now_ns);
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        if (op_is_under_way(o) && o->inner != NULL && o->inner->rank == rank && !op_is_read(o)) {
            withdraw(c, o);
        }
    }
}
