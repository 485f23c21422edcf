// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_RECORD_H
#define TRUSTED_STORE_STORE_RECORD_H

#include "trusted/store/arena/store_arena.h"
#include "trusted/store/store_node.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* What is known of a key. Kept unaligned in a leaf's cell: loaded and stored as a whole. */
struct store_record {
    uint64_t ts;
    uint32_t writer;
    uint32_t rmwc;
    uint32_t place; /* of the sealed value; up to STORE_SMALL_MAX bytes, the value itself */
    uint32_t value; /* length in the low 25 bits, then flags */
};

enum {
    STORE_VALUE_LEN_MASK = (1 << 25) - 1,
    STORE_EXPIRES = 1 << 25, /* The head has a time to live. */
    STORE_INTENT = 1 << 26,  /* The head is that of an intent. */
    STORE_HEADED = 1 << 27,
    STORE_DAMAGED = 1 << 28,
    STORE_SCATTERED = 1 << 29, /* as in struct store_place */
    STORE_PAGED = 1 << 30,     /* The value holds the root of a paged object (OBJ-8). */
    STORE_SMALL_MAX = 4,       /* bytes of a value that has its own place in the record */
    /* These two are the whole of `value`. Their bits are otherwise set only with STORE_HEADED. */
    STORE_TOMBSTONE = STORE_EXPIRES,
    STORE_LENT = STORE_INTENT, /* The cache has the record; its place holds the hash (STORE-31). */
};

/* STORE-41: the head of a root without a time to live says nothing but its kind. The record has
 * that in the high bits of the length, behind two bits that no length sets together. */
enum {
    STORE_LASTING = 3 << 23,
    STORE_LASTING_KIND_SHIFT = 20,
    STORE_LASTING_LEN_MASK = (1 << STORE_LASTING_KIND_SHIFT) - 1,
};

/* The value holds a root that states a deadline (HFE-4). */
static const uint32_t STORE_HAS_DEADLINE = UINT32_C(1) << 31;

static inline struct store_record store_record_load(const uint8_t *payload)
{
    /* A memcpy would go through the stack, also where only one field is read. */
    const struct __attribute__((packed)) {
        struct store_record record;
    } *unaligned = (const void *)payload;

    return unaligned->record;
}

static inline bool store_record_is_lasting(const struct store_record *r)
{
    return (~r->value & STORE_LASTING) == 0;
}

static inline uint32_t store_record_len(const struct store_record *r)
{
    if (__builtin_expect(store_record_is_lasting(r), 0)) {
        return r->value & STORE_LASTING_LEN_MASK;
    }
    return r->value & STORE_VALUE_LEN_MASK;
}

/* STORE-25: shorter values stand in the record. */
static inline bool store_record_is_outside(const struct store_record *r)
{
    return store_record_len(r) > STORE_SMALL_MAX;
}

static inline struct store_place store_record_place(const struct store_record *r)
{
    return (struct store_place){r->place, (r->value & STORE_SCATTERED) != 0};
}

static inline void store_record_set_place(struct store_record *r, struct store_place place)
{
    r->place = place.at;
    r->value = (r->value & ~(uint32_t)STORE_SCATTERED) | (place.is_scattered ? STORE_SCATTERED : 0);
}

_Static_assert(sizeof(struct store_record) == STORE_RECORD_LEN, "no padding");
_Static_assert(sizeof(((struct store_record *)0)->place) == STORE_SMALL_MAX, "it fits");

#endif
