// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_RESP_H
#define SIM_REDIS_RESP_H

/* Reads replies in RESP2 and RESP3, as a client does. */

#include "common/bytes.h"

enum { RESP_LINE_MAX = 1000 };

/* A scalar, or the head of an aggregate. */
struct resp_token {
    char kind;         /* Its first byte, or '_' for every kind of null. */
    struct bytes text; /* The content of a string, or else the rest of its line. */
    int64_t number;    /* The value of an integer, or how many values an aggregate has. */
};

/* These take from the front of *rest. They return false if not all of it has arrived. */
bool resp_take_token(struct bytes *rest, struct resp_token *ret);
bool resp_take_value(struct bytes *rest, struct bytes *ret);

/* The first token of a whole value. */
struct resp_token resp_first(struct bytes value);
/* Writes the tokens as one line of text, as much as fits. Each but a bulk string begins with its
 * kind. Bulk strings are cut to `string_max` bytes, and lose the tildes that pad elements. */
const char *resp_describe(struct bytes values, size_t string_max, char to[static RESP_LINE_MAX]);

#endif
