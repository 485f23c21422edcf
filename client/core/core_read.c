// SPDX-License-Identifier: Apache-2.0
/* Encodes atomic reads, and completes their results from the cache of roots (PCH-4). */
#include "client/core/core_read.h"

#include "client/core/core_internal.h"
#include "common/arithmetic.h"

bool core_reads_atomically(const struct core *c)
{
    return c->level >= LEVEL_0_7 && core_stages_commits(c);
}

/* ATR-4: an ejected replica is passed over as a home. But a home's partner is the next voter that
 * is up (ABD-24), and the home may not know that this one is slow. */
static bool has_slow_partner(const struct core *c, const struct core_request *q)
{
    const uint32_t ejected = c->speed.outliers.ejected;
    uint32_t able, home;

    if (ejected == 0) {
        return false;
    }
    able = core_places_able(c, q->shard, q->group);
    home = core_next_place(able & ~ejected, c->speed.near[q->group].first);
    return able != 0 && (ejected >> core_next_place(able, home + 1) & 1) != 0;
}

size_t core_read_body_max(const struct core_read *read)
{
    size_t n = READ_HEAD_LEN;

    for (uint32_t i = 0; i < read->n; i++) {
        n += sizeof(uint16_t) + read->keys[i].n + TAG_WIRE_LEN;
    }
    return n;
}

/* Returns false if none of the keys is cached. */
static bool put_cached_versions(struct core *c, const struct core_read *read, struct writer *w)
{
    bool has_any = false;

    for (uint32_t i = 0; i < read->n; i++) {
        const struct look_values *cached = core_cache_find(c, read->keys[i]);

        put_tag(w, cached != NULL ? cached->version : (struct tag){0});
        has_any |= cached != NULL;
    }
    return has_any;
}

uint64_t core_read_prepare(struct core *c, const struct core_read *read, struct mbytes body,
                           struct core_request *q)
{
    struct writer head = {.to = {body.p, READ_HEAD_LEN}}, w = {.to = body, .len = READ_HEAD_LEN};
    unsigned flags = (read->values ? READ_FLAG_VALUES : 0U) | (read->times ? READ_FLAG_TIMES : 0U);
    size_t len;

    CHECK(read->n >= 1 && read->n <= READ_KEYS_MAX);
    for (uint32_t i = 0; i < read->n; i++) {
        put_u16(&w, (uint16_t)read->keys[i].n);
        put_bytes(&w, read->keys[i]);
    }
    len = w.len;
    if (read->values && c->cache.bytes != 0 && put_cached_versions(c, read, &w)) {
        flags |= READ_FLAG_KNOWN;
        len = w.len;
    }
    (void)core_part(c, core_part_of(c, read->keys[0]), &q->shard, &q->group);
    if (has_slow_partner(c, q)) {
        flags |= READ_FLAG_OTHER_PARTNER;
    }
    put_u8(&head, (uint8_t)flags);
    put_u16(&head, (uint16_t)read->n);
    CHECK(!head.failed && !w.failed);
    q->op = CLIENT_READ;
    q->value = (struct bytes){body.p, len};
    return core_speed_clock(c);
}

bool core_read_next(struct core *c, const struct core_read *read, uint64_t began_ns,
                    struct bytes key, struct reader *results, struct read_result *ret)
{
    const struct look_values *cached;

    if (!read_result_next(results, read->times, ret)) {
        c->counters.answers_malformed++;
        return false;
    }
    if (!ret->is_known) {
        if (ret->item.kind != 0 || ret->item.value.n >= CACHED_STRING_MIN) {
            core_cache_add_read(c, key, ret->item.kind, ret->item.tag, ret->item.value, began_ns);
        }
        return true;
    }
    /* The entry may have been replaced since the request left. */
    cached = began_ns > c->cache.cleared_ns ? core_cache_find(c, key) : NULL;
    if (cached == NULL || tag_compare(cached->version, ret->item.tag) != 0) {
        return false;
    }
    ret->item.value = (struct bytes){cached->bytes, cached->n - sizeof(*cached)};
    return true;
}

/* The read has two round trips in a row, and each key adds some work at both replicas. */
uint64_t core_read_hedge_ns(const struct core *c, const struct op *o)
{
    enum { BYTES_PER_DELAY = 256 };
    const uint64_t delay_ns = c->looks.hedge.delay_ns * (2 + o->value_len / BYTES_PER_DELAY);

    return hedge_floor_ns(2 * c->speed.near[o->group].majority_ns) +
           lesser(delay_ns, 2 * HEDGE_MAX_NS);
}
