// SPDX-License-Identifier: Apache-2.0
#include "cli/status/cluster_metrics.h"

#include "cli/status/view.h"
#include "os/json_field.h"

#include <inttypes.h>

/* The rows of commands and users in one scrape, separately for attested gateways and the others. */
enum { ROWS_MAX = 4096 };

static void write_nodes(const struct metrics *m, const struct survey *s)
{
    struct metrics_node nodes[CLUSTER_MAX] = {0};
    char names[CLUSTER_MAX][16];
    const json_t *member;
    size_t i;

    (void)fputs("# HELP avocado_up 1 if the node answered.\n# TYPE avocado_up gauge\n", m->to);
    for (i = 0; i < s->nodes_n; i++) {
        (void)snprintf(names[i], sizeof(names[i]), "%u", s->nodes[i].node);
        nodes[i] = (struct metrics_node){names[i], s->nodes[i].report.json};
        (void)fprintf(m->to, "avocado_up{node=\"%s\"} %d\n", names[i], nodes[i].report != NULL);
    }
    json_array_foreach(json_object_get(s->health, "nodes"), i, member)
    {
        const uint32_t node = (uint32_t)field_number(member, "node");

        if (survey_find(s, node) == NULL) {
            (void)fprintf(m->to, "avocado_up{node=\"%" PRIu32 "\"} 0\n", node);
        }
    }
    metrics_nodes(m, nodes, s->nodes_n);
}

static void write_cas(const struct metrics *m, const struct survey *s)
{
    json_t *health = s->health == NULL ? json_object() : json_copy(s->health);

    /* Only a CAS with a quorum describes the cluster. */
    field_set_unsigned(health, "has_quorum", json_object_get(health, "nodes") != NULL);
    metrics_cas(m, health);
    metrics_gauge(m, "avocado_recovery_needed", s->needs_recovery,
                  "1 if most members of the CAS have lost their state.");
    if (s->health != NULL) {
        metrics_gauge(m, "avocado_emergency", !field_is(health, "emergency_until", ""),
                      "1 while the policy's emergency rules are in force.");
    }
    json_decref(health);
}

static void add_gateway(const json_t *row, size_t *rows_left, json_t *reports)
{
    json_t *report = json_object_get(row, "report");
    const size_t rows_n = json_object_size(json_object_get(report, "commands")) +
                          json_object_size(json_object_get(report, "users"));
    char labels[METRICS_LABELS_MAX];

    if (!gateway_reports_labels(row, labels)) {
        return;
    }
    if (rows_n <= *rows_left) {
        *rows_left -= rows_n;
        (void)json_object_set(reports, labels, report);
    } else {
        (void)json_object_set_new(
            reports, labels, json_pack("{s:O*}", "counters", json_object_get(report, "counters")));
    }
}

static void write_gateways(const struct metrics *m, const struct gateway_reports *gateways)
{
    size_t attested_left = ROWS_MAX, others_left = ROWS_MAX;
    json_t *reports = json_object();
    const json_t *row;
    const char *name;

    json_object_foreach(gateways->all, name, row)
    {
        add_gateway(row, json_object_get(row, "tee") != NULL ? &attested_left : &others_left,
                    reports);
    }
    metrics_gateways(m, reports);
    json_decref(reports);
}

static void write_dropped(const struct metrics *m, const struct gateway_reports *gateways)
{
    json_t *sums = json_object();
    const json_t *each;
    const char *name;

    json_object_foreach(gateways->all, name, each)
    {
        const uint64_t dropped = field_unsigned(each, "series_dropped");
        char labels[METRICS_LABELS_MAX] = "";

        if (dropped > 0 && metrics_add_label(labels, "reporter", field_text(each, "reporter"))) {
            field_set_unsigned(sums, labels, field_unsigned(sums, labels) + dropped);
        }
    }
    if (json_object_size(sums) > 0) {
        (void)fputs("# HELP avocado_exporter_series_dropped Series of a client's gateways that "
                    "exceed --client-series.\n# TYPE avocado_exporter_series_dropped gauge\n",
                    m->to);
    }
    json_object_foreach(sums, name, each)
    {
        (void)fprintf(m->to, "avocado_exporter_series_dropped{%s} %" PRIu64 "\n", name,
                      field_unsigned(sums, name));
    }
    json_decref(sums);
}

const char *cluster_metrics_problem(const struct survey *s, const struct gateway_reports *gateways)
{
    const char *why;

    if (view_is_refused(s, &why)) {
        return why;
    }
    if (gateways->has_more) {
        return "the CAS has no memory for the reports of all gateways";
    }
    return gateways->why.text[0] == '\0' ? NULL : gateways->why.text;
}

void cluster_metrics_write_ok(const struct metrics *m, bool is_ok)
{
    metrics_gauge(m, "avocado_exporter_ok", is_ok,
                  "0 if the exporter lacks figures although their source may be running.");
}

void cluster_metrics_write(const struct metrics *m, const struct survey *s,
                           const struct gateway_reports *gateways)
{
    write_nodes(m, s);
    write_cas(m, s);
    write_gateways(m, gateways);
    write_dropped(m, gateways);
    cluster_metrics_write_ok(m, cluster_metrics_problem(s, gateways) == NULL);
}
