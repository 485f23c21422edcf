// SPDX-License-Identifier: Apache-2.0
/* Apart from cli.c, because avocado-bench asks too, and needs nothing else of it. */
#include "admin/cli.h"
#include "admin/nearest.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_absent(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

const char *cli_nearest_dir(void)
{
    bool is_inside = access("ca/ca.crt", F_OK) == 0 &&
                     (access("machine.json", F_OK) == 0 || access("owner.key", F_OK) == 0);

    return is_inside && is_absent(cli_default_dir) ? "." : cli_default_dir;
}

/* Other users cannot look inside, but the number of links shows whether it has folders. */
const char *cli_unit_dir(void)
{
    static const char *const dirs[] = {"/var/lib/avocado-cas", "/var/lib/avocado"};

    for (size_t i = 0; i < countof(dirs); i++) {
        char settings[64];
        struct stat st;

        (void)snprintf(settings, sizeof(settings), "%s/machine.json", dirs[i]);
        if (!is_absent(settings) && stat(dirs[i], &st) == 0 && st.st_nlink != 2) {
            return dirs[i];
        }
    }
    return NULL;
}

const char *cli_nearest_client(void)
{
    static const char local[] = "avocado-data/client.yaml";

    return is_absent(local) && access("client.yaml", F_OK) == 0 ? "client.yaml" : local;
}

bool cli_is_missing(const char *cluster, char *why, size_t why_size)
{
    char settings[32];

    if (!is_absent(cluster)) {
        return false;
    }
    (void)snprintf(settings, sizeof(settings), "%s/machine.json", cli_nearest_dir());
    (void)snprintf(why, why_size,
                   "there is no %s; %s, or name the client.yaml of one with --cluster or "
                   "AVOCADO_CLUSTER",
                   cluster,
                   access(settings, F_OK) == 0 || cli_unit_dir() != NULL
                       ? "log in to this machine's cluster with 'avocado login'"
                       : "start a cluster with 'avocado up'");
    return true;
}
