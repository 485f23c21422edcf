// SPDX-License-Identifier: Apache-2.0
/* Commands that wait for slots, memory or fibers. GW-21, GW-53, GW-54 */
#include "gateway/engine/admission.h"
#include "tests/gateway/talk.h"

static void log_in_all(void)
{
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        TALK(&rig->sessions[i], "auth secret", "+OK");
    }
}

static void give_slots(size_t n)
{
    rig->user.slots_free = n;
    rig_advance(rig);
}

TEST(connections_get_slots_in_the_order_in_which_they_came)
{
    log_in_all();
    give_slots(0);
    say(other + 1, "incr n");
    say(me, "incr n;incr n");
    say(other, "incr n");
    assert_int_equal(rig->engine.counters.waiting_for_slots, 3);
    TALK(other + 2, "ping", "+PONG");
    give_slots(1);
    HEARS(other + 1, ":1");
    HEARS(me, "");
    give_slots(1);
    HEARS(me, ":2 :3");
    give_slots(1);
    HEARS(other, ":4");
    give_slots(SIZE_MAX);
}

TEST(time_in_the_queue_is_no_silence_of_the_replicas)
{
    give_slots(0);
    say(me, "incr n");
    rig_pass_time(rig, gateway_defaults.queue_timeout_ms - 1);
    HEARS(me, "");
    give_slots(SIZE_MAX);
    HEARS(me, ":1");
}

TEST(after_the_queue_timeout_nothing_of_a_pipeline_runs)
{
    give_slots(0);
    say(me, "incr n;incr m");
    rig_pass_time(rig, gateway_defaults.queue_timeout_ms + 1);
    give_slots(0);
    HEARS(me, "-OVERLOADED -UNAVAILABLE");
    give_slots(SIZE_MAX);
    TALK(me, "exists n m", ":0");
}

/* The batch of the first two commands is split after the third has reached the queue timeout. */
TEST(a_repeated_command_is_overloaded_like_the_one_behind_it)
{
    rig->user.habits.pipeline = PIPELINE_PER_KEY;
    give_slots(1);
    say(me, "incr a;incr a;incr b");
    rig_pass_time(rig, gateway_defaults.queue_timeout_ms + 1);
    give_slots(0);
    rig_answer(rig, AVO_OK);
    rig_answer(rig, AVO_NO_MEMORY);
    give_slots(SIZE_MAX);
    HEARS(me, "-OVERLOADED -OVERLOADED -OVERLOADED");
    TALK(me, "exists a b", ":0");
}

TEST(behind_a_silent_cluster_the_queue_ends_within_the_timeout)
{
    give_slots(0);
    say(me, "incr n");
    rig->user.is_store_silent = true;
    rig_pass_time(rig, rig->user.habits.timeout_ms + 1);
    give_slots(0);
    HEARS(me, "-CLUSTERDOWN");
}

TEST(a_command_that_keeps_failing_beside_slow_ones_ends)
{
    say(me, "incr n");
    for (int i = 0; i < 10 && rig_asks(rig) > 0; i++) {
        rig_answer(rig, AVO_BUSY);
    }
    HEARS(me, "-OVERLOADED");
}

/* The rig answers the newest request first, so the scripts go on waiting for their keys. */
TEST(scripts_that_wait_leave_a_fiber_to_other_commands)
{
    rig->engine.fibers_max = RIG_SESSIONS - 1;
    log_in_all();
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        char text[80];

        (void)snprintf(text, sizeof(text), "eval return(redis.call('incr','key%zu')) 0", i);
        say(&rig->sessions[i], text);
    }
    say(me, "hset h f v");
    for (int i = 0; i < 3; i++) { /* its read, its write and its commit */
        rig_answer(rig, AVO_OK);
    }
    assert_true(bytes_equal(buffer_bytes(&me->output), word_of(":1\r\n")));
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        HEARS(&rig->sessions[i], ":1");
    }
}

static unsigned loans_ended;

static void end_loan(struct user *, void *)
{
    loans_ended++;
}

static bool borrows(const char *commands, size_t bytes)
{
    say(me, commands);
    return ask_offer_loan(STAILQ_FIRST(&rig->user.asks), &(struct loan){rig, bytes, end_loan});
}

TEST(only_readers_borrow_their_values_and_only_so_many) /* GW-67 */
{
    rig->user.stages_commits = rig->user.reads_atomically = true;
    TALK(me, "set a 1;set b 2", "+OK +OK");
    assert_true(borrows("get a;get b", 100));
    HEARS(me, "$1 1 $1 2");
    assert_false(borrows("get a;get b", rig->engine.memory_max / 16));
    HEARS(me, "$1 1 $1 2");
    assert_false(borrows("setrange a 0 3", 100));
    HEARS(me, ":1");
    assert_int_equal(loans_ended, 1);
    assert_int_equal(rig->engine.borrowed_bytes, 0);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(connections_get_slots_in_the_order_in_which_they_came),
        CASE(time_in_the_queue_is_no_silence_of_the_replicas),
        CASE(after_the_queue_timeout_nothing_of_a_pipeline_runs),
        CASE(a_repeated_command_is_overloaded_like_the_one_behind_it),
        CASE(behind_a_silent_cluster_the_queue_ends_within_the_timeout),
        CASE(a_command_that_keeps_failing_beside_slow_ones_ends),
        CASE(scripts_that_wait_leave_a_fiber_to_other_commands),
        CASE(only_readers_borrow_their_values_and_only_so_many),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
