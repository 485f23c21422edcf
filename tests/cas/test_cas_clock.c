// SPDX-License-Identifier: Apache-2.0
/* Time at the CAS: CAS-28, CAS-29. A host may set its clock; what has ended stays ended, and nobody
 * who is healthy is locked out. */
#include "tests/cas/cas_world.h"
#include "trusted/cas/cas_clock.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>

static const uint64_t HOUR = 3600, DAY = 86400, DECADES = UINT64_C(86400) * 365 * 50;

/* ---- the clock alone ---- */

struct host {
    struct cas_clock clock;
    uint64_t up_s;
    int64_t off_s; /* by which its clock is wrong */
};

/* Time goes by, a question a minute; certificates live for a day. */
static void pass(struct host *h, uint64_t s)
{
    for (uint64_t at = 0; at < s; at += 60) {
        h->up_s += 60;
        cas_clock_read(&h->clock, WORLD_NOW_S + h->up_s + (uint64_t)h->off_s, h->up_s, DAY);
    }
}

/* What the cluster's time is ahead of the true one. */
static int64_t ahead(const struct host *h)
{
    return (int64_t)(h->clock.time_s - WORLD_NOW_S - h->up_s);
}

static void test_steps(void **state)
{
    const int64_t day = 86400, year = 365 * day;
    const int64_t steps[] = {7200, 20 * day, 100 * year, -7200, -20 * day, -50 * year};

    (void)state;
    for (size_t i = 0; i < countof(steps); i++) {
        struct host h = {0};

        pass(&h, HOUR);
        assert_int_equal(ahead(&h), 0);
        h.off_s = steps[i];
        pass(&h, 6 * HOUR); /* until somebody puts it right */
        assert_int_equal(ahead(&h), 0);
        assert_int_equal(h.clock.steady_s, WORLD_NOW_S + h.up_s);
        h.off_s = 0;
        pass(&h, 2 * DAY);
        assert_int_equal(ahead(&h), 0);
    }
}

/* A machine that slept, or was off: the clock is right, and stays ahead until it is believed. Small
 * steps are followed at once. */
static void test_followed(void **state)
{
    struct host h = {0};

    (void)state;
    pass(&h, HOUR);
    h.off_s = (int64_t)(HOUR / 2);
    pass(&h, 60);
    assert_int_equal(ahead(&h), HOUR / 2);
    h.off_s = (int64_t)(20 * DAY);
    pass(&h, 23 * HOUR);
    assert_int_equal(ahead(&h), HOUR / 2);
    pass(&h, 2 * HOUR);
    assert_int_equal(ahead(&h), 20 * DAY);
    h.off_s = 0; /* it never goes back */
    pass(&h, 3 * DAY);
    assert_int_equal(ahead(&h), 20 * DAY);
}

/* Certificates in use were dated by the first step: the second must stand for a day by itself. */
static void test_a_second_step_waits_too(void **state)
{
    struct host h = {0};

    (void)state;
    pass(&h, HOUR);
    h.off_s = (int64_t)(2 * HOUR);
    pass(&h, 23 * HOUR);
    h.off_s = (int64_t)DECADES;
    pass(&h, 2 * HOUR);
    assert_int_equal(ahead(&h), 2 * HOUR);
}

/* ---- in the CAS ---- */

static void join(struct cas_world *w, const char *code)
{
    struct process p = world_join_well(w, 1);

    if (strcmp(world_code(w), code) != 0) {
        (void)fprintf(stderr, "%s\n", world_message(w));
    }
    assert_string_equal(world_code(w), code);
    process_end(&p);
}

/* What was accepted under a date keeps that date: an older state of the vendor's word is over, also
 * after a restart and under a clock that was set back. */
static void test_what_has_ended_stays_ended(void **state)
{
    struct cas_world w;

    (void)state;
    world_start(&w);
    w.now_s += 40 * DAY; /* its collateral holds for 30 */
    join(&w, "expired");
    w.now_s = WORLD_NOW_S + DAY;
    join(&w, "expired");
    w.now_s = WORLD_NOW_S + 40 * DAY;
    world_publish(&w, 1);
    join(&w, "OK");
    world_restart(&w);
    w.now_s = WORLD_NOW_S + DAY;
    world_publish(&w, 1);
    join(&w, "expired");
    world_end(&w);
}

static void test_evaluation_only_rises(void **state)
{
    struct cas_world w;

    (void)state;
    world_start(&w);
    world_publish(&w, 7);
    join(&w, "OK");
    world_publish(&w, 6);
    join(&w, "tcb_evaluation");
    world_restart(&w);
    join(&w, "tcb_evaluation");
    world_publish(&w, 7);
    join(&w, "WAIT"); /* it is proven: the incarnation is what another process has */
    world_end(&w);
}

/* A clock that steps ahead, by mistake or after a long sleep, keeps nobody out whose collateral was
 * good a moment ago; once it has stood for the life of a certificate it is believed. */
static void test_a_step_keeps_nobody_out(void **state)
{
    struct cas_world w;

    (void)state;
    world_start(&w);
    w.up_s = 1000;
    world_ask(&w, NULL, "GET", "/v1/health", NULL);
    w.now_s += DECADES;
    join(&w, "OK");
    w.now_s += DAY - HOUR;
    w.up_s += DAY - HOUR;
    join(&w, "OK");
    w.now_s += 2 * HOUR;
    w.up_s += 2 * HOUR;
    join(&w, "expired");
    world_end(&w);
}

/* Nobody can renew while the CAS is out of reach, so that time ends no certificate at once. */
static void test_an_outage_counts_as_a_step(void **state)
{
    struct cas_clock clock = {0};
    const uint64_t outage_s = 3 * DAY;
    uint64_t up_s = 1;

    (void)state;
    for (; up_s < outage_s + 3 * DAY; up_s += 60) {
        cas_clock_read(&clock, WORLD_NOW_S + up_s, up_s, DAY);
        if (up_s < DAY || up_s >= DAY + outage_s) {
            cas_clock_note_reached(&clock);
        }
        if (up_s < DAY) {
            assert_int_equal(clock.time_s, WORLD_NOW_S + up_s);
        } else if (up_s < DAY + outage_s + DAY / 4) {
            assert_true(clock.time_s < WORLD_NOW_S + DAY + DAY / 2);
        }
    }
    assert_int_equal(clock.time_s, clock.wall_s);
}

/* The host's clock was fifty years ahead, for so long that it was believed. Once it is right again
 * the vendor's next statements are good, and a client renews as before. */
static void test_far_ahead_once(void **state)
{
    struct cas_world w;
    struct process client = process_new(), next = process_new(), owner = {0};

    (void)state;
    world_start(&w);
    owner = (struct process){.key = w.owner, .cert = w.owner_cert};
    w.now_s += DECADES;
    join(&w, "expired");
    world_ask(&w, &owner, "POST", "/v1/client", process_key_json(&client, "web"));
    world_expect(&w, "OK", "");
    process_use_certificate(&client, &w);
    world_restart(&w);
    w.now_s = WORLD_NOW_S + 2 * DAY;
    world_publish(&w, 1);
    join(&w, "OK");
    world_ask(&w, &client, "POST", "/v1/renew", process_key_json(&next, NULL));
    world_expect(&w, "OK", "");
    process_end(&client);
    process_end(&next);
    world_end(&w);
}

static uint64_t time_after(struct cas_world *w, const struct process *p, uint64_t told_s)
{
    char query[32];

    (void)snprintf(query, sizeof(query), "time=%llu", (unsigned long long)told_s);
    w->query = query;
    world_ask(w, p, "GET", "/v1/config", NULL);
    w->query = NULL;
    return (uint64_t)json_integer_value(json_object_get(w->answer, "time"));
}

static void test_only_members_tell_the_time(void **state)
{
    struct process client = process_new(), member, owner;
    struct cas_world w;

    (void)state;
    world_start(&w);
    owner = (struct process){.key = w.owner, .cert = w.owner_cert};
    world_ask(&w, &owner, "POST", "/v1/client", process_key_json(&client, "web"));
    process_use_certificate(&client, &w);
    member = world_join_well(&w, 1);
    process_use_certificate(&member, &w);
    assert_int_equal(time_after(&w, &client, WORLD_NOW_S + HOUR), WORLD_NOW_S);
    assert_int_equal(time_after(&w, &member, UINT64_MAX), WORLD_NOW_S);
    assert_int_equal(time_after(&w, &member, WORLD_NOW_S + HOUR), WORLD_NOW_S + HOUR);
    assert_int_equal(time_after(&w, &member, WORLD_NOW_S), WORLD_NOW_S + HOUR);
    process_end(&client);
    process_end(&member);
    world_end(&w);
}

/* The state of release 0.1 has no such row: it opens, and from then on there is one. */
static void test_state_without_a_clock(void **state)
{
    const struct cas_row none = {.table = "meta", .id = "clock"};
    struct explain why = {0};
    struct cas_world w;

    (void)state;
    world_start(&w);
    assert_int_equal(cas_store_commit(w.store, &none, 1, &why), OK);
    world_restart(&w);
    w.now_s += 40 * DAY;
    world_publish(&w, 1);
    join(&w, "OK");
    world_restart(&w);
    w.now_s = WORLD_NOW_S + DAY;
    world_publish(&w, 1);
    join(&w, "expired");
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_steps),
        cmocka_unit_test(test_followed),
        cmocka_unit_test(test_a_second_step_waits_too),
        cmocka_unit_test(test_only_members_tell_the_time),
        cmocka_unit_test(test_what_has_ended_stays_ended),
        cmocka_unit_test(test_evaluation_only_rises),
        cmocka_unit_test(test_a_step_keeps_nobody_out),
        cmocka_unit_test(test_an_outage_counts_as_a_step),
        cmocka_unit_test(test_far_ahead_once),
        cmocka_unit_test(test_state_without_a_clock),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
