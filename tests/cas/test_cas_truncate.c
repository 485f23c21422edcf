// SPDX-License-Identifier: Apache-2.0
/* The audit log and the history of the CAS stay bounded, and rollbacks still show. CAS-90 */
#include "os/json_field.h"
#include "tests/cas/acl_world.h"
#include "tests/cas/store_place.h"
#include "trusted/cas/cas_internal.h"

#include <stdlib.h>
#include <sys/stat.h>

enum { ENTRIES_AT_ONCE = 70, PAGE = 1000 };

static struct cas_world w;
static struct process nodes[WORLD_NODES];

struct mark {
    uint64_t version;
    uint8_t bytes[CAS_MARK_LEN];
};

static struct mark mark_of(const struct cas_store *s)
{
    struct mark m = {.version = cas_store_version(s)};

    cas_store_mark(s, m.bytes);
    return m;
}

static void start_at(uint32_t level)
{
    world_start_at(&w, level);
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        nodes[i] = world_join_well(&w, i + 1);
        process_use_certificate(&nodes[i], &w);
    }
}

static int end(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        process_end(&nodes[i]);
    }
    world_end(&w);
    return 0;
}

static void commit(unsigned commits, unsigned entries)
{
    for (unsigned i = 0; i < commits; i++) {
        struct cas_batch b;

        cas_batch_start(w.cas, &b);
        for (unsigned k = 0; k < entries; k++) {
            cas_batch_audit(&b, w.now_s, "renew", "client 'web'", "key a follows b");
        }
        assert_int_equal(cas_batch_commit(w.cas, &b, &(struct explain){{0}}), OK);
    }
}

static void show(const struct process *node, struct mark m)
{
    char query[32 + 2 * CAS_MARK_LEN], hex[2 * CAS_MARK_LEN + 1];

    (void)hex_encode(m.bytes, sizeof(m.bytes), hex);
    (void)snprintf(query, sizeof(query), "seen=%llu&mark=%s", (unsigned long long)m.version, hex);
    w.query = query;
    world_ask(&w, node, "GET", "/v1/config", NULL);
    w.query = NULL;
}

static void follow(uint32_t nodes_n)
{
    for (uint32_t i = 0; i < nodes_n; i++) {
        show(&nodes[i], mark_of(w.store));
        world_expect(&w, "OK", "");
    }
}

static uint64_t first_entry(const char *query)
{
    w.query = query;
    owner_asks(&w, "GET", "/v1/audit", NULL);
    w.query = NULL;
    world_expect(&w, "OK", "");
    assert_int_equal(json_array_size(json_object_get(w.answer, "log")), PAGE);
    return field_unsigned(json_array_get(json_object_get(w.answer, "log"), 0), "seq");
}

static uint64_t file_bytes(void)
{
    struct stat file;

    assert_int_equal(stat(w.path, &file), 0);
    return (uint64_t)file.st_size;
}

static void test_the_history_stops_growing(void **state)
{
    struct mark old;
    uint64_t bytes = 0;

    (void)state;
    start_at(LEVEL_NEWEST);
    old = mark_of(w.store);
    for (unsigned i = 0; i < 12; i++) {
        bytes = i == 6 ? file_bytes() : bytes;
        follow(WORLD_NODES);
        commit(CAS_NAMES_KEPT / 4, 0);
    }
    assert_in_range(file_bytes(), 1, bytes + bytes / 8);
    world_restart(&w);
    show(&nodes[0], old); /* as a machine does that was off all the time */
    world_expect(&w, "OK", "");
}

/* The host sets state and anchor back, and keeps one member away while it makes the state grow. */
static void test_a_member_that_was_kept_away_shows_the_rollback(void **state)
{
    char path[sizeof(w.path) + 8], anchor[sizeof(w.anchor) + 8];
    struct mark lost;

    (void)state;
    start_at(LEVEL_NEWEST);
    (void)snprintf(path, sizeof(path), "%s.old", w.path);
    (void)snprintf(anchor, sizeof(anchor), "%s.old", w.anchor);
    copy_file(w.path, path);
    copy_file(w.anchor, anchor);
    commit(1, 1);
    lost = mark_of(w.store);
    assert_int_equal(rename(path, w.path), 0);
    assert_int_equal(rename(anchor, w.anchor), 0);
    world_restart(&w);
    for (unsigned i = 0; i < 5; i++) {
        commit(CAS_NAMES_KEPT / 4, 0);
        follow(WORLD_NODES - 1);
    }
    show(&nodes[WORLD_NODES - 1], lost);
    world_expect(&w, "ROLLED_BACK", "another way");
}

static void test_the_log_keeps_its_newest_entries(void **state)
{
    uint64_t entries;

    (void)state;
    start_at(LEVEL_NEWEST);
    commit((CAS_ENTRIES_KEPT + 5 * PAGE) / ENTRIES_AT_ONCE, ENTRIES_AT_ONCE);
    entries = w.cas->audit_n;
    world_restart(&w);
    commit(1, 1);
    assert_int_equal(first_entry(NULL), entries + 2 - CAS_ENTRIES_KEPT);
    assert_int_equal(field_unsigned(w.answer, "entries"), entries + 1);
    assert_int_equal(first_entry("from=100000"), 100000);
}

static void copy_to(struct cas_store *from, struct cas_store *to)
{
    const struct mark m = mark_of(to);
    struct mbytes copy;

    assert_int_equal(cas_store_export(from, m.version, m.bytes, &copy), OK);
    assert_int_equal(cas_store_import(to, (struct bytes){copy.p, copy.n}, &(struct explain){{0}}),
                     OK);
    free(copy.p);
}

/* QRM-7. A follower that leads later goes on from where its leader has left the history. */
static void test_members_take_turns(void **state)
{
    struct place p[2];
    struct cas_store *s[2];

    (void)state;
    make_two(&p[0]);
    place_make(&p[1]);
    s[0] = open_well(&p[0]);
    assert_int_equal(open_at(&p[1], true, &s[1], &(struct explain){{0}}), OK);
    copy_to(s[0], s[1]);
    for (unsigned turn = 0; turn < 8; turn++) {
        struct cas_store *leader = s[turn % 2];

        /* In the last turns the follower is so far behind that it gets the whole state. */
        for (unsigned i = 0; i < 300U >> (7 - turn); i++) {
            cas_store_truncate(leader, cas_store_version(leader) - 3, 0);
            put(leader, "c", "more");
        }
        copy_to(leader, s[1 - turn % 2]);
    }
    for (unsigned i = 0; i < 2; i++) {
        cas_store_close(s[i]);
        expect_rows(&p[i], "a=three b=two c=more ");
        place_remove(&p[i]);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_the_history_stops_growing, end),
        cmocka_unit_test_teardown(test_a_member_that_was_kept_away_shows_the_rollback, end),
        cmocka_unit_test(test_members_take_turns),
    };
    const struct CMUnitTest slow[] = {
        cmocka_unit_test_teardown(test_the_log_keeps_its_newest_entries, end),
    };

    (void)argv;
    return argc > 1 ? cmocka_run_group_tests(slow, NULL, NULL)
                    : cmocka_run_group_tests(tests, NULL, NULL);
}
