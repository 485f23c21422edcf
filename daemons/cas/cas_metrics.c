// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_metrics.h"

#include "os/json_field.h"
#include "os/net/metrics_latency.h"

void cas_traffic_add(struct cas_traffic *t, unsigned status, uint64_t took_ns)
{
    t->refused += status >= 400 && status < 500;
    t->failed += status >= 500;
    latency_add(&t->requests, took_ns / 1000);
}

void cas_metrics(const struct metrics *m, const struct cas_traffic *t, json_t *health)
{
    field_set_unsigned(health, "requests_refused", t->refused);
    field_set_unsigned(health, "requests_failed", t->failed);
    (void)json_object_set_new(
        health, "request",
        metrics_latency_json(t->requests.buckets, LATENCY_BUCKETS, t->requests.sum_us));
    metrics_cas(m, health);
    json_decref(health);
}
