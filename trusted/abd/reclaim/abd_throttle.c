// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/reclaim/abd_throttle.h"

enum {
    LAST_CALL_MS = 250, /* A write with no more time than this gets its answer. */
    LATELY_MS = 1000,
    CREDIT_MAX = 1 << 16,
    TOMBSTONES_MIN = 8192, /* are no backlog, however few keys live */
    WORTH_SHARE = 256,     /* Less garbage than this part of the store is not worth a wait. */
    NEARLY_FULL_SHARE = 4,
};

bool abd_is_share(const struct abd *a, uint64_t bytes, uint32_t share)
{
    struct store_stats s;

    store_stats(a->store, &s);
    return bytes != 0 && bytes >= (s.key_bytes + s.value_bytes + s.keys * ABD_KEY_OVERHEAD) / share;
}

/* Tombstones count as a backlog only while they are being collected, which takes every member. */
void abd_throttle_update(struct abd *a, bool is_behind, uint32_t credit)
{
    struct abd_throttle *t = &a->expiry.throttle;
    uint64_t collected = a->counters.collected - t->collected;
    struct store_stats s;
    bool awaits_collection;

    store_stats(a->store, &s);
    t->collected += collected;
    if (collected != 0) {
        t->collecting_until_ns = a->now_ns + LATELY_MS * ABD_MS;
    }
    awaits_collection =
        t->collecting_until_ns > a->now_ns && s.tombstones > TOMBSTONES_MIN + s.keys / 2;
    t->credit = (uint32_t)lesser(t->credit + (awaits_collection ? collected * ABD_CREDIT : credit),
                                 CREDIT_MAX);
    t->until_ns = is_behind || awaits_collection ? a->now_ns + LAST_CALL_MS * ABD_MS : 0;
}

/* Every voter earns credit for the same keys, and together they must admit fewer than those. */
static bool take_credit(struct abd *a)
{
    struct abd_throttle *t = &a->expiry.throttle;
    uint32_t price = (abd_set_n(a->quorum.voters) + 1U) * ABD_CREDIT;

    if (t->credit < price) {
        return false;
    }
    t->credit -= price;
    return true;
}

static bool expiry_makes_room(struct abd *a)
{
    const struct abd_wheel *w = &a->expiry.wheel;
    uint64_t soon = (uint64_t)(w->n + a->expiry.reaper.keys_n) * w->key_size;

    a->expiry.throttle.short_until_ns = a->now_ns + LATELY_MS * ABD_MS;
    return abd_is_share(a, abd_walk_overdue(a).bytes + soon, WORTH_SHARE);
}

/* EVI-5. A host that only claims to have no memory gets nothing evicted. */
static bool eviction_makes_room(struct abd *a, enum err verdict, size_t len, bool has_time)
{
    struct abd_evictor *v;
    struct store_stats s;

    if (!abd_evictor_need(a)) {
        return false;
    }
    store_stats(a->store, &s);
    if (len > s.arena_limit / 2 ||
        (verdict == ERR_HOST_MEMORY && store_shortfall(a->store, NEARLY_FULL_SHARE) == 0 &&
         len < s.arena_limit / NEARLY_FULL_SHARE)) {
        return false;
    }
    v = a->expiry.evictor;
    v->need = len + 1 > v->need ? len + 1 : v->need;
    v->is_index_full = v->is_index_full || verdict == ERR_ENCLAVE_MEMORY;
    abd_evictor_wake(a);
    /* Another group may have evicted an object whose pages are about to be freed. */
    return !v->is_futile || (has_time && s.garbage_bytes > len && !v->is_sweep_stalled);
}

enum err abd_admit_slowly(struct abd *a, enum err verdict, size_t len, uint64_t expires_at_ns)
{
    bool has_time = expires_at_ns > a->now_ns + LAST_CALL_MS * ABD_MS, waits = false;

    if (verdict == OK) {
        waits = !take_credit(a) && has_time;
    } else if (verdict == ERR_HOST_MEMORY || verdict == ERR_ENCLAVE_MEMORY) {
        waits = expiry_makes_room(a) && has_time;
        waits = eviction_makes_room(a, verdict, len, has_time) || waits;
    }
    waits = waits && !abd_has_plant(a, ABD_PLANT_NO_THROTTLE);
    a->counters.writes_delayed += waits;
    return waits ? ERR_BUSY : verdict;
}
