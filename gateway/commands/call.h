// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CALL_H
#define GATEWAY_COMMANDS_CALL_H

/*
 * One command from its arrival to its reply.
 *
 * The handler of a command with keys is a function of its arguments and of private copies of those
 * keys (call_cell). It changes the copies and replies. It may run several times, and must have no
 * other effect. The same handler serves a command alone, in a pipeline and in MULTI (batch.h).
 *
 * A handler that is one request of the store says so with call_ask and COMMAND_DIRECT. The copy
 * answers that request, or the store does if the command is alone, which saves the read.
 */

#include "common/check.h"
#include "gateway/commands/cell.h"
#include "gateway/commands/session.h"
#include "gateway/commands/table.h"
#include "gateway/resp/reply.h"
#include "gateway/resp/word.h"

/* Gets AVO_OK, AVO_NOT_FOUND and AVO_MISMATCH. Any other status becomes the call's error. */
typedef void call_then(struct call *c, const struct avo_result *result);

enum call_stage {
    CALL_DIRECT,
    CALL_QUEUED,  /* by MULTI */
    CALL_AWAITED, /* no message may come before its reply, as within the reply to EXEC */
};

/* What has to be read of a key, as bits. Any of them brings its version. */
enum cell_need {
    NEED_NOTHING = 0,
    NEED_VERSION = 1,
    NEED_VALUE = 2,
    NEED_TTL = 4,
    /* A transaction changes a time to live by writing the value again. */
    NEED_VALUE_IN_TXN = 8,
};

/* One place at which a step names a key. */
struct key_use {
    struct bytes key;
    unsigned need;
    uint64_t hash;     /* in a batch */
    struct cell *cell; /* likewise */
};

struct call {
    STAILQ_ENTRY(call) link;
    TAILQ_ENTRY(call) step_link; /* among the session's ready steps, in a batch, or in a MULTI */
    struct session *session;
    const struct command *command; /* NULL: unknown, or no request */
    struct key_places keys;
    enum resp_kind kind;
    enum call_stage stage;
    bool is_done, is_first_of_write, is_last_of_write;
    bool is_shared; /* The pipeline and a MULTI both have to release it. */
    unsigned pending;
    uint64_t began_us;
    uint64_t ends_at; /* in the bytes that the session has received */
    struct reply reply;
    call_then *then;
    size_t size, request_bytes, argc;
    /* When its time to live ends, on the gateway's clock, and whether that was given as a date. */
    int64_t date_ms;
    bool keeps_date;

    /* As a step. */
    bool is_step, is_in_batch, is_on_copies;
    bool writes, has_one_key;
    bool is_direct;  /* it can go to the store without a batch */
    bool runs_alone; /* with no other step */
    bool runs_apart; /* with no step of another connection */
    struct key_use *uses;
    size_t uses_n;
    struct multi *multi; /* of an EXEC */
    struct key_use only_use;
    union {
        struct ask ask;
        struct login login;
    };
    struct bytes argv[]; /* the request follows */
};

/* Copies the request. NULL: out of memory. */
struct call *call_new(struct session *s, const struct resp_event *event, const uint8_t *request);
void call_release(struct call *c);
/* Runs the handler on the copies, and returns the length of its reply. */
size_t call_evaluate(struct call *c);
/* Marks the call as done unless something is pending. */
void call_settle(struct call *c);

static inline struct bytes call_key(const struct call *c, size_t i)
{
    return c->argv[c->keys.first + i * c->keys.step];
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
void call_fail_syntax(struct call *c);
void call_fail_arity(struct call *c);
void call_fail_too_large(struct call *c);
/* These reply with the error and return false. */
bool call_integer(struct call *c, struct bytes word, int64_t *ret);
bool call_may(struct call *c, unsigned rights, struct bytes key);

/* Replies with the value or null; with 1 if the request took effect, else 0. */
call_then then_value, then_boolean;

/* ---- each_key.c: the same request for every key of a call ---- */

enum each_reply { EACH_VALUE, EACH_COUNT, EACH_OK };
/* AVO_PUT writes the argument behind each key. */
void each_key(struct call *c, enum avo_op op, enum avo_condition when, enum each_reply reply);

/* ---- dispatch.c ---- */

/* Whether it has to wait for all commands before it, and all behind it for this one. */
bool call_is_barrier(const struct call *c);
/* Judges the call. Then it is refused, queued by MULTI, run, or left to pipeline_start. */
void dispatch(struct call *c);
/* False: it has replied. GW-7, GW-9 */
bool call_may_take_effect(struct call *c);
/* Gives a step room for n uses. False: out of memory. */
bool step_init(struct call *c, size_t n);
/* Appends the keys of `of`, which is the step or one of its queued commands. */
void step_add_keys(struct call *c, struct call *of);
/* Adds a step that has its uses to the pipeline, or refuses it. */
void step_submit(struct call *c);

#endif
