// SPDX-License-Identifier: Apache-2.0
/* SNAP-1 to SNAP-10 at one replica: what a view shows, and what its reader can do to others. */
#include "common/prng.h"
#include "tests/replica/one_client.h"
#include "trusted/replica/clocks/replica_clocks.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/count_wire.h"
#include "trusted/wire/page_keys.h"
#include "trusted/wire/view_wire.h"

static const uint64_t ms = 1000000;

static uint8_t filler[100 << 10];

/* The outcome of a step at node 0. */
static enum err step(struct ctx *x, struct view_request q)
{
    uint8_t body[VIEW_REQUEST_MAX];
    const struct bytes value = {body, view_request_encode(&q, body)};

    TRY(ask(x, 0, (struct client_request){.op = CLIENT_VIEW, .value = value}));
    return (enum err)x->body[0];
}

static enum err simple(struct ctx *x, uint8_t kind, uint64_t id)
{
    return step(x, (struct view_request){.step = kind, .flags = VIEW_VALUES, .id = id});
}

static void open_view(struct ctx *x, uint64_t id)
{
    assert_int_equal(simple(x, VIEW_OPEN, id), OK);
    assert_int_equal(simple(x, VIEW_CONFIRM, id), OK);
}

static struct view_batch read_view(struct ctx *x, struct view_request q)
{
    struct view_batch m;

    q.step = VIEW_READ;
    assert_int_equal(step(x, q), OK);
    assert_int_equal(view_batch_decode((struct bytes){x->body + 1, x->body_n - 1}, &m), OK);
    return m;
}

static struct view_item expect_item(struct view_batch *m, const char *key, const char *value)
{
    struct view_item item;

    assert_int_equal(view_item_decode(&m->items, &item), OK);
    assert_true(bytes_equal(item.key, text(key)));
    assert_true(value == NULL ? item.held.life_ms == 0 : bytes_equal(item.held.value, text(value)));
    return item;
}

static enum err try_put(struct ctx *x, const char *key, struct bytes value)
{
    return ask(x, 0, (struct client_request){.op = CLIENT_PUT, .key = text(key), .value = value});
}

static struct replica_report report_of(struct ctx *x)
{
    struct replica_report report;

    replica_report(x->c.nodes[0].replica, &report);
    return report;
}

/* Writes the store of node 0 as a member's message would, whether or not it is paused. */
static void apply(struct ctx *x, uint32_t key, uint32_t rmwc, size_t len)
{
    const struct tag tag = {.ts = 1, .writer = 100, .rmwc = rmwc};

    assert_int_equal(store_apply(replica_store(x->c.nodes[0].replica),
                                 (struct bytes){(const uint8_t *)&key, sizeof(key)}, tag, false,
                                 (struct bytes){filler, len}, &(bool){false}),
                     OK);
}

static void test_former_values_come_before_the_page(void **state)
{
    struct ctx *x = *state;
    const struct view_request keys = {.id = 1, .page_bytes = 999, .after = {VIEW_KEYS, text("a")}};
    struct view_batch m;

    put(x, "a", text("1"));
    put(x, "b", text("1"));
    open_view(x, 1);
    (void)read_view(x, keys);
    put(x, "a", text("passed"));
    put(x, "b", text("2"));
    put(x, "b", text("3"));
    put(x, "c", text("new"));
    for (int again = 0; again < 2; again++) {
        m = read_view(x, keys);
        assert_int_equal(m.logged_n, 2);
        assert_int_equal(m.page, VIEW_LAST_PAGE);
        (void)expect_item(&m, "b", "1");
        (void)expect_item(&m, "c", NULL);
        (void)expect_item(&m, "b", "3");
    }
    assert_int_equal(read_view(x, (struct view_request){.id = 1, .taken = 2}).items.n, 0);
    assert_int_equal(report_of(x).views_log_bytes, 0);
}

static void test_times_to_live_count_from_the_opening(void **state)
{
    struct ctx *x = *state;
    const struct client_request q = {
        .op = CLIENT_PUT, .key = text("k"), .value = text("v"), .terms.ttl_ms = 5000};
    struct view_batch m;

    assert_int_equal(ask(x, 0, q), OK);
    cluster_pass(&x->c, 2000 * ms);
    open_view(x, 1);
    for (int64_t slept_ms = 0; slept_ms <= 1000; slept_ms += 1000) { /* EXP-12 */
        replica_set_clocks(x->c.nodes[0].replica, x->c.now_ns,
                           (struct clock_offsets){.uptime_ms = slept_ms});
    }
    cluster_pass(&x->c, 5000 * ms);
    m = read_view(x, (struct view_request){.id = 1, .page_bytes = 1, .after.stage = VIEW_KEYS});
    assert_in_range(expect_item(&m, "k", "v").held.life_ms, 2990, 3000);
}

static void test_a_pause_ends_by_itself_and_then_a_write_spoils_the_view(void **state)
{
    struct ctx *x = *state;

    assert_int_equal(simple(x, VIEW_OPEN, 1), OK);
    assert_int_equal(try_put(x, "k", text("v")), ERR_BUSY);
    cluster_pass(&x->c, 401 * ms);
    put(x, "k", text("v"));
    assert_int_equal(simple(x, VIEW_CONFIRM, 1), ERR_CONFLICT);
    open_view(x, 2); /* without a pause */
    assert_int_equal(simple(x, VIEW_CONFIRM, 2), ERR_MISMATCH);
}

static void test_a_reader_holds_writers_up_for_a_fifth_of_the_time_at_most(void **state)
{
    struct ctx *x = *state;
    uint32_t refused = 0, in_a_row = 0;

    for (uint64_t i = 1; i <= 2000; i++) {
        (void)simple(x, VIEW_OPEN, i);
        (void)simple(x, VIEW_CLOSE, i - 1);
        in_a_row = try_put(x, "k", text("v")) == ERR_BUSY ? in_a_row + 1 : 0;
        refused += in_a_row != 0;
        assert_in_range(in_a_row, 0, 40);
        cluster_pass(&x->c, 10 * ms);
    }
    assert_in_range(refused, 100, 2000 / 5 + 40);
}

static void test_a_reader_that_takes_nothing_loses_its_view_and_the_others_keep_theirs(void **state)
{
    struct ctx *x = *state;

    for (uint32_t key = 0; key < 200; key++) {
        apply(x, key, 0, sizeof(filler));
    }
    open_view(x, 1);
    open_view(x, 2);
    (void)read_view(x, (struct view_request){.id = 2, .after.stage = VIEW_END});
    for (uint32_t key = 0; key < 200; key++) {
        apply(x, key, 1, sizeof(filler));
        assert_in_range(report_of(x).views_log_bytes, 0, HEAP / 4 + 2 * sizeof(filler));
    }
    assert_int_equal(simple(x, VIEW_READ, 1), ERR_ENCLAVE_MEMORY);
    assert_int_equal(simple(x, VIEW_READ, 2), OK);

    /* A smaller backlog costs writers one pause, and does not stay. */
    open_view(x, 3);
    assert_int_equal(simple(x, VIEW_READ, 3), OK);
    for (uint32_t key = 0; key < 20; key++) {
        apply(x, key, 2, sizeof(filler));
    }
    assert_int_equal(try_put(x, "k", text("v")), ERR_BUSY);
    cluster_pass(&x->c, 401 * ms);
    for (int i = 0; i < 100; i++) {
        put(x, "k", text("v"));
        cluster_pass(&x->c, 100 * ms);
    }
    assert_int_equal(report_of(x).views_log_bytes, 0);
    assert_int_equal(report_of(x).views_failed, 2);
}

static void test_views_are_few_and_end_without_their_readers(void **state)
{
    struct ctx *x = *state;

    for (uint64_t id = 1; id <= 4; id++) {
        open_view(x, id);
    }
    assert_int_equal(simple(x, VIEW_OPEN, 5), ERR_FULL);
    cluster_pass(&x->c, 2001 * ms);
    open_view(x, 5);
    assert_int_equal(simple(x, VIEW_READ, 1), ERR_NOT_FOUND);
    assert_int_equal(simple(x, VIEW_READ, 2), OK);
    cluster_pass(&x->c, 30001 * ms);
    assert_int_equal(simple(x, VIEW_READ, 2), ERR_NOT_FOUND);
}

static void test_a_view_shows_nothing_beyond_the_rights_of_its_reader(void **state)
{
    struct ctx *x = *state;
    struct view_request q = {.step = VIEW_OPEN, .id = 1, .low = text("m"), .high = text("n")};
    struct access rules = {0};
    struct view_batch m;

    put(x, "a", text("secret"));
    put(x, "m", text("secret"));
    put(x, "z", text("secret"));
    assert_int_equal(access_add(&rules, "scan:m"), OK);
    cluster_renew_client(&x->c, &rules);
    assert_int_equal(step(x, (struct view_request){.step = VIEW_OPEN}), ERR_POLICY);
    q.flags = VIEW_VALUES;
    assert_int_equal(step(x, q), ERR_POLICY);
    for (uint8_t flags = 0; flags <= VIEW_DOWN; flags += VIEW_DOWN, q.id++) {
        q.flags = flags;
        q.step = VIEW_OPEN;
        assert_int_equal(step(x, q), OK);
        q.step = VIEW_CONFIRM;
        assert_int_equal(step(x, q), OK);
        apply(x, 'b', flags + 1U, 9);
        q.page_bytes = 999;
        assert_int_equal(read_view(x, q).items.n, 0);
        q.after = (struct view_position){VIEW_KEYS, text(flags == 0 ? "0" : "zz")};
        m = read_view(x, q);
        (void)expect_item(&m, "m", "");
        assert_int_equal(m.items.n, 0);
        q.after = (struct view_position){0};
    }
}

static void test_any_steps_in_any_order_leave_no_memory_behind(void **state)
{
    static const char *const bounds[] = {"", "a", "m", "\xff\xff\xfe", "\xff\xff\xff"};
    struct ctx *x = *state;
    struct prng p = {1};

    for (uint32_t i = 1; i < 20000; i++) {
        (void)step(x, (struct view_request){
                          .step = (uint8_t)(prng_below(&p, 2) ? VIEW_READ : prng_below(&p, 6)),
                          .flags = (uint8_t)prng_below(&p, 4),
                          .id = prng_below(&p, 6),
                          .low = text(bounds[prng_below(&p, 5)]),
                          .high = text(bounds[prng_below(&p, 5)]),
                          .taken = prng_below(&p, 2),
                          .page_bytes = (uint32_t)prng_below(&p, 500),
                          .after = {(uint8_t)prng_below(&p, 3), text(bounds[prng_below(&p, 5)])}});
        if (prng_chance(&p, 1, 8)) {
            apply(x, (uint32_t)prng_below(&p, 256), i, prng_below(&p, 60));
        }
    }
    cluster_pass(&x->c, 30001 * ms);
    assert_int_equal(report_of(x).views_log_bytes, 0);
    put(x, "k", text("v"));
}

static enum err write_page(struct ctx *x, uint64_t serial, bool deletes)
{
    uint8_t buffer[KEY_MAX];
    const struct bytes key = owned_key(KEY_SPACE_PAGES, text("list"), 1, serial, buffer);
    const struct client_request sweep = {.op = CLIENT_RMW, .rmw = CLIENT_RMW_DELETE, .key = key};

    return ask(
        x, 0,
        deletes ? sweep
                : (struct client_request){.op = CLIENT_PUT, .key = key, .value = {filler, 16000}});
}

static void test_the_sweep_waits_for_a_reader_and_writers_do_not(void **state)
{
    enum { PAGES = 100 };
    struct ctx *x = *state;
    uint64_t freed = 0;

    for (uint64_t i = 0; i < PAGES; i++) {
        assert_int_equal(write_page(x, i, false), OK);
    }
    assert_int_equal(
        step(x,
             (struct view_request){.step = VIEW_OPEN, .flags = VIEW_VALUES | VIEW_SPACES, .id = 1}),
        OK);
    assert_int_equal(simple(x, VIEW_CONFIRM, 1), OK);
    while (write_page(x, freed, true) == OK) {
        freed++;
    }
    assert_in_range(freed, 1, PAGES / 4);
    put(x, "k", text("v"));
    (void)read_view(x, (struct view_request){.id = 1, .taken = freed});
    assert_int_equal(write_page(x, freed++, true), OK);
    cluster_pass(&x->c, 2001 * ms); /* The reader has stalled. */
    while (freed < PAGES) {
        assert_int_equal(write_page(x, freed++, true), OK);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* SCAN-11 */
static void counters_are_given_only_for_prefixes_that_may_be_scanned(void **state)
{
    static const uint8_t counters[] = {1, 0, 0, 0, 1, /* database */ 0, /* keys */ 2, 0, 0, 0};
    struct view_request q = {.step = VIEW_COUNT, .flags = VIEW_PREFIX};
    struct ctx *x = *state;
    struct access rules = {0};
    struct look_witness witness;
    struct count_answer m;
    struct bytes body;

    put(x, "a", text("1"));
    put(x, "m.1", text("1"));
    put(x, "m.2", text("1"));
    assert_int_equal(access_add(&rules, "scan:m."), OK);
    assert_int_equal(access_add(&rules, "read:a"), OK);
    cluster_renew_client(&x->c, &rules);
    for (size_t i = 0; i < 3; i++) {
        q.low = text((const char *[]){"", "m", "a"}[i]);
        assert_int_equal(step(x, q), ERR_POLICY);
    }
    q.low = text("m.");
    assert_int_equal(step(x, q), OK);
    body = (struct bytes){x->body + 1, x->body_n - 1};
    assert_int_equal(look_witness_decode(&body, &witness), OK);
    assert_int_equal(body.n, 4 + 1 + 1 + 8 * COUNT_FIELDS);
    assert_memory_equal(body.p, counters, sizeof(counters));
    for (size_t n = 0; n <= body.n; n++) {
        assert_int_equal(count_answer_decode((struct bytes){body.p, n}, &m) == OK,
                         n == 4 + 1 || n == body.n);
    }
    q.flags = 0; /* The rights of a range say nothing about a prefix. */
    q.high = text("m.1");
    assert_int_equal(step(x, q), ERR_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_former_values_come_before_the_page),
        TEST(test_times_to_live_count_from_the_opening),
        TEST(test_a_pause_ends_by_itself_and_then_a_write_spoils_the_view),
        TEST(test_a_reader_holds_writers_up_for_a_fifth_of_the_time_at_most),
        TEST(test_a_reader_that_takes_nothing_loses_its_view_and_the_others_keep_theirs),
        TEST(test_views_are_few_and_end_without_their_readers),
        TEST(test_a_view_shows_nothing_beyond_the_rights_of_its_reader),
        TEST(test_the_sweep_waits_for_a_reader_and_writers_do_not),
        TEST(test_any_steps_in_any_order_leave_no_memory_behind),
        TEST(counters_are_given_only_for_prefixes_that_may_be_scanned),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
