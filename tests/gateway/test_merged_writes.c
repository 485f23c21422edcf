// SPDX-License-Identifier: Apache-2.0
/* GW-74: the writes of different connections share a commit, in durable mode plain ones too. */
#include "gateway/engine/internal.h"
#include "gateway/engine/leftovers.h"
#include "tests/gateway/talk.h"

static struct session *third;

static int set_up_durable(void **state)
{
    (void)set_up(state);
    third = &rig->sessions[2];
    rig->user.value_max = 1 << 20;
    rig->user.stages_commits = rig->user.has_slow_commits = rig->user.stages_puts = true;
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        session_vouch(&rig->sessions[i], &rig->user, &rig->user.copied.access);
    }
    return 0;
}

static void say_in_one_turn(const char *first, const char *second, const char *last)
{
    send_text(me, first);
    send_text(other, second);
    say(third, last);
}

static void fail_the_commit(enum avo_status status)
{
    while (STAILQ_FIRST(&rig->user.asks)->kind != ASK_COMMIT) {
        rig_answer(rig, AVO_OK);
    }
    assert_int_equal(rig_asks(rig), 1);
    rig_answer(rig, status);
}

static void hear_three_times_ok(void)
{
    HEARS(me, "+OK");
    HEARS(other, "+OK");
    HEARS(third, "+OK");
}

TEST(writes_of_one_turn_take_one_commit)
{
    say_in_one_turn("set a 1", "set b 2", "set c 3");
    hear_three_times_ok();
    assert_int_equal(rig->commits, 1);
    TALK(me, "mget a b c", "*3 $1 1 $1 2 $1 3");
}

TEST(updates_share_a_commit_without_disks_too)
{
    rig->user.has_slow_commits = rig->user.stages_puts = false;
    say_in_one_turn("set a 1 nx", "incr b", "hset c f 3");
    HEARS(me, "+OK");
    HEARS(other, ":1");
    HEARS(third, ":1");
    assert_int_equal(rig->commits, 1);
}

TEST(an_error_of_one_update_is_its_own)
{
    rig_put(rig, "b", "text");
    say_in_one_turn("incr a", "incr b", "set c 3 nx");
    HEARS(me, ":1");
    HEARS(other, "-ERR");
    HEARS(third, "+OK");
}

TEST(a_write_that_may_take_long_stays_by_itself)
{
    say_in_one_turn("set a 1", "setrange b 0 x", "set c 3");
    HEARS(other, ":1");
    assert_int_equal(rig->commits, 2);
}

TEST(no_write_waits_for_the_key_of_another)
{
    say(&rig->sessions[3], "mset b 0 z 0");
    say_in_one_turn("set a 1", "set b 2", "set c 3");
    assert_int_equal(STAILQ_FIRST(&me->calls)->batch->steps_n, 2);
    assert_int_not_equal(STAILQ_FIRST(&me->calls)->batch->state, BATCH_WAITING);
    hear_three_times_ok();
    TALK(me, "get b", "$1 2");
}

TEST(after_a_refusal_or_a_conflict_each_write_goes_by_itself)
{
    static const enum avo_status failures[] = {AVO_HOST_MEMORY, AVO_CONFLICT};

    for (size_t i = 0; i < sizeof(failures) / sizeof(*failures); i++) {
        say_in_one_turn("set a 1", "set b 2", "set c 3");
        fail_the_commit(failures[i]);
        hear_three_times_ok();
        assert_int_equal(rig->commits, 3 * (i + 1));
    }
    TALK(me, "mget a b c", "*3 $1 1 $1 2 $1 3");
}

TEST(a_key_that_keeps_conflicting_leaves_the_others_alone)
{
    say(other, "set busy 2");
    fail_the_commit(AVO_CONFLICT);
    HEARS(other, "+OK");
    say_in_one_turn("set a 1", "set busy 2", "set c 3");
    assert_int_equal(STAILQ_FIRST(&other->calls)->state, CALL_DIRECT);
    hear_three_times_ok();
    assert_int_equal(rig->commits, 1);
}

TEST(a_client_that_gives_up_fails_no_other)
{
    say_in_one_turn("set a 1", "set b 2", "set c 3");
    session_dismiss(other);
    rig_advance(rig);
    fail_the_commit(AVO_UNAVAILABLE);
    HEARS(me, "+OK");
    HEARS(third, "+OK");
    TALK(me, "mget a c", "*2 $1 1 $1 3");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_durable, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(writes_of_one_turn_take_one_commit),
        CASE(updates_share_a_commit_without_disks_too),
        CASE(an_error_of_one_update_is_its_own),
        CASE(a_write_that_may_take_long_stays_by_itself),
        CASE(no_write_waits_for_the_key_of_another),
        CASE(after_a_refusal_or_a_conflict_each_write_goes_by_itself),
        CASE(a_key_that_keeps_conflicting_leaves_the_others_alone),
        CASE(a_client_that_gives_up_fails_no_other),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
