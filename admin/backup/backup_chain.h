// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_CHAIN_H
#define ADMIN_BACKUP_BACKUP_CHAIN_H

/* A backup and those that it adds to, read as one sorted list of the keys that existed (BAK-5). */

#include "admin/backup/backup_file.h"
#include "admin/cli.h"

enum { BACKUP_CHAIN_MAX = 32 };

struct backup_link {
    char *path;
    FILE *file;
    struct backup_reader reader;
    bool is_used; /* its record has been handed out or overruled */
};

struct backup_chain {
    struct backup_link link[BACKUP_CHAIN_MAX]; /* the newest first */
    size_t n;
};

/* Reads private keys; without `path` from recovery.key beside client.yaml. USAGE. Free them after
 * a failure too. */
enum err backup_keys_read(const struct cli *c, const char *path, struct mbytes *ret,
                          struct explain *why);
void backup_keys_free(struct mbytes keys);
/* Reads only the header. */
bool backup_is_sealed_for(FILE *file, struct bytes keys);

/* `path` may be "-" or a pipe. Errors are those of sealed_file.h. Close the chain after a failure
 * too. */
enum err backup_chain_open(const struct cli *c, const char *path, const char *key_path,
                           struct backup_chain *ret, struct explain *why);
/* The same with keys that were read. `file` is taken over, and stands for `path` unless it is NULL.
 */
enum err backup_chain_open_with(struct bytes keys, const char *path, FILE *file,
                                struct backup_chain *ret, struct explain *why);
void backup_chain_close(struct backup_chain *b);
/* The record is good until the next call; its key is empty at the end. */
enum err backup_chain_next(struct backup_chain *b, struct backup_record *ret, struct explain *why);
void backup_chain_rewind(struct backup_chain *b);

/* Says when and by whom it was taken: in `object` with --json, else as a line. */
void backup_chain_describe(const struct cli *c, const struct backup_chain *b, bool is_proven,
                           json_t *object);

/* The file of this name beside client.yaml. */
const char *backup_beside_profile(const struct cli *c, const char *name, char to[static PATH_MAX]);
/* cli_fail_err, with the exit code for damage. */
int backup_fail(const struct cli *c, enum err err, const struct explain *why, const char *outcome);

#endif
