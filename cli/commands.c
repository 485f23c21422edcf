// SPDX-License-Identifier: Apache-2.0
#include "cli/commands.h"

#include "admin/cas_link.h"
#include "admin/nearest.h"
#include "admin/owner_files.h"
#include "admin/supervisor/folder_copy.h"
#include "cli/cloud/tunnel.h"
#include "common/check.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const struct cli_command *cli_command_named(const struct cli *c, const char *name)
{
    for (const struct cli_command *command = c->commands; command->name != NULL; command++) {
        if (strcmp(command->name, name) == 0) {
            return command;
        }
    }
    return NULL;
}

int cli_common_options(struct cli *c, struct option_spec to[static CLI_COMMON_OPTIONS])
{
    const struct option_spec specs[CLI_COMMON_OPTIONS] = {
        TEXT_OPTION("dir", "D", &c->dir, "folder of the cluster (default ./avocado-data)"),
        TEXT_OPTION("cluster", "FILE", &c->cluster,
                    "the client.yaml to connect with (default: $AVOCADO_CLUSTER, or the one in "
                    "./avocado-data or in the current folder)"),
        {"timeout", "TIME", "how long to wait: seconds, or a time such as 500ms", OPTION_MS,
         &c->timeout_ms, 1, 600000, NULL},
        FLAG_OPTION("json", &c->json, "print one JSON object"),
        FLAG_OPTION("help", &c->help, "show this help"),
    };

    memcpy(to, specs, sizeof(specs));
    return CLI_COMMON_OPTIONS;
}

/* Every command takes every common option; its help is silent about those that do nothing there. */
static bool matters(const char *command, const char *option)
{
    static const char of_folders[] = " ready up init join login down verify supervise ";
    static const char offline[] = " attest measure doctor ";
    char word[32];

    (void)snprintf(word, sizeof(word), " %s ", command);
    if (strcmp(option, "dir") == 0) {
        return strstr(" attest measure verify ", word) == NULL;
    }
    if (strcmp(option, "cluster") == 0) {
        return strstr(of_folders, word) == NULL && strstr(offline, word) == NULL;
    }
    return strcmp(option, "timeout") != 0 ||
           (strstr(offline, word) == NULL && strstr(" top console ready ", word) == NULL);
}

/* Each line of a summary is a paragraph, or else a row of a list: a name, a tab, and its text. */
static void print_summary(const char *summary)
{
    enum { NAME_WIDTH = 18 };
    bool was_row = false;

    for (const char *at = summary; *at != '\0'; at += strspn(at, "\n")) {
        const int length = (int)strcspn(at, "\n"), name = (int)strcspn(at, "\t\n");
        const bool is_row = name < length;
        char line[1024];

        CHECK(length < (int)sizeof(line));
        (void)snprintf(line, sizeof(line), "%.*s", length, at);
        if (at != summary && !(is_row && was_row)) {
            (void)putchar('\n');
        }
        if (is_row) {
            print_wrapped(printf("  %-*.*s ", NAME_WIDTH, name, line), line + name + 1);
        } else {
            print_wrapped(0, line);
        }
        was_row = is_row;
        at += length;
    }
}

static void print_help(const struct cli_command *c, const struct option_spec *specs)
{
    struct option_spec shown[OPTIONS_MAX + 1] = {0};
    int n = 0;

    for (const struct option_spec *s = specs; s->name != NULL; s++) {
        if (matters(c->name, s->name)) {
            shown[n++] = *s;
        }
    }
    n = printf("usage: avocado %s ", c->name);
    print_wrapped(n, c->synopsis);
    (void)putchar('\n');
    print_summary(c->summary);
    (void)putchar('\n');
    options_print(shown);
}

/* Lists a command's own options, and then the common ones. A command that works on the folder
 * itself has its own --dir, which takes the place and the value of the common one. */
static void merge_options(struct cli *c, const struct option_spec *own,
                          struct option_spec to[static OPTIONS_MAX + 1])
{
    struct option_spec common[CLI_COMMON_OPTIONS];
    const char **own_dir = NULL;
    int n = 0;

    for (; own != NULL && own[n].name != NULL; n++) {
        to[n] = own[n];
        if (strcmp(own[n].name, "dir") == 0) {
            own_dir = own[n].to;
        }
    }
    if (own_dir != NULL && c->dir != NULL) {
        *own_dir = c->dir;
        c->dir = NULL;
    }
    (void)cli_common_options(c, common);
    for (int i = 0; i < CLI_COMMON_OPTIONS; i++) {
        if (own_dir == NULL || strcmp(common[i].name, "dir") != 0) {
            CHECK(n < OPTIONS_MAX);
            to[n++] = common[i];
        }
    }
}

/* Chooses the client.yaml for the common --dir. Returns an exit code. */
static int choose_client(struct cli *c, const char *command)
{
    static char yaml[PATH_MAX];
    char ca[PATH_MAX];

    if (!matters(command, "dir")) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "'%s' uses no cluster's folder, so omit --dir; see avocado %s --help",
                        command, command);
    }
    if (c->dir[0] == '\0' || strlen(c->dir) + sizeof("/client.yaml") > sizeof(yaml)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--dir is empty or too long; give a folder");
    }
    (void)snprintf(ca, sizeof(ca), "%s/ca/ca.crt", c->dir);
    if (c->cluster != NULL && !owner_is_client_of(c->cluster, ca)) {
        if (owner_is_outdated_client(c->cluster, c->dir)) {
            return cli_fail(c, CLI_USAGE, "USAGE",
                            "--cluster %s does not trust the present CA of the cluster in %s; get "
                            "a new client with 'avocado login'",
                            c->cluster, c->dir);
        }
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--cluster %s is not a client of the cluster in --dir %s; give one of them",
                        c->cluster, c->dir);
    }
    c->cluster = owner_client_in(c, c->dir, yaml);
    return CLI_OK;
}

/* The text option of that name; NULL if it has no value, or the command has no such option. */
static const char *value_of(const struct option_spec *specs, const char *name)
{
    for (const struct option_spec *s = specs; s->name != NULL; s++) {
        if (strcmp(s->name, name) == 0) {
            return *(const char **)s->to;
        }
    }
    return NULL;
}

static enum cli_effect effect_of(const struct cli_command *command, const char *subcommand)
{
    char word[32];

    (void)snprintf(word, sizeof(word), "|%s|", subcommand);
    if (command->guard.reading != NULL && strchr(subcommand, '|') == NULL &&
        strstr(command->guard.reading, word) != NULL) {
        return CLI_READS;
    }
    return command->guard.effect;
}

/* `status` and `get` follow AVOCADO_CLUSTER, but these commands act on the nearest folder. So the
 * user may have been looking at another cluster than the one that they would change. */
static int check_environment(const struct cli *c, const char *command, const char *dir)
{
    const char *yaml = getenv("AVOCADO_CLUSTER");
    char ca[PATH_MAX];

    (void)snprintf(ca, sizeof(ca), "%s/ca/ca.crt", dir);
    if (yaml == NULL || access(yaml, R_OK) != 0 || access(ca, R_OK) != 0 ||
        owner_is_client_of(yaml, ca) || owner_is_outdated_client(yaml, dir)) {
        return CLI_OK;
    }
    return cli_fail(c, CLI_USAGE, "USAGE",
                    "'%s' would act on the cluster in %s, but AVOCADO_CLUSTER names another one "
                    "(%s); say with --dir which one you mean",
                    command, dir, yaml);
}

static int check_copy(const struct cli *c, const char *command, const char *dir, bool changes)
{
    if (!folder_is_copy(dir)) {
        return CLI_OK;
    }
    if (!changes) {
        cli_error("warning: %s is a copy; what follows is about its original, which runs on this "
                  "machine",
                  dir);
        return CLI_OK;
    }
    return cli_fail(c, CLI_REFUSED, "CLONE",
                    "%s is a copy of a folder whose cluster runs on this machine, and '%s' would "
                    "act on that cluster. If you mean it, give the original folder with --dir. To "
                    "use the copy, stop the original first",
                    dir, command);
}

/* Keeps a command from acting on another cluster than the user has in mind. `names_dir` says that
 * the command line has a --dir. Returns an exit code. */
static int guard(const struct cli *c, const char *command, enum cli_effect effect,
                 const struct option_spec *specs, bool names_dir)
{
    const char *yaml = getenv("AVOCADO_CLUSTER"), *key = value_of(specs, "owner-key");
    const bool names_client = c->cluster != NULL || (yaml != NULL && yaml[0] != '\0');
    const char *dir = cli_nearest_dir();
    char folder[PATH_MAX];
    int code = CLI_OK;

    if (names_dir) {
        dir = c->dir != NULL ? c->dir : value_of(specs, "dir");
    } else if (key != NULL) {
        /* The CAS refuses the key of another cluster, so only a copy is a danger. */
        if (names_client || value_of(specs, "cas") != NULL) {
            return CLI_OK;
        }
        (void)snprintf(folder, sizeof(folder), "%s", key);
        dir = dirname(folder);
    }
    switch (effect) {
    case CLI_CHANGES_CLUSTER:
    case CLI_CHANGES_MACHINE:
        if (!names_dir && key == NULL) {
            code = c->cluster != NULL ? owner_check_cluster(c, dir)
                                      : check_environment(c, command, dir);
        }
        if (code == CLI_OK && effect == CLI_CHANGES_CLUSTER) {
            code = check_copy(c, command, dir, true);
        }
        break;
    case CLI_CHANGES_KEYS:
    case CLI_READS:
        if (names_dir || !names_client) {
            code = check_copy(c, command, dir, effect == CLI_CHANGES_KEYS);
        }
        break;
    case CLI_STANDS_ALONE:
        break;
    }
    return code;
}

/* The folder of a named client or key, if that is an owner's. Otherwise the nearest one. */
static const char *folder_of(const char *file, char to[static PATH_MAX])
{
    const char *slash = file == NULL ? NULL : strrchr(file, '/');
    const int n = slash == NULL ? 0 : (int)(slash - file);

    if (n == 0 || snprintf(to, PATH_MAX, "%.*s/machine.json", n, file) >= PATH_MAX ||
        access(to, F_OK) != 0) {
        return cli_nearest_dir();
    }
    to[n] = '\0';
    return to;
}

/* Whether the command will probably connect. If it does so anyway, it logs in at that time. */
static bool expects_connection(const struct cli_command *command, const struct option_spec *specs,
                               const char *operand)
{
    for (const struct option_spec *s = specs; s->name != NULL; s++) {
        const bool needs_no_cluster =
            strcmp(s->name, "offline") == 0 || strcmp(s->name, "verify") == 0;

        if (needs_no_cluster && *(const bool *)s->to) {
            return false;
        }
    }
    return strcmp(command->name, "attest") != 0 && strcmp(command->name, "measure") != 0 &&
           strcmp(operand, "settings") != 0;
}

static void use_jump_host(const struct cli *c, const struct cli_command *command,
                          const struct option_spec *specs, const char *operand)
{
    const char *dir = value_of(specs, "dir"), *key = value_of(specs, "owner-key");
    char folder[PATH_MAX];

    tunnel_choose(c,
                  dir != NULL ? dir : folder_of(key != NULL ? key : cli_cluster_path(c), folder));
    if (expects_connection(command, specs, operand)) {
        tunnel_open();
    }
}

bool cli_parse(struct cli *c, const struct cli_line *line, int argc, char **argv, int *ret_rest,
               int *ret_exit)
{
    const struct cli_command *command = cli_command_named(c, line->command);
    struct option_spec specs[OPTIONS_MAX + 1] = {0};
    struct option_error why;
    bool names_dir = c->dir != NULL;
    const char *default_dir, *subcommand = argv[0];
    int rest;

    merge_options(c, line->specs, specs);
    default_dir = value_of(specs, "dir");
    if (!options_parse(argc, argv, specs, false, &rest, &why)) {
        *ret_exit =
            cli_fail(c, CLI_USAGE, "USAGE", "%s; see avocado %s --help", why.text, line->command);
        return false;
    }
    if (c->help) {
        print_help(command, specs);
        *ret_exit = CLI_OK;
        return false;
    }
    if (argc - rest < line->operands_min || argc - rest > line->operands_max) {
        *ret_exit = cli_fail(c, CLI_USAGE, "USAGE", "usage: avocado %s %s", command->name,
                             command->synopsis);
        return false;
    }
    cas_link_set_timeout(c->timeout_ms);
    /* A subcommand with options of its own takes the place of the command in `argv`. */
    if (strcmp(subcommand, line->command) == 0) {
        subcommand = rest < argc ? argv[rest] : "";
    }
    names_dir |= value_of(specs, "dir") != default_dir;
    *ret_exit = guard(c, line->command, effect_of(command, subcommand), specs, names_dir);
    if (*ret_exit != CLI_OK) {
        return false;
    }
    if (c->dir != NULL) {
        *ret_exit = choose_client(c, line->command);
        if (*ret_exit != CLI_OK) {
            return false;
        }
    }
    use_jump_host(c, command, specs, rest < argc ? argv[rest] : "");
    *ret_rest = rest;
    return true;
}
