// SPDX-License-Identifier: Apache-2.0
/* TXN-32, TXN-34: whom the fence of a transaction or a barrier stops, and for how long. */
#include "tests/replica/txn_world.h"
#include "trusted/wire/look_wire.h"
#include "trusted/wire/view_wire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { KEYS_FOR_ALL_HASHES = 20000, PUT_TIMEOUT_MS = 20 };

static int setup(void **state)
{
    *state = world_open(16 << 20);
    return 0;
}

static int teardown(void **state)
{
    world_close(*state);
    return 0;
}

static void send_to_voters(struct user *u, struct bytes body)
{
    for (uint32_t place = 0; place < CLUSTER_NODES; place++) {
        struct core_inner inner = {0};
        const struct core_request q = {
            .op = CLIENT_LOOK, .timeout_ms = 400, .value = body, .place = place, .inner = &inner};
        struct core_completion done;

        u->is_frozen = true; /* Its transactions would take the answer. */
        assert_int_equal(core_submit(u->core, u->world->c.now_ns, &q), OK);
        while (core_take_inner(u->core, &done) == NULL) {
            world_hop(u->world);
        }
        assert_int_equal(done.status, OK);
    }
}

/* Fences a prefix, or lifts the fence if that is NULL. */
static void fence_prefix(struct user *u, uint64_t id, const char *prefix)
{
    uint8_t body[100];
    struct writer w = {.to = {body, sizeof(body)}, .len = LOOK_ASK_HEAD_LEN};

    look_ask_encode_head(LOOK_FLAGS_OWN_FENCE, 0, body);
    put_u64(&w, id);
    put_u8(&w, prefix == NULL);
    if (prefix != NULL) {
        put_u16(&w, (uint16_t)strlen(prefix));
        put_bytes(&w, text(prefix));
    }
    send_to_voters(u, (struct bytes){body, w.len});
}

static void fence_many_keys(struct user *u, const char *prefix)
{
    for (unsigned n = 0; n < KEYS_FOR_ALL_HASHES;) {
        uint8_t body[LOOK_KEYS_MAX * 16];
        struct writer w = {.to = {body, sizeof(body)}, .len = LOOK_ASK_HEAD_LEN};
        char key[16];

        look_ask_encode_head(LOOK_FLAGS_OWN_FENCE, LOOK_KEYS_MAX, body);
        for (unsigned i = 0; i < LOOK_KEYS_MAX; i++) {
            put_u16(&w, (uint16_t)snprintf(key, sizeof(key), "%s%u", prefix, n++));
            put_bytes(&w, text(key));
        }
        put_u64(&w, 1);
        put_u8(&w, false);
        send_to_voters(u, (struct bytes){body, w.len});
    }
}

static bool can_put(struct user *u, const char *key)
{
    const struct core_request q = {
        .op = CLIENT_PUT, .key = text(key), .timeout_ms = PUT_TIMEOUT_MS};
    struct core_completion done;

    core_release(u->core);
    assert_int_equal(core_submit(u->core, u->world->c.now_ns, &q), OK);
    while (!core_take(u->core, &done)) {
        world_hop(u->world);
    }
    return done.status == OK;
}

static void a_fence_stops_the_others_until_it_is_lifted(void **state)
{
    struct user *owner = world_user(*state, NULL);
    struct user *other = world_user(*state, NULL);

    fence_prefix(owner, 1, "a/");
    assert_false(can_put(other, "a/1"));
    assert_true(can_put(other, "b/1"));
    assert_true(can_put(owner, "a/1"));
    fence_prefix(other, 1, NULL); /* The same number at another client is another fence. */
    assert_false(can_put(other, "a/1"));
    fence_prefix(owner, 1, NULL);
    assert_true(can_put(other, "a/1"));
    fence_prefix(owner, 1, "a/"); /* The lift has overtaken this request. */
    assert_true(can_put(other, "a/1"));
}

static void a_fence_ends_without_renewals(void **state)
{
    struct user *owner = world_user(*state, NULL);
    struct user *other = world_user(*state, NULL);

    for (int i = 0; i < 3; i++) {
        fence_prefix(owner, 1, "a/");
        world_pass(*state, 450);
        assert_false(can_put(other, "a/1"));
    }
    world_pass(*state, 50);
    assert_true(can_put(other, "a/1"));
}

static void a_fence_stops_only_keys_that_its_owner_may_write(void **state)
{
    struct user *writer = world_user(*state, "read,write:a/");
    struct user *reader = world_user(*state, "read:b/");
    struct user *other = world_user(*state, NULL);
    char key[16];

    fence_prefix(writer, 1, "");
    fence_prefix(writer, 1, "b/");
    fence_many_keys(writer, "a/");
    for (unsigned i = 0; i < 40; i++) {
        (void)snprintf(key, sizeof(key), "b/%u", i);
        assert_true(can_put(other, key));
    }
    assert_false(can_put(other, "a/1"));

    fence_prefix(reader, 1, "b/");
    world_pass(*state, 410); /* It has got the readers' fence (TXN-23). */
    assert_true(can_put(other, "b/1"));
}

static void one_session_cannot_take_all_fences(void **state)
{
    struct user *greedy = world_user(*state, NULL);
    struct user *owner = world_user(*state, NULL);

    for (uint64_t id = 1; id <= 100; id++) {
        fence_prefix(greedy, id, "g/");
    }
    fence_prefix(owner, 1, "a/");
    world_pass(*state, 410);
    assert_false(can_put(greedy, "a/1"));
}

/* Raises a barrier in database 0, or lifts it. Returns the outcome at the last voter. */
static enum err bar(struct user *u, uint64_t id, const char *prefix, bool is_raised)
{
    const struct view_request m = {
        .step = VIEW_BAR, .flags = VIEW_PREFIX, .id = id, .taken = is_raised, .low = text(prefix)};
    uint8_t body[VIEW_REQUEST_MAX];
    struct core_request q = {
        .op = CLIENT_VIEW, .timeout_ms = 400, .value = {body, view_request_encode(&m, body)}};
    struct core_completion done;

    for (; q.place < CLUSTER_NODES; q.place++) {
        core_release(u->core);
        assert_int_equal(core_submit(u->core, u->world->c.now_ns, &q), OK);
        while (!core_take_batch(u->core, &done)) {
            world_hop(u->world);
        }
    }
    return done.status != OK ? done.status : (enum err)done.value.p[0];
}

static bool can_get(struct user *u, const char *key)
{
    const struct core_request q = {
        .op = CLIENT_GET, .key = text(key), .timeout_ms = PUT_TIMEOUT_MS};
    struct core_completion done;

    core_release(u->core);
    assert_int_equal(core_submit(u->core, u->world->c.now_ns, &q), OK);
    while (!core_take(u->core, &done)) {
        world_hop(u->world);
    }
    return done.status == OK || done.status == ERR_NOT_FOUND;
}

static void a_barrier_stops_reads_too_until_it_is_lifted_or_lapses(void **state)
{
    struct user *owner = world_user(*state, "write,scan:a/");
    struct user *other = world_user(*state, NULL);

    assert_int_equal(bar(owner, 1, "a/", true), OK);
    assert_false(can_get(other, "a/1") || can_put(other, "a/1") || can_put(owner, "a/1"));
    assert_true(can_get(other, "a") && can_put(other, "b/1"));
    assert_int_equal(bar(owner, 1, "a/", false), OK);
    assert_int_equal(bar(owner, 1, "a/", true), OK); /* The lift has overtaken this request. */
    assert_true(can_get(other, "a/1"));
    assert_int_equal(bar(owner, 2, "a/", true), OK);
    world_pass(*state, BARRIER_LEASE_MS - 100);
    assert_false(can_get(other, "a/1"));
    world_pass(*state, 100);
    assert_true(can_get(other, "a/1"));
}

static void a_barrier_needs_the_right_to_write_and_has_a_limit(void **state)
{
    struct user *writer = world_user(*state, "write,scan:a/");
    struct user *reader = world_user(*state, "read,scan:");

    assert_int_equal(bar(reader, 1, "a/", true), ERR_POLICY);
    assert_int_equal(bar(writer, 1, "a", true), ERR_POLICY);
    assert_true(can_get(reader, "a/1"));
    for (uint64_t id = 1; id <= BARRIER_PREFIXES_MAX; id++) {
        assert_int_equal(bar(writer, id, "a/", true), OK);
    }
    assert_int_equal(bar(writer, 0, "a/", true), ERR_FULL);
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        CASE(a_fence_stops_the_others_until_it_is_lifted),
        CASE(a_fence_ends_without_renewals),
        CASE(a_fence_stops_only_keys_that_its_owner_may_write),
        CASE(one_session_cannot_take_all_fences),
        CASE(a_barrier_stops_reads_too_until_it_is_lifted_or_lapses),
        CASE(a_barrier_needs_the_right_to_write_and_has_a_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
