// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/recording.h"

#include "common/arithmetic.h"
#include "gateway/commands/server/log_writer.h"
#include "gateway/driver/driver.h"
#include "gateway/resp/word.h"
#include "sim/gateway/recording_judge.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <stdio.h>

static const uint64_t MS = 1000000;

enum {
    LIVE_MAX = 3,
    PHASES = 3,
    ACTIONS = 40, /* in a phase */
    TICK_MS = 100,
    SETTLE_MS_MAX = 300000,
    MEMORY = 2 << 20,
    LOG_BYTES = 256 << 10,
    VALUE_LIMIT = 16 << 10,
    LONG_KEY = 900,
    AWAITED_MAX = 256,
    FILL_AT_ONCE = 16,
    NO_USE = RECORDING_USES_MAX,
};

enum policy { POLICY_OFF, POLICY_CARDS, POLICY_CARDS_AND_BANKS };
enum process_state { PROCESS_UNBORN, PROCESS_SERVING, PROCESS_STOPPING, PROCESS_ENDED };

struct process {
    enum process_state state;
    enum policy policy;
    struct proxy *proxy;
    struct log_writer writer;
    char name[2];
    uint64_t ended_ms;
    size_t awaited[AWAITED_MAX], awaited_n; /* the uses without a reply, the oldest first */
};

struct play {
    struct trips *trips;
    struct run *run;
    struct run_result *result;
    struct prng prng;
    struct proxy_config config;
    struct allocator allocator; /* of the queues, which outlive their engines */
    enum policy policy;
    bool is_reserved;
    struct process processes[RECORDING_PROCESSES];
    size_t born_n;
    struct recording_use uses[RECORDING_USES_MAX];
    bool is_bank[RECORDING_USES_MAX];
    size_t uses_n;

    /* A gateway that records nothing fills the store and reads the log. */
    struct proxy *helper;
    size_t fillers_n;
    struct scan scan;
    bool is_scanning;
    enum avo_status scan_status;
    struct recording_judge judge;
    uint8_t filler[VALUE_LIMIT / 2];
};

/* The hooks of a gateway take no argument for this. */
static struct play *playing;

static uint64_t now_ms(const struct play *p)
{
    return p->run->world.now_ns / MS;
}

static uint64_t unix_ms(const struct play *p)
{
    return PROXY_START_DATE * UINT64_C(1000) + now_ms(p);
}

static void fail(struct play *p, enum verdict verdict, const char *why)
{
    if (p->result->verdict == VERDICT_HELD) {
        p->result->verdict = verdict;
        (void)snprintf(p->result->why, sizeof(p->result->why), "%s", why);
    }
}

static struct driver_user *user_of(const struct proxy *proxy)
{
    return (struct driver_user *)LIST_FIRST(&proxy_engine(proxy)->users);
}

static bool is_running(const struct process *g)
{
    return g->state == PROCESS_SERVING || g->state == PROCESS_STOPPING;
}

/* ---- gateways ---- */

static struct process *process_of(const struct proxy *proxy)
{
    struct process *g = playing->processes;

    while (g->proxy != proxy) {
        g++;
    }
    return g;
}

static void take_replies(struct play *p, struct process *g)
{
    struct bytes rest = buffer_bytes(proxy_replies(g->proxy, 0)), reply;
    size_t n = 0;

    for (; resp_take_value(&rest, &reply); n++) {
        CHECK(n < g->awaited_n);
        if (reply.p[0] == '-') {
            p->result->failed_n++;
        } else if (g->awaited[n] != NO_USE) {
            p->uses[g->awaited[n]].served_unix_ms = unix_ms(p);
        }
    }
    if (n > 0) {
        CHECK(rest.n == 0);
        g->awaited_n -= n;
        memmove(g->awaited, g->awaited + n, g->awaited_n * sizeof(*g->awaited));
        proxy_drop_replies(g->proxy, 0);
    }
}

static void before_turn(struct proxy *proxy)
{
    log_writer_begin_turn(&process_of(proxy)->writer);
}

static void after_turn(struct run *r, struct proxy *proxy)
{
    struct process *g = process_of(proxy);
    const bool was_idle = log_writer_is_idle(&g->writer);
    const bool was_appending = g->writer.is_appending;

    (void)r;
    take_replies(playing, g);
    log_writer_serve(&g->writer, &user_of(proxy)->user);
    if (was_idle != log_writer_is_idle(&g->writer) || was_appending != g->writer.is_appending ||
        !TAILQ_EMPTY(&proxy_engine(proxy)->woken)) {
        proxy_notice(proxy, 0);
    }
}

static bool names(enum policy policy, bool is_bank)
{
    return is_bank ? policy == POLICY_CARDS_AND_BANKS : policy != POLICY_OFF;
}

static void follow_policy(struct play *p, struct process *g)
{
    struct access_log_settings settings = {.bytes = p->policy == POLICY_OFF ? 0 : LOG_BYTES};

    CHECK(access_add(&settings.keys, "read:card") == OK);
    CHECK(p->policy != POLICY_CARDS_AND_BANKS || access_add(&settings.keys, "read:bank") == OK);
    g->policy = p->policy;
    for (size_t i = 0; i < g->awaited_n; i++) {
        if (g->awaited[i] != NO_USE && !names(g->policy, p->is_bank[g->awaited[i]])) {
            p->uses[g->awaited[i]].is_recorded = false;
        }
    }
    proxy_send(g->proxy, 0); /* This sends nothing, but reads the clock. */
    log_writer_configure(&g->writer, &settings);
}

static void start_process(struct play *p)
{
    struct process *g = &p->processes[p->born_n];
    struct proxy_config config = p->config;
    struct access rights = {0};

    config.before_turn = before_turn;
    config.after_turn = after_turn;
    g->state = PROCESS_SERVING;
    g->name[0] = (char)('a' + p->born_n);
    g->proxy = trips_gateway(p->trips, (uint32_t)p->born_n++, config);
    CHECK(access_add(&rights, "read,write:card") == OK);
    CHECK(access_add(&rights, "read,write:bank") == OK);
    proxy_set_rights(g->proxy, &rights);
    log_writer_init(&g->writer, user_of(g->proxy)->engine, prng_u64(&p->prng));
    g->writer.name = word_of(g->name);
    g->writer.log.memory.allocator = &p->allocator;
    g->writer.log.queue_max = PICK(&p->prng, 16 << 10, 64 << 10, 1 << 20);
    follow_policy(p, g);
}

static void end_process(struct play *p, struct process *g)
{
    reach_mark("failed gateway");
    trips_kill_gateway(p->trips, (uint32_t)(g - p->processes));
    buffer_clear(&g->writer.log.queue);
    g->proxy = NULL;
    g->state = PROCESS_ENDED;
    g->ended_ms = now_ms(p);
}

static void tick_process(struct play *p, struct process *g)
{
    if (proxy_paused_until(g->proxy) > p->run->world.now_ns) {
        return;
    }
    if (g->state == PROCESS_STOPPING && g->awaited_n == 0) {
        proxy_send(g->proxy, 0);
        if (log_writer_finish(&g->writer) != LOG_FINISHING) {
            end_process(p, g);
        }
    } else if (log_writer_due_ms(&g->writer) <= now_ms(p)) {
        proxy_notice(g->proxy, 0);
    }
}

static void pass(struct play *p, uint64_t ms)
{
    for (uint64_t left = ms; left > 0; left -= lesser(left, TICK_MS)) {
        trips_pass(p->trips, lesser(left, TICK_MS) * MS);
        for (struct process *g = p->processes; g < p->processes + p->born_n; g++) {
            if (is_running(g)) {
                tick_process(p, g);
            }
        }
        for (uint8_t node = 0; node < p->run->swarm.hosts_n; node++) {
            struct store *store = p->run->ops->store(p->run, node, 0);

            while (store_tidy_is_wanted(store)) {
                store_tidy(store);
            }
        }
    }
}

/* ---- clients ---- */

static void send_uses(struct play *p, struct process *g, size_t n, size_t key_len)
{
    char key[LONG_KEY + 1];

    for (; n > 0 && g->awaited_n < AWAITED_MAX && p->uses_n < RECORDING_USES_MAX; n--) {
        const bool is_bank = prng_chance(&p->prng, 1, 4);
        const size_t len =
            (size_t)snprintf(key, sizeof(key), "%s:%zu", is_bank ? "bank" : "card", p->uses_n);
        const struct bytes words[] = {word_of(prng_chance(&p->prng, 1, 8) ? "del" : "get"),
                                      {(const uint8_t *)key, greater(len, key_len)}};

        memset(key + len, 'x', sizeof(key) - len);
        proxy_command(g->proxy, words, 2);
        p->is_bank[p->uses_n] = is_bank;
        p->uses[p->uses_n] = (struct recording_use){.process = (uint8_t)(g - p->processes),
                                                    .is_recorded = names(g->policy, is_bank),
                                                    .sent_unix_ms = unix_ms(p)};
        g->awaited[g->awaited_n++] = p->uses_n++;
        p->result->ops_n++;
    }
    proxy_send(g->proxy, 0);
}

static void send_refusals(struct process *g)
{
    char key[LONG_KEY] = "card:";
    const struct bytes words[] = {
        word_of("mget"), word_of("secret"), {(const uint8_t *)key, sizeof(key)}};

    while (g->awaited_n < AWAITED_MAX / 2) {
        proxy_command(g->proxy, words, 3);
        g->awaited[g->awaited_n++] = NO_USE;
    }
    proxy_send(g->proxy, 0);
}

/* Sets or deletes some fillers through the helper. Returns false if that was refused. */
static bool change_fillers(struct play *p, size_t first, size_t value_len)
{
    bool is_done = true;

    for (size_t i = first; i < first + FILL_AT_ONCE; i++) {
        char key[32];
        const int len = snprintf(key, sizeof(key), "fill:%zu", i);
        const struct bytes words[] = {word_of(value_len == 0 ? "del" : "set"),
                                      {(const uint8_t *)key, (size_t)len},
                                      {p->filler, value_len}};

        proxy_command(p->helper, words, value_len == 0 ? 2 : 3);
        proxy_send(p->helper, i - first);
    }
    for (size_t i = 0; i < FILL_AT_ONCE; i++) {
        while (buffer_length(proxy_replies(p->helper, i)) == 0) {
            pass(p, 5);
        }
        is_done &= !word_has_prefix(buffer_bytes(proxy_replies(p->helper, i)), word_of("-"));
        proxy_drop_replies(p->helper, i);
    }
    return is_done;
}

static void fill_store(struct play *p)
{
    for (size_t len = sizeof(p->filler); len > 100; len /= 8) {
        do {
            p->fillers_n += FILL_AT_ONCE;
        } while (change_fillers(p, p->fillers_n - FILL_AT_ONCE, len));
    }
}

static void make_room(struct play *p)
{
    for (size_t first = 0; first < p->fillers_n; first += FILL_AT_ONCE) {
        (void)change_fillers(p, first, 0);
    }
    p->fillers_n = 0;
}

/* ---- faults ---- */

/* Returns NULL if none serves and none can start. */
static struct process *pick_process(struct play *p)
{
    struct process *serving[RECORDING_PROCESSES];
    size_t n = 0;

    for (struct process *g = p->processes; g < p->processes + p->born_n; g++) {
        if (g->state == PROCESS_SERVING) {
            serving[n++] = g;
        }
    }
    if (n < LIVE_MAX && p->born_n < RECORDING_PROCESSES &&
        (n == 0 || prng_chance(&p->prng, 1, 12))) {
        start_process(p);
        return &p->processes[p->born_n - 1];
    }
    return n == 0 ? NULL : serving[prng_below(&p->prng, n)];
}

/* Waits for the first replies, so that the gateway ends before it can have written their events. */
static void serve_and_crash(struct play *p, struct process *g)
{
    const uint64_t until_ns = p->run->world.now_ns + 2000 * MS;
    size_t awaited_n;

    send_uses(p, g, 2, 0);
    awaited_n = g->awaited_n;
    trips_wake_at(p->trips, until_ns);
    while (g->awaited_n == awaited_n && p->run->world.now_ns < until_ns) {
        trips_step(p->trips);
    }
    end_process(p, g);
}

static void toggle_log(struct play *p, struct process *g)
{
    const enum policy policy = p->policy;

    p->policy = POLICY_OFF;
    follow_policy(p, g);
    pass(p, PICK(&p->prng, 0, 1, 2, 4));
    p->policy = policy;
    follow_policy(p, g);
}

static void pause_process(struct play *p, struct process *g)
{
    const uint64_t ms = PICK(&p->prng, 500, 5000, 50000);

    proxy_pause(g->proxy, p->run->world.now_ns + ms * MS);
    pass(p, ms);
}

static void act(struct play *p)
{
    struct process *g = pick_process(p);
    const uint64_t lot = prng_below(&p->prng, 40);
    bool may_crash = true;

    if (g == NULL) {
        return;
    }
    if (lot < 2 && p->fillers_n == 0) {
        fill_store(p);
    } else if (lot == 2) {
        make_room(p);
    } else if (lot == 3) {
        p->policy = (enum policy)PICK(&p->prng, POLICY_OFF, POLICY_CARDS, POLICY_CARDS_AND_BANKS);
    } else if (lot < 8 || (g->policy == POLICY_OFF && lot < 20)) {
        p->policy = p->policy == POLICY_OFF && lot >= 6 ? POLICY_CARDS : p->policy;
        follow_policy(p, g);
    } else if (lot < 10) {
        toggle_log(p, g);
    } else if (lot == 10) {
        pause_process(p, g);
    } else if (lot == 11) {
        proxy_cut(g->proxy, (uint32_t)PICK(&p->prng, 1, 3, 7),
                  p->run->world.now_ns + PICK(&p->prng, 100, 3000, 8000) * MS);
    } else if (lot == 12) {
        send_uses(p, g, 3, 0);
        g->state = PROCESS_STOPPING;
    } else if (lot < 15) {
        send_refusals(g);
    } else if (lot < 21) {
        send_uses(p, g, PICK(&p->prng, 20, 100), LONG_KEY);
    } else {
        send_uses(p, g, PICK(&p->prng, 1, 5), 0);
        may_crash = prng_chance(&p->prng, 1, 4);
    }
    if (may_crash && g->state == PROCESS_SERVING && prng_chance(&p->prng, 1, lot < 11 ? 4 : 8)) {
        serve_and_crash(p, g);
    }
    pass(p, PICK(&p->prng, 1, 10, 150, 150, 1000, 3000));
}

/* ---- audits ---- */

static void on_block(struct scan *s, const struct scan_entry *entry)
{
    uint64_t position;

    (void)s;
    CHECK(log_key_position(entry->key, &position));
    reach_mark("logged access");
    log_reader_take(&playing->judge.reader, position, entry->value);
}

static void on_scan_ended(struct scan *s, enum avo_status status)
{
    (void)s;
    playing->is_scanning = false;
    playing->scan_status = status;
}

/* Whether the log has its events, or has not heard of it for so long that a reader shows a gap. */
static bool has_settled(const struct play *p, const struct process *g)
{
    const uint64_t heard_ms = is_running(g) ? g->writer.written_block_ms : g->ended_ms;

    if (is_running(g) && (g->awaited_n > 0 || g->state == PROCESS_STOPPING)) {
        return false;
    }
    if (is_running(g) && buffer_length(&g->writer.log.queue) == 0) {
        return true;
    }
    return now_ms(p) > heard_ms + LOG_SILENCE_MS && !(is_running(g) && p->is_reserved);
}

static void settle(struct play *p)
{
    const uint64_t until_ms = now_ms(p) + SETTLE_MS_MAX;
    const struct process *g, *end = p->processes + p->born_n;
    char why[sizeof(p->result->why)];

    do {
        pass(p, 1000);
        for (g = p->processes; g < end && has_settled(p, g); g++) {
        }
    } while (g < end && now_ms(p) < until_ms);
    if (g < end) {
        (void)snprintf(why, sizeof(why), "gateway %s owes %zu replies and %zu bytes of events: %s",
                       g->name, g->awaited_n, buffer_length(&g->writer.log.queue),
                       avo_status_text(g->writer.failure));
        fail(p, VERDICT_NOT_LIVE, why);
    }
}

/* The gateways stand still meanwhile, so that one scan sees the whole log. */
static void read_log(struct play *p)
{
    uint8_t start[LOG_KEY_LEN], end[LOG_KEY_LEN];

    for (struct process *g = p->processes; g < p->processes + p->born_n; g++) {
        if (is_running(g)) {
            proxy_pause(g->proxy, p->run->world.now_ns + 1000 * MS);
        }
    }
    trips_pass(p->trips, 100 * MS);
    recording_judge_begin(&p->judge);
    p->scan = (struct scan){.options = {.start = log_key(0, start).p,
                                        .start_len = LOG_KEY_LEN,
                                        .end = log_key(UINT64_MAX, end).p,
                                        .end_len = LOG_KEY_LEN,
                                        .flags = AVO_SCAN_VALUES},
                            .is_of_command = true,
                            .found = on_block,
                            .done = on_scan_ended};
    p->is_scanning = true;
    proxy_send(p->helper, 0);
    scan_start(&p->scan, user_of(p->helper)->engine, &user_of(p->helper)->user);
    while (p->is_scanning) {
        trips_pass(p->trips, 5 * MS);
    }
}

static void audit(struct play *p)
{
    /* The share's capacity, its income, and the last summaries before each stop (LOG-10). */
    uint64_t refusal_bytes_max = LOG_BYTES / 64 + now_ms(p) / 250 + UINT64_C(50) * PHASES * ACTIONS;
    uint64_t entitled_bytes = 0;

    settle(p);
    read_log(p);
    for (const struct process *g = p->processes; g < p->processes + p->born_n; g++) {
        entitled_bytes = greater(entitled_bytes, g->writer.log.entitled_bytes);
    }
    refusal_bytes_max += entitled_bytes / 8 + SETTLE_MS_MAX / 250;
    if (p->scan_status != AVO_NOT_FOUND) {
        fail(p, VERDICT_NOT_LIVE, "the log cannot be read");
    } else if (!recording_judge_end(&p->judge, p->uses, p->uses_n, unix_ms(p), refusal_bytes_max)) {
        fail(p, VERDICT_WRONG, p->judge.why);
    }
    pass(p, 1000);
}

/* ---- the run ---- */

static void open_cluster(struct play *p, const struct run_spec *spec)
{
    const uint64_t reserve = store_log_reserve_for(LOG_BYTES);
    struct swarm s = trips_swarm(3, PICK(&p->prng, MS / 5, MS, 2 * MS));

    p->config = (struct proxy_config){.habits.timeout_ms = 3000,
                                      .sessions_n = FILL_AT_ONCE,
                                      .plants = spec->client_plants,
                                      .seed = TRIPS_CLIENTS_MAX * spec->seed,
                                      .never_forwards = true};
    s.clients_n = RECORDING_PROCESSES + 1;
    s.has_access_log = true;
    s.value_limit = VALUE_LIMIT;
    s.spare_bytes = MEMORY / 2 + (4 << 20); /* As in a node, there is a span for each class. */
    s.arena_bytes = MEMORY + s.spare_bytes;
    s.heap_bytes = 16 << 20;
    s.client_heap_bytes = 4 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.true_clocks_n = 3;
    s.collect_ns = 2000 * MS;
    s.in_flight_max = 512;
    p->trips = trips_open_planted(&s, spec->seed, spec->plants);
    p->run = trips_run(p->trips);
    p->helper = trips_gateway(p->trips, RECORDING_PROCESSES, p->config);
    p->config.sessions_n = 1;
    p->is_reserved = prng_chance(&p->prng, 1, 2);
    for (uint8_t node = 0; p->is_reserved && node < s.hosts_n; node++) {
        store_reserve_for_log(p->run->ops->store(p->run, node, 0), reserve, reserve);
    }
}

void recording_play(const struct run_spec *spec, struct run_result *ret)
{
    struct play *p = playing = zeroed(1, sizeof(*p));

    *ret = (struct run_result){0};
    p->result = ret;
    p->prng.state = spec->seed ^ 0x6c6f67;
    p->allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    p->policy = POLICY_CARDS;
    open_cluster(p, spec);
    for (int phase = 0; phase < PHASES && ret->verdict == VERDICT_HELD; phase++) {
        for (int i = 0; i < ACTIONS; i++) {
            act(p);
        }
        audit(p);
    }
    ret->hash = trace_hash(&p->run->trace);
    ret->events = p->run->trace.events;
    ret->virtual_ns = p->run->world.now_ns;
    for (struct process *g = p->processes; g < p->processes + p->born_n; g++) {
        if (is_running(g)) {
            end_process(p, g);
        }
    }
    trips_close(p->trips);
    playing = NULL;
    free(p);
}
