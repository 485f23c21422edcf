// SPDX-License-Identifier: Apache-2.0
#include "trusted/journal/journal.h"

#include "common/check.h"
#include "trusted/crypto/kdf.h"

/* Each process seals under a salt of its own, because it may use a block's number again. */
static void derive_key(struct journal *j)
{
    const struct journal_config *c = &j->config;
    const struct bytes parts[] = {{(const uint8_t *)&c->shard, sizeof(c->shard)},
                                  {j->next.salt, JOURNAL_SALT_LEN}};
    const struct secret *disk_key = j->uses_former_key ? &c->keys.former : &c->keys.present;
    SECRET_LOCAL key;

    hmac_sha256((struct bytes){disk_key->b, sizeof(disk_key->b)}, parts, 2, key.b);
    aead_key_init(j->aead, &j->key, &key);
}

void journal_use_key(struct journal *j, bool is_former, const uint8_t salt[static JOURNAL_SALT_LEN])
{
    if (j->uses_former_key != is_former || memcmp(j->next.salt, salt, JOURNAL_SALT_LEN) != 0) {
        j->uses_former_key = is_former;
        memcpy(j->next.salt, salt, JOURNAL_SALT_LEN);
        aead_key_fini(j->aead, &j->key);
        derive_key(j);
    }
}

void journal_init(struct journal *j, struct aead *aead, const struct journal_config *c)
{
    j->aead = aead;
    j->config = *c;
    j->next.begins_file = j->next.has_snapshot = true; /* that of an empty store */
    derive_key(j);
}

void journal_fini(struct journal *j)
{
    aead_key_fini(j->aead, &j->key);
    wipe(j, sizeof(*j));
}

static void cut(struct journal *j, unsigned file)
{
    const struct journal_disk *d = &j->config.disk;

    d->cut(d->ctx, file, j->size[file]);
    j->begun.cuts++;
}

/* Blocks end where sectors end, so that a write that is torn harms no earlier block (DUR-1). */
static void append(struct journal *j)
{
    const struct journal_disk *d = &j->config.disk;
    struct journal_head *h = &j->next;
    size_t end = sizeof(*h) + h->used;
    uint64_t sector = j->config.has_short_blocks ? JOURNAL_BLOCK_MIN : JOURNAL_SECTOR;
    uint64_t at = j->size[j->file];
    uint8_t nonce[AEAD_IV_LEN] = {0};

    h->size = (at + end + AEAD_TAG_LEN + sector - 1) / sector * sector - at;
    memcpy(j->block, h, sizeof(*h));
    memset(j->block + end, 0, h->size - end);
    memcpy(nonce, &h->number, sizeof(h->number));
    aead_seal(j->aead, &j->key, nonce, (struct bytes){j->block, JOURNAL_CLEAR},
              (struct bytes){j->block + JOURNAL_CLEAR, h->size - JOURNAL_CLEAR - AEAD_TAG_LEN},
              j->block + JOURNAL_CLEAR);
    memcpy(h->previous, j->block + h->size - AEAD_TAG_LEN, AEAD_TAG_LEN);
    d->append(d->ctx, j->file, (struct bytes){j->block, h->size});
    j->size[j->file] += h->size;
    h->number++;
    h->used = 0;
    h->begins_file = false;
}

void journal_start(struct journal *j)
{
    journal_use_key(j, false, j->config.salt);
    secret_wipe(&j->config.keys.former);
    j->config.keys.has_former = false;
    /* What was loaded may have come from the kernel's cache, so this file is flushed first. */
    cut(j, j->file);
    if (j->next.has_snapshot) {
        j->size[1 - j->file] = 0;
        j->has_former_blocks[1 - j->file] = false;
    }
    cut(j, 1 - j->file);
    if (j->size[j->file] % JOURNAL_SECTOR != 0) {
        append(j); /* An empty block fills the sector in which a journal of release 0.2 ends. */
    }
}

static void put(struct journal *j, struct bytes b)
{
    for (size_t done = 0; done < b.n;) {
        size_t room = JOURNAL_ROOM - j->next.used, piece = b.n - done < room ? b.n - done : room;

        memcpy(j->block + sizeof(j->next) + j->next.used, b.p + done, piece);
        j->next.used += (uint32_t)piece;
        done += piece;
        if (j->next.used == JOURNAL_ROOM) {
            append(j);
        }
    }
}

void journal_put(struct journal *j, const struct bytes *parts, size_t n)
{
    uint32_t len = 0;

    for (size_t i = 0; i < n; i++) {
        len += (uint32_t)parts[i].n;
    }
    CHECK(len > 0);
    put(j, (struct bytes){(const uint8_t *)&len, sizeof(len)});
    for (size_t i = 0; i < n; i++) {
        put(j, parts[i]);
    }
}

void journal_mark(struct journal *j, uint64_t mark)
{
    j->next.mark = mark;
}

void journal_flush(struct journal *j)
{
    append(j);
    j->config.disk.flush(j->config.disk.ctx, j->file);
    j->begun.flushes++;
}

struct journal_calls journal_completed(const struct journal *j)
{
    return j->config.disk.completed(j->config.disk.ctx);
}

void journal_begin_snapshot(struct journal *j)
{
    CHECK(j->next.has_snapshot && journal_completed(j).cuts == j->begun.cuts);
    journal_flush(j);
    j->file = 1 - j->file;
    j->next.begins_file = true;
    j->next.has_snapshot = false;
}

void journal_end_snapshot(struct journal *j)
{
    j->next.has_snapshot = true;
    journal_flush(j);
    j->snapshot_end = j->size[j->file];
    j->size[1 - j->file] = 0;
    j->has_former_blocks[1 - j->file] = false;
    cut(j, 1 - j->file);
}

/* Block numbers go on rising, so no nonce repeats even if an earlier key comes back. */
void journal_change_key(struct journal *j, const struct secret *key)
{
    CHECK(!j->uses_former_key);
    j->config.keys.present = *key;
    aead_key_fini(j->aead, &j->key);
    derive_key(j);
    for (unsigned file = 0; file < JOURNAL_FILES; file++) {
        j->has_former_blocks[file] = j->size[file] != 0;
    }
}

/* A cut follows the flush of the snapshot that has replaced its file. */
bool journal_has_one_key(const struct journal *j)
{
    return !journal_has_former_blocks(j) && journal_completed(j).cuts == j->begun.cuts;
}
