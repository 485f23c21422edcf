// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_PREFIX_CHECK_H
#define CLIENT_PREFIX_CHECK_H

/* CHK-13: a pass asks a majority of each part which keys of some prefixes have changed since the
 * last pass. It is for the gateway, and is not exported. */

#include "client/avocado.h"
#include "trusted/wire/prefix_wire.h"

enum { PREFIX_MEMBERS_MAX = NODES_MAX / 2 + 1 };

/* What one member of the majority of a key's part stores there. */
struct shown_key {
    struct bytes key;
    struct look_item item;
    unsigned member, members_n;
};

/* The caller keeps this from pass to pass, for one client. It begins as zeros. */
struct prefix_check {
    struct bytes prefixes; /* as in struct prefix_request */
    /* What was shown so far is void, and the pass goes on to show all keys that the members have.
     * After a loss of data, a version may even stand for another value than before. */
    void (*restarts)(struct prefix_check *check, bool may_have_lost_data);
    /* False: the pass ends with AVO_NO_MEMORY. */
    bool (*shows)(struct prefix_check *check, const struct shown_key *shown);

    /* The rest belongs to the passes. */
    bool is_listed;
    uint32_t parts_n;
    uint32_t voters[GROUPS_MAX], members[GROUPS_MAX]; /* places of nodes */
    uint64_t sessions[CLUSTER_MAX];                   /* by core_sessions_mark */
    uint64_t cursors[PARTS_MAX][PREFIX_MEMBERS_MAX];
};

struct prefix_pass;

enum avo_status prefix_pass_open(struct avo_client *c, struct prefix_check *check,
                                 struct prefix_pass **ret);
/* Never waits. AVO_BUSY: call it again soon. AVO_OK: each member has shown all keys that had
 * changed when the pass was opened. After a failure, the next pass shows what this one has not.
 * AVO_USAGE: the level is below 8. */
enum avo_status prefix_pass_step(struct prefix_pass *pass);
void prefix_pass_close(struct prefix_pass *pass); /* NULL is allowed. */

#endif
