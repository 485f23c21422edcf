// SPDX-License-Identifier: Apache-2.0
/*
 * The command line of Avocado: starts and stops clusters on this machine, and reads and writes keys
 * of any cluster that a client.yaml describes. Options of the program may stand before or after the
 * command. docs/reference/man/avocado.1
 */
#include "cli/commands.h"
#include "cli/help.h"
#include "daemons/resolver/resolver.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

/* Within a group, the commands that are used most come first. */
static const struct cli_command cli_commands[] = {
    {CLI_DATA, "put", "[--key-hex] KEY VALUE | KEY - | --value-file FILE KEY",
     "Writes a value, which expires if --ttl is given. '-' reads the value from standard input.",
     cmd_put},
    {CLI_DATA, "get", "[--key-hex] [--db N] KEY",
     "Prints a value. A string comes byte for byte; a newline is added only on a terminal. "
     "A collection has one line for each element.",
     cmd_get},
    {CLI_DATA, "del", "[--key-hex] KEY... | --prefix P --yes",
     "Deletes the given keys, or all keys with a prefix. A missing key is not an error.", cmd_del},
    {CLI_DATA, "scan",
     "[START [END]] [--prefix P] [--limit N] [--reverse] [--values] [--cursor C] [--snapshot]",
     "Lists keys in bytewise order. The range includes START and excludes END.", cmd_scan},
    {CLI_DATA, "watch", "KEY [--after V] | --prefix P [--keys-only] [--count N]",
     "Prints the changes of a key or a prefix as they happen.", cmd_watch},
    {CLI_DATA, "stat", "[--key-hex] [--db N] KEY",
     "Shows the version, the size and the time to live of a key.", cmd_stat},
    {CLI_DATA, "expire", "[--key-hex] KEY TIME | KEY never",
     "Sets or removes the time to live of a key. TIME is like 30s, 10m or 7d.", cmd_expire},
    {CLI_DATA, "incr", "[--key-hex] KEY [N]",
     "Adds to a number and prints the sum. N is 1 unless given, and may be negative.", cmd_rmw},
    {CLI_DATA, "cas", "[--key-hex] KEY OLD NEW",
     "Writes a value if the key holds the expected one (compare-and-set). Otherwise nothing is "
     "done, and the exit code is 1.",
     cmd_rmw},
    {CLI_DATA, "putnx", "[--key-hex] KEY VALUE",
     "Writes a value if the key does not exist. Otherwise the exit code is 1.", cmd_rmw},
    {CLI_DATA, "append", "[--key-hex] KEY VALUE", "Appends to a value and prints the new length.",
     cmd_rmw},
    {CLI_DATA, "getset", "[--key-hex] KEY VALUE",
     "Writes a value and prints the previous one, if any.", cmd_rmw},
    {CLI_DATA, "delif", "[--key-hex] KEY OLD",
     "Deletes a key if it holds the expected value. Otherwise the exit code is 1.", cmd_rmw},
    {CLI_DATA, "mget", "[--key-hex] KEY...",
     "Reads several keys. Prints KEY<tab>VALUE for each key that exists.", cmd_mget},
    {CLI_DATA, "mput", "[--key-hex] KEY VALUE [KEY VALUE]...",
     "Writes several keys, but not atomically. All, some or none may succeed; see 'txn'.",
     cmd_mput},
    {CLI_DATA, "txn", "[FILE]",
     "Runs several commands as one transaction. They are the lines of FILE or standard input: "
     "get KEY, put KEY VALUE, del KEY, incr KEY [N], scan PREFIX, expect KEY VALUE, "
     "expect-absent KEY. Exit code 1 if an expectation fails: nothing was done.",
     cmd_txn},
    {CLI_CLUSTER, "up", "[--dir D] [--nodes N] [OPTION...]",
     "Starts a cluster on this machine, in software mode: NOT PROTECTED.", cmd_up},
    {CLI_CLUSTER, "status", "[--dir D | --cluster FILE]",
     "Shows the health of the cluster and its nodes. The exit code is 0 if it has a quorum, and "
     "3 if not.",
     cmd_status},
    {CLI_CLUSTER, "down", "[--dir D]",
     "Stops the cluster; its data is lost unless it is durable. In a folder of 'init' or 'join' "
     "it stops this machine's part.",
     cmd_down},
    {CLI_CLUSTER, "init", "--listen HOST:PORT [--dir D] [OPTION...]",
     "Creates a cluster of machines: NOT PROTECTED without --accept. Starts its configuration "
     "and attestation service (CAS) here.",
     cmd_init},
    {CLI_CLUSTER, "join", "HOST:PORT --invite FILE|TEXT [--dir D] [OPTION...]",
     "Makes this machine a node of a cluster. HOST:PORT is the address that 'avocado init' "
     "printed.",
     cmd_join},
    {CLI_CLUSTER, "gateway", "[on [--names LIST] [--port P] | off] [--dir D] [OPTION...]",
     "Prints the URL for Redis clients of a cluster of machines. 'on' starts a gateway on each "
     "machine, or changes their names and port.",
     cmd_gateway},
    {CLI_CLUSTER, "owner",
     "init --accept FILE [OPTION...] | bootstrap | upgrade FILE | replace [VM...] | "
     "accept FILE... | firmware | emergency --for TIME --reason TEXT | settings",
     "Creates a cluster on hosts that you do not trust. It runs on your own machine, for SGX, "
     "confidential VMs or Kubernetes. 'init' makes keys and policy, 'settings' tells again how to "
     "start the hosts, 'bootstrap' verifies them and prints the URL for Redis clients, "
     "'upgrade' moves the machines to a new release one at a time, 'replace' recreates VMs "
     "one at a time, 'firmware' shows and accepts a cloud's new firmware, "
     "'accept' replaces the programs that the cluster admits, and 'emergency' admits "
     "demoted firmware for a limited time.",
     cmd_owner},
    {CLI_CLUSTER, "host", "CAS_LIST --owner HEX --bundle DIR [OPTION...]",
     "Runs this machine's enclaves for 'avocado owner'. It takes no key and no invite.", cmd_host},
    {CLI_INTERNAL, "guests",
     "init --cas LIST --nodes LIST --accept FILE | found | accept FILE | settings",
     "Does the steps of 'owner' for confidential VMs one by one. 'found' ends as soon as the CAS "
     "serves, and adds no user; gateways demand certificates of their clients.",
     cmd_guests},
    {CLI_CLUSTER, "top", "[--dir D | --cluster FILE] [--keys] [OPTION...]",
     "Shows load, latency, memory and alarms, live in the terminal.", cmd_top},
    {CLI_CLUSTER, "console", "[--dir D | --cluster FILE] [--port P] [OPTION...]",
     "Serves a page on loopback with the live state of the cluster.", cmd_console},
    {CLI_CLUSTER, "exporter", "[--dir D | --cluster FILE] [--listen [IP:]PORT] [OPTION...]",
     "Serves the metrics of the whole cluster for Prometheus. It needs a client with the right "
     "'status'.",
     cmd_exporter},
    {CLI_CLUSTER, "member",
     "list | add [N] | remove N | replace N [BY] | cancel N | factor R | lost N | "
     "zone MEMBER=ZONE... | replace-after SECONDS | accept-loss",
     "Lists, adds, removes or replaces nodes while the cluster serves. A change first says what it "
     "will cost, and is refused if the data would not fit. 'cancel' stops a removal.",
     cmd_member},
    {CLI_CLUSTER, "quorum", "[remove HOST:PORT | keys FILE [--need M]] [OPTION...]",
     "Shows or removes members of the CAS, or names its recovery keys.", cmd_quorum},
    {CLI_BACKUP, "journal", "[list | export ID FOLDER | discard ID | dismiss] [OPTION...]",
     "Manages journals that were set aside after a power cut. They may hold writes that the "
     "cluster lacks.",
     cmd_journal},
    {CLI_CLUSTER, "grow", "[--host-memory N] [--enclave-memory N] [--value-max N] [--groups G]",
     "Raises limits, or spreads the keys over all nodes. The cluster serves meanwhile.", cmd_grow},
    {CLI_CLUSTER, "restart", "[--dir D]",
     "Restarts the nodes one by one while the cluster serves. Nothing is lost.", cmd_restart},
    {CLI_CLUSTER, "eviction", "[--dir D] [POLICY [PREFIX...]]",
     "Shows or sets which keys a full store deletes. POLICY is noeviction, allkeys-lru, "
     "volatile-lru or volatile-ttl; with prefixes, only such keys are evicted.",
     cmd_eviction},
    {CLI_CLUSTER, "upgrade", "[--dir D] --to FOLDER [--hold] | --back | --finish",
     "Upgrades the cluster node by node while it serves. Nothing is lost.", cmd_upgrade},
    {CLI_CLUSTER, "ready", "[--dir D]",
     "Checks whether this machine is ready, for probes. The exit code is 0 if it is, and 3 if not.",
     cmd_ready},
    {CLI_INTERNAL, "supervise", "[--dir D] [--restart yes|no]",
     "Keeps this machine's processes running; 'up' starts it.", cmd_supervise},
    {CLI_INTERNAL, "kubernetes", "control | status | keys | invite | leave [OPTION...]",
     "Applies the values of the Helm chart; its pods run this.", cmd_kubernetes},
    {CLI_ACCESS, "client",
     "add NAME [RULE...] | list | show NAME | grant NAME [RULE...] | rotate NAME | revoke NAME "
     "| pause | resume",
     "Adds, lists and revokes clients, and sets what they may do. A RULE is RIGHTS:PREFIX, as "
     "read,scan:orders/. 'grant' replaces a client's rules, and 'rotate' its keys and password. "
     "'pause' blocks all applications, for example during a restore.",
     cmd_client},
    {CLI_ACCESS, "audit", "[--follow] [--after CURSOR] [--user NAME] [--prefix P] [OPTION...]",
     "Prints the access log: who has logged in, and what they did. The policy turns it on, and "
     "reading it needs the right 'audit'.",
     cmd_access_log},
    {CLI_ACCESS, "login", "[HOST:PORT] [--invite FILE|TEXT] [--out client.yaml] [--client NAME]",
     "Creates a client's key and certificate. The library renews them automatically.", cmd_login},
    {CLI_ACCESS, "invite", "[new | list | revoke ID] [OPTION...]",
     "Makes, lists or revokes invites for machines and clients.", cmd_invite},
    {CLI_ACCESS, "policy",
     "new [SW] | show | edit | set FILE | revoke CLIENT | audit | explain FILE",
     "Shows or changes the policy, and prints the audit log. 'explain' tells which "
     "of its rules some evidence meets.",
     cmd_policy},
    {CLI_ACCESS, "renew", "[--cluster FILE | --dir D] [--cas HOST:PORT]",
     "Renews a client's key and certificate. The current certificate must not have expired.",
     cmd_renew},
    {CLI_ACCESS, "rotate",
     "ca [--now] | owner | recovery [--keys FILE [--need M]] | journals | all",
     "Replaces a key of the cluster while it serves. 'journals' are the keys of a durable "
     "cluster's disks. After a leak, 'all' replaces each of them at once.",
     cmd_rotate},
    {CLI_BACKUP, "backup",
     "FILE [--since OLD] [--to KEYS] | --verify FILE [--key KEY] | --scheduled D",
     "Saves all keys, encrypted, while the cluster serves. The recovery keys open the file; '-' "
     "is standard output.",
     cmd_backup},
    {CLI_BACKUP, "restore",
     "FILE [--key KEY] [--prefix P] [--existing refuse|keep|replace] [--rehearse]",
     "Verifies a backup and restores it into the cluster. '-' is standard input. Of a folder or "
     "s3://BUCKET/PREFIX it takes the newest backup that the key opens.",
     cmd_restore},
    {CLI_BACKUP, "export", "[START [END]] [--prefix P] [--snapshot] [--rdb]",
     "Prints keys and values in a lossless format for 'import'.", cmd_export},
    {CLI_BACKUP, "import", "[--format F] [--header] [OPTION...] FILE|redis://HOST",
     "Loads data from Redis, an export, CSV, TSV or 'scan --values'. The output of a scan may "
     "be JSON or KEY<tab>VALUE lines. An invalid file is refused before anything is written; "
     "'-' is standard input. Redis' data is an RDB file, an append-only folder, or a running "
     "server or cluster, which is followed until Ctrl-C; its password goes in REDISCLI_AUTH.",
     cmd_import},
    {CLI_BACKUP, "check", "[--repair] [--prefix P] | [--format F] [OPTION...] FILE|URL",
     "Finds broken objects, or compares with a file or a Redis. Exit code 6 if an object is "
     "broken. The source is one that 'import' takes; exit code 1 if a key is missing or differs.",
     cmd_check},
    {CLI_BACKUP, "recover", "[HOST:PORT --code TEXT] [--key FILE,...] [OPTION...]",
     "Recovers a lost CAS from the nodes. All data and identities are preserved.", cmd_recover},
    {CLI_ATTESTATION, "doctor", "[--for software|sgx|snp|tdx]",
     "Checks this machine's settings and its support for TEEs.", cmd_doctor},
    {CLI_ATTESTATION, "verify",
     "CAS_ADDRESS --accept FILE [--fingerprint HEX] [--ca-out FILE] [OPTION...]",
     "Checks that a cluster admits only the expected code. It needs no key, and exits with 7 if "
     "the policy admits more than FILE. --measurement, --policy and --ca check only the CAS.",
     cmd_verify},
    {CLI_ATTESTATION, "measure", "FILE...",
     "Prints the measurements that a policy must name. FILE is a program, the SIGSTRUCT of an "
     "SGX enclave, a guest's disk image or unified kernel image, or its firmware.",
     cmd_measure},
    {CLI_ATTESTATION, "attest",
     "show FILE | verify --kind KIND --evidence FILE --collateral DIR [OPTION...] "
     "| fetch [SET] --collateral DIR [OPTION...] | list --collateral DIR | found "
     "DIR | make SOURCE --evidence FILE --collateral DIR",
     "Explains or verifies evidence of a TEE, and fetches collateral. 'verify' works offline, "
     "with exit code 5 if a rule fails; 'found' makes a root of software evidence; 'make' "
     "records this machine's evidence.",
     cmd_attest},
    {0},
};

static int run(struct cli *c, int argc, char **argv)
{
    bool version = false;
    struct option_spec specs[CLI_COMMON_OPTIONS + 2] = {0};
    const struct cli_command *command;
    struct option_error why;
    int rest;

    specs[cli_common_options(c, specs)] = (struct option_spec){
        "version", NULL, "print the version", OPTION_FLAG, &version, 0, 0, NULL};
    if (!options_parse(argc, argv, specs, true, &rest, &why)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s; see avocado --help", why.text);
    }
    if (version) {
        (void)printf("avocado %s\n", avo_version());
        return CLI_OK;
    }
    if (c->help || rest == argc) {
        help_overview(c, specs);
        return c->help ? CLI_OK : CLI_USAGE;
    }
    if (strcmp(argv[rest], "help") == 0) {
        return help_command(c, specs, argc - rest, argv + rest);
    }
    command = cli_command_named(c, argv[rest]);
    return command == NULL ? help_unknown(c, argc - rest, argv + rest)
                           : command->run(c, argc - rest, argv + rest);
}

int main(int argc, char **argv)
{
    struct cli c = {.commands = cli_commands};
    int code;

    (void)signal(SIGPIPE, SIG_IGN);
    if (argc == 1 && strcmp(argv[0], RESOLVER_PROGRAM) == 0) { /* The CAS lacks that program. */
        (void)prctl(PR_SET_DUMPABLE, 0);
        resolver_serve();
        return CLI_OK;
    }
    code = run(&c, argc, argv);
    /* Output that nobody could read must not look like success. */
    if (fflush(stdout) != 0 || ferror(stdout)) {
        cli_error("standard output could not be written");
        return code == CLI_OK ? CLI_UNAVAILABLE : code;
    }
    return code;
}
