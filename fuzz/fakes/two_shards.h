// SPDX-License-Identifier: Apache-2.0
#ifndef FUZZ_FAKES_TWO_SHARDS_H
#define FUZZ_FAKES_TWO_SHARDS_H

/* One node of two shards, and another end that speaks to it as a member and as a client. */

#include "common/check.h"
#include "trusted/abd/core/abd_core.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/rpc_wire.h"

enum {
    SHARDS = 2,
    MEMBER = 0, /* the roles of the other end */
    CLIENT = 1,
    SECOND_MEMBER = 2, /* only in a group of five */
    HEAP_BYTES = 8 << 20,
    ARENA_BYTES = 4 << 20,
    MESSAGES_MAX = 64,
    MESSAGE_BYTES = 512,
    MS = 1000000,
};

struct world {
    uint64_t now_ns;
    struct reader in;
    const struct replica_members *members;
    struct replica *shards[SHARDS];
    struct task_list inboxes[SHARDS];
    struct rpc *other; /* It has a session with each shard in each role. */
    struct heap *heaps[SHARDS + 1];
    size_t used[SHARDS + 1]; /* of the heaps, at the start */
    uint32_t messages_n;
    uint8_t messages[MESSAGES_MAX][MESSAGE_BYTES]; /* They are borrowed until their calls end. */
};

static inline uint32_t index_of(uint32_t shard, uint32_t role)
{
    return 1U << RPC_INDEX_SLOT_BITS | (3 * shard + role);
}

/* The end of a named write that the node does not find late. */
static inline uint64_t end_of_write_ms(const struct world *w)
{
    return w->shards[0]->groups[0]->abd->once.clock.agreed + 2000;
}

/* ---- moving datagrams and tasks ---- */

static inline void run_tasks(struct world *w, uint32_t shard)
{
    struct shard_task *first;

    for (uint32_t i = 0; i < SHARDS; i++) {
        (void)shard_jobs_deliver(replica_outbox(w->shards[i]), w->inboxes);
    }
    first = w->inboxes[shard].first;
    w->inboxes[shard].first = NULL;
    replica_run_tasks(w->shards[shard], w->now_ns, first);
}

/* The member answers the node's questions with the next bytes of the input, if there are any. */
static inline void answer_questions(struct world *w)
{
    struct rpc_event e;

    while (rpc_next(w->other, &e)) {
        struct mbytes room;
        struct bytes answer;

        if (e.kind != RPC_EVENT_REQUEST) {
            continue;
        }
        answer = get_bytes(&w->in, get_u8(&w->in) % 32);
        if (answer.n != 0 && rpc_reply_begin(w->other, e.request, answer.n, &room) == OK) {
            bytes_copy(room.p, answer);
            rpc_reply_send(w->other, e.request, answer.n);
        }
    }
}

static inline void exchange(struct world *w)
{
    uint8_t datagram[DATAGRAM_DEFAULT];
    const struct mbytes room = {datagram, sizeof(datagram)};
    const struct abi_addr from = {.family = 4, .port = 9};
    struct abi_addr to;
    size_t len;

    while (rpc_transmit(w->other, w->now_ns, room, &to, &len)) {
        run_tasks(w, to.port - 1U); /* JOB-3 */
        replica_receive(w->shards[to.port - 1], w->now_ns, (struct bytes){datagram, len}, from);
    }
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        while (replica_transmit(w->shards[shard], w->now_ns, room, &to, &len)) {
            const struct abi_addr sender = {.family = 4, .port = (uint16_t)(1 + shard)};

            if (rpc_receive(w->other, w->now_ns, (struct bytes){datagram, len}, sender) == OK) {
                answer_questions(w);
            }
        }
    }
}

/* ---- the node ---- */

static const struct replica_members FIRST_MEMBERS = {
    .epoch = 1, .level = LEVEL_NEWEST, .members_n = 3, .groups_n = 1, .groups = {{.voters = 7}}};

static inline void connect_shard(struct world *w, uint32_t shard, uint32_t role)
{
    const struct replica_peer peer = {.kind = role == CLIENT ? REPLICA_PEER_CLIENT
                                                             : REPLICA_PEER_MEMBER,
                                      .member = role == SECOND_MEMBER ? 2 : 1,
                                      .shard = (uint8_t)shard};
    struct rpc_session_params p = {.index = index_of(shard, role),
                                   .peer_index = index_of(shard, role),
                                   .send = {{1}},
                                   .recv = {{2}},
                                   .slots = RPC_SLOTS_CLIENT,
                                   .replay_bits = REPLAY_BITS_CLIENT,
                                   .addr = {.family = 4, .port = 9}};

    CHECK(replica_session_open(w->shards[shard], w->now_ns, &peer, &p) == OK);
    p.send = (struct secret){{2}};
    p.recv = (struct secret){{1}};
    p.addr.port = (uint16_t)(1 + shard);
    CHECK(rpc_session_open(w->other, w->now_ns, &p) == OK);
}

static inline void open_shard(struct world *w, uint32_t shard, struct heap *heap, struct aead *aead)
{
    static _Alignas(4096) uint8_t arenas[SHARDS][ARENA_BYTES];
    const struct replica_config config = {.heap = heap,
                                          .aead = aead,
                                          .shard = shard,
                                          .shards_n = SHARDS,
                                          .incarnation = 1,
                                          .members = w->members,
                                          .datagram_bytes = DATAGRAM_DEFAULT,
                                          .value_max = 4096,
                                          .sessions_max = 16,
                                          .hedge_ns = MS,
                                          .clock_ns = ABD_CLOCK_NS,
                                          .lazy_ns = REPLICA_LAZY_NS,
                                          .arena = arenas[shard],
                                          .arena_bytes = ARENA_BYTES};

    CHECK(replica_init(&config, &w->shards[shard]) == OK);
    connect_shard(w, shard, MEMBER);
    connect_shard(w, shard, CLIENT);
    if (w->members->members_n == 5) {
        connect_shard(w, shard, SECOND_MEMBER);
    }
}

static inline void open_world(struct world *w, struct bytes input,
                              const struct replica_members *members)
{
    static _Alignas(4096) uint8_t regions[SHARDS + 1][HEAP_BYTES];
    static struct aead *aead;
    struct rpc_config other = {
        .sessions_max = 16, .datagram_bytes = DATAGRAM_DEFAULT, .message_max = MESSAGE_MAX};

    *w = (struct world){.now_ns = 1, .in.rest = input, .members = members};
    other.aead = aead = aead != NULL ? aead : aead_open_impl(aead_best());
    for (uint32_t i = 0; i <= SHARDS; i++) {
        CHECK(heap_init(regions[i], HEAP_BYTES, &w->heaps[i]) == OK);
        w->used[i] = heap_used(w->heaps[i]);
    }
    other.heap = w->heaps[SHARDS];
    CHECK(rpc_init(&other, &w->other) == OK);
    for (uint32_t i = 0; i < SHARDS; i++) {
        open_shard(w, i, w->heaps[i], aead);
    }
}

/* All memory must come back. */
static inline void close_world(struct world *w)
{
    for (uint32_t i = 0; i < SHARDS; i++) {
        replica_close_jobs(w->shards[i]);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        replica_fini(w->shards[i]);
    }
    rpc_fini(w->other);
    for (uint32_t i = 0; i <= SHARDS; i++) {
        CHECK(heap_used(w->heaps[i]) == w->used[i]);
        heap_fini(w->heaps[i]);
    }
}

#endif
