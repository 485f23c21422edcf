// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_INTENT_H
#define CLIENT_CORE_CORE_INTENT_H

/* What the core does for transactions, its own and those of others:
 * docs/internals/protocol/txn.md. */

#include "client/core/core.h"

/* How the operations of one transaction deal with intents (TXN-13). */
struct core_rank {
    uint64_t birth;
    uint64_t began_ns;       /* of its first life, on this client's clock */
    uint64_t ticket;         /* of its own intents; 0: it has none, and so aborts nobody at once */
    uint64_t deadline_at_ns; /* Its operations may last until then, whatever their timeouts. */
    bool is_of_proxy;        /* TXN-25 */
    bool is_fenced;          /* It aborts younger ones at once, too (TXN-25). */
    bool gives_way;          /* FWD-1: it ends CONFLICT instead of contending. */
    bool is_plain;           /* STG-30: it only bundles plain reads and writes. */
    bool is_large;           /* TXN-21: its steps take turns with other operations. */
    bool is_given_up;        /* Its operations end CONFLICT instead of waiting. */
};

/* An operation that is not the application's. This struct is borrowed until it has been taken. */
/* STG-60: how a staged commit was sent. */
struct core_link {
    struct write_name name; /* Its lane is 0 until it has been sent. */
    uint8_t home;
    bool is_link; /* The caller has set the home and the end of the name to those of its parent. */
    bool is_void; /* Its parent has failed, so no inquiry is needed. */
};

struct core_inner {
    struct core_link *link;       /* of a staged commit, or NULL */
    const struct core_rank *rank; /* or NULL */
    /* GET: an intent of its own counts as this version, or ends it with INTENT. */
    struct tag version;
    uint64_t commit_proof; /* SETTLE: later operations on its key carry this (TXN-28); or 0 */
    bool may_wait;         /* That SETTLE may be left to the next write of the key. */
    bool awaits_write;     /* Set by the core: the key has been read for such a write. */
    bool needs_no_value;
    bool is_repeatable;        /* RMW: it moves between coordinators as a read does. */
    bool is_help;              /* It is the core's own. */
    bool is_of_watch;          /* It ends in watch_on_read. */
    uint8_t only_at;           /* the place of the only coordinator to ask + 1; 0: any */
    bool was_repeated;         /* Set at its end: it may have reached more than one coordinator. */
    bool has_heard_heartbeats; /* It is a gateway's, and has waited for a live owner (TXN-26). */
};

struct commit_item;

/* Appends the item to a commit, for which `w` has room. Its value becomes a patch against `base`,
 * the value of the version that it names, if that is not empty and this saves enough (PCH-1). */
void core_put_commit_item(const struct core *c, struct commit_item *m, struct bytes base,
                          struct writer *w);

/* A key at which an operation has met one transaction after another, or has had to abort one. */
struct core_rival {
    uint64_t record; /* of the last of them */
    size_t key_len;  /* 0: there is none */
    uint8_t key[KEY_MAX];
};

/* The last such key since the previous call, or NULL. It is valid until the core is served. */
const struct core_rival *core_take_rival(struct core *c, struct bytes *ret_key);
/* TXN-28: another gateway has committed a write of this key. For a while gets carry its proof. */
void core_note_commit(struct core *c, struct bytes key, uint64_t proof);
/* Whether fewer than inner_max such operations are under way. */
bool core_has_inner_room(const struct core *c);
uint32_t core_inner_in_flight(const struct core *c);
bool core_has_inner_done(const struct core *c);
/* The next that has ended, or NULL. Its value goes with the next call. A GET that ends NOT_FOUND
 * has the proof of absence as its tag (TXN-8). */
struct core_inner *core_take_inner(struct core *c, struct core_completion *ret);
/* Ends them all untold. */
void core_drop_inner(struct core *c);
/* Later than all births that this client has given out or met. */
uint64_t core_birth(struct core *c, uint64_t now_ns);
/* Lets a SETTLE of this key go that is held back. Returns whether one is under way. */
bool core_hurry_settle(struct core *c, struct bytes key);
/* TXN-19, TXN-20 and TXN-22. False only for an injected bug. */
bool core_steps_end(const struct core *c);
/* Whether the cluster is at the level of TXN-32. */
bool core_has_own_fences(const struct core *c);
bool core_extends_timeouts(const struct core *c);
/* Whether some group has no replica nearby, so that a get is answered well before a write. */
bool core_is_remote(const struct core *c);
unsigned core_plants(const struct core *c);

/* Whether it goes to core_request.place alone. A look does so as a fence (TXN-23). */
static inline bool core_op_has_place(enum client_op op)
{
    return op == CLIENT_VIEW || op == CLIENT_LOOK;
}

/* A timeout for core_submit, or 0 if the time is over. */
static inline uint32_t core_ms_until(uint64_t at_ns, uint64_t now_ns)
{
    return at_ns > now_ns ? (uint32_t)((at_ns - now_ns + 999999) / 1000000) : 0;
}

#endif
