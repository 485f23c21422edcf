// SPDX-License-Identifier: Apache-2.0
#include "cli/access/purpose.h"

#include "admin/cli.h"
#include "client/identity/renew.h"

#include <string.h>

static bool is_client_only(const char *client_yaml)
{
    struct explain unused;
    struct profile p;

    return profile_load(client_yaml, &p, &unused) == OK && renew_is_client_only(&p);
}

void purpose_warn_if_ignored(const char *client_yaml)
{
    if (!is_client_only(client_yaml)) {
        cli_error("warning: --client-only had no effect, because the cluster is below the level of "
                  "release 0.5; finish 'avocado upgrade', and run 'avocado renew --client-only'");
    }
}

void purpose_print_advice(const char *name, const char *client_yaml)
{
    if (strcmp(name, "owner") != 0 && !is_client_only(client_yaml)) {
        cli_print(
            "The certificate is also valid for a TLS server, as libraries before 0.5 need. If "
            "the cluster has\ngateways, status says CLIENTS CAN POSE AS GATEWAYS until this "
            "client runs 'renew --client-only'.\n");
    }
}

enum err purpose_log_in(struct login *l, struct explain *why)
{
    const bool was_client_only = is_client_only(l->path);

    TRY(login_run(l, why));
    if (l->client_only) {
        purpose_warn_if_ignored(l->path);
    } else if (was_client_only && !is_client_only(l->path)) {
        cli_error("note: unlike the former certificate, the new one suits every library, and so is "
                  "valid for TLS servers too; 'avocado renew --client-only' changes that");
    }
    return OK;
}
