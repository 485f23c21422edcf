// SPDX-License-Identifier: Apache-2.0
/* GROW-13: where commits are staged, a split takes two configurations. */
#include "tests/membership/fixture.h"
#include "trusted/membership/growth.h"

#include <stdcountof.h>
#include <stdlib.h>

static struct config_register splitting(uint32_t groups_n, uint32_t shards)
{
    struct config_register r = founded_groups(3, 3, groups_n);
    struct explain why = {0};

    r.current.shards = shards;
    assert_int_equal(register_split(&r, 4, false, &why), OK);
    return r;
}

static void has_no_stage(struct config_register *r, uint32_t place)
{
    register_on_copied(r, r->current.members[place].incarnation, r->current.epoch, 1);
}

static void assert_split(const struct cluster *c)
{
    assert_int_equal(c->groups_n, 4);
    assert_int_equal(c->split_into, 0);
}

static void test_a_split_waits_for_every_voter(void **state)
{
    struct config_register r = splitting(1, 1);
    struct explain why = {0};

    (void)state;
    assert_true(r.next.groups_n == 1 && r.next.split_into == 4);
    install(&r);
    for (uint32_t place = 0; place < 3; place++) {
        assert_false(register_advance(&r));
        assert_int_equal(register_health(&r), REGISTER_HEALTH_CHANGING);
        assert_int_equal(register_split(&r, 8, false, &why), ERR_POLICY);
        has_no_stage(&r, place);
    }
    assert_true(register_advance(&r));
    assert_split(&r.next);
    assert_int_equal(r.next.groups_first, 1);
    install(&r);
    settle_down(&r);
    assert_int_equal(register_health(&r), REGISTER_HEALTH_WHOLE);
}

static void test_a_report_from_before_the_announcement_does_not_count(void **state)
{
    struct config_register r = founded(3);
    const uint64_t epoch = r.current.epoch;
    struct explain why = {0};

    (void)state;
    for (uint32_t place = 0; place < 3; place++) {
        has_no_stage(&r, place);
    }
    assert_int_equal(register_split(&r, 4, false, &why), OK);
    install(&r);
    for (uint32_t place = 0; place < 3; place++) {
        register_on_copied(&r, r.current.members[place].incarnation, epoch, 1);
    }
    assert_false(register_advance(&r));
}

static void test_an_announcement_outlasts_the_loss_of_a_voter(void **state)
{
    struct config_register r = splitting(1, 1);
    const uint32_t lost = r.current.members[2].incarnation;

    (void)state;
    install(&r);
    has_no_stage(&r, 0);
    has_no_stage(&r, 1);
    register_on_lost(&r, lost);
    for (int i = 0; i < 20 && r.current.groups_n == 1; i++) {
        assert_int_equal(r.current.split_into, 4);
        copy(&r);
        for (uint32_t place = 0; place < r.current.members_n; place++) {
            has_no_stage(&r, place);
        }
        if (register_advance(&r)) {
            install(&r);
        }
    }
    assert_split(&r.current);
    assert_int_equal(voters_n(&r), 3);
    assert_int_not_equal(r.current.members[2].incarnation, lost);
}

static void test_a_split_waits_for_every_group(void **state)
{
    struct config_register r = splitting(2, 1);

    (void)state;
    assert_true(r.next.groups_n == 2 && r.next.split_into == 4);
    install(&r);
    for (uint32_t i = 0; i < 2 * 3; i++) {
        assert_false(register_advance(&r));
        register_on_copied(&r, r.current.members[i % 3].incarnation, r.current.epoch, 1U << i / 3);
    }
    assert_true(register_advance(&r));
    assert_split(&r.next);
}

/* GROW-15 */
static void test_only_the_first_split_turns_hash_tags_on(void **state)
{
    static const uint32_t cases[][2] = {{1, 1}, {2, 1}}; /* groups, shards */

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct config_register r = founded_groups(3, 3, cases[i][0]);
        struct explain why = {0};

        r.current.shards = cases[i][1];
        assert_int_equal(register_split(&r, 4, true, &why), i == 0 ? OK : ERR_POLICY);
        assert_int_equal(register_latest(&r)->uses_hash_tags, i == 0);
    }
}

/* A cluster of two shards that has just been split into eight. */
static struct config_register sharing(void)
{
    struct config_register r = founded(3);
    struct explain why = {0};

    r.current.shards = 2;
    r.current.level = LEVEL_0_8;
    assert_int_equal(register_split_shards(&r, 3, false, &why), ERR_USAGE);
    assert_int_equal(register_split_shards(&r, 8, false, &why), OK);
    install(&r);
    for (uint32_t place = 0; place < 3; place++) {
        assert_false(register_advance(&r));
        has_no_stage(&r, place);
    }
    assert_true(register_advance(&r));
    install(&r);
    settle_down(&r);
    return r;
}

/* GROW-19, GROW-21 */
static void test_a_member_keeps_its_threads_until_it_is_replaced(void **state)
{
    struct config_register r = sharing();
    struct explain why = {0};

    (void)state;
    assert_int_equal(r.current.shards, 8);
    for (uint32_t left = 3; left > 0; left--) {
        const uint32_t members = cluster_sharing_members(&r.current);
        const uint32_t place = (uint32_t)__builtin_ctz(members);

        assert_int_equal(__builtin_popcount(members), left);
        assert_int_equal(cluster_threads(&r.current, place), 2);
        assert_int_equal(register_split_shards(&r, 16, false, &why), ERR_POLICY);
        assert_int_equal(register_split(&r, 4, false, &why), ERR_POLICY);
        register_on_lost(&r, r.current.members[place].incarnation);
        settle_down(&r);
    }
    assert_int_equal(register_split_shards(&r, 16, false, &why), OK);
}

/* GROW-19: an older client reads the lines of level 7 as comments. */
static void test_older_clients_read_the_first_shards(void **state)
{
    struct config_register r = sharing();
    struct explain why = {0};
    struct cluster read;
    char *text;

    (void)state;
    for (uint32_t i = 0; i < r.current.members_n; i++) {
        r.current.members[i].data_port = (uint16_t)(8000 + 2 * i); /* Two ports are enough. */
    }
    text = cluster_format(&r.current);
    assert_int_equal(cluster_parse(text, strlen(text), &read, &why), OK);
    assert_true(read.shards == 8 && read.shards_first == 2 && cluster_threads(&read, 2) == 2);
    assert_int_equal(read.enclave_memory, r.current.enclave_memory);
    for (char *at = strstr(text, "#@7 s"); at != NULL; at = strstr(at, "#@7 s")) {
        at[1] = ' ';
    }
    assert_int_equal(cluster_parse(text, strlen(text), &read, &why), OK);
    assert_int_equal(read.shards, 2);
    assert_int_equal(read.enclave_memory, r.current.enclave_memory / 4);
    free(text);
}

/* GROW-18 */
static void test_the_loss_of_a_member_makes_moves_urgent(void **state)
{
    struct config_register r = founded_groups(5, 3, 8);
    struct explain why = {0};

    (void)state;
    assert_false(register_is_rebalancing(&r));
    assert_int_equal(register_wish_remove(&r, r.current.members[4].node, &why), OK);
    assert_true(register_advance(&r));
    install(&r);
    assert_true(register_is_rebalancing(&r));
    register_on_lost(&r, r.current.members[0].incarnation);
    assert_false(register_is_rebalancing(&r));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_split_waits_for_every_voter),
        cmocka_unit_test(test_a_report_from_before_the_announcement_does_not_count),
        cmocka_unit_test(test_an_announcement_outlasts_the_loss_of_a_voter),
        cmocka_unit_test(test_a_split_waits_for_every_group),
        cmocka_unit_test(test_only_the_first_split_turns_hash_tags_on),
        cmocka_unit_test(test_a_member_keeps_its_threads_until_it_is_replaced),
        cmocka_unit_test(test_older_clients_read_the_first_shards),
        cmocka_unit_test(test_the_loss_of_a_member_makes_moves_urgent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
