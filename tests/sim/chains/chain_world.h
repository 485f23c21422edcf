// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_SIM_CHAINS_CHAIN_WORLD_H
#define TESTS_SIM_CHAINS_CHAIN_WORLD_H

/* A cluster with a zone for each replica. The gateway WRITER is beside the first replica and makes
 * chains. RIVAL is beside the last one, like a native client. No gateway forwards. */

#include "sim/faults/faults.h"
#include "sim/faults/replica_plants.h"
#include "sim/redis/resp.h"
#include "tests/sim/connections_world.h"

enum { WRITER, RIVAL, NATIVE };
enum { HOME = 0, WORKERS = 4, TEXT_MAX = 4096 };

static const uint64_t MS = UINT64_C(1000000);

struct shape {
    uint8_t nodes_n;
    bool is_durable, has_workers;
    bool replaces_members; /* A durable cluster always does. */
    uint64_t seed;
    size_t page_bytes, large_bytes, arena_bytes;
    uint64_t replica_bug;
    unsigned gateway_bug;
    void (*after_turn)(struct run *r, struct proxy *gateway);
};

static inline struct run *run(void)
{
    return trips_run(w.trips);
}

static inline void open_cluster(struct shape shape)
{
    struct swarm s = trips_swarm(shape.nodes_n, RTT_NS);

    s.clients_n = NATIVE + 1;
    s.txn.inner_max = 2048;
    s.true_clocks_n = s.hosts_n;
    s.zones.of_client[WRITER] = HOME;
    s.zones.of_client[RIVAL] = s.zones.of_client[NATIVE] = shape.nodes_n - 1;
    s.durable = shape.is_durable;
    s.dynamic = shape.is_durable || shape.replaces_members;
    if (shape.arena_bytes != 0) {
        s.spare_bytes = 1 << 20;
        s.arena_bytes = shape.arena_bytes + s.spare_bytes;
    }
    if (shape.has_workers) {
        s.workers_n = s.groups_n = WORKERS;
        s.groups_first = 1;
        s.keeps_groups = true;
        s.has_groups_of_five = shape.nodes_n == 5;
    }
    w = (struct world_of_test){.trips = trips_open_planted(&s, 1 + shape.seed, shape.replica_bug)};
    for (uint32_t i = WRITER; i <= RIVAL; i++) {
        w.gateways[i] = trips_gateway(w.trips, i,
                                      (struct proxy_config){.habits.timeout_ms = 900,
                                                            .sessions_n = CONNECTIONS_MAX,
                                                            .page_bytes = shape.page_bytes,
                                                            .large_bytes = shape.large_bytes,
                                                            .never_forwards = true,
                                                            .plants = shape.gateway_bug,
                                                            .after_turn = shape.after_turn});
    }
}

static inline uint64_t batches_linked(void)
{
    return proxy_counters(w.gateways[WRITER])->batches_linked;
}

/* Sends the commands, between which stand semicolons. The caller takes the replies with `hear`. */
static inline void say(struct connection *c, const char *commands)
{
    for (const char *p = commands; *p != '\0'; p += strspn(p, "; ")) {
        const int n = (int)strcspn(p, ";");

        command(c, "%.*s", n, p);
        p += n;
    }
    proxy_send(c->gateway, c->session);
}

/* Waits for all that the connection is owed. Returns the last reply, with a blank for each end of
 * a line. */
static inline const char *hear(struct connection *c)
{
    static char text[TEXT_MAX];
    struct buffer *replies = proxy_replies(c->gateway, c->session);

    for (; c->owed_n > 0; c->owed_n--) {
        struct bytes rest = buffer_bytes(replies), reply;
        size_t n = 0;

        while (!resp_take_value(&rest, &reply)) {
            trips_step(w.trips);
            rest = buffer_bytes(replies);
        }
        for (size_t i = 0; i + 2 < reply.n && n < sizeof(text) - 1; i++) {
            if (reply.p[i] != '\r') {
                text[n++] = (char)(reply.p[i] == '\n' ? ' ' : reply.p[i]);
            }
        }
        text[n] = '\0';
        buffer_drop(replies, reply.n);
    }
    return text;
}

static inline const char *call(struct connection *c, const char *commands)
{
    say(c, commands);
    return hear(c);
}

#endif
