// SPDX-License-Identifier: Apache-2.0
/* Encodes atomic reads, completes their results from the cache of roots (PCH-4), and chooses the
 * replicas that serve them. */
#include "client/core/core_read.h"

#include "client/core/core_internal.h"
#include "common/arithmetic.h"

#include <limits.h>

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

/* ATR-6. The caller has made sure that all keys are of one group. */
static bool spans_shards(const struct core *c, const struct core_read *read, uint32_t first_part)
{
    for (uint32_t i = 1; i < read->n && core_spans_shards(c); i++) {
        if (core_part_of(c, read->keys[i]) != first_part) {
            return true;
        }
    }
    return false;
}

uint64_t core_read_prepare(struct core *c, const struct core_read *read, struct mbytes body,
                           struct core_request *q)
{
    struct writer head = {.to = {body.p, READ_HEAD_LEN}}, w = {.to = body, .len = READ_HEAD_LEN};
    unsigned flags = (read->values ? READ_FLAG_VALUES : 0U) | (read->times ? READ_FLAG_TIMES : 0U);
    uint32_t part;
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
    part = core_part_of(c, read->keys[0]);
    (void)core_part(c, part, &q->shard, &q->group);
    if (spans_shards(c, read, part)) {
        flags |= READ_FLAG_SHARDS;
        q->shard = core_lead_shard(c, q->group, core_lead_turn(c, 0));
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

/*
 * ---- choosing the two replicas (ATR-5) ----
 *
 * A read needs both its home and that replica's partner, and a late one does not tell which of them
 * is slow. The usual partner is the next voter, unless the home avoids that one. The other partner
 * is always the previous voter, so three requests for it cover all pairs.
 *
 * A longer path is chosen by its replicas (ATR-7), so the client cannot know who was left out. It
 * only asks further homes, and tells them to avoid their usual next replica.
 */

static uint32_t bit(uint32_t place)
{
    return UINT32_C(1) << place;
}

static bool reads_at_pairs(const struct core *c, const struct op *o)
{
    return core_majority(c, o->group) <= 2;
}

static uint32_t other_partner(uint32_t able, uint32_t home)
{
    return core_next_place(able, core_next_place(able, home + 1) + 1U);
}

/* Higher is worse. An ejection may be long out of date, whereas a stall is the latest news. */
static unsigned suspicion(const struct core *c, const struct op *o, uint32_t places)
{
    const uint32_t slow = c->speed.outliers.ejected | c->speed.near[o->group].slow_disks;

    if ((places & (core_stalled(c) | c->silence.avoided)) != 0) {
        return 2;
    }
    return (places & slow) != 0;
}

/* Any other home might choose the stalled replica as its usual partner. */
void core_read_route(const struct core *c, struct op *o)
{
    const uint32_t able = core_places_able(c, o->shard, o->group);
    const uint32_t stalled = core_stalled(c) & able;

    if (stalled != 0 && reads_at_pairs(c, o) && __builtin_popcount(able) == 3) {
        o->start = (uint8_t)other_partner(able, (uint32_t)__builtin_ctz(stalled));
    }
}

void core_read_put_flags(const struct core *c, struct op *o, uint32_t home, struct rpc_question *q)
{
    const uint32_t able = core_places_able(c, o->shard, o->group);
    uint8_t flags = o->block[0];

    CHECK(q->value.p == o->block && q->head_len < sizeof(q->head));
    if ((o->paired & bit(home)) != 0 ||
        (reads_at_pairs(c, o) && suspicion(c, o, bit(core_next_place(able, home + 1))) >
                                     suspicion(c, o, bit(other_partner(able, home))))) {
        flags |= READ_FLAG_OTHER_PARTNER;
        o->paired |= bit(home);
    }
    q->head[q->head_len++] = flags;
    q->value = (struct bytes){q->value.p + 1, q->value.n - 1};
}

bool core_read_next_home(const struct core *c, const struct op *o, uint32_t *ret_home)
{
    const uint32_t able = core_places_able(c, o->shard, o->group);
    uint32_t home = o->calls[0].place;
    unsigned least = UINT_MAX;

    if (!reads_at_pairs(c, o) && o->calls_n == CORE_CALLS_MAX) {
        return false; /* The first request may be the only one that can succeed. */
    }
    /* The home behind the first one comes last, because its pair has probably been asked. */
    for (int i = __builtin_popcount(able); i > 0; i--) {
        home = core_next_place(able, home + 1);
        if ((o->paired & bit(home)) == 0 && core_has_room(core_session(c, home, o->shard))) {
            const bool is_repetition = i == __builtin_popcount(able) && o->calls[0].live &&
                                       (o->paired & bit(o->calls[0].place)) == 0;
            const uint32_t partner = reads_at_pairs(c, o) ? bit(other_partner(able, home)) : 0;
            const unsigned cost = 2 * suspicion(c, o, bit(home) | partner) + is_repetition;

            if (cost < least) {
                least = cost;
                *ret_home = home;
            }
        }
    }
    return least != UINT_MAX;
}

/* If a later request has overtaken the first one, the replica that it has left out is to blame. */
void core_read_note_answer(struct core *c, const struct op *o, const struct op_call *call)
{
    const uint32_t able = core_places_able(c, o->shard, o->group);
    const uint32_t left_out = able & ~(bit(call->place) | bit(other_partner(able, call->place)));
    uint64_t first_ns = call->began_ns;

    for (uint32_t i = 0; i < CORE_CALLS_MAX; i++) {
        first_ns = o->calls[i].live ? lesser(first_ns, o->calls[i].began_ns) : first_ns;
    }
    if (first_ns < call->began_ns && reads_at_pairs(c, o) && __builtin_popcount(able) == 3) {
        const uint32_t place = (uint32_t)__builtin_ctz(left_out);

        core_speed_note(c, (struct timed){SPEED_READ, place, o->shard, o->group},
                        core_speed_clock(c) - first_ns);
    }
}

/* The read has a round trip for each replica of its path, and each key adds some work there. */
uint64_t core_read_hedge_ns(const struct core *c, const struct op *o)
{
    enum { BYTES_PER_DELAY = 256 };
    const uint64_t trips = greater(core_majority(c, o->group), 2);
    const uint64_t delay_ns = c->looks.hedge.delay_ns * (trips + o->value_len / BYTES_PER_DELAY);

    return hedge_floor_ns(trips * c->speed.near[o->group].majority_ns) +
           lesser(delay_ns, 2 * HEDGE_MAX_NS);
}
