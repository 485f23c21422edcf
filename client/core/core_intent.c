// SPDX-License-Identifier: Apache-2.0
/*
 * An operation that is answered INTENT asks again for a while (TXN-13). Then it pauses, and a help
 * sends ABORT to the record and SETTLE to the key (TXN-5, TXN-6).
 */
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "client/watch/watch.h"
#include "common/arithmetic.h"
#include "trusted/wire/batch_wire.h"

static const uint64_t MS = UINT64_C(1000000);
static const uint64_t POLL_NS_MIN = 100000, POLL_NS_MAX = 16000000;
static const uint64_t HEARTBEATS_NS_MAX = UINT64_C(50000000000);
static const uint64_t BIRTH_MAX = UINT64_C(1) << 62; /* the year 2116 */

struct help {
    struct core_inner inner; /* first, for the operation points to it */
    struct op *waiter;       /* NULL: it has gone on */
    uint32_t generation;     /* of the waiter */
    uint64_t deadline_at_ns;
    struct txn_step step;
    bool leads; /* The waiter follows SETTLE at once, before a rival can. */
    size_t key_len;
    uint8_t key[] __attribute__((counted_by(key_len)));
};

uint64_t core_birth(struct core *c, uint64_t now_ns)
{
    uint64_t birth = now_ns + c->config.day_offset_ns;

    c->last_birth = birth > c->last_birth ? birth : c->last_birth + 1;
    return c->last_birth;
}

static void hear_birth(struct core *c, uint64_t birth)
{
    if (birth < BIRTH_MAX && birth > c->last_birth &&
        birth >= c->now_ns + c->config.day_offset_ns) {
        c->config.day_offset_ns = birth + 1 - c->now_ns;
    }
}

/* Outcomes are kept, so that only the first of a dead client's intents is waited for. */
static struct outcome *outcome_of(struct core *c, const struct txn_notice *n)
{
    return &c->outcomes[n->ticket / 2 % CORE_OUTCOMES];
}

static bool is_known(struct core *c, const struct txn_notice *n)
{
    const struct outcome *k = outcome_of(c, n);

    return k->ticket == n->ticket && k->record == n->record && k->number == n->number;
}

/* ---- helps ---- */

static void free_help(struct core *c, struct help *h)
{
    c->helps_n--;
    heap_free(c->config.heap, h, sizeof(*h) + h->key_len);
}

static struct op *take_waiter(struct help *h)
{
    struct op *o = h->waiter;

    h->waiter = NULL;
    return o != NULL && o->generation == h->generation && o->state == OP_PAUSED ? o : NULL;
}

static void end_help(struct core *c, struct help *h, enum err status)
{
    struct op *o = take_waiter(h);

    free_help(c, h);
    if (o != NULL && status == OK) {
        core_dispatch(c, o);
    } else if (o != NULL) {
        core_try_again(c, o, ERR_INTENT, false);
    }
}

static void send_step(struct core *c, struct help *h)
{
    uint8_t key[TXN_RECORD_KEY_LEN], step[TXN_PLACE_LEN];
    const struct core_request q = {
        .op = CLIENT_RMW,
        .rmw = CLIENT_RMW_TXN,
        .timeout_ms = core_ms_until(h->deadline_at_ns, c->now_ns),
        .key = h->step.kind == TXN_ABORT ? txn_record_key(h->step.notice.record, key)
                                         : (struct bytes){h->key, h->key_len},
        .value = txn_step_encode(&h->step, step),
        .inner = &h->inner,
    };
    enum err err = core_submit(c, c->now_ns, &q);
    struct op *o = err == OK && h->leads && h->step.kind == TXN_SETTLE ? take_waiter(h) : NULL;

    if (err != OK) {
        end_help(c, h, err);
    } else if (o != NULL) {
        o->tried = 0;
        core_dispatch(c, o);
    }
}

static void settle(struct core *c, struct help *h, uint64_t proof)
{
    h->step.kind = TXN_SETTLE;
    h->step.proof = proof;
    h->step.flags = proof == 0 ? TXN_FORCED : 0;
    send_step(c, h);
}

/* TXN-22: the owner may be alive, so the patience begins anew. */
static void wait_on(struct core *c, struct help *h, uint64_t stamp)
{
    struct op *o = take_waiter(h);

    free_help(c, h);
    if (o != NULL) {
        if (o->met_stamp != 0) {
            c->counters.heartbeats_heard++;
            core_progress_heartbeat(c, o);
        }
        o->met_stamp = stamp;
        o->met_at_ns = c->now_ns;
        o->was_helped = false;
        o->tried = 0;
        core_dispatch(c, o);
    }
}

void core_help_ended(struct core *c, struct core_inner *inner, const struct core_completion *done)
{
    struct help *h = (struct help *)inner;
    const struct txn_notice *n = &h->step.notice;
    uint64_t proof = get_u64(&(struct reader){.rest = done->value});

    if (txn_is_stamp(proof) && !planted(c->plants, CORE_PLANT_TXN_STAMP_ABORTS)) {
        wait_on(c, h, proof);
    } else if (h->step.kind == TXN_ABORT && (proof != 0 || done->status == ERR_NOT_FOUND)) {
        *outcome_of(c, n) = (struct outcome){n->record, n->ticket, proof, n->number};
        settle(c, h, proof);
    } else if (done->status == ERR_NOT_FOUND && h->step.flags == 0) {
        settle(c, h, 0); /* The coordinator does not know the proof (TXN-19), or none fits. */
    } else {
        if (done->status == ERR_POLICY && is_known(c, n)) {
            outcome_of(c, n)->ticket = 0; /* Next time the record may give a proof that does. */
        }
        end_help(c, h, done->status);
    }
}

/* NULL: there is no room for one. */
static struct help *new_help(struct core *c, const struct op *o, const struct txn_notice *n,
                             struct bytes key)
{
    struct help *h =
        c->helps_n < core_helps_max(c) ? heap_alloc(c->config.heap, sizeof(*h) + key.n) : NULL;

    if (h != NULL) {
        *h = (struct help){.inner = {.is_help = true, .is_repeatable = true},
                           .deadline_at_ns = o->deadline_at_ns,
                           .step = {.kind = TXN_ABORT, .notice = *n},
                           .key_len = key.n};
        memcpy(h->key, key.p, key.n);
        c->helps_n++;
        c->counters.intents_helped++;
    }
    return h;
}

/* Returns false if there is no room for one. */
static bool begin_help(struct core *c, struct op *o, const struct txn_notice *n, struct bytes key,
                       bool if_idle)
{
    struct help *h = new_help(c, o, n, key);

    if (h == NULL) {
        return false;
    }
    h->waiter = o;
    h->generation = o->generation;
    h->leads = !o->was_helped && !client_op_is_batch(o->op);
    if (if_idle) {
        h->step.flags = TXN_IF_IDLE;
        h->step.proof = o->met_stamp;
    }
    o->was_helped = true;
    alarms_set(&c->alarms, o, o->deadline_at_ns);
    if (is_known(c, n)) {
        settle(c, h, outcome_of(c, n)->proof);
    } else if (planted(c->plants, CORE_PLANT_TXN_RECORD_UNASKED)) {
        settle(c, h, 0);
    } else {
        send_step(c, h);
    }
    return true;
}

/* TXN-22: settles further keys of a page beside the waiter's, which keeps room for its own help. */
static void settle_others(struct core *c, const struct op *o, const struct txn_notice *n,
                          struct batch_list *keys)
{
    struct batch_item item;
    struct help *h;

    while (c->helps_n + 1 < core_helps_max(c) && batch_list_next(keys, &item) &&
           (h = new_help(c, o, n, item.key)) != NULL) {
        settle(c, h, outcome_of(c, n)->proof);
    }
}

void core_helps_fini(struct core *c)
{
    for (uint32_t i = 0; i < c->ops_n; i++) {
        if (core_op_at(c, i)->state != OP_FREE && core_op_at(c, i)->is_help) {
            free_help(c, (struct help *)core_op_at(c, i)->inner);
        }
    }
}

/* ---- waiting ---- */

/* TXN-13: whether the waiter began before the intent's transaction, judged by durations alone.
 * Otherwise a client whose births are ahead would stay the youngest until others meet an intent of
 * its own, and it might never get to place one.
 *
 * The patience tells the transaction's greatest age when it placed the intent. That was after the
 * waiter last met another intent there, and within the patience unless the owner has stalled. */
static bool has_outlived(const struct core *c, const struct op *o, const struct txn_notice *n)
{
    const struct core_rank *rank = o->inner == NULL ? NULL : o->inner->rank;
    const uint64_t began_ns = rank != NULL ? rank->began_ns : o->blocked_at_ns;
    uint64_t older_from_ns;

    if (n->patience_ms < TXN_PATIENCE_MS_MIN || n->patience_ms >= TXN_PATIENCE_MS_LARGE ||
        planted(c->plants, CORE_PLANT_TXN_BIRTHS_ONLY)) {
        return false;
    }
    older_from_ns = began_ns + (n->patience_ms - TXN_PATIENCE_MS_MIN) * MS / 2;
    return o->met_other_ns > older_from_ns || c->now_ns > older_from_ns + n->patience_ms * MS;
}

/* TXN-13 */
static bool goes_first(const struct core *c, const struct op *o, const struct txn_notice *n)
{
    const struct core_rank *rank = o->inner == NULL ? NULL : o->inner->rank;
    uint64_t birth = rank != NULL ? rank->birth : o->blocked_at_ns + c->config.day_offset_ns;
    bool is_pressing = (rank != NULL && (rank->ticket != 0 || rank->is_fenced)) ||
                       c->now_ns - o->blocked_at_ns >= TXN_PATIENCE_MS_MIN * MS;
    bool wins_tie = birth == n->birth && rank != NULL && rank->ticket < n->ticket;

    return is_pressing && (birth < n->birth || wins_tie || has_outlived(c, o, n));
}

/* How long this client has waited for an attempt. An operation with a short timeout goes on where
 * the one before it has given up. */
static uint64_t waited_in_all_ns(struct core *c, const struct op *o, const struct txn_notice *n)
{
    struct first_wait *first = &c->first_waits[n->ticket / 2 % CORE_OUTCOMES];

    if (first->ticket != n->ticket) {
        *first = (struct first_wait){n->ticket, o->blocked_at_ns};
    }
    return c->now_ns - first->at_ns;
}

/* TXN-33: watchers and sweeps come upon every intent, and would abort every slow transaction. */
static bool defers(struct core *c, const struct op *o, const struct txn_notice *n)
{
    if (o->inner != NULL && o->inner->is_of_watch) {
        return c->now_ns - o->blocked_at_ns < WATCH_PATIENCE_MS * MS;
    }
    return o->yields && !planted(c->plants, CORE_PLANT_SWEEP_ABORTS) &&
           waited_in_all_ns(c, o, n) < WATCH_PATIENCE_MS * MS;
}

/* TXN-22 */
static bool has_heartbeats(const struct txn_notice *n)
{
    return n->patience_ms == TXN_PATIENCE_MS_LARGE;
}

/* Heartbeats count only for so long, or their sender could block a key for good. */
static bool heeds_heartbeats(struct core *c, const struct op *o, const struct txn_notice *n)
{
    return has_heartbeats(n) && waited_in_all_ns(c, o, n) < HEARTBEATS_NS_MAX;
}

/* No operation spends more than a third of its time on an intent whose owner shows no progress. */
static bool has_waited(const struct core *c, const struct op *o, const struct txn_notice *n)
{
    uint64_t waited_ns = planted(c->plants, CORE_PLANT_TXN_WAITS) ? 0 : c->now_ns - o->met_at_ns;
    uint64_t ms = has_heartbeats(n) && o->met_stamp == 0 ? TXN_PATIENCE_MS_MIN : n->patience_ms;

    return waited_ns >= ms * MS || waited_ns >= o->share_ns;
}

/* Transactions go by age, so the distance between two births tells how long the queue is. One that
 * asks too early only takes a key from an older one, which then has to abort it. There is no
 * queue behind an intent that this client is settling, and a distance beyond the patience only
 * shows that clocks differ. */
static void poll_later(struct core *c, struct op *o, const struct txn_notice *n, bool is_own)
{
    uint64_t birth = o->inner != NULL && o->inner->rank != NULL ? o->inner->rank->birth : 0;
    bool is_queued = birth > n->birth && birth - n->birth <= MS * n->patience_ms && !is_own;
    uint64_t behind_ns = is_queued ? birth - n->birth : 0;
    uint64_t pause_ns = POLL_NS_MIN + (c->now_ns - o->met_at_ns) / 2 + behind_ns / 2;
    uint64_t at_ns =
        c->now_ns + (pause_ns < POLL_NS_MAX && o->met_stamp == 0 ? pause_ns : POLL_NS_MAX);

    o->tried = 0;
    alarms_set(&c->alarms, o, at_ns < o->deadline_at_ns ? at_ns : o->deadline_at_ns);
}

/* The key that holds the intent. `rest` follows the notice, and may list others. */
static struct bytes key_met(const struct op *o, struct bytes rest, struct batch_list *ret_others)
{
    struct batch_item first = {0};

    if (o->op != CLIENT_SCAN || (o->block[0] & SCAN_INTENTS) == 0) {
        return o->key_len == 0 ? rest : (struct bytes){o->block, o->key_len};
    }
    if (batch_list_decode(rest, BATCH_MGET, 1, ret_others) == OK) {
        (void)batch_list_next(ret_others, &first);
    }
    return first.key.n == 0 ? (struct bytes){rest.p, 0} : first.key;
}

static void note_rival(struct core *c, const struct txn_notice *n, struct bytes key)
{
    c->rival.record = n->record;
    c->rival.key_len = key.n <= KEY_MAX ? key.n : 0;
    bytes_copy(c->rival.key, (struct bytes){key.p, c->rival.key_len});
}

const struct core_rival *core_take_rival(struct core *c, struct bytes *ret_key)
{
    *ret_key = (struct bytes){c->rival.key, c->rival.key_len};
    c->rival.key_len = 0;
    return ret_key->n == 0 ? NULL : &c->rival;
}

/* TXN-29: from now on the read passes any later intent at this key. A get needs a look for that,
 * which pays once it has met two. Returns true if it has gone to one. After a third of its time it
 * relies on TXN-13 alone. */
static bool pass_later_intents(struct core *c, struct op *o, struct bytes key, uint64_t met_before)
{
    const bool passes_all = planted(c->plants, CORE_PLANT_TXN_PASSES_FIRST);

    if (o->inner != NULL) {
        return false;
    }
    if (o->op == CLIENT_SCAN && (o->block[0] & SCAN_PASSES) != 0) {
        struct writer w = {
            .to = {o->block + o->value_len - 2 * sizeof(uint64_t), 2 * sizeof(uint64_t)}};

        put_u64(&w, txn_pass_word(passes_all ? 0 : o->met_ticket));
        put_u64(&w, txn_key_digest(key));
    }
    if (o->op != CLIENT_GET || met_before == o->met_ticket || (met_before == 0 && !passes_all) ||
        c->now_ns - o->blocked_at_ns >= core_share_ns(c, o)) {
        return false;
    }
    o->tried = 0;
    o->has_proof = true;
    o->delta = (int64_t)txn_pass_word(met_before);
    alarms_clear(&c->alarms, o);
    return core_look_gather(c, o, false);
}

/* TXN-13: a write that has lost to one transaction after another may be in step with their owner,
 * and then comes just too late each time. Returns true if it asks again after a random pause,
 * which grows until it spans a whole commit of that owner. After such a pause it nearly always
 * meets yet another intent. If it goes before that one, it aborts it and does not pause again. */
static bool shift_phase(struct core *c, struct op *o, const struct txn_notice *n,
                        uint64_t met_before)
{
    enum { COMMIT_TRIPS = 3 };

    o->has_shifted = o->op == CLIENT_RMW && met_before != 0 && met_before != n->ticket &&
                     !(o->has_shifted && goes_first(c, o, n));
    if (!o->has_shifted) {
        return false;
    }
    const uint64_t trip_ns = core_round_trip_ns(c);
    const uint64_t growth_ns = lesser((c->now_ns - o->blocked_at_ns) / 8, COMMIT_TRIPS * trip_ns);
    const uint64_t at_ns = c->now_ns + prng_below(&c->prng, trip_ns + growth_ns + 1);

    o->tried = 0;
    alarms_set(&c->alarms, o, at_ns < o->deadline_at_ns ? at_ns : o->deadline_at_ns);
    return true;
}

static void note_meeting(struct core *c, struct op *o, const struct txn_notice *n, struct bytes key)
{
    if (o->met_ticket != n->ticket) {
        o->blocked_at_ns = o->met_ticket == 0 ? c->now_ns : o->blocked_at_ns;
        o->met_other_ns = o->met_ticket == 0 ? 0 : o->met_last_ns;
        o->met_ticket = n->ticket;
        o->met_stamp = 0;
        o->met_at_ns = c->now_ns;
        o->was_helped = false;
    }
    core_cancel_calls(c, o);
    o->state = OP_PAUSED;
    o->cause = ERR_INTENT;
    o->met_last_ns = c->now_ns;
    o->wait = (struct core_wait){.cause = ERR_INTENT, .key_len = (uint16_t)key.n};
    bytes_copy(o->wait.key, (struct bytes){key.p, key.n < CORE_KEY_SHOWN ? key.n : CORE_KEY_SHOWN});
}

/* CLI-46: a gateway's next attempt goes to the executor or holds the key, and so gets its turn. */
static bool is_starving(const struct core *c, const struct op *o)
{
    return core_is_paced(c, o) && o->met_ticket != 0 && o->met_other_ns != 0 &&
           c->now_ns - o->blocked_at_ns >= CORE_PACE_NS / 3;
}

static bool is_starving_read(const struct core *c, const struct op *o)
{
    return o->op == CLIENT_GET && is_starving(c, o);
}

/* A repetition takes several round trips, and may never fit between the intents of a busy key. The
 * version that it expects is gone by now, so it is withdrawn, and ends as a conflict. */
static void give_up_if_starving(const struct core *c, struct op *o)
{
    if (o->naming == OP_REPEATS && o->terms.when == CLIENT_IF_VERSION && !o->is_withdrawn &&
        is_starving(c, o) && core_can_inquire(c, o)) {
        o->is_withdrawn = o->has_starved = true;
    }
}

void core_meet_intent(struct core *c, struct op *o, struct bytes answer)
{
    const struct core_rank *rank = o->inner == NULL ? NULL : o->inner->rank;
    const uint64_t met_before = o->met_ticket;
    struct reader r = {.rest = answer};
    struct txn_notice n;
    struct bytes key;
    struct batch_list others = {0};
    bool is_own, is_first;

    txn_notice_get(&r, &n);
    key = key_met(o, r.rest, &others);
    if (rank != NULL && rank->is_given_up) {
        core_finish(c, o, ERR_CONFLICT, OK);
        return;
    }
    if (rank != NULL && rank->ticket == n.ticket) {
        core_finish(c, o, ERR_INTENT, OK);
        return;
    }
    is_own = core_settle_release(c, key, n.ticket);
    hear_birth(c, n.birth);
    if (rank != NULL && (rank->gives_way || is_starving_read(c, o)) && !is_own &&
        !is_known(c, &n) &&
        (o->op == CLIENT_RMW || (o->met_ticket != 0 && o->met_ticket != n.ticket))) {
        core_finish(c, o, ERR_CONFLICT, OK);
        return;
    }
    if (o->key_len != 0 && o->met_ticket != 0 && !is_own &&
        (o->met_ticket != n.ticket || has_waited(c, o, &n)) &&
        (o->inner == NULL || !o->inner->is_of_watch)) {
        note_rival(c, &n, key);
    }
    note_meeting(c, o, &n, key);
    give_up_if_starving(c, o);
    if (pass_later_intents(c, o, key, met_before) || shift_phase(c, o, &n, met_before)) {
        return;
    }
    if (o->op == CLIENT_SCAN && has_heartbeats(&n) && (o->block[0] & SCAN_INTENTS) == 0) {
        o->block[0] |= SCAN_INTENTS; /* The flags are the first byte of its body. */
        poll_later(c, o, &n, is_own);
        return;
    }
    if (others.n > 1 && is_known(c, &n)) {
        settle_others(c, o, &n, &others);
    }
    is_first = is_known(c, &n) || o->aborts_writer || goes_first(c, o, &n);
    if (!(is_first || has_waited(c, o, &n)) || (defers(c, o, &n) && !is_known(c, &n)) ||
        !begin_help(c, o, &n, key, !is_first && heeds_heartbeats(c, o, &n))) {
        poll_later(c, o, &n, is_own);
    }
}

/* ---- looks ---- */

/* TXN-3: a replica that an intent has not reached yet shows the version under it, which is as good.
 * Only a coordinator tells enough about the intents of others. */
void core_look_at_intent(const struct op *o, struct look_item *m)
{
    if (o->inner == NULL || o->inner->rank == NULL || o->inner->rank->ticket != m->tag.ts) {
        m->state = LOOK_ASK;
    } else if (!tag_is_zero(o->inner->version)) {
        *m = (struct look_item){.state = LOOK_LIVE, .tag = o->inner->version};
    }
}

enum err core_look_status(const struct look *l, struct op *o)
{
    if (o->needs_flush && o->look_state == LOOK_ABSENT) {
        o->tag.ts = l->spans_groups ? l->gc_epochs[o->look_at] : l->witnesses[0].gc; /* TXN-8 */
    }
    return o->look_state == LOOK_INTENT ? ERR_INTENT : ERR_NOT_FOUND;
}
