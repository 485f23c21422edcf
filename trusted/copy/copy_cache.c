// SPDX-License-Identifier: Apache-2.0
#include "trusted/copy/copy_cache.h"

#include "common/check.h"
#include "trusted/store/store_discard.h"

void copy_cache_put(struct copy_cache *cache, struct store *store,
                    const uint8_t secret[static SIPHASH_KEY_LEN], const struct copy_entry *e)
{
    struct store_write w = {.key = e->key, .value = e->value, .form = VALUE_PLAIN};
    uint64_t fingerprint;

    if (copy_cache_drop(cache, store, e->key) != OK || e->tombstone) {
        return;
    }
    while (store_tidy_is_wanted(store)) {
        store_tidy(store);
    }
    fingerprint = copy_fingerprint_value(copy_hash_key(secret, e->key), e->headed, e->value);
    w.tag = (struct tag){.writer = (uint32_t)(fingerprint >> 32), .rmwc = (uint32_t)fingerprint};
    CHECK(copy_tag_is_cached(w.tag));
    if (store_admit(store, e->key, STORE_NEED_WRITE, e->value.n) == OK &&
        store_write(store, &w) == OK) {
        CHECK(w.applied);
        cache->n++;
    }
}

enum err copy_cache_drop(struct copy_cache *cache, struct store *store, struct bytes key)
{
    struct store_entry held;
    enum err err;

    if (cache->n == 0) {
        return OK;
    }
    err = store_find(store, key, &held);
    if (err == OK && copy_tag_is_cached(held.tag)) {
        TRY(store_discard(store, key));
        cache->n--;
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

void copy_cache_clear(struct copy_cache *cache, struct store *store)
{
    uint8_t cursor[KEY_MAX];
    struct store_walk walk;
    enum err err = OK;

    store_walk_begin((struct bytes){0}, (struct bytes){0}, false, &walk);
    while (cache->n != 0 && err == OK) {
        err = store_walk_next(store, &walk);
        if (err == OK && copy_tag_is_cached(walk.entry.tag)) {
            const struct bytes key = {cursor, walk.key.n};

            bytes_copy(cursor, walk.key);
            err = copy_cache_drop(cache, store, key);
            store_walk_begin(key, (struct bytes){0}, false, &walk);
        }
    }
    if (err == ERR_NOT_FOUND) {
        cache->n = 0;
    }
}
