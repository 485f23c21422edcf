// SPDX-License-Identifier: Apache-2.0
/* avocado journal: the journals that a return from disks did without, and reports of lost
 * writes. */
#include "admin/durable.h"
#include "admin/owner.h"
#include "cli/commands.h"
#include "cli/journal_read.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <unistd.h>

static enum err order(const struct cas_link *cas, const char *what, uint64_t id, json_t **ret,
                      struct explain *why)
{
    const struct cas_link_ask a = {"POST", "/v1/journal",
                                   json_pack("{s:s,s:I}", "do", what, "id", (json_int_t)id),
                                   CAS_LINK_TIMEOUT};

    return cas_link_call(cas, &a, ret, why);
}

static enum err list(const struct cli *c, const struct cas_link *cas, struct explain *why)
{
    json_t *health = NULL, *journals;
    const json_t *j;
    size_t i;

    TRY(cas_link_call(cas, &(struct cas_link_ask){"GET", "/v1/health", NULL, CAS_LINK_TIMEOUT},
                      &health, why));
    journals = json_object_get(health, "journals");
    if (c->json) {
        cli_json_print(json_pack(
            "{s:s,s:o,s:I,s:I,s:I}", "status", "OK", "journals",
            journals == NULL ? json_array() : json_incref(journals), "old_disk_node",
            (json_int_t)field_number(health, "old_disk_node"), "old_disk_generation",
            (json_int_t)field_number(health, "old_disk_generation"), "unflushed_generation",
            (json_int_t)field_number(health, "unflushed_generation")));
    } else {
        durable_print_losses(health);
        cli_print("%s\n", json_array_size(journals) == 0
                              ? "No journal is kept."
                              : "ID      NODE  FOLDER, ON THAT NODE'S MACHINE");
    }
    for (i = 0; !c->json && (j = json_array_get(journals, i)) != NULL; i++) {
        long long id = field_number(j, "id"), node = field_number(j, "node");

        cli_print("%-7lld %-5lld disk/node-%lld", id, node, node);
        if (field_flag(j, "aside")) {
            cli_print("/kept-%lld\n", id);
        } else {
            cli_print(", until the node starts and moves it to kept-%lld there\n", id);
        }
    }
    json_decref(health);
    return OK;
}

/* GROW-21: a disk has a journal for each thread of its process. If the cluster has got more
 * workers, that can be any number of shards that it has had. */
static uint32_t count_journals(const char *folder, uint32_t first, uint32_t shards)
{
    uint32_t n = first == 0 ? shards : first;

    for (uint32_t i = n * JOURNAL_FILES; i < shards * JOURNAL_FILES; i++) {
        char path[PATH_MAX + 32];

        (void)snprintf(path, sizeof(path), "%s/shard-%u.%c", folder, i / JOURNAL_FILES,
                       'a' + (int)(i % JOURNAL_FILES));
        n = access(path, F_OK) == 0 ? i / JOURNAL_FILES + 1 : n;
    }
    while (n != 0 && shards % n != 0) {
        n++;
    }
    return n;
}

static enum err export_journal(const struct cas_link *cas, uint64_t id, const char *folder,
                               struct explain *why)
{
    struct journal_source from = {.folder = folder};
    struct journal_counts counts = {0};
    json_t *answer = NULL;
    const char *key;
    enum err err = ERR_MALFORMED;

    TRY(order(cas, "key", id, &answer, why));
    from.shards = count_journals(folder, (uint32_t)field_unsigned(answer, "first_shards"),
                                 (uint32_t)field_unsigned(answer, "shards"));
    from.value_max = (uint32_t)field_unsigned(answer, "value_max");
    key = field_text(answer, "cluster"); /* A CAS that does not name it knows no splits. */
    (void)hex_decode(key, strlen(key), HEX_LOWER, from.cluster_id, sizeof(from.cluster_id));
    key = field_text(answer, "former_key");
    from.keys.has_former =
        hex_decode(key, strlen(key), HEX_LOWER, &from.keys.former, sizeof(from.keys.former));
    key = field_text(answer, "key");
    explain(why, "the CAS has sent no key for journal %" PRIu64, id);
    if (hex_decode(key, strlen(key), HEX_LOWER, &from.keys.present, sizeof(from.keys.present))) {
        err = journal_export(&from, stdout, &counts, why);
    }
    wipe(&from.keys, sizeof(from.keys));
    json_decref(answer);
    TRY(err);
    if (fflush(stdout) != 0 || ferror(stdout) != 0) {
        explain(why, "cannot write the export: %s", strerror(errno));
        return ERR_IO;
    }
    if (counts.in_transaction != 0) {
        (void)fprintf(stderr,
                      "avocado: %" PRIu64
                      " keys were held by a transaction, and are given as they were before it\n",
                      counts.in_transaction);
    }
    if (counts.damaged_shards == 0 && counts.incomplete != 0) {
        explain(why, "%" PRIu64 " objects were left out, and all other keys were exported",
                counts.incomplete);
        return ERR_INTEGRITY;
    }
    explain(why,
            "%u of the journal's %u shards are damaged or missing; the %" PRIu64
            " keys that could be read were exported",
            counts.damaged_shards, from.shards, counts.keys);
    return counts.damaged_shards == 0 ? OK : ERR_INTEGRITY;
}

/* With id 0: the reports of losses. */
static enum err forget(const struct cli *c, const struct cas_link *cas, uint64_t id,
                       struct explain *why)
{
    json_t *answer = NULL;
    long long node;

    TRY(order(cas, id == 0 ? "dismiss" : "discard", id, &answer, why));
    node = field_number(answer, "node");
    json_decref(answer);
    if (c->json) {
        cli_json_print(json_pack("{s:s}", "status", "OK"));
    } else if (id == 0) {
        cli_print("The reports of lost writes are dismissed; the audit log keeps them.\n");
    } else {
        cli_print("The key of journal %" PRIu64
                  " is destroyed. To free its space, remove disk/node-%lld/kept-%" PRIu64
                  " on that node's machine.\n",
                  id, node, id);
    }
    return OK;
}

static bool is_verb(char **words, int n, const char *verb, int wanted)
{
    return n == wanted && strcmp(words[0], verb) == 0;
}

int cmd_journal(struct cli *c, int argc, char **argv)
{
    struct option_spec specs[OWNER_OPTIONS + 1] = {{0}};
    struct owner owner = {0};
    struct cas_link cas = {0};
    struct explain why;
    uint64_t id = 0;
    const char *end;
    char **words;
    int rest, code, n;
    bool lists, exports;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"journal", specs, 0, 3}, argc, argv, &rest, &code)) {
        return code;
    }
    words = argv + rest;
    n = argc - rest;
    lists = n == 0 || is_verb(words, n, "list", 1);
    exports = is_verb(words, n, "export", 3);
    if (!lists && !exports && !is_verb(words, n, "discard", 2) &&
        !is_verb(words, n, "dismiss", 1)) {
        return cli_fail_err(c, ERR_USAGE,
                            "say 'list', 'export ID FOLDER', 'discard ID' or 'dismiss'");
    }
    if (n > 1 &&
        ((end = decimal_prefix(words[1], UINT32_MAX, &id)) == NULL || *end != '\0' || id == 0)) {
        return cli_fail_err(c, ERR_USAGE,
                            "the ID is not a number that 'avocado journal list' shows");
    }
    code = owner_open(c, &owner, &cas);
    if (code == CLI_OK) {
        enum err err = lists     ? list(c, &cas, &why)
                       : exports ? export_journal(&cas, id, words[2], &why)
                                 : forget(c, &cas, id, &why);

        code = err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
    }
    cas_link_close(&cas);
    return code;
}
