// SPDX-License-Identifier: Apache-2.0
/* FWD-13: each hash tag has its own executor, unless its keys are used together with other keys. */
#include "common/prng.h"
#include "gateway/engine/key_names.h"
#include "gateway/forward/internal.h"

enum { MIXED_MS = 10000, MASK_BITS = 64 };

/* Empty if the key has none. */
static struct bytes tag_in_braces(struct bytes stored)
{
    const struct bytes tag = key_hash_tag(key_in_store(stored));

    return tag.p == key_space_strip(stored).p ? (struct bytes){0} : tag;
}

/* All members of a pool get the same hash. */
static uint64_t hash_of(const struct pool *p, struct bytes tag)
{
    return siphash((const uint8_t *)p->label.words, tag);
}

void tags_add_key(const struct forwarding *f, struct tag_set *set, struct bytes stored)
{
    const struct bytes tag = tag_in_braces(stored);

    if (key_space_of(stored) == KEY_SPACE_SYSTEM ||
        (set->has_keys && bytes_equal(tag, set->last))) {
        return;
    }
    set->is_mixed = set->has_keys;
    set->has_keys = true;
    set->last = tag;
    if (tag.n != 0) {
        set->hash = hash_of(&f->pool, tag);
        set->mask |= UINT64_C(1) << set->hash % MASK_BITS;
    }
}

void tags_add_step(const struct forwarding *f, struct tag_set *set, const struct call *c)
{
    for (size_t i = 0; i < c->uses_n; i++) {
        tags_add_key(f, set, c->uses[i].key);
    }
}

void tags_note_use(struct forwarding *f, const struct tag_set *set)
{
    struct mixed_tags *mixed = &f->pool.mixed;

    if (!set->is_mixed || planted(f->engine->plants, GATEWAY_PLANT_IGNORES_MIXED_TAGS)) {
        return;
    }
    if ((set->mask & ~(mixed->recent | mixed->earlier | mixed->of_pool)) != 0) {
        pool_refresh(f);
    }
    mixed->recent |= set->mask;
}

uint64_t tags_mixed_here(struct forwarding *f)
{
    struct mixed_tags *mixed = &f->pool.mixed;

    if (f->engine->now_ms >= mixed->ages_at_ms) {
        mixed->ages_at_ms = f->engine->now_ms + user_period_ms(f->user, MIXED_MS);
        mixed->earlier = mixed->recent;
        mixed->recent = 0;
    }
    return mixed->recent | mixed->earlier;
}

/* Rendezvous hashing: when a member comes or goes, only its own tags move. */
static struct pool_member executor_of_hash(const struct pool *p, uint64_t hash)
{
    struct pool_member best = p->executor;
    uint64_t best_score = 0;

    for (const struct pool_member *m = p->for_tags.members; m < p->for_tags.members + p->for_tags.n;
         m++) {
        const uint64_t score = prng_u64(&(struct prng){.state = hash ^ m->id});

        if (score > best_score) {
            best = *m;
            best_score = score;
        }
    }
    return best;
}

struct pool_member tags_executor_of(struct forwarding *f, const struct call *c)
{
    const struct pool *p = &f->pool;
    struct tag_set set = {0};

    tags_add_step(f, &set, c);
    tags_note_use(f, &set);
    if (set.is_mixed || (set.mask & ~p->mixed.of_pool) == 0 ||
        planted(f->engine->plants, GATEWAY_PLANT_ONE_EXECUTOR)) {
        return p->executor;
    }
    return executor_of_hash(p, set.hash);
}
