// SPDX-License-Identifier: Apache-2.0
/* SCAN. A page begins at the position of its cursor, which may have to be searched (GW-10). */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/transaction.h"
#include "gateway/objects/types.h"

enum {
    COUNT_DEFAULT = 100,
    COUNT_MAX = 1000,
    PAGE_MS = 20,
    /* A scan that left this gateway may have made so many pages at others. */
    NEARBY_PAGES = 16,
    NEARBY_PLACES = 8,
    SEARCH_KEYS = 1 << 16, /* in one scan of the store */
    SEARCH_MS = 250,       /* in one SCAN */
};

enum phase {
    SEARCHING_NEARBY, /* behind the positions that this gateway gave out last */
    SEARCHING_ALL,
    RESOLVED, /* The search has found the position, and its scan has yet to end. */
    LISTING,
};

struct page {
    struct call *call;
    struct bytes pattern, wanted; /* every match begins with `wanted` */
    struct bytes type;            /* p is NULL: any */
    uint64_t cursor, count, found, began_ms;
    enum phase phase;
    size_t places_tried;
    struct reply keys;
    /* Of the scan of the store that is under way. */
    uint64_t seen, limit, scanned_ms;
    bool has_more;
    struct position prefix, start, next;
    struct position last; /* the last key, or where it began */
    uint8_t wanted_room[WORD_PATTERN_MAX];
};

static bool read_cursor(struct page *p)
{
    int64_t number;

    if (!word_to_integer(p->call->argv[1], &number) ||
        (number != 0 && !cursor_is_well_formed((uint64_t)number))) {
        reply_error(&p->call->reply, "ERR invalid cursor");
        return false;
    }
    p->cursor = (uint64_t)number;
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
            p->type = c->argv[i + 1];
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
        call_note_limit(c);
        return false;
    }
    p->count = count < COUNT_MAX ? (uint64_t)count : COUNT_MAX;
    p->wanted.p = p->wanted_room;
    p->wanted.n =
        word_pattern_prefix(p->pattern, (struct mbytes){p->wanted_room, WORD_PATTERN_MAX});
    return true;
}

/* ---- scans of the store ---- */

/* Plans a scan from `start` to the end of a prefix. It asks for one key more than it takes, which
 * shows where to go on. False: nothing is left to scan. */
static bool plan_scan(struct page *p)
{
    const struct bytes start = position_bytes(&p->start);
    const uint64_t keys_n = p->phase == LISTING         ? p->count
                            : p->phase == SEARCHING_ALL ? SEARCH_KEYS
                                                        : p->count * NEARBY_PAGES;
    struct bytes prefix = {0};

    if (!next_prefix(p->call->session, p->wanted, start, false, &prefix)) {
        return false;
    }
    /* The rules may change while the scan runs, so it gets a copy of the prefix. */
    position_set(&p->prefix, prefix);
    position_set(&p->last, bytes_compare(prefix, start) > 0 ? prefix : start);
    p->seen = 0;
    p->has_more = false;
    if (p->phase != LISTING &&
        cursor_resolve(p->cursor, position_bytes(&p->last), (struct bytes){0}, &p->next)) {
        p->phase = RESOLVED;
        return false;
    }
    p->limit = keys_n + 1;
    return true;
}

static void add_match(struct page *p, struct bytes name)
{
    struct session *s = p->call->session;

    if (s->transaction.multi.watches_n > 0) {
        struct buffer key = {.memory = &s->memory};

        transaction_saw_key(s, stored_key_append(s->engine, p->call->database, name, &key));
        buffer_clear(&key);
    }
    reply_bulk(&p->keys, name);
    p->found++;
}

/* word_is needs a name in lower case. */
static bool has_wanted_type(const struct page *p, enum avo_kind kind)
{
    return p->type.p == NULL ||
           word_is(p->type, kind == KIND_JSON ? "rejson-rl" : data_types[kind].name);
}

static void on_found(void *arg, struct bytes listed, enum avo_kind kind)
{
    const struct bytes key = listed_in_store(listed), name = listed_name(listed);
    struct page *p = arg;

    if (p->phase == RESOLVED) {
        return;
    }
    if (p->phase != LISTING && cursor_resolve(p->cursor, key, position_bytes(&p->last), &p->next)) {
        p->phase = RESOLVED;
    } else if (++p->seen == p->limit) {
        position_set(&p->next, position_between(position_bytes(&p->last), key));
        p->has_more = true;
    } else {
        position_set(&p->last, key);
        if (p->phase == LISTING && word_matches(p->pattern, name) && has_wanted_type(p, kind) &&
            session_may(p->call->session, ACCESS_SCAN, name)) {
            add_match(p, name);
        }
    }
}

/* Expired and deleted keys take time and fill no page. SCAN may answer with fewer keys. */
static bool may_end(void *arg, struct bytes stored)
{
    const struct bytes position = key_space_strip(stored);
    struct page *p = arg;
    const struct bytes last = position_bytes(&p->last);

    if (p->phase == RESOLVED) {
        return true;
    }
    if (p->call->session->engine->now_ms < p->scanned_ms + PAGE_MS || p->has_more ||
        key_space_of(stored) != p->call->database || position.n > KEY_MAX ||
        bytes_compare(position, last) <= 0) {
        return false;
    }
    position_set(&p->next, p->seen > 0 ? position_between(last, position) : position);
    p->has_more = true;
    return true;
}

/* False: the batch has failed. */
static bool scan_store(struct page *p)
{
    p->scanned_ms = p->call->session->engine->now_ms;
    return call_scan(p->call, &(struct key_scan){.database = p->call->database,
                                                 .prefix = position_bytes(&p->prefix),
                                                 .start = position_bytes(&p->start),
                                                 .limit = p->limit,
                                                 .found = on_found,
                                                 .may_end = may_end,
                                                 .arg = p});
}

/* ---- pages ---- */

static void reply_page(struct page *p, uint64_t cursor)
{
    struct reply *r = &p->call->reply;
    uint8_t room[WORD_INTEGER_MAX];

    reply_array(r, 2);
    reply_bulk(r, word_from_integer((int64_t)cursor, room));
    reply_array(r, p->found);
    buffer_move(&r->buffer, &p->keys.buffer);
}

/* Takes the next way of finding the cursor's position, after one has ended. If no key has its stem
 * any more, the scan begins again: SCAN may repeat keys, but must not miss any. */
static void next_phase(struct page *p)
{
    const struct session *s = p->call->session;

    p->start.n = 0;
    if (p->phase == RESOLVED) {
        p->start = p->next;
        p->phase = LISTING;
    } else if (p->phase == SEARCHING_ALL) {
        s->engine->counters.scans_restarted++;
        p->phase = LISTING;
    } else if (p->places_tried == NEARBY_PLACES ||
               !cursors_awaited(s->engine, s->user, p->wanted, p->places_tried++, &p->start)) {
        p->phase = SEARCHING_ALL;
    }
}

/* False: it has replied. */
static bool go_on(struct page *p)
{
    while (!plan_scan(p)) {
        if (p->phase == LISTING) {
            reply_page(p, 0);
            return false;
        }
        next_phase(p);
    }
    return true;
}

/* False: it has replied. */
static bool begin(struct page *p)
{
    const struct session *s = p->call->session;
    enum cursor_state state = CURSOR_KNOWN;

    if (p->cursor != 0) {
        state = cursors_use(s->engine, s->user, p->cursor, &p->start);
    }
    p->phase = state == CURSOR_KNOWN ? LISTING : SEARCHING_ALL;
    if (state == CURSOR_UNKNOWN) {
        s->engine->counters.cursors_searched++;
        p->phase = SEARCHING_NEARBY;
        next_phase(p);
    }
    return go_on(p);
}

/* After a scan of the store. A long search is spread over several SCANs, which return no keys and
 * the same cursor. False: it has replied. */
static bool conclude(struct page *p)
{
    const struct session *s = p->call->session;
    struct bytes beyond = {0};

    if (p->phase != RESOLVED && !p->has_more &&
        next_prefix(p->call->session, p->wanted, position_bytes(&p->prefix), true, &beyond)) {
        position_set(&p->next, position_between(position_bytes(&p->last), beyond));
        p->has_more = true;
    }
    if (p->phase == LISTING) {
        const uint64_t cursor = p->has_more ? cursor_of(position_bytes(&p->next)) : 0;

        if (cursor != 0) {
            cursors_issue(s->engine, s->user, cursor, CURSOR_KNOWN, position_bytes(&p->next));
        }
        reply_page(p, cursor);
        return false;
    }
    if (p->phase != SEARCHING_ALL || !p->has_more) {
        next_phase(p);
    } else if (s->engine->now_ms - p->began_ms < SEARCH_MS) {
        p->start = p->next;
    } else {
        cursors_issue(s->engine, s->user, p->cursor, CURSOR_SEARCHING, position_bytes(&p->next));
        reply_page(p, p->cursor);
        return false;
    }
    return go_on(p);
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
    p->began_ms = c->session->engine->now_ms;
    p->keys.buffer.memory = m;
    for (bool goes_on = read_cursor(p) && read_options(p) && begin(p); goes_on;) {
        goes_on = scan_store(p) && conclude(p);
    }
    buffer_clear(&p->keys.buffer);
    memory_give(m, p, sizeof(*p));
}
