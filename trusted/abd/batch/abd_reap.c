// SPDX-License-Identifier: Apache-2.0
/*
 * Deletes many keys in three rounds, for expiry and eviction (EXP-8). Each key has its own instance
 * of Paxos, with the acceptors of any read-modify-write. A voter promises only where it agrees that
 * the key should go, so a majority of promises is also the verdict.
 *
 *   REAP prepare --> REAP accept --> PUSH of the tombstones
 *
 * A key at which anything else is going on drops out, and stays as it is.
 */
#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/rmw/abd_record.h"

enum {
    ROUND_MS = 2000,
    PATIENCE_MS = 200, /* for the first voters, and for further ones if timers disagree */
    VETO_SHARE = 2,    /* EVI-4: a voter gives up only this part of its keys, whoever asks. */
};

/* ---- the acceptor ---- */

static enum reap_state judge(struct abd *a, enum reap_step step, const struct batch_item *m,
                             uint64_t rank_limit)
{
    struct store_entry e;
    struct value_head h;

    if (step == REAP_PREPARE_EVICTED) {
        if (store_find(a->store, m->key, &e) != OK || tag_compare(e.tag, m->tag) != 0) {
            return REAP_CONTENDED;
        }
        return abd_may_evict(a, m->key, &e, rank_limit) ? REAP_VOTED : REAP_KEPT;
    }
    if (store_head(a->store, m->key, &e.tag, &h) != OK || tag_compare(e.tag, m->tag) != 0 ||
        h.is_intent) {
        return REAP_CONTENDED;
    }
    return h.ttl_ms != 0 && abd_time_left(a, &h) == 0 ? REAP_VOTED : REAP_KEPT;
}

/* RMW-8 is kept if all that was accepted is this very tombstone, which no client waits for. */
static bool is_in_the_way(const struct abd *a, const struct peer_answer *m)
{
    return m->value_given && !abd_has_plant(a, ABD_PLANT_REAP_OVERRULES) &&
           !(m->tombstone && m->op.owner == RMW_ORPHAN && m->op.skipped == 0 &&
             !is_named(&m->name));
}

static enum reap_state vote(struct abd *a, uint8_t from, const struct reap_ask *m,
                            const struct batch_item *item, uint64_t rank_limit, struct abd_out *out)
{
    const bool accepts = m->step == REAP_ACCEPT, is_own = from == a->config.self;
    const struct peer_ask ask = {.kind = accepts ? PEER_ACCEPT : PEER_PREPARE,
                                 .tombstone = accepts,
                                 .decides = accepts && !is_own,
                                 .tag = item->tag,
                                 .key = item->key,
                                 .ballot = item->print,
                                 .op = m->op};
    enum reap_state state = accepts ? REAP_VOTED : judge(a, m->step, item, rank_limit);
    struct peer_answer answer;

    if (state == REAP_CONTENDED || tag_is_zero(item->tag)) {
        return REAP_CONTENDED;
    }
    if (state == REAP_KEPT && (is_own || !abd_has_plant(a, ABD_PLANT_REAP_UNJUDGED))) {
        return REAP_KEPT;
    }
    abd_on_instance(a, from, &ask, out, &answer);
    if (answer.kind != PEER_INSTANCE ||
        answer.instance != (accepts ? PEER_ACCEPTED : PEER_PROMISED) || is_in_the_way(a, &answer)) {
        return REAP_CONTENDED;
    }
    return answer.committed ? REAP_APPLIED : REAP_VOTED;
}

void abd_on_reap(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct writer w = {.to = {a->states, sizeof(a->states)}};
    uint64_t rank_limit = 0;
    struct batch_item item;
    struct reap_ask m;

    if (reap_ask_decode(in->ask->value, &m) != OK) {
        abd_refuse(out, ERR_MALFORMED);
        return;
    }
    if (m.step == REAP_PREPARE_EVICTED && abd_evictor_need(a)) {
        rank_limit = abd_rank_limit(a, VETO_SHARE);
    }
    put_u16(&w, m.list.n);
    while (batch_list_next(&m.list, &item)) {
        put_u8(&w, (uint8_t)vote(a, in->peer, &m, &item, rank_limit, out));
    }
    out->answer = (struct peer_answer){.kind = PEER_REAPED, .value = {a->states, w.len}};
}

/* ---- the proposer ---- */

static struct batch_item wire_of(const struct abd_batch *b, const struct abd_item *m)
{
    return (struct batch_item){.tag = m->vote.tag, .print = m->print, .key = item_key(b, m)};
}

static struct reap_ask question_of(const struct abd_batch *b)
{
    enum reap_step prepare =
        b->kind == BATCH_KIND_EVICT ? REAP_PREPARE_EVICTED : REAP_PREPARE_EXPIRED;

    return (struct reap_ask){.step = b->phase == BATCH_ACCEPT_ROUND ? REAP_ACCEPT : prepare,
                             .op = b->op};
}

static void count_vote(struct abd_item *m, uint8_t bit, unsigned state)
{
    m->vote.voted |= state >= REAP_VOTED ? bit : 0;
    m->vote.holders |= state == REAP_APPLIED ? bit : 0;
    m->vote.refused |= state == REAP_KEPT ? bit : 0;
}

/* A promise that stayed would end as a floor, and bar direct proposals for many keys (RMW-20). */
static void drop_out(struct abd *a, const struct abd_batch *b, struct abd_item *m)
{
    if (m->is_first_ballot) {
        record_withdraw(a, item_key(b, m), m->vote.tag, m->print);
    }
    m->asked = m->is_first_ballot = false;
}

void abd_reap_give_up(struct abd *a, struct abd_batch *b)
{
    for (uint32_t i = 0; i < b->items_n; i++) {
        drop_out(a, b, &b->items[i]);
    }
}

/* This replica votes first: that makes its ballots unique, and its ACCEPT decides (RMW-18). */
static void vote_here(struct abd *a, struct abd_batch *b, struct abd_item *m, struct abd_out *out)
{
    const struct reap_ask ask = question_of(b);
    const struct bytes key = item_key(b, m);
    struct batch_item wire;

    if (ask.step != REAP_ACCEPT) {
        m->is_first_ballot = record_find(a, key, abd_key_hash(a, key)) == NULL;
        m->print = abd_next_ballot(a, key, m->vote.tag, 0);
    }
    wire = wire_of(b, m);
    m->vote.voted = m->vote.holders = m->vote.refused = 0;
    count_vote(m, a->self_bit, vote(a, a->config.self, &ask, &wire, UINT64_MAX, out));
    if (m->vote.voted == 0) {
        drop_out(a, b, m);
    } else if (ask.step == REAP_ACCEPT) {
        m->is_first_ballot = false; /* Its ballot is in use now. */
    }
}

static enum err write_question(struct abd *a, struct abd_batch *b, struct abd_out *out,
                               uint16_t *ret_n)
{
    const struct reap_ask ask = question_of(b);
    struct writer w = {.to.n = REAP_ASK_HEAD};

    *ret_n = 0;
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct batch_item wire = wire_of(b, &b->items[i]);

        w.to.n += b->items[i].asked ? batch_item_len(REAP_ITEMS, &wire) : 0;
        *ret_n = (uint16_t)(*ret_n + b->items[i].asked);
    }
    TRY(abd_buffer_room(a, &b->body, w.to.n, out));
    w.to.p = b->body.p;
    reap_ask_put_head(&w, &ask, *ret_n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct batch_item wire = wire_of(b, &b->items[i]);

        if (b->items[i].asked) {
            batch_item_put(&w, REAP_ITEMS, &wire);
        }
    }
    CHECK(!w.failed);
    b->body.n = (uint32_t)w.len;
    return OK;
}

/* Returns false if the batch has gone on, or ended, because there is nothing to ask. */
static bool begin_round(struct abd *a, struct abd_batch *b, enum abd_batch_phase phase,
                        struct abd_out *out)
{
    uint8_t promised = 0;
    uint16_t n;

    abd_batch_enter(a, b, phase, out);
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].asked) {
            promised |= b->items[i].vote.voted;
            vote_here(a, b, &b->items[i], out);
        }
    }
    if (write_question(a, b, out, &n) != OK || n == 0) {
        abd_reap_give_up(a, b);
        abd_batch_finish(a, b, out);
        return false;
    }
    if (phase == BATCH_ACCEPT_ROUND) {
        abd_round_narrow(a, &b->round, promised & (uint8_t)~a->self_bit);
    }
    /* The time that a batch takes says nothing about its peer, so this is no hedge (ABD-15). */
    b->round.began_ns = ABD_NEVER;
    if (b->round.alarm == ABD_ALARM_HEDGE) {
        abd_round_set_alarm(a, &b->round, ABD_ALARM_PAUSE,
                            PATIENCE_MS * ABD_MS + a->pace.round_trip_ns);
    }
    abd_need_flush(a, (struct bytes){0});
    abd_batch_pursue(a, b, out);
    return true;
}

/* RMW-6. The decided keys are opened again, so that PUSH takes their tombstones to a majority. */
static void commit(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    uint64_t *deleted = b->kind == BATCH_KIND_EVICT ? &a->counters.evicted : &a->counters.expired;
    enum err err;

    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];
        const struct peer_ask ask = {.kind = PEER_COMMIT,
                                     .tombstone = true,
                                     .value_given = true,
                                     .tag = m->vote.tag,
                                     .key = item_key(b, m),
                                     .ballot = m->print,
                                     .op = b->op};
        const uint8_t applied = m->vote.holders;
        struct peer_answer answer;

        if (!m->asked) {
            continue;
        }
        abd_on_instance(a, a->config.self, &ask, out, &answer);
        m->vote = (struct abd_vote){
            .tag = abd_successor(ask.tag, b->op), .readable = true, .tombstone = true};
        m->vote.holders = applied | (answer.kind == PEER_APPLIED ? a->self_bit : 0);
        m->vote.refused = answer.kind == PEER_APPLIED ? 0 : a->self_bit;
        m->closed = false;
        m->ttl_ms = 0;
        (*deleted)++;
    }
    b->refused_by = ERR_BUSY;
    abd_need_flush(a, (struct bytes){0});
    err = abd_push(a, b, out);
    if (err != OK) {
        abd_batch_fail(a, b, err, out);
    }
}

void abd_reap_go_on(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (b->kind >= BATCH_KIND_EXPIRE) {
        b->expires_at_ns = a->now_ns + ROUND_MS * ABD_MS;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].asked && !abd_is_quorum(b->quorum, b->items[i].vote.voted)) {
            drop_out(a, b, &b->items[i]);
        }
    }
    if (b->phase == BATCH_ACCEPT_ROUND ||
        (begin_round(a, b, BATCH_ACCEPT_ROUND, out) && abd_is_quorum(b->quorum, a->self_bit))) {
        commit(a, b, out);
    }
}

void abd_reap(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    b->needs_flush = b->has_reaped = true; /* DUR-20 */
    b->op = (struct rmw_id){
        .number = ++a->generation * OPS_MAX, .writer = a->config.incarnation, .owner = RMW_ORPHAN};
    if (abd_acceptor_need(a) != OK) {
        abd_reap_give_up(a, b);
        abd_batch_finish(a, b, out);
    } else if (begin_round(a, b, BATCH_PREPARE_ROUND, out) &&
               abd_is_quorum(b->quorum, a->self_bit)) {
        abd_reap_go_on(a, b, out);
    }
}

/* Whether a voter that has not answered could outvote a timer that still runs. */
static bool needs_more_timers(const struct abd *a, const struct abd_batch *b)
{
    uint8_t silent = b->quorum.voters & a->up & (uint8_t)~b->answered;

    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct abd_vote *v = &b->items[i].vote;

        if (b->items[i].asked && v->refused != 0 && !abd_is_quorum(b->quorum, v->voted) &&
            abd_is_quorum(b->quorum, v->voted | silent)) {
            return true;
        }
    }
    return false;
}

bool abd_reap_answer(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out)
{
    unsigned states_n = b->phase == BATCH_ACCEPT_ROUND ? REAP_STATES_END : REAP_APPLIED;
    struct batch_list list;
    struct batch_item wire;
    uint32_t n = 0;

    for (uint32_t i = 0; i < b->items_n; i++) {
        n += b->items[i].asked;
    }
    if (batch_list_decode(m->value, BATCH_STATES, states_n, &list) != OK || list.n != n) {
        return false;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].asked && batch_list_next(&list, &wire)) {
            count_vote(&b->items[i], bit, wire.state);
        }
    }
    b->answered |= bit;
    if (!abd_is_quorum(b->quorum, b->answered | a->self_bit)) {
        return true;
    }
    if (b->kind == BATCH_KIND_EXPIRE && needs_more_timers(a, b)) {
        b->expires_at_ns = a->now_ns + PATIENCE_MS * ABD_MS + a->pace.round_trip_ns;
        abd_round_widen(a, &b->round);
        abd_batch_pursue(a, b, out);
    } else {
        abd_reap_go_on(a, b, out);
    }
    return true;
}
