// SPDX-License-Identifier: Apache-2.0
/* Brings a predecessor's memory back from the records of its journal (DUR-8). */
#include "trusted/replica/replica_disk_internal.h"

static void forget_gc(struct disk_replay *p, uint32_t group)
{
    heap_free(p->replica->heap, p->gc[group].p, p->gc[group].n);
    p->gc[group] = (struct mbytes){0};
    p->is_sealed[group] = false;
}

static RESULT keep_gc(struct disk_replay *p, uint32_t group, bool is_sealed, struct bytes page)
{
    uint8_t *copy = page.n == 0 ? NULL : heap_alloc(p->replica->heap, page.n);

    if (copy == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memcpy(copy, page.p, page.n);
    forget_gc(p, group);
    p->gc[group] = (struct mbytes){copy, page.n};
    p->is_sealed[group] = is_sealed;
    return OK;
}

static RESULT replay_entry(struct replica_group *g, enum disk_record kind,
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

static RESULT replay_entries(struct replica_group *g, enum disk_record kind, struct reader *r)
{
    abd_set_time(g->abd, g->replica->now_ns);
    while (r->rest.n > 0) {
        struct copy_entry e;

        if (!copy_entry_get(r, &e) || e.damaged) {
            return ERR_MALFORMED;
        }
        TRY(replay_entry(g, kind, &e));
    }
    return OK;
}

RESULT replica_replay(void *replay, struct bytes record)
{
    struct disk_replay *p = replay;
    struct reader r = {.rest = record};
    enum disk_record kind = get_u8(&r);
    uint8_t number = get_u8(&r);
    struct replica_group *g = number < GROUPS_MAX ? p->replica->groups[number] : NULL;

    if (kind == DISK_TIME) {
        p->ms += get_u64(&r);
        return reader_done(&r) ? OK : ERR_MALFORMED;
    }
    if (g == NULL || !replica_group_votes(g)) {
        return OK; /* A learner begins empty: the disk may hold a former life of the group. */
    }
    switch (kind) {
    case DISK_ENTRIES:
    case DISK_DROP:
    case DISK_PAGE:
    case DISK_TIMER:
        /* The record was written up to a millisecond later than the journal says. */
        abd_disk_replay_time(g->abd, p->ms + 1);
        return replay_entries(g, kind, &r);
    case DISK_GC:
    case DISK_GC_SEALED:
        return keep_gc(p, number, kind == DISK_GC_SEALED, r.rest);
    case DISK_GROUP_EMPTY:
        forget_gc(p, number);
        while (!store_shed(g->store, UINT32_MAX)) {
        }
        replica_group_leave(g);
        return replica_groups_open(p->replica);
    case DISK_TIME:
        break;
    }
    return ERR_MALFORMED;
}

void replica_replay_fini(struct disk_replay *p)
{
    for (uint32_t i = 0; i < GROUPS_MAX; i++) {
        forget_gc(p, i);
    }
}
