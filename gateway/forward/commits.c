// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-16: a commit with writes of other gateways also stores their replies, and has the leases of
 * their ledgers as conditions. So the executor waits for nobody before it commits, and a sender
 * that loses it finds the outcome in the store. Each commit has slots of its own and reads nothing
 * that another one writes, so any number of them can be under way.
 */
#include "common/arithmetic.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/leftovers.h"
#include "gateway/forward/internal.h"

/* Longer replies would hold up all other steps of their tunnel or their commit. */
enum { READ_REPLY_MAX = 256 << 10, SLOT_BYTES_MAX = 256 << 10 };

static const uint64_t SLOT_IN_USE = UINT64_MAX;

/* The part of a commit that concerns one ledger. */
struct ledger_write {
    struct side_ask lease; /* first, so that the ask leads back here */
    struct side_ask put;
    struct ledger_write *next;
    struct sender_ledger *ledger;
    struct slot_use slot; /* Its number is 0 until it has one. */
    struct buffer entries, value;
    uint8_t key[LEDGER_KEY_MAX];
};

struct ledger_commit {
    TAILQ_ENTRY(ledger_commit) link;
    struct batch *batch;
    struct store_txn *txn;
    struct ledger_write *writes;
};

static bool has_plant(const struct forwarding *f, enum gateway_plant plant)
{
    return plant_is(f->engine->plants, plant);
}

/* Whether this evaluation has run the step. */
static bool has_run(const struct call *c)
{
    return c->session->is_remote && !c->is_skipped;
}

/* NULL: the commit does not use the ledger of this step. */
static struct ledger_write *write_of(const struct ledger_commit *commit, const struct call *c)
{
    struct ledger_write *w = commit == NULL ? NULL : commit->writes;

    while (w != NULL && w->ledger != remote_of(c)->ledger) {
        w = w->next;
    }
    return w;
}

/* ---- before the commit ---- */

/* Adds the ledger of the step, and makes the commit if this is its first. Returns false if there is
 * no memory. */
static bool add_write(struct forwarding *f, struct batch *b, struct ledger_commit **commit,
                      const struct call *c)
{
    struct memory *m = batch_memory(b);
    struct ledger_write *w;

    if (*commit == NULL) {
        if ((*commit = memory_take(m, sizeof(**commit))) == NULL) {
            return false;
        }
        **commit = (struct ledger_commit){.batch = b};
        TAILQ_INSERT_TAIL(&f->commits, *commit, link);
    }
    if ((w = memory_take(m, sizeof(*w))) == NULL) {
        return false;
    }
    *w = (struct ledger_write){.next = (*commit)->writes,
                               .ledger = remote_of(c)->ledger,
                               .entries.memory = m,
                               .value.memory = m};
    (*commit)->writes = w;
    return true;
}

static enum avo_status on_lease_read(struct side_ask *a, const struct avo_result *result)
{
    const struct sender_ledger *l = ((struct ledger_write *)a)->ledger;

    if (result_is_failure(result)) {
        return result->status;
    }
    if (result->status != AVO_OK ||
        memcmp(&result->version, &l->ledger.version, sizeof(result->version)) != 0) {
        executor_give_up(l->tunnel);
    }
    return AVO_OK;
}

/* A conflict does not tell which key has changed, so it may have been a lease. */
static void read_leases(const struct ledger_commit *commit)
{
    for (struct ledger_write *w = commit->writes; w != NULL; w = w->next) {
        w->lease.done = on_lease_read;
        w->lease.ask.request =
            (struct avo_request){.op = AVO_GET,
                                 .flags = AVO_NO_VALUE | batch_read_flags(commit->batch),
                                 .key = w->ledger->ledger.lease_key,
                                 .key_len = w->ledger->ledger.key_len};
        evaluation_send(commit->batch, &w->lease);
    }
}

/* The batch makes another attempt without the steps of this connection. */
static void return_step(struct batch *b, const struct call *c, enum step_route route)
{
    remote_of(c)->route = route;
    c->session->is_leaving = true;
    batch_interrupt(b);
}

static bool take_slot(struct forwarding *f, struct ledger_write *w)
{
    const struct reply_ledger *l = &w->ledger->ledger;
    const uint32_t n = has_plant(f, GATEWAY_PLANT_ONE_SLOT) ? 1 : ledger_slots_n(l);

    for (uint32_t i = 0; i < n && w->slot.number == 0; i++) {
        if (ledger_slot(l, i)->free_at <= w->ledger->tunnel->tunnel.acknowledged) {
            ledger_slot(l, i)->free_at = SLOT_IN_USE;
            w->slot = (struct slot_use){i, ++f->commits_made};
        }
    }
    return w->slot.number != 0;
}

/* Effects go first, because the sender runs them while their steps still wait. */
static void encode_entries(struct forwarding *f, const struct ledger_commit *commit)
{
    const size_t most = lesser(f->user->value_max, SLOT_BYTES_MAX) - SLOT_OVERHEAD;
    struct batch *b = commit->batch;
    struct bytes effects = batch_effects(b), data;
    struct ledger_write *w;
    struct effect effect;

    while (effects_next(&effects, &effect, &data)) {
        if (has_run(effect.owner) && (w = write_of(commit, effect.owner)) != NULL) {
            results_encode_effect(&w->entries, &effect, data);
        }
    }
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        if (!has_run(c) || (w = write_of(commit, c)) == NULL) {
            continue;
        }
        if (c->session->is_leaving) { /* This has happened while the batch waited. */
            batch_interrupt(b);
        } else if (!call_is_blocked(c)) {
            const size_t before = buffer_length(&w->entries);

            results_encode_reply(&w->entries, c);
            if (buffer_length(&w->entries) > most &&
                !has_plant(f, GATEWAY_PLANT_KEEPS_UNSTORABLE)) {
                return_step(b, c, ROUTE_LOCAL);
                w->entries.end = w->entries.start + before;
            } else if (!take_slot(f, w)) {
                return_step(b, c, ROUTE_ANY);
            }
        }
    }
}

static enum avo_status on_buffered(struct side_ask *a, const struct avo_result *result)
{
    (void)a;
    return result->status;
}

static void add_to_transaction(const struct forwarding *f, const struct ledger_commit *commit,
                               struct ledger_write *w)
{
    const struct reply_ledger *l = &w->ledger->ledger;

    w->lease.done = w->put.done = on_buffered;
    w->lease.ask.request =
        (struct avo_request){.version = l->version, .key = l->lease_key, .key_len = l->key_len};
    if (!has_plant(f, GATEWAY_PLANT_IGNORES_LEDGER_LEASE)) {
        evaluation_send_in_transaction(commit->batch, &w->lease, ASK_EXPECT);
    }
    if (w->slot.number == 0) { /* Its steps all go on waiting. */
        return;
    }
    ledger_seal_slot(f, l, w->slot, buffer_bytes(&w->entries), &w->value);
    w->put.ask.request = (struct avo_request){
        .op = AVO_PUT,
        .kind = (enum avo_kind)PAGE_KIND_GUARDED,
        .key = ledger_slot_key(l, ledger_slot(l, w->slot.index)->serial, w->key).p,
        .key_len = l->key_len,
        .value = buffer_bytes(&w->value).p,
        .value_len = buffer_length(&w->value)};
    evaluation_send_in_transaction(commit->batch, &w->put, ASK_REQUEST);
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

struct ledger_commit *commits_prepare(struct forwarding *f, struct batch *b)
{
    struct ledger_commit *commit = NULL;

    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        if (has_run(c) && c->writes && write_of(commit, c) == NULL &&
            !add_write(f, b, &commit, c)) {
            batch_fail(b, AVO_NO_MEMORY);
            return commit;
        }
    }
    if (commit == NULL) {
        return NULL;
    }
    commit->txn = evaluation_need_transaction(b);
    if (batch_has_met_conflict(b) && !has_plant(f, GATEWAY_PLANT_IGNORES_LEDGER_LEASE)) {
        read_leases(commit);
    }
    if (evaluation_wait(b)) {
        encode_entries(f, commit);
    }
    if (batch_memory(b)->failed) {
        batch_fail(b, AVO_NO_MEMORY);
    }
    if (evaluation_wait(b)) {
        note_written_tags(f, b);
        for (struct ledger_write *w = commit->writes; w != NULL; w = w->next) {
            add_to_transaction(f, commit, w);
        }
    }
    if (batch_memory(b)->failed) {
        batch_fail(b, AVO_NO_MEMORY);
    }
    return commit;
}

/* ---- after the commit ---- */

static void report_stored(const struct forwarding *f, const struct ledger_write *w, uint64_t proof)
{
    struct tunnel *t = &w->ledger->tunnel->tunnel;
    const size_t at = tunnel_begin_record(t, RECORD_COMMITTED);

    append_u32(&t->log, w->ledger->ledger.id);
    append_u32(&t->log, w->slot.index);
    append_u64(&t->log, w->slot.number);
    append_u64(&t->log, proof);
    buffer_append(&t->log, buffer_bytes(&w->entries));
    tunnel_end_record(t, at);
    ledger_slot(&w->ledger->ledger, w->slot.index)->free_at =
        has_plant(f, GATEWAY_PLANT_SLOT_REUSED) ? 0 : tunnel_written(t);
}

/* These steps have written nothing, so they can still be returned. */
static void return_long_replies(const struct batch *b, const struct ledger_commit *commit)
{
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        if (c->session->is_remote && write_of(commit, c) == NULL &&
            (remote_of(c)->has_long_reply || buffer_length(&c->reply.buffer) > READ_REPLY_MAX)) {
            c->is_skipped = c->session->is_leaving = remote_of(c)->has_long_reply = true;
        }
    }
}

/* Sends the results of the steps that no slot has, and marks all that have their replies. */
static void report_unstored(const struct batch *b, const struct ledger_commit *commit)
{
    struct bytes effects = batch_effects(b), data;
    struct effect effect;

    return_long_replies(b, commit);
    while (effects_next(&effects, &effect, &data)) {
        if (has_run(effect.owner) && write_of(commit, effect.owner) == NULL) {
            struct tunnel *t = &remote_of(effect.owner)->tunnel->tunnel;
            const size_t at = tunnel_begin_record(t, RECORD_RESULTS);

            results_encode_effect(&t->log, &effect, data);
            tunnel_end_record(t, at);
        }
    }
    for (struct call *c = batch_first_step(b); c != NULL; c = TAILQ_NEXT(c, step_link)) {
        c->is_reported = has_run(c) && !call_is_blocked(c);
        if (c->is_reported && write_of(commit, c) == NULL) {
            executor_send_unstored(c);
        }
    }
}

static void conclude_write(const struct forwarding *f, const struct ledger_commit *commit,
                           const struct ledger_write *w, const struct failure *failure)
{
    if (failure->status == AVO_INDETERMINATE) {
        /* The sender can find out more than this gateway. It does when the tunnel falls silent. */
        tunnel_stop(&w->ledger->tunnel->tunnel);
        tunnel_wake(&w->ledger->tunnel->tunnel);
    } else if (w->slot.number != 0 && failure->kind == FAILURE_NONE) {
        report_stored(f, w, f->engine->relay_driver->commit_proof(commit->txn));
    } else if (w->slot.number != 0) {
        ledger_slot(&w->ledger->ledger, w->slot.index)->free_at = 0;
    }
}

void commits_conclude(struct forwarding *f, struct batch *b, struct ledger_commit *commit,
                      const struct failure *failure)
{
    if (failure->kind == FAILURE_NONE) {
        report_unstored(b, commit);
    }
    if (commit == NULL) {
        return;
    }
    for (struct ledger_write *w = commit->writes, *next; w != NULL; w = next) {
        next = w->next;
        conclude_write(f, commit, w, failure);
        buffer_clear(&w->entries);
        buffer_clear(&w->value);
        memory_give(batch_memory(b), w, sizeof(*w));
    }
    TAILQ_REMOVE(&f->commits, commit, link);
    memory_give(batch_memory(b), commit, sizeof(*commit));
}

/* FWD-14: such a sender has closed its tunnel, and closes its ledger as soon as it can. Its client
 * may have gone, and it cannot tell the executor. */
static bool has_lost_sender(const struct forwarding *f, const struct ledger_commit *commit)
{
    /* Beyond the patience, because a withdrawal delays the whole batch. If the sender was lost with
     * a replica, the commit ends sooner by itself (RMW-27). */
    enum { SILENT_MS = 100, DROPPED_MS = 20 };

    for (const struct ledger_write *w = commit->writes; w != NULL; w = w->next) {
        const struct tunnel *t = &w->ledger->tunnel->tunnel;
        const uint64_t grace_ms = t->is_stopped ? DROPPED_MS : SILENT_MS;

        if (f->clock_ms - t->heard_ms > forwarding_patience_ms(f) + grace_ms) {
            return !has_plant(f, GATEWAY_PLANT_EXECUTOR_PURSUES);
        }
    }
    return false;
}

void commits_withdraw_orphans(struct forwarding *f)
{
    const struct ledger_commit *commit;

    TAILQ_FOREACH (commit, &f->commits, link) {
        if (has_lost_sender(f, commit)) {
            attempt_withdraw(commit->batch);
        }
    }
}
