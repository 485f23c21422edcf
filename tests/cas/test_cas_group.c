// SPDX-License-Identifier: Apache-2.0
/* The CAS as a group, QRM-1 to QRM-13. `test_cas_group FIRST N` runs other seeds. */
#include "tests/cas/group_net.h"
#include "tests/cas/host_disk.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/cas/group/cas_box.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { REQUESTS = 60, CLONE = NET_MEMBERS - 1 };

enum quorum_plant quorum_plant;
static uint64_t first_seed = 1, seeds = 4;
static struct net net;

static bool order(const char *path, json_t *body)
{
    world_ask(&net.w, &net.owner, body == NULL ? "GET" : "POST", path, body);
    return net.w.status == 200;
}

static uint64_t told(const char *key)
{
    return field_unsigned(net.w.answer, key);
}

static bool revoke_client(unsigned number)
{
    return order("/v1/revoke",
                 json_pack("{s:o,s:b}", "name", json_sprintf("c%u", number), "force", true));
}

static void expect_group(unsigned members, unsigned voters, unsigned live)
{
    assert_true(order("/v1/members", NULL));
    assert_int_equal(json_array_size(json_object_get(net.w.answer, "cas_members")), members);
    assert_int_equal(told("cas_voters"), voters);
    assert_int_equal(told("cas_voters_live"), live);
}

/* ---- drawn faults ---- */

static struct run {
    unsigned size, bad; /* the hosts of the first `bad` members set disks back, and clone */
    json_t *states;     /* that answers have named, as queries */
    json_t *revoked;
    uint64_t version, policy;
    unsigned faults;
    const char *wrong;
} run;

static unsigned draw(unsigned n)
{
    return (unsigned)prng_below(&net.random, n);
}

static void meddle(struct net *n)
{
    struct member *m, *bad, *clone = &n->member[CLONE];

    if (draw(n->awaited != NULL ? 40 : 150) != 0) {
        return;
    }
    m = draw(3) == 0 && net_leader(n) != NULL ? net_leader(n) : &n->member[draw(run.size)];
    bad = &n->member[draw(run.bad)];
    run.faults++;
    switch (draw(12)) {
    case 0:
        net_kill(m);
        break;
    case 1:
    case 2:
        m->side ^= 1;
        break;
    case 3:
        if (bad->group != NULL && cas_store_version(bad->store) != 0) {
            disk_copy(bad->path, n->w.path);
        }
        break;
    case 4:
    case 5:
        m = draw(2) == 0 ? clone : bad;
        net_kill(m);
        m->self = bad->self;
        m->side = draw(2);
        disk_copy(n->w.path, m->path);
        if (draw(4) == 0) {
            (void)unlink(m->path);
        }
        net_start(m);
        break;
    case 6:
        net_kill(clone);
        break;
    default:
        m->side = 0;
        for (unsigned i = 0; i < run.size; i++) {
            net_start(&n->member[i]);
        }
    }
}

static void join_replica(void)
{
    struct process p = process_new();
    struct software_body body;
    uint8_t nonce[EVIDENCE_NONCE_LEN];

    if (order("/v1/challenge", json_object())) {
        assert_true(OPENSSL_hexstr2buf_ex(nonce, sizeof(nonce), NULL,
                                          field_text(net.w.answer, "nonce"), 0));
        body = world_body(&p, nonce);
        world_join(&net.w, &p, 1 + draw(WORLD_NODES), &body);
    }
    process_end(&p);
}

static void change(unsigned k)
{
    static const char *const steps[] = {"add", "switch", "retire"};

    switch (draw(8)) {
    case 0:
        world_ask_policy(&net.w, k + 2, "");
        run.policy = net.w.status == 200 ? k + 2 : run.policy;
        break;
    case 1:
        join_replica();
        break;
    case 2:
        order("/v1/member", json_pack("{s:s,s:i}", "do", "lost", "incarnation", 1 + draw(6)));
        break;
    case 3:
        order("/v1/ca", json_pack("{s:s,s:b}", "step", steps[draw(3)], "clients_know", true));
        break;
    case 4:
        order("/v1/client", process_key_json(&net.owner, "web"));
        break;
    case 5:
        order("/v1/members", NULL);
        break;
    default:
        if (revoke_client(k) || net.w.status == 502) { /* done; certainly not done */
            json_array_append_new(run.revoked,
                                  json_pack("[o,b]", json_sprintf("c%u", k), net.w.status == 200));
        }
    }
}

static void judge_answer(void)
{
    json_t *fate, *name;
    size_t i, k;

    if (net.w.status != 200 || told("state_version") == 0) {
        return;
    }
    if (told("state_version") < run.version || told("policy") < run.policy) {
        run.wrong = "an answer is older than an earlier one";
    }
    run.version = told("state_version");
    json_array_append_new(run.states,
                          json_sprintf("seen=%llu&mark=%s", (unsigned long long)run.version,
                                       field_text(net.w.answer, "state_mark")));
    json_array_foreach(run.revoked, i, fate)
    {
        bool is_there = false;

        json_array_foreach(json_object_get(net.w.answer, "revoked"), k, name)
        {
            is_there |= json_equal(name, json_array_get(fate, 0));
        }
        if (is_there != json_is_true(json_array_get(fate, 1))) {
            run.wrong = is_there ? "a refused change was made" : "an acknowledged change is lost";
        }
    }
}

static void heal_and_judge(void)
{
    net.meddle = NULL;
    net.mischief = net.asked = 0;
    net_kill(&net.member[CLONE]);
    for (unsigned i = 0; i < run.size; i++) {
        net.member[i].side = 0;
        net_start(&net.member[i]);
        run.wrong = net.member[i].fate != OK ? "a member ended by itself" : run.wrong;
    }
    net_run(&net, 12000);
    if (!order("/v1/members", NULL) || told("cas_voters_live") != run.size) {
        run.wrong = "the group does not heal";
    }
    judge_answer();
    for (size_t i = 0; run.wrong == NULL && i < json_array_size(run.states); i++) {
        net.w.query = json_string_value(json_array_get(run.states, i));
        run.wrong =
            order("/v1/health", NULL) ? NULL : "an acknowledged state is not in the history";
    }
}

/* Returns how many requests were granted. */
static unsigned run_seed(uint64_t seed)
{
    unsigned granted = 0;

    run = (struct run){
        .size = seed % 3 == 0 ? 5 : 3, .states = json_array(), .revoked = json_array()};
    run.bad = run.size / 2;
    net_open(&net, seed, LEVEL_NEWEST);
    net_grow(&net, run.size);
    disk_copy(net.member[0].path, net.w.path);
    net.mischief = draw(3);
    for (unsigned k = 0; k < REQUESTS && run.wrong == NULL; k++) {
        net.meddle = draw(2) == 0 ? meddle : NULL;
        net.asked = draw(8) == 0 ? CLONE : draw(run.size);
        change(k);
        judge_answer();
        granted += net.w.status == 200;
        net_run(&net, draw(net.w.status == 200 ? 100 : 2000));
    }
    if (run.wrong == NULL) {
        heal_and_judge();
    }
    json_decref(run.states);
    json_decref(run.revoked);
    net_close(&net);
    return granted;
}

static void test_faults_lose_nothing(void **state)
{
    unsigned granted = 0, faults = 0;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++) {
        granted += run_seed(seed);
        faults += run.faults;
        if (run.wrong != NULL) {
            fail_msg("%s: AVOCADO_TRACE=1 test_cas_group %llu 1", run.wrong,
                     (unsigned long long)seed);
        }
    }
    print_message("%u requests were granted among %u faults and repairs\n", granted, faults);
    assert_true(granted >= seeds);
}

static void test_broken_rules_are_found(void **state)
{
    (void)state;
    for (quorum_plant = 1; quorum_plant <= QUORUM_PLANT_ANY_STATE; quorum_plant++) {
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

static int start(void **state)
{
    (void)state;
    net_open(&net, 1, LEVEL_NEWEST);
    return 0;
}

static int end(void **state)
{
    (void)state;
    net_close(&net);
    return 0;
}

static void test_five_go_on_without_two_and_a_standby_takes_over(void **state)
{
    uint64_t died_ms;

    (void)state;
    net_grow(&net, 6);
    expect_group(6, 5, 5);
    net_kill(&net.member[0]);
    net_kill(&net.member[1]);
    died_ms = net.ms;
    net.asked = 2;
    assert_true(revoke_client(1));
    assert_true(net.ms < died_ms + 2000);
    expect_group(6, 5, 3);
    net_run(&net, 62000);
    expect_group(6, 5, 4);
}

/* Members `first` to 2 then run for one tick of each period, each at another moment. */
static void starve(unsigned first, unsigned period_ms)
{
    for (unsigned i = first; i < 3; i++) {
        net.member[i].period_ms = period_ms;
        net.member[i].phase_ms = i * period_ms / 3;
    }
}

/* QRM-38 */
static void test_slow_members_keep_their_leader(void **state)
{
    const unsigned periods_ms[] = {900, 1800, 3000};
    unsigned client = 0;
    uint64_t term, died_ms;

    (void)state;
    net_grow(&net, 3);
    term = cas_term(net.member[0].cas);
    for (unsigned first = 0; first < 2; first++) { /* with the leader, and without it */
        for (size_t i = 0; i < countof(periods_ms); i++) {
            starve(first, periods_ms[i]);
            net_run(&net, 60000);
            net.timeouts = 0;
            for (net.asked = 0; net.asked < 3; net.asked++) {
                assert_true(revoke_client(++client));
            }
            net_run(&net, 60000);
            assert_int_equal(net.timeouts, 0);
            assert_ptr_equal(net_leader(&net), &net.member[0]);
            assert_int_equal(cas_term(net.member[0].cas), term);
        }
        starve(0, 0);
        net_run(&net, 30000);
    }

    /* Afterwards a dead leader is replaced as quickly as ever. */
    net_kill(&net.member[0]);
    died_ms = net.ms;
    net.asked = 1;
    assert_true(revoke_client(++client));
    assert_true(net.ms < died_ms + 2000);
}

static void test_slow_members_elect_a_leader(void **state)
{
    (void)state;
    net_grow(&net, 3);
    net_kill(&net.member[0]);
    starve(1, 3000);
    net_run(&net, 180000);
    net.asked = 1;
    assert_true(revoke_client(1));
}

static void test_members_that_are_gone_use_up_no_seats(void **state)
{
    static struct member eighth = {.self = {.address = "eighth:7000"}};

    (void)state;
    net_grow(&net, CAS_SEATS_MAX);
    memset(eighth.self.seat.hex, '8', sizeof(eighth.self.seat.hex) - 1);
    net_apply(&net, &eighth, 0xcc);
    world_expect(&net.w, "FULL", "quorum remove");
    net_kill(&net.member[CAS_SEATS_MAX - 1]);
    net_run(&net, 5000);
    net_apply(&net, &eighth, 0xcc);
    world_expect(&net.w, "OK", "");
    expect_group(CAS_SEATS_MAX, 5, 5);
}

static void test_after_a_power_cut_it_takes_all(void **state)
{
    (void)state;
    net_grow(&net, 3);
    for (unsigned i = 0; i < 3; i++) {
        net_kill(&net.member[i]);
    }
    net_start(&net.member[0]);
    net_start(&net.member[1]);
    net_run(&net, 5000);
    revoke_client(1);
    world_expect(&net.w, "NO_QUORUM", "nothing was done");
    net_start(&net.member[2]);
    net_run(&net, 5000);
    expect_group(3, 3, 3);
}

static void test_a_new_disk_takes_the_seat_at_its_address_and_gets_a_long_state(void **state)
{
    struct member *m = &net.member[2];

    (void)state;
    for (int i = 0; i < 700; i++) {
        assert_true(order("/v1/level", json_pack("{s:b}", "hold", i % 2 == 0)));
    }
    net_grow(&net, 3);
    m->self.seat = cas_id_new();
    net_apply(&net, m, 0xcc);
    world_expect(&net.w, "WAIT", "answers at m:2");
    net_kill(m);
    (void)unlink(m->path);
    net_run(&net, 1000);
    net_apply(&net, m, 0xcc);
    net_start(m);
    net_run(&net, 25000);
    expect_group(3, 3, 3);
}

static void test_the_leader_is_removed_and_a_member_moves(void **state)
{
    (void)state;
    net_grow(&net, 4);
    assert_true(order("/v1/unseat", json_pack("{s:s}", "address", "m:0")));
    net_run(&net, 8000);
    assert_int_equal(net.member[0].fate, ERR_POLICY);
    net.asked = 1;
    net_kill(&net.member[2]);
    net_run(&net, 3000);
    order("/v1/unseat", json_pack("{s:s}", "address", "m:3"));
    world_expect(&net.w, "POLICY", "too few");
    net.member[2].self.address[0] = 'n';
    net_start(&net.member[2]);
    net_run(&net, 4000);
    expect_group(3, 3, 3);
    assert_non_null(strstr(field_text(net.w.answer, "cas_addresses"), "n:2"));
}

/* QRM-9: alone it can give itself any term. */
static void test_a_founder_set_back_to_when_it_was_alone_overwrites_nobody(void **state)
{
    struct member *founder = &net.member[0];

    (void)state;
    net_grow(&net, 2);
    expect_group(2, 1, 1);
    disk_copy(founder->path, net.w.path);
    net_grow(&net, 3);
    assert_true(revoke_client(1));
    net_kill(founder);
    disk_copy(net.w.path, founder->path);
    for (int i = 0; i < 5; i++) {
        net_kill(founder);
        net_start(founder);
        net_run(&net, 100);
    }
    net_run(&net, 10000);
    expect_group(3, 3, 3);
    assert_int_equal(json_array_size(json_object_get(net.w.answer, "revoked")), 1);
}

static void test_a_seat_takes_the_program_and_an_invite(void **state)
{
    (void)state;
    net_apply(&net, &net.member[1], 0xa5);
    world_expect(&net.w, "measurement", "");
    assert_true(order("/v1/invite",
                      json_pack("{s:b,s:i,s:i}", "machines", true, "uses", 1, "valid_s", 99)));
    (void)snprintf(net.invite, sizeof(net.invite), "%s", field_text(net.w.answer, "secret"));
    net_apply(&net, &net.member[1], 0xcc);
    world_expect(&net.w, "INVITE", "--for cas");
    order(CAS_PEER_PATH, json_pack("{s:s}", "box", "AAAA"));
    world_expect(&net.w, "PEER", "");
}

int main(int argc, char **argv)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, start, end)
    const char *more = getenv("AVOCADO_CAS_SEEDS");
    const struct CMUnitTest tests[] = {
        CASE(test_five_go_on_without_two_and_a_standby_takes_over),
        CASE(test_slow_members_keep_their_leader),
        CASE(test_slow_members_elect_a_leader),
        CASE(test_members_that_are_gone_use_up_no_seats),
        CASE(test_after_a_power_cut_it_takes_all),
        CASE(test_a_new_disk_takes_the_seat_at_its_address_and_gets_a_long_state),
        CASE(test_the_leader_is_removed_and_a_member_moves),
        CASE(test_a_founder_set_back_to_when_it_was_alone_overwrites_nobody),
        CASE(test_a_seat_takes_the_program_and_an_invite),
        cmocka_unit_test(test_faults_lose_nothing),
        cmocka_unit_test(test_broken_rules_are_found),
    };

    if (more != NULL) {
        seeds = strtoull(more, NULL, 10);
    }
    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds = strtoull(argv[2], NULL, 10);
        cmocka_set_test_filter("test_faults_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
