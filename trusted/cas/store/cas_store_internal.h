// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_STORE_CAS_STORE_INTERNAL_H
#define TRUSTED_CAS_STORE_CAS_STORE_INTERNAL_H

#include "trusted/cas/store/cas_store.h"
#include "trusted/crypto/aead.h"
#include "trusted/crypto/kdf.h"

#include <sqlite3.h>

#include <stdio.h>
#include <sys/stat.h>

/* The name of each state that led to the present one: a keyed hash over the name before, the
 * version, and the digest of all rows. CAS-22 */
struct cas_history {
    uint64_t first;              /* the version that name[0] is of */
    uint8_t (*name)[SHA256_LEN]; /* heap */
    size_t n, room;
};

/* Of all rows, CAS-22. Both are kept up to date, so that any commit can convert the state. */
struct cas_digests {
    uint8_t now[SHA256_LEN];
    uint8_t old[SHA256_LEN];   /* as release 0.1 computes it */
    uint8_t core[SHA256_LEN];  /* without history and audit log */
    uint8_t entry[SHA256_LEN]; /* of the audit log's last entry */
    char entry_id[CAS_ROW_ID_LEN + 1];
};

/* The records of a recent commit, for members that lack it. */
enum { CAS_RECENT_MAX = 64 };
struct cas_recent {
    uint64_t version;
    uint8_t *p; /* heap */
    size_t n;
};

struct cas_store {
    struct aead_key key;
    void *block; /* of OpenSSL's heap, in which this lies */
    struct aead *aead;
    struct secret state_key; /* of marks, names and the anchor */
    struct secret old_key;   /* of those that release 0.1 made */
    struct secret root, seal_key;
    sqlite3 *db;
    sqlite3_stmt *put, *remove, *find, *oldest;
    char *path, *anchor;
    /* The file at `path`, as it was after so many changes of `db` (CAS-92). */
    struct stat stamp;
    struct stat anchor_stamp; /* By its path: in Gramine a renamed descriptor has another inode. */
    int stamp_changes;
    int anchor_fd; /* of the file at `anchor`, locked; -1: none yet */
    uint64_t version;
    struct cas_digests digest;
    struct cas_history history; /* empty: the state is one of release 0.1 */
    uint64_t promised;
    uint64_t kept_version, kept_entry; /* as given to cas_store_truncate */
    struct cas_recent recent[CAS_RECENT_MAX];
    FILE *records; /* of the commit that is being written */
    bool has_key, is_open, broken, has_journal_file;
};

#define CAS_HEAD_TABLE "head"
#define CAS_HISTORY_TABLE "history"
#define CAS_AUDIT_TABLE "audit"
#define CAS_SELECT "SELECT tbl, id, version, sealed FROM row "
#define CAS_IS_PROMISE "(tbl = 'head' AND id = 'promise')"
#define CAS_DELETE_ALL "DELETE FROM row WHERE NOT " CAS_IS_PROMISE

enum {
    CAS_HEAD_LEN = 8 + 2 * SHA256_LEN, /* version, digest of all rows, name of the state */
    CAS_OLD_HEAD_LEN = 8 + SHA256_LEN, /* release 0.1: no name */
    CAS_ROW_OVERHEAD = AEAD_IV_LEN + AEAD_TAG_LEN,
    CAS_BUSY_MS = 2000, /* for a former process that is about to end */
};

/* What SQLite says of its last call; IO. */
enum err cas_sql_error(const struct cas_store *s, const char *what, struct explain *why);
bool cas_sql_run(const struct cas_store *s, const char *sql);
/* Sets `db` and its statements. Close them in any case. IO, BUSY */
enum err cas_sql_open(struct cas_store *s, bool create, struct explain *why);
void cas_sql_close(struct cas_store *s);
/* Writes a sealed row, or removes it if it has no bytes, and keeps `digest` (may be NULL) right. */
bool cas_row_store(const struct cas_store *s, const struct cas_row *sealed, uint64_t version,
                   struct cas_digests *digest);
void cas_store_use_key(struct cas_store *s, const struct secret *root);
/* Keeps the root key in the file, under the seal key. */
enum err cas_store_note_root(struct cas_store *s, struct explain *why);
/* Checks all that the file holds, and makes it the state. */
enum err cas_store_adopt(struct cas_store *s, struct explain *why);

#ifdef AVOCADO_PLANTS
/* For the simulator of a host alone (tests/cas/test_cas_host.c): each breaks one of the rules. */
extern enum cas_plant {
    CAS_PLANT_NONE,
    CAS_PLANT_MARK_OF_PLACE, /* the mark of a row leaves its content out */
    CAS_PLANT_ANCHOR_NUMBER, /* the anchor is compared by its version alone */
    CAS_PLANT_ANCHOR_LATE,   /* it does not name the state that a start finds */
    CAS_PLANT_ANSWER_EARLY,  /* an answer leaves though it could not be written */
    CAS_PLANT_SEEN_NUMBER,   /* what members have seen is compared by its version alone */
    CAS_PLANT_ROWS_TWICE,    /* a row may stand there more than once */
    CAS_PLANT_ROWS_MISSING,  /* what the head says of all rows is not compared */
    CAS_PLANT_NO_LOCK,       /* a second process may serve beside the same anchor */
    CAS_PLANTS_N,
} cas_plant;
#define CAS_PLANTED(p) (cas_plant == (p))
#else
#define CAS_PLANTED(p) false
#endif

/* ---- cas_store_rows.c ---- */

/* nonce || ciphertext || tag, a heap block; NULL: no memory. */
uint8_t *cas_row_seal(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                      size_t *ret_n);
/* Of what row->value holds sealed; a heap block with a zero after it. NULL: not sealed by us for
 * this place and version. */
uint8_t *cas_row_open(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                      size_t *ret_n);
/* Puts the row into the digest, or takes it out of it. `sealed` has CAS_ROW_OVERHEAD bytes at
 * least. */
void cas_row_mark(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                  struct bytes sealed, struct cas_digests *digest);

/* ---- cas_store_read.c ---- */

/* What is found while all rows are read. */
struct cas_check {
    struct cas_store *s;
    cas_store_each each; /* NULL: only check */
    void *ctx;
    struct cas_digests digest;
    struct cas_history history;
    struct cas_row last; /* its table and id alone */
    uint64_t version;    /* as the head says; what follows, too */
    uint8_t said[SHA256_LEN], name[SHA256_LEN];
    uint64_t promised;
    uint64_t from_entry; /* for cas_store_read_log */
    bool is_old;         /* of release 0.1 */
};

enum err cas_read_all(struct cas_check *c, struct explain *why);

/* Each row that a CAS_SELECT gives goes to `take`. */
enum err cas_read_rows(struct cas_check *c, const char *sql,
                       enum err (*take)(struct cas_check *c, sqlite3_stmt *q, struct explain *why),
                       struct explain *why);
/* That row, still sealed. False: it has no good name. */
bool cas_row_found(sqlite3_stmt *q, struct cas_row *ret, uint64_t *ret_version);

/* ---- cas_store_notes.c ---- */

json_t *cas_note_read(sqlite3 *db, const char *name);

/* ---- cas_store_copy.c ---- */

bool cas_record_write(FILE *to, const struct cas_row *sealed, uint64_t version);
/* These records have made the present state. */
void cas_recent_add(struct cas_store *s, struct bytes records);
void cas_recent_clear(struct cas_store *s);

/* ---- cas_history.c ---- */

/* HMAC-SHA-256 of the parts under a key of the store; `purpose` keeps kinds of marks apart. */
void cas_store_mac(const struct secret *key, const char *purpose, const struct bytes *parts,
                   size_t n, uint8_t ret[static SHA256_LEN]);
/* Room for one name more; false: no memory. */
bool cas_history_reserve(struct cas_history *h);
/* Drops the n oldest names, which must not be all. */
void cas_history_drop(struct cas_history *h, size_t n);
/* The name of the state that follows, CAS-22. */
void cas_history_next(const struct cas_store *s, uint64_t version,
                      const uint8_t digest[static SHA256_LEN], uint8_t ret[static SHA256_LEN]);
/* A version with half of its name and a MAC over both. `purpose` "seen": for members; "anchor". */
void cas_history_mark(const struct cas_store *s, const char *purpose,
                      uint8_t ret[static CAS_MARK_LEN]);
enum cas_seen cas_history_find(const struct cas_store *s, const char *purpose, uint64_t version,
                               const uint8_t mark[static CAS_MARK_LEN]);

/* ---- cas_anchor.c: the newest state that was acknowledged. CAS-23 ---- */

/* BUSY: another process has it. */
enum err cas_anchor_lock(struct cas_store *s, struct explain *why);
/* Says that it is the present one. */
enum err cas_anchor_write(struct cas_store *s, struct explain *why);
/* REPLAY: the store is older than the anchor says, or of another history. AUTH: the anchor is not
 * ours. */
enum err cas_anchor_check(const struct cas_store *s, struct explain *why);

#endif
