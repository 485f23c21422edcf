// SPDX-License-Identifier: Apache-2.0
/* Keys that are shown in TLS before anybody has certified them. */
#include "trusted/https/https_internal.h"
#include "trusted/pki/pki_cert.h"

#include <string.h>
#include <time.h>

enum { SELF_SIGNED_S = 7 * 86400 };

enum err https_key_hash(X509 *cert, uint8_t ret[static HTTPS_KEY_HASH_LEN])
{
    unsigned char *der = NULL;
    int n = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der);

    if (n <= 0) {
        return ERR_MALFORMED;
    }
    n = EVP_Digest(der, (size_t)n, ret, NULL, EVP_sha512_256(), NULL);
    OPENSSL_free(der);
    return n == 1 ? OK : ERR_MALFORMED;
}

static const char waiting_guest[] = "avocado, waiting guest";

bool https_is_waiting_guest(X509 *cert)
{
    char name[sizeof(waiting_guest) + 1];

    return X509_NAME_get_text_by_NID(X509_get_subject_name(cert), NID_commonName, name,
                                     sizeof(name)) == (int)strlen(waiting_guest) &&
           strcmp(name, waiting_guest) == 0;
}

static enum err sign_itself(const char *subject, EVP_PKEY *key, X509 **ret_cert,
                            struct explain *why)
{
    const struct pki_dates dates = {(uint64_t)time(NULL), SELF_SIGNED_S};
    X509 *cert = key == NULL ? NULL : pki_cert_new(subject, key, &dates);

    if (cert == NULL || X509_set_issuer_name(cert, X509_get_subject_name(cert)) != 1 ||
        X509_sign(cert, key, EVP_sha256()) == 0) {
        X509_free(cert);
        return pki_refuse(why, "a TLS key cannot be made");
    }
    *ret_cert = cert;
    return OK;
}

enum err https_show_key(EVP_PKEY *key, X509 **ret_cert, struct explain *why)
{
    return sign_itself("avocado, unproven", key, ret_cert, why);
}

enum err https_show_waiting_guest(EVP_PKEY *key, X509 **ret_cert, struct explain *why)
{
    return sign_itself(waiting_guest, key, ret_cert, why);
}

enum err https_new_key(EVP_PKEY **ret_key, X509 **ret_cert, struct explain *why)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    enum err err = https_show_key(key, ret_cert, why);

    if (err != OK) {
        EVP_PKEY_free(key);
        return err;
    }
    *ret_key = key;
    return OK;
}
