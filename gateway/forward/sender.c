// SPDX-License-Identifier: Apache-2.0
/* A forwarded step from its departure to its reply, while the executor answers. */
#include "common/arithmetic.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"
#include "gateway/forward/internal.h"

/* ---- tunnels ---- */

enum { IDLE_MS = 30000 }; /* An executor forgets an idle tunnel after more than twice this. */

static void on_opened(struct relay_call *call, enum err status, struct bytes answer)
{
    struct outgoing *o = ((struct control_call *)call)->owner;

    (void)answer;
    o->tunnel.is_refused |= status != OK;
    tunnel_wake(&o->tunnel);
}

/* NULL: out of memory. */
static struct outgoing *open_tunnel(struct forwarding *f, struct pool_member executor,
                                    uint32_t place)
{
    struct outgoing *o = memory_take(&f->engine->memory, sizeof(*o));

    if (o == NULL) {
        return NULL;
    }
    memset(o, 0, sizeof(*o));
    tunnel_init(&o->tunnel, f, forwarding_draw(f), place);
    TAILQ_INIT(&o->sequences);
    o->executor = executor;
    o->opened_us = f->engine->now_us;
    o->used_ms = f->engine->now_ms;
    o->is_current = true;
    LIST_INSERT_HEAD(&f->current, o, current_link);
    o->control.call.done = on_opened;
    o->control.owner = o;
    control_call_start(
        f, place,
        &(struct tunnel_request){
            .op = TUNNEL_OPEN, .tunnel = o->tunnel.id, .label = f->pool.label, .member = executor},
        &o->control);
    tunnel_wake(&o->tunnel);
    return o;
}

void sender_retire(struct outgoing *o)
{
    if (o->is_current) {
        o->is_current = false;
        LIST_REMOVE(o, current_link);
    }
}

void sender_free(struct outgoing *o)
{
    struct forwarding *f = o->tunnel.forwarding;

    CHECK(TAILQ_EMPTY(&o->sequences));
    while (!LIST_EMPTY(&o->ledgers)) { /* Its user is being removed. */
        lease_free(LIST_FIRST(&o->ledgers));
    }
    sender_retire(o);
    relay_call_cancel(f, &o->control.call);
    tunnel_fini(&o->tunnel);
    memory_give(&f->engine->memory, o, sizeof(*o));
}

/* Opens one if there is none. NULL: this user is that executor, or cannot reach it now. */
static struct outgoing *tunnel_to(struct forwarding *f, struct pool_member executor)
{
    struct outgoing *o;
    uint32_t place;

    LIST_FOREACH (o, &f->current, current_link) {
        if (o->executor.id == executor.id) {
            return o;
        }
    }
    if (executor.id == 0 || executor.id == f->pool.self.id || f->engine->now_ms < f->open_at_ms ||
        pool_is_searching(f)) {
        return NULL;
    }
    place = pool_choose_relay(f, executor);
    return place < CLUSTER_MAX ? open_tunnel(f, executor, place) : NULL;
}

static struct outgoing *tunnel_for(const struct call *shared)
{
    struct forwarding *f = shared->session->user->forwarding;

    return tunnel_to(f, tags_executor_of(f, shared));
}

static void recall(struct forwarded *q)
{
    struct tunnel *t = &q->tunnel->tunnel;

    if (!q->is_recalled) {
        const size_t at = tunnel_begin_record(t, RECORD_RECALL);

        append_u32(&t->log, q->id);
        tunnel_end_record(t, at);
        q->is_recalled = true;
    }
}

void sender_recall(struct call *c)
{
    recall(c->session->forwarded);
}

/* FWD-11: at a former executor they would see none of the elements that the new one hands out. */
static void recall_waiters(const struct outgoing *o)
{
    struct forwarded *q;

    TAILQ_FOREACH (q, &o->sequences, link) {
        if (q->n == 1 && call_may_block(q->steps[0])) {
            recall(q);
        }
    }
}

void sender_follow_pool(struct forwarding *f)
{
    for (struct outgoing *o = LIST_FIRST(&f->current), *next; o != NULL; o = next) {
        const struct pool_member *executor = pool_find_executor(&f->pool, o->executor.id);

        next = LIST_NEXT(o, current_link);
        if (executor == NULL || executor->node != o->executor.node ||
            o->sequences_made > INT32_MAX || f->engine->now_ms - o->used_ms > IDLE_MS) {
            tunnel_wake(&o->tunnel);
            sender_retire(o);
        } else {
            o->executor = *executor; /* It may have joined again. */
            if (executor->id == f->common_executor_id && executor->id != f->pool.executor.id) {
                recall_waiters(o); /* It stays the executor only of some hash tags. */
            }
        }
    }
    f->common_executor_id = f->pool.executor.id;
    (void)tunnel_to(f, f->pool.executor);
}

uint64_t sender_searches_until_us(const struct call *shared)
{
    enum { LEASE_WAIT_US = 15000000 };
    const struct forwarding *f = shared->session->user->forwarding;
    struct outgoing *o = tunnel_for(shared);
    const struct lease_ledger *l = o == NULL ? NULL : leases_find_for_step(o, shared);

    if (l != NULL && l->state == LEDGER_CREATING) {
        /* Long, because in a slow store a commit of this gateway would take no less time. */
        return lesser(f->engine->now_us + forwarding_search_us(f), l->created_us + LEASE_WAIT_US);
    }
    if (o != NULL) {
        return o->state == OUTGOING_OPENING ? o->opened_us + forwarding_search_us(f) : 0;
    }
    return pool_is_searching(f) ? f->pool.search_began_us + forwarding_search_us(f) : 0;
}

/* ---- sequences ---- */

struct forwarded *sender_find(const struct outgoing *o, uint32_t id)
{
    struct forwarded *q = LIST_FIRST(&o->buckets[id % SEQUENCE_BUCKETS]);

    while (q != NULL && q->id != id) {
        q = LIST_NEXT(q, bucket_link);
    }
    return q;
}

static void free_sequence(struct forwarded *q)
{
    q->ledger->steps_n -= q->left;
    LIST_REMOVE(q, bucket_link);
    TAILQ_REMOVE(&q->tunnel->sequences, q, link);
    q->session->forwarded = q->session->forwarded == q ? NULL : q->session->forwarded;
    memory_give(&q->session->memory, (void *)q->steps, q->room * sizeof(struct call *));
    memory_give(&q->session->memory, q, sizeof(*q));
}

bool sender_may_accompany(struct call *c)
{
    return c->route != ROUTE_LOCAL && !c->session->leftover.is_late && steps_can_travel(c);
}

bool sender_may_forward(struct call *c)
{
    const struct forwarding *f = c->session->user->forwarding;
    struct outgoing *o = f == NULL || c->session->is_remote ? NULL : tunnel_for(c);
    const struct lease_ledger *l;

    if (o == NULL || !sender_may_accompany(c) || !pool_is_current(f)) {
        return false;
    }
    l = leases_find_for_step(o, c);
    return o->state == OUTGOING_OPEN && l != NULL && l->state == LEDGER_OPEN;
}

/* Steps keep their order only within one tunnel and ledger. */
static bool continues_in(const struct session *s, const struct lease_ledger *l)
{
    const struct forwarded *q = s->forwarded;

    return q != NULL && q->left == s->running_n && q->n < BATCH_STEPS_MAX && q->ledger == l;
}

bool sender_may_continue(const struct call *next)
{
    struct outgoing *o = tunnel_for(next);

    return o != NULL && continues_in(next->session, leases_find_for_step(o, next));
}

/* NULL: out of memory. */
static struct forwarded *new_sequence(struct lease_ledger *l, struct session *s)
{
    struct outgoing *o = l->tunnel;
    struct forwarded *q = memory_take(&s->memory, sizeof(*q));

    if (q == NULL) {
        return NULL;
    }
    *q = (struct forwarded){.tunnel = o, .ledger = l, .session = s, .id = ++o->sequences_made};
    if (TAILQ_EMPTY(&o->sequences)) {
        o->tunnel.heard_ms = o->tunnel.forwarding->clock_ms; /* The executor had nothing to say. */
    }
    TAILQ_INSERT_TAIL(&o->sequences, q, link);
    LIST_INSERT_HEAD(&o->buckets[q->id % SEQUENCE_BUCKETS], q, bucket_link);
    s->forwarded = q;
    return q;
}

/* False: out of memory. */
static bool make_room(struct forwarded *q, size_t more)
{
    const size_t room = 2 * (size_t)q->n + more;
    struct call **steps;

    if (q->n + more <= q->room) {
        return true;
    }
    steps = (struct call **)memory_take(&q->session->memory, room * sizeof(struct call *));
    if (steps == NULL) {
        return false;
    }
    for (size_t i = 0; i < q->n; i++) {
        steps[i] = q->steps[i];
    }
    memory_give(&q->session->memory, (void *)q->steps, q->room * sizeof(struct call *));
    q->steps = steps;
    q->room = (uint32_t)room;
    return true;
}

static void note_departure(struct forwarding *f, const struct call *first, size_t n)
{
    f->forwarded_n += n;
    if (first->uses_n > 0) {
        const struct bytes key = key_name(first->uses[0].key);

        f->last_key_n = key.n < sizeof(f->last_key) ? key.n : sizeof(f->last_key);
        bytes_copy(f->last_key, (struct bytes){key.p, f->last_key_n});
    }
}

bool forwarding_status(const struct user *u, struct pool_status *ret)
{
    const struct forwarding *f = u->forwarding;

    if (f == NULL || f->pool.executor.id == 0) {
        return false;
    }
    *ret = (struct pool_status){.member = f->pool.self.id,
                                .executor = f->pool.executor.id,
                                .forwarded = f->forwarded_n,
                                .last_key = {f->last_key, f->last_key_n}};
    return true;
}

bool sender_forward(const struct call *shared, size_t n)
{
    struct session *s = shared->session;
    struct forwarding *f = s->user->forwarding;
    struct outgoing *o = tunnel_for(shared);
    struct lease_ledger *l;
    struct forwarded *q;
    struct tag_set tags = {0};
    uint32_t first;
    size_t at;

    CHECK(o != NULL && o->state == OUTGOING_OPEN); /* sender_may_forward has said so. */
    l = leases_find_for_step(o, shared);
    CHECK(l != NULL && l->state == LEDGER_OPEN);
    q = continues_in(s, l) ? s->forwarded : new_sequence(l, s);
    first = q == NULL ? 0 : q->n;
    if (q == NULL || !make_room(q, n)) {
        if (q != NULL && first == 0) {
            free_sequence(q);
        }
        return false;
    }
    note_departure(f, TAILQ_FIRST(&s->ready), n);
    for (; q->n < first + n; q->n++, q->left++) {
        q->steps[q->n] = TAILQ_FIRST(&s->ready);
        pipeline_take(q->steps[q->n], CALL_FORWARDED);
        tags_add_step(f, &tags, q->steps[q->n]);
    }
    tags_note_use(f, &tags);
    o->used_ms = f->engine->now_ms;
    lease_add_steps(l, n);
    at = tunnel_begin_record(&o->tunnel, RECORD_SENDER);
    append_u64(&o->tunnel.log, (uint64_t)dates_now_ms(f->engine));
    append_u64(&o->tunnel.log, (uint64_t)dates_cluster_ms(f->engine, f->user));
    append_u64(&o->tunnel.log, f->engine->now_ms - o->answered_ms);
    tunnel_end_record(&o->tunnel, at);
    at = tunnel_begin_record(&o->tunnel, RECORD_STEPS);
    append_u32(&o->tunnel.log, q->id);
    append_u32(&o->tunnel.log, first);
    append_u32(&o->tunnel.log, l->ledger.id);
    steps_encode(&o->tunnel.log, q, first);
    tunnel_end_record(&o->tunnel, at);
    f->engine->counters.commands_forwarded += n;
    group_note_busy_key(f->engine);
    pool_stay(f);
    return true;
}

void sender_finish_step(struct forwarded *q, uint32_t index)
{
    struct call *c = q->steps[index];

    q->steps[index] = NULL;
    q->ledger->steps_n--;
    if (--q->left == 0) {
        free_sequence(q);
    }
    if (call_may_block(c)) {
        c->began_us = c->session->engine->now_us; /* Waiting is no latency. */
    }
    if (c->waiter != NULL) {
        blocker_of(c)->released(c);
    }
    pipeline_end(c, 0);
    call_finish(c);
}

void sender_take_back(struct forwarded *q, enum step_route route)
{
    enum { SEARCH_MS_MAX = 10000 };
    const struct session *s = q->session;
    const uint64_t search_ms = lesser(s->user->habits.timeout_ms, SEARCH_MS_MAX);

    for (uint32_t i = q->n; i-- > 0;) {
        struct call *c = q->steps[i];

        if (c == NULL) {
            continue;
        }
        if (call_may_block(c) && blocker_of(c)->returned(c)) {
            route = ROUTE_LOCAL; /* A blocking command is the only step of its sequence. */
            if (planted(s->engine->plants, GATEWAY_PLANT_RETURNED_FINDS_NOTHING)) {
                reply_null_array(&c->reply);
                sender_finish_step(q, i);
                return;
            }
        }
        /* A step that finds no executor for so long stays here. */
        c->route = (route != ROUTE_ANY && c->route == route) ||
                           s->engine->now_us - c->began_us > search_ms * UINT64_C(1000)
                       ? ROUTE_LOCAL
                       : route;
        pipeline_put_back(c);
    }
    free_sequence(q);
}

/* ---- records of the executor ---- */

static bool take_committed(struct outgoing *o, struct reader *r)
{
    const struct lease_ledger *l = leases_find(o, get_u32(r));
    const uint32_t index = get_u32(r);
    const uint64_t number = get_u64(r), proof = get_u64(r);

    if (r->failed || l == NULL || index >= ledger_slots_n(&l->ledger)) {
        return false;
    }
    ledger_slot(&l->ledger, index)->number = number;
    return results_apply(o, r->rest, proof);
}

static bool take_return(struct outgoing *o, struct reader *r)
{
    struct forwarded *q = sender_find(o, get_u32(r));
    const uint8_t route = get_u8(r);

    r->failed |= route > ROUTE_LOCAL;
    if (q != NULL && reader_done(r)) {
        sender_take_back(q, (enum step_route)route);
    }
    return reader_done(r);
}

static bool take_record(struct tunnel *t, enum record_kind kind, struct reader *body)
{
    struct outgoing *o = (struct outgoing *)t;

    switch (kind) {
    case RECORD_RESULTS:
        return results_apply(o, body->rest, 0);
    case RECORD_COMMITTED:
        return take_committed(o, body);
    case RECORD_RETURN:
        return take_return(o, body);
    case RECORD_MOVED:
        pool_refresh(t->forwarding);
        return true;
    case RECORD_GIVEN_UP:
        sender_retire(o);
        return true;
    case RECORD_SENDER:
    case RECORD_LEDGER:
    case RECORD_SLOTS:
    case RECORD_LEDGER_END:
    case RECORD_STEPS:
    case RECORD_RECALL:
        break;
    }
    return false;
}

/* FWD-9 */
static void check_executor(struct outgoing *o)
{
    struct tunnel *t = &o->tunnel;
    struct forwarding *f = t->forwarding;
    const bool is_waiting = o->state == OUTGOING_OPENING || !TAILQ_EMPTY(&o->sequences);
    const bool is_silent = is_waiting && f->clock_ms - t->heard_ms > forwarding_patience_ms(f);

    if (is_silent || t->is_refused || t->memory.failed) {
        if (o->is_current && (is_silent || (t->is_refused && o->state == OUTGOING_OPEN))) {
            f->engine->counters.executors_lost++;
            pool_report_silent(f, o->executor);
        } else if (o->is_current) {
            f->open_at_ms = f->engine->now_ms + forwarding_patience_ms(f);
            pool_refresh(f);
        }
        recovery_close(o);
    } else if (!o->is_current && TAILQ_EMPTY(&o->sequences)) {
        recovery_close(o);
    } else if (!o->is_current) {
        recall_waiters(o);
    }
}

bool sender_serve(struct outgoing *o)
{
    if (o->state == OUTGOING_OPENING && o->tunnel.was_heard) { /* FWD-5 */
        o->state = OUTGOING_OPEN;
        o->answered_ms = o->tunnel.forwarding->engine->now_ms;
        blocking_note_executor(o->tunnel.forwarding->engine);
    }
    if (o->has_withdrawn_step) {
        recovery_close(o);
    }
    if (o->state != OUTGOING_RECOVERING) {
        tunnel_read(&o->tunnel, take_record);
    }
    if (o->state <= OUTGOING_OPEN) {
        leases_drop_unused(o);
        check_executor(o);
    }
    return o->state <= OUTGOING_OPEN || recovery_advance(o);
}
