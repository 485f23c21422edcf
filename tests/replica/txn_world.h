// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_REPLICA_TXN_WORLD_H
#define TESTS_REPLICA_TXN_WORLD_H

/* Three replicas and several clients with transactions, in one thread and in virtual time. */

enum { SMALL_VALUE_MAX = 128 << 10 };
#define CLUSTER_CONFIGURE(config, node)                                                            \
    ((config)->clock_ns = ABD_CLOCK_NS, (config)->value_max = SMALL_VALUE_MAX)

#include "client/txn/txn_internal.h"
#include "tests/replica/cluster.h"

enum { USERS_MAX = 32, USER_HEAP = 16 << 20, HOP_NS = 50000, TIMEOUT_MS = 2000 };

struct user {
    struct world *world;
    void *memory;
    struct heap *heap;
    size_t used_at_first;
    struct core *core;
    struct txns *txns;
    bool is_frozen; /* Its transactions take no further step. */
};

struct world {
    struct test_cluster c;
    struct user users[USERS_MAX];
    uint8_t users_n;
    bool omits_probes, avoids_stages; /* in the clients that are opened from now on */
};

static inline struct world *world_open(uint64_t arena_bytes)
{
    struct world *w = calloc(1, sizeof(*w));

    CHECK(w != NULL);
    cluster_open_replicas(&w->c, DATAGRAM_LOOPBACK, 48 << 20, arena_bytes);
    w->c.client_aead = aead_open_impl(aead_best());
    return w;
}

/* `rule` may be NULL. */
static inline struct user *world_user(struct world *w, const char *rule)
{
    const uint8_t self = (uint8_t)(CLUSTER_NODES + w->users_n);
    struct user *u = &w->users[w->users_n++];
    struct access rules = {0};
    const struct replica_peer guest = {REPLICA_PEER_CLIENT, 0, rule == NULL ? NULL : &rules, 0, 0};
    struct core_config k = {.aead = w->c.client_aead,
                            .nodes_n = CLUSTER_NODES,
                            .shards_n = 1,
                            .datagram_bytes = DATAGRAM_LOOPBACK,
                            .value_max = SMALL_VALUE_MAX,
                            .in_flight_max = 1,
                            .inner_max = 512,
                            .looks = true,
                            .probes = !w->omits_probes,
                            .avoids_stages = w->avoids_stages,
                            .seed = self};

    *u = (struct user){.world = w, .memory = cluster_map(USER_HEAP)};
    CHECK(rule == NULL || access_add(&rules, rule) == OK);
    CHECK(heap_init(u->memory, USER_HEAP, &u->heap) == OK);
    u->used_at_first = heap_used(u->heap);
    k.heap = u->heap;
    CHECK(core_init(&k, &u->core) == OK);
    CHECK(txns_init(&(struct txns_config){u->core, u->heap, {self}}, &u->txns) == OK);
    core_set_map(u->core, w->c.now_ns, &(struct core_map){.groups_n = 1, .at = {7}});
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        struct rpc_session_params p = cluster_params(self, i, RPC_SLOTS_CLIENT, REPLAY_BITS_CLIENT);
        struct rpc_session_params q = cluster_params(i, self, RPC_SLOTS_CLIENT, REPLAY_BITS_CLIENT);

        p.index = q.peer_index = core_index(i, 0, 1);
        CHECK(replica_session_open(w->c.nodes[i].replica, w->c.now_ns, &guest, &q) == OK);
        CHECK(core_session_up(u->core, w->c.now_ns, i, 0, &p) == OK);
    }
    return u;
}

static inline void world_close(struct world *w)
{
    for (struct user *u = w->users; u < w->users + w->users_n; u++) {
        txns_fini(u->txns);
        core_fini(u->core);
        CHECK(heap_used(u->heap) == u->used_at_first);
        heap_fini(u->heap);
        (void)munmap(u->memory, USER_HEAP);
    }
    aead_close_impl(w->c.client_aead);
    cluster_close_replicas(&w->c);
    free(w);
}

static inline void user_turn(struct user *u)
{
    struct test_cluster *c = &u->world->c;
    struct cluster_packet *p = &c->queue[c->tail];
    struct abi_addr to;
    size_t len;

    if (core_deadline(u->core) <= c->now_ns) {
        core_tick(u->core, c->now_ns);
    }
    if (!u->is_frozen) {
        txns_step(u->txns, c->now_ns);
    }
    for (; core_transmit(u->core, c->now_ns, (struct mbytes){p->bytes, DATAGRAM_MAX}, &to, &len);
         p++) {
        p->from = (uint8_t)(CLUSTER_NODES + (u - u->world->users));
        p->to = (uint8_t)(to.port - 1);
        p->len = (uint16_t)len;
        c->tail++;
        CHECK(c->tail < CLUSTER_QUEUE);
    }
}

/* Everybody sends, and all of that arrives. */
static inline void world_hop(struct world *w)
{
    struct test_cluster *c = &w->c;

    c->head = c->tail = 0;
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        if (!c->nodes[i].dead) {
            if (replica_deadline(c->nodes[i].replica) <= c->now_ns) {
                replica_tick(c->nodes[i].replica, c->now_ns);
            }
            cluster_collect(c, i);
        }
    }
    for (uint8_t i = 0; i < w->users_n; i++) {
        user_turn(&w->users[i]);
    }
    c->now_ns += HOP_NS;
    for (const struct cluster_packet *p = c->queue; p < c->queue + c->tail; p++) {
        if (p->to < CLUSTER_NODES) {
            cluster_deliver(c, p);
        } else {
            core_receive(w->users[p->to - CLUSTER_NODES].core, c->now_ns,
                         (struct bytes){p->bytes, p->len}, cluster_addr(p->from));
        }
    }
}

static inline void world_pass(struct world *w, uint64_t ms)
{
    for (uint64_t i = 0; i < ms * 1000000 / HOP_NS; i++) {
        world_hop(w);
    }
}

static inline struct txn *user_begin(struct user *u, struct txn *after)
{
    const struct txn_options o = {.timeout_ms = TIMEOUT_MS, .after = after};
    struct txn *t = NULL;

    CHECK(txn_begin(u->txns, u->world->c.now_ns, &o, &t) == OK);
    return t;
}

static inline struct txn_event user_await(struct user *u)
{
    struct txn_event e;

    while (!txns_take(u->txns, &e)) {
        world_hop(u->world);
    }
    return e;
}

static inline struct core_completion user_run(struct user *u, struct core_request q)
{
    struct core_completion done;

    q.timeout_ms = TIMEOUT_MS;
    core_release(u->core);
    CHECK(core_submit(u->core, u->world->c.now_ns, &q) == OK);
    while (!core_take(u->core, &done) && !core_take_batch(u->core, &done)) {
        world_hop(u->world);
    }
    return done;
}

#endif
