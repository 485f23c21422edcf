// SPDX-License-Identifier: Apache-2.0
/* Carries the engine's watches to libavocado, and their events back. */
#include "gateway/engine/key_watch.h"
#include "gateway/server/account.h"

enum { EVENTS_MAX = 256 }; /* in one turn */

static void *open_watch(struct user *u, const struct avo_watch_options *options)
{
    struct account *a = (struct account *)u;
    struct avo_watcher *watcher;

    (void)avo_watch(a->client, options, &watcher);
    a->is_due = true;
    return watcher;
}

static void close_watch(struct user *u, void *handle)
{
    (void)u;
    avo_watch_close(handle);
}

const struct watch_driver account_watch_driver = {open_watch, close_watch};

void account_take_events(struct account *a)
{
    struct avo_event event;

    for (int i = 0; i < EVENTS_MAX && client_take_event(a->client, &event); i++) {
        key_watch_deliver(&event);
    }
    a->is_due = a->is_due || client_has_watch_work(a->client);
}
