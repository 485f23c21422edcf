// SPDX-License-Identifier: Apache-2.0
/* Runs what replaces a VM: OpenTofu or Terraform, or the user's command. */
#include "cli/owner/cloud.h"

#include "cli/cloud/tofu.h"
#include "os/json_field.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

#define PLAN_FILE "avocado.tfplan"

enum err replace_tool_run_command(const char *command, const struct replace_target *vm,
                                  struct explain *why)
{
    char number[16];

    (void)snprintf(number, sizeof(number), "%u", vm->index + 1);
    if (setenv("AVOCADO_VM", number, 1) != 0 || setenv("AVOCADO_ADDRESS", vm->address, 1) != 0 ||
        setenv("AVOCADO_ZONE", vm->zone, 1) != 0 || setenv("AVOCADO_IMAGE", vm->image, 1) != 0 ||
        !tofu_spawn((const char *const[]){"sh", "-c", command, NULL}, STDERR_FILENO)) {
        explain(why, "the command of --replace-with has failed for VM %s", number);
        return ERR_UNAVAILABLE;
    }
    return OK;
}

/* ---- OpenTofu and Terraform ---- */

enum err replace_tool_find(struct replace_tool *t, struct explain *why)
{
    struct explain cause;

    if (tofu_find(t->dir, t->program, &cause) != OK) {
        explain(why,
                "%s; this command needs the tool and the folder (--tofu-dir) that created the VMs, "
                "or else --replace-with",
                cause.text);
        return ERR_USAGE;
    }
    return OK;
}

static enum err run_tofu(const struct replace_tool *t, const char *const words[static TOFU_WORDS],
                         struct explain *why)
{
    return tofu_run(t->program, t->dir, words, STDERR_FILENO, why);
}

static bool has_action(const json_t *resource, const char *action)
{
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(json_object_get(resource, "change"), "actions"), i, each)
    {
        if (json_is_string(each) && strcmp(json_string_value(each), action) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_data_disk(const json_t *resource)
{
    return field_is(resource, "type", "azurerm_managed_disk") ||
           field_is(resource, "type", "google_compute_disk");
}

/* In the modules, the resources of single VMs are named "vm" or "data", and have the VM's index. */
static bool is_of_other_vm(const json_t *resource, int64_t index)
{
    return (field_is(resource, "name", "vm") || field_is(resource, "name", "data")) &&
           field_number(resource, "index") != index;
}

/* Providers stop a VM for many updates of it or of its disk, and a plan does not say for which. So
 * only these attributes of a disk may change, of which we know that they stop nothing. */
static bool is_harmless(const json_t *resource, const char *attribute)
{
    static const char *const harmless[] = {"size",   "disk_size_gb",     "deletion_policy", "tags",
                                           "labels", "terraform_labels", "effective_labels"};

    for (size_t i = 0; is_data_disk(resource) && i < countof(harmless); i++) {
        if (strcmp(attribute, harmless[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the first attribute whose update could stop the resource's VM, or NULL. */
static const char *find_risky_update(const json_t *resource)
{
    const json_t *change = json_object_get(resource, "change"), *value;
    json_t *before = json_object_get(change, "before");
    const char *name;

    json_object_foreach(before, name, value)
    {
        if (!json_equal(value, json_object_get(json_object_get(change, "after"), name)) &&
            !is_harmless(resource, name)) {
            return name;
        }
    }
    return is_data_disk(resource) && before != NULL ? NULL : "an attribute";
}

/* Nobody reviews these plans, and the user may have changed anything in the configuration. */
static enum err check_plan(const json_t *plan, int64_t index, struct explain *why)
{
    const json_t *changes = json_object_get(plan, "resource_changes"), *resource;
    size_t i;

    json_array_foreach(changes, i, resource)
    {
        if (has_action(resource, "delete") &&
            (is_data_disk(resource) || is_of_other_vm(resource, index))) {
            explain(why,
                    "the plan was not applied, because it would destroy %s; 'tofu plan' shows "
                    "why",
                    field_text(resource, "address"));
            return ERR_POLICY;
        }
        if (has_action(resource, "update") && is_of_other_vm(resource, index) &&
            find_risky_update(resource) != NULL) {
            explain(why,
                    "the plan was not applied, because it would update %s of %s, which may stop "
                    "that VM; review 'tofu plan', and undo that change or apply it yourself",
                    find_risky_update(resource), field_text(resource, "address"));
            return ERR_POLICY;
        }
    }
    explain(why, "the plan was not applied, because 'show -json' lists none of its resources");
    return json_array_size(changes) > 0 ? OK : ERR_POLICY;
}

static enum err review_plan(const struct replace_tool *t, int64_t index, struct explain *why)
{
    json_t *plan = NULL;
    enum err err;

    TRY(tofu_run_json(t->program, t->dir,
                      (const char *const[TOFU_WORDS]){"show", "-json", PLAN_FILE}, &plan, why));
    err = check_plan(plan, index, why);
    json_decref(plan);
    return err;
}

enum err replace_tool_plan(const struct replace_tool *t, int64_t index, struct explain *why)
{
    static const char out[] = "-out=" PLAN_FILE;
    char replace[128];

    (void)snprintf(replace, sizeof(replace), "-replace=module.avocado.%s.vm[%d]",
                   strcmp(t->cloud, "azure") == 0 ? "azurerm_linux_virtual_machine"
                                                  : "google_compute_instance",
                   (int)index);
    TRY(run_tofu(
        t, (const char *const[TOFU_WORDS]){"plan", "-input=false", out, index < 0 ? NULL : replace},
        why));
    return review_plan(t, index, why);
}

enum err replace_tool_apply(const struct replace_tool *t, struct explain *why)
{
    return run_tofu(t, (const char *const[TOFU_WORDS]){"apply", "-input=false", PLAN_FILE}, why);
}

enum err replace_tool_init(const struct replace_tool *t, struct explain *why)
{
    return run_tofu(t, (const char *const[TOFU_WORDS]){"init", "-input=false"}, why);
}
