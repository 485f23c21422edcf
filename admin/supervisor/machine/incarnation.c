// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/incarnation.h"

#include "os/json_field.h"

/* Observations are at least 5 s apart, and the CAS misses a dead replica much sooner than this. */
enum { LIVE_OBSERVATIONS = 8 };

void incarnation_note_predecessor(struct incarnation *i, const json_t *node)
{
    if (!i->has_baseline && field_flag(node, "joined")) {
        i->predecessor = field_number(node, "incarnation");
    }
    i->has_baseline = true;
}

enum incarnation_state incarnation_observe(struct incarnation *i, const json_t *node,
                                           bool is_keyless)
{
    const int64_t listed = field_number(node, "incarnation");

    if (is_keyless) {
        incarnation_note_predecessor(i, node);
    }
    /* A node without a key has a fixed address, so the last process that joined is this one. That
     * also corrects a baseline from a CAS with an outdated state. */
    if (field_flag(node, "joined") && listed > i->predecessor && (i->own == 0 || is_keyless)) {
        i->own = listed;
    }
    i->live_n = field_flag(node, "live") ? i->live_n + 1 : 0;
    if (i->own == 0 && i->live_n >= LIVE_OBSERVATIONS) {
        i->own = listed;
    }
    if (i->own == 0 && is_keyless) {
        /* A replica that joined before the baseline was taken still reports to the CAS. */
        return field_flag(node, "live") ? INCARNATION_CURRENT : INCARNATION_UNKNOWN;
    }
    if (node == NULL || (i->own != 0 && listed > i->own)) {
        return INCARNATION_FORMER;
    }
    return INCARNATION_CURRENT;
}
