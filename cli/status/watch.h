// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_WATCH_H
#define CLI_STATUS_WATCH_H

/*
 * The live state of a cluster, for `avocado top` and `avocado console`. Each look asks all nodes
 * and the CAS, and takes rates from the difference to the look before.
 *
 *   watch.c         asks
 *   watch_view.c    makes the JSON that both commands show; avocado-top(1) describes it
 *   watch_alarms.c  finds what needs attention
 */

#include "admin/cli.h"
#include "admin/node_report.h"
#include "client/profile.h"

struct watch_node {
    uint32_t node;
    char address[HOST_MAX_LEN + 16];
    struct node_report report;
    uint64_t at_ms;
};

struct watch_look {
    size_t nodes_n;
    struct watch_node nodes[CLUSTER_MAX];
};

struct watch {
    const char *dir;
    uint64_t interval_ms;
    bool with_keys;

    char path[PATH_MAX]; /* of client.yaml */
    struct profile profile;
    struct avo_client *client; /* NULL while no node has answered */
    struct watch_look now, before;
    json_t *health; /* of the CAS; NULL: not known */
};

/* --dir, --interval, --keys */
enum { WATCH_OPTIONS = 3 };
void watch_options(struct watch *w, struct option_spec to[static WATCH_OPTIONS]);
/* Takes a first look. Returns an exit code, after cli_fail unless it is CLI_OK. A cluster that does
 * not answer is no failure. watch_close in any case. */
int watch_open(const struct cli *c, struct watch *w);
void watch_look(struct watch *w);
void watch_close(struct watch *w);

/* NULL if the node was no member then. */
const struct watch_node *watch_find(const struct watch_look *look, uint32_t node);
/* The same process in the look before; NULL if it did not answer both times. */
const struct watch_node *watch_before(const struct watch *w, const struct watch_node *n);

json_t *watch_view(const struct watch *w);
/* The sum of a counter over all shards. */
double watch_counter(const struct watch_node *n, const char *section, const char *name);
json_t *watch_alarms(const struct watch *w);

#endif
