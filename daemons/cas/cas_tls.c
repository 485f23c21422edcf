// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_tls.h"

#include "trusted/crypto/key_exchange.h"
#include "trusted/https/https.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_link.h"

#include <openssl/pem.h>

#include <stdlib.h>
#include <sys/socket.h>

enum { CERTIFICATES_MAX = 8 << 10 };

/* Certificates here only show a key; who is behind it is judged with the request. */
static int take_any(int preverified, X509_STORE_CTX *ctx)
{
    (void)preverified;
    (void)ctx;
    return 1;
}

/* An overloaded CAS would otherwise spend all its time on clients that have timed out. */
static bool has_hung_up(const SSL *tls)
{
    char next;

    return recv(SSL_get_fd(tls), &next, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

/* CAS-68: browsers and curl name a host or a protocol in their hello. Our programs name neither,
 * and would refuse a certificate with a host name in it (CTL-1). */
static bool is_http_tool(SSL *tls)
{
    const unsigned char *p;
    size_t n;

    return SSL_client_hello_get0_ext(tls, TLSEXT_TYPE_server_name, &p, &n) == 1 ||
           SSL_client_hello_get0_ext(tls, TLSEXT_TYPE_application_layer_protocol_negotiation, &p,
                                     &n) == 1;
}

static int on_hello(SSL *tls, int *alert, void *arg)
{
    const struct cas_tls *t = arg;

    if (has_hung_up(tls)) {
        *alert = SSL_AD_INTERNAL_ERROR;
        return SSL_CLIENT_HELLO_ERROR;
    }
    /* CTL-20: probes still get the public health, and nothing else. */
    if (t->requires_hybrid && !is_http_tool(tls)) {
        key_exchange_require_hybrid(tls);
    }
    if (t->named != NULL && SSL_get_SSL_CTX(tls) == t->ctx && is_http_tool(tls) &&
        SSL_use_certificate(tls, t->named) != 1) {
        *alert = SSL_AD_INTERNAL_ERROR;
        return SSL_CLIENT_HELLO_ERROR;
    }
    return SSL_CLIENT_HELLO_SUCCESS;
}

/* Under the name of the service, or of this host. NULL: it cannot be made. */
static X509 *certify(const struct cas_tls *t, const struct cas *c, const char *host, EVP_PKEY *key,
                     uint64_t now_s, struct explain *why)
{
    X509 *cert = NULL;
    char *pem = NULL;
    enum err err;
    BIO *bio;

    if (cas_policy(c) == NULL) {
        err = t->is_guest ? https_show_waiting_guest(key, &cert, why)
                          : https_show_key(key, &cert, why);
        return err == OK ? cert : NULL;
    }
    err = host == NULL ? cas_identity(c, now_s, key, &pem, why)
                       : cas_host_certificate(c, host, now_s, key, &pem, why);
    bio = err == OK ? BIO_new_mem_buf(pem, -1) : NULL;
    cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, NULL, NULL);
    BIO_free(bio);
    free(pem);
    return cert;
}

enum err cas_tls_renew(struct cas_tls *t, const struct cas *c, uint64_t now_s, struct explain *why)
{
    EVP_PKEY *key = t->keeps_key && t->ctx != NULL ? EVP_PKEY_dup(SSL_CTX_get0_privatekey(t->ctx))
                                                   : EVP_EC_gen("P-256");
    X509 *cert = key == NULL ? NULL : certify(t, c, NULL, key, now_s, why);
    struct cas_tls next = {.name = t->name,
                           .keeps_key = t->keeps_key,
                           .is_guest = t->is_guest,
                           .requires_hybrid = t->requires_hybrid,
                           .ctx = SSL_CTX_new(TLS_server_method()),
                           .ca_pem = strdup(cas_ca_pem(c)),
                           .renewed_s = now_s};
    STACK_OF(X509) *links = pki_links_read(cas_ca_pem(c)); /* CAS-44 */
    bool good =
        cert != NULL && links != NULL && next.ctx != NULL && next.ca_pem != NULL &&
        SSL_CTX_set_min_proto_version(next.ctx, TLS1_3_VERSION) == 1 &&
        key_exchange_prefer_hybrid(next.ctx) && SSL_CTX_use_certificate(next.ctx, cert) == 1 &&
        SSL_CTX_use_PrivateKey(next.ctx, key) == 1 && SSL_CTX_set1_chain(next.ctx, links) == 1 &&
        SSL_CTX_set_num_tickets(next.ctx, 0) == 1 &&
        (t->name == NULL || (next.named = certify(t, c, t->name, key, now_s, why)) != NULL) &&
        https_key_hash(cert, next.key_hash) == OK;

    pki_links_free(links);
    X509_free(cert);
    EVP_PKEY_free(key);
    if (!good) {
        cas_tls_free(&next);
        return pki_refuse(why, "TLS cannot be set up");
    }
    SSL_CTX_set_session_cache_mode(next.ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_verify(next.ctx, SSL_VERIFY_PEER, take_any);
    SSL_CTX_set_client_hello_cb(next.ctx, on_hello, t);
    SSL_CTX_set_max_cert_list(next.ctx, CERTIFICATES_MAX);
    cas_tls_free(t); /* connections keep their own reference */
    *t = next;
    return OK;
}

void cas_tls_free(struct cas_tls *t)
{
    SSL_CTX_free(t->ctx);
    X509_free(t->named);
    free(t->ca_pem);
}
