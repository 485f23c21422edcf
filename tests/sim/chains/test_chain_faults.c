// SPDX-License-Identifier: Apache-2.0
/*
 * A chain of two commits meets sequences of faults that random runs seldom draw (STG-60, STG-62 to
 * STG-65, GW-39). In each case the rule must hold, and it must fail with the bug that is injected
 * for it.
 *
 * The parent increments the keys `both` and `parent`, and the link `both` and `link`. The path
 * begins with HOME and SECOND, and among five replicas it ends with THIRD.
 */
#include "trusted/abd/stage/abd_stage.h"
#include "trusted/replica/replica_internal.h"

/* Its variable `w` must not be declared before the headers above. */
#include "tests/sim/chains/chain_world.h"

enum { SECOND = 1, THIRD, FOURTH, FIFTH, ALL = (1 << 5) - 1 };

#define SET_OF(host) (1U << (host))

/* The name of a commit has ended by then, and nobody sends the commit any more. */
static const uint64_t END_NS = UINT64_C(10000000000);

static const char PARENT[] = "multi; incr both; incr parent; exec";
static const char LINK[] = "multi; incr both; incr link; exec";

static struct connection *first, *second, *rival;
static struct tag old_both, old_parent, old_link;

/* ---- what the replicas have ---- */

static struct store *store_at(uint8_t host, const char *key)
{
    return run()->ops->store(run(), host, run_group_of(run(), word_of(key)));
}

static struct tag tag_at(uint8_t host, const char *key)
{
    struct store_entry e = {0};

    return store_find_with(store_at(host, key), word_of(key), HOLDS_BYPASSED, &e) == OK
               ? e.tag
               : (struct tag){0};
}

static bool has_parent(uint8_t host)
{
    return tag_compare(tag_at(host, "parent"), old_parent) > 0;
}

static bool has_link(uint8_t host)
{
    return tag_compare(tag_at(host, "link"), old_link) > 0;
}

static bool holds_parent(uint8_t host)
{
    return store_holder(store_at(host, "parent"), word_of("parent"), false) != 0;
}

static bool holds_link(uint8_t host)
{
    return store_holder(store_at(host, "link"), word_of("link"), false) != 0;
}

static bool is_rid_of_parent(uint8_t host)
{
    return !holds_parent(host);
}

static const struct abd *abd_at(uint8_t host, uint32_t shard)
{
    const struct replicas *c = replicas_of(run());

    return shards_at(&c->ends[c->runs[host]], shard)->groups[0]->abd;
}

/* The shard of the home that has the stages of the chain. */
static uint32_t lead_shard(void)
{
    uint32_t shard = 0;

    while (abd_at(HOME, shard)->once.stages.oldest == NULL) {
        shard++;
    }
    return shard;
}

static struct write_name oldest_name(uint32_t shard)
{
    return ((const struct abd_stage *)abd_at(HOME, shard)->once.stages.oldest)->op->name;
}

static const struct abd_note *note_at(uint8_t host, uint32_t shard, const struct write_name *name)
{
    return notes_find(&abd_at(host, shard)->once.notes, name, abd_commit_key(abd_at(host, shard)));
}

/* Returns false if that has not happened in time. */
static bool await(bool (*is_so)(uint8_t host), uint8_t host, uint64_t most_ns)
{
    const uint64_t until_ns = now_ns() + most_ns;

    while (!is_so(host) && now_ns() < until_ns) {
        trips_pass(w.trips, RTT_NS / 20);
    }
    return is_so(host);
}

/* ---- faults ---- */

static void cut(unsigned from, unsigned to, bool is_cut)
{
    for (uint8_t i = 0; i < run()->swarm.hosts_n; i++) {
        for (uint8_t k = 0; k < run()->swarm.hosts_n; k++) {
            if ((from & SET_OF(i)) != 0 && (to & SET_OF(k)) != 0) {
                faults_set_blocked(run(), i, k, is_cut);
            }
        }
    }
}

static void isolate(unsigned hosts)
{
    cut(hosts, ALL, true);
    cut(ALL, hosts, true);
}

static void end_all_processes(void)
{
    for (uint8_t host = 0; host < run()->swarm.hosts_n; host++) {
        process_end(run(), replicas_of(run())->runs[host], false);
    }
}

static void lose_unflushed_records(uint8_t host)
{
    for (uint32_t shard = 0; shard < WORKERS; shard++) {
        struct power_journal *j = &replicas_of(run())->disks[host].journal[shard];

        for (unsigned f = 0; f < JOURNAL_FILES; f++) {
            j->file[f].n = j->file[f].flushed;
        }
    }
}

static void cut_power(void)
{
    end_all_processes();
    cut(ALL, ALL, false);
    trips_pass(w.trips, 3 * END_NS);
}

/* ---- the chain ---- */

static void open_keys(struct shape shape)
{
    open_cluster(shape);
    first = add_connection(WRITER, NULL);
    second = add_connection(WRITER, NULL);
    rival = add_connection(RIVAL, NULL);
    (void)call(first, "mset both 0 parent 0 link 0");
    trips_pass(w.trips, 20 * MS);
    old_both = tag_at(HOME, "both");
    old_parent = tag_at(HOME, "parent");
    old_link = tag_at(HOME, "link");
}

static void send_parent(void)
{
    say(first, PARENT);
    assert_true(await(holds_parent, HOME, RTT_NS));
    trips_pass(w.trips, RTT_NS / 4);
}

static void send_link(const char *commands)
{
    say(second, commands);
    assert_true(await(holds_link, HOME, RTT_NS) && holds_parent(HOME));
    trips_pass(w.trips, RTT_NS / 20);
    assert_int_equal(batches_linked(), 1);
}

/* Only the answer about the parent is lost, on its way from the last replica of the path. After the
 * answer about the link, that replica is cut off. The writer is gone, and repeats nothing. */
static void lose_answer_about_parent(uint8_t last)
{
    cut(SET_OF(last), ALL, true);
    send_parent();
    send_link(LINK);
    trips_kill_gateway(w.trips, WRITER);
    assert_true(await(holds_parent, last, RTT_NS));
    trips_pass(w.trips, RTT_NS / 20);
    assert_false(holds_link(last));
    cut(SET_OF(last), SET_OF(last - 1), false);
    assert_true(await(holds_link, last, RTT_NS));
    trips_pass(w.trips, RTT_NS / 20);
    isolate(SET_OF(last));
}

static bool reads(const char *both_parent_link)
{
    char expected[64];

    (void)snprintf(expected, sizeof(expected), "*3 $1 %c $1 %c $1 %c", both_parent_link[0],
                   both_parent_link[1], both_parent_link[2]);
    return strcmp(call(rival, "mget both parent link"), expected) == 0;
}

static void expect_rule(bool (*keeps_rule)(struct shape shape), struct shape planted)
{
    for (int i = 0; i < 2; i++) {
        struct shape shape = planted;

        shape.replica_bug = shape.gateway_bug = 0;
        shape.has_workers = i == 1;
        assert_true(keeps_rule(shape));
        trips_close(w.trips);
    }
    assert_false(keeps_rule(planted));
    trips_close(w.trips);
}

/* ---- replicas ---- */

/* Only the link reaches the partner, where its blind write passes any check of versions. */
static bool link_waits_for_its_parent(struct shape shape)
{
    open_keys(shape);
    isolate(SET_OF(HOME));
    send_parent();
    cut(SET_OF(HOME), SET_OF(SECOND), false);
    send_link("multi; set both 5; incr link; exec");
    isolate(SET_OF(HOME));
    trips_kill_gateway(w.trips, WRITER);
    trips_pass(w.trips, 500 * MS);
    return reads("000");
}

static void a_link_is_staged_only_behind_its_parent(void **state)
{
    (void)state;
    expect_rule(link_waits_for_its_parent,
                (struct shape){3, .replica_bug = ABD_PLANT_CHAIN_LACKS_PARENT});
}

/* The middle has accepted only the link. So its verdict is done, and the parent is aborted. */
static bool link_falls_with_its_parent(struct shape shape)
{
    open_keys(shape);
    isolate(SET_OF(FOURTH));
    lose_answer_about_parent(THIRD);
    trips_pass(w.trips, 500 * MS);
    cut(ALL, ALL, false);
    trips_pass(w.trips, 500 * MS);
    assert_false(has_parent(HOME) || holds_link(THIRD));
    return reads("000");
}

static void a_link_happens_only_if_its_parent_has(void **state)
{
    (void)state;
    expect_rule(link_falls_with_its_parent,
                (struct shape){5, .replica_bug = ABD_PLANT_CHAIN_OWN_VERDICT});
}

/* The partner hears of neither decision, and is cut off until one replica has barred the chain.
 * That one then answers "nothing" for commits that have happened (ONCE-11). */
static bool sleeper_fetches_the_link(struct shape shape)
{
    uint32_t shard;
    uint64_t end_ms;
    uint8_t barring = HOME;

    open_keys(shape);
    send_parent();
    shard = lead_shard();
    end_ms = oldest_name(shard).end_ms;
    send_link(LINK);
    cut(ALL, SET_OF(SECOND), true);
    assert_true(await(has_link, HOME, 2 * RTT_NS));
    isolate(SET_OF(SECOND));
    while (abd_at(barring, shard)->once.clock.barred < end_ms) {
        trips_step(w.trips);
        barring = abd_at(HOME, shard)->once.clock.barred < end_ms ? THIRD : HOME;
    }
    assert_true(holds_link(SECOND) && abd_at(barring, shard)->once.clock.ended < end_ms);
    isolate(ALL);
    cut(SET_OF(SECOND) | SET_OF(barring), SET_OF(SECOND) | SET_OF(barring), false);
    trips_pass(w.trips, END_NS);
    cut(ALL, ALL, false);
    trips_pass(w.trips, END_NS);
    assert_false(holds_link(SECOND));
    return has_parent(SECOND) && has_link(SECOND);
}

static void the_link_of_a_forgotten_commit_is_fetched(void **state)
{
    (void)state;
    expect_rule(sleeper_fetches_the_link,
                (struct shape){3, .replica_bug = ABD_PLANT_CHAIN_FORGOTTEN_ABORTS});
}

/* The partner has both commits on its disk, and the others abort the parent. The link has no
 * verdict of its own when the power fails. */
static bool orphan_does_not_return(struct shape shape)
{
    open_keys(shape);
    lose_answer_about_parent(SECOND);
    assert_true(await(is_rid_of_parent, HOME, 500 * MS));
    cut_power();
    return reads("000");
}

static void a_return_skips_the_link_of_an_aborted_commit(void **state)
{
    (void)state;
    expect_rule(
        orphan_does_not_return,
        (struct shape){3, .is_durable = true, .replica_bug = ABD_PLANT_CHAIN_RETURNS_ORPHAN});
}

static void set_flush(uint8_t host, uint64_t ns)
{
    replicas_of(run())->bad_disks.of[host].flush_ns = ns;
}

/* The home gets the hint for the link, but not that for the parent. The partner's disk has neither
 * commit when the power fails. */
static bool link_is_not_recorded_alone(struct shape shape)
{
    open_keys(shape);
    set_flush(SECOND, END_NS);
    lose_answer_about_parent(SECOND);
    trips_pass(w.trips, RTT_NS);
    end_all_processes();
    lose_unflushed_records(SECOND);
    set_flush(SECOND, 0);
    cut(ALL, ALL, false);
    trips_pass(w.trips, 3 * END_NS);
    return !has_link(HOME) || has_parent(HOME);
}

static void a_home_records_a_link_only_behind_its_parent(void **state)
{
    (void)state;
    expect_rule(
        link_is_not_recorded_alone,
        (struct shape){3, .is_durable = true, .replica_bug = ABD_PLANT_CHAIN_AHEAD_OF_PARENT});
}

static bool has_part_of_parent(uint8_t host)
{
    return replicas_of(run())->runs[host] != NOBODY &&
           has_parent(host) != (tag_compare(tag_at(host, "both"), old_both) > 0);
}

/* STG-17: only the home's disk has the commit when the power fails. The home is lost as soon as
 * another replica has copied one of its keys. The other keys make that copy take several pages. */
static bool commit_returns_whole(struct shape shape)
{
    enum { OTHER_KEYS = 8000 };
    uint64_t until_ns;

    open_keys(shape);
    for (int i = 0; i < OTHER_KEYS; i++) {
        command(first, "set other%d 0", i);
        if (i % 100 == 99) {
            (void)call(first, "ping");
        }
    }
    set_flush(SECOND, END_NS);
    send_parent();
    trips_pass(w.trips, 2 * RTT_NS);
    trips_kill_gateway(w.trips, WRITER);
    end_all_processes();
    lose_unflushed_records(SECOND);
    set_flush(SECOND, 0);
    until_ns = now_ns() + 3 * END_NS;
    while (now_ns() < until_ns && !has_part_of_parent(SECOND) && !has_part_of_parent(THIRD)) {
        trips_step(w.trips);
    }
    isolate(SET_OF(HOME));
    trips_pass(w.trips, 6 * END_NS);
    return reads("000") || reads("110");
}

static void a_commit_that_only_the_home_has_recorded_is_not_torn(void **state)
{
    (void)state;
    expect_rule(
        commit_returns_whole,
        (struct shape){3, .is_durable = true, .replica_bug = ABD_PLANT_STAGE_AHEAD_AS_RESULTS});
}

/* STG-17: the home has the partner's answer before its own flush has ended. */
static bool results_wait_for_the_note(struct shape shape)
{
    open_keys(shape);
    set_flush(HOME, END_NS);
    send_parent();
    trips_pass(w.trips, 2 * RTT_NS);
    isolate(SET_OF(SECOND));
    say(rival, "get parent");
    trips_pass(w.trips, 500 * MS);
    return buffer_length(proxy_replies(rival->gateway, rival->session)) == 0;
}

static void a_home_shows_a_commit_only_after_its_own_flush(void **state)
{
    (void)state;
    expect_rule(
        results_wait_for_the_note,
        (struct shape){3, .is_durable = true, .replica_bug = REPLICA_PLANT_RESULTS_BEFORE_NOTE});
}

/* The home settles the parent with the partner. A minority could have the plan to abort it, from an
 * earlier claim, and only the verdict in the parent's lane outweighs that after a power cut. */
static bool verdict_outlasts_later_commits(struct shape shape)
{
    struct write_name name;
    uint32_t shard;

    open_keys(shape);
    isolate(SET_OF(THIRD));
    cut(SET_OF(SECOND), SET_OF(HOME), true);
    send_parent();
    shard = lead_shard();
    name = oldest_name(shard);
    send_link(LINK);
    assert_true(await(holds_link, SECOND, RTT_NS));
    while (note_at(HOME, shard, &name)->name.claim == 0) {
        trips_step(w.trips);
    }
    cut(ALL, ALL, false);
    assert_string_equal(hear(first), "*2 :1 :1");
    assert_string_equal(hear(second), "*2 :2 :1");
    for (int i = 0; i < 8; i++) {
        say(first, PARENT);
        trips_pass(w.trips, RTT_NS / 4);
        (void)call(second, LINK);
        (void)hear(first);
    }
    return note_at(SECOND, shard, &name) != NULL;
}

static void a_settled_parent_does_not_free_its_lane(void **state)
{
    (void)state;
    expect_rule(verdict_outlasts_later_commits,
                (struct shape){3, .is_durable = true, .replica_bug = ABD_PLANT_CHAIN_FREES_LANE});
}

/* ---- the gateway ---- */

/* Takes the next message of a subscriber. */
static bool hears_message(struct connection *c, const char *text)
{
    const char *message;

    c->owed_n++;
    message = hear(c);
    return strlen(message) > strlen(text) &&
           strcmp(message + strlen(message) - strlen(text), text) == 0;
}

/* The home's answer about the link overtakes that about the parent. */
static bool link_concludes_second(struct shape shape)
{
    struct connection *events, *messages;
    bool is_early;

    open_keys(shape);
    events = add_connection(WRITER, NULL);
    messages = add_connection(RIVAL, NULL);
    (void)call(events, "config set notify-keyspace-events E$; subscribe __keyevent@0__:incrby");
    (void)call(messages, "subscribe news");
    trips_pass(w.trips, 200 * MS);
    say(first, "multi; incr both; incr parent; publish news one; exec");
    trips_pass(w.trips, RTT_NS / 2);
    send_link("multi; incr both; incr link; publish news two; exec");
    run()->swarm.zones.one_way_ns[HOME][HOME] = RTT_NS;
    assert_true(await(has_parent, HOME, RTT_NS));
    trips_pass(w.trips, RTT_NS / 20);
    run()->swarm.zones.one_way_ns[HOME][HOME] = 0;
    assert_true(await(has_link, HOME, RTT_NS));
    trips_pass(w.trips, RTT_NS / 10);
    take_replies(second);
    is_early = second->owed_n == 0;
    return !is_early && hears_message(events, "both") && hears_message(events, "parent") &&
           hears_message(events, "both") && hears_message(events, "link") &&
           hears_message(messages, "one") && hears_message(messages, "two");
}

static void replies_events_and_messages_keep_the_order_of_the_chain(void **state)
{
    (void)state;
    expect_rule(link_concludes_second,
                (struct shape){3, .gateway_bug = GATEWAY_PLANT_LINK_CONCLUDES_FIRST});
}

static void push_elements(struct connection *c, const char *name)
{
    enum { ELEMENTS = 12 };

    for (int i = 0; i < ELEMENTS; i++) {
        command(c, "rpush list %s-%d", name, i);
    }
}

/* The link reads and changes pages of its parent, which then fails for a rival's commit. */
static void a_link_that_has_read_lost_pages_runs_again(void **state)
{
    char list[TEXT_MAX];

    (void)state;
    open_keys((struct shape){3, .page_bytes = 64});
    push_elements(first, "oldest");
    (void)call(first, "llen list");
    trips_pass(w.trips, 20 * MS);
    isolate(SET_OF(HOME));
    command(first, "multi");
    push_elements(first, "writer");
    say(first, "incr parent; exec");
    assert_true(await(holds_parent, HOME, RTT_NS));
    trips_pass(w.trips, RTT_NS / 4);
    send_link("multi; lset list -9 changed; lindex list 12; incr link; exec");
    proxy_pause(w.gateways[WRITER], now_ns() + 600 * MS);
    command(rival, "multi");
    push_elements(rival, "rivals");
    (void)call(rival, "exec");
    cut(ALL, ALL, false);
    assert_non_null(strstr(hear(first), ":36 :1"));
    assert_string_equal(hear(second), "*3 +OK $8 rivals-0 :1");
    (void)snprintf(list, sizeof(list), "%s", call(rival, "lrange list 0 -1"));
    assert_non_null(strstr(list, "writer-2 $7 changed $8 writer-4"));
    assert_string_equal(call(first, "lrange list 0 -1"), list);
    trips_close(w.trips);
}

/* The reply to the link is long enough to leave in parts, before its batch has ended. */
static void no_part_of_a_reply_comes_from_an_undecided_commit(void **state)
{
    (void)state;
    open_keys((struct shape){3, .page_bytes = 1024, .large_bytes = 4096});
    for (int i = 0; i < 400; i++) {
        command(first, "rpush list %0400d", i);
        (void)call(first, "ping");
    }
    trips_pass(w.trips, 20 * MS);
    run()->swarm.zones.one_way_ns[SECOND][HOME] = 3 * RTT_NS;
    say(first, "multi; lpush list undecided; incr parent; exec");
    assert_true(await(holds_parent, HOME, RTT_NS));
    trips_pass(w.trips, RTT_NS / 4);
    say(second, "lrange list 0 -1");
    while (!has_parent(HOME)) {
        assert_int_equal(buffer_length(proxy_replies(second->gateway, second->session)), 0);
        trips_step(w.trips);
    }
    assert_int_equal(batches_linked(), 1);
    assert_non_null(strstr(hear(second), "*401 $9 undecided $400 0"));
    assert_int_equal(proxy_counters(second->gateway)->links_repeated, 1);
    trips_close(w.trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_link_is_staged_only_behind_its_parent),
        cmocka_unit_test(a_link_happens_only_if_its_parent_has),
        cmocka_unit_test(the_link_of_a_forgotten_commit_is_fetched),
        cmocka_unit_test(a_return_skips_the_link_of_an_aborted_commit),
        cmocka_unit_test(a_home_records_a_link_only_behind_its_parent),
        cmocka_unit_test(a_commit_that_only_the_home_has_recorded_is_not_torn),
        cmocka_unit_test(a_home_shows_a_commit_only_after_its_own_flush),
        cmocka_unit_test(a_settled_parent_does_not_free_its_lane),
        cmocka_unit_test(replies_events_and_messages_keep_the_order_of_the_chain),
        cmocka_unit_test(a_link_that_has_read_lost_pages_runs_again),
        cmocka_unit_test(no_part_of_a_reply_comes_from_an_undecided_commit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
