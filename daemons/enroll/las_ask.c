// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/las_ask.h"

#include "daemons/enroll/las_address.h"
#include "trusted/config/explain.h"

#include <openssl/err.h>

#include <errno.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

enum { TIMEOUT_S = 5 };

struct line {
    int fd;
    SSL *tls; /* between enclaves; else NULL */
};

static enum err connect_to(const char *where, struct line *ret, struct explain *why)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct las_address a;
    int fd;

    TRY(las_address_parse(where, las_in_gramine(), &a, why));
    fd = las_address_socket(&a, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
        connect(fd, &a.name.any, a.name.len) == 0) {
        *ret = (struct line){.fd = fd};
        return OK;
    }
    explain(why,
            "no LAS serves at %s: %s; start avocado-las, or give evidence of our own with "
            "--evidence",
            where, strerror(errno));
    if (fd >= 0) {
        (void)close(fd);
    }
    return ERR_UNAVAILABLE;
}

/* Sends the message at `p`, and puts the answer there. Returns its length, or 0 for none. */
static size_t exchange(const struct line *l, uint8_t *p, size_t n)
{
    ssize_t got;

    if (l->tls != NULL) {
        got = SSL_write(l->tls, p, (int)n) == (int)n ? SSL_read(l->tls, p, LAS_REPLY_MAX) : -1;
        ERR_clear_error();
    } else {
        got = send(l->fd, p, n, MSG_NOSIGNAL) == (ssize_t)n ? recv(l->fd, p, LAS_REPLY_MAX, 0) : -1;
    }
    return got < 0 ? 0 : (size_t)got;
}

static enum err ask(const struct line *l, const struct las_request *m, struct las_reply *ret,
                    struct explain *why)
{
    uint8_t message[LAS_REPLY_MAX > LAS_REQUEST_MAX ? LAS_REPLY_MAX : LAS_REQUEST_MAX];
    size_t n = las_request_write(m, (struct mbytes){message, LAS_REQUEST_MAX});

    n = exchange(l, message, n);
    if (n == 0 || las_reply_read((struct bytes){message, n}, m->kind, ret) != OK) {
        explain(why, "the LAS does not answer; look into its log");
        return ERR_UNAVAILABLE;
    }
    if (ret->err != OK) {
        explain(why, "the LAS refuses us: %s", ret->text);
    }
    return ret->err;
}

static enum err ask_by_report(struct line *l, const struct evidence_binding *b,
                              struct las_reply *ret, struct explain *why)
{
    struct las_request m = {.kind = LAS_TARGET, .binding = *b};
    uint8_t data[EVIDENCE_REPORT_DATA_LEN];
    SSL_CTX *ctx = las_tls_new(NULL);

    l->tls = las_tls_open(ctx, l->fd, false);
    SSL_CTX_free(ctx);
    if (l->tls != NULL) {
        TRY(ask(l, &m, ret, why));
    }
    if (l->tls == NULL || !las_report_data(l->tls, b, data)) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    m.kind = LAS_REPORT;
    TRY(las_local_report(ret->target, data, m.report, why));
    return ask(l, &m, ret, why);
}

static enum err ask_by_challenge(const struct line *l, const struct evidence_binding *b,
                                 struct las_reply *ret, struct explain *why)
{
    struct las_request m = {.binding = *b};

    m.kind = LAS_HELLO;
    TRY(ask(l, &m, ret, why));
    m.kind = LAS_MEASURE;
    memcpy(m.challenge, ret->challenge, sizeof(m.challenge));
    return ask(l, &m, ret, why);
}

enum err las_ask(const char *socket, const struct evidence_binding *b,
                 uint8_t ret[static LAS_TOKEN_MAX], size_t *ret_n, struct explain *why)
{
    struct las_reply reply = {0};
    struct line l;
    enum err err = OK;

    TRY(connect_to(socket, &l, why));
    err =
        las_in_gramine() ? ask_by_report(&l, b, &reply, why) : ask_by_challenge(&l, b, &reply, why);
    SSL_free(l.tls);
    (void)close(l.fd);
    if (err == OK) {
        memcpy(ret, reply.token, reply.token_n);
        *ret_n = reply.token_n;
    }
    return err;
}
