// SPDX-License-Identifier: Apache-2.0
/* Turns the answer of /v1/health into metrics, for the CAS itself and for the exporter. */
#include "os/net/metrics.h"

#include "os/json_field.h"

#include <stdcountof.h>
#include <sys/param.h>

static uint64_t count_flags(const json_t *list, const char *flag)
{
    uint64_t n = 0;

    for (size_t i = 0; i < json_array_size(list); i++) {
        n += field_flag(json_array_get(list, i), flag);
    }
    return n;
}

static uint64_t count_serving(const json_t *nodes)
{
    uint64_t n = 0;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        n += field_is(json_object_get(json_array_get(nodes, i), "gateway"), "state", "serving");
    }
    return n;
}

uint64_t metrics_gateways_running(const json_t *health)
{
    const uint64_t supervised = count_serving(json_object_get(health, "nodes"));
    const uint64_t attested = count_flags(json_object_get(health, "gateways"), "live");

    return MAX(supervised, attested);
}

static void add_cluster(const json_t *health, json_t *values)
{
    const json_t *nodes = json_object_get(health, "nodes");

    field_set_unsigned(values, "members_live", count_flags(nodes, "live"));
    field_set_unsigned(values, "members_ready", count_flags(nodes, "ready"));
    field_set_unsigned(values, "gateways",
                       field_number(health, "gateway_port") == 0 ? 0 : json_array_size(nodes));
    field_set_unsigned(values, "gateways_serving", count_serving(nodes));
    field_set_unsigned(values, "emergency", !field_is(health, "emergency_until", ""));
}

/* Writes a sample of 1 for each program of the list in this state, or else a single 0. Those that
 * an emergency admits are left to its alert. */
static void print_programs(const struct metrics *m, const char *name, const json_t *list,
                           const char *state, const char *help)
{
    json_t *printed = json_object(); /* Gateways may share an address, and so their name. */
    const json_t *entry;
    size_t i;

    (void)fprintf(m->to, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
    json_array_foreach(list, i, entry)
    {
        char labels[METRICS_LABELS_MAX] = "";

        if (field_is(entry, "state", state) && !field_flag(entry, "emergency") &&
            metrics_add_label(labels, "program", field_text(entry, "name")) &&
            !field_flag(printed, labels)) {
            (void)json_object_set_new(printed, labels, json_true());
            (void)fprintf(m->to, "%s{%s} 1\n", name, labels);
        }
    }
    if (json_object_size(printed) == 0) {
        (void)fprintf(m->to, "%s 0\n", name);
    }
    json_decref(printed);
}

static void print_roster(const struct metrics *m, const json_t *health)
{
    const json_t *firmware = json_object_get(health, "firmware");

    if (firmware == NULL) {
        return;
    }
    print_programs(m, "avocado_cas_firmware_announced", firmware, "announced",
                   "1 for each program whose firmware Intel's early statements demote.");
    print_programs(m, "avocado_cas_firmware_refused", firmware, "refused",
                   "1 for each program whose firmware the policy refuses.");
    print_programs(m, "avocado_cas_program_unfit", json_object_get(health, "unfit"), "",
                   "1 for each program that is shut out, but still has access.");
}

void metrics_cas(const struct metrics *m, json_t *health)
{
    /* The index is the value of avocado_cas_condition. */
    static const char *const states[] = {"whole", "degraded", "no_majority", "lost"};
    const json_t *attested = json_object_get(health, "gateways");
    json_t *values = json_copy(health);

    for (size_t i = 0; i < countof(states); i++) {
        if (field_is(health, "state", states[i])) {
            field_set_unsigned(values, "condition", i);
            add_cluster(health, values);
            field_set_unsigned(values, "state_lost", !field_is(health, "cas_state_lost", ""));
            field_set_unsigned(values, "state_rewritten",
                               !field_is(health, "cas_state_rewritten", ""));
            field_set_unsigned(values, "claimants",
                               json_array_size(json_object_get(health, "claimants")));
        }
    }
    (void)json_object_set(values, "voters", json_object_get(health, "cas_voters"));
    (void)json_object_set(values, "voters_live", json_object_get(health, "cas_voters_live"));
    metrics_section(m, "cas", values);
    json_decref(values);
    if (attested != NULL) {
        metrics_gauge(m, "avocado_gateways_attested", count_flags(attested, "live"),
                      "Attested gateways whose polls reach the CAS.");
        metrics_gauge(m, "avocado_cas_gateways_lagging",
                      json_array_size(json_object_get(health, "gateways_lagging")),
                      "Gateways that the nodes refuse for an old access list.");
        metrics_gauge(m, "avocado_cas_gateways_silent",
                      json_array_size(json_object_get(health, "gateways_silent")),
                      "Gateways that have gone silent without being stopped.");
        metrics_gauge(m, "avocado_cas_gateways_not_logging",
                      json_array_size(json_object_get(health, "gateways_not_logging")),
                      "Gateways that report that they cannot write the access log.");
    }
    print_roster(m, health);
    metrics_protection(m, health);
    metrics_zones(m, health);
}
