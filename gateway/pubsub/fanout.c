// SPDX-License-Identifier: Apache-2.0
/* One queue for all messages to this gateway's subscribers. A message waits in it while a
 * subscriber is full, or when the turn has done its share of deliveries. Its source waits too, so
 * the queue stays short (PUB-15, PUB-16). */
#include "gateway/engine/group.h"
#include "gateway/pubsub/state.h"

enum {
    TURN_WORK = 1 << 16, /* deliveries, or about a millisecond */
    CHECK_EVERY_MS = 2,
    QUEUED_SHARE = 16, /* of --memory, for a user's messages that no command waits for */
};

struct queued_message {
    TAILQ_ENTRY(queued_message) link;
    struct delivery delivery;
    size_t size;
    uint8_t bytes[]; /* its channel and text, unless a call has them */
};

void fanout_set_queued(struct user *u, size_t bytes)
{
    struct engine *e = u->pubsub->engine;
    const size_t most = e->memory_max / QUEUED_SHARE;
    struct session *s;

    u->pubsub->queued_bytes = bytes;
    if (bytes > most) {
        if (!u->has_message_backlog) {
            group_pause(e); /* GW-78: that recalls the user's connections. */
        }
        u->has_message_backlog = !planted(e->plants, GATEWAY_PLANT_WRITES_GO_ON);
    } else if (u->has_message_backlog && bytes <= most / 2) {
        u->has_message_backlog = false;
        LIST_FOREACH (s, &e->sessions, link) {
            if (s->user == u && session_has_backlog(s)) {
                session_wake(s);
            }
        }
    }
}

static bool may_deliver(const struct engine_pubsub *p)
{
    return p->work < TURN_WORK && LIST_EMPTY(&p->full);
}

static void deliver(struct engine *e, const struct delivery *d)
{
    const uint32_t reached = topics_deliver(e, d, true);

    if (d->call != NULL) {
        pubsub_pass_on(d->call, &d->message, reached);
    }
}

/* False: out of memory. */
static bool enqueue(struct engine *e, const struct delivery *d)
{
    const struct bytes name = d->message.name, text = d->message.message;
    const size_t size = sizeof(struct queued_message) + (d->call != NULL ? 0 : name.n + text.n);
    struct queued_message *m;

    if ((d->user != NULL && pubsub_of_user(e, d->user) == NULL) ||
        (m = memory_take(&e->pubsub->messages, size)) == NULL) {
        return false;
    }
    *m = (struct queued_message){.delivery = *d, .size = size};
    if (d->call == NULL) {
        bytes_copy(m->bytes, name);
        bytes_copy(m->bytes + name.n, text);
        m->delivery.message.name.p = m->bytes;
        m->delivery.message.message.p = m->bytes + name.n;
    }
    if (d->user != NULL && d->is_received) {
        d->user->pubsub->received_n++;
    } else if (d->user != NULL) {
        fanout_set_queued(d->user, d->user->pubsub->queued_bytes + size);
    }
    TAILQ_INSERT_TAIL(&e->pubsub->queue, m, link);
    return true;
}

static void dequeue(struct engine_pubsub *p, struct queued_message *m)
{
    struct user *u = m->delivery.user;

    if (u != NULL && m->delivery.is_received) {
        u->pubsub->received_n--;
    } else if (u != NULL) {
        fanout_set_queued(u, u->pubsub->queued_bytes - m->size);
    }
    TAILQ_REMOVE(&p->queue, m, link);
    memory_give(&p->messages, m, m->size);
}

static void deliver_first(struct engine *e)
{
    struct queued_message *m = TAILQ_FIRST(&e->pubsub->queue);

    deliver(e, &m->delivery);
    dequeue(e->pubsub, m);
}

void fanout_add(struct engine *e, const struct delivery *d)
{
    struct engine_pubsub *p = e->pubsub;

    if (p != NULL && p->turn_us != e->now_us) {
        p->turn_us = e->now_us;
        p->work = 0;
    }
    if (p != NULL && (!TAILQ_EMPTY(&p->queue) || !may_deliver(p))) {
        if (enqueue(e, d)) {
            engine_wake_at(e, e->now_ms);
            return;
        }
        while (!TAILQ_EMPTY(&p->queue)) { /* It must not overtake them. */
            deliver_first(e);
        }
    }
    deliver(e, d);
}

/* Whether a message waits although its own receivers keep up. Looking at both ends of the queue in
 * each turn soon finds a publisher that has such messages often. */
static bool do_others_wait(struct engine *e)
{
    struct queued_messages *queue = &e->pubsub->queue;

    return !topics_has_lagging_receiver(e, &TAILQ_FIRST(queue)->delivery) ||
           !topics_has_lagging_receiver(e, &TAILQ_LAST(queue, queued_messages)->delivery);
}

void fanout_tick(struct engine *e)
{
    struct engine_pubsub *p = e->pubsub;

    if (p == NULL || TAILQ_EMPTY(&p->queue)) {
        return;
    }
    if (!LIST_EMPTY(&p->full) && e->now_ms != p->waits.checked_ms) {
        slow_readers_check(e, do_others_wait(e));
    }
    for (p->work = 0; !TAILQ_EMPTY(&p->queue) && may_deliver(p);) {
        deliver_first(e);
    }
    p->waits.is_waiting = !TAILQ_EMPTY(&p->queue) && !LIST_EMPTY(&p->full);
    if (!TAILQ_EMPTY(&p->queue)) {
        engine_wake_at(e, e->now_ms + (LIST_EMPTY(&p->full) ? 0 : CHECK_EVERY_MS));
    }
}

/* Subscribers of other users still get what it has published. */
void fanout_end_user(struct engine *e, const struct user *u)
{
    for (struct queued_message *m = TAILQ_FIRST(&e->pubsub->queue), *next; m != NULL; m = next) {
        next = TAILQ_NEXT(m, link);
        if (u == NULL || (m->delivery.user == u && m->delivery.is_received)) {
            dequeue(e->pubsub, m);
        } else if (m->delivery.user == u) {
            m->delivery.user = NULL;
        }
    }
}
