// SPDX-License-Identifier: Apache-2.0
/* avocado ready: tells a probe whether this machine does its part. */
#include "admin/nearest.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "trusted/config/explain.h"

#include <stdio.h>

static int tell(struct machine *m, const void *unused)
{
    struct explain why = {{0}};

    (void)unused;
    if (!machine_is_ready(m, &why)) {
        return cli_fail(m->cli, CLI_UNAVAILABLE, "NOT_READY", "%s", why.text);
    }
    (void)puts(m->cli->json ? "{\"status\":\"OK\"}" : "ready");
    return CLI_OK;
}

int cmd_ready(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_nearest_dir();
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "folder of 'init' or 'join' (default ./avocado-data)"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"ready", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    return machine_is_folder(dir)
               ? machine_command(c, dir, tell, NULL)
               : cli_no_cluster(c, dir, "give the --dir of 'avocado init' or 'avocado join'");
}
