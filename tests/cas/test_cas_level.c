// SPDX-License-Identifier: Apache-2.0
/* When the level rises, who may join, and how a stored state is lifted. LVL-3 to LVL-5, LVL-8,
 * LVL-9 */
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum { OLD = 2 }; /* a level below the floor */

struct fixture {
    struct cas_world w;
    struct process owner, member[WORLD_NODES + 1]; /* by node */
};

static int start_at(void **state, uint32_t level)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    world_start_at(&f->w, level);
    f->w.levels.oldest = level;
    f->owner = (struct process){.key = f->w.owner, .cert = f->w.owner_cert};
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        f->member[node] = world_join_well(&f->w, node);
        process_use_certificate(&f->member[node], &f->w);
    }
    *state = f;
    return 0;
}

static int start(void **state)
{
    return start_at(state, LEVEL_FLOOR);
}

static int start_old(void **state)
{
    return start_at(state, OLD);
}

static int end(void **state)
{
    struct fixture *f = *state;

    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        process_end(&f->member[node]);
    }
    world_end(&f->w);
    free(f);
    return 0;
}

/* `levels` is JSON; NULL leaves it out. */
static void report(struct fixture *f, uint32_t node, const char *levels)
{
    world_ask(&f->w, &f->member[node], "POST", "/v1/report",
              json_pack("{s:i,s:o*}", "installed", 1, "levels",
                        levels == NULL ? NULL : json_loads(levels, JSON_DECODE_ANY, NULL)));
}

/* Every member knows more than this CAS does. */
static void report_all(struct fixture *f)
{
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        report(f, node, "[0, 200]");
    }
}

static void order(struct fixture *f, const char *path, const char *body)
{
    world_ask(&f->w, &f->owner, "POST", path, json_loads(body, 0, NULL));
    world_expect(&f->w, "OK", "");
}

static int64_t standing(struct fixture *f, const char *key)
{
    world_ask(&f->w, &f->owner, "GET", "/v1/members", NULL);
    assert_true(json_is_integer(json_object_get(f->w.answer, key)));
    return json_integer_value(json_object_get(f->w.answer, key));
}

static void try_join(struct fixture *f, struct levels known)
{
    struct process p;

    f->w.levels = known;
    p = world_join_well(&f->w, 2);
    process_end(&p);
}

static void test_rises_with_the_last_member(void **state)
{
    struct fixture *f = *state;

    report(f, 1, "[0, 200]");
    report(f, 2, "[0, 200]");
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR); /* the third has not spoken */
    report(f, 3, NULL);
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    report(f, 3, "[0, 200]");
    assert_int_equal(standing(f, "level"), LEVEL_NEWEST);
    assert_int_equal(standing(f, "epoch"), 2);
}

static void test_hold_outlasts_a_restart(void **state)
{
    struct fixture *f = *state;

    world_ask(&f->w, &f->member[1], "POST", "/v1/level", json_pack("{s:b}", "hold", 1));
    world_expect(&f->w, "OWNER", "only the owner");
    order(f, "/v1/level", "{\"hold\": true}");
    world_restart(&f->w);
    report_all(f);
    world_ask(&f->w, &f->owner, "POST", "/v1/level", json_pack("{s:s}", "hold", "yes"));
    world_expect(&f->w, "USAGE", "hold");
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    order(f, "/v1/level", "{\"hold\": false}");
    assert_int_equal(standing(f, "level"), LEVEL_NEWEST);
}

/* The process that follows a lost member may be an older program. */
static void test_a_lost_member_speaks_for_nobody(void **state)
{
    struct fixture *f = *state;

    order(f, "/v1/level", "{\"hold\": true}");
    report_all(f);
    order(f, "/v1/member", "{\"do\": \"lost\", \"incarnation\": 2}");
    order(f, "/v1/level", "{\"hold\": false}");
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    try_join(f, (struct levels){LEVEL_FLOOR, LEVEL_FLOOR});
    world_expect(&f->w, "OK", "");
}

static void test_wrong_programs_displace_nobody(void **state)
{
    struct fixture *f = *state;

    report_all(f);
    f->w.now_s += 3600; /* all are silent: a good program would get the place */
    try_join(f, (struct levels){LEVEL_FLOOR, LEVEL_FLOOR});
    world_expect(&f->w, "LEVEL", "a level is never lowered");
    try_join(f, (struct levels){100, 200});
    world_expect(&f->w, "LEVEL", "knows levels 100 to 200; upgrade the cluster");
    assert_int_equal(standing(f, "epoch"), 2);
    assert_true(json_is_false(
        json_object_get(json_array_get(json_object_get(f->w.answer, "members"), 1), "lost")));
}

static void test_malformed_levels(void **state)
{
    static const char *const bad[] = {"1",         "[1]", "[1, 0]", "[-1, 1]", "[0, 4294967297]",
                                      "[0, \"1\"]"};
    struct fixture *f = *state;

    for (size_t i = 0; i < countof(bad); i++) {
        report(f, 1, bad[i]);
        world_expect(&f->w, "MALFORMED", "levels");
    }
}

static void test_no_loss_lowers_it(void **state)
{
    struct fixture *f = *state;

    report_all(f); /* the configuration with the new level is still pending */
    order(f, "/v1/epoch", "{\"accept_data_loss\": true}");
    assert_int_equal(standing(f, "level"), LEVEL_NEWEST);
}

/* Writes a row behind the back of the CAS, as a later release would have. */
static void leave_row(struct fixture *f, struct cas_row row, json_t *value)
{
    char *text = json_dumps(value, 0);
    struct explain why = {0};

    row.value = (struct bytes){(const uint8_t *)text, strlen(text)};
    assert_int_equal(cas_store_commit(f->w.store, &row, 1, &why), OK);
    json_decref(value);
    free(text);
}

static void test_state_of_a_later_release(void **state)
{
    struct fixture *f = *state;
    struct explain why = {0};
    struct cas *cas = NULL;
    const char *yaml;

    leave_row(f, (struct cas_row){.table = "backup", .id = "1"}, json_object());
    leave_row(f, (struct cas_row){.table = "meta", .id = "later"}, json_object());
    leave_row(f, (struct cas_row){.table = "policy", .id = "later"}, json_object());
    world_restart(&f->w);
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    yaml = json_string_value(json_object_get(f->w.answer, "cluster"));
    leave_row(f, (struct cas_row){.table = "epoch", .id = "now"},
              json_pack("{s:s%+}", "yaml", yaml, (size_t)(strstr(yaml, "#@1 level") - yaml),
                        "#@1 level: 200\n"));
    assert_int_equal(cas_load(f->w.store, &cas, &why), ERR_POLICY);
    assert_non_null(strstr(why.text, "the cluster is at level 200"));
}

/* The CAS ends, and one of this release starts in its folder. */
static void restart_with_floor(struct fixture *f)
{
    world_restart(&f->w);
    cas_set_self(f->w.cas, &(struct cas_self){.floor_level = LEVEL_FLOOR});
}

static void expect_answer(struct fixture *f, const char *code, const char *part)
{
    world_ask(&f->w, &f->owner, "GET", "/v1/members", NULL);
    world_expect(&f->w, code, part);
}

static void test_a_stopped_cluster_is_lifted_after_three_polls(void **state)
{
    struct fixture *f = *state;
    uint64_t version;

    order(f, "/v1/level", "{\"hold\": true}");
    restart_with_floor(f);
    version = cas_store_version(f->w.store);
    expect_answer(f, "WAIT", "an earlier release");
    f->w.now_s += (uint64_t)CAS_LIVE_POLLS * CAS_POLL_S;
    expect_answer(f, "WAIT", "an earlier release");
    assert_int_equal(cas_store_version(f->w.store), version);
    f->w.now_s++;
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    restart_with_floor(f);
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    assert_true(json_is_true(json_object_get(f->w.answer, "level_held")));
    try_join(f, (struct levels){0, LEVEL_FLOOR - 1});
    world_expect(&f->w, "LEVEL", "a level is never lowered");
}

static void test_a_pending_configuration_is_lifted_too(void **state)
{
    struct fixture *f = *state;

    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        report(f, node, "[0, 3]");
    }
    assert_int_equal(standing(f, "epoch"), 2);
    restart_with_floor(f);
    expect_answer(f, "WAIT", "an earlier release");
    f->w.now_s += 60;
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    restart_with_floor(f);
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
    assert_int_equal(standing(f, "epoch"), 2);
}

static void test_one_running_member_prevents_the_lift(void **state)
{
    struct fixture *f = *state;
    uint64_t version;

    restart_with_floor(f);
    version = cas_store_version(f->w.store);
    report(f, 3, "[0, 200]");
    world_expect(&f->w, "LEVEL", "upgrade to 0.8 first");
    assert_int_equal(f->w.status, 503);
    f->w.now_s += 3600; /* It may be cut off from us, and still serve. */
    expect_answer(f, "LEVEL", "upgrade to 0.8 first");
    assert_int_equal(cas_store_version(f->w.store), version);
}

static void test_a_cluster_at_the_floor_is_served_at_once(void **state)
{
    struct fixture *f = *state;

    restart_with_floor(f);
    report(f, 1, "[0, 7]");
    world_expect(&f->w, "OK", "");
    assert_int_equal(standing(f, "level"), LEVEL_FLOOR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_rises_with_the_last_member, start, end),
        cmocka_unit_test_setup_teardown(test_hold_outlasts_a_restart, start, end),
        cmocka_unit_test_setup_teardown(test_a_lost_member_speaks_for_nobody, start, end),
        cmocka_unit_test_setup_teardown(test_wrong_programs_displace_nobody, start, end),
        cmocka_unit_test_setup_teardown(test_malformed_levels, start, end),
        cmocka_unit_test_setup_teardown(test_no_loss_lowers_it, start, end),
        cmocka_unit_test_setup_teardown(test_state_of_a_later_release, start, end),
        cmocka_unit_test_setup_teardown(test_a_stopped_cluster_is_lifted_after_three_polls,
                                        start_old, end),
        cmocka_unit_test_setup_teardown(test_a_pending_configuration_is_lifted_too, start_old, end),
        cmocka_unit_test_setup_teardown(test_one_running_member_prevents_the_lift, start_old, end),
        cmocka_unit_test_setup_teardown(test_a_cluster_at_the_floor_is_served_at_once, start, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
