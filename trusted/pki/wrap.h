// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_PKI_WRAP_H
#define TRUSTED_PKI_WRAP_H

/*
 * A secret wrapped for the holder of a recovery key. The result is CMS AuthEnvelopedData (RFC 5083)
 * with AES-256-GCM, under ECDH or RSA-OAEP, so `openssl cms -decrypt -inform DER -inkey KEY` opens
 * it too. Wrapping does not prove who wrapped.
 */

#include "trusted/config/cluster.h"
#include "trusted/crypto/kdf.h"

#include <openssl/types.h>

enum { WRAP_KEYS_MAX = 16, WRAPPED_MAX = 1536, WRAP_FILE_MAX = 1 << 20 };

struct wrap_keys {
    EVP_PKEY *key[WRAP_KEYS_MAX];
    size_t n;
};

struct wrapped {
    uint8_t der[WRAPPED_MAX];
    size_t n;
};

/* A new P-256 key as two PEM texts on the heap. The caller wipes the first and frees both. IO */
enum err wrap_make_key(char **ret_private, char **ret_public, struct explain *why);

/* Adds every public key and certificate of a PEM text to `to`, unless it is there already. Keys are
 * on P-256, P-384 or P-521, or RSA of 2048 to 8192 bits. Free `to` after a failure too. USAGE */
enum err wrap_read_public(struct bytes pem, struct wrap_keys *to, struct explain *why);
void wrap_keys_free(struct wrap_keys *keys);
/* A private key in PEM without a passphrase; for EVP_PKEY_free. USAGE */
enum err wrap_read_private(struct bytes pem, EVP_PKEY **ret, struct explain *why);
/* What follows the first private key of a text; empty unless there is another one. A rotation
 * leaves the former keys behind the present one. */
struct bytes wrap_skip_private(struct bytes pem);

/* SHA-256 of the public half as SubjectPublicKeyInfo. False: out of memory. */
bool wrap_fingerprint(const EVP_PKEY *key, uint8_t ret[static SHA256_LEN]);

/* IO */
enum err wrap_seal(EVP_PKEY *key, const struct secret *secret, struct wrapped *ret,
                   struct explain *why);
/* AUTH: `der` is damaged, or for another key. */
enum err wrap_open(EVP_PKEY *key, struct bytes der, struct secret *ret);

#endif
