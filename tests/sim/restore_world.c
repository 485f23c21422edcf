// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/restore_world.h"

#include "client/calls.h"
#include "client/snapshot/snapshot_reader.h"
#include "client/txn/txn.h"
#include "gateway/resp/word.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"

#include <stdcountof.h>

static const uint64_t US = UINT64_C(1000), MS = UINT64_C(1000000);

enum { NODES = 5, PAGE_BYTES = 64, ELEMENT_BYTES = 24, TIMEOUT_MS = 300, HANG_MS = 60000 };

static const uint32_t list_lengths[WORLD_LISTS] = {2, 7, 8, 20, 24, 40};

void world_require(struct restore_world *w, bool holds, const char *violation)
{
    w->violation = holds || w->violation != NULL ? w->violation : violation;
}

/* ---- the Redis client ---- */

static struct bytes name_of(uint32_t number)
{
    return (struct bytes){(const uint8_t *)"ABCDEFstuvwxyz" + number, 1};
}

static void send_words(struct restore_world *w, const struct bytes *words, size_t n)
{
    proxy_command(w->gateway, words, n);
    proxy_send(w->gateway, 0);
    w->awaits_reply = true;
}

#define SEND(w, ...)                                                                               \
    send_words(w, (const struct bytes[]){__VA_ARGS__}, countof((const struct bytes[]){__VA_ARGS__}))

static void send_read(struct restore_world *w, uint32_t list)
{
    w->list = list;
    w->is_reading = true;
    SEND(w, word_of("lrange"), name_of(list), word_of("0"), word_of("-1"));
}

static void check_reply(struct restore_world *w, struct bytes reply)
{
    const uint32_t length = list_lengths[w->list];
    struct resp_token head, element;
    uint32_t first = 0;

    CHECK(resp_take_token(&reply, &head));
    world_require(w, head.kind != '-' || !word_has_prefix(head.text, word_of("ERR")),
                  "a client meets an unreadable list");
    if (!w->is_reading || head.kind != '*' || head.number == 0) {
        return;
    }
    world_require(w, head.number == length, "a list has another length");
    for (uint32_t i = 0; resp_take_token(&reply, &element); i++) {
        first = i == 0 ? element.text.p[0] : first;
        world_require(w, element.text.p[0] == (first + i) % length, "a list has wrong elements");
    }
    w->whole_n++;
}

static void step(struct restore_world *w)
{
    struct buffer *replies = proxy_replies(w->gateway, 0);
    struct bytes rest, reply;

    if (w->has_load && !w->awaits_reply) {
        const uint32_t list = (uint32_t)prng_below(&w->prng, WORLD_LISTS);

        if (prng_chance(&w->prng, 1, 2)) {
            send_read(w, list);
        } else {
            SEND(w, word_of("rpoplpush"), name_of(list), name_of(list));
        }
    }
    trips_step(w->trips);
    rest = buffer_bytes(replies);
    if (rest.n > 0 && resp_take_value(&rest, &reply)) {
        check_reply(w, reply);
        buffer_clear(replies);
        w->awaits_reply = w->is_reading = false;
    }
}

static void await_reply(struct restore_world *w)
{
    while (w->awaits_reply) {
        step(w);
    }
}

void world_pass(struct restore_world *w, uint64_t ms)
{
    trips_pass(w->trips, ms * MS);
}

void world_set_load(struct restore_world *w, bool has_load)
{
    w->has_load = false;
    await_reply(w);
    w->has_load = has_load;
}

void world_flush_all(struct restore_world *w)
{
    SEND(w, word_of("flushall"));
    await_reply(w);
}

uint32_t world_read_lists(struct restore_world *w)
{
    w->whole_n = 0;
    for (uint32_t list = 0; list < WORLD_LISTS; list++) {
        send_read(w, list);
        await_reply(w);
    }
    return w->whole_n;
}

static void write_list(struct restore_world *w, uint32_t list)
{
    struct reply *request = proxy_requests(w->gateway);

    reply_array(request, 3 + list_lengths[list]);
    reply_bulk(request, word_of("rpush"));
    reply_bulk(request, name_of(list));
    reply_bulk(request, word_of(WORLD_REMOVED_ELEMENT));
    for (uint32_t i = 0; i < list_lengths[list]; i++) {
        reply_bulk(request, (struct bytes){(uint8_t[ELEMENT_BYTES]){(uint8_t)i}, ELEMENT_BYTES});
    }
    proxy_send(w->gateway, 0);
    w->awaits_reply = true;
    await_reply(w);
    SEND(w, word_of("lpop"), name_of(list));
    await_reply(w);
}

void world_write_large_list(struct restore_world *w, uint32_t elements_n)
{
    static const uint8_t element[8 << 10];

    for (uint32_t i = 0; i < elements_n; i++) {
        SEND(w, word_of("rpush"), word_of("large"), {element, sizeof(element)});
        await_reply(w);
    }
}

/* ---- the tools ---- */

struct tool_client *world_enter(struct tool_process *p)
{
    p->system.now_ns = p->world->run->world.now_ns;
    sim_client_enter(&p->system);
    sim_client_follow(p->tool.client, p->world->run, p->end);
    return &p->tool;
}

static void wait_in_call(struct sim_client_system *system, uint64_t until_ns)
{
    struct tool_process *p = (struct tool_process *)system;
    struct restore_world *w = p->world;
    void (*interruption)(struct restore_world *) = p->interruption;

    replicas_flush(w->run, p->end);
    if (interruption != NULL && system->now_ns >= p->interrupt_at_ns) {
        p->interruption = NULL;
        interruption(w);
    } else {
        if (until_ns < w->run->world.heap[0].at_ns) {
            trips_wake_at(w->trips, until_ns);
        }
        step(w);
    }
    (void)world_enter(p);
}

struct snapshot_run {
    struct tool_process *process;
    struct snapshot_reader *reader;
    bool has_news;
};

static void on_view_answer(void *owner, uint32_t which, const struct core_completion *done)
{
    struct snapshot_run *s = owner;

    snapshot_reader_complete(s->reader, s->process->system.now_ns, which, done);
    s->has_news = true;
}

static bool submit_view(void *owner, const struct core_request *q, uint32_t which)
{
    const struct snapshot_run *s = owner;

    return client_call(s->process->tool.client, q, owner, on_view_answer, which) == AVO_OK;
}

static void await_views(struct snapshot_run *s)
{
    const uint64_t now_ns = s->process->system.now_ns;

    s->has_news = false;
    (void)snapshot_reader_tick(s->reader, now_ns);
    client_run(s->process->tool.client, &s->has_news, now_ns + MS);
}

bool world_try_snapshot(struct tool_process *p, struct record_spool *to)
{
    struct snapshot_run s = {.process = p};
    const struct snapshot_reader_config config = {.core = world_enter(p)->client->core,
                                                  .owner = &s,
                                                  .submit = submit_view,
                                                  .flags = VIEW_VALUES | VIEW_PREFIX,
                                                  .id = prng_u64(&p->world->prng),
                                                  .timeout_ms = HANG_MS,
                                                  .patience_ms = 5,
                                                  .page_bytes = 300};
    struct snapshot_key k;
    enum err err;

    s.reader = snapshot_reader_new(&config, p->system.now_ns);
    CHECK(s.reader != NULL);
    while ((err = snapshot_reader_next(s.reader, &k)) == OK || err == ERR_BUSY) {
        if (err == OK) {
            record_spool_append(
                to, &(struct stored_record){k.key, k.value, k.expires_ms, (enum avo_kind)k.kind});
        } else {
            await_views(&s);
        }
    }
    snapshot_reader_stop(s.reader);
    while (!snapshot_reader_is_idle(s.reader)) {
        await_views(&s);
    }
    snapshot_reader_free(s.reader);
    return err == ERR_NOT_FOUND;
}

void world_snapshot(struct tool_process *p, struct record_spool *to)
{
    for (int attempts = 1; !world_try_snapshot(p, to); attempts++) {
        CHECK(attempts < 3);
        record_spool_clear(to);
    }
}

/* ---- faults ---- */

static void await_health(struct restore_world *w)
{
    enum { LOOK_MS = 200 };
    uint64_t waited_ms = 0;

    do {
        CHECK((waited_ms += LOOK_MS) < HANG_MS);
        world_pass(w, LOOK_MS);
    } while (register_health(&replicas_of(w->run)->keeper.reg) != REGISTER_HEALTH_WHOLE);
    world_pass(w, LOOK_MS);
}

void world_cut_power(struct restore_world *w)
{
    power_cut(w->run, (uint8_t)prng_below(&w->prng, NODES));
    await_health(w);
}

void world_lose_groups(struct restore_world *w)
{
    struct replicas *c = replicas_of(w->run);
    const uint64_t survivor = prng_below(&w->prng, NODES);
    struct explain why;

    for (uint32_t host = 0; host < NODES; host++) {
        if (host != survivor) {
            process_end(w->run, c->runs[host], true);
        }
    }
    registrar_progress(w->run);
    CHECK(register_accept_loss(&c->keeper.reg, &why) == OK);
    registrar_progress(w->run);
    await_health(w);
}

/* ---- life ---- */

static void open_process(struct restore_world *w, struct tool_process *p, uint32_t client,
                         unsigned plants)
{
    *p = (struct tool_process){.system = {.now_ns = w->run->world.now_ns,
                                          .entropy = {prng_u64(&w->prng)},
                                          .wait = wait_in_call},
                               .world = w,
                               .end = trips_lend(w->trips, client)};
    sim_client_enter(&p->system);
    p->tool = (struct tool_client){.client = sim_client_open(w->run, p->end, TIMEOUT_MS),
                                   .retry_ms = HANG_MS,
                                   .txn_pages_max = 10,
                                   .lease_ms = WORLD_LEASE_MS,
                                   .plants = plants};
}

static struct swarm swarm_of(bool is_durable)
{
    struct swarm s = trips_swarm(NODES, 0);

    s.clients_n = 3;
    s.groups_n = 4;
    s.two_shards = s.dynamic = true;
    s.durable = is_durable;
    s.flush_ns = is_durable ? 1000 * MS : 0;
    s.true_clocks_n = NODES;
    s.delay_min_ns = 50 * US;
    s.delay_max_ns = 300 * US;
    s.value_limit = 16 << 10;
    s.heap_bytes = s.arena_bytes = s.client_heap_bytes = (size_t)16 << 20;
    s.in_flight_max = 2 * TOOL_BATCH_MAX;
    return s;
}

void world_open_lists(struct restore_world *w, uint64_t seed, bool is_durable, unsigned plants)
{
    const struct swarm swarm = swarm_of(is_durable);
    struct proxy_config gateway = {
        .habits.timeout_ms = 5000, .sessions_n = 1, .seed = seed, .page_bytes = PAGE_BYTES};

    *w = (struct restore_world){.trips = trips_open_planted(&swarm, seed, plants), .prng = {seed}};
    w->run = trips_run(w->trips);
    gateway.sweep_ms = prng_chance(&w->prng, 1, 2) ? 100 : 0;
    w->gateway = trips_gateway(w->trips, 0, gateway);
    open_process(w, &w->restorer, 1, plants);
    open_process(w, &w->checker, 2, plants);
    for (uint32_t i = 0; i < WORLD_STRINGS; i++) {
        SEND(w, word_of("set"), name_of(WORLD_LISTS + i), word_of("value"));
        await_reply(w);
    }
    for (uint32_t list = 0; list < WORLD_LISTS; list++) {
        write_list(w, list);
    }
}

void world_close_lists(struct restore_world *w)
{
    sim_client_close(w->restorer.tool.client);
    sim_client_close(w->checker.tool.client);
    trips_close(w->trips);
}
