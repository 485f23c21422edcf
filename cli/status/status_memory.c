// SPDX-License-Identifier: Apache-2.0
#include "cli/status/status_memory.h"

#include "os/json_field.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { OVERDUE_MANY = 100000 };

/* The memory that a copy of the others' keys waits for; NULL: none does. */
static const char *copy_waits_for(const struct node_report *r)
{
    const char *why = json_string_value(json_object_get(r->json, "copy_waits_for"));

    if (why != NULL && strcmp(why, "ENCLAVE_MEMORY") == 0) {
        return "enclave";
    }
    if (field_flag(json_object_get(r->json, "disk"), "full")) {
        return NULL; /* That has its own line. */
    }
    return why != NULL && strcmp(why, "HOST_MEMORY") == 0 ? "host" : NULL;
}

void status_memory_print(const char *node, const struct node_report *r)
{
    unsigned enclave = node_report_percent(r->enclave_used, r->enclave_limit);
    unsigned host = node_report_percent(r->host_used, r->host_limit);
    const char *waits = copy_waits_for(r);

    if (r->evicts) {
        (void)printf("eviction: %s; node %s has evicted %" PRIu64 " keys\n",
                     field_text(r->json, "eviction"), node, r->evicted);
    }
    if (enclave >= NODE_REPORT_SHORT) {
        (void)printf("MEMORY: node %s uses %u %% of its enclave memory: with more keys parts of "
                     "the index lie in host memory, which is slower.\n",
                     node, enclave);
    }
    if (node_report_is_short_of_host_memory(r)) {
        (void)printf("MEMORY: node %s uses %u %% of its host memory: when it is full only deletes "
                     "and values that are no longer than the old ones are taken; delete keys.\n",
                     node, host);
    }
    if (node_report_is_held_up(r) && r->members_up < r->members) {
        (void)printf("MEMORY: node %s keeps %" PRIu64 " deleted keys for a member that is away: "
                     "start it again, or give it up with 'avocado member replace'.\n",
                     node, r->tombstones);
    }
    if (r->overdue > OVERDUE_MANY && r->overdue > r->keys / 4) {
        (void)printf("EXPIRY: at node %s about %" PRIu64 " expired keys wait for their deletion; "
                     "if that lasts, check its clock and its way to the other nodes.\n",
                     node, r->overdue);
    }
    if (waits != NULL) {
        (void)printf("NOT REPLACED YET: node %s copies from the others, and its %s memory is used "
                     "up: delete keys; it goes on by itself.\n",
                     node, waits);
    }
}

static void add(const struct node_report *r, const char *memory, uint64_t used, uint64_t limit,
                json_t *to)
{
    unsigned percent = node_report_percent(used, limit);

    if (percent >= NODE_REPORT_SHORT) {
        (void)json_array_append_new(to, json_pack("{s:I,s:s,s:i}", "node", (json_int_t)r->node,
                                                  "memory", memory, "percent", (int)percent));
    }
}

void status_memory_json(const struct node_report *r, json_t *to)
{
    const char *waits = copy_waits_for(r);

    add(r, "enclave", r->enclave_used, r->enclave_limit, to);
    if (node_report_is_short_of_host_memory(r)) {
        add(r, "host", r->host_used, r->host_limit, to);
    }
    if (waits != NULL) {
        (void)json_array_append_new(
            to, json_pack("{s:I,s:s}", "node", (json_int_t)r->node, "waits_for", waits));
    }
}
