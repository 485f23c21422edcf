// SPDX-License-Identifier: Apache-2.0
/* What tools and operators see: INFO, CONFIG, SLOWLOG, MONITOR, and inline commands. */
#include "gateway/commands/server/categories.h"
#include "gateway/commands/server/stats.h"
#include "tests/gateway/talk.h"

static void type(struct session *s, const char *text)
{
    session_receive(s, word_of(text));
    rig_advance(rig);
}

/* Takes the output, and says whether it has this text. */
static bool has_heard(struct session *s, const char *text)
{
    struct bytes output;
    bool has;

    rig_answer_all(rig);
    output = buffer_bytes(&s->output);
    has = output.n > 0 && memmem(output.p, output.n, text, strlen(text)) != NULL;
    buffer_clear(&s->output);
    return has;
}

TEST(inline_commands_have_quotes)
{
    type(me, "set 'a b' \"1\\x32\\\"\"\r\n\r\nget \"a b\"\nexists ''x\n");
    HEARS(me, "+OK $3 12\" -ERR");
    assert_true(session_is_over(me));
}

/* GW-2 */
TEST(a_web_page_runs_no_command)
{
    type(me, "POST /\" HTTP/1.1\r\nHost: localhost\r\n\r\nset a 1\r\n");
    assert_true(has_heard(me, "not HTTP"));
    assert_int_equal(rig->writes, 0);
}

/* GW-23 */
TEST(info_counts_the_keys_that_its_user_may_scan)
{
    TALK(me, "mset a:1 1 b:1 2;select 7;set a:2 3 px 5000", "+OK +OK +OK");
    say(me, "info keyspace");
    assert_true(
        has_heard(me, "db0:keys=2,expires=0,avg_ttl=0\r\ndb7:keys=1,expires=1,avg_ttl=5000"));
    assert_int_equal(access_add_typed(&rig->user.copied.access, "read,scan:b:"), OK);
    say(me, "info keyspace");
    assert_true(has_heard(me, "# Keyspace\r\ndb0:keys=1,expires=0,avg_ttl=0\r\n\r\n"));
}

TEST(info_counts_few_keys_anew_although_the_store_is_far)
{
    say(me, "info keyspace");
    rig_pass_time(rig, 50);
    assert_true(has_heard(me, "# Keyspace\r\n\r\n"));
    TALK(me, "set a 1", "+OK");
    say(me, "info keyspace");
    assert_true(has_heard(me, "db0:keys=1,"));
}

TEST(info_counts_hits_calls_and_errors)
{
    TALK(me, "set a x;get a;get b;incr a;get", "+OK $1 x $-1 -ERR -ERR");
    say(me, "info stats");
    assert_true(has_heard(me, "keyspace_hits:1\r\nkeyspace_misses:1\r\n"));
    say(me, "info commandstats");
    assert_true(has_heard(me, "cmdstat_get:calls=2,usec=0,usec_per_call=0.00,rejected_calls=1,"));
    say(me, "info errorstats");
    assert_true(has_heard(me, "errorstat_ERR:count=2\r\n"));
}

static void expect_in_info(const char *line)
{
    say(me, "info everything");
    assert_true(has_heard(me, line));
}

TEST(what_libraries_expect_is_no_error)
{
    TALK(me, "evalsha 0123456789012345678901234567890123456789 0;hello 4", "-NOSCRIPT -NOPROTO");
    TALK(me, "xgroup create s g 0 mkstream;xgroup create s g 0", "+OK -BUSYGROUP");
    session_set_user(other, NULL);
    TALK(other, "ping;unsubscribe", "-NOAUTH -NOAUTH");
    TALK(me, "client maint_notifications on", "-ERR");
    expect_in_info("total_error_replies:0\r");
    expect_in_info("avocado_probing:6\r");
    TALK(other, "get a", "-NOAUTH");
    expect_in_info("total_error_replies:1\r");
}

TEST(errors_within_an_exec_count)
{
    TALK(me, "set a -x;multi;get a;incr a;exec", "+OK +OK +QUEUED +QUEUED *2 $2 -x -ERR");
    TALK(me, "multi;ping;incr a;exec", "+OK +QUEUED +QUEUED *2 +PONG -ERR");
    TALK(me, "multi;evalsha 0123456789012345678901234567890123456789 0;exec",
         "+OK +QUEUED *1 -NOSCRIPT");
    expect_in_info("total_error_replies:3\r");
    expect_in_info("rejected_calls=0,failed_calls=2\r");
}

TEST(an_error_that_a_script_makes_up_is_no_failure_of_the_cluster)
{
    TALK(me, "eval return{err=\"UNAVAILABLE\\32seat\"} 0", "-UNAVAILABLE");
    expect_in_info("total_error_replies:1\r");
    expect_in_info("avocado_unavailable:0\r");
}

TEST(resetstat_clears_info_but_not_the_metrics)
{
    const struct bytes name = word_of("get");
    const struct engine *e = &rig->engine;
    const size_t row = (size_t)(command_find(&e->table, &name, 1) - e->table.rows);

    TALK(me, "get a;get a;get;config resetstat;get a", "$-1 $-1 -ERR +OK $-1");
    say(me, "info commandstats");
    assert_true(has_heard(me, "cmdstat_get:calls=1,usec=0,usec_per_call=0.00,rejected_calls=0,"));
    say(me, "info latencystats");
    assert_true(has_heard(me, "latency_percentiles_usec_get:p50=1.500,p99=1.990,p99.9=1.999\r\n"));
    assert_int_equal(stats_of_command(e, row)->duration.buckets[0], 3);
    assert_int_equal(stats_of_command(e, row)->rejected, 1);
}

TEST(config_set_never_pretends)
{
    TALK(me, "config set maxmemory 1;config set appendonly yes;config set appendonly no",
         "-ERR -ERR +OK");
    TALK(me, "config set hz 5 databases 9;config get hz", "-ERR *2 $2 hz $2 10");
    TALK(me, "config set list-max-ziplist-size 7;config get list-max-listpack-size",
         "+OK *2 $22 list-max-listpack-size $1 7");
}

/* KND-11: a native client can store any kind. */
TEST(dump_refuses_a_value_of_no_data_type)
{
    TALK(me, "sadd a x", ":1");
    rig->keys[0].cell.kind = KIND_ALIASED;
    TALK(me, "type a;dump a", "+unknown -WRONGTYPE");
}

TEST(the_slow_log_has_no_values)
{
    TALK(me, "get quick", "$-1");
    say(me, "set slow secret");
    rig_pass_time(rig, 50);
    HEARS(me, "+OK");
    TALK(me, "slowlog get", "*1 *6 :0 :1800000000 :50000 *3 $3 SET $4 slow $22 ... $0  $0 ");
    TALK(me, "slowlog reset;slowlog len", "+OK :0");
}

/* The newest entry after a slow pipeline. */
static void log_slowly(const char *commands)
{
    say(me, commands);
    rig_pass_time(rig, 50);
    assert_true(has_heard(me, "+OK"));
    say(me, "slowlog get 1");
}

TEST(a_slow_exec_names_its_commands)
{
    log_slowly("multi;set a secret;incr n;incr n;exec");
    assert_true(has_heard(me, "*3\r\n$4\r\nEXEC\r\n$3\r\nSET\r\n$14\r\nINCR (2 times)\r\n"));
    log_slowly("multi;ping;select 3;incr n;exec");
    assert_true(has_heard(me, "EXEC\r\n$4\r\nPING\r\n$6\r\nSELECT\r\n$4\r\nINCR\r\n"));
    log_slowly("multi;get a;del a;ttl a;pttl a;type a;llen a;hlen a;scard a;zcard a;get a;xlen a;"
               "exec");
    assert_true(has_heard(me, "SCARD\r\n$21\r\n... (2 more commands)\r\n"));
}

TEST(the_slow_log_marks_a_key_that_is_cut)
{
    char command[256];

    (void)snprintf(command, sizeof(command), "set %0*d v", WORD_QUOTED_MAX, 1);
    log_slowly(command);
    assert_true(has_heard(me, "0001\r\n"));
    (void)snprintf(command, sizeof(command), "set %0*d v", WORD_QUOTED_MAX + 1, 10);
    log_slowly(command);
    assert_true(has_heard(me, "0001... (more bytes)\r\n"));
}

TEST(a_pipeline_makes_one_slow_entry_for_each_name)
{
    for (int i = 0; i < 2; i++) {
        say(me, "set a 1;set b 1;incr n;set c 1");
        rig_pass_time(rig, 50);
        assert_true(has_heard(me, "+OK"));
    }
    TALK(me, "slowlog len", ":4");
}

/* Logs the session in as a further user, who has this one rule. */
static void log_in_as(struct session *s, struct user *u, const char *rule)
{
    *u = (struct user){.name = rule, .value_max = RIG_VALUE_MAX, .habits = rig->user.habits};
    assert_int_equal(access_add(&u->copied.access, rule), OK);
    engine_add_user(&rig->engine, u);
    session_vouch(s, u, &u->copied.access);
}

static bool has_slow_echo(struct session *s)
{
    say(s, "slowlog get -1");
    return has_heard(s, "ECHO");
}

TEST(a_user_cannot_hide_from_the_administrators_slow_log)
{
    static struct user early, late;

    log_in_as(other, &early, "read:a");
    TALK(me, "config set slowlog-log-slower-than 0", "+OK");
    TALK(other, "echo a", "$1 a");
    assert_true(has_slow_echo(me) && has_slow_echo(other));
    TALK(me, "slowlog reset", "+OK");
    assert_false(has_slow_echo(other));
    TALK(other, "config set slowlog-log-slower-than -1;slowlog reset;echo a;slowlog len",
         "+OK +OK $1 a :0");
    TALK(other, "config set slowlog-max-len 0;slowlog reset", "+OK +OK");
    assert_true(has_slow_echo(me));
    log_in_as(&rig->sessions[2], &late, "read:b");
    TALK(&rig->sessions[2], "config get slowlog-log-*", "*2 $23 slowlog-log-slower-than $1 0");
}

TEST(the_right_status_resets_only_its_own_view_of_the_slow_log)
{
    static struct user watcher;

    log_in_as(other, &watcher, "status:");
    TALK(me, "config set slowlog-log-slower-than 0;echo a", "+OK $1 a");
    assert_true(has_slow_echo(other));
    TALK(other, "slowlog reset", "+OK");
    assert_true(has_slow_echo(me) && !has_slow_echo(other));
}

TEST(only_an_administrator_changes_tcp_keepalive)
{
    static struct user application;

    log_in_as(other, &application, "read:a");
    TALK(other, "config set tcp-keepalive 5;config set tcp-keepalive 120", "-ERR +OK");
    TALK(me, "config set tcp-keepalive -1;config set tcp-keepalive 5", "-ERR +OK");
    TALK(other, "config get tcp-keepalive", "*2 $13 tcp-keepalive $1 5");
}

TEST(all_errors_count_however_many_codes_there_are)
{
    for (int i = 0; i < 40; i++) {
        char command[64];

        (void)snprintf(command, sizeof(command), "eval return{err='E%d'} 0", i);
        say(me, command);
        assert_true(has_heard(me, "-E"));
    }
    say(me, "info stats");
    assert_true(has_heard(me, "total_error_replies:40\r"));
}

TEST(the_wait_of_a_blocking_command_shows_in_the_metrics_and_not_in_info)
{
    uint64_t total_us = 0;

    TALK(me, "brpop jobs 2", "");
    rig_pass_time(rig, 2001);
    HEARS(me, "*-1");
    for (size_t row = 0; row < rig->engine.table.n; row++) {
        const struct command_stats *n = stats_of_command(&rig->engine, row);

        total_us += n == NULL ? 0 : n->duration.sum_us;
    }
    assert_in_range(total_us, 2000000, 2010000);
    say(me, "info commandstats");
    assert_true(has_heard(me, "cmdstat_brpop:calls=1,usec=0,"));
}

TEST(bitcount_needs_no_end)
{
    TALK(me, "set s foobar;bitcount s 0;bitcount s 1;bitcount s -1;bitcount s -99;bitcount s 6",
         "+OK :26 :22 :4 :26 :0");
    TALK(me, "bitcount none 1;bitcount s bit;bitcount s 1 bit", ":0 -ERR -ERR");
}

TEST(a_monitor_sees_commands_and_no_password)
{
    TALK(me, "monitor", "+OK");
    TALK(other, "auth secret", "+OK");
    assert_false(has_heard(me, "secret"));
    TALK(other, "set a \"\n", "+OK");
    assert_true(has_heard(me, "] \"set\" \"a\" \"\\\"\\x0a\"\r\n"));
}

TEST(replies_can_be_switched_off)
{
    TALK(me, "client reply skip;incr a;incr a;client reply off;incr a;client reply on;get a",
         ":2 +OK $1 3");
}

TEST(error_codes_may_have_digits_and_underscores)
{
    type(me, "eval \"return redis.error_reply('MY_CODE2 text')\" 0\r\n");
    HEARS(me, "-MY_CODE2");
    say(me, "info errorstats");
    assert_true(has_heard(me, "errorstat_MY_CODE2:count=1\r\n"));
}

TEST(getkeys_names_the_key_behind_store)
{
    TALK(me, "command getkeys sort a store b store c get store alpha", "*2 $1 a $1 c");
    TALK(me, "command getkeys georadiusbymember a store 1 km storedist b", "*2 $1 a $1 b");
    TALK(me, "command getkeys sort a store;command getkeys sort_ro a store b", "*1 $1 a *1 $1 a");
}

TEST(save_spoils_a_transaction)
{
    TALK(me, "multi;set a 1;save;exec;get a", "+OK +QUEUED -ERR -EXECABORT $-1");
}

/* ACL-12: no rule about keys restrains a command without keys, so denying @dangerous has to cover
 * it, unless somebody has decided here that it is harmless. Channels have rules of their own, and
 * scripts and transactions are checked command by command. */
TEST(commands_without_keys_are_dangerous_unless_listed)
{
    static const char harmless[] =
        " acl|cat acl|whoami asking auth client|caching client|getname client|getredir client|id"
        " client|info client|no-touch client|reply client|setinfo client|setname client|tracking"
        " client|trackinginfo cluster|info cluster|keyslot cluster|myid cluster|nodes"
        " cluster|shards cluster|slots command command|count command|docs command|getkeys"
        " command|getkeysandflags command|info command|list dbsize echo ft._list ft.aggregate"
        " ft.aliasadd ft.aliasdel ft.aliasupdate ft.alter ft.config ft.create ft.cursor|del"
        " ft.cursor|read ft.dictadd ft.dictdel ft.dictdump ft.drop ft.explain ft.explaincli"
        " ft.hybrid ft.info ft.profile ft.search ft.spellcheck ft.sugadd ft.sugdel ft.sugget"
        " ft.suglen ft.syndump ft.synupdate ft.tagvals hello lolwut memory|doctor memory|stats"
        " ping quit randomkey readonly readwrite reset scan select"
        " sentinel|get-master-addr-by-name sentinel|master sentinel|masters sentinel|myid"
        " sentinel|replicas sentinel|sentinels sentinel|slaves time vadd vsim wait waitaof ";
    const struct command_table *t = &rig->engine.table;
    struct command_mask denied;
    struct bytes unknown;

    assert_true(
        denials_parse(t, word_of("@dangerous,@pubsub,@scripting,@transaction"), &denied, &unknown));
    for (size_t i = 0; i < t->n; i++) {
        const struct command *command = t->rows[i].command;
        char name[COMMAND_TITLE_MAX + 2];

        (void)snprintf(name, sizeof(name), " %s ", command->name);
        if (command->keys == KEYS_NONE && command->run != NULL && command->run != cmd_help &&
            !command_mask_has(&denied, i) && strstr(harmless, name) == NULL) {
            fail_msg("%s is neither CAT_DANGEROUS nor listed as harmless", command->name);
        }
    }
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(inline_commands_have_quotes),
        CASE(a_web_page_runs_no_command),
        CASE(info_counts_the_keys_that_its_user_may_scan),
        CASE(info_counts_few_keys_anew_although_the_store_is_far),
        CASE(info_counts_hits_calls_and_errors),
        CASE(what_libraries_expect_is_no_error),
        CASE(errors_within_an_exec_count),
        CASE(an_error_that_a_script_makes_up_is_no_failure_of_the_cluster),
        CASE(resetstat_clears_info_but_not_the_metrics),
        CASE(config_set_never_pretends),
        CASE(dump_refuses_a_value_of_no_data_type),
        CASE(the_slow_log_has_no_values),
        CASE(a_slow_exec_names_its_commands),
        CASE(the_slow_log_marks_a_key_that_is_cut),
        CASE(a_pipeline_makes_one_slow_entry_for_each_name),
        CASE(a_user_cannot_hide_from_the_administrators_slow_log),
        CASE(the_right_status_resets_only_its_own_view_of_the_slow_log),
        CASE(only_an_administrator_changes_tcp_keepalive),
        CASE(all_errors_count_however_many_codes_there_are),
        CASE(the_wait_of_a_blocking_command_shows_in_the_metrics_and_not_in_info),
        CASE(bitcount_needs_no_end),
        CASE(a_monitor_sees_commands_and_no_password),
        CASE(replies_can_be_switched_off),
        CASE(error_codes_may_have_digits_and_underscores),
        CASE(save_spoils_a_transaction),
        CASE(getkeys_names_the_key_behind_store),
        CASE(commands_without_keys_are_dangerous_unless_listed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
