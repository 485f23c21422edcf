// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_REPLICA_DISK_WORLD_H
#define TESTS_REPLICA_DISK_WORLD_H

/* txn_world.h with durable replicas. A disk has a size, and a flush takes virtual time. */

#include "tests/replica/txn_world.h"
#include "trusted/replica/replica_disk.h"
#include "trusted/replica/replica_space.h"

enum { DISK_UNIT = 192 << 10, WAITING_MAX = 2048 };

static const uint64_t US = 1000, MS = 1000000;

struct waiting {
    struct cluster_packet *at;
    size_t n;
};

struct test_disk {
    const uint64_t *now_ns;
    uint64_t capacity; /* It may be lowered below what is allocated, as by another program. */
    uint64_t length[JOURNAL_FILES], allocated[JOURNAL_FILES];
    bool has_overflowed;
    uint64_t flush_ns, flushes_n;
    uint64_t frozen_ns, period_ns; /* No call returns in the first part of each period. */
    uint64_t busy_until_ns;
    struct journal_calls begun, completed;
    bool loses_hints, stalls_cuts, ignores_transfers;
    struct waiting in;
};

struct disk_world {
    struct world *w;
    struct test_disk disks[CLUSTER_NODES];
    uint64_t hop_ns;
};

static inline uint64_t disk_reserve(void *disk, unsigned file, uint64_t size)
{
    struct test_disk *d = disk;
    uint64_t most = d->capacity > d->allocated[1 - file] ? d->capacity - d->allocated[1 - file] : 0;

    size = size < most ? size : most;
    d->allocated[file] = size > d->allocated[file] ? size : d->allocated[file];
    return d->allocated[file];
}

static inline void disk_transfer(void *disk, unsigned from, uint64_t bytes)
{
    struct test_disk *d = disk;

    if (!d->ignores_transfers) {
        CHECK(d->allocated[from] >= d->length[from] + bytes);
        d->allocated[from] -= bytes;
        d->allocated[1 - from] += bytes;
    }
}

static inline void disk_wait(struct test_disk *d, uint64_t ns)
{
    uint64_t at_ns = d->busy_until_ns > *d->now_ns ? d->busy_until_ns : *d->now_ns;

    if (d->period_ns != 0 && at_ns % d->period_ns < d->frozen_ns) {
        at_ns += d->frozen_ns - at_ns % d->period_ns;
    }
    d->busy_until_ns = at_ns + ns;
}

static inline void disk_append(void *disk, unsigned file, struct bytes block)
{
    struct test_disk *d = disk;

    d->length[file] += block.n;
    d->has_overflowed |= disk_reserve(d, file, d->length[file]) < d->length[file];
    disk_wait(d, 0);
}

/* A file keeps what is allocated to it. */
static inline void disk_cut(void *disk, unsigned file, uint64_t size)
{
    ((struct test_disk *)disk)->length[file] = size;
    ((struct test_disk *)disk)->begun.cuts++;
}

static inline void disk_flush(void *disk, unsigned file)
{
    (void)file;
    ((struct test_disk *)disk)->flushes_n++;
    ((struct test_disk *)disk)->begun.flushes++;
    disk_wait(disk, ((struct test_disk *)disk)->flush_ns);
}

static inline struct journal_calls disk_completed(void *disk)
{
    struct test_disk *d = disk;

    if (d->busy_until_ns <= *d->now_ns) {
        d->completed.flushes = d->begun.flushes;
        d->completed.cuts = d->stalls_cuts ? d->completed.cuts : d->begun.cuts;
    }
    return d->completed;
}

static inline struct disk_world *disk_world_open(const uint64_t capacity[static CLUSTER_NODES],
                                                 uint64_t flush_ns, uint64_t plant)
{
    struct disk_world *x = calloc(1, sizeof(*x));

    CHECK(x != NULL);
    x->w = world_open(64 << 20);
    x->hop_ns = 100 * US;
    for (unsigned i = 0; i < CLUSTER_NODES; i++) {
        struct test_disk *d = &x->disks[i];
        const struct cluster_node *n = &x->w->c.nodes[i];
        const struct replica_disk_config disk = {.aead = n->aead,
                                                 .journal.disk = {.ctx = d,
                                                                  .append = disk_append,
                                                                  .cut = disk_cut,
                                                                  .flush = disk_flush,
                                                                  .completed = disk_completed},
                                                 .is_synchronous = true,
                                                 .growth_bytes = 32 << 20};

        *d = (struct test_disk){.now_ns = &x->w->c.now_ns,
                                .capacity = capacity[i],
                                .flush_ns = flush_ns,
                                .in.at = cluster_map(WAITING_MAX * sizeof(*d->in.at))};
        replica_plant(n->replica, plant);
        CHECK(replica_disk_open(n->replica, *d->now_ns, &disk) == OK);
        CHECK(replica_space_open(n->replica, &(struct replica_space_config){
                                                 d, disk_reserve, DISK_UNIT, disk_transfer}) == OK);
    }
    return x;
}

static inline void disk_world_close(struct disk_world *x)
{
    world_close(x->w);
    for (struct test_disk *d = x->disks; d < x->disks + CLUSTER_NODES; d++) {
        (void)munmap(d->in.at, WAITING_MAX * sizeof(*d->in.at));
    }
    free(x);
}

/* A full socket drops the datagram. */
static inline void waiting_add(struct waiting *q, const struct cluster_packet *p)
{
    if (q->n < WAITING_MAX) {
        memcpy(&q->at[q->n++], p, offsetof(struct cluster_packet, bytes) + p->len);
    }
}

static inline bool disk_node_collect_hint(struct test_cluster *c, struct test_disk *d, uint8_t node)
{
    struct cluster_packet *p = &c->queue[c->tail];
    struct abi_addr to;
    size_t len;

    if (!replica_disk_transmit_hint(c->nodes[node].replica, (struct mbytes){p->bytes, DATAGRAM_MAX},
                                    &to, &len)) {
        return false;
    }
    p->from = node;
    p->to = (uint8_t)(to.port - 1);
    p->len = (uint16_t)len;
    c->tail += !d->loses_hints;
    return true;
}

/* One poll of a shard, as shard_poll does it. */
static inline void disk_node_poll(struct test_cluster *c, struct test_disk *d, uint8_t node)
{
    struct replica *r = c->nodes[node].replica;

    for (size_t i = 0; i < d->in.n; i++) {
        cluster_deliver(c, &d->in.at[i]);
    }
    d->in.n = 0;
    if (replica_deadline(r) <= c->now_ns) {
        replica_tick(r, c->now_ns);
    }
    replica_disk_poll(r, c->now_ns);
    while (disk_node_collect_hint(c, d, node)) {
    }
    cluster_collect(c, node);
}

/* As world_hop. */
static inline void disk_world_hop(struct disk_world *x)
{
    struct world *w = x->w;
    struct test_cluster *c = &w->c;

    c->head = c->tail = 0;
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        disk_node_poll(c, &x->disks[i], i);
    }
    for (uint8_t i = 0; i < w->users_n; i++) {
        user_turn(&w->users[i]);
    }
    c->now_ns += x->hop_ns;
    for (const struct cluster_packet *p = c->queue; p < c->queue + c->tail; p++) {
        if (p->to < CLUSTER_NODES) {
            waiting_add(&x->disks[p->to].in, p);
        } else {
            core_receive(w->users[p->to - CLUSTER_NODES].core, c->now_ns,
                         (struct bytes){p->bytes, p->len}, cluster_addr(p->from));
        }
    }
}

static inline void disk_world_pass(struct disk_world *x, uint64_t ns)
{
    for (uint64_t i = 0; i < ns / x->hop_ns; i++) {
        disk_world_hop(x);
    }
}

#endif
