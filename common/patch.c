// SPDX-License-Identifier: Apache-2.0
/* The encoder indexes the base in blocks, and looks for those blocks in the value, as rsync does.
 * Its time is linear for any input: a hash collision only makes the patch longer. */
#include "common/patch.h"

#include "common/codec.h"
#include "common/limits.h"

enum { WORD = 8, BLOCK = 16, INDEX_BITS = 11, COMPARED_AT_ONCE = 128, SEARCHED_BYTEWISE = 128 };

static uint64_t word_at(const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, WORD);
    return word;
}

static size_t hash_block(const uint8_t *p)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

    return (size_t)((word_at(p) * odd + word_at(p + WORD)) * odd >> (64 - INDEX_BITS));
}

static size_t match_len(struct bytes base, size_t from, struct bytes value, size_t at)
{
    const size_t most = base.n - from < value.n - at ? base.n - from : value.n - at;
    size_t n = 0;

    while (n + COMPARED_AT_ONCE <= most &&
           memcmp(base.p + from + n, value.p + at + n, COMPARED_AT_ONCE) == 0) {
        n += COMPARED_AT_ONCE;
    }
    while (n + WORD <= most && word_at(base.p + from + n) == word_at(value.p + at + n)) {
        n += WORD;
    }
    while (n < most && base.p[from + n] == value.p[at + n]) {
        n++;
    }
    return n;
}

static void put_step(struct writer *w, struct bytes literal, size_t from, size_t n)
{
    put_u16(w, (uint16_t)literal.n);
    put_bytes(w, literal);
    put_u16(w, (uint16_t)from);
    put_u16(w, (uint16_t)n);
}

size_t patch_make(struct bytes base, struct bytes value, struct mbytes to)
{
    uint16_t index[1 << INDEX_BITS] = {0};
    struct writer w = {.to = to};
    size_t done = 0;

    if (base.n < BLOCK || value.n < BLOCK || (base.n | value.n) > PATCH_VALUE_MAX) {
        return 0;
    }
    for (size_t i = base.n / BLOCK; i-- > 0;) { /* The first of equal blocks matches furthest. */
        index[hash_block(base.p + i * BLOCK)] = (uint16_t)(i * BLOCK);
    }
    put_u16(&w, (uint16_t)value.n);
    for (size_t at = 0; at + BLOCK <= value.n && !w.failed;) {
        size_t from = index[hash_block(value.p + at)], end;

        if (memcmp(base.p + from, value.p + at, BLOCK) != 0) {
            /* The step grows within new data. It stays odd, so that it meets a block's start. */
            at += (at + BLOCK - done) / SEARCHED_BYTEWISE | 1;
            continue;
        }
        end = at + match_len(base, from, value, at);
        while (at > done && from > 0 && base.p[from - 1] == value.p[at - 1]) {
            at--;
            from--;
        }
        if (at < done) {
            from += done - at;
            at = done;
        }
        put_step(&w, (struct bytes){value.p + done, at - done}, from, end - at);
        done = end;
        /* In repetitive data, a block with the first differing byte finds the right place again. */
        at = end - (BLOCK - 1);
    }
    put_step(&w, (struct bytes){value.p + done, value.n - done}, 0, 0);
    return w.failed ? 0 : w.len;
}

static void put_long_step(struct writer *w, struct bytes literal, size_t from, size_t n)
{
    put_u32(w, (uint32_t)literal.n);
    put_bytes(w, literal);
    put_u32(w, (uint32_t)from);
    put_u32(w, (uint32_t)n);
}

size_t patch_make_long(struct bytes base, struct bytes value, size_t head_len, struct mbytes to)
{
    struct writer w = {.to = to};
    size_t done = 0;

    put_u16(&w, 0);
    put_u32(&w, (uint32_t)value.n);
    for (size_t at = head_len; at < value.n && at - head_len < base.n && !w.failed;) {
        const size_t n = match_len(base, at - head_len, value, at);

        if (n < BLOCK) {
            at += BLOCK + (at - done) / SEARCHED_BYTEWISE;
            continue;
        }
        put_long_step(&w, (struct bytes){value.p + done, at - done}, at - head_len, n);
        done = at + n;
        at = done + 1;
    }
    put_long_step(&w, (struct bytes){value.p + done, value.n - done}, 0, 0);
    return w.failed ? 0 : w.len;
}

static size_t get_number(struct reader *r, bool is_long)
{
    return is_long ? get_u32(r) : get_u16(r);
}

/* Returns the length of the result. */
static size_t get_head(struct reader *r, bool *ret_is_long)
{
    const size_t n = get_u16(r);

    *ret_is_long = n == 0;
    return n != 0 ? n : get_u32(r);
}

size_t patch_result_len(struct bytes patch)
{
    bool is_long;
    const size_t n = get_head(&(struct reader){.rest = patch}, &is_long);

    return n <= MESSAGE_MAX ? n : 0;
}

bool patch_apply(struct bytes base, struct bytes patch, struct mbytes to)
{
    struct reader r = {.rest = patch};
    struct writer w = {.to = to};
    bool is_long;
    bool is_good = get_head(&r, &is_long) == to.n;

    do {
        const struct bytes literal = get_bytes(&r, get_number(&r, is_long));
        const size_t from = get_number(&r, is_long);
        struct bytes copied = {0};

        is_good = is_good && bytes_slice(base, from, get_number(&r, is_long), &copied) && !r.failed;
        put_bytes(&w, literal);
        put_bytes(&w, copied);
    } while (is_good && r.rest.n > 0);
    return is_good && !w.failed && w.len == to.n;
}
