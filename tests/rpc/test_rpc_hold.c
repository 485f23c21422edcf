// SPDX-License-Identifier: Apache-2.0
/* RPC-33: held messages leave only when their ticket is released, whatever the peer sends. */
#include "tests/rpc/pair.h"

#include "trusted/wire/rpc_wire.h"

static struct pair p;

static int start(void **state)
{
    (void)state;
    pair_start(&p, &(struct pair_options){0});
    return 0;
}

static int stop(void **state)
{
    (void)state;
    pair_stop(&p);
    return 0;
}

static struct rpc_call ask_and_hold_answer(uint64_t cookie, uint32_t ticket, size_t answer_len)
{
    const struct rpc_call call = pair_ask(&p, &p.a, cookie);
    const struct rpc_event e = pair_carry_event(&p, &p.a, &p.b, RPC_EVENT_REQUEST);

    rpc_hold(p.b.rpc, ticket);
    pair_answer(&p.b, e.request, answer_len, 'x');
    return call;
}

/* Returns the cookies of the answers that arrive, as a set of bits. */
static uint64_t take_answers(void)
{
    uint8_t datagram[DATAGRAM_MAX];
    uint64_t cookies = 0;

    for (size_t n; pair_take(&p, &p.b, datagram, &n);) {
        assert_int_equal(pair_give(&p, &p.a, datagram, n), OK);
        for (struct rpc_event e; rpc_next(p.a.rpc, &e);) {
            assert_int_equal(e.kind, RPC_EVENT_RESPONSE);
            cookies |= e.cookie;
        }
    }
    return cookies;
}

static void answers_leave_by_ticket_also_when_it_wraps(void **state)
{
    (void)state;
    (void)ask_and_hold_answer(1, 1, 10);
    (void)ask_and_hold_answer(2, UINT32_MAX, 5000);
    (void)ask_and_hold_answer(4, 0, 100);
    assert_int_equal(take_answers(), 4);
    rpc_release(p.b.rpc, p.now_ns, UINT32_MAX);
    assert_int_equal(take_answers(), 2);
    assert_true(rpc_has_held(p.b.rpc));
    rpc_release(p.b.rpc, p.now_ns, 1);
    assert_int_equal(take_answers(), 1);
    assert_false(rpc_has_held(p.b.rpc));
}

static void repetitions_get_no_held_answer_and_become_rare(void **state)
{
    const uint64_t end_ns = p.now_ns + 2000 * MS;

    (void)state;
    pair_one_round_trip(&p, 8);
    (void)ask_and_hold_answer(1, 1, 10);
    while (p.now_ns < end_ns) {
        pair_tick_when_due(&p, &p.a);
        (void)pair_carry_quiet(&p, &p.a, &p.b);
        assert_int_equal(take_answers(), 0);
    }
    assert_in_range(rpc_counters(p.a.rpc)->retransmits, 60, 135);
    rpc_release(p.b.rpc, p.now_ns, 1);
    assert_int_equal(take_answers(), 1);
}

static void a_reused_slot_waits_for_its_new_ticket(void **state)
{
    const struct rpc_call first = ask_and_hold_answer(1, 1, 5000);

    (void)state;
    rpc_cancel(p.a.rpc, &first);
    assert_int_equal(ask_and_hold_answer(2, 3, 10).slot, first.slot);
    rpc_release(p.b.rpc, p.now_ns, 1);
    assert_int_equal(take_answers(), 0);
    rpc_release(p.b.rpc, p.now_ns, 3);
    assert_int_equal(take_answers(), 2);
}

static void a_held_request_cannot_be_answered(void **state)
{
    uint8_t frames[64];
    struct writer w = {.to = {frames, sizeof(frames)}};
    struct rpc_call call, cancelled;

    (void)state;
    rpc_hold(p.a.rpc, 1);
    cancelled = pair_ask(&p, &p.a, 1);
    call = pair_ask(&p, &p.a, 2);
    rpc_cancel(p.a.rpc, &cancelled);
    put_rpc_message(&w, RPC_FRAME_RESPONSE, call.slot, call.seq, 0);
    assert_int_equal(pair_inject(&p, &p.a, 0, (struct bytes){frames, w.len}), OK);
    pair_quiet(&p.a);
    assert_int_equal(pair_lose(&p, &p.a), 0);
    rpc_release(p.a.rpc, p.now_ns, 1);
    assert_int_equal(pair_carry_event(&p, &p.a, &p.b, RPC_EVENT_REQUEST).request.slot, call.slot);
    pair_quiet(&p.b);
}

static void a_closed_session_drops_what_it_holds(void **state)
{
    (void)state;
    (void)ask_and_hold_answer(1, 1, 5000);
    (void)pair_ask(&p, &p.b, 2);
    rpc_session_close(p.b.rpc, p.b.index, false);
    assert_int_equal(pair_expect(&p.b, RPC_EVENT_FAILED).cookie, 2);
    pair_quiet(&p.b);
    assert_false(rpc_has_held(p.b.rpc));
    assert_int_equal(heap_used(p.b.heap), p.b.heap_at_start);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(answers_leave_by_ticket_also_when_it_wraps, start, stop),
        cmocka_unit_test_setup_teardown(repetitions_get_no_held_answer_and_become_rare, start,
                                        stop),
        cmocka_unit_test_setup_teardown(a_reused_slot_waits_for_its_new_ticket, start, stop),
        cmocka_unit_test_setup_teardown(a_held_request_cannot_be_answered, start, stop),
        cmocka_unit_test_setup_teardown(a_closed_session_drops_what_it_holds, start, stop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
