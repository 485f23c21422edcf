// SPDX-License-Identifier: Apache-2.0
#include "gateway/pubsub/state.h"

/* At worst a broker is given up after 2 s, and the next waits 2 s for listeners (PUB-12). */
enum { CHECK_EVERY_MS = 50, CHANGE_OF_BROKER_MS = 4000 };

/* A broker whose log is full delays messages. A gateway that is gone is dropped after 5 s, so only
 * a message for which the broker has no memory at all waits this long. */
enum { DELAY_MAX_MS = 30000 };
/* The driver calls outbox_expire more often than this, unless the gateway is stopped. */
enum { PAUSE_MS = 1000 };

struct outbox_entry {
    TAILQ_ENTRY(outbox_entry) link;
    outbox_done *done;
    void *arg;
    size_t note, n, size;
    uint64_t since_ms;
    struct channel_item item; /* The op 0 marks the end of a replay. */
    bool is_replayed;         /* PUB-4 */
    bool is_in_doubt; /* PUB-2: the driver repeats it; it ends with the next list that is done */
    uint8_t bytes[];  /* its name, and its message unless that is borrowed */
};

static struct outbox_entry *copy_entry(struct engine *e, const struct channel_item *item,
                                       bool borrows)
{
    const size_t size =
        sizeof(struct outbox_entry) + item->name.n + (borrows ? 0 : item->message.n);
    struct outbox_entry *entry = memory_take(&e->pubsub->messages, size);

    if (entry == NULL) {
        return NULL;
    }
    *entry = (struct outbox_entry){.n = item->op == 0 ? 0 : channel_item_len(item),
                                   .size = size,
                                   .since_ms = e->now_ms,
                                   .item = *item};
    bytes_copy(entry->bytes, item->name);
    entry->item.name.p = entry->bytes;
    if (!borrows) {
        bytes_copy(entry->bytes + item->name.n, item->message);
        entry->item.message.p = entry->bytes + item->name.n;
    }
    return entry;
}

/* KND-11: the channel of a long key's events is too long for the broker. It travels under an alias,
 * and its messages carry the name. */
static struct outbox_entry *new_entry(struct engine *e, const struct channel_item *item,
                                      bool borrows)
{
    if (item->name.n <= CHANNEL_NAME_MAX) {
        return copy_entry(e, item, borrows);
    }
    const struct named_value message = {.name = item->name, .value = item->message};
    struct buffer bytes = {.memory = &e->memory};
    uint8_t *to = buffer_extend(&bytes, ALIAS_LEN + named_value_len(&message));
    struct channel_item aliased = *item;
    struct outbox_entry *entry = NULL;

    if (to != NULL) {
        aliased.name = alias_of(item->name, e->sha256, to);
        if (item->op == CHANNEL_PUBLISH) {
            aliased.message = named_value_encode(&message, to + ALIAS_LEN);
        }
        entry = copy_entry(e, &aliased, false);
    }
    buffer_clear(&bytes);
    return entry;
}

/* PUB-16: these count against the writes of their user. */
static bool is_unawaited_message(const struct outbox_entry *entry)
{
    return entry->item.op == CHANNEL_PUBLISH && entry->done == NULL;
}

static void end_entry(struct user *u, struct outbox_entry *entry, enum avo_status status,
                      struct bytes result)
{
    struct user_pubsub *p = u->pubsub;

    if (is_unawaited_message(entry)) {
        fanout_set_queued(u, p->queued_bytes - entry->size);
    }
    TAILQ_REMOVE(&p->outbox, entry, link);
    if (entry->done != NULL) {
        entry->done(entry->arg, entry->note, status, result);
    }
    memory_give(&p->engine->pubsub->messages, entry, entry->size);
}

/* A call that waits for its message learns of a failure itself. */
static unsigned drop_of(unsigned op, outbox_done *done)
{
    if (op == CHANNEL_LISTEN) {
        return OUTBOX_DROPPED_LISTEN;
    }
    return op == CHANNEL_PUBLISH && done == NULL ? OUTBOX_DROPPED_PUBLISH : 0;
}

void outbox_add(struct engine *e, struct user *u, const struct channel_item *item,
                outbox_done *done, void *arg, size_t note)
{
    struct user_pubsub *p = u->shares_channels ? pubsub_of_user(e, u) : NULL;
    struct outbox_entry *entry = p == NULL ? NULL : new_entry(e, item, done != NULL);

    if (entry != NULL) {
        entry->done = done;
        entry->arg = arg;
        entry->note = note;
        TAILQ_INSERT_TAIL(&p->outbox, entry, link);
        if (is_unawaited_message(entry)) {
            fanout_set_queued(u, p->queued_bytes + entry->size);
        }
        return;
    }
    if (p != NULL) {
        p->dropped |= drop_of(item->op, done);
    }
    if (done != NULL) {
        done(arg, note, u->shares_channels ? AVO_NO_MEMORY : AVO_OK, (struct bytes){0});
    }
}

bool outbox_is_due(const struct user *u)
{
    return u->pubsub != NULL && u->pubsub->sent_n == 0 && !TAILQ_EMPTY(&u->pubsub->outbox);
}

static bool has_doubts_after(const struct outbox_entry *entry)
{
    do {
        entry = TAILQ_NEXT(entry, link);
    } while (entry != NULL && !entry->is_in_doubt);
    return entry != NULL;
}

/* PUB-16: an entry's time starts anew whenever the outbox moves, or the broker delays a message. */
static bool is_overdue(const struct user *u, const struct outbox_entry *entry, bool has_majority)
{
    const uint64_t timeout_ms = u->habits.timeout_ms + (has_majority ? CHANGE_OF_BROKER_MS : 0U);
    const struct user_pubsub *p = u->pubsub;
    const uint64_t now_ms = p->engine->now_ms;
    const uint64_t since_ms = entry->since_ms > p->moved_ms ? entry->since_ms : p->moved_ms;

    if (planted(p->engine->plants, GATEWAY_PLANT_EXPIRES_WAITING)) {
        return now_ms - entry->since_ms > timeout_ms;
    }
    return now_ms - since_ms > timeout_ms &&
           (now_ms - p->delayed_ms > timeout_ms || now_ms - since_ms > DELAY_MAX_MS);
}

unsigned outbox_expire(struct user *u, bool has_majority)
{
    struct user_pubsub *p = u->pubsub;
    unsigned dropped;

    if (p == NULL) {
        return 0;
    }
    if (p->engine->now_ms - p->called_ms > PAUSE_MS) {
        p->moved_ms = p->engine->now_ms;
    }
    p->called_ms = p->engine->now_ms;
    if (p->sent_n > 0) {
        return 0;
    }
    if (p->engine->now_ms - p->checked_ms >= CHECK_EVERY_MS) {
        p->checked_ms = p->engine->now_ms;
        for (struct outbox_entry *entry = TAILQ_FIRST(&p->outbox), *next; entry != NULL;
             entry = next) {
            next = TAILQ_NEXT(entry, link);
            if (entry->is_replayed) {
                continue;
            }
            if (!is_overdue(u, entry, has_majority)) {
                break;
            }
            p->dropped |= drop_of(entry->item.op, entry->done);
            if (entry->is_in_doubt && !has_doubts_after(entry)) {
                p->dropped |= OUTBOX_DROPPED_DOUBTS;
            }
            end_entry(u, entry, AVO_UNAVAILABLE, (struct bytes){0});
        }
    }
    dropped = p->dropped;
    p->dropped = 0;
    return dropped;
}

static size_t length_to_send(const struct outbox_entry *entry)
{
    return entry->is_in_doubt ? 0 : entry->n;
}

bool outbox_begin_list(struct user *u, struct outbox_list *ret)
{
    struct user_pubsub *p = u->pubsub;
    const struct outbox_entry *first = TAILQ_FIRST(&p->outbox), *entry = first;
    size_t n = 0, bytes = 0;
    struct writer w = {0};

    do {
        n++;
        bytes += length_to_send(entry);
        entry = TAILQ_NEXT(entry, link);
    } while (entry != NULL && n < CHANNEL_ITEMS_MAX && bytes + entry->n <= CHANNEL_ITEMS_BYTES &&
             first->item.op != CHANNEL_LIST && entry->item.op != CHANNEL_LIST &&
             entry->is_replayed == first->is_replayed);
    *ret = (struct outbox_list){.items.memory = &p->engine->memory,
                                .replays = entry != NULL && entry->is_replayed};
    w.to = (struct mbytes){bytes == 0 ? NULL : buffer_extend(&ret->items, bytes), bytes};
    if (bytes > 0 && w.to.p == NULL) {
        return false;
    }
    for (entry = first; p->sent_n < n; entry = TAILQ_NEXT(entry, link), p->sent_n++) {
        ret->listens |= entry->item.op == CHANNEL_LISTEN;
        ret->publishes |= entry->item.op == CHANNEL_PUBLISH;
        if (length_to_send(entry) > 0) {
            channel_item_encode(&w, &entry->item);
        }
    }
    return true;
}

void outbox_list_done(struct user *u, struct bytes results, bool is_listening)
{
    struct user_pubsub *p = u->pubsub;
    struct reader r = {.rest = results};

    for (struct outbox_entry *entry = TAILQ_FIRST(&p->outbox), *next; p->sent_n > 0;
         entry = next, p->sent_n--) {
        struct bytes result = {0};

        next = TAILQ_NEXT(entry, link);
        if (length_to_send(entry) > 0) {
            result = entry->item.op == CHANNEL_LIST && r.rest.n >= CHANNEL_RESULT_LEN
                         ? get_rest(&r)
                         : get_bytes(&r, CHANNEL_RESULT_LEN);
        }
        if (!r.failed && (entry->item.op != CHANNEL_LISTEN || is_listening)) {
            if (entry == TAILQ_FIRST(&p->outbox)) {
                p->moved_ms = p->engine->now_ms;
            }
            end_entry(u, entry, AVO_OK, result);
        } else if (entry->item.op == CHANNEL_PUBLISH) {
            p->delayed_ms = p->engine->now_ms;
        }
    }
}

void outbox_list_failed(struct user *u, bool is_in_doubt)
{
    struct user_pubsub *p = u->pubsub;

    for (struct outbox_entry *entry = TAILQ_FIRST(&p->outbox); p->sent_n > 0;
         entry = TAILQ_NEXT(entry, link), p->sent_n--) {
        entry->is_in_doubt |= is_in_doubt && entry->item.op == CHANNEL_PUBLISH;
    }
}

static bool replay(struct user_pubsub *p, const struct channel_item *item)
{
    struct outbox_entry *entry = new_entry(p->engine, item, false);

    if (entry != NULL) {
        entry->is_replayed = true;
        TAILQ_INSERT_HEAD(&p->outbox, entry, link);
    }
    return entry != NULL;
}

/* The older entries follow. They end with the present numbers, so they do no harm. */
void outbox_replay(struct user *u)
{
    struct user_pubsub *p = u->pubsub;
    struct outbox_entry *entry;
    const struct topic *t;
    bool is_whole;

    if (p == NULL) {
        return;
    }
    CHECK(p->sent_n == 0);
    while ((entry = TAILQ_FIRST(&p->outbox)) != NULL && entry->is_replayed) {
        end_entry(u, entry, AVO_OK, (struct bytes){0});
    }
    is_whole = replay(p, &(struct channel_item){0});
    LIST_FOREACH (t, &p->topics, of_user) {
        is_whole =
            is_whole && replay(p, &(struct channel_item){CHANNEL_LISTEN, t->kind, t->connections,
                                                         .name = t->entry.name});
    }
    if (!is_whole) {
        topics_lose(u);
        p->dropped |= OUTBOX_DROPPED_LISTEN;
    }
}

void outbox_take_messages(struct user *u, struct bytes items)
{
    struct reader r = {.rest = items};
    struct channel_item message;

    while (u->pubsub != NULL && channel_item_next(&r, &message)) {
        struct named_value named;

        if (key_is_alias(message.name) && named_value_decode(message.message, &named) &&
            alias_has_name(message.name, named.name, u->pubsub->engine->sha256)) {
            message.name = named.name;
            message.message = named.value;
        }
        expiries_hear(u->pubsub->engine, &message);
        fanout_add(u->pubsub->engine,
                   &(struct delivery){.message = message, .user = u, .is_received = true});
    }
}

bool outbox_wants_messages(const struct user *u)
{
    return u->pubsub == NULL || u->pubsub->received_n == 0 ||
           planted(u->pubsub->engine->plants, GATEWAY_PLANT_TAKES_ALL_PUSHES);
}

void outbox_lose_messages(struct user *u)
{
    topics_lose(u);
}

static void end_all(struct user *u, enum avo_status status)
{
    u->shares_channels = false;
    while (u->pubsub != NULL && !TAILQ_EMPTY(&u->pubsub->outbox)) {
        end_entry(u, TAILQ_FIRST(&u->pubsub->outbox), status, (struct bytes){0});
    }
}

void outbox_end_user(struct user *u)
{
    end_all(u, AVO_UNAVAILABLE);
}
