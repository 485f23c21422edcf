// SPDX-License-Identifier: Apache-2.0
/* Whether a gateway serves: as its supervisor has told the CAS, or by asking the gateway. */
#include "admin/gateways.h"

#include "os/address.h"
#include "os/json_field.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include <ctype.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdcountof.h>
#include <unistd.h>

enum { TIMEOUT_S = 2 };

const char *gateways_state(const json_t *node)
{
    const char *state = field_text(json_object_get(node, "gateway"), "state");

    return state[0] == '\0' ? "unknown" : state;
}

const char *gateways_failure(const char *state)
{
    static const char *const failures[][2] = {
        {"port_in_use", "cannot bind its port; stop the program that has it, or choose another "
                        "with 'avocado gateway on --port' or 'avocado join --gateway-port'"},
        {"not_installed", "is not installed; put avocado-gateway beside avocado on that machine"},
        {"refused", "is refused by the CAS; install the build that the policy's role `gateway` "
                    "names ('avocado policy show'), or add this one there"},
        {"bad_options", "rejects its options; its log says why; check 'avocado join "
                        "--gateway-options' and --evidence"},
        {"not_attested", "has not contacted the CAS lately; read log/gateway.log on that machine, "
                         "and start it with 'avocado host' if it is off"},
        {"ended", "has ended, and its supervisor starts it again; its log says why"},
        {"no_answer", "runs but does not answer its supervisor: it is paused or overloaded, or its "
                      "certificate has ended; read its log"},
    };

    for (size_t i = 0; i < countof(failures); i++) {
        if (strcmp(state, failures[i][0]) == 0) {
            return failures[i][1];
        }
    }
    return NULL;
}

const char *gateways_address(const char *host, int64_t port, char to[static GATEWAYS_ADDRESS_MAX])
{
    (void)snprintf(to, GATEWAYS_ADDRESS_MAX,
                   strchr(host, ':') == NULL ? "%.253s:%u" : "[%.253s]:%u", host, (unsigned)port);
    return to;
}

const char *gateways_address_of(const json_t *node, char to[static GATEWAYS_ADDRESS_MAX])
{
    return gateways_address(field_text(node, "address"),
                            field_number(json_object_get(node, "gateway"), "port"), to);
}

void gateways_url(const char *password, const char *address, char to[static GATEWAYS_URL_MAX])
{
    size_t n = (size_t)snprintf(to, GATEWAYS_URL_MAX, "rediss://%s",
                                password[0] == '\0' ? "" : "default:");

    for (const unsigned char *at = (const unsigned char *)password; *at != '\0'; at++) {
        n += (size_t)snprintf(to + n, GATEWAYS_URL_MAX - n,
                              *at < 128 && isalnum(*at) ? "%c" : "%%%02X", *at);
    }
    (void)snprintf(to + n, GATEWAYS_URL_MAX - n, "%s%s", password[0] == '\0' ? "" : "@", address);
}

/* ---- asking it ---- */

/* NULL if that fails. */
static BIO *connect_to(const char *address)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    char ip[ADDRESS_IP_TEXT];
    BIO *bio = NULL;
    struct address at;
    uint16_t port;
    int fd;

    if (!address_split(address, ip, sizeof(ip), &port) || !address_parse(ip, port, &at) ||
        (fd = socket(at.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0)) < 0) {
        return NULL;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(fd, &at.any, at.len) != 0 || (bio = BIO_new_socket(fd, BIO_CLOSE)) == NULL) {
        (void)close(fd);
    }
    return bio;
}

/* The CA certifies clients too, so a password goes only to a certificate for that address. */
static BIO *new_tls(const struct gateways_probe *p)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    BIO *pem = BIO_new_mem_buf(p->ca_pem, -1), *tls = NULL;
    char ip[ADDRESS_IP_TEXT];
    X509 *ca;

    if (ctx != NULL && pem != NULL && address_split(p->address, ip, sizeof(ip), &(uint16_t){0}) &&
        (p->password == NULL || X509_VERIFY_PARAM_set1_ip_asc(SSL_CTX_get0_param(ctx), ip) == 1)) {
        while ((ca = PEM_read_bio_X509(pem, NULL, pem_no_passphrase, NULL)) != NULL) {
            (void)X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), ca);
            X509_free(ca);
        }
        ERR_clear_error();
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
        tls = BIO_new_ssl(ctx, 1);
    }
    BIO_free(pem);
    SSL_CTX_free(ctx);
    return tls;
}

const char *gateways_probe(const struct gateways_probe *p, char to[static GATEWAYS_REPLY_MAX])
{
    void (*on_pipe)(int) = signal(SIGPIPE, SIG_IGN);
    BIO *tcp = connect_to(p->address);
    BIO *tls = tcp == NULL || p->ca_pem == NULL ? NULL : new_tls(p);
    BIO *stream = tls == NULL ? tcp : BIO_push(tls, tcp);

    memset(to, 0, GATEWAYS_REPLY_MAX);
    if (tcp != NULL && (tls != NULL || p->ca_pem == NULL) &&
        (p->password == NULL ? BIO_puts(stream, "PING\r\n")
                             : BIO_printf(stream, "*2\r\n$4\r\nAUTH\r\n$%zu\r\n%s\r\n",
                                          strlen(p->password), p->password)) > 0) {
        (void)BIO_read(stream, to, GATEWAYS_REPLY_MAX - 1);
    }
    if (ERR_GET_REASON(ERR_peek_error()) == SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED) {
        (void)snprintf(to, GATEWAYS_REPLY_MAX, "-NOAUTH");
    }
    if (p->ret_is_full != NULL) {
        *p->ret_is_full = tcp != NULL && BIO_number_read(tcp) == 0 && !BIO_should_retry(tcp);
    }
    to[strcspn(to, " \r\n")] = '\0';
    BIO_free_all(stream);
    ERR_clear_error();
    (void)signal(SIGPIPE, on_pipe);
    return to;
}

bool gateways_reply_is_ready(const char *reply)
{
    return strcmp(reply, "+PONG") == 0 || strcmp(reply, "-NOAUTH") == 0;
}
