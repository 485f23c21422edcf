// SPDX-License-Identifier: Apache-2.0
/* One group of slots in this shard: its ABD machine, and what that machine says. MEM-15 */
#include "common/check.h"
#include "trusted/abd/abd_return.h"
#include "trusted/abd/abd_spans.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_cache.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_slice.h"

static const uint64_t LACKING_RETRY_NS = UINT64_C(200000000);

/* ---- calls ---- */

static NOINLINE void cancel(struct replica_group *g, struct abd_cancel c)
{
    struct replica_call *call =
        g->calls[c.peer] == NULL ? NULL : replica_call_of(g, c.peer, c.cookie);

    if (call == NULL || call->cookie != c.cookie) {
        return;
    }
    call->cookie = 0;
    if (call->way == REPLICA_CALL_ALONE) {
        rpc_cancel(g->replica->rpc, &call->u.call);
    } else {
        replica_bundle_cancel(g->replica, call);
    }
}

static NOINLINE void ask_alone(struct replica_group *g, const struct abd_call *c,
                               struct replica_call *call, uint32_t session)
{
    struct replica *r = g->replica;
    struct rpc_question q = {
        .cookie = replica_wire_cookie(g, c->cookie), .key = c->ask.key, .value = c->ask.value};

    if (c->ask.kind == PEER_COLLECT) {
        replica_lazy_send(r); /* Behind its barrier they would be refused. */
    }
    _Static_assert(1 + (int)PEER_ASK_HEAD_MAX <= (int)MESSAGE_HEAD_MAX, "the head fits");
    q.head[0] = g->cluster_number;
    q.head_len = (uint8_t)(1 + peer_ask_encode_head(&c->ask, q.head + 1));
    if (session == 0 || call == NULL ||
        rpc_call(r->rpc, r->now_ns, session, &q, &call->u.call) != OK) {
        CHECK(g->failed_n < REPLICA_FAILED_MAX);
        g->failed[g->failed_n++] = (struct abd_cancel){.peer = c->peer, .cookie = c->cookie};
        return;
    }
    call->way = REPLICA_CALL_ALONE;
    call->cookie = c->cookie;
}

static NOINLINE void ask_with_disk(struct replica_group *g, const struct abd_call *c,
                                   struct replica_call *call, uint32_t session)
{
    replica_hold_for_question(g->replica, &c->ask);
    ask_alone(g, c, call, session);
    replica_hold_for_all(g->replica);
}

static void ask(struct replica_group *g, const struct abd_call *c)
{
    struct replica_call *call =
        g->calls[c->peer] == NULL ? NULL : replica_call_of(g, c->peer, c->cookie);
    uint32_t session = g->peers->member_session[g->member_at[c->peer]];

    if (session != 0 && call != NULL && replica_bundle_add(g, c, call)) {
        call->cookie = c->cookie;
    } else if (g->replica->disk != NULL) {
        ask_with_disk(g, c, call, session);
    } else {
        ask_alone(g, c, call, session);
    }
}

/* ---- steps ---- */

static NOINLINE void answer_late(struct replica *r, const struct abd_late_answer *late)
{
    const struct replica_asker to = {.request = replica_request_of(&late->asker)};

    if (r->disk != NULL && late->answer.kind != PEER_REFUSED) {
        replica_hold_for_commit(r, &late->name, (struct bytes){0});
    }
    replica_answer(r, &to, &late->answer);
    replica_hold_for_all(r);
}

/* Cancels before calls: both may name the same place of an operation. Who waits for an answer comes
 * before those who only have to know, too. */
static inline void carry_out(struct replica_group *g, const struct abd_out *out)
{
    for (uint32_t i = 0; i < out->cancels_n; i++) {
        cancel(g, out->cancels[i]);
    }
    if (out->have_reply) {
        replica_respond_pending(g->replica, out);
    }
    if (out->have_late_answer) {
        answer_late(g->replica, &out->late);
    }
    for (uint32_t i = 0; i < out->calls_n; i++) {
        ask(g, &out->calls[i]);
    }
    if (out->have_lazy) {
        replica_lazy_add(g, &out->lazy);
    }
}

/* May be early, never late. One group alone is asked when it matters: replica_groups_deadline. */
static inline void note_deadline(struct replica_group *g)
{
    struct replica *r = g->replica;

    if (r->hosted_n > 1) {
        uint64_t at = replica_group_deadline(g);

        r->groups_at_ns = at < r->groups_at_ns ? at : r->groups_at_ns;
    }
}

/* Steps on until nothing is due, and the machine knows of every call that has failed. */
static NOINLINE void step_on(struct replica_group *g)
{
    struct replica *r = g->replica;
    struct abd_out *out = &r->out;
    bool again = out->again;

    replica_waiters_reset(r); /* The horizon was for one request. */
    while (again || g->failed_n > 0) {
        struct abd_in next = {.kind = ABD_IN_TIMER, .now_ns = r->now_ns};

        if (g->failed_n > 0) {
            struct abd_cancel f = g->failed[--g->failed_n];

            next.kind = ABD_IN_CALL_FAILED;
            next.peer = f.peer;
            next.cookie = f.cookie;
        } else {
            again = false;
        }
        abd_step(g->abd, &next, out);
        CHECK(!out->have_answer);
        carry_out(g, out);
        again = again || out->again;
    }
}

void replica_carry_out(struct replica_group *g)
{
    const struct abd_out *out = &g->replica->out;

    carry_out(g, out);
    if (out->again || g->failed_n > 0) {
        step_on(g);
    }
    note_deadline(g);
}

void replica_group_answered(struct replica_group *g, uint8_t place, uint64_t wire,
                            const struct peer_answer *m)
{
    struct abd_in in = {.kind = ABD_IN_ANSWER, .peer = place, .answer = m};
    struct replica_call *call;

    if ((wire & REPLICA_COPY_COOKIE) != 0) {
        replica_on_page(g, place, wire, m);
        note_deadline(g);
        return;
    }
    if (g->calls[place] == NULL) {
        return;
    }
    call = replica_call_of(g, place, wire);
    if (call->cookie == 0 || replica_wire_cookie(g, call->cookie) != wire) {
        return; /* of a former life of the group */
    }
    in.takes_lazy = replica_errands_have_room(g->replica);
    in.cookie = call->cookie;
    call->cookie = 0;
    replica_bundle_cancel(g->replica, call);
    if (m == NULL) {
        in.kind = ABD_IN_CALL_FAILED;
    }
    replica_step(g, &in);
}

enum err replica_group_meet(struct replica_group *g, uint8_t member)
{
    uint8_t place = g->place_of[member];

    if (place != REPLICA_NOWHERE && g->calls[place] == NULL) {
        g->calls[place] = heap_zalloc(g->replica->heap, g->places_n * sizeof(*g->calls[place]));
        return g->calls[place] == NULL ? ERR_ENCLAVE_MEMORY : OK;
    }
    return OK;
}

void replica_group_peer(struct replica_group *g, uint8_t member, bool up)
{
    uint8_t place = g->place_of[member];
    struct abd_in in = {.kind = up ? ABD_IN_PEER_UP : ABD_IN_PEER_DOWN, .peer = place};

    if (place == REPLICA_NOWHERE || place == g->self) {
        return;
    }
    /* DUR-10: without peers, nothing that a paused member begins can count its own vote. */
    if (!g->is_paused && !g->is_hidden) {
        replica_step(g, &in);
    }
    if (g->copy != NULL) {
        copy_peer(g->copy, place, member, up);
        replica_copy_on(g);
        note_deadline(g);
    }
}

/* ---- the store ---- */

/* `tag` is NULL if the key is about to be removed. */
static void before_change(void *group, struct bytes key, const struct tag *tag)
{
    struct replica_group *g = group;

    if (replica_has_views(g)) {
        replica_views_before_change(g, key, tag);
    }
    if (tag != NULL && g->watches.keys_n + g->watches.prefixes_n > 0) {
        replica_watches_before_write(g, key, *tag);
    } else if (tag == NULL && g->watches.keys_n > 0) {
        replica_watches_before_removal(g, key);
    }
}

void replica_hook_store(struct replica_group *g)
{
    const bool is_wanted = replica_has_views(g) || g->watches.keys_n + g->watches.prefixes_n > 0;

    store_watch_before(g->store, is_wanted ? before_change : NULL, g);
}

/* ---- time ---- */

/* The set of groups here has changed. */
static void recount(struct replica *r)
{
    r->any_group = NULL;
    r->hosted_n = 0;
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            r->hosted_n++;
            r->any_group = r->groups[i];
        }
    }
    r->only = r->hosted_n == 1 ? r->any_group : NULL;
    r->groups_at_ns = r->hosted_n > 0 ? r->now_ns : UINT64_MAX; /* look at all of them */
}

static void close_store(struct replica *r, struct store *store, uint8_t part)
{
    if (store != r->store) {
        store_fini(store);
    }
    if (part != REPLICA_NOWHERE) {
        r->part_users[part]--;
    }
}

static void shed_some(struct replica *r)
{
    uint32_t last = r->shedding_n - 1;

    if (store_shed(r->shedding[last], REPLICA_SHED_STEP)) {
        close_store(r, r->shedding[last], r->shedding_part[last]);
        r->shedding_n--;
    }
}

void replica_groups_tick(struct replica *r)
{
    uint64_t at = UINT64_MAX;

    if (r->shedding_n > 0) {
        shed_some(r);
    }
    if (r->lacking_at_ns <= r->now_ns) {
        (void)replica_groups_open(r); /* once more, later */
    }
    if (replica_groups_deadline(r) > r->now_ns) {
        return;
    }
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_group *g = r->groups[i];
        uint64_t due;

        if (g == NULL) {
            continue;
        }
        if (abd_deadline(g->abd) <= r->now_ns) {
            struct abd_in in = {.kind = ABD_IN_TIMER};

            replica_step(g, &in);
        }
        if (g->copy != NULL && copy_deadline(g->copy) <= r->now_ns) {
            replica_copy_on(g);
        }
        due = replica_group_deadline(g);
        at = due < at ? due : at;
    }
    r->groups_at_ns = at;
}

/* ---- life ---- */

static enum err take_store(struct replica_group *g)
{
    struct replica *r = g->replica;

    g->part = REPLICA_NOWHERE;
    g->store = r->store;
    if (r->parents[g->number] != NULL) {
        return replica_inherit_store(g);
    }
    if (replica_is_splitting(r) || (store_has_slices(r->store) && r->shedding_n > 0)) {
        return ERR_ENCLAVE_MEMORY; /* GROW-8: keys of a former life may lie where it would begin. */
    }
    if (store_has_slices(r->store)) {
        return replica_inherit_store(g);
    }
    for (uint32_t i = 0; r->members.groups_n > 1 && i <= STORE_PART_MAX; i++) {
        if (r->part_users[i] == 0) {
            TRY(store_open_part(r->store, (uint8_t)i, &g->store));
            g->part = (uint8_t)i;
            r->part_users[i] = 1;
            return OK;
        }
    }
    return OK;
}

static void give_store(struct replica_group *g)
{
    struct replica *r = g->replica;
    bool keeps = planted(r->plants, REPLICA_PLANT_KEEPS_LEFT);
    bool queued = g->store != r->store && r->shedding_n < REPLICA_SHEDDING_MAX && !keeps;

    if (queued) {
        r->shedding_part[r->shedding_n] = g->part;
        r->shedding[r->shedding_n++] = g->store;
        return;
    }
    while (!keeps && !store_shed(g->store, UINT32_MAX)) {
    }
    close_store(r, g->store, g->part);
}

static enum err open_abd(struct replica_group *g, const struct replica_layout *l)
{
    struct replica *r = g->replica;
    const struct partitioning parts = replica_partitioning(r);
    struct abd_config c = r->abd_config;
    uint32_t share = r->groups_end - r->first_group;
    const bool is_starting = r->rpc == NULL;

    c.store = g->store;
    c.self = l->self;
    c.members_n = l->members_n;
    c.voters = l->voters;
    c.epoch = r->members.epoch;
    c.level = r->members.level;
    c.past = r->past[g->number];
    c.seed ^= (uint64_t)g->number << 8;
    c.reap_ns = (uint64_t)ABD_REAP_NS * share;
    c.groups_n = share;
    c.slots = partitioning_slots(&parts, r->shard, g->number);
    if (partitioning_shards_of(&parts, g->number).n > 1) {
        c.shards = (struct abd_shards){&r->jobs.shard, parts, g->number};
    }
    c.notes_bytes = heap_limit(r->heap) / 16 / share; /* ONCE-15 */
    if (share > 1) {
        c.ops_max =
            OPS_MAX / share < REPLICA_GROUP_OPS_MIN ? REPLICA_GROUP_OPS_MIN : OPS_MAX / share;
        c.sync_ns *= share;
        c.collect_ns *= share; /* COL-11 */
    }
    /* GROW-7: the table of operations is one block. A heap that has been in use may never have so
     * long a run again, so a group that comes later makes do with fewer operations. */
    for (enum err err; (err = abd_init(&c, &g->abd)) != OK; c.ops_max /= 2) {
        if (is_starting || c.ops_max / 2 < REPLICA_GROUP_OPS_MIN) {
            return err;
        }
    }
    g->places_n = c.ops_max + BATCHES_MAX;
    replica_tell_clocks(r, g->abd);
    abd_set_eviction(g->abd, &r->members.eviction);
    if (r->members.is_split_due) {
        abd_stages_forbid_until(g->abd, UINT64_MAX);
    }
    if (l->is_paused) {
        abd_return_end_operations(g->abd);
    }
    if (PLANTS_BUILT) {
        replica_group_plant(g);
    }
    return OK;
}

static void group_free(struct replica_group *g)
{
    struct heap *heap = g->replica->heap;

    replica_copy_end(g);
    abd_fini(g->abd);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        heap_free(heap, g->calls[i], g->places_n * sizeof(*g->calls[i]));
    }
    heap_free(heap, g, sizeof(*g));
}

void replica_group_close(struct replica_group *g)
{
    struct replica *r = g->replica;
    struct store *store = g->store;
    const uint8_t part = g->part;

    group_free(g);
    close_store(r, store, part);
}

/* Everything that can fail once the group has its store. */
static enum err prepare(struct replica_group *g, const struct replica_layout *l)
{
    const struct replica *r = g->replica;
    const bool is_child = r->parents[g->number] != NULL;

    if (is_child) {
        g->cache = r->parents[g->number]->cache;
        g->is_hidden = r->parents[g->number]->is_hidden;
    }
    TRY(open_abd(g, l));
    TRY(is_child ? replica_inherit_state(g) : OK);
    TRY(replica_copy_begin(g));
    for (uint8_t m = 0; m < r->members.members_n; m++) {
        TRY(g->peers->member_session[m] != 0 ? replica_group_meet(g, m) : OK);
    }
    return is_child ? replica_inherit_keys(g) : OK;
}

/* A child that was left before it had taken over. */
static enum err forget_child(struct replica *r, uint32_t number)
{
    struct replica_group g = {.replica = r, .number = (uint8_t)number};

    TRY(replica_inherit_store(&g));
    give_store(&g);
    replica_release_parent(r, number);
    return OK;
}

static enum err open_group(struct replica *r, uint32_t number, const struct replica_layout *l)
{
    struct replica_group *g;
    enum err err;

    TRY(replica_shards_reserve(r));
    g = heap_zalloc(r->heap, sizeof(*g));
    if (g == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    g->replica = r;
    g->number = (uint8_t)number;
    g->cluster_number = replica_cluster_group(r, number);
    g->shard = replica_shard_of_group(r, number);
    g->peers = &r->shards.peers[g->shard];
    replica_watches_init_group(g);
    replica_group_place(g, l);
    err = take_store(g);
    if (err != OK) {
        group_free(g);
        return err;
    }
    err = prepare(g, l);
    if (err != OK) {
        replica_group_close(g);
        return err;
    }
    r->groups[number] = g;
    if (r->disk != NULL) {
        (r->parents[number] != NULL ? replica_disk_add_child : replica_disk_add_group)(g);
    }
    if (r->parents[number] != NULL) {
        replica_release_parent(r, number);
    }
    recount(r);
    (void)replica_cache_review(g);
    for (uint8_t m = 0; m < r->members.members_n; m++) {
        if (g->peers->member_up[m]) {
            replica_group_peer(g, m, true);
        }
    }
    return OK;
}

enum err replica_groups_open(struct replica *r)
{
    enum err first = OK;

    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_layout l;
        enum err err = OK;

        replica_layout(&r->members, i, &l);
        if (r->groups[i] != NULL) {
            err = r->groups[i]->is_resuming ? replica_resume(r->groups[i]) : OK;
            err = err == OK ? replica_copy_begin(r->groups[i]) : err;
            note_deadline(r->groups[i]);
        } else if ((r->left_children >> i & 1) != 0) {
            err = forget_child(r, i);
            err = err == OK && l.self != REPLICA_NOWHERE ? open_group(r, i, &l) : err;
        } else if (l.self != REPLICA_NOWHERE) {
            err = open_group(r, i, &l);
        }
        first = first == OK ? err : first;
    }
    r->lacking_at_ns = first == OK ? UINT64_MAX : r->now_ns + LACKING_RETRY_NS;
    return first;
}

/* Who waits for an answer learns that this replica has none. Of a write it is not known how far it
 * came. */
static void end_requests(struct replica_group *g)
{
    struct replica *r = g->replica;

    for (uint32_t i = 0; i < OPS_MAX; i++) {
        const struct replica_pending *p = &r->pending[i];
        struct client_response m = {.status = p->is_read ? ERR_EPOCH : ERR_INDETERMINATE};

        if (p->group == g->number) {
            m.tag.ts = p->is_read ? r->members.epoch : 0;
            replica_respond(r, replica_pending_give(r, i), &m);
        }
    }
}

void replica_group_retire(struct replica_group *g)
{
    struct replica *r = g->replica;

    end_requests(g);
    abd_spans_close(g->abd);
    replica_waiters_forget_group(g);
    replica_views_end(g);
    replica_watches_end(g);
    r->past[g->number] = abd_past(g->abd);
    replica_keep_totals(g);
    r->groups[g->number] = NULL;
    recount(r);
    replica_copy_end(g);
    store_watch(g->store, NULL, NULL);
}

void replica_group_leave(struct replica_group *g)
{
    replica_group_retire(g);
    abd_fini(g->abd); /* before its store */
    g->abd = NULL;
    give_store(g);
    group_free(g);
}

void replica_groups_fini(struct replica *r)
{
    for (uint32_t i = 0; i < GROUPS_MAX; i++) {
        if (r->groups[i] != NULL) {
            replica_views_end(r->groups[i]);
            replica_watches_end(r->groups[i]);
            replica_group_close(r->groups[i]);
        }
        if (r->parents[i] != NULL) {
            replica_release_parent(r, i);
        }
    }
    for (uint32_t i = 0; i < r->shedding_n; i++) {
        store_fini(r->shedding[i]);
    }
}

#ifdef AVOCADO_PLANTS
void replica_group_plant(struct replica_group *g)
{
    uint64_t plants = g->replica->plants;

    abd_plant(g->abd, plants);
    store_plant(g->store, planted(plants, REPLICA_PLANT_STORE_TRUSTING) ? STORE_PLANT_TRUSTING
                                                                        : (unsigned)plants);
}
#endif
