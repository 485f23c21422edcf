// SPDX-License-Identifier: Apache-2.0
/* Strings as arrays of bits. */
#include "gateway/commands/string/parts.h"
#include "gateway/engine/pages/large.h"
#include "gateway/pubsub/events.h"

#include <stdckdint.h>

/* Long strings are read in windows of up to this size. */
enum { WINDOW_BYTES = 1 << 20, FIRST_WINDOW_BYTES = 256 };

bool bits_read_offset(struct call *c, struct bytes word, unsigned width, uint64_t *ret)
{
    const bool counts_fields = width > 0 && word.n > 0 && word.p[0] == '#';
    int64_t offset;

    if (counts_fields) {
        word = (struct bytes){word.p + 1, word.n - 1};
    }
    if (!word_to_integer(word, &offset) || offset < 0 ||
        ckd_mul(ret, offset, counts_fields ? width : 1) || *ret / 8 >= REDIS_STRING_MAX) {
        reply_error(&c->reply, "ERR bit offset is not an integer or out of range");
        return false;
    }
    return true;
}

static void cmd_getbit(struct call *c)
{
    struct string s;
    uint64_t offset;
    uint8_t byte;

    if (bits_read_offset(c, c->argv[2], 0, &offset) && string_open(c, call_cell(c, 0), &s) &&
        string_read(&s, offset / 8, (struct mbytes){&byte, 1})) {
        reply_integer(&c->reply, bit_at((struct bytes){&byte, 1}, offset % 8));
    }
}

static void cmd_setbit(struct call *c)
{
    const bool bit = word_is(c->argv[3], "1");
    struct string s;
    uint64_t offset;
    uint8_t byte;
    bool was;

    if (!bits_read_offset(c, c->argv[2], 0, &offset)) {
        return;
    }
    if (!bit && !word_is(c->argv[3], "0")) {
        reply_error(&c->reply, "ERR bit is not an integer or out of range");
        return;
    }
    if (!string_open(c, call_cell(c, 0), &s) ||
        !string_read(&s, offset / 8, (struct mbytes){&byte, 1})) {
        return;
    }
    was = bit_at((struct bytes){&byte, 1}, offset % 8);
    if (was != bit || offset / 8 >= s.length) {
        bit_set(&byte, offset % 8, bit);
        s.is_bitmap = true;
        if (!string_write(&s, offset / 8, (struct bytes){&byte, 1})) {
            return;
        }
        call_notify(c, EVENT_STRING, "setbit", c->argv[1]);
    }
    reply_integer(&c->reply, was);
}

/* ---- ranges ---- */

struct range {
    int64_t first, last;
    bool counts_bits;
};

/* Reads "[start [end [BYTE|BIT]]]" from argument `at` on. False: it has replied. */
static bool read_range(struct call *c, size_t at, struct range *ret)
{
    *ret = (struct range){.last = -1, .counts_bits = word_is(c->argv[c->argc - 1], "bit")};
    ret->counts_bits = ret->counts_bits && c->argc == at + 3;
    if (c->argc <= at + 3 &&
        ((c->argc > at && !call_integer(c, c->argv[at], &ret->first)) ||
         (c->argc > at + 1 && !call_integer(c, c->argv[at + 1], &ret->last)))) {
        return false;
    }
    if (c->argc > at + 3 ||
        (c->argc == at + 3 && !ret->counts_bits && !word_is(c->argv[at + 2], "byte"))) {
        call_fail_syntax(c);
        return false;
    }
    return true;
}

static struct span bits_of(struct range r, size_t length)
{
    const struct span s = string_span(r.first, r.last, r.counts_bits ? 8 * length : length);

    return r.counts_bits ? s : (struct span){8 * s.first, 8 * s.end};
}

static uint64_t word_at(const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, sizeof(word));
    return word;
}

/* The compiler's builtin is a call for each word unless the build may assume the instruction. */
static uint64_t count_word(uint64_t x)
{
    x -= x >> 1 & UINT64_C(0x5555555555555555);
    x = (x & UINT64_C(0x3333333333333333)) + (x >> 2 & UINT64_C(0x3333333333333333));
    x = (x + (x >> 4)) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    return x * UINT64_C(0x0101010101010101) >> 56;
}

/* In this function and the next, the span lies within the value. */
static int64_t count_bits(struct bytes value, struct span s)
{
    uint64_t n = 0;

    for (; s.first < s.end && s.first % 8 != 0; s.first++) {
        n += bit_at(value, s.first);
    }
    for (; s.end - s.first >= 64; s.first += 64) {
        n += count_word(word_at(value.p + s.first / 8));
    }
    for (; s.first < s.end; s.first++) {
        n += bit_at(value, s.first);
    }
    return (int64_t)n;
}

static int64_t find_bit(struct bytes value, struct span s, bool bit)
{
    const uint64_t others = bit ? 0 : UINT64_MAX;

    while (s.first < s.end && bit_at(value, s.first) != bit) {
        s.first++;
        while (s.first % 8 == 0 && s.end - s.first >= 64 &&
               word_at(value.p + s.first / 8) == others) {
            s.first += 64;
        }
    }
    return s.first < s.end ? (int64_t)s.first : -1;
}

/* Passes over a span of bits. The windows grow, so that a search that ends early reads little. */
struct windows {
    const struct string *string;
    struct span rest;
    struct buffer copy;
    struct bytes bytes; /* in the copy, or in a plain string itself */
    uint64_t at;        /* the bit of the string at which `bytes` begins */
    struct span bits;   /* within `bytes` */
};

static struct windows windows_of(const struct string *s, struct span bits)
{
    return (struct windows){.string = s, .rest = bits, .copy.memory = s->cell->value.memory};
}

/* False: there is none, or the batch has failed. */
static bool next_window(struct windows *w)
{
    size_t n = FIRST_WINDOW_BYTES + 4 * w->bytes.n;

    buffer_clear(&w->copy);
    if (w->rest.first >= w->rest.end) {
        return false;
    }
    if (n > WINDOW_BYTES) {
        n = WINDOW_BYTES;
        if (w->string->object != NULL) {
            call_release_pages(w->string->call);
        }
        (void)call_pause(w->string->call);
    }
    w->at = w->rest.first / 8 * 8;
    w->bits =
        (struct span){w->rest.first % 8, w->rest.end - w->at < 8 * n ? w->rest.end - w->at : 8 * n};
    w->rest.first = w->at + w->bits.end;
    n = (w->bits.end + 7) / 8;
    if (w->string->object == NULL &&
        bytes_slice(buffer_bytes(&w->string->cell->value), w->at / 8, n, &w->bytes)) {
        return true;
    }
    if (buffer_extend(&w->copy, n) == NULL) {
        return false;
    }
    w->bytes = buffer_bytes(&w->copy);
    return string_read(w->string, w->at / 8, (struct mbytes){w->copy.p, n});
}

static int64_t count_in_string(const struct string *s, struct span bits)
{
    struct windows w = windows_of(s, bits);
    int64_t n = 0;

    while (next_window(&w)) {
        n += count_bits(w.bytes, w.bits);
    }
    buffer_clear(&w.copy);
    return n;
}

static int64_t find_in_string(const struct string *s, struct span bits, bool bit)
{
    struct windows w = windows_of(s, bits);
    int64_t found = -1;

    while (found < 0 && next_window(&w)) {
        found = find_bit(w.bytes, w.bits, bit);
    }
    buffer_clear(&w.copy);
    return found < 0 ? -1 : (int64_t)w.at + found;
}

static void cmd_bitcount(struct call *c)
{
    struct string value;
    struct range r;

    if (!string_open(c, call_cell(c, 0), &value)) {
        return;
    }
    if (!call_cell(c, 0)->exists) {
        reply_integer(&c->reply, 0);
    } else if (read_range(c, 2, &r)) {
        reply_integer(&c->reply, r.first < 0 && r.first > r.last
                                     ? 0
                                     : count_in_string(&value, bits_of(r, value.length)));
    }
}

static void cmd_bitpos(struct call *c)
{
    struct string value;
    struct range r;
    int64_t bit;

    if (!call_integer(c, c->argv[2], &bit)) {
        return;
    }
    if (bit != 0 && bit != 1) {
        reply_error(&c->reply, "ERR The bit argument must be 1 or 0.");
    } else if (!call_cell(c, 0)->exists) {
        reply_integer(&c->reply, -bit);
    } else if (string_open(c, call_cell(c, 0), &value) && read_range(c, 3, &r)) {
        struct span s = bits_of(r, value.length);

        /* Without an end, the first of the zeros behind the string counts. */
        s.end += s.end > 0 && c->argc < 5;
        reply_integer(&c->reply, find_in_string(&value, s, bit == 1));
    }
}

/* ---- BITOP ---- */

enum operation { AND, OR, XOR, NOT, DIFF, DIFF1, ANDOR, ONE, OPERATIONS };

/* `a` is the result so far. DIFF, DIFF1 and ANDOR get the first key as `b`, after the OR of the
 * others. */
static ALWAYS_INLINE uint64_t apply(enum operation op, uint64_t a, uint64_t b, uint64_t seen)
{
    switch (op) {
    case AND:
    case ANDOR:
        return a & b;
    case OR:
        return a | b;
    case XOR:
        return a ^ b;
    case DIFF:
        return b & ~a;
    case DIFF1:
        return a & ~b;
    case ONE:
        return (a & ~b) | (b & ~seen);
    case NOT:
    case OPERATIONS:
        break;
    }
    return ~b;
}

/* Combines n bytes, at most a word. For ONE, the bits that were set so far lie at
 * `to + seen_at`. */
static ALWAYS_INLINE void combine_word(enum operation op, uint8_t *to, size_t seen_at,
                                       const uint8_t *with, size_t n)
{
    uint64_t a = 0, b = 0, seen = 0;

    memcpy(&a, to, n);
    memcpy(&b, with, n);
    if (op == ONE) {
        memcpy(&seen, to + seen_at, n);
        memcpy(to + seen_at, &(uint64_t){seen | b}, n);
    }
    a = apply(op, a, b, seen);
    memcpy(to, &a, n);
}

/* For ONE, `to` is followed by as many bytes with the bits that were set so far. */
static void combine(enum operation op, struct mbytes to, const struct string *with)
{
    struct windows w = windows_of(with, (struct span){0, 8 * with->length});

    while (next_window(&w)) {
        const struct bytes window = w.bytes;
        uint8_t *part = to.p + w.at / 8;
        size_t i = 0;

        for (; i + sizeof(uint64_t) <= window.n; i += sizeof(uint64_t)) {
            combine_word(op, part + i, to.n, window.p + i, sizeof(uint64_t));
        }
        for (; i < window.n; i++) {
            combine_word(op, part + i, to.n, window.p + i, 1);
        }
    }
    buffer_clear(&w.copy);
    if (op == AND || op == ANDOR || op == DIFF) {
        memset(to.p + with->length, 0, to.n - with->length);
    }
}

static bool sets_first_apart(enum operation op)
{
    return op == DIFF || op == DIFF1 || op == ANDOR;
}

static void store_combination(struct call *c, enum operation op, size_t n)
{
    const size_t size = op == ONE ? 2 * n : n;
    struct mbytes result = {memory_take(c->reply.buffer.memory, size), n};
    struct string source;

    if (result.p == NULL) {
        return;
    }
    memset(result.p, op == AND ? 0xff : 0, size);
    for (size_t i = c->keys.n - 1;
         i > 0 && !call_has_failed(c) && string_open(c, call_cell(c, i), &source); i--) {
        combine(i > 1 && sets_first_apart(op) ? OR : op, result, &source);
        if (i * n / (1 << 22) != (i - 1) * n / (1 << 22)) {
            (void)call_pause(c);
        }
    }
    cell_delete(call_cell(c, 0));
    (void)string_set(c, call_cell(c, 0), (struct bytes){result.p, n});
    call_notify(c, EVENT_STRING, "set", c->argv[2]);
    memory_give(c->reply.buffer.memory, result.p, size);
}

static void cmd_bitop(struct call *c)
{
    static const char *const names[OPERATIONS] = {"and",  "or",    "xor",   "not",
                                                  "diff", "diff1", "andor", "one"};
    enum operation op = AND;
    struct string value;
    size_t n = 0;

    while (op < OPERATIONS && !word_is(c->argv[1], names[op])) {
        op++;
    }
    if (op == OPERATIONS) {
        call_fail_syntax(c);
        return;
    }
    if (op == NOT && c->argc != 4) {
        reply_error(&c->reply, "ERR BITOP NOT must be called with a single source key.");
        return;
    }
    if (sets_first_apart(op) && c->argc == 4) {
        reply_error(&c->reply, "ERR BITOP %s must be called with at least two source keys.",
                    op == DIFF    ? "DIFF"
                    : op == DIFF1 ? "DIFF1"
                                  : "ANDOR");
        return;
    }
    for (size_t i = 1; i < c->keys.n; i++) {
        if (!string_open(c, call_cell(c, i), &value)) {
            return;
        }
        n = value.length > n ? value.length : n;
    }
    if (n > 0) {
        store_combination(c, op, n);
    } else if (call_cell(c, 0)->exists) {
        cell_delete(call_cell(c, 0));
        call_notify(c, EVENT_GENERIC, "del", c->argv[2]);
    }
    reply_integer(&c->reply, (int64_t)n);
}

enum { R = COMMAND_READ, RW = COMMAND_READ | COMMAND_WRITE };

static const struct command rows[] = {
    {"bitcount", -2, KEYS_FIRST, R, CAT_BITMAP, cmd_bitcount, "key [start [end [BYTE|BIT]]]",
     "Counts the bits that are set."},
    {"bitfield", -2, KEYS_FIRST, RW, CAT_BITMAP, cmd_bitfield,
     "key [GET type offset | SET type offset value | INCRBY type offset amount | OVERFLOW "
     "WRAP|SAT|FAIL]...",
     "Reads and changes integers of any width within a value."},
    {"bitfield_ro", -2, KEYS_FIRST, R, CAT_BITMAP | CAT_FAST, cmd_bitfield,
     "key [GET type offset]...", "As BITFIELD, but only reads."},
    {"bitop", -4, KEYS_FROM_SECOND, RW | COMMAND_KEEPS_OTHERS, CAT_BITMAP, cmd_bitop,
     "AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destination key...", "Combines values bit by bit."},
    {"bitpos", -3, KEYS_FIRST, R, CAT_BITMAP, cmd_bitpos, "key bit [start [end [BYTE|BIT]]]",
     "Finds the first bit that is set, or clear."},
    {"getbit", 3, KEYS_FIRST, R, CAT_BITMAP | CAT_FAST, cmd_getbit, "key offset",
     "Returns one bit."},
    {"setbit", 4, KEYS_FIRST, RW, CAT_BITMAP, cmd_setbit, "key offset bit",
     "Sets one bit, and returns what it was."},
};

const struct family bits_family = {.group = "bitmap", FAMILY_COMMANDS(rows)};
