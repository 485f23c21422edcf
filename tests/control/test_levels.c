// SPDX-License-Identifier: Apache-2.0
/* Configurations and connections between different releases. LVL-2, LVL-4, LVL-5, LVL-7 */
#include "tests/control/net.h"

#include <openssl/ssl.h>

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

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
    assert_int_equal(c.level, 0);
    text = cluster_format(&c);
    assert_null(strchr(text, '#'));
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
    static const uint32_t refused[] = {1, GROUPS_MAX + 1};
    struct cluster c = fixture_cluster(), parsed;
    struct explain why = {0};
    char *text;

    (void)state;
    c.level = LEVEL_FLOOR;
    c.shards = c.groups_n = 1;
    c.split_into = 4;
    text = cluster_format(&c);
    assert_non_null(strstr(text, "\n#@4 split_into: 4\n"));
    assert_int_equal(cluster_parse(text, strlen(text), &parsed, &why), OK);
    assert_true(parsed.split_into == 4 && parsed.groups_n == 1);
    free(text);
    for (size_t i = 0; i < countof(refused); i++) {
        c.split_into = refused[i];
        text = cluster_format(&c);
        assert_int_equal(cluster_parse(text, strlen(text), &parsed, &why), ERR_MALFORMED);
        assert_says(&why, "split_into");
        free(text);
    }
}

/* Its handshakes become those of a release before 0.8. */
static void make_old(const struct identity *id)
{
    static const uint8_t offer[] = "\011avocado/6";

    SSL_CTX_set_alpn_select_cb(identity_ssl_ctx(id), NULL, NULL);
    assert_int_equal(SSL_CTX_set_alpn_protos(identity_ssl_ctx(id), offer, sizeof(offer) - 1), 0);
}

/* The node in the middle, which both dials and is dialed, is of such a release. */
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

static void test_an_older_client_is_refused_and_a_later_one_meets_us_at_our_level(void **state)
{
    static const uint8_t offer[] = "\013avocado/200\011avocado/7";
    struct net *n = mixed(LEVEL_FLOOR);
    struct identity_name name = fixture_client(&n->cluster, "alice");
    struct identity *alice = fixture_identity(&n->ca, &name);
    struct dialer_config to_new = net_client(n, alice, 0);
    struct net_conn *client;

    (void)state;
    assert_int_equal(SSL_CTX_set_alpn_protos(identity_ssl_ctx(alice), offer, sizeof(offer) - 1), 0);
    client = net_dial(n, &to_new, 0);
    net_run(n);
    assert_int_equal(dialer_level(client->client), LEVEL_FLOOR);
    assert_null(strstr(n->log, "libavocado to release 0.8"));
    make_old(alice);
    (void)net_dial(n, &to_new, 0);
    net_run(n);
    assert_non_null(strstr(n->log, "libavocado to release 0.8"));
    identity_free(alice);
    net_close(n);
}

static void test_member_below_the_level_gets_no_session(void **state)
{
    struct net *n = mixed(LEVEL_FLOOR);

    (void)state;
    assert_int_equal(net_member_sessions(n, 1), 0);
    assert_non_null(net_session(n, 0, 2, 0));
    assert_non_null(strstr(n->log, "knows levels up to 0 and the cluster is at level 7"));
    net_close(n);
}

static void test_configurations_of_wrong_levels(void **state)
{
    struct net *n = mixed(LEVEL_NEWEST);
    struct cluster c = n->cluster;
    struct explain why = {0};

    (void)state;
    c.epoch++;
    c.level = LEVEL_FLOOR;
    net_sign(n, &c);
    assert_int_equal(net_configure(n, 0, &why), ERR_POLICY);
    assert_says(&why, "lower the level from 8 to 7");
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
        cmocka_unit_test(test_an_older_client_is_refused_and_a_later_one_meets_us_at_our_level),
        cmocka_unit_test(test_member_below_the_level_gets_no_session),
        cmocka_unit_test(test_configurations_of_wrong_levels),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
