// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_BACKUP_SCHEDULE_H
#define ADMIN_SUPERVISOR_BACKUP_SCHEDULE_H

/* The backups that the policy asks for, taken beside a member of the CAS. BAK-7, BAK-12 */

#include "admin/cli.h"
#include "admin/supervisor/supervision.h"

struct backup_duty {
    uint64_t asked_ms;        /* of clock_now_ms */
    bool yields;              /* It leaves a backup to the first machine for a while. */
    bool needs_no_key;        /* The CAS lets this machine take them without the owner's key. */
    bool lacks_recipients;    /* Neither this folder nor the CAS has the keys to seal for. */
    uint64_t due_ms;          /* when the CAS first said that one is due; else 0 */
    bool is_scheduled;        /* The CAS has said that the policy asks for backups. */
    bool is_unanswered;       /* Its last question got no answer in time. */
    uint64_t patient_ms;      /* when a process last asked it in the supervisor's stead */
    struct https_line **line; /* a kept connection to the CAS; may be NULL */
    const struct service *child;
    pid_t finder; /* runs backup_find_last; or 0 */
};

/* A duty of the supervisor: starts `avocado backup --scheduled` when the CAS says that it is due,
 * if that needs no owner.key or the folder has it. `duty` is a struct backup_duty. */
enum err backup_duty(struct supervision *v, void *duty, struct explain *why);

/* Takes one such backup now; with `if_due`, only if no other machine has begun it. Changes the
 * working directory. Returns the exit code. */
int backup_scheduled(const struct cli *c, const char *dir, uint64_t rate, bool if_due);
/* Returns the names of the files that this folder lacks for the policy's backups, as an array.
 * `health` is that of the CAS. */
json_t *backup_missing_files(int dir, const json_t *health);
/* BAK-11: tells the CAS if the last one still exists. Otherwise as backup_scheduled. */
int backup_find_last(const struct cli *c, const char *dir);

#endif
