// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_shrink.h"

#include <string.h>

enum { DAY_S = 86400, SPAN_MAX = 2 };

static bool is_below(const struct backup_entry *e, unsigned percent, const struct backup_entry *of)
{
    return e->bytes * 100 < of->bytes * percent;
}

static bool is_recent(const char *name, time_t now)
{
    char limit[BACKUP_NAME_MAX];
    const char *dash = strrchr(name, '-');

    (void)backup_name("", now - (time_t)BACKUP_SHRINK_DAYS * DAY_S, limit);
    return dash != NULL && strcmp(dash, strrchr(limit, '-')) >= 0;
}

/* How many backups after this one the size fell below half, if that was recently; otherwise 0.
 * One backup may have been taken while the keys were being deleted. */
static size_t span_of(const struct backup_list *l, size_t i, time_t now)
{
    for (size_t span = 1; span <= SPAN_MAX && span <= i; span++) {
        const struct backup_entry *later = &l->entry[i - span];

        if (is_below(later, 50, &l->entry[i])) {
            return is_recent(later->name, now) ? span : 0;
        }
        if (!is_below(later, 90, &l->entry[i])) {
            break;
        }
    }
    return 0;
}

/* The same, but only for the largest few, so that a queue which often drains fills no disk. */
static size_t kept_span_of(const struct backup_list *l, size_t i, time_t now)
{
    const size_t span = span_of(l, i, now);
    size_t larger = 0;

    for (size_t k = 0; span != 0 && k < l->n; k++) {
        const bool goes_first = l->entry[k].bytes > l->entry[i].bytes ||
                                (l->entry[k].bytes == l->entry[i].bytes && k < i);

        larger += goes_first && span_of(l, k, now) != 0;
    }
    return larger < BACKUP_SHRINKS_KEPT ? span : 0;
}

/* The small successors stay too. They are the only record of the deletion and of its time. */
bool backup_shrink_spares(const struct backup_list *l, size_t entry, time_t now)
{
    for (size_t i = entry; i < l->n && i <= entry + SPAN_MAX; i++) {
        const size_t span = kept_span_of(l, i, now);

        if (span != 0 && i - span <= entry) {
            return true;
        }
    }
    return false;
}

const char *backup_shrink_predecessor(const struct backup_list *l, size_t entry, time_t now)
{
    const struct backup_entry *largest = NULL;

    for (size_t i = entry + 1; i < l->n; i++) {
        if (is_below(&l->entry[entry], 50, &l->entry[i]) && kept_span_of(l, i, now) != 0) {
            largest = &l->entry[i];
        } else if (largest != NULL) { /* What follows belongs to an earlier deletion. */
            break;
        }
    }
    return largest == NULL ? NULL : largest->name;
}
