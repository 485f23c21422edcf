// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-9: a sender that has lost its executor must not run a step again that has taken effect, or
 * still could. So it closes the step's ledger, which fails all later commits, and reads the replies
 * of the earlier ones. It needs neither the executor nor the relay for that, which may have failed
 * together. Each of these steps begins when the one before has been answered:
 *
 *   change the lease -> read the slots -> find the lease still there -> answer, or run again
 */
#include "client/near.h"
#include "gateway/forward/internal.h"

enum { ATTEMPTS_MAX = 8 }; /* of each request */

static bool has_plant(const struct outgoing *o, enum gateway_plant plant)
{
    return plant_is(o->tunnel.forwarding->engine->plants, plant);
}

/* ---- closing ---- */

static void on_closed(struct relay_call *call, enum err status, struct bytes answer)
{
    struct outgoing *o = ((struct control_call *)call)->owner;

    (void)answer;
    o->must_close = status == ERR_BUSY;
    tunnel_wake(&o->tunnel);
}

static bool only_reads(const struct forwarded *q)
{
    for (uint32_t i = 0; i < q->n; i++) {
        if (q->steps[i] != NULL && q->steps[i]->writes) {
            return false;
        }
    }
    return true;
}

void recovery_close(struct outgoing *o)
{
    struct forwarding *f = o->tunnel.forwarding;

    if (o->state >= OUTGOING_CLOSED) {
        return;
    }
    sender_retire(o);
    relay_call_cancel(f, &o->control.call);
    tunnel_stop(&o->tunnel);
    tunnel_wake(&o->tunnel);
    o->state = OUTGOING_CLOSED;
    o->control.call.done = on_closed;
    o->must_close = true;
    o->closed_ms = f->clock_ms;
    for (struct forwarded *q = TAILQ_FIRST(&o->sequences), *next; q != NULL; q = next) {
        next = TAILQ_NEXT(q, link);
        if (only_reads(q)) {
            sender_take_back(q, ROUTE_ANY);
        }
    }
}

/* FWD-14: closing a tunnel's ledgers prevents the commits that
 * have not happened. The steps of other clients then run again. A connection may have steps in
 * several tunnels, so this looks at all of them. */
void recovery_withdraw(struct call *c)
{
    struct tunnel *t;

    LIST_FOREACH (t, &c->session->user->forwarding->tunnels, link) {
        struct outgoing *o = (struct outgoing *)t;
        const struct forwarded *q = t->is_incoming ? NULL : TAILQ_FIRST(&o->sequences);

        while (q != NULL && !o->has_withdrawn_step && o->state < OUTGOING_CLOSED) {
            if (q->session == c->session) {
                o->has_withdrawn_step = true;
                tunnel_wake(t);
            }
            q = TAILQ_NEXT(q, link);
        }
    }
}

/* ---- reading a ledger ---- */

/* Returns the ledger, or NULL if the request has failed and is being repeated. */
static struct lease_ledger *take_answer(struct ask *a, const struct avo_result *result)
{
    struct ledger_ask *ask = (struct ledger_ask *)a;
    struct lease_ledger *l = lease_note_answer(a);

    if (result_is_failure(result) && ++ask->failures_n < ATTEMPTS_MAX) {
        const struct avo_request request = a->request;

        lease_send(l, ask, &request, a->done);
        return NULL;
    }
    ask->failures_n = 0;
    l->is_in_doubt |= result_is_failure(result);
    return l;
}

static void on_lease_changed(struct ask *a, const struct avo_result *result)
{
    struct lease_ledger *l = take_answer(a, result);

    if (l != NULL && result->status == AVO_NOT_FOUND) {
        l->is_in_doubt |= !has_plant(l->tunnel, GATEWAY_PLANT_TRUSTS_EXPIRED_LEDGER);
    }
}

/* A new time to live changes the version, leaves time for the reads, and needs no room in a full
 * store. A plain put would bring an expired lease back, whose slots may have been swept. */
static void change_lease(struct lease_ledger *l)
{
    struct avo_request request = {.op = AVO_EXPIRE, .ttl_ms = lease_life_ms(l->forwarding)};

    l->state = LEDGER_CLOSING;
    l->since_ms = l->forwarding->engine->now_ms;
    l->forwarding->engine->counters.commits_inquired++;
    if (has_plant(l->tunnel, GATEWAY_PLANT_CLOSES_BY_PUT)) {
        request.op = AVO_PUT;
    }
    if (!has_plant(l->tunnel, GATEWAY_PLANT_RERUNS_UNCLOSED)) {
        lease_send(l, &l->lease_ask, &request, on_lease_changed);
    }
}

static void on_slot_read(struct ask *a, const struct avo_result *result)
{
    struct slot_ask *read = (struct slot_ask *)a;
    struct lease_ledger *l = take_answer(a, result);
    struct ledger_slot *slot;
    uint32_t index;
    uint64_t number = 0;

    if (l == NULL || result_is_failure(result)) {
        return;
    }
    index = (uint32_t)(read - l->slot_asks);
    slot = ledger_slot(&l->ledger, index);
    if (result->status == AVO_OK) {
        number = ledger_open_slot(l->forwarding, &l->ledger, index, result_value(result),
                                  &read->entries);
    }
    /* Somebody has forged the slot, or rolled it back. It may have had further replies. */
    if (number < slot->number || (number == 0 && result->status == AVO_OK)) {
        l->is_in_doubt |= !has_plant(l->tunnel, GATEWAY_PLANT_TRUSTS_ANY_SLOT);
    }
    if (number > slot->number) {
        slot->number = number;
    } else {
        buffer_clear(&read->entries);
    }
}

/* Only the lost executor writes slots, so it is no use to wait for an intent there. */
static void read_slots(struct lease_ledger *l)
{
    const uint32_t flags = AVO_ANY_KIND | CLIENT_READ_FLUSHED | CLIENT_ABORTS_WRITER;

    l->state = LEDGER_READING;
    if (has_plant(l->tunnel, GATEWAY_PLANT_RERUNS_UNASKED)) {
        return;
    }
    l->is_in_doubt |= !lease_take_slot_asks(l);
    for (uint32_t i = 0; l->slot_asks != NULL && i < ledger_slots_n(&l->ledger); i++) {
        lease_send(l, &l->slot_asks[i].ask,
                   &(struct avo_request){.op = AVO_GET, .flags = flags, .key = l->slot_asks[i].key},
                   on_slot_read);
    }
}

static void on_lease_found(struct ask *a, const struct avo_result *result)
{
    struct lease_ledger *l = take_answer(a, result);

    if (l != NULL && (result->status != AVO_OK ||
                      memcmp(&result->version, &l->ledger.version, sizeof(result->version)) == 0)) {
        l->is_in_doubt = true;
    }
}

/* The sweep frees slots only when their lease is gone (OBJ-6), and it never returns (EXP-3). */
static void find_lease(struct lease_ledger *l)
{
    l->state = LEDGER_CHECKING;
    if (!l->is_in_doubt && !has_plant(l->tunnel, GATEWAY_PLANT_RERUNS_UNCLOSED) &&
        !has_plant(l->tunnel, GATEWAY_PLANT_TRUSTS_EXPIRED_LEDGER)) {
        lease_send(l, &l->lease_ask, &(struct avo_request){.op = AVO_GET, .flags = AVO_NO_VALUE},
                   on_lease_found);
    }
}

/* The slot of the earliest commit whose replies are still to be applied, or NULL. */
static struct slot_ask *next_commit(const struct lease_ledger *l)
{
    struct slot_ask *first = NULL;
    uint64_t least = UINT64_MAX;

    for (uint32_t i = 0; l->slot_asks != NULL && i < ledger_slots_n(&l->ledger); i++) {
        if (buffer_length(&l->slot_asks[i].entries) > 0 &&
            ledger_slot(&l->ledger, i)->number <= least) {
            first = &l->slot_asks[i];
            least = ledger_slot(&l->ledger, i)->number;
        }
    }
    return first;
}

static void fail_in_doubt(struct forwarded *q)
{
    for (uint32_t i = 0, left = q->left; left > 0; i++) {
        if (q->steps[i] != NULL) {
            left--;
            results_fail_in_doubt(q, i);
        }
    }
}

static void end_steps(struct lease_ledger *l)
{
    struct outgoing *o = l->tunnel;

    for (struct slot_ask *slot; (slot = next_commit(l)) != NULL; buffer_clear(&slot->entries)) {
        l->is_in_doubt |= !results_apply(o, buffer_bytes(&slot->entries), 0);
    }
    for (struct forwarded *q = TAILQ_FIRST(&o->sequences), *next; q != NULL; q = next) {
        next = TAILQ_NEXT(q, link);
        if (q->ledger != l) {
            continue;
        }
        if (!l->is_in_doubt || only_reads(q)) {
            sender_take_back(q, ROUTE_ANY);
        } else {
            fail_in_doubt(q);
        }
    }
}

/* This may hand the ledger over to lease_delete. */
static void advance_ledger(struct lease_ledger *l)
{
    while (l->awaited == 0) {
        if (l->steps_n == 0) {
            lease_delete(l);
            return;
        }
        switch (l->state) {
        case LEDGER_CREATING: /* It has no steps. */
        case LEDGER_OPEN:
            /* It may have acknowledged replies that it could not keep, whose slots were reused. */
            l->is_in_doubt = l->tunnel->tunnel.memory.failed;
            change_lease(l);
            break;
        case LEDGER_CLOSING:
            read_slots(l);
            break;
        case LEDGER_READING:
            find_lease(l);
            break;
        case LEDGER_CHECKING:
            end_steps(l);
            CHECK(l->steps_n == 0);
            break;
        }
    }
}

/* ---- from state to state ---- */

/* FWD-6: no result depends on this. It frees the relay's memory, and a live executor learns from it
 * that the steps are withdrawn. Returns whether the relay may still answer. */
static bool tell_relay(struct outgoing *o)
{
    struct tunnel *t = &o->tunnel;
    struct forwarding *f = t->forwarding;

    if (o->must_close) {
        o->must_close = false;
        control_call_start(f, t->place,
                           &(struct tunnel_request){.op = TUNNEL_CLOSE, .tunnel = t->id},
                           &o->control);
    }
    return (o->must_close || o->control.call.is_pending) &&
           f->clock_ms - o->closed_ms <= user_short_timeout_ms(f->user);
}

bool recovery_advance(struct outgoing *o)
{
    const bool awaits_relay = tell_relay(o);

    if (o->state == OUTGOING_CLOSED) {
        o->state = OUTGOING_RECOVERING;
        o->tunnel.forwarding->engine->counters.tunnels_recovered += !TAILQ_EMPTY(&o->sequences);
    }
    for (struct lease_ledger *l = LIST_FIRST(&o->ledgers), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        advance_ledger(l);
    }
    return awaits_relay || !LIST_EMPTY(&o->ledgers);
}
