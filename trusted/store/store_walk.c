// SPDX-License-Identifier: Apache-2.0
/* Walks over the keys of a range, in either direction (STORE-13). */
#include "trusted/store/store_core.h"

void store_walk_begin(struct bytes low, struct bytes high, bool down, struct store_walk *ret)
{
    ret->low = low;
    ret->high = high;
    ret->down = down;
    ret->begun = false;
    ret->skipped_n = 0;
    ret->skipped_max = UINT32_MAX;
}

/* Where a walk begins. Above all keys of a part is the first key of the next one. */
static const uint8_t *first_of(struct store *s, const struct store_walk *w, struct bytes from)
{
    uint8_t end = (uint8_t)(s->part + 1);

    if (s->is_part && w->down && from.n == 0) {
        return store_index_walk(s->index, (struct bytes){&end, 1}, true);
    }
    return store_index_walk(s->index, store_in_index(s, from), w->down);
}

static ALWAYS_INLINE enum err arrive(struct store *s, struct store_walk *w, const uint8_t *payload)
{
    if (payload == NULL) {
        return store_missing(s);
    }
    struct store_record r = store_record_load(payload);

    w->key = (struct bytes){w->buffer, store_index_key(s->index, w->buffer)};
    if (s->is_part) {
        if (w->buffer[0] != s->part) {
            return ERR_NOT_FOUND;
        }
        w->key = (struct bytes){w->buffer + 1, w->key.n - 1};
    }
    w->entry = store_entry_of(&r);
    w->entry.paged = (r.value & STORE_PAGED) != 0;
    if (w->down ? bytes_compare(w->key, w->low) < 0
                : w->high.n > 0 && bytes_compare(w->key, w->high) >= 0) {
        return ERR_NOT_FOUND;
    }
    return OK;
}

enum err store_walk_any(struct store *s, struct store_walk *w)
{
    const uint8_t *payload;

    if (w->begun) {
        payload = store_index_step(s->index, w->down);
    } else {
        payload = first_of(s, w, w->down ? w->high : w->low);
        w->begun = true;
    }
    return arrive(s, w, payload);
}

/* GROW-17: all keys that begin like this one, up to the end of its hash tag, have the same slot.
 * There may be millions. That does not hold for pages, whose names could complete a tag. */
static NOINLINE enum err skip_tag(struct store *s, struct store_walk *w)
{
    const struct bytes tag = key_hash_tag(w->key);
    const size_t n = (size_t)(tag.p + tag.n - w->key.p);
    uint8_t bound[KEY_MAX];

    if (key_space_of(w->key) >= KEY_SPACE_DATABASES || tag.p == key_space_strip(w->key).p) {
        return store_walk_any(s, w);
    }
    CHECK(n < w->key.n && w->key.p[n] == '}');
    memcpy(bound, w->key.p, n);
    bound[n] = w->down ? '}' : '}' + 1;
    return arrive(s, w, first_of(s, w, (struct bytes){bound, n + 1}));
}

enum err store_walk_next(struct store *s, struct store_walk *w)
{
    enum { STEPS_PER_SEARCH = 32 };

    TRY(store_walk_any(s, w));
    while (s->slice != NULL && !slot_range_has(&s->slice->slots, w->key)) {
        if (++w->skipped_n > w->skipped_max) {
            return ERR_BUSY;
        }
        if (w->skipped_n % STEPS_PER_SEARCH == 0 && s->slice->slots.rule.uses_hash_tags) {
            TRY(skip_tag(s, w));
        } else {
            TRY(store_walk_any(s, w));
        }
    }
    return OK;
}

enum err store_walk_read(struct store *s, struct store_walk *w, struct mbytes to)
{
    uint8_t *payload = store_index_here(s->index);
    struct store_record r = store_record_load(payload);
    enum err err = store_read_value(s, &r, w->key, to, &w->entry);

    if (err == ERR_INTEGRITY && (r.value & STORE_DAMAGED) == 0) {
        store_mark_damaged(s, w->key, payload, &r);
    }
    return err;
}
