// SPDX-License-Identifier: Apache-2.0
/* Counts the messages of a client's bursts in clusters with several groups, and each node's
 * share of them. */
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { BURST = 12, KEY_LEN = 16, GROUPS = 4 };

static struct trips *trips;
static uint32_t pending;

static struct end *end_at(uint32_t i)
{
    return &replicas_of(trips_run(trips))->ends[i];
}

static struct replica_report report_of(uint32_t node)
{
    struct replica_report r;

    replica_report(end_at(node)->replica, &r);
    return r;
}

static struct bytes key_of(size_t number, char to[static KEY_LEN + 1])
{
    (void)snprintf(to, KEY_LEN + 1, "%016zx", number * 0x9e3779b97f4a7c15U);
    return (struct bytes){(const uint8_t *)to, KEY_LEN};
}

/* The value of each key is the key itself. */
static void on_answer(void *op, size_t user, enum err status, struct bytes value)
{
    char key[KEY_LEN + 1];

    assert_int_equal(status, OK);
    if (*(enum client_op *)op == CLIENT_GET) {
        assert_int_equal(value.n, KEY_LEN);
        assert_memory_equal(value.p, key_of(user, key).p, KEY_LEN);
    }
    pending--;
}

/* Returns the requests that all nodes have received meanwhile, from the client and each other. */
static uint64_t run_bursts(enum client_op op, size_t bursts_n, uint32_t burst)
{
    const struct run *r = trips_run(trips);
    uint64_t requests = 0;

    for (uint32_t node = 0; node < r->swarm.nodes_n; node++) {
        requests -= report_of(node).rpc.requests_in;
    }
    for (size_t i = 0; i < bursts_n * burst; i++) {
        char key[KEY_LEN + 1];
        struct core_request q = {.op = op, .key = key_of(i, key), .timeout_ms = 1000, .user = i};

        q.value = op == CLIENT_PUT ? q.key : q.value;
        if (++pending < burst) {
            assert_int_equal(core_submit(end_at(FIRST_CLIENT)->core, r->world.now_ns, &q), OK);
            continue;
        }
        trips_submit(trips, 0, &q, (struct trips_listener){on_answer, &op});
        while (pending > 0) {
            trips_step(trips);
        }
    }
    trips_pass(trips, MS);
    for (uint32_t node = 0; node < r->swarm.nodes_n; node++) {
        requests += report_of(node).rpc.requests_in;
    }
    return requests;
}

static void open_cluster(uint8_t nodes_n, uint8_t groups_n)
{
    struct swarm s = trips_swarm(nodes_n, 0);

    s.groups_n = groups_n;
    trips = trips_open(&s, 1);
}

/* ABD-23, ABD-28. Six nodes form two sets of voters. */
static void requests_for_one_node_share_a_message_across_groups(void **state)
{
    enum { BURSTS = 100, PROBES = 40 };

    (void)state;
    for (uint64_t sets = 1; sets <= 2; sets++) {
        open_cluster((uint8_t)(3 * sets), GROUPS);
        (void)run_bursts(CLIENT_PUT, BURSTS, BURST); /* The client reads the clocks. */
        /* Beside each put there is a bundle for the partner, and at most one for the third. */
        assert_in_range(run_bursts(CLIENT_PUT, BURSTS, BURST), 1,
                        BURSTS * (BURST + 2 * sets) + PROBES);
        assert_in_range(run_bursts(CLIENT_GET, BURSTS, BURST), 1, 2 * sets * BURSTS + PROBES);
        trips_close(trips);
    }
}

/* CLI-6: a gateway is one client, and may be the only one. */
static void one_client_loads_all_nodes_equally(void **state)
{
    enum { BURSTS = 48 };

    (void)state;
    for (uint8_t nodes_n = 3; nodes_n <= 6; nodes_n += 3) {
        const uint32_t share = BURSTS * TRIPS_DEPTH_MAX / nodes_n;

        open_cluster(nodes_n, nodes_n == 3 ? 1 : GROUPS);
        (void)run_bursts(CLIENT_PUT, BURSTS, TRIPS_DEPTH_MAX);
        (void)run_bursts(CLIENT_GET, BURSTS, TRIPS_DEPTH_MAX);
        for (uint32_t node = 0; node < nodes_n; node++) {
            assert_in_range(report_of(node).abd.puts, share - share / 8, share + share / 8);
            assert_in_range(report_of(node).abd.shown, share - share / 8, share + share / 8);
        }
        trips_close(trips);
    }
}

/* STORE-28, STORE-32 */
static void prefetched_keys_are_found_in_their_own_groups(void **state)
{
    (void)state;
    open_cluster(3, GROUPS);
    (void)run_bursts(CLIENT_PUT, 2700, BURST);
    assert_true(store_waits(replica_store(end_at(0)->replica)));
    (void)run_bursts(CLIENT_GET, 2700, BURST);
    assert_int_equal(core_counters(end_at(FIRST_CLIENT)->core)->look_differed, 0);
    trips_close(trips);
}

/* Sends requests for n keys at once, and stores the timestamp of each answer by its key. */
static void ask_together(enum client_op op, size_t first, size_t n, uint64_t *stamps)
{
    struct core *core = end_at(FIRST_CLIENT)->core;
    struct core_completion done;

    for (size_t i = first; i < first + n; i++) {
        char key[KEY_LEN + 1];
        const struct core_request q = {.op = op,
                                       .key = key_of(i, key),
                                       .timeout_ms = 1000,
                                       .needs_flush = op == CLIENT_GET,
                                       .user = i};

        assert_int_equal(core_submit(core, trips_run(trips)->world.now_ns, &q), OK);
    }
    replicas_pump(trips_run(trips), FIRST_CLIENT);
    trips_pass(trips, 10 * MS);
    for (size_t i = 0; i < n; i++) {
        assert_true(core_take(core, &done));
        stamps[done.user] = done.tag.ts;
    }
    core_release(core);
}

/* TXN-8: with the gc epoch of another group, a transaction would miss a key that came and went. */
static void a_proof_of_absence_is_that_of_the_keys_own_group(void **state)
{
    struct swarm s = trips_swarm(3, 0);
    uint64_t alone[BURST], together[BURST];
    bool epochs_differ = false;

    (void)state;
    s.groups_n = GROUPS;
    s.collect_ns = 10 * MS;
    trips = trips_open(&s, 1);
    (void)trips_lend(trips, 0);
    ask_together(CLIENT_DELETE, 0, 1, alone);
    trips_pass(trips, 5000 * MS);
    for (size_t i = 0; i < BURST; i++) {
        ask_together(CLIENT_GET, i, 1, alone);
        epochs_differ |= alone[i] != alone[0];
    }
    assert_true(epochs_differ);
    ask_together(CLIENT_GET, 0, BURST, together);
    assert_memory_equal(together, alone, sizeof(alone));
    trips_close(trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_for_one_node_share_a_message_across_groups),
        cmocka_unit_test(one_client_loads_all_nodes_equally),
        cmocka_unit_test(a_proof_of_absence_is_that_of_the_keys_own_group),
        cmocka_unit_test(prefetched_keys_are_found_in_their_own_groups),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
