// SPDX-License-Identifier: Apache-2.0
#include "cli/help.h"
#include "cli/commands.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

enum { WORD_MAX = 16 }; /* a longer word resembles no command */

/* What users of Redis, etcd and service managers type, between blanks, and our word for it. */
static const struct {
    const char *theirs, *ours;
} synonyms[] = {
    {" set write ", "put"},
    {" setex psetex lease ", "put --ttl"},
    {" setnx ", "putnx"},
    {" mset ", "mput"},
    {" read ", "get"},
    {" delete remove rm unlink ", "del"},
    {" keys list ls range ", "scan"},
    {" exists ttl pttl strlen ", "stat"},
    {" persist pexpire ", "expire"},
    {" incrby decr decrby ", "incr"},
    {" multi exec transaction ", "txn"},
    {" start ", "up"},
    {" stop shutdown ", "down"},
    {" info ping health endpoint cluster ", "status"},
    {" monitor ", "top"},
    {" auth ", "login"},
    {" acl role user ", "policy"},
    {" save bgsave snapshot ", "backup"},
    {" dump ", "export"},
    {" version ", "--version"},
    {" hlep hepl halp hel ", "help"},
};

/* packaging/completion.py takes a line that begins with two blanks and a word for a command. */
static void print_line(const struct cli_command *command)
{
    (void)printf("  %-10s  %.*s\n", command->name, (int)strcspn(command->summary, "."),
                 command->summary);
}

void help_overview(const struct cli *c, const struct option_spec *specs)
{
    static const char *const common[] = {"up", "put", "get", "del", "status", "down", NULL};
    static const char *const titles[CLI_GROUPS] = {
        [CLI_DATA] = "Data",
        [CLI_CLUSTER] = "Cluster",
        [CLI_ACCESS] = "Access",
        [CLI_BACKUP] = "Backup",
        [CLI_ATTESTATION] = "Attestation",
        [CLI_INTERNAL] = "Internal commands",
    };

    (void)puts("usage: avocado [OPTION...] COMMAND [OPTION...] [OPERAND...]\n\nCommon commands:");
    for (const char *const *name = common; *name != NULL; name++) {
        print_line(cli_command_named(c, *name));
    }
    (void)puts("\nThree ways to create a cluster:\n"
               "- on this machine, to try it:   avocado up\n"
               "- on machines that you trust:   avocado init, then avocado join on each\n"
               "- on untrusted machines (TEE):  avocado owner init, then avocado host on each,\n"
               "                                then avocado owner bootstrap");
    for (enum cli_group group = 0; group < CLI_GROUPS; group++) {
        (void)printf("\n%s:\n", titles[group]);
        for (const struct cli_command *command = c->commands; command->name != NULL; command++) {
            if (command->group == group) {
                print_line(command);
            }
        }
    }
    (void)puts("\nOptions, before or after the command:");
    options_print(specs);
    (void)puts("\n"
               "Exit codes:\n"
               "  0  success\n"
               "  1  the key does not exist, or a comparison failed\n"
               "  2  wrong arguments or input\n"
               "  3  the cluster is unavailable\n"
               "  4  unknown outcome: the write may or may not have happened\n"
               "  5  refused, for example for lack of rights\n"
               "  6  data is damaged or was tampered with\n"
               "  7  the cluster admits more programs than 'verify' expects\n\n"
               "The CAS is the configuration and attestation service. It checks each machine\n"
               "that joins, issues certificates, and keeps the list of nodes.\n"
               "A TEE (trusted execution environment) is hardware that protects a program from\n"
               "the machine's administrator: Intel SGX, Intel TDX or AMD SEV-SNP.\n"
               "The owner is whoever has the key that may change the cluster.\n\n"
               "'avocado help COMMAND' shows a command's operands and options.");
}

int help_command(struct cli *c, const struct option_spec *specs, int argc, char **argv)
{
    const struct cli_command *command;
    struct option_error why;
    int rest;

    if (!options_parse(argc, argv, specs, true, &rest, &why) || rest == argc ||
        strcmp(argv[rest], "help") == 0) {
        help_overview(c, specs);
        return CLI_OK;
    }
    command = cli_command_named(c, argv[rest]);
    if (command == NULL) {
        return help_unknown(c, argc - rest, argv + rest);
    }
    /* Only the command knows its options. With `help` set it prints them and does nothing else. */
    c->help = true;
    return command->run(c, rest + 1 < argc && argv[rest + 1][0] != '-' ? 2 : 1, argv + rest);
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Damerau-Levenshtein distance (optimal string alignment); 0 for a prefix of `name`. */
static size_t distance(const char *word, const char *name)
{
    size_t d[WORD_MAX + 1][WORD_MAX + 1], n = strnlen(word, WORD_MAX), m = strnlen(name, WORD_MAX);

    if (n >= 2 && strncmp(word, name, n) == 0) {
        return 0;
    }
    for (size_t i = 0; i <= n; i++) {
        for (size_t j = 0; j <= m; j++) {
            d[i][j] = i == 0 || j == 0 ? i + j
                                       : least(least(d[i - 1][j], d[i][j - 1]) + 1,
                                               d[i - 1][j - 1] + (word[i - 1] != name[j - 1]));
            if (i > 1 && j > 1 && word[i - 1] == name[j - 2] && word[i - 2] == name[j - 1]) {
                d[i][j] = least(d[i][j], d[i - 2][j - 2] + 1);
            }
        }
    }
    return d[n][m];
}

/* The synonym of `typed`, else the nearest commands as "a' or 'b"; NULL if none is near. */
static const char *suggest(const struct cli *c, const char *typed, char *to, size_t size)
{
    char word[WORD_MAX + 1] = "", blanked[WORD_MAX + 3];
    size_t n = strlen(typed), best = n > 4 ? 2 : 1, used = 0;

    if (n > WORD_MAX) {
        return NULL;
    }
    for (size_t i = 0; i < n; i++) {
        word[i] = (char)tolower((unsigned char)typed[i]);
    }
    if (cli_command_named(c, word) != NULL) {
        return cli_command_named(c, word)->name;
    }
    (void)snprintf(blanked, sizeof(blanked), " %s ", word);
    for (size_t i = 0; i < countof(synonyms); i++) {
        if (strstr(synonyms[i].theirs, blanked) != NULL) {
            return synonyms[i].ours;
        }
    }
    for (const struct cli_command *command = c->commands; command->name != NULL; command++) {
        size_t d = distance(word, command->name);

        if (d < best) {
            best = d;
            used = 0;
        }
        if (d == best && used < size) {
            used += (size_t)snprintf(to + used, size - used, "%s%s", used == 0 ? "" : "' or '",
                                     command->name);
        }
    }
    return used == 0 ? NULL : to;
}

int help_unknown(struct cli *c, int argc, char **argv)
{
    char names[128];
    const char *meant = suggest(c, argv[0], names, sizeof(names));

    /* No command will parse the options behind the word. */
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        c->json = c->json || strcmp(argv[i], "--json") == 0;
    }
    if (meant == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "no command '%s'; see avocado --help", argv[0]);
    }
    return cli_fail(c, CLI_USAGE, "USAGE", "no command '%s'; did you mean '%s'? See avocado --help",
                    argv[0], meant);
}
