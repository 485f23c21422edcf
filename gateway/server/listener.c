// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/listener.h"

#include "common/decimal.h"
#include "gateway/server/arrival.h"
#include "os/address.h"
#include "os/log.h"
#include "os/output_file.h"
#include "os/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ACCEPTS_MAX = 32 };

struct listener {
    struct ring_listener ring; /* first, so that it leads back to the listener */
    bool is_on_rings;          /* It then has neither event nor descriptor. */
    LIST_ENTRY(listener) link;
    struct gateway *gateway;
    struct event *event;
    int fd;
    enum connection_kind kind;
    bool owns_path;
    struct address address;
};

static const char *const schemes[] = {[CONNECTION_LOCAL] = "",
                                      [CONNECTION_TLS] = "tls:",
                                      [CONNECTION_PLAIN] = "plain:",
                                      [CONNECTION_OPEN] = "open:"};

static const char *behind(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

bool listener_is_tls(const char *text)
{
    return behind(text, "tls:") != NULL;
}

/* ---- addresses ---- */

static bool read_address(const char *text, struct address *ret)
{
    const char *path = behind(text, "unix:"), *colon = strrchr(text, ':');
    char host[ADDRESS_IP_TEXT];
    uint64_t port = 0;

    if (path != NULL) {
        return path[0] != '\0' && address_of_path(path, ret);
    }
    if (!decimal_parse(colon == NULL ? text : colon + 1, UINT16_MAX, &port)) {
        return false;
    }
    if (colon == NULL || behind(text, "localhost") == colon) {
        return address_parse("127.0.0.1", (uint16_t)port, ret);
    }
    return address_split(text, host, sizeof(host), &(uint16_t){0}) &&
           address_parse(host, (uint16_t)port, ret) &&
           (ret->any.sa_family == AF_INET6) == (text[0] == '[');
}

static bool is_local(const struct address *a)
{
    return a->any.sa_family == AF_UNIX || address_is_loopback(a);
}

/* ---- accepting ---- */

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value));
}

static void on_ring_connect(struct ring_listener *ring, struct ring_socket *s,
                            const struct address *from)
{
    struct listener *l = (struct listener *)ring;

    gateway_awake(l->gateway);
    arrival_accept(l->gateway, (struct stream){.fd = -1, .ring = s}, from, l->kind);
}

static void on_connect(evutil_socket_t listening, short what, void *arg)
{
    struct listener *l = arg;

    (void)what;
    gateway_awake(l->gateway);
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        struct address from = {0};
        int fd = accept4(listening, &from.any, &(socklen_t){sizeof(from.local)},
                         SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
                (void)event_del(l->event);
            }
            return;
        }
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
        arrival_accept(l->gateway, (struct stream){.fd = fd}, &from, l->kind);
    }
}

/* ---- opening and closing ---- */

/* A gateway that was killed leaves its socket file behind. */
static void remove_if_stale(const struct address *a)
{
    int probe = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct stat st;

    if (probe < 0) {
        return;
    }
    if (lstat(a->local.sun_path, &st) == 0 && S_ISSOCK(st.st_mode) &&
        connect(probe, &a->any, sizeof(a->local)) != 0 && errno == ECONNREFUSED) {
        (void)unlink(a->local.sun_path);
    }
    (void)close(probe);
}

static bool bind_address(struct listener *l)
{
    bool is_path = l->address.any.sa_family == AF_UNIX;

    if (is_path) {
        remove_if_stale(&l->address);
    }
    l->fd = socket(l->address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (l->fd < 0) {
        return false;
    }
    set_option(l->fd, SOL_SOCKET, SO_REUSEADDR, 1);
    set_option(l->fd, SOL_SOCKET, SO_REUSEPORT, l->gateway->options.reuses_port);
    set_option(l->fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (bind(l->fd, &l->address.any, l->address.len) != 0) {
        return false;
    }
    l->owns_path = is_path;
    /* As on loopback, everybody may connect, and then has to log in. */
    return !is_path || chmod(l->address.local.sun_path, 0666) == 0;
}

static bool read_place(struct listener *l, const char *place)
{
    const char *inherited = behind(place, "fd:");
    uint64_t fd = 0;

    if (inherited == NULL) {
        return read_address(place, &l->address);
    }
    l->fd = decimal_parse(inherited, UINT16_MAX, &fd) ? (int)fd : -1;
    l->fd = address_of_socket(l->fd, &l->address) ? l->fd : -1;
    return l->fd >= 0;
}

/* GW-51: the kernel gives a socket its share of the clients as soon as it listens. */
static bool open_socket(struct listener *l)
{
    const struct gateway *g = l->gateway;

    if (g->rings != NULL && l->fd < 0 && l->address.any.sa_family != AF_UNIX) {
        l->is_on_rings =
            ring_listener_bind(g->rings, &l->ring, &l->address, g->options.reuses_port);
        return l->is_on_rings;
    }
    return (l->fd >= 0 || bind_address(l)) &&
           (g->options.reuses_port || listen(l->fd, SOMAXCONN) == 0) &&
           address_of_socket(l->fd, &l->address) && evutil_make_socket_nonblocking(l->fd) == 0 &&
           (l->event = event_new(g->base, l->fd, EV_READ | EV_PERSIST, on_connect, l)) != NULL;
}

static bool begin_accepting(struct listener *l)
{
    if (l->is_on_rings) {
        l->ring.accepted = on_ring_connect;
        return ring_listener_listen(l->gateway->rings, &l->ring);
    }
    return !l->gateway->options.reuses_port || listen(l->fd, SOMAXCONN) == 0;
}

enum err listener_open(struct gateway *g, const char *text, struct explain *why)
{
    struct listener *l = calloc(1, sizeof(*l));

    if (l == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    l->gateway = g;
    l->fd = -1;
    for (enum connection_kind k = CONNECTION_TLS; k <= CONNECTION_OPEN; k++) {
        l->kind = behind(text, schemes[k]) != NULL ? k : l->kind;
    }
    LIST_INSERT_HEAD(&g->listeners, l, link);
    if (!read_place(l, text + strlen(schemes[l->kind]))) {
        explain(why,
                "--listen %s: expected 127.0.0.1:PORT, [::1]:PORT, unix:PATH (up to 107 bytes), "
                "tls:ADDRESS:PORT, or fd:N of an inherited socket",
                text);
        return ERR_USAGE;
    }
    if (g->options.cas != NULL ? l->kind != CONNECTION_TLS
                               : l->kind == CONNECTION_LOCAL && !is_local(&l->address)) {
        explain(why, "--listen %s: %s; say --listen tls:%s", text,
                g->options.cas != NULL ? "an attested gateway shows its host no plain text"
                                       : "without TLS only loopback is permitted",
                text + strlen(schemes[l->kind]));
        return ERR_USAGE;
    }
    if (!open_socket(l)) {
        explain(why, "cannot listen at %s: %s; choose another with --listen", text,
                strerror(errno));
        return ERR_UNAVAILABLE;
    }
    return OK;
}

enum err listeners_announce(struct gateway *g, struct explain *why)
{
    char lines[GATEWAY_LISTENERS_MAX * (ADDRESS_TEXT + 8)] = "", room[ADDRESS_TEXT];
    const char *path = g->options.address_file;
    struct listener *l;

    listeners_resume(g);
    LIST_FOREACH (l, &g->listeners, link) {
        const char *scheme = schemes[l->kind];
        size_t n = strlen(lines);

        if (!begin_accepting(l)) {
            explain(why, "cannot listen at %s: %s", address_format(&l->address, room),
                    strerror(errno));
            return ERR_UNAVAILABLE;
        }
        node_log("info", "listening at %s%s", scheme, address_format(&l->address, room));
        if (l->kind == CONNECTION_OPEN) {
            node_log("warning", "whoever reaches %s needs no password", room);
        }
        (void)snprintf(lines + n, sizeof(lines) - n, "%s%s\n", scheme, room);
    }
    if (path != NULL && output_file_holds_key(path)) {
        explain(why, "--address-file %s: " OUTPUT_FILE_REFUSAL, path);
        return ERR_USAGE;
    }
    if (path != NULL &&
        !replace_file(AT_FDCWD, path, 0644 | REPLACE_EXACT_MODE | REPLACE_CONCURRENT, lines,
                      strlen(lines))) {
        explain(why, "--address-file %s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

void listeners_resume(struct gateway *g)
{
    const struct listener *l;

    LIST_FOREACH (l, &g->listeners, link) {
        if (!l->is_on_rings) {
            (void)event_add(l->event, NULL);
        }
    }
}

void listeners_close(struct gateway *g)
{
    for (struct listener *l = LIST_FIRST(&g->listeners), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        /* Closing would reset the connections that wait to be accepted. */
        if (l->is_on_rings) {
            l->ring.accepted = g->is_ending ? l->ring.accepted : NULL;
            ring_listener_close(g->rings, &l->ring);
        } else if (g->is_ending) {
            on_connect(l->fd, EV_READ, l);
        }
        if (l->event != NULL) {
            event_free(l->event);
        }
        if (l->owns_path) {
            (void)unlink(l->address.local.sun_path);
        }
        if (l->fd >= 0) {
            (void)close(l->fd);
        }
        free(l);
    }
    LIST_INIT(&g->listeners);
}

uint16_t listeners_first_port(const struct gateway *g)
{
    const struct listener *l;
    uint16_t port = 0;

    LIST_FOREACH (l, &g->listeners, link) { /* the last one first */
        port = l->address.any.sa_family == AF_UNIX ? port : address_port(&l->address);
    }
    return port;
}

/* Without --announce the gateway names only itself, by its first listener that has one address. */
enum err listeners_name_gateway(struct gateway *g, struct explain *why)
{
    const struct gateway_options *given = &g->options;
    struct cluster_options o = {.host = given->announced_host,
                                .port = given->announced_port,
                                .announces = given->announced_port != 0,
                                .is_cluster = given->is_redis_cluster,
                                .is_always_primary = given->is_always_primary,
                                .primary_name = given->sentinel_name};
    char ip[ADDRESS_IP_TEXT], found[ADDRESS_IP_TEXT];
    bool has_sentinel_port = false;
    const struct listener *l;

    LIST_FOREACH (l, &g->listeners, link) { /* the last one first */
        if (given->sentinel_port != 0 && address_port(&l->address) == given->sentinel_port) {
            has_sentinel_port = true;
        } else if (!o.announces && l->address.any.sa_family != AF_UNIX &&
                   address_ip_text(&l->address, ip, sizeof(ip)) && strcmp(ip, "0.0.0.0") != 0 &&
                   strcmp(ip, "::") != 0) {
            o.host = memcpy(found, ip, sizeof(found));
            o.port = address_port(&l->address);
        }
    }
    if (given->sentinel_port != 0 && (!has_sentinel_port || o.port == 0)) {
        explain(why, "--sentinel-port needs a further --listen with that port, and --announce");
        return ERR_USAGE;
    }
    if (o.port == 0 && o.is_cluster) {
        explain(why, "--redis-cluster has to tell clients an address, and no listener has one of "
                     "its own; add --announce HOST:PORT");
        return ERR_USAGE;
    }
    if (o.port != 0 && !gateways_start(&g->engine, &o)) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    return OK;
}
