// SPDX-License-Identifier: Apache-2.0
/* In enclaves, the chart's controller says what to do when the values and the policy differ. */
#include "admin/kubernetes/controller.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define AGREED                                                                                     \
    "{\"shards\": 1, \"groups\": 2, \"host_memory\": 134217728, \"enclave_memory\": 67108864, "    \
    "\"value_max\": 1048576, \"durable\": true, \"flush_ms\": 0, \"eviction\": \"noeviction\", "   \
    "\"gateway_port\": 6379}"

static json_t *agreed_but(const char *changes)
{
    json_t *object = json_loads(AGREED, 0, NULL);

    assert_int_equal(json_object_update_new(object, json_loads(changes, 0, NULL)), 0);
    return object;
}

/* `advice` is NULL if the step passes. */
static void expect(enum err (*step)(struct controller *c, struct explain *why), const char *values,
                   const char *health, const char *advice)
{
    static struct controller c = {.name = "avocado"};
    json_t *settings = agreed_but(values);
    struct explain why = {{0}};

    c.settings = settings;
    c.seen.health = agreed_but(health);
    c.seen.sets[ROLLOUT_NODES] = json_pack("{s:{s:i}}", "spec", "replicas", 3);
    assert_int_equal(step(&c, &why), advice == NULL ? OK : ERR_POLICY);
    if (advice != NULL && strstr(why.text, advice) == NULL) {
        fail_msg("\"%s\" is not in: %s", advice, why.text);
    }
    json_decref(c.seen.sets[ROLLOUT_NODES]);
    json_decref(c.seen.health);
    json_decref(settings);
}

static void test_what_could_harm_a_node_stops_the_rollout(void **state)
{
    enum err (*const step)(struct controller *, struct explain *) = enclaves_before_rollout;

    (void)state;
    expect(step, "{}", "{}", NULL);
    expect(step, "{\"host_memory\": 268435456}", "{}", NULL);
    expect(step, "{}", "{\"members\": 5}", NULL);
    expect(step, "{}", "{\"members\": 5, \"vacancies\": 2}", "begins with 5 nodes");
    expect(step, "{\"shards\": 2}", "{}", NULL);
    expect(step, "{}", "{\"shards\": 2}", "set `workers` back to 2");
    expect(step, "{}", "{\"host_memory\": 268435456}", "set `memory` to at least 256Mi");
    expect(step, "{\"durable\": false}", "{}", "set `durable` to true");
    expect(step, "{}", "{\"durable\": false}", "`durable: yes`");
    expect(step, "{\"flush_ms\": 100}", "{}", "`flush_interval: 100ms`");
}

static void test_other_differences_are_reported_afterwards(void **state)
{
    enum err (*const step)(struct controller *, struct explain *) = enclaves_after_rollout;
    static const char hourly[] = "{\"backup\": {\"every\": \"1h\"}}";

    (void)state;
    expect(step, "{}", "{}", NULL);
    expect(step, hourly, "{\"backup_every_s\": 3600}", NULL);
    expect(step, hourly, "{}", "adds `backup` with `every: 1h`");
    expect(step, "{}", "{\"backup_every_s\": 60}", "every 60s; set `backup.every`");
    expect(step, "{\"host_memory\": 268435456}", "{}", "`host_memory: 256MiB`");
    expect(step, "{\"groups\": 4}", "{}", "'avocado grow --value-max=1024K --groups=4'");
    expect(step, "{\"groups\": 1}", "{}", "`groups` to at least 2");
    expect(step, "{\"eviction\": \"allkeys-lru a:\"}", "{}", "'avocado eviction allkeys-lru a:'");
    expect(step, "{}", "{\"gateway_port\": 0}", "'avocado gateway on'");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_could_harm_a_node_stops_the_rollout),
        cmocka_unit_test(test_other_differences_are_reported_afterwards)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
