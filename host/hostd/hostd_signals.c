// SPDX-License-Identifier: Apache-2.0
/* RING-12: signals for a replica under Gramine, which lets in one SIGTERM and dies of the others.
 */
#include "common/hex.h"
#include "host/hostd/hostd.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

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
