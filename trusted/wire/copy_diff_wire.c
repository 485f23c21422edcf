// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/copy_diff_wire.h"

enum number { SKIPPED, TS, WRITER, RMWC, LEFT_MS, AGE_MS, SINCE, NUMBERS };
enum { MORE = 0x80, FLAGS = COPY_FOLLOWS | COPY_HEADED | WIRE_NAMED };

/* ---- fingerprints ---- */

struct copy_hash copy_hash_key(const uint8_t secret[static SIPHASH_KEY_LEN], struct bytes key)
{
    return (struct copy_hash){secret, siphash(secret, key)};
}

static uint64_t fingerprint(struct copy_hash h, uint64_t first, uint64_t second)
{
    const uint64_t words[] = {h.of_key, first, second};

    return siphash(h.secret, (struct bytes){(const uint8_t *)words, sizeof(words)}) | UINT64_C(1)
                                                                                          << 63;
}

uint64_t copy_fingerprint_tag(struct copy_hash h, struct tag tag)
{
    return fingerprint(h, tag.ts, (uint64_t)tag.writer << 32 | tag.rmwc);
}

uint64_t copy_fingerprint_value(struct copy_hash h, bool headed, struct bytes value)
{
    return fingerprint(h, siphash(h.secret, value_shared(headed, value)), headed);
}

/* ---- matches ---- */

static void put_number(struct writer *w, uint64_t n)
{
    for (; n >= MORE; n >>= 7) {
        put_u8(w, (uint8_t)(n | MORE));
    }
    put_u8(w, (uint8_t)n);
}

static uint64_t get_number(struct reader *r)
{
    uint64_t n = 0;

    for (unsigned shift = 0; shift < 64; shift += 7) {
        const uint8_t byte = get_u8(r);

        n |= (uint64_t)(byte % MORE) << shift;
        if (byte < MORE) {
            return n;
        }
    }
    r->failed = true;
    return 0;
}

void copy_match_put(struct writer *w, const struct copy_match *m)
{
    const uint64_t numbers[NUMBERS] = {m->skipped,     m->tag.ts, m->tag.writer, m->tag.rmwc,
                                       m->left_ms + 1, m->age_ms, m->since};
    unsigned present = 0;

    put_u8(w, (uint8_t)(COPY_MATCH | (m->follows ? COPY_FOLLOWS : 0) |
                        (m->headed ? COPY_HEADED : 0) | (is_named(&m->name) ? WIRE_NAMED : 0)));
    if (is_named(&m->name)) {
        put_write_name(w, &m->name);
    }
    for (unsigned i = 0; i < NUMBERS; i++) {
        present |= (unsigned)(numbers[i] != 0) << i;
    }
    put_u8(w, (uint8_t)present);
    for (unsigned i = 0; i < NUMBERS; i++) {
        if (numbers[i] != 0) {
            put_number(w, numbers[i]);
        }
    }
}

bool copy_match_is_next(const struct reader *r)
{
    return r->rest.n > 0 && (r->rest.p[0] & ~FLAGS) == COPY_MATCH;
}

bool copy_match_get(struct reader *r, struct copy_match *ret)
{
    const uint8_t kind = get_u8(r);
    uint64_t numbers[NUMBERS];
    uint8_t present;

    *ret = (struct copy_match){.headed = (kind & COPY_HEADED) != 0,
                               .follows = (kind & COPY_FOLLOWS) != 0};
    if ((kind & WIRE_NAMED) != 0) {
        get_write_name(r, &ret->name);
    }
    present = get_u8(r);
    for (unsigned i = 0; i < NUMBERS; i++) {
        numbers[i] = (present >> i & 1) != 0 ? get_number(r) : 0;
    }
    ret->skipped = (uint32_t)numbers[SKIPPED];
    ret->tag = (struct tag){numbers[TS], (uint32_t)numbers[WRITER], (uint32_t)numbers[RMWC]};
    ret->left_ms = numbers[LEFT_MS] - 1;
    ret->age_ms = numbers[AGE_MS];
    ret->since = (uint32_t)numbers[SINCE];
    return !r->failed && (kind & ~FLAGS) == COPY_MATCH && present >> NUMBERS == 0 &&
           (numbers[SKIPPED] | numbers[WRITER] | numbers[RMWC] | numbers[SINCE]) <= UINT32_MAX;
}
