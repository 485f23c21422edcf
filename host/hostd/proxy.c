// SPDX-License-Identifier: Apache-2.0
#include "host/hostd/proxy.h"

#include "common/check.h"
#include "host/hostd/hostd.h"
#include "host/net/bell.h"
#include "os/clock.h"
#include "os/patience.h"

#include <poll.h>

enum {
    EVENTS_MAX = 128,
    TURN_RECORDS = 512,
    NAP_NS = 50000, /* while the gateway is awake */
    TICK_MS = 1000,
    LAST_OUTPUT_MS = 2000,
};

struct proxy_record {
    STAILQ_ENTRY(proxy_record) link;
    struct ring_record record;
    uint8_t payload[];
};

static bool push(struct proxy *p, const struct ring_record *r, const void *payload)
{
    uint8_t *to = ring_reserve(&p->to_gateway, r->len);

    if (to != NULL) {
        bytes_copy(to, (struct bytes){payload, r->len});
        ring_add(&p->to_gateway, r);
    }
    return to != NULL;
}

/* No socket is read while there is a backlog, which bounds it. */
void proxy_send(struct proxy *p, struct ring_record r, const void *payload)
{
    struct proxy_record *late;

    if (STAILQ_EMPTY(&p->backlog) && push(p, &r, payload)) {
        return;
    }
    late = malloc(sizeof(*late) + r.len);
    CHECK(late != NULL);
    late->record = r;
    bytes_copy(late->payload, (struct bytes){payload, r.len});
    STAILQ_INSERT_TAIL(&p->backlog, late, link);
}

static int bell_of(const struct proxy *p)
{
    return handover_lane_bell(p->handover, p->lane);
}

static volatile struct ring_host *hints_of(const struct proxy *p)
{
    return ring_host_of(p->handover->memory, p->lane);
}

static void publish(struct proxy *p)
{
    struct proxy_record *late;

    while ((late = STAILQ_FIRST(&p->backlog)) != NULL && push(p, &late->record, late->payload)) {
        STAILQ_REMOVE_HEAD(&p->backlog, link);
        free(late);
    }
    hints_of(p)->now_ns = clock_wall_ns(); /* RING-15 */
    if (p->to_gateway.shared->produced != p->to_gateway.own) {
        ring_publish(&p->to_gateway);
        if (ring_must_wake(&p->to_gateway)) {
            bell_ring(bell_of(p));
        }
    }
}

/* RING-14: this waits for no socket and no ring, because the gateway waits for it. */
static bool take_records(struct proxy *p)
{
    struct ring_record r;
    uint32_t n = 0, off;

    for (; n < TURN_RECORDS && ring_next(&p->to_host, &r, &off); n++) {
        p->is_resting = r.kind == SOCKET_REST;
        if (r.kind == SOCKET_DATAGRAM) {
            proxy_udp_send(p, &r, p->to_host.data + off);
            continue;
        }
        proxy_udp_flush(p);
        if (r.kind == SOCKET_CLOSE_PORT) {
            proxy_udp_close(p, r.stream);
        } else if (r.kind != SOCKET_REST) {
            proxy_tcp_take(p, &r, (struct bytes){p->to_host.data + off, r.len});
        }
    }
    proxy_udp_flush(p);
    ring_release(&p->to_host);
    return n > 0;
}

/* Returns whether the doorbell has rung. */
static bool serve_sockets(struct proxy *p, uint64_t wait_ns)
{
    static atomic_bool is_coarse;
    struct epoll_event events[EVENTS_MAX];
    const int n = patience_wait_noting(&is_coarse, p->epoll, events, EVENTS_MAX, wait_ns);
    bool has_rung = false;

    for (int i = 0; i < n; i++) {
        struct proxy_source *s = events[i].data.ptr;

        if (s != NULL) {
            s->ready(p, s, events[i].events);
        } else {
            has_rung = true;
        }
    }
    return has_rung;
}

/* RING-6. False: the gateway has ended. */
static bool take_turn(struct proxy *p)
{
    const bool was_busy = take_records(p);
    bool naps, has_rung;
    uint64_t wait_ns;

    publish(p);
    naps = !p->is_resting && *(const volatile uint32_t *)&p->to_gateway.shared->asleep == 0;
    hints_of(p)->naps = naps;
    wait_ns = naps ? NAP_NS : TICK_MS * UINT64_C(1000000);
    wait_ns = was_busy || !ring_doze(&p->to_host) ? 0 : wait_ns;
    if (STAILQ_EMPTY(&p->backlog)) {
        has_rung = serve_sockets(p, wait_ns);
    } else {
        has_rung = ppoll(&(struct pollfd){bell_of(p), POLLIN, 0}, 1, &(struct timespec){0, NAP_NS},
                         NULL) > 0;
    }
    ring_awake(&p->to_host);
    publish(p);
    return !has_rung || bell_clear(bell_of(p));
}

static void send_last_output(struct proxy *p)
{
    const uint64_t until_ms = clock_now_ms() + LAST_OUTPUT_MS;

    (void)epoll_ctl(p->epoll, EPOLL_CTL_DEL, bell_of(p), NULL);
    while (take_records(p)) {
    }
    proxy_tcp_abandon(p);
    while (p->closing_n > 0 && clock_now_ms() < until_ms) {
        (void)serve_sockets(p, NAP_NS);
    }
}

static void *run_lane(void *p)
{
    while (take_turn(p)) {
    }
    send_last_output(p);
    return NULL;
}

/* False: errno says why. */
static bool open_lane(struct proxy *p, const struct handover *h, uint32_t lane)
{
    p->handover = h;
    p->lane = lane;
    p->is_resting = lane > 0;
    p->to_gateway = socket_ring_of(h->memory, lane, RING_TO_REPLICA);
    p->to_host = socket_ring_of(h->memory, lane, RING_TO_HOST);
    STAILQ_INIT(&p->backlog);
    p->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (p->epoll < 0 || epoll_ctl(p->epoll, EPOLL_CTL_ADD, bell_of(p),
                                  &(struct epoll_event){.events = EPOLLIN}) != 0) {
        return false;
    }
    errno = lane == 0 ? 0 : pthread_create(&p->thread, NULL, run_lane, p);
    return errno == 0;
}

bool proxy_run(const struct handover *h, pid_t gateway)
{
    static struct proxy *lanes; /* The process exits afterwards. */
    uint64_t tick_ms = 0;

    lanes = calloc(h->shards, sizeof(*lanes));
    for (uint32_t i = 0; i < h->shards; i++) {
        if (lanes == NULL || !open_lane(&lanes[i], h, i)) {
            return false;
        }
    }
    while (take_turn(&lanes[0])) {
        if (clock_now_ms() >= tick_ms) {
            tick_ms = clock_now_ms() + TICK_MS;
            hostd_tell_cpu_limit(h);
            hostd_signals_relay(h, gateway);
            proxy_tcp_resume(&lanes[0]);
        }
    }
    send_last_output(&lanes[0]);
    for (uint32_t i = 1; i < h->shards; i++) {
        (void)pthread_join(lanes[i].thread, NULL);
    }
    return true;
}
