// SPDX-License-Identifier: Apache-2.0
/* This file defines what the calls of libavocado need from its sockets and connections. */
#include "sim/gateway/sim_client.h"

#include "client/calls.h"
#include "client/embed.h"
#include "client/watch/watch.h"
#include "sim/grow.h"
#include "sim/replicas.h"
#include "trusted/crypto/entropy.h"

#include <time.h>

static const uint64_t SECOND = UINT64_C(1000000000);

static struct sim_client_system *current;

void sim_client_enter(struct sim_client_system *system)
{
    current = system;
}

/* The build gives these names to the clock and the entropy of the simulator's libavocado. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those are reserved */
int sim_client_clock_gettime(clockid_t clock, struct timespec *ret)
{
    (void)clock;
    *ret = (struct timespec){(time_t)(current->now_ns / SECOND), (long)(current->now_ns % SECOND)};
    return 0;
}

void sim_client_entropy_fill(void *to, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        ((uint8_t *)to)[i] = (uint8_t)prng_u64(&current->entropy);
    }
}

/* ---- life ---- */

struct avo_client *sim_client_open(struct run *r, uint8_t end, uint32_t timeout_ms)
{
    const struct end *e = &replicas_of(r)->ends[end];
    struct avo_client *c = zeroed(1, sizeof(*c));
    struct txns_config txns = {.core = e->core, .heap = e->heap};

    c->life = life_now();
    c->watch = zeroed(1, sizeof(*c->watch));
    c->options.timeout_ms = timeout_ms;
    c->core = e->core;
    c->heap = e->heap;
    c->aead = replicas_of(r)->aead;
    c->profile.eviction = r->swarm.eviction;
    c->profile.host_memory = r->swarm.arena_bytes;
    c->profile.members_n = r->swarm.hosts_n;
    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        c->profile.members[host].node = registrar_node(host);
    }
    sim_client_entropy_fill(txns.secret, sizeof(txns.secret));
    CHECK(txns_init(&txns, &c->txns) == OK);
    if (r->swarm.txn.window != 0) {
        txns_scale(c->txns, r->swarm.txn.window, r->swarm.txn.heartbeat_ns);
    }
    if (r->swarm.txn.clears_records) {
        txns_retire(c->txns);
    }
    return c;
}

void sim_client_close(struct avo_client *c)
{
    CHECK(c->ties == NULL); /* The driver has closed every transaction, scan and watch. */
    txns_fini(c->txns);
    client_calls_fini(c);
    free(c->watch);
    free(c);
}

void sim_client_follow(struct avo_client *c, struct run *r, uint8_t end)
{
    if (replicas_of(r)->ends[end].epoch == 0) {
        return; /* The core has no map yet. */
    }
    c->map_epoch = 1 + replicas_of(r)->keeper.reg.current.epoch;
    c->factor = run_factor(r, r->swarm.nodes_n);
    c->level = replicas_of(r)->keeper.reg.current.level;
    c->profile.eviction = r->swarm.eviction;
}

bool sim_client_is_due(const struct avo_client *c)
{
    return client_due(c, current->now_ns) <= current->now_ns;
}

struct txns *sim_client_txns(const struct avo_client *c)
{
    return c->txns;
}

/* ---- in the place of client/loop.c ---- */

static bool is_step_due(const struct avo_client *c)
{
    return txns_step_is_due(c->txns) && current->now_ns >= current->stalled_until_ns;
}

void client_serve(struct avo_client *c, uint64_t now_ns)
{
    if (is_step_due(c)) {
        txns_step(c->txns, now_ns);
    }
    client_transmit(c, now_ns);
}

/* The datagrams leave at the end of the turn. */
void client_transmit(struct avo_client *c, uint64_t now_ns)
{
    (void)now_ns;
    c->unsent = 0;
}

/* The core's own deadline is left out, because its endpoint has a timer for that. */
uint64_t client_due(const struct avo_client *c, uint64_t now_ns)
{
    return c->unsent > 0 || is_step_due(c) || core_done_batches(c->core) > 0 ||
                   client_has_results(c) || watch_has_event(c->core)
               ? now_ns
               : UINT64_MAX;
}

void client_arm(struct avo_client *c, uint64_t now_ns)
{
    (void)c;
    (void)now_ns;
}

/* A gateway that waited in a call of libavocado would stall all of its connections. */
void client_wait(struct avo_client *c, uint64_t now_ns, uint64_t until_ns)
{
    if (current->wait == NULL) {
        CHECK(until_ns <= now_ns);
    } else if (!is_step_due(c)) {
        current->wait(current, until_ns);
    }
}

/* ---- in the place of the control connections ---- */

enum avo_status client_admit_slowly(struct avo_client *c, uint32_t timeout_ms)
{
    (void)timeout_ms;
    return client_refuse(c, AVO_UNAVAILABLE, client_first_why(c));
}

enum avo_status client_admit_blocking(struct avo_client *c)
{
    return client_refuse(c, AVO_USAGE, "a simulated client cannot wait");
}

const char *client_first_why(const struct avo_client *c)
{
    (void)c;
    return "no answer";
}

void client_name_silent_udp(struct avo_client *c)
{
    (void)c;
}

bool client_udp_is_silent(const struct avo_client *c, struct explain *why)
{
    (void)c;
    (void)why;
    return false;
}

const struct eviction *client_eviction(const struct avo_client *c, uint64_t *ret_host_memory)
{
    *ret_host_memory = c->profile.host_memory;
    return &c->profile.eviction;
}

uint32_t client_replication_factor(const struct avo_client *c)
{
    return c->factor;
}

bool client_stages_commits(const struct avo_client *c)
{
    return c->core != NULL && core_stages_commits(c->core);
}

struct partitioning client_partitioning(const struct avo_client *c)
{
    return c->core == NULL ? (struct partitioning){0} : core_commit_partitioning(c->core);
}

bool client_stages_puts(const struct avo_client *c)
{
    return core_stages_puts(c->core);
}

bool client_stages_single_keys(const struct avo_client *c)
{
    return c->core != NULL && core_stages_single_keys(c->core);
}

uint64_t client_nearest_ns(const struct avo_client *c)
{
    return core_nearest_ns(c->core);
}

uint64_t client_round_trip_ns(const struct avo_client *c)
{
    return core_round_trip_ns(c->core);
}
