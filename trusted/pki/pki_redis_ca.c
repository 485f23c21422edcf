// SPDX-License-Identifier: Apache-2.0
#include "trusted/pki/pki_redis_ca.h"

#include "trusted/control/ca_kind.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <stdlib.h>

/* Adds what both certificates have in common. They are valid as long as the cluster's CA. */
static bool finish(X509 *cert, X509 *root, X509 *ca, EVP_PKEY *root_key)
{
    return X509_set_issuer_name(cert, X509_get_subject_name(root)) == 1 &&
           X509_set1_notBefore(cert, X509_get0_notBefore(ca)) == 1 &&
           X509_set1_notAfter(cert, X509_get0_notAfter(ca)) == 1 &&
           pki_cert_extend(cert, root, NID_key_usage, "critical,keyCertSign,cRLSign") &&
           pki_cert_extend(cert, root, NID_subject_key_identifier, "hash") &&
           pki_cert_extend(cert, root, NID_authority_key_identifier, "keyid:always") &&
           X509_sign(cert, root_key, EVP_sha256()) != 0;
}

/* The constraint cannot be in the root, because Java ignores those of a trust anchor. It is
 * critical, so a TLS library that cannot enforce it refuses the whole chain. */
static bool constrain(X509 *cross, X509 *root, X509 *ca)
{
    return X509_set_subject_name(cross, X509_get_subject_name(ca)) == 1 &&
           pki_cert_extend(cross, root, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
           pki_cert_extend(cross, root, NID_ext_key_usage, "serverAuth") &&
           pki_cert_extend(cross, root, NID_name_constraints,
                           "critical,permitted;URI:gateways.invalid");
}

static char *to_pem(X509 *cert)
{
    BIO *bio = BIO_new(BIO_s_mem());

    if (bio == NULL || PEM_write_bio_X509(bio, cert) != 1) {
        BIO_free(bio);
        return NULL;
    }
    return pki_take_text(bio);
}

enum err pki_redis_ca_make(const char *ca_pem, struct pki_redis_ca *ret, struct explain *why)
{
    const struct pki_dates unset = {0};
    X509 *ca = pki_cert_read(ca_pem), *root = NULL, *cross = NULL;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    struct pki_redis_ca made = {0};

    if (ca != NULL && key != NULL) {
        root = pki_cert_new(REDIS_CA_COMMON_NAME, key, &unset);
        cross = pki_cert_new("cross", X509_get0_pubkey(ca), &unset);
    }
    if (root != NULL && cross != NULL &&
        pki_cert_extend(root, root, NID_basic_constraints, "critical,CA:TRUE,pathlen:1") &&
        finish(root, root, ca, key) && constrain(cross, root, ca) && finish(cross, root, ca, key)) {
        made = (struct pki_redis_ca){to_pem(root), to_pem(cross)};
    }
    X509_free(cross);
    X509_free(root);
    X509_free(ca);
    EVP_PKEY_free(key);
    if (made.root_pem == NULL || made.cross_pem == NULL) {
        free(made.root_pem);
        free(made.cross_pem);
        return pki_refuse(why, "the Redis CA cannot be made");
    }
    *ret = made;
    return OK;
}
