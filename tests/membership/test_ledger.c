// SPDX-License-Identifier: Apache-2.0
/* What the simulator's aim `returns` does not reach: accepted losses, members that are
 * only silent, and full tables. */
#include "trusted/membership/keeping.h"
#include "trusted/membership/ledger.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { NODES = 3, WAIT_MS = 3000, ENDED = 5 };

struct keeper {
    struct config_register r;
    struct ledger l;
    struct ledger_view v;
};

static uint32_t incarnation(const struct keeper *k, uint32_t node)
{
    return register_latest(&k->r)->members[node - 1].incarnation;
}

static void found(struct keeper *k)
{
    struct cluster c = {.replication_factor = NODES, .members_n = NODES, .level = LEVEL_NEWEST};
    struct explain why;

    *k = (struct keeper){.v = {.absent_ms = WAIT_MS, .busy_ms = WAIT_MS, .members_n = NODES}};
    for (uint32_t i = 0; i < NODES; i++) {
        c.members[i].node = i + 1;
    }
    assert_int_equal(register_found(&k->r, &c, &why), OK);
    for (uint32_t i = 0; i < NODES; i++) {
        (void)ledger_add(&k->l, &k->r, &k->r.current.members[i], 0);
        k->v.member[i] = (struct ledger_member){.incarnation = i + 1, .is_ready = true};
    }
}

static void lose(struct keeper *k, uint32_t node)
{
    register_on_lost(&k->r, incarnation(k, node));
    k->v.member[node - 1] = (struct ledger_member){0};
}

static void load(struct keeper *k, uint32_t node)
{
    k->v.member[node - 1] = (struct ledger_member){incarnation(k, node), .is_ready = true};
    ledger_hear(&k->l, ledger_find(&k->l, incarnation(k, node)), 0, mark_first(node) + ENDED);
}

/* Time passes, and members that are ready do what each configuration asks. */
static void run(struct keeper *k)
{
    for (int turn = 0; turn < 8; turn++) {
        (void)ledger_step(&k->l, &k->r, &k->v);
        ledger_forget_former(&k->l, &k->r);
        for (uint32_t i = 0; i < 2 * NODES; i++) {
            const struct ledger_member *m = &k->v.member[i % NODES];
            uint64_t epoch = register_latest(&k->r)->epoch;

            if (m->is_ready) {
                keeping_hear(&k->r, &(struct keeping_report){.incarnation = m->incarnation,
                                                             .epoch = epoch,
                                                             .installed = epoch,
                                                             .copied = 1});
            }
        }
        k->v.now_ms += WAIT_MS;
    }
}

static void cut_power(struct keeper *k)
{
    for (uint32_t node = 1; node <= NODES; node++) {
        lose(k, node);
    }
    run(k);
}

static void test_a_late_heir_is_lost_and_its_witness_counts(void **state)
{
    static struct keeper k;

    (void)state;
    found(&k);
    cut_power(&k);
    load(&k, 1);
    run(&k);
    assert_int_equal(k.l.kept_n, 0);
    load(&k, 2);
    run(&k);
    assert_true(register_is_lost(&k.r, incarnation(&k, 3)));
    assert_null(ledger_find(&k.l, incarnation(&k, 3)));
    assert_int_not_equal(ledger_to_keep(&k.l, 3), 0);
    ledger_take_marks(&k.l, &(struct marks){.node = {1}, .mark = {mark_first(1) + ENDED}});
    run(&k);
    assert_int_equal(k.r.current.data_since, 0);
    ledger_take_marks(&k.l, &(struct marks){.node = {1}, .mark = {mark_first(1) + ENDED + 1}});
    run(&k);
    assert_int_equal(k.r.current.data_since, k.r.current.epoch);
    assert_int_equal(k.l.losses.old_disk_node, 1);
}

static void test_an_accepted_loss_keeps_the_journals_and_ends_the_return(void **state)
{
    static struct keeper k;
    struct explain why;

    (void)state;
    found(&k);
    cut_power(&k);
    load(&k, 2);
    run(&k);
    ledger_give_up(&k.l, &k.r, &k.v);
    assert_int_equal(register_accept_loss(&k.r, &why), OK);
    run(&k);
    assert_int_equal(k.r.phase, REGISTER_ACTIVE);
    assert_int_equal(k.r.current.returning.heirs, 0);
    assert_int_equal(k.r.current.groups[0].voters, 2);
    assert_false(ledger_find(&k.l, incarnation(&k, 2))->is_closed);
    assert_int_not_equal(ledger_to_keep(&k.l, 1), 0);
    assert_int_not_equal(ledger_to_keep(&k.l, 3), 0);
}

static void test_a_disk_is_read_only_if_the_silent_voter_is_unreachable(void **state)
{
    static struct keeper k;

    (void)state;
    found(&k);
    lose(&k, 2);
    k.v.member[2] = (struct ledger_member){3, .is_quiet = true};
    run(&k);
    assert_int_equal(incarnation(&k, 2), 2);
    k.v.member[2].is_unreachable = true;
    run(&k);
    load(&k, 2);
    run(&k);
    assert_int_equal(k.r.current.returning.heirs, 0);
    assert_int_equal(incarnation(&k, 1), 1);
    assert_int_equal(k.r.lost, 4);
    assert_int_not_equal(incarnation(&k, 3), 3);
}

static void test_a_failing_heir_does_not_make_slow_sources_start_over(void **state)
{
    static struct keeper k;
    uint64_t epoch;

    (void)state;
    found(&k);
    cut_power(&k);
    load(&k, 1);
    load(&k, 3);
    while (register_latest(&k.r)->returning.sources == 0) {
        (void)ledger_step(&k.l, &k.r, &k.v);
        k.v.now_ms += WAIT_MS;
    }
    epoch = register_latest(&k.r)->epoch;
    k.v.member[2].is_ready = false;
    lose(&k, 2);
    run(&k);
    assert_int_equal(register_latest(&k.r)->epoch, epoch);
}

static void test_a_full_table_of_marks_forgets_the_oldest(void **state)
{
    struct marks m = {0};

    (void)state;
    for (uint32_t node = 1; node <= CLUSTER_MAX + 1; node++) {
        assert_true(marks_raise(&m, node, mark_first(node)));
    }
    assert_false(marks_raise(&m, 1, mark_first(1)));
    assert_false(marks_raise(&m, 3, mark_first(2)));
    for (uint32_t node = 1; node <= CLUSTER_MAX + 1; node++) {
        assert_int_equal(marks_get(&m, node), node == 1 ? 0 : mark_first(node));
    }
}

/* DUR-33 */
static void test_a_return_waits_for_a_disk_that_will_be_loaded_in_time(void **state)
{
    static struct keeper k;

    (void)state;
    for (int stalls = 0; stalls < 2; stalls++) {
        found(&k);
        k.v.advancing_ms = UINT64_C(100) * WAIT_MS;
        cut_power(&k);
        load(&k, 1);
        load(&k, 2);
        k.v.member[2] = (struct ledger_member){incarnation(&k, 3), .is_advancing = true};
        run(&k);
        assert_false(register_is_lost(&k.r, incarnation(&k, 3)));
        k.v.member[2].is_advancing = !stalls;
        k.v.member[2].left_ms = stalls ? 0 : k.v.advancing_ms;
        run(&k);
        assert_true(register_is_lost(&k.r, incarnation(&k, 3)));
        assert_non_null(ledger_find_cache(&k.l, 3));
        ledger_discard(&k.l, &k.l.kept[0]);
        assert_null(ledger_find_cache(&k.l, 3));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_return_waits_for_a_disk_that_will_be_loaded_in_time),
        cmocka_unit_test(test_a_late_heir_is_lost_and_its_witness_counts),
        cmocka_unit_test(test_an_accepted_loss_keeps_the_journals_and_ends_the_return),
        cmocka_unit_test(test_a_disk_is_read_only_if_the_silent_voter_is_unreachable),
        cmocka_unit_test(test_a_failing_heir_does_not_make_slow_sources_start_over),
        cmocka_unit_test(test_a_full_table_of_marks_forgets_the_oldest),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
