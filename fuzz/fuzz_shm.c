// SPDX-License-Identifier: Apache-2.0
/* How links in shared memory come about, with a stranger at the other end of the Unix sockets: it
 * brings tokens to an inviter, and memory to a guest. SHM-2 to SHM-5. */
#include "common/check.h"
#include "host/shm/shm_internal.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PEERS = 4, STEPS_MAX = 48, AT_NAME = 8, AT_TOKEN = 16, SERVES = 3 };

struct world {
    struct shm *inviter, *guest;
    uint64_t now_ns;
    uint64_t tokens[PEERS], good_until_ns[PEERS]; /* that the inviter has given out */
    int listener;                                 /* the stranger's, */
    uint64_t name;                                /* and its name */
    int kept[STEPS_MAX];                          /* connections that the stranger leaves open */
    unsigned kept_n;
};

static const uint8_t *input, *input_end;

static uint8_t draw(void)
{
    return input < input_end ? *input++ : 0;
}

static struct abi_addr addr_of(unsigned peer)
{
    return (struct abi_addr){.family = 4, .port = (uint16_t)(1 + peer), .ip = {127, 0, 0, 1}};
}

/* Both names are of listeners that this process has made. */
static int open_socket(uint64_t name, bool listens)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    int n = snprintf(at.sun_path + 1, sizeof(at.sun_path) - 1, "avocado-shm-1-%016" PRIx64, name);
    socklen_t len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);

    CHECK(fd >= 0);
    CHECK(listens ? bind(fd, (const struct sockaddr *)&at, len) == 0 && listen(fd, STEPS_MAX) == 0
                  : connect(fd, (const struct sockaddr *)&at, len) == 0);
    return fd;
}

static void serve(const struct world *w, struct shm *s)
{
    static uint8_t buffer[SHM_BURST_BYTES];
    struct abi_packet packets[BURST_MAX];

    for (int i = 0; i < SERVES; i++) {
        uint32_t n = shm_receive(s, buffer, packets);

        for (uint32_t k = 0; k < n; k++) {
            const struct abi_addr from = addr_of(packets[k].addr.port - 1U);

            CHECK(packets[k].len <= DATAGRAM_MAX &&
                  packets[k].off + packets[k].len <= sizeof(buffer));
            CHECK(from.port - 1U < PEERS && shm_same_addr(&from, &packets[k].addr));
        }
        (void)shm_serve(s, w->now_ns);
    }
}

/* Returns the links that are made meanwhile. Others that end do so before. */
static uint64_t serve_counting(const struct world *w, struct shm *s, uint64_t before)
{
    serve(w, s);
    return shm_counters(s)->links - before;
}

static void invite(struct world *w, unsigned peer)
{
    const struct abi_addr to = addr_of(peer);
    uint8_t invitation[SHM_INVITATION_BYTES];

    for (int i = 0; i < SHM_INVITE_AFTER; i++) {
        if (shm_invite(w->inviter, w->now_ns, &to, invitation)) {
            memcpy(&w->tokens[peer], invitation + AT_TOKEN, sizeof(w->tokens[peer]));
            w->good_until_ns[peer] = w->now_ns + SHM_PATIENCE_NS;
        }
    }
}

/* SHM-3: only a whole token that is fresh and unused gets memory. */
static void bring_token(struct world *w, unsigned peer)
{
    uint8_t flip = draw(), len = draw() % 16;
    uint64_t words[2] = {w->tokens[peer] ^ (flip < 64 ? UINT64_C(1) << flip : 0), 0};
    uint64_t before = shm_counters(w->inviter)->links;
    bool is_good = flip >= 64 && len >= sizeof(words[0]) && w->now_ns < w->good_until_ns[peer];
    int fd = open_socket(w->inviter->name, false);

    CHECK(send(fd, words, len, MSG_NOSIGNAL) == len);
    CHECK(serve_counting(w, w->inviter, before) == is_good);
    w->good_until_ns[peer] = is_good ? 0 : w->good_until_ns[peer];
    w->kept[w->kept_n++] = fd;
}

static void send_descriptor(int socket, int fd)
{
    union {
        struct cmsghdr head;
        uint8_t bytes[CMSG_SPACE(sizeof(int))];
    } c = {.head = {.cmsg_len = CMSG_LEN(sizeof(fd)),
                    .cmsg_level = SOL_SOCKET,
                    .cmsg_type = SCM_RIGHTS}};
    const struct msghdr m = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = c.bytes,
                             .msg_controllen = sizeof(c)};

    memcpy(c.bytes + CMSG_LEN(0), &fd, sizeof(fd));
    CHECK(sendmsg(socket, &m, MSG_NOSIGNAL) == 1);
}

/* Small numbers at the beginnings of lines are what positions and records look like. */
static void scribble(int fd)
{
    for (unsigned n = draw() % 8; n > 0; n--) {
        off_t ring = draw() % 2 * (off_t)SHM_MEMORY_BYTES / 2, part = draw() % 2 * (off_t)RING_PAGE;
        off_t at = ring + part + draw() % 8 * (off_t)RING_LINE;
        uint64_t word = draw() * (uint64_t)RING_LINE;

        word |= (uint64_t)(draw() % 4) << 32;
        (void)!pwrite(fd, &word, sizeof(word), at);
    }
}

/* SHM-4: the guest maps only what cannot fault, so cutting the file short does it no harm. */
static void bring_memory(struct world *w, int connection)
{
    static const off_t sizes[] = {SHM_MEMORY_BYTES, 0, SHM_MEMORY_BYTES - 1, SHM_MEMORY_BYTES + 1};
    uint8_t how = draw();
    bool is_file = how % 8 != 1, is_sealed = (how & 0x20) == 0;
    off_t size = sizes[how / 8 % 4];
    uint64_t before = shm_counters(w->guest)->links;
    int fd = is_file ? memfd_create("stranger", MFD_ALLOW_SEALING) : eventfd(0, 0);

    CHECK(fd >= 0 && (!is_file || ftruncate(fd, size) == 0));
    CHECK(!is_file || fcntl(fd, F_ADD_SEALS, is_sealed ? F_SEAL_SHRINK : F_SEAL_GROW) == 0);
    send_descriptor(connection, fd);
    CHECK(serve_counting(w, w->guest, before) == (is_file && is_sealed && size == sizes[0]));
    if (is_file) {
        scribble(fd);
        (void)!ftruncate(fd, 0);
    }
    (void)close(fd);
}

/* The guest comes only when it sends to who has invited it (SHM-2). */
static void lure(struct world *w, unsigned peer)
{
    const struct abi_addr from = addr_of(peer), to = addr_of(draw() % PEERS);
    uint8_t invitation[SHM_INVITATION_BYTES] = {0x11};
    int connection;

    memcpy(invitation + AT_NAME, &w->name, sizeof(w->name));
    shm_invited(w->guest, w->now_ns, &from, (struct bytes){invitation, sizeof(invitation)});
    (void)shm_send(w->guest, w->now_ns, &to, (struct bytes){invitation, sizeof(invitation)});
    shm_flush(w->guest);
    connection = accept(w->listener, NULL, NULL);
    if (connection >= 0) {
        serve(w, w->guest);
        bring_memory(w, connection);
        w->kept[w->kept_n++] = connection;
    }
}

static void step(struct world *w)
{
    uint8_t what = draw();
    unsigned peer = what / 8 % PEERS;

    switch (what % 8) {
    case 0:
        invite(w, peer);
        break;
    case 1:
    case 2:
        bring_token(w, peer);
        break;
    case 3:
    case 4:
        lure(w, peer);
        break;
    case 5:
        w->now_ns += draw() * SHM_PATIENCE_NS / 4;
        break;
    default:
        if (w->kept_n > 0) {
            (void)close(w->kept[--w->kept_n]);
        }
        break;
    }
    serve(w, w->inviter);
    serve(w, w->guest);
}

static unsigned count_descriptors(void)
{
    unsigned n = 0;

    for (int fd = 0; fd < 4 * STEPS_MAX; fd++) {
        n += fcntl(fd, F_GETFD) >= 0;
    }
    return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const unsigned descriptors = count_descriptors();
    int silent = eventfd(0, 0); /* It stands for the UDP sockets. */
    struct world w = {.inviter = shm_open_beside(silent), .guest = shm_open_beside(silent)};

    input = data;
    input_end = data + size;
    CHECK(w.inviter != NULL && w.guest != NULL && shm_listen(w.inviter, 0));
    w.name = ~w.inviter->name;
    w.listener = open_socket(w.name, true);
    for (int i = 0; i < STEPS_MAX && input < input_end; i++) {
        step(&w);
    }
    shm_close(w.inviter);
    shm_close(w.guest);
    while (w.kept_n > 0) {
        (void)close(w.kept[--w.kept_n]);
    }
    (void)close(w.listener);
    (void)close(silent);
    CHECK(count_descriptors() == descriptors);
    return 0;
}
