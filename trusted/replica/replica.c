// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica.h"

#include "common/check.h"
#include "trusted/crypto/kdf.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/replica/replica_internal.h"

enum { WORK_MIN = 512 << 10 };

static bool has_rules(const struct replica_peer *p)
{
    return p->kind == REPLICA_PEER_CLIENT && p->access != NULL && p->access->rules_n > 0;
}

static uint64_t user_of(const struct replica_peer *p, uint8_t shard)
{
    return replica_user_of_connection(p->connection) | replica_user_of_shard(shard) |
           (has_rules(p) ? REPLICA_HAS_RULES : 0) | (uint64_t)p->kind << 8 | p->member;
}

/* ---- events of the transport ---- */

void replica_set_member_up(struct replica *r, uint8_t shard, uint8_t member, bool up)
{
    struct replica_peers *peers = &r->shards.peers[shard];

    if (peers->member_up[member] == up) {
        return;
    }
    peers->member_up[member] = up;
    if (!up) {
        replica_lazy_send(r); /* None may stay for a later session. */
        replica_errands_drop(r, shard, member);
    } else {
        replica_absence_owe(r, shard, member);
    }
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL && r->groups[i]->shard == shard) {
            replica_group_peer(r->groups[i], member, up);
        }
    }
}

static void lose_member(struct replica *r, uint8_t shard, uint8_t member)
{
    r->shards.peers[shard].member_session[member] = 0;
    r->shards.peers[shard].member_bond[member] = 0;
    replica_bundle_drop(r, member);
    replica_set_member_up(r, shard, member, false);
}

static NOINLINE void on_closed(struct replica *r, const struct rpc_event *e)
{
    const uint8_t shard = replica_shard_of(e->user), member = replica_member_of(e->user);

    replica_watches_end_session(r, e->session);
    rpc_session_close(r->rpc, e->session, false);
    if ((e->user & REPLICA_HAS_RULES) != 0) {
        replica_access_drop(r, e->session);
    }
    if (replica_is_member(e->user) && replica_follow_ended(r, shard, member, e->session)) {
        lose_member(r, shard, member);
    }
}

static NOINLINE void on_up_or_down(struct replica *r, const struct rpc_event *e)
{
    const uint8_t shard = replica_shard_of(e->user), member = replica_member_of(e->user);

    if (replica_is_member(e->user) && r->shards.peers[shard].member_session[member] == e->session) {
        replica_set_member_up(r, shard, member, e->kind == RPC_EVENT_UP);
    }
}

static ALWAYS_INLINE void check_hold(const struct replica *r)
{
    if (r->disk != NULL) {
        replica_check_hold(r);
    }
}

void replica_on_request(struct replica *r, const struct rpc_event *e)
{
    check_hold(r); /* A request that has waited for a key comes here without an event. */
    if (!replica_is_member(e->user)) {
        replica_on_client_request(r, e);
    } else if (!replica_holds_keys(r) || e->body.n == 0) {
        replica_on_member_request(r, e);
    } else {
        if (!replica_member_must_wait(r, e)) {
            replica_on_member_request(r, e);
        }
        replica_waiters_reset(r);
    }
}

/* Tunnels and channels record nothing, so their messages wait for no flush (DUR-23). */
static NOINLINE void on_pushed(struct replica *r, const struct rpc_event *e)
{
    replica_hold_for_nothing(r);
    if ((e->cookie & TUNNELS_COOKIE) != 0) {
        tunnels_pushed(r->tunnels, e->cookie);
    } else {
        replica_channels_answered(r, e);
    }
    replica_hold_for_all(r);
}

static void on_event(struct replica *r, const struct rpc_event *e)
{
    check_hold(r);
    switch (e->kind) {
    case RPC_EVENT_REQUEST:
        replica_on_request(r, e);
        break;
    case RPC_EVENT_RESPONSE:
    case RPC_EVENT_FAILED:
        if (replica_is_member(e->user)) {
            replica_on_member_answer(r, e);
        } else if ((e->cookie & REPLICA_WATCH_COOKIE) != 0) {
            replica_watches_pushed(r, e);
        } else {
            on_pushed(r, e);
        }
        break;
    case RPC_EVENT_DOWN:
    case RPC_EVENT_UP:
        on_up_or_down(r, e);
        break;
    case RPC_EVENT_CLOSED:
        on_closed(r, e);
        break;
    case RPC_EVENT_HINT:
        replica_disk_on_hint(r, e);
        break;
    }
    if (r->waiters.oldest != NULL) {
        replica_waiters_run(r); /* They go before the next commit of their keys. */
    }
}

static NOINLINE void drain_looking_ahead(struct replica *r)
{
    struct replica_ahead ahead = {0};
    struct rpc_event e;

    if (!replica_prefetch_requests(r, &ahead)) {
        return;
    }
    while (replica_prefetch_pays(r)) {
        replica_prefetch_request(r, &ahead);
        if (!rpc_next(r->rpc, &e)) {
            return;
        }
        on_event(r, &e);
    }
}

static void drain(struct replica *r)
{
    struct rpc_event e;

    if (replica_prefetch_pays(r)) {
        drain_looking_ahead(r);
    }
    while (rpc_next(r->rpc, &e)) {
        on_event(r, &e);
    }
}

static void advance(struct replica *r, uint64_t now_ns)
{
    CHECK(now_ns >= r->now_ns);
    r->now_ns = now_ns;
}

/* ---- the door ---- */

static enum err meet(struct replica *r, uint8_t member)
{
    if (member >= r->members.members_n || member == r->members.self) {
        return ERR_POLICY;
    }
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            TRY(replica_group_meet(r->groups[i], member));
        }
    }
    return OK;
}

enum err replica_session_open(struct replica *r, uint64_t now_ns, const struct replica_peer *peer,
                              const struct rpc_session_params *params)
{
    struct rpc_session_params p = *params;
    const uint8_t shard = (uint8_t)(peer->shard % r->shards.n);
    uint64_t bond = 0;
    enum err err = replica_shards_reserve(r);

    advance(r, now_ns);
    p.user = user_of(peer, shard);
    if (err == OK && peer->kind == REPLICA_PEER_MEMBER) {
        bond = replica_bond(&p.send, &p.recv);
        err = meet(r, peer->member);
    }
    if (err == OK && peer->kind == REPLICA_PEER_MEMBER) {
        /* A third session would be forgotten, and its calls outlive the configuration. */
        replica_follow_close(r, shard, peer->member);
    }
    if (err == OK) {
        err = rpc_session_open(r->rpc, now_ns, &p);
    }
    if (err == OK && has_rules(peer)) {
        err = replica_access_keep(r, p.index, peer->access);
        if (err != OK) {
            rpc_session_close(r->rpc, p.index, true);
        }
    }
    if (err == OK && peer->kind == REPLICA_PEER_MEMBER) {
        replica_follow_open(r, shard, peer->member, p.index, bond);
    }
    wipe(&p, sizeof(p));
    return err;
}

void replica_session_close(struct replica *r, uint64_t now_ns, uint32_t index)
{
    advance(r, now_ns);
    replica_watches_end_session(r, index);
    rpc_session_close(r->rpc, index, true);
    replica_access_drop(r, index);
    for (uint8_t shard = 0; shard < r->shards.peers_n; shard++) {
        for (uint8_t m = 0; m < r->members.members_n; m++) {
            if (index != 0 && replica_follow_ended(r, shard, m, index)) {
                lose_member(r, shard, m);
            }
        }
    }
    drain(r);
}

void replica_receive(struct replica *r, uint64_t now_ns, struct bytes datagram,
                     struct abi_addr from)
{
    advance(r, now_ns);
    if (__builtin_expect(r->views.is_paused, 0) && replica_views_drop(r, datagram)) {
        return;
    }
    /* Refusals are counted by the transport; there is nobody to tell. */
    if (rpc_receive(r->rpc, now_ns, datagram, from) == OK) {
        drain(r);
        if (__builtin_expect(r->following_n != 0, 0)) {
            replica_follow_heard(r);
        }
    }
}

static __attribute__((noinline)) bool send_and_transmit(struct replica *r, struct mbytes to,
                                                        struct abi_addr *ret_addr, size_t *ret_len)
{
    replica_bundles_send(r);
    return rpc_transmit(r->rpc, r->now_ns, to, ret_addr, ret_len);
}

bool replica_transmit(struct replica *r, uint64_t now_ns, struct mbytes to,
                      struct abi_addr *ret_addr, size_t *ret_len)
{
    advance(r, now_ns);
    if (__builtin_expect(r->staged != 0, 0)) { /* once in a turn, out of the way of the others */
        return send_and_transmit(r, to, ret_addr, ret_len);
    }
    return rpc_transmit(r->rpc, now_ns, to, ret_addr, ret_len);
}

void replica_tick(struct replica *r, uint64_t now_ns)
{
    advance(r, now_ns);
    check_hold(r);
    store_balance(r->store);
    if (r->lazy.due_ns <= now_ns) {
        replica_lazy_send(r);
    }
    if (rpc_deadline(r->rpc) <= now_ns) {
        rpc_tick(r->rpc, now_ns);
        drain(r);
    }
    if (r->views.due_ns <= now_ns) {
        replica_views_tick(r);
    }
    if (!r->views.is_paused) {
        replica_groups_tick(r);
    }
    replica_waiters_run(r);
    if (r->channels != NULL) {
        replica_channels_tick(r);
    }
    if (r->watches.due_ns <= now_ns) {
        replica_watches_tick(r);
    }
    if (r->owes_absence) {
        replica_absence_tell(r);
    }
    if (r->disk != NULL) {
        if (replica_disk_time_deadline(r) <= now_ns) {
            r->disk->flush.next->is_wanted = true;
        }
        replica_space_tick(r);
        replica_snapshot_tick(r);
    }
}

static NOINLINE uint64_t disk_deadline(const struct replica *r, uint64_t at_ns)
{
    at_ns = lesser(at_ns, lesser(replica_flush_deadline(r), r->jobs.flush_due_ns));
    return lesser(lesser(at_ns, replica_disk_time_deadline(r)),
                  lesser(replica_snapshot_deadline(r), replica_space_deadline(r)));
}

uint64_t replica_deadline(const struct replica *r)
{
    uint64_t a = rpc_deadline(r->rpc);
    uint64_t b = r->shedding_n > 0 ? r->now_ns : replica_groups_deadline(r);

    a = r->disk == NULL ? a : disk_deadline(r, a);
    a = a < r->lazy.due_ns ? a : r->lazy.due_ns;
    a = a < r->waiters.due_ns ? a : r->waiters.due_ns;
    a = a < r->watches.due_ns ? a : r->watches.due_ns;
    b = b < r->lacking_at_ns ? b : r->lacking_at_ns;
    b = b < r->views.due_ns && !r->views.is_paused ? b : r->views.due_ns;
    return a < b ? a : b;
}

void replica_leave(struct replica *r)
{
    r->is_leaving = true;
    r->leaving_at_ns = r->now_ns;
}

/* ---- life ---- */

static enum err init_tables(struct replica *r)
{
    r->pending = heap_zalloc(r->heap, OPS_MAX * sizeof(*r->pending));
    if (r->pending == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    for (uint32_t i = 0; i < OPS_MAX; i++) {
        r->pending_places[i] = (uint16_t)i;
        r->pending[i].group = GROUPS_MAX;
    }
    return OK;
}

/* STORE-30: for what clients and members ask, however scattered the rest is: a batch of 64 KiB
 * takes some 300 at its coordinator, the longest value twice its length. The index leaves as much
 * again to sessions, records and itself. */
static size_t aside_of(const struct heap *h)
{
    return greater(heap_limit(h) / 16, lesser(heap_limit(h) / 8, WORK_MIN));
}

static enum err init_parts(struct replica *r, const struct replica_config *c)
{
    struct store_config store = {.changes_max = c->changes_max,
                                 .shard = c->shard,
                                 .heap = c->heap,
                                 .aead = c->aead,
                                 .master = c->store_master,
                                 .arena = c->arena,
                                 .arena_bytes = c->arena_bytes,
                                 .reserve = heap_limit(c->heap) / 32,
                                 .shards_n = c->shards_n};
    const struct rpc_config rpc = {
        .heap = c->heap,
        .aead = c->aead,
        .sessions_max = c->sessions_max,
        .datagram_bytes = c->datagram_bytes,
        .message_max = message_max_for(c->value_max + value_intent_extra(c->value_max)),
        .message_usual = message_max_for(c->value_max),
        .key_packets = c->key_packets,
        .answers_kept = c->answers_kept,
        .seed = c->seed};
    enum err err = heap_set_aside(c->heap, aside_of(c->heap));

    if (err == OK) {
        err = store_init(&store, &r->store);
    }
    secret_wipe(&store.master);
    TRY(err);
    replica_configure_markers(r);
    r->waiters.holders = store_holders(r->store);
    TRY(init_tables(r));
    TRY(replica_groups_open(r));
    return rpc_init(&rpc, &r->rpc);
}

static void take_members(struct replica *r, const struct replica_config *c)
{
    const struct replica_members *m = c->members;

    CHECK(m->self < m->members_n && m->members_n <= CLUSTER_MAX);
    CHECK(m->groups_n >= 1 && m->groups_n <= GROUPS_MAX);
    replica_shards_follow(r, m, &r->members);
    memcpy(r->rule.cluster_id, c->cluster_id, sizeof(r->rule.cluster_id));
    r->rule.uses_hash_tags = m->uses_hash_tags;
    r->rule.shards_by_key = m->shards_by_key;
    replica_find_groups(r);
}

enum err replica_init(const struct replica_config *c, struct replica **ret)
{
    struct replica *r;
    enum err err;

    CHECK(c->value_max <= VALUE_MAX && c->incarnation != 0);
    CHECK(c->shard < c->shards_n);
    r = heap_zalloc(c->heap, sizeof(*r));
    if (r == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    r->heap = c->heap;
    r->value_max = c->value_max;
    r->sessions_max = c->sessions_max;
    r->datagram_bytes = c->datagram_bytes;
    r->shard = c->shard;
    r->shards_n = c->shards_n;
    r->groups_at_ns = r->lacking_at_ns = UINT64_MAX;
    r->abd_config = (struct abd_config){.heap = c->heap,
                                        .incarnation = c->incarnation,
                                        .value_max = c->value_max,
                                        .ops_max = OPS_MAX,
                                        .hedge_ns = c->hedge_ns,
                                        .sync_ns = c->sync_ns,
                                        .collect_ns = c->collect_ns,
                                        .collect_again_ns = c->collect_again_ns,
                                        .clock_ns = c->clock_ns,
                                        .has_partner = c->lazy_ns != 0,
                                        .limits = c->limits,
                                        .seed = c->seed ^ 1};
    r->lazy.delay_ns = c->lazy_ns;
    r->lazy.due_ns = r->views.due_ns = r->waiters.due_ns = UINT64_MAX;
    r->errands.bytes_max = c->lazy_ns == 0 ? 0 : heap_limit(r->heap) / 64;
    kdf_expand(&c->store_master, "avocado copy key",
               (struct mbytes){r->copy_secret, sizeof(r->copy_secret)});
    replica_absence_init(r, c->absence_key);
    replica_watches_init(r, c->absence_key);
    take_members(r, c);
    replica_jobs_init(r);
    err = init_parts(r, c);
    if (err != OK) {
        replica_fini(r);
        return err;
    }
    *ret = r;
    return OK;
}

struct store *replica_store(struct replica *r)
{
    return r->store;
}

void replica_fini(struct replica *r)
{
    struct heap *heap;

    if (r == NULL) {
        return;
    }
    heap = r->heap;
    rpc_fini(r->rpc);
    r->rpc = NULL;
    replica_bundles_fini(r); /* rpc had borrowed them */
    replica_errands_fini(r);
    replica_waiters_fini(r);
    replica_channels_fini(r);
    tunnels_free(r->tunnels);
    replica_access_fini(r);
    replica_fence_fini(r);
    overwrite_table_fini(&r->overwrites, heap);
    replica_groups_fini(r);
    replica_shards_fini(r);
    replica_jobs_fini(r);
    replica_space_fini(r);
    replica_disk_fini(r);
    store_fini(r->store);
    heap_free(heap, r->pending, OPS_MAX * sizeof(*r->pending));
    wipe(&r->absence, sizeof(r->absence));
    heap_free(heap, r, sizeof(*r));
    if (heap_aside(heap) != 0) {
        CHECK(heap_set_aside(heap, 0) == OK);
    }
}
