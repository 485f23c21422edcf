// SPDX-License-Identifier: Apache-2.0
/* When `avocado status` suggests more workers, from what the nodes measure to the hint. */
#include "cli/status/view.h"
#include "daemons/replica/worker_load.h"
#include "trusted/config/explain.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { NODES = 3 };

/* What all nodes have been through. Each has one worker and a machine of its own. */
struct past {
    uint32_t cores, running;
    uint8_t busy_percent[LOAD_PERIODS];
    bool is_local, changes_members;
};

static struct worker_load load_of(const struct past *p)
{
    struct worker_load l = {.cores = p->cores, .machine_cores = p->cores};
    struct load_sample now = {.at_ns = 1, .epoch = 1, .running = p->running};

    worker_load_add(&l, &now);
    for (unsigned i = 0; i < LOAD_PERIODS; i++) {
        assert_false(worker_load_is_due(&l, now.at_ns + LOAD_PERIOD_NS - 1));
        now.at_ns += LOAD_PERIOD_NS;
        now.busy_ns += LOAD_PERIOD_NS / 100 * p->busy_percent[i];
        now.epoch += p->changes_members && i == 2;
        worker_load_add(&l, &now);
    }
    return l;
}

/* Returns the suggested number of workers, or 0. */
static long suggestion(const struct past *p)
{
    static struct survey survey;
    const struct worker_load l = load_of(p);
    struct node_report report = {.is_up = true};
    struct view v = {.survey = &survey, .nodes_n = NODES};
    struct explain hint;
    bool has_hint;

    survey.is_local = p->is_local;
    report.json = json_pack("{s:i,s:i,s:i,s:i,s:[{}]}", "level", LEVEL_0_8, "cores", l.cores,
                            "spare_cores", worker_load_spare_cores(&l, 1), "workers_busy_percent",
                            worker_load_busy_percent(&l), "shards");
    for (int i = 0; i < NODES; i++) {
        json_t *member = json_pack("{s:i,s:o}", "node", i + 1, "address", json_sprintf("n%d", i));

        v.nodes[i] = (struct view_node){.json = member, .report = &report, .member = member};
    }
    has_hint = view_workers_hint(&v, &hint);
    for (int i = 0; i < NODES; i++) {
        json_decref(v.nodes[i].json);
    }
    json_decref(report.json);
    return has_hint ? strtol(strstr(hint.text, "--workers ") + strlen("--workers "), NULL, 10) : 0;
}

static const struct past busy = {
    .cores = 16, .running = 2, .busy_percent = {99, 90, 99, 95, 99, 99}};

static void test_a_busy_worker_beside_idle_cores(void **state)
{
    struct past p = busy;

    (void)state;
    assert_int_equal(suggestion(&p), 8);
    p.running = 12;
    assert_int_equal(suggestion(&p), 4);
    p = busy;
    p.is_local = true;
    assert_int_equal(suggestion(&p), 2);
}

static void test_no_hint_without_a_lasting_load(void **state)
{
    struct past p = busy;

    (void)state;
    p.busy_percent[0] = 60;
    assert_int_equal(suggestion(&p), 0);
    p = busy;
    p.changes_members = true;
    assert_int_equal(suggestion(&p), 0);
}

static void test_no_hint_without_spare_cores(void **state)
{
    struct past p = busy;

    (void)state;
    p.running = 16;
    assert_int_equal(suggestion(&p), 0);
    p = busy;
    p.cores = 3;
    p.running = 0;
    assert_int_equal(suggestion(&p), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_busy_worker_beside_idle_cores),
        cmocka_unit_test(test_no_hint_without_a_lasting_load),
        cmocka_unit_test(test_no_hint_without_spare_cores),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
