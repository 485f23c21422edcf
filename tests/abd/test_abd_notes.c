// SPDX-License-Identifier: Apache-2.0
/* The table of notes, where a client has given one name to writes of several keys. */
#include "trusted/abd/once/abd_notes.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void each_key_under_one_name_keeps_its_note(void **state)
{
    static _Alignas(64) uint8_t region[1 << 20];
    const struct write_name name = {.lane = 7, .end_ms = 1000, .number = 1};
    const struct bytes keys[] = {{(const uint8_t *)"j", 1}, {(const uint8_t *)"k", 1}};
    struct abd_notes t = {.multiplier = UINT64_C(0x9e3779b97f4a7c15)};
    struct abd_note *notes[2], *again;

    (void)state;
    assert_int_equal(heap_init(region, sizeof(region), &t.heap), OK);
    for (size_t i = 0; i < 2; i++) {
        assert_null(notes_find(&t, &name, keys[i]));
        assert_int_equal(notes_need(&t, &name, keys[i], 1, false, &notes[i]), OK);
    }
    assert_ptr_not_equal(notes[0], notes[1]);
    for (size_t i = 0; i < 2; i++) {
        assert_ptr_equal(notes_find(&t, &name, keys[i]), notes[i]);
        assert_int_equal(notes_need(&t, &name, keys[i], 1, false, &again), OK);
        assert_ptr_equal(again, notes[i]);
    }
    notes_fini(&t);
    heap_fini(t.heap);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_key_under_one_name_keeps_its_note)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
