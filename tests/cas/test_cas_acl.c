// SPDX-License-Identifier: Apache-2.0
/* Clients that the owner adds, restricts, rotates and revokes. ACL-7 to ACL-10 */
#include "os/json_field.h"
#include "tests/cas/acl_world.h"
#include "trusted/cas/cas_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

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

static bool writes(const struct process *client, const char *key)
{
    struct acl *l = acl_of(&w, &node);
    bool may = acl_lets_write(l, client, key);

    acl_free(l);
    return may;
}

static struct process ordered(const char *order, const char *name, const char *rule)
{
    struct process p;

    owner_orders(&w, order, name, rule);
    world_expect(&w, "OK", "");
    p = client_logs_in(&w);
    world_expect(&w, "OK", "");
    return p;
}

static struct process certified(const char *name)
{
    struct process p = process_new();

    owner_asks(&w, "POST", "/v1/client", process_key_json(&p, name));
    world_expect(&w, "OK", "");
    process_use_certificate(&p, &w);
    return p;
}

/* All of it happens within one second of the CAS's clock. */
static void test_the_life_of_a_name(void **state)
{
    struct process first, second, third;
    struct acl *before;

    (void)state;
    start_at(LEVEL_NEWEST);
    before = acl_of(&w, &node);
    first = ordered("add", "shop", "write:shop:");
    assert_true(acl_lets_write(before, &first, "shop:1")); /* at a node that has not heard yet */
    assert_false(writes(&first, "other"));
    owner_orders(&w, "add", "shop", "write:");
    world_expect(&w, "EXISTS", "grant");
    owner_orders(&w, "grant", "shop", "write:other");
    assert_true(writes(&first, "other") && !writes(&first, "shop:1"));
    second = ordered("rotate", "shop", NULL);
    world_restart(&w);
    assert_true(!writes(&first, "other") && writes(&second, "other"));
    world_ask(&w, &first, "POST", "/v1/renew", process_key_json(&first, NULL));
    world_expect(&w, "REVOKED", "this key of 'shop'");
    owner_orders(&w, "revoke", "shop", NULL);
    assert_false(writes(&second, "other"));
    third = ordered("add", "shop", "write:other");
    assert_true(!writes(&first, "other") && !writes(&second, "other") && writes(&third, "other"));
    acl_free(before);
    process_end(&first);
    process_end(&second);
    process_end(&third);
}

static void expect_void(json_t *answer_with_invite)
{
    struct process p;

    json_decref(w.answer);
    w.answer = answer_with_invite;
    p = client_logs_in(&w);
    world_expect(&w, "INVITE", "");
    process_end(&p);
}

static void test_invites_end_with_the_key(void **state)
{
    struct process p;
    json_t *kept;

    (void)state;
    start_at(LEVEL_NEWEST);
    owner_orders(&w, "add", "shop", "write:");
    kept = json_incref(w.answer);
    p = client_logs_in(&w);
    expect_void(kept);
    owner_asks(&w, "POST", "/v1/invite",
               json_pack("{s:b,s:s,s:i,s:i}", "clients", true, "client", "shop", "uses", 5,
                         "valid_s", 60));
    kept = json_incref(w.answer);
    owner_orders(&w, "rotate", "shop", NULL);
    expect_void(kept);
    owner_orders(&w, "rotate", "shop", NULL);
    w.now_s += 86400;
    expect_void(json_incref(w.answer));
    process_end(&p);
}

static void test_a_policy_reaches_certificates_at_once(void **state)
{
    struct process web, owner;

    (void)state;
    start_at(LEVEL_NEWEST);
    owner_edits(&w, "  - client: web\n", "  - client: web\n  - client: owner\n");
    web = certified("web");
    owner = certified("owner");
    owner_edits(&w, "  - client: web\n", "  - {client: web, client_role: reader}\n");
    assert_true(writes(&web, "log/%1") && !writes(&web, "b"));
    owner_orders(&w, "grant", "web", "write:");
    world_expect(&w, "POLICY", "policy edit");
    owner_edits(&w, "  - client: web\n", "");
    assert_true(!writes(&web, "log/%1") && writes(&owner, "b"));
    owner_orders(&w, "add", "web", "write:b");
    assert_false(writes(&web, "b"));
    owner_edits(&w, "", "");
    world_expect(&w, "POLICY", "'web' would have no effect");
    process_end(&web);
    process_end(&owner);
}

static void test_bad_and_unknown_names(void **state)
{
    static const char *const bad[] = {"web\r", "web ", "laptop\x7f", "\xc2\x9b", ""};
    struct cas_batch b;

    (void)state;
    start_at(LEVEL_NEWEST);
    for (size_t i = 0; i < countof(bad); i++) {
        owner_asks(&w, "POST", "/v1/revoke", json_pack("{s:s}", "name", bad[i]));
        world_expect(&w, "USAGE", "is no name");
    }
    owner_asks(&w, "POST", "/v1/revoke", json_pack("{s:s}", "name", "wbe"));
    world_expect(&w, "NO_CLIENT", "'wbe'");
    /* What release 0.2 left: a bad name, and a certificate that only the audit log tells of. */
    cas_batch_start(w.cas, &b);
    cas_batch_put(&b, "revoked", "laptop\x7f", json_pack("{s:i}", "at", 1));
    cas_batch_audit(&b, w.now_s, "client", "owner", "a certificate for client early");
    assert_int_equal(cas_batch_commit(w.cas, &b, &(struct explain){{0}}), OK);
    world_restart(&w);
    owner_orders(&w, "revoke", "early", NULL);
    world_expect(&w, "OK", "");
    world_ask(&w, &node, "GET", "/v1/config", NULL);
    assert_int_equal(json_array_size(json_object_get(w.answer, "revoked")), 1);
}

static void revoke_many(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        owner_asks(&w, "POST", "/v1/clients",
                   json_pack("{s:s,s:o,s:b}", "order", "revoke", "name", json_sprintf("gone-%u", i),
                             "force", true));
    }
}

static void test_thousands_in_a_policy(void **state)
{
    struct process last;
    char *text = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&text, &n);

    (void)state;
    start_at(LEVEL_NEWEST);
    for (unsigned i = 1; i < CAS_CLIENTS_MAX; i++) {
        (void)fprintf(f, "  - {client: app-%u, client_role: reader}\n", i);
    }
    assert_int_equal(fclose(f), 0);
    owner_edits(&w, "  - client: web\n", text);
    world_expect(&w, "OK", "");
    world_restart(&w);
    last = certified("app-9999");
    assert_true(writes(&last, "log/%1") && !writes(&last, "b"));
    strstr(text, "app-9000")[3] = '+';
    owner_edits(&w, "  - client: web\n", text);
    world_expect(&w, "POLICY", "line 9028: client: found 'app+9000'");
    free(text);
    process_end(&last);
}

/* Long names and rules, so that few records fill the CAS. */
static unsigned fill(const char *order, unsigned from)
{
    char rule[ACCESS_RULE_TEXT] = "read:";
    unsigned i = from;

    for (size_t k = 0; k < ACCESS_PREFIXES_MAX; k++) {
        memcpy(rule + strlen("read:") + 3 * k, "%FF", 4);
    }
    do {
        owner_asks(&w, "POST", "/v1/clients",
                   json_pack("{s:s,s:o,s:b,s:[s]}", "order", order, "name",
                             json_sprintf("%063u", i++), "force", true, "may", rule));
    } while (w.status == 200);
    world_expect(&w, "FULL", "no room");
    return i - 1 - from;
}

/* ACL-10, QRM-21: a full CAS still revokes, its snapshot fits an answer, and room comes back. */
static void test_a_full_registry(void **state)
{
    struct process shop;
    unsigned added;

    (void)state;
    start_at(LEVEL_NEWEST);
    owner_orders(&w, "revoke", "web", NULL);
    shop = ordered("add", "shop", "write:");
    added = fill("add", 0);
    assert_in_range(fill("revoke", added), 3000, 4000);
    owner_orders(&w, "revoke", "shop", NULL);
    assert_false(writes(&shop, "b"));
    w.query = "capsule=0";
    world_ask(&w, &node, "GET", "/v1/config", NULL);
    w.query = NULL;
    assert_in_range(json_dumpb(w.answer, NULL, 0, JSON_COMPACT), 1 << 20,
                    CAS_CLIENTS_BYTES_MAX / 3 * 4 + (32 << 10));
    w.now_s += CAS_CERTIFICATE_MAX_S + 1;
    revoke_many(20);
    world_expect(&w, "OK", "");
    assert_true(cas_is_revoked(w.cas, "web")); /* The policy would admit it again. */
    process_end(&shop);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_the_life_of_a_name, end),
        cmocka_unit_test_teardown(test_invites_end_with_the_key, end),
        cmocka_unit_test_teardown(test_a_policy_reaches_certificates_at_once, end),
        cmocka_unit_test_teardown(test_bad_and_unknown_names, end),
        cmocka_unit_test_teardown(test_thousands_in_a_policy, end),
    };
    const struct CMUnitTest slow[] = {cmocka_unit_test_teardown(test_a_full_registry, end)};

    (void)argv;
    return argc > 1 ? cmocka_run_group_tests(slow, NULL, NULL)
                    : cmocka_run_group_tests(tests, NULL, NULL);
}
