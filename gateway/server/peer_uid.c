// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/peer_uid.h"

#include "os/address.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void describe(const struct address *a, uint32_t ret_address[static 4], uint16_t *ret_port)
{
    if (a->any.sa_family == AF_INET) {
        memcpy(ret_address, &a->v4.sin_addr, sizeof(a->v4.sin_addr));
        *ret_port = a->v4.sin_port;
    } else {
        memcpy(ret_address, &a->v6.sin6_addr, sizeof(a->v6.sin6_addr));
        *ret_port = a->v6.sin6_port;
    }
}

/* Asks sock_diag(7) for the socket whose two ends are ours, exchanged. */
static bool find_peer(const struct address *here, const struct address *there,
                      struct inet_diag_msg *ret)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } ask = {
        .head = {.nlmsg_len = sizeof(ask),
                 .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                 .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_family = (uint8_t)here->any.sa_family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .idiag_states = UINT32_MAX,
                 .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } answer = {0};
    int kernel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    bool answered;

    if (kernel < 0) {
        return false;
    }
    describe(there, ask.body.id.idiag_src, &ask.body.id.idiag_sport);
    describe(here, ask.body.id.idiag_dst, &ask.body.id.idiag_dport);
    answered = send(kernel, &ask, sizeof(ask), 0) == sizeof(ask) &&
               recv(kernel, &answer, sizeof(answer), 0) == sizeof(answer);
    (void)close(kernel);
    *ret = answer.body;
    /* If there is no such socket, the kernel answers with one that listens at its port. */
    return answered && answer.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
           answer.body.id.idiag_dport == ask.body.id.idiag_dport;
}

/* Older kernels report every closed socket as root's. So this closes a socket of another user, and
 * looks whose it is then. Only root can give a socket away, and anybody else's own will do. */
static bool keeps_owners_of_closed_sockets(void)
{
    enum { NOBODY = 65534 };
    const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int client = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct address here, there;
    struct inet_diag_msg peer;
    bool keeps;

    (void)!fchown(client, NOBODY, (gid_t)-1);
    keeps = address_parse("127.0.0.1", 0, &here) && bind(listener, &here.any, here.len) == 0 &&
            listen(listener, 1) == 0 && address_of_socket(listener, &here) &&
            (connect(client, &here.any, here.len) == 0 || errno == EINPROGRESS) &&
            address_of_socket(client, &there);
    (void)close(client);
    keeps = keeps && find_peer(&here, &there, &peer) && peer.idiag_uid != 0;
    (void)close(listener);
    return keeps;
}

/* A socket that was closed has no inode. It keeps its owner until its FIN is acknowledged, which
 * Linux delays by 40 ms. */
static bool tcp_peer_uid(const struct address *here, const struct address *there, uint32_t *ret)
{
    static bool is_root_reliable;
    struct inet_diag_msg peer;

    if (!find_peer(here, there, &peer)) {
        return false;
    }
    *ret = peer.idiag_uid;
    if (peer.idiag_inode != 0 || peer.idiag_state != TCP_FIN_WAIT1) {
        return peer.idiag_inode != 0;
    }
    is_root_reliable = is_root_reliable || peer.idiag_uid != 0 || keeps_owners_of_closed_sockets();
    return is_root_reliable;
}

bool peer_uid(int fd, uint32_t *ret)
{
    struct address here = {0}, there = {0};
    struct ucred peer;

    if (!address_of_socket(fd, &here)) {
        return false;
    }
    if (here.any.sa_family == AF_UNIX) {
        if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) != 0) {
            return false;
        }
        *ret = peer.uid;
        return true;
    }
    /* The second getpeername fails if the connection was reset meanwhile, after which somebody
     * else's socket may have had the same two ends. */
    return getpeername(fd, &there.any, &(socklen_t){sizeof(there)}) == 0 &&
           tcp_peer_uid(&here, &there, ret) &&
           getpeername(fd, &there.any, &(socklen_t){sizeof(there)}) == 0;
}
