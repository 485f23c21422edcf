// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_REPLY_H
#define GATEWAY_RESP_REPLY_H

/* Builds replies. No other code knows how RESP2 and RESP3 spell a type (GW-3). Pure. */

#include "gateway/resp/buffer.h"

struct reply {
    struct buffer buffer;
    bool resp3;
};

void reply_status(struct reply *r, const char *status);
void reply_ok(struct reply *r);
/* The text begins with its code, such as ERR. Control characters become blanks, so an argument
 * that is quoted cannot forge a further reply. */
__attribute__((format(printf, 2, 3))) void reply_error(struct reply *r, const char *format, ...);
/* The same for texts of any length, in which only line breaks become blanks. */
void reply_error_text(struct reply *r, struct bytes text);
void reply_status_text(struct reply *r, struct bytes text);
void reply_integer(struct reply *r, int64_t value);
/* RESP2 has a string for a double and a big number, and 0 or 1 for a boolean. */
void reply_double(struct reply *r, double value);
void reply_big_number(struct reply *r, struct bytes digits);
void reply_bool(struct reply *r, bool value);
/* A double in a spelling of the caller's, which has no line break. */
void reply_double_text(struct reply *r, struct bytes text);
void reply_bulk(struct reply *r, struct bytes value);
/* Cheaper than reply_bulk for each. */
void reply_bulks(struct reply *r, const struct bytes *values, size_t n);
/* For a bulk string whose n bytes the caller appends between these two calls. */
void reply_bulk_begin(struct reply *r, size_t n);
void reply_bulk_end(struct reply *r);
void reply_text(struct reply *r, const char *text);
/* A name and its value, as in a map. */
void reply_pair(struct reply *r, const char *name, const char *value);
void reply_integer_pair(struct reply *r, const char *name, int64_t value);
/* Lines for people to read. */
void reply_verbatim(struct reply *r, struct bytes text);
/* The same in a format other than "txt", which is cut or padded to three characters. */
void reply_verbatim_as(struct reply *r, const char *format, struct bytes text);
void reply_null(struct reply *r);
void reply_null_array(struct reply *r);

/* The heads of aggregates; the caller adds the elements. */
void reply_array(struct reply *r, size_t n);
void reply_set(struct reply *r, size_t n);
void reply_map(struct reply *r, size_t pairs);
void reply_push(struct reply *r, size_t n);

/* Returns what follows the first reply. The replies are well-formed, or cut off for lack of
 * memory. */
struct bytes replies_skip_one(struct bytes replies);

/* Appends up to 511 bytes of text, as part of a later bulk or verbatim string. */
__attribute__((format(printf, 2, 3))) void buffer_format(struct buffer *b, const char *format, ...);

#endif
