// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_STRING_LAYOUT_H
#define GATEWAY_OBJECTS_STRING_LAYOUT_H

/*
 * How a string that is longer than a value lies in an object (OBJ-13). This is a stored format.
 * Pure.
 *
 *   meta data   u32 length, u32 size of a chunk, 0xfe
 *   tree 0      key: the index of a chunk, as a big-endian u32; value: its bytes
 *
 * Whatever a chunk lacks at its end reads as zeros, and so does a missing chunk.
 *
 * The text of a JSON document has the same layout (OBJ-22). If it fits into a value, it is written
 * as a flat root, which has no pages and one chunk, and so ends with the whole text.
 */

#include "gateway/objects/object.h"
#include "gateway/resp/buffer.h"

enum { LARGE_VALUE_MAX = 64 << 20 };

/* Makes an empty object an empty string. A bitmap expects short, scattered writes. */
void large_string_init(struct object *o, size_t value_max, bool is_bitmap);
/* Reads no page. Malformed meta data make the object fail. */
size_t large_string_length(struct object *o);
/* Bytes beyond the length read as zeros. The caller checks whether the object has failed. */
void large_string_read(struct object *o, size_t offset, struct mbytes to);
/* Pads the string with zeros up to the offset. It must end within LARGE_VALUE_MAX. */
void large_string_write(struct object *o, size_t offset, struct bytes part);

size_t flat_root_length(size_t text_length);
/* Appends the flat root of a text that is not empty. */
void flat_root_put(struct buffer *to, struct bytes text);
/* Finds the text without opening an object. Returns false for any other root. */
bool flat_root_text(struct bytes root, struct bytes *ret);

#endif
