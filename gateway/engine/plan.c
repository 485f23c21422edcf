// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/plan.h"

enum {
    CONFLICTS_BEFORE_PRIORITY = 3,
    /* Only a transaction that has had an attempt can be restarted with its priority. */
    CONFLICTS_BEFORE_TRANSACTION = CONFLICTS_BEFORE_PRIORITY - 1,
    /* Priority does nothing against plain writes, so in the end every batch fences its keys. */
    CONFLICTS_BEFORE_FENCE = CONFLICTS_BEFORE_PRIORITY + 3,
    /* Nor does it keep new keys out of a range. */
    CONFLICTS_BEFORE_FENCING_SCANS = 2,
};

static bool is_expected_to_read_only(const struct plan_input *in)
{
    if (in->history.footprint == FOOTPRINT_UNKNOWN) {
        return !in->writes;
    }
    return in->history.footprint == FOOTPRINT_READS;
}

struct plan plan_choose(const struct plan_input *in)
{
    const struct plan_history *h = &in->history;
    /* Another optimistic attempt would take as long, and probably meet another conflict. */
    const bool is_starving = h->is_long && h->conflicts > 0;
    const bool writes_conditionally = in->writes && in->reads_first_key;
    struct plan p = {.reads = READS_QUORUM, .holds = HOLDS_NOTHING};

    if (in->is_unlocked) {
        p.reads = in->keys_n > 1 ? READS_ATOMIC : READS_QUORUM;
        return p;
    }
    /* SPC-3: a full store would refuse intents again, however many conflicts there were. Its
     * nearest replica may also have missed writes for good. */
    if (h->lacks_room && in->keys_n == 1 && !h->needs_transaction &&
        h->footprint != FOOTPRINT_STAGED) {
        p.is_transaction = writes_conditionally;
        return p;
    }
    p.guards_verdict = in->has_late_leftover && !h->lacks_room;
    if (p.guards_verdict || h->footprint == FOOTPRINT_STAGED ||
        h->conflicts >= CONFLICTS_BEFORE_FENCE ||
        (in->has_scanned && (is_starving || h->conflicts >= CONFLICTS_BEFORE_FENCING_SCANS)) ||
        (is_starving && !is_expected_to_read_only(in))) {
        p.holds = HOLDS_WITH_HEARTBEATS;
    } else if (h->conflicts >= CONFLICTS_BEFORE_PRIORITY &&
               in->previous_holds != HOLDS_WITH_HEARTBEATS) {
        /* A long transaction is not restarted for a snapshot, because it would hold again. */
        p.holds = HOLDS_BY_PRIORITY;
    }

    /* A snapshot delays no writer, and also survives plain writes, which ignore holds. A near read
     * saves a reader nothing, unless one staged commit confirms its keys together (STG-11). */
    if (is_starving && p.holds != HOLDS_WITH_HEARTBEATS) {
        p.reads = READS_SNAPSHOT;
    } else if (p.holds == HOLDS_NOTHING && !in->watches_absent_key && !h->avoids_near_reads &&
               (in->writes || in->has_watch ||
                (in->stages_commits && in->keys_n > 1 && !in->has_scanned))) {
        p.reads = READS_NEAR;
    }

    /* A plain put cannot conflict, so it follows if the commit of a blind write has. */
    p.is_transaction = in->keys_n > 1 || writes_conditionally || h->needs_transaction ||
                       in->is_in_chain || !plan_is_optimistic(&p) ||
                       h->conflicts >= CONFLICTS_BEFORE_TRANSACTION ||
                       (in->stages_put && h->conflicts == 0);
    p.gives_way = in->can_forward && in->writes && h->conflicts == 0;
    return p;
}
