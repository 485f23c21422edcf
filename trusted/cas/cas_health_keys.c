// SPDX-License-Identifier: Apache-2.0
/* What the health of the CAS says about its keys and their rotation. */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"

/* Those that are heard, and whose capsule is under a former root key. */
static uint32_t nodes_behind_root(const struct cas *c)
{
    uint32_t n = 0;

    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        n += m->shown_version < field_unsigned(c->keys, "root_version") && !cas_is_quiet(c, m);
    }
    return n;
}

void cas_keys_describe(struct cas *c, json_t *to)
{
    json_t *keys = json_pack(
        "{s:I,s:I,s:b}", "owner_at", (json_int_t)field_number(c->keys, "owner_at"), "root_at",
        (json_int_t)field_number(c->keys, "root_at"), "root_wanted", cas_root_is_wanted(c));

    field_set_unsigned(keys, "root_nodes_behind", nodes_behind_root(c));
    cas_ca_describe(c, keys);
    cas_disks_describe_keys(c, keys);
    (void)json_object_set_new(to, "rotation", keys);
}
