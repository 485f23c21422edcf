// SPDX-License-Identifier: Apache-2.0
/* avocado owner: creates a cluster on untrusted hosts from the owner's machine. `avocado guests` is
 * the same for confidential VMs, but its bootstrap ends as soon as the CAS serves. */
#include "cli/owner/owner_home.h"

#include "cli/attest/firmware_check.h"
#include "cli/commands.h"

enum { FILES_MAX = 8 };

static enum err check_options(const struct owner_command *k, const char *word, struct explain *why)
{
    const bool is_upgrade = strcmp(word, "upgrade") == 0, is_accept = strcmp(word, "accept") == 0;
    const bool is_firmware = strcmp(word, "firmware") == 0;
    const bool replaces = is_upgrade || strcmp(word, "replace") == 0;

    if (k->holds_level && !is_upgrade) {
        explain(why, "only 'owner upgrade' takes --hold");
    } else if (k->is_offline && !is_accept && !is_firmware) {
        explain(why, "only 'owner accept' and 'owner firmware' take --offline");
    } else if (k->admits_any_processor && strcmp(word, "bootstrap") != 0) {
        explain(why, "only 'owner bootstrap' takes --any-processor");
    } else if (k->prunes && !is_firmware) {
        explain(why, "only 'owner firmware' takes --prune");
    } else if ((k->replace_with != NULL || k->tofu_dir != NULL) && !replaces) {
        explain(why, "only 'owner upgrade' and 'owner replace' take --replace-with and --tofu-dir");
    } else if (k->accept_firmware != NULL &&
               (is_accept || strcmp(word, "settings") == 0 || strcmp(word, "diagnose") == 0)) {
        explain(why, "'owner %s' takes no --accept-firmware; see 'owner firmware'", word);
    } else {
        return firmware_option_check(k->accept_firmware, why);
    }
    return ERR_USAGE;
}

/* `words` has the subcommand, its `n` arguments, and NULL. */
static int dispatch(struct cli *c, const struct owner_command *k, const char *const *words,
                    size_t n)
{
    const char *name = k->is_guests ? "guests" : "owner";
    const char *bootstrap = k->is_guests ? "found" : "bootstrap";
    struct explain why;

    if (check_options(k, words[0], &why) != OK) {
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    if (strcmp(words[0], "upgrade") == 0) {
        return n == 1 ? owner_upgrade(c, k, words[1])
                      : cli_fail(c, CLI_USAGE, "USAGE",
                                 "upgrade needs the new release's list of measurements");
    }
    if (strcmp(words[0], "accept") == 0) {
        return n > 0 ? owner_accept(c, k, words + 1, n)
                     : cli_fail(c, CLI_USAGE, "USAGE",
                                "accept needs a list of measurements, or the file of rules");
    }
    if (strcmp(words[0], "replace") == 0) {
        return owner_replace(c, k, NULL, words + 1);
    }
    if (n > 0) {
        return cli_fail(c, CLI_USAGE, "USAGE", "only '%s accept' and upgrade take a file", name);
    }
    if (strcmp(words[0], bootstrap) == 0) {
        return owner_bootstrap(c, k);
    }
    if (strcmp(words[0], "firmware") == 0) {
        return owner_firmware(c, k);
    }
    if (strcmp(words[0], "diagnose") == 0) {
        return owner_diagnose(c, k);
    }
    if (strcmp(words[0], "settings") == 0 && k->via == NULL) {
        return owner_print_settings(c, k->dir);
    }
    return cli_fail(
        c, CLI_USAGE, "USAGE",
        "the first word must be init, %s, upgrade, replace, accept, firmware, emergency, "
        "diagnose or settings, and settings takes no --via; see avocado %s --help",
        bootstrap, name);
}

static int run(struct cli *c, bool is_guests, int argc, char **argv)
{
    struct owner_command k = {.dir = cli_default_dir, .is_guests = is_guests};
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &k.dir, "the owner's folder (default ./avocado-data)"),
        TEXT_OPTION("via", "HOST:PORT", &k.via,
                    "where this machine reaches the first member of the CAS, if not at its own "
                    "address; later commands remember it"),
        FLAG_OPTION("hold", &k.holds_level,
                    "upgrade: keep the format level, so that you can go back"),
        FLAG_OPTION("offline", &k.is_offline,
                    "accept, firmware: change only the folder's policy, before a recovery"),
        ACCEPT_FIRMWARE_OPTION(&k.accept_firmware),
        FLAG_OPTION("any-processor", &k.admits_any_processor,
                    "bootstrap: do not pin the policy to the machines' processors"),
        FLAG_OPTION("prune", &k.prunes, "firmware: remove the values that no VM has now"),
        TEXT_OPTION("replace-with", "COMMAND", &k.replace_with,
                    "upgrade, replace: a shell command that replaces VM number $AVOCADO_VM"),
        TEXT_OPTION("tofu-dir", "D", &k.tofu_dir, "upgrade, replace: if main.tf has moved"),
        {0},
    };
    const struct cli_line line = {is_guests ? "guests" : "owner", specs, 1, 1 + FILES_MAX};
    const char *words[1 + FILES_MAX + 1] = {""};
    int rest, code;

    if (argc > 1 && strcmp(argv[1], "init") == 0) { /* It has its own options. */
        return owner_init(c, is_guests, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "emergency") == 0) {
        return owner_emergency(c, argc - 1, argv + 1);
    }
    if (!cli_parse(c, &line, argc, argv, &rest, &code)) {
        return code;
    }
    for (int i = rest; i < argc; i++) {
        words[i - rest] = argv[i];
    }
    return dispatch(c, &k, words, (size_t)(argc - rest - 1));
}

int cmd_owner(struct cli *c, int argc, char **argv)
{
    return run(c, false, argc, argv);
}

int cmd_guests(struct cli *c, int argc, char **argv)
{
    return run(c, true, argc, argv);
}
