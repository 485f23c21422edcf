// SPDX-License-Identifier: Apache-2.0
/* Tells the user, and the CAS, which backup was chosen and what was passed over. */
#include "admin/backup/backup_choice.h"
#include "admin/backup/backup_list.h"
#include "admin/owner_files.h"
#include "os/json_field.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <unistd.h>

enum { PASSED_SHOWN = 10, ANSWER_MS = 2000 };

void backup_choice_describe(const struct cli *c, const struct backup_choice *b, bool is_proven,
                            json_t *object)
{
    const json_t *passed = json_object_get(b->report, "passed_over");

    backup_chain_describe(c, &b->chain, is_proven, object);
    if (c->json) {
        (void)json_object_update(object, b->report);
        return;
    }
    if (b->report != NULL) {
        cli_print("the backup is %s\n", field_text(b->report, "backup"));
    }
    if (!field_is(b->report, "hidden_version", "")) {
        cli_print("IT HAS BEEN DELETED OR OVERWRITTEN; the bucket has kept it as version %s\n",
                  field_text(b->report, "hidden_version"));
    }
    for (size_t i = 0; i < json_array_size(passed) && i < PASSED_SHOWN; i++) {
        cli_print("passed over %s: %s\n", field_text(json_array_get(passed, i), "backup"),
                  field_text(json_array_get(passed, i), "reason"));
    }
    if (json_array_size(passed) > PASSED_SHOWN) {
        cli_print("passed over %zu more, which --json lists\n",
                  json_array_size(passed) - PASSED_SHOWN);
    }
    if (!field_is(b->report, "before_shrink", "")) {
        cli_print("IT IS LESS THAN HALF AS LARGE AS %s; "
                  "if keys were deleted by mistake, restore that one\n",
                  field_text(b->report, "before_shrink"));
    }
    if (!field_is(b->report, "earlier_series", "")) {
        cli_print("the last one from before a loss, or of another cluster, is %s\n",
                  field_text(b->report, "earlier_series"));
    }
}

const json_t *backup_choice_find_refused(const struct backup_choice *b)
{
    const char *chosen = field_text(b->report, "backup");
    const json_t *item;
    size_t i;

    json_array_foreach(json_object_get(b->report, "passed_over"), i, item)
    {
        const char *name = field_text(item, "backup");

        if (field_is(item, "status", avo_status_name(AVO_REFUSED)) &&
            backup_names_share_cluster(name, chosen) &&
            backup_time_in_name(name) > backup_time_in_name(chosen)) {
            return item;
        }
    }
    return nullptr;
}

enum avo_status backup_choice_judge(const struct backup_choice *b)
{
    const char *chosen = field_text(b->report, "backup");
    const json_t *item;
    size_t i;

    json_array_foreach(json_object_get(b->report, "passed_over"), i, item)
    {
        if (strncmp(field_text(item, "backup"), chosen, strlen("avocado-12345678-")) == 0) {
            cli_error("this cluster's newer backup %s cannot be used (%s); check --key, --ca and "
                      "the storage, and take a new one",
                      field_text(item, "backup"), field_text(item, "reason"));
            return field_is(item, "status", avo_status_name(AVO_REFUSED)) ? AVO_REFUSED
                                                                          : AVO_INTEGRITY;
        }
    }
    if (!field_is(b->report, "hidden_version", "")) {
        cli_error("the bucket has this backup only as a former version; take a new one");
        return AVO_NOT_FOUND;
    }
    return AVO_OK;
}

void backup_choice_retain(const struct cli *c, const struct backup_choice *b, json_t *object)
{
    const char *name = basename(b->chain.link[0].path);
    char pattern[BACKUP_NAME_MAX], key[PATH_MAX], dir[PATH_MAX];
    struct cas_link cas = {0};
    struct owner_files found;
    json_t *answer = NULL;
    struct explain why;

    (void)backup_beside_profile(c, "owner.key", key);
    if (fnmatch(backup_name("*", 0, pattern), name, 0) != 0 ||
        !(owner_find_files(c, &(struct owner){0}, &found) ||
          owner_files_in(backup_beside_profile(c, ".", dir), &found)) ||
        !backup_is_signed_under(&b->chain.link[0].reader, found.ca)) {
        return;
    }
    if (cas_link_open_files(AT_FDCWD, &(struct cas_link_files){found.address, found.ca, key}, &cas,
                            &why) == OK) {
        /* With "found", the CAS does not count this as an attempt. */
        const struct cas_link_ask ask = {
            "POST", "/v1/backup", json_pack("{s:i,s:s}", "found", 0, "verified", name), ANSWER_MS};

        if (cas_link_call(&cas, &ask, &answer, &why) == OK && field_is(answer, "verified", name)) {
            if (c->json) {
                (void)json_object_set_new(object, "retained", json_true());
            } else {
                cli_print("the schedule keeps this backup until a newer one is verified\n");
            }
        }
    } else if (access(key, R_OK) == 0) {
        cli_error("warning: the schedule was not told to keep this backup: %s", why.text);
    }
    json_decref(answer);
    cas_link_close(&cas);
}
