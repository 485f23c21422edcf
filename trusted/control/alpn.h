// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_ALPN_H
#define TRUSTED_CONTROL_ALPN_H

/*
 * LVL-7: the ends of a control connection find the newest level that both know inside the TLS
 * handshake, as the application protocol "avocado/N" (RFC 7301).
 */

#include <openssl/ssl.h>

#include <stdbool.h>
#include <stdint.h>

/* Makes connections of this context offer and accept our levels. False: out of memory. */
bool alpn_install(SSL_CTX *ctx);
/* The level that a completed handshake agreed on; 0 if the ends have none in common. */
uint32_t alpn_level(const SSL *ssl);

#endif
