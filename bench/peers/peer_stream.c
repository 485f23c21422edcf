// SPDX-License-Identifier: Apache-2.0
#include "bench/peers/peer.h"

#include "common/decimal.h"
#include "os/address.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

enum { READ_BYTES = 1 << 16, READS_MAX = 8 };

struct peer_stream {
    int fd;
    SSL_CTX *context;
    SSL *ssl;
    struct peer_buffer in, out;
};

/* ---- buffers ---- */

static bool make_room(struct peer_buffer *b, size_t n)
{
    size_t room = b->room == 0 ? 4096 : b->room;
    uint8_t *more;

    if (b->at == b->n) {
        b->at = b->n = 0;
    }
    if (b->at > 0 && b->n + n > b->room) {
        memmove(b->p, b->p + b->at, b->n - b->at);
        b->n -= b->at;
        b->at = 0;
    }
    while (room < b->n + n) {
        room *= 2;
    }
    if (room != b->room) {
        more = realloc(b->p, room);
        if (more == NULL) {
            return false;
        }
        b->p = more;
        b->room = room;
    }
    return true;
}

bool peer_buffer_add(struct peer_buffer *b, const void *p, size_t n)
{
    if (!make_room(b, n)) {
        return false;
    }
    if (n > 0) {
        memcpy(b->p + b->n, p, n);
    }
    b->n += n;
    return true;
}

bool peer_buffer_text(struct peer_buffer *b, const char *format, ...)
{
    char text[512];
    va_list args;
    int n;

    va_start(args, format);
    n = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    return n >= 0 && (size_t)n < sizeof(text) && peer_buffer_add(b, text, (size_t)n);
}

void peer_buffer_free(struct peer_buffer *b)
{
    free(b->p);
    *b = (struct peer_buffer){0};
}

/* ---- connections ---- */

static int connect_to(const char *host, const char *port, uint64_t timeout_ms, char *why,
                      size_t why_size)
{
    struct address_list list = {0};
    uint64_t number = 0;
    const char *wrong = decimal_parse(port, UINT16_MAX, &number)
                            ? address_resolve(host, (uint16_t)number, &list)
                            : "the port is no number";
    struct timeval wait = {.tv_sec = (time_t)(timeout_ms / 1000),
                           .tv_usec = (suseconds_t)(timeout_ms % 1000 * 1000)};
    int on = 1, fd = -1;

    if (wrong != NULL) {
        (void)snprintf(why, why_size, "%s: %s", host, wrong);
        return -1;
    }
    for (const struct address *a = list.at; a < list.at + list.n && fd < 0; a++) {
        fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0) {
            (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof(wait));
            (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait));
            (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        }
        if (fd >= 0 && connect(fd, &a->any, a->len) != 0) {
            (void)snprintf(why, why_size, "%s:%s: %s", host, port, strerror(errno));
            (void)close(fd);
            fd = -1;
        }
    }
    return fd;
}

static bool shake_hands(struct peer_stream *s, const struct peer_url *url)
{
    s->context = SSL_CTX_new(TLS_client_method());
    if (s->context == NULL || SSL_CTX_load_verify_file(s->context, url->ca) != 1) {
        return false;
    }
    if (url->identity != NULL &&
        (SSL_CTX_use_certificate_file(s->context, url->identity, SSL_FILETYPE_PEM) != 1 ||
         SSL_CTX_use_PrivateKey_file(s->context, url->identity, SSL_FILETYPE_PEM) != 1)) {
        return false;
    }
    if (url->is_http2 && SSL_CTX_set_alpn_protos(s->context, (const uint8_t *)"\2h2", 3) != 0) {
        return false;
    }
    SSL_CTX_set_read_ahead(s->context, 1);
    SSL_CTX_set_verify(s->context, SSL_VERIFY_PEER, NULL);
    (void)SSL_CTX_set_mode(s->context,
                           SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    s->ssl = SSL_new(s->context);
    return s->ssl != NULL && SSL_set_fd(s->ssl, s->fd) == 1 && SSL_connect(s->ssl) == 1;
}

struct peer_stream *peer_stream_open(const struct peer_url *url, size_t server, uint64_t timeout_ms,
                                     char *why, size_t why_size)
{
    const char *host = url->hosts[server], *port = url->ports[server];
    struct peer_stream *s = calloc(1, sizeof(*s));

    if (s == NULL) {
        return NULL;
    }
    s->fd = connect_to(host, port, timeout_ms, why, why_size);
    if (s->fd >= 0 && url->ca != NULL && !shake_hands(s, url)) {
        (void)snprintf(why, why_size, "%s:%s: TLS: %s", host, port,
                       ERR_reason_error_string(ERR_peek_last_error()));
        peer_stream_close(s);
        return NULL;
    }
    if (s->fd < 0 || fcntl(s->fd, F_SETFL, O_NONBLOCK) != 0) {
        peer_stream_close(s);
        return NULL;
    }
    return s;
}

void peer_stream_close(struct peer_stream *s)
{
    if (s == NULL) {
        return;
    }
    SSL_free(s->ssl);
    SSL_CTX_free(s->context);
    if (s->fd >= 0) {
        (void)close(s->fd);
    }
    peer_buffer_free(&s->in);
    peer_buffer_free(&s->out);
    free(s);
}

int peer_stream_fd(const struct peer_stream *s)
{
    return s->fd;
}

struct peer_buffer *peer_stream_out(struct peer_stream *s)
{
    return &s->out;
}

struct peer_buffer *peer_stream_in(struct peer_stream *s)
{
    return &s->in;
}

/* -1: nothing goes at the moment; 0: it is over. */
static ssize_t outcome(const struct peer_stream *s, ssize_t n)
{
    int error;

    if (n > 0) {
        return n;
    }
    if (s->ssl == NULL) {
        return n < 0 && (errno == EAGAIN || errno == EINTR) ? -1 : 0;
    }
    error = SSL_get_error(s->ssl, (int)n);
    return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? -1 : 0;
}

static ssize_t send_some(struct peer_stream *s)
{
    size_t n = s->out.n - s->out.at;

    return outcome(s, s->ssl != NULL ? SSL_write(s->ssl, s->out.p + s->out.at,
                                                 n > INT32_MAX ? INT32_MAX : (int)n)
                                     : send(s->fd, s->out.p + s->out.at, n, MSG_NOSIGNAL));
}

static ssize_t receive_some(struct peer_stream *s)
{
    return outcome(s, s->ssl != NULL ? SSL_read(s->ssl, s->in.p + s->in.n, READ_BYTES)
                                     : recv(s->fd, s->in.p + s->in.n, READ_BYTES, 0));
}

bool peer_stream_move(struct peer_stream *s, struct peer_moved *ret)
{
    ssize_t n = 1;

    while (n > 0 && s->out.at < s->out.n) {
        n = send_some(s);
        s->out.at += n > 0 ? (size_t)n : 0;
    }
    *ret = (struct peer_moved){.blocked = s->out.at < s->out.n};
    if (n == 0) {
        return false;
    }
    for (int i = 0; n != 0 && i < READS_MAX; i++) {
        if (!make_room(&s->in, READ_BYTES)) {
            return false;
        }
        n = receive_some(s);
        s->in.n += n > 0 ? (size_t)n : 0;
        /* Whatever the socket still holds keeps it readable. */
        if (n < 0 || (n > 0 && s->ssl != NULL && SSL_has_pending(s->ssl) == 0)) {
            return true;
        }
    }
    ret->more = true;
    return n != 0;
}
