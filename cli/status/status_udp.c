// SPDX-License-Identifier: Apache-2.0
#include "cli/status/status_udp.h"

#include "client/embed.h"
#include "client/profile.h"
#include "common/limits.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>

enum { SECOND_TRY_MS = 250 };

/* A worker that waits for a stalled disk answers no datagram either. But it makes no report, and
 * once it has made one, it has seen our datagrams. Returns the silent places whose workers run, or
 * about which this client may not ask. */
static uint32_t confirm_silence(struct avo_client *client, uint32_t places, uint32_t timeout_ms)
{
    uint32_t confirmed = 0;

    for (size_t place = 0; place < avo_nodes(client); place++) {
        struct node_report report;

        if ((places >> place & 1) != 0 &&
            client_udp_silent_at(client, place, &(struct udp_silence){0})) {
            node_report_ask(client, place, (int)timeout_ms, &report);
            confirmed |= (uint32_t)(report.is_up || report.is_refused) << place;
            node_report_free(&report);
        }
    }
    if (confirmed != 0) {
        client_udp_check(client, confirmed, SECOND_TRY_MS);
    }
    return confirmed;
}

static bool has_slow_disk(const struct node_report *r)
{
    return field_flag(json_object_get(r->json, "disk"), "slow");
}

/* Returns the client, or NULL. */
static struct avo_client *try_nodes(const char *path, uint32_t places, uint32_t timeout_ms,
                                    json_t *findings)
{
    const struct avo_options options = {.connect_ms = timeout_ms, .in_flight_max = 1};
    struct avo_client *client;
    struct udp_silence s;
    struct explain why;

    if (avo_open(path, &options, &client, why.text, sizeof(why.text)) != AVO_OK) {
        return NULL;
    }
    client_udp_check(client, places, timeout_ms);
    places = confirm_silence(client, places, timeout_ms);
    for (size_t place = 0; place < avo_nodes(client); place++) {
        if ((places >> place & 1) != 0 && client_udp_silent_at(client, place, &s)) {
            udp_silence_explain(&s, &why);
            (void)json_array_append_new(
                findings,
                json_pack("{s:I,s:o,s:s}", "node", (json_int_t)s.node, "address",
                          json_sprintf(strchr(s.address, ':') != NULL ? "[%s]:%u" : "%s:%u",
                                       s.address, s.first_port),
                          "text", why.text));
        }
    }
    return client;
}

bool status_udp_try(const char *path, uint32_t places, uint32_t timeout_ms, json_t *findings)
{
    struct avo_client *client = try_nodes(path, places, timeout_ms, findings);

    if (client == NULL) {
        return false;
    }
    avo_close(client);
    return true;
}

void status_udp_among(const struct node_report *from, const struct node_report *running,
                      json_t *findings)
{
    const json_t *shard, *c;
    struct explain why;
    size_t i, k;

    if (has_slow_disk(from) || has_slow_disk(running)) {
        return; /* A worker that has just waited for its disk still counts as down. */
    }
    json_array_foreach(json_object_get(from->json, "shards"), i, shard)
    {
        json_array_foreach(json_object_get(shard, "connections"), k, c)
        {
            if (running->is_up && field_unsigned(c, "node") == running->node &&
                field_flag(c, "down")) {
                explain(&why,
                        "node %" PRIu64 " gets no answer from node %" PRIu64
                        " on UDP %s, although TCP connects; let UDP pass there and back",
                        from->node, running->node, field_text(c, "address"));
                (void)json_array_append_new(
                    findings, json_pack("{s:I,s:I,s:s,s:s}", "node", (json_int_t)running->node,
                                        "from_node", (json_int_t)from->node, "address",
                                        field_text(c, "address"), "text", why.text));
                return;
            }
        }
    }
}

bool status_udp_examine(const char *path, uint32_t timeout_ms, json_t *findings)
{
    struct avo_client *client = try_nodes(path, UINT32_MAX, timeout_ms, findings);
    const uint64_t until_ms = clock_now_ms() + timeout_ms;
    struct node_report reports[CLUSTER_MAX] = {0};

    if (client == NULL) {
        return false;
    }
    for (size_t i = 0; i < avo_nodes(client) && clock_now_ms() < until_ms; i++) {
        if (client_node_at(client, i) != 0) {
            node_report_ask(client, i, (int)timeout_ms / 2, &reports[i]);
        }
    }
    for (size_t i = 0; i < CLUSTER_MAX; i++) {
        for (size_t k = 0; k < CLUSTER_MAX; k++) {
            status_udp_among(&reports[i], &reports[k], findings);
        }
        node_report_free(&reports[i]);
    }
    avo_close(client);
    return true;
}
