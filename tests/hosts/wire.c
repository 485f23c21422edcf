// SPDX-License-Identifier: Apache-2.0
/*
 * The switch of the network lab (scripts/lab) when paths have delay, loss or limits. It carries
 * Ethernet frames between the veth ports of its namespace through one packet socket, so it needs
 * neither netem nor tun. Host N has a MAC address that ends with the byte N.
 *
 * It reads one command a line from standard input, and ends with that input:
 *
 *   port A NAME                     host A is behind this device; an unknown name unplugs it
 *   path A B DELAY_NS LOSS MTU UDP  from A to B; LOSS is 0 to 1; MTU 0 is no limit; UDP 0 blocks it
 *   link A BITS_PER_S QUEUE_NS      A's link in each direction, with tail drop; rate 0 is no limit
 *   counts                          prints "A B IS_UDP PACKETS BYTES DROPPED" for each used path
 *   sync                            prints "done"
 *
 * A GSO batch passes whole and counts as the packets that a real wire would carry. The lab turns
 * GSO off at the senders while a path treats packets one by one.
 */
#include "os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    HOSTS = 64,
    BURST = 32,
    HELD_MAX = 1 << 18,
    VNET_BYTES = sizeof(struct virtio_net_hdr),
    IP_AT = VNET_BYTES + ETH_HLEN,
    FRAME_MAX = IP_AT + (1 << 16),
    FRAMING_BYTES = 38, /* Ethernet's header, checksum, preamble and gap */
    SOCKET_BYTES = 128 << 20,
    NS_PER_S = 1000000000,
};

struct count {
    uint64_t packets, bytes, dropped;
};

struct path {
    double delay_ns, loss, mtu, has_udp;
    struct count tcp_and_udp[2];
};

struct host {
    unsigned device;
    double bits_per_s, queue_ns;
    uint64_t sent_until, received_until;
};

struct frame {
    uint64_t due, order;
    size_t to, n;
    uint8_t bytes[];
};

/* What a frame is on a real wire. */
struct shape {
    bool is_ip, is_udp;
    size_t packets, bytes, longest;
};

static struct path paths[HOSTS][HOSTS];
static struct host hosts[HOSTS];
static struct frame *held[HELD_MAX]; /* a binary heap, the earliest first */
static size_t held_n;

static _Noreturn void die(const char *what)
{
    perror(what);
    exit(2);
}

static bool is_before(const struct frame *a, const struct frame *b)
{
    return a->due != b->due ? a->due < b->due : a->order < b->order;
}

static void hold(const uint8_t *bytes, size_t n, size_t to, uint64_t due)
{
    static uint64_t order;
    struct frame *f = malloc(sizeof(*f) + n);
    size_t i = held_n++;

    if (f == NULL) {
        die("malloc");
    }
    *f = (struct frame){.due = due, .order = order++, .to = to, .n = n};
    memcpy(f->bytes, bytes, n);
    for (; i > 0 && is_before(f, held[(i - 1) / 2]); i = (i - 1) / 2) {
        held[i] = held[(i - 1) / 2];
    }
    held[i] = f;
}

static struct frame *take_earliest(void)
{
    struct frame *first = held[0], *last = held[--held_n];
    size_t i = 0;

    for (size_t k = 1; k < held_n; i = k, k = 2 * i + 1) {
        k += k + 1 < held_n && is_before(held[k + 1], held[k]);
        if (!is_before(held[k], last)) {
            break;
        }
        held[i] = held[k];
    }
    held[i] = last;
    return first;
}

static struct shape shape_of(const uint8_t *frame, size_t n)
{
    const uint8_t *ip = frame + IP_AT;
    unsigned type = (unsigned)ip[-2] << 8 | ip[-1];
    struct shape s = {.packets = 1, .bytes = n - IP_AT, .longest = n - IP_AT};
    struct virtio_net_hdr batch;

    s.is_ip = (type == ETH_P_IP || type == ETH_P_IPV6) && s.bytes >= 20;
    if (!s.is_ip) {
        return s;
    }
    s.is_udp = ip[type == ETH_P_IP ? 9 : 6] == IPPROTO_UDP;
    memcpy(&batch, frame, sizeof(batch));
    if (batch.gso_type != VIRTIO_NET_HDR_GSO_NONE && batch.gso_size > 0) {
        size_t inner = type == ETH_P_IP ? (size_t)(ip[0] & 15) * 4 : 40;
        size_t headers = inner + (s.is_udp ? 8 : (size_t)(ip[inner + 12] >> 4) * 4);

        s.packets = (s.bytes - headers + batch.gso_size - 1) / batch.gso_size;
        s.bytes += (s.packets - 1) * headers;
        s.longest = headers + batch.gso_size;
    }
    return s;
}

/* Moves *at to when the frame has left the link. Returns false if the queue is full. */
static bool pass_link(const struct host *h, uint64_t *busy_until, struct shape s, uint64_t *at)
{
    uint64_t begin = *busy_until > *at ? *busy_until : *at;
    double bits = 8.0 * (double)(s.bytes + s.packets * FRAMING_BYTES);

    if (h->bits_per_s <= 0) {
        return true;
    }
    if ((double)(begin - *at) > h->queue_ns) {
        return false;
    }
    *at = *busy_until = begin + (uint64_t)(bits * (double)NS_PER_S / h->bits_per_s);
    return true;
}

static void carry(size_t from, size_t to, const uint8_t *frame, size_t n, uint64_t at)
{
    struct path *p = &paths[from][to];
    struct shape s = shape_of(frame, n);
    struct count *c = &p->tcp_and_udp[s.is_udp];

    if (held_n == HELD_MAX) {
        return;
    }
    if (!s.is_ip) { /* ARP stays within a subnet, so distant paths neither delay nor lose it. */
        hold(frame, n, to, at);
        return;
    }
    c->packets += s.packets;
    c->bytes += s.bytes;
    if ((s.is_udp && p->has_udp <= 0) || (p->mtu > 0 && (double)s.longest > p->mtu) ||
        drand48() < p->loss || !pass_link(&hosts[from], &hosts[from].sent_until, s, &at) ||
        !pass_link(&hosts[to], &hosts[to].received_until, s, &at)) {
        c->dropped += s.packets;
        return;
    }
    hold(frame, n, to, at + (uint64_t)p->delay_ns);
}

static void forward(unsigned device, const uint8_t *frame, size_t n, uint64_t now)
{
    const uint8_t *mac = frame + VNET_BYTES;
    bool is_multicast = (mac[0] & 1) != 0;
    size_t from = 0;

    while (from < HOSTS && hosts[from].device != device) {
        from++;
    }
    for (size_t to = 0; from < HOSTS && to < HOSTS; to++) {
        if (hosts[to].device != 0 && to != from && (is_multicast || mac[ETH_ALEN - 1] == to)) {
            carry(from, to, frame, n, now);
        }
    }
}

static void receive(int fd)
{
    static uint8_t frames[BURST][FRAME_MAX];
    struct sockaddr_ll from[BURST];
    struct iovec parts[BURST];
    struct mmsghdr messages[BURST];

    for (size_t i = 0; i < BURST; i++) {
        parts[i] = (struct iovec){frames[i], FRAME_MAX};
        messages[i].msg_hdr = (struct msghdr){.msg_name = &from[i],
                                              .msg_namelen = sizeof(from[i]),
                                              .msg_iov = &parts[i],
                                              .msg_iovlen = 1};
    }
    int n = recvmmsg(fd, messages, BURST, MSG_DONTWAIT, NULL);
    uint64_t now = clock_now_ns();

    for (int i = 0; i < n; i++) {
        if (messages[i].msg_len >= IP_AT) {
            forward((unsigned)from[i].sll_ifindex, frames[i], messages[i].msg_len, now);
        }
    }
}

static void deliver_due(int fd)
{
    for (uint64_t now = clock_now_ns(); held_n > 0 && held[0]->due <= now;) {
        struct frame *f = take_earliest();
        struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)hosts[f->to].device};

        /* This fails for a host that has lost its power, which is right. */
        (void)sendto(fd, f->bytes, f->n, MSG_DONTWAIT, (struct sockaddr *)&to, sizeof(to));
        free(f);
    }
}

static void print_counts(void)
{
    for (size_t i = 0; i < (size_t)HOSTS * HOSTS * 2; i++) {
        size_t from = i / 2 / HOSTS, to = i / 2 % HOSTS;
        const struct count *c = &paths[from][to].tcp_and_udp[i % 2];

        if (c->packets > 0) {
            printf("%zu %zu %zu %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", from, to, i % 2, c->packets,
                   c->bytes, c->dropped);
        }
    }
}

static const char *next_word(char **rest)
{
    const char *word = strsep(rest, " ");

    if (word == NULL) {
        errno = EINVAL;
        die("a command lacks an argument");
    }
    return word;
}

static double next_number(char **rest)
{
    return strtod(next_word(rest), NULL);
}

static size_t next_host(char **rest)
{
    return strtoul(next_word(rest), NULL, 10) % HOSTS;
}

static void obey(char *line)
{
    const char *verb = next_word(&line);

    if (strcmp(verb, "port") == 0) {
        struct host *h = &hosts[next_host(&line)];

        h->device = if_nametoindex(next_word(&line));
    } else if (strcmp(verb, "path") == 0) {
        size_t from = next_host(&line);
        struct path *p = &paths[from][next_host(&line)];

        p->delay_ns = next_number(&line);
        p->loss = next_number(&line);
        p->mtu = next_number(&line);
        p->has_udp = next_number(&line);
    } else if (strcmp(verb, "link") == 0) {
        struct host *h = &hosts[next_host(&line)];

        h->bits_per_s = next_number(&line);
        h->queue_ns = next_number(&line);
    } else if (strcmp(verb, "counts") == 0) {
        print_counts();
    } else if (strcmp(verb, "sync") == 0) {
        puts("done");
        (void)fflush(stdout);
    } else {
        errno = EINVAL;
        die(verb);
    }
}

/* Returns false at the end of the input. */
static bool read_commands(void)
{
    static char text[4096];
    static size_t n;
    ssize_t got = read(STDIN_FILENO, text + n, sizeof(text) - n);
    char *line = text, *end;

    if (got <= 0) {
        return false;
    }
    n += (size_t)got;
    for (; (end = memchr(line, '\n', n)) != NULL; line = end + 1) {
        *end = '\0';
        n -= (size_t)(end + 1 - line);
        obey(line);
    }
    memmove(text, line, n);
    return true;
}

static int open_socket(void)
{
    int fd = socket(AF_PACKET, SOCK_RAW, 0), on = 1, bytes = SOCKET_BYTES;
    struct sockaddr_ll all = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};

    if (fd < 0 || setsockopt(fd, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof(on)) != 0 ||
        setsockopt(fd, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof(on)) != 0 ||
        bind(fd, (struct sockaddr *)&all, sizeof(all)) != 0) {
        die("a packet socket (CONFIG_PACKET, CAP_NET_RAW)");
    }
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof(bytes)) != 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof(bytes));
    }
    return fd;
}

int main(void)
{
    struct pollfd fds[] = {{.fd = open_socket(), .events = POLLIN},
                           {.fd = STDIN_FILENO, .events = POLLIN}};

    /* A real network does not wait for the processors of its hosts. */
    (void)setpriority(PRIO_PROCESS, 0, -20);
    (void)prctl(PR_SET_TIMERSLACK, 1UL);
    for (;;) {
        uint64_t now = clock_now_ns();
        uint64_t ns = held_n > 0 && held[0]->due > now ? held[0]->due - now : 0;
        struct timespec wait = {(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};

        (void)ppoll(fds, 2, held_n > 0 ? &wait : NULL, NULL);
        if (fds[0].revents != 0) {
            receive(fds[0].fd);
        }
        deliver_due(fds[0].fd);
        if (fds[1].revents != 0 && !read_commands()) {
            return 0;
        }
    }
}
