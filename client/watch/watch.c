// SPDX-License-Identifier: Apache-2.0
#include "client/watch/watch_internal.h"

static struct watches *watches_of(struct core *c)
{
    struct watches *s = c->watches;

    if (s == NULL && (s = heap_zalloc(c->config.heap, sizeof(*s))) != NULL) {
        const uint64_t hash_key[2] = {prng_u64(&c->prng), prng_u64(&c->prng)};

        s->core = c;
        s->heap = c->config.heap;
        s->shards_n = c->config.shards_n;
        s->groups_n = c->map.groups_n;
        memcpy(s->hash_key, hash_key, sizeof(hash_key));
        link_init(&s->of_keys);
        link_init(&s->of_prefixes);
        link_init(&s->events);
        link_init(&s->probes);
        link_init(&s->fetches);
        link_init(&s->reads);
        c->watches = s;
    }
    return s;
}

struct watcher *watcher_find(const struct watches *s, uint64_t id)
{
    struct hash_node *n = hash_table_find(&s->by_id, id);

    return n == NULL ? NULL : LINK_OWNER(n, struct watcher, by_id);
}

static enum err add_only_key(struct watcher *w)
{
    const struct watch_options *o = &w->options;
    struct watch_key *k = watch_key_new(w, o->key);

    if (k == NULL) {
        return ERR_FULL;
    }
    k->shown =
        (struct key_state){o->version, o->has_version, o->is_tombstone || tag_is_zero(o->version)};
    k->has_baseline = o->is_tombstone;
    return OK;
}

enum err watcher_open(struct core *c, const struct watch_options *o, struct watcher **ret)
{
    struct watches *s = watches_of(c);
    struct watcher *w = s == NULL ? NULL : heap_zalloc(s->heap, sizeof(*w) + o->key.n);

    CHECK(o->key.n <= KEY_MAX && (o->key.n > 0 || o->is_prefix));
    if (w == NULL) {
        return ERR_FULL;
    }
    w->watches = s;
    w->opened_ns = c->now_ns;
    w->options = *o;
    w->options.key.p = w->key;
    bytes_copy(w->key, o->key);
    link_init(&w->keys);
    link_init(&w->turn.link);
    link_put(o->is_prefix ? &s->of_prefixes : &s->of_keys, &w->link);
    if ((!o->is_prefix && add_only_key(w) != OK) || watch_subscribe(w) != OK) {
        watcher_close(w);
        return ERR_FULL;
    }
    *ret = w;
    return OK;
}

static void stop(struct watcher *w)
{
    watch_unsubscribe(w);
    while (!link_empty(&w->keys)) {
        watch_key_free(LINK_OWNER(w->keys.next, struct watch_key, in_watcher));
    }
}

void watcher_close(struct watcher *w)
{
    stop(w);
    link_take(&w->turn.link);
    link_take(&w->link);
    heap_free(w->watches->heap, w, sizeof(*w) + w->options.key.n);
}

void watcher_tell(struct watcher *w, enum watch_event_kind kind)
{
    w->pending = kind;
    if (link_empty(&w->turn.link)) {
        link_put(&w->watches->events, &w->turn.link);
    }
}

void watcher_fail(struct watcher *w, enum err why)
{
    stop(w);
    w->failure = why;
    watcher_tell(w, WATCH_ENDED);
}

/* ---- events ---- */

bool watch_has_event(const struct core *c)
{
    return c->watches != NULL && !link_empty(&c->watches->events);
}

bool watch_has_work(const struct core *c)
{
    return watch_has_event(c) || c->watches_due_ns <= c->now_ns;
}

static bool take_own(struct watcher *w, struct watch_event *ret)
{
    *ret = (struct watch_event){.kind = w->pending,
                                .user = w->options.user,
                                .key = w->options.key,
                                .result.status =
                                    w->pending == WATCH_INTERRUPTED ? ERR_UNAVAILABLE : w->failure};
    return w->pending != WATCH_RESCAN || watch_begin_rescan(w);
}

static void free_lent(struct watches *s)
{
    heap_free(s->heap, s->lent.p, s->lent.n);
    s->lent = (struct mbytes){0};
}

bool watch_take(struct core *c, struct watch_event *ret)
{
    struct watches *s = c->watches;

    if (s != NULL) {
        free_lent(s);
    }
    while (watch_has_event(c)) {
        struct watch_turn *t = LINK_OWNER(s->events.next, struct watch_turn, link);

        link_take(&t->link);
        if (t->is_key ? watch_key_take(LINK_OWNER(t, struct watch_key, turn), ret)
                      : take_own(LINK_OWNER(t, struct watcher, turn), ret)) {
            bytes_copy(s->lent_key, ret->key); /* The watcher may be closed while it is in use. */
            ret->key.p = s->lent_key;
            return true;
        }
    }
    return false;
}

/* ---- the core's side ---- */

void watch_wake(struct core *c)
{
    if (c->watches != NULL) {
        c->watches->feeds_due_ns = c->watches_due_ns = 0;
    }
}

void watch_tick(struct core *c)
{
    struct watches *s = c->watches;
    uint64_t keys_due_ns;

    if (s->feeds_due_ns <= c->now_ns) {
        watch_feeds_tick(s);
    }
    keys_due_ns = watch_keys_tick(s);
    c->watches_due_ns = watch_sooner(s->feeds_due_ns, keys_due_ns);
}

static void close_all(struct rpc_link *list)
{
    while (!link_empty(list)) {
        watcher_close(LINK_OWNER(list->next, struct watcher, link));
    }
}

void watch_fini(struct core *c)
{
    struct watches *s = c->watches;

    if (s == NULL) {
        return;
    }
    close_all(&s->of_keys);
    close_all(&s->of_prefixes);
    watch_feeds_fini(s);
    watch_keys_fini(s);
    free_lent(s);
    hash_table_trim(&s->by_id, heap_buckets(s->heap));
    hash_table_trim(&s->by_key, heap_buckets(s->heap));
    heap_free(s->heap, s, sizeof(*s));
}
