// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-9: a sender that has lost its executor must not run a step again that has taken effect, or
 * still could. No step commits before the sender has acknowledged its claim. So the sender stops
 * acknowledging, asks the store about the claims that it has, and runs all other steps again. It
 * needs neither the executor nor the relay for that, which may have failed together.
 */
#include "gateway/forward/internal.h"

enum { INQUIRIES_MAX = 8 };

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
    if (has_plant(o, GATEWAY_PLANT_RERUNS_UNCLOSED) && LIST_EMPTY(&o->claims) &&
        !TAILQ_EMPTY(&o->sequences)) {
        sender_take_back(TAILQ_FIRST(&o->sequences), ROUTE_ANY);
        return;
    }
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

/* FWD-14: a closed tunnel acknowledges no further claim, and its inquiries prevent the commits that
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

/* ---- inquiries, FWD-7 ---- */

static void inquire(struct open_claim *claim);

static void on_inquiry(struct ask *a, const struct avo_result *result)
{
    struct open_claim *claim = (struct open_claim *)a;
    struct outgoing *o = claim->tunnel;
    const bool is_known = result->status == AVO_OK || result->status == AVO_CONFLICT;

    o->tunnel.forwarding->user->references--;
    if (!is_known && claim->inquiries_n < INQUIRIES_MAX) {
        inquire(claim);
        return;
    }
    if (!sender_end_claim(claim, is_known ? result->status : AVO_INDETERMINATE)) {
        o->is_in_doubt = true;
    }
    tunnel_wake(&o->tunnel);
}

static void inquire(struct open_claim *claim)
{
    struct forwarding *f = claim->tunnel->tunnel.forwarding;

    claim->inquiry = (struct ask){
        .done = on_inquiry,
        .since_ms = claim->inquiries_n++ == 0 ? f->engine->now_ms : claim->inquiry.since_ms,
        .kind = ASK_INQUIRY,
        .request = {.value = claim->receipt.p, .value_len = claim->receipt.n}};
    f->user->references++;
    f->engine->counters.commits_inquired++;
    STAILQ_INSERT_TAIL(&f->user->asks, &claim->inquiry, link);
}

static void begin_inquiries(struct outgoing *o)
{
    o->state = OUTGOING_INQUIRING;
    o->is_in_doubt = o->tunnel.memory.failed;
    o->tunnel.forwarding->engine->counters.tunnels_recovered += !TAILQ_EMPTY(&o->sequences);
    for (struct open_claim *claim = LIST_FIRST(&o->claims), *next; claim != NULL; claim = next) {
        next = LIST_NEXT(claim, link);
        if (claim->receipt.n == 0 || TAILQ_EMPTY(&o->sequences) ||
            has_plant(o, GATEWAY_PLANT_RERUNS_UNASKED)) {
            (void)sender_end_claim(claim, AVO_CONFLICT);
        } else {
            inquire(claim);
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

static void fail_in_doubt(struct forwarded *q)
{
    for (uint32_t i = 0, left = q->left; left > 0; i++) {
        if (q->steps[i] != NULL) {
            left--;
            results_fail_in_doubt(q, i);
        }
    }
}

bool recovery_advance(struct outgoing *o)
{
    const bool awaits_relay = tell_relay(o);
    struct forwarded *q;

    if (o->state == OUTGOING_CLOSED) {
        begin_inquiries(o);
    }
    if (!LIST_EMPTY(&o->claims)) {
        return true;
    }
    while ((q = TAILQ_FIRST(&o->sequences)) != NULL) {
        if (!o->is_in_doubt || only_reads(q)) {
            sender_take_back(q, ROUTE_ANY);
        } else {
            fail_in_doubt(q);
        }
    }
    return awaits_relay;
}
