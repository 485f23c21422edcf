// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/batch/abd_batch.h"

#include "common/check.h"

/* ---- memory ---- */

enum err abd_buffer_room(struct abd *a, struct abd_buffer *b, size_t n, struct abd_out *out)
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

enum err abd_batch_add(struct abd *a, struct abd_batch *b, struct bytes key, struct abd_out *out,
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
    a->batch.places[b->place] = NULL;
    a->batch.n--;
    buffer_free(a, &b->bytes);
    buffer_free(a, &b->body);
    heap_free(a->heap, b->items, b->items_cap * sizeof(*b->items));
    heap_free(a->heap, b, sizeof(*b));
}

bool abd_batch_relieve(struct abd *a, struct abd_out *out)
{
    struct abd_batch *oldest = NULL;

    for (uint32_t i = 0; a->batch.n != 0 && i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];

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

enum err abd_batch_take(struct abd *a, uint64_t expires_at_ns, struct abd_out *out,
                        struct abd_batch **ret)
{
    struct abd_batch *b;
    uint8_t place = 0;

    if (a->batch.n == BATCHES_MAX && !abd_batch_relieve(a, out)) {
        return ERR_BUSY;
    }
    b = abd_alloc(a, sizeof(*b), out);
    if (b == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    while (a->batch.places[place] != NULL) {
        place++;
    }
    memset(b, 0, offsetof(struct abd_batch, low));
    b->place = place;
    abd_round_open(a, &b->round, ABD_COOKIE_BATCH | place);
    b->expires_at_ns = expires_at_ns;
    b->quorum = a->quorum;
    b->gc = abd_flight_enter(a);
    a->batch.places[place] = b;
    a->batch.n++;
    *ret = b;
    return OK;
}

void abd_batch_fini(struct abd *a)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        if (a->batch.places[i] != NULL) {
            a->batch.places[i]->round.outstanding = 0;
            batch_give(a, a->batch.places[i]);
        }
    }
}

/* ---- rounds ---- */

static const enum peer_ask_kind questions[] = {
    [BATCH_RANGE_ROUND] = PEER_RANGE,     [BATCH_TAGS_ROUND] = PEER_TAGS,
    [BATCH_LOOK_ROUND] = PEER_LOOK,       [BATCH_PUSH_ROUND] = PEER_PUSH,
    [BATCH_COLLECT_ROUND] = PEER_COLLECT, [BATCH_PREPARE_ROUND] = PEER_REAP,
    [BATCH_ACCEPT_ROUND] = PEER_REAP,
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
        c->ask = (struct peer_ask){.kind = questions[b->phase],
                                   .gc = b->gc,
                                   .needs_flush = b->needs_flush,
                                   .value = {b->body.p, b->body.n}};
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

void abd_batch_drop(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    abd_round_cancel(&b->round, out);
    batch_give(a, b);
}

/* ---- time ---- */

uint64_t abd_batch_deadline(const struct abd *a)
{
    uint64_t at = ABD_NEVER;

    for (uint32_t i = 0, seen = 0; seen < a->batch.n; i++) {
        if (a->batch.places[i] != NULL) {
            uint64_t due = abd_batch_due(a->batch.places[i]);

            at = due < at ? due : at;
            seen++;
        }
    }
    return at;
}

void abd_batch_reconfigure(struct abd *a)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];

        if (b != NULL) {
            CHECK(b->round.outstanding == 0);
            b->stale = true;
            if (abd_round_is_tail(&b->round)) {
                batch_give(a, b);
            }
        }
    }
}
