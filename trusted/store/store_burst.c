// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_burst.h"

#include "trusted/store/store_core.h"

_Static_assert((int)STORE_KEY_MAX <= (int)STORE_BURST_COPIES, "the first key has room");

/* STORE-21: returns how many of the keys had room for a copy behind the byte of their part. */
static uint32_t copy_into_part(const struct store *s, struct store_burst *b)
{
    size_t at = 0;
    uint32_t n = 0;

    for (; n < b->n && b->keys[n].n < sizeof(b->copies) - at; n++) {
        b->copies[at] = (b->stores != NULL ? b->stores[n] : s)->part;
        bytes_copy(b->copies + at + 1, b->keys[n]);
        b->in_part[n] = (struct bytes){b->copies + at, b->keys[n].n + 1};
        at += b->in_part[n].n;
    }
    return n;
}

static NOINLINE void choose_way(struct store *s, struct store_burst *b)
{
    const struct bytes *keys = s->is_part ? b->in_part : b->keys;

    CHECK(b->n <= STORE_BURST_MAX);
    b->ahead_n = s->is_part ? copy_into_part(s, b) : b->n;
    b->asked = 0;
    b->saves = s->index->saves;
    if (store_index_is_inside(s->index)) {
        b->way = STORE_BURST_INSIDE;
        b->reshapes = s->index->reshapes;
        b->finds.keys = keys;
        b->finds.n = b->ahead_n;
        b->finds.with_values = b->with_values;
        b->finds.turns = 0;
    } else {
        b->way = STORE_BURST_SIFTED;
        store_index_sift(s->index, &b->sieve, keys, b->ahead_n);
    }
}

static NOINLINE void find_ahead(struct store *s, struct store_burst *b, uint32_t i)
{
    const uint32_t group = i / STORE_FINDS_GROUP;

    /* Between two reads somebody may have needed memory, for which leaves went out. */
    if (b->reshapes != s->index->reshapes) {
        b->way = STORE_BURST_SINGLY;
        return;
    }
    /* Values have one turn more to arrive. */
    while (b->finds.turns < group + STORE_FINDS_STEPS + b->with_values) {
        store_index_find_more(s->index, &b->finds);
    }
    b->asked = (group + 1) * STORE_FINDS_GROUP;
}

/* The record of key i, if looking ahead has found one. */
static const struct store_record *record_of(struct store *s, struct store_burst *b, uint32_t i)
{
    if (b->way == STORE_BURST_SIFTED) {
        if (b->with_values) {
            b->asked = store_index_fetch_sifted(s->index, &b->sieve, i, b->asked);
        }
        return store_sieve_has(b->sieve.found, i) ? &b->sieve.records[i] : NULL;
    }
    if (i >= b->asked) {
        find_ahead(s, b, i);
    }
    return b->way == STORE_BURST_INSIDE && b->finds.found[i % STORE_FINDS_MAX]
               ? &b->finds.records[i % STORE_FINDS_MAX]
               : NULL;
}

enum err store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                              struct store_entry *ret)
{
    if (b->way == STORE_BURST_NOT_BEGUN) {
        choose_way(s, b);
    }
    if (i >= b->ahead_n || store_is_held(s, b->keys[i], false, HOLDS_RESPECTED)) {
        return store_burst_read_one(s, b, i, to, ret);
    }
    const struct store_record *r = record_of(s, b, i);

    if (r != NULL && !b->with_values) {
        b->record = *r;
        *ret = store_entry_of(r);
        return OK;
    }
    if (r != NULL && store_read_value(s, r, b->keys[i], to, ret) == OK) {
        return OK;
    }
    /* Looking again for a key that is absent would open its page again. */
    if (b->way == STORE_BURST_SIFTED && store_sieve_has(b->sieve.absent, i)) {
        return ERR_NOT_FOUND;
    }
    return store_burst_read_one(s, b, i, to, ret);
}

enum err store_burst_find(struct store *s, struct store_burst *b, uint32_t i,
                          struct store_entry *ret)
{
    if (b->way == STORE_BURST_NOT_BEGUN) {
        choose_way(s, b);
    }
    /* Records that were found ahead are outdated once a read has marked damage. */
    if (b->way != STORE_BURST_SINGLY && i < b->ahead_n && b->saves == s->index->saves) {
        const struct store_record *r = record_of(s, b, i);

        if (r != NULL) {
            store_note_record(s, b->keys[i], r);
        }
    }
    return store_find(s, b->keys[i], ret);
}

enum err store_burst_head(struct store *s, const struct store_burst *b, uint32_t i,
                          struct value_head *ret)
{
    struct tag tag;

    if (store_open_head(s, &b->record, b->keys[i], ret) == OK) {
        return OK;
    }
    return store_head(s, b->keys[i], &tag, ret); /* It marks the damage. */
}
