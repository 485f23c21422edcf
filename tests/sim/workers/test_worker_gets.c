// SPDX-License-Identifier: Apache-2.0
/* ABD-29: the GETs of several connections share one quorum read, across the workers of a node. */
#include "sim/faults/faults.h"
#include "sim/faults/replica_plants.h"
#include "tests/sim/connections_world.h"

enum { READERS = 12, WORKERS = 4 };

static struct swarm swarm_with_workers(uint8_t workers_n, bool is_durable)
{
    struct swarm s = trips_swarm(3, RTT_NS);

    if (workers_n > 1) {
        s.workers_n = s.groups_n = workers_n;
        s.groups_first = 1;
        s.keeps_groups = true;
        s.arena_bytes *= workers_n;
    }
    s.durable = s.dynamic = is_durable;
    return s;
}

static void get_own_key(struct connection *c)
{
    command(c, "get key%zu", c->session);
}

static void add_readers(uint32_t gateway)
{
    for (uint32_t i = 0; i < READERS; i++) {
        (void)add_connection(gateway, get_own_key);
    }
}

static void send_all_gets(void)
{
    for (uint32_t i = 0; i < READERS; i++) {
        get_own_key(&w.connections[i]);
        proxy_send(w.connections[i].gateway, i);
    }
}

static struct bytes reply_of(uint32_t reader)
{
    return buffer_bytes(proxy_replies(w.connections[reader].gateway, reader));
}

static uint64_t requests_at_replicas(void)
{
    const struct replicas *c = replicas_of(trips_run(w.trips));
    uint64_t n = 0;

    for (uint8_t host = 0; host < c->hosts_n; host++) {
        for (uint32_t shard = 0; shard < run_shards(trips_run(w.trips)); shard++) {
            n += replica_rpc_counters(shards_at(&c->ends[c->runs[host]], shard))->requests_in;
        }
    }
    return n;
}

static double requests_for_each_get(uint8_t workers_n, bool is_durable)
{
    uint64_t before;
    double requests;
    struct sum s;

    open_gateways_at(swarm_with_workers(workers_n, is_durable), 1, 0);
    add_readers(0);
    run_for(30);
    before = requests_at_replicas();
    run_for(30);
    s = sum_of(get_own_key);
    requests = (double)(requests_at_replicas() - before) / s.done_n;
    printf("%u workers: at most %.1f round trips, %.2f requests\n", workers_n, s.longest, requests);
    assert_true(s.refused_n == 0 && s.longest < 1.6);
    trips_close(w.trips);
    return requests;
}

static void workers_add_hardly_any_requests(void **state)
{
    (void)state;
    assert_true(requests_for_each_get(WORKERS, false) < 1.5 * requests_for_each_get(1, false));
    assert_true(requests_for_each_get(WORKERS, true) < 1.5 * requests_for_each_get(1, true));
}

/* The values end with the number of their key. Returns whether one round trip was enough. */
static bool reads_values_at_once(const uint32_t lengths[static READERS])
{
    char text[64];
    bool is_quick = true;

    open_gateways_at(swarm_with_workers(WORKERS, false), 1, 0);
    add_readers(0);
    run_for(30);
    for (uint32_t i = 0; i < READERS; i++) {
        (void)snprintf(text, sizeof(text), "setrange key%u %u %02u", i, lengths[i] - 2, i);
        (void)ask(&w.connections[i], text);
    }
    trips_pass(w.trips, 5 * RTT_NS);
    send_all_gets();
    trips_pass(w.trips, 8 * RTT_NS / 5);
    for (uint32_t i = 0; i < READERS; i++) {
        is_quick = is_quick && reply_of(i).n != 0;
    }
    trips_pass(w.trips, 50 * RTT_NS);
    for (uint32_t i = 0; i < READERS; i++) {
        const size_t head = (size_t)snprintf(text, sizeof(text), "$%u\r\n", lengths[i]);

        assert_int_equal(reply_of(i).n, head + lengths[i] + 2);
        assert_memory_equal(reply_of(i).p, text, head);
        (void)snprintf(text, sizeof(text), "%02u\r\n", i);
        assert_memory_equal(reply_of(i).p + reply_of(i).n - 4, text, 4);
    }
    trips_close(w.trips);
    return is_quick;
}

static void long_values_among_short_ones_are_read_right(void **state)
{
    (void)state;
    assert_true(reads_values_at_once((uint32_t[]){2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13}));
    assert_true(reads_values_at_once((uint32_t[]){2, 3, 4, 5000, 6, 7, 8, 9, 10, 11, 12, 13}));
    /* Together these exceed an answer, so some are fetched from a coordinator. */
    assert_false(reads_values_at_once(
        (uint32_t[]){4000, 4000, 4000, 4000, 4000, 4000, 4000, 4000, 4000, 4000, 4000, 4000}));
}

/* The home answers a commit, but can tell no other replica. Its partner only holds the keys. */
static bool reads_old_value(uint32_t key, uint8_t reader_zone)
{
    struct swarm swarm = swarm_with_workers(WORKERS, false);
    struct connection *writer;
    char text[64];
    bool is_old;

    swarm.zones.of_client[0] = 0;
    swarm.zones.of_client[1] = reader_zone;
    open_gateways_at(swarm, 2, 0);
    add_readers(1);
    run_for(10);
    writer = add_connection(0, NULL);
    (void)snprintf(text, sizeof(text), "mset key%u old other old", key);
    (void)ask(writer, text);
    trips_pass(w.trips, 5 * RTT_NS);
    command(writer, "mset key%u new other new", key);
    proxy_send(writer->gateway, writer->session);
    trips_pass(w.trips, 3 * RTT_NS / 4);
    faults_set_blocked(trips_run(w.trips), 0, 1, true);
    faults_set_blocked(trips_run(w.trips), 0, 2, true);
    trips_pass(w.trips, RTT_NS);
    take_replies(writer);
    assert_true(writer->owed_n == 0 && writer->refused_n == 0);
    send_all_gets();
    trips_pass(w.trips, 500 * RTT_NS);
    is_old = !bytes_equal(reply_of(key), word_of("$3\r\nnew\r\n"));
    trips_close(w.trips);
    return is_old;
}

static uint32_t count_old_reads(uint64_t bug)
{
    uint32_t n = 0;

    replica_bug = bug;
    for (uint32_t key = 0; key < READERS / 2; key++) {
        n += (uint32_t)reads_old_value(key, 1) + reads_old_value(key, 2);
    }
    replica_bug = 0;
    return n;
}

/* STG-5 */
static void a_get_waits_for_the_stages_of_its_own_worker(void **state)
{
    (void)state;
    assert_int_equal(count_old_reads(0), 0);
    assert_int_not_equal(count_old_reads(REPLICA_PLANT_BRANCH_PASSES_HOLDS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(workers_add_hardly_any_requests),
        cmocka_unit_test(long_values_among_short_ones_are_read_right),
        cmocka_unit_test(a_get_waits_for_the_stages_of_its_own_worker),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
