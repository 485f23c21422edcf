// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_TEXT_H
#define GATEWAY_JSON_TEXT_H

/*
 * A JSON value is its compact text, and its parts are spans of that text. Any writer of a key can
 * store any bytes, so these functions stay within their span whatever it holds. Pure.
 */

#include "gateway/resp/buffer.h"

enum json_type { JSON_NULL, JSON_BOOLEAN, JSON_NUMBER, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

enum json_type json_type_of(struct bytes value);
/* Takes the next element of an array. `rest` begins as the array. False: there is none. */
bool json_next_element(struct bytes *rest, struct bytes *ret);
/* Appends the characters of a string, in UTF-8. */
void json_unquote(struct bytes string, struct buffer *to);
double json_to_double(struct bytes number);

#endif
