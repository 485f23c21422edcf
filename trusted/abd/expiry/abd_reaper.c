// SPDX-License-Identifier: Apache-2.0
/* EXP-7: takes expired keys from the wheel and from a walk, and has them deleted in batches. */
#include "trusted/abd/expiry/abd_reaper.h"

enum {
    STEP_KEYS = 256,        /* that the walk looks at in one step, */
    STEP_BYTES = 256 << 10, /* and bytes of the values whose heads it opens */
    HEAD_BYTES_MAX = 16384, /* A head is opened with the first chunk of its value. */
    HURRY = 4, /* A step in a hurry does so many times more, and the next follows at once. */
    WHEEL_STEP = 2048,
    CHECKS_MAX = 256,
    CHECK_MS = 2000,
    HURRY_SHARE = 16,  /* of the store is overdue, */
    SHORT_SHARE = 256, /* or this part while writers find no memory */
    BEHIND_SHARE = 4,
    BEHIND_MS = 250,
};

static uint32_t checks_left(const struct abd *a)
{
    return (uint32_t)lesser(CHECKS_MAX, a->config.ops_max / 4 + 1) - a->expiry.reaper.checks_n;
}

static bool can_begin(const struct abd *a)
{
    return a->expiry.reaper.batches_n < abd_reclaim_batches_max(a);
}

static void try_again_later(struct abd *a, uint32_t size)
{
    abd_timer_retry(a, abd_timer_now(a) + ABD_TURN_MS, size);
}

/* ---- the wheel ---- */

/* A key that was written since has a timer of its own. Returns how many keys were looked at. */
static uint32_t take_from_wheel(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    size_t bytes = 0;
    struct bytes key;
    uint32_t ts, n = 0;

    for (; n < WHEEL_STEP && bytes < (size_t)HURRY * STEP_BYTES && abd_reclaim_has_room(b) &&
           abd_wheel_peek(a, &key, &ts);
         n++) {
        struct store_entry e;

        if (store_find_with(a->store, key, HOLDS_BYPASSED, &e) == OK && e.headed &&
            (uint32_t)e.tag.ts == ts) {
            if (abd_reclaim_add(a, b, key, &e, out) != OK) {
                break;
            }
            bytes += lesser(e.value_len, HEAD_BYTES_MAX);
        }
        abd_wheel_pop(a);
    }
    return n;
}

/* ---- the walk ---- */

static enum err visit(struct abd *a, struct abd_batch *b, struct store_walk *w, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;
    uint32_t size = abd_key_size(w->key, w->entry.value_len);
    struct value_head h;
    uint64_t at_ms;

    if (!w->entry.headed || store_walk_head(a->store, w, &h) != OK || h.ttl_ms == 0) {
        return OK;
    }
    at_ms = abd_turn_ms(a, w->entry.tag, &h);
    if (at_ms > abd_timer_now(a)) {
        abd_timer_recount(a, &h, at_ms, size);
    } else if (!h.is_intent) { /* The write that settles an intent adds its timer again. */
        TRY(abd_reclaim_add(a, b, w->key, &w->entry, out));
        r->found_n++;
        r->found_bytes += size;
    }
    return OK;
}

static void begin_pass(struct abd_reaper *r)
{
    r->walking = true;
    r->soonest_ms = ABD_NEVER;
    r->low_n = 0;
    memset(r->recount, 0, sizeof(r->recount));
}

static void end_pass(struct abd_reaper *r)
{
    r->walking = r->hurries = false;
    r->found_n = r->found_bytes = 0;
    memcpy(r->classes, r->recount, sizeof(r->classes));
}

/* Returns how many keys were looked at. */
static uint32_t walk(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;
    const size_t times = r->hurries ? HURRY : 1;
    struct store_walk w;
    size_t bytes = 0;
    uint32_t n = 0;

    store_walk_begin((struct bytes){r->low, r->low_n}, (struct bytes){0}, false, &w);
    for (; n < times * STEP_KEYS && bytes < times * STEP_BYTES && abd_reclaim_has_room(b); n++) {
        if (store_walk_next(a->store, &w) != OK) {
            end_pass(r);
            break;
        }
        if (visit(a, b, &w, out) != OK) {
            break;
        }
        memcpy(r->low, w.key.p, w.key.n);
        r->low[w.key.n] = 0; /* the first key above it */
        r->low_n = (uint16_t)(w.key.n + 1);
        bytes += w.entry.headed ? lesser(w.entry.value_len, HEAD_BYTES_MAX) : 0;
    }
    return n;
}

static uint32_t take_from_walk(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;
    const bool adapts = !abd_has_plant(a, ABD_PLANT_FIXED_PACE);
    uint32_t share = a->expiry.throttle.short_until_ns > a->now_ns ? SHORT_SHARE : HURRY_SHARE;
    uint32_t n = 0, before = b->items_n;

    if (!r->walking && r->soonest_ms <= abd_timer_now(a)) {
        begin_pass(r);
    }
    if (r->walking) {
        r->hurries = adapts && (r->hurries || abd_is_share(a, abd_walk_overdue(a).bytes, share));
        n = walk(a, b, out);
    }
    if (!r->walking) {
        r->step_ns = abd_walk_next_ns(a);
    } else if (n != 0 && adapts && (r->hurries || (b->items_n - before) * HURRY_SHARE >= n)) {
        r->step_ns = a->now_ns + ABD_AT_ONCE_NS;
    } else {
        r->step_ns = a->now_ns + a->config.reap_ns;
    }
    return n;
}

/* ---- steps ---- */

uint64_t abd_reaper_deadline(const struct abd *a)
{
    const struct abd_reaper *r = &a->expiry.reaper;
    uint64_t at_ns = lesser(abd_wheel_next_ns(a), r->step_ns);

    if (!can_begin(a)) { /* The end of a batch or a check wakes it sooner. */
        return a->now_ns + BEHIND_MS / 2 * ABD_MS;
    }
    return at_ns > r->pause_ns ? at_ns : r->pause_ns;
}

static bool is_behind(const struct abd *a)
{
    uint64_t at_ns = abd_wheel_next_ns(a);

    return (at_ns < a->now_ns && a->now_ns - at_ns > BEHIND_MS * ABD_MS) ||
           (a->expiry.reaper.hurries && abd_is_share(a, abd_walk_overdue(a).bytes, BEHIND_SHARE));
}

void abd_reaper_step(struct abd *a, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;
    struct abd_batch *b = NULL;
    uint32_t credit = 0;

    if (abd_reaper_deadline(a) <= a->now_ns) {
        b = abd_reclaim_open(a, BATCH_KIND_EXPIRE, out);
        r->pause_ns = a->now_ns + a->config.reap_ns; /* unless there is memory */
    }
    if (b != NULL) {
        credit = take_from_wheel(a, b, out) * ABD_CREDIT;
        if (r->step_ns <= a->now_ns && abd_reclaim_has_room(b)) {
            credit += take_from_walk(a, b, out);
        }
        if (credit != 0 || abd_wheel_next_ns(a) > a->now_ns) {
            r->pause_ns = a->now_ns + ABD_AT_ONCE_NS;
        }
        r->batches_n++;
        r->keys_n += b->items_n;
        if (b->items_n != 0) {
            abd_reap(a, b, out);
        } else {
            abd_batch_finish(a, b, out);
        }
    }
    abd_throttle_update(a, is_behind(a), credit);
}

/* A key that has dropped out is checked by itself, which also finishes what was in the way. */
static void follow_up(struct abd *a, const struct abd_batch *b, const struct abd_item *m,
                      struct abd_out *out)
{
    const struct bytes key = item_key(b, m);
    const uint64_t until_ns = a->now_ns + CHECK_MS * ABD_MS;
    struct abd_op *op;

    if (!b->has_failed && !m->vote.tombstone) {
        if (!abd_is_due(a, key, HOLDS_RESPECTED)) {
            return;
        }
        if (checks_left(a) != 0 &&
            abd_expiry_check(a, key, ABD_FOR_REAPER, until_ns, out, &op) == OK) {
            a->expiry.reaper.checks_n++;
            return;
        }
    }
    try_again_later(a, m->size);
}

void abd_reaper_ended(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;

    r->batches_n--;
    r->keys_n -= b->items_n;
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].status != ERR_NOT_FOUND) {
            follow_up(a, b, &b->items[i], out);
        }
    }
    abd_expiry_wake(a, a->now_ns);
}

void abd_reaper_checked(struct abd *a, enum err status)
{
    struct abd_reaper *r = &a->expiry.reaper;

    r->checks_n--;
    if (status != ERR_NOT_FOUND && status != ERR_INTENT) {
        try_again_later(a, a->expiry.wheel.key_size);
    }
    if (r->checks_n % (CHECKS_MAX / 8) == 0) {
        abd_expiry_wake(a, a->now_ns);
    }
}

void abd_reaper_restart(struct abd *a)
{
    abd_wheel_clear(a);
    abd_timer_retry(a, abd_timer_now(a), 0);
    a->expiry.reaper.hurries = true; /* Nothing is known about the backlog. */
}
