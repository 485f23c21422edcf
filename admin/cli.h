// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_CLI_H
#define ADMIN_CLI_H

/*
 * What the commands of `avocado` share: options that every command takes, exit codes, one-line
 * errors, and JSON that holds any bytes.
 */

#include "admin/escape.h"
#include "client/avocado.h"
#include "common/result.h"
#include "os/options.h"

#include <jansson.h>
#include <limits.h>

static const char cli_default_dir[] = "./avocado-data";

/* Exit codes; docs/reference/man/avocado.1. */
enum {
    CLI_OK = 0,
    CLI_NOT_FOUND = 1,
    CLI_USAGE = 2,
    CLI_UNAVAILABLE = 3,
    CLI_INDETERMINATE = 4,
    CLI_REFUSED = 5,
    CLI_INTEGRITY = 6,
};

/* What every command accepts. */
struct cli {
    const char *cluster; /* path of client.yaml; NULL: $AVOCADO_CLUSTER, then the default */
    uint64_t timeout_ms; /* 0: the command's default */
    bool json, help;
};

enum cli_group { CLI_DATA, CLI_CLUSTER, CLI_ACCESS, CLI_BACKUP, CLI_ATTESTATION, CLI_GROUPS };

struct cli_command {
    enum cli_group group;
    const char *name;
    const char *synopsis; /* operands and options of the first line of its help */
    const char *summary;  /* its first sentence is its line in `avocado --help` */
    int (*run)(struct cli *c, int argc, char **argv);
};

/* The commands, ended by a NULL name; `cli_command_named` may return NULL. */
extern const struct cli_command cli_commands[];
const struct cli_command *cli_command_named(const char *name);

/* The rows for what every command accepts: fills `to`, returns how many. */
enum { CLI_COMMON_OPTIONS = 4 };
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

/* "avocado: ..." on standard error, one line; control characters are escaped. */
__attribute__((format(printf, 1, 2))) void cli_error(const char *format, ...);
/* The same, or a JSON object on standard output when asked for, with a stable name; returns `code`.
 */
__attribute__((format(printf, 4, 5))) int cli_fail(const struct cli *c, int code, const char *name,
                                                   const char *format, ...);
/* cli_fail for a status of the library; `text` is its line, or NULL for the status's own. */
int cli_fail_status(const struct cli *c, enum avo_status status, const char *text);

/* There is no cluster in `dir`, or we may not look: the error says which, and `advice` what to do
 * about the former. Returns the exit code. */
int cli_no_cluster(const struct cli *c, const char *dir, const char *advice);

/* As a word for a shell. */
enum { CLI_QUOTED_MAX = 4 * PATH_MAX + 32 };
const char *cli_quote(const char *path, char to[static CLI_QUOTED_MAX]);

/* The exit code for a status. */
int cli_exit_of(enum avo_status status);

/* cli_fail for an error of the tree, with the exit code that fits it. */
int cli_fail_err(const struct cli *c, enum err err, const char *text);

/* Opens the cluster that `c` names; NULL after cli_fail_status with *ret_exit. */
struct avo_client *cli_open(const struct cli *c, const struct avo_options *more, int *ret_exit);
const char *cli_cluster_path(const struct cli *c);
/* There is no such client.yaml; *why says what to do. */
bool cli_is_missing(const char *cluster, char *why, size_t why_size);

/* A user's bytes to standard output: as they are, and to a terminal as `what` says. */
void cli_write(const void *p, size_t n, enum escape_for what);

/* The same of a text with what others said in it; newlines and tabs stay. */
__attribute__((format(printf, 1, 2))) void cli_print(const char *format, ...);

/* Sets `name` to a string, or `name_hex` when the bytes are not UTF-8 text. */
void cli_json_bytes(json_t *object, const char *name, const void *p, size_t n);
/* Prints the object on one line and gives it up. */
void cli_json_print(json_t *object);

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
int cmd_watch(struct cli *c, int argc, char **argv);
int cmd_export(struct cli *c, int argc, char **argv);
int cmd_import(struct cli *c, int argc, char **argv);
int cmd_check(struct cli *c, int argc, char **argv);
int cmd_backup(struct cli *c, int argc, char **argv);
int cmd_restore(struct cli *c, int argc, char **argv);
int cmd_up(struct cli *c, int argc, char **argv);
int cmd_init(struct cli *c, int argc, char **argv);
int cmd_guests(struct cli *c, int argc, char **argv);
int cmd_join(struct cli *c, int argc, char **argv);
int cmd_login(struct cli *c, int argc, char **argv);
int cmd_journal(struct cli *c, int argc, char **argv);
int cmd_quorum(struct cli *c, int argc, char **argv);
int cmd_recover(struct cli *c, int argc, char **argv);
int cmd_invite(struct cli *c, int argc, char **argv);
int cmd_client(struct cli *c, int argc, char **argv);
int cmd_rotate(struct cli *c, int argc, char **argv);
int cmd_down(struct cli *c, int argc, char **argv);
int cmd_grow(struct cli *c, int argc, char **argv);
int cmd_eviction(struct cli *c, int argc, char **argv);
int cmd_restart(struct cli *c, int argc, char **argv);
int cmd_upgrade(struct cli *c, int argc, char **argv);
int cmd_status(struct cli *c, int argc, char **argv);
int cmd_ready(struct cli *c, int argc, char **argv);
int cmd_top(struct cli *c, int argc, char **argv);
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

/* A program of ours: beside this one, else where the shell would find it. */
bool cli_find_program(const char *name, char to[static PATH_MAX]);

#endif
