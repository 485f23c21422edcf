// SPDX-License-Identifier: Apache-2.0
#include "cli/access/purpose.h"

#include "admin/cli.h"
#include "client/identity/renew.h"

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

enum renew_purpose purpose_of_options(bool client_only, bool for_old_library)
{
    if (for_old_library) {
        return RENEW_ANY_LIBRARY;
    }
    return client_only ? RENEW_CLIENT_ONLY : RENEW_SAME_PURPOSE;
}

enum err purpose_log_in(struct login *l, struct explain *why)
{
    TRY(login_run(l, why));
    if (l->purpose == RENEW_CLIENT_ONLY) {
        purpose_warn_if_ignored(l->path);
    }
    return OK;
}
