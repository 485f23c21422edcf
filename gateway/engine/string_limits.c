// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/string_limits.h"

void string_refuse_length(struct call *c, size_t limit)
{
    buffer_clear(&c->reply.buffer);
    if (limit == LARGE_VALUE_MAX) {
        reply_error(&c->reply,
                    "ERR string exceeds maximum allowed size (proto-max-bulk-len, which is fixed "
                    "at %d MiB whatever value_max is); nothing was done. Split the value",
                    LARGE_VALUE_MAX >> 20);
    } else {
        reply_error(&c->reply,
                    "ERR string exceeds maximum allowed size (value_max, %zu bytes); nothing was "
                    "done. Raise value_max in the cluster's configuration",
                    limit);
    }
}

bool string_needs_batch(const struct call *c, const struct avo_result *result)
{
    /* The answer to a get that was sent together with others names no kind. */
    return c->state == CALL_DIRECT &&
           !planted(c->session->engine->plants, GATEWAY_PLANT_LARGE_STAYS_DIRECT) &&
           (result->status == AVO_TOO_BIG ||
            (result->status == AVO_WRONG_KIND && kind_is_string(result->kind)));
}

void string_retry_in_batch(struct call *c)
{
    c->is_direct = false;
    pipeline_put_back(c);
}
