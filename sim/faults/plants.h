// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_PLANTS_H
#define SIM_FAULTS_PLANTS_H

/* Bugs that can be switched on, to prove that the simulator finds them. */

#include "common/plant.h"
#include "sim/run.h"

#include <string.h>

/* Those of the simulator's own parts; the machines' are enum abd_plant and enum replica_plant. */
enum sim_plant {
    SIM_PLANT_MEMORYLESS_VOTER = PLANTS_OF_SIM,
    SIM_PLANT_CLONE_VOTES,
    SIM_PLANT_NO_EPOCH_FENCE,
    SIM_PLANT_MESSAGE_EARLY,
    SIM_PLANT_VOTERS_RAISE,
    SIM_PLANT_JOINS_BELOW,
    SIM_PLANT_EVICTS_ANYBODY,
    SIM_PLANT_SHORT_BLOCKS,
    SIM_PLANT_HEIR_GAINS_THREADS,
    SIM_PLANT_ZONES_IGNORED,
    SIM_PLANT_TAKES_REPEATED,
};

struct plant {
    const char *name;
    const char *text;
    uint64_t machines;      /* enum abd_plant, enum replica_plant, enum sim_plant */
    unsigned client;        /* enum core_plant */
    bool protocol, replica; /* levels that it can be seen on */
};

extern const struct plant plants[];
extern const size_t plants_n;

/* NULL: no such plant. */
static inline const struct plant *plant_find(const char *name)
{
    for (size_t i = 0; i < plants_n; i++) {
        if (strcmp(plants[i].name, name) == 0) {
            return &plants[i];
        }
    }
    return NULL;
}

#endif
