// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_marks.h"

#include "daemons/replica/disk_files.h"

#include <stdio.h>

void disk_marks_merge(struct disk_marks *m, const struct marks *other)
{
    (void)pthread_mutex_lock(&m->lock);
    m->is_unsaved |= marks_merge(&m->known, other) && m->key != NULL;
    (void)pthread_mutex_unlock(&m->lock);
}

void disk_marks_take(struct disk_marks *m, const char *text)
{
    struct marks other;

    if (m->key != NULL && marks_from_text(m->key, text, &other)) {
        disk_marks_merge(m, &other);
    } else if (m->key == NULL && text != NULL) {
        (void)pthread_mutex_lock(&m->lock);
        m->is_unsaved |= strcmp(m->text, text) != 0;
        (void)snprintf(m->text, sizeof(m->text), "%s", text);
        (void)pthread_mutex_unlock(&m->lock);
    }
}

void disk_marks_change_key(struct disk_marks *m, const struct secret *key)
{
    (void)pthread_mutex_lock(&m->lock);
    *m->key = *key;
    m->is_unsaved = true;
    (void)pthread_mutex_unlock(&m->lock);
}

uint64_t disk_marks_get(struct disk_marks *m, uint32_t node)
{
    uint64_t mark;

    (void)pthread_mutex_lock(&m->lock);
    mark = marks_get(&m->known, node);
    (void)pthread_mutex_unlock(&m->lock);
    return mark;
}

void disk_marks_text(struct disk_marks *m, char to[static MARKS_TEXT_MAX])
{
    (void)pthread_mutex_lock(&m->lock);
    if (m->key != NULL) {
        marks_to_text(m->key, &m->known, m->text);
    }
    memcpy(to, m->text, sizeof(m->text));
    (void)pthread_mutex_unlock(&m->lock);
}

void disk_marks_set_unsaved(struct disk_marks *m)
{
    (void)pthread_mutex_lock(&m->lock);
    m->is_unsaved = true;
    (void)pthread_mutex_unlock(&m->lock);
}

void disk_marks_save(struct disk_marks *m, const char *folder, int fd)
{
    char text[MARKS_TEXT_MAX];
    bool is_unsaved;

    (void)pthread_mutex_lock(&m->lock);
    is_unsaved = m->is_unsaved;
    m->is_unsaved = false;
    (void)pthread_mutex_unlock(&m->lock);
    if (is_unsaved) {
        disk_marks_text(m, text);
        disk_files_write_marks(folder, fd, text);
    }
}
