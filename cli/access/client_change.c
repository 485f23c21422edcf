// SPDX-License-Identifier: Apache-2.0
/* avocado client add, grant and the like: one order to the CAS, and what follows from it. */
#include "admin/gateways.h"
#include "admin/invite.h"
#include "admin/owner_files.h"
#include "cli/access/client.h"
#include "cli/access/purpose.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/password.h"
#include "trusted/config/gateway_users.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    ENFORCED_WITHIN_MS = 10000, /* CAS-39 */
    GATEWAYS_FOLLOW_S = 3,
    POLL_US = 200000,
};

struct change {
    struct client_command *k;
    json_t *before; /* the client as it was; borrowed. NULL for `add` */
    char password[PASSWORD_MAX + 1];
    bool wants_invite;
    char owners_yaml[PATH_MAX];
};

static bool is(const struct change *c, const char *order)
{
    return strcmp(c->k->order, order) == 0;
}

/* `rotate` replaces the kinds of credentials that the client has. */
static int choose_credentials(struct change *c)
{
    struct client_command *k = c->k;
    const char *dir = owner_folder(&k->owner);
    struct explain why;
    bool has_password = k->wants_password || k->password_file != NULL;

    if (!has_password &&
        (k->overlap_ms != 0 || (is(c, "rotate") && field_flag(c->before, "password")))) {
        has_password = k->wants_password = true;
    }
    if (is(c, "rotate") && k->out == NULL && dir != NULL && strcmp(k->name, "owner") == 0) {
        (void)snprintf(c->owners_yaml, sizeof(c->owners_yaml), "%s/client.yaml", dir);
        k->out = access(c->owners_yaml, F_OK) == 0 ? c->owners_yaml : NULL;
    }
    c->wants_invite = (is(c, "add") || is(c, "rotate")) &&
                      (k->out != NULL || !has_password ||
                       json_is_string(json_object_get(c->before, "certificates_until")) ||
                       json_is_string(json_object_get(c->before, "invite_until")));
    return !has_password ||
                   gateways_read_password(AT_FDCWD, k->password_file, c->password, &why) == OK
               ? CLI_OK
               : cli_fail_err(k->cli, ERR_USAGE, why.text);
}

/* NULL: no hash can be computed. */
static json_t *order_json(const struct change *c)
{
    const struct client_command *k = c->k;
    char rule[ACCESS_RULE_TEXT], hash[GATEWAY_HASH_LEN + 1] = "";
    json_t *may = NULL;

    if (c->password[0] != '\0' && !password_hash(c->password, hash, sizeof(hash))) {
        return NULL;
    }
    if (k->rules.rules_n > 0 || k->has_all_rights) {
        may = json_array();
    }
    for (unsigned i = 0; i < k->rules.rules_n; i++) {
        (void)access_format_typed(&k->rules, i, rule);
        if (json_array_append_new(may, json_string(rule)) != 0) {
            json_decref(may);
            return NULL;
        }
    }
    return json_pack("{s:s,s:s,s:o*,s:s*,s:o*,s:b,s:b,s:s*,s:I}", "order", k->order, "name",
                     k->name, "may", may, "password_hash", hash[0] == '\0' ? NULL : hash, "gateway",
                     k->is_gateway || k->is_no_gateway ? json_boolean(k->is_gateway) : NULL,
                     "invite", c->wants_invite, "force", k->force, "deny",
                     k->has_deny ? k->deny : NULL, "overlap_s", (json_int_t)(k->overlap_ms / 1000));
}

/* The nodes that do not enforce this version. *ret_may_come: one of them is heard. */
static json_t *nodes_behind(const json_t *nodes, int64_t version, bool *ret_may_come)
{
    json_t *behind = json_array();
    const json_t *node;
    size_t i;

    *ret_may_come = false;
    json_array_foreach(nodes, i, node)
    {
        if (field_number(node, "acl") < version) {
            (void)json_array_append(behind, json_object_get(node, "node"));
            *ret_may_come |= !field_flag(node, "silent");
        }
    }
    return behind;
}

/* Adds "nodes_behind" to the result, unless the CAS cannot tell. */
static void await_nodes(const struct change *c, int64_t version, json_t *result)
{
    const uint64_t until_ms = clock_now_ms() + ENFORCED_WITHIN_MS;
    char path[32 + NAME_MAX_LEN];
    const struct cas_link_ask ask = {"GET", path, NULL, ENFORCED_WITHIN_MS / 4};
    struct cas_link cas = c->k->cas;
    struct https_line *line = NULL; /* A handshake for each poll would keep the CAS busy. */
    bool may_come = true;

    cas.at.line = &line;
    (void)snprintf(path, sizeof(path), "/v1/clients?name=%s", c->k->name);
    while (may_come && clock_now_ms() < until_ms) {
        json_t *answer = NULL;

        (void)usleep(POLL_US);
        if (cas_link_call(&cas, &ask, &answer, &(struct explain){{0}}) == OK) {
            const json_t *nodes = json_object_get(answer, "nodes");
            json_t *behind = nodes_behind(nodes, version, &may_come);

            if (json_array_size(nodes) > 0) {
                (void)json_object_set(result, "nodes_behind", behind);
            }
            json_decref(behind);
        }
        json_decref(answer);
    }
    https_line_close(&line);
}

/* The invite stays in the result if it could not be used. */
static enum err log_in(const struct change *c, json_t *result, struct explain *why)
{
    struct invite invite;
    struct login l = {.path = c->k->out,
                      .cas = c->k->cas.address,
                      .client = c->k->name,
                      .invite = &invite,
                      .client_only = c->k->client_only};

    TRY(invite_read(field_text(result, "invite"), &invite, why));
    TRY(purpose_log_in(&l, why));
    (void)json_object_del(result, "invite");
    (void)json_object_set_new(json_object_get(result, "client"), "invite_until", json_null());
    cli_json_bytes(result, "client_yaml", l.path, strlen(l.path));
    return OK;
}

static void print_effect(const struct change *c, const json_t *result)
{
    const json_t *client = json_object_get(result, "client"), *node;
    const json_t *behind = json_object_get(result, "nodes_behind");
    size_t i;

    if (is(c, "password")) {
        cli_print("The former password of %s %s%s. Open connections stay.\n", c->k->name,
                  c->k->ends_overlap ? "ends within 5 s" : "works until ",
                  field_text(client, "former_password_until"));
        return;
    }
    if (is(c, "pause")) {
        cli_print(
            "Applications and scheduled backups are paused until 'avocado client resume'.\n"
            "Restore as the client 'owner'. To log in, run this in the folder of 'avocado init':\n"
            "  avocado login --invite \"$(avocado invite --client owner)\"\n");
    } else if (is(c, "resume")) {
        cli_print("Applications are served.\n");
    } else if (is(c, "revoke")) {
        cli_print("%s is revoked.\n", c->k->name);
    } else if (is(c, "rotate")) {
        cli_print("The former keys and passwords of %s are revoked.\n", c->k->name);
    } else {
        cli_print("%s may %s", c->k->name,
                  json_array_size(json_object_get(client, "may")) == 0 ? "do " : "");
        client_print_rules(client);
        cli_print("%s\n", field_flag(client, "gateway") ? ", and is a gateway" : "");
    }
    if (is(c, "grant") &&
        !json_equal(json_object_get(client, "may"), json_object_get(c->before, "may"))) {
        cli_print("This replaces: ");
        client_print_rules(c->before);
        cli_print("\n");
    }
    if (!is(c, "add") && json_array_size(behind) == 0) {
        cli_print("%s\n", behind != NULL ? "Every node enforces this, on open sessions too."
                                         : "Nodes that reach the CAS enforce this within 10 s.");
    }
    if (c->k->has_deny) {
        cli_print("Denied commands, which only gateways enforce, within 5 s: %s\n",
                  c->k->deny[0] == '\0' ? "nothing" : c->k->deny);
    }
    json_array_foreach(behind, i, node)
    {
        cli_error("node %lld has not confirmed this; it applies there once the node reaches the "
                  "CAS; see 'avocado status'",
                  (long long)json_integer_value(node));
    }
}

static void print_credentials(const struct change *c, const json_t *result)
{
    char quoted[CLI_QUOTED_MAX];

    if (json_object_get(result, "password") != NULL) {
        cli_print("Its password for gateways is shown only now:\n  %s\n", c->password);
    }
    if (json_object_get(result, "invite") != NULL) {
        cli_print("On its machine, within 24 hours:\n  avocado login %s --invite %s\n",
                  owner_published_cas(&c->k->owner, &c->k->cas, &(struct owner_files){0}),
                  field_text(result, "invite"));
    } else if (c->k->out != NULL) {
        cli_print("Try:\n  avocado --cluster %s get KEY\n", cli_quote(c->k->out, quoted));
    }
}

static int finish(const struct change *c, json_t *result)
{
    const struct client_command *k = c->k;
    const int64_t version = field_number(result, "acl");
    struct explain why = {{0}};
    enum err err = OK;

    invite_compose(result);
    (void)json_object_del(result, "acl");
    if (k->wants_password) {
        (void)json_object_set_new(result, "password", json_string(c->password));
    }
    if (k->out != NULL) {
        err = log_in(c, result, &why);
    }
    if (is(c, "pause")) { /* Gateways do not confirm. */
        (void)sleep(GATEWAYS_FOLLOW_S);
    }
    if (!is(c, "add") && !is(c, "password")) { /* A new certificate is judged by its own rules. */
        await_nodes(c, version, result);
    }
    if (k->cli->json) {
        (void)json_object_set_new(result, "status", json_string(err == OK ? "OK" : err_name(err)));
        cli_json_print(json_incref(result));
    } else {
        print_effect(c, result);
        print_credentials(c, result);
    }
    if (err != OK) { /* One line of JSON has been printed already. */
        struct explain all;

        explain(&all, "that is done, but %s was not written, so use the invite: %s", k->out,
                why.text);
        return cli_fail_err(&(struct cli){0}, err, all.text);
    }
    return CLI_OK;
}

/* A CAS of release 0.3 would ignore "deny", and add the client without the denials. */
static int check_release(const struct client_command *k)
{
    int code;
    json_t *page = client_ask(k, "/v1/clients?after=~", NULL, &code);

    if (page != NULL && json_object_get(page, "paused") == NULL) {
        code = cli_fail(k->cli, CLI_REFUSED, "POLICY",
                        "this cluster runs a release before 0.4, which cannot do that; upgrade it");
    }
    json_decref(page);
    return code;
}

int client_change(struct client_command *k)
{
    struct change c = {.k = k};
    json_t *known = NULL, *order = NULL, *result = NULL;
    int code = CLI_OK;

    if (k->overlap_ms != 0 || k->ends_overlap) {
        k->order = "password";
    }
    if (k->has_deny || is(&c, "password") || is(&c, "pause")) {
        code = check_release(k);
    }
    if (code == CLI_OK && (is(&c, "grant") || is(&c, "rotate"))) {
        known = client_look_up(k, &code);
        c.before = json_object_get(known, "client");
    }
    code = code == CLI_OK ? choose_credentials(&c) : code;
    if (code == CLI_OK && (order = order_json(&c)) == NULL) {
        code = cli_fail(k->cli, CLI_UNAVAILABLE, "UNAVAILABLE",
                        "out of memory, or libcrypt cannot compute yescrypt here");
    }
    result = code == CLI_OK ? client_ask(k, "/v1/clients", order, &code) : NULL;
    code = result != NULL ? finish(&c, result) : code;
    json_decref(result);
    json_decref(known);
    return code;
}
