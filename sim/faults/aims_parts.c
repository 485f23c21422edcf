// SPDX-License-Identifier: Apache-2.0
/* What many aims are made of. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"

#include <string.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* Many clients on few keys at three replicas, without the faults that only make a run longer. */
void aims_crowd(struct swarm *s, struct prng *p)
{
    s->crash = s->crashes_max = s->tamper = s->tampered_n = s->jump = s->stop = 0;
    s->restart = s->change = s->sleep = s->keeper = s->clone = 0;
    s->flip = s->truncate = s->replay = s->inject = s->misdirect = s->spoof = 0;
    s->tight = s->diverge = s->dynamic = false;
    s->old_keys_n = s->batch_chance = 0;
    s->sync_ns = s->collect_ns = s->key_packets = 0;
    s->groups_n = 0;
    s->nodes_n = s->hosts_n = 3;
    s->value_max = 40;
    s->keys_n = 1;
    s->clients_n = (uint32_t)PICK(p, 4, 6, 8);
    s->get_chance = (uint32_t)PICK(p, 200, 400);
    s->delete_chance = 50;
    s->rmw_chance = (uint32_t)PICK(p, 700, 950);
    for (size_t i = 0; i < KEYS_MAX; i++) {
        s->flavours[i] = (enum history_flavour)PICK(p, HISTORY_REGISTER, HISTORY_COUNTER);
    }
    s->loss = (uint32_t)PICK(p, 0, 20, 100);
    s->partition = (uint32_t)PICK(p, 0, 2, 4);
    s->pause = (uint32_t)PICK(p, 0, 0, 1);
    s->fault_ns = PICK(p, 2 * ms, 5 * ms, 20 * ms);
    s->delay_min_ns = PICK(p, 100 * us, 300 * us);
    s->delay_max_ns = PICK(p, 2, 10) * s->delay_min_ns;
    s->rto_ns = 2 * s->delay_max_ns + PICK(p, 1, 5) * ms;
    s->timeout_ms_min = (uint32_t)PICK(p, 100, 500);
    s->timeout_ms_max = s->timeout_ms_min * 4;
    s->think_ns = PICK(p, 200 * us, 1 * ms, 4 * ms);
    s->hedge_ns = PICK(p, 0, 1 * ms, 20 * ms);
}

void aims_only_registers(struct swarm *s)
{
    memset(s->flavours, 0, sizeof(s->flavours));
}

/* Keys are deleted and collected all the time, and stamps soon begin anew (COL-12). */
void aims_short_lives(struct swarm *s, struct prng *p)
{
    aims_only_registers(s);
    s->collect_ns = 1 * ms;
    s->delete_chance = (uint32_t)PICK(p, 500, 900);
    s->limits.first_stamp = UINT32_MAX - (uint32_t)prng_below(p, 12);
    s->limits.collect_keys = (uint32_t)PICK(p, 1, 2, BATCH_KEYS_MAX);
}
