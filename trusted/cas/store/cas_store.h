// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_STORE_CAS_STORE_H
#define TRUSTED_CAS_STORE_CAS_STORE_H

/*
 * The state of the CAS on a disk that is not trusted: SQLite, every row sealed with AES-256-GCM
 * under a key that only this TEE has. What is committed is on disk when cas_store_commit returns;
 * what is not has never been. CAS-20 and following.
 */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/cluster.h"
#include "trusted/crypto/key.h"

#include <jansson.h>

enum { CAS_TABLE_LEN = 15, CAS_ROW_ID_LEN = 79, CAS_VALUE_MAX = 1 << 20 };

struct cas_store;

struct cas_row {
    char table[CAS_TABLE_LEN + 1]; /* any but "head" and "history" */
    char id[CAS_ROW_ID_LEN + 1];
    struct bytes value; /* n == 0: remove the row */
};

struct cas_store_options {
    const char *path;
    /* A file with the newest state that was ever acknowledged, best on another disk. */
    const char *anchor;
    const struct secret *key;
    bool create; /* USAGE when there is one already; otherwise USAGE when there is none */
};

/* IO; USAGE; BUSY (another process serves from it); AUTH (sealed under another key, or a row was
 * changed, exchanged, taken away or is an older one); REPLAY (the whole file is older than what was
 * acknowledged, or of another history). *why is one line. The first commit gives a state of release
 * 0.1 the present format (CAS-27). REPLAY comes from the second step, which a member of a group
 * leaves out, for the others know better than its anchor how old its state is. With `root` the rows
 * are under that key, which is kept in the file under o->key from then on (QRM-14). */
enum err cas_store_open_any_age(const struct cas_store_options *o, const struct secret *root,
                                struct cas_store **ret, struct explain *why);
enum err cas_store_check_age(struct cas_store *s, struct explain *why);
void cas_store_close(struct cas_store *s); /* NULL is allowed */

/* Counts commits: grows by one with each. */
uint64_t cas_store_version(const struct cas_store *s);

enum { CAS_MARK_LEN = 32 };
/* What only the holder of the seal key can make: names the present state with all that led to it.
 * Whoever keeps it with the version can ask later whether we still go on from there. CAS-23 */
void cas_store_mark(const struct cas_store *s, uint8_t ret[static CAS_MARK_LEN]);

enum cas_seen {
    CAS_SEEN_OURS,      /* a state that ours came from, ours, or one before our history begins */
    CAS_SEEN_NEWER,     /* ours is rolled back */
    CAS_SEEN_ELSEWHERE, /* of another history under our seal key: one of the two was rolled back */
    CAS_SEEN_FOREIGN,   /* no mark of ours */
};
/* What somebody kept: who made it, and does our history contain it? */
enum cas_seen cas_store_seen(const struct cas_store *s, uint64_t version,
                             const uint8_t mark[static CAS_MARK_LEN]);

/* Every row, in the order of table and id; stops at the first that `each` does not return OK for,
 * and returns that. AUTH: the file was exchanged under us. */
typedef enum err (*cas_store_each)(void *ctx, const struct cas_row *row);
enum err cas_store_read(struct cas_store *s, cas_store_each each, void *ctx, struct explain *why);

/* All of the rows or none. IO: nothing has changed. INDETERMINATE: they may be there, and will be
 * in force then after the next start. After either the store must be opened again. */
enum err cas_store_commit(struct cas_store *s, const struct cas_row *rows, size_t n,
                          struct explain *why);

/* CAS-90: from now on each commit also removes some of the oldest names of states before `version`,
 * and of the oldest entries of the audit log before number `entry`. */
void cas_store_truncate(struct cas_store *s, uint64_t version, uint64_t entry);

/* cas_store_read for the entries of the audit log from this number on. It is quick, for it does not
 * compare the digest of all rows again. */
enum err cas_store_read_log(struct cas_store *s, uint64_t from, cas_store_each each, void *ctx,
                            struct explain *why);

/* cas_store_read for all but history and audit log, of which only the last entry is read. */
enum err cas_store_read_core(struct cas_store *s, cas_store_each each, void *ctx,
                             struct explain *why);

/* CAS-92: false if the files were deleted, replaced, hidden by a mount or written by somebody else.
 * Call it before and after anything that may write, so that it can tell whose change it sees. */
bool cas_store_is_in_place(struct cas_store *s);
/* Writes the files again from memory. Another state at that path is kept as PATH.aside-TIME. After
 * a failure the store goes on with the files that it has open. IO, BUSY, AUTH */
enum err cas_store_rewrite(struct cas_store *s, struct explain *why);

/* ---- for a group, and for recovery: docs/internals/protocol/quorum.md ---- */

/* Unsealed JSON beside the rows. It is read from a file that is not open; NULL: there is none.
 * IO */
enum err cas_store_note(struct cas_store *s, const char *name, const json_t *note,
                        struct explain *why);
json_t *cas_store_read_note(const struct cas_store *s, const char *name); /* of an open one */
json_t *cas_store_peek_note(const char *path, const char *name);

/* The root key. */
const struct secret *cas_store_key(const struct cas_store *s);
/* QRM-28: the commit that must follow also seals all other rows under this root key. The names of
 * former states stay. After a failure of either the store must be opened again. */
enum err cas_store_rekey(struct cas_store *s, const struct secret *root, struct explain *why);

/* The highest term that this member has promised. It is no part of the state. IO */
uint64_t cas_store_promised(const struct cas_store *s);
enum err cas_store_promise(struct cas_store *s, uint64_t term, struct explain *why);

/* What turns the state with this version and mark into ours; heap. IO */
enum err cas_store_export(struct cas_store *s, uint64_t version,
                          const uint8_t mark[static CAS_MARK_LEN], struct mbytes *ret);
/* All of it or nothing. After a failure the store must be opened again. */
enum err cas_store_import(struct cas_store *s, struct bytes copy, struct explain *why);

/* Versions and terms of line n begin at n * CAS_LINE, with a state that has only a random name. */
#define CAS_LINE UINT64_C(1000000000000)
void cas_store_line_mark(const struct cas_store *s, uint64_t line,
                         const uint8_t name[static CAS_MARK_LEN], uint8_t ret[static CAS_MARK_LEN]);
/* The first commit of that line: its rows replace all that there are. */
enum err cas_store_begin_line(struct cas_store *s, uint64_t line,
                              const uint8_t name[static CAS_MARK_LEN], const struct cas_row *rows,
                              size_t n, struct explain *why);

#endif
