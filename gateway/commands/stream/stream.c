// SPDX-License-Identifier: Apache-2.0
/* The commands that add, list and remove the entries of a stream. */
#include "gateway/commands/stream/handlers.h"

enum {
    BLOCK_MAX = 10000,
    TRIMMED_BLOCKS_MAX = 100, /* by one approximate trim without LIMIT */
};

bool call_stream(struct call *c, size_t key, bool create, struct stream *ret)
{
    struct object *o;

    if (!call_object(c, call_cell(c, key), AVO_STREAM, create, &o)) {
        return false;
    }
    *ret = o == NULL ? (struct stream){0} : stream_open(o, &c->session->memory);
    return true;
}

uint64_t stream_length(const struct stream *s)
{
    return s->object == NULL ? 0 : tree_count(s->object, STREAM_ENTRIES);
}

struct stream_id stream_first_id(struct stream *s)
{
    struct stream_entry e;

    return stream_entry_at(s, 0, &e) ? e.id : STREAM_ID_MIN;
}

uint64_t stream_entries_up_to(struct stream *s, struct stream_id id)
{
    /* Readers that have caught up need no page. */
    if (stream_id_compare(id, s->last_id) >= 0 || !stream_id_next(&id)) {
        return stream_length(s);
    }
    return stream_entries_below(s, id);
}

/* ---- reading ---- */

void reply_entry(struct reply *r, struct stream_entry e)
{
    enum { TOGETHER = 8 };
    struct bytes words[TOGETHER];

    reply_array(r, 2);
    reply_id(r, e.id);
    reply_array(r, e.words_n);
    for (size_t left = e.words_n, n; left > 0; left -= n) {
        n = at_most(left, TOGETHER);
        for (size_t i = 0; i < n; i++) {
            words[i] = stream_next_word(&e);
        }
        reply_bulks(r, words, n);
    }
}

static void reply_block(struct reply *r, const struct tree_walk *w)
{
    for (size_t i = 0; i < w->n; i++) {
        reply_entry(r, stream_decode_entry(w->entries[i]));
    }
}

void reply_entries(struct reply *r, struct stream *s, uint64_t first, uint64_t n)
{
    struct tree_walk w;

    reply_array(r, n);
    for (tree_walk_begin(&w, s->object, STREAM_ENTRIES, first, n, 0); tree_walk_next(&w);) {
        reply_block(r, &w);
    }
}

void cmd_xlen(struct call *c)
{
    struct stream s;

    if (call_stream(c, 0, false, &s)) {
        reply_integer(&c->reply, (int64_t)stream_length(&s));
    }
}

static void list_range(struct call *c, bool backwards)
{
    struct stream_id start, end;
    int64_t count = INT64_MAX;
    struct tree_walk w;
    struct stream s;
    struct ranks r;
    uint64_t n;

    if (!call_id_start(c, c->argv[backwards ? 3 : 2], &start) ||
        !call_id_end(c, c->argv[backwards ? 2 : 3], &end)) {
        return;
    }
    for (size_t i = 4; i < c->argc; i += 2) {
        if (i + 1 == c->argc || !word_is(c->argv[i], "count")) {
            call_fail_syntax(c);
            return;
        }
        if (!call_integer(c, c->argv[i + 1], &count)) {
            return;
        }
    }
    if (!call_stream(c, 0, false, &s)) {
        return;
    }
    if (s.object == NULL) {
        reply_array(&c->reply, 0);
        return;
    }
    if (count <= 0) {
        reply_null_array(&c->reply);
        return;
    }
    r.first = stream_id_compare(start, STREAM_ID_MIN) == 0 ? 0 : stream_entries_below(&s, start);
    r.end = stream_entries_up_to(&s, end);
    n = r.first < r.end ? at_most(r.end - r.first, (uint64_t)count) : 0;
    reply_array(&c->reply, n);
    tree_walk_begin(&w, s.object, STREAM_ENTRIES, backwards ? r.end - n : r.first, n,
                    backwards ? WALK_BACKWARDS : 0);
    while (w.left > 0 && call_stream_reply(c) && tree_walk_next(&w)) {
        reply_block(&c->reply, &w);
    }
}

void cmd_xrange(struct call *c)
{
    list_range(c, false);
}

void cmd_xrevrange(struct call *c)
{
    list_range(c, true);
}

/* ---- trimming ---- */

/* The options of XADD and XTRIM. */
struct trim {
    enum { TRIM_NOTHING, TRIM_TO_LENGTH, TRIM_TO_ID } by;
    enum reference_policy policy;
    bool is_approximate, has_limit, keeps_absent;
    int64_t length, limit;
    struct stream_id id;
};

static bool refuse(struct call *c, const char *complaint)
{
    reply_error(&c->reply, "ERR %s", complaint);
    return false;
}

/* Reads MAXLEN or MINID at *at, and leaves *at on its last word. */
static bool read_threshold(struct call *c, size_t *at, struct trim *t)
{
    if (t->by != TRIM_NOTHING) {
        return refuse(c, "syntax error, MAXLEN and MINID options at the same time are not "
                         "compatible");
    }
    t->by = word_is(c->argv[(*at)++], "maxlen") ? TRIM_TO_LENGTH : TRIM_TO_ID;
    if (*at + 1 < c->argc && (word_is(c->argv[*at], "~") || word_is(c->argv[*at], "="))) {
        t->is_approximate = word_is(c->argv[(*at)++], "~");
    }
    if (t->by == TRIM_TO_ID) {
        return call_id(c, c->argv[*at], &t->id);
    }
    return call_integer(c, c->argv[*at], &t->length) &&
           (t->length >= 0 || refuse(c, "The MAXLEN argument must be >= 0."));
}

/* Stops at the first word that is no option. */
static bool read_trim(struct call *c, bool is_adding, size_t *at, struct trim *t)
{
    bool ok = true;

    for (*at = 2; ok && *at < c->argc; (*at)++) {
        const struct bytes option = c->argv[*at];
        const bool has_more = *at + 1 < c->argc;

        if (has_more && (word_is(option, "maxlen") || word_is(option, "minid"))) {
            ok = read_threshold(c, at, t);
        } else if (has_more && word_is(option, "limit")) {
            t->has_limit = true;
            ok = call_integer(c, c->argv[++*at], &t->limit) &&
                 (t->limit >= 0 || refuse(c, "The LIMIT argument must be >= 0."));
        } else if (is_adding && word_is(option, "nomkstream")) {
            t->keeps_absent = true;
        } else if (!stream_read_policy(option, &t->policy)) {
            break;
        }
    }
    return ok;
}

static bool is_consistent(struct call *c, const struct trim *t, bool is_adding)
{
    if (t->by == TRIM_NOTHING && t->limit != 0) {
        return refuse(c, "syntax error, LIMIT cannot be used without specifying a trimming "
                         "strategy");
    }
    if (t->by == TRIM_NOTHING && !is_adding) {
        return refuse(c, "syntax error, XTRIM must be called with a trimming strategy");
    }
    return !t->has_limit || t->is_approximate ||
           refuse(c, "syntax error, LIMIT cannot be used without the special ~ option");
}

uint64_t stream_block(const struct call *c)
{
    const int64_t n = c->session->user->copied.numbers.stream_node_max_entries;

    return n < 1 || n > BLOCK_MAX ? BLOCK_MAX : (uint64_t)n;
}

/* Of the n oldest entries, those that fill whole blocks. Blocks count from the first entry ever
 * added, and the last one ends with the stream. Most XADDs thus leave the oldest page alone. */
static uint64_t whole_blocks(const struct stream *s, const struct trim *t, uint64_t block,
                             uint64_t n)
{
    const uint64_t length = stream_length(s);
    const uint64_t gone = (s->entries_added - length) % block;
    uint64_t end;

    n = at_most(n, t->has_limit ? (uint64_t)t->limit : TRIMMED_BLOCKS_MAX * block);
    end = (gone + n) / block * block;
    return n == length ? n : end > gone ? end - gone : 0;
}

/* The number of entries that every group has been given. */
static uint64_t delivered_to_all(struct stream *s)
{
    struct stream_id least = STREAM_ID_MAX;
    struct stream_group g;

    for (uint64_t i = 0; stream_group_at(s, i, &g); i++) {
        least = stream_id_compare(g.last_id, least) < 0 ? g.last_id : least;
    }
    return stream_entries_up_to(s, least);
}

/* Removes up to n entries, oldest first, and passes over those that the policy protects. */
static uint64_t trim_by_policy(struct stream *s, const struct trim *t, uint64_t n)
{
    uint64_t end = t->policy == REFERENCES_PROTECT ? delivered_to_all(s) : n, removed = 0;
    struct stream_entry e;

    end = t->by == TRIM_TO_ID && n < end ? n : end;
    for (uint64_t i = 0; i < end && removed < n && stream_entry_at(s, i - removed, &e); i++) {
        if (stream_release_entry(s, e.id, t->policy)) {
            tree_remove_range(s->object, STREAM_ENTRIES, i - removed++, 1);
        }
    }
    return removed;
}

static uint64_t trim(struct call *c, struct stream *s, const struct trim *t)
{
    uint64_t n = 0;

    if (t->by == TRIM_TO_ID) {
        n = stream_entries_below(s, t->id);
    } else if (t->by == TRIM_TO_LENGTH && stream_length(s) > (uint64_t)t->length) {
        n = stream_length(s) - (uint64_t)t->length;
    }
    n = t->is_approximate ? whole_blocks(s, t, stream_block(c), n) : n;
    if (n > 0 && t->policy > REFERENCES_KEEP) {
        n = trim_by_policy(s, t, n);
    } else if (n > 0) {
        tree_remove_range(s->object, STREAM_ENTRIES, 0, n);
    }
    if (n > 0) {
        call_notify(c, EVENT_STREAM, "xtrim", call_key(c, 0));
    }
    return n;
}

void cmd_xtrim(struct call *c)
{
    struct trim t = {0};
    struct stream s;
    size_t at;

    if (!read_trim(c, false, &at, &t)) {
        return;
    }
    if (at < c->argc) {
        call_fail_syntax(c);
    } else if (is_consistent(c, &t, false) && call_stream(c, 0, false, &s)) {
        reply_integer(&c->reply, s.object == NULL ? 0 : (int64_t)trim(c, &s, &t));
    }
}

/* ---- adding ---- */

/* "*", "5-*" or "5-3". */
struct wanted_id {
    struct stream_id id;
    bool has_ms, has_seq;
};

static bool read_wanted_id(struct call *c, struct bytes word, struct wanted_id *ret)
{
    *ret = (struct wanted_id){.has_ms = !word_is(word, "*")};
    if (!ret->has_ms) {
        return true;
    }
    if (word.n > 2 && word_is((struct bytes){word.p + word.n - 2, 2}, "-*")) {
        const struct bytes ms = {word.p, word.n - 2};
        struct stream_id other;

        /* The default shows only if there is no second dash. */
        if (word_to_id(ms, 0, &ret->id) && word_to_id(ms, 1, &other) && other.seq != ret->id.seq) {
            return true;
        }
    }
    ret->has_seq = true;
    return call_id(c, word, &ret->id);
}

/* BLK-8: a clock only proposes. The stored last id decides, so ids rise whatever it says. */
static bool choose_id(struct call *c, struct stream_id last, struct wanted_id *w)
{
    if (stream_id_compare(last, STREAM_ID_MAX) == 0) {
        return refuse(c, "The stream has exhausted the last possible ID, unable to add more items");
    }
    if (!w->has_ms) {
        w->id = (struct stream_id){
            call_cluster_date_ms(c) < 0 ? 0 : (uint64_t)call_cluster_date_ms(c), 0};
        if (w->id.ms <= last.ms) {
            w->id = last;
            (void)stream_id_next(&w->id);
        }
    } else if (!w->has_seq && w->id.ms == last.ms) {
        w->id.seq = last.seq + 1;
    }
    return stream_id_compare(w->id, last) > 0 ||
           refuse(c, "The ID specified in XADD is equal or smaller than the target stream top "
                     "item");
}

/* FWD-1: workers may be waiting then. Only the first group is looked at, because this is a hint. */
static bool is_drained(struct stream *s)
{
    struct stream_group g;

    return tree_count(s->object, STREAM_GROUPS) > 0 && stream_group_at(s, 0, &g) &&
           stream_id_compare(g.last_id, s->last_id) == 0;
}

void cmd_xadd(struct call *c)
{
    struct wanted_id w = {0};
    struct trim t = {0};
    struct stream s;
    size_t at;

    if (!read_trim(c, true, &at, &t) || (at < c->argc && !read_wanted_id(c, c->argv[at], &w)) ||
        !is_consistent(c, &t, true)) {
        return;
    }
    if (at + 3 > c->argc || (c->argc - at) % 2 == 0) {
        call_fail_arity(c);
        return;
    }
    if (w.has_seq && stream_id_compare(w.id, STREAM_ID_MIN) == 0) {
        reply_error(&c->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    if (!call_stream(c, 0, !t.keeps_absent, &s)) {
        return;
    }
    if (s.object == NULL) {
        reply_null(&c->reply);
    } else if (choose_id(c, s.last_id, &w)) {
        call_cell(c, 0)->was_drained = is_drained(&s);
        stream_append_entry(&s, w.id, c->argv + at + 1, c->argc - at - 1);
        s.last_id = w.id;
        s.entries_added++;
        stream_save(&s);
        call_notify(c, EVENT_STREAM, "xadd", call_key(c, 0));
        (void)trim(c, &s, &t);
        reply_id(&c->reply, w.id);
    }
}

/* ---- setting the counters ---- */

struct counters {
    struct stream_id last, max_deleted;
    int64_t added; /* -1: as it is */
};

static bool read_counters(struct call *c, struct counters *ret)
{
    bool ok = call_id(c, c->argv[2], &ret->last);

    for (size_t i = 3; ok && i < c->argc; i += 2) {
        const struct bytes option = i + 1 < c->argc ? c->argv[i] : word_of("");

        if (word_is(option, "entriesadded")) {
            ok = call_integer(c, c->argv[i + 1], &ret->added) &&
                 (ret->added >= 0 || refuse(c, "entries_added must be positive"));
        } else if (word_is(option, "maxdeletedid")) {
            ok = call_id(c, c->argv[i + 1], &ret->max_deleted) &&
                 (stream_id_compare(ret->last, ret->max_deleted) >= 0 ||
                  refuse(c, "The ID specified in XSETID is smaller than the provided "
                            "max_deleted_entry_id"));
        } else {
            ok = refuse(c, "syntax error");
        }
    }
    return ok;
}

static bool counters_fit(struct call *c, struct stream *s, const struct counters *n)
{
    if (s->object == NULL) {
        return refuse(c, "no such key");
    }
    if (stream_id_compare(n->last, s->max_deleted_id) < 0) {
        return refuse(c, "The ID specified in XSETID is smaller than current max_deleted_entry_id");
    }
    if (stream_entries_up_to(s, n->last) < stream_length(s)) {
        return refuse(c, "The ID specified in XSETID is smaller than the target stream top item");
    }
    return n->added < 0 || (uint64_t)n->added >= stream_length(s) ||
           refuse(c, "The entries_added specified in XSETID is smaller than the target stream "
                     "length");
}

void cmd_xsetid(struct call *c)
{
    struct counters n = {.added = -1};
    struct stream s;

    if (!read_counters(c, &n) || !call_stream(c, 0, false, &s) || !counters_fit(c, &s, &n)) {
        return;
    }
    s.last_id = n.last;
    s.entries_added = n.added < 0 ? s.entries_added : (uint64_t)n.added;
    if (stream_id_compare(n.max_deleted, STREAM_ID_MIN) != 0) {
        s.max_deleted_id = n.max_deleted;
    }
    stream_note_counters_set(&s);
    call_notify(c, EVENT_STREAM, "xsetid", call_key(c, 0));
    reply_ok(&c->reply);
}
