// SPDX-License-Identifier: Apache-2.0
/* What the engine does when the access log falls behind or its queue is full, and how much of it
 * clients without a right can use. LOG-4, LOG-6, LOG-10 */
#include "gateway/commands/server/access_log.h"
#include "tests/gateway/talk.h"

#include <stdcountof.h>

enum { LOG_BYTES = 1 << 20, SHARE_BYTES = LOG_BYTES / 64 };

static struct access_log log_state;

static int turn_on(void **state)
{
    (void)set_up(state);
    log_state = (struct access_log){0};
    access_log_init(&log_state, &rig->engine);
    assert_int_equal(access_add(&log_state.settings.keys, "read:card"), OK);
    log_state.settings.bytes = LOG_BYTES;
    rig->engine.copied.access_log = &log_state;
    rig->engine.now_ms += 1000;
    rig->engine.now_us = rig->engine.now_ms * 1000;
    return 0;
}

static int turn_off(void **state)
{
    rig->engine.copied.access_log = NULL;
    buffer_clear(&log_state.queue);
    return tear_down(state);
}

/* Takes the queued events. */
static const char *recorded(void)
{
    static const char *const outcomes[] = {"ok", "denied", "error", "unavailable", "unknown"};
    static char text[1024];
    struct bytes queue = buffer_bytes(&log_state.queue);
    struct log_event v;
    int n = 0;

    for (text[0] = '\0'; log_event_next(&queue, &v);) {
        if (v.type == LOG_DROPPED) {
            n += snprintf(text + n, sizeof(text) - (size_t)n, "dropped %u;", v.number);
        } else {
            n += snprintf(text + n, sizeof(text) - (size_t)n, "%.*s %.*s %s;",
                          WORD_QUOTE(v.command), WORD_QUOTE(v.key), outcomes[v.outcome]);
        }
    }
    buffer_clear(&log_state.queue);
    return text;
}

static void wake(void)
{
    session_wake(me);
    rig_advance(rig);
}

TEST(recorded_commands_wait_while_the_log_is_behind)
{
    static const char *const waiting[][2] = {
        {"get card", "$-1"}, {"exec", "*1 $-1"}, {"eval return 0", "$-1"}, {"flushall", "+OK"}};

    for (size_t i = 0; i < countof(waiting); i++) {
        rig->engine.log_behind_ms = rig->engine.now_ms;
        TALK(me, "ping;get other", "+PONG $-1");
        if (i == 1) {
            TALK(me, "multi;get card", "+OK +QUEUED");
        }
        TALK(me, waiting[i][0], "");
        rig->engine.log_behind_ms = 0;
        wake();
        HEARS(me, waiting[i][1]);
    }
    assert_string_equal(recorded(), "get card ok;get card ok;flushall  ok;");
}

TEST(they_are_refused_after_the_timeout)
{
    rig->engine.log_behind_ms = rig->engine.now_ms;
    TALK(me, "set card 1;set other 1", "");
    rig->engine.now_ms += rig->user.habits.timeout_ms + 1;
    wake();
    HEARS(me, "-UNAVAILABLE -UNAVAILABLE");
    rig->engine.log_behind_ms = 0;
    TALK(me, "exists card other", ":0");
    assert_string_equal(recorded(), "set card unavailable;exists card ok;");
}

TEST(a_full_queue_counts_what_it_drops)
{
    log_state.queue_max = 1;
    TALK(me, "get card1;get card2;get card3", "$-1 $-1 $-1");
    assert_string_equal(recorded(), "get card1 ok;");
    log_state.queue_max = 1000;
    TALK(me, "get card4", "$-1");
    assert_string_equal(recorded(), "dropped 2;get card4 ok;");
    assert_int_equal(rig->engine.counters.access_log_dropped, 2);
}

TEST(a_transaction_that_a_watch_stops_is_not_recorded)
{
    session_vouch(other, &rig->user, &rig->user.copied.access);
    TALK(me, "set w 0;watch w", "+OK +OK");
    TALK(other, "set w 1", "+OK");
    TALK(me, "multi;set card 1;exec", "+OK +QUEUED *-1");
    assert_string_equal(recorded(), "");
}

TEST(refusals_have_only_named_keys_and_probes_are_none)
{
    TALK(other, "ping;get token;mget token card1;dbsize", "-NOAUTH -NOAUTH -NOAUTH -NOAUTH");
    assert_string_equal(recorded(), "get  denied;mget card1 denied;dbsize  denied;");
}

struct totals {
    uint64_t bytes, events_n;
    uint64_t of_host_n; /* in summaries that name the host 10.0.0.1 */
};

static void take_queue(struct totals *t)
{
    struct bytes queue = buffer_bytes(&log_state.queue);
    struct log_event v;

    t->bytes += queue.n;
    while (log_event_next(&queue, &v)) {
        const bool is_summary = log_summary_decode(&v, &(struct log_summary){0});

        t->events_n += is_summary ? v.number : v.type >= LOG_LOGIN;
        t->of_host_n += is_summary && word_is(v.address, "10.0.0.1") ? v.number : 0;
    }
    buffer_clear(&log_state.queue);
}

/* Sends 100 requests a second for ten minutes, each from another port. */
static struct totals flood(struct session *s, const char *request, unsigned hosts_n)
{
    enum { SECONDS = 600, REQUESTS = 100 * SECONDS };
    struct totals t = {0};

    for (unsigned i = 0; i < REQUESTS; i++) {
        const unsigned host = 1 + i % hosts_n;

        (void)snprintf(s->peer, sizeof(s->peer), "10.0.%u.%u:%u", host / 256, host % 256, 1024 + i);
        say(s, request);
        (void)heard(s);
        rig->engine.now_ms += 10;
        access_log_add_summaries(&log_state);
        take_queue(&t);
    }
    assert_true(access_log_add_marker(&log_state, LOG_STOP));
    take_queue(&t);
    assert_int_equal(t.events_n, REQUESTS);
    assert_in_range(t.bytes, 1, SHARE_BYTES + 4 * SECONDS + 100);
    return t;
}

TEST(a_stranger_is_counted_within_a_share_and_keeps_its_address)
{
    assert_true(flood(other, "get card1", 1).of_host_n > 59000);
}

TEST(so_are_many_strangers_and_they_displace_no_user)
{
    (void)flood(other, "config get", 5000);
    assert_int_equal(access_add(&rig->user.copied.access, "read:shop"), OK);
    TALK(me, "get card1", "-NOPERM");
    assert_string_equal(recorded(), "get card1 denied;");
}

TEST(so_is_a_user_without_a_right_on_recorded_keys)
{
    assert_int_equal(access_add(&rig->user.copied.access, "read,scan:shop"), OK);
    (void)flood(me, "get card1", 1);
    (void)flood(me, "config get", 1);
}

TEST(the_events_of_a_user_with_a_right_are_never_summed)
{
    assert_int_equal(access_add(&rig->user.copied.access, "read,scan:card1"), OK);
    for (int i = 0; i < 1000; i++) {
        TALK(me, "get card1;keys card1", "$-1 *0");
        assert_string_equal(recorded(), "get card1 ok;keys  ok;");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(recorded_commands_wait_while_the_log_is_behind, turn_on,
                                        turn_off),
        cmocka_unit_test_setup_teardown(they_are_refused_after_the_timeout, turn_on, turn_off),
        cmocka_unit_test_setup_teardown(a_full_queue_counts_what_it_drops, turn_on, turn_off),
        cmocka_unit_test_setup_teardown(a_transaction_that_a_watch_stops_is_not_recorded, turn_on,
                                        turn_off),
        cmocka_unit_test_setup_teardown(refusals_have_only_named_keys_and_probes_are_none, turn_on,
                                        turn_off),
        cmocka_unit_test_setup_teardown(a_stranger_is_counted_within_a_share_and_keeps_its_address,
                                        turn_on, turn_off),
        cmocka_unit_test_setup_teardown(so_are_many_strangers_and_they_displace_no_user, turn_on,
                                        turn_off),
        cmocka_unit_test_setup_teardown(so_is_a_user_without_a_right_on_recorded_keys, turn_on,
                                        turn_off),
        cmocka_unit_test_setup_teardown(the_events_of_a_user_with_a_right_are_never_summed, turn_on,
                                        turn_off),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
