// SPDX-License-Identifier: Apache-2.0
#include "cli/status/watch.h"

#include "admin/protection.h"
#include "common/latency.h"
#include "common/slots.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/condition.h"

#include <math.h>
#include <stdlib.h>

enum { SLOW_US = 2000, SLOW_FACTOR = 4, HOT_KEYS_SHOWN = 10 };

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

const struct watch_node *watch_find(const struct watch_look *look, uint32_t node)
{
    for (size_t i = 0; i < look->nodes_n; i++) {
        if (look->nodes[i].node == node) {
            return &look->nodes[i];
        }
    }
    return NULL;
}

const struct watch_node *watch_before(const struct watch *w, const struct watch_node *n)
{
    const struct watch_node *b = watch_find(&w->before, n->node);

    return b != NULL && b->report.is_up && n->report.is_up &&
                   b->report.incarnation == n->report.incarnation
               ? b
               : NULL;
}

static const json_t *shard_part(const struct watch_node *n, size_t shard, const char *section)
{
    return json_object_get(json_array_get(json_object_get(n->report.json, "shards"), shard),
                           section);
}

double watch_counter(const struct watch_node *n, const char *section, const char *name)
{
    double sum = 0;

    for (size_t i = 0; shard_part(n, i, section) != NULL; i++) {
        sum += (double)field_number(shard_part(n, i, section), name);
    }
    return sum;
}

/* ---- load ---- */

static double rate(const struct watch_node *n, const struct watch_node *before,
                   const char *const *names)
{
    double grown = 0;

    for (; *names != NULL; names++) {
        grown += watch_counter(n, "abd", *names) - watch_counter(before, "abd", *names);
    }
    return grown * 1000 / fmax(1, (double)(n->at_ms - before->at_ms));
}

static double writes_in_bucket(const struct watch_node *n, size_t bucket)
{
    double sum = 0;

    for (size_t i = 0; shard_part(n, i, "latency") != NULL; i++) {
        const json_t *writes = json_object_get(shard_part(n, i, "latency"), "write");

        sum += json_number_value(json_array_get(json_object_get(writes, "buckets"), bucket));
    }
    return sum;
}

static void add_load(struct load *to, const struct watch *w, const struct watch_node *n)
{
    static const char *const reads[] = {"gets", "shown", "scans", "batch_gets", NULL};
    static const char *const writes[] = {"puts", "deletes", "rmws", "batch_puts", NULL};
    static const char *const failed[] = {"unavailable", "indeterminate", "busy", NULL};
    const struct watch_node *before = watch_before(w, n);

    if (before == NULL) {
        return;
    }
    to->is_known = true;
    to->reads += rate(n, before, reads);
    to->writes += rate(n, before, writes);
    to->failed += rate(n, before, failed);
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        to->write_times[i] += writes_in_bucket(n, i) - writes_in_bucket(before, i);
    }
}

/* Interpolates within a bucket, as Prometheus does. */
static double quantile_us(const double buckets[static LATENCY_BUCKETS], double q)
{
    double rank = 0;

    for (int i = 0; i < LATENCY_BUCKETS; i++) {
        rank += buckets[i] * q;
    }
    for (int i = 0; i < LATENCY_BUCKETS; i++) {
        if (buckets[i] > 0 && rank <= buckets[i]) {
            return ldexp(1 + rank / buckets[i], i);
        }
        rank -= buckets[i];
    }
    return nan("");
}

static json_t *load_json(const struct load *l)
{
    json_t *o = json_object();

    set(o, "reads_per_s", l->is_known ? l->reads : nan(""));
    set(o, "writes_per_s", l->is_known ? l->writes : nan(""));
    set(o, "failed_per_s", l->is_known ? l->failed : nan(""));
    set(o, "write_p50_us", quantile_us(l->write_times, 0.5));
    set(o, "write_p99_us", quantile_us(l->write_times, 0.99));
    return o;
}

/* ---- who is slow ---- */

/* The round trip from one node to the slowest shard of another. */
static double round_trip_us(const struct watch_node *from, uint32_t to)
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
static double answers_us(const struct watch_look *look, const struct watch_node *n)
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

/* An estimate from the nodes that hold exactly the slots that they vote on. */
static double keys_per_slot(const struct watch_look *look)
{
    double keys = 0, slots = 0;

    for (size_t i = 0; i < look->nodes_n; i++) {
        const struct node_report *r = &look->nodes[i].report;

        if (r->slots_joining == 0) {
            keys += (double)r->keys;
            slots += (double)r->slots;
        }
    }
    return slots > 0 ? keys / slots : nan("");
}

static json_t *node_json(const struct watch *w, const struct watch_node *n)
{
    const struct node_report *r = &n->report;
    struct load load = {0};
    json_t *o;

    add_load(&load, w, n);
    o = json_pack("{s:I,s:s,s:b,s:s,s:s,s:o}", "node", (json_int_t)n->node, "address", n->address,
                  "up", r->is_up, "state",
                  !r->is_up                  ? "no answer"
                  : node_report_stands_by(r) ? "standby"
                                             : field_text(r->json, "state"),
                  "version", field_text(r->json, "version"), "load", load_json(&load));
    (void)json_object_set_new(o, "tee",
                              json_string(protection_tee(w->health, n->node, r->incarnation)));
    if (!r->is_up) {
        return o;
    }
    set(o, "keys", (double)r->keys);
    set(o, "enclave_used", (double)r->enclave_used);
    set(o, "enclave_limit", (double)r->enclave_limit);
    set(o, "host_used", (double)r->host_used);
    set(o, "host_limit", (double)r->host_limit);
    if (field_flag(r->json, "copying")) {
        double wanted = keys_per_slot(&w->now) * (double)(r->slots + r->slots_joining);

        set(o, "copied_percent", wanted > 0 ? fmin(99, 100 * (double)r->keys / wanted) : 0);
    }
    return o;
}

static json_t *nodes_json(const struct watch *w)
{
    double answers[CLUSTER_MAX] = {0};
    json_t *list = json_array();

    for (size_t i = 0; i < w->now.nodes_n; i++) {
        answers[i] = answers_us(&w->now, &w->now.nodes[i]);
    }
    for (size_t i = 0; i < w->now.nodes_n; i++) {
        json_t *o = node_json(w, &w->now.nodes[i]);

        set(o, "answers_us", answers[i]);
        (void)json_object_set_new(o, "slow",
                                  json_boolean(is_slow(answers[i], answers, w->now.nodes_n)));
        (void)json_array_append_new(list, o);
    }
    return list;
}

/* MEM-18, by what the nodes say and by whom this client reaches. */
static enum condition condition(const struct watch *w, const json_t *newest)
{
    bool serves = false, is_whole = true;
    int64_t voting = 0;

    for (size_t i = 0; i < w->now.nodes_n; i++) {
        const struct node_report *r = &w->now.nodes[i].report;

        serves |= r->is_up && r->slots_unserved == 0;
        voting += r->may_vote;
        is_whole &= !r->may_vote || !field_is(r->json, "cluster_state", "degraded");
    }
    if (!serves) {
        return field_is(w->health, "state", "lost") ? CONDITION_LOST : CONDITION_NO_MAJORITY;
    }
    return is_whole && voting >= field_number(newest, "voters") ? CONDITION_WHOLE
                                                                : CONDITION_DEGRADED;
}

/* ---- hot keys ---- */

static json_t *hot_key_json(const char *hex, double per_s)
{
    size_t n = 0, text_n = 0;
    uint8_t *key = from_hex(hex, &n);
    char *text = NULL;
    FILE *f = key == NULL ? NULL : open_memstream(&text, &text_n);
    json_t *o = NULL;

    if (f != NULL) {
        escape_write(f, key, n, ESCAPE_FILE);
        o = fclose(f) == 0 ? json_pack("{s:s}", "key", text) : NULL;
    }
    set(o, "per_s", fmax(1, per_s));
    free(text);
    free(key);
    return o;
}

static json_t *hot_keys_json(const struct watch_look *look)
{
    json_t *rates = json_object(), *list = json_array(), *item;
    const char *hex;

    for (size_t i = 0; i < look->nodes_n; i++) {
        size_t k;

        json_array_foreach(json_object_get(look->nodes[i].report.json, "hot_keys"), k, item)
        {
            hex = field_text(item, "key_hex");
            (void)json_object_set_new(rates, hex,
                                      json_real(json_number_value(json_object_get(rates, hex)) +
                                                json_number_value(json_object_get(item, "per_s"))));
        }
    }
    json_object_foreach(rates, hex, item)
    {
        json_t *key = hot_key_json(hex, json_number_value(item));
        size_t at = 0;

        while (field_number(json_array_get(list, at), "per_s") > field_number(key, "per_s") &&
               at < HOT_KEYS_SHOWN) {
            at++;
        }
        (void)json_array_insert_new(list, at, key);
        (void)json_array_remove(list, HOT_KEYS_SHOWN);
    }
    json_decref(rates);
    return list;
}

json_t *watch_view(const struct watch *w)
{
    const json_t *newest = NULL;
    struct load load = {0};
    enum condition k;
    json_t *o;

    for (size_t i = 0; i < w->now.nodes_n; i++) {
        const json_t *report = w->now.nodes[i].report.json;

        add_load(&load, w, &w->now.nodes[i]);
        newest = field_number(report, "epoch") > field_number(newest, "epoch") ? report : newest;
    }
    k = condition(w, newest);
    o = json_pack("{s:I,s:s,s:s,s:s,s:O?,s:o,s:o,s:O?,s:o}", "time_ms", (json_int_t)clock_wall_ms(),
                  "cluster", w->profile.name, "state", condition_name(k), "advice",
                  field_is(w->health, "state", condition_name(k)) ? field_text(w->health, "advice")
                                                                  : condition_advice(k),
                  "epoch", json_object_get(newest, "epoch"), "load", load_json(&load), "nodes",
                  nodes_json(w), "groups", json_object_get(newest, "placement"), "alarms",
                  watch_alarms(w));
    (void)json_object_set_new(o, "protected", json_boolean(field_flag(w->health, "protected")));
    (void)json_object_set_new(o, "protection", json_string(protection_of(w->health, false).detail));
    set(o, "keys", keys_per_slot(&w->now) * SLOTS_N);
    if (w->with_keys) {
        (void)json_object_set_new(o, "hot_keys", hot_keys_json(&w->now));
    }
    return o;
}
