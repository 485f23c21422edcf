// SPDX-License-Identifier: Apache-2.0
/* HSCAN, SSCAN and ZSCAN. The cursor is the position of the next element (collection_layout.h).
 * Positions never change, so an element that stays is returned exactly once, through any gateways.
 */

#include "gateway/commands/collection/support.h"
#include "gateway/resp/number.h"

#include <stdckdint.h>

/* Redis returns a collection of up to this size whole, whatever COUNT says. */
enum { WHOLE_MAX = 128 };

struct scan_options {
    struct bytes pattern;
    uint64_t count;
    bool has_only_names;
};

static bool read_cursor(struct call *c, uint64_t *ret)
{
    struct bytes word = c->argv[2];
    size_t sign = word.n > 1 && (word.p[0] == '-' || word.p[0] == '+') ? 1 : 0;

    *ret = 0;
    for (size_t i = sign; i < word.n; i++) {
        uint64_t digit = (uint64_t)word.p[i] - '0';

        if (digit > 9 || ckd_mul(ret, *ret, 10) || ckd_add(ret, *ret, digit)) {
            return refuse(c, "invalid cursor");
        }
    }
    return true;
}

static bool read_options(struct call *c, enum element_extra extra, struct scan_options *o)
{
    for (size_t i = 3; i < c->argc; i++) {
        int64_t count;

        if (word_is(c->argv[i], "novalues") && extra != EXTRA_VALUE) {
            return refuse(c, "NOVALUES option can only be used in HSCAN");
        }
        if (word_is(c->argv[i], "noscores") && extra != EXTRA_SCORE) {
            return refuse(c, "NOSCORES option can only be used in ZSCAN");
        }
        if (word_is(c->argv[i], "novalues") || word_is(c->argv[i], "noscores")) {
            o->has_only_names = true;
            continue;
        }
        if (i + 1 < c->argc && word_is(c->argv[i], "match")) {
            o->pattern = c->argv[++i];
            continue;
        }
        if (i + 1 == c->argc || !word_is(c->argv[i], "count")) {
            return refuse_syntax(c);
        }
        if (!call_integer(c, c->argv[++i], &count)) {
            return false;
        }
        if (count < 1) {
            return refuse_syntax(c);
        }
        o->count = (uint64_t)count;
    }
    if (o->pattern.n > WORD_PATTERN_MAX) {
        reply_error(&c->reply, "ERR a pattern has at most %d bytes", WORD_PATTERN_MAX);
        call_note_limit(c);
        return false;
    }
    return true;
}

/* Returns the next cursor. A step never ends between elements of one position. */
static uint64_t step(const struct collection *s, uint64_t cursor, uint64_t count,
                     struct elements *list)
{
    const uint64_t first = position_rank(s, cursor);

    elements_add_positions(list, s, first, count + 1);
    while (list->n > count) {
        const size_t n = list->n;

        if (list->at[n - 1].position > list->at[n - 2].position) {
            return list->at[--list->n].position;
        }
        elements_add_positions(list, s, first + n, 1);
        if (list->n == n) {
            break;
        }
    }
    return 0;
}

static void keep_matches(struct elements *list, struct bytes pattern)
{
    size_t kept = 0;

    for (size_t i = 0; i < list->n; i++) {
        if (word_matches(pattern, list->at[i].name)) {
            list->at[kept++] = list->at[i];
        }
    }
    list->n = kept;
}

static void reply_step(struct call *c, enum element_extra extra, uint64_t cursor,
                       const struct elements *list)
{
    uint8_t room[NUMBER_DOUBLE_MAX];

    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, word_from_integer((int64_t)cursor, room));
    reply_array(&c->reply, extra == EXTRA_NONE ? list->n : 2 * list->n);
    if (extra != EXTRA_SCORE) {
        reply_each(c, family_kind(c), list, extra == EXTRA_NONE ? NAMES : FLAT_PAIRS);
        return;
    }
    for (size_t i = 0; i < list->n; i++) {
        reply_bulk(&c->reply, list->at[i].name);
        reply_bulk(&c->reply, number_from_double(list->at[i].score, room));
    }
}

void cmd_scan_elements(struct call *c)
{
    const enum avo_kind kind = family_kind(c);
    const enum element_extra extra = data_types[kind].extra;
    struct scan_options o = {.pattern = word_of("*"), .count = 10};
    struct elements list = no_elements(c);
    struct collection s;
    uint64_t cursor;

    if (!read_cursor(c, &cursor) || !open_collection(c, 1, kind, &s) ||
        (s.object != NULL && !read_options(c, extra, &o))) {
        return;
    }
    if (s.object == NULL || (cursor == 0 && collection_count(&s) <= WHOLE_MAX)) {
        elements_add_all(&list, &s);
        cursor = 0;
    } else {
        cursor = step(&s, cursor, o.count, &list);
        list.n = collection_keep_visible(&s, list.at, list.n);
    }
    if (!word_is(o.pattern, "*")) {
        keep_matches(&list, o.pattern);
    }
    reply_step(c, o.has_only_names ? EXTRA_NONE : extra, cursor, &list);
    elements_fini(&list);
}
