// SPDX-License-Identifier: Apache-2.0
/* PUB-8: keyspace events are messages of the gateway that has made the change. Their setting lies
 * in a system key, which every gateway watches. */
#include "gateway/engine/batch.h"
#include "gateway/engine/group.h"
#include "gateway/engine/key_watch.h"
#include "gateway/pubsub/events.h"
#include "gateway/pubsub/state.h"

#include <stdcountof.h>

enum { RETRY_MS = 500 };

/* In the order in which CONFIG GET prints them. A flag is the bit of its letter's place. */
static const char letters[] = "g$lshzxetdnKEm";
enum { ALL_CLASSES = (1 << 10) - 1 }; /* A: those before n */

static const char setting_key[] = KEY_SPACE_PREFIX "\x10"
                                                   "notify-keyspace-events";
_Static_assert(KEY_SPACE_SYSTEM == 0x10, "the key names its space");

/* Follows the setting, as one of the users. */
struct notifier {
    struct ask ask; /* first, so that the ask leads back here */
    struct engine *engine;
    struct user *user; /* NULL: none can read it at present */
    struct key_watch *watch;
    uint64_t last_user, retry_ms, changes, changes_when_asked;
};

/* ---- the setting ---- */

static struct bytes setting_key_bytes(void)
{
    return (struct bytes){(const uint8_t *)setting_key, sizeof(setting_key) - 1};
}

static unsigned flag_of(uint8_t letter)
{
    for (unsigned i = 0; letters[i] != '\0'; i++) {
        if ((uint8_t)letters[i] == letter) {
            return 1U << i;
        }
    }
    return letter == 'A' ? ALL_CLASSES : 0;
}

/* False: a letter is unknown. */
static bool read_flags(struct bytes text, unsigned *ret)
{
    bool is_known = true;

    *ret = 0;
    for (size_t i = 0; i < text.n; i++) {
        is_known = is_known && flag_of(text.p[i]) != 0;
        *ret |= flag_of(text.p[i]);
    }
    return is_known;
}

static bool has_flag(const struct engine *e, char letter)
{
    return (e->copied.events & flag_of((uint8_t)letter)) != 0;
}

bool notify_is_on(const struct engine *e, char letter)
{
    return e->copied.events != 0 && has_flag(e, letter) && (has_flag(e, 'K') || has_flag(e, 'E'));
}

void notify_get_setting(const struct session *s, struct buffer *to)
{
    unsigned flags = s->engine->copied.events;

    if ((flags & ALL_CLASSES) == ALL_CLASSES) {
        buffer_append(to, word_of("A"));
        flags &= ~(unsigned)ALL_CLASSES;
    }
    for (unsigned i = 0; letters[i] != '\0'; i++) {
        if ((flags >> i & 1) != 0) {
            buffer_format(to, "%c", letters[i]);
        }
    }
}

static void set_flags(struct engine *e, struct bytes value)
{
    group_pause(e);
    (void)read_flags(value, &e->copied.events);
}

static void change_setting(struct engine *e, struct bytes value)
{
    set_flags(e, value);
    if (e->pubsub->notifier != NULL) {
        e->pubsub->notifier->changes++;
    }
}

static void on_stored(struct ask *a, const struct avo_result *result)
{
    if (result->status == AVO_OK) {
        change_setting(a->call->session->engine,
                       (struct bytes){a->request.value, a->request.value_len});
    } else {
        call_fail(a->call, result->status);
    }
}

bool notify_set_setting(struct call *c, struct bytes value)
{
    const struct bytes key = setting_key_bytes();
    struct session *s = c->session;
    unsigned flags;

    if (value.n > WORD_QUOTED_MAX || !read_flags(value, &flags)) {
        reply_error(&c->reply, "ERR CONFIG SET failed (possibly related to argument "
                               "'notify-keyspace-events') - Invalid event class character. Use "
                               "'Ag$lshzxeKEtmdn'.");
        return false;
    }
    if (pubsub_of_engine(s->engine) == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return false;
    }
    if (!session_may(s, ACCESS_WRITE, (struct bytes){0})) {
        if (flags != s->engine->copied.events) {
            reply_error(&c->reply,
                        "NOPERM notify-keyspace-events holds for all users, so User %s would need "
                        "the right to write every key",
                        s->user->name);
        }
        return flags == s->engine->copied.events;
    }
    if (!s->user->shares_channels) {
        change_setting(s->engine, value);
        return true;
    }
    c->ask.request = (struct avo_request){
        .op = AVO_PUT, .key = key.p, .key_len = key.n, .value = value.p, .value_len = value.n};
    c->ask.done = on_stored;
    if (c->pending == 0) { /* Otherwise the command has named the setting before. */
        call_send(c, 0, &c->ask);
    }
    return true;
}

static void read_setting(struct notifier *n);

static void stop_following(struct notifier *n)
{
    key_watch_stop(n->watch);
    n->watch = NULL;
    n->user = NULL;
    n->retry_ms = n->engine->now_ms + RETRY_MS;
}

static void on_setting_changed(void *arg, struct bytes key)
{
    struct notifier *n = arg;

    (void)key;
    key_watch_stop(n->watch);
    n->watch = NULL;
    read_setting(n);
}

static void on_setting(struct ask *a, const struct avo_result *result)
{
    struct notifier *n = (struct notifier *)a;
    const bool exists = result->status == AVO_OK;

    if (!exists && result->status != AVO_NOT_FOUND) {
        stop_following(n);
        return;
    }
    /* A CONFIG SET here may have overtaken the read. The watch then reports it. */
    if (n->changes == n->changes_when_asked) {
        set_flags(n->engine, exists ? result_value(result) : (struct bytes){0});
    }
    n->watch =
        key_watch_start(n->engine, n->user, (struct bytes){a->request.key, a->request.key_len},
                        exists ? result->version : (struct avo_tag){0}, on_setting_changed, n);
    if (n->watch == NULL) {
        stop_following(n);
    }
}

static void read_setting(struct notifier *n)
{
    n->ask = (struct ask){
        .done = on_setting,
        .since_ms = n->engine->now_ms,
        .request = {.op = AVO_GET, .key = setting_key, .key_len = sizeof(setting_key) - 1}};
    n->changes_when_asked = n->changes;
    STAILQ_INSERT_TAIL(&n->user->asks, &n->ask, link);
}

void pubsub_follow_setting(struct engine *e, struct user *u)
{
    struct notifier *n = e->pubsub == NULL ? NULL : e->pubsub->notifier;

    expiry_scan_tick(e, u);
    if (access_lacks_key(&u->copied.access, ACCESS_READ, setting_key_bytes()) != 0) {
        return;
    }
    if (n == NULL && (n = pubsub_take(e, sizeof(*n))) != NULL) {
        n->engine = e;
        e->pubsub->notifier = n;
    }
    /* After a failure the other users go first. */
    if (n != NULL && n->user == NULL && (u->id != n->last_user || e->now_ms >= n->retry_ms)) {
        n->user = u;
        n->last_user = u->id;
        read_setting(n);
    }
}

/* ---- events ---- */

/* Without a user, the message stays at this gateway. */
static void publish_on(struct engine *e, struct user *u, const char *stem, unsigned database,
                       struct bytes last_part, struct bytes message)
{
    struct buffer name = {.memory = &e->memory};
    uint8_t digits[WORD_INTEGER_MAX];
    const struct bytes number = word_from_integer(database, digits), colon = word_of("__:");
    struct writer w = {.to.n = strlen(stem) + number.n + colon.n + last_part.n};

    if ((w.to.p = buffer_extend(&name, w.to.n)) == NULL) {
        return;
    }
    put_bytes(&w, word_of(stem));
    put_bytes(&w, number);
    put_bytes(&w, colon);
    put_bytes(&w, last_part);
    if (u == NULL) {
        pubsub_tell_locally(e, buffer_bytes(&name), message);
    } else {
        topics_publish(e, u,
                       &(struct channel_item){CHANNEL_PUBLISH, CHANNEL_PLAIN, 0,
                                              buffer_bytes(&name), message});
    }
    buffer_clear(&name);
}

static void publish_event(struct engine *e, const struct notice *n)
{
    const struct bytes event = n->text, key = key_name(n->words[0]);
    const unsigned database = key_space_of(n->words[0]);

    if (has_flag(e, 'K')) {
        publish_on(e, n->user, "__keyspace@", database, key, event);
    }
    if (has_flag(e, 'E')) {
        publish_on(e, n->user, "__keyevent@", database, event, key);
    }
}

void notify_publish(struct engine *e, struct user *u, const char *event, struct bytes stored_key)
{
    (void)group_send_notice(e, &(struct notice){publish_event, u, .text = word_of(event),
                                                .words = &stored_key, .words_n = 1});
}

void notify_tell_locally(struct engine *e, const char *event, struct bytes stored_key)
{
    notify_publish(e, NULL, event, stored_key);
}

/* The data are the event with its final zero, and the stored key. */
void notify_publish_after_commit(struct call *step, struct bytes data)
{
    enum { EVENT_MAX = 32 };
    const uint8_t *end = data.n == 0 ? NULL : memchr(data.p, 0, data.n);
    const size_t n = end == NULL ? data.n : (size_t)(end - data.p) + 1;

    if (step->session->engine->copied.events != 0 && n <= EVENT_MAX && n < data.n &&
        data.n - n <= EXTENDED_KEY_MAX &&
        session_may(step->session, ACCESS_WRITE, (struct bytes){data.p + n, data.n - n})) {
        notify_publish(step->session->engine, step->session->user, (const char *)data.p,
                       (struct bytes){data.p + n, data.n - n});
    }
}

void call_notify_in(struct call *c, unsigned database, enum event_class kind, const char *event,
                    struct bytes key)
{
    if (notify_is_on(c->session->engine, (char)kind)) {
        struct buffer stored = {.memory = &c->session->memory};
        const struct bytes parts[] = {
            {(const uint8_t *)event, strlen(event) + 1},
            stored_key_append(c->session->engine, database, key, &stored)};

        call_defer(c, notify_publish_after_commit, parts, countof(parts));
        buffer_clear(&stored);
    }
}

bool notify_needs_existence(const struct call *c)
{
    bool needs = (c->command->flags & COMMAND_WRITE) != 0 && notify_is_on(c->session->engine, 'n');

    for (size_t i = 0; needs && i < c->keys.n; i++) {
        needs = session_may(c->session, ACCESS_READ, call_key(c, i));
    }
    return needs;
}

static void notify_of_request(struct call *c, struct bytes key, const struct avo_request *q)
{
    if (q->op == AVO_DELETE) {
        call_notify(c, EVENT_GENERIC, "del", key);
    } else if (q->op != AVO_EXPIRE) {
        call_notify(c, EVENT_STRING,
                    q->op == AVO_INCR     ? "incrby"
                    : q->op == AVO_APPEND ? "append"
                                          : "set",
                    key);
    }
    if (q->op == AVO_EXPIRE || q->ttl_ms != 0) {
        call_notify(c, EVENT_GENERIC, q->ttl_ms != 0 ? "expire" : "persist", key);
    }
}

void notify_note_request(struct call *c, const struct avo_request *q,
                         const struct avo_result *result)
{
    struct session *s = c->session;
    const struct engine_pubsub *p = s->engine->pubsub;
    const struct bytes key = {q->key, q->key_len};

    if (s->engine->copied.events == 0 && (p == NULL || p->trackers == NULL)) {
        return;
    }
    if (q->op == AVO_GET) {
        if (s->tracking != NULL && !c->is_on_copies) {
            tracking_note_read(
                c, key, result->status == AVO_NOT_FOUND ? (struct avo_tag){0} : result->version);
        }
        return;
    }
    if (result->status != AVO_OK) {
        return;
    }
    if (!c->is_on_copies) {
        if (q->op != AVO_INCR && q->op != AVO_APPEND && (q->flags & AVO_KEEP_TTL) == 0) {
            expiries_note(s->engine, s->user, key, q->ttl_ms, c->began_us / 1000);
        }
        tracking_note_changes(
            s->engine, c,
            &(struct change){key, q->op == AVO_DELETE ? (struct avo_tag){0} : result->version}, 1);
    }
    notify_of_request(c, key_name(key), q);
}

void notify_note_commit(const struct batch *b)
{
    const struct session *s = batch_first_step(b)->session;
    struct engine *e = s->engine;

    if (e->pubsub != NULL && e->pubsub->trackers != NULL) {
        tracking_note_commit(b);
    }
    if (!notify_is_on(e, 'n') && !notify_is_on(e, 'x')) {
        return;
    }
    for (struct batch_write w = {0}; batch_next_write(b, &w);) {
        if (!w.cell->existed && notify_is_on(e, 'n')) {
            notify_publish(e, s->user, "new", w.key);
        }
        if (!w.cell->exists || w.cell->has_new_ttl) {
            expiries_note(e, s->user, w.key, w.cell->exists ? w.cell->ttl_ms : 0, w.sent_ms);
        }
    }
}

/* ---- the family ---- */

/* The client of a user ends before it does, so nothing that is under way will be answered. */
static void end_user(struct engine *e, struct user *u)
{
    struct notifier *n = e->pubsub == NULL ? NULL : e->pubsub->notifier;

    if (n != NULL && n->user == u) {
        stop_following(n);
    }
    expiry_scan_end(e, u);
    expiries_end_user(e, u);
}

static void end_engine(struct engine *e)
{
    if (e->pubsub != NULL) {
        pubsub_give(e, e->pubsub->notifier, sizeof(struct notifier));
        expiries_end(e);
    }
}

const struct family notify_family = {
    .tick = expiries_tick, .end_user = end_user, .end_engine = end_engine};
