// SPDX-License-Identifier: Apache-2.0
/* What `avocado top` makes of reports, how hot keys are counted, and the bound on log lines. */
#include "cli/status/watch.h"
#include "os/json_field.h"
#include "os/log.h"
#include "trusted/access/hot_keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

enum { FAST_US = 100, SLOW_US = 9000, SLOW_NODE = 2, NEW_NODE = 3 };

static json_t *connections(int from)
{
    json_t *list = json_array();

    for (int to = 1; to <= 3; to++) {
        int us = from == SLOW_NODE || to == SLOW_NODE ? SLOW_US : FAST_US;

        if (to != from) {
            (void)json_array_append_new(list, json_pack("{s:i,s:i}", "node", to, "srtt_us", us));
        }
    }
    return list;
}

/* All of its puts took from 8 to 16 microseconds. A new node has copied a quarter of the keys. */
static void add_report(struct survey *look, uint64_t at_ms, int puts, bool is_new)
{
    int node = (int)++look->nodes_n;
    struct survey_node *n = &look->nodes[node - 1];
    json_t *shard = json_pack("{s:{s:i},s:{s:i},s:{s:{s:[i,i,i,i]}},s:o}", "abd", "puts", puts,
                              "store", "keys", is_new ? 256 : 1024, "latency", "write", "buckets",
                              0, 0, 0, puts, "connections", connections(node));
    json_t *report = json_pack("{s:i,s:i,s:b,s:i,s:[o]}", "incarnation", is_new ? 4 : node,
                               is_new ? "slots_joining" : "slots", 1024, "copying", is_new,
                               "finished_keys", 256, "shards", shard);
    char *text = json_dumps(report, 0);

    n->node = (uint32_t)node;
    n->at_ms = at_ms;
    assert_true(node_report_parse(text, &n->report));
    json_decref(report);
    free(text);
}

static void test_rates_the_slow_node_and_a_copy(void **state)
{
    static struct watch w;
    json_t *view, *nodes;

    (void)state;
    for (int node = 1; node <= 3; node++) {
        add_report(&w.before, 1000, 5000, false);
        add_report(&w.now, 3000, node == NEW_NODE ? 0 : 5100, node == NEW_NODE);
    }
    view = watch_view(&w);
    nodes = json_object_get(view, "nodes");
    /* The counters of the restarted node fell, which is no negative load. */
    assert_int_equal(field_number(json_object_get(view, "load"), "writes_per_s"), 100);
    assert_int_equal(field_number(json_object_get(view, "load"), "write_p50_us"), 12);
    assert_int_equal(field_number(view, "keys"), 1024);
    assert_int_equal(field_number(json_array_get(nodes, NEW_NODE - 1), "copied_percent"), 25);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(field_flag(json_array_get(nodes, i), "slow"), i + 1 == SLOW_NODE);
        node_report_free(&w.before.nodes[i].report);
        node_report_free(&w.now.nodes[i].report);
    }
    json_decref(view);
}

static void test_a_request_that_is_repeated_is_no_failure(void **state)
{
    static struct watch w;
    json_t *view, *shard;

    (void)state;
    add_report(&w.before, 1000, 0, false);
    add_report(&w.now, 2000, 0, false);
    shard = json_array_get(json_object_get(w.now.nodes[0].report.json, "shards"), 0);
    (void)json_object_update_new(shard, json_pack("{s:{s:i,s:i},s:i}", "abd", "busy", 100,
                                                  "unavailable", 1, "requests_no_room", 2));
    view = watch_view(&w);
    assert_int_equal(field_number(json_object_get(view, "load"), "failed_per_s"), 3);
    node_report_free(&w.before.nodes[0].report);
    node_report_free(&w.now.nodes[0].report);
    json_decref(view);
}

/* All of its GETs took from 8 to 16 microseconds, and every tenth was refused as overload. */
static json_t *gateway_report(const char *name, int uptime_ms, int gets)
{
    return json_pack("{s:s,s:i,s:{s:i,s:i},s:{s:{s:{s:[i,i,i,i]},s:i}},s:{s:{s:i}}}", "name", name,
                     "uptime_ms", uptime_ms, "counters", "commands", gets, "commands_overloaded",
                     gets / 10, "commands", "get", "duration", "buckets", 0, 0, 0, gets, "failed",
                     gets / 10, "users", "web", "connections", 7);
}

static void add_gateway(struct watch *w, const char *name, int age_s, json_t *before)
{
    (void)json_object_set_new(w->gateways.all, name,
                              json_pack("{s:i,s:o,s:o}", "age_s", age_s, "before", before, "report",
                                        gateway_report(name, 3000, 5200)));
}

static void test_rates_of_gateways_and_their_sums(void **state)
{
    static struct watch w;
    const json_t *redis, *get, *alarm;
    size_t i, warnings = 0;
    json_t *view;

    (void)state;
    w.gateways.all = json_object();
    add_gateway(&w, "a", 0, gateway_report("a", 1000, 5000));
    add_gateway(&w, "b", 2, gateway_report("b", 2000, 5000));
    add_gateway(&w, "new", 0, json_null());
    add_gateway(&w, "silent", 9, gateway_report("silent", 1000, 0));
    (void)json_object_set_new(w.gateways.all, "odd",
                              json_pack("{s:{s:i,s:[i],s:{s:s},s:[s],s:[n]}}", "report", "name", 1,
                                        "commands", 2, "users", "x", "y", "slowlog", "z", "pools"));
    view = watch_view(&w);
    redis = json_object_get(view, "redis");
    get = json_array_get(json_object_get(redis, "commands"), 0);
    assert_int_equal(json_array_size(json_object_get(redis, "gateways")), 5);
    assert_int_equal(field_number(json_object_get(view, "load"), "redis_commands_per_s"), 300);
    assert_int_equal(field_number(get, "per_s"), 300);
    assert_int_equal(field_number(get, "errors_per_s"), 30);
    assert_int_equal(field_number(get, "p50_us"), 12);
    assert_int_equal(
        field_number(json_array_get(json_object_get(redis, "users"), 0), "connections"), 21);
    json_array_foreach(json_object_get(view, "alarms"), i, alarm)
    {
        warnings += field_is(alarm, "name", "GATEWAY OVERLOADED") &&
                    strstr(field_text(alarm, "text"), "at a and other gateways") != NULL;
    }
    assert_int_equal(warnings, 1);
    gateway_reports_clear(&w.gateways);
    json_decref(view);
}

static void test_hot_keys_show_commands_unless_native_clients_prevail(void **state)
{
    static struct watch w = {.with_keys = true};
    /* The keys are "j", "k" and "l". The gateways have each counted for half a second. */
    static const char gateway[] = "{\"keys\": {\"hot_keys\": {\"us\": 500000, \"uses\": "
                                  "{\"6a\": 1500, \"6b\": 100, \"6c\": 1, \"no hex\": 9}}}}";
    static const struct {
        const char *key;
        int per_s;
    } wanted[] = {{"j", 6000}, {"l", 900}, {"k", 400}};
    json_t *view, *keys;

    (void)state;
    add_report(&w.now, 3000, 0, false);
    (void)json_object_set_new(w.now.nodes[0].report.json, "hot_keys",
                              json_pack("[{s:s,s:i},{s:s,s:i},{s:s,s:i}]", "key_hex", "6A", "per_s",
                                        60, "key_hex", "6B", "per_s", 800, "key_hex", "6C", "per_s",
                                        900));
    w.gateways.all = json_pack("{s:o,s:o}", "a", json_loads(gateway, 0, NULL), "b",
                               json_loads(gateway, 0, NULL));
    view = watch_view(&w);
    keys = json_object_get(view, "hot_keys");
    assert_int_equal(json_array_size(keys), 3);
    for (size_t i = 0; i < 3; i++) {
        assert_string_equal(field_text(json_array_get(keys, i), "key"), wanted[i].key);
        assert_int_equal(field_number(json_array_get(keys, i), "per_s"), wanted[i].per_s);
    }
    node_report_free(&w.now.nodes[0].report);
    gateway_reports_clear(&w.gateways);
    json_decref(view);
}

static void test_hot_keys_that_are_cut_or_empty(void **state)
{
    static struct watch w = {.with_keys = true};
    char full[2 * HOT_KEY_BYTES + 1] = "", alias[2 * HOT_KEY_BYTES + 1] = "";
    json_t *view, *keys;

    (void)state;
    memset(full, '6', sizeof(full) - 1);
    memset(alias, '0', sizeof(alias) - 1);
    add_report(&w.now, 3000, 0, false);
    (void)json_object_set_new(w.now.nodes[0].report.json, "hot_keys",
                              json_pack("[{s:s,s:i},{s:s,s:i},{s:s,s:i}]", "key_hex", full, "per_s",
                                        3, "key_hex", alias, "per_s", 2, "key_hex", "00", "per_s",
                                        1));
    view = watch_view(&w);
    keys = json_object_get(view, "hot_keys");
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(field_flag(json_array_get(keys, i), "key_cut"), i == 0);
        assert_int_equal(field_is(json_array_get(keys, i), "key", ""), i == 1);
    }
    node_report_free(&w.now.nodes[0].report);
    json_decref(view);
}

/* ACL-6 */
static void test_a_hot_key_is_found_among_many_and_forgotten(void **state)
{
    static struct hot_keys h, taken;
    const struct bytes hot = {(const uint8_t *)"hot", 3};
    uint64_t count = 0;

    (void)state;
    hot_keys_take(&h, 0, &taken);
    for (uint32_t i = 0; i < 1000000; i++) {
        hot_keys_count(&h, i % 10 == 0 ? hot : (struct bytes){(const uint8_t *)&i, sizeof(i)});
    }
    hot_keys_take(&h, 1, &taken);
    for (const struct hot_key *k = taken.keys; k < taken.keys + HOT_KEYS_N; k++) {
        count += bytes_equal((struct bytes){k->key, k->n}, hot) ? k->count - k->inherited : 0;
    }
    assert_in_range(count, 80000, 120000);
    hot_keys_count(&h, hot);
    hot_keys_take(&h, UINT64_C(76000000000), NULL);
    assert_false(h.is_on);
    assert_null(memmem(&h, sizeof(h), hot.p, hot.n));
}

static void test_a_flood_of_one_event_leaves_room_for_others(void **state)
{
    int terminal = dup(STDERR_FILENO), lines = 0;
    FILE *log = tmpfile();
    char line[256] = "";

    (void)state;
    assert_non_null(log);
    assert_int_equal(dup2(fileno(log), STDERR_FILENO), STDERR_FILENO);
    for (int i = 0; i <= 100000; i++) {
        node_log(i < 100000 ? "info" : "error", "event %d", i);
    }
    assert_int_equal(dup2(terminal, STDERR_FILENO), STDERR_FILENO);
    for (rewind(log); fgets(line, sizeof(line), log) != NULL;) {
        lines++;
    }
    assert_in_range(lines, 200, 2000);
    assert_non_null(strstr(line, "error event 100000"));
    (void)fclose(log);
    (void)close(terminal);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rates_the_slow_node_and_a_copy),
        cmocka_unit_test(test_a_request_that_is_repeated_is_no_failure),
        cmocka_unit_test(test_rates_of_gateways_and_their_sums),
        cmocka_unit_test(test_hot_keys_show_commands_unless_native_clients_prevail),
        cmocka_unit_test(test_hot_keys_that_are_cut_or_empty),
        cmocka_unit_test(test_a_hot_key_is_found_among_many_and_forgotten),
        cmocka_unit_test(test_a_flood_of_one_event_leaves_room_for_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
