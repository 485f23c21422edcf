// SPDX-License-Identifier: Apache-2.0
/*
 * A cluster in enclaves belongs to an owner outside of Kubernetes. The controller has only the
 * operator's key, so it cannot change the policy. Instead it compares the image and the values with
 * the policy, and reports what the owner has to run. These checks only keep a rollout from doing
 * harm: the CAS itself refuses every program that the policy does not admit.
 */
#include "admin/gateways.h"
#include "admin/kubernetes/controller.h"
#include "admin/measurement_list.h"
#include "admin/role_rules.h"
#include "common/hex.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

/* `avocado-enclave image` writes these. */
#define MEASUREMENTS_FILE "/usr/lib/avocado/measurements.txt"
#define REPLICA_FILE "/usr/lib/avocado/replica.json"

static uint64_t wanted(const struct controller *c, const char *name)
{
    return field_unsigned(c->settings, name);
}

static uint64_t present(const struct controller *c, const char *name)
{
    return field_unsigned(c->seen.health, name);
}

/* ---- the image ---- */

enum err enclaves_inspect_image(struct controller *c, struct explain *why)
{
    json_t *limits = json_load_file(REPLICA_FILE, 0, NULL);
    const uint64_t memory = field_unsigned(limits, "enclave_memory");
    const uint64_t workers = field_unsigned(limits, "workers");

    json_decref(limits);
    if (workers == 0 ||
        slurp_into(AT_FDCWD, MEASUREMENTS_FILE, c->measurements, sizeof(c->measurements)) <= 0) {
        explain(why, "it has no enclaves; build it with 'avocado-enclave image'");
        return ERR_POLICY;
    }
    if (wanted(c, "enclave_memory") > memory || wanted(c, "shards") > workers) {
        explain(why,
                "its replica has room for %" PRIu64 "Mi of `enclaveMemory` and %" PRIu64
                " `workers`; build it with 'avocado-enclave image --enclave-memory=%" PRIu64
                "M --workers=%" PRIu64 "'",
                memory >> 20, workers, wanted(c, "enclave_memory") >> 20, wanted(c, "shards"));
        return ERR_POLICY;
    }
    return OK;
}

static bool has_text(const json_t *list, const char *text)
{
    const json_t *item;
    size_t i;

    json_array_foreach(list, i, item)
    {
        if (json_is_string(item) && strcmp(json_string_value(item), text) == 0) {
            return true;
        }
    }
    return false;
}

/* `evidence` has the policy's rules for the role, and `image` the image's measurement for it. Rules
 * that name a signer instead of measurements pass, and the CAS checks them when the pod starts. */
static enum err check_role(struct controller *c, const char *role, const json_t *evidence,
                           const struct attest_policy *image, struct explain *why)
{
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        const struct attest_section *own = &image->section[kind];
        const json_t *rules = json_object_get(evidence, attest_kind_name(kind));
        const json_t *admitted = json_object_get(rules, "mrenclave");
        char hex[2 * ATTEST_DIGEST_MAX + 1];

        if (own->registers_n == 0) {
            continue;
        }
        if (rules == NULL) {
            explain(why,
                    "the image is measured for %s evidence, which the policy does not admit; roll "
                    "back, and check the option --emulated of 'avocado-enclave image'",
                    attest_kind_name(kind));
            return ERR_POLICY;
        }
        (void)hex_encode(own->reg[0].allowed[0].b, own->reg[0].allowed[0].n, hex);
        if (admitted != NULL && !has_text(admitted, hex)) {
            explain(why,
                    "this image waits for approval (%s %s); the owner runs 'avocado owner accept "
                    "OLD/measurements.txt NEW/measurements.txt', with the lists of the running "
                    "image and of this one",
                    role, hex);
            return ERR_POLICY;
        }
        if (json_array_size(admitted) > 1 && rollout_next_outdated(&c->seen) == NULL) {
            explain(&c->warning, "; warning: the policy also admits another image; when no pod "
                                 "needs it, the owner runs 'avocado owner accept "
                                 "NEW/measurements.txt'");
        }
    }
    return OK;
}

static enum err check_roles(struct controller *c, json_t *roles, const char *rules,
                            struct attest_policy *image, struct explain *why)
{
    const char *role;
    json_t *admitted;

    json_object_foreach(roles, role, admitted)
    {
        char *text = NULL;
        const enum err err = role_rules_select(rules, role, &text, image, why);

        free(text);
        if (err == OK) { /* Otherwise the image has no program for this role. */
            TRY(check_role(c, role, json_object_get(admitted, "evidence"), image, why));
        }
    }
    return OK;
}

enum err enclaves_check_approval(struct controller *c, struct explain *why)
{
    struct attest_policy *image;
    json_t *admission;
    char *rules;
    enum err err = ERR_IO;

    TRY(controller_call(c, "/v1/admission", NULL, &admission, why));
    TRY(measurement_list_to_rules(c->measurements, &rules, why));
    image = calloc(1, sizeof(*image));
    if (image == NULL) {
        explain(why, "out of memory");
    } else {
        err = check_roles(c, json_object_get(admission, "roles"), rules, image, why);
    }
    free(image);
    free(rules);
    return err;
}

/* ---- the values ---- */

static enum err compare_durability(const struct controller *c, struct explain *why)
{
    const bool is_durable = field_flag(c->settings, "durable");

    if (!is_durable && field_flag(c->seen.health, "durable")) {
        explain(why, "the policy is durable; set `durable` to true, or the owner removes `durable` "
                     "and `flush_interval` with 'avocado policy edit'");
        return ERR_POLICY;
    }
    if (is_durable && (!field_flag(c->seen.health, "durable") ||
                       wanted(c, "flush_ms") != present(c, "flush_ms"))) {
        explain(why,
                "`durable` or `flushIntervalMs` differs from the policy; set it back, or the owner "
                "sets `durable: yes` and `flush_interval: %" PRIu64
                "ms` with 'avocado policy edit'",
                wanted(c, "flush_ms"));
        return ERR_POLICY;
    }
    return OK;
}

enum err enclaves_before_rollout(struct controller *c, struct explain *why)
{
    if (present(c, "vacancies") > 0 &&
        field_number(c->seen.health, "members") > rollout_replicas(&c->seen, ROLLOUT_NODES)) {
        explain(why, "the policy begins with %" PRIu64 " nodes; set `nodes` to that number",
                present(c, "members"));
        return ERR_POLICY;
    }
    TRY(settings_check_workers(c, why));
    /* The pods would restart with more memory than they have requested. */
    if (wanted(c, "host_memory") < present(c, "host_memory") ||
        wanted(c, "enclave_memory") < present(c, "enclave_memory")) {
        explain(why,
                "the policy has more memory than the values; set `memory` to at least %" PRIu64
                "Mi and `enclaveMemory` to at least %" PRIu64 "Mi",
                present(c, "host_memory") >> 20, present(c, "enclave_memory") >> 20);
        return ERR_POLICY;
    }
    return compare_durability(c, why);
}

static enum err compare_limits(const struct controller *c, struct explain *why)
{
    if (wanted(c, "host_memory") != present(c, "host_memory") ||
        wanted(c, "enclave_memory") != present(c, "enclave_memory")) {
        explain(why,
                "the pods have room for more memory than the policy gives them; the owner sets "
                "`host_memory: %" PRIu64 "MiB` and `enclave_memory: %" PRIu64
                "MiB` with 'avocado policy edit'",
                wanted(c, "host_memory") >> 20, wanted(c, "enclave_memory") >> 20);
        return ERR_POLICY;
    }
    if (wanted(c, "value_max") < present(c, "value_max") ||
        wanted(c, "groups") < present(c, "groups")) {
        explain(why,
                "the cluster has outgrown the values; set `valueMax` to at least %" PRIu64
                "Ki and `groups` to at least %" PRIu64,
                present(c, "value_max") >> 10, present(c, "groups"));
        return ERR_POLICY;
    }
    if (wanted(c, "value_max") != present(c, "value_max") ||
        wanted(c, "groups") != present(c, "groups")) {
        explain(why,
                "`valueMax` or `groups` is more than the cluster has; the owner runs 'avocado grow "
                "--value-max=%" PRIu64 "K --groups=%" PRIu64 "%s'",
                wanted(c, "value_max") >> 10, wanted(c, "groups"),
                wanted(c, "groups") > 1 && field_flag(c->settings, "hash_tags") ? " --hash-tags"
                                                                                : "");
        return ERR_POLICY;
    }
    if (wanted(c, "shards") != present(c, "shards")) {
        explain(why,
                "`workers` is more than the cluster has; the owner runs 'avocado grow "
                "--workers=%" PRIu64 "%s'",
                wanted(c, "shards"), field_flag(c->settings, "hash_tags") ? " --hash-tags" : "");
        return ERR_POLICY;
    }
    return OK;
}

static enum err compare_eviction(const struct controller *c, struct explain *why)
{
    char canonical[EVICTION_TEXT_MAX];

    TRY(settings_read_eviction(c, canonical, why));
    if (!field_is(c->seen.health, "eviction", canonical)) {
        const bool evicts_all_keys = strchr(canonical, ' ') == nullptr &&
                                     strcmp(canonical, eviction_name(EVICTION_NONE)) != 0;

        explain(why,
                "the policy's eviction is \"%s\"; set `eviction` to that, or the owner runs "
                "'avocado eviction %s%s'",
                field_text(c->seen.health, "eviction"), canonical,
                evicts_all_keys ? " --all-keys" : "");
        return ERR_POLICY;
    }
    return OK;
}

/* The pods of the CAS get the memory and the credentials for backups only from the values. */
static enum err compare_backup(const struct controller *c, struct explain *why)
{
    const char *every = kube_text(c->settings, "backup.every");
    const uint64_t present_s = present(c, "backup_every_s");
    uint64_t wanted_ms = 0;

    if (every[0] != '\0' && !options_ms(every, &wanted_ms)) {
        explain(why, "`backup.every` is no time, such as 1h");
        return ERR_USAGE;
    }
    if (wanted_ms == present_s * 1000) {
        return OK;
    }
    if (present_s == 0) {
        explain(why,
                "the policy schedules no backups; the owner adds `backup` with `every: %s` by "
                "'avocado policy edit'",
                every);
    } else {
        explain(why,
                "the policy schedules a backup every %" PRIu64
                "s; set `backup.every` to that, or the owner changes `backup` with 'avocado policy "
                "edit'",
                present_s);
    }
    return ERR_POLICY;
}

enum err enclaves_after_rollout(struct controller *c, struct explain *why)
{
    TRY(settings_check_disks(c, why));
    TRY(compare_limits(c, why));
    TRY(compare_eviction(c, why));
    TRY(compare_backup(c, why));
    if (present(c, "gateway_port") != GATEWAYS_PORT) {
        explain(why, "the policy has no gateways at port %d; the owner runs 'avocado gateway on'",
                GATEWAYS_PORT);
        return ERR_POLICY;
    }
    return users_await_gateways(c, why);
}

/* ---- a CAS that does not serve ---- */

enum err enclaves_explain_silence(const struct controller *c, enum err err, struct explain *why)
{
    struct explain reason;

    if (!rollout_cas_runs(&c->seen)) {
        return OK;
    }
    if (err == ERR_NOT_FOUND) {
        explain(why,
                "waiting for the owner to run 'avocado owner bootstrap --via HOST:PORT', with an "
                "address of the Service %s-cas; after a reinstallation the CAS returns by itself",
                c->name);
        return ERR_UNAVAILABLE;
    }
    reason = *why;
    explain(why,
            "the CAS does not serve; if 'kubectl logs %s-cas-0' shows that it has no state, the "
            "owner runs 'avocado recover' (%s)",
            c->name, reason.text);
    return ERR_UNAVAILABLE;
}
