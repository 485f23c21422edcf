// SPDX-License-Identifier: Apache-2.0
/* The commands of sorted sets that name their members. */

#include "gateway/commands/collection/support.h"

#include <math.h>
#include <stdcountof.h>

static bool admits(const struct zadd_options *o, const struct element *old, double score)
{
    if (old == NULL) {
        return !o->xx;
    }
    return !o->nx && !(o->gt && score <= old->score) && !(o->lt && score >= old->score);
}

void zadd_elements(struct call *c, const struct zadd_options *o, const struct elements *list)
{
    int64_t added = 0, changed = 0;
    bool is_admitted = false;
    struct element e = {0}, old;
    struct collection s;

    if (!(o->xx ? open_collection : make_collection)(c, 1, AVO_ZSET, &s)) {
        return;
    }
    elements_expect(list, &s);
    for (size_t i = 0; i < list->n; i++) {
        e = list->at[i];
        bool exists = collection_find(&s, e.name, &old);

        e.score += exists && o->incr && !o->nx ? old.score : 0;
        if (isnan(e.score)) {
            (void)refuse(c, "resulting score is not a number (NaN)");
            return;
        }
        is_admitted = admits(o, exists ? &old : NULL, e.score);
        if (is_admitted && (!exists || e.score != old.score)) {
            added += collection_put(&s, &e);
            changed++;
        }
    }
    if (changed > 0) {
        notify_change(c, 1, &s, o->incr ? "zincr" : "zadd");
    }
    if (!o->incr) {
        reply_integer(&c->reply, o->ch ? changed : added);
    } else if (is_admitted) {
        reply_double(&c->reply, e.score);
    } else {
        reply_null(&c->reply);
    }
}

static bool read_option(struct bytes word, struct zadd_options *o)
{
    static const char *const names[] = {"nx", "xx", "gt", "lt", "ch", "incr"};
    bool *options[] = {&o->nx, &o->xx, &o->gt, &o->lt, &o->ch, &o->incr};

    for (size_t i = 0; i < countof(names); i++) {
        if (word_is(word, names[i])) {
            *options[i] = true;
            return true;
        }
    }
    return false;
}

static bool read_zadd(struct call *c, struct zadd_options *o, struct elements *list)
{
    size_t i = 2;

    while (i < c->argc && read_option(c->argv[i], o)) {
        i++;
    }
    if (i == c->argc || (c->argc - i) % 2 != 0) {
        return refuse_syntax(c);
    }
    if (o->nx && o->xx) {
        return refuse(c, "XX and NX options at the same time are not compatible");
    }
    if (o->nx + o->gt + o->lt > 1) {
        return refuse(c, "GT, LT, and/or NX options at the same time are not compatible");
    }
    if (o->incr && c->argc - i > 2) {
        return refuse(c, "INCR option supports a single increment-element pair");
    }
    for (; i < c->argc; i += 2) {
        struct element e = {.name = c->argv[i + 1]};

        if (!read_double(c, c->argv[i], NULL, &e.score) || !elements_add(list, &e)) {
            return false;
        }
    }
    return true;
}

static void run_zadd(struct call *c, bool increments)
{
    struct zadd_options o = {.incr = increments};
    struct elements list = no_elements(c);

    if (read_zadd(c, &o, &list)) {
        zadd_elements(c, &o, &list);
    }
    elements_fini(&list);
}

static void do_zadd(struct call *c)
{
    run_zadd(c, false);
}

static void do_zincrby(struct call *c)
{
    run_zadd(c, true);
}

static void reply_rank(struct call *c, bool is_reverse)
{
    bool has_score = c->argc == 4;
    struct collection s;
    struct element e;

    if (c->argc > 4) {
        call_fail_arity(c);
        return;
    }
    if (has_score && !word_is(c->argv[3], "withscore")) {
        call_fail_syntax(c);
        return;
    }
    if (!open_collection(c, 1, AVO_ZSET, &s)) {
        return;
    }
    if (!collection_find(&s, c->argv[2], &e)) {
        (has_score ? reply_null_array : reply_null)(&c->reply);
        return;
    }
    uint64_t rank = zset_rank(&s, e.score, e.name);

    if (has_score) {
        reply_array(&c->reply, 2);
    }
    reply_integer(&c->reply, (int64_t)(is_reverse ? collection_count(&s) - 1 - rank : rank));
    if (has_score) {
        reply_double(&c->reply, e.score);
    }
}

static void do_zrank(struct call *c)
{
    reply_rank(c, false);
}

static void do_zrevrank(struct call *c)
{
    reply_rank(c, true);
}

static const struct command zsets_rows[] = {
    {"zadd", -4, KEYS_FIRST, CHANGES, CAT_SORTEDSET | CAT_FAST, do_zadd,
     "key [NX|XX] [GT|LT] [CH] [INCR] score member ...", "Adds members, or changes their scores."},
    {"zcard", 2, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, cmd_count_elements, "key",
     "The number of members."},
    {"zincrby", 4, KEYS_FIRST, CHANGES, CAT_SORTEDSET | CAT_FAST, do_zincrby,
     "key increment member", "Adds to a member's score."},
    {"zmscore", -3, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, cmd_find_elements,
     "key member ...", "The scores of members."},
    {"zrandmember", -2, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, cmd_random_elements,
     "key [count [WITHSCORES]]", "Random members."},
    {"zrank", -3, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, do_zrank,
     "key member [WITHSCORE]", "A member's rank, from the lowest score."},
    {"zrem", -3, KEYS_FIRST, CHANGES, CAT_SORTEDSET | CAT_FAST, cmd_remove_elements,
     "key member ...", "Removes members."},
    {"zrevrank", -3, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, do_zrevrank,
     "key member [WITHSCORE]", "A member's rank, from the highest score."},
    {"zscan", -3, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, cmd_scan_elements,
     "key cursor [MATCH pattern] [COUNT n] [NOSCORES]", "Iterates over the members."},
    {"zscore", 3, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, cmd_find_elements,
     "key member", "The score of a member."},
};

const struct family zsets_family = {"sorted-set", FAMILY_COMMANDS(zsets_rows), .kind = AVO_ZSET};
