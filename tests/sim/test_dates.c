// SPDX-License-Identifier: Apache-2.0
/* Keys end on time although their write stalled (EXP-15), or a replica has missed it (EXP-14). */
#include "sim/faults/dates.h"
#include "sim/faults/replica_plants.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

/* Gateway i is in the zone of node i. A round trip between zones takes a millisecond. */
enum { NODES = 3, GATEWAYS = 3, SESSIONS = 16, TOLERANCE_MS = 250, HANG_MS = 60000 };

struct setup {
    bool is_durable, uses_intents, has_cas;
    unsigned gateway_plant;
    uint64_t replica_plant;
    int64_t skews_ms[NODES]; /* of the nodes' dates */
};

static struct trips *trips;
static struct proxy *gateways[GATEWAYS];

static void open_cluster(struct setup setup)
{
    struct swarm s = trips_swarm(NODES, MS);

    s.clients_n = GATEWAYS;
    s.groups_n = 1;
    s.true_clocks_n = NODES;
    s.heap_bytes = s.arena_bytes = s.client_heap_bytes = 32 << 20;
    s.in_flight_max = 1024;
    s.sync_ns = s.collect_ns = 20 * MS;
    s.durable = setup.is_durable;
    s.dynamic |= setup.has_cas;
    s.intent_clients = setup.uses_intents ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, GATEWAYS);
    trips = trips_open_planted(&s, 1, setup.replica_plant);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways[i] = trips_gateway(trips, i,
                                    (struct proxy_config){.habits.timeout_ms = GATEWAY_TIMEOUT_MS,
                                                          .sessions_n = SESSIONS,
                                                          .has_leaving_clients = true,
                                                          .plants = setup.gateway_plant,
                                                          .seed = i + 1});
        proxy_tell_node_dates(gateways[i], setup.skews_ms, NODES);
    }
    for (uint8_t i = 0; i < (uint8_t)NODES; i++) {
        dates_set(trips_run(trips), i, PROXY_START_DATE * INT64_C(1000) + setup.skews_ms[i]);
    }
    trips_pass(trips, 100 * MS);
}

static uint64_t now_ns(void)
{
    return trips_run(trips)->world.now_ns;
}

static int64_t date_now(void)
{
    return PROXY_START_DATE * INT64_C(1000) + (int64_t)(now_ns() / MS);
}

/* ---- clients ---- */

static size_t replies_owed[GATEWAYS][SESSIONS];

/* Sends inline commands, one on each line. `@` stands for the date, and `#` for the session. */
static void send_lines(size_t gateway, size_t session, const char *lines, int64_t date)
{
    struct reply *requests = proxy_requests(gateways[gateway]);

    buffer_clear(proxy_replies(gateways[gateway], session));
    replies_owed[gateway][session] = 1;
    for (const char *p = lines; *p != '\0'; p++) {
        if (*p == '@' || *p == '#') {
            buffer_format(&requests->buffer, "%" PRId64, *p == '@' ? date : (int64_t)session);
        } else {
            buffer_format(&requests->buffer, "%c", *p);
        }
        replies_owed[gateway][session] += *p == '\n';
    }
    buffer_format(&requests->buffer, "\n");
    proxy_send(gateways[gateway], session);
}

/* Returns the last reply. None may be an error. */
static struct resp_token await_replies(size_t gateway, size_t session)
{
    const uint64_t until_ns = now_ns() + HANG_MS * MS;

    for (;;) {
        struct bytes rest = buffer_bytes(proxy_replies(gateways[gateway], session)), reply;

        for (size_t n = 1; resp_take_value(&rest, &reply); n++) {
            if (resp_first(reply).kind == '-') {
                fail_msg("session %zu: %.*s", session, (int)reply.n, reply.p);
            }
            if (n == replies_owed[gateway][session]) {
                return resp_first(reply);
            }
        }
        assert_true(now_ns() < until_ns);
        trips_step(trips);
    }
}

static int64_t call(size_t gateway, size_t session, const char *lines, int64_t date)
{
    send_lines(gateway, session, lines, date);
    return await_replies(gateway, session).number;
}

/* By how much the key that `pttl` asks for outlives this date; negative if it ends before. */
static int64_t lateness_ms(size_t gateway, size_t session, const char *pttl, int64_t date)
{
    const int64_t asked = date_now(), left_ms = call(gateway, session, pttl, 0);

    assert_int_not_equal(left_ms, -1);
    if (left_ms == -2) {
        return date_now() < date ? date_now() - date : 0;
    }
    if (date_now() + left_ms < date) {
        return date_now() + left_ms - date;
    }
    return asked + left_ms > date ? asked + left_ms - date : 0;
}

/* ---- stalls ---- */

enum stall { STALL_NODES, STALL_PEERS, STALL_NETWORK, STALL_GATEWAY, STALL_DISKS };

static void set_flushes(uint64_t ns)
{
    for (uint32_t i = 0; i < NODES; i++) {
        replicas_of(trips_run(trips))->bad_disks.of[i].flush_ns = ns;
    }
}

/* Returns shortly before the end of the stall. The network and the gateway are those of zone 0. */
static void stall(enum stall kind, uint64_t ms)
{
    const uint64_t until_ns = now_ns() + ms * MS;

    if (kind == STALL_NETWORK) {
        proxy_cut(gateways[0], UINT32_MAX, until_ns);
    } else if (kind == STALL_GATEWAY) {
        proxy_pause(gateways[0], until_ns);
    } else if (kind == STALL_DISKS) {
        set_flushes(ms * MS);
    } else {
        for (uint32_t i = kind == STALL_PEERS ? 1 : 0; i < NODES; i++) {
            trips_run(trips)->paused_until_ns[i] = until_ns;
        }
    }
    trips_pass(trips, 100 * MS);
    set_flushes(0); /* Those that have begun take their time. */
    trips_pass(trips, (ms - 101) * MS);
}

/* Each gives the key k# the date. The key from# has it already. */
static const struct {
    const char *before, *command;
} forms[] = {
    {"DEL k#", "SET k# v PXAT @"},
    {"DEL k#", "SET k# v NX PXAT @"},
    {"SET k# old", "SET k# v GET PXAT @"},
    {"SET k# v", "PEXPIREAT k# @"},
    {"DEL k#\nHSET k# f v", "PEXPIREAT k# @ NX"},
    {"SET k# v", "GETEX k# PXAT @"},
    {"DEL k#", "MSETEX 2 k# v other# v PXAT @"},
    {"DEL k#",
     "RESTORE k# @ \"\\x00\\x01v\\x09\\x00\\x41\\xfa\\x9f\\x7e\\x4d\\xbe\\xe9\\x7f\" ABSTTL"},
    {"DEL k#", "MULTI\nHSET k# f v\nPEXPIREAT k# @\nSET other# 1\nEXEC"},
    {"DEL k#", "SET other# 1\nSET k# v PXAT @\nSTRLEN k#"},
    {"DEL k#", "EVAL \"return redis.call('SET', KEYS[1], 'v', 'PXAT', @)\" 1 k#"},
    {"DEL k#\nSET from# v PXAT @", "RENAME from# k#"},
    {"DEL k# from#\nSADD from# a b\nPEXPIREAT from# @", "COPY from# k#"},
    {"DEL k#\nSET from# v PXAT @",
     "EVAL \"redis.call('SET', KEYS[1], 'v', 'PX', redis.call('PTTL', KEYS[2]))\" 2 k# from#"},
};

/* Runs all forms with a stall that begins so long after them. Counts keys that miss the date. */
static size_t count_wrong_ends(enum stall kind, uint64_t after_ns, uint64_t stall_ms,
                               int64_t ttl_ms)
{
    const int64_t date = date_now() + ttl_ms;
    size_t n = 0;

    for (size_t i = 0; i < countof(forms); i++) {
        (void)call(0, i, forms[i].before, date);
    }
    trips_pass(trips, 10 * MS);
    for (size_t i = 0; i < countof(forms); i++) {
        send_lines(0, i, forms[i].command, date);
    }
    trips_pass(trips, after_ns);
    if (stall_ms != 0) {
        stall(kind, stall_ms);
    }
    for (size_t i = 0; i < countof(forms); i++) {
        int64_t late_ms;

        /* RENAME may find that its source has expired, and rightly fail. */
        if (ttl_ms < (int64_t)stall_ms && strstr(forms[i].before, "from") != NULL) {
            continue;
        }
        (void)await_replies(0, i);
        late_ms = lateness_ms(1, i, "PTTL k#", date);
        if (late_ms < 0 || late_ms > TOLERANCE_MS) {
            print_message("stall %d after %" PRIu64 " ns: %" PRId64 " ms late: %.40s\n", kind,
                          after_ns, late_ms, forms[i].command);
            n++;
        }
    }
    trips_pass(trips, 500 * MS);
    return n;
}

static void no_stall_moves_a_date(void **state)
{
    static const struct setup setups[] = {{0}, {.is_durable = true}, {.uses_intents = true}};
    /* before the read, after it, and in the first two round trips of the write */
    static const uint64_t moments_ns[] = {0, 3000, 300000, 800000, 1300000, 2300000};

    (void)state;
    for (size_t i = 0; i < countof(setups); i++) {
        const enum stall last = setups[i].is_durable ? STALL_DISKS : STALL_GATEWAY;
        size_t n = 0;

        open_cluster(setups[i]);
        for (enum stall kind = STALL_NODES; kind <= last; kind++) {
            for (size_t k = 0; k < countof(moments_ns); k++) {
                n += count_wrong_ends(kind, moments_ns[k], k % 2 == 0 ? 700 : 3000, 20000);
            }
        }
        n += count_wrong_ends(STALL_NODES, 0, 12000, 8000);
        trips_close(trips);
        assert_int_equal(n, 0);
    }
}

static void without_the_rules_dates_move(void **state)
{
    (void)state;
    open_cluster((struct setup){.replica_plant = ABD_PLANT_WAIT_UNCOUNTED});
    assert_true(count_wrong_ends(STALL_NODES, 3000, 3000, 20000) > countof(forms) / 2);
    trips_close(trips);
    open_cluster((struct setup){.gateway_plant = GATEWAY_PLANT_SLOW_READ_DATES});
    assert_true(count_wrong_ends(STALL_NODES, 0, 3000, 20000) +
                    count_wrong_ends(STALL_NODES, 3000, 3000, 20000) >
                0);
    trips_close(trips);
}

/* Counts the keys that end before their date or long after it, with and without a stall. */
static size_t count_wrong_ends_of(struct setup setup)
{
    size_t n;

    open_cluster(setup);
    n = count_wrong_ends(STALL_NODES, 3000, 0, 20000);
    n += count_wrong_ends(STALL_NODES, 3000, 3000, 20000);
    trips_close(trips);
    return n;
}

static void nodes_with_wrong_dates_end_no_key_early(void **state)
{
    const int64_t hour_ms = 3600000;

    (void)state;
    assert_int_equal(count_wrong_ends_of((struct setup){.skews_ms = {hour_ms, hour_ms, hour_ms}}),
                     0);
    assert_int_equal(count_wrong_ends_of((struct setup){.skews_ms = {0, 0, -hour_ms}}), 0);
    open_cluster((struct setup){.skews_ms = {0, 5000, 9000}});
    assert_int_equal(count_wrong_ends(STALL_NODES, 3000, 0, 20000), 0);
    trips_close(trips);
    open_cluster(
        (struct setup){.skews_ms = {0, 5000, 9000}, .gateway_plant = GATEWAY_PLANT_SENDS_OWN_DATE});
    assert_true(count_wrong_ends(STALL_NODES, 3000, 0, 20000) > countof(forms) / 2);
    trips_close(trips);
}

/* The writes have left when the nodes stall. Their gateway then stays silent, and another one
 * changes every second value without touching its time to live. */
static void lose_the_gateway_in_a_stall(struct setup setup)
{
    size_t written_n = 0;
    int64_t date;

    open_cluster(setup);
    date = date_now() + 20000;
    for (size_t i = 0; i < SESSIONS; i++) {
        send_lines(0, i, i < SESSIONS / 2 ? "SET k# 0 PXAT @" : "SET k# 0 NX PXAT @", date);
    }
    for (uint32_t i = 1; i < NODES; i++) {
        trips_run(trips)->paused_until_ns[i] = now_ns() + 3000 * MS;
    }
    trips_pass(trips, 50 * MS);
    proxy_pause(gateways[0], now_ns() + HANG_MS * MS);
    trips_pass(trips, 4000 * MS);
    for (size_t i = 0; i < SESSIONS; i++) {
        if (call(1, i, i % 2 == 0 ? "SET k# 1 XX KEEPTTL\nEXISTS k#" : "EXISTS k#", 0) == 1) {
            written_n++;
            assert_in_range(lateness_ms(2, i, "PTTL k#", date), 0, TOLERANCE_MS);
        }
    }
    trips_close(trips);
    assert_true(written_n > 0);
}

static void a_date_needs_no_gateway_after_its_write(void **state)
{
    (void)state;
    lose_the_gateway_in_a_stall((struct setup){0});
    lose_the_gateway_in_a_stall((struct setup){.is_durable = true});
    lose_the_gateway_in_a_stall((struct setup){.uses_intents = true});
}

/* Returns the most that a key ends before the date of the write that has set its value. */
static int64_t earliness_beside_other_writer_ms(struct setup setup)
{
    enum { LATER_MS = 1500, RESUME_MS = 100 }; /* After a pause, a gateway first reads (GW-58). */
    int64_t date, most_ms = 0;

    open_cluster(setup);
    date = date_now() + 20000;
    for (size_t i = 0; i < SESSIONS; i++) {
        send_lines(0, i, i % 2 == 0 ? "SET k# 0 PXAT @" : "MSETEX 2 k# 0 other# 0 PXAT @", date);
    }
    proxy_stall(gateways[0], 2000 * MS); /* The writes leave late, */
    trips_pass(trips, (2000 + RESUME_MS) * MS + MS / 2);
    proxy_pause(gateways[0], now_ns() + 100 * MS); /* and others follow before their answers. */
    trips_pass(trips, 10 * MS);
    for (size_t i = 0; i < SESSIONS; i++) {
        assert_int_equal(call(1, i, "SET k# 1 XX PXAT @\nINCRBY k# 0", date + LATER_MS), 1);
    }
    for (size_t i = 0; i < SESSIONS; i++) {
        int64_t early_ms;

        (void)await_replies(0, i);
        early_ms = date + LATER_MS - call(2, i, "PEXPIRETIME k#", 0);
        most_ms = early_ms > most_ms ? early_ms : most_ms;
    }
    trips_close(trips);
    return most_ms;
}

static void a_late_write_spares_the_date_of_a_later_write(void **state)
{
    (void)state;
    assert_int_equal(earliness_beside_other_writer_ms((struct setup){0}), 0);
}

/* The client gives up on a PEXPIREAT that has landed late, and sets a later date elsewhere. */
static void a_late_write_spares_the_next_date_of_a_client_that_has_gone(void **state)
{
    int64_t date;

    (void)state;
    open_cluster((struct setup){0});
    date = date_now() + 20000;
    (void)call(0, 0, "SET k v", 0);
    send_lines(0, 0, "PEXPIREAT k @", date);
    proxy_stall(gateways[0], 700 * MS);
    trips_pass(trips, 700 * MS + MS / 2);
    proxy_pause(gateways[0], now_ns() + 100 * MS);
    trips_pass(trips, 10 * MS);
    proxy_hang_up(gateways[0], 0);
    assert_in_range(lateness_ms(1, 0, "PTTL k", date), 0, TOLERANCE_MS);
    assert_int_equal(call(1, 0, "PEXPIREAT k @", date + 500), 1);
    trips_pass(trips, 1000 * MS);
    assert_in_range(lateness_ms(2, 0, "PTTL k", date + 500), 0, TOLERANCE_MS);
    trips_close(trips);
}

/* Returns a gateway that now forwards its commands on the key, if there is one. */
static size_t contend_for_key(void)
{
    size_t sender = 0;

    for (int round = 0; round < 60; round++) {
        uint64_t before[GATEWAYS];

        for (size_t g = 0; g < GATEWAYS; g++) {
            before[g] = proxy_counters(gateways[g])->commands_forwarded;
            send_lines(g, 0, "HINCRBY hot n 1", 0);
        }
        for (size_t g = 0; g < GATEWAYS; g++) {
            (void)await_replies(g, 0);
            sender = proxy_counters(gateways[g])->commands_forwarded > before[g] ? g : sender;
        }
    }
    return sender;
}

/* The command waits in the tunnel or at the executor, while others go on changing the key. */
static void stall_forwarded_dates(struct setup setup)
{
    uint64_t forwarded_n = 0;

    open_cluster(setup);
    for (size_t i = 0; i < (size_t)GATEWAYS * 4; i++) {
        const size_t g = contend_for_key(), other = (g + 1 + i % 2) % GATEWAYS;
        const int64_t date = date_now() + 60000 - (int64_t)i;

        forwarded_n -= proxy_counters(gateways[g])->commands_forwarded;
        send_lines(g, 0, "PEXPIREAT hot @", date);
        trips_pass(trips, i / GATEWAYS * 700000);
        send_lines(other, 0, "HINCRBY hot n 1", 0);
        stall(STALL_NODES, 3000);
        (void)await_replies(g, 0);
        (void)await_replies(other, 0);
        forwarded_n += proxy_counters(gateways[g])->commands_forwarded;
        assert_in_range(lateness_ms(other, 0, "PTTL hot", date), 0, TOLERANCE_MS);
    }
    trips_close(trips);
    assert_true(forwarded_n > 0);
}

static void no_stall_moves_a_forwarded_date(void **state)
{
    (void)state;
    stall_forwarded_dates((struct setup){0});
    stall_forwarded_dates((struct setup){.is_durable = true});
}

/* ---- a node that was away ---- */

static void await_health(void)
{
    const uint64_t until_ns = now_ns() + HANG_MS * MS;

    do {
        assert_true(now_ns() < until_ns);
        trips_pass(trips, 200 * MS);
    } while (members_want(trips_run(trips)) != NULL);
}

/* Node 2 misses the writes, and gets them by anti-entropy, a read and an increment. Later node 0 is
 * replaced, and takes the longer of the two other timers. */
static void miss_writes_and_restart(struct setup setup, bool is_paused, int64_t ret_late_ms[3])
{
    enum { AWAY_MS = 14000 };
    struct run *r;
    int64_t date;

    open_cluster(setup);
    r = trips_run(trips);
    if (is_paused) {
        r->paused_until_ns[2] = now_ns() + AWAY_MS * MS;
    } else {
        r->swarm.zones.cut_zone = 2;
        r->swarm.zones.cut_until_ns = now_ns() + AWAY_MS * MS;
    }
    trips_pass(trips, 100 * MS);
    date = date_now() + 60000;
    for (size_t i = 0; i < 3; i++) {
        (void)call(1, i, "SET k# 0 PX 60000", 0);
    }
    trips_pass(trips, (AWAY_MS - 100) * MS);
    (void)call(2, 1, "GET k#", 0);
    (void)call(2, 2, "INCR k#", 0);
    await_health();
    trips_pass(trips, 4000 * MS);
    members_end(r, replicas_of(r)->runs[0], true);
    await_health();
    for (size_t i = 0; i < 3; i++) {
        ret_late_ms[i] = lateness_ms(1, i, "PTTL k#", date);
    }
    trips_close(trips);
}

/* The journal has the shortened timers, because its replay knows no date. */
static void a_power_cut_does_not_bring_the_wait_back(void **state)
{
    (void)state;
    for (int uses_intents = 0; uses_intents < 2; uses_intents++) {
        int64_t date, cut_at;

        open_cluster(
            (struct setup){.is_durable = true, .uses_intents = uses_intents, .has_cas = true});
        date = date_now() + 60000;
        assert_int_equal(count_wrong_ends(STALL_NODES, 3000, 9000, 60000), 0);
        cut_at = date_now();
        power_cut(trips_run(trips), NODES);
        await_health();
        for (size_t i = 0; i < countof(forms); i++) { /* Time without power does not count here. */
            assert_in_range(lateness_ms(1, i, "PTTL k#", date), 0, date_now() - cut_at + 3000);
        }
        trips_close(trips);
    }
}

static void an_absence_and_a_later_restart_prolong_no_key(void **state)
{
    int64_t late_ms[3];

    (void)state;
    for (int i = 0; i < 4; i++) {
        miss_writes_and_restart((struct setup){.is_durable = i >= 2}, i % 2 == 1, late_ms);
        for (size_t k = 0; k < countof(late_ms); k++) {
            assert_in_range(late_ms[k], 0, TOLERANCE_MS);
        }
    }
    miss_writes_and_restart((struct setup){.replica_plant = ABD_PLANT_LATE_TIMER_STAYS}, false,
                            late_ms);
    assert_true(late_ms[0] > 10000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_stall_moves_a_date),
        cmocka_unit_test(without_the_rules_dates_move),
        cmocka_unit_test(nodes_with_wrong_dates_end_no_key_early),
        cmocka_unit_test(a_date_needs_no_gateway_after_its_write),
        cmocka_unit_test(a_late_write_spares_the_date_of_a_later_write),
        cmocka_unit_test(a_late_write_spares_the_next_date_of_a_client_that_has_gone),
        cmocka_unit_test(no_stall_moves_a_forwarded_date),
        cmocka_unit_test(a_power_cut_does_not_bring_the_wait_back),
        cmocka_unit_test(an_absence_and_a_later_restart_prolong_no_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
