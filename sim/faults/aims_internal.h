// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_AIMS_INTERNAL_H
#define SIM_FAULTS_AIMS_INTERNAL_H

/* What aims.c and aims_txn.c share. */

#include "sim/faults/aims.h"

void aims_crowd(struct swarm *s, struct prng *p);

void aim_txns(struct swarm *s, struct prng *p, enum level level);
void aim_races(struct swarm *s, struct prng *p, enum level level);
void aim_records(struct swarm *s, struct prng *p, enum level level);
void aim_absence(struct swarm *s, struct prng *p, enum level level);
void aim_duels(struct swarm *s, struct prng *p, enum level level);
void aim_contention(struct swarm *s, struct prng *p, enum level level);

#endif
