// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/activity.h"

#include "os/clock.h"
#include "os/slurp.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* Timers and the polls of the CAS take less than this share of a core. */
enum { BUSY_PERCENT = 2 };

static uint64_t cpu_ms_of(pid_t pid)
{
    clockid_t id;

    return clock_getcpuclockid(pid, &id) == 0 ? clock_read_ns(id) / 1000000 : 0;
}

static bool has_active_thread(pid_t pid)
{
    char path[NAME_MAX + 8], stat[128];
    const struct dirent *thread;
    bool found = false;
    DIR *threads;

    (void)snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
    threads = opendir(path);
    if (threads == NULL) {
        return false;
    }
    while (!found && (thread = readdir(threads)) != NULL) {
        const char *state;

        (void)snprintf(path, sizeof(path), "%s/stat", thread->d_name);
        (void)slurp_into(dirfd(threads), path, stat, sizeof(stat));
        state = strrchr(stat, ')'); /* The state follows the name, which is in parentheses. */
        found = state != NULL && (strncmp(state, ") R", 3) == 0 || strncmp(state, ") D", 3) == 0);
    }
    (void)closedir(threads);
    return found;
}

bool activity_is_busy(struct activity *last, pid_t pid)
{
    const struct activity now = {clock_now_ms(), cpu_ms_of(pid)};
    const bool has_worked =
        now.cpu_ms > last->cpu_ms + (now.at_ms - last->at_ms) * BUSY_PERCENT / 100;

    *last = now;
    return has_worked || has_active_thread(pid);
}
