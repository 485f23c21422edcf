// SPDX-License-Identifier: Apache-2.0
#include "admin/policy_witness.h"

#include "admin/policy_edit.h"
#include "admin/token.h"
#include "admin/utf.h"
#include "admin/yaml_edit.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { ID_SIZE = 2 * CLUSTER_ID_LEN + 1, FILE_PATH_MAX = PATH_MAX + 32 };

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
static void read_cluster_id(const char *policy, char to[static ID_SIZE])
{
    struct yaml_value v;

    to[0] = '\0';
    if (yaml_find(policy, &v, "configuration/cluster")) {
        const char *id = v.begin + strspn(v.begin, "\"'");

        (void)snprintf(to, ID_SIZE, "%.*s", (int)strspn(id, "0123456789abcdefABCDEF"), id);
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
    char id[ID_SIZE];
    uint64_t number = 0;

    if (policy != NULL) {
        read_cluster_id(policy, id);
        if (strcmp(id, cluster) == 0) {
            number = policy_edit_number(policy);
        }
    }
    free(policy);
    return number;
}

static void write_record(const char *folder, const json_t *record)
{
    char path[FILE_PATH_MAX], *text = json_dumps(record, JSON_INDENT(2));

    (void)snprintf(path, sizeof(path), "%s/" POLICY_WITNESS_FILE, folder);
    if (text != NULL) {
        (void)replace_file(AT_FDCWD, path, 0644 | REPLACE_CONCURRENT, text, strlen(text));
    }
    free(text);
}

uint64_t policy_witness_update(const char *folder, const char *policy, uint64_t in_force)
{
    char *text = read_text(folder, POLICY_WITNESS_FILE), cluster[ID_SIZE];
    json_t *record = text == NULL ? NULL : json_loads(text, 0, NULL);
    uint64_t recorded, known;

    free(text);
    if (!json_is_object(record)) {
        json_decref(record);
        record = json_object();
    }
    read_cluster_id(policy, cluster);
    recorded = field_unsigned(record, cluster);
    known = recorded != 0 ? recorded : number_of_own_policy(folder, cluster);
    if (in_force > known) {
        known = in_force;
    }
    if (known != recorded) {
        field_set_unsigned(record, cluster, known);
        write_record(folder, record);
    }
    json_decref(record);
    return known;
}

uint64_t policy_witness_update_own(const char *folder, uint64_t in_force)
{
    char *policy = read_text(folder, "policy.yaml");
    const uint64_t known = policy == NULL ? 0 : policy_witness_update(folder, policy, in_force);

    free(policy);
    return known;
}

void policy_witness_explain(const char *folder, const char *prefix, uint64_t in_force,
                            uint64_t known, struct explain *why)
{
    explain(why,
            "%sthe CAS has policy %" PRIu64 ", but has had policy %" PRIu64
            " before. Its hosts may have brought back old disks, and with them releases and "
            "clients that you have shut out. Put your newest policy in force with 'avocado policy "
            "set FILE', and repeat your last revocations. To accept the older policy instead, "
            "lower the number in %s/" POLICY_WITNESS_FILE,
            prefix, in_force, known, folder);
}
