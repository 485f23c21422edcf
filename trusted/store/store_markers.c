// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_markers.h"

#include "common/siphash.h"
#include "trusted/store/store_core.h"
#include "trusted/wire/deadline_index.h"

void store_enable_markers(struct store *s, const struct partitioning *p)
{
    s->core->partitioning = *p;
}

static uint64_t page_bytes_of(struct bytes root)
{
    const uint64_t bytes = paged_root_bytes(root);

    return bytes < MARKER_BYTES_MAX ? bytes : MARKER_BYTES_MAX;
}

uint64_t store_walk_page_bytes(struct store *s, struct store_walk *w)
{
    struct bytes value;

    if (!w->entry.paged || store_walk_first_chunk(s, w, &value) != OK || value_is_intent(value.p)) {
        return 0;
    }
    return page_bytes_of(value_body(true, value));
}

bool store_walk_may_expire(struct store *s)
{
    const uint32_t value = store_record_load(store_index_here(s->index)).value;

    return (value & STORE_HEADED) != 0 && (value & (STORE_EXPIRES | STORE_INTENT)) != 0;
}

static void compare_roots(struct bytes old_value, const struct store_write *w,
                          struct store_orphans *ret)
{
    struct paged_roots before, after = {0};

    (void)paged_roots_find(old_value, &before);
    if (w->form == VALUE_HEADED) {
        (void)paged_roots_find(w->value, &after);
    }
    for (unsigned i = 0; i < PAGED_ROOTS_MAX; i++) {
        const uint64_t id = before.ids[i];

        if (id != 0 && id != after.ids[0] && id != after.ids[1] && id != ret->ids[0]) {
            ret->ids[i] = id;
            ret->bytes[i] = page_bytes_of(before.roots[i]);
        }
    }
}

/* If the old value cannot be read here, the other replicas still write their markers. */
void store_find_orphans(struct store *s, const struct store_write *w, uint32_t old_len,
                        struct store_orphans *ret)
{
    struct store_entry entry;
    struct bytes value;
    uint8_t *copy;

    *ret = (struct store_orphans){0};
    if (s->core->partitioning.groups_n == 0 || key_space_of(w->key) >= KEY_SPACE_DATABASES ||
        planted(s->plants, STORE_PLANT_NO_MARKERS)) {
        return;
    }
    if (old_len <= STORE_CHUNK) {
        if (store_first_chunk(s, w->key, w->holds, &value) == OK) {
            compare_roots(value, w, ret);
        }
        return;
    }
    copy = heap_alloc_brief(s->heap, old_len);
    if (copy != NULL &&
        store_read_with(s, w->key, w->holds, (struct mbytes){copy, old_len}, &entry) == OK) {
        compare_roots((struct bytes){copy, old_len}, w, ret);
    }
    heap_free(s->heap, copy, old_len);
}

/* Counts on from `number` until the key lies in the same group and shard as its owner. */
static struct bytes key_beside(const struct store *s, unsigned spaces, struct bytes owner,
                               uint64_t id, uint64_t number, uint8_t to[static KEY_MAX])
{
    const struct partitioning *p = &s->core->partitioning;
    const uint32_t part = partitioning_part_of(p, owner);
    struct bytes key;

    do {
        key = owned_key(spaces, owner, id, ++number, to);
    } while ((!p->rule.uses_hash_tags || p->rule.shards_by_key) &&
             partitioning_part_of(p, key) != part);
    return key;
}

/* Replicas that replace the same root arrive at the same key and tag. The tag's writer is one that
 * no member has, so equal tags still mean equal values (ABD-2). */
static enum err put_marker(struct store *s, const struct store_write *w, uint64_t id,
                           uint64_t bytes)
{
    uint8_t buffer[KEY_MAX];
    const struct bytes key =
        key_beside(s, KEY_SPACE_MARKERS, w->key, id, bytes << MARKER_NONCE_BITS, buffer);
    struct store_entry held = {.tombstone = true};
    struct store_write marker = {.key = key, .form = VALUE_PLAIN, .holds = w->holds};

    if (store_find_with(s, key, w->holds, &held) == OK && !held.tombstone) {
        return OK;
    }
    marker.tag = (struct tag){.ts = held.tag.ts + 1, .writer = TAG_LAP - 1};
    return store_write(s, &marker);
}

/* A marker that finds no memory is left out. The scrub finds such pages (OBJ-8). */
void store_mark_orphans(struct store *s, const struct store_write *w,
                        const struct store_orphans *orphans)
{
    for (unsigned i = 0; i < PAGED_ROOTS_MAX; i++) {
        if (orphans->ids[i] != 0 && put_marker(s, w, orphans->ids[i], orphans->bytes[i]) != OK) {
            return;
        }
    }
}

/* HFE-4. The entry has the tag of its root, so equal tags mean equal values (ABD-2). */
void store_index_deadline(struct store *s, const struct store_write *w, uint64_t deadline)
{
    static const uint8_t seed[SIPHASH_KEY_LEN];
    const unsigned database = key_space_of(w->key);
    const struct bytes name = key_space_strip(w->key);
    uint8_t buffer[KEY_MAX], value[DEADLINE_ENTRY_MAX];
    struct writer to = {.to = {value, sizeof(value)}};
    struct store_write entry = {.tag = w->tag, .form = VALUE_TOMBSTONE, .holds = w->holds};

    if (s->core->partitioning.groups_n == 0 || database >= KEY_SPACE_DATABASES ||
        planted(s->plants, STORE_PLANT_NO_MARKERS)) {
        return;
    }
    entry.key =
        key_beside(s, KEY_SPACE_DEADLINES - database, w->key, siphash(seed, w->key), 0, buffer);
    put_u64(&to, deadline);
    put_u8(&to, (uint8_t)database);
    if (name.n > PAGE_OWNER_MAX) {
        put_bytes(&to, (struct bytes){name.p + PAGE_OWNER_MAX, name.n - PAGE_OWNER_MAX});
    }
    if (deadline != 0) {
        entry.form = VALUE_PLAIN;
        entry.value = (struct bytes){value, to.len};
    }
    /* An entry that finds no memory here comes from the other replicas, or with the next write. */
    (void)store_write(s, &entry);
}
