// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_PAGE_KEYS_H
#define TRUSTED_WIRE_PAGE_KEYS_H

/*
 * The stored keys that belong to a paged object: its pages, the lease of a staged write, and its
 * garbage markers. Each consists of the owner's key, the object's id and a 64-bit number, both
 * big-endian. docs/internals/protocol/objects.md
 */

#include "trusted/wire/key_space.h"

enum {
    /* A longer key is truncated to this length within the keys of its pages and markers. */
    PAGE_OWNER_MAX = KEY_MAX - KEY_SPACE_HEAD_LEN - PAGE_NAME_LEN,
    /* A page or lease of this kind is guarded: only ANY_KIND deletes it (OBJ-9). */
    PAGE_KIND_GUARDED = 1,
    /* The number of a marker is the size of the pages, followed by a nonce that selects the part of
     * the store. The marker of a staged write has the number 0. */
    MARKER_NONCE_BITS = 24,
};

static const uint64_t MARKER_BYTES_MAX = UINT64_MAX >> MARKER_NONCE_BITS;
/* The serial number of a staged write's lease. No page has it. */
static const uint64_t PAGE_SERIAL_LEASE = UINT64_MAX;

/* `owner` is the stored key of the root. */
static inline bool page_owner_is_truncated(struct bytes owner)
{
    return key_space_strip(owner).n > PAGE_OWNER_MAX;
}

static inline size_t owned_key_len(struct bytes owner)
{
    return page_owner_is_truncated(owner)
               ? KEY_MAX
               : KEY_SPACE_HEAD_LEN + key_space_strip(owner).n + PAGE_NAME_LEN;
}

/* `spaces` is KEY_SPACE_PAGES or KEY_SPACE_MARKERS. `to` needs owned_key_len(owner) bytes. */
static inline struct bytes owned_key(unsigned spaces, struct bytes owner, uint64_t id,
                                     uint64_t number, uint8_t *to)
{
    const uint64_t name[] = {__builtin_bswap64(id), __builtin_bswap64(number)};
    const size_t n = owned_key_len(owner) - PAGE_NAME_LEN;

    (void)key_space_join(spaces + key_space_of(owner),
                         (struct bytes){key_space_strip(owner).p, n - KEY_SPACE_HEAD_LEN}, to);
    memcpy(to + n, name, sizeof(name));
    return (struct bytes){to, n + PAGE_NAME_LEN};
}

/* Whether this is the key of a page or marker. Clients can write shorter keys into their spaces. */
static inline bool owned_key_is_valid(struct bytes key)
{
    return key_space_has_owners(key_space_of(key)) && key.n > KEY_SPACE_HEAD_LEN + PAGE_NAME_LEN;
}

static inline uint64_t owned_key_number(struct bytes key)
{
    uint64_t number;

    memcpy(&number, key.p + key.n - sizeof(number), sizeof(number));
    return __builtin_bswap64(number);
}

static inline uint64_t owned_key_id(struct bytes key)
{
    return owned_key_number((struct bytes){key.p, key.n - sizeof(uint64_t)});
}

/* The bytes of the pages that a marker names. It is 0 for any other key. */
static inline uint64_t marker_bytes(struct bytes key)
{
    return key_space_has_markers(key_space_of(key)) && owned_key_is_valid(key)
               ? owned_key_number(key) >> MARKER_NONCE_BITS
               : 0;
}

/* The stored key of the root, or its beginning if it was truncated. `to` needs KEY_MAX bytes. */
static inline struct bytes owned_key_owner(struct bytes key, uint8_t *to)
{
    return key_space_join(key_space_of(key) % KEY_SPACE_DATABASES, key_space_user_key(key), to);
}

#endif
