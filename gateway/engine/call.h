// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CALL_H
#define GATEWAY_ENGINE_CALL_H

/*
 * One command from its arrival to its reply.
 *
 * The handler of a command with keys is a function of its arguments and of private copies of those
 * keys (call_cell). It changes the copies and replies. It may run several times, and must have no
 * other effect. The same handler serves a command alone, in a pipeline and in MULTI (batch.h).
 * It runs on a fiber, and so may wait for further keys and pages (evaluate.c).
 *
 * A handler that is one request of the store says so with call_ask and COMMAND_DIRECT. The copy
 * answers that request. The store does if the command is alone, and only reads, overwrites or
 * increments its key.
 */

#include "common/check.h"
#include "gateway/engine/cell.h"
#include "gateway/engine/key_names.h"
#include "gateway/engine/session.h"
#include "gateway/engine/states.h"
#include "gateway/engine/table.h"
#include "gateway/resp/reply.h"
#include "gateway/resp/word.h"
#include "trusted/wire/key_space.h"

/* Gets AVO_OK, AVO_NOT_FOUND and AVO_MISMATCH. Any other status becomes the call's error. */
typedef void call_then(struct call *c, const struct avo_result *result);

/* Which other steps may share a batch with a step. */
enum step_company {
    COMPANY_ANY,
    COMPANY_OWN_CONNECTION,
    COMPANY_NONE,
};

/* Where a step on a shared key runs next. */
enum step_route {
    ROUTE_ANY,
    ROUTE_WITH_SCRIPTS, /* The executor lacks a script, so the step takes the text along. */
    ROUTE_LOCAL,
};

/* GW-22: how a step that is one command scans. */
enum scan_way {
    SCAN_KEY_BY_KEY,
    SCAN_IN_TRANSACTION,
    SCAN_IN_TRANSACTION_IF_SMALL,
    SCAN_WITHOUT_TRANSACTION, /* That one was too large. */
};

/* What has to be read of a key, as bits. Any of them brings its version. */
enum cell_need {
    NEED_NOTHING = 0,
    NEED_VERSION = 1,
    NEED_VALUE = 2,
    NEED_TTL = 4,
    NEED_ALL = NEED_VALUE | NEED_TTL,
};

/* One place at which a step names a key. */
struct key_use {
    struct bytes key; /* stored */
    unsigned need;
    uint64_t hash;     /* in a batch */
    struct cell *cell; /* likewise */
};

struct call {
    STAILQ_ENTRY(call) link;
    TAILQ_ENTRY(call) step_link; /* among the session's ready steps, in a batch, or in a MULTI */
    struct session *session;
    const struct command *command; /* NULL: unknown, or no request */
    const struct table_row *row;   /* likewise */
    struct key_places keys;
    uint32_t keys_skipped;     /* behind those, by this attempt of a blocking command */
    struct bytes *stored_keys; /* NULL if they equal the names */
    size_t stored_size;
    uint8_t repeats_n; /* after overload (GW-54) */
    uint8_t database;
    uint8_t nested_database; /* of the commands that its script calls */
    enum resp_kind kind;
    enum call_state state;
    bool has_alias; /* One of its keys has one (KND-11). */
    bool is_first_of_write, is_last_of_write;
    bool holds_messages;         /* No message may come before its reply, as within an EXEC's. */
    bool is_refused, is_spliced; /* by dispatch; behind its EXEC */
    bool is_tracked;             /* CLIENT TRACKING covers the keys that it reads */
    bool is_silent;              /* by CLIENT REPLY */
    bool is_audited;             /* Its denial is in the audit log. */
    bool is_recorded;            /* in the access log, before its reply has ended */
    bool awaits_client;          /* to read the parts of its reply (GW-40) */
    bool is_overloaded;          /* It has waited in vain for memory, or for the access log. */
    bool is_shared;              /* The pipeline and a MULTI both have to release it. */
    bool is_withdrawn;           /* Its own request is to be cancelled, and then repeated. */
    bool is_superseded;          /* It would undo a later write, and must not run (GW-77). */
    unsigned pending;            /* answers that its handler waits for */
    uint64_t arrived_us;
    uint64_t began_us; /* It is later if the command has blocked. */
    uint64_t ends_at;  /* in the bytes that the session has received */
    struct reply reply;
    call_then *then;
    size_t size, request_bytes, argc;
    /* When its time to live ends, on the gateway's clock, and whether that was given as a date. */
    int64_t date_ms;
    bool keeps_date;

    /* As a step. */
    bool is_on_copies;
    bool writes, has_one_key, opens;
    bool is_direct;     /* it can go to the store without a batch */
    bool reads_in_zone; /* Its reply may be stale (GW-60). */
    bool has_met_rival; /* Its batch has kept losing to another gateway or client. */
    enum step_company company;
    enum step_route route;
    enum scan_way scan_way;
    unsigned evaluation;    /* the last one of its batch that has reached it, or 0 */
    int64_t fields_date_ms; /* when it first met a hash with deadlines, or 0 (HFE-3) */
    struct key_use *uses;
    size_t uses_n;
    struct multi *multi;        /* of an EXEC */
    struct batch *batch;        /* while it runs on copies */
    struct call *parent;        /* the script that has called it */
    struct waiter *waiter;      /* blocking.h */
    struct access_trail *trail; /* for the access log: what its last evaluation has done */
    /* As a step of a remote session. */
    uint32_t position; /* in its sequence */
    uint8_t failure;   /* the status, if the store has failed it (GW-7) */
    uint8_t sharing;   /* enum sharing */
    uint32_t
        shared_uses;  /* a bit for each of its uses whose key is shared; the last for the rest */
    bool is_skipped;  /* It has not run, and returns to its gateway. */
    bool is_reported; /* Its reply has been sent to its gateway. */

    struct key_use only_use;
    union {
        struct ask ask;
        struct login login;
    };
    struct bytes argv[] __attribute__((counted_by(argc))); /* the request follows */
};

/* Copies the request. NULL: out of memory. */
struct call *call_new(struct session *s, const struct resp_event *event, const uint8_t *request);
/* Finds the row and the keys for its arguments. */
void call_look_up(struct call *c);
void call_release(struct call *c);
/* Runs the handler on the copies, and returns the length of its reply. */
size_t call_evaluate(struct call *c, struct batch *b);
/* Ends a call that runs outside of a batch, unless its handler still waits for something. */
void call_settle(struct call *c);
/* Supervisors and load balancers probe a gateway with PING, and do not log in for it. */
bool call_is_probe(const struct call *c);
/* Lets the reply leave, and the commands behind it start. */
void call_finish(struct call *c);

static inline bool call_is_answered(const struct call *c)
{
    return c->state == CALL_DONE || c->state == CALL_QUEUED;
}

static inline struct bytes call_key(const struct call *c, size_t i)
{
    return c->argv[key_place(c->keys, i)];
}

/* The key as the store knows it (key_space.h). */
static inline struct bytes call_stored_key(const struct call *c, size_t i)
{
    return c->stored_keys == NULL ? call_key(c, i) : c->stored_keys[i];
}

/* Whether it runs on copies. Any other command of a MULTI runs after the commit. */
static inline bool call_is_step(const struct call *c)
{
    return (c->keys.n > 0 && (c->command->flags & COMMAND_ALONE) == 0) ||
           (c->command->flags & COMMAND_OPENS) != 0;
}

/* False in MULTI and in scripts. */
static inline bool call_may_block(const struct call *c)
{
    return c->session->barrier == c && !c->is_spliced &&
           (c->command->flags & COMMAND_BLOCKING) != 0;
}

/* Only while the call runs on copies. */
static inline struct cell *call_cell(const struct call *c, size_t i)
{
    return c->uses[i].cell;
}

static inline struct bytes result_value(const struct avo_result *r)
{
    return (struct bytes){r->value, r->value_len};
}

static inline bool result_is_failure(const struct avo_result *r)
{
    return r->status != AVO_OK && r->status != AVO_NOT_FOUND && r->status != AVO_MISMATCH;
}

/* An empty request for the call's first key, to be completed and sent with call_ask. */
struct avo_request *call_request(struct call *c, enum avo_op op);
void call_ask(struct call *c, call_then *then);
/* Sends an ask that has its `done`, and its request for key i of the call. */
void call_send(struct call *c, size_t i, struct ask *a);

/* Replaces the reply with the error for a status, GW-6. */
void call_fail(struct call *c, enum avo_status status);
/* GW-35: the call's reply is an error that Redis would not give, such as that of a limit. On copies
 * this aborts its whole step. call_fail does so by itself. */
void call_note_limit(struct call *c);
void call_fail_syntax(struct call *c);
void call_fail_arity(struct call *c);
void call_fail_too_large(struct call *c);
/* These reply with the error and return false. */
bool call_integer(struct call *c, struct bytes word, int64_t *ret);
bool call_may(struct call *c, unsigned rights, struct bytes key);
bool call_database(struct call *c, struct bytes word, uint8_t *ret);
/* Checks the key's length and the user's rights. */
bool call_may_use(struct call *c, unsigned space, struct bytes key, unsigned rights);
/* Whether the key is absent or has this kind. */
bool call_expect_kind(struct call *c, const struct cell *cell, enum avo_kind kind);

/* Replies with the value or null; with 1 if the request took effect, else 0. */
call_then then_value, then_boolean;

/* ---- evaluate.c and open_keys.c: only while the call runs on copies ---- */

/* The copy of any key of a database or of KEY_SPACE_SYSTEM, with its value. It needs COMMAND_OPENS,
 * and COMMAND_READS_TTL for the time to live. NULL: it has replied, or the batch has failed. */
struct cell *call_open(struct call *c, unsigned space, struct bytes key, unsigned rights);
/* Starts the read for a later call_open, so that several share a round trip. */
void call_prefetch(struct call *c, unsigned space, struct bytes key);
/* OBJ-19: the handler is about to replace the key with a value that may take long to write. */
void call_note_destination(struct call *c, struct cell *cell);
/* The batch will not commit this evaluation, so the handler should return soon. */
bool call_has_failed(const struct call *c);
/* Lets other connections run. False: the batch has failed, or too many are paused. */
bool call_pause(struct call *c);
/* Counts a small piece of work of a `struct call`, and pauses when a time slice is over. Work on
 * objects counts by itself. */
void call_poll(void *call);
/* The same for a piece of about 50 microseconds. Returns false if the batch has failed. */
bool call_poll_long(void *call);
/* How long the batch has computed in the slices that have ended in this way. */
uint64_t call_paused_us(const struct call *c);
/* Whether all that the batch has read is still as it was. If not, the batch has failed, and will
 * be evaluated again. */
bool call_validate(struct call *c);
/* GW-53: whether the step may allocate so many further bytes. If not, the batch has failed, and the
 * step runs again when there is memory. */
bool call_may_allocate(struct call *c, size_t bytes);
size_t call_copies_n(const struct call *c);
/* Whether its step has the batch to itself. If not, the batch is split, and then it will. */
bool call_isolate(struct call *c);
/* For an isolated step that takes long: other batches need not wait for its keys. LUA-4 */
void call_share_keys(struct call *c);
/* Drops all writes of its step, whose reply will be this constant error. LUA-5 */
void call_abort(struct call *c, const char *error);

/* `step` is the call itself, or the script that has called it. */
typedef void call_effect(struct call *step, struct bytes data);
/* Runs once after the commit, in order, with a copy of the parts one behind the other. For a call
 * that does not run on copies, it runs at once. */
void call_defer(struct call *c, call_effect *effect, const struct bytes *parts, size_t parts_n);

/* ---- nest.c: commands that a script calls ---- */

/* The arguments are not copied. End it with call_release. NULL: out of memory. */
struct call *call_nest(struct call *script, const struct bytes *argv, size_t argc, bool resp3);
/* For a nested call whose command is known. */
bool call_is_for_scripts(const struct call *c);
/* Judges and runs it. It then has its reply, unless the batch has failed. */
void call_run_nested(struct call *c);

/* ---- pages/stored.c: objects ---- */

/* The object that a key holds. Without one, *ret is NULL or, with `creates`, a new and empty one.
 * An object that is empty when the command ends deletes its key, unless it is a stream.
 * False: it has replied, or the batch has failed. */
bool call_object(struct call *c, struct cell *cell, enum avo_kind kind, bool creates,
                 struct object **ret);
/* Makes `to` hold what `from` holds, of any kind, without a time to live. */
void call_copy_value(struct call *c, struct cell *to, struct cell *from);
/* The same in both directions. Either key may be absent. */
void call_swap_values(struct call *c, struct cell *const pair[static 2]);

/* ---- each_key.c: the same request for every key of a call ---- */

enum each_reply { EACH_VALUE, EACH_COUNT, EACH_OK };
/* AVO_PUT writes the argument behind each key. */
void each_key(struct call *c, enum avo_op op, enum avo_condition when, enum each_reply reply);

/* ---- pipeline.c ---- */

/* Takes a ready step out of its connection's queue, to run as CALL_DIRECT or CALL_BATCHED. */
void pipeline_take(struct call *c, enum call_state state);
/* For a step that has its reply. `bytes_read`: its share of what its batch has read. */
void pipeline_end(struct call *c, size_t bytes_read);
/* Makes a step that has done nothing the first one of its connection that is ready. */
void pipeline_put_back(struct call *c);

/* Answers the first ready step of a session with the error for a status. */
void pipeline_refuse(struct session *s, enum avo_status status);

/* ---- dispatch.c ---- */

/* Whether it has to wait for all commands before it, and all behind it for this one. */
bool call_is_barrier(const struct call *c);
/* While the access log is behind: whether the call must not be dispatched yet. */
bool call_awaits_access_log(struct call *c);
/* Judges the call. Then it is refused, queued by MULTI, run, or left to pipeline_start. */
void dispatch(struct call *c);
/* Checks the arguments against the command's row; and limits and rights. False: it has replied. */
bool call_is_well_formed(struct call *c);
bool call_has_good_keys(struct call *c);
/* GW-37: judges a step or an EXEC again, by the present rights. False: it has replied. */
bool step_is_still_allowed(struct call *c);
/* False: it has replied. GW-7, GW-9 */
bool call_may_take_effect(struct call *c);
/* Gives a step room for n uses. False: out of memory. */
bool step_init(struct call *c, size_t n);
/* Appends the keys of `of`, which is the step or one of its queued commands. */
void step_add_keys(struct call *c, struct call *of);
/* Adds a step that has its uses to the pipeline, or refuses it. */
void step_submit(struct call *c);

#endif
