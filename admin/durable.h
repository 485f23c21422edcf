// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_DURABLE_H
#define ADMIN_DURABLE_H

/* What the commands need to know of durable mode. docs/operate/recovery.md */

#include "trusted/config/cluster.h"

#include <jansson.h>

/* --in-memory, --durable and --flush-interval, which implies --durable. */
struct durable_wishes {
    bool is_off, is_on, has_interval;
    uint64_t flush_ms;
};

// clang-format off
#define DURABLE_OPTIONS(w) \
    {"in-memory", NULL, "use no disks, so that a power cut loses all data (default of 'up')", \
     OPTION_FLAG, &(w)->is_off, 0, 0, NULL}, \
    {"durable", NULL, "flush each write to encrypted logs before its reply (default of 'init')", \
     OPTION_FLAG, &(w)->is_on, 0, 0, NULL}, \
    {"flush-interval", "TIME", \
     "flush only every 100ms to 1s, so that a power cut can lose acknowledged writes", OPTION_MS, \
     &(w)->flush_ms, 0, 1000, &(w)->has_interval}
// clang-format on

/* The schedule of backups that a cluster for production has by default. */
#define DURABLE_BACKUP_EVERY "6h"
#define DURABLE_BACKUP_SCHEDULE "{every: " DURABLE_BACKUP_EVERY ", folder: backups}"

static inline bool durable_is_wanted(const struct durable_wishes *w)
{
    return w->is_on || w->has_interval;
}

/* USAGE if the options contradict each other. */
enum err durable_check(const struct durable_wishes *w, struct explain *why);
/* The wishes for a production cluster: it is durable unless they say otherwise, or it is a cache
 * that may evict every key. */
struct durable_wishes durable_by_default(struct durable_wishes w, const struct eviction *eviction);
/* Adds the lines for these wishes to a first policy on the heap. USAGE, IO */
enum err durable_add_to_policy(const struct durable_wishes *w, char **policy, struct explain *why);
/* For the upgrade from 0.8, which wrote its default interval into the policy: makes that 0. */
void durable_lift_policy(char *policy);
/* The next version of a policy, durable without an interval, and if it has no schedule of backups,
 * perhaps with the default one. It is on the heap, or NULL for lack of memory. */
char *durable_next_policy(const char *in_force, bool adds_backups);
/* USAGE if the policy.yaml of this folder says something else. */
enum err durable_check_policy(const struct durable_wishes *w, int dir, struct explain *why);

enum durable_use { DURABLE_JOURNALS, DURABLE_BACKUPS };
/* USAGE if the journals or the default backups of so much data could fill the folder's disk. */
enum err durable_check_space(int dir, const char *path, enum durable_use use, uint64_t data_bytes,
                             struct explain *why);
#define DURABLE_SMALL_DISK_OPTION(to)                                                              \
    FLAG_OPTION("allow-small-disk", to,                                                            \
                "start although the disk may fill up before the memory does")

/* Whether replicas have left disks in this folder. */
bool durable_has_disks(int dir);
/* Whether the journal of this node is there, and is not empty. */
bool durable_has_journal(int dir, uint32_t node);
/* Whether the folder has a valid policy.yaml that does not ask for durability. */
bool durable_is_off_in_policy(int dir);
/* Whether it has one that does. */
bool durable_is_on_in_policy(int dir);
/* The lines about writes that a return may have lost. */
void durable_print_losses(const json_t *health);

#endif
