// SPDX-License-Identifier: Apache-2.0
#include "gateway/pubsub/tracking.h"

#include "gateway/engine/batch.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/transaction.h"
#include "gateway/pubsub/events.h"

/* A key that a connection has read, and may have cached. */
struct tracked_key {
    struct name_entry entry; /* first, so that the entry leads back here */
    LIST_ENTRY(tracked_key) of_tracking;
    TAILQ_ENTRY(tracked_key) of_user;
    struct tracking *tracking;
    struct key_watch *watch;
    uint8_t key[];
};

static struct trackers *trackers_of(const struct engine *e)
{
    return e->pubsub == NULL ? NULL : e->pubsub->trackers;
}

/* ---- invalidations ---- */

static bool may_wait(const struct call *c)
{
    return !c->holds_messages && call_may_block(c);
}

/* A read that is under way may bring the old value, so its reply has to come first. A command that
 * waits for a key holds nothing up, and neither do those behind it. */
static void await_replies(struct session *s)
{
    struct call *c = STAILQ_FIRST(&s->calls);

    for (size_t i = 0; i < s->started_n && !may_wait(c); i++, c = STAILQ_NEXT(c, link)) {
        push_await(c);
    }
}

static void tell_of_broken_redirect(struct tracking *t)
{
    struct reply r;

    t->is_broken = true;
    if (t->session->resp3 && push_begin(t->session, &r)) {
        reply_push(&r, 2);
        reply_text(&r, "tracking-redir-broken");
        reply_integer(&r, (int64_t)t->redirect);
        await_replies(t->session);
        push_end(t->session, &r);
    }
}

void tracking_invalidate(struct tracking *t, struct bytes keys, size_t n)
{
    struct session *s = t->target;
    struct reply r;

    if (s == NULL || s->has_input_ended || s->user != t->user) {
        tell_of_broken_redirect(t);
        return;
    }
    /* In RESP2 only a subscriber can tell a message from a reply. */
    if ((!s->resp3 && (t->redirect == 0 || !pubsub_is_exclusive(s))) || !push_begin(s, &r)) {
        return;
    }
    reply_push(&r, s->resp3 ? 2 : 3);
    if (!s->resp3) {
        reply_text(&r, "message");
    }
    reply_text(&r, s->resp3 ? "invalidate" : TRACKING_CHANNEL);
    if (n == 0) {
        reply_null(&r);
    } else {
        reply_array(&r, n);
        buffer_append(&r.buffer, keys);
    }
    if (t->cause != NULL && s == t->session) {
        tracking_order_add(t, &r.buffer);
        return;
    }
    await_replies(s);
    push_end(s, &r);
}

void tracking_invalidate_key(struct tracking *t, struct bytes stored_key)
{
    struct reply key = {.buffer.memory = &t->session->memory};

    if (key_is_alias(key_space_strip(stored_key))) { /* A watch does not tell the name. */
        tracking_invalidate(t, (struct bytes){0}, 0);
        return;
    }
    reply_bulk(&key, key_name(stored_key));
    tracking_invalidate(t, buffer_bytes(&key.buffer), t->session->memory.failed ? 0 : 1);
    buffer_clear(&key.buffer);
}

/* ---- keys that were read ---- */

static void forget(struct tracked_key *k)
{
    struct session *s = k->tracking->session;
    struct user_pubsub *p = k->tracking->user->pubsub;

    key_watch_stop(k->watch);
    LIST_REMOVE(k, of_tracking);
    TAILQ_REMOVE(&p->tracked, k, of_user);
    p->tracked_n--;
    name_map_remove(&trackers_of(s->engine)->keys, &k->entry);
    memory_give(&s->memory, k, sizeof(*k) + k->entry.name.n);
}

static void forget_all(struct tracking *t)
{
    while (!LIST_EMPTY(&t->keys)) {
        forget(LIST_FIRST(&t->keys));
    }
}

static void on_changed(void *arg, struct bytes key)
{
    struct tracked_key *k = arg;

    (void)key;
    tracking_invalidate_key(k->tracking, k->entry.name);
    forget(k);
}

static void make_room(struct user_pubsub *p)
{
    while (p->tracked_max != 0 && p->tracked_n > p->tracked_max) {
        on_changed(TAILQ_FIRST(&p->tracked), (struct bytes){0});
    }
}

void tracking_configure(struct user *u)
{
    const int64_t most = u->copied.numbers.tracking_table_max_keys;

    if (u->pubsub != NULL) {
        u->pubsub->tracked_max = most < 0 ? 0 : (size_t)most;
        make_room(u->pubsub);
    }
}

static struct tracked_key *find_tracked(const struct tracking *t, struct bytes key)
{
    struct name_entry *k = name_map_find(&trackers_of(t->session->engine)->keys, key);

    while (k != NULL && ((struct tracked_key *)k)->tracking != t) {
        k = name_map_find_next(k);
    }
    return (struct tracked_key *)k;
}

/* A key that is tracked already keeps its watch, whose version is the same or older. One that
 * cannot be watched is invalid at once. */
static void track(struct tracking *t, struct bytes key, struct avo_tag version)
{
    struct session *s = t->session;
    struct name_map *keys = &trackers_of(s->engine)->keys;
    struct tracked_key *k = find_tracked(t, key);

    if (k != NULL || (k = memory_take(&s->memory, sizeof(*k) + key.n)) == NULL) {
        return;
    }
    *k = (struct tracked_key){.entry.name = {k->key, key.n}, .tracking = t};
    bytes_copy(k->key, key);
    name_map_add(keys, &k->entry);
    LIST_INSERT_HEAD(&t->keys, k, of_tracking);
    TAILQ_INSERT_TAIL(&t->user->pubsub->tracked, k, of_user);
    t->user->pubsub->tracked_n++;
    k->watch = key_watch_start(s->engine, t->user, key, version, on_changed, k);
    if (k->watch == NULL) {
        on_changed(k, key);
    }
    make_room(t->user->pubsub);
}

void tracking_note_dispatch(struct call *c)
{
    struct session *s = c->session;
    struct tracking *t = s->tracking;
    const unsigned flags = c->command == NULL ? 0 : c->command->flags;

    if (s->user != t->user) { /* Its watches are those of the former user. */
        tracking_invalidate(t, (struct bytes){0}, 0);
        s->complaint = "it has logged in as another user with CLIENT TRACKING on";
        s->is_killed = true;
        tracking_stop(s);
        return;
    }
    c->is_tracked =
        (t->mode & TRACKING_BCAST) == 0 && t->has_caching == ((t->mode & TRACKING_OPTIN) != 0);
    /* CLIENT CACHING covers the next command, or all of the next transaction. */
    if (c->command != NULL && strncmp(c->command->name, "client|", strlen("client|")) != 0 &&
        (s->transaction.is_open ? (flags & COMMAND_CONTROL) != 0 : c->command->run != cmd_multi)) {
        t->has_caching = false;
    }
}

static bool is_tracked_read(const struct call *c)
{
    return (c->parent != NULL ? c->parent : c)->is_tracked && c->session->tracking != NULL &&
           (c->command->flags & (COMMAND_WRITE | COMMAND_CONTROL)) == 0;
}

void tracking_note_read(struct call *c, struct bytes key, struct avo_tag version)
{
    if (is_tracked_read(c)) {
        track(c->session->tracking, key, version);
    }
}

static void track_after_commit(struct call *step, struct bytes data)
{
    struct avo_tag version;

    memcpy(&version, data.p, sizeof(version));
    if (step->session->tracking != NULL) {
        track(step->session->tracking,
              (struct bytes){data.p + sizeof(version), data.n - sizeof(version)}, version);
    }
}

/* The data of the next two effects. The reply of `step` contains that of the command. */
struct key_effect {
    const struct call *step;
    struct bytes key;
};

static void defer_for_key(struct call *c, call_effect *effect, struct bytes key)
{
    const struct call *step = call_step(c);
    const struct bytes parts[] = {{(const uint8_t *)&step, sizeof(const struct call *)}, key};

    call_defer(c, effect, parts, 2);
}

static struct key_effect key_effect_of(struct bytes data)
{
    const size_t n = sizeof(const struct call *);
    struct key_effect effect = {.key = {data.p + n, data.n - n}};

    memcpy((void *)&effect.step, data.p, n);
    return effect;
}

static void invalidate_read(struct call *c, struct bytes data)
{
    const struct key_effect read = key_effect_of(data);
    struct tracking *t = c->session->tracking;

    if (t != NULL) {
        t->cause = read.step;
        tracking_invalidate_key(t, read.key);
        t->cause = NULL;
    }
}

/* tracking_note_writes reports the changes of a whole batch after its last step. That is too late
 * for the connection of any other step, which has further replies to come. */
static void invalidate_write(struct call *c, struct bytes data)
{
    const struct key_effect write = key_effect_of(data);
    struct tracking *t = c->session->tracking;
    struct tracked_key *k;

    if (t == NULL || write.step == c->session->engine->pubsub->trackers->last_step) {
        return;
    }
    k = find_tracked(t, write.key);
    if ((t->mode & TRACKING_NOLOOP) == 0) {
        t->cause = write.step;
        if (k != NULL) {
            tracking_invalidate_key(t, write.key);
        }
        feeds_tell_one(t, write.key);
        t->cause = NULL;
    }
    if (k != NULL) {
        forget(k);
    }
}

/* A value that the batch has changed has no version yet, and may never be written. No watch could
 * report its end, so a read of it is invalidated at once. */
void tracking_note_evaluation(struct call *c)
{
    const bool writes = (c->command->flags & COMMAND_WRITE) != 0;

    /* The keys of a script count when its commands use them. */
    if ((!writes && !is_tracked_read(c)) || c->command->keys == KEYS_COUNTED) {
        return;
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        const struct cell *cell = call_cell(c, i);
        const struct avo_tag version = cell->existed ? cell->version : (struct avo_tag){0};
        const struct bytes parts[] = {{(const uint8_t *)&version, sizeof(version)},
                                      call_stored_key(c, i)};
        struct avo_request unused;

        if (cell_write_request(cell, &unused)) {
            defer_for_key(c, writes ? invalidate_write : invalidate_read, parts[1]);
        } else if (!writes) {
            call_defer(c, track_after_commit, parts, 2);
        }
    }
}

/* ---- changes through this gateway ---- */

static void set_cause(const struct call *step, const struct call *cause)
{
    if (step != NULL && step->session->tracking != NULL) {
        step->session->tracking->cause = cause;
    }
}

void tracking_note_changes(struct engine *e, const struct call *step, const struct change *changes,
                           size_t n)
{
    const struct trackers *all = trackers_of(e);
    const struct session *writer = step == NULL ? NULL : step->session;

    if (all == NULL) {
        return;
    }
    set_cause(step, step);
    for (size_t i = 0; i < n; i++) {
        struct tracked_key *k;

        while ((k = (struct tracked_key *)name_map_find(&all->keys, changes[i].key)) != NULL) {
            if (writer == NULL || k->tracking->session != writer ||
                (k->tracking->mode & TRACKING_NOLOOP) == 0) {
                tracking_invalidate_key(k->tracking, changes[i].key);
            }
            forget(k);
        }
    }
    feeds_note_changes(e, writer, changes, n);
    set_cause(step, NULL);
}

/* A BCAST feed recognizes the echo of a change by its version. */
bool tracking_needs_versions(const struct engine *e)
{
    return trackers_of(e) != NULL && !LIST_EMPTY(&trackers_of(e)->feeds);
}

void tracking_note_forwarded(const struct call *step)
{
    /* No key has this version, so no event of a watch is taken for the echo of this change. */
    const struct avo_tag unknown = {.ts = UINT64_MAX};
    struct engine *e = step->session->engine;

    for (size_t i = 0; step->writes && trackers_of(e) != NULL && i < step->uses_n; i++) {
        tracking_note_changes(e, step, &(struct change){step->uses[i].key, unknown}, 1);
    }
}

void tracking_note_flush(const struct call *c)
{
    struct trackers *all = trackers_of(c->session->engine);

    if (all != NULL) {
        all->flushing = batch_number(c->batch) + 1;
    }
}

void tracking_note_commit(const struct batch *b)
{
    struct call *first = batch_first_step(b);
    const struct call *last = NULL;
    bool has_one_session = true;

    CHECK(first != NULL);
    for (struct call *c = first; c != NULL; c = TAILQ_NEXT(c, step_link)) {
        has_one_session &= c->session == first->session;
        if (call_is_blocked(c)) {
            continue;
        }
        if (c->session->tracking != NULL) {
            push_await(c);
        }
        last = c;
    }
    first->session->engine->pubsub->trackers->last_step = has_one_session ? last : NULL;
}

/* This follows the batch's effects, so it also covers the keys that the batch itself has read. */
void tracking_note_writes(const struct batch *b)
{
    enum { CHANGES_MAX = 64 };
    struct engine *e = batch_first_step(b)->session->engine;
    struct trackers *all = trackers_of(e);
    struct change changes[CHANGES_MAX];
    struct tracking *t;
    size_t n = 0;

    if (all == NULL) {
        return;
    }
    if (all->flushing == batch_number(b) + 1) {
        all->flushing = 0;
        LIST_FOREACH (t, &all->all, link) {
            forget_all(t);
            tracking_invalidate(t, (struct bytes){0}, 0);
        }
        return;
    }
    for (struct batch_write w = {0}; batch_next_write(b, &w);) {
        changes[n++] = (struct change){w.key, w.version};
        if (n == CHANGES_MAX) {
            tracking_note_changes(e, all->last_step, changes, n);
            n = 0;
        }
    }
    tracking_note_changes(e, all->last_step, changes, n);
}

/* ---- life ---- */

struct tracking *tracking_start(struct session *s)
{
    struct engine *e = s->engine;
    struct trackers *all = trackers_of(e);
    struct tracking *t;

    if (all == NULL && (all = pubsub_take(e, sizeof(*all))) != NULL) {
        all->keys = all->echoes = pubsub_new_map(e);
        TAILQ_INIT(&all->echoes_by_age);
        e->pubsub->trackers = all;
    }
    if (all == NULL || pubsub_of_user(e, s->user) == NULL ||
        (t = memory_take(&s->memory, sizeof(*t))) == NULL) {
        return NULL;
    }
    *t = (struct tracking){.session = s, .user = s->user, .target = s};
    TAILQ_INIT(&t->own);
    t->user->references++;
    LIST_INSERT_HEAD(&all->all, t, link);
    tracking_configure(s->user);
    s->tracking = t;
    return t;
}

void tracking_stop(struct session *s)
{
    struct tracking *t = s->tracking;

    if (t != NULL) {
        forget_all(t);
        feeds_leave_all(t);
        tracking_order_clear(t);
        t->user->references--;
        LIST_REMOVE(t, link);
        memory_give(&s->memory, t, sizeof(*t));
        s->tracking = NULL;
    }
}

void tracking_reset_session(struct session *s)
{
    const struct trackers *all = trackers_of(s->engine);
    struct tracking *t;

    tracking_stop(s);
    s->is_redirect_target = false;
    if (all != NULL) {
        LIST_FOREACH (t, &all->all, link) {
            t->target = t->target == s ? NULL : t->target;
        }
    }
}

void tracking_end_engine(struct engine *e)
{
    if (trackers_of(e) != NULL) {
        pubsub_give(e, e->pubsub->trackers, sizeof(struct trackers));
    }
}

void pubsub_put_info(struct buffer *to, const struct session *s)
{
    static const struct engine_pubsub no_pubsub;
    static const struct trackers no_trackers;
    const struct engine_pubsub *p = s->engine->pubsub != NULL ? s->engine->pubsub : &no_pubsub;
    const struct trackers *all = p->trackers != NULL ? p->trackers : &no_trackers;
    size_t clients = 0, prefixes = 0, keys = 0;
    const struct tracking *t;
    const struct feed *f;

    LIST_FOREACH (t, &all->all, link) {
        clients++;
    }
    LIST_FOREACH (f, &all->feeds, link) {
        prefixes++;
    }
    for (const struct name_entry *k = NULL; (k = name_map_walk(&all->keys, k)) != NULL;) {
        keys += name_map_find_next(k) == NULL;
    }
    buffer_format(to,
                  "pubsub_channels:%zu\r\npubsub_patterns:%zu\r\npubsubshard_channels:%zu\r\n"
                  "tracking_clients:%zu\r\ntracking_total_keys:%zu\r\ntracking_total_items:%zu\r\n"
                  "tracking_total_prefixes:%zu\r\n",
                  p->topics[CHANNEL_PLAIN].table.n, p->topics[CHANNEL_PATTERN].table.n,
                  p->topics[CHANNEL_SHARD].table.n, clients, keys, all->keys.table.n, prefixes);
}
