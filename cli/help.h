// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_HELP_H
#define CLI_HELP_H

/* How a user finds a command: the overview, `avocado help COMMAND`, and suggestions. */

#include "admin/cli.h"

/* Prints the commands by group, and the program's options `specs`. */
void help_overview(const struct cli *c, const struct option_spec *specs);

/* `help [COMMAND [SUBCOMMAND]]`, with "help" in argv[0]. Returns the exit code. */
int help_command(struct cli *c, const struct option_spec *specs, int argc, char **argv);

/* Reports that argv[0] is no command, with those that may be meant. Returns the exit code. */
int help_unknown(struct cli *c, int argc, char **argv);

#endif
