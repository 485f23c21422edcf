// SPDX-License-Identifier: Apache-2.0
/*
 * The command line of Avocado: founds and stops clusters on this machine, and reads and writes keys
 * of any cluster that a client.yaml describes. Options of the program may stand before or after the
 * command. docs/reference/man/avocado.1
 */
#include "admin/cli.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

const struct cli_command cli_commands[] = {
    {"up", "[--dir D] [--nodes N] [OPTION...]",
     "Starts a cluster of N replicas on this machine, in software mode: NOT PROTECTED.", cmd_up},
    {"init", "--listen HOST:PORT [--dir D] [OPTION...]",
     "Begins a cluster of several machines: starts its CAS here. NOT PROTECTED without --accept.",
     cmd_init},
    {"join", "HOST:PORT --invite FILE|TEXT [--dir D] [OPTION...]",
     "Makes this machine a node of the cluster whose CAS is at HOST:PORT.", cmd_join},
    {"login", "HOST:PORT --invite FILE|TEXT [--out client.yaml] [--client NAME]",
     "Gets a client its key and a certificate, which then renews itself.", cmd_login},
    {"invite", "[new | list | revoke ID] [OPTION...]",
     "Makes, shows or ends the invites with which machines join and clients log in.", cmd_invite},
    {"quorum", "[remove HOST:PORT | keys FILE [--need M]] [OPTION...]",
     "Shows the members of the CAS, removes one, or names the keys that recover it.", cmd_quorum},
    {"recover", "[HOST:PORT --code TEXT] [--key FILE,...] [OPTION...]",
     "Brings a lost CAS back from the living nodes, with all data and identities.", cmd_recover},
    {"down", "[--dir D]",
     "Stops the cluster in D. Its data is in the replicas' memory and ends "
     "with them, unless it is durable. "
     "In a folder of 'init' or 'join' it stops this machine's part.",
     cmd_down},
    {"restart", "[--dir D]",
     "Restarts the nodes of the cluster in D one after the other while it serves; nothing is lost.",
     cmd_restart},
    {"upgrade", "[--dir D] --to FOLDER [--hold] | --back | --finish",
     "Exchanges the programs of the cluster in D node by node while it serves; nothing is lost.",
     cmd_upgrade},
    {"status", "[--dir D | --cluster FILE]",
     "Shows every node. Exit code 0 if a majority is up, else 3.", cmd_status},
    {"ready", "[--dir D]",
     "Tells a probe whether this machine's node may vote: exit code 0, else 3.", cmd_ready},
    {"top", "[--dir D | --cluster FILE] [--keys] [OPTION...]",
     "Shows load, latency, memory and alarms of every node, live in the terminal.", cmd_top},
    {"console", "[--dir D | --cluster FILE] [--port P] [OPTION...]",
     "Serves a page on loopback with the live state of the cluster.", cmd_console},
    {"member",
     "list | add [N] | remove N | replace N [BY] | factor R | lost N | "
     "replace-after SECONDS | accept-loss",
     "Shows or changes who belongs to the cluster in --dir, while it serves.", cmd_member},
    {"policy", "new [SW] | show | edit | set FILE | revoke CLIENT | audit | explain FILE",
     "Shows or replaces the rules of the CAS of the cluster in --dir; revokes; shows what was "
     "done; explains which rules evidence meets.",
     cmd_policy},
    {"verify", "CAS_ADDRESS --measurement HEX | --policy FILE | --ca FILE [--out client.yaml]",
     "Is this the CAS of a cluster that runs what we want? Stores its CA and a client's identity.",
     cmd_verify},
    {"renew", "[--cluster FILE | --dir D] [--cas HOST:PORT]",
     "Gets a new key and certificate for the client in client.yaml, before the present one ends.",
     cmd_renew},
    {"supervise", "[--dir D] [--restart yes|no]",
     "Keeps the members of a cluster on this machine running; 'up' starts it.", cmd_supervise},
    {"put", "[--key-hex] KEY VALUE | KEY - | --value-file FILE KEY",
     "Writes a value; '-' reads it from standard input. With --ttl the key expires.", cmd_put},
    {"get", "[--key-hex] KEY",
     "Prints the value, byte for byte; a newline is added only on a terminal.", cmd_get},
    {"del", "[--key-hex] KEY... | --prefix P --yes",
     "Deletes keys, or all that begin with P; also succeeds when there is none.", cmd_del},
    {"stat", "[--key-hex] KEY", "Shows the version, the length and the time to live of a key.",
     cmd_stat},
    {"expire", "[--key-hex] KEY TIME | KEY never",
     "Lets a key expire after TIME (30s, 10m, 7d), or makes it last.", cmd_expire},
    {"cas", "[--key-hex] KEY OLD NEW",
     "Writes NEW if the key holds OLD. Exit code 1 if it does not: nothing was done.", cmd_rmw},
    {"putnx", "[--key-hex] KEY VALUE", "Writes the value if there is none; else exit code 1.",
     cmd_rmw},
    {"incr", "[--key-hex] KEY [N]", "Adds N (1; may be negative) and prints the sum.", cmd_rmw},
    {"append", "[--key-hex] KEY VALUE", "Writes behind the value; prints the new length.", cmd_rmw},
    {"getset", "[--key-hex] KEY VALUE", "Writes the value and prints the one before, if any.",
     cmd_rmw},
    {"delif", "[--key-hex] KEY OLD", "Deletes the key if it holds OLD; else exit code 1.", cmd_rmw},
    {"mget", "[--key-hex] KEY...", "Prints KEY<tab>VALUE for every key that there is.", cmd_mget},
    {"mput", "[--key-hex] KEY VALUE [KEY VALUE]...",
     "Writes several keys, each by itself: all, some or none may succeed. See 'txn'.", cmd_mput},
    {"txn", "[FILE]",
     "Runs the lines of FILE or standard input as one transaction: get KEY, put KEY VALUE, "
     "del KEY, incr KEY [N], scan PREFIX, expect KEY VALUE, expect-absent KEY. "
     "Exit code 1 if an expectation fails: nothing was done.",
     cmd_txn},
    {"scan",
     "[START [END]] [--prefix P] [--limit N] [--reverse] [--values] [--cursor C] [--snapshot]",
     "Prints the keys from START up to, but not, END in bytewise order.", cmd_scan},
    {"export", "[START [END]] [--prefix P] [--snapshot]",
     "Prints the keys and values so that 'import' brings back every byte.", cmd_export},
    {"import", "[--raw] [--coordinator N] FILE",
     "Writes what 'export' or 'scan --values --json' printed, or lines KEY<tab>VALUE; '-' is "
     "standard input.",
     cmd_import},
    {"check", "[--raw] [--coordinator N] FILE",
     "Reads every key of such a FILE and compares; exit code 1 if one is missing or differs.",
     cmd_check},
    {"backup", "FILE [--since OLD] [--to KEYS] | --verify FILE [--key KEY] | --scheduled D",
     "Saves all keys while the store serves, sealed for recovery keys; '-' is standard output.",
     cmd_backup},
    {"restore", "FILE [--key KEY] [--prefix P] [--existing refuse|keep|replace]",
     "Checks all of a backup, then writes it into the cluster; '-' is standard input.",
     cmd_restore},
    {"attest",
     "show FILE | verify --kind KIND --evidence FILE --collateral DIR [OPTION...] "
     "| fetch [SET] --collateral DIR [OPTION...] | list --collateral DIR | found "
     "DIR",
     "Explains evidence of a TEE, or verifies it offline (exit code 5 if a rule "
     "fails); fetches the vendors' collateral; makes a root "
     "of software evidence.",
     cmd_attest},
    {"measure", "FILE...",
     "Prints what a policy must name for programs, SGX enclaves (SIGSTRUCT files) and guests.",
     cmd_measure},
    {"doctor", "[--for software|sgx|snp|tdx]",
     "Explains what this machine offers, and what is missing for each TEE.", cmd_doctor},
    {NULL, NULL, NULL, NULL},
};

static void print_usage(const struct option_spec *specs)
{
    (void)puts("usage: avocado [OPTION...] COMMAND [OPTION...] [OPERAND...]\n");
    for (const struct cli_command *c = cli_commands; c->name != NULL; c++) {
        (void)printf("  %-9s ", c->name);
        print_wrapped(12, c->summary);
    }
    (void)puts("\nOptions, before or after the command ('avocado COMMAND --help' shows more):");
    options_print(specs);
    (void)putchar('\n');
    print_wrapped(
        0, "Exit codes: 0 done, 1 no such key or compare failed, 2 wrong usage, 3 unavailable, "
           "4 outcome unknown, 5 refused, 6 integrity.");
}

int main(int argc, char **argv)
{
    struct cli c = {0};
    bool version = false;
    struct option_spec specs[CLI_COMMON_OPTIONS + 2] = {0};
    const struct cli_command *command;
    struct option_error why;
    int rest, code;

    (void)signal(SIGPIPE, SIG_IGN);
    specs[cli_common_options(&c, specs)] = (struct option_spec){
        "version", NULL, "print the version", OPTION_FLAG, &version, 0, 0, NULL};
    if (!options_parse(argc, argv, specs, true, &rest, &why)) {
        return cli_fail(&c, CLI_USAGE, "USAGE", "%s; see avocado --help", why.text);
    }
    if (version) {
        (void)printf("avocado %s\n", avo_version());
        return CLI_OK;
    }
    if (c.help || (rest < argc && strcmp(argv[rest], "help") == 0)) {
        print_usage(specs);
        return CLI_OK;
    }
    if (rest == argc) {
        print_usage(specs);
        return CLI_USAGE;
    }
    command = cli_command_named(argv[rest]);
    if (command == NULL) {
        return cli_fail(&c, CLI_USAGE, "USAGE", "no command '%s'; see avocado --help", argv[rest]);
    }
    code = command->run(&c, argc - rest, argv + rest);
    /* Output that nobody could read must not look like success. */
    if (fflush(stdout) != 0 || ferror(stdout)) {
        cli_error("standard output could not be written");
        return code == CLI_OK ? CLI_UNAVAILABLE : code;
    }
    return code;
}
