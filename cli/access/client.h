// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ACCESS_CLIENT_H
#define CLI_ACCESS_CLIENT_H

/* What the parts of `avocado client` share. */

#include "admin/owner.h"
#include "trusted/access/access.h"

struct client_command {
    struct cli *cli;
    struct owner owner;
    struct cas_link cas;
    const char *order, *name;
    struct access rules;
    bool has_all_rights, wants_password, is_gateway, is_no_gateway, force;
    const char *password_file, *out;
    bool has_deny, ends_overlap;
    bool has_timeout;
    uint32_t timeout_ms; /* 0: the default */
    char deny[256];      /* empty: nothing is denied */
    uint64_t overlap_ms;
};

/* ---- client_show.c ---- */

/* Takes `body` over. NULL: the failure is reported, and *ret_code is what to return. */
json_t *client_ask(const struct client_command *k, const char *path, json_t *body, int *ret_code);
/* The same for {"client": the client or null, "nodes": what each enforces}. */
json_t *client_look_up(const struct client_command *k, int *ret_code);
/* Of a client as the CAS describes it: "everything", or its rules. */
void client_print_rules(const json_t *client);
/* These return exit codes. */
int client_list(struct client_command *k);
int client_show(struct client_command *k);

/* ---- client_confirm.c ---- */

/* Waits until the order that the CAS has answered with `result` is in force, or for 10 s. Replaces
 * the versions in the result by "nodes_behind", "gateways_confirmed" and "gateways_lagging". */
void client_confirm(const struct cas_link *link, const char *name, json_t *result);
/* These say what that has found. */
void client_print_nodes(const json_t *result);
void client_print_gateways(const json_t *result);

/* ---- client_change.c: all other orders ---- */

int client_change(struct client_command *k);

#endif
