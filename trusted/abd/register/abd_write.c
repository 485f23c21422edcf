// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "common/reached.h"
#include "trusted/abd/register/abd_register.h"

/*
 * Puts and deletes. In two rounds: W1 asks a majority for its tags, W2 makes a majority hold value
 * and tag. Or in one (ABD-21), where one peer's word besides our own is a majority: the write gets
 * its tag from what stands here and is *offered*. A peer that holds nothing greater takes it, and
 * that answers W1 and W2 at once; a peer that holds more says what, has taken nothing, and that
 * answers W1.
 *
 * A write has one tag for good as soon as anybody may hold it. So another one is given out only if
 * all who were asked have said no.
 *
 * A named write is never stored here first (ONCE-3). After W1 it is offered, too, as a sure one.
 * Where it needs more than one peer, they first take only its plan, which answers W1 too (ONCE-19).
 */

static const uint64_t TIGHT_NS = UINT64_C(1000000000);
static const uint64_t LONG_NS_PER_BYTE = 100; /* 10 MB/s */

static void offer(struct abd *a, struct abd_op *op, bool self, struct abd_out *out);

/* ---- W2 ---- */

static enum err admit(struct abd *a, const struct abd_op *op)
{
    size_t len = op->vote.tombstone ? 0 : op->vote.value_len;
    enum err verdict = store_admit(a->store, abd_key(op), op->vote.tombstone, len);

    return abd_admit(a, verdict, op->vote.headed && value_ttl_ms(op->value) != 0, len,
                     op->expires_at_ns);
}

/* ABD-4 */
static NOINLINE void mint(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err;

    REACHED("put in two rounds");
    abd_round_cancel(&op->round, out);
    err = admit(a, op);
    if (err == OK && is_named(&op->name)) {
        err = abd_next_tag(a, abd_key(op), &op->vote.tag);
    }
    if (err != OK) {
        abd_finish(a, op, op->doubt ? ERR_INDETERMINATE : err, out);
        return;
    }
    if (is_named(&op->name)) {
        op->is_sure = true;
        offer(a, op, true, out);
        return;
    }
    err = abd_mint(a, abd_key(op), FORM_OF(&op->vote),
                   op->vote.tombstone ? (struct bytes){0} : abd_value(op), &op->vote.tag, out);
    if (err != OK) {
        abd_finish(a, op, err, out); /* nothing was sent: nothing happened */
        return;
    }
    abd_op_enter(a, op, ABD_PHASE_APPLY, out);
    op->vote.holders = a->self_bit;
    abd_pursue(a, op, out);
    abd_check_applied(a, op, out);
}

static enum err hold_here(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = abd_hold_here(a, op, out);

    if (err != OK && err != ERR_REPLAY && err != ERR_LOST && err != ERR_HELD) {
        a->reg.tight_until_ns = a->now_ns + TIGHT_NS;
    }
    return err;
}

/* ---- W1 ---- */

static void check_queried(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_is_quorum(a->quorum, op->vote.voted)) {
        op->doubt = false; /* A query leaves nothing behind. */
        mint(a, op, out);
    }
}

static NOINLINE void query(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_op_enter(a, op, ABD_PHASE_QUERY, out);
    op->vote.voted = a->self_bit;
    abd_round_choose(a, &op->round, a->quorum);
    abd_pursue(a, op, out);
    check_queried(a, op, out);
}

/* ---- both in one ---- */

static bool nobody_may_hold_it(const struct abd *a, const struct abd_op *op)
{
    return abd_has_plant(a, ABD_PLANT_OFFER_TWICE) ||
           (!op->doubt && op->round.outstanding == 0 && op->vote.holders == 0);
}

static ALWAYS_INLINE bool copy_lazily(struct abd *a, const struct abd_op *op,
                                      const struct store_write *w, uint8_t holders,
                                      struct abd_out *out)
{
    uint8_t *key = out->lazy.bytes + PEER_APPLY_HEAD_LEN;

    /* A barrier waits for the calls of an older stamp, and would overtake a lazy copy (COL-3). */
    if (!a->takes_lazy || out->have_lazy || op->gc != a->flight.stamp ||
        a->quorum.voters != a->all || w->key.n + w->value.n > ABD_LAZY_MAX) {
        return false;
    }
    /* A lazy copy waits for this host's clock, on which no other stopwatch may depend (EXP-2). */
    if (w->form == VALUE_HEADED && (w->value.n < VALUE_HEAD_LEN || value_ttl_ms(w->value.p) != 0)) {
        return false;
    }
    out->lazy.len = (uint16_t)(PEER_APPLY_HEAD_LEN + w->key.n + w->value.n);
    out->lazy.peers = a->up & (uint8_t)~holders;
    out->have_lazy = true;
    peer_apply_encode_head(op->gc, w->form, w->tag, w->key.n, out->lazy.bytes);
    bytes_copy(key, w->key);
    bytes_copy(key + w->key.n, w->value);
    return true;
}

bool abd_copy_lazily(struct abd *a, const struct abd_op *op, const struct store_write *w,
                     uint8_t holders, struct abd_out *out)
{
    return copy_lazily(a, op, w, holders, out);
}

/* The common end of a put: a peer has taken its first attempt, and nobody has claimed it. Stores
 * `w` here and closes its note, so that it goes on without a name. False: that is not the case. */
static bool complete(struct abd *a, struct abd_op *op, struct store_write *w, struct abd_out *out)
{
    struct abd_note *n = notes_find(&a->once.notes, &op->name, w->key);

    if (n == NULL || n->name.claim != 0 || n->is_unconfirmed || op->vote.origin.use != NAME_TAKE ||
        abd_keep(a, w, out) != OK) {
        return false;
    }
    n->passed = op->vote.tag;
    n->plan.has_data = n->is_tended = false;
    notes_set_open(&a->once.notes, n, false);
    notes_set_data(&a->once.notes, n, NULL, 0, 0);
    op->vote.holders |= a->self_bit;
    op->name.lane = 0;
    op->has_plan = false;
    return true;
}

static void taken(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct store_write w = {.tag = op->vote.tag,
                            .key = abd_key(op),
                            .value = op->vote.tombstone ? (struct bytes){0} : abd_value(op),
                            .form = FORM_OF(&op->vote)};
    enum err err;

    if (abd_has_plant(a, ABD_PLANT_LAZY_COUNTS) && op->repeat == NULL &&
        copy_lazily(a, op, &w, op->vote.holders, out)) {
        abd_finish(a, op, OK, out);
        return;
    }
    if (is_named(&op->name) && op->vote.origin.use == NAME_PLAN) {
        op->vote.holders = 0;
    }
    err = is_named(&op->name) && complete(a, op, &w, out) ? OK : hold_here(a, op, out);
    if (err == ERR_REPLAY) {
        abd_finish(a, op, err, out);
        return;
    }
    if (abd_vote_is_held(&op->vote, a->quorum)) {
        op->vote.origin.lane = 0; /* ONCE-5: the others need no note. */
        if (op->repeat == NULL && copy_lazily(a, op, &w, op->vote.holders, out)) {
            a->counters.writes_one_round += !op->is_sure;
            REACHED_IF(!op->is_sure, "put in one round");
            abd_finish(a, op, OK, out);
            return;
        }
    }
    abd_op_enter(a, op, ABD_PHASE_APPLY, out); /* holders stay: they took it */
    abd_pursue(a, op, out);
    if (err != OK && abd_on_refused(a, op, a->self_bit, err, out)) {
        return;
    }
    a->counters.writes_one_round += !op->is_sure && abd_vote_is_held(&op->vote, a->quorum);
    REACHED_IF(!op->is_sure && abd_vote_is_held(&op->vote, a->quorum), "put in one round");
    abd_check_applied(a, op, out);
}

NOINLINE void abd_write_give_up(struct abd *a, struct abd_op *op, enum err why, struct abd_out *out)
{
    if (!nobody_may_hold_it(a, op)) {
        /* It must not be read here. Nobody but this replica has said that it held less after the
         * write had begun, so an acknowledged write may stand above it that was complete by then.
         */
        if (abd_has_plant(a, ABD_PLANT_DOUBT_STANDS)) {
            (void)hold_here(a, op, out);
        }
        why = ERR_INDETERMINATE;
    }
    abd_finish(a, op, why, out);
}

/* ONCE-19: the first plan has put nothing into a store, and the second one outranks it. Until that
 * stands at a majority a settlement may still finish the first, so the doubt remains. */
static bool may_take_second_tag(const struct abd *a, const struct abd_op *op)
{
    return nobody_may_hold_it(a, op) ||
           (is_named(&op->name) && op->vote.origin.use == NAME_PLAN && !op->is_sure);
}

/* Self votes for the offer if it holds nothing greater, as it did when the tag was given out. */
static void check_offered(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_is_quorum(a->quorum, op->vote.holders | (op->vote.voted & a->self_bit))) {
        taken(a, op, out);
    } else if (abd_is_quorum(a->quorum, op->vote.voted) && may_take_second_tag(a, op)) {
        op->doubt = !nobody_may_hold_it(a, op);
        op->vote.tag = op->vote.own;
        mint(a, op, out);
    } else if (op->round.outstanding == 0 &&
               (a->quorum.voters & ~(unsigned)(op->vote.voted | a->self_bit)) == 0) {
        abd_write_give_up(a, op, ERR_UNAVAILABLE, out); /* all have said what they have to say */
    }
}

static bool is_all_up(const struct abd *a)
{
    return a->quorum.voters == a->all && (a->up | a->self_bit) == a->all;
}

static bool is_long(const struct abd *a, const struct abd_op *op)
{
    return op->vote.value_len > a->limits.offer_bytes;
}

/* The time that a long value takes to send says nothing of the peer, and a hedge would send it a
 * second time over the same link. */
static void allow_for_transfer(struct abd *a, struct abd_op *op)
{
    struct abd_round *r = &op->round;

    r->first = 0;
    if (r->alarm == ABD_ALARM_HEDGE && r->due_at_ns != ABD_NEVER) {
        abd_round_set_alarm(a, r, ABD_ALARM_PAUSE,
                            r->due_at_ns - a->now_ns + op->vote.value_len * LONG_NS_PER_BYTE);
    }
}

/* `self`: this replica votes for it. */
static NOINLINE void offer(struct abd *a, struct abd_op *op, bool self, struct abd_out *out)
{
    if (is_named(&op->name)) {
        enum err err = abd_attempt_plan(a, op);

        if (err != OK) {
            abd_finish(a, op, op->doubt ? ERR_INDETERMINATE : err, out);
            return;
        }
        op->vote.origin.use = abd_needs_one_peer(a) ? NAME_TAKE : NAME_PLAN;
    }
    abd_op_enter(a, op, ABD_PHASE_OFFER, out);
    op->vote.own = (struct tag){0};
    op->vote.voted = self ? a->self_bit : 0;
    op->vote.holders = 0;
    abd_round_choose(a, &op->round, a->quorum);
    abd_pursue(a, op, out);
    if (is_long(a, op)) {
        allow_for_transfer(a, op);
    }
    check_offered(a, op, out);
}

void abd_write_propose(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    op->is_sure = true;
    op->doubt = false;
    offer(a, op, true, out);
}

static bool offers_plan(const struct abd *a, const struct abd_op *op)
{
    return a->quorum.need > 2 && is_named(&op->name);
}

/*
 * Where more than one peer has to take it, some may and others not, and then only a plan has a way
 * on. And not while somebody is down or learns: then the members are about to change, with which
 * all sessions end, and what is out is in doubt. A long value is out for longer, so it needs a
 * name, by which doubt is resolved.
 */
static bool may_offer(const struct abd *a, const struct abd_op *op)
{
    return (abd_needs_one_peer(a) || offers_plan(a, op)) && is_all_up(a) &&
           (!is_long(a, op) || is_named(&op->name)) && a->now_ns >= a->reg.tight_until_ns &&
           a->config.level >= a->limits.offer_level;
}

/* What `offer` comes to for the first attempt of a named write, which nearly every put is. */
static void offer_to_partner(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_attempt_plan_first(a, op);
    op->vote.origin.use = NAME_TAKE;
    op->phase = ABD_PHASE_OFFER;
    op->vote.own = (struct tag){0};
    op->vote.voted = a->self_bit;
    op->vote.holders = op->vote.refused = 0;
    abd_round_ask_partner(a, &op->round, out)->ask =
        (struct peer_ask){.kind = PEER_OFFER,
                          .gc = op->gc,
                          .tombstone = op->vote.tombstone,
                          .headed = op->vote.headed,
                          .tag = op->vote.tag,
                          .key = abd_key(op),
                          .value = abd_value(op),
                          .name = op->vote.origin};
}

void abd_write_start(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err;

    op->kind = ABD_OP_WRITE;
    op->doubt = op->is_sure = false;
    if (!may_offer(a, op)) {
        query(a, op, out);
        return;
    }
    err = admit(a, op);
    err = err == OK ? abd_next_tag(a, abd_key(op), &op->vote.tag) : err;
    if (err != OK) {
        abd_finish(a, op, err, out);
    } else if (a->once.blank_note != NULL && abd_needs_one_peer(a) && a->config.has_partner &&
               a->config.hedge_ns != 0 && !is_long(a, op)) {
        offer_to_partner(a, op, out);
    } else {
        offer(a, op, true, out);
    }
}

/* MEM-8. What may stand somewhere goes on with its tag, among the members that there are now; it
 * must be above what stands here now, for that is what this majority knows. */
void abd_write_restart(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct store_entry e;

    if (op->phase == ABD_PHASE_OFFER && !nobody_may_hold_it(a, op)) {
        const enum err err = abd_find(a, abd_key(op), &e);

        op->doubt = true;
        if (err != OK) {
            abd_write_give_up(a, op, err, out);
            return;
        }
        offer(a, op, tag_compare(e.tag, op->vote.tag) <= 0, out);
        return;
    }
    op->vote.tag = (struct tag){0};
    abd_write_start(a, op, out);
}

void abd_write_retry(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (op->phase == ABD_PHASE_OFFER && !op->is_sure && nobody_may_hold_it(a, op)) {
        abd_write_restart(a, op, out);
    } else {
        abd_pursue(a, op, out);
    }
}

/* ---- answers ---- */

/* Who was asked twice may have taken it the second time, and this be the answer to the first. */
static void note_no(struct abd_op *op, uint8_t bit)
{
    op->doubt = op->doubt || (op->round.repeated & bit) != 0;
}

void abd_write_on_tag(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                      struct abd_out *out)
{
    const struct tag tag = m->tag;
    bool offered = op->phase == ABD_PHASE_OFFER;
    struct tag *seen = offered ? &op->vote.own : &op->vote.tag;

    note_no(op, bit);
    if ((offered && (op->is_sure || tag.ts < op->vote.tag.ts)) ||
        !abd_seen_plausible(a, abd_key(op), tag)) {
        op->doubt = true;
        abd_no_vote(a, op, bit, out);
        return;
    }
    if (tag_compare(tag, *seen) > 0) {
        *seen = tag;
    }
    op->vote.voted |= bit;
    if (!offered) {
        check_queried(a, op, out);
        return;
    }
    a->counters.offers_denied++;
    check_offered(a, op, out);
}

void abd_write_on_taken(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out)
{
    op->vote.voted |= bit;
    op->vote.holders |= bit;
    check_offered(a, op, out);
}

void abd_write_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                          struct abd_out *out)
{
    note_no(op, bit);
    if (why == ERR_ENCLAVE_MEMORY || why == ERR_HOST_MEMORY) {
        op->vote.refused |= bit;
        if (abd_vote_is_hopeless(&op->vote, a->quorum)) {
            abd_write_give_up(a, op, why, out);
            return;
        }
    }
    abd_no_vote(a, op, bit, out);
}
