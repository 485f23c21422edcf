// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_AUDIT_H
#define GATEWAY_COMMANDS_SERVER_AUDIT_H

/* ACL-15: a gateway's record of failed logins, denials and flushes. ACL LOG shows it, and the
 * server copies it to its log. Repeated events share an entry. */

#include "gateway/engine/hooks.h"

enum { AUDIT_ENTRIES_MAX = 128, AUDIT_USER_MAX = 63, AUDIT_CLIENT_MAX = 1280 };

struct audit_entry {
    TAILQ_ENTRY(audit_entry) link;
    enum audit_reason reason;
    const char *command, *context;
    char user[AUDIT_USER_MAX + 1], peer[SESSION_PEER_MAX];
    uint8_t key[WORD_QUOTED_MAX], client[AUDIT_CLIENT_MAX];
    size_t key_len, client_len;
    uint64_t id, count, updated_ms;
    int64_t created_unix_ms, updated_unix_ms;
    /* For the server: how much of `count` is in its log, and when it wrote the last line. */
    uint64_t logged, logged_ms;
};

struct audit_log {
    TAILQ_HEAD(audit_entries, audit_entry) entries; /* the most recently updated first */
    size_t n, of_reason[AUDIT_REASONS];
    uint64_t next_id;
    uint64_t first_shown_id; /* ACL LOG RESET only hides entries, so that they are still logged. */
    uint64_t unlogged;       /* events whose entries were dropped before they were logged */
};

/* The observer's hook. */
void audit_note(struct call *c, enum audit_reason reason, struct bytes subject);
/* Records an error that is about to be sent, if it is a denial that has no entry yet. */
void audit_note_error(const struct call *c);
/* Records a TLS handshake that has failed, or whose certificate is refused. */
void audit_note_handshake(const struct session *s, const char *user, bool has_certificate);
/* Moves the entries of an extra engine to the main one. */
void audit_gather(struct engine *e, struct engine *extra);
void audit_end(struct engine *e);

command_handler cmd_acl_log;

#endif
