// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/recent.h"

enum {
    SLOTS = 1 << 16,
    SHARE = 16, /* of the gateway's memory_max, which it comes on top of */
    ROOT_BYTES_MAX = 32 << 10,
    /* The older a guess, the likelier it is wrong, which costs more than a right one saves. */
    AGE_MS_MAX = 5000,
    DISTRUST_MS = 5000,
};

struct root {
    uint64_t user, kept_ms, distrusted_until_ms;
    struct avo_tag version;
    enum avo_kind kind;
    bool has_version;
    size_t size, key_len, value_len;
    uint8_t bytes[]; /* the key, then the value */
};

/* A key has one slot, and takes it from any other. */
struct recent {
    size_t bytes, next_evicted;
    struct root *slots[SLOTS];
};

static void clear(struct engine *e, size_t slot)
{
    struct root *r = e->recent->slots[slot];

    if (r != NULL) {
        e->recent->bytes -= r->size;
        e->recent->slots[slot] = NULL;
        memory_give(&e->memory, r, r->size);
    }
}

/* Users may belong to different clusters, whose versions have nothing to do with each other. */
static struct root *root_of(const struct copy *k)
{
    const struct recent *all = k->batch->engine->recent;
    struct root *r = all == NULL ? NULL : all->slots[k->lock->hash % SLOTS];

    return r != NULL && r->user == k->batch->user->id &&
                   bytes_equal((struct bytes){r->bytes, r->key_len}, k->lock->key)
               ? r
               : NULL;
}

static bool is_distrusted(const struct engine *e, const struct root *r)
{
    return r != NULL && e->now_ms < r->distrusted_until_ms;
}

bool recent_find(const struct copy *k, struct avo_result *ret)
{
    const struct engine *e = k->batch->engine;
    const struct root *r = root_of(k);

    if (r == NULL || r->distrusted_until_ms != 0 || e->now_ms - r->kept_ms > AGE_MS_MAX) {
        return false;
    }
    *ret = (struct avo_result){.status = AVO_OK,
                               .kind = r->kind,
                               .version = r->version,
                               .value = r->bytes + r->key_len,
                               .value_len = r->value_len};
    return true;
}

bool recent_find_version(const struct copy *k, struct avo_result *ret)
{
    return recent_find(k, ret) && root_of(k)->has_version;
}

/* NULL: out of memory. */
static struct root *make_room(struct engine *e, size_t slot, size_t size)
{
    struct recent *all = e->recent;

    if (all == NULL) {
        all = e->recent = memory_take(&e->memory, sizeof(*all));
        if (all == NULL) {
            return NULL;
        }
        memset(all, 0, sizeof(*all));
    }
    clear(e, slot);
    while (all->bytes > 0 && all->bytes + size > e->memory_max / SHARE) {
        clear(e, all->next_evicted++ % SLOTS);
    }
    all->slots[slot] = memory_take(&e->memory, size);
    all->bytes += all->slots[slot] != NULL ? size : 0;
    return all->slots[slot];
}

void recent_keep(const struct copy *k, const struct avo_tag *version)
{
    struct engine *e = k->batch->engine;
    const struct bytes key = k->lock->key, value = buffer_bytes(&k->cell.value);
    const size_t size = sizeof(struct root) + key.n + value.n;
    struct root *r;

    if (is_distrusted(e, root_of(k))) {
        return;
    }
    if ((k->cell.kind == AVO_STRING && k->origin != COPY_OPENED) || value.n > ROOT_BYTES_MAX) {
        recent_forget(k);
    } else if ((r = make_room(e, k->lock->hash % SLOTS, size)) != NULL) {
        *r = (struct root){.user = k->batch->user->id,
                           .kept_ms = e->now_ms,
                           .version = version != NULL ? *version : (struct avo_tag){0},
                           .has_version = version != NULL,
                           .kind = k->cell.kind,
                           .size = size,
                           .key_len = key.n,
                           .value_len = value.n};
        bytes_copy(r->bytes, key);
        bytes_copy(r->bytes + key.n, value);
    }
}

void recent_forget(const struct copy *k)
{
    struct engine *e = k->batch->engine;
    const struct root *r = root_of(k);

    if (r != NULL && !is_distrusted(e, r)) {
        clear(e, k->lock->hash % SLOTS);
    }
}

void recent_distrust(const struct copy *k)
{
    struct root *r = root_of(k);

    if (r != NULL) {
        r->distrusted_until_ms = k->batch->engine->now_ms + DISTRUST_MS;
    }
}

void recent_fini(struct engine *e)
{
    for (size_t slot = 0; e->recent != NULL && slot < SLOTS; slot++) {
        clear(e, slot);
    }
    if (e->recent != NULL) {
        memory_give(&e->memory, e->recent, sizeof(*e->recent));
    }
}
