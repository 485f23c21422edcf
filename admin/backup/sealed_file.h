// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_SEALED_FILE_H
#define ADMIN_BACKUP_SEALED_FILE_H

/*
 * The envelope of a backup: a stream of bytes that only the holders of some private keys can read,
 * and in which no change goes unnoticed (BAK-1, BAK-2). Failures are sticky: after the first one,
 * writes do nothing, reads give zeros, and `err` and `why` say what happened.
 */

#include "trusted/crypto/aead.h"
#include "trusted/pki/wrap.h"

#include <stdio.h>

enum { SEALED_CHUNK = 64 << 10 };

struct sealed_file {
    struct aead_key key;
    FILE *file; /* borrowed */
    uint64_t header_bytes, bytes, chunks;
    struct aead *aead;
    EVP_MD_CTX *hash;
    size_t at, n, hashed; /* positions in `chunk` */
    enum err err;         /* IO; USAGE: no backup; AUTH: for other keys; INTEGRITY */
    bool is_keyed;
    uint8_t id[SHA256_LEN]; /* the hash of the header */
    struct explain why;
    uint8_t chunk[SEALED_CHUNK + AEAD_TAG_LEN];
};

/* Both return NULL only if memory is lacking. Without a key, only `id` is read. */
struct sealed_file *sealed_create(FILE *to, const struct wrap_keys *recipients);
struct sealed_file *sealed_open(FILE *from, EVP_PKEY *key);
void sealed_free(struct sealed_file *s);

void sealed_write(struct sealed_file *s, const void *p, size_t n);
void sealed_finish(struct sealed_file *s);

/* Hands out authenticated bytes only. */
void sealed_read(struct sealed_file *s, void *to, size_t n);
void sealed_expect_end(struct sealed_file *s);
void sealed_rewind(struct sealed_file *s);

/* SHA-256 of the id and of all that was written or read so far. Once in each pass. */
void sealed_digest(struct sealed_file *s, uint8_t ret[static SHA256_LEN]);
void sealed_fail(struct sealed_file *s, enum err err, const char *why);

#endif
