// SPDX-License-Identifier: Apache-2.0
#include "os/net/worker.h"

#include <event2/event.h>

#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* Programs that lock their memory lock the whole stack, and the default of 8 MiB may be refused. */
enum { STACK_BYTES = 1 << 20 };

static void *run(void *arg)
{
    struct worker *w = arg;

    w->work(w->job);
    (void)eventfd_write(event_get_fd(w->finished), 1);
    return NULL;
}

static void on_finished(evutil_socket_t fd, short what, void *arg)
{
    struct worker *w = arg;
    eventfd_t count;

    (void)what;
    if (eventfd_read(fd, &count) == 0 && w->is_busy) {
        (void)pthread_join(w->thread, NULL);
        w->is_busy = false;
        w->done(w->job);
    }
}

bool worker_init(struct worker *w)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

    if (fd < 0) {
        return false;
    }
    w->finished = event_new(w->base, fd, EV_READ | EV_PERSIST, on_finished, w);
    if (w->finished == NULL) {
        (void)close(fd);
        return false;
    }
    return event_add(w->finished, NULL) == 0;
}

bool worker_start(struct worker *w)
{
    pthread_attr_t attributes;
    sigset_t all, before;

    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    /* The thread inherits the mask, so that no signal interrupts the job's system calls. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    w->is_busy = pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0 &&
                 pthread_create(&w->thread, &attributes, run, w) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return w->is_busy;
}

void worker_fini(struct worker *w)
{
    if (w->is_busy) {
        (void)pthread_join(w->thread, NULL);
    }
    if (w->finished != NULL) {
        int fd = event_get_fd(w->finished);

        event_free(w->finished);
        (void)close(fd);
    }
}
