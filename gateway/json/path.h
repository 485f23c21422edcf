// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_PATH_H
#define GATEWAY_JSON_PATH_H

/* JSONPath, and the older paths without `$`, on compact text (text.h). Pure. */

#include "gateway/json/text.h"

enum { JSON_PATH_MAX = 64 << 10 };

struct json_path;

/* Whether it is one of the older paths, for which commands answer with one value. */
static inline bool json_path_is_legacy(struct bytes text)
{
    return text.n == 0 || text.p[0] != '$' || (text.n > 1 && text.p[1] != '.' && text.p[1] != '[');
}

static inline bool json_path_is_root(struct bytes text)
{
    return text.n == 1 && (text.p[0] == '$' || text.p[0] == '.');
}

/* Copies what it needs of the text. NULL: it has replied, or `memory` has failed. */
struct json_path *json_path_parse(struct memory *memory, struct bytes text, uint32_t depth_max,
                                  struct reply *error);
/* The same, and says whether the error is one that Redis would not give, such as a limit. */
struct json_path *json_path_read(struct memory *memory, struct bytes text, uint32_t depth_max,
                                 struct reply *error, bool *ret_is_limit);
void json_path_free(struct json_path *path); /* NULL is allowed. */

/* Gets a span of the document. False ends the search. */
typedef bool json_found(void *context, struct bytes value);
/* Reports each match. Searches with one path may overlap in time. False: `work` has stopped. */
bool json_path_find(const struct json_path *path, struct bytes document, struct work *work,
                    json_found *found, void *context);
/* Appends a struct json_item for each match. It ends early if the buffer's memory fails. */
void json_path_collect(const struct json_path *path, struct bytes document, struct work *work,
                       struct buffer *to);

/* Whether each step is one name or one index, so that the path has at most one match. */
bool json_path_is_singular(const struct json_path *path);
/* For a singular path other than the root. Returns the match of the path without its last step as
 * the value, and that step as the name. Either is empty if there is no such match or name. */
struct json_item json_path_parent(const struct json_path *path, struct bytes document,
                                  struct work *work);

#endif
