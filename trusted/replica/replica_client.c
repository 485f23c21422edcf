// SPDX-License-Identifier: Apache-2.0
/* Requests of clients: decodes them, checks their rights, and hands them to their group. */
#include "common/check.h"
#include "trusted/replica/replica_access.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_sample.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/page_keys.h"
#include "trusted/wire/prefix_wire.h"

/* ---- requests of clients that wait for an ABD machine ---- */

static bool pending_take(struct replica *r, const struct replica_pending *p, uint64_t *ret_user)
{
    uint16_t i;

    if (r->pending_n == OPS_MAX) {
        return false;
    }
    i = r->pending_places[r->pending_n++];
    r->pending[i] = *p;
    r->pending[i].began_us = (uint32_t)(r->now_ns / 1000);
    if (r->space != NULL) {
        replica_space_count_pending(r, p->bytes);
    }
    r->pending_bytes += p->bytes;
    *ret_user = i;
    return true;
}

struct rpc_request replica_pending_give(struct replica *r, uint64_t user)
{
    CHECK(user < OPS_MAX && r->pending[user].group != GROUPS_MAX);
    if (!r->pending[user].is_clock) {
        latency_add(r->pending[user].is_read ? &r->reads : &r->writes,
                    (uint32_t)(r->now_ns / 1000) - r->pending[user].began_us);
    }
    if (r->space != NULL) {
        replica_space_count_pending(r, -(int64_t)r->pending[user].bytes);
    }
    r->pending_bytes -= r->pending[user].bytes;
    r->pending[user].group = GROUPS_MAX;
    r->pending_places[--r->pending_n] = (uint16_t)user;
    return r->pending[user].request;
}

/* ---- admission ---- */

void replica_refuse_client(struct replica *r, struct rpc_request request, enum err err)
{
    const struct client_response no = {.status = err};

    r->requests_refused++;
    replica_respond(r, request, &no);
}

/* Whether all keys of a batch lie in the part that it names. A scan has none. */
static bool batch_is_of(const struct replica *r, const struct client_request *m)
{
    unsigned fields = m->op == CLIENT_MPUT ? BATCH_MPUT : BATCH_MGET;
    struct batch_list list;
    struct batch_item i;

    if (m->op != CLIENT_MGET && m->op != CLIENT_MPUT) { /* replica_on_look checks its keys. */
        return true;
    }
    if (batch_list_decode(m->value, fields, BATCH_TOMBSTONE + 1, &list) != OK) {
        return true; /* The ABD machine refuses a malformed list. */
    }
    while (batch_list_next(&list, &i)) {
        const struct key_place place = replica_place_of(r, i.key);

        if (place.group != m->group || place.shard != r->shard) {
            return false;
        }
    }
    return true;
}

/* Finds the group of a request (MEM-16). Returns false if the keys belong to another shard, or to
 * several groups. */
static bool find_group(const struct replica *r, const struct client_request *m, uint32_t *ret)
{
    struct key_place place;

    *ret = m->group;
    if (!replica_checks_slots(r)) {
        return m->group == 0;
    }
    if (m->key.n == 0) {
        return m->group >= r->first_group && m->group < r->groups_end && batch_is_of(r, m);
    }
    place = replica_place_of(r, m->key);
    *ret = place.group;
    return place.shard == r->shard;
}

static bool is_read(const struct client_request *m)
{
    return m->op == CLIENT_GET || m->op == CLIENT_SCAN || m->op == CLIENT_MGET;
}

/* ACL-3: may this client ask that? */
static enum err judge(struct replica *r, const struct rpc_event *e, struct client_request *m,
                      unsigned *ret_lacks)
{
    if (replica_access_names_log(m)) {
        *ret_lacks = replica_access_judge_log(e->user, m);
    } else if ((e->user & REPLICA_HAS_RULES) != 0) {
        TRY(replica_access_judge(r, e->session, m, ret_lacks));
    }
    return *ret_lacks != 0 ? ERR_POLICY : OK;
}

/* GROW-9: answers BUSY for each key of a multi-get or multi-put, on which its client sorts them
 * anew. */
static void return_batch(struct replica *r, struct rpc_request to, const struct client_request *m)
{
    const unsigned fields = m->op == CLIENT_MPUT ? BATCH_STATES : BATCH_VALUES;
    const uint16_t n = get_u16(&(struct reader){.rest = m->value});
    struct writer w = {.to = {r->look, sizeof(r->look)}};

    put_u16(&w, n);
    for (uint16_t i = 0; i < n && !w.failed; i++) {
        batch_item_put(&w, fields, &(struct batch_item){.state = ERR_BUSY});
    }
    if (w.failed) {
        replica_refuse_client(r, to, ERR_MALFORMED);
    } else {
        replica_respond(r, to, &(struct client_response){.status = OK, .value = {w.to.p, w.len}});
    }
}

/* The group that serves the request, here and now. NULL: it was refused. */
static struct replica_group *admit(struct replica *r, const struct rpc_event *e,
                                   const struct client_request *m)
{
    static const struct client_response leaving = {.status = ERR_CLOSED};
    static const struct client_response joining = {.status = ERR_BUSY};
    struct replica_group *g;
    uint32_t number = 0;

    if (r->is_leaving) { /* MEM-14 */
        r->requests_leaving++;
        replica_respond(r, e->request, &leaving);
        return NULL;
    }
    if (!find_group(r, m, &number)) {
        if ((r->members.groups_first != 0 || r->members.has_split_shards) &&
            (m->op == CLIENT_MGET || m->op == CLIENT_MPUT)) {
            return_batch(r, e->request, m);
        } else {
            replica_refuse_client(r, e->request, ERR_USAGE);
        }
        return NULL;
    }
    g = r->groups[number];
    if (g == NULL) { /* MEM-16 */
        const struct client_response strayed = {.status = ERR_EPOCH,
                                                .tag = {.ts = r->members.epoch}};

        r->requests_strayed++;
        replica_respond(r, e->request, &strayed);
        return NULL;
    }
    if (!replica_group_votes(g) || replica_holds_back(g)) { /* MEM-9 */
        r->requests_joining++;
        replica_respond(r, e->request, &joining);
        return NULL;
    }
    return g;
}

/* Hands an admitted request to the ABD machine of its group. */
static ALWAYS_INLINE void coordinate(struct replica_group *g, const struct rpc_event *e,
                                     struct client_request *m, size_t bytes)
{
    struct replica *r = g->replica;
    struct abd_in in = {.kind = ABD_IN_REQUEST,
                        .request = m,
                        .listing = r->jobs.listing,
                        .account = replica_member_of(e->user),
                        .session = e->session,
                        .connection = replica_connection_of(e)};
    const struct replica_pending p = {.request = e->request,
                                      .bytes = (uint32_t)bytes,
                                      .group = g->number,
                                      .is_read = is_read(m),
                                      .is_clock = m->op == CLIENT_CLOCK,
                                      .omits_value = (m->terms.flags & CLIENT_NO_VALUE) != 0};
    bool is_too_big = client_request_size(m) > r->value_max && !client_op_is_batch(m->op);
    enum err err = is_too_big ? ERR_TOO_BIG : OK;

    if (r->space != NULL && err == OK) {
        err = replica_space_admit(g, m);
    }
    if (err == OK && r->pending_bytes > REPLICA_PENDING_FREE && !p.is_read) {
        err = replica_room_admit(g, m);
    }
    if (err == OK && m->op != CLIENT_PUT) { /* The answer to a put fits its slot. */
        err = replica_room_take(g, e, m);
    }
    if (err == OK && !pending_take(r, &p, &in.user)) {
        err = ERR_BUSY;
    }
    if (err == OK && r->disk != NULL) {
        replica_flush_note_request(m, &r->pending[in.user]);
    }
    if (err == OK) {
        replica_step(g, &in);
    } else if (err == ERR_HOST_MEMORY) {
        replica_respond_no_space(g, e->request, (struct client_response){.status = err});
    } else {
        replica_refuse_client(r, e->request, err);
    }
}

/* PCH-3: the patch describes the request's whole value, which begins with the version. */
static NOINLINE void coordinate_patch(struct replica_group *g, const struct rpc_event *e,
                                      struct client_request *m)
{
    struct replica *r = g->replica;
    const struct abd_patch patch = {m->key, client_request_new(m),
                                    get_tag(&(struct reader){.rest = m->value}), true};
    struct mbytes value;

    if (patch_result_len(patch.bytes) < TAG_WIRE_LEN || txn_is_record_key(m->key) ||
        !replica_access_may_read(r, e->user, e->session, m->key) ||
        abd_patch_expand(g->abd, &patch, &value) != OK) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_CONFLICT});
        return;
    }
    m->value = (struct bytes){value.p, value.n};
    coordinate(g, e, m, e->body.n + value.n);
    heap_free(r->heap, value.p, value.n);
}

static void count_hot_keys(struct hot_keys *h, const struct client_request *m)
{
    unsigned fields = m->op == CLIENT_MPUT ? BATCH_MPUT : BATCH_MGET;
    struct batch_list list;
    struct batch_item i;

    if (m->rmw == CLIENT_RMW_COMMIT) {
        struct reader items = {.rest = m->value};

        for (struct commit_item item; commit_item_next(&items, &item);) {
            hot_keys_count(h, item.key);
        }
    } else if (!client_op_is_batch(m->op)) {
        hot_keys_count(h, m->key);
    } else if ((m->op == CLIENT_MGET || m->op == CLIENT_MPUT) &&
               batch_list_decode(m->value, fields, BATCH_TOMBSTONE + 1, &list) == OK) {
        while (batch_list_next(&list, &i)) {
            hot_keys_count(h, i.key);
        }
    }
}

/* TXN-18: a reader has found no record for an intent, and may not settle it without a proof. It
 * cannot call the caretaker for a key that holds none. */
static NOINLINE void note_refused_step(struct replica *r, const struct client_request *m)
{
    struct value_head head;
    struct txn_step step;
    struct tag tag;
    uint32_t number = 0;

    txn_step_decode(m->value, &step);
    if (step.kind == TXN_SETTLE && find_group(r, m, &number) && r->groups[number] != NULL &&
        store_head(r->groups[number]->store, m->key, &tag, &head) == OK && head.is_intent) {
        replica_note_blocking(r, step.notice.ticket);
    }
}

/* OBJ-18: a sweep asks whether readers may keep the pages of this marker. They give way well before
 * eviction begins (EVI-5), unless all garbage takes only half of the memory that it keeps free. */
static NOINLINE bool refuses_garbage(const struct replica_group *g, struct bytes key)
{
    enum { FREE_SHARE = 8, GARBAGE_SHARE = 64 };
    struct store_stats s;

    if (marker_bytes(key) == 0) {
        return false;
    }
    store_stats(g->store, &s);
    return s.garbage_bytes > s.arena_limit / GARBAGE_SHARE &&
           store_shortfall(g->store, FREE_SHARE) != 0;
}

/* GW-76. A wrong date in a note must not count against leftovers for ever. */
static NOINLINE void serve_overwrites(struct replica *r, const struct rpc_event *e,
                                      struct bytes body)
{
    enum { DATE_ERROR_MS = 60000 };
    const uint64_t date_ms = r->now_ns / 1000000 + (uint64_t)r->clocks.now.date_ms;
    const struct overwrite_request request = {
        body, replica_session_rules(r, e->session),
        r->clocks.now.date_ms == 0 ? UINT64_MAX : (date_ms + DATE_ERROR_MS) * 1000};
    struct writer answer = {.to = {r->look, sizeof(r->look)}};
    enum err err;

    put_u8(&answer, OK);
    err = request.rules == nullptr || r->members.level < LEVEL_0_9
              ? ERR_MALFORMED
              : overwrite_table_serve(&r->overwrites, r->heap, &request, &answer);
    replica_hold_for_nothing(r);
    if (err == OK) {
        replica_respond(r, e->request, &(struct client_response){.value = {r->look, answer.len}});
    } else {
        replica_respond(r, e->request,
                        &(struct client_response){.status = err,
                                                  .lacks = err == ERR_POLICY ? ACCESS_WRITE : 0});
    }
    replica_hold_for_all(r);
}

static ALWAYS_INLINE void serve(struct replica_group *g, const struct rpc_event *e,
                                struct client_request *m)
{
    struct replica *r = g->replica;

    if (r->fence.barriers != nullptr && replica_barrier_stops(r, e, m)) {
        return;
    }
    if (r->hot.is_on && (!txn_is_record_key(m->key) || m->rmw == CLIENT_RMW_COMMIT)) {
        count_hot_keys(&r->hot, m);
    }
    if (m->op == CLIENT_LOOK) {
        replica_on_look(g, e, m);
    } else if (m->op == CLIENT_VIEW && overwrite_is_request(m->value)) {
        serve_overwrites(r, e, m->value);
    } else if (m->op == CLIENT_VIEW && prefix_is_request(m->value)) {
        replica_check_prefixes(g, e, m->value);
    } else if (m->op == CLIENT_VIEW) {
        replica_on_view(g, e, m);
    } else if (m->op == CLIENT_WATCH) {
        replica_on_watch(g, e, m);
    } else if (m->op == CLIENT_CHANNEL) {
        replica_hold_for_nothing(r);
        replica_on_channels(r, e, m);
        replica_hold_for_all(r);
    } else if (r->views.is_paused || /* SNAP-8, SNAP-10 */
               (m->rmw == CLIENT_RMW_DELETE && replica_views_delay_delete(g, m->key))) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_BUSY});
    } else if (r->now_ns < r->fence.until_ns && replica_fence_stops(g, e, m)) {
        return;
    } else if (m->rmw == CLIENT_RMW_EXPIRE && refuses_garbage(g, m->key)) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_HOST_MEMORY});
    } else if (m->is_patch) {
        coordinate_patch(g, e, m);
    } else if (m->op != CLIENT_SCAN ||
               !replica_span_scan_begin(g, e, m->value, m->timeout_ms, m->needs_flush)) {
        coordinate(g, e, m, e->body.n);
    }
}

static NOINLINE void serve_or_wait(struct replica_group *g, const struct rpc_event *e,
                                   struct client_request *m)
{
    if (!replica_client_must_wait(g, e, m)) {
        serve(g, e, m);
    }
    replica_waiters_reset(g->replica);
}

void replica_on_client_request(struct replica *r, const struct rpc_event *e)
{
    struct client_request m;
    struct replica_group *g;
    unsigned lacks = 0;
    enum err err = client_request_decode(e->body, &m);

    if (r->shards.n > 1 && err == OK && m.key.n == 0) {
        m.group = replica_find_local_group(r, e->user, m.group);
    }
    if (err == OK && m.op != CLIENT_LOOK) { /* Quorum reads are judged key by key. */
        err = judge(r, e, &m, &lacks);
    }
    if (err == ERR_POLICY) {
        const struct client_response no = {.status = err, .lacks = (uint8_t)lacks};

        r->requests_forbidden++;
        if (m.rmw == CLIENT_RMW_TXN) {
            note_refused_step(r, &m);
        }
        replica_respond(r, e->request, &no);
        return;
    }
    if (err != OK) {
        replica_refuse_client(r, e->request, err);
        return;
    }
    if (m.op == CLIENT_TUNNEL) {
        replica_hold_for_nothing(r);
        replica_on_tunnel(r, e, &m);
        replica_hold_for_all(r);
        return;
    }
    g = admit(r, e, &m);
    if (g == NULL) {
        return;
    }
    if (m.rmw == CLIENT_RMW_COMMIT && commit_has_ancestors(m.value) &&
        replica_link_must_wait(g, e, m.value)) {
        return;
    }
    if (!replica_holds_keys(r)) {
        serve(g, e, &m);
    } else {
        serve_or_wait(g, e, &m);
    }
}
