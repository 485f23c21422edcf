// SPDX-License-Identifier: Apache-2.0
/* The client's half of channel_wire.h, which replicas do not link. */
#include "trusted/wire/channel_wire_internal.h"

bool channel_message_next(struct reader *r, struct channel_message *ret)
{
    if (r->failed || r->rest.n == 0) {
        return false;
    }
    ret->origin = get_u64(r);
    ret->serial = get_u64(r);
    r->failed = !channel_item_next(r, &ret->item) || ret->item.op != CHANNEL_PUBLISH;
    return !r->failed;
}

void channel_request_encode_head(struct writer *w, const struct channel_request *m)
{
    put_term(w, m->term);
    put_u64(w, m->gateway);
    put_u64(w, m->client);
    put_u32(w, m->generation);
    put_u8(w, m->flags);
    put_u64(w, m->serial);
    put_u64(w, m->issued);
    put_u64(w, m->settled);
    put_epoch(w, m->latest);
    put_epoch(w, m->past);
}

enum err channel_answer_decode(struct bytes from, struct channel_answer *ret)
{
    struct reader r = {.rest = from};
    struct channel_answer m = {.epoch = get_epoch(&r)};

    m.missed = get_epoch(&r);
    m.owed_ms = get_u32(&r);
    m.unsettled = get_u64(&r);
    m.flags = get_u8(&r);
    m.results = get_rest(&r);
    if (!reader_done(&r) || m.flags >= 2 * CHANNEL_HAS_BACKLOG) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

enum err channel_push_decode(struct bytes from, struct bytes *ret_messages)
{
    struct reader r = {.rest = from};
    const bool is_push = get_u8(&r) == CHANNEL_PUSH;
    const struct bytes messages = r.rest;
    struct channel_message m;

    while (channel_message_next(&r, &m)) {
    }
    if (!is_push || !reader_done(&r)) {
        return ERR_MALFORMED;
    }
    *ret_messages = messages;
    return OK;
}
