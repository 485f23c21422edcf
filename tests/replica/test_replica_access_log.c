// SPDX-License-Identifier: Apache-2.0
/* Who may read and write the keys of the access log at the replicas (LOG-2). */
#include "tests/replica/txn_world.h"
#include "trusted/replica/replica_access.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/view_wire.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct world *w;
static struct user *gateway, *auditor, *almighty;

/* Good for the next three calls. */
static struct bytes in_space(unsigned space, const char *key)
{
    static uint8_t stored[4][KEY_MAX];
    static unsigned next;

    return key_space_join(space, text(key), stored[next++ % 4]);
}

static struct bytes in_log(const char *key)
{
    return in_space(KEY_SPACE_ACCESS_LOG, key);
}

static void grant(const struct user *u, enum log_access access)
{
    const uint32_t session = 1U << RPC_INDEX_SLOT_BITS | (uint32_t)(CLUSTER_NODES + (u - w->users));

    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        replica_session_set_log_access(w->c.nodes[i].replica, session, access);
    }
}

static enum err run(struct user *u, enum client_op op, struct bytes key)
{
    return user_run(u, (struct core_request){.op = op,
                                             .key = key,
                                             .value = op == CLIENT_PUT ? text("block")
                                                                       : (struct bytes){0}})
        .status;
}

static int set_up(void **state)
{
    (void)state;
    w = world_open(64 << 20);
    gateway = world_user(w, "status:");
    auditor = world_user(w, "read,scan,audit:");
    almighty = world_user(w, NULL);
    grant(gateway, LOG_ACCESS_WRITE);
    grant(auditor, LOG_ACCESS_READ);
    assert_int_equal(run(gateway, CLIENT_PUT, in_log("1")), OK);
    assert_int_equal(run(gateway, CLIENT_PUT, in_log("2")), OK);
    assert_int_equal(run(almighty, CLIENT_PUT, in_space(KEY_SPACE_SYSTEM, "before")), OK);
    assert_int_equal(run(almighty, CLIENT_PUT, in_space(KEY_SPACE_ACCESS_LOG + 1, "behind")), OK);
    return 0;
}

static int tear_down(void **state)
{
    const struct core_completion done =
        user_run(gateway, (struct core_request){.op = CLIENT_GET, .key = in_log("1")});

    (void)state;
    assert_true(done.status == OK && bytes_equal(done.value, text("block")));
    world_close(w);
    return 0;
}

static void single_keys_need_the_right(void **state)
{
    struct user *const others[] = {auditor, almighty};

    (void)state;
    assert_int_equal(run(almighty, CLIENT_GET, in_log("1")), ERR_POLICY);
    assert_int_equal(run(almighty, CLIENT_GET, in_log("absent")), ERR_POLICY);
    assert_int_equal(run(auditor, CLIENT_GET, in_log("1")), OK);
    for (size_t i = 0; i < 2; i++) {
        const struct core_request expire = {
            .op = CLIENT_RMW, .rmw = CLIENT_RMW_EXPIRE, .key = in_log("1"), .terms.ttl_ms = 1};

        assert_int_equal(user_run(others[i], expire).status, ERR_POLICY);
        assert_int_equal(run(others[i], CLIENT_PUT, in_log("3")), ERR_POLICY);
        assert_int_equal(run(others[i], CLIENT_DELETE, in_log("1")), ERR_POLICY);
    }
    grant(auditor, LOG_ACCESS_NONE);
    assert_int_equal(run(auditor, CLIENT_GET, in_log("1")), ERR_POLICY);
    assert_int_equal(run(gateway, CLIENT_DELETE, in_log("2")), OK);
}

static enum err run_batch(enum client_op op, unsigned fields, struct batch_item item)
{
    uint8_t body[2 * KEY_MAX];
    struct writer to = {.to = {body, sizeof(body)}};

    put_u16(&to, 1);
    batch_item_put(&to, fields, &item);
    return user_run(almighty, (struct core_request){.op = op, .value = {body, to.len}}).status;
}

static void batches_and_transactions_never_reach_it(void **state)
{
    const struct batch_item item = {.key = in_log("1"), .value = text("forged")};
    struct txn *t;

    (void)state;
    assert_int_equal(run_batch(CLIENT_MGET, BATCH_MGET, item), ERR_USAGE);
    assert_int_equal(run_batch(CLIENT_MPUT, BATCH_MPUT, item), ERR_USAGE);
    world_pass(w, 2 * (uint64_t)ABD_CLOCK_NS / 1000000); /* Commits can be staged from now on. */
    t = user_begin(almighty, NULL);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = text("a"), .value = text("1")}), OK);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = item.key, .value = item.value}), OK);
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    assert_int_equal(user_await(almighty).status, ERR_POLICY);
    txn_free(t);
    world_pass(w, 100);
}

/* The number of keys that a scan lists, or -1 if it is refused. */
static int scan(struct user *u, struct bytes low, struct bytes high)
{
    const struct scan_ask ask = {
        .spaces = true, .low = low, .high = high, .keys_max = 16, .bytes_max = BATCH_BYTES};
    uint8_t body[SCAN_ASK_MAX];
    const size_t len = scan_ask_encode(&ask, false, (struct mbytes){body, sizeof(body)});
    const struct core_completion done =
        user_run(u, (struct core_request){.op = CLIENT_SCAN, .value = {body, len}});
    struct scan_page page;

    if (done.status == ERR_POLICY) {
        return -1;
    }
    assert_int_equal(scan_page_decode(done.value, false, &page), OK);
    return page.list.n;
}

static void only_a_scan_within_it_lists_it(void **state)
{
    (void)state;
    assert_int_equal(scan(auditor, in_log(""), in_log("9")), 2);
    assert_int_equal(scan(almighty, in_log(""), in_log("9")), -1);
    assert_int_equal(scan(almighty, in_log(""), (struct bytes){0}), 1);
    assert_int_equal(scan(almighty, in_space(KEY_SPACE_SYSTEM, ""), in_log("9")), 1);
    assert_int_equal(scan(almighty, (struct bytes){0}, (struct bytes){0}), 2);
}

static struct bytes view_step(struct user *u, const struct view_request *q)
{
    uint8_t body[VIEW_REQUEST_MAX];
    const struct core_completion done = user_run(
        u, (struct core_request){.op = CLIENT_VIEW, .value = {body, view_request_encode(q, body)}});

    assert_int_equal(done.status, OK);
    assert_int_equal(done.value.p[0], OK);
    return (struct bytes){done.value.p + 1, done.value.n - 1};
}

/* The number of items that a view shows, while a block is overwritten. */
static unsigned view(struct user *u, uint8_t flags)
{
    static uint64_t id;
    struct view_request q = {.step = VIEW_OPEN, .flags = flags | VIEW_VALUES, .id = ++id};
    struct view_batch batch;
    struct view_item item;
    unsigned n = 0;

    (void)view_step(u, &q);
    q.step = VIEW_CONFIRM;
    (void)view_step(u, &q);
    assert_int_equal(run(gateway, CLIENT_PUT, in_log("2")), OK);
    q.step = VIEW_READ;
    q.page_bytes = BATCH_BYTES;
    q.after.stage = VIEW_KEYS;
    assert_int_equal(view_batch_decode(view_step(u, &q), &batch), OK);
    for (; batch.items.n > 0; n++) {
        assert_int_equal(view_item_decode(&batch.items, &item), OK);
    }
    q.step = VIEW_CLOSE;
    (void)view_step(u, &q);
    return n;
}

static void a_view_shows_it_only_with_the_right(void **state)
{
    (void)state;
    assert_int_equal(view(almighty, VIEW_PREFIX), 2);
    assert_int_equal(view(almighty, VIEW_SPACES), 2);
    assert_int_equal(view(almighty, VIEW_SPACES | VIEW_DOWN), 2);
    assert_int_equal(view(auditor, VIEW_PREFIX), 5); /* The undo log has one block again. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(single_keys_need_the_right, set_up, tear_down),
        cmocka_unit_test_setup_teardown(batches_and_transactions_never_reach_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_a_scan_within_it_lists_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_view_shows_it_only_with_the_right, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
