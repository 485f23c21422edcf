// SPDX-License-Identifier: Apache-2.0
/* Named writes under schedules that the simulator seldom draws. docs/internals/protocol/once.md */
#include "common/prng.h"
#include "sim/faults/replica_plants.h"
#include "tests/abd/once_world.h"
#include "trusted/wire/withdrawal.h"

/* ONCE-3, ONCE-4, ONCE-7 */
static void a_repetition_gives_the_first_answer_and_writes_nothing(void **state)
{
    static const struct {
        enum client_rmw kind;
        const char *answer;
    } cases[] = {
        {0, NULL}, {CLIENT_RMW_INCR, "6"}, {CLIENT_RMW_APPEND, "3"}, {CLIENT_RMW_GET_SET, "5"}};

    (void)state;
    for (size_t i = 0; i < 8; i++) {
        struct world *w = open_with((struct world_options){.n = i < 4 ? 3 : 5}, 0);
        uint32_t first;

        plant_all(w, "k", older, "5");
        first = ask(w, 0, named(cases[i % 4].kind, 0), NOBODY);
        assert_true(world_is(w, first, OK, cases[i % 4].answer));
        set_reachable(w, 0, false);
        (void)world_put(w, 1, "k", "100", 1000);
        run_without(w, 0);
        for (uint8_t node = 1; node < w->n; node++) {
            uint32_t again = ask(w, node, named(cases[i % 4].kind, 1), 0);

            assert_true(world_is(w, again, OK, cases[i % 4].answer));
            assert_int_equal(tag_compare(w->replies[again].tag, w->replies[first].tag), 0);
            assert_true(world_holds(w, node, "k", "100"));
        }
        world_close(w);
    }
}

static void a_no_stays_a_no(void **state)
{
    struct world *w = open_three(0);

    (void)state;
    plant_all(w, "k", older, "5");
    assert_true(world_is(w, ask(w, 1, named(CLIENT_RMW_PUT_NEW, 1), NOBODY), ERR_MISMATCH, "5"));
    (void)world_delete(w, 1, "k", 1000);
    run_without(w, NOBODY);
    assert_true(world_is(w, ask(w, 2, named(CLIENT_RMW_PUT_NEW, 1), NOBODY), ERR_MISMATCH, "5"));
    (void)ask(w, 0, named(CLIENT_RMW_PUT_NEW, 0), NOBODY); /* The first attempt has slept. */
    assert_false(world_holds(w, 0, "k", "77"));
    world_close(w);
}

/* TXN-1 */
static void a_claimed_write_is_told_nothing_of_an_intent(void **state)
{
    const struct client_request first = named(CLIENT_RMW_PUT_NEW, 0);
    const struct client_request again = named(CLIENT_RMW_PUT_NEW, 1);
    const struct txn_step step = {.kind = TXN_PLACE,
                                  .notice = {1, 1, 1, 1, TXN_PATIENCE_MS_MIN},
                                  .proof = 3,
                                  .commit_proof = 5};
    uint8_t room[TXN_PLACE_LEN];
    const struct client_request place = {.op = CLIENT_RMW,
                                         .rmw = CLIENT_RMW_TXN,
                                         .timeout_ms = 1000,
                                         .key = first.key,
                                         .value = txn_step_encode(&step, room)};
    struct world *w = open_three(0);
    uint32_t user;

    (void)state;
    plant_all(w, "k", older, "5");
    user = world_request(w, 0, &first);
    (void)world_request(w, 0, &again);
    world_tick(w, 0, 1);
    set_reachable(w, 0, false);
    assert_true(world_is(w, ask(w, 1, place, 0), OK, NULL));
    run_without(w, NOBODY);
    assert_true(world_is(w, user, ERR_INDETERMINATE, ""));
    world_close(w);
}

/* ONCE-5, ONCE-6 */
static bool is_read_under_two_tags(uint64_t plant)
{
    const struct client_request first = named(0, 0);
    struct world *w = open_three(plant);
    uint32_t get, again;
    uint8_t taker, other;
    struct peer_answer lost;
    bool differ;

    (void)world_request(w, 0, &first);
    taker = world_call(w, 0, 1) != NULL ? 1 : 2;
    other = (uint8_t)(3 - taker);
    world_ask(w, world_call(w, 0, taker), &lost);
    world_up(w, taker, 0, false);
    get = world_get(w, taker, "k", 1000);
    assert_true(world_exchange(w, taker, other)); /* Its write-back is held up from here on. */
    world_plant(w, 0, "k", newer, "rival");
    world_plant(w, other, "k", newer, "rival");
    set_reachable(w, taker, false);
    again = ask(w, other, named(0, 1), taker);
    run_without(w, NOBODY);
    assert_true(world_is(w, again, OK, NULL) && world_is(w, get, OK, "77"));
    differ = tag_compare(w->replies[get].tag, w->replies[again].tag) != 0;
    world_close(w);
    return differ;
}

static void an_attempt_that_was_given_up_is_not_read(void **state)
{
    (void)state;
    assert_false(is_read_under_two_tags(0));
    assert_true(is_read_under_two_tags(ABD_PLANT_NO_FENCE));
}

/* ONCE-20. Replica 1 alone accepts the verdict "refused", and the others then do the write. */
static bool repetitions_disagree(uint64_t plant)
{
    const struct client_request again = named(CLIENT_RMW_INCR, 1);
    struct world *w = open_three(plant);
    bool differ;

    plant_all(w, "k", older, "no number");
    set_reachable(w, 2, false);
    (void)world_request(w, 1, &again);
    for (int round = 0; round < 2; round++) { /* its claim and its read */
        world_tick(w, 1, 1);
        assert_true(world_exchange(w, 1, 0));
    }
    world_tick(w, 1, 1);
    assert_int_equal(world_call(w, 1, 0)->call.ask.kind, PEER_VERDICT);
    set_reachable(w, 2, true);
    set_reachable(w, 1, false);
    plant_all(w, "k", newer, "5");
    assert_true(world_is(w, ask(w, 2, again, 1), OK, "6"));
    set_reachable(w, 1, true);
    differ = !world_is(w, ask(w, 1, again, NOBODY), OK, "6");
    world_close(w);
    return differ;
}

static void only_a_verdict_of_a_majority_is_answered_from_the_note(void **state)
{
    (void)state;
    assert_false(repetitions_disagree(0));
    assert_true(repetitions_disagree(ABD_PLANT_ACCEPTED_IS_DECIDED));
}

/* ONCE-7, ONCE-22. The write lies in the socket of replica 1, which is paused. The withdrawal at
 * replica 2 finds its plan at replica 0, and waits for replica 1 in vain. */
static bool refused_write_happens(uint64_t plant)
{
    struct client_request first = named(CLIENT_RMW_SET, 0), withdrawal = named(CLIENT_RMW_SET, 1);
    struct world *w = open_with((struct world_options){.n = 3}, plant);
    struct world_call delayed;
    struct peer_answer unread;
    uint32_t user;
    bool is_wrong;

    withdrawal.timeout_ms = END_MS - 1000;
    withdrawal.terms.when = CLIENT_IF_VERSION;
    withdrawal.value = (struct bytes){withdrawal_version, sizeof(withdrawal_version)};
    withdrawal.expect_len = sizeof(withdrawal_version);
    plant_all(w, "k", older, "5");
    (void)world_request(w, 0, &first);
    delayed = *world_call(w, 0, 1);
    assert_int_equal(delayed.call.ask.kind, PEER_DIRECT);
    delayed.call.ask.key = first.key;
    delayed.call.ask.value = first.value;
    world_up(w, 2, 1, false);
    user = world_request(w, 2, &withdrawal);
    for (int i = 0; i < 500 && !w->replies[user].have; i++) { /* Replica 0 only answers. */
        world_tick(w, 2, 10000000);
        while (world_exchange(w, 2, 0)) {
            world_tick(w, 2, 1);
        }
    }
    world_ask(w, &delayed, &unread);
    assert_true(w->replies[user].have);
    is_wrong = world_is(w, user, OK, NULL) != world_holds(w, 1, "k", "77");
    world_close(w);
    return is_wrong;
}

static void a_write_that_a_withdrawal_has_refused_never_happens(void **state)
{
    (void)state;
    assert_false(refused_write_happens(0));
    assert_true(refused_write_happens(ABD_PLANT_CLAIM_KEEPS_PROMISES));
}

/* ONCE-22. The multi-put has been answered, and only waits for the third replica. */
static void a_withdrawal_behind_a_finished_multi_put_changes_nothing(void **state)
{
    static const uint8_t body[] = "\x01\0\0\x01\0k\x01\0\0\0c";
    struct client_request first = named(0, 0), withdrawal = named(CLIENT_RMW_SET, 1);
    struct world *w = open_with((struct world_options){.n = 3}, 0);
    uint32_t put, user;

    (void)state;
    first.op = CLIENT_MPUT;
    first.key = (struct bytes){NULL, 0};
    first.value = (struct bytes){body, sizeof(body) - 1};
    withdrawal.terms.when = CLIENT_IF_VERSION;
    withdrawal.value = (struct bytes){withdrawal_version, sizeof(withdrawal_version)};
    withdrawal.expect_len = sizeof(withdrawal_version);
    put = world_request(w, 0, &first);
    for (int i = 0; i < 500 && !w->replies[put].have; i++) {
        world_tick(w, 0, 1000000);
        (void)world_exchange(w, 0, 1);
    }
    assert_true(w->replies[put].have);
    assert_non_null(world_call(w, 0, 2));
    user = ask(w, 0, withdrawal, NOBODY);
    assert_true(w->replies[user].have);
    for (uint8_t node = 0; node < w->n; node++) {
        assert_true(world_holds(w, node, "k", "c"));
    }
    world_close(w);
}

/* ONCE-2, ONCE-8, ONCE-9, ONCE-10, ONCE-11 */
static void what_has_slept_past_its_end_does_nothing(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        const struct client_request r = named(i == 0 ? 0 : CLIENT_RMW_INCR, 0);
        struct world *w = open_three(0);
        uint32_t later;

        plant_all(w, "k", older, "5");
        (void)world_request(w, 0, &r);
        pass_seconds(w, END_MS / 1000 + 2, 0); /* Its OFFER or DIRECT is on its way. */
        world_settle(w);
        pass_seconds(w, 1, NOBODY);
        assert_true(world_is(w, ask(w, 0, r, NOBODY), ERR_TIMEOUT, NULL));
        later = world_rmw(w, 0, CLIENT_RMW_INCR, "k", NULL, "10");
        run_without(w, NOBODY);
        assert_true(world_is(w, later, OK, "15"));
        assert_int_equal(world_counters(w, 0)->notes, 0);
        world_close(w);
    }
}

/* ONCE-10. One peer has the plan, and the others get it three seconds later. */
static void a_slow_attempt_is_not_cut_off(void **state)
{
    struct world *w = open_with((struct world_options){.n = 5}, 0);
    struct client_request r = named(0, 0);
    uint32_t put;

    (void)state;
    r.timeout_ms = 4000;
    world_up(w, 0, 3, false);
    world_up(w, 0, 4, false);
    put = world_request(w, 0, &r);
    assert_true(world_exchange(w, 0, 1) && world_exchange(w, 0, 2) && world_exchange(w, 0, 1));
    pass_seconds(w, 3, 0);
    run_without(w, NOBODY);
    assert_true(world_is(w, put, OK, NULL));
    world_close(w);
}

/* ONCE-8, ONCE-10. Node 1 has accepted what node 2 has promised to refuse; then node 0 dies. */
static void an_abandoned_write_holds_up_no_other_until_its_end(void **state)
{
    const struct client_request first = named(CLIENT_RMW_INCR, 0);
    const struct client_request again = named(CLIENT_RMW_INCR, 1);
    struct client_request other = first;
    struct world *w = open_with((struct world_options){.n = 5}, 0);
    uint32_t user;

    (void)state;
    plant_all(w, "k", older, "5");
    set_reachable(w, 3, false);
    set_reachable(w, 4, false);
    (void)world_request(w, 0, &first);
    assert_true(world_exchange(w, 0, 1) && world_exchange(w, 0, 2) && world_exchange(w, 0, 1));
    (void)world_request(w, 0, &again);
    world_tick(w, 0, 1);
    world_fail(w, world_call(w, 0, 2));
    assert_true(world_exchange(w, 0, 2));
    set_reachable(w, 0, false);
    set_reachable(w, 3, true);
    other.name.lane = 2;
    other.timeout_ms = 3000;
    user = ask(w, 1, other, 0);
    pass_seconds(w, 3, 0);
    assert_true(world_is(w, user, OK, "7"));
    world_close(w);
}

/* ONCE-12. Nodes 0 and 1 have the note; 0 is replaced by 3, and then 1 is away. */
static bool is_counted_twice_by_new_members(uint64_t plant)
{
    struct world *w = open_with((struct world_options){.n = 4}, plant);
    bool twice;

    reconfigure_all(w, 0x7);
    world_up(w, 0, 2, false);
    assert_true(world_is(w, ask(w, 0, named(CLIENT_RMW_INCR, 0), NOBODY), OK, "1"));
    reconfigure_all(w, 0x6);
    copy_notes(w, 1, 3);
    copy_notes(w, 2, 3);
    reconfigure_all(w, 0xe);
    set_reachable(w, 1, false);
    twice = !world_is(w, ask(w, 2, named(CLIENT_RMW_INCR, 1), 1), OK, "1");
    assert_true(world_holds(w, 2, "k", twice ? "2" : "1"));
    world_close(w);
    return twice;
}

static void new_members_know_what_was_done(void **state)
{
    (void)state;
    assert_false(is_counted_twice_by_new_members(0));
    assert_true(is_counted_twice_by_new_members(ABD_PLANT_NOTES_UNCOPIED));
}

static void delete_and_collect(struct world *w)
{
    (void)world_delete(w, 1, "k", 1000);
    pass_seconds(w, 1, NOBODY);
    assert_true(tag_is_zero(world_tag(w, 2, "k")));
}

/* ONCE-13 */
static void a_repetition_does_not_bring_a_collected_key_back(void **state)
{
    struct world *w = open_with((struct world_options){.n = 3, .collect_ns = ROUND}, 0);

    (void)state;
    assert_true(world_is(w, ask(w, 0, named(0, 0), NOBODY), OK, NULL));
    delete_and_collect(w);
    assert_true(world_is(w, ask(w, 2, named(0, 1), NOBODY), OK, NULL));
    assert_true(tag_is_zero(world_tag(w, 2, "k")));
    world_close(w);
}

/* RMW-19 */
static bool versions_rise(uint64_t plant)
{
    struct world *w = open_with((struct world_options){.n = 3, .collect_ns = ROUND}, plant);
    struct tag last = {0};
    bool rise = true;

    for (uint8_t life = 0; life < 5; life++) {
        uint32_t user = life == 2 ? world_put(w, 0, "k", "v", 1000)
                                  : world_rmw(w, life % 3, CLIENT_RMW_PUT_NEW, "k", NULL, "v");

        run_without(w, NOBODY);
        rise = rise && tag_compare_fields(w->replies[user].tag, last) > 0;
        last = w->replies[user].tag;
        delete_and_collect(w);
    }
    world_close(w);
    return rise;
}

static void versions_rise_across_the_lives_of_a_key(void **state)
{
    (void)state;
    assert_true(versions_rise(0));
    assert_false(versions_rise(ABD_PLANT_SAME_LIVES));
}

/* ONCE-1, ONCE-15 */
static void a_lane_has_one_note_and_lanes_are_bounded(void **state)
{
    struct world *w = open_with((struct world_options){.n = 3, .notes_bytes = 1000}, 0);
    struct client_request r = named(0, 0);

    (void)state;
    for (; r.name.number < 50; r.name.number++) {
        assert_true(world_is(w, ask(w, 0, r, NOBODY), OK, NULL));
    }
    for (r.name.lane = 3; world_is(w, ask(w, 0, r, NOBODY), OK, NULL); r.name.lane += 2) {
        assert_true(r.name.lane < 20);
    }
    assert_int_equal(world_counters(w, 0)->notes_full, 1);
    pass_seconds(w, END_MS / 1000 + 3, NOBODY);
    r.name.end_ms += 9000;
    assert_true(world_is(w, ask(w, 0, r, NOBODY), OK, NULL));
    world_close(w);
}

/* A client gives few names to all kinds of writes of two keys, at all coordinators at once. */
static void misused_names_harm_no_replica(void **state)
{
    static const enum client_rmw kinds[] = {0, 0, CLIENT_RMW_INCR, CLIENT_RMW_GET_SET,
                                            CLIENT_RMW_PUT_NEW};
    struct prng p = {.state = 1};

    (void)state;
    for (int run = 0; run < 30; run++) {
        struct world *w = open_three(0);

        for (int i = 0; i < 400; i++) {
            struct client_request r = named(kinds[prng_below(&p, 5)], i % 30 == 0);
            uint8_t node = (uint8_t)prng_below(&p, 3);

            r.key.p = (const uint8_t *)(prng_chance(&p, 1, 4) ? "j" : "k");
            r.name.lane += 2 * (uint64_t)(i / 80);
            r.name.number = (uint16_t)prng_below(&p, 2);
            if (i % 10 == 0) {
                (void)world_request(w, node, &r);
            }
            world_tick(w, node, 20000);
            (void)world_exchange(w, node, (uint8_t)prng_below(&p, 3));
        }
        pass_seconds(w, END_MS / 1000 + 4, NOBODY);
        for (uint8_t node = 0; node < 3; node++) {
            assert_int_equal(world_counters(w, node)->notes, 0);
        }
        world_close(w);
    }
}

/* RMW-14. A long key has a block of its own, which is freed with the operation. */
static void a_repetition_that_times_out_wakes_the_next_on_its_key(void **state)
{
    static const size_t lengths[] = {1, 200};

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct world *w = open_three(0);
        struct client_request r = named(CLIENT_RMW_INCR, 1);
        uint8_t key[200];
        uint32_t first, next;

        r.key = (struct bytes){memset(key, 'k', sizeof(key)), lengths[i]};
        first = world_request(w, 0, &r);
        world_tick(w, 0, 1);
        world_settle(w);
        world_tick(w, 0, 1); /* The new attempt begins, and gets no answer. */
        r.name = (struct write_name){0};
        r.timeout_ms = 4000;
        next = world_request(w, 0, &r);
        world_tick(w, 0, UINT64_C(1100000000));
        assert_true(world_is(w, first, ERR_INDETERMINATE, NULL));
        run_without(w, NOBODY);
        assert_true(w->replies[next].have && w->replies[next].status == OK);
        world_close(w);
    }
}

/* Whether an increment at node 0 ends although no time passes, while node 2 has its promise. */
static bool ends_beside_a_rival(uint32_t claim)
{
    struct world *w = open_three(0);
    const struct client_request r = named(CLIENT_RMW_INCR, claim);
    struct peer_answer promise;

    world_up(w, 2, 1, false);
    (void)world_rmw(w, 2, CLIENT_RMW_INCR, "k", NULL, "1");
    world_ask(w, world_call(w, 2, 0), &promise);
    assert_int_equal(promise.instance, PEER_PROMISED);

    const uint32_t user = world_request(w, 0, &r);

    do {
        world_tick(w, 0, 0);
    } while (world_exchange(w, 0, 1) || world_exchange(w, 0, 2));

    const bool has_ended = w->replies[user].have && w->replies[user].status == OK;

    world_close(w);
    return has_ended;
}

/* RMW-30: a repetition has lost much of its time already. */
static void only_a_first_attempt_yields_to_a_rival(void **state)
{
    (void)state;
    assert_false(ends_beside_a_rival(0));
    assert_true(ends_beside_a_rival(1));
}

/* Opens lanes until one is refused, and returns how many were taken. */
static unsigned fill_with_lanes(struct world *w, uint64_t first_lane, uint16_t number)
{
    struct client_request r = named(0, 0);
    unsigned n = 0;

    r.name.number = number;
    for (r.name.lane = first_lane; world_is(w, ask(w, 0, r, NOBODY), OK, NULL); r.name.lane += 2) {
        n++;
        assert_true(n < 50);
    }
    return n;
}

static unsigned count_ordinary_lanes(bool after_write_ids, uint64_t plant)
{
    struct world *w = open_with((struct world_options){.n = 3, .notes_bytes = 1000}, plant);

    if (after_write_ids) { /* A name with the number 0 is a write id. */
        assert_int_not_equal(fill_with_lanes(w, 1001, 0), 0);
    }

    const unsigned n = fill_with_lanes(w, 1, 1);

    world_close(w);
    return n;
}

static void write_ids_leave_room_for_other_writes(void **state)
{
    const unsigned alone = count_ordinary_lanes(false, 0);

    (void)state;
    assert_int_equal(count_ordinary_lanes(true, 0), alone);
    assert_in_range(count_ordinary_lanes(true, ABD_PLANT_IDS_SHARE_POOL), 0, alone - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repetition_gives_the_first_answer_and_writes_nothing),
        cmocka_unit_test(misused_names_harm_no_replica),
        cmocka_unit_test(only_a_first_attempt_yields_to_a_rival),
        cmocka_unit_test(a_no_stays_a_no),
        cmocka_unit_test(a_claimed_write_is_told_nothing_of_an_intent),
        cmocka_unit_test(an_attempt_that_was_given_up_is_not_read),
        cmocka_unit_test(only_a_verdict_of_a_majority_is_answered_from_the_note),
        cmocka_unit_test(what_has_slept_past_its_end_does_nothing),
        cmocka_unit_test(a_slow_attempt_is_not_cut_off),
        cmocka_unit_test(an_abandoned_write_holds_up_no_other_until_its_end),
        cmocka_unit_test(new_members_know_what_was_done),
        cmocka_unit_test(a_repetition_does_not_bring_a_collected_key_back),
        cmocka_unit_test(versions_rise_across_the_lives_of_a_key),
        cmocka_unit_test(a_write_that_a_withdrawal_has_refused_never_happens),
        cmocka_unit_test(a_withdrawal_behind_a_finished_multi_put_changes_nothing),
        cmocka_unit_test(a_lane_has_one_note_and_lanes_are_bounded),
        cmocka_unit_test(write_ids_leave_room_for_other_writes),
        cmocka_unit_test(a_repetition_that_times_out_wakes_the_next_on_its_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
