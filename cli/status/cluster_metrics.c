// SPDX-License-Identifier: Apache-2.0
#include "cli/status/cluster_metrics.h"

#include "cli/status/view.h"
#include "os/json_field.h"

#include <inttypes.h>

/* Any client can report as a gateway, so the rows of all commands and users together are limited.
 */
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

/* The CAS vouches for `reporter`, so no client can replace the series of another. Gateways behind a
 * load balancer may have the same name and reporter, and differ only in `process`. */
static void add_gateway(const json_t *row, size_t *rows_left, json_t *reports)
{
    json_t *report = json_object_get(row, "report");
    const size_t rows_n = json_object_size(json_object_get(report, "commands")) +
                          json_object_size(json_object_get(report, "users"));
    char labels[METRICS_LABELS_MAX] = "";

    if (!metrics_add_label(labels, "gateway", field_text(report, "name")) ||
        !metrics_add_label(labels, "reporter", field_text(row, "reporter")) ||
        !metrics_add_label(labels, "process", field_text(row, "id"))) {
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
    cluster_metrics_write_ok(m, cluster_metrics_problem(s, gateways) == NULL);
}
