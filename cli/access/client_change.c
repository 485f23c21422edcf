// SPDX-License-Identifier: Apache-2.0
/* avocado client add, grant and the like: one order to the CAS, and what follows from it. */
#include "admin/gateways.h"
#include "admin/invite.h"
#include "admin/owner_files.h"
#include "cli/access/client.h"
#include "client/login/login.h"
#include "os/json_field.h"
#include "os/password.h"
#include "trusted/config/gateway_users.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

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

/* A client with denied commands gets no new certificate, but its password must be replaceable. */
static bool may_keep_certificates(const json_t *client)
{
    return (field_text(client, "deny")[0] == '\0' || field_flag(client, "gateway")) &&
           (json_is_string(json_object_get(client, "certificates_until")) ||
            json_is_string(json_object_get(client, "invite_until")));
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
                      (k->out != NULL || !has_password || may_keep_certificates(c->before));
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
    return json_pack("{s:s,s:s,s:o*,s:s*,s:o*,s:b,s:b,s:s*,s:I,s:o*}", "order", k->order, "name",
                     k->name, "may", may, "password_hash", hash[0] == '\0' ? NULL : hash, "gateway",
                     k->is_gateway || k->is_no_gateway ? json_boolean(k->is_gateway) : NULL,
                     "invite", c->wants_invite, "force", k->force, "deny",
                     k->has_deny ? k->deny : NULL, "overlap_s", (json_int_t)(k->overlap_ms / 1000),
                     "timeout_ms", k->has_timeout ? json_integer(k->timeout_ms) : NULL);
}

/* The invite stays in the result if it could not be used. */
static enum err log_in(const struct change *c, json_t *result, struct explain *why)
{
    struct invite invite;
    struct login l = {
        .path = c->k->out, .cas = c->k->cas.address, .client = c->k->name, .invite = &invite};

    TRY(invite_read(field_text(result, "invite"), &invite, why));
    TRY(login_run(&l, why));
    (void)json_object_del(result, "invite");
    (void)json_object_set_new(json_object_get(result, "client"), "invite_until", json_null());
    cli_json_bytes(result, "client_yaml", l.path, strlen(l.path));
    return OK;
}

static void print_effect(const struct change *c, const json_t *result)
{
    const json_t *client = json_object_get(result, "client");

    if (is(c, "password")) {
        cli_print("The former password of %s %s%s. Open connections stay.\n", c->k->name,
                  c->k->ends_overlap ? "is revoked" : "works until ",
                  field_text(client, "former_password_until"));
    } else if (is(c, "pause")) {
        cli_print(
            "Applications and scheduled backups are paused until 'avocado client resume'.\n"
            "Only the client 'owner' can restore. Run these in the folder of 'avocado init':\n"
            "  avocado login --out owner/client.yaml\n"
            "  avocado restore BACKUP --cluster owner/client.yaml --key recovery.key "
            "--ca ca/ca.crt --existing keep\n"
            "  avocado client resume\n");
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
    if (c->k->has_deny) {
        cli_print("Denied commands, which only gateways enforce: %s\n",
                  c->k->deny[0] == '\0' ? "nothing" : c->k->deny);
    }
    if (field_unsigned(client, "timeout_ms") != 0) {
        cli_print("Timeout of its Redis commands: %u ms\n",
                  (unsigned)field_unsigned(client, "timeout_ms"));
    }
    if (is(c, "password")) {
        client_print_gateways(result);
    } else if (!is(c, "add")) {
        client_print_nodes(result);
        client_print_gateways(result);
    }
}

/* A command that the first rule of the client allows. */
static const char *command_to_try(const json_t *client)
{
    const char *rule = json_string_value(json_array_get(json_object_get(client, "may"), 0));
    struct access first = {0};
    unsigned rights;

    if (rule == NULL || access_add_typed(&first, rule) != OK) { /* It may do everything. */
        return "get KEY";
    }
    rights = first.rule[0].rights;
    if ((rights & ACCESS_READ) != 0) {
        return "get KEY";
    }
    if ((rights & ACCESS_WRITE) != 0) {
        return "put KEY VALUE";
    }
    if ((rights & ACCESS_SCAN) != 0) {
        return "scan --prefix PREFIX";
    }
    return (rights & ACCESS_STATUS) != 0 ? "status" : "audit";
}

static void print_credentials(const struct change *c, const json_t *result)
{
    char quoted[CLI_QUOTED_MAX];

    if (json_object_get(result, "password") != NULL) {
        cli_print("Its password for gateways is shown only now:\n  %s\n", c->password);
    }
    if (json_object_get(result, "invite") != NULL) {
        cli_print("Save this invite in a file on its machine: %s\n"
                  "There, within 24 hours:\n  avocado login %s --invite FILE\n",
                  field_text(result, "invite"),
                  owner_published_cas(&c->k->owner, &c->k->cas, &(struct owner_files){0}));
    } else if (c->k->out != NULL) {
        cli_print("Try:\n  avocado --cluster %s %s\n", cli_quote(c->k->out, quoted),
                  command_to_try(json_object_get(result, "client")));
    }
}

static int finish(const struct change *c, json_t *result)
{
    const struct client_command *k = c->k;
    struct explain why = {{0}};
    enum err err = OK;

    invite_compose(result);
    if (k->wants_password) {
        (void)json_object_set_new(result, "password", json_string(c->password));
    }
    if (k->out != NULL) {
        err = log_in(c, result, &why);
    }
    if (!is(c, "add")) { /* A new certificate is judged by its own rules. */
        client_confirm(&k->cas, k->name, result);
    }
    (void)json_object_del(result, "acl");
    (void)json_object_del(result, "acl_ordered");
    (void)json_object_del(result, "policy");
    (void)json_object_del(result, "floor");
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

int client_change(struct client_command *k)
{
    struct change c = {.k = k};
    json_t *known = NULL, *order = NULL, *result = NULL;
    int code = CLI_OK;

    if (k->overlap_ms != 0 || k->ends_overlap) {
        k->order = "password";
    }
    if (is(&c, "grant") || is(&c, "rotate")) {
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
