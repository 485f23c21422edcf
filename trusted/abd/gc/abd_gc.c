// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/gc/abd_gc.h"
#include "common/check.h"
#include "trusted/abd/rmw/abd_rmw.h"

/*
 * The member's half of collection: stamps and barriers, the list of keys that are being forgotten,
 * and the floor that is left of them. Clauses COL-n: docs/internals/protocol/collect.md.
 */

/* ---- operations in work (COL-2, COL-3) ---- */

/* COL-3: a read-modify-write that waits and has proposed nothing begins anew in any case. */
static bool begins_anew(const struct abd_op *op)
{
    return op->phase == ABD_PHASE_WAIT && op->rmw != NULL && !op->rmw->in_doubt &&
           !op->rmw->decided && op->round.outstanding == 0;
}

static void raise_stamp(struct abd *a, uint32_t stamp)
{
    a->flight.stamp = stamp;
    a->flight.old_n = a->flight.n;
    for (uint16_t i = 0; i < a->used_n && a->flight.old_n > 0; i++) {
        if (begins_anew(&a->ops[i])) {
            abd_flight_renew(a, &a->ops[i].gc);
        }
    }
}

bool abd_gc_refuses(const struct abd *a, uint32_t stamp)
{
    bool is_late = abd_has_plant(a, ABD_PLANT_STAMPS_ONLY_RISE) ? stamp < a->gc.gc
                                                                : stamp_is_before(stamp, a->gc.gc);

    return is_late && !abd_has_plant(a, ABD_PLANT_NO_BARRIER);
}

/* COL-12: a question may have been held back since its session began. */
static void find_worn_sessions(struct abd *a)
{
    a->gc.worn = 0;
    for (uint8_t peer = 0; peer < a->config.members_n; peer++) {
        if (a->gc.barriers - a->gc.former_began[peer] > a->limits.session_barriers) {
            a->gc.worn |= abd_bit(peer);
        }
    }
}

void abd_session_began(struct abd *a, uint8_t peer, bool former_stays)
{
    a->gc.former_began[peer] = former_stays ? a->gc.session_began[peer] : a->gc.barriers;
    a->gc.session_began[peer] = a->gc.barriers;
    find_worn_sessions(a);
}

static void raise_gc(struct abd *a, uint32_t gc)
{
    if (!stamp_is_before(a->gc.gc, gc)) {
        return;
    }
    a->gc.barriers += a->gc.gc == 0 ? 1 : gc - a->gc.gc;
    find_worn_sessions(a);
    a->gc.gc = gc;
    a->counters.gc = gc;
}

static void raise_floor(struct abd *a, uint64_t ts)
{
    a->gc.floor = ts > a->gc.floor ? ts : a->gc.floor;
    a->counters.floor = a->gc.floor;
    abd_note_ts(a, ts);
}

/* ---- the list (COL-5) ---- */

/* COL-13: a healthy round keeps its list for four round trips and a drain. Two of these waits must
 * fit into the timeout of a write. */
static uint64_t list_timeout_ns(const struct abd *a)
{
    return 150 * ABD_MS + 8 * a->pace.round_trip_ns;
}

static void clear_list(struct abd *a)
{
    heap_free(a->heap, a->gc.listed, a->gc.listed_bytes);
    a->gc.listed = NULL;
    a->gc.listed_bytes = 0;
    a->gc.listed_n = 0;
    a->gc.listed_round = 0;
    a->gc.sealed = false;
    a->gc.is_awaited = false;
    a->gc.outcome = (struct abd_outcome){0};
    a->counters.listed = 0;
}

/* True if everything that is listed here stands in `list`, too. */
static bool is_within(const struct abd *a, struct batch_list list)
{
    struct batch_item m;
    uint32_t n = 0;

    while (a->gc.listed_n != 0 && batch_list_next(&list, &m)) {
        n += abd_gc_is_dead(a, m.key, m.tag);
    }
    return n == a->gc.listed_n;
}

static enum err set_list(struct abd *a, struct batch_list list)
{
    size_t bytes = list.n * sizeof(struct abd_listed) + list.rest.rest.n;
    uint32_t at = list.n * (uint32_t)sizeof(struct abd_listed);
    struct abd_listed *listed = NULL;
    struct batch_item m;

    _Static_assert(sizeof(struct abd_listed) <= 32, "less than 64 KiB in all");
    if (list.n != 0) {
        listed = heap_zalloc(a->heap, bytes);
        if (listed == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    clear_list(a);
    a->gc.listed = listed;
    a->gc.listed_bytes = list.n == 0 ? 0 : bytes;
    for (uint16_t i = 0; listed != NULL && batch_list_next(&list, &m); i++) {
        listed[i] = (struct abd_listed){.tag = m.tag, .key_at = at, .key_len = (uint16_t)m.key.n};
        memcpy((uint8_t *)listed + at, m.key.p, m.key.n);
        at += (uint32_t)m.key.n;
        raise_floor(a, m.tag.ts);
        a->gc.listed_n++;
    }
    a->counters.listed = a->gc.listed_n;
    return OK;
}

/* ---- the steps of a round ---- */

/* No round will end the list any more, so its timer must not wait for the next one. */
static void hurry_resolution(struct abd *a)
{
    if (a->gc.listed_n != 0 && a->gc.outcome.attempts == 0) {
        a->gc.collect.at_ns = lesser(a->gc.collect.at_ns, a->now_ns);
    }
}

static enum err drain(struct abd *a, const struct collect_ask *m, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;
    const bool has_older_list = g->outcome.has_instance && g->listed_round != m->round;

    if (m->round == g->left_round && !abd_has_plant(a, ABD_PLANT_REJOIN_ROUND)) {
        return ERR_EPOCH; /* COL-8: its second barrier must not let us in again */
    }
    if (stamp_is_before(a->flight.stamp, m->gc)) {
        if (has_older_list) {
            abd_gc_restore(a, out);
        }
        g->round = m->round;
        raise_stamp(a, m->gc);
    } else if (m->gc != a->flight.stamp || m->round != g->round) {
        return ERR_EPOCH;
    }
    if (has_older_list && abd_gc_is_undecided(a)) {
        hurry_resolution(a);
        return ERR_BUSY; /* COL-15 */
    }
    if (a->flight.old_n != 0 && !abd_has_plant(a, ABD_PLANT_NO_BARRIER)) {
        return ERR_BUSY;
    }
    if (g->outcome.has_instance && !has_older_list && m->gc != g->gc) {
        g->sealed = true; /* COL-14: with this answer the leader may propose to finish. */
    }
    return OK;
}

static enum collect_state state_of(struct abd *a, struct bytes key, struct tag tag)
{
    struct abd_rmw_item item;
    struct store_entry e;

    if (abd_find(a, key, &e) != OK) {
        return COLLECT_OTHER; /* ABD-20 */
    }
    if (tag_is_zero(e.tag)) {
        return COLLECT_ABSENT;
    }
    if (!e.tombstone || tag_compare(e.tag, tag) != 0) {
        return COLLECT_OTHER;
    }
    if (abd_listed_find(a, key) != NULL && abd_listed_find(a, key)->has_open_plan) {
        return COLLECT_OPEN;
    }
    return abd_rmw_accepted(a, key, tag, &item) ? COLLECT_OPEN : COLLECT_HELD;
}

/* ONCE-13 */
static void mark_open_plans(struct abd *a)
{
    for (const struct abd_note *n = a->once.notes.open; n != NULL; n = n->next_open) {
        const struct abd_listed *l = abd_listed_find(a, note_key(n));

        if (l != NULL && tag_compare(n->plan.tag, l->tag) <= 0) {
            a->gc.listed[l - a->gc.listed].has_open_plan = true;
        }
    }
}

static enum err list(struct abd *a, const struct collect_ask *m)
{
    struct batch_list items = m->list;
    struct batch_item i;

    if (a->gc.gc == m->gc) {
        return OK; /* asked again */
    }
    if ((uint8_t)(a->up | a->self_bit) != a->all) {
        return ERR_BUSY; /* COL-8: or nobody might be left to end it */
    }
    if (!is_within(a, m->list) || abd_gc_is_undecided(a)) {
        return ERR_EPOCH;
    }
    /* COL-16: results from before the barrier may be under way with a stamp that passes it. */
    if (a->flight.stamp_of_older_work == m->gc &&
        !abd_has_plant(a, ABD_PLANT_PATH_HELPER_RESTAMPS)) {
        return ERR_EPOCH;
    }
    while (batch_list_next(&items, &i)) {
        if (!abd_tag_plausible(a, i.key, i.tag)) {
            return ERR_EPOCH;
        }
    }
    TRY(set_list(a, m->list));
    if (m->step == COLLECT_LIST) {
        mark_open_plans(a);
    }
    raise_gc(a, m->gc);
    for (items = m->list; batch_list_next(&items, &i);) {
        abd_dropped_note(a, i.key);
    }
    a->gc.listed_round = m->round;
    a->gc.overdue_ns = a->now_ns + list_timeout_ns(a);
    a->gc.sealed = m->step == COLLECT_RELIST;
    a->gc.outcome.has_instance =
        m->step == COLLECT_LIST && !abd_has_plant(a, ABD_PLANT_SEAL_WAITS_FOR_ALL);
    return OK;
}

/* COL-6: of what is listed, removes what stands in `list` and unlists the others. Both are in
 * order. */
static enum err drop(struct abd *a, struct batch_list list)
{
    struct batch_item m;
    uint16_t kept = 0, at = 0;

    while (batch_list_next(&list, &m)) {
        bool removed = false;

        while (at < a->gc.listed_n &&
               bytes_compare(abd_listed_key(a, &a->gc.listed[at]), m.key) < 0) {
            at++;
        }
        if (at == a->gc.listed_n || !bytes_equal(abd_listed_key(a, &a->gc.listed[at]), m.key) ||
            tag_compare(a->gc.listed[at].tag, m.tag) != 0) {
            continue; /* No seed gets here: a correct leader drops only what it has listed. */
        }
        if (store_remove(a->store, m.key, m.tag, &removed) == OK && removed) {
            abd_acceptor_forget(a, m.key, m.tag);
            a->counters.collected++;
        }
        a->gc.listed[kept++] = a->gc.listed[at++];
    }
    a->gc.listed_n = kept;
    a->gc.is_awaited = false; /* A write whose key is still listed will say so again. */
    a->gc.sealed = a->gc.sealed && kept != 0;
    a->counters.listed = kept;
    return OK;
}

static enum err finish(struct abd *a, const struct collect_ask *m)
{
    raise_gc(a, m->gc);
    clear_list(a);
    return OK;
}

void abd_gc_leave_round(struct abd *a)
{
    struct abd_gc_state *g = &a->gc;

    g->left_round = g->round != 0 ? g->round : g->left_round; /* 0: it wanted memory before */
    g->round = 0; /* a SEAL that is still on its way finds nobody */
}

/* The list stays until its tombstones are stored again, but its outcome is certain. */
static void begin_going_back(struct abd *a)
{
    a->gc.sealed = false;
    a->gc.outcome.accepted = (struct collect_vote){.ballot = COLLECT_BALLOT_DECIDED};
    abd_gc_leave_round(a);
}

/* COL-8: the tombstones stand here again, and nothing is listed: this member's part of the round
 * has never been. Without memory it stays as it is. */
void abd_gc_restore(struct abd *a, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;

    if (g->listed_n == 0 || g->sealed) {
        return;
    }
    begin_going_back(a);
    for (uint16_t i = 0; i < g->listed_n; i++) {
        /* A commit that holds the key may abort, so the tombstone is needed all the same. */
        struct store_write w = {.tag = g->listed[i].tag,
                                .key = abd_listed_key(a, &g->listed[i]),
                                .form = VALUE_TOMBSTONE,
                                .holds = HOLDS_BYPASSED};
        enum err err;

        do {
            err = store_write(a->store, &w);
        } while ((err == ERR_ENCLAVE_MEMORY || err == ERR_HOST_MEMORY) && abd_relieve(a, out));
        if (err != OK && err != ERR_LOST) {
            /* No seed gets here: a run's few keys share one leaf, which keeps their room. */
            return;
        }
    }
    clear_list(a);
}

/* COL-14: SEAL is the leader's proposal to finish, under the lowest ballot. */
static enum err seal(struct abd *a)
{
    if (abd_gc_is_undecided(a)) {
        if (a->gc.outcome.promised != 0) {
            return ERR_EPOCH;
        }
        a->gc.outcome.accepted = (struct collect_vote){COLLECT_BALLOT_SEAL, true};
    }
    a->gc.sealed = true;
    return OK;
}

static void finish_by_majority(struct abd *a)
{
    raise_gc(a, abd_gc_stamp_after(a->gc.gc));
    if (stamp_is_before(a->flight.stamp, a->gc.gc)) {
        raise_stamp(a, a->gc.gc);
    }
    clear_list(a);
}

void abd_gc_decide(struct abd *a, enum err outcome, struct abd_out *out)
{
    CHECK(abd_gc_is_undecided(a));
    CHECK(outcome == COLLECT_FINISHED || outcome == COLLECT_WENT_BACK);
    if (outcome == COLLECT_FINISHED) {
        finish_by_majority(a);
    } else {
        a->gc.sealed = false;
        abd_gc_restore(a, out);
    }
}

/* ---- any step ---- */

enum err abd_gc_step(struct abd *a, const struct collect_ask *m, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;
    bool drained = a->flight.old_n == 0 || abd_has_plant(a, ABD_PLANT_NO_BARRIER);

    if (m->step == COLLECT_DRAIN) {
        return drain(a, m, out);
    }
    if (collect_step_resolves(m->step)) {
        return abd_resolve_step(a, m, out);
    }
    if (m->step == COLLECT_CANCEL && m->round == g->round) {
        abd_gc_restore(a, out);
        g->round = 0;
        return OK;
    }
    if (m->round != g->round || m->gc != a->flight.stamp) {
        return ERR_EPOCH; /* another round, or the next barrier of this one: too late */
    }
    /* A correct leader takes these steps only after all have drained, so no seed is refused. */
    switch (m->step) {
    case COLLECT_LIST:
    case COLLECT_RELIST:
        return drained ? list(a, m) : ERR_BUSY;
    case COLLECT_DROP:
        return g->gc == m->gc ? drop(a, m->list) : ERR_EPOCH;
    case COLLECT_SEAL:
        return drained ? seal(a) : ERR_BUSY;
    case COLLECT_FINISH:
        return drained ? finish(a, m) : ERR_BUSY;
    case COLLECT_CANCEL:
    case COLLECT_PREPARE:
    case COLLECT_ACCEPT_FINISH:
    case COLLECT_ACCEPT_BACK:
    case COLLECT_DRAIN:
    case COLLECT_STEPS_END:
    default:
        return ERR_EPOCH;
    }
}

void abd_gc_reconfigure(struct abd *a, struct abd_out *out)
{
    abd_gc_restore(a, out);
    abd_dropped_note_all(a);
    a->gc.round = a->gc.left_round = 0;
    a->gc.listed_round = 0; /* COL-8: who asks next is told of the list */
    hurry_resolution(a);
}

void abd_gc_fini(struct abd *a)
{
    clear_list(a);
}

/* ---- answers ---- */

static size_t listed_len(const struct abd *a)
{
    size_t n = 0;

    for (uint16_t i = 0; i < a->gc.listed_n; i++) {
        struct batch_item m = {.key = abd_listed_key(a, &a->gc.listed[i])};

        n += batch_item_len(BATCH_LOOK, &m);
    }
    return n;
}

static void put_listed(const struct abd *a, struct writer *w)
{
    for (uint16_t i = 0; i < a->gc.listed_n; i++) {
        struct batch_item m = {.tag = a->gc.listed[i].tag,
                               .key = abd_listed_key(a, &a->gc.listed[i])};

        batch_item_put(w, BATCH_LOOK, &m);
    }
}

enum err abd_gc_answer(struct abd *a, const struct collect_ask *m, struct abd_out *out,
                       struct mbytes *ret)
{
    struct collect_answer answer = {.status = abd_gc_step(a, m, out), .gc = a->flight.stamp};
    bool from_before = m->step == COLLECT_DRAIN && a->gc.listed_round != m->round;
    struct batch_list list = m->list;
    struct writer w = {.to.n = COLLECT_ANSWER_HEAD};
    struct batch_item i;
    uint16_t n = 0;

    if (collect_step_resolves(m->step)) {
        answer.has_vote = true;
        answer.vote = a->gc.outcome.accepted;
        if (answer.status == ERR_BUSY) {
            answer.vote = (struct collect_vote){.ballot = a->gc.outcome.promised};
        }
        w.to.n += COLLECT_VOTE_LEN;
    } else if (answer.status == OK && from_before) {
        n = a->gc.listed_n;
        w.to.n += listed_len(a);
    } else if (answer.status == OK && collect_step_lists(m->step)) {
        n = m->list.n;
        w.to.n += n;
    }
    w.to.p = abd_alloc(a, w.to.n, out);
    if (w.to.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    collect_answer_put_head(&w, &answer, n);
    if (n != 0 && from_before) {
        put_listed(a, &w);
    }
    while (n != 0 && collect_step_lists(m->step) && batch_list_next(&list, &i)) {
        put_u8(&w, (uint8_t)state_of(a, i.key, i.tag));
    }
    CHECK(!w.failed && w.len == w.to.n);
    *ret = w.to;
    return OK;
}

void abd_gc_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct collect_ask m;
    struct mbytes body;
    enum err err = collect_ask_decode(in->ask->value, &m);

    if (err == OK) {
        err = abd_gc_answer(a, &m, out, &body);
    }
    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    abd_lend(a, body.p, body.n);
    out->answer = (struct peer_answer){.kind = PEER_COLLECTED, .value = {body.p, body.n}};
}

/* ---- copying (COL-9) ---- */

uint32_t abd_copy_asked(struct abd *a)
{
    return abd_flight_enter(a);
}

void abd_copy_ended(struct abd *a, uint32_t stamp)
{
    abd_flight_leave(a, stamp);
}

size_t abd_gc_export_len(const struct abd *a)
{
    const bool has_vote = a->gc.outcome.has_instance && a->gc.listed_n != 0;

    return COLLECT_COPY_HEAD + (has_vote ? COLLECT_COPY_VOTE_LEN : 0U) + listed_len(a);
}

void abd_gc_export(const struct abd *a, struct writer *w)
{
    struct collect_copy m = {.gc = a->gc.gc,
                             .stamp = a->flight.stamp,
                             .floor = a->gc.floor,
                             .has_vote = a->gc.outcome.has_instance};

    if (!abd_has_plant(a, ABD_PLANT_OUTCOME_UNCOPIED)) {
        m.vote = a->gc.outcome.accepted;
    }
    collect_copy_put_head(w, &m, a->gc.listed_n);
    put_listed(a, w);
}

/* An import cannot free memory for the tombstones, so it leaves them to the timer. */
static void go_back_soon(struct abd *a)
{
    begin_going_back(a);
    a->gc.overdue_ns = a->gc.collect.at_ns = a->now_ns;
    a->gc.is_awaited = true;
}

/* COL-15: takes a list that has an instance of Paxos, and what the other member has accepted. */
static enum err import_instance(struct abd *a, const struct collect_copy *m)
{
    struct abd_gc_state *g = &a->gc;
    struct abd_outcome *o = &g->outcome;
    const bool has_gone_back = m->gc == g->gc && g->listed_n == 0;

    /* A member that knows the outcome only from a copy may still lack the tombstones. */
    if (m->gc != g->gc || has_gone_back) {
        TRY(set_list(a, m->list));
        g->sealed = o->has_instance = true;
        g->listed_round = a->flight.stamp == m->gc ? g->round : 0;
        g->overdue_ns = a->now_ns + list_timeout_ns(a);
    }
    if (has_gone_back || m->vote.ballot == COLLECT_BALLOT_DECIDED) {
        go_back_soon(a);
    } else if (m->vote.ballot > o->accepted.ballot) {
        o->accepted = m->vote;
        if (m->vote.ballot != COLLECT_BALLOT_SEAL) {
            raise_to(&o->promised, m->vote.ballot);
        }
    }
    return OK;
}

/* An import adds to an empty list or finds the same one, for a round lists nothing new before what
 * is left of an older one is gone (COL-8). */
static enum err import_list(struct abd *a, const struct collect_copy *m)
{
    if (m->has_vote) {
        return import_instance(a, m);
    }
    if (abd_gc_is_undecided(a)) { /* COL-15: the other member knows the outcome. */
        if (m->gc == a->gc.gc) {
            go_back_soon(a);
            return OK;
        }
        finish_by_majority(a);
    }
    if (m->list.n != 0 && is_within(a, m->list)) {
        TRY(set_list(a, m->list));
        a->gc.sealed = true; /* perhaps it is there */
    }
    return OK;
}

enum err abd_gc_import(struct abd *a, struct bytes page)
{
    struct collect_copy m;

    TRY(collect_copy_decode(page, &m));
    if (!stamp_is_before(m.gc, a->gc.gc)) {
        TRY(import_list(a, &m));
        hurry_resolution(a);
    }
    if (stamp_is_before(a->flight.stamp, m.stamp)) {
        a->gc.round = 0;
        raise_stamp(a, m.stamp);
    }
    raise_gc(a, m.gc);
    raise_floor(a, m.floor);
    return OK;
}
