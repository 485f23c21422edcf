// SPDX-License-Identifier: Apache-2.0
#include "tests/rpc/link.h"

#include <stdlib.h>
#include <string.h>

enum { QUEUE = 4096, VALUE = 1 << 20, TURN_NS = 5000 };

struct packet {
    uint64_t at_ns;   /* when it arrives */
    uint64_t segment; /* of the TCP flow, from 1; 0: a datagram */
    size_t n;
    uint8_t bytes[DATAGRAM_DEFAULT];
};

static uint8_t body[VALUE];

/* NULL: it is lost. */
static struct packet *put(struct net *n, struct wire *w, size_t len)
{
    uint64_t now = n->p.now_ns;
    uint64_t start = w->free_ns > now ? w->free_ns : now;

    w->sent++;
    if (start - now > w->depth_ns || w->tail - w->head == QUEUE || len > w->mtu ||
        prng_chance(&n->prng, w->loss, 1000)) {
        w->dropped++;
        return NULL;
    }
    w->queued_top_ns = start - now > w->queued_top_ns ? start - now : w->queued_top_ns;
    w->free_ns = start + len * UINT64_C(1000000000) / w->rate;

    uint64_t at_ns = w->free_ns + w->delay_ns;
    uint32_t i = w->tail;

    if (w->jitter_ns != 0) {
        at_ns += prng_below(&n->prng, w->jitter_ns);
        for (; i != w->head && w->queue[(i - 1) % QUEUE].at_ns > at_ns; i--) {
            w->queue[i % QUEUE] = w->queue[(i - 1) % QUEUE];
        }
    }

    struct packet *p = &w->queue[i % QUEUE];

    p->at_ns = at_ns;
    p->segment = 0;
    p->n = len;
    w->tail++;
    return p;
}

static void put_segment(struct net *n, struct wire *w, uint64_t segment, size_t len)
{
    struct packet *p = put(n, w, len);

    if (p != NULL) {
        p->segment = segment;
    }
}

static void tcp_acked(struct tcp_flow *t, uint64_t segment, uint64_t now_ns)
{
    bool has_gap = segment != t->acked + 1;
    double s = (double)(now_ns - t->lost_ns) / 1e9 - t->k, target;

    t->acked = segment;
    t->bytes += DATAGRAM_DEFAULT;
    if (segment <= t->recovered) {
        return;
    }
    if (has_gap) {
        t->before_loss = t->window;
        t->reno = t->window = t->window > 6 ? t->window * 0.7 : 4;
        t->k = 0;
        while (t->k * t->k * t->k < t->before_loss * 0.75) {
            t->k += 0.01;
        }
        t->lost_ns = now_ns;
        t->recovered = t->next;
    } else if (t->before_loss == 0) {
        t->window += 1;
    } else {
        target = t->before_loss + 0.4 * s * s * s;
        t->reno += (t->reno < t->before_loss ? 0.53 : 1) / t->window;
        t->window += target > t->window ? (target - t->window) / t->window : 0;
        t->window = t->reno > t->window ? t->reno : t->window;
    }
}

static void send_all(struct net *n, struct end *from, struct wire *w)
{
    uint8_t d[DATAGRAM_MAX];
    size_t len;

    while (pair_take(&n->p, from, d, &len)) {
        struct packet *p = put(n, w, len);

        if (p != NULL) {
            memcpy(p->bytes, d, len);
        }
    }
}

struct rpc_call net_ask(struct net *n)
{
    struct rpc_question q = {.cookie = n->p.now_ns, .value = {.p = body, .n = n->ask_n}};
    struct rpc_call call;

    assert_int_equal(rpc_call(n->p.a.rpc, n->p.now_ns, n->p.a.index, &q, &call), OK);
    n->in_flight++;
    return call;
}

static void take(struct net *n, struct end *e)
{
    struct rpc_event event;
    struct mbytes to;

    while (rpc_next(e->rpc, &event)) {
        if (event.kind == RPC_EVENT_DOWN || event.kind == RPC_EVENT_UP) {
            continue;
        }
        assert_true(event.body.n != 0 && memcmp(event.body.p, body, event.body.n) == 0);
        n->bytes += event.body.n;
        if (event.kind == RPC_EVENT_REQUEST) {
            assert_int_equal(rpc_reply_begin(e->rpc, event.request, n->answer_n, &to), OK);
            memcpy(to.p, body, n->answer_n);
            rpc_reply_send(e->rpc, event.request, n->answer_n);
        } else {
            n->done++;
            n->in_flight--;
            n->took_ns = n->p.now_ns - event.cookie;
        }
    }
}

static uint64_t next_arrival(const struct wire *w)
{
    return w->head == w->tail ? UINT64_MAX : w->queue[w->head % QUEUE].at_ns;
}

static void deliver(struct net *n, struct wire *w, struct end *to)
{
    while (next_arrival(w) <= n->p.now_ns) {
        const struct packet *p = &w->queue[w->head++ % QUEUE];

        if (p->segment == 0) {
            assert_int_equal(pair_give(&n->p, to, p->bytes, p->n), OK);
            take(n, to);
        } else if (w == &n->ab) {
            put_segment(n, &n->ba, p->segment, 40);
        } else {
            tcp_acked(&n->tcp, p->segment, n->p.now_ns);
        }
    }
    if (rpc_deadline(to->rpc) <= n->p.now_ns) {
        rpc_tick(to->rpc, n->p.now_ns);
        take(n, to);
    }
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Sends what is ready, and goes on to the next arrival or timer. */
static void step(struct net *n, uint64_t end_ns)
{
    send_all(n, &n->p.a, &n->ab);
    send_all(n, &n->p.b, &n->ba);
    while (n->tcp.is_on && (double)(n->tcp.next - n->tcp.acked) < n->tcp.window) {
        put_segment(n, &n->ab, ++n->tcp.next, DATAGRAM_DEFAULT);
    }
    end_ns = least(end_ns, least(next_arrival(&n->ab), next_arrival(&n->ba)));
    end_ns = least(end_ns, least(rpc_deadline(n->p.a.rpc), rpc_deadline(n->p.b.rpc)));
    n->p.now_ns = end_ns > n->p.now_ns + TURN_NS ? end_ns : n->p.now_ns + TURN_NS;
    deliver(n, &n->ab, &n->p.b);
    deliver(n, &n->ba, &n->p.a);
}

void net_run(struct net *n, uint32_t depth, uint64_t ns)
{
    for (uint64_t end_ns = n->p.now_ns + ns; n->p.now_ns < end_ns; step(n, end_ns)) {
        while (n->in_flight < depth) {
            (void)net_ask(n);
        }
    }
}

void net_wait(struct net *n, uint32_t left)
{
    for (uint64_t end_ns = n->p.now_ns + 60000 * MS; n->in_flight > left; step(n, end_ns)) {
        assert_true(n->p.now_ns < end_ns);
    }
}

uint64_t net_call(struct net *n)
{
    (void)net_ask(n);
    net_wait(n, n->in_flight - 1);
    return n->took_ns;
}

struct rpc_session_info net_info(const struct end *e)
{
    struct rpc_session_info info;

    assert_true(rpc_session_info(e->rpc, &(uint32_t){0}, &info));
    return info;
}

struct net *net_open(const struct net_options *o)
{
    struct net *n = calloc(1, sizeof(*n));
    struct pair_options pair = o->pair;

    assert_non_null(n);
    pair.slots = RPC_SLOTS_PEER;
    pair.replay_bits = REPLAY_BITS_PEER;
    pair_start(&n->p, &pair);
    n->ab = n->ba = (struct wire){.rate = o->rate,
                                  .delay_ns = o->rtt_ns / 2,
                                  .depth_ns = o->depth_ns,
                                  .mtu = DATAGRAM_DEFAULT};
    n->ab.queue = calloc(QUEUE, sizeof(struct packet));
    n->ba.queue = calloc(QUEUE, sizeof(struct packet));
    assert_true(n->ab.queue != NULL && n->ba.queue != NULL);
    n->ask_n = o->ask_n;
    n->answer_n = o->answer_n;
    n->tcp.window = 10;
    for (uint32_t i = 0; i < VALUE; i++) {
        body[i] = (uint8_t)(i * 2654435761U >> 24);
    }
    return n;
}

void net_close(struct net *n)
{
    rpc_session_close(n->p.a.rpc, n->p.a.index, false);
    rpc_session_close(n->p.b.rpc, n->p.b.index, false);
    free(n->ab.queue);
    free(n->ba.queue);
    while (rpc_next(n->p.a.rpc, &(struct rpc_event){0})) {
    }
    assert_int_equal(heap_used(n->p.a.heap), n->p.a.heap_at_start);
    pair_stop(&n->p);
    free(n);
}
