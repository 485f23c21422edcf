// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/acl_json.h"

#include "common/arithmetic.h"
#include "os/json_field.h"

#include <stdlib.h>

static struct acl *acl_new(size_t entries_n, size_t rules_n)
{
    struct acl *l = calloc(1, sizeof(*l));

    if (l != NULL) {
        l->entries = calloc(entries_n + 1, sizeof(*l->entries));
        l->rules = calloc(rules_n + 1, sizeof(*l->rules));
    }
    if (l != NULL && (l->entries == NULL || l->rules == NULL)) {
        acl_free(l);
        return NULL;
    }
    return l;
}

/* NULL for a name that no certificate can have. */
static struct acl_entry *append(struct acl *l, const char *name)
{
    if (name == NULL || !identity_is_name(name)) {
        return NULL;
    }
    memcpy(l->entries[l->entries_n].name, name, strlen(name) + 1);
    return &l->entries[l->entries_n++];
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct acl_entry *)a)->name, ((const struct acl_entry *)b)->name);
}

static struct acl *sorted(struct acl *l)
{
    qsort(l->entries, l->entries_n, sizeof(*l->entries), compare_entries);
    return l;
}

static bool read_rules(const json_t *may, struct access *to)
{
    for (size_t i = 0; i < json_array_size(may); i++) {
        const char *rule = json_string_value(json_array_get(may, i));

        if (rule == NULL || access_add_typed(to, rule) != OK) {
            return false;
        }
    }
    return json_is_array(may);
}

static bool read_log_settings(const json_t *log, struct access_log_settings *to)
{
    to->bytes = field_unsigned(log, "size");
    return log == NULL || read_rules(json_object_get(log, "keys"), &to->keys);
}

/* The rules of the roles come first in l->rules, then those of single clients. */
static bool read_entries(struct acl *l, json_t *clients, size_t roles_n)
{
    struct access *next = l->rules + roles_n;
    const char *name;
    json_t *j;

    json_object_foreach(clients, name, j)
    {
        const json_t *may = json_object_get(j, "may"), *role = json_object_get(j, "role");
        struct acl_entry *e = append(l, name);

        if (e == NULL || (may != NULL && !read_rules(may, next)) ||
            (role != NULL &&
             (!json_is_integer(role) || (uint64_t)json_integer_value(role) >= roles_n))) {
            return false;
        }
        e->since = field_unsigned(j, "since");
        e->is_revoked = field_flag(j, "revoked");
        e->is_gateway = field_flag(j, "gateway");
        e->rules = may != NULL ? next++ : role != NULL ? &l->rules[json_integer_value(role)] : NULL;
    }
    return json_is_object(clients);
}

struct acl_floor acl_floor_from_json(const json_t *answer)
{
    const json_t *floor = json_object_get(answer, "floor");

    return (struct acl_floor){lesser(field_unsigned(floor, "list"), ACL_VERSION_MAX),
                              lesser(field_unsigned(floor, "certificate"), ACL_VERSION_MAX)};
}

struct acl *acl_from_json(const json_t *answer)
{
    const json_t *roles = json_object_get(answer, "roles");
    json_t *clients = json_object_get(answer, "clients"), *j;
    size_t roles_n = json_array_size(roles), rules_n = roles_n;
    const char *name;
    struct acl *l;
    bool good;

    json_object_foreach(clients, name, j)
    {
        rules_n += json_object_get(j, "may") != NULL;
    }
    l = acl_new(json_object_size(clients), rules_n);
    good = l != NULL && read_entries(l, clients, roles_n);
    for (size_t i = 0; good && i < roles_n; i++) {
        good = read_rules(json_array_get(roles, i), &l->rules[i]);
    }
    if (!good || !read_log_settings(json_object_get(answer, "access_log"), &l->log)) {
        acl_free(l);
        return NULL;
    }
    l->version = field_unsigned(answer, "version");
    l->floor = acl_floor_from_json(answer);
    l->is_floor_rising = field_flag(answer, "floor_rises");
    l->is_closed = field_flag(answer, "closed");
    return sorted(l);
}
