// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "gateway/rings/internal.h"
#include "host/net/bell.h"
#include "os/clock.h"
#include "os/courtesy.h"

enum {
    TURN_RECORDS = 1024,
    /* RING-6: traffic pays for spinning, as in a replica. */
    SPINS_PER_BYTE = 64,
    SPINS_MAX = 1 << 21,
    /* Signals, timers, worker threads and control connections wait so long in a busy gateway. After
     * an event the next poll comes sooner, for a login or a handshake has several steps. */
    EVENTS_NS = 50000000,
    EVENTS_SOON_NS = 5000000,
    STALL_US = 200,
};

static void relax(void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause();
#endif
}

static void earn_spins(struct rings *r, uint64_t bytes)
{
    r->spins += bytes * SPINS_PER_BYTE;
    r->spins = r->spins < SPINS_MAX ? r->spins : SPINS_MAX;
}

static void lose_host(struct rings *r)
{
    r->is_host_gone = true;
    (void)event_del(r->bell);
    host_clock_follow(NULL);
    ring_sockets_break_all(r);
}

/* One step of waiting for the host to empty the ring, or to answer. */
static void stall(struct rings *r)
{
    if (r->spins > 0) {
        r->spins--;
        relax();
    } else if (handover_is_host_gone(&r->handover)) {
        lose_host(r);
    } else {
        (void)usleep(STALL_US);
    }
}

/* ---- records ---- */

void rings_send(struct rings *r, struct ring_record record, const void *payload)
{
    uint8_t *to;

    while ((to = ring_reserve(&r->out, record.len)) == NULL) {
        if (r->is_host_gone) {
            return;
        }
        stall(r);
    }
    bytes_copy(to, (struct bytes){payload, record.len});
    ring_add(&r->out, &record);
    ring_publish(&r->out);
    earn_spins(r, record.len);
    /* A host that stops napping says so before it checks the ring. */
    atomic_thread_fence(memory_order_seq_cst);
    if (r->host->naps == 0 && ring_must_wake(&r->out)) {
        bell_ring(handover_lane_bell(&r->handover, r->index));
    }
}

static void take_record(struct rings *r, const struct ring_record *record, struct bytes payload)
{
    if (record->kind == SOCKET_DATAGRAM) {
        struct ring_port *p = (struct ring_port *)hash_table_find(&r->ports, record->stream);

        if (p != NULL) {
            p->received(p, &record->addr, payload);
        }
    } else if (record->kind == SOCKET_RESULT && payload.n == sizeof(r->result_errno)) {
        memcpy(&r->result_errno, payload.p, payload.n);
        r->result = *record;
        r->has_result = true;
    } else {
        ring_sockets_take(r, record, payload);
    }
}

void rings_exchange(struct rings *r)
{
    struct ring_record record;
    uint32_t off;

    for (int i = 0; i < TURN_RECORDS && !r->is_host_gone && ring_next(&r->in, &record, &off); i++) {
        memcpy(r->payload, r->in.data + off, record.len); /* RING-1 */
        earn_spins(r, record.len);
        take_record(r, &record, (struct bytes){r->payload, record.len});
    }
    ring_release(&r->in);
}

/* ---- waiting ---- */

static void on_wake(evutil_socket_t fd, short what, void *r)
{
    if (what == EV_READ && !bell_clear(fd)) {
        lose_host(r);
    }
}

static void sleep_for(struct rings *r, uint64_t ns)
{
    const uint64_t us = ns / 1000 + 1;
    const struct timeval after =
        us < 1000000 ? (struct timeval){0, (suseconds_t)us} : (struct timeval){1, 0};

    atomic_store(&r->is_asleep, true);
    if (!atomic_load(&r->is_called) && (r->is_host_gone || ring_doze(&r->in))) {
        (void)evtimer_add(r->timer, &after);
        /* The host's time stands while it sleeps too, so the next reading asks the system. */
        host_clock_resync();
        (void)event_base_loop(r->base, EVLOOP_ONCE);
        ring_awake(&r->in);
        r->events_at_ns = clock_now_ns() + EVENTS_NS;
    }
    atomic_store(&r->is_asleep, false);
}

bool rings_call(struct rings *r)
{
    atomic_store(&r->is_called, true);
    return atomic_load(&r->is_asleep);
}

static bool may_spin(const struct rings *r)
{
    const volatile struct ring_page *page = (const void *)r->handover.memory;

    return courtesy_is_on() && page->has_cpu_limit == 0;
}

void rings_wait(struct rings *r, const bool *has_news, uint64_t until_ns)
{
    for (;; r->spins--) {
        const uint64_t now_ns = clock_now_ns();

        if (now_ns >= r->events_at_ns) {
            (void)event_base_loop(r->base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
            r->events_at_ns = now_ns + (*has_news ? EVENTS_SOON_NS : EVENTS_NS);
            break;
        }
        if (*has_news || now_ns >= until_ns || r->ready_n > 0 || ring_is_ready(&r->in) ||
            atomic_load(&r->is_called)) {
            break;
        }
        if (r->spins == 0 || !may_spin(r)) {
            sleep_for(r, until_ns - now_ns);
            break;
        }
        relax();
    }
    if (atomic_load(&r->is_called)) {
        atomic_store(&r->is_called, false);
    }
    rings_exchange(r);
    ring_sockets_dispatch(r);
}

/* ---- ports and listeners ---- */

void ring_port_open(struct rings *r, struct ring_port *p)
{
    p->node.hash = ++r->ports_opened;
    hash_table_add(&r->ports, malloc_buckets(), &p->node);
}

void ring_port_send(struct rings *r, const struct ring_port *p, const struct abi_addr *to,
                    struct bytes datagram)
{
    rings_send(r,
               (struct ring_record){.kind = SOCKET_DATAGRAM,
                                    .stream = (uint32_t)p->node.hash,
                                    .len = (uint32_t)datagram.n,
                                    .addr = *to},
               datagram.p);
}

void ring_port_close(struct rings *r, struct ring_port *p)
{
    hash_table_remove(&r->ports, &p->node);
    rings_send(r, (struct ring_record){.kind = SOCKET_CLOSE_PORT, .stream = (uint32_t)p->node.hash},
               NULL);
}

static void ask_host(struct rings *r, struct ring_record request)
{
    r->has_result = false;
    rings_send(r, request, NULL);
}

static void await_result(struct rings *r)
{
    while (!r->has_result && !r->is_host_gone) {
        stall(r);
        rings_exchange(r);
    }
}

static bool call_host(struct rings *r, struct ring_record request)
{
    ask_host(r, request);
    await_result(r);
    errno = r->has_result ? r->result_errno : EPIPE;
    return errno == 0;
}

bool ring_listener_bind(struct rings *r, struct ring_listener *l, struct address *at,
                        bool is_shared)
{
    struct ring_record request = {.kind = is_shared ? SOCKET_BIND_SHARED : SOCKET_BIND};

    addr_from_sockaddr(&at->any, &request.addr);
    if (!call_host(r, request)) {
        return false;
    }
    request.addr.port = r->result.addr.port;
    *at = address_from_ring(&request.addr);
    l->node.hash = r->result.stream;
    hash_table_add(&r->listeners, malloc_buckets(), &l->node);
    return true;
}

bool ring_listener_listen(struct rings *r, const struct ring_listener *l)
{
    return call_host(r,
                     (struct ring_record){.kind = SOCKET_LISTEN, .stream = (uint32_t)l->node.hash});
}

void ring_listener_close(struct rings *r, struct ring_listener *l)
{
    (void)call_host(
        r, (struct ring_record){.kind = SOCKET_UNLISTEN, .stream = (uint32_t)l->node.hash});
    hash_table_remove(&r->listeners, &l->node);
}

/* ---- moving sockets, RING-16 ---- */

/* The destination is emptied too, for it may hold records of an earlier socket of that number. */
void rings_move_sockets(struct rings *first)
{
    const struct rings *end = first + first->handover.shards;
    bool has_moves = false;

    for (const struct rings *r = first; r < end; r++) {
        has_moves |= !LIST_EMPTY(&r->leaving);
    }
    if (!has_moves) {
        return;
    }
    for (struct rings *r = first; r < end; r++) {
        if (r->base != NULL) {
            ring_sockets_release(r);
            ask_host(r, (struct ring_record){.kind = SOCKET_SYNC});
        }
    }
    for (struct rings *r = first; r < end; r++) {
        if (r->base != NULL) {
            await_result(r);
        }
    }
    for (struct rings *r = first; r < end; r++) {
        ring_sockets_hand_over(r);
    }
}

/* ---- opening and closing ---- */

static void leave_lane(struct rings *r)
{
    if (r->bell != NULL) {
        event_free(r->bell);
    }
    if (r->timer != NULL) {
        event_free(r->timer);
    }
    r->base = NULL;
    r->bell = r->timer = NULL;
    hash_table_trim(&r->sockets, malloc_buckets());
    hash_table_trim(&r->listeners, malloc_buckets());
    hash_table_trim(&r->ports, malloc_buckets());
}

struct rings *rings_open_lane(struct rings *first, uint32_t index, struct event_base *base)
{
    struct rings *r = &first[index];

    CHECK(index < first->handover.shards && r->base == NULL);
    r->base = base;
    r->spins = 0;
    r->bell =
        event_new(base, handover_lane_bell(&r->handover, index), EV_READ | EV_PERSIST, on_wake, r);
    r->timer = evtimer_new(base, on_wake, r);
    if (r->bell == NULL || r->timer == NULL || event_add(r->bell, NULL) != 0) {
        leave_lane(r);
        return NULL;
    }
    return r;
}

void rings_close_lane(struct rings *r)
{
    if (r != NULL) {
        rings_send(r, (struct ring_record){.kind = SOCKET_REST}, NULL);
        leave_lane(r);
    }
}

void rings_enter(const struct rings *r)
{
    host_clock_follow(r->host);
}

struct rings *rings_open(const struct handover *h, struct event_base *base)
{
    struct rings *lanes = calloc(h->shards, sizeof(*lanes));

    if (lanes == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; i < h->shards; i++) {
        struct rings *r = &lanes[i];

        r->handover = *h;
        r->index = i;
        r->in = socket_ring_of(h->memory, i, RING_TO_REPLICA);
        r->out = socket_ring_of(h->memory, i, RING_TO_HOST);
        r->host = ring_host_of(h->memory, i);
        TAILQ_INIT(&r->ready);
    }
    if (rings_open_lane(lanes, 0, base) == NULL) {
        rings_close(lanes);
        return NULL;
    }
    rings_enter(lanes);
    return lanes;
}

void rings_close(struct rings *r)
{
    if (r == NULL) {
        return;
    }
    host_clock_follow(NULL);
    leave_lane(r);
    handover_close(&r->handover);
    free(r);
}

bool rings_is_host_gone(const struct rings *r)
{
    return r->is_host_gone;
}
