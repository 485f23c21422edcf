// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_ENROLL_ACL_JSON_H
#define DAEMONS_ENROLL_ACL_JSON_H

/* Reads the access list from the answers of the CAS. ACL-7 */

#include "trusted/control/acl.h"

#include <jansson.h>

/* From any answer to a member; zero if it has none. */
struct acl_floor acl_floor_from_json(const json_t *answer);
/* From the answer to GET /v1/acl. NULL: it is malformed, or there is no memory. */
struct acl *acl_from_json(const json_t *answer);

#endif
