// SPDX-License-Identifier: Apache-2.0
#include "client/identity/renewer.h"

#include "client/identity/renew.h"
#include "common/arithmetic.h"
#include "os/thread.h"
#include "trusted/https/renewal_schedule.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

enum {
    TIMEOUT_MS = 2000,
    TRIES = 8,         /* in the second half of a certificate's life, at least */
    PAUSE_MAX_S = 600, /* the clock may be set, and the machine may sleep */
    LATE_PAUSE_S = 2,  /* once the certificate has expired, and the client waits for the CAS */
    CHECK_TRIES = 30,  /* a second apart, while the CAS or the files' lock cannot be had */
    CHECK_PAUSE_MS = 1000,
    BUSY_PAUSE_MS = 20,
};

struct renewer {
    struct profile profile;
    struct renew_dates dates;
    pthread_t thread;
    int wake;
    atomic_bool is_stopped;
    atomic_bool is_asked; /* to check the CA; until the CAS has answered, or failed to */
};

/* True: the thread is to end. */
static bool rest(struct renewer *r, int ms)
{
    struct pollfd wake = {.fd = r->wake, .events = POLLIN};
    eventfd_t n;

    if (!r->is_stopped && poll(&wake, 1, ms) == 1) {
        (void)eventfd_read(r->wake, &n);
    }
    return r->is_stopped;
}

/* CAS-45. All clients of one folder hear of a new CA together, and one of them renews. */
static void follow_ca(struct renewer *r)
{
    const struct renew_order order = {.timeout_ms = TIMEOUT_MS, .only_if_ca_changed = true};
    int left_ms = CHECK_TRIES * CHECK_PAUSE_MS, pause_ms;
    struct explain why;
    enum err err;

    do {
        err = renew_files(&r->profile, &order, &why);
        pause_ms = err == ERR_BUSY ? BUSY_PAUSE_MS : CHECK_PAUSE_MS;
        left_ms -= pause_ms;
        r->is_asked = err == ERR_BUSY && left_ms > 0;
    } while ((err == ERR_BUSY || err == ERR_UNAVAILABLE) && left_ms > 0 && !rest(r, pause_ms));
    r->dates = renew_dates_of(&r->profile);
}

/* `err` is the result of the last renewal. Only a CAS that is away is asked often. */
static uint64_t next_pause_s(const struct renew_dates *d, enum err err)
{
    const uint64_t now_s = (uint64_t)time(NULL);
    const uint64_t regular_s = d->until_s > d->due_s ? (d->until_s - d->due_s) / TRIES + 1 : 1;
    const uint64_t pause_s = lesser(regular_s, PAUSE_MAX_S);

    if (err == ERR_UNAVAILABLE || err == ERR_BUSY) {
        return lesser(pause_s, d->until_s - lesser(d->until_s, now_s) + LATE_PAUSE_S);
    }
    return pause_s;
}

/* Until a renewal is due the thread stays out of OpenSSL, whose locks a fork would inherit. */
static void *run(void *arg)
{
    const struct renew_order order = {.timeout_ms = TIMEOUT_MS, .only_if_due = true};
    struct renewer *r = arg;
    uint64_t pause_s;

    do {
        struct explain why;
        enum err err = OK;

        if (r->is_asked) {
            follow_ca(r);
        }
        if (renewal_is_due(&(struct renewal_schedule){UINT64_MAX, r->dates.due_s}, 0,
                           (uint64_t)time(NULL))) {
            err = renew_files(&r->profile, &order, &why); /* `avocado renew` says why not */
            r->dates = renew_dates_of(&r->profile);
        }
        pause_s = next_pause_s(&r->dates, err);
    } while (!rest(r, (int)pause_s * 1000));
    return NULL;
}

void renewer_catch_up(const struct profile *p)
{
    const struct renew_order order = {.timeout_ms = TIMEOUT_MS, .only_if_due = true};
    const uint64_t until_s = p->cas[0] == '\0' ? 0 : renew_dates_of(p).until_s;
    struct explain why;

    if (until_s == 0 || (uint64_t)time(NULL) <= until_s) {
        return;
    }
    for (int left_ms = TIMEOUT_MS; left_ms > 0 && renew_files(p, &order, &why) == ERR_BUSY;
         left_ms -= BUSY_PAUSE_MS) {
        (void)poll(NULL, 0, BUSY_PAUSE_MS);
    }
}

struct renewer *renewer_start(const struct profile *p, size_t stack_bytes)
{
    struct renewer *r = calloc(1, sizeof(*r));
    bool runs;

    if (r == NULL) {
        return NULL;
    }
    r->profile = *p;
    r->dates = renew_dates_of(p);
    r->wake = eventfd(0, EFD_CLOEXEC);
    runs = r->wake >= 0 && thread_start_quiet(&r->thread, run, r, NULL, stack_bytes);
    if (!runs) {
        renewer_stop(r, true);
        return NULL;
    }
    return r;
}

void renewer_check_ca(struct renewer *r)
{
    if (r != NULL) {
        r->is_asked = true;
        (void)eventfd_write(r->wake, 1);
    }
}

bool renewer_is_checking(const struct renewer *r)
{
    return r != NULL && r->is_asked;
}

void renewer_stop(struct renewer *r, bool is_forked)
{
    if (r == NULL) {
        return;
    }
    if (!is_forked) {
        r->is_stopped = true;
        (void)eventfd_write(r->wake, 1);
        (void)pthread_join(r->thread, NULL);
    }
    if (r->wake >= 0) {
        (void)close(r->wake);
    }
    free(r);
}
