// SPDX-License-Identifier: Apache-2.0
/* Replicas refuse gateways whose access list is too old, and tell each other (ACL-16, ACL-18). */
#include "tests/control/net.h"
#include "trusted/control/control_internal.h"

#include <stdcountof.h>
#include <stdlib.h>

enum { OLD = 5, NEW = 7 };

static struct net *mesh(void)
{
    struct net *n = net_open(0);

    for (int i = 0; i < NET_NODES; i++) {
        net_start(n, i, (uint8_t)(i + 1));
    }
    net_pass(n, 200 * NET_MS);
    return n;
}

static struct identity *identity(const struct net *n, const char *client, uint64_t gateway_version)
{
    struct identity_name name = fixture_client(&n->cluster, client);

    name.gateway_version = gateway_version;
    return fixture_identity(&n->ca, &name);
}

static struct net_conn *dial(struct net *n, const struct identity *id, uint64_t list, int node)
{
    struct dialer_config k = net_client(n, id, node);
    struct net_conn *c;

    k.gateway_list = list;
    k.gateway_name = "gw\033:1";
    c = net_dial(n, &k, node);
    net_run(n);
    return c;
}

static void hear_from_cas(struct net *n, int node, struct acl_floor floor)
{
    struct acl *l = calloc(1, sizeof(*l));

    *l = (struct acl){.version = NEW, .floor = floor};
    control_set_acl(n->nodes[node], n->now_ns, l);
    net_drain(n, node);
    net_run(n);
}

static void open_and_new_connections_are_judged_alike(void **state)
{
    static const struct {
        const char *client;
        uint64_t certificate, list, certificate_floor;
        bool stays;
    } cases[] = {
        {"application", 0, 0, NEW, true},
        {"of-files", 0, OLD, 0, false},
        {"of-files", 0, NEW, NEW, true},
        {"attested", OLD, OLD, 0, false},
        {"attested", OLD, NEW, 0, true},
        {"shut-out", OLD, NEW, NEW, false},
        {"of-0.5", OLD, 0, 0, false},
        {"of-0.5", NEW, 0, NEW, true},
        {IDENTITY_GATEWAY_CLIENT, 0, 0, 0, false},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct net *n = mesh();
        struct identity *id = identity(n, cases[i].client, cases[i].certificate);
        const struct net_conn *open = dial(n, id, cases[i].list, 1);
        uint32_t opened;

        assert_true(dialer_ready(open->client));
        hear_from_cas(n, 0, (struct acl_floor){NEW, cases[i].certificate_floor});
        hear_from_cas(n, 1, (struct acl_floor){0}); /* A late answer lowers nothing. */
        assert_int_equal(dialer_ready(open->client), cases[i].stays);
        opened = n->sessions_n;
        (void)dial(n, id, cases[i].list, 2);
        assert_int_equal(n->sessions_n > opened, cases[i].stays);
        net_close(n);
        identity_free(id);
    }
}

static void one_that_follows_stays_connected_and_the_other_is_named(void **state)
{
    struct net *n = mesh();
    struct identity *id = identity(n, "web", OLD);
    const struct net_conn *follows = dial(n, id, OLD, 0), *lags = dial(n, id, OLD, 0);
    const uint32_t dials = n->dials_total;
    struct acl_gateways seen;

    (void)state;
    dialer_set_gateway_list(follows->client, NEW);
    net_run(n);
    hear_from_cas(n, 0, (struct acl_floor){.list = NEW});
    assert_int_equal(dialer_floor(lags->client).list, NEW);
    (void)control_gateways(n->nodes[0], &seen);
    assert_string_equal(seen.lagging[0], "gw?:1");
    net_pass(n, 11000 * NET_MS);
    (void)control_gateways(n->nodes[0], &seen);
    assert_string_equal(seen.lagging[0], "");
    assert_true(dialer_ready(follows->client));
    assert_int_equal(n->dials_total, dials);
    net_close(n);
    identity_free(id);
}

static void only_members_raise_the_floor(void **state)
{
    struct net *n = mesh();
    struct identity_name name = fixture_replica(&n->cluster, 0);
    struct identity *client = identity(n, "web", 0), *former;
    struct dialer_config k[2];

    (void)state;
    name.incarnation += 100;
    former = fixture_identity(&n->ca, &name);
    k[0] = net_client(n, client, 1);
    k[1] = net_replica(n, former, 0, 1);
    for (size_t i = 0; i < 2; i++) {
        k[i].floor.list = NEW;
        (void)net_dial(n, &k[i], 1);
        net_run(n);
        assert_int_equal(n->nodes[1]->floor.list, 0);
    }
    net_close(n);
    identity_free(client);
    identity_free(former);
}

/* The host of `bad` cuts it off from the CAS, and stalls its streams with members. Returns whether
 * an old gateway there can still reach another replica through it after 3 s. */
static bool reaches_the_data(int bad, bool has_injected_bug)
{
    const int good = (bad + 1) % NET_NODES;
    struct net *n = mesh();
    struct identity *id = identity(n, "web", OLD);
    const struct net_conn *gateway = dial(n, id, OLD, bad);
    bool reaches = false;

    for (struct net_conn *c = n->conns; c < n->conns + NET_CONNS_MAX; c++) {
        c->is_stalled =
            c->is_used && c != gateway && (c->dialer_node == bad || c->acceptor_node == bad);
    }
    hear_from_cas(n, good, (struct acl_floor){.list = NEW});
    if (has_injected_bug) { /* One member does not wait for a confirmation. */
        n->is_cut[bad] = true;
        control_stream(n->nodes[good], n->nodes[good]->members[bad].live)->floor_due_ns = 0;
    }
    net_pass(n, 3000 * NET_MS);
    for (int i = 0; i < NET_NODES; i++) {
        reaches |=
            i != bad && net_session(n, i, (uint8_t)bad, 0) != NULL && dialer_ready(gateway->client);
    }
    for (struct net_conn *c = n->conns; c < n->conns + NET_CONNS_MAX; c++) {
        if (c->is_stalled) { /* The bytes are lost, so only a new stream can bring the floor. */
            c->up.off = c->up.len;
            c->down.off = c->down.len;
            c->up.is_closed = c->down.is_closed = true;
            c->is_stalled = false;
        }
    }
    n->is_cut[bad] = false;
    net_pass(n, 1000 * NET_MS);
    assert_int_equal(control_members_up(n->nodes[bad]), 7);
    assert_false(dialer_ready(gateway->client));
    net_close(n);
    identity_free(id);
    return reaches;
}

static void a_replica_that_is_kept_ignorant_loses_its_peers(void **state)
{
    (void)state;
    for (int bad = 0; bad < NET_NODES; bad++) {
        assert_false(reaches_the_data(bad, false));
        assert_true(reaches_the_data(bad, true));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(open_and_new_connections_are_judged_alike),
        cmocka_unit_test(one_that_follows_stays_connected_and_the_other_is_named),
        cmocka_unit_test(only_members_raise_the_floor),
        cmocka_unit_test(a_replica_that_is_kept_ignorant_loses_its_peers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
