// SPDX-License-Identifier: Apache-2.0
/* What the reports of one client can add to the metrics, over many scrapes. */
#include "cli/status/cluster_metrics.h"
#include "cli/status/series_limit.h"
#include "os/json_field.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

struct exporter {
    struct series_limit limit;
    struct gateway_reports reports;
    json_t *seen; /* every series of gateways that a scrape has had */
    char *text;   /* of the last scrape */
    uint64_t now_ms;
};

static int set_up(void **state)
{
    struct exporter *e = calloc(1, sizeof(*e));

    assert_non_null(e);
    *e = (struct exporter){.limit.per_client = SERIES_PER_CLIENT, .seen = json_object()};
    *state = e;
    return 0;
}

static int tear_down(void **state)
{
    struct exporter *e = *state;

    series_limit_clear(&e->limit);
    gateway_reports_clear(&e->reports);
    json_decref(e->seen);
    free(e->text);
    free(e);
    return 0;
}

/* Adds a report with the commands c<first> and following, and returns its row. */
static json_t *report(struct exporter *e, const char *reporter, int process, int first, int n)
{
    json_t *commands = json_object(), *buckets = json_array(), *row;
    char name[64];

    for (int i = 0; i < LATENCY_BUCKETS; i++) {
        assert_int_equal(json_array_append_new(buckets, json_integer(1)), 0);
    }
    for (int i = first; i < first + n; i++) {
        (void)snprintf(name, sizeof(name), "c%d", i);
        (void)json_object_set_new(commands, name,
                                  json_pack("{s:{s:O},s:i,s:i}", "duration", "buckets", buckets,
                                            "failed", 1, "rejected", 1));
    }
    row = json_pack("{s:s,s:o,s:{s:s,s:{s:i,s:{s:o}},s:o}}", "reporter", reporter, "id",
                    json_sprintf("%d", process), "report", "name", "g", "counters", "connections",
                    1, "read", "buckets", buckets, "commands", commands);
    if (e->reports.all == NULL) {
        e->reports.all = json_object();
    }
    (void)snprintf(name, sizeof(name), "%s %d", reporter, process);
    assert_int_equal(json_object_set_new(e->reports.all, name, row), 0);
    return row;
}

static void scrape(struct exporter *e)
{
    static const struct survey survey;
    size_t n;
    FILE *to;

    free(e->text);
    to = open_memstream(&e->text, &n);
    e->now_ms += 5000;
    series_limit_apply(&e->limit, &e->reports, e->now_ms);
    cluster_metrics_write(&(struct metrics){.to = to}, &survey, &e->reports);
    assert_int_equal(fclose(to), 0);
    gateway_reports_clear(&e->reports);
    for (const char *line = e->text; *line != '\0'; line = strchr(line, '\n') + 1) {
        if (strncmp(line, "avocado_gateway_", strlen("avocado_gateway_")) == 0) {
            (void)json_object_setn_new(e->seen, line, strcspn(line, "}"), json_true());
        }
    }
}

static bool has(const struct exporter *e, const char *text)
{
    return strstr(e->text, text) != NULL;
}

static void test_new_names_in_each_scrape_stay_within_the_limit(void **state)
{
    struct exporter *e = *state;

    for (int round = 0; round < 20; round++) {
        for (int process = 0; process < 20; process++) {
            (void)report(e, "client web", round * 20 + process, round * 10, 10);
        }
        scrape(e);
    }
    assert_in_range(json_object_size(e->seen), SERIES_PER_CLIENT / 2, SERIES_PER_CLIENT);
    assert_true(has(e, "avocado_exporter_series_dropped{reporter=\"client web\"}"));
}

static void test_a_flood_displaces_no_earlier_series_and_no_other_client(void **state)
{
    struct exporter *e = *state;

    (void)report(e, "client web", 1, 0, 10);
    scrape(e);
    assert_false(has(e, "series_dropped"));
    (void)report(e, "client web", 1, 0, 4090);
    (void)report(e, "client web", 2, 0, 0);
    (void)report(e, "client shop", 3, 0, 100);
    scrape(e);
    assert_true(has(e, "process=\"1\",command=\"c9\""));
    assert_false(has(e, "process=\"1\",command=\"c10\""));
    assert_true(has(e, "process=\"2\"} 1"));
    assert_true(has(e, "process=\"3\",command=\"c99\""));
}

static void test_a_restarted_gateway_takes_the_place_of_an_absent_one(void **state)
{
    struct exporter *e = *state;

    (void)report(e, "client web", 1, 0, 150);
    scrape(e);
    (void)report(e, "client web", 2, 0, 150);
    scrape(e);
    assert_true(has(e, "process=\"2\"} 1"));
    assert_false(has(e, "command="));
    e->now_ms += SERIES_MEMORY_MS;
    (void)report(e, "client web", 2, 0, 150);
    scrape(e);
    assert_true(has(e, "process=\"2\",command=\"c149\""));
}

static void test_the_owner_and_attested_gateways_have_no_limit(void **state)
{
    struct exporter *e = *state;

    e->limit.per_client = 0;
    (void)report(e, "client owner", 1, 0, 1);
    (void)json_object_set_new(report(e, "host a", 2, 0, 1), "tee", json_string("snp"));
    (void)report(e, "client web", 3, 0, 1);
    scrape(e);
    assert_true(has(e, "process=\"1\",command=\"c0\""));
    assert_true(has(e, "process=\"2\",command=\"c0\""));
    assert_false(has(e, "process=\"3\""));
}

static void test_only_printable_labels_are_written(void **state)
{
    static const char *const refused[] = {"\033[2J", "\r", "\177",         "\302\233",
                                          "\"",      "\\", "\342\200\250", "\342\201\251"};
    char labels[METRICS_LABELS_MAX] = "";

    (void)state;
    assert_true(metrics_add_label(labels, "gateway", "h, unix:/run/caf\303\251 \342\200\224"));
    for (size_t i = 0; i < countof(refused); i++) {
        labels[0] = '\0';
        assert_false(metrics_add_label(labels, "gateway", refused[i]));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_new_names_in_each_scrape_stay_within_the_limit),
        TEST(test_a_flood_displaces_no_earlier_series_and_no_other_client),
        TEST(test_a_restarted_gateway_takes_the_place_of_an_absent_one),
        TEST(test_the_owner_and_attested_gateways_have_no_limit),
        TEST(test_only_printable_labels_are_written),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
