// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/channel_wire_internal.h"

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

int channel_epoch_compare(struct channel_epoch a, struct channel_epoch b)
{
    const int order = channel_term_compare(a.term, b.term);

    return order != 0 ? order : (a.drops > b.drops) - (a.drops < b.drops);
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

void channel_message_encode(struct writer *w, const struct channel_message *m)
{
    put_u64(w, m->origin);
    put_u64(w, m->serial);
    channel_item_encode(w, &m->item);
}

enum err channel_request_decode(struct bytes from, struct channel_request *ret)
{
    struct reader r = {.rest = from};
    struct channel_request m = {.term = get_term(&r)};
    struct channel_item item;
    bool lists = false;

    m.gateway = get_u64(&r);
    m.client = get_u64(&r);
    m.generation = get_u32(&r);
    m.flags = get_u8(&r);
    m.serial = get_u64(&r);
    m.issued = get_u64(&r);
    m.settled = get_u64(&r);
    m.latest = get_epoch(&r);
    m.past = get_epoch(&r);
    m.items = r.rest;
    while (m.items_n <= CHANNEL_ITEMS_MAX && channel_item_next(&r, &item)) {
        m.items_n++;
        lists = lists || item.op == CHANNEL_LIST;
    }
    if (!reader_done(&r) || m.items_n > (lists ? 1 : CHANNEL_ITEMS_MAX) ||
        m.flags >= 2 * CHANNEL_CONFESSES || channel_term_compare(m.latest.term, m.term) > 0 ||
        channel_epoch_compare(m.past, m.latest) > 0) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

void channel_answer_encode_head(struct writer *w, const struct channel_answer *m)
{
    put_epoch(w, m->epoch);
    put_epoch(w, m->missed);
    put_u32(w, m->owed_ms);
    put_u64(w, m->unsettled);
    put_u8(w, m->flags);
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
