// SPDX-License-Identifier: Apache-2.0
/* Carries the engine's watches to libavocado, and their events back. */
#include "gateway/driver/internal.h"
#include "gateway/engine/key_watch.h"

enum { EVENTS_MAX = 256 }; /* in one turn */

static void *open_watch(struct user *u, const struct avo_watch_options *options)
{
    struct driver_user *d = (struct driver_user *)u;
    struct avo_watcher *watcher;

    (void)avo_watch(d->client, options, &watcher);
    d->is_due = true;
    return watcher;
}

static void close_watch(struct user *u, void *handle)
{
    (void)u;
    avo_watch_close(handle);
}

static bool is_unbroken(void *handle)
{
    return client_watch_is_unbroken(handle);
}

const struct watch_driver driver_watches = {open_watch, close_watch, is_unbroken};

void driver_take_events(struct driver_user *d)
{
    struct avo_event event;

    for (int i = 0; i < EVENTS_MAX && client_take_event(d->client, &event); i++) {
        key_watch_deliver(&event);
    }
    d->is_due = d->is_due || client_has_watch_work(d->client);
}
