// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_LOG_WRITER_H
#define GATEWAY_SERVER_LOG_WRITER_H

/* Appends the gateway's events to the access log in the store, and deletes the oldest blocks of all
 * gateways (LOG-5). It has an account of its own, so it does not depend on any user. */

#include "gateway/server/gateway.h"

/* Follows the policy. It makes g->log_writer when the log is first turned on. False: no memory. */
bool log_writer_configure(struct gateway *g, const struct access_log_settings *settings);
/* In each turn, after the commands. */
void log_writer_serve(struct log_writer *w);
/* When it has to be served at the latest; UINT64_MAX: when something happens. */
uint64_t log_writer_due_ms(const struct log_writer *w);
/* For a gateway that has served its last command. Call it in each turn until it returns true: the
 * last events are written then, or it has given up. `w` may be NULL. */
bool log_writer_finish(struct log_writer *w);
/* After the accounts were closed. NULL is allowed. */
void log_writer_free(struct log_writer *w);

#endif
