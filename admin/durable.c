// SPDX-License-Identifier: Apache-2.0
#include "admin/durable.h"

#include "os/json_field.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

enum err durable_add_to_policy(const struct durable_wishes *w, char **policy, struct explain *why)
{
    uint64_t ms = w->has_interval ? w->flush_ms : CAS_FLUSH_MAX_MS;
    char *longer;

    if (!w->is_on && !w->has_interval) {
        return OK;
    }
    if (ms != 0 && ms < CAS_FLUSH_MIN_MS) {
        explain(why, "--flush-interval must be 0, or 100ms to 1s");
        return ERR_USAGE;
    }
    if (asprintf(&longer, "%sdurable: yes\nflush_interval: %" PRIu64 "ms\nexpire_while_off: yes\n",
                 *policy, ms) < 0) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    free(*policy);
    *policy = longer;
    return OK;
}

bool durable_has_disks(int dir)
{
    char pattern[64];
    glob_t found = {0};
    bool has;

    (void)snprintf(pattern, sizeof(pattern), "/proc/self/fd/%d/disk/node-*/shard-*", dir);
    has = glob(pattern, GLOB_NOSORT, NULL, &found) == 0;
    globfree(&found);
    return has;
}

bool durable_has_journal(int dir, uint32_t node)
{
    uint64_t bytes = 0;

    for (const char *half = "ab"; *half != '\0'; half++) {
        char path[64];
        struct stat st;

        (void)snprintf(path, sizeof(path), "disk/node-%" PRIu32 "/shard-0.%c", node, *half);
        bytes += fstatat(dir, path, &st, 0) == 0 ? (uint64_t)st.st_size : 0;
    }
    return bytes > 0;
}

void durable_print_losses(const json_t *health)
{
    if (field_number(health, "old_disk_node") != 0) {
        (void)printf(
            "DATA LOST: node %lld returned from an old disk, so acknowledged writes may be "
            "missing. A kept journal may have them, and 'avocado check' finds broken objects: see "
            "docs/operate/recovery.md\n",
            (long long)field_number(health, "old_disk_node"));
    }
    if (field_number(health, "unflushed_generation") != 0) {
        (void)printf(
            "A power cut or crash may have taken puts and deletes of the last flush interval; "
            "generation %lld began after it ('avocado journal dismiss' clears this)\n",
            (long long)field_number(health, "unflushed_generation"));
    }
}
