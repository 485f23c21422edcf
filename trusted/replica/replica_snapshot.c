// SPDX-License-Identifier: Apache-2.0
/* Keeps a journal short: copies the shard into it page by page, between the changes (DUR-5). */
#include "trusted/replica/replica_disk_internal.h"

enum {
    PAGES_AT_ONCE = 16,
    BYTES_PER_FLUSH = 1 << 20, /* A snapshot adds so much to a flush that clients may wait for. */
};
static const uint64_t PAGE_PAUSE_NS = 1000000, RETRY_NS = 200000000;

static uint64_t file_size(const struct replica_disk *d)
{
    return d->journal.size[d->journal.file];
}

/* To come to an end, a snapshot writes at least twice as much as the clients do meanwhile. */
static bool is_behind(const struct replica_disk *d)
{
    return file_size(d) > d->snapshot.bytes + d->snapshot.bytes / 2 + JOURNAL_BLOCK;
}

/* A file that has grown only because the data has would not get shorter. */
static bool is_worth_a_snapshot(const struct replica *r)
{
    const struct replica_disk *d = r->disk;
    const uint64_t kept = greater(d->journal.snapshot_end, replica_space_data_bytes(r));

    return file_size(d) > 2 * kept + d->growth_bytes;
}

uint64_t replica_snapshot_deadline(const struct replica *r)
{
    const struct replica_disk *d = r->disk;

    if (d->is_truncating) {
        return journal_completed(&d->journal).cuts == d->journal.begun.cuts ? r->now_ns
                                                                            : UINT64_MAX;
    }
    if (!d->journal.next.has_snapshot) {
        if (d->flush.next->snapshot_bytes >= BYTES_PER_FLUSH && !is_behind(d)) {
            return UINT64_MAX;
        }
        return d->snapshot.at_ns > r->now_ns ? d->snapshot.at_ns : r->now_ns;
    }
    if (is_worth_a_snapshot(r) || journal_has_former_blocks(&d->journal) ||
        (d->is_damaged != NULL && d->is_damaged(d->journal.config.disk.ctx))) {
        return replica_space_fits_snapshot(r) ? r->now_ns : UINT64_MAX;
    }
    return replica_space_wants_snapshot(r) ? r->now_ns : UINT64_MAX;
}

static void move_behind(struct disk_snapshot *s, const struct copy_page *page)
{
    struct reader r = {.rest = page->entries};
    struct copy_entry e = {0};

    if (page->last) {
        s->group += s->ask.kind == PEER_COPY;
        s->ask = (struct peer_ask){.kind = s->ask.kind == PEER_COPY ? PEER_COPY_GC : PEER_COPY};
        return;
    }
    while (r.rest.n > 0 && copy_entry_get(&r, &e)) {
    }
    if (e.key.n > 0) {
        memcpy(s->key, e.key.p, e.key.n);
        s->ask.key = (struct bytes){s->key, e.key.n};
        s->ask.tag = e.follows ? e.tag : (struct tag){0};
    }
}

/* False: memory is short, or the host has damaged something that has to be repaired first. */
static bool put_page(struct replica_group *g, struct disk_snapshot *s)
{
    const struct copy_member from = {.heap = g->replica->heap, .store = g->store, .abd = g->abd};
    struct flush_batch *batch = g->replica->disk->flush.next;
    struct copy_page page;

    abd_set_time(g->abd, g->replica->now_ns);
    if (copy_page_make(&from, &s->ask, &page) != OK) {
        return false;
    }
    if (page.damaged.n == 0) {
        const bool is_timed = !planted(g->replica->plants, ABD_PLANT_SNAPSHOT_RESTARTS);

        replica_disk_put_time(g->replica);
        replica_disk_put(g, is_timed ? DISK_PAGE : DISK_ENTRIES, page.entries, (struct bytes){0});
        s->bytes += page.entries.n;
        batch->snapshot_bytes += page.entries.n;
        batch->is_wanted |= batch->snapshot_bytes >= BYTES_PER_FLUSH;
        move_behind(s, &page);
    } else if (g->members_n > 1) {
        replica_repair(g, g->self == 0 ? 1 : 0, page.damaged);
    }
    heap_free(from.heap, page.block, page.block_n);
    return page.damaged.n == 0;
}

static bool step(struct replica *r, struct disk_snapshot *s)
{
    if (replica_is_splitting(r)) { /* GROW-11: it would leave out the keys of a child. */
        return false;
    }
    for (; s->group < r->groups_end && r->groups[s->group] == NULL; s->group++) {
        s->ask = (struct peer_ask){.kind = PEER_COPY_GC};
    }
    if (s->group == r->groups_end) {
        journal_end_snapshot(&r->disk->journal);
        r->disk->is_truncating = true;
        return true;
    }
    if (s->ask.kind == PEER_COPY_GC) {
        replica_disk_put_gc(r->groups[s->group]);
        abd_set_time(r->groups[s->group]->abd, r->now_ns);
        abd_disk_put_commits(r->groups[s->group]->abd);
        s->ask.kind = PEER_COPY_ABSENT;
    }
    return put_page(r->groups[s->group], s);
}

void replica_snapshot_rewind(struct replica_disk *d)
{
    memset(&d->snapshot, 0, sizeof(d->snapshot));
    d->snapshot.ask.kind = PEER_COPY_GC;
}

void replica_snapshot_tick(struct replica *r)
{
    struct replica_disk *d = r->disk;
    struct disk_snapshot *s = &d->snapshot;
    bool is_urgent = true;

    if (replica_snapshot_deadline(r) > r->now_ns) {
        return;
    }
    if (d->is_truncating) {
        d->is_truncating = false;
        replica_space_check(r);
        return;
    }
    if (d->journal.next.has_snapshot) {
        journal_begin_snapshot(&d->journal);
        d->is_dated = false;
        replica_disk_put_groups(r);
        replica_snapshot_rewind(d);
        replica_space_check(r);
    }
    for (int i = 0; i < PAGES_AT_ONCE && is_urgent && !d->journal.next.has_snapshot; i++) {
        if (!step(r, s)) {
            s->at_ns = r->now_ns + RETRY_NS;
            return;
        }
        is_urgent = is_behind(d) || replica_space_is_short(r);
    }
    s->at_ns = r->now_ns + (is_urgent ? 0 : PAGE_PAUSE_NS);
}
