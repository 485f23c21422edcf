// SPDX-License-Identifier: Apache-2.0
/* The subcommands of CLIENT. */
#include "gateway/commands/connection/client.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/group.h"
#include "gateway/pubsub/tracking.h"

#include <stdcountof.h>

enum { LABEL_MAX = 256, IDS_MAX = 256 };

/* Labels stand in the lines of CLIENT LIST, whose fields they must not be able to forge. */
static bool label_is_good(struct call *c, const char *what, struct bytes label)
{
    if (label.n > LABEL_MAX) {
        reply_error(&c->reply, "ERR %s cannot be longer than %d bytes.", what, LABEL_MAX);
        return false;
    }
    for (size_t i = 0; i < label.n; i++) {
        if (label.p[i] <= ' ' || label.p[i] > '~') {
            reply_error(&c->reply, "ERR %s cannot contain spaces, newlines or special characters.",
                        what);
            return false;
        }
    }
    return true;
}

bool client_name_is_good(struct call *c, struct bytes name)
{
    return label_is_good(c, "Client names", name);
}

static void set_label(struct call *c, const char *what, struct buffer *label)
{
    if (label_is_good(c, what, c->argv[c->argc - 1])) {
        buffer_clear(label);
        buffer_append(label, c->argv[c->argc - 1]);
        reply_ok(&c->reply);
    }
}

static void cmd_client_setname(struct call *c)
{
    set_label(c, "Client names", &c->session->name);
}

static void cmd_client_setinfo(struct call *c)
{
    if (word_is(c->argv[2], "lib-name")) {
        set_label(c, "lib-name", &c->session->library_name);
    } else if (word_is(c->argv[2], "lib-ver")) {
        set_label(c, "lib-ver", &c->session->library_version);
    } else {
        reply_error(&c->reply, "ERR Unrecognized option '%.*s'", WORD_QUOTE(c->argv[2]));
    }
}

static void cmd_client_getname(struct call *c)
{
    if (buffer_length(&c->session->name) == 0) {
        reply_null(&c->reply);
    } else {
        reply_bulk(&c->reply, buffer_bytes(&c->session->name));
    }
}

static void cmd_client_id(struct call *c)
{
    reply_integer(&c->reply, (int64_t)c->session->id);
}

static void cmd_client_switch(struct call *c)
{
    if (word_is(c->argv[2], "on") || word_is(c->argv[2], "off")) {
        reply_ok(&c->reply);
    } else {
        call_fail_syntax(c);
    }
}

static void cmd_client_reply(struct call *c)
{
    struct session *s = c->session;

    if (word_is(c->argv[2], "on")) {
        s->replies = REPLIES_ON;
        c->is_silent = false;
        reply_ok(&c->reply);
    } else if (word_is(c->argv[2], "off")) {
        s->replies = REPLIES_OFF;
    } else if (word_is(c->argv[2], "skip")) {
        s->replies = s->replies == REPLIES_OFF ? REPLIES_OFF : REPLIES_SKIP;
    } else {
        call_fail_syntax(c);
    }
}

static bool is_listener(const struct session *s)
{
    return !LIST_EMPTY(&s->subscriptions);
}

static void describe_flags(struct buffer *to, const struct session *s)
{
    const struct tracking *t = s->tracking;
    const struct {
        bool is_set;
        char letter;
    } flags[] = {
        {s->is_monitor, 'O'},
        {is_listener(s), 'P'},
        {s->transaction.is_open, 'x'},
        {session_is_blocked(s), 'b'},
        {t != NULL, 't'},
        {t != NULL && t->is_broken, 'R'},
        {t != NULL && (t->mode & TRACKING_BCAST) != 0, 'B'},
        {s->is_read_only, 'r'},
    };
    const size_t before = buffer_length(to);

    for (size_t i = 0; i < countof(flags); i++) {
        if (flags[i].is_set) {
            buffer_format(to, "%c", flags[i].letter);
        }
    }
    if (buffer_length(to) == before) {
        buffer_append(to, word_of("N"));
    }
}

/* These are the fields of Redis 7.4, in its order. Those about its own buffers are 0. */
void client_describe(struct buffer *to, const struct session *s)
{
    const unsigned long long now_ms = s->engine->now_ms;
    const struct multi *m = &s->transaction.multi;

    buffer_format(to, "id=%llu addr=%s laddr=%s fd=%d name=", (unsigned long long)s->id, s->peer,
                  s->local_address, s->fd);
    buffer_append(to, buffer_bytes(&s->name));
    buffer_format(to, " age=%llu idle=%llu flags=", (now_ms - s->began_ms) / 1000,
                  (now_ms - s->heard_ms) / 1000);
    describe_flags(to, s);
    buffer_format(to, " db=%u sub=%zu psub=%zu ssub=%zu multi=%lld watch=%zu", s->database,
                  s->channels_n, s->patterns_n, s->shard_channels_n,
                  s->transaction.is_open ? (long long)m->queued_n : -1, m->watches_n);
    buffer_format(
        to,
        " qbuf=%zu qbuf-free=0 argv-mem=%zu multi-mem=%zu rbs=0 rbp=0 obl=0 oll=0 omem=%zu "
        "tot-mem=%zu",
        buffer_length(&s->input) + s->read_ahead.length, s->calls_bytes, m->queued_bytes,
        session_unsent(s), s->memory.used);
    buffer_format(to, " events=%s cmd=%s user=%s redir=%lld resp=%d lib-name=",
                  s->backlog.length > 0 ? "rw" : "r",
                  s->last_command == NULL ? "NULL" : s->last_command->name,
                  s->user == NULL ? "" : s->user->name,
                  s->tracking == NULL ? -1 : (long long)s->tracking->redirect, s->resp3 ? 3 : 2);
    buffer_append(to, buffer_bytes(&s->library_name));
    buffer_append(to, word_of(" lib-ver="));
    buffer_append(to, buffer_bytes(&s->library_version));
}

static void describe(struct buffer *to, const struct session *s)
{
    client_describe(to, s);
    buffer_append(to, word_of("\n"));
}

static void cmd_client_info(struct call *c)
{
    struct buffer text = {.memory = &c->session->memory};

    describe(&text, c->session);
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static bool passes_filter(const struct call *c, const struct session *s)
{
    int64_t id;

    if (c->argc == 2) {
        return true;
    }
    if (word_is(c->argv[2], "type")) {
        return word_is(c->argv[3], is_listener(s) ? "pubsub" : "normal");
    }
    for (size_t i = 3; i < c->argc; i++) {
        if (word_to_integer(c->argv[i], &id) && (uint64_t)id == s->id) {
            return true;
        }
    }
    return false;
}

/* False: it has replied. */
static bool type_is_good(struct call *c, struct bytes type)
{
    static const char *const types[] = {"normal", "pubsub", "master", "replica", "slave"};

    for (size_t i = 0; i < countof(types); i++) {
        if (word_is(type, types[i])) {
            return true;
        }
    }
    reply_error(&c->reply, "ERR Unknown client type '%.*s'", WORD_QUOTE(type));
    return false;
}

/* False: it has replied. */
static bool filter_is_good(struct call *c)
{
    int64_t id;

    if (c->argc == 4 && word_is(c->argv[2], "type")) {
        return type_is_good(c, c->argv[3]);
    }
    if (c->argc != 2 && !(c->argc > 3 && c->argc <= 3 + IDS_MAX && word_is(c->argv[2], "id"))) {
        call_fail_syntax(c);
        return false;
    }
    for (size_t i = 3; i < c->argc; i++) {
        if (!word_to_integer(c->argv[i], &id)) {
            reply_error(&c->reply, "ERR Invalid client ID");
            return false;
        }
    }
    return true;
}

static void cmd_client_list(struct call *c)
{
    struct buffer text = {.memory = &c->session->memory};
    bool sees_all = session_may_see_status(c->session);
    const struct session *s = NULL;

    if (!filter_is_good(c)) {
        return;
    }
    while ((s = group_next_session(c->session->engine, s)) != NULL) {
        if ((sees_all || session_original_user(s) == c->session->user) && !s->is_killed &&
            passes_filter(c, s)) {
            describe(&text, s);
        }
    }
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

/* ---- CLIENT KILL ---- */

/* Words and numbers that are not given select every connection. */
struct victims {
    struct bytes address, local_address, user, type;
    int64_t id, age_s;
    bool includes_me;
    bool includes_others; /* Connections of other users, and those that have not logged in. */
};

/* False: it has replied. */
static bool read_victims(struct call *c, struct victims *ret)
{
    for (size_t i = 2; i + 1 < c->argc; i += 2) {
        const struct bytes name = c->argv[i], value = c->argv[i + 1];
        int64_t *number = word_is(name, "id")       ? &ret->id
                          : word_is(name, "maxage") ? &ret->age_s
                                                    : NULL;

        if (number != NULL) {
            if (number == &ret->age_s && !word_to_integer(value, number)) {
                reply_error(&c->reply, "ERR maxage is not an integer or out of range");
                return false;
            }
            if (!word_to_integer(value, number) || *number < 1) {
                reply_error(&c->reply, "ERR %s should be greater than 0",
                            number == &ret->id ? "client-id" : "maxage");
                return false;
            }
        } else if (word_is(name, "addr")) {
            ret->address = value;
        } else if (word_is(name, "laddr")) {
            ret->local_address = value;
        } else if (word_is(name, "user")) {
            ret->user = value;
        } else if (word_is(name, "type")) {
            ret->type = value;
        } else if (word_is(name, "skipme") && (word_is(value, "yes") || word_is(value, "no"))) {
            ret->includes_me = word_is(value, "no");
        } else {
            call_fail_syntax(c);
            return false;
        }
    }
    if (c->argc % 2 != 0) {
        call_fail_syntax(c);
        return false;
    }
    if (ret->user.p != NULL && !bytes_equal(ret->user, word_of(c->session->user->name)) &&
        !session_is_administrator(c->session)) {
        reply_error(&c->reply,
                    "NOPERM User %s may kill only its own connections, "
                    "because it lacks the right 'status' or access to all keys",
                    c->session->user->name);
        return false;
    }
    return ret->type.p == NULL || type_is_good(c, ret->type);
}

static bool is_victim(const struct victims *v, const struct session *me, const struct session *s)
{
    return (session_original_user(s) == me->user || v->includes_others) && !s->is_killed &&
           (s != me || v->includes_me) &&
           (v->user.p == NULL ||
            (s->user != NULL && bytes_equal(v->user, word_of(s->user->name)))) &&
           (v->id == 0 || (uint64_t)v->id == s->id) &&
           (s->engine->now_ms - s->began_ms) / 1000 >= (uint64_t)v->age_s &&
           (v->address.p == NULL || bytes_equal(v->address, word_of(s->peer))) &&
           (v->local_address.p == NULL ||
            bytes_equal(v->local_address, word_of(s->local_address))) &&
           (v->type.p == NULL || word_is(v->type, is_listener(s) ? "pubsub" : "normal"));
}

static void cmd_client_kill(struct call *c)
{
    struct victims v = {0};
    struct session *s = NULL;
    int64_t killed = 0;

    if (c->argc == 3) {
        v = (struct victims){.address = c->argv[2], .includes_me = true};
    } else if (!read_victims(c, &v)) {
        return;
    }
    v.includes_others = session_is_administrator(c->session);
    while ((s = group_next_session(c->session->engine, s)) != NULL) {
        if (is_victim(&v, c->session, s)) {
            s->is_killed = s != c->session; /* The caller gets its reply first. */
            session_stop(s);
            session_wake(s);
            killed++;
        }
    }
    if (c->argc > 3) {
        reply_integer(&c->reply, killed);
    } else if (killed > 0) {
        reply_ok(&c->reply);
    } else {
        reply_error(&c->reply, "ERR No such client");
    }
}

static const struct command rows[] = {
    {"client", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_CONNECTION, NULL, "",
     "Commands about connections."},
    {"client|getname", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_client_getname, "",
     "Returns the connection's name."},
    {"client|help", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_help, "", "Lists the subcommands."},
    {"client|id", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_client_id, "",
     "Returns the connection's number."},
    {"client|info", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_client_info, "",
     "Describes this connection."},
    {"client|kill", -3, KEYS_NONE, COMMAND_NO_MULTI, CAT_CONNECTION | CAT_ADMIN, cmd_client_kill,
     "address | [ID id] [ADDR|LADDR address] [USER name] [TYPE type] [MAXAGE s] [SKIPME NO]",
     "Closes connections of the same user, or of any for an administrator."},
    {"client|list", -2, KEYS_NONE, 0, CAT_CONNECTION | CAT_ADMIN, cmd_client_list,
     "[TYPE normal|pubsub | ID id...]",
     "Describes the user's connections, or all with the right status."},
    {"client|no-evict", 3, KEYS_NONE, COMMAND_NO_EFFECT, CAT_CONNECTION | CAT_ADMIN,
     cmd_client_switch, "ON|OFF", "It is accepted, and has no effect."},
    {"client|no-touch", 3, KEYS_NONE, COMMAND_NO_EFFECT, CAT_CONNECTION, cmd_client_switch,
     "ON|OFF", "It is accepted, and has no effect."},
    {"client|reply", 3, KEYS_NONE, COMMAND_NO_MULTI, CAT_CONNECTION, cmd_client_reply,
     "ON|OFF|SKIP", "Drops the replies to this connection, or the next one."},
    {"client|setinfo", 4, KEYS_NONE, 0, CAT_CONNECTION, cmd_client_setinfo, "LIB-NAME|LIB-VER text",
     "Names the client's library."},
    {"client|setname", 3, KEYS_NONE, 0, CAT_CONNECTION, cmd_client_setname, "name",
     "Names the connection."},
};

const struct family client_family = {.group = "connection", FAMILY_COMMANDS(rows)};
