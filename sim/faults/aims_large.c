// SPDX-License-Identifier: Apache-2.0
/* The aim for large transactions (TXN-21, TXN-22), scaled down to a window of one or two keys. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"

#include <stdcountof.h>

void aim_large(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"txns",     "txns",      "races", "records",
                                         "gateways", "snapshots", "tears", "rights"};

    aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
    s->intent_clients = INTENTS_ALL_CLIENTS;
    s->txn.window = (uint32_t)PICK(p, 1, 1, 2);
    s->txn.heartbeat_ns = PICK(p, 0, 1000000, 50000000);
}
