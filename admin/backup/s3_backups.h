// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_S3_BACKUPS_H
#define ADMIN_BACKUP_S3_BACKUPS_H

/* Backups in S3-compatible storage or Azure's Blob Storage (BAK-10).
 * Errors are those of s3_request.h. */

#include "admin/backup/backup_list.h"
#include "admin/backup/s3_request.h"

#define S3_SETTINGS_FILE "s3.env"

/* A prefix in a bucket. */
struct s3_folder {
    struct s3 *s3;                             /* The caller closes it. */
    char prefix[S3_KEY_MAX - BACKUP_NAME_MAX]; /* empty, or with a final slash */
};

static inline bool s3_is_location(const char *text)
{
    return strncmp(text, "s3://", strlen("s3://")) == 0;
}

/* Takes s3://BUCKET/PREFIX. */
enum err s3_folder_open(const char *location, const char *settings_file, struct s3_folder *ret,
                        struct explain *why);
/* The object appears only when it is complete. An upload that fails or meets a signal is aborted.
 * Until that has succeeded, the file `note` names it, so that the next call can try again. */
enum err s3_upload(const struct s3_folder *f, const char *name, FILE *file, const char *note,
                   struct explain *why);
/* Adds the objects that match, and sorts. With `hidden` those are the versions that have been
 * deleted or overwritten. */
enum err s3_list(const struct s3_folder *f, const char *pattern, bool hidden,
                 struct backup_list *to, struct explain *why);
enum err s3_fetch(const struct s3_folder *f, const struct backup_entry *e, struct s3_download *d,
                  struct explain *why);
/* A request without a body: HEAD, or DELETE, which leaves versions alone. */
enum err s3_call(const struct s3_folder *f, const char *method, const char *name,
                 struct explain *why);

#endif
