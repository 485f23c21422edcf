// SPDX-License-Identifier: Apache-2.0
/* A gateway's cache beside writers, timers and a jump of the clocks (CHK). The reader is in the
 * zone of the first replica. Each rule must hold, and must fail with its injected bug. */
#include "client/core/core_cache.h"
#include "gateway/resp/word.h"
#include "sim/faults/replica_plants.h"
#include "sim/shards.h"
#include "tests/sim/connections_world.h"
#include "trusted/replica/clocks/replica_clocks.h"

#include <stdcountof.h>

static struct connection *reader, *writer;

static struct swarm zones_of(uint8_t nodes_n)
{
    struct swarm s = trips_swarm(nodes_n, RTT_NS);

    s.true_clocks_n = s.hosts_n;
    s.zones.of_client[0] = 0;
    s.zones.of_client[1] = 1;
    return s;
}

static void open_cluster(struct swarm s, uint64_t replica_plant, unsigned core_bug)
{
    replica_bug = replica_plant;
    open_gateways_at(s, 2, 0);
    core_plant(replicas_of(trips_run(w.trips))->ends[FIRST_CLIENT].core, core_bug);
    reader = add_connection(0, nullptr);
    writer = add_connection(1, nullptr);
    for (int i = 0; i < 4; i++) { /* They measure round trips. */
        (void)ask(writer, "mset a old b old c old d old");
        (void)ask(reader, "mget a b c d");
        trips_pass(w.trips, 10 * RTT_NS);
    }
}

/* Whether the reader gets this reply within so many tenths of a round trip. */
static bool reads(const char *text, const char *reply, uint64_t tenths)
{
    struct buffer *replies = proxy_replies(reader->gateway, reader->session);
    const uint64_t sent_ns = now_ns();
    struct proxy_reply parsed;

    command(reader, "%s", text);
    proxy_send(reader->gateway, reader->session);
    while (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &parsed)) {
        trips_step(w.trips);
    }
    const bool is_expected = bytes_equal(buffer_bytes(replies), word_of(reply));

    take_replies(reader);
    return is_expected && trips_tenths(now_ns() - sent_ns, RTT_NS) <= tenths;
}

#define OLD "$3\r\nold\r\n"
#define NEW "$3\r\nnew\r\n"
#define NIL "$-1\r\n"
enum { ONE_TRIP = 11, ANY_TIME = 10000 };

/* CHK-6, CHK-7 */
static void changed_keys_are_read_in_one_round_trip(void **state)
{
    static const struct {
        uint8_t groups_n, workers_n;
        bool is_durable;
    } shapes[] = {{0, 0, false}, {4, 0, false}, {0, 2, false}, {0, 0, true}};

    (void)state;
    for (size_t i = 0; i < countof(shapes); i++) {
        struct swarm s = zones_of(3);

        s.groups_n = shapes[i].workers_n != 0 ? shapes[i].workers_n : shapes[i].groups_n;
        s.workers_n = shapes[i].workers_n;
        s.keeps_groups = s.workers_n != 0;
        s.groups_first = s.keeps_groups;
        s.durable = shapes[i].is_durable;
        open_cluster(s, 0, 0);
        assert_true(reads("mget a b c d", "*4\r\n" OLD OLD OLD OLD, ONE_TRIP));
        (void)ask(writer, "set b new");
        (void)ask(writer, "del d");
        trips_pass(w.trips, 20 * RTT_NS);
        assert_true(reads("mget a b c d", "*4\r\n" OLD NEW OLD NIL, ONE_TRIP));
        (void)ask(writer, "set a new");
        trips_pass(w.trips, 20 * RTT_NS);
        assert_true(reads("get a", NEW, ONE_TRIP));
        trips_close(w.trips);
    }
}

/* A commit begins at the near replica after that has answered, and reaches the far one after its
 * answer. The two agree, but that does not show an instant at which both stored these versions. */
static bool notices_a_commit_between_two_answers(unsigned bug)
{
    struct swarm s = zones_of(3);
    struct buffer *replies;

    s.zones.of_client[1] = 0;
    open_cluster(s, 0, bug);
    (void)ask(writer, "set b new");
    trips_pass(w.trips, 20 * RTT_NS);
    command(reader, "mget a b");
    proxy_send(reader->gateway, reader->session);
    trips_pass(w.trips, RTT_NS / 4);
    (void)ask(writer, "mset a new e new");
    trips_pass(w.trips, 20 * RTT_NS);
    replies = proxy_replies(reader->gateway, reader->session);
    const bool does = bytes_equal(buffer_bytes(replies), word_of("*2\r\n" NEW NEW));

    trips_close(w.trips);
    return does;
}

/* CHK-6, CHK-7 */
static void a_recent_key_counts_only_when_it_is_confirmed(void **state)
{
    (void)state;
    assert_true(notices_a_commit_between_two_answers(0));
    assert_false(notices_a_commit_between_two_answers(CORE_PLANT_CHECK_TRUSTS_RECENT));
    assert_false(notices_a_commit_between_two_answers(CORE_PLANT_CHECK_ONCE));
}

/* The most round trips that a read takes when a far replica has just become very slow. */
static uint64_t trips_beside_a_slow_replica(unsigned bug)
{
    uint64_t most = 0;

    for (uint32_t node = 1; node < 3; node++) {
        open_cluster(zones_of(3), 0, bug);
        trips_run(w.trips)->swarm.zones.late_ns[node] = 500 * RTT_NS;
        most = greater(most, (uint64_t)ask(reader, "mget a b c d"));
        trips_close(w.trips);
    }
    return most;
}

/* CHK-10 */
static void a_late_check_is_repeated_at_another_replica(void **state)
{
    (void)state;
    assert_true(trips_beside_a_slow_replica(0) <= 20);
    assert_true(trips_beside_a_slow_replica(CORE_PLANT_CHECK_KEEPS_PAIR) > 20);
}

static bool sees_a_write_among_many(uint64_t bug)
{
    struct swarm s = zones_of(3);

    s.forgets_changes = true;
    open_cluster(s, bug, 0);
    (void)ask(writer, "set a new");
    (void)ask(writer, "mset e 1 f 1 g 1 h 1 i 1 j 1");
    trips_pass(w.trips, 20 * RTT_NS);
    const bool does = reads("get a", NEW, ONE_TRIP);

    trips_close(w.trips);
    return does;
}

/* CHK-2, CHK-3 */
static void a_write_is_seen_although_the_replicas_have_forgotten_it(void **state)
{
    (void)state;
    assert_true(sees_a_write_among_many(0));
    assert_false(sees_a_write_among_many(STORE_PLANT_CHANGES_OVERRUN));
    assert_false(sees_a_write_among_many(REPLICA_PLANT_CHECK_ALWAYS_SAME));
}

static void write_and_cache(const char *text)
{
    (void)ask(writer, text);
    trips_pass(w.trips, 5 * RTT_NS);
    assert_true(reads("get a", NEW, ONE_TRIP));
    assert_true(reads("get a", NEW, ONE_TRIP));
}

/* The read comes before the replicas have deleted the key by themselves. */
static bool is_gone_at_its_end(unsigned bug)
{
    open_cluster(zones_of(3), 0, bug);
    const uint64_t ends_ns = now_ns() + 53 * RTT_NS;

    write_and_cache("set a new px 50");
    trips_pass(w.trips, ends_ns - now_ns());
    const bool is_gone = reads("get a", NIL, ANY_TIME);

    trips_close(w.trips);
    return is_gone;
}

/* CHK-5 */
static void a_cached_key_expires(void **state)
{
    (void)state;
    assert_true(is_gone_at_its_end(0));
    assert_false(is_gone_at_its_end(CORE_PLANT_CHECK_IGNORES_END));
}

static void set_uptimes(int64_t slept_ms)
{
    struct run *r = trips_run(w.trips);

    for (uint8_t process = 0; process < 3; process++) {
        replica_set_clocks(shards_at(&replicas_of(r)->ends[process], 0), replicas_clock(r, process),
                           (struct clock_offsets){.uptime_ms = slept_ms});
    }
}

static bool is_gone_after_a_sleep(uint64_t bug)
{
    open_cluster(zones_of(3), bug, 0);
    set_uptimes(0);
    write_and_cache("set a new px 5000");
    set_uptimes(6000);
    const bool is_gone = reads("get a", NIL, ANY_TIME);

    trips_close(w.trips);
    return is_gone;
}

/* CHK-2 */
static void a_cached_key_expires_while_its_hosts_sleep(void **state)
{
    (void)state;
    assert_true(is_gone_after_a_sleep(0));
    assert_false(is_gone_after_a_sleep(REPLICA_PLANT_CURSOR_OUTLASTS_SLEEP));
}

static struct cached_copy *copy_of_a(struct core *core)
{
    return core_cache_find(core, word_of("a"), core_cache_hash(core, word_of("a")));
}

/* CHK-4. The test holds the copy as a read does whose batch is suspended. */
static void a_new_value_overwrites_a_copy_unless_a_read_has_it(void **)
{
    open_cluster(zones_of(3), 0, 0);
    struct core *core = replicas_of(trips_run(w.trips))->ends[FIRST_CLIENT].core;
    struct cached_copy *held = copy_of_a(core);

    write_and_cache("set a new");
    assert_ptr_equal(copy_of_a(core), held);
    held->block.users++;
    (void)ask(writer, "set a old");
    trips_pass(w.trips, 5 * RTT_NS);
    assert_true(reads("get a", OLD, ONE_TRIP));
    assert_true(bytes_equal(cached_value(held), word_of("new")));
    core_look_values_give(core, &held->block);
    trips_close(w.trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changed_keys_are_read_in_one_round_trip),
        cmocka_unit_test(a_recent_key_counts_only_when_it_is_confirmed),
        cmocka_unit_test(a_late_check_is_repeated_at_another_replica),
        cmocka_unit_test(a_write_is_seen_although_the_replicas_have_forgotten_it),
        cmocka_unit_test(a_cached_key_expires),
        cmocka_unit_test(a_cached_key_expires_while_its_hosts_sleep),
        cmocka_unit_test(a_new_value_overwrites_a_copy_unless_a_read_has_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
