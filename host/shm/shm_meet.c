// SPDX-License-Identifier: Apache-2.0
/* How a link comes about: an invitation by UDP, its token over a Unix socket, and memory back. */
#include "host/shm/shm_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { KIND_DATA = 0x11, AT_NAME = SHM_INVITATION_NAME_AT, AT_TOKEN = 16 };

/* SHM-8: the name of a shard on a shared port has these bits set, and ends with its position. */
static const uint64_t NAME_OF_SHARED_PORT = UINT64_C(0xffff) << 48;

union control {
    struct cmsghdr head;
    uint8_t bytes[CMSG_SPACE(sizeof(int))];
};

/* 0: the kernel gives none. */
static uint64_t random_word(void)
{
    uint64_t word;

    return getrandom(&word, sizeof(word), GRND_NONBLOCK) == sizeof(word) ? word : 0;
}

/* Abstract names belong to a network namespace, as the addresses of UDP do. */
static socklen_t address_of(uint64_t name, struct sockaddr_un *ret)
{
    int n;

    *ret = (struct sockaddr_un){.sun_family = AF_UNIX};
    n = snprintf(ret->sun_path + 1, sizeof(ret->sun_path) - 1, "avocado-shm-1-%016" PRIx64, name);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
}

static uint8_t receiver_of(uint64_t name)
{
    return name >= NAME_OF_SHARED_PORT ? (uint8_t)(1 + name % INDEX_POSITIONS) : 0;
}

static struct shm_invitation *place_of(struct shm_invitation *table, const struct abi_addr *a,
                                       uint8_t receiver)
{
    const uint32_t hash = a->port + 31U * (a->ip[3] ^ a->ip[15]) + 3U * receiver + receiver / 8U;

    return &table[hash % SHM_INVITATIONS];
}

bool shm_watch(const struct shm *s, int fd)
{
    struct epoll_event e = {.events = EPOLLIN, .data = {.fd = fd}};

    return epoll_ctl(s->epoll, EPOLL_CTL_ADD, fd, &e) == 0;
}

/* Takes the link's socket over in any case. */
static void add_link(struct shm *s, const struct shm_link *l)
{
    if (s->links_n < SHM_LINKS_MAX && shm_watch(s, l->socket)) {
        s->links[s->links_n++] = *l;
    } else {
        (void)close(l->socket);
    }
}

static bool map_rings(struct shm *s, struct shm_link *l, int fd)
{
    uint8_t *first =
        mmap(NULL, SHM_MEMORY_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd, 0);
    bool is_guest = l->state == SHM_AWAITS_MEMORY;

    if (first == MAP_FAILED) {
        return false;
    }
    l->memory = first;
    l->in = ring_at(first + (is_guest ? SHM_MEMORY_BYTES / 2 : 0), SHM_RING_SIZE, DATAGRAM_MAX);
    l->out = ring_at(first + (is_guest ? 0 : SHM_MEMORY_BYTES / 2), SHM_RING_SIZE, DATAGRAM_MAX);
    l->state = is_guest ? SHM_OPEN : SHM_AWAITS_USE;
    s->counters.links++;
    return true;
}

/* ---- the inviter ---- */

bool shm_listen(struct shm *s, uint32_t index_bits)
{
    struct sockaddr_un at;
    socklen_t n;

    s->name = random_word() % NAME_OF_SHARED_PORT;
    if (s->name != 0 && index_receiver(index_bits) != 0) {
        s->name = (NAME_OF_SHARED_PORT | s->name * INDEX_POSITIONS) + index_position(index_bits);
    }
    n = address_of(s->name, &at);
    s->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    return s->name != 0 && s->listener >= 0 &&
           bind(s->listener, (const struct sockaddr *)&at, n) == 0 &&
           listen(s->listener, SHM_LINKS_MAX) == 0 && shm_watch(s, s->listener);
}

/* SHM-1 */
bool shm_invite(struct shm *s, uint64_t now_ns, const struct abi_addr *to,
                uint8_t ret[static SHM_INVITATION_BYTES])
{
    struct shm_invitation *i = place_of(s->given, to, 0);

    if (now_ns >= i->until_ns) {
        *i = (struct shm_invitation){.addr = *to, .until_ns = now_ns + SHM_PATIENCE_NS};
    }
    if (!shm_same_addr(&i->addr, to) || ++i->datagrams != SHM_INVITE_AFTER ||
        s->links_n == SHM_LINKS_MAX) {
        return false;
    }
    i->token = random_word();
    i->until_ns = now_ns + SHM_PATIENCE_NS;
    memset(ret, 0, SHM_INVITATION_BYTES);
    ret[0] = KIND_DATA;
    memcpy(ret + AT_NAME, &s->name, sizeof(s->name));
    memcpy(ret + AT_TOKEN, &i->token, sizeof(i->token));
    return i->token != 0;
}

void shm_accept(struct shm *s, uint64_t now_ns)
{
    int fd = accept4(s->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd >= 0) {
        add_link(s,
                 &(struct shm_link){.state = SHM_AWAITS_TOKEN, .socket = fd, .began_ns = now_ns});
    }
    /* Without descriptors, or under a flood of connections, the listener would keep us busy. */
    if ((fd < 0 && errno != EAGAIN) || s->links_n == SHM_LINKS_MAX) {
        s->listener_rests = epoll_ctl(s->epoll, EPOLL_CTL_DEL, s->listener, NULL) == 0;
    }
}

/* SHM-3: the token tells whose link this is. */
static bool redeem_token(struct shm *s, uint64_t now_ns, struct shm_link *l)
{
    uint64_t token;

    if (recv(l->socket, &token, sizeof(token), 0) != sizeof(token) || token == 0) {
        return false;
    }
    for (struct shm_invitation *i = s->given; i < s->given + SHM_INVITATIONS; i++) {
        if (i->token == token && now_ns < i->until_ns) {
            i->token = 0;
            l->addr = i->addr;
            return true;
        }
    }
    return false;
}

static bool send_descriptor(int socket, int fd)
{
    union control c = {.bytes = {0}};
    const struct msghdr m = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = c.bytes,
                             .msg_controllen = sizeof(c)};

    c.head.cmsg_level = SOL_SOCKET;
    c.head.cmsg_type = SCM_RIGHTS;
    c.head.cmsg_len = CMSG_LEN(sizeof(fd));
    memcpy(c.bytes + CMSG_LEN(0), &fd, sizeof(fd));
    return sendmsg(socket, &m, MSG_NOSIGNAL) == 1;
}

static bool give_memory(struct shm *s, struct shm_link *l)
{
    int fd = memfd_create("avocado-link", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    bool good = fd >= 0 && fallocate(fd, 0, 0, SHM_MEMORY_BYTES) == 0 &&
                fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0 &&
                map_rings(s, l, fd) && send_descriptor(l->socket, fd);

    if (fd >= 0) {
        (void)close(fd);
    }
    return good;
}

/* ---- the guest ---- */

/* SHM-2 */
void shm_invited(struct shm *s, uint64_t now_ns, const struct abi_addr *from, struct bytes datagram)
{
    struct shm_invitation i = {.addr = *from, .until_ns = now_ns + SHM_PATIENCE_NS};

    memcpy(&i.name, datagram.p + AT_NAME, sizeof(i.name));
    memcpy(&i.token, datagram.p + AT_TOKEN, sizeof(i.token));
    if (i.name > s->name) { /* Two shards invite each other, and need only one link. */
        *place_of(s->taken, from, receiver_of(i.name)) = i;
    }
}

static struct shm_invitation *find_invitation(struct shm *s, uint64_t now_ns,
                                              const struct abi_addr *from, uint8_t receiver)
{
    struct shm_invitation *i = place_of(s->taken, from, receiver);

    if (now_ns >= i->until_ns || !shm_same_addr(&i->addr, from) ||
        receiver_of(i->name) != receiver) {
        return NULL;
    }
    return i;
}

void shm_follow(struct shm *s, uint64_t now_ns, const struct abi_addr *to, uint8_t receiver)
{
    struct shm_invitation *i = find_invitation(s, now_ns, to, receiver);
    struct sockaddr_un at;
    socklen_t n;
    int fd;

    if (i == NULL) { /* A single worker invites for all shards. */
        i = find_invitation(s, now_ns, to, 0);
    }
    if (i == NULL) {
        return;
    }
    i->until_ns = 0;
    n = address_of(i->name, &at);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    if (connect(fd, (const struct sockaddr *)&at, n) != 0 ||
        send(fd, &i->token, sizeof(i->token), MSG_NOSIGNAL) != sizeof(i->token)) {
        (void)close(fd);
        return;
    }
    add_link(s, &(struct shm_link){.addr = *to,
                                   .receiver = receiver_of(i->name),
                                   .state = SHM_AWAITS_MEMORY,
                                   .socket = fd,
                                   .began_ns = now_ns});
}

/* -1: none came. There is room for exactly one, so the kernel closes any others. */
static int receive_descriptor(int socket)
{
    union control c = {.bytes = {0}};
    struct msghdr m = {.msg_iov = &(struct iovec){&(char){0}, 1},
                       .msg_iovlen = 1,
                       .msg_control = c.bytes,
                       .msg_controllen = CMSG_LEN(sizeof(int))};
    int fd = -1;

    if (recvmsg(socket, &m, MSG_CMSG_CLOEXEC) == 1 && c.head.cmsg_level == SOL_SOCKET &&
        c.head.cmsg_type == SCM_RIGHTS && c.head.cmsg_len == CMSG_LEN(sizeof(fd))) {
        memcpy(&fd, c.bytes + CMSG_LEN(0), sizeof(fd));
    }
    return fd;
}

/* SHM-4: a file that shrinks raises SIGBUS, and so do huge pages that are taken away. */
static bool cannot_fault(int fd)
{
    int seals = fcntl(fd, F_GET_SEALS);
    struct statfs fs;
    struct stat st;

    return seals >= 0 && (seals & F_SEAL_SHRINK) != 0 && fstatfs(fd, &fs) == 0 &&
           fs.f_type == TMPFS_MAGIC && fstat(fd, &st) == 0 && st.st_size == SHM_MEMORY_BYTES;
}

static bool take_memory(struct shm *s, struct shm_link *l)
{
    int fd = receive_descriptor(l->socket);
    bool good = fd >= 0 && cannot_fault(fd) && map_rings(s, l, fd);

    if (fd >= 0) {
        (void)close(fd);
    }
    return good;
}

bool shm_greet(struct shm *s, uint64_t now_ns, struct shm_link *l)
{
    if (l->state == SHM_AWAITS_MEMORY) {
        return take_memory(s, l);
    }
    return redeem_token(s, now_ns, l) && give_memory(s, l);
}
