// SPDX-License-Identifier: Apache-2.0
#include "sim/shards.h"

#include "common/check.h"
#include "sim/faults/allocations.h"
#include "sim/faults/plants.h"
#include "sim/faults/replica_plants.h"
#include "sim/faults/shortage.h"
#include "sim/faults/splits.h"
#include "sim/pick.h"
#include "sim/replicas.h"
#include "trusted/wire/rpc_wire.h"

struct replica *shards_at(const struct end *e, uint32_t shard)
{
    if (shard == 0) {
        return e->replica;
    }
    return shard < SIM_SHARDS_MAX ? e->shards.further[shard - 1] : NULL;
}

struct replica *shards_of_group(const struct run *r, const struct end *e, uint32_t group)
{
    return shards_at(e, group * e->threads / run_groups(r));
}

uint32_t shards_local_group(const struct run *r, const struct end *e, uint32_t group)
{
    const uint32_t groups_n = registrar_config(r, e->epoch)->groups_n;

    return splits_group(
        r, group, e->threads == e->shards_n ? groups_n : (uint32_t)greater(groups_n, e->shards_n));
}

void shards_init(const struct run *r, struct end *e, const struct replica_config *config)
{
    struct end_shards *all = &e->shards;
    struct replica_config c = *config;

    c.shards_n = e->threads;
    c.arena_bytes /= c.shards_n;
    for (c.shard = 0; c.shard < c.shards_n; c.shard++) {
        if (c.shard != 0) {
            all->regions[c.shard - 1] = heap_pages_take(e->region_bytes);
            CHECK(heap_init(all->regions[c.shard - 1], e->region_bytes, &c.heap) == OK);
            all->heaps[c.shard - 1] = c.heap;
        }
        c.arena = e->arena.now + c.shard * c.arena_bytes;
        c.seed = config->seed + ((uint64_t)c.shard << 32);
        while (replica_init(&c, c.shard == 0 ? &e->replica : &all->further[c.shard - 1]) != OK) {
            CHECK(allocations_met()->failed_n != 0);
        }
        shortage_set_limit(r, replica_store(shards_at(e, c.shard)));
        replica_plant(shards_at(e, c.shard), r->plants);
    }
}

void shards_fini(struct end *e)
{
    struct end_shards *all = &e->shards;

    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        replica_close_jobs(shards_at(e, s));
    }
    for (uint32_t i = 0; i < SIM_SHARDS_MAX - 1 && all->further[i] != NULL; i++) {
        replica_fini(all->further[i]);
        CHECK(heap_used(all->heaps[i]) == e->heap_used);
        heap_fini(all->heaps[i]);
        heap_pages_give(all->regions[i], e->region_bytes);
    }
    replica_fini(e->replica);
    e->replica = NULL;
    *all = (struct end_shards){0};
}

/* ---- tasks ---- */

static void run_inbox(struct end *e, uint32_t shard, uint64_t now_ns)
{
    struct shard_task *first = e->shards.inboxes[shard].first;

    e->shards.inboxes[shard].first = NULL;
    e->shards.runs_at_ns[shard] = 0;
    if (first != NULL) {
        replica_run_tasks(shards_at(e, shard), now_ns, first);
    }
}

/* Mostly a thread is idle, and its tasks run at once. A busy one takes as long as a datagram, and a
 * descheduled one as long as several requests. */
static uint64_t draw_delay_ns(struct run *r)
{
    const uint64_t usual_ns = lesser(r->swarm.delay_max_ns, 4000000);

    if (r->healed || r->seed % 8 == 0) {
        return 0;
    }
    return prng_below(&r->faults, 1 + usual_ns * PICK(&r->faults, 0, 0, 0, 0, 0, 1, 2, 24));
}

/* With the injected bug against JOB-2, the tasks for all shards but one stay behind for a while. */
static void deliver(struct run *r, struct end *e, uint32_t shard, uint64_t now_ns)
{
    struct shard_jobs *outbox = replica_outbox(shards_at(e, shard));
    uint64_t *due_ns = &e->shards.delivers_at_ns[shard];
    uint64_t kept = 0;

    if (r->plants == REPLICA_PLANT_POSTS_ONE_BY_ONE && now_ns < *due_ns) {
        return;
    }
    if (r->plants == REPLICA_PLANT_POSTS_ONE_BY_ONE) {
        kept = outbox->addressees & (outbox->addressees - 1);
        *due_ns = kept == 0 ? 0 : now_ns + draw_delay_ns(r);
    }
    outbox->addressees &= ~kept;
    (void)shard_jobs_deliver(outbox, e->shards.inboxes);
    outbox->addressees = kept;
}

bool shards_exchange(struct run *r, struct end *e, uint64_t now_ns)
{
    struct end_shards *all = &e->shards;
    bool has_run = false;

    if (all->lagging != 0 && all->lags_until_ns <= now_ns) {
        shards_catch_up(e, now_ns);
        has_run = true;
    }
    for (uint32_t s = 0; s < e->threads; s++) {
        deliver(r, e, s, now_ns);
    }
    for (uint32_t s = 0; s < e->threads; s++) {
        if (all->inboxes[s].first != NULL && all->runs_at_ns[s] == 0) {
            all->runs_at_ns[s] = now_ns + draw_delay_ns(r);
        }
        if (all->inboxes[s].first != NULL && all->runs_at_ns[s] <= now_ns) {
            run_inbox(e, s, now_ns);
            has_run = true;
        }
    }
    return has_run;
}

/* ---- configurations ---- */

void shards_catch_up(struct end *e, uint64_t now_ns)
{
    for (uint32_t s = 0; e->shards.lagging != 0; s++) {
        if ((e->shards.lagging >> s & 1) != 0) {
            e->shards.lagging &= (uint8_t)~(1U << s);
            replica_reconfigure(shards_at(e, s), now_ns, &e->shards.members);
        }
    }
}

void shards_reconfigure(struct run *r, struct end *e, uint64_t now_ns,
                        const struct replica_members *m)
{
    const uint8_t all = (uint8_t)((1U << e->threads) - 1);
    uint8_t late = 0;

    shards_catch_up(e, now_ns);
    if (r->swarm.workers_n != 0 && !r->healed) {
        late = (uint8_t)(prng_u64(&r->faults) & all);
        e->shards.lags_until_ns = now_ns + 1 + prng_below(&r->faults, 4000000);
    }
    e->shards.members = *m;
    e->shards.lagging = all & (uint8_t)~late;
    shards_catch_up(e, now_ns);
    e->shards.lagging = late;
}

/* ---- datagrams and time ---- */

uint32_t shards_generation(const struct run *r, uint32_t generation, uint32_t shard)
{
    enum { GENERATIONS = 0x1000 / SIM_SHARDS_MAX };

    if (r->swarm.workers_n == 0) {
        return generation & 0xfff;
    }
    return (generation % (GENERATIONS - 1) + 1) * SIM_SHARDS_MAX + shard;
}

void shards_receive(struct run *r, struct end *e, uint64_t now_ns, struct bytes datagram,
                    struct abi_addr from)
{
    struct rpc_header h = {0};
    struct bytes clear, sealed;
    uint32_t shard;

    e->shards.last_sender = (uint8_t)from.port;
    if (r->swarm.workers_n == 0) { /* All shards try the datagram. Only one has its key. */
        for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
            run_inbox(e, s, now_ns);
            replica_receive(shards_at(e, s), now_ns, datagram, from);
        }
        return;
    }
    (void)rpc_header_decode(datagram, &h, &clear, &sealed);
    shard = (h.index >> RPC_INDEX_SLOT_BITS) % SIM_SHARDS_MAX % run_shards(r);
    if (r->plants != REPLICA_PLANT_RECEIVES_BEFORE_TASKS) { /* JOB-3 */
        run_inbox(e, shard, now_ns);
    }
    replica_receive(shards_at(e, shard), now_ns, datagram, from);
}

bool shards_transmit(struct run *r, struct end *e, uint64_t now_ns, struct mbytes to,
                     struct abi_addr *ret_addr, size_t *ret_len)
{
    const uint32_t hinting_n = r->swarm.keeps_groups || r->swarm.tags_late ? e->threads : 1;

    for (uint32_t s = 0; r->swarm.durable && s < hinting_n; s++) {
        if (replica_disk_transmit_hint(shards_at(e, s), to, ret_addr, ret_len)) {
            return true;
        }
    }
    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        if (replica_transmit(shards_at(e, s), now_ns, to, ret_addr, ret_len)) {
            return true;
        }
    }
    return false;
}

void shards_tick(struct end *e, uint64_t now_ns)
{
    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        replica_tick(shards_at(e, s), now_ns);
    }
}

uint64_t shards_deadline(const struct end *e, uint64_t now_ns)
{
    enum { OUTBOX_NS = 200000 };
    uint64_t at_ns = e->shards.lagging != 0 ? e->shards.lags_until_ns : UINT64_MAX;

    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        at_ns = lesser(at_ns, replica_deadline(shards_at(e, s)));
        if (e->shards.inboxes[s].first != NULL) {
            at_ns = lesser(at_ns, e->shards.runs_at_ns[s]);
        }
        if (replica_outbox(shards_at(e, s))->addressees != 0) {
            at_ns = lesser(at_ns, now_ns + OUTBOX_NS);
        }
    }
    return at_ns;
}

uint64_t shards_opened(const struct end *e)
{
    uint64_t n = 0;

    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        n += replica_rpc_counters(shards_at(e, s))->opened;
    }
    return n;
}

void shards_report(const struct run *r, const struct end *e, struct replica_report *ret)
{
    struct replica_report next;

    replica_report(e->replica, ret);
    for (uint32_t s = 1; shards_at(e, s) != NULL; s++) {
        replica_report(shards_at(e, s), &next);
        ret->abd.divergences += next.abd.divergences;
        ret->groups_copying |= next.groups_copying;
        if (r->swarm.workers_n != 0) {
            ret->groups_voting &= next.groups_voting;
            ret->groups_copied &= next.groups_copied;
        } else {
            ret->groups_voting |= next.groups_voting;
            ret->groups_copied |= next.groups_copied;
        }
        ret->groups_copied &= ~ret->groups_copying;
    }
    if (e->shards.lagging != 0) {
        ret->groups_copied = 0;
    }
}
