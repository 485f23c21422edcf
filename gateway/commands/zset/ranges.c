// SPDX-License-Identifier: Apache-2.0
/* Ranges of sorted sets. Each becomes a span of ranks first, so that counting it or skipping an
 * offset costs a descent and no walk. */

#include "gateway/commands/collection/destination.h"
#include "gateway/commands/collection/support.h"
#include "gateway/resp/number.h"

enum range_kind { RANGE_UNSAID, RANGE_OF_RANKS, RANGE_OF_SCORES, RANGE_OF_NAMES };

struct bound {
    int64_t rank;
    double score;
    struct bytes name;
    int infinity; /* of a name: -1 for "-", 1 for "+" */
    bool is_open;
};

struct range {
    enum range_kind kind;
    bool is_reverse, has_scores;
    int64_t offset, limit; /* a negative limit is none */
    struct bound low, high;
};

struct span {
    uint64_t first, n;
};

static bool read_bound(struct call *c, enum range_kind kind, struct bytes word, struct bound *b)
{
    uint8_t first = word.n > 0 ? word.p[0] : 0;
    struct bytes rest = word.n > 0 ? (struct bytes){word.p + 1, word.n - 1} : word;

    if (kind == RANGE_OF_RANKS) {
        return call_integer(c, word, &b->rank);
    }
    b->is_open = first == '(';
    if (kind == RANGE_OF_SCORES) {
        return number_to_double_leniently(b->is_open ? rest : word, &b->score) ||
               refuse(c, "min or max is not a float");
    }
    b->name = rest;
    b->infinity = word.n == 1 ? (first == '+') - (first == '-') : 0;
    return b->infinity != 0 || b->is_open || first == '[' ||
           refuse(c, "min or max not valid string range item");
}

/* The bounds follow the key. */
static bool open_range(struct call *c, size_t key, struct range *r, struct collection *ret)
{
    size_t swap = r->is_reverse && r->kind != RANGE_OF_RANKS ? 1 : 0;

    return read_bound(c, r->kind, c->argv[key + 1 + swap], &r->low) &&
           read_bound(c, r->kind, c->argv[key + 2 - swap], &r->high) &&
           open_collection(c, key, AVO_ZSET, ret);
}

/* Redis defines ranges of names only for equal scores, but they work wherever names rise. */
static uint64_t bisect_names(const struct collection *s, struct bytes name)
{
    uint64_t low = 0, high = collection_count(s);
    struct element e;

    while (low < high && collection_at(s, low + (high - low) / 2, &e)) {
        if (bytes_compare(e.name, name) < 0) {
            low += (high - low) / 2 + 1;
        } else {
            high = low + (high - low) / 2;
        }
    }
    return low;
}

static uint64_t rank_of_name(const struct collection *s, const struct bound *b, bool or_equal)
{
    struct element e;

    if (b->infinity != 0 || !collection_at(s, 0, &e)) {
        return b->infinity > 0 ? collection_count(s) : 0;
    }
    bool has_one_score = zset_rank_of_score(s, e.score, true) == collection_count(s);
    uint64_t rank = has_one_score ? zset_rank(s, e.score, b->name) : bisect_names(s, b->name);

    return rank + (or_equal && collection_at(s, rank, &e) && bytes_equal(e.name, b->name));
}

/* The number of members before the range, or with `is_end` before its end. */
static uint64_t rank_of(const struct collection *s, enum range_kind kind, const struct bound *b,
                        bool is_end)
{
    int64_t count = (int64_t)collection_count(s), rank = b->rank < 0 ? b->rank + count : b->rank;

    if (kind == RANGE_OF_SCORES) {
        return zset_rank_of_score(s, b->score, b->is_open != is_end);
    }
    if (kind == RANGE_OF_NAMES) {
        return rank_of_name(s, b, b->is_open != is_end);
    }
    if (rank < 0) {
        return 0;
    }
    return (uint64_t)(rank >= count ? count : rank + is_end);
}

static struct span span_of(const struct collection *s, const struct range *r)
{
    uint64_t first = rank_of(s, r->kind, &r->low, false), end = rank_of(s, r->kind, &r->high, true);

    if (first >= end) {
        return (struct span){0};
    }
    if (r->kind == RANGE_OF_RANKS) {
        return (struct span){r->is_reverse ? collection_count(s) - end : first, end - first};
    }
    if (r->offset < 0 || (uint64_t)r->offset >= end - first) {
        return (struct span){0};
    }
    uint64_t offset = (uint64_t)r->offset, n = end - first - offset;

    n = r->limit >= 0 && (uint64_t)r->limit < n ? (uint64_t)r->limit : n;
    return (struct span){r->is_reverse ? end - offset - n : first + offset, n};
}

/* ---- reading ---- */

/* The old forms come with their kind and direction, and take no option for either. */
static bool read_options(struct call *c, size_t key, struct range *r)
{
    bool is_new_form = r->kind == RANGE_UNSAID;

    r->limit = -1;
    for (size_t i = key + 3; i < c->argc; i++) {
        struct bytes word = c->argv[i];

        if (key == 1 && word_is(word, "withscores")) {
            r->has_scores = true;
        } else if (word_is(word, "limit") && i + 2 < c->argc) {
            if (!call_integer(c, c->argv[i + 1], &r->offset) ||
                !call_integer(c, c->argv[i + 2], &r->limit)) {
                return false;
            }
            i += 2;
        } else if (is_new_form && !r->is_reverse && word_is(word, "rev")) {
            r->is_reverse = true;
        } else if (r->kind == RANGE_UNSAID && word_is(word, "byscore")) {
            r->kind = RANGE_OF_SCORES;
        } else if (r->kind == RANGE_UNSAID && word_is(word, "bylex")) {
            r->kind = RANGE_OF_NAMES;
        } else {
            return refuse_syntax(c);
        }
    }
    r->kind = r->kind == RANGE_UNSAID ? RANGE_OF_RANKS : r->kind;
    if (r->kind == RANGE_OF_RANKS && r->limit != -1) {
        return refuse(c, "syntax error, LIMIT is only supported in combination with either BYSCORE "
                         "or BYLEX");
    }
    return r->kind != RANGE_OF_NAMES || !r->has_scores ||
           refuse(c, "syntax error, WITHSCORES not supported in combination with BYLEX");
}

static void reply_range(struct call *c, enum range_kind kind, bool is_reverse)
{
    struct range r = {.kind = kind, .is_reverse = is_reverse};
    struct collection_walk w;
    struct collection s;

    if (!read_options(c, 1, &r) || !open_range(c, 1, &r, &s)) {
        return;
    }
    struct span span = span_of(&s, &r);
    enum shape shape = r.has_scores ? PAIRS : NAMES;

    collection_walk_begin(&w, &s, span.first, span.n, r.is_reverse ? WALK_BACKWARDS : 0);
    reply_elements_head(c, span.n, shape);
    reply_walk(c, &w, shape);
}

static void do_zrange(struct call *c)
{
    reply_range(c, RANGE_UNSAID, false);
}

static void do_zrevrange(struct call *c)
{
    reply_range(c, RANGE_OF_RANKS, true);
}

static void do_zrangebyscore(struct call *c)
{
    reply_range(c, RANGE_OF_SCORES, false);
}

static void do_zrevrangebyscore(struct call *c)
{
    reply_range(c, RANGE_OF_SCORES, true);
}

static void do_zrangebylex(struct call *c)
{
    reply_range(c, RANGE_OF_NAMES, false);
}

static void do_zrevrangebylex(struct call *c)
{
    reply_range(c, RANGE_OF_NAMES, true);
}

static void copy_span(struct destination *d, const struct collection *s, struct span span)
{
    struct element block[TREE_WALK_BLOCK];
    struct collection_walk w;

    collection_walk_begin(&w, s, span.first, span.n, 0);
    for (size_t n; (n = collection_walk_next(&w, block)) > 0;) {
        for (size_t i = 0; i < n; i++) {
            if (!destination_add(d, &block[i])) {
                return;
            }
        }
        call_release_pages(d->call);
    }
}

static void do_zrangestore(struct call *c)
{
    struct range r = {0};
    struct destination d;
    struct collection s;

    if (read_options(c, 2, &r) && open_range(c, 2, &r, &s)) {
        destination_init(&d, c, call_cell(c, 0), AVO_ZSET, BULK_BY_SCORE);
        copy_span(&d, &s, span_of(&s, &r));
        destination_store(&d, c->argv[1], "zrangestore");
    }
}

/* ---- counting and removing ---- */

/* Each member has to be looked up by its name, which may take a page of its own. To remove a large
 * share of a large set, it is cheaper to write what remains as a new one. */
static void remove_span(struct call *c, struct collection *s, struct span span)
{
    const uint64_t count = collection_count(s), end = span.first + span.n;
    const uint64_t bytes = span.n > 1 && span.n < count ? collection_bytes(s) : 0;
    const uint64_t large = call_large_bytes(c), in_place_max = large / 16;
    const uint64_t at_once =
        bytes > large ? 1 + large / (OBJECT_PAGE_BYTES + bytes / count) : span.n;
    struct destination d;

    if (span.n > at_once && (span.n > count / 4 || span.n > in_place_max) && call_may_rewrite(c)) {
        destination_init(&d, c, call_cell(c, 0), AVO_ZSET, BULK_BY_SCORE);
        copy_span(&d, s, (struct span){0, span.first});
        copy_span(&d, s, (struct span){end, count - end});
        s->object = destination_keep(&d);
        return;
    }
    for (uint64_t n; span.n > 0 && !object_has_failed(s->object); span.n -= n) {
        n = span.n < at_once ? span.n : at_once;
        collection_remove_range(s, span.first, n);
        call_release_pages(c);
    }
}

/* With an event, the members are removed. */
static void count_range(struct call *c, enum range_kind kind, const char *event)
{
    struct range r = {.kind = kind, .limit = -1};
    struct collection s;

    if (!open_range(c, 1, &r, &s)) {
        return;
    }
    struct span span = span_of(&s, &r);

    if (event != NULL && span.n > 0) {
        remove_span(c, &s, span);
        notify_change(c, 1, &s, event);
    }
    reply_integer(&c->reply, (int64_t)span.n);
}

static void do_zcount(struct call *c)
{
    count_range(c, RANGE_OF_SCORES, NULL);
}

static void do_zlexcount(struct call *c)
{
    count_range(c, RANGE_OF_NAMES, NULL);
}

static void do_zremrangebyrank(struct call *c)
{
    count_range(c, RANGE_OF_RANKS, "zremrangebyrank");
}

static void do_zremrangebyscore(struct call *c)
{
    count_range(c, RANGE_OF_SCORES, "zremrangebyscore");
}

static void do_zremrangebylex(struct call *c)
{
    count_range(c, RANGE_OF_NAMES, "zremrangebylex");
}

static const struct command zset_ranges_rows[] = {
    {"zcount", 4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, do_zcount, "key min max",
     "Counts the members in a range of scores."},
    {"zlexcount", 4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET | CAT_FAST, do_zlexcount,
     "key min max", "Counts the members in a range of names."},
    {"zrange", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrange,
     "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
     "A range of ranks, scores or names."},
    {"zrangebylex", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrangebylex,
     "key min max [LIMIT offset count]", "A range of names."},
    {"zrangebyscore", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrangebyscore,
     "key min max [WITHSCORES] [LIMIT offset count]", "A range of scores."},
    {"zrangestore", -5, KEYS_TWO, STORES, CAT_SORTEDSET, do_zrangestore,
     "destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]", "Stores a range."},
    {"zremrangebylex", 4, KEYS_FIRST, CHANGES, CAT_SORTEDSET, do_zremrangebylex, "key min max",
     "Removes a range of names."},
    {"zremrangebyrank", 4, KEYS_FIRST, CHANGES, CAT_SORTEDSET, do_zremrangebyrank, "key start stop",
     "Removes a range of ranks."},
    {"zremrangebyscore", 4, KEYS_FIRST, CHANGES, CAT_SORTEDSET, do_zremrangebyscore, "key min max",
     "Removes a range of scores."},
    {"zrevrange", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrevrange,
     "key start stop [WITHSCORES]", "A range of ranks, from the highest score."},
    {"zrevrangebylex", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrevrangebylex,
     "key max min [LIMIT offset count]", "A range of names, backwards."},
    {"zrevrangebyscore", -4, KEYS_FIRST, COMMAND_READ, CAT_SORTEDSET, do_zrevrangebyscore,
     "key max min [WITHSCORES] [LIMIT offset count]", "A range of scores, backwards."},
};

const struct family zset_ranges_family = {"sorted-set", FAMILY_COMMANDS(zset_ranges_rows)};
