// SPDX-License-Identifier: Apache-2.0
/* EXP-7: walks the keys at a bounded rate, and has those checked whose stopwatch has run out. */
#include "common/siphash.h"
#include "trusted/abd/expiry/abd_expiry.h"

enum {
    STEP_KEYS = 256,
    STEP_BYTES = 256 << 10, /* of values whose heads are opened */
    CHECKS_MAX = 64,
    CHECK_MS = 2000,
    HURRY = 10,     /* The next step comes so much sooner after keys were deleted. */
    GRACE_MS = 20,  /* The other stopwatches have started a little later. */
    TURN_MS = 1000, /* Each voter leaves so long to the one before it. */
};

void abd_reaper_init(struct abd *a)
{
    a->expiry.reaper.at_ns = a->expiry.reaper.soonest_ms = ABD_NEVER;
}

/* The voters take turns in an order that the key picks, so that they do not outbid each other. */
static uint64_t delay_ms(const struct abd *a, struct bytes key)
{
    const uint8_t same_for_all[SIPHASH_KEY_LEN] = {0};
    uint8_t rank = abd_set_n(a->quorum.voters & (uint8_t)(a->self_bit - 1));

    return GRACE_MS + (siphash(same_for_all, key) + rank) % abd_set_n(a->quorum.voters) * TURN_MS;
}

static bool is_our_turn(struct abd *a, struct store_walk *w)
{
    uint64_t now_ms = abd_timer_now(a), at_ms;
    struct value_head h;

    if (!w->entry.headed || store_walk_head(a->store, w, &h) != OK || h.ttl_ms == 0 ||
        h.is_intent) {
        return false;
    }
    at_ms = h.watch.ends_ms + delay_ms(a, w->key);
    abd_reaper_note(a, at_ms > now_ms ? at_ms : now_ms + TURN_MS); /* The check may fail. */
    return at_ms <= now_ms && (a->quorum.voters & a->self_bit) != 0;
}

/* Returns false at the end of the keys. */
static bool walk(struct abd *a, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;
    struct store_walk w;
    struct abd_op *op;
    size_t bytes = 0;

    store_walk_begin((struct bytes){r->low, r->low_n}, (struct bytes){0}, false, &w);
    for (int i = 0; i < STEP_KEYS && bytes < STEP_BYTES && r->running < CHECKS_MAX &&
                    r->running <= a->config.ops_max / 4;
         i++) {
        if (store_walk_next(a->store, &w) != OK) {
            return false;
        }
        memcpy(r->low, w.key.p, w.key.n);
        r->low[w.key.n] = 0; /* the first key above it */
        r->low_n = (uint16_t)(w.key.n + 1);
        bytes += w.entry.headed ? w.entry.value_len : 0;
        if (is_our_turn(a, &w)) {
            if (abd_expiry_check(a, w.key, ABD_FOR_REAPER, a->now_ns + CHECK_MS * ABD_MS, out,
                                 &op) != OK) {
                break;
            }
            r->running++;
            /* The memory for the check may have moved the leaf. */
            store_walk_begin((struct bytes){r->low, r->low_n}, (struct bytes){0}, false, &w);
        }
    }
    return true;
}

void abd_reaper_step(struct abd *a, struct abd_out *out)
{
    struct abd_reaper *r = &a->expiry.reaper;

    if (!r->walking && r->soonest_ms <= abd_timer_now(a)) {
        r->walking = true;
        r->soonest_ms = ABD_NEVER;
        r->low_n = 0;
    }
    r->walking = r->walking && walk(a, out);
    r->at_ns = r->walking ? a->now_ns + a->config.reap_ns : abd_reaper_next_ns(a);
}

void abd_reaper_checked(struct abd *a, enum err status)
{
    struct abd_reaper *r = &a->expiry.reaper;
    uint64_t soon_ns = a->now_ns + a->config.reap_ns / HURRY;

    r->running--;
    if (r->walking && status == ERR_NOT_FOUND && soon_ns < r->at_ns) {
        r->at_ns = soon_ns;
    }
}
