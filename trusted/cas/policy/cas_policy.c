// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/policy/cas_policy.h"

#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/cas/policy/cas_policy_access_log.h"
#include "trusted/cas/policy/cas_policy_backup.h"
#include "trusted/cas/policy/cas_policy_guests.h"
#include "trusted/config/explain.h"
#include "trusted/config/schema.h"

#include <openssl/crypto.h>

#include <stdcountof.h>
#include <stdlib.h>

enum {
    CERTIFICATE_MIN_S = 10,
    CERTIFICATE_DEFAULT_S = 86400,
};

struct raw_list {
    char **v;
    uint32_t n;
};
struct raw_role {
    char *role, *las, *evidence;
    struct raw_list executables, addresses;
};
struct raw_client_role {
    char *client_role;
    struct raw_list may;
};
struct raw_client {
    char *client, *client_role;
};
struct raw_secret {
    char *secret, *recipients, *value;
};
struct raw_emergency {
    char *until, *reason, *evidence;
    char *replica_evidence, *las_evidence, *cas_evidence, *gateway_evidence, *backup_evidence;
};
struct raw {
    char *version, *policy, *certificate_lifetime, *configuration, *gateway;
    struct raw_list software_roots;
    char *durable, *flush_interval, *expire_while_off, *operator, *choose_workers;
    struct raw_backup *backup;
    struct raw_access_log *access_log;
    struct raw_role *roles;
    struct raw_client_role *client_roles;
    struct raw_client *clients;
    struct raw_secret *secrets;
    struct raw_emergency *emergency;
    uint32_t roles_count, client_roles_count, clients_count, secrets_count;
};

static const cyaml_schema_value_t text_entry = {
    CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 0, CYAML_UNLIMITED),
};

#define TEXT(key, flags, type)                                                                     \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | (flags), struct type, key, 0, CYAML_UNLIMITED)
#define LIST(member, type)                                                                         \
    {                                                                                              \
        .key = #member,                                                                            \
        .data_offset = offsetof(struct type, member.v),                                            \
        .count_offset = offsetof(struct type, member.n),                                           \
        .count_size = sizeof(uint32_t),                                                            \
        .value = {CYAML_VALUE_SEQUENCE(CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, char *,           \
                                       &text_entry, 0, CYAML_UNLIMITED)},                          \
    }
#define MAPPINGS(member, flags, schema)                                                            \
    CYAML_FIELD_SEQUENCE(#member, CYAML_FLAG_POINTER | (flags), struct raw, member, schema, 0,     \
                         CYAML_UNLIMITED)

static const cyaml_schema_field_t role_fields[] = {
    TEXT(role, 0, raw_role),     TEXT(las, CYAML_FLAG_OPTIONAL, raw_role),
    TEXT(evidence, 0, raw_role), LIST(executables, raw_role),
    LIST(addresses, raw_role),   CYAML_FIELD_END,
};
static const cyaml_schema_field_t client_role_fields[] = {
    TEXT(client_role, 0, raw_client_role),
    LIST(may, raw_client_role),
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t client_fields[] = {
    TEXT(client, 0, raw_client),
    TEXT(client_role, CYAML_FLAG_OPTIONAL, raw_client),
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t secret_fields[] = {
    TEXT(secret, 0, raw_secret),
    TEXT(recipients, 0, raw_secret),
    TEXT(value, 0, raw_secret),
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t emergency_fields[] = {
    TEXT(until, 0, raw_emergency),
    TEXT(reason, 0, raw_emergency),
    TEXT(replica_evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    TEXT(las_evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    TEXT(cas_evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    TEXT(gateway_evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    TEXT(backup_evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    TEXT(evidence, CYAML_FLAG_OPTIONAL, raw_emergency),
    CYAML_FIELD_END,
};
static const cyaml_schema_value_t role_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_role, role_fields),
};
static const cyaml_schema_value_t client_role_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_client_role, client_role_fields),
};
static const cyaml_schema_value_t client_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_client, client_fields),
};
static const cyaml_schema_value_t secret_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_secret, secret_fields),
};
static const cyaml_schema_field_t policy_fields[] = {
    TEXT(version, 0, raw),
    TEXT(policy, 0, raw),
    TEXT(certificate_lifetime, CYAML_FLAG_OPTIONAL, raw),
    TEXT(durable, CYAML_FLAG_OPTIONAL, raw),
    TEXT(flush_interval, CYAML_FLAG_OPTIONAL, raw),
    TEXT(expire_while_off, CYAML_FLAG_OPTIONAL, raw),
    TEXT(choose_workers, CYAML_FLAG_OPTIONAL, raw),
    TEXT(operator, CYAML_FLAG_OPTIONAL, raw),
    LIST(software_roots, raw),
    TEXT(configuration, 0, raw),
    TEXT(gateway, CYAML_FLAG_OPTIONAL, raw),
    CYAML_FIELD_MAPPING_PTR("backup", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw, backup,
                            cas_backup_fields),
    CYAML_FIELD_MAPPING_PTR("access_log", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw,
                            access_log, cas_access_log_fields),
    MAPPINGS(roles, 0, &role_schema),
    MAPPINGS(client_roles, CYAML_FLAG_OPTIONAL, &client_role_schema),
    MAPPINGS(clients, CYAML_FLAG_OPTIONAL, &client_schema),
    MAPPINGS(secrets, CYAML_FLAG_OPTIONAL, &secret_schema),
    CYAML_FIELD_MAPPING_PTR("emergency", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw,
                            emergency, emergency_fields),
    CYAML_FIELD_END,
};
static const cyaml_schema_value_t policy_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct raw, policy_fields),
};

static const char *const role_names[CAS_ROLES_N] = {
    [CAS_ROLE_REPLICA] = "replica", [CAS_ROLE_LAS] = "las",       [CAS_ROLE_CAS] = "cas",
    [CAS_ROLE_GATEWAY] = "gateway", [CAS_ROLE_BACKUP] = "backup",
};

const char *cas_role_name(enum cas_role_kind role)
{
    return role_names[role];
}

bool cas_role_parse(const char *name, enum cas_role_kind *ret)
{
    for (unsigned i = 0; i < CAS_ROLES_N; i++) {
        if (strcmp(name, role_names[i]) == 0) {
            *ret = (enum cas_role_kind)i;
            return true;
        }
    }
    return false;
}

/* What a text inside this one complains of, with the line of this file: the text stands as a block
 * below its key. */
static enum err inner(const struct schema *s, const char *key, const struct explain *from)
{
    uint32_t base = yaml_scan_line(&s->scan, key, s->nth);
    const char *at = strstr(from->text, "line ");
    uint64_t line = 0;
    const char *rest =
        at == NULL || at - from->text > 5 ? NULL : decimal_prefix(at + 5, UINT32_MAX, &line);

    if (rest != NULL) {
        explain(s->why, "%.*sline %lu%s (in %s)", (int)(at - from->text), from->text,
                (unsigned long)(base + line), rest, key);
    } else {
        explain(s->why, "line %u: %s: %s", base, key, from->text);
    }
    return ERR_MALFORMED;
}

static bool unhex(const char *text, uint8_t *to, size_t n)
{
    return hex_decode(text, strlen(text), HEX_ANY, to, n);
}

bool cas_policy_read_time(const char *text, uint32_t *ret_s)
{
    static const struct {
        char unit;
        uint32_t s;
    } units[] = {{'s', 1}, {'m', 60}, {'h', 3600}, {'d', 86400}};
    uint64_t s = 0;
    const char *rest = decimal_prefix(text, UINT32_MAX, &s);

    if (rest == NULL || text[0] == '0' || strlen(text) > 9) {
        return false;
    }
    for (size_t i = 0; i < countof(units); i++) {
        if (rest[0] == units[i].unit && rest[1] == '\0') {
            s *= units[i].s;
            *ret_s = (uint32_t)s;
            return s >= CERTIFICATE_MIN_S && s <= CAS_CERTIFICATE_MAX_S;
        }
    }
    return false;
}

static enum err get_pins(struct schema *s, const struct raw_list *list, struct attest_roots *to)
{
    for (uint32_t i = 0; i < list->n; i++) {
        if (to->n == ATTEST_ROOTS_MAX || !unhex(list->v[i], to->pin[to->n], ATTEST_PIN_LEN)) {
            return schema_refuse(s, "software_roots", list->v[i],
                                 "up to 16 hashes of root keys (sha256, 64 hex digits)");
        }
        to->n++;
    }
    return OK;
}

static enum err get_role(struct schema *s, const struct raw_role *raw, struct cas_policy *to)
{
    static const char *const rules[] = {"forbidden", "allowed", "required"};
    struct explain why = {0};
    enum cas_role_kind kind;
    struct cas_role *r;

    if (!cas_role_parse(raw->role, &kind)) {
        return schema_refuse(s, "role", raw->role, "replica, las, cas, gateway or backup");
    }
    r = &to->role[kind];
    if (r->given) {
        return schema_refuse(s, "role", raw->role, "each role once");
    }
    r->given = true;
    if (raw->las != NULL) {
        unsigned i = 0;

        while (i < 3 && strcmp(raw->las, rules[i]) != 0) {
            i++;
        }
        if (i == 3 || (kind == CAS_ROLE_LAS && i != CAS_LAS_FORBIDDEN)) {
            return schema_refuse(s, "las", raw->las,
                                 kind == CAS_ROLE_LAS ? "forbidden: a LAS shows evidence of its own"
                                                      : "forbidden, allowed or required");
        }
        r->las = (enum cas_las_rule)i;
    }
    for (uint32_t i = 0; i < raw->executables.n; i++) {
        if (i == CAS_EXECUTABLES_MAX ||
            !unhex(raw->executables.v[i], r->executable[i], MEASUREMENT_LEN)) {
            return schema_refuse(s, "executables", raw->executables.v[i],
                                 "up to 16 SHA-256 of programs, 64 hex digits each");
        }
        r->executables_n++;
    }
    TRY(cas_policy_get_guests(s, kind, raw->addresses.v, raw->addresses.n, to));
    if (attest_policy_parse(raw->evidence, strlen(raw->evidence), &r->evidence, &why) != OK) {
        return inner(s, "evidence", &why);
    }
    return OK;
}

static enum err get_name(struct schema *s, const char *key, const char *text,
                         char to[NAME_MAX_LEN + 1])
{
    size_t n = strlen(text);

    if (n < 1 || n > NAME_MAX_LEN ||
        strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") != n) {
        return schema_refuse(s, key, text, "1 to 63 letters, digits, '.', '_', '-'");
    }
    memcpy(to, text, n + 1);
    return OK;
}

/* CAS_NO_CLIENT_ROLE: there is none. */
static uint32_t find_client_role(const struct cas_policy *p, const char *name)
{
    for (uint32_t i = 0; i < p->client_roles_n; i++) {
        if (strcmp(p->client_role[i].name, name) == 0) {
            return i;
        }
    }
    return CAS_NO_CLIENT_ROLE;
}

static enum err add_client_role(struct schema *s, const struct raw_client_role *raw,
                                struct cas_policy *to)
{
    struct cas_client_role *r = &to->client_role[to->client_roles_n];

    if (to->client_roles_n == CAS_CLIENT_ROLES_MAX) {
        return schema_refuse(s, "client_role", raw->client_role, "at most 4096 roles");
    }
    if (find_client_role(to, raw->client_role) != CAS_NO_CLIENT_ROLE) {
        return schema_refuse(s, "client_role", raw->client_role, "each role once");
    }
    TRY(get_name(s, "client_role", raw->client_role, r->name));
    if (raw->may.n == 0) {
        return schema_refuse(s, "client_role", raw->client_role, "a role with rules under `may`");
    }
    for (uint32_t i = 0; i < raw->may.n; i++) {
        if (access_add_typed(&r->access, raw->may.v[i]) != OK) {
            return schema_refuse(s, "may", raw->may.v[i],
                                 ACCESS_RULES_PERMITTED " (docs/reference/policy.md)");
        }
    }
    to->client_roles_n++;
    return OK;
}

/* The index of the name, or where it would be inserted. */
static uint32_t client_index(const struct cas_policy *p, const char *name)
{
    uint32_t low = 0, high = p->clients_n;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (strcmp(p->client[middle].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static enum err add_client(struct schema *s, const struct raw_client *raw, struct cas_policy *to)
{
    struct cas_client c = {.role = CAS_NO_CLIENT_ROLE, .mentions = 1};
    uint32_t i = client_index(to, raw->client);

    if (s->nth == CAS_CLIENTS_MAX) {
        return schema_refuse(s, "client", raw->client, "at most 10000 clients");
    }
    TRY(get_name(s, "client", raw->client, c.name));
    if (raw->client_role != NULL &&
        (c.role = find_client_role(to, raw->client_role)) == CAS_NO_CLIENT_ROLE) {
        return schema_refuse(s, "client", raw->client_role,
                             "a client_role that client_roles names");
    }
    if (cas_policy_find_client(to, c.name) != NULL) {
        to->client[i].mentions++;
        return OK;
    }
    memmove(&to->client[i + 1], &to->client[i], (to->clients_n++ - i) * sizeof(c));
    to->client[i] = c;
    return OK;
}

static enum err get_clients(struct schema *s, const struct raw *raw, struct cas_policy *to)
{
    to->client_role = calloc(raw->client_roles_count + 1, sizeof(*to->client_role));
    to->client = calloc(raw->clients_count + 1, sizeof(*to->client));
    if (to->client_role == NULL || to->client == NULL) {
        explain(s->why, "out of memory");
        return ERR_MALFORMED;
    }
    for (s->nth = 0; s->nth < raw->client_roles_count; s->nth++) {
        TRY(add_client_role(s, &raw->client_roles[s->nth], to));
    }
    for (s->nth = 0; s->nth < raw->clients_count; s->nth++) {
        TRY(add_client(s, &raw->clients[s->nth], to));
    }
    to->has_empty_clients = to->clients_n == 0 && yaml_scan_line(&s->scan, "clients", 0) != 0;
    return OK;
}

static enum err get_secrets(struct schema *s, const struct raw *raw, struct cas_policy *to)
{
    for (s->nth = 0; s->nth < raw->secrets_count; s->nth++) {
        const struct raw_secret *from = &raw->secrets[s->nth];
        struct cas_secret *x = &to->secret[to->secrets_n];

        if (to->secrets_n == CAS_SECRETS_MAX) {
            return schema_refuse(s, "secret", from->secret, "at most 16 secrets");
        }
        TRY(get_name(s, "secret", from->secret, x->name));
        if (!cas_role_parse(from->recipients, &x->role) || x->role >= CAS_ROLE_GATEWAY) {
            return schema_refuse(s, "recipients", from->recipients, "replica or las");
        }
        if (strlen(from->value) > CAS_SECRET_LEN) {
            return schema_refuse(s, "value", "a longer one", "at most 512 bytes");
        }
        memcpy(x->value, from->value, strlen(from->value) + 1);
        to->secrets_n++;
    }
    return OK;
}

static enum err get_emergency(const struct schema *s, const struct raw_emergency *raw,
                              struct cas_policy *to)
{
    static const char *const keys[CAS_ROLES_N] = {
        "replica_evidence", "las_evidence", "cas_evidence", "gateway_evidence", "backup_evidence"};
    const char *const texts[CAS_ROLES_N] = {raw->replica_evidence, raw->las_evidence,
                                            raw->cas_evidence, raw->gateway_evidence,
                                            raw->backup_evidence};
    struct cas_emergency *e = &to->emergency;
    struct explain why = {0};
    bool has_rules = false;

    if (attest_time_parse(raw->until, &e->until_s) != OK) {
        return schema_refuse(s, "until", raw->until, "a time in UTC, as 2026-03-01T12:00:00Z");
    }
    if (raw->reason[0] == '\0' || strlen(raw->reason) > CAS_REASON_LEN) {
        return schema_refuse(s, "reason", raw->reason, "1 to 200 bytes for the audit log");
    }
    memcpy(e->reason, raw->reason, strlen(raw->reason) + 1);
    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        const char *text = texts[r] == NULL && to->role[r].given ? raw->evidence : texts[r];

        if (text == NULL) {
            continue;
        }
        if (attest_policy_amend(&to->role[r].evidence, text, strlen(text), &e->evidence[r], &why) !=
            OK) {
            if (texts[r] != NULL) {
                return inner(s, keys[r], &why);
            }
            explain(s->why, "emergency: `evidence` does not suit the role %s: its %s",
                    role_names[r], why.text);
            return ERR_MALFORMED;
        }
        has_rules = true;
    }
    return has_rules ? OK
                     : schema_refuse(s, "emergency", "no rules",
                                     "evidence for all roles, or keys such as replica_evidence");
}

/* GW-16 */
static enum err get_gateway(const struct schema *s, const char *text, struct cas_policy *to)
{
    struct explain why = {0};

    if (text == NULL) {
        return OK;
    }
    if (gateway_users_parse(text, strlen(text), GATEWAY_FROM_POLICY, &to->gateway, &why) != OK) {
        return inner(s, "gateway", &why);
    }
    for (uint32_t i = 0; i < to->gateway.users_n; i++) {
        if (!cas_policy_client(to, to->gateway.users[i].client, &(struct access){0})) {
            return schema_refuse(s, "gateway", to->gateway.users[i].client,
                                 "one of the policy's clients");
        }
    }
    memcpy(to->gateway_text, text, strlen(text) + 1);
    return OK;
}

static enum err get_policy(struct schema *s, const struct raw *raw, struct cas_policy *to)
{
    const struct schema_number version = {"policy", raw->policy, 1, INT64_MAX, false};
    struct explain why = {0};

    if (strcmp(raw->version, "1") != 0) {
        return schema_refuse(s, "version", raw->version, "1");
    }
    TRY(schema_get_number(s, &version, &to->version));
    to->certificate_s = CERTIFICATE_DEFAULT_S;
    if (raw->certificate_lifetime != NULL &&
        !cas_policy_read_time(raw->certificate_lifetime, &to->certificate_s)) {
        return schema_refuse(s, "certificate_lifetime", raw->certificate_lifetime,
                             "10s to 366d: a number and s, m, h or d");
    }
    TRY(get_pins(s, &raw->software_roots, &to->software_roots));
    if (cluster_parse(raw->configuration, strlen(raw->configuration), &to->cluster, &why) != OK) {
        return inner(s, "configuration", &why);
    }
    for (s->nth = 0; s->nth < raw->roles_count; s->nth++) {
        TRY(get_role(s, &raw->roles[s->nth], to));
    }
    TRY(get_clients(s, raw, to));
    TRY(get_secrets(s, raw, to));
    s->nth = 0;
    TRY(cas_policy_get_backup(s, raw->backup, to));
    TRY(cas_policy_get_access_log(s, raw->access_log, to));
    TRY(get_gateway(s, raw->gateway, to));
    TRY(cas_policy_get_durable(s, raw->durable, raw->flush_interval, to));
    TRY(cas_policy_get_downtime(s, raw->expire_while_off, to));
    TRY(cas_policy_get_workers(s, raw->choose_workers, to));
    TRY(cas_policy_get_operator(s, raw->operator, to));
    if (!to->role[CAS_ROLE_REPLICA].given) {
        return schema_refuse(s, "roles", "no role replica", "a list that has it");
    }
    return raw->emergency == NULL ? OK : get_emergency(s, raw->emergency, to);
}

enum err cas_policy_parse(const char *yaml, size_t n, struct cas_policy **ret, struct explain *why)
{
    struct schema s = {.manual = "docs/reference/policy.md", .why = why, .may_be_long = true};
    struct cas_policy *p = NULL;
    void *raw = NULL;
    enum err err = OK;

    if (n > CAS_POLICY_TEXT_MAX) {
        explain(why, "more than %d bytes; is it the right file?", CAS_POLICY_TEXT_MAX);
        return ERR_MALFORMED;
    }
    TRY(schema_load(&s, yaml, n, &policy_schema, &raw));
    p = OPENSSL_zalloc(sizeof(*p));
    if (p == NULL) {
        explain(why, "out of memory");
        err = ERR_MALFORMED;
    } else {
        err = get_policy(&s, raw, p);
    }
    schema_free(&policy_schema, raw);
    if (err != OK) {
        cas_policy_free(p);
        return err;
    }
    *ret = p;
    return OK;
}

const struct cas_client *cas_policy_find_client(const struct cas_policy *p, const char *name)
{
    uint32_t i = client_index(p, name);

    return i < p->clients_n && strcmp(p->client[i].name, name) == 0 ? &p->client[i] : NULL;
}

bool cas_policy_client(const struct cas_policy *p, const char *name, struct access *ret)
{
    const struct cas_client *c = cas_policy_find_client(p, name);

    *ret = (struct access){0};
    if (c != NULL && c->role != CAS_NO_CLIENT_ROLE) {
        *ret = p->client_role[c->role].access;
    }
    return c != NULL || p->clients_n == 0;
}

bool cas_policy_mentions(const struct cas_policy *p, const char *name)
{
    for (uint32_t i = 0; i < p->gateway.users_n; i++) {
        if (strcmp(p->gateway.users[i].client, name) == 0) {
            return true;
        }
    }
    return cas_policy_find_client(p, name) != NULL;
}

void cas_policy_free(struct cas_policy *p)
{
    if (p != NULL) {
        free(p->client);
        free(p->client_role);
    }
    OPENSSL_clear_free(p, sizeof(*p));
}
