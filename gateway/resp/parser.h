// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_PARSER_H
#define GATEWAY_RESP_PARSER_H

/*
 * Finds the requests in the bytes of a Redis client (GW-1, GW-2). Pure, and allocates nothing.
 * The input may end at any byte.
 */

#include "common/bytes.h"

struct resp_limits {
    size_t arguments;
    size_t argument_bytes; /* a request with a longer argument is skipped: RESP_OVERSIZED */
    size_t request_bytes;  /* so is a longer request; a longer argument is RESP_MALFORMED */
};

/* All zero before the first request. */
struct resp_parser {
    size_t at;      /* bytes of the input that have been checked */
    size_t dropped; /* bytes of this request that the caller has dropped already */
    size_t argc, arguments_left;
    size_t payload_left; /* of the present argument, with its CRLF */
    bool oversized;
};

enum resp_kind {
    RESP_INCOMPLETE,
    RESP_REQUEST, /* without arguments it is a blank line, which gets no reply */
    RESP_OVERSIZED,
    RESP_MALFORMED, /* nothing after it can be read */
};

struct resp_event {
    enum resp_kind kind;
    size_t length; /* the caller drops so many bytes of the input before the next call */
    size_t argc;
    const char *complaint; /* RESP_MALFORMED */
};

/* `input` is all that has arrived and was not dropped. */
struct resp_event resp_parse(struct resp_parser *p, const struct resp_limits *limits,
                             struct bytes input);

/* Splits a copy of the bytes of a RESP_REQUEST into its arguments. It removes quotes in place. */
void resp_split(struct mbytes copy, struct bytes *argv, size_t argc);

#endif
