// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_STREAM_H
#define GATEWAY_SERVER_STREAM_H

/* A socket that does not block, with or without TLS. */

#include "common/bytes.h"
#include "gateway/rings/rings.h"
#include "trusted/config/explain.h"

#include <openssl/ssl.h>

struct tcp_probe;

struct stream {
    int fd; /* -1 if it has: */
    struct ring_socket *ring;
    SSL *ssl;               /* or NULL */
    unsigned reads;         /* since stream_rest */
    bool ended_with_record; /* the last read did */
};

enum stream_result {
    STREAM_DONE,
    STREAM_WANTS_READ,
    STREAM_WANTS_WRITE,
    STREAM_ENDED, /* the peer sends no more */
    STREAM_BROKEN,
};

struct stream_credentials {
    const char *ca_pem;    /* who issues the certificates of clients */
    const char *chain_pem; /* ours */
    const char *key_pem;
    bool certificates_optional, allows_tls12;
};

/* Replaces *context, which may be NULL, with a new one (GW-15). USAGE: it stays as it is. */
enum err stream_make_context(const struct stream_credentials *c, SSL_CTX **context,
                             struct explain *why);

/* False: out of memory. */
bool stream_begin_tls(struct stream *s, SSL_CTX *context);
bool stream_local_address(const struct stream *s, struct address *ret);
void stream_cork(const struct stream *s, bool on);
/* Applies the setting tcp-keepalive. */
void stream_keep_alive(const struct stream *s, uint32_t seconds);
/* As tcp_peer_probe. The host of a ring breaks the connection instead of answering. */
bool stream_probe_peer(const struct stream *s, struct tcp_probe *p, uint64_t now_ms);

/* *ret_why is a static text if either side has refused the other, else NULL. After STREAM_DONE
 * the peer's certificate has its names and dates, but no public key. */
enum stream_result stream_handshake(struct stream *s, const char **ret_why);
enum stream_result stream_read(struct stream *s, struct mbytes to, size_t *ret_n);
/* Before TLS has begun: as stream_read, but the bytes stay in the socket. */
enum stream_result stream_peek(const struct stream *s, struct mbytes to, size_t *ret_n);
/* After STREAM_WANTS_..., the next call must begin with the same bytes. */
enum stream_result stream_write(struct stream *s, struct bytes from, size_t *ret_n);
/* TLS holds bytes that the socket will not announce. */
bool stream_has_pending(const struct stream *s);
/* A busy stream keeps its 33 KiB of TLS buffers. Called now and then, this gives them back
 * once the stream is no longer busy. */
void stream_rest(struct stream *s);
/* Tells the peer that nothing more comes. Afterwards the stream is a plain socket. */
void stream_finish(struct stream *s);
void stream_close(struct stream *s);

#endif
