// SPDX-License-Identifier: Apache-2.0
/* The keys and values of a ledger's slots. */
#include "gateway/forward/internal.h"

bool ledger_add_slot(struct reply_ledger *l, uint32_t serial)
{
    const struct ledger_slot slot = {.serial = serial};
    uint8_t *to = buffer_extend(&l->slots, sizeof(slot));

    if (to != NULL) {
        memcpy(to, &slot, sizeof(slot));
    }
    return to != NULL;
}

struct bytes ledger_slot_key(const struct reply_ledger *l, uint32_t serial, uint8_t *to)
{
    const uint64_t number = __builtin_bswap64(serial);

    memcpy(to, l->lease_key, l->key_len);
    memcpy(to + l->key_len - sizeof(number), &number, sizeof(number));
    return (struct bytes){to, l->key_len};
}

/* The nonce binds a value to its slot and its commit. */
static struct ledger_cipher cipher_for(const struct reply_ledger *l, struct slot_use use)
{
    struct ledger_cipher cipher = {.secret = l->secret};
    struct writer w = {.to = {cipher.nonce, sizeof(cipher.nonce)}};

    put_u64(&w, use.number);
    put_u32(&w, use.index);
    return cipher;
}

void ledger_seal_slot(const struct forwarding *f, const struct reply_ledger *l, struct slot_use use,
                      struct bytes entries, struct buffer *to)
{
    const struct ledger_cipher cipher = cipher_for(l, use);
    uint8_t *sealed;

    append_u64(to, use.number);
    sealed = buffer_extend(to, entries.n + AEAD_TAG_LEN);
    if (sealed != NULL) {
        f->engine->relay_driver->seal(f->user, &cipher, entries, sealed);
    }
    if (planted(f->engine->plants, GATEWAY_PLANT_SLOT_IN_CLEAR)) {
        buffer_append(to, entries);
    }
}

uint64_t ledger_open_slot(const struct forwarding *f, const struct reply_ledger *l, uint32_t index,
                          struct bytes value, struct buffer *to)
{
    struct reader r = {.rest = value};
    const struct slot_use use = {index, get_u64(&r)};
    const struct ledger_cipher cipher = cipher_for(l, use);
    uint8_t *entries = value.n > SLOT_OVERHEAD ? buffer_extend(to, value.n - SLOT_OVERHEAD) : NULL;

    if (entries == NULL || !f->engine->relay_driver->open(f->user, &cipher, r.rest, entries)) {
        return 0;
    }
    return use.number;
}
