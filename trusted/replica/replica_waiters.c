// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/commit_wire.h"

enum { WAIT_MS_MAX = 1000, HEAP_SHARE = 32 };

/* A link waits for this in place of a stage. No stage has the number, so each wakeup runs it. */
static const uint64_t UNKNOWN_PARENT = UINT64_MAX;

struct replica_waiter {
    struct replica_waiter *next;
    struct rpc_event event;            /* Its body lies behind. */
    struct shard_task *task;           /* If this is not NULL, it waits in place of a request. */
    const struct replica_group *group; /* NULL: it has gone. */
    uint64_t stage;                    /* of that group, for which it waits */
    uint64_t horizon;                  /* the latest stage at its arrival */
    uint64_t until_ns;
    bool waits_again;
    uint8_t body[];
};

/* Finds a stage that a request has to wait for. A request of several keys ignores the stages that
 * began after its arrival, or it might never find all its keys free. */
struct search {
    struct replica *replica;
    const struct replica_group *group; /* It stays once a stage is found. */
    uint64_t horizon, found;
    struct shard_task *task; /* that is to wait, or NULL for a request */
};

/* Returns false if the search is over, or that group holds nothing here. */
static bool enter_group(struct search *s, uint32_t number)
{
    const struct replica_group *g = number < GROUPS_MAX ? s->replica->groups[number] : NULL;

    if (s->found != 0 || g == NULL || !store_has_holds(g->store)) {
        return false;
    }
    s->group = g;
    return true;
}

static void look_at_key(struct search *s, struct bytes key, bool is_write)
{
    const uint64_t holder = s->found != 0 ? 0 : store_holder(s->group->store, key, is_write);

    s->found = holder != 0 && holder <= s->horizon ? holder : s->found;
}

static void look_at_list(struct search *s, struct bytes body, unsigned fields)
{
    struct batch_list list;
    struct batch_item item;

    if (batch_list_decode(body, fields, UINT8_MAX, &list) == OK) {
        while (batch_list_next(&list, &item)) {
            look_at_key(s, item.key, (fields & BATCH_VALUE) != 0);
        }
    }
}

static void look_at_range(struct search *s, struct bytes body, bool is_of_peer)
{
    struct scan_ask ask;

    /* In a scan across shards each task waits by itself. */
    if (scan_ask_decode(body, is_of_peer, &ask) == OK && !ask.spans_shards) {
        s->found = store_range_holder(s->group->store, ask.low, ask.high);
    }
}

/* ABD-28: the keys of a look may belong to other groups than the one that it names. */
static void look_at_look(struct search *s, const struct client_request *m)
{
    struct replica *r = s->replica;
    struct look_ask *look = &r->look_ask;

    if (look_ask_decode(m->value, look) != OK || look->is_fence ||
        (look->copies.n != 0 && planted(r->plants, REPLICA_PLANT_CHECK_PASSES_HOLDS))) {
        return;
    }
    for (uint32_t i = 0; i < look->n; i++) {
        uint32_t group = m->group;

        if (look->spans_groups) {
            group = slot_run(slot_of(&r->rule, look->keys[i]), r->members.groups_n);
        }
        if (enter_group(s, group)) {
            look_at_key(s, look->keys[i], false);
        }
    }
}

static void look_at_request(struct search *s, const struct client_request *m)
{
    struct view_request view;

    if (m->rmw == CLIENT_RMW_COMMIT) { /* One that spans shards may have to wait there too. */
        s->found = m->name.claim != 0 ? 0 : abd_commit_blocker(s->group->abd, m->value);
    } else if (m->key.n != 0) {
        s->found = store_holder(s->group->store, m->key, m->op != CLIENT_GET);
    } else if (m->op == CLIENT_MGET || m->op == CLIENT_MPUT) {
        look_at_list(s, m->value, m->op == CLIENT_MGET ? BATCH_MGET : BATCH_MPUT);
    } else if (m->op == CLIENT_SCAN) {
        look_at_range(s, m->value, false);
    } else if (m->op == CLIENT_LOOK) {
        look_at_look(s, m);
    } else if (m->op == CLIENT_VIEW && view_request_decode(m->value, &view) == OK &&
               view.step == VIEW_COUNT) {
        s->found = store_range_holder(s->group->store, (struct bytes){0}, (struct bytes){0});
    }
}

static void look_at_question(struct search *s, uint8_t peer, const struct peer_ask *m)
{
    if (peer_ask_is_stage(m->kind) && m->key.n == 0) { /* Branches wait by themselves. */
        s->found = abd_stage_ask_blocker(s->group->abd, peer, m);
    } else if (m->kind == PEER_RANGE) {
        look_at_range(s, m->value, true);
    } else if (m->kind == PEER_LOOK || m->kind == PEER_TAGS) {
        look_at_list(s, m->value, m->kind == PEER_LOOK ? BATCH_LOOK : BATCH_TAGS);
    } else if (m->kind == PEER_PUSH) {
        look_at_list(s, m->value, BATCH_PUSH);
    } else if (m->key.n != 0 && !peer_ask_is_copy(m->kind) && m->kind != PEER_FETCH) {
        const bool only_reads =
            m->kind == PEER_READ || m->kind == PEER_QUERY || m->kind == PEER_LEASE;

        s->found = store_holder(s->group->store, m->key, !only_reads);
    }
}

/* ---- waiting ---- */

static size_t size_of(const struct rpc_event *e)
{
    return sizeof(struct replica_waiter) + e->body.n;
}

static void append(struct replica_waiters *all, struct replica_waiter *w)
{
    w->next = NULL;
    *(all->oldest == NULL ? &all->oldest : all->end) = w;
    all->end = &w->next;
    all->due_ns = lesser(all->due_ns, w->until_ns);
}

static struct search begin_search(struct replica *r, const struct replica_group *g)
{
    const struct replica_waiter *w = r->waiters.running;
    struct store_holders *holders = r->waiters.holders;

    holders->horizon = w != NULL ? w->horizon : abd_stages_latest(holders);
    return (struct search){.replica = r, .group = g, .horizon = holders->horizon};
}

static bool wait_for(struct replica *r, const struct rpc_event *e, const struct search *s,
                     uint32_t wait_ms)
{
    struct replica_waiters *all = &r->waiters;
    struct replica_waiter *w = all->running;

    if (s->found == 0 || (w != NULL && w->until_ns <= r->now_ns)) {
        return false;
    }
    if (w == NULL) {
        w = all->bytes > heap_limit(r->heap) / HEAP_SHARE ? NULL : heap_alloc(r->heap, size_of(e));
        if (w == NULL) {
            return false;
        }
        *w = (struct replica_waiter){.event = *e,
                                     .task = s->task,
                                     .horizon = s->horizon,
                                     .until_ns = r->now_ns + wait_ms * UINT64_C(1000000)};
        bytes_copy(w->body, e->body);
        w->event.body.p = w->body;
        all->bytes += size_of(e);
        append(all, w);
    }
    w->group = s->group;
    w->stage = s->found;
    w->waits_again = true;
    if (s->found == UNKNOWN_PARENT) {
        all->holders->awaits_parent = true;
        return true;
    }
    return abd_stage_await(s->group->abd, s->found,
                           s->task == NULL && all->holders->horizon == UINT64_MAX);
}

/* Only reads may pass later stages. Whatever else a replica reads, it reads in order to write. */
static void keep_horizon_if(struct replica *r, bool is_read)
{
    if (!is_read) {
        replica_waiters_reset(r);
    }
}

bool replica_client_must_wait(const struct replica_group *g, const struct rpc_event *e,
                              const struct client_request *m)
{
    struct replica *r = g->replica;
    struct search s = begin_search(r, g);

    keep_horizon_if(r, m->op == CLIENT_GET || (client_op_is_batch(m->op) && m->op != CLIENT_MPUT));
    look_at_request(&s, m);
    return wait_for(r, e, &s, (uint32_t)lesser(m->timeout_ms / 2, WAIT_MS_MAX));
}

bool replica_member_must_wait(struct replica *r, const struct rpc_event *e)
{
    struct reader items = {.rest = {e->body.p + 1, e->body.n - 1}};
    struct search s = begin_search(r, NULL);
    struct peer_ask m;
    struct bytes body;
    uint8_t group;

    if (bundle_is(e->body)) {
        replica_waiters_reset(r);
        while (bundle_next(&items, &group, &body) && peer_ask_decode(body, &m) == OK) {
            if (enter_group(&s, replica_local_group(r, e->user, group))) {
                look_at_key(&s, m.key, m.kind != PEER_QUERY);
            }
        }
    } else if (enter_group(&s, replica_local_group(r, e->user, e->body.p[0])) &&
               peer_ask_decode(items.rest, &m) == OK) {
        keep_horizon_if(r, m.kind == PEER_READ || m.kind == PEER_RANGE || m.kind == PEER_LOOK ||
                               m.kind == PEER_LEASE);
        look_at_question(&s, s.group->place_of[replica_member_of(e->user)], &m);
    } else {
        replica_waiters_reset(r);
    }
    return wait_for(r, e, &s, WAIT_MS_MAX);
}

bool replica_link_must_wait(const struct replica_group *g, const struct rpc_event *e,
                            struct bytes items)
{
    const uint32_t wait_ms = abd_link_wait_ms(g->abd, items);
    const struct search s = {.replica = g->replica, .group = g, .found = UNKNOWN_PARENT};

    return wait_ms != 0 && wait_for(g->replica, e, &s, wait_ms);
}

bool replica_stage_must_wait(struct replica *r, const struct rpc_event *e, const struct peer_ask *m)
{
    struct reader body = {.rest = m->value};
    const uint8_t group = replica_local_group(r, e->user, e->body.p[0]);

    (void)commit_name_get(&body);
    return commit_has_ancestors(body.rest) && group < GROUPS_MAX && r->groups[group] != NULL &&
           replica_link_must_wait(r->groups[group], e, body.rest);
}

bool replica_task_must_wait(const struct replica_group *g, struct shard_task *t,
                            const struct bytes *keys, uint32_t n, uint32_t wait_ms)
{
    struct search s = begin_search(g->replica, g);

    s.task = t;
    for (uint32_t i = 0; i < n; i++) {
        look_at_key(&s, keys[i], false);
    }
    return wait_for(g->replica, &(struct rpc_event){0}, &s, wait_ms);
}

bool replica_task_must_wait_for_range(const struct replica_group *g, struct shard_task *t,
                                      const struct scan_ask *ask, uint32_t wait_ms)
{
    struct search s = begin_search(g->replica, g);

    s.task = t;
    s.found = store_range_holder(g->store, ask->low, ask->high);
    return wait_for(g->replica, &(struct rpc_event){0}, &s, wait_ms);
}

bool replica_task_waits_for(const struct replica_group *g, struct shard_task *t, uint64_t holder,
                            uint32_t wait_ms)
{
    const struct search s = {.replica = g->replica, .group = g, .found = holder, .task = t};

    return wait_for(g->replica, &(struct rpc_event){0}, &s, wait_ms);
}

void replica_waiters_reset(struct replica *r)
{
    r->waiters.holders->horizon = UINT64_MAX;
}

/* ---- going on ---- */

static void free_waiter(struct replica *r, struct replica_waiter *w)
{
    r->waiters.bytes -= size_of(&w->event);
    heap_free(r->heap, w, size_of(&w->event));
}

/* A session between members ends with its configuration, and so do its questions. */
void replica_on_request_again(struct replica *r, struct rpc_event *e)
{
    if (!rpc_request_waits(r->rpc, e->request)) {
        return;
    }
    if (replica_session_rules(r, e->session)->rules_n != 0) {
        e->user |= REPLICA_HAS_RULES; /* It may have got them meanwhile. */
    }
    replica_on_request(r, e);
}

static void run(struct replica *r, struct replica_waiter *w)
{
    w->waits_again = false;
    r->waiters.running = w;
    if (w->task != NULL) {
        replica_run_task(r, w->task);
    } else {
        replica_on_request_again(r, &w->event);
    }
    r->waiters.running = NULL;
}

void replica_waiters_forget_group(const struct replica_group *g)
{
    struct replica_waiters *all = &g->replica->waiters;

    CHECK(all->running == NULL);
    for (struct replica_waiter *w = all->oldest; w != NULL; w = w->next) {
        if (w->group == g) {
            w->group = NULL;
            all->due_ns = g->replica->now_ns;
        }
    }
}

void replica_waiters_run(struct replica *r)
{
    struct replica_waiters *all = &r->waiters;

    while (all->oldest != NULL &&
           (all->wakeups != all->holders->wakeups || all->due_ns <= r->now_ns)) {
        struct replica_waiter *w = all->oldest;

        all->wakeups = all->holders->wakeups;
        all->oldest = NULL;
        all->due_ns = UINT64_MAX;
        for (struct replica_waiter *next; w != NULL; w = next) {
            next = w->next;
            if (w->group == NULL || w->until_ns <= r->now_ns || w->stage == UNKNOWN_PARENT ||
                !abd_stage_await(w->group->abd, w->stage, false)) {
                run(r, w);
            }
            if (w->waits_again) {
                append(all, w);
            } else {
                free_waiter(r, w);
            }
        }
    }
}

void replica_waiters_fini(struct replica *r)
{
    for (struct replica_waiter *w = r->waiters.oldest, *next; w != NULL; w = next) {
        next = w->next;
        free_waiter(r, w);
    }
}
