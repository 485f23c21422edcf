// SPDX-License-Identifier: Apache-2.0
/* The watches of the rig's store. They compare versions whenever the rig advances. */
#include "common/check.h"
#include "fuzz/fakes/gateway_rig.h"
#include "gateway/engine/key_watch.h"
#include "gateway/resp/word.h"
#include "trusted/wire/key_space.h"

#include <stdlib.h>

struct rig_watch {
    LIST_ENTRY(rig_watch) link;
    struct avo_watch_options options; /* The engine keeps the key. */
    uint64_t seen;                    /* Later writes are news. */
    bool has_begun;
};

static struct rig *rig_of(struct user *u)
{
    return (struct rig *)(void *)((char *)u - offsetof(struct rig, user));
}

static void *open_watch(struct user *u, const struct avo_watch_options *options)
{
    struct rig *r = rig_of(u);
    struct rig_watch *w;

    if (r->refuses_watches) {
        return NULL;
    }
    w = calloc(1, sizeof(*w));
    CHECK(w != NULL && options->key_len <= KEY_MAX);
    w->options = *options;
    LIST_INSERT_HEAD(&r->watches, w, link);
    return w;
}

static void close_watch(struct user *u, void *handle)
{
    struct rig_watch *w = handle;

    (void)u;
    LIST_REMOVE(w, link);
    free(w);
}

static bool is_unbroken(void *)
{
    return true;
}

const struct watch_driver rig_watch_driver = {open_watch, close_watch, is_unbroken};

static bool covers(const struct rig_watch *w, struct bytes key)
{
    const struct bytes own = {w->options.key, w->options.key_len};

    return (w->options.flags & AVO_WATCH_PREFIX) == 0
               ? bytes_equal(key, own)
               : word_has_prefix(key, own) && key_space_of(key) == key_space_of(own);
}

/* The key of the watch that was written first since it has looked, or NULL. */
static const struct rig_key *next_written(const struct rig *r, const struct rig_watch *w)
{
    const struct rig_key *first = NULL;

    for (const struct rig_key *k = r->keys; w->seen < r->writes && k < r->keys + r->keys_n; k++) {
        if (k->written > w->seen && covers(w, buffer_bytes(&k->name)) &&
            (first == NULL || k->written < first->written)) {
            first = k;
        }
    }
    return first;
}

static bool next_event(const struct rig *r, struct rig_watch *w, struct avo_event *ret)
{
    const struct rig_key *k = next_written(r, w);
    const bool is_first = !w->has_begun;

    *ret = (struct avo_event){.user = w->options.user,
                              .type = AVO_EVENT_CHANGED,
                              .key = k == NULL ? w->options.key : buffer_bytes(&k->name).p,
                              .key_len = k == NULL ? w->options.key_len : buffer_length(&k->name)};
    w->has_begun = true;
    w->seen = k == NULL || is_first ? r->writes : k->written;
    if (!is_first) {
        return k != NULL;
    }
    if ((w->options.flags & AVO_WATCH_PREFIX) != 0) {
        ret->type = AVO_EVENT_RESCAN;
        return true;
    }
    return w->options.version.ts != (k != NULL && k->cell.exists ? k->written : 0);
}

bool rig_serve_watches(struct rig *r)
{
    struct rig_watch *w = LIST_FIRST(&r->watches);
    struct avo_event event;
    bool has_any = false;

    while (w != NULL) {
        if (next_event(r, w, &event)) {
            key_watch_deliver(&event); /* It may stop any watch. */
            has_any = true;
            w = LIST_FIRST(&r->watches);
        } else {
            w = LIST_NEXT(w, link);
        }
    }
    return has_any;
}
