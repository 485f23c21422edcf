// SPDX-License-Identifier: Apache-2.0
/* Turns the answer of /v1/health into metrics, for the CAS itself and for the exporter. */
#include "os/net/metrics.h"

#include "os/json_field.h"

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

void metrics_cas(const struct metrics *m, json_t *health)
{
    /* The index is the value of avocado_cas_condition. */
    static const char *const states[] = {"whole", "degraded", "no_majority", "lost"};
    const json_t *attested = json_object_get(health, "gateways");
    json_t *values = json_copy(health);

    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        if (field_is(health, "state", states[i])) {
            field_set_unsigned(values, "condition", i);
            add_cluster(health, values);
        }
    }
    (void)json_object_set(values, "voters", json_object_get(health, "cas_voters"));
    (void)json_object_set(values, "voters_live", json_object_get(health, "cas_voters_live"));
    metrics_section(m, "cas", values);
    json_decref(values);
    if (attested != NULL) {
        metrics_gauge(m, "avocado_gateways_attested", count_flags(attested, "live"),
                      "Attested gateways whose polls reach the CAS.");
    }
    metrics_protection(m, health);
    metrics_zones(m, health);
}
