// SPDX-License-Identifier: Apache-2.0
#include "trusted/config/cluster.h"

#include "trusted/config/cluster_signature.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <string.h>

/* The next CA's public key; NULL when there is none that we use. */
static EVP_PKEY *next_key(BIO *bio)
{
    X509 *cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, NULL, NULL);
    EVP_PKEY *key = cert == NULL ? NULL : X509_get_pubkey(cert);
    char group[32] = "";

    if (key != NULL && (EVP_PKEY_get_group_name(key, group, sizeof(group), NULL) != 1 ||
                        strcmp(group, "prime256v1") != 0)) {
        EVP_PKEY_free(key);
        key = NULL;
    }
    X509_free(cert);
    return key;
}

static bool verify_one(EVP_PKEY *key, struct bytes text, struct bytes sig)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool good = ctx != NULL && EVP_DigestVerifyInit(ctx, NULL, EVP_sha256(), NULL, key) == 1 &&
                EVP_DigestVerify(ctx, sig.p, sig.n, text.p, text.n) == 1;

    EVP_MD_CTX_free(ctx);
    return good;
}

bool cluster_is_signed(struct bytes ca_pem, struct bytes text, struct bytes sig, unsigned *ret_keys)
{
    BIO *bio = BIO_new_mem_buf(ca_pem.p, (int)ca_pem.n);
    EVP_PKEY *key = NULL;
    bool good = false;

    *ret_keys = 0;
    while (!good && *ret_keys < CA_CERTS_MAX && (key = next_key(bio)) != NULL) {
        ++*ret_keys;
        good = verify_one(key, text, sig);
        EVP_PKEY_free(key);
    }
    BIO_free(bio);
    ERR_clear_error();
    return good;
}

enum err cluster_check(struct bytes text, struct bytes sig, struct bytes ca_pem,
                       struct cluster *ret, struct explain *why)
{
    unsigned keys = 0;

    if (text.n == 0 || text.n > CONFIG_FILE_MAX || sig.n == 0 || sig.n > SIGNATURE_MAX) {
        explain(why, "the configuration or its signature is empty or too long");
        return ERR_MALFORMED;
    }
    if (!cluster_is_signed(ca_pem, text, sig, &keys)) {
        explain(why, "the configuration is not signed by the cluster's CA");
        return ERR_AUTH;
    }
    return cluster_parse((const char *)text.p, text.n, ret, why);
}

void cluster_signed_free(struct cluster_signed *s)
{
    file_free((char *)(uintptr_t)s->text.p, s->text.n);
    file_free((char *)(uintptr_t)s->sig.p, s->sig.n);
    file_free((char *)(uintptr_t)s->ca_pem.p, s->ca_pem.n);
    *s = (struct cluster_signed){0};
}
