// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_OVERWRITE_WIRE_H
#define TRUSTED_WIRE_OVERWRITE_WIRE_H

/*
 * From LEVEL_0_9 on, two bodies of CLIENT_VIEW let gateways tell each other what they have written
 * lately. docs/internals/protocol/gateway.md, GW-76 and GW-77.
 *
 *   NOTE      64 u8 | any number of times: fingerprint u64 | date_us u64
 *   ASK       65 u8 | any number of times: since_us u64 | aspect u64 | key_len u16 | key
 *   answer    0 u8, and to an ASK one byte of `enum overwrite_verdict` for each question
 *
 * An aspect is a number by which gateways tell kinds of writes, and parts of a key, apart. A
 * question has its key in the clear, so that the replica can check the asker's right to it. The
 * empty key stands for a database.
 */

#include "common/codec.h"
#include "common/limits.h"
#include "common/siphash.h"

enum overwrite_step : uint8_t { OVERWRITE_NOTE = 64, OVERWRITE_ASK };

enum overwrite_verdict : uint8_t {
    OVERWRITE_FOUND = 1,     /* There is a note with a later date than the question's. */
    OVERWRITE_FORGOTTEN = 2, /* There may have been one. */
};

constexpr size_t OVERWRITE_NOTE_LEN = 8 + 8;
constexpr size_t OVERWRITE_QUESTION_HEAD_LEN = 8 + 8 + 2;
constexpr size_t OVERWRITE_ITEMS_MAX = 32 << 10; /* bytes of one request */

struct overwrite_note {
    uint64_t fingerprint, date_us;
};

struct overwrite_question {
    uint64_t since_us, aspect;
    struct bytes key;
};

/* The aspect is the key of the hash, so that no choice of it leads to another key's fingerprint. */
static inline uint64_t overwrite_fingerprint(struct bytes key, uint64_t aspect)
{
    uint8_t hash_key[SIPHASH_KEY_LEN] = {};

    memcpy(hash_key, &aspect, sizeof(aspect));
    return siphash(hash_key, key);
}

static inline bool overwrite_is_request(struct bytes body)
{
    return body.n > 0 && (body.p[0] == OVERWRITE_NOTE || body.p[0] == OVERWRITE_ASK);
}

static inline void overwrite_note_put(struct writer *w, struct overwrite_note note)
{
    put_u64(w, note.fingerprint);
    put_u64(w, note.date_us);
}

static inline struct overwrite_note overwrite_note_get(struct reader *r)
{
    const uint64_t fingerprint = get_u64(r);

    return (struct overwrite_note){fingerprint, get_u64(r)};
}

static inline void overwrite_question_put(struct writer *w, struct overwrite_question q)
{
    put_u64(w, q.since_us);
    put_u64(w, q.aspect);
    put_u16(w, (uint16_t)q.key.n);
    put_bytes(w, q.key);
}

static inline struct overwrite_question overwrite_question_get(struct reader *r)
{
    struct overwrite_question q = {.since_us = get_u64(r)};

    q.aspect = get_u64(r);
    q.key = get_bytes(r, get_u16(r));
    r->failed |= q.key.n > KEY_MAX;
    return q;
}

#endif
