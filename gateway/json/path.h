// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_PATH_H
#define GATEWAY_JSON_PATH_H

/* JSONPath, and the older paths without `$`, on compact text (text.h). Pure. */

#include "gateway/json/work.h"

struct json_path;

/* Copies what it needs of the text. NULL: it has replied, or `memory` has failed. */
struct json_path *json_path_parse(struct memory *memory, struct bytes text, uint32_t depth_max,
                                  struct reply *error);
void json_path_free(struct json_path *path); /* NULL is allowed. */

/* Gets a span of the document. False ends the search. */
typedef bool json_found(void *context, struct bytes value);
/* Reports each match. Searches with one path may overlap in time. False: `work` has stopped. */
bool json_path_find(const struct json_path *path, struct bytes document, struct work *work,
                    json_found *found, void *context);

#endif
