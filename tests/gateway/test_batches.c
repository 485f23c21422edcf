// SPDX-License-Identifier: Apache-2.0
/* Which commands the gateway commits together, at what cost, and what follows when that fails. */
#include "tests/gateway/talk.h"

#include <stdcountof.h>

static int set_up_all(void **state)
{
    (void)set_up(state);
    rig->user.value_max = 1 << 20;
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        session_vouch(&rig->sessions[i], &rig->user, &rig->user.copied.access);
    }
    return 0;
}

static void start_all_over(void)
{
    (void)tear_down(NULL);
    (void)set_up_all(NULL);
}

/* The commands n times, each `#` in them as the number of the turn. */
static const char *times(int n, const char *text_of_one)
{
    static char text[16384];
    size_t at = 0;

    for (int i = 0; i < n; i++) {
        for (const char *p = text_of_one; *p != '\0'; p++) {
            at += (size_t)(*p == '#' ? snprintf(text + at, sizeof(text) - at, "%d", i)
                                     : snprintf(text + at, sizeof(text) - at, "%c", *p));
        }
    }
    text[at - 1] = '\0';
    return text;
}

/* How often the store has to answer until the session has all its replies. */
static unsigned rounds(struct session *s)
{
    unsigned n = 0;

    for (; s->calls_n > 0; n++) {
        assert_true(n < 1000);
        rig_answer_round(rig);
    }
    return n;
}

static void pass(uint64_t ms)
{
    rig->engine.now_ms += ms;
    rig->engine.unix_us += (int64_t)ms * 1000;
}

TEST(a_pipeline_takes_a_few_rounds) /* GW-4 */
{
    static const struct {
        const char *text;
        unsigned rounds, commits;
    } cases[] = {
        {"set k# v;", 1, 1},
        {"set k v#;", 1, 0},
        {"incr k;", 2, 1},
        {"get k;", 1, 0},
        {"get k#;", 2, 1},
        {"set a# v;ping;get b#;nonsense;", 2, 1},
        {"multi;set k# v;incr n;exec;", 2, 1},
        {"incr k#;expire k# 9 nx;", 2, 1},
    };

    for (size_t i = 0; i < countof(cases); i++) {
        start_all_over();
        say(me, times(100, cases[i].text));
        assert_int_equal(rounds(me), cases[i].rounds);
        assert_int_equal(rig->commits, cases[i].commits);
    }
}

TEST(a_command_by_itself_is_one_request)
{
    static const char *const all[] = {"get a", "set a 1", "incr a", "ttl a"};

    for (size_t i = 0; i < countof(all); i++) {
        say(me, all[i]);
        say(other, all[i]);
        assert_in_range(rig_asks(rig), 1, 2);
        assert_int_equal(rounds(me) + rounds(other), 1);
    }
}

TEST(a_conditional_write_is_a_read_and_a_commit) /* GW-5 */
{
    static const char *const all[] = {"set a 1 nx", "incr a",    "append a 1", "expire a 9",
                                      "getdel a",   "setnx a 1", "del a"};

    rig->user.stages_commits = true;
    for (size_t i = 0; i < countof(all); i++) {
        say(me, all[i]);
        assert_int_equal(rounds(me), 2);
        assert_int_equal(rig->commits, i + 1);
    }
}

TEST(each_command_keeps_its_reply_and_its_error) /* GW-5 */
{
    TALK(me, "set a x;incr a;incr b;set c 1 ex 0;get c;append a y;ping;del a a b;get a;set a 1 nx",
         "+OK -ERR :1 -ERR $-1 :2 +PONG :2 $-1 +OK");
    assert_int_equal(rig->commits, 1);
    TALK(me, "multi;incr a;discard;multi;incr a;nonsense;exec;multi;incr a;get b;exec;get a",
         "+OK +QUEUED +OK +OK +QUEUED -ERR -EXECABORT +OK +QUEUED +QUEUED *2 :2 $-1 $1 2");
}

TEST(reads_of_a_pipeline_do_not_go_back_in_time)
{
    for (int n = 0; n < 4; n++) {
        start_all_over();
        say(me, n % 2 == 0 ? "get flag;get data" : "get flag;get data;get x;get y");
        for (size_t left = n % 4 < 2 ? 1 : 3; left > 0 && rig_asks(rig) > 0; left--) {
            rig_answer(rig, AVO_OK);
        }
        rig_put(rig, "data", "1");
        rig_put(rig, "flag", "1");
        assert_memory_not_equal(heard(me), "$1 1 $-1", 8);
    }
}

TEST(the_habits_of_a_user_choose_what_runs_together)
{
    static const struct {
        const char *text;
        unsigned rounds[3]; /* ordered, serial, per key */
    } cases[] = {
        {"set a 1;set b 1", {2, 2, 1}},
        {"get a;get b;get c", {2, 3, 1}},
        {"set a 1;set b 1;set c 1;set d 1;set e 1", {1, 5, 1}},
        {"incr a;incr a;incr a;incr b", {3, 4, 2}},
        {"watch a;get b", {2, 2, 2}},
    };

    for (size_t i = 0; i < 3 * countof(cases); i++) {
        start_all_over();
        rig->user.habits.pipeline = (enum gateway_pipeline)(i % 3);
        say(me, cases[i / 3].text);
        assert_int_equal(rounds(me), cases[i / 3].rounds[i % 3]);
    }
}

TEST(pipelines_that_fill_the_round_trip_need_no_transaction)
{
    rig->user.round_trip_us = 10;
    say(&rig->sessions[3], "set x 1;set y 1");
    say(other, "set p 1;set q 1");
    say(me, times(10, "set k# v;"));
    assert_int_equal(rig_asks(rig), 3);
}

/* Whether a pipeline beside two others becomes a transaction. */
static bool third_pipeline_commits(void)
{
    const size_t before = rig->commits;

    say(&rig->sessions[3], "set x 1;set y 1");
    say(other, "set p 1;set q 1");
    TALK(me, "set a 1;set b 1;set c 1;set d 1", "+OK +OK +OK +OK");
    return rig->commits > before;
}

TEST(slow_transactions_make_pipelines_write_one_by_one) /* GW-17 */
{
    rig->user.round_trip_us = 30;
    assert_true(third_pipeline_commits());
    for (int i = 0; i < 10; i++) {
        pass(200);
        say(me, times(128, "set k# v;"));
        rig->engine.now_us += 10000;
        (void)heard(me);
    }
    assert_false(third_pipeline_commits());
    rig->user.nearest_us = 30; /* A write now takes two round trips. */
    assert_true(third_pipeline_commits());
    rig->user.nearest_us = 0;
    pass(10000);
    assert_true(third_pipeline_commits());
}

static void allow_atomic_reads(void)
{
    rig->user.stages_commits = rig->user.reads_atomically = true;
}

TEST(reads_take_one_request_and_no_lock) /* GW-67 */
{
    allow_atomic_reads();
    TALK(me, "set a 1;set b 2 ex 100", "+OK +OK");
    rig->commits = 0;
    say(me, "get a;mget b c a;strlen a;ttl b;multi;get a;exists b;exec");
    assert_int_equal(rig_asks(rig), 1);
    assert_int_equal(rig->engine.locks.table.n, 0);
    assert_int_equal(rounds(me), 1);
    HEARS(me, "$1 1 *3 $1 2 $-1 $1 1 :1 :100 +OK +QUEUED +QUEUED *2 $1 1 :1");
    assert_int_equal(rig->commits, 0);
}

TEST(steps_that_an_atomic_read_has_not_reached_run_after_it) /* GW-67 */
{
    allow_atomic_reads();
    TALK(me, "set a 1;set b 2;set c 3", "+OK +OK +OK");
    say(me, "get a;mget b c;get a");
    rig->unread_n = 2;
    rig_answer_round(rig);
    rig->unread_n = 0;
    rig_put(rig, "a", "4");
    rig_put(rig, "b", "5");
    HEARS(me, "$1 1 *2 $1 5 $1 3 $1 4");
}

/* CHK-6. The driver reports the last key that it has found as one of a later instant. */
static size_t asks_after_a_later_key(const char *commands)
{
    say(me, commands);
    ((struct atomic_read *)STAILQ_FIRST(&rig->user.asks))->ends_later = true;
    rig_answer_round(rig);
    return rig_asks(rig);
}

TEST(a_key_of_a_later_instant_serves_no_step_with_other_keys)
{
    allow_atomic_reads();
    TALK(me, "set a 1;set b 2", "+OK +OK");
    assert_int_equal(asks_after_a_later_key("get a;get b;strlen b"), 0);
    HEARS(me, "$1 1 $1 2 :1");
    assert_int_not_equal(asks_after_a_later_key("get c;mget a b"), 0);
    rig_put(rig, "a", "3");
    HEARS(me, "$-1 *2 $1 3 $1 2");
}

TEST(reads_go_ahead_of_a_write_by_themselves_where_round_trips_are_short) /* GW-17 */
{
    allow_atomic_reads();
    for (int is_near = 0; is_near < 2; is_near++) {
        rig->user.has_near_majorities = is_near;
        say(me, "get a;get b;get c;get d;get e;get f;get g;get h;set i 1");
        assert_int_equal(rig->engine.locks.table.n, is_near ? 0 : 9);
        HEARS(me, "$-1 $-1 $-1 $-1 $-1 $-1 $-1 $-1 +OK");
    }
}

TEST(a_read_that_answers_no_step_becomes_a_transaction) /* GW-67 */
{
    allow_atomic_reads();
    TALK(me, "set a 1;set b 2", "+OK +OK");
    rig->commits = 0;
    rig->unread_n = 1;
    TALK(me, "mget a b a c", "*4 $1 1 $1 2 $1 1 $-1");
    assert_int_equal(rig->commits, 1);
    say(me, "get b;get a");
    rig_answer(rig, AVO_CONFLICT); /* A replica declines it. */
    HEARS(me, "$1 2 $1 1");
}

TEST(connections_that_share_a_key_commit_together) /* GW-18 */
{
    for (int own_first = 0; own_first < 2; own_first++) {
        start_all_over();
        for (size_t i = 0; i < RIG_SESSIONS; i++) {
            char text[64];

            (void)snprintf(text, sizeof(text), "multi;set %c%zu v;incr m;exec",
                           own_first ? 'a' : 'z', i);
            say(&rig->sessions[i], text);
        }
        HEARS(&rig->sessions[3], "+OK +QUEUED +QUEUED *2 +OK :4");
        HEARS(other, "+OK +QUEUED +QUEUED *2 +OK :2");
        assert_int_equal(rig->commits, 2);
        assert_int_equal(rig->engine.counters.updates_repeated, 0);
    }
}

/* How many commits two pipelines take that wait for one key, and change 30 values each. */
static uint64_t commits_of_two_pipelines(const char *first, const char *second)
{
    const uint64_t before = rig->commits + 1; /* That of the SETBIT does not count. */

    say(&rig->sessions[3], "setbit hot 1 1");
    say(me, times(30, first));
    say(other, times(30, second));
    rig_answer_all(rig);
    return rig->commits - before;
}

TEST(pipelines_merge_only_while_their_values_fit_a_staged_commit) /* GW-17 */
{
    static const char a[] = "setbit hot 1 1;setbit a# 1 1;", b[] = "setbit hot 1 1;setbit b# 1 1;";

    rig_free(rig);
    rig = rig_new_with(RIG_KEYS_MAX, 2000);
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_vouch(&rig->sessions[i], &rig->user, &rig->user.copied.access);
    }
    rig->user.value_max = 50000;
    rig->user.stages_commits = true;
    assert_int_equal(commits_of_two_pipelines(a, b), 1);
    say(me, times(30, "setrange a# 1000 x;setrange b# 1000 x;"));
    rig_answer_all(rig);
    assert_int_equal(commits_of_two_pipelines(a, b), 2);
    assert_int_equal(commits_of_two_pipelines(a, a), 1);
}

TEST(writes_wait_for_a_reader_and_readers_not_for_each_other)
{
    say(me, "mget a b");
    say(&rig->sessions[2], "mget b a");
    assert_int_equal(rig_asks(rig), 4);
    rig_answer_round(rig);
    say(other, "set a 1");
    say(&rig->sessions[3], "mget a b");
    assert_int_equal(rounds(me) + rounds(&rig->sessions[2]), 1);
    HEARS(&rig->sessions[3], "*2 $1 1 $-1");
    assert_int_equal(rig->engine.counters.updates_repeated, 0);
}

TEST(a_watch_notices_a_write_in_its_own_batch)
{
    struct session *third = &rig->sessions[2];

    TALK(me, "set a 1;watch a", "+OK +OK");
    TALK(other, "watch a", "+OK");
    say(third, "mget a b");
    say(me, "multi;incr a;exec");
    say(other, "multi;incr a;exec");
    HEARS(me, "+OK +QUEUED *1 :2");
    HEARS(other, "+OK +QUEUED *-1");
}

/* Whether an EXEC runs after another connection has sent `commands`, under a WATCH of stream s. */
static bool exec_runs_after(const char *commands)
{
    TALK(me, "watch s", "+OK");
    say(other, commands);
    assert_null(strstr(heard(other), "-ERR"));
    say(me, "multi;xlen s;exec");
    return strstr(heard(me), "*-1") == NULL;
}

static void check_watch_of_stream(void)
{
    static const char *const harmless[] = {
        "xgroup create s g 0",      "xreadgroup group g c count 2 streams s >",
        "xclaim s g d 0 1-0",       "xack s g 1-0",
        "xgroup delconsumer s g c", "xgroup destroy s g",
    };
    static const char *const changes[] = {
        "rename s t;rename t s",
        "copy s t;copy t s replace",
        "copy t s replace;del t",
        "swapdb 0 1;swapdb 0 1",
        "xadd s 1000 f v",
        "xdel s 2-0",
        "xtrim s minid 2",
        "xtrim s maxlen 0;xadd s 2000 f v",
        "xtrim s maxlen 0;xsetid s 1999 entriesadded 0;xadd s 2000 f v",
        "xtrim s maxlen 0;xsetid s 1999 entriesadded 0;xadd s 2000 f w", /* equal counters */
        "del s;xadd s 1 f v",
        "del s;xadd s 1 f w", /* likewise */
        "expire s 100",
        "expire s 200",
        "persist s",
        "del s;set s 1;del s",
    };

    for (size_t i = 0; i < countof(harmless); i++) {
        assert_true(exec_runs_after(harmless[i]));
    }
    for (size_t i = 0; i < countof(changes); i++) {
        assert_false(exec_runs_after(changes[i]));
    }
}

static void fill_stream(unsigned n)
{
    for (unsigned i = 1; i <= n; i++) {
        char command[80];

        (void)snprintf(command, sizeof(command), "xadd s %u field %040u", i, i);
        say(me, command);
        (void)heard(me);
    }
}

TEST(a_watch_of_a_stream_ignores_its_consumers) /* GW-33 */
{
    fill_stream(3);
    check_watch_of_stream();
    fill_stream(500); /* It has pages. */
    check_watch_of_stream();
}

TEST(a_watch_of_a_stream_tells_consumers_from_writers_in_its_own_batch)
{
    struct session *third = &rig->sessions[2];

    TALK(me, "xadd s 1 f v;xgroup create s g 0;watch s", "$3 1-0 +OK +OK");
    say(third, "mget s b");
    say(other, "xreadgroup group g c streams s >");
    say(me, "multi;xadd s 2 f v;exec;watch s");
    HEARS(me, "+OK +QUEUED *1 $3 2-0 +OK");
    say(third, "mget s b");
    say(other, "xadd s 3 f v");
    TALK(me, "multi;xadd s 4 f v;exec", "+OK +QUEUED *-1");
}

TEST(an_unknown_outcome_is_told_to_the_writes_of_the_batch) /* GW-6 */
{
    struct session *third = &rig->sessions[2];

    TALK(me, "set done 1", "+OK");
    say(third, "mget a b");
    say(me, "set a 1;get a;ping;set b 1;set c 1;set d 1;time;set later 1");
    say(other, "set a 2");
    (void)rounds(third);
    rig_answer_round(rig);
    rig_answer(rig, AVO_INDETERMINATE);
    say(third, "set a 3");
    assert_memory_equal(heard(me), "-INDETERMINATE -UNAVAILABLE +PONG -INDETERMINATE -INDET", 55);
    HEARS(other, "-INDETERMINATE");
    HEARS(third, "*2 $-1 $-1 +OK");
    TALK(me, "get later", "$-1");
}

TEST(the_error_of_one_command_fails_no_other) /* GW-19 */
{
    say(me, "incr a;incr b;incr c;incr d;incr a");
    rig_answer(rig, AVO_INTEGRITY);
    HEARS(me, ":1 :1 :1 :1 :2");

    start_all_over();
    assert_int_equal(access_add(&rig->user.copied.access, "write:"), OK);
    TALK(me, "set a 1;set b 1;set c 1;set d 1;set d 2", "+OK +OK +OK +OK +OK");
    assert_int_equal(rig->commits, 0);
}

/* Returns the rounds that it took. */
static unsigned overwrite_until_done(const char *key)
{
    unsigned n = 0;

    for (; me->calls_n > 0; n++) {
        assert_true(n < 1000);
        rig_answer_round(rig);
        rig_put(rig, key, "0");
        pass(10);
    }
    return n;
}

TEST(a_pipeline_gets_through_while_a_key_is_overwritten_from_outside)
{
    say(me, times(30, "incr hot;incr k#;"));
    assert_in_range(overwrite_until_done("hot"), 60, 130);
    assert_null(strchr(heard(me), '-'));
    say(me, times(30, "get hot;get k#;"));
    assert_in_range(overwrite_until_done("hot"), 30, 80);
    assert_string_equal(heard(me), times(30, "$1 0 $1 1 "));
}

/* Whether the attempt after a conflict gets heartbeats, if the first commit takes so long. */
static bool has_heartbeats_after(uint64_t commit_ms)
{
    bool is_long;

    say(me, "multi;incr a;incr b;exec");
    while (STAILQ_FIRST(&rig->user.asks)->kind != ASK_COMMIT) {
        rig_answer(rig, AVO_OK);
    }
    rig_pass_time(rig, commit_ms);
    rig_answer(rig, AVO_CONFLICT);
    while (rig_asks(rig) == 0 || STAILQ_FIRST(&rig->user.asks)->kind != ASK_COMMIT) {
        if (rig_asks(rig) == 0) {
            rig_pass_time(rig, 1);
        } else {
            rig_answer(rig, AVO_OK);
        }
    }
    is_long = STAILQ_FIRST(&rig->user.asks)->txn->is_long;
    assert_non_null(strstr(heard(me), "*2"));
    return is_long;
}

/* TXN-26: the watchers of its keys would otherwise abort every attempt. */
TEST(a_slow_commit_is_repeated_with_heartbeats)
{
    assert_false(has_heartbeats_after(1));
    assert_true(has_heartbeats_after(1100));
}

TEST(contention_is_called_contention)
{
    say(me, "rename hot cold");
    assert_in_range(overwrite_until_done("hot"), 90, 94);
    assert_memory_equal(buffer_bytes(&me->output).p, "-UNAVAILABLE Contention", 23);
}

TEST(a_reader_that_starves_holds_no_writer_up)
{
    say(me, "mget hot warm");
    say(other, "set warm 1");
    for (unsigned n = 0; other->calls_n > 0; n++) {
        assert_true(n < 6);
        rig_answer_round(rig);
        rig_put(rig, "hot", "0");
    }
    assert_int_equal(me->calls_n, 1);
    HEARS(other, "+OK");
    HEARS(me, "*2 $1 0 $1 1");
}

/* The rig's store has no clock, so the test says what is left of a key. */
static void leave(const char *key, uint64_t ttl_ms)
{
    for (struct rig_key *k = rig->keys; k < rig->keys + rig->keys_n; k++) {
        k->cell.ttl_ms = word_is(buffer_bytes(&k->name), key) ? ttl_ms : k->cell.ttl_ms;
    }
}

static uint64_t clock_after_stall_us(void)
{
    return rig->engine.now_us + 20000;
}

TEST(a_date_reads_back_as_it_was_given) /* GW-20 */
{
    TALK(me, "set a 1 pxat 1800000009000", "+OK");
    TALK(me, "set b 1;pexpireat b 1800000009000", "+OK :1");
    pass(1000);
    leave("a", 8007);
    leave("b", 8007);
    TALK(me, "pexpiretime a;pexpireat a 1800000009000 lt;pttl b", ":1800000009000 :0 :8000");
    TALK(me, "copy b c", ":1");
    leave("c", 8004);
    TALK(me, "pexpiretime c", ":1800000009000");
    leave("a", 9000); /* by another gateway */
    TALK(me, "pexpiretime a", ":1800000010000");
    rig->engine.clock_us = clock_after_stall_us;
    leave("b", 7980);
    TALK(me, "pexpiretime b", ":1800000009000");
}

TEST(moving_a_key_does_not_prolong_it)
{
    unsigned moves = 0;

    TALK(me, "set a 1 px 200", "+OK");
    do { /* Each timer starts when its commit is over, and no time passes between the moves. */
        say(me, moves++ % 2 == 0 ? "rename a b" : "rename b a");
        rig_answer_round(rig);
        pass(10);
    } while (strcmp(heard(me), "+OK") == 0 && moves < 100);
    assert_in_range(moves, 20, 22);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_all, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(a_pipeline_takes_a_few_rounds),
        CASE(a_command_by_itself_is_one_request),
        CASE(a_conditional_write_is_a_read_and_a_commit),
        CASE(each_command_keeps_its_reply_and_its_error),
        CASE(reads_of_a_pipeline_do_not_go_back_in_time),
        CASE(the_habits_of_a_user_choose_what_runs_together),
        CASE(pipelines_that_fill_the_round_trip_need_no_transaction),
        CASE(slow_transactions_make_pipelines_write_one_by_one),
        CASE(reads_take_one_request_and_no_lock),
        CASE(steps_that_an_atomic_read_has_not_reached_run_after_it),
        CASE(a_key_of_a_later_instant_serves_no_step_with_other_keys),
        CASE(reads_go_ahead_of_a_write_by_themselves_where_round_trips_are_short),
        CASE(a_read_that_answers_no_step_becomes_a_transaction),
        CASE(connections_that_share_a_key_commit_together),
        CASE(pipelines_merge_only_while_their_values_fit_a_staged_commit),
        CASE(writes_wait_for_a_reader_and_readers_not_for_each_other),
        CASE(a_watch_notices_a_write_in_its_own_batch),
        CASE(a_watch_of_a_stream_ignores_its_consumers),
        CASE(a_watch_of_a_stream_tells_consumers_from_writers_in_its_own_batch),
        CASE(an_unknown_outcome_is_told_to_the_writes_of_the_batch),
        CASE(the_error_of_one_command_fails_no_other),
        CASE(a_pipeline_gets_through_while_a_key_is_overwritten_from_outside),
        CASE(a_slow_commit_is_repeated_with_heartbeats),
        CASE(contention_is_called_contention),
        CASE(a_reader_that_starves_holds_no_writer_up),
        CASE(a_date_reads_back_as_it_was_given),
        CASE(moving_a_key_does_not_prolong_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
