// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_EDIT_H
#define GATEWAY_JSON_EDIT_H

/*
 * Changes a document by splicing its text. An edit collects its splices, and applies them in one
 * pass, so many matches cost no more than one. A splice counts once if it is repeated, and not at
 * all if it lies in what another one replaces. The caller checks the memory and the work. Pure.
 */

#include "gateway/json/text.h"

struct json_edit {
    struct work *work;
    struct buffer texts; /* The caller appends what the splices insert. */
    struct buffer splices;
};

/* A part of an edit's `texts`. */
struct json_part {
    size_t at, n;
};

void json_edit_init(struct json_edit *e, struct memory *memory, struct work *work);
void json_edit_clear(struct json_edit *e);

/* What was appended to `texts` since they had this length. */
static inline struct json_part json_edit_part_from(const struct json_edit *e, size_t at)
{
    return (struct json_part){at, buffer_length(&e->texts) - at};
}

struct json_part json_edit_add_text(struct json_edit *e, struct bytes text);
/* `old` is a span of the document, and is empty for an insertion. */
void json_edit_replace(struct json_edit *e, struct bytes old, struct json_part part);
/* Inserts before the closing bracket or quote of a value. */
void json_edit_append(struct json_edit *e, struct bytes value, struct json_part part);
/* Removes the neighbouring items from `first` to `last`, and one comma. */
void json_edit_remove(struct json_edit *e, const struct json_item *first,
                      const struct json_item *last);

/* Sorts the splices and drops those that do not count. Returns how many remain, and sets an upper
 * bound of the new length. */
size_t json_edit_prepare(struct json_edit *e, struct bytes document, size_t *ret_length);
/* Then this appends the new document. */
void json_edit_apply(const struct json_edit *e, struct bytes document, struct buffer *to);

/* Appends the target with the patch merged into it (RFC 7396). The patch is from json_parse, which
 * bounds the recursion. */
void json_merge(struct bytes target, struct bytes patch, struct work *work, struct buffer *to);

#endif
