// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

/* The commands of `avocado`, and the parsing of their options. Their table is in avocado.c. */

#include "admin/cli.h"
#include "os/options.h"

enum cli_group {
    CLI_DATA,
    CLI_CLUSTER,
    CLI_ACCESS,
    CLI_BACKUP,
    CLI_ATTESTATION,
    CLI_INTERNAL,
    CLI_GROUPS
};

/* What a command acts on, which decides how it is guarded against acting on the wrong cluster. */
enum cli_effect {
    /* Changes the cluster of --dir or of the nearest folder. It is refused if AVOCADO_CLUSTER names
     * another cluster, or if that folder is a copy. */
    CLI_CHANGES_CLUSTER = 0,
    /* The same, but it knows by itself what to do in a copy. */
    CLI_CHANGES_MACHINE,
    /* Changes keys through the client.yaml that AVOCADO_CLUSTER names. It is refused if it takes
     * that file from a folder that is a copy. */
    CLI_CHANGES_KEYS,
    /* Changes nothing, but warns if the folder is a copy. */
    CLI_READS,
    /* Uses no cluster, or only one that its operands or its pod name. */
    CLI_STANDS_ALONE,
};

struct cli_guard {
    enum cli_effect effect;
    /* The subcommands that only read, each between bars: "|list|show|". "||" is for none given. */
    const char *reading;
};

struct cli_command {
    enum cli_group group;
    const char *name;
    const char *synopsis; /* operands and options of the first line of its help */
    const char *summary;  /* its first sentence is its line in `avocado --help` */
    int (*run)(struct cli *c, int argc, char **argv);
    struct cli_guard guard;
};

/* NULL: there is none. */
const struct cli_command *cli_command_named(const struct cli *c, const char *name);

/* The rows for what every command accepts: fills `to`, returns how many. */
enum { CLI_COMMON_OPTIONS = 5 };
int cli_common_options(struct cli *c, struct option_spec to[static CLI_COMMON_OPTIONS]);

/* One command's own line: its options besides the common ones (NULL: none), and how many operands
 * it takes. */
struct cli_line {
    const char *command;
    const struct option_spec *specs;
    int operands_min, operands_max;
};
/* True: go on, operands start at argv[*ret_rest]. False: *ret_exit is what to return; help was
 * shown or a usage error reported. */
bool cli_parse(struct cli *c, const struct cli_line *line, int argc, char **argv, int *ret_rest,
               int *ret_exit);

int cmd_put(struct cli *c, int argc, char **argv);
int cmd_expire(struct cli *c, int argc, char **argv);
int cmd_stat(struct cli *c, int argc, char **argv);
int cmd_get(struct cli *c, int argc, char **argv);
int cmd_del(struct cli *c, int argc, char **argv);
/* cas, putnx, incr, append, getset, delif: argv[0] says which. */
int cmd_rmw(struct cli *c, int argc, char **argv);
int cmd_mget(struct cli *c, int argc, char **argv);
int cmd_mput(struct cli *c, int argc, char **argv);
int cmd_txn(struct cli *c, int argc, char **argv);
int cmd_scan(struct cli *c, int argc, char **argv);
int cmd_access_log(struct cli *c, int argc, char **argv);
int cmd_watch(struct cli *c, int argc, char **argv);
int cmd_export(struct cli *c, int argc, char **argv);
int cmd_import(struct cli *c, int argc, char **argv);
int cmd_check(struct cli *c, int argc, char **argv);
int cmd_backup(struct cli *c, int argc, char **argv);
int cmd_restore(struct cli *c, int argc, char **argv);
int cmd_up(struct cli *c, int argc, char **argv);
int cmd_init(struct cli *c, int argc, char **argv);
int cmd_guests(struct cli *c, int argc, char **argv);
int cmd_host(struct cli *c, int argc, char **argv);
int cmd_owner(struct cli *c, int argc, char **argv);
int cmd_join(struct cli *c, int argc, char **argv);
int cmd_login(struct cli *c, int argc, char **argv);
int cmd_journal(struct cli *c, int argc, char **argv);
int cmd_quorum(struct cli *c, int argc, char **argv);
int cmd_recover(struct cli *c, int argc, char **argv);
int cmd_invite(struct cli *c, int argc, char **argv);
int cmd_client(struct cli *c, int argc, char **argv);
int cmd_rotate(struct cli *c, int argc, char **argv);
int cmd_down(struct cli *c, int argc, char **argv);
int cmd_gateway(struct cli *c, int argc, char **argv);
int cmd_grow(struct cli *c, int argc, char **argv);
int cmd_eviction(struct cli *c, int argc, char **argv);
int cmd_restart(struct cli *c, int argc, char **argv);
int cmd_upgrade(struct cli *c, int argc, char **argv);
int cmd_status(struct cli *c, int argc, char **argv);
int cmd_kubernetes(struct cli *c, int argc, char **argv);
int cmd_ready(struct cli *c, int argc, char **argv);
int cmd_top(struct cli *c, int argc, char **argv);
int cmd_exporter(struct cli *c, int argc, char **argv);
int cmd_console(struct cli *c, int argc, char **argv);
int cmd_attest(struct cli *c, int argc, char **argv);
int cmd_doctor(struct cli *c, int argc, char **argv);
int cmd_measure(struct cli *c, int argc, char **argv);
int cmd_member(struct cli *c, int argc, char **argv);
int cmd_policy(struct cli *c, int argc, char **argv);
int cmd_policy_explain(struct cli *c, int argc, char **argv);
int cmd_renew(struct cli *c, int argc, char **argv);
int cmd_verify(struct cli *c, int argc, char **argv);
int cmd_supervise(struct cli *c, int argc, char **argv);

#endif
