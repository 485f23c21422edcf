// SPDX-License-Identifier: Apache-2.0
/* The LAS's half of las_wire.h. */
#include "trusted/las/las_wire.h"

#include "common/check.h"
#include "common/codec.h"

#include <stdio.h>

enum err las_request_read(struct bytes b, struct las_request *ret)
{
    struct reader r = {.rest = b};
    struct las_request m = {0};
    uint8_t version = get_u8(&r), kind = get_u8(&r);

    if (version != LAS_WIRE_VERSION || kind < LAS_HELLO || kind > LAS_REPORT) {
        return ERR_MALFORMED;
    }
    m.kind = (enum las_request_kind)kind;
    if (m.kind == LAS_MEASURE) {
        get_array(&r, m.challenge, sizeof(m.challenge));
    }
    if (m.kind == LAS_MEASURE || m.kind == LAS_REPORT) {
        get_array(&r, m.binding.key_hash, sizeof(m.binding.key_hash));
        get_array(&r, m.binding.nonce, sizeof(m.binding.nonce));
    }
    if (m.kind == LAS_REPORT) {
        get_array(&r, m.report, sizeof(m.report));
    }
    if (!reader_done(&r)) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

size_t las_reply_write(const struct las_reply *m, enum las_request_kind of, struct mbytes to)
{
    struct writer w = {.to = to};
    size_t n = 0;

    put_u8(&w, LAS_WIRE_VERSION);
    put_u8(&w, (uint8_t)m->err);
    if (m->err != OK) {
        put_bytes(&w, (struct bytes){(const uint8_t *)m->text, strnlen(m->text, sizeof(m->text))});
    } else if (of == LAS_HELLO) {
        put_bytes(&w, (struct bytes){m->challenge, sizeof(m->challenge)});
    } else if (of == LAS_TARGET) {
        put_bytes(&w, (struct bytes){m->target, sizeof(m->target)});
    } else {
        put_bytes(&w, (struct bytes){m->token, m->token_n});
    }
    CHECK(writer_done(&w, &n));
    return n;
}
