// SPDX-License-Identifier: Apache-2.0
/* What only the simulator and tests call. No daemon links it. */
#include "trusted/store/store_core.h"

struct store_work store_work(const struct store *s)
{
    return (struct store_work){s->core->searches, s->sealer->chunks_opened,
                               s->sealer->heads_opened};
}

#ifdef AVOCADO_PLANTS
static bool evict_nothing(void *owner, void *block, size_t n)
{
    (void)owner, (void)block, (void)n;
    return false;
}

void store_plant(struct store *s, unsigned plants)
{
    s->plants = s->arena->plants = plants;
    if (planted(plants, STORE_PLANT_NO_EVICTION)) {
        heap_set_owner(s->heap, evict_nothing, NULL);
    }
}
#endif
