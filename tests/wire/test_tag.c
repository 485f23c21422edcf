// SPDX-License-Identifier: Apache-2.0
/* RMW-26: the order of tags, over all combinations of the values at which a field runs over. */
#include "trusted/wire/tag.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TAGS_MAX = 256 };

static struct tag tags[TAGS_MAX];
static size_t tags_n;

static int make_tags(void **state)
{
    const uint32_t incarnations[] = {1, 2, TAG_LAP - 1}, laps[] = {0, 1, 2, 126, 127};
    const uint32_t counts[] = {0, 1, UINT32_MAX - 1, UINT32_MAX};

    (void)state;
    for (unsigned i = 0; i < 2 * 3 * 5 * 4; i++) {
        struct tag t = {1 + i % 2, incarnations[i / 2 % 3], counts[i / 6 % 4]};

        tags[tags_n++] = (struct tag){t.ts, t.writer + laps[i / 24] * TAG_LAP, t.rmwc};
        if (i < 24) {
            tags[tags_n++] = (struct tag){t.ts, t.writer | TAG_CREATED, t.rmwc};
        }
    }
    return 0;
}

static void the_order_is_total(void **state)
{
    (void)state;
    for (size_t a = 0; a < tags_n; a++) {
        for (size_t b = 0; b < tags_n; b++) {
            int order = tag_compare(tags[a], tags[b]);

            assert_int_equal(order == 0, a == b);
            assert_int_equal(order, -tag_compare(tags[b], tags[a]));
            for (size_t c = 0; order < 0 && c < tags_n; c++) {
                assert_true(tag_compare(tags[b], tags[c]) >= 0 ||
                            tag_compare(tags[a], tags[c]) < 0);
            }
        }
    }
}

/* Otherwise a put could come between what a read-modify-write has read and what it writes. */
static void no_tag_lies_between_a_tag_and_its_successor(void **state)
{
    unsigned carried = 0;

    (void)state;
    for (size_t a = 0; a < tags_n; a++) {
        const struct tag next = tag_after(tags[a], 1);

        if (tags[a].rmwc == UINT32_MAX && !tag_can_carry(tags[a])) {
            continue;
        }
        carried += next.rmwc == 0;
        assert_true(tag_compare(tags[a], next) < 0);
        assert_int_equal(tag_compare(tag_before(next, 1), tags[a]), 0);
        for (size_t b = 0; b < tags_n; b++) {
            assert_false(tag_compare(tags[a], tags[b]) < 0 && tag_compare(tags[b], next) < 0);
        }
    }
    assert_true(carried > 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_order_is_total),
        cmocka_unit_test(no_tag_lies_between_a_tag_and_its_successor),
    };

    return cmocka_run_group_tests(tests, make_tags, NULL);
}
