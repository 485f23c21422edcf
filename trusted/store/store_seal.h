// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_SEAL_H
#define TRUSTED_STORE_STORE_SEAL_H

/*
 * Values into host memory and back. A value is padded with zeroes to its class (store_padded) and
 * sealed in chunks, so that values of any size are opened without a second large buffer:
 *
 *   | chunk 0: ciphertext, authenticator | chunk 1 ... | ... | counter | head |   STORE-5, STORE-6
 *
 * The nonce of a chunk is (counter, number of the chunk). The counter is new for every seal and
 * lies beside the ciphertext: it is not a secret, and a wrong one opens nothing. What makes an old
 * value useless is the tag in the associated data, which only ever rises (STORE-8).
 *
 * A long value has space for a sealed copy of its head, which opens without it (STORE-41).
 */

#include "common/bytes.h"
#include "trusted/crypto/aead.h"
#include "trusted/store/store_write.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"

enum {
    STORE_CHUNK = 16384,
    STORE_COUNTER_LEN = 8,
    STORE_AAD_HEAD_LEN = 4 + TAG_WIRE_LEN + 4,
    STORE_SHORT_MAX = 1024, /* Longer values have space for the copy of a head. */
    STORE_HEAD_COPY_LEN = (VALUE_HEAD_LEN + AEAD_TAG_LEN + 7) / 8 * 8,
};

/* STORE-40: what is still open of the value with a head that was read last. Its key is in `aad`.
 * Any other use of the sealer ends this. */
struct store_opened {
    const uint8_t *at; /* in host memory; NULL: nothing is open */
    struct tag tag;
    size_t key_len;
    bool has_chunk; /* Its first chunk is in `chunk`. */
    bool has_head;
    uint8_t head[VALUE_HEAD_LEN];
};

struct store_sealer {
    struct aead_key key;
    /* One chunk, private: sealed here before the host sees it, copied here before it is opened. */
    _Alignas(64) uint8_t chunk[STORE_CHUNK + AEAD_TAG_LEN];
    uint8_t aad[STORE_AAD_HEAD_LEN + KEY_MAX];
    struct aead *aead;
    uint64_t counter; /* of the last seal */
    uint32_t shard;
    uint8_t nonce[AEAD_IV_LEN];   /* of the chunk in work */
    uint64_t page_counter;        /* of the last page that was sealed */
    struct secret page_secret;    /* from which the keys of pages come, one for each era: CRY-9 */
    uint64_t page_era, other_era; /* that the keys are of; an era is the upper half of counters */
    struct aead_key page_key;     /* seals, and opens what is of the same era */
    struct aead_key other_key;    /* opened a page of another era last */
    struct store_opened opened;
    uint64_t chunks_opened, heads_opened; /* Tests count these. */
};

/* What a sealed value is bound to, besides the shard. STORE-4. */
struct store_binding {
    struct tag tag;
    struct bytes key;
    uint32_t value_len;
    const uint8_t *head;     /* NULL, or sealed in the place of the first VALUE_HEAD_LEN bytes */
    const uint32_t *extents; /* with the address of the value, as store_cursor_at takes them */
    bool copies_head;        /* It is sealed with a copy of its head. */
};

/* `master` is borrowed; the key is derived from it. */
void store_seal_init(struct store_sealer *s, struct aead *aead, uint32_t shard,
                     const struct secret *master);
void store_seal_fini(struct store_sealer *s);

/* Bytes of host memory that a value padded to `padded` takes; 0 for 0. */
uint32_t store_seal_block(uint32_t padded);

/* Seals value (binding->value_len == value.n > 0), padded to `padded`, into host memory at `to`. */
void store_seal_put(struct store_sealer *s, const struct store_binding *b, struct bytes value,
                    uint32_t padded, uint8_t *to);

/* The same for the value of a write, which has no head and at most STORE_CHUNK bytes. */
void store_seal_write(struct store_sealer *s, const struct store_write *w, uint8_t *to);

/* Opens into `to`, which has room for the value; bytes of `to` beyond it may be overwritten.
 * INTEGRITY: the value's bytes of `to` are zero. */
enum err store_seal_get(struct store_sealer *s, const struct store_binding *b, uint32_t padded,
                        const uint8_t *from, struct mbytes to);

/* For a value with a head: returns its bytes in the first chunk, which are valid until the sealer
 * is used for another value. They are opened only once for several calls. INTEGRITY. */
enum err store_seal_get_first(struct store_sealer *s, const struct store_binding *b,
                              const uint8_t *from, struct bytes *ret);
/* The same for its head alone. It is taken from the copy, if the value has one. */
enum err store_seal_get_head(struct store_sealer *s, const struct store_binding *b,
                             const uint8_t *from, const uint8_t **ret);
/* Fills `to` with the value's bytes from `offset` on, and opens only their chunks. INTEGRITY. */
enum err store_seal_get_part(struct store_sealer *s, const struct store_binding *b,
                             const uint8_t *from, uint32_t offset, struct mbytes to);
/* Seals the value at `at` anew, with the stopwatch of b->head. INTEGRITY: it does not open,
 * before or after. */
enum err store_seal_again(struct store_sealer *s, const struct store_binding *b, uint32_t padded,
                          uint8_t *at);

/* Seals a page of the index, n <= STORE_CHUNK bytes, into host memory: n + AEAD_TAG_LEN bytes at
 * `to`. Returns the counter that it opens with, a new one for every seal. STORE-17. */
uint64_t store_seal_page(struct store_sealer *s, const void *page, uint32_t n, uint8_t *to);
/* Opens into `to`, n bytes of private memory. INTEGRITY: `to` is zeroed. */
enum err store_open_page(struct store_sealer *s, uint64_t counter, const uint8_t *from, uint32_t n,
                         void *to);

#endif
