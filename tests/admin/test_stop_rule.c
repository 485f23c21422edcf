// SPDX-License-Identifier: Apache-2.0
/* A node is stopped on purpose only if no key can be lost by it. */
#include "admin/stop_rule.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <string.h>

enum { VOTERS = 3, STANDBY = 4, REMOVED = 9 };

/* Each row changes a healthy cluster of three voters and a standby. JSON is written with ' here. */
static const struct row {
    const char *what, *cluster;
    size_t changed_node;
    const char *member;
    enum stop_obstacle any_node, node_1;
} rows[] = {
    {"healthy", "{}", 1, "{}", STOP_ALLOWED, STOP_ALLOWED},
    {"five replicas", "{'replication_factor': 5}", 1, "{}", STOP_ALLOWED, STOP_ALLOWED},
    {"one replica", "{'replication_factor': 1}", 1, "{}", STOP_FEW_REPLICAS, STOP_FEW_REPLICAS},
    {"degraded", "{'state': 'degraded'}", 2, "{'live': false}", STOP_UNHEALTHY, STOP_UNHEALTHY},
    {"no majority", "{'state': 'no_majority'}", 1, "{}", STOP_UNHEALTHY, STOP_UNHEALTHY},
    {"members change", "{'health': 'changing'}", 1, "{}", STOP_UNHEALTHY, STOP_UNHEALTHY},
    {"another node has lost keys", "{}", 2, "{'keys_lost': 1}", STOP_LOST_KEYS, STOP_LOST_KEYS},
    {"it has lost keys itself", "{}", 1, "{'keys_lost': 1}", STOP_LOST_KEYS, STOP_ALLOWED},
    {"the node that lost keys has ended", "{}", 2, "{'keys_lost': 1, 'lost': true}", STOP_UNHEALTHY,
     STOP_LOST_KEYS},
    {"the standby is silent", "{}", STANDBY, "{'live': false}", STOP_UNHEALTHY, STOP_ALLOWED},
    {"slots move", "{}", STANDBY, "{'slots_joining': 7}", STOP_UNHEALTHY, STOP_ALLOWED},
    {"a node copies", "{}", STANDBY, "{'copying': true}", STOP_UNHEALTHY, STOP_ALLOWED},
    {"a member of the CAS is away", "{'cas_voters_live': 2}", 1, "{}", STOP_CAS_DEGRADED,
     STOP_ALLOWED},
    {"it is still a learner", "{'state': 'degraded'}", 1, "{'role': 'learner'}", STOP_UNHEALTHY,
     STOP_ALLOWED},
};

static json_t *parse(const char *text)
{
    char copy[256] = "";

    for (size_t i = 0; text[i] != '\0'; i++) {
        copy[i] = text[i];
        if (text[i] == '\'') {
            copy[i] = '"';
        }
    }
    return json_loads(copy, 0, NULL);
}

/* /v1/health calls its list "nodes", and /v1/members calls it "members". */
static json_t *health_of(const struct row *row, const char *list)
{
    json_t *health = parse("{'state': 'whole', 'replication_factor': 3, 'cas_voters': 3, "
                           "'cas_voters_live': 3, 'members': 4}");
    json_t *nodes = json_array();

    for (int node = 1; node <= STANDBY; node++) {
        json_array_append_new(nodes, json_pack("{s:i,s:s,s:b}", "node", node, "role",
                                               node <= VOTERS ? "voter" : "standby", "live", true));
    }
    json_object_set_new(health, list, nodes);
    assert_int_equal(json_object_update_new(health, parse(row->cluster)), 0);
    assert_int_equal(
        json_object_update_new(json_array_get(nodes, row->changed_node - 1), parse(row->member)),
        0);
    return health;
}

static void expect(const char *what, const json_t *health, int64_t node, enum stop_obstacle wanted)
{
    struct explain why;
    const enum stop_obstacle got = stop_rule(health, node, STOP_ALL_OBSTACLES, &why);

    if (got != wanted) {
        fail_msg("%s, node %d: obstacle %d, and not %d", what, (int)node, got, wanted);
    }
}

static void test_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2 * countof(rows); i++) {
        const struct row *row = &rows[i / 2];
        json_t *health = health_of(row, i % 2 == 0 ? "nodes" : "members");

        expect(row->what, health, STOP_ANY_NODE, row->any_node);
        expect(row->what, health, 1, row->node_1);
        expect(row->what, health, STANDBY, STOP_ALLOWED);
        expect(row->what, health, REMOVED, STOP_ALLOWED);
        json_decref(health);
    }
}

static void test_no_node_stops_without_an_answer(void **state)
{
    (void)state;
    expect("no answer", NULL, STOP_ANY_NODE, STOP_UNHEALTHY);
    expect("no answer", NULL, 1, STOP_UNHEALTHY);
}

/* A rolling restart refuses such a cluster at once, instead of waiting for its health. */
static void test_a_passing_obstacle_hides_no_lasting_one(void **state)
{
    json_t *health = parse("{'state': 'degraded', 'replication_factor': 1, 'nodes': []}");
    struct explain why;

    (void)state;
    assert_int_equal(stop_rule(health, STOP_ANY_NODE, STOP_FEW_REPLICAS, &why), STOP_FEW_REPLICAS);
    assert_non_null(strstr(why.text, "avocado member factor 3"));
    json_decref(health);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_table), cmocka_unit_test(test_no_node_stops_without_an_answer),
        cmocka_unit_test(test_a_passing_obstacle_hides_no_lasting_one)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
