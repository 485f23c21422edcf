// SPDX-License-Identifier: Apache-2.0
/* The Redis side of top and the console: rates from two reports of each gateway, and the sums of
 * all gateways by command and by user. avocado-top(1) describes the result. */
#include "cli/status/gateway_reports.h"

#include "admin/escape.h"
#include "common/quantile.h"
#include "os/json_field.h"
#include "trusted/access/hot_keys.h"

#include <math.h>
#include <stdcountof.h>
#include <stdlib.h>

enum {
    SILENT_S = 5, /* An attested gateway reports every 2.5 s. */
    ROWS_MAX = 100,
    TEXT_MAX = 128,
};

/* One gateway. Its rates are NAN unless it has two reports, of which the last is recent. */
struct gateway {
    const json_t *row, *now, *before;
    double seconds;
    bool is_silent;
};

static struct gateway gateway_of(const json_t *row)
{
    struct gateway g = {.row = row,
                        .now = json_object_get(row, "report"),
                        .before = json_object_get(row, "before"),
                        .seconds = nan(""),
                        .is_silent = field_number(row, "age_s") > SILENT_S};
    const uint64_t from_ms = field_unsigned(g.before, "uptime_ms");
    const uint64_t to_ms = field_unsigned(g.now, "uptime_ms");

    if (json_is_object(g.before) && !g.is_silent && from_ms < to_ms) {
        g.seconds = (double)(to_ms - from_ms) / 1000;
    }
    return g;
}

/* ---- numbers and texts ---- */

static double get(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

/* NAN becomes null. Rates keep one decimal, so that a rare event is not shown as none. */
static void set(json_t *to, const char *name, double value)
{
    const double tenths = round(value * 10);

    if (!(value >= 0 && value < 0x1p53)) {
        (void)json_object_set_new(to, name, json_null());
    } else if (value < 10 && fmod(tenths, 10) != 0) {
        (void)json_object_set_new(to, name, json_real(tenths / 10));
    } else {
        (void)json_object_set_new(to, name, json_integer(llround(value)));
    }
}

/* A sum stays null until a known value is added. */
static void add(json_t *to, const char *name, double value)
{
    if (isfinite(value) || json_object_get(to, name) == NULL) {
        set(to, name, get(to, name) + value);
    }
}

static json_t *escaped(const void *bytes, size_t n)
{
    char *text = NULL;
    size_t text_n = 0;
    FILE *f = open_memstream(&text, &text_n);
    json_t *string = NULL;

    if (f != NULL) {
        escape_write(f, bytes, n < TEXT_MAX ? n : TEXT_MAX, ESCAPE_FILE);
        string = fclose(f) == 0 ? json_string(text) : NULL;
    }
    free(text);
    return string;
}

static json_t *text_of(const json_t *object, const char *name)
{
    return escaped(field_text(object, name), strlen(field_text(object, name)));
}

/* Adds the key of an entry in a report's slow log or pools, if it has one that we may see. */
static void add_key(const struct gateway *g, const json_t *entry, json_t *to)
{
    const char *hex = json_string_value(
        json_object_get(json_object_get(g->row, "keys"), field_text(entry, "id")));
    size_t n = 0;
    uint8_t *key = hex == NULL ? NULL : from_hex(hex, &n);

    if (key != NULL) {
        (void)json_object_set_new(to, "key", escaped(key, n));
        (void)json_object_set_new(to, "key_cut", json_boolean(n > TEXT_MAX));
    }
    free(key);
}

static double rate(const struct gateway *g, const json_t *now, const json_t *before,
                   const char *name)
{
    return (get(now, name) - get(before, name)) / g->seconds;
}

static double counter(const struct gateway *g, const char *name)
{
    return get(json_object_get(g->now, "counters"), name);
}

static double counter_rate(const struct gateway *g, const char *name)
{
    return rate(g, json_object_get(g->now, "counters"), json_object_get(g->before, "counters"),
                name);
}

static double bucket(const json_t *histogram, size_t i)
{
    return json_number_value(json_array_get(json_object_get(histogram, "buckets"), i));
}

/* Adds the rate of each bucket of a histogram. Returns their sum. */
static double add_buckets(const struct gateway *g, const json_t *now, const json_t *before,
                          double to[static LATENCY_BUCKETS])
{
    double sum = 0;

    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        const double per_s = (bucket(now, i) - bucket(before, i)) / g->seconds;

        to[i] += isfinite(per_s) ? per_s : 0;
        sum += per_s;
    }
    return sum;
}

/* ---- tables ---- */

/* Takes `row` over. The list keeps the rows with the greatest numbers `first` and then `second`. */
static void insert_ranked(json_t *list, json_t *row, const char *first, const char *second)
{
    size_t at = 0;

    for (; at < json_array_size(list); at++) {
        const json_t *other = json_array_get(list, at);

        if (get(other, first) < get(row, first) ||
            (get(other, first) == get(row, first) && get(other, second) < get(row, second))) {
            break;
        }
    }
    (void)json_array_insert_new(list, at, row);
    (void)json_array_remove(list, ROWS_MAX);
}

/* The same in the order of a text, so that rows do not jump when the CAS reorders its reports. */
static void insert_by_text(json_t *list, json_t *row, const char *name)
{
    size_t at = 0;

    while (at < json_array_size(list) &&
           strcmp(field_text(json_array_get(list, at), name), field_text(row, name)) <= 0) {
        at++;
    }
    (void)json_array_insert_new(list, at, row);
}

static const json_t *member_of(const json_t *report, const char *section, const char *name)
{
    return json_object_get(json_object_get(report, section), name);
}

/* The names in one section of any report, as the members of an object. */
static json_t *names_in(json_t *all, const char *section)
{
    json_t *names = json_object();
    const json_t *row;
    const char *id;

    json_object_foreach(all, id, row)
    {
        (void)json_object_update(names, json_object_get(gateway_of(row).now, section));
    }
    return names;
}

static json_t *command_row(json_t *all, const char *name)
{
    json_t *o = json_pack("{s:o*}", "command", escaped(name, strlen(name)));
    double buckets[LATENCY_BUCKETS] = {0};
    const json_t *row;
    const char *id;

    json_object_foreach(all, id, row)
    {
        const struct gateway g = gateway_of(row);
        const json_t *now = member_of(g.now, "commands", name);
        const json_t *before = member_of(g.before, "commands", name);
        const json_t *duration = json_object_get(now, "duration");
        double calls = 0;

        if (now == NULL) {
            continue;
        }
        for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
            calls += bucket(duration, i);
        }
        add(o, "calls", calls);
        add(o, "per_s", add_buckets(&g, duration, json_object_get(before, "duration"), buckets));
        add(o, "errors_per_s", rate(&g, now, before, "failed") + rate(&g, now, before, "rejected"));
    }
    set(o, "p50_us", round(quantile_us(buckets, 0.5)));
    set(o, "p99_us", round(quantile_us(buckets, 0.99)));
    return o;
}

static json_t *user_row(json_t *all, const char *name)
{
    json_t *o = json_pack("{s:o*}", "user", escaped(name, strlen(name)));
    const json_t *row;
    const char *id;

    json_object_foreach(all, id, row)
    {
        const struct gateway g = gateway_of(row);
        const json_t *user = g.is_silent ? NULL : member_of(g.now, "users", name);

        add(o, "connections", get(user, "connections"));
        add(o, "buffer_bytes", get(user, "buffer_bytes"));
    }
    return o;
}

/* The name is "USER/INDEX". Gateways have copies of the same documents, so those are not added. */
static json_t *index_row(json_t *all, const char *name)
{
    const size_t user_n = strcspn(name, "/");
    const char *index = name + user_n + (name[user_n] == '/');
    json_t *o = json_pack("{s:o*,s:o*}", "index", escaped(index, strlen(index)), "user",
                          escaped(name, user_n));
    const json_t *row;
    const char *id;

    json_object_foreach(all, id, row)
    {
        const struct gateway g = gateway_of(row);
        const json_t *copy = g.is_silent ? nullptr : member_of(g.now, "indexes", name);

        set(o, "documents", fmax(get(o, "documents"), get(copy, "documents")));
        add(o, "bytes", get(copy, "bytes"));
        add(o, "copies", copy != nullptr);
    }
    return o;
}

/* Has a row for each name in that section of the reports, unless both its numbers are zero. */
static json_t *table(json_t *all, const char *section, json_t *(*row_of)(json_t *, const char *),
                     const char *first, const char *second)
{
    json_t *names = names_in(all, section), *list = json_array();
    const json_t *unused;
    const char *name;

    json_object_foreach(names, name, unused)
    {
        json_t *row = row_of(all, name);

        if (get(row, first) > 0 || get(row, second) > 0 || get(row, "errors_per_s") > 0) {
            insert_ranked(list, row, first, second);
        } else {
            json_decref(row);
        }
    }
    json_decref(names);
    return list;
}

/* The commands of a MULTI. NULL: the entry is no EXEC. */
static json_t *queued_commands(const json_t *entry)
{
    const json_t *given = json_object_get(entry, "queued");
    json_t *list = json_array_size(given) == 0 ? NULL : json_array();

    for (size_t i = 0; i < json_array_size(given) && i < ROWS_MAX; i++) {
        const json_t *q = json_array_get(given, i);
        json_t *o = json_pack("{s:o*}", "command",
                              field_is(q, "command", "") ? NULL : text_of(q, "command"));

        set(o, "calls", get(q, "calls"));
        (void)json_array_append_new(list, o);
    }
    return list;
}

static void add_slow_commands(const struct gateway *g, json_t *list)
{
    const json_t *entries = json_object_get(g->now, "slowlog");

    for (size_t i = 0; i < json_array_size(entries) && i < ROWS_MAX; i++) {
        const json_t *entry = json_array_get(entries, i);
        json_t *o = json_pack("{s:o*,s:o*,s:o*,s:o*,s:o*}", "gateway", text_of(g->now, "name"),
                              "command", text_of(entry, "command"), "user", text_of(entry, "user"),
                              "peer", text_of(entry, "peer"), "queued", queued_commands(entry));

        add_key(g, entry, o);
        set(o, "db", json_object_get(entry, "db") == NULL ? nan("") : get(entry, "db"));
        set(o, "time_ms", get(entry, "at") * 1000);
        set(o, "duration_us", get(entry, "us"));
        insert_ranked(list, o, "time_ms", "duration_us");
    }
}

/* ---- executors ---- */

static const json_t *find_pool(const json_t *report, const char *member)
{
    const json_t *pool;
    size_t i;

    json_array_foreach(json_object_get(report, "pools"), i, pool)
    {
        if (field_is(pool, "id", member)) {
            return pool;
        }
    }
    return NULL;
}

/* NULL if that gateway does not report. */
static json_t *name_of_member(json_t *all, const char *member)
{
    const json_t *row;
    const char *id;

    json_object_foreach(all, id, row)
    {
        if (find_pool(gateway_of(row).now, member) != NULL) {
            return text_of(gateway_of(row).now, "name");
        }
    }
    return NULL;
}

static void add_forwarding(json_t *all, const struct gateway *g, json_t *list)
{
    const json_t *pools = g->is_silent ? NULL : json_object_get(g->now, "pools");

    for (size_t i = 0; i < json_array_size(pools) && i < ROWS_MAX; i++) {
        const json_t *pool = json_array_get(pools, i);
        const json_t *before = find_pool(g->before, field_text(pool, "id"));
        json_t *o;

        if (field_is(pool, "executor", field_text(pool, "id")) ||
            json_array_size(list) == ROWS_MAX) {
            continue;
        }
        o = json_pack("{s:o*,s:o*,s:o?}", "gateway", text_of(g->now, "name"), "user",
                      text_of(pool, "user"), "executor",
                      name_of_member(all, field_text(pool, "executor")));
        add_key(g, pool, o);
        set(o, "per_s", before == NULL ? nan("") : rate(g, pool, before, "forwarded"));
        insert_by_text(list, o, "gateway");
    }
}

/* ---- gateways ---- */

static double errors_per_s(const struct gateway *g)
{
    double sum = counter_rate(g, "commands_unknown") + counter_rate(g, "protocol_errors");
    const json_t *now;
    const char *name;

    json_object_foreach(json_object_get(g->now, "commands"), name, now)
    {
        const json_t *before = member_of(g->before, "commands", name);

        sum += rate(g, now, before, "failed") + rate(g, now, before, "rejected");
    }
    return sum;
}

/* The errors for which the cluster is to blame. */
static double failed_per_s(const struct gateway *g)
{
    return counter_rate(g, "commands_unavailable") + counter_rate(g, "commands_indeterminate") +
           counter_rate(g, "commands_overloaded") + counter_rate(g, "commands_no_room");
}

/* Adds the buckets of one kind of command, "read" or "write", within and outside of MULTI. Returns
 * their sum. */
static double add_kind_buckets(const struct gateway *g, const char *kind,
                               double to[static LATENCY_BUCKETS])
{
    char in_multi[32];

    (void)snprintf(in_multi, sizeof(in_multi), "multi_%s", kind);
    return add_buckets(g, member_of(g->now, "counters", kind),
                       member_of(g->before, "counters", kind), to) +
           add_buckets(g, member_of(g->now, "counters", in_multi),
                       member_of(g->before, "counters", in_multi), to);
}

static double p99_us(const struct gateway *g, const char *kind)
{
    double buckets[LATENCY_BUCKETS] = {0};

    (void)add_kind_buckets(g, kind, buckets);
    return round(quantile_us(buckets, 0.99));
}

static json_t *gateway_row(const struct gateway *g)
{
    static const char *const gauges[] = {
        "connections",        "connections_limit", "buffer_bytes",      "buffer_limit",
        "waiting_for_memory", "waiting_for_slots", "waiting_for_fibers"};
    json_t *o = json_pack("{s:o*,s:s,s:O?,s:o*,s:b}", "name", text_of(g->now, "name"), "reporter",
                          field_text(g->row, "reporter"), "tee", json_object_get(g->row, "tee"),
                          "version", text_of(g->now, "version"), "silent", g->is_silent);

    for (size_t i = 0; i < countof(gauges); i++) {
        set(o, gauges[i], g->is_silent ? nan("") : counter(g, gauges[i]));
    }
    set(o, "overloaded_per_s", counter_rate(g, "commands_overloaded"));
    set(o, "queue_ms_per_s", counter_rate(g, "queue_time_ms"));
    set(o, "commands_per_s", counter_rate(g, "commands"));
    set(o, "errors_per_s", errors_per_s(g));
    set(o, "read_p99_us", p99_us(g, "read"));
    set(o, "write_p99_us", p99_us(g, "write"));
    set(o, "cpu_percent", round(rate(g, g->now, g->before, "cpu_us") / 1e4));
    set(o, "executed_for_others_per_s", counter_rate(g, "commands_executed_for_others"));
    set(o, "connections_refused_per_s", counter_rate(g, "connections_refused"));
    return o;
}

/* Raises one warning if that number is above zero at any gateway. The list stays sorted. */
static void warn(json_t *view, const char *number, const char *name, const char *text)
{
    json_t *alarms = json_object_get(view, "alarms");
    const json_t *row, *first = NULL;
    size_t i, n = 0, at = 0;

    json_array_foreach(member_of(view, "redis", "gateways"), i, row)
    {
        if (get(row, number) > 0 && n++ == 0) {
            first = row;
        }
    }
    while (field_is(json_array_get(alarms, at), "severity", "critical")) {
        at++;
    }
    if (first != NULL) {
        (void)json_array_insert_new(
            alarms, at,
            json_pack("{s:s,s:s,s:o,s:[]}", "name", name, "severity", "warning", "text",
                      json_sprintf("at %s%s, %s", field_text(first, "name"),
                                   n > 1 ? " and other gateways" : "", text),
                      "nodes"));
    }
}

/* Adds the rate and the latency of one kind of command, "read" or "write", at all gateways. */
static void add_kind(json_t *all, const char *kind, json_t *load)
{
    double buckets[LATENCY_BUCKETS] = {0};
    const json_t *row;
    const char *id;
    char name[32];

    (void)snprintf(name, sizeof(name), "redis_%ss_per_s", kind);
    set(load, name, nan(""));
    json_object_foreach(all, id, row)
    {
        const struct gateway g = gateway_of(row);

        add(load, name, add_kind_buckets(&g, kind, buckets));
    }
    (void)snprintf(name, sizeof(name), "redis_%s_p50_us", kind);
    set(load, name, round(quantile_us(buckets, 0.5)));
    (void)snprintf(name, sizeof(name), "redis_%s_p99_us", kind);
    set(load, name, round(quantile_us(buckets, 0.99)));
}

bool gateway_view_is_warming_up(const struct gateway_reports *r, bool with_keys)
{
    const json_t *row;
    const char *id;

    json_object_foreach(r->all, id, row)
    {
        const struct gateway g = gateway_of(row);
        const bool lacks_keys = with_keys && field_flag(g.now, "counts_keys") &&
                                member_of(row, "keys", "hot_keys") == NULL;

        if (!g.is_silent && (!isfinite(g.seconds) || lacks_keys)) {
            return true;
        }
    }
    return r->is_starting;
}

json_t *gateway_view_hot_keys(const struct gateway_reports *r)
{
    json_t *rates = json_object();
    const json_t *row, *uses;
    const char *id, *hex;

    json_object_foreach(r->all, id, row)
    {
        const json_t *hot = gateway_of(row).is_silent ? NULL : member_of(row, "keys", "hot_keys");

        json_object_foreach(json_object_get(hot, "uses"), hex, uses)
        {
            if (strlen(hex) <= (size_t)2 * HOT_KEY_BYTES && get(hot, "us") > 0) {
                add(rates, hex, json_number_value(uses) * 1e6 / get(hot, "us"));
            }
        }
    }
    return rates;
}

json_t *gateway_view_indexes(const struct gateway_reports *r)
{
    return table(r->all, "indexes", index_row, "bytes", "documents");
}

void gateway_view_add(const struct gateway_reports *r, json_t *view)
{
    json_t *load = json_object_get(view, "load"), *not_shown = json_object_get(view, "not_shown");
    json_t *gateways, *slowlog, *forwarding;
    const json_t *row;
    const char *id;

    set(load, "redis_commands_per_s", nan(""));
    set(load, "redis_errors_per_s", nan(""));
    set(load, "redis_failed_per_s", nan(""));
    add_kind(r->all, "read", load);
    add_kind(r->all, "write", load);
    if (r->why.text[0] != '\0') {
        (void)json_array_append_new(not_shown, json_sprintf("the Redis side: %s", r->why.text));
    }
    if (r->all == NULL) {
        return;
    }
    if (r->has_more) {
        (void)json_array_append_new(
            not_shown, json_string("some gateways, because the CAS keeps only 2 MiB of reports"));
    }
    gateways = json_array();
    slowlog = json_array();
    forwarding = json_array();
    json_object_foreach(r->all, id, row)
    {
        const struct gateway g = gateway_of(row);

        insert_by_text(gateways, gateway_row(&g), "name");
        add_slow_commands(&g, slowlog);
        add_forwarding(r->all, &g, forwarding);
        add(load, "redis_commands_per_s", counter_rate(&g, "commands"));
        add(load, "redis_errors_per_s", errors_per_s(&g));
        add(load, "redis_failed_per_s", failed_per_s(&g));
    }
    (void)json_object_set_new(
        view, "redis",
        json_pack("{s:o,s:o,s:o,s:o,s:o,s:o}", "gateways", gateways, "commands",
                  table(r->all, "commands", command_row, "per_s", "calls"), "users",
                  table(r->all, "users", user_row, "connections", "buffer_bytes"), "indexes",
                  gateway_view_indexes(r), "slowlog", slowlog, "forwarding", forwarding));
    warn(view, "overloaded_per_s", "GATEWAY OVERLOADED",
         "commands wait too long and are refused; start another gateway, or raise --memory if "
         "connections wait for memory");
    warn(view, "connections_refused_per_s", "GATEWAY FULL",
         "new connections are refused; raise --connections and ulimit -n, or start another "
         "gateway");
}
