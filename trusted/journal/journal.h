// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_JOURNAL_JOURNAL_H
#define TRUSTED_JOURNAL_JOURNAL_H

/*
 * One shard's records on a disk that is not trusted: a chain of sealed blocks in two files that
 * take turns (DUR-1, DUR-2). It does not know what the records mean. Pure: the files are the
 * caller's, which is avocadod or the simulator.
 */

#include "trusted/crypto/aead.h"

enum {
    JOURNAL_FILES = 2,
    JOURNAL_SALT_LEN = 16,
    JOURNAL_BLOCK = 64 << 10,
    JOURNAL_BLOCK_MIN = 512, /* Release 0.2 writes multiples of this. */
    JOURNAL_SECTOR = 4096,   /* Disks and page caches rewrite so much to add one byte. */
};

/* Numbers of calls since journal_init. */
struct journal_calls {
    uint64_t flushes, cuts;
};

/* The functions that change a file may return before they are done, and the process ends if they
 * fail. They take effect in the order of the calls, except that a cut may end after later calls
 * for the other file. A cut includes its own flush. */
struct journal_disk {
    void *ctx;
    /* Fills all of `to`, which is private memory. False: the file ends before. */
    bool (*read)(void *ctx, unsigned file, uint64_t at, struct mbytes to);
    void (*append)(void *ctx, unsigned file, struct bytes block);
    void (*cut)(void *ctx, unsigned file, uint64_t size);
    void (*flush)(void *ctx, unsigned file);
    struct journal_calls (*completed)(void *ctx);
};

/* The keys of a node's disk. While one replaces the other, blocks of both are read (DUR-41). */
struct journal_keys {
    struct secret present, former;
    bool has_former;
};

struct journal_config {
    struct journal_disk disk;
    struct journal_keys keys;
    uint32_t shard;
    uint8_t salt[JOURNAL_SALT_LEN]; /* random, and never used again */
    bool has_short_blocks;          /* Tests only: it writes as release 0.2 does. */
};

/* The beginning of a block. What precedes `mark` is associated data, the rest is sealed. */
struct journal_head {
    uint64_t size, number;
    uint8_t salt[JOURNAL_SALT_LEN];
    uint8_t previous[AEAD_TAG_LEN];
    uint64_t mark;
    uint32_t used; /* bytes of records */
    uint8_t begins_file, has_snapshot, zero[2];
};
enum {
    JOURNAL_CLEAR = offsetof(struct journal_head, mark),
    JOURNAL_ROOM = JOURNAL_BLOCK - sizeof(struct journal_head) - AEAD_TAG_LEN,
};
_Static_assert(sizeof(struct journal_head) == 64, "it is stored as it lies in memory");

struct journal {
    struct aead_key key;  /* derived for next.salt */
    bool uses_former_key; /* `key` is derived from that one; only while the journal is loaded */
    struct aead *aead;
    struct journal_config config;
    struct journal_head next; /* of the block that is being filled */
    unsigned file;            /* that is appended to */
    uint64_t size[JOURNAL_FILES];
    bool has_former_blocks[JOURNAL_FILES]; /* The present key does not open all of this file. */
    uint64_t snapshot_end;                 /* where the last complete snapshot ended in its file */
    struct journal_calls begun;
    uint8_t block[JOURNAL_BLOCK];
};

/* `j` is all zero. Touches no file. */
void journal_init(struct journal *j, struct aead *aead, const struct journal_config *c);
void journal_fini(struct journal *j);

struct journal_replay {
    uint64_t mark_least;
    struct mbytes room; /* private memory for the longest record */
    enum err (*each)(void *ctx, struct bytes record);
    void *ctx;
};
/* Hands out every whole record, in order, and changes no file. NOT_FOUND: no block of ours is
 * there. INTEGRITY: no snapshot is complete. REPLAY: it ends below mark_least. TOO_BIG. Or what
 * `each` returned. */
enum err journal_load(struct journal *j, const struct journal_replay *replay);
/* Before the first record: cuts off all that was not loaded. The disk must complete these calls
 * before they return. */
void journal_start(struct journal *j);

/* One record, the concatenation of n parts, which is not empty. */
void journal_put(struct journal *j, const struct bytes *parts, size_t n);
/* The next blocks carry this mark (DUR-6). */
void journal_mark(struct journal *j, uint64_t mark);
/* Appends what waits, and begins the flush with the number `begun.flushes`. */
void journal_flush(struct journal *j);
struct journal_calls journal_completed(const struct journal *j);

/* Goes on in the other file. Once the records there describe everything, the former one goes.
 * That cut must be complete before the next snapshot begins. */
void journal_begin_snapshot(struct journal *j);
void journal_end_snapshot(struct journal *j);

/* DUR-41: seals all further blocks under this key. Snapshots then remove the earlier ones. */
void journal_change_key(struct journal *j, const struct secret *key);
/* Whether the present key alone opens all that is on the disk. */
bool journal_has_one_key(const struct journal *j);

static inline bool journal_has_former_blocks(const struct journal *j)
{
    return j->has_former_blocks[0] || j->has_former_blocks[1];
}

/* For journal_load.c. */
void journal_use_key(struct journal *j, bool is_former,
                     const uint8_t salt[static JOURNAL_SALT_LEN]);

#endif
