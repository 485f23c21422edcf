// SPDX-License-Identifier: Apache-2.0
/* Records every change of what a member must not forget (DUR-3). */
#include "common/check.h"
#include "trusted/replica/replica_disk_internal.h"

void replica_disk_put(struct replica_group *g, enum disk_record kind, struct bytes head,
                      struct bytes rest)
{
    const uint8_t label[] = {(uint8_t)kind, g->number};
    struct replica_disk *d = g->replica->disk;

    journal_put(&d->journal, (struct bytes[]){{label, sizeof(label)}, head, rest}, 3);
    d->has_news = true;
}

static void put_entry(struct replica_group *g, enum disk_record kind, const struct copy_entry *e)
{
    struct replica_disk *d = g->replica->disk;
    struct writer w = {.to = {d->scratch, sizeof(d->scratch)}};

    copy_entry_put_head(&w, e);
    replica_disk_put(g, kind, (struct bytes){w.to.p, w.len}, e->value);
    /* DUR-4: only a plain write may be spoken of before it is on the disk. */
    d->must_flush |=
        d->is_synchronous || kind == DISK_DROP || e->accepted || tag_may_be_of_rmw(e->tag);
}

static void on_stored(void *group, const struct store_change *c)
{
    const struct copy_entry e = {.tag = c->entry.tag,
                                 .tombstone = c->entry.tombstone,
                                 .headed = c->entry.headed,
                                 .key = c->key,
                                 .value = c->value};

    put_entry(group, c->is_removed ? DISK_DROP : DISK_ENTRIES, &e);
}

static void put_accepted(struct replica_group *g, const struct abd_rmw_item *item)
{
    const struct copy_entry e = {.tag = item->base,
                                 .tombstone = item->tombstone,
                                 .headed = item->headed,
                                 .accepted = true,
                                 .ballot = item->ballot,
                                 .op = item->op,
                                 .key = item->key,
                                 .value = item->value};

    if (!planted(g->replica->plants, REPLICA_PLANT_DISK_FORGETS)) {
        put_entry(g, DISK_ENTRIES, &e);
    }
}

static void on_accepted(void *group, const struct abd_rmw_item *item)
{
    struct replica_group *g = group;

    if (item != NULL) {
        put_accepted(g, item);
    } else {
        g->replica->disk->must_flush = true;
    }
}

void replica_disk_put_gc(struct replica_group *g)
{
    struct replica_disk *d = g->replica->disk;
    struct writer w = {.to = {d->scratch, sizeof(d->scratch)}};

    abd_gc_export(g->abd, &w);
    CHECK(!w.failed);
    d->gc[g->number] = abd_disk_gc_summary(g->abd);
    replica_disk_put(g, d->gc[g->number].is_sealed != 0 ? DISK_GC_SEALED : DISK_GC,
                     (struct bytes){w.to.p, w.len}, (struct bytes){0});
    d->must_flush = true;
}

static void put_gc_changes(struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            const struct abd_gc_summary now = abd_disk_gc_summary(r->groups[i]->abd);

            if (memcmp(&now, &r->disk->gc[i], sizeof(now)) != 0) {
                replica_disk_put_gc(r->groups[i]);
            }
        }
    }
}

void replica_disk_commit(struct replica *r)
{
    put_gc_changes(r);
    if (r->disk->must_flush) {
        r->disk->must_flush = false;
        journal_flush(&r->disk->journal);
    }
}

void replica_disk_flush(struct replica *r)
{
    r->disk->must_flush = true;
    replica_disk_commit(r);
}

bool replica_disk_has_news(const struct replica *r)
{
    return r->disk->has_news;
}

void replica_disk_mark(struct replica *r, uint64_t mark)
{
    put_gc_changes(r);
    journal_mark(&r->disk->journal, mark);
    r->disk->has_news = false;
}

/* ---- life ---- */

static void watch(struct replica_group *g)
{
    store_watch(g->store, on_stored, g);
    abd_disk_watch(g->abd, on_accepted, g);
}

void replica_disk_add_group(struct replica_group *g)
{
    watch(g);
    replica_disk_put(g, DISK_GROUP_EMPTY, (struct bytes){0}, (struct bytes){0});
    replica_disk_put_gc(g);
}

static RESULT start(struct replica *r, const struct disk_replay *loaded)
{
    journal_start(&r->disk->journal);
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_group *g = r->groups[i];

        if (g != NULL && loaded != NULL && replica_group_votes(g)) {
            watch(g);
            TRY(abd_disk_resume(g->abd, (struct bytes){loaded->gc[i].p, loaded->gc[i].n},
                                loaded->is_sealed[i], &r->out));
        } else if (g != NULL) {
            replica_disk_add_group(g);
        }
    }
    replica_disk_flush(r);
    return OK;
}

RESULT replica_disk_open(struct replica *r, uint64_t now_ns, const struct replica_disk_config *c)
{
    struct replica_disk *d = heap_zalloc(r->heap, sizeof(*d));
    struct disk_replay replay = {.replica = r};
    enum err err = OK;

    if (d == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    r->now_ns = now_ns;
    d->is_synchronous = c->is_synchronous;
    d->growth_bytes = c->growth_bytes;
    replica_snapshot_rewind(d); /* one that the predecessor had begun starts over */
    journal_init(&d->journal, c->aead, &c->journal);
    if (c->is_inherited) {
        err = journal_load(
            &d->journal, &(struct journal_replay){c->mark_least, c->room, replica_replay, &replay});
    }
    r->disk = d; /* only now, because what is replayed must not be recorded again */
    if (err == OK) {
        err = start(r, c->is_inherited ? &replay : NULL);
    }
    replica_replay_fini(&replay);
    return err;
}

void replica_disk_fini(struct replica *r)
{
    if (r->disk != NULL) {
        journal_fini(&r->disk->journal);
        heap_free(r->heap, r->disk, sizeof(*r->disk));
    }
}
