// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/rpc_wire.h"

#include "common/check.h"

/* RPC-6: a fragment is never empty and never reaches past its message. */
static bool fragment_fits(const struct rpc_frame *f)
{
    return f->body.n != 0 && f->total <= MESSAGE_MAX && f->offset <= f->total &&
           f->body.n <= f->total - f->offset;
}

/* RPC-22: the ranges rise, none is empty, and a gap lies before each. */
static bool ranges_rise(const struct rpc_frame *f)
{
    struct reader r = {.rest = f->body};
    uint32_t top = f->offset;

    while (r.rest.n != 0) {
        uint32_t start = get_u32(&r), end = get_u32(&r);

        if (start <= top || end <= start) {
            return false;
        }
        top = end;
    }
    return top <= MESSAGE_MAX && f->body.n <= RPC_RANGES_MAX * sizeof(struct rpc_range);
}

static bool names_call(enum rpc_frame_kind kind)
{
    return kind <= RPC_FRAME_WORKING || kind == RPC_FRAME_RANGE_ACK || kind == RPC_FRAME_CANCEL;
}

static bool decode_fields(struct reader *r, struct rpc_frame *f)
{
    switch (f->kind) {
    case RPC_FRAME_REQ_FRAG:
    case RPC_FRAME_RSP_FRAG:
        f->total = get_u32(r);
        f->offset = get_u32(r);
        f->body.n = get_u16(r);
        f->body = get_bytes(r, f->body.n);
        return fragment_fits(f);
    case RPC_FRAME_FRAG_ACK:
        f->code = get_u8(r);
        f->offset = get_u32(r);
        f->bits = get_u64(r);
        return f->code == RPC_FRAME_REQ_FRAG || f->code == RPC_FRAME_RSP_FRAG;
    case RPC_FRAME_RANGE_ACK:
        f->code = get_u8(r);
        f->offset = get_u32(r);
        f->body.n = get_u8(r) * sizeof(struct rpc_range);
        f->body = get_bytes(r, f->body.n);
        return (f->code == RPC_FRAME_REQ_FRAG || f->code == RPC_FRAME_RSP_FRAG) && ranges_rise(f);
    case RPC_FRAME_HINT:
        f->body = get_bytes(r, get_u16(r));
        return true;
    case RPC_FRAME_PING:
    case RPC_FRAME_PONG:
        f->bits = get_u64(r);
        return true;
    case RPC_FRAME_CLOSE:
        f->code = get_u8(r);
        return true;
    case RPC_FRAME_CANCEL:
    case RPC_FRAME_WORKING:
        return true;
    case RPC_FRAME_REQUEST:
    case RPC_FRAME_RESPONSE:
        break;
    }
    return false;
}

enum err rpc_frame_decode_other(struct reader *r, struct rpc_frame *ret)
{
    struct reader at = *r;
    uint8_t kind = get_u8(&at);
    struct rpc_frame f = {.kind = (enum rpc_frame_kind)kind};

    if (kind < RPC_FRAME_REQUEST || kind > RPC_FRAME_HINT) {
        return ERR_MALFORMED;
    }
    if (names_call(f.kind)) {
        f.slot = get_u16(&at);
        f.seq = get_u32(&at);
    }
    if (!decode_fields(&at, &f) || at.failed) {
        return ERR_MALFORMED;
    }
    *r = at;
    *ret = f;
    return OK;
}

static void encode_short(struct writer *w, const struct rpc_frame *f)
{
    put_u8(w, (uint8_t)f->kind);
    if (names_call(f->kind)) {
        put_u16(w, f->slot);
        put_u32(w, f->seq);
    }
    if (f->kind == RPC_FRAME_FRAG_ACK) {
        put_u8(w, f->code);
        put_u32(w, f->offset);
        put_u64(w, f->bits);
    } else if (f->kind == RPC_FRAME_RANGE_ACK) {
        put_u8(w, f->code);
        put_u32(w, f->offset);
        put_u8(w, (uint8_t)(f->body.n / sizeof(struct rpc_range)));
        put_bytes(w, f->body);
    } else if (f->kind == RPC_FRAME_PING || f->kind == RPC_FRAME_PONG) {
        put_u64(w, f->bits);
    } else if (f->kind == RPC_FRAME_CLOSE) {
        put_u8(w, f->code);
    } else if (f->kind == RPC_FRAME_HINT) {
        put_u16(w, (uint16_t)f->body.n);
        put_bytes(w, f->body);
    }
}

void rpc_frame_encode(struct writer *w, const struct rpc_frame *f)
{
    size_t start = w->len;

    CHECK(f->body.n <= UINT16_MAX);
    if (f->kind == RPC_FRAME_REQUEST || f->kind == RPC_FRAME_RESPONSE) {
        put_rpc_message(w, f->kind, f->slot, f->seq, (uint16_t)f->body.n);
        put_bytes(w, f->body);
    } else if (f->kind == RPC_FRAME_REQ_FRAG || f->kind == RPC_FRAME_RSP_FRAG) {
        put_rpc_fragment(w, f, (uint16_t)f->body.n);
        put_bytes(w, f->body);
    } else {
        encode_short(w, f);
    }
    if (w->failed) {
        w->len = start; /* never half a frame */
    }
}
