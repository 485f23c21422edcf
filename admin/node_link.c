// SPDX-License-Identifier: Apache-2.0
#include "admin/node_link.h"

#include "os/address.h"
#include "os/clock.h"
#include "os/net/tcp_mss.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>

/* While the socket connects, send and recv say EAGAIN, and afterwards why it failed. */
bool node_link_open(struct node_link *l, const struct identity *owner,
                    const struct cluster_member *m)
{
    struct dialer_config k = {.self = owner,
                              .node = m->node,
                              .peer_incarnation = m->incarnation,
                              .role = ROLE_CLIENT,
                              .shards_n = SHARDS_MAX};
    struct address a;

    memcpy(k.cluster, identity_self(owner)->cluster, sizeof(k.cluster));
    entropy_fill(k.boot, sizeof(k.boot));
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        k.index[i] = i + 1; /* no datagram is ever sent */
    }
    if (!address_parse(m->address, m->control_port, &a) || dialer_open(&k, &l->dialer) != OK) {
        return false;
    }
    l->fd = socket(a.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (l->fd < 0) {
        return false;
    }
    tcp_limit_mss(l->fd);
    return setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0 &&
           (connect(l->fd, &a.any, a.len) == 0 || errno == EINPROGRESS);
}

void node_link_close(struct node_link *l)
{
    dialer_close(l->dialer);
    if (l->fd >= 0) {
        (void)close(l->fd);
    }
    *l = (struct node_link){.fd = -1};
}

bool node_link_send(struct node_link *l)
{
    for (;;) {
        ssize_t sent;

        if (l->out_at == l->out_n) {
            l->out_at = 0;
            l->out_n = dialer_output(l->dialer, (struct mbytes){l->out, sizeof(l->out)});
            if (l->out_n == 0) {
                return true;
            }
        }
        sent = send(l->fd, l->out + l->out_at, l->out_n - l->out_at, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0) {
            l->out_at += (size_t)sent;
        } else if (errno == EAGAIN) {
            return true;
        } else if (errno != EINTR) {
            return false;
        }
    }
}

bool node_link_receive(struct node_link *l)
{
    uint8_t in[16384];
    struct explain why;

    for (;;) {
        ssize_t got = recv(l->fd, in, sizeof(in), MSG_DONTWAIT);

        if (got > 0) {
            if (dialer_input(l->dialer, (struct bytes){in, (size_t)got}, &why) != OK) {
                return false;
            }
        } else if (got < 0 && errno == EAGAIN) {
            return true;
        } else if (got == 0 || errno != EINTR) {
            return false;
        }
    }
}

short node_link_events(const struct node_link *l)
{
    return (short)(POLLIN | (l->out_at < l->out_n ? POLLOUT : 0));
}

bool node_link_request(struct node_link *l)
{
    if (l->is_asking || !dialer_ready(l->dialer)) {
        return false;
    }
    l->is_asking = dialer_ask_report(l->dialer, false) == OK;
    return true;
}

bool node_link_take(struct node_link *l, struct node_report *ret)
{
    size_t n = 0;
    const char *text = dialer_report(l->dialer, &n);
    struct node_report r;

    l->is_asking = l->is_asking && text == NULL;
    if (text == NULL || !node_report_parse(text, &r)) {
        return false;
    }
    node_report_free(ret);
    *ret = r;
    return true;
}

struct node_report node_link_ask(const struct identity *owner, const struct cluster_member *m,
                                 int timeout_ms)
{
    uint64_t until_ms = clock_now_ms() + (uint64_t)timeout_ms;
    struct node_link l = {.fd = -1};
    struct node_report r = {0};
    bool good = node_link_open(&l, owner, m);

    while (good && !node_link_take(&l, &r) && clock_now_ms() < until_ms) {
        (void)node_link_request(&l);
        good = node_link_send(&l) &&
               poll(&(struct pollfd){l.fd, node_link_events(&l), 0}, 1, timeout_ms) == 1 &&
               node_link_receive(&l);
    }
    node_link_close(&l);
    return r;
}
