// SPDX-License-Identifier: Apache-2.0
/* avocado invite: who may join or log in, how often and how long. */
#include "admin/invite.h"
#include "admin/owner.h"
#include "cli/commands.h"
#include "os/json_field.h"
#include "trusted/control/identity.h"

#include <stdio.h>

struct wishes {
    const char *whom, *client;
    uint64_t uses, valid_ms;
};

static json_t *order_of(const struct wishes *w)
{
    const bool clients = w->client != nullptr;
    const bool machines = !clients && strcmp(w->whom, "machines") == 0;

    return json_pack("{s:b,s:b,s:b,s:s*,s:I,s:I}", "cas", !machines && !clients, "machines",
                     machines, "clients", clients, "client", w->client, "uses",
                     (json_int_t)(w->uses == 0 ? 1 : w->uses), "valid_s",
                     (json_int_t)(w->valid_ms == 0 ? INVITE_VALID_S : w->valid_ms / 1000));
}

static void print_list(const json_t *answer)
{
    const json_t *v;
    size_t i;

    (void)printf("%-9s %-21s %9s  %s\n", "ID", "UNTIL", "USES LEFT", "FOR");
    json_array_foreach(json_object_get(answer, "invites"), i, v)
    {
        cli_print("%-9s %-21s %9lld  %s%s%s%s\n", field_text(v, "id"), field_text(v, "until"),
                  (long long)field_number(v, "uses"), field_flag(v, "cas") ? "cas " : "",
                  field_flag(v, "machines") ? "machines " : "",
                  field_flag(v, "clients") ? "clients " : "", field_text(v, "client"));
    }
}

static int run(const struct cli *c, const struct cas_link *cas, const struct wishes *w,
               char **words, int n)
{
    bool is_new = n == 0 || (n == 1 && strcmp(words[0], "new") == 0);
    bool has_wishes = w->whom != NULL || w->client != NULL || w->uses != 0 || w->valid_ms != 0;
    struct explain why = {"see avocado invite --help"};
    json_t *answer = NULL;
    enum err err = ERR_USAGE;

    if (is_new && w->client == nullptr && (w->whom == nullptr || strcmp(w->whom, "clients") == 0)) {
        explain(&why, "an invite gives access, so say whom it is for: --for machines, --for cas, "
                      "or --client NAME. 'avocado client add' makes a new client with its invite");
    } else if (is_new) {
        err = invite_make(cas, order_of(w), &answer, &why);
    } else if (!has_wishes && strcmp(words[0], n == 1 ? "list" : "revoke") == 0) {
        const struct cas_link_ask ask = {n == 1 ? "GET" : "POST", "/v1/invite",
                                         n == 1 ? NULL : json_pack("{s:s}", "revoke", words[1]),
                                         CAS_LINK_TIMEOUT};

        err = cas_link_call(cas, &ask, &answer, &why);
    }
    if (err != OK) {
        return cli_fail_err(c, err, why.text);
    }
    if (c->json) {
        (void)json_object_set_new(answer, "status", json_string("OK"));
        cli_json_print(json_incref(answer));
    } else if (is_new) {
        cli_print("%s\n", field_text(answer, "invite"));
    } else {
        print_list(answer);
    }
    json_decref(answer);
    return CLI_OK;
}

int cmd_invite(struct cli *c, int argc, char **argv)
{
    struct wishes w = {0};
    struct owner owner = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = TEXT_OPTION("for", "WHOM", &w.whom, "machines or cas"),
        TEXT_OPTION("client", "NAME", &w.client, "for the client of this name, which must exist"),
        {"uses", "N", "how many times it can be used (default 1)", OPTION_NUMBER, &w.uses, 1,
         UINT32_MAX, NULL},
        {"valid", "TIME", "its lifetime, such as 10m or 30d (default 24h)", OPTION_MS, &w.valid_ms,
         1000, UINT64_C(1000) * UINT32_MAX, NULL},
        {0},
    };
    struct cas_link cas = {0};
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"invite", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (w.whom != NULL && strcmp(w.whom, "clients") != 0 &&
        (w.client != NULL || (strcmp(w.whom, "machines") != 0 && strcmp(w.whom, "cas") != 0))) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--for %s: must be machines or cas, and does not go with --client", w.whom);
    }
    if (w.client != NULL && !identity_is_name(w.client)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--client '%.80s': " IDENTITY_NAME_RULE, w.client);
    }
    code = owner_open(c, &owner, &cas);
    if (code == CLI_OK) {
        code = run(c, &cas, &w, argv + rest, argc - rest);
    }
    cas_link_close(&cas);
    return code;
}
