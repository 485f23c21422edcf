// SPDX-License-Identifier: Apache-2.0
/* The policy's `access_log` and the right `audit`, as nodes and gateways learn of them. LOG-2,
 * LOG-3 */
#include "daemons/enroll/acl_json.h"
#include "os/json_field.h"
#include "tests/cas/acl_world.h"
#include "trusted/cas/cas_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>

static struct cas_world w;
static struct process node;

static void start_at(uint32_t level)
{
    world_start_at(&w, level);
    node = world_join_well(&w, 1);
    process_use_certificate(&node, &w);
}

static int end(void **state)
{
    (void)state;
    process_end(&node);
    world_end(&w);
    return 0;
}

static void set_log(const char *mapping)
{
    char text[256];

    (void)snprintf(text, sizeof(text), "access_log: %s\nsecrets:", mapping);
    owner_edits(&w, "secrets:", text);
}

static struct acl *list_for(enum cas_acl_reader reader)
{
    json_t *answer = cas_acl_json(w.cas, reader);
    struct acl *l = acl_from_json(answer);

    json_decref(answer);
    assert_non_null(l);
    return l;
}

static bool admits(enum cas_acl_reader reader, const char *client)
{
    struct identity_name name = {.role = ROLE_CLIENT};
    struct acl *l = list_for(reader);
    bool is_admitted;

    (void)snprintf(name.client, sizeof(name.client), "%s", client);
    is_admitted = acl_judge(l, &name, &(struct access){0}) == NULL;
    acl_free(l);
    return is_admitted;
}

static void bad_settings_are_refused(void **state)
{
    static const char *const bad[] = {"{}", "{size: 1KiB}", "{size: 257MiB}",
                                      "{size: 1MiB, prefixes: [\"a b\"]}",
                                      "{size: 1MiB, prefixes: [a, b, c, d, e, f, g, h, i]}"};

    (void)state;
    start_at(LEVEL_NEWEST);
    for (size_t i = 0; i < countof(bad); i++) {
        set_log(bad[i]);
        assert_int_not_equal(w.status, 200);
    }
    owner_orders(&w, "add", "siem", "audit:orders/"); /* It would show more than it says. */
    world_expect(&w, "USAGE", "");
}

static void gateways_record_or_serve_nobody(void **state)
{
    uint64_t wanted;
    struct acl *l;

    (void)state;
    start_at(LEVEL_NEWEST);
    owner_orders(&w, "add", "siem", "audit:");
    assert_true(admits(CAS_ACL_GATEWAY_0_6, "web") && !admits(CAS_ACL_GATEWAY_0_6, "siem"));
    wanted = w.cas->clients.wanted.list;
    set_log("{size: 2MiB, prefixes: [\"card:\", \"a%20b\"]}");
    world_expect(&w, "OK", "");
    assert_true(w.cas->clients.wanted.list > wanted); /* Replicas refuse those that miss it. */

    l = list_for(CAS_ACL_GATEWAY);
    assert_int_equal(l->log.bytes, 2 << 20);
    assert_int_equal(l->log.keys.rules_n, 2);
    assert_memory_equal(l->log.keys.prefix, "card:a b", 8);
    acl_free(l);
    l = list_for(CAS_ACL_NODE); /* LOG-9 */
    assert_int_equal(l->log.bytes, 2 << 20);
    assert_int_equal(l->log.keys.rules_n, 0);
    acl_free(l);
    assert_true(admits(CAS_ACL_GATEWAY, "web") && admits(CAS_ACL_NODE, "web"));
    assert_false(admits(CAS_ACL_GATEWAY_0_6, "web") || admits(CAS_ACL_GATEWAY_0_6, "owner") ||
                 admits(CAS_ACL_GATEWAY_0_3, "web"));

    wanted = w.cas->clients.wanted.list;
    set_log("{size: 4MiB, prefixes: [\"card:\", \"a%20b\"]}");
    assert_int_equal(w.cas->clients.wanted.list, wanted);
    set_log("{size: 4MiB, prefixes: [\"\"]}");
    assert_true(w.cas->clients.wanted.list > wanted);
}

static void nodes_know_who_reads_and_who_writes(void **state)
{
    static const struct {
        struct identity_name name;
        enum log_access as_client, as_gateway;
    } cases[] = {
        {{.client = "web"}, LOG_ACCESS_NONE, LOG_ACCESS_NONE}, /* It has all rights. */
        {{.client = "siem"}, LOG_ACCESS_READ, LOG_ACCESS_READ},
        {{.client = "owner"}, LOG_ACCESS_READ, LOG_ACCESS_WRITE},
        {{.client = "proxy"}, LOG_ACCESS_NONE, LOG_ACCESS_WRITE},
        {{.client = "web", .gateway_version = 1}, LOG_ACCESS_NONE, LOG_ACCESS_WRITE},
    };
    struct acl *l;

    (void)state;
    start_at(LEVEL_NEWEST);
    owner_orders(&w, "add", "siem", "audit:");
    owner_asks(
        &w, "POST", "/v1/clients",
        json_pack("{s:s,s:s,s:[],s:b}", "order", "add", "name", "proxy", "may", "gateway", true));
    world_expect(&w, "OK", "");
    l = acl_of(&w, &node);
    for (size_t i = 0; i < countof(cases); i++) {
        struct identity_name name = cases[i].name;

        name.acl_version = l->version;
        assert_int_equal(acl_log_access(l, &name, false), cases[i].as_client);
        assert_int_equal(acl_log_access(l, &name, true), cases[i].as_gateway);
    }
    acl_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(bad_settings_are_refused, end),
        cmocka_unit_test_teardown(gateways_record_or_serve_nobody, end),
        cmocka_unit_test_teardown(nodes_know_who_reads_and_who_writes, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
