// SPDX-License-Identifier: Apache-2.0
/* Ids of streams begin anew after half a million of them in one place, which takes a busy node an
 * hour: none is 0, and none finds another's stream. */
#include "tests/control/net.h"
#include "trusted/control/control_internal.h"

#include <stdcountof.h>

enum { AROUND = 3 };

static void test_ids(void **state)
{
    const uint32_t ends[] = {1U << (32 - STREAM_SLOT_BITS), UINT32_MAX};
    struct net *n = net_open(0);
    struct identity_name name = fixture_client(&n->cluster, "alice");
    struct identity *alice = fixture_identity(&n->ca, &name);
    struct dialer_config k = net_client(n, alice, 1);

    (void)state;
    net_start(n, 1, 1);
    for (size_t i = 0; i < countof(ends); i++) {
        uint32_t before = 0;

        n->nodes[1]->generation[0] = ends[i] - AROUND;
        for (int round = 0; round < 2 * AROUND; round++) {
            struct net_conn *c = net_dial(n, &k, 1);
            uint32_t id = c->acceptor_stream;

            net_run(n);
            assert_true(dialer_ready(c->client));
            assert_int_not_equal(id, 0);
            assert_int_equal(control_slot(id), 0);
            assert_true(id != before && control_stream(n->nodes[1], before) == NULL);
            before = id;
            net_hang_up(n, c);
            net_run(n);
        }
    }
    identity_free(alice);
    net_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_ids)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
