// SPDX-License-Identifier: Apache-2.0
#include "sim/check/timers.h"

#include "sim/batches.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_internal.h"

#include <inttypes.h>

enum { ROUNDING_MS = 5, DATE_ROUNDING_MS = 12 };

void timers_read(struct run *r, uint8_t process, struct timers *ret)
{
    const struct end *e = &replicas_of(r)->ends[process];
    const struct replica *first = e->replica;

    *ret = (struct timers){0};
    if (first->clocks.has_origin) {
        ret->date_ms = replicas_clock(r, process) / 1000000 + (uint64_t)first->clocks.now.date_ms;
    }
    for (uint32_t i = 0; r->swarm.ttl_ms_max != 0 && i < r->swarm.keys_n; i++) {
        const struct sim_key name = sim_key(i);
        const struct bytes key = {name.b, SIM_KEY_LEN};
        struct replica *shard = shards_of_group(r, e, run_key_group(r, i));
        const uint32_t group = shards_local_group(r, e, run_key_group(r, i));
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

/* By how much timer `i` ends later than it did. 0 if the two cannot be compared. */
static int64_t end_moved_ms(const struct timers *now, const struct timers *then, uint32_t i)
{
    const uint64_t end_ms = greater(then->date_ms + then->left_ms[i], now->date_ms);

    if (then->date_ms == 0 || tag_is_zero(now->lease[i]) ||
        tag_compare(now->lease[i], then->lease[i]) != 0) {
        return 0;
    }
    return (int64_t)(now->date_ms + now->left_ms[i] - end_ms);
}

void timers_judge_ends(struct run *r, uint8_t process, const struct timers *latest,
                       const struct timers *soonest)
{
    struct timers now;

    timers_read(r, process, &now);
    for (uint32_t i = 0; now.date_ms != 0 && i < KEYS_MAX; i++) {
        const int64_t late_ms = end_moved_ms(&now, latest, i);
        const int64_t early_ms = -end_moved_ms(&now, soonest, i);

        if (late_ms > DATE_ROUNDING_MS) {
            run_fault(r, VERDICT_WRONG, "key %u now ends %" PRId64 " ms later", i, late_ms);
        }
        if (early_ms > ROUNDING_MS) {
            run_fault(r, VERDICT_WRONG, "key %u now ends %" PRId64 " ms sooner", i, early_ms);
        }
    }
}
