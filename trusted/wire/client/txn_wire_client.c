// SPDX-License-Identifier: Apache-2.0
/* The client's half of txn_wire.h, which replicas do not link. */
#include "trusted/wire/txn_wire.h"

#include "trusted/wire/value_head.h"

struct bytes txn_record_key(uint64_t record, uint8_t to[static TXN_RECORD_KEY_LEN])
{
    struct writer w = {.to.n = TXN_RECORD_KEY_LEN};

    w.to.p = to;
    put_bytes(&w, (struct bytes){(const uint8_t *)TXN_RECORD_PREFIX, TXN_PREFIX_LEN});
    put_u64(&w, record);
    return (struct bytes){to, w.len};
}

static void put_notice(struct writer *w, const struct txn_notice *m)
{
    put_u64(w, m->record);
    put_u32(w, m->number);
    put_u64(w, m->ticket);
    put_u64(w, m->birth);
    put_u16(w, m->patience_ms);
}

struct bytes txn_step_encode(const struct txn_step *m, uint8_t *to)
{
    struct writer w = {.to = {to + m->value.n, TXN_PLACE_LEN}};

    if (m->value.n != 0) {
        memcpy(to, m->value.p, m->value.n);
    }
    if (m->kind <= TXN_HOLD) {
        put_notice(&w, &m->notice);
        put_u64(&w, m->proof);
        put_u64(&w, m->commit_proof);
        put_tag(&w, m->version);
        put_u64(&w, m->ttl_ms);
        put_u32(&w, (uint32_t)m->value.n);
    } else {
        put_bytes(&w, (struct bytes){m->secret, sizeof(m->secret)});
        put_u64(&w, m->notice.record);
        put_u32(&w, m->notice.number);
        put_u64(&w, m->notice.ticket);
        put_u64(&w, m->proof);
    }
    put_u8(&w, m->flags);
    put_u8(&w, m->kind);
    return (struct bytes){to, m->value.n + w.len};
}
