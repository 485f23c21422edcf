// SPDX-License-Identifier: Apache-2.0
/* SORT and SORT_RO. An element's value is what it is sorted by, and NULL if that is missing. */

#include "gateway/commands/collection/destination.h"
#include "gateway/commands/collection/support.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/resp/number.h"

static const char NOT_A_NUMBER[] = "One or more scores can't be converted into double";

struct sort {
    struct call *call;
    bool is_descending, is_alpha, keeps_order;
    int64_t offset, limit;
    struct bytes by; /* NULL: the element itself */
    size_t store_key;
    struct elements patterns; /* of GET */
    struct elements items;
};

static size_t index_of_star(struct bytes pattern)
{
    size_t at = 0;

    while (at < pattern.n && pattern.p[at] != '*') {
        at++;
    }
    return at;
}

static bool read_options(struct sort *s)
{
    struct call *c = s->call;
    bool may_store = (c->command->flags & COMMAND_WRITE) != 0, is_good = true;

    for (size_t i = 2; is_good && i < c->argc; i++) {
        struct bytes word = c->argv[i];
        size_t left = c->argc - i - 1;

        if (word_is(word, "asc") || word_is(word, "desc")) {
            s->is_descending = word_is(word, "desc");
        } else if (word_is(word, "alpha")) {
            s->is_alpha = true;
        } else if (left >= 2 && word_is(word, "limit")) {
            is_good = call_integer(c, c->argv[i + 1], &s->offset) &&
                      call_integer(c, c->argv[i + 2], &s->limit);
            i += 2;
        } else if (left >= 1 && may_store && word_is(word, "store")) {
            s->store_key = ++i;
        } else if (left >= 1 && word_is(word, "by")) {
            s->by = c->argv[++i];
            s->keeps_order = s->keeps_order || index_of_star(s->by) == s->by.n;
        } else if (left >= 1 && word_is(word, "get")) {
            is_good = elements_add(&s->patterns, &(struct element){.name = c->argv[++i]});
        } else {
            is_good = refuse_syntax(c);
        }
    }
    return is_good;
}

/* Where "->field" begins in a pattern, or its length. */
static size_t index_of_arrow(struct bytes pattern, size_t star)
{
    for (size_t at = star + 1; at + 2 < pattern.n; at++) {
        if (pattern.p[at] == '-' && pattern.p[at + 1] == '>') {
            return at;
        }
    }
    return pattern.n;
}

/* Writes the key into an empty buffer. False: there can be no such key. */
static bool key_for(struct bytes pattern, struct bytes item, struct buffer *to)
{
    size_t star = index_of_star(pattern);

    if (pattern.p == NULL || star == pattern.n) {
        return false;
    }
    struct bytes tail = {pattern.p + star + 1, index_of_arrow(pattern, star) - star - 1};

    if (star + item.n + tail.n > LONG_KEY_MAX) {
        return false;
    }
    buffer_append(to, (struct bytes){pattern.p, star});
    buffer_append(to, item);
    buffer_append(to, tail);
    return true;
}

/* Lets the reads of all these items share their round trips. */
static void prefetch(const struct sort *s, struct bytes pattern, size_t first, size_t n)
{
    struct buffer key = {.memory = &s->call->session->memory};

    for (size_t i = first; i < first + n && !call_has_failed(s->call); i++) {
        if (key_for(pattern, s->items.at[i].name, &key)) {
            call_prefetch(s->call, s->call->database, buffer_bytes(&key));
        }
        buffer_clear(&key);
    }
}

/* Reads the string or field that a pattern names for an item; NULL if there is none. False: the
 * key could not be read, and the command ends. */
static bool look_up(struct call *c, struct bytes pattern, struct bytes item, struct bytes *ret)
{
    size_t arrow = index_of_arrow(pattern, index_of_star(pattern));
    struct buffer key = {.memory = &c->session->memory};
    struct collection hash;
    struct element e;

    *ret = word_is(pattern, "#") ? item : (struct bytes){0};
    if (!key_for(pattern, item, &key)) {
        return true;
    }
    struct cell *cell = call_open(c, c->database, buffer_bytes(&key), ACCESS_READ);

    buffer_clear(&key);
    if (cell == NULL || !cell->exists) {
        return cell != NULL;
    }
    if (arrow == pattern.n && kind_is_string(cell->kind)) {
        if (!string_get(c, cell, ret)) {
            return false;
        }
        *ret = ret->n > 0 ? *ret : word_of("");
    } else if (arrow < pattern.n && cell->kind == AVO_HASH) {
        if (!collection_of(c, cell, AVO_HASH, &hash)) {
            return false;
        }
        if (collection_find(&hash, (struct bytes){pattern.p + arrow + 2, pattern.n - arrow - 2},
                            &e)) {
            *ret = e.value;
        }
    }
    return true;
}

/* LIMIT, within `count` items. */
static void clamp(struct sort *s, uint64_t count)
{
    s->offset = s->offset < 0 ? 0 : s->offset;
    s->offset = (uint64_t)s->offset > count ? (int64_t)count : s->offset;
    if (s->limit < 0 || (uint64_t)s->limit > count - (uint64_t)s->offset) {
        s->limit = (int64_t)count - s->offset;
    }
}

static void add_list_range(struct elements *items, struct object *list, uint64_t first, uint64_t n)
{
    struct tree_walk w;

    for (tree_walk_begin(&w, list, LIST_ELEMENTS, first, n, 0); tree_walk_next(&w);) {
        for (size_t i = 0; i < w.n; i++) {
            if (!elements_add(items, &(struct element){.name = w.entries[i].value})) {
                return;
            }
        }
    }
}

/* Of a list or sorted set that keeps its order, only what LIMIT leaves is read. */
static void add_ordered(struct sort *s, const struct collection *source)
{
    bool is_list = source->kind == AVO_LIST;
    uint64_t count = is_list ? tree_count(source->object, LIST_ELEMENTS) : collection_count(source);
    uint64_t first = 0, n = count;

    if (s->keeps_order) {
        clamp(s, count);
        n = (uint64_t)s->limit;
        first = s->is_descending ? count - (uint64_t)s->offset - n : (uint64_t)s->offset;
        s->offset = 0;
    }
    if (is_list) {
        add_list_range(&s->items, source->object, first, n);
    } else {
        elements_add_range(&s->items, source, first, n);
    }
    if (s->keeps_order && s->is_descending) {
        elements_reverse(&s->items);
    }
}

static bool open_source(struct sort *s, struct collection *ret)
{
    struct cell *cell = key_cell(s->call, 1, ACCESS_READ);

    if (cell == NULL ||
        !collection_of(s->call, cell,
                       cell->kind == AVO_SET || cell->kind == AVO_ZSET ? cell->kind : AVO_LIST,
                       ret)) {
        return false;
    }
    /* What is stored or given to a script must not depend on how a set is kept. */
    if (ret->kind == AVO_SET && s->keeps_order && (s->store_key != 0 || s->call->parent != NULL)) {
        s->keeps_order = false;
        s->is_alpha = true;
        s->by = (struct bytes){0};
    }
    return true;
}

static int by_value(const struct element *a, const struct element *b)
{
    if (a->value.p == NULL || b->value.p == NULL) {
        return (a->value.p != NULL) - (b->value.p != NULL);
    }
    return bytes_compare(a->value, b->value);
}

static bool order(struct sort *s)
{
    prefetch(s, s->by, 0, s->items.n);
    for (size_t i = 0; i < s->items.n; i++) {
        struct element *e = &s->items.at[i];

        e->value = e->name.n > 0 ? e->name : word_of("");
        e->score = 0;
        if (s->by.p != NULL && !look_up(s->call, s->by, e->name, &e->value)) {
            return false;
        }
        if (!s->is_alpha && e->value.p != NULL &&
            !number_to_double_leniently(e->value, &e->score)) {
            return refuse(s->call, NOT_A_NUMBER);
        }
    }
    elements_sort(&s->items, s->is_alpha ? by_value : by_score, s->is_descending);
    return true;
}

/* The name of a result is NULL if it is missing. */
static bool select_results(struct sort *s, struct elements *results)
{
    static const struct element itself = {.name = {(const uint8_t *)"#", 1}};
    const struct element *patterns = s->patterns.n > 0 ? s->patterns.at : &itself;
    size_t patterns_n = s->patterns.n > 0 ? s->patterns.n : 1;

    clamp(s, s->items.n);
    for (size_t k = 0; k < s->patterns.n; k++) {
        prefetch(s, patterns[k].name, (size_t)s->offset, (size_t)s->limit);
    }
    for (int64_t i = s->offset; i < s->offset + s->limit; i++) {
        struct bytes item = s->items.at[i].name.n > 0 ? s->items.at[i].name : word_of("");

        for (size_t k = 0; k < patterns_n; k++) {
            struct element e = {0};

            if (!look_up(s->call, patterns[k].name, item, &e.name) || !elements_add(results, &e)) {
                return false;
            }
        }
    }
    return true;
}

static void reply_results(struct call *c, const struct elements *results)
{
    reply_array(&c->reply, results->n);
    for (size_t i = 0; i < results->n && !call_has_failed(c); i++) {
        if (results->at[i].name.p == NULL) {
            reply_null(&c->reply);
        } else {
            reply_bulk(&c->reply, results->at[i].name);
        }
    }
}

static void sort_in_memory(struct sort *s, const struct collection *source)
{
    struct elements results = no_elements(s->call);

    if (source->kind == AVO_SET) {
        elements_add_all(&s->items, source);
    } else if (source->object != NULL) {
        add_ordered(s, source);
    }
    if ((s->keeps_order || order(s)) && select_results(s, &results)) {
        if (s->store_key == 0) {
            reply_results(s->call, &results);
        } else {
            store_elements(s->call, s->store_key, AVO_LIST, &results, "sortstore");
        }
    }
    elements_fini(&results);
}

/* ---- storing a large source, if no pattern names other keys (GW-41) ---- */

static uint64_t count_items(const struct collection *source)
{
    return source->kind == AVO_LIST ? tree_count(source->object, LIST_ELEMENTS)
                                    : collection_count(source);
}

/* The item is valid until the next one is read. */
static bool read_item(struct call *c, const struct collection *source, uint64_t rank,
                      struct element *ret)
{
    struct entry entry;

    call_release_pages(c);
    if (source->kind != AVO_LIST) {
        return collection_at(source, rank, ret);
    }
    if (!tree_at(source->object, LIST_ELEMENTS, rank, &entry)) {
        return false;
    }
    *ret = (struct element){.name = entry.value};
    return true;
}

/* The keys are those of a sorted set; with ALPHA all have the score 0. False: it has replied. */
static bool fill_sorter(const struct sort *s, const struct collection *source,
                        struct entry_sorter *sorter)
{
    struct buffer room = {.memory = source->memory};
    bool is_number = true;
    struct entry entry;
    struct element e;

    for (uint64_t rank = 0; is_number && read_item(s->call, source, rank, &e); rank++) {
        e.score = 0;
        is_number = s->is_alpha ||
                    number_to_double_leniently(e.name.n > 0 ? e.name : word_of(""), &e.score);
        if (!collection_encode(AVO_ZSET, BY_SCORE, &e, &room, &entry) ||
            !entry_sorter_add(sorter, entry)) {
            break;
        }
    }
    buffer_clear(&room);
    return is_number || refuse(s->call, NOT_A_NUMBER);
}

static void add_sorted(const struct sort *s, struct entry_sorter *sorter, struct destination *d)
{
    struct entry entry;

    for (int64_t i = 0; i < s->offset + s->limit && entry_sorter_next(sorter, &entry); i++) {
        const struct element e = collection_decode(AVO_ZSET, BY_SCORE, entry);

        if (i >= s->offset && !destination_add(d, &e)) {
            return;
        }
    }
    if (sorter->has_failed && !call_has_failed(s->call)) {
        call_fail_object(s->call, OBJECT_DAMAGED);
    }
}

static void add_unsorted(const struct sort *s, const struct collection *source,
                         struct destination *d)
{
    const uint64_t last = count_items(source) - 1;
    struct element e;

    for (uint64_t i = (uint64_t)s->offset; i < (uint64_t)(s->offset + s->limit); i++) {
        if (!read_item(s->call, source, s->is_descending ? last - i : i, &e) ||
            !destination_add(d, &e)) {
            return;
        }
    }
}

static void store_large(struct sort *s, const struct collection *source)
{
    struct call *c = s->call;
    struct staged_spill runs = {.batch = c->batch, .cell = key_cell(c, s->store_key, ACCESS_WRITE)};
    struct spill spill = staged_spill(&runs);
    struct entry_sorter sorter;
    struct destination d;

    entry_sorter_init(&sorter, batch_memory(c->batch), &spill);
    sorter.is_descending = s->is_descending;
    clamp(s, count_items(source));
    if (runs.cell != NULL) { /* The sorter may begin to stage before the destination does. */
        call_note_destination(c, runs.cell);
    }
    if (runs.cell != NULL && (s->keeps_order || fill_sorter(s, source, &sorter))) {
        destination_init(&d, c, runs.cell, AVO_LIST, BULK_UNORDERED);
        if (s->keeps_order) {
            add_unsorted(s, source, &d);
        } else {
            add_sorted(s, &sorter, &d);
        }
        destination_store(&d, c->argv[s->store_key], "sortstore");
    }
    entry_sorter_fini(&sorter);
}

static void do_sort(struct call *c)
{
    struct sort s = {.call = c, .limit = -1, .patterns = no_elements(c), .items = no_elements(c)};
    struct collection source;

    if (read_options(&s) && open_source(&s, &source)) {
        if (s.store_key != 0 && s.patterns.n == 0 && (s.keeps_order || s.by.p == NULL) &&
            collection_bytes(&source) > call_large_bytes(c)) {
            store_large(&s, &source);
        } else {
            sort_in_memory(&s, &source);
        }
    }
    elements_fini(&s.items);
    elements_fini(&s.patterns);
}

static const struct command sort_rows[] = {
    {"sort", -2, KEYS_FIRST, MAY_STORE, CAT_LIST | CAT_SET | CAT_SORTEDSET | CAT_DANGEROUS, do_sort,
     "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] [STORE key]",
     "Sorts a list, set or sorted set."},
    {"sort_ro", -2, KEYS_FIRST, COMMAND_READ | COMMAND_OPENS,
     CAT_LIST | CAT_SET | CAT_SORTEDSET | CAT_DANGEROUS, do_sort,
     "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA]",
     "SORT without storing."},
};

const struct family sort_family = {"generic", FAMILY_COMMANDS(sort_rows)};
