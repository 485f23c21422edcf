// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_MACHINE_MACHINE_PLACE_H
#define ADMIN_SUPERVISOR_MACHINE_MACHINE_PLACE_H

/* The parser of place.json, in which a guest's data disk keeps the node's settings and the CA. The
 * host can write that file. */

#include "common/bytes.h"

#include <jansson.h>

/* Returns a new object with "ca", "node", "port", "shards", "listed-address" and "enrolled", or
 * NULL unless all of them are valid. */
json_t *machine_place_parse(struct bytes text);

#endif
