// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/versions.h"

enum { WAYS = 4, SHARE = 256 /* of the gateway's memory_max, which it comes on top of */ };

struct version {
    uint64_t hash; /* of the user, the key, and whether it exists */
    uint64_t seen_at;
    struct avo_tag tag;
};

/* A set-associative cache. */
struct versions {
    size_t sets_n;
    struct version sets[][WAYS];
};

static size_t size_for(size_t sets_n)
{
    return sizeof(struct versions) + sets_n * WAYS * sizeof(struct version);
}

/* NULL: out of memory. */
static struct versions *versions_of(struct engine *e)
{
    if (e->versions == NULL) {
        const size_t sets_n = e->memory_max / SHARE / (WAYS * sizeof(struct version)) + 1;

        e->versions = memory_take(&e->memory, size_for(sets_n));
        if (e->versions != NULL) {
            memset(e->versions, 0, size_for(sets_n));
            e->versions->sets_n = sets_n;
        }
    }
    return e->versions;
}

void versions_prefetch(const struct copy *k)
{
    const struct versions *all = k->batch->engine->versions;

    if (all != NULL) {
        __builtin_prefetch(all->sets[k->lock->hash % all->sets_n]);
    }
}

bool versions_note(const struct copy *k, const struct avo_result *read)
{
    const struct batch *b = k->batch;
    struct versions *all = versions_of(b->engine);
    /* Users may belong to different clusters, whose versions have nothing to do with each other. */
    const uint64_t hash = k->lock->hash + 2 * b->user->id + (read->status == AVO_OK);
    const struct avo_tag version = read->version;
    struct version *set, *v;

    if (all == NULL) {
        return false;
    }
    v = set = all->sets[k->lock->hash % all->sets_n];
    for (size_t i = 1; i < WAYS && v->hash != hash; i++) {
        v = set[i].hash == hash || set[i].seen_at < v->seen_at ? &set[i] : v;
    }
    if (v->hash == hash && memcmp(&v->tag, &version, sizeof(version)) == 0) {
        return v->seen_at < b->read_number || planted(b->engine->plants, GATEWAY_PLANT_SEEN_LATE);
    }
    *v = (struct version){hash, b->engine->reads_begun, version};
    return false;
}

void versions_fini(struct engine *e)
{
    if (e->versions != NULL) {
        memory_give(&e->memory, e->versions, size_for(e->versions->sets_n));
    }
}
