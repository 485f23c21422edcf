// SPDX-License-Identifier: Apache-2.0
/* Transactions beside everything else that the store does. The simulator judges their histories. */
#include "tests/replica/txn_world.h"
#include "trusted/wire/view_wire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define assert_text(value, s) assert_true(bytes_equal(value, text(s)))

static struct world *w;
static struct user *owner, *other;
static const uint8_t big[SMALL_VALUE_MAX];

static struct core_completion get(struct user *u, const char *key)
{
    return user_run(u, (struct core_request){.op = CLIENT_GET, .key = text(key)});
}

static enum err put(const char *key, struct bytes value, uint64_t ttl_ms)
{
    const struct core_request q = {
        .op = CLIENT_PUT, .key = text(key), .value = value, .terms.ttl_ms = ttl_ms};

    return user_run(other, q).status;
}

static struct core_completion step(struct user *u, struct bytes key, struct txn_step m)
{
    uint8_t room[TXN_PLACE_LEN];
    const struct core_request q = {
        .op = CLIENT_RMW, .rmw = CLIENT_RMW_TXN, .key = key, .value = txn_step_encode(&m, room)};

    return user_run(u, q);
}

/* The number of keys that a scan lists. */
static uint32_t count(struct user *u, bool records)
{
    uint8_t body[SCAN_ASK_MAX];
    struct scan_page page = {.more = true};
    uint32_t n = 0;

    for (; page.more; n += page.list.n) {
        const struct scan_ask m = {
            .records = records, .keys_max = 256, .bytes_max = BATCH_BYTES, .low = page.next};
        const size_t len = scan_ask_encode(&m, false, (struct mbytes){body, sizeof(body)});
        const struct core_request q = {.op = CLIENT_SCAN, .value = {body, len}};

        assert_int_equal(scan_page_decode(user_run(u, q).value, false, &page), OK);
    }
    return n;
}

static void write_key(struct txn *t, const char *key, struct bytes value)
{
    assert_int_equal(txn_write(t, &(struct txn_write){.key = text(key), .value = value}), OK);
}

/* x exists before it, and z does not. */
static struct txn *change(struct user *u)
{
    struct txn *t = user_begin(u, NULL);

    write_key(t, "x", text("2"));
    write_key(t, "z", text("2"));
    return t;
}

static enum err commit(struct user *u, struct txn *t)
{
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    return user_await(u).status;
}

static void commit_until(struct txn *t, enum txn_state state)
{
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    while (t->state != state) {
        assert_int_equal(t->failure, OK);
        world_hop(w);
    }
}

/* What it has sent in that state still arrives. */
static struct txn *die_in(struct txn *t, enum txn_state state)
{
    commit_until(t, state);
    owner->is_frozen = true;
    world_pass(w, 5);
    return t;
}

static void sweep(void)
{
    assert_int_equal(txns_sweep(other->txns, true, TIMEOUT_MS, 0), OK);
    assert_int_equal(user_await(other).status, OK);
}

static int set_up(void **state)
{
    (void)state;
    w = world_open(8 << 20);
    w->avoids_stages = true; /* These tests are about intents. */
    owner = world_user(w, NULL);
    other = world_user(w, NULL);
    return put("x", text("1"), 0) != OK;
}

static int tear_down(void **state)
{
    (void)state;
    world_close(w);
    return 0;
}

static void an_abort_keeps_version_and_lease(void **state)
{
    struct tag version;

    (void)state;
    assert_int_equal(put("x", text("1"), 300), OK);
    version = get(other, "x").tag;
    world_pass(w, 100);
    die_in(change(owner), TXN_VALIDATING);
    for (int i = 0; i < 2; i++) { /* through a coordinator, then by a look */
        assert_int_equal(tag_compare(get(other, "x").tag, version), 0);
        world_pass(w, 20);
    }
    assert_int_equal(count(other, false), 1);
    owner->is_frozen = false;
    assert_int_equal(user_await(owner).status, ERR_CONFLICT);
    assert_text(get(other, "x").value, "1");
    world_pass(w, 150);
    assert_int_equal(get(other, "x").status, ERR_NOT_FOUND);
}

/* TXN-30. The old value has a timer of its own, which runs out under the intent. */
static void a_time_to_live_runs_although_its_owner_has_died(void **state)
{
    const struct core_request ttl = {
        .op = CLIENT_GET, .key = text("x"), .terms.flags = CLIENT_RETURN_TTL};
    struct txn_write write = {.key = text("x"), .value = text("2"), .ttl_ms = 500};
    struct txn *t = user_begin(owner, NULL);

    (void)state;
    assert_int_equal(put("x", text("1"), 100), OK);
    assert_int_equal(txn_write(t, &write), OK);
    write.key = text("z");
    write.ttl_ms = 200;
    assert_int_equal(txn_write(t, &write), OK);
    die_in(t, TXN_DECIDING);
    world_pass(w, 300);
    assert_in_range(user_run(other, ttl).ttl_ms, 150, 200);
    assert_text(get(other, "x").value, "2");
    assert_int_equal(get(other, "z").status, ERR_NOT_FOUND);
}

static struct bytes view_step(struct view_request q)
{
    uint8_t body[VIEW_REQUEST_MAX];
    const struct core_completion done =
        user_run(other, (struct core_request){.op = CLIENT_VIEW,
                                              .value = {body, view_request_encode(&q, body)}});

    assert_true(done.status == OK && done.value.n > 0 && done.value.p[0] == OK);
    return (struct bytes){done.value.p + 1, done.value.n - 1};
}

/* SNAP-7 */
static void a_view_shows_what_is_left_of_an_intents_time_to_live(void **state)
{
    const struct txn_write write = {.key = text("x"), .value = text("2"), .ttl_ms = 500};
    struct txn *t = user_begin(owner, NULL);
    struct view_batch page;
    struct view_item item;

    (void)state;
    assert_int_equal(txn_write(t, &write), OK);
    write_key(t, "z", text("2"));
    die_in(t, TXN_DECIDING);
    world_pass(w, 300);
    (void)view_step((struct view_request){.step = VIEW_OPEN, .flags = VIEW_VALUES, .id = 1});
    (void)view_step((struct view_request){.step = VIEW_CONFIRM, .id = 1});
    world_pass(w, 100);
    assert_int_equal(
        view_batch_decode(
            view_step((struct view_request){
                .step = VIEW_READ, .id = 1, .page_bytes = 1, .after.stage = VIEW_KEYS}),
            &page),
        OK);
    assert_int_equal(view_item_decode(&page.items, &item), OK);
    assert_text(item.committed.value, "2");
    assert_in_range(item.committed.life_ms, 150, 200);
}

static void increments_and_multi_gets_finish_a_commit(void **state)
{
    const struct core_request incr = {
        .op = CLIENT_RMW, .rmw = CLIENT_RMW_INCR, .key = text("x"), .delta = 5};
    const uint8_t keys[] = {1, 0, 1, 0, 'z'}, values[] = {1, 0, OK, 1, 0, 0, 0, '2'};
    const struct core_request mget = {.op = CLIENT_MGET, .value = {keys, sizeof(keys)}};

    (void)state;
    die_in(change(owner), TXN_DECIDING);
    assert_text(user_run(other, incr).value, "7");
    assert_true(bytes_equal(user_run(other, mget).value, (struct bytes){values, sizeof(values)}));
}

/* TXN-15 */
static void a_reader_finishes_but_cannot_choose(void **state)
{
    struct user *reader = world_user(w, "read,scan:");
    struct txn_step m = {.kind = TXN_SETTLE, .notice = die_in(change(owner), TXN_DECIDING)->notice};
    uint8_t room[TXN_RECORD_KEY_LEN];
    const struct bytes record = txn_record_key(m.notice.record, room);
    const struct core_request peek = {.op = CLIENT_GET, .key = record};

    (void)state;
    assert_int_equal(user_run(reader, peek).status, ERR_USAGE);
    assert_int_equal(step(reader, text("x"), m).status, ERR_NOT_FOUND);
    m.flags = TXN_FORCED;
    assert_int_equal(step(reader, text("x"), m).status, ERR_POLICY);
    m.kind = TXN_CLEAR;
    assert_int_equal(step(reader, record, m).status, ERR_POLICY);
    m.flags = 0;
    m.notice.number++;
    for (unsigned kind = TXN_DECIDE; kind <= TXN_CLEAR; kind++) {
        m.kind = (uint8_t)kind;
        assert_int_equal(step(reader, record, m).status, ERR_NOT_FOUND);
    }
    assert_text(get(reader, "x").value, "2");
    assert_int_equal(count(reader, false), 2);
}

static uint64_t calls_for_the_caretaker(void)
{
    uint64_t n = 0;

    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        struct replica_report report;

        replica_report(w->c.nodes[i].replica, &report);
        n += report.intents_blocking;
    }
    return n;
}

/* TXN-18. These replicas have no key for proofs of absence. */
static void only_a_reader_that_is_blocked_calls_the_caretaker(void **state)
{
    struct user *reader = world_user(w, "read,scan:");
    struct txn_step m = {.kind = TXN_SETTLE, .flags = TXN_FORCED, .notice.ticket = 1};
    const struct txn_step clear = {.kind = TXN_CLEAR, .flags = TXN_FORCED, .notice.number = 1};
    uint8_t room[TXN_RECORD_KEY_LEN];

    (void)state;
    for (int i = 0; i < 30; i++) {
        assert_int_equal(step(reader, text("x"), m).status, ERR_POLICY);
        world_pass(w, 50);
    }
    assert_int_equal(calls_for_the_caretaker(), 0);
    m.notice = die_in(change(owner), TXN_PLACING)->notice;
    assert_int_equal(step(other, txn_record_key(m.notice.record, room), clear).status, OK);
    assert_int_equal(get(reader, "x").cause, ERR_INTENT);
    assert_memory_equal(core_last_wait(reader->core)->key, "x", 1);
    assert_int_not_equal(calls_for_the_caretaker(), 0);
    sweep();
    assert_text(get(reader, "x").value, "1");
}

/* ONCE-17 */
static void a_new_session_deletes_in_a_full_enclave(void **state)
{
    struct user *u = world_user(w, NULL);
    void **held[CLUSTER_NODES] = {0}, **block;
    struct core_completion done;

    (void)state;
    assert_text(get(u, "x").value, "1");
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        for (size_t n = 4096; n >= 16; n -= 16) {
            while ((block = heap_alloc(w->c.nodes[i].heap, n)) != NULL) {
                block[0] = held[i];
                block[1] = (void *)n;
                held[i] = block;
            }
        }
    }
    done = user_run(u, (struct core_request){.op = CLIENT_DELETE, .key = text("x")});
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        while ((block = held[i]) != NULL) {
            held[i] = block[0];
            heap_free(w->c.nodes[i].heap, block, (size_t)block[1]);
        }
    }
    assert_true(done.status == OK && done.has_end);
    assert_int_equal(get(u, "x").status, ERR_NOT_FOUND);
}

static void one_forbidden_key_refuses_all(void **state)
{
    struct user *u = world_user(w, "read,write:x");

    (void)state;
    assert_int_equal(commit(u, change(u)), ERR_POLICY);
    assert_text(get(u, "x").value, "1");
}

/* TXN-12 */
static void a_sweep_finishes_a_commit_and_clears_records(void **state)
{
    (void)state;
    die_in(change(owner), TXN_DECIDING);
    sweep();
    assert_int_equal(count(other, true), 3);
    sweep();
    assert_int_equal(count(other, true), 2);
    owner->is_frozen = false;
    assert_int_equal(user_await(owner).status, OK);
    world_pass(w, 5);
    assert_int_equal(commit(owner, change(owner)), OK);
    txns_retire(owner->txns);
    world_pass(w, 5);
    assert_int_equal(count(other, true), 2);
}

static void many_dead_intents_are_waited_for_once(void **state)
{
    struct txn *t = user_begin(owner, NULL);
    uint64_t began_ns;
    char key[16];

    (void)state;
    for (int i = 0; i < TXN_STEPS_MAX; i++) {
        (void)snprintf(key, sizeof(key), "k%d", i);
        write_key(t, key, text("v"));
    }
    die_in(t, TXN_DECIDING);
    began_ns = w->c.now_ns;
    assert_int_equal(count(other, false), TXN_STEPS_MAX + 1);
    assert_in_range((w->c.now_ns - began_ns) / 1000000, 0, 3000);
}

static void the_longest_value_replaces_the_longest(void **state)
{
    struct txn *t = user_begin(owner, NULL);

    (void)state;
    assert_int_equal(put("x", (struct bytes){big, sizeof(big)}, 0), OK);
    write_key(t, "x", (struct bytes){big, sizeof(big) - 1});
    write_key(t, "z", text("2"));
    w->c.nodes[2].dead = true;
    die_in(t, TXN_DECIDING);
    world_pass(w, 100);
    w->c.nodes[2].dead = false;
    w->c.nodes[0].dead = true;
    assert_int_equal(get(other, "x").value.n, sizeof(big) - 1);
}

static void a_store_that_fills_halfway_shows_nothing(void **state)
{
    struct txn *t = change(owner);
    uint32_t n = 0;
    char key[16] = "f";

    (void)state;
    assert_int_equal(commit(owner, t), OK);
    while (put(key, (struct bytes){big, 30000}, 0) == OK) {
        (void)snprintf(key, sizeof(key), "f%u", ++n);
    }
    t = user_begin(owner, NULL);
    write_key(t, "x", text("3"));
    write_key(t, "long", (struct bytes){big, 100000});
    assert_int_equal(commit(owner, t), ERR_HOST_MEMORY);
    assert_text(get(other, "x").value, "2");
    assert_int_equal(count(other, false), n + 2);
}

static void a_deadline_in_the_middle_is_typed(void **state)
{
    (void)state;
    for (enum txn_state s = TXN_PLACING; s <= TXN_DECIDING; s++) {
        bool has_z;

        commit_until(change(owner), s);
        w->c.nodes[0].dead = w->c.nodes[1].dead = true;
        assert_int_equal(user_await(owner).status,
                         s == TXN_DECIDING ? ERR_INDETERMINATE : ERR_UNAVAILABLE);
        w->c.nodes[0].dead = w->c.nodes[1].dead = false;
        world_pass(w, 2000);
        has_z = get(other, "z").status == OK;
        assert_text(get(other, "x").value, has_z ? "2" : "1");
        assert_true(!has_z || s == TXN_DECIDING);
    }
}

/* TXN-4. The owner hears nothing of its first DECIDE, and sweeps remove the record. */
static enum err decide_twice(bool first_arrives)
{
    struct txn *t = die_in(change(owner), TXN_VALIDATING);
    const struct txn_step clear = {.kind = TXN_CLEAR, .flags = TXN_FORCED, .notice.number = 1};
    struct txn_step decide = {.kind = TXN_DECIDE, .notice = t->notice};
    uint8_t room[TXN_RECORD_KEY_LEN];
    struct bytes key = txn_record_key(t->notice.record, room);

    memcpy(decide.secret, t->record->secret, sizeof(decide.secret));
    assert_int_equal(step(other, key, first_arrives ? decide : clear).status, OK);
    if (first_arrives) {
        sweep();
        sweep();
    }
    txns_step(owner->txns, w->c.now_ns);
    /* All that the owner sends is lost, so it asks other coordinators. */
    for (int ms = 0; ms < TIMEOUT_MS / 2; ms++) {
        w->c.now_ns += 1000000;
        user_turn(owner);
    }
    owner->is_frozen = false;
    return user_await(owner).status;
}

static void a_lost_record_leaves_doubt_only_after_a_commit(void **state)
{
    (void)state;
    /* Lost probes would silence all its sessions at once, and leave it no other coordinator. */
    w->omits_probes = true;
    owner = world_user(w, NULL);
    assert_int_equal(decide_twice(false), OK);
    world_pass(w, 5);
    assert_int_equal(decide_twice(true), ERR_INDETERMINATE);
}

/* TXN-6. Each replica in turn has no room for an intent that the others hold. */
static void a_full_replica_does_not_block_a_settlement(void **state)
{
    for (size_t i = 0; i < CLUSTER_NODES; i++) {
        struct store *s = replica_group_store(w->c.nodes[i].replica, 0);
        struct txn *t = change(owner);
        bool applied;

        write_key(t, "x", (struct bytes){big, 2000});
        w->c.nodes[i].dead = true;
        (void)die_in(t, TXN_DECIDING);
        for (uint32_t n = 0; store_apply(s, (struct bytes){(uint8_t *)&n, sizeof(n)},
                                         (struct tag){.ts = 1, .writer = 9}, false,
                                         (struct bytes){big, 8000}, &applied) == OK;) {
            n++;
        }
        w->c.nodes[i].dead = false;
        world_pass(w, 100);
        assert_int_equal(get(world_user(w, NULL), "x").value.n, 2000);
        assert_int_equal(tear_down(state) + set_up(state), 0);
    }
}

/* TXN-13, TXN-14 */
static void wear_x(uint32_t laps)
{
    struct tag worn = get(other, "x").tag;
    bool applied;

    worn.writer += laps * TAG_LAP;
    worn.rmwc = UINT32_MAX - 4;
    for (int i = 0; i < CLUSTER_NODES; i++) {
        struct store *s = replica_group_store(w->c.nodes[i].replica, 0);

        assert_int_equal(store_apply(s, text("x"), worn, false, text("1"), &applied), OK);
    }
}

/* RMW-26 */
static void transactions_go_on_in_the_next_lap(void **state)
{
    (void)state;
    wear_x(0);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(commit(owner, change(owner)), OK);
    }
    assert_int_equal(get(other, "x").tag.writer / TAG_LAP, 1);
}

/* TXN-17 */
static void the_last_tags_leave_no_intent_behind(void **state)
{
    (void)state;
    wear_x(TAG_CREATED / TAG_LAP - 1);
    assert_int_equal(commit(owner, change(owner)), OK);
    assert_int_equal(commit(owner, change(owner)), ERR_OVERFLOW);
    assert_text(get(other, "x").value, "2");
    assert_int_equal(put("x", text("2"), 0), OK);
    assert_int_equal(commit(owner, change(owner)), OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_abort_keeps_version_and_lease),
        TEST(a_time_to_live_runs_although_its_owner_has_died),
        TEST(a_view_shows_what_is_left_of_an_intents_time_to_live),
        TEST(increments_and_multi_gets_finish_a_commit),
        TEST(a_reader_finishes_but_cannot_choose),
        TEST(only_a_reader_that_is_blocked_calls_the_caretaker),
        TEST(a_new_session_deletes_in_a_full_enclave),
        TEST(one_forbidden_key_refuses_all),
        TEST(a_sweep_finishes_a_commit_and_clears_records),
        TEST(many_dead_intents_are_waited_for_once),
        TEST(the_longest_value_replaces_the_longest),
        TEST(a_store_that_fills_halfway_shows_nothing),
        TEST(a_deadline_in_the_middle_is_typed),
        TEST(a_lost_record_leaves_doubt_only_after_a_commit),
        TEST(a_full_replica_does_not_block_a_settlement),
        TEST(transactions_go_on_in_the_next_lap),
        TEST(the_last_tags_leave_no_intent_behind),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
