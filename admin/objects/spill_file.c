// SPDX-License-Identifier: Apache-2.0
#include "admin/objects/spill_file.h"

#include "common/check.h"
#include "trusted/crypto/aead.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum { BLOCK = 8 << 10, SEALED_BLOCK = BLOCK + AEAD_TAG_LEN };
/* The bytes in memory before a file is created, and those that are collected for one write. */
enum { MEMORY_MAX = 1024 * BLOCK, WRITE_MIN = 8 * BLOCK };

struct spill_file {
    struct aead_key key;
    struct aead *aead; /* NULL until the first block is written. */
    FILE *(*create)(void);
    FILE *file;
    uint64_t read_end; /* where the last read has ended */
    uint64_t blocks_n; /* in the file */
    uint8_t *tail;     /* The bytes that follow those blocks. */
    size_t tail_n, tail_capacity;
    uint64_t cached; /* The number of the decrypted block in `block`, or UINT64_MAX. */
    uint8_t block[SEALED_BLOCK];
};

struct spill_file *spill_file_new(FILE *(*create)(void))
{
    struct spill_file *f = aligned_alloc(_Alignof(struct spill_file), sizeof(*f));

    if (f != NULL) {
        memset(f, 0, sizeof(*f));
        f->create = create;
    }
    return f;
}

struct spill_file *spill_file_on_disk(FILE *file)
{
    struct spill_file *f = file == NULL ? NULL : spill_file_new(NULL);

    if (f != NULL) {
        f->file = file;
    } else if (file != NULL) {
        (void)fclose(file);
    }
    return f;
}

void spill_file_free(struct spill_file *f)
{
    if (f == NULL) {
        return;
    }
    if (f->aead != NULL) {
        aead_key_fini(f->aead, &f->key);
        aead_close_impl(f->aead);
    }
    if (f->file != NULL) {
        (void)fclose(f->file);
    }
    free(f->tail);
    free(f);
}

uint64_t spill_file_size(const struct spill_file *f)
{
    return f->blocks_n * BLOCK + f->tail_n;
}

static bool ensure_key(struct spill_file *f)
{
    SECRET_LOCAL secret;

    if (f->aead == NULL && (f->aead = aead_open_impl(aead_best())) != NULL) {
        entropy_fill(&secret, sizeof(secret));
        aead_key_init(f->aead, &f->key, &secret);
    }
    return f->aead != NULL;
}

/* Each block is written once, so its number serves as the nonce. */
static bool write_tail(struct spill_file *f)
{
    f->cached = UINT64_MAX;
    for (size_t at = 0; at < f->tail_n; at += BLOCK, f->blocks_n++) {
        uint8_t nonce[AEAD_IV_LEN] = {0};

        memcpy(nonce, &f->blocks_n, sizeof(f->blocks_n));
        aead_seal(f->aead, &f->key, nonce, (struct bytes){0}, (struct bytes){f->tail + at, BLOCK},
                  f->block);
        if (fwrite(f->block, SEALED_BLOCK, 1, f->file) != 1) {
            return false;
        }
    }
    f->tail_n = 0;
    return fflush(f->file) == 0;
}

static bool make_space(struct spill_file *f)
{
    const size_t capacity = f->tail_capacity == 0 ? BLOCK : 2 * f->tail_capacity;
    uint8_t *grown;

    if (f->tail_capacity == MEMORY_MAX && f->file == NULL && f->create != NULL) {
        f->file = f->create();
    }
    if (f->file != NULL && f->tail_capacity >= WRITE_MIN) {
        return ensure_key(f) && write_tail(f);
    }
    grown = realloc(f->tail, capacity);
    if (grown != NULL) {
        f->tail = grown;
        f->tail_capacity = capacity;
    }
    return grown != NULL;
}

bool spill_file_append(struct spill_file *f, struct bytes more)
{
    for (size_t done = 0, n; done < more.n; done += n) {
        if (f->tail_n == f->tail_capacity && !make_space(f)) {
            return false;
        }
        n = f->tail_capacity - f->tail_n;
        n = n < more.n - done ? n : more.n - done;
        memcpy(f->tail + f->tail_n, more.p + done, n);
        f->tail_n += n;
    }
    return true;
}

static bool load_block(struct spill_file *f, uint64_t number)
{
    uint8_t nonce[AEAD_IV_LEN] = {0};

    if (f->cached == number) {
        return true;
    }
    f->cached = number;
    memcpy(nonce, &number, sizeof(number));
    errno = EIO;
    return pread(fileno(f->file), f->block, SEALED_BLOCK, (off_t)(number * SEALED_BLOCK)) ==
               SEALED_BLOCK &&
           aead_open(f->aead, &f->key, nonce, (struct bytes){0},
                     (struct bytes){f->block, SEALED_BLOCK}, f->block) == OK;
}

bool spill_file_read(struct spill_file *f, uint64_t offset, struct mbytes to)
{
    const uint64_t tail_offset = f->blocks_n * BLOCK;

    CHECK(offset + to.n <= spill_file_size(f));
    f->read_end = offset + to.n;
    while (to.n > 0 && offset < tail_offset) {
        const size_t left = BLOCK - offset % BLOCK, n = left < to.n ? left : to.n;

        if (!load_block(f, offset / BLOCK)) {
            return false;
        }
        memcpy(to.p, f->block + offset % BLOCK, n);
        to = (struct mbytes){to.p + n, to.n - n};
        offset += n;
    }
    if (to.n > 0) {
        memcpy(to.p, f->tail + (offset - tail_offset), to.n);
    }
    return true;
}

bool spill_file_read_next(struct spill_file *f, struct mbytes to)
{
    return spill_file_read(f, f->read_end, to);
}
