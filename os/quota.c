// SPDX-License-Identifier: Apache-2.0
#include "os/quota.h"

#include "common/decimal.h"
#include "os/slurp_into.h"

#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TEXT_MAX = 8192 };

/* Version 1 says "no limit" with the greatest number of pages. */
static const uint64_t NO_LIMIT = UINT64_C(1) << 60;

static bool read_text(int root, const char *path, char to[static TEXT_MAX])
{
    return slurp_into(root, path, to, TEXT_MAX) >= 0;
}

/* The number behind `name` at the beginning of a line; 0: none. */
static uint64_t field(const char *text, const char *name)
{
    size_t n = strlen(name);

    for (const char *p = text; p != NULL; p = strchr(p, '\n')) {
        p += *p == '\n';
        if (strncmp(p, name, n) == 0) {
            return decimal_after(p, name);
        }
    }
    return 0;
}

/* ---- one group ---- */

/* Where the files of a controller are, and what they are called. */
struct files {
    const char *limit, *used, *idle; /* memory; `idle`: a line of memory.stat */
    const char *cpu, *cpu_period;    /* NULL: in `cpu`, too */
};

static const struct files v1 = {"memory.limit_in_bytes", "memory.usage_in_bytes",
                                "total_inactive_file ", "cpu.cfs_quota_us", "cpu.cfs_period_us"};
static const struct files v2 = {"memory.max", "memory.current", "inactive_file ", "cpu.max", NULL};

/* A number in a file of the group. False: no such file, or it says "max" or -1. */
static bool read_number(int root, const char *group, const char *name, uint64_t *ret)
{
    char path[PATH_MAX + 64], text[TEXT_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", group, name);
    return read_text(root, path, text) && decimal_prefix(text, UINT64_MAX, ret) != NULL;
}

static void look_at_memory(int root, const char *group, const struct files *f, struct quota *q)
{
    char path[PATH_MAX + 64], text[TEXT_MAX];
    uint64_t limit, used = 0, idle = 0, free;

    if (!read_number(root, group, f->limit, &limit) || limit >= NO_LIMIT) {
        return;
    }
    (void)read_number(root, group, f->used, &used);
    (void)snprintf(path, sizeof(path), "%s/memory.stat", group);
    if (read_text(root, path, text)) {
        idle = field(text, f->idle); /* files that the kernel drops when memory is wanted */
    }
    used = used > idle ? used - idle : 0;
    free = limit > used ? limit - used : 0;
    if (limit < q->memory) {
        q->memory = limit;
        q->is_limited = true;
    }
    q->memory_free = free < q->memory_free ? free : q->memory_free;
}

static void look_at_cpu(int root, const char *group, const struct files *f, struct quota *q)
{
    char path[PATH_MAX + 64], text[TEXT_MAX];
    uint64_t quota, period = 0, milli;

    if (!read_number(root, group, f->cpu, &quota)) {
        return;
    }
    if (f->cpu_period != NULL) {
        (void)read_number(root, group, f->cpu_period, &period);
    } else {
        (void)snprintf(path, sizeof(path), "%s/%s", group, f->cpu);
        if (read_text(root, path, text) && strchr(text, ' ') != NULL) {
            period = decimal_after(text, " ");
        }
    }
    milli = period == 0 ? 0 : quota * 1000 / period;
    if (milli != 0 && milli < UINT32_MAX && (q->cpu_milli == 0 || milli < q->cpu_milli)) {
        q->cpu_milli = (uint32_t)milli;
    }
}

/* ---- all of them ---- */

/* From the group at `path` up to the root. In a container the path may be the host's, and where it
 * is mounted is the container's own group: then the first steps find nothing. */
static void climb(int root, const char *mount, const char *path, const struct files *f,
                  struct quota *q)
{
    char group[PATH_MAX];
    size_t top = strlen(mount);
    char *slash;

    if (snprintf(group, sizeof(group), "%s%s", mount, path) >= (int)sizeof(group)) {
        return;
    }
    do {
        if (q->memory != 0) { /* Otherwise the caller asks only for processors. */
            look_at_memory(root, group, f, q);
        }
        look_at_cpu(root, group, f, q);
        slash = strrchr(group + top, '/');
        if (slash != NULL) {
            *slash = '\0';
        }
    } while (slash != NULL);
}

/* "4:memory:/path": which controllers, and where. */
static void look_at_line(int root, char *line, struct quota *q)
{
    char *names = strchr(line, ':'), *path = names == NULL ? NULL : strchr(names + 1, ':');
    char mount[64];

    if (path == NULL) {
        return;
    }
    *path++ = '\0';
    names++;
    if (names[0] == '\0') {
        climb(root, "sys/fs/cgroup", path, &v2, q);
        climb(root, "sys/fs/cgroup/unified", path, &v2, q);
    } else if (strcmp(names, "memory") == 0 || strncmp(names, "cpu", 3) == 0) {
        (void)snprintf(mount, sizeof(mount), "sys/fs/cgroup/%.40s", names);
        climb(root, mount, path, &v1, q);
    }
}

static void look_at_groups(int root, struct quota *q)
{
    char text[TEXT_MAX], *rest = text, *line;

    if (read_text(root, "proc/self/cgroup", text)) {
        while ((line = strsep(&rest, "\n")) != NULL) {
            look_at_line(root, line, q);
        }
    }
}

void quota_read(int root, struct quota *ret)
{
    char text[TEXT_MAX];

    *ret = (struct quota){.memory = UINT64_MAX, .memory_free = UINT64_MAX};
    if (read_text(root, "proc/meminfo", text) && field(text, "MemTotal:") != 0) {
        ret->memory = field(text, "MemTotal:") << 10;
        ret->memory_free = field(text, "MemAvailable:") << 10;
    }
    look_at_groups(root, ret);
    if (ret->memory == UINT64_MAX) {
        ret->memory = ret->memory_free = 0;
    }
}

void quota_of_process(struct quota *ret)
{
    int root = open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    *ret = (struct quota){0};
    if (root >= 0) {
        quota_read(root, ret);
        (void)close(root);
    }
}

bool quota_can_throttle(void)
{
    const int root = open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct quota q = {0};

    if (root >= 0) {
        look_at_groups(root, &q);
        (void)close(root);
    }
    /* Other processes of the group may run on any processor, so this one's affinity is ignored. */
    return q.cpu_milli != 0 && q.cpu_milli / 1000 < sysconf(_SC_NPROCESSORS_ONLN);
}

uint32_t quota_usable_cores(void)
{
    const char *given = secure_getenv("AVOCADO_CORES");
    uint32_t cores = 1;
    cpu_set_t allowed;
    uint64_t number;
    struct quota q;

    if (given != NULL && decimal_parse(given, UINT16_MAX, &number) && number > 0) {
        return (uint32_t)number;
    }
    if (sched_getaffinity(0, sizeof(allowed), &allowed) == 0) {
        cores = (uint32_t)CPU_COUNT(&allowed);
    }
    quota_of_process(&q);
    if (q.cpu_milli != 0 && q.cpu_milli / 1000 < cores) {
        cores = q.cpu_milli / 1000;
    }
    return cores == 0 ? 1 : cores;
}
