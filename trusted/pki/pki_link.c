// SPDX-License-Identifier: Apache-2.0
#include "trusted/pki/pki_link.h"

#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

static const char link_label[] = "AVOCADO CA LINK";

/* All CAs of a cluster have the same name. A link is therefore self-issued, and does not count
 * against the path length of 0 that they permit (RFC 5280, 4.2.1.9). */
static X509 *certify(X509 *former, EVP_PKEY *key, X509 *next)
{
    X509 *link = pki_cert_new("link", X509_get0_pubkey(next), &(struct pki_dates){0});

    if (link == NULL || X509_set_subject_name(link, X509_get_subject_name(next)) != 1 ||
        X509_set_issuer_name(link, X509_get_subject_name(former)) != 1 ||
        X509_set1_notBefore(link, X509_get0_notBefore(next)) != 1 ||
        X509_set1_notAfter(link, X509_get0_notAfter(next)) != 1 ||
        !pki_cert_extend(link, former, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") ||
        !pki_cert_extend(link, former, NID_key_usage, "critical,keyCertSign") ||
        !pki_cert_extend(link, former, NID_subject_key_identifier, "hash") ||
        !pki_cert_extend(link, former, NID_authority_key_identifier, "keyid:always") ||
        X509_sign(link, key, EVP_sha256()) == 0) {
        X509_free(link);
        return NULL;
    }
    return link;
}

char *pki_link_make(const struct pki_pair *former, const char *next_pem)
{
    BIO *in = BIO_new_mem_buf(former->key_pem, -1), *out = BIO_new(BIO_s_mem());
    EVP_PKEY *key = in == NULL ? NULL : PEM_read_bio_PrivateKey(in, NULL, pki_no_passphrase, NULL);
    X509 *issuer = pki_cert_read(former->cert_pem), *next = pki_cert_read(next_pem);
    X509 *link = key == NULL || issuer == NULL || next == NULL ? NULL : certify(issuer, key, next);
    unsigned char *der = NULL;
    int n = link == NULL ? 0 : i2d_X509(link, &der);
    bool good = n > 0 && out != NULL && PEM_write_bio(out, link_label, "", der, n) > 0;

    OPENSSL_free(der);
    X509_free(link);
    X509_free(next);
    X509_free(issuer);
    EVP_PKEY_free(key);
    BIO_free(in);
    if (!good) {
        BIO_free(out);
        return NULL;
    }
    return pki_take_text(out);
}

STACK_OF(X509) * pki_links_read(const char *pem)
{
    STACK_OF(X509) *links = sk_X509_new_null();
    BIO *bio = BIO_new_mem_buf(pem, -1);
    unsigned char *der = NULL;
    long n = 0;

    while (links != NULL && bio != NULL &&
           PEM_bytes_read_bio(&der, &n, NULL, link_label, bio, pki_no_passphrase, NULL) == 1) {
        X509 *link = d2i_X509(NULL, &(const unsigned char *){der}, n);

        if (link != NULL && sk_X509_push(links, link) <= 0) {
            X509_free(link);
        }
        OPENSSL_free(der);
    }
    BIO_free(bio);
    ERR_clear_error();
    return links;
}

void pki_links_free(STACK_OF(X509) * links)
{
    sk_X509_pop_free(links, X509_free);
}

bool pki_is_issuer(const char *ca_pem, X509 *cert)
{
    X509 *ca = pki_cert_read(ca_pem);
    bool is = ca != NULL && X509_check_issued(ca, cert) == X509_V_OK;

    X509_free(ca);
    ERR_clear_error();
    return is;
}
