// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/power.h"

#include "common/check.h"
#include "sim/pick.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_disk.h"

#include <stdlib.h>

static struct power_file *file_of(void *disk, unsigned file)
{
    return &((struct power_disk *)disk)->file[file];
}

static bool read_at(void *disk, unsigned file, uint64_t at, struct mbytes to)
{
    const struct power_file *f = file_of(disk, file);

    if (at + to.n > f->n) {
        return false;
    }
    memcpy(to.p, f->p + at, to.n);
    return true;
}

static void append(void *disk, unsigned file, struct bytes block)
{
    struct power_file *f = file_of(disk, file);

    if (f->n + block.n > f->room) {
        f->room = 2 * (f->n + block.n);
        f->p = realloc(f->p, f->room);
        CHECK(f->p != NULL);
    }
    memcpy(f->p + f->n, block.p, block.n);
    f->n += block.n;
}

static void cut(void *disk, unsigned file, uint64_t size)
{
    struct power_file *f = file_of(disk, file);

    CHECK(size <= f->n);
    f->n = size;
    f->flushed = f->flushed < size ? f->flushed : size;
}

static void flush(void *disk, unsigned file)
{
    file_of(disk, file)->flushed = file_of(disk, file)->n;
}

struct journal_disk power_calls(struct power_disk *d)
{
    return (struct journal_disk){d, read_at, append, cut, flush};
}

void power_attach(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    const struct end *e = &c->ends[process];
    struct power_disk *d = &c->disks[e->host];
    struct replica_disk_config config = {.aead = c->aead,
                                         .journal.disk = power_calls(d),
                                         .is_synchronous = true,
                                         .is_inherited = d->incarnation == e->incarnation,
                                         .room.n = replica_disk_room(r->swarm.value_limit)};
    enum err err;

    if (!r->swarm.durable) {
        return;
    }
    memcpy(config.journal.salt, &e->boot, sizeof(e->boot));
    config.growth_bytes = PICK(&r->faults, 2000, 20000, 1 << 20);
    config.room.p = malloc(config.room.n);
    CHECK(config.room.p != NULL);
    err = replica_disk_open(e->replica, replicas_clock(r, process), &config);
    free(config.room.p);
    if (err != OK) {
        run_fault(r, VERDICT_WRONG, "an honest disk was refused: %s", err_text(err));
    }
    d->incarnation = e->incarnation;
    d->is_loading = false;
}

static struct power_disk *disk_at(struct replicas *c, uint32_t place)
{
    return &c->disks[registrar_host(c->keeper.reg.current.members[place].node)];
}

bool power_return(struct run *r)
{
    struct replicas *c = replicas_of(r);
    struct config_register *reg = &c->keeper.reg;
    uint32_t usable = 0, loading = 0, returned;

    for (uint32_t i = 0; i < reg->current.members_n; i++) {
        if (disk_at(c, i)->incarnation == reg->current.members[i].incarnation) {
            usable |= UINT32_C(1) << i;
            loading |= (uint32_t)disk_at(c, i)->is_loading << i;
        }
    }
    returned = register_return(reg, usable, loading);
    for (uint32_t i = 0; i < reg->current.members_n; i++) {
        if ((returned >> i & 1) != 0) {
            disk_at(c, i)->incarnation = register_latest(reg)->members[i].incarnation;
            disk_at(c, i)->is_loading = true;
        }
    }
    return returned != 0;
}

void power_cut(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    bool spares_one = prng_chance(&r->faults, 1, 3);

    trace_event(&r->trace, r->world.now_ns, "power cut", spares_one, host, 0);
    if (!spares_one && c->runs[host] != NOBODY && prng_chance(&r->faults, 1, 4) &&
        members_may_lose(r, c->ends[c->runs[host]].incarnation)) {
        c->disks[host].incarnation = 0; /* This disk does not survive. */
    }
    for (uint8_t h = 0; h < c->hosts_n; h++) {
        if (c->runs[h] == NOBODY || (spares_one && h == host)) {
            continue;
        }
        replica_disk_mark(c->ends[c->runs[h]].replica, 0); /* a write that is under way */
        process_end(r, c->runs[h], false);
        for (struct power_file *f = c->disks[h].file; f < c->disks[h].file + JOURNAL_FILES; f++) {
            if (prng_chance(&r->faults, 3, 4)) {
                f->n = f->flushed + prng_below(&r->faults, f->n - f->flushed + 1);
            }
        }
    }
}

void power_close(struct run *r)
{
    for (unsigned i = 0; i < NODES_MAX * JOURNAL_FILES; i++) {
        free(replicas_of(r)->disks[i / JOURNAL_FILES].file[i % JOURNAL_FILES].p);
    }
}
