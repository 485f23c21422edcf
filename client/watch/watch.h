// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_WATCH_WATCH_H
#define CLIENT_WATCH_WATCH_H

/*
 * Watches, as a part of the client's pure machine (core.h). A watch subscribes at all voters of
 * its keys, judges what each of them says, and makes events of that.
 * docs/internals/protocol/watch.md
 */

#include "client/core/core_intent.h"

struct watcher;

struct watch_options {
    struct bytes key; /* or the prefix */
    bool is_prefix;
    bool is_keys_only;  /* Events name the key, and nothing is read for them. */
    bool has_version;   /* No event is due while the key has `version`, */
    struct tag version; /* which is zero for an absent key. */
    bool is_tombstone;  /* The key is absent, and `version` is the tag of its tombstone. */
    uint32_t timeout_ms;
    uint64_t user;
};

enum watch_event_kind { WATCH_CHANGED = 1, WATCH_RESCAN, WATCH_INTERRUPTED, WATCH_ENDED };

/* Its bytes are valid until the next call of watch_take. */
struct watch_event {
    enum watch_event_kind kind;
    uint64_t user;
    struct bytes key;
    /* CHANGED: the result of a get, or OK and the tag if only keys are wanted.
     * ENDED: `status` is POLICY, ENCLAVE_MEMORY, or FULL for our own heap. */
    struct core_completion result;
    bool is_absent; /* With keys only: a majority has been without the key. */
};

/* The key is copied, and of a legal length. FULL */
enum err watcher_open(struct core *c, const struct watch_options *o, struct watcher **ret);
/* Its events go with it. */
void watcher_close(struct watcher *w);
bool watch_has_event(const struct core *c);
/* That, or core_tick has something to do for watches at once. */
bool watch_has_work(const struct core *c);
bool watch_take(struct core *c, struct watch_event *ret);

/* ---- for the core ---- */

enum {
    WATCH_COOKIE = 0x41, /* in the byte of a cookie that says which call it is */
    WATCH_PATIENCE_MS = 2 * TXN_PATIENCE_MS_MAX,
    WATCH_PROBES_MAX = 16,
    WATCH_FETCHES_MAX = 48,
    WATCH_READS_MAX = WATCH_PROBES_MAX + WATCH_FETCHES_MAX,
};

/* Sessions or the map have changed. */
void watch_wake(struct core *c);
/* When core.watches_due_ns has come. */
void watch_tick(struct core *c);
/* A request of a replica that begins with WATCH_PUSH_MARK. */
void watch_on_push(struct core *c, const struct rpc_event *e);
/* A RESPONSE or FAILED event whose cookie has WATCH_COOKIE. */
void watch_on_answer(struct core *c, const struct rpc_event *e);
void watch_on_read(struct core *c, struct core_inner *inner, const struct core_completion *done);
/* After rpc_fini. It frees the watchers, too. */
void watch_fini(struct core *c);

/* WCH-14: whether a majority has followed the watcher's one key all the time. */
bool watcher_is_unbroken(const struct watcher *w);

#endif
