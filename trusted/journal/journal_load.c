// SPDX-License-Identifier: Apache-2.0
/* Reads a journal back, as far as its blocks open and follow each other. */
#include "trusted/journal/journal.h"

#include "common/codec.h"

struct loader {
    struct journal *j;
    const struct journal_replay *replay;
    struct journal_head last; /* size 0: no block was taken yet */
    size_t have;              /* bytes of the present record in the room, its length included */
};

/* Opens the next block of a file, in j->block. Each byte is read from the host once. */
static bool open_with(struct journal *j, bool is_former, unsigned file, struct journal_head *ret)
{
    const struct journal_disk *d = &j->config.disk;
    struct mbytes sealed = {.p = j->block + JOURNAL_CLEAR};
    uint8_t nonce[AEAD_IV_LEN] = {0};

    if (!d->read(d->ctx, file, j->size[file], (struct mbytes){j->block, JOURNAL_CLEAR})) {
        return false;
    }
    memcpy(ret, j->block, JOURNAL_CLEAR);
    sealed.n = ret->size - JOURNAL_CLEAR;
    if (ret->size < JOURNAL_BLOCK_MIN || ret->size > JOURNAL_BLOCK ||
        !d->read(d->ctx, file, j->size[file] + JOURNAL_CLEAR, sealed)) {
        return false;
    }
    journal_use_key(j, is_former, ret->salt);
    memcpy(nonce, &ret->number, sizeof(ret->number));
    if (aead_open(j->aead, &j->key, nonce, (struct bytes){j->block, JOURNAL_CLEAR},
                  (struct bytes){sealed.p, sealed.n}, sealed.p) != OK) {
        return false;
    }
    memcpy(ret, j->block, sizeof(*ret));
    return ret->used <= ret->size - sizeof(*ret) - AEAD_TAG_LEN &&
           ret->begins_file == (j->size[file] == 0);
}

/* A failed attempt wipes the block, so the attempt with the other key reads it anew. */
static bool open_block(struct journal *j, unsigned file, struct journal_head *ret)
{
    const bool last_was_former = j->uses_former_key;

    return open_with(j, last_was_former, file, ret) ||
           (j->config.keys.has_former && open_with(j, !last_was_former, file, ret));
}

/* Records, and their lengths too, may go on in the next block. */
static enum err take_records(struct loader *l, struct bytes from)
{
    const struct mbytes room = l->replay->room;
    struct reader r = {.rest = from};

    while (r.rest.n > 0) {
        uint32_t len = 0;
        size_t whole, piece;

        if (l->have >= sizeof(len)) {
            memcpy(&len, room.p, sizeof(len));
        }
        whole = sizeof(len) + len;
        if (whole > room.n || whole == l->have) {
            return ERR_TOO_BIG;
        }
        piece = whole - l->have < r.rest.n ? whole - l->have : r.rest.n;
        get_array(&r, room.p + l->have, piece);
        l->have += piece;
        if (len != 0 && l->have == whole) {
            l->have = 0;
            TRY(l->replay->each(l->replay->ctx, (struct bytes){room.p + sizeof(len), len}));
        }
    }
    return OK;
}

static enum err load_file(struct loader *l, unsigned file)
{
    struct journal *j = l->j;
    struct journal_head h;

    while (open_block(j, file, &h) &&
           (l->last.size == 0 || memcmp(h.previous, j->next.previous, AEAD_TAG_LEN) == 0)) {
        if (memcmp(h.salt, l->last.salt, sizeof(h.salt)) != 0) {
            l->have = 0; /* the former process may have ended in the middle of a record */
        }
        memcpy(j->next.previous, j->block + h.size - AEAD_TAG_LEN, AEAD_TAG_LEN);
        j->file = file;
        j->size[file] += h.size;
        j->has_former_blocks[file] |= j->uses_former_key;
        if (h.has_snapshot && (h.begins_file || !l->last.has_snapshot)) {
            j->snapshot_end = j->size[file];
        }
        l->last = h;
        TRY(take_records(l, (struct bytes){j->block + sizeof(h), h.used}));
    }
    return OK;
}

static uint64_t first_number(struct journal *j, unsigned file)
{
    struct journal_head h;

    return open_block(j, file, &h) ? h.number : UINT64_MAX;
}

enum err journal_load(struct journal *j, const struct journal_replay *replay)
{
    struct loader l = {.j = j, .replay = replay};
    unsigned older = first_number(j, 1) < first_number(j, 0);

    TRY(load_file(&l, older));
    TRY(load_file(&l, 1 - older));
    if (j->snapshot_end == 0) {
        return l.last.size == 0 ? ERR_NOT_FOUND : ERR_INTEGRITY;
    }
    j->next.number = l.last.number + 1;
    j->next.mark = l.last.mark;
    j->next.has_snapshot = l.last.has_snapshot;
    j->next.begins_file = false;
    return l.last.mark < replay->mark_least ? ERR_REPLAY : OK;
}
