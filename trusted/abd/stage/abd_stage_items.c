// SPDX-License-Identifier: Apache-2.0
/* Checks the items of a commit against the store, computes their results, and applies those. Every
 * replica computes the same result from the same base. */
#include "common/patch.h"
#include "common/reached.h"
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/store/store_changes.h"
#include "trusted/wire/key_space.h"

enum { RESULT_FLAGS = COMMIT_WRITES | COMMIT_DELETES | COMMIT_IF_VERSION };

/* What a replica holds of a key. */
struct base {
    struct store_entry entry;
    struct value_head head;
    struct bytes value;     /* It is read only for a patch. */
    struct mbytes copy;     /* of a stored value */
    uint64_t chain;         /* of a link, or 0 */
    struct held_write held; /* An ancestor's write of the key, if the store lacks it. */
};

static size_t body_len(const struct commit_item *m)
{
    return commit_item_has(m, COMMIT_IS_PATCH) ? patch_result_len(m->value) : m->value.n;
}

/* Items are treated in only three ways. */
static enum stage_role role_for_items(enum stage_role role)
{
    if (role == STAGE_MIDDLE) {
        return STAGE_PARTNER;
    }
    return role == STAGE_HELPER ? STAGE_OTHER : role;
}

void abd_stage_note_key(struct bytes key, struct bytes *first_tag, struct stage_size *whole)
{
    if (whole->keys_n == 0) {
        *first_tag = key_hash_tag(key);
    } else if (!whole->has_several_tags) {
        whole->has_several_tags = !bytes_equal(key_hash_tag(key), *first_tag);
    }
    /* LOG-2: the client then commits in single steps, whose keys are judged. */
    whole->has_foreign_key |= key_is_of_access_log(key);
}

/* A key with the hash tag of the first one needs no hashing, if tags decide the slot. */
static void locate_key(const struct abd *a, struct bytes key, struct stage_size *size)
{
    if (!abd_has_all_slots(a) &&
        (size->keys_n == 0 || size->has_several_tags || !a->config.slots.rule.uses_hash_tags ||
         a->config.slots.rule.shards_by_key)) {
        size->has_foreign_key |= !slot_range_has(&a->config.slots, key);
    }
}

enum err abd_stage_measure_item(const struct commit_item *m, enum stage_role role,
                                struct stage_size *size)
{
    const bool is_result = (m->form & COMMIT_IS_RESULT) != 0;

    if (is_result ? role_for_items(role) != STAGE_OTHER || (m->flags & ~RESULT_FLAGS) != 0
                  : (m->form & ~(unsigned)COMMIT_KEPT_FORM) > VALUE_KIND_MAX) {
        return ERR_MALFORMED;
    }
    size->keys_n++;
    if (commit_item_has(m, COMMIT_WRITES)) {
        const bool has_base = commit_item_has(m, COMMIT_HAS_BASE);
        const bool may_get_head =
            !is_result && (has_base || m->ttl_ms != 0 || (m->form & VALUE_KIND_MAX) != 0);

        size->writes_n++;
        size->deletes_n += commit_item_has(m, COMMIT_DELETES);
        size->result_bytes += COMMIT_ITEM_HEAD_LEN + (has_base ? TAG_WIRE_LEN : 0U) + m->key.n +
                              (may_get_head ? VALUE_HEAD_LEN : 0U) + body_len(m);
    }
    return OK;
}

enum err abd_stage_check_size(const struct abd *a, const struct stage_size *whole)
{
    if (whole->keys_n == 0) {
        return ERR_MALFORMED;
    }
    /* Results travel in one message, and lie in one record of a journal. */
    if (whole->keys_n > COMMIT_KEYS_MAX || whole->result_bytes > a->config.value_max ||
        whole->result_bytes > COMMIT_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    return OK;
}

enum err abd_stage_measure(const struct abd *a, struct bytes items, enum stage_role role,
                           struct stage_size *ret)
{
    struct reader r = {.rest = items};
    struct bytes first_tag = {0};
    struct commit_item m;

    *ret = (struct stage_size){.result_bytes = COMMIT_NAME_LEN};
    while (!commit_has_ancestors(r.rest) && commit_item_next(&r, &m)) {
        if (role == STAGE_HOME) {
            abd_stage_note_key(m.key, &first_tag, ret);
            locate_key(a, m.key, ret);
        }
        TRY(abd_stage_measure_item(&m, role, ret));
    }
    return r.failed || r.rest.n != 0 ? ERR_MALFORMED : abd_stage_check_size(a, ret);
}

/* STORE-29: each result is admitted alone, and each other home may be staging as much. The partner
 * checks this too, because the home may lack the latest commits. */
enum err abd_stage_check_headroom(const struct abd *a, const struct stage_size *size,
                                  uint32_t writes_n)
{
    const uint64_t bytes = size->result_bytes + a->once.stages.holders->result_bytes;

    if (writes_n > 1 && size->writes_n != 0 &&
        bytes * a->config.members_n > store_headroom(a->store)) {
        return ERR_HOST_MEMORY;
    }
    return OK;
}

enum err abd_stage_admit(struct abd *a, const struct stage_size *size)
{
    /* STG-32: the client may have made the commit before it learnt of a split. */
    if (size->has_foreign_key && !abd_has_plant(a, ABD_PLANT_STAGE_FOREIGN_KEYS)) {
        return abd_stage_decline(&a->counters.declined_paused);
    }
    return abd_stage_check_headroom(a, size, size->writes_n);
}

/* ---- conditions (STG-2) ---- */

static bool is_held(const struct base *b)
{
    return b->held.result.key.n != 0;
}

/* STG-61: the base of a link is the newest write of its chain, unless the store has that already.
 * The tag of a write without a base is not known yet along the whole path. */
static enum err find_held_base(struct base *b)
{
    const struct commit_item *result = &b->held.result;

    if (!commit_item_has(result, COMMIT_HAS_BASE) || tag_is_zero(result->base)) {
        return ERR_HELD;
    }
    if (tag_compare(b->entry.tag, result->base) > 0) {
        b->held = (struct held_write){0};
        return OK;
    }
    b->entry = (struct store_entry){.tag = tag_after(result->base, 1),
                                    .tombstone = commit_item_has(result, COMMIT_DELETES),
                                    .headed = (result->form & COMMIT_HAS_HEAD) != 0};
    return OK;
}

/* The caller has looked at the key's holds. */
static enum err open_base(struct abd *a, const struct commit_item *m, struct base *b)
{
    if (is_held(b)) {
        b->value = b->held.result.value;
    } else if (commit_item_has(m, COMMIT_IS_PATCH) && b->entry.value_len != 0) {
        b->copy.p = heap_alloc_brief(a->heap, b->entry.value_len);
        if (b->copy.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        b->copy.n = b->entry.value_len;
        TRY(store_read_with(a->store, m->key, HOLDS_BYPASSED, b->copy, &b->entry));
        b->value = (struct bytes){b->copy.p, b->copy.n};
    } else if (b->entry.headed) {
        return store_head_with(a->store, m->key, HOLDS_BYPASSED, &b->entry.tag, &b->head);
    }
    b->head = b->entry.headed ? value_head_decode(b->value.p) : b->head;
    return OK;
}

/* A replica that is only behind declines, because intents will bring it up to date. So does one
 * whose value is damaged, because the client may never be able to read that version (ABD-30). */
static enum err mismatch(struct abd *a, const struct base *b, struct tag held, struct tag wanted)
{
    if (b->entry.damaged) {
        return abd_stage_decline(&a->counters.declined_other);
    }
    if (tag_compare(held, wanted) > 0) {
        return ERR_MISMATCH;
    }
    return abd_stage_decline(&a->counters.declined_behind);
}

/* The home compares versions, and tells the others which tag it holds. */
static enum err compare_version(struct abd *a, struct commit_item *m, const struct base *b)
{
    const struct tag version = tag_before(b->entry.tag, b->head.undone);
    const bool is_absent = b->entry.tombstone || tag_is_zero(b->entry.tag);
    const bool names_tombstone = commit_item_has(m, COMMIT_IF_ABSENT);

    if (commit_item_has(m, COMMIT_IF_ABSENT) && !is_absent) {
        return mismatch(a, b, version, m->base);
    }
    if (commit_item_has(m, COMMIT_IF_VERSION) &&
        (names_tombstone ? tag_compare(version, m->base) < 0
                         : is_absent || tag_compare(version, m->base) != 0)) {
        return mismatch(a, b, version, m->base);
    }
    m->base = b->entry.tag;
    m->flags = (uint8_t)((m->flags & ~COMMIT_IF_ABSENT) | COMMIT_IF_VERSION);
    if (b->head.ttl_ms == 0) { /* The result then does not depend on the base. */
        m->flags &= (uint8_t)~COMMIT_KEEPS_TTL;
    }
    return OK;
}

/* A held write has no timer. It either keeps that of the stored value, or gets a new one. */
static uint64_t time_left(struct abd *a, struct bytes key, const struct base *b)
{
    struct value_head stored = {0};
    struct tag tag = {0};

    if (!is_held(b)) {
        return abd_time_left(a, &b->head);
    }
    if (b->head.since != b->entry.tag.rmwc &&
        store_head_with(a->store, key, HOLDS_BYPASSED, &tag, &stored) == OK && stored.ttl_ms != 0 &&
        tag_compare(value_lease(tag, &stored), value_lease(b->entry.tag, &b->head)) == 0) {
        return abd_time_left(a, &stored);
    }
    return b->head.ttl_ms - lesser(b->head.ttl_ms, (a->now_ns - b->held.staged_ns) / ABD_MS);
}

/* STG-9: the timers of the path are a majority. */
static bool confirms_lease(struct abd *a, const struct commit_item *m, const struct base *b)
{
    const uint64_t left_ms =
        b->head.ttl_ms == 0 ? 0 : lesser(time_left(a, m->key, b), b->head.ttl_ms);

    if (abd_has_plant(a, ABD_PLANT_STAGE_UNTIMED)) {
        return true;
    }
    return (b->head.ttl_ms == 0 || left_ms != 0) &&
           (!commit_item_has(m, COMMIT_CHECKS_TTL) ||
            time_left_agrees(m->left_ms, left_ms, a->pace.round_trip_ns));
}

static enum err check_base(struct abd *a, struct commit_item *m, enum stage_role role,
                           struct base *b)
{
    const bool writes = commit_item_has(m, COMMIT_WRITES);
    struct abd_rmw_item proposal;

    if (abd_gc_is_listed(a, m->key)) {
        abd_gc_note_waiter(a);
        return ERR_BUSY; /* COL-5 */
    }
    if (role == STAGE_PARTNER && tag_compare(b->entry.tag, m->base) != 0 &&
        (writes || !abd_has_plant(a, ABD_PLANT_STAGE_READS_UNCHECKED))) {
        return mismatch(a, b, b->entry.tag, m->base);
    }
    TRY(open_base(a, m, b));
    if (b->head.is_intent) {
        return abd_stage_decline(&a->counters.declined_contended);
    }
    TRY(role == STAGE_HOME ? compare_version(a, m, b) : OK);
    if ((m->form & COMMIT_IS_PLAIN) == 0) {
        abd_need_flush(a, m->key); /* DUR-20 */
    }
    if (!confirms_lease(a, m, b)) {
        return abd_stage_decline(&a->counters.declined_expiry);
    }
    /* An accepted proposal may be decided, and would then have the same tag as this write. */
    if (writes && abd_rmw_accepted(a, m->key, m->base, &proposal) &&
        !abd_has_plant(a, ABD_PLANT_STAGE_IGNORES_PROPOSALS)) {
        return abd_stage_decline(&a->counters.declined_contended);
    }
    /* STG-16: a commit is faster than a round of Paxos, which would otherwise never succeed. */
    return writes && role == STAGE_HOME && abd_rmw_has_rival(a, m->key) ? ERR_MISMATCH : OK;
}

/* ---- results ---- */

/* EXP-5 */
static struct value_head next_head(const struct commit_item *m, const struct base *b)
{
    struct value_head h = {.watch = stopwatch_sent_at(m->sent_date_ms),
                           .ttl_ms = m->ttl_ms,
                           .kind = m->form & VALUE_KIND_MAX};

    if (commit_item_has(m, COMMIT_KEEPS_TTL)) {
        h.ttl_ms = b->head.ttl_ms;
        h.since = b->head.since;
    } else if (commit_item_has(m, COMMIT_HAS_BASE)) {
        h.since = m->base.rmwc + 1;
    }
    return h;
}

static enum err admit(struct abd *a, const struct commit_item *result, enum stage_role role,
                      bool begins_lease)
{
    enum store_need need = role == STAGE_HOME ? STORE_NEED_WRITE : STORE_NEED_PEER;
    enum err verdict;

    need = commit_item_has(result, COMMIT_DELETES) ? STORE_NEED_DELETE : need;
    verdict = store_admit(a->store, result->key, need, result->value.n);
    if (role == STAGE_PARTNER) {
        return verdict;
    }
    /* Without a deadline, a full store refuses. The intents that follow then wait for room. */
    return abd_admit(a, verdict, begins_lease, result->value.n, verdict == OK ? ABD_NEVER : 0);
}

static enum err put_result(struct abd *a, const struct commit_item *m, enum stage_role role,
                           const struct base *b, struct writer *w)
{
    const struct value_head h = next_head(m, b);
    const bool has_base = commit_item_has(m, COMMIT_HAS_BASE);
    const bool has_head = !commit_item_has(m, COMMIT_DELETES) && (h.ttl_ms != 0 || h.kind != 0);
    const struct commit_item result = {
        .flags = (uint8_t)((m->flags & (COMMIT_WRITES | COMMIT_DELETES)) |
                           (has_base ? COMMIT_IF_VERSION : 0)),
        .form = (uint8_t)(COMMIT_IS_RESULT | (m->form & COMMIT_KEPT_FORM) |
                          (has_head ? COMMIT_HAS_HEAD : 0)),
        .base = m->base,
        .key = m->key,
        .value.n = (has_head ? VALUE_HEAD_LEN : 0U) + body_len(m)};

    /* A value with a lease leaves one successor for its tombstone. */
    if (has_base && (!abd_has_successors(m->base, 2) ||
                     value_lease_age(tag_after(m->base, 1), &h) == UINT32_MAX)) {
        a->counters.declined_other += role != STAGE_OTHER;
        return COMMIT_DECLINED;
    }
    TRY(role == STAGE_OTHER ? OK : admit(a, &result, role, m->ttl_ms != 0));
    commit_item_put_head(w, &result);
    /* abd_stage_measure has reserved the room into which heads and patches are written. */
    CHECK(!w->failed && result.value.n <= w->to.n - w->len);
    if (has_head) {
        value_head_encode(&h, w->to.p + w->len);
        w->len += VALUE_HEAD_LEN;
    }
    if (!commit_item_has(m, COMMIT_IS_PATCH)) {
        put_bytes(w, m->value);
        return OK;
    }
    REACHED("patch");
    if (b->value.n == 0 || !patch_apply(value_body(b->entry.headed, b->value), m->value,
                                        (struct mbytes){w->to.p + w->len, body_len(m)})) {
        a->counters.declined_other += role != STAGE_OTHER;
        return COMMIT_DECLINED;
    }
    w->len += body_len(m);
    return OK;
}

/* The commit is decided, so this member checks nothing. It may lack a base that it needs. */
static enum err follow(struct abd *a, const struct commit_item *m, struct base *b, struct writer *w)
{
    if ((m->form & COMMIT_IS_RESULT) != 0) {
        commit_item_put_head(w, m);
        put_bytes(w, m->value);
        return OK;
    }
    if (commit_item_has(m, COMMIT_IS_PATCH | COMMIT_KEEPS_TTL)) {
        TRY(abd_find_with(a, m->key, HOLDS_BYPASSED, &b->entry));
        if (tag_compare(b->entry.tag, m->base) > 0) {
            abd_need_flush(a, m->key); /* DUR-20 */
            return OK;
        }
        if (tag_compare(b->entry.tag, m->base) < 0 || open_base(a, m, b) != OK) {
            return ERR_MISMATCH;
        }
    }
    return put_result(a, m, STAGE_OTHER, b, w);
}

static enum err evaluate(struct abd *a, struct commit_item *m, enum stage_role role, struct base *b,
                         struct writer *w)
{
    const bool writes = commit_item_has(m, COMMIT_WRITES);

    if (role == STAGE_OTHER) {
        return writes ? follow(a, m, b, w) : OK;
    }
    if (b->chain != 0) {
        TRY((m->form & COMMIT_IS_PLAIN) == 0 ? OK : ERR_MALFORMED); /* STG-64 */
        TRY(abd_chain_find_write(a, b->chain, m, &b->held));
    } else if (writes && store_holder(a->store, m->key, true) != 0) {
        return ERR_HELD;
    }
    /* The commit's tag is above all that is seen here. A blind write mostly needs no search. */
    if (commit_item_has(m, COMMIT_HAS_BASE) || !store_is_below(a->store, a->greatest_ts)) {
        TRY(abd_find_with(a, m->key, b->chain != 0 ? HOLDS_BYPASSED : HOLDS_RESPECTED, &b->entry));
        abd_note_ts(a, b->entry.tag.ts);
    }
    if (is_held(b) && commit_item_has(m, COMMIT_HAS_BASE)) {
        TRY(find_held_base(b));
    }
    TRY(commit_item_has(m, COMMIT_HAS_BASE) ? check_base(a, m, role, b) : OK);
    return writes ? put_result(a, m, role, b, w) : OK;
}

/* Otherwise the other voters can serve an operation whose key is held here. A dead peer is reported
 * only after a second, but is ejected as an outlier much sooner. */
static bool is_in_every_majority(const struct abd *a)
{
    return !abd_is_quorum(a->quorum, a->up & (uint8_t)~(a->self_bit | a->pace.outliers.ejected));
}

/* STG-31: commits that follow each other hold a busy key nearly all the time, since they hold it
 * during their flushes. After a conflict, a gateway sends its blind writes as plain puts. */
static enum err yield_key(const struct abd *a, struct bytes items)
{
    struct reader r = {.rest = items};
    struct commit_item m;

    for (bool is_first = true; commit_item_next(&r, &m); is_first = false) {
        const bool is_alone = is_first && r.rest.n == 0;

        if (!is_alone && !is_in_every_majority(a)) {
            break;
        }
        if (commit_item_has(&m, COMMIT_WRITES) && abd_rmw_was_thwarted(a, m.key)) {
            return is_alone && !commit_item_has(&m, COMMIT_HAS_BASE) ? ERR_MISMATCH : ERR_BUSY;
        }
    }
    return OK;
}

/* STORE-28: announces the next keys that have all these flags, once `r` has reached `ahead`. */
static void prefetch_next(struct abd *a, const struct reader *r, struct reader *ahead,
                          unsigned flags)
{
    __attribute__((uninitialized)) struct bytes keys[STORE_PREFETCH_MAX];
    struct commit_item m;
    size_t n = 0;

    if (ahead->rest.n != r->rest.n || !store_waits(a->store)) {
        return;
    }
    while (n < STORE_PREFETCH_MAX && commit_item_next(ahead, &m) && (m.flags & flags) == flags) {
        keys[n++] = m.key;
    }
    if (n > 1) {
        store_prefetch(a->store, keys, n);
    }
}

enum err abd_stage_evaluate(struct abd *a, struct bytes items, enum stage_role role, uint64_t chain,
                            struct writer *results, struct writer *request)
{
    struct reader r = {.rest = items}, ahead = r;
    struct commit_item m;

    prefetch_next(a, &r, &ahead, COMMIT_IF_VERSION);
    role = role_for_items(role);
    if (role != STAGE_OTHER && (a->disk != NULL || is_in_every_majority(a))) {
        TRY(yield_key(a, items));
    }
    while (commit_item_next(&r, &m)) {
        struct base b = {.chain = chain};
        const enum err err = evaluate(a, &m, role, &b, results);

        heap_free(a->heap, b.copy.p, b.copy.n);
        TRY(err);
        if (request != NULL) {
            commit_item_put_head(request, &m);
            put_bytes(request, m.value);
        }
    }
    CHECK(!results->failed);
    CHECK(request == NULL || !request->failed);
    return OK;
}

enum err abd_stage_refusal(struct abd *a, enum err why)
{
    if (why == ERR_MISMATCH || why == ERR_HELD || why == ERR_LOST) {
        a->counters.commit_conflicts++;
        return ERR_MISMATCH;
    }
    if (why == ERR_BUSY || why == ERR_CLOSED || why == ERR_EPOCH) {
        return ERR_BUSY;
    }
    a->counters.commits_declined++;
    if (why == ERR_TOO_BIG) {
        a->counters.declined_size++;
    } else if (why == ERR_ENCLAVE_MEMORY || why == ERR_HOST_MEMORY || why == ERR_FULL) {
        a->counters.declined_space++;
    } else if (why != COMMIT_DECLINED) {
        a->counters.declined_other++;
    }
    return COMMIT_DECLINED;
}

/* ---- applying (STG-3) ---- */

static enum err apply(struct abd *a, const struct commit_item *m, struct tag tag,
                      struct abd_out *out)
{
    struct store_write w = {.tag = commit_result_tag(m, tag),
                            .key = m->key,
                            .value = m->value,
                            .form = VALUE_PLAIN,
                            .holds = HOLDS_BYPASSED,
                            .is_logged = true};

    if (commit_item_has(m, COMMIT_DELETES)) {
        w.form = VALUE_TOMBSTONE;
    } else if ((m->form & COMMIT_HAS_HEAD) != 0) {
        w.form = VALUE_HEADED;
    }
    TRY(abd_check_value(a, w.key, w.tag, w.form, w.value));
    if ((m->form & COMMIT_IS_SHARED) == 0) {
        return abd_keep(a, &w, out);
    }
    const uint64_t cursor =
        store_take_cursor(a->store, a->now_ns / 1000); /* It dates the change. */

    TRY(abd_keep(a, &w, out));
    store_note_shared(a->store, m->key, cursor);
    return OK;
}

size_t abd_stage_apply(struct abd *a, struct bytes results, struct tag tag, uint64_t age_ms,
                       struct abd_out *out)
{
    struct reader r = {.rest = results}, ahead = r;
    struct commit_item m;
    size_t left = results.n;

    a->expiry.commit_age_ms = abd_has_plant(a, ABD_PLANT_STAGE_TTL_LATE) ? 0 : age_ms;
    while (r.rest.n != 0) {
        prefetch_next(a, &r, &ahead, 0);
        if (!commit_item_next(&r, &m) || apply(a, &m, tag, out) != OK) {
            break;
        }
        left = r.rest.n;
    }
    a->expiry.commit_age_ms = 0;
    return results.n - left;
}
