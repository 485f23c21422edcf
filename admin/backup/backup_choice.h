// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_CHOICE_H
#define ADMIN_BACKUP_BACKUP_CHOICE_H

/* Finds the backup that a user means by a file, a folder or a place in a bucket (BAK-13). */

#include "admin/backup/backup_origin.h"
#include "admin/backup/backup_time.h"

struct backup_source {
    const char *path; /* as for backup_chain_open, or a folder, or s3:// */
    const char *key;  /* may be NULL */
    struct backup_trust trust;
    /* With a time, the backup must have been taken by then, and hold all keys with the prefix. In a
     * folder, every file *.backup is then a candidate (BAK-18). */
    struct backup_time to;
    struct bytes prefix;
};

/* All zero is empty. */
struct backup_choice {
    struct backup_chain chain;
    json_t *report; /* NULL if the user has named a file */
};

/* Takes the newest backup that the key opens, that is intact, and whose signers are trusted. The
 * origin of a named file is left to the caller, who has to read it to its end first.
 * A restore gets USAGE if that backup has far less data than an older one (BAK-22).
 * Errors are those of backup_chain_open and s3_request.h. Close it after a failure too. */
enum err backup_choose(const struct cli *c, const struct backup_source *s,
                       struct backup_choice *ret, struct explain *why);
/* An argument for --to that selects this backup again: its name, or its time if a shell would alter
 * the name. */
const char *backup_choice_selector(const struct backup_choice *b, char to[static BACKUP_TIME_TEXT]);
void backup_choice_close(struct backup_choice *b);
/* As backup_chain_describe, and says which backups were passed over. */
void backup_choice_describe(const struct cli *c, const struct backup_choice *b, bool is_proven,
                            json_t *object);
/* For commands that test backups: not AVO_OK, and a line on standard error, if the cluster of the
 * chosen one has a newer one that cannot be used, or if the chosen one has been deleted. */
enum avo_status backup_choice_judge(const struct backup_choice *b);
/* Returns the entry of "passed_over" for a newer backup of the same cluster that the key does not
 * open, or whose signer is not trusted; or null. */
const json_t *backup_choice_find_refused(const struct backup_choice *b);
/* After a check has succeeded: asks the CAS, as its owner, to spare this backup from retention
 * (BAK-15). It says so if that was granted; any other outcome is normal and silent. */
void backup_choice_retain(const struct cli *c, const struct backup_choice *b, json_t *object);

#endif
