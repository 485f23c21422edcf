// SPDX-License-Identifier: Apache-2.0
/* avocado client list and show. */
#include "cli/access/client.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <stdio.h>

enum { PATH_TEXT = 32 + NAME_MAX_LEN };

json_t *client_ask(const struct client_command *k, const char *path, json_t *body, int *ret_code)
{
    const struct cas_link_ask ask = {body == NULL ? "GET" : "POST", path, body, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err = cas_link_call(&k->cas, &ask, &answer, &why);

    *ret_code = err == OK ? CLI_OK : cli_fail_err(k->cli, err, why.text);
    return err == OK ? answer : NULL;
}

json_t *client_look_up(const struct client_command *k, int *ret_code)
{
    char path[PATH_TEXT];

    (void)snprintf(path, sizeof(path), "/v1/clients?name=%s", k->name);
    return client_ask(k, path, NULL, ret_code);
}

void client_print_rules(const json_t *client)
{
    const json_t *may = json_object_get(client, "may"), *rule;
    size_t i;

    if (json_array_size(may) == 0) {
        cli_print("%s", json_is_array(may) ? "everything" : "nothing");
    }
    json_array_foreach(may, i, rule)
    {
        cli_print("%s%s", i == 0 ? "" : " ", json_string_value(rule));
    }
}

static const char *time_or(const json_t *client, const char *key, const char *otherwise)
{
    return field_text(client, key)[0] == '\0' ? otherwise : field_text(client, key);
}

static void print_table(const json_t *clients)
{
    static const char row[] = "%-*s  %-8s  %-8s  %-20s  ";
    const json_t *c;
    size_t i, width = strlen("NAME");

    json_array_foreach(clients, i, c)
    {
        width = strlen(field_text(c, "name")) > width ? strlen(field_text(c, "name")) : width;
    }
    cli_print(row, (int)width, "NAME", "STATE", "PASSWORD", "CERTIFICATES UNTIL");
    cli_print("MAY\n");
    json_array_foreach(clients, i, c)
    {
        cli_print(row, (int)width, field_text(c, "name"), field_text(c, "state"),
                  field_flag(c, "password") ? "yes" : "-",
                  time_or(c, "certificates_until",
                          field_text(c, "invite_until")[0] == '\0' ? "-" : "(invited)"));
        client_print_rules(c);
        if (!field_is(c, "deny", "")) {
            cli_print(" (denied: %s)", field_text(c, "deny"));
        }
        cli_print("%s\n", field_flag(c, "gateway") ? " (gateway)" : "");
    }
}

int client_list(struct client_command *k)
{
    json_t *clients = json_array();
    bool has_more = true, is_closed = false;
    int code = CLI_OK;

    while (has_more && code == CLI_OK) {
        const json_t *last = json_array_get(clients, json_array_size(clients) - 1);
        char path[PATH_TEXT];
        json_t *page;

        (void)snprintf(path, sizeof(path), "/v1/clients?after=%s", field_text(last, "name"));
        page = client_ask(k, path, NULL, &code);
        (void)json_array_extend(clients, json_object_get(page, "clients"));
        has_more = field_flag(page, "more");
        is_closed = field_flag(page, "closed");
        json_decref(page);
    }
    if (code == CLI_OK && k->cli->json) {
        cli_json_print(
            json_pack("{s:s,s:O,s:b}", "status", "OK", "clients", clients, "closed", is_closed));
    } else if (code == CLI_OK) {
        print_table(clients);
    }
    json_decref(clients);
    return code;
}

static void print_source(const json_t *c)
{
    if (field_is(c, "rules_from", "policy")) {
        cli_print("the policy%s%s", field_text(c, "role")[0] == '\0' ? "" : ", role ",
                  field_text(c, "role"));
    } else {
        cli_print("%s", field_is(c, "rules_from", "command")
                            ? "avocado client"
                            : "the default of a policy that names no clients");
    }
}

static void print_client(const json_t *c)
{
    cli_print("name:          %s\nstate:         %s%s\nmay:           ", field_text(c, "name"),
              field_text(c, "state"),
              field_is(c, "state", "unlisted") ? " (the policy names other clients only)" : "");
    client_print_rules(c);
    if (field_is(c, "state", "active")) {
        cli_print("\nrules from:    ");
        print_source(c);
    }
    if (!field_is(c, "deny", "")) {
        cli_print("\ndenied:        %s", field_text(c, "deny"));
    }
    if (field_unsigned(c, "timeout_ms") != 0) {
        cli_print("\ntimeout:       %u ms", (unsigned)field_unsigned(c, "timeout_ms"));
    }
    if (!field_is(c, "former_password_until", "")) {
        cli_print("\nold password:  until %s", field_text(c, "former_password_until"));
    }
    cli_print("\npassword:      %s\ngateway:       %s\ncertificates:  %s%s\ninvite:        %s%s\n",
              field_flag(c, "password") ? "yes" : "no", field_flag(c, "gateway") ? "yes" : "no",
              field_text(c, "certificates_until")[0] == '\0' ? "" : "until ",
              time_or(c, "certificates_until", "none on record"),
              field_text(c, "invite_until")[0] == '\0' ? "" : "open until ",
              time_or(c, "invite_until", "none"));
}

int client_show(struct client_command *k)
{
    int code;
    json_t *answer = client_look_up(k, &code), *client = json_object_get(answer, "client");

    if (answer != NULL && !json_is_object(client)) {
        code = cli_fail(k->cli, CLI_NOT_FOUND, "NOT_FOUND",
                        "there is no client '%s'; see 'avocado client list'", k->name);
    } else if (answer != NULL && k->cli->json) {
        cli_json_print(json_pack("{s:s,s:O}", "status", "OK", "client", client));
    } else if (answer != NULL) {
        print_client(client);
    }
    json_decref(answer);
    return code;
}
