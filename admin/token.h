// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_TOKEN_H
#define ADMIN_TOKEN_H

/* Private keys in PKCS #11 tokens, by their URIs (RFC 7512). No error repeats a part of a URI,
 * because it might contain a PIN. */

#include "admin/passphrase.h"

/* Also true for a malformed one with a PIN, which must not be printed as the name of a file. */
bool token_is_uri(const char *text);
/* `pin` must live as long as the key, since a token may ask for it at each signature. USAGE: the
 * URI is invalid. AUTH: the token refuses the PIN. IO: anything is missing. */
enum err token_load_key(const char *uri, struct passphrase *pin, EVP_PKEY **ret,
                        struct explain *why);

#endif
