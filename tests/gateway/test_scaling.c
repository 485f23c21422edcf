// SPDX-License-Identifier: Apache-2.0
/* How many threads a gateway takes for a load, and when it gives them back. */
#include "gateway/server/scaling.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { PERIOD_NS = 20000000, SECOND = 50 /* periods */, THREADS = 8 };

/* The clients ask for so many percent of a core for commands, and for sockets. */
struct offer {
    uint32_t engines, io, connections_n, backlog;
    bool needs_one_engine;
};

static struct scaling s;

static struct scaling_load load_of(uint32_t percent, uint32_t backlog)
{
    const uint64_t ns = (uint64_t)PERIOD_NS * percent / 100;

    return (struct scaling_load){ns, ns, backlog};
}

/* The busiest kind of thread limits the whole. Returns how often the decision has changed. */
static unsigned run(struct offer o, unsigned periods)
{
    unsigned changes_n = 0;

    for (unsigned i = 0; i < periods; i++) {
        const uint32_t engines = o.engines + (s.io_n == 0 ? o.io : 0);
        const uint32_t io = s.io_n == 0 ? 0 : o.io;
        uint32_t served = 100;
        struct scaling_sample sample = {.period_ns = PERIOD_NS,
                                        .connections_n = o.connections_n,
                                        .needs_one_engine = o.needs_one_engine};

        if (engines * served > s.engines_n * 10000) {
            served = s.engines_n * 10000 / engines;
        }
        if (io * served > s.io_n * 10000) {
            served = s.io_n * 10000 / io;
        }
        sample.engines = load_of(engines * served / 100, o.backlog);
        sample.io = load_of(io * served / 100, s.io_n == 0 ? 0 : o.backlog);
        changes_n += scaling_step(&s, &sample);
        assert_in_range(s.engines_n + s.io_n, 1, s.threads_max);
        assert_true(s.engines_n >= 1 && (s.engines_n == 1 || s.io_n >= 1));
    }
    return changes_n;
}

static int set_up(void **state)
{
    (void)state;
    scaling_init(&s, THREADS, false);
    return 0;
}

static void light_loads_keep_one_thread(void **state)
{
    (void)state;
    assert_int_equal(run((struct offer){20, 30, 500, 3, false}, SECOND), 0);
    assert_int_equal(run((struct offer){50, 50, 1, 0, false}, SECOND), 0);
    /* Many clients that send at the same moment, but rarely. */
    assert_int_equal(run((struct offer){1, 1, 200, 100, false}, SECOND), 0);
}

static void io_threads_come_first(void **state)
{
    (void)state;
    (void)run((struct offer){40, 160, 50, 0, false}, SECOND);
    assert_int_equal(s.engines_n, 1);
    assert_in_range(s.io_n, 2, 4);
}

static void a_steady_load_gets_enough_threads_and_keeps_them(void **state)
{
    const struct offer offer = {250, 50, 50, 0, false};

    (void)state;
    (void)run(offer, SECOND);
    assert_in_range(s.engines_n, 3, 5);
    assert_int_equal(run(offer, 10 * SECOND), 0);
}

static void background_work_between_bursts_changes_no_role(void **state)
{
    (void)state;
    (void)run((struct offer){900, 900, 400, 0, false}, SECOND);
    assert_int_equal(run((struct offer){5, 0, 400, 100, false}, SECOND / 2), 0);
}

static void the_threads_change_their_roles_with_the_load(void **state)
{
    (void)state;
    (void)run((struct offer){300, 900, 400, 0, false}, SECOND);
    assert_int_equal(s.io_n, 6);
    (void)run((struct offer){2000, 200, 400, 0, false}, SECOND);
    assert_int_equal(s.engines_n, 6); /* A quarter of the threads stays with I/O. */
    (void)run((struct offer){2000, 200, 400, 0, true}, 1);
    assert_int_equal(s.engines_n, 1);
}

static void a_backlog_counts_while_threads_lack_a_core(void **state)
{
    (void)state;
    (void)run((struct offer){5, 10, 128, 64, false}, 10);
    assert_int_equal(s.engines_n + s.io_n, THREADS);
}

static void threads_are_given_back(void **state)
{
    const struct offer heavy = {900, 900, 400, 0, false};

    (void)state;
    (void)run(heavy, SECOND);
    (void)run((struct offer){40, 80, 400, 0, false}, 2 * SECOND);
    assert_in_range(s.engines_n + s.io_n, 2, 3);
    (void)run((struct offer){10, 20, 400, 0, false}, 10);
    assert_int_equal(s.engines_n + s.io_n, 1);
    (void)run(heavy, SECOND);
    (void)run((struct offer){0}, SECOND);
    assert_int_equal(s.engines_n + s.io_n, THREADS);
    (void)run((struct offer){0}, 5 * SECOND);
    assert_int_equal(s.engines_n + s.io_n, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(light_loads_keep_one_thread, set_up),
        cmocka_unit_test_setup(io_threads_come_first, set_up),
        cmocka_unit_test_setup(a_steady_load_gets_enough_threads_and_keeps_them, set_up),
        cmocka_unit_test_setup(the_threads_change_their_roles_with_the_load, set_up),
        cmocka_unit_test_setup(background_work_between_bursts_changes_no_role, set_up),
        cmocka_unit_test_setup(a_backlog_counts_while_threads_lack_a_core, set_up),
        cmocka_unit_test_setup(threads_are_given_back, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
