// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/rmw/abd_rmw.h"
#include "trusted/store/store_holds.h"

/* Who waits for whom, and the memory of read-modify-writes. */

/* ---- whose turn it is (RMW-14) ---- */

static bool same_key(const struct abd_op *x, const struct abd_op *y)
{
    return bytes_equal(abd_key(x), abd_key(y));
}

bool abd_rmw_is_first(const struct abd *a, const struct abd_op *op)
{
    const struct abd_op *other =
        op->rmw->line == ABD_NONE ? op : &a->ops[a->rmw.lines[op->rmw->line].head];

    while (other != op && !same_key(other, op)) {
        other = &a->ops[other->rmw->line_next];
    }
    return other == op;
}

static enum err enter_line(struct abd *a, struct abd_op *op)
{
    struct abd_list *line;

    if (a->rmw.lines == NULL) {
        a->rmw.lines = heap_alloc(a->heap, ABD_RMW_LINES * sizeof(*a->rmw.lines));
        if (a->rmw.lines == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        for (size_t i = 0; i < ABD_RMW_LINES; i++) {
            a->rmw.lines[i] = (struct abd_list){.head = ABD_NONE, .tail = ABD_NONE};
        }
    }
    op->rmw->hash = abd_key_hash(a, abd_key(op));
    op->rmw->line = (uint16_t)(op->rmw->hash % ABD_RMW_LINES);
    line = &a->rmw.lines[op->rmw->line];
    op->rmw->line_prev = line->tail;
    op->rmw->line_next = ABD_NONE;
    *(line->tail == ABD_NONE ? &line->head : &a->ops[line->tail].rmw->line_next) = abd_place(a, op);
    line->tail = abd_place(a, op);
    return OK;
}

static void unlink_from(struct abd *a, struct abd_list *line, const struct abd_rmw *rmw)
{
    *(rmw->line_prev == ABD_NONE ? &line->head : &a->ops[rmw->line_prev].rmw->line_next) =
        rmw->line_next;
    *(rmw->line_next == ABD_NONE ? &line->tail : &a->ops[rmw->line_next].rmw->line_prev) =
        rmw->line_prev;
}

void abd_rmw_overtake(struct abd *a, struct abd_op *op)
{
    struct abd_list *line = &a->rmw.lines[op->rmw->line];

    unlink_from(a, line, op->rmw);
    op->rmw->line_prev = ABD_NONE;
    op->rmw->line_next = line->head;
    *(line->head == ABD_NONE ? &line->tail : &a->ops[line->head].rmw->line_prev) = abd_place(a, op);
    line->head = abd_place(a, op);
}

struct abd_op *abd_rmw_next(const struct abd *a, const struct abd_op *op)
{
    uint16_t next = op->rmw->line_next;

    while (next != ABD_NONE && !same_key(&a->ops[next], op)) {
        next = a->ops[next].rmw->line_next;
    }
    return next == ABD_NONE ? NULL : &a->ops[next];
}

void abd_rmw_leave(struct abd *a, struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;
    struct abd_list *line;

    if (rmw == NULL || rmw->line == ABD_NONE) {
        return;
    }
    line = &a->rmw.lines[rmw->line];
    unlink_from(a, line, rmw);
    rmw->line = ABD_NONE;
    for (uint16_t next = line->head; next != ABD_NONE; next = a->ops[next].rmw->line_next) {
        struct abd_op *other = &a->ops[next];

        if (same_key(other, op)) {
            if (other->phase == ABD_PHASE_WAIT && other->round.alarm == ABD_ALARM_NONE) {
                abd_round_set_alarm(a, &other->round, ABD_ALARM_PAUSE, 0);
            }
            return;
        }
    }
}

/* ---- turns among coordinators (RMW-14, RMW-30) ---- */

/* RMW-14: returns how often the pause is doubled. Only while nobody decides the instance does it
 * grow long, for then the rivals' rounds take longer than their pauses. */
static uint32_t count_pause(const struct abd *a, struct abd_rmw *rmw)
{
    uint32_t brief = rmw->tries < 6 ? rmw->tries : 6;

    if (rmw->stalled_at != (uint8_t)(rmw->base.ts + rmw->base.rmwc)) {
        rmw->stalled_at = (uint8_t)(rmw->base.ts + rmw->base.rmwc);
        rmw->stalls = 0;
    } else if (rmw->stalls < 2 * ABD_PAUSE_DOUBLINGS_MAX &&
               !abd_has_plant(a, ABD_PLANT_SHORT_PAUSES)) {
        rmw->stalls++;
    }
    return rmw->stalls / 2U > brief ? rmw->stalls / 2U : brief;
}

void abd_rmw_pause(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    uint8_t tries = op->rmw->tries;
    uint64_t most_ns = abd_pace_pause_bound(a, ABD_PAUSE_NS, count_pause(a, op->rmw));

    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                        tries == 0 ? 0 : prng_below(&a->prng, most_ns));
    if (tries < UINT8_MAX) {
        op->rmw->tries++;
    }
}

/* A rival that has lost prepares again within four round trips, even if it must first read the key
 * and judge its lease. One that has a promise commits within two. A pause is half a round trip. */
enum { RIVAL_TRIPS = 4, PROMISE_TRIPS = 2, YIELDS_MAX = 20 };

static uint64_t trip_ns(const struct abd *a)
{
    enum { UNMEASURED_MS = 20 }; /* This replica may have coordinated nothing but commits. */
    const bool is_unmeasured = a->disk != NULL && a->pace.flush_ns == 0;

    return a->pace.round_trip_ns + ABD_PAUSE_NS +
           greater(is_unmeasured ? UNMEASURED_MS * ABD_MS : 0, abd_pace_flush_ns(a));
}

/* RMW-31. The bound keeps one stall of a disk from lengthening the pauses for long. */
void abd_rmw_note_flushes(struct abd *a, const struct abd_op *op)
{
    enum { SMOOTHING = 4, FLUSH_MS_MAX = 100 };
    struct abd_pace *p = &a->pace;
    const uint64_t took_ns = a->now_ns - lesser(op->round.began_ns, a->now_ns);
    const uint64_t ns = lesser(took_ns - lesser(p->round_trip_ns, took_ns), FLUSH_MS_MAX * ABD_MS);

    p->flush_ns = 1 + (p->flush_ns == 0 ? ns : ((SMOOTHING - 1) * p->flush_ns + ns) / SMOOTHING);
}

/* The round trips are measured now and not at the event. Otherwise a turn that began while this
 * replica's disk stalled would go on for seconds after the disk has recovered. */
static bool is_within(const struct abd *a, uint64_t event_ns, uint64_t trips)
{
    return event_ns != 0 && a->now_ns - event_ns < trips * trip_ns(a);
}

static bool is_active(const struct abd *a, const struct abd_rival *r)
{
    return is_within(a, r->lost_ns, RIVAL_TRIPS) || is_within(a, r->promised_ns, PROMISE_TRIPS);
}

void abd_rmw_note_rival(struct abd *a, struct bytes key, enum peer_instance answer)
{
    const uint32_t hash = abd_key_hash(a, key);
    const bool has_lost = answer == PEER_CLOSED || answer == PEER_OUTBID;
    struct abd_rival *r = &a->rmw.rivals[hash % ABD_RIVALS];

    if (r->hash != hash) {
        if (!has_lost && is_within(a, r->lost_ns, RIVAL_TRIPS)) {
            return; /* Promises for quiet keys must not displace a contended one. */
        }
        *r = (struct abd_rival){.hash = hash};
    }
    if (has_lost) {
        r->lost_ns = a->now_ns;
    } else {
        r->promised_ns = answer == PEER_PROMISED ? a->now_ns : 0;
    }
}

void abd_rmw_note_commit(struct abd *a, struct bytes key)
{
    const uint32_t hash = abd_key_hash(a, key);
    struct abd_rival *r = &a->rmw.rivals[hash % ABD_RIVALS];

    if (r->hash == hash) {
        r->promised_ns = 0;
    }
}

bool abd_rmw_has_rival(const struct abd *a, struct bytes key)
{
    const uint32_t hash = abd_key_hash(a, key);
    const struct abd_rival *r = &a->rmw.rivals[hash % ABD_RIVALS];

    return r->hash == hash && is_active(a, r) && !abd_has_plant(a, ABD_PLANT_NEVER_YIELDS);
}

void abd_rmw_note_failure(struct abd *a, const struct abd_op *op, enum err status)
{
    const bool may_be_for_hold = status == ERR_HELD || status == ERR_LOST ||
                                 status == ERR_UNAVAILABLE || status == ERR_INDETERMINATE;

    if (may_be_for_hold && store_has_holds(a->store) &&
        store_holder(a->store, abd_key(op), true) != 0) {
        const uint32_t hash = abd_key_hash(a, abd_key(op));
        struct abd_rival *r = &a->rmw.rivals[hash % ABD_RIVALS];

        if (r->hash != hash) {
            *r = (struct abd_rival){.hash = hash};
        }
        r->thwarted_ns = a->now_ns;
    }
}

bool abd_rmw_was_thwarted(const struct abd *a, struct bytes key)
{
    const uint32_t hash = abd_key_hash(a, key);
    const struct abd_rival *r = &a->rmw.rivals[hash % ABD_RIVALS];

    return r->hash == hash && is_within(a, r->thwarted_ns, RIVAL_TRIPS) &&
           !abd_has_plant(a, ABD_PLANT_NEVER_YIELDS);
}

/* No rival can write there, and the owner of the intent must not be delayed. */
static bool holds_intent(struct abd *a, const struct abd_op *op)
{
    struct value_head head;
    struct tag tag;

    return store_head(a->store, abd_key(op), &tag, &head) == OK && head.is_intent;
}

/* Two rivals can keep each other active for ever, and beside slow disks YIELDS_MAX pauses outlast a
 * usual timeout. So a write keeps about three quarters of its time for its own rounds. */
static uint64_t yield_budget_ns(const struct abd *a, const struct abd_op *op)
{
    return (op->expires_at_ns - lesser(a->now_ns, op->expires_at_ns)) / 4;
}

/* Whether this write or one in line behind it is a repetition, which has lost much time. */
static bool delays_repetition(const struct abd *a, const struct abd_op *op)
{
    while (op != NULL && op->repeat == NULL) {
        op = op->rmw->line == ABD_NONE ? NULL : abd_rmw_next(a, op);
    }
    return op != NULL;
}

/* A busy coordinator begins each instance before the others have heard of its base, so they would
 * never win one. A new write therefore waits while a rival is active. A write that has lost
 * itself waits only for a rival that has a promise, so that the two do not outbid each other. */
bool abd_rmw_yields(struct abd *a, struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;
    const struct abd_rival *r = &a->rmw.rivals[rmw->hash % ABD_RIVALS];
    bool is_new_write, is_outbidding;
    uint64_t pause_ns;

    if (r->hash != rmw->hash || !is_active(a, r)) {
        return false;
    }
    is_new_write = rmw->own.op.number == 0 && rmw->request.op == CLIENT_RMW &&
                   rmw->ride.state == ABD_RIDE_NONE && !delays_repetition(a, op);
    is_outbidding = rmw->ballot != 0 && is_within(a, r->promised_ns, PROMISE_TRIPS);
    if (!(is_new_write || is_outbidding) || rmw->yields == YIELDS_MAX || holds_intent(a, op) ||
        abd_has_plant(a, ABD_PLANT_NEVER_YIELDS)) {
        return false;
    }
    pause_ns = lesser(trip_ns(a) / 2, yield_budget_ns(a, op));
    if (rmw->yields * pause_ns >= yield_budget_ns(a, op)) {
        return false;
    }
    rmw->yields++;
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, pause_ns);
    return true;
}

bool abd_rmw_is_outdated(struct abd *a, const struct abd_op *op)
{
    const struct abd_rmw *rmw = op->rmw;
    struct value_head head;
    struct tag expected, tag;

    if (rmw->request.terms.when != CLIENT_IF_VERSION || rmw->own.op.number != 0 ||
        rmw->ride.state != ABD_RIDE_NONE || rmw->ride.plans_n != 0 ||
        store_head(a->store, abd_key(op), &tag, &head) != OK || head.is_intent) {
        return false;
    }
    expected = get_tag(&(struct reader){.rest = client_request_expect(&rmw->request)});
    return !tag_is_zero(expected) && tag_compare(expected, tag_before(tag, head.undone)) < 0;
}

/* ---- memory ---- */

void abd_rmw_drop_value(struct abd *a, struct abd_proposal *p)
{
    if (p->len > sizeof(p->small)) {
        heap_free(a->heap, p->value, p->len);
    }
    p->value = NULL;
    p->len = 0;
}

enum err abd_rmw_set_value(struct abd *a, struct abd_proposal *p,
                           const struct bytes parts[static 3], struct abd_out *out)
{
    size_t n = parts[0].n + parts[1].n + parts[2].n;
    uint8_t *value = n == 0 ? NULL : p->small;

    CHECK(n <= VALUE_MAX);
    if (n > sizeof(p->small)) {
        value = abd_alloc(a, n, out);
        if (value == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    abd_rmw_drop_value(a, p);
    p->value = value;
    p->len = (uint32_t)n;
    for (int i = 0; i < 3; i++) {
        if (value != NULL && parts[i].n != 0) {
            memcpy(value, parts[i].p, parts[i].n);
            value += parts[i].n;
        }
    }
    return OK;
}

enum err abd_rmw_open(struct abd *a, struct abd_op *op, const struct client_request *r,
                      struct abd_out *out)
{
    struct abd_rmw *rmw;

    TRY(abd_acceptor_need(a));
    rmw = abd_alloc(a, sizeof(*rmw) + r->value.n, out);
    if (rmw == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memset(rmw, 0, sizeof(*rmw));
    rmw->line = ABD_NONE;
    rmw->request = *r;
    op->rmw = rmw;
    op->kind = ABD_OP_RMW;
    op->phase = ABD_PHASE_WAIT;
    if (r->value.n != 0) {
        memcpy(rmw->arg, r->value.p, r->value.n);
    }
    rmw->request.value.p = rmw->arg;
    return enter_line(a, op);
}

void abd_convoy_free(struct abd *a, struct abd_convoy *c)
{
    heap_free(a->heap, c->plans.p, c->plans.n);
    heap_free(a->heap, c, sizeof(*c));
}

void abd_rmw_free(struct abd *a, struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;

    if (rmw != NULL) {
        abd_rmw_leave(a, op);
        if (abd_is_carrier(op)) {
            abd_convoy_free(a, rmw->ride.convoy);
        }
        abd_rmw_drop_value(a, &rmw->own);
        abd_rmw_drop_value(a, &rmw->other);
        if (rmw->patch != NULL) {
            heap_free(a->heap, rmw->patch, rmw->patch_cap);
        }
        heap_free(a->heap, rmw, sizeof(*rmw) + rmw->request.value.n);
        op->rmw = NULL;
    }
}

void abd_rmw_fini(struct abd *a)
{
    heap_free(a->heap, a->rmw.lines, ABD_RMW_LINES * sizeof(*a->rmw.lines));
    abd_acceptor_fini(a);
}

/* ---- damaged values (ABD-30) ---- */

bool abd_rmw_is_above_base(const struct abd_op *op)
{
    const struct abd_rmw *rmw = op->rmw;

    return op->vote.damaged && !rmw->in_doubt && tag_compare(op->vote.own, rmw->base) > 0;
}

/* A peer's value may be damaged, and then a read may find the same base again. So the round goes on
 * while the others can make a majority. They either promise, or send the newer value. */
void abd_rmw_closed_without_value(struct abd *a, struct abd_op *op, uint8_t bit,
                                  struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    rmw->valueless |= bit;
    if (bit != a->self_bit && op->phase == ABD_PHASE_PREPARE && !rmw->is_late &&
        abd_is_quorum(a->quorum, (uint8_t)~rmw->valueless)) {
        abd_no_vote(a, op, bit, out);
        return;
    }
    rmw->behind = bit != a->self_bit; /* What is stored here needs no read. */
    abd_rmw_pause(a, op, out);
}
