// SPDX-License-Identifier: Apache-2.0
/* What only clients need of commit_wire.h. No replica links it. */
#include "trusted/wire/commit_wire.h"

size_t commit_item_len(const struct commit_item *m)
{
    return COMMIT_ITEM_HEAD_LEN + (commit_item_has(m, COMMIT_HAS_BASE) ? TAG_WIRE_LEN : 0U) +
           (commit_item_has(m, COMMIT_SETS_TTL) ? 8U : 0U) + (m->sent_date_ms != 0 ? 8U : 0U) +
           (commit_item_has(m, COMMIT_CHECKS_TTL) ? 8U : 0U) + m->key.n + m->value.n;
}
