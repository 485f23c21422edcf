// SPDX-License-Identifier: Apache-2.0
/* Gathers a gateway's reads, sorts their keys by the replicas that hold them, and decides whether a
 * read is complete when its checks have ended. */
#include "client/core/core_internal.h"
#include "common/reached.h"

#include <stdcountof.h>

enum {
    FAILURES_MAX = 2,    /* CHK-10: rounds in which a replica was late, or has refused */
    REPETITIONS_MAX = 1, /* CHK-6: rounds in which a key has just changed */
    /* With so many keys for each shard, a check across shards would save no datagram (ABD-29). */
    MANY_KEYS = 16,
    LOOKS_LEFT_TO_GETS = LOOKS_MAX / 4,
};

static size_t size_of(uint32_t keys_n)
{
    return sizeof(struct core_read) + keys_n * sizeof(struct read_key);
}

void core_reads_init(struct core *c)
{
    TAILQ_INIT(&c->reads.gathered);
    TAILQ_INIT(&c->reads.under_way);
    TAILQ_INIT(&c->reads.done);
}

static void release_values(struct core *c, struct core_read *r)
{
    for (struct read_key *key = r->keys; key < r->keys + r->n; key++) {
        core_look_values_give(c, key->block);
        core_look_values_give(c, key->copy == nullptr ? nullptr : &key->copy->block);
        key->block = nullptr;
        key->copy = nullptr;
    }
}

size_t core_read_take(struct core *c, struct core_read *r)
{
    const struct look_values *last = nullptr;
    size_t bytes = size_of(r->n);

    TAILQ_REMOVE(&c->reads.done, r, link);
    TAILQ_INSERT_TAIL(&c->reads.under_way, r, link);
    for (const struct read_key *key = r->keys; key < r->keys + r->n; key++) {
        bytes += key->copy == nullptr ? 0 : key->copy->block.n;
        if (key->block != nullptr && key->block != last) {
            last = key->block;
            bytes += last->n;
        }
    }
    return bytes;
}

void core_read_free(struct core *c, struct core_read *r)
{
    TAILQ_REMOVE(&c->reads.under_way, r, link);
    release_values(c, r);
    heap_free(c->config.heap, r, size_of(r->n));
}

void core_reads_fini(struct core *c)
{
    struct reads *all = &c->reads;

    for (struct look *l = c->looks.first; l != nullptr; l = l->next) {
        if (l->check != nullptr) {
            core_check_free(c, l);
        }
    }
    TAILQ_CONCAT(&all->under_way, &all->gathered, link);
    TAILQ_CONCAT(&all->under_way, &all->done, link);
    while (!TAILQ_EMPTY(&all->under_way)) {
        core_read_free(c, TAILQ_FIRST(&all->under_way));
    }
}

/* ---- beginning ---- */

bool core_has_checks(const struct core *c)
{
    return c->looks.pool != nullptr && c->has_map;
}

bool core_majorities_are_near(const struct core *c)
{
    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        if (core_majority_is_far(c, group)) {
            return false;
        }
    }
    return true;
}

/* Only a get carries the proof of a commit whose intent may still stand at its key (TXN-28). */
static bool prefers_get(const struct core *c)
{
    return c->settling_n != 0 || c->now_ns < c->foreign_until_ns || core_look_is_poor(&c->looks);
}

static void gather(struct core *c, struct core_read *r)
{
    TAILQ_INSERT_TAIL(&c->reads.gathered, r, link);
    c->reads.gathered_keys_n += r->n;
}

bool core_read_start(struct core *c, uint64_t now_ns, const struct bytes *keys, uint32_t n,
                     const struct core_read_options *options)
{
    struct core_read *r;

    CHECK(n >= 1);
    core_hear(c, now_ns);
    if (!core_has_checks(c) || (n == 1 && (prefers_get(c) || keys->n - 1 >= KEY_MAX)) ||
        (r = heap_alloc(c->config.heap, size_of(n))) == nullptr) {
        return false;
    }
    if (c->now_ns >= c->speed.probe_at_ns) {
        core_probe_all(c);
    }
    *r = (struct core_read){.options = *options, .n = n};
    for (uint32_t i = 0; i < n; i++) {
        CHECK(keys[i].n - 1 < KEY_MAX);
        r->keys[i] =
            (struct read_key){.key = keys[i], .hash = core_cache_hash(c, keys[i]), .read = r};
    }
    gather(c, r);
    c->counters.submitted++;
    return true;
}

/* ---- sorting keys ---- */

struct sorting {
    struct partitioning parts;
    bool is_divided, spans_shards;
    struct key_list *lists, *end;
};

/* ABD-28, ABD-29 */
static bool may_share_check(const struct core *c, const struct sorting *s,
                            const struct look_route *a, const struct look_route *b)
{
    return a->may_be_near == b->may_be_near &&
           (s->spans_shards ? a->group == b->group
                            : a->shard == b->shard && c->map.at[a->group] == c->map.at[b->group]);
}

static void sort_key(struct core *c, struct sorting *s, struct read_key *key)
{
    const struct key_place place =
        s->is_divided ? partitioning_place_of(&s->parts, key->key) : (struct key_place){0};
    const struct look_route route = {place.shard, place.group,
                                     key->read->options.may_be_near && c->spill &&
                                         core_majority_is_far(c, place.group)};
    struct key_list *list = s->lists;

    while (list < s->end && !may_share_check(c, s, &list->route, &route)) {
        list++;
    }
    if (list == s->end) {
        CHECK(list < s->lists + countof(c->reads.lists));
        *s->end++ = (struct key_list){route, nullptr, &list->first};
    }
    key->shard = (uint8_t)place.shard;
    key->group = (uint8_t)place.group;
    key->state = LOOK_ASK;
    key->next = nullptr;
    *list->end = key;
    list->end = &key->next;
}

/* CHK-6: all checks of a read leave together, so it waits until the pool has enough of them. */
static bool has_room(const struct core *c, size_t keys_n)
{
    return c->looks.busy_n == 0 ||
           c->looks.busy_n + keys_n / MANY_KEYS < LOOKS_MAX - LOOKS_LEFT_TO_GETS;
}

static NOINLINE void flush(struct core *c)
{
    struct reads *all = &c->reads;
    struct sorting s = {.parts = core_partitioning(c), .lists = all->lists, .end = all->lists};
    struct core_read *r;

    s.is_divided = c->config.shards_n > 1 || c->map.groups_n > 1;
    s.spans_shards =
        core_spans_shards(c) &&
        (all->gathered_keys_n < (size_t)MANY_KEYS * c->config.shards_n * c->map.groups_n ||
         !core_majorities_are_near(c));
    for (size_t keys_n = 0; (r = TAILQ_FIRST(&all->gathered)) != nullptr && has_room(c, keys_n) &&
                            (keys_n == 0 || keys_n + r->n <= (size_t)LOOKS_MAX * MANY_KEYS);) {
        TAILQ_REMOVE(&all->gathered, r, link);
        TAILQ_INSERT_TAIL(&all->under_way, r, link);
        all->gathered_keys_n -= r->n;
        keys_n += r->n;
        r->pending_n = r->n;
        r->confirmed_n = r->checks_n = 0;
        r->has_failed = r->has_differed = false;
        for (uint32_t i = 0; i < r->n; i++) {
            sort_key(c, &s, &r->keys[i]);
        }
    }
    for (struct key_list *list = s.lists; list < s.end; list++) {
        while (list->first != nullptr) {
            core_check_begin(c, list);
        }
    }
}

void core_reads_flush(struct core *c)
{
    if (!TAILQ_EMPTY(&c->reads.gathered)) {
        flush(c);
    }
}

/* ---- ending ---- */

/* CHK-6, CHK-7: whether the results of several keys may be of different instants. */
static bool is_torn(const struct core *c, struct core_read *r)
{
    const bool is_confirmed = r->n == 1 || (r->checks_n == 1 && r->confirmed_n == r->n) ||
                              planted(c->plants, CORE_PLANT_CHECK_TRUSTS_RECENT);
    bool has_recent_key = false;

    for (struct read_key *key = r->keys; key < r->keys + r->n; key++) {
        key->is_recent &= !is_confirmed;
        has_recent_key |= key->is_recent && key->state != LOOK_ASK;
    }
    REACHED_IF(r->n > 1 && !has_recent_key && !r->has_failed, "atomic read");
    return has_recent_key;
}

/* A single key is left to a coordinator, which also repairs it. */
static bool needs_another_round(const struct core *c, struct core_read *r)
{
    const bool has_changed = is_torn(c, r) || r->has_differed;

    if (r->n == 1) {
        return false;
    }
    if (r->has_failed) {
        return r->failures_n++ < FAILURES_MAX;
    }
    return has_changed && r->repetitions_n++ < REPETITIONS_MAX;
}

void core_read_end_key(struct core *c, struct read_key *key)
{
    struct core_read *r = key->read;

    if (--r->pending_n != 0) {
        return;
    }
    TAILQ_REMOVE(&c->reads.under_way, r, link);
    if (needs_another_round(c, r)) {
        release_values(c, r);
        gather(c, r);
        c->counters.retries++;
        return;
    }
    if (r->n == 1 && !r->has_failed) {
        core_look_note_outcome(&c->looks, key->state == LOOK_ASK);
    }
    TAILQ_INSERT_TAIL(&c->reads.done, r, link);
    c->counters.completed++;
}

struct core_read *core_read_peek(const struct core *c)
{
    return TAILQ_FIRST(&c->reads.done);
}
