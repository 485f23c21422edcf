// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_PARSE_H
#define GATEWAY_JSON_PARSE_H

/*
 * Checks the JSON of a client, and makes it compact text (text.h). Numbers stay as they were
 * written. Strings keep only the escapes that JSON requires. A name that an object repeats gets its
 * last value in its first position. Pure.
 */

#include "gateway/json/text.h"

enum { JSON_NUMBER_MAX = 1000 }; /* bytes */

enum json_outcome {
    JSON_PARSED,
    JSON_MALFORMED,
    JSON_OVER_LIMIT,
    JSON_STOPPED, /* by the work or the memory; only this failure has no reply */
};

/* Appends to the buffer, whose memory it also works in. */
enum json_outcome json_parse(struct bytes text, uint32_t depth_max, struct work *work,
                             struct buffer *to, struct reply *error);
/* Returns false unless all of the text is a number within the range of a double. */
bool json_read_number(struct bytes text, double *ret);
void json_refuse_depth(uint32_t depth_max, struct reply *error);

#endif
