// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/worker.h"

#include <sys/eventfd.h>
#include <unistd.h>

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
    gateway_awake(w->gateway);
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
    w->finished = event_new(w->gateway->base, fd, EV_READ | EV_PERSIST, on_finished, w);
    if (w->finished == NULL) {
        (void)close(fd);
        return false;
    }
    return event_add(w->finished, NULL) == 0;
}

bool worker_start(struct worker *w)
{
    w->is_busy = pthread_create(&w->thread, NULL, run, w) == 0;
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
