// SPDX-License-Identifier: Apache-2.0
/* FWD-7 in a simulated cluster of three zones. One client commits under a receipt, and two others
 * make inquiries. All of them must agree with what the key holds in the end. */
#include "client/forwarding/receipt.h"
#include "client/quorum.h"
#include "sim/gateway/sim_client.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { ISSUER, ASKER, OTHER, CLIENTS_N };
enum { TIMEOUT_MS = 900, TTL_MS = 50, LONG_BYTES = 40000, TICKS_PER_TRIP = 4 };

enum form { CREATES, REPLACES, REPLACES_LEASED, REPLACES_LONG, DELETES, IS_TXN, FORMS_N };

struct client {
    struct avo_client *c;
    uint8_t end;
    bool has_result;
    struct avo_result result;
    uint8_t value[8]; /* the beginning of the result's value */
};

struct rig {
    struct trips *trips;
    struct sim_client_system system;
    struct client clients[CLIENTS_N];
    uint32_t keys_n;
};

struct commit {
    enum form form;
    char key[16], second_key[16];
    struct avo_request write;
    struct avo_txn *txn;
    struct receipt *receipt;
    uint8_t bytes[64];
    size_t bytes_n;
};

static const uint8_t old_value[LONG_BYTES] = "old", new_value[LONG_BYTES] = "new";

/* ---- the clients ---- */

static void open_nodes(struct rig *w, uint8_t nodes_n, uint64_t seed, uint32_t timeout_ms)
{
    struct swarm s = trips_swarm(nodes_n, MS);

    s.clients_n = CLIENTS_N;
    s.paths.extends_timeouts = true;
    for (uint32_t i = 0; i < CLIENTS_N; i++) {
        s.zones.of_client[i] = (uint8_t)((seed + i * (1 + seed / 3)) % 3);
    }
    *w = (struct rig){.trips = trips_open(&s, seed), .system.entropy = {seed + 1}};
    w->system.now_ns = trips_run(w->trips)->world.now_ns;
    sim_client_enter(&w->system);
    for (uint32_t i = 0; i < CLIENTS_N; i++) {
        struct client *c = &w->clients[i];

        c->end = trips_lend(w->trips, i);
        c->c = sim_client_open(trips_run(w->trips), c->end, timeout_ms);
        sim_client_follow(c->c, trips_run(w->trips), c->end);
    }
}

static void open_world(struct rig *w, uint64_t seed, uint32_t timeout_ms)
{
    open_nodes(w, 3, seed, timeout_ms);
}

static void close_world(struct rig *w)
{
    for (uint32_t i = 0; i < CLIENTS_N; i++) {
        sim_client_close(w->clients[i].c);
    }
    trips_close(w->trips);
}

static void serve(struct rig *w, struct client *c)
{
    do {
        if (avo_collect(c->c, &c->result, !c->has_result, 0) == 1) {
            const size_t n = c->result.value_len;

            c->has_result = true;
            if (n != 0) {
                memcpy(c->value, c->result.value, n < sizeof(c->value) ? n : sizeof(c->value));
            }
            c->result.value = c->value;
        }
    } while (!c->has_result && sim_client_is_due(c->c));
    replicas_flush(trips_run(w->trips), c->end);
}

static void pass(struct rig *w, uint32_t ticks)
{
    for (; ticks > 0; ticks--) {
        for (uint32_t i = 0; i < CLIENTS_N; i++) {
            serve(w, &w->clients[i]);
        }
        trips_pass(w->trips, MS / TICKS_PER_TRIP + 10000);
        w->system.now_ns = trips_run(w->trips)->world.now_ns;
    }
}

static const struct avo_result *await(struct rig *w, uint32_t client)
{
    struct client *c = &w->clients[client];

    while (!c->has_result) {
        pass(w, 1);
    }
    c->has_result = false;
    return &c->result;
}

static struct avo_result run(struct rig *w, enum avo_op op, const char *key, struct avo_request q)
{
    q.op = op;
    q.key = key;
    q.key_len = strlen(key);
    assert_int_equal(avo_start(w->clients[OTHER].c, &q, 0), AVO_OK);
    return *await(w, OTHER);
}

/* ---- commits and inquiries ---- */

static void prepare_write(struct rig *w, struct commit *m)
{
    struct avo_client *c = w->clients[ISSUER].c;
    const size_t n = m->form == REPLACES_LONG ? LONG_BYTES : 3;
    const struct avo_request old = {
        .value = old_value, .value_len = n, .ttl_ms = m->form == REPLACES_LEASED ? TTL_MS : 0};
    enum avo_status status;

    m->write = (struct avo_request){.op = m->form == DELETES ? AVO_DELETE : AVO_PUT,
                                    .when = m->form == CREATES ? AVO_IF_ABSENT : AVO_IF_VERSION,
                                    .key = m->key,
                                    .key_len = strlen(m->key),
                                    .value = m->form == DELETES ? NULL : new_value,
                                    .value_len = m->form == DELETES ? 0 : n};
    if (m->form != CREATES) {
        m->write.version = run(w, AVO_PUT, m->key, old).version;
        pass(w, 2 * TICKS_PER_TRIP);
    }
    while ((status = receipt_issue_for_write(c, &m->write, &m->receipt)) == AVO_BUSY) {
        const struct bytes key = {m->write.key, m->write.key_len};

        assert_int_equal(receipt_start_clock_read(c, key, 0), AVO_OK);
        assert_int_equal(await(w, ISSUER)->status, AVO_OK);
    }
    assert_int_equal(status, AVO_OK);
}

static void prepare_txn(struct rig *w, struct commit *m)
{
    enum avo_status status;

    assert_int_equal(avo_txn_begin(w->clients[ISSUER].c, 0, &m->txn), AVO_OK);
    assert_int_equal(avo_txn_put(m->txn, m->key, strlen(m->key), new_value, 3), AVO_OK);
    assert_int_equal(avo_txn_put(m->txn, m->second_key, strlen(m->key), new_value, 3), AVO_OK);
    while ((status = receipt_issue_for_txn(m->txn, &m->receipt)) == AVO_BUSY) {
        pass(w, 1);
    }
    assert_int_equal(status, AVO_OK);
}

/* Issues the receipt of a commit on new keys. */
static void prepare(struct rig *w, enum form form, struct commit *m)
{
    *m = (struct commit){.form = form};
    (void)snprintf(m->key, sizeof(m->key), "a%u", w->keys_n);
    (void)snprintf(m->second_key, sizeof(m->second_key), "b%u", w->keys_n++);
    (form == IS_TXN ? prepare_txn : prepare_write)(w, m);
    m->bytes_n = receipt_bytes(m->receipt).n;
    memcpy(m->bytes, receipt_bytes(m->receipt).p, m->bytes_n);
}

static void start_commit(struct commit *m)
{
    assert_int_equal(m->form == IS_TXN ? avo_txn_start_commit(m->txn, 0)
                                       : receipt_start_write(m->receipt, &m->write, 0),
                     AVO_OK);
    if (m->form == IS_TXN) { /* FWD-8: its senders have acknowledged the claim. */
        receipt_release_commit(m->receipt, true);
    }
}

/* Returns whether it has committed. Without faults the issuer must learn that. */
static bool end_commit(struct rig *w, struct commit *m, bool is_settled)
{
    const enum avo_status status = await(w, ISSUER)->status;

    if (status != AVO_OK && status != AVO_MISMATCH && status != AVO_NOT_FOUND) {
        assert_int_equal(status, AVO_CONFLICT);
    }
    receipt_close(m->receipt, is_settled);
    avo_txn_free(m->txn);
    return status == AVO_OK;
}

static void start_inquiry(struct rig *w, uint32_t client, const struct commit *m)
{
    assert_int_equal(
        receipt_start_inquiry(w->clients[client].c, (struct bytes){m->bytes, m->bytes_n}, 0),
        AVO_OK);
}

static enum receipt_outcome end_inquiry(struct rig *w, uint32_t client, const struct commit *m)
{
    return receipt_outcome(w->clients[client].c, (struct bytes){m->bytes, m->bytes_n},
                           await(w, client));
}

static enum receipt_outcome inquire(struct rig *w, const struct commit *m)
{
    start_inquiry(w, ASKER, m);
    return end_inquiry(w, ASKER, m);
}

static bool has_taken_effect(struct rig *w, const struct commit *m)
{
    const struct avo_result r = run(w, AVO_GET, m->key, (struct avo_request){0});

    assert_true(r.status == AVO_OK || r.status == AVO_NOT_FOUND);
    return m->form == DELETES ? r.status == AVO_NOT_FOUND
                              : r.status == AVO_OK && memcmp(r.value, new_value, 3) == 0;
}

/* ---- tests ---- */

/* The inquiries start `lead` ticks after the commit, or before it if that is negative. */
static bool race(struct rig *w, enum form form, int lead)
{
    struct commit m;
    enum receipt_outcome expected;
    bool has_committed;

    prepare(w, form, &m);
    if (lead >= 0) {
        start_commit(&m);
        pass(w, (uint32_t)lead);
    }
    start_inquiry(w, ASKER, &m);
    start_inquiry(w, OTHER, &m);
    if (lead < 0) {
        pass(w, (uint32_t)-lead);
        start_commit(&m);
    }
    has_committed = end_commit(w, &m, false);
    expected = has_committed ? RECEIPT_COMMITTED : RECEIPT_ABORTED;
    assert_int_equal(end_inquiry(w, ASKER, &m), expected);
    assert_int_equal(end_inquiry(w, OTHER, &m), expected);
    assert_int_equal(has_taken_effect(w, &m), has_committed);
    return has_committed;
}

static void test_an_inquiry_at_any_moment_agrees_with_the_commit(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 9; seed += 2) {
        struct rig w;

        open_world(&w, seed, TIMEOUT_MS);
        for (enum form form = 0; form < FORMS_N; form++) {
            assert_false(race(&w, form, -20 * TICKS_PER_TRIP));
            for (int lead = -3 * TICKS_PER_TRIP; lead < 4 * TICKS_PER_TRIP; lead++) {
                (void)race(&w, form, lead);
            }
            assert_true(race(&w, form, 20 * TICKS_PER_TRIP));
        }
        close_world(&w);
    }
}

/* Returns the ticks until the last of 100 inquiries from three zones has the expected answer. Each
 * client begins its inquiries `stagger` ticks after the one before. */
static uint32_t ask_all(struct rig *w, const struct commit *m, uint32_t stagger,
                        enum receipt_outcome expected)
{
    enum { ASKERS_N = 100 };
    uint32_t ticks = 0;

    for (uint32_t left = ASKERS_N; left > 0; ticks++) {
        for (uint32_t i = 0; i < ASKERS_N; i++) {
            if (i % CLIENTS_N * stagger == ticks) {
                start_inquiry(w, i % CLIENTS_N, m);
            }
        }
        pass(w, 1);
        for (uint32_t i = 0; i < CLIENTS_N; i++) {
            for (; w->clients[i].has_result; left--) {
                assert_int_equal(end_inquiry(w, i, m), expected);
                serve(w, &w->clients[i]);
            }
        }
    }
    return ticks;
}

/* ONCE-20: all senders of a lost executor ask about its last commit at the same time. */
static void test_a_hundred_inquiries_end_within_a_few_round_trips(void **state)
{
    (void)state;
    for (uint32_t run = 0; run < 8; run++) {
        const uint8_t nodes_n = run < 6 ? 3 : 5;
        struct rig w;

        open_nodes(&w, nodes_n, run % 6, TIMEOUT_MS);
        for (uint32_t i = 0; i < 2 * FORMS_N; i++) {
            const bool is_sent = i % 2 != 0;
            struct commit m;
            uint32_t ticks;

            prepare(&w, (enum form)(i / 2), &m);
            if (is_sent) {
                start_commit(&m);
                assert_true(end_commit(&w, &m, false));
            }
            ticks = ask_all(&w, &m, run % 3 * 2, is_sent ? RECEIPT_COMMITTED : RECEIPT_ABORTED);
            assert_in_range(ticks, 1, (nodes_n == 3 ? 12 : 20) * TICKS_PER_TRIP);
            if (!is_sent) {
                start_commit(&m);
                assert_false(end_commit(&w, &m, false));
            }
        }
        close_world(&w);
    }
}

/* ONCE-2: a coordinator refuses a first attempt whose end is too far ahead. */
static void test_a_write_commits_with_any_timeout_and_length(void **state)
{
    static const uint32_t timeouts_ms[] = {100, TIMEOUT_MS, 5000, 60000};

    (void)state;
    for (uint32_t i = 0; i < 8; i++) {
        struct rig w;
        struct commit m;

        open_world(&w, i, timeouts_ms[i / 2]);
        prepare(&w, i % 2 == 0 ? REPLACES : REPLACES_LONG, &m);
        pass(&w, 40 * TICKS_PER_TRIP); /* The relays may take that long to accept a CLAIM. */
        start_commit(&m);
        assert_true(end_commit(&w, &m, true));
        close_world(&w);
    }
}

/* Each receipt is closed as after a lost tunnel, and the issuer goes on with others. */
static void test_an_unsettled_receipt_outlives_later_commits(void **state)
{
    struct rig w;

    (void)state;
    open_world(&w, 0, TIMEOUT_MS);
    for (enum form form = 0; form < FORMS_N; form++) {
        struct commit first, later;

        prepare(&w, form, &first);
        start_commit(&first);
        assert_true(end_commit(&w, &first, false));
        for (uint32_t i = 0; i < 4; i++) {
            pass(&w, 3 * TICKS_PER_TRIP);
            prepare(&w, form, &later);
            start_commit(&later);
            assert_true(end_commit(&w, &later, true));
        }
        (void)run(&w, AVO_DELETE, first.key, (struct avo_request){0});
        assert_int_equal(inquire(&w, &first), RECEIPT_COMMITTED);
    }
    close_world(&w);
}

/* A sender whose inquiry comes late still believes "committed" (FWD-9). */
static void test_a_slot_that_is_used_again_does_not_say_committed_of_an_unsent_commit(void **state)
{
    struct rig w;

    (void)state;
    open_world(&w, 0, TIMEOUT_MS);
    for (enum form form = DELETES; form < FORMS_N; form++) {
        struct commit first, later;

        prepare(&w, form, &first);
        receipt_close(first.receipt, true);
        avo_txn_free(first.txn);
        pass(&w, 3 * TICKS_PER_TRIP);
        prepare(&w, form, &later);
        if (form != IS_TXN) { /* It has the same lane, so that the replicas keep one record. */
            assert_memory_equal(first.bytes, later.bytes, 1 + sizeof(uint64_t));
        }
        start_commit(&later);
        assert_true(end_commit(&w, &later, true));
        assert_int_not_equal(inquire(&w, &first), RECEIPT_COMMITTED);
        assert_false(has_taken_effect(&w, &first));
    }
    close_world(&w);
}

/* ONCE-1: the next write of a lane tells the replicas that the last one needs no settlement. */
static void test_a_lane_is_given_up_after_an_unknown_outcome(void **state)
{
    struct commit first, later;
    struct rig w;

    (void)state;
    open_world(&w, 0, TIMEOUT_MS);
    prepare(&w, REPLACES, &first);
    client_set_timeout(w.clients[ISSUER].c, 1); /* That leaves no time for a repetition. */
    start_commit(&first);
    assert_int_equal(await(&w, ISSUER)->status, AVO_INDETERMINATE);
    receipt_close(first.receipt, true);
    prepare(&w, REPLACES, &later);
    assert_memory_not_equal(first.bytes, later.bytes, 1 + sizeof(uint64_t));
    receipt_close(later.receipt, true);
    close_world(&w);
}

static void test_an_inquiry_at_an_expired_key(void **state)
{
    struct rig w;

    (void)state;
    open_world(&w, 0, TIMEOUT_MS);
    for (int is_sent = 0; is_sent < 2; is_sent++) {
        struct commit m;

        prepare(&w, REPLACES_LEASED, &m);
        m.write.ttl_ms = TTL_MS;
        if (is_sent) {
            start_commit(&m);
            assert_true(end_commit(&w, &m, false));
        }
        pass(&w, 2 * TTL_MS * TICKS_PER_TRIP);
        assert_int_equal(inquire(&w, &m), is_sent ? RECEIPT_COMMITTED : RECEIPT_ABORTED);
        if (!is_sent) {
            start_commit(&m);
            assert_false(end_commit(&w, &m, false));
        }
        assert_false(has_taken_effect(&w, &m));
    }
    close_world(&w);
}

/* An abort restores the version (TXN-7), so only the inquiry keeps the late write out. */
static void test_an_inquiry_at_a_key_with_an_intent(void **state)
{
    struct rig w;

    (void)state;
    open_world(&w, 0, TIMEOUT_MS);
    for (int is_sent = 0; is_sent < 2; is_sent++) {
        struct avo_txn *holder;
        struct commit m;

        prepare(&w, REPLACES, &m);
        if (is_sent) {
            start_commit(&m);
            assert_true(end_commit(&w, &m, false));
        }
        assert_int_equal(avo_txn_begin(w.clients[OTHER].c, AVO_TXN_FOR_UPDATE, &holder), AVO_OK);
        assert_int_equal(
            avo_txn_start_get(
                holder,
                &(struct avo_request){.op = AVO_GET, .key = m.key, .key_len = strlen(m.key)}, 0),
            AVO_OK);
        assert_int_equal(await(&w, OTHER)->status, AVO_OK);
        pass(&w, 5 * TICKS_PER_TRIP);
        assert_int_equal(inquire(&w, &m), is_sent ? RECEIPT_COMMITTED : RECEIPT_ABORTED);
        avo_txn_free(holder);
        pass(&w, 5 * TICKS_PER_TRIP);
        if (!is_sent) {
            start_commit(&m);
            assert_false(end_commit(&w, &m, false));
        }
        assert_int_equal(has_taken_effect(&w, &m), is_sent);
    }
    close_world(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_inquiry_at_any_moment_agrees_with_the_commit),
        cmocka_unit_test(test_a_hundred_inquiries_end_within_a_few_round_trips),
        cmocka_unit_test(test_a_write_commits_with_any_timeout_and_length),
        cmocka_unit_test(test_an_unsettled_receipt_outlives_later_commits),
        cmocka_unit_test(test_a_slot_that_is_used_again_does_not_say_committed_of_an_unsent_commit),
        cmocka_unit_test(test_a_lane_is_given_up_after_an_unknown_outcome),
        cmocka_unit_test(test_an_inquiry_at_an_expired_key),
        cmocka_unit_test(test_an_inquiry_at_a_key_with_an_intent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
