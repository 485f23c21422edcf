// SPDX-License-Identifier: Apache-2.0
/* STORE-40: searches the index once for consecutive uses of one key. While all leaves are in the
 * enclave, the place of the record is kept, which also serves a write. Otherwise a copy of the
 * record serves reads until any record changes. */
#include "trusted/store/store_core.h"

static bool is_last(const struct store *s, struct bytes key)
{
    const struct store_last_key *last = &s->core->last;

    return last->store == s && bytes_equal((struct bytes){last->key, last->key_len}, key);
}

static struct store_last_key *select_key(struct store *s, struct bytes key)
{
    struct store_last_key *last = &s->core->last;

    if (!last->has_result || !is_last(s, key)) {
        CHECK(key.n <= sizeof(last->key));
        last->store = s;
        last->key_len = key.n;
        last->has_result = false;
        bytes_copy(last->key, key);
    }
    return last;
}

bool store_keep_last_key(struct store *s, struct bytes key)
{
    s->core->last.has_result &= is_last(s, key);
    return s->core->last.has_result;
}

static bool has_result(const struct store_index *x, const struct store_last_key *last)
{
    return last->has_result && last->reshapes == x->reshapes && x->pager.lost == 0;
}

static bool is_all_resident(const struct store_index *x)
{
    return (x->pager.cold | x->pager.lost | x->cache.chunks_n) == 0;
}

static bool has_payload(const struct store_index *x, const struct store_last_key *last)
{
    return has_result(x, last) && last->payload != NULL && is_all_resident(x);
}

static void note_result(const struct store_index *x, struct store_last_key *last,
                        const uint8_t *payload)
{
    last->has_result = true;
    last->reshapes = x->reshapes;
    last->saves = x->saves;
    last->is_found = payload != NULL;
    last->payload = is_all_resident(x) ? (uint8_t *)(uintptr_t)payload : NULL;
    last->leaf = x->pager.pinned[0];
    if (payload != NULL) {
        last->record = store_record_load(payload);
    }
}

bool store_find_record(struct store *s, struct bytes key, struct store_record *ret)
{
    struct store_last_key *last = select_key(s, key);
    struct store_index *x = s->index;

    if (has_result(x, last) && last->saves == x->saves) {
        x->lost = false;
    } else if (has_payload(x, last)) {
        x->lost = false;
        last->record = store_record_load(last->payload);
    } else {
        s->core->searches++;
        note_result(x, last, store_index_find(x, store_in_index(s, key)));
    }
    *ret = last->record;
    return last->is_found;
}

uint8_t *store_seek_again(struct store *s, struct bytes key)
{
    struct store_last_key *last = &s->core->last;
    struct store_index *x = s->index;
    uint8_t *payload;

    if (has_payload(x, last)) {
        x->lost = false;
        x->pager.pinned[0] = last->leaf;
        return last->payload;
    }
    s->core->searches++;
    payload = store_index_seek(x, store_in_index(s, key), STORE_USE);
    note_result(x, last, payload);
    return payload;
}

void store_note_payload(struct store *s, struct bytes key, const uint8_t *payload)
{
    note_result(s->index, select_key(s, key), payload);
}

void store_note_record(struct store *s, struct bytes key, const struct store_record *r)
{
    store_note_payload(s, key, (const uint8_t *)r);
    s->core->last.payload = NULL; /* It is a copy. */
}
