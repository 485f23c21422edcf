// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/process_record.h"

#include "common/decimal.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/*
 * The offsets of the two locks, from the highest bit to the lowest:
 *
 *   node lock      node (32 bits), pid (22), is_launcher (1), hears_only_term (1)
 *   process lock   a set bit, pid (22), start (40)
 */
enum { PID_BITS = 22, FLAG_BITS = 2, START_BITS = 40, LAUNCHER_FLAG = 2, TERM_FLAG = 1 };
enum { BOOT_ID_MAX = 40 };

const char *proc_read(pid_t pid, const char *name, char to[static PROC_FILE_MAX])
{
    char path[64];

    (void)snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    (void)slurp_into(AT_FDCWD, path, to, PROC_FILE_MAX);
    return to;
}

/* Fields are counted behind the name, which may hold spaces and parentheses. */
uint64_t proc_stat(pid_t pid, enum proc_stat_field which)
{
    char text[PROC_FILE_MAX];
    const char *p = strrchr(proc_read(pid, "stat", text), ')');

    for (int field = 2; p != NULL && field < (int)which; field++) {
        p = strchr(p + 1, ' ');
    }
    return decimal_after(p, "");
}

/* In split mode a replica's process starts as this, and becomes the daemon at once. */
static const char host_name[] = "avocado-hostd";
static const char starter_name[] = "avocado"; /* what a child is until it executes the daemon */

/* A process that keeps others from looking into it still shows its name. */
static bool is_named_daemon(pid_t pid, const char *name)
{
    char text[PROC_FILE_MAX];

    text[strcspn(proc_read(pid, "comm", text), "\n")] = '\0';
    return strncmp(text, name, strlen(name)) == 0 || strcmp(text, host_name) == 0 ||
           strcmp(text, starter_name) == 0;
}

bool proc_runs_daemon(pid_t pid, const char *name)
{
    static const char replaced[] = " (deleted)";
    char path[64], target[PROC_FILE_MAX];
    const char *base;
    ssize_t n;

    (void)snprintf(path, sizeof(path), "/proc/%d/exe", (int)pid);
    n = readlink(path, target, sizeof(target) - 1);
    if (n < 0 && errno == EACCES) {
        return is_named_daemon(pid, name);
    }
    if (n <= 0) {
        return false;
    }
    target[n] = '\0';
    if ((size_t)n > strlen(replaced) && strcmp(target + n - strlen(replaced), replaced) == 0) {
        target[(size_t)n - strlen(replaced)] = '\0';
    }
    base = strrchr(target, '/');
    return base != NULL && (strcmp(base + 1, name) == 0 || strcmp(base + 1, host_name) == 0 ||
                            strcmp(base + 1, starter_name) == 0);
}

bool proc_working_directory(pid_t pid, struct stat *ret)
{
    char path[64];

    (void)snprintf(path, sizeof(path), "/proc/%d/cwd", (int)pid);
    return stat(path, ret) == 0;
}

/* ---- the pid file ---- */

static const char *boot_id(char to[static BOOT_ID_MAX])
{
    (void)slurp_into(AT_FDCWD, "/proc/sys/kernel/random/boot_id", to, BOOT_ID_MAX);
    to[strcspn(to, "\n")] = '\0';
    return to;
}

static bool is_of_this_boot(const char *text)
{
    char boot[BOOT_ID_MAX];
    const size_t n = strlen(boot_id(boot));

    return strcspn(text, "\n") == n && memcmp(text, boot, n) == 0;
}

bool process_record_read(int dir, const char *path, struct process_record *ret)
{
    char text[PROC_FILE_MAX];
    const char *rest;
    uint64_t pid = 0;

    *ret = (struct process_record){0};
    if (slurp_into(dir, path, text, sizeof(text)) < 0) {
        return false;
    }
    rest = decimal_prefix(text, INT32_MAX, &pid);
    if (rest == NULL || *rest != ' ') {
        return true;
    }
    rest = decimal_prefix(rest + 1, UINT64_MAX, &ret->start);
    if (rest != NULL && *rest == ' ' && is_of_this_boot(rest + 1)) {
        ret->pid = (pid_t)pid;
        ret->is_launcher = strstr(rest, "launcher") != NULL;
        ret->hears_only_term = strstr(rest, "term") != NULL;
        ret->has_locks = strstr(rest, "locks") != NULL;
    }
    return true;
}

bool process_record_write(int dir, const char *path, const struct process_record *r)
{
    char text[128], boot[BOOT_ID_MAX];
    const int n = snprintf(text, sizeof(text), "%d %" PRIu64 " %s\n%s%s%s", (int)r->pid, r->start,
                           boot_id(boot), r->is_launcher ? " launcher\n" : "",
                           r->hears_only_term ? " term\n" : "", r->has_locks ? " locks\n" : "");

    return replace_file(dir, path, 0600, text, (size_t)n);
}

/* ---- the locks ---- */

static uint64_t low_bits(uint64_t value, unsigned n)
{
    return value & ((UINT64_C(1) << n) - 1);
}

static uint64_t node_offset(uint64_t node)
{
    return node << (PID_BITS + FLAG_BITS);
}

static uint64_t process_offset(const struct process_record *r)
{
    return UINT64_C(1) << (PID_BITS + START_BITS) |
           low_bits((uint64_t)r->pid, PID_BITS) << START_BITS | low_bits(r->start, START_BITS);
}

/* The caller's descriptor may be one for paths only, which cannot ask for locks. */
static int open_folder(int dir)
{
    return openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Locks of this kind last until their own descriptor is closed, whatever else the process opens. */
static bool take_lock(int fd, uint64_t offset)
{
    struct flock lock = {.l_type = F_RDLCK, .l_start = (off_t)offset, .l_len = 1};

    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

/* Finds any one of the locks from `from` up to, but not including, `to`. */
static bool find_lock(int dir, uint64_t from, uint64_t to, uint64_t *ret_offset)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = (off_t)from, .l_len = (off_t)(to - from)};
    const int fd = from < to ? open_folder(dir) : -1;
    bool is_found;

    if (fd < 0) {
        return false;
    }
    is_found = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_len == 1;
    (void)close(fd);
    *ret_offset = (uint64_t)lock.l_start;
    return is_found;
}

static bool find_lowest_lock(int dir, uint64_t from, uint64_t to, uint64_t *ret_offset)
{
    bool is_found = false;

    for (uint64_t offset = 0; find_lock(dir, from, to, &offset); to = offset) {
        *ret_offset = offset;
        is_found = true;
    }
    return is_found;
}

int process_record_lock(int dir, struct process_record *r)
{
    const uint64_t flags =
        (r->is_launcher ? LAUNCHER_FLAG : 0U) | (r->hears_only_term ? TERM_FLAG : 0U);
    const int fd = open_folder(dir);

    r->pid = getpid();
    r->start = proc_stat(r->pid, PROC_START);
    r->has_locks = fd >= 0 && take_lock(fd, process_offset(r)) &&
                   take_lock(fd, node_offset(r->node) | (uint64_t)r->pid << FLAG_BITS | flags);
    if (fd >= 0 && !r->has_locks) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

bool process_record_is_locked(int dir, const struct process_record *r)
{
    return find_lock(dir, process_offset(r), process_offset(r) + 1, &(uint64_t){0});
}

bool process_record_any_lock(int dir)
{
    return find_lock(dir, 0, node_offset((uint64_t)UINT32_MAX + 1), &(uint64_t){0});
}

/* A node lock alone proves nothing: a child may have inherited it, or its pid may be one of another
 * namespace. The process lock has the start time, too. */
bool process_record_discover(int dir, const struct process_search *s, struct process_record *ret)
{
    const uint64_t end = node_offset((uint64_t)s->last_node + 1);
    uint64_t offset = 0;

    for (uint64_t from = node_offset(s->first_node); find_lowest_lock(dir, from, end, &offset);
         from = offset + 1) {
        struct process_record r = {.node = (uint32_t)(offset >> (PID_BITS + FLAG_BITS)),
                                   .pid = (pid_t)low_bits(offset >> FLAG_BITS, PID_BITS),
                                   .is_launcher = (offset & LAUNCHER_FLAG) != 0,
                                   .hears_only_term = (offset & TERM_FLAG) != 0,
                                   .has_locks = true};

        r.start = proc_stat(r.pid, PROC_START);
        if (r.pid != s->except && process_record_is_locked(dir, &r)) {
            *ret = r;
            return true;
        }
    }
    return false;
}
