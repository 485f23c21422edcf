// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CRYPTO_KEY_EXCHANGE_H
#define TRUSTED_CRYPTO_KEY_EXCHANGE_H

/*
 * The hybrid post-quantum key exchange of TLS 1.3, which OpenSSL has from version 3.5 on. Its
 * default groups prefer it. Nothing here depends on the version at build time, so a program gains
 * it together with a newer library. CTL-20
 */

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdbool.h>
#include <string.h>

#define KEY_EXCHANGE_REQUIRED                                                                      \
    "the cluster requires the post-quantum key exchange X25519MLKEM768, which needs OpenSSL 3.5 "  \
    "or later at both ends"

/* A client sends a share for each group with a star, so no peer costs a second round trip. A server
 * takes the group before the slash whenever the client knows it. */
static inline bool key_exchange_prefer_hybrid(SSL_CTX *ctx)
{
    char hybrid[] = "*X25519MLKEM768/*X25519:P-256", classical[] = "X25519:P-256";

    if (SSL_CTX_set1_groups_list(ctx, hybrid) == 1) {
        return true;
    }
    ERR_clear_error();
    return SSL_CTX_set1_groups_list(ctx, classical) == 1;
}

/* Call this before the handshake. Returns false if the library lacks the hybrid groups. */
static inline bool key_exchange_require_hybrid(SSL *ssl)
{
    char groups[] = "X25519MLKEM768:SecP256r1MLKEM768:SecP384r1MLKEM1024";

    return SSL_set_min_proto_version(ssl, TLS1_3_VERSION) == 1 &&
           SSL_set1_groups_list(ssl, groups) == 1;
}

/* Call this after the handshake. */
static inline bool key_exchange_is_hybrid(SSL *ssl)
{
    const char *group = SSL_group_to_name(ssl, (int)SSL_get_negotiated_group(ssl));

    return group != NULL && strstr(group, "MLKEM") != NULL;
}

#endif
