// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/parser.h"

#include "gateway/resp/word.h"

enum { DIGITS_MAX = 10, INLINE_MAX = 256, CRLF = 2 };

enum step { STEP_DONE, STEP_SHORT, STEP_BAD };

static struct resp_event malformed(const char *complaint)
{
    return (struct resp_event){.kind = RESP_MALFORMED, .complaint = complaint};
}

/* Reads a type byte, digits and CRLF. *at moves only if the line is complete. */
static enum step read_length(struct bytes in, size_t *at, size_t *ret)
{
    size_t first = *at + 1, i = first, value = 0;

    for (; i < in.n && in.p[i] >= '0' && in.p[i] <= '9'; i++) {
        if (i - first == DIGITS_MAX || (i > first && value == 0)) {
            return STEP_BAD;
        }
        value = value * 10 + (size_t)(in.p[i] - '0');
    }
    if (i < in.n && (i == first || in.p[i] != '\r')) {
        return STEP_BAD;
    }
    if (i + CRLF > in.n) {
        return STEP_SHORT;
    }
    if (in.p[i + 1] != '\n') {
        return STEP_BAD;
    }
    *at = i + CRLF;
    *ret = value;
    return STEP_DONE;
}

static struct bytes next_word(struct bytes line, size_t *at)
{
    size_t first;

    while (*at < line.n && line.p[*at] <= ' ') {
        ++*at;
    }
    first = *at;
    while (*at < line.n && line.p[*at] > ' ') {
        ++*at;
    }
    return (struct bytes){line.p + first, *at - first};
}

/* GW-2: a web page can make a browser send lines to this port, so a line can do nothing that
 * matters, and the first line of an HTTP request ends the connection. */
static struct resp_event judge_line(struct bytes line)
{
    size_t at = 0, argc = 0;
    struct bytes name = next_word(line, &at);

    for (struct bytes word = name; word.n > 0; word = next_word(line, &at)) {
        if (word_has_prefix(word, word_of("HTTP/"))) {
            return malformed("this port speaks the Redis protocol, not HTTP");
        }
        argc++;
    }
    if (argc > 0 && !word_is(name, "ping") && !word_is(name, "echo") && !word_is(name, "quit")) {
        return malformed("only PING, ECHO and QUIT may be sent inline; use a Redis client");
    }
    return (struct resp_event){.kind = RESP_REQUEST, .length = line.n, .argc = argc};
}

static struct resp_event parse_inline(struct bytes in)
{
    for (size_t i = 0; i < in.n; i++) {
        if (i == INLINE_MAX) {
            return malformed("too big inline request");
        }
        if (in.p[i] == '\n') {
            return judge_line((struct bytes){in.p, i + 1});
        }
        if (in.p[i] < ' ' && in.p[i] != '\r' && in.p[i] != '\t') {
            return malformed("expected '*', got binary data; is this the port for TLS?");
        }
    }
    return (struct resp_event){.kind = RESP_INCOMPLETE};
}

static enum step begin_argument(struct resp_parser *p, const struct resp_limits *limits,
                                struct bytes in)
{
    size_t n = 0;
    enum step step = read_length(in, &p->at, &n);

    if (step != STEP_DONE) {
        return step;
    }
    p->payload_left = n + CRLF;
    p->oversized = p->oversized || n > limits->argument_bytes ||
                   p->dropped + p->at + p->payload_left > limits->request_bytes;
    return n > limits->request_bytes ? STEP_BAD : STEP_DONE;
}

static enum step pass_payload(struct resp_parser *p, struct bytes in)
{
    size_t wanted = p->payload_left - CRLF, n = wanted < in.n - p->at ? wanted : in.n - p->at;

    p->at += n;
    p->payload_left -= n;
    if (in.n - p->at < CRLF) {
        return STEP_SHORT;
    }
    if (in.p[p->at] != '\r' || in.p[p->at + 1] != '\n') {
        return STEP_BAD;
    }
    p->at += CRLF;
    p->payload_left = 0;
    p->arguments_left--;
    return STEP_DONE;
}

static struct resp_event incomplete(struct resp_parser *p)
{
    size_t unwanted = p->oversized ? p->at : 0;

    p->dropped += unwanted;
    p->at -= unwanted;
    return (struct resp_event){.kind = RESP_INCOMPLETE, .length = unwanted};
}

struct resp_event resp_parse(struct resp_parser *p, const struct resp_limits *limits,
                             struct bytes input)
{
    enum step step = STEP_DONE;
    struct resp_event event;

    if (p->argc == 0) {
        if (input.n == 0 || input.p[0] != '*') {
            return parse_inline(input);
        }
        step = read_length(input, &p->at, &p->argc);
        if (step == STEP_BAD || p->argc > limits->arguments) {
            return malformed("invalid multibulk length");
        }
        p->arguments_left = p->argc;
    }
    while (step == STEP_DONE && p->arguments_left > 0 && p->at < input.n) {
        if (p->payload_left > 0) {
            step = pass_payload(p, input);
            if (step == STEP_BAD) {
                return malformed("an argument does not have the length that was announced");
            }
        } else if (input.p[p->at] != '$') {
            return malformed("expected '$'");
        } else {
            step = begin_argument(p, limits, input);
        }
    }
    if (step == STEP_BAD) {
        return malformed("invalid bulk length");
    }
    if (step == STEP_SHORT || p->arguments_left > 0) {
        return incomplete(p);
    }
    event = (struct resp_event){
        .kind = p->oversized ? RESP_OVERSIZED : RESP_REQUEST, .length = p->at, .argc = p->argc};
    *p = (struct resp_parser){0};
    return event;
}

void resp_split(struct bytes request, struct bytes *argv, size_t argc)
{
    size_t at = 0, n = 0;

    if (request.p[0] != '*') {
        for (size_t i = 0; i < argc; i++) {
            argv[i] = next_word(request, &at);
        }
        return;
    }
    (void)read_length(request, &at, &n);
    for (size_t i = 0; i < argc; i++) {
        (void)read_length(request, &at, &n);
        argv[i] = (struct bytes){request.p + at, n};
        at += n + CRLF;
    }
}
