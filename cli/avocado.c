// SPDX-License-Identifier: Apache-2.0
/*
 * The command line of Avocado: starts and stops clusters on this machine, and reads and writes keys
 * of any cluster that a client.yaml describes. Options of the program may stand before or after the
 * command. docs/reference/man/avocado.1
 */
#include "cli/commands.h"
#include "cli/help.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

/* Within a group, the commands that are used most come first. */
// clang-format off
static const struct cli_command cli_commands[] = {
    {CLI_DATA, "put", "[--key-hex] KEY VALUE | KEY - | --value-file FILE KEY",
     "Sets the value of a key, which expires if --ttl is given. Give '-' as VALUE to read the "
     "value from standard input.",
     cmd_put, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "get", "[--key-hex] [--db N] KEY",
     "Prints the value of a key. A string is printed exactly as it is stored, and a newline is "
     "added only on a terminal. A list, hash or other collection is printed with one element on "
     "each line.",
     cmd_get, {CLI_READS, NULL}},
    {CLI_DATA, "del", "[--key-hex] KEY... | --prefix P --yes",
     "Deletes the given keys, or all keys with a prefix. A missing key is not an error.",
     cmd_del, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "scan",
     "[START [END]] [--prefix P] [--limit N] [--reverse] [--values] [--cursor C] [--snapshot]",
     "Lists keys, sorted by their bytes. The range includes START and excludes END.",
     cmd_scan, {CLI_READS, NULL}},
    {CLI_DATA, "watch", "KEY [--after V] | --prefix P [--keys-only] [--count N]",
     "Prints the changes of a key or a prefix as they happen.", cmd_watch, {CLI_READS, NULL}},
    {CLI_DATA, "stat", "[--key-hex] [--db N] KEY",
     "Shows the version, the size and the time to live of a key.", cmd_stat, {CLI_READS, NULL}},
    {CLI_DATA, "expire", "[--key-hex] KEY TIME | KEY never",
     "Sets or removes the time to live of a key. TIME is a duration such as 30s, 10m or 7d.",
     cmd_expire, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "incr", "[--key-hex] KEY [N]",
     "Adds to the number in a key, and prints the result. N is 1 by default, and may be "
     "negative.",
     cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "cas", "[--key-hex] KEY OLD NEW",
     "Compare-and-set: writes a key only if it has the expected value. If the value is not OLD, "
     "nothing changes and the exit code is 1.",
     cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "putnx", "[--key-hex] KEY VALUE",
     "Writes a key only if it does not exist. If it exists, nothing changes and the exit code "
     "is 1.",
     cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "append", "[--key-hex] KEY VALUE", "Appends to a value and prints the new length.",
     cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "getset", "[--key-hex] KEY VALUE",
     "Writes a value and prints the previous one, if any.", cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "delif", "[--key-hex] KEY OLD",
     "Deletes a key only if it has the expected value. If the value is not OLD, nothing changes "
     "and the exit code is 1.",
     cmd_rmw, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "mget", "[--key-hex] KEY...",
     "Reads several keys. Prints KEY<tab>VALUE for each key that exists.",
     cmd_mget, {CLI_READS, NULL}},
    {CLI_DATA, "mput", "[--key-hex] KEY VALUE [KEY VALUE]...",
     "Writes several keys, but not atomically. Some of the writes may succeed while others "
     "fail. To write all keys or none, use 'avocado txn'.",
     cmd_mput, {CLI_CHANGES_KEYS, NULL}},
    {CLI_DATA, "txn", "[FILE]",
     "Runs several commands as one transaction. The commands are read from FILE or standard "
     "input, one on each line:\n"
     "get KEY\tPrints a value.\n"
     "put KEY VALUE\tWrites a value.\n"
     "del KEY\tDeletes a key.\n"
     "incr KEY [N]\tAdds to a number.\n"
     "scan PREFIX\tLists the keys with this prefix.\n"
     "expect KEY VALUE\tRequires that the key has this value.\n"
     "expect-absent KEY\tRequires that the key does not exist.\n"
     "If a requirement is not met, nothing changes and the exit code is 1.",
     cmd_txn, {CLI_CHANGES_KEYS, NULL}},
    {CLI_CLUSTER, "up", "[--dir D] [--nodes N] [OPTION...]",
     "Starts a cluster on this machine, for development and tests. It runs in software mode, "
     "which is NOT PROTECTED: this machine's administrator can read the data.",
     cmd_up, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_CLUSTER, "status", "[--dir D | --cluster FILE]",
     "Shows the health of the cluster and its nodes. The exit code is 0 if every key can be "
     "read and written, and 3 if not.",
     cmd_status, {CLI_READS, NULL}},
    {CLI_CLUSTER, "down", "[--dir D]",
     "Stops the cluster; its data is lost unless it is durable. If the folder was created by "
     "'avocado init' or 'avocado join', only the processes of this machine stop.",
     cmd_down, {CLI_CHANGES_MACHINE, NULL}},
    {CLI_CLUSTER, "init", "--listen HOST:PORT [--dir D] [OPTION...]",
     "Creates a cluster of machines (NOT PROTECTED without --accept). It starts the cluster's "
     "configuration and attestation service (CAS) on this machine, and prints the 'avocado "
     "join' command for the others. Without --accept, the machines' administrators can read the "
     "data.",
     cmd_init, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_CLUSTER, "join", "HOST:PORT --invite FILE [--dir D] [OPTION...]",
     "Makes this machine a node of a cluster. HOST:PORT is the address that 'avocado init' "
     "printed.",
     cmd_join, {CLI_CHANGES_MACHINE, NULL}},
    {CLI_CLUSTER, "gateway", "[on [--names LIST] [--port P] | off] [--dir D] [OPTION...]",
     "Prints the URL for Redis clients, or turns gateways on or off. A gateway is the proxy "
     "that speaks the Redis protocol. This command is for clusters of 'avocado init'.\n"
     "on\tStarts a gateway on each machine, or changes the gateways' names and port.\n"
     "off\tStops the gateways.",
     cmd_gateway, {CLI_CHANGES_CLUSTER, "||"}},
    {CLI_CLUSTER, "owner",
     "init --accept FILE [OPTION...] | bootstrap | upgrade FILE | replace [VM...] | "
     "accept FILE... | firmware | emergency --for TIME --reason TEXT | diagnose | settings",
     "Creates and manages a cluster on machines that you do not trust. Run it on your own "
     "computer, which keeps the owner's key. The cluster runs in SGX enclaves, in confidential "
     "VMs or on Kubernetes.\n"
     "init\tCreates the keys and the policy, and prints how to start the machines.\n"
     "settings\tPrints those instructions again.\n"
     "bootstrap\tVerifies the started machines, creates the cluster, and prints the URL for "
     "Redis clients.\n"
     "upgrade\tUpgrades the machines to a new release, one at a time.\n"
     "replace\tRecreates the VMs, one at a time.\n"
     "accept\tReplaces the list of programs that may join.\n"
     "firmware\tShows and accepts a cloud's new or outdated firmware.\n"
     "diagnose\tSays why a cloud's VMs fail, and packs a bug report.\n"
     "emergency\tLets machines with outdated firmware join for a limited time.",
     cmd_owner, {CLI_CHANGES_CLUSTER, "|settings|diagnose|"}},
    {CLI_CLUSTER, "host", "CAS_LIST --owner HEX --bundle DIR [OPTION...]",
     "Runs this machine's SGX enclaves in a cluster of 'avocado owner'. 'avocado owner init' "
     "prints the full command. The machine needs no secret key and no invite. CAS_LIST has the "
     "addresses of the configuration and attestation service (CAS).",
     cmd_host, {CLI_CHANGES_MACHINE, NULL}},
    {CLI_INTERNAL, "guests",
     "init --cas LIST --nodes LIST --accept FILE | found | accept FILE | settings",
     "Does the steps of 'owner' for confidential VMs one by one. Prefer 'avocado owner'. "
     "'found' creates the cluster, and returns as soon as the CAS answers. It adds no user, and "
     "Redis clients need certificates.",
     cmd_guests, {CLI_CHANGES_CLUSTER, "|settings|"}},
    {CLI_CLUSTER, "top", "[--dir D | --cluster FILE] [--keys] [OPTION...]",
     "Shows load, latency, memory and alarms, live in the terminal.", cmd_top, {CLI_READS, NULL}},
    {CLI_CLUSTER, "console", "[--dir D | --cluster FILE] [--port P] [OPTION...]",
     "Shows the live state of the cluster in a web browser. The page is served only on "
     "127.0.0.1.",
     cmd_console, {CLI_READS, NULL}},
    {CLI_CLUSTER, "exporter", "[--dir D | --cluster FILE] [--listen [IP:]PORT] [OPTION...]",
     "Serves the metrics of the whole cluster for Prometheus. It needs a client with the right "
     "'status'.",
     cmd_exporter, {CLI_READS, NULL}},
    {CLI_CLUSTER, "member",
     "list | add [N] | remove N | replace N [BY] | cancel N | factor R | lost N | "
     "zone MEMBER=ZONE... | replace-after SECONDS | accept-loss",
     "Lists, adds, removes or replaces nodes without downtime. Each change first prints how "
     "much memory and disk the nodes will use, and is refused if the data would not fit.\n"
     "list\tLists the nodes.\n"
     "add\tAdds a node.\n"
     "remove\tMoves the data of node N to the others, and removes it.\n"
     "replace\tReplaces node N with a new node.\n"
     "cancel\tKeeps node N, which is being removed or replaced.\n"
     "factor\tSets how many nodes store each key: 1, 3, 5 or 7.\n"
     "zone\tAssigns members to availability zones.\n"
     "replace-after\tSets how long a node may be unreachable before it is replaced "
     "automatically.\n"
     "lost\tDeclares that node N and its data will not return.\n"
     "accept-loss\tContinues with the remaining data after a majority of the nodes is lost. "
     "This cannot be undone.",
     cmd_member, {CLI_CHANGES_CLUSTER, "|list|"}},
    {CLI_CLUSTER, "quorum", "[remove HOST:PORT | keys FILE [--need M]] [OPTION...]",
     "Shows or removes members of the CAS, or sets its recovery keys. The CAS is the "
     "configuration and attestation service.\n"
     "remove\tRemoves the member at this address.\n"
     "keys\tSets the public keys whose holders can recover a lost CAS.",
     cmd_quorum, {CLI_CHANGES_CLUSTER, "||list|"}},
    {CLI_BACKUP, "journal", "[list | export ID FOLDER | discard ID | dismiss] [OPTION...]",
     "Manages journals that were set aside after a power cut. A journal is a node's data on "
     "disk. If a durable cluster restarts without one of its nodes, that node's journal may "
     "have writes that the cluster lacks.\n"
     "list\tLists these journals. This is the default.\n"
     "export\tPrints the keys of a journal, for 'avocado import'.\n"
     "discard\tDestroys the key that decrypts a journal.\n"
     "dismiss\tClears the alarms about lost writes.",
     cmd_journal, {CLI_CHANGES_CLUSTER, "||list|export|"}},
    {CLI_CLUSTER, "grow", "[--workers W] [--groups G] [--host-memory N] [OPTION...]",
     "Adds workers or memory, or spreads the keys over more nodes. The cluster stays available "
     "meanwhile.",
     cmd_grow, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_CLUSTER, "restart", "[--dir D] [--durable]",
     "Restarts the nodes one at a time, without downtime or data loss. With --durable, the "
     "cluster flushes each write before its reply from then on.",
     cmd_restart, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_CLUSTER, "eviction", "[--dir D] [POLICY [PREFIX...]]",
     "Shows or sets which keys are deleted when memory is full. POLICY is one of:\n"
     "noeviction\tDeletes nothing, and refuses writes. This is the default.\n"
     "allkeys-lru\tDeletes the least recently used keys.\n"
     "volatile-lru\tThe same, but only keys with a time to live.\n"
     "volatile-ttl\tDeletes the keys that expire soonest.\n"
     "If you give prefixes, only keys that begin with one of them are deleted. Without any, "
     "the earlier prefixes stay.",
     cmd_eviction, {CLI_CHANGES_CLUSTER, "||"}},
    {CLI_CLUSTER, "upgrade", "[--dir D] --to FOLDER [--hold] | --back | --finish",
     "Upgrades the nodes one at a time, without downtime or data loss. At the end it raises the "
     "cluster's format level, which turns on the new release's features and rules out a "
     "rollback. To test the release first, add --hold, and later run --finish or --back.",
     cmd_upgrade, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_CLUSTER, "ready", "[--dir D]",
     "Checks whether this machine is ready, for a readiness probe. The exit code is 0 if it is, "
     "and 3 if not.",
     cmd_ready, {CLI_STANDS_ALONE, NULL}},
    {CLI_INTERNAL, "supervise", "[--dir D] [OPTION...]",
     "Keeps this machine's processes running; 'up' starts it.",
     cmd_supervise, {CLI_STANDS_ALONE, NULL}},
    {CLI_INTERNAL, "kubernetes", "control | status | keys | invite | leave [OPTION...]",
     "Applies the values of the Helm chart; its pods run this.",
     cmd_kubernetes, {CLI_STANDS_ALONE, NULL}},
    {CLI_ACCESS, "client",
     "add NAME [RULE...] | list | show NAME | grant NAME [RULE...] | rotate NAME | revoke NAME "
     "| pause | resume",
     "Adds, lists and revokes clients, and sets what they may do. A client is an application or "
     "a Redis user. A RULE has the form RIGHTS:PREFIX. For example, read,scan:orders/ allows "
     "reading and listing the keys that begin with orders/. The rights are read, write, scan, "
     "status and audit.\n"
     "add\tAdds a client.\n"
     "list, show\tShows all clients, or one in detail.\n"
     "grant\tReplaces a client's rules.\n"
     "rotate\tReplaces a client's keys and password.\n"
     "revoke\tShuts a client out.\n"
     "pause, resume\tBlocks all applications, for example during a restore, and lets them in "
     "again.",
     cmd_client, {CLI_CHANGES_CLUSTER, "|list|show|"}},
    {CLI_ACCESS, "audit", "[--follow] [--after CURSOR] [--user NAME] [--prefix P] [OPTION...]",
     "Prints the access log: who has logged in, and what they did. The log is off unless the "
     "policy has 'access_log'. Reading it needs the right 'audit'.",
     cmd_access_log, {CLI_READS, NULL}},
    {CLI_ACCESS, "login", "[HOST:PORT] [--invite FILE] [--out client.yaml] [--client NAME]",
     "Creates a client's key and certificate from an invite. It also writes the file "
     "client.yaml, with which commands and libraries connect. The library renews the "
     "certificate automatically.",
     cmd_login, {CLI_STANDS_ALONE, NULL}},
    {CLI_ACCESS, "invite", "--for WHOM | --client NAME | list | revoke ID [OPTION...]",
     "Creates, lists or revokes invites. An invite is a secret token with which a machine joins "
     "the cluster or a client logs in.",
     cmd_invite, {CLI_CHANGES_CLUSTER, "|list|"}},
    {CLI_ACCESS, "policy",
     "new [SW] | show | edit | set FILE | pin | approve ID | revoke CLIENT | audit | explain FILE",
     "Shows or changes the policy, and prints the log of such changes. The policy says which "
     "programs may join the cluster, and what clients may do.\n"
     "new\tPrints a first policy for the installed programs.\n"
     "show\tPrints the current policy.\n"
     "edit\tOpens the policy in your editor, and applies your changes.\n"
     "pin\tAdmits only the processors on which the cluster runs now.\n"
     "approve\tAdmits one more processor.\n"
     "set\tReplaces the policy with FILE.\n"
     "revoke\tShuts a client out.\n"
     "audit\tPrints the audit log of joins, policy changes and revocations.\n"
     "explain\tChecks a machine's attestation evidence against each rule of FILE.",
     cmd_policy, {CLI_CHANGES_CLUSTER, "|new|show|audit|explain|"}},
    {CLI_ACCESS, "renew", "[--cluster FILE | --dir D] [--cas HOST:PORT]",
     "Renews a client's key and certificate. The current certificate must not have expired.",
     cmd_renew, {CLI_READS, NULL}},
    {CLI_ACCESS, "rotate",
     "ca [--now] | owner | recovery [--keys FILE [--need M]] | journals | all",
     "Replaces the cluster's cryptographic keys, without downtime.\n"
     "ca\tReplaces the certificate authority.\n"
     "owner\tReplaces the owner's key.\n"
     "recovery\tReplaces the keys that open backups and recover the CAS.\n"
     "journals\tReplaces the keys that encrypt a durable cluster's disks.\n"
     "all\tReplaces all of these at once. Use it after a leak.",
     cmd_rotate, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_BACKUP, "backup",
     "FILE [--since OLD] [--to KEYS] | --verify FILE [--key KEY] | --scheduled D",
     "Writes an encrypted backup, without downtime. You need a recovery key to restore it. Give "
     "'-' as FILE to write to standard output.",
     cmd_backup, {CLI_READS, NULL}},
    {CLI_BACKUP, "restore",
     "FILE [--prefix P [--to TIME]] [--existing refuse|keep|replace] [--rehearse]",
     "Verifies a backup and restores it into the cluster. Give '-' as FILE to read standard "
     "input. If FILE is a folder or s3://BUCKET/PREFIX, the newest backup there that the key "
     "can decrypt is restored. With --to, the keys of a prefix go back to an earlier time.",
     cmd_restore, {CLI_CHANGES_KEYS, NULL}},
    {CLI_BACKUP, "export", "[START [END]] [--prefix P] [--rdb]",
     "Prints a lossless snapshot of keys and values for 'import'.", cmd_export, {CLI_READS, NULL}},
    {CLI_BACKUP, "import", "[--format F] [--header] [OPTION...] FILE|redis://HOST",
     "Loads data from Redis, CSV, TSV, 'export' or 'scan --values'. The source is one of:\n"
     "a text file\tAn invalid file is refused before anything is written. Give '-' to read "
     "standard input.\n"
     "Redis files\tAn RDB file, or a folder of append-only files.\n"
     "redis://HOST\tA running Redis server or cluster. After the first copy, its changes are "
     "copied until you press Ctrl-C. Put its password into REDISCLI_AUTH.",
     cmd_import, {CLI_CHANGES_KEYS, NULL}},
    {CLI_BACKUP, "check", "[--repair] [--prefix P] | [--format F] [OPTION...] FILE|URL",
     "Checks the stored data, or compares it with a file or a Redis. Without FILE or URL it "
     "looks for broken objects, which are collections or large values that lack a part, and "
     "exits with 6 if it finds one. Otherwise it reads a source as 'import' does, and exits "
     "with 1 if a key is missing or differs.",
     cmd_check, {CLI_CHANGES_KEYS, NULL}},
    {CLI_BACKUP, "recover", "[HOST:PORT --code TEXT] [--key FILE,...] [OPTION...]",
     "Recovers a lost CAS from the nodes. The CAS is the configuration and attestation service. "
     "You need a recovery key. All data is kept, and certificates stay valid.",
     cmd_recover, {CLI_CHANGES_CLUSTER, NULL}},
    {CLI_ATTESTATION, "doctor", "[--for software|sgx|snp|tdx]",
     "Checks this machine's settings and its support for TEEs.",
     cmd_doctor, {CLI_STANDS_ALONE, NULL}},
    {CLI_ATTESTATION, "verify",
     "CAS_ADDRESS --accept FILE [--fingerprint HEX] [--ca-out FILE] [OPTION...]",
     "Checks that a cluster admits only the programs that you expect. It needs no key. The exit "
     "code is 7 if the cluster admits programs that FILE does not list. With --measurement, "
     "--policy or --ca instead of --accept, it checks only the configuration and attestation "
     "service (CAS).",
     cmd_verify, {CLI_STANDS_ALONE, NULL}},
    {CLI_ATTESTATION, "measure", "FILE...",
     "Prints the hashes (measurements) that identify a program. A policy lists these to admit "
     "the program. FILE is a program, the SIGSTRUCT of an SGX enclave, or the disk image, "
     "unified kernel image or firmware of a confidential VM.",
     cmd_measure, {CLI_STANDS_ALONE, NULL}},
    {CLI_ATTESTATION, "attest",
     "show FILE | verify --kind KIND --evidence FILE --collateral DIR [OPTION...] "
     "| fetch [SET] --collateral DIR [OPTION...] | list --collateral DIR | found "
     "DIR | make SOURCE --evidence FILE --collateral DIR",
     "Examines the attestation evidence of a TEE. Evidence is a signed statement of which "
     "program runs on which hardware. Collateral is the vendor's certificates and revocation "
     "lists, which are needed to verify it.\n"
     "show\tPrints what a file of evidence contains.\n"
     "verify\tVerifies evidence offline. The exit code is 5 if it fails.\n"
     "fetch\tDownloads collateral from the vendor.\n"
     "list\tLists the collateral in a folder.\n"
     "found\tCreates a root certificate for software evidence, which protects nothing.\n"
     "make\tSaves this machine's evidence in a file.",
     cmd_attest, {CLI_STANDS_ALONE, NULL}},
    {0},
};
// clang-format on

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
    code = run(&c, argc, argv);
    /* Output that nobody could read must not look like success. */
    if (fflush(stdout) != 0 || ferror(stdout)) {
        cli_error("standard output could not be written");
        return code == CLI_OK ? CLI_UNAVAILABLE : code;
    }
    return code;
}
