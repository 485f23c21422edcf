// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_DEADLINE_INDEX_H
#define TRUSTED_WIRE_DEADLINE_INDEX_H

/*
 * HFE-4: replicas keep an index entry for each root that states a deadline, so that gateways find
 * expired hash fields without reading other keys.
 *
 *   key of the entry     as a page's, in KEY_SPACE_DEADLINES; the id is a hash of the owner
 *   value of the entry   u64 deadline, u8 database, what the key lacks of the owner's name
 */

#include "trusted/wire/page_keys.h"

enum { DEADLINE_ENTRY_MAX = 9 + KEY_MAX - PAGE_OWNER_MAX };

#endif
