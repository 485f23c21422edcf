// SPDX-License-Identifier: Apache-2.0
/* BITFIELD. The arguments are read twice: to judge all of them, and then to apply them. */
#include "gateway/commands/string/parts.h"
#include "gateway/pubsub/events.h"

__extension__ typedef __int128 wide;

enum { FIELD_BYTES_MAX = 9 };
enum verb { GET, SET, INCRBY, OVERFLOW, VERBS };
enum overflow { WRAP, SATURATE, FAIL, OVERFLOWS };

struct operation {
    enum verb verb;
    enum overflow overflow; /* stays for the following operations */
    bool is_signed;
    unsigned width;
    uint64_t offset;
    int64_t operand;
};

static unsigned find_word(struct bytes word, const char *const *names, unsigned n)
{
    unsigned i = 0;

    while (i < n && !word_is(word, names[i])) {
        i++;
    }
    return i;
}

static bool read_type(struct call *c, struct bytes word, struct operation *o)
{
    int64_t width = 0;

    o->is_signed = word.n > 0 && word.p[0] == 'i';
    if (word.n == 0 || (!o->is_signed && word.p[0] != 'u') ||
        !word_to_integer((struct bytes){word.p + 1, word.n - 1}, &width) || width < 1 ||
        width > 63 + o->is_signed) {
        reply_error(&c->reply, "ERR Invalid bitfield type. Use something like i16 u8. Note that "
                               "u64 is not supported but i64 is.");
        return false;
    }
    o->width = (unsigned)width;
    return true;
}

/* Moves *at behind the operation. False: it has replied. */
static bool read_operation(struct call *c, size_t *at, struct operation *o)
{
    static const char *const verbs[VERBS] = {"get", "set", "incrby", "overflow"};
    static const char *const overflows[OVERFLOWS] = {"wrap", "sat", "fail"};
    const struct bytes *words = &c->argv[*at];

    o->verb = find_word(words[0], verbs, VERBS);
    *at += o->verb == OVERFLOW ? 2 : o->verb == GET ? 3 : 4;
    if (o->verb == VERBS || *at > c->argc) {
        call_fail_syntax(c);
        return false;
    }
    if (o->verb != OVERFLOW) {
        return read_type(c, words[1], o) && bits_read_offset(c, words[2], o->width, &o->offset) &&
               (o->verb == GET || call_integer(c, words[3], &o->operand));
    }
    o->overflow = find_word(words[1], overflows, OVERFLOWS);
    if (o->overflow == OVERFLOWS) {
        reply_error(&c->reply, "ERR Invalid OVERFLOW type specified");
    }
    return o->overflow != OVERFLOWS;
}

static wide lowest(const struct operation *o)
{
    return o->is_signed ? -((wide)1 << o->width) / 2 : 0;
}

static wide highest(const struct operation *o)
{
    return lowest(o) + ((wide)1 << o->width) - 1;
}

static int64_t wrap(const struct operation *o, wide value)
{
    return (int64_t)(lowest(o) + ((value - lowest(o)) & (highest(o) - lowest(o))));
}

/* Reads the bytes that hold the field. */
static struct bytes read_bytes(const struct string *s, const struct operation *o,
                               uint8_t to[static FIELD_BYTES_MAX])
{
    const size_t n = (o->offset % 8 + o->width + 7) / 8;

    (void)string_read(s, o->offset / 8, (struct mbytes){to, n});
    return (struct bytes){to, n};
}

static void put_field(struct string *s, const struct operation *o, uint64_t bits)
{
    uint8_t bytes[FIELD_BYTES_MAX];
    const struct bytes value = read_bytes(s, o, bytes);

    for (unsigned i = 0; i < o->width; i++) {
        bit_set(bytes, o->offset % 8 + i, (bits >> (o->width - 1 - i) & 1) != 0);
    }
    (void)string_write(s, o->offset / 8, value);
}

static int64_t get_field(const struct string *s, const struct operation *o)
{
    uint8_t bytes[FIELD_BYTES_MAX];
    const struct bytes value = read_bytes(s, o, bytes);
    uint64_t bits = 0;

    for (unsigned i = 0; i < o->width; i++) {
        bits = bits << 1 | bit_at(value, o->offset % 8 + i);
    }
    return wrap(o, bits);
}

/* The string is long enough. Returns whether it has changed. */
static bool change_field(struct call *c, struct string *s, const struct operation *o, int64_t was)
{
    /* Redis takes a negative value for an unsigned field as a very large one. */
    const wide given = o->is_signed ? (wide)o->operand : (wide)(uint64_t)o->operand;
    wide wanted = o->verb == SET ? given : (wide)was + o->operand;
    int64_t now;

    if (o->overflow != WRAP && (wanted < lowest(o) || wanted > highest(o))) {
        if (o->overflow == FAIL) {
            reply_null(&c->reply);
            return false;
        }
        wanted = wanted < lowest(o) ? lowest(o) : highest(o);
    }
    now = wrap(o, wanted);
    reply_integer(&c->reply, o->verb == SET ? was : now);
    if (now != was) {
        put_field(s, o, (uint64_t)now);
    }
    return now != was;
}

void cmd_bitfield(struct call *c)
{
    struct operation o = {0};
    uint64_t length = 0; /* that the writes need */
    struct string s;
    bool has_changed;
    size_t n = 0;

    for (size_t at = 2; at < c->argc; n += o.verb != OVERFLOW) {
        if (!read_operation(c, &at, &o)) {
            return;
        }
        if ((o.verb == SET || o.verb == INCRBY) && (o.offset + o.width + 7) / 8 > length) {
            length = (o.offset + o.width + 7) / 8;
        }
    }
    if (length > 0 && (c->command->flags & COMMAND_WRITE) == 0) {
        reply_error(&c->reply, "ERR BITFIELD_RO only supports the GET subcommand");
        return;
    }
    if (!string_open(c, call_cell(c, 0), &s)) {
        return;
    }
    has_changed = length > s.length;
    s.is_bitmap = true;
    if (has_changed && !string_write(&s, length, (struct bytes){0})) {
        return;
    }
    o.overflow = WRAP;
    reply_array(&c->reply, n);
    for (size_t at = 2; at < c->argc && read_operation(c, &at, &o);) {
        if (o.verb == GET) {
            reply_integer(&c->reply, get_field(&s, &o));
        } else if (o.verb != OVERFLOW) {
            has_changed = change_field(c, &s, &o, get_field(&s, &o)) || has_changed;
        }
    }
    if (has_changed) {
        call_notify(c, EVENT_STRING, "setbit", c->argv[1]);
    }
}
