// SPDX-License-Identifier: Apache-2.0
/* Takes the place of the gateway's server, and of libavocado's sockets, clock and entropy, so that
 * two runs execute the same instructions. */
#include "tests/replica/cost_gateway.h"

#include "client/calls.h"
#include "client/embed.h"
#include "common/check.h"
#include "gateway/commands/commands.h"
#include "gateway/driver/driver.h"
#include "gateway/engine/session.h"
#include "trusted/crypto/entropy.h"
#include "trusted/crypto/kdf.h"

#include <stdlib.h>
#include <time.h>

enum { SECOND_NS = 1000000000, TIMEOUT_MS = 5000, REPLICAS = 3 };

static struct engine engine;
static struct driver_user user;
static struct session session;
static struct avo_client client;
static uint64_t time_ns;

/* ---- the server ---- */

static void set_time(uint64_t now_ns)
{
    time_ns = now_ns;
    engine.now_us = now_ns / 1000;
    engine.now_ms = now_ns / 1000000;
    engine.unix_us = INT64_C(1700000000000000) + (int64_t)engine.now_us;
}

static uint64_t clock_us(void)
{
    return engine.now_us;
}

/* A run has at most one script. */
static void constant_digest(struct bytes text, char ret[static ENGINE_SHA1_TEXT])
{
    (void)text;
    memset(ret, '0', ENGINE_SHA1_TEXT - 1);
    ret[ENGINE_SHA1_TEXT - 1] = '\0';
}

static void ignore(struct driver_user *d)
{
    (void)d;
}

static bool is_clock_checked(struct driver_user *d)
{
    (void)d;
    return true;
}

void cost_gateway_open(struct core *core, struct heap *heap, uint64_t now_ns)
{
    static const struct driver_hooks hooks = {ignore, ignore, is_clock_checked};
    static struct client_watch watch;

    set_time(now_ns);
    client.life = life_now();
    client.watch = &watch;
    client.options.timeout_ms = TIMEOUT_MS;
    client.core = core;
    client.heap = heap;
    client.map_epoch = 1;
    client.factor = REPLICAS;
    client.level = LEVEL_NEWEST;
    CHECK(txns_init(&(struct txns_config){.core = core, .heap = heap}, &client.txns) == OK);
    core_avoid_silent_replicas(core);

    engine.allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    engine.sha1 = constant_digest;
    engine.sha256 = sha256;
    engine.watch_driver = driver_watches;
    engine.clock_us = clock_us;
    engine_init(&engine, &redis_commands);
    user.user.name = "default";
    user.user.habits.timeout_ms = TIMEOUT_MS;
    user.user.habits.pipeline = PIPELINE_ORDERED;
    driver_add_user(&engine, &user, &hooks);
    driver_set_client(&user, &client);
    user.readiness = AVO_OK;
    user.keeps_commands = true;
    user.is_due = true;
    session_init(&session, &engine);
    session_vouch(&session, &user.user, &(struct access){0});
}

void cost_gateway_close(void)
{
    session_fini(&session);
    driver_remove_user(&user);
    engine_fini(&engine);
    txns_fini(client.txns);
    client_calls_fini(&client);
}

void cost_gateway_send(struct bytes request)
{
    session_receive(&session, request);
}

static void serve_sessions(void)
{
    for (struct session *s; (s = engine_next_woken(&engine)) != NULL;) {
        session_advance(s);
    }
}

static bool has_work(void)
{
    user.is_due |= client_due(&client, time_ns) <= time_ns;
    return user.is_due || !TAILQ_EMPTY(&engine.woken) || engine.due_ms <= engine.now_ms ||
           driver_backlog(&engine) == BACKLOG_NOW;
}

/* Returns false if the reply is not complete yet. */
static bool take_reply(const char *expected)
{
    const struct bytes output = buffer_bytes(&session.output);
    size_t n = 0;

    for (; *expected != '\0'; expected++) {
        if (n == output.n) {
            return false;
        }
        if (*expected == '#') {
            while (n < output.n && output.p[n] != '\r') {
                n++;
            }
        } else {
            CHECK(output.p[n] == (uint8_t)*expected);
            n++;
        }
    }
    buffer_drop(&session.output, n);
    return true;
}

uint64_t cost_gateway_turn(uint64_t now_ns, const char *expected)
{
    uint64_t replies = 0;

    set_time(now_ns);
    while (has_work()) {
        serve_sessions();
        driver_serve(&engine);
        serve_sessions();
    }
    while (take_reply(expected)) {
        replies++;
    }
    return replies;
}

/* ---- the system: the build gives these names to libavocado's clock and entropy ---- */

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those are reserved */
int cost_clock_gettime(clockid_t clock, struct timespec *ret)
{
    (void)clock;
    *ret = (struct timespec){(time_t)(time_ns / SECOND_NS), (long)(time_ns % SECOND_NS)};
    return 0;
}

void cost_entropy_fill(void *to, size_t n)
{
    memset(to, 1, n);
}

/* ---- client/loop.c ---- */

void client_serve(struct avo_client *c, uint64_t now_ns)
{
    if (txns_step_is_due(c->txns)) {
        txns_step(c->txns, now_ns);
    }
    client_transmit(c, now_ns);
}

void client_transmit(struct avo_client *c, uint64_t now_ns)
{
    (void)now_ns;
    c->unsent = 0;
}

uint64_t client_due(const struct avo_client *c, uint64_t now_ns)
{
    if (txns_step_is_due(c->txns) || core_done_batches(c->core) > 0 || client_has_results(c)) {
        return now_ns;
    }
    return UINT64_MAX;
}

void client_wait(struct avo_client *c, uint64_t now_ns, uint64_t until_ns)
{
    (void)c;
    CHECK(until_ns <= now_ns);
}

void client_arm(struct avo_client *c, uint64_t now_ns)
{
    (void)c;
    (void)now_ns;
}

/* ---- the control connections ---- */

enum avo_status client_admit_slowly(struct avo_client *c, uint32_t timeout_ms)
{
    (void)timeout_ms;
    return client_refuse(c, AVO_UNAVAILABLE, client_first_why(c));
}

enum avo_status client_admit_blocking(struct avo_client *c)
{
    return client_refuse(c, AVO_USAGE, "this client cannot wait");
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
    return core_partitioning(c->core);
}

bool client_stages_puts(const struct avo_client *c)
{
    return c->core != NULL && core_stages_puts(c->core);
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
