// SPDX-License-Identifier: Apache-2.0
/* Clients that stay for hours, which pass here when the test says so. */
#include "client/avocado.h"
#include "tests/client/loopback.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MINUTE_S = 60 };

static _Atomic time_t later_s;

/* In the place of glibc's: for the client and for the nodes. */
int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    int result = (int)syscall(SYS_clock_gettime, clock_id, tp);

    if (clock_id == CLOCK_MONOTONIC) {
        tp->tv_sec += atomic_load(&later_s);
    }
    return result;
}

static struct avo_client *open_client(struct loopback *servers)
{
    struct avo_client *c;
    char why[512] = "";

    if (avo_open(loopback_path(servers, "client.yaml"), NULL, &c, why, sizeof(why)) != AVO_OK) {
        fail_msg("%s", why);
    }
    return c;
}

static void it_is_there(struct avo_client *c)
{
    void *value = NULL;
    size_t n = 0;

    assert_int_equal(avo_get(c, "k", 1, &value, &n), AVO_OK);
    assert_int_equal(n, 1);
    free(value);
}

/* CTL-17: keys serve for an hour at most, and no operation notices that they change. */
static void keys_change_while_it_works(void **state)
{
    struct loopback *servers = loopback_open();
    struct avo_client *c = open_client(servers);
    unsigned minutes = 0;

    (void)state;
    for (; minutes < 180; minutes++) {
        for (int i = 0; i < 20; i++) {
            assert_int_equal(avo_put(c, "k", 1, "v", 1), AVO_OK);
            it_is_there(c);
        }
        atomic_fetch_add(&later_s, MINUTE_S);
    }
    for (unsigned i = 0; i < LOOPBACK_NODES; i++) {
        assert_in_range(loopback_handshakes(servers, i), 1 + minutes / 60, 2 + minutes / 20);
    }
    avo_close(c);
    loopback_close(servers);
}

/* Until the client itself knows it: a clock that jumps before would end a handshake under way, or
 * let the client count on connections that are gone. */
static void await_node(struct avo_client *c, uint32_t place, bool is_up)
{
    for (int tries = 0; tries < 100; tries++) {
        char *report = NULL;
        bool answers = avo_node_report(c, place, 500, &report, NULL, 0) == AVO_OK;

        free(report);
        if (answers == is_up) {
            return;
        }
    }
    fail_msg("node at place %u is not %s", place, is_up ? "up" : "down");
}

/* Old keys are better than no connection: who cannot dial anew keeps the last one. */
static void the_last_connection_stays(void **state)
{
    struct loopback *servers = loopback_open();
    struct avo_client *c = open_client(servers);

    (void)state;
    assert_int_equal(avo_put(c, "k", 1, "v", 1), AVO_OK);
    loopback_set_up(servers, 0, false);
    loopback_set_up(servers, 2, false);
    await_node(c, 0, false);
    await_node(c, 2, false);
    await_node(c, 1, true);
    it_is_there(c);
    for (unsigned minutes = 0; minutes < 120; minutes++) {
        atomic_fetch_add(&later_s, MINUTE_S);
        it_is_there(c);
    }
    assert_int_equal(loopback_handshakes(servers, 1), 1);
    avo_close(c);
    loopback_close(servers);
}

static uint64_t sessions(const struct loopback *servers)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < LOOPBACK_NODES; i++) {
        n += loopback_sessions(servers, i);
    }
    return n;
}

/* Each node has made a whole turn of its loop when it answers for the second time. */
static void await_turns(struct avo_client *c)
{
    for (uint32_t i = 0; i < 2 * LOOPBACK_NODES; i++) {
        await_node(c, i % LOOPBACK_NODES, true);
    }
}

/* CTL-17: a program that asks nothing for hours leaves no keys behind, and finds no difference when
 * it asks again. */
static void silence_costs_nothing(void **state)
{
    struct loopback *servers = loopback_open();
    struct avo_client *c = open_client(servers);

    (void)state;
    for (int hours = 0; hours < 3; hours++) {
        assert_int_equal(avo_put(c, "k", 1, "v", 1), AVO_OK);
        it_is_there(c);
        /* What a node learns only after the jump, a handshake or a request, would seem recent. */
        await_turns(c);
        atomic_fetch_add(&later_s, MINUTE_S);
        await_turns(c);
        assert_true(sessions(servers) > 0);
        atomic_fetch_add(&later_s, (time_t)60 * MINUTE_S);
        while (sessions(servers) > 0) { /* for ever if they stay */
            (void)usleep(1000);
        }
    }
    avo_close(c);
    loopback_close(servers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_change_while_it_works),
        cmocka_unit_test(the_last_connection_stays),
        cmocka_unit_test(silence_costs_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
