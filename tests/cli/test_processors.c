// SPDX-License-Identifier: Apache-2.0
/* Pins for AMD's processors, which software evidence cannot stand in for. ROS-12 */
#include "cli/owner/processors.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#define TIMES_8(text) text text text text text text text text
#define CHIP TIMES_8("abababababababab")

static const char first[] =
    "version: 1\npolicy: 1\nconfiguration: |\n"
    "  version: 1\n  cluster: a102030405060708090a0b0c0d0e0f10\n  name: pins\n  epoch: 1\n"
    "  replication_factor: 1\n  shards: 1\n  members:\n"
    "    - {node: 1, incarnation: 1, address: 192.0.2.1, control_port: 1, data_port: 1}\n"
    "roles:\n  - role: replica\n    evidence: |\n      version: 2\n      snp:\n"
    "        measurement: [" TIMES_8("111111111111") "]\n";

static json_t *processor(const char *key, const char *id)
{
    return json_pack("{s:s,s:s,s:s,s:s,s:s}", "role", "replica", "address", "192.0.2.1", "kind",
                     "snp", "key", key, "id", id);
}

/* `text` is a part of the new policy, or of the error. */
static void expect_pin(json_t *one, json_t *other, enum err expected, const char *text)
{
    json_t *health = json_pack("{s:i,s:[o,o]}", "members", 2, "processors", one, other);
    char *policy = strdup(first);
    struct cas_policy *parsed = nullptr;
    struct explain why = {{0}};

    assert_int_equal(processors_pin(&policy, health, &why), expected);
    assert_non_null(strstr(expected == OK ? policy : why.text, text));
    assert_int_equal(cas_policy_parse(policy, strlen(policy), &parsed, &why), OK);
    cas_policy_free(parsed);
    json_decref(health);
    free(policy);
}

static void a_chip_or_its_cloud_is_pinned(void **state)
{
    (void)state;
    expect_pin(processor("chip_id", CHIP), processor("chip_id", CHIP), OK,
               "chip_id: [\"" CHIP "\"]");
    expect_pin(processor("csp_id", "CN=a: b"), processor("csp_id", "CN=c"), OK,
               "csp_id: [\"CN=a: b\", \"CN=c\"]");
}

static void a_processor_without_the_id_is_named(void **state)
{
    (void)state;
    expect_pin(processor("chip_id", CHIP), processor("chip_id", ""), ERR_POLICY,
               "192.0.2.1 has no chip_id");
    expect_pin(processor("csp_id", "CN=c"), processor("chip_id", CHIP), ERR_POLICY,
               "192.0.2.1 has no csp_id");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chip_or_its_cloud_is_pinned),
        cmocka_unit_test(a_processor_without_the_id_is_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
