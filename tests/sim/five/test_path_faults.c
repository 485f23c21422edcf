// SPDX-License-Identifier: Apache-2.0
/*
 * Commits among five replicas meet sequences of faults that random runs hardly ever draw (STG-8,
 * STG-50, STG-52 to STG-55). Each case runs twice: the rule must hold, and it must fail with
 * the bug that is injected for it.
 *
 * Each replica has its own zone, and the writer is beside the first one. So the path is HOME,
 * MIDDLE, LAST.
 */
#include "sim/faults/faults.h"
#include "sim/faults/replica_plants.h"
#include "trusted/abd/gc/abd_gc.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_holds.h"

/* This comes last, because its variable `w` would be shadowed in the headers above. */
#include "tests/sim/connections_world.h"

enum { HOME, MIDDLE, LAST, FOURTH, FIFTH, NODES, ALL = (1 << NODES) - 1 };
enum { WRITER, READER };

static const uint64_t MS = UINT64_C(1000000);
/* The name of a commit has ended by then, and nobody sends the commit any more. */
static const uint64_t END_NS = UINT64_C(10000000000);

static bool has_workers;
static struct tag old_tag;

#define SET_OF(host) (1U << (host))

static struct run *run(void)
{
    return trips_run(w.trips);
}

static struct store *store_at(uint8_t host)
{
    return run()->ops->store(run(), host, run_group_of(run(), word_of("a")));
}

static struct tag tag_at(uint8_t host)
{
    struct store_entry e = {0};

    return store_find_with(store_at(host), word_of("a"), HOLDS_BYPASSED, &e) == OK
               ? e.tag
               : (struct tag){0};
}

static bool has_applied(uint8_t host)
{
    return tag_compare(tag_at(host), old_tag) > 0;
}

static bool holds(uint8_t host)
{
    return store_holder(store_at(host), word_of("a"), false) != 0;
}

static void cut(unsigned from, unsigned to, bool is_cut)
{
    for (uint8_t i = 0; i < (uint8_t)NODES; i++) {
        for (uint8_t k = 0; k < (uint8_t)NODES; k++) {
            if (i != k && (from & SET_OF(i)) != 0 && (to & SET_OF(k)) != 0) {
                faults_set_blocked(run(), i, k, is_cut);
            }
        }
    }
}

static void connect_sets(unsigned these, unsigned those)
{
    cut(these, those, false);
    cut(those, these, false);
}

static void isolate(unsigned hosts)
{
    cut(hosts, ALL, true);
    cut(ALL, hosts, true);
}

/* Returns false if that has not happened in time. */
static bool await(bool (*is_so)(uint8_t host), uint8_t host, uint64_t most_ns)
{
    const uint64_t until_ns = now_ns() + most_ns;

    while (!is_so(host) && now_ns() < until_ns) {
        trips_pass(w.trips, RTT_NS / 10);
    }
    return is_so(host);
}

static bool is_answered(uint8_t connection)
{
    take_replies(&w.connections[connection]);
    return w.connections[connection].owed_n == 0;
}

static void send_command(uint8_t connection, const char *text)
{
    command(&w.connections[connection], "%s", text);
    proxy_send(w.connections[connection].gateway, w.connections[connection].session);
}

static void open_cluster(bool is_durable, uint64_t bug)
{
    struct swarm s = trips_swarm(NODES, RTT_NS);

    s.zones.of_client[WRITER] = HOME;
    s.zones.of_client[READER] = FOURTH;
    s.durable = s.dynamic = is_durable;
    if (has_workers) {
        s.workers_n = s.groups_n = 4;
        s.groups_first = 1;
        s.keeps_groups = s.has_groups_of_five = true;
    }
    replica_bug = bug;
    open_gateways_at(s, 2, 0);
    (void)add_connection(WRITER, NULL);
    (void)add_connection(READER, NULL);
    (void)ask(&w.connections[WRITER], "mset a old b old c old d old e old f old");
    trips_pass(w.trips, 20 * MS);
    old_tag = tag_at(HOME);
}

static void begin_commit(void)
{
    send_command(WRITER, "mset a new b new c new d new e new f new");
    assert_true(await(holds, MIDDLE, 2 * RTT_NS));
}

/* Waits for the reply to an MGET of two keys. */
static bool reply_is_new(uint8_t connection)
{
    const struct connection *c = &w.connections[connection];
    const struct buffer *reply = proxy_replies(c->gateway, c->session);

    while (buffer_length(reply) == 0) {
        trips_step(w.trips);
    }
    return bytes_equal(buffer_bytes(reply), word_of("*2\r\n$3\r\nnew\r\n$3\r\nnew\r\n"));
}

static bool reads_new(void)
{
    send_command(READER, "mget a f");
    return reply_is_new(READER);
}

static void expect_rule(bool (*keeps_rule)(uint64_t bug), uint64_t bug)
{
    for (int i = 0; i < 2; i++) {
        has_workers = i == 1;
        assert_true(keeps_rule(0));
        trips_close(w.trips);
    }
    has_workers = false;
    assert_false(keeps_rule(bug));
    trips_close(w.trips);
}

/* ---- the cases ---- */

/* Only the middle hears that the home has applied the commit. It must not let the name end before a
 * majority has the commit, or the last replica would fetch the old values. */
static bool answered_commit_outlasts_its_name(uint64_t bug)
{
    open_cluster(false, bug);
    cut(SET_OF(HOME), ALL & ~SET_OF(MIDDLE), true);
    begin_commit();
    assert_true(await(has_applied, MIDDLE, 3 * RTT_NS));
    isolate(SET_OF(HOME) | SET_OF(LAST));
    trips_pass(w.trips, END_NS);
    isolate(SET_OF(MIDDLE));
    connect_sets(SET_OF(LAST), SET_OF(FOURTH) | SET_OF(FIFTH));
    trips_pass(w.trips, END_NS);
    assert_false(holds(LAST));
    return has_applied(LAST) && has_applied(FOURTH);
}

static void a_stage_stays_open_until_three_have_applied(void **state)
{
    (void)state;
    expect_rule(answered_commit_outlasts_its_name, ABD_PLANT_PATH_CLOSES_EARLY);
}

/* The last replica sleeps through the end of the name. Its nearest peer has missed the commit. */
static bool sleeper_fetches_the_commit(uint64_t bug)
{
    open_cluster(false, bug);
    isolate(SET_OF(FIFTH));
    cut(SET_OF(HOME), SET_OF(LAST), true);
    begin_commit();
    assert_true(await(has_applied, HOME, 3 * RTT_NS));
    isolate(SET_OF(LAST));
    trips_pass(w.trips, END_NS);
    connect_sets(SET_OF(FIFTH), ALL);
    trips_pass(w.trips, END_NS);
    assert_true(!has_applied(FIFTH) && !has_applied(LAST));
    run()->swarm.zones.one_way_ns[FOURTH][LAST] = 5 * RTT_NS;
    connect_sets(SET_OF(LAST), SET_OF(FOURTH));
    trips_pass(w.trips, END_NS);
    assert_false(holds(LAST));
    return has_applied(LAST);
}

static void a_forgotten_commit_is_fetched_from_two_peers(void **state)
{
    (void)state;
    expect_rule(sleeper_fetches_the_commit, ABD_PLANT_PATH_FETCHES_ONE);
}

/* The STAGE is on its way for so long that the middle has been ready for the end of its name. */
static bool late_commit_stops_at_the_middle(uint64_t bug)
{
    open_cluster(false, bug);
    run()->swarm.zones.one_way_ns[HOME][MIDDLE] = END_NS;
    cut(SET_OF(HOME), ALL & ~SET_OF(MIDDLE), true);
    send_command(WRITER, "mset a new b new c new d new e new f new");
    assert_true(await(holds, HOME, RTT_NS));
    trips_kill_gateway(w.trips, WRITER);
    trips_pass(w.trips, END_NS - 2 * RTT_NS);
    return !await(holds, MIDDLE, 4 * RTT_NS);
}

static void the_middle_passes_on_only_what_it_can_accept(void **state)
{
    (void)state;
    expect_rule(late_commit_stops_at_the_middle, ABD_PLANT_PATH_PASSES_LATE);
}

/* The middle never learns the tag, and the home settles the commit with the others. The writer goes
 * on, and the middle then meets only replicas from outside its path. */
static bool middle_without_tag_applies(uint64_t bug)
{
    open_cluster(false, bug);
    isolate(SET_OF(FIFTH));
    cut(SET_OF(LAST), SET_OF(MIDDLE), true);
    begin_commit();
    assert_true(await(holds, LAST, RTT_NS));
    isolate(SET_OF(MIDDLE));
    assert_true(await(is_answered, WRITER, 500 * MS) && has_applied(HOME));
    for (int i = 0; i < 8; i++) {
        (void)ask(&w.connections[WRITER], "mset g new h new");
    }
    connect_sets(SET_OF(MIDDLE), SET_OF(FOURTH) | SET_OF(FIFTH));
    trips_pass(w.trips, END_NS);
    assert_false(holds(MIDDLE));
    return has_applied(MIDDLE);
}

static void a_settled_commit_does_not_free_its_lane(void **state)
{
    (void)state;
    expect_rule(middle_without_tag_applies, ABD_PLANT_PATH_FREES_LANE);
}

/* The power fails as soon as the writer has its answer. Of the path, only the middle returns. */
static bool answered_commit_returns_with_the_middle(uint64_t bug)
{
    struct replicas *c;

    open_cluster(true, bug);
    c = replicas_of(run());
    begin_commit();
    cut(SET_OF(HOME), ALL, true);
    assert_true(await(is_answered, WRITER, 3 * RTT_NS));
    for (uint8_t host = 0; host < (uint8_t)NODES; host++) {
        process_end(run(), c->runs[host], false);
    }
    c->host_down_until_ns[HOME] = c->host_down_until_ns[LAST] = UINT64_MAX;
    cut(ALL, ALL, false);
    trips_pass(w.trips, 6 * END_NS);
    assert_true(c->runs[HOME] == NOBODY && c->runs[LAST] == NOBODY && c->runs[FOURTH] != NOBODY);
    return has_applied(FOURTH);
}

static void the_middle_flushes_what_it_accepts(void **state)
{
    (void)state;
    expect_rule(answered_commit_returns_with_the_middle, ABD_PLANT_PATH_MIDDLE_UNLOGGED);
}

static size_t flushed_bytes(uint8_t host)
{
    const struct power_disk *disk = &replicas_of(run())->disks[host];
    size_t n = 0;

    for (size_t shard = 0; shard < POWER_SHARDS; shard++) {
        for (size_t file = 0; file < JOURNAL_FILES; file++) {
            n += disk->journal[shard].file[file].flushed;
        }
    }
    return n;
}

/* The home falls silent after its confirmation, so the middle spreads the commit. The receivers
 * count it as one that has the results on disk. */
static bool middle_flushes_before_it_spreads(uint64_t bug)
{
    size_t before;

    open_cluster(true, bug);
    cut(SET_OF(HOME), ALL & ~SET_OF(MIDDLE), true);
    begin_commit();
    assert_true(await(has_applied, MIDDLE, 3 * RTT_NS));
    isolate(SET_OF(HOME) | SET_OF(LAST));
    before = flushed_bytes(MIDDLE);
    assert_true(await(has_applied, FOURTH, 500 * MS));
    return flushed_bytes(MIDDLE) > before;
}

static void a_replica_spreads_only_what_it_has_flushed(void **state)
{
    (void)state;
    expect_rule(middle_flushes_before_it_spreads, ABD_PLANT_PATH_SPREADS_UNFLUSHED);
}

/* Home and middle are lost, as with their zone, and only the last replica has the commit on disk.
 * The two others must both have it before either shows it. Then the three serve it. */
static bool three_disks_have_it_before_any_store(uint64_t bug)
{
    bool is_on_three_disks;

    open_cluster(true, bug);
    cut(SET_OF(LAST), SET_OF(MIDDLE), true);
    run()->swarm.zones.one_way_ns[LAST][FIFTH] = 3 * RTT_NS;
    begin_commit();
    assert_true(await(holds, LAST, RTT_NS));
    trips_kill_gateway(w.trips, WRITER);
    isolate(SET_OF(HOME) | SET_OF(MIDDLE));
    assert_true(await(has_applied, FOURTH, 500 * MS));
    is_on_three_disks = holds(FIFTH) || has_applied(FIFTH);
    assert_true(reads_new());
    return is_on_three_disks;
}

static void replicas_outside_the_path_help_to_finish_a_commit(void **state)
{
    (void)state;
    expect_rule(three_disks_have_it_before_any_store, ABD_PLANT_PATH_APPLIES_ON_TWO);
}

/* Takes a step of collection at each worker of the host that has keys, as its leader would ask for.
 * Returns how many have agreed. */
static unsigned count_agreeing(uint8_t host, enum collect_step step, uint32_t stamp)
{
    const struct replicas *c = replicas_of(run());
    const struct collect_ask ask = {.step = step, .round = 1, .gc = stamp};
    unsigned n = 0;

    for (uint32_t shard = 0; shard < run_shards(run()); shard++) {
        struct replica *r = shards_at(&c->ends[c->runs[host]], shard);
        struct store_stats stats;

        store_stats(r->groups[0]->store, &stats);
        n += stats.keys != 0 && abd_gc_step(r->groups[0]->abd, &ask, &r->out) == OK;
    }
    return n;
}

/* A member has agreed to a barrier, and then becomes a helper for a commit from before it. If it
 * listed keys now, it could spread their old values after their tombstones are dropped. */
static bool helper_stops_the_collection(uint64_t bug)
{
    enum { STAMP = 1000 };

    open_cluster(true, bug);
    cut(SET_OF(LAST), SET_OF(MIDDLE), true);
    begin_commit();
    assert_true(await(holds, LAST, RTT_NS));
    trips_kill_gateway(w.trips, WRITER);
    isolate(SET_OF(HOME) | SET_OF(MIDDLE));
    assert_in_range(count_agreeing(FOURTH, COLLECT_DRAIN, STAMP), has_workers ? 2 : 1, 4);
    assert_true(await(holds, FOURTH, 500 * MS));
    cut(ALL, ALL, false);
    assert_true(await(has_applied, FOURTH, 500 * MS));
    return count_agreeing(FOURTH, COLLECT_LIST, STAMP) == 0;
}

/* COL-16 */
static void a_helper_does_not_take_a_commit_past_a_barrier(void **state)
{
    (void)state;
    expect_rule(helper_stops_the_collection, ABD_PLANT_PATH_HELPER_RESTAMPS);
}

/* The reader's commits now take the path FOURTH, FIFTH and the one replica of the writer's path
 * that is not among these two. Neither of them hears of those commits. */
static void open_cluster_that_leaves_out(uint8_t one, uint8_t other, uint64_t bug)
{
    struct zones *z;

    open_cluster(false, bug);
    z = &run()->swarm.zones;
    z->one_way_ns[FIFTH][one] = z->one_way_ns[one][FIFTH] = 4 * MS;
    z->one_way_ns[FIFTH][other] = z->one_way_ns[other][FIFTH] = 4 * MS;
    trips_pass(w.trips, 3 * END_NS);
    (void)ask(&w.connections[READER], "mset g new h new");
    (void)ask(&w.connections[WRITER], "mget g h");
    cut(SET_OF(FOURTH), SET_OF(one) | SET_OF(other), true);
}

/* The writer's commit has read g, and is on its way to the last replica. No other majority may
 * change g meanwhile, although the home is not part of that one. */
static bool key_that_was_read_stays(uint64_t bug)
{
    open_cluster_that_leaves_out(HOME, LAST, bug);
    run()->swarm.zones.one_way_ns[MIDDLE][LAST] = 4 * MS;
    send_command(WRITER, "eval redis.call('set',KEYS[1],redis.call('get',KEYS[2])) 2 a g");
    assert_true(await(holds, MIDDLE, 2 * RTT_NS));
    send_command(READER, "mset g newer h newer");
    assert_true(await(holds, LAST, 5 * MS));
    return !is_answered(READER);
}

static void the_middle_holds_the_keys_that_are_only_read(void **state)
{
    (void)state;
    expect_rule(key_that_was_read_stays, ABD_PLANT_PATH_READS_UNHELD);
}

static bool read_notices_a_commit_at_the_last(uint64_t bug)
{
    open_cluster_that_leaves_out(HOME, MIDDLE, bug);
    (void)ask(&w.connections[WRITER], "mget a f");
    (void)ask(&w.connections[READER], "mset a new f new");
    send_command(WRITER, "mget a f");
    return reply_is_new(WRITER);
}

static void a_read_asks_three_replicas(void **state)
{
    (void)state;
    expect_rule(read_notices_a_commit_at_the_last, REPLICA_PLANT_CHECK_ALWAYS_SAME);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stage_stays_open_until_three_have_applied),
        cmocka_unit_test(a_forgotten_commit_is_fetched_from_two_peers),
        cmocka_unit_test(the_middle_passes_on_only_what_it_can_accept),
        cmocka_unit_test(a_settled_commit_does_not_free_its_lane),
        cmocka_unit_test(the_middle_flushes_what_it_accepts),
        cmocka_unit_test(a_replica_spreads_only_what_it_has_flushed),
        cmocka_unit_test(replicas_outside_the_path_help_to_finish_a_commit),
        cmocka_unit_test(a_helper_does_not_take_a_commit_past_a_barrier),
        cmocka_unit_test(the_middle_holds_the_keys_that_are_only_read),
        cmocka_unit_test(a_read_asks_three_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
