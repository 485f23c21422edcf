// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/comeback.h"

#include "admin/folder_space.h"
#include "admin/supervisor/release.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/quota.h"
#include "os/slurp.h"
#include "trusted/attest/attest.h"
#include "trusted/config/explain.h"

enum { CHAIN_MAX = 16 << 10 };

enum err comeback_refuse(uint32_t node, struct explain *why)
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

/* The root is the last certificate of the platform's chain. */
static bool is_root_admitted(int dir, const json_t *health)
{
    char chain[CHAIN_MAX], pin[2 * ATTEST_PIN_LEN + 1];
    struct attest_roots roots = {0};
    const char *root = chain;

    if (slurp_into(dir, "sw/platform/pck_chain.pem", chain, sizeof(chain)) <= 0) {
        return false;
    }
    for (const char *next; (next = strstr(root + 1, "-----BEGIN")) != NULL;) {
        root = next;
    }
    if (attest_roots_add(&roots, (struct bytes){(const uint8_t *)root, strlen(root)}) != OK) {
        return false;
    }
    (void)hex_encode(roots.pin[0], ATTEST_PIN_LEN, pin);
    return is_admitted(health, "roots", pin);
}

/* A node in an enclave shows evidence of its own, and any other the token of its LAS. */
static enum err check_evidence(const struct comeback *c, const json_t *health, struct explain *why)
{
    const json_t *rules = json_object_get(health, "software_admitted");

    if (json_is_false(json_object_get(rules, c->in_enclave ? "without_las" : "with_las"))) {
        explain(why,
                "the policy has `las: %s` for replicas; change that with 'avocado policy edit'",
                c->in_enclave ? "required" : "forbidden");
    } else if (!is_root_admitted(c->dir, health)) {
        explain(why, "sw/platform/pck_chain.pem is damaged, or its root is not among the policy's "
                     "`software_roots`; see 'avocado policy show'");
    } else {
        return OK;
    }
    return ERR_POLICY;
}

static enum err check_programs(const struct comeback *c, const json_t *health, struct explain *why)
{
    struct release r;

    TRY(release_inspect(c->programs, false, &r, why));
    TRY(c->in_enclave ? release_use_enclave(&r, why) : OK);
    /* A level that is too old does no harm, because a cluster that has stopped is lifted. */
    if (field_number(health, "level") > r.levels.newest) {
        explain(why, "release %s in %s does not know the level of this cluster", r.version,
                r.folder);
        return ERR_POLICY;
    }
    if (c->shows_software && !(is_admitted(health, "replica", r.measured.avocadod) &&
                               (c->in_enclave || is_admitted(health, "las", r.measured.las)))) {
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

enum err comeback_check(const struct comeback *c, const json_t *health, struct explain *why)
{
    return (c->programs == NULL || check_programs(c, health, why) == OK) &&
                   (!c->shows_software || check_evidence(c, health, why) == OK) &&
                   check_machine(c, health, why) == OK
               ? OK
               : comeback_refuse(c->node, why);
}
