// SPDX-License-Identifier: Apache-2.0
/* avocado-hostd: sockets and rings for a replica in split mode. */
#include "host/hostd/hostd.h"
#include "common/arithmetic.h"
#include "host/dpdk/dpdk.h"
#include "host/dpdk/dpdk_flags.h"
#include "host/hostd/proxy.h"
#include "host/net/offer.h"
#include "host/net/worker_ports.h"
#include "host/run/relay_loop.h"
#include "os/begin.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/net/metrics_port.h"
#include "os/options.h"
#include "os/quota.h"

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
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
    SOCKET_FD = 3, /* The host's end of a socket pair. The other closes when the replica ends. */
    RINGS_FD = 4,
    BUSY_TICK_US = 100000,
    IDLE_TICK_S = 3,
    ENCLAVE_TICK_S = 1, /* how long a SIGINT may wait */
    /* An enclave never yields. Where it shares a processor, slices of milliseconds would make every
     * round trip that long. The host's are shorter still, so that it goes first when it wakes. */
    ENCLAVE_SLICE_NS = 200000,
    HOST_SLICE_NS = 100000,
    IDLE_PACKETS = 16, /* for each shard, between two ticks */
};

static const char usage[] =
    "Usage: avocado-hostd --address A --data-port P --control-port C [options] -- avocadod ...\n"
    "       avocado-hostd --gateway --arena-dir DIR -- avocado-gateway ...\n"
    "\n"
    "The untrusted half of a replica in split mode: has the sockets, and hands packets and bytes\n"
    "through shared memory to an avocadod that makes no network call. Becomes the given command,\n"
    "with '--io ring --ring-fd N' added (for an enclave, --ring-file NAME instead of --ring-fd),\n"
    "and stays behind as its child; ends when that ends.\n";
static const char notes[] =
    "Exit: that of the command; 2 usage, 3 ports or memory not to be had.\n";

enum io { IO_UDP, IO_SHM, IO_DPDK }; /* in the order of --io */

struct options {
    const char *address, *arena_dir;
    uint32_t data_port, control_port, shards;
    enum shard_loop_polling polling;
    enum io io;
    struct dpdk_options dpdk;
    bool is_for_gateway, shares_port;
    char **command;
};

struct hostd {
    struct options o;
    struct offer offer;
    pid_t replica;
    struct event_base *base;
    struct event *gone, *tick;
    struct hostd_streams *streams;
    struct dpdk *dpdk; /* NULL: not used */
    struct relay_loop relays[SHARDS_MAX];
    uint32_t relays_n, running_n; /* with open ports; with threads */
    uint64_t packets;             /* that had come by the last tick */
    struct worker_ports ports;
};

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

/* Each lane takes two cores, and a node usually needs the other half of them. */
static uint32_t default_lanes(void)
{
    enum { LANES_MAX = 8 };

    return (uint32_t)lesser(greater(quota_usable_cores() / 4, 1), LANES_MAX);
}

static int parse_options(int argc, char **argv, struct options *o)
{
    const struct option_spec specs[] = {
        TEXT_OPTION("address", "A", &o->address, "IPv4 or IPv6 literal, as in the configuration"),
        U32_OPTION("data-port", "P", &o->data_port, 1, UINT16_MAX, "UDP port of the first shard"),
        U32_OPTION("control-port", "C", &o->control_port, 1, UINT16_MAX, "TCP port"),
        U32_OPTION("shards", "N", &o->shards, 1, SHARDS_MAX,
                   "as in the configuration (default 1); for a gateway, the most threads (default: "
                   "a quarter of the cores)"),
        FLAG_OPTION("shared-port", &o->shares_port,
                    "all shards use the data port, instead of one port each from there on"),
        CHOICE_OPTION("poll", "adaptive|busy|never", &o->polling, "how to wait (default adaptive)"),
        CHOICE_OPTION("io", "udp|shm|dpdk", &o->io,
                      "udp: through the kernel (default); shm: as udp, but through shared memory "
                      "with others on this machine; dpdk: past the kernel"),
        TEXT_OPTION(
            "arena-dir", "DIR", &o->arena_dir,
            "for a replica in an enclave: the folder, on a tmpfs, that it has mounted as its "
            "own --arena-dir; rings and host memory are made there"),
        FLAG_OPTION("gateway", &o->is_for_gateway,
                    "the command is a gateway, which names its ports itself"),
        DPDK_OPTIONS(dpdk_port_option, &o->dpdk),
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
    o->command = argv + command;
    if (o->polling == SHARD_LOOP_NEVER) {
        courtesy_turn_off();
    }
    if (o->shards == 0) {
        o->shards = o->is_for_gateway ? default_lanes() : 1;
    }
    if (o->is_for_gateway) {
        return o->arena_dir != NULL && command < argc && o->address == NULL &&
                       o->data_port + o->control_port == 0 && o->io == IO_UDP && !has_ports
                   ? OPTIONS_RUN
                   : fail(EXIT_USAGE,
                          "--gateway takes --arena-dir, --shards and a command, and nothing else");
    }
    if (o->address == NULL || o->data_port == 0 || o->control_port == 0 || command == argc) {
        return fail(EXIT_USAGE, "--address, --data-port, --control-port and a command are "
                                "needed; see `avocado-hostd --help`");
    }
    if (o->io == IO_DPDK ? !has_ports : has_ports || o->dpdk.eal != NULL) {
        return fail(EXIT_USAGE, "--io dpdk needs --dpdk-port, which goes with nothing else");
    }
    if (o->io == IO_DPDK && o->shares_port) {
        return fail(EXIT_USAGE, "--io dpdk needs a port for each shard; leave out --shared-port");
    }
    return OPTIONS_RUN;
}

/* ---- the host ---- */

/* What the replica cannot ask the kernel. */
static void say_dropped(struct hostd *d)
{
    volatile struct ring_page *page = (struct ring_page *)(void *)d->offer.h.memory;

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

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct hostd *d = arg;
    const struct timeval soon = {.tv_usec = BUSY_TICK_US};
    const struct timeval later = {.tv_sec = d->offer.h.is_enclave ? ENCLAVE_TICK_S : IDLE_TICK_S};

    (void)fd;
    (void)what;
    say_dropped(d);
    hostd_tell_cpu_limit(&d->offer.h);
    if (d->offer.h.is_enclave) {
        hostd_signals_relay(&d->offer.h, d->replica);
    }
    (void)event_add(d->tick, was_idle(d) ? &later : &soon);
}

static void on_gone(evutil_socket_t fd, short what, void *arg)
{
    struct hostd *d = arg;

    (void)fd;
    (void)what;
    (void)event_base_loopbreak(d->base);
}

/* Tells what the kernel refused, and why. */
static enum err refuse(const char *what, const char *remedy)
{
    char text[HANDOVER_WHY];

    (void)snprintf(text, sizeof(text), "%s: %s%s", what, strerror(errno), remedy);
    (void)fail(EXIT_UNAVAILABLE, text);
    return ERR_IO;
}

static enum err refuse_port(const struct hostd *d, const char *what, unsigned port)
{
    char text[HANDOVER_WHY / 2];

    (void)snprintf(text, sizeof(text), "%s %s:%u", what, d->o.address, port);
    return refuse(text, "; free the port or configure another");
}

static enum err refuse_dpdk(const char *why)
{
    (void)fprintf(stderr, "avocado-hostd: --io dpdk: %s\n", why);
    return ERR_IO;
}

static enum err start_dpdk(struct hostd *d)
{
    const struct dpdk_node node = {
        .address = d->o.address, .port = (uint16_t)d->o.data_port, .shards = d->o.shards};
    char why[DPDK_WHY];

    if (d->o.io != IO_DPDK || dpdk_open(&d->o.dpdk, &node, &d->dpdk, why) == OK) {
        return OK;
    }
    return refuse_dpdk(why);
}

static enum err open_io(struct hostd *d, uint32_t shard)
{
    struct relay_loop *l = &d->relays[shard];
    char why[DPDK_WHY];

    if (d->dpdk != NULL) {
        return pktio_dpdk_open(d->dpdk, shard, &l->regions, &l->io, why) == OK ? OK
                                                                               : refuse_dpdk(why);
    }
    if (worker_ports_open(&d->ports, shard, &l->regions, &l->io, why, sizeof(why)) != OK) {
        (void)fail(EXIT_UNAVAILABLE, why);
        return ERR_IO;
    }
    return OK;
}

static enum err open_relays(struct hostd *d)
{
    for (uint32_t i = 0; i < d->o.shards; i++) {
        struct relay_loop *l = &d->relays[i];

        l->polling = d->o.polling;
        if (relay_loop_init(l, &d->offer.h, i) != OK) {
            errno = ENOMEM;
            return refuse("cannot start", "");
        }
        TRY(open_io(d, i));
        d->relays_n++;
    }
    return OK;
}

static enum err make_rings(struct hostd *d)
{
    char text[HANDOVER_WHY];

    if (offer_make(&d->offer, d->o.shards) == OK) {
        return OK;
    }
    if (d->o.arena_dir == NULL || d->offer.listener >= 0) {
        return refuse("cannot make the rings and their doorbells", "");
    }
    (void)snprintf(text, sizeof(text), "cannot make %" PRIu64 " KiB of rings in %.200s",
                   ring_memory_bytes(d->o.shards) >> 10, d->o.arena_dir);
    return refuse(text,
                  "; --arena-dir must be a writable folder with room for them and for host memory");
}

/* The replica makes its connection indexes to suit the sockets, so it is told about them. */
static void choose_ports(struct hostd *d)
{
    struct ring_page *page = (struct ring_page *)(void *)d->offer.h.memory;
    struct worker_ports *p = &d->ports;

    *p = (struct worker_ports){.address = d->o.address,
                               .port = (uint16_t)d->o.data_port,
                               .workers = d->o.shards,
                               .is_shared = d->o.shares_port,
                               .has_shm = d->o.io == IO_SHM};
    if (d->dpdk == NULL && getrandom(&p->index_key, sizeof(p->index_key), 0) > 0) {
        p->index_key |= 1;
    }
    page->index_key = p->index_key;
    page->shares_port = p->is_shared;
    page->takes_parcels = d->dpdk == NULL;
}

/* CAS-66: all that can fail is done before the replica starts, and takes an incarnation. */
static enum err prepare(struct hostd *d)
{
    d->base = event_base_new();
    if (d->base == NULL) {
        return refuse("cannot start the event loop", "");
    }
    TRY(make_rings(d));
    TRY(start_dpdk(d));
    choose_ports(d);
    TRY(open_relays(d));
    if (hostd_streams_open(d->base, &d->offer.h, d->o.address, (uint16_t)d->o.control_port,
                           &d->streams) != OK) {
        return refuse_port(d, "cannot listen on TCP", (uint16_t)d->o.control_port);
    }
    return OK;
}

/* Lets the command start, and waits until it has taken the rings. */
static enum err hand_over(struct hostd *d)
{
    (void)!write(SOCKET_FD, "", 1);
    if (offer_accept(&d->offer, SOCKET_FD) != OK) {
        /* A replica that has ended has said why. */
        return errno == ECANCELED ? ERR_IO : refuse("cannot accept the doorbells", "");
    }
    return OK;
}

static enum err serve_gateway(struct hostd *d)
{
    TRY(make_rings(d));
    TRY(hand_over(d));
    return proxy_run(&d->offer.h, d->replica) ? OK : refuse("cannot start the event loop", "");
}

static enum err start(struct hostd *d)
{
    TRY(prepare(d));
    TRY(hand_over(d));
    for (; d->running_n < d->relays_n; d->running_n++) {
        if (relay_loop_start(&d->relays[d->running_n], d->offer.h.bell_shard[d->running_n]) != OK) {
            return refuse("cannot start a thread", "");
        }
    }
    d->gone = event_new(d->base, SOCKET_FD, EV_READ, on_gone, d);
    d->tick = evtimer_new(d->base, on_tick, d);
    if (d->gone == NULL || d->tick == NULL || event_add(d->gone, NULL) != 0 ||
        hostd_streams_start(d->streams, d->offer.h.bell_streams) != OK) {
        return refuse("cannot start the event loop", "");
    }
    on_tick(-1, 0, d);
    return OK;
}

static void stop(struct hostd *d)
{
    uint64_t full = 0;

    offer_withdraw(&d->offer);
    for (uint32_t i = 0; i < d->running_n; i++) {
        relay_loop_stop(&d->relays[i]);
    }
    for (uint32_t i = 0; i < d->relays_n; i++) {
        full += d->relays[i].ring_full;
        d->relays[i].io->ops->close(d->relays[i].io);
    }
    worker_ports_close(&d->ports);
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
    if (d->offer.h.is_enclave) {
        hostd_ask_for_slice(HOST_SLICE_NS);
    }
    if (d->o.is_for_gateway) {
        const enum err err = serve_gateway(d);

        stop(d);
        return err == OK ? 0 : EXIT_UNAVAILABLE;
    }
    if (start(d) != OK) {
        stop(d);
        return EXIT_UNAVAILABLE;
    }
    metrics = metrics_port_open(d->base, METRICS_NODE, on_metrics, d);
    (void)event_base_dispatch(d->base);
    metrics_port_close(metrics);
    stop(d);
    return 0;
}

/* ---- two processes out of one ---- */

/* Nothing of what the replica inherits (its identity above all) is for the host. */
__attribute__((noreturn)) static void become_host(struct hostd *d, int socket)
{
    /* Out of the way first, for it may have the number that the socket is to get. */
    int rings = d->offer.fd < 0 ? socket : d->offer.fd;
    int code;

    rings = fcntl(rings, F_DUPFD, RINGS_FD + 1);
    d->offer.fd = d->offer.fd < 0 ? -1 : RINGS_FD;
    if (dup2(socket, SOCKET_FD) < 0 || dup2(rings, RINGS_FD) < 0 ||
        close_range(RINGS_FD + 1, ~0U, 0) != 0) {
        _exit(EXIT_UNAVAILABLE);
    }
    node_log_reopens(); /* the folder of the log was closed, too */
    log_queue_start();
    code = serve(d);
    log_queue_flush();
    _exit(code);
}

/* The host writes a byte once it has its rings and ports, or else ends and says why. */
static bool is_prepared(int socket)
{
    char byte;

    return TEMP_FAILURE_RETRY(read(socket, &byte, 1)) == 1;
}

static int become_replica(const struct options *o, struct offer *offer)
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
    (void)snprintf(number, sizeof(number), "%d", offer->fd);
    memcpy(argv, o->command, n * sizeof(*argv));
    argv[n] = (char[]){"--io"};
    argv[n + 1] = (char[]){"ring"};
    argv[n + 2] = offer->h.is_enclave ? (char[]){"--ring-file"} : (char[]){"--ring-fd"};
    argv[n + 3] = offer->h.is_enclave ? offer->name : number;
    if (offer->h.is_enclave) {
        hostd_signals_shield();
        hostd_ask_for_slice(ENCLAVE_SLICE_NS);
    }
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
    code = parse_options(argc, argv, &d->o);
    if (code != OPTIONS_RUN) {
        free(d);
        return code;
    }
    daemon_begin();
    d->replica = getpid();
    if (offer_begin(d->o.arena_dir, &d->offer) != OK ||
        socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair) != 0 || (pid = fork()) < 0) {
        (void)fprintf(stderr, "avocado-hostd: cannot start: %s\n", strerror(errno));
        free(d);
        return EXIT_UNAVAILABLE;
    }
    if (pid == 0) {
        (void)close(pair[0]);
        become_host(d, pair[1]);
    }
    (void)close(pair[1]);
    code = is_prepared(pair[0]) ? become_replica(&d->o, &d->offer) : EXIT_UNAVAILABLE;
    free(d);
    return code;
}
