// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/listener.h"

#include "gateway/server/connection.h"
#include "os/log.h"
#include "os/replace.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum { ACCEPTS_MAX = 32, KEEPALIVE_S = 120, TEXT_MAX = 128 };

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_un local;
};

struct listener {
    LIST_ENTRY(listener) link;
    struct gateway *gateway;
    struct event *event;
    int fd;
    bool is_tls, owns_path;
    union address address;
};

static const char *behind(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

bool listener_is_tls(const char *text)
{
    return behind(text, "tls:") != NULL;
}

/* ---- addresses ---- */

static bool read_u16(const char *text, uint16_t *ret)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);

    *ret = (uint16_t)value;
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && value <= UINT16_MAX;
}

static bool read_address(const char *text, union address *ret)
{
    const char *path = behind(text, "unix:"), *colon = strrchr(text, ':');
    int n = colon == NULL ? 0 : (int)(colon - text);
    char host[TEXT_MAX];
    uint16_t port;

    if (path != NULL) {
        ret->local.sun_family = AF_UNIX;
        n = snprintf(ret->local.sun_path, sizeof(ret->local.sun_path), "%s", path);
        return n > 0 && (size_t)n < sizeof(ret->local.sun_path);
    }
    if (!read_u16(colon == NULL ? text : colon + 1, &port)) {
        return false;
    }
    if (n > 2 && text[0] == '[' && text[n - 1] == ']') {
        (void)snprintf(host, sizeof(host), "%.*s", n - 2, text + 1);
        ret->v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(port)};
        return inet_pton(AF_INET6, host, &ret->v6.sin6_addr) == 1;
    }
    (void)snprintf(host, sizeof(host), "%.*s", n, text);
    ret->v4 = (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    return colon == NULL || strcmp(host, "localhost") == 0 ||
           inet_pton(AF_INET, host, &ret->v4.sin_addr) == 1;
}

static const char *address_text(const union address *a, char to[static TEXT_MAX])
{
    char host[INET6_ADDRSTRLEN] = "";

    if (a->any.sa_family == AF_INET) {
        (void)inet_ntop(AF_INET, &a->v4.sin_addr, host, sizeof(host));
        (void)snprintf(to, TEXT_MAX, "%s:%u", host, ntohs(a->v4.sin_port));
    } else if (a->any.sa_family == AF_INET6) {
        (void)inet_ntop(AF_INET6, &a->v6.sin6_addr, host, sizeof(host));
        (void)snprintf(to, TEXT_MAX, "[%s]:%u", host, ntohs(a->v6.sin6_port));
    } else {
        (void)snprintf(to, TEXT_MAX, "unix:%.107s", a->local.sun_path);
    }
    return to;
}

static bool is_local(const union address *a)
{
    return a->any.sa_family == AF_UNIX ||
           (a->any.sa_family == AF_INET && ntohl(a->v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET) ||
           (a->any.sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr));
}

/* ---- accepting ---- */

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value));
}

static void admit(struct listener *l, int fd, const union address *from)
{
    static const char full[] = "-ERR max number of clients reached\r\n";
    struct gateway *g = l->gateway;
    char room[TEXT_MAX];
    /* The peer of a Unix socket chooses its own name, which therefore stays out of logs. */
    const char *peer = from->any.sa_family == AF_UNIX ? "unix:0" : address_text(from, room);

    if (g->engine.counters.connections < g->options.connections_max) {
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
        set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
        set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S);
        connection_open(g, fd, peer, l->is_tls);
        return;
    }
    g->engine.counters.connections_refused++;
    gateway_complain(g, peer, "there are as many as --connections and ulimit -n permit");
    if (!l->is_tls) {
        (void)send(fd, full, strlen(full), MSG_NOSIGNAL);
    }
    (void)close(fd);
}

static void on_connect(evutil_socket_t listening, short what, void *arg)
{
    struct listener *l = arg;

    (void)what;
    gateway_awake(l->gateway);
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        union address from = {0};
        int fd =
            accept4(listening, &from.any, &(socklen_t){sizeof(from)}, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
                (void)event_del(l->event);
            }
            return;
        }
        admit(l, fd, &from);
    }
}

/* ---- opening and closing ---- */

/* A gateway that was killed leaves its socket file behind. */
static void remove_if_stale(const union address *a)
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
    set_option(l->fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (bind(l->fd, &l->address.any, is_path ? sizeof(l->address.local) : sizeof(l->address.v6)) !=
        0) {
        return false;
    }
    l->owns_path = is_path;
    /* As on loopback, everybody may connect, and then has to log in. */
    return !is_path || chmod(l->address.local.sun_path, 0666) == 0;
}

static bool learn_address(struct listener *l)
{
    return getsockname(l->fd, &l->address.any, &(socklen_t){sizeof(l->address)}) == 0;
}

static bool read_place(struct listener *l, const char *place)
{
    const char *inherited = behind(place, "fd:");
    uint16_t fd;

    if (inherited == NULL) {
        return read_address(place, &l->address);
    }
    l->fd = read_u16(inherited, &fd) ? fd : -1;
    l->fd = learn_address(l) ? l->fd : -1;
    return l->fd >= 0;
}

RESULT listener_open(struct gateway *g, const char *text, struct explain *why)
{
    struct listener *l = calloc(1, sizeof(*l));

    if (l == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    l->gateway = g;
    l->fd = -1;
    l->is_tls = listener_is_tls(text);
    LIST_INSERT_HEAD(&g->listeners, l, link);
    if (!read_place(l, l->is_tls ? text + strlen("tls:") : text)) {
        explain(why,
                "--listen %s: expected 127.0.0.1:PORT, [::1]:PORT, unix:PATH (up to 107 bytes), "
                "tls:ADDRESS:PORT, or fd:N of an inherited socket",
                text);
        return ERR_USAGE;
    }
    if (!l->is_tls && (!is_local(&l->address) || g->options.cas != NULL)) {
        explain(why, "--listen %s: %s; say --listen tls:%s", text,
                g->options.cas != NULL ? "an attested gateway shows its host no plain text"
                                       : "without TLS only loopback is permitted",
                text);
        return ERR_USAGE;
    }
    if ((l->fd < 0 && !bind_address(l)) || listen(l->fd, SOMAXCONN) != 0 || !learn_address(l) ||
        evutil_make_socket_nonblocking(l->fd) != 0 ||
        (l->event = event_new(g->base, l->fd, EV_READ | EV_PERSIST, on_connect, l)) == NULL) {
        explain(why, "cannot listen at %s: %s; choose another with --listen", text,
                strerror(errno));
        return ERR_UNAVAILABLE;
    }
    return OK;
}

RESULT listeners_announce(struct gateway *g, struct explain *why)
{
    char lines[GATEWAY_LISTENERS_MAX * (TEXT_MAX + 8)] = "", room[TEXT_MAX];
    const char *path = g->options.address_file;
    const struct listener *l;

    listeners_resume(g);
    LIST_FOREACH (l, &g->listeners, link) {
        const char *scheme = l->is_tls ? "tls:" : "";
        size_t n = strlen(lines);

        node_log("info", "listening at %s%s", scheme, address_text(&l->address, room));
        (void)snprintf(lines + n, sizeof(lines) - n, "%s%s\n", scheme, room);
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
        (void)event_add(l->event, NULL);
    }
}

void listeners_close(struct gateway *g)
{
    for (struct listener *l = LIST_FIRST(&g->listeners), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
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
