// SPDX-License-Identifier: Apache-2.0
/* Changes of membership, and copying from other members. docs/internals/protocol/membership.md */
#include "common/check.h"
#include "trusted/abd/abd_return.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_cache.h"
#include "trusted/replica/replica_disk_internal.h"

/* ---- who is in a group ---- */

static void add_place(struct replica_layout *l, const struct replica_members *m, uint8_t member)
{
    uint8_t place = l->members_n++;

    CHECK(place < NODES_MAX);
    l->member_at[place] = member;
    l->place_of[member] = place;
    l->incarnation[place] = m->incarnations[member];
    if (member == m->self) {
        l->self = place;
    }
}

void replica_layout(const struct replica_members *m, uint32_t group, struct replica_layout *ret)
{
    const struct replica_group_members *g = &m->groups[group];
    struct replica_layout l = {.self = REPLICA_NOWHERE};

    memset(l.place_of, REPLICA_NOWHERE, sizeof(l.place_of));
    for (uint8_t i = 0; i < m->members_n; i++) {
        if (((g->voters | g->learners) >> i & 1) != 0) {
            add_place(&l, m, i);
            if ((g->voters >> i & 1) != 0) {
                l.voters |= (uint8_t)(1U << l.place_of[i]);
            }
        }
    }
    l.copies = g->settle || (g->learners >> m->self & 1) != 0;
    l.is_paused =
        (m->returning.heirs >> m->self & 1) != 0 || (m->returning.groups >> group & 1) != 0;
    if (l.is_paused) { /* DUR-10 */
        l.copies = ((g->voters & m->returning.sources) >> m->self & 1) != 0;
    }
    *ret = l;
}

void replica_group_place(struct replica_group *g, const struct replica_layout *l)
{
    g->self = l->self;
    g->members_n = l->members_n;
    g->voters = l->voters;
    memcpy(g->member_at, l->member_at, sizeof(g->member_at));
    memcpy(g->place_of, l->place_of, sizeof(g->place_of));
    memcpy(g->incarnation, l->incarnation, sizeof(g->incarnation));
    g->copies = l->copies;
    g->is_paused = l->is_paused;
    g->ends_writes |= (g->replica->members.returning.groups >> g->number & 1) != 0;
}

/* ---- another configuration ---- */

/* DUR-10: a write may stand on one returned disk only, so a majority is not enough to copy from. */
static void copy_from_sources(struct replica_group *g)
{
    uint8_t sources = 0;

    for (uint8_t i = 0; i < g->members_n; i++) {
        if (i != g->self && (g->replica->members.returning.sources >> g->member_at[i] & 1) != 0) {
            sources |= (uint8_t)(1U << i);
        }
    }
    while (planted(g->replica->plants, REPLICA_PLANT_RETURN_FROM_MAJORITY) &&
           __builtin_popcount(sources) > g->copy->need) {
        sources &= (uint8_t)(sources - 1);
    }
    copy_from_all(g->copy, sources);
}

static struct copy_member copy_member_of(struct replica_group *g)
{
    const struct replica *r = g->replica;

    return (struct copy_member){r->heap,   g->store, g->abd, r->abd_config.limits,
                                r->plants, &g->cache};
}

enum err replica_copy_begin(struct replica_group *g)
{
    uint64_t plants = g->replica->plants;
    bool counts = !planted(plants, REPLICA_PLANT_SYNC_THEN_VOTE);
    const struct copy_member own = copy_member_of(g);

    if (!g->copies || g->copy != NULL) {
        return OK;
    }
    g->copy = heap_alloc(g->replica->heap, sizeof(*g->copy));
    if (g->copy == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    copy_begin(g->copy, &own, &g->replica->copy_budget,
               counts ? g->voters : g->voters & (uint8_t)~(1U << g->self), g->self);
    if (g->is_paused) {
        copy_from_sources(g);
    }
    if (planted(plants, REPLICA_PLANT_COPY_FROM_ONE) && g->copy->need > 1) {
        g->copy->need = 1;
    }
    for (uint8_t i = 0; i < g->members_n; i++) {
        copy_peer(g->copy, i, g->member_at[i],
                  i != g->self && g->peers->member_up[g->member_at[i]]);
    }
    return OK;
}

void replica_copy_end(struct replica_group *g)
{
    if (g->copy != NULL) {
        copy_end(g->copy);
        g->replica->copied_keys += g->copy->keys;
        g->replica->copied_bytes += g->copy->bytes;
        g->replica->reused_keys += g->copy->reused;
        g->replica->compared_keys += g->copy->compared + g->copy->dropped;
        heap_free(g->replica->heap, g->copy, sizeof(*g->copy));
        g->copy = NULL;
    }
}

/* True if the same incarnations vote as before: what was copied from them stays copied (MEM-7). */
static bool same_voters(const struct replica_group *g, const struct replica_layout *l)
{
    uint32_t common = 0;

    for (uint8_t i = 0; i < g->members_n; i++) {
        for (uint8_t k = 0; k < l->members_n; k++) {
            common += (g->voters >> i & l->voters >> k & 1) != 0 &&
                      g->incarnation[i] == l->incarnation[k];
        }
    }
    return common == (uint32_t)__builtin_popcount(g->voters) &&
           common == (uint32_t)__builtin_popcount(l->voters);
}

/* Copying goes on where it was if it may; places may have moved. */
static void carry_copy(struct replica_group *g, const struct replica_layout *l)
{
    struct copy *c = g->copy;

    if (c == NULL || !l->copies || !same_voters(g, l) || g->is_paused || l->is_paused) {
        replica_copy_end(g); /* replica_groups_open begins it anew if it has to be */
        return;
    }
    copy_stop(c);
    /* By swaps: seven places. Who moves may stand in front of its new place, if somebody comes in
     * there who was not here before and has no stream. */
    for (uint8_t k = 0; k < l->members_n; k++) {
        for (unsigned i = 0; i < NODES_MAX; i++) {
            if (g->incarnation[i] == l->incarnation[k] && i != k) {
                uint32_t moved = g->incarnation[i];

                g->incarnation[i] = g->incarnation[k];
                g->incarnation[k] = moved;
                copy_swap(c, (uint8_t)i, k);
                break;
            }
        }
    }
    for (unsigned k = 0; k < NODES_MAX; k++) {
        c->streams[k].wanted = c->streams[k].wanted && k != l->self && (l->voters >> k & 1) != 0;
    }
}

static void change_group(struct replica_group *g, const struct replica_layout *l)
{
    const struct replica *r = g->replica;
    const struct abd_members members = {l->self, l->members_n, l->voters, g->replica->members.epoch,
                                        g->replica->members.level};
    struct abd_in in = {.kind = ABD_IN_RECONFIGURE, .members = &members};
    const bool was_paused = g->is_paused;

    abd_set_eviction(g->abd, &r->members.eviction);
    carry_copy(g, l);
    replica_group_place(g, l);
    (void)replica_cache_review(g);
    if (l->is_paused) {
        abd_return_end_operations(g->abd);
    }
    replica_step(g, &in);
    if (r->members.is_split_due && !planted(r->plants, ABD_PLANT_STAGE_SPLIT)) { /* GROW-13 */
        abd_stages_forbid_until(g->abd, UINT64_MAX);
    }
    if (l->is_paused && !planted(r->plants, REPLICA_PLANT_RETURN_KEEPS_PROPOSALS)) {
        abd_return_drop_proposals(g->abd);
    }
    g->is_resuming = was_paused && !l->is_paused; /* replica_groups_open goes on with that. */
    g->is_paused |= g->is_resuming;
}

/* MEM-16, broken on purpose. */
static void go_alone(struct replica_group *g)
{
    const struct replica_members *m = &g->replica->members;
    struct replica_layout l = {.members_n = 1, .voters = 1};

    memset(l.place_of, REPLICA_NOWHERE, sizeof(l.place_of));
    l.place_of[m->self] = 0;
    l.member_at[0] = m->self;
    l.incarnation[0] = m->incarnations[m->self];
    change_group(g, &l);
}

static void close_member_sessions(struct replica *r, uint64_t now_ns)
{
    for (uint8_t shard = 0; shard < r->shards.peers_n; shard++) {
        const struct replica_peers *peers = &r->shards.peers[shard];

        for (uint8_t i = 0; i < r->members.members_n; i++) {
            replica_follow_close(r, shard, i);
            if (peers->member_session[i] != 0) {
                replica_session_close(r, now_ns, peers->member_session[i]);
            }
        }
    }
}

void replica_reconfigure(struct replica *r, uint64_t now_ns, const struct replica_members *next)
{
    const uint32_t shards_before = r->shards.n;
    struct replica_members local;
    const struct replica_members *m = &local;

    CHECK(next->members_n >= 1 && next->members_n <= CLUSTER_MAX && next->self < next->members_n);
    if (next->epoch <= r->members.epoch || !replica_shards_can_follow(r, next)) {
        return;
    }
    r->jobs.shard.epoch = next->epoch;
    r->jobs.shard.is_suspended = next->shares_threads;
    close_member_sessions(r, now_ns);
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            replica_watches_end(r->groups[i]); /* WCH-6 */
        }
    }
    if (r->disk != NULL) {
        replica_flush_barrier(r); /* STG-18 */
    }
    replica_shards_follow(r, next, &local);
    if ((r->shards_n == 1 || m->shards_by_key) && r->members.groups_n == 1 &&
        !planted(r->plants, REPLICA_PLANT_SPLIT_KEEPS_SLOTS)) { /* GROW-15 */
        r->rule.uses_hash_tags = m->uses_hash_tags;
        r->rule.shards_by_key = m->shards_by_key;
    }
    if (m->groups_n > r->members.groups_n || r->shards.n > shards_before) {
        replica_split(r, m);
    }
    r->members = *m;
    if (!planted(r->plants, REPLICA_PLANT_CURSOR_OUTLASTS_EPOCH)) { /* CHK-2 */
        store_forget_changes(r->store);
    }
    replica_configure_markers(r);
    replica_raise_value_max(r, m->value_max);
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_layout l;

        replica_layout(m, i, &l);
        r->left_children |= (uint64_t)(r->parents[i] != NULL && l.self == REPLICA_NOWHERE) << i;
        if (r->groups[i] != NULL && l.self == REPLICA_NOWHERE &&
            planted(r->plants, REPLICA_PLANT_SERVES_LEFT)) {
            go_alone(r->groups[i]);
        } else if (r->groups[i] != NULL && l.self == REPLICA_NOWHERE) {
            replica_group_leave(r->groups[i]);
        } else if (r->groups[i] != NULL) {
            change_group(r->groups[i], &l);
        }
    }
    (void)replica_groups_open(r); /* what has no memory is tried again */
    replica_jobs_reconfigure(r);
}

/* ---- the voter that is copied from ---- */

/* ABD-13: a read is what makes the ABD machine repair. One with the zero tag would be taken for
 * another replica's repair and start none, so this one has the least tag above it. */
void replica_repair(struct replica_group *g, uint8_t place, struct bytes key)
{
    const struct peer_ask read = {
        .kind = PEER_READ, .gc = abd_gc_epoch(g->abd), .tag = {.rmwc = 1}, .key = key};
    struct abd_in in = {.kind = ABD_IN_ASK, .peer = place, .ask = &read};

    replica_step(g, &in);
}

void replica_on_copy(struct replica_group *g, uint8_t place, const struct peer_ask *ask,
                     const struct replica_asker *asker)
{
    struct peer_answer a = {.kind = PEER_PAGE};
    struct copy_page page = {0};
    struct replica *r = g->replica;
    const struct copy_member from = copy_member_of(g);
    enum err err;

    abd_set_time(g->abd, r->now_ns);
    err = g->is_resuming || abd_stages_stop_copy(g->abd, place) ? ERR_BUSY
                                                                : copy_page_make(&from, ask, &page);
    if (err != OK) {
        a = (struct peer_answer){.kind = PEER_REFUSED, .err = err};
    } else {
        a.last = page.last;
        a.value = page.entries;
    }
    replica_answer(r, asker, &a);
    if (page.damaged.n > 0) {
        replica_repair(g, place, page.damaged);
    }
    heap_free(r->heap, page.block, page.block_n);
}

/* ---- the member that copies ---- */

void replica_copy_on(struct replica_group *g)
{
    struct replica *r = g->replica;
    struct copy_question m;

    replica_hold_for_nothing(r); /* A copy is flushed before its report (DUR-6). */
    g->copy->secret = r->disk != NULL ? r->copy_secret : NULL;
    while (copy_next(g->copy, r->now_ns, &m)) {
        uint32_t session = g->peers->member_session[g->member_at[m.peer]];
        struct rpc_question q = {.cookie = REPLICA_COPY_COOKIE | replica_wire_cookie(g, m.ticket),
                                 .key = m.ask.key,
                                 .value = m.ask.value};
        struct rpc_call call; /* It is never cancelled: a copy ends after its sessions. */

        q.head[0] = g->cluster_number;
        q.head_len = (uint8_t)(1 + peer_ask_encode_head(&m.ask, q.head + 1));
        if (session == 0 || rpc_call(r->rpc, r->now_ns, session, &q, &call) != OK) {
            copy_on_answer(g->copy, r->now_ns, m.peer, m.ticket, NULL);
        }
    }
    replica_hold_for_all(r);
}

void replica_announce_peers(struct replica_group *g)
{
    for (uint8_t member = 0; member < g->replica->members.members_n; member++) {
        if (g->peers->member_up[member]) {
            replica_group_peer(g, member, true);
        }
    }
}

void replica_on_page(struct replica_group *g, uint8_t place, uint64_t wire,
                     const struct peer_answer *m)
{
    if (g->copy != NULL) {
        struct journal *j = g->is_hidden ? &g->replica->disk->journal : NULL;
        const uint64_t size = j == NULL ? 0 : j->size[j->file];

        abd_set_time(g->abd, g->replica->now_ns);
        copy_on_answer(g->copy, g->replica->now_ns, place, (uint32_t)wire, m);
        if (j != NULL) { /* These records are as compact as a snapshot would make them (DUR-5). */
            j->snapshot_end += j->size[j->file] - size;
        }
        if (replica_cache_review(g)) {
            replica_announce_peers(g);
        }
        replica_copy_on(g);
    }
}
