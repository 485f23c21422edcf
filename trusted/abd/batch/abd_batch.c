// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/gc/abd_collect.h"

#include "common/check.h"

/* ---- memory ---- */

RESULT abd_buffer_room(struct abd *a, struct abd_buffer *b, size_t n, struct abd_out *out)
{
    size_t cap = b->cap;
    uint8_t *p;

    CHECK(n <= MESSAGE_MAX && b->n <= UINT32_MAX / 4);
    if (n <= b->cap - b->n) {
        return OK;
    }
    cap = cap + cap / 2 > b->n + n ? cap + cap / 2 : b->n + n;
    p = abd_alloc(a, cap, out);
    if (p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    if (b->n != 0) {
        memcpy(p, b->p, b->n);
    }
    heap_free(a->heap, b->p, b->cap);
    b->p = p;
    b->cap = (uint32_t)cap;
    return OK;
}

static void buffer_free(struct abd *a, struct abd_buffer *b)
{
    heap_free(a->heap, b->p, b->cap);
    *b = (struct abd_buffer){0};
}

RESULT abd_batch_add(struct abd *a, struct abd_batch *b, struct bytes key, struct abd_out *out,
                     struct abd_item **ret)
{
    if (b->items_n == b->items_cap) {
        uint32_t cap = b->items_cap == 0 ? 32 : 2 * b->items_cap;
        struct abd_item *items = abd_alloc(a, cap * sizeof(*items), out);

        if (items == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        if (b->items_n != 0) {
            memcpy(items, b->items, b->items_n * sizeof(*items));
        }
        heap_free(a->heap, b->items, b->items_cap * sizeof(*items));
        b->items = items;
        b->items_cap = cap;
    }
    TRY(abd_buffer_room(a, &b->bytes, key.n, out));
    *ret = &b->items[b->items_n++];
    **ret =
        (struct abd_item){.key_at = b->bytes.n, .key_len = (uint16_t)key.n, .vote.readable = true};
    memcpy(b->bytes.p + b->bytes.n, key.p, key.n);
    b->bytes.n += (uint32_t)key.n;
    return OK;
}

/* ---- places ---- */

static void batch_give(struct abd *a, struct abd_batch *b)
{
    CHECK(b->round.outstanding == 0);
    if (b->kind != BATCH_KIND_COLLECT) {
        abd_flight_leave(a, b->gc);
    }
    a->batches[b->place] = NULL;
    a->batches_n--;
    buffer_free(a, &b->bytes);
    buffer_free(a, &b->body);
    heap_free(a->heap, b->items, b->items_cap * sizeof(*b->items));
    heap_free(a->heap, b, sizeof(*b));
}

bool abd_batch_relieve(struct abd *a, struct abd_out *out)
{
    struct abd_batch *oldest = NULL;

    for (uint32_t i = 0; a->batches_n != 0 && i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batches[i];

        if (b != NULL && abd_round_is_tail(&b->round) &&
            (oldest == NULL || b->expires_at_ns < oldest->expires_at_ns)) {
            oldest = b;
        }
    }
    if (oldest == NULL || out->cancels_n + a->config.members_n - 1U > ABD_CANCELS_MAX) {
        return false;
    }
    abd_batch_drop(a, oldest, out);
    return true;
}

RESULT abd_batch_take(struct abd *a, uint64_t expires_at_ns, struct abd_out *out,
                      struct abd_batch **ret)
{
    struct abd_batch *b;
    uint8_t place = 0;

    if (a->batches_n == BATCHES_MAX && !abd_batch_relieve(a, out)) {
        return ERR_BUSY;
    }
    b = abd_alloc(a, sizeof(*b), out);
    if (b == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    while (a->batches[place] != NULL) {
        place++;
    }
    memset(b, 0, offsetof(struct abd_batch, low));
    b->place = place;
    abd_round_open(a, &b->round, ABD_COOKIE_BATCH | place);
    b->expires_at_ns = expires_at_ns;
    b->quorum = a->quorum;
    b->gc = abd_flight_enter(a);
    a->batches[place] = b;
    a->batches_n++;
    *ret = b;
    return OK;
}

void abd_batch_fini(struct abd *a)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        if (a->batches[i] != NULL) {
            a->batches[i]->round.outstanding = 0;
            batch_give(a, a->batches[i]);
        }
    }
}

/* ---- rounds ---- */

/* What each phase asks, which answers it takes, and what takes them. */
static const struct {
    enum peer_ask_kind question;
    enum peer_answer_kind answer, other_answer;
    bool (*take)(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                 struct abd_out *out);
} phases[] = {
    [BATCH_RANGE_ROUND] = {PEER_RANGE, PEER_LISTED, PEER_SAME, abd_scan_answer},
    [BATCH_TAGS_ROUND] = {PEER_TAGS, PEER_TAGGED, PEER_TAGGED, abd_many_answer},
    [BATCH_LOOK_ROUND] = {PEER_LOOK, PEER_LOOKED, PEER_LOOKED, abd_many_answer},
    [BATCH_PUSH_ROUND] = {PEER_PUSH, PEER_PUSHED, PEER_PUSHED, abd_many_answer},
    [BATCH_COLLECT_ROUND] = {PEER_COLLECT, PEER_COLLECTED, PEER_COLLECTED, abd_collect_answer},
};

/* PUSH goes to those who lack something that is not decided. */
static uint8_t lacking(const struct abd *a, const struct abd_batch *b)
{
    unsigned lack = 0;

    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].asked) {
            lack |= ~(unsigned)(b->items[i].vote.holders | b->items[i].vote.refused);
        }
    }
    lack &= b->kind == BATCH_KIND_SYNC ? b->quorum.voters : a->all;
    return (uint8_t)(lack & ~(unsigned)b->answered);
}

bool abd_batch_exhausted(const struct abd *a, const struct abd_batch *b)
{
    return b->round.wide && (b->quorum.voters & ~(unsigned)(b->answered | a->self_bit)) == 0;
}

void abd_batch_pursue(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    uint8_t wanted = b->phase == BATCH_PUSH_ROUND
                         ? lacking(a, b)
                         : abd_round_awaited(a, &b->round, b->quorum, b->answered);

    for (struct abd_call *c = abd_round_call(a, &b->round, wanted, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = (struct peer_ask){
            .kind = phases[b->phase].question, .gc = b->gc, .value = {b->body.p, b->body.n}};
    }
}

/* Such a batch has no client, and needs every member of its quorum. */
static bool is_background(const struct abd_batch *b)
{
    return b->kind == BATCH_KIND_SYNC || b->kind == BATCH_KIND_COLLECT;
}

void abd_batch_enter(struct abd *a, struct abd_batch *b, enum abd_batch_phase phase,
                     struct abd_out *out)
{
    abd_round_next(a, &b->round, out);
    b->phase = (uint8_t)phase;
    b->answered = 0;
    b->body.n = 0;
    if (is_background(b)) {
        b->round.began_ns = ABD_NEVER; /* The time that a page takes says nothing about its peer. */
    }
    if (phase == BATCH_PUSH_ROUND || is_background(b)) {
        abd_round_widen(a, &b->round);
    } else {
        abd_round_choose(a, &b->round, b->quorum);
    }
}

/* ---- the end ---- */

void abd_batch_linger(struct abd *a, struct abd_batch *b)
{
    if (b->round.outstanding == 0) {
        batch_give(a, b);
        return;
    }
    abd_round_set_alarm(a, &b->round, ABD_ALARM_TAIL, ABD_TAIL_NS);
    b->expires_at_ns = b->round.due_at_ns;
    buffer_free(a, &b->bytes);
}

/* Calls of PUSH go on for a while, so that slow replicas converge (ABD-14). */
static void batch_end(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (b->phase == BATCH_PUSH_ROUND) {
        abd_batch_linger(a, b);
        return;
    }
    abd_batch_drop(a, b, out);
}

void abd_batch_reply(struct abd *a, struct abd_batch *b, struct mbytes body, struct abd_out *out)
{
    abd_reply_now(a, b->user, OK, out);
    out->reply.response.value = (struct bytes){.p = body.p, .n = body.n};
    batch_end(a, b, out);
}

void abd_batch_drop(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    abd_round_cancel(&b->round, out);
    batch_give(a, b);
}

void abd_batch_fail(struct abd *a, struct abd_batch *b, enum err why, struct abd_out *out)
{
    if (b->kind == BATCH_KIND_SYNC) {
        abd_sync_failed(a, b, out);
        return;
    }
    if (b->kind == BATCH_KIND_COLLECT) {
        abd_collect_failed(a, b, out);
        return;
    }
    abd_reply_now(a, b->user, why, out);
    batch_end(a, b, out);
}

/* ---- answers ---- */

/* Returns false if the call has brought no vote. */
static bool take_answer(struct abd *a, struct abd_batch *b, const struct abd_in *in,
                        struct abd_out *out)
{
    const struct peer_answer *m = in->answer;

    return in->kind == ABD_IN_ANSWER &&
           (m->kind == phases[b->phase].answer || m->kind == phases[b->phase].other_answer) &&
           phases[b->phase].take(a, b, abd_bit(in->peer), m, out);
}

void abd_batch_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct abd_batch *b = a->batches[abd_cookie_op(in->cookie) - OPS_MAX];

    if (b == NULL || !abd_round_call_ended(a, &b->round, in, out)) {
        return;
    }
    if (abd_round_is_tail(&b->round)) {
        if (b->round.outstanding == 0) {
            batch_give(a, b);
        }
        return;
    }
    if (take_answer(a, b, in, out)) {
        return;
    }
    if (b->kind == BATCH_KIND_SYNC) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out); /* SYNC-6: there are other peers. */
    } else {
        abd_round_no_vote(a, &b->round, abd_bit(in->peer));
        abd_batch_pursue(a, b, out);
    }
}

/* ---- time ---- */

static uint64_t due_of(const struct abd_batch *b)
{
    bool rings = b->round.alarm != ABD_ALARM_NONE && b->round.due_at_ns < b->expires_at_ns;

    return rings ? b->round.due_at_ns : b->expires_at_ns;
}

uint64_t abd_batch_deadline(const struct abd *a)
{
    uint64_t at = ABD_NEVER;

    for (uint32_t i = 0, seen = 0; seen < a->batches_n; i++) {
        if (a->batches[i] != NULL) {
            uint64_t due = due_of(a->batches[i]);

            at = due < at ? due : at;
            seen++;
        }
    }
    return at;
}

/* ABD-10, key by key: what was pushed may prevail; everything else had no effect. */
static void expire(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool pushed = b->phase == BATCH_PUSH_ROUND;
    bool is_scan = b->kind == BATCH_KIND_SCAN;

    if (abd_round_is_tail(&b->round)) {
        abd_batch_drop(a, b, out);
        return;
    }
    if (!pushed && b->phase != BATCH_CHECKING && !(is_scan && b->phase == BATCH_LOOK_ROUND)) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
        return;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (!b->items[i].closed) {
            b->items[i].closed = true;
            b->items[i].status = b->kind == BATCH_KIND_MPUT ? ERR_INDETERMINATE : ERR_UNAVAILABLE;
        }
    }
    abd_batch_finish(a, b, out);
}

bool abd_batch_serve(struct abd *a, struct abd_out *out)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batches[i];

        if (b == NULL || due_of(b) > a->now_ns) {
            continue;
        }
        if (b->expires_at_ns <= a->now_ns) {
            expire(a, b, out);
            return true;
        }
        abd_round_on_alarm(a, &b->round, b->answered);
        abd_batch_pursue(a, b, out);
        if (b->kind == BATCH_KIND_COLLECT) {
            abd_collect_poll(a, b, out);
        }
        return true;
    }
    return false;
}

void abd_batch_reconfigure(struct abd *a)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batches[i];

        if (b != NULL) {
            CHECK(b->round.outstanding == 0);
            b->stale = true;
            if (abd_round_is_tail(&b->round)) {
                batch_give(a, b);
            }
        }
    }
}

/* A write that stands here goes on with its tags, unless it has a name (ONCE-12). For anything
 * else the client asks again, under the new configuration. */
static void restart(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    b->stale = false;
    b->quorum = a->quorum;
    if (b->phase == BATCH_PUSH_ROUND && is_named(&b->name)) {
        expire(a, b, out);
    } else if (b->phase == BATCH_PUSH_ROUND && b->kind == BATCH_KIND_MPUT) {
        abd_push_again(a, b, out);
    } else {
        abd_batch_fail(a, b, ERR_EPOCH, out);
    }
}

void abd_batch_sweep(struct abd *a, uint32_t place, struct abd_out *out)
{
    struct abd_batch *b = a->batches[place];

    if (b != NULL && b->stale) {
        restart(a, b, out);
    } else if (b != NULL && b->kind == BATCH_KIND_COLLECT && abd_collect_is_cut(a, b)) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
    } else if (b != NULL && !abd_round_is_tail(&b->round) && b->phase != BATCH_CHECKING) {
        b->round.failed = (uint8_t)(b->round.failed & ~a->sweep_clear);
        abd_batch_pursue(a, b, out);
    }
}

/* ---- requests ---- */

void abd_batch_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct client_request *r = in->request;
    struct abd_batch *b = NULL;
    enum err err = abd_batch_take(a, a->now_ns + r->timeout_ms * UINT64_C(1000000), out, &b);

    if (err != OK) {
        abd_reply_now(a, in->user, err, out);
        return;
    }
    b->user = in->user;
    if (r->op == CLIENT_SCAN) {
        err = abd_scan_start(a, b, r->value, out);
    } else if (r->op == CLIENT_MGET) {
        err = abd_mget_start(a, b, r->value, out);
    } else {
        b->name = r->name;
        err = abd_mput_start(a, b, r->value, out);
    }
    /* After a failure nothing was answered yet. */
    if (err != OK) {
        abd_batch_fail(a, b, err, out);
    }
}
