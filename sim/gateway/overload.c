// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/overload.h"

#include "gateway/engine/admission.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

static const uint64_t MS = 1000000;

enum {
    CLIENTS = 400,
    SHORT_BURSTS = 4,
    BURSTS = 7,
    TIMEOUT_MS = 900,
    TURN_MS = 5,
    BURST_MS_MAX = 300000
};
enum { MEMORY = 4 << 20, VALUE_LIMIT = 64 << 10, LARGE_BYTES = 128 << 10 };
enum { PAGE_BYTES = 50000, FILE_BYTES = 300000, FIELDS = 40, FIELD_BYTES = 1000 };
/* The constant part of the bound, for these sizes: the caches, and the commands that overdraw. */
enum { MARGIN_BYTES = 3 << 20, BYTES_PER_CLIENT = 3 * SMALL_BYTES };

/* In a command C is the client's own counter, K another key of its own, and P, F and E are values
 * of PAGE_BYTES, FILE_BYTES and FIELD_BYTES. The reply is a string of this length, or an array of
 * so many values. */
static const struct form {
    const char *text;
    char kind;
    int64_t size;
} FORMS[] = {
    {"hincrby C n 1", ':', 0},
    {"get page", '$', PAGE_BYTES},
    {"get file", '$', FILE_BYTES},
    {"getrange file 1000 100999", '$', 100000},
    {"mget page page2", '*', 2},
    {"hvals hash", '*', FIELDS},
    {"set upload P", '+', 0},
    {"set K F", '+', 0},
    {"keys fil*", '*', 1},
    {"eval return(redis.call('hincrby',KEYS[1],'n',1)) 2 C page", ':', 0},
};

struct client {
    const struct form *form;
    struct reply request; /* what it has yet to send */
    struct buffer reply;
    uint32_t awaited_n;
    size_t bytes_per_turn;
    uint64_t sent_ns;
    int64_t counter, doubts_n; /* The latter counts writes since then that may have happened. */
    bool has_failed;           /* in this burst */
};

struct play {
    struct trips *trips;
    struct run *run;
    struct run_result *result;
    struct prng prng;
    struct proxy *gateway;
    struct gateway_options options;
    struct allocator allocator;
    struct memory memory;
    uint64_t stalls_left; /* of the gateway, in this burst */
    bool has_stalled;
    struct client clients[CLIENTS];
    uint8_t filler[FILE_BYTES];
};

static bool has_failed(const struct play *p)
{
    return p->result->verdict != VERDICT_HELD;
}

__attribute__((format(printf, 2, 3))) static void fail(struct play *p, const char *format, ...)
{
    va_list arguments;

    if (!has_failed(p)) {
        p->result->verdict = VERDICT_WRONG;
        va_start(arguments, format);
        (void)vsnprintf(p->result->why, sizeof(p->result->why), format, arguments);
        va_end(arguments);
    }
}

/* ---- clients ---- */

static void request(struct play *p, size_t index, const struct form *form)
{
    struct client *c = &p->clients[index];
    char text[80], counter[16], key[16], *place = NULL;
    struct bytes words[6];
    size_t n = 0;

    (void)snprintf(text, sizeof(text), "%s", form->text);
    (void)snprintf(counter, sizeof(counter), "counter%zu", index);
    (void)snprintf(key, sizeof(key), "own%zu", index % 16);
    for (char *w = strtok_r(text, " ", &place); w != NULL; w = strtok_r(NULL, " ", &place)) {
        words[n] = word_of(w);
        if (*w == 'P' || *w == 'F') {
            words[n] = (struct bytes){p->filler, *w == 'P' ? PAGE_BYTES : FILE_BYTES};
        } else if (*w == 'C' || *w == 'K') {
            words[n] = word_of(*w == 'C' ? counter : key);
        } else if (*w == 'E') {
            words[n] = (struct bytes){p->filler, FIELD_BYTES};
        }
        n++;
    }
    reply_array(&c->request, n);
    for (size_t i = 0; i < n; i++) {
        reply_bulk(&c->request, words[i]);
    }
    c->form = form;
    c->awaited_n++;
    c->sent_ns = p->run->world.now_ns;
    p->result->ops_n++;
}

static void judge_error(struct play *p, struct client *c, struct bytes error)
{
    const uint64_t waited_ms = (p->run->world.now_ns - c->sent_ns) / MS;
    /* CLI-44: a stall can interrupt a long write or a transaction. */
    const bool is_interruptible = word_has_prefix(word_of(c->form->text), word_of("set ")) ||
                                  word_has_prefix(word_of(c->form->text), word_of("eval "));
    const bool follows_failure =
        c->has_failed && word_has_prefix(error, word_of("UNAVAILABLE An earlier command"));

    p->result->failed_n++;
    c->has_failed = true;
    if (p->has_stalled && is_interruptible && word_has_prefix(error, word_of("INDETERMINATE"))) {
        c->doubts_n++;
    } else if (!follows_failure && (!word_has_prefix(error, word_of("OVERLOADED")) ||
                                    waited_ms < p->options.queue_timeout_ms)) {
        fail(p, "after %llu ms, '%s' was answered %.*s", (unsigned long long)waited_ms,
             c->form->text, (int)error.n, error.p);
    }
}

static void judge_reply(struct play *p, struct client *c, struct bytes reply)
{
    const struct resp_token t = resp_first(reply);
    const int64_t size = t.kind == '$' ? (int64_t)t.text.n : t.number;

    if (t.kind == '-') {
        judge_error(p, c, t.text);
    } else if (t.kind != c->form->kind || (c->form->size != 0 && size != c->form->size)) {
        fail(p, "'%s' got a reply of kind %c and size %lld", c->form->text, t.kind,
             (long long)size);
    } else if (t.kind == '$' && memchr(t.text.p, 0, t.text.n) != NULL) {
        fail(p, "'%s' got a string with a hole", c->form->text);
    } else if (strchr(c->form->text, 'C') != NULL) {
        if (size <= c->counter || size > c->counter + 1 + c->doubts_n) {
            fail(p, "a counter has gone from %lld to %lld", (long long)c->counter, (long long)size);
        }
        c->counter = size;
        c->doubts_n = 0;
    }
}

/* Sends and reads as much as its link carries in a turn. Returns whether it waits for a reply. */
static bool serve_client(struct play *p, size_t index)
{
    struct client *c = &p->clients[index];
    struct bytes unsent = buffer_bytes(&c->request.buffer), rest, reply;

    if (c->awaited_n == 0) {
        return false;
    }
    unsent.n = unsent.n < c->bytes_per_turn ? unsent.n : c->bytes_per_turn;
    buffer_drop(&c->request.buffer, proxy_offer(p->gateway, index, unsent));
    if (proxy_read(p->gateway, index, &c->reply, c->bytes_per_turn) == 0) {
        if (proxy_has_closed(p->gateway, index)) {
            fail(p, "a connection was closed during '%s'", c->form->text);
        }
        return true;
    }
    for (rest = buffer_bytes(&c->reply); resp_take_value(&rest, &reply); c->awaited_n--) {
        judge_reply(p, c, reply);
    }
    buffer_drop(&c->reply, buffer_length(&c->reply) - rest.n);
    return c->awaited_n > 0;
}

/* ---- bursts ---- */

static void check_memory(struct play *p)
{
    const size_t used = proxy_memory_used(p->gateway);

    if (used > MEMORY / 4 * 5 + MARGIN_BYTES + CLIENTS * BYTES_PER_CLIENT) {
        fail(p, "the gateway uses %zu KiB, with a limit of %d", used >> 10, MEMORY >> 10);
    }
}

static void draw_stall(struct play *p)
{
    uint64_t ns;

    if (p->stalls_left == 0 || !prng_chance(&p->prng, 1, 3)) {
        return;
    }
    p->stalls_left--;
    p->has_stalled = true;
    ns = PICK(&p->prng, 700, 1500, 3000) * MS;
    if (prng_chance(&p->prng, 1, 2)) {
        proxy_stall(p->gateway, ns);
    } else {
        proxy_pause(p->gateway, p->run->world.now_ns + ns);
    }
}

static void await_replies(struct play *p)
{
    const uint64_t until_ns = p->run->world.now_ns + BURST_MS_MAX * MS;

    for (bool is_waiting = true; is_waiting && !has_failed(p);) {
        trips_pass(p->trips, TURN_MS * MS);
        check_memory(p);
        if (p->run->world.now_ns > until_ns) {
            fail(p, "a burst does not end");
        }
        if (proxy_paused_until(p->gateway) > p->run->world.now_ns + TURN_MS * MS) {
            continue;
        }
        draw_stall(p);
        is_waiting = false;
        for (size_t i = 0; i < CLIENTS; i++) {
            is_waiting |= serve_client(p, i);
        }
    }
}

/* A burst has two of the first `forms_n` forms. */
static void play_burst(struct play *p, size_t forms_n)
{
    const struct form *forms[] = {&FORMS[prng_below(&p->prng, forms_n)],
                                  &FORMS[prng_below(&p->prng, forms_n)]};
    const uint64_t second_share = PICK(&p->prng, 0, 1, 5);

    p->has_stalled = false;
    p->stalls_left = PICK(&p->prng, 0, 1, 2);
    for (size_t i = 0; i < CLIENTS; i++) {
        const struct form *form = forms[prng_chance(&p->prng, (uint32_t)second_share, 10)];
        const bool is_heavy = form->size == FILE_BYTES || strchr(form->text, 'F') != NULL;

        p->clients[i].has_failed = false;
        p->clients[i].bytes_per_turn = PICK(&p->prng, 2000, 20000, 1000000);
        for (uint64_t n = is_heavy ? i % 4 == 0 : PICK(&p->prng, 1, 1, 1, 3); n > 0; n--) {
            request(p, i, form);
        }
    }
    await_replies(p);
}

static void fill_store(struct play *p)
{
    static const struct form writes[] = {
        {"set page P", '+', 0}, {"set page2 P", '+', 0}, {"set file F", '+', 0}};
    char text[32];
    const struct form field = {text, ':', 1};

    p->clients[0].bytes_per_turn = FILE_BYTES;
    for (size_t i = 0; i < countof(writes); i++) {
        request(p, 0, &writes[i]);
    }
    await_replies(p);
    for (int i = 0; i < FIELDS; i++) {
        (void)snprintf(text, sizeof(text), "hset hash %d E", i);
        request(p, 0, &field);
    }
    await_replies(p);
}

static void open_cluster(struct play *p, const struct run_spec *spec)
{
    struct swarm s = trips_swarm(3, PICK(&p->prng, MS / 5, MS, 2 * MS));
    const struct proxy_config config = {.habits.timeout_ms = TIMEOUT_MS,
                                        .sessions_n = CLIENTS,
                                        .plants = spec->client_plants,
                                        .seed = spec->seed,
                                        .sweep_ms = 1000,
                                        .large_bytes = LARGE_BYTES,
                                        .memory_max = MEMORY,
                                        .options = &p->options,
                                        .request_us = (uint32_t)PICK(&p->prng, 0, 100, 400)};

    s.value_limit = VALUE_LIMIT;
    s.arena_bytes = 256 << 20;
    s.heap_bytes = s.client_heap_bytes = 64 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.true_clocks_n = 3;
    s.in_flight_max = 2048;
    s.zones.of_client[0] = 0;
    /* Without staged commits, a counter takes a conditional write. */
    s.intent_clients = prng_chance(&p->prng, 1, 3) ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    p->trips = trips_open_planted(&s, spec->seed, spec->plants);
    p->run = trips_run(p->trips);
    core_plant(replicas_of(p->run)->ends[FIRST_CLIENT].core, spec->client_plants);
    p->gateway = trips_gateway(p->trips, 0, config);
}

void overload_play(const struct run_spec *spec, struct run_result *ret)
{
    struct play *p = zeroed(1, sizeof(*p));

    *ret = (struct run_result){0};
    p->result = ret;
    p->prng.state = spec->seed ^ 0x6f766572;
    p->options = gateway_defaults;
    p->allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    p->memory = (struct memory){.allocator = &p->allocator, .limit = SIZE_MAX};
    memset(p->filler, 'x', sizeof(p->filler));
    for (struct client *c = p->clients; c < p->clients + CLIENTS; c++) {
        c->request.buffer.memory = c->reply.memory = &p->memory;
    }
    open_cluster(p, spec);
    fill_store(p);
    p->options.queue_timeout_ms = (uint32_t)PICK(&p->prng, 1000, 60000, 60000);
    for (int i = 0; i < BURSTS && !has_failed(p); i++) {
        /* Short writes cost little, and a stall has to meet them at the right moment. */
        play_burst(p, i < SHORT_BURSTS ? 1 : countof(FORMS));
    }
    if (engine_used_memory(proxy_engine(p->gateway)) > MEMORY / 16) {
        fail(p, "memory is still in use after the bursts");
    }
    ret->hash = trace_hash(&p->run->trace);
    ret->events = p->run->trace.events;
    ret->virtual_ns = p->run->world.now_ns;
    for (struct client *c = p->clients; c < p->clients + CLIENTS; c++) {
        buffer_clear(&c->request.buffer);
        buffer_clear(&c->reply);
    }
    trips_close(p->trips);
    free(p);
}
