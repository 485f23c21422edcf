// SPDX-License-Identifier: Apache-2.0
/* What one replica answers to a check (CHK-1 to CHK-5, CHK-9). Each letter is a key. */
enum { CHANGES_KEPT = 16 };
#define CLUSTER_CONFIGURE(config, node)                                                            \
    ((config)->changes_max = CHANGES_KEPT, (config)->clock_ns = ABD_CLOCK_NS)

#include "sim/faults/replica_plants.h"
#include "tests/replica/one_client.h"
#include "trusted/replica/clocks/replica_clocks.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/look_wire.h"

enum { NODE = 0, MS = 1000000 };

static uint8_t answer_bytes[CHECK_BODY_MAX];
static struct bytes answer;
static struct tag answer_tag;
static struct check_item items[LOOK_KEYS_MAX];
static uint64_t cursor; /* of the last answer */

static void keep_answer(void *self, const struct rpc_event *e)
{
    struct client_response r;

    if (e->kind == RPC_EVENT_RESPONSE) {
        assert_int_equal(client_response_decode(e->body, &r), OK);
        ((struct ctx *)self)->answers++;
        ((struct ctx *)self)->status = r.status;
        answer_tag = r.tag;
        answer = (struct bytes){
            answer_bytes,
            cluster_keep((struct mbytes){answer_bytes, sizeof(answer_bytes)}, r.value)};
    }
}

/* The client has copies of the keys in upper case, from its last cursor. */
static struct client_request check_of(const char *keys)
{
    static uint8_t body[LOOK_ASK_HEAD_LEN + LOOK_KEYS_MAX * (3 + CHECK_COPY_LEN) + CHECK_RUN_LEN];
    struct writer w = {.to = {body, sizeof(body)}, .len = LOOK_ASK_HEAD_LEN};

    look_ask_encode_head(LOOK_FLAG_VALUES, (uint32_t)strlen(keys) | LOOK_IS_CHECK, body);
    for (const char *k = keys; *k != '\0'; k++) {
        put_u16(&w, 1);
        put_u8(&w, (uint8_t)(*k | ' '));
    }
    for (const char *k = keys; *k != '\0'; k++) {
        put_u32(&w, *k < 'a');
    }
    put_u8(&w, 0);
    put_u64(&w, cursor);
    assert_false(w.failed);
    return (struct client_request){.op = CLIENT_LOOK, .timeout_ms = 1000, .value = {body, w.len}};
}

/* Returns a sign for each key: = the same, ? ask, ! shown and recent, . shown and not recent. */
static const char *check(struct ctx *x, const char *keys)
{
    static char signs[LOOK_KEYS_MAX + 1];
    struct look_witness witness;
    size_t n = 0;

    assert_int_equal(ask(x, NODE, check_of(keys)), OK);
    struct reader r = {.rest = answer};

    assert_int_equal(look_witness_decode(&r.rest, &witness), OK);
    cursor = get_u64(&r);
    for (; keys[n] != '\0'; n++) {
        const struct check_item *m = &items[n];

        assert_true(check_item_next(&r, true, &items[n]));
        signs[n] = (char)(m->is_same                  ? '='
                          : m->look.state == LOOK_ASK ? '?'
                          : m->is_recent              ? '!'
                                                      : '.');
    }
    assert_true(reader_done(&r));
    signs[n] = '\0';
    return signs;
}

static int start(void **state)
{
    (void)setup(state);
    struct ctx *x = *state;

    x->c.on_done = keep_answer;
    put(x, "a", text("1"));
    put(x, "b", text("2"));
    put(x, "c", text("3"));
    cluster_pass(&x->c, MS);
    cursor = 0;
    assert_string_equal(check(x, "abc"), "!!!");
    return 0;
}

static struct replica *replica_of(struct ctx *x)
{
    return x->c.nodes[NODE].replica;
}

static void test_only_changed_keys_are_shown(void **state)
{
    struct ctx *x = *state;

    put(x, "b", text("new"));
    assert_int_equal(ask(x, NODE, (struct client_request){.op = CLIENT_DELETE, .key = text("c")}),
                     OK);
    assert_string_equal(check(x, "ABCaz"), "=!!..");
    assert_true(bytes_equal(items[1].look.value, text("new")));
    assert_int_equal(items[2].look.state, LOOK_TOMBSTONE);
    assert_true(bytes_equal(items[3].look.value, text("1")));
    assert_int_equal(items[4].look.state, LOOK_ABSENT);
    assert_string_equal(check(x, "ABc"), "==.");
}

static const char *check_after_writes(struct ctx *x, int others_n)
{
    put(x, "a", text("new"));
    for (int i = 0; i < others_n; i++) {
        put(x, "o", text("other"));
    }
    return check(x, "AB");
}

/* CHK-2 */
static void test_all_keys_count_as_changed_after_too_many_changes(void **state)
{
    assert_string_equal(check_after_writes(*state, CHANGES_KEPT - 1), "!=");
    assert_string_equal(check_after_writes(*state, CHANGES_KEPT), "!!");
    replica_plant(replica_of(*state), STORE_PLANT_CHANGES_OVERRUN);
    assert_string_equal(check_after_writes(*state, CHANGES_KEPT), "==");
}

static void test_a_cursor_from_the_future_confirms_nothing(void **state)
{
    cursor += UINT64_C(1) << 40;
    assert_string_equal(check(*state, "Ab"), "!!");
}

static const char *check_after_sleep(struct ctx *x, int64_t slept_ms)
{
    replica_set_clocks(replica_of(x), x->c.now_ns, (struct clock_offsets){.uptime_ms = slept_ms});
    return check(x, "T");
}

/* CHK-2, CHK-5 */
static void test_a_timer_is_told_again_when_it_has_jumped(void **state)
{
    const struct client_request lease = {
        .op = CLIENT_PUT, .key = text("t"), .value = text("4"), .terms.ttl_ms = 5000};
    struct ctx *x = *state;

    assert_int_equal(ask(x, NODE, lease), OK);
    assert_string_equal(check_after_sleep(x, 0), "!");
    assert_in_range(items[0].ends_ms - cursor / CURSORS_PER_MS, 4990, 5000);
    assert_string_equal(check_after_sleep(x, 0), "=");
    assert_string_equal(check_after_sleep(x, 2000), "!");
    assert_in_range(items[0].ends_ms - cursor / CURSORS_PER_MS, 2990, 3010);
    replica_plant(replica_of(x), REPLICA_PLANT_CURSOR_OUTLASTS_SLEEP);
    assert_string_equal(check_after_sleep(x, 9000), "=");
}

static void begin_epoch(struct ctx *x, uint64_t epoch)
{
    replica_reconfigure(replica_of(x), x->c.now_ns,
                        &(struct replica_members){.epoch = epoch,
                                                  .members_n = 3,
                                                  .incarnations = {100, 101, 102},
                                                  .groups_n = 1,
                                                  .groups = {{.voters = 7}}});
}

/* CHK-2 */
static void test_a_cursor_ends_with_its_configuration(void **state)
{
    struct ctx *x = *state;

    assert_string_equal(check(x, "AB"), "==");
    begin_epoch(x, 7);
    assert_string_equal(check(x, "AB"), "!!");
    assert_string_equal(check(x, "AB"), "==");
    replica_plant(replica_of(x), REPLICA_PLANT_CURSOR_OUTLASTS_EPOCH);
    begin_epoch(x, 8);
    assert_string_equal(check(x, "AB"), "==");
}

static void commit_key_b(struct ctx *x, uint8_t form)
{
    const struct commit_item m = {
        .flags = COMMIT_WRITES, .form = form, .key = text("b"), .value = text("4")};
    static uint64_t lane = 1;
    uint8_t body[64];
    struct writer w = {.to = {body, sizeof(body)}};

    commit_item_put_head(&w, &m);
    put_bytes(&w, m.value);
    assert_int_equal(ask(x, 1, (struct client_request){.op = CLIENT_CLOCK}), OK);
    const struct write_name name = {.lane = lane += 2, .end_ms = answer_tag.ts + 5000, .number = 1};

    assert_int_equal(ask(x, 1,
                         (struct client_request){.op = CLIENT_RMW,
                                                 .rmw = CLIENT_RMW_COMMIT,
                                                 .name = name,
                                                 .key = commit_key(),
                                                 .value = {body, w.len}}),
                     OK);
    cluster_pass(&x->c, 10 * (uint64_t)MS);
}

/* CHK-11 */
static void test_a_key_is_shared_for_a_while_or_until_its_next_change(void **state)
{
    struct ctx *x = *state;

    cluster_pass(&x->c, 2 * (uint64_t)ABD_CLOCK_NS);
    commit_key_b(x, COMMIT_IS_SHARED);
    assert_string_equal(check(x, "abc"), ".!.");
    assert_true(!items[0].is_shared && items[1].is_shared && !items[2].is_shared);
    assert_true(bytes_equal(items[1].look.value, text("4")));
    cluster_pass(&x->c, 500 * (uint64_t)MS);
    assert_string_equal(check(x, "b"), ".");
    assert_false(items[0].is_shared);
    commit_key_b(x, COMMIT_IS_SHARED);
    commit_key_b(x, 0);
    assert_string_equal(check(x, "b"), "!");
    assert_false(items[0].is_shared);
}

/* CHK-3. No stage owns this hold, so the check cannot wait for it. */
static void test_a_held_key_is_not_the_same(void **state)
{
    struct ctx *x = *state;
    struct store *store = replica_store(replica_of(x));
    struct store_hold hold = {.key = text("b"), .owner = 1, .writes = true};

    store_hold(store, &hold);
    assert_string_equal(check(x, "AB"), "=?");
    replica_plant(replica_of(x), REPLICA_PLANT_CHECK_PASSES_HOLDS);
    assert_string_equal(check(x, "AB"), "==");
    store_release(store, &hold);
}

/* CHK-9: the whole answer is the same, whether or not others write. */
static void test_nothing_is_told_of_keys_that_may_not_be_read(void **state)
{
    struct ctx *x = *state;
    struct access rules = {0};
    uint8_t before[256];

    assert_int_equal(access_add(&rules, "read:a"), OK);
    assert_int_equal(access_add(&rules, "write:"), OK);
    cluster_renew_client(&x->c, &rules);
    assert_string_equal(check(x, "ABb"), "=??");
    const size_t items_len = 1 + 2 * LOOK_VALUE_ITEM_LEN;

    memcpy(before, answer.p + answer.n - items_len, items_len);
    for (int i = 0; i < CHANGES_KEPT / 2; i++) {
        put(x, "b", text("secret"));
    }
    cluster_pass(&x->c, MS);
    assert_string_equal(check(x, "ABb"), "=??");
    assert_memory_equal(before, answer.p + answer.n - items_len, items_len);
    assert_in_range(x->c.now_ns / 1000 - cursor, 0, 2); /* It is the time, and no count. */
}

static void test_a_long_answer_leaves_out_what_does_not_fit(void **state)
{
    static uint8_t value[100 << 10];
    struct ctx *x = *state;

    memset(value, 'v', sizeof(value));
    put(x, "l", (struct bytes){value, sizeof(value)});
    assert_string_equal(check(x, "alBllllllc"), ".!=!!!!??.");
    assert_true(bytes_equal(items[6].look.value, (struct bytes){value, sizeof(value)}));
    assert_true(bytes_equal(items[9].look.value, text("3")));
}

static void test_half_a_request_is_refused(void **state)
{
    struct client_request m = check_of("Ab");
    const size_t len = m.value.n;

    for (m.value.n = 1; m.value.n < len + CHECK_RUN_LEN; m.value.n++) {
        assert_int_equal(ask(*state, NODE, m), m.value.n == len ? OK : ERR_MALFORMED);
    }
    assert_int_equal(ask(*state, NODE, m), ERR_USAGE); /* It has a second run, but one shard. */
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, teardown)
    const struct CMUnitTest tests[] = {
        CASE(test_only_changed_keys_are_shown),
        CASE(test_all_keys_count_as_changed_after_too_many_changes),
        CASE(test_a_cursor_from_the_future_confirms_nothing),
        CASE(test_a_timer_is_told_again_when_it_has_jumped),
        CASE(test_a_cursor_ends_with_its_configuration),
        CASE(test_a_key_is_shared_for_a_while_or_until_its_next_change),
        CASE(test_a_held_key_is_not_the_same),
        CASE(test_nothing_is_told_of_keys_that_may_not_be_read),
        CASE(test_a_long_answer_leaves_out_what_does_not_fit),
        CASE(test_half_a_request_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
