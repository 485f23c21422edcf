// SPDX-License-Identifier: Apache-2.0
/* Opens, confirms and ends read views, and pauses the shard for them. Safety rests on SNAP-2 alone:
 * the pause only makes it likely that nothing changes, so it may end at any time. */
#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/store/store_count.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/rpc_wire.h"

static const uint64_t MS = 1000000;

enum {
    NO_STAGES_MS = 1000,
    /* SNAP-8 */
    PAUSE_MS_MAX = 400,
    PAUSE_COST = 5,     /* A pause is paid for after so many times its length. */
    PAUSE_MS_LEAST = 4, /* A shorter one costs as much, for the datagrams that were dropped. */
    /* SNAP-9 */
    IDLE_MS = 30000,
    EVICTABLE_MS = 2000,
    BACKLOG_MS_MAX = 10000,
    BACKLOG_SHARE = 64, /* of the heap */
    LOG_SHARE = 4,
};

/* ---- views of the shard ---- */

/* The next view from slot *at on, which begins at 0; NULL at the end. */
static struct view *next_view(const struct replica *r, uint32_t *at)
{
    while (*at < (r->groups_end - r->first_group) * VIEWS_MAX) {
        const struct replica_group *g = r->groups[r->first_group + *at / VIEWS_MAX];
        struct view *v = g == NULL ? NULL : g->views[*at % VIEWS_MAX];

        ++*at;
        if (v != NULL) {
            return v;
        }
    }
    return NULL;
}

static void stop_wanting_pause(struct view *v)
{
    v->group->replica->views.wanting_pause_n -= v->wants_pause;
    v->wants_pause = false;
}

static void fail(struct view *v, enum err why)
{
    stop_wanting_pause(v);
    view_trim(v, UINT64_MAX);
    v->failure = why;
    v->group->replica->views.failed += v->is_confirmed && why != ERR_CLOSED;
}

/* False: no view has a log. */
static bool fail_longest_log(struct replica *r)
{
    struct view *longest = NULL, *v;

    for (uint32_t at = 0; (v = next_view(r, &at)) != NULL;) {
        longest = v->log_bytes > (longest == NULL ? 0 : longest->log_bytes) ? v : longest;
    }
    if (longest != NULL) {
        fail(longest, ERR_ENCLAVE_MEMORY);
    }
    return longest != NULL;
}

/* ---- the pause ---- */

static void wake_at(struct replica_views *s, uint64_t at_ns)
{
    s->due_ns = at_ns < s->due_ns ? at_ns : s->due_ns;
}

static void begin_pause(struct replica *r)
{
    struct replica_views *s = &r->views;
    uint64_t owed_ns = s->rested_ns > r->now_ns ? (s->rested_ns - r->now_ns) / PAUSE_COST : 0;

    if (owed_ns <= PAUSE_MS_MAX / 2 * MS) {
        s->is_paused = true;
        s->paused_ns = r->now_ns;
        s->pause_ends_ns = r->now_ns + PAUSE_MS_MAX * MS - owed_ns;
        wake_at(s, s->pause_ends_ns);
    }
}

static void end_pause(struct replica *r)
{
    struct replica_views *s = &r->views;
    uint64_t ns = (r->now_ns < s->pause_ends_ns ? r->now_ns : s->pause_ends_ns) - s->paused_ns;

    s->is_paused = false;
    s->paused_us += ns / 1000;
    s->rested_ns = (s->rested_ns > s->paused_ns ? s->rested_ns : s->paused_ns) +
                   (ns > PAUSE_MS_LEAST * MS ? ns : PAUSE_MS_LEAST * MS) * PAUSE_COST;
}

/* Pauses while a view awaits its confirmation, or while readers that are there catch up. */
static void update_pause(struct replica *r)
{
    struct replica_views *s = &r->views;
    const size_t backlog = heap_limit(r->heap) / BACKLOG_SHARE;
    bool is_wanted;

    if (!s->is_backlogged && s->log_bytes > backlog) {
        s->backlog_ends_ns = r->now_ns + BACKLOG_MS_MAX * MS;
        wake_at(s, s->backlog_ends_ns);
    }
    s->is_backlogged = s->log_bytes > (s->is_backlogged ? backlog / 4 : backlog);
    is_wanted =
        s->wanting_pause_n > 0 || (s->is_backlogged && r->now_ns - s->read_ns < PAUSE_MS_MAX * MS);
    if (is_wanted != s->is_paused) {
        (is_wanted ? begin_pause : end_pause)(r);
    }
}

bool replica_views_drop(const struct replica *r, struct bytes datagram)
{
    struct rpc_header h;

    if (rpc_header_decode(datagram, &h, &(struct bytes){0}, &(struct bytes){0}) != OK) {
        return false;
    }
    for (uint32_t i = 0; i < r->shards.peers_n; i++) {
        const struct replica_peers *p = &r->shards.peers[i];

        for (uint8_t m = 0; m < r->members.members_n; m++) {
            if (h.index == p->member_session[m] || h.index == p->follow[m].former ||
                h.index == p->follow[m].next) {
                return true;
            }
        }
    }
    return false;
}

/* ---- changes of the store ---- */

/* SNAP-4, SNAP-9: when the logs have no room, the longest one gives way. */
static void keep_former(struct view *v, struct bytes key, const struct store_entry *held)
{
    struct replica *r = v->group->replica;
    enum err err;

    do {
        err = r->views.log_bytes > heap_limit(r->heap) / LOG_SHARE ? ERR_ENCLAVE_MEMORY
                                                                   : view_log(v, key, held);
    } while (err == ERR_ENCLAVE_MEMORY && fail_longest_log(r) && v->failure == OK);
    if (err != OK && v->failure == OK) {
        fail(v, err);
    }
}

bool replica_has_views(const struct replica_group *g)
{
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        if (g->views[i] != NULL) {
            return true;
        }
    }
    return false;
}

void replica_views_before_change(struct replica_group *g, struct bytes key, const struct tag *tag)
{
    const uint64_t plants = g->replica->plants;

    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        struct view *v = g->views[i];
        struct store_entry held = {.tombstone = true};

        if (v == NULL || v->failure != OK || !view_needs(v, key) ||
            (tag == NULL && planted(plants, REPLICA_PLANT_VIEW_MISSES_DROPS))) {
            continue;
        }
        /* A view shows what was applied, also of a held key. */
        if (store_find_with(g->store, key, HOLDS_BYPASSED, &held) == ERR_LOST) {
            fail(v, ERR_LOST);
        } else if (tag != NULL && tag_compare(*tag, held.tag) <= 0) {
            break;
        } else if (!v->is_confirmed && !planted(plants, REPLICA_PLANT_VIEW_CONFIRMS_CHANGED)) {
            fail(v, ERR_CONFLICT); /* SNAP-2 */
        } else if (held.tag.ts <= v->opened_ts &&
                   !(tag_is_zero(held.tag) && planted(plants, REPLICA_PLANT_VIEW_MISSES_NEW))) {
            keep_former(v, key, &held);
        }
    }
    update_pause(g->replica);
}

bool replica_views_delay_delete(struct replica_group *g, struct bytes key)
{
    struct replica *r = g->replica;
    struct store_entry held;
    bool is_needed = false;

    for (uint32_t i = 0; i < VIEWS_MAX && key_space_has_pages(key_space_of(key)); i++) {
        const struct view *v = g->views[i];

        is_needed |= v != NULL && v->failure == OK && view_needs(v, key) &&
                     r->now_ns - v->asked_ns < EVICTABLE_MS * MS;
    }
    if (!is_needed || planted(r->plants, REPLICA_PLANT_VIEW_DELAYS_NOTHING) ||
        store_find(g->store, key, &held) != OK) {
        return false;
    }
    /* Every voter admits deletes at the same time, and all of them end up in this log. */
    if (r->views.log_bytes + r->views.freed_bytes * (unsigned)__builtin_popcount(g->voters) >
        heap_limit(r->heap) / BACKLOG_SHARE / 4) {
        return true;
    }
    r->views.freed_bytes += held.value_len;
    return false;
}

/* ---- life ---- */

static void close_view(struct view *v)
{
    struct replica_group *g = v->group;

    fail(v, ERR_CLOSED);
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        g->views[i] = g->views[i] == v ? NULL : g->views[i];
    }
    replica_hook_store(g);
    heap_free(g->replica->heap, v, sizeof(*v));
}

void replica_views_end(struct replica_group *g)
{
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        if (g->views[i] != NULL) {
            close_view(g->views[i]);
        }
    }
    update_pause(g->replica);
}

void replica_views_tick(struct replica *r)
{
    struct replica_views *s = &r->views;
    const bool is_over = s->is_paused && s->pause_ends_ns <= r->now_ns;
    struct view *v;

    s->due_ns = s->is_paused && !is_over ? s->pause_ends_ns : UINT64_MAX;
    if (is_over) {
        end_pause(r);
    }
    while (s->is_backlogged && s->backlog_ends_ns <= r->now_ns && fail_longest_log(r)) {
        update_pause(r);
    }
    wake_at(s, s->is_backlogged ? s->backlog_ends_ns : UINT64_MAX);
    for (uint32_t at = 0; (v = next_view(r, &at)) != NULL;) {
        if (is_over) {
            stop_wanting_pause(v);
        }
        if (v->asked_ns + IDLE_MS * MS <= r->now_ns) {
            close_view(v);
        } else {
            wake_at(s, v->asked_ns + IDLE_MS * MS);
        }
    }
    update_pause(r);
}

static struct view **free_slot(struct replica_group *g)
{
    struct view **idlest = &g->views[0];

    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        if (g->views[i] == NULL) {
            return &g->views[i];
        }
        idlest = g->views[i]->asked_ns < (*idlest)->asked_ns ? &g->views[i] : idlest;
    }
    if (g->replica->now_ns - (*idlest)->asked_ns < EVICTABLE_MS * MS) {
        return NULL;
    }
    close_view(*idlest);
    return idlest;
}

/* STG-15: a staged commit may be decided, and missing from this store. */
static bool has_stages(const struct replica_group *g)
{
    return store_has_holds(g->store) && !planted(g->replica->plants, ABD_PLANT_STAGE_VIEWED);
}

/* SNAP-1 */
static enum err open_view(struct replica_group *g, const struct view_request *m, uint64_t user)
{
    struct replica *r = g->replica;
    struct view **slot;
    struct view *v;

    /* If this attempt fails, the reader's next one finds no stages. */
    if (!planted(r->plants, ABD_PLANT_STAGE_VIEWED)) {
        abd_stages_forbid_until(g->abd, r->now_ns + NO_STAGES_MS * MS);
    }
    if (has_stages(g)) {
        return ERR_CONFLICT;
    }
    slot = free_slot(g);
    v = slot == NULL ? NULL : heap_zalloc(r->heap, sizeof(*v));
    if (v == NULL) {
        return slot == NULL ? ERR_FULL : ERR_ENCLAVE_MEMORY;
    }
    v->group = g;
    v->id = m->id;
    v->flags = m->flags;
    v->shows_access_log = (user & REPLICA_READS_LOG) != 0;
    v->asked_ns = r->now_ns;
    v->opened_ms = abd_timer_after(g->abd, r->now_ns);
    v->opened_ts = store_greatest_ts(g->store);
    bytes_copy(v->low_bytes, m->low);
    bytes_copy(v->high_bytes, m->high);
    v->low = (struct bytes){v->low_bytes, m->low.n};
    v->high = (struct bytes){v->high_bytes, m->high.n};
    v->log_end = &v->log;
    v->wants_pause = true;
    *slot = v;
    replica_hook_store(g);
    r->views.wanting_pause_n++;
    r->views.opened++;
    wake_at(&r->views, r->now_ns + IDLE_MS * MS);
    return OK;
}

/* ---- requests ---- */

static struct view *find_view(const struct replica_group *g, uint64_t id)
{
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        if (g->views[i] != NULL && g->views[i]->id == id) {
            return g->views[i];
        }
    }
    return NULL;
}

/* A second CONFIRM is refused, because its witness could be of a later configuration. */
static enum err take_step(struct view *v, struct rpc_request from, const struct view_request *m)
{
    enum err err;

    v->asked_ns = v->group->replica->now_ns;
    if (m->step == VIEW_CLOSE) {
        close_view(v);
        return OK;
    }
    TRY(v->failure);
    if (m->step == VIEW_CONFIRM && !v->is_confirmed) {
        if (has_stages(v->group)) {
            fail(v, ERR_CONFLICT);
            return ERR_CONFLICT;
        }
        v->is_confirmed = true;
        stop_wanting_pause(v);
        return OK;
    }
    if (m->step != VIEW_READ || !v->is_confirmed || m->taken < v->taken) {
        return ERR_MISMATCH;
    }
    v->group->replica->views.read_ns = v->asked_ns;
    v->group->replica->views.freed_bytes = 0;
    err = view_read(v, from, m);
    if (err != OK) {
        fail(v, err);
    }
    return err;
}

/* SCAN-11 */
static NOINLINE void answer_count(struct replica_group *g, struct rpc_request request,
                                  struct bytes prefix)
{
    uint8_t body[COUNT_ANSWER_MAX];
    struct writer w = {.to = {body, sizeof(body)}};
    const struct count_answer *counts = NULL;
    enum err err;

    if (store_range_holder(g->store, (struct bytes){0}, (struct bytes){0}) != 0) { /* STG-4 */
        replica_respond(g->replica, request, &(struct client_response){.status = ERR_BUSY});
        return;
    }
    err = store_count(g->store, prefix, &counts);
    put_u8(&w, (uint8_t)err);
    if (err == OK) {
        w.len += replica_introduce(g, body + w.len);
        count_answer_encode(counts, &w);
    }
    replica_respond(g->replica, request, &(struct client_response){.value = {body, w.len}});
}

void replica_on_view(struct replica_group *g, const struct rpc_event *e,
                     const struct client_request *m)
{
    uint8_t body[1 + LOOK_WITNESS_MAX];
    struct client_response answer = {.value = {body, 1}};
    struct view_request q;
    struct view *v;
    enum err err;

    if (view_request_decode(m->value, &q) != OK) {
        replica_refuse_client(g->replica, e->request, ERR_MALFORMED);
        return;
    }
    if (q.step == VIEW_COUNT) {
        answer_count(g, e->request, q.low);
        return;
    }
    if (q.step == VIEW_BAR) {
        body[0] = (uint8_t)replica_barrier_serve(g->replica, e, &q);
        replica_respond(g->replica, e->request, &answer);
        return;
    }
    if (q.step == VIEW_FLUSH) { /* The answer leaves after the flush (DUR-4). */
        if (g->replica->disk != NULL) {
            replica_flush_require(g, (struct bytes){0});
        }
        body[0] = OK;
        replica_respond(g->replica, e->request, &answer);
        return;
    }
    v = find_view(g, q.id);
    err = v != NULL             ? take_step(v, e->request, &q)
          : q.step == VIEW_OPEN ? open_view(g, &q, e->user)
                                : ERR_NOT_FOUND;
    update_pause(g->replica);
    body[0] = (uint8_t)err;
    if (err == OK && q.step <= VIEW_CONFIRM) {
        answer.value.n += replica_introduce(g, body + 1);
    }
    if (err != OK || q.step != VIEW_READ) {
        replica_respond(g->replica, e->request, &answer);
    }
}
