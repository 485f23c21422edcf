// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/gateway.h"

#include "common/arithmetic.h"
#include "common/hex.h"
#include "gateway/commands/commands.h"
#include "gateway/engine/leftovers.h"
#include "gateway/forward/forward.h"
#include "gateway/server/account.h"
#include "gateway/server/address_check.h"
#include "gateway/server/arrival.h"
#include "gateway/server/audit_lines.h"
#include "gateway/server/connection.h"
#include "gateway/server/hangups.h"
#include "gateway/server/health.h"
#include "gateway/server/listener.h"
#include "gateway/server/log_keeper.h"
#include "gateway/server/passwords.h"
#include "gateway/server/post_quantum.h"
#include "gateway/server/report.h"
#include "gateway/server/sources.h"
#include "gateway/server/threads.h"
#include "os/courtesy.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/net/metrics_port.h"
#include "os/notify.h"
#include "trusted/crypto/entropy.h"
#include "trusted/crypto/kdf.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum {
    TICK_US = 500000,
    CACHED_SHARE = 64, /* of memory_max, in free blocks until the next tick */
    MEMORY_MARGIN = 64 << 20,
    SOON_US = 4000,
    SWEEP_MS = 1000,
    COMPLAINT_PAUSE_MS = 60000,
};

enum { EVENT_TICK, EVENT_TERM, EVENT_INT, EVENTS_N };

/* Each EVAL hashes its script, and SHA1() would look the algorithm up each time. The main engine
 * computes its run_id before there are other threads. */
static void sha1_text(struct bytes text, char ret[static ENGINE_SHA1_TEXT])
{
    static EVP_MD *algorithm;
    static bool is_fetched;
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};

    if (!is_fetched) {
        is_fetched = true;
        algorithm = EVP_MD_fetch(NULL, "SHA1", NULL);
    }
    if (algorithm != NULL) {
        (void)EVP_Digest(text.p, text.n, digest, NULL, algorithm, NULL);
    }
    (void)hex_encode(digest, sizeof(digest), ret);
}

static uint64_t clock_us(void)
{
    return clock_now_ns() / 1000;
}

static uint64_t cpu_clock_us(void)
{
    return clock_read_ns(CLOCK_THREAD_CPUTIME_ID) / 1000;
}

static uint64_t process_clock_us(void)
{
    return clock_read_ns(CLOCK_PROCESS_CPUTIME_ID) / 1000;
}

void gateway_read_clocks(struct gateway *g)
{
    g->engine.unix_us = (int64_t)(clock_wall_ns() / 1000);
    g->engine.now_us = greater(g->engine.now_us, clock_us()); /* Another thread may have set it. */
    g->engine.now_ms = g->engine.now_us / 1000;
    if (g->log_keeper != NULL) {
        log_keeper_begin_turn(g->log_keeper);
    }
}

void gateway_awake(struct gateway *g)
{
    if (!g->has_news) {
        g->has_news = true;
        gateway_read_clocks(g);
    }
}

void gateway_complain(struct gateway *g, const char *peer, const char *why)
{
    if (g->engine.now_ms >= g->next_complaint_ms) {
        g->next_complaint_ms = g->engine.now_ms + COMPLAINT_PAUSE_MS;
        node_log("warning",
                 "ended the connection of %s: %s (for a minute, others are only counted)", peer,
                 why);
    }
}

/* Without timerfd, as under Gramine, avo_fd would take a thread for each user. */
static bool lacks_timerfd(void)
{
    return timerfd_create(-1, 0) < 0 && errno == ENOSYS;
}

static void on_soon(evutil_socket_t fd, short what, void *g)
{
    (void)fd;
    (void)what;
    gateway_awake(g);
    connections_release_held(g);
}

static void on_due(evutil_socket_t fd, short what, void *g)
{
    (void)fd;
    (void)what;
    gateway_awake(g);
}

static void free_loop(struct gateway *g)
{
    fine_timer_close(&g->resume);
    if (g->soon != NULL) {
        event_free(g->soon);
    }
    if (g->due != NULL) {
        event_free(g->due);
    }
    free(g->receive_buffer);
    free(g);
}

/* NULL: out of memory. */
static struct gateway *new_loop(const struct gateway_options *options, struct event_base *base)
{
    struct gateway *g = calloc(1, sizeof(*g));

    if (g == NULL) {
        return NULL;
    }
    g->receive_buffer = malloc(TENANT_RECEIVE_BYTES);
    g->soon = evtimer_new(base, on_soon, g);
    g->due = evtimer_new(base, on_due, g);
    if (g->receive_buffer == NULL || g->soon == NULL || g->due == NULL) {
        free_loop(g);
        return NULL;
    }
    g->main = g;
    g->base = base;
    g->courtesy = (struct courtesy){.gap_ns = COURTESY_GAP_MAX_NS,
                                    .ignores_cpu_limit = options->io == GATEWAY_IO_RING};
    g->options = *options;
    g->watches_clients = options->io == GATEWAY_IO_RING || lacks_timerfd();
    g->engine.fibers_max = options->fibers_max;
    /* Admission keeps the gateway below this limit, unless one command needs more (GW-53). Cached
     * roots count against it, but lie in the memory of the clients. */
    g->engine.allocator = (struct allocator){
        .take = malloc, .give = free, .limit = options->memory_max / 4 * 5 + MEMORY_MARGIN};
    g->engine.allocator.limit -= options->memory_max / ENGINE_ROOT_CACHE_SHARE;
    /* The sanitizer has to see every free. */
    g->engine.allocator.cached_max =
        __has_feature(address_sanitizer) ? 0 : options->memory_max / CACHED_SHARE;
    g->engine.sha1 = sha1_text;
    g->engine.sha256 = sha256;
    g->engine.clock_us = clock_us;
    g->engine.cpu_clock_us = cpu_clock_us;
    g->engine.process_clock_us = process_clock_us;
    g->engine.pid = (uint32_t)getpid();
    g->engine.options = &g->options;
    g->engine.copied.idle_timeout_s = g->options.idle_timeout_s;
    g->engine.memory_max = options->memory_max;
    entropy_fill(g->engine.secret, sizeof(g->engine.secret));
    /* Gateways count from random points, so that an id names no connection of another. Ids stay
     * below 2^53, which JavaScript and Lua hold exactly. */
    g->engine.client_id_base = siphash(g->engine.secret, (struct bytes){0}) >> 12;
    TAILQ_INIT(&g->accounts);
    gateway_awake(g);
    g->engine.sweep_ms = SWEEP_MS;
    g->engine.watch_driver = driver_watches;
    engine_init(&g->engine, &redis_commands);
    return g;
}

struct gateway *gateway_new(const struct gateway_options *options)
{
    struct event_base *base = event_base_new();
    struct hangups *hangups = hangups_new();
    struct gateway *g = base == NULL || hangups == NULL ? NULL : new_loop(options, base);

    if (g != NULL) {
        g->hangups = hangups;
        return g;
    }
    hangups_free(hangups);
    if (base != NULL) {
        event_base_free(base);
    }
    return NULL;
}

struct gateway *gateway_new_extra(struct gateway *main, struct event_base *base,
                                  struct io_thread *io)
{
    struct gateway *g = new_loop(&main->options, base);

    if (g != NULL) {
        g->main = main;
        g->io = io;
        g->period = main->period;
        if (g->engine.fibers_max !=
            0) { /* Address space is short, and slow scripts run elsewhere. */
            g->engine.fibers_max = g->engine.fibers_max / g->options.threads + 2;
        }
        g->engine.allocator.cached_max /= ENGINE_EXTRA_CACHE_SHARE;
    }
    return g;
}

void gateway_free_extra(struct gateway *g)
{
    engine_fini(&g->engine);
    allocator_trim(&g->engine.allocator);
    free_loop(g);
}

void gateway_trim(struct gateway *g)
{
    evaluator_trim(&g->engine);
    allocator_trim(&g->engine.allocator);
}

void gateway_free(struct gateway *g)
{
    struct event_base *base = g->base;

    listeners_close(g);
    arrivals_close(g);
    threads_stop(g);
    passwords_stop(g->passwords);
    attested_stop(g->attested);
    address_check_free(g->address_check);
    health_free(g->health);
    files_stop(g->files);
    accounts_close(g);
    log_keeper_free(g->log_keeper);
    g->log_keeper = NULL;
    audit_write_lines(&g->engine, true);
    engine_fini(&g->engine);
    allocator_trim(&g->engine.allocator);
    SSL_CTX_free(g->tls);
    rings_close(g->rings);
    hangups_free(g->hangups);
    free_loop(g);
    event_base_free(base);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct gateway *g = arg;

    (void)fd;
    (void)what;
    gateway_awake(g);
    threads_tick(g);
    if (g->files != NULL) {
        files_tick(g->files);
    } else {
        attested_tick(g->attested);
    }
    address_check_tick(g);
    if (!engine_is_resuming(&g->engine)) { /* These would send requests again (GW-58). */
        accounts_tick(g);
        health_tick(g);
    }
    post_quantum_update(g);
    arrivals_tick(g);
    connections_tick(g);
    audit_write_lines(&g->engine, false);
    g->engine.counters.log_lines_dropped = log_queue_dropped();
    listeners_resume(g);
    gateway_trim(g);
}

/* `armed_ms` is the time for which the timer was last set. */
static void arm_due(const struct engine *e, uint64_t due_ms, struct event *due, uint64_t *armed_ms)
{
    const uint64_t ms = due_ms > e->now_ms ? due_ms - e->now_ms : 0;
    const struct timeval after = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};

    if (due_ms != UINT64_MAX && (due_ms < *armed_ms || !evtimer_pending(due, NULL))) {
        *armed_ms = due_ms;
        (void)evtimer_add(due, &after);
    }
}

static void begin_ending(struct gateway *g)
{
    notify_stopping();
    threads_pause(g);
    g->is_ending = true;
    listeners_close(g);
    if (g->options.reuses_port) { /* The balancer must ask the successor from now on. */
        metrics_port_close(g->health_port);
        g->health_port = NULL;
    }
    address_check_tick(g);
    accounts_tick(g);
    connections_tick(g);
}

static void on_signal(evutil_socket_t number, short what, void *arg)
{
    struct gateway *g = arg;

    (void)what;
    gateway_awake(g);
    node_log("info", "stopping on %s, once %llu connections have their answers",
             number == SIGTERM ? "SIGTERM" : "SIGINT",
             (unsigned long long)g->engine.counters.connections);
    begin_ending(g);
}

static bool on_metrics(void *arg, const struct metrics *m)
{
    struct gateway *g = arg;

    report_write_metrics(g, m);
    return health_is_ready(g);
}

static void on_metrics_hello(void *g, SSL *tls)
{
    post_quantum_restrict(g, tls);
}

/* Sleeping and being woken takes longer than the replicas need to answer, so the loop first looks
 * for a moment, as long as that has paid of late. */
static void await_news(struct gateway *g, struct courtesy *courtesy)
{
    enum { SHARED_POLL_NS = 100000 }; /* It covers a write by replicas on the same machine. */
    const uint64_t began = clock_now_ns();
    const uint64_t patience = courtesy_server_patience(courtesy, began, SHARED_POLL_NS);

    while (!g->has_news && clock_now_ns() - began < patience) {
        courtesy_yield(courtesy);
        (void)event_base_loop(g->base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    }
    if (!g->has_news) {
        (void)event_base_loop(g->base, EVLOOP_ONCE);
    }
    courtesy_waited(courtesy, clock_now_ns() - began);
}

/* When the engine or a client has to be served next; UINT64_MAX: never. */
static uint64_t next_due_ms(struct gateway *g)
{
    const uint64_t clients_ns = accounts_mark_due(g);
    const uint64_t clients_ms = clients_ns == UINT64_MAX ? UINT64_MAX : clients_ns / 1000000 + 1;
    const uint64_t log_ms = g->log_keeper == NULL ? UINT64_MAX : log_keeper_due_ms(g->log_keeper);

    return lesser(lesser(clients_ms, log_ms), lesser(g->engine.due_ms, threads_due_ms(g)));
}

/* A busy gateway on rings seldom runs libevent, and so keeps its short timers itself. */
static void await_rings(struct gateway *g, uint64_t due_ms, bool is_due_soon)
{
    const uint64_t was_ms = g->engine.now_ms;
    const uint64_t latest_ms = was_ms + (uint64_t)(is_due_soon ? SOON_US : TICK_US) / 1000;
    const uint64_t until_us = lesser(lesser(due_ms, latest_ms) * 1000, engine_due_us(&g->engine));

    rings_wait(g->rings, &g->has_news, until_us * 1000);
    gateway_awake(g);
    if (g->engine.now_ms != was_ms) {
        connections_release_held(g);
    }
    if (g == g->main && rings_is_host_gone(g->rings) && !g->is_ending) {
        begin_ending(g);
    }
}

static void await_events(struct gateway *g)
{
    const uint64_t due_ms = next_due_ms(g);
    const enum backlog backlog = driver_backlog(&g->engine);
    const bool is_due = backlog == BACKLOG_NOW || !TAILQ_EMPTY(&g->engine.woken) ||
                        g->has_sockets_waiting || !io_begin_wait(g->io);
    const bool is_due_soon = backlog == BACKLOG_SOON || !LIST_EMPTY(&g->holding);

    g->has_news = false;
    if (g->rings != NULL) {
        await_rings(g, is_due ? 0 : due_ms, is_due_soon);
        return;
    }
    if (is_due_soon && !evtimer_pending(g->soon, NULL)) {
        (void)evtimer_add(g->soon, &(struct timeval){.tv_usec = SOON_US});
    }
    arm_due(&g->engine, due_ms, g->due, &g->armed_ms);
    if (g->engine.resume_us != 0 && !is_due) {
        fine_timer_set(&g->resume, g->base, g->engine.resume_us, on_due, g);
    }
    if (is_due) {
        (void)event_base_loop(g->base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    } else {
        await_news(g, &g->courtesy);
    }
}

static void serve_commands(struct gateway *g)
{
    connections_serve(g);
    io_flush(g->io);
    driver_serve(&g->engine);
    /* The replicas work on the next writes of pipelines while the sockets are written. */
    if (connections_advance(g)) {
        driver_serve(&g->engine);
    }
    connections_serve(g);
    if (g->passwords != NULL) {
        passwords_serve(g->passwords);
    }
    if (g->log_keeper != NULL) {
        log_keeper_serve(g->log_keeper);
    }
}

/* One turn reads every ready socket, gives all commands to the store together, takes the results,
 * and writes the replies. */
void gateway_turn(struct gateway *g)
{
    uint64_t turn_us;

    await_events(g);
    g->has_sockets_waiting = io_end_wait(g->io);
    gateway_awake(g);
    if (engine_has_company(&g->engine)) {
        group_note_memory(&g->engine);
    }
    if (!LIST_EMPTY(&g->readable_arrivals)) {
        arrivals_serve(g);
    }
    hangups_begin_turn(g);
    if (group_take_notices(&g->engine) && g->log_keeper != NULL) {
        log_keeper_begin_turn(g->log_keeper); /* They may have put the log behind. */
    }
    if (!accounts_await_dates(g)) {
        serve_commands(g);
    }
    io_flush(g->io);
    if (engine_has_company(&g->engine)) {
        group_note_memory(&g->engine);
    }
    turn_us = greater(clock_us(), g->engine.now_us) - g->engine.now_us;
    g->turn.busy_ns = turn_us * 1000;
}

static void serve(struct gateway *g)
{
    while (!g->is_ending || g->engine.counters.connections + g->arrivals_n > 0 ||
           g->engine.locks.table.n > 0 || g->engine.background_n > 0 ||
           forwarding_has_work(&g->engine) || g->engine.resume_left_ms != 0 ||
           threads_are_running(g) || !log_keeper_finish(g->log_keeper)) {
        gateway_turn(g);
        threads_end_turn(g);
    }
    driver_serve(&g->engine); /* The last batches free their transactions. */
}

enum err gateway_run(struct gateway *g, struct explain *why)
{
    struct event *events[EVENTS_N] = {
        [EVENT_TICK] = event_new(g->base, -1, EV_PERSIST, on_tick, g),
        [EVENT_TERM] = evsignal_new(g->base, SIGTERM, on_signal, g),
        [EVENT_INT] = evsignal_new(g->base, SIGINT, on_signal, g),
    };
    const struct timeval tick = {.tv_usec = TICK_US};
    bool good = (g->passwords = passwords_start(g)) != NULL && threads_start(g);

    for (size_t i = 0; good && i < EVENTS_N; i++) {
        good = events[i] != NULL && event_add(events[i], i == EVENT_TICK ? &tick : NULL) == 0;
    }
    if (!good) {
        explain(why, "out of memory, descriptors or threads");
    }
    good = good && listeners_announce(g, why) == OK;
    if (good) {
        struct metrics_port *metrics = metrics_port_open(g->base, METRICS_GATEWAY, on_metrics, g);

        metrics_port_on_hello(metrics, on_metrics_hello);
        g->health_port =
            metrics_port_open_health(g->base, g->options.health_listen, &g->proxies, on_metrics, g);
        notify_ready();
        serve(g);
        metrics_port_close(g->health_port);
        metrics_port_close(metrics);
    }
    if (g->rings != NULL && rings_is_host_gone(g->rings)) {
        explain(why, "avocado-hostd, which had the sockets, has ended; start the gateway again");
        good = false;
    }
    for (size_t i = 0; i < EVENTS_N; i++) {
        if (events[i] != NULL) {
            event_free(events[i]);
        }
    }
    return good ? OK : ERR_UNAVAILABLE;
}
