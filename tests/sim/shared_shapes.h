// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_SIM_SHARED_SHAPES_H
#define TESTS_SIM_SHARED_SHAPES_H

/* The arrangements of gateways, and their faults, that test_shared_keys.c measures. */

#include "sim/shared/shared.h"

enum { LONG_PAUSE_TRIPS = 3000, SHORT_PAUSE_TRIPS = 60, ZONE_CUT_TRIPS = 150 };

enum shape_name {
    ONE,
    ONE_FAR,
    THREE,
    TWELVE,
    SLOW_CLIENTS,
    TWO_USERS,
    TWELVE_USERS,
    SOME_OLD,
    ALL_OLD,
    NATIVE,
    MOSTLY_NATIVE,
    CROWDED,
    REORDERED,
    KILLED,
    PAUSED,
    WOKEN,
    RELAY_KILLED,
    SKEWED,
    SKEWED_USERS,
    LONE_BEHIND,
    LONE_AHEAD,
    MACHINE_KILLED,
    SENDER_KILLED,
    NEAR_KILLED,
    ZONE_KILLED,
    ZONE_CUT,
    SENDERS_CUT,
    BESIDE_KILLED,
    SHAPES_N,
};

static void kill_executor(struct shared *s)
{
    shared_kill_gateway(s, shared_executor(s));
}

static void pause_executor(struct shared *s)
{
    shared_pause_gateway(s, shared_executor(s), LONG_PAUSE_TRIPS);
}

static void pause_executor_briefly(struct shared *s)
{
    shared_pause_gateway(s, shared_executor(s), SHORT_PAUSE_TRIPS);
}

static void kill_relay(struct shared *s)
{
    shared_kill_replica_beside(s, shared_executor(s));
}

static void kill_machine(struct shared *s)
{
    shared_kill_machine(s, shared_executor(s));
}

static void kill_other_machine(struct shared *s)
{
    shared_kill_machine(s, (shared_executor(s) + 1) % 3);
}

static void kill_zone(struct shared *s)
{
    shared_kill_zone(s, shared_executor(s));
}

static void cut_zone(struct shared *s)
{
    shared_cut_zone(s, shared_executor(s), ZONE_CUT_TRIPS);
}

static void cut_other_zone(struct shared *s)
{
    shared_cut_zone(s, shared_executor(s) + 1, ZONE_CUT_TRIPS);
}

/* The wall clocks of the gateways differ by milliseconds to hours. */
#define SKEWS .skew_ms = {0, -5000, 7200000, 3, -300, 0, 2500, -3600000, 0, -40, 0, 30000}

static const struct shape {
    const char *name;
    struct shared_setup setup;
    void (*fault)(struct shared *s); /* It happens after the warm-up. */
} shapes[SHAPES_N] = {
    [ONE] = {"1", {.gateways_n = 1}, NULL},
    [ONE_FAR] = {"1 far", {.gateways_n = 1, .is_far = true}, NULL},
    [THREE] = {"3", {.gateways_n = 3}, NULL},
    [TWELVE] = {"12", {.gateways_n = 12}, NULL},
    [SLOW_CLIENTS] = {"12, slow clients",
                      {.gateways_n = 12, .client_delay_ns = SHARED_RTT_NS / 8},
                      NULL},
    [TWO_USERS] = {"12, 2 users", {.gateways_n = 12, .users_n = 2}, NULL},
    [TWELVE_USERS] = {"12, 12 users", {.gateways_n = 12, .users_n = 12}, NULL},
    [SOME_OLD] = {"12, 3 old", {.gateways_n = 12, .old_n = 3}, NULL},
    [ALL_OLD] = {"12, 12 old", {.gateways_n = 12, .old_n = 12}, NULL},
    [NATIVE] = {"12, 3 native", {.gateways_n = 12, .native_n = 3}, NULL},
    [MOSTLY_NATIVE] = {"4, 3 native", {.gateways_n = 4, .native_n = 3, .clients_n = 12}, NULL},
    [CROWDED] = {"12, 480 clients", {.gateways_n = 12, .clients_n = 480}, NULL},
    [REORDERED] = {"12, reordered", {.gateways_n = 12, .reorders = true}, NULL},
    [KILLED] = {"12, executor killed", {.gateways_n = 12}, kill_executor},
    [PAUSED] = {"12, executor paused", {.gateways_n = 12}, pause_executor},
    [WOKEN] = {"12, executor woken", {.gateways_n = 12}, pause_executor_briefly},
    [RELAY_KILLED] = {"12, relay killed", {.gateways_n = 12}, kill_relay},
    [SKEWED] = {"12, skewed", {.gateways_n = 12, SKEWS}, NULL},
    [SKEWED_USERS] = {"12, 2 users, skewed", {.gateways_n = 12, .users_n = 2, SKEWS}, NULL},
    [LONE_BEHIND] = {"3, 2 users, one behind",
                     {.gateways_n = 3, .users_n = 2, .skew_ms[1] = -5000},
                     NULL},
    [LONE_AHEAD] = {"3, 2 users, one ahead",
                    {.gateways_n = 3, .users_n = 2, .skew_ms[1] = 7200000},
                    NULL},
    [MACHINE_KILLED] = {"3, machine killed", {.gateways_n = 3, SKEWS}, kill_machine},
    [SENDER_KILLED] = {"3, other machine killed", {.gateways_n = 3, SKEWS}, kill_other_machine},
    [NEAR_KILLED] = {"3 near, machine killed",
                     {.gateways_n = 3, .is_one_zone = true},
                     kill_machine},
    [ZONE_KILLED] = {"12, zone killed", {.gateways_n = 12}, kill_zone},
    [ZONE_CUT] = {"12, zone cut", {.gateways_n = 12, SKEWS}, cut_zone},
    [SENDERS_CUT] = {"12, other zone cut", {.gateways_n = 12}, cut_other_zone},
    [BESIDE_KILLED] = {"12, machine killed", {.gateways_n = 12}, kill_machine},
};

#endif
