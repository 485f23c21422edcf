// SPDX-License-Identifier: Apache-2.0
/* Configurations and connections between different releases. LVL-2, LVL-4, LVL-5, LVL-7 */
#include "tests/control/net.h"

#include <openssl/ssl.h>

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

static const uint64_t MINUTE_NS = UINT64_C(60000000000);

static enum err parse_with(const char *lines, struct cluster *ret, struct explain *why)
{
    struct cluster c = fixture_cluster();
    char *base = cluster_format(&c), *text = NULL;
    enum err err;

    assert_true(asprintf(&text, "%s%s", base, lines) > 0);
    err = cluster_parse(text, strlen(text), ret, why);
    free(base);
    free(text);
    return err;
}

static void test_keys_of_later_levels_are_comments(void **state)
{
    struct explain why = {0};
    struct cluster c;
    char *text;

    (void)state;
    assert_int_equal(parse_with("#@ x\n#@4294967297 y: 1\n#@1", &c, &why), OK);
    assert_int_equal(c.level, LEVEL_0_1);
    text = cluster_format(&c);
    assert_null(strchr(text, '#')); /* the CAS of 0.1 compares this text with its own */
    free(text);
    assert_int_equal(parse_with("#@1 level: 200\n#@200 colour: [red\n", &c, &why), OK);
    assert_int_equal(c.level, 200);
    text = cluster_format(&c);
    assert_string_equal(strchr(text, '#'), "#@1 level: 200\n");
    free(text);
    assert_int_equal(parse_with("#@1 levle: 1\n", &c, &why), ERR_MALFORMED);
    assert_says(&why, "levle: unknown key");
}

/* GROW-13 */
static void test_an_announced_split(void **state)
{
    static const uint32_t refused[][3] = {/* level, shards, split_into */
                                          {LEVEL_0_4, 1, 4},
                                          {LEVEL_0_5, 2, 4},
                                          {LEVEL_0_5, 1, 1},
                                          {LEVEL_0_5, 1, GROUPS_MAX + 1}};
    struct cluster c = fixture_cluster(), parsed;
    struct explain why = {0};
    char *text;

    (void)state;
    c.level = LEVEL_0_5;
    c.shards = c.groups_n = 1;
    c.split_into = 4;
    text = cluster_format(&c);
    assert_non_null(strstr(text, "\n#@4 split_into: 4\n"));
    assert_int_equal(cluster_parse(text, strlen(text), &parsed, &why), OK);
    assert_true(parsed.split_into == 4 && parsed.groups_n == 1);
    free(text);
    for (size_t i = 0; i < countof(refused); i++) {
        c.level = refused[i][0];
        c.shards = refused[i][1];
        c.split_into = refused[i][2];
        text = cluster_format(&c);
        assert_int_equal(cluster_parse(text, strlen(text), &parsed, &why), ERR_MALFORMED);
        assert_says(&why, "split_into");
        free(text);
    }
}

/* Its handshakes become those of release 0.1. */
static void make_old(const struct identity *id)
{
    SSL_CTX_set_alpn_select_cb(identity_ssl_ctx(id), NULL, NULL);
    assert_int_equal(SSL_CTX_set_alpn_protos(identity_ssl_ctx(id), NULL, 0), 0);
}

/* The node in the middle, which both dials and is dialed, is of release 0.1. */
static struct net *mixed(uint32_t level)
{
    struct net *n = net_open(0);

    n->cluster.level = level;
    net_sign(n, &n->cluster);
    make_old(n->ids[1]);
    for (int i = 0; i < NET_NODES; i++) {
        net_start(n, i, (uint8_t)(i + 1));
    }
    net_pass(n, 1000 * NET_MS);
    return n;
}

static void test_old_peers_keep_their_connections(void **state)
{
    struct net *n = mixed(LEVEL_0_1);
    struct identity_name name = fixture_client(&n->cluster, "alice");
    struct identity *alice = fixture_identity(&n->ca, &name);
    struct dialer_config k = net_client(n, alice, 0);
    const struct net_session *old = net_session(n, 0, 1, 0), *new = net_session(n, 0, 2, 0);
    struct net_conn *client;

    (void)state;
    make_old(alice);
    client = net_dial(n, &k, 0);
    net_pass(n, 70 * MINUTE_NS);
    assert_true(old->is_open);
    assert_false(new->is_open);
    assert_true(dialer_ready(client->client));
    identity_free(alice);
    net_close(n);
}

static void test_later_client_meets_us_at_our_level(void **state)
{
    static const uint8_t offer[] = "\013avocado/200\011avocado/1";
    struct net *n = mixed(LEVEL_0_1);
    struct identity_name name = fixture_client(&n->cluster, "alice");
    struct identity *alice = fixture_identity(&n->ca, &name);

    (void)state;
    assert_int_equal(SSL_CTX_set_alpn_protos(identity_ssl_ctx(alice), offer, sizeof(offer) - 1), 0);
    for (int node = 0; node < 2; node++) {
        struct dialer_config k = net_client(n, alice, node);
        struct net_conn *client = net_dial(n, &k, node);

        net_run(n);
        assert_int_equal(dialer_level(client->client), node == 0 ? LEVEL_0_2 : LEVEL_0_1);
    }
    identity_free(alice);
    net_close(n);
}

static void test_member_below_the_level_gets_no_session(void **state)
{
    struct net *n = mixed(LEVEL_0_2);

    (void)state;
    assert_int_equal(net_member_sessions(n, 1), 0);
    assert_non_null(net_session(n, 0, 2, 0));
    assert_non_null(strstr(n->log, "knows levels up to 0 and the cluster is at level 1"));
    net_close(n);
}

static void test_configurations_of_wrong_levels(void **state)
{
    struct net *n = mixed(LEVEL_0_2);
    struct cluster c = n->cluster;
    struct explain why = {0};

    (void)state;
    c.epoch++;
    c.level = LEVEL_0_1;
    net_sign(n, &c);
    assert_int_equal(net_configure(n, 0, &why), ERR_POLICY);
    assert_says(&why, "lower the level from 1 to 0");
    c.level = 200;
    c.members[2].incarnation = 99;
    net_sign(n, &c);
    assert_int_equal(net_configure(n, 0, &why), ERR_POLICY);
    assert_says(&why, "the cluster is at level 200");
    assert_non_null(net_session(n, 0, 2, 0));
    assert_int_equal(net_configure(n, 2, &why), OK); /* it slept through its replacement */
    assert_true(n->fenced[2]);
    net_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys_of_later_levels_are_comments),
        cmocka_unit_test(test_an_announced_split),
        cmocka_unit_test(test_old_peers_keep_their_connections),
        cmocka_unit_test(test_later_client_meets_us_at_our_level),
        cmocka_unit_test(test_member_below_the_level_gets_no_session),
        cmocka_unit_test(test_configurations_of_wrong_levels),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
