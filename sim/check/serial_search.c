// SPDX-License-Identifier: Apache-2.0
/* The model of lists for the search of order.h. Lists are compared by 64-bit digests. */
#include "common/prng.h"
#include "sim/check/order.h"
#include "sim/check/serial.h"
#include "sim/grow.h"

#include <string.h>

struct cell {
    uint64_t digest;   /* 0: the list is empty. */
    uint64_t expires;  /* From then on it may be empty; 0: never. */
    uint64_t sighting; /* Unless 0, the index + 1 of that of its last number that has one. */
};

/* The committed transactions that have read a list with a certain number in it. */
struct sighting {
    size_t *txns;
    size_t n, cap;
};

/* What the search needs to know of a step. */
struct step_facts {
    /* The list that a read has found, or to which an append with a sighting was made. */
    uint64_t digest;
    size_t sighting; /* As in struct cell. */
};

struct lists {
    const struct serial_txn *txns;
    size_t n, keys_n;
    uint64_t all_expired;
    struct step_facts **facts; /* By transaction and step. */
    struct sighting *sightings;
    size_t sightings_n, sightings_cap;
};

static uint64_t mix(uint64_t digest, uint64_t more)
{
    struct prng first = {.state = digest};
    struct prng second = {.state = prng_u64(&first) ^ more};

    return prng_u64(&second) | 1;
}

static uint64_t digest_of(const int64_t *list, size_t n)
{
    uint64_t digest = 0;

    for (size_t i = 0; i < n; i++) {
        digest = mix(digest, (uint64_t)list[i]);
    }
    return digest;
}

/* ---- what the reads tell about the writes ---- */

/* Returns the read of `t` that shows the appended number, and its place there; or NULL. */
static const struct serial_step *find_number(const struct serial_txn *t,
                                             const struct serial_step *append, size_t *ret_place)
{
    for (const struct serial_step *s = t->steps; s < t->steps + t->steps_n; s++) {
        for (size_t i = 0; s->kind == SERIAL_READ && s->key == append->key && i < s->list_n; i++) {
            if (s->list[i] == append->number) {
                *ret_place = i;
                return s;
            }
        }
    }
    return NULL;
}

/* A transaction has happened before a committed one that saw its number has ended. Returns whether
 * any other may have seen it. */
static bool study_append(struct lists *l, size_t txn, size_t step, struct order_op *op)
{
    struct sighting seen = {0};
    bool may_be_seen = false;

    for (size_t i = 0; i < l->n; i++) {
        const struct serial_txn *reader = &l->txns[i];
        size_t place = 0;
        const struct serial_step *read =
            i == txn || reader->status == SERIAL_FAILED
                ? NULL
                : find_number(reader, &l->txns[txn].steps[step], &place);

        may_be_seen = may_be_seen || read != NULL;
        if (read != NULL && reader->status == SERIAL_OK) {
            op->ret =
                op->presence == ORDER_REQUIRED && op->ret < reader->ret ? op->ret : reader->ret;
            op->presence = ORDER_REQUIRED;
            l->facts[txn][step].digest = digest_of(read->list, place);
            seen.txns = grow(seen.txns, seen.n, &seen.cap, sizeof(*seen.txns));
            seen.txns[seen.n++] = i;
        }
    }
    if (seen.n != 0) {
        l->sightings = grow(l->sightings, l->sightings_n, &l->sightings_cap, sizeof(seen));
        l->sightings[l->sightings_n++] = seen;
        l->facts[txn][step].sighting = l->sightings_n;
    }
    return may_be_seen;
}

/* A transaction of unknown outcome can be left out if it explains no read: nobody saw its numbers,
 * and it leaves no key empty. */
static struct order_op study(struct lists *l, size_t txn)
{
    const struct serial_txn *t = &l->txns[txn];
    struct order_op op = {.presence = t->status == SERIAL_OK ? ORDER_REQUIRED : ORDER_OPTIONAL,
                          .call = t->call,
                          .ret = t->ret,
                          .likely_by = t->ret,
                          .follows = t->follows == 0 ? 0 : t->follows - 1,
                          .follows_n = t->follows != 0};
    bool may_be_seen = false;
    uint32_t emptied = 0;

    l->facts[txn] = zeroed(t->steps_n, sizeof(**l->facts));
    for (size_t i = 0; i < t->steps_n; i++) {
        const struct serial_step *s = &t->steps[i];

        CHECK(s->key < SERIAL_SEARCH_KEYS);
        l->keys_n = s->key < l->keys_n ? l->keys_n : s->key + 1;
        op.keys |= 1U << s->key;
        op.writes = op.writes || s->kind != SERIAL_READ;
        if (s->kind == SERIAL_CLEAR || s->ttl != 0) {
            emptied |= 1U << s->key;
        } else if (s->kind == SERIAL_APPEND) {
            emptied &= ~(1U << s->key);
        }
        if (s->kind == SERIAL_READ) {
            l->facts[txn][i].digest = digest_of(s->list, s->list_n);
        } else if (s->kind == SERIAL_APPEND) {
            may_be_seen |= study_append(l, txn, i, &op);
        }
    }
    if (op.presence == ORDER_OPTIONAL && !may_be_seen && emptied == 0) {
        op.presence = ORDER_EXCLUDED;
    }
    return op;
}

/* ---- the model ---- */

/* No number comes back, so a list may not end while a transaction that saw it is still to come. */
static bool may_end(const struct lists *l, const struct cell *cell, size_t txn,
                    const uint64_t *taken)
{
    const struct sighting *seen = cell->sighting == 0 ? NULL : &l->sightings[cell->sighting - 1];

    for (size_t i = 0; seen != NULL && i < seen->n; i++) {
        if (seen->txns[i] != txn && !order_has(taken, seen->txns[i])) {
            return false;
        }
    }
    return true;
}

/* Returns false if the step does not fit. A key expires when the first read needs it to. */
static bool execute(const struct lists *l, size_t txn, size_t index, const uint64_t *taken,
                    struct cell *cell)
{
    const struct serial_txn *t = &l->txns[txn];
    const struct serial_step *step = &t->steps[index];
    const struct step_facts *facts = &l->facts[txn][index];
    const bool may_expire =
        cell->expires != 0 && (t->status != SERIAL_OK || cell->expires <= t->ret);

    if (step->kind == SERIAL_APPEND) {
        /* The reads of a transaction are lost with its reply, also one that found a key expired. */
        if (t->status == SERIAL_UNKNOWN && may_expire && facts->sighting != 0 &&
            facts->digest == 0 && may_end(l, cell, txn, taken)) {
            *cell = (struct cell){0};
        }
        if (facts->sighting != 0 && facts->digest != cell->digest) {
            return false;
        }
        cell->digest = mix(cell->digest, (uint64_t)step->number);
        cell->expires = step->ttl != 0 ? t->call + step->ttl : 0;
        cell->sighting = facts->sighting != 0 ? facts->sighting : cell->sighting;
        return true;
    }
    if (step->kind == SERIAL_CLEAR || (may_expire && step->list_n == 0)) {
        const bool is_free = may_end(l, cell, txn, taken);

        *cell = (struct cell){0};
        return is_free;
    }
    return cell->digest == facts->digest && !(may_expire && t->call > l->all_expired);
}

static bool apply(const void *model, size_t txn, const uint64_t *taken, struct bytes state,
                  struct mbytes *to)
{
    const struct lists *l = model;
    struct cell cells[SERIAL_SEARCH_KEYS];

    memcpy(cells, state.p, state.n);
    for (size_t i = 0; i < l->txns[txn].steps_n; i++) {
        if (!execute(l, txn, i, taken, &cells[l->txns[txn].steps[i].key])) {
            return false;
        }
    }
    memcpy(to->p, cells, state.n);
    to->n = state.n;
    return true;
}

enum linear_verdict serial_search(const struct serial_txn *txns, size_t n, uint64_t all_expired,
                                  uint64_t *ret_stuck)
{
    static const struct cell empty[SERIAL_SEARCH_KEYS];
    struct lists l = {.txns = txns, .n = n, .all_expired = all_expired};
    struct order_op *ops = zeroed(n, sizeof(*ops));
    struct order_problem problem = {
        .ops = ops, .n = n, .state_max = sizeof(empty), .apply = apply, .model = &l};
    enum linear_verdict verdict;
    size_t stuck = 0;

    l.facts = zeroed(n, sizeof(struct step_facts *));
    for (size_t i = 0; i < n; i++) {
        if (txns[i].status != SERIAL_FAILED) {
            ops[i] = study(&l, i);
        }
    }
    problem.initial = (struct bytes){(const uint8_t *)empty, l.keys_n * sizeof(struct cell)};
    verdict = order_search(&problem, &stuck);
    *ret_stuck = stuck < n ? txns[stuck].name : 0;
    for (size_t i = 0; i < n; i++) {
        free(l.facts[i]);
    }
    for (size_t i = 0; i < l.sightings_n; i++) {
        free(l.sightings[i].txns);
    }
    free(l.sightings);
    free(l.facts);
    free(ops);
    return verdict;
}
