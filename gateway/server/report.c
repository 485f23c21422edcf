// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/report.h"

#include "common/arithmetic.h"
#include "common/hex.h"
#include "gateway/commands/search/sizes.h"
#include "gateway/commands/server/stats.h"
#include "gateway/engine/group.h"
#include "gateway/forward/forward.h"
#include "gateway/resp/word.h"
#include "gateway/server/listener.h"
#include "gateway/server/log_keeper.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/net/metrics_latency.h"
#include "trusted/crypto/entropy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { USERS_NAMED = 32, INDEXES_NAMED = 64, SLOW_ENTRIES = 32, ID_TEXT = 17 };
enum { INTRODUCTION_PAUSE_MS = 5000 }; /* The CAS logs each one that it refuses. */

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *histogram(const struct latency *l)
{
    return metrics_latency_json(l->buckets, LATENCY_BUCKETS, l->sum_us);
}

/* ---- what the metrics and the report share ---- */

static json_t *counters_json(struct gateway *g)
{
    struct engine_counters counters, *n = &counters;
    json_t *all = json_object();

    group_sum_counters(&g->engine, n);
    n->buffer_limit = g->engine.memory_max;
    n->connections_limit = g->options.connections_max;
    n->slowlog_entries = atomic_load(&g->engine.shared->slow_entries_n);
#define JSON_SUM number
#define JSON_NOW number
#define JSON_TIMES(l) histogram(&(l))
#define GATEWAY_COUNTER(name, info, kind, ...)                                                     \
    (void)json_object_set_new(all, #name, JSON_##kind(n->name));
#include "common/counters_other.def"
    return all;
}

/* The names come from the table of commands, so clients cannot add any. */
static json_t *commands_json(const struct engine *e)
{
    json_t *all = json_object();

    for (size_t i = 0; i < e->table.n; i++) {
        const struct command_stats *n = stats_of_command(e, i);

        if (n != NULL) {
            (void)json_object_set_new(
                all, e->table.rows[i].command->name,
                json_pack("{s:o,s:o,s:o}", "duration", histogram(&n->duration), "failed",
                          number(n->failed), "rejected", number(n->rejected)));
        }
    }
    return all;
}

struct user_totals {
    const struct user *user; /* NULL stands for the connections that have not logged in. */
    uint64_t connections, buffer_bytes;
};

static int compare_connections(const void *left, const void *right)
{
    const struct user_totals *a = left, *b = right;

    return (a->connections < b->connections) - (a->connections > b->connections);
}

/* Returns the users with the most connections first, or NULL without memory. */
static struct user_totals *count_users(const struct engine *e, size_t *ret_n)
{
    struct user_totals *all;
    const struct session *s = NULL;
    const struct user *u;
    size_t n = 1;

    LIST_FOREACH (u, &e->users, link) {
        n++;
    }
    if ((all = calloc(n, sizeof(*all))) == NULL) {
        return NULL;
    }
    n = 0;
    LIST_FOREACH (u, &e->users, link) {
        all[n++].user = u;
    }
    while ((s = group_next_session(e, s)) != NULL) {
        size_t i = 0;

        while (i < n && all[i].user != session_original_user(s)) {
            i++;
        }
        all[i].connections++;
        all[i].buffer_bytes += s->memory.used;
    }
    *ret_n = n + 1;
    qsort(all, *ret_n, sizeof(*all), compare_connections);
    return all;
}

static void add_to_field(json_t *object, const char *name, uint64_t n)
{
    field_set_unsigned(object, name, field_unsigned(object, name) + n);
}

/* A user that was changed has two accounts for a while, so rows are summed up by name. */
static json_t *users_json(const struct engine *e)
{
    size_t n = 0, named_n = 0;
    struct user_totals *users = count_users(e, &n);
    json_t *all = json_object();

    for (size_t i = 0; i < n; i++) {
        const struct user *u = users[i].user;
        const char *name = "(none)";
        json_t *row;

        if (u != NULL) {
            name = named_n++ < USERS_NAMED ? u->name : "(other)";
        }
        if (json_object_get(all, name) == NULL) {
            (void)json_object_set_new(all, name, json_object());
        }
        row = json_object_get(all, name);
        add_to_field(row, "connections", users[i].connections);
        add_to_field(row, "buffer_bytes", users[i].buffer_bytes);
    }
    free(users);
    return all;
}

struct index_rows {
    json_t *all;
    size_t named_max;
};

static void add_index(void *index_rows, const struct index_size *size)
{
    const struct index_rows *rows = index_rows;
    char name[METRICS_LABELS_MAX] = "(other)/(other)";

    if (json_object_size(rows->all) < rows->named_max) {
        (void)snprintf(name, sizeof(name), "%s/%s", size->user->name,
                       metrics_plain_name(size->name, (char[METRICS_NAME_MAX]){}));
    }
    if (json_object_get(rows->all, name) == nullptr) {
        (void)json_object_set_new(rows->all, name, json_object());
    }
    add_to_field(json_object_get(rows->all, name), "documents", size->documents);
    add_to_field(json_object_get(rows->all, name), "bytes", size->bytes);
}

/* Has a row "USER/INDEX" for each of the first copies, and one for the sum of the others. */
static json_t *indexes_json(const struct engine *e, size_t named_max)
{
    struct index_rows rows = {json_object(), named_max};

    index_sizes_visit(e, add_index, &rows);
    return rows.all;
}

/* Users choose the names of indexes, so the host of an attested gateway is not shown them. */
void report_write_metrics(struct gateway *g, const struct metrics *m)
{
    json_t *reports;

    group_pause(&g->engine);
    reports = json_pack("{s:{s:o,s:o,s:o,s:o}}", "", "counters", counters_json(g), "commands",
                        commands_json(&g->engine), "users", users_json(&g->engine), "indexes",
                        indexes_json(&g->engine, g->attested == nullptr ? INDEXES_NAMED : 0));
    metrics_gateways(m, reports);
    json_decref(reports);
}

/* ---- the report ---- */

/* Keys travel in an object of their own, which the CAS gives only to the owner. The report refers
 * to them by an id. `keys` may be NULL. A byte beyond WORD_QUOTED_MAX shows that a key is cut. */
static void add_key(json_t *keys, const char *id, struct bytes key)
{
    char hex[2 * (WORD_QUOTED_MAX + 1) + 1];

    if (keys != NULL) {
        (void)hex_encode(key.p, lesser(key.n, WORD_QUOTED_MAX + 1), hex);
        (void)json_object_set_new(keys, id, json_string(hex));
    }
}

/* NULL unless the command is an EXEC. Further commands are summed up in an entry without a name. */
static json_t *queued_json(const struct slow_content *c)
{
    json_t *list = c->queued_n == 0 ? NULL : json_array();

    for (const struct slow_queued *q = c->queued; q < c->queued + c->queued_n; q++) {
        (void)json_array_append_new(
            list, json_pack("{s:s,s:o}", "command", q->command->name, "calls", number(q->calls_n)));
    }
    if (c->others_n > 0) {
        (void)json_array_append_new(list, json_pack("{s:o}", "calls", number(c->others_n)));
    }
    return list;
}

static json_t *slowlog_json(const struct engine *e, json_t *keys)
{
    struct slow_command c = {.id = UINT64_MAX};
    json_t *list = json_array();

    for (size_t i = 0; i < SLOW_ENTRIES && slowlog_find_before(e, c.id, &c); i++) {
        char id[24];

        (void)snprintf(id, sizeof(id), "%" PRIu64, c.id);
        (void)json_array_append_new(list, json_pack("{s:s,s:I,s:o,s:s,s:s,s:s,s:i,s:o*}", "id", id,
                                                    "at", (json_int_t)c.unix_s, "us", number(c.us),
                                                    "command", c.command, "user", c.user, "peer",
                                                    c.peer, "db", c.content.database, "queued",
                                                    queued_json(&c.content)));
        if (c.content.has_key) {
            add_key(keys, id, (struct bytes){c.content.key, c.content.key_n});
        }
    }
    return list;
}

static void add_key_uses(json_t *uses, const struct hot_keys *hot)
{
    for (const struct hot_key *k = hot->keys; k < hot->keys + HOT_KEYS_N; k++) {
        char hex[2 * HOT_KEY_BYTES + 1];

        if (hot_key_uses(k) > 0) {
            add_to_field(uses, hex_encode(k->key, k->n, hex), hot_key_uses(k));
        }
    }
}

/* Adds "hot_keys": {"us", "uses": {KEY_HEX: N}} for the time since the previous report, if the
 * engines were counting then. */
static void add_hot_keys(struct engine *e, json_t *keys)
{
    json_t *uses = json_object();
    struct hot_keys hot;
    uint64_t us;

    stats_take_hot_keys(e, &hot);
    us = hot.is_on ? (hot.until_ns - hot.since_ns) / 1000 : 0;
    add_key_uses(uses, &hot);
    for (size_t i = 1; e->group != NULL && i < GATEWAY_THREADS_MAX; i++) {
        if (e->group->engines[i] != NULL) {
            stats_take_hot_keys(e->group->engines[i], &hot);
            add_key_uses(uses, &hot);
        }
    }
    if (us > 0) {
        (void)json_object_set_new(keys, "hot_keys",
                                  json_pack("{s:o,s:O}", "us", number(us), "uses", uses));
    }
    json_decref(uses);
}

/* Whoever knows a member's id can act as that member, so reports have only a hash of it. */
static const char *member_text(uint64_t id, char to[static ID_TEXT])
{
    uint8_t key[SIPHASH_KEY_LEN] = {0};

    memcpy(key, &id, sizeof(id));
    (void)snprintf(to, ID_TEXT, "%016" PRIx64, siphash(key, (struct bytes){0}));
    return to;
}

static json_t *pools_json(const struct engine *e, json_t *keys)
{
    json_t *list = json_array();
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        struct pool_status pool;
        char id[ID_TEXT], executor[ID_TEXT];

        if (forwarding_status(u, &pool)) {
            (void)json_array_append_new(
                list, json_pack("{s:s,s:s,s:s,s:o}", "id", member_text(pool.member, id), "executor",
                                member_text(pool.executor, executor), "user", u->name, "forwarded",
                                number(pool.forwarded)));
            add_key(pool.forwarded > 0 ? keys : NULL, id, pool.last_key);
        }
    }
    return list;
}

json_t *report_name(const struct gateway *g)
{
    const struct gateway_options *o = &g->options;
    const uint16_t port = listeners_first_port(g);
    char own[GATEWAY_HOST_MAX + 1] = "";
    const char *host = o->host;

    if (o->announced_port != 0) {
        return json_sprintf("%s:%u", o->announced_host, o->announced_port);
    }
    if (host == NULL) {
        (void)gethostname(own, sizeof(own) - 1);
        host = own;
    }
    return port == 0 ? json_sprintf("%s, %s", host, o->listen[0])
                     : json_sprintf("%s:%u", host, port);
}

static json_t *report_json(struct gateway *g, json_t *keys)
{
    const struct engine *e = &g->engine;

    group_pause(e);
    if (keys != NULL) {
        add_hot_keys(&g->engine, keys);
    }
    return json_pack("{s:o*,s:s,s:b,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o}", "name", report_name(g),
                     "version", AVOCADO_VERSION, "counts_keys", true, "uptime_ms",
                     number(e->now_ms - e->began_ms), "cpu_us", number(e->cpu_clock_us()),
                     "counters", counters_json(g), "commands", commands_json(e), "users",
                     users_json(e), "indexes", indexes_json(e, INDEXES_NAMED), "slowlog",
                     slowlog_json(e, keys), "pools", pools_json(e, keys));
}

/* The CAS passes the text on without parsing it. This takes `value` over, which may be NULL. */
static json_t *as_text(json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    json_t *string = json_string(text);

    free(text);
    json_decref(value);
    return string;
}

json_t *report_request(struct gateway *g, enum report_demand demand)
{
    json_t *keys, *report;

    if (demand == REPORT_NONE && !log_keeper_is_stalled(g)) {
        return NULL;
    }
    keys = demand == REPORT_WITH_KEYS ? json_object() : NULL;
    report = as_text(report_json(g, keys));
    return json_pack("{s:s,s:o,s:o*,s:o*}", "id", g->engine.run_id, "report", report, "keys",
                     as_text(keys), "log_stalled",
                     log_keeper_is_stalled(g) ? report_name(g) : NULL);
}

enum report_demand report_take_demand(json_t *answer)
{
    enum report_demand demand = REPORT_NONE;

    if (field_is(answer, "report", "keys")) {
        demand = REPORT_WITH_KEYS;
    } else if (field_is(answer, "report", "figures")) {
        demand = REPORT_FIGURES;
    }
    (void)json_object_del(answer, "report");
    return demand;
}

/* ---- the pulse ---- */

void report_pulse_init(struct report_pulse *p, const struct gateway *g)
{
    uint64_t pulse;

    entropy_fill((uint8_t *)&pulse, sizeof(pulse));
    pulse = pulse >> 1 | 1;
    (void)snprintf(p->poll_path, sizeof(p->poll_path), "/v1/gateway?pulse=%" PRIu64, pulse);
    (void)snprintf(p->goodbye_path, sizeof(p->goodbye_path), "/v1/gateway?pulse=%" PRIu64 "&ends=1",
                   pulse);
    (void)snprintf(p->introduction_path, sizeof(p->introduction_path),
                   "/v1/gateway-roll?pulse=%" PRIu64, pulse);
    p->introduction = json_pack("{s:s,s:o}", "id", g->engine.run_id, "name", report_name(g));
}

bool report_pulse_take_demand(struct report_pulse *p, json_t *answer)
{
    const bool is_due = field_flag(answer, "introduce") && p->introduction != NULL &&
                        clock_now_ms() >= p->introduce_at_ms;

    (void)json_object_del(answer, "introduce");
    if (is_due) {
        p->introduce_at_ms = clock_now_ms() + INTRODUCTION_PAUSE_MS;
    }
    return is_due;
}
