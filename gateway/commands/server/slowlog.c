// SPDX-License-Identifier: Apache-2.0
/* SLOWLOG and LATENCY: the slow commands of one user at this gateway. An entry has the command's
 * name and first key, and no value. That of an EXEC also names the commands of its MULTI. Its time
 * runs from arrival to reply. Each user has a log of its own, so that no user displaces the entries
 * of another. The right `status` shows them all.
 * A user's own settings can add entries, but hide none from those who watch the gateway. */
#include "gateway/commands/server/admin.h"
#include "gateway/commands/server/stats.h"

#include <sys/param.h>

enum { ENTRIES_MAX = 128, SPIKES_MAX = 160, ENTRIES_SHOWN = 10 };
/* A connection that is never quiet counts as a new pipeline after this time. */
enum { PIPELINE_MS = 10000 };
enum { ENTRIES_SHOWN_MAX = 1024 }; /* Merging the logs of many users takes time. */

struct slow_entry {
    const struct command *command;
    const struct user *user; /* whose log has it */
    uint64_t id;
    uint64_t session_id, pipeline, made_ms;
    int64_t unix_s;
    uint64_t us;
    bool is_slow_for_user; /* Otherwise it is slow only by the gateway's threshold. */
    struct slow_content content;
    char peer[SESSION_PEER_MAX];
};

struct user_log {
    uint64_t first_shown_id; /* to this user, of any log, since its SLOWLOG RESET */
    uint64_t entries_made, entries_n;
    struct slow_entry entries[ENTRIES_MAX];
    uint64_t spikes_n, worst_ms;
    struct spike {
        int64_t unix_s;
        uint64_t ms;
    } spikes[SPIKES_MAX]; /* at most one for each second */
};

/* Makes the log when it is first needed. NULL: out of memory. */
static struct user_log *open_log(struct engine *e, struct user *u)
{
    if (u->log == NULL && (u->log = memory_take(&e->memory, sizeof(*u->log))) != NULL) {
        memset(u->log, 0, sizeof(*u->log));
    }
    return u->log;
}

static uint64_t entries_max(const struct user_numbers *settings)
{
    return settings->slowlog_max_len < 0 ? 0
                                         : MIN((uint64_t)settings->slowlog_max_len, ENTRIES_MAX);
}

static bool is_slow(const struct user_numbers *settings, uint64_t us)
{
    return settings->slowlog_log_slower_than >= 0 &&
           us >= (uint64_t)settings->slowlog_log_slower_than;
}

/* The newest entry is number 0. */
static struct slow_entry *entry_at(struct user_log *log, uint64_t number)
{
    return &log->entries[(log->entries_made - 1 - number) % ENTRIES_MAX];
}

/* NULL: the log has no such command of the same pipeline. */
static struct slow_entry *find_in_pipeline(struct user_log *log, const struct call *c)
{
    const struct session *s = c->session;

    for (uint64_t i = 0; i < log->entries_n && entry_at(log, i)->id >= log->first_shown_id; i++) {
        struct slow_entry *entry = entry_at(log, i);

        if (entry->session_id == s->id && entry->pipeline == s->pipelines_n &&
            entry->command == c->command && s->engine->now_ms - entry->made_ms < PIPELINE_MS) {
            return entry;
        }
    }
    return NULL;
}

static struct slow_entry *new_entry(struct user_log *log, const struct call *c)
{
    struct engine *e = c->session->engine;
    struct slow_entry *entry = &log->entries[log->entries_made++ % ENTRIES_MAX];
    const uint64_t most = MAX(entries_max(&c->session->user->copied.numbers),
                              entries_max(&e->copied.default_numbers));

    *entry = (struct slow_entry){.command = c->command,
                                 .user = c->session->user,
                                 .id = atomic_fetch_add(&e->shared->slow_entries_n, 1),
                                 .session_id = c->session->id,
                                 .pipeline = c->session->pipelines_n,
                                 .made_ms = e->now_ms,
                                 .unix_s = e->unix_us / 1000000};
    memcpy(entry->peer, c->session->peer, sizeof(entry->peer));
    log->entries_n = MIN(log->entries_n + 1, most);
    return entry;
}

static void take_first_key(struct slow_content *to, const struct call *c)
{
    if (!to->has_key && c->keys.n > 0) {
        const struct bytes key = call_key(c, 0);

        to->has_key = true;
        to->database = c->database;
        to->key_n = (uint8_t)MIN(key.n, sizeof(to->key));
        bytes_copy(to->key, (struct bytes){key.p, to->key_n});
    }
}

static void take_queued(struct slow_content *to, const struct call *c)
{
    struct slow_queued *q = to->queued;

    take_first_key(to, c);
    while (q < to->queued + to->queued_n && q->command != c->command) {
        q++;
    }
    if (q == to->queued + SLOW_QUEUED_MAX) {
        to->others_n++;
        return;
    }
    if (q->calls_n++ == 0) {
        to->queued_n++;
    }
    q->command = c->command;
}

static void take_content(struct slow_content *to, const struct call *c)
{
    const struct call *queued;

    *to = (struct slow_content){.argc = c->argc - command_is_subcommand(c->command),
                                .database = c->database};
    take_first_key(to, c);
    if (c->multi != NULL) {
        TAILQ_FOREACH (queued, &c->multi->queued, step_link) {
            take_queued(to, queued);
        }
    }
    /* An EXEC may have put its commands back into the pipeline, where they are the next ones. */
    for (queued = STAILQ_FIRST(&c->session->calls); queued != NULL && queued->is_spliced;
         queued = STAILQ_NEXT(queued, link)) {
        take_queued(to, queued);
    }
}

/* The commands of a pipeline wait for each other, so all are slow if one is. They share one entry
 * for each name, which shows the slowest. */
static void add_entry(struct user_log *log, const struct call *c, uint64_t us)
{
    struct slow_entry *entry = find_in_pipeline(log, c);

    if (entry == NULL) {
        entry = new_entry(log, c);
    } else if (us <= entry->us) {
        return;
    }
    entry->us = us;
    entry->is_slow_for_user |= is_slow(&c->session->user->copied.numbers, us);
    take_content(&entry->content, c);
}

static void add_spike(struct user_log *log, int64_t unix_s, uint64_t ms)
{
    struct spike *last = &log->spikes[(log->spikes_n + SPIKES_MAX - 1) % SPIKES_MAX];

    if (log->spikes_n == 0 || last->unix_s != unix_s) {
        log->spikes[log->spikes_n++ % SPIKES_MAX] = (struct spike){unix_s, ms};
    } else if (ms > last->ms) {
        last->ms = ms;
    }
    log->worst_ms = ms > log->worst_ms ? ms : log->worst_ms;
}

void slowlog_note(const struct call *c, uint64_t us)
{
    struct engine *e = c->session->engine;
    struct user *u = c->session->user;
    const int64_t spike_ms = u->copied.numbers.latency_monitor_threshold;

    if ((c->command->flags & (COMMAND_BLOCKING | COMMAND_NO_AUTH)) != 0) {
        return; /* These are meant to wait. */
    }
    if ((is_slow(&u->copied.numbers, us) || is_slow(&e->copied.default_numbers, us)) &&
        open_log(e, u) != NULL) {
        add_entry(u->log, c, us);
    }
    if (spike_ms > 0 && us / 1000 >= (uint64_t)spike_ms && open_log(e, u) != NULL) {
        add_spike(u->log, e->unix_us / 1000000, us / 1000);
    }
}

/* ---- SLOWLOG ---- */

/* Replies with a word that stands for several, and frees its text. */
static void reply_summary(struct reply *r, struct buffer *text)
{
    reply_bulk(r, buffer_bytes(text));
    buffer_clear(text);
}

static void reply_exec(struct call *c, const struct slow_content *content)
{
    struct buffer text = {.memory = &c->session->memory};
    char title[COMMAND_TITLE_MAX];

    reply_array(&c->reply, 1 + (size_t)content->queued_n + (content->others_n > 0));
    reply_text(&c->reply, "EXEC");
    for (const struct slow_queued *q = content->queued; q < content->queued + content->queued_n;
         q++) {
        buffer_format(&text, "%s", command_title(q->command, title));
        if (q->calls_n > 1) {
            buffer_format(&text, " (%u times)", q->calls_n);
        }
        reply_summary(&c->reply, &text);
    }
    if (content->others_n > 0) {
        buffer_format(&text, "... (%u more commands)", content->others_n);
        reply_summary(&c->reply, &text);
    }
}

static void reply_command(struct call *c, const struct slow_entry *entry)
{
    const struct slow_content *content = &entry->content;
    const struct bytes key = {content->key, MIN(content->key_n, WORD_QUOTED_MAX)};
    const bool has_key = content->has_key && session_may(c->session, ACCESS_READ, key);
    const size_t hidden = content->argc - 1 - has_key;
    struct buffer text = {.memory = &c->session->memory};
    char title[COMMAND_TITLE_MAX];

    reply_array(&c->reply, 1 + (size_t)has_key + (hidden > 0));
    reply_text(&c->reply, command_title(entry->command, title));
    if (has_key) {
        buffer_append(&text, key);
        buffer_format(&text, "%s", key.n < content->key_n ? "... (more bytes)" : "");
        reply_summary(&c->reply, &text);
    }
    if (hidden > 0) {
        buffer_format(&text, "... (%zu more arguments)", hidden);
        reply_summary(&c->reply, &text);
    }
}

static void reply_entry(struct call *c, const struct slow_entry *entry)
{
    struct reply *r = &c->reply;

    reply_array(r, 6);
    reply_integer(r, (int64_t)entry->id);
    reply_integer(r, entry->unix_s);
    reply_integer(r, (int64_t)entry->us);
    if (entry->content.queued_n > 0) {
        reply_exec(c, &entry->content);
    } else {
        reply_command(c, entry);
    }
    reply_text(r, entry->peer);
    reply_text(r, "");
}

/* Walks the entries of one user that a caller sees, from the newest to the oldest. */
struct view {
    struct user_log *log;
    bool is_own;
    uint64_t first_id, next, left;
};

/* Without a caller all entries count. */
static struct view open_view(const struct call *caller, const struct user *u)
{
    struct view v = {.log = u->log, .left = u->log == NULL ? 0 : ENTRIES_MAX};
    const struct user *viewer;

    if (caller == NULL || u->log == NULL) {
        return v;
    }
    viewer = caller->session->user;
    v.first_id = viewer->log == NULL ? 0 : viewer->log->first_shown_id;
    v.is_own = u == viewer;
    if (v.is_own) {
        v.left = entries_max(&u->copied.numbers);
    } else if (!session_may_see_status(caller->session)) {
        v.left = 0;
    }
    return v;
}

static const struct slow_entry *next_entry(struct view *v)
{
    while (v->left > 0 && v->next < v->log->entries_n) {
        const struct slow_entry *entry = entry_at(v->log, v->next++);

        if (entry->id >= v->first_id && (!v->is_own || entry->is_slow_for_user)) {
            v->left--;
            return entry;
        }
    }
    return NULL;
}

static uint64_t count_entries(const struct call *c)
{
    const struct user *u;
    uint64_t n = 0;

    LIST_FOREACH (u, &c->session->engine->users, link) {
        for (struct view v = open_view(c, u); next_entry(&v) != NULL;) {
            n++;
        }
    }
    return n;
}

/* The newest entry with a lower id than `below` that the caller sees, or NULL. */
static const struct slow_entry *find_before(const struct engine *e, const struct call *caller,
                                            uint64_t below)
{
    const struct slow_entry *newest = NULL;
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        struct view v = open_view(caller, u);
        const struct slow_entry *entry = next_entry(&v);

        while (entry != NULL && entry->id >= below) {
            entry = next_entry(&v);
        }
        if (entry != NULL && (newest == NULL || entry->id > newest->id)) {
            newest = entry;
        }
    }
    return newest;
}

bool slowlog_find_before(const struct engine *e, uint64_t id, struct slow_command *ret)
{
    const struct slow_entry *entry = find_before(e, NULL, id);

    if (entry != NULL) {
        *ret = (struct slow_command){.id = entry->id,
                                     .user = entry->user->name,
                                     .command = entry->command->name,
                                     .peer = entry->peer,
                                     .content = entry->content,
                                     .unix_s = entry->unix_s,
                                     .us = entry->us};
    }
    return entry != NULL;
}

static void cmd_slowlog_get(struct call *c)
{
    uint64_t n = count_entries(c), below = UINT64_MAX;
    int64_t wanted = ENTRIES_SHOWN;

    if (c->argc > 3 || (c->argc == 3 && (!word_to_integer(c->argv[2], &wanted) || wanted < -1))) {
        reply_error(&c->reply, "ERR count should be greater than or equal to -1");
        return;
    }
    n = (uint64_t)wanted < n ? (uint64_t)wanted : n;
    n = n < ENTRIES_SHOWN_MAX ? n : ENTRIES_SHOWN_MAX;
    reply_array(&c->reply, n);
    for (uint64_t i = 0; i < n; i++) {
        const struct slow_entry *entry = find_before(c->session->engine, c, below);

        CHECK(entry != NULL);
        reply_entry(c, entry);
        below = entry->id;
    }
}

static void cmd_slowlog_len(struct call *c)
{
    reply_integer(&c->reply, (int64_t)count_entries(c));
}

/* Only an administrator erases entries. Other users hide them from themselves. */
static void cmd_slowlog_reset(struct call *c)
{
    struct engine *e = c->session->engine;
    struct user_log *own = open_log(e, c->session->user);
    const struct user *u;

    if (own == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return;
    }
    own->first_shown_id = atomic_load(&e->shared->slow_entries_n);
    LIST_FOREACH (u, &e->users, link) {
        if (u->log != NULL && session_is_administrator(c->session)) {
            u->log->entries_n = 0;
        }
    }
    reply_ok(&c->reply);
}

/* ---- LATENCY, whose only event is "command" ---- */

static struct user_log *spikes_of(const struct call *c)
{
    struct user_log *log = c->session->user->log;
    bool is_named = c->argc == 2;

    for (size_t i = 2; i < c->argc; i++) {
        is_named = is_named || word_is(c->argv[i], "command");
    }
    return is_named && log != NULL && log->spikes_n > 0 ? log : NULL;
}

static void cmd_latency_latest(struct call *c)
{
    const struct user_log *log = spikes_of(c);

    reply_array(&c->reply, log != NULL);
    if (log != NULL) {
        const struct spike *last = &log->spikes[(log->spikes_n - 1) % SPIKES_MAX];

        reply_array(&c->reply, 4);
        reply_text(&c->reply, "command");
        reply_integer(&c->reply, last->unix_s);
        reply_integer(&c->reply, (int64_t)last->ms);
        reply_integer(&c->reply, (int64_t)log->worst_ms);
    }
}

static void cmd_latency_history(struct call *c)
{
    const struct user_log *log = spikes_of(c);
    const uint64_t end = log == NULL ? 0 : log->spikes_n,
                   first = end > SPIKES_MAX ? end - SPIKES_MAX : 0;

    reply_array(&c->reply, end - first);
    for (uint64_t i = first; log != NULL && i < end; i++) {
        reply_array(&c->reply, 2);
        reply_integer(&c->reply, log->spikes[i % SPIKES_MAX].unix_s);
        reply_integer(&c->reply, (int64_t)log->spikes[i % SPIKES_MAX].ms);
    }
}

static void cmd_latency_reset(struct call *c)
{
    struct user_log *log = spikes_of(c);

    reply_integer(&c->reply, log != NULL);
    if (log != NULL) {
        log->spikes_n = log->worst_ms = 0;
    }
}

/* All engines draw their ids from one counter, so the ids are in the order of time. */
static void insert_entry(struct user_log *log, const struct slow_entry *entry, uint64_t most)
{
    uint64_t at = 0;

    if (log->entries_n == ENTRIES_MAX && entry_at(log, ENTRIES_MAX - 1)->id > entry->id) {
        return;
    }
    log->entries_made++;
    log->entries_n = MIN(log->entries_n + 1, ENTRIES_MAX);
    for (; at + 1 < log->entries_n && entry_at(log, at + 1)->id > entry->id; at++) {
        *entry_at(log, at) = *entry_at(log, at + 1);
    }
    *entry_at(log, at) = *entry;
    log->entries_n = MIN(log->entries_n, most);
}

static void take_log(struct engine *e, struct user *u, struct user_log *from)
{
    const uint64_t most =
        MAX(entries_max(&u->copied.numbers), entries_max(&e->copied.default_numbers));
    struct user_log *log = u->log;

    for (; from->entries_n > 0; from->entries_n--) {
        struct slow_entry entry = *entry_at(from, from->entries_n - 1);

        entry.user = u;
        insert_entry(log, &entry, most);
    }
    for (uint64_t i = from->spikes_n - MIN(from->spikes_n, SPIKES_MAX); i < from->spikes_n; i++) {
        const struct spike *spike = &from->spikes[i % SPIKES_MAX];
        const struct spike *last = &log->spikes[(log->spikes_n + SPIKES_MAX - 1) % SPIKES_MAX];

        /* The history must not go back in time. */
        add_spike(log, log->spikes_n == 0 ? spike->unix_s : MAX(spike->unix_s, last->unix_s),
                  spike->ms);
    }
    from->spikes_n = 0;
}

static void gather(struct engine *e, struct engine *extra)
{
    const struct user *twin;

    LIST_FOREACH (twin, &extra->users, link) {
        if (twin->log != NULL && open_log(e, twin->original) != NULL) {
            take_log(e, twin->original, twin->log);
        }
    }
}

static void end_user(struct engine *e, struct user *u)
{
    memory_give(&e->memory, u->log, sizeof(*u->log));
    u->log = NULL;
}

static const struct command rows[] = {
    {"latency", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "",
     "Commands about slow seconds."},
    {"latency|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"latency|history", 3, KEYS_NONE, 0, CAT_ADMIN, cmd_latency_history, "command",
     "Lists the seconds with a command above latency-monitor-threshold."},
    {"latency|latest", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_latency_latest, "",
     "Returns the last and the worst."},
    {"latency|reset", -2, KEYS_NONE, 0, CAT_ADMIN, cmd_latency_reset, "[command]", "Forgets them."},
    {"slowlog", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "",
     "Commands about slow commands."},
    {"slowlog|get", -2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_ADMIN, cmd_slowlog_get, "[count]",
     "Lists the user's slow commands without their values, or all with the right status."},
    {"slowlog|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"slowlog|len", 2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_ADMIN, cmd_slowlog_len, "",
     "Counts them."},
    {"slowlog|reset", 2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_ADMIN, cmd_slowlog_reset, "",
     "Hides them from this user. An administrator erases them for all."},
};

const struct family slowlog_family = {
    .group = "server", FAMILY_COMMANDS(rows), .end_user = end_user, .gather = gather};
