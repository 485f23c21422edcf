// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_internal.h"

#include <stdarg.h>
#include <stdio.h>

void cas_answer(struct cas_turn *t, unsigned status, json_t *body)
{
    json_decref(t->to->body);
    t->to->status = body == NULL ? 503 : status;
    t->to->body = body == NULL ? json_object() : body;
}

struct cas_response cas_error(unsigned status, const char *code, const char *message)
{
    return (struct cas_response){
        .status = status,
        .body = json_pack("{s:{s:s,s:s}}", "error", "code", code, "message", message)};
}

const char *cas_who(const struct cas_turn *t, char to[static 96])
{
    if (t->has_key && memcmp(t->key_hash, t->c->owner_hash, sizeof(t->key_hash)) == 0) {
        (void)snprintf(to, 96, "the owner");
    } else if (t->is_operator) {
        (void)snprintf(to, 96, "the operator");
    } else if (!t->has_name && !t->is_late) {
        (void)snprintf(to, 96, "somebody unproven");
    } else if (t->name.role == ROLE_REPLICA) {
        (void)snprintf(to, 96, "replica %u, incarnation %u", t->name.node, t->name.incarnation);
    } else {
        (void)snprintf(to, 96, "%s '%s'", t->name.role == ROLE_SERVICE ? "service" : "client",
                       t->name.client);
    }
    return to;
}

void cas_refuse(struct cas_turn *t, unsigned status, const char *code, const char *format, ...)
{
    char text[512], who[96];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    for (char *p = text; *p != '\0'; p++) {
        *p = (char)(*p < ' ' || *p > '~' ? '?' : *p);
    }
    (void)snprintf(t->to->log, sizeof(t->to->log), "refused %s at %s: %s", cas_who(t, who),
                   t->r->path, text);
    cas_answer(t, status, cas_error(status, code, text).body);
}

bool cas_is_owner(struct cas_turn *t)
{
    if ((t->has_key && memcmp(t->key_hash, t->c->owner_hash, sizeof(t->key_hash)) == 0) ||
        cas_operator_may(t)) {
        return true;
    }
    cas_refuse(t, 403, "OWNER",
               "only the owner of the cluster may do this: show the owner's key in "
               "TLS");
    return false;
}

const char *cas_text(struct cas_turn *t, const char *key)
{
    const json_t *j = json_object_get(t->body, key);

    if (!json_is_string(j) || strlen(json_string_value(j)) != json_string_length(j)) {
        cas_refuse(t, 400, "MALFORMED", "the request has no text '%s'", key);
        return NULL;
    }
    return json_string_value(j);
}

uint32_t cas_number(const json_t *object, const char *key)
{
    json_int_t n = json_integer_value(json_object_get(object, key));

    return n < 0 || n > UINT32_MAX ? 0 : (uint32_t)n;
}
