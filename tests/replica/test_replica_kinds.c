// SPDX-License-Identifier: Apache-2.0
/* Kinds and key spaces between a client's core and three replicas (KND). */
#include "tests/replica/txn_world.h"
#include "trusted/wire/key_space.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define assert_text(value, s) assert_true(bytes_equal(value, text(s)))

enum { HASH = 4, LIST = 1, NAMES_MAX = 256 };

static struct world *w;
static struct user *user;

static int set_up(void **state)
{
    (void)state;
    w = world_open(64 << 20);
    user = world_user(w, NULL);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    world_close(w);
    return 0;
}

/* Good until the next call. */
static struct bytes in_space(unsigned space, const char *key)
{
    static uint8_t stored[KEY_MAX];

    return key_space_join(space, text(key), stored);
}

static void put(struct bytes key, uint8_t kind, uint64_t ttl_ms)
{
    const struct core_request q = {.op = CLIENT_PUT,
                                   .key = key,
                                   .value = text("12"),
                                   .terms = {.ttl_ms = ttl_ms, .kind = kind}};

    assert_int_equal(user_run(user, q).status, OK);
}

static struct core_completion get(struct user *u, struct bytes key, uint8_t flags)
{
    return user_run(u, (struct core_request){.op = CLIENT_GET, .key = key, .terms.flags = flags});
}

static struct core_completion rmw(struct user *u, enum client_rmw kind, struct client_terms terms)
{
    return user_run(
        u, (struct core_request){.op = CLIENT_RMW, .rmw = kind, .key = text("k"), .terms = terms});
}

/* KND-2. RETURN_TTL takes a get to a coordinator; without it, it is a quorum read. */
static void only_who_asks_sees_the_bytes(void **state)
{
    (void)state;
    put(text("k"), HASH, 60000);
    for (unsigned flag = 0; flag <= CLIENT_RETURN_TTL; flag += CLIENT_RETURN_TTL) {
        const uint8_t ttl = (uint8_t)flag;
        struct core_completion done = get(user, text("k"), ttl);

        assert_true(done.status == ERR_WRONG_KIND && done.kind == HASH && done.value.p == NULL);
        done = get(user, text("k"), ttl | CLIENT_NO_VALUE);
        assert_true(done.status == OK && done.kind == HASH && done.value.p == NULL);
        done = get(user, text("k"), ttl | CLIENT_ANY_KIND);
        assert_true(done.kind == HASH && (done.ttl_ms != 0) == (ttl != 0));
        assert_text(done.value, "12");
    }
}

/* KND-1, KND-2 */
static void read_modify_writes_leave_an_object_alone(void **state)
{
    static const struct client_terms absent = {.when = CLIENT_IF_ABSENT};
    struct core_completion done;

    (void)state;
    put(text("k"), HASH, 0);
    for (enum client_rmw kind = CLIENT_RMW_CAS; kind <= CLIENT_RMW_DELETE_IF; kind++) {
        assert_int_equal(rmw(user, kind, (struct client_terms){0}).status, ERR_WRONG_KIND);
    }
    done = rmw(user, CLIENT_RMW_DELETE, (struct client_terms){.flags = CLIENT_RETURN_OLD});
    assert_true(done.status == ERR_WRONG_KIND && done.kind == HASH);
    done = rmw(user, CLIENT_RMW_SET, absent);
    assert_true(done.status == ERR_MISMATCH && done.kind == HASH && done.value.p == NULL);
    assert_int_equal(rmw(user, CLIENT_RMW_EXPIRE, (struct client_terms){.ttl_ms = 20}).status, OK);
    done = rmw(user, CLIENT_RMW_SET,
               (struct client_terms){.flags = CLIENT_RETURN_OLD | CLIENT_ANY_KIND | CLIENT_KEEP_TTL,
                                     .kind = LIST});
    assert_true(done.status == OK && done.kind == HASH);
    assert_text(done.value, "12");
    assert_int_equal(get(user, text("k"), 0).kind, LIST);
    world_pass(w, 30);
    done = rmw(user, CLIENT_RMW_INCR, (struct client_terms){0});
    assert_text(done.value, "0");
    assert_int_equal(get(user, text("k"), 0).status, OK);
}

/* The keys that a scan lists, without their heads and with their kinds, or what it ends with. */
static const char *scan(struct user *u, struct scan_ask m)
{
    static char names[NAMES_MAX];
    uint8_t body[SCAN_ASK_MAX], next[BOUND_MAX];
    struct scan_page page = {.more = true};
    size_t n = 0;

    m.keys_max = 2;
    m.bytes_max = BATCH_BYTES;
    for (names[0] = '\0'; page.more;) {
        const size_t len = scan_ask_encode(&m, false, (struct mbytes){body, sizeof(body)});
        const struct core_completion done =
            user_run(u, (struct core_request){.op = CLIENT_SCAN, .value = {body, len}});
        struct batch_item i;

        if (done.status != OK) {
            return err_name(done.status);
        }
        assert_int_equal(scan_page_decode(done.value, false, &page), OK);
        while (batch_list_next(&page.list, &i)) {
            i.key = key_space_user_key(i.key);
            n += (size_t)snprintf(names + n, sizeof(names) - n, "%.*s%u ", (int)i.key.n, i.key.p,
                                  i.kind);
        }
        assert_true(m.spaces || key_space_of(page.next) == 0 ||
                    bytes_equal(page.next, key_spaces_begin()));
        bytes_copy(next, page.next);
        *(m.down ? &m.high : &m.low) = (struct bytes){next, page.next.n};
    }
    return names;
}

/* KND-4, KND-5 */
static void scans_of_database_0_pass_over_the_spaces(void **state)
{
    (void)state;
    put(text("a"), 0, 0);
    put(text("b"), HASH, 0);
    put(text("\xff\xff\xff"), 0, 0);
    for (unsigned db = 1; db <= 5; db++) {
        put(in_space(db, "c"), LIST, 0);
    }
    assert_string_equal(scan(user, (struct scan_ask){0}), "a0 b4 \xff\xff\xff"
                                                          "0 ");
    assert_string_equal(scan(user, (struct scan_ask){.down = true, .values = true}), "\xff\xff\xff"
                                                                                     "0 b4 a0 ");
    assert_string_equal(scan(user, (struct scan_ask){.high = in_space(4, "")}), "a0 b4 ");
    assert_string_equal(scan(user, (struct scan_ask){.spaces = true, .low = in_space(4, "")}),
                        "c1 c1 \xff\xff\xff"
                        "0 ");
}

/* KND-6 */
static void rights_follow_the_owner(void **state)
{
    struct user *u = world_user(w, "read,write,scan:ab");
    struct user *monitor = world_user(w, "scan,status:");
    uint8_t low[KEY_MAX], high[KEY_MAX];
    struct scan_ask pages = {.spaces = true,
                             .low = key_space_join(KEY_SPACE_PAGES, text("ab"), low),
                             .high = key_space_join(KEY_SPACE_PAGES, text("ac"), high)};

    (void)state;
    put(in_space(KEY_SPACE_PAGES, "abc0123456789abcdef"), 0, 0);
    put(in_space(KEY_SPACE_PAGES, "ab123456789abcdef"), 0, 0); /* of the key "a" */
    assert_int_equal(get(u, in_space(KEY_SPACE_PAGES, "abc0123456789abcdef"), 0).status, OK);
    assert_int_equal(get(u, in_space(KEY_SPACE_PAGES, "ab123456789abcdef"), 0).status, ERR_POLICY);
    assert_int_equal(get(u, in_space(3, "ab"), 0).status, ERR_NOT_FOUND);
    assert_int_equal(get(u, in_space(3, "b"), 0).status, ERR_POLICY);
    assert_int_equal(get(u, in_space(KEY_SPACE_SYSTEM, "x"), 0).status, ERR_NOT_FOUND);
    assert_int_equal(get(monitor, in_space(KEY_SPACE_SYSTEM, "x"), 0).status, ERR_POLICY);
    assert_int_equal(user_run(u, (struct core_request){.op = CLIENT_PUT,
                                                       .key = in_space(KEY_SPACE_SYSTEM, "ab")})
                         .status,
                     ERR_POLICY);
    assert_string_equal(scan(u, pages), "abc0 ");
    assert_string_equal(scan(user, pages), "a0 abc0 ");
    pages.high = key_space_join(KEY_SPACE_PAGES + 1, text("ac"), high);
    assert_string_equal(scan(u, pages), "POLICY");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_who_asks_sees_the_bytes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(read_modify_writes_leave_an_object_alone, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(scans_of_database_0_pass_over_the_spaces, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(rights_follow_the_owner, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
