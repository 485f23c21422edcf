// SPDX-License-Identifier: Apache-2.0
/* avocado supervise: keeps the processes of a folder running. */
#include "admin/supervisor/local/up_supervisor.h"
#include "admin/supervisor/local/up_view.h"
#include "cli/commands.h"

int cmd_supervise(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_default_dir, *values[UP_OPTIONS] = {0};
    struct option_spec specs[UP_OPTIONS + 2] = {
        [UP_OPTIONS] =
            TEXT_OPTION("dir", "D", &dir, "folder of the cluster (default ./avocado-data)")};
    json_t *options;
    int rest, code;

    for (size_t i = 0; i < UP_OPTIONS; i++) {
        specs[i] = (struct option_spec)TEXT_OPTION(up_options[i].word + strlen("--"), "VALUE",
                                                   &values[i], "as for 'avocado up'");
    }
    if (!cli_parse(c, &(struct cli_line){"supervise", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (machine_is_folder(dir)) {
        return machine_command(c, dir, machine_supervise, NULL);
    }
    options = json_object();
    for (size_t i = 0; i < UP_OPTIONS; i++) {
        (void)json_object_set_new(options, specs[i].name, json_string_nocheck(values[i]));
    }
    return up_supervise(c, dir, options);
}
