// SPDX-License-Identifier: Apache-2.0
/*
 * The notice of one replica is only a hint, for its write may not have reached a majority. It is
 * confirmed by equal notices of a majority (WCH-3), or by a probe: a read that this replica
 * coordinates. A confirmed change becomes an event, with a fetch if its value is wanted (WCH-4).
 */
#include "client/watch/watch_internal.h"

enum {
    PROBE_AFTER_MS = 10,
    PROBE_INTENT_AFTER_MS = 100, /* Most transactions have ended by then. */
    PROBE_TIMEOUT_MS = 1000,
    PATIENT_TIMEOUT_MS = 3 * WATCH_PATIENCE_MS, /* of a read that has to outlast an intent */
    RETRY_MS = 100,
    EXPIRY_MS_MAX = 3600 * 1000,
    /* Of one prefix. Idle keys are kept so that the late notice of a replica causes no event. */
    KEYS_KEPT = 1024,
    KEYS_MAX = 16384,
    VALUE_BYTES_MAX = 4 << 20,
};

static struct bytes key_of(const struct watch_key *k)
{
    return (struct bytes){k->key, k->key_len};
}

static uint64_t in_ms(const struct watches *s, uint64_t ms)
{
    return s->core->now_ns + ms * WATCH_MS;
}

static void enqueue(struct rpc_link *queue, struct rpc_link *l)
{
    if (link_empty(l)) {
        link_put(queue, l);
    }
}

/* ---- life ---- */

static void free_read(struct watches *s, struct watch_read *r)
{
    if (r->key != NULL) {
        *(r->is_probe ? &r->key->probe : &r->key->fetch) = NULL;
    }
    *(r->is_probe ? &s->probes_n : &s->fetches_n) -= 1;
    s->value_bytes -= r->result.value.n;
    link_take(&r->link);
    heap_free(s->heap, r->value.p, r->value.n);
    heap_free(s->heap, r, sizeof(*r));
    if (!link_empty(&s->probes) || !link_empty(&s->fetches)) {
        watch_due(s, 0);
    }
}

static void abandon(struct watches *s, struct watch_read *r)
{
    if (r != NULL && r->has_ended) {
        free_read(s, r);
    } else if (r != NULL) {
        r->key = NULL;
    }
}

struct watch_key *watch_key_new(struct watcher *w, struct bytes key)
{
    struct watches *s = w->watches;
    struct watch_key *k = watch_timer_reserve(s) ? heap_zalloc(s->heap, sizeof(*k) + key.n) : NULL;

    if (k != NULL) {
        k->watcher = w;
        k->turn.is_key = true;
        k->probe_ns = k->expiry_ns = k->retry_ns = UINT64_MAX;
        k->key_len = (uint16_t)key.n;
        bytes_copy(k->key, key);
        link_init(&k->in_probes);
        link_init(&k->in_fetches);
        link_init(&k->turn.link);
        link_put(&w->keys, &k->in_watcher);
        w->keys_n++;
        s->keys_n++;
    }
    return k;
}

void watch_key_free(struct watch_key *k)
{
    struct watches *s = k->watcher->watches;

    abandon(s, k->probe);
    abandon(s, k->fetch);
    k->probe_ns = k->expiry_ns = k->retry_ns = UINT64_MAX;
    watch_timer_update(k);
    hash_table_remove(&s->by_key, &k->by_key);
    link_take(&k->in_watcher);
    link_take(&k->in_probes);
    link_take(&k->in_fetches);
    link_take(&k->turn.link);
    k->watcher->keys_n--;
    s->keys_n--;
    heap_free(s->heap, k, sizeof(*k) + k->key_len);
}

void watch_keys_fini(struct watches *s)
{
    while (!link_empty(&s->reads)) {
        free_read(s, LINK_OWNER(s->reads.next, struct watch_read, link));
    }
    watch_timers_free(s);
}

static bool is_idle(const struct watch_key *k)
{
    return k->hints_n == 0 && !k->is_stale && k->probe == NULL && k->fetch == NULL &&
           link_empty(&k->turn.link);
}

/* Looks at the two oldest keys, so that the idle ones go faster than new ones come. */
static void forget_idle_keys(struct watcher *w)
{
    for (int i = 0; i < 2 && w->keys_n >= KEYS_KEPT; i++) {
        struct watch_key *k = LINK_OWNER(w->keys.next, struct watch_key, in_watcher);

        if (is_idle(k)) {
            watch_key_free(k);
        } else {
            link_take(&k->in_watcher);
            link_put(&w->keys, &k->in_watcher);
        }
    }
}

/* Finds or makes the record of a key under a prefix. NULL: there is no room for it. */
static struct watch_key *key_under(struct watcher *w, struct bytes key)
{
    struct watches *s = w->watches;
    const uint64_t hash = siphash(s->hash_key, key) + w->serial;
    struct watch_key *k;

    for (struct hash_node *n = hash_table_find(&s->by_key, hash); n != NULL;
         n = hash_chain_find(n->next, hash)) {
        k = LINK_OWNER(n, struct watch_key, by_key);
        if (k->watcher == w && bytes_equal(key_of(k), key)) {
            link_take(&k->in_watcher);
            link_put(&w->keys, &k->in_watcher);
            return k;
        }
    }
    forget_idle_keys(w);
    k = w->keys_n < KEYS_MAX ? watch_key_new(w, key) : NULL;
    if (k != NULL) {
        k->by_key.hash = hash;
        hash_table_add(&s->by_key, heap_buckets(s->heap), &k->by_key);
    }
    return k;
}

/* ---- changes ---- */

/*
 * Whether a state is worth an event. Absence after absence is one only if a new tombstone shows
 * that the key was written in between.
 */
static bool is_news(const struct watch_key *k, struct key_state now)
{
    const bool is_other = tag_compare_fields(now.tag, k->shown.tag) != 0;

    if (!k->shown.is_known || now.is_absent != k->shown.is_absent) {
        return true;
    }
    return is_other && (!now.is_absent || (!tag_is_zero(now.tag) && k->has_baseline));
}

/* Returns whether it was news. */
static bool show(struct watch_key *k, struct key_state now)
{
    const bool was_news = is_news(k, now);

    if (was_news || !tag_is_zero(now.tag)) { /* WCH-13: a collected tombstone stays known. */
        k->shown = now;
    }
    k->has_baseline = true;
    return was_news;
}

static void want_fetch(struct watch_key *k)
{
    k->is_stale = true;
    if (k->fetch == NULL && k->retry_ns == UINT64_MAX) {
        enqueue(&k->watcher->watches->fetches, &k->in_fetches);
        watch_due(k->watcher->watches, 0);
    }
}

/* A majority has held this state or a later one, so every read from now on finds as much. */
static void confirm(struct watch_key *k, struct key_state now)
{
    if (k->watcher->options.is_keys_only) {
        if (show(k, now)) {
            enqueue(&k->watcher->watches->events, &k->turn.link);
        }
    } else if (is_news(k, now)) {
        /* The fetch may find the key absent again, and its tombstone collected. */
        k->shown.is_known = k->shown.is_known && !k->shown.is_absent;
        want_fetch(k);
    } else if (k->fetch != NULL) {
        want_fetch(k);
    } else {
        (void)show(k, now);
    }
}

/* WCH-10: a key that nobody reads may outlast its time, so its watcher reads it then. */
static void expect_expiry(struct watch_key *k, uint64_t ttl_ms)
{
    k->expiry_ns = ttl_ms == 0 || k->watcher->options.is_prefix
                       ? UINT64_MAX
                       : in_ms(k->watcher->watches, watch_sooner(ttl_ms + 1, EXPIRY_MS_MAX));
}

/* ---- hints ---- */

static struct watch_part *part_of(const struct watch_key *k)
{
    const struct watcher *w = k->watcher;

    return w->options.is_prefix ? w->watches->parts[core_part_of(w->watches->core, key_of(k))]
                                : w->subscriptions->part;
}

static void remove_hint(struct watch_key *k, uint32_t i)
{
    k->hints_n--;
    memmove(&k->hints[i], &k->hints[i + 1], (k->hints_n - i) * sizeof(k->hints[0]));
}

/* Removes the hint of a place, and those of closed feeds: if their write completes, a majority
 * without them tells of it. */
static void prune_hints(struct watch_key *k, const struct watch_part *p, uint32_t place)
{
    for (uint32_t i = k->hints_n; i-- > 0;) {
        const struct watch_hint *h = &k->hints[i];

        if (h->place == place || p == NULL || p->feeds[h->place].generation != h->generation) {
            remove_hint(k, i);
        }
    }
}

/* The others have a round trip or two to tell the same. */
static void schedule_probe(struct watch_key *k)
{
    struct watches *s = k->watcher->watches;
    uint64_t ms = PROBE_INTENT_AFTER_MS;

    for (uint32_t i = 0; i < k->hints_n; i++) {
        ms = k->hints[i].state == LOOK_ASK ? ms : PROBE_AFTER_MS;
    }
    k->probe_ns = k->hints_n == 0 || planted(s->core->plants, CORE_PLANT_WATCH_NO_PROBE)
                      ? UINT64_MAX
                      : watch_sooner(k->probe_ns, in_ms(s, ms) + 2 * core_round_trip_ns(s->core));
    watch_timer_update(k);
}

static bool agrees(const struct watch_part *p, const struct watch_hint *a,
                   const struct watch_hint *b)
{
    return a->state != LOOK_ASK && a->state == b->state &&
           tag_compare_fields(a->tag, b->tag) == 0 &&
           p->feeds[a->place].epoch == p->feeds[b->place].epoch;
}

/* WCH-3 */
static void add_hint(struct watch_key *k, const struct watch_part *p, const struct watch_hint *h)
{
    uint32_t votes = 1;

    for (uint32_t i = 0; i < k->hints_n; i++) {
        votes += agrees(p, h, &k->hints[i]);
    }
    if (h->state == LOOK_ASK || votes < p->feeds[h->place].majority) {
        if (k->hints_n == NODES_MAX) { /* The oldest is of a replica that has lost its vote. */
            remove_hint(k, 0);
        }
        k->hints[k->hints_n++] = *h;
        return;
    }
    for (uint32_t i = k->hints_n; i-- > 0;) {
        if (agrees(p, h, &k->hints[i])) {
            remove_hint(k, i);
        }
    }
    k->agreed = (struct key_state){h->tag, true, h->state != LOOK_LIVE};
    k->probe_ns = UINT64_MAX;
    confirm(k, k->agreed);
}

/* WCH-12: a version never returns, but absence does once the tombstone has been collected. */
static bool is_known_already(const struct watch_key *k, const struct watch_notice *n)
{
    if (n->state == LOOK_ASK || !k->agreed.is_known ||
        tag_compare_fields(n->tag, k->agreed.tag) != 0) {
        return false;
    }
    return n->state != LOOK_ABSENT ||
           (k->shown.is_known && k->shown.is_absent && k->probe == NULL && k->fetch == NULL);
}

/* WCH-13: a notice of absence may follow only a late copy of the delete that has been shown. */
static bool follows_unknown_write(const struct watch_key *k, const struct watch_notice *n,
                                  const struct watch_notice *previous)
{
    const bool names_shown_tombstone = !k->watcher->options.is_prefix && previous->id == n->id &&
                                       previous->state == LOOK_TOMBSTONE &&
                                       tag_compare_fields(previous->tag, k->shown.tag) == 0;

    return n->follows_write && !names_shown_tombstone;
}

void watch_key_hear(struct watcher *w, struct watch_part *p, uint32_t place,
                    const struct watch_notice *n, const struct watch_notice *previous)
{
    const struct watch_hint h = {n->tag, p->feeds[place].generation, (uint8_t)place,
                                 (uint8_t)n->state};
    struct watch_key *k;

    if (w->options.is_prefix != (n->key.n != 0)) {
        return;
    }
    k = w->options.is_prefix ? key_under(w, n->key)
                             : LINK_OWNER(w->keys.next, struct watch_key, in_watcher);
    if (k == NULL) {
        watch_request_rescan(w);
        return;
    }
    if (n->state == LOOK_ABSENT &&
        (follows_unknown_write(k, n, previous) || k->may_have_been_read)) {
        k->shown.is_known = k->may_have_been_read = false;
    }
    prune_hints(k, p, place);
    if (!is_known_already(k, n)) {
        expect_expiry(k, n->ttl_ms);
        add_hint(k, p, &h);
    }
    schedule_probe(k);
}

/* ---- reads ---- */

/* A probe cannot move to another replica, so it ends soon and lets the other hints have a turn. */
static uint32_t timeout_of(const struct watch_key *k, const struct watch_read *r)
{
    const uint32_t ms = k->watcher->options.timeout_ms;

    if (r->is_probe && r->hint.state != LOOK_ASK) {
        return (uint32_t)watch_sooner(
            PROBE_TIMEOUT_MS + 8 * core_round_trip_ns(k->watcher->watches->core) / WATCH_MS,
            PATIENT_TIMEOUT_MS);
    }
    return ms > PATIENT_TIMEOUT_MS ? ms : PATIENT_TIMEOUT_MS;
}

static struct watch_read *start_read(struct watch_key *k, const struct watch_read *how)
{
    struct watches *s = k->watcher->watches;
    struct watch_read *r = heap_alloc(s->heap, sizeof(*r));
    /* A watch's get that asks for the time to live always goes to a coordinator. */
    struct core_request q = {
        .op = CLIENT_GET,
        .timeout_ms = timeout_of(k, how),
        .key = key_of(k),
        .terms.flags = how->is_probe ? CLIENT_NO_VALUE | CLIENT_RETURN_TTL : 0,
    };

    if (r == NULL) {
        return NULL;
    }
    *r = *how;
    r->key = k;
    r->inner.is_of_watch = true;
    q.inner = &r->inner;
    if (core_submit(s->core, s->core->now_ns, &q) != OK) {
        heap_free(s->heap, r, sizeof(*r));
        return NULL;
    }
    link_put(&s->reads, &r->link);
    *(r->is_probe ? &s->probes_n : &s->fetches_n) += 1;
    return r;
}

/* Probes the oldest hint; without one, the time to live is over. */
static void start_probe(struct watch_key *k)
{
    struct watch_read how = {.is_probe = true};

    prune_hints(k, part_of(k), CLUSTER_MAX);
    if (k->probe != NULL || (k->hints_n == 0 && !k->may_have_expired)) {
        return;
    }
    if (k->hints_n > 0) {
        how.hint = k->hints[0];
        how.inner.only_at = (uint8_t)(how.hint.place + 1);
    }
    k->probe = start_read(k, &how);
    if (k->probe == NULL) {
        k->probe_ns = in_ms(k->watcher->watches, RETRY_MS);
        watch_timer_update(k);
    } else if (k->hints_n > 0) {
        remove_hint(k, 0);
    }
}

static void retry_fetch(struct watch_key *k)
{
    k->is_stale = true;
    k->retry_ns = in_ms(k->watcher->watches, RETRY_MS);
    watch_timer_update(k);
}

static void start_fetch(struct watch_key *k)
{
    k->is_stale = false;
    k->fetch = start_read(k, &(struct watch_read){.rescans = k->watcher->rescans});
    if (k->fetch == NULL) {
        retry_fetch(k);
    }
}

uint64_t watch_keys_tick(struct watches *s)
{
    const uint64_t now_ns = s->core->now_ns;

    while (watch_timers_due(s) <= now_ns) {
        struct watch_key *k = s->timers[0];

        if (k->retry_ns <= now_ns) {
            k->retry_ns = UINT64_MAX;
            want_fetch(k);
        } else {
            k->may_have_expired = k->may_have_expired || k->expiry_ns <= now_ns;
            k->expiry_ns = k->expiry_ns <= now_ns ? UINT64_MAX : k->expiry_ns;
            k->probe_ns = UINT64_MAX;
            enqueue(&s->probes, &k->in_probes);
        }
        watch_timer_update(k);
    }
    while (s->probes_n < WATCH_PROBES_MAX && !link_empty(&s->probes)) {
        struct watch_key *k = LINK_OWNER(s->probes.next, struct watch_key, in_probes);

        link_take(&k->in_probes);
        start_probe(k);
    }
    while (s->fetches_n < WATCH_FETCHES_MAX && s->value_bytes < VALUE_BYTES_MAX &&
           !link_empty(&s->fetches)) {
        struct watch_key *k = LINK_OWNER(s->fetches.next, struct watch_key, in_fetches);

        link_take(&k->in_fetches);
        start_fetch(k);
    }
    return watch_timers_due(s);
}

static bool has_state(const struct core_completion *done)
{
    return done->status == OK || done->status == ERR_NOT_FOUND;
}

static struct key_state state_of(const struct core_completion *done)
{
    struct key_state state = {done->tag, has_state(done), done->status != OK};

    if (state.is_absent && state.tag.writer == 0) {
        state.tag.ts = 0; /* It is the gc epoch, and no part of a tombstone's tag (TXN-8). */
    }
    return state;
}

static bool has_hint_of(const struct watch_key *k, uint32_t place)
{
    for (uint32_t i = 0; i < k->hints_n; i++) {
        if (k->hints[i].place == place) {
            return true;
        }
    }
    return false;
}

static void end_probe(struct watch_key *k, const struct watch_hint *h,
                      const struct core_completion *done)
{
    if (has_state(done) || done->status == ERR_INTEGRITY) {
        k->may_have_expired = false;
        expect_expiry(k, done->ttl_ms);
        confirm(k, state_of(done));
    } else {
        if (h->generation != 0 && !has_hint_of(k, h->place) && k->hints_n < NODES_MAX) {
            k->hints[k->hints_n++] = *h;
        }
        k->expiry_ns = k->may_have_expired ? in_ms(k->watcher->watches, RETRY_MS) : k->expiry_ns;
    }
    schedule_probe(k);
}

/* Keeps the result until its event is taken. False: there is no memory for the value. */
static bool keep_result(struct watches *s, struct watch_read *r, const struct core_completion *done)
{
    if (done->value.p != NULL && done->kind == 0) { /* KND-2 */
        r->value = (struct mbytes){heap_zalloc(s->heap, done->value.n + 1), done->value.n + 1};
        if (r->value.p == NULL) {
            return false;
        }
        bytes_copy(r->value.p, done->value);
    }
    r->result = *done;
    r->result.value = (struct bytes){r->value.p, r->value.p == NULL ? 0 : done->value.n};
    r->has_ended = true;
    s->value_bytes += r->result.value.n;
    return true;
}

void watch_on_read(struct core *c, struct core_inner *inner, const struct core_completion *done)
{
    struct watches *s = c->watches;
    struct watch_read *r = (struct watch_read *)inner;
    struct watch_key *k = r->key;
    const struct watch_hint hint = r->hint;
    const bool is_probe = r->is_probe;

    if (k != NULL && !is_probe && (has_state(done) || done->status == ERR_INTEGRITY) &&
        keep_result(s, r, done)) {
        enqueue(&s->events, &k->turn.link);
        return;
    }
    free_read(s, r);
    if (k == NULL) {
        return;
    }
    if (done->status == ERR_POLICY) {
        watcher_fail(k->watcher, ERR_POLICY);
    } else if (is_probe) {
        end_probe(k, &hint, done);
    } else {
        retry_fetch(k);
    }
}

/* WCH-5: what was read before a rescan may be older than a change of which no notice comes. */
static bool take_fetch(struct watch_key *k, struct watch_event *ret)
{
    struct watches *s = k->watcher->watches;
    struct watch_read *r = k->fetch;
    const bool is_outdated = r->rescans != k->watcher->rescans;
    const bool has_event = !is_outdated && show(k, state_of(&r->result));

    if (has_event) {
        ret->result = r->result;
        ret->result.tag = k->shown.is_absent ? (struct tag){0} : k->shown.tag;
        s->lent = r->value;
        r->value = (struct mbytes){0};
    }
    free_read(s, r);
    if (is_outdated || k->is_stale) {
        want_fetch(k);
    }
    return has_event;
}

bool watch_key_take(struct watch_key *k, struct watch_event *ret)
{
    struct watcher *w = k->watcher;

    *ret = (struct watch_event){.kind = WATCH_CHANGED, .user = w->options.user, .key = key_of(k)};
    if (w->options.is_keys_only) {
        k->may_have_been_read = true;
        ret->is_absent = k->shown.is_known && k->shown.is_absent;
        ret->result.tag = k->shown.is_known && !k->shown.is_absent ? k->shown.tag : (struct tag){0};
    } else if (!take_fetch(k, ret)) {
        return false;
    }
    if (!w->options.is_prefix) {
        watch_resume(w);
    }
    return true;
}
