// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_list.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { GROWTH = 256 };

const char *backup_name(const char *series, time_t at, char to[static BACKUP_NAME_MAX])
{
    char when[32] = "????????T??????Z";
    struct tm tm = {0};

    if (at != 0 && gmtime_r(&at, &tm) != NULL) {
        (void)strftime(when, sizeof(when), "%Y%m%dT%H%M%SZ", &tm);
    }
    (void)snprintf(to, BACKUP_NAME_MAX, "avocado-%s-%s.backup", series, when);
    return to;
}

static const char *time_in(const char *name)
{
    const char *dash = strrchr(name, '-');

    return dash == NULL ? name : dash + 1;
}

bool backup_names_share_series(const char *a, const char *b)
{
    return time_in(a) - a == time_in(b) - b && strncmp(a, b, (size_t)(time_in(a) - a)) == 0;
}

bool backup_names_share_cluster(const char *a, const char *b)
{
    const size_t n = strlen("avocado-");
    char pattern[BACKUP_NAME_MAX];

    (void)backup_name("*-*", 0, pattern);
    return fnmatch(pattern, a, 0) == 0 && fnmatch(pattern, b, 0) == 0 &&
           strncmp(a, b, n + strcspn(a + n, "-") + 1) == 0;
}

uint64_t backup_time_in_name(const char *name)
{
    struct tm tm = {0};

    if (strptime(time_in(name), "%Y%m%dT%H%M%SZ.backup", &tm) == NULL || tm.tm_year < 70) {
        return 0;
    }
    return (uint64_t)timegm(&tm) * 1000;
}

enum err backup_list_add(struct backup_list *l, const char *name, const char *version,
                         uint64_t bytes, struct explain *why)
{
    const struct backup_entry e = {strdup(name), strdup(version), bytes, l->n,
                                   backup_time_in_name(name)};
    struct backup_entry *all =
        l->n % GROWTH != 0 ? l->entry : reallocarray(l->entry, l->n + GROWTH, sizeof(e));

    l->entry = all == NULL ? l->entry : all;
    if (all == NULL || e.name == NULL || e.version == NULL) {
        free(e.name);
        free(e.version);
        explain(why, "out of memory");
        return ERR_IO;
    }
    l->entry[l->n++] = e;
    return OK;
}

static int compare_entries(const void *a, const void *b)
{
    const struct backup_entry *x = a, *y = b;
    const int order = strcmp(time_in(y->name), time_in(x->name));

    return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

void backup_list_sort(struct backup_list *l)
{
    if (l->n > 1) {
        qsort(l->entry, l->n, sizeof(*l->entry), compare_entries);
    }
}

void backup_list_clear(struct backup_list *l)
{
    for (size_t i = 0; i < l->n; i++) {
        free(l->entry[i].name);
        free(l->entry[i].version);
    }
    free(l->entry);
    *l = (struct backup_list){0};
}

enum err backup_list_folder(const char *folder, const char *pattern, struct backup_list *to,
                            struct explain *why)
{
    DIR *dir = opendir(folder);
    const struct dirent *e;
    enum err err = OK;
    struct stat st;

    if (dir == NULL) {
        err = errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
        explain(why, "%s: %s", folder, strerror(errno));
        return err;
    }
    while (err == OK && (e = readdir(dir)) != NULL) {
        if (fnmatch(pattern, e->d_name, 0) == 0 && fstatat(dirfd(dir), e->d_name, &st, 0) == 0 &&
            S_ISREG(st.st_mode)) {
            err = backup_list_add(to, e->d_name, "", (uint64_t)st.st_size, why);
        }
    }
    (void)closedir(dir);
    backup_list_sort(to);
    return err;
}
