// SPDX-License-Identifier: Apache-2.0
/* SCAN. Clients need cursors that are numbers, so a table says where each one stands (GW-10). */
#include "gateway/commands/handlers.h"

enum { COUNT_DEFAULT = 100, COUNT_MAX = 1000, PAGE_MS = 20 };

struct cursor {
    uint64_t number, user;
    size_t n;
    uint8_t next_key[];
};

struct page {
    struct scan scan; /* first, so that the scan leads back to the page */
    struct call *call;
    struct bytes pattern, wanted; /* every match begins with `wanted` */
    bool wants_strings;
    uint64_t count, seen, found;
    struct reply keys;
    size_t position_n;
    uint8_t position[KEY_MAX], wanted_room[WORD_PATTERN_MAX];
};

/* Numbers begin at random, so that the cursor of another gateway is refused, and stay below 2^53,
 * up to which JavaScript counts exactly. */
void cursors_init(struct engine *e)
{
    e->next_cursor = 1 + (siphash(e->secret, word_of("cursors")) >> 12);
}

static void forget(struct engine *e, struct cursor *c)
{
    if (c != NULL) {
        memory_give(&e->memory, c, sizeof(*c) + c->n);
    }
}

void cursors_fini(struct engine *e)
{
    for (size_t i = 0; i < ENGINE_CURSORS; i++) {
        forget(e, e->cursors[i]);
    }
}

/* 0: out of memory. */
static uint64_t remember(const struct session *s, struct bytes next_key)
{
    struct engine *e = s->engine;
    struct cursor *c = memory_take(&e->memory, sizeof(*c) + next_key.n);

    if (c == NULL) {
        return 0;
    }
    *c = (struct cursor){.number = e->next_cursor++, .user = s->user->id, .n = next_key.n};
    memcpy(c->next_key, next_key.p, next_key.n);
    forget(e, e->cursors[c->number % ENGINE_CURSORS]);
    e->cursors[c->number % ENGINE_CURSORS] = c;
    return c->number;
}

static bool read_cursor(struct page *p)
{
    const struct session *s = p->call->session;
    const struct cursor *c = NULL;
    int64_t number = -1;

    if (word_to_integer(p->call->argv[1], &number) && number > 0) {
        c = s->engine->cursors[number % ENGINE_CURSORS];
    }
    if (c != NULL && c->number == (uint64_t)number && c->user == s->user->id) {
        memcpy(p->position, c->next_key, c->n);
        p->position_n = c->n;
    } else if (number != 0) {
        reply_error(&p->call->reply, "ERR invalid cursor");
        return false;
    }
    return true;
}

static bool read_options(struct page *p)
{
    struct call *c = p->call;
    int64_t count = COUNT_DEFAULT;
    bool good = c->argc % 2 == 0;

    for (size_t i = 2; good && i < c->argc; i += 2) {
        if (word_is(c->argv[i], "match")) {
            p->pattern = c->argv[i + 1];
        } else if (word_is(c->argv[i], "type")) {
            p->wants_strings = word_is(c->argv[i + 1], "string");
        } else if (!word_is(c->argv[i], "count")) {
            good = false;
        } else if (!call_integer(c, c->argv[i + 1], &count)) {
            return false;
        }
    }
    if (!good || count < 1) {
        call_fail_syntax(c);
        return false;
    }
    if (p->pattern.n > WORD_PATTERN_MAX) {
        reply_error(&c->reply, "ERR a pattern has at most %d bytes", WORD_PATTERN_MAX);
        return false;
    }
    p->count = count < COUNT_MAX ? (uint64_t)count : COUNT_MAX;
    p->wanted.p = p->wanted_room;
    p->wanted.n =
        word_pattern_prefix(p->pattern, (struct mbytes){p->wanted_room, WORD_PATTERN_MAX});
    return true;
}

/* Replicas refuse a scan that leaves the user's prefixes (ACL-4), so a SCAN walks them one by one.
 * Finds the first that can hold a match at `from` or later, or with `beyond` a match that is
 * greater than all keys that begin with `from`. */
static bool next_prefix(const struct page *p, struct bytes from, bool beyond, struct bytes *ret)
{
    static const struct access everything = {.rules_n = 1, .rule = {{.rights = ACCESS_SCAN}}};
    const struct access *a = &p->call->session->user->access;
    bool found = false;

    a = a->rules_n == 0 ? &everything : a;
    for (size_t i = 0, at = 0; i < a->rules_n; at += a->rule[i++].prefix_n) {
        struct bytes rule = {a->prefix + at, a->rule[i].prefix_n};
        struct bytes both = rule.n > p->wanted.n ? rule : p->wanted;
        bool is_later = bytes_compare(both, from) > 0;
        bool is_ahead = beyond ? is_later && !word_has_prefix(both, from)
                               : is_later || word_has_prefix(from, both);

        if ((a->rule[i].rights & ACCESS_SCAN) != 0 && is_ahead && word_has_prefix(both, rule) &&
            word_has_prefix(both, p->wanted) && (!found || bytes_compare(both, *ret) < 0)) {
            *ret = both;
            found = true;
        }
    }
    return found;
}

static void reply_page(struct page *p, uint64_t cursor)
{
    struct reply *r = &p->call->reply;
    uint8_t room[WORD_INTEGER_MAX];

    reply_array(r, 2);
    reply_bulk(r, word_from_integer((int64_t)cursor, room));
    reply_array(r, p->found);
    buffer_move(&r->buffer, &p->keys.buffer);
}

/* The store is asked for one key more than the page takes: the next page begins with it. */
static bool begin(struct page *p)
{
    struct user *user = p->call->session->user;
    struct bytes prefix = {0};

    if (access_lacks(&user->access, ACCESS_SCAN) != 0) {
        reply_error(&p->call->reply, "NOPERM User %s has no permissions to run the 'scan' command",
                    user->name);
        return false;
    }
    if (!p->wants_strings ||
        !next_prefix(p, (struct bytes){p->position, p->position_n}, false, &prefix)) {
        reply_page(p, 0);
        return false;
    }
    p->scan.options = (struct avo_scan_options){.start = p->position,
                                                .start_len = p->position_n,
                                                .prefix = prefix.p,
                                                .prefix_len = prefix.n,
                                                .limit = p->count + 1};
    p->scan.since_ms = p->call->session->engine->now_ms;
    TAILQ_INSERT_TAIL(&user->scans, &p->scan, link);
    p->call->pending++;
    return true;
}

void cmd_scan(struct call *c)
{
    struct memory *m = &c->session->memory;
    struct page *p = memory_take(m, sizeof(*p));

    if (p == NULL) {
        return;
    }
    memset(p, 0, sizeof(*p));
    p->call = c;
    p->pattern = word_of("*");
    p->wants_strings = true;
    p->keys.buffer.memory = m;
    if (!read_cursor(p) || !read_options(p) || !begin(p)) {
        memory_give(m, p, sizeof(*p));
    }
}

void scan_found(struct scan *s, struct bytes key)
{
    struct page *p = (struct page *)s;

    CHECK(key.n <= KEY_MAX);
    if (++p->seen > p->count) {
        memcpy(p->position, key.p, key.n);
        p->position_n = key.n;
    } else if (word_matches(p->pattern, key) && session_may(p->call->session, ACCESS_SCAN, key)) {
        transaction_saw_key(p->call->session, key);
        reply_bulk(&p->keys, key);
        p->found++;
    }
}

/* Expired and deleted keys take time and fill no page. SCAN may answer with fewer keys. */
bool scan_may_end(struct scan *s, struct bytes position)
{
    struct page *p = (struct page *)s;

    if (p->call->session->engine->now_ms < s->since_ms + PAGE_MS || position.n == 0 ||
        p->seen > p->count || position.n > KEY_MAX) {
        return false;
    }
    memcpy(p->position, position.p, position.n);
    p->position_n = position.n;
    p->seen = p->count + 1;
    return true;
}

void scan_finish(struct scan *s, enum avo_status status)
{
    struct page *p = (struct page *)s;
    struct bytes prefix = {s->options.prefix, s->options.prefix_len};
    struct bytes next = {p->position, p->position_n};
    struct call *c = p->call;
    uint64_t cursor = 0;

    if (status == AVO_NOT_FOUND && (p->seen > p->count || next_prefix(p, prefix, true, &next))) {
        cursor = remember(c->session, next);
        status = cursor == 0 ? AVO_NO_MEMORY : status;
    }
    if (status == AVO_NOT_FOUND) {
        reply_page(p, cursor);
    } else {
        call_fail(c, status);
    }
    TAILQ_REMOVE(&c->session->user->scans, s, link);
    buffer_clear(&p->keys.buffer);
    memory_give(&c->session->memory, p, sizeof(*p));
    c->pending--;
    call_settle(c);
}
