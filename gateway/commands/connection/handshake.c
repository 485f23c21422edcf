// SPDX-License-Identifier: Apache-2.0
/* Logging in, choosing the protocol, and the other commands with which clients begin and end. */
#include "gateway/commands/cluster/gateways.h"
#include "gateway/commands/connection/client.h"
#include "gateway/commands/connection/login.h"
#include "gateway/engine/hooks.h"

enum { LOGINS_FAILED_MAX = 5 }; /* GW-12 */

struct hello {
    bool resp3;
    const struct bytes *login; /* name and password */
    const struct bytes *name;
};

static void check_password(struct call *c, struct bytes name, struct bytes password)
{
    struct engine *e = c->session->engine;

    c->login = (struct login){.call = c, .name = name, .password = password, .since_ms = e->now_ms};
    c->pending++;
    STAILQ_INSERT_TAIL(&e->logins, &c->login, link);
}

static bool read_hello(struct call *c, struct hello *ret)
{
    int64_t version = c->session->resp3 ? 3 : 2;

    if (c->argc > 1 && !word_to_integer(c->argv[1], &version)) {
        reply_error(&c->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (version != 2 && version != 3) {
        reply_error(&c->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    *ret = (struct hello){.resp3 = version == 3};
    for (size_t i = 2; i < c->argc; i++) {
        if (word_is(c->argv[i], "auth") && i + 2 < c->argc) {
            ret->login = &c->argv[i + 1];
            i += 2;
        } else if (word_is(c->argv[i], "setname") && i + 1 < c->argc) {
            ret->name = &c->argv[++i];
        } else {
            reply_error(&c->reply, "ERR Syntax error in HELLO option '%.*s'",
                        WORD_QUOTE(c->argv[i]));
            return false;
        }
    }
    return ret->name == NULL || client_name_is_good(c, *ret->name);
}

/* Frameworks look for these names, and choose features by the versions. */
void reply_modules(struct reply *r)
{
    static const struct {
        const char *name;
        int version;
    } modules[] = {{"search", 21005}, {"ReJSON", 20803}};

    reply_array(r, countof(modules));
    for (size_t i = 0; i < countof(modules); i++) {
        reply_map(r, 4);
        reply_pair(r, "name", modules[i].name);
        reply_integer_pair(r, "ver", modules[i].version);
        reply_pair(r, "path", "");
        reply_text(r, "args");
        reply_array(r, 0);
    }
}

static void greet(struct call *c, const struct hello *h)
{
    struct session *s = c->session;
    struct reply *r = &c->reply;

    if (h->name != NULL) {
        buffer_clear(&s->name);
        buffer_append(&s->name, *h->name);
    }
    s->resp3 = r->resp3 = h->resp3;
    reply_map(r, 8);
    reply_pair(r, "server", "redis");
    reply_pair(r, "version", ENGINE_REDIS_VERSION);
    reply_integer_pair(r, "proto", h->resp3 ? 3 : 2);
    reply_integer_pair(r, "id", (int64_t)s->id);
    reply_pair(r, "mode", cluster_mode(s));
    reply_pair(r, "role", gateway_is_replica(s->engine) ? "replica" : "master");
    reply_text(r, "modules");
    reply_modules(r);
    reply_pair(r, "avocado_version", AVOCADO_VERSION);
}

static void cmd_hello(struct call *c)
{
    struct hello h;

    if (!read_hello(c, &h)) {
        return;
    }
    if (h.login != NULL) {
        check_password(c, h.login[0], h.login[1]);
    } else if (c->session->user == NULL && c->session->engine->lacks_users) {
        reply_error(&c->reply, ENGINE_LACKS_USERS);
    } else if (c->session->user == NULL) {
        reply_error(&c->reply, "NOAUTH HELLO must be called with the client already authenticated, "
                               "or with AUTH <user> <password>");
    } else {
        greet(c, &h);
    }
}

static void cmd_auth(struct call *c)
{
    if (c->argc > 3) {
        call_fail_syntax(c);
    } else if (c->argc == 3) {
        check_password(c, c->argv[1], c->argv[2]);
    } else if (c->session->engine->default_has_password || c->session->engine->lacks_users) {
        check_password(c, word_of("default"), c->argv[1]);
    } else {
        reply_error(&c->reply, "ERR AUTH <password> called without any password configured for the "
                               "default user. Are you sure your configuration is correct?");
    }
}

void login_finish(struct login *l, struct user *user)
{
    struct call *c = l->call;
    struct session *s = c->session;
    struct hello h;

    if (user == NULL) {
        reply_error(&c->reply, "WRONGPASS invalid username-password pair or user is disabled.");
        s->engine->counters.logins_failed++;
        observer_of(c)->audit(c, AUDIT_AUTH, l->name);
        if (++s->logins_failed == LOGINS_FAILED_MAX) {
            s->complaint = "too many wrong passwords";
            session_stop(s);
        }
    } else {
        session_set_user(s, user);
        if (access_log_is_on(c)) {
            recorder_of(c)->logged_in(c);
        }
        if (c->command->run == cmd_auth) {
            reply_ok(&c->reply);
        } else if (read_hello(c, &h)) {
            greet(c, &h);
        }
    }
    c->pending--;
    call_settle(c);
}

void login_give_up(struct login *l, const char *why)
{
    reply_error(&l->call->reply, "UNAVAILABLE %s", why);
    l->call->pending--;
    call_settle(l->call);
}

void login_lack_memory(struct login *l)
{
    reply_error(
        &l->call->reply,
        "OOM The gateway has no memory for this login; try again later, or use another gateway");
    l->call->pending--;
    call_settle(l->call);
}

void login_ask_to_retry(struct login *l)
{
    reply_error(&l->call->reply, ENGINE_LACKS_USERS);
    l->call->pending--;
    call_settle(l->call);
}

static void cmd_reset(struct call *c)
{
    struct session *s = c->session;

    session_reset(s);
    s->database = 0;
    s->replies = REPLIES_ON;
    c->is_silent = false;
    buffer_clear(&s->name);
    session_set_user(s, s->peer_user);
    s->resp3 = s->is_read_only = false;
    reply_status(&c->reply, "RESET");
}

static void cmd_quit(struct call *c)
{
    session_stop(c->session);
    reply_ok(&c->reply);
}

static void cmd_echo(struct call *c)
{
    reply_bulk(&c->reply, c->argv[1]);
}

static void cmd_ping(struct call *c)
{
    if (c->argc > 2) {
        call_fail_arity(c);
    } else if (pubsub_is_exclusive(c->session)) {
        reply_array(&c->reply, 2);
        reply_text(&c->reply, "pong");
        reply_bulk(&c->reply, c->argc == 2 ? c->argv[1] : word_of(""));
    } else if (c->argc == 2) {
        cmd_echo(c);
    } else {
        reply_status(&c->reply, "PONG");
    }
}

static void cmd_select(struct call *c)
{
    if (call_database(c, c->argv[1],
                      c->parent != NULL ? &c->parent->nested_database : &c->session->database)) {
        reply_ok(&c->reply);
    }
}

enum {
    LOGIN = COMMAND_NO_AUTH | COMMAND_NO_MULTI,
    ANY_TIME = COMMAND_NO_AUTH | COMMAND_SUBSCRIBED | COMMAND_CONTROL,
};

static const struct command rows[] = {
    {"auth", -2, KEYS_NONE, LOGIN, CAT_CONNECTION | CAT_FAST, cmd_auth, "[user] password",
     "Logs in."},
    {"echo", 2, KEYS_NONE, COMMAND_EARLY | COMMAND_IN_SCRIPT, CAT_CONNECTION | CAT_FAST, cmd_echo,
     "text", "Returns the text."},
    {"hello", -1, KEYS_NONE, LOGIN, CAT_CONNECTION | CAT_FAST, cmd_hello,
     "[2|3 [AUTH user password] [SETNAME name]]", "Chooses the protocol, and logs in."},
    {"ping", -1, KEYS_NONE, COMMAND_SUBSCRIBED | COMMAND_EARLY | COMMAND_IN_SCRIPT,
     CAT_CONNECTION | CAT_FAST, cmd_ping, "[text]", "Answers without asking the replicas."},
    {"quit", -1, KEYS_NONE, ANY_TIME, CAT_CONNECTION | CAT_FAST, cmd_quit, "",
     "Ends the connection."},
    {"reset", 1, KEYS_NONE, ANY_TIME, CAT_CONNECTION | CAT_FAST, cmd_reset, "",
     "Makes the connection as it was when new."},
    {"select", 2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION | CAT_FAST, cmd_select, "0..15",
     "Chooses the database."},
};

const struct family handshake_family = {.group = "connection", FAMILY_COMMANDS(rows)};
