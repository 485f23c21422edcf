// SPDX-License-Identifier: Apache-2.0
/*
 * The search of linear.c with all keys as one register: take a transaction that nothing must
 * precede, and go back when a read does not fit. Lists are compared by 64-bit digests.
 */
#include "common/prng.h"
#include "sim/check/serial.h"
#include "sim/grow.h"

#include <string.h>

enum { VISITS_MAX = 1 << 20, BUCKETS = 1 << 18, OPTIONAL_MAX = 64 };
/* A batch of unknown outcome leaves many optional transactions, and so many visits of one state. */
enum { COMPARISONS_MAX = 1 << 25 };

struct cell {
    uint64_t digest;  /* 0: the list is empty. */
    uint64_t expires; /* From then on it may be empty; 0: never. */
};

struct candidate {
    const struct serial_txn *txn;
    const struct candidate *follows;
    uint64_t *digests; /* Of each step that reads. */
    uint64_t ret;
    uint64_t optional; /* Its bit, if an order may leave it out. */
    bool writes, taken;
};

/* One position of the order under construction. */
struct frame {
    struct cell cells[SERIAL_SEARCH_KEYS];
    uint64_t required, optional; /* What is taken: a digest of the former, the latter as bits. */
    size_t next;                 /* Counts the candidates twice: the required ones come first. */
    struct candidate *last;
};

struct visit {
    uint64_t state, optional;
    uint32_t next; /* In its bucket, + 1. */
};

struct search {
    struct candidate *candidates;
    size_t n, optional_n;
    uint64_t all_expired;
    struct visit *visits;
    size_t visits_n, visits_cap, comparisons_n;
    uint32_t *buckets;
};

static uint64_t mix(uint64_t digest, uint64_t more)
{
    struct prng first = {.state = digest};
    struct prng second = {.state = prng_u64(&first) ^ more};

    return prng_u64(&second) | 1;
}

/* ---- which transactions count ---- */

static bool shows(const struct serial_txn *t, const struct serial_step *append)
{
    for (const struct serial_step *s = t->steps; s < t->steps + t->steps_n; s++) {
        for (size_t i = 0; s->kind == SERIAL_READ && s->key == append->key && i < s->list_n; i++) {
            if (s->list[i] == append->number) {
                return true;
            }
        }
    }
    return false;
}

/* A transaction of unknown outcome has happened if a committed one saw it. It can be left out if it
 * explains no read: nobody saw its numbers, and it leaves no key empty. */
static enum serial_status infer(const struct serial_txn *txns, size_t n, const struct serial_txn *t)
{
    enum serial_status status = SERIAL_FAILED;
    uint32_t emptied = 0;

    for (const struct serial_step *s = t->steps; s < t->steps + t->steps_n; s++) {
        if (s->kind == SERIAL_CLEAR || s->ttl != 0) {
            emptied |= 1U << s->key;
        } else if (s->kind == SERIAL_APPEND) {
            emptied &= ~(1U << s->key);
        }
        for (size_t i = 0; s->kind == SERIAL_APPEND && i < n; i++) {
            if (&txns[i] != t && txns[i].status != SERIAL_FAILED && shows(&txns[i], s)) {
                status = status == SERIAL_OK ? status : txns[i].status;
            }
        }
    }
    return status == SERIAL_FAILED && emptied != 0 ? SERIAL_UNKNOWN : status;
}

static void add_candidate(struct search *s, const struct serial_txn *txns,
                          const struct serial_txn *t, bool optional)
{
    struct candidate *c = &s->candidates[s->n++];

    c->txn = t;
    for (const struct candidate *e = c; t->follows != 0 && c->follows == NULL; e--) {
        CHECK(e > s->candidates);
        c->follows = e[-1].txn == &txns[t->follows - 1] ? e - 1 : NULL;
    }
    c->ret = t->status == SERIAL_OK ? t->ret : LINEAR_NEVER;
    c->optional = optional ? UINT64_C(1) << s->optional_n++ % OPTIONAL_MAX : 0;
    c->digests = zeroed(t->steps_n, sizeof(*c->digests));
    for (size_t i = 0; i < t->steps_n; i++) {
        CHECK(t->steps[i].key < SERIAL_SEARCH_KEYS);
        c->writes = c->writes || t->steps[i].kind != SERIAL_READ;
        for (size_t j = 0; j < t->steps[i].list_n; j++) {
            c->digests[i] = mix(c->digests[i], (uint64_t)t->steps[i].list[j]);
        }
    }
}

/* ---- the search ---- */

/* Returns false if a read does not fit. A key expires when the first read needs it to. */
static bool execute(const struct search *s, const struct candidate *c, struct cell *cells)
{
    for (size_t i = 0; i < c->txn->steps_n; i++) {
        const struct serial_step *step = &c->txn->steps[i];
        struct cell *cell = &cells[step->key];
        bool may_expire = cell->expires != 0 && cell->expires <= c->ret;

        if (step->kind == SERIAL_APPEND) {
            cell->digest = mix(cell->digest, (uint64_t)step->number);
            cell->expires = step->ttl != 0 ? c->txn->call + step->ttl : 0;
        } else if (step->kind == SERIAL_CLEAR || (may_expire && step->list_n == 0)) {
            *cell = (struct cell){0};
        } else if (cell->digest != c->digests[i] || (may_expire && c->txn->call > s->all_expired)) {
            return false;
        }
    }
    return true;
}

/* A state is not new if it was reached before with a subset of its optional transactions. */
static bool is_new(struct search *s, const struct frame *f)
{
    uint64_t state = f->required;
    uint32_t *bucket;

    for (size_t i = 0; i < SERIAL_SEARCH_KEYS; i++) {
        state = mix(state, f->cells[i].digest);
    }
    bucket = &s->buckets[(state >> 1) % BUCKETS];
    s->visits = grow(s->visits, s->visits_n, &s->visits_cap, sizeof(*s->visits));
    for (uint32_t i = *bucket; i != 0; i = s->visits[i - 1].next) {
        s->comparisons_n += s->visits[i - 1].state == state;
        if (s->visits[i - 1].state == state && (s->visits[i - 1].optional & ~f->optional) == 0) {
            return false;
        }
    }
    s->visits[s->visits_n++] = (struct visit){state, f->optional, *bucket};
    *bucket = (uint32_t)s->visits_n;
    return true;
}

/* The required transaction that returned first of those that are left; NULL if none is. */
static const struct candidate *most_urgent(const struct search *s)
{
    const struct candidate *first = NULL;

    for (const struct candidate *c = s->candidates; c < s->candidates + s->n; c++) {
        if (!c->taken && c->optional == 0 && (first == NULL || c->ret < first->ret)) {
            first = c;
        }
    }
    return first;
}

/* Fills `to` with the next untried successor of `f`, if there is one. */
static bool advance(struct search *s, struct frame *f, uint64_t called_by, struct frame *to)
{
    while (f->next < 2 * s->n) {
        bool optional = f->next >= s->n;
        size_t place = f->next++ - (optional ? s->n : 0);
        struct candidate *c = &s->candidates[place];

        if (c->taken || (c->optional != 0) != optional || c->txn->call > called_by ||
            (c->follows != NULL && !c->follows->taken)) {
            continue;
        }
        *to = *f;
        if (!execute(s, c, to->cells)) {
            continue;
        }
        if (!c->writes && memcmp(to->cells, f->cells, sizeof(f->cells)) == 0) {
            f->next = 2 * s->n; /* Nothing is gained by putting off a read that fits. */
        }
        to->required += optional ? 0 : mix(0, place);
        to->optional |= c->optional;
        to->next = 0;
        to->last = c;
        if (is_new(s, to)) {
            c->taken = true;
            return true;
        }
    }
    return false;
}

static enum linear_verdict explore(struct search *s, struct frame *frames, uint64_t *ret_stuck)
{
    uint64_t furthest = 0;

    for (struct frame *f = frames; s->visits_n < VISITS_MAX && s->comparisons_n < COMPARISONS_MAX &&
                                   s->optional_n <= OPTIONAL_MAX;) {
        const struct candidate *urgent = most_urgent(s);

        if (urgent == NULL) {
            return LINEAR_YES;
        }
        if (urgent->ret >= furthest) {
            furthest = urgent->ret;
            *ret_stuck = urgent->txn->name;
        }
        if (advance(s, f, urgent->ret, f + 1)) {
            f++;
        } else if (f == frames) {
            return LINEAR_NO;
        } else {
            f->last->taken = false;
            f--;
        }
    }
    return LINEAR_GAVE_UP;
}

enum linear_verdict serial_search(const struct serial_txn *txns, size_t n, uint64_t all_expired,
                                  uint64_t *ret_stuck)
{
    struct search s = {.candidates = zeroed(n, sizeof(*s.candidates)),
                       .buckets = zeroed(BUCKETS, sizeof(*s.buckets)),
                       .all_expired = all_expired};
    struct frame *frames = zeroed(n + 1, sizeof(*frames));
    enum linear_verdict verdict;

    for (const struct serial_txn *t = txns; t < txns + n; t++) {
        enum serial_status status = t->status == SERIAL_UNKNOWN ? infer(txns, n, t) : t->status;

        if (status != SERIAL_FAILED) {
            add_candidate(&s, txns, t, status == SERIAL_UNKNOWN);
        }
    }
    verdict = explore(&s, frames, ret_stuck);
    for (size_t i = 0; i < s.n; i++) {
        free(s.candidates[i].digests);
    }
    free(s.candidates);
    free(s.buckets);
    free(s.visits);
    free(frames);
    return verdict;
}
