// SPDX-License-Identifier: Apache-2.0
/* The subscriptions at this gateway. A user's rules apply to a channel as to a key (GW-14). */
#include "gateway/pubsub/state.h"

enum { MEMORY_SHARE = 4 };

/* ---- state ---- */

struct name_map pubsub_new_map(struct engine *e)
{
    return (struct name_map){.memory = &e->pubsub->memory, .secret = e->secret};
}

struct engine_pubsub *pubsub_of_engine(struct engine *e)
{
    if (e->pubsub == NULL && (e->pubsub = memory_take(&e->memory, sizeof(*e->pubsub))) != NULL) {
        *e->pubsub = (struct engine_pubsub){
            .memory = {.allocator = &e->allocator, .limit = e->memory_max / MEMORY_SHARE}};
        for (size_t kind = 0; kind < CHANNEL_KINDS; kind++) {
            e->pubsub->topics[kind] = pubsub_new_map(e);
        }
    }
    return e->pubsub;
}

void *pubsub_take(struct engine *e, size_t n)
{
    void *p = pubsub_of_engine(e) == NULL ? NULL : memory_take(&e->pubsub->memory, n);

    return p == NULL ? NULL : memset(p, 0, n);
}

void pubsub_give(struct engine *e, void *p, size_t n)
{
    if (p != NULL) {
        memory_give(&e->pubsub->memory, p, n);
    }
}

struct user_pubsub *pubsub_of_user(struct engine *e, struct user *u)
{
    if (u->pubsub == NULL && (u->pubsub = pubsub_take(e, sizeof(*u->pubsub))) != NULL) {
        u->pubsub->engine = e;
        TAILQ_INIT(&u->pubsub->outbox);
        TAILQ_INIT(&u->pubsub->tracked);
    }
    return u->pubsub;
}

/* ---- topics ---- */

static struct topic *first_topic(const struct engine *e, enum channel_kind kind, struct bytes name)
{
    return e->pubsub == NULL ? NULL : (struct topic *)name_map_find(&e->pubsub->topics[kind], name);
}

static struct topic *next_topic(const struct topic *t)
{
    return (struct topic *)name_map_find_next(&t->entry);
}

/* NULL: out of memory. */
static struct topic *open_topic(struct engine *e, struct user *u, enum channel_kind kind,
                                struct bytes name)
{
    struct topic *t = first_topic(e, kind, name);

    while (t != NULL && t->user != u) {
        t = next_topic(t);
    }
    if (t != NULL || pubsub_of_user(e, u) == NULL ||
        (t = pubsub_take(e, sizeof(*t) + name.n)) == NULL) {
        return t;
    }
    bytes_copy(t->name, name);
    t->entry.name = (struct bytes){t->name, name.n};
    t->user = u;
    t->kind = kind;
    name_map_add(&e->pubsub->topics[kind], &t->entry);
    LIST_INSERT_HEAD(&u->pubsub->topics, t, of_user);
    return t;
}

static void free_topic(struct engine *e, struct topic *t)
{
    LIST_REMOVE(t, of_user);
    name_map_remove(&e->pubsub->topics[t->kind], &t->entry);
    pubsub_give(e, t, sizeof(*t) + t->entry.name.n);
}

/* The reply is written already. A subscription that the broker does not know ends the connection,
 * since some channels of the command may have been confirmed. */
static void on_told(void *arg, size_t has_joined, enum avo_status status, struct bytes result)
{
    struct call *c = arg;

    (void)result;
    if (status != AVO_OK && has_joined != 0) {
        call_fail(c, status);
        c->session->complaint = "it could not subscribe at the replicas";
        session_stop(c->session);
    }
    c->pending--;
    call_settle(c);
}

static void tell_broker(struct engine *e, const struct topic *t, struct call *waiter,
                        bool has_joined)
{
    const struct channel_item item = {CHANNEL_LISTEN, t->kind, t->connections,
                                      .name = t->entry.name};

    if (waiter != NULL) {
        waiter->pending++;
    }
    outbox_add(e, t->user, &item, waiter == NULL ? NULL : on_told, waiter, has_joined);
}

void pubsub_announce(struct engine *e, struct user *u, struct bytes announcement, uint32_t number)
{
    struct topic *t = open_topic(e, u, CHANNEL_GATEWAY, announcement);

    if (t != NULL && t->connections != number) {
        t->connections = number;
        tell_broker(e, t, NULL, true);
    }
}

/* ---- subscriptions ---- */

size_t *topics_count_of(struct session *s, enum channel_kind kind)
{
    return kind == CHANNEL_PATTERN ? &s->patterns_n
           : kind == CHANNEL_SHARD ? &s->shard_channels_n
                                   : &s->channels_n;
}

/* Both lists hold it if it exists, so the end of the shorter one decides. */
static struct subscription *find_in(const struct session *s, const struct topic *t)
{
    struct subscription *a = LIST_FIRST(&s->subscriptions), *b = LIST_FIRST(&t->subscriptions);

    for (; a != NULL && b != NULL; a = LIST_NEXT(a, of_session), b = LIST_NEXT(b, of_topic)) {
        if (a->topic == t || b->session == s) {
            return a->topic == t ? a : b;
        }
    }
    return NULL;
}

struct subscription *topics_find(const struct session *s, enum channel_kind kind, struct bytes name)
{
    struct subscription *sub = NULL;

    for (const struct topic *t = first_topic(s->engine, kind, name); t != NULL && sub == NULL;
         t = next_topic(t)) {
        sub = find_in(s, t);
    }
    return sub;
}

void topics_join(struct call *waiter, enum channel_kind kind, struct bytes name)
{
    struct session *s = waiter->session;
    struct subscription *sub = memory_take(&s->memory, sizeof(*sub));
    struct topic *t = sub == NULL ? NULL : open_topic(s->engine, s->user, kind, name);

    if (t == NULL) {
        memory_give(&s->memory, sub, sizeof(*sub));
        s->memory.failed = true;
        return;
    }
    *sub = (struct subscription){.topic = t, .session = s};
    LIST_INSERT_HEAD(&t->subscriptions, sub, of_topic);
    LIST_INSERT_HEAD(&s->subscriptions, sub, of_session);
    ++*topics_count_of(s, kind);
    t->connections++;
    tell_broker(s->engine, t, waiter, true);
}

void topics_leave(struct subscription *sub, struct call *waiter)
{
    struct session *s = sub->session;
    struct topic *t = sub->topic;

    LIST_REMOVE(sub, of_topic);
    LIST_REMOVE(sub, of_session);
    --*topics_count_of(s, t->kind);
    memory_give(&s->memory, sub, sizeof(*sub));
    t->connections--;
    tell_broker(s->engine, t, waiter, false);
    if (t->connections == 0) {
        free_topic(s->engine, t);
    }
}

void topics_leave_all(struct session *s)
{
    while (!LIST_EMPTY(&s->subscriptions)) {
        topics_leave(LIST_FIRST(&s->subscriptions), NULL);
    }
}

/* PUB-4. What they have been sent so far still reaches them. */
void topics_lose(struct user *u)
{
    const struct topic *t = u->pubsub == NULL ? NULL : LIST_FIRST(&u->pubsub->topics);

    while (t != NULL) {
        struct session *s;

        if (LIST_EMPTY(&t->subscriptions)) {
            t = LIST_NEXT(t, of_user);
            continue;
        }
        s = LIST_FIRST(&t->subscriptions)->session;
        s->complaint = "it may have missed messages of other gateways";
        session_stop(s);
        session_wake(s);
        topics_leave_all(s);
        t = LIST_FIRST(&u->pubsub->topics);
    }
}

/* A connection may have subscribed as this user, and then have logged in as another. */
void topics_end_user(struct engine *e, struct user *u)
{
    struct topic *t;

    if (u->pubsub == NULL) {
        return;
    }
    topics_lose(u);
    outbox_end_user(u);
    while ((t = LIST_FIRST(&u->pubsub->topics)) != NULL) {
        free_topic(e, t);
    }
    pubsub_give(e, u->pubsub, sizeof(*u->pubsub));
    u->pubsub = NULL;
}

/* ---- delivery ---- */

static bool takes_pushes(const struct session *s)
{
    return s->user != NULL && !s->has_input_ended && !s->memory.failed && s->last_words == NULL;
}

/* A publisher cannot be made to wait, so a listener that falls too far behind is given up. Its
 * memory then counts as free, or one message would end all that are equally slow. */
bool push_begin(struct session *s, struct reply *ret, size_t *free_memory)
{
    if (!takes_pushes(s)) {
        return false;
    }
    session_wake(s);
    if (session_is_behind(s, *free_memory)) {
        *free_memory += s->memory.used;
        s->memory.failed = true;
        return false;
    }
    *ret = (struct reply){.buffer.memory = &s->memory, .resp3 = s->resp3};
    return true;
}

void push_end(struct session *s, struct reply *r)
{
    buffer_move(s->awaited_n > 0 ? &s->held : &s->output, &r->buffer);
    s->is_output_due = true;
}

void push_await(struct call *c)
{
    if (!c->holds_messages && c->state != CALL_QUEUED) {
        c->holds_messages = true;
        c->session->awaited_n++;
    }
}

struct delivery {
    const struct channel_item *message;
    const struct user *user;
    struct bytes subject;
    size_t free_memory;
    uint32_t reached;
    bool is_public; /* It needs no right. */
    bool sends;
};

static bool send_message(struct delivery *d, const struct subscription *sub)
{
    const enum channel_kind kind = sub->topic->kind;
    struct reply r;

    if (!push_begin(sub->session, &r, &d->free_memory)) {
        return false;
    }
    reply_push(&r, kind == CHANNEL_PATTERN ? 4 : 3);
    reply_text(&r, kind == CHANNEL_PATTERN ? "pmessage"
                   : kind == CHANNEL_SHARD ? "smessage"
                                           : "message");
    if (kind == CHANNEL_PATTERN) {
        reply_bulk(&r, sub->topic->entry.name);
    }
    reply_bulk(&r, d->message->name);
    reply_bulk(&r, d->message->message);
    push_end(sub->session, &r);
    return true;
}

static void deliver_to(struct delivery *d, const struct topic *t)
{
    const struct subscription *sub;

    if (d->user != NULL && t->user != d->user) {
        return;
    }
    LIST_FOREACH (sub, &t->subscriptions, of_topic) {
        d->reached += takes_pushes(sub->session) &&
                      (d->is_public || session_may(sub->session, ACCESS_READ, d->subject)) &&
                      (!d->sends || send_message(d, sub));
    }
}

static uint32_t deliver(struct engine *e, struct delivery d)
{
    const struct channel_item *message = d.message;
    const struct name_entry *pattern = NULL;

    d.subject = channel_subject(message->name, message->message);
    d.free_memory = engine_free_memory(e);
    for (const struct topic *t = first_topic(e, message->kind, message->name); t != NULL;
         t = next_topic(t)) {
        deliver_to(&d, t);
    }
    while (e->pubsub != NULL && message->kind == CHANNEL_PLAIN &&
           (pattern = name_map_walk(&e->pubsub->topics[CHANNEL_PATTERN], pattern)) != NULL) {
        if (word_matches(pattern->name, message->name)) {
            deliver_to(&d, (const struct topic *)pattern);
        }
    }
    return d.reached;
}

uint32_t topics_deliver(struct engine *e, const struct user *u, const struct channel_item *message,
                        bool sends)
{
    return deliver(e, (struct delivery){.message = message, .user = u, .sends = sends});
}

void topics_publish(struct engine *e, struct user *u, const struct channel_item *message)
{
    (void)topics_deliver(e, NULL, message, true);
    outbox_add(e, u, message, NULL, NULL, 0);
}

void pubsub_tell_locally(struct engine *e, struct bytes channel, struct bytes message)
{
    const struct channel_item item = {CHANNEL_PUBLISH, CHANNEL_PLAIN, 0, channel, message};

    (void)topics_deliver(e, NULL, &item, true);
}

void pubsub_tell_of_gateways(struct engine *e, struct bytes channel, struct bytes message)
{
    const struct channel_item item = {CHANNEL_PUBLISH, CHANNEL_PLAIN, 0, channel, message};

    (void)deliver(e, (struct delivery){.message = &item, .is_public = true, .sends = true});
}
