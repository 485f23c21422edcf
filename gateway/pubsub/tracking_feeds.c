// SPDX-License-Identifier: Apache-2.0
/* The mode BCAST: connections are told of every change under their prefixes. */
#include "gateway/pubsub/tracking.h"

enum { ECHO_MS = 500, SETTLING_MS = 100 };

/* A change through this gateway has been told, and the watch will report it again. That report is
 * dropped if it has the version that was written. Where that is unknown, as after a transaction,
 * the report is passed on when the echo ends. */
struct echo {
    struct name_entry entry; /* first, so that the entry leads back to the echo */
    TAILQ_ENTRY(echo) link;
    struct feed *feed;
    struct avo_tag version;
    uint64_t ends_ms;
    bool is_owed;
    uint8_t key[];
};

static struct trackers *trackers_of(const struct engine *e)
{
    return e->pubsub->trackers;
}

static bool is_told(const struct member *m, struct bytes key)
{
    return m->waiter == NULL && session_may(m->tracking->session, ACCESS_READ, key_name(key));
}

static void tell(const struct feed *f, struct bytes key)
{
    const struct member *m;

    LIST_FOREACH (m, &f->members, of_feed) {
        if (m->tracking->session->user == f->user && is_told(m, key)) {
            tracking_invalidate_key(m->tracking, key);
        }
    }
}

/* ---- echoes ---- */

static void end_echo(struct echo *x)
{
    struct engine *e = x->feed->engine;

    if (x->is_owed) {
        tell(x->feed, x->entry.name);
    }
    name_map_remove(&trackers_of(e)->echoes, &x->entry);
    TAILQ_REMOVE(&trackers_of(e)->echoes_by_age, x, link);
    pubsub_give(e, x, sizeof(*x) + x->entry.name.n);
}

static struct echo *find_echo(const struct feed *f, struct bytes key)
{
    struct name_entry *x = name_map_find(&trackers_of(f->engine)->echoes, key);

    while (x != NULL && ((struct echo *)x)->feed != f) {
        x = name_map_find_next(x);
    }
    return (struct echo *)x;
}

static void expect_echo(struct feed *f, const struct change *change)
{
    struct engine *e = f->engine;
    struct echo *x = find_echo(f, change->key);

    if (x != NULL) {
        end_echo(x);
    }
    x = pubsub_take(e, sizeof(*x) + change->key.n);
    if (x == NULL) {
        return;
    }
    *x = (struct echo){.entry.name = {x->key, change->key.n},
                       .feed = f,
                       .version = change->version,
                       .ends_ms = e->now_ms + ECHO_MS};
    bytes_copy(x->key, change->key);
    name_map_add(&trackers_of(e)->echoes, &x->entry);
    TAILQ_INSERT_TAIL(&trackers_of(e)->echoes_by_age, x, link);
    engine_wake_at(e, x->ends_ms);
}

static void hear_echo(struct echo *x, struct avo_tag version)
{
    if (memcmp(&x->version, &(struct avo_tag){0}, sizeof(version)) == 0) {
        x->is_owed = true;
    } else if (memcmp(&x->version, &version, sizeof(version)) != 0) {
        tell(x->feed, x->entry.name);
    }
}

static void end_old_echoes(struct engine *e)
{
    struct echo *x;

    while ((x = TAILQ_FIRST(&trackers_of(e)->echoes_by_age)) != NULL && x->ends_ms <= e->now_ms) {
        end_echo(x);
    }
    if (x != NULL) {
        engine_wake_at(e, x->ends_ms);
    }
}

/* ---- changes ---- */

static bool covers(const struct feed *f, struct bytes key)
{
    return word_has_prefix(key_name(key), f->prefix);
}

static void tell_together(const struct member *m, const struct change *changes, size_t n)
{
    struct session *s = m->tracking->session;
    struct reply keys = {.buffer.memory = &s->memory};
    size_t found = 0;

    for (size_t i = 0; i < n && s->user == m->feed->user; i++) {
        if (covers(m->feed, changes[i].key) && is_told(m, changes[i].key)) {
            reply_bulk(&keys, key_name(changes[i].key));
            found++;
        }
    }
    if (found > 0) {
        tracking_invalidate(m->tracking, buffer_bytes(&keys.buffer), s->memory.failed ? 0 : found);
    }
    buffer_clear(&keys.buffer);
}

void feeds_note_changes(struct engine *e, const struct session *writer,
                        const struct change *changes, size_t n)
{
    const struct member *m;
    struct feed *f;

    LIST_FOREACH (f, &trackers_of(e)->feeds, link) {
        bool is_concerned = false;

        for (size_t i = 0; i < n; i++) {
            if (covers(f, changes[i].key)) {
                is_concerned = true;
                expect_echo(f, &(struct change){key_in_store(changes[i].key), changes[i].version});
            }
        }
        for (m = is_concerned ? LIST_FIRST(&f->members) : NULL; m != NULL;
             m = LIST_NEXT(m, of_feed)) {
            if (m->tracking->session != writer || (m->tracking->mode & TRACKING_NOLOOP) == 0) {
                tell_together(m, changes, n);
            }
        }
    }
}

void feeds_tell_one(const struct tracking *t, struct bytes stored_key)
{
    const struct member *m;

    LIST_FOREACH (m, &t->feeds, of_tracking) {
        tell_together(m, &(struct change){.key = stored_key}, 1);
    }
}

static void release_waiter(struct member *m, enum avo_status status)
{
    struct call *c = m->waiter;

    if (c != NULL) {
        m->waiter = NULL;
        if (status != AVO_OK) {
            call_fail(c, status);
        }
        c->pending--;
        call_settle(c);
    }
}

static void on_changed(void *arg, struct bytes key)
{
    struct feed_watch *w = arg;
    struct feed *f = w->feed;
    struct echo *x = key.n == 0 ? NULL : find_echo(f, key);
    struct member *m;

    if (x != NULL) {
        hear_echo(x, key_watch_version(w->watch));
    } else if (key.n > 0) {
        if (key_space_of(key) == (unsigned)(w - f->watches) &&
            (covers(f, key) || key_is_alias(key_space_strip(key)))) {
            tell(f, key);
        }
    } else if (!w->stands) {
        w->stands = true;
        f->waiting_n--;
        for (m = f->waiting_n == 0 ? LIST_FIRST(&f->members) : NULL; m != NULL;
             m = LIST_NEXT(m, of_feed)) {
            release_waiter(m, AVO_OK);
        }
    } else {
        LIST_FOREACH (m, &f->members, of_feed) {
            tracking_invalidate(m->tracking, (struct bytes){0}, 0);
        }
    }
}

/* ---- feeds ---- */

static void close_feed(struct feed *f)
{
    struct engine *e = f->engine;

    for (struct echo *x = TAILQ_FIRST(&trackers_of(e)->echoes_by_age), *next; x != NULL; x = next) {
        next = TAILQ_NEXT(x, link);
        if (x->feed == f) {
            end_echo(x);
        }
    }
    for (size_t i = 0; i < KEY_SPACE_DATABASES; i++) {
        key_watch_stop(f->watches[i].watch);
    }
    LIST_REMOVE(f, link);
    pubsub_give(e, f, sizeof(*f) + f->prefix.n);
}

/* A transaction is answered before it has settled its keys, and a new watch would report those. So
 * the watches wait a moment for a time without batches. */
static void start_watches(struct feed *f)
{
    struct engine *e = f->engine;
    const bool may_start = e->locks.table.n == 0 || e->now_ms >= f->starts_by_ms;
    /* An alias has only the beginning of its name. */
    const struct bytes prefix = {f->prefix.p,
                                 f->prefix.n < ALIAS_PREFIX_LEN ? f->prefix.n : ALIAS_PREFIX_LEN};
    uint8_t room[KEY_MAX];

    for (unsigned i = 0; i < KEY_SPACE_DATABASES; i++) {
        struct feed_watch *w = &f->watches[i];

        w->feed = f;
        if (w->watch == NULL && may_start) {
            w->watch =
                key_watch_start_prefix(e, f->user, key_space_join(i, prefix, room), on_changed, w);
        }
        if (w->watch == NULL) {
            engine_wake_at(e, e->now_ms + 1);
        }
    }
}

/* NULL: out of memory. */
static struct feed *open_feed(struct engine *e, struct user *u, struct bytes prefix)
{
    struct feed *f;

    LIST_FOREACH (f, &trackers_of(e)->feeds, link) {
        if (f->user == u && bytes_equal(f->prefix, prefix)) {
            return f;
        }
    }
    f = pubsub_take(e, sizeof(*f) + prefix.n);
    if (f == NULL) {
        return NULL;
    }
    *f = (struct feed){
        .engine = e, .user = u, .waiting_n = KEY_SPACE_DATABASES, .prefix = {f->bytes, prefix.n}};
    bytes_copy(f->bytes, prefix);
    LIST_INSERT_HEAD(&trackers_of(e)->feeds, f, link);
    f->starts_by_ms = e->now_ms + SETTLING_MS;
    start_watches(f);
    return f;
}

bool feeds_join(struct call *c, struct bytes prefix)
{
    struct session *s = c->session;
    struct member *m = memory_take(&s->memory, sizeof(*m));
    struct feed *f = m == NULL ? NULL : open_feed(s->engine, s->user, prefix);

    if (f == NULL) {
        memory_give(&s->memory, m, sizeof(*m));
        return false;
    }
    *m = (struct member){.feed = f, .tracking = s->tracking};
    LIST_INSERT_HEAD(&f->members, m, of_feed);
    LIST_INSERT_HEAD(&s->tracking->feeds, m, of_tracking);
    if (f->waiting_n > 0) {
        m->waiter = c;
        m->ends_ms = s->engine->now_ms + s->user->habits.timeout_ms;
        c->pending++;
        engine_wake_at(s->engine, m->ends_ms);
    }
    return true;
}

void feeds_leave_all(struct tracking *t)
{
    struct member *m;

    while ((m = LIST_FIRST(&t->feeds)) != NULL) {
        release_waiter(m, AVO_UNAVAILABLE);
        LIST_REMOVE(m, of_tracking);
        LIST_REMOVE(m, of_feed);
        if (LIST_EMPTY(&m->feed->members)) {
            close_feed(m->feed);
        }
        memory_give(&t->session->memory, m, sizeof(*m));
    }
}

static bool has_waited_in_vain(const struct tracking *t)
{
    const struct member *m;

    LIST_FOREACH (m, &t->feeds, of_tracking) {
        if (m->waiter != NULL && m->ends_ms <= t->session->engine->now_ms) {
            return true;
        }
        if (m->waiter != NULL) {
            engine_wake_at(t->session->engine, m->ends_ms);
        }
    }
    return false;
}

/* A connection may have cached keys of earlier prefixes, so it ends with its tracking. */
void feeds_tick(struct engine *e)
{
    if (e->pubsub == NULL || trackers_of(e) == NULL) {
        return;
    }
    end_old_echoes(e);
    for (struct feed *f = LIST_FIRST(&trackers_of(e)->feeds); f != NULL; f = LIST_NEXT(f, link)) {
        start_watches(f);
    }
    for (struct tracking *t = LIST_FIRST(&trackers_of(e)->all), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, link);
        if (has_waited_in_vain(t)) {
            session_stop(t->session);
            t->session->complaint = "it could not watch its prefixes at the replicas";
            tracking_stop(t->session);
        }
    }
}
