// SPDX-License-Identifier: Apache-2.0
/* FWD-9, FWD-14 to FWD-17: a forwarded command takes effect once. Each scenario puts a fault at the
 * one moment at which a rule matters, and is run with and without the bug that breaks that rule. */
#include "tests/sim/forwarding/ledger_world.h"

#include <stdcountof.h>

/* ---- the executor fails ---- */

static int count_after_death(unsigned plant)
{
    open_gateways((struct setup){.plant = plant});
    kill_executor_in_commit("hincrby app:h n 1");
    assert_string_equal(hear(SENDER), plant == 0 ? "1" : "2");
    return close_with_count();
}

static void the_sender_finds_the_reply_of_a_dead_executor(void **state)
{
    (void)state;
    assert_int_equal(count_after_death(0), 1);
    assert_int_equal(count_after_death(GATEWAY_PLANT_RERUNS_UNASKED), 2);
}

/* The executor gets the first write only after the sender has run it, and a second one. */
static bool keeps_later_write(unsigned plant)
{
    bool is_kept;

    open_gateways((struct setup){.plant = plant});
    proxy_pause(gateways[EXECUTOR], now_ns() + 55 * MS);
    assert_string_equal(call(SENDER, "set app:h first"), "OK");
    assert_string_equal(call(BYSTANDER, "set app:h second"), "OK");
    assert_true(now_ns() < proxy_paused_until(gateways[EXECUTOR]));
    trips_pass(trips, 500 * MS);
    assert_int_equal(counters(EXECUTOR)->commands_executed_for_others, 2);
    is_kept = strcmp(call(BYSTANDER, "get app:h"), "second") == 0;
    trips_close(trips);
    return is_kept;
}

static void an_executor_that_wakes_up_cannot_commit_any_more(void **state)
{
    (void)state;
    assert_true(keeps_later_write(0));
    assert_false(keeps_later_write(GATEWAY_PLANT_IGNORES_LEDGER_LEASE));
    assert_false(keeps_later_write(GATEWAY_PLANT_RERUNS_UNCLOSED));
}

/* A paused executor commits just before or after the sender closes its ledger. */
static void closing_a_ledger_at_any_moment_agrees_with_the_commit(void **state)
{
    (void)state;
    for (int uses_intents = 0; uses_intents < 2; uses_intents++) {
        unsigned found_n = 0, repeated_n = 0;

        for (uint64_t pause_ns = 26 * MS; pause_ns < 42 * MS; pause_ns += MS / 4) {
            struct engine_counters before;

            open_gateways((struct setup){.uses_intents = uses_intents});
            before = *counters(SENDER);
            proxy_pause(gateways[EXECUTOR], now_ns() + pause_ns);
            assert_string_equal(call(SENDER, "hincrby app:h n 1"), "1");
            if (counters(SENDER)->batches + counters(SENDER)->commands_forwarded >
                before.batches + before.commands_forwarded + 1) {
                repeated_n++;
            } else {
                found_n += counters(SENDER)->commits_inquired > 0;
            }
            assert_int_equal(close_with_count(), 1);
        }
        assert_true(found_n > 0 && repeated_n > 0);
    }
}

/* With intents, it may leave some at the key and at the slot. */
static void an_executor_may_die_at_any_moment_of_its_commit(void **state)
{
    (void)state;
    for (int uses_intents = 0; uses_intents < 2; uses_intents++) {
        for (uint64_t after_ns = 0; after_ns < 8 * MS; after_ns += MS / 4) {
            open_gateways((struct setup){.uses_intents = uses_intents});
            say(SENDER, "hincrby app:h n 1");
            trips_pass(trips, after_ns);
            trips_kill_gateway(trips, EXECUTOR);
            assert_string_equal(hear(SENDER), "1");
            assert_int_equal(close_with_count(), 1);
        }
    }
}

static void a_reply_outlives_the_key_that_its_command_has_written(void **state)
{
    (void)state;
    open_gateways((struct setup){0});
    kill_executor_in_commit("eval \"local n = redis.call('hincrby', KEYS[1], 'n', 7) "
                            "redis.call('pexpire', KEYS[1], 5) return n\" 1 app:h");
    trips_pass(trips, 20 * MS);
    assert_string_equal(call(BYSTANDER, "hset app:h n 1"), "1");
    assert_string_equal(hear(SENDER), "7");
    assert_int_equal(close_with_count(), 1);
}

static int count_after_expiry(unsigned plant)
{
    open_gateways((struct setup){.plant = plant, .sweep_ms = 10, .has_short_leases = true});
    kill_executor_in_commit("hincrby app:h n 1");
    proxy_pause(gateways[SENDER], now_ns() + MS * 2 * LEDGER_LIFE_MS);
    assert_true(begins_with(hear(SENDER), plant == 0 ? "INDETERMINATE" : "2"));
    return close_with_count();
}

static void a_ledger_that_was_swept_is_not_taken_for_an_empty_one(void **state)
{
    (void)state;
    assert_int_equal(count_after_expiry(0), 1);
    assert_int_equal(count_after_expiry(GATEWAY_PLANT_TRUSTS_EXPIRED_LEDGER), 2);
    assert_int_equal(count_after_expiry(GATEWAY_PLANT_CLOSES_BY_PUT), 2);
}

/* ---- replies are lost ---- */

/* The executor runs the two commands in two batches, and the sender hears of neither. */
static int count_after_lost_replies(const char *first, const char *second, unsigned plant)
{
    struct zones *zones;

    open_gateways((struct setup){.plant = plant});
    say(SENDER, first);
    trips_pass(trips, MS / 4);
    say(SENDER, second);
    await_arrival(2);
    zones = &trips_run(trips)->swarm.zones;
    zones->cut_zone = SENDER;
    zones->cut_until_ns = now_ns() + 200 * MS;
    (void)hear(SENDER);
    (void)hear(SENDER);
    return close_with_count();
}

static void a_slot_is_kept_until_the_sender_has_its_replies(void **state)
{
    static const char INCREMENT[] = "hincrby app:h n 1";

    (void)state;
    assert_int_equal(count_after_lost_replies(INCREMENT, INCREMENT, 0), 2);
    assert_int_equal(count_after_lost_replies(INCREMENT, INCREMENT, GATEWAY_PLANT_SLOT_REUSED), 3);
}

static void a_command_that_changed_nothing_does_not_run_behind_the_next(void **state)
{
    static const char RESET[] = "eval \"if redis.call('hget', KEYS[1], 'n') ~= '0' then "
                                "redis.call('hset', KEYS[1], 'n', 0) end\" 1 app:h";
    static const char INCREMENT[] = "hincrby app:h n 1";

    (void)state;
    assert_int_equal(count_after_lost_replies(RESET, INCREMENT, 0), 1);
    assert_int_equal(count_after_lost_replies(RESET, INCREMENT, GATEWAY_PLANT_WRITE_PASSES_READ),
                     0);
}

/* The sender cannot close its ledger before the executor gets the command. */
static int count_after_abandoning(unsigned plant)
{
    open_gateways((struct setup){.plant = plant, .has_leaving_clients = true});
    proxy_pause(gateways[EXECUTOR], now_ns() + 200 * MS);
    say(SENDER, "hincrby app:h n 1");
    trips_pass(trips, 2 * MS);
    proxy_cut(gateways[SENDER], ALL_HOSTS, now_ns() + 400 * MS);
    trips_pass(trips, 100 * MS);
    proxy_hang_up(gateways[SENDER], 0);
    assert_string_equal(call(BYSTANDER, "hset app:h n 0"), "0");
    (void)hear(SENDER);
    return close_with_count();
}

static void a_command_that_arrives_after_its_client_has_gone_undoes_nothing(void **state)
{
    (void)state;
    assert_int_equal(count_after_abandoning(0), 0);
    assert_int_equal(count_after_abandoning(GATEWAY_PLANT_RUNS_LATE_STEPS), 1);
}

/* ---- another client reads and writes a slot ---- */

struct slot_value {
    bool is_answered;
    size_t n;
    uint8_t bytes[TEXT_MAX];
};

static void on_native_answer(void *context, size_t user, enum err status, struct bytes value)
{
    struct slot_value *v = context;

    (void)user;
    assert_true(status == OK && value.n <= sizeof(v->bytes));
    bytes_copy(v->bytes, value);
    v->n = value.n;
    v->is_answered = true;
}

/* The executor uses the first slot whenever that is free. */
static struct slot_value use_first_slot(enum client_op op, struct bytes value)
{
    const struct reply_ledger *l =
        &LIST_FIRST(&LIST_FIRST(&user_of(SENDER)->forwarding->current)->ledgers)->ledger;
    struct slot_value answer = {0};
    uint8_t key[LEDGER_KEY_MAX];

    trips_submit(trips, NATIVE,
                 &(struct core_request){.op = op,
                                        .timeout_ms = 900,
                                        .key = ledger_slot_key(l, ledger_slot(l, 0)->serial, key),
                                        .value = value,
                                        .terms.flags = op == CLIENT_GET ? CLIENT_ANY_KIND : 0},
                 (struct trips_listener){on_native_answer, &answer});
    while (!answer.is_answered) {
        trips_step(trips);
    }
    return answer;
}

static bool slot_shows_reply(unsigned plant)
{
    struct slot_value v;

    open_gateways((struct setup){.plant = plant});
    assert_string_equal(call(SENDER, "hincrby app:h n 7654321"), "7654321");
    v = use_first_slot(CLIENT_GET, (struct bytes){0});
    trips_close(trips);
    return memmem(v.bytes, v.n, "7654321", strlen("7654321")) != NULL;
}

static void a_slot_shows_no_reply(void **state)
{
    (void)state;
    assert_false(slot_shows_reply(0));
    assert_true(slot_shows_reply(GATEWAY_PLANT_SLOT_IN_CLEAR));
}

enum tampering { ROLLS_BACK, FORGES, DELETES, TAMPERINGS_N };

static int count_after_tampering(enum tampering how, unsigned plant)
{
    struct slot_value old;

    open_gateways((struct setup){.plant = plant});
    assert_string_equal(call(SENDER, "hset app:h other 1"), "1");
    old = use_first_slot(CLIENT_GET, (struct bytes){0});
    assert_string_equal(call(SENDER, "hset app:h other 2"), "0");
    kill_executor_in_commit("hincrby app:h n 1");
    trips_pass(trips, 5 * MS);
    if (how == FORGES) {
        old.bytes[0] = 100; /* the number of its commit */
    }
    (void)use_first_slot(how == DELETES ? CLIENT_DELETE : CLIENT_PUT,
                         (struct bytes){old.bytes, how == DELETES ? 0 : old.n});
    assert_true(begins_with(hear(SENDER), plant == 0 ? "INDETERMINATE" : "2"));
    return close_with_count();
}

static void a_slot_that_was_rolled_back_is_noticed(void **state)
{
    (void)state;
    for (enum tampering how = 0; how < TAMPERINGS_N; how++) {
        assert_int_equal(count_after_tampering(how, 0), 1);
        assert_int_equal(count_after_tampering(how, GATEWAY_PLANT_TRUSTS_ANY_SLOT), 2);
    }
}

/* ---- replies that cannot be stored ---- */

static int count_with_long_reply(unsigned plant)
{
    char command[TEXT_MAX];

    open_gateways((struct setup){.plant = plant});
    (void)snprintf(command, sizeof(command),
                   "eval \"redis.call('hincrby', KEYS[1], 'n', 1) return string.rep('x', %zu)\" 1 "
                   "app:h",
                   user_of(SENDER)->value_max);
    assert_int_equal(begins_with(call(SENDER, command), "xxx"), plant == 0);
    return close_with_count();
}

static void a_command_with_a_long_reply_runs_at_its_own_gateway(void **state)
{
    (void)state;
    assert_int_equal(count_with_long_reply(0), 1);
    assert_int_equal(count_with_long_reply(GATEWAY_PLANT_KEEPS_UNSTORABLE), 0);
}

static bool removes_in_full_store(unsigned plant)
{
    char command[TEXT_MAX];
    unsigned n = 0;
    uint64_t forwarded;
    bool has_removed;

    open_gateways((struct setup){.plant = plant});
    assert_string_equal(call(SENDER, "hset app:h other 1"), "1");
    for (unsigned length = 32000; length > 100; length /= 8) {
        do {
            (void)snprintf(command, sizeof(command), "setrange fill%u %u x", n++, length);
            share(EXECUTOR, "app:h");
            share(SENDER, "app:h");
        } while (!begins_with(call(BYSTANDER, command), "OOM"));
    }
    forwarded = counters(SENDER)->commands_forwarded;
    has_removed = strcmp(call(SENDER, "hdel app:h n"), "1") == 0;
    assert_true(counters(SENDER)->commands_forwarded > forwarded);
    trips_close(trips);
    return has_removed;
}

static void a_full_store_refuses_no_removal_for_its_stored_reply(void **state)
{
    (void)state;
    assert_true(removes_in_full_store(0));
    assert_false(removes_in_full_store(GATEWAY_PLANT_KEEPS_UNSTORABLE));
}

/* While the sender stands still, its lease and its slot become the oldest keys of a full store, and
 * the lease is the one that expires first. */
static void a_full_store_keeps_a_ledger_and_lets_its_sender_read_it(void **state)
{
    static const uint8_t policies[] = {EVICTION_NONE, EVICTION_ALLKEYS_LRU, EVICTION_VOLATILE_LRU,
                                       EVICTION_VOLATILE_TTL};
    enum { FILLERS = 1500 };

    (void)state;
    for (size_t i = 0; i < sizeof(policies); i++) {
        char command[TEXT_MAX];
        bool is_full = false;

        open_gateways((struct setup){.eviction = policies[i], .sweep_ms = 100});
        kill_executor_in_commit("hincrby app:h n 7");
        proxy_pause(gateways[SENDER], now_ns() + 30000 * MS);
        for (unsigned n = 0; n < FILLERS && !is_full; n++) {
            (void)snprintf(command, sizeof(command),
                           "eval \"return redis.call('set', KEYS[1], string.rep('x', 4000), 'ex', "
                           "3600)\" 1 fill%u",
                           n);
            is_full = begins_with(call(BYSTANDER, command), "OOM");
        }
        if (policies[i] == EVICTION_NONE) {
            assert_true(is_full);
        } else {
            assert_in_range(strtoul(call(BYSTANDER, "dbsize"), NULL, 10), 1, FILLERS / 2);
        }
        assert_true(now_ns() < proxy_paused_until(gateways[SENDER]));
        assert_string_equal(hear(SENDER), "7");
        trips_close(trips);
    }
}

/* ---- the life of ledgers ---- */

static void commands_on_all_keys_do_not_see_a_ledger(void **state)
{
    (void)state;
    open_gateways((struct setup){0});
    assert_string_equal(call(BYSTANDER, "dbsize"), "1");
    assert_string_equal(call(BYSTANDER, "eval \"return #redis.call('keys', '*')\" 0"), "1");
    kill_executor_in_commit("hincrby app:h n 1");
    trips_pass(trips, 5 * MS);
    assert_string_equal(call(BYSTANDER, "flushall"), "OK");
    assert_string_equal(hear(SENDER), "1");
    assert_string_equal(call(BYSTANDER, "dbsize"), "0");
    trips_close(trips);
}

static bool sees_no_pages(int gateway)
{
    (void)proxy_sees_no_pages(gateways[gateway]);
    trips_pass(trips, 20 * MS);
    return proxy_sees_no_pages(gateways[gateway]);
}

/* No gateway sweeps here. */
static void ledgers_are_replaced_under_load_and_deleted_afterwards(void **state)
{
    static const struct setup setups[] = {
        {.has_short_leases = true},
        {.groups_n = 3, .has_short_leases = true},
        {.groups_n = 2, .has_short_leases = true, .rule = "read,write:app:"}};

    (void)state;
    for (size_t i = 0; i < countof(setups); i++) {
        uint64_t n = 0;

        open_gateways(setups[i]);
        for (const uint64_t until_ns = now_ns() + MS * 2 * LEDGER_LIFE_MS; now_ns() < until_ns;) {
            share(SENDER, "app:h");
            (void)call(SENDER, "hincrby app:h n 1");
            trips_pass(trips, 10 * MS);
            n++;
        }
        assert_int_equal(counters(EXECUTOR)->commands_executed_for_others, 1 + n);
        assert_int_equal(counters(EXECUTOR)->commands_returned, 0);
        assert_int_equal(counters(EXECUTOR)->fallbacks_cluster,
                         0); /* They lie in the key's group. */
        trips_pass(trips, 2000 * MS);
        assert_true(sees_no_pages(BYSTANDER));
        trips_close(trips);
    }
}

/* The scrub of all pages takes hours in a large store, so only the first case has it. */
static void the_ledger_of_a_dead_sender_is_swept(void **state)
{
    static const struct {
        struct setup setup;
        bool kills_executor;
    } cases[] = {{{.skips_scrub = false}, true},
                 {{.skips_scrub = true}, false},
                 {{.skips_scrub = true, .groups_n = 3, .rule = "read,write,scan:app:"}, false},
                 {{.skips_scrub = true}, true}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct setup setup = cases[i].setup;

        setup.sweep_ms = 10;
        setup.has_short_leases = true;
        open_gateways(setup);
        assert_string_equal(call(SENDER, "hincrby app:h n 1"), "1");
        trips_kill_gateway(trips, SENDER);
        if (cases[i].kills_executor) {
            trips_kill_gateway(trips, EXECUTOR);
        }
        if (cases[i].kills_executor && setup.skips_scrub) {
            share(BYSTANDER, "app:h");
        }
        trips_pass(trips, MS * LEDGER_LIFE_MS * 3 / 4);
        assert_false(sees_no_pages(BYSTANDER));
        trips_pass(trips, MS * 3 * LEDGER_LIFE_MS);
        assert_true(sees_no_pages(BYSTANDER));
        trips_close(trips);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_sender_finds_the_reply_of_a_dead_executor),
        cmocka_unit_test(an_executor_that_wakes_up_cannot_commit_any_more),
        cmocka_unit_test(closing_a_ledger_at_any_moment_agrees_with_the_commit),
        cmocka_unit_test(an_executor_may_die_at_any_moment_of_its_commit),
        cmocka_unit_test(a_reply_outlives_the_key_that_its_command_has_written),
        cmocka_unit_test(a_ledger_that_was_swept_is_not_taken_for_an_empty_one),
        cmocka_unit_test(a_slot_is_kept_until_the_sender_has_its_replies),
        cmocka_unit_test(a_command_that_changed_nothing_does_not_run_behind_the_next),
        cmocka_unit_test(a_command_that_arrives_after_its_client_has_gone_undoes_nothing),
        cmocka_unit_test(a_slot_shows_no_reply),
        cmocka_unit_test(a_slot_that_was_rolled_back_is_noticed),
        cmocka_unit_test(a_command_with_a_long_reply_runs_at_its_own_gateway),
        cmocka_unit_test(a_full_store_refuses_no_removal_for_its_stored_reply),
        cmocka_unit_test(a_full_store_keeps_a_ledger_and_lets_its_sender_read_it),
        cmocka_unit_test(commands_on_all_keys_do_not_see_a_ledger),
        cmocka_unit_test(ledgers_are_replaced_under_load_and_deleted_afterwards),
        cmocka_unit_test(the_ledger_of_a_dead_sender_is_swept),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
