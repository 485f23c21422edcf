// SPDX-License-Identifier: Apache-2.0
#include "tools/invite.h"

#include "tools/json_field.h"
#include "tools/slurp.h"
#include "tools/utf.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/kdf.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

enum { FILE_MAX = 1024, ANSWER_MS = 5000 };

static const char prefix[] = "avocado1-";

static bool parse(const char *text, struct invite *ret)
{
    int n = 0;

    return sscanf(text, " avocado1-%40[0-9a-f]-%32[0-9a-f] %n", ret->pin, ret->secret, &n) == 2 &&
           text[n] == '\0' && strlen(ret->pin) == INVITE_PIN_LEN &&
           strlen(ret->secret) == INVITE_SECRET_LEN;
}

RESULT invite_read(const char *word, struct invite *ret, struct explain *why)
{
    uint8_t *text = NULL;
    size_t n = 0;
    bool good =
        word != NULL &&
        (parse(word, ret) || (slurp_at(AT_FDCWD, word, FILE_MAX, &text, &n) == SLURP_OK &&
                              utf_decode(&text, &n, why) == OK && parse((const char *)text, ret)));

    free(text);
    if (!good) { /* the word may be most of a secret, so it is not repeated */
        explain(why,
                "--invite needs the whole line \"%s...\" that 'avocado init' or 'avocado "
                "invite' printed, or a readable file with it",
                prefix);
    }
    return good ? OK : ERR_USAGE;
}

/* Of the whole text, so that no second certificate can come along with the right one. */
static const char *pin_of(const char *pem, char to[static INVITE_PIN_LEN + 1])
{
    uint8_t hash[SHA256_LEN];

    sha256(&(struct bytes){(const uint8_t *)pem, strlen(pem)}, 1, hash);
    for (size_t i = 0; i < INVITE_PIN_LEN / 2; i++) {
        (void)snprintf(to + 2 * i, 3, "%02x", hash[i]);
    }
    return to;
}

RESULT invite_fetch_ca(const struct invite *v, const char *address, char **ret_pem,
                       struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/issuer", NULL, ANSWER_MS};
    struct cas_link anybody = {0};
    char pin[INVITE_PIN_LEN + 1];
    json_t *answer = NULL;
    enum err err = ERR_AUTH;

    TRY(https_peer_parse(address, &anybody.at, why));
    TRY(cas_link_call(&anybody, &ask, &answer, why));
    if (strcmp(pin_of(field_text(answer, "ca"), pin), v->pin) != 0) {
        explain(why,
                "who answers at %s is not the CAS that made this invite, or its CA was "
                "replaced since; check the address, or ask for a new invite",
                address);
    } else {
        *ret_pem = strdup(field_text(answer, "ca"));
        err = *ret_pem == NULL ? ERR_IO : OK;
        explain(why, "out of memory");
    }
    json_decref(answer);
    return err;
}

RESULT invite_make(const struct cas_link *owner, json_t *order, json_t **ret, struct explain *why)
{
    const struct cas_link_ask ask = {"POST", "/v1/invite", order, ANSWER_MS};
    char pin[INVITE_PIN_LEN + 1];

    TRY(cas_link_call(owner, &ask, ret, why));
    (void)json_object_set_new(*ret, "invite",
                              json_sprintf("%s%s-%s", prefix, pin_of(field_text(*ret, "ca"), pin),
                                           field_text(*ret, "secret")));
    (void)json_object_del(*ret, "ca");
    (void)json_object_del(*ret, "secret");
    return OK;
}
