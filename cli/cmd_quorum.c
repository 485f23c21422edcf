// SPDX-License-Identifier: Apache-2.0
/* avocado quorum: the members of the CAS, and the keys that recover it. */
#include "admin/cluster_dir.h"
#include "admin/owner.h"
#include "admin/quorum.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "cli/status/source.h"
#include "cli/status/view.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdlib.h>

/* Takes `health` over. */
static int show(const struct cli *c, json_t *health)
{
    const json_t *members = json_object_get(health, "cas_members"), *m;
    size_t i;

    if (c->json) {
        (void)json_object_set_new(health, "status", json_string("OK"));
        cli_json_print(health);
        return CLI_OK;
    }
    cli_print("%s\n", json_array_size(members) == 0
                          ? "The CAS is alone; 'avocado join --cas' adds members."
                          : "ROLE       LIVE  ADDRESS");
    json_array_foreach(members, i, m)
    {
        cli_print("%-10s %-5s %s%s%s\n", field_text(m, "role"),
                  field_flag(m, "live") ? "yes" : "no", field_text(m, "address"),
                  field_text(m, "zone")[0] == '\0' ? "" : " in zone ", field_text(m, "zone"));
    }
    quorum_print(health);
    if (field_number(health, "recovery_keys") == 0) {
        cli_print("It has NO RECOVERY KEYS; name some with 'avocado quorum keys FILE'.\n");
    } else {
        cli_print("Its recovery takes %lld of %lld recovery keys.\n",
                  (long long)field_number(health, "recovery_keys_needed"),
                  (long long)field_number(health, "recovery_keys"));
    }
    json_decref(health);
    return CLI_OK;
}

static enum err ask(const struct cas_link *cas, char **words, int n, uint64_t need, json_t **ret,
                    struct explain *why)
{
    struct cas_link_ask a = {n == 0 ? "GET" : "POST", "/v1/health", NULL, CAS_LINK_TIMEOUT};
    char *pem = NULL;

    if (n == 2 && strcmp(words[0], "keys") == 0) {
        TRY(quorum_read_keys(words[1], need, &pem, why));
        a.path = "/v1/holders";
        a.body = json_pack("{s:s,s:i}", "keys", pem, "need", need == 0 ? 1 : (int)need);
        free(pem);
    } else if (n == 2 && need == 0 && strcmp(words[0], "remove") == 0) {
        a.path = "/v1/unseat";
        a.body = json_pack("{s:s}", "address", words[1]);
    } else if (n != 0 || need != 0) {
        explain(why, "say 'remove HOST:PORT', 'keys FILE [--need M]', or nothing");
        return ERR_USAGE;
    }
    return cas_link_call(cas, &a, ret, why);
}

int cmd_quorum(struct cli *c, int argc, char **argv)
{
    struct owner owner = {0};
    uint64_t need = 0;
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = {"need", "M", "with keys: how many of them a recovery needs",
                           OPTION_NUMBER, &need, 1, HOLDERS_MAX, NULL},
        {0},
    };
    struct cas_link cas = {0};
    json_t *answer = NULL;
    struct explain why;
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"quorum", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (rest == argc && need == 0 && owner_folder(&owner) != NULL &&
        (machine_is_folder(owner_folder(&owner)) ||
         cluster_dir_probe(owner_folder(&owner)) != CLUSTER_DIR_PRESENT)) {
        code = source_health(c, &owner, &answer);
        return code == CLI_OK ? show(c, answer) : code;
    }
    code = owner_open(c, &owner, &cas);
    if (code == CLI_OK) {
        enum err err = ask(&cas, argv + rest, argc - rest, need, &answer, &why);

        code = err == OK ? show(c, answer) : cli_fail_err(c, err, why.text);
    }
    cas_link_close(&cas);
    return code;
}
