// SPDX-License-Identifier: Apache-2.0
/*
 * A long chain meets one storm after another: single datagrams are lost, then replicas are cut off,
 * and then the power may fail. Its judge only adds numbers, so it breaks many more chains in a
 * second than the aims for chains do.
 *
 * Each request increments a total and a counter of its connection. A link that has happened without
 * its parent makes the total differ from the sum of the counters.
 *
 *   test_chain_storms [FIRST_SEED SEEDS [PLANT]]
 */
#include "sim/pick.h"
#include "tests/sim/chains/chain_world.h"

/* Its table must not be declared before the header above. */
#include "sim/faults/plants.h"

#include <stdlib.h>

/* The last writer, and the last of the two auditors, are at the rival gateway. */
enum { WRITERS = 9, CLIENTS = WRITERS + 2, STORMS = 12, TOTAL_MAX = 1 << 16 };

struct client {
    struct connection *connection;
    uint64_t due_ns;
    long total_before; /* the greatest that anybody had seen when it sent its request */
    long counter, done_n, unknown_n;
};

static struct storms {
    struct prng prng;
    struct client clients[CLIENTS];
    long total;
    bool is_taken[TOTAL_MAX];
    const char *wrong;
} s;

static void expect(bool is_right, const char *wrong)
{
    s.wrong = s.wrong == NULL && !is_right ? wrong : s.wrong;
}

/* ---- the clients ---- */

static bool is_auditor(const struct client *c)
{
    return c - s.clients >= WRITERS;
}

static bool is_seldom(const struct client *c)
{
    return c - s.clients >= WRITERS - 1;
}

static void send_request(struct client *c)
{
    c->total_before = s.total;
    if (is_auditor(c)) {
        say(c->connection, "mget total n0 n1 n2 n3 n4 n5 n6 n7 n8");
        return;
    }
    command(c->connection, "multi");
    command(c->connection, "incr total");
    command(c->connection, "incr n%d", (int)(c - s.clients));
    if (prng_chance(&s.prng, 1, 4)) { /* Links also rest on tombstones and on times to live. */
        command(c->connection, prng_chance(&s.prng, 1, 2) ? "del brief" : "incr brief");
        command(c->connection, prng_chance(&s.prng, 1, 2) ? "expire total 9000" : "persist total");
    }
    say(c->connection, "exec");
}

static void judge_audit(const struct client *c, const char *reply)
{
    long numbers[1 + WRITERS], sum = 0;
    char *at = strchr(reply, ' ');

    for (int i = 0; i <= WRITERS; i++) {
        numbers[i] = strtol(strchr(at + 1, ' '), &at, 10);
        sum += i == 0 ? 0 : numbers[i];
    }
    expect(numbers[0] == sum, "the total is not the sum of the counters");
    expect(numbers[0] >= c->total_before, "an audit has missed a commit");
    s.total = numbers[0] > s.total ? numbers[0] : s.total;
}

static void judge_write(struct client *c, const char *reply)
{
    char *at = strchr(reply, ':');
    const long total = strtol(at + 1, &at, 10), counter = strtol(at + 2, NULL, 10);

    assert_true(total > 0 && total < TOTAL_MAX);
    c->done_n++;
    expect(total > c->total_before && !s.is_taken[total], "an increment was lost");
    expect(counter > c->counter, "an increment of a counter was lost");
    expect(counter <= c->done_n + c->unknown_n, "a request has happened twice, or after a refusal");
    s.is_taken[total] = true;
    s.total = total > s.total ? total : s.total;
    c->counter = counter;
}

static bool has_replies(const struct connection *c)
{
    struct bytes rest = buffer_bytes(proxy_replies(c->gateway, c->session)), reply;
    uint32_t n = 0;

    while (resp_take_value(&rest, &reply)) {
        n++;
    }
    return c->owed_n != 0 && n == c->owed_n;
}

static void take_reply(struct client *c)
{
    const char *reply = hear(c->connection);

    if (reply[0] == '-') {
        c->unknown_n += strstr(reply, "INDETERMINATE") != NULL;
    } else if (is_auditor(c)) {
        judge_audit(c, reply);
    } else {
        judge_write(c, reply);
    }
    c->due_ns = now_ns() + prng_below(&s.prng, is_seldom(c) ? 100 * RTT_NS : RTT_NS);
}

static void pass(uint64_t ns, bool may_send)
{
    const uint64_t until_ns = now_ns() + ns;

    trips_wake_at(w.trips, until_ns);
    while (now_ns() < until_ns) {
        for (struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
            if (has_replies(c->connection)) {
                take_reply(c);
                trips_wake_at(w.trips, c->due_ns);
            } else if (may_send && c->connection->owed_n == 0 && c->due_ns <= now_ns()) {
                send_request(c);
            }
        }
        trips_step(w.trips);
    }
}

/* ---- faults ---- */

/* Cuts so many of 8 links, and all that lead into or out of these sets of hosts. */
static void cut_links(uint64_t eighths, uint64_t mute, uint64_t deaf)
{
    for (uint8_t from = 0; from < run()->swarm.hosts_n; from++) {
        for (uint8_t to = 0; to < run()->swarm.hosts_n; to++) {
            const bool is_cut = ((mute >> from) & 1) != 0 || ((deaf >> to) & 1) != 0;

            faults_set_blocked(run(), from, to, prng_chance(&s.prng, eighths, 8) || is_cut);
        }
    }
}

static uint8_t draw_host(void)
{
    return (uint8_t)prng_below(&s.prng, run()->swarm.hosts_n);
}

static void cut_off_some(void)
{
    const uint64_t second = run()->swarm.hosts_n == 5 ? UINT64_C(1) << draw_host() : 0;
    const uint64_t side = UINT64_C(1) << draw_host() | second;
    const uint64_t way = prng_below(&s.prng, 4);

    cut_links(PICK(&s.prng, 0, 0, 1), way != 0 ? side : 0, way != 1 ? side : 0);
}

/* The rival and the auditors begin only when the writers have a chain. */
static void await_chain(void)
{
    enum { LINKS = 10, TRIPS_MAX = 100 };
    const uint64_t wanted_n = batches_linked() + LINKS;

    for (struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
        c->due_ns = is_seldom(c) ? UINT64_MAX : now_ns() + prng_below(&s.prng, 2 * RTT_NS);
    }
    for (int i = 0; i < 4 * TRIPS_MAX && batches_linked() < wanted_n; i++) {
        pass(RTT_NS / 4, true);
    }
    for (struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
        c->due_ns = is_seldom(c) ? now_ns() + prng_below(&s.prng, 6 * RTT_NS) : c->due_ns;
    }
}

/* STG-64: the power fails again while the replicas copy or apply what their disks have. */
static void interrupt_return(void)
{
    const struct cluster *config = &replicas_of(run())->keeper.reg.current;
    const uint64_t epoch = config->epoch + 2 + prng_below(&s.prng, 2);

    for (const uint64_t until_ns = now_ns() + 5000 * MS;
         config->epoch < epoch && now_ns() < until_ns;) {
        pass(MS, false);
    }
    pass(1 + prng_below(&s.prng, 20 * RTT_NS), false);
    members_restart(run(), draw_host());
}

static void blow_storm(void)
{
    struct prng *p = &s.prng;

    run()->healed = false; /* Flushes and the queues of workers now take random times. */
    for (uint64_t n = prng_below(p, 8); n > 0; n--) {
        cut_links(PICK(p, 0, 2, 4), 0, 0);
        if (prng_chance(p, 1, 10)) {
            proxy_cut(w.gateways[WRITER], UINT32_MAX, now_ns() + RTT_NS / 4);
        }
        pass(1 + prng_below(p, RTT_NS / 2), true);
    }
    if (prng_chance(p, 1, 3)) { /* The writer then inquires late, or after the end of its chain. */
        proxy_pause(w.gateways[WRITER], now_ns() + PICK(p, 30, 30, 300, 6000) * MS);
    }
    for (uint64_t n = prng_below(p, 4); n > 0; n--) {
        cut_off_some();
        pass(1 + prng_below(p, PICK(p, 3, 10, 10, 20, 20, 40, 40, 5000) * MS), false);
    }
    cut_links(0, 0, 0);
    if (run()->swarm.dynamic && prng_chance(p, 1, 2)) {
        members_restart(run(), draw_host());
        if (run()->swarm.durable && prng_chance(p, 1, 2)) {
            interrupt_return();
        }
    }
    run()->healed = true;
}

static bool is_busy(void)
{
    bool is_owed = false;

    for (const struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
        is_owed |= c->connection->owed_n != 0;
    }
    return is_owed;
}

/* Ends when all have their replies, the cluster is whole, and an audit has succeeded. */
static void recover(void)
{
    struct client *auditor = &s.clients[WRITERS + prng_below(&s.prng, 2)];
    const uint64_t until_ns = now_ns() + 120000 * MS;
    bool is_audited = false;

    while (!is_audited && s.wrong == NULL) {
        pass(20 * MS, false);
        expect(now_ns() < until_ns, "the keys have not become readable again");
        if (!is_busy() && members_want(run()) == NULL) {
            const char *reply;

            send_request(auditor);
            reply = hear(auditor->connection);
            is_audited = reply[0] != '-';
            if (is_audited) {
                judge_audit(auditor, reply);
            }
        }
    }
}

/* ---- runs ---- */

/* Returns what is wrong, or NULL. */
static const char *run_seed(uint64_t seed, uint64_t bug, uint64_t *links_n)
{
    const struct shape shape = {.nodes_n = seed % 2 == 0 ? 3 : 5,
                                .is_durable = seed / 2 % 2 != 0,
                                .has_workers = seed / 4 % 2 != 0,
                                .replaces_members = seed / 8 % 2 != 0,
                                .seed = seed,
                                .replica_bug = bug};

    s = (struct storms){.prng.state = seed};
    open_cluster(shape);
    run()->swarm.delay_max_ns = PICK(&s.prng, RTT_NS / 100, RTT_NS / 4);
    for (int i = 0; i < CLIENTS; i++) {
        s.clients[i].connection =
            add_connection(i == WRITERS - 1 || i == CLIENTS - 1 ? RIVAL : WRITER, NULL);
    }
    (void)call(s.clients[0].connection,
               "mset total 0 n0 0 n1 0 n2 0 n3 0 n4 0 n5 0 n6 0 n7 0 n8 0");
    for (int i = 0; i < STORMS && s.wrong == NULL; i++) {
        await_chain();
        blow_storm();
        recover();
    }
    *links_n += batches_linked();
    trips_close(w.trips);
    return s.wrong;
}

static uint64_t first_seed = 1, seeds_n = 32;
static const struct plant *plant;

static void chains_outlast_storms(void **state)
{
    uint64_t links_n = 0, failures_n = 0;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds_n; seed++) {
        const char *wrong = run_seed(seed, plant != NULL ? plant->machines : 0, &links_n);

        if (wrong != NULL) {
            printf("seed %" PRIu64 ": %s\n", seed, wrong);
            failures_n++;
        }
    }
    printf("%" PRIu64 " storms, %" PRIu64 " links\n", seeds_n * STORMS, links_n);
    assert_int_equal(failures_n, 0);
    assert_true(links_n > 5 * seeds_n * STORMS);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(chains_outlast_storms)};

    if (argc > 2) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds_n = strtoull(argv[2], NULL, 10);
        plant = argc > 3 ? plant_find(argv[3]) : NULL;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
