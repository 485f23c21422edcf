// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_RIGHTS_H
#define SIM_TXN_TXN_RIGHTS_H

/*
 * Clients of txn_load.h whose certificates have rules (TXN-15), and the checks on intents that they
 * cannot remove by force: one of them cheats (TXN-19), and none may come late (TXN-20).
 */

#include "sim/txn/txn_job.h"
#include "trusted/access/access.h"
#include "trusted/wire/txn_wire.h"

/* Clients by their place. The first two may do everything. */
enum { TXN_READER = 2, TXN_TENANT, TXN_CHEAT };

struct txn_attempt {
    uint64_t ticket, until_ns; /* No step of it has a later deadline. */
    uint32_t seen;             /* keys at which its intent has stood, as bits */
};

struct txn_rights {
    struct txn_notice targets[SERIAL_SEARCH_KEYS]; /* of the cheat */
    struct txn_attempt *attempts;
    size_t attempts_n, attempts_cap;
};

/* The rules of the client at this place among those of the load. */
struct access txn_rights_of(uint32_t place);

/* The cheat tries to undo an intent at this key without the outcome that its record has. */
void txn_cheat(struct run *r, struct txn_rights *t, const struct txn_client *cheat, uint32_t key,
               uint64_t way);
/* Returns false if the completion is not one of the cheat's. */
bool txn_cheat_takes(struct run *r, const struct txn_rights *t, const struct txn_client *client,
                     const struct core_completion *done);

/* The worker may have submitted steps. */
void txn_watch_worker(struct run *r, struct txn_rights *t, const struct worker *w);
/* Fails the run if an intent has appeared after the end of its step. */
void txn_watch_stores(struct run *r, struct txn_rights *t);

#endif
