// SPDX-License-Identifier: Apache-2.0
/* GW-76: a replica finds a note, or says that it may have forgotten one. */
#include "trusted/replica/overwrites/overwrite_table.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { HEAP_BYTES = 4 << 20, DATE_MAX_US = 1000000, REFUSED = 0xff };

static alignas(64) uint8_t region[HEAP_BYTES];
static struct heap *heap;
static struct overwrite_table table;
static struct access rules;

static int set_up(void **state)
{
    (void)state;
    table = (struct overwrite_table){};
    rules = (struct access){};
    return heap_init(region, sizeof(region), &heap) != OK;
}

static struct bytes key_of(const char *name)
{
    return (struct bytes){(const uint8_t *)name, strlen(name)};
}

static enum err serve(const struct writer *body, uint8_t *ret_verdict)
{
    struct writer answer = {.to.n = 1};

    answer.to.p = ret_verdict;
    return overwrite_table_serve(
        &table, heap, &(struct overwrite_request){{body->to.p, body->len}, &rules, DATE_MAX_US},
        &answer);
}

static enum err note(const char *key, uint64_t aspect, uint64_t date_us)
{
    uint8_t body[1 + OVERWRITE_NOTE_LEN];
    struct writer w = {.to = {body, sizeof(body)}};

    put_u8(&w, OVERWRITE_NOTE);
    overwrite_note_put(
        &w, (struct overwrite_note){overwrite_fingerprint(key_of(key), aspect), date_us});
    return serve(&w, &(uint8_t){0});
}

static uint8_t ask(const char *key, uint64_t aspect, uint64_t since_us)
{
    uint8_t body[1 + OVERWRITE_QUESTION_HEAD_LEN + KEY_MAX], verdict = 0;
    struct writer w = {.to = {body, sizeof(body)}};

    put_u8(&w, OVERWRITE_ASK);
    overwrite_question_put(&w, (struct overwrite_question){since_us, aspect, key_of(key)});
    return serve(&w, &verdict) == OK ? verdict : REFUSED;
}

static void only_a_later_note_of_the_same_key_and_aspect_counts(void **state)
{
    (void)state;
    assert_int_equal(ask("k", 0, 0), 0);
    assert_int_equal(note("k", 0, 200), OK);
    assert_int_equal(note("k", 0, 100), OK); /* It has been delayed. */
    assert_int_equal(ask("k", 0, 199), OVERWRITE_FOUND);
    assert_int_equal(ask("k", 0, 200), 0);
    assert_int_equal(ask("k", 1, 0), 0);
    assert_int_equal(ask("other", 0, 0), 0);
}

static void a_full_table_denies_no_note(void **state)
{
    enum { NOTES = 50000 };
    size_t forgotten_n = 0;

    (void)state;
    for (uint64_t i = 1; i <= NOTES; i++) {
        assert_int_equal(note("k", i, i), OK);
    }
    for (uint64_t i = 1; i <= NOTES; i++) {
        assert_int_not_equal(ask("k", i, i - 1), 0);
        forgotten_n += ask("k", i, i - 1) == OVERWRITE_FORGOTTEN;
    }
    assert_in_range(forgotten_n, NOTES / 2, NOTES - 1000);
    assert_int_equal(ask("other", 0, NOTES - 100), 0);
}

static void a_date_in_the_far_future_does_not_last(void **state)
{
    (void)state;
    assert_int_equal(note("k", 0, UINT64_MAX), OK);
    assert_int_equal(ask("k", 0, DATE_MAX_US), 0);
}

static void a_client_learns_only_of_keys_that_it_may_write(void **state)
{
    (void)state;
    assert_int_equal(note("theirs/k", 0, 1), OK);
    assert_int_equal(access_add(&rules, "read:theirs/"), OK);
    assert_int_equal(note("theirs/k", 0, 2), ERR_POLICY);
    assert_int_equal(access_add(&rules, "write:ours/"), OK);
    assert_int_equal(ask("theirs/k", 0, 0), REFUSED);
    assert_int_equal(ask("ours/k", 0, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(only_a_later_note_of_the_same_key_and_aspect_counts, set_up),
        cmocka_unit_test_setup(a_full_table_denies_no_note, set_up),
        cmocka_unit_test_setup(a_date_in_the_far_future_does_not_last, set_up),
        cmocka_unit_test_setup(a_client_learns_only_of_keys_that_it_may_write, set_up),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
