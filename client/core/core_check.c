// SPDX-License-Identifier: Apache-2.0
/* Sends a check, and takes it through its phases. core_check_answer.c judges its answers. */
#include "client/core/core_internal.h"
#include "common/arithmetic.h"
#include "common/reached.h"

enum {
    ANSWER_BYTES = CHECK_BODY_MAX / 4, /* that a check is expected to bring at most */
    REQUEST_BYTES = 16 << 10,
    KEYS_PER_DELAY = 16,
};

/* ---- ending ---- */

void core_check_free(struct core *c, struct look *l)
{
    for (uint32_t i = 0; i < l->calls_n; i++) {
        core_look_values_give(c, l->check->answers[i]);
    }
    heap_free(c->config.heap, l->check, l->check->bytes);
    l->check = nullptr;
}

static void end(struct core *c, struct look *l)
{
    for (uint32_t i = 0; i < l->keys_n; i++) {
        core_read_end_key(c, l->check->keys[i]);
    }
    core_look_end(c, l); /* Its calls borrow from the check. */
    core_check_free(c, l);
}

/* The results that it has stand by themselves if only the confirmation is missing. */
void core_check_give_up(struct core *c, struct look *l)
{
    for (uint32_t i = 0; i < l->keys_n; i++) {
        struct core_read *r = l->check->keys[i]->read;

        r->has_failed = true;
        if (!planted(c->plants, CORE_PLANT_CHECK_KEEPS_PAIR)) {
            r->failed_places = l->check->failed_places | look_awaited(l);
        }
    }
    core_look_note_outcome(&c->looks, true);
    end(c, l);
}

/* ---- asking ---- */

static void ask(struct core *c, struct look *l, enum check_phase phase)
{
    struct check *k = l->check;
    const uint32_t first = phase == CHECK_FAR ? l->calls_n - 1 : 0;
    const uint32_t end = phase == CHECK_ALL || phase == CHECK_FAR ? l->calls_n : l->calls_n - 1;

    /* CHK-8: the cursors in the requests may be those of a former session. */
    if (phase >= CHECK_FAR && k->began_ns <= c->cache.cleared_ns) {
        core_check_give_up(c, l);
        return;
    }
    k->phase = phase;
    for (uint32_t i = first; i < end; i++) {
        const struct writer body = check_copies_of(l, i);
        const size_t len =
            body.len + (size_t)l->keys_n * CHECK_COPY_LEN + (size_t)k->runs_n * CHECK_RUN_LEN;
        const unsigned flags = (i == 0 && l->wants_values ? LOOK_FLAG_VALUES : 0U) |
                               (i == 0 && k->sends_versions ? LOOK_FLAG_KNOWN : 0U);

        if (core_look_call(c, l, i, flags, l->keys_n | LOOK_IS_CHECK,
                           (struct bytes){body.to.p, len}) != OK) {
            k->failed_places |= UINT32_C(1) << l->calls[i].place;
            core_check_give_up(c, l);
            return;
        }
    }
    core_look_await(c, l, k->patience_ns);
}

/* CHK-4: tells a replica at which cursor it has shown the client's copy. */
static uint32_t copy_word(const struct read_key *key, uint8_t place, uint64_t cursor)
{
    const struct copy_proof *proof =
        key->copy == nullptr ? nullptr : cached_proof(key->copy, place);
    const uint64_t age = proof == nullptr ? UINT64_MAX : cursor - proof->cursor;

    return (age < CHECK_AGE_MAX ? (uint32_t)age + 1 : 0) |
           (key->read->options.values ? 0 : CHECK_OMITS_VALUE);
}

static void put_request(const struct core *c, const struct look *l, uint32_t call)
{
    const struct check *k = l->check;
    const uint8_t place = l->calls[call].place;
    struct writer copies = check_copies_of(l, call), runs = copies, keys = {.to = copies.to};
    uint64_t cursor = 0;

    runs.len += (size_t)l->keys_n * CHECK_COPY_LEN;
    for (uint32_t i = 0; i < l->keys_n; i++) {
        CHECK(k->keys[i] != nullptr);
        if (check_begins_run(k, i)) {
            cursor = core_session(c, place, k->keys[i]->shard)->cursor;
            put_u8(&runs, k->keys[i]->shard);
            put_u64(&runs, cursor);
        }
        put_u32(&copies, copy_word(k->keys[i], place, cursor));
    }
    if (call != 0) {
        memcpy(keys.to.p, check_copies_of(l, 0).to.p, k->keys_len);
        return;
    }
    for (uint32_t i = 0; i < l->keys_n; i++) {
        put_u16(&keys, (uint16_t)k->keys[i]->key.n);
        put_bytes(&keys, k->keys[i]->key);
    }
    for (uint32_t i = 0; i < l->keys_n && k->sends_versions; i++) {
        put_tag(&keys,
                k->keys[i]->copy == nullptr ? (struct tag){0} : k->keys[i]->copy->block.version);
    }
    CHECK(!keys.failed && !copies.failed && !runs.failed);
}

/* The read holds the copy, so that the answers can rest on it. A replica that cannot tell whether a
 * key has changed still leaves out a long value whose version it is told (PCH-4). */
static void find_copy(struct core *c, struct look *l, struct read_key *key)
{
    enum { SHORT_VALUE = 4 * TAG_WIRE_LEN };
    struct cached_copy *e = core_cache_find(c, key->key, key->hash);

    key->copy = e;
    if (e != nullptr) {
        const size_t n = cached_value(e).n;

        e->block.users++;
        key->value = cached_value(e);
        l->check->sends_versions |=
            key->read->options.values && n > SHORT_VALUE &&
            (n >= CACHED_STRING_MIN || cached_proof(e, l->calls[0].place) == nullptr);
    }
}

/* What is known of the keys of a check before it has its replicas. */
struct selection {
    struct read_key *keys[LOOK_KEYS_MAX];
    uint32_t n, runs_n, avoided, failures_n;
    size_t keys_len;
    bool spans_groups, has_long_read;
};

/* The keys of a short read stay together, so that CHK-7 can confirm them. */
static bool takes_key(const struct selection *s, const struct read_key *key, size_t most)
{
    const bool begins_read = key == key->read->keys && key->read->n <= most;

    return s->n == 0 || (s->n + (begins_read ? key->read->n : 1) <= most &&
                         s->keys_len + key->key.n <= REQUEST_BYTES);
}

static void select_keys(const struct core *c, struct key_list *list, struct selection *s)
{
    const size_t most = lesser(LOOK_KEYS_MAX, ANSWER_BYTES / (c->reads.value_bytes + 1));
    const struct core_read *last = nullptr;
    uint64_t shards = 0;

    for (struct read_key *key = list->first; key != nullptr && takes_key(s, key, most);
         key = list->first = key->next) {
        uint32_t at = s->n++;

        for (; at > 0 && s->keys[at - 1]->shard > key->shard; at--) {
            s->keys[at] = s->keys[at - 1];
        }
        s->keys[at] = key;
        s->keys_len += sizeof(uint16_t) + key->key.n;
        s->spans_groups |= key->group != s->keys[0]->group;
        shards |= UINT64_C(1) << key->shard;
        if (key->read != last) {
            last = key->read;
            key->read->checks_n = (uint8_t)lesser(key->read->checks_n + 1U, 2);
            s->avoided |= last->failed_places;
            s->failures_n = (uint32_t)greater(s->failures_n, last->failures_n);
            s->has_long_read |= last->n > 1;
        }
    }
    s->runs_n = (uint32_t)__builtin_popcountll(shards);
    core_cache_prefetch(c, s->keys, s->n);
}

/* CHK-7: if one replica is much farther than the others, this makes it the last. */
static bool order_by_distance(const struct core *c, uint8_t *places, uint32_t n)
{
    const struct peer_speed *peers = c->speed.peers;

    for (uint32_t i = 0; i + 1 < n; i++) {
        if (peers[places[i]].round_trip.ns > peers[places[n - 1]].round_trip.ns) {
            const uint8_t farther = places[i];

            places[i] = places[n - 1];
            places[n - 1] = farther;
        }
    }
    for (uint32_t i = 0; i + 1 < n; i++) {
        const uint64_t near_ns = peers[places[i]].round_trip.ns;

        if (near_ns == 0 || !round_trip_is_far(peers[places[n - 1]].round_trip.ns, 2 * near_ns)) {
            return false;
        }
    }
    return n > 1;
}

/* CHK-10. A single key goes to a coordinator as soon as a get would. Each further round of a longer
 * read waits much longer, because a transaction would only add to the load. */
static uint64_t patience_of(const struct core *c, const struct selection *s)
{
    enum { LONGER_BY_BITS = 3 };
    const uint64_t ns = c->looks.hedge.delay_ns * (1 + s->n / KEYS_PER_DELAY + s->has_long_read);

    return s->failures_n > 1 ? CORE_PACE_NS
                             : lesser(ns, HEDGE_MAX_NS) << (LONGER_BY_BITS * s->failures_n);
}

static struct check *new_check(struct core *c, const struct selection *s, uint32_t calls_n)
{
    const size_t body_bytes = s->keys_len + (size_t)s->n * (TAG_WIRE_LEN + CHECK_COPY_LEN) +
                              (size_t)s->runs_n * CHECK_RUN_LEN;
    const size_t keys_bytes = s->n * sizeof(struct read_key *);
    const size_t bytes = sizeof(struct check) + keys_bytes + calls_n * body_bytes;
    struct check *k = heap_alloc(c->config.heap, bytes);

    if (k != nullptr) {
        *k = (struct check){.runs_n = s->runs_n,
                            .keys_len = s->keys_len,
                            .body_bytes = body_bytes,
                            .bytes = bytes,
                            .began_ns = core_speed_clock(c),
                            .patience_ns = patience_of(c, s),
                            .unchanged = UINT64_MAX};
        memcpy(k->keys, s->keys, keys_bytes);
    }
    return k;
}

void core_check_begin(struct core *c, struct key_list *list)
{
    struct selection s = {0};
    struct look_route route = list->route;
    uint8_t places[LOOK_CALLS_MAX];
    struct check *k = nullptr;
    struct look *l;

    select_keys(c, list, &s);
    CHECK(s.n != 0 && s.keys[0] != nullptr);
    route.group = s.keys[0]->group;
    route.shard =
        s.runs_n == 1 ? s.keys[0]->shard : core_lead_shard(c, route.group, core_lead_turn(c, s.n));
    const uint32_t calls_n = core_check_choose(c, &route, s.avoided, places);

    if (calls_n == 0 || c->looks.free == nullptr || (k = new_check(c, &s, calls_n)) == nullptr) {
        for (uint32_t i = 0; i < s.n; i++) {
            core_read_end_key(c, s.keys[i]);
        }
        return;
    }
    const bool is_ordered = s.has_long_read && core_majority_is_far(c, route.group) &&
                            order_by_distance(c, places, calls_n);

    l = core_look_take(c, &route, places, calls_n);
    l->check = k;
    l->keys_n = s.n;
    l->spans_groups = s.spans_groups || s.runs_n > 1;
    l->is_near = calls_n < core_majority(c, route.group);
    for (uint32_t i = 0; i < s.n; i++) {
        const struct core_read_options *o = &s.keys[i]->read->options;

        l->wants_values |= o->values;
        l->needs_flush |=
            o->needs_flush && !(l->is_near && o->is_plain && core_has_plain_commits(c));
        find_copy(c, l, s.keys[i]);
    }
    for (uint32_t i = 0; i < calls_n; i++) {
        put_request(c, l, i);
    }
    c->counters.looked += s.n;
    ask(c, l, is_ordered ? CHECK_NEAR : CHECK_ALL);
}

/* ---- answers ---- */

bool core_check_take_answer(struct core *c, struct look *l, uint32_t call, struct bytes body)
{
    struct check *k = l->check;
    struct look_witness again;

    if (k->phase == CHECK_NEAR_AGAIN) {
        if (look_witness_decode(&body, &again) != OK) {
            return false;
        }
        k->unchanged &= core_check_find_unchanged(l, body);
        return true;
    }
    if (look_witness_decode(&body, &l->witnesses[l->answered_n]) != OK) {
        c->counters.answers_malformed++;
        return false;
    }
    core_look_take_witness(c, l);
    k->answers[call] = core_look_keep(c, body);
    k->answer_lens[call] = body.n;
    return k->answers[call] != nullptr;
}

void core_check_advance(struct core *c, struct look *l)
{
    const struct check *k = l->check;

    if (look_awaited(l) != 0) {
        return;
    }
    if (k->phase == CHECK_NEAR) {
        ask(c, l, CHECK_FAR);
    } else if (k->phase == CHECK_NEAR_AGAIN) {
        REACHED("confirmed check");
        for (uint32_t i = 0; i < l->keys_n; i++) {
            k->keys[i]->read->confirmed_n +=
                (k->unchanged >> i & 1) != 0 || planted(c->plants, CORE_PLANT_CHECK_ONCE);
        }
        end(c, l);
    } else if (core_check_judge(c, l)) {
        ask(c, l, CHECK_NEAR_AGAIN);
    } else {
        end(c, l);
    }
}
