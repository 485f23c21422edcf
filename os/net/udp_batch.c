// SPDX-License-Identifier: Apache-2.0
#include "os/net/udp_batch.h"

#include "common/arithmetic.h"
#include "os/net/udp_parcels.h"
#include "os/net/udp_trains.h"

#include <errno.h>
#include <string.h>

/* ---- in ---- */

void udp_receiver_init(struct udp_receiver *r, int fd, uint8_t *buffers)
{
    memset(r, 0, sizeof(*r));
    r->buffers = buffers;
    for (size_t i = 0; i < UDP_BATCH; i++) {
        r->iov[i] = (struct iovec){.iov_base = buffers + i * UDP_BUFFER, .iov_len = UDP_BUFFER};
        r->msgs[i].msg_hdr = (struct msghdr){.msg_iov = &r->iov[i],
                                             .msg_iovlen = 1,
                                             .msg_name = &r->names[i],
                                             .msg_namelen = sizeof(r->names[i]),
                                             .msg_control = r->control[i].bytes,
                                             .msg_controllen = sizeof(r->control[i])};
    }
    udp_trains_accept(fd);
}

static void ask_kernel(struct udp_receiver *r, int fd, struct udp_counters *counters)
{
    int got;

    /* The kernel has changed only those that it filled. */
    for (size_t i = 0; i < r->got; i++) {
        r->msgs[i].msg_hdr.msg_namelen = sizeof(r->names[i]);
        r->msgs[i].msg_hdr.msg_controllen = sizeof(r->control[i]);
    }
    do {
        got = recvmmsg(fd, r->msgs, UDP_BATCH, MSG_DONTWAIT, NULL);
        counters->rx_calls++;
    } while (got < 0 && errno == EINTR);
    r->got = got < 0 ? 0 : (uint32_t)got;
    r->at = 0;
    r->off = 0;
}

uint32_t udp_receive(struct udp_receiver *r, int fd, struct udp_arrived *to, uint32_t max,
                     struct udp_counters *counters)
{
    uint32_t n = 0;

    if (!udp_pending(r)) {
        ask_kernel(r, fd, counters);
    }
    while (n < max && udp_pending(r)) {
        struct mmsghdr *m = &r->msgs[r->at];
        uint32_t segment = udp_train_segment(&m->msg_hdr, m->msg_len);

        counters->rx_trains += r->off == 0 && segment < m->msg_len;
        do {
            const uint32_t off = r->at * UDP_BUFFER + r->off;
            const uint32_t left =
                segment == 0 ? 0
                             : (uint32_t)lesser(m->msg_len - r->off, segment - r->off % segment);

            to[n] = (struct udp_arrived){.off = off, .from = &r->names[r->at]};
            r->off += udp_unpack((struct mbytes){r->buffers + off, left}, &to[n++].len);
        } while (n < max && r->off < m->msg_len);
        if (r->off >= m->msg_len) {
            r->at++;
            r->off = 0;
        }
    }
    return n;
}

/* ---- out ---- */

void udp_forbid_fragments(int fd)
{
    static const int v4 = IP_PMTUDISC_PROBE, v6 = IPV6_PMTUDISC_PROBE;

    /* An IPv6 socket takes both, for it also sends to mapped IPv4 addresses. */
    (void)setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &v4, sizeof(v4));
    (void)setsockopt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, &v6, sizeof(v6));
}

void udp_sender_init(struct udp_sender *s)
{
    memset(s, 0, sizeof(*s));
    s->has_trains = true;
}

/*
 * Messages from packets. The order among destinations may change, the order to one may not:
 *
 *     packets   A 1400  B 900  A 1400  A 300  B 900  A 1400
 *     messages  A 1400 1400 300        B 900 900     A 1400
 */
static void couple(struct udp_sender *s, struct udp_counters *counters)
{
    bool taken[UDP_BATCH] = {false};
    uint32_t iov_n = 0;

    s->msgs_n = s->at = 0;
    for (uint32_t i = 0; i < s->n; i++) {
        taken[i] = s->packets[i].p == nullptr;
    }
    for (uint32_t i = 0; i < s->n; i++) {
        struct mmsghdr *m = &s->msgs[s->msgs_n];

        if (taken[i] || s->packets[i].name_len == 0) {
            s->dropped += !taken[i];
            continue;
        }
        m->msg_hdr = (struct msghdr){.msg_name = &s->packets[i].name,
                                     .msg_namelen = s->packets[i].name_len,
                                     .msg_iov = &s->iov[iov_n],
                                     .msg_iovlen = 1};
        s->iov[iov_n] = (struct iovec){.iov_base = s->packets[i].p, .iov_len = s->packets[i].len};
        udp_train_gather(s, i, taken);
        counters->tx_trains += m->msg_hdr.msg_iovlen > 1;
        iov_n += (uint32_t)m->msg_hdr.msg_iovlen;
        s->msgs_n++;
    }
}

bool udp_send(struct udp_sender *s, int fd, struct udp_counters *counters)
{
    if (s->at == s->msgs_n) {
        udp_pack(s);
        couple(s, counters);
    }
    while (s->at < s->msgs_n) {
        int sent = sendmmsg(fd, s->msgs + s->at, s->msgs_n - s->at, MSG_DONTWAIT);
        bool is_train = s->msgs[s->at].msg_hdr.msg_iovlen > 1;

        counters->tx_calls++;
        if (sent > 0) {
            for (; sent > 0; sent--) {
                s->had_train = s->had_train || s->msgs[s->at].msg_hdr.msg_iovlen > 1;
                s->sent += (uint32_t)s->msgs[s->at++].msg_hdr.msg_iovlen;
            }
        } else if (errno == EAGAIN) {
            return false;
        } else if (is_train &&
                   (errno == EIO || errno == EINVAL || errno == EOPNOTSUPP || errno == EMSGSIZE)) {
            udp_train_send_apart(s, fd, counters);
        } else if (errno != EINTR) {
            /* No route, no memory, or an error of a former datagram (ICMP), which is reported here
             * too: as good as lost on the way. */
            s->dropped += (uint32_t)s->msgs[s->at++].msg_hdr.msg_iovlen;
        }
    }
    s->n = s->at = s->msgs_n = 0;
    return true;
}

void udp_drop(struct udp_sender *s)
{
    for (; s->at < s->msgs_n; s->at++) {
        s->dropped += (uint32_t)s->msgs[s->at].msg_hdr.msg_iovlen;
    }
    s->n = s->at = s->msgs_n = 0;
}
