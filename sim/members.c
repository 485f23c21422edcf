// SPDX-License-Identifier: Apache-2.0
/* What may happen to members: restarts, sleep, copies of processes, wishes of an operator. */
#include "common/check.h"
#include "sim/faults/paged.h"
#include "sim/faults/plants.h"
#include "sim/faults/replica_plants.h"
#include "sim/faults/splits.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

#include <stdlib.h>

static const uint64_t ms = UINT64_C(1000000);

/* ---- who may be lost ---- */

/* Voters of a group whose memory is there, without one of them. */
static uint32_t voters_left(const struct replicas *c, const struct cluster *cluster, uint32_t group,
                            uint32_t without)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < cluster->members_n; i++) {
        const struct cluster_member *m = &cluster->members[i];
        uint8_t p = process_find(c, m->incarnation);

        n += (cluster->groups[group].voters >> i & 1) != 0 && m->incarnation != without &&
             p != NOBODY && !c->ends[p].given_up && !c->ends[p].is_leaving;
    }
    return n;
}

static bool keeps_majority(const struct replicas *c, const struct cluster *cluster,
                           uint32_t without)
{
    bool keeps = true;

    for (uint32_t g = 0; g < cluster->groups_n; g++) {
        uint32_t voters = (uint32_t)__builtin_popcount(cluster->groups[g].voters);

        keeps = keeps && voters_left(c, cluster, g, without) >= voters / 2 + 1;
    }
    return keeps;
}

bool members_may_lose(const struct run *r, uint32_t incarnation)
{
    const struct replicas *c = replicas_of(r);
    const struct config_register *k = &c->keeper.reg;

    return keeps_majority(c, &k->current, incarnation) &&
           (k->phase != REGISTER_PENDING || keeps_majority(c, &k->next, incarnation));
}

/* ---- restarts ---- */

static bool is_reborn(const struct run *r)
{
    return r->plants == SIM_PLANT_MEMORYLESS_VOTER || r->plants == REPLICA_PLANT_SYNC_THEN_VOTE;
}

void members_end(struct run *r, uint8_t process, bool told)
{
    struct replicas *c = replicas_of(r);
    uint8_t host = c->ends[process].host;
    struct birth *b = malloc(sizeof(*b));

    CHECK(b != NULL);
    *b = (struct birth){.host = host,
                        .incarnation = c->ends[process].incarnation,
                        .epoch = c->ends[process].epoch,
                        .copies = r->plants == REPLICA_PLANT_SYNC_THEN_VOTE};
    reach_mark("lost node");
    process_end(r, process, told);
    if (is_reborn(r)) {
        c->reborn[host] = b->incarnation;
        world_push(&r->world, r->world.now_ns + prng_below(&r->faults, 20 * ms), EVENT_REBORN, host,
                   0, b);
    } else {
        free(b);
    }
}

/* A long run with many faults: what is left of the incarnations is for those who are needed. */
static bool is_worn(const struct replicas *c, uint8_t process)
{
    return c->ends[process].incarnation >= INCARNATIONS_MAX / 2;
}

/* A return cannot end if a host destroys a value that only its own node has loaded. */
static bool draws_power_cut(struct run *r)
{
    if (r->swarm.adds_disks) {
        return false;
    }
    if (r->swarm.restarts_alone) {
        return r->swarm.tamper == 0 && prng_chance(&r->faults, 3, 24);
    }
    return prng_chance(&r->faults, 3, 4);
}

void members_restart(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    uint8_t process = c->runs[host];

    if (disks_take_restart(r)) {
        return;
    }
    if (r->swarm.durable && process != NOBODY && !is_worn(c, process) && draws_power_cut(r)) {
        power_cut(r, host);
        return;
    }
    if (process == NOBODY || is_worn(c, process) ||
        !members_may_lose(r, c->ends[process].incarnation)) {
        return;
    }
    members_end(r, process, prng_chance(&r->faults, 1, 2));
    if (!is_reborn(r) && !r->healed && prng_chance(&r->faults, 1, 4)) {
        c->host_down_until_ns[host] = r->world.now_ns + prng_below(&r->faults, 1000 * ms);
    }
}

void members_leave(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    uint8_t process = c->runs[host];
    struct end *e = &c->ends[process != NOBODY ? process : 0];

    if (process == NOBODY || e->is_leaving || is_worn(c, process) ||
        !members_may_lose(r, e->incarnation)) {
        return;
    }
    trace_event(&r->trace, r->world.now_ns, "leave", process, host, 0);
    reach_mark("orderly leave");
    e->is_leaving = true;
    for (uint32_t s = 0; s < e->threads; s++) {
        replica_leave(shards_at(e, s));
    }
    world_push(&r->world, r->world.now_ns + prng_below(&r->faults, 600 * ms), EVENT_LEFT, process,
               e->boot, NULL);
}

void members_left(struct run *r, const struct event *e)
{
    const struct replicas *c = replicas_of(r);

    if (is_alive(c, (uint8_t)e->a) && c->ends[e->a].boot == e->b) {
        members_end(r, (uint8_t)e->a, true);
    }
}

/* ---- sleepers and clones ---- */

static uint32_t ghosts(const struct replicas *c)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < processes_n; i++) {
        n += is_alive(c, i) && c->ends[i].is_ghost;
    }
    return n;
}

bool members_has_room_for_ghost(const struct replicas *c, uint8_t process)
{
    return !is_worn(c, process) && ghosts(c) + 1 < GHOSTS_MAX;
}

/* The keeper takes it for dead, although it will wake. */
void members_sleep(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    uint8_t process = c->runs[host];
    struct end *e = &c->ends[process != NOBODY ? process : 0];

    if (process == NOBODY || !members_has_room_for_ghost(c, process) ||
        !members_may_lose(r, e->incarnation)) {
        return;
    }
    trace_event(&r->trace, r->world.now_ns, "sleep", process, host, 0);
    reach_mark("paused node");
    e->given_up = e->is_ghost = true;
    e->asleep_until_ns = r->world.now_ns + 50 * ms + prng_below(&r->faults, 2000 * ms);
    c->runs[host] = NOBODY;
    world_push(&r->world, e->asleep_until_ns, EVENT_WAKE, process, 0, NULL);
}

/* Whoever is in the network's power may come back to it. */
void members_wake(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[process];

    if (!is_alive(c, process) || e->asleep_until_ns > r->world.now_ns) {
        return;
    }
    trace_event(&r->trace, r->world.now_ns, "wake", process, e->host, 0);
    if (!r->healed && prng_chance(&r->faults, 1, 2)) {
        sessions_invite(r, process, 20 * ms);
    }
}

/* A second process under the same name, with a memory and a boot id of its own. Of a single voter
 * there is nobody who could know better. */
void members_clone(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    uint8_t process = c->runs[host], clone;
    const struct end *e = &c->ends[process != NOBODY ? process : 0];

    if (process == NOBODY || ghosts(c) + 1 >= GHOSTS_MAX || r->swarm.nodes_n < 3) {
        return;
    }
    clone = process_start(
        r, &(struct birth){
               .host = host, .incarnation = e->incarnation, .epoch = e->epoch, .is_clone = true});
    if (clone != NOBODY && !r->healed && prng_chance(&r->faults, 1, 2)) {
        sessions_invite(r, clone, 20 * ms);
    }
}

/* ---- wishes ---- */

/* With groups often the newest member: those that gave it groups get them back. */
static uint32_t any_wished(struct run *r, const struct config_register *k)
{
    const struct cluster_member *newest = &k->current.members[0];

    if (r->swarm.groups_n <= 1 || prng_chance(&r->faults, 1, 2)) {
        return k->wishes[prng_below(&r->faults, k->wishes_n)].node;
    }
    for (uint32_t i = 1; i < k->current.members_n; i++) {
        const struct cluster_member *m = &k->current.members[i];

        newest = m->incarnation > newest->incarnation ? m : newest;
    }
    return newest->node;
}

/* In the place of `node`, if it is not 0. */
static bool add_node(struct run *r, struct config_register *k, uint32_t node)
{
    uint8_t n = r->swarm.hosts_n, from = (uint8_t)prng_below(&r->faults, n);
    struct explain why;

    for (uint8_t i = 0; i < n; i++) {
        uint8_t host = (uint8_t)((from + i) % n);
        struct register_wish w = registrar_wish(host);

        if ((node == 0 ? register_wish_add(k, &w, &why)
                       : register_wish_replace(k, node, &w, &why)) == OK) {
            return true;
        }
    }
    return false;
}

static void remove_node(struct run *r, struct config_register *k)
{
    struct explain why;

    (void)(register_wish_remove(k, any_wished(r, k), &why) == OK);
}

static void replace_node(struct run *r, struct config_register *k)
{
    if (r->swarm.groups_n > 1 && prng_chance(&r->faults, 1, 2)) { /* it takes all groups over */
        (void)add_node(r, k, any_wished(r, k));
    } else if (add_node(r, k, 0)) {
        remove_node(r, k);
    }
}

static void change_factor(struct config_register *k)
{
    struct explain why;

    (void)(register_wish_factor(k, k->replication_factor == 3 ? 5 : 3, &why) == OK);
}

/* As is_worn(), and a fourth is left for those who then still wait for their process. */
static bool is_worn_out(const struct replicas *c)
{
    uint32_t newest = 0;

    for (uint8_t i = 0; i < processes_n; i++) {
        newest = c->ends[i].incarnation > newest ? c->ends[i].incarnation : newest;
    }
    return newest >= INCARNATIONS_MAX / 4 * 3;
}

void members_change(struct run *r)
{
    struct registrar *keeper = &replicas_of(r)->keeper;
    struct config_register *k = &keeper->reg;
    uint64_t what = prng_below(&r->faults, 4);

    if (keeper->is_away || is_worn_out(replicas_of(r))) {
        return;
    }
    if (what == 0) {
        (void)add_node(r, k, 0);
    } else if (what == 1) {
        remove_node(r, k);
    } else if (what == 2) {
        replace_node(r, k);
    } else if (r->swarm.nodes_n >= 3) { /* a single voter could be copied unseen */
        change_factor(k);
    }
    trace_event(&r->trace, r->world.now_ns, "wish", what, k->wishes_n, k->replication_factor);
    registrar_progress(r);
}

/* ---- after the network healed ---- */

void members_heal(struct run *r)
{
    struct replicas *c = replicas_of(r);

    c->keeper.back_at_ns = 0;
    memset(c->host_down_until_ns, 0, sizeof(c->host_down_until_ns));
    for (uint8_t i = 0; i < processes_n; i++) {
        if (is_alive(c, i) && c->ends[i].asleep_until_ns > r->world.now_ns) {
            c->ends[i].asleep_until_ns = r->world.now_ns;
            members_wake(r, i);
        }
    }
    /* A new session ends the tunnels of the old one, which would be a loss of their relay. */
    if (r->swarm.redis.is_calm && !r->swarm.dynamic) {
        return;
    }
    for (uint8_t host = 0; host < c->hosts_n; host++) { /* clients come home */
        if (c->runs[host] != NOBODY) {
            sessions_invite(r, c->runs[host], 20 * ms);
        }
    }
}

/* Whether some host has this version of the key intact, or a newer one. */
static bool can_be_repaired(struct run *r, uint32_t group, const struct store_walk *damaged)
{
    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, group);
        struct store_entry e;

        if (store != NULL && store_find(store, damaged->key, &e) == OK && !e.damaged &&
            tag_compare(e.tag, damaged->entry.tag) >= 0) {
            return true;
        }
    }
    return false;
}

static bool holds_destroyed_value(struct run *r, uint8_t host, uint32_t group)
{
    struct store *store = r->ops->store(r, host, group);
    struct store_walk w;

    store_walk_begin((struct bytes){0}, (struct bytes){0}, false, &w);
    while (store != NULL && store_walk_next(store, &w) == OK) {
        if (w.entry.damaged && !can_be_repaired(r, group, &w)) {
            return true;
        }
    }
    return false;
}

/* MEM-38: such a copy must not end, because the destroyed write may have been acknowledged. Only an
 * operator can go on, so the member has to report it, and the value has to be really gone. */
static bool copy_awaits_operator(struct run *r)
{
    const struct replicas *c = replicas_of(r);
    bool is_reported = false, is_destroyed = false;

    for (uint8_t host = 0; r->swarm.tampered_n != 0 && host < r->swarm.hosts_n; host++) {
        struct replica_report report;

        if (c->runs[host] != NOBODY) {
            shards_report(r, &c->ends[c->runs[host]], &report);
            is_reported |= report.copy_err == ERR_INTEGRITY;
        }
    }
    for (uint8_t host = 0; is_reported && host < r->swarm.hosts_n; host++) {
        for (uint32_t group = 0; group < run_groups(r); group++) {
            is_destroyed |= holds_destroyed_value(r, host, group);
        }
    }
    return is_destroyed;
}

/* STORE-18: a node whose host has destroyed a page of its index cannot complete a copy. Its
 * supervisor would restart it, but the simulator has none. */
static bool copy_awaits_restart(struct run *r)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t host = 0; r->swarm.tampered_n != 0 && host < r->swarm.hosts_n; host++) {
        struct replica_report report;

        if (c->runs[host] != NOBODY) {
            shards_report(r, &c->ends[c->runs[host]], &report);
            if (report.copy_err == ERR_LOST && report.store.pages_lost != 0) {
                return true;
            }
        }
    }
    return false;
}

/* A split makes a full store larger, because more groups push more of the index into host memory.
 * All groups may then not fit on one node. */
static bool data_does_not_fit(struct run *r)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t host = 0; r->swarm.paged && host < r->swarm.hosts_n; host++) {
        struct store *store = c->runs[host] == NOBODY ? NULL : r->ops->store(r, host, 0);
        struct replica_report report;

        if (store == NULL) {
            continue;
        }
        shards_report(r, &c->ends[c->runs[host]], &report);
        if (report.copy_err == ERR_HOST_MEMORY && paged_is_overfull(r, store)) {
            return true;
        }
    }
    return false;
}

const char *members_want(struct run *r)
{
    const struct replicas *c = replicas_of(r);
    const struct config_register *k = &c->keeper.reg;

    if (!r->swarm.dynamic || copy_awaits_operator(r) || copy_awaits_restart(r) ||
        data_does_not_fit(r)) {
        return NULL;
    }
    if (c->keeper.is_away || register_health(k) != REGISTER_HEALTH_WHOLE) {
        return register_health(k) == REGISTER_HEALTH_MAJORITY_LOST ? "a majority is lost"
                                                                   : "not every wished node votes";
    }
    if (!splits_are_over(r, &k->current)) {
        return "the groups or shards are not split";
    }
    for (uint32_t i = 0; i < k->current.members_n; i++) {
        uint8_t p = process_find(c, k->current.members[i].incarnation);

        if (p == NOBODY || c->ends[p].given_up || c->ends[p].epoch != k->current.epoch) {
            return "a member lags behind its configuration";
        }
    }
    return releases_are_used(r) ? NULL : "the level has not risen";
}

bool members_serve(struct run *r, uint8_t host, uint32_t group)
{
    const struct replicas *c = replicas_of(r);
    const struct cluster *latest = register_latest(&c->keeper.reg);
    struct replica_report report;
    int place;

    if (c->runs[host] == NOBODY) {
        return false;
    }
    place = keeping_place(latest, c->ends[c->runs[host]].incarnation);
    if (place < 0) {
        return false; /* a keeper that came back does not know who was about to leave */
    }
    shards_report(r, &c->ends[c->runs[host]], &report);
    group = r->swarm.keeps_groups ? 0 : group;
    group = r->swarm.tags_late ? group % latest->groups_n : group;
    return (latest->groups[group].voters >> place & report.groups_voting >> group & 1) != 0;
}
