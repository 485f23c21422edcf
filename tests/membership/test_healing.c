// SPDX-License-Identifier: Apache-2.0
/* MEM-13: which member is replaced, and when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "trusted/membership/healing.h"
#include "trusted/membership/keeping.h"

struct fixture {
    struct config_register r;
    struct healing h;
    uint64_t now_s;
};

/* Every member reports until the cluster is whole. */
static void settle(struct config_register *r)
{
    for (int turn = 0; turn < 8; turn++) {
        const struct cluster c = *register_latest(r);

        for (uint32_t i = 0; i < 2 * c.members_n; i++) {
            keeping_hear(r, &(struct keeping_report){c.members[i % c.members_n].incarnation,
                                                     c.epoch, c.epoch, 1});
        }
        (void)register_advance(r);
    }
    assert_int_equal(register_health(r), REGISTER_HEALTH_WHOLE);
}

/* The member at place i has incarnation i + 1. */
static void bootstrap(struct fixture *f, uint32_t n)
{
    struct cluster c = {.name = "demo", .replication_factor = n, .members_n = n};
    struct explain why;

    for (uint32_t i = 0; i < n; i++) {
        c.members[i] = (struct cluster_member){.node = i + 1, .address = "127.0.0.1"};
    }
    *f = (struct fixture){.now_s = 1000};
    assert_int_equal(register_found(&f->r, &c, &why), OK);
}

static uint32_t choose(struct fixture *f, struct healing_reports reports)
{
    return healing_choose(&f->h, &f->r, &reports, f->now_s);
}

/* Each member is sound, damaged, or says nothing. The chosen one must leave a sound copy of every
 * write that a majority acknowledged, and a majority of voters. */
static void test_no_last_copy_is_given_up(void **state)
{
    (void)state;
    for (uint32_t n = 1; n <= 5; n += 2) {
        for (uint32_t sound = 0; sound < 1U << n; sound++) {
            for (uint32_t damaged = 0; damaged < 1U << n; damaged++) {
                struct fixture f;
                uint32_t chosen;

                if ((sound & damaged) != 0) {
                    continue;
                }
                bootstrap(&f, n);
                chosen = choose(&f, (struct healing_reports){.sound = sound, .damaged = damaged});
                assert_int_equal(chosen != 0,
                                 damaged != 0 && (uint32_t)__builtin_popcount(sound) > n / 2);
                assert_true(chosen == 0 || (damaged >> (chosen - 1) & 1) != 0);
            }
        }
    }
}

static void test_one_at_a_time(void **state)
{
    const struct healing_reports two = {.sound = 0x1c, .damaged = 3};
    struct fixture f;

    (void)state;
    bootstrap(&f, 5);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 0x1d, .damaged = 2}), 2);
    assert_int_equal(choose(&f, two), 2);
    /* It may have got its signal, and not be heard any more. */
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 0x1c, .damaged = 1}), 0);
    assert_int_equal(
        choose(&f, (struct healing_reports){.sound = 0x1c, .damaged = 3, .is_leaving = true}), 0);
    register_on_lost(&f.r, 2);
    assert_true(register_advance(&f.r));
    assert_int_equal(choose(&f, two), 0);
    f.now_s += 100; /* the pause is over, but the successor has not copied */
    assert_int_equal(choose(&f, two), 0);
    settle(&f.r);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 0x1e, .damaged = 1}), 1);
}

/* Replaces the first member as soon as that is allowed; returns how long it had to wait. */
static uint64_t replace_first(struct fixture *f)
{
    uint64_t began_s = f->now_s;
    uint32_t chosen;

    while ((chosen = choose(f, (struct healing_reports){.sound = 6, .damaged = 1})) == 0) {
        f->now_s++;
    }
    register_on_lost(&f->r, chosen);
    settle(&f->r);
    assert_int_equal(choose(f, (struct healing_reports){.sound = 7}), 0);
    return f->now_s - began_s;
}

static void test_the_pause_doubles_and_starts_over(void **state)
{
    struct fixture f;

    (void)state;
    bootstrap(&f, 3);
    assert_int_equal(replace_first(&f), 0);
    for (unsigned i = 0; i < 12; i++) {
        assert_int_equal(replace_first(&f), 10U << (i < 9 ? i : 9));
    }
    f.now_s += 3 * 5120 + 1;
    assert_int_equal(replace_first(&f), 0);
    assert_int_equal(replace_first(&f), 10);
}

static void test_a_silent_member_goes_only_if_it_is_in_the_way(void **state)
{
    struct fixture f;

    (void)state;
    bootstrap(&f, 3);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 3, .silent = 4}), 0);
    assert_int_equal(
        choose(&f, (struct healing_reports){.sound = 1, .silent = 6, .is_held_up = true}), 0);
    assert_int_equal(
        choose(&f, (struct healing_reports){.sound = 3, .silent = 4, .is_held_up = true}), 3);
    /* It answers again, and does not stand in the way of another's replacement. */
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 6, .damaged = 1}), 1);
}

static void test_a_standby_is_replaced_too(void **state)
{
    const struct register_wish w = {.node = 4, .address = "127.0.0.4"};
    struct explain why;
    struct fixture f;

    (void)state;
    bootstrap(&f, 3);
    assert_int_equal(register_wish_add(&f.r, &w, &why), OK);
    settle(&f.r);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 1, .damaged = 8}), 0);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 7, .damaged = 8}), 4);
}

/* The successor of a lost member loses pages while it copies, so the cluster is never whole. */
static void test_a_damaged_learner_is_replaced(void **state)
{
    struct fixture f;
    uint32_t learner;

    (void)state;
    bootstrap(&f, 3);
    register_on_lost(&f.r, 2);
    for (int turn = 0; turn < 8; turn++) { /* Everybody installs, but nobody has copied. */
        const struct cluster c = *register_latest(&f.r);

        for (uint32_t i = 0; i < 2 * c.members_n; i++) {
            const struct cluster_member *m = &c.members[i % c.members_n];

            keeping_hear(&f.r, &(struct keeping_report){m->incarnation, c.epoch,
                                                        m->node == 2 ? 0 : c.epoch, m->node != 2});
        }
        (void)register_advance(&f.r);
    }
    assert_int_equal(f.r.current.groups[0].learners, 2);
    learner = f.r.current.members[1].incarnation;
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 6, .damaged = 1}), 0);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 1, .damaged = 6}), 0);
    assert_int_equal(choose(&f, (struct healing_reports){.sound = 5, .damaged = 2}), learner);
    register_on_lost(&f.r, learner);
    settle(&f.r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_last_copy_is_given_up),
        cmocka_unit_test(test_one_at_a_time),
        cmocka_unit_test(test_the_pause_doubles_and_starts_over),
        cmocka_unit_test(test_a_silent_member_goes_only_if_it_is_in_the_way),
        cmocka_unit_test(test_a_standby_is_replaced_too),
        cmocka_unit_test(test_a_damaged_learner_is_replaced),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
