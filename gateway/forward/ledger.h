// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_LEDGER_H
#define GATEWAY_FORWARD_LEDGER_H

/*
 * FWD-15: a ledger is the place in the store where an executor leaves the replies for one sender,
 * in the same commit as the writes. It has the keys of a staged object (OBJ-9), so that sweeps,
 * backups and eviction of all releases know what to do with it:
 *
 *   lease   The sender creates it. Each commit has its version as a condition.
 *   slots   These are pages. Each holds the replies of one commit, encrypted with the ledger's key.
 *
 *   slot    the commit's number u64 | sealed entries (results.c)
 *
 * This header has what both ends share. leases.c is the sender's side, and commits.c the
 * executor's.
 */

#include "gateway/forward/tunnel.h"
#include "trusted/wire/page_keys.h"

enum {
    LEDGER_OWNER_MAX = ACCESS_PREFIXES_MAX + 1 + 8, /* a prefix, a zero byte and a nonce */
    LEDGER_KEY_MAX = KEY_SPACE_HEAD_LEN + LEDGER_OWNER_MAX + PAGE_NAME_LEN,
    LEDGER_SLOTS_MAX = 512,
    SLOT_OVERHEAD = 8 + AEAD_TAG_LEN,
};

struct ledger_slot {
    uint32_t serial; /* of its page */
    union {
        uint64_t number;  /* At the sender: of the last commit in it that it knows of, or 0. */
        uint64_t free_at; /* At the executor: the sender has to acknowledge up to this offset. */
    };
};

struct reply_ledger {
    uint32_t id;            /* within its tunnel */
    struct avo_tag version; /* of the lease, as long as commits may use the ledger */
    uint8_t secret[LEDGER_SECRET_LEN];
    struct buffer slots; /* of struct ledger_slot */
    size_t key_len;
    uint8_t lease_key[LEDGER_KEY_MAX];
};

static inline uint32_t ledger_slots_n(const struct reply_ledger *l)
{
    return (uint32_t)(buffer_length(&l->slots) / sizeof(struct ledger_slot));
}

static inline struct ledger_slot *ledger_slot(const struct reply_ledger *l, uint32_t index)
{
    CHECK(index < ledger_slots_n(l));
    return (struct ledger_slot *)(void *)l->slots.p + index;
}

static inline struct bytes ledger_lease_key(const struct reply_ledger *l)
{
    return (struct bytes){l->lease_key, l->key_len};
}

/* Returns false if there is no memory. */
bool ledger_add_slot(struct reply_ledger *l, uint32_t serial);
/* `to` needs room for the ledger's `key_len`. */
struct bytes ledger_slot_key(const struct reply_ledger *l, uint32_t serial, uint8_t *to);

/* One commit's use of a slot. */
struct slot_use {
    uint32_t index;
    uint64_t number; /* The executor counts its commits from 1, and uses no number twice. */
};

/* Appends the value of the slot. Without memory, that of `to` has failed. */
void ledger_seal_slot(const struct forwarding *f, const struct reply_ledger *l, struct slot_use use,
                      struct bytes entries, struct buffer *to);
/* Appends the entries in the value of a slot, and returns the number of their commit. Returns 0 if
 * the executor has not written this value to this slot, or if there is no memory. */
uint64_t ledger_open_slot(const struct forwarding *f, const struct reply_ledger *l, uint32_t index,
                          struct bytes value, struct buffer *to);

#endif
