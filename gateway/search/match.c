// SPDX-License-Identifier: Apache-2.0
/*
 * Finds and scores the rows that match a query. One pass over the rows finds all its words and
 * tags, however many there are. The tree is then evaluated on sets of rows.
 */
#include "common/prefetch.h"
#include "gateway/search/run.h"

#include <libstemmer.h>
#include <math.h>

enum { GAP_WORDS = 100 }; /* between two texts, so that no phrase spans them */

/* A node that a word of the dictionary satisfies. */
struct use {
    const struct use *next;
    const struct node *node;
    bool is_by_stem;
};

struct hit {
    const struct hit *next;
    uint32_t row;
    float frequency; /* weighted by the fields */
};

struct node_state {
    struct hit *hits;
    size_t hits_n;
    struct bits matches; /* only where scoring needs them */
};

struct matcher {
    struct run *run;
    struct job *job;
    const struct rows *rows;
    const struct use **uses; /* for each word */
    struct bits used;        /* the words that have uses; small enough for the fastest cache */
    uint32_t words_end;
    struct bits searched; /* fields */
    struct node_state *states;
    ARRAY(uint64_t *) spare_sets;
    double rows_n, mean_length;
};

static void add_use(struct matcher *m, uint32_t id, const struct node *node, bool is_by_stem)
{
    struct use *use = id == 0 || id >= m->words_end ? nullptr : job_take(m->job, 1, sizeof(*use));

    if (use != nullptr) {
        *use = (struct use){m->uses[id], node, is_by_stem};
        m->uses[id] = use;
        bits_put(m->used, id, true);
    }
}

/* The dictionary changes during a pause, but never in the words of the view's rows. */
static void find_words(struct matcher *m, const struct node *node, struct sb_stemmer *stemmer)
{
    const struct dictionary *d = &m->rows->dictionary;

    if (node->pattern.characters.n > 0) {
        for (uint32_t id = 1; id < m->words_end && !m->job->has_failed; id++) {
            const struct word *w = dictionary_word(d, id);
            uint64_t steps = 10;

            if (w->text != nullptr && pattern_matches(&node->pattern, word_text(w), &steps)) {
                add_use(m, id, node, false);
            }
            job_spend(m->job, steps);
        }
        return;
    }
    const uint32_t exact = dictionary_find(d, node->text);
    const struct bytes stem = text_stem(node->is_stemmed ? stemmer : nullptr, node->text);

    m->job->has_failed = m->job->has_failed || stem.p == nullptr;
    add_use(m, exact, node, false);
    for (uint32_t id = 0; node->is_stemmed && (id = dictionary_find_stem(d, stem, id)) != 0;) {
        add_use(m, id == exact ? 0 : id, node, true);
    }
}

static void find_all_words(struct matcher *m)
{
    const struct search_request *q = m->run->request;
    struct sb_stemmer *stemmer = nullptr;

    for (size_t i = 0; i < q->query.nodes.n && job_spend(m->job, 500); i++) {
        const struct node *node = q->query.nodes.items[i];

        if (node->kind != NODE_WORD) {
            continue;
        }
        if (m->uses == nullptr) {
            m->uses = job_take(m->job, m->words_end, sizeof(const struct use *));
            m->used = bits_new(m->job, m->words_end);
        }
        if (node->is_stemmed && stemmer == nullptr &&
            (stemmer = sb_stemmer_new(q->language, nullptr)) == nullptr) {
            m->job->memory->failed = m->job->has_failed = true;
        }
        for (size_t k = 0; k < node->fields.n; k++) {
            m->searched.words[k] |= node->fields.words[k];
        }
        if (node->field != nullptr) {
            bits_put(m->searched, node->field->index, true);
        }
        if (!m->job->has_failed) {
            find_words(m, node, stemmer);
        }
    }
    sb_stemmer_delete(stemmer);
}

static bool use_applies(const struct use *use, const struct field *f)
{
    return (use->node->field == f || bits_has(use->node->fields, f->index)) &&
           !(use->is_by_stem && (f->flags & FIELD_NO_STEM) != 0);
}

static void add_hits(struct matcher *m, const struct use *use, const struct field *f, uint32_t row)
{
    for (; use != nullptr && job_spend(m->job, 10); use = use->next) {
        struct node_state *state = &m->states[use->node->index];
        struct hit *hit = state->hits;

        if (!use_applies(use, f)) {
            continue;
        }
        if (hit != nullptr && hit->row == row) {
            hit->frequency += (float)f->weight;
        } else if ((hit = job_take(m->job, 1, sizeof(*hit))) != nullptr) {
            *hit = (struct hit){state->hits, row, (float)f->weight};
            state->hits = hit;
            state->hits_n++;
        }
    }
}

/* Returns the first position from i on whose word has a use, or `end`. */
static inline size_t next_used(const uint64_t *used, const uint32_t *ids, size_t i, size_t end)
{
    while (i < end && (used[ids[i] / 64] >> ids[i] % 64 & 1) == 0) {
        i++;
    }
    return i;
}

static void find_hits_in_cell(struct matcher *m, uint32_t field, uint32_t row)
{
    enum { SLICE = 4096, ROWS_AHEAD = 4, BYTES_AHEAD = 512 };
    const struct cell *cell = cell_at(m->rows, field, row);
    const uint32_t *ids = cell_values(cell);
    const size_t n = cell->size / sizeof(*ids);

    if (n > 2 && row + ROWS_AHEAD < m->rows->end) {
        const struct cell *ahead = cell_at(m->rows, field, row + ROWS_AHEAD);

        prefetch(cell_values(ahead), lesser(greater(ahead->size, 1), BYTES_AHEAD));
    }
    for (size_t i = 1; i < n && job_spend(m->job, 8 + lesser(n - i, SLICE));) {
        const size_t end = lesser(i + SLICE, n);

        for (; (i = next_used(m->used.words, ids, i, end)) < end; i++) {
            add_hits(m, m->uses[ids[i]], m->rows->schema->fields.items[field], row);
        }
    }
}

/* Most cells of tags have one word, which decides at once. */
static bool may_have_hits(const struct matcher *m, const struct cell *cell)
{
    const uint32_t *ids = cell_values(cell);

    return cell->size > 2 * sizeof(*ids) ||
           (cell->size == 2 * sizeof(*ids) && bits_has(m->used, ids[1]));
}

static void find_hits(struct matcher *m)
{
    const struct bits rows = m->run->view.rows;
    ARRAY(uint32_t) fields = {};

    for (uint32_t field = 0; bits_next(m->searched, &field); field++) {
        ARRAY_ADD(m->job, &fields, field);
    }
    for (size_t i = 0; m->uses != nullptr && i < rows.n && job_spend(m->job, fields.n * 64 * 4);
         i++) {
        for (uint64_t left = rows.words[i]; left != 0; left &= left - 1) {
            const uint32_t row = (uint32_t)(64 * i) + (uint32_t)__builtin_ctzll(left);

            for (size_t k = 0; k < fields.n; k++) {
                if (may_have_hits(m, cell_at(m->rows, fields.items[k], row))) {
                    find_hits_in_cell(m, fields.items[k], row);
                }
            }
        }
    }
}

/* The search of one row for a stretch that has a word of each part of an AND. */
struct proximity {
    const struct node *node;
    node_array parts;
    /* Where each part was last seen, or 0. In order: where the latest stretch begins that has all
     * parts up to this one. */
    uint64_t *seen;
    uint64_t position;
};

static bool completes_stretch(struct matcher *m, struct proximity *p, const struct use *uses,
                              const struct field *f)
{
    uint64_t start = UINT64_MAX;

    for (size_t i = p->parts.n; i-- > 0;) {
        const struct node *part = p->parts.items[i];

        for (const struct use *use = uses; use != nullptr && job_spend(m->job, 5);
             use = use->next) {
            if (use->node->index >= part->first && use->node->index <= part->index &&
                use_applies(use, f)) {
                p->seen[i] = p->node->is_in_order && i > 0 ? p->seen[i - 1] : p->position;
            }
        }
        start = lesser(start, p->seen[i]);
    }
    const uint64_t length = p->position + 1 - start;

    return start > 0 && length - lesser(length, p->parts.n) <= p->node->slop;
}

static bool has_stretch(struct matcher *m, struct proximity *p, uint32_t row)
{
    memset(p->seen, 0, p->parts.n * sizeof(*p->seen));
    for (uint32_t field = 0; bits_next(m->searched, &field); field++) {
        const struct cell *cell = cell_at(m->rows, field, row);
        const uint32_t *ids = cell_values(cell);

        p->position += GAP_WORDS;
        for (size_t i = 1; i < cell->size / sizeof(*ids) && job_spend(m->job, 3); i++) {
            p->position += ids[i] == 0 ? GAP_WORDS : 1;
            if (bits_has(m->used, ids[i]) &&
                completes_stretch(m, p, m->uses[ids[i]], m->rows->schema->fields.items[field])) {
                return true;
            }
        }
    }
    return false;
}

static void keep_close(struct matcher *m, const struct node *node, struct bits set)
{
    struct proximity p = {.node = node};

    for (size_t i = 0; i < node->children.n; i++) {
        if (node->children.items[i]->is_text) {
            ARRAY_ADD(m->job, &p.parts, node->children.items[i]);
        }
    }
    p.seen = p.parts.n < 2 ? nullptr : job_take(m->job, p.parts.n, sizeof(*p.seen));
    for (uint32_t row = 0; p.seen != nullptr && bits_next(set, &row) && job_spend(m->job, 20);
         row++) {
        bits_put(set, row, has_stretch(m, &p, row));
    }
}

static bool cell_matches(struct matcher *m, const struct node *node, const struct cell *cell)
{
    const double *numbers = cell_values(cell);
    double distance;

    if (node->kind == NODE_MISSING) {
        return !cell->is_present;
    }
    for (size_t i = 0; i < cell->size / sizeof(*numbers); i++) {
        if (node->kind == NODE_AREA
                ? area_contains(&node->area, point_of_score(numbers[i]), &distance)
                : numbers[i] >= node->min && numbers[i] <= node->max) {
            job_spend(m->job, node->kind == NODE_AREA ? 50 : 0);
            return true;
        }
        job_spend(m->job, node->kind == NODE_AREA ? 50 : 2);
    }
    return false;
}

/* Returns a copy, which has no words if the job has failed. Sets that were put aside are reused. */
static struct bits copy_set(struct matcher *m, struct bits set)
{
    struct bits copy = m->spare_sets.n > 0 && !m->job->has_failed
                           ? (struct bits){m->spare_sets.items[--m->spare_sets.n], set.n}
                           : bits_new(m->job, 64 * set.n);

    if (copy.words != nullptr && set.words != nullptr) {
        memcpy(copy.words, set.words, copy.n * sizeof(uint64_t));
    }
    return copy;
}

static void remove_set(struct matcher *m, struct bits set, struct bits removed)
{
    for (size_t i = 0; i < set.n && i < removed.n; i++) {
        set.words[i] &= ~removed.words[i];
    }
    ARRAY_ADD(m->job, &m->spare_sets, removed.words);
    job_spend(m->job, 2 * set.n);
}

static void keep_matches(struct matcher *m, const struct node *node, struct bits set);

/* Removes from `rest` the rows of `set` that match. For a word this takes no pass over a set. */
static void remove_matches(struct matcher *m, const struct node *node, struct bits set,
                           struct bits rest)
{
    if (node->kind == NODE_WORD && !node->is_constant) {
        for (const struct hit *hit = m->states[node->index].hits;
             hit != nullptr && job_spend(m->job, 3); hit = hit->next) {
            bits_put(rest, hit->row, false);
        }
        return;
    }
    const struct bits matches = copy_set(m, set);

    keep_matches(m, node, matches);
    remove_set(m, rest, matches);
}

/* A word or an OR keeps all rows but those that no alternative removes. */
static void keep_any(struct matcher *m, const struct node *node, struct bits set)
{
    const struct bits unmatched = copy_set(m, set);
    const struct node word = {.kind = NODE_WORD, .index = node->index};

    remove_matches(m, &word, set, unmatched);
    for (size_t i = 0; i < node->children.n && job_spend(m->job, 10); i++) {
        remove_matches(m, node->children.items[i], set, unmatched);
    }
    remove_set(m, set, unmatched);
}

static void keep_all(struct matcher *m, const struct node *node, struct bits set)
{
    for (int pass = 0; pass < 2; pass++) { /* Vectors cost most, so they see the fewest rows. */
        for (size_t i = 0; i < node->children.n; i++) {
            if ((node->children.items[i]->kind == NODE_RANGE) == (pass == 1)) {
                keep_matches(m, node->children.items[i], set);
            }
        }
    }
    if (node->is_in_order || node->slop != UINT64_MAX) {
        keep_close(m, node, set);
    }
}

static void keep_matches(struct matcher *m, const struct node *node, struct bits set)
{
    if (!job_spend(m->job, 20 + set.n)) {
        return;
    }
    switch (node->kind) {
    case NODE_EVERYTHING:
        break;
    case NODE_NUMBERS:
    case NODE_AREA:
    case NODE_MISSING:
        for (uint32_t row = 0; bits_next(set, &row) && job_spend(m->job, 8); row++) {
            bits_put(set, row, cell_matches(m, node, cell_at(m->rows, node->field->index, row)));
        }
        break;
    case NODE_RANGE:
        keep_in_range(m->run, node->clause, set);
        break;
    case NODE_AND:
        keep_all(m, node, set);
        break;
    case NODE_WORD:
    case NODE_OR:
        keep_any(m, node, set);
        break;
    case NODE_NOT:
        remove_matches(m, node->children.items[0], set, set);
        break;
    case NODE_OPTIONAL: /* It removes nothing, but scoring needs the matches of its child. */
        remove_matches(m, node->children.items[0], set, (struct bits){});
        break;
    }
    if (m->run->request->needs_scores && node->is_scored &&
        (node->kind == NODE_AND || node->is_constant)) {
        m->states[node->index].matches = copy_set(m, set);
    }
}

static void score_word(struct matcher *m, const struct node_state *state, struct bits set,
                       double weight)
{
    const enum scorer scorer = m->run->request->scorer;
    const double n = fmax((double)state->hits_n, 1);
    const double rarity = scorer >= BM25 ? ilogb(1 + (m->rows_n + 1) / n)
                                         : log(1 + (m->rows_n - n + 0.5) / (n + 0.5));

    for (const struct hit *hit = state->hits; hit != nullptr && job_spend(m->job, 20);
         hit = hit->next) {
        const double f = (double)hit->frequency, length = row_at(m->rows, hit->row)->length;
        double score = f;

        if (scorer < BM25) {
            score = f * 2.2 / (f + 1.2 * (0.25 + 0.75 * length / m->mean_length));
        } else if (scorer == BM25) {
            score = f / (f + 1.2 * (0.5 + 0.5 * m->mean_length));
        }
        m->run->round.scores[hit->row] += bits_has(set, hit->row) ? weight * rarity * score : 0;
    }
}

/* A word counts only in the rows in which all clauses around it match. */
static void add_scores(struct matcher *m, const struct node *node, struct bits set, double weight)
{
    const struct node_state *state = &m->states[node->index];

    if (!node->is_scored || !job_spend(m->job, 20 + state->matches.n)) {
        return;
    }
    for (size_t i = 0; i < state->matches.n; i++) {
        state->matches.words[i] &= set.words[i];
    }
    set = state->matches.n > 0 ? state->matches : set;
    weight *= node->weight;
    if (node->is_constant) {
        for (uint32_t row = 0; bits_next(set, &row) && job_spend(m->job, 3); row++) {
            m->run->round.scores[row] += weight;
        }
        return;
    }
    score_word(m, state, set, weight);
    for (size_t i = 0; i < node->children.n; i++) {
        add_scores(m, node->children.items[i], set, weight);
    }
}

/* How often the most frequent word occurs in a row's texts. `counts` is zero before and after. */
static double top_frequency(struct matcher *m, uint32_t row, uint32_t *counts)
{
    const size_t n = m->rows->schema->fields.n;
    uint64_t top = 1;

    for (size_t k = 0; k < 2 * n; k++) {
        const struct cell *cell = cell_at(m->rows, (uint32_t)(k % n), row);
        const uint32_t *ids = cell_values(cell);
        const bool is_text = m->rows->schema->fields.items[k % n]->type == FIELD_TEXT;

        for (size_t i = 1; job_spend(m->job, 4) && is_text && i < cell->size / sizeof(*ids); i++) {
            counts[ids[i]] = k < n && ids[i] != 0 ? counts[ids[i]] + 1 : 0;
            top = greater(top, counts[ids[i]]);
        }
    }
    return (double)top;
}

static void score_matches(struct matcher *m, struct bits set)
{
    const enum scorer scorer = m->run->request->scorer;
    uint32_t *counts = job_take(m->job, scorer == TFIDF ? m->words_end : 0, sizeof(*counts));
    double *scores = m->run->round.scores = job_take(m->job, 64 * set.n, sizeof(*scores));
    double top = 0;

    if (counts == nullptr || scores == nullptr) {
        return;
    }
    m->rows_n = (double)bits_count(m->run->view.rows);
    m->mean_length = fmax((double)m->run->view.length, 1) / fmax(m->rows_n, 1);
    add_scores(m, m->run->request->query.root, set, 1);
    for (uint32_t row = 0; bits_next(set, &row) && job_spend(m->job, 10); row++) {
        scores[row] = (scorer == DOCSCORE ? 1 : scores[row]) * m->rows->schema->score;
        if (scorer == TFIDF) {
            scores[row] /= top_frequency(m, row, counts);
        } else if (scorer == TFIDF_DOCNORM) {
            scores[row] /= fmax(row_at(m->rows, row)->length, 1);
        } else if (scorer == BM25STD_TANH) {
            scores[row] = tanh(scores[row] / 4);
        }
        top = top > scores[row] ? top : scores[row];
    }
    for (uint32_t row = 0;
         scorer == BM25STD_NORM && top > 0 && bits_next(set, &row) && job_spend(m->job, 5); row++) {
        scores[row] /= top;
    }
}

struct bits match_query(struct run *r)
{
    const struct search_request *q = r->request;
    struct matcher m = {
        .run = r, .job = &r->round.job, .rows = r->rows, .words_end = r->rows->dictionary.end};
    const struct bits set = copy_set(&m, r->view.rows);

    m.searched = bits_new(m.job, r->rows->schema->fields.n);
    m.states = job_take(m.job, q->query.nodes.n, sizeof(*m.states));
    for (uint32_t row = 0; q->has_keys && bits_next(set, &row) && job_spend(m.job, 60); row++) {
        bits_put(set, row, names_get(q->keys, row_key(r->rows, row)) != nullptr);
    }
    find_all_words(&m);
    find_hits(&m);
    keep_matches(&m, q->query.root, set);
    if (q->needs_scores) {
        score_matches(&m, set);
    }
    return set;
}
