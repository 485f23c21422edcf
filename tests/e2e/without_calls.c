// SPDX-License-Identifier: Apache-2.0
/* Runs a command without the system calls that Gramine 1.9 lacks (its manual, "Gramine features").
 */
#include <err.h>
#include <errno.h>
#include <seccomp.h>
#include <stdcountof.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

static const char *const missing[] = {
    "capget",         "clone3",    "epoll_pwait2", "faccessat2",     "flock",
    "link",           "linkat",    "memfd_create", "memfd_secret",   "pidfd_open",
    "prctl",          "pwritev",   "renameat2",    "rseq",           "seccomp",
    "signalfd",       "signalfd4", "statx",        "timerfd_create", "timerfd_gettime",
    "timerfd_settime"};

static const struct {
    const char *call;
    unsigned argument;
    unsigned value;
    unsigned error;
} limited[] = {{"madvise", 2, MADV_REMOVE, ENOSYS},
               {"madvise", 2, MADV_DONTDUMP, ENOSYS},
               {"madvise", 2, MADV_DONTFORK, ENOSYS},
               {"madvise", 2, MADV_WIPEONFORK, ENOSYS},
               {"socket", 0, AF_NETLINK, EAFNOSUPPORT}};

int main(int argc, char **argv)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    int failed = argc < 2 || filter == NULL;

    for (size_t i = 0; !failed && i < countof(missing); i++) {
        failed = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS),
                                  seccomp_syscall_resolve_name(missing[i]), 0);
    }
    for (size_t i = 0; !failed && i < countof(limited); i++) {
        failed = seccomp_rule_add(filter, SCMP_ACT_ERRNO(limited[i].error),
                                  seccomp_syscall_resolve_name(limited[i].call), 1,
                                  SCMP_CMP(limited[i].argument, SCMP_CMP_EQ, limited[i].value, 0));
    }
    if (failed || seccomp_load(filter) != 0) {
        errx(2, "no command, or the filter cannot be installed");
    }
    (void)execv(argv[1], argv + 1);
    err(2, "%s", argv[1]);
}
