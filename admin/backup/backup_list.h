// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_LIST_H
#define ADMIN_BACKUP_BACKUP_LIST_H

/* The names of scheduled backups, avocado-SERIES-TIME.backup, and lists of them. A series is one
 * cluster between two losses of its data. */

#include "common/result.h"
#include "trusted/config/explain.h"

#include <time.h>

enum { BACKUP_NAME_MAX = 128 };

/* `series` may be a pattern. With `at` 0 the result is a pattern for any time. Returns `to`. */
const char *backup_name(const char *series, time_t at, char to[static BACKUP_NAME_MAX]);
bool backup_names_share_series(const char *a, const char *b);
/* Returns false unless both are names of scheduled backups. */
bool backup_names_share_cluster(const char *a, const char *b);
/* Returns Unix milliseconds, or 0 if the name has no time. */
uint64_t backup_time_in_name(const char *name);

struct backup_entry {
    char *name;
    char *version; /* of a deleted or overwritten object in a bucket; else empty */
    uint64_t bytes;
    size_t place;   /* orders entries of the same time; at first that of addition */
    uint64_t at_ms; /* Unix time, by its name; 0 if that has none */
};

/* All zero is an empty list. */
struct backup_list {
    struct backup_entry *entry;
    size_t n;
};

enum err backup_list_add(struct backup_list *l, const char *name, const char *version,
                         uint64_t bytes, struct explain *why);
/* The newest first. Entries of the same time keep their order. */
void backup_list_sort(struct backup_list *l);
void backup_list_clear(struct backup_list *l);
/* Adds the files that match, and sorts. NOT_FOUND: there is no such folder. IO */
enum err backup_list_folder(const char *folder, const char *pattern, struct backup_list *to,
                            struct explain *why);

#endif
