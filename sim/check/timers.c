// SPDX-License-Identifier: Apache-2.0
#include "sim/check/timers.h"

#include "sim/batches.h"
#include "sim/replicas.h"

#include <inttypes.h>

enum { ROUNDING_MS = 5 };

void timers_read(struct run *r, uint8_t process, struct timers *ret)
{
    *ret = (struct timers){0};
    for (uint32_t i = 0; r->swarm.ttl_ms_max != 0 && i < r->swarm.keys_n; i++) {
        const struct sim_key name = sim_key(i);
        const struct bytes key = {name.b, SIM_KEY_LEN};
        uint32_t group = run_key_group(r, i);
        struct replica *shard = shards_of_group(r, &replicas_of(r)->ends[process], group);
        struct store *store = replica_group_store(shard, group);
        struct value_head head;
        struct tag tag;

        if (store != NULL && store_head(store, key, &tag, &head) == OK && head.ttl_ms != 0) {
            ret->lease[i] = value_lease(tag, &head);
            ret->left_ms[i] = replica_disk_time_left(shard, replicas_clock(r, process), group, key,
                                                     ret->lease[i]);
        }
    }
}

void timers_judge(struct run *r, uint8_t process, const struct timers *at_flush,
                  const struct timers *at_end)
{
    struct timers now;

    timers_read(r, process, &now);
    for (uint32_t i = 0; i < KEYS_MAX; i++) {
        if (tag_is_zero(now.lease[i])) {
            continue;
        }
        if (tag_compare(now.lease[i], at_end->lease[i]) == 0 &&
            now.left_ms[i] < at_end->left_ms[i]) {
            run_fault(r, VERDICT_WRONG, "key %u has returned with %" PRIu64 " ms too little", i,
                      at_end->left_ms[i] - now.left_ms[i]);
        }
        if (tag_compare(now.lease[i], at_flush->lease[i]) == 0 &&
            now.left_ms[i] > at_flush->left_ms[i] + ROUNDING_MS) {
            run_fault(r, VERDICT_WRONG, "key %u has returned with %" PRIu64 " ms too much", i,
                      now.left_ms[i] - at_flush->left_ms[i]);
        }
    }
}
