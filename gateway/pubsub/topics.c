// SPDX-License-Identifier: Apache-2.0
/* The subscriptions at this gateway. A user's rules apply to a channel as to a key (GW-14). */
#include "gateway/pubsub/state.h"

enum {
    MEMORY_SHARE = 4,
    SLICES_SHARE = 8,
    LONG_TEXT = 1 << 10,
    BYTES_PER_WORK = 512, /* Copying so many takes as long as a delivery. */
};

/* ---- state ---- */

struct name_map pubsub_new_map(struct engine *e)
{
    return (struct name_map){.memory = &e->pubsub->memory, .secret = e->secret};
}

struct engine_pubsub *pubsub_of_engine(struct engine *e)
{
    if (e->pubsub == NULL && (e->pubsub = memory_take(&e->memory, sizeof(*e->pubsub))) != NULL) {
        *e->pubsub = (struct engine_pubsub){
            .memory = {.allocator = &e->allocator, .limit = e->memory_max / MEMORY_SHARE},
            .messages = {.allocator = &e->allocator, .limit = SIZE_MAX},
            .chunks = {.memory = {.allocator = &e->allocator, .limit = SIZE_MAX},
                       .slices_max = e->memory_max / SLICES_SHARE}};
        TAILQ_INIT(&e->pubsub->queue);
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
    chunk_end_series(&t->series[0]);
    chunk_end_series(&t->series[1]);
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
    slow_readers_forget(s);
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
    fanout_end_user(e, u);
    while ((t = LIST_FIRST(&u->pubsub->topics)) != NULL) {
        free_topic(e, t);
    }
    pubsub_give(e, u->pubsub, sizeof(*u->pubsub));
    u->pubsub = NULL;
}

/* ---- delivery ---- */

/* One message on its way to the topics that match. */
struct fanout {
    struct engine *engine;
    const struct delivery *delivery;
    struct bytes subject;
    /* A long text is stored once for all topics and protocols. Else it is part of each head. */
    struct shared_bytes text;
    uint32_t reached;
    bool sends, has_lagging_receiver;
};

/* The message as the subscribers of one topic get it in one protocol. */
struct encoding {
    struct reply reply;
    struct shared_bytes head, end;
};

static void encode(struct fanout *f, struct topic *t, bool resp3, struct encoding *ret)
{
    static const char *const types[CHANNEL_KINDS] = {
        [CHANNEL_PLAIN] = "message", [CHANNEL_PATTERN] = "pmessage", [CHANNEL_SHARD] = "smessage"};
    const struct channel_item *message = &f->delivery->message;
    struct engine_pubsub *p = f->engine->pubsub;
    struct reply *r = &ret->reply;
    size_t head_n;

    p->messages.failed = false;
    *r = (struct reply){.buffer.memory = &p->messages, .resp3 = resp3};
    reply_push(r, t->kind == CHANNEL_PATTERN ? 4 : 3);
    reply_text(r, types[t->kind]);
    if (t->kind == CHANNEL_PATTERN) {
        reply_bulk(r, t->entry.name);
    }
    reply_bulk(r, message->name);
    if (f->text.bytes.n == 0) {
        reply_bulk(r, message->message);
        head_n = buffer_length(&r->buffer);
    } else {
        reply_bulk_begin(r, f->text.bytes.n);
        head_n = buffer_length(&r->buffer);
        reply_bulk_end(r);
    }
    if (p->messages.failed) {
        buffer_clear(&r->buffer);
        return;
    }
    ret->head =
        (struct shared_bytes){buffer_bytes(&r->buffer), &p->chunks, .series = &t->series[resp3]};
    ret->end = ret->head;
    ret->head.bytes.n = head_n;
    ret->end.bytes = (struct bytes){ret->end.bytes.p + head_n, ret->end.bytes.n - head_n};
}

static void send_message(struct fanout *f, const struct subscription *sub, struct encoding *to)
{
    struct session *s = sub->session;

    if (buffer_length(&to->reply.buffer) == 0) {
        encode(f, sub->topic, s->resp3, to);
    }
    if (buffer_length(&to->reply.buffer) == 0) {
        s->memory.failed = true;
        session_wake(s);
        return;
    }
    push_message(s, (struct shared_bytes *[]){&to->head, &f->text, &to->end},
                 f->text.bytes.n == 0 ? 1 : 3);
}

static void deliver_to(struct fanout *f, const struct topic *t)
{
    const struct delivery *d = f->delivery;
    struct encoding encodings[2] = {0};
    const struct subscription *sub;

    if (d->is_received && t->user != d->user) {
        return;
    }
    LIST_FOREACH (sub, &t->subscriptions, of_topic) {
        const struct session *s = sub->session;

        if (push_is_taken(s) && (d->is_public || session_may(s, ACCESS_READ, f->subject))) {
            if (f->sends) {
                send_message(f, sub, &encodings[s->resp3]);
            } else {
                f->has_lagging_receiver |= s->lag.is_full || s->backlog.length > 0;
            }
            f->reached += !s->memory.failed;
        }
    }
    for (size_t i = 0; i < 2; i++) {
        if (buffer_length(&encodings[i].reply.buffer) > 0) {
            buffer_clear(&encodings[i].reply.buffer);
        }
    }
}

static struct fanout visit_receivers(struct engine *e, const struct delivery *d, bool sends)
{
    const struct channel_item *message = &d->message;
    struct fanout f = {e, d, channel_subject(message->name, message->message), .sends = sends};
    struct engine_pubsub *p = e->pubsub;
    const struct name_entry *pattern = NULL;

    if (p == NULL) {
        return f;
    }
    if (message->message.n >= LONG_TEXT) {
        f.text = (struct shared_bytes){.bytes = message->message, .pool = &p->chunks};
    }
    for (const struct topic *t = first_topic(e, message->kind, message->name); t != NULL;
         t = next_topic(t)) {
        deliver_to(&f, t);
    }
    while (message->kind == CHANNEL_PLAIN &&
           (pattern = name_map_walk(&p->topics[CHANNEL_PATTERN], pattern)) != NULL) {
        p->work++;
        if (word_matches(pattern->name, message->name)) {
            deliver_to(&f, (const struct topic *)pattern);
        }
    }
    p->work += f.reached + (f.reached > 0 ? message->message.n / BYTES_PER_WORK : 0);
    return f;
}

uint32_t topics_deliver(struct engine *e, const struct delivery *d, bool sends)
{
    return visit_receivers(e, d, sends).reached;
}

bool topics_has_lagging_receiver(struct engine *e, const struct delivery *d)
{
    return visit_receivers(e, d, false).has_lagging_receiver;
}

void topics_publish(struct engine *e, struct user *u, const struct channel_item *message)
{
    fanout_add(e, &(struct delivery){.message = *message, .user = u});
    outbox_add(e, u, message, NULL, NULL, 0);
}

void pubsub_tell_locally(struct engine *e, struct bytes channel, struct bytes message)
{
    const struct channel_item item = {CHANNEL_PUBLISH, CHANNEL_PLAIN, 0, channel, message};

    fanout_add(e, &(struct delivery){.message = item});
}

void pubsub_tell_of_gateways(struct engine *e, struct bytes channel, struct bytes message)
{
    const struct channel_item item = {CHANNEL_PUBLISH, CHANNEL_PLAIN, 0, channel, message};

    fanout_add(e, &(struct delivery){.message = item, .is_public = true});
}
