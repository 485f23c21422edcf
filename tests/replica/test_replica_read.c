// SPDX-License-Identifier: Apache-2.0
/* Atomic reads, with writes and commits that arrive between their three phases. */
#define CLUSTER_CONFIGURE(config, node) ((config)->lazy_ns = REPLICA_LAZY_NS)

#include "sim/faults/replica_plants.h"
#include "tests/replica/one_client.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/read_wire.h"

enum { HOME = 0, PARTNER = 1, MS = 1000000 };

static uint8_t answer[READ_RESULTS_MAX];
static struct bytes results;
static enum err status;

static void keep_answer(void *self, const struct rpc_event *e)
{
    struct client_response r;

    if (e->kind == RPC_EVENT_RESPONSE) {
        assert_int_equal(client_response_decode(e->body, &r), OK);
        ((struct ctx *)self)->answers++;
        ((struct ctx *)self)->status = status = r.status;
        results.p = answer;
        results.n = cluster_keep((struct mbytes){answer, sizeof(answer)}, r.value);
    }
}

static int start(void **state)
{
    struct ctx *x;

    (void)setup(state);
    x = *state;
    x->c.on_done = keep_answer;
    put(x, "a", text("1"));
    put(x, "b", text("2"));
    put(x, "c", text("3"));
    cluster_pass(&x->c, MS);
    return 0;
}

/* Each letter is a key. */
static struct client_request read_of(const char *keys, unsigned flags, const struct tag *known)
{
    static uint8_t body[READ_HEAD_LEN + READ_KEYS_MAX * (3 + TAG_WIRE_LEN)];
    struct writer w = {.to = {body, sizeof(body)}};

    put_u8(&w, (uint8_t)(flags | (known != NULL ? READ_FLAG_KNOWN : 0U)));
    put_u16(&w, (uint16_t)strlen(keys));
    for (const char *k = keys; *k != '\0'; k++) {
        put_u16(&w, 1);
        put_u8(&w, (uint8_t)*k);
    }
    for (size_t i = 0; known != NULL && keys[i] != '\0'; i++) {
        put_tag(&w, known[i]);
    }
    assert_false(w.failed);
    return (struct client_request){.op = CLIENT_READ, .timeout_ms = 1000, .value = {body, w.len}};
}

static uint32_t count_results(void)
{
    assert_int_equal(status, OK);
    return get_u16(&(struct reader){.rest = results});
}

static struct read_result result_at(uint32_t i, bool has_times)
{
    struct reader r = {.rest = results};
    struct read_result result;

    assert_true(i < get_u16(&r));
    for (uint32_t k = 0; k <= i; k++) {
        assert_true(read_result_next(&r, has_times, &result));
    }
    return result;
}

static struct store *store_of(struct ctx *x, uint8_t node)
{
    return replica_store(x->c.nodes[node].replica);
}

static void write_at(struct ctx *x, uint8_t node, const char *key)
{
    struct store_entry e;
    bool applied;

    assert_int_equal(store_find(store_of(x, node), text(key), &e), OK);
    e.tag.ts++;
    assert_int_equal(store_apply(store_of(x, node), text(key), e.tag, false, text("new"), &applied),
                     OK);
}

/* Sends the read, and lets the home list its versions. */
static void begin_read(struct ctx *x, const char *keys)
{
    const struct client_request m = read_of(keys, READ_FLAG_VALUES, NULL);

    status = ERR_TIMEOUT;
    assert_int_equal(cluster_submit(&x->c, HOME, &m, 0), OK);
    assert_true(cluster_burst(&x->c));
}

static void plant(struct ctx *x, uint64_t plants)
{
    for (uint8_t node = 0; node < (uint8_t)CLUSTER_NODES; node++) {
        replica_plant(x->c.nodes[node].replica, plants);
    }
}

static void test_one_request_returns_values_absence_and_times(void **state)
{
    const struct client_request lease = {
        .op = CLIENT_PUT, .key = text("t"), .value = text("4"), .terms.ttl_ms = 5000};
    struct ctx *x = *state;
    uint64_t before;

    assert_int_equal(ask(x, HOME, lease), OK);
    assert_int_equal(ask(x, HOME, (struct client_request){.op = CLIENT_DELETE, .key = text("c")}),
                     OK);
    cluster_pass(&x->c, MS);
    before = x->c.datagrams;
    assert_int_equal(ask(x, HOME, read_of("bzcta", READ_FLAG_VALUES | READ_FLAG_TIMES, NULL)), OK);
    assert_int_equal(x->c.datagrams - before, 4);
    assert_int_equal(count_results(), 5);
    assert_true(bytes_equal(result_at(0, true).item.value, text("2")));
    assert_int_equal(result_at(1, true).item.state, LOOK_ABSENT);
    assert_int_equal(result_at(2, true).item.state, LOOK_TOMBSTONE);
    assert_true(bytes_equal(result_at(3, true).item.value, text("4")));
    assert_in_range(result_at(3, true).ttl_ms, 4990, 5000);
    assert_int_equal(result_at(4, true).ttl_ms, 0);
}

static void test_a_cached_value_is_left_out(void **state)
{
    struct ctx *x = *state;
    struct tag known[2];

    assert_int_equal(ask(x, HOME, read_of("ab", READ_FLAG_VALUES, NULL)), OK);
    known[0] = result_at(0, false).item.tag;
    known[1] = result_at(1, false).item.tag;
    put(x, "b", text("changed"));
    assert_int_equal(ask(x, HOME, read_of("ab", READ_FLAG_VALUES, known)), OK);
    assert_true(result_at(0, false).is_known && result_at(0, false).item.value.n == 0);
    assert_true(bytes_equal(result_at(1, false).item.value, text("changed")));
}

static void test_a_long_answer_ends_at_its_limit(void **state)
{
    static uint8_t value[100 << 10];
    struct ctx *x = *state;
    char keys[READ_KEYS_MAX + 1] = {0};

    memset(value, 'v', sizeof(value));
    put(x, "l", (struct bytes){value, sizeof(value)});
    assert_int_equal(ask(x, HOME, read_of("albllllll", READ_FLAG_VALUES, NULL)), OK);
    assert_int_equal(count_results(), 7);
    assert_true(bytes_equal(result_at(2, false).item.value, text("2")));
    assert_true(bytes_equal(result_at(6, false).item.value, (struct bytes){value, sizeof(value)}));

    put(x, "m", (struct bytes){value, 300});
    memset(keys, 'm', READ_KEYS_MAX);
    assert_int_equal(ask(x, HOME, read_of(keys, READ_FLAG_VALUES | READ_FLAG_TIMES, NULL)), OK);
    assert_int_equal(count_results(), READ_KEYS_MAX);
    assert_int_equal(result_at(READ_KEYS_MAX - 1, true).item.value.n, 300);
}

/* ATR-1 */
static void test_the_answer_ends_at_a_version_that_only_the_home_has(void **state)
{
    struct ctx *x = *state;

    write_at(x, HOME, "b");
    assert_int_equal(ask(x, HOME, read_of("abc", READ_FLAG_VALUES, NULL)), OK);
    assert_int_equal(count_results(), 1);
    plant(x, REPLICA_PLANT_READ_UNCHECKED);
    assert_int_equal(ask(x, HOME, read_of("abc", READ_FLAG_VALUES, NULL)), OK);
    assert_int_equal(count_results(), 3);
}

static uint32_t results_beside_a_write(struct ctx *x)
{
    uint32_t n;

    begin_read(x, "abc");
    write_at(x, HOME, "c");
    cluster_settle(&x->c);
    n = count_results();
    write_at(x, PARTNER, "c");
    return n;
}

/* ATR-1 */
static void test_the_answer_ends_at_a_key_that_changes_during_the_read(void **state)
{
    assert_int_equal(results_beside_a_write(*state), 2);
    plant(*state, REPLICA_PLANT_READ_ONCE);
    assert_int_equal(results_beside_a_write(*state), 3);
}

static uint32_t results_beside_a_commit(struct ctx *x, uint8_t node)
{
    struct store_holders *holders = store_holders(store_of(x, node));
    struct store_hold hold = {
        .key = text("b"), .owner = abd_stages_latest(holders) + 1, .writes = true};

    begin_read(x, "abc");
    store_hold(store_of(x, node), &hold);
    holders->n++;
    cluster_settle(&x->c);
    holders->n--;
    store_release(store_of(x, node), &hold);
    return count_results();
}

/* ATR-2 */
static void test_the_answer_ends_at_a_key_that_a_later_commit_holds(void **state)
{
    assert_int_equal(results_beside_a_commit(*state, HOME), 1);
    assert_int_equal(results_beside_a_commit(*state, PARTNER), 1);
    plant(*state, REPLICA_PLANT_READ_PASSES_HOLDS);
    assert_int_equal(results_beside_a_commit(*state, HOME), 3);
    assert_int_equal(results_beside_a_commit(*state, PARTNER), 3);
}

static void test_a_client_gets_no_key_that_it_may_not_read(void **state)
{
    struct ctx *x = *state;
    struct access rules = {0};

    assert_int_equal(access_add(&rules, "read:a"), OK);
    cluster_renew_client(&x->c, &rules);
    assert_int_equal(ask(x, HOME, read_of("aba", READ_FLAG_VALUES, NULL)), OK);
    assert_int_equal(count_results(), 1);
    assert_int_equal(ask(x, HOME, read_of("ba", READ_FLAG_VALUES, NULL)), ERR_UNAVAILABLE);
}

static void test_a_client_cannot_send_a_check_or_half_a_request(void **state)
{
    struct ctx *x = *state;
    struct client_request m = read_of("ab", READ_FLAG_VALUES, NULL);
    const size_t len = m.value.n;

    for (m.value.n = 1; m.value.n <= len + READ_CHECK_HEAD_LEN; m.value.n++) {
        assert_int_equal(ask(x, HOME, m), m.value.n == len ? OK : ERR_MALFORMED);
    }
}

static void test_a_home_without_a_partner_declines(void **state)
{
    struct ctx *x = *state;

    x->c.nodes[PARTNER].dead = true;
    assert_int_equal(ask(x, HOME, read_of("ab", READ_FLAG_VALUES, NULL)), ERR_UNAVAILABLE);
    assert_int_equal(ask(x, HOME, read_of("ab", READ_FLAG_VALUES, NULL)), OK);
    assert_int_equal(count_results(), 2); /* The third replica is its partner now. */
}

static void test_a_client_can_steer_the_home_past_its_partner(void **state)
{
    struct ctx *x = *state;
    const unsigned flags = READ_FLAG_VALUES | READ_FLAG_OTHER_PARTNER;

    x->c.nodes[PARTNER].dead = true; /* The home does not know it yet. */
    assert_int_equal(ask(x, HOME, read_of("ab", flags, NULL)), OK);
    assert_int_equal(count_results(), 2);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, teardown)
    const struct CMUnitTest tests[] = {
        CASE(test_one_request_returns_values_absence_and_times),
        CASE(test_a_cached_value_is_left_out),
        CASE(test_a_long_answer_ends_at_its_limit),
        CASE(test_the_answer_ends_at_a_version_that_only_the_home_has),
        CASE(test_the_answer_ends_at_a_key_that_changes_during_the_read),
        CASE(test_the_answer_ends_at_a_key_that_a_later_commit_holds),
        CASE(test_a_client_gets_no_key_that_it_may_not_read),
        CASE(test_a_client_cannot_send_a_check_or_half_a_request),
        CASE(test_a_home_without_a_partner_declines),
        CASE(test_a_client_can_steer_the_home_past_its_partner),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
