// SPDX-License-Identifier: Apache-2.0
/* Objects with pages in the gateway's engine (OBJ-4, OBJ-5, OBJ-6). */
#include "gateway/engine/pages/pages.h"
#include "tests/gateway/talk.h"
#include "trusted/wire/page_keys.h"

#include <stdcountof.h>

enum { SWEEP_MS = 1000 };

static int set_up_pages(void **state)
{
    (void)state;
    rig = rig_new_with(1 << 14, 1000);
    rig->engine.page_bytes = OBJECT_PAGE_BYTES_MIN;
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    return 0;
}

static bool is_page(const struct rig_key *k)
{
    return k->cell.exists && key_space_of(buffer_bytes(&k->name)) >= KEY_SPACE_PAGES;
}

static size_t pages(void)
{
    size_t n = 0;

    for (size_t i = 0; i < rig->keys_n; i++) {
        n += is_page(&rig->keys[i]);
    }
    return n;
}

static void push(const char *key, unsigned number)
{
    char text[64];

    (void)snprintf(text, sizeof(text), "rpush %s element%03u", key, number);
    say(me, text);
    assert_int_equal(heard(me)[0], ':');
}

static void fill(const char *key, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        push(key, i);
    }
}

static void sweep(unsigned passes)
{
    rig->engine.sweep_ms = SWEEP_MS;
    engine_wake_at(&rig->engine, rig->engine.now_ms);
    for (unsigned i = 0; i < 20 * passes; i++) {
        rig_pass_time(rig, SWEEP_MS / 10);
        rig_answer_all(rig);
    }
    rig->engine.sweep_ms = 0;
}

static void empty_cache(void)
{
    pages_fini(&rig->engine);
    rig->engine.secret[0]++; /* Ids and serial numbers begin again. */
}

TEST(most_pushes_write_the_root_alone)
{
    unsigned with_pages_n = 0;

    rig->engine.page_bytes = 240;
    for (unsigned i = 0; i < 500; i++) {
        const uint64_t writes_before = rig->writes;

        push("list", i);
        with_pages_n += rig->writes - writes_before > 1;
    }
    assert_in_range(with_pages_n, 1, 500 / 15);
    empty_cache();
    TALK(me, "lindex list 250;llen list", "$10 element250 :500");
    assert_in_range(rig->engine.counters.pages_read, 2, 7);
    TALK(me, "lindex list 251", "$10 element251");
    assert_in_range(rig->engine.counters.pages_read, 2, 8);
}

TEST(replaced_pages_go_with_their_root)
{
    size_t before;

    fill("list", 200);
    for (unsigned i = 0; i < 30; i++) {
        TALK(me, "linsert list before element100 x;lrem list 1 x;lset list 7 element007",
             ":201 :1 +OK");
    }
    before = pages();
    TALK(me, "copy list twin", ":1"); /* It puts the pages that the root reaches. */
    assert_int_equal(pages(), 2 * before);
    TALK(me, "ltrim list 0 1;ltrim twin -1 -1;lrange twin 0 -1", "+OK +OK *1 $10 element199");
    assert_in_range(pages(), 0, 2);
}

TEST(an_object_moves_with_its_pages)
{
    size_t before;

    fill("a", 100);
    before = pages();
    TALK(me, "rename a b;move b 3;select 3;copy b c;lpop c", "+OK :1 +OK :1 $10 element000");
    TALK(me, "multi;rpush c last;rename c d;rename d c;copy c e;lset e 50 new;exec",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED *5 :100 +OK +OK :1 +OK");
    sweep(3);
    assert_in_range(pages(), 3 * before - 10, 3 * before + 20);
    empty_cache();
    TALK(me, "lindex b 0;lindex c 50;lindex e 50;lindex e 49;lindex e -1",
         "$10 element000 $10 element051 $3 new $10 element050 $4 last");
}

TEST(objects_change_databases_with_their_pages)
{
    size_t before;

    fill("both", 100);
    fill("alone", 60);
    TALK(me, "expire both 100;select 1", ":1 +OK");
    fill("both", 80);
    before = pages();
    TALK(me, "multi;rpush small x;lpop both;swapdb 0 1;exec",
         "+OK +QUEUED +QUEUED +QUEUED *3 :1 $10 element000 +OK");
    sweep(3);
    assert_in_range(pages(), before / 2, before + 10);
    empty_cache();
    TALK(me, "lpos both element099;persist both;lpos alone element059;exists small",
         ":99 :1 :59 :0");
    TALK(me, "select 0;lpos both element079;ttl both;exists alone;lpop small",
         "+OK :78 :-1 :0 $1 x");
}

TEST(the_sweep_frees_what_is_gone_and_nothing_else)
{
    size_t kept;

    fill("kept", 100);
    fill("again", 100);
    kept = pages();
    for (unsigned i = 0; i < 12; i++) {
        char text[64];

        (void)snprintf(text, sizeof(text), "copy kept k%u;del k%u", i, i);
        TALK(me, text, ":1 :1");
    }
    TALK(me, "copy kept string;del again", ":1 :1");
    rig_put(rig, "string", "of a native client");
    fill("again", 100);
    sweep(3);
    assert_int_equal(pages(), kept);
    empty_cache();
    TALK(me, "lpos kept element099;lpos again element099", ":99 :99");
}

/* OBJ-8. An aborted transaction has left the marker. While the sweep works, the next attempt
 * commits the same object, and a client deletes that. So a page appears behind the sweep. */
TEST(the_sweep_looks_again_after_it_has_deleted_a_marker)
{
    struct rig_key *late = rig->keys;
    uint8_t marker[KEY_MAX];

    fill("list", 50);
    TALK(me, "del list", ":1");
    while (!is_page(late)) {
        late++;
    }
    rig_put_bytes(rig,
                  owned_key(KEY_SPACE_MARKERS, word_of("list"),
                            owned_key_id(buffer_bytes(&late->name)), 1 << MARKER_NONCE_BITS,
                            marker),
                  "");
    late->cell.exists = false;
    rig->engine.skips_scrub = true;
    rig->engine.sweep_ms = SWEEP_MS;
    engine_wake_at(&rig->engine, rig->engine.now_ms);
    while (pages() > 1) { /* until only the marker is left */
        if (rig_asks(rig) > 0) {
            rig_answer(rig, AVO_OK);
        } else {
            rig_pass_time(rig, SWEEP_MS / 10);
        }
    }
    late->cell.exists = true;
    sweep(3);
    assert_int_equal(pages(), 0);
}

TEST(a_user_with_rules_sweeps_its_own_prefixes)
{
    size_t others;

    fill("theirs", 50);
    others = pages();
    TALK(me, "select 15", "+OK");
    fill("mine:1", 50);
    TALK(me, "flushall", "+OK");
    assert_int_equal(access_add(&rig->user.copied.access, "read:theirs"), OK);
    assert_int_equal(access_add(&rig->user.copied.access, "read,write,scan:mine"), OK);
    sweep(4);
    assert_int_equal(pages(), others);
}

TEST(a_reader_that_misses_a_page_begins_again)
{
    fill("list", 100);
    empty_cache();
    say(me, "lindex list 50");
    rig_answer_round(rig); /* the root */
    for (size_t i = 0; i < rig->keys_n; i++) {
        cell_delete(&rig->keys[i].cell);
    }
    HEARS(me, "$-1");
    assert_int_equal(rig->engine.counters.updates_repeated, 1);
}

static unsigned count_cold_round_trips(const char *command)
{
    unsigned n = 0;

    empty_cache();
    for (say(me, command); buffer_length(&me->output) == 0; n++) {
        rig_answer_round(rig);
    }
    assert_int_equal(heard(me)[0], '*');
    return n;
}

TEST(the_pages_of_many_names_are_fetched_together)
{
    char text[1024];
    int length;

    rig->engine.page_bytes = 256;
    for (unsigned i = 0; i < 2000; i++) {
        (void)snprintf(text, sizeof(text), "zadd board %u m%u", i, i);
        TALK(me, text, ":1");
    }
    length = snprintf(text, sizeof(text), "zmscore board");
    for (unsigned i = 0; i < 90; i++) {
        length += snprintf(text + length, sizeof(text) - (size_t)length, " m%u", 20 * i);
    }
    assert_in_range(count_cold_round_trips(text), 1, 15);
    assert_in_range(count_cold_round_trips("zpopmin board 90"), 1, 45);
}

/* A source is merged with the result, or searched if it is much larger. */
TEST(set_algebra_agrees_for_sources_of_any_size)
{
    static const unsigned steps[] = {2, 3, 700};
    char text[64];

    rig->engine.page_bytes = 256;
    for (size_t k = 0; k < countof(steps); k++) {
        for (unsigned i = 0; i < 1800; i += steps[k]) {
            (void)snprintf(text, sizeof(text), "sadd by%u m%u", steps[k], i);
            TALK(me, text, ":1");
        }
    }
    TALK(me, "sintercard 2 by2 by3;sdiffstore d by2 by3;sunionstore u by3 by2 by700",
         ":300 :600 :1200");
    TALK(me, "sintercard 2 by2 by3 limit 5;sintercard 2 by2 by3 limit 301", ":5 :300");
    TALK(me, "sinter by3 by2 by700;sdiff by700 by3", "*1 $2 m0 *2 $4 m700 $5 m1400");
    TALK(me, "zunionstore z 3 by2 by3 by700;zcount z 2 2;zinterstore i 2 z by3;zcount i 3 +inf",
         ":1200 :301 :600 :300");
}

TEST(damage_is_an_error_of_its_key_alone)
{
    fill("list", 100);
    TALK(me, "rpush small a", ":1");
    empty_cache();
    for (size_t i = 0; i < rig->keys_n; i++) {
        if (is_page(&rig->keys[i])) {
            cell_delete(&rig->keys[i].cell);
        } else if (word_is(buffer_bytes(&rig->keys[i].name), "small")) {
            rig->keys[i].cell.value.end--;
        }
    }
    TALK(me, "set a 1;lindex list 50;llen small;incr a;del list small", "+OK -ERR -ERR :2 :2");
}

TEST(elements_and_keys_may_be_longer_than_a_page)
{
    static char text[2200];

    (void)snprintf(text, sizeof(text), "rpush list %0990d;rpush list %01000d;llen list", 0, 0);
    TALK(me, text, ":1 :2 :2");
    (void)snprintf(text, sizeof(text), "rpush %01000d %0900d", 0, 0);
    TALK(me, text, ":1");
    TALK(me, text, ":2");
}

#define PAGES_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_pages, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAGES_TEST(most_pushes_write_the_root_alone),
        PAGES_TEST(replaced_pages_go_with_their_root),
        PAGES_TEST(an_object_moves_with_its_pages),
        PAGES_TEST(objects_change_databases_with_their_pages),
        PAGES_TEST(the_sweep_frees_what_is_gone_and_nothing_else),
        PAGES_TEST(the_sweep_looks_again_after_it_has_deleted_a_marker),
        PAGES_TEST(a_user_with_rules_sweeps_its_own_prefixes),
        PAGES_TEST(a_reader_that_misses_a_page_begins_again),
        PAGES_TEST(the_pages_of_many_names_are_fetched_together),
        PAGES_TEST(set_algebra_agrees_for_sources_of_any_size),
        PAGES_TEST(damage_is_an_error_of_its_key_alone),
        PAGES_TEST(elements_and_keys_may_be_longer_than_a_page),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
