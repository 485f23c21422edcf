// SPDX-License-Identifier: Apache-2.0
/* PUB-13: while a user listens for `expired`, its keys are scanned again and again for those that
 * expire soon. The pause between passes grows with the number of keys. */
#include "gateway/pubsub/state.h"

enum { PAGE_KEYS = 1024, PAUSE_MIN_MS = 400, KEYS_PER_MS = 20, HORIZON_MIN_MS = 60000 };

struct expiry_scan {
    struct scan scan; /* first, so that the scan leads back here */
    struct engine *engine;
    struct user *user;
    bool is_running;
    uint64_t next_ms, pause_ms, keys;
    unsigned database, rule; /* The rule is the next one to be scanned. */
    size_t seen, prefix_len, start_len;
    uint8_t prefix[KEY_MAX], start[KEY_MAX + 1], last[KEY_MAX + 1];
};

static bool may_get_expired(const struct topic *t)
{
    const struct bytes name = t->entry.name, stem = word_of("__key");
    uint8_t fixed[sizeof("__key") - 1];

    if (t->kind == CHANNEL_PATTERN) {
        return word_has_prefix(
            stem, (struct bytes){fixed,
                                 word_pattern_prefix(name, (struct mbytes){fixed, sizeof(fixed)})});
    }
    return t->kind == CHANNEL_PLAIN && (word_has_prefix(name, word_of("__keyspace@")) ||
                                        word_matches(word_of("__keyevent@*__:expired"), name));
}

static bool is_wanted(const struct engine *e, const struct user *u)
{
    const struct topic *t =
        u->pubsub != NULL && notify_is_on(e, 'x') ? LIST_FIRST(&u->pubsub->topics) : NULL;

    while (t != NULL && !may_get_expired(t)) {
        t = LIST_NEXT(t, of_user);
    }
    return t != NULL;
}

static void on_found(struct scan *scan, const struct scan_entry *entry)
{
    struct expiry_scan *s = (struct expiry_scan *)scan;
    const struct bytes key = key_in_store(entry->key);
    /* Keys beyond this are found by a later pass, even if the passes become slower. */
    const uint64_t horizon_ms = HORIZON_MIN_MS + 3 * s->pause_ms;

    if (entry->ttl_ms != 0 && entry->ttl_ms < horizon_ms) {
        expiries_stand_by(s->engine, s->user, entry->key, entry->ttl_ms, scan->since_ms);
    }
    if (++s->seen == PAGE_KEYS) {
        bytes_copy(s->last, key);
        s->last[key.n] = 0;
        s->start_len = key.n + 1;
    }
}

/* Moves to the next prefix that the user may scan. False: the pass is complete. */
static bool next_range(struct expiry_scan *s)
{
    static const struct access everything = {.rules_n = 1, .rule = {{.rights = ACCESS_RIGHTS}}};
    const struct access *a =
        s->user->copied.access.rules_n == 0 ? &everything : &s->user->copied.access;

    for (; s->database < KEY_SPACE_DATABASES; s->database++, s->rule = 0) {
        for (unsigned i = 0, at = 0; i < a->rules_n; at += a->rule[i++].prefix_n) {
            const struct bytes prefix = {a->prefix + at, a->rule[i].prefix_n};

            if (i >= s->rule && access_lacks_key(a, ACCESS_READ | ACCESS_SCAN, prefix) == 0) {
                s->prefix_len = key_space_join(s->database, prefix, s->prefix).n;
                s->start_len = 0;
                s->rule = i + 1;
                return true;
            }
        }
    }
    return false;
}

static void on_done(struct scan *scan, enum avo_status status);

static void scan_page(struct expiry_scan *s)
{
    memcpy(s->start, s->last, s->start_len);
    s->seen = 0;
    s->scan = (struct scan){.found = on_found,
                            .done = on_done,
                            .options = {.prefix = s->prefix,
                                        .prefix_len = s->prefix_len,
                                        .start = s->start,
                                        .start_len = s->start_len,
                                        .limit = PAGE_KEYS,
                                        .flags = AVO_SCAN_TTL}};
    scan_start(&s->scan, s->engine, s->user);
}

static void on_done(struct scan *scan, enum avo_status status)
{
    struct expiry_scan *s = (struct expiry_scan *)scan;

    s->keys += s->seen;
    if (status == AVO_NOT_FOUND && is_wanted(s->engine, s->user) &&
        (s->seen == PAGE_KEYS || next_range(s))) {
        scan_page(s);
        return;
    }
    s->is_running = false;
    s->user->references--;
    s->pause_ms = PAUSE_MIN_MS + s->keys / KEYS_PER_MS;
    s->next_ms = s->engine->now_ms + s->pause_ms;
}

void expiry_scan_tick(struct engine *e, struct user *u)
{
    struct expiry_scan *s;

    if (!is_wanted(e, u)) {
        return;
    }
    if (u->pubsub->expiry_scan == NULL) {
        u->pubsub->expiry_scan = pubsub_take(e, sizeof(*s));
    }
    s = u->pubsub->expiry_scan;
    if (s == NULL || s->is_running || e->now_ms < s->next_ms) {
        return;
    }
    s->engine = e;
    s->user = u;
    s->keys = 0;
    s->database = s->rule = 0;
    s->is_running = next_range(s);
    if (s->is_running) {
        u->references++;
        scan_page(s);
    }
}

void expiry_scan_end(struct engine *e, struct user *u)
{
    struct expiry_scan *s = u->pubsub == NULL ? NULL : u->pubsub->expiry_scan;

    if (s == NULL) {
        return;
    }
    if (s->is_running) {
        TAILQ_REMOVE(&u->scans, &s->scan, link);
        u->references--;
    }
    pubsub_give(e, s, sizeof(*s));
    u->pubsub->expiry_scan = NULL;
}
