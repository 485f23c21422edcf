// SPDX-License-Identifier: Apache-2.0
/*
 * Records that cold leaves have lent to the cache (STORE-31), so that a key that is written often
 * changes without its page.
 *
 *   cold leaf:  key | hash, LENT  ----- hash ----->  cache:  hash | lender | record
 *                ^------------------ descriptor of the leaf -----------'
 *
 * The cache knows no keys, and finds a leaf by its descriptor. That is stable only while the leaf
 * is cold, so a leaf takes all its records back when it is loaded.
 */
#include "trusted/store/store_index_internal.h"

static struct store_hash hash_in(const uint8_t *payload)
{
    struct store_hash hash;

    _Static_assert(sizeof(hash) <= offsetof(struct store_record, place), "it stands for the tag");
    memcpy(&hash, payload, sizeof(hash));
    return hash;
}

static struct store_cached *loan_of(const struct store_index *x, const uint8_t *payload)
{
    const struct store_hash hash = hash_in(payload);
    struct store_cached *loan = store_cache_find(&x->cache, &hash);

    CHECK(loan != NULL && loan->lender != 0);
    return loan;
}

uint8_t *store_loan_record(const struct store_index *x, const uint8_t *payload)
{
    return (uint8_t *)&loan_of(x, payload)->record;
}

static void end_loan(struct store_index *x, struct store_cached *loan, uint8_t *payload)
{
    memcpy(payload, &loan->record, sizeof(loan->record));
    store_cache_end_loan(&x->cache, loan);
}

void store_loan_begin(struct store_index *x, struct store_cached *e, const struct store_hash *key,
                      const struct store_node *leaf, uint8_t *payload)
{
    const struct store_record lent = {.value = STORE_LENT};

    memcpy(payload, &lent, sizeof(lent));
    memcpy(payload, key, sizeof(*key));
    store_cache_lend(&x->cache, e, key, leaf->first);
}

void store_loan_recall(struct store_index *x, struct store_node *leaf, uint8_t *payload)
{
    end_loan(x, loan_of(x, payload), payload);
    (void)store_leaf_changed(x, leaf);
}

void store_loans_recall(struct store_index *x, struct store_node *leaf)
{
    for (unsigned i = 0; i < leaf->n && x->cache.loans != 0; i++) {
        if (store_is_lent(store_node_payload(leaf, i))) {
            store_loan_recall(x, leaf, store_node_payload(leaf, i));
        }
    }
}

static uint8_t *place_of(struct store_node *leaf, const struct store_cached *loan)
{
    for (unsigned i = 0;; i++) {
        CHECK(i < leaf->n);
        uint8_t *payload = store_node_payload(leaf, i);
        const struct store_hash hash = hash_in(payload);

        if (store_is_lent(payload) && store_cached_is(loan, &hash)) {
            return payload;
        }
    }
}

void store_loan_return(struct store_index *x, struct store_cached *loan)
{
    struct store_node *leaf = store_leaf_open_aside(x, loan->lender);

    if (leaf == NULL) { /* The record is lost with its page. */
        store_cache_end_loan(&x->cache, loan);
        return;
    }
    end_loan(x, loan, place_of(leaf, loan));
    (void)store_leaf_changed(x, leaf);
}

void store_index_shrink_cache(struct store_index *x, void *chunk)
{
    uint32_t cursor = 0;

    for (struct store_cached *loan; (loan = store_cache_next_loan(&x->cache, &cursor)) != NULL;) {
        store_loan_return(x, loan);
    }
    store_cache_shrink(&x->cache, chunk);
}
