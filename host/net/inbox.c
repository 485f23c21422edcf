// SPDX-License-Identifier: Apache-2.0
#include "host/net/inbox.h"

#include "boundary/ring.h"
#include "common/check.h"
#include "common/index_shard.h"
#include "os/net/udp_batch.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

enum {
    INBOX_BYTES = 1 << 20, /* Its pages are touched only when datagrams are handed over. */
    MAPPED_BYTES = RING_PAGE + INBOX_BYTES,
    COPIES_OFF = UDP_BATCH * UDP_BUFFER, /* behind what the socket receives into */
};

struct inbox {
    pthread_mutex_t lock; /* for the rest of this paragraph, and for both ends of the ring */
    struct ring in, out;
    bool is_asleep, is_rung;

    _Atomic bool has_datagrams;
    int bell; /* an eventfd, which is readable while is_rung is set */
    uint8_t *memory;

    /* These belong to the worker. */
    struct inboxes *all;
    uint8_t *rx;
    uint64_t rx_bytes;
    uint32_t worker;
    bool keeps_others;
    bool has_dozed;
    bool was_first;   /* The inbox gave the last burst, so the socket has the next turn. */
    bool may_be_more; /* The last burst of the socket was not empty. */
};

struct inboxes {
    uint32_t n;
    struct inbox *of[SHARDS_MAX];
};

/* Returns false if the inbox is full. The datagram is then lost, and its sender repeats it. */
static bool hand_over(struct inbox *to, const struct abi_packet *packet, const uint8_t *datagram)
{
    const struct ring_record r = {.kind = RING_PACKET, .len = packet->len, .addr = packet->addr};
    uint8_t *copy;

    (void)pthread_mutex_lock(&to->lock);
    copy = ring_reserve(&to->in, r.len);
    if (copy != NULL) {
        memcpy(copy, datagram, r.len);
        ring_add(&to->in, &r);
        ring_publish(&to->in);
        atomic_store_explicit(&to->has_datagrams, true, memory_order_relaxed);
        if (to->is_asleep && !to->is_rung) {
            to->is_rung = eventfd_write(to->bell, 1) == 0;
        }
    }
    (void)pthread_mutex_unlock(&to->lock);
    return copy != NULL;
}

void inbox_hand_over(struct pktio *io, uint32_t worker, const struct abi_packet *packet)
{
    const struct inbox *own = io->inbox;
    const bool has_room = hand_over(own->all->of[worker], packet, own->rx + packet->off);

    pktio_count(has_room ? &io->counters.rx_handed : &io->counters.rx_dropped, 1);
}

/* The shard itself refuses a descriptor that is out of range, or an index that it never gave. */
uint32_t inbox_worker_of(const struct inbox *inbox, const struct abi_packet *packet)
{
    uint32_t index;

    if (packet->len > DATAGRAM_MAX || (uint64_t)packet->off + packet->len > inbox->rx_bytes) {
        return inbox->worker;
    }
    index = index_of_datagram((struct bytes){inbox->rx + packet->off, packet->len});
    return (index & INDEX_SHARED_PORT) == 0 ? inbox->worker : index_shard(index, inbox->all->n);
}

bool inbox_is_behind(const struct inbox *inbox, uint32_t worker)
{
    return atomic_load_explicit(&inbox->all->of[worker]->has_datagrams, memory_order_relaxed);
}

void inbox_keep_others(struct inbox *inbox)
{
    inbox->keeps_others = true;
}

static uint32_t receive_from_network(struct pktio *io, struct abi_packet *to)
{
    struct inbox *own = io->inbox;
    const uint32_t got = io->ops->rx(io, to);
    uint32_t n = 0;

    own->may_be_more = got > 0;
    if (own->keeps_others && got < BURST_MAX) {
        return got;
    }
    for (uint32_t i = 0; i < got && i < BURST_MAX; i++) {
        const uint32_t worker = inbox_worker_of(own, &to[i]);

        if (worker == own->worker) {
            to[n++] = to[i];
        } else {
            inbox_hand_over(io, worker, &to[i]);
        }
    }
    return n;
}

static uint32_t receive_from_workers(struct inbox *own, struct abi_packet *to)
{
    struct ring_record r;
    uint32_t n = 0, off = COPIES_OFF, at;

    if (!own->has_dozed && !atomic_load_explicit(&own->has_datagrams, memory_order_relaxed)) {
        return 0;
    }
    (void)pthread_mutex_lock(&own->lock);
    if (own->is_rung) {
        (void)eventfd_read(own->bell, &(eventfd_t){0});
    }
    own->has_dozed = own->is_asleep = own->is_rung = false;
    while (n < BURST_MAX && ring_next(&own->out, &r, &at)) {
        memcpy(own->rx + off, own->out.data + at, r.len);
        to[n++] = (struct abi_packet){.off = off, .len = r.len, .addr = r.addr};
        off += r.len;
    }
    ring_release(&own->out);
    atomic_store_explicit(&own->has_datagrams, ring_is_ready(&own->out), memory_order_relaxed);
    (void)pthread_mutex_unlock(&own->lock);
    return n;
}

uint32_t inbox_receive(struct pktio *io, struct abi_packet *to)
{
    struct inbox *own = io->inbox;
    uint32_t n = own->was_first ? receive_from_network(io, to) : 0;

    if (n == 0) {
        n = receive_from_workers(own, to);
        if (n > 0) {
            own->was_first = true;
            return n;
        }
        if (!own->was_first) {
            n = receive_from_network(io, to);
        }
    }
    own->was_first = false;
    return n;
}

bool inbox_doze(struct inbox *inbox)
{
    bool is_empty;

    if (inbox->may_be_more) { /* The rest of a train does not make the socket readable. */
        return false;
    }
    (void)pthread_mutex_lock(&inbox->lock);
    is_empty = !ring_is_ready(&inbox->out);
    inbox->has_dozed = true;
    inbox->is_asleep = is_empty;
    (void)pthread_mutex_unlock(&inbox->lock);
    return is_empty;
}

int inbox_fd(const struct inbox *inbox)
{
    return inbox->bell;
}

static void close_inbox(struct inbox *inbox)
{
    if (inbox->memory != MAP_FAILED) {
        (void)munmap(inbox->memory, MAPPED_BYTES);
    }
    if (inbox->bell >= 0) {
        (void)close(inbox->bell);
    }
    free(inbox);
}

static struct inbox *open_inbox(struct inboxes *all)
{
    struct inbox *inbox = malloc(sizeof(*inbox));

    if (inbox == NULL) {
        return NULL;
    }
    *inbox = (struct inbox){.lock = PTHREAD_MUTEX_INITIALIZER, .all = all};
    inbox->bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    inbox->memory =
        mmap(NULL, MAPPED_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (inbox->bell < 0 || inbox->memory == MAP_FAILED) {
        close_inbox(inbox);
        return NULL;
    }
    inbox->in = inbox->out = ring_at(inbox->memory, INBOX_BYTES, DATAGRAM_MAX);
    return inbox;
}

struct inboxes *inboxes_open(uint32_t workers)
{
    struct inboxes *all = calloc(1, sizeof(*all));

    CHECK(workers <= SHARDS_MAX);
    for (; all != NULL && all->n < workers; all->n++) {
        all->of[all->n] = open_inbox(all);
        if (all->of[all->n] == NULL) {
            inboxes_close(all);
            return NULL;
        }
    }
    return all;
}

void inboxes_close(struct inboxes *all)
{
    for (uint32_t i = 0; all != NULL && i < all->n; i++) {
        close_inbox(all->of[i]);
    }
    free(all);
}

void inboxes_attach(struct inboxes *all, uint32_t worker, const struct abi_regions *regions,
                    struct pktio *io)
{
    CHECK(worker < all->n && regions->rx_bytes >= COPIES_OFF + BURST_MAX * ABI_PACKET_STRIDE);
    io->inbox = all->of[worker];
    io->inbox->worker = worker;
    io->inbox->rx = regions->rx;
    io->inbox->rx_bytes = regions->rx_bytes;
}
