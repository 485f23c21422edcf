// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_STRING_VALUE_H
#define GATEWAY_ENGINE_PAGES_STRING_VALUE_H

/*
 * The string in a working copy. Up to value_max it is a plain value, which native clients can
 * read. A longer one is an object of chunks (OBJ-13). These functions hide the difference. When one
 * returns false, it has replied with an error, or the batch has failed.
 */

#include "gateway/engine/string_limits.h"

struct string {
    struct call *call;
    struct cell *cell;
    struct object *object; /* NULL: a plain value */
    size_t length;
    bool is_bitmap; /* A bit command sets this before it writes. It chooses the layout of pages. */
};

bool string_fits(struct call *c, uint64_t length);

/* A missing key is an empty string. No page is read. */
bool string_open(struct call *c, struct cell *cell, struct string *ret);
/* The same for an existing object of any kind that has the layout of a large string. */
bool string_open_chunks(struct call *c, struct cell *cell, enum avo_kind kind, struct string *ret);
/* Bytes beyond the end read as zeros. */
bool string_read(const struct string *s, size_t offset, struct mbytes to);
/* Pads the string with zeros up to the offset, and creates a missing key. */
bool string_write(struct string *s, size_t offset, struct bytes part);

/* Replies with so many of its bytes. A long reply is streamed (GW-40). */
void string_reply(const struct string *s, size_t offset, size_t n);
/* The same within a bulk string that the caller begins and ends. */
bool string_stream(const struct string *s, size_t offset, size_t n);
/* The whole string, valid until the cell changes. */
bool string_get(struct call *c, struct cell *cell, struct bytes *ret);
/* The same for an open one. Only a caller that holds no entry of any object may release pages. */
bool string_assemble(const struct string *s, bool releases_pages, struct bytes *ret);
/* Replaces a value of any kind, and keeps the time to live. */
bool string_set(struct call *c, struct cell *cell, struct bytes value);

/* As cell_serve, for a request that finds or makes a large string. */
struct avo_result string_serve(struct call *c, struct cell *cell, const struct avo_request *q);

#endif
