// SPDX-License-Identifier: Apache-2.0
/* Requests and replies of the other stores, as far as gets and puts need them. */
#include "bench/peers/peer.h"

#include "common/decimal.h"

#include <stdcountof.h>
#include <string.h>

/* Length of the line at p without its end, or -1 when it is not complete. */
static ptrdiff_t line(const uint8_t *p, size_t n)
{
    const uint8_t *end = n == 0 ? NULL : memchr(p, '\n', n);

    if (end == NULL || end == p || end[-1] != '\r') {
        return -1;
    }
    return end - p - 1;
}

/* The decimal number in p[0..n). */
static bool number(const uint8_t *p, size_t n, uint64_t *ret)
{
    return decimal_parse_bytes((struct bytes){p, n}, UINT64_MAX / 10, ret);
}

/* ---- redis: RESP2, https://redis.io/docs/latest/develop/reference/protocol-spec/ ---- */

static bool redis_word(struct peer_buffer *out, const void *p, size_t n)
{
    return peer_buffer_text(out, "$%zu\r\n", n) && peer_buffer_add(out, p, n) &&
           peer_buffer_add(out, "\r\n", 2);
}

static bool redis_request(struct peer_buffer *out, const struct avo_rmw *op)
{
    switch ((int)op->op) {
    case AVO_GET:
        return peer_buffer_text(out, "*2\r\n$3\r\nGET\r\n") &&
               redis_word(out, op->key, op->key_len);
    case AVO_DELETE:
        return peer_buffer_text(out, "*2\r\n$3\r\nDEL\r\n") &&
               redis_word(out, op->key, op->key_len);
    case AVO_INCR:
        return peer_buffer_text(out, "*2\r\n$4\r\nINCR\r\n") &&
               redis_word(out, op->key, op->key_len);
    case AVO_PUT:
        return peer_buffer_text(out, "*3\r\n$3\r\nSET\r\n") &&
               redis_word(out, op->key, op->key_len) && redis_word(out, op->value, op->value_len);
    default:
        return false;
    }
}

bool peer_redis_request_as(struct peer_buffer *out, const char *words, const struct avo_rmw *op)
{
    size_t count = 1;

    for (const char *c = words; *c != '\0'; c++) {
        count += *c == ',';
    }
    bool is_good = peer_buffer_text(out, "*%zu\r\n", count);

    for (size_t n; is_good && count-- > 0; words += n + 1) {
        n = strcspn(words, ",");
        if (n == strlen("KEY") && memcmp(words, "KEY", n) == 0) {
            is_good = redis_word(out, op->key, op->key_len);
        } else if (n == strlen("VALUE") && memcmp(words, "VALUE", n) == 0) {
            is_good = redis_word(out, op->value, op->value_len);
        } else {
            is_good = redis_word(out, words, n);
        }
    }
    return is_good;
}

static int redis_bulk(const uint8_t *p, size_t n, size_t head, struct peer_reply *ret)
{
    uint64_t len;

    if (head == 3 && p[1] == '-') {
        ret->status = AVO_NOT_FOUND;
        ret->used = head + 2;
        return 1;
    }
    if (!number(p + 1, head - 1, &len) || len > INT32_MAX) {
        return -1;
    }
    if (n < head + 2 + len + 2) {
        return 0;
    }
    ret->value = p + head + 2;
    ret->value_len = len;
    ret->used = head + 2 + len + 2;
    return 1;
}

/* The errors by which the gateway says that it is overloaded or cut off are counted apart. */
static enum avo_status redis_error(const uint8_t *p, size_t n)
{
    static const struct {
        const char *word;
        enum avo_status status;
    } kinds[] = {{"-OVERLOADED ", AVO_BUSY},
                 {"-CLUSTERDOWN ", AVO_UNAVAILABLE},
                 {"-UNAVAILABLE ", AVO_UNAVAILABLE},
                 {"-INDETERMINATE ", AVO_INDETERMINATE}};

    for (size_t i = 0; i < countof(kinds); i++) {
        if (n >= strlen(kinds[i].word) && memcmp(p, kinds[i].word, strlen(kinds[i].word)) == 0) {
            return kinds[i].status;
        }
    }
    return AVO_REFUSED;
}

/* The only array that is expected: that of WAITAOF, in which the primary has flushed. */
static int redis_flush_counts(const uint8_t *p, size_t n, struct peer_reply *ret)
{
    static const char start[] = "*2\r\n:1\r\n:";
    const size_t start_len = sizeof(start) - 1;
    ptrdiff_t digits;

    if (memcmp(p, start, n < start_len ? n : start_len) != 0) {
        return -1;
    }
    if (n <= start_len || (digits = line(p + start_len, n - start_len)) < 0) {
        return 0;
    }
    ret->used = start_len + (size_t)digits + 2;
    return number(p + start_len, (size_t)digits, &ret->number) ? 1 : -1;
}

static int redis_reply(const uint8_t *p, size_t n, struct peer_reply *ret)
{
    ptrdiff_t head = line(p, n);

    *ret = (struct peer_reply){.status = AVO_OK};
    if (head < 1) {
        return head == 0 ? -1 : 0;
    }
    ret->used = (size_t)head + 2;
    switch (p[0]) {
    case '+':
        return 1;
    case '-':
        ret->status = redis_error(p, (size_t)head);
        return 1;
    case ':':
        return number(p + 1, (size_t)head - 1, &ret->number) ? 1 : -1;
    case '$':
        return redis_bulk(p, n, (size_t)head, ret);
    case '*':
        return redis_flush_counts(p, n, ret);
    default:
        return -1;
    }
}

const struct peer_protocol peer_redis = {"redis", redis_request, redis_reply};

/* ---- memcached: its text protocol, doc/protocol.txt ---- */

static bool memcached_request(struct peer_buffer *out, const struct avo_rmw *op)
{
    switch ((int)op->op) {
    case AVO_GET:
        return peer_buffer_text(out, "get ") && peer_buffer_add(out, op->key, op->key_len) &&
               peer_buffer_add(out, "\r\n", 2);
    case AVO_DELETE:
        return peer_buffer_text(out, "delete ") && peer_buffer_add(out, op->key, op->key_len) &&
               peer_buffer_add(out, "\r\n", 2);
    case AVO_PUT:
        return peer_buffer_text(out, "set ") && peer_buffer_add(out, op->key, op->key_len) &&
               peer_buffer_text(out, " 0 0 %zu\r\n", op->value_len) &&
               peer_buffer_add(out, op->value, op->value_len) && peer_buffer_add(out, "\r\n", 2);
    default:
        return false;
    }
}

static bool is_line(const uint8_t *p, size_t n, const char *text)
{
    return n == strlen(text) && memcmp(p, text, n) == 0;
}

static int memcached_reply(const uint8_t *p, size_t n, struct peer_reply *ret)
{
    ptrdiff_t head = line(p, n);
    size_t at = (size_t)head;
    uint64_t len;

    *ret = (struct peer_reply){.status = AVO_OK};
    if (head < 1) {
        return head == 0 ? -1 : 0;
    }
    ret->used = (size_t)head + 2;
    if (is_line(p, (size_t)head, "STORED") || is_line(p, (size_t)head, "DELETED")) {
        return 1;
    }
    if (is_line(p, (size_t)head, "END") || is_line(p, (size_t)head, "NOT_FOUND")) {
        ret->status = AVO_NOT_FOUND;
        return 1;
    }
    if (head < 6 || memcmp(p, "VALUE ", 6) != 0) {
        ret->status = AVO_REFUSED; /* SERVER_ERROR and the like */
        return 1;
    }
    while (at > 0 && p[at - 1] != ' ') {
        at--;
    }
    if (!number(p + at, (size_t)head - at, &len) || len > INT32_MAX) {
        return -1;
    }
    ret->value = p + head + 2;
    ret->value_len = len;
    ret->used = (size_t)head + 2 + len + 2 + 5; /* ... \r\n END\r\n */
    return n < ret->used ? 0 : 1;
}

const struct peer_protocol peer_memcached = {"memcached", memcached_request, memcached_reply};
