// SPDX-License-Identifier: Apache-2.0
/* The commit of a request, which also stores what was waiting for one. */
#include "trusted/cas/cas_internal.h"

/* Entries for the renewals of members that were not logged, as many as fit. */
static void log_renewals(struct cas_turn *t, struct cas_batch *b)
{
    for (uint32_t i = 0; i < t->c->claims_n && b->n < CAS_BATCH_MAX; i++) {
        struct cas_claim *m = &t->c->claim[i];
        char key[2 * EVIDENCE_KEY_HASH_LEN + 1];

        if (m->renewals != 0) {
            (void)hex_encode(m->newest, sizeof(m->newest), key);
            cas_batch_audit(b, t->r->now_s, "renew", "replica",
                            "incarnation %u has key %.*s, its new one number %u since the last "
                            "entry",
                            m->incarnation, CAS_HASH_SHOWN, key, m->renewals);
            m->renewals = 0;
        }
    }
}

bool cas_commit(struct cas_turn *t, struct cas_batch *b)
{
    struct cas_clock *clock = &t->c->clock;
    bool keeps_time = cas_clock_is_due(clock);
    struct explain why = {0};
    enum err err;

    if (keeps_time) {
        cas_clock_put(b, clock);
    }
    cas_issued_put(t, b);
    log_renewals(t, b);
    err = cas_batch_commit(t->c, b, &why);
    if (err == OK && keeps_time) {
        cas_clock_kept(clock);
    }
    if (err == ERR_INDETERMINATE) {
        cas_refuse(t, 503, "OUTCOME_UNKNOWN",
                   "this may have been done, or not: look again once the CAS was started anew: %s",
                   why.text);
    } else if (err != OK) {
        cas_refuse(t, 503, "STORE", "nothing was done: %s", why.text);
    }
    return err == OK;
}
