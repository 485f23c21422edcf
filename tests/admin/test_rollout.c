// SPDX-License-Identifier: Apache-2.0
/* The chart's controller never takes a pod or node away that the cluster needs. */
#include "admin/kubernetes/api.h"
#include "admin/kubernetes/rollout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { CAS_PODS = 3, NODES = 5 };

static struct rollout r;
static struct explain why;

static void patch(json_t *object, const char *text)
{
    json_t *changes = json_loads(text, 0, NULL);

    assert_int_equal(json_object_update_recursive(object, changes), 0);
    json_decref(changes);
}

static json_t *pod(size_t ordinal)
{
    return json_array_get(r.pods, CAS_PODS + ordinal);
}

static json_t *member(size_t ordinal)
{
    return json_array_get(json_object_get(r.health, "nodes"), ordinal);
}

/* A healthy cluster whose nodes all have a former template. A pod's name is also its address. */
static int set_up(void **state)
{
    static const char *const names[] = {"a-cas", "a-cas-members", "a"};
    static const int replicas[] = {1, 2, NODES};

    (void)state;
    r.pods = json_array();
    r.health = json_pack("{s:s,s:i,s:i,s:i,s:[]}", "state", "whole", "replication_factor", 3,
                         "cas_voters_live", 3, "groups", 16, "nodes");
    for (int set = 0; set < ROLLOUT_SETS; set++) {
        const bool is_node = set == ROLLOUT_NODES;

        r.sets[set] = json_pack("{s:{s:s},s:{s:i},s:{s:s}}", "metadata", "name", names[set], "spec",
                                "replicas", replicas[set], "status", "updateRevision",
                                is_node ? "new" : "old");
        for (int i = 0; i < replicas[set]; i++) {
            json_t *name = json_sprintf("%s-%d", names[set], i);

            json_array_append_new(
                r.pods,
                json_pack("{s:{s:o,s:{s:s}},s:{s:O,s:[{s:s,s:s}],s:[{s:s,s:b}]}}", "metadata",
                          "name", name, "labels", "controller-revision-hash", "old", "status",
                          "podIP", name, "conditions", "type", "Ready", "status", "True",
                          "containerStatuses", "name", is_node ? "node" : "cas", "started", true));
            if (is_node) {
                json_array_append_new(json_object_get(r.health, "nodes"),
                                      json_pack("{s:i,s:O,s:b,s:i,s:i}", "node", i + 1, "address",
                                                name, "live", true, "host_used", 50000,
                                                "host_limit", 100000));
            }
        }
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (int set = 0; set < ROLLOUT_SETS; set++) {
        json_decref(r.sets[set]);
    }
    json_decref(r.pods);
    json_decref(r.health);
    return 0;
}

static void assert_holds_up(json_t *object, const char *trouble)
{
    json_t *before = json_deep_copy(object);

    assert_int_equal(rollout_check_spare(&r, &why), OK);
    patch(object, trouble);
    assert_int_not_equal(rollout_check_spare(&r, &why), OK);
    assert_null(rollout_next_broken(&r));
    json_object_clear(object);
    json_object_update_new(object, before);
}

static void test_any_trouble_holds_a_rollout_up(void **state)
{
    (void)state;
    assert_ptr_equal(rollout_next_outdated(&r), pod(NODES - 1));
    assert_holds_up(r.health, "{\"state\": \"degraded\"}");
    assert_holds_up(r.health, "{\"cas_voters_live\": 2}");
    assert_holds_up(r.health, "{\"replication_factor\": 1}");
    assert_holds_up(member(0), "{\"live\": false}");
    assert_holds_up(member(0), "{\"keys_lost\": 1}");
    assert_holds_up(member(0), "{\"slots_joining\": 1}");
    assert_holds_up(pod(0), "{\"metadata\": {\"deletionTimestamp\": \"now\"}}");
    assert_holds_up(r.sets[ROLLOUT_NODES], "{\"spec\": {\"replicas\": 4}}");
    assert_holds_up(r.sets[ROLLOUT_NODES], "{\"spec\": {\"replicas\": 6}}");
}

static void test_without_the_cas_only_a_pod_that_never_started_is_replaced(void **state)
{
    (void)state;
    json_decref(r.health);
    r.health = NULL;
    for (size_t i = 0; i < NODES; i++) {
        patch(pod(i), "{\"status\": {\"conditions\": []}}");
        assert_null(rollout_next_broken(&r));
    }
    patch(pod(1), "{\"status\": {\"containerStatuses\": [{\"name\": \"node\", "
                  "\"state\": {\"waiting\": {\"reason\": \"ErrImagePull\"}}}]}}");
    assert_ptr_equal(rollout_next_broken(&r), pod(1));
    patch(pod(1), "{\"metadata\": {\"labels\": {\"controller-revision-hash\": \"new\"}}}");
    assert_null(rollout_next_broken(&r));
    assert_int_equal(rollout_check_pods(&r, &why), ERR_POLICY);
    assert_non_null(strstr(why.text, "ErrImagePull"));
}

static void test_pods_whose_gateways_all_fail_are_replaced_in_turn(void **state)
{
    (void)state;
    for (size_t i = 0; i < NODES; i++) {
        patch(pod(i), "{\"status\": {\"conditions\": []}}");
    }
    assert_ptr_equal(rollout_next_broken(&r), pod(NODES - 1));
    patch(pod(NODES - 1), "{\"metadata\": {\"deletionTimestamp\": \"now\"}}");
    assert_null(rollout_next_broken(&r));
}

static void test_a_silent_host_is_named_as_the_cause(void **state)
{
    (void)state;
    patch(json_array_get(r.pods, 0),
          "{\"spec\": {\"nodeName\": \"h7\"}, \"status\": {\"conditions\": ["
          "{\"type\": \"Ready\", \"status\": \"False\"},"
          "{\"type\": \"ContainersReady\", \"status\": \"True\"}]}}");
    assert_int_equal(rollout_check_pods(&r, &why), ERR_POLICY);
    assert_non_null(strstr(why.text, "machine h7 of pod a-cas-0 does not answer"));
}

static void test_a_silent_host_is_still_named_when_its_pods_are_deleted(void **state)
{
    (void)state;
    patch(pod(NODES - 1),
          "{\"metadata\": {\"deletionTimestamp\": \"now\"}, \"spec\": {\"nodeName\": \"h7\"},"
          "\"status\": {\"conditions\": [{\"type\": \"Ready\", \"status\": \"False\"},"
          "{\"type\": \"DisruptionTarget\", \"reason\": \"DeletionByTaintManager\"}]}}");
    for (int replicas = NODES; replicas >= NODES - 1; replicas--) {
        json_integer_set(kube_field(r.sets[ROLLOUT_NODES], "spec.replicas"), replicas);
        assert_int_equal(rollout_check_pods(&r, &why), ERR_POLICY);
        assert_non_null(strstr(why.text, "machine h7 of pod a-4 does not answer"));
    }
}

static void test_an_injected_container_is_not_taken_for_ours(void **state)
{
    json_t *cas = json_array_get(r.pods, 0);

    (void)state;
    r.now_s = INT32_MAX;
    patch(cas,
          "{\"status\": {\"conditions\": [{\"type\": \"Initialized\", \"status\": \"False\"}],"
          "\"initContainerStatuses\": [{\"state\": {\"terminated\": {\"reason\": \"Completed\"}}}],"
          "\"containerStatuses\": [{\"name\": \"agent\", \"state\": {\"running\":"
          "{\"startedAt\": \"2020-01-01T00:00:00Z\"}}}, {\"name\": \"cas\"}]}}");
    assert_int_equal(rollout_check_pods(&r, &why), ERR_UNAVAILABLE);
    patch(cas, "{\"status\": {\"conditions\": [{\"type\": \"Ready\", \"status\": \"True\"}]}}");

    /* Only the sidecar has started in pod 0, so the cluster cannot spare pod 1. */
    patch(pod(0), "{\"metadata\": {\"labels\": {\"controller-revision-hash\": \"new\"}},"
                  "\"status\": {\"containerStatuses\": [{\"name\": \"agent\", \"started\": true},"
                  "{\"name\": \"node\"}]}}");
    patch(pod(1), "{\"status\": {\"conditions\": []}}");
    assert_null(rollout_next_broken(&r));

    patch(pod(1),
          "{\"spec\": {\"containers\": [{\"name\": \"node\", \"image\": \"ours\"},"
          "{\"name\": \"agent\", \"image\": \"theirs\"}]}, \"status\": {\"containerStatuses\":"
          "[{\"name\": \"agent\", \"state\": {\"waiting\": {\"reason\": \"ErrImagePull\"}}}]}}");
    assert_int_equal(rollout_check_pods(&r, &why), ERR_POLICY);
    assert_non_null(strstr(why.text, "agent of pod a-1 does not start with image theirs"));
}

static void set_serving(size_t ordinal, bool serves)
{
    json_object_set_new(json_object_get(pod(ordinal), "status"), "containerStatuses",
                        json_pack("[{s:s,s:b},{s:s,s:b}]", "name", "agent", "ready", !serves,
                                  "name", "node", "ready", serves));
}

static void delete_pod(size_t ordinal, const char *deadline, int grace_s)
{
    json_object_update_new(json_object_get(pod(ordinal), "metadata"),
                           json_pack("{s:s,s:i}", "deletionTimestamp", deadline,
                                     "deletionGracePeriodSeconds", grace_s));
}

static void test_pods_that_are_deleted_together_stop_in_turn(void **state)
{
    static const int64_t turns[] = {3, 1, 2};

    (void)state;
    for (size_t i = 0; i < NODES; i++) {
        set_serving(i, true);
    }
    delete_pod(3, "2030-01-01T01:00:00Z", 3600);
    delete_pod(1, "2030-01-01T00:01:01Z", 60);
    delete_pod(2, "2030-01-01T00:01:01Z", 60);
    for (size_t turn = 0; turn < 3; turn++) {
        for (size_t i = turn; i < 3; i++) {
            assert_int_equal(rollout_may_stop(&r, turns[i]), i == turn);
        }
        json_object_del(json_object_get(pod((size_t)turns[turn]), "metadata"), "deletionTimestamp");
        set_serving((size_t)turns[turn], false);
        assert_int_equal(rollout_may_stop(&r, 2),
                         turn == 2); /* It serves nobody in its own turn. */
        set_serving((size_t)turns[turn], true);
    }
}

static void test_a_deleted_voter_stays_while_another_replica_is_down(void **state)
{
    json_t *health = r.health;

    (void)state;
    for (size_t i = 0; i < NODES; i++) {
        set_serving(i, true);
        patch(member(i), "{\"role\":\"voter\",\"ready\":true}");
    }
    delete_pod(1, "2030-01-01T01:00:00Z", 3600);
    for (int serves = 0; serves < 2; serves++) {
        set_serving(1, serves);
        patch(json_array_get(kube_field(pod(1), "status.containerStatuses"), 1),
              "{\"started\":true}");
        assert_true(rollout_may_stop(&r, 1));
        patch(r.health, "{\"state\":\"degraded\"}");
        assert_false(rollout_may_stop(&r, 1));
        patch(r.health, "{\"state\":\"whole\"}");
        patch(member(0), "{\"keys_lost\":1}");
        assert_false(rollout_may_stop(&r, 1));
        patch(member(0), "{\"keys_lost\":0}");
        r.health = NULL;
        assert_false(rollout_may_stop(&r, 1));
        r.health = health;
    }
    patch(r.health, "{\"state\":\"degraded\"}");
    patch(member(1), "{\"ready\":false}");
    assert_true(rollout_may_stop(&r, 1));
}

static void assert_backups(const char *change, enum err err, const char *text)
{
    patch(r.health, change);
    assert_int_equal(rollout_check_backups(&r, &why), err);
    assert_true(err == OK || strstr(why.text, text) != NULL);
}

static void test_the_status_is_ready_only_while_backups_succeed(void **state)
{
    (void)state;
    assert_backups("{}", OK, "");
    assert_backups("{\"backup_every_s\": 60, \"backup_overdue\": true}", ERR_UNAVAILABLE,
                   "first backup");
    assert_backups("{\"backup_at\": 1, \"backup_overdue\": false, \"backup_failures\": {}}", OK,
                   "");
    assert_backups("{\"backup_overdue\": true}", ERR_POLICY, "too old");
    assert_backups("{\"backup_obstacle\": \"no key\"}", ERR_POLICY, "no key");
    assert_backups("{\"backup_failures\": {\"s3\": {\"error\": \"Denied\"}}}", ERR_POLICY,
                   "(s3), and are tried again: Denied");
}

static void assert_surplus(enum err err, int64_t expected)
{
    int64_t node;

    assert_int_equal(rollout_next_surplus(&r, &node, &why), err);
    assert_int_equal(node, expected);
}

static void test_nodes_follow_the_scale_of_their_set(void **state)
{
    json_t *others;

    (void)state;
    assert_surplus(OK, 0);
    patch(r.sets[ROLLOUT_NODES], "{\"spec\": {\"replicas\": 3}}");
    assert_surplus(OK, 4);
    others = rollout_other_surplus(&r, 4); /* The CAS estimates the cost for all of them. */
    assert_int_equal(json_array_size(others), 1);
    assert_int_equal(json_integer_value(json_array_get(others, 0)), 5);
    json_decref(others);
    assert_null(rollout_other_surplus(&r, 9));
    patch(member(3), "{\"leaving\": true}");
    patch(pod(3), "{\"metadata\": {\"deletionTimestamp\": \"2026-01-01T00:00:00Z\"}}");
    assert_int_equal(rollout_next_wanted_back(&r), 0);
    patch(r.sets[ROLLOUT_NODES], "{\"spec\": {\"replicas\": 4}}");
    assert_int_equal(rollout_next_wanted_back(&r), 4);
    assert_surplus(OK, 5);
    patch(pod(0), "{\"status\": {\"podIP\": \"restarted\"}}");
    assert_surplus(OK, 0);
    patch(r.sets[ROLLOUT_NODES], "{\"spec\": {\"replicas\": 2}}");
    assert_surplus(ERR_POLICY, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_status_is_ready_only_while_backups_succeed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_silent_host_is_still_named_when_its_pods_are_deleted,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_an_injected_container_is_not_taken_for_ours, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_pods_that_are_deleted_together_stop_in_turn, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_deleted_voter_stays_while_another_replica_is_down,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_pods_whose_gateways_all_fail_are_replaced_in_turn,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_silent_host_is_named_as_the_cause, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_any_trouble_holds_a_rollout_up, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            test_without_the_cas_only_a_pod_that_never_started_is_replaced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_nodes_follow_the_scale_of_their_set, set_up,
                                        tear_down)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
