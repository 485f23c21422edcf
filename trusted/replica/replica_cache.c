// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_cache.h"

#include "common/check.h"
#include "trusted/replica/replica_disk_internal.h"

/* Only a learner's copy by fingerprints confirms cached values. */
static bool may_cache(const struct replica_group *g)
{
    return g != NULL && !replica_group_votes(g);
}

/* The last record of a key counts, and its slot gives its part, which may have been split. */
static void cache_entry(struct replica *r, const struct copy_entry *e)
{
    const struct key_place place = replica_place_of(r, e->key);
    struct replica_group *g = r->groups[place.group];

    if (may_cache(g) && place.shard == r->shard && e->key.n - 1 < KEY_MAX &&
        value_is_legal(FORM_OF(e), e->value, r->value_max)) {
        copy_cache_put(&g->cache, g->store, r->copy_secret, e);
    }
}

static void cache_commit(struct replica *r, struct reader *record)
{
    struct commit_item m;

    (void)get_bytes(record, TAG_WIRE_LEN + COMMIT_NAME_LEN);
    while (commit_item_next(record, &m)) {
        cache_entry(r, &(struct copy_entry){.tombstone = commit_item_has(&m, COMMIT_DELETES),
                                            .headed = (m.form & COMMIT_HAS_HEAD) != 0,
                                            .key = m.key,
                                            .value = m.value});
    }
}

static enum err cache_record(void *replica, struct bytes record)
{
    struct reader r = {.rest = record};
    const enum disk_record kind = get_u8(&r);
    struct copy_entry e;

    (void)get_u8(&r); /* the group */
    if (kind == DISK_COMMIT) {
        cache_commit(replica, &r);
    } else if (kind == DISK_ENTRIES || kind == DISK_PAGE) {
        while (r.rest.n > 0 && copy_entry_get(&r, &e)) {
            if (!e.accepted) {
                cache_entry(replica, &e);
            }
        }
    }
    return OK;
}

static bool has_use_for_cache(const struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (may_cache(r->groups[i])) {
            return true;
        }
    }
    return false;
}

uint64_t replica_cache_load(struct replica *r, const struct replica_disk_config *c)
{
    struct journal *j = has_use_for_cache(r) ? heap_zalloc(r->heap, sizeof(*j)) : NULL;
    uint64_t n = 0;

    CHECK(r->disk == NULL); /* Cached values must not be recorded. */
    if (j == NULL) {
        return 0;
    }
    journal_init(j, c->aead, &c->journal);
    /* What was read before an error is as useful as any other value. */
    (void)journal_load(j,
                       &(struct journal_replay){.room = c->room, .each = cache_record, .ctx = r});
    journal_fini(j);
    heap_free(r->heap, j, sizeof(*j));
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            r->groups[i]->is_hidden = r->groups[i]->cache.n != 0;
            n += r->groups[i]->cache.n;
        }
    }
    return n;
}

bool replica_cache_review(struct replica_group *g)
{
    if (!g->is_hidden) {
        CHECK(g->cache.n == 0);
        return false;
    }
    if (!may_cache(g)) {
        copy_cache_clear(&g->cache, g->store);
    }
    g->is_hidden = g->cache.n != 0;
    CHECK(!g->is_hidden || !may_cache(g) || g->copy == NULL || g->copy->complete_n == 0);
    return !g->is_hidden;
}
