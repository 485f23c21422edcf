// SPDX-License-Identifier: Apache-2.0
#include "cli/grow_report.h"

#include "admin/supervisor/room.h"

#include <inttypes.h>
#include <string.h>

void grow_print_workers(const struct growth *g)
{
    const struct limits *w = &g->wanted;
    char size[ROOM_SIZE];

    cli_print("Each node gets %" PRIu64 " workers instead of %" PRIu64
              ". Their number cannot be lowered again.\n",
              w->workers, g->now.workers);
    if (w->enclave_memory != g->now.enclave_memory) {
        cli_print("Its enclave memory rises to %s.\n", room_size(w->enclave_memory, size));
    }
    if (g->has_hash_tags || (g->wants_hash_tags && !g->forecast.has_workers)) {
        cli_print(
            "The keys of one {hash tag} or collection must fit into one worker, which can use "
            "about %s.\n",
            room_size(w->host_memory / w->workers * 2, size));
    }
}

int grow_report(const struct growth *g)
{
    const struct limits *w = &g->wanted;
    const struct roll *r = &g->roll;
    char host[ROOM_SIZE], enclave[ROOM_SIZE];

    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:I,s:I,s:I,s:I,s:I,s:i,s:b}", "status", "OK", "host_memory",
                                 (json_int_t)w->host_memory, "enclave_memory",
                                 (json_int_t)w->enclave_memory, "value_max",
                                 (json_int_t)w->value_max, "groups", (json_int_t)w->groups,
                                 "workers", (json_int_t)w->workers, "restarted", r->restarted,
                                 "hash_tags", g->forecast.uses_hash_tags));
        return CLI_OK;
    }
    if (r->restarted == 0 && memcmp(w, &g->now, sizeof(*w)) == 0) {
        cli_print("nothing had to change\n");
    }
    cli_print("each of %u nodes has %s for values and %s of enclave memory\n"
              "a value may have %" PRIu64 " bytes, and the keys are in %" PRIu64 " group%s\n",
              g->nodes, room_size(w->host_memory, host), room_size(w->enclave_memory, enclave),
              w->value_max, w->groups, w->groups == 1 ? "" : "s");
    if (w->workers > 1) {
        cli_print("each node runs %" PRIu64 " workers\n", w->workers);
    }
    if (w->host_memory > room_host_max(g->shards, w->enclave_memory)) {
        cli_print(
            "a node's workers can use only %s of that for values: see docs/operate/sizing.md\n",
            room_size(room_host_max(g->shards, w->enclave_memory), host));
    }
    if (w->groups == 1 && g->nodes > g->factor) {
        cli_print("with one group only %u nodes serve, and the others stand by: see --groups\n",
                  g->factor);
    }
    return CLI_OK;
}
