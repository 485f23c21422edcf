// SPDX-License-Identifier: Apache-2.0
/* What clients ask about the server. Several refuse to work unless they find these very fields. */
#include "gateway/commands/handlers.h"

static void put_number(struct buffer *to, const char *name, uint64_t value)
{
    buffer_format(to, "%s:%llu\r\n", name, (unsigned long long)value);
}

static void put_server(struct buffer *to, const struct session *s)
{
    const struct engine *e = s->engine;

    buffer_format(to, "run_id:%s\r\n", e->run_id);
    put_number(to, "process_id", e->pid);
    put_number(to, "uptime_in_seconds", (e->now_ms - e->began_ms) / 1000);
    put_number(to, "io_threads_active", e->threads > 1);
    put_number(to, "avocado_threads", e->threads);
}

static void put_clients(struct buffer *to, const struct session *s)
{
    put_number(to, "maxclients", s->engine->connections_max);
    if (session_may_see_status(s)) {
        put_number(to, "connected_clients", s->engine->counters.connections);
    }
}

static const char *eviction_of(const struct user *u)
{
    return eviction_name(u->eviction == NULL ? EVICTION_NONE : u->eviction->mode);
}

static void put_memory(struct buffer *to, const struct session *s)
{
    const struct eviction *e = s->user->eviction;

    put_number(to, "maxmemory", s->user->host_memory);
    buffer_format(to, "maxmemory_policy:%s\r\n", eviction_of(s->user));
    if (e != NULL && e->prefixes_n != 0) {
        buffer_format(to, "avocado_eviction_prefixes:%s", e->prefixes[0]);
        for (unsigned i = 1; i < e->prefixes_n; i++) {
            buffer_format(to, " %s", e->prefixes[i]);
        }
        buffer_format(to, "\r\n");
    }
    put_number(to, "used_memory",
               session_may_see_status(s) ? s->engine->allocator.used : s->memory.used);
}

static void put_stats(struct buffer *to, const struct session *s)
{
    const struct engine_counters *n = &s->engine->counters;

    if (session_may_see_status(s)) {
        put_number(to, "total_connections_received", n->connections_accepted);
        put_number(to, "total_commands_processed", n->commands);
        put_number(to, "rejected_connections", n->connections_refused);
        put_number(to, "evicted_clients", n->connections_dropped);
        put_number(to, "acl_access_denied_auth", n->logins_failed);
        put_number(to, "acl_access_denied_key", n->commands_forbidden);
        put_number(to, "avocado_unavailable", n->commands_unavailable);
        put_number(to, "avocado_indeterminate", n->commands_indeterminate);
        put_number(to, "avocado_protocol_errors", n->protocol_errors);
        put_number(to, "avocado_passwords_hashed", n->passwords_hashed);
        put_number(to, "avocado_cursors_searched", n->cursors_searched);
        put_number(to, "avocado_scans_restarted", n->scans_restarted);
    }
}

static const struct section {
    const char *name, *fixed;
    void (*put)(struct buffer *to, const struct session *s);
} sections[] = {
    {"server",
     "# Server\r\nredis_version:" ENGINE_REDIS_VERSION "\r\navocado_version:" AVOCADO_VERSION
     "\r\nredis_mode:standalone\r\narch_bits:64\r\n",
     put_server},
    {"clients", "# Clients\r\nblocked_clients:0\r\n", put_clients},
    {"memory", "# Memory\r\n", put_memory},
    {"persistence", "# Persistence\r\nloading:0\r\naof_enabled:0\r\n", NULL},
    {"stats", "# Stats\r\n", put_stats},
    {"replication", "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n", NULL},
    {"cluster", "# Cluster\r\ncluster_enabled:0\r\n", NULL},
    {"keyspace", "# Keyspace\r\n", NULL},
};

static bool wants_section(const struct call *c, const char *name)
{
    for (size_t i = 1; i < c->argc; i++) {
        if (word_is(c->argv[i], name) || word_is(c->argv[i], "all") ||
            word_is(c->argv[i], "default") || word_is(c->argv[i], "everything")) {
            return true;
        }
    }
    return c->argc == 1;
}

void cmd_info(struct call *c)
{
    struct buffer text = {.memory = &c->session->memory};

    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        if (wants_section(c, sections[i].name)) {
            buffer_format(&text, "%s%s", buffer_length(&text) > 0 ? "\r\n" : "", sections[i].fixed);
            if (sections[i].put != NULL) {
                sections[i].put(&text, c->session);
            }
        }
    }
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static const struct setting {
    const char *name, *value;
} settings[] = {
    {"appendonly", "no"},
    {"databases", "16"},
    {"notify-keyspace-events", ""},
    {"replica-read-only", "yes"},
    {"save", ""},
    {"slave-read-only", "yes"},
    {"timeout", "0"},
};

static bool wants_setting(const struct call *c, const char *name)
{
    for (size_t i = 2; i < c->argc; i++) {
        if (word_is(c->argv[i], name) ||
            (c->argv[i].n <= WORD_PATTERN_MAX && word_matches(c->argv[i], word_of(name)))) {
            return true;
        }
    }
    return false;
}

void cmd_config_get(struct call *c)
{
    struct reply pairs = {.buffer.memory = &c->session->memory};
    const struct user *u = c->session->user;
    uint8_t room[WORD_INTEGER_MAX];
    size_t n = 0;

    if (wants_setting(c, "maxmemory")) {
        reply_text(&pairs, "maxmemory");
        reply_bulk(&pairs, word_from_integer((int64_t)u->host_memory, room));
        n++;
    }
    if (wants_setting(c, "maxmemory-policy")) {
        reply_text(&pairs, "maxmemory-policy");
        reply_text(&pairs, eviction_of(u));
        n++;
    }
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (wants_setting(c, settings[i].name)) {
            reply_text(&pairs, settings[i].name);
            reply_text(&pairs, settings[i].value);
            n++;
        }
    }
    reply_map(&c->reply, n);
    buffer_move(&c->reply.buffer, &pairs.buffer);
}

void cmd_time(struct call *c)
{
    uint8_t room[WORD_INTEGER_MAX];

    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, word_from_integer(c->session->engine->unix_us / 1000000, room));
    reply_bulk(&c->reply, word_from_integer(c->session->engine->unix_us % 1000000, room));
}

/* Every write that was acknowledged stands at a majority, so there is nothing to wait for. */
void cmd_wait(struct call *c)
{
    int64_t replicas, timeout_ms;

    if (!call_integer(c, c->argv[1], &replicas) || !call_integer(c, c->argv[2], &timeout_ms)) {
        return;
    }
    if (timeout_ms < 0) {
        reply_error(&c->reply, "ERR timeout is negative");
    } else {
        reply_integer(&c->reply, c->session->user->replicas / 2);
    }
}

static const struct command rows[] = {
    {"config", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about settings."},
    {"config|get", -3, KEYS_NONE, 0, cmd_config_get, "pattern...",
     "Returns the settings that clients ask for."},
    {"config|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"info", -1, KEYS_NONE, COMMAND_IN_SCRIPT, cmd_info, "[section...]", "Describes this gateway."},
    {"time", 1, KEYS_NONE, COMMAND_IN_SCRIPT, cmd_time, "", "Returns the gateway's time."},
    {"wait", 3, KEYS_NONE, 0, cmd_wait, "replicas milliseconds",
     "Returns at once how many further replicas hold every acknowledged write."},
};

const struct family info_family = {.group = "server", FAMILY_COMMANDS(rows)};
