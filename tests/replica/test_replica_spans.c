// SPDX-License-Identifier: Apache-2.0
/* STG-41: a branch of a commit follows the state of its own shard, which may differ from the
 * lead's. The simulator hardly ever meets these moments. */
#include "fuzz/fakes/two_shards.h"
#include "sim/faults/replica_plants.h"
#include "trusted/abd/stage/abd_span.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/peer_wire.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEAD = 0, BRANCH = 1 };

static struct world w;

static struct bytes key_of_branch(void)
{
    static const uint8_t letters[] = "abcdefghijklmnop";
    struct bytes key = {letters, 1};

    while (replica_place_of(w.shards[LEAD], key).shard != BRANCH) {
        key.p++;
    }
    return key;
}

static struct store *store_of_branch(void)
{
    return w.shards[BRANCH]->groups[0]->store;
}

static void run_all_tasks(void)
{
    for (uint32_t i = 0; i < 16; i++) {
        exchange(&w);
        run_tasks(&w, i % SHARDS);
    }
}

static void open_planted(uint64_t bug)
{
    open_world(&w, (struct bytes){0}, &FIRST_MEMBERS);
    replica_plant(w.shards[LEAD], bug);
    replica_plant(w.shards[BRANCH], bug);
}

/* A member sends the lead a commit that writes one key of the other shard. */
static void send_commit(enum peer_ask_kind kind, uint32_t stamp_of_branch)
{
    const struct write_name name = {
        .lane = 3 + w.messages_n, .end_ms = end_of_write_ms(&w), .number = 1};
    const struct commit_item item = {
        .flags = COMMIT_WRITES, .key = key_of_branch(), .value = key_of_branch()};
    struct writer to = {.to = {w.messages[w.messages_n++], MESSAGE_BYTES}};
    uint8_t stamps[4 * SHARDS] = {0};
    const struct peer_ask ask = {.kind = kind,
                                 .tag = {.ts = 1, .writer = 2},
                                 .key = {stamps, sizeof(stamps)},
                                 .value = item.value};
    struct rpc_call call;

    put_u32(&(struct writer){.to = {stamps + 4, 4}}, stamp_of_branch);
    put_u8(&to, 0); /* the group */
    to.len += peer_ask_encode_head(&ask, to.to.p + to.len);
    put_bytes(&to, ask.key);
    commit_name_put(&to, &name);
    commit_item_put_head(&to, &item);
    put_bytes(&to, item.value);
    assert_int_equal(rpc_call(w.other, w.now_ns, index_of(LEAD, MEMBER),
                              &(struct rpc_question){.value = {to.to.p, to.len}}, &call),
                     OK);
    run_all_tasks();
}

/* Only the branch's shard has passed barriers of collection. */
static bool stores_results(uint32_t stamp, uint64_t bug)
{
    struct store_entry entry;
    struct abd *abd;
    bool is_stored;

    open_planted(bug);
    abd = w.shards[BRANCH]->groups[0]->abd;
    abd->gc.gc = 2;
    send_commit(PEER_SPREAD_SHARDS, stamp);
    is_stored = store_find(store_of_branch(), key_of_branch(), &entry) == OK;
    close_world(&w);
    return is_stored;
}

static void late_results_do_not_bring_a_collected_key_back(void **state)
{
    (void)state;
    assert_true(stores_results(2, 0));
    assert_false(stores_results(0, 0));
    assert_true(stores_results(0, ABD_PLANT_SPAN_ONE_STAMP));
}

static bool is_held(void)
{
    return store_holder(store_of_branch(), key_of_branch(), false) != 0;
}

/* The node has accepted a commit, and then loses its vote. The lead learns that first. */
static bool holds_while_it_still_votes(uint64_t bug)
{
    struct replica_members next = FIRST_MEMBERS;
    bool holds;

    next.epoch++;
    next.groups[0].voters = 6;
    open_planted(bug);
    send_commit(PEER_STAGE_SHARDS, 0);
    assert_true(is_held());
    replica_reconfigure(w.shards[LEAD], w.now_ns, &next);
    run_all_tasks();
    holds = is_held();
    replica_reconfigure(w.shards[BRANCH], w.now_ns, &next);
    run_all_tasks();
    assert_true(w.shards[BRANCH]->groups[0] == NULL || !is_held());
    close_world(&w);
    return holds;
}

static void a_shard_that_still_votes_keeps_its_holds(void **state)
{
    (void)state;
    assert_true(holds_while_it_still_votes(0));
    assert_false(holds_while_it_still_votes(ABD_PLANT_SPAN_ENDS_EARLY));
}

/* A second commit meets the key that the first one holds. Returns whether it is still open. */
static bool second_commit_stays(size_t bytes_of_other_waiters)
{
    bool stays;

    open_planted(0);
    send_commit(PEER_STAGE_SHARDS, 0);
    w.shards[BRANCH]->waiters.bytes += bytes_of_other_waiters;
    send_commit(PEER_STAGE_SHARDS, 0);
    w.shards[BRANCH]->waiters.bytes -= bytes_of_other_waiters;
    assert_true(is_held());
    stays = w.shards[LEAD]->groups[0]->abd->once.stages.spans->next != NULL;
    close_world(&w);
    return stays;
}

/* STG-42: it would otherwise keep both workers busy with checks until its time is over. */
static void a_commit_that_cannot_wait_is_refused(void **state)
{
    (void)state;
    assert_true(second_commit_stays(0));
    assert_false(second_commit_stays(SIZE_MAX / 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(late_results_do_not_bring_a_collected_key_back),
        cmocka_unit_test(a_shard_that_still_votes_keeps_its_holds),
        cmocka_unit_test(a_commit_that_cannot_wait_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
