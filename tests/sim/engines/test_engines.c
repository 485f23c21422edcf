// SPDX-License-Identifier: Apache-2.0
/* A gateway with two engines looks like one server (GW-69 to GW-73, GW-78). The fault profile
 * `engines` checks order and atomicity while connections move at random. */
#include "gateway/commands/server/log_writer.h"
#include "gateway/engine/group.h"
#include "sim/gateway/proxy_internal.h"
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

static struct connection *at_main, *at_extra;
static struct log_writer writer;

static bool is_at_extra(const struct connection *c)
{
    return proxy_is_at_extra_engine(c->gateway, c->session);
}

static void send_out(struct connection *c)
{
    proxy_move_session(c->gateway, c->session);
    assert_true(is_at_extra(c));
}

/* The extra engine is the first proxy, because that is closed first. */
static void open_gateway_with(struct proxy_config config)
{
    struct swarm s = trips_swarm(3, RTT_NS);

    s.clients_n = 2;
    s.has_access_log = true;
    config.habits.timeout_ms = 900;
    s.txn.inner_max = 2048;
    w = (struct world_of_test){.trips = trips_open_planted(&s, 1, 0)};
    for (uint32_t i = 0; i < 2; i++) {
        config.sessions_n = i == 0 ? 0 : 4;
        w.gateways[i] = trips_gateway(w.trips, i, config);
    }
    proxy_add_engine(w.gateways[1], w.gateways[0]);
    trips_pass(w.trips, 50 * RTT_NS);
    at_main = add_connection(1, NULL);
    at_extra = add_connection(1, NULL);
    send_out(at_extra);
}

static void open_gateway(unsigned plants)
{
    open_gateway_with((struct proxy_config){.plants = plants});
}

static void say(struct connection *c, const char *text)
{
    command(c, "%s", text);
    proxy_send(c->gateway, c->session);
}

/* Returns all that the connection has got after a while, and drops it. */
static const char *heard(struct connection *c)
{
    static char text[16384];
    struct buffer *replies = proxy_replies(c->gateway, c->session);

    trips_pass(w.trips, 30 * RTT_NS);
    (void)snprintf(text, sizeof(text), "%.*s", (int)buffer_length(replies),
                   buffer_length(replies) == 0 ? "" : (const char *)buffer_bytes(replies).p);
    proxy_drop_replies(c->gateway, c->session);
    c->owed_n = 0;
    return text;
}

static const char *answer(struct connection *c, const char *text)
{
    say(c, text);
    return heard(c);
}

#define ASSERT_HAS(text, part) assert_non_null(strstr(text, part))

static void commands_with_keys_stay_at_an_extra_engine(void **state)
{
    static const char *const commands[] = {"set a 1",    "multi",    "incr b", "hset c f v", "exec",
                                           "mget a b d", "select 1", "ping",   "nonsense"};

    (void)state;
    open_gateway(0);
    for (size_t i = 0; i < countof(commands); i++) {
        (void)answer(at_extra, commands[i]);
        assert_true(is_at_extra(at_extra));
    }
    assert_string_equal(answer(at_main, "get b"), "$1\r\n1\r\n");
    trips_close(w.trips);
}

static void administrators_see_all_engines(void **state)
{
    struct access rights = {0};

    (void)state;
    open_gateway(0);
    (void)answer(at_main, "config set slowlog-log-slower-than 0");
    (void)answer(at_extra, "hset h f v");
    ASSERT_HAS(answer(at_extra, "incr h"), "WRONGTYPE");
    ASSERT_HAS(answer(at_main, "client list"), "cmd=incr");
    ASSERT_HAS(answer(at_main, "info commandstats"), "cmdstat_hset:calls=1,");
    ASSERT_HAS(answer(at_main, "info errorstats"), "errorstat_WRONGTYPE:count=1");
    ASSERT_HAS(answer(at_main, "slowlog get"), "HSET");
    assert_int_equal(access_add(&rights, "read,write:h"), OK);
    proxy_set_rights(at_main->gateway, &rights);
    ASSERT_HAS(answer(at_extra, "get secret"), "NOPERM");
    ASSERT_HAS(answer(at_main, "acl log"), "secret");
    assert_true(is_at_extra(at_extra));
    assert_string_equal(answer(at_main, "client kill type normal"), ":3\r\n");
    assert_true(proxy_has_closed(at_extra->gateway, at_extra->session));
    trips_close(w.trips);
}

static void scripts_are_those_of_the_main_engine(void **state)
{
    static const char evalsha[] = "evalsha 8b7fc3b8e5f2ab1bd1ee6ec4de1a8d6b1c1d9d7f 0";
    char call[64];

    (void)state;
    open_gateway(0);
    ASSERT_HAS(answer(at_extra, evalsha), "NOSCRIPT");
    (void)snprintf(call, sizeof(call), "evalsha %.40s 0",
                   answer(at_main, "script load return(redis.call('incr','n'))") +
                       strlen("$40\r\n"));
    send_out(at_extra);
    assert_string_equal(answer(at_extra, call), ":1\r\n");
    assert_true(is_at_extra(at_extra));
    (void)answer(at_main, "script flush");
    ASSERT_HAS(answer(at_extra, call), "NOSCRIPT");

    /* The first run is dropped when it meets a command that needs the main engine. */
    for (int i = 0; i < 2; i++) {
        send_out(at_extra);
        (void)answer(at_extra, "eval redis.call('incr','n');redis.call('publish','c','m') 0");
        assert_false(is_at_extra(at_extra));
    }
    assert_string_equal(answer(at_main, "get n"), "$1\r\n3\r\n");
    trips_close(w.trips);
}

/* As in Redis, the waiter has the element before the producer's next command runs. */
static bool serves_waiter_at_once(unsigned plants, const char *push)
{
    bool is_served;

    open_gateway(plants);
    (void)answer(at_main, "rpush source job");
    assert_string_equal(answer(at_main, "blpop queue 0"), "");
    command(at_extra, "%s", push);
    is_served = strcmp(answer(at_extra, "llen queue"), ":1\r\n:0\r\n") == 0;
    ASSERT_HAS(heard(at_main), "job");
    trips_close(w.trips);
    return is_served;
}

static void a_push_goes_to_the_engine_of_its_waiter(void **state)
{
    static const char *const pushes[] = {"rpush queue job", "sort source alpha store queue",
                                         "eval return(redis.call('rpush','queue','job')) 0"};

    (void)state;
    for (size_t i = 0; i < countof(pushes); i++) {
        assert_true(serves_waiter_at_once(0, pushes[i]));
    }
    assert_false(serves_waiter_at_once(GATEWAY_PLANT_EXTRA_RUNS_ALL, pushes[0]));
    assert_false(serves_waiter_at_once(GATEWAY_PLANT_EXTRA_RUNS_ALL, pushes[1]));
}

static bool hears(unsigned plants, const char *first, const char *second, const char *expected)
{
    bool has_heard;

    open_gateway(plants);
    (void)answer(at_main, first);
    (void)answer(at_main, second);
    (void)answer(at_extra, "set observed 1");
    assert_true(is_at_extra(at_extra));
    has_heard = strstr(heard(at_main), expected) != NULL;
    trips_close(w.trips);
    return has_heard;
}

static void monitors_and_events_miss_no_command(void **state)
{
    static const char events_on[] = "config set notify-keyspace-events E$";

    (void)state;
    for (int i = 0; i < 2; i++) {
        const unsigned plants = i == 0 ? 0 : GATEWAY_PLANT_EXTRA_UNOBSERVED;

        assert_int_equal(hears(plants, "ping", "monitor", "observed"), i == 0);
        assert_int_equal(hears(plants, events_on, "psubscribe __key*", "observed"), i == 0);
    }
}

/* The lines of the text that begin with `start`, joined by spaces. */
static const char *lines_of(const char *text, const char *start)
{
    static char lines[1024];
    int n = 0;

    for (lines[0] = '\0'; (text = strstr(text, start)) != NULL; text++) {
        n +=
            snprintf(lines + n, sizeof(lines) - (size_t)n, "%.*s ", (int)strcspn(text, "\r"), text);
    }
    return lines;
}

/* The main engine stands still at first, so it finds its own command and the notices together. */
static void write_at_both_engines(struct connection *other)
{
    proxy_pause(at_main->gateway, now_ns() + 70 * RTT_NS);
    command(at_extra, "set k1 v px 500");
    (void)answer(at_extra, "hset k2 f v");
    (void)answer(at_extra, "eval redis.call('del','k2') 0");
    (void)answer(other, "publish __keyevent@0__:own k3");
    (void)answer(at_extra, "rpush k4 v");
    (void)answer(other, "del k4");
    assert_true(is_at_extra(at_extra));
}

static void events_of_all_engines_arrive_once_and_in_order(void **state)
{
    (void)state;
    open_gateway(0);
    (void)answer(at_main, "config set notify-keyspace-events EA");
    (void)answer(at_main, "psubscribe __key*");
    (void)answer(at_extra, "eval redis.call('del','k2') 0"); /* This fetches the script. */
    send_out(at_extra);
    write_at_both_engines(add_connection(1, NULL));
    trips_pass(w.trips, 1000 * RTT_NS);
    assert_string_equal(lines_of(heard(at_main), ":"),
                        ":set :expire :hset :del :own :rpush :del :expired ");
    trips_close(w.trips);
}

static void a_monitor_sees_all_engines_in_order(void **state)
{
    struct access rights = {0};

    (void)state;
    open_gateway(0);
    (void)answer(at_extra, "eval redis.call('del','k2') 0");
    send_out(at_extra);
    assert_string_equal(answer(at_main, "monitor"), "+OK\r\n");
    write_at_both_engines(add_connection(1, NULL));
    assert_string_equal(
        lines_of(heard(at_main), "\"k"),
        "\"k1\" \"v\" \"px\" \"500\" \"k2\" \"f\" \"v\" \"k3\" \"k4\" \"v\" \"k4\" ");
    assert_int_equal(access_add(&rights, "write:secret"), OK);
    proxy_set_rights(at_main->gateway, &rights);
    assert_string_equal(answer(at_extra, "set secret 1"), "+OK\r\n");
    assert_string_equal(heard(at_main), "");
    trips_close(w.trips);
}

static void tracking_hears_of_writes_at_an_extra_engine(void **state)
{
    static const char *const modes[] = {"client tracking on", "client tracking on bcast"};

    (void)state;
    for (size_t i = 0; i < countof(modes); i++) {
        open_gateway(0);
        (void)answer(at_main, "hello 3");
        assert_string_equal(answer(at_main, modes[i]), "+OK\r\n");
        (void)answer(at_main, "get cached");
        proxy_share(at_main->gateway);
        assert_string_equal(answer(at_extra, "set cached 1"), "+OK\r\n");
        assert_true(is_at_extra(at_extra));
        assert_string_equal(heard(at_main), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$6\r\ncached\r\n");
        trips_close(w.trips);
    }
}

/* Returns how many writes with long names are answered before one has to wait. */
static int count_writes(const char *prefix, int most)
{
    char key[1024];

    for (int i = 0; i < most; i++) {
        (void)snprintf(key, sizeof(key), "%s%0900d", prefix, i);
        proxy_command(at_extra->gateway,
                      (struct bytes[]){word_of("set"), word_of(key), word_of("v")}, 3);
        proxy_send(at_extra->gateway, at_extra->session);
        trips_pass(w.trips, 4 * RTT_NS);
        if (buffer_length(proxy_replies(at_extra->gateway, at_extra->session)) == 0) {
            return i;
        }
        proxy_drop_replies(at_extra->gateway, at_extra->session);
    }
    return most;
}

/* PUB-16. The main engine first stands still, and then cannot reach the broker. */
static void writes_wait_while_their_events_pile_up(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        open_gateway_with((struct proxy_config){.memory_max = 4 << 20});
        (void)answer(at_main, "config set notify-keyspace-events KE$");
        if (i == 0) {
            proxy_pause(at_main->gateway, now_ns() + 2000 * RTT_NS);
        } else {
            proxy_cut(at_main->gateway, UINT32_MAX, now_ns() + 2000 * RTT_NS);
        }
        assert_in_range(count_writes("k", 200), 20, 199);
        trips_pass(w.trips, 3000 * RTT_NS);
        (void)heard(at_extra);
        assert_string_equal(answer(at_extra, "set last v"), "+OK\r\n");
        trips_close(w.trips);
    }
}

static void note_turn(struct proxy *p)
{
    if (p->main == NULL && writer.log.engine != NULL) {
        log_writer_begin_turn(&writer);
    }
}

/* The simulator calls this with the main engine, also after a turn of the other. */
static void serve_log(struct run *r, struct proxy *p)
{
    const bool was_appending = writer.is_appending;

    if (writer.log.engine != NULL && proxy_paused_until(p) <= r->world.now_ns) {
        log_writer_serve(&writer, &p->user.user);
        if (was_appending != writer.is_appending || !TAILQ_EMPTY(&p->engine.woken)) {
            proxy_wake_at(p, r->world.now_ns + RTT_NS);
        }
    }
}

static void open_recording_gateway(void)
{
    struct access_log_settings settings = {.bytes = 16 << 20};

    open_gateway_with((struct proxy_config){.before_turn = note_turn, .after_turn = serve_log});
    assert_int_equal(access_add(&settings.keys, "read:card"), OK);
    log_writer_init(&writer, &at_main->gateway->engine, 1);
    writer.name = word_of("gateway");
    writer.log.queue_max = 64 << 10;
    log_writer_configure(&writer, &settings);
    proxy_share(at_main->gateway);
}

static void close_recording_gateway(void)
{
    trips_pass(w.trips, 6000 * RTT_NS);
    assert_true(log_writer_is_idle(&writer));
    assert_int_equal(proxy_counters(at_main->gateway)->access_log_dropped, 0);
    log_writer_fini(&writer);
    writer = (struct log_writer){0};
    proxy_share(at_main->gateway);
    trips_close(w.trips);
}

/* LOG-6 */
static void an_extra_engine_uses_no_recorded_key_before_the_start_is_stored(void **state)
{
    (void)state;
    open_recording_gateway();
    proxy_pause(at_main->gateway, now_ns() + 200 * RTT_NS);
    assert_string_equal(answer(at_extra, "set other 1"), "+OK\r\n");
    assert_string_equal(answer(at_extra, "set card 1"), "");
    trips_pass(w.trips, 300 * RTT_NS);
    assert_string_equal(heard(at_extra), "+OK\r\n");
    close_recording_gateway();
}

static void an_extra_engine_does_not_outrun_a_log_that_stands_still(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        open_recording_gateway();
        trips_pass(w.trips, 1000 * RTT_NS);
        proxy_pause(at_main->gateway, now_ns() + 3000 * RTT_NS);
        assert_string_equal(answer(at_extra, "set card 1"), "+OK\r\n");
        if (i == 0) {
            trips_pass(w.trips, LOG_LAG_MS * RTT_NS);
            assert_string_equal(answer(at_extra, "set other 1"), "+OK\r\n");
            assert_string_equal(answer(at_extra, "get card"), "");
        } else {
            assert_in_range(count_writes("card", 100), 10, 36);
        }
        close_recording_gateway();
    }
}

/* What the main engine has not taken yet still comes before the stop. */
static void the_log_has_the_events_of_all_engines_once(void **state)
{
    struct log_event v;
    char text[128];
    int n = 0;

    (void)state;
    open_recording_gateway();
    trips_pass(w.trips, 1000 * RTT_NS);
    proxy_pause(at_main->gateway, now_ns() + 200 * RTT_NS);
    command(at_extra, "mset card1 v other v card2 v");
    (void)answer(at_extra, "hset card3 f v");
    assert_true(is_at_extra(at_extra));
    log_writer_configure(&writer, &(struct access_log_settings){0});
    proxy_share(at_main->gateway);
    for (struct bytes queue = buffer_bytes(&writer.log.queue); log_event_next(&queue, &v);) {
        n += v.type == LOG_STOP ? snprintf(text + n, sizeof(text) - (size_t)n, "stop")
                                : snprintf(text + n, sizeof(text) - (size_t)n, "%.*s %.*s;",
                                           WORD_QUOTE(v.command), WORD_QUOTE(v.key));
    }
    assert_string_equal(text, "mset card1;mset card2;hset card3;stop");
    close_recording_gateway();
}

static void tracking_redirects_to_a_busy_connection_of_another_engine(void **state)
{
    char text[64];

    (void)state;
    open_gateway(0);
    (void)answer(at_extra, "hello 3");
    send_out(at_extra);
    say(at_extra, "hset busy f v");
    (void)snprintf(text, sizeof(text), "client tracking on redirect %" PRIu64,
                   proxy_client_id(at_extra->gateway, at_extra->session));
    assert_string_equal(answer(at_main, text), "+OK\r\n");
    trips_pass(w.trips, 3000 * RTT_NS);
    proxy_move_session(at_extra->gateway, at_extra->session);
    assert_false(is_at_extra(at_extra));
    (void)answer(at_main, "get cached");
    (void)answer(at_main, "set cached 1");
    ASSERT_HAS(heard(at_extra), "invalidate");
    trips_close(w.trips);
}

/* The extra engine is cut off once its request has left, so its withdrawn write has no outcome. */
static bool waits_for_withdrawn_write(unsigned plants)
{
    bool has_waited;

    open_gateway(plants);
    say(at_extra, "set lock old");
    trips_pass(w.trips, RTT_NS / 4);
    proxy_cut(w.gateways[0], UINT32_MAX, now_ns() + 200 * RTT_NS);
    trips_pass(w.trips, 100 * RTT_NS);
    proxy_hang_up(at_extra->gateway, at_extra->session);
    assert_string_equal(answer(at_main, "set other 1"), "+OK\r\n");
    has_waited = strcmp(answer(at_main, "set lock new"), "") == 0;
    trips_pass(w.trips, 2000 * RTT_NS);
    (void)heard(at_main);
    if (has_waited) {
        assert_string_equal(answer(at_main, "get lock"), "$3\r\nnew\r\n");
    }
    trips_close(w.trips);
    return has_waited;
}

static void no_write_passes_a_withdrawn_one_of_another_engine(void **state)
{
    (void)state;
    assert_true(waits_for_withdrawn_write(0));
    assert_false(waits_for_withdrawn_write(GATEWAY_PLANT_CLAIMS_UNMARKED));
}

static void count_twice(struct connection *c)
{
    command(c, "hincrby hot n 1");
    command(c, "hincrby hot m 1");
}

static void connections_that_keep_meeting_at_a_key_gather(void **state)
{
    (void)state;
    open_gateway(0);
    at_main->write = at_extra->write = count_twice;
    send_out(add_connection(1, count_twice));
    run_for(200);
    assert_int_equal(sum_of(count_twice).refused_n, 0);
    assert_false(is_at_extra(at_extra) || is_at_extra(&w.connections[2]));
    assert_int_equal(proxy_counters(at_main->gateway)->commands_forwarded, 0);
    trips_close(w.trips);
}

static void read_own_key(struct connection *c)
{
    command(c, "get own");
}

/* GW-72 */
static void a_busy_key_recalls_even_the_connections_that_do_not_use_it(void **state)
{
    struct connection *bystander;

    (void)state;
    open_gateway(0);
    bystander = add_connection(1, read_own_key);
    send_out(bystander);
    at_main->gateway->engine.group->has_no_stays = false;
    at_main->write = at_extra->write = count_twice;
    (void)add_connection(1, count_twice);
    run_for(200);
    proxy_share(at_main->gateway);
    assert_string_equal(answer(bystander, "set own 1"), "+OK\r\n");
    assert_false(is_at_extra(bystander));

    trips_pass(w.trips, 6000 * RTT_NS);
    send_out(bystander);
    assert_string_equal(answer(bystander, "set own 2"), "+OK\r\n");
    assert_true(is_at_extra(bystander));
    trips_close(w.trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commands_with_keys_stay_at_an_extra_engine),
        cmocka_unit_test(administrators_see_all_engines),
        cmocka_unit_test(scripts_are_those_of_the_main_engine),
        cmocka_unit_test(a_push_goes_to_the_engine_of_its_waiter),
        cmocka_unit_test(monitors_and_events_miss_no_command),
        cmocka_unit_test(events_of_all_engines_arrive_once_and_in_order),
        cmocka_unit_test(a_monitor_sees_all_engines_in_order),
        cmocka_unit_test(tracking_hears_of_writes_at_an_extra_engine),
        cmocka_unit_test(writes_wait_while_their_events_pile_up),
        cmocka_unit_test(an_extra_engine_uses_no_recorded_key_before_the_start_is_stored),
        cmocka_unit_test(an_extra_engine_does_not_outrun_a_log_that_stands_still),
        cmocka_unit_test(the_log_has_the_events_of_all_engines_once),
        cmocka_unit_test(tracking_redirects_to_a_busy_connection_of_another_engine),
        cmocka_unit_test(no_write_passes_a_withdrawn_one_of_another_engine),
        cmocka_unit_test(connections_that_keep_meeting_at_a_key_gather),
        cmocka_unit_test(a_busy_key_recalls_even_the_connections_that_do_not_use_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
