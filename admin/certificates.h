// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_CERTIFICATES_H
#define ADMIN_CERTIFICATES_H

/* When the certificates of a cluster end, as `avocado status` shows it: that of who asks, which
 * somebody has to renew, and those of the nodes, which they renew at half of their lives. */

#include "admin/node_report.h"
#include "trusted/control/identity.h"

struct certificates {
    struct identity_dates own; /* zeros: not known */
    uint64_t nodes_until_s;    /* the first to end; 0: not known */
    char late[64];             /* nodes whose renewal is overdue, with commas between */
};

/* Less of its life is left than a renewal should wait for: a quarter, 30 days at most. */
bool certificate_ends_soon(const struct identity_dates *d, uint64_t now_s);

/* Of the client in this client.yaml. */
void certificates_own(struct certificates *c, const char *yaml);
void certificates_add(struct certificates *c, const struct node_report *r, uint64_t now_s);
void certificates_print(const struct certificates *c, uint64_t now_s);
/* Adds "certificate_until" and "certificates_end_soon". */
void certificates_json(const struct certificates *c, uint64_t now_s, json_t *to);

#endif
