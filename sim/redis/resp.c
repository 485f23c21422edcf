// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/resp.h"

#include "common/check.h"
#include "gateway/resp/word.h"

static bool is_aggregate(char kind)
{
    return kind == '*' || kind == '~' || kind == '%' || kind == '>';
}

bool resp_take_token(struct bytes *rest, struct resp_token *ret)
{
    const uint8_t *end = rest->n == 0 ? NULL : memchr(rest->p, '\r', rest->n);
    size_t length;

    if (end == NULL) {
        return false;
    }
    length = (size_t)(end - rest->p) + 2;
    *ret = (struct resp_token){.kind = (char)rest->p[0], .text = {rest->p + 1, length - 3}};
    if (is_aggregate(ret->kind) || ret->kind == '$' || ret->kind == '=' || ret->kind == ':') {
        CHECK(word_to_integer(ret->text, &ret->number));
    }
    if (ret->number < 0 && ret->kind != ':') {
        *ret = (struct resp_token){.kind = '_'};
    } else if (ret->kind == '%') {
        ret->number *= 2;
    } else if (ret->kind == '$' || ret->kind == '=') {
        ret->text = (struct bytes){end + 2, (size_t)ret->number};
        length += ret->text.n + 2;
    }
    return length <= rest->n && bytes_slice(*rest, length, rest->n - length, rest);
}

bool resp_take_value(struct bytes *rest, struct bytes *ret)
{
    struct bytes left = *rest;
    struct resp_token token;

    for (int64_t owed = 1; owed > 0; owed += (is_aggregate(token.kind) ? token.number : 0) - 1) {
        if (!resp_take_token(&left, &token)) {
            return false;
        }
    }
    *ret = (struct bytes){rest->p, rest->n - left.n};
    *rest = left;
    return true;
}

struct resp_token resp_first(struct bytes value)
{
    struct resp_token token;

    CHECK(resp_take_token(&value, &token));
    return token;
}

const char *resp_describe(struct bytes values, size_t string_max, char to[static RESP_LINE_MAX])
{
    size_t n = 0;

    for (struct resp_token t; n + 3 < RESP_LINE_MAX && resp_take_token(&values, &t);) {
        size_t left = t.kind == '$' ? string_max : SIZE_MAX;

        if (n > 0) {
            to[n++] = ' ';
        }
        if (t.kind != '$') {
            to[n++] = t.kind;
        }
        for (size_t i = 0; i < t.text.n && left > 0 && n + 1 < RESP_LINE_MAX; i++) {
            if (t.text.p[i] != '~') {
                to[n++] = (char)(t.text.p[i] < ' ' ? '?' : t.text.p[i]);
                left--;
            }
        }
    }
    to[n] = '\0';
    return to;
}
