// SPDX-License-Identifier: Apache-2.0
/* WCH-1 to WCH-12 with three real replicas and real clients, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/watch/watch.h"
#include "tests/replica/txn_world.h"
#include "trusted/replica/replica_access.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/key_space.h"

#include <stdio.h>

struct scene {
    struct world *w;
    struct user *watcher, *writer;
};

static struct bytes word(const char *s)
{
    return (struct bytes){(const uint8_t *)s, strlen(s)};
}

static struct replica *replica_of(const struct scene *s, int node)
{
    return s->w->c.nodes[node].replica;
}

static int open_scene(void **state)
{
    struct scene *s = calloc(1, sizeof(*s));

    CHECK(s != NULL);
    s->w = world_open(32 << 20);
    s->watcher = world_user(s->w, NULL);
    s->writer = world_user(s->w, NULL);
    world_pass(s->w, 600); /* until the replicas have a common time */
    *state = s;
    return 0;
}

static int close_scene(void **state)
{
    struct scene *s = *state;

    world_close(s->w);
    free(s);
    return 0;
}

static struct watcher *watch(const struct user *u, struct watch_options o)
{
    struct watcher *w;

    o.timeout_ms = TIMEOUT_MS;
    assert_int_equal(watcher_open(u->core, &o, &w), OK);
    return w;
}

static struct tag put(const struct scene *s, struct bytes key, const char *value)
{
    const struct core_completion done = user_run(
        s->writer, (struct core_request){.op = CLIENT_PUT, .key = key, .value = word(value)});

    assert_int_equal(done.status, OK);
    return done.tag;
}

/* As a write that gets no further than this replica. */
static void store_at(const struct scene *s, int node, struct bytes key, uint64_t ts)
{
    bool was_applied;

    assert_int_equal(store_apply(replica_group_store(replica_of(s, node), 0), key,
                                 (struct tag){.ts = ts, .writer = 1}, false, word("direct"),
                                 &was_applied),
                     OK);
}

static bool take_within(const struct user *u, uint64_t ms, struct watch_event *ret)
{
    for (uint64_t hops = ms * 1000000 / HOP_NS; !watch_take(u->core, ret); hops--) {
        if (hops == 0) {
            return false;
        }
        world_hop(u->world);
    }
    return true;
}

static struct watch_event expect(const struct user *u, enum watch_event_kind kind, enum err status)
{
    struct watch_event e = {0};

    assert_true(take_within(u, 5000, &e));
    assert_int_equal(e.kind, kind);
    assert_int_equal(e.result.status, status);
    return e;
}

static void expect_put(const struct user *u, const char *value)
{
    assert_true(bytes_equal(expect(u, WATCH_CHANGED, OK).result.value, word(value)));
}

static void expect_nothing(const struct user *u)
{
    assert_false(take_within(u, 300, &(struct watch_event){0}));
}

static void a_watch_begins_with_the_present_or_after_a_version(void **state)
{
    const struct scene *s = *state;
    const struct tag first = put(s, word("k"), "1");
    struct watcher *w = watch(s->watcher, (struct watch_options){.key = word("k")});

    expect_put(s->watcher, "1");
    watcher_close(w);
    w = watch(s->watcher,
              (struct watch_options){.key = word("k"), .has_version = true, .version = first});
    expect_nothing(s->watcher);
    (void)put(s, word("k"), "2");
    expect_put(s->watcher, "2");
    expect_nothing(s->watcher);
    watcher_close(w);
    (void)watch(s->watcher,
                (struct watch_options){.key = word("k"), .has_version = true, .version = first});
    expect_put(s->watcher, "2");
}

/* The writer's answer and the notices leave together, so a blocked command wakes at once. */
static void a_change_is_known_within_a_hop_of_its_answer(void **state)
{
    const struct scene *s = *state;
    struct watch_event e;

    (void)watch(s->watcher, (struct watch_options){
                                .key = word("k"), .is_keys_only = true, .has_version = true});
    expect_nothing(s->watcher);
    (void)put(s, word("k"), "1");
    world_hop(s->w);
    assert_true(watch_take(s->watcher->core, &e));
    expect_nothing(s->watcher);
}

static void a_write_at_one_replica_is_completed_before_it_is_reported(void **state)
{
    const struct scene *s = *state;
    struct store_entry held;
    int holders = 0;

    (void)watch(s->watcher, (struct watch_options){
                                .key = word("k"), .is_keys_only = true, .has_version = true});
    expect_nothing(s->watcher);
    store_at(s, 2, word("k"), 5);
    (void)expect(s->watcher, WATCH_CHANGED, OK);
    for (int node = 0; node < CLUSTER_NODES; node++) {
        holders += store_find(replica_group_store(replica_of(s, node), 0), word("k"), &held) == OK;
    }
    assert_true(holders >= 2);
}

/* A read-modify-write below level 1 creates a key with such a tag. */
static void a_version_without_a_writer_is_a_version(void **state)
{
    const struct scene *s = *state;
    bool was_applied;

    (void)watch(s->watcher, (struct watch_options){.key = word("k"), .has_version = true});
    for (uint32_t rmwc = 1; rmwc <= 2; rmwc++) {
        assert_int_equal(store_apply(replica_group_store(replica_of(s, 0), 0), word("k"),
                                     (struct tag){.rmwc = rmwc}, false, word("v"), &was_applied),
                         OK);
        assert_int_equal(expect(s->watcher, WATCH_CHANGED, OK).result.tag.rmwc, rmwc);
    }
}

static void a_key_that_came_and_went_is_reported(void **state)
{
    const struct scene *s = *state;

    (void)watch(s->watcher, (struct watch_options){.key = word("k")});
    (void)expect(s->watcher, WATCH_CHANGED, ERR_NOT_FOUND);
    (void)user_run(s->writer, (struct core_request){.op = CLIENT_DELETE, .key = word("k")});
    (void)expect(s->watcher, WATCH_CHANGED, ERR_NOT_FOUND);
    expect_nothing(s->watcher);
}

static void absence_after_a_collection_is_reported(void **state)
{
    const struct scene *s = *state;
    const struct tag deleted = {.ts = 6, .writer = 1};
    bool was_done;

    (void)watch(s->watcher, (struct watch_options){.key = word("k"), .has_version = true});
    expect_nothing(s->watcher);
    for (int node = 0; node < CLUSTER_NODES; node++) {
        struct store *store = replica_group_store(replica_of(s, node), 0);

        store_at(s, node, word("k"), 5);
        assert_int_equal(store_apply(store, word("k"), deleted, true, word(""), &was_done), OK);
        assert_int_equal(store_remove(store, word("k"), deleted, &was_done), OK);
    }
    (void)expect(s->watcher, WATCH_CHANGED, ERR_NOT_FOUND);
}

static void the_commit_of_a_dead_client_is_reported(void **state)
{
    const struct scene *s = *state;
    struct txn *t = user_begin(s->writer, NULL);

    (void)watch(s->watcher, (struct watch_options){.key = word("a"), .has_version = true});
    expect_nothing(s->watcher);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = word("a"), .value = word("1")}), OK);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = word("b"), .value = word("2")}), OK);
    assert_int_equal(txn_commit(t, s->w->c.now_ns, 0), OK);
    assert_int_equal(user_await(s->writer).status, OK);
    s->writer->is_frozen = true;
    expect_put(s->watcher, "1");
    txn_free(t);
}

static void a_watcher_lets_a_slow_transaction_commit(void **state)
{
    const struct scene *s = *state;
    struct txn *t = user_begin(s->writer, NULL);
    struct store_entry held;

    (void)watch(s->watcher, (struct watch_options){.key = word("a"), .has_version = true});
    expect_nothing(s->watcher);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = word("a"), .value = word("1")}), OK);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = word("b"), .value = word("2")}), OK);
    assert_int_equal(txn_commit(t, s->w->c.now_ns, 0), OK);
    while (store_find(replica_group_store(replica_of(s, 0), 0), word("a"), &held) != OK) {
        world_hop(s->w);
    }
    s->writer->is_frozen = true;
    world_pass(s->w, 1500);
    s->writer->is_frozen = false;
    assert_int_equal(user_await(s->writer).status, OK);
    expect_put(s->watcher, "1");
    txn_free(t);
}

static void idle_watches_cost_a_heartbeat_and_closed_ones_nothing(void **state)
{
    enum { N = 10000, SECONDS = 3 };
    static struct watcher *watchers[N];
    const struct scene *s = *state;
    const struct rpc_counters *rpc = core_rpc_counters(s->watcher->core);
    uint64_t before;
    char key[16];

    for (int i = 0; i < N; i++) {
        (void)snprintf(key, sizeof(key), "key:%d", i);
        watchers[i] =
            watch(s->watcher, (struct watch_options){.key = word(key), .has_version = true});
    }
    expect_nothing(s->watcher);
    assert_int_equal(replica_of(s, 0)->watches.n, N);
    before = rpc->requests_out;
    world_pass(s->w, SECONDS * UINT64_C(1000));
    assert_in_range(rpc->requests_out - before, 1, (SECONDS + 1) * CLUSTER_NODES);
    (void)put(s, word("key:9999"), "last");
    expect_put(s->watcher, "last");
    for (int i = 0; i < N; i++) {
        watcher_close(watchers[i]);
    }
    world_pass(s->w, 100);
    assert_int_equal(replica_of(s, 0)->watches.bytes, 0);
    before = rpc->requests_out;
    world_pass(s->w, 1100);
    assert_int_equal(rpc->requests_out, before);
}

static void one_client_cannot_take_all_room(void **state)
{
    const struct scene *s = *state;
    static const uint8_t key[KEY_MAX];

    for (int i = 0; i < 4000; i++) {
        (void)watch(s->watcher,
                    (struct watch_options){.key = {key, sizeof(key)}, .has_version = true});
    }
    (void)expect(s->watcher, WATCH_ENDED, ERR_ENCLAVE_MEMORY);
    world_pass(s->w, 300);
    assert_true(replica_of(s, 0)->watches.bytes <= heap_limit(replica_of(s, 0)->heap) / 16);
    (void)watch(s->writer, (struct watch_options){.key = word("k")});
    (void)expect(s->writer, WATCH_CHANGED, ERR_NOT_FOUND);
}

static void a_prefix_names_its_own_keys(void **state)
{
    const struct scene *s = *state;
    uint8_t bytes[2][32];
    const struct bytes other_database = key_space_join(3, word("k"), bytes[0]);

    (void)watch(s->watcher, (struct watch_options){.is_prefix = true});
    (void)expect(s->watcher, WATCH_RESCAN, OK);
    (void)watch(s->watcher, (struct watch_options){.key = key_space_join(3, word(""), bytes[1]),
                                                   .is_prefix = true,
                                                   .user = 3});
    (void)expect(s->watcher, WATCH_RESCAN, OK);
    (void)put(s, other_database, "v");
    assert_int_equal(expect(s->watcher, WATCH_CHANGED, OK).user, 3);
    (void)put(s, word("k"), "v");
    assert_int_equal(expect(s->watcher, WATCH_CHANGED, OK).user, 0);
    expect_nothing(s->watcher);
}

static void a_client_that_falls_behind_is_told_to_scan(void **state)
{
    const struct scene *s = *state;
    char key[16];

    (void)watch(s->watcher, (struct watch_options){.key = word("p"), .is_prefix = true});
    (void)expect(s->watcher, WATCH_RESCAN, OK);
    for (int i = 0; i < 20000; i++) {
        (void)snprintf(key, sizeof(key), "p%d", i);
        store_at(s, 0, word(key), 5);
        assert_true(replica_of(s, 0)->watches.change_bytes <=
                    heap_limit(replica_of(s, 0)->heap) / 64);
    }
    (void)expect(s->watcher, WATCH_RESCAN, OK);
    (void)put(s, word("p"), "after");
    expect_put(s->watcher, "after");
}

static void without_a_majority_a_watch_says_so_and_resumes(void **state)
{
    const struct scene *s = *state;

    (void)put(s, word("k"), "1");
    (void)watch(s->watcher, (struct watch_options){.key = word("k")});
    (void)watch(s->writer, (struct watch_options){.key = word("k"), .is_prefix = true});
    expect_put(s->watcher, "1");
    (void)expect(s->writer, WATCH_RESCAN, OK);
    s->w->c.nodes[0].dead = true;
    assert_false(take_within(s->watcher, 5000, &(struct watch_event){0}));
    assert_false(watch_has_event(s->writer->core));
    s->w->c.nodes[1].dead = true;
    (void)expect(s->watcher, WATCH_INTERRUPTED, ERR_UNAVAILABLE);
    (void)expect(s->writer, WATCH_INTERRUPTED, ERR_UNAVAILABLE);
    s->w->c.nodes[0].dead = false;
    expect_put(s->watcher, "1");
    (void)expect(s->writer, WATCH_RESCAN, OK);
}

static void rights_apply_also_when_they_change(void **state)
{
    const struct scene *s = *state;
    const struct user *u = world_user(s->w, "read:a");
    struct access narrower = {0};

    (void)watch(u, (struct watch_options){.key = word("b")});
    (void)expect(u, WATCH_ENDED, ERR_POLICY);
    (void)watch(u, (struct watch_options){.key = word("a"), .is_prefix = true});
    (void)expect(u, WATCH_ENDED, ERR_POLICY);
    for (uint64_t i = 0; i < 2; i++) {
        (void)watch(u, (struct watch_options){.key = word(i == 0 ? "ab" : "ac"),
                                              .is_keys_only = true,
                                              .has_version = true,
                                              .user = i});
    }
    expect_nothing(u);
    assert_int_equal(access_add(&narrower, "read:ac"), OK);
    for (uint8_t node = 0; node < (uint8_t)CLUSTER_NODES; node++) {
        const uint32_t index = cluster_params(node, CLUSTER_NODES + 2, 1, 1).index;

        assert_int_equal(replica_session_set_rules(replica_of(s, node), index, &narrower), OK);
    }
    (void)put(s, word("ab"), "secret");
    assert_int_equal(expect(u, WATCH_ENDED, ERR_POLICY).user, 0);
    (void)put(s, word("ac"), "v");
    assert_int_equal(expect(u, WATCH_CHANGED, OK).user, 1);
    expect_nothing(u);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_scene, close_scene)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_watch_begins_with_the_present_or_after_a_version),
        TEST(a_change_is_known_within_a_hop_of_its_answer),
        TEST(a_write_at_one_replica_is_completed_before_it_is_reported),
        TEST(a_version_without_a_writer_is_a_version),
        TEST(a_key_that_came_and_went_is_reported),
        TEST(absence_after_a_collection_is_reported),
        TEST(the_commit_of_a_dead_client_is_reported),
        TEST(a_watcher_lets_a_slow_transaction_commit),
        TEST(idle_watches_cost_a_heartbeat_and_closed_ones_nothing),
        TEST(one_client_cannot_take_all_room),
        TEST(a_prefix_names_its_own_keys),
        TEST(a_client_that_falls_behind_is_told_to_scan),
        TEST(without_a_majority_a_watch_says_so_and_resumes),
        TEST(rights_apply_also_when_they_change),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
