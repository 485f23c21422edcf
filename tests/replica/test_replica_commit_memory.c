// SPDX-License-Identifier: Apache-2.0
/* STG-21: large commits at replicas with little enclave memory. */
#define CLUSTER_CONFIGURE(config, node) ((config)->clock_ns = ABD_CLOCK_NS)

#include "common/prng.h"
#include "tests/replica/cluster.h"
#include "trusted/wire/commit_wire.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { HEAP_SMALL = 8 << 20, ARENA = 256 << 20, KEY_LEN = 896, COMMITS_MAX = 48 };
static const uint64_t MS = 1000000;

struct ctx {
    struct test_cluster c;
    struct prng prng;
    uint64_t answers, committed, declined, lane, end_ms;
    struct client_response last; /* without its value */
    size_t sent_n;
    uint8_t bodies[COMMITS_MAX][COMMIT_BYTES_MAX];
};

static void on_done(void *self, const struct rpc_event *e)
{
    struct ctx *x = self;

    if (e->kind == RPC_EVENT_RESPONSE) {
        assert_int_equal(client_response_decode(e->body, &x->last), OK);
        x->answers++;
        x->committed += x->last.status == OK;
        x->declined += x->last.status == COMMIT_DECLINED;
    }
}

static struct ctx *start(size_t heap_bytes)
{
    struct ctx *x = cluster_map(sizeof(*x));

    cluster_open(&x->c, DATAGRAM_LOOPBACK, heap_bytes, ARENA);
    x->c.on_done = on_done;
    x->c.self = x;
    x->prng = (struct prng){1};
    cluster_pass(&x->c, 2 * (uint64_t)ABD_CLOCK_NS);
    cluster_ask(&x->c, 0, &(struct client_request){.op = CLIENT_CLOCK, .timeout_ms = 3000},
                &x->answers);
    x->end_ms = x->last.tag.ts + 5000;
    x->committed = 0;
    return x;
}

static void stop(struct ctx *x)
{
    cluster_close(&x->c);
    (void)munmap(x, sizeof(*x));
}

/* The keys are new and long, and the values empty, so only enclave memory is scarce. */
static void send_commit(struct ctx *x, size_t keys_n)
{
    struct writer w = {.to = {x->bodies[x->sent_n++], COMMIT_BYTES_MAX}};
    uint64_t key[KEY_LEN / sizeof(uint64_t)] = {};

    for (size_t i = 0; i < keys_n; i++) {
        key[0] = prng_u64(&x->prng);
        commit_item_put_head(&w, &(struct commit_item){.flags = COMMIT_WRITES,
                                                       .key = {(uint8_t *)key, sizeof(key)}});
    }
    assert_false(w.failed);
    x->lane += 2;
    assert_int_equal(
        cluster_submit(&x->c, 0,
                       &(struct client_request){
                           .op = CLIENT_RMW,
                           .rmw = CLIENT_RMW_COMMIT,
                           .timeout_ms = 3000,
                           .name = {.lane = x->lane + 1, .end_ms = x->end_ms, .number = 1},
                           .key = commit_key(),
                           .value = {w.to.p, w.len}},
                       0),
        OK);
}

/* Only the client and the home get their datagrams. The others stay in the queue. */
static void run_home_alone(struct ctx *x)
{
    struct test_cluster *c = &x->c;

    for (bool has_sent = true; has_sent;) {
        const uint64_t begin = c->tail;
        uint64_t kept = begin;

        cluster_collect(c, CLUSTER_CLIENT);
        cluster_collect(c, 0);
        has_sent = c->tail != begin;
        for (uint64_t i = begin; i < c->tail; i++) {
            const struct cluster_packet *p = &c->queue[i % CLUSTER_QUEUE];

            if (p->to == 0 || p->to == CLUSTER_CLIENT) {
                cluster_deliver(c, p);
            } else {
                c->queue[kept++ % CLUSTER_QUEUE] = *p;
            }
        }
        c->tail = kept;
    }
}

static uint64_t oldest_stage_ms(const struct ctx *x, uint8_t node)
{
    struct replica_report report;

    replica_report(x->c.nodes[node].replica, &report);
    return report.abd.oldest_stage_ms;
}

/* Each commit is shorter than the one before, so together they could fill the heap to the end. */
static void send_burst(struct ctx *x)
{
    for (size_t i = COMMITS_MAX; i > 0; i--) {
        send_commit(x, 10 + 8 * i);
        run_home_alone(x);
    }
    cluster_pass(&x->c, 3000 * MS);
}

static void test_stages_leave_the_memory_that_applies_them(void **)
{
    struct ctx *x = start(HEAP_SMALL);

    send_burst(x);
    assert_int_equal(oldest_stage_ms(x, 0), 0);
    assert_int_equal(x->committed + x->declined, COMMITS_MAX);
    assert_true(x->committed > 1);
    stop(x);
}

static void test_the_default_memory_takes_the_same_burst(void **)
{
    struct ctx *x = start(ENCLAVE_MEMORY_DEFAULT);

    send_burst(x);
    assert_int_equal(x->committed, COMMITS_MAX);
    stop(x);
}

/* Other data leaves so little of the heap that a second such commit would be declined. */
static void test_a_lone_commit_may_be_of_the_largest_size(void **)
{
    struct ctx *x = start(HEAP_SMALL);

    assert_non_null(heap_alloc(x->c.nodes[0].heap, 2 << 20));
    send_commit(x, (VALUE_MAX_DEFAULT - COMMIT_NAME_LEN) / (COMMIT_ITEM_HEAD_LEN + KEY_LEN));
    cluster_pass(&x->c, 3000 * MS);
    assert_int_equal(x->committed, 1);
    stop(x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stages_leave_the_memory_that_applies_them),
        cmocka_unit_test(test_the_default_memory_takes_the_same_burst),
        cmocka_unit_test(test_a_lone_commit_may_be_of_the_largest_size),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
