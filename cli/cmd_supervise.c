// SPDX-License-Identifier: Apache-2.0
/* avocado supervise: keeps the processes of a folder running. */
#include "admin/supervisor/local/supervisor.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"

#include <stdlib.h>
#include <string.h>

int cmd_supervise(struct cli *c, int argc, char **argv)
{
    struct supervisor *s = calloc(1, sizeof(*s));
    const char *dir = cli_default_dir, *restart = "yes", *io = "udp", *ignored = NULL;
    int rest, code = CLI_UNAVAILABLE;

    if (s == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "folder of the cluster (default ./avocado-data)"),
        TEXT_OPTION("restart", "yes|no", &restart, "restart nodes that exit (default yes)"),
        FLAG_OPTION("found", &s->founds, "the folder is new, so the CAS creates the cluster"),
        TEXT_OPTION("io", "KIND", &io,
                    "how replicas communicate: udp, shm, ring, ring+shm or dpdk"),
        TEXT_OPTION("poll", "KIND", &s->wishes.poll, "passed on to avocadod"),
        TEXT_OPTION("cpus", "LIST", &s->wishes.cpus, "passed on to avocadod"),
        TEXT_OPTION("homes", "LIST", &ignored, "has no effect"),
        TEXT_OPTION("arena-dir", "DIR", &s->wishes.arena_dir, "passed on to avocadod"),
        TEXT_OPTION("memory", "KIND", &s->wishes.memory, "passed on to avocadod"),
        {0},
    };
    if (!cli_parse(c, &(struct cli_line){"supervise", specs, 0, 0}, argc, argv, &rest, &code)) {
        free(s);
        return code;
    }
    s->restarts = strcmp(restart, "no") != 0;
    code = machine_is_folder(dir) ? machine_command(c, dir, machine_supervise, NULL)
                                  : supervisor_run(s, c, dir, io);
    free(s);
    return code;
}
