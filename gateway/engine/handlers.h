// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_HANDLERS_H
#define GATEWAY_ENGINE_HANDLERS_H

/* The handlers that the table names, and what their files offer to each other. */

#include "gateway/engine/call.h"

/* strings.c */
command_handler cmd_append, cmd_decr, cmd_decrby, cmd_get, cmd_getdel, cmd_getex, cmd_getset,
    cmd_incr, cmd_incrby, cmd_mget, cmd_mset, cmd_msetnx, cmd_set, cmd_setex, cmd_setnx, cmd_strlen;
/* Whether this SET may depend on what its key holds. */
bool set_may_read(const struct call *c);

/* keys.c */
command_handler cmd_copy, cmd_del, cmd_delex, cmd_delifeq, cmd_exists, cmd_rename, cmd_renamenx,
    cmd_tag, cmd_type;
/* Copies value and time to live. */
void copy_cell(struct call *c, struct cell *to, struct cell *from);
/* As TYPE says it. */
const char *kind_name(enum avo_kind kind);

/* expiry.c */
command_handler cmd_expire, cmd_persist, cmd_ttl;
/* Reads the positive time of SET and its kin as milliseconds from now, which are zero for a
 * date that has passed. `unit` has COMMAND_SECONDS and COMMAND_UNIX_TIME. False: it has replied. */
bool expiry_read(struct call *c, struct bytes word, unsigned unit, int64_t *ret_ms);
/* When a key with a time to live ends, in Unix milliseconds. */
int64_t expiry_date(const struct call *c, const struct cell *cell);
/* A date that has passed deletes the key. */
void expiry_set_date(const struct call *c, struct cell *cell, int64_t date_ms);

/* transaction.c */
command_handler cmd_discard, cmd_exec, cmd_multi, cmd_unwatch, cmd_watch;
void transaction_queue(struct call *c);
/* Whether the session's EXEC would be one (call_is_barrier). */
bool transaction_is_barrier(const struct session *s);
/* For an EXEC that is a step: as call_evaluate; after the commit; when it is freed. */
size_t transaction_evaluate(struct call *exec, struct batch *b);
void transaction_answer(struct call *exec);
void transaction_free(struct call *exec);
void transaction_discard(struct session *s);
/* Ends what its WATCH holds of the present user. */
void transaction_leave_user(struct session *s);
void transaction_saw_refusal(struct call *c);
/* The session has learned that this key exists. */
void transaction_saw_key(struct session *s, struct bytes key);

/* In RESP2 messages cannot be told from replies, so a subscriber may send few commands. */
static inline bool pubsub_is_exclusive(const struct session *s)
{
    return !s->resp3 && !LIST_EMPTY(&s->subscriptions);
}

/* handshake.c */
command_handler cmd_auth, cmd_echo, cmd_hello, cmd_ping, cmd_quit, cmd_reset, cmd_select;

/* client.c */
command_handler cmd_client_getname, cmd_client_id, cmd_client_info, cmd_client_kill,
    cmd_client_list, cmd_client_setinfo, cmd_client_setname, cmd_client_switch;
/* False: it has replied. */
bool client_name_is_good(struct call *c, struct bytes name);

/* admin/config.c: the value of a numeric setting of CONFIG SET */
int64_t setting_number(const struct user *u, const char *name);

/* cluster/gateways.c: whether the gateways pose as a Redis Cluster */
bool cluster_is_enabled(const struct engine *e);

static inline const char *cluster_mode(const struct engine *e)
{
    return cluster_is_enabled(e) ? "cluster" : "standalone";
}

/* admin/stats.c: for a call whose reply is about to be sent */
void stats_note(const struct call *c);

/* describe.c */
command_handler cmd_command_count, cmd_command_docs, cmd_command_getkeys, cmd_command_info,
    cmd_command_list, cmd_help;

#endif
