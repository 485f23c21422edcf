// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STATUS_HEALTH_H
#define ADMIN_STATUS_HEALTH_H

/* The cluster as its CAS sees it: the answer of /v1/health or /v1/members (CAS-64). */

#include "os/json_field.h"

static inline bool status_health_serves(const json_t *health)
{
    return !field_is(health, "state", "no_majority") && !field_is(health, "state", "lost");
}

#endif
