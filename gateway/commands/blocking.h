// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_BLOCKING_H
#define GATEWAY_COMMANDS_BLOCKING_H

/*
 * Commands that wait for a key. Such a command is an ordinary step, which runs again until it finds
 * something. Between its attempts it is parked, and holds nothing of the store but a watch.
 * docs/internals/protocol/blocking.md
 */

#include "gateway/commands/call.h"

struct batch;
struct object;

/* What a command waits for. */
struct wait {
    enum avo_kind kind;
    size_t keys_n;       /* its first keys; any further ones it only writes */
    uint64_t timeout_ms; /* 0: for ever */
    struct bytes group;  /* Waiters compete with those of the same kind and group, */
    bool is_shared;      /* or with nobody, because they take nothing. */
};

/* ---- for handlers. Their rows have COMMAND_BLOCKS. ---- */

/* Seconds may have a fraction. False: it has replied. */
bool call_timeout_seconds(struct call *c, struct bytes word, uint64_t *ret_ms);
bool call_timeout_ms(struct call *c, struct bytes word, uint64_t *ret_ms);

/* The heart of a blocking pop: returns the object of the first key that has elements, and the index
 * of that key. NULL: the call has its reply or waits, so just return. */
struct object *call_await(struct call *c, const struct wait *w, size_t *ret_key);

/* False in MULTI and in scripts. */
bool call_may_block(const struct call *c);
/* An earlier attempt has found nothing. */
bool call_has_waited(const struct call *c);
/* BLK-3: false if what key i holds is first offered to an older waiter. The call has to block. */
bool call_has_turn(struct call *c, const struct wait *w, size_t i);
/* The attempt has found nothing. Replies null, which stands if the call may not block. */
void call_block(struct call *c, const struct wait *w);
/* Two words for each key that last from one attempt to the next. NULL before call_block. */
uint64_t *call_wait_memo(const struct call *c, size_t i);

/* ---- for the core ---- */

/* Before a step is given its keys. */
void blocking_choose_keys(struct call *c);
/* Whether `c` goes before `other` in their batch. */
bool blocking_goes_first(const struct call *c, const struct call *other);
/* Before each evaluation of a step. False: it must not run, and has its reply. */
bool blocking_may_evaluate(struct call *c);
/* After each evaluation: adds a waiter for which the step has left something, as the next step. */
void blocking_invite(struct batch *b, struct call *c);
/* For a step of a batch that has committed, before call_settle. */
void blocking_end_attempt(struct call *c);
/* For a batch that has committed, after its steps. */
void blocking_end_batch(struct batch *b);
/* From session_advance, before finished calls are freed. */
void blocking_advance(struct session *s);
/* Ends the waits whose time is over. Returns when the next one is, or UINT64_MAX. */
uint64_t blocking_tick(struct engine *e);
void blocking_fini(struct engine *e);

bool session_is_blocked(const struct session *s);
size_t blocking_clients(const struct engine *e);
size_t blocking_keys(const struct engine *e, bool only_of_groups);
command_handler cmd_client_unblock;

#endif
