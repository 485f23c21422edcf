// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_slice.h"

#include "trusted/store/store_core.h"

enum { LOOKS_PER_KEY = 8 }; /* Passing over a key costs far less than removing one. */

enum err store_open_slice(struct store *of, const struct slot_range *slots, struct store **ret)
{
    struct store *base = store_base(of), *s = heap_zalloc(of->heap, sizeof(*s));
    struct store_slice *slice = s == NULL ? NULL : heap_zalloc(of->heap, sizeof(*slice));

    if (slice == NULL) {
        heap_free(of->heap, s, sizeof(*s));
        return ERR_ENCLAVE_MEMORY;
    }
    slice->base = base;
    slice->slots = *slots;
    base->sliced_slots += slots->end - slots->first;
    s->slice = slice;
    s->tally.at = slice->count_key;
    s->core = of->core;
    s->index = of->index;
    s->sealer = of->sealer;
    s->arena = of->arena;
    s->heap = of->heap;
    s->greatest_ts = of->greatest_ts;
    s->is_part = of->is_part;
    s->part = of->part;
    *ret = s;
    return OK;
}

struct store *store_base(struct store *s)
{
    return store_counter(s);
}

bool store_has_slices(const struct store *s)
{
    return s->sliced_slots != 0;
}

void store_slice_fini(struct store *s)
{
    struct store *base = s->slice->base;

    base->sliced_slots -= s->slice->slots.end - s->slice->slots.first;
    heap_free(s->heap, s->slice, sizeof(*s->slice));
    if (base->is_finished && base->sliced_slots == 0) {
        heap_free(s->heap, base, sizeof(*base));
    }
}

static uint64_t share(const struct store_slice *slice, uint64_t total)
{
    const uint64_t all = slice->base->sliced_slots;

    return (total * (slice->slots.end - slice->slots.first) + all - 1) / all;
}

void store_slice_stats(const struct store *s, struct store_stats *ret)
{
    const struct store *base = s->slice->base;

    ret->keys = share(s->slice, base->keys - base->txn_records);
    ret->internal_keys = share(s->slice, base->internal_keys);
    ret->txn_records = share(s->slice, base->txn_records);
    ret->tombstones = share(s->slice, base->tombstones);
    ret->key_bytes = share(s->slice, base->key_bytes);
    ret->value_bytes = share(s->slice, base->value_bytes - base->txn_records * TXN_RECORD_LEN);
    ret->damaged = share(s->slice, base->damaged);
}

/* The keys of other slots stay, so the walk goes on from a cursor. */
bool store_slice_shed(struct store *s, uint32_t most)
{
    struct store_slice *slice = s->slice;
    uint64_t looks = (uint64_t)most * LOOKS_PER_KEY;
    struct store_walk w;

    store_walk_begin((struct bytes){slice->shed_key, slice->shed_len}, (struct bytes){0}, false,
                     &w);
    for (; most > 0 && looks > 0; looks--) {
        if (store_walk_any(s, &w) != OK) {
            slice->shed_len = 0;
            return true;
        }
        memcpy(slice->shed_key, w.key.p, w.key.n);
        slice->shed_key[w.key.n] = 0; /* the least key above it */
        slice->shed_len = (uint16_t)(w.key.n + 1);
        w.low.n = slice->shed_len;
        if (slot_range_has(&slice->slots, w.key)) {
            (void)store_forget(s, store_in_index(s, w.key));
            w.begun = false;
            most--;
        }
    }
    return false;
}
