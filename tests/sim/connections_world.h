// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_SIM_CONNECTIONS_WORLD_H
#define TESTS_SIM_CONNECTIONS_WORLD_H

/* Connections that send pipelines through simulated gateways, and count their round trips. */

#include "client/core/core.h"
#include "gateway/resp/word.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t RTT_NS = UINT64_C(1000000);

enum { GATEWAYS_MAX = 4, CONNECTIONS_MAX = 100, WORDS_MAX = 64 };

/* Sends a pipeline, and another when all its replies have come. */
struct connection {
    struct proxy *gateway;
    size_t session;
    void (*write)(struct connection *c);
    uint32_t owed_n, done_n, refused_n, null_n;
    uint64_t sent_ns, longest_ns;
};

static struct world_of_test {
    struct trips *trips;
    struct proxy *gateways[GATEWAYS_MAX];
    struct connection connections[CONNECTIONS_MAX];
    uint32_t connections_n, numbers;
    const char *prefix; /* of a connection's own keys */
} w;

/* A test that sets this is about commits across groups, which are not staged. */
static bool uses_intents;
static uint64_t replica_bug;

static inline uint64_t now_ns(void)
{
    return trips_run(w.trips)->world.now_ns;
}

static bool never_forwards;

static inline void open_gateways_at(struct swarm s, uint8_t n, unsigned plants)
{
    s.clients_n = n;
    s.txn.inner_max = 2048;
    s.intent_clients = uses_intents ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    w = (struct world_of_test){.trips = trips_open_planted(&s, 1, replica_bug), .prefix = "key"};
    for (uint32_t i = 0; i < n; i++) {
        w.gateways[i] = trips_gateway(w.trips, i,
                                      (struct proxy_config){.habits.timeout_ms = 900,
                                                            .sessions_n = CONNECTIONS_MAX,
                                                            .never_forwards = never_forwards,
                                                            .plants = plants});
        core_plant(replicas_of(trips_run(w.trips))->ends[FIRST_CLIENT + i].core, plants);
    }
}

static inline void open_gateways(uint8_t n, unsigned plants, bool are_clocks_apart)
{
    struct swarm s = trips_swarm(3, RTT_NS);

    s.true_clocks_n = are_clocks_apart ? 0 : s.hosts_n;
    open_gateways_at(s, n, plants);
}

static inline struct connection *add_connection(uint32_t gateway,
                                                void (*write)(struct connection *c))
{
    struct connection *c = &w.connections[w.connections_n];

    *c = (struct connection){w.gateways[gateway], .session = w.connections_n++, .write = write};
    return c;
}

__attribute__((format(printf, 2, 3))) static inline void command(struct connection *c,
                                                                 const char *format, ...)
{
    struct bytes words[WORDS_MAX];
    char text[512];
    size_t n = 0;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    for (const char *p = text; *p != '\0'; p += strspn(p, " ")) {
        words[n] = (struct bytes){(const uint8_t *)p, strcspn(p, " ")};
        p += words[n++].n;
    }
    proxy_command(c->gateway, words, n);
    c->owed_n++;
}

static inline void take_replies(struct connection *c)
{
    struct buffer *replies = proxy_replies(c->gateway, c->session);
    struct proxy_reply reply;

    while (buffer_length(replies) > 0 && proxy_parse(buffer_bytes(replies), &reply)) {
        c->refused_n += reply.error.p != NULL;
        c->null_n += reply.is_null_array;
        buffer_drop(replies, reply.length);
        if (--c->owed_n == 0) {
            c->done_n++;
            c->longest_ns =
                now_ns() - c->sent_ns > c->longest_ns ? now_ns() - c->sent_ns : c->longest_ns;
        }
    }
}

/* Returns the whole round trips that it has taken. */
static inline uint64_t ask(struct connection *c, const char *text)
{
    const uint64_t sent_ns = now_ns();

    command(c, "%s", text);
    proxy_send(c->gateway, c->session);
    while (c->owed_n > 0) {
        trips_step(w.trips);
        take_replies(c);
    }
    return (now_ns() - sent_ns) / RTT_NS;
}

/* Connections send for so many round trips, at least once. Then their last replies come. */
static inline void run_for(uint64_t trips)
{
    const uint64_t until_ns = now_ns() + trips * RTT_NS;

    for (struct connection *c = w.connections; c < w.connections + w.connections_n; c++) {
        c->done_n = 0;
        c->longest_ns = 0;
    }
    for (bool is_busy = true; is_busy;) {
        is_busy = false;
        for (struct connection *c = w.connections; c < w.connections + w.connections_n; c++) {
            take_replies(c);
            if (c->owed_n == 0 && (c->done_n == 0 || now_ns() < until_ns)) {
                c->write(c);
                c->sent_ns = now_ns();
                proxy_send(c->gateway, c->session);
            }
            is_busy = is_busy || c->owed_n > 0;
        }
        if (is_busy) {
            trips_step(w.trips);
        }
    }
}

struct sum {
    uint32_t done_n, least_n, refused_n;
    double longest; /* in round trips */
};

static inline struct sum sum_of(void (*write)(struct connection *c))
{
    struct sum s = {.least_n = UINT32_MAX};

    for (const struct connection *c = w.connections; c < w.connections + w.connections_n; c++) {
        double trips = (double)c->longest_ns / (double)RTT_NS;

        if (c->write == write) {
            s.done_n += c->done_n;
            s.refused_n += c->refused_n;
            s.least_n = c->done_n < s.least_n ? c->done_n : s.least_n;
            s.longest = trips > s.longest ? trips : s.longest;
        }
    }
    return s;
}

#endif
