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
    a->gc.seal = SEAL_INHERITED;
    a->gc.final_ns = 0;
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

static RESULT set_list(struct abd *a, struct batch_list list)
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
    for (uint16_t i = 0; batch_list_next(&list, &m); i++) {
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

static enum err drain(struct abd *a, const struct collect_ask *m)
{
    struct abd_gc_state *g = &a->gc;

    if (m->round == g->left_round && !abd_has_plant(a, ABD_PLANT_REJOIN_ROUND)) {
        return ERR_EPOCH; /* COL-8: its second barrier must not let us in again */
    }
    if (stamp_is_before(a->flight.stamp, m->gc)) {
        g->round = m->round;
        raise_stamp(a, m->gc);
    } else if (m->gc != a->flight.stamp || m->round != g->round) {
        return ERR_EPOCH;
    }
    return a->flight.old_n == 0 || abd_has_plant(a, ABD_PLANT_NO_BARRIER) ? OK : ERR_BUSY;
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
    if (!is_within(a, m->list)) {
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

/* COL-8: the tombstones stand here again, and nothing is listed: this member's part of the round
 * has never been. Without memory it stays as it is. */
void abd_gc_restore(struct abd *a, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;

    if (g->listed_n == 0 || g->sealed) {
        return;
    }
    g->left_round = g->round != 0 ? g->round : g->left_round; /* 0: it wanted memory before */
    g->round = 0; /* a SEAL that is still on its way finds nobody */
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

/* ---- a round that does not end (COL-13, COL-14) ---- */

static void seal(struct abd *a)
{
    if (!a->gc.sealed && a->config.level >= LEVEL_0_6) {
        a->gc.seal = SEAL_REVOCABLE;
    }
    a->gc.sealed = true;
}

bool abd_gc_is_undecided(const struct abd *a, uint64_t round)
{
    const struct abd_gc_state *g = &a->gc;

    return g->listed_n != 0 && g->seal != SEAL_INHERITED && round != 0 && g->round == round &&
           g->listed_round == round;
}

uint64_t abd_gc_gives_up_at(const struct abd *a)
{
    const struct abd_gc_state *g = &a->gc;

    if (g->listed_n == 0 || (g->sealed && !abd_gc_is_undecided(a, g->round))) {
        return ABD_NEVER;
    }
    /* The next configuration would inherit the list, so this does not wait for a write. */
    if (g->sealed && !abd_all_are_up(a)) {
        return a->now_ns;
    }
    return g->is_awaited ? g->overdue_ns : ABD_NEVER;
}

void abd_gc_decide(struct abd *a, enum err outcome, struct abd_out *out)
{
    CHECK(a->gc.sealed && abd_gc_is_undecided(a, a->gc.round));
    CHECK(outcome == COLLECT_FINISHED || outcome == COLLECT_WENT_BACK);
    if (outcome == COLLECT_FINISHED) {
        raise_gc(a, a->flight.stamp);
        clear_list(a);
        return;
    }
    a->gc.sealed = false;
    a->gc.seal = SEAL_INHERITED;
    abd_gc_restore(a, out);
}

/* A leader that is alive gets the time to call the round off, which takes only one other member. */
static void note_inquiry(struct abd *a)
{
    struct abd_gc_state *g = &a->gc;

    if (abd_gc_leader(a) == a->self_bit) {
        g->overdue_ns = a->now_ns;
        abd_gc_note_waiter(a);
        return;
    }
    if (g->final_ns == 0) {
        g->final_ns = a->now_ns + list_timeout_ns(a);
    }
    if (a->now_ns >= g->final_ns || (a->up & abd_gc_leader(a)) == 0) {
        g->seal = SEAL_FINAL;
    }
}

/* Answers UNSEAL and INQUIRE. */
static enum err tell_outcome(struct abd *a, const struct collect_ask *m, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;

    if (m->round == g->round && m->gc == g->gc) {
        return COLLECT_FINISHED;
    }
    if (m->round == g->round && !g->sealed) {
        abd_gc_restore(a, out);
    } else if (abd_gc_is_undecided(a, m->round) && g->seal == SEAL_REVOCABLE) {
        if (m->step == COLLECT_UNSEAL) {
            abd_gc_decide(a, COLLECT_WENT_BACK, out);
        } else {
            note_inquiry(a);
        }
    }
    if (m->round == g->left_round) {
        return COLLECT_WENT_BACK;
    }
    if (!abd_gc_is_undecided(a, m->round)) {
        return ERR_EPOCH;
    }
    return g->seal == SEAL_FINAL ? OK : ERR_BUSY;
}

/* ---- any step ---- */

enum err abd_gc_step(struct abd *a, const struct collect_ask *m, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;
    bool drained = a->flight.old_n == 0 || abd_has_plant(a, ABD_PLANT_NO_BARRIER);

    if (m->step == COLLECT_DRAIN) {
        return drain(a, m);
    }
    if (collect_step_resolves(m->step)) {
        return tell_outcome(a, m, out);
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
        if (drained) {
            seal(a);
        }
        return drained ? OK : ERR_BUSY;
    case COLLECT_FINISH:
        return drained ? finish(a, m) : ERR_BUSY;
    case COLLECT_CANCEL:
    case COLLECT_UNSEAL:
    case COLLECT_INQUIRE:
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

RESULT abd_gc_answer(struct abd *a, const struct collect_ask *m, struct abd_out *out,
                     struct mbytes *ret)
{
    struct collect_answer answer = {.status = abd_gc_step(a, m, out), .gc = a->flight.stamp};
    bool from_before = m->step == COLLECT_DRAIN && a->gc.listed_round != m->round;
    struct batch_list list = m->list;
    struct writer w = {.to.n = COLLECT_ANSWER_HEAD};
    struct batch_item i;
    uint16_t n = 0;

    if (answer.status == OK && from_before) {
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
    return COLLECT_COPY_HEAD + listed_len(a);
}

void abd_gc_export(const struct abd *a, struct writer *w)
{
    const struct collect_copy m = {.gc = a->gc.gc, .stamp = a->flight.stamp, .floor = a->gc.floor};

    collect_copy_put_head(w, &m, a->gc.listed_n);
    put_listed(a, w);
}

/* What is listed here and what is listed there: an import adds to an empty list or finds the same
 * one, for a round lists nothing new before what is left of an older one is gone (COL-8). */
RESULT abd_gc_import(struct abd *a, struct bytes page)
{
    struct collect_copy m;

    TRY(collect_copy_decode(page, &m));
    if (!stamp_is_before(m.gc, a->gc.gc) && m.list.n != 0 && is_within(a, m.list)) {
        TRY(set_list(a, m.list));
        a->gc.sealed = true; /* perhaps it is there */
    }
    if (stamp_is_before(a->flight.stamp, m.stamp)) {
        a->gc.round = 0;
        raise_stamp(a, m.stamp);
    }
    raise_gc(a, m.gc);
    raise_floor(a, m.floor);
    return OK;
}
