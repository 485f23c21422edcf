// SPDX-License-Identifier: Apache-2.0
/* GW-22: databases, and the commands about all their keys. */
#include "gateway/engine/leftovers.h"
#include "tests/gateway/talk.h"

static void permit(const char *rule)
{
    assert_int_equal(access_add_typed(&rig->user.copied.access, rule), OK);
}

/* A transaction has to read its keys, so this user's flush deletes them one by one. */
static void flush_without_transaction(void)
{
    struct ask *end;

    permit("write,scan:");
    say(me, "flushdb");
    end = STAILQ_FIRST(&rig->user.asks);
    assert_int_equal(end->kind, ASK_END);
    STAILQ_REMOVE_HEAD(&rig->user.asks, link);
    STAILQ_INSERT_TAIL(&rig->user.asks, end, link); /* The rig answers the last ask. */
    rig_answer(rig, AVO_OK);
}

TEST(databases_keep_keys_apart)
{
    TALK(me, "set k zero;select 1;get k;set k one;select 16;get k", "+OK +OK $-1 +OK -ERR $3 one");
    TALK(me, "multi;select 2;set k two;select 0;get k;exec;get k",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK +OK +OK $4 zero $4 zero");
    TALK(me, "select 2;scan 0;reset;get k", "+OK *2 $1 0 *1 $1 k +RESET $4 zero");
}

TEST(keys_move_and_are_copied_with_their_time_to_live)
{
    TALK(me, "set k v ex 100;move k 0;move k 3;move k 3;exists k", "+OK -ERR :1 :0 :0");
    TALK(me, "select 3;ttl k;copy k k db 4;move k 4;select 4;ttl k", "+OK :100 :1 :0 +OK :100");
}

TEST(a_flush_empties_its_own_database)
{
    TALK(me, "mset a 1 b 2;select 1;mset a 3 c 4;dbsize", "+OK +OK +OK :2");
    TALK(me, "flushdb;dbsize;randomkey;select 0;keys *", "+OK :0 $-1 +OK *2 $1 a $1 b");
    TALK(me, "select 15;set z 1;flushall;dbsize;select 0;dbsize", "+OK +OK +OK :0 +OK :0");
}

TEST(a_flush_touches_only_what_its_user_may_write)
{
    TALK(me, "mset a:1 1 b:1 2 c:1 3", "+OK");
    permit("read,write,scan:a:");
    permit("read,scan:b:");
    TALK(me, "dbsize;flushall;keys *", ":2 +OK *1 $3 b:1");
    permit("write:c:");
    TALK(me, "flushdb", "-NOPERM");
    memset(&rig->user.copied.access, 0, sizeof(rig->user.copied.access));
    TALK(me, "keys *", "*2 $3 b:1 $3 c:1");
}

TEST(a_flush_that_fails_halfway_does_not_say_that_nothing_was_done)
{
    TALK(me, "mset a 1 b 2", "+OK");
    flush_without_transaction();
    rig_answer(rig, AVO_ENCLAVE_MEMORY); /* Single deletes follow a refused multi-put. */
    rig_answer(rig, AVO_OK);
    for (unsigned second = 0; second < 60 && rig_asks(rig) > 0; second++) {
        rig_answer(rig, AVO_UNAVAILABLE);
        rig_pass_time(rig, 1000);
    }
    HEARS(me, "-INDETERMINATE");
}

TEST(a_flush_goes_on_for_as_long_as_it_advances)
{
    TALK(me, "mset a 1 b 2 c 3 d 4 e 5", "+OK");
    flush_without_transaction();
    rig_answer(rig, AVO_INDETERMINATE);
    for (unsigned left = 5; left > 1; left--) {
        assert_int_equal(rig->user.flushed_keys, 5 - left);
        rig_pass_time(rig, 8000);
        for (unsigned i = 0; i < left; i++) {
            rig_answer(rig, i == 0 ? AVO_OK : AVO_INDETERMINATE);
        }
    }
    rig_answer(rig, AVO_OK);
    HEARS(me, ""); /* One of the earlier deletes could still arrive. */
    rig_pass_time(rig, 1000);
    HEARS(me, "+OK");
    TALK(me, "dbsize", ":0");
}

/* A client that has closed only its sending side still reads the reply. */
TEST(a_flush_whose_client_gives_up_does_not_say_that_nothing_was_done)
{
    TALK(me, "set a 1", "+OK");
    flush_without_transaction();
    rig_answer(rig, AVO_INDETERMINATE);
    rig_answer(rig, AVO_OK);
    HEARS(me, ""); /* It waits until the first delete cannot arrive any more. */
    session_dismiss(me);
    rig_pass_time(rig, 60000);
    HEARS(me, "-INDETERMINATE");
}

TEST(a_flush_is_one_commit)
{
    TALK(me, "mset a 1 b 2;select 1;set c 3", "+OK +OK +OK");
    rig->commits = 0;
    TALK(me, "flushall", "+OK");
    assert_int_equal(rig->commits, 1);
}

TEST(a_flush_notices_a_key_in_a_database_that_was_empty)
{
    TALK(me, "select 7;set z 1", "+OK +OK");
    say(me, "flushall");
    rig_put(rig, "a", "1");
    HEARS(me, "+OK");
    TALK(me, "keys *;select 0;keys *", "*0 +OK *0");
}

TEST(keys_notices_a_key_behind_its_scan)
{
    TALK(me, "set z 1", "+OK");
    say(me, "keys *");
    rig_put(rig, "a", "1");
    HEARS(me, "*2 $1 a $1 z");
}

TEST(randomkey_confirms_that_there_is_no_key)
{
    say(me, "randomkey");
    rig_put(rig, "a", "1");
    HEARS(me, "$1 a");
}

/* SCAN-14: the rig also begins at keys that have been deleted. */
TEST(randomkey_returns_no_key_that_is_gone)
{
    TALK(me, "mset a 1 m 1 z 1;del a z", "+OK :2");
    for (unsigned i = 0; i < 10; i++) {
        TALK(me, "randomkey", "$1 m");
    }
    TALK(me, "multi;del m;randomkey;set b 1;randomkey;exec",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 :1 $-1 +OK $1 b");
}

TEST(commands_in_multi_see_the_changes_before_them)
{
    TALK(me, "set a 1", "+OK");
    TALK(me, "multi;set b 1;dbsize;flushdb;set c 1;keys *;exec;keys *",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED *5 +OK :2 +OK +OK *1 $1 c *1 $1 c");
}

TEST(databases_are_exchanged)
{
    TALK(me, "mset a 0 b 0;select 1;mset b 1 c 1;swapdb 0 1;mget a b c",
         "+OK +OK +OK +OK *3 $1 0 $1 0 $-1");
    TALK(me, "select 0;mget a b c;swapdb 0 x", "+OK *3 $-1 $1 1 $1 1 -ERR");
}

TEST(random_keys_come_from_everywhere)
{
    unsigned tenths = 0;
    char key[16];

    rig_free(rig);
    rig = rig_new_with(4000, RIG_VALUE_MAX);
    me = &rig->sessions[0];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    for (unsigned i = 0; i < 4000; i++) {
        (void)snprintf(key, sizeof(key), "key:%u%03u", i % 10, i / 10);
        rig_put(rig, key, "v");
    }
    for (unsigned i = 0; i < 200; i++) {
        say(me, "randomkey");
        tenths |= 1U << (heard(me)[strlen("$8 key:")] - '0');
    }
    assert_int_equal(tenths, 0x3ff);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(databases_keep_keys_apart),
        CASE(keys_move_and_are_copied_with_their_time_to_live),
        CASE(a_flush_empties_its_own_database),
        CASE(a_flush_goes_on_for_as_long_as_it_advances),
        CASE(a_flush_touches_only_what_its_user_may_write),
        CASE(a_flush_that_fails_halfway_does_not_say_that_nothing_was_done),
        CASE(a_flush_whose_client_gives_up_does_not_say_that_nothing_was_done),
        CASE(a_flush_is_one_commit),
        CASE(a_flush_notices_a_key_in_a_database_that_was_empty),
        CASE(keys_notices_a_key_behind_its_scan),
        CASE(randomkey_confirms_that_there_is_no_key),
        CASE(randomkey_returns_no_key_that_is_gone),
        CASE(commands_in_multi_see_the_changes_before_them),
        CASE(databases_are_exchanged),
        CASE(random_keys_come_from_everywhere),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
