// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/server/audit.h"

#include "gateway/commands/connection/client.h"
#include "gateway/commands/server/access_log.h"
#include "gateway/engine/batch.h"

enum { GROUP_MS = 60000, SHOWN_DEFAULT = 10 }; /* as in Redis */

struct audit_event {
    enum audit_reason reason;
    const char *command, *context;
    struct bytes user, key;
};

/* ---- recording ---- */

static struct bytes shortened(struct bytes text, size_t most)
{
    return (struct bytes){text.p, text.n < most ? text.n : most};
}

static struct bytes without_port(const char *peer)
{
    struct bytes host = word_of(peer);

    while (host.n > 0 && host.p[host.n - 1] != ':') {
        host.n--;
    }
    return host;
}

/* Anybody can choose the name of a failed login, so it must not forge the rest of a log line. */
static void copy_user(char to[static AUDIT_USER_MAX + 1], struct bytes name)
{
    memset(to, 0, AUDIT_USER_MAX + 1);
    for (size_t i = 0; i < name.n && i < AUDIT_USER_MAX; i++) {
        to[i] = (char)(name.p[i] > ' ' && name.p[i] <= '~' && name.p[i] != '=' ? name.p[i] : '?');
    }
}

static struct audit_entry *find_similar(const struct engine *e, const char *peer,
                                        const struct audit_event *v)
{
    const struct audit_log *log = e->audit;
    char user[AUDIT_USER_MAX + 1];
    struct audit_entry *x;

    copy_user(user, v->user);
    TAILQ_FOREACH (x, &log->entries, link) {
        if (x->reason == v->reason && x->command == v->command && x->context == v->context &&
            x->id >= log->first_shown_id && e->now_ms - x->updated_ms < GROUP_MS &&
            memcmp(x->user, user, sizeof(user)) == 0 &&
            bytes_equal((struct bytes){x->key, x->key_len}, v->key) &&
            bytes_equal(without_port(x->peer), without_port(peer))) {
            return x;
        }
    }
    return NULL;
}

/* Drops the oldest entry of a reason that has more than its share. A flood of failed logins
 * therefore cannot push out the record of a flush. */
static void drop_one(struct engine *e)
{
    struct audit_log *log = e->audit;
    struct audit_entry *x = TAILQ_LAST(&log->entries, audit_entries);

    while (log->of_reason[x->reason] * AUDIT_REASONS < log->n) {
        x = TAILQ_PREV(x, audit_entries, link);
    }
    log->unlogged += x->count - x->logged;
    log->of_reason[x->reason]--;
    log->n--;
    TAILQ_REMOVE(&log->entries, x, link);
    memory_give(&e->memory, x, sizeof(*x));
}

/* The caller links the entry. NULL: out of memory. */
static struct audit_entry *new_entry(struct engine *e, const struct audit_event *v)
{
    struct audit_log *log = e->audit;
    struct audit_entry *x;

    if (log->n == AUDIT_ENTRIES_MAX) {
        drop_one(e);
    }
    x = memory_take(&e->memory, sizeof(*x));
    if (x == NULL) {
        log->unlogged++;
        return NULL;
    }
    *x = (struct audit_entry){.reason = v->reason,
                              .command = v->command,
                              .context = v->context,
                              .key_len = v->key.n,
                              .id = log->next_id++,
                              .created_unix_ms = e->unix_us / 1000};
    copy_user(x->user, v->user);
    bytes_copy(x->key, v->key);
    log->of_reason[x->reason]++;
    log->n++;
    return x;
}

/* Counts n events in the newest entry. NULL: out of memory. */
static struct audit_entry *count_events(struct engine *e, const char peer[static SESSION_PEER_MAX],
                                        const struct audit_event *v, uint64_t n)
{
    struct audit_entry *x;

    if (e->audit == NULL) {
        if ((e->audit = memory_take(&e->memory, sizeof(*e->audit))) == NULL) {
            return NULL;
        }
        memset(e->audit, 0, sizeof(*e->audit));
        TAILQ_INIT(&e->audit->entries);
    }
    if ((x = find_similar(e, peer, v)) != NULL) {
        TAILQ_REMOVE(&e->audit->entries, x, link);
    } else if ((x = new_entry(e, v)) == NULL) {
        return NULL;
    }
    TAILQ_INSERT_HEAD(&e->audit->entries, x, link);
    x->count += n;
    x->updated_ms = e->now_ms;
    x->updated_unix_ms = e->unix_us / 1000;
    memcpy(x->peer, peer, sizeof(x->peer));
    return x;
}

static void record(const struct session *s, const struct audit_event *v)
{
    struct audit_entry *x = count_events(s->engine, s->peer, v, 1);
    struct buffer client = {.memory = &s->engine->memory};
    struct bytes text;

    if (x == NULL) {
        return;
    }
    client_describe(&client, s);
    text = shortened(buffer_bytes(&client), sizeof(x->client));
    bytes_copy(x->client, text);
    x->client_len = text.n;
    buffer_clear(&client);
}

static void record_call(const struct call *c, enum audit_reason reason, struct bytes subject)
{
    const struct session *s = c->session;
    const bool is_in_multi =
        s->transaction.is_open || c->is_spliced || (c->is_on_copies && call_is_within_step(c));
    struct audit_event v = {.reason = reason, .command = "AUTH", .user = subject};

    v.context = c->parent != NULL ? "lua" : is_in_multi ? "multi" : "toplevel";
    if (reason != AUDIT_AUTH) {
        v.command = c->command->name;
        v.user = word_of(s->user->name);
        v.key = shortened(subject, WORD_QUOTED_MAX);
    }
    record(s, &v);
}

void audit_note(struct call *c, enum audit_reason reason, struct bytes subject)
{
    if (c->parent != NULL && !c->is_on_copies) { /* redis.acl_check_cmd only asks. */
        return;
    }
    if (reason == AUDIT_AUTH) {
        access_log_login(c->session, subject, "password", false);
    }
    if (!c->session->is_remote) {
        (c->parent != NULL ? c->parent : c)->is_audited = true;
        record_call(c, reason, subject);
    } else if (c->parent != NULL &&
               !planted(c->session->engine->plants, GATEWAY_PLANT_RIGHTS_OF_EXECUTOR)) {
        /* FWD-11: the script returns to its own gateway, which knows the client's address. That
         * gateway sees any other denial in the reply. */
        c->session->is_leaving = true;
        batch_interrupt(c->batch);
    }
}

void audit_note_error(const struct call *c)
{
    if (!c->is_audited && c->command != NULL && c->session->user != NULL &&
        word_has_prefix(buffer_bytes(&c->reply.buffer), word_of("-NOPERM "))) {
        record_call(c, AUDIT_COMMAND, (struct bytes){0});
    }
}

void audit_note_handshake(const struct session *s, const char *user, bool has_certificate)
{
    record(s, &(struct audit_event){AUDIT_AUTH, "TLS", "toplevel", .user = word_of(user)});
    if (has_certificate) { /* A probe, which has none, has not tried to log in. */
        access_log_login(s, word_of(user), "certificate", false);
    }
}

void audit_gather(struct engine *e, struct engine *extra)
{
    const struct audit_entry *from;

    if (extra->audit == NULL) {
        return;
    }
    TAILQ_FOREACH_REVERSE(from, &extra->audit->entries, audit_entries, link)
    {
        const struct audit_event v = {from->reason,
                                      from->command,
                                      from->context,
                                      word_of(from->user),
                                      {from->key, from->key_len}};
        struct audit_entry *x = count_events(e, from->peer, &v, from->count);

        if (x != NULL) {
            memcpy(x->client, from->client, from->client_len);
            x->client_len = from->client_len;
        }
    }
    if (e->audit != NULL) {
        e->audit->unlogged += extra->audit->unlogged;
    }
    audit_end(extra);
}

void audit_end(struct engine *e)
{
    while (e->audit != NULL && e->audit->n > 0) {
        drop_one(e);
    }
    memory_give(&e->memory, e->audit, sizeof(*e->audit));
    e->audit = NULL;
}

/* ---- ACL LOG ---- */

static bool is_own(const struct session *s, const struct audit_entry *x)
{
    return bytes_equal(word_of(x->user), word_of(s->user->name));
}

/* The right `status` does not reveal the names of other users' keys. */
static struct bytes object_of(const struct session *s, const struct audit_entry *x)
{
    const struct bytes key = {x->key, x->key_len};

    if (x->reason != AUDIT_KEY && x->reason != AUDIT_CHANNEL) {
        return word_of(x->command);
    }
    return is_own(s, x) || session_may(s, ACCESS_SCAN, key) ? key : word_of("(redacted)");
}

static void reply_field(struct reply *r, const char *name, struct bytes value)
{
    reply_text(r, name);
    reply_bulk(r, value);
}

static void reply_entry(struct reply *r, const struct session *s, const struct audit_entry *x)
{
    static const char *const reasons[AUDIT_REASONS] = {"auth", "command", "key", "channel",
                                                       "flush"};

    reply_map(r, 10);
    reply_integer_pair(r, "count", (int64_t)x->count);
    reply_field(r, "reason", word_of(reasons[x->reason]));
    reply_field(r, "context", word_of(x->context));
    reply_field(r, "object", object_of(s, x));
    reply_field(r, "username", word_of(x->user));
    reply_text(r, "age-seconds");
    reply_double(r, (double)(s->engine->now_ms - x->updated_ms) / 1000);
    reply_field(r, "client-info", (struct bytes){x->client, x->client_len});
    reply_integer_pair(r, "entry-id", (int64_t)x->id);
    reply_integer_pair(r, "timestamp-created", x->created_unix_ms);
    reply_integer_pair(r, "timestamp-last-updated", x->updated_unix_ms);
}

static void reply_entries(struct call *c, int64_t most)
{
    const struct session *s = c->session;
    const struct audit_log *log = s->engine->audit;
    struct reply entries = {.buffer.memory = &c->session->memory, .resp3 = c->reply.resp3};
    int64_t n = 0;

    for (const struct audit_entry *x = log == NULL ? NULL : TAILQ_FIRST(&log->entries);
         x != NULL && n < most; x = TAILQ_NEXT(x, link)) {
        if (x->id >= log->first_shown_id && (session_may_see_status(s) || is_own(s, x))) {
            reply_entry(&entries, s, x);
            n++;
        }
    }
    reply_array(&c->reply, (size_t)n);
    buffer_move(&c->reply.buffer, &entries.buffer);
}

void cmd_acl_log(struct call *c)
{
    struct audit_log *log = c->session->engine->audit;
    int64_t most = SHOWN_DEFAULT;

    if (c->argc > 3) {
        call_fail_arity(c);
    } else if (c->argc == 2 || !word_is(c->argv[2], "reset")) {
        if (c->argc == 2 || call_integer(c, c->argv[2], &most)) {
            reply_entries(c, most);
        }
    } else if (!session_is_administrator(c->session)) {
        reply_error(&c->reply,
                    "NOPERM ACL LOG RESET empties the log for all users, so it needs the right "
                    "'status' and the rights to read and write every key");
    } else {
        if (log != NULL) {
            log->first_shown_id = log->next_id;
        }
        reply_ok(&c->reply);
    }
}
