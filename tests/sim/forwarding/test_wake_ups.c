// SPDX-License-Identifier: Apache-2.0
/*
 * Counts the round trips from a producer's request to the reply of a blocked worker, with gateways
 * in three zones. Redis with WAIT needs 5/3 for the enqueue alone, on average over the zones.
 *
 * With an argument it asserts no target, and prints the rows whose names contain that text.
 */
#include "gateway/resp/word.h"
#include "sim/redis/resp.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

enum { ZONES = 3, GATEWAYS_MAX = 12, CONNECTIONS_MAX = 48, JOBS_MAX = 1 << 14, TEXT_MAX = 256 };
enum { WARM_UP_JOBS = 24, MEASURED_JOBS = 60, HOP_NS = 20000 };

enum queue_kind { LIST, SIDEKIQ, MOVE, SORTED_SET, GROUP, STREAM, STREAM_END, QUEUE_KINDS_N };

/* In these commands, @ stands for the job, # for the worker, and ! for the id that it saw last. */
static const struct queue {
    const char *name, *prepare, *push, *pop, *acknowledge;
    bool is_broadcast; /* Every worker gets every job. */
} queues[QUEUE_KINDS_N] = {
    [LIST] = {"list", "ping", "lpush q @", "brpop q 2", NULL, false},
    [SIDEKIQ] = {"multi", "ping", "multi\r\nsadd all q\r\nlpush q @\r\nexec", "brpop q 2", NULL,
                 false},
    [MOVE] = {"move", "lpush taken other", "lpush q @", "blmove q taken right left 2",
              "lrem taken 1 @", false},
    [SORTED_SET] = {"sorted set", "ping", "zadd q 1 @", "bzpopmin q 2", NULL, false},
    [GROUP] = {"group", "xgroup create q g 0 mkstream", "xadd q * f @",
               "xreadgroup group g c# count 1 block 2000 streams q >", "xack q g !", false},
    [STREAM] = {"stream", "ping", "xadd q * f @", "xread count 1 block 2000 streams q !", NULL,
                true},
    [STREAM_END] = {"stream from $", "ping", "xadd q * f @", "xread block 0 streams q $", NULL,
                    true},
};

#define TARGET (1.25 * 5 / 3)

/* Client i uses gateway i % gateways_n, which is in zone i % 3. The producers come first. */
static const struct layout {
    const char *name;
    uint32_t gateways_n, producers_n, workers_n;
    uint32_t rtt_ms, gap_trips; /* Producers take turns, with one job in each gap. */
    bool begins_busy;           /* At first they all push without pauses. */
    double enqueue_max, wake_up_max;
} layouts[] = {
    {"3", 3, 6, 6, 1, 7, true, TARGET, TARGET},
    {"12", 12, 6, 6, 1, 7, true, TARGET, TARGET},
    {"3, far", 3, 6, 12, 40, 5, true, TARGET, TARGET},
    {"12, far", 12, 6, 12, 40, 5, true, TARGET, TARGET},
    {"3, never busy", 3, 6, 6, 1, 50, false, TARGET, TARGET},
    {"12, never busy", 12, 6, 6, 1, 50, false, TARGET, TARGET},
    {"12, far, never busy", 12, 6, 6, 40, 7, false, TARGET, TARGET},
    {"12, one worker", 12, 6, 1, 1, 50, false, TARGET, TARGET},
    /* The producer becomes the executor. */
    {"3, one of each", 3, 1, 1, 1, 50, false, 1.2, 1.7},
    /* The workers have chosen an executor first, which may be in another zone. */
    {"12, one producer", 12, 1, 6, 1, 50, false, 2.2, TARGET},
    /* Each gateway pushes too rarely to forward, so the pop needs a commit of its own. */
    {"12, rare jobs", 12, 6, 6, 10, 130, false, 1.2, 3.6},
};

/* Twelve producers push at random times, so that their commits overlap. */
static const struct layout random_layouts[] = {
    {"3, random", 3, 12, 36, 20, 4, false, 1.8, 1.8},
    {"12, random", 12, 12, 36, 20, 4, false, 1.8, 1.8},
};

enum { LAYOUTS_N = countof(layouts) };

struct client {
    struct proxy *gateway;
    size_t session;
    uint32_t replies_left, job;
    uint64_t next_push_ns; /* if jobs arrive at random */
    char id[TEXT_MAX];
};

/* In round trips. */
struct times {
    double of[MEASURED_JOBS * CONNECTIONS_MAX];
    size_t n;
};

struct figures {
    double enqueue, wake_up;
};

static struct world_of_queue {
    const struct queue *queue;
    const struct layout *layout;
    struct trips *trips;
    struct proxy *gateways[GATEWAYS_MAX];
    struct client clients[CONNECTIONS_MAX];
    uint64_t sent_ns[JOBS_MAX];
    uint32_t received_n[JOBS_MAX];
    uint32_t jobs_n, first_measured;
    struct times enqueues, wake_ups;
    struct prng prng;
} w;

static uint64_t now_ns(void)
{
    return trips_run(w.trips)->world.now_ns;
}

static void note_time(struct times *t, uint32_t job)
{
    if (job >= w.first_measured) {
        t->of[t->n++] = (double)(now_ns() - w.sent_ns[job]) / (double)(w.layout->rtt_ms * MS);
    }
}

static int compare_times(const void *a, const void *b)
{
    const double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

/* Leaves out the slowest tenth. A write of an empty list waits for several round trips if it meets
 * the collection of the list's tombstone (COL-5). */
static double mean_of(struct times *t)
{
    const size_t n = t->n * 9 / 10;
    double sum = 0;

    qsort(t->of, t->n, sizeof(*t->of), compare_times);
    for (size_t i = 0; i < n; i++) {
        sum += t->of[i];
    }
    return sum / (double)n;
}

static void say(struct client *c, const char *commands)
{
    struct buffer *to = &proxy_requests(c->gateway)->buffer;

    c->replies_left = 1;
    for (const char *p = commands; *p != '\0'; p++) {
        if (*p == '@') {
            buffer_format(to, "job%0100u", c->job);
        } else if (*p == '#') {
            buffer_format(to, "%d", (int)(c - w.clients));
        } else if (*p == '!') {
            buffer_append(to, word_of(c->id));
        } else {
            buffer_format(to, "%c", *p);
        }
        c->replies_left += *p == '\n';
    }
    buffer_append(to, word_of("\r\n"));
    proxy_send(c->gateway, c->session);
}

static void push(struct client *c)
{
    assert_true(w.jobs_n < JOBS_MAX);
    c->job = w.jobs_n++;
    w.sent_ns[c->job] = now_ns();
    say(c, w.queue->push);
}

/* Returns whether the reply has a job. */
static bool take_job(struct client *c, struct bytes reply)
{
    bool has_job = false;

    for (struct resp_token t; resp_take_token(&reply, &t);) {
        char text[TEXT_MAX];

        (void)snprintf(text, sizeof(text), "%.*s", (int)t.text.n, (const char *)t.text.p);
        if (t.kind == '$' && strchr(text, '-') != NULL) {
            memcpy(c->id, text, sizeof(text));
        } else if (t.kind == '$' && strncmp(text, "job", strlen("job")) == 0) {
            has_job = true;
            c->job = (uint32_t)strtoul(text + strlen("job"), NULL, 10);
            w.received_n[c->job]++;
            note_time(&w.wake_ups, c->job);
        }
    }
    return has_job;
}

static void take_last_reply(struct client *c, struct bytes reply)
{
    if (c < w.clients + w.layout->producers_n) {
        note_time(&w.enqueues, c->job);
        return;
    }
    if (take_job(c, reply) && w.queue->acknowledge != NULL) {
        say(c, w.queue->acknowledge);
    } else {
        say(c, w.queue->pop);
    }
}

static void step(void)
{
    trips_step(w.trips);
    for (uint32_t i = 0; i < w.layout->producers_n + w.layout->workers_n; i++) {
        struct client *c = &w.clients[i];
        struct buffer *replies = proxy_replies(c->gateway, c->session);
        struct bytes rest = buffer_bytes(replies), reply;

        while (resp_take_value(&rest, &reply)) {
            assert_int_not_equal(reply.p[0], '-');
            if (--c->replies_left == 0) {
                take_last_reply(c, reply);
            }
            buffer_drop(replies, reply.n);
            rest = buffer_bytes(replies);
        }
    }
}

static void pass(uint64_t trips, bool is_busy)
{
    const uint64_t until_ns = now_ns() + trips * w.layout->rtt_ms * MS;

    trips_wake_at(w.trips, until_ns);
    while (now_ns() < until_ns) {
        for (uint32_t i = 0; is_busy && i < w.layout->producers_n; i++) {
            if (w.clients[i].replies_left == 0) {
                push(&w.clients[i]);
            }
        }
        step();
    }
}

static void await_reply(const struct client *c)
{
    while (c->replies_left > 0) {
        step();
    }
}

static struct swarm swarm_for(const struct layout *layout)
{
    struct swarm s = trips_swarm(ZONES, layout->rtt_ms * MS - UINT64_C(2) * HOP_NS);

    s.clients_n = layout->gateways_n;
    s.groups_n = 1;
    s.delay_min_ns = s.delay_max_ns = HOP_NS;
    s.true_clocks_n = ZONES;
    s.hedge_ns = 5 * MS;
    s.collect_ns = 20 * MS;
    s.collect_again_ns = 1000 * MS; /* as in a node */
    for (uint32_t i = 0; i < layout->gateways_n; i++) {
        s.zones.of_client[i] = (uint8_t)(i % ZONES);
    }
    return s;
}

static void open_world(const struct queue *queue, const struct layout *layout, struct swarm s,
                       unsigned plant)
{
    w = (struct world_of_queue){
        .queue = queue, .layout = layout, .trips = trips_open(&s, 1), .first_measured = UINT32_MAX};
    for (uint32_t i = 0; i < layout->gateways_n; i++) {
        w.gateways[i] = trips_gateway(w.trips, i,
                                      (struct proxy_config){.habits.timeout_ms = GATEWAY_TIMEOUT_MS,
                                                            .sessions_n = CONNECTIONS_MAX,
                                                            .plants = plant,
                                                            .seed = i});
    }
    for (uint32_t i = 0; i < layout->producers_n + layout->workers_n; i++) {
        /* Twelve gateways have either producers or workers. */
        const uint32_t half = GATEWAYS_MAX / 2;
        const bool is_producer = i < layout->producers_n;
        const uint32_t gateway = is_producer || i < half ? i % half : half + i % half;

        w.clients[i] = (struct client){
            .gateway = w.gateways[gateway % layout->gateways_n], .session = i, .id = "0-0"};
    }
    say(w.clients, queue->prepare);
    await_reply(w.clients);
    for (uint32_t i = 0; i < layout->workers_n; i++) {
        say(&w.clients[layout->producers_n + i], queue->pop);
    }
    pass(100, false);
}

static void push_in_turns(uint32_t jobs_n)
{
    for (uint32_t i = 0; i < jobs_n; i++) {
        struct client *c = &w.clients[i % w.layout->producers_n];

        await_reply(c);
        push(c);
        pass(w.layout->gap_trips, false);
    }
}

/* Each producer pauses after a reply, for a random time with a mean of `gap_trips`. */
static void push_at_random(uint32_t jobs_n)
{
    const uint64_t trip_ns = w.layout->rtt_ms * MS;
    const uint32_t last = w.jobs_n + jobs_n;

    while (w.jobs_n < last) {
        for (struct client *c = w.clients; c < w.clients + w.layout->producers_n; c++) {
            if (c->replies_left == 0 && c->next_push_ns == 0) {
                c->next_push_ns = now_ns() + prng_below(&w.prng, 2 * trip_ns * w.layout->gap_trips);
                trips_wake_at(w.trips, c->next_push_ns);
            } else if (c->replies_left == 0 && c->next_push_ns <= now_ns()) {
                c->next_push_ns = 0;
                push(c);
            }
        }
        step();
    }
}

/* Every job must reach one worker, or all of them. */
static struct figures finish(void)
{
    struct figures f;

    pass(20, false);
    for (uint32_t job = w.first_measured; job < w.jobs_n; job++) {
        assert_int_equal(w.received_n[job], w.queue->is_broadcast ? w.layout->workers_n : 1);
    }
    f = (struct figures){mean_of(&w.enqueues), mean_of(&w.wake_ups)};
    printf("%-14s %-22s enqueue %5.2f  wake-up %5.2f  longest %5.2f\n", w.queue->name,
           w.layout->name, f.enqueue, f.wake_up, w.wake_ups.of[w.wake_ups.n - 1]);
    (void)fflush(stdout);
    trips_close(w.trips);
    return f;
}

static struct figures measure(const struct queue *queue, const struct layout *layout)
{
    open_world(queue, layout, swarm_for(layout), 0);
    if (layout->begins_busy) {
        pass(25, true);
        push_in_turns(WARM_UP_JOBS);
    }
    push_in_turns(WARM_UP_JOBS);
    w.first_measured = w.jobs_n;
    push_in_turns(MEASURED_JOBS);
    return finish();
}

static struct figures measure_random(const struct queue *queue, const struct layout *layout,
                                     uint64_t seed)
{
    open_world(queue, layout, swarm_for(layout), 0);
    w.prng.state = seed;
    push_at_random(20 * WARM_UP_JOBS);
    w.first_measured = w.jobs_n;
    push_at_random(10 * MEASURED_JOBS);
    return finish();
}

/* ---- tests ---- */

/* BLK-4, BLK-9, FWD-1, FWD-11 */
static void workers_wake_about_as_soon_as_redis_with_wait_enqueues(void **state)
{
    (void)state;
    for (const struct queue *q = queues; q < queues + QUEUE_KINDS_N; q++) {
        for (const struct layout *l = layouts; l < layouts + LAYOUTS_N; l++) {
            const struct figures f = measure(q, l);

            /* Workers that compete for rare jobs may get the producers to forward after all. */
            assert_true((f.enqueue <= l->enqueue_max && f.wake_up <= l->wake_up_max) ||
                        (l->wake_up_max > TARGET && f.enqueue <= TARGET && f.wake_up <= TARGET));
        }
    }
}

/* BLK-4, GW-39, CLI-33. A push serves its worker although the commits before it are undecided, and
 * the chain stays at the nearest replica. In a consumer group, the next worker is often still in an
 * earlier link, where it has looked for a second entry. */
static void overlapping_pushes_share_their_commits_with_the_workers(void **state)
{
    enum { SEEDS = 2 };

    (void)state;
    for (const struct queue *q = queues; q <= queues + GROUP; q++) {
        for (const struct layout *l = random_layouts; l < random_layouts + 2; l++) {
            for (uint64_t seed = 1; seed <= SEEDS; seed++) {
                const struct figures f = measure_random(q, l, seed);

                assert_true(f.enqueue <= l->enqueue_max);
                assert_true(f.wake_up <= l->wake_up_max + (q == &queues[GROUP] ? 0.5 : 0));
            }
        }
    }
}

/* FWD-1. Its pushes find the queue drained, but not by another gateway. */
static void a_gateway_that_drains_its_own_queue_looks_for_no_executor(void **state)
{
    static const struct queue alone[] = {
        {.prepare = "ping", .push = "rpush q @\r\nlpop q"},
        {.prepare = "ping", .push = "rpush q @\r\nping\r\ndel q\r\nping"},
        {.prepare = "ping", .push = "zadd q 1 @\r\nping\r\nzrem q @"},
        {.prepare = "ping", .push = "rpush q @\r\nping\r\npexpire q 5"},
        {.prepare = "xgroup create q g 0 mkstream",
         .push = "xadd q * f @\r\nxreadgroup group g c streams q >"},
    };
    static const struct layout without_workers = {"", 1, 1, 0, 1, 20, false, 0, 0},
                               with_workers = {"", 1, 1, 2, 1, 20, false, 0, 0};
    const size_t alone_n = countof(alone);

    (void)state;
    for (size_t i = 0; i < alone_n + QUEUE_KINDS_N; i++) {
        const struct layout *l = i < alone_n ? &without_workers : &with_workers;

        open_world(i < alone_n ? &alone[i] : &queues[i - alone_n], l, swarm_for(l), 0);
        push_in_turns(20);
        assert_int_equal(proxy_engine(w.gateways[0])->forwardings_n, 0);
        trips_close(w.trips);
    }
}

/* The worker's gateway hears of the entry from the other two replicas, long before its own has
 * it. */
static bool wakes_beside_lagging_replica(unsigned plant)
{
    enum { LAGGING = 2, OF_WORKER = 3 };
    static const struct layout layout = {"lagging", 2, 1, 1, 1, 10, false, 0, 0};
    struct swarm s = swarm_for(&layout);
    struct zones *z = &s.zones;
    bool has_woken;

    z->of_client[1] = OF_WORKER;
    for (uint32_t i = 0; i < ZONES; i++) {
        z->one_way_ns[i][OF_WORKER] = z->one_way_ns[OF_WORKER][i] = i == LAGGING ? 0 : MS / 2;
    }
    open_world(&queues[STREAM], &layout, s, plant);
    push_in_turns(3);
    z = &trips_run(w.trips)->swarm.zones;
    z->one_way_ns[0][LAGGING] = z->one_way_ns[1][LAGGING] = 4 * MS;
    push_in_turns(1);
    pass(1000, false);
    has_woken = w.received_n[w.jobs_n - 1] == 1;
    trips_close(w.trips);
    return has_woken;
}

/* BLK-9 */
static void a_stale_near_read_loses_no_wake_up(void **state)
{
    (void)state;
    assert_true(wakes_beside_lagging_replica(0));
    assert_false(wakes_beside_lagging_replica(GATEWAY_PLANT_WAKE_UNCONFIRMED));
}

static void print_rows(const char *text)
{
    for (const struct queue *q = queues; q < queues + QUEUE_KINDS_N; q++) {
        for (const struct layout *l = layouts; l < layouts + LAYOUTS_N; l++) {
            char name[TEXT_MAX];

            (void)snprintf(name, sizeof(name), "%s: %s.", q->name, l->name);
            if (strstr(name, text) != NULL) {
                (void)measure(q, l);
            }
        }
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(workers_wake_about_as_soon_as_redis_with_wait_enqueues),
        cmocka_unit_test(overlapping_pushes_share_their_commits_with_the_workers),
        cmocka_unit_test(a_gateway_that_drains_its_own_queue_looks_for_no_executor),
        cmocka_unit_test(a_stale_near_read_loses_no_wake_up),
    };

    if (argc > 1) {
        print_rows(argv[1]);
        return 0;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
