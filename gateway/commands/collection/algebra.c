// SPDX-License-Identifier: Apache-2.0
/* Unions, intersections and differences of sets and sorted sets. */

#include "gateway/commands/collection/destination.h"
#include "gateway/commands/collection/support.h"

#include <math.h>

enum operation { UNION, INTERSECTION, DIFFERENCE };
enum outcome { REPLIED, STORED, COUNTED };
enum aggregate { SUM, LEAST, GREATEST, COUNT, AGGREGATES };

/* Members that are fetched together when an intersection is only counted; at first, with LIMIT. */
enum { STRETCH = 4096, FIRST_STRETCH = 16 };
/* A lookup costs about as much as walking over this many bytes of a source. */
enum { BYTES_PER_LOOKUP = 1024 };

struct source {
    struct collection collection;
    double weight;
};

struct algebra {
    struct call *call;
    enum avo_kind kind;
    enum operation operation;
    enum outcome outcome;
    enum aggregate aggregate;
    bool has_scores;
    uint64_t limit; /* 0: none */
    size_t first_key, n;
    struct source *sources;
    /* Large sources are combined in slices, each an equal share of the positions of names. */
    uint64_t slice, slices_n;
    /* How many are combined at once. A count that may end early doubles that up to a limit. */
    uint64_t together, together_max;
    struct elements result; /* of the present slice */
};

/* ---- arguments ---- */

static bool read_key_count(struct algebra *a)
{
    struct call *c = a->call;
    int64_t count;

    a->first_key = a->outcome == STORED ? 2 : 1;
    a->n = c->argc - a->first_key;
    if (a->kind == AVO_SET && a->outcome != COUNTED) {
        return true;
    }
    struct bytes word = c->argv[a->first_key++];

    if (a->kind == AVO_SET) {
        return read_at_least(c, word, 1, "numkeys should be greater than 0", &a->n) &&
               (a->n <= c->argc - a->first_key ||
                refuse(c, "Number of keys can't be greater than number of args"));
    }
    if (!call_integer(c, word, &count)) {
        return false;
    }
    if (count < 1) {
        reply_error(&c->reply, "ERR at least 1 input key is needed for '%s' command",
                    c->command->name);
        return false;
    }
    a->n = (size_t)count;
    return a->n <= c->argc - a->first_key || refuse_syntax(c);
}

/* The commands of sorted sets also take sets. */
static bool open_sources(struct algebra *a)
{
    for (size_t i = 0; i < a->n; i++) {
        struct cell *cell = key_cell(a->call, a->first_key + i, ACCESS_READ);

        a->sources[i].weight = 1;
        if (cell == NULL || !collection_of(a->call, cell, cell->kind == AVO_SET ? AVO_SET : a->kind,
                                           &a->sources[i].collection)) {
            return false;
        }
    }
    return true;
}

static bool read_weights(struct algebra *a, const struct bytes *words)
{
    for (size_t i = 0; i < a->n; i++) {
        if (!read_double(a->call, words[i], "weight value is not a float", &a->sources[i].weight)) {
            return false;
        }
    }
    return true;
}

static bool read_aggregate(struct algebra *a, struct bytes word)
{
    static const char *const names[AGGREGATES] = {"sum", "min", "max", "count"};

    for (a->aggregate = SUM; a->aggregate < AGGREGATES; a->aggregate++) {
        if (word_is(word, names[a->aggregate])) {
            return true;
        }
    }
    return refuse_syntax(a->call);
}

static bool read_options(struct algebra *a)
{
    struct call *c = a->call;
    bool weighs = a->operation != DIFFERENCE && a->outcome != COUNTED, is_good = true;

    for (size_t i = a->first_key + a->n; is_good && i < c->argc; i++) {
        size_t left = c->argc - i - 1;

        if (weighs && left >= a->n && word_is(c->argv[i], "weights")) {
            is_good = read_weights(a, &c->argv[i + 1]);
            i += a->n;
        } else if (weighs && left > 0 && word_is(c->argv[i], "aggregate")) {
            is_good = read_aggregate(a, c->argv[++i]);
        } else if (a->outcome == REPLIED && word_is(c->argv[i], "withscores")) {
            a->has_scores = true;
        } else if (a->outcome == COUNTED && left > 0 && word_is(c->argv[i], "limit")) {
            is_good = read_at_least(c, c->argv[++i], 0, "LIMIT can't be negative", &a->limit);
        } else {
            is_good = refuse_syntax(c);
        }
    }
    return is_good;
}

/* ---- the operations ---- */

static double or_zero(double score)
{
    return isnan(score) ? 0 : score;
}

static double combine(const struct algebra *a, double so_far, double score)
{
    if (a->aggregate == SUM || a->aggregate == COUNT) {
        return or_zero(so_far + score);
    }
    return (a->aggregate == LEAST ? score < so_far : score > so_far) ? score : so_far;
}

/* Lists the sources from the smallest on, each as the arrival of an element. Redis adds scores in
 * this order, which decides how sums are rounded. */
static bool order_sources(const struct algebra *a, struct elements *order)
{
    for (size_t i = 0; i < a->n; i++) {
        double count = (double)collection_count(&a->sources[i].collection);

        if (!elements_add(order, &(struct element){.score = count, .arrival = i})) {
            return false;
        }
    }
    if (a->operation != DIFFERENCE) {
        elements_sort(order, by_score, false);
    }
    return order->n > 0;
}

static uint64_t rank_of_slice(const struct algebra *a, const struct collection *s, uint64_t slice)
{
    CHECK(a->slices_n > 0);
    if (slice >= a->slices_n) {
        return collection_count(s);
    }
    return position_rank(s, slice * ((UINT64_C(1) << 8 * POSITION_BYTES) / a->slices_n + 1));
}

/* Adds the members in the order of their positions, which all trees share. */
static void add_slice(struct algebra *a, const struct collection *s)
{
    const uint64_t first = a->slices_n == 1 ? 0 : rank_of_slice(a, s, a->slice);
    const uint64_t end =
        a->slices_n == 1 ? collection_count(s) : rank_of_slice(a, s, a->slice + a->together);

    elements_add_positions(&a->result, s, first, end > first ? end - first : 0);
}

/* Estimates the memory for all pages and elements, and divides it. */
static uint64_t count_slices(const struct algebra *a, const struct elements *order)
{
    const uint64_t lookups = collection_count(&a->sources[order->at[0].arrival].collection);
    uint64_t total = 0, members = 0;

    for (size_t i = 0; i < order->n; i++) {
        const struct collection *s = &a->sources[order->at[i].arrival].collection;
        const uint64_t count = collection_count(s), bytes = collection_bytes(s);
        const uint64_t looked_up = lookups * (OBJECT_PAGE_BYTES + bytes / (count + 1));

        if (i == 0 || a->operation == UNION) {
            total += bytes + count * sizeof(struct element);
            members += count;
        } else {
            total += looked_up < bytes ? looked_up : bytes;
        }
    }
    total /= call_large_bytes(a->call);
    if (a->outcome == COUNTED && total < members / STRETCH) {
        total = members / STRETCH;
    }
    return 1 + (total < members ? total : members);
}

/* AGGREGATE COUNT adds up the weights of the sources that have a member. */
static double weighted(const struct algebra *a, const struct source *s, double score)
{
    return a->aggregate == COUNT ? s->weight : score * s->weight;
}

static void weigh(struct algebra *a, const struct source *s, size_t from)
{
    for (size_t i = from; (s->weight != 1 || a->aggregate == COUNT) && i < a->result.n; i++) {
        a->result.at[i].score = or_zero(weighted(a, s, a->result.at[i].score));
    }
}

static void merge_equal_names(struct algebra *a)
{
    struct elements *r = &a->result;
    size_t kept = 0;

    elements_sort(r, by_position, false);
    for (size_t i = 0; i < r->n; i++) {
        if (kept > 0 && r->at[kept - 1].position == r->at[i].position &&
            bytes_equal(r->at[kept - 1].name, r->at[i].name)) {
            r->at[kept - 1].score = combine(a, r->at[kept - 1].score, r->at[i].score);
        } else {
            r->at[kept++] = r->at[i];
        }
    }
    r->n = kept;
}

/* Merging whenever the list has doubled keeps it within a multiple of the result, also if one large
 * key is named many times. */
static void unite(struct algebra *a, const struct elements *order)
{
    size_t merged = 0;

    for (size_t i = 0; i < order->n && !a->result.memory->failed; i++) {
        const struct source *s = &a->sources[order->at[i].arrival];
        size_t before = a->result.n;

        add_slice(a, &s->collection);
        weigh(a, s, before);
        if (i > 0 && (a->result.n > 2 * merged || i + 1 == order->n)) {
            merge_equal_names(a);
            merged = a->result.n;
        }
    }
}

/* The elements of a source, as a walk in the order of positions brings them. */
struct merging {
    struct collection_walk walk;
    struct element block[TREE_WALK_BLOCK];
    size_t next, n;
};

/* The source's element with the name of `e`, or NULL. Each `e` has to be above the one before. */
static const struct element *advance_to(struct merging *m, const struct element *e)
{
    do {
        for (const struct element *own = m->block + m->next; own < m->block + m->n; own++) {
            const int order = own->position == e->position ? bytes_compare(own->name, e->name)
                                                           : 1 - 2 * (own->position < e->position);

            if (order >= 0) {
                m->next = (size_t)(own - m->block) + (order == 0);
                return order == 0 ? own : NULL;
            }
        }
        m->next = 0;
    } while ((m->n = collection_walk_next(&m->walk, m->block)) > 0);
    return NULL;
}

/* Keeps those results that the source has, or in a difference lacks. */
static void filter(struct algebra *a, const struct source *s)
{
    const struct collection *source = &s->collection;
    struct elements *r = &a->result;
    const bool walks =
        collection_bytes(source) / a->slices_n * a->together / BYTES_PER_LOOKUP < r->n;
    struct merging m = {0};
    struct element found;
    size_t kept = 0;

    if (walks) {
        const uint64_t first = a->slices_n == 1 ? 0 : position_rank(source, r->at[0].position);

        position_walk_begin(&m.walk, source, first, UINT64_MAX,
                            a->slices_n == 1 ? 0 : WALK_MAY_END_EARLY);
    } else {
        elements_expect(r, source);
    }
    for (size_t i = 0; i < r->n; i++) {
        const struct element *e = walks ? advance_to(&m, &r->at[i]) : NULL;

        if (!walks && collection_find(source, r->at[i].name, &found)) {
            e = &found;
        }
        if (e != NULL && a->kind == AVO_ZSET) {
            r->at[i].score = combine(a, r->at[i].score, weighted(a, s, e->score));
        }
        if ((e != NULL) == (a->operation == INTERSECTION)) {
            r->at[kept++] = r->at[i];
        }
    }
    r->n = kept;
}

static void filter_by_others(struct algebra *a, const struct elements *order)
{
    for (size_t i = 1; i < order->n && a->result.n > 0; i++) {
        filter(a, &a->sources[order->at[i].arrival]);
    }
}

/* Replaces the result with that of the next slice. False: there is none. */
static bool combine_slice(struct algebra *a, const struct elements *order)
{
    const struct source *first = &a->sources[order->at[0].arrival];

    a->result.n = 0;
    call_release_pages(a->call);
    for (size_t i = 0; i < a->n && a->slice > 0; i++) { /* A damaged source ends it. */
        const struct object *o = a->sources[i].collection.object;

        a->slice = o != NULL && object_has_failed(o) ? a->slices_n : a->slice;
    }
    if (a->slice >= a->slices_n || call_has_failed(a->call)) {
        return false;
    }
    if (a->operation == UNION) {
        unite(a, order);
    } else {
        add_slice(a, &first->collection);
        weigh(a, first, 0);
        filter_by_others(a, order);
        if (a->slices_n == 1 && a->kind == AVO_SET && a->outcome != COUNTED) {
            elements_order_as_listed(&a->result, &first->collection);
        }
    }
    a->slice += a->together;
    a->together *= 2 * a->together <= a->together_max ? 2 : 1;
    return true;
}

static uint64_t count_common(struct algebra *a, const struct elements *order)
{
    const uint64_t members = collection_count(&a->sources[order->at[0].arrival].collection);
    uint64_t common = 0;

    if (a->limit != 0 && a->limit < members && a->slices_n < members / FIRST_STRETCH) {
        a->together_max = members / FIRST_STRETCH / a->slices_n;
        a->slices_n = members / FIRST_STRETCH;
    }
    while (combine_slice(a, order)) {
        common += a->result.n;
        if (a->limit != 0 && common >= a->limit) {
            return a->limit;
        }
    }
    return common;
}

static void store_slices(struct algebra *a, const struct elements *order)
{
    struct call *c = a->call;
    struct destination d;

    destination_init(&d, c, call_cell(c, 0), a->kind, BULK_BY_POSITION);
    while (combine_slice(a, order)) {
        for (size_t i = 0; i < a->result.n && destination_add(&d, &a->result.at[i]); i++) {
        }
    }
    destination_store(&d, c->argv[1], c->command->name);
}

static void deliver(struct algebra *a)
{
    struct call *c = a->call;
    enum shape shape = a->has_scores ? PAIRS : NAMES;

    if (a->kind == AVO_ZSET) {
        elements_sort(&a->result, by_score, false);
    }
    if (a->outcome == STORED) {
        store_elements(c, 1, a->kind, &a->result, c->command->name);
        return;
    }
    if (a->kind == AVO_SET) {
        (void)elements_sort_integers(&a->result);
        reply_set(&c->reply, a->result.n);
    } else {
        reply_elements_head(c, a->result.n, shape);
    }
    reply_each(c, a->kind, &a->result, shape);
}

/* Only the result has to fit into memory. Its names are copied, because their pages do not stay. */
static void reply_slices(struct algebra *a, const struct elements *order)
{
    struct elements all = no_elements(a->call);
    struct buffer names = {.memory = all.memory};

    while (combine_slice(a, order)) {
        for (size_t i = 0; i < a->result.n && elements_add(&all, &a->result.at[i]); i++) {
            buffer_append(&names, a->result.at[i].name);
        }
        if (buffer_length(&names) + all.n * strlen("$0\r\n\r\n") > STEP_BYTES_MAX) {
            call_fail(a->call, AVO_NO_MEMORY);
        }
    }
    elements_fini(&a->result);
    a->result = all;
    if (buffer_extend(&names, 1) != NULL && !call_has_failed(a->call)) {
        for (size_t i = 0, at = 0; i < all.n; at += all.at[i++].name.n) {
            all.at[i].name.p = names.p + at;
        }
        deliver(a);
    }
    buffer_clear(&names);
}

static void evaluate(struct algebra *a, const struct elements *order)
{
    a->slices_n = count_slices(a, order);
    a->together = 1;
    if (a->outcome == COUNTED) {
        reply_integer(&a->call->reply, (int64_t)count_common(a, order));
    } else if (a->slices_n > 1) {
        (a->outcome == STORED ? store_slices : reply_slices)(a, order);
    } else if (combine_slice(a, order)) {
        deliver(a);
    }
}

static void run_algebra(struct call *c, enum operation operation, enum outcome outcome)
{
    const enum avo_kind kind = family_kind(c);
    struct algebra a = {.call = c, .kind = kind, .operation = operation, .outcome = outcome};
    struct elements order = no_elements(c);

    if (!read_key_count(&a)) {
        return;
    }
    a.result = no_elements(c);
    a.sources = memory_take(order.memory, a.n * sizeof(*a.sources));
    if (a.sources == NULL) {
        return;
    }
    /* If both a key and an option are wrong, Redis names the option only for sets. */
    bool is_ready = kind == AVO_SET ? read_options(&a) && open_sources(&a)
                                    : open_sources(&a) && read_options(&a);

    if (is_ready && order_sources(&a, &order)) {
        evaluate(&a, &order);
    }
    memory_give(order.memory, a.sources, a.n * sizeof(*a.sources));
    elements_fini(&a.result);
    elements_fini(&order);
}

static void do_union(struct call *c)
{
    run_algebra(c, UNION, REPLIED);
}

static void do_unionstore(struct call *c)
{
    run_algebra(c, UNION, STORED);
}

static void do_inter(struct call *c)
{
    run_algebra(c, INTERSECTION, REPLIED);
}

static void do_interstore(struct call *c)
{
    run_algebra(c, INTERSECTION, STORED);
}

static void do_intercard(struct call *c)
{
    run_algebra(c, INTERSECTION, COUNTED);
}

static void do_diff(struct call *c)
{
    run_algebra(c, DIFFERENCE, REPLIED);
}

static void do_diffstore(struct call *c)
{
    run_algebra(c, DIFFERENCE, STORED);
}

static const struct command set_algebra_rows[] = {
    {"sdiff", -2, KEYS_ALL, COMMAND_READ, CAT_SET, do_diff, "key ...",
     "The members of the first set that no other has."},
    {"sdiffstore", -3, KEYS_ALL, STORES, CAT_SET, do_diffstore, "destination key ...",
     "Stores the difference."},
    {"sinter", -2, KEYS_ALL, COMMAND_READ, CAT_SET, do_inter, "key ...",
     "The members that all sets have."},
    {"sintercard", -3, KEYS_COUNTED_FIRST, COMMAND_READ, CAT_SET, do_intercard,
     "numkeys key ... [LIMIT n]", "The size of the intersection."},
    {"sinterstore", -3, KEYS_ALL, STORES, CAT_SET, do_interstore, "destination key ...",
     "Stores the intersection."},
    {"sunion", -2, KEYS_ALL, COMMAND_READ, CAT_SET, do_union, "key ...",
     "The members of all sets."},
    {"sunionstore", -3, KEYS_ALL, STORES, CAT_SET, do_unionstore, "destination key ...",
     "Stores the union."},
};

const struct family set_algebra_family = {"set", FAMILY_COMMANDS(set_algebra_rows),
                                          .kind = AVO_SET};

static const struct command zset_algebra_rows[] = {
    {"zdiff", -3, KEYS_COUNTED_FIRST, COMMAND_READ, CAT_SORTEDSET, do_diff,
     "numkeys key ... [WITHSCORES]", "The members of the first key that no other has."},
    {"zdiffstore", -4, KEYS_FIRST_AND_COUNTED, STORES, CAT_SORTEDSET, do_diffstore,
     "destination numkeys key ...", "Stores the difference."},
    {"zinter", -3, KEYS_COUNTED_FIRST, COMMAND_READ, CAT_SORTEDSET, do_inter,
     "numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT] [WITHSCORES]",
     "The members that all keys have."},
    {"zintercard", -3, KEYS_COUNTED_FIRST, COMMAND_READ, CAT_SORTEDSET, do_intercard,
     "numkeys key ... [LIMIT n]", "The size of the intersection."},
    {"zinterstore", -4, KEYS_FIRST_AND_COUNTED, STORES, CAT_SORTEDSET, do_interstore,
     "destination numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT]",
     "Stores the intersection."},
    {"zunion", -3, KEYS_COUNTED_FIRST, COMMAND_READ, CAT_SORTEDSET, do_union,
     "numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT] [WITHSCORES]",
     "The members of all keys."},
    {"zunionstore", -4, KEYS_FIRST_AND_COUNTED, STORES, CAT_SORTEDSET, do_unionstore,
     "destination numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT]",
     "Stores the union."},
};

const struct family zset_algebra_family = {"sorted-set", FAMILY_COMMANDS(zset_algebra_rows),
                                           .kind = AVO_ZSET};
