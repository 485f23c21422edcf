// SPDX-License-Identifier: Apache-2.0
/* Limits that a policy raises, edits without effect, and splits. GROW-2 to GROW-6 */
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

static const json_int_t MIB = 1 << 20;

struct fixture {
    struct cas_world w;
    struct process owner, member[WORLD_NODES + 1]; /* by node */
    unsigned version;
};

static int64_t standing(struct fixture *f, const char *key)
{
    world_ask(&f->w, &f->owner, "GET", "/v1/members", NULL);
    return json_integer_value(json_object_get(f->w.answer, key));
}

/* All members have taken up the configuration, and run with so much, on machines of 8 GiB. */
static void report_all(struct fixture *f, json_int_t enclave_mib, json_int_t host_mib)
{
    const json_int_t epoch = standing(f, "epoch");

    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        world_ask(&f->w, &f->member[node], "POST", "/v1/report",
                  json_pack("{s:I,s:[i,i],s:{s:I,s:I,s:I,s:I}}", "installed", epoch, "levels",
                            LEVEL_FLOOR, LEVEL_NEWEST, "memory", "enclave", enclave_mib * MIB,
                            "host", host_mib * MIB, "enclave_max", 8192 * MIB, "sum_max",
                            8192 * MIB));
    }
}

static int start(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    world_start_at(&f->w, LEVEL_NEWEST);
    f->owner = (struct process){.key = f->w.owner, .cert = f->w.owner_cert};
    f->version = 1;
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        f->member[node] = world_join_well(&f->w, node);
        process_use_certificate(&f->member[node], &f->w);
    }
    report_all(f, 94, 1024);
    *state = f;
    return 0;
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

/* Sets the world's policy with `now` in the place of `was`. */
static void edit(struct fixture *f, const char *was, const char *now)
{
    char *policy = world_policy(&f->w, ++f->version, ""), *at = strstr(policy, was);

    assert_non_null(at);
    world_ask(
        &f->w, &f->owner, "POST", "/v1/policy",
        json_pack("{s:s,s:o}", "new_evidence", "snp", "policy",
                  json_sprintf("%.*s%s%s", (int)(at - policy), policy, now, at + strlen(was))));
    free(policy);
}

static void configure(struct fixture *f, const char *line)
{
    char text[128];

    (void)snprintf(text, sizeof(text), "  %s\n  members:", line);
    edit(f, "  members:", text);
}

static void test_memory_rises_with_the_policy(void **state)
{
    struct fixture *f = *state;

    configure(f, "host_memory: 8GiB");
    world_expect(&f->w, "POLICY", "the machine of node 1 has 8192 MiB");
    configure(f, "host_memory: 512MiB");
    world_expect(&f->w, "POLICY", "cannot be lowered");
    configure(f, "host_memory: 4GiB");
    world_expect(&f->w, "OK", "");
    world_restart(&f->w);
    assert_int_equal(standing(f, "host_memory"), 4096 * MIB);
    report_all(f, 94, 1024);
    configure(f, "host_memory: 2GiB"); /* No node has used the raise yet. */
    world_expect(&f->w, "OK", "");
    assert_int_equal(standing(f, "host_memory"), 2048 * MIB);
}

static void test_value_max_waits_for_memory(void **state)
{
    struct fixture *f = *state;

    configure(f, "value_max: 4KiB");
    world_expect(&f->w, "POLICY", "longer values may be stored");
    report_all(f, 32, 1024);
    configure(f, "value_max: 16MiB");
    world_expect(&f->w, "POLICY", "needs 64 MiB of enclave_memory");
    assert_int_equal(standing(f, "value_max"), MIB);
    report_all(f, 94, 1024);
    configure(f, "value_max: 16MiB");
    world_expect(&f->w, "OK", "");
    assert_int_equal(standing(f, "value_max"), 16 * MIB);
}

static void test_edits_without_effect_are_refused(void **state)
{
    static const char *const edits[][3] = {
        {"replication_factor: 3", "replication_factor: 1", "avocado member factor"},
        {"epoch: 1", "epoch: 9", "`epoch`"},
        {"  members:", "  datagram_bytes: 2000\n  members:", "`datagram_bytes`"},
        {"  members:", "  groups: [{voters: \"1 2 3\"}, {voters: \"1 2 3\"}]\n  members:",
         "avocado grow"},
        {"\nroles:", "\ndurable: no\nflush_interval: 1s\nroles:", "`durable: yes`"},
        {"\nclients:\n", "\nclients:\n  - client: twice\n  - client: twice\n", "only the first"},
        {"  - role: las\n", "      snp:\n        collateral_max_age: 1d\n  - role: las\n",
         "`collateral_max_age`"},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < countof(edits); i++) {
        edit(f, edits[i][0], edits[i][1]);
        world_expect(&f->w, "POLICY", "would have no effect");
        world_expect(&f->w, "POLICY", edits[i][2]);
    }
}

static void split(struct fixture *f, int groups)
{
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:i}", "do", "split", "groups", groups));
}

/* GROW-13 */
static void report_no_stages(struct fixture *f)
{
    const json_int_t epoch = standing(f, "epoch");

    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        world_ask(&f->w, &f->member[node], "POST", "/v1/report",
                  json_pack("{s:I,s:[i,i,i,i],s:[i,i]}", "installed", epoch, "copied", 0, 1, 2, 3,
                            "levels", LEVEL_FLOOR, LEVEL_NEWEST));
    }
}

static void test_splits(void **state)
{
    struct fixture *f = *state;

    report_all(f, 8, 1024);
    split(f, 64);
    world_expect(&f->w, "POLICY", "64 groups need");
    split(f, 8);
    world_expect(&f->w, "POLICY", "8 groups need 11 MiB");
    split(f, 4);
    world_expect(&f->w, "OK", "");
    split(f, 8);
    world_expect(&f->w, "POLICY", "only while the cluster is whole");
    world_restart(&f->w);
    report_all(f, 94, 1024);
    assert_int_equal(standing(f, "groups"), 1);
    world_restart(&f->w);
    report_no_stages(f);
    report_all(f, 94, 1024);
    split(f, 6);
    world_expect(&f->w, "USAGE", "possible: 8 12 16");
    split(f, 8);
    world_expect(&f->w, "OK", "");
    assert_int_equal(standing(f, "groups"), 4);
    world_restart(&f->w);
    report_no_stages(f);
    assert_int_equal(standing(f, "groups"), 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_memory_rises_with_the_policy, start, end),
        cmocka_unit_test_setup_teardown(test_value_max_waits_for_memory, start, end),
        cmocka_unit_test_setup_teardown(test_edits_without_effect_are_refused, start, end),
        cmocka_unit_test_setup_teardown(test_splits, start, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
