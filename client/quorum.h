// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_QUORUM_H
#define CLIENT_QUORUM_H

/* What a gateway's client knows about the majorities of its cluster (GW-57). */

#include "client/avocado.h"

#include <stdbool.h>

/* Each group has a bit in these sets. Before the first connection there is one group. */
struct quorum_view {
    uint64_t groups;
    uint64_t unreached; /* No majority answers this client. */
    uint64_t silent;    /* Nor does one answer any voter that this client reaches. */
    uint64_t ended;     /* A majority's processes have ended, and are not known to have disks. */
    bool reaches_no_node;
};

struct quorum_view client_quorum_view(const struct avo_client *c);
/* Finds out whether these unreached groups are silent. A later view has the answers. */
void client_probe_groups(struct avo_client *c, uint64_t groups);
/* Ends the operations of these groups as if their deadlines had come. */
void client_expire_groups(struct avo_client *c, uint64_t groups);
/* Operations and transactions that have begun keep their timeout. */
void client_set_timeout(struct avo_client *c, uint32_t timeout_ms);

#endif
