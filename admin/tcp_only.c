// SPDX-License-Identifier: Apache-2.0
#include "admin/tcp_only.h"

#include "admin/owner_files.h"

#include <limits.h>
#include <stdio.h>

static char ca_file[PATH_MAX + 16];

void tcp_only_set(const char *dir)
{
    (void)snprintf(ca_file, sizeof(ca_file), "%s/ca/ca.crt", dir);
}

bool tcp_only_applies(const char *client)
{
    return ca_file[0] != '\0' && owner_is_client_of(client, ca_file);
}
