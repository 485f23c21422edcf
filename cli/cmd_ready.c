// SPDX-License-Identifier: Apache-2.0
/* avocado ready: tells a probe whether this machine does its part. */
#include "admin/nearest.h"
#include "admin/supervisor/local/up_gateway.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static int say_ready(const struct cli *c)
{
    (void)puts(c->json ? "{\"status\":\"OK\"}" : "ready");
    return CLI_OK;
}

static int tell_of_local(const struct cli *c, const char *path)
{
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const char *trouble = !supervision_runs(dir) ? "the cluster's supervisor does not run"
                          : !up_ask_nodes(path, NULL).serves ? "the replicas have no majority yet"
                          : !up_gateway_is_ready(dir)        ? "the gateway does not answer"
                                                             : NULL;

    if (dir >= 0) {
        (void)close(dir);
    }
    return trouble == NULL
               ? say_ready(c)
               : cli_fail(c, CLI_UNAVAILABLE, "NOT_READY", "%s; see 'avocado status'", trouble);
}

static int tell(struct machine *m, const void *asks_gateway)
{
    const char *gateway = *(const bool *)asks_gateway ? machine_gateway_probe(m) : NULL;
    struct explain why = {{0}};

    if (gateway != NULL && strcmp(gateway, "serving") != 0) {
        return cli_fail(m->cli, CLI_UNAVAILABLE, "NOT_READY",
                        "this machine's gateway takes no logins; 'avocado status' says why");
    }
    if (gateway == NULL && !machine_is_ready(m, &why)) {
        return cli_fail(m->cli, CLI_UNAVAILABLE, "NOT_READY", "%s", why.text);
    }
    return say_ready(m->cli);
}

int cmd_ready(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_nearest_dir();
    bool asks_gateway = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "folder of 'up', 'init' or 'join' (default ./avocado-data)"),
        FLAG_OPTION("gateway", &asks_gateway,
                    "check only this machine's gateway, if it has one; this works while the CAS "
                    "is down"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"ready", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (!machine_is_folder(dir) && cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT) {
        return tell_of_local(c, dir);
    }
    return machine_is_folder(dir)
               ? machine_command(c, dir, tell, &asks_gateway)
               : cli_no_cluster(c, dir, "give the --dir of 'avocado up', 'init' or 'join'");
}
