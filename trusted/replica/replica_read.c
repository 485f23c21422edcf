// SPDX-License-Identifier: Apache-2.0
/*
 * The atomic read returns several keys as they were at one instant, with one request of the client
 * and one round trip between replicas (ATR-1). It has three phases:
 *
 *   1. This replica lists the versions that it stores, and sends them to its partner.
 *   2. The partner checks that it stores the same versions. That is the instant of the read.
 *   3. This replica checks that its own versions have not changed, and answers with the values.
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
    const size_t room = READ_CHECK_HEAD_LEN + (size_t)request->n * LOOK_ITEM_LEN;
    struct pass pass = begin_pass(g, e, request, false);
    struct replica_errand *errand = NULL;
    struct writer head, versions;
    uint16_t n = 0;

    if (r->members.level >= LEVEL_0_7 && abd_majority(g->abd) == 2 &&
        request->keys.n <= read_key_bytes_max(r->value_max)) {
        errand = replica_relay_new(g, e, room, request->wants_other_partner);
    }
    if (errand == NULL) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_UNAVAILABLE});
        return;
    }
    head = (struct writer){.to = {errand->body + errand->len, READ_CHECK_HEAD_LEN}};
    versions = (struct writer){.to = {head.to.p + head.to.n, room - head.to.n}};
    for (; n < request->n; n++) {
        const struct look_item item = read_next_version(&pass);

        if (item.state >= LOOK_ASK) {
            break;
        }
        put_u8(&versions, (uint8_t)item.state);
        put_tag(&versions, item.tag);
    }
    put_u64(&head, r->members.epoch);
    put_u32(&head, abd_gc_epoch(g->abd));
    put_u16(&head, n);
    CHECK(!head.failed && !versions.failed);
    errand->len += (uint32_t)(head.len + versions.len);
    replica_hold_for_nothing(r);
    if (n == 0) { /* The partner could confirm nothing, so the client need not wait for it. */
        replica_errand_fail(r, errand);
    } else {
        replica_errand_send(r, errand);
    }
    replica_hold_for_all(r);
}

/* ---- phase 2 ---- */

static void check_versions(struct replica_group *g, const struct rpc_event *e,
                           const struct client_request *m, const struct read_request *request)
{
    struct replica *r = g->replica;
    struct pass pass = begin_pass(g, e, request, false);
    struct writer w = {.to = {r->look, sizeof(r->look)}};
    uint16_t n = 0;

    _Static_assert(READ_COUNT_LEN + READ_KEYS_MAX * LOOK_TIME_LEN <= sizeof(r->look), "fits");
    while (n < request->versions_n && has_same_epochs(g, request)) {
        const struct look_item item = read_next_version(&pass);

        if (!is_listed(request, n, &item) && !planted(r->plants, REPLICA_PLANT_READ_UNCHECKED)) {
            break;
        }
        n++;
    }
    put_u16(&w, n);
    pass = begin_pass(g, e, request, false);
    for (uint32_t i = 0; i < n && request->times; i++) {
        put_u64(&w, abd_show_time_left(g->abd, read_key_next(&pass.keys)));
    }
    CHECK(!w.failed);
    respond(g, e, m, request, (struct bytes){w.to.p, w.len});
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

/* EXP-10: the time left is the longer one of two timers that agree. */
static bool put_time_left(const struct pass *p, struct reader *partner, struct writer *w)
{
    const struct replica *r = p->group->replica;
    const uint64_t own_ms = abd_show_time_left(p->group->abd, p->key), other_ms = get_u64(partner);
    const uint64_t trip_ns =
        rpc_base_rtt_ns(r->rpc, p->group->peers->member_session[r->relayed_by]);

    if (own_ms > TTL_MS_MAX || other_ms > TTL_MS_MAX ||
        !time_left_agrees(own_ms, other_ms, trip_ns)) {
        return false;
    }
    put_u64(w, greater(own_ms, other_ms));
    return true;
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
    if (request->times && !put_time_left(p, partner, &w)) {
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
    if (replica_is_member(e->user)) {
        check_versions(g, e, m, &request);
    } else {
        answer_client(g, e, m, &request);
    }
}
