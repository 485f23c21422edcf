// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_COPY_DIFF_WIRE_H
#define TRUSTED_WIRE_COPY_DIFF_WIRE_H

/*
 * PEER_COPY_DIFF is PEER_COPY_RANGE (copy_wire.h) for a member that holds most keys already. Its
 * list has fingerprints instead of keys, and its page may refer to them by position (MEM-34).
 *
 *   held     hash key 16 | any number of: key hash u32 | fingerprint u64
 *   match    kind u8 | [name] | present u8 | a varint for each bit of `present`
 *
 * A match stands among the entries of a page. Its kind is COPY_MATCH, with the flags of an entry.
 * Its numbers are those of struct copy_match, in order, and are left out if they are zero.
 */

#include "common/siphash.h"
#include "trusted/wire/copy_wire.h"

enum {
    COPY_MATCH = COPY_TIMER + 1,
    COPY_MATCH_MAX = 128,
    COPY_FINGERPRINT_LEN = 4 + 8,
    COPY_BY_VALUE = 1, /* In the key hash: the fingerprint is of a value, and not of a tag. */
};

/* For left_ms. That is sent plus 1, so this takes no bytes. */
static const uint64_t COPY_NO_LEASE = UINT64_MAX;

struct copy_match {
    uint32_t skipped;         /* items of the list since the previous match */
    struct tag tag;           /* zero unless the item is by value */
    uint64_t left_ms, age_ms; /* the timers of the head (EXP-6) */
    uint32_t since;           /* as in struct value_head */
    bool headed, follows;
    struct write_name name;
};

/* The hash of a key, on which both kinds of fingerprint depend. */
struct copy_hash {
    const uint8_t *secret;
    uint64_t of_key;
};

struct copy_hash copy_hash_key(const uint8_t secret[static SIPHASH_KEY_LEN], struct bytes key);
/* A fingerprint has its top bit set. That of a value leaves out the replica's own stopwatch. */
uint64_t copy_fingerprint_tag(struct copy_hash h, struct tag tag);
uint64_t copy_fingerprint_value(struct copy_hash h, bool headed, struct bytes value);

static inline uint32_t copy_short_hash(struct copy_hash h)
{
    return (uint32_t)h.of_key & ~(uint32_t)COPY_BY_VALUE;
}

void copy_match_put(struct writer *w, const struct copy_match *m);
bool copy_match_is_next(const struct reader *r);
/* Returns false if it is malformed. */
bool copy_match_get(struct reader *r, struct copy_match *ret);

#endif
