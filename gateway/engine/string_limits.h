// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_STRING_LIMITS_H
#define GATEWAY_ENGINE_STRING_LIMITS_H

/* How long a string may be, and when one is too long for a single request of the store. */

#include "gateway/engine/call.h"
#include "gateway/objects/string_layout.h"
#include "gateway/objects/types.h"

/* Replies that a value is longer than `limit`, which is value_max or LARGE_VALUE_MAX. */
void string_refuse_length(struct call *c, size_t limit);
/* Whether the store has refused a direct request only because it finds or makes a large string. */
bool string_needs_batch(const struct call *c, const struct avo_result *result);
/* Runs such a call again, in a batch. It must have had no effect. */
void string_retry_in_batch(struct call *c);

#endif
