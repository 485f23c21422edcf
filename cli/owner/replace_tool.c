// SPDX-License-Identifier: Apache-2.0
/* Runs what replaces a VM: OpenTofu or Terraform, or the user's command. */
#include "cli/owner/cloud.h"

#include "os/json_field.h"
#include "os/spawn.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define PLAN_FILE "avocado.tfplan"

/* Standard error stays ours, so that warnings cannot end up in a plan's JSON. */
static bool redirect_output(const void *output)
{
    return dup2(*(const int *)output, STDOUT_FILENO) >= 0;
}

static bool succeeds(const char *const *argv, int output)
{
    int status = 0;
    pid_t child;

    (void)fflush(stdout);
    child = spawn(&(struct spawn){.argv = argv, .prepare = redirect_output, .arg = &output});
    while (child > 0 && waitpid(child, &status, 0) < 0) {
        if (errno != EINTR) {
            return false;
        }
    }
    return child > 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

RESULT replace_tool_run_command(const char *command, const struct replace_target *vm,
                                struct explain *why)
{
    char number[16];

    (void)snprintf(number, sizeof(number), "%u", vm->index + 1);
    if (setenv("AVOCADO_VM", number, 1) != 0 || setenv("AVOCADO_ADDRESS", vm->address, 1) != 0 ||
        setenv("AVOCADO_ZONE", vm->zone, 1) != 0 || setenv("AVOCADO_IMAGE", vm->image, 1) != 0 ||
        !succeeds((const char *const[]){"sh", "-c", command, NULL}, STDERR_FILENO)) {
        explain(why, "the command of --replace-with has failed for VM %s", number);
        return ERR_UNAVAILABLE;
    }
    return OK;
}

/* ---- OpenTofu and Terraform ---- */

/* The tools name different registries in the lock file, which tells who has used the folder. */
RESULT replace_tool_find(struct replace_tool *t, struct explain *why)
{
    char path[OWNER_PATH_MAX], *lock = NULL;
    const enum err err =
        owner_read_text(owner_home_path(t->dir, ".terraform.lock.hcl", path), &lock, why);
    const char *name = err == OK && strstr(lock, "opentofu") == NULL ? "terraform" : "tofu";

    free(lock);
    if (err != OK) {
        explain(why,
                "'tofu init' has not run in %s; name the folder that created the VMs with "
                "--tofu-dir, or give --replace-with",
                t->dir);
        return ERR_USAGE;
    }
    explain(why, "%s is not in PATH; install it, or give --replace-with", name);
    return cli_find_program(name, t->program) ? OK : ERR_USAGE;
}

/* `words` has four entries, of which the last ones may be NULL. */
static enum err run_tofu(const struct replace_tool *t, const char *const *words, int output,
                         struct explain *why)
{
    char folder[OWNER_PATH_MAX];
    const char *const argv[] = {t->program, folder, words[0], words[1], words[2], words[3], NULL};

    (void)snprintf(folder, sizeof(folder), "-chdir=%s", t->dir);
    explain(why, "'%s %s' has failed in %s; see its output", t->program, words[0], t->dir);
    return succeeds(argv, output) ? OK : ERR_UNAVAILABLE;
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

/* In the modules, the resources of single VMs are named "vm" or "data", and have the VM's index. */
static bool may_delete(const json_t *resource, int64_t index)
{
    if (field_is(resource, "type", "azurerm_managed_disk") ||
        field_is(resource, "type", "google_compute_disk")) {
        return false;
    }
    return (!field_is(resource, "name", "vm") && !field_is(resource, "name", "data")) ||
           field_number(resource, "index") == index;
}

/* Nobody reviews these plans, and the user may have changed anything in the configuration. */
static enum err check_plan(const json_t *plan, int64_t index, struct explain *why)
{
    const json_t *changes = json_object_get(plan, "resource_changes"), *resource;
    size_t i;

    json_array_foreach(changes, i, resource)
    {
        if (has_action(resource, "delete") && !may_delete(resource, index)) {
            explain(why,
                    "the plan was not applied, because it would destroy %s; 'tofu plan' shows "
                    "why",
                    field_text(resource, "address"));
            return ERR_POLICY;
        }
    }
    explain(why, "the plan was not applied, because 'show -json' lists none of its resources");
    return json_array_size(changes) > 0 ? OK : ERR_POLICY;
}

static enum err review_plan(const struct replace_tool *t, int64_t index, struct explain *why)
{
    const int output = memfd_create("plan", MFD_CLOEXEC);
    FILE *f = output < 0 ? NULL : fdopen(output, "r");
    enum err err;

    if (f == NULL) {
        explain(why, "cannot create a temporary file: %s", strerror(errno));
        return ERR_IO;
    }
    err = run_tofu(t, (const char *const[4]){"show", "-json", PLAN_FILE}, output, why);
    if (err == OK) {
        json_t *plan = fseek(f, 0, SEEK_SET) == 0 ? json_loadf(f, 0, NULL) : NULL;

        err = check_plan(plan, index, why);
        json_decref(plan);
    }
    (void)fclose(f);
    return err;
}

RESULT replace_tool_plan(const struct replace_tool *t, int64_t index, struct explain *why)
{
    static const char out[] = "-out=" PLAN_FILE;
    char replace[128];

    (void)snprintf(replace, sizeof(replace), "-replace=module.avocado.%s.vm[%d]",
                   strcmp(t->cloud, "azure") == 0 ? "azurerm_linux_virtual_machine"
                                                  : "google_compute_instance",
                   (int)index);
    TRY(run_tofu(t, (const char *const[4]){"plan", "-input=false", out, index < 0 ? NULL : replace},
                 STDERR_FILENO, why));
    return review_plan(t, index, why);
}

RESULT replace_tool_apply(const struct replace_tool *t, struct explain *why)
{
    return run_tofu(t, (const char *const[4]){"apply", "-input=false", PLAN_FILE}, STDERR_FILENO,
                    why);
}

RESULT replace_tool_init(const struct replace_tool *t, struct explain *why)
{
    return run_tofu(t, (const char *const[4]){"init", "-input=false"}, STDERR_FILENO, why);
}
