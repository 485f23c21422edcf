// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_seal.h"

#include "common/check.h"
#include "common/codec.h"
#include "common/copy_in.h"
#include "trusted/crypto/kdf.h"
#include "trusted/store/arena/store_arena.h"

enum { LINE = 64, ERA_SHIFT = 32 };
static const uint32_t HEAD_COPY_CHUNK = UINT32_MAX; /* in its nonce; no chunk has this number */

static void make_page_key(struct store_sealer *s, uint64_t era, struct aead_key *ret)
{
    const struct bytes part = {(const uint8_t *)&era, sizeof(era)};
    SECRET_LOCAL key;

    hmac_sha256((struct bytes){s->page_secret.b, sizeof(s->page_secret.b)}, &part, 1, key.b);
    aead_key_init(s->aead, ret, &key);
}

void store_seal_init(struct store_sealer *s, struct aead *aead, uint32_t shard,
                     const struct secret *master)
{
    SECRET_LOCAL key;

    kdf_secret(master, "avocado store value key", &key);
    s->aead = aead;
    s->shard = shard;
    s->counter = 0;
    s->page_counter = 0;
    aead_key_init(aead, &s->key, &key);
    kdf_secret(master, "avocado store page key", &s->page_secret);
    s->page_era = 0;
    make_page_key(s, 0, &s->page_key);
    s->other_era = 0;
    make_page_key(s, 0, &s->other_key);
}

void store_seal_fini(struct store_sealer *s)
{
    aead_key_fini(s->aead, &s->key);
    aead_key_fini(s->aead, &s->page_key);
    aead_key_fini(s->aead, &s->other_key);
    secret_wipe(&s->page_secret);
    wipe(s->chunk, sizeof(s->chunk));
    wipe(&s->opened, sizeof(s->opened));
}

static uint32_t counter_offset(uint32_t padded)
{
    return padded + (padded + STORE_CHUNK - 1) / STORE_CHUNK * AEAD_TAG_LEN;
}

uint32_t store_seal_block(uint32_t padded)
{
    if (padded <= STORE_SHORT_MAX) {
        return padded == 0 ? 0 : padded + AEAD_TAG_LEN + STORE_COUNTER_LEN;
    }
    return counter_offset(padded) + STORE_COUNTER_LEN + STORE_HEAD_COPY_LEN;
}

/* STORE-4: every field but the last has a fixed length, so two bindings never encode alike. */
static inline struct bytes encode_aad(struct store_sealer *s, const struct store_binding *b)
{
    struct writer w = {.to = {.p = s->aad, .n = STORE_AAD_HEAD_LEN}};
    const struct bytes key = b->key;

    s->opened.at = NULL;
    put_u32(&w, s->shard);
    put_tag(&w, b->tag);
    put_u32(&w, b->value_len);
    CHECK(key.n <= KEY_MAX);
    bytes_copy(s->aad + STORE_AAD_HEAD_LEN, key);
    return (struct bytes){s->aad, STORE_AAD_HEAD_LEN + key.n};
}

static void encode_nonce(uint64_t counter, uint32_t chunk, uint8_t ret[static AEAD_IV_LEN])
{
    memcpy(ret, &counter, sizeof(counter));
    memcpy(ret + sizeof(counter), &chunk, sizeof(chunk));
}

static void write_out(struct store_cursor *to, const void *from, size_t n)
{
    for (size_t at = 0, len; (len = n - at) > 0; at += len) {
        uint8_t *piece = store_cursor_next(to, &len);

        memcpy(piece, (const uint8_t *)from + at, len);
    }
}

static void read_in(void *to, struct store_cursor *from, size_t n)
{
    for (size_t at = 0, len; (len = n - at) > 0; at += len) {
        const uint8_t *piece = store_cursor_next(from, &len);

        copy_in((uint8_t *)to + at, piece, len);
    }
}

static void skip(struct store_cursor *at, size_t n)
{
    for (size_t len; (len = n) > 0; n -= len) {
        (void)store_cursor_next(at, &len);
    }
}

/* The counter that a value was sealed with stands behind its chunks. */
static uint64_t read_counter(struct store_cursor value, uint32_t padded)
{
    uint64_t counter;

    skip(&value, counter_offset(padded));
    read_in(&counter, &value, sizeof(counter));
    return counter;
}

static struct store_cursor cursor_of(const struct store_binding *b, const uint8_t *at)
{
    return store_cursor_at((uint8_t *)(uintptr_t)at, b->extents);
}

/* Seals one chunk under the current counter into s->chunk, and returns its length. Not straight
 * into host memory: the authenticator is computed over the ciphertext, and the host could have it
 * computed over bytes of its own. */
static inline size_t seal_chunk(struct store_sealer *s, struct bytes aad, uint32_t chunk,
                                struct bytes plain)
{
    encode_nonce(s->counter, chunk, s->nonce);
    aead_seal(s->aead, &s->key, s->nonce, aad, plain, s->chunk);
    return plain.n + AEAD_TAG_LEN;
}

/* The n bytes that are sealed of a piece of a value. It is copied only if they differ from it. */
static inline struct bytes pad(struct store_sealer *s, struct bytes piece, const uint8_t *head,
                               uint32_t n)
{
    if (piece.n == n && head == NULL) {
        return piece;
    }
    memcpy(s->chunk, piece.p, piece.n);
    memset(s->chunk + piece.n, 0, n - piece.n);
    if (head != NULL) {
        memcpy(s->chunk, head, VALUE_HEAD_LEN);
    }
    return (struct bytes){s->chunk, n};
}

/* `to` stands behind the counter. */
static void seal_head_copy(struct store_sealer *s, struct bytes aad, const uint8_t *head,
                           struct store_cursor *to)
{
    write_out(to, s->chunk,
              seal_chunk(s, aad, HEAD_COPY_CHUNK, (struct bytes){head, VALUE_HEAD_LEN}));
}

static NOINLINE void seal_chunks(struct store_sealer *s, const struct store_binding *b,
                                 struct bytes value, uint32_t left, uint8_t *at)
{
    const struct bytes aad = encode_aad(s, b);
    const uint8_t *head = b->head != NULL ? b->head : value.p;
    struct store_cursor to = cursor_of(b, at);

    for (uint32_t chunk = 0; left > 0; chunk++) {
        uint32_t n = left < STORE_CHUNK ? left : STORE_CHUNK;
        struct bytes piece = {value.p, value.n < n ? value.n : n};

        write_out(&to, s->chunk,
                  seal_chunk(s, aad, chunk, pad(s, piece, chunk == 0 ? b->head : NULL, n)));
        value = (struct bytes){value.p + piece.n, value.n - piece.n};
        left -= n;
    }
    write_out(&to, &s->counter, sizeof(s->counter));
    if (b->copies_head) {
        seal_head_copy(s, aad, head, &to);
    }
}

static void begin_seal(struct store_sealer *s, uint32_t padded, const uint8_t *to)
{
    CHECK(s->counter < UINT64_MAX);
    s->counter++;
    /* Host memory is on its way while we seal. */
    __builtin_prefetch(to, 1);
    __builtin_prefetch(to + LINE, 1);
    __builtin_prefetch(to + padded + AEAD_TAG_LEN, 1);
}

void store_seal_put(struct store_sealer *s, const struct store_binding *b, struct bytes value,
                    uint32_t padded, uint8_t *to)
{
    CHECK(value.n == b->value_len && value.n <= padded);
    begin_seal(s, padded, to);
    if (padded > STORE_CHUNK || b->extents != NULL || b->copies_head) {
        seal_chunks(s, b, value, padded, to);
        return;
    }
    memcpy(to, s->chunk, seal_chunk(s, encode_aad(s, b), 0, pad(s, value, b->head, padded)));
    memcpy(to + padded + AEAD_TAG_LEN, &s->counter, sizeof(s->counter));
}

FLATTEN void store_seal_write(struct store_sealer *s, const struct store_write *w, uint8_t *to)
{
    CHECK(w->value.n - 1 < STORE_CHUNK);
    const struct store_binding b = {
        .tag = w->tag, .key = w->key, .value_len = (uint32_t)w->value.n};
    const uint32_t padded = store_padded(b.value_len);
    const struct bytes aad = encode_aad(s, &b);

    begin_seal(s, padded, to);
    memcpy(to + padded + AEAD_TAG_LEN, &s->counter, sizeof(s->counter));
    memcpy(to, s->chunk, seal_chunk(s, aad, 0, pad(s, w->value, NULL, padded)));
}

/* Opens the chunk of n bytes in s->chunk under s->nonce. INTEGRITY: `to` is zeroed. */
static inline enum err open_chunk(struct store_sealer *s, struct bytes aad, uint32_t n, uint8_t *to)
{
    const struct bytes sealed = {s->chunk, n + AEAD_TAG_LEN};

    s->chunks_opened++;
    return aead_open(s->aead, &s->key, s->nonce, aad, sealed, to) == OK ? OK : ERR_INTEGRITY;
}

static NOINLINE enum err open_chunks(struct store_sealer *s, const struct store_binding *b,
                                     uint32_t padded, const uint8_t *value, struct mbytes to)
{
    const struct bytes aad = encode_aad(s, b);
    struct store_cursor from = cursor_of(b, value);
    const uint64_t counter = read_counter(from, padded);

    for (uint32_t chunk = 0, at = 0; at < padded; chunk++) {
        uint32_t n = padded - at < STORE_CHUNK ? padded - at : STORE_CHUNK;
        bool direct = at + n <= to.n; /* else the padding does not fit */

        encode_nonce(counter, chunk, s->nonce);
        read_in(s->chunk, &from, n + AEAD_TAG_LEN);
        if (open_chunk(s, aad, n, direct ? to.p + at : s->chunk) != OK) {
            memset(to.p, 0, b->value_len);
            return ERR_INTEGRITY;
        }
        if (!direct && at < b->value_len) {
            memcpy(to.p + at, s->chunk, b->value_len - at);
        }
        at += n;
    }
    return OK;
}

/* These two fill s->nonce and s->chunk. The first is for a value that lies in one piece. */
static inline void copy_in_single_chunk(struct store_sealer *s, const uint8_t *from,
                                        uint32_t padded)
{
    __builtin_prefetch(from);
    __builtin_prefetch(from + LINE);
    copy_in(s->nonce, from + padded + AEAD_TAG_LEN, STORE_COUNTER_LEN);
    memset(s->nonce + STORE_COUNTER_LEN, 0, AEAD_IV_LEN - STORE_COUNTER_LEN);
    copy_in(s->chunk, from, padded + AEAD_TAG_LEN);
}

static NOINLINE void copy_in_first_chunk(struct store_sealer *s, struct store_cursor value,
                                         uint32_t padded)
{
    encode_nonce(read_counter(value, padded), 0, s->nonce);
    read_in(s->chunk, &value, (padded < STORE_CHUNK ? padded : STORE_CHUNK) + AEAD_TAG_LEN);
}

FLATTEN enum err store_seal_get(struct store_sealer *s, const struct store_binding *b,
                                uint32_t padded, const uint8_t *from, struct mbytes to)
{
    CHECK(b->value_len <= to.n && b->value_len <= padded);
    if (padded > STORE_CHUNK || padded > to.n || b->extents != NULL) {
        return open_chunks(s, b, padded, from, to);
    }
    copy_in_single_chunk(s, from, padded);
    return open_chunk(s, encode_aad(s, b), padded, to.p);
}

/* Returns the associated data of the value, and keeps what is open of it already. Equal tags mean
 * equal lengths, and any seal at this place has ended what was open. */
static struct bytes select_value(struct store_sealer *s, const struct store_binding *b,
                                 const uint8_t *at)
{
    struct store_opened *o = &s->opened;

    if (o->at != at || tag_compare(o->tag, b->tag) != 0 ||
        !bytes_equal((struct bytes){s->aad + STORE_AAD_HEAD_LEN, o->key_len}, b->key)) {
        (void)encode_aad(s, b);
        o->at = at;
        o->tag = b->tag;
        o->key_len = b->key.n;
        o->has_chunk = o->has_head = false;
    }
    return (struct bytes){s->aad, STORE_AAD_HEAD_LEN + b->key.n};
}

FLATTEN enum err store_seal_get_first(struct store_sealer *s, const struct store_binding *b,
                                      const uint8_t *from, struct bytes *ret)
{
    const struct bytes aad = select_value(s, b, from);

    if (!s->opened.has_chunk) {
        const uint32_t padded = store_padded(b->value_len);
        const uint32_t n = padded < STORE_CHUNK ? padded : STORE_CHUNK;

        if (padded <= STORE_CHUNK && b->extents == NULL) {
            copy_in_single_chunk(s, from, padded);
        } else {
            copy_in_first_chunk(s, cursor_of(b, from), padded);
        }
        TRY(open_chunk(s, aad, n, s->chunk));
        s->opened.has_chunk = true;
    }
    *ret = (struct bytes){s->chunk, b->value_len < STORE_CHUNK ? b->value_len : STORE_CHUNK};
    return OK;
}

static NOINLINE enum err open_head_copy(struct store_sealer *s, const struct store_binding *b,
                                        struct bytes aad, const uint8_t *from)
{
    struct store_cursor value = cursor_of(b, from);
    uint8_t sealed[VALUE_HEAD_LEN + AEAD_TAG_LEN];
    uint64_t counter;

    skip(&value, counter_offset(store_padded(b->value_len)));
    read_in(&counter, &value, sizeof(counter));
    read_in(sealed, &value, sizeof(sealed));
    encode_nonce(counter, HEAD_COPY_CHUNK, s->nonce);
    s->heads_opened++;
    if (aead_open(s->aead, &s->key, s->nonce, aad, (struct bytes){sealed, sizeof(sealed)},
                  s->opened.head) != OK) {
        return ERR_INTEGRITY;
    }
    s->opened.has_head = true;
    return OK;
}

enum err store_seal_get_head(struct store_sealer *s, const struct store_binding *b,
                             const uint8_t *from, const uint8_t **ret)
{
    const struct bytes aad = b->copies_head ? select_value(s, b, from) : (struct bytes){0};
    struct bytes first;

    if (!b->copies_head || s->opened.has_chunk) {
        TRY(store_seal_get_first(s, b, from, &first));
        *ret = first.p;
        return OK;
    }
    if (!s->opened.has_head) {
        TRY(open_head_copy(s, b, aad, from));
    }
    *ret = s->opened.head;
    return OK;
}

enum err store_seal_get_part(struct store_sealer *s, const struct store_binding *b,
                             const uint8_t *from, uint32_t offset, struct mbytes to)
{
    const uint32_t padded = store_padded(b->value_len);
    struct store_cursor value = cursor_of(b, from);
    const uint64_t counter = read_counter(value, padded);

    CHECK(to.n <= b->value_len && offset <= b->value_len - to.n);
    skip(&value, (size_t)(offset / STORE_CHUNK) * (STORE_CHUNK + AEAD_TAG_LEN));
    for (size_t done = 0, len; done < to.n; done += len) {
        const uint32_t chunk = (uint32_t)((offset + done) / STORE_CHUNK);
        const uint32_t left = padded - chunk * STORE_CHUNK;
        const uint32_t n = left < STORE_CHUNK ? left : STORE_CHUNK;
        const size_t at = (offset + done) % STORE_CHUNK;

        encode_nonce(counter, chunk, s->nonce);
        read_in(s->chunk, &value, n + AEAD_TAG_LEN);
        TRY(open_chunk(s, encode_aad(s, b), n, s->chunk));
        len = n - at < to.n - done ? n - at : to.n - done;
        memcpy(to.p + done, s->chunk + at, len);
    }
    return OK;
}

enum err store_seal_again(struct store_sealer *s, const struct store_binding *b, uint32_t padded,
                          uint8_t *at)
{
    struct bytes aad = encode_aad(s, b);
    struct store_cursor from = cursor_of(b, at), to = from;
    const uint64_t former = read_counter(from, padded);
    uint8_t head[VALUE_HEAD_LEN] = {0};

    CHECK(s->counter < UINT64_MAX);
    s->counter++;
    for (uint32_t chunk = 0, left = padded; left > 0; chunk++) {
        uint32_t n = left < STORE_CHUNK ? left : STORE_CHUNK;

        encode_nonce(former, chunk, s->nonce);
        read_in(s->chunk, &from, n + AEAD_TAG_LEN);
        TRY(open_chunk(s, aad, n, s->chunk));
        if (chunk == 0) {
            memcpy(s->chunk, b->head, VALUE_STOPWATCH_LEN);
            memcpy(head, s->chunk, VALUE_HEAD_LEN);
        }
        write_out(&to, s->chunk, seal_chunk(s, aad, chunk, (struct bytes){s->chunk, n}));
        left -= n;
    }
    write_out(&to, &s->counter, sizeof(s->counter));
    if (b->copies_head) {
        seal_head_copy(s, aad, head, &to);
    }
    return OK;
}

static struct bytes page_aad(struct store_sealer *s)
{
    struct writer w = {.to = {.p = s->aad, .n = sizeof(s->aad)}};
    struct bytes aad = {.p = s->aad};

    s->opened.at = NULL;
    put_u32(&w, s->shard);
    CHECK(writer_done(&w, &aad.n));
    return aad;
}

/* The key that a page with this counter is sealed under. */
static const struct aead_key *page_key_of(struct store_sealer *s, uint64_t counter)
{
    uint64_t era = counter >> ERA_SHIFT;

    if (era == s->page_era) {
        return &s->page_key;
    }
    if (era != s->other_era) {
        aead_key_fini(s->aead, &s->other_key);
        make_page_key(s, era, &s->other_key);
        s->other_era = era;
    }
    return &s->other_key;
}

uint64_t store_seal_page(struct store_sealer *s, const void *page, uint32_t n, uint8_t *to)
{
    uint8_t nonce[AEAD_IV_LEN];

    CHECK(s->page_counter < UINT64_MAX && n <= STORE_CHUNK);
    s->page_counter++;
    if (s->page_counter >> ERA_SHIFT != s->page_era) {
        aead_key_fini(s->aead, &s->page_key);
        s->page_era = s->page_counter >> ERA_SHIFT;
        make_page_key(s, s->page_era, &s->page_key);
    }
    encode_nonce(s->page_counter, 0, nonce);
    aead_seal(s->aead, &s->page_key, nonce, page_aad(s), (struct bytes){page, n}, s->chunk);
    memcpy(to, s->chunk, n + AEAD_TAG_LEN);
    return s->page_counter;
}

enum err store_open_page(struct store_sealer *s, uint64_t counter, const uint8_t *from, uint32_t n,
                         void *to)
{
    uint8_t nonce[AEAD_IV_LEN];

    CHECK(n <= STORE_CHUNK);
    for (uint32_t i = 0; i < n + AEAD_TAG_LEN; i += LINE) {
        __builtin_prefetch(from + i);
    }
    encode_nonce(counter, 0, nonce);
    copy_in(s->chunk, from, n + AEAD_TAG_LEN);
    if (aead_open(s->aead, page_key_of(s, counter), nonce, page_aad(s),
                  (struct bytes){s->chunk, n + AEAD_TAG_LEN}, to) != OK) {
        return ERR_INTEGRITY;
    }
    return OK;
}
