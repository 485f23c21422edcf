// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_PUBSUB_TRACKING_H
#define GATEWAY_PUBSUB_TRACKING_H

/*
 * CLIENT TRACKING, PUB-10. Watches tell of every change, whoever has made it. A change through the
 * main engine is told at once as well, so that its writer never reads its own stale cache.
 *
 *   tracking.c           invalidations, and the keys that connections have read
 *   tracking_order.c     the place of a connection's own invalidations among its replies
 *   tracking_feeds.c     the prefixes of the mode BCAST
 *   tracking_commands.c  the subcommands of CLIENT
 */

#include "gateway/engine/key_watch.h"
#include "gateway/pubsub/state.h"

enum tracking_mode {
    TRACKING_BCAST = 1,
    TRACKING_OPTIN = 2,
    TRACKING_OPTOUT = 4,
    TRACKING_NOLOOP = 8,
};

/* Of one connection. */
struct tracking {
    LIST_ENTRY(tracking) link;
    struct session *session;
    struct user *user;
    unsigned mode;
    uint64_t redirect;      /* 0: none */
    struct session *target; /* NULL: it has ended */
    bool is_broken;         /* An invalidation has found no target. */
    bool has_caching;       /* CLIENT CACHING applies to the next command. */
    LIST_HEAD(, tracked_key) keys;
    LIST_HEAD(, member) feeds;
    /* While the changes of one of its own commands are reported, this is that command. */
    const struct call *cause;
    TAILQ_HEAD(own_invalidations, own_invalidation) own; /* in the order of their commands */
};

/* A prefix that connections of one user follow, in all databases. */
struct feed {
    LIST_ENTRY(feed) link;
    LIST_HEAD(, member) members;
    struct engine *engine;
    struct user *user;
    struct feed_watch {
        struct feed *feed;
        struct key_watch *watch;
        bool stands;
    } watches[KEY_SPACE_DATABASES];
    size_t waiting_n; /* watches that do not stand yet */
    uint64_t starts_by_ms;
    struct bytes prefix;
    uint8_t bytes[];
};

struct member {
    LIST_ENTRY(member) of_feed, of_tracking;
    struct feed *feed;
    struct tracking *tracking;
    struct call *waiter; /* CLIENT TRACKING, until the feed stands */
    uint64_t ends_ms;    /* of its patience */
};

struct trackers {
    LIST_HEAD(, tracking) all;
    struct name_map keys;
    uint64_t flushing; /* the number of a batch that empties databases, plus one */
    /* During a commit: the last step of the batch, if all steps are of one connection. */
    const struct call *last_step;

    LIST_HEAD(, feed) feeds;
    struct name_map echoes;
    TAILQ_HEAD(, echo) echoes_by_age;
};

/* ---- tracking.c ---- */

/* NULL: out of memory. */
struct tracking *tracking_start(struct session *s);
void tracking_stop(struct session *s);
/* `keys` holds n bulk strings. Without any, everything is invalid. */
void tracking_invalidate(struct tracking *t, struct bytes keys, size_t n);
void tracking_invalidate_key(struct tracking *t, struct bytes stored_key);
void tracking_reset_session(struct session *s);
void tracking_end_engine(struct engine *e);

/* ---- tracking_order.c ---- */

/* Takes an invalidation, and sends it right after the reply to `t->cause`. */
void tracking_order_add(struct tracking *t, struct buffer *invalidation);
void tracking_order_clear(struct tracking *t);

/* ---- tracking_feeds.c ---- */

/* The call waits until the feed stands. False: out of memory. */
bool feeds_join(struct call *c, struct bytes prefix);
void feeds_leave_all(struct tracking *t);
void feeds_note_changes(struct engine *e, const struct session *writer,
                        const struct change *changes, size_t n);
/* Reports a change to this connection alone, if one of its prefixes covers the key. */
void feeds_tell_one(const struct tracking *t, struct bytes stored_key);
void feeds_tick(struct engine *e);

#endif
