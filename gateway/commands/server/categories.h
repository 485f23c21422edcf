// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_CATEGORIES_H
#define GATEWAY_COMMANDS_SERVER_CATEGORIES_H

/* The ACL categories of Redis, and lists of denied commands (ACL-12). */

#include "gateway/engine/table.h"

enum { CATEGORIES = 23 };

/* With its "@". */
const char *category_name(size_t category);
/* Takes a name without "@". Returns CATEGORIES if there is no such category. */
size_t category_find(struct bytes name);
bool category_has(size_t category, const struct table_row *row);

/* Reads a list such as "@dangerous,+info,config|set" from left to right. Returns false if it has
 * unknown items, the last of which is *ret_unknown. *ret is safe to enforce even then. */
bool denials_parse(const struct command_table *t, struct bytes list, struct command_mask *ret,
                   struct bytes *ret_unknown);

#endif
