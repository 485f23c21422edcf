// SPDX-License-Identifier: Apache-2.0
/* The aim for watches. Its runs are short, for only a missed change that is the last one shows. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"

void aim_watches(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"txns", "txns", "txns", "races", "absence", "splits"};

    aim_find(worlds[prng_below(p, sizeof(worlds) / sizeof(worlds[0]))])->draw(s, p, level);
    if (s->txn.clients_n == 0) {
        txn_load_draw(s, p);
    }
    s->txn.jobs_n = 1 + s->txn.jobs_n / (uint32_t)PICK(p, 2, 8, 16);
    s->txn.watch_chance = (uint32_t)PICK(p, 300, 1000);
    s->txn.cut_chance = (uint32_t)PICK(p, 0, 50, 200);
    s->txn.gateway_chance = 0;                             /* A gateway would take the events. */
    s->sync_ns = s->sync_ns != 0 ? s->sync_ns : 200000000; /* WCH-5 */
}
