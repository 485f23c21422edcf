// SPDX-License-Identifier: Apache-2.0
/*
 * Read-modify-writes that wait for one key go as a convoy (RMW-23 to RMW-25). Its carrier is an
 * operation without a client. It evaluates the riders one after the other, and proposes the last
 * result as an ordinary named read-modify-write. The riders wait and send nothing.
 */
#include "common/check.h"
#include "common/reached.h"
#include "trusted/abd/rmw/abd_rmw.h"

_Static_assert(RIDERS_MAX - 1 <= UINT8_MAX, "an id counts the skipped tags in a byte");

/* ---- boarding ---- */

/* Only the first attempt at a named write rides, and only if it has never begun by itself. */
static bool may_ride(const struct abd_op *op)
{
    return op != NULL && is_named(&op->name) && op->repeat == NULL && op->rmw->own.op.number == 0 &&
           op->rmw->ride.state == ABD_RIDE_NONE && op->rmw->request.rmw <= CLIENT_RMW_EXPIRE &&
           (op->rmw->request.terms.flags & CLIENT_IF_TIME_LEFT) == 0 &&
           !client_request_has_proof(&op->rmw->request);
}

/* Each convoy that fails leaves a note until its end, and clients need that memory more. */
static bool pays(struct abd *a, const struct abd_op *first)
{
    struct store_entry e;

    return may_ride(abd_rmw_next(a, first)) &&
           notes_pool_bytes(&a->once.notes, &first->name) < a->config.notes_bytes / 2 &&
           abd_find(a, abd_key(first), &e) == OK &&
           e.value_len + first->rmw->request.value.n <= a->limits.convoy_bytes / 4;
}

/* Nobody boards later, because every round must begin after the requests that it serves. */
static enum err board(struct abd *a, struct abd_convoy *c, struct abd_op *first,
                      struct abd_out *out)
{
    struct client_request request = {.op = CLIENT_GET};
    uint64_t until_ns = 0;

    for (struct abd_op *op = first; c->n < RIDERS_MAX && may_ride(op); op = abd_rmw_next(a, op)) {
        c->riders[c->n++] = op;
        until_ns = op->expires_at_ns > until_ns ? op->expires_at_ns : until_ns;
        request.terms.flags |= op->rmw->request.terms.flags & CLIENT_RETURN_TTL;
    }
    TRY(abd_op_take(a, abd_key(first), until_ns, out, &c->carrier));
    c->carrier->kind = ABD_OP_GET;
    c->carrier->phase = ABD_PHASE_WAIT;
    if (abd_rmw_open(a, c->carrier, &request, out) != OK) {
        abd_op_give(a, c->carrier);
        return ERR_BUSY;
    }
    abd_rmw_overtake(a, c->carrier);
    c->carrier->rmw->ride = (struct abd_ride){.convoy = c, .state = ABD_RIDE_CARRIES};
    for (uint32_t i = 0; i < c->n; i++) {
        c->riders[i]->rmw->ride.convoy = c;
        c->riders[i]->rmw->ride.state = ABD_RIDE_ABOARD;
    }
    return OK;
}

static enum err depart(struct abd *a, struct abd_op *first, struct abd_out *out)
{
    struct abd_convoy *c = abd_alloc(a, sizeof(*c), out);

    if (c == NULL) {
        return ERR_BUSY;
    }
    memset(c, 0, offsetof(struct abd_convoy, riders));
    if (board(a, c, first, out) != OK) {
        abd_convoy_free(a, c);
        return ERR_BUSY;
    }
    abd_rmw_go(a, c->carrier, out);
    return OK;
}

bool abd_convoy_takes(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct abd_ride *ride = &op->rmw->ride;

    if (ride->state == ABD_RIDE_ARRIVED) {
        abd_finish(a, op, (enum err)ride->status, out);
        return true;
    }
    if (ride->state != ABD_RIDE_NONE) {
        return ride->state == ABD_RIDE_ABOARD;
    }
    if (ride->plans_n == 0) {
        return op->rmw->line_next != ABD_NONE && may_ride(op) && pays(a, op) &&
               depart(a, op, out) == OK;
    }
    if (depart(a, op, out) != OK) {
        abd_finish(a, op, ERR_BUSY, out);
    }
    return true;
}

/* The rider waits in its line again. The caller takes it off the list. */
static void set_down(struct abd_op *op)
{
    struct abd_ride *ride = &op->rmw->ride;

    ride->convoy->needs_name |= ride->writes;
    *ride = (struct abd_ride){.plans_n = ride->plans_n};
    op->rmw->expiry = (struct abd_expiry){0};
}

/* ---- evaluation ---- */

/* The key as the next rider finds it. */
struct state {
    struct tag tag;
    struct bytes value;
    bool tombstone, headed;
    uint64_t left_ms; /* of its lease */
    uint32_t writes_n;
};

static enum err evaluate_on(struct abd *a, const struct abd_op *carrier, struct abd_op *op,
                            const struct state *s, struct abd_out *out)
{
    if (op->rmw->ride.plans_n == UINT8_MAX) {
        return ERR_BUSY;
    }
    TRY(abd_op_reserve(a, op, s->value.n, out));
    if (s->value.n != 0) {
        memcpy(op->value, s->value.p, s->value.n);
    }
    op->vote.tag = s->tag;
    op->vote.value_len = (uint32_t)s->value.n;
    op->vote.tombstone = s->tombstone;
    op->vote.headed = s->headed;
    op->rmw->expiry.judged = carrier->rmw->expiry.judged;
    op->rmw->expiry.left_ms = s->left_ms;
    return abd_rmw_evaluate(a, op, out);
}

static void evaluate_rider(struct abd *a, struct abd_convoy *c, struct abd_op *op, struct state *s,
                           struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    enum err err = evaluate_on(a, c->carrier, op, s, out);

    if (err == OK) {
        s->tag = op->vote.tag = abd_successor(s->tag, c->carrier->rmw->own.op);
        s->value = (struct bytes){rmw->own.value, rmw->own.len};
        s->tombstone = rmw->own.tombstone;
        s->headed = rmw->own.headed;
        s->left_ms = rmw->expiry.reply_ms;
        s->writes_n++;
        err = rmw->expiry.reaping ? ERR_NOT_FOUND : OK; /* EXP-3 */
    }
    c->needs_name |= rmw->ride.writes && err != OK;
    rmw->ride.writes = err == OK;
    rmw->ride.status = (uint8_t)err;
    rmw->ride.starved = out->starved;
}

/* RMW-25: the note of a convoy lasts as long as those of its riders, and of all before it. */
static struct write_name new_name(struct abd *a, const struct abd_convoy *c)
{
    struct write_name name = {0};

    if (a->rmw.lanes_n != 0) {
        name = a->rmw.lanes[--a->rmw.lanes_n];
    } else { /* The generation differs even if an earlier life in this group had the same seed. */
        struct prng p = {.state = prng_u64(&a->prng) + a->generation +
                                  ((uint64_t)a->config.incarnation << 32)};

        name.lane = prng_u64(&p) << 2 | 2;
    }
    name.number++;
    for (uint32_t i = 0; i < c->n; i++) {
        uint64_t end_ms = c->riders[i]->name.end_ms;

        name.end_ms = end_ms > name.end_ms ? end_ms : name.end_ms;
    }
    return name;
}

/* ONCE-4. Returns false if the rider has no answer, or one that is too long to be noted. */
static bool answer_of(const struct abd *a, const struct abd_op *op, struct bytes *ret)
{
    const struct abd_proposal *p = &op->rmw->own;

    if (p->name.use == NAME_NOTE_NEW) {
        *ret = value_body(p->headed, (struct bytes){p->value, p->len});
        return true;
    }
    if (p->name.use == NAME_NOTE_OLD && op->vote.value_len <= a->limits.convoy_bytes) {
        *ret = abd_body(op);
        return true;
    }
    *ret = (struct bytes){0};
    return false;
}

static void put_plan(const struct abd *a, struct writer *w, struct abd_op *op,
                     struct write_name convoy)
{
    const struct abd_proposal *p = &op->rmw->own;
    struct write_note m = {
        .name = op->name,
        .plan = {.kind = PLAN_RIDE,
                 .form = ++op->rmw->ride.plans_n,
                 .tag = op->vote.tag,
                 .ttl_ms = p->headed ? value_head_decode(p->value).ttl_ms : 0,
                 .length = (uint32_t)value_body(p->headed, (struct bytes){p->value, p->len}).n,
                 .was_absent = op->rmw->was_absent,
                 .value_kind = p->name.use == NAME_NOTE_OLD ? abd_kind(op) : 0,
                 .has_data = true}};
    struct bytes answer;

    convoy.use = answer_of(a, op, &answer) ? NAME_NOTE_NEW : NAME_ORIGIN;
    m.data.n = WRITE_NAME_LEN + answer.n;
    put_note_head(w, &m);
    put_write_name(w, &convoy);
    put_bytes(w, answer);
}

static enum err make_plans(struct abd *a, struct abd_convoy *c, struct abd_out *out)
{
    struct writer w = {0};
    struct bytes answer;

    for (uint32_t i = 0; i < c->n; i++) {
        if (c->riders[i]->rmw->ride.writes) {
            (void)answer_of(a, c->riders[i], &answer);
            w.to.n += NOTE_HEAD_LEN + WRITE_NAME_LEN + answer.n;
        }
    }
    if (w.to.n != 0) {
        w.to.p = abd_alloc(a, w.to.n, out);
        if (w.to.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    heap_free(a->heap, c->plans.p, c->plans.n);
    c->plans = w.to;
    for (uint32_t i = 0; i < c->n; i++) {
        if (c->riders[i]->rmw->ride.writes) {
            put_plan(a, &w, c->riders[i], c->carrier->name);
        }
    }
    CHECK(!w.failed);
    return OK;
}

enum err abd_convoy_evaluate(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    struct abd_convoy *c = rmw->ride.convoy;
    struct state s = {.tag = op->vote.tag,
                      .value = abd_value(op),
                      .tombstone = op->vote.tombstone,
                      .headed = op->vote.headed,
                      .left_ms = rmw->expiry.left_ms};
    uint32_t n = 0;

    if (tag_compare(rmw->base, s.tag) != 0) {
        rmw->outbid = 0; /* That was another instance. */
        rmw->base = s.tag;
    }
    rmw->own.op.skipped = 0;
    for (size_t bytes = s.value.n; n < c->n && (n == 0 || bytes <= a->limits.convoy_bytes);
         bytes += s.value.n) {
        evaluate_rider(a, c, c->riders[n++], &s, out);
    }
    while (c->n > n) {
        set_down(c->riders[--c->n]);
    }
    c->is_spoiled = false;
    if (s.writes_n == 0) {
        return n == 0 ? ERR_BUSY : ERR_MISMATCH; /* RMW-11: one get answers them all. */
    }
    if (!is_named(&op->name) || (c->needs_name && !abd_has_plant(a, ABD_PLANT_CONVOY_KEEPS_NAME))) {
        op->name = rmw->own.name = new_name(a, c);
        c->needs_name = false;
    }
    rmw->own.op.skipped = (uint8_t)(s.writes_n - 1);
    rmw->own.tombstone = s.tombstone;
    rmw->own.headed = s.headed;
    TRY(abd_rmw_set_value(a, &rmw->own, (const struct bytes[3]){s.value}, out));
    return make_plans(a, c, out);
}

struct bytes abd_convoy_plans(const struct abd_op *op)
{
    if (!abd_is_carrier(op) || op->rmw->in_doubt) { /* In doubt, a majority has them already. */
        return (struct bytes){0};
    }
    return (struct bytes){op->rmw->ride.convoy->plans.p, op->rmw->ride.convoy->plans.n};
}

bool abd_convoy_is_spoiled(const struct abd_op *op)
{
    return abd_is_carrier(op) && op->rmw->ride.convoy->is_spoiled;
}

/* ---- the end ---- */

static void arrive(struct abd *a, struct abd_op *op, enum err status)
{
    op->rmw->ride.state = ABD_RIDE_ARRIVED;
    op->rmw->ride.status = (uint8_t)status;
    abd_rmw_leave(a, op);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, 0);
}

static void arrive_as_evaluated(struct abd *a, struct abd_op *op)
{
    enum err status = (enum err)op->rmw->ride.status;
    struct abd_note *n = status == OK ? notes_find(&a->once.notes, &op->name, abd_key(op)) : NULL;

    if (n != NULL && n->name.claim == 0) {
        notes_set_open(&a->once.notes, n, false);
    }
    op->rmw->was_read = status != OK && !abd_wants_room(status);
    a->counters.expired += status == ERR_NOT_FOUND && op->rmw->expiry.reaping;
    a->counters.rmw_riders++;
    REACHED("combined proposal");
    arrive(a, op, status);
}

static void keep_lane(struct abd *a, const struct write_name *name)
{
    if (is_named(name) && a->rmw.lanes_n < ABD_LANES_KEPT && name->number != UINT16_MAX) {
        a->rmw.lanes[a->rmw.lanes_n++] = *name;
    }
}

void abd_convoy_end(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    struct abd_convoy *c = op->rmw->ride.convoy;
    struct abd_note *n = status == OK ? notes_find(&a->once.notes, &op->name, abd_key(op)) : NULL;

    if (n != NULL) {
        abd_note_confirm(a, n, op->vote.tag);
        n->fate = FATE_DONE;
    }
    if (status == OK || abd_has_plant(a, ABD_PLANT_LANE_AFTER_FAILURE)) {
        keep_lane(a, &op->name);
    }
    for (uint32_t i = 0; i < c->n; i++) {
        struct abd_op *rider = c->riders[i];

        if (status == OK || op->rmw->was_read) {
            arrive_as_evaluated(a, rider);
        } else if (!op->rmw->in_doubt) { /* If a claim has stopped it, its clients ask anew. */
            rider->rmw->ride.starved = out->starved;
            arrive(a, rider,
                   status == ERR_INDETERMINATE || status == ERR_REPLAY ? ERR_BUSY : status);
        } else if (rider->rmw->ride.writes) {
            arrive(a, rider, ERR_INDETERMINATE);
        } else {
            set_down(rider);
        }
    }
    c->n = 0;
    abd_rmw_leave(a, op);
}

/* Its deadline has come before the end of its convoy. */
static enum err leave_early(struct abd_op *op, enum err status)
{
    struct abd_convoy *c = op->rmw->ride.convoy;
    uint32_t n = 0;

    if (op->rmw->ride.writes && c->carrier->rmw->in_doubt) {
        status = ERR_INDETERMINATE;
    } else if (op->rmw->ride.writes) {
        c->is_spoiled = true;
    }
    for (uint32_t i = 0; i < c->n; i++) {
        if (c->riders[i] != op) {
            c->riders[n++] = c->riders[i];
        }
    }
    c->n = n;
    set_down(op);
    return status;
}

enum err abd_ride_end(struct abd_op *op, enum err status, struct abd_out *out)
{
    if (op->rmw == NULL || op->rmw->ride.state == ABD_RIDE_NONE) {
        return status;
    }
    if (op->rmw->ride.state == ABD_RIDE_ABOARD) {
        return leave_early(op, status);
    }
    out->starved = op->rmw->ride.starved;
    return (enum err)op->rmw->ride.status;
}
