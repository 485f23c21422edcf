// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/power.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "sim/faults/allocations.h"
#include "sim/faults/plants.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_disk_internal.h"

#include <stdlib.h>

enum { SECTOR = 4096 };

/* ---- files ---- */

static struct power_file *file_of(void *disk, unsigned file)
{
    return &((struct power_journal *)disk)->file[file];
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

static void persist(struct power_journal *j)
{
    for (unsigned file = 0; file < JOURNAL_FILES; file++) {
        j->file[file].flushed = greater(j->file[file].flushed, j->flushing[file]);
        j->flushing[file] = 0;
    }
}

static void complete(struct power_journal *j)
{
    persist(j);
    if (j->completed.cuts != j->begun.cuts) {
        j->file[j->cut_file].n = j->file[j->cut_file].flushed = j->cut_size;
    }
    j->completed = j->begun;
    j->complete_at_ns = 0;
}

static void cut(void *disk, unsigned file, uint64_t size)
{
    struct power_journal *j = disk;

    CHECK(size <= j->file[file].n && j->begun.cuts == j->completed.cuts);
    j->cut_file = file;
    j->cut_size = size;
    j->begun.cuts++;
    if (!j->is_asynchronous) {
        complete(j);
    }
}

static void flush(void *disk, unsigned file)
{
    struct power_journal *j = disk;

    j->flushing[file] = j->file[file].n;
    j->begun.flushes++;
    if (!j->is_asynchronous) {
        complete(j);
    }
}

static struct journal_calls completed(void *disk)
{
    return ((struct power_journal *)disk)->completed;
}

struct journal_disk power_calls(struct power_journal *j)
{
    *j = (struct power_journal){.file = {j->file[0], j->file[1]}};
    return (struct journal_disk){j, read_at, append, cut, flush, completed};
}

void power_tear(struct power_file *f, struct prng *p)
{
    size_t sector = f->flushed - f->flushed % SECTOR;

    if (f->n > f->flushed && prng_chance(p, 1, 4)) {
        memset(f->p + sector, 0, f->n - sector < SECTOR ? f->n - sector : SECTOR);
    }
    if (prng_chance(p, 3, 4)) {
        f->n = f->flushed + prng_below(p, f->n - f->flushed + 1);
    }
}

/* ---- a process and its disk ---- */

static void wait_for_interval(struct run *r, uint8_t process)
{
    world_push(&r->world, r->world.now_ns + r->swarm.flush_ns, EVENT_FLUSH, process,
               replicas_of(r)->ends[process].boot, NULL);
}

/* The timers are judged as they were loaded, and again when the downtime has been counted. */
static void start_timers(struct run *r, uint8_t process, bool is_own_disk)
{
    struct replicas *c = replicas_of(r);
    const uint8_t host = c->ends[process].host;
    struct timers loaded;

    if (is_own_disk && !c->dates.of[host].was_wrong) {
        timers_judge(r, process, &c->timers_at_flush[host], &c->timers_at_end[host]);
    }
    timers_read(r, process, &loaded);
    dates_boot(r, process);
    if (is_own_disk && !c->dates.of[host].was_wrong) {
        timers_judge_ends(r, process, &c->timers_at_flush[host], &c->timers_at_end[host]);
    }
    c->timers_at_flush[host] = loaded;
}

bool power_attach(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[process];
    struct power_disk *d = &c->disks[e->host];
    struct replica_disk_config config = {.aead = c->aead,
                                         .is_synchronous = r->swarm.flush_ns == 0,
                                         .counts_downtime = dates_are_used(r),
                                         .room.n = replica_disk_room(r->swarm.value_limit)};
    enum err err = OK, opened;

    if (!r->swarm.durable) {
        return true;
    }
    CHECK(!e->is_clone); /* It would take the journal from its original. */
    returns_join(r, process, &config);
    memcpy(config.journal.salt, &e->boot, sizeof(e->boot));
    config.growth_bytes = PICK(&r->faults, 4, 40, 1024) * SECTOR;
    config.journal.has_short_blocks = r->plants == SIM_PLANT_SHORT_BLOCKS;
    config.room.p = malloc(config.room.n);
    CHECK(config.room.p != NULL);
    for (uint32_t s = 0; s < e->threads; s++) {
        config.journal.disk = power_calls(&d->journal[s]);
        config.journal.shard = s;
        allocations_pause(false); /* A process also starts if it has no memory for this. */
        returns_load_cache(r, process, &config);
        allocations_pause(true);
        opened = replica_disk_open(shards_at(e, s), replicas_clock(r, process), &config);
        err = err == OK ? opened : err;
        d->journal[s].is_asynchronous = true;
    }
    free(config.room.p);
    if (!returns_loaded(r, process, err)) {
        return false;
    }
    start_timers(r, process, config.is_inherited && !c->keeper.returns.host[e->host].is_bad);
    e->flushed_at_ns = r->world.now_ns;
    if (r->swarm.flush_ns != 0) {
        wait_for_interval(r, process);
    }
    return true;
}

void power_detach(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    struct power_gaps *g = &c->gaps;

    if (r->swarm.durable) {
        timers_read(r, process, &c->timers_at_end[c->ends[process].host]);
    }
    if (r->swarm.flush_ns != 0) {
        g->gap = grow(g->gap, g->n, &g->cap, sizeof(*g->gap));
        g->gap[g->n++] = (struct power_gap){c->ends[process].flushed_at_ns, r->world.now_ns};
    }
}

/* In half of the runs a flush takes about as long as a message, and sometimes much longer. */
static uint64_t draw_flush_ns(struct run *r, uint8_t host)
{
    if (r->swarm.bad_disks != 0 || replicas_of(r)->bad_disks.of[host].flush_ns != 0) {
        return replicas_of(r)->bad_disks.of[host].flush_ns;
    }
    if (!r->healed && r->swarm.flush_takes_ns != 0) {
        return prng_below(&r->faults, r->swarm.flush_takes_ns);
    }
    if (r->healed || r->seed / 2 % 2 == 0) {
        return 0;
    }
    if (r->swarm.workers_n != 0) { /* One journal of a node may fall far behind the others. */
        return PICK(&r->faults, 0, 0, 0, 0, 1, 30) * UINT64_C(1000000);
    }
    return PICK(&r->faults, 0, 0, 1, 1, 1, 4, 4, 20) * lesser(r->swarm.delay_max_ns, 1000000);
}

void power_poll(struct run *r, uint8_t process)
{
    const struct end *e = &replicas_of(r)->ends[process];

    for (uint32_t s = 0; r->swarm.durable && s < e->threads; s++) {
        struct power_journal *j = &replicas_of(r)->disks[e->host].journal[s];

        for (;;) {
            const bool has_hint = shards_at(e, s)->disk->hints[0].len != 0;

            replica_disk_poll(shards_at(e, s), replicas_clock(r, process));
            if (j->begun.flushes == j->completed.flushes) {
                break;
            }
            if (j->complete_at_ns == 0) {
                j->complete_at_ns = r->world.now_ns + draw_flush_ns(r, e->host);
                j->complete_at_ns += has_hint ? ambush_draw_flush_ns(r) : 0;
            }
            if (j->complete_at_ns > r->world.now_ns) {
                break;
            }
            spans_check_flush(r, process, s, &j->spans);
            complete(j);
        }
    }
    if (r->swarm.durable) {
        spans_check_return(r, process);
    }
}

uint64_t power_deadline(const struct run *r, uint8_t process)
{
    const struct replicas *c = replicas_of(r);
    uint64_t at_ns = UINT64_MAX;

    for (uint32_t s = 0; r->swarm.durable && s < c->ends[process].threads; s++) {
        const struct power_journal *j = &c->disks[c->ends[process].host].journal[s];

        at_ns = j->complete_at_ns == 0 ? at_ns : lesser(at_ns, j->complete_at_ns);
    }
    return at_ns;
}

bool power_delays_report(struct run *r, uint8_t process)
{
    return r->swarm.flush_takes_ns != 0 && power_deadline(r, process) != UINT64_MAX &&
           prng_chance(&r->faults, 7, 8);
}

static bool has_news(const struct run *r, const struct replica *shard)
{
    return replica_disk_has_news(shard) || shard->disk->flush.next->is_wanted ||
           r->swarm.ttl_ms_max != 0;
}

void power_flush(struct run *r, uint8_t process)
{
    struct end *e = &replicas_of(r)->ends[process];

    if (!r->swarm.durable) {
        return;
    }
    timers_read(r, process, &replicas_of(r)->timers_at_flush[e->host]);
    for (uint32_t s = 0; s < e->threads; s++) {
        struct power_journal *j = &replicas_of(r)->disks[e->host].journal[s];
        const bool was_idle = j->begun.flushes == j->completed.flushes;

        if (has_news(r, shards_at(e, s))) {
            replica_disk_flush(shards_at(e, s));
        }
        spans_check_flush(r, process, s, &j->spans);
        persist(j);
        if (was_idle) {
            complete(j);
        }
    }
    e->flushed_at_ns = r->world.now_ns;
}

void power_on_interval(struct run *r, struct event *e)
{
    const struct replicas *c = replicas_of(r);
    uint8_t process = (uint8_t)e->a;

    if (!r->healed && c->ends[process].boot == e->b && replicas_awake(r, process, e)) {
        power_flush(r, process);
        wait_for_interval(r, process);
    }
}

bool power_may_undo(const struct run *r, uint64_t call_ns, uint64_t ret_ns)
{
    const struct power_gaps *g = r->swarm.flush_ns == 0 ? NULL : &replicas_of(r)->gaps;

    for (size_t i = 0; g != NULL && i < g->n; i++) {
        if (call_ns <= g->gap[i].to_ns && ret_ns >= g->gap[i].from_ns) {
            return true;
        }
    }
    return false;
}

/* ---- cuts ---- */

void power_cut(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    bool spares_one = prng_chance(&r->faults, 1, 3);

    if (returns_prepare_cut(r, host)) {
        return;
    }
    trace_event(&r->trace, r->world.now_ns, "power cut", spares_one, host, 0);
    reach_mark("power cut");
    returns_before_cut(r, host, spares_one);
    for (uint8_t h = 0; h < c->hosts_n; h++) {
        if (c->runs[h] == NOBODY || (spares_one && h == host)) {
            continue;
        }
        for (uint32_t s = 0; s < c->ends[c->runs[h]].threads; s++) {
            struct replica *shard = shards_at(&c->ends[c->runs[h]], s);

            replica_disk_flush(shard); /* a write under way */
            for (unsigned f = 0; f < JOURNAL_FILES; f++) {
                struct power_file *file = &c->disks[h].journal[s].file[f];

                if (r->swarm.flush_takes_ns != 0) {
                    file->n =
                        file->flushed; /* One disk that keeps more would hide an early answer. */
                }
                power_tear(file, &r->faults);
            }
        }
        process_end(r, c->runs[h], false);
    }
    returns_after_cut(r);
}

void power_close(struct run *r)
{
    struct replicas *c = replicas_of(r);

    for (struct power_disk *d = c->disks; d < c->disks + NODES_MAX; d++) {
        for (unsigned i = 0; i < POWER_SHARDS * JOURNAL_FILES; i++) {
            free(d->journal[i / JOURNAL_FILES].file[i % JOURNAL_FILES].p);
        }
    }
    free(c->gaps.gap);
}
