// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_REKEYS_H
#define SIM_FAULTS_REKEYS_H

/* Moves the journals of simulated members to new keys, by the CAS's own ledger (DUR-41). The first
 * key of each disk consists of zeros, and each later one is its number. */

#include "sim/faults/returns.h"

struct end;

struct journal_keys rekeys_for_journal(const struct ledger_keys *keys);
/* Whether the present key opens the journals of all shards of this process. */
bool rekeys_has_one_key(const struct end *e);
/* The keeper hears what a member has reported of its key. */
void rekeys_hear(struct run *r, struct ledger_disk *d, bool has_one_key, uint64_t key_number);
/* Its answer. Some are lost, so the power also fails before a process has its next key. */
void rekeys_hand_out(struct run *r, const struct ledger_disk *d, struct returns_host *h);

#endif
