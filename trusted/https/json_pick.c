// SPDX-License-Identifier: Apache-2.0
#include "trusted/https/json_pick.h"

#include "common/decimal.h"
#include "common/hex.h"
#include "common/unicode.h"

#include <stdlib.h>
#include <string.h>

struct parser {
    const uint8_t *at, *end;
    uint8_t *decoded; /* Where the next string goes. None is longer than its JSON. */
    size_t depth;
    uint8_t closers[JSON_PICK_DEPTH_MAX];    /* of the open objects and arrays */
    struct bytes names[JSON_PICK_DEPTH_MAX]; /* of the member under way in each open object */
    const struct json_pick *picks;
    size_t picks_n;
};

static bool take(struct parser *p, const char *word)
{
    const size_t n = strlen(word);
    const bool is_there = (size_t)(p->end - p->at) >= n && memcmp(p->at, word, n) == 0;

    p->at += is_there ? n : 0;
    return is_there;
}

static void skip_space(struct parser *p)
{
    while (take(p, " ") || take(p, "\n") || take(p, "\r") || take(p, "\t")) {
    }
}

static bool take_token(struct parser *p, uint8_t token)
{
    skip_space(p);
    return take(p, (const char[]){(char)token, '\0'});
}

static bool take_digits(struct parser *p)
{
    const uint8_t *begin = p->at;

    while (p->at < p->end && decimal_is_digit(*p->at)) {
        p->at++;
    }
    return p->at > begin;
}

static bool take_number(struct parser *p)
{
    (void)take(p, "-");
    if ((!take(p, "0") && !take_digits(p)) || (take(p, ".") && !take_digits(p))) {
        return false;
    }
    if (take(p, "e") || take(p, "E")) {
        (void)(take(p, "+") || take(p, "-"));
        return take_digits(p);
    }
    return true;
}

static bool take_code_unit(struct parser *p, uint32_t *ret)
{
    uint8_t unit[2];

    if (!take(p, "\\u") || p->end - p->at < 4 ||
        !hex_decode((const char *)p->at, 4, HEX_ANY, unit, sizeof(unit))) {
        return false;
    }
    p->at += 4;
    *ret = (uint32_t)unit[0] << 8 | unit[1];
    return true;
}

static bool take_escape(struct parser *p)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    const char *letter = p->end - p->at < 2 ? NULL : memchr(letters, p->at[1], sizeof(letters) - 1);
    uint32_t c = 0, low = 0;

    if (letter != NULL) {
        *p->decoded++ = (uint8_t)meanings[letter - letters];
        p->at += 2;
        return true;
    }
    if (!take_code_unit(p, &c)) {
        return false;
    }
    if (unicode_is_surrogate(c)) {
        c = take_code_unit(p, &low) ? unicode_of_pair(c, low) : 0;
        if (c == 0) {
            return false;
        }
    }
    p->decoded += unicode_put(p->decoded, c);
    return true;
}

/* The opening quote has been taken. */
static bool take_string(struct parser *p, struct bytes *ret)
{
    const uint8_t *begin = p->decoded;

    while (p->at < p->end && *p->at >= ' ' && *p->at != '"') {
        if (*p->at != '\\') {
            *p->decoded++ = *p->at++;
        } else if (!take_escape(p)) {
            return false;
        }
    }
    *ret = (struct bytes){begin, (size_t)(p->decoded - begin)};
    return take(p, "\"");
}

static bool is_in_member(const struct parser *p, size_t level, const char *name)
{
    return p->closers[level] == '}' && p->names[level].n == strlen(name) &&
           memcmp(p->names[level].p, name, strlen(name)) == 0;
}

static enum err keep_if_wanted(const struct parser *p, struct bytes string)
{
    for (const struct json_pick *k = p->picks; k < p->picks + p->picks_n; k++) {
        const size_t level = k->parent != NULL;

        if (p->depth != level + 1 || !is_in_member(p, level, k->name) ||
            (k->parent != NULL && !is_in_member(p, 0, k->parent))) {
            continue;
        }
        if (*k->to != NULL || memchr(string.p, '\0', string.n) != NULL) {
            return ERR_MALFORMED;
        }
        *k->to = strndup((const char *)string.p, string.n);
        return *k->to == NULL ? ERR_FULL : OK;
    }
    return OK;
}

/* Takes the next member or element, but only the bracket of one that is an object or an array. */
static enum err take_item(struct parser *p)
{
    struct bytes string;

    if (p->closers[p->depth - 1] == '}' &&
        !(take_token(p, '"') && take_string(p, &p->names[p->depth - 1]) && take_token(p, ':'))) {
        return ERR_MALFORMED;
    }
    if (take_token(p, '"')) {
        return take_string(p, &string) ? keep_if_wanted(p, string) : ERR_MALFORMED;
    }
    if (p->depth < JSON_PICK_DEPTH_MAX && (take(p, "{") || take(p, "["))) {
        p->closers[p->depth++] = p->at[-1] == '{' ? '}' : ']';
        return OK;
    }
    return take(p, "true") || take(p, "false") || take(p, "null") || take_number(p) ? OK
                                                                                    : ERR_MALFORMED;
}

static enum err take_object(struct parser *p)
{
    bool is_first = true;

    if (!take_token(p, '{')) {
        return ERR_MALFORMED;
    }
    p->closers[p->depth++] = '}';
    while (p->depth > 0) {
        const size_t depth = p->depth;

        if (take_token(p, p->closers[depth - 1])) {
            p->depth--;
        } else {
            TRY(is_first || take_token(p, ',') ? take_item(p) : ERR_MALFORMED);
        }
        is_first = p->depth > depth;
    }
    skip_space(p);
    return p->at == p->end ? OK : ERR_MALFORMED;
}

enum err json_pick(struct bytes text, const struct json_pick *picks, size_t picks_n)
{
    uint8_t *strings = malloc(text.n + 1);
    struct parser p = {.at = text.p,
                       .end = text.p + text.n,
                       .decoded = strings,
                       .picks = picks,
                       .picks_n = picks_n};
    enum err err;

    for (size_t i = 0; i < picks_n; i++) {
        *picks[i].to = NULL;
    }
    err = strings == NULL ? ERR_FULL : take_object(&p);
    for (size_t i = 0; i < picks_n && err != OK; i++) {
        free(*picks[i].to);
        *picks[i].to = NULL;
    }
    free(strings);
    return err;
}
