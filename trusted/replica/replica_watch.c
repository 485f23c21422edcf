// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_watch.h"

#include "trusted/replica/replica_internal.h"
#include "trusted/replica/watch/replica_watch_item.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/watch_wire.h"

static const uint64_t RETRY_NS = UINT64_C(10000000);

_Static_assert((int)WATCH_HEAD_LEN <= (int)MESSAGE_HEAD_MAX, "a push without notices is a head");
_Static_assert((int)WATCH_HEAD_LEN + WATCH_BODY_MAX <= (int)LOOK_BODY_MAX, "built in r->look");

static uint64_t hash_of_id(const struct feed *f, uint64_t id)
{
    const uint64_t name[2] = {id, (uint64_t)f->group->number << 32 | f->session};

    return siphash(watches_of(f)->hash_key, (struct bytes){(const uint8_t *)name, sizeof(name)});
}

/* ---- queues ---- */

static void wake(struct feed *f)
{
    struct replica *r = f->group->replica;

    if (f->push.p == NULL && link_empty(&f->in_due) &&
        (f->has_overflowed || !link_empty(&f->queue))) {
        link_put(&r->watches.due, &f->in_due);
        r->watches.due_ns = r->now_ns;
    }
}

static void enqueue(struct item *i)
{
    link_put(&i->feed->queue, &i->link);
    wake(i->feed);
}

/* ---- feeds ---- */

static struct feed *find_feed(const struct replica *r, uint32_t session, uint32_t group)
{
    for (struct hash_node *n = hash_table_find(&r->watches.feeds, session); n != NULL;
         n = hash_chain_find(n->next, session)) {
        struct feed *f = LINK_OWNER(n, struct feed, by_session);

        if (f->group->number == group) {
            return f;
        }
    }
    return NULL;
}

static struct feed *new_feed(struct replica_group *g, uint32_t session, uint32_t generation)
{
    struct feed *f = heap_alloc(g->replica->heap, sizeof(*f));

    if (f != NULL) {
        *f = (struct feed){
            .by_session.hash = session, .group = g, .session = session, .generation = generation};
        link_init(&f->in_due);
        link_init(&f->subscriptions);
        link_init(&f->queue);
        link_put(&g->watches.feeds, &f->in_group);
        hash_table_add(&g->replica->watches.feeds, heap_buckets(g->replica->heap), &f->by_session);
    }
    return f;
}

/* After subscriptions have come or gone. A group without any costs its writes nothing. */
static void tidy(struct replica_group *g)
{
    struct replica *r = g->replica;

    replica_hook_store(g);
    hash_table_trim(&r->watches.feeds, heap_buckets(r->heap));
    hash_table_trim(&r->watches.by_id, heap_buckets(r->heap));
    if (r->watches.n == 0) {
        hash_table_trim(&r->watches.by_key, heap_buckets(r->heap));
    }
}

static void free_feed(struct feed *f)
{
    struct replica_group *g = f->group;
    struct replica *r = g->replica;

    if (f->push.p != NULL && r->rpc != NULL) {
        rpc_cancel(r->rpc, &f->call);
    }
    heap_free(r->heap, f->push.p, f->push.n);
    while (!link_empty(&f->queue)) {
        watch_item_free(LINK_OWNER(f->queue.next, struct item, link));
    }
    while (!link_empty(&f->subscriptions)) {
        watch_item_free(LINK_OWNER(f->subscriptions.next, struct item, in_feed));
    }
    link_take(&f->in_group);
    link_take(&f->in_due);
    hash_table_remove(&r->watches.feeds, &f->by_session);
    heap_free(r->heap, f, sizeof(*f));
    tidy(g);
}

static void put_head(struct writer *w, const struct feed *f, enum watch_feed_event event)
{
    watch_head_put(w, &(struct watch_head){.epoch = f->group->replica->members.epoch,
                                           .generation = f->generation,
                                           .group = f->group->cluster_number,
                                           .majority = abd_majority(f->group->abd),
                                           .event = event});
}

/* WCH-6. If the message cannot be sent, the client learns of the end by its next heartbeat. */
static void end_feed(struct feed *f)
{
    struct replica *r = f->group->replica;
    struct rpc_question q = {.cookie = REPLICA_WATCH_COOKIE, .head_len = WATCH_HEAD_LEN};

    if (r->rpc != NULL) {
        put_head(&(struct writer){.to = {q.head, sizeof(q.head)}}, f, WATCH_FEED_ENDED);
        (void)rpc_call(r->rpc, r->now_ns, f->session, &q, &(struct rpc_call){0});
    }
    free_feed(f);
}

void replica_watches_end(struct replica_group *g)
{
    while (!link_empty(&g->watches.feeds)) {
        end_feed(LINK_OWNER(g->watches.feeds.next, struct feed, in_group));
    }
}

void replica_watches_end_session(struct replica *r, uint32_t session)
{
    for (struct hash_node *n; (n = hash_table_find(&r->watches.feeds, session)) != NULL;) {
        free_feed(LINK_OWNER(n, struct feed, by_session));
    }
}

void replica_watches_init(struct replica *r, const uint8_t secret[static 16])
{
    static const uint8_t label[] = "avocado watches";
    uint64_t key[2];

    siphash_wide(secret, (struct bytes){label, sizeof(label)}, key);
    memcpy(r->watches.hash_key, key, sizeof(key));
    r->watches.due_ns = UINT64_MAX;
    link_init(&r->watches.due);
}

void replica_watches_init_group(struct replica_group *g)
{
    link_init(&g->watches.feeds);
    link_init(&g->watches.prefixes);
}

/* ---- rights (WCH-8) ---- */

static bool is_allowed(const struct feed *f, enum item_kind kind, struct bytes key)
{
    return replica_access_may_watch(f->group->replica, f->session, key, kind == ITEM_PREFIX);
}

static bool are_all_allowed(const struct feed *f)
{
    for (struct rpc_link *l = f->subscriptions.next; l != &f->subscriptions; l = l->next) {
        const struct item *i = LINK_OWNER(l, struct item, in_feed);

        if (!is_allowed(f, (enum item_kind)i->kind, key_of(i))) {
            return false;
        }
    }
    return true;
}

void replica_watches_judge(struct replica *r, uint32_t session)
{
    for (uint32_t group = r->first_group; group < r->groups_end; group++) {
        struct feed *f = find_feed(r, session, group);

        if (f != NULL && !are_all_allowed(f)) {
            end_feed(f);
        }
    }
}

/* ---- orders of a client (WCH-1) ---- */

static struct item *find_subscription(const struct feed *f, uint64_t id)
{
    const uint64_t hash = hash_of_id(f, id);

    for (struct hash_node *n = hash_table_find(&watches_of(f)->by_id, hash); n != NULL;
         n = hash_chain_find(n->next, hash)) {
        struct item *i = LINK_OWNER(n, struct item, by_id);

        if (i->feed == f && i->id == id) {
            return i;
        }
    }
    return NULL;
}

/* POLICY, ENCLAVE_MEMORY: it is refused. BUSY: the heap has no room at present. */
static enum err subscribe(struct feed *f, const struct watch_order *o)
{
    const enum item_kind kind = o->kind == WATCH_ADD_KEY ? ITEM_KEY : ITEM_PREFIX;
    struct replica_group *g = f->group;
    struct replica *r = g->replica;
    struct item *i;

    if (!is_allowed(f, kind, o->key) || txn_is_record_key(o->key)) {
        return ERR_POLICY;
    }
    if (!is_within_share(f->bytes, r->watches.bytes, cost_of(o->key),
                         heap_limit(r->heap) / SUBSCRIPTIONS_SHARE) ||
        (kind == ITEM_PREFIX &&
         !is_within_share(f->prefixes_n, g->watches.prefixes_n, 1, WATCH_PREFIXES_MAX))) {
        return ERR_ENCLAVE_MEMORY;
    }
    i = watch_item_new(f, kind, o->id, o->key);
    if (i == NULL) {
        return ERR_BUSY;
    }
    watch_item_count(i, 1);
    link_put(&f->subscriptions, &i->in_feed);
    i->by_id.hash = hash_of_id(f, o->id);
    hash_table_add(&r->watches.by_id, heap_buckets(r->heap), &i->by_id);
    if (kind == ITEM_PREFIX) {
        link_put(&g->watches.prefixes, &i->link);
        return OK;
    }
    i->by_key.hash = ~siphash(r->watches.hash_key, o->key);
    if (planted(r->plants, REPLICA_PLANT_WATCH_LOSES_WAKE_UP)) {
        watch_item_set_hash(i, ~i->by_key.hash);
    } else {
        enqueue(i); /* WCH-2: the key may have changed before the order came. */
    }
    return OK;
}

static enum err obey(struct feed *f, struct bytes orders, struct writer *answer)
{
    struct reader r = {.rest = orders};
    struct watch_order o;

    while (watch_order_get(&r, &o)) {
        struct item *former = find_subscription(f, o.id);
        enum err err;

        if (former != NULL) {
            watch_item_free(former);
        }
        err = o.kind == WATCH_DROP ? OK : subscribe(f, &o);
        if (err == ERR_BUSY) {
            return err;
        }
        if (err != OK) {
            watches_of(f)->refused++;
            watch_refusal_put(answer, &(struct watch_refusal){o.id, err});
        }
    }
    return OK;
}

void replica_on_watch(struct replica_group *g, const struct rpc_event *e,
                      const struct client_request *m)
{
    struct replica *r = g->replica;
    struct feed *f = find_feed(r, e->session, g->number);
    struct writer w = {.to = {r->look, sizeof(r->look)}};
    struct watch_ask ask;
    enum err err = watch_ask_decode(m->value, &ask);

    if (err != OK) {
        replica_refuse_client(r, e->request, err);
        return;
    }
    if (ask.is_first) {
        if (f != NULL) {
            free_feed(f);
        }
        f = new_feed(g, e->session, ask.generation);
    }
    if (f == NULL || f->generation != ask.generation) {
        replica_respond(r, e->request,
                        &(struct client_response){.status = ask.is_first ? ERR_BUSY : ERR_CLOSED});
        return;
    }
    put_head(&w, f, WATCH_FEED_GOES_ON);
    err = obey(f, ask.orders, &w);
    if (err != OK) {
        free_feed(f);
        w.len = 0;
    }
    replica_respond(r, e->request,
                    &(struct client_response){.status = err, .value = {r->look, w.len}});
    tidy(g);
    store_balance(r->store);
}

/* ---- writes (WCH-2) ---- */

/* WCH-5: the client will read everything again, so single changes are of no use any more. */
static void overflow(struct feed *f)
{
    for (struct rpc_link *l = f->queue.next, *next; l != &f->queue; l = next) {
        struct item *i = LINK_OWNER(l, struct item, link);

        next = l->next;
        if (i->kind == ITEM_CHANGE) {
            watch_item_free(i);
        }
    }
    f->has_overflowed = true;
    watches_of(f)->overflows++;
    wake(f);
}

static void note_change(const struct item *prefix, struct bytes key, uint64_t key_hash)
{
    const uint64_t hash = key_hash ^ prefix->by_id.hash;
    struct feed *f = prefix->feed;
    struct replica *r = f->group->replica;
    struct item *i;

    for (struct hash_node *n = hash_table_find(&r->watches.by_key, hash); n != NULL;
         n = hash_chain_find(n->next, hash)) {
        const struct item *known = LINK_OWNER(n, struct item, by_key);

        if (known->feed == f && known->id == prefix->id && bytes_equal(key_of(known), key)) {
            return;
        }
    }
    i = watch_item_new_for_queue(prefix, ITEM_CHANGE, key);
    if (i == NULL) {
        overflow(f);
        return;
    }
    watch_item_set_hash(i, hash);
    enqueue(i);
}

/* A prefix covers what a scan of it would list. */
static bool covers(struct bytes prefix, struct bytes key)
{
    return key.n >= prefix.n && memcmp(key.p, prefix.p, prefix.n) == 0 &&
           key_space_of(key) == key_space_of(prefix) && !txn_is_record_key(key);
}

static bool is_newer(struct replica_group *g, struct bytes key, struct tag tag)
{
    struct store_entry held;

    return store_find_with(g->store, key, HOLDS_BYPASSED, &held) != OK ||
           tag_compare(tag, held.tag) > 0;
}

void replica_watches_before_write(struct replica_group *g, struct bytes key, struct tag tag)
{
    struct replica_watches *s = &g->replica->watches;
    const uint64_t hash = siphash(s->hash_key, key);
    bool is_known_newer = false;
    struct item *i;

    while ((i = watch_item_find_key(hash_table_find(&s->by_key, hash), hash, key)) != NULL) {
        watch_item_set_hash(i, ~hash);
        enqueue(i);
    }
    for (struct rpc_link *l = g->watches.prefixes.next; l != &g->watches.prefixes; l = l->next) {
        const struct item *prefix = LINK_OWNER(l, struct item, link);

        if (!prefix->feed->has_overflowed && covers(key_of(prefix), key)) {
            if (!is_known_newer && !is_newer(g, key, tag)) {
                return;
            }
            is_known_newer = true;
            note_change(prefix, key, hash);
        }
    }
}

/* WCH-13. Without room for the tag, the client treats the absence as a change (WCH-12). */
static void remember_tombstone(struct item *subscription, struct tag tag)
{
    const struct bytes bytes = {(const uint8_t *)&tag, sizeof(tag)};
    struct item *collected = watch_item_collected(subscription);

    if (collected != NULL) {
        bytes_copy(collected->key, bytes);
        return;
    }
    collected = watch_item_new_for_queue(subscription, ITEM_COLLECTED, bytes);
    if (collected != NULL) {
        link_put(&subscription->link, &collected->link);
    }
}

void replica_watches_before_removal(struct replica_group *g, struct bytes key)
{
    const struct replica_watches *s = &g->replica->watches;
    const uint64_t hash = ~siphash(s->hash_key, key);
    struct item *i = watch_item_find_key(hash_table_find(&s->by_key, hash), hash, key);
    struct store_entry held;

    if (i == NULL || store_find_with(g->store, key, HOLDS_BYPASSED, &held) != OK ||
        !held.tombstone || planted(g->replica->plants, REPLICA_PLANT_WATCH_FORGETS_TOMBSTONE)) {
        return;
    }
    for (; i != NULL; i = watch_item_find_key(i->by_key.next, hash, key)) {
        remember_tombstone(i, held.tag);
    }
}

/* ---- pushes (WCH-2) ---- */

static void put_collected_notice(const struct item *collected, struct writer *w)
{
    struct watch_notice n = {.id = collected->id, .state = LOOK_TOMBSTONE, .follows_write = true};

    memcpy(&n.tag, collected->key, sizeof(n.tag));
    watch_notice_put(w, &n);
}

/* Writes as many notices as fit. Returns the first item that is left, or the head of the queue. */
static struct rpc_link *put_notices(struct feed *f, struct writer *w)
{
    struct rpc_link *l = f->queue.next;

    abd_set_time(f->group->abd, f->group->replica->now_ns);
    for (; l != &f->queue; l = l->next) {
        const struct item *i = LINK_OWNER(l, struct item, link);
        const struct item *collected = watch_item_collected(i);
        const size_t notices_n = i->kind == ITEM_COLLECTED ? 2 : 1;
        struct watch_notice n = {.id = i->id,
                                 .follows_write = i->kind == ITEM_CHANGE || i->was_pushed};
        struct look_item held;

        n.key = i->kind == ITEM_CHANGE ? key_of(i) : (struct bytes){0};
        if (w->to.n - w->len < notices_n * WATCH_NOTICE_LEN + n.key.n) {
            break;
        }
        if (i->kind == ITEM_COLLECTED) {
            continue; /* It is sent with the next item, and there is room for both. */
        }
        held = abd_show_version(f->group->abd, key_of(i), &n.ttl_ms);
        if (held.state == LOOK_ABSENT && collected != NULL) {
            put_collected_notice(collected, w);
        }
        n.state = held.state;
        n.tag = held.tag;
        watch_notice_put(w, &n);
    }
    return l;
}

/* Fails for lack of memory, or if the session is about to end. Nothing has changed then. */
static enum err push(struct feed *f)
{
    struct replica *r = f->group->replica;
    struct writer w = {.to = {r->look, WATCH_BODY_MAX}};
    struct rpc_question q = {.cookie = REPLICA_WATCH_COOKIE | (uint64_t)f->group->number << 32 |
                                       f->generation};
    const struct rpc_link *rest;
    uint8_t *body;
    enum err err;

    put_head(&w, f, f->has_overflowed ? WATCH_FEED_OVERFLOWED : WATCH_FEED_GOES_ON);
    rest = put_notices(f, &w);
    body = heap_alloc(r->heap, w.len);
    if (body == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memcpy(body, r->look, w.len);
    q.value = (struct bytes){body, w.len};
    err = rpc_call(r->rpc, r->now_ns, f->session, &q, &f->call);
    if (err != OK) {
        heap_free(r->heap, body, w.len);
        return err;
    }
    f->push = (struct mbytes){body, w.len};
    f->has_overflowed = false;
    while (f->queue.next != rest) {
        struct item *i = LINK_OWNER(f->queue.next, struct item, link);

        r->watches.notices += i->kind != ITEM_COLLECTED;
        if (i->kind != ITEM_KEY) {
            watch_item_free(i);
        } else {
            i->was_pushed = true;
            link_take(&i->link);
            watch_item_set_hash(i, ~i->by_key.hash);
        }
    }
    return OK;
}

void replica_watches_tick(struct replica *r)
{
    struct replica_watches *s = &r->watches;

    for (struct rpc_link *l = s->due.next, *next; l != &s->due; l = next) {
        next = l->next;
        if (push(LINK_OWNER(l, struct feed, in_due)) == OK) {
            link_take(l);
        }
    }
    s->due_ns = link_empty(&s->due) ? UINT64_MAX : r->now_ns + RETRY_NS;
}

void replica_watches_pushed(struct replica *r, const struct rpc_event *e)
{
    struct feed *f = find_feed(r, e->session, (uint8_t)(e->cookie >> 32));

    if (f == NULL || f->generation != (uint32_t)e->cookie) {
        return;
    }
    heap_free(r->heap, f->push.p, f->push.n);
    f->push = (struct mbytes){0};
    if (e->kind == RPC_EVENT_RESPONSE && e->body.n == 1 && e->body.p[0] == 1) {
        wake(f);
    } else {
        free_feed(f);
    }
}
