// SPDX-License-Identifier: Apache-2.0
/* STG-1, STG-2: what replicas make of commits that no client library would send. */
#define CLUSTER_CONFIGURE(config, node)                                                            \
    ((config)->clock_ns = ABD_CLOCK_NS, (config)->value_max = 4096)

#include "common/prng.h"
#include "tests/replica/one_client.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/key_space.h"

#include <stdcountof.h>

enum { PUT = COMMIT_WRITES, ABSENT = COMMIT_IF_ABSENT, BODY_MAX = 8192 };

static struct client_response last; /* without its value */

static void keep_response(void *self, const struct rpc_event *e)
{
    on_done(self, e);
    assert_true(e->kind != RPC_EVENT_RESPONSE || client_response_decode(e->body, &last) == OK);
}

static int start(void **state)
{
    struct ctx *x;

    (void)setup(state);
    x = *state;
    x->c.on_done = keep_response;
    cluster_pass(&x->c, 2 * (uint64_t)ABD_CLOCK_NS);
    return 0;
}

static struct client_request request_of(struct bytes body)
{
    return (struct client_request){
        .op = CLIENT_RMW, .rmw = CLIENT_RMW_COMMIT, .key = commit_key(), .value = body};
}

static enum err commit_body(struct ctx *x, struct bytes body)
{
    static uint64_t lane = 1;
    struct client_request m = request_of(body);

    assert_int_equal(ask(x, 0, (struct client_request){.op = CLIENT_CLOCK}), OK);
    lane += 2;
    m.name = (struct write_name){.lane = lane, .end_ms = last.tag.ts + 5000, .number = 1};
    return ask(x, 0, m);
}

static struct mbytes encode(const struct commit_item *items, size_t n)
{
    static uint8_t to[BODY_MAX];
    struct writer w = {.to = {to, sizeof(to)}};

    for (size_t i = 0; i < n; i++) {
        commit_item_put_head(&w, &items[i]);
        put_bytes(&w, items[i].value);
    }
    assert_false(w.failed);
    return (struct mbytes){to, w.len};
}

/* Commits a write of a/first, and this item. */
static enum err commit_beside(struct ctx *x, struct commit_item m)
{
    const struct commit_item items[] = {{.flags = PUT, .key = text("a/first"), .value = text("1")},
                                        m};
    const struct mbytes body = encode(items, 2);

    return commit_body(x, (struct bytes){body.p, body.n});
}

static enum err get(struct ctx *x, uint8_t node, const char *key)
{
    return ask(x, node,
               (struct client_request){
                   .op = CLIENT_GET, .key = text(key), .terms.flags = CLIENT_ANY_KIND});
}

static void test_a_malformed_commit_does_nothing(void **state)
{
    static const uint8_t large[4096];
    struct ctx *x = *state;
    const struct bytes k = text("k"), v = text("v");
    const struct commit_item good = {.flags = PUT, .key = k, .value = v};
    const struct commit_item bad[] = {
        {.key = k},
        {.flags = PUT},
        {.flags = PUT, .key = text("a/first")},
        {.flags = ABSENT, .key = text("a/first")},
        {.flags = PUT, .key = k, .value = v, .form = COMMIT_IS_RESULT},
        {.flags = PUT, .key = k, .value = v, .form = COMMIT_IS_RESULT | COMMIT_HAS_HEAD},
        {.flags = PUT, .key = k, .value = v, .form = COMMIT_HAS_HEAD},
    };
    struct mbytes body;

    for (size_t i = 0; i < countof(bad); i++) {
        assert_int_equal(commit_beside(x, bad[i]), COMMIT_DECLINED);
    }
    assert_int_equal(
        commit_beside(
            x, (struct commit_item){.flags = PUT, .key = k, .value = {large, sizeof(large)}}),
        ERR_TOO_BIG);
    body = encode(&good, 1);
    for (size_t n = 0; n < body.n; n++) {
        assert_int_equal(commit_body(x, (struct bytes){body.p, n}), COMMIT_DECLINED);
    }
    /* A commit that writes must have a name. */
    assert_int_equal(ask(x, 0, request_of((struct bytes){body.p, body.n})), COMMIT_DECLINED);
    assert_int_equal(get(x, 0, "a/first"), ERR_NOT_FOUND);
    assert_int_equal(get(x, 0, "k"), ERR_NOT_FOUND);
    assert_int_equal(commit_beside(x, good), OK);
    assert_int_equal(get(x, 2, "k"), OK);
}

/* TXN-11 */
static void test_a_commit_reaches_no_record(void **state)
{
    struct ctx *x = *state;
    const struct bytes keys[] = {commit_key(),
                                 {(const uint8_t *)TXN_RECORD_PREFIX "12345678", commit_key().n}};
    const uint8_t flags[] = {PUT, PUT | COMMIT_DELETES, ABSENT};

    for (size_t i = 0; i < 2 * sizeof(flags); i++) {
        const struct commit_item m = {.flags = flags[i / 2], .key = keys[i % 2]};

        assert_int_equal(commit_beside(x, m), COMMIT_DECLINED);
    }
    assert_int_equal(get(x, 0, "a/first"), ERR_NOT_FOUND);
}

static void expect_lacks(struct ctx *x, uint8_t flags, struct bytes key, unsigned lacks)
{
    assert_int_equal(commit_beside(x, (struct commit_item){.flags = flags, .key = key}),
                     ERR_POLICY);
    assert_int_equal(last.lacks, lacks);
}

/* TXN-15, KND-6 */
static void test_a_commit_needs_the_rights_of_all_its_keys(void **state)
{
    struct ctx *x = *state;
    struct access access = {0};
    uint8_t to[64];

    assert_int_equal(access_add(&access, "read,write:a/"), OK);
    assert_int_equal(access_add(&access, "read:r/"), OK);
    assert_int_equal(access_add(&access, "write:w/"), OK);
    cluster_renew_client(&x->c, &access);
    expect_lacks(x, PUT, text("r/k"), ACCESS_WRITE);
    expect_lacks(x, PUT | COMMIT_DELETES, text("r/k"), ACCESS_WRITE);
    expect_lacks(x, ABSENT, text("w/k"), ACCESS_READ);
    expect_lacks(x, PUT | ABSENT, text("w/k"), ACCESS_READ);
    expect_lacks(x, PUT, text("other"), ACCESS_READ | ACCESS_WRITE);
    expect_lacks(x, PUT, key_space_join(3, text("r/k"), to), ACCESS_WRITE);
    expect_lacks(x, PUT, key_space_join(KEY_SPACE_SYSTEM, text("a/k"), to), ACCESS_WRITE);
    expect_lacks(x, PUT, key_space_join(KEY_SPACE_PAGES, text("r/k0123456789abcdef"), to),
                 ACCESS_WRITE);
    assert_int_equal(get(x, 0, "a/first"), ERR_NOT_FOUND);
    assert_int_equal(commit_beside(x, (struct commit_item){.flags = ABSENT, .key = text("r/k")}),
                     OK);
    assert_int_equal(get(x, 0, "a/first"), OK);
}

/* An item with any flags, whose base is mostly the key's version. */
static struct commit_item draw_item(struct ctx *x, struct prng *p, const char *key)
{
    static const uint8_t patch[] = {2, 0, 2, 0, 'p', 'q', 0, 0, 0, 0};
    static const uint64_t times[] = {0, 1, 1000, TTL_MS_MAX};
    const uint64_t bits = prng_u64(p);
    struct commit_item m = {.flags = (uint8_t)(bits & prng_u64(p)), .key = text(key)};

    m.base = get(x, 0, key) == OK ? last.tag : (struct tag){0};
    m.base.rmwc += prng_below(p, 16) == 0;
    m.flags |= prng_below(p, 4) != 0 ? PUT : 0;
    m.form = (uint8_t)(prng_below(p, 2) * prng_below(p, VALUE_KIND_MAX + 1));
    m.ttl_ms = times[prng_below(p, 4)];
    m.left_ms = times[prng_below(p, 4)];
    m.value = (struct bytes){patch, prng_below(p, 2) * prng_below(p, sizeof(patch) + 1)};
    return m;
}

/* A commit that is decided and cannot be applied would hold its keys for ever. */
static void test_no_commit_leaves_a_key_held(void **state)
{
    struct ctx *x = *state;
    struct prng p = {1};
    unsigned done = 0;

    for (int i = 0; i < 10000; i++) {
        const struct commit_item items[] = {draw_item(x, &p, "k"), draw_item(x, &p, "l")};
        const struct mbytes body = encode(items, 1 + prng_below(&p, 2));
        enum err err;

        if (prng_below(&p, 4) == 0) {
            body.p[prng_below(&p, body.n)] ^= (uint8_t)(1U << prng_below(&p, 8));
        }
        err = commit_body(x, (struct bytes){body.p, body.n});
        assert_true(err == OK || err == ERR_MISMATCH || err == COMMIT_DECLINED);
        done += err == OK;
        for (uint8_t node = 0; node < 3; node++) {
            err = get(x, node, i % 2 == 0 ? "k" : "l");
            assert_true(err == OK || err == ERR_NOT_FOUND);
        }
        cluster_pass(&x->c, 1);
    }
    assert_true(done > 500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_malformed_commit_does_nothing, start, teardown),
        cmocka_unit_test_setup_teardown(test_a_commit_reaches_no_record, start, teardown),
        cmocka_unit_test_setup_teardown(test_a_commit_needs_the_rights_of_all_its_keys, start,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_no_commit_leaves_a_key_held, start, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
