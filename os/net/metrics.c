// SPDX-License-Identifier: Apache-2.0
#include "os/net/metrics.h"

#include "common/counters.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <string.h>

enum { LABELS_MAX = 64, FAMILY_NAME_MAX = 96 };

#define COUNTER_TEXT(section, name, meaning, advice)                                               \
    static const char section##_##name##_help[] = meaning;
#include "common/counters_text.def"

static const struct counter {
    const char *section, *name, *meaning;
    enum counter_kind kind;
} counters[] = {
#define COUNTER(section, name, kind, meaning, advice) {#section, #name, meaning, COUNTER_##kind},
#include "common/counters_other.def"
#define COUNTER(section, name, kind) {#section, #name, section##_##name##_help, COUNTER_##kind},
#include "common/counters.def"
    {0},
};

/* The samples of one name. Its description is written before the first of them. */
struct family {
    const struct metrics *m;
    char name[FAMILY_NAME_MAX];
    const char *help;
    enum counter_kind kind;
    bool is_described;
};

static struct family family_of(const struct metrics *m, const struct counter *c)
{
    struct family f = {.m = m, .help = c->meaning, .kind = c->kind};

    (void)snprintf(f.name, sizeof(f.name), "avocado_%s_%s%s", c->section, c->name,
                   c->kind == COUNTER_TIMES ? "_seconds" : "");
    return f;
}

static void describe(struct family *f, const char *type)
{
    const char *suffix = f->kind == COUNTER_SUM && !f->m->is_open_metrics ? "_total" : "";

    if (!f->is_described) {
        (void)fprintf(f->m->to, "# HELP %s%s %s\n# TYPE %s%s %s\n", f->name, suffix, f->help,
                      f->name, suffix, type);
        f->is_described = true;
    }
}

static void print_name(const struct family *f, const char *suffix, const char *labels)
{
    bool has = labels[0] != '\0';

    (void)fprintf(f->m->to, "%s%s%s%s%s ", f->name, suffix, has ? "{" : "", labels, has ? "}" : "");
}

static void print_histogram(struct family *f, const char *labels, const json_t *value)
{
    const json_t *buckets = json_object_get(value, "buckets");
    size_t n = json_array_size(buckets);
    uint64_t count = 0;

    if (n == 0 || n > LATENCY_BUCKETS) {
        return;
    }
    describe(f, "histogram");
    for (size_t i = 0; i < n; i++) {
        char bound[24] = "+Inf";

        if (i + 1 < n) {
            (void)snprintf(bound, sizeof(bound), "%.9g", (double)(UINT64_C(2) << i) / 1e6);
        }
        count += (uint64_t)json_integer_value(json_array_get(buckets, i));
        (void)fprintf(f->m->to, "%s_bucket{%s%sle=\"%s\"} %" PRIu64 "\n", f->name, labels,
                      labels[0] == '\0' ? "" : ",", bound, count);
    }
    print_name(f, "_count", labels);
    (void)fprintf(f->m->to, "%" PRIu64 "\n", count);
    print_name(f, "_sum", labels);
    (void)fprintf(f->m->to, "%.6f\n", json_number_value(json_object_get(value, "sum_us")) / 1e6);
}

static void print_sample(struct family *f, const char *labels, const json_t *value)
{
    if (f->kind == COUNTER_TIMES) {
        print_histogram(f, labels, value);
    } else if (json_is_integer(value) || json_is_boolean(value)) {
        describe(f, f->kind == COUNTER_SUM ? "counter" : "gauge");
        print_name(f, f->kind == COUNTER_SUM ? "_total" : "", labels);
        (void)fprintf(f->m->to, "%" PRIu64 "\n",
                      json_is_true(value) ? 1 : (uint64_t)json_integer_value(value));
    }
}

void metrics_section(const struct metrics *m, const char *section, const json_t *values)
{
    for (const struct counter *c = counters; c->name != NULL; c++) {
        if (strcmp(c->section, section) == 0) {
            struct family f = family_of(m, c);

            print_sample(&f, "", json_object_get(values, c->name));
        }
    }
}

void metrics_gauge(const struct metrics *m, const char *name, uint64_t value, const char *help)
{
    (void)fprintf(m->to, "# HELP %s %s\n# TYPE %s gauge\n%s %" PRIu64 "\n", name, help, name, name,
                  value);
}

uint64_t metrics_count_series(const char *section)
{
    uint64_t n = 0;

    for (const struct counter *c = counters; c->name != NULL; c++) {
        if (strcmp(c->section, section) == 0) {
            n += c->kind == COUNTER_TIMES ? LATENCY_BUCKETS + 2 : 1;
        }
    }
    return n;
}

/* Metrics also reach terminals. So this refuses control characters, and those that change the
 * direction of text (U+2028 to U+202E, U+2066 to U+2069). JSON's strings are valid UTF-8. */
static bool is_plain_label(const char *value)
{
    for (const uint8_t *p = (const uint8_t *)value; *p != '\0'; p++) {
        const bool is_control = *p < ' ' || *p == 0x7f || (*p == 0xc2 && p[1] < 0xa0);
        const bool is_directional = *p == 0xe2 && ((p[1] == 0x80 && p[2] >= 0xa8 && p[2] <= 0xae) ||
                                                   (p[1] == 0x81 && p[2] >= 0xa6 && p[2] <= 0xa9));

        if (is_control || is_directional || *p == '"' || *p == '\\') {
            return false;
        }
    }
    return true;
}

bool metrics_add_label(char labels[static METRICS_LABELS_MAX], const char *name, const char *value)
{
    const size_t used = strlen(labels), left = METRICS_LABELS_MAX - used;
    const int n = snprintf(labels + used, left, "%s%s=\"%s\"", used == 0 ? "" : ",", name, value);

    return (size_t)n < left && is_plain_label(value);
}

const char *metrics_plain_name(struct bytes name, char to[static METRICS_NAME_MAX])
{
    size_t n = 0;

    to[0] = '\0';
    for (size_t i = 0; i < name.n && n + sizeof("%ff") <= METRICS_NAME_MAX; i++) {
        const uint8_t c = name.p[i];
        const bool is_plain = c >= ' ' && c <= '~' && strchr("\"\\%", c) == nullptr;

        n += (size_t)snprintf(to + n, METRICS_NAME_MAX - n, is_plain ? "%c" : "%%%02x", c);
    }
    return to;
}

/* The rows are called "USER/INDEX". */
static void print_indexes(struct family *f, const char *common, const struct counter *c,
                          json_t *rows)
{
    const char *name;
    const json_t *row;

    json_object_foreach(rows, name, row)
    {
        const char *slash = strchr(name, '/');
        char labels[METRICS_LABELS_MAX], user[METRICS_LABELS_MAX];

        (void)snprintf(labels, sizeof(labels), "%s", common);
        (void)snprintf(user, sizeof(user), "%.*s", (int)strcspn(name, "/"), name);
        if (slash != nullptr && metrics_add_label(labels, "user", user) &&
            metrics_add_label(labels, "index", slash + 1)) {
            print_sample(f, labels, json_object_get(row, c->name));
        }
    }
}

/* Writes a sample for each member of `rows`, whose name becomes the value of a further label. */
static void print_rows(struct family *f, const char *common, const struct counter *c,
                       const char *label, json_t *rows)
{
    const char *name;
    const json_t *row;

    json_object_foreach(rows, name, row)
    {
        char labels[METRICS_LABELS_MAX];

        (void)snprintf(labels, sizeof(labels), "%s", common);
        if (metrics_add_label(labels, label, name)) {
            print_sample(f, labels, json_object_get(row, c->name));
        }
    }
}

void metrics_gateways(const struct metrics *m, json_t *reports)
{
    for (const struct counter *c = counters; c->name != NULL; c++) {
        struct family f = family_of(m, c);
        const char *labels;
        const json_t *report;

        json_object_foreach(reports, labels, report)
        {
            if (strcmp(c->section, "gateway") == 0) {
                print_sample(&f, labels,
                             json_object_get(json_object_get(report, "counters"), c->name));
            } else if (strcmp(c->section, "gateway_command") == 0) {
                print_rows(&f, labels, c, "command", json_object_get(report, "commands"));
            } else if (strcmp(c->section, "gateway_user") == 0) {
                print_rows(&f, labels, c, "user", json_object_get(report, "users"));
            } else if (strcmp(c->section, "gateway_index") == 0) {
                print_indexes(&f, labels, c, json_object_get(report, "indexes"));
            }
        }
    }
}

/* The counters of section `own` lie in `report` itself, the others under their section's name. */
static const json_t *value_of(const struct counter *c, const json_t *report, const char *own)
{
    return json_object_get(
        strcmp(c->section, own) == 0 ? report : json_object_get(report, c->section), c->name);
}

void metrics_nodes(const struct metrics *m, const struct metrics_node *nodes, size_t n)
{
    for (const struct counter *c = counters; c->name != NULL; c++) {
        struct family f = family_of(m, c);

        for (size_t i = 0; i < n; i++) {
            const json_t *shards = json_object_get(nodes[i].report, "shards");
            char labels[LABELS_MAX];

            (void)snprintf(labels, sizeof(labels), "node=\"%s\"", nodes[i].node);
            print_sample(&f, labels, value_of(c, nodes[i].report, "node"));
            for (size_t k = 0; k < json_array_size(shards); k++) {
                (void)snprintf(labels, sizeof(labels), "node=\"%s\",shard=\"%zu\"", nodes[i].node,
                               k);
                print_sample(&f, labels, value_of(c, json_array_get(shards, k), "shard"));
            }
        }
    }
}

/* Labels are made only of characters that need no escaping. */
static void print_tee(struct family *f, const char *role, const char *name, const json_t *member)
{
    const char *tee = field_text(member, "tee");

    if (tee[0] != '\0' && is_plain_label(tee) && is_plain_label(name)) {
        describe(f, "gauge");
        (void)fprintf(f->m->to, "%s{role=\"%s\",member=\"%s\",tee=\"%s\"} %d\n", f->name, role,
                      name, tee, field_flag(member, "protected"));
    }
}

static void print_parts(const struct metrics *m, const json_t *parts)
{
    static const char *const names[] = {"replicas", "cas", "gateways", "policy"};
    struct family f = {m, "avocado_part_protected", "0 if this part lets a host read the data.",
                       COUNTER_NOW, false};

    for (size_t i = 0; parts != NULL && i < countof(names); i++) {
        describe(&f, "gauge");
        (void)fprintf(m->to, "%s{part=\"%s\"} %d\n", f.name, names[i], field_flag(parts, names[i]));
    }
}

void metrics_protection(const struct metrics *m, const json_t *health)
{
    struct family all = {m, "avocado_protected", "1 if every part of the cluster is protected.",
                         COUNTER_NOW, false};
    struct family each = {m, "avocado_member_protected",
                          "1 if the evidence that the CAS accepted is of a TEE.", COUNTER_NOW,
                          false};
    const json_t *seats = json_object_get(health, "cas_members"), *member;
    size_t i;

    if (json_object_get(health, "protected") == NULL) {
        return;
    }
    describe(&all, "gauge");
    (void)fprintf(m->to, "%s %d\n", all.name, field_flag(health, "protected"));
    print_parts(m, json_object_get(health, "protected_parts"));
    json_array_foreach(json_object_get(health, "nodes"), i, member)
    {
        char node[24];

        (void)snprintf(node, sizeof(node), "%" PRIu64, field_unsigned(member, "node"));
        print_tee(&each, "replica", node, member);
    }
    json_array_foreach(seats, i, member)
    {
        print_tee(&each, "cas", field_text(member, "address"), member);
    }
    if (json_array_size(seats) == 0) {
        print_tee(&each, "cas", "cas", json_object_get(health, "cas_self"));
    }
}

void metrics_zones(const struct metrics *m, const json_t *health)
{
    struct family families[] = {{m, "avocado_zone_slots_at_risk",
                                 "Slots that the loss of the zone would stop.", COUNTER_NOW, false},
                                {m, "avocado_zone_cas_at_risk",
                                 "1 if the loss of the zone would stop the CAS.", COUNTER_NOW,
                                 false}};
    const json_t *zone;
    size_t i;

    for (struct family *f = families; f < families + 2; f++) {
        json_array_foreach(json_object_get(health, "zones"), i, zone)
        {
            char labels[2 * LABELS_MAX];

            (void)snprintf(labels, sizeof(labels), "zone=\"%.64s\"", field_text(zone, "zone"));
            if (is_plain_label(field_text(zone, "zone"))) {
                print_sample(f, labels, json_object_get(zone, f->name + strlen("avocado_zone_")));
            }
        }
    }
}
