// SPDX-License-Identifier: Apache-2.0
/* Commits a transaction by one request, where the cluster can stage it (STG-1). If the replicas
 * decline, the same commit goes on with intents. */
#include "client/txn/txn_internal.h"
#include "common/arithmetic.h"
#include "common/check.h"
#include "trusted/wire/commit_wire.h"

static const uint64_t MS = UINT64_C(1000000);

/* A commit is sent again if it was aborted because a replica was late. So is one that has read
 * nothing, because it conflicts only with a commit that holds its keys at that moment. */
enum { ATTEMPTS_MAX = 4 };

uint64_t txn_time_left_of(const struct txn *t, const struct txn_key *k)
{
    const uint64_t passed_ms = (t->txns->now_ns - k->ttl_read_at_ns) / MS;

    return k->ttl_ms > passed_ms ? k->ttl_ms - passed_ms : 1;
}

/* Returns false if the commit has nothing to say about this key. */
static bool make_item(const struct txn *t, const struct txn_key *k, struct commit_item *ret)
{
    unsigned flags = 0;

    *ret = (struct commit_item){.key = k->write.key};
    if (k->is_read && (k->is_written ? !txn_has_plant(t, CORE_PLANT_TXN_PLACES_ANYWHERE)
                                     : !txn_has_plant(t, CORE_PLANT_TXN_NO_VALIDATION))) {
        flags |= k->is_absent ? COMMIT_IF_ABSENT : COMMIT_IF_VERSION;
        /* Other proofs of absence than a tombstone have no writer (TXN-8). */
        ret->base = k->is_absent && k->seen.writer == 0 ? (struct tag){0} : k->seen;
    }
    if (t->may_get_child && k->is_written && k->is_absent && !tag_is_zero(ret->base)) {
        flags |= COMMIT_IF_VERSION; /* STG-61: the child assumes the successor of this tombstone. */
    } else if (k->has_near_ttl && (flags & COMMIT_IF_VERSION) != 0) {
        flags |= COMMIT_CHECKS_TTL;
        ret->left_ms = txn_time_left_of(t, k);
    }
    if (k->is_written) {
        flags |= COMMIT_WRITES | (k->write.is_delete ? COMMIT_DELETES : 0U) |
                 (k->write.keeps_ttl ? COMMIT_KEEPS_TTL : 0U) |
                 (k->write.ttl_ms != 0 ? COMMIT_SETS_TTL : 0U);
        ret->form = k->write.kind | (k->write.is_shared ? COMMIT_IS_SHARED : 0);
        ret->ttl_ms = k->write.ttl_ms;
        ret->sent_date_ms = k->write.sent_date_ms;
        ret->value = k->write.value;
    }
    if (t->rank.is_plain && !t->is_link && core_has_plain_commits(t->txns->config.core) &&
        !(k->is_written && (flags & COMMIT_HAS_BASE) != 0)) {
        ret->form |= COMMIT_IS_PLAIN;
    }
    ret->flags = (uint8_t)flags;
    return flags != 0;
}

static size_t body_len(const struct txn *t)
{
    struct commit_item m;
    size_t n = txn_chain_len(t);

    for (const struct txn_key *k = t->keys; k != NULL; k = k->next) {
        n += make_item(t, k, &m) ? commit_item_len(&m) : 0;
    }
    return n;
}

static bool has_near_reads(const struct txn *t)
{
    const struct txn_key *k = t->keys;

    while (k != NULL && !k->is_near && !k->has_near_ttl) {
        k = k->next;
    }
    return k != NULL;
}

static bool has_reads(const struct txn *t)
{
    const struct txn_key *k = t->keys;

    while (k != NULL && !k->is_read) {
        k = k->next;
    }
    return k != NULL;
}

/* STG-40: returns false unless all keys lie in one group, one of whose shards then leads. */
static bool find_lead(struct txn *t)
{
    struct core *core = t->txns->config.core;
    const struct partitioning p = core_partitioning(core);
    const uint32_t group =
        p.groups_n == 1 ? 0 : partitioning_place_of(&p, t->keys->write.key).group;
    struct slot_range lead;
    uint32_t shard;

    for (const struct txn_key *k = t->keys->next; k != NULL && p.groups_n > 1; k = k->next) {
        if (partitioning_place_of(&p, k->write.key).group != group) {
            return false;
        }
    }
    if (t->parent != NULL) { /* STG-60 */
        t->commit_slot = t->parent->commit_slot;
        return partitioning_place_of(&p, t->parent->keys->write.key).group == group;
    }
    shard = core_lead_shard(core, group, core_lead_turn(core, t->keys_n));
    lead = partitioning_slots(&p, shard, group);
    t->commit_slot = commit_slot_of(&lead);
    return true;
}

/* Returns false unless one request can stage all keys. */
static bool find_part(struct txn *t)
{
    struct slot_range part;

    CHECK(t->keys != NULL);
    if (!core_staging_part(t->txns->config.core, t->keys->write.key, &part)) {
        return false;
    }
    t->commit_slot = commit_slot_of(&part);
    if (t->parent != NULL && t->parent->commit_slot != t->commit_slot) {
        return core_spans_shards(t->txns->config.core) && find_lead(t);
    }
    if (t->commit_slot == COMMIT_SLOT_ALL) {
        return true;
    }
    for (const struct txn_key *k = t->keys->next; k != NULL; k = k->next) {
        if (!slot_range_has(&part, k->write.key)) {
            return core_spans_shards(t->txns->config.core) && find_lead(t);
        }
    }
    return true;
}

static enum txn_fallback find_obstacle(struct txn *t)
{
    const struct core *core = t->txns->config.core;

    if (!find_part(t)) {
        return FALLBACK_CLUSTER;
    }
    if (t->keys_n > COMMIT_KEYS_MAX ||
        COMMIT_NAME_LEN + body_len(t) > lesser(core_value_max(core), COMMIT_BYTES_MAX)) {
        return FALLBACK_SIZE;
    }
    if (t->ranges != NULL) {
        return FALLBACK_SCAN;
    }
    if (t->holds || t->record != NULL || t->jobs_n != 0) {
        return t->is_large ? FALLBACK_LONG : FALLBACK_LOCKED;
    }
    return FALLBACK_NONE;
}

/* The first reason stays. */
static void note_fallback(struct txn *t, enum txn_fallback reason)
{
    if (t->fallback == FALLBACK_NONE) {
        t->fallback = reason;
    }
}

bool txn_may_stage(struct txn *t)
{
    enum txn_fallback obstacle;

    /* Quorum reads validate a reader in one round trip too, unless it has read near. */
    if (t->writes_n == 0 && (!has_near_reads(t) || body_len(t) == 0)) {
        return false;
    }
    obstacle = find_obstacle(t);
    note_fallback(t, obstacle);
    return obstacle == FALLBACK_NONE;
}

void txn_count_fallback(const struct txn *t)
{
    t->txns->fallbacks.by_reason[t->fallback]++;
    t->txns->has_fallbacks = true;
}

bool txns_take_fallbacks(struct txns *x, struct txn_fallbacks *ret)
{
    if (!x->has_fallbacks) {
        return false;
    }
    *ret = x->fallbacks;
    x->fallbacks = (struct txn_fallbacks){0};
    x->has_fallbacks = false;
    return true;
}

/* The core makes patches against committed values only, so it lacks the bases of a link. */
static void put_items(const struct txn *t, struct writer *w)
{
    struct commit_item m;

    for (const struct txn_key *k = t->keys; k != NULL; k = k->next) {
        if (make_item(t, k, &m)) {
            const bool has_base = t->link.is_link && k->knows_value && !k->is_absent;

            core_put_commit_item(t->txns->config.core, &m, has_base ? k->value : (struct bytes){0},
                                 w);
        }
    }
    CHECK(!w->failed);
}

static enum err submit_commit(struct txns *x, struct job *j)
{
    struct txn *t = j->txn;
    struct writer w = {.to.n = body_len(t)};
    uint8_t key[TXN_RECORD_KEY_LEN];
    struct core_request q = {
        .op = CLIENT_RMW, .rmw = CLIENT_RMW_COMMIT, .key = commit_key_write(t->commit_slot, key)};
    enum err err;

    w.to.p = heap_alloc(x->config.heap, w.to.n);
    if (w.to.p == NULL) {
        return ERR_FULL;
    }
    err = txn_chain_prepare(t, &w);
    if (err == OK) {
        put_items(t, &w);
        q.value = (struct bytes){w.to.p, w.len};
        q.timeout_ms = txn_time_left(t);
        j->inner.is_repeatable = t->writes_n == 0;
        j->inner.link = &t->link;
        err = txn_job_submit(x, j, &q);
    }
    heap_free(x->config.heap, w.to.p, w.to.n);
    return err;
}

static void was_staged(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn *t = j->txn;
    const bool is_conflict = done->status == ERR_MISMATCH || done->status == ERR_CONFLICT;
    const bool may_succeed = is_conflict || done->status == COMMIT_ABORTED;

    (void)x;
    CHECK(!t->is_committed);
    t->has_met_writer = done->status == ERR_MISMATCH && t->is_link && !t->link.is_void;
    txn_chain_leave(t, t->link.is_void ? ERR_CONFLICT : done->status);
    if (done->status == OK) {
        struct commit_item only;

        if (t->keys_n == 1 && t->rank.is_of_proxy && make_item(t, t->keys, &only)) {
            t->end.m.version = commit_result_tag(&only, done->tag);
        }
        txn_succeed(t);
    } else if (!t->link.is_void &&
               (done->status == ERR_INDETERMINATE || done->status == ERR_UNAVAILABLE)) {
        txn_fail(t, txn_has_plant(t, CORE_PLANT_TXN_DOUBT_FAILS) ? ERR_CONFLICT : done->status, 0);
    } else if (!t->link.is_void && t->is_withdrawn) {
        txn_fail(t, ERR_UNAVAILABLE, 0);
    } else if (t->avoids_intents || t->is_link ||
               (has_reads(t) ? is_conflict : t->rank.is_plain && t->keys_n == 1)) {
        txn_fail(t, ERR_CONFLICT, 0);
    } else if (!may_succeed || ++t->stages_n == ATTEMPTS_MAX) {
        note_fallback(t, may_succeed ? FALLBACK_ABORTED : FALLBACK_DECLINED);
        txn_commit_unstaged(t);
    }
}

/* An intent of this client's last commit would make the replicas decline, and the next commit would
 * meet the intent of this one in turn. */
static bool awaits_settle(const struct txn *t)
{
    bool awaits = false;

    for (const struct txn_key *k = t->keys; k != NULL; k = k->next) {
        awaits |= (k->is_read || k->write.keeps_ttl) &&
                  core_hurry_settle(t->txns->config.core, k->write.key);
    }
    return awaits;
}

void txn_stage(struct txn *t)
{
    static const struct job_kind commit = {submit_commit, was_staged};

    /* One request is under way at a time, and none follows an outcome. */
    CHECK(t->state == TXN_STAGING && t->jobs_n == 0);
    CHECK(!t->is_committed && t->stages_n < ATTEMPTS_MAX);
    if (awaits_settle(t)) {
        t->txns->has_waiting_stages = true;
    } else {
        txn_job_start(t->txns, t, &t->job, &commit);
    }
}

void txns_resume_stages(struct txns *x)
{
    x->has_waiting_stages = false;
    for (struct txn *t = x->all, *next; t != NULL; t = next) {
        next = t->next;
        if (t->state == TXN_STAGING) {
            txn_advance(t);
        }
    }
}
