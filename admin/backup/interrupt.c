// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/interrupt.h"

#include <signal.h>
#include <stdcountof.h>
#include <stddef.h>
#include <unistd.h>

static const char *_Atomic doomed;
static _Atomic int pending;
static _Atomic bool defers;

/* timeout(1) and service managers may send one signal twice, so only a second SIGINT insists. */
static void on_signal(int number)
{
    const char *path = doomed;

    if (defers && (pending == 0 || number != SIGINT)) {
        pending = number;
        return;
    }
    if (path != NULL) {
        (void)unlink(path);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

static void catch_signals(void)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT};
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

    for (size_t i = 0; i < countof(numbers); i++) {
        struct sigaction before;

        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL) {
            (void)sigaction(numbers[i], &action, NULL);
        }
    }
}

void interrupt_removes(const char *path)
{
    doomed = path;
    if (path != NULL) {
        catch_signals();
    }
}

void interrupt_defer(void)
{
    defers = true;
    catch_signals();
}

void interrupt_resume(void)
{
    defers = false;
    if (pending != 0) {
        (void)raise(pending);
    }
}

bool interrupt_is_pending(void)
{
    return pending != 0;
}
