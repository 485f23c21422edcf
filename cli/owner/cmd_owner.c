// SPDX-License-Identifier: Apache-2.0
/* avocado owner: creates a cluster on untrusted hosts from the owner's machine. `avocado guests` is
 * the same for confidential VMs, but its bootstrap ends as soon as the CAS serves. */
#include "cli/owner/owner_home.h"

#include "cli/commands.h"

enum { FILES_MAX = 8 };

static int run(struct cli *c, bool is_guests, int argc, char **argv)
{
    const char *name = is_guests ? "guests" : "owner",
               *bootstrap = is_guests ? "found" : "bootstrap";
    struct owner_command k = {.dir = cli_default_dir, .is_guests = is_guests};
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &k.dir, "the owner's folder (default ./avocado-data)"),
        TEXT_OPTION("via", "HOST:PORT", &k.via,
                    "where this machine reaches the first member of the CAS, if not at its own "
                    "address; later commands remember it"),
        FLAG_OPTION("hold", &k.holds_level,
                    "upgrade: keep the format level, so that you can go back"),
        FLAG_OPTION("offline", &k.is_offline,
                    "accept: change only the folder's policy, before a recovery"),
        {0},
    };
    int rest, code;

    if (argc > 1 && strcmp(argv[1], "init") == 0) { /* It has its own options. */
        return owner_init(c, is_guests, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "emergency") == 0) {
        return owner_emergency(c, argc - 1, argv + 1);
    }
    if (!cli_parse(c, &(struct cli_line){name, specs, 1, 1 + FILES_MAX}, argc, argv, &rest,
                   &code)) {
        return code;
    }
    if (strcmp(argv[rest], "upgrade") == 0) {
        if (argc - rest != 2 || k.is_offline) {
            return cli_fail(
                c, CLI_USAGE, "USAGE",
                "upgrade needs the new release's list of measurements, and takes no --offline");
        }
        return owner_upgrade(c, &k, argv[rest + 1]);
    }
    if (k.holds_level) {
        return cli_fail(c, CLI_USAGE, "USAGE", "only 'owner upgrade' takes --hold");
    }
    if (strcmp(argv[rest], "accept") == 0) {
        if (argc - rest == 1) {
            return cli_fail(c, CLI_USAGE, "USAGE",
                            "accept needs a list of measurements, or the file of rules");
        }
        return owner_accept(c, &k, (const char *const *)argv + rest + 1, (size_t)(argc - rest - 1));
    }
    if (argc - rest > 1 || k.is_offline) {
        return cli_fail(c, CLI_USAGE, "USAGE", "only '%s accept' takes a file and --offline", name);
    }
    if (strcmp(argv[rest], bootstrap) == 0) {
        return owner_bootstrap(c, &k);
    }
    if (strcmp(argv[rest], "settings") == 0 && k.via == NULL) {
        return owner_print_settings(c, k.dir);
    }
    return cli_fail(c, CLI_USAGE, "USAGE",
                    "the first word must be init, %s, upgrade, accept, emergency or settings, "
                    "and settings takes no --via; see avocado %s --help",
                    bootstrap, name);
}

int cmd_owner(struct cli *c, int argc, char **argv)
{
    return run(c, false, argc, argv);
}

int cmd_guests(struct cli *c, int argc, char **argv)
{
    return run(c, true, argc, argv);
}
