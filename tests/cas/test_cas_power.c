// SPDX-License-Identifier: Apache-2.0
/* A CAS group of a durable cluster after power cuts, QRM-15 to QRM-18. `test_cas_power FIRST N`
 * runs other seeds. */
#include "tests/cas/group_net.h"
#include "tests/cas/host_disk.h"
#include "trusted/cas/group/cas_box.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { CUTS = 3, RETURN_MS = 15000 };

enum quorum_plant quorum_plant;
static uint64_t first_seed = 1, seeds = 8;
static struct net net;

static struct run {
    unsigned size, revoked;
    unsigned order[5]; /* the first has the old disk, and the last minority is late */
    bool may_have_lost;
    const char *wrong;
} run;

static unsigned draw(unsigned n)
{
    return (unsigned)prng_below(&net.random, n);
}

static struct member *member(unsigned rank)
{
    return &net.member[run.order[rank]];
}

static bool order(const char *path, json_t *body)
{
    world_ask(&net.w, &net.owner, body == NULL ? "GET" : "POST", path, body);
    return net.w.status == 200;
}

static void expect(bool holds, const char *otherwise)
{
    run.wrong = holds || run.wrong != NULL ? run.wrong : otherwise;
}

static void revoke_some(void)
{
    for (unsigned n = 1 + draw(3); n > 0; n--) {
        expect(order("/v1/revoke", json_pack("{s:o,s:b}", "name",
                                             json_sprintf("c%u", ++run.revoked), "force", true)),
               "a majority of the members does not serve");
    }
}

static bool has_everything(void)
{
    return json_array_size(json_object_get(net.w.answer, "revoked")) == run.revoked;
}

static void set_policy(unsigned version, const char *durable)
{
    char *text = world_policy(&net.w, version, "");

    assert_true(order("/v1/policy", json_pack("{s:o}", "policy",
                                              json_sprintf("%sdurable: %s\n", text, durable))));
    free(text);
}

static void begin(uint64_t seed, unsigned size)
{
    run = (struct run){.size = size, .order = {0, 1, 2, 3, 4}};
    net_open(&net, seed, LEVEL_NEWEST);
    set_policy(2, "yes");
    net_grow(&net, size);
}

static void cut_power(void)
{
    for (unsigned i = 0; i < run.size; i++) {
        net_kill(&net.member[i]);
    }
    net_run(&net, 100);
}

static void start(unsigned from_rank, unsigned to_rank)
{
    for (unsigned i = from_rank; i < to_rank; i++) {
        net_start(member(i));
    }
}

/* ---- drawn power cuts ---- */

static void shuffle(void)
{
    for (unsigned i = 1; i < run.size; i++) {
        unsigned k = draw(i + 1), was = run.order[k];

        run.order[k] = run.order[i];
        run.order[i] = was;
    }
    net.asked = run.order[0];
}

/* The members that come back first take addresses that members had, late ones included. */
static void exchange_addresses(void)
{
    for (unsigned i = 0; i <= run.size / 2; i++) {
        struct cas_self *a = &member(i)->self, *b = &member(draw(run.size))->self, was = *a;

        memcpy(a->address, b->address, sizeof(was.address));
        memcpy(b->address, was.address, sizeof(was.address));
    }
}

/* Returns whether the first disk is an old one, and all others of the first majority are behind. */
static bool work_and_cut(void)
{
    bool is_old = draw(4) != 0, are_behind = draw(3) == 0;

    disk_copy(member(0)->path, net.w.path);
    for (unsigned i = 1; are_behind && i <= run.size / 2; i++) {
        net_kill(member(i));
    }
    net_run(&net, are_behind ? 3000 : 0);
    for (unsigned n = are_behind ? draw(2) * 3 : 0; n > 0; n--) { /* terms that the others miss */
        net_kill(member(run.size - 1));
        net_start(member(run.size - 1));
        net_run(&net, RETURN_MS);
    }
    revoke_some();
    net_run(&net, are_behind ? 300 : 0); /* the next heartbeat says what is acknowledged */
    cut_power();
    if (is_old) {
        disk_copy(net.w.path, member(0)->path);
    }
    return is_old && are_behind;
}

static void survive_a_cut(void)
{
    unsigned majority = run.size / 2 + 1;
    bool are_all_old, is_late = draw(2) == 0;

    shuffle();
    are_all_old = work_and_cut();
    if (draw(2) == 0) {
        exchange_addresses();
    }
    start(0, majority);
    net_run(&net, is_late ? RETURN_MS : draw(3500));
    run.may_have_lost = are_all_old && is_late;
    if (is_late) {
        expect(order("/v1/members", NULL), "a majority of the disks does not serve");
        expect(run.may_have_lost || has_everything(), "one old disk loses a change");
    }
    if (is_late && !run.may_have_lost && draw(2) == 0) { /* the last disk is old too, or empty */
        disk_copy(net.w.path, member(majority)->path);
        if (draw(2) == 0) {
            (void)unlink(member(majority)->path);
            net_apply(&net, member(majority), 0xcc); /* QRM-11 */
        }
    }
    start(majority, run.size);
    net_run(&net, RETURN_MS);
    if (order("/v1/members", NULL)) {
        expect(has_everything(), "a change is lost without a word");
        expect(field_unsigned(net.w.answer, "cas_voters_live") == run.size,
               "the group does not heal");
    } else {
        expect(run.may_have_lost && strcmp(world_code(&net.w), "ROLLED_BACK") == 0,
               "the whole group does not serve");
    }
}

static void run_seed(uint64_t seed)
{
    begin(seed, seed % 3 == 0 ? 5 : 3);
    for (unsigned k = 0; k < CUTS && run.wrong == NULL && !run.may_have_lost; k++) {
        survive_a_cut();
    }
    net_close(&net);
}

static void test_cuts_lose_nothing_silently(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++) {
        run_seed(seed);
        if (run.wrong != NULL) {
            fail_msg("%s: AVOCADO_TRACE=1 test_cas_power %llu 1", run.wrong,
                     (unsigned long long)seed);
        }
    }
}

static void test_broken_rules_are_found(void **state)
{
    (void)state;
    for (quorum_plant = QUORUM_PLANT_DISKS_AT_ONCE; quorum_plant < QUORUM_PLANTS_N;
         quorum_plant++) {
        uint64_t seed = 0;

        do {
            assert_true(++seed < 200);
            run_seed(seed);
        } while (run.wrong == NULL);
        print_message("plant %d, seed %llu: %s\n", quorum_plant, (unsigned long long)seed,
                      run.wrong);
    }
    quorum_plant = QUORUM_PLANT_NONE;
}

/* ---- cases ---- */

static int start_three(void **state)
{
    (void)state;
    begin(1, 3);
    return 0;
}

static int end(void **state)
{
    (void)state;
    net_close(&net);
    assert_null(run.wrong);
    return 0;
}

static void test_two_bear_further_restarts_while_the_cluster_is_durable(void **state)
{
    (void)state;
    cut_power();
    start(0, 2);
    for (unsigned i = 0; i < 2; i++) {
        net_run(&net, RETURN_MS);
        revoke_some();
        net_kill(member(i));
        net_start(member(i));
    }
    net_run(&net, RETURN_MS);
    set_policy(3, "no");
    cut_power();
    start(0, 2);
    net_run(&net, RETURN_MS);
    order("/v1/members", NULL);
    world_expect(&net.w, "NO_QUORUM", "all of them");
}

static void test_a_member_at_the_address_of_a_lost_one_is_not_removed_for_it(void **state)
{
    (void)state;
    cut_power();
    (void)snprintf(member(0)->self.address, CAS_SEAT_ADDRESS_MAX, "m:2");
    (void)snprintf(member(1)->self.address, CAS_SEAT_ADDRESS_MAX, "m:0");
    start(0, 2);
    net_run(&net, RETURN_MS);
    assert_true(order("/v1/unseat", json_pack("{s:s}", "address", "m:2")));
    net_run(&net, RETURN_MS);
    assert_true(order("/v1/members", NULL));
    assert_int_equal(json_array_size(json_object_get(net.w.answer, "cas_members")), 2);
    assert_int_equal(field_unsigned(net.w.answer, "cas_voters_live"), 2);
}

static void test_a_loss_is_reported_once_the_nodes_serve(void **state)
{
    struct process nodes[WORLD_NODES];

    (void)state;
    disk_copy(member(0)->path, net.w.path);
    net_kill(member(1));
    revoke_some();
    net_run(&net, 300);
    cut_power();
    disk_copy(net.w.path, member(0)->path);
    start(0, 2);
    net_run(&net, RETURN_MS);
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        nodes[i] = world_join_well(&net.w, i + 1);
        process_use_certificate(&nodes[i], &net.w);
    }
    start(2, 3);
    for (uint32_t i = 0; i < 4 * WORLD_NODES; i++) {
        world_ask(&net.w, &nodes[i % WORLD_NODES], "POST", "/v1/report",
                  json_pack("{s:i}", "installed", 1));
        net_run(&net, 400);
    }
    assert_true(order("/v1/health", NULL));
    assert_true(field_flag(net.w.answer, "cas_changes_lost"));
    assert_int_equal(field_unsigned(net.w.answer, "cas_voters_live"), 3);
    set_policy(3, "yes");
    assert_true(order("/v1/health", NULL));
    assert_false(field_flag(net.w.answer, "cas_changes_lost"));
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        process_end(&nodes[i]);
    }
}

int main(int argc, char **argv)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, start_three, end)
    const char *more = getenv("AVOCADO_CAS_SEEDS");
    const struct CMUnitTest tests[] = {
        CASE(test_two_bear_further_restarts_while_the_cluster_is_durable),
        CASE(test_a_member_at_the_address_of_a_lost_one_is_not_removed_for_it),
        CASE(test_a_loss_is_reported_once_the_nodes_serve),
        cmocka_unit_test(test_cuts_lose_nothing_silently),
        cmocka_unit_test(test_broken_rules_are_found),
    };

    if (more != NULL) {
        seeds = strtoull(more, NULL, 10);
    }
    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds = strtoull(argv[2], NULL, 10);
        cmocka_set_test_filter("test_cuts_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
