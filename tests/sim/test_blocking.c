// SPDX-License-Identifier: Apache-2.0
/* Blocking commands through several gateways on the simulated cluster: what waking costs in round
 * trips of virtual time, and BLK-1 to BLK-6 under random load. It prints its figures. */
#include "common/prng.h"
#include "gateway/resp/word.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t RTT_NS = UINT64_C(1000000);

enum { GATEWAYS = 3, SESSIONS = 20, WORDS_MAX = 16, ELEMENTS_MAX = 256 };

struct connection {
    struct proxy *gateway;
    size_t session;
    bool is_busy;
    uint64_t answered_ns;
    int64_t element; /* in the last reply; -1: none */
};

static struct trips *trips;
static struct connection connections[GATEWAYS][SESSIONS];

static uint64_t now_ns(void)
{
    return trips_run(trips)->world.now_ns;
}

static void open_gateways(uint64_t seed, unsigned plants, uint64_t jitter_ns)
{
    struct swarm s = trips_swarm(3, RTT_NS);

    s.delay_max_ns += jitter_ns;
    s.clients_n = GATEWAYS;
    s.txn.inner_max = 2048;
    trips = trips_open(&s, seed);
    for (uint32_t g = 0; g < GATEWAYS; g++) {
        struct proxy *gateway =
            trips_gateway(trips, g,
                          (struct proxy_config){
                              .habits.timeout_ms = 5000, .sessions_n = SESSIONS, .plants = plants});

        for (size_t i = 0; i < SESSIONS; i++) {
            connections[g][i] = (struct connection){.gateway = gateway, .session = i};
        }
    }
}

__attribute__((format(printf, 2, 3))) static void send(struct connection *c, const char *format,
                                                       ...)
{
    struct bytes words[WORDS_MAX];
    char text[128];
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
    proxy_send(c->gateway, c->session);
    c->is_busy = true;
}

/* True: its reply has just come. */
static bool receive(struct connection *c)
{
    struct buffer *replies = proxy_replies(c->gateway, c->session);
    struct proxy_reply reply;

    if (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &reply)) {
        return false;
    }
    if (reply.error.p != NULL) {
        fail_msg("%.*s", WORD_QUOTE(reply.error));
    }
    if (reply.leaves_n == 0 || !word_to_integer(reply.leaves[reply.leaves_n - 1], &c->element)) {
        c->element = -1;
    }
    buffer_drop(replies, reply.length);
    c->is_busy = false;
    c->answered_ns = now_ns();
    return true;
}

static void await(struct connection *a, struct connection *b)
{
    const uint64_t until_ns = now_ns() + 1000 * RTT_NS;

    while (a->is_busy || b->is_busy) {
        assert_true(now_ns() < until_ns);
        trips_step(trips);
        (void)receive(a);
        (void)receive(b);
    }
}

/* ---- waking ---- */

static void a_waiter_wakes_within_a_few_round_trips(void **state)
{
    static const struct {
        const char *wait, *push;
        uint32_t gateway; /* of the push */
        double most;      /* round trips from the push's reply to the waiter's */
    } cases[] = {
        {"brpop a 0", "lpush a 1", 0, 0.1},
        {"brpop a 0", "lpush a 1", 1, 3.6},
        {"brpop a b c d 0", "lpush a 1", 1, 3.6},
        {"brpop a b c d 0", "lpush d 1", 1, 6.1},
        {"brpop a b c d 0", "lpush d 1", 0, 0.1},
        {"blmove a m right left 0", "lpush a 1", 1, 6.1},
        {"blmove a m right left 0", "lpush a 1", 0, 0.1},
        {"bzpopmin z 0", "zadd z 1 1", 1, 3.6},
        {"xread block 0 streams s $", "xadd s * f 1", 1, 1.6},
        {"xread block 0 streams s $", "xadd s * f 1", 0, 0.1},
        {"xreadgroup group g c block 0 streams t >", "xadd t * f 1", 0, 0.1},
        {"xreadgroup group g c block 0 streams t >", "xadd t * f 1", 1, 3.6},
    };
    struct connection *waiter = &connections[0][0];

    (void)state;
    open_gateways(1, 0, 0);
    send(waiter, "xgroup create t g $ mkstream");
    await(waiter, waiter);
    for (size_t i = 0; i < countof(cases); i++) {
        struct connection *pusher = &connections[cases[i].gateway][1];
        double most = -99, most_in_all = 0;

        for (int n = 0; n < 10; n++) {
            uint64_t sent_ns;
            double after, in_all;

            send(waiter, "%s", cases[i].wait);
            trips_pass(trips, 30 * RTT_NS);
            sent_ns = now_ns();
            send(pusher, "%s", cases[i].push);
            await(waiter, pusher);
            assert_int_equal(waiter->element, 1);
            after = ((double)waiter->answered_ns - (double)pusher->answered_ns) / (double)RTT_NS;
            in_all = (double)(waiter->answered_ns - sent_ns) / (double)RTT_NS;
            /* The first transactions also read the clock, and open a record. */
            most = n > 1 && after > most ? after : most;
            most_in_all = n > 1 && in_all > most_in_all ? in_all : most_in_all;
        }
        printf("%s, and %s at %s gateway: %.1f round trips after its reply, %.1f after it left\n",
               cases[i].wait, cases[i].push, cases[i].gateway == 0 ? "the same" : "another", most,
               most_in_all);
        assert_true(most <= cases[i].most);
    }
    trips_close(trips);
}

/* ---- busy queues ---- */

enum { WORKERS = 16, BUSY_TRIPS = 200 };

static uint32_t pops_of(const char *pop, uint32_t gateways_n)
{
    struct connection *producer = &connections[0][WORKERS];
    uint32_t pops_n = 0;

    open_gateways(1, 0, 0);
    for (int i = 0; i < 150; i++) {
        send(producer, "lpush a 1 1 1 1 1 1 1 1 1 1 1 1 1 1");
        await(producer, producer);
    }
    for (const uint64_t until_ns = now_ns() + BUSY_TRIPS * RTT_NS; now_ns() < until_ns;) {
        for (size_t i = 0; i < WORKERS; i++) {
            struct connection *c = &connections[i % gateways_n][i];

            pops_n += receive(c);
            if (!c->is_busy) {
                send(c, "%s", pop);
            }
        }
        trips_step(trips);
    }
    printf("%d workers in %s through %u gateways: %u elements in %d round trips\n", WORKERS, pop,
           gateways_n, pops_n, BUSY_TRIPS);
    trips_close(trips);
    return pops_n;
}

static void busy_workers_share_commits(void **state)
{
    (void)state;
    assert_true(pops_of("brpop a 0", 1) >= 900);
    assert_true(pops_of("brpop a b c d 0", 1) >= 900);
    assert_true(pops_of("brpop b c d a 0", 1) >= 250);
    assert_true(pops_of("brpop a 0", 2) >= 250);
}

/* ---- random load ---- */

struct load {
    struct prng prng;
    bool is_plain; /* One list and no timeouts, so that no later attempt hides a lost wake-up. */
    int64_t pushed_n, taken_n;
    bool is_taken[ELEMENTS_MAX];
};

static void work(struct load *l, struct connection *c)
{
    static const char *const pops[] = {
        "blpop a 0",           "blpop a b 0",   "blpop b a 0.004",          "brpop b 0",
        "blmpop 0 2 b a left", "blpop a 0.001", "blmove a done left left 0"};

    if (receive(c) && c->element >= 0) {
        assert_false(l->is_taken[c->element]);
        l->is_taken[c->element] = true;
        l->taken_n++;
    }
    if (!c->is_busy && prng_chance(&l->prng, 1, 4)) {
        /* Each list keeps one worker, whatever the others wait for. */
        send(c, "%s",
             l->is_plain           ? pops[0]
             : c == connections[0] ? pops[1]
                                   : pops[prng_below(&l->prng, countof(pops))]);
    }
}

static bool is_any_pushing(void)
{
    bool is_pushing = false;

    for (size_t g = 0; g < GATEWAYS; g++) {
        (void)receive(&connections[g][SESSIONS - 1]);
        is_pushing = is_pushing || connections[g][SESSIONS - 1].is_busy;
    }
    return is_pushing;
}

/* Pushes come in short bursts. False: an element has stayed in its list after one. */
static bool delivers_everything(uint64_t seed)
{
    struct load l = {.prng.state = seed, .is_plain = seed % 2 == 0};
    const size_t workers_n = l.is_plain ? 8 : 1 + seed / 2 % 4,
                 gateways_n = l.is_plain ? 1 : 1 + seed / 8 % 2;
    uint64_t pushed_ns;
    int64_t burst_end = 0;

    open_gateways(seed, 0, seed % 3 * 3 * RTT_NS);
    for (pushed_ns = now_ns(); l.taken_n < 60 && now_ns() - pushed_ns < 2000 * RTT_NS;) {
        struct connection *pusher = &connections[prng_below(&l.prng, GATEWAYS)][SESSIONS - 1];

        if (!is_any_pushing() && l.taken_n == burst_end) {
            burst_end += 1 + (int64_t)prng_below(&l.prng, 4);
        }
        if (l.pushed_n < burst_end && !pusher->is_busy && prng_chance(&l.prng, 1, 4)) {
            send(pusher, "rpush %s %d", l.is_plain || prng_chance(&l.prng, 1, 2) ? "a" : "b",
                 (int)l.pushed_n++);
            pushed_ns = now_ns();
        }
        for (size_t i = 0; i < workers_n * gateways_n; i++) {
            work(&l, &connections[i % gateways_n][i / gateways_n]);
        }
        trips_pass(trips, RTT_NS / 4);
    }
    if (l.taken_n < 60) {
        printf("seed %u: %d of %d elements were taken\n", (unsigned)seed, (int)l.taken_n,
               (int)l.pushed_n);
    }
    trips_close(trips);
    return l.taken_n >= 60;
}

static void every_element_reaches_one_waiter(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        assert_true(delivers_everything(seed));
    }
}

/* A pop empties the list. If the slow replica is its coordinator, the notification of the next push
 * overtakes its answer. */
static bool wakes_second_waiter(uint8_t slow_replica, unsigned plants)
{
    struct connection *waiters = connections[0], *pusher = &connections[1][0];
    struct zones *zones;
    bool has_woken;

    open_gateways(1, plants, 0);
    zones = &trips_run(trips)->swarm.zones;
    zones->of_client[1] = (uint8_t)((slow_replica + 1) % 3);
    send(&waiters[0], "blpop a 0");
    send(&waiters[1], "blpop a 0");
    trips_pass(trips, 100 * RTT_NS);
    send(pusher, "rpush a 1");
    await(pusher, pusher);
    zones->one_way_ns[slow_replica][ZONE_OUTSIDE] = 10 * RTT_NS;
    do {
        send(pusher, "lindex a 0");
        await(pusher, pusher);
    } while (pusher->element == 1);
    send(pusher, "rpush a 2");
    trips_pass(trips, 500 * RTT_NS);
    has_woken = receive(&waiters[1]) && waiters[1].element == 2;
    trips_close(trips);
    return has_woken;
}

/* BLK-2 */
static void a_push_behind_the_read_of_an_attempt_is_not_missed(void **state)
{
    unsigned lost_n = 0;

    (void)state;
    for (uint8_t replica = 0; replica < 3; replica++) {
        assert_true(wakes_second_waiter(replica, 0));
        lost_n += !wakes_second_waiter(replica, GATEWAY_PLANT_WAKE_LOST);
    }
    assert_true(lost_n > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_waiter_wakes_within_a_few_round_trips),
        cmocka_unit_test(busy_workers_share_commits),
        cmocka_unit_test(every_element_reaches_one_waiter),
        cmocka_unit_test(a_push_behind_the_read_of_an_attempt_is_not_missed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
