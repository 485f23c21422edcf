// SPDX-License-Identifier: Apache-2.0
#include "trusted/https/https_internal.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "os/address.h"
#include "os/clock.h"
#include "os/net/tcp_mss.h"
#include "trusted/config/explain.h"
#include "trusted/control/ca_kind.h"
#include "trusted/control/identity.h"
#include "trusted/crypto/key_exchange.h"
#include "trusted/https/http_answer.h"
#include "trusted/https/https_via.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CHUNK = 16 << 10, ANSWER_MAX = HTTP_HEAD_MAX + HTTP_BODY_MAX };

struct call {
    const struct https_peer *peer;
    const struct https_ask *ask;
    struct explain *why;
    uint64_t until_ms;
    uint64_t expected_ms; /* for an answer on this connection, by its handshake and past answers */
    int fd;
    SSL_CTX *ctx;
    SSL *ssl;
    BIO_METHOD *method; /* of peer->via */
    bool stays;         /* the connection is kept */
    struct https_try *try;
};

struct https_line {
    struct call call;
    struct https_peer peer;
    uint64_t began_ms, ends_ms;
    char ca_pem[]; /* by which the other end was judged */
};

/* The other end closes a line 30 s after its last good answer, CAS-3. */
enum { LINE_IDLE_MS = 25000, LINE_LIFE_MS = 600000 };

enum {
    ANSWER_PER_HANDSHAKE = 4, /* A forwarded request takes about so many round trips. */
    EXPECTED_MARGIN = 3,
    EXPECTED_DECAY_SHARE = 8,
    EXTENSION_MAX = 4, /* times the caller's timeout */
};

/* Waits until the socket can do this; false when time is over. */
static bool wait_for(const struct call *c, short what)
{
    struct pollfd p = {.fd = c->fd, .events = what};
    uint64_t now = clock_now_ms();

    return now < c->until_ms && poll(&p, 1, (int)(c->until_ms - now)) == 1;
}

static enum err fail_to_reach(const struct call *c, const char *what, const char *reason)
{
    explain(c->why, "the CAS at %s:%u %s: %s; is it running and reachable?", c->peer->host,
            (unsigned)c->peer->port, what, reason);
    return ERR_UNAVAILABLE;
}

static bool connect_one(struct call *c, const struct address *a, int *ret_errno)
{
    int error = 0, on = 1;
    socklen_t n = sizeof(error);

    c->fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0) {
        *ret_errno = errno;
        return false;
    }
    /* A question is two writes; the second must not wait for the other end's delayed ACK. */
    (void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    tcp_limit_mss(c->fd);
    if (connect(c->fd, &a->any, a->len) == 0) {
        return true;
    }
    error = errno;
    if (error == EINPROGRESS) {
        error = ETIMEDOUT;
        if (wait_for(c, POLLOUT) && getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &n) == 0 &&
            error == 0) {
            return true;
        }
    }
    *ret_errno = error;
    (void)close(c->fd);
    c->fd = -1;
    return false;
}

static enum err look_up(const struct call *c, struct address_list *ret)
{
    const char *wrong = address_resolve(c->peer->host, c->peer->port, ret);

    return wrong == NULL ? OK : fail_to_reach(c, "has no address", wrong);
}

static enum err connect_any(struct call *c)
{
    const struct https_via *via = c->peer->via;
    struct address_list list;
    int error = ENOENT;

    if (via != NULL) {
        return via->open(via->ctx, c->peer->host, c->peer->port, c->until_ms)
                   ? OK
                   : fail_to_reach(c, "does not answer", "no stream through the host");
    }
    TRY(look_up(c, &list));
    for (size_t i = 0; i < list.n && c->fd < 0; i++) {
        if (connect_one(c, &list.at[i], &error)) {
            break;
        }
    }
    return c->fd >= 0 ? OK : fail_to_reach(c, "does not answer", strerror(error));
}

/* One or more certificates as trust anchors. */
static bool add_anchors(SSL_CTX *ctx, const char *pem)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    X509 *cert = NULL;
    size_t n = 0;

    while (bio != NULL && (cert = PEM_read_bio_X509(bio, NULL, pem_no_passphrase, NULL)) != NULL) {
        n += X509_STORE_add_cert(store, cert) == 1;
        X509_free(cert);
    }
    ERR_clear_error();
    BIO_free(bio);
    return n > 0;
}

static enum err make_tls(struct call *c)
{
    c->ctx = SSL_CTX_new(TLS_client_method());
    if (c->ctx == NULL || SSL_CTX_set_min_proto_version(c->ctx, TLS1_3_VERSION) != 1 ||
        !key_exchange_prefer_hybrid(c->ctx) ||
        (c->ask->cert != NULL && (SSL_CTX_use_certificate(c->ctx, c->ask->cert) != 1 ||
                                  SSL_CTX_use_PrivateKey(c->ctx, c->ask->key) != 1))) {
        return pki_refuse(c->why, "TLS cannot be set up");
    }
    SSL_CTX_set_verify(c->ctx, SSL_VERIFY_NONE, NULL); /* judged after the handshake, once */
    if (c->peer->ca_pem != NULL && !add_anchors(c->ctx, c->peer->ca_pem)) {
        explain(c->why, "the CAS's CA is no PEM certificate");
        return ERR_MALFORMED;
    }
    c->ssl = SSL_new(c->ctx);
    if (c->ssl != NULL && c->peer->via != NULL) {
        BIO *bio = https_via_bio(c->peer->via, &c->until_ms, &c->method);

        SSL_set_bio(c->ssl, bio, bio);
        return bio != NULL ? OK : pki_refuse(c->why, "TLS cannot be set up");
    }
    if (c->ssl == NULL || SSL_set_fd(c->ssl, c->fd) != 1) {
        return pki_refuse(c->why, "TLS cannot be set up");
    }
    return OK;
}

/* Repeats a step of OpenSSL that wants the socket. */
static bool again(const struct call *c, int result)
{
    int error = SSL_get_error(c->ssl, result);

    return (error == SSL_ERROR_WANT_READ && wait_for(c, POLLIN)) ||
           (error == SSL_ERROR_WANT_WRITE && wait_for(c, POLLOUT));
}

static enum err handshake(const struct call *c)
{
    int n;

    ERR_clear_error(); /* SSL_get_error would take an older one for ours */
    do {
        n = SSL_connect(c->ssl);
    } while (n != 1 && again(c, n));
    if (n != 1) {
        const unsigned long error = ERR_peek_last_error();
        const char *reason = ERR_reason_error_string(error);

        ERR_clear_error();
        if (key_exchange_is_refusal(error)) {
            return https_explain_refusal(c->peer, c->why);
        }
        return fail_to_reach(c, "ends the TLS handshake", reason == NULL ? "no answer" : reason);
    }
    return OK;
}

/* A certificate of the CA is not enough: clients and replicas have those as well. */
static bool is_cas(X509 *cert)
{
    struct identity_name name;

    return identity_name_of(cert, &name) == OK && name.role == ROLE_SERVICE &&
           strcmp(name.client, "cas") == 0;
}

static enum err judge_peer(const struct call *c, struct https_answer *to)
{
    X509 *cert = SSL_get0_peer_certificate(c->ssl);
    X509_STORE_CTX *ctx = NULL;
    bool good = true;
    long verify_err = X509_V_OK;

    if (cert == NULL || https_key_hash(cert, to->key_hash) != OK) {
        explain(c->why, "the other end at %s:%u shows no certificate", c->peer->host,
                (unsigned)c->peer->port);
        return ERR_AUTH;
    }
    if (c->peer->key_hash != NULL &&
        memcmp(c->peer->key_hash, to->key_hash, sizeof(to->key_hash)) != 0) {
        explain(c->why, "forged CAS: who answers at %s:%u holds another key than its evidence says",
                c->peer->host, (unsigned)c->peer->port);
        return ERR_AUTH;
    }
    if (c->peer->ca_pem == NULL) {
        return OK;
    }
    ctx = X509_STORE_CTX_new();
    /* CAS-44: its chain has the links from former CAs to the present one. */
    if (ctx == NULL || X509_STORE_CTX_init(ctx, SSL_CTX_get_cert_store(c->ctx), cert,
                                           SSL_get_peer_cert_chain(c->ssl)) != 1) {
        good = false;
    } else {
        /* CTL-15: the CAS's key is as safe as the CA's, which lies beside it. */
        X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_NO_CHECK_TIME);
        good = X509_verify_cert(ctx) == 1;
        verify_err = X509_STORE_CTX_get_error(ctx);
    }
    X509_STORE_CTX_free(ctx);
    ERR_clear_error();
    /* QRM-35: anybody can claim this, and so make us wait, as by silence. */
    if (!good && https_is_waiting_guest(cert)) {
        if (c->peer->ret_is_occupied != NULL) {
            *c->peer->ret_is_occupied = true;
        }
        explain(c->why,
                "the CAS at %s:%u has no state; it waits for its other members, or for 'avocado "
                "recover'",
                c->peer->host, (unsigned)c->peer->port);
        return ERR_UNAVAILABLE;
    }
    if (!good && ca_kind_refuse_redis(c->peer->ca_pem, "the CA file", c->why) != OK) {
        return ERR_AUTH;
    }
    if (!good || !is_cas(cert)) {
        explain(c->why, "forged CAS: who answers at %s:%u %s: %s", c->peer->host,
                (unsigned)c->peer->port,
                good ? "has a certificate that is not the CAS's"
                     : "has no certificate of the expected CA",
                good ? "wrong name" : X509_verify_cert_error_string(verify_err));
        return ERR_AUTH;
    }
    return OK;
}

static bool write_all(const struct call *c, const void *p, size_t n)
{
    const uint8_t *at = p;

    while (n > 0) {
        int done = SSL_write(c->ssl, at, n > CHUNK ? CHUNK : (int)n);

        if (done <= 0) {
            if (!again(c, done)) {
                return false;
            }
            continue;
        }
        at += done;
        n -= (size_t)done;
    }
    return true;
}

static enum err send_ask(const struct call *c)
{
    char head[1024];
    int n =
        snprintf(head, sizeof(head),
                 "%s %s HTTP/1.1\r\nHost: cas\r\nConnection: %s\r\n"
                 "Content-Type: application/json\r\n"
                 "Content-Length: %zu\r\n\r\n",
                 c->ask->method, c->ask->path, c->stays ? "keep-alive" : "close", c->ask->body.n);

    CHECK(n > 0 && n < (int)sizeof(head));
    if (!write_all(c, head, (size_t)n) || !write_all(c, c->ask->body.p, c->ask->body.n)) {
        ERR_clear_error();
        return fail_to_reach(c, "does not take the request", "connection lost");
    }
    return OK;
}

/* Everything until the other end closes; on a connection that stays, one answer. */
static enum err receive(const struct call *c, char **ret, size_t *ret_n)
{
    size_t room = (size_t)2 * CHUNK, n = 0;
    char *p = malloc(room);

    while (p != NULL) {
        int got = 0;

        if (room - n < CHUNK) {
            char *more = room > ANSWER_MAX ? NULL : realloc(p, 2 * room);

            if (more == NULL) {
                break;
            }
            p = more;
            room *= 2;
        }
        got = SSL_read(c->ssl, p + n, CHUNK);
        if (got <= 0 && again(c, got)) {
            continue;
        }
        if (got <= 0) {
            bool in_order = SSL_get_error(c->ssl, got) == SSL_ERROR_ZERO_RETURN ||
                            clock_now_ms() < c->until_ms; /* Content-Length tells a cut answer */

            ERR_clear_error();
            if (!in_order) {
                free(p);
                return fail_to_reach(c, "does not answer", "time is over");
            }
            *ret = p;
            *ret_n = n;
            return OK;
        }
        n += (size_t)got;
        if (c->stays && http_answer_parse((struct bytes){(const uint8_t *)p, n},
                                          &(struct http_answer){0}) != ERR_CLOSED) {
            *ret = p;
            *ret_n = n;
            return OK;
        }
    }
    free(p);
    explain(c->why, "the answer of the CAS is too long");
    return ERR_MALFORMED;
}

static enum err take_answer(const struct call *c, struct bytes from, struct https_answer *to)
{
    struct http_answer a = {0};
    enum err err = http_answer_parse(from, &a);

    if (err == ERR_CLOSED) {
        return fail_to_reach(c, "was cut off in its answer", "connection lost");
    }
    if (err == ERR_TOO_BIG) {
        explain(c->why, "the answer of the CAS is too long");
        return ERR_MALFORMED;
    }
    if (err != OK) {
        explain(c->why, "the other end at %s:%u speaks no HTTP", c->peer->host,
                (unsigned)c->peer->port);
        return err;
    }
    to->body = malloc(a.body.n + 1);
    if (to->body == NULL) {
        explain(c->why, "out of memory");
        return ERR_IO;
    }
    if (a.body.n > 0) {
        memcpy(to->body, a.body.p, a.body.n);
    }
    to->body[a.body.n] = '\0';
    to->body_n = a.body.n;
    to->status = a.status;
    return OK;
}

/* QRM-13: a CAS that has shown itself alive but slow gets more time than the caller has allowed. To
 * give up would waste its work, and the next attempt would cost it a handshake on top. */
static uint64_t answer_deadline(const struct call *c)
{
    const uint64_t most_ms = EXTENSION_MAX * (uint64_t)c->try->timeout_ms;

    return greater(c->try->until_ms,
                   clock_now_ms() + lesser(EXPECTED_MARGIN * c->expected_ms, most_ms));
}

static enum err converse(struct call *c, struct https_answer *ret)
{
    struct https_answer answer = {0};
    char *text = NULL;
    uint64_t began_ms;
    size_t n = 0;
    enum err err;

    c->try->was_sent = false;
    c->until_ms = c->try->greeted_ms;
    if (c->ssl == NULL) {
        TRY(connect_any(c));
        TRY(make_tls(c));
        began_ms = clock_now_ms();
        TRY(handshake(c));
        c->try->connected_ms = clock_now_ms();
        c->expected_ms = ANSWER_PER_HANDSHAKE * (c->try->connected_ms - began_ms);
        TRY(judge_peer(c, &answer));
    }
    TRY(https_check_key_exchange(c->peer, c->ssl, c->why));
    c->try->was_sent = true;
    c->until_ms = answer_deadline(c);
    began_ms = clock_now_ms();
    TRY(send_ask(c));
    TRY(receive(c, &text, &n));
    c->expected_ms =
        greater(clock_now_ms() - began_ms, c->expected_ms - c->expected_ms / EXPECTED_DECAY_SHARE);
    err = take_answer(c, (struct bytes){(const uint8_t *)text, n}, &answer);
    OPENSSL_cleanse(text, n);
    free(text);
    if (err == OK) {
        *ret = answer;
    }
    return err;
}

static void hang_up(const struct call *c)
{
    if (c->ssl != NULL) {
        (void)SSL_shutdown(c->ssl);
    }
    SSL_free(c->ssl);
    SSL_CTX_free(c->ctx);
    BIO_meth_free(c->method);
    if (c->peer->via != NULL) {
        c->peer->via->close(c->peer->via->ctx);
    }
    if (c->fd >= 0) {
        (void)close(c->fd);
    }
    ERR_clear_error();
}

enum err https_try(const struct https_peer *peer, const struct https_ask *ask,
                   struct https_try *try, struct https_answer *ret, struct explain *why)
{
    struct call c = {.peer = peer, .ask = ask, .why = why, .try = try, .fd = -1};
    enum err err = converse(&c, ret);

    hang_up(&c);
    return err;
}

static const char *ca_of(const struct https_peer *peer)
{
    return peer->ca_pem == NULL ? "" : peer->ca_pem;
}

/* A connection that has something to read between two requests was closed by the other end. */
bool https_line_fits(const struct https_line *l, const struct https_peer *peer,
                     const struct https_ask *ask)
{
    const EVP_PKEY *key;

    if (l == NULL || clock_now_ms() + ask->timeout_ms >= l->ends_ms) {
        return false;
    }
    key = SSL_get_privatekey(l->call.ssl);
    return l->peer.port == peer->port && strcmp(l->peer.host, peer->host) == 0 &&
           strcmp(l->ca_pem, ca_of(peer)) == 0 &&
           (key == ask->key ||
            (key != NULL && ask->key != NULL && EVP_PKEY_eq(key, ask->key) == 1)) &&
           (l->call.fd < 0 ||
            poll(&(struct pollfd){.fd = l->call.fd, .events = POLLIN}, 1, 0) == 0);
}

static struct https_line *line_new(const struct https_peer *peer)
{
    size_t ca_bytes = strlen(ca_of(peer)) + 1;
    struct https_line *l = calloc(1, sizeof(*l) + ca_bytes);

    if (l != NULL) {
        l->peer = *peer;
        l->began_ms = clock_now_ms();
        l->call = (struct call){.peer = &l->peer, .fd = -1, .stays = true};
        memcpy(l->ca_pem, ca_of(peer), ca_bytes);
    }
    return l;
}

enum err https_line_try(const struct https_peer *peer, const struct https_ask *ask,
                        struct https_try *try, struct https_answer *ret, struct explain *why)
{
    struct https_line *l = *peer->line;
    enum err err;

    if (!https_line_fits(l, peer, ask)) {
        https_line_close(peer->line);
        *peer->line = l = line_new(peer);
        if (l == NULL) {
            explain(why, "out of memory");
            return ERR_IO;
        }
    }
    l->peer.requires_hybrid = peer->requires_hybrid;
    l->peer.ret_refuses_classical = peer->ret_refuses_classical;
    l->call.ask = ask;
    l->call.why = why;
    l->call.try = try;
    err = converse(&l->call, ret);
    l->call.try = NULL;
    l->ends_ms = clock_now_ms() + LINE_IDLE_MS;
    if (err != OK || ret->status != 200 || l->ends_ms - l->began_ms > LINE_LIFE_MS) {
        https_line_close(peer->line);
    }
    return err;
}

void https_line_shown(const struct https_line *line, EVP_PKEY **ret_key, X509 **ret_cert)
{
    if (line == NULL || SSL_get_certificate(line->call.ssl) == NULL) {
        return;
    }
    *ret_key = SSL_get_privatekey(line->call.ssl);
    *ret_cert = SSL_get_certificate(line->call.ssl);
    CHECK(EVP_PKEY_up_ref(*ret_key) == 1 && X509_up_ref(*ret_cert) == 1);
}

void https_line_close(struct https_line **line)
{
    if (*line != NULL) {
        hang_up(&(*line)->call);
        free(*line);
        *line = NULL;
    }
}

void https_answer_free(struct https_answer *a)
{
    if (a->body != NULL) {
        OPENSSL_cleanse(a->body, a->body_n);
    }
    free(a->body);
    *a = (struct https_answer){0};
}

enum err https_peer_parse(const char *text, struct https_peer *ret, struct explain *why)
{
    struct https_peer p = {0};

    if (!address_split(text, p.host, HTTPS_HOST_MAX + 1, &p.port) || p.port == 0) {
        explain(why, "'%s' is no address: permitted is HOST:PORT, as 192.0.2.1:7100", text);
        return ERR_USAGE;
    }
    *ret = p;
    return OK;
}

enum err https_resolve_host(struct https_peer *p, struct explain *why)
{
    const struct call c = {.peer = p, .why = why};
    struct address_list list;
    char host[ADDRESS_IP_TEXT];

    TRY(look_up(&c, &list));
    if (address_ip_text(&list.at[0], host, sizeof(host)) && strlen(host) <= HTTPS_HOST_MAX) {
        memcpy(p->host, host, strlen(host) + 1);
    }
    return OK;
}
