// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_SESSION_H
#define GATEWAY_ENGINE_SESSION_H

/* One connection of a Redis client: its pipeline of commands and its state. Pure. */

#include "gateway/engine/engine.h"
#include "gateway/engine/states.h"
#include "gateway/resp/blocks.h"
#include "gateway/resp/parser.h"

enum {
    /* Of a request, of the commands of a MULTI, and of what either reads or replies. */
    STEP_BYTES_MAX = 96 << 20,
    SESSION_ARGUMENTS_MAX = 1 << 19,
    SESSION_QUEUED_MAX = 1 << 18,
    SESSION_WATCHES_MAX = 1024,
    SESSION_PEER_MAX = 56,
};

STAILQ_HEAD(calls, call);
TAILQ_HEAD(steps, call);

/* What an EXEC takes over from its connection. */
struct multi {
    struct steps queued;
    size_t queued_n, queued_bytes;
    SLIST_HEAD(, watch) watches;
    size_t watches_n;
    bool has_changed;     /* a watched key has, or a WATCH has failed */
    bool has_keyless;     /* a queued command has no keys */
    bool has_had_intents; /* Its own attempts may have left tombstones. */
    bool has_evaluated;   /* the queued commands with keys have their replies */
};

struct transaction {
    bool is_open, is_spoiled;
    uint8_t database; /* of the next command that is queued */
    struct multi multi;
};

/* Why a blocking command waits no longer, as CLIENT UNBLOCK has asked. */
enum wait_end { WAIT_GOES_ON, WAIT_TIMED_OUT, WAIT_INTERRUPTED };

/* A session's place in a queue of its user, and afterwards what it was granted (admission.h). */
struct admission_wait {
    TAILQ_ENTRY(admission_wait) link;
    struct session *session;
    enum resource resource;
    size_t wanted, reserved; /* bytes */
    uint64_t since_ms;
    bool is_queued, is_granted, is_overdraft;
};

/* GW-61: what a connection knows about its pipelines that arrive in several pieces (pieces.c). */
struct pieces {
    TAILQ_ENTRY(session) link;   /* in the engine, while it waits */
    const struct command *first; /* of the current pipeline, like the next member */
    uint64_t began_us;
    const struct command
        *expected_first; /* Pipelines that begin with it have `expected_n` steps. */
    size_t expected_n;
    uint64_t until_us; /* 0: it does not wait */
    size_t present_n;  /* steps when the wait began */
    uint8_t skips;     /* late steps that are ignored, after a wait that was in vain */
};

/* PUB-15: how a subscriber keeps up with its messages (pubsub/pushes.c). */
struct subscriber_lag {
    LIST_ENTRY(session) link; /* while it is full */
    size_t unsent_bytes;      /* at the last check, plus what was pushed since */
    uint64_t checked_ms;
    uint64_t waited_ms; /* for how long messages have waited for it lately */
    bool is_full;       /* Messages wait for it to read. */
    bool is_too_slow;   /* It is being closed, and `complaint` says why. */
};

/* GW-70: on which engine a connection runs (group.c). */
struct placement {
    enum place_state state;
    LIST_ENTRY(session) link;   /* while it has a destination */
    struct engine *destination; /* or NULL */
    uint64_t moved_ms;
    uint64_t stays_until_ms; /* at the main engine */
    uint8_t returns_n;       /* how often in a row it has needed the main engine soon */
    bool is_waiting;         /* Its next command waits for another engine. */
};

/* Which later commands a session holds up after its client has left. */
enum precedence : uint8_t {
    PRECEDES_NOTHING,
    PRECEDES_IN_BATCH, /* As the next, but its last steps are in a batch that others can join. */
    PRECEDES_CLAIMED_KEYS,
    PRECEDES_ALL_KEYS,
};

/* GW-58: what a session needs once its client has left, and to wait for such sessions. */
struct leftover {
    bool has_left;
    bool is_late;      /* Its writes have been withdrawn, and are not forwarded any more. */
    bool is_dismissed; /* The gateway has closed the connection, and its commands do not run. */
    uint8_t withdrawals_n;
    uint64_t withdraw_ms;
    /* GW-77: only notes with a later date count against its commands. Until the client leaves, this
     * is the date of the session's own last note. */
    uint64_t since_us;

    /* The rest belongs to claims.c. */
    bool is_listed, has_claimed, has_unnamed_keys, claims_all;
    enum precedence precedence; /* when its followers were last woken */
    uint64_t number;            /* in the order of leaving; 0: it has none yet */
    TAILQ_ENTRY(session) link;
    struct claim *claims;
    struct followers followers;
    /* Its commands within so many bytes are behind the sessions up to this number. */
    uint64_t placed_up_to, place;
    bool is_following;
    LIST_ENTRY(session) follower_link;
};

struct session {
    /* For the driver. */
    char peer[SESSION_PEER_MAX], local_address[SESSION_PEER_MAX];
    /* Replies, the oldest first: what a write has, what waits for it, and the newest. The engine
     * only appends to `output`, which must not be sent if memory.failed. */
    struct buffer sending;
    struct blocks backlog;
    struct buffer output;
    bool is_output_due; /* false: more replies will follow in a moment */
    bool is_killed;     /* to be closed at once */
    bool is_at_sentinel_port;
    int fd;                /* only for CLIENT LIST */
    const char *complaint; /* why the session ends, for the log */
    struct memory memory;

    struct engine *engine;
    LIST_ENTRY(session) link;
    TAILQ_ENTRY(session) woken_link;
    uint64_t id, began_ms, heard_ms, replied_ms;
    uint64_t heard_us; /* when its client was last known to be there */

    struct user *user;      /* NULL: not logged in */
    struct user *peer_user; /* whom the certificate or the kernel vouched for */
    struct access peer_access;
    uint64_t anonymous_since_ms;
    const struct command *last_command; /* or NULL */
    unsigned logins_failed;
    bool is_read_only; /* It has sent READONLY. */
    bool resp3, is_monitor;
    bool is_redirect_target; /* CLIENT TRACKING has named it. */
    enum { REPLIES_ON, REPLIES_OFF, REPLIES_SKIP } replies;
    uint8_t database;
    struct buffer name, library_name, library_version;

    struct buffer input;
    struct blocks read_ahead; /* behind `input`, while there is no room for more calls */
    struct resp_parser parser;
    struct admission_wait request_wait, step_wait;
    bool is_request_refused; /* The request that is arriving is answered OVERLOADED. */
    bool has_turn;           /* Its next step is being started from a queue. */
    bool has_input_ended, is_stopped, is_woken, is_pipelining;
    uint64_t received;      /* bytes, ever */
    uint64_t pipelines_n;   /* how often input has come while the connection was quiet */
    uint64_t doomed_up_to;  /* GW-7: commands within so many bytes do not reach the store */
    const char *last_words; /* GW-9: no command reaches the store any more, and this is why */

    struct calls calls;   /* in order of arrival, until their replies are in the output */
    struct call *waiting; /* the first that has not been dispatched */
    struct call *barrier; /* under way, and nothing is dispatched before it is done */
    size_t calls_n, calls_bytes, started_n;
    size_t replies_n; /* since the output was last empty */

    struct steps ready;          /* dispatched, and not yet running (batch.h) */
    size_t steps_n, running_n;   /* ready or running; running */
    struct call *last_batched;   /* the last step that has started, while it is in a batch */
    struct forwarded *forwarded; /* its last steps that are at an executor, or NULL */
    uint64_t wait_began_ms;      /* of its last blocking command, like the next two */
    enum wait_end wait_end;
    bool has_busy_queue; /* It has left elements in its first key. */
    size_t window;       /* pipeline.c; 0: the largest */
    struct pieces pieces;
    struct placement placement;
    struct leftover leftover;

    struct transaction transaction;
    size_t awaited_n; /* calls for whose replies the messages in `held` wait */
    struct blocks held;
    struct subscriber_lag lag;
    LIST_HEAD(, subscription) subscriptions;
    size_t channels_n, patterns_n, shard_channels_n;
    struct tracking *tracking; /* or NULL */

    bool is_internal; /* internal_call.h */
    /* A remote session has no connection, and runs steps that another gateway has forwarded. Its
     * `name` is that of their user, and its `calls` are those that have ended. */
    bool is_remote;
    bool is_leaving;         /* Its steps are skipped from now on (FWD-11). */
    int64_t clock_offset_ms; /* It is remote, and that gateway's time of day is so far ahead. */
    uint64_t origin;         /* It stands for that gateway, and is 0 for other sessions. */
};

void session_init(struct session *s, struct engine *e);
void session_init_internal(struct session *s, struct engine *e, struct user *user);
/* Once session_is_over. */
void session_fini(struct session *s);
/* Logs in before the first byte. The session may do what both the user and `access` permit. */
void session_vouch(struct session *s, struct user *user, const struct access *access);

void session_init_remote(struct session *s, struct engine *e, struct user *user, uint64_t origin);
void session_advance_remote(struct session *s);
/* Once all its steps have ended, and it has been advanced. */
void session_fini_remote(struct session *s);

/* How many bytes it takes now. */
size_t session_room(const struct session *s);
void session_receive(struct session *s, struct bytes input);
/* Runs what may run, and moves finished replies to the output. */
void session_advance(struct session *s);
void session_wake(struct session *s);
/* Commands have arrived that have not started. */
bool session_has_backlog(const struct session *s);

/* The bytes of replies and messages that the client has yet to get. */
size_t session_unsent(const struct session *s);
/* GW-40: a reply goes on when the client has read more, and the session has been advanced. */
bool session_awaits_reader(const struct session *s);
/* Its commands wait until the client reads, and there is no memory for further input. */
bool session_is_jammed(const struct session *s);
/* For how long a large request that has memory has not got any further; else 0. */
uint64_t session_upload_pause_ms(const struct session *s);
/* Drops the input that is not parsed yet, and ends the input with an error that says so. */
void session_refuse_rest(struct session *s);

/* No more bytes come. The whole commands that have arrived still run. */
void session_end_input(struct session *s);
/* No further command starts. Those under way are still answered. */
void session_stop(struct session *s);
/* Nothing is under way or has partly arrived. */
bool session_is_quiet(const struct session *s);
/* No command will run any more. */
bool session_is_over(const struct session *s);

/* ---- for the commands ---- */

/* Ends its transaction, and what the families keep for it. */
void session_reset(struct session *s);
void session_set_user(struct session *s, struct user *user);
bool session_may(const struct session *s, unsigned rights, struct bytes key);
bool session_may_see_status(const struct session *s);
/* An administrator has the right `status`, and may read and write every key. It could harm all
 * other users anyway, so it may also close their connections. */
bool session_is_administrator(const struct session *s);
/* In RESP2 messages cannot be told from replies, so a subscriber may send few commands. */
static inline bool pubsub_is_exclusive(const struct session *s)
{
    return !s->resp3 && !LIST_EMPTY(&s->subscriptions);
}

/* Puts the queued commands into the pipeline, directly behind their EXEC, which is its barrier. */
void session_splice(struct call *exec, struct multi *m);

#endif
