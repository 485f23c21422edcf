// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_GATEWAY_FORWARD_PAIR_H
#define TESTS_GATEWAY_FORWARD_PAIR_H

/* Two engines and a relay without faults. `rig` of talk.h forwards the keys `a` and `b` to
 * `executor`. Each engine has a store of its own, so a reply shows where its command has run. */

#include "gateway/engine/contention.h"
#include "gateway/forward/internal.h"
#include "tests/gateway/talk.h"

enum { RELAY_CALLS_MAX = 256, RELAY_NODE = 1 };

static struct rig *executor;
static struct session *there; /* a connection of the executor */

static struct {
    size_t n;
    struct relayed {
        struct user *from;
        struct relay_call *call;
        struct bytes request;
    } calls[RELAY_CALLS_MAX];
} relay;

static void relay_view(struct user *u, struct relay_view *ret)
{
    (void)u;
    *ret = (struct relay_view){.able = 1, .near = 1, .nodes = {RELAY_NODE}};
}

static enum err relay_take(struct user *u, uint32_t place, struct bytes request,
                           struct relay_call *call)
{
    assert_true(place == 0 && relay.n < RELAY_CALLS_MAX);
    relay.calls[relay.n++] = (struct relayed){u, call, request};
    return OK;
}

static void relay_cancel(struct user *u, struct relay_call *call)
{
    size_t i = 0;

    (void)u;
    while (relay.calls[i].call != call) {
        i++;
    }
    memmove(relay.calls + i, relay.calls + i + 1, (--relay.n - i) * sizeof(relay.calls[0]));
}

/* Answers the oldest call. */
static void relay_serve(void)
{
    const struct relayed r = relay.calls[0];
    uint8_t room[TUNNEL_ANSWER_MAX];
    struct writer answer = {.to = {room, sizeof(room)}};
    struct tunnel_request m;

    relay_cancel(r.from, r.call);
    assert_int_equal(tunnel_request_decode(r.request, &m), OK);
    if (m.op == TUNNEL_FIND) {
        pool_member_put(&answer, executor->user.forwarding->pool.self);
        put_u8(&answer, 0);
    } else if (m.op != TUNNEL_CLOSE) {
        forwarding_receive(r.from == &rig->user ? &executor->user : &rig->user, 0, r.request);
    }
    relay_call_end(r.call, OK, (struct bytes){room, answer.len});
}

/* Relays all messages, but answers no request to a store. */
static void relay_all(void)
{
    do {
        while (relay.n > 0) {
            relay_serve();
        }
        rig_advance(rig);
        rig_advance(executor);
    } while (relay.n > 0);
}

/* The same, while the executor's store answers. */
static void run_executor(void)
{
    for (relay_all(); rig_asks(executor) > 0; relay_all()) {
        rig_answer(executor, AVO_OK);
    }
}

static void share(const char *key)
{
    contention_note_key(&rig->engine, &rig->user, word_of(key));
}

static int set_up_pair(void **state)
{
    static struct relay_driver driver = {
        .view = relay_view, .call = relay_take, .cancel = relay_cancel};

    rig_add_ledgers(&driver);
    (void)set_up(state);
    session_vouch(other, &rig->user, &rig->user.copied.access);
    executor = rig_new();
    there = &executor->sessions[0];
    session_vouch(there, &executor->user, &executor->user.copied.access);
    executor->engine.secret[0] = 1;
    rig->engine.relay_driver = executor->engine.relay_driver = &driver;
    /* A slot holds replies. */
    rig->user.value_max = executor->user.value_max = 2 * (size_t)RIG_VALUE_MAX;
    rig->user.may_forward = executor->user.may_forward = true;
    rig_pass_time(rig, 1000);
    rig_pass_time(executor, 1000);
    contention_note_key(&executor->engine, &executor->user, word_of("a"));
    share("a");
    share("b");
    relay_all();
    say(me, "del a"); /* The first step on a shared key creates the ledger. */
    rig_answer_all(rig);
    run_executor();
    HEARS(me, ":0");
    return 0;
}

static int tear_down_pair(void **state)
{
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_stop(&rig->sessions[i]);
        session_wake(&rig->sessions[i]);
    }
    run_executor();
    rig_free(executor);
    return tear_down(state);
}

#endif
