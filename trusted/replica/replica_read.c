// SPDX-License-Identifier: Apache-2.0
/*
 * The atomic read returns several keys as they were at one instant, with one request of the client
 * and one round trip between replicas (ATR-1). It has three phases:
 *
 *   1. This replica lists the versions that it stores, and sends them to its partner.
 *   2. The partner checks that it stores the same versions. That is the instant of the read.
 *   3. This replica checks that its own versions have not changed, and answers with the values.
 *
 * Where a majority is more than two, the replicas in the middle of the path compare the versions
 * before they pass them on, and again before they pass the answer back (ATR-7).
 *
 * Each phase stops at the first key that does not pass, so the answer covers a prefix of the keys.
 * The read changes nothing, and makes nobody wait.
 */
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/read_wire.h"

/* A pass over the keys of a request. The store looks up LOOK_KEYS_MAX of them together. */
struct pass {
    struct replica_group *group;
    const struct rpc_event *event;
    struct reader keys; /* behind the present burst */
    uint32_t burst_n, next;
    bool with_values;
    struct bytes key; /* that was read last */
};

static struct pass begin_pass(struct replica_group *g, const struct rpc_event *e,
                              const struct read_request *request, bool with_values)
{
    return (struct pass){
        .group = g, .event = e, .keys.rest = request->keys, .with_values = with_values};
}

/* Reads the next key. If the pass wants values, its value goes to `room`, unless it has the version
 * `known`. */
static struct look_item read_next(struct pass *p, struct tag known, struct mbytes room,
                                  uint32_t *ret_len)
{
    struct replica *r = p->group->replica;
    struct bytes *keys = r->look_ask.keys;
    struct look_item item = {.state = LOOK_ASK};

    if (p->next == p->burst_n) {
        for (p->burst_n = 0; p->burst_n < LOOK_KEYS_MAX && p->keys.rest.n > 0; p->burst_n++) {
            keys[p->burst_n] = read_key_next(&p->keys);
        }
        CHECK(p->burst_n > 0 && !p->keys.failed);
        store_burst_begin(p->group->store, &r->look_burst, keys, p->burst_n, p->with_values);
        p->next = 0;
    }
    p->key = keys[p->next];
    *ret_len = 0;
    if (replica_access_may_read(r, p->event->user, p->event->session, p->key) &&
        (tag_is_zero(known) ||
         !abd_show_cached(p->group->abd, &r->look_burst, p->next, known, &item))) {
        abd_show(p->group->abd, &r->look_burst, p->next, room, &item, ret_len);
    }
    p->next++;
    return item;
}

/* Makes the pass read its last key again. */
static void step_back(struct pass *p, const struct read_request *request)
{
    const uint8_t *start = p->key.p - sizeof(uint16_t);

    p->keys.rest = (struct bytes){start, (size_t)(request->keys.p + request->keys.n - start)};
    p->next = p->burst_n;
}

static struct look_item read_next_version(struct pass *p)
{
    struct replica *r = p->group->replica;
    uint32_t len;

    return read_next(p, (struct tag){0}, (struct mbytes){r->look, sizeof(r->look)}, &len);
}

/* Whether the item is what phase 1 has listed for key i. */
static bool is_listed(const struct read_request *request, uint32_t i, const struct look_item *item)
{
    struct reader listed = {
        .rest = {request->versions.p + (size_t)i * LOOK_ITEM_LEN, LOOK_ITEM_LEN}};

    return get_u8(&listed) == item->state && item->state < LOOK_ASK &&
           tag_compare(get_tag(&listed), item->tag) == 0;
}

/* ATR-3: versions can be compared only within one configuration and one gc epoch. */
static bool has_same_epochs(const struct replica_group *g, const struct read_request *request)
{
    return request->epoch == g->replica->members.epoch && request->gc == abd_gc_epoch(g->abd);
}

static void respond(struct replica_group *g, const struct rpc_event *e,
                    const struct client_request *m, const struct read_request *request,
                    struct bytes body)
{
    struct replica *r = g->replica;

    if (r->disk != NULL) {
        replica_hold_for_read(g, request->keys, m->needs_flush);
    }
    replica_respond(r, e->request, &(struct client_response){.value = body});
    replica_hold_for_all(r);
}

/* ---- phase 1 ---- */

static bool are_keys_of_group(const struct replica_group *g, const struct read_request *request)
{
    const struct replica *r = g->replica;
    struct reader keys = {.rest = request->keys};

    while (replica_checks_slots(r) && keys.rest.n > 0) {
        const struct key_place place = replica_place_of(r, read_key_next(&keys));

        if (place.shard != r->shard || place.group != g->number) {
            return false;
        }
    }
    return true;
}

static void list_versions(struct replica_group *g, const struct rpc_event *e,
                          const struct read_request *request)
{
    struct replica *r = g->replica;
    struct pass pass = begin_pass(g, e, request, false);
    struct replica_errand *errand = NULL;
    struct writer versions;
    uint32_t n = 0;

    if (replica_read_has_path(g, e, request) &&
        request->keys.n <= read_key_bytes_max(r->value_max)) {
        errand = replica_relay_check(g, e, request, request->n, 0);
    }
    if (errand == NULL) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_UNAVAILABLE});
        return;
    }
    versions =
        (struct writer){.to = {errand->body + errand->len, (size_t)request->n * LOOK_ITEM_LEN}};
    for (; n < request->n; n++) {
        const struct look_item item = read_next_version(&pass);

        if (item.state >= LOOK_ASK) {
            break;
        }
        put_u8(&versions, (uint8_t)item.state);
        put_tag(&versions, item.tag);
    }
    CHECK(!versions.failed);
    /* Without a path, the number of versions lies just before them. */
    put_u16(&(struct writer){.to = {versions.to.p - READ_COUNT_LEN, READ_COUNT_LEN}}, (uint16_t)n);
    errand->len += (uint32_t)versions.len;
    replica_hold_for_nothing(r);
    if (n == 0) { /* The partner could confirm nothing, so the client need not wait for it. */
        replica_errand_fail(r, errand);
    } else {
        replica_errand_send(r, errand);
    }
    replica_hold_for_all(r);
}

/* ---- phase 2 ---- */

/* EXP-10: the time left is the longer one of two timers that agree. */
static bool put_time_left(struct replica_group *g, struct bytes key, struct reader *partner,
                          struct writer *w)
{
    const uint64_t own_ms = abd_show_time_left(g->abd, key), other_ms = get_u64(partner);

    if (own_ms > TTL_MS_MAX || other_ms > TTL_MS_MAX ||
        !time_left_agrees(own_ms, other_ms, replica_read_trip_ns(g, g->replica->relayed_by))) {
        return false;
    }
    put_u64(w, greater(own_ms, other_ms));
    return true;
}

/* How many keys the partner has confirmed. `partner` is left at their times to live. */
static uint32_t count_confirmed(const struct replica_group *g, const struct read_request *request,
                                struct reader *partner)
{
    uint32_t n;

    (void)get_bytes(partner, CLIENT_RESPONSE_HEAD_LEN);
    n = get_u16(partner);
    if (partner->failed || n > request->versions_n || !has_same_epochs(g, request) ||
        partner->rest.n != (request->times ? (size_t)n * LOOK_TIME_LEN : 0)) {
        return 0;
    }
    return n;
}

/* How many of the first `most` listed versions this replica stores. */
static uint32_t count_stored(struct replica_group *g, const struct rpc_event *e,
                             const struct read_request *request, uint32_t most)
{
    struct pass pass = begin_pass(g, e, request, false);
    uint32_t n = 0;

    for (; n < most; n++) {
        const struct look_item item = read_next_version(&pass);

        if (!is_listed(request, n, &item) &&
            !planted(g->replica->plants, REPLICA_PLANT_READ_UNCHECKED)) {
            break;
        }
    }
    return n;
}

/* Confirms the first `most` keys. `partner` has the times of the rest of the path, or is NULL at
 * its end. */
static void confirm(struct replica_group *g, const struct rpc_event *e,
                    const struct client_request *m, const struct read_request *request,
                    uint32_t most, struct reader *partner)
{
    struct replica *r = g->replica;
    struct writer w = {.to = {r->look, sizeof(r->look)}, .len = READ_COUNT_LEN};
    struct reader keys = {.rest = request->keys};
    uint32_t n = request->times ? 0 : most;

    _Static_assert(READ_COUNT_LEN + READ_KEYS_MAX * LOOK_TIME_LEN <= sizeof(r->look), "fits");
    for (; n < most; n++) {
        const struct bytes key = read_key_next(&keys);

        if (partner == NULL) {
            put_u64(&w, abd_show_time_left(g->abd, key));
        } else if (!put_time_left(g, key, partner, &w)) {
            break;
        }
    }
    put_u16(&(struct writer){.to = w.to}, (uint16_t)n);
    CHECK(!w.failed);
    respond(g, e, m, request, (struct bytes){w.to.p, w.len});
}

/* ATR-7: the middle passes on the first n versions, which it stores too. */
static void ask_next(struct replica_group *g, const struct rpc_event *e,
                     const struct read_request *request, uint32_t n)
{
    struct replica *r = g->replica;
    struct replica_errand *errand = replica_relay_check(g, e, request, n, 0);

    replica_hold_for_nothing(r);
    if (errand == NULL) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_UNAVAILABLE});
    } else {
        memcpy(errand->body + errand->len, request->versions.p, (size_t)n * LOOK_ITEM_LEN);
        errand->len += n * LOOK_ITEM_LEN;
        replica_errand_send(r, errand);
    }
    replica_hold_for_all(r);
}

static void check_versions(struct replica_group *g, const struct rpc_event *e,
                           const struct client_request *m, const struct read_request *request)
{
    const bool can_compare = has_same_epochs(g, request) && replica_read_has_path(g, e, request);
    const uint32_t n = can_compare ? count_stored(g, e, request, request->versions_n) : 0;

    if (n != 0 && replica_read_goes_on(g, e, request)) {
        ask_next(g, e, request, n);
    } else {
        confirm(g, e, m, request, n, NULL);
    }
}

/* ATR-7: the rest of the path has answered, and the middle compares the versions again. */
static void check_again(struct replica_group *g, const struct rpc_event *e,
                        const struct client_request *m, const struct read_request *request)
{
    struct reader partner = {.rest = g->replica->relayed};
    uint32_t n = count_confirmed(g, request, &partner);

    if (!planted(g->replica->plants, REPLICA_PLANT_READ_MIDDLE_ONCE)) {
        n = count_stored(g, e, request, n);
    }
    confirm(g, e, m, request, n, &partner);
}

/* ---- phase 3 ---- */

/* The answer is built in the replica's buffer for quorum reads, or on the heap if it is longer.
 * Room is always left for what is said of the remaining keys besides their values. */
struct results {
    struct replica *replica;
    struct writer w;
    size_t limit;
    uint32_t keys_left;
};

enum { BESIDE_VALUE = LOOK_VALUE_ITEM_LEN + LOOK_TIME_LEN };
_Static_assert(READ_COUNT_LEN + READ_KEYS_MAX * BESIDE_VALUE <= LOOK_BODY_MAX, "the buffer has it");

static struct mbytes room_for_value(const struct results *all)
{
    return (struct mbytes){all->w.to.p + all->w.len + LOOK_VALUE_ITEM_LEN,
                           all->w.to.n - all->w.len - (size_t)all->keys_left * BESIDE_VALUE};
}

static void free_results(const struct results *all)
{
    if (all->w.to.p != all->replica->look) {
        heap_free(all->replica->heap, all->w.to.p, all->w.to.n);
    }
}

/* Makes room for one value of this length, and if possible for as long a one of each other key. */
static bool grow_results(struct results *all, size_t value_len)
{
    const size_t least = all->w.len + (size_t)all->keys_left * BESIDE_VALUE + value_len;
    const size_t wanted = greater(least + (all->keys_left - 1) * value_len, 2 * all->w.to.n);
    const size_t size = lesser(wanted, all->limit);
    uint8_t *p = least > size ? NULL : heap_alloc_brief(all->replica->heap, size);

    if (p == NULL) {
        return false;
    }
    memcpy(p, all->w.to.p, all->w.len);
    free_results(all);
    all->w.to = (struct mbytes){p, size};
    return true;
}

static struct look_item read_next_value(struct pass *p, const struct read_request *request,
                                        struct tag known, struct results *all, uint32_t *ret_len)
{
    const struct look_item item = read_next(p, known, room_for_value(all), ret_len);
    struct store_entry stored;

    if (item.state != LOOK_ASK || !request->values ||
        store_find(p->group->store, p->key, &stored) != OK ||
        stored.value_len <= room_for_value(all).n || !grow_results(all, stored.value_len)) {
        return item;
    }
    step_back(p, request);
    return read_next(p, known, room_for_value(all), ret_len);
}

/* PCH-4: the version of key i that the client has cached, or zero. */
static struct tag known_version(const struct read_request *request, uint32_t i)
{
    if (request->known.n == 0) {
        return (struct tag){0};
    }
    return get_tag(
        &(struct reader){.rest = {request->known.p + (size_t)i * TAG_WIRE_LEN, TAG_WIRE_LEN}});
}

/* Appends the result of key i. Returns false, and appends nothing, if the answer ends before it. */
static bool put_result(struct pass *p, const struct read_request *request, uint32_t i,
                       struct reader *partner, struct results *all)
{
    const struct tag known = known_version(request, i);
    uint32_t len;
    const struct look_item item = read_next_value(p, request, known, all, &len);
    struct writer w = all->w;

    if (!is_listed(request, i, &item) &&
        (item.state >= LOOK_ASK || !planted(all->replica->plants, REPLICA_PLANT_READ_ONCE))) {
        return false;
    }
    if (item.state == LOOK_LIVE && tag_compare(item.tag, known) == 0) {
        w.len += look_item_encode_head(&item, true, READ_VALUE_KNOWN, w.to.p + w.len);
    } else {
        w.len += look_item_encode_head(&item, true, len, w.to.p + w.len) + len;
    }
    if (request->times && !put_time_left(p->group, p->key, partner, &w)) {
        return false;
    }
    CHECK(!w.failed && w.len <= w.to.n);
    all->w = w;
    all->keys_left--;
    if (all->replica->hot.is_on) {
        hot_keys_count(&all->replica->hot, p->key);
    }
    return true;
}

static void answer_client(struct replica_group *g, const struct rpc_event *e,
                          const struct client_request *m, const struct read_request *request)
{
    struct replica *r = g->replica;
    struct reader partner = {.rest = r->relayed};
    const uint32_t confirmed_n = count_confirmed(g, request, &partner);
    const size_t message_max =
        lesser(rpc_reply_share(r->rpc, e->session), message_max_for(r->value_max));
    struct pass pass = begin_pass(g, e, request, request->values);
    struct results all = {
        .replica = r,
        .w = {.to = {r->look, sizeof(r->look)}, .len = READ_COUNT_LEN},
        .limit = lesser(message_max - lesser(message_max, MESSAGE_HEAD_MAX), READ_RESULTS_MAX),
        .keys_left = confirmed_n};
    uint16_t n = 0;

    while (n < confirmed_n && put_result(&pass, request, n, &partner, &all)) {
        n++;
    }
    put_u16(&(struct writer){.to = all.w.to}, n);
    respond(g, e, m, request, (struct bytes){all.w.to.p, all.w.len});
    free_results(&all);
}

void replica_on_read(struct replica_group *g, const struct rpc_event *e,
                     const struct client_request *m)
{
    struct replica *r = g->replica;
    const bool is_first_phase = !replica_is_member(e->user) && r->relayed.n == 0;
    struct read_request request;

    if (read_request_decode(m->value, !is_first_phase, &request) != OK) {
        replica_refuse_client(r, e->request, ERR_MALFORMED);
        return;
    }
    if (request.spans_shards) {
        replica_span_read_begin(g, e, m, &request);
        return;
    }
    if (!are_keys_of_group(g, &request)) {
        replica_refuse_client(r, e->request, ERR_USAGE);
        return;
    }
    abd_set_time(g->abd, r->now_ns);
    if (is_first_phase) {
        list_versions(g, e, &request);
        return;
    }
    /* ATR-2: a commit may be decided before the instant although it began after the read. */
    if (!planted(r->plants, REPLICA_PLANT_READ_PASSES_HOLDS)) {
        replica_waiters_reset(r);
    }
    if (!replica_is_member(e->user)) {
        answer_client(g, e, m, &request);
    } else if (r->relayed.n == 0) {
        check_versions(g, e, m, &request);
    } else {
        check_again(g, e, m, &request);
    }
}
