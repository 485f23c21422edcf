// SPDX-License-Identifier: Apache-2.0
/* What the passing of time does to a stage (STG-8, STG-9), where random runs are too blunt. They
 * can judge when a key must have gone only in a punctual network, in which no stage lasts long. And
 * their reads spread a commit long before its name ends. */
#include "sim/faults/replica_plants.h"
#include "tests/abd/once_world.h"
#include "trusted/wire/commit_wire.h"

enum { HOME = 0, TTL_MS = 100 };

static const uint64_t MS = 1000000;
static const struct bytes key = {(const uint8_t *)"k", 1};

static struct world *open_staging(uint64_t plant)
{
    return open_with((struct world_options){.n = 3, .stages = true}, plant);
}

static uint32_t commit(struct world *w, const struct commit_item *m)
{
    struct client_request r = named(CLIENT_RMW_COMMIT, 0);
    uint8_t body[64];
    struct writer to = {.to = {body, sizeof(body)}};

    commit_item_put_head(&to, m);
    put_bytes(&to, m->value);
    r.key = commit_key();
    r.value = (struct bytes){body, to.len};
    return world_request(w, HOME, &r);
}

static uint8_t partner_of(struct world *w)
{
    return world_call(w, HOME, 1) != NULL ? 1 : 2;
}

/* The key's timer has run out at one of the two replicas, and nobody has removed the key yet. */
static enum err update_expired_key(uint64_t plant, bool at_home)
{
    struct world *w = open_staging(plant);
    struct client_request put = named(0, 0);
    enum err status;
    uint32_t user;

    put.name = (struct write_name){0};
    put.terms.ttl_ms = TTL_MS;
    assert_true(world_is(w, ask(w, HOME, put, NOBODY), OK, NULL));
    for (uint8_t i = 0; i < w->n; i++) {
        assert_false(tag_is_zero(world_tag(w, i, "k")));
        w->nodes[i].ahead_ns = (i == HOME) == at_home ? MS * 2 * TTL_MS : 0;
    }
    user = commit(w, &(struct commit_item){.flags = COMMIT_WRITES | COMMIT_IF_VERSION,
                                           .base = world_tag(w, HOME, "k"),
                                           .key = key,
                                           .value = key});
    world_settle(w);
    assert_true(w->replies[user].have);
    status = w->replies[user].status;
    if (status == COMMIT_DECLINED) { /* The replica that knows the reason counts it. */
        assert_int_equal(world_counters(w, HOME)->commits_declined, 1);
        assert_int_equal(world_counters(w, HOME)->declined_expiry, at_home);
        assert_int_equal(world_counters(w, 1)->declined_expiry +
                             world_counters(w, 2)->declined_expiry,
                         !at_home);
        assert_int_equal(world_counters(w, HOME)->declined_other, 0);
    }
    world_close(w);
    return status;
}

static void test_an_expired_key_is_no_base(void **state)
{
    (void)state;
    for (int at_home = 0; at_home <= 1; at_home++) {
        assert_int_equal(update_expired_key(0, at_home), COMMIT_DECLINED);
        assert_int_equal(update_expired_key(ABD_PLANT_STAGE_UNTIMED, at_home), OK);
    }
}

/* Only the home applies the commit at once. The key is read soon after its time has run out. */
static enum err read_after_late_spread(uint64_t plant, bool sleeps)
{
    struct world *w = open_staging(plant);
    uint32_t user = commit(w, &(struct commit_item){.flags = COMMIT_WRITES | COMMIT_SETS_TTL,
                                                    .ttl_ms = TTL_MS,
                                                    .key = key,
                                                    .value = key});
    enum err status;

    assert_true(world_exchange(w, HOME, partner_of(w)));
    assert_true(world_is(w, user, OK, NULL));
    w->now_ns += sleeps ? 0 : MS * TTL_MS / 2;
    for (uint8_t i = 0; sleeps && i < w->n; i++) {
        abd_set_skipped(w->nodes[i].abd, w->now_ns, TTL_MS / 2);
    }
    world_settle(w);
    w->now_ns += MS * (TTL_MS / 2 + 10);
    user = world_get(w, HOME, "k", 1000);
    run_without(w, NOBODY);
    assert_true(w->replies[user].have);
    status = w->replies[user].status;
    world_close(w);
    return status;
}

static void test_a_time_to_live_counts_from_the_stage(void **state)
{
    (void)state;
    assert_int_equal(read_after_late_spread(0, false), ERR_NOT_FOUND);
    assert_int_equal(read_after_late_spread(0, true), ERR_NOT_FOUND); /* EXP-12 */
    assert_int_equal(read_after_late_spread(ABD_PLANT_STAGE_TTL_LATE, false), OK);
}

/* The first messages that spread a commit are lost. Its name ends while the partner is away, and
 * then the home is lost. */
static uint8_t outlast_the_name(struct world *w)
{
    uint32_t user =
        commit(w, &(struct commit_item){.flags = COMMIT_WRITES, .key = key, .value = key});
    const uint8_t partner = partner_of(w), third = (uint8_t)(3 - partner);

    assert_true(world_exchange(w, HOME, partner));
    assert_true(world_is(w, user, OK, NULL));
    set_reachable(w, partner, false);
    world_fail(w, world_call(w, HOME, partner));
    world_fail(w, world_call(w, HOME, third));
    pass_seconds(w, 30, partner);
    set_reachable(w, partner, true);
    set_reachable(w, HOME, false);
    pass_seconds(w, 10, HOME);
    return partner;
}

static enum err read_after_the_end(uint64_t plant)
{
    struct world *w = open_staging(plant);
    const uint32_t user = world_get(w, (uint8_t)(3 - outlast_the_name(w)), "k", 1000);
    enum err status;

    run_without(w, HOME);
    assert_true(w->replies[user].have);
    status = w->replies[user].status;
    world_close(w);
    return status;
}

static void test_a_name_ends_only_after_its_commit_is_spread(void **state)
{
    (void)state;
    assert_int_equal(read_after_the_end(0), OK);
    assert_int_equal(read_after_the_end(ABD_PLANT_STAGE_ENDS_UNSPREAD), ERR_NOT_FOUND);
}

/* A read may already have the vote that the third gave before it applied the commit. So the partner
 * must not vote with the old value, which it would if nothing else brought it the new one. */
static bool partner_gets_the_write(uint64_t plant)
{
    struct world *w = open_staging(plant);
    const uint8_t partner = outlast_the_name(w);
    const struct tag tag = world_tag(w, partner, "k");
    const bool has_it = tag_compare(tag, world_tag(w, (uint8_t)(3 - partner), "k")) == 0;

    world_close(w);
    return has_it;
}

static void test_a_stage_whose_name_has_ended_fetches_its_keys(void **state)
{
    (void)state;
    assert_true(partner_gets_the_write(0));
    assert_false(partner_gets_the_write(ABD_PLANT_STAGE_FORGETS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_expired_key_is_no_base),
        cmocka_unit_test(test_a_time_to_live_counts_from_the_stage),
        cmocka_unit_test(test_a_name_ends_only_after_its_commit_is_spread),
        cmocka_unit_test(test_a_stage_whose_name_has_ended_fetches_its_keys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
