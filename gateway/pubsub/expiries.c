// SPDX-License-Identifier: Apache-2.0
/*
 * PUB-8: the gateway that has set a time to live reports its end. It reads the key shortly before,
 * to see that no other client has deleted it or given it another time, and then until it is gone.
 * The replicas' clocks may drift from this one, so a long time is checked again as the end nears.
 */
#include "gateway/pubsub/state.h"

enum {
    LEAD_MS = 200,
    SLACK_MS = 100,
    DRIFT = 1000, /* Clocks differ by at most one part in so many. */
    RETRY_MS = 500,
    READS_MAX = 256,
    HEAP_MIN = 64,
};

struct expiry {
    struct name_entry entry; /* first, so that the entry leads back to the expiry */
    struct user *user;
    uint64_t ends_ms, slack_ms; /* The end is uncertain by so much. */
    uint64_t due_ms;            /* when the key is read next */
    size_t place;               /* in the heap */
    struct probe *probe;        /* NULL: it is in the heap */
    uint8_t key[];
};

/* A read under way. */
struct probe {
    struct ask ask; /* first, so that the ask leads back to the probe */
    LIST_ENTRY(probe) link;
    struct engine *engine;
    struct expiry *expiry;
    bool is_outdated;
};

struct expiries {
    struct name_map by_key;
    struct expiry **heap; /* by due_ms; it has room for those that are being read as well */
    size_t heap_n, heap_max, expiries_n, probes_n;
    LIST_HEAD(, probe) probes;
};

/* ---- the heap ---- */

static void put_at(struct expiries *all, size_t place, struct expiry *x)
{
    all->heap[place] = x;
    x->place = place;
}

static void settle(struct expiries *all, size_t place, struct expiry *x)
{
    for (; place > 0 && all->heap[(place - 1) / 2]->due_ms > x->due_ms; place = (place - 1) / 2) {
        put_at(all, place, all->heap[(place - 1) / 2]);
    }
    for (size_t child; (child = 2 * place + 1) < all->heap_n; place = child) {
        child += child + 1 < all->heap_n && all->heap[child + 1]->due_ms < all->heap[child]->due_ms;
        if (all->heap[child]->due_ms >= x->due_ms) {
            break;
        }
        put_at(all, place, all->heap[child]);
    }
    put_at(all, place, x);
}

static void unschedule(struct expiries *all, const struct expiry *x)
{
    if (--all->heap_n != x->place) {
        settle(all, x->place, all->heap[all->heap_n]);
    }
}

static void schedule(struct engine *e, struct expiry *x, uint64_t due_ms)
{
    struct expiries *all = e->pubsub->expiries;

    x->due_ms = due_ms;
    settle(all, all->heap_n++, x);
    engine_wake_at(e, due_ms);
}

static bool make_room(struct engine *e, struct expiries *all)
{
    const size_t n = all->heap_max == 0 ? HEAP_MIN : 2 * all->heap_max;
    struct expiry **heap;

    if (all->expiries_n < all->heap_max) {
        return true;
    }
    heap = pubsub_take(e, n * sizeof(struct expiry *));
    if (heap == NULL) {
        return false;
    }
    for (size_t i = 0; i < all->heap_n; i++) {
        heap[i] = all->heap[i];
    }
    pubsub_give(e, all->heap, all->heap_max * sizeof(struct expiry *));
    all->heap = heap;
    all->heap_max = n;
    return true;
}

/* ---- keys ---- */

static void free_expiry(struct engine *e, struct expiry *x)
{
    e->pubsub->expiries->expiries_n--;
    pubsub_give(e, x, sizeof(*x) + x->entry.name.n);
}

/* One that is being read is freed with its probe. */
static void forget(struct engine *e, struct expiry *x)
{
    name_map_remove(&e->pubsub->expiries->by_key, &x->entry);
    if (x->probe != NULL) {
        x->probe->is_outdated = true;
    } else {
        unschedule(e->pubsub->expiries, x);
        free_expiry(e, x);
    }
}

static void expect(struct engine *e, struct expiry *x, uint64_t ttl_ms, uint64_t asked_ms)
{
    const uint64_t lead_ms = LEAD_MS + 2 * (ttl_ms / DRIFT);

    x->slack_ms = SLACK_MS + (e->now_ms - asked_ms) + ttl_ms / DRIFT;
    x->ends_ms = asked_ms + ttl_ms;
    schedule(e, x, ttl_ms > 2 * lead_ms ? x->ends_ms - lead_ms : x->ends_ms + 1);
}

void expiries_note(struct engine *e, struct user *u, struct bytes key, uint64_t ttl_ms,
                   uint64_t asked_ms)
{
    struct expiries *all = e->pubsub->expiries;
    struct expiry *x = all == NULL ? NULL : (struct expiry *)name_map_find(&all->by_key, key);

    if (x != NULL) {
        forget(e, x);
    }
    /* Half of the memory stays for subscriptions and messages. */
    if (ttl_ms == 0 || ttl_ms > UINT64_MAX / 2 || !notify_is_on(e, 'x') ||
        e->pubsub->memory.used > e->pubsub->memory.limit / 2) {
        return;
    }
    if (all == NULL && (all = e->pubsub->expiries = pubsub_take(e, sizeof(*all))) != NULL) {
        all->by_key = pubsub_new_map(e);
    }
    if (all == NULL || !make_room(e, all) || (x = pubsub_take(e, sizeof(*x) + key.n)) == NULL) {
        return;
    }
    all->expiries_n++;
    bytes_copy(x->key, key);
    x->entry.name = (struct bytes){x->key, key.n};
    x->user = u;
    if (!name_map_add(&all->by_key, &x->entry)) {
        free_expiry(e, x);
        return;
    }
    expect(e, x, ttl_ms, asked_ms);
}

/* ---- reading ---- */

/* Returns whether the key is still to be followed. */
static bool judge(struct engine *e, struct expiry *x, uint64_t asked_ms,
                  const struct avo_result *result)
{
    if (result->status == AVO_NOT_FOUND) {
        if (e->now_ms + SLACK_MS >= x->ends_ms && notify_is_on(e, 'x')) {
            notify_publish(e, x->user, "expired", x->entry.name);
        }
        return false;
    }
    if (result->status != AVO_OK) {
        if (result->status != AVO_REFUSED) {
            schedule(e, x, e->now_ms + RETRY_MS);
        }
        return result->status != AVO_REFUSED;
    }
    if (result->ttl_ms == 0 || asked_ms + result->ttl_ms > x->ends_ms + x->slack_ms ||
        e->now_ms + result->ttl_ms + x->slack_ms < x->ends_ms) {
        return false;
    }
    expect(e, x, result->ttl_ms, asked_ms);
    return true;
}

static void free_probe(struct engine *e, struct probe *p)
{
    p->expiry->probe = NULL;
    LIST_REMOVE(p, link);
    e->pubsub->expiries->probes_n--;
    pubsub_give(e, p, sizeof(*p));
}

static void on_read(struct ask *a, const struct avo_result *result)
{
    const struct probe p = *(struct probe *)a;
    struct engine *e = p.engine;

    free_probe(e, (struct probe *)a);
    if (p.is_outdated) {
        free_expiry(e, p.expiry);
    } else if (!judge(e, p.expiry, p.ask.since_ms, result)) {
        name_map_remove(&e->pubsub->expiries->by_key, &p.expiry->entry);
        free_expiry(e, p.expiry);
    }
    engine_wake_at(e, e->now_ms);
}

void expiries_tick(struct engine *e)
{
    struct expiries *all = e->pubsub == NULL ? NULL : e->pubsub->expiries;

    while (all != NULL && all->heap_n > 0 && all->probes_n < READS_MAX) {
        struct expiry *x = all->heap[0];
        struct probe *p = x->due_ms > e->now_ms ? NULL : pubsub_take(e, sizeof(*p));

        if (p == NULL) {
            engine_wake_at(e, x->due_ms > e->now_ms ? x->due_ms : e->now_ms + RETRY_MS);
            return;
        }
        unschedule(all, x);
        *p = (struct probe){.ask = {.done = on_read,
                                    .since_ms = e->now_ms,
                                    .request = {.op = AVO_GET,
                                                .flags = AVO_NO_VALUE | AVO_RETURN_TTL,
                                                .key = x->key,
                                                .key_len = x->entry.name.n}},
                            .engine = e,
                            .expiry = x};
        x->probe = p;
        all->probes_n++;
        LIST_INSERT_HEAD(&all->probes, p, link);
        STAILQ_INSERT_TAIL(&x->user->asks, &p->ask, link);
    }
}

void expiries_end_user(struct engine *e, const struct user *u)
{
    struct expiries *all = e->pubsub == NULL ? NULL : e->pubsub->expiries;

    if (all == NULL) {
        return;
    }
    for (struct name_entry *x = name_map_walk(&all->by_key, NULL), *next; x != NULL; x = next) {
        next = name_map_walk(&all->by_key, x);
        if (((struct expiry *)x)->user == u) {
            forget(e, (struct expiry *)x);
        }
    }
    for (struct probe *p = LIST_FIRST(&all->probes), *next; p != NULL; p = next) {
        struct expiry *x = p->expiry;

        next = LIST_NEXT(p, link);
        if (x->user == u) {
            free_probe(e, p);
            free_expiry(e, x);
        }
    }
}

void expiries_end(struct engine *e)
{
    struct expiries *all = e->pubsub->expiries;

    if (all != NULL) {
        pubsub_give(e, all->heap, all->heap_max * sizeof(struct expiry *));
        pubsub_give(e, all, sizeof(*all));
    }
}
