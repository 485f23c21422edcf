// SPDX-License-Identifier: Apache-2.0
#include "admin/policy_witness.h"

#include "admin/policy_edit.h"
#include "admin/token.h"
#include "admin/utf.h"
#include "admin/yaml_edit.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FILE_PATH_MAX = PATH_MAX + 32, RECORD_MODE = 0644 | REPLACE_CONCURRENT };

#define RECORD_VARIABLE "AVOCADO_POLICY_SEEN"

void policy_witness_folder(const char *key, const char *ca, char to[static PATH_MAX])
{
    const char *file = token_is_uri(key) ? ca : key;
    const char *slash = strrchr(file, '/');

    if (slash == NULL) {
        (void)snprintf(to, PATH_MAX, ".");
    } else {
        (void)snprintf(to, PATH_MAX, "%.*s", (int)(slash - file), file);
    }
}

/* One key may own several clusters, so the record has an entry for each. */
void policy_witness_cluster(const char *policy, char to[static POLICY_WITNESS_ID_SIZE])
{
    struct yaml_value v;

    to[0] = '\0';
    if (yaml_find(policy, &v, "configuration/cluster")) {
        const char *id = v.begin + strspn(v.begin, "\"'");

        (void)snprintf(to, POLICY_WITNESS_ID_SIZE, "%.*s",
                       (int)strspn(id, "0123456789abcdefABCDEF"), id);
    }
}

/* Returns NULL if the file cannot be read. People edit these files, in any encoding. */
static char *read_text(const char *folder, const char *name)
{
    char path[FILE_PATH_MAX];
    struct explain why;
    uint8_t *text = NULL;
    size_t n = 0;

    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    if (slurp_at(AT_FDCWD, path, CAS_POLICY_TEXT_MAX, &text, &n) != SLURP_OK ||
        utf_decode(&text, &n, &why) != OK) {
        free(text);
        return NULL;
    }
    return (char *)text;
}

/* Whether `avocado owner init` has made the folder. */
static bool is_owner_folder(const char *folder)
{
    char *text = read_text(folder, "machine.json");
    json_t *settings = text == NULL ? NULL : json_loads(text, 0, NULL);
    const bool is_owner = field_is(settings, "command", "guests");

    json_decref(settings);
    free(text);
    return is_owner;
}

/* An owner's folder from an earlier release has no record yet, but it has the last policy. */
static uint64_t number_of_own_policy(const char *folder, const char *cluster)
{
    char *policy = is_owner_folder(folder) ? read_text(folder, "policy.yaml") : NULL;
    char id[POLICY_WITNESS_ID_SIZE];
    uint64_t number = 0;

    if (policy != NULL) {
        policy_witness_cluster(policy, id);
        if (strcmp(id, cluster) == 0) {
            number = policy_edit_number(policy);
        }
    }
    free(policy);
    return number;
}

static const char *record_path(const char *folder, char to[static FILE_PATH_MAX])
{
    const char *chosen = getenv(RECORD_VARIABLE);

    if (chosen != nullptr && chosen[0] != '\0') {
        return chosen;
    }
    (void)snprintf(to, FILE_PATH_MAX, "%s/" POLICY_WITNESS_FILE, folder);
    return to;
}

static bool is_version(const json_t *value)
{
    return json_is_integer(value) && json_integer_value(value) >= 0;
}

/* A mistyped entry would read as a missing one. The id is empty if the policy does not show it. */
static bool is_entry(const char *key, const json_t *value)
{
    const size_t digits = hex_span(key, HEX_ANY);

    if (digits != 0 && digits != POLICY_WITNESS_ID_SIZE - 1) {
        return false;
    }
    if (key[digits] == '\0') {
        return is_version(value);
    }
    return strcmp(key + digits, "/access") == 0 && is_version(json_object_get(value, "policy")) &&
           is_version(json_object_get(value, "acl_ordered"));
}

/* Returns nullptr, and says why, if the text is not a valid record. */
static json_t *parse_record(const uint8_t *text, size_t n, struct explain *why)
{
    json_error_t error;
    json_t *record = json_loadb((const char *)text, n, JSON_REJECT_DUPLICATES, &error), *value;
    bool is_valid = json_is_object(record);
    const char *key;

    if (record == nullptr) {
        explain(why, "line %d: %s", error.line, error.text);
        return nullptr;
    }
    explain(why, "it is not a JSON object");
    json_object_foreach(record, key, value)
    {
        if (!is_entry(key, value)) {
            explain(why, "the entry '%.48s' is not a cluster's id with its version", key);
            is_valid = false;
        }
    }
    if (!is_valid) {
        json_decref(record);
        return nullptr;
    }
    return record;
}

/* Only a file that does not exist counts as an empty record; a dangling link does not. */
static enum err read_record(const char *path, json_t **ret, struct explain *why)
{
    struct explain flaw;
    uint8_t *text = nullptr;
    size_t n = 0;

    *ret = nullptr;
    if (faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) {
        explain(&flaw, "out of memory");
        *ret = json_object();
    } else if (slurp_at(AT_FDCWD, path, CAS_POLICY_TEXT_MAX, &text, &n) != SLURP_OK) {
        explain(&flaw, "%s", strerror(errno));
    } else if (utf_decode(&text, &n, &flaw) == OK) {
        *ret = parse_record(text, n, &flaw);
    }
    free(text);
    if (*ret == nullptr) {
        explain(why,
                "%s cannot be read (%s), so a rollback of the CAS would go unnoticed. Correct the "
                "file, or delete it to accept the present policy and access list",
                path, flaw.text);
        return ERR_USAGE;
    }
    return OK;
}

static enum err refuse_unwritable(const char *path, struct explain *why)
{
    explain(why,
            "%s cannot be written (%s), so a rollback of the CAS would go unnoticed. Make its "
            "folder writable, or name another file for this record in " RECORD_VARIABLE,
            path, strerror(errno));
    return ERR_USAGE;
}

static enum err write_record(const char *path, const json_t *record, struct explain *why)
{
    char *text = json_dumps(record, JSON_INDENT(2));
    enum err err = OK;

    if (text == nullptr || !replace_file(AT_FDCWD, path, RECORD_MODE, text, strlen(text))) {
        err = refuse_unwritable(path, why);
    }
    free(text);
    return err;
}

enum err policy_witness_check_writable(const char *folder, struct explain *why)
{
    char buffer[FILE_PATH_MAX];
    const char *path = record_path(folder, buffer);
    struct replacement trial;
    enum err err = OK;

    if (!replace_begin(&trial, AT_FDCWD, path, RECORD_MODE) || !write_fully(trial.fd, "{}", 2)) {
        err = refuse_unwritable(path, why);
    }
    replace_end(&trial);
    return err;
}

struct policy_versions policy_witness_read(const json_t *answer)
{
    return (struct policy_versions){.policy = field_unsigned(answer, "policy"),
                                    .ordered = field_unsigned(answer, "acl_ordered"),
                                    .has_ordered = json_object_get(answer, "acl_ordered") != NULL};
}

bool policy_witness_is_older(struct policy_versions shown, struct policy_versions known)
{
    if (shown.policy != known.policy) {
        return shown.policy < known.policy;
    }
    return shown.has_ordered && shown.ordered < known.ordered;
}

/* The record has "CLUSTER": POLICY, and "CLUSTER/access": {"policy", "acl_ordered"}. The latter
 * counts only for its own policy, because people and earlier releases change only the former. */
static enum err update(const char *folder, const char *cluster, struct policy_versions shown,
                       bool accepts_access_list, struct policy_versions *ret_known,
                       struct explain *why)
{
    char buffer[FILE_PATH_MAX], key[POLICY_WITNESS_ID_SIZE + 8];
    const char *path = record_path(folder, buffer);
    struct policy_versions known, access;
    enum err err = OK;
    uint64_t recorded;
    json_t *record;

    TRY(read_record(path, &record, why));
    (void)snprintf(key, sizeof(key), "%s/access", cluster);
    recorded = field_unsigned(record, cluster);
    access = policy_witness_read(json_object_get(record, key));
    known.policy = recorded != 0 ? recorded : number_of_own_policy(folder, cluster);
    known.ordered = access.policy == known.policy ? access.ordered : 0;
    known.has_ordered = true;
    if (policy_witness_is_older(known, shown) ||
        (accepts_access_list && shown.policy == known.policy)) {
        known.policy = shown.policy;
        known.ordered = shown.ordered;
    }
    if (known.policy != recorded || known.ordered != access.ordered) {
        field_set_unsigned(record, cluster, known.policy);
        (void)json_object_del(record, key);
        if (known.ordered != 0) {
            (void)json_object_set_new(record, key,
                                      json_pack("{s:I,s:I}", "policy", (json_int_t)known.policy,
                                                "acl_ordered", (json_int_t)known.ordered));
        }
        err = write_record(path, record, why);
    }
    json_decref(record);
    *ret_known = known;
    return err;
}

enum err policy_witness_update(const char *folder, const char *cluster,
                               struct policy_versions shown, struct policy_versions *ret_known,
                               struct explain *why)
{
    return update(folder, cluster, shown, false, ret_known, why);
}

enum err policy_witness_accept(const char *folder, const char *cluster,
                               struct policy_versions shown, struct explain *why)
{
    return update(folder, cluster, shown, true, &(struct policy_versions){0}, why);
}

enum err policy_witness_update_own(const char *folder, struct policy_versions shown,
                                   struct policy_versions *ret_known, struct explain *why)
{
    char *policy = read_text(folder, "policy.yaml"), cluster[POLICY_WITNESS_ID_SIZE];

    *ret_known = (struct policy_versions){0};
    if (policy == nullptr) {
        return OK;
    }
    policy_witness_cluster(policy, cluster);
    free(policy);
    return policy_witness_update(folder, cluster, shown, ret_known, why);
}

const char policy_witness_unusable_alarm[] = "ROLLBACKS NOT CHECKED";

const char *policy_witness_alarm(struct policy_versions shown, struct policy_versions known)
{
    return shown.policy < known.policy ? "POLICY ROLLED BACK" : "ACCESS LIST ROLLED BACK";
}

void policy_witness_explain(const char *folder, struct policy_versions shown,
                            struct policy_versions known, struct explain *why)
{
    char buffer[FILE_PATH_MAX];
    const char *path = record_path(folder, buffer);

    if (shown.policy < known.policy) {
        explain(why,
                "the CAS has policy %" PRIu64 ", but has had policy %" PRIu64
                " before. Its hosts may have brought back old disks, and with them releases and "
                "clients that you have shut out. Put your newest policy in force with 'avocado "
                "policy set FILE', and repeat your last revocations. To accept the older policy "
                "instead, lower the number in %s",
                shown.policy, known.policy, path);
        return;
    }
    explain(why,
            "the CAS has lost changes of clients, so revoked keys and passwords may work again. "
            "Its hosts may have brought back old disks. To go on, run 'avocado policy set FILE' "
            "with the number %" PRIu64 " in your policy, or delete the entry '.../access' in "
            "%s. Then check 'avocado client list', and repeat your last "
            "revocations",
            known.policy + 1, path);
}
