// SPDX-License-Identifier: Apache-2.0
/* The commands of publish and subscribe. Each counts what this gateway has, and adds what the
 * broker knows of the others. A handler is pending while it adds to the outbox, which may answer at
 * once. */
#include "gateway/pubsub/events.h"
#include "gateway/pubsub/state.h"

#include <stdcountof.h>

enum { SHARDED = COMMAND_VARIANT_A };

_Static_assert((int)WORD_PATTERN_MAX == (int)CHANNEL_PATTERN_MAX, "the broker takes any pattern");

static enum channel_kind kind_of(const struct call *c)
{
    const unsigned flags = c->command->flags;

    return (flags & COMMAND_PATTERNS) != 0 ? CHANNEL_PATTERN
           : (flags & SHARDED) != 0        ? CHANNEL_SHARD
                                           : CHANNEL_PLAIN;
}

/* False: it has replied. */
static bool name_fits(struct call *c, struct bytes name, bool is_pattern)
{
    const int most = is_pattern ? CHANNEL_PATTERN_MAX : CHANNEL_NAME_MAX;

    if (name.n > (size_t)most) {
        reply_error(&c->reply, "ERR a %s has at most %d bytes", is_pattern ? "pattern" : "channel",
                    most);
        call_note_limit(c);
    }
    return name.n <= (size_t)most;
}

static bool may_see(const struct session *s, struct bytes name)
{
    return session_may(s, ACCESS_READ, channel_subject(name, (struct bytes){0}));
}

/* ---- subscribing ---- */

static void confirm(struct call *c, struct bytes name, bool ends_one)
{
    const struct session *s = c->session;
    const size_t n =
        kind_of(c) == CHANNEL_SHARD ? s->shard_channels_n : s->channels_n + s->patterns_n;

    reply_push(&c->reply, 3);
    reply_text(&c->reply, c->command->name);
    if (name.p == NULL) {
        reply_null(&c->reply);
    } else {
        reply_bulk(&c->reply, name);
    }
    reply_integer(&c->reply, (int64_t)(n - ends_one));
}

/* The channels to which clients of Sentinel subscribe by name. */
static bool is_of_sentinel(struct bytes name)
{
    static const char *const names[] = {
        "+switch-master",
        "+slave",
        "+sentinel",
        "+reboot",
        "+sdown",
        "-sdown",
        "+odown",
        "-odown",
        "+failover-end",
        "+slave-reconf-done",
        "+replica-reconf-done",
        "+convert-to-slave",
    };

    for (size_t i = 0; i < countof(names); i++) {
        if (bytes_equal(name, word_of(names[i]))) {
            return true;
        }
    }
    return false;
}

/* Where the name does not tell which keys its messages are about, anybody may listen, because the
 * rules are judged again for each message. */
static bool may_subscribe(struct call *c, struct bytes name)
{
    const bool is_pattern = kind_of(c) == CHANNEL_PATTERN;
    const bool is_of_key = !is_pattern && word_has_prefix(name, word_of("__keyspace@")) &&
                           name.n <= CHANNEL_NAME_MAX - KEY_MAX + LONG_KEY_MAX;

    return (is_of_key || name_fits(c, name, is_pattern)) &&
           (is_pattern || channel_is_key_event(name) || is_of_sentinel(name) ||
            bytes_equal(name, word_of(TRACKING_CHANNEL)) ||
            call_may(c, ACCESS_READ, channel_subject(name, (struct bytes){0})));
}

static void cmd_subscribe(struct call *c)
{
    const enum channel_kind kind = kind_of(c);

    for (size_t i = 1; i < c->argc; i++) {
        if (!may_subscribe(c, c->argv[i])) {
            return;
        }
    }
    push_await(c);
    c->pending++;
    for (size_t i = 1; i < c->argc && !c->session->is_stopped; i++) {
        if (topics_find(c->session, kind, c->argv[i]) == NULL) {
            topics_join(c, kind, c->argv[i]);
        }
        if (!c->session->is_stopped) {
            confirm(c, c->argv[i], false);
        }
    }
    c->pending--;
}

static void unsubscribe(struct call *c, struct bytes name, struct subscription *sub)
{
    confirm(c, name, sub != NULL);
    if (sub != NULL) {
        topics_leave(sub, c);
    }
}

static void cmd_unsubscribe(struct call *c)
{
    const enum channel_kind kind = kind_of(c);
    struct subscription *sub = c->argc > 1 ? NULL : LIST_FIRST(&c->session->subscriptions), *next;

    if (c->argc == 1 && *topics_count_of(c->session, kind) == 0) {
        confirm(c, (struct bytes){0}, false);
    }
    c->pending++;
    for (size_t i = 1; i < c->argc; i++) {
        unsubscribe(c, c->argv[i], topics_find(c->session, kind, c->argv[i]));
    }
    for (; sub != NULL; sub = next) {
        next = LIST_NEXT(sub, of_session);
        if (sub->topic->kind == kind) {
            unsubscribe(c, sub->topic->entry.name, sub);
        }
    }
    c->pending--;
}

/* ---- publishing ---- */

static void on_published(void *arg, size_t reached_here, enum avo_status status,
                         struct bytes result)
{
    struct call *c = arg;

    if (status == AVO_OK) {
        reply_integer(&c->reply, (int64_t)reached_here + outbox_number(result));
    } else {
        c->session->doomed_up_to = c->session->received; /* GW-7 */
        reply_error(&c->reply,
                    "INDETERMINATE %s, so the message may have reached only the "
                    "listeners at this gateway",
                    status == AVO_NO_MEMORY ? "The gateway has no memory"
                                            : "The replicas did not take it in time");
    }
    c->pending--;
    call_settle(c);
}

void pubsub_pass_on(struct call *c, const struct channel_item *message, uint32_t reached)
{
    outbox_add(c->session->engine, c->session->user, message, on_published, c, reached);
}

void pubsub_publish_after_commit(struct call *step, struct bytes data)
{
    struct channel_item message;

    if (!LIST_EMPTY(&step->session->subscriptions)) {
        push_await(step);
    }
    if (channel_item_next(&(struct reader){.rest = data}, &message) &&
        message.op == CHANNEL_PUBLISH &&
        session_may(step->session, ACCESS_WRITE, channel_subject(message.name, message.message))) {
        topics_publish(step->session->engine, step->session->user, &message);
    }
}

/* A script needs its reply before the message leaves, and so learns only of the listeners here. */
static void publish_from_script(struct call *c, const struct channel_item *message)
{
    struct buffer item = {.memory = &c->session->memory};
    const size_t n = channel_item_len(message);
    uint8_t *to = buffer_extend(&item, n);

    if (to != NULL) {
        channel_item_encode(&(struct writer){.to = {to, n}}, message);
        call_defer(c, pubsub_publish_after_commit, &(struct bytes){to, n}, 1);
    }
    buffer_clear(&item);
    reply_integer(&c->reply, topics_deliver(c->session->engine,
                                            &(struct delivery){.message = *message}, false));
}

static void cmd_publish(struct call *c)
{
    const struct channel_item message = {CHANNEL_PUBLISH, kind_of(c), 0, c->argv[1], c->argv[2]};
    struct session *s = c->session;

    if (c->parent != NULL) {
        publish_from_script(c, &message);
        return;
    }
    if (!LIST_EMPTY(&s->subscriptions)) { /* It gets the reply first, as from Redis. */
        push_await(c);
    }
    c->pending += 2;
    fanout_add(s->engine, &(struct delivery){.message = message, .call = c});
    c->pending--;
}

/* MULTI publishes after its commit, so a message must be refused before that. */
static bool admits(struct call *c)
{
    const struct user *u = c->session->user;

    if (c->command->run != cmd_publish) {
        return true;
    }
    if (!name_fits(c, c->argv[1], false) ||
        !call_may(c, ACCESS_WRITE, channel_subject(c->argv[1], c->argv[2]))) {
        return false;
    }
    if (u->shares_channels && c->argv[2].n > u->value_max) {
        call_fail(c, AVO_TOO_BIG);
        return false;
    }
    return true;
}

/* ---- PUBSUB NUMSUB ---- */

static size_t count_here(const struct call *c, struct bytes name)
{
    const struct engine_pubsub *p = c->session->engine->pubsub;
    size_t n = 0;

    if (p == NULL || !may_see(c->session, name)) {
        return 0;
    }
    for (const struct name_entry *t = name_map_find(&p->topics[kind_of(c)], name); t != NULL;
         t = name_map_find_next(t)) {
        n += ((const struct topic *)t)->connections;
    }
    return n;
}

static bool has_error(const struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer);

    return reply.n > 0 && reply.p[0] == '-';
}

static void on_counted(void *arg, size_t i, enum avo_status status, struct bytes result)
{
    struct call *c = arg;

    if (status != AVO_OK) {
        call_fail(c, status);
    } else if (!has_error(c)) {
        reply_bulk(&c->reply, c->argv[i]);
        reply_integer(&c->reply, (int64_t)count_here(c, c->argv[i]) +
                                     (may_see(c->session, c->argv[i]) ? outbox_number(result) : 0));
    }
    c->pending--;
    call_settle(c);
}

static void cmd_numsub(struct call *c)
{
    for (size_t i = 2; i < c->argc; i++) {
        if (!name_fits(c, c->argv[i], false)) {
            return;
        }
    }
    reply_array(&c->reply, 2 * (c->argc - 2));
    c->pending++;
    for (size_t i = 2; i < c->argc; i++) {
        c->pending++;
        outbox_add(c->session->engine, c->session->user,
                   &(struct channel_item){CHANNEL_COUNT, kind_of(c), .name = c->argv[i]},
                   on_counted, c, i);
    }
    c->pending--;
}

/* ---- PUBSUB CHANNELS and NUMPAT ---- */

struct listing {
    struct call *call;
    struct name_map names;
    SLIST_HEAD(, listed) all;
};

struct listed {
    struct name_entry entry;
    SLIST_ENTRY(listed) link;
    uint8_t name[];
};

static void list_name(struct listing *l, struct bytes name)
{
    const struct call *c = l->call;
    struct listed *one;

    if ((c->argc > 2 && !word_matches(c->argv[2], name)) || !may_see(c->session, name) ||
        name_map_find(&l->names, name) != NULL ||
        (one = memory_take(l->names.memory, sizeof(*one) + name.n)) == NULL) {
        return;
    }
    bytes_copy(one->name, name);
    one->entry.name = (struct bytes){one->name, name.n};
    name_map_add(&l->names, &one->entry);
    SLIST_INSERT_HEAD(&l->all, one, link);
}

static void end_listing(struct listing *l, enum avo_status status)
{
    struct call *c = l->call;
    const struct engine_pubsub *p = c->session->engine->pubsub;
    const struct name_entry *t = NULL;
    struct listed *one;

    while (p != NULL && (t = name_map_walk(&p->topics[kind_of(c)], t)) != NULL) {
        list_name(l, t->name);
    }
    if (kind_of(c) == CHANNEL_PATTERN) {
        reply_integer(&c->reply, (int64_t)l->names.table.n);
    } else {
        reply_array(&c->reply, l->names.table.n);
    }
    while ((one = SLIST_FIRST(&l->all)) != NULL) {
        if (kind_of(c) != CHANNEL_PATTERN) {
            reply_bulk(&c->reply, one->entry.name);
        }
        SLIST_REMOVE_HEAD(&l->all, link);
        name_map_remove(&l->names, &one->entry);
        memory_give(l->names.memory, one, sizeof(*one) + one->entry.name.n);
    }
    memory_give(&c->session->memory, l, sizeof(*l));
    if (status != AVO_OK) {
        call_fail(c, status);
    }
    c->pending--;
    call_settle(c);
}

static outbox_done on_page;

static void ask_page(struct listing *l, uint32_t cursor)
{
    const struct channel_item item = {CHANNEL_LIST, kind_of(l->call), .number = cursor};

    outbox_add(l->call->session->engine, l->call->session->user, &item, on_page, l, cursor);
}

static void on_page(void *arg, size_t cursor, enum avo_status status, struct bytes result)
{
    struct reader r = {.rest = result};
    const uint32_t next = get_u32(&r);
    struct channel_item item;

    while (channel_item_next(&r, &item)) {
        list_name(arg, item.name);
    }
    if (next > cursor) {
        ask_page(arg, next);
    } else {
        end_listing(arg, status);
    }
}

static void cmd_channels(struct call *c)
{
    struct session *s = c->session;
    struct listing *l;

    if (c->argc > 3) {
        reply_error(
            &c->reply,
            "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
            WORD_QUOTE(c->argv[1]));
        return;
    }
    if ((c->argc == 3 && !name_fits(c, c->argv[2], true)) ||
        (l = memory_take(&s->memory, sizeof(*l))) == NULL) {
        return;
    }
    *l = (struct listing){.call = c, .names = {.memory = &s->memory, .secret = s->engine->secret}};
    c->pending += 2;
    ask_page(l, 0);
    c->pending--;
}

/* ---- the family ---- */

/* It owns the state of this folder, so it comes last of its families in commands.c. */
static void end_engine(struct engine *e)
{
    if (e->pubsub != NULL) {
        fanout_end_user(e, NULL);
        CHECK(e->pubsub->memory.used + e->pubsub->messages.used == 0);
        memory_give(&e->memory, e->pubsub, sizeof(*e->pubsub));
        e->pubsub = NULL;
    }
}

enum {
    R = COMMAND_READ,
    PATTERNS = COMMAND_PATTERNS,
    LISTENS = COMMAND_PUBSUB | COMMAND_SUBSCRIBED | COMMAND_NO_SCRIPT,
    SENDS = COMMAND_PUBSUB | COMMAND_WRITE | COMMAND_IN_SCRIPT,
    ASKS = COMMAND_PUBSUB | COMMAND_IN_SCRIPT,
};

static const struct command rows[] = {
    {"psubscribe", -2, KEYS_NONE, LISTENS | PATTERNS, CAT_PUBSUB, cmd_subscribe, "pattern...",
     "Listens to the channels that match."},
    {"publish", 3, KEYS_NONE, SENDS, CAT_PUBSUB | CAT_FAST, cmd_publish, "channel message",
     "Sends a message to the listeners at all gateways."},
    {"pubsub", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_PUBSUB, NULL, "",
     "Tells who listens, at all gateways."},
    {"pubsub|channels", -2, KEYS_NONE, ASKS, CAT_PUBSUB, cmd_channels, "[pattern]",
     "Lists the channels that have listeners."},
    {"pubsub|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"pubsub|numpat", 2, KEYS_NONE, ASKS | PATTERNS, CAT_PUBSUB, cmd_channels, "",
     "Counts the patterns that have listeners."},
    {"pubsub|numsub", -2, KEYS_NONE, ASKS, CAT_PUBSUB, cmd_numsub, "[channel...]",
     "Counts the listeners of channels."},
    {"pubsub|shardchannels", -2, KEYS_NONE, ASKS | SHARDED, CAT_PUBSUB, cmd_channels, "[pattern]",
     "Lists the shard channels that have listeners."},
    {"pubsub|shardnumsub", -2, KEYS_NONE, ASKS | SHARDED, CAT_PUBSUB, cmd_numsub, "[channel...]",
     "Counts the listeners of shard channels."},
    {"punsubscribe", -1, KEYS_NONE, LISTENS | PATTERNS, CAT_PUBSUB, cmd_unsubscribe, "[pattern...]",
     "Stops listening to patterns."},
    {"spublish", 3, KEYS_NONE, SENDS | SHARDED, CAT_PUBSUB | CAT_FAST, cmd_publish,
     "channel message", "As PUBLISH, for a shard channel."},
    {"ssubscribe", -2, KEYS_NONE, R | LISTENS | SHARDED | COMMAND_NO_MULTI, CAT_PUBSUB,
     cmd_subscribe, "channel...", "Listens to shard channels, which are apart from the others."},
    {"subscribe", -2, KEYS_NONE, R | LISTENS, CAT_PUBSUB, cmd_subscribe, "channel...",
     "Listens to channels."},
    {"sunsubscribe", -1, KEYS_NONE, LISTENS | SHARDED, CAT_PUBSUB, cmd_unsubscribe, "[channel...]",
     "Stops listening to shard channels."},
    {"unsubscribe", -1, KEYS_NONE, LISTENS, CAT_PUBSUB, cmd_unsubscribe, "[channel...]",
     "Stops listening to channels."},
};

const struct family pubsub_family = {.group = "pubsub",
                                     FAMILY_COMMANDS(rows),
                                     .tick = fanout_tick,
                                     .reset_session = topics_leave_all,
                                     .end_user = topics_end_user,
                                     .end_engine = end_engine,
                                     .admits = admits};
