// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_HTTPS_JSON_PICK_H
#define TRUSTED_HTTPS_JSON_PICK_H

/*
 * Picks strings out of a JSON object (RFC 8259), and checks the syntax of all the rest. It is for
 * libavocado, which static programs link without jansson. Bytes from 0x80 on are taken as they are.
 */

#include "common/bytes.h"
#include "common/result.h"

enum { JSON_PICK_DEPTH_MAX = 64 };

struct json_pick {
    const char *parent; /* the member of the object that holds it; NULL: the object itself */
    const char *name;
    char **to; /* gets a string to free, or NULL if there is no such string */
};

/* MALFORMED: no JSON object, or a wanted string comes twice or holds a zero byte. FULL. After a
 * failure all strings are NULL. */
enum err json_pick(struct bytes text, const struct json_pick *picks, size_t picks_n);

#endif
