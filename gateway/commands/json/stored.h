// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_JSON_STORED_H
#define GATEWAY_COMMANDS_JSON_STORED_H

/*
 * The JSON document in a working copy (OBJ-22). Its kind is KIND_JSON, also where only the key's
 * version was read. In what replicas list or report, that number stands for a long key if the key
 * is an alias; kind_at (long_key.h) tells the two apart.
 *
 * These functions are for handlers on copies. When one returns false, it has replied with an error,
 * or the batch has failed.
 */

#include "gateway/engine/call.h"

static inline bool cell_holds_document(const struct cell *cell)
{
    return cell->exists && cell->kind == KIND_JSON;
}

/* Gives the whole compact text, which is untrusted, and valid until the cell changes. It is empty
 * if the key is absent or has another type. The key's value must have been read. */
bool document_read(struct call *c, struct cell *cell, struct bytes *ret);
/* Replies with the whole text of the cell's document, in brackets if it is to be a list. */
void document_reply(struct call *c, struct cell *cell, bool is_list);
/* The same for a text at hand. It needs no copies. */
void document_reply_text(struct reply *r, struct bytes text, bool is_list);
/* Whether --json-size allows this length. */
bool document_fits(struct call *c, size_t length);
/* Replaces a value of any type with compact text, and keeps the time to live. */
bool document_write(struct call *c, struct cell *cell, struct bytes text);
/* job.c: the same for JSON that has yet to be checked. Without a cell, it only checks. */
bool document_restore(struct call *c, struct cell *cell, struct bytes json);

#endif
