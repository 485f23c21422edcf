// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/stats/replica_pinned.h"

#include "trusted/journal/journal.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_markers.h"
#include "trusted/wire/key_space.h"

enum {
    STEP_COST = 8192, /* in keys */
    ROOT_COST = 16,   /* of opening the root of a paged object */
    SEEK_COST = 8,
    ENTRY_BYTES = 40,       /* that a key takes beside its value, in host memory or in a snapshot */
    COLD_LEAF_BYTES = 1536, /* on average */
};

static const uint64_t STEP_PAUSE_NS = UINT64_C(500000000);

/* ---- the walk ---- */

static void set_cursor(struct pinned_walk *p, struct bytes key)
{
    CHECK(key.n <= sizeof(p->cursor));
    bytes_copy(p->cursor, key);
    p->cursor_len = (uint32_t)key.n;
}

/* Moves the cursor behind all keys that begin with the first `n` bytes of this one. */
static void skip_prefix(struct pinned_walk *p, struct bytes key, size_t n)
{
    CHECK(n > 0 && n <= key.n && key.p[n - 1] < UINT8_MAX);
    set_cursor(p, (struct bytes){key.p, n});
    p->cursor[n - 1]++;
}

/* Returns true if no key of a whole range around this one counts, and the cursor is behind it. */
static bool skip_range(struct pinned_walk *p, struct bytes key)
{
    const unsigned space = key_space_of(key);
    const struct bytes name = key_space_strip(key);

    if (key_space_has_owners(space) && space <= KEY_SPACE_DEADLINES) {
        skip_prefix(p, key, KEY_SPACE_HEAD_LEN); /* Pages count with their roots. */
        return true;
    }
    if (p->policy.mode != EVICTION_ALLKEYS_LRU || space >= KEY_SPACE_DATABASES) {
        return false;
    }
    for (unsigned i = 0; i < p->policy.prefixes_n; i++) {
        const struct bytes prefix = eviction_prefix(&p->policy, i);

        if (name.n >= prefix.n && memcmp(name.p, prefix.p, prefix.n) == 0) {
            skip_prefix(p, key, key_space_head_len(space) + prefix.n);
            return true;
        }
    }
    if (p->policy.prefixes_n == 0 && space != 0) {
        skip_prefix(p, key, KEY_SPACE_HEAD_LEN);
        return true;
    }
    if (p->policy.prefixes_n == 0 && bytes_compare(key, key_spaces_begin()) < 0) {
        set_cursor(p, key_spaces_begin());
        return true;
    }
    return false;
}

/* The opposite of EVI-1. An intent counts as the key that it is about to become. */
static bool is_pinned(const struct eviction *policy, struct store *store,
                      const struct store_walk *w)
{
    if (w->entry.tombstone || txn_is_record_key(w->key)) {
        return false;
    }
    if (key_space_of(w->key) >= KEY_SPACE_DATABASES ||
        !eviction_covers(policy, key_space_strip(w->key))) {
        return true;
    }
    return policy->mode != EVICTION_ALLKEYS_LRU && !store_walk_may_expire(store);
}

/* Returns false if the budget has ended before the group's keys. */
static bool walk_group(struct pinned_walk *p, struct store *store, uint32_t *budget)
{
    struct store_walk w;
    bool must_seek = true;

    for (;;) {
        uint32_t cost = 1;
        enum err err;

        if (must_seek) {
            store_walk_begin((struct bytes){p->cursor, p->cursor_len}, (struct bytes){0}, false,
                             &w);
            cost = SEEK_COST;
        }
        w.skipped_n = 0;
        w.skipped_max = *budget;
        err = store_walk_next(store, &w);
        if (err != OK && err != ERR_BUSY) {
            return true;
        }
        if (err == ERR_BUSY || *budget == 0) {
            set_cursor(p, w.key);
            return false;
        }
        must_seek = skip_range(p, w.key);
        if (!must_seek && is_pinned(&p->policy, store, &w)) {
            p->so_far.keys++;
            p->so_far.value_bytes += w.entry.value_len + store_walk_page_bytes(store, &w);
            cost += w.entry.paged ? ROOT_COST : 0;
        }
        *budget -= (uint32_t)lesser(*budget, cost + w.skipped_n);
    }
}

static void step(struct replica *r, struct pinned_walk *p)
{
    uint32_t budget = STEP_COST;

    for (uint32_t i = 0; i < GROUPS_MAX; i++) {
        const bool is_here =
            p->group >= r->first_group && p->group < r->groups_end && r->groups[p->group] != NULL;

        if (is_here && !walk_group(p, r->groups[p->group]->store, &budget)) {
            return;
        }
        p->counted[p->group] = p->so_far;
        p->so_far = (struct pinned_count){0};
        p->cursor_len = 0;
        p->group = (p->group + 1) % GROUPS_MAX;
    }
}

/* ---- the report ---- */

/* The last walk may be old, so the group's present size limits its result. */
static struct pinned_count count_group(const struct pinned_walk *p, uint32_t group,
                                       const struct store_stats *s)
{
    struct pinned_count count = p->counted[group];

    if (p->policy.mode == EVICTION_NONE) {
        return (struct pinned_count){s->keys, s->value_bytes};
    }
    if (group == p->group) {
        count.keys = greater(count.keys, p->so_far.keys);
        count.value_bytes = greater(count.value_bytes, p->so_far.value_bytes);
    }
    return (struct pinned_count){lesser(count.keys, s->keys),
                                 lesser(count.value_bytes, s->value_bytes)};
}

/* Returns the part of `amount` that `part` is of `whole`. */
static uint64_t scale(uint64_t amount, uint64_t part, uint64_t whole)
{
    return part >= whole ? amount : (uint64_t)((double)amount * (double)part / (double)whole);
}

static uint64_t weight(struct pinned_count count)
{
    return count.value_bytes + count.keys * ENTRY_BYTES;
}

static void add_pinned(const struct replica *r, const struct pinned_walk *walk,
                       struct replica_report *report)
{
    const struct store_stats *all = &report->store;
    const uint64_t entries = all->keys + all->tombstones;
    const uint64_t cold_bytes = lesser(all->pages_cold * COLD_LEAF_BYTES, all->arena_live);
    struct replica_pinned *ret = &report->pinned;
    struct pinned_count sum = {0};
    uint64_t key_bytes = 0;

    for (uint32_t g = r->first_group; g < r->groups_end; g++) {
        struct pinned_count count;
        struct store_stats s;

        if (r->groups[g] != NULL) {
            store_stats(r->groups[g]->store, &s);
            count = count_group(walk, g, &s);
            ret->group_bytes[r->groups[g]->cluster_number] += count.value_bytes;
            sum.keys += count.keys;
            sum.value_bytes += count.value_bytes;
            key_bytes += s.key_bytes;
        }
    }
    sum.value_bytes =
        lesser(sum.value_bytes, all->value_bytes - lesser(all->value_bytes, all->garbage_bytes));
    ret->host_bytes = scale(all->arena_live - cold_bytes, weight(sum),
                            weight((struct pinned_count){all->keys, all->value_bytes})) +
                      scale(cold_bytes, sum.keys, entries);
    ret->enclave_bytes = report->heap_used - lesser(report->heap_used, all->index_bytes) +
                         scale(all->index_bytes, sum.keys, entries);
    ret->disk_garbage_bytes = JOURNAL_FILES * (all->garbage_bytes + all->tombstones * ENTRY_BYTES +
                                               scale(key_bytes, all->tombstones, entries));
}

void replica_report_with_pinned(struct replica *r, uint64_t now_ns, struct pinned_walk *walk,
                                struct replica_report *report)
{
    if (!eviction_equal(&walk->policy, &r->members.eviction) ||
        walk->groups_n != r->members.groups_n) {
        memset(walk, 0, sizeof(*walk));
        walk->policy = r->members.eviction;
        walk->groups_n = r->members.groups_n;
    }
    if (walk->policy.mode != EVICTION_NONE && now_ns >= walk->next_step_ns) {
        walk->next_step_ns = now_ns + STEP_PAUSE_NS;
        step(r, walk);
    }
    replica_report(r, report);
    add_pinned(r, walk, report);
}
