// SPDX-License-Identifier: Apache-2.0
/* The ids of a stream's entries, as arguments and in replies. */
#include "gateway/commands/stream/handlers.h"

#include <stdckdint.h>

enum { ID_TEXT_MAX = 127, DIGITS_MAX = 20 };

bool stream_id_next(struct stream_id *id)
{
    return ++id->seq != 0 || ++id->ms != 0;
}

static bool step_back(struct stream_id *id)
{
    return id->seq-- != 0 || id->ms-- != 0;
}

/* Leading zeros and a plus are allowed here, unlike in other integers. */
static bool read_part(const uint8_t *p, size_t n, uint64_t *ret)
{
    *ret = 0;
    for (size_t i = n > 1 && p[0] == '+'; i < n; i++) {
        if (p[i] < '0' || p[i] > '9' || ckd_mul(ret, *ret, 10) || ckd_add(ret, *ret, p[i] - '0')) {
            return false;
        }
    }
    return n > 0;
}

bool word_to_id(struct bytes word, uint64_t default_seq, struct stream_id *ret)
{
    size_t dash = 0;

    if (word.n > ID_TEXT_MAX) {
        return false;
    }
    while (dash < word.n && word.p[dash] != '-') {
        dash++;
    }
    ret->seq = default_seq;
    return read_part(word.p, dash, &ret->ms) &&
           (dash == word.n || read_part(word.p + dash + 1, word.n - dash - 1, &ret->seq));
}

static bool read_id(struct call *c, struct bytes word, uint64_t default_seq, struct stream_id *ret)
{
    if (!word_to_id(word, default_seq, ret)) {
        reply_error(&c->reply, "ERR Invalid stream ID specified as stream command argument");
        return false;
    }
    return true;
}

bool call_id(struct call *c, struct bytes word, struct stream_id *ret)
{
    return read_id(c, word, 0, ret);
}

bool call_has_ids(struct call *c, size_t first)
{
    struct stream_id id;

    while (first < c->argc && call_id(c, c->argv[first], &id)) {
        first++;
    }
    return first == c->argc;
}

bool call_id_bound(struct call *c, struct bytes word, uint64_t default_seq, struct stream_id *ret)
{
    if (word_is(word, "-") || word_is(word, "+")) {
        *ret = word.p[0] == '-' ? STREAM_ID_MIN : STREAM_ID_MAX;
        return true;
    }
    return read_id(c, word, default_seq, ret);
}

static bool read_interval(struct call *c, struct bytes word, bool is_end, struct stream_id *ret)
{
    const uint64_t default_seq = is_end ? UINT64_MAX : 0;

    if (word.n < 2 || word.p[0] != '(') {
        return call_id_bound(c, word, default_seq, ret);
    }
    if (!read_id(c, (struct bytes){word.p + 1, word.n - 1}, default_seq, ret)) {
        return false;
    }
    if (!(is_end ? step_back(ret) : stream_id_next(ret))) {
        reply_error(&c->reply, "ERR invalid %s ID for the interval", is_end ? "end" : "start");
        return false;
    }
    return true;
}

bool call_id_start(struct call *c, struct bytes word, struct stream_id *ret)
{
    return read_interval(c, word, false, ret);
}

bool call_id_end(struct call *c, struct bytes word, struct stream_id *ret)
{
    return read_interval(c, word, true, ret);
}

/* Writes the digits before `end`, and returns where they begin. */
static uint8_t *print_part(uint64_t n, uint8_t *end)
{
    do {
        *--end = (uint8_t)('0' + n % 10);
        n /= 10;
    } while (n != 0);
    return end;
}

void reply_id(struct reply *r, struct stream_id id)
{
    uint8_t text[2 * DIGITS_MAX + 1], *end = text + sizeof(text), *p = print_part(id.seq, end);

    *--p = '-';
    p = print_part(id.ms, p);
    reply_bulks(r, &(struct bytes){p, (size_t)(end - p)}, 1);
}
