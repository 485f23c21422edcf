// SPDX-License-Identifier: Apache-2.0
/* Records every change of what a member must not forget (DUR-3). */
#include "common/check.h"
#include "trusted/replica/replica_disk_internal.h"

static const uint64_t MS_NS = 1000000;
/* An idle shard with timers records the time so often. Each record costs a sector. */
static const uint64_t IDLE_TIME_NS = 2500 * UINT64_C(1000000);

void replica_disk_put(struct replica_group *g, enum disk_record kind, struct bytes head,
                      struct bytes rest)
{
    const uint8_t label[] = {(uint8_t)kind, g->number};
    struct replica_disk *d = g->replica->disk;

    journal_put(&d->journal, (struct bytes[]){{label, sizeof(label)}, head, rest}, 3);
    d->has_news = true;
}

/* ---- time (DUR-21) ---- */

static bool has_timers(const struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL && abd_disk_has_timers(r->groups[i]->abd)) {
            return true;
        }
    }
    return false;
}

/* DUR-34. Records of time carry the date forward, so only a step needs a new one. */
static void put_date(struct replica *r)
{
    struct replica_disk *d = r->disk;
    const struct replica_clocks *c = &r->clocks;
    uint8_t record[2 + 3 * sizeof(int64_t)] = {DISK_DATE};
    struct writer w = {.to = {record, sizeof(record)}, .len = 2};

    put_u64(&w, planted(r->plants, ABD_PLANT_SKIP_UNRECORDED) ? 0 : c->skipped_ms - d->skipped_ms);
    put_u64(&w, c->now.date_ms == 0 ? 0 : d->timed_at_ns / MS_NS + (uint64_t)c->now.date_ms);
    put_u64(&w, replica_date_lead_ms(r));
    CHECK(!w.failed);
    journal_put(&d->journal, &(struct bytes){record, sizeof(record)}, 1);
    d->is_dated = true;
    d->skipped_ms = c->skipped_ms;
    d->date_offset_ms = c->now.date_ms;
}

/* What is left of a millisecond waits for the next record, so the journal is never ahead. */
void replica_disk_put_time(struct replica *r)
{
    struct replica_disk *d = r->disk;
    uint64_t ms = (r->now_ns - d->timed_at_ns) / MS_NS;
    uint8_t record[2 + sizeof(ms)] = {DISK_TIME};

    if (ms != 0 && !planted(r->plants, ABD_PLANT_TIME_UNRECORDED)) {
        put_u64(&(struct writer){.to = {record + 2, sizeof(ms)}}, ms);
        journal_put(&d->journal, &(struct bytes){record, sizeof(record)}, 1);
        d->timed_at_ns += ms * MS_NS;
    }
    if (r->clocks.has_origin && (!d->is_dated || d->skipped_ms != r->clocks.skipped_ms ||
                                 d->date_offset_ms != r->clocks.now.date_ms)) {
        put_date(r);
    }
}

static void put_time_for_timers(struct replica *r)
{
    if (has_timers(r)) {
        replica_disk_put_time(r);
    }
}

uint64_t replica_disk_time_deadline(const struct replica *r)
{
    if (r->disk->flush.next->is_wanted || !has_timers(r)) {
        return UINT64_MAX;
    }
    return greater(r->disk->flushed_at_ns + IDLE_TIME_NS, r->now_ns);
}

/* ---- changes ---- */

static void put_entry(struct replica_group *g, enum disk_record kind, const struct copy_entry *e)
{
    struct replica_disk *d = g->replica->disk;
    struct writer w = {.to = {d->scratch, sizeof(d->scratch)}};

    if (e->headed && !planted(g->replica->plants, ABD_PLANT_TIME_AFTER_WRITE)) {
        replica_disk_put_time(g->replica);
    }
    copy_entry_put_head(&w, e);
    replica_disk_put(g, kind, (struct bytes){w.to.p, w.len}, e->value);
    /* DUR-4: only a plain write may be spoken of before it is on the disk. */
    replica_flush_add_key(&d->flush, e->key,
                          d->is_synchronous || kind == DISK_DROP || e->accepted ||
                              tag_may_be_of_rmw(e->tag));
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

static void on_accepted(void *group, const struct abd_rmw_item *item)
{
    struct replica_group *g = group;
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

static void on_timer_set(void *group, const struct copy_entry *e)
{
    put_entry(group, DISK_TIMER, e);
}

static void on_commit(void *group, enum disk_record kind, struct bytes head, struct bytes rest,
                      bool may_wait)
{
    struct replica_group *g = group;
    struct replica_flush *f = &g->replica->disk->flush;

    replica_disk_put_time(g->replica);
    replica_disk_put(g, kind, head, rest);
    if (may_wait) {
        replica_flush_add_key(f, commit_key(), false);
        if (kind == DISK_COMMIT &&
            !planted(g->replica->plants, REPLICA_PLANT_RESULTS_BEFORE_NOTE)) {
            replica_flush_add_results(f, (struct bytes){head.p + TAG_WIRE_LEN, COMMIT_NAME_LEN},
                                      rest);
        }
    } else if (kind == DISK_NOTES) {
        replica_flush_add_commit(f, rest, (struct bytes){0}); /* Its keys are still held. */
    } else if (rest.n == 0) {
        replica_flush_barrier(g->replica); /* An abort releases keys that it does not name. */
    } else {
        replica_flush_add_commit(f, (struct bytes){head.p + TAG_WIRE_LEN, COMMIT_NAME_LEN}, rest);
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
    flush_batch_require(d->flush.next);
    d->flush.next->has_collection = true;
}

void replica_disk_put_gc_changes(struct replica *r)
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

void replica_disk_flush(struct replica *r)
{
    replica_disk_put_gc_changes(r);
    put_time_for_timers(r);
    journal_flush(&r->disk->journal);
    r->disk->flushed_at_ns = r->now_ns;
}

bool replica_disk_has_news(const struct replica *r)
{
    return r->disk->has_news;
}

uint64_t replica_disk_last_mark(const struct replica *r)
{
    return r->disk->journal.next.mark;
}

void replica_disk_mark(struct replica *r, uint64_t mark)
{
    replica_disk_put_gc_changes(r);
    journal_mark(&r->disk->journal, mark);
    r->disk->flush.next->is_wanted = true;
    r->disk->has_news = false;
}

void replica_disk_change_key(struct replica *r, const struct secret *key)
{
    journal_change_key(&r->disk->journal, key);
}

bool replica_disk_has_one_key(const struct replica *r)
{
    return journal_has_one_key(&r->disk->journal);
}

/* ---- hints, by which home and partner flush at the same time (STG-17) ---- */

/* A commit that gets no place in a hint only takes longer. */
static void add_hint(void *group, uint8_t home, struct tag tag, const struct write_name *name)
{
    const struct replica_group *g = group;
    const uint32_t session = g->peers->member_session[g->member_at[home]];
    struct replica_disk *d = g->replica->disk;
    struct disk_hint *h = d->hints;
    struct writer w;

    while (h < d->hints + d->hints_n && h->session != session) {
        h++;
    }
    if (h == d->hints + HINT_HOMES) {
        return;
    }
    d->hints_n += h == d->hints + d->hints_n;
    h->session = session;
    w = (struct writer){.to = {h->body, sizeof(h->body)}, .len = h->len};
    if (g->replica->shards.cluster_groups > 1) {
        put_u8(&w, g->cluster_number);
    }
    put_tag(&w, tag);
    commit_name_put(&w, name);
    h->len = w.failed ? h->len : (uint32_t)w.len;
}

bool replica_disk_transmit_hint(struct replica *r, struct mbytes to, struct abi_addr *ret_addr,
                                size_t *ret_len)
{
    while (r->disk->hints_n != 0) {
        struct disk_hint *h = &r->disk->hints[--r->disk->hints_n];
        const struct bytes body = {h->body, h->len};

        h->len = 0;
        if (rpc_transmit_hint(r->rpc, h->session, body, to, ret_addr, ret_len)) {
            return true;
        }
    }
    return false;
}

void replica_disk_on_hint(struct replica *r, const struct rpc_event *e)
{
    struct reader body = {.rest = e->body};

    while (r->disk != NULL && replica_is_member(e->user) && !body.failed && body.rest.n != 0) {
        const uint8_t named = r->shards.cluster_groups > 1 ? get_u8(&body) : 0;
        const uint8_t number = replica_local_group(r, e->user, named);
        const struct bytes hint = get_bytes(&body, HINT_LEN);
        const struct replica_group *g = number < GROUPS_MAX ? r->groups[number] : NULL;
        const uint8_t peer = g == NULL ? REPLICA_NOWHERE : g->place_of[replica_member_of(e->user)];

        if (peer != REPLICA_NOWHERE) {
            abd_disk_on_hint(g->abd, peer, hint);
        }
    }
}

/* ---- life ---- */

static bool is_synchronous(const void *group)
{
    return ((const struct replica_group *)group)->replica->disk->is_synchronous;
}

static void on_plain_write(void *group, struct bytes key)
{
    replica_flush_add_key(&((struct replica_group *)group)->replica->disk->flush, key, false);
}

static void watch(struct replica_group *g)
{
    static const struct abd_disk_calls calls = {
        on_accepted, replica_flush_require, on_timer_set,   on_commit,
        add_hint,    is_synchronous,        on_plain_write, replica_flush_speed};

    store_watch(g->store, on_stored, g);
    abd_disk_watch(g->abd, &calls, g);
}

void replica_disk_add_group(struct replica_group *g)
{
    watch(g);
    replica_disk_put(g, DISK_GROUP_EMPTY, (struct bytes){0}, (struct bytes){0});
    replica_disk_put_gc(g);
}

void replica_disk_add_child(struct replica_group *g)
{
    watch(g);
    replica_disk_put_gc(g);
}

void replica_disk_put_groups(struct replica *r)
{
    const uint8_t record[] = {DISK_GROUPS, (uint8_t)r->members.groups_n,
                              r->rule.shards_by_key ? DISK_GROUP_HASH_TAGS : DISK_HASH_TAGS};
    const size_t n = sizeof(record) - !r->rule.uses_hash_tags;

    if (r->members.groups_first != 0) {
        journal_put(&r->disk->journal, &(struct bytes){record, n}, 1);
    }
}

static enum err start(struct replica *r, const struct disk_replay *loaded, bool counts_downtime)
{
    journal_start(&r->disk->journal);
    replica_disk_put_groups(r);
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_group *g = r->groups[i];

        if (g != NULL && loaded != NULL && replica_group_votes(g)) {
            watch(g);
            abd_disk_replay_time(g->abd, loaded->ms - loaded->lead_ms);
            TRY(abd_disk_resume(g->abd, (struct bytes){loaded->gc[i].p, loaded->gc[i].n},
                                loaded->is_sealed[i], &r->out));
        } else if (g != NULL) {
            replica_disk_add_group(g);
        }
    }
    if (loaded != NULL) {
        replica_resume_clocks(r, loaded->date_ms, loaded->lead_ms, counts_downtime);
        r->disk->skipped_ms = loaded->lead_ms;
    }
    replica_flush_barrier(r);
    replica_disk_poll(r, r->now_ns);
    return OK;
}

enum err replica_disk_open(struct replica *r, uint64_t now_ns, const struct replica_disk_config *c)
{
    struct replica_disk *d = heap_zalloc(r->heap, sizeof(*d));
    struct disk_replay replay = {.replica = r,
                                 .ms = REPLAY_ORIGIN_MS,
                                 .groups_n = r->members.groups_first != 0 ? r->members.groups_first
                                                                          : r->members.groups_n};
    enum err err = OK;

    if (d == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    replay.scratch = (struct mbytes){d->scratch, sizeof(d->scratch)};
    r->now_ns = d->timed_at_ns = now_ns;
    d->is_synchronous = c->is_synchronous;
    d->growth_bytes = c->growth_bytes;
    d->is_damaged = c->is_damaged;
    replica_snapshot_rewind(d); /* one that the predecessor had begun starts over */
    journal_init(&d->journal, c->aead, &c->journal);
    if (c->is_inherited) {
        err = journal_load(
            &d->journal, &(struct journal_replay){c->mark_least, c->room, replica_replay, &replay});
    }
    r->disk = d; /* only now, because what is replayed must not be recorded again */
    replica_flush_init(r);
    if (err == OK) {
        err = start(r, c->is_inherited ? &replay : NULL, c->counts_downtime);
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
