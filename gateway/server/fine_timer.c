// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/fine_timer.h"

#include <sys/timerfd.h>
#include <unistd.h>

enum { US_PER_S = 1000000, NS_PER_US = 1000 };

/* The event is edge-triggered, so nobody has to read the descriptor. */
static struct event *open_event(struct event_base *base, event_callback_fn on_due, void *arg)
{
    const int fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    struct event *event;

    if (fd < 0) {
        return NULL;
    }
    event = event_new(base, fd, EV_READ | EV_PERSIST | EV_ET, on_due, arg);
    if (event != NULL && event_add(event, NULL) == 0) {
        return event;
    }
    if (event != NULL) {
        event_free(event);
    }
    (void)close(fd);
    return NULL;
}

void fine_timer_set(struct fine_timer *t, struct event_base *base, uint64_t at_us,
                    event_callback_fn on_due, void *arg)
{
    const struct itimerspec when = {
        .it_value = {(time_t)(at_us / US_PER_S), (long)(at_us % US_PER_S * NS_PER_US)}};

    if (at_us == t->at_us) {
        return;
    }
    t->at_us = at_us;
    if (t->event == NULL && (event_base_get_features(base) & EV_FEATURE_ET) != 0) {
        t->event = open_event(base, on_due, arg);
    }
    if (t->event != NULL) {
        (void)timerfd_settime(event_get_fd(t->event), TFD_TIMER_ABSTIME, &when, NULL);
    }
}

void fine_timer_close(struct fine_timer *t)
{
    if (t->event != NULL) {
        const int fd = event_get_fd(t->event);

        event_free(t->event);
        (void)close(fd);
    }
}
