// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/cas_session.h"

#include "os/json_field.h"
#include "trusted/https/cas_refusal.h"

/* A balancer that chooses at random among five members misses one so often with a chance of
 * one in a million. */
enum { CONNECTIONS_MAX = 64 };

static enum err read_answer(const struct https_answer *answer, json_t **ret, struct explain *why)
{
    json_t *json = json_loadb(answer->body, answer->body_n, JSON_REJECT_DUPLICATES, NULL);
    const json_t *error = json_object_get(json, "error");
    enum err err;

    if (!json_is_object(json)) {
        explain(why, "the answer of the CAS is no JSON; is it an avocado-cas?");
        err = ERR_MALFORMED;
    } else if (answer->status == 200) {
        *ret = json;
        return OK;
    } else {
        err = cas_refusal_explain(answer->status, field_text(error, "code"),
                                  json_string_value(json_object_get(error, "message")), "", why);
    }
    json_decref(json);
    return err;
}

/* Each connection may reach another member. Requests are public and change nothing, so the answers
 * of other members can simply be dropped. */
enum err cas_session_get(struct cas_session *s, const char *path, const char *ca_pem, json_t **ret,
                         struct explain *why)
{
    const struct https_ask ask = {.method = "GET", .path = path, .timeout_ms = s->timeout_ms};

    s->peer.ca_pem = ca_pem;
    for (unsigned i = 0; i < CONNECTIONS_MAX; i++) {
        struct https_answer answer = {0};

        TRY(https_call(&s->peer, &ask, &answer, why));
        if (s->key_hash == NULL ||
            memcmp(s->key_hash, answer.key_hash, sizeof(answer.key_hash)) == 0) {
            enum err err = read_answer(&answer, ret, why);

            https_answer_free(&answer);
            return err;
        }
        https_answer_free(&answer);
    }
    explain(why,
            "the CAS process that gave its evidence no longer answers at %s:%u; it may have "
            "restarted, so try again",
            s->peer.host, (unsigned)s->peer.port);
    return ERR_UNAVAILABLE;
}
