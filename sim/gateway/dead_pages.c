// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/dead_pages.h"

#include "common/check.h"
#include "gateway/resp/word.h"
#include "sim/gateway/dead_pages_internal.h"
#include "sim/pick.h"
#include "sim/redis/resp.h"
#include "trusted/store/store.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

static const uint64_t MS = 1000000;

/* In a command K is the key, E an element, N its number, O its offset in a string, and F a long
 * string. */
static const struct object_commands {
    const char *add, *remove, *read;
    bool removes_oldest;
} TYPES[] = {
    {"hset K N E", "hdel K N", "hvals K", false},
    {"sadd K E", "srem K E", "smembers K", false},
    {"zadd K N E", "zrem K E", "zrange K 0 -1", false},
    {"rpush K E", "lpop K", "lrange K 0 -1", true},
    {"xadd K N field E", "xdel K N", "xrange K - +", false},
    {"setrange K O E", NULL, "get K", false},
};

/* ---- time and commands ---- */

/* A shard compacts its store between its polls. */
static void step(struct play *p)
{
    trips_step(p->trips);
    for (uint8_t host = 0; host < p->run->swarm.hosts_n; host++) {
        struct store *store = p->run->ops->store(p->run, host, 0);

        if (store_tidy_is_wanted(store)) {
            store_tidy(store);
        }
    }
}

static uint64_t in_ms(const struct play *p, uint64_t ms)
{
    return p->run->world.now_ns + ms * MS;
}

static void pass(struct play *p, uint64_t ms)
{
    const uint64_t until_ns = in_ms(p, ms);

    trips_wake_at(p->trips, until_ns);
    while (p->run->world.now_ns < until_ns) {
        step(p);
    }
}

/* Adds a command to the gateway's next write. It is about the element at this index. */
static void compose(struct play *p, struct proxy *gateway, const char *form, uint32_t index)
{
    char text[40], number[12], offset[12], *place = NULL;
    struct bytes words[5];
    size_t n = 0;

    (void)snprintf(text, sizeof(text), "%s", form);
    (void)snprintf(number, sizeof(number), "%u", p->live[index]);
    (void)snprintf(offset, sizeof(offset), "%u", index * p->element_bytes);
    memset(p->room, '.', p->element_bytes);
    (void)snprintf((char *)p->room, sizeof(p->room), "<%05u>", p->live[index]);
    for (char *w = strtok_r(text, " ", &place); w != NULL; w = strtok_r(NULL, " ", &place)) {
        words[n++] = *w == 'E'   ? (struct bytes){p->room, p->element_bytes}
                     : *w == 'F' ? (struct bytes){p->room + ELEMENT_BYTES_MAX, FILLER_BYTES}
                     : *w == 'K' ? word_of(p->key)
                     : *w == 'N' ? word_of(number)
                                 : word_of(*w == 'O' ? offset : w);
    }
    proxy_command(gateway, words, n);
}

static void queue(struct play *p, const char *form, uint32_t index)
{
    compose(p, p->writer, form, index);
    p->awaited_n++;
    p->result->ops_n++;
}

/* Sends the queued commands, and returns the number in the last reply. None may fail. */
static int64_t flush(struct play *p)
{
    struct buffer *replies = proxy_replies(p->writer, 0);
    int64_t number = 0;

    proxy_send(p->writer, 0);
    while (p->awaited_n > 0) {
        struct bytes rest = buffer_bytes(replies), reply;

        if (!resp_take_value(&rest, &reply)) {
            step(p);
            continue;
        }
        if (reply.p[0] == '-') {
            play_fail(p, "a write was answered %.*s", (int)reply.n - 3, reply.p + 1);
        }
        number = resp_first(reply).number;
        buffer_drop(replies, reply.n);
        p->awaited_n--;
    }
    do {
        p->writer = p->gateways[prng_below(&p->prng, GATEWAYS)];
    } while (p->writer == NULL);
    return number;
}

/* ---- writers ---- */

static void put_element(struct play *p, uint32_t index)
{
    CHECK(p->made_n + 1 < ELEMENTS_MAX);
    p->live[index] = ++p->made_n;
    queue(p, p->type->add, index);
}

static void note_size(struct play *p, uint32_t n)
{
    p->live_n = n;
    for (struct reader_state *r = p->readers; r < p->readers + READERS; r++) {
        r->fewest_n = n < r->fewest_n ? n : r->fewest_n;
    }
}

static void remove_element(struct play *p)
{
    const uint32_t index = p->type->removes_oldest ? 0 : (uint32_t)prng_below(&p->prng, p->live_n);

    queue(p, p->type->remove, index);
    p->removed_at[p->live[index]] = p->made_n;
    memmove(&p->live[index], &p->live[index + 1], (p->live_n - index - 1) * sizeof(p->live[0]));
    note_size(p, p->live_n - 1);
}

static void replace_element(struct play *p)
{
    if (p->type->remove == NULL) {
        const uint32_t index = (uint32_t)prng_below(&p->prng, p->live_n);

        p->removed_at[p->live[index]] = p->made_n;
        put_element(p, index);
    } else {
        remove_element(p);
        put_element(p, p->live_n++);
    }
}

static void end_pipeline(struct play *p, bool is_last)
{
    if (is_last || prng_chance(&p->prng, p->awaited_n, PIPELINE)) {
        (void)flush(p);
        if (p->stored_bytes != 0) {
            play_check_memory(p, COMMIT_BYTES);
        }
    }
}

static void grow(struct play *p)
{
    while (p->live_n < p->full_n && !has_failed(p)) {
        put_element(p, p->live_n++);
        end_pipeline(p, p->live_n == p->full_n);
    }
}

static void churn(struct play *p)
{
    for (uint64_t n = p->full_n * PICK(&p->prng, 1, 4, 8) / 4; n > 0 && !has_failed(p); n--) {
        replace_element(p);
        end_pipeline(p, n == 1);
    }
}

/* The object stays above the size from which writers look for readers (OBJ-15). */
static void shrink_and_grow(struct play *p)
{
    while (p->type->remove != NULL && p->live_n > p->full_n / 4 && !has_failed(p)) {
        remove_element(p);
        end_pipeline(p, p->live_n == p->full_n / 4);
    }
    grow(p);
}

/* The key is about to go. Its readers first get time to begin. */
static void leave_old_pages(struct play *p)
{
    pass(p, 200);
    play_allow_old_id(p);
    p->expects_new_id = true;
}

static void delete_and_grow(struct play *p)
{
    leave_old_pages(p);
    queue(p, "del K", 0);
    (void)flush(p);
    for (uint32_t i = 0; i < p->live_n; i++) {
        p->removed_at[p->live[i]] = p->made_n;
    }
    p->live_n = 0;
    grow(p);
}

/* Each name is used once, so that the pages of the copy can be told from older ones. */
static void rename_object(struct play *p)
{
    char form[20];

    leave_old_pages(p);
    (void)snprintf(form, sizeof(form), "rename K %c", p->key[0] + 1);
    queue(p, form, 0);
    (void)flush(p);
    p->key[0]++;
    play_check_copy(p);
}

/* ---- readers ---- */

/* The first gateway has no reader, and never dies. */
static struct proxy **gateway_of(struct play *p, size_t reader)
{
    return &p->gateways[1 + reader % (GATEWAYS - 1)];
}

/* Its client seems to be behind already, so the reply stalls at its first part. */
static void begin_read(struct play *p, size_t reader)
{
    struct proxy *gateway = *gateway_of(p, reader);

    p->readers[reader] = (struct reader_state){play_allow_reader(p), p->live_n};
    memset(buffer_extend(proxy_replies(gateway, 1 + reader), UNSENT_BYTES), 0, UNSENT_BYTES);
    compose(p, gateway, p->type->read, 0);
    proxy_send(gateway, 1 + reader);
}

static void finish_read(struct play *p, size_t reader)
{
    struct proxy *gateway = *gateway_of(p, reader);
    struct allocator allocator = {.take = malloc, .give = free, .limit = SIZE_MAX};
    struct memory memory = {.allocator = &allocator, .limit = SIZE_MAX};
    struct buffer all = {.memory = &memory};
    struct bytes rest, reply;
    bool is_whole = false, is_cut = false;

    for (const uint64_t until_ns = in_ms(p, 10000);
         !is_whole && !is_cut && p->run->world.now_ns < until_ns;) {
        buffer_append(&all, buffer_bytes(proxy_replies(gateway, 1 + reader)));
        proxy_drop_replies(gateway, 1 + reader);
        CHECK(bytes_slice(buffer_bytes(&all), UNSENT_BYTES, buffer_length(&all) - UNSENT_BYTES,
                          &rest));
        is_whole = resp_take_value(&rest, &reply);
        is_cut = proxy_reconnect(gateway, 1 + reader);
        pass(p, 20);
    }
    if (is_whole) {
        play_check_reply(p, &p->readers[reader], reply);
    } else if (!is_cut || !p->is_tight) {
        play_fail(p, "a reply %s", is_cut ? "was cut off although there is room" : "does not end");
    }
    p->result->failed_n += !is_whole;
    buffer_clear(&all);
    p->readers[reader].pin->until_ns = in_ms(p, FREED_WITHIN_MS);
    p->readers[reader].pin = NULL;
}

static void kill_gateway_of(struct play *p, size_t reader)
{
    struct proxy **gateway = gateway_of(p, reader);

    for (size_t i = 0; i < READERS; i++) {
        if (gateway_of(p, i) == gateway && p->readers[i].pin != NULL) {
            /* Another reader drops it from the list with its next renewal. */
            p->readers[i].pin->until_ns =
                in_ms(p, ENGINE_LEASE_MS_DEFAULT * 6 / 5 + FREED_WITHIN_MS);
            p->readers[i].pin = NULL;
        }
    }
    trips_kill_gateway(p->trips, (uint32_t)(gateway - p->gateways));
    *gateway = NULL;
    p->has_lost_gateway = true;
    p->writer = p->gateways[0];
}

static void change_readers(struct play *p)
{
    const size_t reader = prng_below(&p->prng, READERS);

    if (*gateway_of(p, reader) == NULL) {
        return;
    }
    if (p->readers[reader].pin == NULL) {
        begin_read(p, reader);
    } else if (prng_chance(&p->prng, 1, 4)) {
        kill_gateway_of(p, reader);
    } else {
        finish_read(p, reader);
    }
}

/* ---- a run ---- */

static void open_cluster(struct play *p, const struct run_spec *spec)
{
    struct swarm s = trips_swarm(3, PICK(&p->prng, MS / 5, MS, 2 * MS));
    const struct proxy_config config = {.habits.timeout_ms = 5000,
                                        .sessions_n = 1 + READERS,
                                        .plants = spec->client_plants,
                                        .seed = GATEWAYS * spec->seed,
                                        .sweep_ms = SWEEP_MS,
                                        .large_bytes = LARGE_BYTES};

    s.clients_n = GATEWAYS;
    s.groups_n = (uint8_t)PICK(&p->prng, 1, 2, 4);
    s.value_limit = VALUE_LIMIT;
    s.spare_bytes = MEMORY / 2;
    s.arena_bytes = MEMORY + s.spare_bytes;
    s.heap_bytes = s.client_heap_bytes = 32 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.eviction.mode = (uint8_t)PICK(&p->prng, EVICTION_NONE, EVICTION_ALLKEYS_LRU);
    s.true_clocks_n = 3;
    s.collect_ns = 100 * MS;
    s.in_flight_max = 1024;
    for (int i = 0; i < GATEWAYS; i++) {
        s.zones.of_client[i] = (uint8_t)i;
    }
    p->trips = trips_open_planted(&s, spec->seed, spec->plants);
    p->run = trips_run(p->trips);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        p->writer = p->gateways[i] = trips_gateway(p->trips, i, config);
    }
}

/* Adds strings until 85 % of the store is taken. */
static void fill_store(struct play *p)
{
    struct store_stats stats = {0};

    for (unsigned i = 0; stats.arena_live < (uint64_t)MEMORY * 85 / 100 && !has_failed(p); i++) {
        char form[20];

        (void)snprintf(form, sizeof(form), "set s%u F", i);
        queue(p, form, 0);
        (void)flush(p);
        store_stats(p->run->ops->store(p->run, 0, 0), &stats);
    }
}

static int64_t count_keys(struct play *p)
{
    queue(p, "dbsize", 0);
    return flush(p);
}

static void play_episode(struct play *p)
{
    const uint64_t lot = prng_below(&p->prng, 10);

    if (prng_chance(&p->prng, 2, 3)) {
        change_readers(p);
    }
    if (lot < 5) {
        churn(p);
    } else if (lot == 5) {
        shrink_and_grow(p);
    } else if (lot == 6) {
        delete_and_grow(p);
    } else if (lot == 7 && !p->is_tight) { /* Both copies are live, and need room. */
        rename_object(p);
    } else {
        pass(p, FREED_WITHIN_MS);
        play_check_memory(p, 0);
    }
}

static void finish(struct play *p, int64_t keys_n)
{
    uint64_t until_ns = 0;

    for (size_t i = 0; i < READERS; i++) {
        if (p->readers[i].pin != NULL) {
            finish_read(p, i);
        }
    }
    for (size_t i = 0; i < p->allowances_n; i++) {
        until_ns = p->allowances[i].until_ns > until_ns ? p->allowances[i].until_ns : until_ns;
    }
    do {
        pass(p, SWEEP_MS);
        play_check_memory(p, 0);
    } while (p->run->world.now_ns < until_ns);
    pass(p, p->has_lost_gateway ? SCRUBBED_WITHIN_MS : COMPACTED_WITHIN_MS);
    play_check_compacted(p);
    if ((keys_n -= count_keys(p)) != 0) {
        play_fail(p, "%d keys were evicted", (int)keys_n);
    }
}

void dead_pages_play(const struct run_spec *spec, struct run_result *ret)
{
    struct play *p = calloc(1, sizeof(*p));
    int64_t keys_n;

    CHECK(p != NULL);
    *ret = (struct run_result){0};
    p->result = ret;
    p->prng.state = spec->seed ^ 0x64656164;
    p->type = &TYPES[prng_below(&p->prng, countof(TYPES))];
    p->key[0] = 'a';
    p->expects_new_id = true;
    p->is_tight = prng_chance(&p->prng, 1, 2);
    p->element_bytes = (uint32_t)PICK(&p->prng, 1500, 3200, ELEMENT_BYTES_MAX);
    p->full_n = (uint32_t)PICK(&p->prng, 600000, 900000) / p->element_bytes;
    if (p->is_tight && prng_chance(&p->prng, 1, 2)) { /* A second copy does not fit. */
        p->element_bytes = ELEMENT_BYTES_MAX;
        p->full_n = MEMORY / 6 / ELEMENT_BYTES_MAX;
    }
    open_cluster(p, spec);
    grow(p);
    pass(p, FREED_WITHIN_MS);
    p->stored_bytes = play_page_bytes(p) / p->full_n;
    if (p->is_tight) {
        fill_store(p);
    }
    keys_n = count_keys(p);
    for (int i = 0; i < EPISODES && !has_failed(p); i++) {
        play_episode(p);
    }
    if (!has_failed(p)) {
        finish(p, keys_n);
    }
    ret->hash = trace_hash(&p->run->trace);
    ret->events = p->run->trace.events;
    ret->virtual_ns = p->run->world.now_ns;
    trips_close(p->trips);
    free(p);
}
