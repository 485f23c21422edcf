// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_MARKS_H
#define DAEMONS_REPLICA_DISK_MARKS_H

/* The marks of all members as this replica knows them, and their file (DUR-6). Any thread may call;
 * none waits for the disk but the one that saves. */

#include "trusted/control/marks_text.h"

#include <pthread.h>

struct disk_marks {
    struct secret *key;   /* in OpenSSL's heap; NULL unless the node is durable */
    pthread_mutex_t lock; /* over what follows, and over changes of *key */
    struct marks known;
    char text[MARKS_TEXT_MAX]; /* without a key: the table as the CAS sent it */
    bool is_unsaved;
};

void disk_marks_merge(struct disk_marks *m, const struct marks *other);
/* A table from the CAS; may be NULL. */
void disk_marks_take(struct disk_marks *m, const char *text);
/* DUR-42. Only the thread that calls disk_marks_take may call this, and only if there is a key. */
void disk_marks_change_key(struct disk_marks *m, const struct secret *key);
uint64_t disk_marks_get(struct disk_marks *m, uint32_t node);
void disk_marks_text(struct disk_marks *m, char to[static MARKS_TEXT_MAX]);
/* Writes and flushes the file if the table has changed. One thread at a time. */
void disk_marks_save(struct disk_marks *m, const char *folder, int fd);
/* The file is new, so the next disk_marks_save writes it. */
void disk_marks_set_unsaved(struct disk_marks *m);

#endif
