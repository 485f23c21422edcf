// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/spool.h"

#include "admin/backup/scratch.h"

#include <errno.h>

enum { NEWEST_MAX = 1 << 20, TAKE_BYTES = 64 << 10 };

static void fail(struct outcome *o)
{
    (void)outcome_fail(o, AVO_UNAVAILABLE,
                       "a temporary file in %s has failed: %s; set TMPDIR to a folder with room",
                       scratch_folder(), strerror(errno));
}

void spool_write(struct spool *s, struct outcome *o, struct bytes more)
{
    if (more.n == 0 || s->has_failed) {
        return;
    }
    s->file = s->file != NULL ? s->file : spill_file_on_disk(scratch_open());
    if (s->file == NULL || !spill_file_append(s->file, more)) {
        s->has_failed = true;
        fail(o);
    } else {
        s->length += more.n;
    }
}

struct bytes spool_read(struct spool *s, struct outcome *o, struct mbytes room)
{
    const size_t n = s->length - s->read_n < room.n ? s->length - s->read_n : room.n;

    if (n > 0 &&
        (s->has_failed || !spill_file_read(s->file, s->read_n, (struct mbytes){room.p, n}))) {
        s->has_failed = true;
        fail(o);
        return (struct bytes){0};
    }
    s->read_n += n;
    return (struct bytes){room.p, n};
}

void spool_close(struct spool *s)
{
    spill_file_free(s->file);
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
    static uint8_t room[TAKE_BYTES];
    struct bytes got;

    if (b->oldest.read_n == b->oldest.length) {
        spool_close(&b->oldest);
        b->oldest = b->older;
        b->older = (struct spool){0};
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
