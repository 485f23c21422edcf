// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/proxy.h"

#include "client/txn/txn.h"
#include "common/arithmetic.h"
#include "common/hex.h"
#include "gateway/commands/commands.h"
#include "gateway/commands/server/usage.h"
#include "gateway/driver/driver.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/leftovers.h"
#include "gateway/resp/word.h"
#include "sim/gateway/proxy_internal.h"
#include "sim/gateway/socket.h"
#include "sim/grow.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/crypto/kdf.h"

#include <openssl/sha.h>

static const uint64_t MS = UINT64_C(1000000);

enum {
    TICK_MS = 500, /* These two periods are those of the server. */
    SOON_MS = 4,
    TURNS_AT_ONCE = 64, /* After so many turns in a row, virtual time goes on. */
    BUSY_NS = 100000,
    CUT_MS = 200,
    LAST_TURNS_MAX = 100000,
};

/* The gateway whose code is running. The engine's clock takes no argument. */
static struct proxy *running;

/* ---- the event loop ---- */

void proxy_read_clock(struct proxy *p, uint64_t now_ns)
{
    sim_client_enter(&p->system);
    p->system.now_ns = now_ns;
    p->engine.now_us = now_ns / 1000;
    p->engine.now_ms = now_ns / MS;
    p->engine.unix_us =
        PROXY_START_DATE * INT64_C(1000000) + (int64_t)p->engine.now_us + p->skew_us;
    running = p;
}

static uint64_t computing_clock_us(void)
{
    return (running->system.now_ns + running->computed_ns) / 1000;
}

static void draw_skew(struct proxy *p)
{
    const uint64_t most_us = p->config.faults.skew_us;

    p->skew_us = most_us == 0 ? 0 : (int64_t)prng_below(&p->prng, 2 * most_us) - (int64_t)most_us;
}

void proxy_wake_at(struct proxy *p, uint64_t at_ns)
{
    at_ns = at_ns < p->run->world.now_ns ? p->run->world.now_ns : at_ns;
    at_ns = at_ns < p->paused_until_ns ? p->paused_until_ns : at_ns;
    if (at_ns < p->turn_at_ns) {
        p->turn_at_ns = at_ns;
        world_push(&p->run->world, at_ns, EVENT_GATEWAY, p->config.end, 0, NULL);
    }
}

void proxy_notice(struct proxy *p, uint8_t end)
{
    (void)end;
    p->user.is_due = true;
    proxy_wake_at(p, 0);
}

static void serve_sessions(struct proxy *p)
{
    for (struct session *s; (s = engine_next_woken(&p->engine)) != NULL;) {
        session_advance(s);
    }
}

/* The server advances pipelines before it writes replies, so that their next writes leave early. */
static bool advance_pipelines(struct proxy *p)
{
    bool has_advanced = false;
    struct session *s;

    TAILQ_FOREACH (s, &p->engine.woken, woken_link) {
        if (session_has_backlog(s)) {
            session_advance(s);
            has_advanced = true;
        }
    }
    return has_advanced;
}

/* Runs one turn in the order of the server's loop. Returns whether the next is due at once. */
static bool turn(struct proxy *p)
{
    const uint64_t completed =
        core_counters(replicas_of(p->run)->ends[p->config.end].core)->completed;

    p->computed_ns += (completed - p->completed) * p->config.request_us * 1000;
    p->completed = completed;
    serve_sessions(p);
    driver_serve(&p->engine);
    if (advance_pipelines(p)) {
        driver_serve(&p->engine);
    }
    serve_sessions(p);
    p->user.is_due |= sim_client_is_due(p->user.client);
    return driver_backlog(&p->engine) == BACKLOG_NOW;
}

static void draw_faults(struct proxy *p)
{
    const struct proxy_faults *f = &p->config.faults;
    const uint64_t now_ns = p->system.now_ns;

    if (p->run->healed || now_ns < p->system.stalled_until_ns ||
        !txns_step_is_due(sim_client_txns(p->user.client))) {
        return;
    }
    if (p->cut_until_ns < now_ns && prng_chance(&p->prng, f->cut_chance, 1000)) {
        p->cut_hosts = 1U << prng_below(&p->prng, p->run->swarm.hosts_n);
        p->cut_until_ns = now_ns + prng_below(&p->prng, CUT_MS * MS);
    }
    if (prng_chance(&p->prng, f->stall_chance, 1000)) {
        p->system.stalled_until_ns = now_ns + prng_below(&p->prng, f->stall_ns);
    }
}

void proxy_cut(struct proxy *p, uint32_t hosts, uint64_t until_ns)
{
    p->cut_hosts = hosts;
    p->cut_until_ns = until_ns;
}

bool proxy_is_cut(const struct proxy *p, uint8_t host)
{
    return host < NODES_MAX && (p->cut_hosts >> host & 1) != 0 &&
           p->run->world.now_ns < p->cut_until_ns;
}

static void draw_pause(struct proxy *p)
{
    const struct proxy_faults *f = &p->config.faults;

    p->paused_until_ns = p->system.now_ns + p->computed_ns;
    if (!p->run->healed && f->pause_chance != 0 && prng_chance(&p->prng, f->pause_chance, 1000)) {
        p->paused_until_ns += prng_below(&p->prng, f->pause_ns);
        draw_skew(p);
        trace_event(&p->run->trace, p->system.now_ns, "gateway pauses", p->config.end,
                    p->paused_until_ns / MS, 0);
        reach_mark("failed gateway");
    }
}

void proxy_pause(struct proxy *p, uint64_t until_ns)
{
    p->paused_until_ns = until_ns;
    p->turn_at_ns = UINT64_MAX;
    proxy_wake_at(p, until_ns);
}

void proxy_stall(struct proxy *p, uint64_t ns)
{
    p->stall_ns = ns;
}

uint64_t proxy_paused_until(const struct proxy *p)
{
    return p->paused_until_ns;
}

uint64_t proxy_client_runs_at(struct proxy *p)
{
    const uint64_t now_ns = p->run->world.now_ns;
    const uint64_t engine_ms = p->engine.now_ms;
    bool is_resuming;

    if (now_ns < p->paused_until_ns) {
        return p->paused_until_ns;
    }
    p->engine.now_ms = now_ns / MS;
    is_resuming = engine_is_resuming(&p->engine);
    p->engine.now_ms = engine_ms;
    return is_resuming ? now_ns + SOON_MS * MS : p->paused_until_ns;
}

static void plan_next_turn(struct proxy *p)
{
    const uint64_t now_ns = p->system.now_ns, due_us = engine_due_us(&p->engine);
    const enum backlog backlog = driver_backlog(&p->engine);
    uint64_t at_ns = p->tick_at_ns;

    if (backlog != BACKLOG_NONE) {
        at_ns = now_ns + (backlog == BACKLOG_NOW ? BUSY_NS : SOON_MS * MS);
    }
    if (due_us <= at_ns / 1000) {
        at_ns = due_us * 1000 > now_ns ? due_us * 1000 : now_ns + BUSY_NS;
    }
    if (p->system.stalled_until_ns > now_ns && p->system.stalled_until_ns < at_ns) {
        at_ns = p->system.stalled_until_ns;
    }
    proxy_wake_at(p, at_ns);
}

void proxy_event(struct proxy *p, const struct event *e)
{
    if (p == NULL || e->at_ns != p->turn_at_ns) {
        return;
    }
    proxy_read_clock(p, e->at_ns);
    sim_client_follow(p->user.client, p->run, p->config.end);
    if (e->at_ns >= p->tick_at_ns) {
        p->tick_at_ns = e->at_ns + TICK_MS * MS;
        p->user.is_due = true;
        if (p->main == NULL) {
            driver_tick(&p->user, true);
        }
    }
    draw_faults(p);
    (void)group_take_notices(&p->engine);
    if (p->config.before_turn != NULL) {
        p->config.before_turn(p);
    }
    p->computed_ns = 0;
    for (int i = 0; i < TURNS_AT_ONCE && turn(p) && p->computed_ns == 0; i++) {
    }
    if (p->stall_ns == 0 && p->engine.resume_left_ms == 0) {
        replicas_flush(p->run, p->config.end);
    }
    p->computed_ns += p->stall_ns;
    p->stall_ns = 0;
    draw_pause(p);
    p->turn_at_ns = UINT64_MAX;
    p->user.is_due |= sim_client_is_due(p->user.client);
    plan_next_turn(p);
    if (engine_has_company(&p->engine)) {
        proxy_end_group_turn(p);
    }
    if (p->config.after_turn != NULL) {
        p->config.after_turn(p->run, p->main != NULL ? p->main : p);
    }
}

/* ---- life ---- */

static void sha1_text(struct bytes text, char ret[static ENGINE_SHA1_TEXT])
{
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};

    if (bytes_equal(text, word_of(PROXY_SLOW_TEXT))) {
        running->computed_ns += running->config.computing_us * UINT64_C(1000);
    }
    (void)SHA1(text.p, text.n, digest);
    (void)hex_encode(digest, sizeof(digest), ret);
}

static void on_connected(struct driver_user *d)
{
    if (d->user.original == NULL) {
        driver_tick(d, true);
    }
}

/* The nodes' reports travel over control connections, which are not simulated. */
static void fetch_usage(struct driver_user *d)
{
    usage_finish(d->engine, &d->user);
}

/* The nodes' dates travel over control connections too, so proxy_tell_node_dates stands in. */
static bool is_clock_checked(struct driver_user *d)
{
    (void)d;
    return true;
}

static const struct driver_hooks hooks = {on_connected, fetch_usage, is_clock_checked};

static void connect_session(struct proxy *p, struct session *s)
{
    session_init(s, &p->engine);
    session_vouch(s, &p->user.user, &(struct access){0});
}

struct proxy *proxy_open(struct run *r, const struct proxy_config *config)
{
    struct proxy *p = zeroed(1, sizeof(*p));

    p->run = r;
    p->config = *config;
    p->prng.state = config->seed;
    p->system.entropy.state = prng_u64(&p->prng);
    p->engine.allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    p->engine.sha1 = sha1_text;
    p->engine.sha256 = sha256;
    p->engine.watch_driver = driver_watches;
    p->engine.clock_us = computing_clock_us;
    p->engine.memory_max = config->memory_max;
    p->engine.options = config->options;
    p->engine.plants = config->plants;
    p->engine.page_bytes = config->page_bytes;
    p->engine.sweep_ms = config->sweep_ms;
    p->engine.large_bytes = config->large_bytes;
    p->engine.lease_ms = config->lease_ms;
    p->engine.skips_scrub = config->skips_scrub;
    for (size_t i = 0; i < sizeof(p->engine.secret); i++) {
        p->engine.secret[i] = (uint8_t)prng_u64(&p->prng);
    }
    draw_skew(p);
    proxy_read_clock(p, r->world.now_ns);
    engine_init(&p->engine, &redis_commands);
    p->user.user.name = "default";
    p->user.user.habits = config->habits;
    driver_add_user(&p->engine, &p->user, &hooks);
    driver_set_client(&p->user, sim_client_open(r, config->end, config->habits.timeout_ms));
    core_avoid_silent_replicas(replicas_of(r)->ends[config->end].core);
    p->user.readiness = AVO_OK;
    p->user.keeps_commands = config->never_forwards;
    p->user.leaves_no_notes = !config->has_leaving_clients;
    replicas_of(r)->ends[config->end].proxy = p;
    p->sessions = zeroed(config->sessions_n, sizeof(*p->sessions));
    for (size_t i = 0; i < config->sessions_n; i++) {
        connect_session(p, &p->sessions[i]);
    }
    p->memory = (struct memory){.allocator = &p->engine.allocator, .limit = SIZE_MAX};
    p->requests.buffer.memory = &p->memory;
    p->turn_at_ns = UINT64_MAX;
    proxy_wake_at(p, 0);
    return p;
}

/* Frees the sessions that are over, and returns whether anything is left. */
static bool has_work(struct proxy *p)
{
    if (p->main != NULL) {
        proxy_return_sessions(p);
    }
    for (struct session *s = LIST_FIRST(&p->engine.sessions), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        if (session_is_over(s) && p->main == NULL) {
            session_fini(s);
        }
    }
    return p->user.user.references > 0 || !STAILQ_EMPTY(&p->user.user.asks) ||
           avo_in_flight(p->user.client) > 0;
}

/* The process goes on by itself, without a network, until all that it had begun has timed out. So
 * its memory is freed in the ordinary way, and a leak shows. */
static void run_down(struct proxy *p)
{
    struct core *core = replicas_of(p->run)->ends[p->config.end].core;
    /* The run-down of its extra engine may have advanced its clock. */
    uint64_t now_ns = p->engine.group == NULL ? p->run->world.now_ns
                                              : greater(p->run->world.now_ns, p->system.now_ns);

    p->engine.sweep_ms = 0;
    p->system.stalled_until_ns = 0;
    proxy_read_clock(p, now_ns);
    for (uint8_t host = 0; host < p->run->swarm.hosts_n; host++) {
        core_node_down(core, now_ns, host, false);
    }
    for (size_t i = 0; i < p->config.sessions_n; i++) {
        session_stop(&p->sessions[i]);
        session_wake(&p->sessions[i]);
    }
    for (uint32_t turns = 0; turn(p) || has_work(p); turns++) {
        CHECK(turns < LAST_TURNS_MAX);
        now_ns += TICK_MS * MS;
        proxy_read_clock(p, now_ns);
        core_tick(core, now_ns);
        p->user.is_due = true;
    }
}

void proxy_close(struct proxy *p)
{
    CHECK(p->extra == NULL);
    reach_add_gateway(&p->engine.counters);
    run_down(p);
    driver_remove_user(&p->user);
    sim_client_close(p->user.client);
    if (p->main != NULL) {
        proxy_leave_group(p);
    }
    engine_fini(&p->engine);
    if (p->main == NULL) {
        free(p->engine.group);
    }
    CHECK(p->engine.allocator.used == 0);
    replicas_of(p->run)->ends[p->config.end].proxy = NULL;
    sim_client_enter(NULL);
    running = NULL;
    free(p->sessions);
    free(p);
}

/* ---- what the liveness phase needs ---- */

const struct engine *proxy_engine(const struct proxy *p)
{
    return &p->engine;
}

const struct engine_counters *proxy_counters(const struct proxy *p)
{
    return &p->engine.counters;
}

size_t proxy_memory_used(const struct proxy *p)
{
    return p->engine.allocator.used;
}

bool proxy_has_suspended_remote(const struct proxy *p)
{
    const struct batch *b;

    TAILQ_FOREACH (b, &p->engine.running, link) {
        if (b->state == BATCH_SUSPENDED && b->evaluation->step != NULL &&
            b->evaluation->step->session->is_remote) {
            return true;
        }
    }
    return false;
}

bool proxy_is_idle(const struct proxy *p)
{
    return txns_are_idle(sim_client_txns(p->user.client));
}

void proxy_retire_records(struct proxy *p)
{
    txns_retire(sim_client_txns(p->user.client));
    proxy_notice(p, p->config.end);
}

void proxy_set_sweep(struct proxy *p, uint32_t ms)
{
    for (; p != NULL; p = p->extra) {
        p->engine.sweep_ms = ms;
        engine_wake_at(&p->engine, p->engine.now_ms);
    }
}

void proxy_set_skew(struct proxy *p, int64_t us)
{
    p->skew_us = us;
}

void proxy_tell_node_dates(struct proxy *p, const int64_t *skews_ms, size_t n)
{
    const int64_t true_ms = PROXY_START_DATE * INT64_C(1000);
    struct clock_range nodes[NODES_MAX];

    CHECK(n <= NODES_MAX);
    for (size_t i = 0; i < n; i++) {
        nodes[i] = (struct clock_range){true_ms + skews_ms[i] - 1, true_ms + skews_ms[i] + 1};
    }
    dates_follow_nodes(&p->user.user, nodes, n, p->run->swarm.hosts_n, p->run->swarm.nodes_n);
}

void proxy_set_timeout(struct proxy *p, uint32_t ms)
{
    driver_set_timeout(&p->user, ms);
    if (p->extra != NULL) {
        driver_set_timeout(&p->extra->user, ms);
    }
}

void proxy_set_rights(struct proxy *p, const struct access *rights)
{
    p->user.user.copied.access = *rights;
    if (p->extra != NULL) {
        proxy_share(p);
    }
}

/* ---- Redis clients ---- */

struct reply *proxy_requests(struct proxy *p)
{
    return &p->requests;
}

void proxy_command(struct proxy *p, const struct bytes *words, size_t n)
{
    reply_array(&p->requests, n);
    for (size_t i = 0; i < n; i++) {
        reply_bulk(&p->requests, words[i]);
    }
}

void proxy_send(struct proxy *p, size_t session)
{
    proxy_read_clock(proxy_of_session(p, session), p->run->world.now_ns);
    session_receive(&p->sessions[session], buffer_bytes(&p->requests.buffer));
    buffer_clear(&p->requests.buffer);
    proxy_wake_at(proxy_of_session(p, session), 0);
}

size_t proxy_offer(struct proxy *p, size_t session, struct bytes input)
{
    size_t room = session_room(&p->sessions[session]);

    room = room > SMALL_BYTES && memory_is_short(&p->engine) ? SMALL_BYTES : room;
    input.n = input.n < room ? input.n : room;
    if (input.n > 0) {
        proxy_read_clock(proxy_of_session(p, session), p->run->world.now_ns);
        session_receive(&p->sessions[session], input);
        proxy_wake_at(proxy_of_session(p, session), 0);
    }
    return input.n;
}

struct buffer *proxy_replies(struct proxy *p, size_t session)
{
    return &p->sessions[session].output;
}

void proxy_drop_replies(struct proxy *p, size_t session)
{
    buffer_clear(&p->sessions[session].output);
    session_wake(&p->sessions[session]);
    proxy_wake_at(proxy_of_session(p, session), 0);
}

size_t proxy_read(struct proxy *p, size_t session, struct buffer *to, size_t most)
{
    const bool is_running = p->paused_until_ns <= p->run->world.now_ns;
    const size_t n = is_running ? socket_read(&p->sessions[session], to, most) : 0;

    if (p->sessions[session].is_woken) {
        proxy_wake_at(proxy_of_session(p, session), 0);
    }
    return n;
}

bool proxy_has_closed(const struct proxy *p, size_t session)
{
    return p->sessions[session].has_input_ended;
}

uint64_t proxy_client_id(const struct proxy *p, size_t session)
{
    return p->sessions[session].id;
}

void proxy_hang_up(struct proxy *p, size_t session)
{
    struct session *s = &p->sessions[session];

    proxy_read_clock(proxy_of_session(p, session), p->run->world.now_ns);
    session_end_input(s);
    session_note_leaving(s, s->heard_us);
    proxy_wake_at(proxy_of_session(p, session), 0);
}

bool proxy_reconnect(struct proxy *p, size_t session)
{
    struct session *s = &p->sessions[session];

    if (!session_is_over(s)) {
        return false;
    }
    if (proxy_is_at_extra_engine(p, session)) { /* It ends at the main engine. */
        /* The move may have to wait, and no time would pass if each turn woke the next one. */
        if (s->placement.destination == NULL) {
            proxy_wake_at(p->extra, 0);
        }
        session_plan_move(s, &p->engine);
        return false;
    }
    proxy_read_clock(p, p->run->world.now_ns);
    session_fini(s);
    connect_session(p, s);
    proxy_wake_at(proxy_of_session(p, session), 0);
    return true;
}
