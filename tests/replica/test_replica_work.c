// SPDX-License-Identifier: Apache-2.0
/* How often the replicas search and decrypt for one operation of a client (STORE-41, STORE-40). */
#include "tests/replica/txn_world.h"
#include "trusted/store/store.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { HASH = 4, SHORT = 600, LONG = 4000, HOUR_MS = 3600000 };

static struct world *w;
static struct user *client;
static uint8_t value[LONG];
static struct store_work seen;

/* What all replicas have done since the last call. */
static struct store_work work(void)
{
    const struct store_work before = seen;

    world_pass(w, 2); /* The third replica gets its writes later. */
    seen = (struct store_work){0};
    for (size_t i = 0; i < CLUSTER_NODES; i++) {
        const struct store_work one = store_work(replica_store(w->c.nodes[i].replica));

        seen.searches += one.searches;
        seen.chunks_opened += one.chunks_opened;
        seen.heads_opened += one.heads_opened;
    }
    return (struct store_work){seen.searches - before.searches,
                               seen.chunks_opened - before.chunks_opened,
                               seen.heads_opened - before.heads_opened};
}

static void put(const char *key, size_t n, uint8_t kind, uint64_t ttl_ms)
{
    const struct core_request q = {.op = CLIENT_PUT,
                                   .key = text(key),
                                   .value = {value, n},
                                   .terms = {.ttl_ms = ttl_ms, .kind = kind}};

    assert_int_equal(user_run(client, q).status, OK);
}

/* Makes the replicas forget the key that they have used last, and begins to count. */
static void begin(void)
{
    put("other", SHORT, 0, 0);
    (void)work();
}

static struct core_completion get(uint8_t flags)
{
    const struct core_completion done = user_run(
        client, (struct core_request){
                    .op = CLIENT_GET, .key = text("k"), .terms.flags = CLIENT_ANY_KIND | flags});

    assert_int_equal(done.status, OK);
    return done;
}

static int set_up(void **state)
{
    (void)state;
    w = world_open(64 << 20);
    client = world_user(w, NULL);
    seen = (struct store_work){0};
    world_pass(w, 20);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    world_close(w);
    return 0;
}

static void showing_a_version_opens_no_value(void **state)
{
    struct store_work did;

    (void)state;
    put("k", SHORT, HASH, 0);
    begin();
    assert_int_equal(get(CLIENT_NO_VALUE).kind, HASH);
    did = work();
    assert_int_equal(did.searches, 2);
    assert_int_equal(did.chunks_opened + did.heads_opened, 0);

    put("k", LONG, 0, HOUR_MS);
    begin();
    assert_int_equal(get(CLIENT_RETURN_TTL).value.n, LONG);
    did = work();
    assert_int_equal(did.searches, 2);
    assert_int_equal(did.chunks_opened, 1); /* at the replica that sends it */
    assert_int_equal(did.heads_opened, 1);
}

static void a_root_that_the_client_has_cached_is_not_opened(void **state)
{
    (void)state;
    for (uint64_t ttl_ms = 0; ttl_ms <= HOUR_MS; ttl_ms += HOUR_MS) {
        struct store_work did;

        put("k", LONG, HASH, ttl_ms);
        (void)get(0);
        begin();
        assert_true(bytes_equal(get(0).value, (struct bytes){value, LONG}));
        did = work();
        assert_int_equal(did.searches, 2);
        assert_int_equal(did.chunks_opened, 0);
    }
}

/* Four messages name the key: the request, the proposal, its answer, and the third replica's. */
static void a_conditional_write_searches_and_opens_once_for_each_message(void **state)
{
    static uint8_t request[TAG_WIRE_LEN + SHORT];
    struct store_work did;

    (void)state;
    put("k", SHORT, HASH, HOUR_MS);
    put_tag(&(struct writer){.to = {request, TAG_WIRE_LEN}}, get(0).tag);
    request[sizeof(request) - 1] = 1;
    begin();
    assert_int_equal(
        user_run(client, (struct core_request){.op = CLIENT_RMW,
                                               .rmw = CLIENT_RMW_SET,
                                               .key = text("k"),
                                               .value = {request, sizeof(request)},
                                               .expect_len = TAG_WIRE_LEN,
                                               .terms = {.when = CLIENT_IF_VERSION,
                                                         .flags = CLIENT_KEEP_TTL | CLIENT_ANY_KIND,
                                                         .kind = HASH}})
            .status,
        OK);
    did = work();
    assert_in_range(did.searches, 3, 4);
    assert_in_range(did.chunks_opened + did.heads_opened, 3, 4);
}

/* Home and partner check the key, and apply it in a second message. The third replica has one. */
static void a_staged_commit_searches_and_opens_once_for_each_message(void **state)
{
    const struct txn_write change = {
        .key = text("k"), .value = {value, SHORT - 1}, .kind = HASH, .keeps_ttl = true};
    struct txn *t;
    struct store_work did;

    (void)state;
    put("k", SHORT, HASH, HOUR_MS);
    t = user_begin(client, NULL);
    assert_int_equal(txn_get_any_kind(t, change.key, false, 0), OK);
    assert_int_equal(user_await(client).status, OK);
    assert_int_equal(txn_write(t, &change), OK);
    begin();
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    assert_int_equal(user_await(client).status, OK);
    did = work();
    assert_in_range(did.searches, 3, 5);
    assert_in_range(did.chunks_opened + did.heads_opened, 3, 5);
    txn_free(t);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(showing_a_version_opens_no_value),
        CASE(a_root_that_the_client_has_cached_is_not_opened),
        CASE(a_conditional_write_searches_and_opens_once_for_each_message),
        CASE(a_staged_commit_searches_and_opens_once_for_each_message),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
