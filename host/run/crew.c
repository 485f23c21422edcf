// SPDX-License-Identifier: Apache-2.0
#include "host/run/crew.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "host/net/inbox.h"
#include "host/run/shard_loop.h"

#include <string.h>

enum {
    BURST_BYTES = BURST_MAX * ABI_PACKET_STRIDE,
    /* So many bytes of requests take several times longer than waking a thread does. */
    BACKLOG_BYTES = 4096,
};

/* The packets of a burst that are for other workers. */
struct errands {
    uint64_t workers;
    uint32_t n;
    uint8_t worker_of[BURST_MAX];
    struct abi_packet packets[BURST_MAX];
};

void crew_join(struct shard_loop *l)
{
    const struct abi_regions *r = &l->arena->regions;

    CHECK(l->enter != nullptr && l->leave != nullptr && l->io->inbox != nullptr);
    CHECK(r->tx_bytes >= 2 * (uint64_t)BURST_BYTES && r->rx_bytes >= 3 * (uint64_t)BURST_BYTES);
    inbox_keep_others(l->io->inbox);
    atomic_store(&l->crew->loops[l->worker], l);
}

static void send_outgoing(struct shard_loop *self)
{
    struct crew_member *m = &self->member;

    if (m->outgoing_n > 0) {
        self->io->ops->tx(self->io, m->outgoing, m->outgoing_n);
        m->outgoing_n = 0;
    }
}

/* The next thread that enters the shard overwrites its packets. So they are copied to the end of
 * this thread's tx region, which no shard writes. */
static void take_output(struct shard_loop *self, const struct shard_loop *l,
                        const struct abi_poll *b)
{
    const struct abi_regions *own = &self->arena->regions;
    struct crew_member *m = &self->member;

    if (m->outgoing_n + b->tx_n > BURST_MAX) {
        send_outgoing(self);
    }
    for (const struct abi_packet *p = b->tx; p < b->tx + b->tx_n; p++) {
        struct abi_packet *copy = &m->outgoing[m->outgoing_n];

        *copy = *p;
        copy->off = (uint32_t)own->tx_bytes - BURST_BYTES + m->outgoing_n++ * ABI_PACKET_STRIDE;
        memcpy(own->tx + copy->off, l->arena->regions.tx + p->off, p->len);
    }
}

static void poll_and_leave(struct shard_loop *self, struct shard_loop *l, struct abi_poll *b)
{
    shard_loop_poll(l, b);
    take_output(self, l, b);
    atomic_store_explicit(&l->member.keeper, self, memory_order_relaxed);
    b->more |= l->leave(l->shard);
}

/* Returns false if the shard's own thread has to do it. That thread may be receiving just now, but
 * never into the end of its rx region. */
static bool visit(struct shard_loop *self, uint32_t worker, const struct errands *e)
{
    struct shard_loop *l = atomic_load(&self->crew->loops[worker]);
    struct abi_poll b;
    uint32_t bytes = 0;

    b.rx_n = b.no_growth = 0;
    for (uint32_t i = 0; i < e->n; i++) {
        if (e->worker_of[i] == worker) {
            b.rx[b.rx_n++] = e->packets[i];
            bytes += e->packets[i].len;
        }
    }
    if (l == nullptr || bytes >= BACKLOG_BYTES || inbox_is_behind(self->io->inbox, worker) ||
        !l->enter(l->shard, false)) {
        return false;
    }
    for (uint32_t i = 0, off = (uint32_t)l->arena->regions.rx_bytes - BURST_BYTES; i < b.rx_n;
         off += b.rx[i++].len) {
        memcpy(l->arena->regions.rx + off, self->arena->regions.rx + b.rx[i].off, b.rx[i].len);
        b.rx[i].off = off;
    }
    poll_and_leave(self, l, &b);
    self->member.due_ns[worker] = b.wake_at_ns;
    self->member.kept |= UINT64_C(1) << worker;
    if (b.more != 0) {
        shard_loop_wake(l);
    }
    return true;
}

/* Leaves only this worker's own packets in the block. */
static void sort_packets(struct shard_loop *self, struct errands *e)
{
    struct abi_poll *b = &self->block;
    uint32_t n = 0;

    e->workers = e->n = 0;
    for (uint32_t i = 0; i < b->rx_n; i++) {
        const uint32_t worker = inbox_worker_of(self->io->inbox, &b->rx[i]);

        if (worker == self->worker) {
            b->rx[n++] = b->rx[i];
        } else {
            e->workers |= UINT64_C(1) << worker;
            e->worker_of[e->n] = (uint8_t)worker;
            e->packets[e->n++] = b->rx[i];
        }
    }
    b->rx_n = n;
}

static void hand_over(struct shard_loop *self, uint32_t worker, const struct errands *e)
{
    for (uint32_t i = 0; i < e->n; i++) {
        if (e->worker_of[i] == worker) {
            inbox_hand_over(self->io, worker, &e->packets[i]);
        }
    }
}

/* Returns when the next timer of another shard is due. A shard that cannot be entered may only be
 * running tasks, which is no poll. So its own thread is woken, and becomes the keeper. */
static uint64_t keep_timers(struct shard_loop *self)
{
    static const struct errands none;
    struct crew_member *m = &self->member;
    uint64_t first_ns = UINT64_MAX;

    for (uint64_t rest = m->kept; rest != 0; rest &= rest - 1) {
        const uint32_t worker = (uint32_t)__builtin_ctzll(rest);
        struct shard_loop *l = atomic_load(&self->crew->loops[worker]);

        if (atomic_load_explicit(&l->member.keeper, memory_order_relaxed) != self) {
            m->kept &= ~(rest & -rest);
        } else if (m->due_ns[worker] <= self->block.now_ns && !visit(self, worker, &none)) {
            m->kept &= ~(rest & -rest);
            shard_loop_wake(l);
        } else {
            first_ns = lesser(first_ns, m->due_ns[worker]);
        }
    }
    return first_ns;
}

void crew_take_turn(struct shard_loop *l)
{
    struct abi_poll *b = &l->block;
    const uint32_t received_n = b->rx_n;
    struct errands e;

    sort_packets(l, &e);
    CHECK(l->enter(l->shard, true));
    poll_and_leave(l, l, b);
    for (uint64_t rest = e.workers; rest != 0; rest &= rest - 1) {
        const uint32_t worker = (uint32_t)__builtin_ctzll(rest);

        if (!visit(l, worker, &e)) {
            hand_over(l, worker, &e);
        }
    }
    b->wake_at_ns = lesser(b->wake_at_ns, keep_timers(l));
    send_outgoing(l);
    b->rx_n = received_n;
}
