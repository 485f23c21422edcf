// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SEARCH_MIRROR_H
#define GATEWAY_COMMANDS_SEARCH_MIRROR_H

/*
 * CHK-14: a mirror knows the versions of all documents with some prefixes, and hands its owner
 * those that have changed. A refresh is a pass of a prefix check, and then the reads of the keys
 * that this has left open. It runs on the fiber of one of the commands that wait for it.
 */

#include "client/prefix_check.h"
#include "common/hash_table.h"
#include "gateway/commands/search/documents.h"

struct mirror;

struct mirror_entry {
    struct hash_node node; /* first */
    struct open_key *open; /* NULL: all members store `version` */
    union {                /* the owner's */
        void *item;
        uint64_t number;
    };
    struct avo_tag version;
    uint32_t listing; /* the last one that has shown it */
    uint32_t timer;   /* its place in the mirror's timers plus 1, or 0 */
    uint8_t members_n;
    bool has_document;
    uint16_t key_len;
    uint8_t key[] __attribute__((counted_by(key_len))); /* without the head of its space */
};

struct mirror_owner {
    /* Before each pass. It may change the prefixes, and the limit of the memory. */
    void (*prepare)(struct mirror *m);
    /* Takes the entry's new document in place of any earlier one, and may pause. False: the memory
     * or the call has failed, and the entry is as before. */
    bool (*take)(struct mirror *m, struct mirror_entry *entry, const struct document *d,
                 struct call *c);
    /* For an entry that has a document. */
    void (*drop)(struct mirror *m, struct mirror_entry *entry);
    /* Sets the limit of the memory. If that has failed, it raises the limit, or replies and returns
     * false. */
    bool (*provide)(struct mirror *m, struct call *c);
};

struct mirror {
    struct prefix_check check; /* first */
    struct scan scan;
    const struct mirror_owner *owner;
    struct engine *engine;
    struct user *user;
    struct memory *memory;
    struct document_query query;
    struct buffer prefixes;

    enum { MIRROR_IDLE, MIRROR_PASSING, MIRROR_PASSED, MIRROR_READING } state;
    uint64_t passes_n, refreshed; /* The latter is the number of the last pass that was applied. */
    LIST_HEAD(, mirror_waiter) waiters;

    struct hash_table entries;
    TAILQ_HEAD(, open_key) open_keys;
    size_t open_n;
    struct buffer timers;
    uint32_t listing, trusted_listing; /* Versions that an earlier one has shown mean nothing. */
    bool has_unlisted_entries;
    struct hash_node *next_to_free; /* by mirror_shrink */
};

void mirror_init(struct mirror *m, const struct mirror_owner *owner, const struct call *c,
                 struct memory *memory, struct document_query query);
/* Only while it is idle, or in `prepare`. They have at most 255 bytes. False: out of memory. */
bool mirror_set_prefixes(struct mirror *m, const struct bytes *prefixes, size_t n);
/* Frees up to n entries of a mirror that nobody uses any more. True: it holds no memory now. */
bool mirror_shrink(struct mirror *m, size_t n);

/* Returns the number of a pass that begins after this moment, and starts that if it can. */
uint64_t mirror_demand(struct mirror *m);
/* Waits until that pass is applied. False: it has replied, or the batch has failed. */
bool mirror_await(struct mirror *m, struct call *c, uint64_t pass);

/* Walks all entries from NULL on. The caller must not pause. */
static inline struct mirror_entry *mirror_next(const struct mirror *m,
                                               const struct mirror_entry *after)
{
    return (struct mirror_entry *)hash_table_walk(&m->entries, (const struct hash_node *)after);
}

static inline struct bytes mirror_key(const struct mirror_entry *entry)
{
    return (struct bytes){entry->key, entry->key_len};
}

#endif
