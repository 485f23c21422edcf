// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/comeback.h"

#include "admin/supervisor/folder_space.h"
#include "admin/upgrade/release.h"
#include "os/json_field.h"
#include "os/quota.h"
#include "trusted/config/explain.h"

RESULT comeback_refuse(uint32_t node, struct explain *why)
{
    const struct explain reason = *why;

    explain(why, "node %u keeps running, because " COMEBACK_REFUSAL ": %.400s", node, reason.text);
    return ERR_POLICY;
}

/* Without a list the policy has rules that only the CAS can judge. */
static bool is_admitted(const json_t *health, const char *role, const char *measurement)
{
    const json_t *list = json_object_get(json_object_get(health, "software_admitted"), role), *one;
    size_t i;

    json_array_foreach(list, i, one)
    {
        if (json_is_string(one) && strcmp(json_string_value(one), measurement) == 0) {
            return true;
        }
    }
    return list == NULL;
}

static enum err check_programs(const struct comeback *c, const json_t *health, struct explain *why)
{
    struct release r;

    TRY(release_inspect(c->programs, false, &r, why));
    TRY(c->in_enclave ? release_use_enclave(&r, why) : OK);
    if (health != NULL && !levels_include(r.levels, (uint32_t)field_number(health, "level"))) {
        explain(why, "release %s in %s does not know the level of this cluster", r.version,
                r.folder);
        return ERR_POLICY;
    }
    if (c->shows_software && !(is_admitted(health, "replica", r.measured.avocadod) &&
                               is_admitted(health, "las", r.measured.las))) {
        explain(why,
                "the policy does not admit the programs in %s; admit them with 'avocado upgrade' "
                "or 'avocado policy edit'",
                r.folder);
        return ERR_POLICY;
    }
    return OK;
}

static enum err check_machine(const struct comeback *c, const json_t *health, struct explain *why)
{
    const uint64_t need = c->nodes_n * field_unsigned(health, "enclave_memory");
    const int error = folder_space_probe(c->dir, c->node);
    struct quota q;

    if (error != 0) {
        explain(why, "its folder cannot be written (%s); mend that first", strerror(error));
        return ERR_IO;
    }
    quota_of_process(&q);
    /* This process may be in another control group than the node. */
    if (q.memory != 0 && !q.is_limited && need > q.memory) {
        explain(why,
                "enclave_memory asks for %llu MiB of this machine, which has %llu; lower it with "
                "'avocado grow'",
                (unsigned long long)need >> 20, (unsigned long long)q.memory >> 20);
        return ERR_ENCLAVE_MEMORY;
    }
    return OK;
}

RESULT comeback_check(const struct comeback *c, const json_t *health, struct explain *why)
{
    return (c->programs == NULL || check_programs(c, health, why) == OK) &&
                   check_machine(c, health, why) == OK
               ? OK
               : comeback_refuse(c->node, why);
}
