// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/request.h"

#include "common/check.h"
#include "gateway/resp/word.h"
#include "sim/gateway/proxy.h"
#include "sim/redis/probes.h"
#include "sim/redis/resp.h"
#include "sim/redis/script.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

/* An element is "#", three digits and tildes. The longest get pages as soon as they are added. */
enum { ELEMENT_HEAD = 4, PADDINGS = 4, PADDING_BYTES = 44 };
enum { LINE_BYTES = 200, FAR_SECONDS = 9000000, EXCESS_BYTES = 1000 };

unsigned request_flags(const struct request *q)
{
    unsigned flags = 0;

    for (size_t i = 0; i < q->n; i++) {
        flags |= q->forms[i]->flags;
    }
    return flags;
}

bool request_writes(const struct request *q)
{
    bool writes = false;

    for (size_t i = 0; i < q->n; i++) {
        writes = writes || model_writes(q->commands[i].verb);
    }
    return writes;
}

unsigned request_keys(const struct request *q, size_t i)
{
    const uint8_t key = q->commands[i].key;

    return (form_has(q->forms[i], 'K') ? 1U << key : 0) |
           (form_has(q->forms[i], 'L') ? 1U << model_partner(key) : 0);
}

/* ---- spelling ---- */

/* The arguments of a command, whose number is known only at the end. */
struct arguments {
    struct reply bytes;
    size_t n;
    bool has_large_elements;
};

static void put_argument(struct arguments *a, struct bytes word)
{
    reply_bulk(&a->bytes, word);
    a->n++;
}

__attribute__((format(printf, 2, 3))) static void put(struct arguments *a, const char *format, ...)
{
    char word[LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(word, sizeof(word), format, values);
    va_end(values);
    put_argument(a, word_of(word));
}

static void finish_command(struct reply *to, struct arguments *a)
{
    reply_array(to, a->n);
    buffer_move(&to->buffer, &a->bytes.buffer);
}

/* Takes the first word of *text. Returns false at its end. */
static bool next_word(const char **text, struct bytes *ret)
{
    *ret = (struct bytes){(const uint8_t *)*text, strcspn(*text, " ")};
    *text += ret->n + ((*text)[ret->n] == ' ');
    return ret->n > 0;
}

void request_put_line(struct reply *to, const char *format, ...)
{
    struct arguments a = {.bytes.buffer.memory = to->buffer.memory};
    char line[LINE_BYTES];
    const char *rest = line;
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    for (struct bytes word; next_word(&rest, &word);) {
        put_argument(&a, word);
    }
    finish_command(to, &a);
}

static size_t element_length(unsigned element, bool may_be_large)
{
    return ELEMENT_HEAD + (size_t)(element % PADDINGS) * PADDING_BYTES +
           (may_be_large && element % 5 == 0 ? REQUEST_LARGE_BYTES : 0);
}

static void put_element(struct arguments *a, uint8_t element)
{
    char text[ELEMENT_HEAD + PADDINGS * PADDING_BYTES + REQUEST_LARGE_BYTES];

    (void)snprintf(text, sizeof(text), "#%03u", element);
    memset(text + ELEMENT_HEAD, '~', sizeof(text) - ELEMENT_HEAD);
    put_argument(
        a, (struct bytes){(const uint8_t *)text, element_length(element, a->has_large_elements)});
}

static void put_fresh(struct arguments *a, const struct model_command *c, uint8_t placeholder)
{
    for (uint8_t element = c->fresh; element < c->fresh + c->count; element++) {
        if (placeholder == 'Z') {
            put(a, "%u", element);
        }
        put_element(a, element);
        if (placeholder == 'F') {
            put(a, "value");
        }
    }
}

static void put_too_long(struct arguments *a, size_t value_max)
{
    uint8_t *value = calloc(value_max + EXCESS_BYTES, 1);

    CHECK(value != NULL);
    put_argument(a, (struct bytes){value, value_max + EXCESS_BYTES});
    free(value);
}

static void put_word(struct arguments *a, const struct request *q, const struct model_command *c,
                     const struct naming *naming, struct bytes word)
{
    const uint8_t last = word.p[word.n - 1];

    switch (last) {
    case 'K':
    case 'L':
        put(a, "r%c", key_letter(last == 'K' ? c->key : model_partner(c->key)));
        break;
    case 'D':
    case 'O':
        put(a, "%d", naming->first_database + (last == 'D' ? c->database : 1 - c->database));
        break;
    case 'E':
    case 'F':
    case 'Z':
        put_fresh(a, c, last);
        break;
    case 'X':
        put_element(a, c->element);
        break;
    case 'N':
        put(a, "%d", word.n == 1 ? c->count : -c->count - (word.p[0] == '<'));
        break;
    case 'T':
        put(a, "%u.%03u", q->timeout_ms / 1000, q->timeout_ms % 1000);
        break;
    case 'M':
        put(a, "%u", q->timeout_ms);
        break;
    case 'A':
        put(a, "%d", PROXY_START_DATE + FAR_SECONDS);
        break;
    case 'B':
        put_too_long(a, naming->value_max);
        break;
    default:
        put_argument(a, word);
    }
}

static struct arguments spell(const struct request *q, size_t i, const struct naming *naming,
                              struct memory *memory)
{
    struct arguments a = {.bytes.buffer.memory = memory,
                          .has_large_elements = naming->has_large_elements};
    const char *rest = q->forms[i]->text;

    for (struct bytes word; next_word(&rest, &word);) {
        put_word(&a, q, &q->commands[i], naming, word);
    }
    return a;
}

static void put_script(const struct request *q, const struct naming *naming, struct reply *to)
{
    const bool is_read_only = !request_writes(q) && (request_flags(q) & FORM_TOO_BIG) == 0 &&
                              q->style != STYLE_FCALL && q->commands[0].key % 2 == 0;
    struct arguments a = {.bytes.buffer.memory = to->buffer.memory};
    char sha1[SCRIPT_SHA1_TEXT];
    unsigned keys = 0;

    put(&a, "%s%s",
        q->style == STYLE_FCALL  ? "fcall"
        : q->style == STYLE_EVAL ? "eval"
                                 : "evalsha",
        is_read_only ? "_ro" : "");
    put_argument(&a, word_of(q->style == STYLE_FCALL  ? SCRIPT_FUNCTION
                             : q->style == STYLE_EVAL ? script_source
                                                      : script_sha1(sha1)));
    for (size_t i = 0; q->declares_keys && i < q->n; i++) {
        keys |= request_keys(q, i);
    }
    put(&a, "%d", __builtin_popcount(keys));
    for (unsigned key = 0; key < MODEL_KEYS; key++) {
        if ((keys >> key & 1) != 0) {
            put(&a, "r%c", key_letter(key));
        }
    }
    for (size_t i = 0; i < q->n; i++) {
        struct arguments command = spell(q, i, naming, to->buffer.memory);

        put(&a, "%zu", command.n);
        buffer_move(&a.bytes.buffer, &command.bytes.buffer);
        a.n += command.n;
    }
    if (q->raises) {
        put(&a, "1");
        put(&a, "@raise");
    }
    finish_command(to, &a);
}

size_t request_put(const struct request *q, const struct naming *naming, struct reply *to)
{
    if (q->style == STYLE_PROBE) {
        return probe_put(q->probe, to);
    }
    if (request_is_script(q)) {
        put_script(q, naming, to);
        return 1;
    }
    if (q->style == STYLE_MULTI) {
        request_put_line(to, "multi");
    }
    for (size_t i = 0; i < q->n; i++) {
        struct arguments command = spell(q, i, naming, to->buffer.memory);

        finish_command(to, &command);
    }
    return q->n + (q->style == STYLE_MULTI);
}

/* ---- replies ---- */

uint64_t keys_in(struct bytes replies)
{
    uint64_t keys = 0;

    for (struct resp_token t; resp_take_token(&replies, &t);) {
        if (t.kind == '$' && t.text.n >= 2) {
            const unsigned key = (unsigned)t.text.p[1] - 'a';
            const bool is_known = t.text.n == 2 && t.text.p[0] == 'r' && key < MODEL_KEYS;

            keys |= UINT64_C(1) << (is_known ? key : MODEL_KEYS);
        }
    }
    return keys;
}

/* Takes the element at the front of *text. Returns 0 if it is damaged. */
static uint8_t take_element(struct bytes *text)
{
    unsigned element = 0;
    size_t n = 1;

    for (; n < ELEMENT_HEAD && n < text->n; n++) {
        element = 10 * element + text->p[n] - '0';
    }
    while (n < text->n && text->p[n] == '~') {
        n++;
    }
    element =
        text->p[0] == '#' && n == element_length(element, n > REQUEST_LARGE_BYTES) ? element : 0;
    *text = (struct bytes){text->p + n, text->n - n};
    return element <= MODEL_ELEMENTS_MAX ? (uint8_t)element : 0;
}

static int compare_elements(const void *a, const void *b)
{
    return *(const uint8_t *)a - *(const uint8_t *)b;
}

static void note_element(struct request *q, enum model_type type, uint8_t element, uint8_t before)
{
    q->newest = element > q->newest ? element : q->newest;
    element_set_add(&q->shown, element);
    if (type == TYPE_STRING || type == TYPE_STREAM) {
        q->predecessors[element] = before;
    }
}

static uint64_t elements_in(struct request *q, enum model_type type, struct bytes reply, bool sorts)
{
    uint8_t elements[2 * MODEL_ELEMENTS_MAX + 1];
    uint8_t before = 0;
    size_t n = 0;

    for (struct resp_token t; resp_take_token(&reply, &t);) {
        const bool has_elements = t.kind == '$' && t.text.n > 0 && t.text.p[0] == '#';

        before = type == TYPE_STRING ? MODEL_NO_ELEMENT : before;
        while (has_elements && t.text.n > 0 && n < sizeof(elements)) {
            elements[n] = take_element(&t.text);
            note_element(q, type, elements[n], before);
            before = elements[n++];
        }
    }
    if (sorts) {
        qsort(elements, n, 1, compare_elements);
    }
    return model_digest(elements, n);
}

static bool begins(struct bytes text, const char *prefix)
{
    return word_has_prefix(text, word_of(prefix));
}

static void take_result(struct request *q, size_t i, struct bytes reply)
{
    const struct resp_token first = resp_first(reply);
    struct model_command *c = &q->commands[i];

    c->seen = SEEN_RESULT;
    if (first.kind == '-') {
        /* A script goes on without a read that its rights do not permit. */
        const bool is_excused =
            c->verb == VERB_NOTHING || (request_is_script(q) && !model_writes(c->verb) &&
                                        word_matches(word_of("*no permissions*"), first.text));

        c->seen = is_excused ? SEEN_NOTHING : SEEN_RESULT;
        c->result = MODEL_ERROR;
        return;
    }
    switch (q->forms[i]->reply) {
    case REPLY_OPAQUE:
        c->seen = SEEN_SUCCESS;
        break;
    case REPLY_NUMBER:
        c->result = first.number < 0 ? 0 : (uint64_t)first.number;
        break;
    case REPLY_ELEMENTS:
    case REPLY_UNORDERED:
        c->result = elements_in(q, c->type, reply, q->forms[i]->reply == REPLY_UNORDERED);
        break;
    case REPLY_SCAN:
        c->seen = begins(reply, "*2\r\n$1\r\n0\r\n") ? SEEN_RESULT : SEEN_NOTHING;
        c->result = keys_in(reply);
        break;
    case REPLY_KEYS:
        c->result = keys_in(reply);
        break;
    }
}

/* OUTCOME_DONE means that the error is the result of a command. */
static enum request_outcome outcome_of_error(const struct request *q, struct bytes error)
{
    static const struct {
        const char *pattern;
        enum request_outcome outcome;
    } errors[] = {
        {"INDETERMINATE *", OUTCOME_UNKNOWN},
        {"UNAVAILABLE *", OUTCOME_FAILED},
        {"CLUSTERDOWN *", OUTCOME_FAILED},
        {"OVERLOADED *", OUTCOME_FAILED},
        {"OOM *", OUTCOME_FAILED},
        {"MISCONF *", OUTCOME_FAILED},
        {"INTEGRITY *", OUTCOME_FAILED},
        {"ERR The script has used up its time*", OUTCOME_FAILED},
        {"NOPERM *", OUTCOME_FORBIDDEN},
        {"EXECABORT *", OUTCOME_DECLINED},
        {"NOSCRIPT *", OUTCOME_DECLINED},
        {"UNBLOCKED *", OUTCOME_DECLINED},
        {"ERR Function not found*", OUTCOME_DECLINED},
        {"ERR Script killed *", OUTCOME_DECLINED},
    };

    for (size_t i = 0; i < countof(errors); i++) {
        if (word_matches(word_of(errors[i].pattern), error)) {
            return errors[i].outcome;
        }
    }
    return (request_flags(q) & FORM_TOO_BIG) != 0 && !begins(error, SCRIPT_ERROR) ? OUTCOME_DECLINED
                                                                                  : OUTCOME_DONE;
}

const char *request_take_reply(struct request *q, struct bytes reply)
{
    struct resp_token first = resp_first(reply);

    q->outcome = first.kind == '-'                              ? outcome_of_error(q, first.text)
                 : first.kind == '_' && q->style == STYLE_MULTI ? OUTCOME_DECLINED
                                                                : OUTCOME_DONE;
    if (q->outcome != OUTCOME_DONE) {
        return NULL;
    }
    if (q->style == STYLE_PROBE) {
        return probe_accepts(q->probe, reply) ? NULL : "got a wrong reply";
    }
    if ((request_flags(q) & FORM_TOO_BIG) != 0) {
        return "passed a limit and was not undone";
    }
    if (q->style == STYLE_LONE) {
        take_result(q, 0, reply);
        return NULL;
    }
    if (q->raises ? first.kind != '-' || !begins(first.text, SCRIPT_ERROR)
                  : first.kind != '*' || first.number != (int64_t)q->n) {
        return "got a wrong reply";
    }
    CHECK(resp_take_token(&reply, &first));
    for (size_t i = 0; i < q->n && !q->raises; i++) {
        struct bytes value;

        CHECK(resp_take_value(&reply, &value));
        take_result(q, i, value);
    }
    return NULL;
}
