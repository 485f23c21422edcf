// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/channel_wire.h"

int channel_term_compare(struct channel_term a, struct channel_term b)
{
    if (a.round != b.round) {
        return a.round < b.round ? -1 : 1;
    }
    if (a.nonce != b.nonce) {
        return a.nonce < b.nonce ? -1 : 1;
    }
    return (a.node > b.node) - (a.node < b.node);
}

static void put_term(struct writer *w, struct channel_term t)
{
    put_u64(w, t.round);
    put_u32(w, t.nonce);
    put_u32(w, t.node);
}

static struct channel_term get_term(struct reader *r)
{
    struct channel_term t;

    t.round = get_u64(r);
    t.nonce = get_u32(r);
    t.node = get_u32(r);
    return t;
}

void channel_item_encode(struct writer *w, const struct channel_item *i)
{
    put_u8(w, (uint8_t)i->op);
    put_u8(w, (uint8_t)i->kind);
    put_u32(w, i->op == CHANNEL_PUBLISH ? (uint32_t)i->message.n : i->number);
    put_u16(w, (uint16_t)i->name.n);
    put_bytes(w, i->name);
    put_bytes(w, i->message);
}

bool channel_item_next(struct reader *r, struct channel_item *ret)
{
    uint8_t op, kind;

    if (r->failed || r->rest.n == 0) {
        return false;
    }
    op = get_u8(r);
    kind = get_u8(r);
    *ret = (struct channel_item){.number = get_u32(r)};
    ret->name = get_bytes(r, get_u16(r));
    if (op < CHANNEL_LISTEN || op > CHANNEL_LIST || kind >= CHANNEL_KINDS ||
        ret->name.n > (kind == CHANNEL_PATTERN ? CHANNEL_PATTERN_MAX : CHANNEL_NAME_MAX) ||
        (op == CHANNEL_PUBLISH && kind != CHANNEL_PLAIN && kind != CHANNEL_SHARD)) {
        r->failed = true;
        return false;
    }
    ret->op = (enum channel_op)op;
    ret->kind = (enum channel_kind)kind;
    ret->message = get_bytes(r, op == CHANNEL_PUBLISH ? ret->number : 0);
    return !r->failed;
}

void channel_request_encode_head(struct writer *w, const struct channel_request *m)
{
    put_term(w, m->term);
    put_u64(w, m->gateway);
    put_u64(w, m->listener);
    put_u32(w, m->generation);
    put_u8(w, m->flags);
}

RESULT channel_request_decode(struct bytes from, struct channel_request *ret)
{
    struct reader r = {.rest = from};
    struct channel_request m = {.term = get_term(&r)};
    struct channel_item item;
    bool lists = false;

    m.gateway = get_u64(&r);
    m.listener = get_u64(&r);
    m.generation = get_u32(&r);
    m.flags = get_u8(&r);
    m.items = r.rest;
    while (m.items_n <= CHANNEL_ITEMS_MAX && channel_item_next(&r, &item)) {
        m.items_n++;
        lists = lists || item.op == CHANNEL_LIST;
    }
    if (!reader_done(&r) || m.items_n > (lists ? 1 : CHANNEL_ITEMS_MAX) ||
        m.flags > (CHANNEL_PUBLISHES | CHANNEL_BEGINS)) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

void channel_answer_encode_head(struct writer *w, const struct channel_answer *m)
{
    put_term(w, m->term);
    put_u32(w, m->quiet_ms);
    put_u8(w, m->flags);
}

RESULT channel_answer_decode(struct bytes from, struct channel_answer *ret)
{
    struct reader r = {.rest = from};
    struct channel_answer m = {.term = get_term(&r)};

    m.quiet_ms = get_u32(&r);
    m.flags = get_u8(&r);
    m.results = get_rest(&r);
    if (!reader_done(&r) || m.flags > (CHANNEL_LISTENS | CHANNEL_HAS_BACKLOG)) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

void channel_push_encode_head(struct writer *w, const struct channel_push *m)
{
    put_u8(w, CHANNEL_PUSH);
    put_u32(w, m->generation);
    put_u64(w, m->number);
}

RESULT channel_push_decode(struct bytes from, struct channel_push *ret)
{
    struct reader r = {.rest = from};
    bool is_good = get_u8(&r) == CHANNEL_PUSH;
    struct channel_push m = {.generation = get_u32(&r)};
    struct channel_item item;

    m.number = get_u64(&r);
    m.items = r.rest;
    while (is_good && channel_item_next(&r, &item)) {
        is_good = item.op == CHANNEL_PUBLISH;
    }
    if (!is_good || !reader_done(&r) || m.items.n == 0) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

enum { EVENT_STEM_LEN = sizeof("__keyspace@") - 1, EVENT_DIGITS_MAX = 2 };

/* The length of STEM, a database and "__:" at the beginning of a name, or 0. */
static size_t event_head_len(struct bytes name, const char stem[static EVENT_STEM_LEN])
{
    size_t at = EVENT_STEM_LEN;

    if (name.n <= at || memcmp(name.p, stem, at) != 0) {
        return 0;
    }
    while (at < name.n && at < EVENT_STEM_LEN + EVENT_DIGITS_MAX && name.p[at] >= '0' &&
           name.p[at] <= '9') {
        at++;
    }
    return at > EVENT_STEM_LEN && name.n - at >= 3 && memcmp(name.p + at, "__:", 3) == 0 ? at + 3
                                                                                         : 0;
}

bool channel_is_key_event(struct bytes name)
{
    return event_head_len(name, "__keyevent@") != 0;
}

struct bytes channel_subject(struct bytes name, struct bytes message)
{
    const size_t head = event_head_len(name, "__keyspace@");

    if (head != 0) {
        return (struct bytes){name.p + head, name.n - head};
    }
    return channel_is_key_event(name) ? message : name;
}
