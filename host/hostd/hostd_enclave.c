// SPDX-License-Identifier: Apache-2.0
/* What the host does for a replica under Gramine, which can neither choose how it is scheduled nor
 * get most signals. */
#include "common/hex.h"
#include "host/hostd/hostd.h"
#include "os/courtesy.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* sched_setattr(2). Older C libraries have no struct for it, and newer ones clash with Linux's. */
struct scheduling {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime, deadline, period;
};

/* RING-6 */
void hostd_tell_cpu_limit(const struct handover *h)
{
    volatile struct ring_page *page = (void *)h->memory;

    page->has_cpu_limit = courtesy_has_cpu_limit(clock_now_ns());
}

/* RING-10. Linux before 6.12 ignores the request. */
void hostd_ask_for_slice(uint64_t ns)
{
    struct scheduling s = {0};

    if (syscall(SYS_sched_getattr, 0, &s, sizeof(s), 0) == 0 && s.policy == SCHED_OTHER) {
        s.runtime = ns;
        (void)syscall(SYS_sched_setattr, 0, &s, 0);
    }
}

/* ---- RING-12: Gramine lets in one SIGTERM, and dies of other signals ---- */

void hostd_signals_shield(void)
{
    sigset_t held;

    (void)signal(SIGHUP, SIG_IGN);
    (void)sigemptyset(&held);
    (void)sigaddset(&held, SIGINT);
    (void)sigprocmask(SIG_BLOCK, &held, NULL);
}

/* proc(5): a mask of 16 hexadecimal digits, in which signal N is bit N - 1. */
static bool is_interrupt_pending(pid_t pid)
{
    static const char field[] = "\nShdPnd:\t";
    char path[32], text[8192];
    uint8_t mask[8];
    const char *at;

    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    (void)slurp_into(AT_FDCWD, path, text, sizeof(text));
    at = strstr(text, field);
    return at != NULL && strlen(at) >= strlen(field) + 2 * sizeof(mask) &&
           hex_decode(at + strlen(field), 2 * sizeof(mask), HEX_LOWER, mask, sizeof(mask)) &&
           (mask[7] & 1 << (SIGINT - 1)) != 0;
}

void hostd_signals_relay(const struct handover *h, pid_t replica)
{
    volatile struct ring_page *page = (struct ring_page *)(void *)h->memory;

    if (page->interrupted == 0 && getppid() == replica && is_interrupt_pending(replica)) {
        page->interrupted = 1;
        (void)kill(replica, SIGTERM);
    }
}
