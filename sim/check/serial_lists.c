// SPDX-License-Identifier: Apache-2.0
/*
 * The longest read of a list shows the order of its appends, and every other read must be a prefix
 * of it. That gives all dependencies between transactions. The history is strictly serializable
 * exactly if they and the order of real time have no cycle. The method is that of Elle (Kingsbury
 * and Alvaro, 2020).
 */
#include "sim/check/graph.h"
#include "sim/check/serial.h"
#include "sim/grow.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const uint32_t NONE = UINT32_MAX;

enum { NAME_MAX_LEN = 47 };

/* Why one transaction precedes another. The label of such an edge is a step. */
enum reason { WRITE_WRITE, WRITE_READ, READ_WRITE, REAL_TIME, SENT_FIRST, REASONS_N };

struct txn {
    uint64_t name, call, ret;
    enum serial_status status;
    bool took_effect;
    size_t follows;
};

struct step {
    int64_t number;
    uint32_t txn, key;
    uint32_t at;  /* A read's length; an append's place in the list, or NONE if nobody saw it. */
    uint32_t own; /* The last append to the key before this step in its transaction, or NONE. */
    bool is_read;
};

struct key {
    char name[NAME_MAX_LEN + 1];
    int64_t *list; /* The longest that was read, by the transaction `reader`. */
    size_t n, cap;
    uint32_t *appends; /* The step that wrote each element. */
    uint32_t reader, last_append, last_full_reader;
    uint32_t end; /* The node after all reads of the whole list and before all unseen appends. */
};

struct serial_lists {
    struct txn *txns;
    struct step *steps;
    struct key *keys;
    size_t txns_n, txns_cap, steps_n, steps_cap, keys_n, keys_cap;
    struct graph graph;
    char why[SERIAL_WHY_MAX]; /* It is empty until something is wrong. */
};

/* For sorting and finding appends by key and number, and returns by time. */
struct entry {
    uint64_t value;
    uint32_t key, place;
};

__attribute__((format(printf, 2, 3))) static void say(struct serial_lists *h, const char *format,
                                                      ...)
{
    size_t n = strlen(h->why);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(h->why + n, sizeof(h->why) - n, format, args);
    va_end(args);
}

static bool is_wrong(const struct serial_lists *h)
{
    return h->why[0] != '\0';
}

/* ---- recording ---- */

struct serial_lists *serial_lists_new(void)
{
    return zeroed(1, sizeof(struct serial_lists));
}

void serial_lists_free(struct serial_lists *h)
{
    for (size_t i = 0; i < h->keys_n; i++) {
        free(h->keys[i].list);
        free(h->keys[i].appends);
    }
    free(h->keys);
    free(h->steps);
    free(h->txns);
    free(h->graph.edges);
    free(h);
}

void serial_lists_add_key(struct serial_lists *h, const char *name)
{
    struct key k = {.last_append = NONE, .last_full_reader = NONE};

    (void)snprintf(k.name, sizeof(k.name), "%s", name);
    h->keys = grow(h->keys, h->keys_n, &h->keys_cap, sizeof(k));
    h->keys[h->keys_n++] = k;
}

static void merge_read(struct serial_lists *h, uint32_t txn, const struct serial_step *read)
{
    struct key *k = &h->keys[read->key];

    for (size_t i = 0; i < read->list_n && !is_wrong(h); i++) {
        if (i == k->n) {
            k->list = grow(k->list, k->n, &k->cap, sizeof(*k->list));
            k->list[k->n++] = read->list[i];
            k->reader = txn;
        } else if (k->list[i] != read->list[i]) {
            say(h,
                "incompatible reads: element %zu of key %s is %" PRId64 " for T%" PRIu64
                " and %" PRId64 " for T%" PRIu64,
                i + 1, k->name, k->list[i], h->txns[k->reader].name, read->list[i],
                h->txns[txn].name);
        }
    }
}

static void add_step(struct serial_lists *h, uint32_t txn, const struct serial_step *given)
{
    struct key *k = &h->keys[given->key];
    struct step s = {.number = given->number, .txn = txn, .key = given->key, .at = NONE};

    s.own = k->last_append != NONE && h->steps[k->last_append].txn == txn ? k->last_append : NONE;
    if (given->kind == SERIAL_READ) {
        s.is_read = true;
        s.at = (uint32_t)given->list_n;
        merge_read(h, txn, given);
    } else {
        k->last_append = (uint32_t)h->steps_n;
    }
    h->steps = grow(h->steps, h->steps_n, &h->steps_cap, sizeof(s));
    h->steps[h->steps_n++] = s;
}

void serial_lists_add(struct serial_lists *h, const struct serial_txn *txn)
{
    uint32_t place = (uint32_t)h->txns_n++;
    bool ok = txn->status == SERIAL_OK;

    CHECK(h->txns_n + h->steps_n + h->keys_n < NONE / 2 && (!ok || txn->call <= txn->ret));
    h->txns = grow(h->txns, place, &h->txns_cap, sizeof(*h->txns));
    h->txns[place] = (struct txn){txn->name, txn->call, txn->ret, txn->status, ok, txn->follows};
    for (size_t i = 0; i < txn->steps_n; i++) {
        CHECK(txn->steps[i].key < h->keys_n && txn->steps[i].kind != SERIAL_CLEAR);
        /* What a transaction reads need not fit together unless it commits. */
        if (ok || txn->steps[i].kind == SERIAL_APPEND) {
            add_step(h, place, &txn->steps[i]);
        }
    }
}

/* ---- anomalies that need no graph ---- */

static int compare_entries(const void *a, const void *b)
{
    const struct entry *p = a, *q = b;

    if (p->key != q->key) {
        return p->key < q->key ? -1 : 1;
    }
    return (p->value > q->value) - (p->value < q->value);
}

static size_t sort_appends(struct serial_lists *h, struct entry *ret)
{
    size_t n = 0;

    for (uint32_t i = 0; i < h->steps_n; i++) {
        if (!h->steps[i].is_read) {
            ret[n++] = (struct entry){(uint64_t)h->steps[i].number, h->steps[i].key, i};
        }
    }
    qsort(ret, n, sizeof(*ret), compare_entries);
    return n;
}

static bool are_unique(struct serial_lists *h, const struct entry *appends, size_t n)
{
    for (size_t i = 1; i < n && !is_wrong(h); i++) {
        if (compare_entries(&appends[i - 1], &appends[i]) == 0) {
            const struct step *a = &h->steps[appends[i - 1].place];
            const struct step *b = &h->steps[appends[i].place];

            say(h,
                "T%" PRIu64 " and T%" PRIu64 " both append %" PRId64
                " to key %s; each attempt needs numbers of its own",
                h->txns[a->txn].name, h->txns[b->txn].name, a->number, h->keys[a->key].name);
            return false;
        }
    }
    return true;
}

static void find_writers(struct serial_lists *h, uint32_t key, const struct entry *appends,
                         size_t n)
{
    struct key *k = &h->keys[key];

    k->appends = zeroed(k->n, sizeof(*k->appends));
    for (uint32_t i = 0; i < k->n && !is_wrong(h); i++) {
        const struct entry wanted = {.value = (uint64_t)k->list[i], .key = key};
        const struct entry *e = bsearch(&wanted, appends, n, sizeof(wanted), compare_entries);
        struct step *s = e != NULL ? &h->steps[e->place] : NULL;
        uint64_t reader = h->txns[k->reader].name;

        if (s == NULL) {
            say(h, "garbage read: T%" PRIu64 " read %" PRId64 " in key %s, which nobody appended",
                reader, k->list[i], k->name);
        } else if (s->at != NONE) {
            say(h, "duplicate append: T%" PRIu64 " read %" PRId64 " twice in key %s", reader,
                s->number, k->name);
        } else if (h->txns[s->txn].status == SERIAL_FAILED) {
            say(h,
                "aborted read: T%" PRIu64 " read %" PRId64 " in key %s, but T%" PRIu64
                ", which appended it, failed",
                reader, s->number, k->name, h->txns[s->txn].name);
        } else {
            s->at = i;
            k->appends[i] = e->place;
            h->txns[s->txn].took_effect = true;
        }
    }
}

/* A step must meet the appends that its transaction has made so far, and no later ones. */
static void check_own_appends(struct serial_lists *h, const struct step *s)
{
    const struct key *k = &h->keys[s->key];
    uint32_t met = s->at != NONE && s->at > 0 ? k->appends[s->at - 1] : NONE;
    uint64_t name = h->txns[s->txn].name;

    if (s->at != NONE && s->own != NONE && met != s->own) {
        say(h,
            "internal inconsistency: T%" PRIu64 " appended %" PRId64
            " to key %s, but its next %s met a list that does not end with that",
            name, h->steps[s->own].number, k->name, s->is_read ? "read" : "append");
    } else if (s->own == NONE && met != NONE && h->steps[met].txn == s->txn) {
        say(h, "internal inconsistency: T%" PRIu64 " met %" PRId64 " in key %s before appending it",
            name, h->steps[met].number, k->name);
    }
}

/* ---- the graph: transactions, a junction for each key, and one for each return ---- */

static void precedes(struct serial_lists *h, uint32_t from, uint32_t to, enum reason reason,
                     uint32_t step)
{
    graph_add(&h->graph, (struct graph_edge){from, to, reason, step});
}

/* A transaction that reads a whole list and appends to it unseen would precede itself through the
 * key's junction. So it takes the junction's place. */
static void choose_ends(struct serial_lists *h)
{
    for (size_t i = 0; i < h->keys_n; i++) {
        h->keys[i].end = (uint32_t)(h->txns_n + i);
    }
    for (size_t i = 0; i < h->steps_n; i++) {
        const struct step *s = &h->steps[i];
        struct key *k = &h->keys[s->key];

        if (s->is_read && s->at == k->n) {
            k->last_full_reader = s->txn;
        } else if (s->at == NONE && k->last_full_reader == s->txn) {
            k->end = s->txn;
        }
    }
}

static void add_dependencies(struct serial_lists *h, uint32_t step)
{
    const struct step *s = &h->steps[step];
    const struct key *k = &h->keys[s->key];

    if (s->at == NONE) {
        if (h->txns[s->txn].took_effect) {
            precedes(h, k->end, s->txn, READ_WRITE, step);
        }
        return;
    }
    if (s->at > 0) {
        uint32_t met = k->appends[s->at - 1];

        precedes(h, h->steps[met].txn, s->txn, s->is_read ? WRITE_READ : WRITE_WRITE, met);
    }
    if (s->is_read && s->at < k->n) {
        precedes(h, s->txn, h->steps[k->appends[s->at]].txn, READ_WRITE, k->appends[s->at]);
    } else if (s->is_read) {
        precedes(h, s->txn, k->end, READ_WRITE, step);
    }
}

static uint32_t count_before(const struct entry *returns, uint32_t n, uint64_t time)
{
    uint32_t low = 0;

    for (uint32_t high = n; low < high;) {
        uint32_t middle = low + (high - low) / 2;

        if (returns[middle].value < time) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The returns form a chain, and a transaction follows the last return before its call. */
static void add_real_time(struct serial_lists *h)
{
    struct entry *returns = zeroed(h->txns_n, sizeof(*returns));
    uint32_t first = (uint32_t)(h->txns_n + h->keys_n), n = 0;

    for (uint32_t i = 0; i < h->txns_n; i++) {
        if (h->txns[i].status == SERIAL_OK) {
            returns[n++] = (struct entry){.value = h->txns[i].ret, .place = i};
        }
    }
    qsort(returns, n, sizeof(*returns), compare_entries);
    for (uint32_t i = 0; i < n; i++) {
        precedes(h, returns[i].place, first + i + 1, REAL_TIME, NONE);
        precedes(h, first + i, first + i + 1, REAL_TIME, NONE);
    }
    for (uint32_t i = 0; i < h->txns_n; i++) {
        precedes(h, first + count_before(returns, n, h->txns[i].call), i, REAL_TIME, NONE);
        if (h->txns[i].follows != 0) {
            precedes(h, (uint32_t)h->txns[i].follows - 1, i, SENT_FIRST, NONE);
        }
    }
    free(returns);
}

/* ---- explaining a cycle ---- */

static const char *name_of_cycle(const size_t edges_n[REASONS_N])
{
    if (edges_n[SENT_FIRST] != 0) {
        return "order against that of a connection";
    }
    if (edges_n[REAL_TIME] != 0) {
        return edges_n[READ_WRITE] != 0 ? "stale read or lost append" : "order against real time";
    }
    if (edges_n[READ_WRITE] != 0) {
        return edges_n[READ_WRITE] == 1 ? "read skew or lost update" : "write skew or long fork";
    }
    return edges_n[WRITE_READ] != 0 ? "circular information flow" : "write cycle";
}

static void explain_edge(struct serial_lists *h, uint32_t from, const struct graph_edge *e)
{
    const struct step *s = e->kind < REAL_TIME ? &h->steps[e->label] : NULL;
    uint64_t later = h->txns[e->to].name;

    say(h, "\n  T%" PRIu64 " precedes T%" PRIu64 ": ", h->txns[from].name, later);
    if (e->kind == SENT_FIRST) {
        say(h, "it was sent first on their connection");
    } else if (s == NULL) {
        say(h, "it returned before T%" PRIu64 " was called", later);
    } else if (e->kind != READ_WRITE) {
        say(h, "it appended %" PRId64 " to key %s, and T%" PRIu64 " %s that", s->number,
            h->keys[s->key].name, later, e->kind == WRITE_READ ? "read" : "appended behind");
    } else if (s->is_read) {
        say(h, "it read key %s without an append of T%" PRIu64, h->keys[s->key].name, later);
    } else {
        say(h, "it read key %s without the %" PRId64 " that T%" PRIu64 " appended",
            h->keys[s->key].name, s->number, later);
    }
}

static void explain_cycle(struct serial_lists *h, const uint32_t *cycle, size_t n)
{
    const struct graph_edge *edges = h->graph.edges;
    size_t edges_n[REASONS_N] = {0};
    uint32_t from = edges[cycle[0]].from;

    for (size_t i = 0; i < n; i++) {
        edges_n[edges[cycle[i]].kind] += edges[cycle[i]].to < h->txns_n;
    }
    say(h, "%s", name_of_cycle(edges_n));
    for (size_t i = 0; i < n; i++) {
        if (edges[cycle[i]].to < h->txns_n) {
            explain_edge(h, from, &edges[cycle[i]]);
            from = edges[cycle[i]].to;
        }
    }
}

static void check_cycles(struct serial_lists *h)
{
    uint32_t *cycle;
    size_t n;

    h->graph.counted_n = (uint32_t)h->txns_n;
    h->graph.nodes_n = (uint32_t)(2 * h->txns_n + h->keys_n + 1);
    choose_ends(h);
    for (uint32_t i = 0; i < h->steps_n; i++) {
        add_dependencies(h, i);
    }
    add_real_time(h);
    n = graph_find_cycle(&h->graph, &cycle);
    if (n != 0) {
        explain_cycle(h, cycle, n);
    }
    free(cycle);
}

enum linear_verdict serial_lists_check(struct serial_lists *h, char ret_why[SERIAL_WHY_MAX])
{
    struct entry *appends = zeroed(h->steps_n, sizeof(*appends));
    size_t n = sort_appends(h, appends);
    bool can_judge = are_unique(h, appends, n);

    for (uint32_t i = 0; i < h->keys_n; i++) {
        find_writers(h, i, appends, n);
    }
    free(appends);
    for (size_t i = 0; i < h->steps_n && !is_wrong(h); i++) {
        check_own_appends(h, &h->steps[i]);
    }
    if (!is_wrong(h)) {
        check_cycles(h);
    }
    memcpy(ret_why, h->why, sizeof(h->why));
    if (!can_judge) {
        return LINEAR_GAVE_UP;
    }
    return is_wrong(h) ? LINEAR_NO : LINEAR_YES;
}
