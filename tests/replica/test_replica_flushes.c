// SPDX-License-Identifier: Apache-2.0
/* STG-17 to STG-19: the flushes that a staged commit waits for, in virtual time. */
#include "client/core/core_internal.h"
#include "sim/faults/replica_plants.h"
#include "tests/replica/disk_world.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/store/store_holds.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { CAPACITY = 64 << 20, FLUSH_NS = 2000000, COMMITS = 200 };

static struct disk_world *x;
static struct user *user;
static struct txn *txn;
static unsigned keys_n; /* of each commit */
static bool is_plain;

static struct replica *replica_at(unsigned node)
{
    return x->w->c.nodes[node].replica;
}

static bool holds_keys(unsigned node)
{
    return store_has_holds(replica_store(replica_at(node)));
}

static void begin_commit(void)
{
    txn = user_begin(user, NULL);
    txn_set_plain(txn, is_plain);
    for (unsigned i = 0; i < keys_n; i++) {
        const struct txn_write w = {.key = text(i == 0 ? "a" : "b"), .value = text("value")};

        assert_int_equal(txn_write(txn, &w), OK);
    }
    assert_int_equal(txn_commit(txn, x->w->c.now_ns, 0), OK);
}

static void await_commit(void)
{
    struct txn_event e;

    while (!txns_take(user->txns, &e)) {
        disk_world_hop(x);
    }
    assert_int_equal(e.status, OK);
    txn_free(txn);
}

static void begin(uint64_t plant)
{
    x = disk_world_open((const uint64_t[]){CAPACITY, CAPACITY, CAPACITY}, FLUSH_NS, plant);
    user = world_user(x->w, NULL);
    disk_world_pass(x, 1100 * MS); /* The replicas agree on the time. */
    x->hop_ns = 10 * US;
    keys_n = 2;
    is_plain = false;
    begin_commit();
    await_commit();
    disk_world_pass(x, 20 * MS);
}

/* Returns the next node that stages the commit, other than `known`. */
static unsigned await_stage(unsigned known)
{
    for (;;) {
        disk_world_hop(x);
        for (unsigned node = 0; node < CLUSTER_NODES; node++) {
            if (node != known && holds_keys(node)) {
                return node;
            }
        }
    }
}

/* Each commit begins when the one before it is answered. Returns how many of them take as long as
 * so many flushes. A few take longer, because the client sometimes tries another home. */
static unsigned count_commits_that_take(uint64_t flushes)
{
    unsigned n = 0;

    for (unsigned i = 0; i < COMMITS; i++) {
        const uint64_t least_ns = x->w->c.now_ns + flushes * FLUSH_NS;

        begin_commit();
        await_commit();
        n += x->w->c.now_ns >= least_ns && x->w->c.now_ns < least_ns + FLUSH_NS / 10;
    }
    return n;
}

static void test_a_commit_waits_for_one_flush(void **state)
{
    (void)state;
    begin(0);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        x->disks[node].flushes_n = 0;
    }
    assert_in_range(count_commits_that_take(1), COMMITS * 9 / 10, COMMITS);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        assert_in_range(x->disks[node].flushes_n, 1, COMMITS * 11 / 10);
    }
    disk_world_close(x);
}

static void test_so_does_a_commit_of_one_key(void **state)
{
    (void)state;
    begin(0);
    keys_n = 1;
    assert_in_range(count_commits_that_take(1), COMMITS * 9 / 10, COMMITS);
    disk_world_close(x);
}

/* STG-30. A client learns of the flush interval when it first reads the replicas' clock. */
static void begin_with_interval(uint64_t plant)
{
    begin(plant);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        replica_at(node)->disk->is_synchronous = false;
    }
    user = world_user(x->w, NULL);
    assert_in_range(count_commits_that_take(1), COMMITS * 9 / 10, COMMITS);
    disk_world_pass(x, 20 * MS);
    is_plain = true;
}

static unsigned take_flushes(void)
{
    unsigned n = 0;

    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        n += (unsigned)x->disks[node].flushes_n;
        x->disks[node].flushes_n = 0;
    }
    return n;
}

static void test_plain_commits_are_flushed_only_without_an_interval(void **state)
{
    (void)state;
    begin_with_interval(0);
    (void)take_flushes();
    assert_in_range(count_commits_that_take(0), COMMITS * 9 / 10, COMMITS);
    assert_in_range(take_flushes(), 0, CLUSTER_NODES);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        replica_at(node)->disk->is_synchronous = true; /* The client does not know. */
    }
    assert_int_equal(count_commits_that_take(0), 0);
    disk_world_close(x);
}

static unsigned flushes_for_a_read_of_a_plain_commit(uint64_t plant)
{
    const struct core_request get = {
        .op = CLIENT_GET, .key = text("b"), .timeout_ms = 1000, .needs_flush = true};
    unsigned n;

    begin_with_interval(plant);
    begin_commit();
    await_commit();
    disk_world_pass(x, 1 * MS);
    (void)take_flushes();
    assert_int_equal(core_submit(user->core, x->w->c.now_ns, &get), OK);
    disk_world_pass(x, 10 * MS);
    n = take_flushes();
    disk_world_close(x);
    return n;
}

static void test_what_rests_on_a_plain_commit_flushes_it(void **state)
{
    (void)state;
    assert_in_range(flushes_for_a_read_of_a_plain_commit(0), 2, CLUSTER_NODES);
    assert_int_equal(flushes_for_a_read_of_a_plain_commit(ABD_PLANT_PLAIN_COMMIT_UNNOTED), 0);
}

static void test_a_lost_hint_costs_a_second_flush(void **state)
{
    (void)state;
    begin(0);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        x->disks[node].loses_hints = true;
    }
    assert_in_range(count_commits_that_take(2), COMMITS * 9 / 10, COMMITS);
    disk_world_close(x);
}

static void test_the_answer_waits_for_both_disks(void **state)
{
    (void)state;
    for (unsigned is_home_slow = 0; is_home_slow < 2; is_home_slow++) {
        unsigned home;
        uint64_t began_ns;

        begin(0);
        began_ns = x->w->c.now_ns;
        begin_commit();
        home = await_stage(CLUSTER_NODES);
        for (unsigned node = 0; node < CLUSTER_NODES; node++) {
            x->disks[node].flush_ns = (node == home) == is_home_slow ? 10 * MS : 0;
        }
        await_commit();
        assert_in_range(x->w->c.now_ns - began_ns, 10 * MS, 11 * MS);
        disk_world_close(x);
    }
}

static void begin_with_fast_disks(void)
{
    begin(0);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        x->disks[node].flush_ns = 200 * US;
    }
    begin_commit();
    await_commit();
    disk_world_pass(x, 20 * MS);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        x->disks[node].flushes_n = 0;
    }
}

static void test_the_third_replica_shares_a_flush_among_commits(void **state) /* DUR-25 */
{
    uint64_t flushes_n = 0;

    (void)state;
    begin_with_fast_disks();
    (void)count_commits_that_take(0);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        flushes_n += x->disks[node].flushes_n;
    }
    assert_in_range(flushes_n, 2 * COMMITS, 2 * COMMITS + COMMITS / 4);
    disk_world_close(x);
}

/* Commits, and returns the third replica once that has recorded the commit without a flush. */
static unsigned apply_at_third(void)
{
    unsigned home, third;

    begin_commit();
    home = await_stage(CLUSTER_NODES);
    third = 0 + 1 + 2 - home - await_stage(home);
    x->disks[third].flushes_n = 0;
    await_commit();
    while (!replica_at(third)->disk->flush.next->has_required && x->disks[third].flushes_n == 0) {
        disk_world_hop(x);
    }
    assert_int_equal(x->disks[third].flushes_n, 0);
    return third;
}

static void test_a_postponed_flush_begins_by_itself(void **state) /* DUR-25 */
{
    unsigned third;

    (void)state;
    begin_with_fast_disks();
    third = apply_at_third();
    assert_in_range(replica_deadline(replica_at(third)) - x->w->c.now_ns, 0, 4 * MS);
    disk_world_pass(x, 4 * MS);
    assert_int_equal(x->disks[third].flushes_n, 1);
    disk_world_close(x);
}

static void test_a_read_does_not_wait_for_a_postponed_flush(void **state) /* DUR-25 */
{
    const struct core_request get = {.op = CLIENT_GET, .key = text("a"), .timeout_ms = 5000};
    struct core_completion done;
    struct user *reader;
    uint64_t began_ns;

    (void)state;
    begin_with_fast_disks();
    reader = world_user(x->w, NULL);
    disk_world_pass(x, 20 * MS);
    /* The reads go to every pair of replicas in time. */
    for (unsigned i = 0; i < COMMITS; i++) {
        begin_commit();
        await_commit();
        disk_world_pass(x, 100 * US);
        began_ns = x->w->c.now_ns;
        assert_int_equal(core_submit(reader->core, began_ns, &get), OK);
        while (!core_take(reader->core, &done)) {
            disk_world_hop(x);
        }
        assert_int_equal(done.status, OK);
        core_release(reader->core);
        assert_in_range(x->w->c.now_ns - began_ns, 0, MS);
    }
    disk_world_close(x);
}

/* Commits, and returns the partner once that has applied the commit without a flush. */
static unsigned apply_at_partner(bool is_third_stalled)
{
    unsigned home, partner;

    begin_commit();
    home = await_stage(CLUSTER_NODES);
    partner = await_stage(home);
    if (is_third_stalled) {
        x->disks[0 + 1 + 2 - home - partner].busy_until_ns = UINT64_MAX / 2;
    }
    await_commit();
    while (holds_keys(partner)) {
        disk_world_hop(x);
    }
    x->disks[partner].flushes_n = 0;
    return partner;
}

static bool partner_flushes_for_a_stalled_third(uint64_t plant)
{
    unsigned partner;
    bool has_flushed;

    begin(plant);
    partner = apply_at_partner(true);
    disk_world_pass(x, 20 * MS);
    has_flushed = x->disks[partner].flushes_n != 0;
    disk_world_close(x);
    return has_flushed;
}

static void test_the_partner_flushes_before_it_votes(void **state)
{
    (void)state;
    assert_true(partner_flushes_for_a_stalled_third(0));
    assert_false(partner_flushes_for_a_stalled_third(ABD_PLANT_STAGE_VOTES_UNFLUSHED));
}

static void test_the_partner_flushes_before_the_name_can_end(void **state)
{
    unsigned partner;

    (void)state;
    begin(0);
    partner = apply_at_partner(false);
    disk_world_pass(x, 20 * MS);
    assert_int_equal(x->disks[partner].flushes_n, 0);
    x->hop_ns = 100 * US;
    disk_world_pass(x, UINT64_C(2) * ABD_CLOCK_NS);
    assert_int_equal(x->disks[partner].flushes_n, 1);
    disk_world_close(x);
}

static void test_the_partner_flushes_for_a_new_configuration(void **state)
{
    struct replica_members next;
    unsigned partner;

    (void)state;
    begin(0);
    partner = apply_at_partner(false);
    next = replica_at(partner)->members;
    next.epoch++;
    replica_reconfigure(replica_at(partner), x->w->c.now_ns, &next);
    replica_disk_poll(replica_at(partner), x->w->c.now_ns);
    assert_int_equal(x->disks[partner].flushes_n, 1);
    disk_world_close(x);
}

/* Returns whether the home records results for this hint. */
static bool takes_hint(unsigned home, enum replica_peer_kind kind, unsigned from, struct bytes body)
{
    const struct journal *j = &replica_at(home)->disk->journal;
    const uint32_t before = j->next.used;

    replica_disk_on_hint(replica_at(home),
                         &(struct rpc_event){.user = (uint64_t)kind << 8 | from, .body = body});
    return j->next.used != before;
}

static void test_only_the_partner_can_hint(void **state)
{
    const struct disk_hint *sent;
    struct disk_hint untagged;
    struct bytes body;
    unsigned home, partner;

    (void)state;
    begin(0);
    begin_commit();
    home = await_stage(CLUSTER_NODES);
    partner = await_stage(home);
    sent = &replica_at(partner)->disk->hints[0];
    body = (struct bytes){sent->body, TAG_WIRE_LEN + COMMIT_NAME_LEN};
    untagged = *sent;
    memset(untagged.body, 0, TAG_WIRE_LEN);
    assert_false(takes_hint(home, REPLICA_PEER_CLIENT, partner, body));
    assert_false(takes_hint(home, REPLICA_PEER_MEMBER, 0 + 1 + 2 - home - partner, body));
    assert_false(
        takes_hint(home, REPLICA_PEER_MEMBER, partner, (struct bytes){untagged.body, body.n}));
    for (size_t n = 0; n < body.n; n++) {
        assert_false(takes_hint(home, REPLICA_PEER_MEMBER, partner, (struct bytes){body.p, n}));
    }
    assert_true(takes_hint(home, REPLICA_PEER_MEMBER, partner, body));
    assert_false(takes_hint(home, REPLICA_PEER_MEMBER, partner, body));
    await_commit();
    disk_world_close(x);
}

static bool is_read_at_once(struct user *reader, const char *key)
{
    const struct core_request get = {.op = CLIENT_GET, .key = text(key), .timeout_ms = 5000};
    struct core_completion done;
    bool is_answered;

    assert_int_equal(core_submit(reader->core, x->w->c.now_ns, &get), OK);
    disk_world_pass(x, FLUSH_NS);
    is_answered = core_take(reader->core, &done) && done.status == OK;
    core_release(reader->core);
    return is_answered;
}

/* DUR-23: every replica stores a value whose flush does not end. It is either in the running flush,
 * or behind another write. */
static bool shows_unflushed_value(uint64_t plant, bool is_behind_another)
{
    bool is_shown;

    begin(plant);
    for (unsigned i = is_behind_another ? 0 : 1; i < 2; i++) {
        const struct abd_copied write = {.tag = {.ts = 1000, .writer = 1},
                                         .key = text(i == 0 ? "first" : "new"),
                                         .value = text("v")};

        for (unsigned node = 0; node < CLUSTER_NODES; node++) {
            x->disks[node].flush_ns = 1000 * MS;
            assert_int_equal(abd_copy_in(replica_at(node)->groups[0]->abd, &write, &(bool){false}),
                             OK);
        }
        disk_world_hop(x);
    }
    assert_true(is_read_at_once(user, "a"));
    is_shown = is_read_at_once(user, "new");
    disk_world_close(x);
    return is_shown;
}

static void test_a_read_waits_only_for_the_flush_of_its_key(void **state)
{
    (void)state;
    assert_false(shows_unflushed_value(0, false));
    assert_false(shows_unflushed_value(0, true));
    assert_true(shows_unflushed_value(REPLICA_PLANT_LOOK_UNFLUSHED, true));
}

/* Returns ERR_BUSY if no coordinator answers within 100 ms. */
static enum err read_at_coordinator(const char *key, bool needs_flush)
{
    const struct core_request get = {
        .op = CLIENT_GET, .key = text(key), .timeout_ms = 5000, .needs_flush = needs_flush};
    struct core_completion done;

    core_release(user->core);
    assert_int_equal(core_submit(user->core, x->w->c.now_ns, &get), OK);
    core_look_scatter(user->core); /* as when a quorum read is late */
    x->hop_ns = 100 * US;
    disk_world_pass(x, 100 * MS);
    return core_take(user->core, &done) ? done.status : ERR_BUSY;
}

static void change_b_at(unsigned node, bool is_delete)
{
    const struct abd_copied write = {.tag = {.ts = UINT32_MAX, .writer = 1},
                                     .key = text("b"),
                                     .value = text(is_delete ? "" : "v"),
                                     .tombstone = is_delete};

    assert_int_equal(abd_copy_in(replica_at(node)->groups[0]->abd, &write, &(bool){false}), OK);
}

static void test_a_coordinated_read_does_not_wait_for_other_keys(void **state)
{
    (void)state;
    begin(0);
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        x->disks[node].flush_ns = 1000 * MS;
        change_b_at(node, false);
    }
    for (unsigned needs_flush = 0; needs_flush < 2; needs_flush++) {
        assert_int_equal(read_at_coordinator("a", needs_flush), OK);
        assert_int_equal(read_at_coordinator("absent", needs_flush), ERR_NOT_FOUND);
    }
    disk_world_close(x);
}

/* DUR-23: two replicas have a change, and only one of them can flush. The third replica gets the
 * change from the read, and cannot flush it either. */
static bool shows_what_one_disk_has(void (*begin_world)(uint64_t), bool is_delete, uint64_t plant)
{
    bool is_shown = false;

    for (unsigned fast = 0; fast < CLUSTER_NODES; fast++) {
        begin_world(plant);
        for (unsigned node = 0; node < CLUSTER_NODES; node++) {
            x->disks[node].flush_ns = node == fast ? 0 : 1000 * MS;
        }
        change_b_at(fast, is_delete);
        change_b_at((fast + 1) % CLUSTER_NODES, is_delete);
        is_shown |= read_at_coordinator("b", true) != ERR_BUSY;
        disk_world_close(x);
    }
    return is_shown;
}

static void test_a_coordinated_read_waits_for_a_majority_of_disks(void **state)
{
    (void)state;
    for (unsigned is_delete = 0; is_delete < 2; is_delete++) {
        assert_false(shows_what_one_disk_has(begin, is_delete, 0));
        assert_false(shows_what_one_disk_has(begin_with_interval, is_delete, 0));
        assert_true(shows_what_one_disk_has(begin, is_delete, REPLICA_PLANT_LOOK_UNFLUSHED));
    }
}

static uint64_t journal_bytes(void)
{
    uint64_t n = 0;

    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        n += x->disks[node].length[0] + x->disks[node].length[1];
    }
    return n;
}

/* Returns how many times the journals hold the value of one read-modify-write. */
static uint64_t copies_of_a_proposed_value(uint64_t plant)
{
    static const uint8_t value[60 << 10];
    const struct core_request put = {.op = CLIENT_RMW,
                                     .rmw = CLIENT_RMW_GET_SET,
                                     .key = text("c"),
                                     .value = {value, sizeof value},
                                     .timeout_ms = 1000};

    begin(plant);

    const uint64_t before = journal_bytes();

    assert_int_equal(core_submit(user->core, x->w->c.now_ns, &put), OK);
    disk_world_pass(x, 50 * MS);

    const uint64_t copies = (journal_bytes() - before) / sizeof value;

    disk_world_close(x);
    return copies;
}

/* The chosen value is written too, so the proposal shows as further copies. */
static void test_a_majority_of_disks_has_an_accepted_proposal(void **state)
{
    (void)state;
    assert_in_range(copies_of_a_proposed_value(0), CLUSTER_NODES + 2, 2 * CLUSTER_NODES);
    assert_int_equal(copies_of_a_proposed_value(REPLICA_PLANT_DISK_FORGETS), CLUSTER_NODES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_commit_waits_for_one_flush),
        cmocka_unit_test(test_so_does_a_commit_of_one_key),
        cmocka_unit_test(test_plain_commits_are_flushed_only_without_an_interval),
        cmocka_unit_test(test_what_rests_on_a_plain_commit_flushes_it),
        cmocka_unit_test(test_a_lost_hint_costs_a_second_flush),
        cmocka_unit_test(test_the_answer_waits_for_both_disks),
        cmocka_unit_test(test_the_third_replica_shares_a_flush_among_commits),
        cmocka_unit_test(test_a_postponed_flush_begins_by_itself),
        cmocka_unit_test(test_a_read_does_not_wait_for_a_postponed_flush),
        cmocka_unit_test(test_the_partner_flushes_before_it_votes),
        cmocka_unit_test(test_the_partner_flushes_before_the_name_can_end),
        cmocka_unit_test(test_the_partner_flushes_for_a_new_configuration),
        cmocka_unit_test(test_a_read_waits_only_for_the_flush_of_its_key),
        cmocka_unit_test(test_a_coordinated_read_does_not_wait_for_other_keys),
        cmocka_unit_test(test_a_coordinated_read_waits_for_a_majority_of_disks),
        cmocka_unit_test(test_only_the_partner_can_hint),
        cmocka_unit_test(test_a_majority_of_disks_has_an_accepted_proposal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
