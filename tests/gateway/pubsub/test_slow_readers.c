// SPDX-License-Identifier: Apache-2.0
/* Which subscribers are closed, and when, by a clock that the test moves. PUB-15, PUB-17 */
#include "gateway/pubsub/state.h"
#include "tests/gateway/talk.h"

#include <sys/param.h>

enum { MEMORY = 2 << 20, TEXT_BYTES = 8000, SOCKET_BYTES = 512 << 10, TURN_MS = 2 };
enum { SLOW = 1500, FAST = 24000 }; /* bytes in a millisecond */

static struct reader_model {
    const char *channel;
    size_t rate, socket_free;
} readers[RIG_SESSIONS];

static void subscribe(size_t i, const char *channel, size_t rate)
{
    struct session *s = &rig->sessions[i];
    char command[32];

    rig->engine.memory_max = MEMORY;
    readers[i] = (struct reader_model){.channel = channel, .rate = rate};
    session_vouch(s, &rig->user, &rig->user.copied.access);
    (void)snprintf(command, sizeof(command), "subscribe %s", channel);
    say(s, command);
    (void)heard(s);
}

static void take_output(struct session *s, size_t n)
{
    while (n > 0 && session_unsent(s) > 0) {
        size_t part;

        if (buffer_length(&s->sending) == 0 && s->backlog.length > 0) {
            blocks_pop(&s->backlog, &s->sending);
        } else if (buffer_length(&s->sending) == 0) {
            buffer_move(&s->sending, &s->output);
        }
        part = MIN(n, buffer_length(&s->sending));
        buffer_drop(&s->sending, part);
        n -= part;
    }
}

static void publish(const char *channel)
{
    static const uint8_t text[TEXT_BYTES];
    const struct channel_item item = {
        CHANNEL_PUBLISH, CHANNEL_PLAIN, 0, word_of(channel), {text, sizeof(text)}};

    fanout_add(&rig->engine, &(struct delivery){.message = item});
}

/* As in the kernel, a socket takes bytes only when much of it is free. */
static void serve_sockets(uint64_t ms)
{
    for (size_t i = 1; i < RIG_SESSIONS; i++) {
        struct session *s = &rig->sessions[i];

        readers[i].socket_free += readers[i].rate * ms;
        if (s->memory.failed) {
            session_fini(s);
            session_init(s, &rig->engine);
        } else if (readers[i].socket_free >= SOCKET_BYTES) {
            take_output(s, SOCKET_BYTES);
            readers[i].socket_free = 0;
        }
    }
}

/* Publishes to all subscribers until messages wait. Returns false if there are none. */
static bool flood(const char *other_channel)
{
    bool has_subscribers = true, has_published = false;

    while (has_subscribers && TAILQ_EMPTY(&rig->engine.pubsub->queue)) {
        has_subscribers = false;
        for (size_t i = 1; i < RIG_SESSIONS; i++) {
            if (rig->sessions[i].channels_n > 0) {
                has_subscribers = has_published = true;
                publish(readers[i].channel);
            }
        }
    }
    if (has_published && other_channel != NULL) {
        publish(other_channel);
    }
    return has_subscribers;
}

/* Returns the time until all subscribers are closed, or `most_ms`. */
static uint64_t run(uint64_t most_ms, const char *other_channel)
{
    uint64_t ms = 0;

    for (; ms < most_ms && flood(other_channel); ms += TURN_MS) {
        rig_pass_time(rig, TURN_MS);
        rig_advance(rig);
        serve_sockets(TURN_MS);
    }
    return ms;
}

static uint64_t closed(void)
{
    return rig->engine.counters.slow_subscribers_closed;
}

TEST(a_slow_subscriber_is_closed_and_its_fast_neighbour_stays)
{
    subscribe(1, "a", SLOW);
    subscribe(2, "a", FAST);
    (void)run(1900, NULL);
    assert_int_equal(closed(), 0);
    (void)run(2000, NULL);
    assert_int_equal(closed(), 1);
    assert_int_equal(rig->sessions[2].channels_n, 1);
}

TEST(slow_subscribers_of_several_channels_share_the_time)
{
    subscribe(1, "a", SLOW);
    subscribe(2, "b", SLOW + 500);
    subscribe(3, "c", SLOW + 1000);
    assert_in_range(run(10000, "chat"), 2000, 4500);
}

TEST(reconnecting_earns_little_time_until_a_minute_has_passed)
{
    uint64_t ms = 0;

    for (int i = 0; i < 10; i++) {
        subscribe(1, "a", SLOW);
        ms += run(10000, "chat");
    }
    assert_in_range(ms, 2000, 5500);
    rig_pass_time(rig, 61000);
    subscribe(1, "a", SLOW);
    assert_in_range(run(10000, "chat"), 2000, 2500);
}

TEST(a_fast_subscriber_sets_the_pace_only_of_its_own_channel)
{
    subscribe(1, "a", FAST);
    assert_int_equal(run(6000, NULL), 6000);
    assert_in_range(run(6000, "chat"), 2000, 4000);
}

TEST(stalls_of_the_gateway_close_nobody)
{
    subscribe(1, "a", SLOW);
    for (int i = 0; i < 100; i++) {
        const uint64_t stall_ms = i % 50 == 0 ? 30000 : 400;

        (void)run(10, "chat");
        rig_pass_time(rig, stall_ms);
        serve_sockets(stall_ms);
    }
    assert_int_equal(closed(), 0);
}

TEST(a_monitor_that_does_not_read_is_counted)
{
    static char command[TEXT_BYTES] = "exists ";

    rig->engine.memory_max = 4 * (size_t)MEMORY;
    memset(command + strlen(command), 'x', 1000);
    TALK(other, "auth secret;monitor", "+OK +OK");
    for (int i = 0; i < 2000; i++) {
        TALK(me, command, ":0");
    }
    assert_int_equal(closed(), 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_slow_subscriber_is_closed_and_its_fast_neighbour_stays),
        CASE(slow_subscribers_of_several_channels_share_the_time),
        CASE(reconnecting_earns_little_time_until_a_minute_has_passed),
        CASE(a_fast_subscriber_sets_the_pace_only_of_its_own_channel),
        CASE(stalls_of_the_gateway_close_nobody),
        CASE(a_monitor_that_does_not_read_is_counted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
