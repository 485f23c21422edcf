// SPDX-License-Identifier: Apache-2.0
/* Programs that a new policy no longer accepts lose their access, and no data. ROS-4 to ROS-6 */
#include "common/hex.h"
#include "os/json_field.h"
#include "tests/cas/group_net.h"
#include "trusted/cas/roster/cas_roster.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

enum roster_plant roster_plant;

enum { ALL = (1 << WORLD_NODES) - 1, OLD_CAS = 0x0d, NEW_CAS = 0xcc };

static const char shuts_out_version_1[] = "        isvsvn_min: 2\n";

static size_t count(struct cas_world *w, const char *list)
{
    world_ask(w, NULL, "GET", "/v1/health", NULL);
    world_expect(w, "OK", "");
    return json_array_size(json_object_get(w->answer, list));
}

static void join_replicas(struct cas_world *w, unsigned old, struct process *ret)
{
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        struct software_body body;

        ret[i] = process_new();
        body = world_challenged(w, &ret[i], &ret[i]);
        body.isvsvn = (old >> i & 1) != 0 ? 1 : 2;
        world_join(w, &ret[i], i + 1, &body);
        world_expect(w, "OK", "");
        process_use_certificate(&ret[i], w);
    }
}

/* Returns the nodes whose reports the CAS has refused. */
static unsigned report(struct cas_world *w, const struct process *replicas, unsigned running)
{
    unsigned refused = 0;

    w->now_s += CAS_POLL_S;
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        if ((running >> i & 1) != 0) {
            world_ask(w, &replicas[i], "POST", "/v1/report",
                      json_pack("{s:I}", "installed", (json_int_t)cas_epoch(w->cas)));
            refused |= (unsigned)(w->status != 200) << i;
        }
    }
    return refused;
}

static unsigned given_up(struct cas_world *w)
{
    unsigned nodes = 0;

    for (size_t i = 0, n = count(w, "nodes"); i < n; i++) {
        const json_t *node = json_array_get(json_object_get(w->answer, "nodes"), i);

        if (field_flag(node, "lost") || field_number(node, "incarnation") > WORLD_NODES) {
            nodes |= 1U << (field_number(node, "node") - 1);
        }
    }
    return nodes;
}

/* The `stopped` nodes end just before the policy shuts the `old` ones out. */
static bool behaves(unsigned old, unsigned stopped, bool cas_restarts)
{
    const unsigned expected = __builtin_popcount(old | stopped) == 1 ? old : 0;
    struct process replicas[WORLD_NODES];
    unsigned refused = 0;
    struct cas_world w;
    bool good;

    world_start(&w);
    join_replicas(&w, old, replicas);
    assert_int_equal(report(&w, replicas, ALL), 0);
    world_ask_policy(&w, 2, shuts_out_version_1);
    assert_int_equal(json_array_size(json_object_get(w.answer, "unfit")), __builtin_popcount(old));
    if (cas_restarts) {
        world_restart(&w);
    }
    for (int round = 0; round < 5; round++) {
        refused = report(&w, replicas, ALL & ~stopped);
    }
    good = given_up(&w) == expected && refused == (expected & ~stopped) &&
           count(&w, "unfit") == (size_t)__builtin_popcount(old & ~expected);
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        process_end(&replicas[i]);
    }
    world_end(&w);
    return good;
}

static bool always_behaves(void)
{
    for (unsigned old = 0; old <= ALL; old++) {
        if (!behaves(old, 0, true) || !behaves(old, 1, false)) {
            return false;
        }
    }
    return true;
}

static void test_a_replica_is_expelled_exactly_if_accepted_ones_hold_the_data(void **state)
{
    (void)state;
    assert_true(always_behaves());
}

static void test_each_injected_bug_is_found(void **state)
{
    (void)state;
    for (roster_plant = 1; roster_plant < ROSTER_PLANTS_N; roster_plant++) {
        assert_false(always_behaves());
    }
    roster_plant = ROSTER_PLANT_NONE;
}

static void accept_members(struct net *n, unsigned version, uint8_t other)
{
    char hex[2][2 * MEASUREMENT_LEN + 1], role[256], *policy;
    uint8_t hash[MEASUREMENT_LEN];

    (void)hex_encode(memset(hash, NEW_CAS, sizeof(hash)), sizeof(hash), hex[0]);
    (void)hex_encode(memset(hash, other, sizeof(hash)), sizeof(hash), hex[1]);
    (void)snprintf(role, sizeof(role),
                   "  - role: cas\n    evidence: |\n      version: 1\n      software:\n"
                   "        mrenclave: [%s, %s]\n",
                   hex[0], hex[1]);
    policy = world_policy(&n->w, version, role);
    world_ask(&n->w, &n->owner, "POST", "/v1/policy",
              json_pack("{s:s,s:s}", "policy", policy, "new_evidence", "software"));
    world_expect(&n->w, "OK", "");
    free(policy);
}

static void join_member(struct net *n, unsigned i, uint8_t program)
{
    net_apply(n, &n->member[i], program);
    world_expect(&n->w, "OK", "");
    net_start(&n->member[i]);
    net_run(n, 4000);
}

static void test_a_member_is_expelled_once_accepted_ones_are_a_majority(void **state)
{
    struct net *n = calloc(1, sizeof(*n));

    (void)state;
    assert_non_null(n);
    net_open(n, 1, LEVEL_NEWEST);
    accept_members(n, 2, OLD_CAS);
    join_member(n, 1, NEW_CAS);
    join_member(n, 2, OLD_CAS);
    net_kill(&n->member[1]);
    net_run(n, 2000);
    accept_members(n, 3, NEW_CAS);
    for (int round = 0; round < 3; round++) {
        assert_int_equal(count(&n->w, "unfit"), 1);
        net_run(n, 2000);
    }
    assert_non_null(n->member[2].group);

    net_start(&n->member[1]);
    for (int round = 0; round < 5; round++) {
        net_run(n, 2000);
        (void)count(&n->w, "unfit");
    }
    assert_int_equal(count(&n->w, "unfit"), 0);
    assert_int_equal(count(&n->w, "cas_members"), 2);
    assert_int_equal(n->member[2].fate, ERR_EPOCH);

    n->invite[0] = '\0';
    net_apply(n, &n->member[2], OLD_CAS);
    world_expect(&n->w, "measurement", "");
    net_apply(n, &n->member[3], NEW_CAS);
    assert_int_equal(n->w.status, 403);
    join_member(n, 2, NEW_CAS);
    assert_int_equal(count(&n->w, "exposed_keys"), 1);
    assert_int_equal(field_number(n->w.answer, "cas_voters_live"), 3);
    net_close(n);
    free(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_replica_is_expelled_exactly_if_accepted_ones_hold_the_data),
        cmocka_unit_test(test_each_injected_bug_is_found),
        cmocka_unit_test(test_a_member_is_expelled_once_accepted_ones_are_a_majority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
