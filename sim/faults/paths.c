// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/paths.h"

#include "sim/faults/datagrams.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

static const uint64_t MS = UINT64_C(1000000);

void paths_draw(struct swarm *s, struct prng *p)
{
    s->paths.mtu_min = (uint32_t)PICK(p, 548, 1232, 1232);
    s->paths.mtu_max = (uint32_t)PICK(p, 1252, 1472, 9000);
    s->paths.period_ns = PICK(p, 0, 50 * MS, 300 * MS);
    s->paths.bytes_per_s = PICK(p, 0, 2000000, 12500000);
    s->paths.queue_ns = PICK(p, 1 * MS, 4 * MS, 40 * MS);
}

static uint32_t mtu_of(const struct run *r, struct datagrams *s, uint8_t from, uint8_t to)
{
    const struct paths *o = &r->swarm.paths;
    struct prng p;

    if (!r->healed && o->period_ns != 0) {
        s->period = r->world.now_ns / o->period_ns;
    }
    p.state = r->seed * 1000003 + (s->period * DATAGRAMS_ENDS + from) * DATAGRAMS_ENDS + to;
    return o->mtu_min + (uint32_t)prng_below(&p, o->mtu_max - o->mtu_min + 1U);
}

bool paths_carry(struct run *r, struct datagrams *s, uint8_t from, uint8_t to, size_t bytes,
                 uint64_t *ret_ns)
{
    const struct paths *o = &r->swarm.paths;
    uint64_t now_ns = r->world.now_ns;
    uint64_t wait_ns = s->free_ns[from] > now_ns ? s->free_ns[from] - now_ns : 0;

    *ret_ns = 0;
    if (o->mtu_max != 0 && bytes > mtu_of(r, s, from, to)) {
        reach_mark("datagram above the MTU");
        return false;
    }
    if (o->bytes_per_s == 0 || (r->healed && !o->is_lasting) ||
        (o->spares_members && from < FIRST_CLIENT && to < FIRST_CLIENT)) {
        return true;
    }
    if (wait_ns > o->queue_ns) {
        reach_mark("lost message");
        return false;
    }
    *ret_ns = wait_ns + bytes * 1000 * MS / o->bytes_per_s;
    s->free_ns[from] = now_ns + *ret_ns;
    return true;
}
