// SPDX-License-Identifier: Apache-2.0
/* Members change their keys by new sessions (CTL-17), and whoever asks them something notices
 * nothing. One of three replicas is dead, so that every operation needs the two that change. */
#include "tests/replica/cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum {
    HEAP = 64 << 20,
    ARENA = 8 << 20,
    MOMENTS = 7, /* bursts of a put, from the client's question to the answer */
};

struct ctx {
    struct test_cluster c;
    uint64_t answers, good;
};

static void on_done(void *self, const struct rpc_event *e)
{
    struct ctx *x = self;
    struct client_response m;

    assert_int_equal(e->kind, RPC_EVENT_RESPONSE);
    assert_int_equal(client_response_decode(e->body, &m), OK);
    x->answers++;
    x->good += m.status == OK;
}

static int setup(void **state)
{
    const struct client_request m = {
        .op = CLIENT_PUT, .key = text("k"), .value = text("v"), .timeout_ms = 1000};
    struct ctx *x = calloc(1, sizeof(*x));

    cluster_open(&x->c, 1400, HEAP, ARENA);
    x->c.on_done = on_done;
    x->c.self = x;
    x->c.nodes[2].dead = true;
    for (uint8_t node = 0; node < 2; node++) { /* they ask it, and know then */
        cluster_ask(&x->c, node, &m, &x->answers);
        cluster_pass(&x->c, 2 * RPC_DEAD_NS);
    }
    x->answers = x->good = 0;
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct ctx *x = *state;

    cluster_close(&x->c);
    free(x);
    return 0;
}

/* The index of node `self` for its session `serial` with the other; 0 is the first. */
static uint32_t index_of(uint8_t self, uint32_t serial)
{
    return serial == 0 ? cluster_params(self, !self, 1, 64).index
                       : 1U << RPC_INDEX_SLOT_BITS | (8 + 2 * (serial % 16) + self);
}

static void open_end(struct ctx *x, uint8_t self, uint32_t serial)
{
    const struct replica_peer member = {REPLICA_PEER_MEMBER, !self, NULL, 0, 0};
    struct rpc_session_params p = cluster_params(self, !self, RPC_SLOTS_PEER, REPLAY_BITS_PEER);

    p.index = index_of(self, serial);
    p.peer_index = index_of(!self, serial);
    p.send.b[5] = p.recv.b[5] = (uint8_t)serial;
    assert_int_equal(replica_session_open(x->c.nodes[self].replica, x->c.now_ns, &member, &p), OK);
}

static void close_end(struct ctx *x, uint8_t self, uint32_t serial)
{
    replica_session_close(x->c.nodes[self].replica, x->c.now_ns, index_of(self, serial));
}

static void bursts(struct ctx *x, unsigned n)
{
    while (n > 0 && cluster_burst(&x->c)) {
        n--;
    }
}

/* At every moment of a put: no time passes, so nothing waited for a timer either. */
static void operations_go_on_over_a_change_of_keys(void **state)
{
    struct ctx *x = *state;
    const struct client_request m = {
        .op = CLIENT_PUT, .key = text("k"), .value = text("v"), .timeout_ms = 1000};
    uint32_t serial = 0;

    for (unsigned at = 0; at < MOMENTS; at++) {
        for (unsigned later = 0; later < MOMENTS; later++) {
            for (uint8_t node = 0; node < 2; node++) {
                assert_int_equal(cluster_submit(&x->c, node, &m, 1), OK);
            }
            bursts(x, at);
            open_end(x, 1, serial + 1); /* the acceptor's end is first, CTL-6 */
            bursts(x, later);
            for (uint8_t node = 0; node < 2; node++) {
                assert_int_equal(cluster_submit(&x->c, node, &m, 2), OK);
            }
            open_end(x, 0, serial + 1);
            cluster_settle(&x->c);
            assert_int_equal(x->answers, 4 * (serial + 1));
            assert_int_equal(x->good, x->answers);
            close_end(x, 1, serial);
            close_end(x, 0, serial);
            cluster_settle(&x->c);
            serial++;
        }
    }
}

/* Nobody says anything: the greeting alone shows the acceptor that it may ask over the new one. */
static void the_acceptor_follows_a_silent_dialer(void **state)
{
    struct ctx *x = *state;
    const struct client_request m = {
        .op = CLIENT_PUT, .key = text("k"), .value = text("v"), .timeout_ms = 1000};

    open_end(x, 1, 1);
    close_end(x, 0, 0); /* the dialer has lost the former one, which the acceptor does not know */
    x->c.head = x->c.tail;
    open_end(x, 0, 1);
    cluster_settle(&x->c);
    assert_int_equal(cluster_submit(&x->c, 1, &m, 1), OK);
    cluster_settle(&x->c);
    assert_int_equal(x->good, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(operations_go_on_over_a_change_of_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(the_acceptor_follows_a_silent_dialer, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
