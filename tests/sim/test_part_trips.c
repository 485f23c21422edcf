// SPDX-License-Identifier: Apache-2.0
/* Counts the round trips and requests of commits in clusters with several groups and workers, in
 * virtual time (STG-1, GROW-14). It prints its figures. */
#include "sim/faults/faults.h"
#include "sim/faults/replica_plants.h"
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

static void transaction(struct connection *c)
{
    command(c, "multi");
    command(c, "sadd {%zu}:set %u", c->session, w.numbers++ % 1000);
    command(c, "lpush {%zu}:list element", c->session);
    command(c, "exec");
}

static void script(struct connection *c)
{
    command(c, "eval redis.call('hset',KEYS[1]..redis.call('incr',KEYS[1]),'f','v') 1 {%zu}:id",
            c->session);
}

static void pipeline(struct connection *c)
{
    for (int i = 0; i < 16; i++) {
        command(c, "set {%zu}:%u value", c->session, w.numbers++);
    }
}

/* The key has no tag, and its value soon takes many pages. */
static void paged_hash(struct connection *c)
{
    for (int i = 0; i < 16; i++) {
        w.numbers++;
        command(c, "hset hash%zu %u %0400u", c->session, w.numbers % 101, w.numbers);
    }
}

static void pipeline_without_tags(struct connection *c)
{
    for (int i = 0; i < 16; i++) {
        command(c, "set key%u value", w.numbers++);
    }
}

static void transaction_across_tags(struct connection *c)
{
    command(c, "multi");
    for (int i = 0; i < 8; i++) {
        command(c, "incr {%d}:%zu", i, c->session);
    }
    command(c, "exec");
}

struct shape {
    uint8_t nodes_n, groups_n;
    bool has_two_workers, is_durable, ignores_tags;
};

struct cost {
    double trips, requests;
};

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

static struct cost measure(struct shape shape, void (*write)(struct connection *c),
                           uint32_t connections_n)
{
    struct swarm swarm = trips_swarm(shape.nodes_n, RTT_NS);
    struct cost cost;
    uint64_t before;
    struct sum s;

    zones_init(&swarm.zones, 3, RTT_NS);
    swarm.zones.of_client[0] = 1;
    swarm.groups_n = shape.groups_n;
    swarm.two_shards = shape.has_two_workers;
    swarm.uses_hash_tags = !shape.ignores_tags;
    swarm.durable = swarm.dynamic = shape.is_durable;
    open_gateways_at(swarm, 1, 0);
    for (uint32_t n = 0; n < connections_n; n++) {
        (void)add_connection(0, write);
    }
    run_for(30);
    before = requests_at_replicas();
    run_for(15);
    s = sum_of(write);
    assert_int_equal(s.refused_n, 0);
    cost = (struct cost){s.longest, (double)(requests_at_replicas() - before) / s.done_n};
    printf("  %u nodes, %u groups, %d workers%s%s: at most %.1f round trips, %.1f requests\n",
           shape.nodes_n, shape.groups_n, 1 + shape.has_two_workers,
           shape.is_durable ? ", durable" : "", shape.ignores_tags ? ", without hash tags" : "",
           cost.trips, cost.requests);
    trips_close(w.trips);
    return cost;
}

static const struct shape six_nodes = {.nodes_n = 6, .groups_n = 4};

static void a_commit_within_a_tag_costs_as_much_as_on_three_nodes(void **state)
{
    enum { CONNECTIONS = 8 };
    static const struct {
        const char *name;
        void (*write)(struct connection *c);
    } loads[] = {
        {"MULTI", transaction}, {"script", script}, {"pipeline", pipeline}, {"pages", paged_hash}};
    const struct shape shapes[] = {six_nodes,
                                   {3, 2, .has_two_workers = true},
                                   {6, 4, .has_two_workers = true, .is_durable = true}};

    (void)state;
    for (size_t i = 0; i < countof(loads); i++) {
        struct cost smallest;

        printf("%s\n", loads[i].name);
        smallest =
            measure((struct shape){.nodes_n = 3, .groups_n = 1}, loads[i].write, CONNECTIONS);
        for (size_t k = 0; k < countof(shapes); k++) {
            const struct cost cost = measure(shapes[k], loads[i].write, CONNECTIONS);

            assert_true(cost.trips <= 1.6 &&
                        cost.requests <= 2 * (smallest.requests > 2 ? smallest.requests
                                                                    : 2)); /* a read and a commit */
        }
        assert_true(
            measure((struct shape){6, 4, .ignores_tags = true}, loads[i].write, CONNECTIONS).trips >
            2);
    }
}

static void commits_across_tags_are_served_too(void **state)
{
    (void)state;
    assert_true(measure(six_nodes, transaction_across_tags, 8).trips <= 4.5);
    assert_true(measure(six_nodes, pipeline_without_tags, 16).trips <= 4.5);
    assert_true(measure(six_nodes, pipeline_without_tags, 50).trips <= 4.5);
}

enum { READERS = 6 };

static void get_own_tag(struct connection *c)
{
    command(c, "get {%zu}:first", c->session);
}

static void set_two_keys(struct connection *c)
{
    command(c, "mset {%u}:first %s {%u}:second value", w.numbers, w.prefix, w.numbers);
}

static void send_now(struct connection *c)
{
    c->write(c);
    proxy_send(c->gateway, c->session);
}

/* The home answers a commit, but can tell no other replica. Then the gets of several groups share a
 * look. */
static bool reads_old_value(uint32_t tag, uint8_t reader_zone)
{
    struct swarm swarm = trips_swarm(3, RTT_NS);
    struct connection *writer;
    const struct buffer *reply;
    bool is_old;

    swarm.groups_n = 4;
    swarm.uses_hash_tags = true;
    swarm.zones.of_client[0] = 0;
    swarm.zones.of_client[1] = reader_zone;
    open_gateways_at(swarm, 2, 0);
    for (uint32_t i = 0; i < READERS; i++) {
        (void)add_connection(1, get_own_tag);
    }
    writer = add_connection(0, set_two_keys);
    w.numbers = tag;
    run_for(10);
    trips_pass(w.trips, 5 * RTT_NS);
    for (uint32_t i = 0; i < READERS; i++) { /* The gateway caches the old values. */
        send_now(&w.connections[i]);
    }
    trips_pass(w.trips, 5 * RTT_NS);
    for (uint32_t i = 0; i < READERS; i++) {
        take_replies(&w.connections[i]);
    }
    w.prefix = "new";
    send_now(writer);
    trips_pass(w.trips, 3 * RTT_NS / 4);
    faults_set_blocked(trips_run(w.trips), 0, 1, true);
    faults_set_blocked(trips_run(w.trips), 0, 2, true);
    trips_pass(w.trips, RTT_NS);
    take_replies(writer);
    assert_true(writer->owed_n == 0 && writer->refused_n == 0);
    for (uint32_t i = 0; i < READERS; i++) {
        send_now(&w.connections[i]);
    }
    trips_pass(w.trips, 500 * RTT_NS);
    reply = proxy_replies(w.gateways[1], tag);
    is_old = !bytes_equal(buffer_bytes(reply), word_of("$3\r\nnew\r\n"));
    trips_close(w.trips);
    return is_old;
}

static uint32_t count_old_reads(uint64_t bug)
{
    uint32_t n = 0;

    replica_bug = bug;
    for (uint32_t tag = 0; tag < READERS; tag++) {
        n += (uint32_t)reads_old_value(tag, 1) + reads_old_value(tag, 2);
    }
    replica_bug = 0;
    return n;
}

/* STG-5 */
static void a_look_waits_for_the_stages_of_all_its_groups(void **state)
{
    (void)state;
    assert_int_equal(count_old_reads(0), 0);
    assert_int_not_equal(count_old_reads(REPLICA_PLANT_CHECK_PASSES_HOLDS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_commit_within_a_tag_costs_as_much_as_on_three_nodes),
        cmocka_unit_test(commits_across_tags_are_served_too),
        cmocka_unit_test(a_look_waits_for_the_stages_of_all_its_groups),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
