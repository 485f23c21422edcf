// SPDX-License-Identifier: Apache-2.0
/* Tells a gateway which of its keys have changed, and shows only those:
 * docs/internals/protocol/checks.md. replica_look.c admits the request, and answers it. */
#include "trusted/replica/replica_internal.h"

enum { SHARED_US = 500000 }; /* CHK-11 */

/* One run of a check, while its answer is written. */
struct run {
    struct replica_group *group;
    const struct look_ask *ask;
    uint64_t since; /* the client's cursor */
    bool knows_changes;
    uint64_t unchanged_since[LOOK_KEYS_MAX];
    /* The keys that the index is searched for. */
    struct bytes keys[LOOK_KEYS_MAX];
    struct store *stores[LOOK_KEYS_MAX];
    uint32_t keys_n;
};

static uint32_t copy_of(const struct look_ask *ask, uint32_t i)
{
    return get_u32(
        &(struct reader){.rest = {ask->copies.p + (size_t)i * CHECK_COPY_LEN, CHECK_COPY_LEN}});
}

static bool wants_value(const struct look_ask *ask, uint32_t i)
{
    return ask->values && (copy_of(ask, i) & CHECK_OMITS_VALUE) == 0;
}

/* The cursor of the client's copy of key i, or that of the run if it has none. */
static uint64_t cursor_of(const struct run *run, uint32_t i)
{
    const uint32_t age = copy_of(run->ask, i) & CHECK_AGE_MAX;

    return run->since - (age == 0 ? 0 : lesser(age - 1, run->since));
}

static bool has_changed(const struct run *run, uint32_t i, uint64_t cursor)
{
    return !run->knows_changes || run->unchanged_since[i] > cursor;
}

/* CHK-3. A commit that holds the key may have been answered already. */
static bool is_same(const struct run *run, uint32_t i)
{
    const struct replica_group *g = replica_look_group(run->group, i);

    return (copy_of(run->ask, i) & CHECK_AGE_MAX) != 0 &&
           (!has_changed(run, i, cursor_of(run, i)) ||
            planted(g->replica->plants, REPLICA_PLANT_CHECK_ALWAYS_SAME)) &&
           (store_holder(g->store, run->ask->keys[i], false) == 0 ||
            planted(g->replica->plants, REPLICA_PLANT_CHECK_PASSES_HOLDS));
}

/* Reads key i, which is key `at` of the burst. Returns the length of its value in `room`. */
static uint32_t show(const struct run *run, uint32_t i, uint32_t at, struct mbytes room,
                     struct look_item *item)
{
    struct store_burst *burst = &run->group->replica->look_burst;
    struct abd *abd = replica_look_group(run->group, i)->abd;
    uint32_t value_len = 0;

    burst->with_values = wants_value(run->ask, i);
    if (run->ask->known.n != 0) { /* PCH-4 */
        struct reader known = {
            .rest = {run->ask->known.p + (size_t)i * TAG_WIRE_LEN, TAG_WIRE_LEN}};

        if (abd_show_cached(abd, burst, at, get_tag(&known), item)) {
            return 0;
        }
    }
    abd_show(abd, burst, at, room, item, &value_len);
    return value_len;
}

/* The value stands behind the place of the item's head already. */
static void put_item(const struct run *run, const struct look_item *item, uint32_t value_len,
                     bool is_recent, struct writer *w)
{
    uint8_t *head = w->to.p + w->len;

    w->len += look_item_encode_head(item, run->ask->values, value_len, head) + value_len;
    if (item->left_ms != 0) { /* CHK-5 */
        CHECK(item->state == LOOK_LIVE);
        *head += CHECK_EXPIRING - LOOK_LIVE;
        put_u64(w, run->group->replica->now_ns / 1000000 + item->left_ms);
    }
    *head |= is_recent ? CHECK_IS_RECENT : 0;
}

/* Returns the set of the keys whose copies are current, and begins the search for the others. */
static uint64_t sort_keys(struct run *run, uint64_t allowed)
{
    struct store_burst *burst = &run->group->replica->look_burst;
    uint64_t same = 0;

    for (uint32_t i = 0; i < run->ask->n; i++) {
        run->unchanged_since[i] = cursor_of(run, i);
    }
    run->knows_changes = store_find_changes(run->group->store, run->since, run->ask->keys,
                                            run->unchanged_since, run->ask->n);
    for (uint32_t i = 0; i < run->ask->n; i++) {
        if ((allowed >> i & 1) != 0 && is_same(run, i)) {
            same |= UINT64_C(1) << i;
        } else if ((allowed >> i & 1) != 0) {
            run->stores[run->keys_n] = replica_look_group(run->group, i)->store;
            run->keys[run->keys_n++] = run->ask->keys[i];
        }
    }
    store_burst_begin(run->group->store, burst, run->keys, run->keys_n, run->ask->values);
    burst->stores = run->stores;
    return same;
}

size_t replica_check_put_run(struct replica_group *g, uint64_t allowed, struct mbytes to,
                             uint64_t *unshown)
{
    struct replica *r = g->replica;
    const struct look_ask *ask = &r->look_ask;
    struct reader cursor = {.rest = {ask->runs.p + 1, CHECK_CURSOR_LEN}};
    __attribute__((uninitialized)) struct run run; /* Most of its arrays stay unused. */

    run.group = g;
    run.ask = ask;
    run.since = get_u64(&cursor);
    run.keys_n = 0;
    const uint64_t same = sort_keys(&run, allowed);
    const bool has_waited = r->waiters.running != nullptr;
    const uint64_t now_us = r->now_ns / 1000;
    struct writer w = {.to = to};

    CHECK(ask->runs.n == CHECK_RUN_LEN && to.n >= CHECK_CURSOR_LEN + ask->n * CHECK_ITEM_MAX);
    put_u64(&w, store_take_cursor(g->store, now_us) | (has_waited ? CHECK_HAS_WAITED : 0));
    for (uint32_t i = 0, at = 0; i < ask->n; i++) {
        struct look_item item = {.state = LOOK_ASK};

        if ((same >> i & 1) != 0) {
            abd_show_same(replica_look_group(g, i)->abd, ask->keys[i], wants_value(ask, i));
            put_u8(&w, CHECK_SAME);
        } else if ((allowed >> i & 1) == 0) { /* CHK-9: not even whether it has changed is told. */
            put_item(&run, &item, 0, false, &w);
        } else {
            const size_t room_n = to.n - w.len - (size_t)(ask->n - i) * CHECK_ITEM_MAX;

            if (store_is_shared(g->store, ask->keys[i],
                                now_us - lesser(now_us, SHARED_US))) { /* CHK-11 */
                put_u8(&w, CHECK_SHARED);
            }
            const struct mbytes room = {to.p + w.len + LOOK_VALUE_ITEM_LEN, room_n};
            const uint32_t value_len = show(&run, i, at++, room, &item);

            *unshown |= (uint64_t)(item.state == LOOK_ASK && wants_value(ask, i)) << i;
            put_item(&run, &item, value_len, has_changed(&run, i, run.since), &w);
        }
    }
    CHECK(!w.failed);
    return w.len;
}
