// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CALL_H
#define GATEWAY_COMMANDS_CALL_H

/*
 * One command from its arrival to its reply. A handler either replies, or asks the store and names
 * the function that goes on with the result. The call is done when a function returns and nothing
 * is pending. In a transaction the same handlers run against copies of the keys (cells.h).
 */

#include "common/check.h"
#include "gateway/commands/cells.h"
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

struct call {
    STAILQ_ENTRY(call) link;
    struct session *session;
    const struct command *command; /* NULL: unknown, or no request */
    struct key_places keys;
    enum resp_kind kind;
    enum call_stage stage;
    bool is_done, is_first_of_write, is_last_of_write;
    unsigned pending;
    uint64_t ends_at, started_at; /* in the bytes that the session has received */
    struct call *twin;            /* gets the same reply */
    struct reply reply;
    const struct cells *cells; /* stand in for the store */
    struct update *update;     /* under way for this call */
    call_then *then;
    size_t size, argc;
    union {
        struct ask ask;
        struct login login;
    };
    struct bytes argv[]; /* the request follows */
};

/* Copies the request. NULL: out of memory. */
struct call *call_new(struct session *s, const struct resp_event *event, const uint8_t *request);
void call_free(struct call *c);
/* Judges the call, then refuses, queues or runs it. */
void dispatch(struct call *c);
/* Marks the call as done unless something is pending. */
void call_settle(struct call *c);

static inline struct bytes call_key(const struct call *c, size_t i)
{
    return c->argv[c->keys.first + i * c->keys.step];
}

/* Only while the call runs on cells. */
static inline struct cell *call_cell(const struct call *c, size_t i)
{
    return cells_find(c->cells, call_key(c, i));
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
/* Sends an ask that has its request and its `done`. */
void call_send(struct call *c, struct ask *a);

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

/* ---- update.c: any function of any keys as one atomic step, GW-5 ---- */

struct update_steps {
    /* Reads and changes c->cells, and replies. It may run several times. False: write nothing. */
    bool (*evaluate)(struct call *c);
    /* Optional. `stands`: the last evaluation returned true and has taken effect. */
    void (*end)(struct call *c, bool stands);
    bool may_write;
};
/* Takes the cells over. */
void update_cells(struct call *c, struct cells *cells, struct update_steps steps);
void update_add_keys(struct cells *cells, const struct call *c);
/* Runs the call's handler on cells of its keys. */
void update_call(struct call *c);

#endif
