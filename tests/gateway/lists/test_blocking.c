// SPDX-License-Identifier: Apache-2.0
/* Commands that wait, BLK-1 to BLK-7. */
#include "gateway/engine/blocking/blocking.h"
#include "tests/gateway/talk.h"

enum { WORKERS = 40 };

static struct session workers[WORKERS];
static struct session *const first = &workers[0], *const second = &workers[1];

static int set_up_workers(void **state)
{
    (void)set_up(state);
    rig->user.value_max = 4096;
    for (size_t i = 0; i < WORKERS; i++) {
        session_init(&workers[i], &rig->engine);
        session_vouch(&workers[i], &rig->user, &rig->user.copied.access);
    }
    return 0;
}

static int tear_down_workers(void **state)
{
    for (size_t i = 0; i < WORKERS; i++) {
        session_end_input(&workers[i]);
    }
    rig_answer_all(rig);
    for (size_t i = 0; i < WORKERS; i++) {
        session_fini(&workers[i]);
    }
    assert_int_equal(rig->engine.counters.clients_blocked, 0);
    assert_true(LIST_EMPTY(&rig->watches));
    return tear_down(state);
}

static struct rig_key *stored(const char *name)
{
    for (size_t i = 0; i < rig->keys_n; i++) {
        if (bytes_equal(buffer_bytes(&rig->keys[i].name), word_of(name))) {
            return &rig->keys[i];
        }
    }
    abort();
}

/* Moves what the key "spare" holds, as another gateway would. The engine has yet to hear of it. */
static void arrives_at(const char *name)
{
    struct rig_key *from = stored("spare"), *to = stored(name);
    const struct cell cell = to->cell;

    to->cell = from->cell;
    from->cell = cell;
    to->written = to->cell.version.ts = ++rig->writes;
}

static unsigned rounds_until_reply(const struct session *s)
{
    unsigned n = 0;

    for (rig_advance(rig); buffer_length(&s->output) == 0 && n < 20; n++) {
        rig_answer_round(rig);
    }
    return n;
}

static void all_wait(const char *command)
{
    for (size_t i = 0; i < WORKERS; i++) {
        TALK(&workers[i], command, "");
    }
    assert_int_equal(rig->engine.counters.clients_blocked, WORKERS);
}

TEST(a_push_and_its_pop_share_a_batch)
{
    TALK(first, "brpop a b 0", "");
    say(me, "lpush a x");
    assert_int_equal(rounds_until_reply(first), 2);
    HEARS(first, "*2 $1 a $1 x");
    HEARS(me, ":1");
    assert_int_equal(rig->writes, 1); /* GW-33: only a tombstone */
}

TEST(a_waiter_goes_before_a_later_pop_whichever_command_has_pushed)
{
    rig->user.stages_commits = true; /* So the push and the pop share a batch. */
    TALK(me, "rpush from 1", ":1");
    TALK(first, "blpop a 0", "");
    TALK(me, "sort from store a;lpop a", ":1 $-1");
    HEARS(first, "*2 $1 a $1 1");
    TALK(first, "blpop a 0", "");
    TALK(me, "eval return(redis.call('rpush','a',2)) 0;lpop a", ":1 $-1");
    HEARS(first, "*2 $1 a $1 2");
    TALK(first, "blpop a 0", "");
    TALK(me, "multi;sort from store a;exec;lpop a", "+OK +QUEUED *1 :1 $-1");
    HEARS(first, "*2 $1 a $1 1");
    TALK(first, "blpop a 0", "");
    TALK(me, "copy from a db 1;swapdb 0 1;lpop a", ":1 +OK $-1");
    HEARS(first, "*2 $1 a $1 1");
}

TEST(waiters_are_served_in_order_of_arrival)
{
    TALK(first, "blpop b a 0", "");
    TALK(second, "blmove a c left left 0", "");
    TALK(&workers[2], "blpop a 0", "");
    TALK(&workers[3], "blpop a 0", "");
    TALK(me, "rpush a 1 2 3", ":3");
    HEARS(first, "*2 $1 a $1 1");
    HEARS(second, "$1 2");
    HEARS(&workers[2], "*2 $1 a $1 3");
    HEARS(&workers[3], "");
    TALK(me, "exists a;lrange c 0 -1", ":0 *1 $1 2");
}

TEST(a_newcomer_leaves_an_element_to_an_older_waiter)
{
    TALK(first, "blpop a 0", "");
    TALK(me, "rpush spare x", ":1");
    say(second, "blpop a 0");
    arrives_at("a"); /* while the newcomer's read is under way */
    HEARS(second, "");
    HEARS(first, "*2 $1 a $1 x");
    rig_pass_time(rig, 100000);
    HEARS(second, "");
}

TEST(a_remote_push_wakes_one_waiter_in_two_requests)
{
    uint64_t steps;

    all_wait("brpop a b c d 0");
    TALK(me, "rpush spare x", ":1");
    steps = rig->engine.counters.batched_commands;
    arrives_at("a");
    assert_int_equal(rounds_until_reply(first), 2);
    HEARS(first, "*2 $1 a $1 x");
    /* The watch reports the pop as well, and one more waiter finds nothing. */
    assert_in_range(rig->engine.counters.batched_commands - steps, 1, 2);
    assert_int_equal(rig->engine.counters.clients_blocked, WORKERS - 1);
}

TEST(a_slow_read_does_not_hide_a_later_change)
{
    struct ask *read;

    TALK(first, "blpop a 0", "");
    TALK(me, "rpush spare x", ":1");
    stored("a")->written = ++rig->writes; /* The watch reports this, and the waiter reads. */
    rig_advance(rig);
    read = STAILQ_FIRST(&rig->user.asks);
    assert_non_null(read);
    STAILQ_REMOVE_HEAD(&rig->user.asks, link);
    arrives_at("a");
    rig_advance(rig);
    ask_finish(read, &(struct avo_result){.status = AVO_NOT_FOUND});
    HEARS(first, "*2 $1 a $1 x");
}

TEST(many_elements_are_shared_out_in_one_commit)
{
    all_wait("blpop a 0");
    TALK(me, "rpush spare 0 1 2 3 4 5 6 7 8 9", ":10");
    arrives_at("a");
    assert_int_equal(rounds_until_reply(&workers[9]), 2);
    HEARS(&workers[9], "*2 $1 a $1 9");
    HEARS(&workers[10], "");
}

TEST(an_earlier_key_goes_first_although_a_later_one_woke_the_waiter)
{
    TALK(first, "blpop a b 0", "");
    TALK(me, "rpush spare x", ":1");
    say(me, "rpush b y");
    arrives_at("a");
    HEARS(first, "*2 $1 a $1 x");
    TALK(me, "llen b", ":1 :1");
}

TEST(an_attempt_on_the_first_key_alone_is_no_answer)
{
    TALK(me, "rpush a 1 2;rpush b 3;set s v", ":2 :1 +OK");
    TALK(first, "blpop a b 0", "*2 $1 a $1 1");
    TALK(me, "del a", ":1");
    TALK(first, "blpop a b 0.001", "*2 $1 b $1 3");
    TALK(me, "rpush a 1 2", ":2");
    TALK(first, "blpop a s 0", "*2 $1 a $1 1");
    TALK(me, "del a", ":1");
    TALK(first, "blpop a s 0", "-WRONGTYPE");
}

TEST(timeouts_end_in_their_order_and_release_the_pipeline)
{
    TALK(first, "blpop a 2;ping", "");
    TALK(second, "ping;xread block 500 streams s $", "+PONG");
    TALK(&workers[2], "blpop a z 1", "");
    rig_pass_time(rig, 500);
    HEARS(second, "");
    rig_pass_time(rig, 1);
    HEARS(second, "*-1");
    rig_pass_time(rig, 500);
    HEARS(&workers[2], "*-1");
    HEARS(first, "");
    rig_pass_time(rig, 1000);
    HEARS(first, "*-1 +PONG");
    TALK(me, "blpop a -1;blpop a x;blpop a 1e30;blpop a nan;xread block 1.5 streams s 0",
         "-ERR -ERR -ERR -ERR -ERR");
}

TEST(nothing_waits_in_multi)
{
    TALK(me, "multi;blpop a 0;brpoplpush a b 0;xread block 0 streams s $;bzpopmin z 0;exec",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 *-1 $-1 *-1 *-1");
    TALK(first, "blpop a 0", "");
    TALK(me, "multi;rpush a x;del a;exec;set a v", "+OK +QUEUED +QUEUED *2 :1 :1 +OK");
    HEARS(first, "");
    TALK(me, "del a;rpush a y", ":1 :1");
    HEARS(first, "*2 $1 a $1 y");
}

TEST(a_client_that_has_gone_takes_nothing)
{
    TALK(first, "blpop a 0;set behind 1", "");
    TALK(second, "blpop a 0", "");
    TALK(me, "rpush spare x", ":1");
    arrives_at("a");
    rig_advance(rig); /* Its read is under way. */
    session_end_input(first);
    HEARS(second, "*2 $1 a $1 x");
    assert_true(session_is_over(first));
    TALK(me, "exists behind", ":0");
}

TEST(client_unblock_and_last_words_end_a_wait)
{
    char text[64];

    all_wait("bzpopmin z 0");
    (void)snprintf(text, sizeof(text), "client unblock %d;client unblock %d error;client unblock 1",
                   (int)first->id, (int)second->id);
    TALK(me, text, ":1 :1 :0");
    HEARS(first, "*-1");
    HEARS(second, "-UNBLOCKED");
    workers[2].last_words = "This user was removed";
    TALK(me, "zadd z 1 m", ":1");
    HEARS(&workers[3], "*3 $1 z $1 m $1 1");
    session_wake(&workers[2]);
    HEARS(&workers[2], "-UNAVAILABLE");
}

TEST(a_waiter_outlasts_an_outage)
{
    TALK(first, "blpop a 0", "");
    TALK(me, "rpush spare x", ":1");
    arrives_at("a");
    rig_advance(rig);
    for (int i = 0; i < 3; i++) {
        rig_answer(rig, AVO_UNAVAILABLE);
        assert_int_equal(rig_asks(rig) + buffer_length(&first->output), 0);
        rig_pass_time(rig, 100);
    }
    HEARS(first, "*2 $1 a $1 x");
}

TEST(a_pop_of_unknown_outcome_says_so)
{
    TALK(first, "blpop a 0", "");
    say(me, "rpush a x y");
    rig_answer(rig, AVO_OK);
    rig_answer(rig, AVO_INDETERMINATE);
    HEARS(first, "-INDETERMINATE");
}

TEST(all_readers_and_one_consumer_get_an_entry)
{
    TALK(me, "xadd s 1 f old;xgroup create s g $", "$3 1-0 +OK");
    TALK(first, "xread block 0 streams s $", "");
    TALK(second, "xread block 0 streams t s $ $", "");
    TALK(&workers[2], "xreadgroup group g c2 block 0 streams s >", "");
    TALK(&workers[3], "xreadgroup group g c3 block 0 streams s >", "");
    TALK(me, "xadd s 2 f v", "$3 2-0");
    for (size_t i = 0; i < 3; i++) {
        HEARS(&workers[i], "*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v");
    }
    HEARS(&workers[3], "");
    TALK(me, "xgroup destroy s g", ":1");
    HEARS(&workers[3], "-NOGROUP");
}

TEST(a_consumer_that_wakes_in_vain_writes_nothing)
{
    uint64_t writes;

    TALK(me, "xgroup create s g $ mkstream", "+OK");
    TALK(first, "xreadgroup group g c block 0 streams s >", "");
    writes = rig->writes;
    TALK(me, "xgroup create s h $", "+OK");
    assert_int_equal(rig->writes, writes + 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_workers, tear_down_workers)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_push_and_its_pop_share_a_batch),
        CASE(a_waiter_goes_before_a_later_pop_whichever_command_has_pushed),
        CASE(waiters_are_served_in_order_of_arrival),
        CASE(a_newcomer_leaves_an_element_to_an_older_waiter),
        CASE(a_remote_push_wakes_one_waiter_in_two_requests),
        CASE(a_slow_read_does_not_hide_a_later_change),
        CASE(many_elements_are_shared_out_in_one_commit),
        CASE(an_earlier_key_goes_first_although_a_later_one_woke_the_waiter),
        CASE(an_attempt_on_the_first_key_alone_is_no_answer),
        CASE(timeouts_end_in_their_order_and_release_the_pipeline),
        CASE(nothing_waits_in_multi),
        CASE(a_client_that_has_gone_takes_nothing),
        CASE(client_unblock_and_last_words_end_a_wait),
        CASE(a_waiter_outlasts_an_outage),
        CASE(a_pop_of_unknown_outcome_says_so),
        CASE(all_readers_and_one_consumer_get_an_entry),
        CASE(a_consumer_that_wakes_in_vain_writes_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
