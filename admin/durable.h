// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_DURABLE_H
#define ADMIN_DURABLE_H

/* What the commands need to know of durable mode. docs/operate/recovery.md */

#include "trusted/config/cluster.h"

#include <jansson.h>

/* --durable and --flush-interval; the second implies the first. */
struct durable_wishes {
    bool is_on, has_interval;
    uint64_t flush_ms;
};

#define DURABLE_OPTIONS(w)                                                                         \
    {"durable",   NULL,        "write encrypted logs to disk, to survive a power cut",             \
     OPTION_FLAG, &(w)->is_on, 0,                                                                  \
     0,           NULL},                                                                           \
    {                                                                                              \
        "flush-interval", "TIME",                                                                  \
            "how often to flush: 100ms to 1s (default), or 0 for every response", OPTION_MS,       \
            &(w)->flush_ms, 0, 1000, &(w)->has_interval                                            \
    }

/* Adds the lines for these wishes to a first policy on the heap. USAGE, IO */
enum err durable_add_to_policy(const struct durable_wishes *w, char **policy, struct explain *why);
/* USAGE if the policy.yaml of this folder says something else. */
enum err durable_check_policy(const struct durable_wishes *w, int dir, struct explain *why);

/* Whether replicas have left disks in this folder. */
bool durable_has_disks(int dir);
/* Whether the journal of this node is there, and is not empty. */
bool durable_has_journal(int dir, uint32_t node);
/* Whether the folder has a valid policy.yaml that does not ask for durability. */
bool durable_is_off_in_policy(int dir);
/* The lines about writes that a return may have lost. */
void durable_print_losses(const json_t *health);

#endif
