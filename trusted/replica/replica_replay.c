// SPDX-License-Identifier: Apache-2.0
/* Brings a predecessor's memory back from the records of its journal (DUR-8). */
#include "trusted/abd/abd_split.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/wire/collect_wire.h"

static void forget_gc(struct disk_replay *p, uint32_t group)
{
    heap_free(p->replica->heap, p->gc[group].p, p->gc[group].n);
    p->gc[group] = (struct mbytes){0};
    p->is_sealed[group] = false;
}

static enum err keep_gc(struct disk_replay *p, uint32_t group, bool is_sealed, struct bytes page)
{
    const struct slot_range slots = replica_slots(p->replica, group);
    struct writer own = {.to = p->scratch};
    uint8_t *copy;

    TRY(page.n > own.to.n ? ERR_MALFORMED : abd_split_gc_page(page, &slots, &own));
    copy = heap_alloc(p->replica->heap, own.len);
    if (copy == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memcpy(copy, own.to.p, own.len);
    forget_gc(p, group);
    p->gc[group] = (struct mbytes){copy, own.len};
    p->is_sealed[group] = is_sealed && (own.len == page.n || own.len > COLLECT_COPY_HEAD);
    return OK;
}

static enum err replay_entry(struct replica_group *g, enum disk_record kind,
                             const struct copy_entry *e)
{
    if (kind == DISK_DROP) {
        return abd_disk_replay_drop(g->abd, e->key, e->tag);
    }
    if (kind == DISK_TIMER) {
        return abd_disk_replay_timer(g->abd, e);
    }
    /* The predecessor, too, moved values together between its writes (STORE-27). */
    while (!e->tombstone && store_tidy_is_wanted(g->replica->store)) {
        store_tidy(g->replica->store);
    }
    TRY(abd_disk_replay(g->abd, e));
    return kind == DISK_PAGE ? abd_disk_replay_timer(g->abd, e) : OK;
}

/* NULL for a learner, which begins empty: the disk may hold a former life of the group. */
static struct replica_group *voting_group(const struct replica *r, uint32_t number)
{
    struct replica_group *g = number < GROUPS_MAX ? r->groups[number] : NULL;

    return g != NULL && replica_group_votes(g) ? g : NULL;
}

static enum err replay_entries(struct disk_replay *p, uint32_t number, enum disk_record kind,
                               struct reader *entries)
{
    const struct replica *r = p->replica;
    const bool is_current = p->groups_n == r->members.groups_n ||
                            planted(r->plants, REPLICA_PLANT_SPLIT_REPLAYS_BY_NUMBER);

    while (entries->rest.n > 0) {
        struct replica_group *g;
        struct copy_entry e;

        if (!copy_entry_get(entries, &e) || e.damaged || e.is_timer) {
            return ERR_MALFORMED;
        }
        g = voting_group(r, is_current ? number
                                       : slot_run(slot_of(&r->rule, e.key), r->members.groups_n));
        if (g != NULL) {
            abd_set_time(g->abd, r->now_ns);
            /* The record was written up to a millisecond later than the journal says. */
            abd_disk_replay_time(g->abd, p->ms + 1);
            TRY(replay_entry(g, kind, &e));
        }
    }
    return OK;
}

/* After a split the results go to the children. No stage was open then (GROW-13), so the notes of
 * the parent decide nothing any more. */
static enum err replay_commit(struct disk_replay *p, struct replica_group *g, enum disk_record kind,
                              struct bytes body)
{
    struct replica *r = p->replica;

    abd_set_time(g->abd, r->now_ns);
    abd_disk_replay_time(g->abd, p->ms + 1);
    while (store_tidy_is_wanted(r->store)) {
        store_tidy(r->store);
    }
    if (kind == DISK_COMMIT) {
        return abd_disk_replay_commit(g->abd, body, &r->out);
    }
    if (p->groups_n != r->members.groups_n ||
        (p->groups_n > 1 && planted(r->plants, REPLICA_PLANT_SPLIT_REPLAYS_NO_NOTES))) {
        return OK;
    }
    return abd_notes_import(g->abd, body, &(uint64_t){0});
}

/* A record that is about a whole group. */
static enum err replay_state(struct disk_replay *p, struct replica_group *g, enum disk_record kind,
                             struct bytes body)
{
    if (kind == DISK_NOTES || kind == DISK_COMMIT) {
        return replay_commit(p, g, kind, body);
    }
    if (kind != DISK_GROUP_EMPTY) {
        return keep_gc(p, g->number, kind == DISK_GC_SEALED, body);
    }
    forget_gc(p, g->number);
    while (!store_shed(g->store, UINT32_MAX)) {
    }
    replica_group_leave(g);
    return replica_groups_open(p->replica);
}

static enum err replay_time(struct disk_replay *p, struct reader *r)
{
    const uint64_t ms = get_u64(r);

    p->ms += ms;
    if (p->date_ms != 0) {
        p->date_ms = (int64_t)((uint64_t)p->date_ms + ms);
    }
    return reader_done(r) ? OK : ERR_MALFORMED;
}

/* DUR-34 */
static enum err replay_date(struct disk_replay *p, struct reader *r)
{
    const int64_t ms = (int64_t)(p->ms + get_u64(r));

    p->ms = ms > 0 ? (uint64_t)ms : 0;
    p->date_ms = (int64_t)get_u64(r);
    p->lead_ms = lesser(get_u64(r), lesser(p->ms, REPLAY_ORIGIN_MS));
    return reader_done(r) ? OK : ERR_MALFORMED;
}

enum err replica_replay(void *replay, struct bytes record)
{
    struct disk_replay *p = replay;
    struct reader r = {.rest = record};
    const enum disk_record kind = get_u8(&r);
    const uint32_t number = get_u8(&r), groups_n = p->replica->members.groups_n;
    const uint32_t children = groups_n / p->groups_n; /* GROW-11 */

    switch (kind) {
    case DISK_TIME:
        return replay_time(p, &r);
    case DISK_DATE:
        return replay_date(p, &r);
    case DISK_GROUPS:
        if (number == 0 || groups_n % number != 0) {
            return ERR_MALFORMED;
        }
        p->groups_n = number;
        return OK;
    case DISK_ENTRIES:
    case DISK_DROP:
    case DISK_PAGE:
    case DISK_TIMER:
        return replay_entries(p, number, kind, &r);
    case DISK_NOTES:
    case DISK_COMMIT:
    case DISK_GC:
    case DISK_GC_SEALED:
    case DISK_GROUP_EMPTY:
        for (uint32_t i = number * children; i < (number + 1) * children; i++) {
            struct replica_group *g = voting_group(p->replica, i);

            TRY(g == NULL ? OK : replay_state(p, g, kind, r.rest));
        }
        return OK;
    }
    return ERR_MALFORMED;
}

void replica_replay_fini(struct disk_replay *p)
{
    for (uint32_t i = 0; i < GROUPS_MAX; i++) {
        forget_gc(p, i);
    }
}
