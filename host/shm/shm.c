// SPDX-License-Identifier: Apache-2.0
/* Datagrams through the links, their bells, and their end. */
#include "common/copy_in.h"
#include "host/shm/shm_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

enum { EVENTS_MAX = 32, UNANSWERED_MAX = 4 };

static bool can_receive(const struct shm_link *l)
{
    return l->memory != NULL && l->state != SHM_ENDED;
}

/* ---- the end of links ---- */

static void end_link(struct shm *s, struct shm_link *l)
{
    l->state = SHM_ENDED;
    s->has_ended_links = true;
}

static void break_link(struct shm *s, struct shm_link *l)
{
    s->counters.broken++;
    end_link(s, l);
}

static void free_link(struct shm *s, struct shm_link *l)
{
    (void)close(l->socket);
    if (l->memory != NULL) {
        (void)munmap(l->memory, SHM_MEMORY_BYTES);
        s->counters.links--;
    }
    *l = s->links[--s->links_n];
}

static void free_ended_links(struct shm *s)
{
    for (uint32_t i = s->links_n; i-- > 0;) {
        struct shm_link *l = &s->links[i];

        if (l->state == SHM_ENDED) {
            /* Closing does neither of these while the child of a fork has the socket, too. */
            (void)epoll_ctl(s->epoll, EPOLL_CTL_DEL, l->socket, NULL);
            (void)shutdown(l->socket, SHUT_RDWR);
            free_link(s, l);
        }
    }
    s->has_ended_links = false;
}

/* SHM-7 */
static void sweep(struct shm *s, uint64_t now_ns)
{
    for (struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
        uint64_t life_ns = l->memory == NULL ? 0 : SHM_LIFE_NS;

        if (now_ns >= l->began_ns + life_ns + SHM_PATIENCE_NS ||
            (l->was_silent && !ring_is_ready(&l->in))) {
            end_link(s, l);
        }
        l->was_silent = l->unanswered >= UNANSWERED_MAX;
    }
    s->listener_rests = s->listener_rests && !shm_watch(s, s->listener);
    s->sweep_at_ns = now_ns + SHM_PATIENCE_NS;
}

/* ---- datagrams ---- */

static struct shm_link *link_to(struct shm *s, uint64_t now_ns, const struct abi_addr *to,
                                uint8_t receiver)
{
    for (struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
        if (shm_same_addr(&l->addr, to) && (l->receiver == 0 || l->receiver == receiver) &&
            l->state < SHM_HUNG_UP && now_ns < l->began_ns + SHM_LIFE_NS) {
            return l;
        }
    }
    return NULL;
}

bool shm_send(struct shm *s, uint64_t now_ns, const struct abi_addr *to, struct bytes datagram)
{
    const struct ring_record record = {.kind = RING_PACKET, .len = (uint32_t)datagram.n};
    const uint8_t receiver = index_receiver(index_of_datagram(datagram));
    struct shm_link *l = link_to(s, now_ns, to, receiver);
    uint8_t *room;

    if (l == NULL) {
        shm_follow(s, now_ns, to, receiver);
        return false;
    }
    room = l->state == SHM_OPEN ? ring_reserve(&l->out, record.len) : NULL;
    if (room == NULL) {
        if (l->out.bad != 0) {
            break_link(s, l);
        }
        return false;
    }
    memcpy(room, datagram.p, datagram.n);
    ring_add(&l->out, &record);
    l->has_unpublished = true;
    l->unanswered++;
    s->counters.sent++;
    return true;
}

/* SHM-6: a bell that cannot be sent is of no use, because others wait unread or nobody is there. */
void shm_flush(struct shm *s)
{
    for (struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
        if (l->has_unpublished) {
            l->has_unpublished = false;
            ring_publish(&l->out);
            if (ring_must_wake(&l->out)) {
                s->counters.bells++;
                (void)send(l->socket, "", 1, MSG_NOSIGNAL);
            }
        }
    }
}

/* SHM-5. Adds to the `n` packets of this burst, and returns their new number. */
static uint32_t drain(struct shm_link *l, uint8_t *buffer, struct abi_packet *packets, uint32_t n)
{
    struct ring_record r;
    uint32_t at;

    for (; n < BURST_MAX && ring_next(&l->in, &r, &at); n++) {
        uint32_t off = n == 0 ? 0 : packets[n - 1].off + packets[n - 1].len;

        copy_in(buffer + off, l->in.data + at, r.len);
        packets[n] = (struct abi_packet){.off = off, .len = r.len, .addr = l->addr};
    }
    ring_release(&l->in);
    return n;
}

uint32_t shm_receive(struct shm *s, uint8_t buffer[static SHM_BURST_BYTES], struct abi_packet *ret)
{
    uint32_t n = 0;

    /* After a full burst the next link is first, so that none can starve the others. */
    for (uint32_t i = 0; i < s->links_n && n < BURST_MAX; i++) {
        struct shm_link *l;

        s->turn = s->turn + 1 < s->links_n ? s->turn + 1 : 0;
        l = &s->links[s->turn];
        if (!can_receive(l) || !ring_is_ready(&l->in)) {
            continue;
        }
        n = drain(l, buffer, ret, n);
        l->unanswered = 0;
        l->was_silent = false;
        if (l->in.bad != 0) {
            break_link(s, l);
        } else if (l->state == SHM_AWAITS_USE) {
            l->state = SHM_OPEN;
        }
    }
    s->counters.received += n;
    return n;
}

/* ---- waiting ---- */

static void on_readable(struct shm *s, uint64_t now_ns, struct shm_link *l)
{
    char bells[64];

    if (l->memory == NULL) {
        if (!shm_greet(s, now_ns, l)) {
            end_link(s, l);
        }
    } else if (recv(l->socket, bells, sizeof(bells), 0) <= 0) {
        l->state = SHM_HUNG_UP;
        if (!ring_is_ready(&l->in)) {
            end_link(s, l);
        }
    }
}

bool shm_serve(struct shm *s, uint64_t now_ns)
{
    struct epoll_event events[EVENTS_MAX];
    int n = epoll_wait(s->epoll, events, EVENTS_MAX, 0);
    bool has_udp = false;

    for (int i = 0; i < n; i++) {
        int fd = events[i].data.fd;

        has_udp = has_udp || fd == s->udp;
        if (fd == s->listener) {
            shm_accept(s, now_ns);
        }
        for (struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
            if (l->socket == fd && l->state != SHM_ENDED) {
                on_readable(s, now_ns, l);
            }
        }
    }
    if (now_ns >= s->sweep_at_ns) {
        sweep(s, now_ns);
    }
    if (s->has_ended_links) {
        free_ended_links(s);
    }
    return has_udp;
}

bool shm_is_ready(const struct shm *s)
{
    for (const struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
        if (can_receive(l) && ring_is_ready(&l->in)) {
            return true;
        }
    }
    return false;
}

bool shm_doze(struct shm *s)
{
    s->dozes = true;
    for (struct shm_link *l = s->links; l < s->links + s->links_n; l++) {
        if (can_receive(l) && !ring_doze(&l->in)) {
            return false;
        }
    }
    return true;
}

void shm_awake(struct shm *s)
{
    for (struct shm_link *l = s->links; s->dozes && l < s->links + s->links_n; l++) {
        if (can_receive(l)) {
            ring_awake(&l->in);
        }
    }
    s->dozes = false;
}

/* ---- life ---- */

struct shm *shm_open_beside(int udp)
{
    struct shm *s = calloc(1, sizeof(*s));

    if (s == NULL) {
        return NULL;
    }
    s->udp = udp;
    s->listener = -1;
    s->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (s->epoll < 0 || !shm_watch(s, udp)) {
        shm_close(s);
        return NULL;
    }
    return s;
}

void shm_close(struct shm *s)
{
    int saved = errno;

    if (s == NULL) {
        return;
    }
    while (s->links_n > 0) {
        free_link(s, &s->links[0]);
    }
    if (s->listener >= 0) {
        (void)close(s->listener);
    }
    if (s->epoll >= 0) {
        (void)close(s->epoll);
    }
    free(s);
    errno = saved;
}

int shm_fd(const struct shm *s)
{
    return s->epoll;
}

const struct shm_counters *shm_counters(const struct shm *s)
{
    return &s->counters;
}
