// SPDX-License-Identifier: Apache-2.0
/* The body of a report to the CAS (CAS-51). */
#include "daemons/replica/renewal.h"

#include "os/json_field.h"

/* A set of groups as the list of their numbers. */
static json_t *group_list(uint64_t groups)
{
    json_t *list = json_array();

    for (; groups != 0; groups &= groups - 1) {
        (void)json_array_append_new(list, json_integer(__builtin_ctzll(groups)));
    }
    return list;
}

static json_t *group_bytes_json(const struct renewal_standing *s, const uint64_t *bytes)
{
    json_t *list = json_array();

    for (uint32_t g = 0; g < s->groups_n; g++) {
        (void)json_array_append_new(list, (s->groups_sized >> g & 1) != 0
                                              ? json_integer((json_int_t)bytes[g])
                                              : json_null());
    }
    return list;
}

static json_t *pinned_json(const struct renewal_standing *s)
{
    json_t *o = json_pack("{s:o}", "group_bytes", group_bytes_json(s, s->pinned.group_bytes));

    field_set_unsigned(o, "host", s->pinned.host_bytes);
    field_set_unsigned(o, "enclave", s->pinned.enclave_bytes);
    field_set_unsigned(o, "disk_garbage", s->pinned.disk_garbage_bytes);
    return o;
}

static json_t *store_json(const struct renewal_standing *s)
{
    json_t *o = json_pack("{s:b,s:s*}", "eviction_blocked", s->is_eviction_blocked,
                          "copy_waits_for", s->copy_err == OK ? NULL : err_name(s->copy_err));

    field_set_unsigned(o, "keys", s->keys);
    field_set_unsigned(o, "internal_keys", s->internal_keys);
    field_set_unsigned(o, "keys_lost", s->keys_lost);
    field_set_unsigned(o, "copied_keys", s->copied_keys);
    field_set_unsigned(o, "compared_keys", s->compared_keys);
    field_set_unsigned(o, "finished_keys", s->finished_keys);
    field_set_unsigned(o, "tombstones", s->tombstones);
    field_set_unsigned(o, "host_used", s->host_used);
    field_set_unsigned(o, "host_limit", s->host_limit);
    field_set_unsigned(o, "enclave_used", s->enclave_used);
    field_set_unsigned(o, "enclave_limit", s->enclave_limit);
    field_set_unsigned(o, "groups_lacking", s->groups_lacking);
    field_set_unsigned(o, "commits_in_one_tag", s->commits_in_one_tag);
    field_set_unsigned(o, "commits_across_tags", s->commits_across_tags);
    field_set_unsigned(o, "clients", s->clients);
    field_set_unsigned(o, "classical_sessions", s->classical_sessions);
    (void)json_object_set_new(o, "group_bytes", group_bytes_json(s, s->group_bytes));
    (void)json_object_set_new(o, "pinned", pinned_json(s));
    return o;
}

static json_t *memory_json(const struct node_memory *m)
{
    return json_pack("{s:I,s:I,s:I,s:I,s:i}", "enclave", (json_int_t)m->enclave, "host",
                     (json_int_t)m->host, "enclave_max", (json_int_t)m->enclave_max, "sum_max",
                     (json_int_t)m->sum_max, "workers_max", (int)m->workers_max);
}

static json_t *floor_json(struct acl_floor f)
{
    return json_pack("{s:I,s:I}", "list", (json_int_t)f.list, "certificate",
                     (json_int_t)f.certificate);
}

static json_t *gateways_json(const struct acl_gateways *g)
{
    json_t *lagging = json_array();

    for (size_t i = 0; i < ACL_LAGGING_MAX; i++) {
        if (g->lagging[i][0] != '\0') {
            (void)json_array_append_new(lagging, json_string(g->lagging[i]));
        }
    }
    return json_pack("{s:I,s:o,s:o,s:o}", "acl", (json_int_t)g->version, "floor",
                     floor_json(g->floor), "oldest", floor_json(g->oldest), "lagging", lagging);
}

json_t *renewal_standing_json(const struct renewal_standing *s)
{
    json_t *o = json_pack("{s:I,s:o,s:[i,i]}", "installed", (json_int_t)s->installed, "copied",
                          group_list(s->copied), "levels", LEVEL_FLOOR, LEVEL_NEWEST);

    (void)json_object_set_new(o, "misses", json_integer(s->misses));
    if (s->has_records || s->is_blocked) {
        (void)json_object_set_new(o, "has_records", json_boolean(s->has_records));
        (void)json_object_set_new(o, "is_blocked", json_boolean(s->is_blocked));
    }
    (void)json_object_set_new(o, "store", store_json(s));
    (void)json_object_set_new(o, "memory", memory_json(&s->memory));
    (void)json_object_set_new(o, "gateways", gateways_json(&s->gateways));
    return o;
}
