// SPDX-License-Identifier: Apache-2.0
/* MONITOR: the commands of one user at this gateway, as they are answered. */
#include "gateway/commands/keys/keyspace.h"
#include "gateway/commands/server/admin.h"
#include "gateway/engine/group.h"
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
static bool may_be_seen(const struct call *c)
{
    const struct access *rights = &c->session->user->copied.access;

    for (size_t i = 0; i < c->keys.n; i++) {
        if (access_lacks_key(rights, ACCESS_READ, call_key(c, i)) != 0) {
            return false;
        }
    }
    return (c->command->flags & COMMAND_PUBSUB) == 0 || c->argc < 2 ||
           access_lacks_key(rights, ACCESS_READ, c->argv[1]) == 0;
}

/* A notice has the connection's address as its text, and these numbers. */
enum { CLIENT_ID, DATABASE };

static void show(struct session *s, const struct notice *n)
{
    struct reply line;
    struct buffer *to = &line.buffer;

    if (!push_begin(s, &line)) {
        return;
    }
    buffer_format(to, "+%lld.%06lld [%u %.*s]", (long long)(s->engine->unix_us / 1000000),
                  (long long)(s->engine->unix_us % 1000000), (unsigned)n->numbers[DATABASE],
                  (int)n->text.n, (const char *)n->text.p);
    for (size_t i = 0; i < n->words_n; i++) {
        put_quoted(to, n->words[i]);
    }
    buffer_append(to, word_of("\r\n"));
    push_end(s, &line);
}

static void show_to_all(struct engine *e, const struct notice *n)
{
    struct session *s;

    LIST_FOREACH (s, &e->sessions, link) {
        if (s->is_monitor && s->user == n->user && s->id != n->numbers[CLIENT_ID] &&
            session_is_whole_user(s)) {
            show(s, n);
        }
    }
}

void monitor_note(const struct call *c)
{
    const struct session *s = c->session;
    const bool may_have_password = (c->command->flags & COMMAND_NO_AUTH) != 0;

    if (may_be_seen(c)) {
        (void)group_send_notice(
            s->engine, &(struct notice){.take = show_to_all,
                                        .user = s->user,
                                        .numbers = {[CLIENT_ID] = s->id, [DATABASE] = c->database},
                                        .text = word_of(s->peer),
                                        .words = c->argv,
                                        .words_n = may_have_password ? 1 : c->argc});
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
    s->engine->copied.monitors_n += !s->is_monitor;
    s->is_monitor = true;
    reply_ok(&c->reply);
}

static void reset_session(struct session *s)
{
    s->engine->copied.monitors_n -= s->is_monitor;
    s->is_monitor = false;
}

static const struct command rows[] = {
    {"monitor", 1, KEYS_NONE, COMMAND_NO_MULTI, CAT_ADMIN, cmd_monitor, "",
     "Shows the commands of the user's other connections to this gateway."},
};

const struct family monitor_family = {
    .group = "server", FAMILY_COMMANDS(rows), .reset_session = reset_session};
