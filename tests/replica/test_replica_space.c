// SPDX-License-Identifier: Apache-2.0
/* SPC-1 to SPC-6: disks that fill with data. Stories also run with bugs that they must notice. */
#include "sim/faults/replica_plants.h"
#include "tests/replica/disk_world.h"
#include "trusted/abd/abd_return.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/note_wire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { SMALL = 4 << 20, LARGE = 64 << 20, VALUE_BYTES = 20000, KEYS_MOST = 300 };

static struct disk_world *x;
static struct user *user;
static const uint8_t value[VALUE_BYTES];

static void begin(uint64_t first, uint64_t second, uint64_t third, uint64_t plant)
{
    x = disk_world_open((const uint64_t[]){first, second, third}, 0, plant);
    x->hop_ns = 200 * US;
    user = world_user(x->w, NULL);
    disk_world_pass(x, 1100 * MS); /* The replicas agree on the time. */
}

static struct bytes key_of(unsigned i)
{
    static char name[16];

    (void)snprintf(name, sizeof(name), "key%u", i);
    return text(name);
}

static enum err run(struct core_request q)
{
    struct core_completion done;

    q.timeout_ms = TIMEOUT_MS;
    core_release(user->core);
    assert_int_equal(core_submit(user->core, x->w->c.now_ns, &q), OK);
    while (!core_take(user->core, &done) && !core_take_batch(user->core, &done)) {
        disk_world_hop(x);
    }
    return done.status;
}

static enum err put(unsigned i)
{
    return run(
        (struct core_request){.op = CLIENT_PUT, .key = key_of(i), .value = {value, VALUE_BYTES}});
}

static enum err plain(enum client_op op, unsigned i)
{
    return run((struct core_request){.op = op, .key = key_of(i)});
}

static enum err update(enum client_rmw kind, unsigned i)
{
    return run((struct core_request){
        .op = CLIENT_RMW, .rmw = kind, .key = key_of(i), .delta = kind == CLIENT_RMW_INCR});
}

static enum err commit_two(unsigned first, bool is_delete)
{
    struct txn *t = user_begin(user, NULL);
    struct txn_event e;

    for (unsigned i = first; i < first + 2; i++) {
        const struct txn_write w = {.key = key_of(i), .is_delete = is_delete};

        assert_int_equal(txn_write(t, &w), OK);
    }
    assert_int_equal(txn_commit(t, x->w->c.now_ns, 0), OK);
    while (!txns_take(user->txns, &e)) {
        disk_world_hop(x);
    }
    txn_free(t);
    disk_world_pass(x, 10 * MS);
    return e.status;
}

/* Returns how many keys were taken. */
static unsigned fill(void)
{
    unsigned n = 0;

    while (n < KEYS_MOST && put(n) == OK) {
        n++;
    }
    return n;
}

static bool is_full(unsigned node)
{
    static struct replica_report report;

    replica_report(x->w->c.nodes[node].replica, &report);
    return report.space.is_full;
}

/* Returns whether all that was written has fit. */
static bool end(void)
{
    bool has_fit = true;

    for (unsigned i = 0; i < CLUSTER_NODES; i++) {
        has_fit &= !x->disks[i].has_overflowed;
    }
    disk_world_close(x);
    return has_fit;
}

static void test_full_disks_refuse_writers_and_nobody_else(void **state)
{
    unsigned n;

    (void)state;
    begin(SMALL, SMALL, SMALL, 0);
    n = fill();
    assert_in_range(n * VALUE_BYTES, SMALL / 4, SMALL / 2);
    assert_int_equal(put(n), ERR_HOST_MEMORY);
    assert_true(core_are_disks_full(user->core));
    assert_int_equal(update(CLIENT_RMW_INCR, n), ERR_HOST_MEMORY);
    assert_int_equal(commit_two(n, false), ERR_HOST_MEMORY);
    assert_int_equal(plain(CLIENT_GET, n), ERR_NOT_FOUND);
    assert_int_equal(commit_two(0, true), OK);
    assert_int_equal(update(CLIENT_RMW_DELETE, 2), OK);
    for (unsigned i = 3; i < n; i++) {
        assert_int_equal(plain(CLIENT_GET, i), OK);
        assert_int_equal(i < n / 2 ? plain(CLIENT_DELETE, i) : OK, OK);
    }
    disk_world_pass(x, 1500 * MS);
    assert_int_equal(put(n), OK);
    assert_int_equal(plain(CLIENT_GET, 0), ERR_NOT_FOUND);
    assert_true(end());
}

/* Another program takes all that is not reserved, and keeps it. */
static bool deletes_never_end(uint64_t plant)
{
    bool goes_on = true;

    begin(SMALL, SMALL, SMALL, plant);
    for (unsigned i = 0; i < CLUSTER_NODES; i++) {
        x->disks[i].capacity = 0;
    }
    goes_on = fill() < KEYS_MOST;
    for (unsigned i = 0; i < 2000 && goes_on; i++) {
        goes_on = plain(CLIENT_DELETE, 1000 + i % 10) == OK;
    }
    return end() && goes_on;
}

static void test_deletes_never_end(void **state)
{
    (void)state;
    assert_true(deletes_never_end(0));
    assert_false(deletes_never_end(REPLICA_PLANT_SPACE_NO_SNAPSHOT));
    assert_false(deletes_never_end(REPLICA_PLANT_SPACE_NO_DELETES));
}

/* SPC-1: after a burst, the journal's present file holds nearly all of each disk. */
static bool writes_go_on_after_a_burst(bool ignores_transfers)
{
    bool goes_on = true;

    begin(SMALL, SMALL, SMALL, 0);
    for (unsigned i = 0; i < CLUSTER_NODES; i++) {
        struct test_disk *d = &x->disks[i];
        const unsigned present = d->length[1] > d->length[0];

        d->allocated[present] = SMALL - DISK_UNIT;
        d->allocated[1 - present] = DISK_UNIT;
        d->ignores_transfers = ignores_transfers;
    }
    for (unsigned i = 0; i < 300 && goes_on; i++) {
        goes_on = put(i % 20) == OK;
    }
    return end() && goes_on;
}

static void test_the_files_share_the_last_space(void **state)
{
    (void)state;
    assert_true(writes_go_on_after_a_burst(false));
    assert_false(writes_go_on_after_a_burst(true));
}

/* SPC-2: a snapshot takes more than its data, and the journal continues behind it. */
static void test_no_snapshot_begins_in_a_file_that_has_lost_its_reserve(void **state)
{
    struct test_disk *d;

    (void)state;
    begin(SMALL, LARGE, LARGE, 0);
    d = &x->disks[0];
    d->capacity = 0;
    d->ignores_transfers = true;
    d->allocated[d->length[0] > d->length[1]] = JOURNAL_SECTOR;
    for (unsigned i = 0; i < KEYS_MOST; i++) {
        assert_int_equal(plain(CLIENT_DELETE, 0), OK);
    }
    assert_true(is_full(0));
    assert_true(end());
}

static void test_a_small_disk_takes_any_number_of_overwrites(void **state)
{
    (void)state;
    begin(SMALL, SMALL, SMALL, 0);
    for (unsigned i = 0; i < 600; i++) {
        assert_int_equal(put(i % 20), OK);
    }
    assert_true(end());
}

static bool one_full_disk_stops_nothing(unsigned node, uint64_t plant)
{
    bool holds;

    begin(node == 0 ? SMALL : LARGE, node == 1 ? SMALL : LARGE, node == 2 ? SMALL : LARGE, plant);
    holds = fill() == KEYS_MOST && is_full(node);
    for (unsigned i = 0; i < 12 && holds; i++) {
        holds = update(CLIENT_RMW_INCR, 1000 + i) == OK && commit_two(2000 + i, false) == OK &&
                plain(CLIENT_GET, KEYS_MOST - 1 - i) == OK;
    }
    x->disks[node].capacity = LARGE;
    disk_world_pass(x, 500 * MS);
    holds = holds && !is_full(node);
    return end() && holds;
}

static void test_one_full_disk_stops_nothing(void **state)
{
    (void)state;
    for (unsigned node = 0; node < CLUSTER_NODES; node++) {
        assert_true(one_full_disk_stops_nothing(node, 0));
    }
    assert_false(one_full_disk_stops_nothing(0, REPLICA_PLANT_SPACE_STORES_ALL));
}

/* Several commits of nearly the greatest size are under way at once. */
static void commit_large_batches(unsigned round)
{
    enum { COMMITS = 6, KEYS = 6 };
    struct txn *t[COMMITS];
    struct txn_event e;

    for (unsigned i = 0; i < COMMITS; i++) {
        t[i] = user_begin(user, NULL);
        for (unsigned k = 0; k < KEYS; k++) {
            const struct txn_write w = {.key = key_of((round * COMMITS + i) * KEYS + k),
                                        .value = {value, VALUE_BYTES}};

            assert_int_equal(txn_write(t[i], &w), OK);
        }
        assert_int_equal(txn_commit(t[i], x->w->c.now_ns, 0), OK);
    }
    for (unsigned i = 0; i < COMMITS; i++) {
        while (!txn_take(t[i], 0, &e)) {
            disk_world_hop(x);
        }
        assert_int_equal(e.status, OK);
        txn_free(t[i]);
    }
}

/* SPC-7. Another program fills one disk. A slow disk beside it makes replicas repeat their
 * requests, and settle commits that they then record again. */
static void test_staged_commits_stay_within_the_reserved_space(void **state)
{
    (void)state;
    for (unsigned full = 0; full < CLUSTER_NODES; full++) {
        for (unsigned slow = 0; slow < CLUSTER_NODES; slow++) {
            begin(LARGE, LARGE, LARGE, 0);
            x->disks[full].capacity = 0;
            x->disks[slow].flush_ns = 40 * MS;
            for (unsigned round = 0; round < 3; round++) {
                commit_large_batches(round);
            }
            disk_world_pass(x, 500 * MS);
            assert_true(end());
        }
    }
}

/* The node that has space must not go on until the others have none left for deletes. */
static bool a_majority_decides(unsigned roomy, uint64_t plant)
{
    bool holds;
    unsigned n;

    begin(roomy == 0 ? LARGE : SMALL, roomy == 1 ? LARGE : SMALL, roomy == 2 ? LARGE : SMALL,
          plant);
    n = fill();
    holds = n < KEYS_MOST && !is_full(roomy);
    for (unsigned i = 0; i < 12 && holds; i++) { /* Each node coordinates some of these. */
        holds = update(CLIENT_RMW_INCR, 1000 + i) == ERR_HOST_MEMORY;
    }
    holds = holds && commit_two(0, true) == OK;
    return end() && holds;
}

static void test_a_majority_decides(void **state)
{
    bool holds = true;

    (void)state;
    for (unsigned roomy = 0; roomy < CLUSTER_NODES; roomy++) {
        assert_true(a_majority_decides(roomy, 0));
        holds = holds && a_majority_decides(roomy, REPLICA_PLANT_SPACE_UNTOLD);
    }
    assert_false(holds);
}

static enum err expire(unsigned i, uint64_t ttl_ms)
{
    return run((struct core_request){
        .op = CLIENT_RMW, .rmw = CLIENT_RMW_EXPIRE, .key = key_of(i), .terms.ttl_ms = ttl_ms});
}

/* RMW-32. The smallest disk misses each change, and so lacks the base of the next. */
static void test_times_to_live_change_beside_a_disk_that_stores_no_value(void **state)
{
    (void)state;
    begin(SMALL, SMALL * 3 / 2, SMALL * 3 / 2, 0);
    assert_in_range(fill(), 12, KEYS_MOST - 1);
    for (unsigned i = 0; i < 12; i++) {
        disk_world_pass(x, 1000 * MS); /* The client returns to a coordinator that has failed. */
        assert_int_equal(expire(i, 900000), OK);
        assert_int_equal(expire(i, 0), OK);
        assert_int_equal(update(CLIENT_RMW_DELETE, i), OK);
    }
    assert_true(end());
}

/* SPC-3: the snapshots of two nodes do not end, while the third has space and admits writes. */
static void test_times_to_live_change_during_slow_truncations(void **state)
{
    (void)state;
    begin(LARGE, SMALL, SMALL, 0);
    x->disks[1].stalls_cuts = x->disks[2].stalls_cuts = true;
    for (unsigned i = 0; i < KEYS_MOST && put(i % 20) == OK; i++) {
    }
    assert_true(is_full(1) && is_full(2));
    assert_int_equal(expire(0, 900000), OK);
    x->disks[1].stalls_cuts = x->disks[2].stalls_cuts = false;
    disk_world_pass(x, 1500 * MS);
    assert_int_equal(put(0), OK);
    assert_true(end());
}

/* SPC-7: a paused member is sent more accepted commits than its disk can hold. */
static bool copied_commits_fit(uint64_t plant)
{
    static uint8_t page[2 * VALUE_BYTES];
    struct abd *abd;
    enum err err = OK;

    begin(SMALL, LARGE, LARGE, plant);
    abd = x->w->c.nodes[0].replica->groups[0]->abd;
    abd_return_end_operations(abd);
    for (uint64_t i = 1; i <= KEYS_MOST && err == OK; i++) {
        const struct write_note note = {
            .name = {.lane = i << 2 | 2, .end_ms = UINT64_C(1) << 46},
            .plan = {.kind = PLAN_DONE, .tag = {.ts = i, .writer = 1}, .has_data = true},
            .key = commit_key(),
            .data = {value, VALUE_BYTES}};
        struct writer w = {.to = {page, sizeof(page)}};
        uint64_t page_end;

        put_clock_marks(&w, &(struct clock_marks){0});
        put_u64(&w, i);
        put_note(&w, &note);
        err = abd_notes_import(abd, (struct bytes){page, w.len}, &page_end);
    }
    assert_int_equal(err, plant == 0 ? ERR_HOST_MEMORY : OK);
    return end();
}

static void test_a_return_copies_only_the_commits_that_fit(void **state)
{
    (void)state;
    assert_true(copied_commits_fit(0));
    assert_false(copied_commits_fit(ABD_PLANT_NOTES_IGNORE_SPACE));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_full_disks_refuse_writers_and_nobody_else),
        cmocka_unit_test(test_deletes_never_end),
        cmocka_unit_test(test_the_files_share_the_last_space),
        cmocka_unit_test(test_no_snapshot_begins_in_a_file_that_has_lost_its_reserve),
        cmocka_unit_test(test_a_small_disk_takes_any_number_of_overwrites),
        cmocka_unit_test(test_one_full_disk_stops_nothing),
        cmocka_unit_test(test_staged_commits_stay_within_the_reserved_space),
        cmocka_unit_test(test_a_majority_decides),
        cmocka_unit_test(test_times_to_live_change_beside_a_disk_that_stores_no_value),
        cmocka_unit_test(test_times_to_live_change_during_slow_truncations),
        cmocka_unit_test(test_a_return_copies_only_the_commits_that_fit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
