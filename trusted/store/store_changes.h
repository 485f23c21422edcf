// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_CHANGES_H
#define TRUSTED_STORE_STORE_CHANGES_H

/*
 * CHK-1: which keys of a shard have changed lately. A cursor stands between two changes. Each
 * change gets a stamp above all cursors that were handed out before it, and no later cursor is
 * below that. Cursors follow the shard's clock, so that they do not count the writes of other
 * clients. But nothing here depends on that clock being right.
 */

#include "common/bytes.h"

struct store;

enum { STORE_CHANGES_PENDING = 16, STORE_CHANGES_ASKED = 64 };

/* A ring of the latest changes, which are also chained by the hashes of their keys. */
struct store_changes {
    struct store_change_entry *ring; /* NULL: nobody has asked yet, and nothing is recorded */
    uint32_t *newest;                /* the number of the last change in each bucket */
    uint32_t size, count;            /* The latter wraps around. */
    uint64_t cursor;                 /* the last that was handed out */
    uint64_t latest_shared;          /* the greatest stamp of a shared key */
    uint64_t latest, forgotten;      /* the greatest stamps that were made, and dropped */
    /* The hashes of the newest changes. They enter the ring together, to wait for memory once. */
    uint64_t pending[STORE_CHANGES_PENDING];
    uint32_t pending_n;
    struct store_names *names; /* NULL: nobody checks a prefix (store_names.h) */
};

/* Returns a cursor behind all changes so far, and at least `now_us`. It is never 0. */
uint64_t store_take_cursor(struct store *s, uint64_t now_us);
/* Raises each cursor to the least one since which its key is certain not to have changed. None may
 * be above `last`. False: the store cannot have handed that out, so any key may have changed. */
bool store_find_changes(struct store *s, uint64_t last, const struct bytes *keys, uint64_t *cursors,
                        uint32_t n);
/* CHK-11: the key's last change, if that is later than the cursor, has come from the executor of a
 * shared key. */
void store_note_shared(struct store *s, struct bytes key, uint64_t cursor);
bool store_is_shared(struct store *s, struct bytes key, uint64_t cursor);
/* All keys count as changed. */
void store_forget_changes(struct store *s);

/* ---- for this folder ---- */

void store_record_change(struct store *s, struct bytes key);
void store_changes_fini(struct store *s);

#endif
