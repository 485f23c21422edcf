// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_NODE_LINK_H
#define ADMIN_NODE_LINK_H

/* The owner's control connection with one member. Only node_link_ask blocks. */

#include "admin/node_report.h"
#include "trusted/config/cluster.h"
#include "trusted/control/dialer.h"

struct node_link {
    int fd; /* -1: none */
    struct dialer *dialer;
    bool is_asking; /* a report is on its way */
    uint8_t out[4096];
    size_t out_n, out_at;
};

/* These return false when the connection has failed, and is to be closed. */
bool node_link_open(struct node_link *l, const struct identity *owner,
                    const struct cluster_member *m);
bool node_link_receive(struct node_link *l);
bool node_link_send(struct node_link *l);
void node_link_close(struct node_link *l);
/* What poll has to wait for. */
short node_link_events(const struct node_link *l);

/* Asks for a report, unless one is on its way or the handshake is not over. True: it did. */
bool node_link_request(struct node_link *l);
/* True, once: the report has come, and replaces *ret. */
bool node_link_take(struct node_link *l, struct node_report *ret);

/* All of this in one call. Without an answer, is_up is false. node_report_free */
struct node_report node_link_ask(const struct identity *owner, const struct cluster_member *m,
                                 int timeout_ms);

#endif
