// SPDX-License-Identifier: Apache-2.0
/* Groups that are split, and limits that rise, with a configuration (GROW-3, GROW-7). */
#include "trusted/abd/abd_split.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/store/store_markers.h"
#include "trusted/store/store_slice.h"

struct partitioning replica_partitioning(const struct replica *r)
{
    return (struct partitioning){r->rule, r->shards_n, r->members.groups_n};
}

struct slot_range replica_slots(const struct replica *r, uint32_t group)
{
    return (struct slot_range){.rule = r->rule,
                               .first = slot_first(group, r->members.groups_n),
                               .end = slot_first(group + 1, r->members.groups_n)};
}

void replica_configure_markers(struct replica *r)
{
    const struct partitioning p = replica_partitioning(r);

    store_enable_markers(r->store, &p);
}

void replica_find_groups(struct replica *r)
{
    if (r->rule.shards_by_key) {
        r->first_group = 0;
        r->groups_end = r->members.groups_n;
        return;
    }
    r->first_group = slot_run(slot_first(r->shard, r->shards_n), r->members.groups_n);
    r->groups_end = slot_run(slot_first(r->shard + 1, r->shards_n) - 1, r->members.groups_n) + 1;
}

static void free_calls(struct replica_group *g)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        heap_free(g->replica->heap, g->calls[i], g->places_n * sizeof(*g->calls[i]));
        g->calls[i] = NULL;
    }
}

void replica_split(struct replica *r, const struct replica_members *m)
{
    const uint32_t factor = m->groups_n / r->members.groups_n;

    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_group *g = r->groups[i];

        if (g != NULL) {
            replica_copy_end(g);
            abd_split_retire(g->abd, r->now_ns, &r->out);
            if (r->disk != NULL) {
                replica_disk_put_gc(g);
            }
            replica_group_retire(g);
            free_calls(g);
            r->parents[i] = g;
        }
    }
    r->members = *m;
    replica_find_groups(r);
    for (uint32_t i = m->groups_n; i-- > 0;) {
        const bool is_here = i >= r->first_group && i < r->groups_end;
        const uint64_t is_left = is_here ? r->left_children >> (i / factor) & 1 : 0;

        r->past[i] = r->past[i / factor];
        r->parents[i] = is_here ? r->parents[i / factor] : NULL;
        r->left_children = (r->left_children & ~(UINT64_C(1) << i)) | is_left << i;
    }
    if (r->disk != NULL) {
        replica_disk_put_groups(r);
        replica_snapshot_rewind(r->disk);
    }
}

bool replica_is_splitting(const struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->parents[i] != NULL) {
            return true;
        }
    }
    return false;
}

void replica_release_parent(struct replica *r, uint32_t child)
{
    struct replica_group *parent = r->parents[child];

    r->parents[child] = NULL;
    r->left_children &= ~(UINT64_C(1) << child);
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->parents[i] == parent) {
            return;
        }
    }
    replica_group_close(parent);
}

enum err replica_inherit_store(struct replica_group *g)
{
    struct replica *r = g->replica;
    const struct replica_group *parent = r->parents[g->number];
    struct slot_range slots = replica_slots(r, g->number);

    if (planted(r->plants, REPLICA_PLANT_SPLIT_SHARES_KEYS)) {
        slots.first = 0;
    }
    TRY(store_open_slice(parent == NULL ? r->store : parent->store, &slots, &g->store));
    g->part = parent == NULL ? REPLICA_NOWHERE : parent->part;
    if (g->part != REPLICA_NOWHERE) {
        r->part_users[g->part]++;
    }
    return OK;
}

enum err replica_inherit_state(struct replica_group *g)
{
    const struct slot_range slots = replica_slots(g->replica, g->number);

    abd_set_time(g->abd, g->replica->now_ns);
    if (planted(g->replica->plants, REPLICA_PLANT_SPLIT_DROPS_STATE)) {
        return OK;
    }
    return abd_split_copy_state(g->abd, g->replica->parents[g->number]->abd, &slots);
}

enum err replica_inherit_keys(struct replica_group *g)
{
    const struct slot_range slots = replica_slots(g->replica, g->number);
    struct abd *parent = g->replica->parents[g->number]->abd;

    if (!planted(g->replica->plants, REPLICA_PLANT_SPLIT_DROPS_NOTES)) {
        TRY(abd_split_move_notes(g->abd, parent, &slots));
    }
    if (!planted(g->replica->plants, REPLICA_PLANT_SPLIT_DROPS_STATE)) {
        abd_split_move_proposals(g->abd, parent, &slots);
    }
    return OK;
}

void replica_raise_value_max(struct replica *r, uint32_t value_max)
{
    if (value_max <= r->value_max) {
        return;
    }
    if (r->space != NULL) {
        replica_space_widen(r, value_max - r->value_max);
    }
    r->value_max = r->abd_config.value_max = value_max;
    rpc_raise_message_max(r->rpc, message_max_for(value_max + value_intent_extra(value_max)),
                          message_max_for(value_max));
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            abd_raise_value_max(r->groups[i]->abd, value_max);
        }
    }
}
