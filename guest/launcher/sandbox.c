// SPDX-License-Identifier: Apache-2.0
/*
 * The sandbox of a role: its own user, the read-only image, the folders of roles.c, no devices, no
 * processes of other users, and none of the system calls that only an attacker would need.
 */
#include "guest/launcher/sandbox.h"

#include "guest/launcher/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { EXIT_UNAVAILABLE = 3, RESTRICTED = MS_NOSUID | MS_NODEV | MS_NOEXEC };

static const char *const common_files[] = {"/dev/null", "/dev/urandom", "/run/resolv.conf"};
enum { COMMON_FILES_N = countof(common_files) };

static void require(bool is_done, const char *what)
{
    if (!is_done) {
        (void)fprintf(stderr, "cannot set up the sandbox: %s: %s\n", what, strerror(errno));
        _exit(EXIT_UNAVAILABLE);
    }
}

/* ---- files ---- */

static int open_in_proc(pid_t pid, const char *name, int flags)
{
    char path[64];
    int fd;

    (void)snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    fd = open(path, flags | O_CLOEXEC);
    require(fd >= 0, path);
    return fd;
}

/* Returns a user namespace that maps the supervisor to the role. In a mount with this mapping,
 * each of the two owns the files that the other one writes. */
static int make_id_mapping(const struct role *role)
{
    static const char *const maps[] = {"uid_map", "gid_map"};
    pid_t child;
    int mapping;

    (void)signal(SIGCHLD, SIG_DFL); /* The child keeps its number until we have waited for it. */
    child = (pid_t)syscall(SYS_clone, CLONE_NEWUSER | SIGCHLD, NULL, NULL, NULL, NULL);
    require(child >= 0, "a user namespace");
    if (child == 0) {
        (void)pause();
        _exit(0);
    }
    for (size_t i = 0; i < countof(maps); i++) {
        const int fd = open_in_proc(child, maps[i], O_WRONLY);

        require(dprintf(fd, "%d %u 1\n", SUPERVISOR_UID, (unsigned)role->uid) > 0, maps[i]);
        (void)close(fd);
    }
    mapping = open_in_proc(child, "ns/user", O_RDONLY);
    require(kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child, "a user namespace");
    return mapping;
}

/* Returns a detached mount of the path, or -1 if there is no such file. Links are refused, because
 * the supervisor could point one at the agent of another role. */
static int clone_mount(const char *path)
{
    const struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};
    const int fd = (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof(how));
    int tree;

    if (fd < 0) {
        require(errno == ENOENT, path);
        return -1;
    }
    tree = open_tree(fd, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    require(tree >= 0, path);
    (void)close(fd);
    return tree;
}

static int clone_share(const struct role_share *share, int mapping)
{
    struct mount_attr attributes = {.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV |
                                                MOUNT_ATTR_NOEXEC | MOUNT_ATTR_NOSYMFOLLOW};
    const bool is_supervisors = share->outside == NULL;
    const char *path = is_supervisors ? share->inside : share->outside;
    const int tree = clone_mount(path);

    if (tree < 0) {
        require(is_supervisors, path);
        return -1;
    }
    if (is_supervisors) {
        attributes.attr_set |= MOUNT_ATTR_IDMAP;
        attributes.userns_fd = (unsigned)mapping;
    }
    require(mount_setattr(tree, "", AT_EMPTY_PATH, &attributes, sizeof(attributes)) == 0, path);
    return tree;
}

static void make_folders(const char *path)
{
    char part[PATH_MAX];

    for (size_t n = 1; n <= strlen(path); n++) {
        if (path[n] == '/' || path[n] == '\0') {
            (void)snprintf(part, sizeof(part), "%.*s", (int)n, path);
            require(mkdir(part, 0755) == 0 || errno == EEXIST, part);
        }
    }
}

static void attach(int tree, const char *path)
{
    require(tree < 0 || move_mount(tree, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0, path);
}

static void replace_mount(const char *path, const char *type, const char *options)
{
    require(umount2(path, MNT_DETACH) == 0 && mount("none", path, type, RESTRICTED, options) == 0,
            path);
}

static void isolate_files(const struct role *role)
{
    const int mapping = make_id_mapping(role);
    int shares[ROLE_SHARES_MAX], files[COMMON_FILES_N];
    size_t shares_n = 0;

    require(unshare(CLONE_NEWNS | CLONE_NEWIPC) == 0 &&
                mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) == 0,
            "a mount namespace");
    for (; role->shares[shares_n].inside != NULL; shares_n++) {
        shares[shares_n] = clone_share(&role->shares[shares_n], mapping);
    }
    for (size_t i = 0; i < COMMON_FILES_N; i++) {
        files[i] = clone_mount(common_files[i]);
    }

    replace_mount("/data", "tmpfs", "mode=0");
    replace_mount("/dev", "tmpfs", "mode=755");
    replace_mount("/run", "tmpfs", "mode=755");
    replace_mount("/proc", "proc", "hidepid=invisible");
    replace_mount("/sys", "sysfs", NULL); /* This drops configfs, which has the TEE's reports. */

    for (size_t i = 0; i < COMMON_FILES_N; i++) {
        require(mknod(common_files[i], S_IFREG, 0) == 0, common_files[i]);
        attach(files[i], common_files[i]);
    }
    for (size_t i = 0; i < shares_n; i++) {
        make_folders(role->shares[i].inside);
        attach(shares[i], role->shares[i].inside);
    }
    require(chdir(role->working_dir) == 0, role->working_dir);
}

/* ---- privileges ---- */

static void become(uid_t uid)
{
    require(setgroups(0, NULL) == 0 && setresgid(uid, uid, uid) == 0 &&
                setresuid(uid, uid, uid) == 0,
            "changing the user");
}

void sandbox_enter(const struct role *role)
{
    become(0);
    (void)setpriority(PRIO_PROCESS, 0, role->nice);
    (void)umask(0022);
    isolate_files(role);
    (void)umask(0077);
    require(close_range(STDERR_FILENO + 1, ~0U, 0) == 0, "closing descriptors");
    become(role->uid);
    errno = filter_load(FILTER_ROLE); /* With its no_new_privs a role cannot use this program. */
    require(errno == 0, "seccomp");
}
