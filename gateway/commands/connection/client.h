// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CONNECTION_CLIENT_H
#define GATEWAY_COMMANDS_CONNECTION_CLIENT_H

#include "gateway/engine/call.h"

/* False: it has replied. */
bool client_name_is_good(struct call *c, struct bytes name);
/* Appends the line of CLIENT LIST, without its line break. */
void client_describe(struct buffer *to, const struct session *s);
/* The reply of MODULE LIST, which is also a part of that of HELLO. */
void reply_modules(struct reply *r);

#endif
