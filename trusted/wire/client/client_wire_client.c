// SPDX-License-Identifier: Apache-2.0
/* The client's half of client_wire.h, which replicas do not link. */
#include "trusted/wire/client_wire_internal.h"

#include "common/check.h"

FLATTEN size_t client_request_encode_head(const struct client_request *restrict m,
                                          uint8_t to[static CLIENT_REQUEST_HEAD_MAX])
{
    struct writer w = {.to.n = CLIENT_REQUEST_HEAD_MAX};

    w.to.p = to;
    CHECK(client_request_is_legal(m));
    put_u8(&w, (uint8_t)(m->op | CLIENT_OP_KNOWS_INTENTS | m->needs_flush * CLIENT_OP_NEEDS_FLUSH));
    put_u8(&w, m->group);
    put_u32(&w, m->timeout_ms | (uint32_t)CLIENT_KNOWS_KINDS << 16);
    put_u16(&w, (uint16_t)m->key.n);
    if (m->op == CLIENT_RMW) {
        put_u8(&w, (uint8_t)m->rmw);
        put_u64(&w, (uint64_t)m->delta);
        put_u32(&w, m->expect_len);
    }
    if (client_has_terms(&m->terms)) {
        enum { KNOWS_AT = 4 };

        to[0] |= CLIENT_OP_TERMS;
        to[KNOWS_AT] |= m->is_patch ? CLIENT_SENDS_PATCH : 0;
        put_u8(&w, (uint8_t)(m->terms.when | m->terms.kind << VALUE_KIND_SHIFT));
        put_u8(&w, m->terms.flags);
        put_ttl(&w, m->terms.ttl_ms, m->terms.sent_date_ms);
    }
    if (is_named(&m->name)) {
        to[0] |= CLIENT_OP_NAMED;
        put_write_name(&w, &m->name);
    }
    CHECK(!w.failed);
    return w.len;
}

/* Takes ttl_ms off the end of the value. Returns false if there is none, or none belongs there. */
static bool take_ttl(struct client_response *m)
{
    struct reader r = {.rest = m->value};

    if (m->value.n < CLIENT_TTL_LEN) {
        return false;
    }
    m->value = get_bytes(&r, m->value.n - CLIENT_TTL_LEN);
    m->ttl_ms = get_u64(&r);
    return m->ttl_ms != 0 && m->ttl_ms <= TTL_MS_MAX &&
           (m->status == OK || m->status == ERR_MISMATCH);
}

FLATTEN enum err client_response_decode(struct bytes from, struct client_response *restrict ret)
{
    struct reader r = {.rest = from};

    if (!reader_has(&r, CLIENT_RESPONSE_HEAD_LEN)) {
        return ERR_MALFORMED;
    }
    uint8_t status = get_u8(&r);
    uint8_t flags = get_u8(&r);
    struct tag tag = get_tag(&r);
    struct client_response m = {.status = (enum err)status, .tag = tag, .value = get_rest(&r)};

    if (flags != 0 && m.status == ERR_POLICY) {
        m.lacks = flags;
    } else if (flags != 0) {
        m.absent = (flags & CLIENT_FLAG_ABSENT) != 0;
        m.is_verdict = (flags & CLIENT_FLAG_VERDICT) != 0;
        m.kind = flags >> VALUE_KIND_SHIFT;
        if ((flags & VALUE_BELOW_KIND) >
                (CLIENT_FLAG_ABSENT | CLIENT_FLAG_TTL | CLIENT_FLAG_VERDICT) ||
            ((flags & CLIENT_FLAG_TTL) != 0 && !take_ttl(&m))) {
            return ERR_MALFORMED;
        }
    }
    if (!response_is_legal(&m)) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}
