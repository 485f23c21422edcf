// SPDX-License-Identifier: Apache-2.0
/* Lists all processes of a folder, whatever its configuration says. */
#include "admin/supervisor/node_process.h"
#include "admin/supervisor/process_record.h"
#include "common/decimal.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>

static bool is_listed(const uint32_t *nodes, unsigned n, uint32_t node)
{
    for (unsigned i = 0; i < n; i++) {
        if (nodes[i] == node) {
            return true;
        }
    }
    return false;
}

/* Goes by records and locks, because former members may still run. */
unsigned node_process_list_replicas(int dir, uint32_t ret[static NODE_REPLICAS_MAX])
{
    struct process_search search = {.first_node = 1, .last_node = NODE_OLD_GATEWAY - 1};
    struct dirent **names = NULL;
    struct process_record r;
    unsigned n = 0;

    for (int i = scandirat(dir, "run", &names, NULL, NULL); i-- > 0; free(names[i])) {
        const char *name = names[i]->d_name;
        uint32_t node = (uint32_t)decimal_after(name, "node-");

        if (node != 0 && fnmatch("node-*.pid", name, 0) == 0 && n < NODE_REPLICAS_MAX) {
            ret[n++] = node;
        }
    }
    free(names);
    while (n < NODE_REPLICAS_MAX && process_record_discover(dir, &search, &r)) {
        if (!is_listed(ret, n, r.node)) {
            ret[n++] = r.node;
        }
        search.first_node = r.node + 1;
    }
    return n;
}

struct node_census node_process_census(int dir)
{
    const uint32_t others[] = {NODE_SUPERVISOR, NODE_CAS,     NODE_LAS,
                               NODE_BACKUP,     NODE_GATEWAY, NODE_OLD_GATEWAY};
    uint32_t nodes[NODE_REPLICAS_MAX + countof(others)];
    unsigned n = node_process_list_replicas(dir, nodes);
    struct node_census census = {0};

    for (size_t i = 0; i < countof(others); i++) {
        nodes[n++] = others[i];
    }
    for (unsigned i = 0; i < n; i++) {
        const struct node_process p = node_process_peek(dir, nodes[i]);

        census.here += p.state == NODE_ALIVE;
        census.elsewhere += p.is_elsewhere;
    }
    return census;
}
