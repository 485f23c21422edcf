// SPDX-License-Identifier: Apache-2.0
#ifndef AVOCADO_H
#define AVOCADO_H

/*
 * libavocado: a client of an Avocado cluster.
 *
 * Two faces on one core. The asynchronous face starts operations and collects completions, many in
 * flight on one client; the blocking calls are built on it. Keys are 1 to 1024 bytes, values 0 to
 * the cluster's limit (1 MiB unless configured); both may hold any bytes.
 *
 * Every single-key operation is linearizable. Reads and writes are repeated at other replicas
 * until their deadline, and a write takes effect once. If no majority answers until then it ends
 * with AVO_INDETERMINATE: it may have happened, or happen within seconds.
 * docs/use/unknown-outcomes.md
 *
 * Out-parameters (ret_...) are written whatever a call returns: with zero or NULL when it has
 * nothing to give. So what they point to may always be freed or closed.
 *
 * Threads: a client belongs to one thread at a time. Use one client per thread.
 *
 * Processes: a client belongs to the process that opened it. In a child after fork() every call
 * with it says AVO_USAGE (or nothing: 0, -1) at once; open another there. avo_close is allowed in
 * the child: it gives back memory and descriptors, and the parent's client goes on.
 * A copy of the whole machine is not noticed: close clients before a snapshot that may be resumed
 * more than once, or the copies encrypt with the same key and nonces.
 */

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define AVO_API __attribute__((visibility("default")))

/* The reserved words of a struct become a union when a release names one of them. A positional
 * initializer from before that ends in {0}, and a later one in {{0}}. No declaration accepts both
 * silently, so this turns the warning off. A pragma after this header can turn it on again. */
#pragma GCC diagnostic ignored "-Wmissing-braces"

/* Stable values. */
enum avo_status {
    AVO_OK = 0,
    AVO_NOT_FOUND = 1,      /* get: no such key */
    AVO_USAGE = 2,          /* a wrong argument: nothing was done */
    AVO_UNAVAILABLE = 3,    /* no replica or no majority answered in time: nothing was done */
    AVO_INDETERMINATE = 4,  /* a write whose outcome is unknown */
    AVO_REFUSED = 5,        /* authentication or policy: nothing was done */
    AVO_INTEGRITY = 6,      /* the value was tampered with on every replica that was reached */
    AVO_TOO_BIG = 7,        /* key or value above the limit: nothing was done */
    AVO_ENCLAVE_MEMORY = 8, /* the cluster's enclave memory is used up: nothing was done */
    AVO_HOST_MEMORY = 9,    /* the cluster's host memory or disks are full: nothing was done */
    AVO_BUSY = 10,          /* avo_submit: too many operations in flight: nothing was done */
    AVO_NO_MEMORY = 11,     /* this process is out of memory: nothing was done */
    AVO_MISMATCH = 12,      /* the compare failed, or the key exists already: nothing was done */
    AVO_NOT_NUMBER = 13,    /* increment: the value is no decimal int64: nothing was done */
    AVO_OVERFLOW = 14,      /* a sum or a key's version does not fit: nothing was done */
    AVO_CONFLICT = 15,      /* a transaction met another write: nothing was done, try again */
    AVO_WRONG_KIND = 16,    /* the key holds no string (enum avo_kind): nothing was done */
};

/* A sentence fragment; a stable upper-case name. Static storage, never NULL. */
AVO_API const char *avo_status_text(enum avo_status s);
AVO_API const char *avo_status_name(enum avo_status s);

struct avo_client;

/* All zero means defaults. */
struct avo_options {
    uint32_t timeout_ms;    /* per operation, default 5000, at most 60000 */
    uint32_t connect_ms;    /* for avo_open, default 5000 */
    uint32_t in_flight_max; /* operations started and not yet collected, default 1024 */
    uint32_t coordinator;   /* place of the replica to prefer + 1; 0: the library chooses */
    __extension__ union {
        uint32_t reserved[4]; /* zero, but for what is named below */
        __extension__ struct {
            uint32_t reports_only; /* 1: for avo_node_report alone; takes no place at nodes */
            uint32_t no_wait;      /* 1: avo_open does not wait for the cluster */
        };
    };
};

/* Connects with the cluster described by `path` (client.yaml, as `avocado up` writes it): at least
 * one replica must answer within connect_ms, the others are connected in the background. On failure
 * *ret_client is NULL and `why` (may be NULL) holds one line: what happened, why, what to do.
 *
 * With no_wait it only reads the files, and later calls connect. Until a replica has answered,
 * blocking calls wait up to connect_ms for one, and the others say AVO_UNAVAILABLE at once. */
AVO_API enum avo_status avo_open(const char *path, const struct avo_options *options,
                                 struct avo_client **ret_client, char *why, size_t why_size);
/* Operations in flight end without a completion; batches, scans and transactions that are still
 * there can only be freed. It tidies up after transactions for up to 1 s. NULL is allowed. */
AVO_API void avo_close(struct avo_client *c);
/* For what avo_get, avo_rmw and avo_node_report return; it is the library's free(3). */
AVO_API void avo_free(void *p);

/* Texts, not names of files, so that they can be part of a measured program. */
struct avo_login_options {
    const char *cas;    /* HOST:PORT */
    const char *invite; /* from `avocado invite`; NULL with a policy: only check the login there */
    const char *client; /* its name; NULL: a random one */
    const char *policy; /* YAML that the CAS's evidence must meet; NULL: none is asked for */
    const char *software_root; /* PEM; accepts software evidence, which proves no hardware */
    uint32_t timeout_ms;       /* of each request, default 10000 */
    __extension__ union {
        uint32_t reserved[9]; /* zero, but for what is named below */
        uint32_t client_only; /* 1: also renew an existing certificate that a server could use */
    };
};

/* Verifies the CAS, redeems the invite, and writes `path` (client.yaml) for avo_open, with key,
 * certificate and CA beside it. If they are there, it checks that they are of that CAS and uses no
 * invite. Blocks. AVO_REFUSED: by the policy, or by the CAS. `why` is as for avo_open. */
AVO_API enum avo_status avo_login(const char *path, const struct avo_login_options *options,
                                  char *why, size_t why_size);

/* 1 if the certificate of `path` (client.yaml) is past half of its life and nothing will renew it;
 * `why` then has a line for the log. Else 0. It only reads the files; call it now and then. */
AVO_API int avo_renewal_warning(const char *path, char *why, size_t why_size);

/* ---- asynchronous ---- */

enum avo_op {
    AVO_GET = 1,
    AVO_PUT,
    AVO_DELETE,
    /* Read-modify-writes, one atomic step each, with avo_submit_rmw or avo_rmw: */
    AVO_CAS = 16,    /* writes `value` if the key holds exactly `expect`; else AVO_MISMATCH with the
                      present value, or AVO_NOT_FOUND */
    AVO_PUT_NEW,     /* writes `value` if there is none; else AVO_MISMATCH with the present value */
    AVO_INCR,        /* adds `delta` to a decimal int64, no key being 0: the sum as text, or
                      AVO_NOT_NUMBER, AVO_OVERFLOW */
    AVO_APPEND,      /* writes `value` behind the old one: the new length as decimal text */
    AVO_GET_SET,     /* writes `value`: the old one, or NULL when there was none */
    AVO_DELETE_IF,   /* deletes if the key holds exactly `expect`; else as AVO_CAS */
    AVO_EXPIRE,      /* in an avo_request only: sets the time to live of a key that exists */
    AVO_COMMIT = 32, /* in a result only: of avo_txn_start_commit */
};

/* Key, expect and value may hold any bytes; what an operation does not use is zero. The lengths of
 * `expect` and `value` together are limited like a value. */
struct avo_rmw {
    enum avo_op op; /* AVO_CAS and above */
    const void *key;
    size_t key_len;
    const void *expect; /* CAS, DELETE_IF */
    size_t expect_len;
    const void *value; /* CAS, PUT_NEW, APPEND, GET_SET */
    size_t value_len;
    int64_t delta; /* INCR */
};
/* In C++ the function avo_rmw hides the name of the struct. */
typedef struct avo_rmw avo_rmw_args;

struct avo_completion {
    uint64_t user; /* as given to avo_submit */
    enum avo_op op;
    enum avo_status status;
    const void *value; /* GET, and as enum avo_op says: valid until the next avo_poll; else NULL */
    size_t value_len;
    uint64_t tag_ts; /* version of the value read or written; 0 when there is none */
    uint32_t tag_writer, tag_rmwc;
};

/* Starts an operation. Key and value are copied. AVO_BUSY when in_flight_max is reached: poll. */
AVO_API enum avo_status avo_submit(struct avo_client *c, enum avo_op op, const void *key,
                                   size_t key_len, const void *value, size_t value_len,
                                   uint64_t user);

/* The same for a read-modify-write. It takes effect at most once; if its outcome is not known it
 * ends AVO_INDETERMINATE like a write. */
AVO_API enum avo_status avo_submit_rmw(struct avo_client *c, const struct avo_rmw *rmw,
                                       uint64_t user);

/* Moves packets and hands over up to `max` completions; waits up to timeout_ms (0: not at all, -1:
 * until one comes) while there are none. Returns how many were written. */
AVO_API size_t avo_poll(struct avo_client *c, struct avo_completion *to, size_t max,
                        int timeout_ms);
/* Readable when avo_poll has something to do; poll it together with avo_next_ms. */
AVO_API int avo_fd(const struct avo_client *c);
/* Milliseconds until avo_poll must be called even if nothing is readable; -1: never. */
AVO_API int avo_next_ms(const struct avo_client *c);
/* Stops sending the writes and commits that were started with this `user`. Each still
 * has its result: AVO_UNAVAILABLE if it was prevented, the usual one if it had happened, and
 * AVO_INDETERMINATE if that cannot be found out. Reads go on. */
AVO_API void avo_cancel(struct avo_client *c, uint64_t user);
/* Operations started and not yet collected. */
AVO_API size_t avo_in_flight(const struct avo_client *c);

/* ---- blocking; do not mix with operations in flight (AVO_USAGE) ---- */

/* *ret_value is a malloc'ed copy with a zero byte after it (not counted); the caller frees it. */
AVO_API enum avo_status avo_get(struct avo_client *c, const void *key, size_t key_len,
                                void **ret_value, size_t *ret_value_len);
AVO_API enum avo_status avo_put(struct avo_client *c, const void *key, size_t key_len,
                                const void *value, size_t value_len);
/* AVO_OK also when there was no such key: a delete is a write of "absent". */
AVO_API enum avo_status avo_delete(struct avo_client *c, const void *key, size_t key_len);

/* Any read-modify-write. `ret_value` may be NULL; else *ret_value is NULL when the answer has no
 * value, or a malloc'ed copy with a zero byte after it (not counted), which the caller frees. */
AVO_API enum avo_status avo_rmw(struct avo_client *c, const struct avo_rmw *rmw, void **ret_value,
                                size_t *ret_value_len);
/* *ret_sum (may be NULL) is the sum. */
AVO_API enum avo_status avo_incr(struct avo_client *c, const void *key, size_t key_len,
                                 int64_t delta, int64_t *ret_sum);

/* One line about the last failure on this client; "" if there was none. Valid until the next call.
 */
AVO_API const char *avo_last_error(const struct avo_client *c);

/* ---- requests: versions, conditions and keys that expire ---- */

/* The version of a value. Every write gives a key a new one. All zero: there is no value. */
struct avo_tag {
    uint64_t ts;
    uint32_t writer, rmwc;
};

/* Negative, zero or positive as `a` is below, the same as or above `b`. Versions are no fencing
 * tokens: a plain write that overlaps with the creation of a key can lower its version. */
AVO_API int avo_tag_compare(struct avo_tag a, struct avo_tag b);

/* A write whose condition is not met does nothing. It ends AVO_NOT_FOUND if there is no such key,
 * else AVO_MISMATCH with the present value and its version. */
enum avo_condition {
    AVO_ALWAYS = 0,
    AVO_IF_ABSENT,
    AVO_IF_PRESENT,
    AVO_IF_VERSION, /* the key has `version`; if that is all zero, the key is absent */
    AVO_IF_VALUE,   /* the key holds exactly `expect` */
};

enum avo_request_flags {
    AVO_RETURN_OLD = 1, /* PUT, DELETE, EXPIRE: the result has the value before, or NULL */
    AVO_KEEP_TTL = 2,   /* PUT: the key keeps its time to live */
    AVO_RETURN_TTL = 4, /* the result has ttl_ms; this may take one more round */
    AVO_TTL_IF_NEW = 8, /* PUT, INCR, APPEND: ttl_ms only if the key is created, else as KEEP_TTL */
    AVO_NO_VALUE = 16,  /* GET: the result has status and version, and the value is not fetched */
    AVO_ANY_KIND = 32,  /* the result may have the stored bytes of a key that is no string */
};

/* What a key holds. The kinds other than strings are made by avocado-gateway. A request that would
 * return, compare or change the bytes of such a key ends AVO_WRONG_KIND, and AVO_MISMATCH comes
 * without them. Deleting, overwriting and AVO_EXPIRE work on every kind. AVO_LARGE_STRING is a
 * string longer than avo_value_max(), which only a gateway reads. */
enum avo_kind {
    AVO_STRING = 0,
    AVO_LIST,
    AVO_SET,
    AVO_ZSET,
    AVO_HASH,
    AVO_STREAM,
    AVO_LARGE_STRING,
    AVO_LONG_KEY /* any type under the alias of an empty or very long Redis key; elsewhere JSON */
};

/* Names one write, so that it can be given again after a crash of the application. Keep it as
 * secret as the client's key. docs/use/unknown-outcomes.md */
#define AVO_WRITE_ID_LEN 32
struct avo_write_id {
    uint8_t bytes[AVO_WRITE_ID_LEN];
};

/* Makes an id for one write of this key, good for life_ms (1,000 to 600,000). Store it, then put it
 * into the request. However often that request is given within that time, by any client, it takes
 * effect once and has the same result. Later it does nothing and ends AVO_INDETERMINATE.
 * This is a blocking call. */
AVO_API enum avo_status avo_write_id_new(struct avo_client *c, const void *key, size_t key_len,
                                         uint32_t life_ms, struct avo_write_id *ret_id);

/*
 * Start from all zeroes. A PUT or DELETE without condition and flags is a plain write. Every other
 * write is one read-modify-write and needs the right to read, too; such a DELETE ends AVO_NOT_FOUND
 * if there was no key.
 *
 * With ttl_ms the key is deleted that long after the write, never sooner. With 0, PUT and EXPIRE
 * make it last for ever, while INCR and APPEND leave its time to live as it is.
 */
struct avo_request {
    enum avo_op op;          /* GET, PUT, DELETE, INCR, APPEND or EXPIRE */
    enum avo_condition when; /* of a write */
    uint32_t flags;
    const void *key;
    size_t key_len;
    const void *value; /* PUT, APPEND */
    size_t value_len;
    const void *expect; /* AVO_IF_VALUE */
    size_t expect_len;
    int64_t delta;                 /* INCR */
    struct avo_tag version;        /* AVO_IF_VERSION */
    uint64_t ttl_ms;               /* at most INT64_MAX */
    const struct avo_write_id *id; /* of a write, or NULL */
    __extension__ union {
        uint64_t reserved[7]; /* zero, but for what is named below */
        enum avo_kind kind;   /* PUT */
    };
};

struct avo_result {
    uint64_t user; /* as given to avo_start */
    enum avo_op op;
    enum avo_status status;
    const void *value; /* or NULL; valid until the next avo_collect, avo_poll or blocking call */
    size_t value_len;
    struct avo_tag version; /* of what the key holds after the operation */
    uint64_t ttl_ms;        /* AVO_RETURN_TTL: the time that it has left; 0: for ever */
    __extension__ union {
        uint64_t reserved[4];
        enum avo_kind kind; /* of the value that a get, AVO_RETURN_OLD or a refusal has found */
    };
};

/* As avo_submit and avo_poll. Either of avo_collect and avo_poll hands over any operation. */
AVO_API enum avo_status avo_start(struct avo_client *c, const struct avo_request *request,
                                  uint64_t user);
AVO_API size_t avo_collect(struct avo_client *c, struct avo_result *to, size_t max, int timeout_ms);
/* Blocking. *ret_result (may be NULL) is always set; its value is lent, so do not free it. */
AVO_API enum avo_status avo_run(struct avo_client *c, const struct avo_request *request,
                                struct avo_result *ret_result);

/* ---- several keys ---- */

enum avo_item_flags {
    AVO_ITEM_DELETE = 1, /* avo_mput: delete the key; value is not looked at */
};

struct avo_item {
    const void *key;
    size_t key_len;
    const void *value; /* avo_mput: what to write. avo_mget: what was read, until avo_batch_free */
    size_t value_len;
    uint32_t flags;
    enum avo_status status; /* set by the call; AVO_NOT_FOUND: avo_mget, no such key */
};

/*
 * Reads or writes many keys, with one question per replica set (shard) for up to 256 keys and 64
 * KiB. Each key is linearizable by itself, as with avo_get, avo_put and avo_delete; the batch is
 * not atomic, and if a key stands in it twice, either value may prevail. Every item gets its own
 * status; a write whose outcome is not known ends AVO_INDETERMINATE, as always.
 *
 * The calls start the batch; `items`, keys and values must stay until avo_batch_wait has said
 * AVO_OK or avo_batch_free was called. AVO_USAGE: no items, or more than 1,048,576; AVO_NO_MEMORY.
 */
struct avo_batch;
AVO_API enum avo_status avo_mget(struct avo_client *c, struct avo_item *items, size_t n,
                                 struct avo_batch **ret_batch);
AVO_API enum avo_status avo_mput(struct avo_client *c, struct avo_item *items, size_t n,
                                 struct avo_batch **ret_batch);
/* AVO_OK: every item has its status. AVO_BUSY: not within timeout_ms (0: do not wait; drive the
 * client by avo_fd and avo_next_ms; -1: wait until all have ended, at their deadline at the
 * latest). Moves packets of the whole client; completions of other operations wait for avo_poll. */
AVO_API enum avo_status avo_batch_wait(struct avo_batch *b, int timeout_ms);
/* Frees the values that were read. Writes that are still under way are cancelled, but may have
 * happened. NULL is allowed. */
AVO_API void avo_batch_free(struct avo_batch *b);

/* ---- scans ---- */

/*
 * The keys of a range in bytewise order (as memcmp, the shorter first), across all shards. Every
 * key that is handed out had that value, and every key that is passed over was absent, at an
 * instant between the call that asked for its page and the one that handed it out; instants differ
 * from key to key, so the whole is not a snapshot. A key that is not written meanwhile is seen
 * exactly once. docs/internals/protocol/scan.md says more.
 */
struct avo_scan;

enum avo_scan_flags {
    AVO_SCAN_REVERSE = 1, /* from the end to the start */
    AVO_SCAN_VALUES = 2,  /* keys with their values */
    AVO_SCAN_TTL = 4,     /* for avo_scan_ttl_ms */
    /* After the last key avo_scan_next checks the range again. AVO_NOT_FOUND: all that it handed
     * out was of one instant. AVO_CONFLICT: it was not; discard it and open another scan. */
    AVO_SCAN_SNAPSHOT = 8,
    AVO_SCAN_ANY_KIND = 16, /* with AVO_SCAN_VALUES: the stored bytes of keys that are no strings */
};

/* All zero: every key, without values. */
struct avo_scan_options {
    const void *start; /* the first key that may be returned; none: from the beginning */
    size_t start_len;
    const void *end; /* the first key that may not be returned; none: to the end */
    size_t end_len;
    const void *prefix; /* only keys that begin with it */
    size_t prefix_len;
    const char *cursor; /* of avo_scan_cursor: goes on there. NULL or "": from the first key */
    uint64_t limit;     /* at most so many keys; 0: all */
    uint32_t flags;
    uint32_t reserved[5]; /* zero */
};

struct avo_entry {
    const void *key; /* valid until the next call with this scan, like value */
    size_t key_len;
    const void *value; /* NULL without AVO_SCAN_VALUES, and if the key holds no string */
    size_t value_len;
};

/* Room that any cursor fits into, the final zero included. */
#define AVO_CURSOR_MAX 1400

/* Options are copied. AVO_USAGE: a start after the end, a bound that is too long, a cursor that is
 * none or of another scan (the cluster, range and direction must be the same); avo_last_error says
 * which. Many scans may be open on a client; each holds at most two pages (64 KiB of keys and
 * values, or one longer value) for each shard. */
AVO_API enum avo_status avo_scan_open(struct avo_client *c, const struct avo_scan_options *options,
                                      struct avo_scan **ret_scan);
/* The next key. AVO_NOT_FOUND: there are no more, or the limit is reached. AVO_BUSY: nothing came
 * within timeout_ms (0: do not wait; drive the client by avo_fd and avo_next_ms and call again; -1:
 * wait). Anything else is a page that failed; calling again asks for it again. Moves packets of the
 * whole client; completions of other operations wait for avo_poll. */
AVO_API enum avo_status avo_scan_next(struct avo_scan *s, struct avo_entry *ret_entry,
                                      int timeout_ms);
/* With AVO_SCAN_TTL: the time that the last entry had left when its page was read; 0: for ever. */
AVO_API uint64_t avo_scan_ttl_ms(const struct avo_scan *s);
/* What the last entry holds. */
AVO_API enum avo_kind avo_scan_kind(const struct avo_scan *s);
/* Where the scan stands, as text without spaces: behind the last key that was handed out; "" before
 * the first. It stays good across restarts of this process. It contains that key. */
AVO_API enum avo_status avo_scan_cursor(const struct avo_scan *s, char *to, size_t size);
/* NULL is allowed. */
AVO_API void avo_scan_close(struct avo_scan *s);

/* ---- transactions ---- */

/*
 * Reads and writes of any keys that take effect at one instant, or not at all. They are strictly
 * serializable together with all other operations. Writes stay in this process until the commit;
 * reads see them, and the last write of a key counts. What a transaction has read need not fit
 * together unless its commit says AVO_OK, so commit one that only reads, too.
 *
 * It may name AVO_TXN_KEYS_LIMIT keys and write AVO_TXN_BYTES_LIMIT bytes of values. A call that
 * fails (AVO_NOT_FOUND, AVO_MISMATCH and AVO_WRONG_KIND are answers) spoils the transaction: all
 * later calls and the commit say the same, and nothing is done. After commit or abort they say
 * AVO_USAGE.
 * Many transactions may be open on a client, beside operations in flight.
 */
struct avo_txn;

#define AVO_TXN_KEYS_LIMIT 131072
#define AVO_TXN_BYTES_LIMIT (96 << 20)
/* A transaction that names more keys, or writes more than avo_value_max bytes in all, is large: its
 * timeout counts from its last progress. */
#define AVO_TXN_KEYS_MAX 1024

enum avo_txn_flags {
    /* Writes are refused, and it never holds a key against others, however often it restarts. */
    AVO_TXN_READ_ONLY = 1,
    /* Its gets lock their keys from the first try on, as they do after avo_txn_restart. That costs
     * a write for each key. In a cluster of several groups or workers it saves a round trip if all
     * written keys were read and exist; in others a commit without locks is quicker. */
    AVO_TXN_FOR_UPDATE = 2,
    /* Its first try reads from the replica in the client's zone, which saves a round trip. Those
     * reads may be stale, and the commit then ends AVO_CONFLICT. avo_txn_run does this by itself.
     * It cannot be combined with the other flags. */
    AVO_TXN_READ_NEAR = 16,
};

/* Asks the cluster nothing. */
AVO_API enum avo_status avo_txn_begin(struct avo_client *c, uint32_t flags,
                                      struct avo_txn **ret_txn);
/* Blocks. *ret_value has a zero byte after it, and is lent until avo_txn_restart or _free. */
AVO_API enum avo_status avo_txn_get(struct avo_txn *t, const void *key, size_t key_len,
                                    const void **ret_value, size_t *ret_value_len);
/* Blocks. Reads the key: AVO_MISMATCH unless it has this version (all zero: it is absent). */
AVO_API enum avo_status avo_txn_expect(struct avo_txn *t, const void *key, size_t key_len,
                                       struct avo_tag version);
/* These two copy their arguments and never wait. */
AVO_API enum avo_status avo_txn_put(struct avo_txn *t, const void *key, size_t key_len,
                                    const void *value, size_t value_len);
AVO_API enum avo_status avo_txn_delete(struct avo_txn *t, const void *key, size_t key_len);
/* The same with versions and times to live, without conditions: AVO_GET (which blocks) with
 * AVO_RETURN_TTL or AVO_NO_VALUE, AVO_PUT with ttl_ms or AVO_KEEP_TTL, or AVO_DELETE. A value that
 * the transaction has written has no version yet. `ret_result` may be NULL. */
AVO_API enum avo_status avo_txn_request(struct avo_txn *t, const struct avo_request *request,
                                        struct avo_result *ret_result);
/* As avo_scan_open. The scan shows the writes made before this call, and the commit checks as much
 * of the range as avo_scan_next has passed. Its keys do not count against the limit. */
AVO_API enum avo_status avo_txn_scan(struct avo_txn *t, const struct avo_scan_options *options,
                                     struct avo_scan **ret_scan);
/* Blocks. AVO_OK: all of it was done. AVO_INDETERMINATE: all or nothing; a read of a key that it
 * wrote tells which, for good. Anything else: nothing was done, and nothing will be. */
AVO_API enum avo_status avo_txn_commit(struct avo_txn *t);
/* Forgets its writes so far, so that a commit only checks what was read. */
AVO_API enum avo_status avo_txn_drop_writes(struct avo_txn *t);
/* Ends it with nothing done. AVO_USAGE: its commit has begun. */
AVO_API enum avo_status avo_txn_abort(struct avo_txn *t);
/* Empties it for another try, after AVO_CONFLICT. It keeps its age, and the older of two
 * transactions goes first; so restart it at once, and do not begin a new one. */
AVO_API enum avo_status avo_txn_restart(struct avo_txn *t);
/* Aborts it unless its commit has begun. Like restart, it drops the results that were not
 * collected. NULL is allowed. */
AVO_API void avo_txn_free(struct avo_txn *t);

/* Asynchronous: after AVO_OK one result comes through avo_collect or avo_poll, with `user` and the
 * op AVO_GET or AVO_COMMIT. Many gets may be in flight, but none when the commit starts. */
AVO_API enum avo_status avo_txn_start_get(struct avo_txn *t, const struct avo_request *request,
                                          uint64_t user);
AVO_API enum avo_status avo_txn_start_commit(struct avo_txn *t, uint64_t user);

/* Calls `body` and commits, again after each AVO_CONFLICT until the client's timeout_ms is over.
 * If `body` returns anything but AVO_OK, nothing is written, and that status is returned once what
 * it has read is known to fit together. `body` neither commits nor frees. */
typedef enum avo_status avo_txn_fn(struct avo_txn *t, void *arg);
AVO_API enum avo_status avo_txn_run(struct avo_client *c, uint32_t flags, avo_txn_fn *body,
                                    void *arg);

/* ---- watches ---- */

/*
 * A watch reports changes of a key, or of all keys with a prefix, whoever makes them. It may skip
 * values that were soon replaced, and may repeat one, but the events of a key never go back and the
 * last change is never missed. It lasts through lost replicas and connections. Its client must be
 * called now and then. docs/use/watches.md
 */
struct avo_watcher;

enum avo_watch_flags {
    AVO_WATCH_PREFIX = 1, /* `key` is a prefix, which may be empty */
    /* Of a key: there is no event while it has `version` (all zero: while it is absent). Without
     * this flag the first event is what the key holds at present. */
    AVO_WATCH_FROM_VERSION = 2,
    /* Events name the key alone, and come a round trip sooner. A read that starts after the event
     * sees the change. */
    AVO_WATCH_KEYS_ONLY = 4,
};

/* Start from all zeroes. */
struct avo_watch_options {
    const void *key;
    size_t key_len;
    struct avo_tag version;
    uint64_t user; /* comes back in its events */
    uint32_t flags;
    uint32_t reserved[7]; /* zero */
};

enum avo_event_type {
    /* `status` is as of a get: AVO_OK, AVO_NOT_FOUND or AVO_INTEGRITY. */
    AVO_EVENT_CHANGED = 1,
    /* Of a prefix, and its first event: earlier changes may have no event. Scan the prefix now. */
    AVO_EVENT_RESCAN,
    /* No majority has answered for 2 s, so events are late. When one does again, a key has an event
     * even if it has not changed, and a prefix has AVO_EVENT_RESCAN. */
    AVO_EVENT_INTERRUPTED,
    /* The last event; close the watcher. `status` is AVO_REFUSED, AVO_ENCLAVE_MEMORY or
     * AVO_NO_MEMORY, and avo_last_error says more. */
    AVO_EVENT_ENDED,
};

/* Key and value are valid until the next avo_watch_next. */
struct avo_event {
    uint64_t user;
    enum avo_event_type type;
    enum avo_status status;
    const void *key; /* that has changed; else that of the watch, or its prefix */
    size_t key_len;
    const void *value; /* with a zero byte after it; NULL unless the key holds a string */
    size_t value_len;
    struct avo_tag version;
    enum avo_kind kind;
    uint32_t reserved[7];
};

/* Copies the options and asks the cluster nothing yet. A key needs the right to read, a prefix also
 * the right to scan; without them the first event is AVO_EVENT_ENDED. */
AVO_API enum avo_status avo_watch(struct avo_client *c, const struct avo_watch_options *options,
                                  struct avo_watcher **ret_watcher);
/* The next event of any watch of this client. AVO_BUSY: none came within timeout_ms (0: do not
 * wait; drive the client by avo_fd and avo_next_ms; -1: wait). Moves packets of the whole client;
 * completions wait for avo_poll. Watches do not count as operations in flight. */
AVO_API enum avo_status avo_watch_next(struct avo_client *c, struct avo_event *ret_event,
                                       int timeout_ms);
/* Its events that were not taken go with it. NULL is allowed, and so is a closed client's. */
AVO_API void avo_watch_close(struct avo_watcher *w);

/* ---- cluster state ---- */

/* AVO_OK if, as far as this client knows, it reaches a majority of every key's replicas. Otherwise
 * AVO_UNAVAILABLE, or what avo_open would say; avo_last_error has the cause. Waits for that up to
 * timeout_ms (0: not at all, -1: connect_ms). It moves packets, but asks the cluster nothing. */
AVO_API enum avo_status avo_ready(struct avo_client *c, int timeout_ms);
/* A number, the same for all clients, that rises when the cluster has lost data: it was founded
 * again, its owner accepted a loss, or a return from disks may have lost writes. Read it after an
 * operation. 0: not connected yet. */
AVO_API uint64_t avo_generation(const struct avo_client *c);

/* The longest value that this cluster takes, in bytes. 0: not connected yet. */
AVO_API size_t avo_value_max(const struct avo_client *c);

/* State of the node at `place` (0..avo_nodes-1) as JSON text, asked over the control channel;
 * malloc'ed. AVO_UNAVAILABLE when it does not answer within timeout_ms: `why` then says the reason.
 */
AVO_API size_t avo_nodes(const struct avo_client *c);
AVO_API enum avo_status avo_node_report(struct avo_client *c, size_t place, int timeout_ms,
                                        char **ret_json, char *why, size_t why_size);

AVO_API const char *avo_version(void);

#ifdef __cplusplus
}
#endif

#endif
