// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/disks.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_space.h"
#include "trusted/store/store_holds.h"

enum { UNIT = 32 * JOURNAL_SECTOR };

static const uint64_t ms = UINT64_C(1000000);

void aim_disks(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->durable = s->dynamic = true;
    s->bad_disks = DISKS_ANY;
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
    return d->file_max == 0 ? size - d->shortfall : d->file_max;
}

static uint64_t longest_file(const struct run *r, uint8_t host)
{
    uint64_t longest = 0;

    for (unsigned s = 0; s < POWER_SHARDS; s++) {
        const struct power_file *f = replicas_of(r)->disks[host].journal[s].file;

        longest = greater(longest, greater(f[0].n, f[1].n));
    }
    return longest;
}

/* A disk that fills leaves from two and a half to five units, and stays so until it is emptied. */
static void change_any(struct run *r, struct bad_disks *all)
{
    const bool is_all = prng_chance(&r->faults, 1, 2);

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct bad_disk *d = &all->of[host];

        if (!is_all && prng_chance(&r->faults, 1, 2)) {
            d->file_max = 0;
        } else if (d->file_max == 0) {
            d->file_max = (longest_file(r, host) < UNIT ? 0 : longest_file(r, host)) +
                          PICK(&r->faults, 5, 5, 7, 10) * UNIT / 2;
        }
        d->flush_ns = PICK(&r->faults, 0, 0, 0, 5 * ms, 100 * ms);
        trace_event(&r->trace, r->world.now_ns, "disk", host, d->file_max, d->flush_ns);
        if (d->file_max != 0) {
            reach_mark("full disk");
        }
    }
    all->change_at_ns = r->world.now_ns + prng_below(&r->faults, 1000 * ms);
}

/* ---- one bad disk ---- */

static void enter(struct run *r, struct bad_disks *all, enum disk_phase phase, uint64_t for_ns)
{
    all->phase = phase;
    all->phase_began_ns = r->world.now_ns;
    all->change_at_ns = r->world.now_ns + for_ns;
    trace_event(&r->trace, r->world.now_ns, "disk phase", phase, all->bad_host,
                all->of[all->bad_host].flush_ns);
}

static void set_all_flushes(struct bad_disks *all, uint64_t flush_ns)
{
    for (unsigned host = 0; host < NODES_MAX; host++) {
        all->of[host].flush_ns = flush_ns;
    }
}

static uint8_t draw_voter(struct run *r)
{
    uint8_t host = (uint8_t)prng_below(&r->faults, r->swarm.hosts_n);

    for (uint8_t i = 0; i < r->swarm.hosts_n && !members_serve(r, host, 0); i++) {
        host = (uint8_t)((host + 1) % r->swarm.hosts_n);
    }
    return host;
}

/* The next disk becomes slow only after the last slow flush has ended. */
static void move_stall(struct run *r, struct bad_disks *all)
{
    const uint64_t last_flush_ns = all->of[all->bad_host].flush_ns;

    set_all_flushes(all, PICK(&r->faults, 0, 1 * ms, 2 * ms));
    if (all->phase == DISK_PHASE_BAD) {
        enter(r, all, DISK_PHASE_HEALTHY, last_flush_ns + PICK(&r->faults, 500, 1500) * ms);
        return;
    }
    all->bad_host = draw_voter(r);
    all->of[all->bad_host].flush_ns = PICK(&r->faults, 100, 400, 400, 400, 3000) * ms;
    reach_mark("stalled disk");
    enter(r, all, DISK_PHASE_BAD, PICK(&r->faults, 500, 2000) * ms);
}

/* In these runs the host's memory is full instead. Such a coordinator refuses writes (ABD-10), so
 * only the changes of members are judged. */
static bool is_about_memory(const struct run *r)
{
    return r->swarm.bad_disks == DISKS_ONE_FULL && r->seed % 5 == 0;
}

/* The margin is half a unit, with which a shard stores only deletions, or two units (SPC-5). */
static void fill_one(struct run *r, struct bad_disks *all)
{
    set_all_flushes(all, PICK(&r->faults, 0, 1 * ms, 2 * ms));
    all->bad_host = draw_voter(r);
    if (!is_about_memory(r)) {
        all->of[all->bad_host].shortfall = PICK(&r->faults, 7, 7, 7, 4) * UNIT / 2;
        reach_mark("full disk");
    }
    enter(r, all, DISK_PHASE_BAD, PICK(&r->faults, 100, 1500) * ms);
}

static bool replace_full_node(struct run *r, const struct bad_disks *all)
{
    struct explain why;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        const struct register_wish wish = registrar_wish(host);

        if (register_wish_replace(&replicas_of(r)->keeper.reg, registrar_node(all->bad_host), &wish,
                                  &why) == OK) {
            registrar_progress(r);
            return true;
        }
    }
    return false;
}

/* This waits until `process` holds keys, because random times would miss most stages. */
static void lose_member(struct run *r, struct bad_disks *all, uint8_t process)
{
    const struct replicas *c = replicas_of(r);
    const struct store *store = r->ops->store(r, c->ends[process].host, 0);
    const uint8_t victim = c->runs[draw_voter(r)];

    if (store == NULL || !store_has_holds(store) || victim == process ||
        !members_has_room_for_ghost(c, victim)) {
        return;
    }
    if (prng_chance(&r->faults, 1, 6) && replace_full_node(r, all)) {
        enter(r, all, DISK_PHASE_REPLACING, 0);
        return;
    }
    if (c->ends[victim].host != all->bad_host) {
        all->excused_until_ns = UINT64_MAX;
    }
    members_end(r, victim, prng_chance(&r->faults, 1, 2));
    enter(r, all, DISK_PHASE_RECOVERING, 0);
}

bool disks_take_restart(struct run *r)
{
    struct replicas *c = replicas_of(r);
    struct bad_disks *all = &c->bad_disks;

    if (r->swarm.bad_disks != DISKS_ONE_FULL) {
        return false;
    }
    if (all->phase == DISK_PHASE_BAD && members_want(r) == NULL &&
        members_has_room_for_ghost(c, c->runs[all->bad_host])) {
        all->excused_until_ns = UINT64_MAX;
        enter(r, all, DISK_PHASE_RECOVERING, 0);
        power_cut(r, all->bad_host);
    }
    return true;
}

static unsigned healthy_voters(struct run *r, const struct bad_disks *all)
{
    unsigned n = 0;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        n += host != all->bad_host && members_serve(r, host, 0);
    }
    return n;
}

static void await_members(struct run *r, struct bad_disks *all)
{
    const bool is_full_one_voter = members_serve(r, all->bad_host, 0);

    if (healthy_voters(r, all) < 2 || (all->phase == DISK_PHASE_REPLACING && is_full_one_voter)) {
        if (r->world.now_ns > all->phase_began_ns + 30000 * ms) {
            run_fault(r, VERDICT_NOT_LIVE, "no member is replaced while host %u is full",
                      all->bad_host);
        }
        all->change_at_ns = r->world.now_ns + 20 * ms;
        return;
    }
    if (all->excused_until_ns == UINT64_MAX) { /* Clients have yet to learn of the new member. */
        all->excused_until_ns = r->world.now_ns + 1000 * ms;
    }
    if (is_full_one_voter) {
        enter(r, all, DISK_PHASE_BAD, 2500 * ms);
    } else {
        all->of[all->bad_host].shortfall = 0;
        enter(r, all, DISK_PHASE_HEALTHY, 2000 * ms);
    }
}

static bool awaits_members(const struct bad_disks *all)
{
    return all->phase == DISK_PHASE_RECOVERING || all->phase == DISK_PHASE_REPLACING;
}

static bool is_tombstone(void *unused, const struct store_write *w)
{
    (void)unused;
    return w->form == VALUE_TOMBSTONE;
}

/* The limit refuses new commits, and the guard those that would go to spare memory (STORE-29). */
static void limit_memory(const struct run *r, const struct bad_disks *all, const struct end *e)
{
    const bool is_full = e->host == all->bad_host && all->phase != DISK_PHASE_HEALTHY &&
                         (!r->healed || awaits_members(all));

    for (uint32_t s = 0; s < e->threads; s++) {
        struct store *store = replica_store(shards_at(e, s));

        store_limit(store, is_full ? 0 : r->swarm.arena_bytes / e->threads);
        store_guard(store, is_full ? is_tombstone : NULL, NULL);
    }
}

/* SPC-8: once they know of the full disk, the two healthy nodes stage commits with each other. */
static void check_partners(struct run *r, struct bad_disks *all, const struct end *e)
{
    struct replica_report report;

    replica_report(e->replica, &report);
    if (all->phase == DISK_PHASE_BAD && r->world.now_ns > all->phase_began_ns + 1000 * ms &&
        e->host != all->bad_host && report.abd.declined_space > all->of[e->host].declined) {
        run_fault(r, VERDICT_NOT_LIVE, "host %u has chosen a partner with a full disk", e->host);
    }
    all->of[e->host].declined = report.abd.declined_space;
}

/* ---- every run with bad disks ---- */

static void change(struct run *r, struct bad_disks *all, uint8_t process)
{
    switch ((enum disk_faults)r->swarm.bad_disks) {
    case DISKS_PERFECT:
        break;
    case DISKS_ANY:
        change_any(r, all);
        break;
    case DISKS_RENTED:
        set_all_flushes(all, 10 * ms);
        break;
    case DISKS_ONE_SLOW:
        move_stall(r, all);
        break;
    case DISKS_ONE_FULL:
        if (awaits_members(all)) {
            await_members(r, all);
        } else if (members_want(r) != NULL) {
            all->change_at_ns = r->world.now_ns + 1000 * ms;
        } else if (all->phase == DISK_PHASE_HEALTHY) {
            fill_one(r, all);
        } else {
            lose_member(r, all, process);
        }
        break;
    }
}

void disks_watch(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    const struct end *e = &c->ends[process];
    struct bad_disk *d = &c->bad_disks.of[e->host];

    if (!r->swarm.bad_disks) {
        return;
    }
    if (is_about_memory(r)) {
        limit_memory(r, &c->bad_disks, e);
    }
    if (r->healed && !awaits_members(&c->bad_disks)) {
        d->shortfall = d->file_max = d->flush_ns = 0;
        return;
    }
    r->all_here_ns = r->world.now_ns + 3000 * ms; /* until no member counts as full (SPC-4) */
    if (d->file_max != 0 && longest_file(r, e->host) > d->file_max) {
        run_fault(r, VERDICT_WRONG, "the journal of host %u has outgrown its disk", e->host);
    }
    if (r->world.now_ns >= c->bad_disks.change_at_ns) {
        change(r, &c->bad_disks, process);
    }
    if (r->swarm.bad_disks == DISKS_ONE_FULL && !is_about_memory(r)) {
        check_partners(r, &c->bad_disks, e);
    }
    for (uint32_t s = 0; d->boot != e->boot && s < e->threads; s++) {
        CHECK(replica_space_open(shards_at(e, s),
                                 &(struct replica_space_config){d, reserve, UNIT, NULL}) == OK);
    }
    d->boot = e->boot;
}

bool disks_stop_copy(const struct run *r, uint32_t incarnation)
{
    const uint8_t process = process_find(replicas_of(r), incarnation);
    struct replica_report report;

    if (r->swarm.bad_disks == DISKS_PERFECT || process == NOBODY) {
        return false;
    }
    shards_report(r, &replicas_of(r)->ends[process], &report);
    return report.copy_err == ERR_HOST_MEMORY;
}

bool disks_excuse_failure(const struct run *r, uint64_t began_ns)
{
    return is_about_memory(r) || began_ns < replicas_of(r)->bad_disks.excused_until_ns;
}

void disks_check_outcome(struct run *r, size_t op, enum err status)
{
    const struct history_op *o;

    if (r->swarm.bad_disks == DISKS_PERFECT || is_about_memory(r)) {
        return;
    }
    o = &r->history.ops[op];
    if (o->op == CLIENT_DELETE && status == ERR_HOST_MEMORY) {
        run_fault(r, VERDICT_WRONG, "a delete was refused for lack of disk space");
    }
    if (r->swarm.bad_disks != DISKS_ANY && !disks_excuse_failure(r, o->call_at_ns) &&
        status != OK && status != ERR_NOT_FOUND && status != ERR_MISMATCH) {
        run_fault(r, VERDICT_NOT_LIVE, "operation #%zu ended %s while two nodes were healthy",
                  op + 1, err_name(status));
    }
    if (r->swarm.bad_disks == DISKS_ONE_SLOW && r->world.now_ns > o->call_at_ns + 550 * ms) {
        run_fault(r, VERDICT_NOT_LIVE, "operation #%zu has waited for a slow disk", op + 1);
    }
}
