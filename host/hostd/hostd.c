// SPDX-License-Identifier: Apache-2.0
/* avocado-hostd: sockets and rings for a replica in split mode. */
#include "host/hostd/hostd.h"
#include "host/dpdk/dpdk.h"
#include "host/net/index_gate.h"
#include "host/run/relay_loop.h"
#include "host/run/tsc.h"
#include "os/begin.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/net/metrics_port.h"
#include "os/options.h"

#include <errno.h>
#include <event2/event.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

enum exit_code {
    EXIT_USAGE = 2,
    EXIT_UNAVAILABLE = 3,
};

enum {
    SOCKET_FD = 3, /* where each process finds its end */
    CLOCK_US = 100000,
    IDLE_CLOCK_S = 3,
    IDLE_CLOCK_EARLY_NS = 1000000000,
    IDLE_PACKETS = 16, /* for each shard, between two readings of the clock */
};

static const char usage[] =
    "Usage: avocado-hostd --address A --data-port P --control-port C [options] -- avocadod ...\n"
    "\n"
    "The untrusted half of a replica in split mode: has the sockets, and hands packets and bytes\n"
    "through shared memory to an avocadod that makes no network call. Becomes the given command,\n"
    "with '--io ring --ring-fd N' added, and stays behind as its child; ends when that ends.\n";
static const char notes[] =
    "Exit: that of the command; 2 usage, 3 ports or memory not to be had.\n";

enum io { IO_UDP, IO_SHM, IO_DPDK }; /* in the order of --io */

struct options {
    const char *address;
    uint32_t data_port, control_port, shards;
    enum shard_loop_polling polling;
    enum io io;
    struct dpdk_options dpdk;
    char **command;
};

struct hostd {
    struct options o;
    struct handover h;
    struct event_base *base;
    struct event *gone, *clock;
    struct hostd_streams *streams;
    struct dpdk *dpdk; /* NULL: not used */
    struct relay_loop relays[SHARDS_MAX];
    uint32_t relays_n;
    uint64_t tsc, ns; /* of the last reading of both clocks */
    uint64_t packets; /* that had come by then */
    uint32_t clock_seq;
    uint32_t index_key; /* CTL-7; 0: none */
};

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

static int parse_options(int argc, char **argv, struct options *o)
{
    const struct option_spec specs[] = {
        TEXT_OPTION("address", "A", &o->address, "IPv4 or IPv6 literal, as in the configuration"),
        U32_OPTION("data-port", "P", &o->data_port, 1, UINT16_MAX, "UDP port of the first shard"),
        U32_OPTION("control-port", "C", &o->control_port, 1, UINT16_MAX, "TCP port"),
        U32_OPTION("shards", "N", &o->shards, 1, SHARDS_MAX, "as in the configuration (default 1)"),
        CHOICE_OPTION("poll", "adaptive|busy", &o->polling, "how to wait (default adaptive)"),
        CHOICE_OPTION("io", "udp|shm|dpdk", &o->io,
                      "udp: through the kernel (default); shm: as udp, but through shared memory "
                      "with others on this machine; dpdk: past the kernel"),
        DPDK_OPTIONS(&o->dpdk),
        {0},
    };
    int command = argc;
    const struct program program = {usage,
                                    notes,
                                    specs,
                                    "avocado-hostd " AVOCADO_VERSION,
                                    .ret_command = &command,
                                    .usage_code = EXIT_USAGE};
    int code = options_of_program(&program, argc, argv);
    bool has_ports = o->dpdk.ports_n > 0 || o->dpdk.has_kernel;

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (o->address == NULL || o->data_port == 0 || o->control_port == 0 || command == argc) {
        return fail(EXIT_USAGE, "--address, --data-port, --control-port and a command are "
                                "needed; see `avocado-hostd --help`");
    }
    if (o->io == IO_DPDK ? !has_ports : has_ports || o->dpdk.eal != NULL) {
        return fail(EXIT_USAGE, "--io dpdk needs --dpdk-port, which goes with nothing else");
    }
    o->command = argv + command;
    return OPTIONS_RUN;
}

/* ---- the host ---- */

/* RING-7: both clocks at once, and the rate since the last time. */
static void share_clock(struct hostd *d)
{
    volatile struct ring_clock *clock = &((struct ring_page *)(void *)d->h.memory)->clock;
    uint64_t ns = clock_now_ns(), tsc = tsc_now();

    if (tsc > d->tsc && d->tsc != 0) {
        uint64_t mult = tsc_rate(ns - d->ns, tsc - d->tsc);

        clock->seq = ++d->clock_seq;
        atomic_thread_fence(memory_order_release);
        clock->tsc_base = tsc;
        clock->ns_base = ns;
        clock->mult = mult;
        atomic_thread_fence(memory_order_release);
        clock->seq = ++d->clock_seq;
    }
    d->tsc = tsc;
    d->ns = ns;
}

/* What the replica cannot ask the kernel. */
static void say_dropped(struct hostd *d)
{
    volatile struct ring_page *page = (struct ring_page *)(void *)d->h.memory;

    for (uint32_t i = 0; i < d->relays_n; i++) {
        const struct pktio *io = d->relays[i].io;

        page->kernel_dropped[i] = io->ops->dropped != NULL ? io->ops->dropped(io) : 0;
    }
}

static bool was_idle(struct hostd *d)
{
    uint64_t before = d->packets;

    d->packets = 0;
    for (uint32_t i = 0; i < d->relays_n; i++) { /* A racy read of statistics does no harm. */
        d->packets += d->relays[i].io->counters.rx_packets;
    }
    return d->packets - before < (uint64_t)IDLE_PACKETS * d->relays_n;
}

static void on_clock(evutil_socket_t fd, short what, void *arg)
{
    static const struct timeval soon = {.tv_usec = CLOCK_US}, later = {.tv_sec = IDLE_CLOCK_S};
    struct hostd *d = arg;

    (void)fd;
    (void)what;
    share_clock(d);
    say_dropped(d);
    (void)event_add(d->clock, was_idle(d) ? &later : &soon);
}

/* An idle host reads its clock when a stream wakes it anyway, so that the timer seldom has to. */
static void dispatch(struct hostd *d)
{
    while (event_base_loop(d->base, EVLOOP_ONCE) == 0 && !event_base_got_break(d->base)) {
        if (d->ns != 0 && clock_now_ns() - d->ns >= IDLE_CLOCK_EARLY_NS) {
            on_clock(-1, 0, d);
        }
    }
}

static void on_gone(evutil_socket_t fd, short what, void *arg)
{
    struct hostd *d = arg;

    (void)fd;
    (void)what;
    (void)event_base_loopbreak(d->base);
}

/* Tells our log and the replica what the kernel refused, and why. */
static RESULT refuse(const char *what, const char *remedy)
{
    char text[HANDOVER_WHY];

    (void)snprintf(text, sizeof(text), "%s: %s%s", what, strerror(errno), remedy);
    (void)fail(EXIT_UNAVAILABLE, text);
    handover_refuse(SOCKET_FD, text);
    return ERR_IO;
}

static RESULT refuse_port(const struct hostd *d, const char *what, unsigned port)
{
    char text[HANDOVER_WHY];

    (void)snprintf(text, sizeof(text), "%s %s:%u", what, d->o.address, port);
    return refuse(text, "; free the port or configure another");
}

static RESULT refuse_dpdk(const char *why)
{
    char text[HANDOVER_WHY];

    (void)snprintf(text, sizeof(text), "--io dpdk: %.240s", why);
    (void)fprintf(stderr, "avocado-hostd: --io dpdk: %s\n", why);
    handover_refuse(SOCKET_FD, text);
    return ERR_IO;
}

static RESULT start_dpdk(struct hostd *d)
{
    const struct dpdk_node node = {.address = d->o.address,
                                   .port = (uint16_t)d->o.data_port,
                                   .shards = d->o.shards,
                                   .datagram_bytes = DATAGRAM_DEFAULT};
    char why[DPDK_WHY];

    if (d->o.io != IO_DPDK || dpdk_open(&d->o.dpdk, &node, &d->dpdk, why) == OK) {
        return OK;
    }
    return refuse_dpdk(why);
}

static RESULT open_io(struct hostd *d, uint32_t shard)
{
    struct relay_loop *l = &d->relays[shard];
    uint16_t port = (uint16_t)(d->o.data_port + shard);
    char why[DPDK_WHY];

    if (d->dpdk != NULL) {
        return pktio_dpdk_open(d->dpdk, shard, &l->regions, &l->io, why) == OK ? OK
                                                                               : refuse_dpdk(why);
    }
    if (pktio_udp_open(d->o.address, port, &l->regions, &l->io) != OK) {
        return refuse_port(d, "cannot open UDP port", port);
    }
    if (d->index_key != 0 && index_gate_attach(l->io->ops->fd(l->io), d->index_key) != OK) {
        node_log("warning",
                 "avocado-hostd: the kernel takes no filter for UDP port %u: forged datagrams "
                 "will cost more",
                 port);
    }
    if (d->o.io == IO_SHM && pktio_shm_wrap(d->o.address, &l->regions, &l->io) != OK) {
        return refuse("--io shm cannot listen on a Unix socket", "; permit that, or use --io udp");
    }
    return OK;
}

static RESULT start_relays(struct hostd *d)
{
    for (uint32_t i = 0; i < d->o.shards; i++) {
        struct relay_loop *l = &d->relays[i];

        l->polling = d->o.polling;
        if (relay_loop_init(l, &d->h, i) != OK) {
            errno = ENOMEM;
            return refuse("cannot start", "");
        }
        TRY(open_io(d, i));
        if (relay_loop_start(l) != OK) {
            return refuse("cannot start a thread", "");
        }
        d->relays_n++;
    }
    return OK;
}

static RESULT start(struct hostd *d)
{
    const struct timeval every = {.tv_usec = CLOCK_US};

    d->base = event_base_new();
    if (d->base == NULL || handover_make(SOCKET_FD, d->o.shards, &d->h) != OK) {
        return refuse("cannot make the rings", "");
    }
    TRY(start_dpdk(d));
    if (d->dpdk == NULL && getrandom(&d->index_key, sizeof(d->index_key), 0) > 0) {
        d->index_key |= 1;
        ((struct ring_page *)(void *)d->h.memory)->index_key = d->index_key;
    }
    TRY(start_relays(d));
    if (hostd_streams_open(d->base, &d->h, d->o.address, (uint16_t)d->o.control_port,
                           &d->streams) != OK) {
        return refuse_port(d, "cannot listen on TCP", (uint16_t)d->o.control_port);
    }
    d->gone = event_new(d->base, SOCKET_FD, EV_READ, on_gone, d);
    d->clock = event_new(d->base, -1, EV_PERSIST, on_clock, d);
    if (d->gone == NULL || d->clock == NULL || event_add(d->gone, NULL) != 0 ||
        event_add(d->clock, &every) != 0 || handover_give(&d->h) != OK) {
        return refuse("cannot give the rings", "");
    }
    return OK;
}

static void stop(struct hostd *d)
{
    uint64_t full = 0;

    for (uint32_t i = 0; i < d->relays_n; i++) {
        relay_loop_stop(&d->relays[i]);
        full += d->relays[i].ring_full;
        d->relays[i].io->ops->close(d->relays[i].io);
    }
    dpdk_close(d->dpdk);
    if (full > 0) {
        node_log("warning", "avocado-hostd: %" PRIu64 " packets found the ring full", full);
    }
}

/* The replica has no socket, and tells its own counters only to clients. */
static bool on_metrics(void *arg, const struct metrics *m)
{
    const struct hostd *d = arg;
    uint64_t received = 0, sent = 0, full = 0;
    json_t *values;

    for (uint32_t i = 0; i < d->relays_n; i++) { /* Racy reads of statistics do no harm. */
        received += d->relays[i].io->counters.rx_packets;
        sent += d->relays[i].io->counters.tx_packets;
        full += d->relays[i].ring_full;
    }
    values = json_pack("{s:I,s:I,s:I}", "rx_packets", (json_int_t)received, "tx_packets",
                       (json_int_t)sent, "ring_full", (json_int_t)full);
    metrics_section(m, "hostd", values);
    json_decref(values);
    return true;
}

/* The replica is stopped by its owner; we follow. A signal for the whole session is not for us. */
static int serve(struct hostd *d)
{
    struct metrics_port *metrics;

    (void)signal(SIGTERM, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    if (start(d) != OK) {
        stop(d);
        return EXIT_UNAVAILABLE;
    }
    metrics = metrics_port_open(d->base, METRICS_NODE, on_metrics, d);
    dispatch(d);
    metrics_port_close(metrics);
    stop(d);
    return 0;
}

/* ---- two processes out of one ---- */

/* Nothing of what the replica inherits (its identity above all) is for the host. */
__attribute__((noreturn)) static void become_host(struct hostd *d, int socket)
{
    if (dup2(socket, SOCKET_FD) < 0 || close_range(SOCKET_FD + 1, ~0U, 0) != 0) {
        _exit(EXIT_UNAVAILABLE);
    }
    node_log_reopens(); /* the folder of the log was closed, too */
    _exit(serve(d));
}

/* CAS-66: the host gives the rings once it has its ports, or else ends and says why. Only the rings
 * come with descriptors, for which this look at the message has no room. */
static bool has_ports(int socket)
{
    char first;
    struct msghdr m = {.msg_iov = &(struct iovec){&first, 1}, .msg_iovlen = 1};
    ssize_t got;

    do {
        got = recvmsg(socket, &m, MSG_PEEK);
    } while (got < 0 && errno == EINTR);
    return got > 0 && (m.msg_flags & MSG_CTRUNC) != 0;
}

static int become_replica(const struct options *o, int socket)
{
    char number[16];
    size_t n = 0;
    char **argv;

    while (o->command[n] != NULL) {
        n++;
    }
    argv = calloc(n + 5, sizeof(*argv));
    if (argv == NULL) {
        return fail(EXIT_UNAVAILABLE, "out of memory");
    }
    (void)snprintf(number, sizeof(number), "%d", socket);
    memcpy(argv, o->command, n * sizeof(*argv));
    argv[n] = (char[]){"--io"};
    argv[n + 1] = (char[]){"ring"};
    argv[n + 2] = (char[]){"--ring-fd"};
    argv[n + 3] = number;
    (void)execvp(argv[0], argv);
    (void)fprintf(stderr, "avocado-hostd: cannot execute %s: %s\n", argv[0], strerror(errno));
    free(argv);
    return EXIT_UNAVAILABLE;
}

int main(int argc, char **argv)
{
    struct hostd *d = calloc(1, sizeof(*d));
    int pair[2], code;
    pid_t pid;

    if (d == NULL) {
        return fail(EXIT_UNAVAILABLE, "out of memory");
    }
    d->o.shards = 1;
    code = parse_options(argc, argv, &d->o);
    if (code != OPTIONS_RUN) {
        free(d);
        return code;
    }
    daemon_begin();
    if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair) != 0 || (pid = fork()) < 0) {
        (void)fprintf(stderr, "avocado-hostd: cannot start: %s\n", strerror(errno));
        free(d);
        return EXIT_UNAVAILABLE;
    }
    if (pid == 0) {
        (void)close(pair[0]);
        become_host(d, pair[1]);
    }
    (void)close(pair[1]);
    code = has_ports(pair[0]) ? become_replica(&d->o, pair[0]) : EXIT_UNAVAILABLE;
    free(d);
    return code;
}
