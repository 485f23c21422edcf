// SPDX-License-Identifier: Apache-2.0
/* Keeps the subscriptions at all voters, and knows whether a majority has them (WCH-1, WCH-6). */
#include "client/watch/watch_internal.h"
#include "common/index_shard.h"

enum {
    HEARTBEAT_MS = 1000,
    REOPEN_MS = 100,
    RETRY_MS = 1,
    DROP_MS = 20, /* A drop waits so long for an order that it can travel with. */
    INTERRUPTED_MS = 2000,
};

_Static_assert((int)WATCH_COOKIE > (int)PROBE_COOKIE && (int)WATCH_COOKIE < (int)LOOK_COOKIE,
               "kept apart");

static uint32_t bit(uint32_t place)
{
    return UINT32_C(1) << place;
}

static uint32_t first_of(uint32_t places)
{
    return (uint32_t)__builtin_ctz(places);
}

static struct subscription *subscription_at(struct rpc_link *l)
{
    return LINK_OWNER(l, struct subscription, link);
}

static void feeds_due(struct watches *s, uint64_t at_ns)
{
    s->feeds_due_ns = watch_sooner(s->feeds_due_ns, at_ns);
    watch_due(s, at_ns);
}

/* ---- who has a subscription ---- */

/* The feeds that have acknowledged this id, if those of one epoch are a majority; else 0. */
static uint32_t majority_with(const struct watch_part *p, uint64_t id)
{
    uint32_t places = 0, needed = UINT32_MAX;
    uint64_t epoch = 1;

    for (uint32_t left = p->open; left != 0; left &= left - 1) {
        const struct watch_feed *f = &p->feeds[first_of(left)];

        if (f->epoch > epoch) {
            epoch = f->epoch;
            places = 0;
        }
        if (f->epoch == epoch && f->acked_id >= id) {
            places |= bit(first_of(left));
            needed = f->majority;
        }
    }
    return (uint32_t)__builtin_popcount(places) >= needed ? places : 0;
}

static bool is_subscribed(const struct watcher *w)
{
    for (const struct subscription *u = w->subscriptions; u != NULL; u = u->next) {
        if (majority_with(u->part, u->id) == 0) {
            return false;
        }
    }
    return w->subscriptions != NULL;
}

void watch_request_rescan(struct watcher *w)
{
    w->needs_rescan = true;
    feeds_due(w->watches, 0);
}

/* The next notice of each key is news. */
static void forget_states(struct watcher *w)
{
    for (struct rpc_link *l = w->keys.next; l != &w->keys; l = l->next) {
        struct watch_key *k = LINK_OWNER(l, struct watch_key, in_watcher);

        k->shown.is_known = k->agreed.is_known = false;
    }
}

bool watch_begin_rescan(struct watcher *w)
{
    w->needs_rescan = !is_subscribed(w);
    if (w->needs_rescan) {
        return false;
    }
    for (struct subscription *u = w->subscriptions; u != NULL; u = u->next) {
        u->places = majority_with(u->part, u->id);
    }
    forget_states(w);
    w->is_interrupted = false;
    w->rescans++;
    return true;
}

/* WCH-5: a prefix stays whole as long as a majority has had it without a gap. */
static void leave_prefixes(struct watches *s, const struct watch_part *p, uint32_t place)
{
    for (struct rpc_link *l = s->of_prefixes.next; l != &s->of_prefixes; l = l->next) {
        struct watcher *w = LINK_OWNER(l, struct watcher, link);

        for (struct subscription *u = w->subscriptions; u != NULL; u = u->next) {
            if (u->part != p || (u->places & bit(place)) == 0) {
                continue;
            }
            u->places &= ~bit(place);
            if (__builtin_popcount(u->places) < p->feeds[place].majority &&
                !planted(s->core->plants, CORE_PLANT_WATCH_HIDES_GAP)) {
                watch_request_rescan(w);
            }
        }
    }
}

/* WCH-7. The next event says that the watch works again, even if nothing has changed. */
static void interrupt(struct watcher *w)
{
    if (w->is_interrupted) {
        return;
    }
    w->is_interrupted = true;
    w->needs_rescan = w->options.is_prefix;
    forget_states(w);
    watcher_tell(w, WATCH_INTERRUPTED);
}

void watch_resume(struct watcher *w)
{
    link_take(&w->turn.link);
    w->is_interrupted = false;
    if (w->subscriptions->part->is_interrupted) {
        interrupt(w);
    }
}

static void judge_coverage(struct watches *s, struct watch_part *p)
{
    const uint64_t now_ns = s->core->now_ns;

    if (link_empty(&p->adds) || majority_with(p, 0) != 0) {
        p->uncovered_ns = UINT64_MAX;
        p->is_interrupted = false;
        return;
    }
    p->uncovered_ns = watch_sooner(p->uncovered_ns, now_ns);
    if (now_ns - p->uncovered_ns < INTERRUPTED_MS * WATCH_MS) {
        feeds_due(s, p->uncovered_ns + INTERRUPTED_MS * WATCH_MS);
    } else if (!p->is_interrupted) {
        p->is_interrupted = true;
        for (struct rpc_link *l = p->adds.next; l != &p->adds; l = l->next) {
            interrupt(subscription_at(l)->watcher);
        }
    }
}

/* ---- feeds ---- */

static void end_request(struct watches *s, const struct watch_part *p, uint32_t place,
                        struct watch_feed *f)
{
    struct session *session = core_session(s->core, place, p->shard);

    heap_free(s->heap, f->body.p, f->body.n);
    f->body = (struct mbytes){0};
    if (f->has_slot && session->index == f->session && session->in_rpc > 0) {
        session->in_rpc--;
        core_pump(s->core, session);
    }
    f->has_slot = false;
}

/* The replica forgets the feed when another is opened, or when a push of it is refused. */
static void close_feed(struct watches *s, struct watch_part *p, uint32_t place, uint32_t pause_ms)
{
    struct watch_feed *f = &p->feeds[place];

    if (f->body.p != NULL) {
        rpc_cancel(s->core->rpc, &f->call);
    }
    end_request(s, p, place, f);
    leave_prefixes(s, p, place);
    watch_note_gap(p, place);
    p->open &= ~bit(place);
    *f = (struct watch_feed){.due_ns = s->core->now_ns + pause_ms * WATCH_MS};
    feeds_due(s, 0);
}

static void open_feed(struct watches *s, struct watch_part *p, uint32_t place)
{
    s->last_generation += s->last_generation == UINT32_MAX ? 2 : 1;
    p->feeds[place] = (struct watch_feed){.generation = s->last_generation,
                                          .session = core_session(s->core, place, p->shard)->index,
                                          .last_add = &p->adds,
                                          .last_drop = p->drops.prev};
    p->open |= bit(place);
}

/* Writes the orders that fit, and moves the cursors of `f` past them. */
static void put_orders(struct writer *w, struct watch_part *p, struct watch_feed *f)
{
    while (f->last_drop->next != &p->drops && w->to.n - w->len >= WATCH_ORDER_LEN) {
        f->last_drop = f->last_drop->next;
        watch_order_put(
            w, &(struct watch_order){.kind = WATCH_DROP, .id = subscription_at(f->last_drop)->id});
    }
    while (f->last_add->next != &p->adds) {
        const struct subscription *u = subscription_at(f->last_add->next);
        const struct watch_options *o = &u->watcher->options;

        if (w->to.n - w->len < WATCH_ORDER_LEN + o->key.n) {
            return;
        }
        watch_order_put(w, &(struct watch_order){o->is_prefix ? WATCH_ADD_PREFIX : WATCH_ADD_KEY,
                                                 u->id, o->key});
        f->last_add = f->last_add->next;
        f->sent_id = u->id;
    }
}

/* Nothing changes if it fails. */
static enum err ask(struct watches *s, struct watch_part *p, uint32_t place)
{
    struct watch_feed *f = &p->feeds[place], next = *f;
    struct writer w = {.to = {s->body, sizeof(s->body)}};
    struct client_request m = {.op = CLIENT_WATCH, .timeout_ms = 1, .group = (uint8_t)p->group};
    struct rpc_question q = {.cookie =
                                 (uint64_t)f->generation << 32 | WATCH_COOKIE << 24 | p->group};
    enum err err;

    watch_ask_put_head(&w, &(struct watch_ask){f->generation, f->sent_id == 0, {0}});
    put_orders(&w, p, &next);
    next.body = (struct mbytes){heap_alloc(s->heap, w.len), w.len};
    if (next.body.p == NULL) {
        return ERR_FULL;
    }
    memcpy(next.body.p, s->body, w.len);
    q.value = m.value = (struct bytes){next.body.p, w.len};
    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    err = rpc_call(s->core->rpc, s->core->now_ns, f->session, &q, &next.call);
    if (err != OK) {
        heap_free(s->heap, next.body.p, w.len);
        return err;
    }
    for (struct rpc_link *l = f->last_drop; l != next.last_drop; l = l->next) {
        subscription_at(l->next)->places &= ~bit(place);
    }
    *f = next;
    f->asked_ns = s->core->now_ns;
    return OK;
}

static bool has_orders(const struct watch_part *p, const struct watch_feed *f)
{
    return f->last_add->next != &p->adds || f->last_drop->next != &p->drops;
}

static void tend_feed(struct watches *s, struct watch_part *p, uint32_t place)
{
    struct core *c = s->core;
    struct session *session = core_session(c, place, p->shard);
    struct watch_feed *f = &p->feeds[place];
    const bool is_able = session->up && (c->map.at[p->group] & bit(place)) != 0;

    if (f->generation != 0 && (!is_able || f->session != session->index)) {
        close_feed(s, p, place, 0);
    }
    if (!is_able || f->body.p != NULL ||
        (link_empty(&p->adds) && (f->generation == 0 || (!has_orders(p, f) && !f->has_slot)))) {
        return;
    }
    if (f->due_ns > c->now_ns) {
        feeds_due(s, f->due_ns);
        return;
    }
    if (f->generation == 0) {
        open_feed(s, p, place);
    }
    /* The slot is counted first, or waiting operations would take each one that becomes free. */
    session->in_rpc += !f->has_slot;
    f->has_slot = true;
    if (ask(s, p, place) != OK) {
        feeds_due(s, c->now_ns + RETRY_MS * WATCH_MS);
    }
}

/* ---- subscriptions ---- */

static void unlink_subscription(struct subscription *u)
{
    struct watch_part *p = u->part;

    for (uint32_t left = p->open; left != 0; left &= left - 1) {
        struct watch_feed *f = &p->feeds[first_of(left)];

        f->last_add = f->last_add == &u->link ? u->link.prev : f->last_add;
        f->last_drop = f->last_drop == &u->link ? u->link.prev : f->last_drop;
    }
    link_take(&u->link);
}

static void free_sent_drops(struct watches *s, struct watch_part *p)
{
    while (!link_empty(&p->drops) && (subscription_at(p->drops.next)->places & p->open) == 0) {
        struct subscription *u = subscription_at(p->drops.next);

        unlink_subscription(u);
        heap_free(s->heap, u, sizeof(*u));
    }
}

static void hasten(struct watches *s, struct watch_part *p, uint64_t at_ns)
{
    for (uint32_t left = p->open; left != 0; left &= left - 1) {
        struct watch_feed *f = &p->feeds[first_of(left)];

        f->due_ns = watch_sooner(f->due_ns, at_ns);
    }
    feeds_due(s, at_ns);
}

static struct watch_part *part_at(struct watches *s, uint32_t shard, uint32_t group)
{
    struct watch_part **p = &s->parts[core_part_at(s->core, shard, group)];

    if (*p == NULL && (*p = heap_zalloc(s->heap, sizeof(**p))) != NULL) {
        (*p)->shard = shard;
        (*p)->group = group;
        (*p)->uncovered_ns = UINT64_MAX;
        link_init(&(*p)->adds);
        link_init(&(*p)->drops);
    }
    return *p;
}

static enum err subscribe_in(struct watcher *w, uint32_t shard, uint32_t group)
{
    struct watches *s = w->watches;
    struct watch_part *p = part_at(s, shard, group);
    struct subscription *u = p == NULL ? NULL : heap_alloc(s->heap, sizeof(*u));

    if (u == NULL) {
        return ERR_FULL;
    }
    *u = (struct subscription){
        .next = w->subscriptions, .watcher = w, .part = p, .id = w->by_id.hash};
    w->subscriptions = u;
    link_put(&p->adds, &u->link);
    hasten(s, p, 0);
    if (p->is_interrupted) {
        interrupt(w);
    }
    return OK;
}

static enum err subscribe(struct watcher *w)
{
    struct watches *s = w->watches;
    const struct watch_options *o = &w->options;
    const uint32_t first = o->is_prefix ? 0 : core_part_of(s->core, o->key);
    const uint32_t end = o->is_prefix ? core_parts(s->core) : first + 1;

    w->by_id.hash = ++s->last_id;
    w->serial = w->serial == 0 ? s->last_id : w->serial;
    hash_table_add(&s->by_id, heap_buckets(s->heap), &w->by_id);
    w->needs_rescan = o->is_prefix;
    for (uint32_t part = first, shard, group; part < end; part++) {
        TRY(core_part(s->core, part, &shard, &group) ? subscribe_in(w, shard, group) : OK);
    }
    return OK;
}

void watch_unsubscribe(struct watcher *w)
{
    struct watches *s = w->watches;

    hash_table_remove(&s->by_id, &w->by_id);
    for (struct subscription *u; (u = w->subscriptions) != NULL;) {
        w->subscriptions = u->next;
        unlink_subscription(u);
        u->watcher = NULL;
        u->places = u->part->open;
        link_put(&u->part->drops, &u->link);
        hasten(s, u->part, s->core->now_ns + DROP_MS * WATCH_MS);
    }
}

/* ---- parts ---- */

/* It has no subscriptions, and rpc has no request of it. */
static void free_part(struct watches *s, struct watch_part *p)
{
    p->open = 0;
    free_sent_drops(s, p);
    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        heap_free(s->heap, p->feeds[place].body.p, p->feeds[place].body.n);
    }
    heap_free(s->heap, p, sizeof(*p));
}

void watch_feeds_fini(struct watches *s)
{
    for (uint32_t i = 0; i < PARTS_MAX; i++) {
        if (s->parts[i] != NULL) {
            free_part(s, s->parts[i]);
            s->parts[i] = NULL;
        }
    }
}

static void resubscribe(struct watcher *w)
{
    if (w->failure == OK && w->serial != 0 && subscribe(w) != OK) {
        watcher_fail(w, ERR_FULL);
    }
}

static void for_all_watchers(struct watches *s, void (*fn)(struct watcher *w))
{
    struct rpc_link *lists[] = {&s->of_keys, &s->of_prefixes};

    for (size_t i = 0; i < 2; i++) {
        for (struct rpc_link *l = lists[i]->next; l != lists[i]; l = l->next) {
            fn(LINK_OWNER(l, struct watcher, link));
        }
    }
}

/* GROW-9: after a split every watcher subscribes anew. */
static void follow_parts(struct watches *s)
{
    if (s->shards_n == s->core->config.shards_n && s->groups_n == s->core->map.groups_n) {
        return;
    }
    for_all_watchers(s, watch_unsubscribe);
    for (uint32_t i = 0; i < PARTS_MAX; i++) {
        while (s->parts[i] != NULL && s->parts[i]->open != 0) {
            close_feed(s, s->parts[i], first_of(s->parts[i]->open), 0);
        }
    }
    watch_feeds_fini(s);
    s->shards_n = s->core->config.shards_n;
    s->groups_n = s->core->map.groups_n;
    for_all_watchers(s, resubscribe);
}

enum err watch_subscribe(struct watcher *w)
{
    follow_parts(w->watches);
    return subscribe(w);
}

void watch_feeds_tick(struct watches *s)
{
    follow_parts(s);
    s->feeds_due_ns = UINT64_MAX;
    for (uint32_t i = 0; i < core_parts(s->core); i++) {
        struct watch_part *p = s->parts[i];

        if (p == NULL) {
            continue;
        }
        for (uint32_t left = p->open | s->core->map.at[p->group]; left != 0; left &= left - 1) {
            tend_feed(s, p, first_of(left));
        }
        free_sent_drops(s, p);
        judge_coverage(s, p);
    }
    for (struct rpc_link *l = s->of_prefixes.next; l != &s->of_prefixes; l = l->next) {
        struct watcher *w = LINK_OWNER(l, struct watcher, link);

        if (w->needs_rescan && is_subscribed(w)) {
            watcher_tell(w, WATCH_RESCAN);
        }
    }
}

/* ---- what replicas say ---- */

static uint32_t place_of(const struct rpc_event *e)
{
    return (e->session & INDEX_SLOT_MASK) / SHARDS_MAX;
}

/* The part that has this feed open at the session of the event, or NULL. */
static struct watch_part *find_part(const struct watches *s, const struct rpc_event *e,
                                    uint32_t group, uint32_t generation)
{
    const uint32_t part = core_part_at(s->core, (e->session & INDEX_SLOT_MASK) % SHARDS_MAX, group);
    struct watch_part *p = part < PARTS_MAX ? s->parts[part] : NULL;
    const struct watch_feed *f = p == NULL ? NULL : &p->feeds[place_of(e)];

    return f != NULL && f->generation == generation && f->session == e->session ? p : NULL;
}

static void take_head(struct watch_feed *f, const struct watch_head *h)
{
    f->epoch = h->epoch + 1;
    f->majority = h->majority;
}

void watch_on_answer(struct core *c, const struct rpc_event *e)
{
    struct watches *s = c->watches;
    struct watch_part *p = find_part(s, e, (uint8_t)e->cookie, (uint32_t)(e->cookie >> 32));
    struct watch_feed *f = p == NULL ? NULL : &p->feeds[place_of(e)];
    struct client_response m = {.status = ERR_CLOSED};
    struct watch_refusal refusal;
    struct watch_head head;
    struct reader r;

    if (f == NULL) {
        return;
    }
    end_request(s, p, place_of(e), f);
    r = (struct reader){.failed = e->kind != RPC_EVENT_RESPONSE ||
                                  client_response_decode(e->body, &m) != OK || m.status != OK};
    r.rest = m.value;
    if (watch_head_get(&r, &head)) {
        take_head(f, &head);
        watch_note_feed_answered(p, place_of(e), c->now_ns);
        f->acked_id = f->sent_id;
        f->due_ns = c->now_ns + (has_orders(p, f) ? 0 : HEARTBEAT_MS * WATCH_MS);
    }
    while (watch_refusal_get(&r, &refusal)) {
        struct watcher *w = watcher_find(s, refusal.id);

        if (w != NULL) {
            watcher_fail(w, refusal.err);
        }
    }
    if (r.failed) {
        close_feed(s, p, place_of(e), REOPEN_MS);
    }
    feeds_due(s, 0);
}

static void take_push(struct watches *s, struct watch_part *p, uint32_t place,
                      const struct watch_head *head, struct reader *r)
{
    struct watch_notice notice, previous = {0};

    if (head->event == WATCH_FEED_ENDED) {
        close_feed(s, p, place, 0);
        return;
    }
    take_head(&p->feeds[place], head);
    for (struct rpc_link *l = s->of_prefixes.next;
         head->event == WATCH_FEED_OVERFLOWED && l != &s->of_prefixes; l = l->next) {
        watch_request_rescan(LINK_OWNER(l, struct watcher, link));
    }
    while (watch_notice_get(r, &notice)) {
        struct watcher *w = watcher_find(s, notice.id);

        if (w != NULL) {
            watch_key_hear(w, p, place, &notice, &previous);
        }
        previous = notice;
    }
    if (r->failed) {
        close_feed(s, p, place, REOPEN_MS);
    }
}

void watch_on_push(struct core *c, const struct rpc_event *e)
{
    struct reader r = {.rest = e->body};
    struct watch_part *p = NULL;
    struct watch_head head;
    struct mbytes answer;

    if (c->watches != NULL && watch_head_get(&r, &head)) {
        p = find_part(c->watches, e, head.group, head.generation);
    }
    if (p != NULL) {
        take_push(c->watches, p, place_of(e), &head, &r);
    }
    if (rpc_reply_begin(c->rpc, e->request, 1, &answer) == OK) {
        answer.p[0] = p != NULL;
        rpc_reply_send(c->rpc, e->request, 1);
    }
}
