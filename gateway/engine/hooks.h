// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_HOOKS_H
#define GATEWAY_ENGINE_HOOKS_H

/* The engine calls the layers above it only through these tables. gateway/commands fills them. */

#include "gateway/engine/call.h"
#include "gateway/engine/failure.h"

struct forwarding;
struct ledger_commit;

enum audit_reason {
    AUDIT_AUTH,
    AUDIT_COMMAND,
    AUDIT_KEY,
    AUDIT_CHANNEL,
    AUDIT_FLUSH,
    AUDIT_REASONS
};

/* Is told what commands do, for keyspace events, client tracking and statistics. */
struct observer {
    /* Whether a write has to read if its key exists, for the event `new`. */
    bool (*needs_existence)(const struct call *c);
    /* Whether it wants the versions that writes get. A transaction does not learn them. */
    bool (*needs_versions)(const struct engine *e);
    /* A request of the call has had this result, from a copy or from the store. */
    void (*request_ended)(struct call *c, const struct avo_request *q,
                          const struct avo_result *result);
    /* These three are called only for connections that have CLIENT TRACKING on. */
    void (*dispatching)(struct call *c);
    void (*evaluated)(struct call *c);
    void (*replied)(const struct call *c); /* Its reply has just been added to the output. */
    /* The deferred effects of a batch that has committed run between these two. */
    void (*committed)(const struct batch *b);
    void (*effects_ended)(const struct batch *b);
    /* The call's reply is about to be sent. */
    void (*replying)(const struct call *c);
    /* ACL-15. `subject` is the name of a failed login, a key or a channel; otherwise it is
     * empty. */
    void (*audit)(struct call *c, enum audit_reason reason, struct bytes subject);
};

/* How an attempt of a batch has ended. */
struct attempt_result {
    enum avo_status status;
    uint64_t read_at; /* the engine's read_clock when its reads left */
};

/* Implements commands that wait for a key (blocking/blocking.h). It uses parking.h. */
struct blocker {
    /* A blocking command has just become a step. */
    void (*submitted)(struct call *c);
    /* Before each evaluation of a step that has a waiter. False: it must not run. */
    bool (*may_evaluate)(struct call *c);
    /* After each evaluation of a step. If the batch `has_room`, this may return a command that is
     * to run next: a parked one that may join, or a step that the evaluation has passed. */
    struct call *(*next_step)(struct call *c, bool has_room);
    /* BLK-9, for a step that has a waiter: whether a watch may spare it a quorum read, and whether
     * it does so for the version that the batch has read. */
    bool (*may_be_confirmed)(const struct call *c);
    bool (*is_confirmed)(const struct call *c);
    /* When a batch ends, for each step that may block. True: the step is parked. */
    bool (*attempt_ended)(struct call *c, const struct attempt_result *a);
    /* For each key of a batch that has committed, after its steps. */
    void (*key_committed)(struct engine *e, const struct key_use *key,
                          const struct attempt_result *a);
    /* FWD-1: a batch without steps of other gateways has changed the key, or a command is about to
     * write it by a request of its own. */
    void (*key_written)(struct engine *e, struct user *u, const struct key_use *key);
    void (*key_written_alone)(struct engine *e, uint64_t hash);
    /* A session whose barrier has a waiter, or is forwarded, is advanced. */
    void (*session_woken)(struct session *s);
    /* The executor has returned a blocking command. True: it waits no longer, and makes its last
     * attempt at this gateway. */
    bool (*returned)(struct call *c);
    /* A call that has a waiter is freed. */
    void (*released)(struct call *c);
};

/* Stores collections and large strings in pages (pages/). The first four are called only for a
 * batch that has `objects`. */
struct pager {
    /* After each handler that ran on copies. */
    void (*command_ended)(struct call *c);
    /* On the fiber, after the last step: encodes the changed objects into their cells. */
    void (*flush)(struct batch *b);
    /* After each evaluation, when its outcome is known. It may replace a failure by another. */
    void (*conclude)(struct batch *b, bool has_committed);
    /* At the end of the batch. */
    void (*release)(struct batch *b);
    /* As cell_serve, for a request that finds or makes a large string. */
    struct avo_result (*serve_string)(struct call *c, struct cell *cell,
                                      const struct avo_request *q);
    /* For the first call of a session, if it `awaits_client`: resumes it if there is room now. */
    void (*resume_stream)(struct call *c);
    /* The object that a step has opened in this cell, and may have changed. */
    struct object *(*opened_object)(const struct cell *cell);
    void (*clear_cache)(struct engine *e);
    /* OBJ-16: for a batch that a full store has refused. True: it awaits an answer, which comes
     * when the sweep has freed what it can. That may replace the failure by an interruption. */
    bool (*await_room)(struct batch *b);
};

/* Runs steps on shared keys at one gateway (gateway/forward). */
struct forwarder {
    /* A batch of this user has marked keys as shared. */
    void (*conflicted)(struct user *u, struct engine *e);
    /* While the engine has `forwardings_n`: before batches start, and at the end of the turn. */
    void (*serve)(struct engine *e);
    void (*flush)(struct engine *e);

    /* A tunnel to its executor is expected to open by this time, on the engine's clock; or 0. */
    uint64_t (*searches_until_us)(const struct call *shared);
    /* Whether the step can go to an executor now. */
    bool (*may_forward)(struct call *c);
    /* Whether it can go along with such a step, to the executor of that one. */
    bool (*may_accompany)(struct call *c);
    /* Whether this step may follow those of its session that are at an executor. */
    bool (*may_continue)(const struct call *next);
    /* Sends the next n steps of its session to the executor of this one. False: out of memory. */
    bool (*forward)(const struct call *shared, size_t n);
    /* The client of a forwarded blocking command waits no longer. */
    void (*recall)(struct call *c);
    /* The client of a forwarded write has gone during a stall (FWD-14). */
    void (*withdraw)(struct call *c);

    /* The rest is for remote sessions. This takes the place of the driver. */
    void (*woken)(struct session *s);
    /* Before and after each evaluation of a step. False: it is skipped, or must not count. */
    bool (*may_evaluate)(struct call *c);
    /* FWD-16, on the fiber of a batch that has changed a key: adds the replies of such steps to its
     * transaction. Returns NULL if it has none that writes. This may fail the batch. */
    struct ledger_commit *(*prepare)(struct forwarding *f, struct batch *b);
    /* An attempt has ended that may have had such steps. Its effects have not run yet. This frees
     * `commit`, which may be NULL. */
    void (*concluded)(struct forwarding *f, struct batch *b, struct ledger_commit *commit,
                      const struct failure *failure);
    void (*finished)(struct call *c);
};

/* Records commands in the access log. All but `drop_trail` are called only while that is on. */
struct recorder {
    /* The call's reply is about to be sent, or the first part of it. */
    void (*replying)(const struct call *c);
    void (*streaming)(struct call *c);
    /* A command of a script has its reply. */
    void (*ran_nested)(const struct call *c);
    /* The handler opens a key that it may use. */
    void (*opening)(struct call *c, unsigned space, struct bytes key);
    /* Its password was right. */
    void (*logged_in)(const struct call *c);
    /* A call that has a trail is evaluated again, or freed. */
    void (*drop_trail)(struct call *c);
    /* For the next call to be dispatched: whether it has to wait while the log is behind. */
    bool (*touches_recorded_data)(const struct call *c);
    /* Whether only an evaluation shows which recorded keys the command uses. */
    bool (*may_open_named_keys)(const struct call *c);
};

struct command_set {
    const struct family *const *families; /* ends with NULL */
    struct observer observer;
    const struct blocker *blocker;
    const struct pager *pager;
    const struct forwarder *forwarder;
    const struct recorder *recorder;
};

static inline const struct observer *observer_of(const struct call *c)
{
    return &c->session->engine->commands->observer;
}

static inline const struct recorder *recorder_of(const struct call *c)
{
    return c->session->engine->commands->recorder;
}

static inline bool access_log_is_on(const struct call *c)
{
    return c->session->engine->copied.access_log != NULL;
}

static inline const struct blocker *blocker_of(const struct call *c)
{
    return c->session->engine->commands->blocker;
}

static inline const struct pager *pager_of(const struct engine *e)
{
    return e->commands->pager;
}

static inline const struct forwarder *forwarder_of(const struct call *c)
{
    return c->session->engine->commands->forwarder;
}

#endif
