// SPDX-License-Identifier: Apache-2.0
#include "client/login/invite.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/crypto/kdf.h"
#include "trusted/https/cas_call.h"

#include <stdio.h>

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

static enum err ask_issuer(const struct https_peer *cas, uint32_t timeout_ms, json_t **ret,
                           struct explain *why)
{
    const struct cas_ask ask = {
        .method = "GET", .path = "/v1/issuer", .timeout_ms = timeout_ms, .refused = ""};

    return cas_call(cas, &ask, ret, why);
}

static bool is_pinned(const char *pin, const char *pem)
{
    char found[INVITE_PIN_LEN + 1];

    return strcmp(invite_pin_of(pem, found), pin) == 0;
}

const char *invite_find_former(const char *pin, const json_t *answer)
{
    const json_t *pem;
    size_t i;

    json_array_foreach(json_object_get(answer, "former"), i, pem)
    {
        if (json_is_string(pem) && is_pinned(pin, json_string_value(pem))) {
            return json_string_value(pem);
        }
    }
    return NULL;
}

enum err invite_fetch_ca(const struct invite *v, const char *address, uint32_t timeout_ms,
                         char **ret_pem, struct explain *why)
{
    json_t *answer = NULL, *proven = NULL;
    struct https_peer cas;
    enum err err = ERR_AUTH;

    TRY(https_peer_parse(address, &cas, why));
    TRY(ask_issuer(&cas, timeout_ms, &answer, why));
    /* CAS-44: under a former CA the CAS can prove itself, and then names the present one. */
    cas.ca_pem = invite_find_former(v->pin, answer);
    if (cas.ca_pem != NULL) {
        err = ask_issuer(&cas, timeout_ms, &proven, why);
    } else if (is_pinned(v->pin, field_text(answer, "ca"))) {
        proven = json_incref(answer);
        err = OK;
    } else {
        explain(why,
                "who answers at %s is not the CAS that made this invite, or its CA was "
                "replaced since; check the address, or ask for a new invite",
                address);
    }
    if (err == OK) {
        *ret_pem = strdup(field_text(proven, "ca"));
        err = *ret_pem == NULL ? ERR_IO : OK;
        explain(why, "out of memory");
    }
    json_decref(proven);
    json_decref(answer);
    return err;
}
