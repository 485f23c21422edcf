// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/spool.h"

#include "admin/backup/scratch.h"
#include "admin/backup/sealed_file.h"

#include <errno.h>

enum { NEWEST_MAX = 1 << 20 };

static void fail(const struct spool *s, struct outcome *o)
{
    const struct sealed_file *file = s->file;

    (void)outcome_fail(o, AVO_UNAVAILABLE,
                       "a temporary file in %s has failed: %s; set TMPDIR to a folder with room",
                       scratch_folder(), file == NULL ? strerror(errno) : file->why.text);
}

void spool_write(struct spool *s, struct outcome *o, struct bytes more)
{
    if (more.n == 0) {
        return;
    }
    s->file = s->file != NULL ? s->file : scratch_spill.create(NULL);
    if (s->file == NULL || !scratch_spill.write(s->file, more.p, more.n)) {
        fail(s, o);
    } else {
        s->length += more.n;
    }
}

void spool_rewind(struct spool *s, struct outcome *o)
{
    if (s->file != NULL && s->is_finished) {
        sealed_rewind(s->file);
    } else if (s->file != NULL && !scratch_spill.rewind(s->file)) {
        fail(s, o);
    }
    s->is_finished = true;
    s->read_n = 0;
}

struct bytes spool_read(struct spool *s, struct outcome *o, struct mbytes room)
{
    const size_t n = s->length - s->read_n < room.n ? s->length - s->read_n : room.n;

    if (n > 0 && !scratch_spill.read(s->file, room.p, n)) {
        fail(s, o);
        return (struct bytes){0};
    }
    s->read_n += n;
    return (struct bytes){room.p, n};
}

void spool_close(struct spool *s)
{
    if (s->file != NULL) {
        scratch_spill.close(s->file);
    }
    *s = (struct spool){0};
}

void backlog_add(struct backlog *b, struct outcome *o, struct buffer *from)
{
    b->newest.memory = from->memory;
    buffer_move(&b->newest, from);
    if (buffer_length(&b->newest) > NEWEST_MAX) {
        spool_write(&b->older, o, buffer_bytes(&b->newest));
        buffer_clear(&b->newest);
    }
}

bool backlog_take(struct backlog *b, struct outcome *o, struct buffer *to)
{
    static uint8_t room[SEALED_CHUNK];
    struct bytes got;

    if (b->oldest.read_n == b->oldest.length) {
        spool_close(&b->oldest);
        b->oldest = b->older;
        b->older = (struct spool){0};
        spool_rewind(&b->oldest, o);
    }
    if (b->oldest.length == 0) {
        got = buffer_bytes(&b->newest);
        buffer_append(to, got);
        buffer_clear(&b->newest);
    } else {
        got = spool_read(&b->oldest, o, (struct mbytes){room, sizeof(room)});
        buffer_append(to, got);
    }
    return got.n > 0;
}

void backlog_close(struct backlog *b)
{
    spool_close(&b->oldest);
    spool_close(&b->older);
    buffer_clear(&b->newest);
}
