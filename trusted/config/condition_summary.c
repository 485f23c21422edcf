// SPDX-License-Identifier: Apache-2.0
/* What the CAS and the tools derive from a cluster's condition. */
#include "trusted/config/condition.h"

#include "common/slots.h"

uint32_t condition_all_ready(const struct cluster *c, const struct reach *r)
{
    uint32_t ready = cluster_voters(c);

    for (uint32_t g = 0; g < c->groups_n; g++) {
        ready &= condition_ready(c, g, r) | ~c->groups[g].voters;
    }
    return ready;
}

uint32_t condition_slots_unserved(const struct cluster *c, const struct reach *r)
{
    uint64_t groups = 0;

    for (uint32_t g = 0; g < c->groups_n; g++) {
        groups |= (uint64_t)(condition_ready(c, g, r) == 0) << g;
    }
    return condition_slots_of(c, groups);
}

int condition_copied_percent(uint64_t keys, double keys_per_slot, uint64_t voting, uint64_t joining)
{
    double wanted = keys_per_slot * (double)joining;
    double percent =
        wanted > 0 ? 100 * ((double)keys - keys_per_slot * (double)voting) / wanted : 0;

    return percent < 0 ? 0 : percent > 99 ? 99 : (int)percent;
}

const char *condition_advice(enum condition k)
{
    switch (k) {
    case CONDITION_WHOLE:
        return "every key has all its replicas";
    case CONDITION_DEGRADED:
        return "the cluster serves, but another failure may stop it; leave the running nodes "
               "alone. A node that has exited is normally restarted automatically; if one stays "
               "missing, start its machine or add a new one";
    case CONDITION_NO_MAJORITY:
        return "keys without a majority are not served; check the network and the missing "
               "machines. Do not restart a running node, because its memory holds the data";
    case CONDITION_LOST:
        break;
    }
    return "a majority has lost its memory, and its keys are not served; leave the running nodes "
           "alone. 'avocado member accept-loss' continues with the remaining data, but first read "
           "docs/operate/operations.md";
}
