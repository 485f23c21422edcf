// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_REPLICA_ONE_CLIENT_H
#define TESTS_REPLICA_ONE_CLIENT_H

/* Three replicas, and a client that asks one thing at a time and keeps the last answer. */

#include "tests/replica/cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { HEAP = 64 << 20, ARENA = 32 << 20 };

struct ctx {
    struct test_cluster c;
    uint64_t answers;
    enum err status;
    size_t body_n;
    uint8_t body[LOOK_BODY_MAX];
    struct look_witness witness;
    struct look_item items[LOOK_KEYS_MAX];
};

static inline void on_done(void *self, const struct rpc_event *e)
{
    struct ctx *x = self;
    struct client_response r;

    if (e->kind == RPC_EVENT_RESPONSE) {
        assert_int_equal(client_response_decode(e->body, &r), OK);
        x->answers++;
        x->status = r.status;
        x->body_n = cluster_keep((struct mbytes){x->body, sizeof(x->body)}, r.value);
    }
}

static inline int setup(void **state)
{
    struct ctx *x = calloc(1, sizeof(*x));

    cluster_open(&x->c, DATAGRAM_LOOPBACK, HEAP, ARENA);
    x->c.on_done = on_done;
    x->c.self = x;
    *state = x;
    return 0;
}

static inline int teardown(void **state)
{
    struct ctx *x = *state;

    cluster_close(&x->c);
    free(x);
    return 0;
}

static inline enum err ask(struct ctx *x, uint8_t node, struct client_request m)
{
    m.timeout_ms = 3000;
    cluster_ask(&x->c, node, &m, &x->answers);
    return x->status;
}

static inline void put(struct ctx *x, const char *key, struct bytes value)
{
    const struct client_request m = {.op = CLIENT_PUT, .key = text(key), .value = value};

    assert_int_equal(ask(x, 0, m), OK);
}

#endif
