// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/ambush.h"

#include "sim/faults/faults.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "sim/txn/txn_job.h"
#include "trusted/store/store_holds.h"

static const uint64_t ms = UINT64_C(1000000);

/* Which links a phase cuts. If the stager is the commit's partner, the other one is its home. */
enum cut {
    MUTE_OTHER = 1,
    MUTE_STAGER = 2,
    DEAFEN_STAGER = 4,
    PART_FROM_THIRD = 8, /* the stager */
    PART_FROM_OTHER = 16,
    DEAFEN_OTHER = 32,
    AT_RANDOM = 64,
};

static bool joins(uint8_t from, uint8_t to, uint8_t a, uint8_t b)
{
    return (from == a && to == b) || (from == b && to == a);
}

static void cut_links(struct run *r, uint64_t cuts)
{
    const struct ambush *a = &replicas_of(r)->ambush;

    for (uint8_t from = 0; from < r->swarm.hosts_n; from++) {
        for (uint8_t to = 0; to < r->swarm.hosts_n; to++) {
            const unsigned kinds =
                (from == a->other ? MUTE_OTHER : 0U) | (from == a->stager ? MUTE_STAGER : 0U) |
                (to == a->stager ? DEAFEN_STAGER : 0U) | (to == a->other ? DEAFEN_OTHER : 0U) |
                (joins(from, to, a->stager, a->third) ? PART_FROM_THIRD : 0U) |
                (joins(from, to, a->stager, a->other) ? PART_FROM_OTHER : 0U) |
                (prng_chance(&r->faults, 1, 2) ? AT_RANDOM : 0U);

            faults_set_blocked(r, from, to, (cuts & kinds) != 0);
        }
    }
}

static void end_phase_within(struct run *r, uint64_t most_ns)
{
    world_push(&r->world, r->world.now_ns + 1 + prng_below(&r->faults, most_ns), EVENT_AMBUSH, 0, 0,
               NULL);
}

static void begin_phase(struct run *r, uint64_t cuts, uint64_t most_ns)
{
    cut_links(r, cuts);
    end_phase_within(r, most_ns);
}

/* The sessions of a host with its clients begin anew, so these ask others for the verdicts. */
static void unsettle_clients(struct run *r, uint8_t host)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t end = FIRST_CLIENT; c->runs[host] != NOBODY && end < replicas_own_first(c);
         end++) {
        world_push(&r->world, r->world.now_ns, EVENT_OPEN, c->runs[host], end, NULL);
    }
}

/* A host that runs a voter, unless there is no further one. */
static uint8_t draw_host(struct run *r, uint8_t not_this, uint8_t nor_this)
{
    const uint8_t n = r->swarm.hosts_n, first = (uint8_t)prng_below(&r->faults, n);

    for (uint8_t i = 0; i < n; i++) {
        const uint8_t host = (uint8_t)((first + i) % n);

        if (host != not_this && host != nor_this &&
            members_serve(r, host, replicas_of(r)->ambush.group)) {
            return host;
        }
    }
    return first;
}

/* ---- paths of three replicas (STG-50) ---- */

/* The set of hosts that a phase singles out. The stager is mostly the last one of its path. */
static unsigned draw_side(struct run *r)
{
    const struct ambush *a = &replicas_of(r)->ambush;
    const unsigned stager = 1U << a->stager, other = 1U << a->other, third = 1U << a->third;
    unsigned holders = 0;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        holders |= (unsigned)a->holds[host] << host;
    }
    return (unsigned)PICK(&r->faults, stager, other, other, stager | other, stager | third,
                          other | third, holders, holders & ~stager, holders & ~other,
                          holders & ~(stager | other));
}

/* Cuts the links out of a side, into it, or both. A single link may be left or cut besides. */
static void draw_path_phase(struct run *r)
{
    struct ambush *a = &replicas_of(r)->ambush;
    const unsigned side = draw_side(r);
    const uint64_t way = prng_below(&r->faults, 4);
    const uint8_t odd_from = draw_host(r, NOBODY, NOBODY), odd_to = draw_host(r, odd_from, NOBODY);
    const uint64_t most_ms =
        prng_chance(&r->faults, 1, 3) ? r->swarm.ambush_ms : PICK(&r->faults, 1, 5, 20, 60, 60);

    for (uint8_t from = 0; from < r->swarm.hosts_n; from++) {
        for (uint8_t to = 0; to < r->swarm.hosts_n; to++) {
            const bool is_from_side = (side >> from & 1) != 0, is_to_side = (side >> to & 1) != 0;
            const bool is_cut = is_from_side != is_to_side && way != (is_from_side ? 0 : 1);

            faults_set_blocked(r, from, to, is_cut != (from == odd_from && to == odd_to));
        }
    }
    a->victim = side != 0 ? (uint8_t)__builtin_ctz(side) : a->stager;
    a->second_victim = side != 0 ? (uint8_t)(31 - __builtin_clz(side)) : a->other;
    if (prng_chance(&r->faults, 1, 4)) {
        unsettle_clients(r, a->victim);
    }
    end_phase_within(r, lesser(most_ms, r->swarm.ambush_ms) * ms);
}

/* ---- any path ---- */

static void draw_pair_phase(struct run *r)
{
    struct ambush *a = &replicas_of(r)->ambush;
    const uint64_t cuts =
        PICK(&r->faults, MUTE_OTHER, MUTE_OTHER | PART_FROM_THIRD, MUTE_OTHER | PART_FROM_THIRD,
             MUTE_STAGER, MUTE_STAGER | DEAFEN_STAGER, PART_FROM_OTHER, PART_FROM_OTHER,
             PART_FROM_THIRD, AT_RANDOM, AT_RANDOM);
    const uint64_t most_ms =
        prng_chance(&r->faults, 1, cuts == (MUTE_STAGER | DEAFEN_STAGER) ? 2 : 5)
            ? r->swarm.ambush_ms
            : PICK(&r->faults, 5, 20, 20, 60);

    /* The loss of a host hurts most if it knows something that it could not tell. */
    a->victim = prng_chance(&r->faults, (cuts & MUTE_OTHER) != 0 ? 4 : 1, 5) ? a->other : a->stager;
    if ((cuts & MUTE_OTHER) == 0 && prng_chance(&r->faults, 1, 2)) {
        unsettle_clients(r, a->other);
    }
    begin_phase(r, cuts, lesser(most_ms, r->swarm.ambush_ms) * ms);
}

static void draw_phase(struct run *r)
{
    (r->swarm.has_groups_of_five ? draw_path_phase : draw_pair_phase)(r);
}

/* Loses single datagrams, so that the commits of a chain get different answers. */
static void flicker(struct run *r)
{
    begin_phase(r, prng_chance(&r->faults, 1, 2) ? AT_RANDOM : 0, r->swarm.think_ns / 2);
}

/* The home's question is late, but not so late that the home gives up. Meanwhile
 * clients work on the commit's keys without the partner hearing of it. */
static void delay_question(struct run *r)
{
    replicas_of(r)->ambush.victim = replicas_of(r)->ambush.stager;
    replicas_of(r)->ambush.second_victim = replicas_of(r)->ambush.stager;
    begin_phase(r, DEAFEN_OTHER, 20 * ms);
}

/* The next ambush lies in wait at any group that holds keys here. */
static void choose_group(struct run *r, uint8_t host)
{
    struct ambush *a = &replicas_of(r)->ambush;

    for (uint32_t group = run_groups(r); !a->is_on && group-- > 0;) {
        const struct store *store = r->ops->store(r, host, group);

        if (store != NULL && store_has_holds(store)) {
            a->group = group;
        }
    }
}

/* STG-32: readers of such a key would ask another group, and pass the hold. */
static void check_holds(struct run *r, uint8_t host)
{
    for (uint32_t group = 0; group < run_groups(r); group++) {
        const struct store *store = r->ops->store(r, host, group);

        for (uint32_t i = 0; store != NULL && i < r->swarm.txn.keys_n; i++) {
            const struct sim_key name = job_key(i);
            const struct bytes key = {name.b, SIM_KEY_LEN};

            if (store_holder(store, key, true) != 0 &&
                store != r->ops->store(r, host, run_group_of(r, key))) {
                run_fault(r, VERDICT_WRONG, "group %u of host %u holds a key of another group",
                          group, host);
            }
        }
    }
}

static unsigned holders_n(const struct run *r)
{
    unsigned n = 0;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        n += replicas_of(r)->ambush.holds[host];
    }
    return n;
}

void ambush_watch(struct run *r, uint8_t process, uint8_t from)
{
    struct replicas *c = replicas_of(r);
    struct ambush *a = &c->ambush;
    const uint8_t host = c->ends[process].host;
    const bool held = a->holds[host];
    const uint64_t commits_before_n = a->commits_n[host];
    struct store *store = NULL;
    bool has_staged;

    if (r->swarm.txn.stays_in_group) {
        check_holds(r, host);
    }
    if (r->swarm.ambush_chance != 0) {
        choose_group(r, host);
        store = r->ops->store(r, host, a->group);
    }
    a->holds[host] = store != NULL && store_has_holds(store);
    a->commits_n[host] = store != NULL ? store_holders(store)->n : 0;
    has_staged = r->swarm.ambush_holders_n == 0
                     ? !held && a->holds[host]
                     : a->commits_n[host] > commits_before_n &&
                           a->commits_n[host] >= r->swarm.ambush_holders_n;
    if (a->awaits_successor && !r->healed && members_serve(r, a->other, a->group)) {
        a->awaits_successor = false;
        cut_links(r, MUTE_STAGER | DEAFEN_STAGER);
    }
    if (!has_staged || a->is_on || r->healed || r->world.now_ns < a->rests_until_ns ||
        !prng_chance(&r->faults,
                     is_process(from) ? r->swarm.ambush_chance : r->swarm.ambush_home_chance,
                     1000)) {
        return;
    }
    if (r->swarm.has_groups_of_five && is_process(from) && holders_n(r) < 3 &&
        prng_chance(&r->faults, 3, 4)) {
        return; /* It mostly waits for the end of the path. */
    }
    a->is_on = true;
    a->phases_left = (uint8_t)prng_below(&r->faults, r->swarm.has_groups_of_five ? 5 : 3);
    a->stager = host;
    a->other = is_process(from) ? c->host_of[from] : draw_host(r, host, host);
    a->third = draw_host(r, a->stager, a->other);
    trace_event(&r->trace, r->world.now_ns, "ambush", a->stager, a->other, a->third);
    reach_mark("fault during a commit");
    a->flickers_left = r->swarm.ambush_holders_n != 0 ? (uint8_t)prng_below(&r->faults, 6) : 0;
    if (a->flickers_left != 0) {
        flicker(r);
    } else {
        (is_process(from) ? draw_phase : delay_question)(r);
    }
}

static void end_phase(struct run *r)
{
    struct ambush *a = &replicas_of(r)->ambush;
    /* A host that destroys values is already the one loss that three replicas survive. */
    const bool strikes = !r->healed && r->swarm.dynamic && r->swarm.tampered_n == 0 &&
                         prng_chance(&r->faults, r->swarm.ambush_loss_chance, 1000);

    if (strikes) {
        members_restart(r, a->victim);
    }
    if (strikes && r->swarm.has_groups_of_five && a->second_victim != a->victim) {
        members_restart(r, a->second_victim);
    }
    a->awaits_successor = strikes && !r->swarm.durable && a->victim == a->other;
    if (a->awaits_successor) {
        /* The lost member is replaced while the survivors cannot settle with each other. */
        begin_phase(r, PART_FROM_THIRD, r->swarm.ambush_ms * ms);
    } else if (!r->healed && !strikes && a->phases_left != 0) {
        a->phases_left--;
        draw_phase(r);
    } else {
        cut_links(r, 0);
        a->is_on = false;
        a->rests_until_ns = r->world.now_ns + prng_below(&r->faults, 8 * r->swarm.txn.think_ns + 1);
    }
}

void ambush_end_phase(struct run *r)
{
    struct ambush *a = &replicas_of(r)->ambush;

    if (a->flickers_left == 0 || r->healed) {
        end_phase(r);
    } else {
        (--a->flickers_left != 0 ? flicker : draw_phase)(r);
    }
}

uint64_t ambush_draw_flush_ns(struct run *r)
{
    return replicas_of(r)->ambush.is_on ? PICK(&r->faults, 0, 0, 0, 2 * ms, 20 * ms, 60 * ms) : 0;
}
