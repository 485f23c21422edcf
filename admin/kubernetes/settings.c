// SPDX-License-Identifier: Apache-2.0
/* Carries the chart's values into the policy. Everything else in it stays as its owner wrote it. */
#include "admin/kubernetes/controller.h"
#include "admin/policy_edit.h"

#include <stdlib.h>

/* Tells a schedule that came from the values from one that the owner wrote. */
#define FROM_VALUES " # from the chart's values"

static uint64_t present(const struct controller *c, const char *name)
{
    return field_unsigned(c->seen.health, name);
}

/* With `workers: auto` the cluster has chosen its workers, and with them its default memory. */
static uint64_t wanted(const struct controller *c, const char *name)
{
    const uint64_t value = field_unsigned(c->settings, name);
    const bool has_grown_default = strcmp(name, "enclave_memory") == 0 &&
                                   value == ENCLAVE_MEMORY_DEFAULT && present(c, name) % value == 0;

    if (field_flag(c->settings, "auto_workers") &&
        (strcmp(name, "shards") == 0 || has_grown_default)) {
        return present(c, name);
    }
    return value;
}

/* Frees `text`, and returns a copy that lasts for this pass. NULL becomes "". */
static const char *hold(struct controller *c, char *text)
{
    const char *copy = json_string_value(kube_hold(c->kube, json_string(text)));

    free(text);
    return copy == NULL ? "" : copy;
}

static enum err read_policy(struct controller *c, const char **ret, struct explain *why)
{
    json_t *policy;

    TRY(controller_call(c, "/v1/policy", NULL, &policy, why));
    *ret = field_text(policy, "text");
    return OK;
}

/* Never returns OK, so that the next pass sees the result. `what` is also the flag that tells the
 * CAS to apply "limits" or "eviction" where their text has not changed. */
static enum err write_policy(struct controller *c, const char *text, const char *what,
                             struct explain *why)
{
    struct explain reason = {"its `configuration` is not written as a block"};
    const enum err err =
        text[0] == '\0' ? ERR_POLICY
                        : controller_call(c, "/v1/policy",
                                          json_pack("{s:s,s:b}", "policy",
                                                    hold(c, policy_edit_next(text)), what, true),
                                          NULL, &reason);

    if (err != OK) {
        explain(why, "cannot change the policy (%s): %s", what, reason.text);
        return err;
    }
    explain(why, "changing the policy (%s)", what);
    return ERR_UNAVAILABLE;
}

/* ---- programs ---- */

static enum err upgrade_result(struct controller *c, bool has_succeeded, struct explain *why)
{
    json_decref(c->upgrade.admitted);
    c->upgrade.admitted = NULL;
    if (has_succeeded) {
        return OK;
    }
    explain(why, "%s", c->upgrade.roll.trouble.text);
    return c->upgrade.roll.trouble.code == CLI_UNAVAILABLE ? ERR_UNAVAILABLE : ERR_POLICY;
}

/* Code for TEEs is approved by the owner alone, whatever the values say. */
static bool approves_programs(const struct controller *c)
{
    return field_is(c->settings, "approval", "automatic") &&
           !field_flag(c->seen.health, "protected") &&
           !field_flag(json_object_get(c->seen.health, "protected_parts"), "replicas") &&
           json_array_size(kube_field(c->seen.health, "software_admitted.replica")) > 0;
}

enum err settings_check_level(struct controller *c, struct explain *why)
{
    struct upgrade *u = &c->upgrade;

    u->level = (uint32_t)present(c, "level");
    if (u->level < LEVEL_FLOOR) {
        explain(why, LEVEL_FLOOR_REFUSAL);
        return ERR_POLICY;
    }
    if (!levels_include(u->roll.target.levels, u->level)) {
        explain(why, "release %s does not know format level %u of this cluster; set the image back",
                u->roll.target.version, u->level);
        return ERR_POLICY;
    }
    return OK;
}

enum err settings_admit_programs(struct controller *c, struct explain *why)
{
    struct upgrade *u = &c->upgrade;

    TRY(settings_check_level(c, why));
    if (u->level < LEVEL_NEWEST && !field_flag(c->seen.health, "level_held") &&
        rollout_next_outdated(&c->seen) != NULL) {
        TRY(upgrade_result(c, upgrade_hold_level(u), why));
    }
    return upgrade_result(
        c, !approves_programs(c) || (upgrade_list_programs(u) && upgrade_admit(u)), why);
}

static enum err dismiss_former_programs(struct controller *c, struct explain *why)
{
    struct upgrade *u = &c->upgrade;
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(c->seen.health, "nodes"), i, member)
    {
        if (!field_is(member, "program", u->roll.target.measured.avocadod)) {
            explain(why,
                    "node %lld runs another program than the controller; if the image's tag was "
                    "moved, give each build a tag of its own",
                    (long long)field_number(member, "node"));
            return field_is(member, "program", "") ? ERR_UNAVAILABLE : ERR_POLICY;
        }
    }
    return upgrade_result(c, upgrade_list_programs(u) && upgrade_dismiss(u), why);
}

static enum err finish_upgrade(struct controller *c, struct explain *why)
{
    TRY(approves_programs(c) ? dismiss_former_programs(c, why) : OK);
    if (field_flag(c->settings, "hold_level")) {
        return OK;
    }
    if (field_flag(c->seen.health, "level_held")) {
        TRY(upgrade_result(c, upgrade_set_hold(&c->upgrade, false), why));
    }
    explain(why, "waiting for the format level to rise");
    return present(c, "level") < LEVEL_NEWEST ? ERR_UNAVAILABLE : OK;
}

/* ---- limits and durability ---- */

static enum err set_limits(struct controller *c, uint64_t value_max, struct explain *why)
{
    const char *text;

    TRY(read_policy(c, &text, why));
    text = hold(c, policy_edit_size(text, "host_memory", wanted(c, "host_memory")));
    text = hold(c, policy_edit_size(text, "enclave_memory", wanted(c, "enclave_memory")));
    return write_policy(c, hold(c, policy_edit_size(text, "value_max", value_max)), "limits", why);
}

static enum err set_memory(struct controller *c, struct explain *why)
{
    const enum err err = set_limits(c, present(c, "value_max"), why);
    const struct explain reason = *why;

    if (err == ERR_POLICY && (wanted(c, "host_memory") < present(c, "host_memory") ||
                              wanted(c, "enclave_memory") < present(c, "enclave_memory"))) {
        explain(why, "set `memory` back to %lluMi and `enclaveMemory` to %lluMi; %s",
                (unsigned long long)present(c, "host_memory") >> 20,
                (unsigned long long)present(c, "enclave_memory") >> 20, reason.text);
        return ERR_POLICY;
    }
    return err == ERR_POLICY ? ERR_BUSY : err;
}

static enum err set_durability(struct controller *c, struct explain *why)
{
    const bool is_durable = field_flag(c->settings, "durable");
    const char *text;
    char interval[32];

    if (is_durable == field_flag(c->seen.health, "durable") &&
        (!is_durable || wanted(c, "flush_ms") == present(c, "flush_ms"))) {
        return OK;
    }
    TRY(read_policy(c, &text, why));
    (void)snprintf(interval, sizeof(interval), "%llums", (unsigned long long)wanted(c, "flush_ms"));
    text = hold(c, policy_edit_top(text, "durable", is_durable ? "yes" : NULL));
    text = hold(c, policy_edit_top(text, "flush_interval", is_durable ? interval : NULL));
    return write_policy(c, text, "durability", why);
}

enum err settings_check_workers(const struct controller *c, struct explain *why)
{
    if (field_flag(c->settings, "hash_tags") && !field_flag(c->seen.health, "hash_tags") &&
        present(c, "groups") > 1) {
        explain(why, "the keys are already divided without hash tags; set `hashTags` back to "
                     "false, or restore a backup into a new installation");
        return ERR_POLICY;
    }
    if (wanted(c, "shards") < present(c, "shards")) {
        explain(why, "the number of workers cannot be lowered; set `workers` back to %llu",
                (unsigned long long)present(c, "shards"));
        return ERR_POLICY;
    }
    return OK;
}

enum err settings_before_rollout(struct controller *c, struct explain *why)
{
    TRY(settings_check_workers(c, why));
    TRY(set_durability(c, why));
    return present(c, "vacancies") == 0 &&
                   (wanted(c, "host_memory") != present(c, "host_memory") ||
                    wanted(c, "enclave_memory") != present(c, "enclave_memory"))
               ? set_memory(c, why)
               : OK;
}

enum err settings_check_disks(const struct controller *c, struct explain *why)
{
    if (field_flag(c->seen.health, "disks_outdated")) {
        explain(why,
                "a node started before the change of durability; run 'kubectl rollout restart "
                "statefulset/%s'",
                c->name);
        return ERR_POLICY;
    }
    return OK;
}

enum err settings_after_rollout(struct controller *c, struct explain *why)
{
    TRY(finish_upgrade(c, why));
    TRY(settings_check_disks(c, why));
    if (wanted(c, "value_max") != present(c, "value_max")) {
        return set_limits(c, wanted(c, "value_max"), why);
    }
    if (wanted(c, "groups") < present(c, "groups")) {
        explain(why, "groups cannot be merged; set `groups` back to %llu",
                (unsigned long long)present(c, "groups"));
        return ERR_POLICY;
    }
    if (wanted(c, "groups") > present(c, "groups")) {
        TRY(controller_call(c, "/v1/member",
                            json_pack("{s:s,s:I,s:b}", "do", "split", "groups",
                                      (json_int_t)wanted(c, "groups"), "hash_tags",
                                      field_flag(c->settings, "hash_tags")),
                            NULL, why));
        explain(why, "splitting the groups");
        return ERR_UNAVAILABLE;
    }
    if (wanted(c, "shards") > present(c, "shards")) { /* The pods are outdated afterwards. */
        TRY(controller_call(c, "/v1/member",
                            json_pack("{s:s,s:I,s:b}", "do", "workers", "workers",
                                      (json_int_t)wanted(c, "shards"), "hash_tags",
                                      field_flag(c->settings, "hash_tags")),
                            NULL, why));
        explain(why, "dividing the keys among more workers");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

/* ---- what needs no restart ---- */

enum err settings_read_eviction(const struct controller *c, char ret[static EVICTION_TEXT_MAX],
                                struct explain *why)
{
    struct eviction eviction = {0};
    const char *permitted = eviction_parse(field_text(c->settings, "eviction"), &eviction);

    if (permitted != NULL) {
        explain(why, "`eviction` is not valid: %s", permitted);
        return ERR_USAGE;
    }
    (void)eviction_format(&eviction, ret);
    return OK;
}

enum err settings_eviction(struct controller *c, struct explain *why)
{
    char canonical[EVICTION_TEXT_MAX], quoted[EVICTION_TEXT_MAX + 2];
    const char *text;

    TRY(settings_read_eviction(c, canonical, why));
    if (field_is(c->seen.health, "eviction", canonical)) {
        return OK;
    }
    TRY(read_policy(c, &text, why));
    (void)snprintf(quoted, sizeof(quoted), "\"%s\"", canonical);
    return write_policy(c, hold(c, policy_edit_setting(text, "eviction", quoted)), "eviction", why);
}

enum err settings_backup(struct controller *c, struct explain *why)
{
    const json_t *backup = json_object_get(c->settings, "backup");
    const char *text, *next, *value = NULL;

    /* The first backup starts at once, and needs pods that have the credentials. */
    TRY(rollout_check_pods(&c->seen, why));
    if (rollout_next_outdated(&c->seen) != NULL) {
        return OK;
    }
    TRY(read_policy(c, &text, why));
    if (backup != NULL) {
        value = json_string_value(kube_hold(
            c->kube, json_sprintf("%s" FROM_VALUES, hold(c, json_dumps(backup, JSON_SORT_KEYS)))));
    } else if (strstr(text, FROM_VALUES) == NULL) {
        return OK;
    }
    next = hold(c, policy_edit_top(text, "backup", value));
    return strcmp(text, next) == 0 ? OK : write_policy(c, next, "backup", why);
}
