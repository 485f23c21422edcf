// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/sealed_file.h"

#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <openssl/evp.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

static const char magic[] = "avocado backup 1\n";

void sealed_fail(struct sealed_file *s, enum err err, const char *why)
{
    if (s->err == OK) {
        s->err = err;
        explain(&s->why, "%s", why);
    }
}

static void fail_damaged(struct sealed_file *s)
{
    struct explain why;

    explain(&why, "damaged or cut off behind byte %" PRIu64 "; take another copy", s->bytes);
    sealed_fail(s, ERR_INTEGRITY, why.text);
}

static void check_hash(struct sealed_file *s, int result)
{
    if (result != 1) {
        sealed_fail(s, ERR_IO, "OpenSSL cannot compute SHA-256");
    }
}

static void hash_chunk(struct sealed_file *s)
{
    check_hash(s, EVP_DigestUpdate(s->hash, s->chunk + s->hashed, s->at - s->hashed));
    s->hashed = s->at;
}

void sealed_digest(struct sealed_file *s, uint8_t ret[static SHA256_LEN])
{
    hash_chunk(s);
    check_hash(s, EVP_DigestFinal_ex(s->hash, ret, NULL));
    check_hash(s, EVP_DigestInit_ex(s->hash, EVP_sha256(), NULL));
}

static struct sealed_file *make(FILE *file)
{
    struct sealed_file *s = aligned_alloc(_Alignof(struct sealed_file), sizeof(*s));

    if (s == NULL) {
        return NULL;
    }
    memset(s, 0, sizeof(*s));
    s->file = file;
    s->aead = aead_open_impl(aead_best());
    s->hash = EVP_MD_CTX_new();
    if (s->aead == NULL || s->hash == NULL || EVP_DigestInit_ex(s->hash, EVP_sha256(), NULL) != 1) {
        sealed_free(s);
        return NULL;
    }
    return s;
}

void sealed_free(struct sealed_file *s)
{
    if (s != NULL) {
        if (s->is_keyed) {
            aead_key_fini(s->aead, &s->key);
        }
        aead_close_impl(s->aead);
        EVP_MD_CTX_free(s->hash);
        wipe(s, sizeof(*s));
        free(s);
    }
}

static void begin_content(struct sealed_file *s)
{
    s->bytes = s->header_bytes;
    s->chunks = s->at = s->n = s->hashed = 0;
    check_hash(s, EVP_DigestInit_ex(s->hash, EVP_sha256(), NULL));
    check_hash(s, EVP_DigestUpdate(s->hash, s->id, sizeof(s->id)));
}

/* The content's key depends on the whole header, so a change there opens no chunk. */
static void end_header(struct sealed_file *s, const struct secret *file_key)
{
    SECRET_LOCAL key;

    sealed_digest(s, s->id);
    hmac_sha256((struct bytes){file_key->b, sizeof(file_key->b)},
                &(struct bytes){s->id, sizeof(s->id)}, 1, key.b);
    aead_key_init(s->aead, &s->key, &key);
    s->is_keyed = true;
    s->header_bytes = s->bytes;
    begin_content(s);
}

/* ---- writing ---- */

static void put(struct sealed_file *s, const void *p, size_t n)
{
    if (s->err == OK && fwrite(p, 1, n, s->file) != n) {
        sealed_fail(s, ERR_IO, strerror(errno));
    }
    s->bytes += n;
}

static void put_header(struct sealed_file *s, const void *p, size_t n)
{
    put(s, p, n);
    check_hash(s, EVP_DigestUpdate(s->hash, p, n));
}

struct sealed_file *sealed_create(FILE *to, const struct wrap_keys *recipients)
{
    struct sealed_file *s = make(to);
    SECRET_LOCAL file_key;

    if (s == NULL) {
        return NULL;
    }
    entropy_fill(&file_key, sizeof(file_key));
    put_header(s, magic, strlen(magic));
    put_header(s, &(uint8_t){(uint8_t)recipients->n}, 1);
    for (size_t i = 0; i < recipients->n && s->err == OK; i++) {
        uint8_t fingerprint[SHA256_LEN];
        struct wrapped w;

        s->err = wrap_seal(recipients->key[i], &file_key, &w, &s->why);
        check_hash(s, wrap_fingerprint(recipients->key[i], fingerprint));
        put_header(s, fingerprint, sizeof(fingerprint));
        put_header(s, &(uint16_t){(uint16_t)w.n}, 2);
        put_header(s, w.der, w.n);
    }
    end_header(s, &file_key);
    return s;
}

static void put_chunk(struct sealed_file *s)
{
    uint8_t nonce[AEAD_IV_LEN] = {0};

    hash_chunk(s);
    memcpy(nonce, &s->chunks, sizeof(s->chunks));
    aead_seal(s->aead, &s->key, nonce, (struct bytes){0}, (struct bytes){s->chunk, s->at},
              s->chunk);
    put(s, s->chunk, s->at + AEAD_TAG_LEN);
    s->chunks++;
    s->at = s->hashed = 0;
}

void sealed_write(struct sealed_file *s, const void *p, size_t n)
{
    for (size_t done = 0; done < n && s->err == OK;) {
        size_t piece = n - done < SEALED_CHUNK - s->at ? n - done : SEALED_CHUNK - s->at;

        memcpy(s->chunk + s->at, (const uint8_t *)p + done, piece);
        done += piece;
        s->at += piece;
        if (s->at == SEALED_CHUNK) {
            put_chunk(s);
        }
    }
}

void sealed_finish(struct sealed_file *s)
{
    put_chunk(s);
    if (fflush(s->file) != 0) {
        sealed_fail(s, ERR_IO, strerror(errno));
    }
}

/* ---- reading ---- */

static size_t get(struct sealed_file *s, void *to, size_t n)
{
    size_t got = s->err == OK ? fread(to, 1, n, s->file) : 0;

    if (ferror(s->file)) {
        sealed_fail(s, ERR_IO, strerror(errno));
    }
    return got;
}

static void get_header(struct sealed_file *s, void *to, size_t n)
{
    size_t got = get(s, to, n);

    if (got != n) {
        fail_damaged(s);
    }
    s->bytes += got;
    check_hash(s, EVP_DigestUpdate(s->hash, to, got));
}

static void get_magic(struct sealed_file *s)
{
    char word[sizeof(magic)] = "";

    s->bytes = get(s, word, strlen(magic));
    check_hash(s, EVP_DigestUpdate(s->hash, word, s->bytes));
    if (strcmp(word, magic) != 0) {
        sealed_fail(s, ERR_USAGE,
                    strncmp(word, magic, strlen(magic) - 2) == 0
                        ? "a backup of a later release, or one that was changed as if it were text"
                        : "not a backup; files of 'export' and 'scan' are for 'avocado import'");
    }
}

struct sealed_file *sealed_open(FILE *from, EVP_PKEY *key)
{
    uint8_t own[SHA256_LEN] = {0}, recipients = 0;
    struct sealed_file *s = make(from);
    SECRET_LOCAL file_key = {{0}};
    bool lacks_key = key != NULL;

    if (s == NULL) {
        return NULL;
    }
    check_hash(s, key == NULL || wrap_fingerprint(key, own));
    get_magic(s);
    get_header(s, &recipients, 1);
    for (unsigned i = 0; i < recipients && s->err == OK; i++) {
        uint8_t fingerprint[SHA256_LEN] = {0};
        uint16_t n = 0;

        _Static_assert(UINT16_MAX <= SEALED_CHUNK, "a wrapped key fits a chunk");
        get_header(s, fingerprint, sizeof(fingerprint));
        get_header(s, &n, sizeof(n));
        get_header(s, s->chunk, n);
        if (lacks_key && memcmp(fingerprint, own, sizeof(own)) == 0) {
            lacks_key = false;
            if (wrap_open(key, (struct bytes){s->chunk, n}, &file_key) != OK) {
                sealed_fail(s, ERR_INTEGRITY, "damaged in its header; take another copy");
            }
        }
    }
    if (lacks_key) {
        sealed_fail(s, ERR_AUTH,
                    "not sealed for this key; give --key with the recovery key of the cluster that "
                    "the backup was taken of");
    }
    end_header(s, &file_key);
    return s;
}

static void get_chunk(struct sealed_file *s)
{
    uint8_t nonce[AEAD_IV_LEN] = {0};
    size_t n;

    hash_chunk(s);
    s->at = s->n = s->hashed = 0;
    n = get(s, s->chunk, sizeof(s->chunk));
    memcpy(nonce, &s->chunks, sizeof(s->chunks));
    if (aead_open(s->aead, &s->key, nonce, (struct bytes){0}, (struct bytes){s->chunk, n},
                  s->chunk) != OK) {
        fail_damaged(s);
        return;
    }
    s->n = n - AEAD_TAG_LEN;
    s->bytes += n;
    s->chunks++;
}

void sealed_read(struct sealed_file *s, void *to, size_t n)
{
    for (size_t done = 0; done < n;) {
        size_t piece = n - done < s->n - s->at ? n - done : s->n - s->at;

        if (s->err != OK) {
            memset(to, 0, n);
            return;
        }
        memcpy((uint8_t *)to + done, s->chunk + s->at, piece);
        done += piece;
        s->at += piece;
        if (done < n) {
            get_chunk(s);
        }
    }
}

void sealed_expect_end(struct sealed_file *s)
{
    if (s->at == SEALED_CHUNK) {
        get_chunk(s);
    }
    if (s->at != s->n) {
        fail_damaged(s);
    }
}

void sealed_rewind(struct sealed_file *s)
{
    if (fseeko(s->file, (off_t)s->header_bytes, SEEK_SET) != 0) {
        sealed_fail(s, ERR_IO, strerror(errno));
    }
    begin_content(s);
}
