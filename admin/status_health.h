// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STATUS_HEALTH_H
#define ADMIN_STATUS_HEALTH_H

/* The cluster as its CAS sees it: the answer of /v1/health or /v1/members (CAS-64). */

#include "os/json_field.h"

static inline bool status_health_serves(const json_t *health)
{
    return !field_is(health, "state", "no_majority") && !field_is(health, "state", "lost");
}

/* The entry of this node in an answer of /v1/members, or NULL. */
static inline json_t *status_health_member(const json_t *health, int64_t node)
{
    json_t *member;
    size_t i;

    json_array_foreach(json_object_get(health, "members"), i, member)
    {
        if (field_number(member, "node") == node) {
            return member;
        }
    }
    return nullptr;
}

#endif
