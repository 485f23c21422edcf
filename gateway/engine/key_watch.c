// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/key_watch.h"

#include "client/near.h"
#include "common/check.h"
#include "gateway/engine/key_names.h"
#include "gateway/engine/table.h"

enum { REOPEN_MS = 1000 };

struct key_watch {
    LIST_ENTRY(key_watch) link; /* of those without a handle */
    struct engine *engine;
    struct user *user;
    key_watch_fn *changed;
    void *arg;
    void *handle; /* the driver's; NULL: the store has refused it, and is asked again */
    uint64_t reopen_ms;
    struct avo_tag version; /* of the last event */
    bool reports_absence;   /* The last event was a deletion. */
    bool has_stood;         /* A prefix reports nothing before. */
    struct avo_watch_options options;
    uint8_t key[];
};

static void await_reopening(struct key_watch *w)
{
    w->handle = NULL;
    w->reopen_ms = w->engine->now_ms + REOPEN_MS;
    LIST_INSERT_HEAD(&w->engine->refused_watches, w, link);
    engine_wake_at(w->engine, w->reopen_ms);
}

static void open_watch(struct key_watch *w)
{
    w->handle = w->engine->watch_driver.open(w->user, &w->options);
    if (w->handle == NULL) {
        await_reopening(w);
    }
}

static struct key_watch *start(const struct key_watch *how, struct bytes key)
{
    struct key_watch *w = memory_take(&how->engine->memory, sizeof(*w) + key.n);

    if (w != NULL) {
        *w = *how;
        bytes_copy(w->key, key);
        w->options.key = w->key;
        w->options.key_len = key.n;
        w->options.flags |= AVO_WATCH_KEYS_ONLY;
        w->options.user = (uintptr_t)w;
        open_watch(w);
    }
    return w;
}

struct key_watch *key_watch_start(struct engine *e, struct user *u, struct bytes key,
                                  struct avo_tag version, key_watch_fn *changed, void *arg)
{
    const struct key_watch how = {.engine = e,
                                  .user = u,
                                  .changed = changed,
                                  .arg = arg,
                                  .has_stood = true,
                                  .options = {.flags = AVO_WATCH_FROM_VERSION, .version = version}};

    return start(&how, key_in_store(key));
}

struct key_watch *key_watch_start_absent(struct engine *e, struct user *u, struct bytes key,
                                         struct avo_tag proof, key_watch_fn *changed, void *arg)
{
    struct key_watch how = {.engine = e,
                            .user = u,
                            .changed = changed,
                            .arg = arg,
                            .has_stood = true,
                            .options.flags = AVO_WATCH_FROM_VERSION};

    if (proof.writer != 0) { /* Only a tombstone has a writer (TXN-8). */
        how.options.flags |= CLIENT_WATCH_FROM_TOMBSTONE;
        how.options.version = proof;
    }
    return start(&how, key_in_store(key));
}

struct key_watch *key_watch_start_prefix(struct engine *e, struct user *u, struct bytes prefix,
                                         key_watch_fn *changed, void *arg)
{
    const struct key_watch how = {
        .engine = e, .user = u, .changed = changed, .arg = arg, .options.flags = AVO_WATCH_PREFIX};

    return start(&how, prefix);
}

struct avo_tag key_watch_version(const struct key_watch *w)
{
    return w->version;
}

bool key_watch_reports_absence(const struct key_watch *w)
{
    return w->reports_absence;
}

bool key_watch_is_unbroken(const struct key_watch *w)
{
    return w->reopen_ms == 0 && w->engine->watch_driver.is_unbroken(w->handle);
}

void key_watch_stop(struct key_watch *w)
{
    if (w == NULL) {
        return;
    }
    if (w->handle != NULL) {
        w->engine->watch_driver.close(w->user, w->handle);
    } else {
        LIST_REMOVE(w, link);
    }
    memory_give(&w->engine->memory, w, sizeof(*w) + w->options.key_len);
}

void key_watch_deliver(const struct avo_event *event)
{
    struct key_watch *w = (struct key_watch *)(uintptr_t)event->user;
    const bool is_change = event->type == AVO_EVENT_CHANGED;

    w->version = event->status == AVO_OK ? event->version : (struct avo_tag){0};
    w->reports_absence = is_change && event->status == AVO_NOT_FOUND;
    w->has_stood = w->has_stood || event->type == AVO_EVENT_RESCAN;
    if (event->type == AVO_EVENT_ENDED) {
        w->engine->watch_driver.close(w->user, w->handle);
        await_reopening(w);
    }
    if (w->has_stood) {
        w->changed(w->arg,
                   is_change ? (struct bytes){event->key, event->key_len} : (struct bytes){0});
    }
}

/* While the store refuses a watch, its owner is told to read again once a second. */
static void tick(struct engine *e)
{
    LIST_HEAD(, key_watch) due = LIST_HEAD_INITIALIZER(due);
    struct key_watch *w, *next;

    for (w = LIST_FIRST(&e->refused_watches); w != NULL; w = next) {
        next = LIST_NEXT(w, link);
        if (w->reopen_ms <= e->now_ms) {
            LIST_REMOVE(w, link);
            LIST_INSERT_HEAD(&due, w, link);
        } else {
            engine_wake_at(e, w->reopen_ms);
        }
    }
    while ((w = LIST_FIRST(&due)) != NULL) {
        LIST_REMOVE(w, link);
        open_watch(w);
        if (w->handle == NULL && w->has_stood) {
            w->changed(w->arg, (struct bytes){0});
        }
    }
}

const struct family key_watches_family = {.tick = tick};
