// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_COUNT_WIRE_H
#define TRUSTED_WIRE_COUNT_WIRE_H

/*
 * What one replica answers to the step COUNT of view_wire.h: its counters for
 * the keys that begin with a prefix. docs/internals/protocol/scan.md, SCAN-11.
 *
 *   answer  outcome u8 (enum err), and behind OK: witness (look_wire.h) | walks u32 | complete u8 |
 *           for each database whose counters are not all zero: database u8 | COUNT_FIELDS times u64
 */

#include "trusted/wire/key_space.h"
#include "trusted/wire/look_wire.h"

enum count_field {
    COUNT_KEYS,      /* that hold a value or an intent */
    COUNT_EXPIRING,  /* of these, with a time to live */
    COUNT_DEADLINES, /* with hash fields that expire (HFE-4) */
    COUNT_INTENTS,
    COUNT_DIGEST,  /* Replicas with the same keys in the first three counters have the same. */
    COUNT_CHANGES, /* writes that have changed a counter, except those that settle an intent */
    COUNT_FIELDS,
};

struct count_answer {
    uint32_t walks;   /* steps that the walk over the existing keys has taken */
    bool is_complete; /* Until that walk has ended, the counters cover only some keys. */
    uint64_t of[KEY_SPACE_DATABASES][COUNT_FIELDS];
};

enum {
    COUNT_PREFIX_MAX = 255,
    COUNT_ANSWER_MAX = 1 + LOOK_WITNESS_MAX + 4 + 1 + KEY_SPACE_DATABASES * (1 + 8 * COUNT_FIELDS),
};

/* Both begin behind the witness. */
void count_answer_encode(const struct count_answer *m, struct writer *w);
enum err count_answer_decode(struct bytes from, struct count_answer *ret);

#endif
