// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_LOGIN_INVITE_H
#define CLIENT_LOGIN_INVITE_H

/* The text of an invite: "avocado1-PIN-SECRET". PIN proves the CAS, SECRET its holder. CAS-60 */

#include "trusted/config/explain.h"

#include <jansson.h>

enum { INVITE_PIN_LEN = 40, INVITE_SECRET_LEN = 32 };

struct invite {
    char pin[INVITE_PIN_LEN + 1], secret[INVITE_SECRET_LEN + 1];
};

bool invite_parse(const char *text, struct invite *ret);
const char *invite_pin_of(const char *pem, char to[static INVITE_PIN_LEN + 1]);
/* The former CA with this pin in an answer to /v1/issuer, or NULL. */
const char *invite_find_former(const char *pin, const json_t *answer);
/* Gets the CA that the invite pins from whoever answers there; heap. The secret is not sent.
 * AUTH: it has another one; UNAVAILABLE, USAGE. */
enum err invite_fetch_ca(const struct invite *v, const char *address, uint32_t timeout_ms,
                         char **ret_pem, struct explain *why);

#endif
