// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_TIME_H
#define ADMIN_BACKUP_BACKUP_TIME_H

/*
 * Reads the argument of `restore --to`, and prints the times of backups (BAK-18). A scheduled
 * backup has two times: that of the CAS in its name, and that of the machine which took it inside.
 * The form of the argument says which one it was copied from.
 */

#include "common/result.h"
#include "trusted/config/explain.h"

enum backup_time_form : uint8_t {
    BACKUP_TIME_NONE, /* There is no --to. */
    BACKUP_TIME_NOW,
    BACKUP_TIME_ROUGH,   /* whole seconds, or a duration */
    BACKUP_TIME_PRECISE, /* with a fraction, as backup_time_format prints it */
    BACKUP_TIME_OF_CAS,  /* as in a name, or Unix seconds as in the health of the CAS */
    BACKUP_TIME_FILE,    /* the name of one backup */
};

struct backup_time {
    enum backup_time_form form;
    uint64_t until_ms; /* the last Unix millisecond that counts */
    const char *text;  /* borrowed */
};

constexpr size_t BACKUP_TIME_TEXT = 48;

/* USAGE */
enum err backup_time_parse(const char *text, uint64_t now_ms, struct backup_time *ret,
                           struct explain *why);
/* With milliseconds, because two backups may begin in one second. Returns `to`. */
const char *backup_time_format(uint64_t unix_ms, char to[static BACKUP_TIME_TEXT]);

static inline bool backup_time_excludes(const struct backup_time *t, uint64_t at_ms)
{
    return t->form != BACKUP_TIME_NONE && at_ms > t->until_ms;
}

#endif
