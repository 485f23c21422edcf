// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_ADMIN_H
#define GATEWAY_COMMANDS_SERVER_ADMIN_H

/* What the commands for tools and operators offer to each other. */

#include "gateway/engine/call.h"

/* ---- census.c: the keys that a user may scan, counted in the background (GW-23) ---- */

struct key_count;

/* Has `answer` reply to the call: at once, or after a short wait for newer figures. With
 * `needs_counts` it waits for the first count however long that takes, and fails with it. */
void census_await(struct call *c, command_handler *answer, bool needs_counts);
/* One for each database. NULL: none are known to this connection. */
const struct key_count *census_counts(const struct session *s, uint64_t *ret_age_ms);
void census_tick(struct engine *e);
void census_end(struct engine *e, struct user *u);

/* ---- config.c ---- */

const char *eviction_of(const struct user *u);

/* ---- refusals.c: replies with the summary of its row as an error ---- */

command_handler cmd_refuse;

/* ---- stats.c ---- */

/* For a call whose reply is about to be sent. */
void stats_note(const struct call *c);
void stats_put_commands(struct buffer *to, const struct session *s);
void stats_put_latencies(struct buffer *to, const struct session *s);
void stats_put_rates(struct buffer *to, struct engine *e);
void stats_put_errors(struct buffer *to, const struct session *s);
uint64_t stats_errors(const struct engine *e);
void stats_reset(struct engine *e);

/* ---- slowlog.c and monitor.c ---- */

void slowlog_note(const struct call *c, uint64_t us);
void monitor_note(const struct call *c);

#endif
