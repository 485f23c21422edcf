// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/disks.h"

#include "common/check.h"
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_space.h"

enum { UNIT = 32 * JOURNAL_SECTOR };

static const uint64_t ms = UINT64_C(1000000);

void aim_disks(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->durable = s->dynamic = true;
    s->bad_disks = 1;
    s->scattered = prng_chance(p, 1, 2);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->restart = (uint32_t)PICK(p, 0, 2);
    s->keys_n = (uint32_t)PICK(p, 1, 2, 4);
    s->rmw_chance = (uint32_t)PICK(p, 200, 600);
    s->delete_chance = 400;
    s->collect_ns = PICK(p, 0, 50 * ms);
    s->think_ns = PICK(p, 4 * ms, 16 * ms);
    s->fault_ns = PICK(p, 100 * ms, 400 * ms);
}

static uint64_t reserve(void *disk, unsigned file, uint64_t size)
{
    const struct bad_disk *d = disk;

    (void)file;
    return d->file_max == 0 ? size : d->file_max;
}

static const struct power_file *files_of(const struct run *r, uint8_t host)
{
    return replicas_of(r)->disks[host].journal[0].file;
}

static uint64_t longer_file(const struct run *r, uint8_t host)
{
    const struct power_file *f = files_of(r, host);

    return f[0].n > f[1].n ? f[0].n : f[1].n;
}

/* A disk that fills leaves from two and a half to five units, and stays so until it is emptied. */
static void change(struct run *r, struct bad_disks *all)
{
    const bool is_all = prng_chance(&r->faults, 1, 2);

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct bad_disk *d = &all->of[host];

        if (!is_all && prng_chance(&r->faults, 1, 2)) {
            d->file_max = 0;
        } else if (d->file_max == 0) {
            d->file_max = (longer_file(r, host) < UNIT ? 0 : longer_file(r, host)) +
                          PICK(&r->faults, 5, 5, 7, 10) * UNIT / 2;
        }
        d->flush_ns = PICK(&r->faults, 0, 0, 0, 5 * ms, 100 * ms);
        trace_event(&r->trace, r->world.now_ns, "disk", host, d->file_max, d->flush_ns);
    }
    all->change_at_ns = r->world.now_ns + prng_below(&r->faults, 1000 * ms);
}

void disks_watch(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    const struct end *e = &c->ends[process];
    struct bad_disk *d = &c->bad_disks.of[e->host];

    if (!r->swarm.bad_disks) {
        return;
    }
    if (r->healed) {
        d->file_max = d->flush_ns = 0;
        return;
    }
    r->all_here_ns = r->world.now_ns + 3000 * ms; /* until no member counts as full (SPC-4) */
    if (d->file_max != 0 && longer_file(r, e->host) > d->file_max) {
        run_fault(r, VERDICT_WRONG, "the journal of host %u has outgrown its disk", e->host);
    }
    if (r->world.now_ns >= c->bad_disks.change_at_ns) {
        change(r, &c->bad_disks);
    }
    if (d->boot != e->boot) {
        d->boot = e->boot;
        CHECK(replica_space_open(e->replica, &(struct replica_space_config){d, reserve, UNIT}) ==
              OK);
    }
}

void disks_check_outcome(struct run *r, enum client_op op, enum err status)
{
    if (r->swarm.bad_disks && op == CLIENT_DELETE && status == ERR_HOST_MEMORY) {
        run_fault(r, VERDICT_WRONG, "a delete was refused for lack of disk space");
    }
}
