// SPDX-License-Identifier: Apache-2.0
/*
 * RING-9: what a replica in split mode may still ask of the kernel once it serves. Everything it
 * needs is open by then, so nothing here opens, connects, maps a file or starts a program; whatever
 * is not named gets EPERM. The list is of what glibc, libevent and OpenSSL do with what is open.
 */
#include "trusted/port/port.h"

#include <errno.h>
#include <seccomp.h>
#include <stdcountof.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>

static const int allowed[] = {
    /* waiting, and waking who waits */
    SCMP_SYS(futex),
    SCMP_SYS(epoll_wait),
    SCMP_SYS(epoll_pwait),
    SCMP_SYS(epoll_pwait2),
    SCMP_SYS(epoll_ctl),
    SCMP_SYS(poll),
    SCMP_SYS(ppoll), /* glibc's poll where there is no other */
    SCMP_SYS(nanosleep),
    SCMP_SYS(clock_nanosleep),
    SCMP_SYS(sched_yield),
    SCMP_SYS(restart_syscall),
    /* what is open: bells, the log, the memory of the arena */
    SCMP_SYS(read),
    SCMP_SYS(write),
    SCMP_SYS(writev),
    SCMP_SYS(close),
    SCMP_SYS(fstat),
    SCMP_SYS(fstatfs),
    SCMP_SYS(newfstatat),
    SCMP_SYS(lseek),
    SCMP_SYS(ftruncate),
    SCMP_SYS(fallocate),
    SCMP_SYS(fdatasync),
    /* memory */
    SCMP_SYS(brk),
    SCMP_SYS(munmap),
    SCMP_SYS(mremap),
    SCMP_SYS(madvise),
    SCMP_SYS(mlock2),
    SCMP_SYS(munlock),
    SCMP_SYS(mincore),
    /* time and chance */
    SCMP_SYS(clock_gettime),
    SCMP_SYS(gettimeofday),
    SCMP_SYS(time), /* these three are calls where the kernel gives no vDSO */
    SCMP_SYS(getrandom),
    /* signals and ends */
    SCMP_SYS(rt_sigaction),
    SCMP_SYS(rt_sigprocmask),
    SCMP_SYS(rt_sigreturn),
    SCMP_SYS(sigaltstack),
    SCMP_SYS(tgkill),
    SCMP_SYS(getpid),
    SCMP_SYS(gettid),
    SCMP_SYS(rseq),
    SCMP_SYS(set_robust_list),
    SCMP_SYS(exit),
    SCMP_SYS(exit_group),
};

/* malloc maps anonymous memory and opens up its arenas; neither may become code. */
static int add_memory(scmp_filter_ctx f)
{
    int err = seccomp_rule_add(f, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 2,
                               SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0),
                               SCMP_A3(SCMP_CMP_MASKED_EQ, MAP_ANONYMOUS, MAP_ANONYMOUS));

    return err != 0 ? err
                    : seccomp_rule_add(f, SCMP_ACT_ALLOW, SCMP_SYS(mprotect), 1,
                                       SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0));
}

/* The name of a thread, for whoever looks at the process from outside. */
static int add_name(scmp_filter_ctx f)
{
    return seccomp_rule_add(f, SCMP_ACT_ALLOW, SCMP_SYS(prctl), 1,
                            SCMP_A0(SCMP_CMP_EQ, PR_SET_NAME, 0));
}

static int add_client(scmp_filter_ctx f)
{
    static const int calls[] = {
        SCMP_SYS(connect),        SCMP_SYS(shutdown), SCMP_SYS(getsockopt),
        SCMP_SYS(setsockopt),     SCMP_SYS(sendto),   SCMP_SYS(recvfrom),
        SCMP_SYS(sendmmsg),       SCMP_SYS(recvmmsg), SCMP_SYS(epoll_create1),
        SCMP_SYS(timerfd_create), SCMP_SYS(eventfd2)};
    static const unsigned families[] = {AF_INET, AF_INET6};
    int err = 0;

    for (size_t i = 0; err == 0 && i < countof(calls); i++) {
        err = seccomp_rule_add(f, SCMP_ACT_ALLOW, calls[i], 0);
    }
    for (size_t i = 0; err == 0 && i < countof(families); i++) {
        err = seccomp_rule_add(f, SCMP_ACT_ALLOW, SCMP_SYS(socket), 1,
                               SCMP_A0(SCMP_CMP_EQ, families[i], 0));
    }
    return err;
}

static bool load_filter(int (*add_more)(scmp_filter_ctx f))
{
    scmp_filter_ctx f = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    int err = f == NULL ? -ENOMEM : seccomp_attr_set(f, SCMP_FLTATR_CTL_TSYNC, 1);

    for (size_t i = 0; err == 0 && i < countof(allowed); i++) {
        err = seccomp_rule_add(f, SCMP_ACT_ALLOW, allowed[i], 0);
    }
    if (err == 0) {
        err = add_memory(f);
    }
    if (err == 0) {
        err = add_more(f);
    }
    if (err == 0) {
        err = seccomp_load(f);
    }
    seccomp_release(f);
    errno = -err;
    return err == 0;
}

bool port_sandbox(void)
{
    return load_filter(add_name);
}

bool port_sandbox_client(void)
{
    return load_filter(add_client);
}
