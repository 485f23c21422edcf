// SPDX-License-Identifier: Apache-2.0
/* The pure rooms of the gateway. */
#include "tests/gateway/talk.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <sys/wait.h>
#include <unistd.h>

static void start_over(void)
{
    (void)tear_down(NULL);
    (void)set_up(NULL);
}

static void expect_at_every_split(const char *input, const char *replies, bool ends)
{
    for (size_t at = 0; at <= strlen(input); at++) {
        start_over();
        session_receive(me, (struct bytes){(const uint8_t *)input, at});
        rig_answer_all(rig);
        if (session_room(me) > 0) {
            session_receive(me, word_of(input + at));
        }
        HEARS(me, replies);
        assert_int_equal(session_is_over(me), ends);
    }
}

TEST(requests_may_be_cut_anywhere)
{
    expect_at_every_split(
        "*3\r\n$3\r\nsEt\r\n$2\r\n\r\n\r\n$10\r\n0123456789\r\n\r\n*0\r\nping\n"
        "*2\r\n$3\r\nGET\r\n$2\r\n\r\n\r\nECHO  x\r\n*2\r\n$4\r\necho\r\n$0\r\n\r\n",
        "+OK +PONG $10 0123456789 $1 x $0 ", false);
}

TEST(nothing_runs_behind_a_malformed_request) /* GW-1, GW-2 */
{
    static const char *const bad[] = {"*-1\r\n",
                                      "*+1\r\n",
                                      "*01\r\n",
                                      "*\r\n",
                                      "*1\n",
                                      "*1\rx",
                                      "*524289\r\n",
                                      "*18446744073709551617\r\n",
                                      "*1\r\n:1\r\n",
                                      "*1\r\n$-1\r\n",
                                      "*1\r\n$3\r\nping\r\n",
                                      "*1\r\n$5\r\nping\r\n",
                                      "*1\r\n$1073741824\r\n",
                                      "POST / HTTP/1.1\r\n",
                                      "PING / HTTP/1.1\r\n",
                                      "SET a \"b\r\n",
                                      "\x16\x03\x01"};
    char input[128];

    for (size_t i = 0; i < countof(bad); i++) {
        (void)snprintf(input, sizeof(input), "*2\r\n$4\r\nincr\r\n$1\r\nn\r\n%sPING\r\n", bad[i]);
        expect_at_every_split(input, ":1 -ERR", true);
    }
}

TEST(an_oversized_request_is_skipped_without_memory)
{
    static const uint8_t piece[STEP_BYTES_MAX / 1024];

    session_receive(me, word_of("*3\r\n$3\r\nset\r\n$1\r\nk\r\n$100663296\r\n"));
    for (int i = 0; i < 1024; i++) {
        session_receive(me, (struct bytes){piece, sizeof(piece)});
        HEARS(me, "");
        assert_int_equal(me->memory.used, 0);
    }
    session_receive(me, word_of("\r\n"));
    TALK(me, "get k", "-ERR $-1");
}

TEST(every_row_of_the_table_is_found)
{
    const struct command_table *t = &rig->engine.table;

    for (size_t i = 0; i < t->n; i++) {
        const char *name = t->rows[i].command->name;
        const size_t n = strcspn(name, "|");
        const struct bytes argv[] = {{(const uint8_t *)name, n},
                                     word_of(name + n + (name[n] != 0))};

        assert_ptr_equal(command_find(t, argv, name[n] == '|' ? 2 : 1), &t->rows[i]);
        assert_true(t->rows[i].command->keys == KEYS_NONE ||
                    (t->rows[i].command->flags & ACCESS_RIGHTS) != 0);
    }
    TALK(me, "client|id;client nothing;client;x\r\n+OK y\r\n+OK", "-ERR -ERR -ERR -ERR");
}

TEST(a_reply_is_in_the_protocol_of_its_command) /* GW-3 */
{
    say(me, "get a;hello 3;get a");
    assert_memory_equal(heard(me), "$-1 %8 ", 7);
    TALK(me, "mget a;config get save;reset;mget a", "*1 _ %1 $4 save $0  +RESET *1 $-1");
}

TEST(a_transaction_that_is_overtaken_runs_again_and_publishes_once) /* GW-5 */
{
    TALK(other, "auth secret;set n 1", "+OK +OK");
    say(me, "hello 3;subscribe news");
    (void)heard(me);
    say(me, "multi;publish news x;incr n;exec");
    rig_answer(rig, AVO_OK);
    rig_put(rig, "n", "11");
    HEARS(me, "+OK +QUEUED +QUEUED *2 :1 :12 >3 $7 message $4 news $1 x");
}

TEST(watch_fails_whenever_the_client_may_have_seen_another_state)
{
    TALK(me, "set a 1;watch a;multi;incr a;exec", "+OK +OK +OK +QUEUED *1 :2");
    TALK(me, "watch a;set a 2;multi;incr a;exec", "+OK +OK +OK +QUEUED *-1");
    TALK(me, "watch b;set b 1;del b;multi;incr b;exec", "+OK +OK :1 +OK +QUEUED *-1");
    TALK(me, "watch a b a;set b 1;multi;incr a;exec", "+OK +OK +OK +QUEUED *-1");
    TALK(me, "watch c", "+OK");
    TALK(other, "auth secret;set c 1", "+OK +OK");
    TALK(me, "multi;incr c;exec", "+OK +QUEUED *-1");
    say(me, "watch a");
    rig_answer(rig, AVO_UNAVAILABLE);
    TALK(me, "multi;incr a;exec;get a", "-CLUSTERDOWN +OK +QUEUED *-1 $1 2");
}

TEST(several_keys_are_read_and_written_at_one_instant)
{
    TALK(other, "auth secret;mset a 1 b 1", "+OK +OK");
    say(me, "mget a b");
    rig_answer(rig, AVO_OK);
    rig_put(rig, "a", "2");
    rig_put(rig, "b", "2");
    HEARS(me, "*2 $1 2 $1 2");

    TALK(me, "watch new;multi;incr new;incr b", "+OK +OK +QUEUED +QUEUED");
    say(me, "exec");
    rig_answer(rig, AVO_OK);
    rig_put(rig, "b", "10");
    HEARS(me, "*2 :1 :11");
    TALK(me, "pexpire b 70;rename b c;copy c d;pttl d;msetnx b 1 c 1;exists b",
         ":1 +OK :1 :70 :0 :0");
}

TEST(one_by_one_gives_up_atomicity_only_without_watch)
{
    rig->user.habits.one_by_one = true;
    TALK(me, "multi;incr a;incr b;exec;ping", "+OK +QUEUED +QUEUED *2 :1 :1 +PONG");
    TALK(me, "watch a;incr a;multi;incr b;exec", "+OK :2 +OK +QUEUED *-1");
    say(me, "mset a 5 b 5");
    rig_answer(rig, AVO_OK);
    rig_answer(rig, AVO_UNAVAILABLE);
    HEARS(me, "-INDETERMINATE");
}

TEST(no_error_makes_a_client_write_twice) /* GW-6, GW-7 */
{
    static const struct {
        const char *text;
        int good; /* answers before the fault */
        enum avo_status fault;
        const char *replies;
    } cases[] = {
        {"incr a", 0, AVO_UNAVAILABLE, "-CLUSTERDOWN"},
        {"incr a", 0, AVO_INDETERMINATE, "-INDETERMINATE"},
        {"incr a;incr b", 0, AVO_UNAVAILABLE, "-UNAVAILABLE -UNAVAILABLE"},
        {"incr a;incr b", 1, AVO_UNAVAILABLE, ":1 -UNAVAILABLE"},
        {"set a 1;publish c a;ping", 0, AVO_INDETERMINATE, "-INDETERMINATE -UNAVAILABLE +PONG"},
        {"mset a 1 b 1", 2, AVO_INDETERMINATE, "-INDETERMINATE"},
        {"mset a 1 b 1;exists a", 1, AVO_TOO_BIG, "-ERR :0"},
        {"mset a 1 b 1;exists a", 2, AVO_HOST_MEMORY, "-OOM :0"},
        {"multi;incr a;exec", 1, AVO_INDETERMINATE, "+OK +QUEUED -INDETERMINATE"},
        {"get b;multi;incr a;exec", 0, AVO_BUSY, "$-1 +OK +QUEUED *1 :1"},
        {"get b;multi;incr a;exec", 0, AVO_UNAVAILABLE, "-UNAVAILABLE +OK +QUEUED -UNAVAILABLE"},
        /* GW-54: a request that overload has kept from having any effect is made again. */
        {"incr a;incr b", 0, AVO_BUSY, ":1 :1"},
        {"multi;incr a;incr b;exec", 4, AVO_BUSY, "+OK +QUEUED +QUEUED *2 :1 :1"},
        {"set a 1;incr b", 0, AVO_HOST_MEMORY, "-OOM :1"},
    };

    for (size_t i = 0; i < countof(cases); i++) {
        start_over();
        say(me, cases[i].text);
        for (int k = 0; k < cases[i].good; k++) {
            rig_answer(rig, AVO_OK);
        }
        rig_answer(rig, cases[i].fault);
        HEARS(me, cases[i].replies);
        TALK(me, "incr later", ":1");
    }
}

TEST(a_scan_walks_the_prefixes_of_its_user) /* GW-10 */
{
    char text[64], found[64] = "", cursor[24] = "0", key[8];

    TALK(me, "mset a 0 b1 0 b2 0 bb 0 c 0 d1 0 e 0", "+OK");
    assert_true(access_add(&rig->user.copied.access, "scan:d") == OK &&
                access_add(&rig->user.copied.access, "scan:bb") == OK &&
                access_add(&rig->user.copied.access, "scan:b") == OK &&
                access_add(&rig->user.copied.access, "read:c") == OK);
    do {
        (void)snprintf(text, sizeof(text), "scan %s count 1", cursor);
        say(me, text);
        assert_int_equal(sscanf(heard(me), "*2 $%*s %23s *1 $2 %7s", cursor, key), 2);
        (void)snprintf(found + strlen(found), sizeof(found) - strlen(found), "%s", key);
    } while (strcmp(cursor, "0") != 0 && strlen(found) < sizeof(found) / 2);
    assert_string_equal(found, "b1b2bbd1");
    TALK(me, "scan 0 match b[^1b];scan 0 match c*;scan 17", "*2 $1 0 *1 $2 b2 *2 $1 0 *0 -ERR");
}

TEST(the_rules_of_a_certificate_bind_too) /* GW-14 */
{
    struct access narrow = {0};

    assert_int_equal(access_add(&narrow, "write:a"), OK);
    session_vouch(other, &rig->user, &narrow);
    TALK(other, "set a 1;set b 1;mset a 2 b 2;get a;set a 3 get;set a 3 nx;subscribe a;scan 0",
         "+OK -NOPERM -NOPERM -NOPERM -NOPERM -NOPERM -NOPERM *2 $1 0 *0");
    TALK(other, "mset a 2 a2 2;rename a a2;copy b a;mset a 0 a 1", "-NOPERM -NOPERM -NOPERM +OK");
    TALK(other, "psubscribe *", "*3 $10 psubscribe $1 * :1");
    TALK(me, "publish a secret;get a", ":0 $1 1");
}

static const char *anonymous_hears(const char *input)
{
    start_over();
    session_receive(other, word_of(input));
    return heard(other);
}

TEST(limits_before_login) /* GW-12 */
{
    assert_string_equal(anonymous_hears("*10\r\n$4096\r\n"), "");
    assert_string_equal(anonymous_hears("*11\r\n"), "-ERR");
    assert_string_equal(anonymous_hears("*1\r\n$4097\r\n"), "-ERR");
    start_over();
    assert_int_equal(session_room(other), 16384);
    while (session_room(other) > 0) {
        say(other, "ping");
    }
    assert_in_range(buffer_length(&other->output), 4096, 4096 + 40);
    start_over();
    TALK(other, "auth x;get a;auth secret;exists 1 2 3 4 5 6 7 8 9 10;auth x;get a;reset;get a",
         "-WRONGPASS -NOAUTH +OK :0 -WRONGPASS $-1 +RESET -NOAUTH");
    TALK(other, "auth x;auth x;hello 3 auth u x;auth secret", "-WRONGPASS -WRONGPASS -WRONGPASS");
    assert_true(session_is_over(other));
}

TEST(memory_may_run_out_anywhere)
{
    bool failed = true;

    for (size_t limit = 0; failed; limit += 40) {
        start_over();
        rig->engine.allocator.limit = limit;
        say(me, "mset a 1 b 2;watch a d;multi;append a x;rename a b;mget a b;exec;"
                "set a 1 pxat 1900000000000;incr b;incr c;get d;scan 0 count 1;subscribe c");
        rig_answer_all(rig);
        failed = me->memory.failed;
        assert_int_equal(me->calls_n, 0);
    }
}

#if __has_feature(undefined_behavior_sanitizer) || defined(_FORTIFY_SOURCE)
#define CHECKS_BOUNDS

/* Whether a process survives clearing the first `n` arguments of a call that has two. */
static bool survives_clearing(volatile size_t n)
{
    static const char request[] = "*2\r\n$3\r\nget\r\n$1\r\na\r\n";
    const struct resp_event event = {.kind = RESP_REQUEST, .length = strlen(request), .argc = 2};
    struct call *c = call_new(me, &event, (const uint8_t *)request);
    const pid_t child = fork();
    int status = 0;

    assert_non_null(c);
    assert_true(child >= 0);
    if (child == 0) {
        (void)dup2(open("/dev/null", O_WRONLY), STDERR_FILENO);
#if __has_feature(undefined_behavior_sanitizer)
        c->argv[n - 1].n = 0; /* For a whole element, clang allows the index just past the end. */
#else
        memset(c->argv, 0, n * sizeof(struct bytes));
#endif
        _exit(0);
    }
    call_release(c);
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* The request follows argv in the same block, so only counted_by reveals this overrun. */
TEST(an_overrun_of_the_arguments_ends_the_process)
{
    assert_true(survives_clearing(2));
    assert_false(survives_clearing(3));
}
#endif

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(requests_may_be_cut_anywhere),
        CASE(nothing_runs_behind_a_malformed_request),
        CASE(an_oversized_request_is_skipped_without_memory),
        CASE(every_row_of_the_table_is_found),
        CASE(a_reply_is_in_the_protocol_of_its_command),
        CASE(a_transaction_that_is_overtaken_runs_again_and_publishes_once),
        CASE(watch_fails_whenever_the_client_may_have_seen_another_state),
        CASE(several_keys_are_read_and_written_at_one_instant),
        CASE(one_by_one_gives_up_atomicity_only_without_watch),
        CASE(no_error_makes_a_client_write_twice),
        CASE(a_scan_walks_the_prefixes_of_its_user),
        CASE(the_rules_of_a_certificate_bind_too),
        CASE(limits_before_login),
        CASE(memory_may_run_out_anywhere),
#ifdef CHECKS_BOUNDS
        CASE(an_overrun_of_the_arguments_ends_the_process),
#endif
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
