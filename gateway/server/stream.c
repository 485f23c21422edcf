// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/stream.h"

#include "os/net/tcp_keepalive.h"
#include "os/net/tcp_peer.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdcountof.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PEER_CERTIFICATES_MAX = 16 << 10, BUSY_READS = 8 };

/* A browser offers ALPN, and never this name. */
static int choose_protocol(SSL *ssl, const unsigned char **ret, unsigned char *ret_n,
                           const unsigned char *offers, unsigned n, void *arg)
{
    static const char redis[] = "\5redis";

    (void)ssl;
    (void)arg;
    for (size_t at = 0; at + strlen(redis) <= n; at += 1U + offers[at]) {
        if (memcmp(offers + at, redis, strlen(redis)) == 0) {
            *ret = offers + at + 1;
            *ret_n = offers[at];
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static bool trust(SSL_CTX *ctx, X509 *cert)
{
    return X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), cert) == 1 &&
           SSL_CTX_add_client_CA(ctx, cert) == 1;
}

static bool present(SSL_CTX *ctx, X509 *cert)
{
    return SSL_CTX_get0_certificate(ctx) == NULL ? SSL_CTX_use_certificate(ctx, cert) == 1
                                                 : SSL_CTX_add1_chain_cert(ctx, cert) == 1;
}

static bool each_certificate(SSL_CTX *ctx, const char *pem, bool (*use)(SSL_CTX *, X509 *))
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    bool good = bio != NULL, any = false;
    X509 *cert;

    while (good && (cert = PEM_read_bio_X509(bio, NULL, pem_no_passphrase, NULL)) != NULL) {
        good = any = use(ctx, cert);
        X509_free(cert);
    }
    BIO_free(bio);
    return any;
}

static bool use_key(SSL_CTX *ctx, const char *pem)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key =
        bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, pem_no_passphrase, NULL);
    bool good =
        key != NULL && SSL_CTX_use_PrivateKey(ctx, key) == 1 && SSL_CTX_check_private_key(ctx) == 1;

    EVP_PKEY_free(key);
    BIO_free(bio);
    return good;
}

static bool configure(SSL_CTX *ctx, const struct stream_credentials *c)
{
    SSL_CTX_set_verify(
        ctx, SSL_VERIFY_PEER | (c->certificates_optional ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT),
        NULL);
    SSL_CTX_set_verify_depth(ctx, 0);
    SSL_CTX_set_max_cert_list(ctx, PEER_CERTIFICATES_MAX);
    SSL_CTX_set_alpn_select_cb(ctx, choose_protocol, NULL);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_read_ahead(ctx, 1);
    /* Requests carry their lengths, so a connection that is cut short cannot change one. */
    (void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION |
                                       SSL_OP_IGNORE_UNEXPECTED_EOF);
    (void)SSL_CTX_clear_options(ctx, SSL_OP_ENABLE_KTLS);
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                                    SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_NO_AUTO_CHAIN);
    return SSL_CTX_set_min_proto_version(ctx, c->allows_tls12 ? TLS1_2_VERSION : TLS1_3_VERSION) ==
               1 &&
           SSL_CTX_set_cipher_list(ctx, "ECDHE+AESGCM:ECDHE+CHACHA20") == 1 &&
           SSL_CTX_set_num_tickets(ctx, 0) == 1;
}

enum err stream_make_context(const struct stream_credentials *c, SSL_CTX **context,
                             struct explain *why)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    const char *wrong = NULL;

    if (ctx == NULL || !configure(ctx, c)) {
        wrong = "out of memory";
    } else if (!each_certificate(ctx, c->ca_pem, trust)) {
        wrong = "the cluster's CA is no certificate in PEM";
    } else if (!each_certificate(ctx, c->chain_pem, present)) {
        wrong = "--tls-cert is no certificate in PEM, or one that is too weak";
    } else if (!use_key(ctx, c->key_pem)) {
        wrong = "--tls-key is not the key of --tls-cert, in PEM and without a pass phrase";
    }
    ERR_clear_error();
    if (wrong != NULL) {
        explain(why, "%s", wrong);
        SSL_CTX_free(ctx);
        return ERR_USAGE;
    }
    SSL_CTX_free(*context); /* connections hold references of their own */
    *context = ctx;
    return OK;
}

/* ---- sockets of the kernel and of the rings ---- */

static ssize_t raw_receive(const struct stream *s, struct mbytes to, int flags)
{
    return s->ring != NULL ? ring_socket_receive(s->ring, to, flags)
                           : recv(s->fd, to.p, to.n, flags);
}

static ssize_t raw_send(const struct stream *s, struct bytes from)
{
    return s->ring != NULL ? ring_socket_send(s->ring, from)
                           : send(s->fd, from.p, from.n, MSG_NOSIGNAL);
}

static int bio_result(BIO *bio, ssize_t n, int direction)
{
    BIO_clear_retry_flags(bio);
    if (n < 0 && errno == EAGAIN) {
        BIO_set_flags(bio, BIO_FLAGS_SHOULD_RETRY | direction);
    }
    return (int)n;
}

static int bio_read(BIO *bio, char *to, int n)
{
    return bio_result(
        bio, ring_socket_receive(BIO_get_data(bio), (struct mbytes){(uint8_t *)to, (size_t)n}, 0),
        BIO_FLAGS_READ);
}

static int bio_write(BIO *bio, const char *from, int n)
{
    return bio_result(
        bio, ring_socket_send(BIO_get_data(bio), (struct bytes){(const uint8_t *)from, (size_t)n}),
        BIO_FLAGS_WRITE);
}

static long bio_control(BIO *bio, int command, long number, void *p)
{
    uint8_t next;

    (void)number;
    (void)p;
    return command == BIO_CTRL_EOF
               ? ring_socket_receive(BIO_get_data(bio), (struct mbytes){&next, 1}, MSG_PEEK) == 0
               : command == BIO_CTRL_FLUSH;
}

static bool attach_ring(const struct stream *s)
{
    static BIO_METHOD *method;
    BIO *bio;

    if (method == NULL && (method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "ring")) != NULL) {
        (void)BIO_meth_set_read(method, bio_read);
        (void)BIO_meth_set_write(method, bio_write);
        (void)BIO_meth_set_ctrl(method, bio_control);
    }
    bio = method == NULL ? NULL : BIO_new(method);
    if (bio != NULL) {
        BIO_set_data(bio, s->ring);
        BIO_set_init(bio, 1);
        SSL_set_bio(s->ssl, bio, bio);
    }
    return bio != NULL;
}

bool stream_begin_tls(struct stream *s, SSL_CTX *context)
{
    s->ssl = SSL_new(context);
    return s->ssl != NULL && (s->ring != NULL ? attach_ring(s) : SSL_set_fd(s->ssl, s->fd) == 1);
}

bool stream_local_address(const struct stream *s, struct address *ret)
{
    if (s->ring == NULL) {
        return address_of_socket(s->fd, ret);
    }
    *ret = ring_socket_address(s->ring);
    return true;
}

void stream_cork(const struct stream *s, bool on)
{
    if (s->ring != NULL) {
        ring_socket_cork(s->ring, on);
    } else {
        (void)setsockopt(s->fd, IPPROTO_TCP, TCP_CORK, &(int){on}, sizeof(int));
    }
}

void stream_keep_alive(const struct stream *s, uint32_t seconds)
{
    if (s->ring != NULL) {
        ring_socket_keep_alive(s->ring, seconds);
    } else {
        tcp_keepalive_set(s->fd, seconds);
    }
}

bool stream_probe_peer(const struct stream *s, struct tcp_probe *p, uint64_t now_ms)
{
    if (s->ring == NULL) {
        return tcp_peer_probe(s->fd, p, now_ms);
    }
    p->is_on = true;
    ring_socket_probe_peer(s->ring);
    return true;
}

/* ---- reading and writing ---- */

/* SSL_want, unlike SSL_get_error, does not need the error queue cleared before each call. */
static enum stream_result tls_result(const struct stream *s, int returned)
{
    if (returned == 1) {
        return STREAM_DONE;
    }
    if ((SSL_get_shutdown(s->ssl) & SSL_RECEIVED_SHUTDOWN) != 0 && !SSL_want_write(s->ssl)) {
        ERR_clear_error();
        return STREAM_ENDED;
    }
    if (SSL_want_read(s->ssl) && BIO_should_retry(SSL_get_rbio(s->ssl))) {
        return STREAM_WANTS_READ;
    }
    if (SSL_want_write(s->ssl) && BIO_should_retry(SSL_get_wbio(s->ssl))) {
        return STREAM_WANTS_WRITE;
    }
    ERR_clear_error();
    return STREAM_BROKEN;
}

/* OpenSSL keeps the keys of the handshake as long as the connection, though TLS 1.3 has no further
 * use for them, and each takes 3 KiB on a NIST curve. Giving a key a type clears it. */
static void clear_handshake_keys(SSL *ssl)
{
    X509 *cert = SSL_get0_peer_certificate(ssl);
    EVP_PKEY *keys[] = {NULL, NULL, cert == NULL ? NULL : X509_get_pubkey(cert)};

    (void)SSL_get_tmp_key(ssl, &keys[0]);
    (void)SSL_get_peer_tmp_key(ssl, &keys[1]);
    for (size_t i = 0; i < countof(keys); i++) {
        (void)EVP_PKEY_set_type(keys[i], EVP_PKEY_EC);
        EVP_PKEY_free(keys[i]);
    }
    ERR_clear_error();
}

/* GW-55: the key exchange would be wasted on a client that has given up while it was queued. One
 * that has got our Finished message may have sent commands before it closed, so it is served. */
static bool has_left_handshake(const struct stream *s)
{
    struct pollfd p = {.fd = s->fd, .events = POLLRDHUP};
    uint8_t unused;

    if (SSL_get_finished(s->ssl, &unused, 0) > 0) {
        return false;
    }
    return s->ring != NULL ? ring_socket_has_peer_left(s->ring) : poll(&p, 1, 0) == 1;
}

enum stream_result stream_handshake(struct stream *s, const char **ret_why)
{
    static const char hint[] =
        "-ERR This port speaks TLS; connect with rediss:// or redis-cli --tls\r\n";
    uint8_t first = 0;
    int returned;

    if (SSL_in_before(s->ssl) && raw_receive(s, (struct mbytes){&first, 1}, MSG_PEEK) == 1 &&
        first == '*') {
        (void)raw_send(s, (struct bytes){(const uint8_t *)hint, strlen(hint)});
        *ret_why = "it does not use TLS";
        return STREAM_BROKEN;
    }
    if (first == 'P' || first == '\r') {
        *ret_why =
            "it does not use TLS, or sends a PROXY header although --proxy-from does not name it";
        return STREAM_BROKEN;
    }
    if (has_left_handshake(s)) {
        *ret_why = NULL;
        return STREAM_ENDED;
    }
    ERR_clear_error();
    returned = SSL_accept(s->ssl);
    *ret_why = SSL_get_verify_result(s->ssl) != X509_V_OK
                   ? X509_verify_cert_error_string(SSL_get_verify_result(s->ssl))
                   : ERR_reason_error_string(ERR_peek_error());
    if (returned == 1) {
        clear_handshake_keys(s->ssl);
    }
    return tls_result(s, returned);
}

static enum stream_result socket_result(ssize_t n, enum stream_result wants, size_t *ret_n)
{
    if (n < 0) {
        return errno == EAGAIN || errno == EINTR ? wants : STREAM_BROKEN;
    }
    *ret_n = (size_t)n;
    return n == 0 ? STREAM_ENDED : STREAM_DONE;
}

enum stream_result stream_read(struct stream *s, struct mbytes to, size_t *ret_n)
{
    enum stream_result result;

    if (s->ssl == NULL) {
        return socket_result(raw_receive(s, to, 0), STREAM_WANTS_READ, ret_n);
    }
    if (++s->reads == BUSY_READS) {
        (void)SSL_clear_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
    }
    result = tls_result(s, SSL_read_ex(s->ssl, to.p, to.n, ret_n));
    s->ended_with_record = result == STREAM_DONE && !stream_has_pending(s);
    return result;
}

enum stream_result stream_peek(const struct stream *s, struct mbytes to, size_t *ret_n)
{
    return socket_result(raw_receive(s, to, MSG_PEEK), STREAM_WANTS_READ, ret_n);
}

void stream_rest(struct stream *s)
{
    if (s->ssl != NULL && s->reads < BUSY_READS &&
        (SSL_get_mode(s->ssl) & SSL_MODE_RELEASE_BUFFERS) == 0) {
        (void)SSL_set_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
        /* Before OpenSSL 3.0.14 this would also free a record that is half read (CVE-2024-4741). */
        if (s->ended_with_record) {
            (void)SSL_free_buffers(s->ssl);
        }
    }
    s->reads = 0;
}

enum stream_result stream_write(struct stream *s, struct bytes from, size_t *ret_n)
{
    return s->ssl != NULL ? tls_result(s, SSL_write_ex(s->ssl, from.p, from.n, ret_n))
                          : socket_result(raw_send(s, from), STREAM_WANTS_WRITE, ret_n);
}

bool stream_has_pending(const struct stream *s)
{
    return s->ssl != NULL && SSL_has_pending(s->ssl) == 1;
}

void stream_finish(struct stream *s)
{
    if (s->ssl != NULL && SSL_is_init_finished(s->ssl)) {
        (void)SSL_shutdown(s->ssl);
        ERR_clear_error();
    }
    SSL_free(s->ssl);
    s->ssl = NULL;
    if (s->ring != NULL) {
        ring_socket_shutdown(s->ring);
    } else {
        (void)shutdown(s->fd, SHUT_WR);
    }
}

void stream_close(struct stream *s)
{
    SSL_free(s->ssl);
    if (s->ring != NULL) {
        ring_socket_close(s->ring);
    } else {
        (void)close(s->fd);
    }
}
