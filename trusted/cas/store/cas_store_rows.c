// SPDX-License-Identifier: Apache-2.0
/* One row: how it is sealed, and what stands for it in the digest of all. CAS-21, CAS-22 */
#include "trusted/cas/store/cas_store_internal.h"

#include "common/codec.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

/* What a sealed row is bound to, CAS-21. */
static size_t associated(const struct cas_row *row, uint64_t version, struct mbytes to)
{
    struct writer w = {.to = to};
    size_t n = 0;

    put_u8(&w, (uint8_t)strlen(row->table));
    put_bytes(&w, (struct bytes){(const uint8_t *)row->table, strlen(row->table)});
    put_u8(&w, (uint8_t)strlen(row->id));
    put_bytes(&w, (struct bytes){(const uint8_t *)row->id, strlen(row->id)});
    put_u64(&w, version);
    return writer_done(&w, &n) ? n : 0;
}

static void add(uint8_t digest[static SHA256_LEN], const uint8_t one[static SHA256_LEN])
{
    for (size_t i = 0; i < SHA256_LEN; i++) {
        digest[i] ^= one[i];
    }
}

/* The mark of a row in the digest of the whole: XOR of these over all rows, CAS-22. It covers nonce
 * and tag, and so the content: a commit that was never acknowledged may have left another row of
 * the same place and version. Keyed, so that nobody else can choose rows whose marks cancel out. */
void cas_row_mark(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                  struct bytes sealed, struct cas_digests *digest)
{
    uint8_t ad[128], one[SHA256_LEN];
    const struct bytes parts[] = {{ad, associated(row, version, (struct mbytes){ad, sizeof(ad)})},
                                  {sealed.p, AEAD_IV_LEN},
                                  {sealed.p + sealed.n - AEAD_TAG_LEN, AEAD_TAG_LEN}};

    cas_store_mac(&s->state_key, "row", parts, CAS_PLANTED(CAS_PLANT_MARK_OF_PLACE) ? 1 : 3, one);
    add(digest->now, one);
    if (strcmp(row->table, "audit") == 0) {
        if (strcmp(row->id, digest->entry_id) >= 0) {
            memcpy(digest->entry_id, row->id, sizeof(row->id));
            memcpy(digest->entry, one, sizeof(one));
        }
    } else if (strcmp(row->table, CAS_HISTORY_TABLE) != 0) {
        add(digest->core, one);
    }
    /* Release 0.1 covered place and version alone. */
    hmac_sha256((struct bytes){s->old_key.b, sizeof(s->old_key.b)}, parts, 1, one);
    add(digest->old, one);
}

/* nonce || ciphertext || tag, a heap block. */
uint8_t *cas_row_seal(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                      size_t *ret_n)
{
    size_t n = row->value.n + CAS_ROW_OVERHEAD;
    uint8_t *p = malloc(n), ad[128];

    if (p != NULL) {
        entropy_fill(p, AEAD_IV_LEN);
        aead_seal(s->aead, &s->key, p,
                  (struct bytes){ad, associated(row, version, (struct mbytes){ad, sizeof(ad)})},
                  row->value, p + AEAD_IV_LEN);
        *ret_n = n;
    }
    return p;
}

/* A heap block; NULL: not sealed by us for this place and version. */
uint8_t *cas_row_open(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                      size_t *ret_n)
{
    struct bytes sealed = row->value;
    uint8_t ad[128], *p = NULL;

    if (sealed.n < CAS_ROW_OVERHEAD || sealed.n > CAS_VALUE_MAX + CAS_ROW_OVERHEAD) {
        return NULL;
    }
    p = malloc(sealed.n - CAS_ROW_OVERHEAD + 1);
    if (p == NULL ||
        aead_open(s->aead, &s->key, sealed.p,
                  (struct bytes){ad, associated(row, version, (struct mbytes){ad, sizeof(ad)})},
                  (struct bytes){sealed.p + AEAD_IV_LEN, sealed.n - AEAD_IV_LEN}, p) != OK) {
        free(p);
        return NULL;
    }
    *ret_n = sealed.n - CAS_ROW_OVERHEAD;
    p[*ret_n] = '\0';
    return p;
}
