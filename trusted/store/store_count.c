// SPDX-License-Identifier: Apache-2.0
/* Counts keys by database and prefix as they are written, so that no client has to scan for that.
 * The counters of all keys exist from the start. Those of a prefix begin when they are first asked
 * for, with a walk over the keys that are already there (STORE-38). */
#include "trusted/store/store_core.h"

enum {
    WALK_KEYS = 4096,  /* in one call */
    PREFIXES_MAX = 32, /* of a store; each costs a comparison when a key is created or deleted */
    HEAP_SHARE = 32,   /* All prefixes together take at most this part of the heap. */
    TALLY_BYTES = sizeof(struct store_tally) + KEY_MAX + COUNT_PREFIX_MAX, /* with its two keys */
};

/* It needs no secret, because a collision can only falsify the count of the colliding keys. */
static uint64_t hash_of(struct bytes key)
{
    uint64_t h = key.n;

    for (size_t at = 0; at < key.n; at += sizeof(uint64_t)) {
        uint64_t word = 0;

        if (key.n >= sizeof(word)) { /* The last word may overlap the one before it. */
            memcpy(&word, key.p + (at + sizeof(word) <= key.n ? at : key.n - sizeof(word)), 8);
        } else {
            memcpy(&word, key.p, key.n);
        }
        h = (h ^ word) * UINT64_C(0x9e3779b97f4a7c15);
        h = (h ^ h >> 32) * UINT64_C(0xd6e8feb86659fd93);
        h ^= h >> 32;
    }
    return h;
}

/* 0 for a deleted key. Otherwise bit i says whether the record adds to the counter i. */
static unsigned counters_of(uint32_t value)
{
    return value == STORE_TOMBSTONE
               ? 0
               : 1U << COUNT_KEYS | (unsigned)((value & STORE_EXPIRES) != 0) << COUNT_EXPIRING |
                     (unsigned)((value & STORE_HAS_DEADLINE) != 0) << COUNT_DEADLINES |
                     (unsigned)((value & STORE_INTENT) != 0) << COUNT_INTENTS;
}

static void add(uint64_t to[static COUNT_FIELDS], struct bytes key, unsigned was, unsigned is)
{
    const unsigned intent = 1U << COUNT_INTENTS;
    const uint64_t weight = (uint64_t)(is % intent) - was % intent;

    for (unsigned left = was ^ is; left != 0; left &= left - 1) {
        to[__builtin_ctz(left)] += (is & left & -left) != 0 ? 1 : (uint64_t)-1;
    }
    to[COUNT_DIGEST] += weight == 0 ? 0 : weight * hash_of(key);
    to[COUNT_CHANGES] += was < intent;
}

static bool begins_with(struct bytes key, struct bytes prefix)
{
    return prefix.n == 0 || (key.n >= prefix.n && memcmp(key.p, prefix.p, prefix.n) == 0);
}

static bool has_walked(const struct store_tally *t, unsigned database, struct bytes key)
{
    return t->counts.is_complete || database < t->database ||
           (database == t->database && bytes_compare(key, (struct bytes){t->at, t->at_n}) < 0);
}

void store_count_change(struct store *s, struct bytes key, uint32_t old_value, uint32_t new_value)
{
    const unsigned was = counters_of(old_value), is = counters_of(new_value);
    const unsigned database = key_space_of(key);

    if (was == is || database >= KEY_SPACE_DATABASES || txn_is_record_key(key)) {
        return;
    }
    for (struct store_tally *t = &s->tally; t != NULL; t = t->next) {
        if (begins_with(key_space_strip(key), t->prefix) && has_walked(t, database, key)) {
            add(t->counts.of[database], key, was, is);
        }
    }
}

/* Counts keys of t->database from t->at on, while *budget lasts. NOT_FOUND: none is left. */
static enum err walk_database(struct store *s, struct store_tally *t, uint32_t *budget)
{
    uint8_t buffer[KEY_SPACE_HEAD_LEN + COUNT_PREFIX_MAX];
    const struct bytes prefix = key_space_join(t->database, t->prefix, buffer);
    struct store_walk w;

    store_walk_begin(t->at_n == 0 ? prefix : (struct bytes){t->at, t->at_n}, (struct bytes){0},
                     false, &w);
    for (;; --*budget) {
        TRY(store_walk_any(s, &w));
        if (!begins_with(w.key, prefix)) {
            return ERR_NOT_FOUND;
        }
        if (*budget == 0) {
            bytes_copy(t->at, w.key);
            t->at_n = (uint16_t)w.key.n;
            return OK;
        }
        if (!w.entry.tombstone && key_space_of(w.key) == t->database && !txn_is_record_key(w.key) &&
            (s->slice == NULL || slot_range_has(&s->slice->slots, w.key))) {
            add(t->counts.of[t->database], w.key, 0,
                counters_of(store_record_load(store_index_here(s->index)).value));
        }
    }
}

/* The list is in the order of last use. A new prefix may take the place of the last one. */
static struct store_tally *tally_of(struct store *s, struct bytes prefix)
{
    struct store_tally **link = &s->tally.next, **last = NULL, *t;
    uint32_t n = 0;

    for (; *link != NULL && !bytes_equal(prefix, (*link)->prefix); link = &(*link)->next, n++) {
        last = link;
    }
    if ((t = *link) != NULL) {
        *link = t->next;
    } else {
        if (n < PREFIXES_MAX &&
            s->core->tallies_n * TALLY_BYTES < heap_limit(s->heap) / HEAP_SHARE &&
            (t = heap_alloc(s->heap, TALLY_BYTES)) != NULL) {
            s->core->tallies_n++;
        } else if (last != NULL) {
            t = *last;
            *last = NULL;
        } else {
            return NULL;
        }
        *t = (struct store_tally){.at = (uint8_t *)(t + 1)};
        t->prefix = (struct bytes){memcpy(t->at + KEY_MAX, prefix.p, prefix.n), prefix.n};
    }
    t->next = s->tally.next;
    s->tally.next = t;
    return t;
}

enum err store_count(struct store *s, struct bytes prefix, const struct count_answer **ret)
{
    struct store_tally *t;

    CHECK(prefix.n <= COUNT_PREFIX_MAX);
    if (s->index->pager.lost != 0) {
        return ERR_LOST;
    }
    if ((t = prefix.n == 0 ? &s->tally : tally_of(s, prefix)) == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    t->counts.walks += !t->counts.is_complete;
    for (uint32_t budget = WALK_KEYS; !t->counts.is_complete && budget > 0;) {
        const enum err err = walk_database(s, t, &budget);

        if (err == ERR_LOST) { /* The test above then refuses all later calls. */
            return err;
        }
        if (err == ERR_NOT_FOUND) {
            t->at_n = 0;
            t->counts.is_complete = ++t->database == KEY_SPACE_DATABASES;
        }
    }
    *ret = &t->counts;
    return OK;
}

void store_count_fini(struct store *s)
{
    for (struct store_tally *t; (t = s->tally.next) != NULL; s->core->tallies_n--) {
        s->tally.next = t->next;
        heap_free(s->heap, t, TALLY_BYTES);
    }
}
