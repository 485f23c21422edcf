// SPDX-License-Identifier: Apache-2.0
/* MONITOR: the commands of one user at this gateway, as they are answered. */
#include "gateway/commands/keys/keyspace.h"
#include "gateway/commands/server/admin.h"
#include "gateway/pubsub/pushes.h"

static void put_quoted(struct buffer *to, struct bytes word)
{
    buffer_append(to, word_of(" \""));
    for (size_t i = 0; i < word.n; i++) {
        const uint8_t c = word.p[i];

        if (c < ' ' || c > '~') {
            buffer_format(to, "\\x%02x", c);
        } else {
            buffer_append(to, word_of(c == '"' || c == '\\' ? "\\" : ""));
            buffer_append(to, (struct bytes){word.p + i, 1});
        }
    }
    buffer_append(to, word_of("\""));
}

/* A user may be able to write what it cannot read. */
static bool may_see(const struct session *s, const struct call *c)
{
    if (s->user != c->session->user || s == c->session || !session_is_whole_user(s)) {
        return false;
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        if (!session_may(s, ACCESS_READ, call_key(c, i))) {
            return false;
        }
    }
    return (c->command->flags & COMMAND_PUBSUB) == 0 || c->argc < 2 ||
           session_may(s, ACCESS_READ, c->argv[1]);
}

static void show(struct session *s, const struct call *c)
{
    const size_t argc = (c->command->flags & COMMAND_NO_AUTH) != 0 ? 1 : c->argc; /* passwords */
    struct reply line;
    struct buffer *to = &line.buffer;

    if (!push_begin(s, &line)) {
        return;
    }
    buffer_format(to, "+%lld.%06lld [%u %s]", (long long)(s->engine->unix_us / 1000000),
                  (long long)(s->engine->unix_us % 1000000), c->database, c->session->peer);
    for (size_t i = 0; i < argc; i++) {
        put_quoted(to, c->argv[i]);
    }
    buffer_append(to, word_of("\r\n"));
    push_end(s, &line);
}

void monitor_note(const struct call *c)
{
    struct session *s;

    LIST_FOREACH (s, &c->session->engine->sessions, link) {
        if (s->is_monitor && may_see(s, c)) {
            show(s, c);
        }
    }
}

static void cmd_monitor(struct call *c)
{
    struct session *s = c->session;

    if (!session_may_see_status(s) || !session_is_whole_user(s)) {
        reply_error(&c->reply, "NOPERM MONITOR takes the right 'status', and all rights of user %s",
                    s->user->name);
        return;
    }
    s->engine->monitors_n += !s->is_monitor;
    s->is_monitor = true;
    reply_ok(&c->reply);
}

static void reset_session(struct session *s)
{
    s->engine->monitors_n -= s->is_monitor;
    s->is_monitor = false;
}

static const struct command rows[] = {
    {"monitor", 1, KEYS_NONE, COMMAND_NO_MULTI, CAT_ADMIN, cmd_monitor, "",
     "Shows the commands of the user's other connections to this gateway."},
};

const struct family monitor_family = {
    .group = "server", FAMILY_COMMANDS(rows), .reset_session = reset_session};
