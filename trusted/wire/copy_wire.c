// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/copy_wire.h"

static uint8_t kind_of(const struct copy_entry *e)
{
    if (e->accepted) {
        return e->tombstone ? COPY_ACCEPTED_TOMBSTONE : COPY_ACCEPTED;
    }
    return (uint8_t)((e->damaged     ? COPY_DAMAGED
                      : e->tombstone ? COPY_TOMBSTONE
                      : e->is_timer  ? COPY_TIMER
                                     : COPY_VALUE) |
                     (e->follows ? COPY_FOLLOWS : 0));
}

void copy_entry_put_head(struct writer *w, const struct copy_entry *e)
{
    put_u8(w, (uint8_t)(kind_of(e) | (e->headed ? COPY_HEADED : 0) |
                        (is_named(&e->name) ? WIRE_NAMED : 0)));
    if (is_named(&e->name)) {
        put_write_name(w, &e->name);
    }
    put_tag(w, e->tag);
    put_u16(w, (uint16_t)e->key.n);
    put_u32(w, (uint32_t)e->value.n);
    if (e->accepted) {
        put_u64(w, e->ballot);
        put_rmw_id(w, e->op);
    }
    put_bytes(w, e->key);
}

static bool is_legal(const struct copy_entry *e, uint8_t kind)
{
    if ((kind & ~(COPY_HEADED | WIRE_NAMED)) != kind_of(e) ||
        (e->headed && !value_head_is_legal(e->value)) || e->key.n == 0 || e->key.n > KEY_MAX ||
        (e->is_timer && (e->headed || e->value.n != VALUE_HEAD_LEN)) || e->value.n > VALUE_MAX ||
        ((e->tombstone || e->damaged) && e->value.n != 0)) {
        return false;
    }
    return e->accepted || !tag_is_zero(e->tag);
}

bool copy_entry_get(struct reader *r, struct copy_entry *ret)
{
    struct copy_entry e = {0};
    uint8_t kind = get_u8(r), what = (uint8_t)(kind & ~(COPY_FOLLOWS | COPY_HEADED | WIRE_NAMED));
    uint16_t key_len;
    uint32_t value_len;

    e.tombstone = what == COPY_TOMBSTONE || what == COPY_ACCEPTED_TOMBSTONE;
    e.damaged = what == COPY_DAMAGED;
    e.is_timer = what == COPY_TIMER;
    e.accepted = what == COPY_ACCEPTED || what == COPY_ACCEPTED_TOMBSTONE;
    e.follows = (kind & COPY_FOLLOWS) != 0;
    e.headed = (kind & COPY_HEADED) != 0;
    if ((kind & WIRE_NAMED) != 0) {
        get_write_name(r, &e.name);
    }
    e.tag = get_tag(r);
    key_len = get_u16(r);
    value_len = get_u32(r);
    if (e.accepted) {
        e.ballot = get_u64(r);
        e.op = get_rmw_id(r);
    }
    e.key = get_bytes(r, key_len);
    e.value = get_bytes(r, value_len);
    if (r->failed || !is_legal(&e, kind)) {
        return false;
    }
    *ret = e;
    return true;
}

/* ---- ranges ---- */

static void put_trailer(struct writer *w, struct bytes key, uint32_t number)
{
    put_bytes(w, key);
    put_u16(w, (uint16_t)key.n);
    put_u32(w, number);
}

static enum err split_trailer(struct bytes from, struct bytes *ret_front, struct bytes *ret_key,
                              uint32_t *ret_number)
{
    struct reader r;
    size_t key_len;

    if (from.n < COPY_TRAILER_LEN) {
        return ERR_MALFORMED;
    }
    from.n -= COPY_TRAILER_LEN;
    r = (struct reader){.rest = {from.p + from.n, COPY_TRAILER_LEN}};
    key_len = get_u16(&r);
    if (key_len > KEY_MAX || key_len > from.n) {
        return ERR_MALFORMED;
    }
    *ret_front = (struct bytes){from.p, from.n - key_len};
    *ret_key = (struct bytes){from.p + ret_front->n, key_len};
    *ret_number = get_u32(&r);
    return OK;
}

void copy_range_ask_put_end(struct writer *w, const struct copy_range_ask *m)
{
    put_trailer(w, m->high, m->room);
}

void copy_range_page_put_end(struct writer *w, const struct copy_range_page *m)
{
    put_trailer(w, m->middle, m->need);
}

enum err copy_range_ask_decode(struct bytes from, struct copy_range_ask *ret)
{
    return split_trailer(from, &ret->held, &ret->high, &ret->room);
}

enum err copy_range_page_decode(struct bytes from, struct copy_range_page *ret)
{
    return split_trailer(from, &ret->entries, &ret->middle, &ret->need);
}

void copy_held_put(struct writer *w, struct copy_held *last, struct bytes key, struct tag tag)
{
    size_t most = key.n < last->key_len ? key.n : last->key_len, shared = 0;

    most = most < UINT8_MAX ? most : UINT8_MAX;
    while (shared < most && key.p[shared] == last->key[shared]) {
        shared++;
    }
    put_tag(w, tag);
    put_u8(w, (uint8_t)shared);
    put_u16(w, (uint16_t)(key.n - shared));
    put_bytes(w, (struct bytes){key.p + shared, key.n - shared});
    bytes_copy(last->key, key);
    last->key_len = key.n;
    last->tag = tag;
}

bool copy_held_get(struct reader *r, struct copy_held *last)
{
    struct bytes rest;
    size_t shared;

    if (r->rest.n == 0) {
        return false;
    }
    last->tag = get_tag(r);
    shared = get_u8(r);
    rest = get_bytes(r, get_u16(r));
    if (r->failed || shared > last->key_len || shared + rest.n - 1 >= KEY_MAX) {
        r->failed = true;
        return false;
    }
    bytes_copy(last->key + shared, rest);
    last->key_len = shared + rest.n;
    return true;
}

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

enum number { SKIPPED, TS, WRITER, RMWC, LEFT_MS, AGE_MS, SINCE, NUMBERS };
enum { MORE = 0x80, FLAGS = COPY_FOLLOWS | COPY_HEADED | WIRE_NAMED };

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
