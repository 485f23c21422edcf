// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-8: before a batch commits steps of other gateways, it sends them their replies and its
 * receipt, and waits until they have acknowledged that. A sender that loses the executor can then
 * learn what has happened by itself. A transaction places and validates meanwhile, and only its
 * decision waits.
 */
#include "gateway/engine/abandon.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/forward/internal.h"

/* A longer reply would hold up every commit that has a step of the same tunnel. */
enum { READ_REPLY_MAX = 256 << 10 };

enum claim_state {
    CLAIM_SENT,     /* Its batch waits until the senders have acknowledged it. */
    CLAIM_ACCEPTED, /* Its batch commits. */
    CLAIM_REFUSED,  /* Its batch is about to begin again. */
    CLAIM_REPORTED, /* Its receipt is kept until the senders have the outcome (FWD-7). */
};

struct claim {
    TAILQ_ENTRY(claim) link;
    struct batch *batch;
    struct receipt *receipt;
    uint64_t number;
    enum claim_state state;
    bool is_of_transaction;
    size_t parts_n;
    struct claim_part {
        struct incoming *tunnel;
        uint64_t end; /* of its last record */
    } parts[];
};

/* ---- writing the records ---- */

/* Whether this evaluation has run the step. */
static bool has_run(const struct call *c)
{
    return c->session->is_remote && !c->is_skipped;
}

/* Lists the tunnels of the batch's remote sessions, and returns how many there are. */
static size_t list_tunnels(const struct batch *b, struct incoming **ret_first)
{
    size_t n = 0;

    *ret_first = NULL;
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        struct incoming *in = has_run(c) ? remote_of(c)->tunnel : NULL;

        if (in != NULL && !in->is_listed) {
            in->is_listed = true;
            in->next_listed = *ret_first;
            *ret_first = in;
            n++;
        }
    }
    for (struct incoming *in = *ret_first; in != NULL; in = in->next_listed) {
        in->is_listed = false;
    }
    return n;
}

static struct buffer *log_of(const struct call *c)
{
    return &remote_of(c)->tunnel->tunnel.log;
}

/* Writes a CLAIM to each of the listed tunnels. Effects go first, while their steps still wait. */
static void write_claims(const struct batch *b, struct incoming *first, uint64_t number,
                         struct bytes receipt)
{
    struct bytes effects = batch_effects(b), data;
    struct effect effect;

    for (struct incoming *in = first; in != NULL; in = in->next_listed) {
        in->record_at = tunnel_begin_record(&in->tunnel, RECORD_CLAIM);
        append_u64(&in->tunnel.log, number);
        append_field(&in->tunnel.log, receipt);
    }
    while (effects_next(&effects, &effect, &data)) {
        if (has_run(effect.owner)) {
            results_encode_effect(log_of(effect.owner), &effect, data);
        }
    }
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        c->is_reported = has_run(c) && !call_is_blocked(c);
        if (c->is_reported) {
            results_encode_reply(log_of(c), c);
        }
    }
    for (struct incoming *in = first; in != NULL; in = in->next_listed) {
        tunnel_end_record(&in->tunnel, in->record_at);
    }
}

static void write_outcome(struct tunnel *t, uint64_t number, enum outcome outcome)
{
    const size_t at = tunnel_begin_record(t, RECORD_OUTCOME);

    append_u64(&t->log, number);
    append_u8(&t->log, (uint8_t)outcome);
    tunnel_end_record(t, at);
}

/* ---- claims ---- */

static size_t size_of_claim(size_t parts_n)
{
    return sizeof(struct claim) + parts_n * sizeof(struct claim_part);
}

/* FWD-13: only the executor sees the keys that a script has not declared. */
static void note_written_tags(struct forwarding *f, const struct batch *b)
{
    struct tag_set tags = {0};

    for (struct batch_write w = {0}; batch_next_write(b, &w);) {
        tags_add_key(f, &tags, w.key);
    }
    tags_note_use(f, &tags);
}

struct claim *claims_make(struct forwarding *f, struct batch *b, struct receipt *receipt,
                          struct bytes bytes, bool is_transaction)
{
    struct incoming *in;
    const size_t n = list_tunnels(b, &in);
    struct claim *claim = memory_take(&f->engine->memory, size_of_claim(n));

    if (claim == NULL) {
        f->engine->relay_driver->close_receipt(receipt, true);
        return NULL;
    }
    *claim = (struct claim){.batch = b,
                            .receipt = receipt,
                            .number = ++f->claims_made,
                            .is_of_transaction = is_transaction};
    note_written_tags(f, b);
    write_claims(b, in, claim->number, bytes);
    for (; in != NULL; in = in->next_listed) {
        claim->parts[claim->parts_n++] = (struct claim_part){in, tunnel_written(&in->tunnel)};
        in->claims_n++;
    }
    TAILQ_INSERT_TAIL(&f->claims, claim, link);
    f->engine->are_batches_due = true;
    return claim;
}

/* The batch has written nothing, so its steps can still be returned. */
static void return_long_replies(const struct batch *b)
{
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        if (c->session->is_remote &&
            (remote_of(c)->has_long_reply || buffer_length(&c->reply.buffer) > READ_REPLY_MAX)) {
            c->is_skipped = c->session->is_leaving = remote_of(c)->has_long_reply = true;
        }
    }
}

/* A batch that has changed nothing needs no receipt. */
static void report_unclaimed(struct forwarding *f, const struct batch *b)
{
    const uint64_t number = ++f->claims_made;
    struct incoming *in;

    return_long_replies(b);
    (void)list_tunnels(b, &in);
    write_claims(b, in, number, (struct bytes){0});
    for (; in != NULL; in = in->next_listed) {
        write_outcome(&in->tunnel, number, OUTCOME_COMMITTED);
    }
}

static enum outcome outcome_of(const struct failure *failure)
{
    if (failure->kind == FAILURE_NONE) {
        return OUTCOME_COMMITTED;
    }
    return failure->status == AVO_INDETERMINATE ? OUTCOME_UNKNOWN : OUTCOME_ABORTED;
}

void claims_conclude(struct forwarding *f, const struct batch *b, struct claim *claim,
                     const struct failure *failure)
{
    const enum outcome outcome = outcome_of(failure);

    if (claim == NULL) {
        if (outcome == OUTCOME_COMMITTED) {
            report_unclaimed(f, b);
        }
        return;
    }
    for (struct claim_part *p = claim->parts; p < claim->parts + claim->parts_n; p++) {
        write_outcome(&p->tunnel->tunnel, claim->number, outcome);
        p->end = tunnel_written(&p->tunnel->tunnel);
    }
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        c->is_reported = c->is_reported && outcome != OUTCOME_ABORTED;
    }
    claim->state = CLAIM_REPORTED;
    claim->batch = NULL;
    f->engine->are_batches_due = true;
    if (planted(f->engine->plants, GATEWAY_PLANT_RECEIPT_REUSED)) {
        f->engine->relay_driver->close_receipt(claim->receipt, true);
        claim->receipt = NULL;
    }
}

/* OK: the senders have acknowledged all its records. BUSY: not yet. CLOSED: one is given up. */
static enum err judge(const struct forwarding *f, const struct claim *claim)
{
    const bool trusts_relay = planted(f->engine->plants, GATEWAY_PLANT_TRUSTS_RELAY);
    enum err verdict = OK;

    for (const struct claim_part *p = claim->parts; p < claim->parts + claim->parts_n; p++) {
        const struct tunnel *t = &p->tunnel->tunnel;

        if (t->memory.failed) {
            return ERR_CLOSED;
        }
        if ((trusts_relay ? tunnel_accepted(t) : t->acknowledged) < p->end) {
            if (t->is_stopped || p->tunnel->is_silent) {
                return ERR_CLOSED;
            }
            verdict = ERR_BUSY;
        }
    }
    return verdict;
}

/* Lets the batch commit, or makes it begin again. */
static void decide(struct forwarding *f, struct claim *claim, bool may_commit)
{
    claim->state = may_commit ? CLAIM_ACCEPTED : CLAIM_REFUSED;
    if (!may_commit) {
        batch_interrupt(claim->batch);
    }
    if (claim->is_of_transaction) {
        f->engine->relay_driver->release_commit(f->user, claim->receipt, may_commit);
    } else {
        batch_note_answer(claim->batch, AVO_OK);
    }
}

/* FWD-14: such a sender has closed its tunnel, and makes an inquiry as soon as it can. Its client
 * may have gone, and it cannot tell the executor. */
static bool has_lost_sender(const struct forwarding *f, const struct claim *claim)
{
    /* Beyond the patience, because a withdrawal delays the whole batch. If the sender was lost with
     * a replica, the commit ends sooner by itself (RMW-27). */
    enum { SILENT_MS = 100, DROPPED_MS = 20 };

    for (const struct claim_part *p = claim->parts; p < claim->parts + claim->parts_n; p++) {
        const struct tunnel *t = &p->tunnel->tunnel;
        const uint64_t grace_ms = t->is_stopped ? DROPPED_MS : SILENT_MS;

        if (f->clock_ms - t->heard_ms > forwarding_patience_ms(f) + grace_ms) {
            return !planted(f->engine->plants, GATEWAY_PLANT_EXECUTOR_PURSUES);
        }
    }
    return false;
}

static void free_claim(struct forwarding *f, struct claim *claim, bool is_settled)
{
    if (claim->receipt != NULL) {
        f->engine->relay_driver->close_receipt(claim->receipt, is_settled);
    }
    for (size_t i = 0; i < claim->parts_n; i++) {
        claim->parts[i].tunnel->claims_n--;
    }
    TAILQ_REMOVE(&f->claims, claim, link);
    memory_give(&f->engine->memory, claim, size_of_claim(claim->parts_n));
}

void claims_advance(struct forwarding *f)
{
    for (struct claim *claim = TAILQ_FIRST(&f->claims), *next; claim != NULL; claim = next) {
        const enum err verdict = claim->state == CLAIM_SENT || claim->state == CLAIM_REPORTED
                                     ? judge(f, claim)
                                     : ERR_BUSY;

        next = TAILQ_NEXT(claim, link);
        if (claim->state == CLAIM_REPORTED && verdict != ERR_BUSY) {
            free_claim(f, claim, verdict == OK);
        } else if (claim->state == CLAIM_SENT &&
                   (verdict == OK || planted(f->engine->plants, GATEWAY_PLANT_COMMITS_UNCLAIMED))) {
            decide(f, claim, true);
        } else if (verdict == ERR_CLOSED) {
            decide(f, claim, false);
        } else if (claim->state == CLAIM_ACCEPTED && has_lost_sender(f, claim)) {
            attempt_withdraw(claim->batch);
        }
    }
}
