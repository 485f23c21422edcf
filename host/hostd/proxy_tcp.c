// SPDX-License-Identifier: Apache-2.0
/* The gateway's listeners and connections. The number of each is its descriptor. */
#include "host/hostd/proxy.h"
#include "host/net/addr.h"
#include "os/clock.h"
#include "os/net/tcp_keepalive.h"
#include "os/net/tcp_peer.h"

#include <errno.h>
#include <event2/buffer.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { ACCEPTS_MAX = 32, KEEPALIVE_S = 120, CLOSING_MS = 10000 };

struct proxy_socket {
    struct proxy_source source;
    uint32_t events;         /* for which epoll waits */
    uint32_t credit;         /* bytes that the gateway still takes */
    uint32_t written;        /* bytes for which the gateway has no new credit yet */
    struct evbuffer *output; /* what the kernel has not taken yet */
    struct tcp_probe probe;
    bool is_accepting, has_input_ended, has_output_ended, is_broken, is_closing;
};

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value));
}

static struct ring_record record_of(const struct proxy_socket *s, enum socket_record kind, size_t n)
{
    return (struct ring_record){.kind = kind, .stream = (uint32_t)s->source.fd, .len = (uint32_t)n};
}

static struct abi_addr local_address(int fd)
{
    struct abi_addr local = {0};
    struct address a;

    if (address_of_socket(fd, &a)) {
        addr_from_sockaddr(&a.any, &local);
    }
    return local;
}

/* Takes the descriptor over. NULL: out of memory. */
static struct proxy_socket *add_socket(struct proxy *p, struct proxy_source source)
{
    struct proxy_socket *s = calloc(1, sizeof(*s));

    if (s == NULL || (s->output = evbuffer_new()) == NULL) {
        (void)close(source.fd);
        free(s);
        return NULL;
    }
    s->source = source;
    s->source.node.hash = (uint64_t)source.fd;
    hash_table_add(&p->sockets, malloc_buckets(), &s->source.node);
    return s;
}

static void free_socket(struct proxy *p, struct proxy_socket *s)
{
    p->closing_n -= s->is_closing;
    hash_table_remove(&p->sockets, &s->source.node);
    (void)close(s->source.fd);
    evbuffer_free(s->output);
    free(s);
}

/* Without events the socket leaves epoll, which would otherwise keep reporting a hangup. */
static void watch(const struct proxy *p, struct proxy_socket *s, uint32_t events)
{
    const int op = events == 0 ? EPOLL_CTL_DEL : s->events == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

    if (events != s->events &&
        epoll_ctl(p->epoll, op, s->source.fd, &(struct epoll_event){events, {.ptr = s}}) == 0) {
        s->events = events;
    }
}

/* ---- connections ---- */

static void break_off(struct proxy *p, struct proxy_socket *s)
{
    s->is_broken = s->has_input_ended = true;
    (void)evbuffer_drain(s->output, evbuffer_get_length(s->output));
    proxy_send(p, record_of(s, SOCKET_BROKEN, 0), NULL);
}

/* Takes the result of a write, and returns its bytes. */
static size_t note_written(struct proxy *p, struct proxy_socket *s, ssize_t n)
{
    if (n < 0) {
        if (errno != EAGAIN && errno != EINTR) {
            break_off(p, s);
        }
        return 0;
    }
    s->written += (uint32_t)n;
    if (s->written >= SOCKET_OUTPUT_WINDOW / 4) {
        proxy_send(p, record_of(s, SOCKET_CREDIT, sizeof(s->written)), &s->written);
        s->written = 0;
    }
    return (size_t)n;
}

static void send_output(struct proxy *p, struct proxy_socket *s, struct bytes b)
{
    size_t n = 0;

    if (!s->is_broken && evbuffer_get_length(s->output) == 0) {
        n = note_written(p, s, send(s->source.fd, b.p, b.n, MSG_NOSIGNAL));
    }
    if (!s->is_broken && n < b.n && evbuffer_add(s->output, b.p + n, b.n - n) != 0) {
        break_off(p, s);
    }
}

static void receive_input(struct proxy *p, struct proxy_socket *s)
{
    const ssize_t n = recv(s->source.fd, p->input,
                           s->credit < sizeof(p->input) ? s->credit : sizeof(p->input), 0);

    if (n == 0) {
        s->has_input_ended = true;
        proxy_send(p, record_of(s, SOCKET_END, 0), NULL);
    } else if (n < 0 && errno != EAGAIN && errno != EINTR) {
        break_off(p, s);
    }
    for (ssize_t at = 0; at < n; at += RING_PAYLOAD_MAX) {
        const uint32_t len = n - at < RING_PAYLOAD_MAX ? (uint32_t)(n - at) : RING_PAYLOAD_MAX;

        proxy_send(p, record_of(s, SOCKET_DATA, len), p->input + at);
        s->credit -= len;
    }
}

static bool wants_input(const struct proxy_socket *s)
{
    return s->credit > 0 && !s->has_input_ended && !s->is_closing;
}

/* Acts on the connection's new state, and may free it. */
static void update(struct proxy *p, struct proxy_socket *s)
{
    const bool has_output = evbuffer_get_length(s->output) > 0;

    if (!has_output && s->has_output_ended) {
        s->has_output_ended = false;
        (void)shutdown(s->source.fd, SHUT_WR);
    }
    if (!has_output && s->is_closing) {
        free_socket(p, s);
    } else {
        watch(p, s, (wants_input(s) ? EPOLLIN : 0U) | (has_output ? EPOLLOUT : 0U));
    }
}

static void on_connection(struct proxy *p, struct proxy_source *source, uint32_t events)
{
    struct proxy_socket *s = (struct proxy_socket *)source;

    if (events != EPOLLOUT && wants_input(s)) {
        receive_input(p, s);
    }
    if (events != EPOLLIN && evbuffer_get_length(s->output) > 0) {
        (void)note_written(p, s, evbuffer_write(s->output, source->fd));
    }
    update(p, s);
}

static void take_for_connection(struct proxy *p, struct proxy_socket *s, uint32_t kind,
                                struct bytes payload)
{
    uint32_t credit, seconds;

    if (kind == SOCKET_DATA) {
        send_output(p, s, payload);
    } else if (kind == SOCKET_CREDIT && payload.n == sizeof(credit)) {
        memcpy(&credit, payload.p, sizeof(credit));
        s->credit += credit;
    } else if (kind == SOCKET_CORK || kind == SOCKET_UNCORK) {
        set_option(s->source.fd, IPPROTO_TCP, TCP_CORK, kind == SOCKET_CORK);
    } else if (kind == SOCKET_KEEPALIVE && payload.n == sizeof(seconds)) {
        memcpy(&seconds, payload.p, sizeof(seconds));
        tcp_keepalive_set(s->source.fd, seconds);
        s->probe = (struct tcp_probe){0};
    } else if (kind == SOCKET_PROBE_PEER && !s->is_broken &&
               !tcp_peer_probe(s->source.fd, &s->probe, clock_now_ms())) {
        break_off(p, s);
    } else if (kind == SOCKET_END) {
        s->has_output_ended = true;
    } else if (kind == SOCKET_CLOSE) { /* The kernel gives up on a peer that does not read. */
        set_option(s->source.fd, IPPROTO_TCP, TCP_USER_TIMEOUT, CLOSING_MS);
        s->is_closing = true;
        p->closing_n++;
    }
    update(p, s);
}

/* ---- moves between lanes, RING-16 ---- */

static pthread_mutex_t released_lock = PTHREAD_MUTEX_INITIALIZER;
static struct hash_table released;

static void release(struct proxy *p, struct proxy_socket *s)
{
    watch(p, s, 0);
    hash_table_remove(&p->sockets, &s->source.node);
    (void)pthread_mutex_lock(&released_lock);
    hash_table_add(&released, malloc_buckets(), &s->source.node);
    (void)pthread_mutex_unlock(&released_lock);
}

static void adopt(struct proxy *p, uint32_t number)
{
    struct hash_node *node;

    (void)pthread_mutex_lock(&released_lock);
    node = hash_table_find(&released, number);
    if (node != NULL) {
        hash_table_remove(&released, node);
    }
    (void)pthread_mutex_unlock(&released_lock);
    if (node != NULL) {
        hash_table_add(&p->sockets, malloc_buckets(), node);
        update(p, (struct proxy_socket *)node);
    }
}

/* ---- listeners ---- */

static void admit(struct proxy *p, int listener, int fd, const struct address *from)
{
    const struct socket_accepted accepted = {(uint32_t)listener, local_address(fd)};
    struct proxy_socket *s = add_socket(p, (struct proxy_source){.fd = fd, .ready = on_connection});

    if (s != NULL) {
        struct ring_record r = record_of(s, SOCKET_ACCEPTED, sizeof(accepted));

        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
        tcp_keepalive_set(fd, KEEPALIVE_S); /* until the gateway chooses. */
        addr_from_sockaddr(&from->any, &r.addr);
        proxy_send(p, r, &accepted);
        s->credit = SOCKET_INPUT_WINDOW;
        update(p, s);
    }
}

static void on_listener(struct proxy *p, struct proxy_source *l, uint32_t events)
{
    (void)events;
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        struct address from = {0};
        const int fd =
            accept4(l->fd, &from.any, &(socklen_t){sizeof(from.v6)}, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
                watch(p, (struct proxy_socket *)l, 0);
            }
            return;
        }
        admit(p, l->fd, fd, &from);
    }
}

static void answer(struct proxy *p, int fd, int error)
{
    proxy_send(p,
               (struct ring_record){.kind = SOCKET_RESULT,
                                    .stream = (uint32_t)fd,
                                    .len = sizeof(error),
                                    .addr = local_address(fd)},
               &error);
}

static void bind_listener(struct proxy *p, const struct abi_addr *at, bool is_shared)
{
    struct address a = {0};
    const socklen_t len = addr_to_sockaddr(at, &a.any);
    const int fd = socket(a.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct proxy_socket *l =
        fd < 0 ? NULL : add_socket(p, (struct proxy_source){.fd = fd, .ready = on_listener});

    if (l == NULL) {
        answer(p, -1, errno);
        return;
    }
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    set_option(fd, SOL_SOCKET, SO_REUSEPORT, is_shared);
    set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (bind(fd, &a.any, len) != 0 || (!is_shared && listen(fd, SOMAXCONN) != 0)) {
        answer(p, -1, errno);
        free_socket(p, l);
    } else {
        answer(p, fd, 0);
    }
}

void proxy_tcp_take(struct proxy *p, const struct ring_record *r, struct bytes payload)
{
    struct proxy_socket *s = (struct proxy_socket *)hash_table_find(&p->sockets, r->stream);

    if (r->kind == SOCKET_BIND || r->kind == SOCKET_BIND_SHARED) {
        bind_listener(p, &r->addr, r->kind == SOCKET_BIND_SHARED);
    } else if (r->kind == SOCKET_SYNC) {
        answer(p, -1, 0);
    } else if (r->kind == SOCKET_ADOPT) {
        adopt(p, r->stream);
    } else if (s == NULL || s->is_closing) {
        return;
    } else if (r->kind == SOCKET_RELEASE) {
        release(p, s);
    } else if (r->kind == SOCKET_LISTEN) {
        s->is_accepting = listen(s->source.fd, SOMAXCONN) == 0;
        answer(p, s->source.fd, s->is_accepting ? 0 : errno);
        proxy_tcp_resume(p);
    } else if (r->kind == SOCKET_UNLISTEN) {
        if (s->is_accepting) {
            on_listener(p, &s->source, EPOLLIN);
        }
        free_socket(p, s);
        answer(p, -1, 0);
    } else {
        take_for_connection(p, s, r->kind, payload);
    }
}

void proxy_tcp_resume(struct proxy *p)
{
    for (struct hash_node *n = NULL; (n = hash_table_walk(&p->sockets, n)) != NULL;) {
        if (((struct proxy_socket *)n)->is_accepting) {
            watch(p, (struct proxy_socket *)n, EPOLLIN);
        }
    }
}

void proxy_tcp_abandon(struct proxy *p)
{
    for (struct hash_node *n = hash_table_walk(&p->sockets, NULL), *next; n != NULL; n = next) {
        next = hash_table_walk(&p->sockets, n);
        if (!((struct proxy_socket *)n)->is_closing) {
            free_socket(p, (struct proxy_socket *)n);
        }
    }
}
