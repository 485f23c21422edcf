// SPDX-License-Identifier: Apache-2.0
/* What a node does to its clients when the access list changes. */
#include "tests/control/net.h"

#include <stdio.h>
#include <stdlib.h>

static struct net *mesh(size_t chunk)
{
    struct net *n = net_open(chunk);

    for (int i = 0; i < NET_NODES; i++) {
        net_start(n, i, (uint8_t)(i + 1));
    }
    net_run(n);
    net_pass(n, 200 * NET_MS); /* who dialed before the other was there */
    return n;
}

static struct identity *client_identity(const struct net *n, const char *name)
{
    struct identity_name id = fixture_client(&n->cluster, name);

    return fixture_identity(&n->ca, &id);
}

/* A list of version 7 with one entry, whose rule may be NULL. */
static void set_acl(struct net *n, struct acl_entry entry, const char *rule, bool is_closed)
{
    struct acl *l = calloc(1, sizeof(*l));

    *l = (struct acl){.version = 7,
                      .is_closed = is_closed,
                      .entries_n = 1,
                      .entries = malloc(sizeof(entry)),
                      .rules = calloc(1, sizeof(struct access))};
    if (rule != NULL) {
        assert_int_equal(access_add(l->rules, rule), OK);
        entry.rules = l->rules;
    }
    l->entries[0] = entry;
    control_set_acl(n->nodes[1], n->now_ns, l);
    net_drain(n, 1);
    net_run(n);
}

static uint32_t sessions_with_rules(const struct net *n)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < n->sessions_n; i++) {
        count += n->sessions[i].is_open && n->sessions[i].a.access.rules_n != 0;
    }
    return count;
}

/* ACL-2, ACL-7: open sessions and new ones get the rules of the list; a replaced key gets none. */
static void test_access_list(void **state)
{
    struct net *n = mesh(0);
    struct identity *alice = client_identity(n, "alice"), *bob = client_identity(n, "bob");
    struct dialer_config k = net_client(n, alice, 1), other = net_client(n, bob, 1);
    struct net_conn *a = net_dial(n, &k, 1), *b = net_dial(n, &other, 1), *again;

    (void)state;
    net_run(n);
    set_acl(n, (struct acl_entry){.name = "alice"}, "read:a/", false);
    assert_int_equal(net_sessions(n, 1), 8);
    assert_int_equal(sessions_with_rules(n), 2);
    again = net_dial(n, &k, 1);
    net_run(n);
    assert_int_equal(sessions_with_rules(n), 4);
    set_acl(n, (struct acl_entry){.name = "alice"}, NULL, true);
    assert_int_equal(sessions_with_rules(n), 0);
    assert_int_equal(net_sessions(n, 1), 8);
    assert_non_null(strstr(n->log, "refused client bob: the policy does not name"));
    set_acl(n, (struct acl_entry){.name = "alice", .since = 7}, NULL, false);
    assert_int_equal(net_sessions(n, 1), 4);
    assert_non_null(strstr(n->log, "refused client alice: its key is revoked"));
    net_hang_up(n, again);
    net_hang_up(n, a);
    net_hang_up(n, b);
    identity_free(alice);
    identity_free(bob);
    net_close(n);
}

/* CTL-12 */
static void test_revoked(void **state)
{
    struct net *n = mesh(0);
    struct identity *alice = client_identity(n, "alice"), *bob = client_identity(n, "bob");
    struct dialer_config k = net_client(n, alice, 1), good = net_client(n, bob, 1);
    struct net_conn *a = net_dial(n, &k, 1), *b = net_dial(n, &good, 1), *again = NULL;

    (void)state;
    net_run(n);
    assert_int_equal(net_sessions(n, 1), 8);
    set_acl(n, (struct acl_entry){.name = "alice", .is_revoked = true}, NULL, false);
    assert_int_equal(net_sessions(n, 1), 6);
    assert_non_null(strstr(n->log, "refused client alice: its name is revoked"));
    again = net_dial(n, &k, 1);
    net_run(n);
    assert_int_equal(again->client_err, ERR_POLICY);
    assert_non_null(strstr(again->client_why.text, "its name is revoked"));
    assert_int_equal(net_sessions(n, 1), 6);
    assert_int_equal(control_members_up(n->nodes[1]), 7);
    set_acl(n, (struct acl_entry){.name = "mallory", .is_revoked = true}, NULL, false);
    again = net_dial(n, &k, 1);
    net_run(n);
    assert_true(dialer_ready(again->client));
    net_hang_up(n, again);
    net_hang_up(n, a);
    net_hang_up(n, b);
    identity_free(alice);
    identity_free(bob);
    net_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_access_list),
        cmocka_unit_test(test_revoked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
