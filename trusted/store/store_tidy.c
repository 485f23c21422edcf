// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_tidy.h"

#include "trusted/store/store_seal.h"

bool store_tidy_wanted(struct store_tidier *t, const struct store_arena *a)
{
    if (t->active) {
        return true;
    }
    if (!store_arena_is_sparse(a)) {
        t->futile = 0;
        return false;
    }
    const uint64_t waste = store_arena_waste(a);

    t->futile = t->futile < waste ? t->futile : waste;
    return waste > t->futile + t->futile / 4;
}

static void copy(const struct store_arena *a, struct store_place to, struct store_place from,
                 size_t left)
{
    const uint32_t *to_extents, *from_extents;
    uint8_t *to_at = store_arena_locate(a, to, &to_extents);
    uint8_t *from_at = store_arena_locate(a, from, &from_extents);
    struct store_cursor w = store_cursor_at(to_at, to_extents);
    struct store_cursor r = store_cursor_at(from_at, from_extents);

    for (size_t n; (n = left) > 0; left -= n) {
        const uint8_t *piece = store_cursor_next(&r, &n);

        for (size_t at = 0, len; (len = n - at) > 0; at += len) {
            uint8_t *room = store_cursor_next(&w, &len);

            memcpy(room, piece + at, len);
        }
        left = planted(a->plants, STORE_PLANT_MOVE_FORGETS) ? n : left;
    }
}

/* Moves what is sealed of `len` bytes out of spans that drain; true if it did. The host may change
 * the bytes meanwhile, as it can before and after. */
static bool move(struct store_arena *a, struct store_place *place, uint32_t len)
{
    const uint32_t padded = store_padded(len), block = store_seal_block(padded);
    const struct store_place from = *place;

    if (!store_arena_is_draining(a, from, block) ||
        store_arena_take_tight(a, padded, block, place) != OK) {
        return false;
    }
    copy(a, *place, from, block);
    store_arena_give(a, from, block);
    return true;
}

/* The page of the leaf that the walk stands in. */
static void move_page(const struct store_index *x, struct store_arena *a)
{
    uint32_t len;
    uint32_t *at = store_index_page_here(x, &len);
    struct store_place place = {.at = at == NULL ? 0 : *at};

    if (at != NULL && move(a, &place, len)) {
        *at = place.at;
    }
}

static void end(struct store_tidier *t, struct store_arena *a)
{
    store_arena_drain_end(a);
    t->active = false;
    t->futile = a->drained == t->began ? store_arena_waste(a) : 0;
    t->key_len = 0;
}

void store_tidy_step(struct store_tidier *t, struct store_index *x, struct store_arena *a)
{
    uint32_t bytes = 0;
    uint8_t *payload;

    if (!t->active) {
        if (!store_tidy_wanted(t, a)) {
            return;
        }
        store_arena_drain_begin(a);
        t->active = true;
        t->began = a->drained;
    }
    payload = store_index_walk(x, (struct bytes){t->key, t->key_len}, false);
    /* The next step begins at the last key of this one. */
    for (unsigned i = 0; i < STORE_TIDY_KEYS && bytes < STORE_TIDY_BYTES && payload != NULL; i++) {
        struct store_record r = store_record_load(payload);
        struct store_place place = store_record_place(&r);

        t->key_len = store_index_key(x, t->key);
        move_page(x, a);
        if (store_record_is_outside(&r) && move(a, &place, store_record_len(&r))) {
            store_record_set_place(&r, place);
            store_index_save(x, (struct bytes){t->key, t->key_len}, payload, &r);
            bytes += store_record_len(&r);
            t->moved++;
        }
        payload = store_index_step(x, false);
    }
    /* The end, or a page that is lost: what lies behind it waits. */
    if (payload == NULL || a->draining_n == 0) {
        end(t, a);
    }
}
