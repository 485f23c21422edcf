// SPDX-License-Identifier: Apache-2.0
#include "admin/durable.h"

#include "os/disk_usage.h"
#include "os/json_field.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* The journals of a full store take up to this multiple of it: docs/operate/sizing.md */
enum { DISK_PER_MEMORY = 6 };
/* The default schedule keeps seven, and needs room for two more. */
constexpr unsigned BACKUPS_HELD = 9;

enum err durable_check(const struct durable_wishes *w, struct explain *why)
{
    if (w->is_off && durable_is_wanted(w)) {
        explain(why, "--in-memory contradicts --durable and --flush-interval; give one of them");
        return ERR_USAGE;
    }
    if (w->flush_ms != 0 && w->flush_ms < CAS_FLUSH_MIN_MS) {
        explain(why, "--flush-interval must be 0, or 100ms to 1s");
        return ERR_USAGE;
    }
    return OK;
}

struct durable_wishes durable_by_default(struct durable_wishes w, const struct eviction *eviction)
{
    const bool is_cache = eviction->mode == EVICTION_ALLKEYS_LRU && eviction->prefixes_n == 0;

    w.is_on = w.is_on || (!w.is_off && !is_cache);
    return w;
}

enum err durable_add_to_policy(const struct durable_wishes *w, char **policy, struct explain *why)
{
    const bool is_second = w->flush_ms == CAS_FLUSH_MAX_MS; /* See durable_lift_policy. */
    char *longer;

    TRY(durable_check(w, why));
    if (!durable_is_wanted(w)) {
        return OK;
    }
    if (asprintf(&longer, "%sdurable: yes\nflush_interval: %" PRIu64 "%s\nexpire_while_off: yes\n",
                 *policy, is_second ? 1 : w->flush_ms, is_second ? "s" : "ms") < 0) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    free(*policy);
    *policy = longer;
    return OK;
}

/* An interval that was chosen now reads "1s". On Kubernetes the default has always been 0. */
void durable_lift_policy(char *policy)
{
    static const char written[] = "\ndurable: yes\nflush_interval: 1000ms\n";
    char *at = strstr(policy, written);

    if (at != nullptr && strstr(policy, "\noperator: yes\n") == nullptr) {
        char *number = strchr(at, '1');
        const char *last_zero = number + strlen("100");

        memmove(number, last_zero, strlen(last_zero) + 1);
    }
}

/* A volume of just the needed size passes, although its file system takes a part of it. */
enum err durable_check_space(int dir, const char *path, enum durable_use use, uint64_t data_bytes,
                             struct explain *why)
{
    const struct disk_usage disk = disk_usage_of(dir);
    const uint64_t data_mib = data_bytes >> 20;
    const uint64_t needed_mib =
        data_mib * (use == DURABLE_JOURNALS ? DISK_PER_MEMORY : BACKUPS_HELD);

    if (disk.size_bytes == 0 || disk.free_bytes >> 20 >= needed_mib - needed_mib / 10) {
        return OK;
    }
    explain(why,
            "%.100s has %" PRIu64 " MiB free, but needs %" PRIu64 " MiB of disk for the %s of "
            "%" PRIu64 " MiB of values; use a larger disk, or pass --allow-small-disk if the "
            "store will stay smaller",
            path, disk.free_bytes >> 20, needed_mib,
            use == DURABLE_JOURNALS ? "journals" : "backups", data_mib);
    return ERR_USAGE;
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
