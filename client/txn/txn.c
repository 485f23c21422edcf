// SPDX-License-Identifier: Apache-2.0
/* A transaction before its commit: its reads and its buffered writes. */
#include "client/txn/txn_internal.h"
#include "common/arithmetic.h"

enum { FIRST_BYTES = 2048 };

/* ---- life ---- */

enum err txn_begin(struct txns *x, uint64_t now_ns, const struct txn_options *o, struct txn **ret)
{
    /* A handle that is used again after each commit must not become the oldest for ever. */
    struct txn *after = o->after != NULL && !o->after->is_committed ? o->after : NULL;
    struct txn *t = heap_alloc(x->config.heap, FIRST_BYTES);

    if (t == NULL) {
        return ERR_FULL;
    }
    *t = (struct txn){
        .txns = x,
        .next = x->all,
        .at = &x->all,
        .rank.birth = after != NULL && !txns_have_plant(x, CORE_PLANT_TXN_AGELESS)
                          ? after->rank.birth
                          : core_birth(x->config.core, now_ns),
        .rank.began_ns = after != NULL ? after->rank.began_ns : now_ns,
        .keys_end = &t->keys,
        .room = {(uint8_t *)(t + 1), FIRST_BYTES - sizeof(*t)},
        .timeout_ms = o->timeout_ms,
        .is_read_only = o->is_read_only,
        .holds = (after != NULL || o->is_for_update) && !o->is_read_only,
        .is_for_update = o->is_for_update,
        .reads_early = o->is_for_update && after == NULL && core_is_remote(x->config.core),
        .holds_values = o->is_for_update || (after != NULL && after->holds_values),
        .lacks_proofs = after != NULL && after->lacks_proofs,
        .is_large = after != NULL && after->is_large,
        .rank.is_of_proxy = after != NULL && after->rank.is_of_proxy,
        .has_written = after != NULL && (after->has_written || after->writes_n != 0),
    };
    if (after != NULL && t->rank.is_of_proxy && !t->has_written && !t->lacks_proofs &&
        core_steps_end(x->config.core)) { /* TXN-25 */
        t->holds = false;
        t->rank.is_fenced = true;
        txn_fence(after, now_ns);
    }
    if (after != NULL && t->rank.is_of_proxy && t->holds) {
        txn_fence_begin(t, after);
    }
    if (t->next != NULL) {
        t->next->at = &t->next;
    }
    x->all = *ret = t;
    return OK;
}

void txn_destroy(struct txn *t)
{
    struct heap *heap = t->txns->config.heap;

    txn_chain_leave(t, ERR_INDETERMINATE);
    *t->at = t->next;
    if (t->next != NULL) {
        t->next->at = t->at;
    }
    txn_free_chunks(t);
    txn_record_abandon(t->txns, t->record);
    heap_free(heap, t, FIRST_BYTES);
}

void txn_spoil(struct txn *t, enum err why)
{
    if (t->state == TXN_RUNNING) {
        txn_fail(t, why, 0);
        txn_advance(t);
    }
}

void txn_free(struct txn *t)
{
    txn_spoil(t, ERR_USAGE);
    txn_fence_lift(t);
    txn_mute(t);
    t->is_freed = true;
    txn_advance(t);
}

void txn_serve_proxy(struct txn *t)
{
    t->rank.is_of_proxy = true;
}

void txn_set_plain(struct txn *t, bool is_plain)
{
    t->rank.is_plain = is_plain;
}

void txn_read_near(struct txn *t, bool is_allowed)
{
    t->reads_near = is_allowed;
}

void txn_declare_long(struct txn *t)
{
    t->has_written = true; /* Its next life holds its keys, even if this one only reads. */
    if (t->state == TXN_RUNNING && t->keys_n == 0) {
        t->holds = t->is_large = true;
        txn_fence_begin(t, NULL);
    }
}

void txn_only_remove(struct txn *t)
{
    t->only_removes = true;
}

bool txn_has_outcome(const struct txn *t)
{
    return t->state != TXN_RUNNING && !t->owes_end;
}

bool txn_lacks_proofs(const struct txn *t)
{
    return t->lacks_proofs;
}

bool txn_is_large(const struct txn *t)
{
    return t->is_large;
}

enum err txn_failure(const struct txn *t, uint8_t *ret_lacks)
{
    *ret_lacks = t->lacks;
    return t->failure;
}

uint64_t txn_ticket(const struct txn *t)
{
    return t->rank.ticket;
}

/* ---- keys ---- */

static struct bytes copy_to(uint8_t *to, struct bytes from)
{
    if (from.n != 0) {
        memcpy(to, from.p, from.n);
    }
    to[from.n] = 0;
    return (struct bytes){to, from.n};
}

static enum err keep(struct txn *t, struct bytes from, struct bytes *ret)
{
    uint8_t *to = txn_alloc(t, from.n + 1);

    if (to == NULL) {
        return ERR_FULL;
    }
    *ret = copy_to(to, from);
    return OK;
}

static enum err find_key(struct txn *t, struct bytes key, struct txn_key **ret)
{
    struct txn_key *k;

    if (t->state != TXN_RUNNING) {
        return t->failure != OK ? t->failure : ERR_USAGE;
    }
    if (key.n == 0 || txn_is_record_key(key)) {
        return ERR_USAGE;
    }
    *ret = txn_find_key(t, key);
    if (*ret != NULL) {
        return OK;
    }
    if (key.n > KEY_MAX || t->keys_n == TXN_KEYS_MAX) {
        return ERR_TOO_BIG;
    }
    k = txn_alloc(t, sizeof(*k) + key.n + 1);
    if (k == NULL) {
        return ERR_FULL;
    }
    *k = (struct txn_key){.write.key = copy_to((uint8_t *)(k + 1), key)};
    *ret = k;
    t->is_large |= t->keys_n >= t->txns->steps_max;
    txn_add_key(t, k);
    return OK;
}

static enum err spoil_unless_ok(struct txn *t, enum err err)
{
    if (err != OK) {
        txn_spoil(t, err);
    }
    return err;
}

/* ---- reads ---- */

static enum err take_value(struct txn *t, struct txn_key *k, const struct core_completion *done)
{
    /* Only a HOLD says OK of an absent key. */
    bool is_absent = done->status == ERR_NOT_FOUND ||
                     (k->asks_value ? done->value.p == NULL : tag_is_zero(done->tag));

    /* It may be read again, for its value or its time to live, or beside its HOLD. */
    if (k->is_read &&
        (is_absent != k->is_absent || (!is_absent && tag_compare(k->seen, done->tag) != 0))) {
        return ERR_CONFLICT;
    }
    if (k->asks_ttl) {
        k->ttl_ms = done->ttl_ms;
        k->ttl_read_at_ns = t->txns->now_ns;
        k->has_near_ttl = done->is_near && done->ttl_ms != 0;
    }
    k->is_near = done->is_near;
    k->knows_ttl |= k->asks_ttl || is_absent;
    k->knows_value |= k->asks_value || is_absent;
    k->is_read = true;
    k->is_absent = is_absent;
    k->seen = done->tag;
    k->value_kind = done->kind != 0 ? done->kind : k->value_kind;
    return is_absent || !k->asks_value ? OK : keep(t, done->value, &k->value);
}

static enum err submit_read(struct txns *x, struct job *j)
{
    struct txn_key *k = (struct txn_key *)j;
    struct core_request q = {.op = CLIENT_GET,
                             .timeout_ms = txn_time_left(j->txn),
                             .key = k->write.key,
                             .may_read_near = j->txn->reads_near,
                             .was_checked = j->txn->was_checked,
                             .terms.flags = k->asks_ttl ? CLIENT_RETURN_TTL : 0};

    j->inner.needs_no_value = !k->asks_value;
    return txn_job_submit(x, j, &q);
}

static void was_read(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn_key *k = (struct txn_key *)j;
    enum err err = done->status;

    (void)x;
    if (err == OK || err == ERR_NOT_FOUND) {
        err = take_value(j->txn, k, done);
    }
    if (err != OK) {
        txn_fail(j->txn, err, done->lacks);
    }
    txn_serve_gets(j->txn, k);
}

/* TXN-14 */
static enum err submit_hold(struct txns *x, struct job *j)
{
    struct txn_key *k = (struct txn_key *)j;
    struct core_request q = {.timeout_ms = txn_time_left(j->txn), .key = k->write.key};
    struct txn_step step = {.kind = TXN_HOLD};

    k->asks_ttl = true; /* It cannot be asked later, through the intent. */
    k->asks_value |= j->txn->holds_values;
    q.terms.flags = CLIENT_RETURN_TTL | (k->asks_value ? CLIENT_RETURN_OLD : 0);
    txn_name_intent(j->txn, &step);
    return txn_job_submit_step(x, j, &q, &step);
}

static void was_held(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn_key *k = (struct txn_key *)j;

    txn_note_intent(j->txn, k, done->status);
    if (done->status == ERR_INDETERMINATE) {
        txn_fail(j->txn, ERR_CONFLICT, 0);
    } else if (done->status == OK || done->status == ERR_UNAVAILABLE) {
        was_read(x, j, done);
    } else { /* A get needs neither room nor the right to write. */
        k->is_unholdable = true;
        j->txn->validates_early = false;
        txn_serve_gets(j->txn, k);
    }
}

static enum err submit_early_read(struct txns *x, struct job *j)
{
    struct core_request q = {.op = CLIENT_GET,
                             .timeout_ms = txn_time_left(j->txn),
                             .key = ((struct side_job *)j)->key->write.key};

    return txn_job_submit(x, j, &q);
}

/* It counts only if it brings the value first. Failures are left to the HOLD. */
static void was_read_early(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn_key *k = ((struct side_job *)j)->key;
    struct txn *t = j->txn;

    (void)x;
    t->side_jobs_n--;
    if (!k->is_read && (done->status == OK || done->status == ERR_NOT_FOUND)) {
        if (take_value(t, k, done) != OK) {
            txn_fail(t, ERR_FULL, 0);
        }
        k->knows_ttl = k->is_absent;
        txn_serve_gets(t, k);
    }
}

/* TXN-24. Without memory for it the HOLD answers alone. */
static void read_early(struct txn *t, struct txn_key *k)
{
    static const struct job_kind read = {submit_early_read, was_read_early};
    struct side_job *j = t->reads_early && !t->is_large && k->asks_value && !k->asks_ttl
                             ? txn_alloc(t, sizeof(*j))
                             : NULL;

    if (j != NULL) {
        txn_side_job_start(t, j, k, &read);
    }
}

/* Returns false if the key has to be read first. */
static bool answer(const struct txn *t, const struct txn_key *k, struct event *e)
{
    if (t->failure != OK) {
        e->m = (struct txn_event){
            .kind = TXN_GOT, .user = e->m.user, .status = t->failure, .lacks = t->lacks};
        return true;
    }
    if ((e->wants_ttl && !k->knows_ttl) ||
        (!e->has_value && !(e->wants_value ? k->knows_value : k->is_read))) {
        return false;
    }
    if (!e->has_value) {
        e->m.status = k->is_absent ? ERR_NOT_FOUND : OK;
        e->m.value_kind = k->value_kind;
        e->m.is_near = k->is_near || k->has_near_ttl;
        e->m.value = e->wants_value ? k->value : (struct bytes){0};
        e->m.version = k->is_absent && !t->rank.is_of_proxy ? (struct tag){0} : k->seen;
    }
    if (e->wants_string && e->m.value_kind != 0) {
        e->m.status = ERR_WRONG_KIND;
        e->m.value = (struct bytes){0};
    }
    e->m.ttl_ms = e->wants_ttl ? k->ttl_ms : e->m.ttl_ms;
    return true;
}

void txn_serve_gets(struct txn *t, struct txn_key *k)
{
    static const struct job_kind read = {submit_read, was_read}, hold = {submit_hold, was_held};
    struct core_completion inherited;

    while (k->gets != NULL && answer(t, k, k->gets)) {
        struct event *e = k->gets;

        k->gets = e->next;
        t->gets_n--;
        txn_tell(t->txns, e);
    }
    if (k->gets == NULL || k->job.kind != NULL) {
        return;
    }
    k->asks_ttl = k->gets->wants_ttl;
    k->asks_value = k->gets->wants_value && !k->gets->has_value && !k->knows_value;
    if (k->has_intent) { /* TXN-14: its own HOLD hides the value. */
        t->holds_values = true;
        txn_spoil(t, ERR_CONFLICT);
    } else if (t->parent != NULL && txn_chain_read(t, k, &inherited)) {
        const enum err err = take_value(t, k, &inherited);

        if (err != OK) {
            txn_spoil(t, err);
        } else {
            txn_serve_gets(t, k);
        }
    } else if (!t->holds || txn_has_plant(t, CORE_PLANT_TXN_NO_HOLDS) || k->is_unholdable) {
        txn_job_start(t->txns, t, &k->job, &read);
    } else if (txn_need_record(t)) {
        read_early(t, k);
        txn_job_start(t->txns, t, &k->job, &hold);
    }
}

enum wanted { WANTS_VERSION, WANTS_STRING, WANTS_ANY_KIND };

static enum err get(struct txn *t, struct bytes key, bool wants_ttl, enum wanted wanted,
                    uint64_t user)
{
    struct txn_key *k = NULL;
    struct event *e;

    TRY(spoil_unless_ok(t, find_key(t, key, &k)));
    e = txn_alloc(t, sizeof(*e));
    if (e == NULL) {
        return spoil_unless_ok(t, ERR_FULL);
    }
    *e = (struct event){.next = k->gets,
                        .txn = t,
                        .m = {.kind = TXN_GOT, .user = user},
                        .wants_ttl = wants_ttl,
                        .wants_value = wanted != WANTS_VERSION,
                        .wants_string = wanted == WANTS_STRING};
    if (k->is_written) {
        e->has_value = k->is_write_lent = true;
        e->wants_ttl = wants_ttl && k->write.keeps_ttl;
        e->m.status = k->write.is_delete ? ERR_NOT_FOUND : OK;
        e->m.value = e->wants_value ? k->write.value : (struct bytes){0};
        e->m.value_kind = k->write.kind;
        e->m.ttl_ms = wants_ttl ? k->write.ttl_ms : 0;
    }
    k->gets = e;
    t->gets_n++;
    t->events_n++;
    t->txns->promised_n++;
    txn_serve_gets(t, k);
    return OK;
}

enum err txn_get(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user)
{
    return get(t, key, wants_ttl, WANTS_STRING, user);
}

enum err txn_get_any_kind(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user)
{
    return get(t, key, wants_ttl, WANTS_ANY_KIND, user);
}

enum err txn_get_version(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user)
{
    return get(t, key, wants_ttl, WANTS_VERSION, user);
}

bool txn_takes_read(const struct txn *t, struct bytes key)
{
    return t->state == TXN_RUNNING && !t->holds && t->parent == NULL &&
           txn_find_key(t, key) == NULL;
}

bool txn_take_read(struct txn *t, struct bytes key, const struct txn_read *read)
{
    struct txn_key *k = NULL;

    t->was_checked |= read->is_open;
    if (read->is_open || !txn_takes_read(t, key) ||
        spoil_unless_ok(t, find_key(t, key, &k)) != OK) {
        return false;
    }
    k->asks_ttl = read->has_ttl;
    k->asks_value = read->has_value;
    t->txns->now_ns = greater(t->txns->now_ns, read->now_ns);
    return spoil_unless_ok(t, take_value(t, k, &read->result)) == OK;
}

enum err txn_expect_version(struct txn *t, struct bytes key, struct tag version)
{
    struct txn_key *k = NULL;

    TRY(spoil_unless_ok(t, find_key(t, key, &k)));
    if (k->is_read || k->is_written || k->gets != NULL) {
        return spoil_unless_ok(t, ERR_USAGE);
    }
    k->is_read = k->is_unholdable = true;
    k->seen = version;
    return OK;
}

/* ---- writes ---- */

static enum err buffer_write(struct txn *t, const struct txn_write *w)
{
    const size_t value_max = core_value_max(t->txns->config.core);
    struct txn_key *k = NULL;
    struct bytes before;

    TRY(find_key(t, w->key, &k));
    if (t->is_read_only || w->ttl_ms > (w->is_delete || w->keeps_ttl ? 0 : TTL_MS_MAX)) {
        return ERR_USAGE;
    }
    before = k->write.value;
    t->written_bytes -= before.n;
    if (w->is_delete) {
        k->write.value = (struct bytes){0};
    } else if (w->value.n > value_max || w->value.n > TXN_BYTES_MAX - t->written_bytes ||
               w->value.n > VALUE_MAX - TXN_PLACE_LEN) {
        return ERR_TOO_BIG;
    } else if (before.p != NULL && before.n >= w->value.n && !k->is_write_lent) {
        k->write.value = copy_to((uint8_t *)(uintptr_t)before.p, w->value);
    } else {
        TRY(keep(t, w->value, &k->write.value));
    }
    if (!k->is_written || !w->keeps_ttl || w->is_delete) {
        k->write.keeps_ttl = w->keeps_ttl && !w->is_delete;
        k->write.ttl_ms = w->ttl_ms;
        k->write.sent_date_ms = w->sent_date_ms;
    }
    t->written_bytes += k->write.value.n;
    t->is_large |= t->written_bytes > value_max;
    t->writes_n += !k->is_written;
    k->write.is_delete = w->is_delete;
    k->write.is_shared = w->is_shared;
    k->write.kind = w->is_delete ? 0 : w->kind;
    k->is_written = true;
    k->is_write_lent = false;
    return OK;
}

enum err txn_write(struct txn *t, const struct txn_write *w)
{
    return spoil_unless_ok(t, buffer_write(t, w));
}

void txn_forget_writes(struct txn *t)
{
    for (struct txn_key *k = t->keys; t->state == TXN_RUNNING && k != NULL; k = k->next) {
        t->writes_n -= k->is_written;
        t->written_bytes -= k->write.value.n;
        k->write.value = (struct bytes){0};
        k->is_written = false;
    }
}

uint32_t txn_list_writes(struct txn *t, struct txn_write *to)
{
    for (struct txn_key *k = t->keys; to != NULL && k != NULL; k = k->next) {
        if (k->is_written) {
            k->is_write_lent = true;
            *to++ = k->write;
        }
    }
    return t->writes_n;
}
