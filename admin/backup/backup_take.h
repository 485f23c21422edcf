// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_TAKE_H
#define ADMIN_BACKUP_BACKUP_TAKE_H

/* Takes one backup of a cluster that serves. */

#include "admin/backup/backup_chain.h"
#include "admin/backup/backup_content.h"
#include "admin/backup/object_tools.h"

#define BACKUP_DAMAGED ".damaged"

struct backup_job {
    const struct cli *cli; /* names the client */
    struct avo_client *client;
    const char *recipients;    /* a file of public keys */
    bool may_ask_cas;          /* If that file does not exist, the CAS's recovery keys are used. */
    struct backup_head head;   /* its prefix is given */
    struct backup_chain *base; /* NULL: a full backup */
    const char *base_ca;       /* as in struct backup_trust */
    uint64_t rate;             /* records a second at most; 0: any */
    enum range_mode mode;
    bool is_of_series; /* Older files are removed in its favour. */
    /* Results: */
    struct broken_list broken; /* The backup has only their roots. The caller clears the list. */
    char damaged_path[PATH_MAX + sizeof(BACKUP_DAMAGED)]; /* "": the file has the given name. */
    uint64_t records, changed, deleted, bytes;
    bool is_one_instant, is_lost; /* as in range_scan.h */
};

/* `name` is for messages. */
enum err backup_to_stream(struct backup_job *j, FILE *to, const char *name, struct explain *why);
/* The file appears under its name when it is whole and on disk, or not at all. If its snapshot
 * is lost it is begun anew, twice at most. If it has broken objects and would displace another
 * backup, BACKUP_DAMAGED is added to its name (BAK-9). */
enum err backup_to_file(struct backup_job *j, const char *path, bool may_replace,
                        struct explain *why);
/* Copies the rest of `from`, and the new file appears in the same way. False: see errno. */
bool backup_copy(int from, const char *path);

#endif
