// SPDX-License-Identifier: Apache-2.0
/* What clients ask about the server. Several refuse to work unless they find these very fields. */
#include "gateway/commands/cluster/gateways.h"
#include "gateway/commands/keys/count.h"
#include "gateway/commands/server/admin.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"
#include "gateway/lua/scripts.h"
#include "gateway/pubsub/events.h"

#include <stdcountof.h>

static void put_number(struct buffer *to, const char *name, uint64_t value)
{
    buffer_format(to, "%s:%llu\r\n", name, (unsigned long long)value);
}

/* The port at which this connection arrived; 0 for a Unix socket. */
static uint64_t port_of(const struct session *s)
{
    const char *digits = "";
    int64_t port;

    for (const char *p = s->local_address; *p != '\0'; p++) {
        digits = *p == ':' ? p + 1 : digits;
    }
    return word_to_integer(word_of(digits), &port) ? (uint64_t)port : 0;
}

static void put_server(struct buffer *to, const struct session *s)
{
    const struct engine *e = s->engine;

    buffer_format(to, "run_id:%s\r\n", e->run_id);
    buffer_format(to, "redis_mode:%s\r\n", cluster_mode(s));
    put_number(to, "process_id", e->pid);
    put_number(to, "tcp_port", port_of(s));
    put_number(to, "uptime_in_seconds", (e->now_ms - e->began_ms) / 1000);
    put_number(to, "uptime_in_days", (e->now_ms - e->began_ms) / 86400000);
    put_number(to, "server_time_usec", (uint64_t)e->unix_us);
    put_number(to, "io_threads_active", e->counters.io_threads > 0);
    put_number(to, "avocado_threads", e->options->threads);
    if (s->user != nullptr && s->user->has_cluster_clock) {
        buffer_format(to, "avocado_cluster_skew_ms:%lld\r\n",
                      (long long)(dates_cluster_ms(e, s->user) - dates_now_ms(e)));
    }
}

static void put_client_kinds(struct buffer *to, const struct engine *e)
{
    uint64_t listening = 0, watching = 0, watched = 0, input = 0, output = 0;
    const struct session *s = NULL;

    while ((s = group_next_session(e, s)) != NULL) {
        listening += !LIST_EMPTY(&s->subscriptions);
        watching += s->transaction.multi.watches_n > 0;
        watched += s->transaction.multi.watches_n;
        input = buffer_length(&s->input) > input ? buffer_length(&s->input) : input;
        output = session_unsent(s) > output ? session_unsent(s) : output;
    }
    put_number(to, "pubsub_clients", listening);
    put_number(to, "watching_clients", watching);
    put_number(to, "total_watched_keys", watched);
    put_number(to, "client_recent_max_input_buffer", input);
    put_number(to, "client_recent_max_output_buffer", output);
}

static void put_clients(struct buffer *to, const struct session *s)
{
    put_number(to, "maxclients", s->engine->options->connections_max);
    if (session_may_see_status(s)) {
        put_number(to, "connected_clients", s->engine->counters.connections);
    }
    put_number(to, "blocked_clients",
               session_may_see_status(s) ? s->engine->counters.clients_blocked : 0);
    if (session_may_see_status(s)) {
        put_number(to, "total_blocking_keys", blocking_keys(s->engine, false));
        put_number(to, "total_blocking_keys_on_nokey", blocking_keys(s->engine, true));
        put_client_kinds(to, s->engine);
    }
}

static void put_size(struct buffer *to, const char *name, uint64_t n)
{
    const char *unit = "BKMGTP";
    double scaled = (double)n;

    for (; scaled >= 1024 && unit[1] != '\0'; unit++) {
        scaled /= 1024;
    }
    put_number(to, name, n);
    buffer_format(to, "%s_human:%.*f%c\r\n", name, n < 1024 ? 0 : 2, scaled, *unit);
}

static bool knows_usage(const struct session *s)
{
    return s->user->usage.is_known && session_may_see_status(s);
}

/* Clients expect these fields, so they are 0 without the right `status`, or before any report. */
static void put_used_memory(struct buffer *to, const struct session *s)
{
    const struct cluster_usage *u = &s->user->usage;
    const uint64_t used = knows_usage(s) ? u->memory_used : 0;
    const uint64_t peak = knows_usage(s) ? u->memory_peak : used;
    const uint64_t resident = knows_usage(s) ? u->memory_resident : used;

    put_size(to, "used_memory", used);
    put_size(to, "used_memory_rss", resident);
    put_size(to, "used_memory_peak", peak);
    put_number(to, "used_memory_dataset", used);
    buffer_format(to, "used_memory_peak_perc:%.2f%%\r\nmem_fragmentation_ratio:%.2f\r\n",
                  peak == 0 ? 100 : 100 * (double)used / (double)peak,
                  used == 0 ? 1 : (double)resident / (double)used);
}

static void put_memory(struct buffer *to, const struct session *s)
{
    const struct eviction *e = s->user->eviction;

    put_size(to, "maxmemory", s->user->host_memory);
    buffer_format(to, "maxmemory_policy:%s\r\n", eviction_of(s->user));
    if (e != NULL && e->prefixes_n != 0) {
        buffer_format(to, "avocado_eviction_prefixes:%s", e->prefixes[0]);
        for (unsigned i = 1; i < e->prefixes_n; i++) {
            buffer_format(to, " %s", e->prefixes[i]);
        }
        buffer_format(to, "\r\n");
    }
    put_used_memory(to, s);
    put_size(to, "used_memory_lua", scripts_usage(s->user).interpreter_bytes);
    put_size(to, "used_memory_scripts", scripts_usage(s->user).scripts_bytes);
    put_number(to, "number_of_cached_scripts", scripts_usage(s->user).scripts_n);
    if (session_may_see_status(s)) {
        struct engine_counters all;

        group_sum_counters(s->engine, &all);
        put_number(to, "avocado_gateway_memory", all.buffer_bytes);
    }
}

static void put_counter(struct buffer *to, const char *name, uint64_t value)
{
    if (name[0] != '\0') {
        put_number(to, name, value);
    }
}

#define PUT_SUM put_counter
#define PUT_NOW put_counter
#define PUT_TIMES(...) (void)0

static void put_stats(struct buffer *to, const struct session *s)
{
    struct engine_counters all;
    const struct engine_counters *n = &all;

    group_sum_counters(s->engine, &all);
    if (session_may_see_status(s)) {
#define GATEWAY_COUNTER(name, info, kind, ...) PUT_##kind(to, info, n->name);
#include "common/counters_other.def"
        stats_put_rates(to, s->engine);
        put_number(to, "expired_subkeys", n->fields_expired);
        put_number(to, "expired_fields", n->fields_expired); /* Valkey's name */
        put_number(to, "total_error_replies", stats_errors(s->engine));
    }
    if (knows_usage(s)) {
        put_number(to, "expired_keys", s->user->usage.keys_expired);
        put_number(to, "evicted_keys", s->user->usage.keys_evicted);
    }
}

static void put_keyspace(struct buffer *to, const struct session *s)
{
    uint64_t age_ms;
    const struct key_count *n = census_counts(s, &age_ms);

    for (unsigned i = 0; n != NULL && i < KEY_SPACE_DATABASES; i++) {
        if (n[i].keys > 0) {
            buffer_format(
                to, "db%u:keys=%llu,expires=%llu,avg_ttl=%llu", i, (unsigned long long)n[i].keys,
                (unsigned long long)n[i].expiring,
                (unsigned long long)(n[i].expiring == 0 ? 0 : n[i].ttl_sum_ms / n[i].expiring));
            if (n[i].with_expiring_fields > 0) { /* by the names of Redis and of Valkey */
                buffer_format(to, ",subexpiry=%llu,keys_with_volatile_items=%llu",
                              (unsigned long long)n[i].with_expiring_fields,
                              (unsigned long long)n[i].with_expiring_fields);
            }
            buffer_format(to, "\r\n");
        }
    }
}

/* Tools take every line of the section Keyspace for a database. */
static void put_census(struct buffer *to, const struct session *s)
{
    uint64_t age_ms;

    if (census_counts(s, &age_ms) != NULL) {
        put_number(to, "avocado_keyspace_age_ms", age_ms);
    }
}

static void put_all_stats(struct buffer *to, const struct session *s)
{
    put_stats(to, s);
    put_census(to, s);
    put_number(to, "avocado_flushes_in_progress", s->user->flushes_n);
    put_number(to, "avocado_flush_deleted_keys", s->user->flushed_keys);
    if (session_may_see_status(s)) {
        pubsub_put_info(to, s);
    }
}

/* The clock does not tell system time from user time. Dashboards add the two. */
static void put_cpu(struct buffer *to, const struct session *s)
{
    if (s->engine->process_clock_us != NULL && session_may_see_status(s)) {
        buffer_format(to, "used_cpu_sys:0.000000\r\nused_cpu_user:%.6f\r\n",
                      (double)s->engine->process_clock_us() / 1e6);
    }
}

static void put_cluster(struct buffer *to, const struct session *s)
{
    put_number(to, "cluster_enabled", cluster_is_enabled(s->engine));
}

static const struct section {
    const char *name, *fixed;
    void (*put)(struct buffer *to, const struct session *s);
} sections[] = {
    {"server",
     "# Server\r\nredis_version:" ENGINE_REDIS_VERSION "\r\navocado_version:" AVOCADO_VERSION
     "\r\nos:Linux\r\narch_bits:64\r\nmultiplexing_api:epoll\r\n",
     put_server},
    {"clients", "# Clients\r\n", put_clients},
    {"memory", "# Memory\r\n", put_memory},
    {"persistence",
     "# Persistence\r\nloading:0\r\nasync_loading:0\r\nrdb_bgsave_in_progress:0\r\n"
     "aof_enabled:0\r\naof_rewrite_in_progress:0\r\n",
     NULL},
    {"stats", "# Stats\r\n", put_all_stats},
    {"replication", "# Replication\r\n", cluster_put_replication},
    {"cpu", "# CPU\r\n", put_cpu},
    {"modules", "# Modules\r\n", NULL},
    {"commandstats", "# Commandstats\r\n", stats_put_commands},
    {"errorstats", "# Errorstats\r\n", stats_put_errors},
    {"latencystats", "# Latencystats\r\n", stats_put_latencies},
    {"cluster", "# Cluster\r\n", put_cluster},
    {"keyspace", "# Keyspace\r\n", put_keyspace},
};

static bool wants_section(const struct call *c, const char *name)
{
    const bool is_default =
        !word_is(word_of(name), "commandstats") && !word_is(word_of(name), "latencystats");

    for (size_t i = 1; i < c->argc; i++) {
        if (word_is(c->argv[i], name) || word_is(c->argv[i], "all") ||
            (is_default && word_is(c->argv[i], "default")) || word_is(c->argv[i], "everything")) {
            return true;
        }
    }
    return is_default && c->argc == 1;
}

static void reply_info(struct call *c)
{
    struct buffer text = {.memory = &c->session->memory};
    const bool knows_keys = census_counts(c->session, &(uint64_t){0}) != NULL;

    group_pause(c->session->engine);
    for (size_t i = 0; i < countof(sections); i++) {
        /* An empty section Keyspace would say that there are no keys. */
        if (wants_section(c, sections[i].name) && (knows_keys || sections[i].put != put_keyspace)) {
            buffer_format(&text, "%s%s", buffer_length(&text) > 0 ? "\r\n" : "", sections[i].fixed);
            if (sections[i].put != NULL) {
                sections[i].put(&text, c->session);
            }
        }
    }
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void cmd_info(struct call *c)
{
    if (wants_section(c, "keyspace") || wants_section(c, "memory") || wants_section(c, "stats")) {
        census_await(c, reply_info, c->argc == 2 && word_is(c->argv[1], "keyspace"));
    } else {
        reply_info(c);
    }
}

static void cmd_time(struct call *c)
{
    const struct session *s = c->session;
    const int64_t us =
        (int64_t)((uint64_t)s->engine->unix_us + (uint64_t)s->clock_offset_ms * 1000);
    uint8_t room[WORD_INTEGER_MAX];

    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, word_from_integer(us / 1000000, room));
    reply_bulk(&c->reply, word_from_integer(us % 1000000, room));
}

/* Every write that was acknowledged stands at a majority, so there is nothing to wait for. */
static void cmd_wait(struct call *c)
{
    int64_t replicas, timeout_ms;

    if (!call_integer(c, c->argv[1], &replicas) || !call_integer(c, c->argv[2], &timeout_ms)) {
        return;
    }
    if (timeout_ms < 0) {
        reply_error(&c->reply, "ERR timeout is negative");
    } else {
        /* No replica has the writes of a script that still runs. */
        reply_integer(&c->reply, c->parent != NULL ? 0 : c->session->user->replicas / 2);
    }
}

/* A gateway does not learn when replicas flush, so it answers as a Redis without an AOF does. */
static void cmd_waitaof(struct call *c)
{
    int64_t local, replicas, timeout_ms;

    if (!call_integer(c, c->argv[1], &local) || !call_integer(c, c->argv[2], &replicas) ||
        !call_integer(c, c->argv[3], &timeout_ms)) {
        return;
    }
    if (local != 0 && local != 1) {
        reply_error(&c->reply, "ERR value is out of range, value must between 0 and 1");
    } else if (replicas < 0) {
        reply_error(&c->reply, "ERR value is out of range, must be positive");
    } else if (timeout_ms < 0) {
        reply_error(&c->reply, "ERR timeout is negative");
    } else if (local == 1) {
        reply_error(&c->reply, "ERR WAITAOF cannot be used when numlocal is set but appendonly is "
                               "disabled. Use durable mode with flush_interval: 0 instead");
    } else {
        reply_array(&c->reply, 2);
        reply_integer(&c->reply, 0);
        reply_integer(&c->reply, 0);
    }
}

static const struct command rows[] = {
    {"info", -1, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_DANGEROUS, cmd_info, "[section...]",
     "Describes the cluster and this gateway."},
    {"time", 1, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_FAST, cmd_time, "",
     "Returns the gateway's time."},
    {"wait", 3, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_wait, "replicas milliseconds",
     "Returns at once how many further replicas hold every acknowledged write."},
    {"waitaof", 4, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_waitaof,
     "0 replicas milliseconds", "Returns two zeros at once, because there is no append-only file."},
};

const struct family info_family = {
    .group = "server", FAMILY_COMMANDS(rows), .tick = census_tick, .end_user = census_end};
