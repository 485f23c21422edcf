// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_INTERNAL_CALL_H
#define GATEWAY_ENGINE_INTERNAL_CALL_H

/* Commands that the gateway sends to itself, in a session without a connection. They are batched
 * and forwarded like a client's, but no statistics and no MONITOR show them. */

#include "gateway/engine/session.h"

struct internal_call {
    struct session session; /* first */
    size_t size;
    /* Gets the replies in RESP2, which are empty if memory ran out. The call is then freed. */
    void (*done)(struct internal_call *call, struct bytes reply);
};

/* The call begins a struct of `size` bytes, in which the caller sets `done`. Its keys lie in that
 * space. It has to be sent, with at least one command. NULL: out of memory. */
struct internal_call *internal_call_new(struct engine *e, struct user *u, unsigned space,
                                        size_t size);
void internal_call_add(struct internal_call *call, const struct bytes *words, size_t n);
void internal_call_send(struct internal_call *call);
/* All three for `command key`, with a stored key. */
struct internal_call *internal_call_start(struct engine *e, struct user *u, const char *command,
                                          struct bytes key, size_t size);
/* Advances the calls to which something has happened. */
void internal_calls_advance(struct engine *e);

#endif
