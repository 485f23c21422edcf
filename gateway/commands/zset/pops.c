// SPDX-License-Identifier: Apache-2.0
/* Taking the lowest or highest members of sorted sets, also with waiting. */

#include "gateway/commands/collection/support.h"
#include "gateway/engine/blocking/blocking.h"

struct pop {
    bool is_max;
    uint64_t count;
    size_t first_key;
};

static uint64_t pop_size(const struct collection *s, const struct pop *p)
{
    return p->count < collection_count(s) ? p->count : collection_count(s);
}

/* Replies with the members, without a head. */
static void take(struct call *c, size_t key, const struct collection *s, const struct pop *p,
                 enum shape shape)
{
    uint64_t n = pop_size(s, p), first = p->is_max ? collection_count(s) - n : 0;
    struct element e;

    collection_prefetch(s, first, n);
    for (uint64_t i = 0; i < n && collection_at(s, first + (p->is_max ? n - 1 - i : i), &e); i++) {
        reply_element(c, AVO_ZSET, &e, shape);
    }
    if (n > 0) {
        collection_remove_range(s, first, n);
        notify_change(c, key, s, p->is_max ? "zpopmax" : "zpopmin");
    }
}

static void pop_one_key(struct call *c, bool is_max)
{
    struct pop p = {.is_max = is_max, .count = 1};
    enum shape shape = c->argc == 3 ? PAIRS : FLAT_PAIRS;
    struct collection s;

    if (c->argc > 3) {
        call_fail_syntax(c);
    } else if ((c->argc == 2 || read_count(c, c->argv[2], &p.count)) &&
               open_collection(c, 1, AVO_ZSET, &s)) {
        reply_elements_head(c, pop_size(&s, &p), shape);
        take(c, 1, &s, &p, shape);
    }
}

static void do_zpopmin(struct call *c)
{
    pop_one_key(c, false);
}

static void do_zpopmax(struct call *c)
{
    pop_one_key(c, true);
}

/* Pops from the first key that has members, and names it. `timeout_at` is 0 for ZMPOP. */
static void pop_first_key(struct call *c, const struct pop *p, enum shape shape, size_t timeout_at)
{
    struct wait w = {.kind = AVO_ZSET};
    struct collection s;
    size_t i;

    if ((timeout_at != 0 && !call_timeout_seconds(c, c->argv[timeout_at], &w.timeout_ms)) ||
        call_await(c, &w, &i) == NULL || !open_collection(c, p->first_key + i, AVO_ZSET, &s)) {
        return;
    }
    reply_array(&c->reply, shape == FLAT_PAIRS ? 3 : 2);
    reply_bulk(&c->reply, call_key(c, i));
    if (shape == NESTED_PAIRS) {
        reply_array(&c->reply, pop_size(&s, p));
    }
    take(c, p->first_key + i, &s, p, shape);
}

static void wait_for_one(struct call *c, bool is_max)
{
    struct pop p = {.is_max = is_max, .count = 1, .first_key = 1};

    pop_first_key(c, &p, FLAT_PAIRS, c->argc - 1);
}

static void do_bzpopmin(struct call *c)
{
    wait_for_one(c, false);
}

static void do_bzpopmax(struct call *c)
{
    wait_for_one(c, true);
}

/* Reads "numkeys key... MIN|MAX [COUNT count]". */
static bool read_many(struct call *c, size_t at, struct pop *p)
{
    uint64_t keys;

    if (!read_at_least(c, c->argv[at], 1, "numkeys should be greater than 0", &keys)) {
        return false;
    }
    if (keys >= c->argc - at - 1) {
        return refuse_syntax(c);
    }
    *p = (struct pop){.count = 1, .first_key = at + 1};
    at += 1 + keys;
    p->is_max = word_is(c->argv[at], "max");
    if (!p->is_max && !word_is(c->argv[at], "min")) {
        return refuse_syntax(c);
    }
    if (at + 2 < c->argc && word_is(c->argv[at + 1], "count")) {
        at += 2;
        if (!read_at_least(c, c->argv[at], 1, "count should be greater than 0", &p->count)) {
            return false;
        }
    }
    return at + 1 == c->argc || refuse_syntax(c);
}

static void do_zmpop(struct call *c)
{
    struct pop p = {0};

    if (read_many(c, 1, &p)) {
        pop_first_key(c, &p, NESTED_PAIRS, 0);
    }
}

static void do_bzmpop(struct call *c)
{
    struct pop p = {0};

    if (read_many(c, 2, &p)) {
        pop_first_key(c, &p, NESTED_PAIRS, 1);
    }
}

static const struct command zset_pops_rows[] = {
    {"bzmpop", -5, KEYS_COUNTED, CHANGES | COMMAND_BLOCKING, CAT_SORTEDSET, do_bzmpop,
     "timeout numkeys key ... MIN|MAX [COUNT n]", "ZMPOP that waits for a member."},
    {"bzpopmax", -3, KEYS_BUT_LAST, CHANGES | COMMAND_BLOCKING, CAT_SORTEDSET | CAT_FAST,
     do_bzpopmax, "key ... timeout", "Takes the highest member, or waits for one."},
    {"bzpopmin", -3, KEYS_BUT_LAST, CHANGES | COMMAND_BLOCKING, CAT_SORTEDSET | CAT_FAST,
     do_bzpopmin, "key ... timeout", "Takes the lowest member, or waits for one."},
    {"zmpop", -4, KEYS_COUNTED_FIRST, CHANGES, CAT_SORTEDSET, do_zmpop,
     "numkeys key ... MIN|MAX [COUNT n]", "Takes members from the first key that has any."},
    {"zpopmax", -2, KEYS_FIRST, CHANGES, CAT_SORTEDSET | CAT_FAST, do_zpopmax, "key [count]",
     "Takes the highest members."},
    {"zpopmin", -2, KEYS_FIRST, CHANGES, CAT_SORTEDSET | CAT_FAST, do_zpopmin, "key [count]",
     "Takes the lowest members."},
};

const struct family zset_pops_family = {"sorted-set", FAMILY_COMMANDS(zset_pops_rows)};
