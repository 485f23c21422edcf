// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/ambush.h"

#include "sim/faults/faults.h"
#include "sim/pick.h"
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

static void begin_phase(struct run *r, uint64_t cuts, uint64_t most_ns)
{
    cut_links(r, cuts);
    world_push(&r->world, r->world.now_ns + 1 + prng_below(&r->faults, most_ns), EVENT_AMBUSH, 0, 0,
               NULL);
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

static void draw_phase(struct run *r)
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

/* The home's question is late, but not so late that the home gives up. Meanwhile
 * clients work on the commit's keys without the partner hearing of it. */
static void delay_question(struct run *r)
{
    replicas_of(r)->ambush.victim = replicas_of(r)->ambush.stager;
    begin_phase(r, DEAFEN_OTHER, 20 * ms);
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

void ambush_watch(struct run *r, uint8_t process, uint8_t from)
{
    struct replicas *c = replicas_of(r);
    struct ambush *a = &c->ambush;
    const uint8_t host = c->ends[process].host;
    const bool held = a->holds[host];
    const struct store *store = NULL;

    if (r->swarm.txn.stays_in_group) {
        check_holds(r, host);
    }
    if (r->swarm.ambush_chance != 0) {
        choose_group(r, host);
        store = r->ops->store(r, host, a->group);
    }
    a->holds[host] = store != NULL && store_has_holds(store);
    if (a->awaits_successor && !r->healed && members_serve(r, a->other, a->group)) {
        a->awaits_successor = false;
        cut_links(r, MUTE_STAGER | DEAFEN_STAGER);
    }
    if (held || !a->holds[host] || a->is_on || r->healed || r->world.now_ns < a->rests_until_ns ||
        !prng_chance(&r->faults,
                     is_process(from) ? r->swarm.ambush_chance : r->swarm.ambush_home_chance,
                     1000)) {
        return;
    }
    a->is_on = true;
    a->phases_left = (uint8_t)prng_below(&r->faults, 3);
    a->stager = host;
    a->other = is_process(from) ? c->host_of[from] : draw_host(r, host, host);
    a->third = draw_host(r, a->stager, a->other);
    trace_event(&r->trace, r->world.now_ns, "ambush", a->stager, a->other, a->third);
    (is_process(from) ? draw_phase : delay_question)(r);
}

void ambush_end_phase(struct run *r)
{
    struct ambush *a = &replicas_of(r)->ambush;
    /* A host that destroys values is already the one loss that three replicas survive. */
    const bool strikes = !r->healed && r->swarm.dynamic && r->swarm.tampered_n == 0 &&
                         prng_chance(&r->faults, r->swarm.ambush_loss_chance, 1000);

    if (strikes) {
        members_restart(r, a->victim);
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

uint64_t ambush_draw_flush_ns(struct run *r)
{
    return replicas_of(r)->ambush.is_on ? PICK(&r->faults, 0, 0, 0, 2 * ms, 20 * ms, 60 * ms) : 0;
}
