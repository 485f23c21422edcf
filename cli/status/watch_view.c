// SPDX-License-Identifier: Apache-2.0
#include "cli/status/watch.h"

#include "cli/status/protection.h"
#include "cli/status/view.h"
#include "common/quantile.h"
#include "common/slots.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/access/hot_keys.h"
#include "trusted/wire/key_space.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>

enum { HOT_KEYS_SHOWN = 10 };
constexpr double SLOW_US = 2000;
constexpr double SLOW_FACTOR = 4;
/* A Redis command reads and commits its key, and may have to do so again. */
constexpr double REQUESTS_PER_COMMAND_MAX = 4;

/* What happened between two looks, at one node or at all. */
struct load {
    bool is_known;
    double reads, writes, failed; /* per second */
    double write_times[LATENCY_BUCKETS];
};

/* NAN stands for what is not known, and becomes null. */
static void set(json_t *to, const char *name, double value)
{
    (void)json_object_set_new(to, name,
                              isfinite(value) ? json_integer(llround(value)) : json_null());
}

const struct survey_node *watch_before(const struct watch *w, const struct survey_node *n)
{
    const struct survey_node *b = survey_find(&w->before, n->node);

    return b != NULL && b->report.is_up && n->report.is_up &&
                   b->report.incarnation == n->report.incarnation
               ? b
               : NULL;
}

/* Without a section it returns the whole shard. */
static const json_t *shard_part(const struct survey_node *n, size_t shard, const char *section)
{
    const json_t *whole = json_array_get(json_object_get(n->report.json, "shards"), shard);

    return section == NULL ? whole : json_object_get(whole, section);
}

static double counter(const struct survey_node *n, const char *section, const char *name)
{
    double sum = 0;

    for (size_t i = 0; shard_part(n, i, section) != NULL; i++) {
        sum += (double)field_number(shard_part(n, i, section), name);
    }
    return sum;
}

/* ---- load ---- */

static double rate(const struct survey_node *n, const struct survey_node *before,
                   const char *section, const char *const *names)
{
    double grown = 0;

    for (; *names != NULL; names++) {
        grown += counter(n, section, *names) - counter(before, section, *names);
    }
    return grown * 1000 / fmax(1, (double)(n->at_ms - before->at_ms));
}

static double writes_in_bucket(const struct survey_node *n, size_t bucket)
{
    double sum = 0;

    for (size_t i = 0; shard_part(n, i, "latency") != NULL; i++) {
        const json_t *writes = json_object_get(shard_part(n, i, "latency"), "write");

        sum += json_number_value(json_array_get(json_object_get(writes, "buckets"), bucket));
    }
    return sum;
}

static void add_load(struct load *to, const struct watch *w, const struct survey_node *n)
{
    static const char *const reads[] = {"gets", "shown", "scans", "batch_gets", NULL};
    static const char *const writes[] = {"puts",       "deletes",        "rmws",
                                         "batch_puts", "commits_staged", NULL};
    static const char *const failed[] = {"unavailable", "indeterminate", NULL};
    static const char *const refused[] = {"requests_no_room", NULL};
    const struct survey_node *before = watch_before(w, n);

    if (before == NULL) {
        return;
    }
    to->is_known = true;
    to->reads += rate(n, before, "abd", reads);
    to->writes += rate(n, before, "abd", writes);
    to->failed += rate(n, before, "abd", failed) + rate(n, before, NULL, refused);
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        to->write_times[i] += writes_in_bucket(n, i) - writes_in_bucket(before, i);
    }
}

/* Without a majority writes are refused at once, and their times would look like good news. */
static json_t *load_json(const struct load *l, bool serves)
{
    const bool has_times = serves && l->writes > 0;
    json_t *o = json_object();

    set(o, "reads_per_s", l->is_known ? l->reads : nan(""));
    set(o, "writes_per_s", l->is_known ? l->writes : nan(""));
    set(o, "failed_per_s", l->is_known ? ceil(l->failed) : nan("")); /* One failure shows. */
    set(o, "write_p50_us", has_times ? quantile_us(l->write_times, 0.5) : nan(""));
    set(o, "write_p99_us", has_times ? quantile_us(l->write_times, 0.99) : nan(""));
    return o;
}

/* ---- who is slow ---- */

/* The round trip from one node to the slowest shard of another. */
static double round_trip_us(const struct survey_node *from, uint32_t to)
{
    double most = nan("");

    for (size_t i = 0; shard_part(from, i, "connections") != NULL; i++) {
        const json_t *list = shard_part(from, i, "connections");

        for (size_t k = 0; k < json_array_size(list); k++) {
            const json_t *c = json_array_get(list, k);

            if (field_number(c, "node") == to && field_number(c, "srtt_us") > 0) {
                most = fmax(most, (double)field_number(c, "srtt_us"));
            }
        }
    }
    return most;
}

/* To a slow node all others seem slow, so the best that any peer sees counts. */
static double answers_us(const struct survey *look, const struct survey_node *n)
{
    double least = nan("");

    for (size_t i = 0; n->report.is_up && i < look->nodes_n; i++) {
        least = fmin(least, round_trip_us(&look->nodes[i], n->node));
    }
    return least;
}

static bool is_slow(double own_us, const double *all_us, size_t n)
{
    size_t faster = 0;

    for (size_t i = 0; i < n; i++) {
        faster += all_us[i] * SLOW_FACTOR < own_us;
    }
    return own_us > SLOW_US && faster > n / 2;
}

/* ---- nodes and cluster ---- */

/* Adds to the nodes of the view what only a series of surveys, or only `top`, shows. */
static void add_to_nodes(const struct watch *w, bool serves, json_t *nodes)
{
    double answers[CLUSTER_MAX] = {0};
    json_t *o;
    size_t i;

    for (i = 0; i < w->now.nodes_n; i++) {
        answers[i] = answers_us(&w->now, &w->now.nodes[i]);
    }
    json_array_foreach(nodes, i, o)
    {
        const struct survey_node *n = survey_find(&w->now, (uint32_t)field_number(o, "node"));
        double own_us = n == NULL ? nan("") : answers[n - w->now.nodes];
        struct load load = {0};

        if (n != NULL) {
            add_load(&load, w, n);
        }
        (void)json_object_update_new(
            o,
            json_pack("{s:s,s:o,s:b}", "version",
                      field_text(n == NULL ? NULL : n->report.json, "version"), "load",
                      load_json(&load, serves), "slow", is_slow(own_us, answers, w->now.nodes_n)));
        set(o, "answers_us", own_us);
    }
}

/* ---- gateways ---- */

/* Returns the first row that is not before this name in the sorted list. */
static size_t place_of_gateway(const json_t *gateways, const char *name)
{
    size_t at = 0;

    while (at < json_array_size(gateways) &&
           strcmp(field_text(json_array_get(gateways, at), "name"), name) < 0) {
        at++;
    }
    return at;
}

/* CAS-95: the CAS remembers a silent gateway for longer than its report, and counts restarts. */
static void add_to_gateways(const json_t *health, json_t *gateways)
{
    json_t *each;
    size_t i;

    json_array_foreach(json_object_get(health, "gateways_silent"), i, each)
    {
        const size_t at = place_of_gateway(gateways, field_text(each, "name"));
        const json_t *row = json_array_get(gateways, at);

        if (!field_is(row, "name", field_text(each, "name")) || !field_flag(row, "silent")) {
            (void)json_array_insert_new(gateways, at, json_pack("{s:b}", "silent", true));
        }
        (void)json_object_update(json_array_get(gateways, at), each);
    }
    json_array_foreach(json_object_get(health, "gateways_restarted"), i, each)
    {
        json_t *row =
            json_array_get(gateways, place_of_gateway(gateways, field_text(each, "name")));

        if (field_is(row, "name", field_text(each, "name"))) {
            (void)json_object_update(row, each);
        }
    }
}

/* ---- hot keys ---- */

/* KND-11: the empty key is stored under an alias that begins with more zeros than are reported. */
static bool is_alias_of_empty_key(struct bytes name, bool is_cut)
{
    static const uint8_t zeros[HOT_KEY_BYTES];

    return is_cut && name.n <= sizeof(zeros) && memcmp(name.p, zeros, name.n) == 0;
}

/* The nodes' requests include those of the gateways. They stand for the key's use only if they are
 * too many to come from Redis commands. NULL for an internal key. */
static json_t *hot_key_json(const char *hex, double commands_per_s, double requests_per_s)
{
    const bool is_native = requests_per_s > REQUESTS_PER_COMMAND_MAX * commands_per_s;
    size_t n = 0, text_n = 0;
    uint8_t *key = from_hex(hex, &n);
    char *text = NULL;
    const unsigned db = key == NULL ? KEY_SPACE_SYSTEM : key_space_of((struct bytes){key, n});
    FILE *f = db >= KEY_SPACE_DATABASES ? NULL : open_memstream(&text, &text_n);
    json_t *o = NULL;

    if (f != NULL) {
        const struct bytes name = key_space_strip((struct bytes){key, n});
        const bool is_cut = n >= HOT_KEY_BYTES, is_empty = is_alias_of_empty_key(name, is_cut);

        escape_write(f, name.p, is_empty ? 0 : name.n, ESCAPE_FILE);
        o = fclose(f) == 0 ? json_pack("{s:s,s:b,s:i}", "key", text, "key_cut", is_cut && !is_empty,
                                       "db", (int)db)
                           : NULL;
    }
    set(o, "per_s", fmax(1, is_native ? requests_per_s : commands_per_s));
    set(o, "redis_per_s", commands_per_s > 0 ? commands_per_s : nan(""));
    set(o, "requests_per_s", requests_per_s > 0 ? requests_per_s : nan(""));
    free(text);
    free(key);
    return o;
}

static void copy_in_lower_case(const char *text, char *to, size_t size)
{
    (void)snprintf(to, size, "%s", text);
    for (; *to != '\0'; to++) {
        *to = (char)tolower((unsigned char)*to);
    }
}

/* The requests per second of all nodes, by the stored key in lower-case hex. */
static json_t *requests_by_key(const struct survey *look)
{
    json_t *rates = json_object();

    for (size_t i = 0; i < look->nodes_n; i++) {
        const json_t *item;
        size_t k;

        json_array_foreach(json_object_get(look->nodes[i].report.json, "hot_keys"), k, item)
        {
            char hex[2 * HOT_KEY_BYTES + 1];

            copy_in_lower_case(field_text(item, "key_hex"), hex, sizeof(hex));
            (void)json_object_set_new(rates, hex,
                                      json_real(json_number_value(json_object_get(rates, hex)) +
                                                json_number_value(json_object_get(item, "per_s"))));
        }
    }
    return rates;
}

static json_t *hot_keys_json(const struct watch *w)
{
    json_t *commands = gateway_view_hot_keys(&w->gateways), *requests = requests_by_key(&w->now);
    json_t *all = json_copy(requests), *list = json_array();
    const json_t *unused;
    const char *hex;

    (void)json_object_update(all, commands);
    json_object_foreach(all, hex, unused)
    {
        json_t *key = hot_key_json(hex, json_number_value(json_object_get(commands, hex)),
                                   json_number_value(json_object_get(requests, hex)));
        size_t at = 0;

        while (field_number(json_array_get(list, at), "per_s") > field_number(key, "per_s") &&
               at < HOT_KEYS_SHOWN) {
            at++;
        }
        (void)json_array_insert_new(list, at, key);
        (void)json_array_remove(list, HOT_KEYS_SHOWN);
    }
    json_decref(all);
    json_decref(requests);
    json_decref(commands);
    return list;
}

/* A machine's folder learns the name only from the CAS. */
static const char *cluster_name(const struct watch *w)
{
    if (w->now.health != NULL) {
        return field_text(w->now.health, "cluster");
    }
    return w->source.yaml[0] != '\0' ? w->source.profile.name : w->now.cas;
}

json_t *watch_view(const struct watch *w)
{
    const json_t *newest = NULL, *health = w->now.health;
    json_t *o = view_of(&w->now);
    const bool serves = field_flag(o, "majority");
    struct load load = {0};

    for (size_t i = 0; i < w->now.nodes_n; i++) {
        const json_t *report = w->now.nodes[i].report.json;

        add_load(&load, w, &w->now.nodes[i]);
        newest = field_number(report, "epoch") > field_number(newest, "epoch") ? report : newest;
    }
    add_to_nodes(w, serves, json_object_get(o, "nodes"));
    (void)json_object_update_new(
        o, json_pack("{s:I,s:s,s:O?,s:o,s:O?,s:b,s:s}", "time_ms", (json_int_t)clock_wall_ms(),
                     "cluster", cluster_name(w), "epoch",
                     json_object_get(newest != NULL ? newest : health, "epoch"), "load",
                     load_json(&load, serves), "groups", json_object_get(newest, "placement"),
                     "protected", field_flag(health, "protected"), "protection",
                     protection_of(health, false).detail));
    (void)json_object_set(o, "cas_members", json_object_get(health, "cas_members"));
    set(o, "keys", view_keys_per_slot(&w->now, false) * (double)SLOTS_N);
    if (w->with_keys) {
        (void)json_object_set_new(o, "hot_keys", hot_keys_json(w));
    }
    gateway_view_add(&w->gateways, o);
    add_to_gateways(health, json_object_get(json_object_get(o, "redis"), "gateways"));
    return o;
}
