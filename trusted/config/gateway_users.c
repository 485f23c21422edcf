// SPDX-License-Identifier: Apache-2.0
#include "trusted/config/gateway_users.h"

#include "trusted/config/explain.h"
#include "trusted/config/schema.h"

#include <stdcountof.h>
#include <string.h>

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

enum field {
    USER,
    CLIENT,
    PASSWORD_HASH,
    UID,
    PIPELINE,
    TRANSACTIONS,
    READS,
    TIMEOUT_MS,
    FIELDS_N
};
enum { DIGEST_LEN = 43 }; /* of yescrypt, as text */

struct raw_user {
    char *text[FIELDS_N];
};

struct raw {
    struct raw_user *users;
    uint32_t users_count;
    char **hosts;
    uint32_t hosts_count;
    char *port, *client_certificates;
};

#define TEXT(field, key, flags)                                                                    \
    [field] = CYAML_FIELD_STRING_PTR(key, CYAML_FLAG_POINTER | (flags), struct raw_user,           \
                                     text[field], 0, CYAML_UNLIMITED)

static const cyaml_schema_field_t user_fields[] = {
    TEXT(USER, "user", 0),
    TEXT(CLIENT, "client", 0),
    TEXT(PASSWORD_HASH, "password_hash", CYAML_FLAG_OPTIONAL),
    TEXT(UID, "uid", CYAML_FLAG_OPTIONAL),
    TEXT(PIPELINE, "pipeline", CYAML_FLAG_OPTIONAL),
    TEXT(TRANSACTIONS, "transactions", CYAML_FLAG_OPTIONAL),
    TEXT(READS, "reads", CYAML_FLAG_OPTIONAL),
    TEXT(TIMEOUT_MS, "timeout_ms", CYAML_FLAG_OPTIONAL),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t user_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_user, user_fields),
};

static const cyaml_schema_value_t host_schema = {
    CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 0, CYAML_UNLIMITED),
};

static const cyaml_schema_field_t top_fields[] = {
    CYAML_FIELD_SEQUENCE("users", CYAML_FLAG_POINTER, struct raw, users, &user_schema, 0,
                         CYAML_UNLIMITED),
    CYAML_FIELD_SEQUENCE("hosts", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw, hosts,
                         &host_schema, 0, CYAML_UNLIMITED),
    CYAML_FIELD_STRING_PTR("port", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw, port, 0,
                           CYAML_UNLIMITED),
    CYAML_FIELD_STRING_PTR("client_certificates", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL,
                           struct raw, client_certificates, 0, CYAML_UNLIMITED),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t top_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct raw, top_fields),
};

/* `alphabet` may be NULL. */
static bool copy_text(char *to, size_t size, const char *text, const char *alphabet)
{
    size_t n = strlen(text);

    if (n == 0 || n >= size || (alphabet != NULL && strspn(text, alphabet) != n)) {
        return false;
    }
    memcpy(to, text, n + 1);
    return true;
}

static enum err get_name(const struct schema *s, const char *text, struct gateway_users *all)
{
    struct gateway_user *u = &all->users[all->users_n];

    if (!copy_text(u->name, sizeof(u->name), text, ALPHANUMERIC "._-")) {
        return schema_refuse(s, "user", text, "1 to 63 letters, digits, '.', '_' and '-'");
    }
    for (const struct gateway_user *other = all->users; other < u; other++) {
        if (strcmp(other->name, text) == 0) {
            return schema_refuse(s, "user", text, "each user once");
        }
    }
    return OK;
}

bool gateway_is_password_hash(const char *text)
{
    return strncmp(text, "$y$", 3) == 0 && strlen(strrchr(text, '$') + 1) == DIGEST_LEN &&
           strlen(text) <= GATEWAY_HASH_LEN && strspn(text, ALPHANUMERIC "./$") == strlen(text);
}

/* The complaint does not repeat the text, which may be the password itself. */
static enum err get_hash(const struct schema *s, const char *text, struct gateway_user *u)
{
    if (!gateway_is_password_hash(text) ||
        !copy_text(u->password_hash, sizeof(u->password_hash), text, NULL)) {
        return schema_refuse(s, "password_hash", "something else",
                             "what 'avocado-gateway --hash-password' prints");
    }
    return OK;
}

static enum err get_uid(const struct schema *s, const char *text, struct gateway_users *all)
{
    struct gateway_user *u = &all->users[all->users_n];
    const struct schema_number number = {"uid", text, 0, GATEWAY_UID_OWN - 1, false};

    u->uid = GATEWAY_UID_OWN;
    if (strcmp(text, "own") != 0 && schema_get_u32(s, &number, &u->uid) != OK) {
        return schema_refuse(s, "uid", text, "a number as 'id -u NAME' prints it, or own");
    }
    for (const struct gateway_user *other = all->users; other < u; other++) {
        if (other->uid == u->uid) {
            return schema_refuse(s, "uid", text, "each uid once");
        }
    }
    return OK;
}

static enum err get_pipeline(const struct schema *s, const char *text, struct gateway_user *u)
{
    static const char *const names[] = {[PIPELINE_ORDERED] = "ordered",
                                        [PIPELINE_SERIAL] = "serial",
                                        [PIPELINE_PER_KEY] = "per-key"};

    for (unsigned i = 0; i < countof(names); i++) {
        if (strcmp(text, names[i]) == 0) {
            u->habits.pipeline = (enum gateway_pipeline)i;
            return OK;
        }
    }
    return schema_refuse(s, "pipeline", text, "ordered, serial or per-key");
}

static enum err get_field(const struct schema *s, enum field field, const char *text,
                          enum gateway_source source, struct gateway_users *all)
{
    struct gateway_user *u = &all->users[all->users_n];
    const char *key = user_fields[field].key;

    switch (field) {
    case USER:
        return get_name(s, text, all);
    case CLIENT:
        if (source == GATEWAY_FROM_POLICY) {
            return copy_text(u->client, NAME_MAX_LEN + 1, text, ALPHANUMERIC "._-")
                       ? OK
                       : schema_refuse(s, key, text, "the name of a client");
        }
        return copy_text(u->client, sizeof(u->client), text, NULL)
                   ? OK
                   : schema_refuse(s, key, text, "the path of a client.yaml, up to 511 bytes");
    case PASSWORD_HASH:
        return get_hash(s, text, u);
    case UID:
        return source == GATEWAY_FROM_FILE
                   ? get_uid(s, text, all)
                   : schema_refuse(s, key, text,
                                   "none in a policy, because the host could claim any");
    case PIPELINE:
        return get_pipeline(s, text, u);
    case TRANSACTIONS:
        u->habits.one_by_one = strcmp(text, "one-by-one") == 0;
        return u->habits.one_by_one || strcmp(text, "atomic") == 0
                   ? OK
                   : schema_refuse(s, key, text, "atomic or one-by-one");
    case READS:
        u->habits.reads_in_zone = strcmp(text, "zone") == 0;
        return u->habits.reads_in_zone || strcmp(text, "linearizable") == 0
                   ? OK
                   : schema_refuse(s, key, text, "linearizable or zone");
    case TIMEOUT_MS:
    case FIELDS_N:
        break;
    }
    return schema_get_u32(
        s,
        &(struct schema_number){key, text, GATEWAY_TIMEOUT_MS_MIN, GATEWAY_TIMEOUT_MS_MAX, false},
        &u->habits.timeout_ms);
}

static enum err get_hosts(const struct schema *s, const struct raw *raw, enum gateway_source source,
                          struct gateway_users *ret)
{
    if (source == GATEWAY_FROM_FILE) {
        return raw->hosts_count == 0 ? OK
                                     : schema_refuse(s, "hosts", "a list", "none outside a policy");
    }
    for (; ret->hosts_n < raw->hosts_count; ret->hosts_n++) {
        const char *host = raw->hosts[ret->hosts_n];

        if (ret->hosts_n == GATEWAY_HOSTS_MAX ||
            !copy_text(ret->hosts[ret->hosts_n], sizeof(ret->hosts[0]), host, ALPHANUMERIC ".:-")) {
            return schema_refuse(s, "hosts", host, "up to 16 host names or addresses");
        }
    }
    return OK;
}

static enum err get_listener(const struct schema *s, const struct raw *raw,
                             enum gateway_source source, struct gateway_users *ret)
{
    const char *rule = raw->client_certificates;
    const struct schema_number port = {"port", raw->port, 0, UINT16_MAX, false};

    ret->certificates_optional = rule != NULL && strcmp(rule, "optional") == 0;
    if ((raw->port != NULL || rule != NULL) && source == GATEWAY_FROM_FILE) {
        return schema_refuse(s, rule == NULL ? "port" : "client_certificates", "a value",
                             "none outside a policy");
    }
    if (rule != NULL && !ret->certificates_optional && strcmp(rule, "required") != 0) {
        return schema_refuse(s, "client_certificates", rule, "required or optional");
    }
    return raw->port == NULL ? OK : schema_get_u32(s, &port, &ret->port);
}

static enum err get_users(struct schema *s, const struct raw *raw, enum gateway_source source,
                          struct gateway_users *ret)
{
    uint32_t mentions[FIELDS_N] = {0}; /* by which the line of an optional key is found */

    if (raw->users_count > GATEWAY_USERS_MAX) {
        return schema_refuse(s, "users", "too many", "up to 32; start another gateway for more");
    }
    for (; ret->users_n < raw->users_count; ret->users_n++) {
        ret->users[ret->users_n].uid = GATEWAY_UID_NONE;
        ret->users[ret->users_n].habits.timeout_ms = GATEWAY_TIMEOUT_MS;
        for (enum field field = USER; field < FIELDS_N; field++) {
            const char *text = raw->users[ret->users_n].text[field];

            if (text != NULL) {
                s->nth = mentions[field]++;
                TRY(get_field(s, field, text, source, ret));
            }
        }
    }
    return OK;
}

enum err gateway_users_parse(const char *text, size_t n, enum gateway_source source,
                             struct gateway_users *ret, struct explain *why)
{
    struct schema s = {.manual = "avocado-gateway(8)", .why = why};
    void *raw = NULL;
    enum err err;

    memset(ret, 0, sizeof(*ret));
    if (n > GATEWAY_TEXT_MAX) {
        explain(why, "%zu bytes, permitted are %d; shorten it", n, GATEWAY_TEXT_MAX);
        return ERR_MALFORMED;
    }
    TRY(schema_load(&s, text, n, &top_schema, &raw));
    err = get_hosts(&s, raw, source, ret);
    err = err == OK ? get_listener(&s, raw, source, ret) : err;
    err = err == OK ? get_users(&s, raw, source, ret) : err;
    schema_free(&top_schema, raw);
    return err;
}

bool gateway_user_equal(const struct gateway_user *a, const struct gateway_user *b)
{
    return strcmp(a->name, b->name) == 0 && strcmp(a->client, b->client) == 0 &&
           strcmp(a->password_hash, b->password_hash) == 0 && a->uid == b->uid &&
           a->habits.pipeline == b->habits.pipeline &&
           a->habits.one_by_one == b->habits.one_by_one &&
           a->habits.reads_in_zone == b->habits.reads_in_zone &&
           a->habits.timeout_ms == b->habits.timeout_ms;
}
