// SPDX-License-Identifier: Apache-2.0
/*
 * The bundle of a machine that `avocado owner upgrade` moves from release to release.
 *
 * Its unit or boot script keeps naming the first bundle, which the policy no longer accepts. So
 * machine.json lists the bundles that upgrades have replaced, and each stands for the present one.
 */
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/bundle.h"
#include "admin/supervisor/enclave.h"
#include "os/json_field.h"

#include <stdlib.h>
#include <unistd.h>

enum err machine_find_bundle(const struct machine *m, const char *id, char ret[static PATH_MAX],
                             struct explain *why)
{
    const char *present = machine_text(m, "bundle");
    json_t *health = NULL;
    uint32_t level;

    if (present == NULL || !machine_is_listed(m)) {
        explain(why, "it was not started with 'avocado host --bundle'; restart it that way");
        return ERR_POLICY;
    }
    TRY(bundle_find(present, field_is(m->settings, "evidence", "sgx"), id, ret, why));
    TRY(machine_health(m, &health, why));
    level = (uint32_t)field_number(health, "level");
    json_decref(health);
    return bundle_check(m->fd, ret, level, why);
}

enum err machine_switch_bundle(struct machine *m, const char *next, struct explain *why)
{
    json_t *former = m->settings;
    json_t *change = json_pack("{s:s,s:{s:b}}", "bundle", next, MACHINE_REPLACED_BUNDLES,
                               machine_text(m, "bundle"), true);
    enum err err = ERR_IO;

    m->settings = json_deep_copy(former);
    if (json_object_update_recursive(m->settings, change) != 0) {
        explain(why, "the path of the new bundle is not UTF-8 text; rename it");
    } else {
        err = machine_save(m, why);
    }
    json_decref(change);
    /* This supervisor is about to be replaced, and until then it borrows texts from `former`. */
    json_decref(m->settings);
    m->settings = former;
    TRY(err);
    return enclave_link_bundle(m->fd, next, why);
}

/* A bundle that was deleted has no real path any more, so its name has to do. */
static bool is_same_bundle(const char *given, const char *stored)
{
    char path[PATH_MAX];
    ssize_t target_n;

    if (realpath(given, path) != NULL) {
        return strcmp(path, stored) == 0;
    }
    target_n = readlink(given, path, sizeof(path) - 1);
    if (target_n > 0) {
        path[target_n] = '\0';
    } else {
        (void)snprintf(path, sizeof(path), "%s", given);
    }
    for (size_t n = strlen(path); n > 0 && path[n - 1] == '/'; n--) {
        path[n - 1] = '\0';
    }
    return strcmp(basename(path), basename(stored)) == 0;
}

enum err machine_bundle_wishes(const char *dir, const struct machine_enclave *given, json_t *wishes,
                               struct explain *why)
{
    struct machine_enclave chosen = *given;
    char file[PATH_MAX + 16];
    json_t *stored, *replaced, *unused;
    const char *present, *former;
    enum err err;

    (void)snprintf(file, sizeof(file), "%s/machine.json", dir);
    stored = json_load_file(file, 0, NULL);
    replaced = json_object_get(stored, MACHINE_REPLACED_BUNDLES);
    present = field_text(stored, "bundle");
    if (given->bundle != NULL && replaced != NULL) {
        json_object_foreach(replaced, former, unused)
        {
            if (is_same_bundle(given->bundle, former) && access(present, F_OK) == 0) {
                chosen.bundle = present;
            }
        }
        if (!is_same_bundle(chosen.bundle, present)) { /* The administrator has chosen another. */
            (void)json_object_clear(replaced);
        }
        (void)json_object_set(wishes, MACHINE_REPLACED_BUNDLES, replaced);
    }
    err = machine_enclave_wishes(&chosen, wishes, why);
    json_decref(stored);
    return err;
}
