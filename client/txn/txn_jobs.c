// SPDX-License-Identifier: Apache-2.0
/* What the transactions of a client share: the queues of jobs and events, and idle records. */
#include "client/txn/txn_internal.h"

enum {
    SHORT_STEP = 256,
    CLEAR_MS = 1000,
    HEARTBEAT_NS = 50000000,
    NUMBERS_MAX = 1 << 30, /* of one record, whose tag has only so many successors (RMW-1) */
};

static void draw(struct txns *x, void *to, size_t n)
{
    for (size_t i = 0; i < n; i += sizeof(uint64_t), x->draws++) {
        uint64_t word =
            siphash(x->config.secret, (struct bytes){(uint8_t *)&x->draws, sizeof(x->draws)});

        memcpy((uint8_t *)to + i, &word, sizeof(word));
    }
}

enum err txns_init(const struct txns_config *k, struct txns **ret)
{
    struct txns *x = heap_alloc(k->heap, sizeof(*x));

    if (x == NULL) {
        return ERR_FULL;
    }
    *x = (struct txns){.config = *k, .queue_end = &x->queue, .events_end = &x->events};
    txns_scale(x, TXN_STEPS_MAX, HEARTBEAT_NS);
    draw(x, x->digest_key, sizeof(x->digest_key));
    *ret = x;
    return OK;
}

void txns_scale(struct txns *x, uint32_t steps_max, uint64_t heartbeat_ns)
{
    x->steps_max = steps_max;
    x->heartbeat_ns = heartbeat_ns;
}

static void free_records(struct txns *x, struct record *r)
{
    for (struct record *next; r != NULL; r = next) {
        next = r->next;
        heap_free(x->config.heap, r, sizeof(*r));
    }
}

void txns_fini(struct txns *x)
{
    if (x == NULL) {
        return;
    }
    core_drop_inner(x->config.core);
    while (x->all != NULL) {
        txn_destroy(x->all);
    }
    txns_sweep_fini(x);
    txns_fences_fini(x);
    free_records(x, x->idle);
    free_records(x, x->clearing);
    heap_free(x->config.heap, x, sizeof(*x));
}

/* ---- jobs ---- */

/* TXN-21. The window leaves room for other transactions, and bounds what the replicas hold. */
static bool fits_window(const struct txn *t, const struct job *j)
{
    return t->flying_n == 0 ||
           (t->flying_n < t->txns->steps_max && t->flying_bytes + j->bytes <= TXN_WINDOW_BYTES);
}

static void push_front(struct txns *x, struct job *j)
{
    j->next = x->queue;
    x->queue_end = x->queue == NULL ? &j->next : x->queue_end;
    x->queue = j;
}

static void enqueue(struct txns *x, struct job *j)
{
    if (j->txn != NULL) {
        j->txn->flying_n++;
        j->txn->flying_bytes += j->bytes;
        j->txn->rank.is_large = j->txn->is_large;
    }
    /* A heartbeat that waited behind other steps would make its transaction look dead. */
    if (j->txn != NULL && j == j->txn->heartbeat) {
        push_front(x, j);
        return;
    }
    *x->queue_end = j;
    x->queue_end = &j->next;
}

static void start(struct txns *x, struct txn *t, struct job *j, const struct job_kind *kind,
                  size_t bytes)
{
    *j = (struct job){
        .inner.rank = t == NULL ? NULL : &t->rank, .kind = kind, .txn = t, .bytes = bytes};
    x->jobs_n++;
    if (t != NULL) {
        t->jobs_n++;
    }
    if (t == NULL || (t->backlog == NULL && fits_window(t, j)) || j == t->heartbeat) {
        enqueue(x, j);
    } else {
        *(t->backlog == NULL ? &t->backlog : t->backlog_end) = j;
        t->backlog_end = &j->next;
    }
}

void txn_job_start(struct txns *x, struct txn *t, struct job *j, const struct job_kind *kind)
{
    start(x, t, j, kind, 0);
}

void txn_job_start_first(struct txns *x, struct job *j, const struct job_kind *kind)
{
    *j = (struct job){.kind = kind};
    x->jobs_n++;
    push_front(x, j);
}

void txn_job_start_write(struct txn *t, struct txn_key *k, const struct job_kind *kind)
{
    start(t->txns, t, &k->job, kind, k->write.value.n);
}

static void fill_window(struct txn *t)
{
    while (t->backlog != NULL && fits_window(t, t->backlog)) {
        struct job *j = t->backlog;

        t->backlog = j->next;
        j->next = NULL;
        enqueue(t->txns, j);
    }
}

void txn_side_job_start(struct txn *t, struct side_job *j, struct txn_key *k,
                        const struct job_kind *kind)
{
    j->key = k;
    t->side_jobs_n++;
    txn_job_start(t->txns, t, &j->job, kind);
}

enum err txn_job_submit(struct txns *x, struct job *j, struct core_request *q)
{
    if (q->timeout_ms == 0) {
        return ERR_UNAVAILABLE;
    }
    q->inner = &j->inner;
    return core_submit(x->config.core, x->now_ns, q);
}

enum err txn_job_submit_step(struct txns *x, struct job *j, struct core_request *q,
                             const struct txn_step *step)
{
    uint8_t short_step[SHORT_STEP];
    size_t n = step->value.n + TXN_PLACE_LEN;
    uint8_t *room;
    enum err err;

    if (q->timeout_ms == 0) {
        return ERR_UNAVAILABLE;
    }
    room = n <= SHORT_STEP ? short_step : heap_alloc(x->config.heap, n);
    if (room == NULL) {
        return ERR_FULL;
    }
    q->op = CLIENT_RMW;
    q->rmw = CLIENT_RMW_TXN;
    q->value = txn_step_encode(step, room);
    j->inner.is_repeatable = step->kind > TXN_HOLD && step->kind != TXN_OPEN; /* TXN-2, TXN-11 */
    err = txn_job_submit(x, j, q);
    if (room != short_step) {
        heap_free(x->config.heap, room, n);
    }
    return err;
}

static void end_job(struct txns *x, struct job *j, const struct core_completion *done)
{
    const struct job_kind *kind = j->kind;
    struct txn *t = j->txn;

    if (t != NULL) {
        t->flying_n--;
        t->flying_bytes -= j->bytes;
        if (j->inner.has_heard_heartbeats) { /* TXN-26 */
            txn_extend_deadline(t);
        }
    }
    j->kind = NULL;
    x->jobs_n--;
    kind->ended(x, j, done);
    if (t == NULL) {
        return;
    }
    if (txn_follows_progress(t) && j != t->heartbeat &&
        (done->status == OK || done->status == ERR_NOT_FOUND || done->status == ERR_INTENT)) {
        txn_note_progress(t);
    }
    fill_window(t);
    if (--t->jobs_n <= t->side_jobs_n) {
        txn_advance(t);
    }
}

void txns_step(struct txns *x, uint64_t now_ns)
{
    struct core_completion done;
    struct core_inner *inner;

    x->now_ns = now_ns > x->now_ns ? now_ns : x->now_ns;
    while (txns_step_is_due(x)) {
        while ((inner = core_take_inner(x->config.core, &done)) != NULL) {
            end_job(x, (struct job *)inner, &done);
        }
        if (x->has_waiting_stages) {
            txns_resume_stages(x);
        }
        if (x->own_fences != NULL) {
            txns_fences_extend(x);
        }
        while (x->queue != NULL && core_has_inner_room(x->config.core)) {
            struct job *j = x->queue;
            enum err err;

            x->queue = j->next;
            x->queue_end = j->next == NULL ? &x->queue : x->queue_end;
            err = j->kind->submit(x, j);
            if (err != OK) {
                end_job(x, j, &(struct core_completion){.status = err});
            }
        }
    }
}

bool txns_step_is_due(const struct txns *x)
{
    return core_has_inner_done(x->config.core) ||
           (x->queue != NULL && core_has_inner_room(x->config.core));
}

bool txns_are_idle(const struct txns *x)
{
    return x->jobs_n == 0;
}

uint32_t txns_steps_left(const struct txns *x)
{
    return x->jobs_n;
}

/* ---- records (TXN-11) ---- */

struct record *txn_record_new(struct txns *x)
{
    struct record *r = heap_zalloc(x->config.heap, sizeof(*r));

    if (r != NULL) {
        draw(x, &r->name, sizeof(r->name));
        draw(x, r->secret, sizeof(r->secret));
    }
    return r;
}

enum err txn_record_submit(struct txns *x, struct job *j, const struct record *r,
                           enum txn_kind kind, uint32_t timeout_ms)
{
    uint8_t key[TXN_RECORD_KEY_LEN];
    struct core_request q = {.key = txn_record_key(r->name, key), .timeout_ms = timeout_ms};
    struct txn_step step = {.kind = (uint8_t)kind, .notice.number = r->number};

    memcpy(step.secret, r->secret, sizeof(step.secret));
    return txn_job_submit_step(x, j, &q, &step);
}

static enum err submit_clear(struct txns *x, struct job *j)
{
    return txn_record_submit(x, j, (struct record *)j, TXN_CLEAR, CLEAR_MS);
}

static void cleared(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct record **at = &x->clearing, *r = (struct record *)j;

    (void)done; /* A record that stays is left to a sweep. */
    while (*at != r) {
        at = &(*at)->next;
    }
    *at = r->next;
    heap_free(x->config.heap, r, sizeof(*r));
}

void txn_record_give(struct txns *x, struct record *r)
{
    static const struct job_kind clear = {submit_clear, cleared};
    struct record **list = x->retires || r->number == NUMBERS_MAX ? &x->clearing : &x->idle;

    if (list == &x->clearing && r->awaits_intent) {
        txn_record_abandon(x, r);
        return;
    }
    r->next = *list;
    *list = r;
    if (list == &x->clearing) {
        txn_job_start(x, NULL, &r->job, &clear);
    }
}

void txn_record_abandon(struct txns *x, struct record *r)
{
    heap_free(x->config.heap, r, sizeof(*r));
}

void txns_retire(struct txns *x)
{
    x->retires = true;
    while (x->idle != NULL) {
        struct record *r = x->idle;

        x->idle = r->next;
        txn_record_give(x, r);
    }
}

void txns_abort_all(struct txns *x)
{
    for (struct txn *t = x->all, *next; t != NULL; t = next) {
        next = t->next;
        txn_spoil(t, ERR_USAGE);
    }
}

/* ---- events ---- */

void txn_tell(struct txns *x, struct event *e)
{
    if (e->txn == NULL || !e->txn->is_muted) {
        e->next = NULL;
        *x->events_end = e;
        x->events_end = &e->next;
    }
}

static const struct txn_event *unlink_event(struct txns *x, struct event **at)
{
    struct event *e = *at;

    *at = e->next;
    x->events_end = e->next == NULL ? at : x->events_end;
    x->promised_n--;
    if (e->txn != NULL) {
        e->txn->events_n--;
    } else {
        x->owes_sweep = false;
    }
    return &e->m;
}

bool txns_take(struct txns *x, struct txn_event *ret)
{
    if (x->events == NULL) {
        return false;
    }
    *ret = *unlink_event(x, &x->events);
    return true;
}

bool txn_take(struct txn *of, uint64_t user, struct txn_event *ret)
{
    for (struct event **at = &of->txns->events; *at != NULL; at = &(*at)->next) {
        if ((*at)->txn == of && (*at)->m.user == user) {
            *ret = *unlink_event(of->txns, at);
            return true;
        }
    }
    return false;
}

void txn_mute(struct txn *t)
{
    for (struct event **at = &t->txns->events; t->events_n != 0 && *at != NULL;) {
        if ((*at)->txn == t) {
            (void)unlink_event(t->txns, at);
        } else {
            at = &(*at)->next;
        }
    }
    t->txns->promised_n -= t->events_n;
    t->events_n = 0;
    t->is_muted = true;
}

bool txns_have_event(const struct txns *x)
{
    return x->events != NULL;
}

uint32_t txns_in_flight(const struct txns *x)
{
    return x->promised_n;
}
