// SPDX-License-Identifier: Apache-2.0
/* Channels within one gateway. A user's rules apply to a channel as to a key of that name. */
#include "gateway/commands/handlers.h"

enum { CHANNELS_MAX = 65536, PATTERNS_MAX = 256 }; /* of a session */

struct subscription {
    LIST_ENTRY(subscription) by_name, by_session;
    struct session *session;
    bool is_pattern;
    size_t n;
    uint8_t name[];
};

static struct bytes name_of(const struct subscription *sub)
{
    return (struct bytes){sub->name, sub->n};
}

static struct subscriptions *list_for(struct engine *e, struct bytes name, bool is_pattern)
{
    return is_pattern ? &e->patterns
                      : &e->channels[siphash(e->secret, name) % ENGINE_CHANNEL_BUCKETS];
}

static size_t *count_for(struct session *s, bool is_pattern)
{
    return is_pattern ? &s->patterns_n : &s->channels_n;
}

static struct subscription *find(struct session *s, struct bytes name, bool is_pattern)
{
    struct subscription *sub;

    LIST_FOREACH (sub, list_for(s->engine, name, is_pattern), by_name) {
        if (sub->session == s && bytes_equal(name_of(sub), name)) {
            break;
        }
    }
    return sub;
}

static void join(struct session *s, struct bytes name, bool is_pattern)
{
    struct subscriptions *list = list_for(s->engine, name, is_pattern);
    struct subscription *sub = memory_take(&s->memory, sizeof(*sub) + name.n);

    if (sub != NULL) {
        *sub = (struct subscription){.session = s, .is_pattern = is_pattern, .n = name.n};
        memcpy(sub->name, name.p, name.n);
        LIST_INSERT_HEAD(list, sub, by_name);
        LIST_INSERT_HEAD(&s->subscriptions, sub, by_session);
        ++*count_for(s, is_pattern);
    }
}

static void leave(struct subscription *sub)
{
    LIST_REMOVE(sub, by_name);
    LIST_REMOVE(sub, by_session);
    --*count_for(sub->session, sub->is_pattern);
    memory_give(&sub->session->memory, sub, sizeof(*sub) + sub->n);
}

void pubsub_leave_all(struct session *s)
{
    while (!LIST_EMPTY(&s->subscriptions)) {
        leave(LIST_FIRST(&s->subscriptions));
    }
}

/* Ends the subscription `ending`, if there is one, after its name has been written. */
static void confirm(struct call *c, struct bytes name, struct subscription *ending)
{
    reply_push(&c->reply, 3);
    reply_text(&c->reply, c->command->name);
    if (name.p == NULL) {
        reply_null(&c->reply);
    } else {
        reply_bulk(&c->reply, name);
    }
    if (ending != NULL) {
        leave(ending);
    }
    reply_integer(&c->reply, (int64_t)(c->session->channels_n + c->session->patterns_n));
}

/* Any pattern is allowed, because the rules are judged again for each message. */
static bool may_use(struct call *c, struct bytes name)
{
    bool is_pattern = (c->command->flags & COMMAND_PATTERNS) != 0;
    size_t most = is_pattern ? WORD_PATTERN_MAX : KEY_MAX;

    if (name.n > most) {
        reply_error(&c->reply, "ERR a %s has at most %zu bytes", is_pattern ? "pattern" : "channel",
                    most);
        return false;
    }
    return is_pattern || call_may(c, c->command->flags & ACCESS_RIGHTS, name);
}

void cmd_subscribe(struct call *c)
{
    bool is_pattern = (c->command->flags & COMMAND_PATTERNS) != 0;

    if (*count_for(c->session, is_pattern) + c->argc - 1 >
        (is_pattern ? PATTERNS_MAX : CHANNELS_MAX)) {
        reply_error(&c->reply, "ERR a connection listens to at most %d channels and %d patterns",
                    CHANNELS_MAX, PATTERNS_MAX);
        return;
    }
    for (size_t i = 1; i < c->argc; i++) {
        if (!may_use(c, c->argv[i])) {
            return;
        }
    }
    for (size_t i = 1; i < c->argc; i++) {
        if (find(c->session, c->argv[i], is_pattern) == NULL) {
            join(c->session, c->argv[i], is_pattern);
        }
        confirm(c, c->argv[i], NULL);
    }
}

void cmd_unsubscribe(struct call *c)
{
    bool is_pattern = (c->command->flags & COMMAND_PATTERNS) != 0;
    struct subscription *sub, *next;

    if (c->argc > 1) {
        for (size_t i = 1; i < c->argc; i++) {
            confirm(c, c->argv[i], find(c->session, c->argv[i], is_pattern));
        }
        return;
    }
    if (*count_for(c->session, is_pattern) == 0) {
        confirm(c, (struct bytes){0}, NULL);
    }
    for (sub = LIST_FIRST(&c->session->subscriptions); sub != NULL; sub = next) {
        next = LIST_NEXT(sub, by_session);
        if (sub->is_pattern == is_pattern) {
            confirm(c, name_of(sub), sub);
        }
    }
}

/* A publisher cannot be made to wait, so a listener that falls too far behind is given up. Its
 * memory then counts as free, or one message would end all that are equally slow. */
static bool deliver(const struct subscription *sub, struct bytes channel, struct bytes message,
                    size_t *free_memory)
{
    struct session *s = sub->session;
    struct reply r = {.buffer.memory = &s->memory, .resp3 = s->resp3};

    if (s->has_input_ended || s->memory.failed || s->last_words != NULL ||
        !session_may(s, ACCESS_READ, channel)) {
        return false;
    }
    session_wake(s);
    if (session_is_behind(s, *free_memory)) {
        *free_memory += s->memory.used;
        s->memory.failed = true;
        return false;
    }
    reply_push(&r, sub->is_pattern ? 4 : 3);
    reply_text(&r, sub->is_pattern ? "pmessage" : "message");
    if (sub->is_pattern) {
        reply_bulk(&r, name_of(sub));
    }
    reply_bulk(&r, channel);
    reply_bulk(&r, message);
    buffer_move(s->awaited_n > 0 ? &s->held : &s->output, &r.buffer);
    s->is_output_due = true;
    return true;
}

void cmd_publish(struct call *c)
{
    struct engine *e = c->session->engine;
    struct bytes channel = c->argv[1];
    const struct subscription *sub;
    size_t free_memory = engine_free_memory(e);
    int64_t reached = 0;

    if (!may_use(c, channel)) {
        return;
    }
    /* A client that listens to its own message gets the reply first, as from Redis. */
    if (c->stage == CALL_DIRECT) {
        c->stage = CALL_AWAITED;
        c->session->awaited_n++;
    }
    LIST_FOREACH (sub, list_for(e, channel, false), by_name) {
        reached +=
            bytes_equal(name_of(sub), channel) && deliver(sub, channel, c->argv[2], &free_memory);
    }
    LIST_FOREACH (sub, &e->patterns, by_name) {
        reached +=
            word_matches(name_of(sub), channel) && deliver(sub, channel, c->argv[2], &free_memory);
    }
    reply_integer(&c->reply, reached);
}

enum {
    R = COMMAND_READ,
    W = COMMAND_WRITE,
    LISTENS = COMMAND_PUBSUB | COMMAND_SUBSCRIBED | COMMAND_NO_MULTI,
};

static const struct command rows[] = {
    {"psubscribe", -2, KEYS_NONE, LISTENS | COMMAND_PATTERNS, cmd_subscribe, "pattern...",
     "Listens to the matching channels of this gateway."},
    {"publish", 3, KEYS_NONE, W | COMMAND_PUBSUB, cmd_publish, "channel message",
     "Sends a message to the listeners at this gateway."},
    {"punsubscribe", -1, KEYS_NONE, LISTENS | COMMAND_PATTERNS, cmd_unsubscribe, "[pattern...]",
     "Stops listening to patterns."},
    {"subscribe", -2, KEYS_NONE, R | LISTENS, cmd_subscribe, "channel...",
     "Listens to channels of this gateway."},
    {"unsubscribe", -1, KEYS_NONE, LISTENS, cmd_unsubscribe, "[channel...]",
     "Stops listening to channels."},
};

const struct family pubsub_family = {
    .group = "pubsub", FAMILY_COMMANDS(rows), .reset_session = pubsub_leave_all};
