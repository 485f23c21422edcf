// SPDX-License-Identifier: Apache-2.0
/* Channels, keyspace events and tracking at one gateway. PUB-2, PUB-8, PUB-10 */
#include "gateway/pubsub/outbox.h"
#include "tests/gateway/talk.h"

static void track(const char *options)
{
    say(me, "hello 3");
    (void)heard(me);
    TALK(me, options, "+OK");
    TALK(other, "auth secret", "+OK");
}

/* Takes the user's next list, and returns its length in bytes. */
static size_t send_list(void)
{
    struct outbox_list list;
    size_t n;

    assert_true(outbox_is_due(&rig->user) && outbox_begin_list(&rig->user, &list));
    n = buffer_length(&list.items);
    buffer_clear(&list.items);
    return n;
}

TEST(messages_in_doubt_are_not_sent_again_and_pipelined_ones_leave_together)
{
    rig->user.shares_channels = true;
    say(me, "publish a 1;publish a 2;ping");
    assert_int_equal(send_list(), 2 * (CHANNEL_ITEM_HEAD_LEN + 2));
    outbox_list_failed(&rig->user, true);
    HEARS(me, "");
    assert_int_equal(send_list(), 0);
    outbox_list_done(&rig->user, (struct bytes){0}, false);
    HEARS(me, ":0 :0 +PONG");
}

TEST(subscribe_answers_when_the_broker_knows)
{
    static const uint8_t result[CHANNEL_RESULT_LEN];

    rig->user.shares_channels = true;
    say(me, "subscribe a");
    for (int is_listening = 0; is_listening < 2; is_listening++) {
        HEARS(me, "");
        (void)send_list();
        outbox_list_done(&rig->user, (struct bytes){result, sizeof(result)}, is_listening);
    }
    HEARS(me, "*3 $9 subscribe $1 a :1");
    outbox_lose_messages(&rig->user);
    assert_true(session_is_over(me));
}

TEST(an_event_comes_once_after_the_commit)
{
    TALK(other, "auth secret;config set notify-keyspace-events K$;subscribe __keyspace@0__:k",
         "+OK +OK *3 $9 subscribe $16 __keyspace@0__:k :1");
    say(me, "multi;incr k;exec");
    rig_answer_round(rig);
    rig_put(rig, "k", "5");
    HEARS(me, "+OK +QUEUED *1 :6");
    HEARS(other, "*3 $7 message $16 __keyspace@0__:k $6 incrby");
}

TEST(a_cache_hears_of_another_client_of_the_store)
{
    track("client tracking on");
    TALK(me, "get k", "_");
    rig_put(rig, "k", "1");
    HEARS(me, ">2 $10 invalidate *1 $1 k");
    rig_put(rig, "k", "2");
    HEARS(me, "");
}

TEST(an_invalidation_follows_the_reply_that_it_outdates)
{
    track("client tracking on bcast");
    say(me, "get k");
    rig_put(rig, "k", "1");
    rig_advance(rig);
    HEARS(me, "$1 1 >2 $10 invalidate *1 $1 k");
}

TEST(a_key_that_exists_only_within_a_batch_is_invalidated)
{
    track("client tracking on");
    TALK(me, "set k 1;get k;del k", "+OK $1 1 >2 $10 invalidate *1 $1 k :1");
}

#define INVALIDATE(key) ">2 $10 invalidate *1 $1 " key

TEST(an_own_write_is_invalidated_before_any_later_reply)
{
    track("client tracking on");
    TALK(me, "get a;set a 1;ping", "_ +OK " INVALIDATE("a") " +PONG");
    TALK(me, "get a;set a 2;get b;set b 1;get c",
         "$1 1 +OK " INVALIDATE("a") " _ +OK " INVALIDATE("b") " _");
    TALK(me, "incr c;incr d;incr c", ":1 " INVALIDATE("c") " :1 :2");
    TALK(me, "multi;get a;del a;ping;exec;get e",
         "+OK +QUEUED +QUEUED +QUEUED *3 $1 2 :1 +PONG " INVALIDATE("a") " _");
    TALK(me, "eval return{redis.call('get','b'),redis.call('del','b')} 0;exists e",
         "*2 $1 1 :1 " INVALIDATE("b") " :0");
    TALK(me, "set e 1", "+OK " INVALIDATE("e"));
    TALK(me, "hlen h;hset h f 1;get f", ":0 :1 " INVALIDATE("h") " _");
}

TEST(a_prefix_hears_of_an_own_write_before_any_later_reply)
{
    track("client tracking on bcast prefix a");
    TALK(me, "set a 1", "+OK " INVALIDATE("a"));
    say(me, "set a 2;strlen a");
    assert_non_null(strstr(heard(me), "+OK " INVALIDATE("a"))); /* It may come again later. */
}

TEST(noloop_hides_only_own_writes)
{
    track("client tracking on noloop");
    rig_put(rig, "k", "0");
    TALK(me, "get k;set k 1;ping", "$1 0 +OK +PONG");
    /* This value is cached, and the next change of the key must not go unreported. */
    TALK(me, "set k 2;get k", "+OK $1 2 " INVALIDATE("k"));
    TALK(me, "hset h f 1;hlen h", ":1 :1 " INVALIDATE("h"));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(messages_in_doubt_are_not_sent_again_and_pipelined_ones_leave_together),
        CASE(subscribe_answers_when_the_broker_knows),
        CASE(an_event_comes_once_after_the_commit),
        CASE(a_cache_hears_of_another_client_of_the_store),
        CASE(an_invalidation_follows_the_reply_that_it_outdates),
        CASE(a_key_that_exists_only_within_a_batch_is_invalidated),
        CASE(an_own_write_is_invalidated_before_any_later_reply),
        CASE(a_prefix_hears_of_an_own_write_before_any_later_reply),
        CASE(noloop_hides_only_own_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
