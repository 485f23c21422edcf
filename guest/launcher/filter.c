// SPDX-License-Identifier: Apache-2.0
/*
 * A program that the host has taken over through a parser still needs a flaw in the kernel to reach
 * a key. These filters leave it few of the kernel's interfaces. Calls are listed by name, because
 * some exist only on x86-64; libseccomp ignores those elsewhere.
 */
#include "guest/launcher/filter.h"

#include <errno.h>
#include <linux/fs.h>
#include <linux/if_packet.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <stdbool.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>

static const char DENIED_CALLS[] =
    "add_key bpf io_uring_setup keyctl modify_ldt perf_event_open personality pidfd_getfd "
    "process_vm_readv process_vm_writev ptrace request_key setns splice userfaultfd vmsplice";

/* Files, memory, processes, signals and time, as the C library and BusyBox's shell use them. */
static const char BASIC_CALLS[] =
    "access alarm arch_prctl brk chdir clock_getres clock_gettime clock_nanosleep close dup dup2 "
    "dup3 execve exit exit_group faccessat faccessat2 fadvise64 fcntl fdatasync flock fork fstat "
    "fstatfs fsync futex getcwd getdents64 getegid geteuid getgid getpgrp getpid getppid getrandom "
    "getrusage gettid gettimeofday getuid kill lseek lstat mkdir mkdirat mmap mprotect mremap "
    "munmap nanosleep newfstatat open openat pipe pipe2 poll ppoll pread64 prlimit64 pselect6 "
    "pwrite64 read readlink readlinkat readv rename renameat renameat2 restart_syscall rseq "
    "rt_sigaction rt_sigprocmask rt_sigreturn rt_sigsuspend sched_getaffinity sched_yield select "
    "set_robust_list set_tid_address stat statfs statx sysinfo tgkill time umask uname unlink "
    "unlinkat vfork wait4 write writev";

static const char SOCKET_CALLS[] = "bind connect eventfd2 getpeername getsockname getsockopt "
                                   "recvfrom recvmsg sendmmsg sendmsg sendto shutdown";

/* A filter while it is built. After the first error, further rules are ignored. */
struct rules {
    scmp_filter_ctx context;
    int error;
};

static void add(struct rules *r, uint32_t action, int call, unsigned conditions_n,
                const struct scmp_arg_cmp *conditions)
{
    if (r->error == 0) {
        r->error = -seccomp_rule_add_array(r->context, action, call, conditions_n, conditions);
    }
}

static void add_named(struct rules *r, uint32_t action, const char *names)
{
    while (*names != '\0') {
        const size_t n = strcspn(names, " ");
        char name[32];

        (void)snprintf(name, sizeof(name), "%.*s", (int)n, names);
        add(r, action, seccomp_syscall_resolve_name(name), 0, NULL);
        names += n + strspn(names + n, " ");
    }
}

static void allow_with(struct rules *r, int call, unsigned argument, uint64_t value)
{
    add(r, SCMP_ACT_ALLOW, call, 1, &SCMP_CMP(argument, SCMP_CMP_EQ, value, 0));
}

static void allow_socket(struct rules *r, unsigned family, unsigned protocol)
{
    const struct scmp_arg_cmp conditions[] = {SCMP_A0(SCMP_CMP_EQ, family, 0),
                                              SCMP_A2(SCMP_CMP_EQ, protocol, 0)};

    add(r, SCMP_ACT_ALLOW, SCMP_SYS(socket), 2, conditions);
}

static void deny_unusual_calls(struct rules *r)
{
    add_named(r, SCMP_ACT_ERRNO(EPERM), DENIED_CALLS);
    /* The families above include netlink, vsock and the kernel's ciphers. */
    add(r, SCMP_ACT_ERRNO(EAFNOSUPPORT), SCMP_SYS(socket), 1, &SCMP_A0(SCMP_CMP_GT, AF_INET6, 0));
}

/* A filter cannot read the flags of clone3. Without that call the C library uses clone. */
static void allow_basic_calls(struct rules *r)
{
    const uint64_t namespaces = CLONE_NEWCGROUP | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWNS |
                                CLONE_NEWPID | CLONE_NEWUSER | CLONE_NEWUTS;

    add_named(r, SCMP_ACT_ALLOW, BASIC_CALLS);
    allow_with(r, SCMP_SYS(madvise), 2, MADV_DONTNEED);
    add(r, SCMP_ACT_ALLOW, SCMP_SYS(clone), 1, &SCMP_A0(SCMP_CMP_MASKED_EQ, namespaces, 0));
}

/* The requests only read a block device's properties. None passes a command to the device. */
static void allow_file_calls(struct rules *r)
{
    static const uint64_t requests[] = {BLKALIGNOFF, BLKGETSIZE, BLKGETSIZE64, BLKIOMIN,
                                        BLKIOOPT,    BLKPBSZGET, BLKROGET,     BLKSSZGET};

    allow_basic_calls(r);
    for (size_t i = 0; i < countof(requests); i++) {
        allow_with(r, SCMP_SYS(ioctl), 1, requests[i]);
    }
}

/* For curl and the resolver: TCP and UDP. */
static void allow_network_calls(struct rules *r)
{
    static const unsigned protocols[] = {0, IPPROTO_TCP, IPPROTO_UDP};

    allow_basic_calls(r);
    add_named(r, SCMP_ACT_ALLOW, SOCKET_CALLS);
    allow_with(r, SCMP_SYS(setsockopt), 1, SOL_SOCKET);
    allow_with(r, SCMP_SYS(setsockopt), 1, IPPROTO_TCP);
    allow_with(r, SCMP_SYS(setsockopt), 2, IP_RECVERR);
    allow_with(r, SCMP_SYS(setsockopt), 2, IPV6_RECVERR);
    for (size_t i = 0; i < countof(protocols); i++) {
        allow_socket(r, AF_INET, protocols[i]);
        allow_socket(r, AF_INET6, protocols[i]);
    }
    allow_with(r, SCMP_SYS(socketpair), 0, AF_UNIX);
    allow_with(r, SCMP_SYS(ioctl), 1, FIONREAD);
}

/* udhcpc needs packet sockets, but not their rings, where the kernel has had many flaws. */
static void allow_dhcp_calls(struct rules *r)
{
    const struct scmp_arg_cmp auxiliary_data[] = {SCMP_A1(SCMP_CMP_EQ, SOL_PACKET, 0),
                                                  SCMP_A2(SCMP_CMP_EQ, PACKET_AUXDATA, 0)};

    allow_basic_calls(r);
    add_named(r, SCMP_ACT_ALLOW, SOCKET_CALLS);
    allow_socket(r, AF_INET, IPPROTO_UDP);
    allow_socket(r, AF_INET, IPPROTO_RAW);
    allow_with(r, SCMP_SYS(socket), 0, AF_PACKET);
    allow_with(r, SCMP_SYS(setsockopt), 1, SOL_SOCKET);
    add(r, SCMP_ACT_ALLOW, SCMP_SYS(setsockopt), 2, auxiliary_data);
    allow_with(r, SCMP_SYS(ioctl), 1, SIOCGIFHWADDR);
    allow_with(r, SCMP_SYS(ioctl), 1, SIOCGIFINDEX);
}

int filter_load(enum filter filter)
{
    const bool allows_the_rest = filter == FILTER_ROLE || filter == FILTER_SUPERVISOR;
    /* Libraries take ENOSYS for an older kernel, and fall back to older calls. */
    struct rules r = {seccomp_init(allows_the_rest ? SCMP_ACT_ALLOW : SCMP_ACT_ERRNO(ENOSYS)), 0};

    if (r.context == NULL) {
        return ENOMEM;
    }
    /* The supervisor needs the set-user-ID launcher, and so cannot have no_new_privs. */
    r.error = -seccomp_attr_set(r.context, SCMP_FLTATR_CTL_NNP, filter != FILTER_SUPERVISOR);
    switch (filter) {
    case FILTER_ROLE:
        deny_unusual_calls(&r);
        add_named(&r, SCMP_ACT_ERRNO(EPERM), "unshare");
        break;
    case FILTER_SUPERVISOR:
        deny_unusual_calls(&r);
        break;
    case FILTER_FILES:
        allow_file_calls(&r);
        break;
    case FILTER_NETWORK:
        allow_network_calls(&r);
        break;
    case FILTER_DHCP:
        allow_dhcp_calls(&r);
        break;
    }
    if (r.error == 0) {
        r.error = -seccomp_load(r.context);
    }
    seccomp_release(r.context);
    return r.error;
}
