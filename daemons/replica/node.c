// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/node.h"

#include "common/level.h"
#include "daemons/enroll/las_enclave.h"
#include "daemons/replica/shard_memory.h"
#include "host/run/clock_watch.h"
#include "os/clock.h"
#include "os/enclave.h"
#include "os/quota.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"
#include "trusted/port/port.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/sysinfo.h>
#include <unistd.h>

enum {
    POST_RETRY_US = 50,
    SPARE_STEP = 2 << 20,
    SPARE_MIN = 16 << 20,
    ARENA_PER_ENCLAVE_BYTE = 160,
    REFUSAL_LOOKS = 500,
    REFUSAL_LOOK_US = 20000,
    STACK_BYTES = 1 << 20, /* of a shard's thread; the pure rooms use a few KiB of it */
};

/* A quorum read waits this long for the peer it asked before it asks another. Well above a busy
 * neighbour's turn on the processor: hedging under load adds load. A peer that died is known
 * sooner, by its closed stream. */
static const uint64_t HEDGE_NS = 5000000;
static const uint64_t SECOND_NS = UINT64_C(1000000000);

const char *node_listen_address(const struct node *n)
{
    return n->options.listen != NULL ? n->options.listen : n->cluster.members[n->self].address;
}

uint16_t node_listen_port(const struct node *n, uint16_t published)
{
    return n->options.listen_port != 0 ? n->options.listen_port : published;
}

void node_post(struct node *n, uint32_t shard, const struct shard_command *c)
{
    struct node_shard *s = &n->shards[shard];

    while (!shard_post(s->shard, c)) {
        shard_loop_wake(&s->loop);
        (void)usleep(POST_RETRY_US);
    }
    shard_loop_wake(&s->loop);
}

void node_post_all(struct node *n, const struct shard_command *c)
{
    for (uint32_t i = 0; i < n->shards_n; i++) {
        node_post(n, i, c);
    }
}

uint64_t node_pending(const struct node *n)
{
    uint64_t pending = 0;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        pending += n->shards[i].report.pending;
    }
    return pending;
}

void node_note_load(struct node *n)
{
    struct load_sample now = {.at_ns = clock_now_ns(), .epoch = n->cluster.epoch};
    struct sysinfo machine;

    if (!worker_load_is_due(&n->load, now.at_ns)) {
        return;
    }
    for (uint32_t i = 0; i < n->shards_n; i++) {
        now.busy_ns += n->shards[i].loop.busy_ns / n->shards_n;
    }
    /* This is the load of the last minute. It stays 0 in an enclave or a sandbox. */
    if (sysinfo(&machine) == 0) {
        now.running = (uint32_t)((machine.loads[0] + (1 << SI_LOAD_SHIFT) / 2) >> SI_LOAD_SHIFT);
    }
    worker_load_add(&n->load, &now);
}

/* The clocks are read after the packets, so the first request after a sleep finds it counted. An
 * enclave makes no system call for that (RING-7). */
static void poll_shard(void *shard, struct abi_poll *io)
{
    struct node_shard *s = shard;

    if (s->ring_host != NULL) {
        shard_set_clocks(s->shard, s->ring_host->clocks);
    } else if (clock_watch(&s->clocks, io->now_ns)) {
        shard_set_clocks(s->shard, s->clocks);
    }
    shard_poll(s->shard, io);
}

static bool enter_shard(void *shard, bool waits)
{
    return worker_enter(((struct node_shard *)shard)->worker, waits);
}

static bool leave_shard(void *shard)
{
    return worker_leave(((struct node_shard *)shard)->worker);
}

static void set_memory(struct shard_config *to, const struct shard_share *share)
{
    to->memory = share->memory.p;
    to->memory_bytes = share->memory.n;
    to->pieces = share->pieces;
    to->pieces_n = share->pieces_n;
}

static enum err open_stack(struct node_shard *s, struct explain *why)
{
    s->stack = port_stack_map(STACK_BYTES);
    if (s->stack == NULL) {
        explain(why,
                "cannot map enclave memory for a worker's stack: %s; lower `enclave_memory`%s%s",
                strerror(errno), port_memory_why() == NULL ? "" : "; ",
                port_memory_why() == NULL ? "" : port_memory_why());
        return ERR_ENCLAVE_MEMORY;
    }
    return OK;
}

/*
 * An arena is longer than its shard's share of host_memory, which costs only address space. Returns
 * by how much: for what the shard borrows from others (STORE-36), and *ret_spare for what must not
 * be refused (STORE-29). The tables for both take a 32nd of its enclave memory at most, but a
 * journal always gets half a share to be replayed in.
 */
static uint64_t arena_extra(const struct node *n, uint64_t share, uint64_t *ret_spare)
{
    const struct cluster *c = &n->cluster;
    const uint64_t tables_allow = c->enclave_memory / n->threads * ARENA_PER_ENCLAVE_BYTE;
    const uint64_t replay = disk_is_inherited(n->options.disk) ? share / 2 : 0;
    const uint64_t most = tables_allow > replay ? tables_allow : replay;
    const uint64_t spare = lesser(share / 2 + SPARE_MIN + 4 * (uint64_t)c->value_max, most);
    const uint64_t borrowed =
        lesser(lesser(share + 16 * (uint64_t)c->value_max, (n->threads - 1) * share), most - spare);

    *ret_spare = (spare / SPARE_STEP + 1) * SPARE_STEP;
    return *ret_spare + (borrowed + SPARE_STEP - 1) / SPARE_STEP * SPARE_STEP;
}

/* RING-11 */
static bool is_arena_the_hosts(const struct node *n)
{
    return n->rings != NULL && n->rings->is_enclave;
}

/* The host makes rings for all shards, also if an heir has fewer threads (GROW-21). */
static uint32_t ring_of(const struct node *n, uint32_t thread)
{
    return thread * n->rings->shards / n->threads;
}

static enum err open_arena(struct node *n, uint32_t i, uint64_t *ret_most, struct explain *why)
{
    const struct node_options *o = &n->options;
    uint64_t bytes = (o->cluster->host_memory / n->threads) & ~(uint64_t)4095;
    struct arena *a = &n->shards[i].arena;
    uint64_t spare;
    enum err err;

    n->pool.bytes = bytes * n->threads;
    bytes += arena_extra(n, bytes, &spare);
    *ret_most = lesser(bytes - spare, n->pool.bytes);
    err = is_arena_the_hosts(n) ? arena_map_file(n->rings->arena[ring_of(n, i)], bytes, a)
                                : arena_map(o->arena_dir, i, bytes, a);
    if (err != OK) {
        (void)snprintf(why->text, sizeof(why->text),
                       "cannot map %llu bytes of host memory (with the reserve for deletes, %llu "
                       "of address space)%s%s: %s; lower `host_memory`%s",
                       (unsigned long long)n->pool.bytes, (unsigned long long)bytes * n->threads,
                       o->arena_dir == NULL ? "" : " in ", o->arena_dir == NULL ? "" : o->arena_dir,
                       strerror(errno), o->arena_dir == NULL ? "" : " or choose another folder");
        return ERR_HOST_MEMORY;
    }
    return OK;
}

static enum err open_io(struct node *n, uint32_t i, struct explain *why)
{
    struct node_shard *s = &n->shards[i];

    s->regions = s->arena.regions;
    if (n->rings != NULL) {
        explain(why, "no memory or descriptor for the rings");
        TRY(pktio_ring_open(n->rings, ring_of(n, i), &s->regions, &s->io));
        if (is_arena_the_hosts(n)) {
            s->ring_host = ring_host_of(n->rings->memory, ring_of(n, i));
            s->arena.backing =
                (struct arena_backing){s->io, pktio_ring_reserve, pktio_ring_release};
        }
        return OK;
    }
    if (n->dpdk != NULL) {
        return node_dpdk_open_shard(n->dpdk, i, &s->regions, &s->io, why);
    }
    return worker_ports_open(&n->ports, i, &s->regions, &s->io, why->text, sizeof(why->text));
}

/* In split mode the host has chosen already. DPDK tells its shards apart by their ports. */
static void choose_ports(struct node *n)
{
    const struct cluster *c = &n->cluster;
    struct worker_ports *p = &n->ports;

    *p = (struct worker_ports){.address = node_listen_address(n),
                               .port = node_listen_port(n, c->members[n->self].data_port),
                               .workers = n->threads,
                               .is_shared = n->threads == 1,
                               .has_shm = n->options.has_shm};
    if (n->rings != NULL) {
        const volatile struct ring_page *page = (const void *)n->rings->memory;

        p->index_key = page->index_key;
        p->is_shared |= page->shares_port != 0;
        p->takes_parcels = page->takes_parcels != 0;
    } else if (n->dpdk == NULL) {
        entropy_fill(&p->index_key, sizeof(p->index_key));
        p->index_key |= 1;
        p->is_shared = p->takes_parcels = true;
    }
}

/* The configuration in force, as a shard needs it. */
static struct replica_members members_of(const struct node *n)
{
    const struct cluster *c = &n->cluster;
    struct replica_members m = {
        .epoch = c->epoch,
        .level = c->level,
        .self = n->self,
        .members_n = (uint8_t)c->members_n,
        .value_max = c->value_max,
        .eviction = c->eviction,
        .groups_n = c->groups_n,
        .groups_first = c->groups_first,
        .uses_hash_tags = c->uses_hash_tags,
        .shards_by_key = c->shards_by_key,
        .is_split_due = cluster_is_split_due(c),
        .shards_n = c->shards,
        .has_split_shards = c->shards_first != 0,
        .shares_threads = cluster_sharing_members(c) != 0,
        .returning = {c->returning.heirs, c->returning.sources, c->returning.groups}};

    for (uint32_t i = 0; i < c->members_n; i++) {
        m.incarnations[i] = c->members[i].incarnation;
    }
    for (uint32_t i = 0; i < c->groups_n; i++) {
        m.groups[i] = (struct replica_group_members){c->groups[i].voters, c->groups[i].learners,
                                                     c->groups[i].settle};
    }
    return m;
}

static void allow_parcels(const struct node *n)
{
    for (uint32_t i = 0; i < n->shards_n; i++) {
        atomic_store(&n->shards[i].io->packs, n->cluster.level >= LEVEL_0_9);
    }
}

void node_reconfigure(struct node *n)
{
    const struct replica_members m = members_of(n);
    const struct shard_command c = {.kind = SHARD_RECONFIGURE, .members = &m};

    disk_follow(n->options.disk, &n->cluster, n->self);
    allow_parcels(n);
    node_post_all(n, &c);
}

static void wake_shard(void *loop)
{
    shard_loop_wake(loop);
}

/* The CAS must hear of a disk that is of no use, or it would call for it again and again. */
static enum err open_disk(struct node *n, struct explain *why)
{
    struct disk_user users[SHARDS_MAX];
    enum err err;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        struct node_shard *s = &n->shards[i];

        users[i] = (struct disk_user){.number = i,
                                      .value_max = n->cluster.value_max,
                                      .shard = s->shard,
                                      .wake = wake_shard,
                                      .ctx = &s->loop,
                                      .stack = {s->stack, STACK_BYTES}};
    }
    err = disk_attach(n->options.disk, users, n->shards_n, why);
    for (int k = 0; k < REFUSAL_LOOKS && disk_has_untold_refusal(n->options.disk); k++) {
        renewal_report(n->options.renewal,
                       &(struct renewal_standing){.installed = n->cluster.epoch}, &n->cluster);
        (void)usleep(REFUSAL_LOOK_US);
    }
    return err;
}

static enum err open_shard(struct node *n, uint32_t i, struct explain *why)
{
    const struct cluster *c = &n->cluster;
    const struct replica_members members = members_of(n);
    struct node_shard *s = &n->shards[i];
    struct shard_config config = {
        .shard = i,
        .incarnation = c->members[n->self].incarnation,
        .members = &members,
        .shards_n = n->threads,
        .datagram_bytes = c->datagram_bytes,
        .value_max = c->value_max,
        .sessions_max = RPC_SESSIONS_MAX,
        .pool = &n->pool,
        .hedge_ns = HEDGE_NS,
        .sync_ns = n->options.sync_pages == 0 ? 0 : SECOND_NS / n->options.sync_pages,
        .collect_again_ns = SECOND_NS,
        .collect_ns = n->options.collect_rounds == 0 ? 0 : SECOND_NS / n->options.collect_rounds};
    enum err err;

    memcpy(config.cluster_id, c->id, sizeof(config.cluster_id));
    config.absence_key = n->absence_key;
    TRY(open_stack(s, why));
    TRY(open_arena(n, i, &config.arena_most, why));
    TRY(open_io(n, i, why));
    set_memory(&config, &n->options.memory->shards[i]);
    config.regions = s->regions;
    config.reserve = arena_needs_reserving(&s->arena) ? arena_reserve : NULL;
    config.host = &s->arena;
    if (n->workers != NULL) {
        config.exchange = workers_exchange(n->workers, i);
    }
    err = shard_open(&config, &s->shard);
    if (n->workers != NULL) {
        s->worker = &n->workers->workers[i];
        s->worker->shard = s->shard;
        s->worker->wake = wake_shard;
        s->worker->wake_ctx = &s->loop;
    }
    if (err != OK) {
        explain(why,
                "cannot start shard %u: %s; it has %zu bytes of enclave memory: raise "
                "`enclave_memory`, or "
                "lower `host_memory` or `shards`",
                i, err_text(err), n->options.memory->share);
    }
    return err;
}

static enum err start_shard(struct node *n, uint32_t i, struct explain *why)
{
    const struct cluster *c = &n->cluster;
    struct node_shard *s = &n->shards[i];
    bool has_place = n->options.cpus != NULL && n->options.cpus->n > 0;

    s->loop = (struct shard_loop){
        .shard = s,
        .poll = poll_shard,
        .enter = s->worker != NULL ? enter_shard : NULL,
        .leave = s->worker != NULL ? leave_shard : NULL,
        /* Threads that never sleep have nothing to gain from each other. */
        .crew = s->io->inbox != NULL && n->options.polling != SHARD_LOOP_BUSY ? &n->crew : NULL,
        .worker = i,
        .io = s->io,
        .arena = &s->arena,
        .polling = n->options.polling,
        .is_pinned = has_place,
        .cpu =
            has_place ? cpus_of_shard(n->options.cpus, c->members[n->self].node, n->threads, i) : 0,
        .notify_fd = n->notify_fd,
        .stack = s->stack,
        .stack_bytes = STACK_BYTES};
    if (shard_loop_start(&s->loop) != OK) {
        explain(why, "cannot start the thread of shard %u: %s", i, strerror(errno));
        return ERR_IO;
    }
    s->running = true;
    return OK;
}

static void stop_shard(struct node_shard *s)
{
    if (s->running) {
        shard_loop_stop(&s->loop);
    }
    shard_disk_close(s->shard);
}

static void close_shard(struct node_shard *s)
{
    shard_close(s->shard);
    if (s->io != NULL) {
        s->io->ops->close(s->io);
    }
    if (s->arena.regions.arena != NULL) {
        arena_unmap(&s->arena);
    }
    if (s->stack != NULL) {
        port_stack_unmap(s->stack, STACK_BYTES);
    }
}

/* Gramine tells the size of the enclave, of which the program and its libraries need a part. Host
 * memory then lies outside, as it does in files. */
static struct node_memory measure_memory(const struct node_options *o)
{
    static const uint64_t ENCLAVE_OWN = UINT64_C(400) << 20;
    struct node_memory m = {.enclave = o->cluster->enclave_memory, .host = o->cluster->host_memory};
    struct quota q;

    quota_of_process(&q);
    m.enclave_max = las_in_gramine() && q.memory > ENCLAVE_OWN ? q.memory - ENCLAVE_OWN : q.memory;
    m.enclave_max = m.enclave_max != 0 && m.enclave_max < m.enclave ? m.enclave : m.enclave_max;
    m.workers_max = enclave_workers();
    if (o->dpdk != NULL && o->dpdk->mesh_dir != NULL) { /* Its links are made for each worker. */
        m.workers_max = o->cluster->shards;
    }
    m.sum_max = las_in_gramine() || o->arena_dir != NULL ? 0 : q.memory;
    return m;
}

enum err node_start(const struct node_options *o, struct node **ret, struct explain *why)
{
    struct node *n = calloc(1, sizeof(*n));
    enum err err = OK;

    if (n == NULL) {
        explain(why, "out of memory");
        return ERR_ENCLAVE_MEMORY;
    }
    n->options = *o;
    n->cluster = *o->cluster;
    n->self = o->self;
    n->threads = cluster_threads(o->cluster, o->self);
    n->load.cores = quota_usable_cores();
    n->load.machine_cores = (uint32_t)get_nprocs();
    n->rings = o->rings;
    n->started_ns = clock_now_ns();
    n->memory = measure_memory(o);
    n->notify_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (arena_survive_faults() != OK) {
        explain(why, "cannot handle SIGBUS: %s", strerror(errno));
        err = ERR_IO;
    }
    if (err == OK && o->dpdk != NULL) {
        err = node_dpdk_open(o->dpdk, &n->cluster, n->self, &n->dpdk, why);
    }
    choose_ports(n);
    if (err == OK && n->threads > 1 && (n->workers = workers_new(n->threads)) == NULL) {
        explain(why, "out of memory");
        err = ERR_ENCLAVE_MEMORY;
    }
    entropy_fill(n->absence_key, sizeof(n->absence_key));
    for (uint32_t i = 0; i < n->threads && err == OK; i++) {
        n->shards_n++;
        err = open_shard(n, i, why);
    }
    wipe(n->absence_key, sizeof(n->absence_key));
    if (err == OK) {
        allow_parcels(n);
        err = open_disk(n, why);
    }
    for (uint32_t i = 0; i < n->shards_n && err == OK; i++) {
        err = start_shard(n, i, why);
    }
    disk_follow(o->disk, &n->cluster, n->self);
    err = err == OK ? disk_start(o->disk, why) : err;
    if (err != OK) {
        node_stop(n);
        return err;
    }
    *ret = n;
    return OK;
}

void node_stop(struct node *n)
{
    if (n == NULL) {
        return;
    }
    disk_stop(n->options.disk);
    /* Any thread may run any shard (JOB-4), so all of them end before a shard does. */
    for (uint32_t i = 0; i < n->shards_n; i++) {
        if (n->shards[i].running) {
            shard_loop_join(&n->shards[i].loop);
        }
    }
    /* Freeing a large store may take longer than a supervisor waits, so the journals come first. */
    for (uint32_t i = 0; i < n->shards_n; i++) {
        stop_shard(&n->shards[i]);
        shard_close_jobs(n->shards[i].shard);
    }
    for (uint32_t i = 0; i < n->shards_n; i++) {
        close_shard(&n->shards[i]);
    }
    worker_ports_close(&n->ports);
    workers_free(n->workers);
    node_dpdk_close(n->dpdk);
    if (n->notify_fd >= 0) {
        (void)close(n->notify_fd);
    }
    free(n);
}
