// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/link.h"

#include "gateway/resp/reply.h"

#include <errno.h>
#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CHUNK = 64 << 10 };

void link_open(struct link *l, int fd, SSL *tls, struct memory *m)
{
    *l = (struct link){.fd = fd, .tls = tls, .in.memory = m, .out.memory = m};
}

void link_close(struct link *l)
{
    if (l->in.memory != NULL && l->fd >= 0) {
        SSL_free(l->tls);
        (void)close(l->fd);
    }
    buffer_clear(&l->in);
    buffer_clear(&l->out);
    l->handed_out = 0;
    l->fd = -1;
    l->tls = NULL;
    l->broken = l->broken != NULL ? l->broken : "the connection is closed";
}

void link_send(struct link *l, const struct bytes *argv, size_t argc)
{
    struct reply request = {.buffer = l->out};

    reply_array(&request, argc);
    for (size_t i = 0; i < argc; i++) {
        reply_bulk(&request, argv[i]);
    }
    l->out = request.buffer;
}

/* The bytes that a read or write has moved. */
static size_t judge(struct link *l, ssize_t n)
{
    const int error = l->tls == NULL ? SSL_ERROR_SYSCALL : SSL_get_error(l->tls, (int)n);

    if (n > 0) {
        return (size_t)n;
    }
    if (error == SSL_ERROR_SSL) {
        const long verdict = SSL_get_verify_result(l->tls);

        l->broken = verdict != X509_V_OK ? X509_verify_cert_error_string(verdict)
                                         : ERR_reason_error_string(ERR_peek_last_error());
        l->broken = l->broken != NULL ? l->broken : "TLS has failed";
    } else if (error == SSL_ERROR_ZERO_RETURN || (error == SSL_ERROR_SYSCALL && errno == 0)) {
        l->broken = "it has closed the connection";
    } else if (error == SSL_ERROR_SYSCALL && errno != EAGAIN && errno != EINTR) {
        l->broken = strerror(errno);
    }
    ERR_clear_error();
    return 0;
}

/* It reads first, because a peer may have said why it takes no more. */
bool link_move(struct link *l)
{
    static uint8_t chunk[CHUNK];
    size_t n, sent = 1;

    if (l->broken != NULL) {
        return false;
    }
    errno = 0;
    n = judge(l, l->tls != NULL ? SSL_read(l->tls, chunk, CHUNK) : recv(l->fd, chunk, CHUNK, 0));
    buffer_append(&l->in, (struct bytes){chunk, n});
    while (l->broken == NULL && sent > 0 && buffer_length(&l->out) > 0) {
        const struct bytes out = buffer_bytes(&l->out);

        errno = 0;
        sent = judge(l, l->tls != NULL ? SSL_write(l->tls, out.p, (int)out.n)
                                       : send(l->fd, out.p, out.n, MSG_NOSIGNAL));
        buffer_drop(&l->out, sent);
    }
    return n > 0;
}

void link_wait(const struct link *l, int ms)
{
    const bool writes = l->tls != NULL ? SSL_want_write(l->tls) : buffer_length(&l->out) > 0;
    struct pollfd p = {l->broken == NULL ? l->fd : -1, writes ? POLLIN | POLLOUT : POLLIN, 0};

    (void)poll(&p, 1, ms);
}

void link_drop_newlines(struct link *l)
{
    while (word_has_prefix(buffer_bytes(&l->in), word_of("\n"))) {
        buffer_drop(&l->in, 1);
    }
}

struct token token_next(struct reader *r)
{
    struct token t = {.type = (char)get_u8(r)};
    const uint8_t *end = r->failed ? NULL : memchr(r->rest.p, '\r', r->rest.n);

    t.text = get_bytes(r, end == NULL ? SIZE_MAX : (size_t)(end - r->rest.p));
    (void)get_bytes(r, 2);
    if (t.type != '+' && t.type != '-') {
        r->failed = r->failed || !word_to_integer(t.text, &t.number);
        t.text = (struct bytes){0};
    }
    if (t.type == '$' && t.number >= 0) {
        t.text = get_bytes(r, (size_t)t.number);
        (void)get_bytes(r, 2);
    }
    return t;
}

struct bytes link_reply(const struct link *l, struct bytes *ret_error)
{
    const struct bytes in = buffer_bytes(&l->in);
    struct reader r = {.rest = in};

    *ret_error = (struct bytes){0};
    for (uint64_t left = 1; left > 0 && !r.failed; left--) {
        const struct token t = token_next(&r);

        if (t.type == '*' && t.number > 0) {
            r.failed = r.failed || (uint64_t)t.number > r.rest.n;
            left += (uint64_t)t.number;
        } else if (t.type == '-' && ret_error->n == 0) {
            *ret_error = t.text;
        }
    }
    return (struct bytes){in.p, r.failed ? 0 : in.n - r.rest.n};
}
