// SPDX-License-Identifier: Apache-2.0
/* FWD-10 and FWD-11: a forwarded command behaves as it would at its own gateway. */
#include "gateway/engine/blocking/blocking.h"
#include "tests/gateway/forward_pair.h"

static void say_there(const char *text)
{
    say(there, text);
    run_executor();
    buffer_clear(&there->output);
}

#define FORWARD(s, text, replies)                                                                  \
    do {                                                                                           \
        say(s, text);                                                                              \
        run_executor();                                                                            \
        HEARS(s, replies);                                                                         \
    } while (0)

TEST(a_step_keeps_its_database_and_protocol)
{
    say_there("hset a f there;select 1;set a one");
    FORWARD(me, "multi;select 1;get a;select 0;publish c m;hgetall a;exec",
            "+OK +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED *5 +OK $3 one +OK :0 *2 $1 f $5 there");
    me->resp3 = true;
    FORWARD(me, "client reply skip;hset a f new;hgetall a", "%1 $1 f $3 new");
}

/* The sender's clients could neither see that script nor kill it. */
TEST(a_busy_script_at_the_executor_refuses_no_forwarded_command)
{
    rig_put(rig, "a", "5");
    executor->user.copied.busy_n = 1;
    FORWARD(me, "incr a;multi;incr a;exec", ":6 +OK +QUEUED *1 :7");
    executor->user.copied.busy_n = 0;
}

TEST(a_wrong_clock_at_the_executor_ends_no_key_early)
{
    rig_put(rig, "a", "5");
    rig_put(executor, "a", "5");
    executor->engine.unix_us += INT64_C(3600000000);
    FORWARD(me, "expireat a 1800000600;get a", ":1 $1 5");
}

/* The value shows that the commands have run at the executor, and were not returned. */
TEST(a_forwarded_command_has_the_clock_of_its_own_gateway)
{
    const long long date_ms = rig->engine.unix_us / 1000 + 600000;
    char commands[128], replies[128];

    rig_put(executor, "a", "there");
    executor->engine.unix_us -= INT64_C(3600000000);
    (void)snprintf(commands, sizeof(commands),
                   "multi;pexpireat a %lld;ttl a;pexpiretime a;get a;exec", date_ms);
    (void)snprintf(replies, sizeof(replies),
                   "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 :1 :600 :%lld $5 there", date_ms);
    FORWARD(me, commands, replies);
}

TEST(a_change_of_the_executors_rights_refuses_no_forwarded_command)
{
    rig_put(rig, "a", "5");
    say(me, "incr a");
    relay_all();
    assert_int_equal(access_add(&executor->user.copied.access, "read,write:a"), OK);
    say(me, "get b");
    rig->engine.shared_until_ms = 0; /* What is returned stays here. */
    run_executor();
    HEARS(me, ":6 $-1");
}

/* Users of one pool have the same rights, but each has its own settings. */
TEST(a_read_of_several_keys_stays_atomic_at_an_executor_that_divides_its_own)
{
    const uint64_t commits = executor->commits;

    executor->user.habits.one_by_one = true;
    rig_put(executor, "a", "1");
    FORWARD(me, "mget a b", "*2 $1 1 $-1");
    assert_int_equal(executor->commits, commits + 1);
}

/* PUB-10: an application that writes on one connection must not find the old value in the cache of
 * another. */
TEST(a_forwarded_write_invalidates_the_caches_of_its_gateway_with_its_reply)
{
    other->resp3 = true;
    TALK(other, "client tracking on;get a", "+OK _");
    FORWARD(me, "get a", "$-1");
    HEARS(other, "");
    FORWARD(me, "set a 1", "+OK");
    HEARS(other, ">2 $10 invalidate *1 $1 a");
}

/* Whether `me` sends this write to the executor. */
static bool is_forwarded(const char *text)
{
    say(me, text);
    const bool is = me->forwarded != nullptr;

    rig_answer_all(rig);
    run_executor();
    buffer_clear(&me->output);
    return is;
}

/* FWD-1 */
TEST(a_multi_does_not_drag_its_private_keys_along)
{
    for (int i = 0; i < 3; i++) {
        assert_true(is_forwarded("multi;sadd mine m;incr a;sadd both m;exec"));
        say_there("incr a;sadd both m");
    }
    assert_true(is_forwarded("sadd both m"));
    assert_false(is_forwarded("sadd mine m"));
}

TEST(a_job_that_another_gateway_takes_over_is_not_shared)
{
    assert_true(is_forwarded("multi;hset job state new;incr a;exec"));
    say_there("hset job state done;hset job result 1");
    assert_true(is_forwarded("multi;hget job result;incr a;exec"));
    assert_false(is_forwarded("del job"));
}

/* Leaves a BRPOP of `me` that has waited here, and whose next attempt is on its way. */
static void forward_a_waiter(void)
{
    TALK(me, "brpop q 0", "");
    share("q");
    rig_put(rig, "q", "wakes it");
    rig_answer_all(rig);
    assert_int_equal(me->barrier->state, CALL_FORWARDED);
}

/* BLK-7 */
TEST(a_waiter_outlasts_a_failure_at_the_executor)
{
    forward_a_waiter();
    relay_all();
    rig_answer(executor, AVO_UNAVAILABLE);
    run_executor();
    HEARS(me, "");
    assert_true(session_is_blocked(me));
}

TEST(a_waiter_outlasts_a_key_of_another_kind_at_the_executor)
{
    rig_put(executor, "q", "a string");
    forward_a_waiter();
    run_executor();
    HEARS(me, "");
    assert_true(session_is_blocked(me));
}

/* BLK-4. The waiter joins the batch of a push, which fails before its turn. The push then runs at
 * the executor, and is freed before the waiter is evaluated. Only a sanitizer sees a fault here. */
TEST(a_waiter_forgets_the_step_that_has_invited_it_to_a_failed_batch)
{
    TALK(me, "brpop p q 0", "");
    say(other, "rpush q x");
    rig_answer(rig, AVO_OK);
    assert_int_equal(me->barrier->state, CALL_BATCHED);
    me->barrier->route = ROUTE_LOCAL;
    while (other->forwarded == NULL) {
        rig_answer(rig, AVO_CONFLICT);
    }
    run_executor();
    HEARS(other, ":1");
    assert_true(session_is_blocked(me));
}

#define PAIR_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_pair, tear_down_pair)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(a_step_keeps_its_database_and_protocol),
        PAIR_TEST(a_busy_script_at_the_executor_refuses_no_forwarded_command),
        PAIR_TEST(a_wrong_clock_at_the_executor_ends_no_key_early),
        PAIR_TEST(a_forwarded_command_has_the_clock_of_its_own_gateway),
        PAIR_TEST(a_change_of_the_executors_rights_refuses_no_forwarded_command),
        PAIR_TEST(a_read_of_several_keys_stays_atomic_at_an_executor_that_divides_its_own),
        PAIR_TEST(a_forwarded_write_invalidates_the_caches_of_its_gateway_with_its_reply),
        PAIR_TEST(a_multi_does_not_drag_its_private_keys_along),
        PAIR_TEST(a_job_that_another_gateway_takes_over_is_not_shared),
        PAIR_TEST(a_waiter_outlasts_a_failure_at_the_executor),
        PAIR_TEST(a_waiter_outlasts_a_key_of_another_kind_at_the_executor),
        PAIR_TEST(a_waiter_forgets_the_step_that_has_invited_it_to_a_failed_batch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
