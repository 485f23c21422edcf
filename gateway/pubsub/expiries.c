// SPDX-License-Identifier: Apache-2.0
/*
 * PUB-8: the gateway that has set a time to live reports its end. It reads the key shortly before,
 * to see that no other client has deleted it or given it another time, and then until it is gone.
 * The replicas' clocks may drift from this one, so a long time is checked again as the end nears.
 *
 * PUB-13: that gateway may die first. So a gateway with listeners follows the keys of others too,
 * and tells its own listeners if no event arrives.
 */
#include "common/arithmetic.h"
#include "common/binary_heap.h"
#include "gateway/engine/group.h"
#include "gateway/pubsub/state.h"

enum {
    LEAD_MS = 200,
    STANDBY_LEAD_MS = 2000,
    STANDBY_KEEP_MS = 60000,
    STANDBY_WAIT_MS = 3000,
    SLACK_MS = 100,
    DRIFT = 1000, /* Clocks differ by at most one part in so many. */
    RETRY_MS = 500,
    READS_MAX = 256,
    HEAP_MIN = 64,
};

enum role {
    REPORTS,      /* This gateway has set the time to live. */
    NEEDS_NAME,   /* A scan has listed the alias of a long key, whose name is in its value. */
    STANDS_BY,    /* Another gateway should report its end. */
    AWAITS_EVENT, /* The key is gone, and that gateway has not reported it yet. */
};

struct expiry {
    struct name_entry entry; /* first, so that the entry leads back to the expiry */
    struct user *user;
    enum role role;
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

static inline bool is_before(void *owner, size_t i, size_t k)
{
    const struct expiries *all = owner;

    return all->heap[i]->due_ms < all->heap[k]->due_ms;
}

static inline void swap(void *owner, size_t i, size_t k)
{
    struct expiries *all = owner;
    struct expiry *was = all->heap[i];

    put_at(all, i, all->heap[k]);
    put_at(all, k, was);
}

static const struct heap_order by_time = {is_before, swap};

static void settle(struct expiries *all, size_t place, struct expiry *x)
{
    put_at(all, place, x);
    binary_heap_fix(by_time, all, place, all->heap_n);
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
    /* Deletes at other gateways are unknown here. An earlier read finds them even if reads lag. */
    if (x->role == STANDS_BY && ttl_ms > STANDBY_LEAD_MS + 2 * lead_ms) {
        schedule(e, x, x->ends_ms - STANDBY_LEAD_MS - ttl_ms / DRIFT);
        return;
    }
    schedule(e, x, ttl_ms > 2 * lead_ms ? x->ends_ms - lead_ms : x->ends_ms + 1);
}

static bool has_other_end(const struct engine *e, const struct expiry *x, uint64_t ttl_ms,
                          uint64_t asked_ms)
{
    return ttl_ms == 0 || asked_ms + ttl_ms > x->ends_ms + x->slack_ms ||
           e->now_ms + ttl_ms + x->slack_ms < x->ends_ms;
}

static struct expiry *find(const struct engine *e, struct bytes key)
{
    const struct expiries *all = e->pubsub->expiries;

    return all == NULL ? NULL : (struct expiry *)name_map_find(&all->by_key, key);
}

/* The caller has to schedule it. NULL: out of memory. */
static struct expiry *add(struct engine *e, struct user *u, struct bytes key, enum role role)
{
    struct expiries *all = e->pubsub->expiries;
    struct expiry *x;

    /* Half of the memory stays for subscriptions and messages, and a quarter for our own keys. */
    if (e->pubsub->memory.used > e->pubsub->memory.limit / (role == REPORTS ? 2 : 4)) {
        return NULL;
    }
    if (all == NULL && (all = e->pubsub->expiries = pubsub_take(e, sizeof(*all))) != NULL) {
        all->by_key = pubsub_new_map(e);
    }
    if (all == NULL || !make_room(e, all) || (x = pubsub_take(e, sizeof(*x) + key.n)) == NULL) {
        return NULL;
    }
    all->expiries_n++;
    bytes_copy(x->key, key);
    x->entry.name = (struct bytes){x->key, key.n};
    x->user = u;
    x->role = role;
    name_map_add(&all->by_key, &x->entry);
    return x;
}

static void take_ttl(struct engine *e, const struct notice *n)
{
    const uint64_t ttl_ms = n->numbers[0], asked_ms = lesser(n->numbers[1], n->ms);
    struct expiry *x = find(e, n->text);

    if (x != NULL) {
        forget(e, x);
    }
    if (ttl_ms != 0 && ttl_ms <= UINT64_MAX / 2 && notify_is_on(e, 'x') &&
        (x = add(e, n->user, n->text, REPORTS)) != NULL) {
        expect(e, x, ttl_ms, asked_ms);
    }
}

/* The main engine follows all keys, because it outlives the others. */
void expiries_note(struct engine *e, struct user *u, struct bytes key, uint64_t ttl_ms,
                   uint64_t asked_ms)
{
    if (!engine_is_extra(e) || notify_is_on(e, 'x')) {
        (void)group_send_notice(
            e, &(struct notice){take_ttl, u, .numbers = {ttl_ms, asked_ms}, .text = key});
    }
}

void expiries_stand_by(struct engine *e, struct user *u, struct bytes key, uint64_t ttl_ms,
                       uint64_t asked_ms)
{
    struct expiry *x = find(e, key);

    if (asked_ms + ttl_ms < e->now_ms + SLACK_MS) { /* Its event may have overtaken the scan. */
        return;
    }
    if (key_is_alias(key_space_strip(key))) {
        if (x == NULL && (x = add(e, u, key, NEEDS_NAME)) != NULL) {
            schedule(e, x, e->now_ms);
        }
    } else if (x == NULL) {
        if ((x = add(e, u, key, STANDS_BY)) != NULL) {
            expect(e, x, ttl_ms, asked_ms);
        }
    } else if (x->probe == NULL && x->role != AWAITS_EVENT &&
               has_other_end(e, x, ttl_ms, asked_ms)) {
        /* A read shows whether the scan or the entry is out of date. */
        unschedule(e->pubsub->expiries, x);
        schedule(e, x, e->now_ms);
    }
}

/* False unless the message is an event `expired`, in either of its two forms. */
static bool read_event(const struct channel_item *m, int64_t *ret_database, struct bytes *ret_key)
{
    const bool is_keyspace = word_has_prefix(m->name, word_of("__keyspace@"));
    const size_t head = strlen("__keyspace@"), tail = strlen("__:");
    const uint8_t *colon = is_keyspace || word_has_prefix(m->name, word_of("__keyevent@"))
                               ? memchr(m->name.p, ':', m->name.n)
                               : NULL;
    const size_t n = colon == NULL ? 0 : (size_t)(colon + 1 - m->name.p);
    struct bytes rest;

    if (m->kind != CHANNEL_PLAIN || n <= head + tail) {
        return false;
    }
    rest = (struct bytes){m->name.p + n, m->name.n - n};
    *ret_key = is_keyspace ? rest : m->message;
    return bytes_equal(is_keyspace ? m->message : rest, word_of("expired")) &&
           bytes_equal(*ret_key, channel_subject(m->name, m->message)) &&
           ret_key->n <= LONG_KEY_MAX &&
           word_to_integer((struct bytes){m->name.p + head, n - head - tail}, ret_database) &&
           *ret_database >= 0 && *ret_database < KEY_SPACE_DATABASES;
}

void expiries_hear(struct engine *e, const struct channel_item *message)
{
    struct buffer stored = {.memory = &e->memory};
    struct expiry *x;
    struct bytes key;
    int64_t database;

    if (e->pubsub->expiries == NULL || !read_event(message, &database, &key)) {
        return;
    }
    x = find(e, stored_key_append(e, (unsigned)database, key, &stored));
    if (x != NULL && x->role != REPORTS) {
        forget(e, x);
    }
    buffer_clear(&stored);
}

/* ---- reading ---- */

static void follow_by_name(struct engine *e, const struct expiry *alias, uint64_t asked_ms,
                           const struct avo_result *result)
{
    struct buffer room = {.memory = &e->memory};
    struct named_value v;

    if (result->status == AVO_OK && named_value_decode(result_value(result), &v) &&
        v.name.n <= LONG_KEY_MAX) {
        const struct bytes key =
            stored_key_append(e, key_space_of(alias->entry.name), v.name, &room);

        if (key.p != NULL && bytes_equal(key_in_store(key), alias->entry.name)) {
            expiries_stand_by(e, alias->user, key, result->ttl_ms, asked_ms);
        }
    }
    buffer_clear(&room);
}

/* Returns whether the key is still to be followed. */
static bool judge(struct engine *e, struct expiry *x, uint64_t asked_ms,
                  const struct avo_result *result)
{
    if (x->role == NEEDS_NAME) {
        follow_by_name(e, x, asked_ms, result);
        return false;
    }
    if (result->status == AVO_NOT_FOUND) {
        const bool has_expired = e->now_ms + SLACK_MS >= x->ends_ms &&
                                 (x->role == REPORTS || x->due_ms + STANDBY_LEAD_MS > x->ends_ms);

        if (has_expired && x->role == STANDS_BY) {
            x->role = AWAITS_EVENT;
            schedule(e, x, e->now_ms + STANDBY_WAIT_MS);
            return true;
        }
        if (has_expired && notify_is_on(e, 'x')) {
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
    /* Overloaded replicas can report an end that is somewhat late. The writer takes that for
     * another client's time to live and gives up, so the others must not. */
    if (has_other_end(e, x, result->ttl_ms, asked_ms) &&
        (x->role == REPORTS || result->ttl_ms == 0 || result->ttl_ms > STANDBY_KEEP_MS)) {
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
        struct probe *p;

        if (x->role == AWAITS_EVENT && x->due_ms <= e->now_ms) {
            if (notify_is_on(e, 'x')) {
                notify_tell_locally(e, "expired", x->entry.name);
            }
            forget(e, x);
            continue;
        }
        p = x->due_ms > e->now_ms ? NULL : pubsub_take(e, sizeof(*p));
        if (p == NULL) {
            engine_wake_at(e, x->due_ms > e->now_ms ? x->due_ms : e->now_ms + RETRY_MS);
            return;
        }
        unschedule(all, x);
        *p = (struct probe){
            .ask = {.done = on_read,
                    .since_ms = e->now_ms,
                    .request = {.op = AVO_GET,
                                .flags = (x->role == NEEDS_NAME ? AVO_ANY_KIND : AVO_NO_VALUE) |
                                         AVO_RETURN_TTL,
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
