// SPDX-License-Identifier: Apache-2.0
#include "client/login/invite.h"

#include "common/hex.h"
#include "trusted/crypto/kdf.h"
#include "trusted/https/cas_call.h"

#include <stdio.h>

enum { ANSWER_MS = 5000 };

bool invite_parse(const char *text, struct invite *ret)
{
    int n = 0;

    return sscanf(text, " avocado1-%40[0-9a-f]-%32[0-9a-f] %n", ret->pin, ret->secret, &n) == 2 &&
           text[n] == '\0' && strlen(ret->pin) == INVITE_PIN_LEN &&
           strlen(ret->secret) == INVITE_SECRET_LEN;
}

/* Of the whole text, so that no second certificate can come along with the right one. */
const char *invite_pin_of(const char *pem, char to[static INVITE_PIN_LEN + 1])
{
    uint8_t hash[SHA256_LEN];

    sha256(&(struct bytes){(const uint8_t *)pem, strlen(pem)}, 1, hash);
    return hex_encode(hash, INVITE_PIN_LEN / 2, to);
}

RESULT invite_fetch_ca(const struct invite *v, const char *address, char **ret_pem,
                       struct explain *why)
{
    const struct cas_ask ask = {
        .method = "GET", .path = "/v1/issuer", .timeout_ms = ANSWER_MS, .refused = ""};
    struct https_peer anybody;
    const char *ca;
    char pin[INVITE_PIN_LEN + 1];
    json_t *answer = NULL;
    enum err err = ERR_AUTH;

    TRY(https_peer_parse(address, &anybody, why));
    TRY(cas_call(&anybody, &ask, &answer, why));
    ca = json_string_value(json_object_get(answer, "ca"));
    if (ca == NULL || strcmp(invite_pin_of(ca, pin), v->pin) != 0) {
        explain(why,
                "who answers at %s is not the CAS that made this invite, or its CA was "
                "replaced since; check the address, or ask for a new invite",
                address);
    } else {
        *ret_pem = strdup(ca);
        err = *ret_pem == NULL ? ERR_IO : OK;
        explain(why, "out of memory");
    }
    json_decref(answer);
    return err;
}
