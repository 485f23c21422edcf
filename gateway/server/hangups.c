// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/hangups.h"

#include "common/arithmetic.h"
#include "gateway/server/connection_internal.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

enum {
    EVENTS_MAX = 256,
    PERIOD_MS = 10,
    HOLD_US_MAX = 250000, /* An engine that does not run for so long holds the others up no more. */
};

struct hangups {
    int fd;
    pthread_mutex_t lock; /* Whoever has it may use the connections that the set reports. */
};

struct hangups *hangups_new(void)
{
    struct hangups *h = calloc(1, sizeof(*h));

    if (h == nullptr || (h->fd = epoll_create1(EPOLL_CLOEXEC)) < 0) {
        free(h);
        return nullptr;
    }
    (void)pthread_mutex_init(&h->lock, nullptr);
    return h;
}

void hangups_free(struct hangups *h)
{
    if (h != nullptr) {
        (void)close(h->fd);
        (void)pthread_mutex_destroy(&h->lock);
        free(h);
    }
}

void hangups_watch(struct connection *c, int fd)
{
    struct hangups *h = c->gateway->main->hangups;
    struct epoll_event event = {.events = EPOLLRDHUP, .data.ptr = c};

    (void)pthread_mutex_lock(&h->lock);
    c->hangup.fd = fd;
    c->hangup.is_watched = fd >= 0 && epoll_ctl(h->fd, EPOLL_CTL_ADD, fd, &event) == 0;
    (void)pthread_mutex_unlock(&h->lock);
}

static void unwatch(const struct hangups *h, struct connection *c)
{
    (void)epoll_ctl(h->fd, EPOLL_CTL_DEL, c->hangup.fd, nullptr);
    c->hangup.is_watched = false;
}

void hangups_forget(struct connection *c)
{
    struct hangups *h = c->gateway->main->hangups;

    if (c->hangup.is_watched) {
        (void)pthread_mutex_lock(&h->lock);
        unwatch(h, c);
        (void)pthread_mutex_unlock(&h->lock);
    }
}

static void hold_behind(struct engine *e, struct hangup *foreign)
{
    uint64_t *unsettled_us = &e->leftovers.unsettled_us;

    foreign->seen_us = foreign->seen_us == 0 ? e->now_us : lesser(foreign->seen_us, e->now_us);
    if (e->now_us - foreign->seen_us < HOLD_US_MAX) {
        *unsettled_us =
            *unsettled_us == 0 ? foreign->seen_us : lesser(*unsettled_us, foreign->seen_us);
    }
}

void hangups_check(struct gateway *g)
{
    static thread_local struct epoll_event events[EVENTS_MAX];
    struct hangups *h = g->main->hangups;
    int n;

    g->engine.leftovers.unsettled_us = 0;
    g->hangups_checked_ms = g->engine.now_ms;
    if (epoll_wait(h->fd, events, EVENTS_MAX, 0) <= 0) {
        return;
    }
    (void)pthread_mutex_lock(&h->lock);
    n = epoll_wait(h->fd, events, EVENTS_MAX, 0);
    for (int i = 0; i < n; i++) {
        struct connection *c = events[i].data.ptr;

        if (c->gateway == g) {
            presence_note_leaving(&c->session, &c->socket.stream);
            unwatch(h, c);
        } else {
            hold_behind(&g->engine, &c->hangup);
        }
    }
    (void)pthread_mutex_unlock(&h->lock);
}

void hangups_begin_turn(struct gateway *g)
{
    const bool has_others = g != g->main || g->engine.counters.connections > 1;

    if (g->options.io != GATEWAY_IO_RING &&
        ((g->has_new_input && has_others) || g->engine.leftovers.unsettled_us != 0 ||
         g->engine.now_ms - g->hangups_checked_ms >= PERIOD_MS)) {
        hangups_check(g);
    }
    g->has_new_input = false;
}
