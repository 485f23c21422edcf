// SPDX-License-Identifier: Apache-2.0
#include "os/net/udp_trains.h"

#include <errno.h>
#include <netinet/udp.h>
#include <string.h>

enum { REFUSALS_MAX = 8 }; /* of trains, and none carried: the kernel has none */

/* An older kernel hands datagrams over one by one. */
void udp_trains_accept(int fd)
{
    static const int on = 1;

    (void)setsockopt(fd, IPPROTO_UDP, UDP_GRO, &on, sizeof(on));
}

uint32_t udp_train_segment(struct msghdr *h, uint32_t len)
{
    int segment = 0;

    for (struct cmsghdr *c = CMSG_FIRSTHDR(h); c != NULL; c = CMSG_NXTHDR(h, c)) {
        if (c->cmsg_level == IPPROTO_UDP && c->cmsg_type == UDP_GRO) {
            memcpy(&segment, CMSG_DATA(c), sizeof(segment));
        }
    }
    return segment > 0 && (uint32_t)segment < len ? (uint32_t)segment : len;
}

static struct udp_narrow *narrow_of(struct udp_sender *s, const struct udp_departing *p)
{
    const uint8_t *b = (const uint8_t *)&p->name;
    uint32_t hash = 0;

    for (socklen_t i = 0; i < p->name_len; i++) {
        hash = (hash ^ b[i]) * 16777619U;
    }
    return &s->narrow[(hash ^ hash >> 16) % UDP_NARROW];
}

/* Whether a train may begin with this datagram. One that refused a train is asked again after a
 * while: routes change. */
static bool may_lead(struct udp_sender *s, const struct udp_departing *p)
{
    struct udp_narrow *w;

    if (s->refused == 0 || !s->has_trains) {
        return s->has_trains;
    }
    w = narrow_of(s, p);
    if (w->left == 0 || memcmp(&w->name, &p->name, p->name_len) != 0) {
        return true;
    }
    w->left--;
    return false;
}

/* A train is joined by what has the length of its first datagram; a shorter one ends it. But a
 * kernel that forwards to a narrower link drops a train whole, so the short PINGs that are to find
 * that out (RPC-27) do not travel behind long datagrams. */
static bool joins(const struct mmsghdr *m, uint32_t bytes, const struct udp_departing *p)
{
    enum { PINGS_BYTES = 50, ANY_PATH_BYTES = 548 }; /* with a PING and a PONG; within 576 of IP */
    const struct msghdr *h = &m->msg_hdr;
    size_t first = h->msg_iov[0].iov_len;

    return (p->len > PINGS_BYTES || first <= ANY_PATH_BYTES) &&
           h->msg_iov[h->msg_iovlen - 1].iov_len == first && p->len <= first &&
           bytes + p->len <= UDP_TRAIN_MAX && h->msg_namelen == p->name_len &&
           memcmp(h->msg_name, &p->name, p->name_len) == 0;
}

static void mark_train(struct mmsghdr *m, struct udp_control *control)
{
    struct msghdr *h = &m->msg_hdr;
    uint16_t segment = (uint16_t)h->msg_iov[0].iov_len;
    struct cmsghdr *c;

    h->msg_control = control->bytes;
    h->msg_controllen = CMSG_SPACE(sizeof(segment));
    c = CMSG_FIRSTHDR(h);
    c->cmsg_level = IPPROTO_UDP;
    c->cmsg_type = UDP_SEGMENT;
    c->cmsg_len = CMSG_LEN(sizeof(segment));
    memcpy(CMSG_DATA(c), &segment, sizeof(segment));
}

void udp_train_gather(struct udp_sender *s, uint32_t first, bool *taken)
{
    const struct udp_departing *leader = &s->packets[first];
    struct mmsghdr *m = &s->msgs[s->msgs_n];
    struct msghdr *h = &m->msg_hdr;
    uint32_t bytes = leader->len;

    if (!may_lead(s, leader)) {
        return;
    }
    for (uint32_t k = first + 1; k < s->n; k++) {
        const struct udp_departing *p = &s->packets[k];

        if (p->receiver != leader->receiver) {
            continue;
        }
        if (!taken[k] && joins(m, bytes, p)) {
            taken[k] = true;
            bytes += p->len;
            h->msg_iov[h->msg_iovlen++] = (struct iovec){.iov_base = p->p, .iov_len = p->len};
        } else if (!taken[k] && p->name_len == leader->name_len &&
                   memcmp(&p->name, &leader->name, leader->name_len) == 0) {
            break; /* what follows must not overtake it */
        }
    }
    if (h->msg_iovlen > 1) {
        mark_train(m, &s->control[s->msgs_n]);
    }
}

/* The kernel refuses a train. The reason is the way there, which is narrower than the datagrams or
 * leads through a tunnel, or it has none at all: then it has refused some and carried none. */
static void note_refusal(struct udp_sender *s, const struct msghdr *h)
{
    struct udp_departing to = {.name_len = h->msg_namelen};
    struct udp_narrow *w;

    memcpy(&to.name, h->msg_name, h->msg_namelen);
    w = narrow_of(s, &to);
    *w = (struct udp_narrow){.name = to.name, .left = UDP_NARROW_N};
    s->refused++;
    s->has_trains = s->had_train || s->refused < REFUSALS_MAX;
}

void udp_train_send_apart(struct udp_sender *s, int fd, struct udp_counters *counters)
{
    const struct msghdr *h = &s->msgs[s->at].msg_hdr;

    for (size_t i = 0; i < h->msg_iovlen; i++) {
        ssize_t n = sendto(fd, h->msg_iov[i].iov_base, h->msg_iov[i].iov_len, MSG_DONTWAIT,
                           h->msg_name, h->msg_namelen);

        /* A datagram that is too long even alone says nothing about trains. */
        if (i == 0 && (n >= 0 || errno != EMSGSIZE)) {
            note_refusal(s, h);
        }
        counters->tx_calls++;
        s->sent += n >= 0;
        s->dropped += n < 0;
    }
    s->at++;
}
