// SPDX-License-Identifier: Apache-2.0
/* Counters near their ends: sequence numbers wrap (RPC-12), packet numbers do not (RPC-4). */
#include "tests/rpc/pair.h"
#include "trusted/rpc/rpc_internal.h"

#include <stdcountof.h>

enum { AROUND = 4, LONG = 20000 };

static uint8_t datagram[DATAGRAM_MAX];
static uint8_t body[LONG];

static struct rpc_session *session_of(const struct end *e)
{
    return e->rpc->sessions[index_slot(e->index)];
}

/* Both ends have had so many calls in slot 0. */
static void jump(struct pair *p, uint32_t seq)
{
    ask_at(session_of(&p->a), 0)->seq = seq;
    answer_at(session_of(&p->b), 0)->seq = seq;
}

/* Moves everything until nothing is ready; answers with as much as was asked. Returns requests. */
static int settle(struct pair *p, uint64_t cookie)
{
    struct rpc_event e;
    bool is_answered = false;
    int asked = 0;
    size_t n;

    for (;;) {
        struct end *to = &p->b;

        if (!pair_take(p, &p->a, datagram, &n)) {
            to = &p->a;
            if (!pair_take(p, &p->b, datagram, &n)) {
                assert_true(is_answered);
                return asked;
            }
        }
        assert_int_equal(pair_give(p, to, datagram, n), OK);
        while (rpc_next(to->rpc, &e)) {
            if (e.kind == RPC_EVENT_REQUEST) {
                asked++;
                pair_answer(to, e.request, e.body.n, (uint8_t)cookie);
            } else {
                assert_int_equal(e.kind, RPC_EVENT_RESPONSE);
                assert_true(e.cookie == cookie && e.body.p[0] == (uint8_t)cookie);
                is_answered = true;
            }
        }
    }
}

/* Every call is executed once, though its datagrams are lost and sent again, and late copies of the
 * calls before it come in between. */
static void sequence_numbers_wrap(void **state)
{
    const size_t sizes[] = {40, 1000, LONG};
    struct pair p;
    uint64_t cookie = 1;

    (void)state;
    for (size_t i = 0; i < countof(sizes); i++) {
        pair_start(&p, &(struct pair_options){0});
        pair_one_round_trip(&p, cookie);
        jump(&p, UINT32_MAX - AROUND);
        for (int k = 0; k < 2 * AROUND; k++) {
            struct rpc_question q = {.cookie = ++cookie, .value = {body, sizes[i]}};
            struct rpc_call cancelled, call;

            assert_int_equal(rpc_call(p.a.rpc, p.now_ns, p.a.index, &q, &cancelled), OK);
            (void)pair_lose(&p, &p.a);
            rpc_cancel(p.a.rpc, &cancelled);
            assert_int_equal(rpc_call(p.a.rpc, p.now_ns, p.a.index, &q, &call), OK);
            assert_int_equal(call.slot, 0);
            assert_int_equal(call.seq, cancelled.seq + 1);
            (void)pair_lose(&p, &p.a);
            pair_tick_when_due(&p, &p.a);
            assert_int_equal(settle(&p, cookie), 1);
        }
        assert_int_equal(rpc_counters(p.b.rpc)->frames_refused, 0);
        pair_stop(&p);
    }
}

/* The session ends and says so; its owner opens another, with other keys. */
static void packet_numbers_do_not(void **state)
{
    struct rpc_session *s;
    struct pair p;

    (void)state;
    pair_start(&p, &(struct pair_options){0});
    pair_one_round_trip(&p, 1);
    s = session_of(&p.a);
    s->keys->send_number = s->keys->send_first = RPC_NUMBER_MAX - 1;
    pair_one_round_trip(&p, 2);
    (void)pair_ask(&p, &p.a, 3);
    assert_int_equal(pair_lose(&p, &p.a), 0);
    (void)pair_expect(&p.a, RPC_EVENT_CLOSED);
    pair_stop(&p);
}

/* The other end never answers under the next key: RPC-10. */
static void no_key_seals_for_ever(void **state)
{
    struct rpc_session *s;
    struct pair p;

    (void)state;
    pair_start(&p, &(struct pair_options){0});
    pair_one_round_trip(&p, 1);
    s = session_of(&p.a);
    s->keys->leads = false;
    s->keys->send_number = RPC_KEY_PACKETS_MAX - 1;
    pair_one_round_trip(&p, 2);
    (void)pair_ask(&p, &p.a, 3);
    assert_int_equal(pair_lose(&p, &p.a), 0);
    (void)pair_expect(&p.a, RPC_EVENT_CLOSED);
    pair_stop(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sequence_numbers_wrap),
        cmocka_unit_test(packet_numbers_do_not),
        cmocka_unit_test(no_key_seals_for_ever),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
