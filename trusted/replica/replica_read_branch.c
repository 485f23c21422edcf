// SPDX-License-Identifier: Apache-2.0
/* One shard's keys in the three phases of an atomic read across shards (ATR-1, ATR-6). */
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_read_span.h"

/* Phase 1. Returns false if the read has to end before this key. */
static bool list_key(struct replica_group *g, uint32_t i, struct read_key *k)
{
    struct replica *r = g->replica;
    uint32_t len;

    abd_show(g->abd, &r->look_burst, i, (struct mbytes){r->look, sizeof(r->look)}, &k->item, &len);
    k->room = k->item.state == LOOK_LIVE ? store_burst_value_room(&r->look_burst) : 0;
    return k->item.state < LOOK_ASK;
}

static bool is_listed(const struct read_key *k, const struct look_item *item)
{
    return item->state == k->item.state && item->state < LOOK_ASK &&
           tag_compare(item->tag, k->item.tag) == 0;
}

/* Phase 2. */
static bool compare_key(struct replica_group *g, uint32_t i, const struct read_key *k)
{
    struct replica *r = g->replica;
    struct look_item item;
    uint32_t len;

    abd_show(g->abd, &r->look_burst, i, (struct mbytes){r->look, sizeof(r->look)}, &item, &len);
    return is_listed(k, &item) || planted(r->plants, REPLICA_PLANT_READ_UNCHECKED);
}

/* Phase 3. */
static bool read_key(struct replica_group *g, uint32_t i, struct read_key *k)
{
    struct replica *r = g->replica;
    struct mbytes room = {(uint8_t *)(uintptr_t)k->item.value.p, k->room};
    struct look_item item;
    uint32_t len = 0;

    if (!r->look_burst.with_values) {
        room = (struct mbytes){r->look, sizeof(r->look)};
    }
    if (!k->is_known || !abd_show_cached(g->abd, &r->look_burst, i, k->known, &item)) {
        abd_show(g->abd, &r->look_burst, i, room, &item, &len);
    }
    if (!is_listed(k, &item) &&
        (item.state >= LOOK_ASK || !planted(r->plants, REPLICA_PLANT_READ_ONCE))) {
        return false;
    }
    item.value = (struct bytes){k->item.value.p, len};
    k->item = item;
    if (r->hot.is_on) {
        hot_keys_count(&r->hot, r->look_burst.keys[i]);
    }
    return true;
}

static bool passes(struct replica_group *g, const struct span_read *read, uint32_t i,
                   struct read_key *k)
{
    if (read->phase == PHASE_LIST) {
        return list_key(g, i, k);
    }
    if (!(read->phase == PHASE_COMPARE ? compare_key(g, i, k) : read_key(g, i, k))) {
        return false;
    }
    if (read->request.times) {
        k->left_ms = abd_show_time_left(g->abd, g->replica->look_burst.keys[i]);
    }
    return true;
}

static void pass_over_keys(struct replica_group *g, const struct span_read *read,
                           struct read_branch *b, uint32_t n)
{
    const bool with_values = read->phase == PHASE_ANSWER && read->request.values;

    for (uint32_t i = 0; i < n; i++) {
        struct read_key *k = &read->states[b->first + i];

        if (i % LOOK_KEYS_MAX == 0) {
            store_burst_begin(g->store, &g->replica->look_burst, read->keys + b->first + i,
                              (uint32_t)lesser(n - i, LOOK_KEYS_MAX), with_values);
        }
        if (!passes(g, read, i % LOOK_KEYS_MAX, k)) {
            b->stop = k->index;
            return;
        }
    }
}

/* ATR-3 */
static bool may_read(const struct replica_group *g, const struct span_read *read,
                     const struct read_branch *b)
{
    return g != NULL && replica_group_votes(g) && !replica_holds_back(g) &&
           g->replica->members.epoch == read->epoch &&
           (read->phase == PHASE_LIST || abd_gc_epoch(g->abd) == b->gc);
}

/* ATR-2. Phase 1 waits and then goes on alone. Phase 2 has to be one step of the whole node, so
 * the lead repeats it for all branches once this one has waited. */
static bool waits(struct replica_group *g, const struct span_read *read, struct read_branch *b,
                  uint32_t n)
{
    if (read->wait_ms == 0 || !store_has_holds(g->store)) {
        return false;
    }
    if (!replica_task_must_wait(g, &b->task, read->keys + b->first, n, read->wait_ms)) {
        return false;
    }
    b->has_waited = true;
    return true;
}

void replica_span_read_run_task(struct replica *r, struct shard_task *t)
{
    const struct span_read *read = (const struct span_read *)t->job;
    struct replica_group *g = r->groups[t->job->group];
    struct read_branch *b = (struct read_branch *)t;
    uint32_t n = b->n;

    while (n > 0 && read->states[b->first + n - 1].index >= read->n) {
        n--;
    }
    b->stop = UINT16_MAX;
    if (!may_read(g, read, b)) {
        b->stop = read->states[b->first].index;
        shard_task_return(&r->jobs.shard, t);
        return;
    }
    if (waits(g, read, b, n)) {
        replica_waiters_reset(r);
        return;
    }
    abd_set_time(g->abd, r->now_ns);
    if (read->phase == PHASE_LIST) {
        b->gc = abd_gc_epoch(g->abd);
    } else if (planted(r->plants, REPLICA_PLANT_READ_PASSES_HOLDS)) {
        r->waiters.holders->horizon = 0;
    } else {
        replica_waiters_reset(r);
    }
    if (read->phase != PHASE_COMPARE || !b->has_waited) {
        pass_over_keys(g, read, b, n);
    }
    replica_waiters_reset(r);
    if (r->disk != NULL && read->phase != PHASE_LIST) {
        replica_hold_for_keys(g, read->keys + b->first, n, read->needs_flush);
        replica_return_when_flushed(r, t);
    } else {
        shard_task_return(&r->jobs.shard, t);
    }
}
