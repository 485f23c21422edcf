// SPDX-License-Identifier: Apache-2.0
/* The report of a shard: its sessions, and its groups' counters added up. */
#include "common/counters.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_slice.h"

/* Members first: there is always room for them. */
static void report_sessions(const struct replica *r, struct replica_report *ret)
{
    _Static_assert((int)REPLICA_REPORT_SESSIONS >= (int)CLUSTER_MAX, "every member is shown");
    for (int pass = 0; pass < 2; pass++) {
        struct rpc_session_info info;
        uint32_t cursor = 0;

        while (ret->sessions_n < REPLICA_REPORT_SESSIONS &&
               rpc_session_info(r->rpc, &cursor, &info)) {
            if (replica_is_member(info.user) == (pass == 0)) {
                ret->sessions[ret->sessions_n++] = (struct replica_session_report){
                    .kind = pass == 0 ? REPLICA_PEER_MEMBER : REPLICA_PEER_CLIENT,
                    .member = replica_member_of(info.user),
                    .info = info};
            }
        }
    }
}

static uint64_t combine(enum counter_kind kind, uint64_t a, uint64_t b)
{
    if (kind == COUNTER_MOST) {
        return a > b ? a : b;
    }
    return a + b;
}

static void add_abd(struct abd_counters *to, const struct replica_group *g)
{
    const struct abd_counters *from = abd_counters(g->abd);

#define ABD_COUNTER(name, kind) to->name = combine(COUNTER_##kind, to->name, from->name);
#include "common/counters.def"
    for (uint8_t i = 0; i < g->members_n; i++) {
        to->diverged_from |= (from->diverged_from >> i & 1) << g->member_at[i];
    }
}

static uint64_t lasting(enum counter_kind kind, uint64_t value)
{
    return kind == COUNTER_NOW ? 0 : value;
}

void replica_keep_totals(const struct replica_group *g)
{
    struct replica_totals *left = &g->replica->left;

    add_abd(&left->abd, g);
#define ABD_COUNTER(name, kind) left->abd.name = lasting(COUNTER_##kind, left->abd.name);
#include "common/counters.def"
    left->abd.diverged_from = 0; /* Its bits name members of a former configuration. */
    if (g->store != g->replica->store) {
        struct store_stats s;

        store_stats(g->store, &s);
        left->integrity_failures += s.integrity_failures;
        left->repairs += s.repairs;
    }
}

/* Slices share their counts of keys (GROW-8), which the first one of a part stands for. */
static bool counts_keys(const struct replica_group *g)
{
    const struct replica *r = g->replica;

    for (uint32_t i = r->first_group; i < g->number; i++) {
        if (r->groups[i] != NULL && r->groups[i]->part == g->part) {
            return false;
        }
    }
    return g->part != REPLICA_NOWHERE;
}

static void add_store(struct store_stats *to, const struct replica_group *g)
{
    struct store_stats s;

    store_stats(g->store, &s);
    to->integrity_failures += s.integrity_failures;
    to->repairs += s.repairs;
    if (!counts_keys(g)) {
        return;
    }
    store_stats(store_base(g->store), &s);
    to->keys += s.keys;
    to->internal_keys += s.internal_keys;
    to->txn_records += s.txn_records;
    to->tombstones += s.tombstones;
    to->value_bytes += s.value_bytes;
    to->damaged += s.damaged;
}

/* GROW-13 */
static bool is_asked_to_split(const struct replica_group *g)
{
    const struct replica_members *m = &g->replica->members;

    return m->is_split_due && replica_group_votes(g) && m->returning.heirs == 0 && !g->is_paused;
}

static uint64_t finished_keys(const struct replica_group *g)
{
    struct store_stats s;

    store_stats(g->store, &s);
    if (g->copy == NULL || copy_is_complete(g->copy)) {
        return s.keys;
    }
    return lesser(s.keys, copy_finished_keys(g->copy));
}

static void add_size(struct replica_report *ret, const struct replica_group *g)
{
    struct store_stats s;

    if (store_base(g->store) == g->store && replica_group_votes(g)) {
        store_stats(g->store, &s);
        ret->group_bytes[g->cluster_number] += s.value_bytes;
        ret->groups_sized |= UINT64_C(1) << g->cluster_number;
    }
}

static void add_group(struct replica_report *ret, const struct replica_group *g)
{
    uint64_t bit = UINT64_C(1) << g->cluster_number;

    add_abd(&ret->abd, g);
    ret->finished_keys += finished_keys(g);
    ret->abd.oldest_stage_ms =
        greater(ret->abd.oldest_stage_ms, abd_stages_oldest_ms(g->abd, g->replica->now_ns));
    if (g->store != g->replica->store) {
        add_store(&ret->store, g);
        add_size(ret, g);
    }
    ret->groups_voting |= replica_group_votes(g) && !g->is_paused ? bit : 0;
    if (is_asked_to_split(g) && abd_stages_are_open(g->abd) &&
        !planted(g->replica->plants, ABD_PLANT_STAGE_SPLIT)) {
        ret->groups_copying |= bit; /* This outweighs the reports of the other shards. */
        return;
    }
    if (g->copy == NULL) {
        ret->groups_copied |= is_asked_to_split(g) ? bit : 0;
        return;
    }
    ret->copied_keys += g->copy->keys;
    ret->copied_bytes += g->copy->bytes;
    ret->reused_keys += g->copy->reused;
    ret->compared_keys += g->copy->compared + g->copy->dropped;
    if (copy_is_complete(g->copy) || planted(g->replica->plants, REPLICA_PLANT_VOTE_UNFINISHED)) {
        ret->groups_copied |= bit;
    } else {
        const enum err err = copy_waits_for(g->copy);

        ret->groups_copying |= bit;
        ret->copy_err = err != OK ? err : ret->copy_err;
    }
}

/* What is wanted here and had no memory yet. */
static void add_lacking(struct replica_report *ret, const struct replica *r)
{
    for (uint32_t i = r->first_group; r->lacking_at_ns != UINT64_MAX && i < r->groups_end; i++) {
        struct replica_layout l;

        replica_layout(&r->members, i, &l);
        if (r->groups[i] == NULL ? l.self != REPLICA_NOWHERE
                                 : r->groups[i]->copies && r->groups[i]->copy == NULL) {
            ret->groups_copying |= UINT64_C(1) << replica_cluster_group(r, i);
            ret->copy_err = ERR_ENCLAVE_MEMORY;
        }
    }
}

void replica_report(const struct replica *r, struct replica_report *ret)
{
    struct store_stats s;

    *ret = (struct replica_report){
        .rpc = *rpc_counters(r->rpc),
        .abd = r->left.abd,
        .reads = r->reads,
        .writes = r->writes,
        .heap_used = heap_used(r->heap),
        .heap_peak = heap_peak(r->heap),
        .heap_limit = heap_limit(r->heap),
        .requests_refused = r->requests_refused,
        .requests_no_room = r->requests_no_room,
        .requests_joining = r->requests_joining,
        .requests_leaving = r->requests_leaving,
        .pending = r->pending_n + (r->is_leaving && rpc_has_held(r->rpc)),
        .intents_blocking = r->intents_blocking,
        .requests_forbidden = r->requests_forbidden,
        .requests_strayed = r->requests_strayed,
        .requests_fenced = r->fence.refused,
        .views_opened = r->views.opened,
        .views_failed = r->views.failed,
        .views_paused_us = r->views.paused_us,
        .views_log_bytes = r->views.log_bytes,
        .watches = r->watches.n,
        .watch_bytes = r->watches.bytes + r->watches.change_bytes,
        .watch_notices = r->watches.notices,
        .watch_overflows = r->watches.overflows,
        .watches_refused = r->watches.refused,
        .members_up = replica_members_up(r) | 1U << r->members.self,
        .epoch = r->members.epoch,
        .copied_keys = r->copied_keys,
        .copied_bytes = r->copied_bytes,
        .reused_keys = r->reused_keys,
        .compared_keys = r->compared_keys,
    };
    store_stats(r->store, &ret->store);
    ret->store.integrity_failures += r->left.integrity_failures;
    ret->store.repairs += r->left.repairs;
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            add_group(ret, r->groups[i]);
        }
    }
    add_lacking(ret, r);
    if (!planted(r->plants, REPLICA_PLANT_SHARDS_REPORT_ANY)) {
        ret->groups_copied &= ~ret->groups_copying; /* GROW-20: a group may have several parts. */
    }
    ret->votes = ret->groups_voting != 0;
    ret->copying = ret->groups_copying != 0;
    ret->copied = ret->groups_copied != 0 && !ret->copying;
    for (uint32_t i = 0; i < r->shedding_n; i++) {
        store_stats(r->shedding[i], &s);
        ret->shedding += s.keys + s.tombstones + s.txn_records;
    }
    replica_space_report(r, &ret->space);
    report_sessions(r, ret);
    rpc_heard(r->rpc, &ret->heard);
}

struct hot_keys *replica_hot_keys(struct replica *r)
{
    return &r->hot;
}
