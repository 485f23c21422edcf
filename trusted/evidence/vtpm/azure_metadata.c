// SPDX-License-Identifier: Apache-2.0
#include "trusted/evidence/vtpm/azure_metadata.h"

#include "common/decimal.h"
#include "os/address.h"
#include "os/clock.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    REQUEST_MAX = 4 << 10,
    ANSWER_MAX = 64 << 10,
    QUOTE_TIMEOUT_MS = 20000,
    CERTIFICATES_TIMEOUT_MS = 3000,
};

struct call {
    const char *service, *method, *path, *body;
    uint64_t until_ms;
    int fd;
    size_t answer_n;
    char answer[ANSWER_MAX + 1];
};

/* False: see errno. */
static bool wait_for(const struct call *c, short events)
{
    struct pollfd p = {.fd = c->fd, .events = events};
    int n;

    do {
        uint64_t now_ms = clock_now_ms();

        n = now_ms < c->until_ms ? poll(&p, 1, (int)(c->until_ms - now_ms)) : 0;
    } while (n < 0 && errno == EINTR);
    errno = n == 0 ? ETIMEDOUT : errno;
    return n > 0;
}

/* In HTTP/1.0 an answer has no chunks, and ends with the connection. False: see errno. */
static bool exchange(struct call *c, const struct address *a)
{
    char request[REQUEST_MAX], ip[ADDRESS_IP_TEXT] = "";
    ssize_t n = 0;
    size_t size;

    (void)address_ip_text(a, ip, sizeof(ip));
    (void)snprintf(request, sizeof(request),
                   "%s %s HTTP/1.0\r\nHost: %s\r\nMetadata: true\r\n"
                   "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
                   c->method, c->path, ip, strlen(c->body), c->body);
    size = strlen(request);
    c->fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->fd < 0 || (connect(c->fd, &a->any, a->len) != 0 && errno != EINPROGRESS)) {
        return false;
    }
    for (size_t at = 0; at < size; at += (size_t)n) {
        n = wait_for(c, POLLOUT) ? send(c->fd, request + at, size - at, MSG_NOSIGNAL) : -1;
        if (n < 0) {
            return false;
        }
    }
    do {
        n = wait_for(c, POLLIN) ? read(c->fd, c->answer + c->answer_n, ANSWER_MAX - c->answer_n)
                                : -1;
        c->answer_n += n > 0 ? (size_t)n : 0;
    } while (n > 0);
    return n == 0;
}

static enum err read_answer(const struct call *c, json_t **ret, struct explain *why)
{
    const char *body = strstr(c->answer, "\r\n\r\n");
    uint64_t status = 0;

    if (body != NULL && strncmp(c->answer, "HTTP/1.", strlen("HTTP/1.")) == 0) {
        (void)decimal_prefix(c->answer + strlen("HTTP/1.x "), 999, &status);
    }
    *ret = status == 200 && body != NULL ? json_loads(body, 0, NULL) : NULL;
    if (*ret != NULL) {
        return OK;
    }
    explain(why, "the metadata service at %s answers %s with status %u and no usable JSON",
            c->service, c->path, (unsigned)status);
    /* The service says 410 while it is updated, and 429 past its rate limit. */
    return status == 0 || status == 410 || status == 429 || status >= 500 ? ERR_UNAVAILABLE
                                                                          : ERR_IO;
}

/* A GET if `body` is empty. */
static enum err ask(const char *service, const char *path, const char *body, uint32_t timeout_ms,
                    json_t **ret, struct explain *why)
{
    struct call *c = calloc(1, sizeof(*c));
    struct address a;
    enum err err = ERR_UNAVAILABLE;

    if (c == NULL || !evidence_metadata_address(service, &a)) {
        explain(why, "%s", c == NULL ? "out of memory" : "the metadata service has no address");
        free(c);
        return ERR_IO;
    }
    c->service = service;
    c->method = body[0] == '\0' ? "GET" : "POST";
    c->path = path;
    c->body = body;
    c->until_ms = clock_now_ms() + timeout_ms;
    if (exchange(c, &a)) {
        err = read_answer(c, ret, why);
    } else {
        explain(why, "the metadata service at %s does not answer %s: %s", service, path,
                strerror(errno));
    }
    if (c->fd >= 0) {
        (void)close(c->fd);
    }
    free(c);
    return err;
}

static void replace_all(char *text, char from, char to)
{
    for (char *at = strchr(text, from); at != NULL; at = strchr(at + 1, from)) {
        *at = to;
    }
}

/* Both directions use base64url (RFC 4648, section 5), which needs no padding. */
static char *quote_request(struct bytes td_report)
{
    char *text = evidence_base64(td_report), *body = NULL;

    if (text != NULL) {
        replace_all(text, '+', '-');
        replace_all(text, '/', '_');
        if (asprintf(&body, "{\"report\":\"%.*s\"}", (int)strcspn(text, "="), text) < 0) {
            body = NULL;
        }
    }
    free(text);
    return body;
}

static uint8_t *decode_quote(const char *url_text, size_t *ret_n)
{
    char *text = NULL;
    uint8_t *p;

    if (url_text == NULL ||
        asprintf(&text, "%s%.*s", url_text, (int)((4 - strlen(url_text) % 4) % 4), "===") < 0) {
        return NULL;
    }
    replace_all(text, '-', '+');
    replace_all(text, '_', '/');
    p = evidence_unbase64(text, strlen(text), ret_n);
    free(text);
    return p;
}

enum err azure_td_quote(const char *service, struct bytes td_report, struct evidence *to,
                        struct explain *why)
{
    char *body = quote_request(td_report);
    json_t *answer = NULL;
    enum err err;

    if (body == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = ask(service, "/acc/tdquote", body, QUOTE_TIMEOUT_MS, &answer, why);
    free(body);
    TRY(err);
    to->p = decode_quote(json_string_value(json_object_get(answer, "quote")), &to->n);
    json_decref(answer);
    if (to->p == NULL) {
        explain(why, "the metadata service at %s gave no quote in base64url", service);
        return ERR_IO;
    }
    return OK;
}

static void keep_pem(struct evidence *to, const char *name, const char *pem, size_t n)
{
    char *copy = strndup(pem, n);

    if (copy != NULL) {
        (void)evidence_keep(to, name, (uint8_t *)copy, n);
    }
}

void azure_snp_certificates(const char *service, struct evidence *to)
{
    const char *vcek, *chain, *root;
    json_t *answer = NULL;

    /* A verifier can also get them from AMD, and names what is missing. */
    if (ask(service, "/metadata/THIM/amd/certification", "", CERTIFICATES_TIMEOUT_MS, &answer,
            NULL) != OK) {
        return;
    }
    vcek = json_string_value(json_object_get(answer, "vcekCert"));
    chain = json_string_value(json_object_get(answer, "certificateChain"));
    root = chain == NULL || chain[0] == '\0' ? NULL : strstr(chain + 1, "-----BEGIN");
    if (vcek != NULL) {
        keep_pem(to, "vcek.der", vcek, strlen(vcek));
    }
    if (root != NULL) {
        keep_pem(to, "ask.pem", chain, (size_t)(root - chain));
        keep_pem(to, "ark.pem", root, strlen(root));
    }
    json_decref(answer);
}
