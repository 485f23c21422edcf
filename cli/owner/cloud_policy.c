// SPDX-License-Identifier: Apache-2.0
/* Changes the registers of a cloud cluster's policy, and leaves the owner's other rules alone. */
#include "cli/owner/cloud.h"

#include "admin/policy_edit.h"
#include "common/hex.h"

#include <stdlib.h>

json_t *cloud_policy_registers(const struct owner_home *g, enum cas_role_kind role)
{
    const struct attest_section *s = &g->policy->role[role].evidence.section[g->cloud->kind];
    json_t *registers = json_object();
    char hex[CLOUD_HEX_SIZE];

    for (const struct attest_register *r = s->reg; r < s->reg + s->registers_n; r++) {
        for (uint32_t i = 0; i < r->n; i++) {
            if (!cloud_is_placeholder(hex_encode(r->allowed[i].b, r->allowed[i].n, hex))) {
                cloud_registers_add(registers, r->name, hex);
            }
        }
    }
    return registers;
}

static enum err write_register(struct owner_home *g, enum cas_role_kind role, const char *name,
                               const json_t *values, struct explain *why)
{
    const struct policy_rule rule = {cas_role_name(role), attest_kind_name(g->cloud->kind), name};
    char *list, *edited;

    if (json_array_size(values) > ATTEST_ALLOWED_MAX) {
        explain(why, "a policy holds at most %d values of %s; remove unused ones with '%s'",
                ATTEST_ALLOWED_MAX, name,
                cloud_is_firmware(g->cloud, name) ? "avocado owner firmware --prune"
                                                  : "avocado owner accept LIST");
        return ERR_USAGE;
    }
    list = json_dumps(values, 0);
    edited = list == NULL ? NULL : policy_edit_rule(g->policy_text, &rule, list);
    free(list);
    if (edited == NULL) {
        explain(why,
                "the policy's role %s has no key %s in its section %s; add it with 'avocado policy "
                "edit'",
                rule.role, name, rule.section);
        return ERR_USAGE;
    }
    free(g->policy_text);
    g->policy_text = edited;
    return OK;
}

/* Adds `registers` to `result`, and writes each of them. */
static enum err set_role(struct owner_home *g, enum cas_role_kind role, json_t *registers,
                         json_t *result, struct explain *why)
{
    const json_t *values;
    const char *name;

    json_object_foreach(registers, name, values)
    {
        for (size_t i = 0; i < json_array_size(values); i++) {
            cloud_registers_add(result, name, json_string_value(json_array_get(values, i)));
        }
        TRY(write_register(g, role, name, json_object_get(result, name), why));
    }
    return OK;
}

enum err cloud_policy_set(struct owner_home *g, json_t *registers, bool keeps_present,
                          struct explain *why)
{
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if (g->policy->role[role].given && role != CAS_ROLE_LAS) {
            json_t *result = keeps_present ? cloud_policy_registers(g, role) : json_object();
            const enum err err = set_role(g, role, registers, result, why);

            json_decref(result);
            TRY(err);
        }
    }
    return owner_policy_parse(g, why);
}

enum err cloud_policy_set_image(struct owner_home *g, const struct cloud_list *list,
                                bool keeps_present, struct explain *why)
{
    json_t *image = NULL;
    enum err err;

    TRY(cloud_list_image(list, g->cloud, &image, why));
    image = json_copy(image);
    if (image == NULL) {
        explain(why, "out of memory");
        return ERR_USAGE;
    }
    for (const char *const *name = g->cloud->firmware; *name != NULL; name++) {
        (void)json_object_del(image, *name);
    }
    err = cloud_policy_set(g, image, keeps_present, why);
    json_decref(image);
    return err;
}
