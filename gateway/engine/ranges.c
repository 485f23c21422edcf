// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/ranges.h"

#include "common/level.h"
#include "gateway/engine/evaluate.h"
#include "gateway/objects/elements.h"

/* Further prefixes are not locked, and further keys not held. The commit still validates them. */
enum { PREFIXES_MAX = 16, LISTED_KEYS_MAX = 32768 };
/* GW-22: an intent stores the old value again. Full disks have room for so many bytes (SPC-3). */
enum { FLUSHED_BYTES_MAX = 512 << 10 };

struct batch_ranges {
    LIST_ENTRY(batch_ranges) link;
    struct batch *batch;
    struct buffer prefixes, listed; /* lists of stored keys */
    size_t prefixes_n, listed_n;
    size_t passed_n, passed_bytes; /* by the scans of this attempt */
    bool is_locked;
};

/* One call_scan. It may take several scans of the store, if the batch has deleted keys. */
struct listing {
    struct scan scan; /* It comes first, so that the scan leads back here. */
    struct call *call;
    const struct key_scan *wanted;
    uint64_t left, fetched_n;
    bool is_merged, skips_start;
    bool weighs; /* It is a flush's, and reads the values for their lengths. */
    /* KND-11: names are in the values. So the keys from the first alias that a scan meets to the
     * last are scanned again with their values. These are their positions in the first scan. */
    bool needs_names, reads_values;
    uint64_t first_alias, last_alias;
    /* The batch's new values in the range, sorted. `arrival` is the kind. */
    struct elements changed;
    size_t changed_at;
    struct bytes prefix, start, last;
    uint8_t prefix_room[KEY_SPACE_HEAD_LEN + KEY_MAX], start_room[KEY_SPACE_HEAD_LEN + KEY_MAX];
    uint8_t last_room[KEY_MAX];
};

void key_list_add(struct buffer *list, struct bytes key)
{
    const uint32_t n = (uint32_t)key.n;

    buffer_append(list, (struct bytes){(const uint8_t *)&n, sizeof(n)});
    buffer_append(list, key);
}

bool key_list_next(struct bytes *list, struct bytes *ret)
{
    uint32_t n;

    if (list->n < sizeof(n)) {
        return false;
    }
    memcpy(&n, list->p, sizeof(n));
    return bytes_slice(*list, sizeof(n), n, ret) &&
           bytes_slice(*list, sizeof(n) + n, list->n - sizeof(n) - n, list);
}

static bool is_within(struct bytes key, struct bytes prefix)
{
    return word_has_prefix(key, prefix) && key_space_of(key) == key_space_of(prefix);
}

/* ---- locks on prefixes ---- */

static bool covers(const struct batch_ranges *r, struct bytes key)
{
    struct bytes list = buffer_bytes(&r->prefixes), prefix;

    while (key_list_next(&list, &prefix)) {
        if (is_within(key, prefix)) {
            return true;
        }
    }
    return false;
}

/* A script may write any key. Only those of the same user count, so that users stay apart. */
static bool may_write_within(const struct batch *writer, const struct batch_ranges *r)
{
    if (!writer->writes || writer == r->batch) {
        return false;
    }
    for (const struct copy *k = writer->copies; k != NULL; k = k->next) {
        if (covers(r, k->lock->key)) {
            return true;
        }
    }
    return writer->opens && writer->user == r->batch->user;
}

/* As at the locks of keys, a batch waits only for older ones and for those under way. */
bool ranges_let_start(const struct batch *b)
{
    const struct batch_ranges *r;
    const struct batch *other;

    LIST_FOREACH (r, &b->engine->range_locks, link) {
        other = r->batch;
        if ((other->state == BATCH_WAITING ? other->number < b->number : !other->shares_keys) &&
            may_write_within(b, r)) {
            return false;
        }
    }
    for (other = b->ranges == NULL ? NULL : TAILQ_FIRST(&b->engine->running); other != NULL;
         other = TAILQ_NEXT(other, link)) {
        if (!other->shares_keys && may_write_within(other, b->ranges)) {
            return false;
        }
    }
    return true;
}

bool ranges_lock_key(const struct engine *e, struct bytes key)
{
    const struct batch_ranges *r = LIST_FIRST(&e->range_locks);

    while (r != NULL && !covers(r, key)) {
        r = LIST_NEXT(r, link);
    }
    return r != NULL;
}

void ranges_lock(struct batch *b)
{
    if (b->ranges != NULL && !b->ranges->is_locked) {
        b->ranges->is_locked = true;
        LIST_INSERT_HEAD(&b->engine->range_locks, b->ranges, link);
    }
}

void ranges_add_listed_keys(struct batch *b)
{
    enum { CONFLICTS_BEFORE_HOLDING = 4 };
    struct bytes list = buffer_bytes(&b->ranges->listed), key;

    /* To hold a key is to write it twice. KEYS needs that only against keys that keep expiring. */
    if (!b->writes && TAILQ_FIRST(&b->steps)->scan_way != SCAN_KEY_BY_KEY &&
        b->history.conflicts < CONFLICTS_BEFORE_HOLDING) {
        list.n = 0;
    }
    while (!batch_has_failed(b) && b->copies_n < LISTED_KEYS_MAX && key_list_next(&list, &key)) {
        if (batch_find_copy(b, key) == NULL) {
            (void)batch_add_copy(b, key, COPY_LISTED, NEED_VERSION);
        }
    }
    buffer_clear(&b->ranges->listed);
    b->ranges->listed_n = b->ranges->passed_n = b->ranges->passed_bytes = 0;
}

static bool is_too_much_for_transaction(const struct batch *b)
{
    const enum avo_status status = b->failure.status;

    if (b->failure.kind == FAILURE_CONFLICT) {
        return b->ranges->passed_n > SMALL_RANGE_KEYS || b->txn.lacks_proofs;
    }
    return b->writes &&
           (status == AVO_TOO_BIG || status == AVO_NO_MEMORY || status_is_full_store(status));
}

bool ranges_give_up_transaction(struct batch *b)
{
    struct call *c = TAILQ_FIRST(&b->steps);

    if (b->ranges == nullptr || c->scan_way != SCAN_IN_TRANSACTION_IF_SMALL ||
        !is_too_much_for_transaction(b)) {
        return false;
    }
    c->scan_way = SCAN_WITHOUT_TRANSACTION;
    return true;
}

void ranges_free(struct batch *b)
{
    struct batch_ranges *r = b->ranges;

    if (r->is_locked) {
        LIST_REMOVE(r, link);
    }
    buffer_clear(&r->prefixes);
    buffer_clear(&r->listed);
    memory_give(&b->memory, r, sizeof(*r));
    b->ranges = NULL;
}

/* Makes the range a part of the batch's transaction. False: the batch has failed. */
static bool join_transaction(struct batch *b, struct bytes prefix)
{
    struct batch_ranges *r = b->ranges;

    if (r == NULL) {
        if ((r = b->ranges = memory_take(&b->memory, sizeof(*r))) == NULL) {
            return false;
        }
        *r = (struct batch_ranges){
            .batch = b, .prefixes.memory = &b->memory, .listed.memory = &b->memory};
    }
    if (r->prefixes_n < PREFIXES_MAX && !covers(r, prefix)) {
        key_list_add(&r->prefixes, prefix);
        r->prefixes_n++;
    }
    b->history.needs_transaction = true;
    b->purpose = PURPOSE_ATOMIC;
    /* A flush makes room by itself. */
    b->attempt.has_awaited_room |= b->evaluation->step->scan_way == SCAN_IN_TRANSACTION_IF_SMALL;
    reads_need_transaction(b, NULL);
    /* A scan that leaves before the transaction's first HOLD would take that for a rival's. */
    return evaluation_wait(b);
}

/* ---- scans ---- */

static bool is_ahead(const struct listing *l, struct bytes key)
{
    return bytes_compare(key_in_store(key), l->start) >= (l->skips_start ? 1 : 0);
}

/* Only the first `left` of them can be reported, so the others are dropped from time to time. */
static void gather_changes(struct listing *l)
{
    struct batch *b = l->call->batch;
    struct elements *list = &l->changed;
    struct bytes bound = {0};

    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        const struct element e = {.name = k->lock->key, .arrival = k->cell.kind};

        if (k->cell.has_new_value && k->cell.exists && is_within(e.name, l->prefix) &&
            is_ahead(l, e.name) && (bound.n == 0 || bytes_compare(e.name, bound) < 0) &&
            elements_add(list, &e) && list->n > 2 * l->left) {
            elements_sort(list, by_name, false);
            list->n = l->left;
            bound = list->at[list->n - 1].name;
        }
    }
    elements_sort(list, by_name, false);
}

static void report(struct listing *l, struct bytes key, enum avo_kind kind)
{
    if (l->left > 0) {
        l->left--;
        l->wanted->found(l->wanted->arg, key_space_strip(key), kind);
    }
}

/* Reports the batch's new values below a key, or all that are left if `key` is empty. */
static void report_changes(struct listing *l, struct bytes key)
{
    for (; l->changed_at < l->changed.n; l->changed_at++) {
        const struct element *e = &l->changed.at[l->changed_at];

        if (key.n > 0 && bytes_compare(e->name, key) >= 0) {
            return;
        }
        report(l, e->name, (enum avo_kind)e->arrival);
    }
}

static void take_key(struct listing *l, struct bytes key, enum avo_kind kind)
{
    const struct batch *b = l->call->batch;
    const struct copy *k = l->is_merged && b->copies != nullptr ? batch_find_copy(b, key) : NULL;

    report_changes(l, key);
    if (k == NULL || !k->cell.has_new_value) {
        report(l, key, kind);
    }
    if (l->scan.txn != nullptr) {
        b->ranges->passed_n++;
    }
    if (l->scan.txn != NULL && b->ranges->listed_n < LISTED_KEYS_MAX &&
        session_may(l->call->session, ACCESS_READ, key_name(key))) {
        key_list_add(&b->ranges->listed, key);
        b->ranges->listed_n++;
    }
}

/* An alias whose value does not have its name is listed as it is. */
static void take_alias(struct listing *l, const struct scan_entry *entry)
{
    struct batch *b = l->call->batch;
    struct buffer extended = {.memory = &b->memory};
    struct named_value v;

    if (named_value_decode(entry->value, &v) && v.name.n <= LONG_KEY_MAX &&
        bytes_equal(
            key_in_store(stored_key_append(b->engine, l->wanted->database, v.name, &extended)),
            entry->key)) {
        take_key(l, buffer_bytes(&extended), v.kind);
    } else {
        take_key(l, entry->key, KIND_ALIASED);
    }
    buffer_clear(&extended);
}

static void on_found(struct scan *s, const struct scan_entry *entry)
{
    struct listing *l = (struct listing *)s;
    const struct bytes key = key_in_store(entry->key);
    const bool is_skipped = l->skips_start && bytes_equal(key, l->start);
    const enum avo_kind kind = kind_at(entry->key, entry->kind);
    const bool needs_name = kind == KIND_ALIASED && l->needs_names && !is_skipped;

    l->fetched_n++;
    if (l->weighs) {
        l->call->batch->ranges->passed_bytes += entry->key.n + entry->value.n;
    }
    if (l->first_alias == 0 && (needs_name || l->fetched_n == s->options.limit)) {
        l->last = (struct bytes){memcpy(l->last_room, key.p, key.n), key.n};
    }
    if (needs_name && l->reads_values) {
        take_alias(l, entry);
    } else if (needs_name) {
        l->first_alias = l->first_alias == 0 ? l->fetched_n : l->first_alias;
        l->last_alias = l->fetched_n;
    } else if (!is_skipped && l->first_alias == 0) {
        take_key(l, entry->key, kind);
    }
}

static bool is_too_heavy(const struct listing *l)
{
    return l->weighs && l->call->batch->ranges->passed_bytes > FLUSHED_BYTES_MAX;
}

static bool may_end(struct scan *s, struct bytes position)
{
    const struct listing *l = (struct listing *)s;
    const struct key_scan *wanted = l->wanted;

    return is_too_heavy(l) || (s->txn == NULL && l->first_alias == 0 && wanted->may_end != NULL &&
                               wanted->may_end(wanted->arg, position));
}

static void on_done(struct scan *s, enum avo_status status)
{
    const struct listing *l = (struct listing *)s;

    if (status == AVO_NOT_FOUND) {
        status = is_too_heavy(l) ? AVO_TOO_BIG : AVO_OK;
    }
    batch_note_answer(l->call->batch, status);
}

/* False: the batch has failed. */
static bool scan_store(struct listing *l, uint64_t limit)
{
    struct batch *b = l->call->batch;

    l->scan.options =
        (struct avo_scan_options){.prefix = l->prefix.p,
                                  .prefix_len = l->prefix.n,
                                  .start = l->start.p,
                                  .start_len = l->start.n,
                                  .limit = limit,
                                  .flags = l->reads_values || l->weighs ? AVO_SCAN_VALUES : 0};
    l->fetched_n = l->first_alias = 0;
    scan_start(&l->scan, b->engine, b->user);
    batch_expect_answer(b);
    return evaluation_wait(b) && !call_has_failed(l->call);
}

static void on_drawn(struct scan *s, const struct scan_entry *entry)
{
    struct listing *l = (struct listing *)s;

    l->start = (struct bytes){memcpy(l->start_room, entry->key.p, entry->key.n), entry->key.n};
    l->fetched_n++;
}

/* SCAN-14: a commit validates only a range whose start is known. False: no key was drawn. */
static bool draw_start(struct listing *l)
{
    bool is_good;

    l->scan.found = on_drawn;
    is_good = scan_store(l, 1);
    l->scan.found = on_found;
    l->scan.is_random = false;
    return is_good && l->fetched_n != 0;
}

bool call_scans_atomically(const struct call *c)
{
    return c != c->batch->evaluation->step || c->scan_way == SCAN_IN_TRANSACTION ||
           c->scan_way == SCAN_IN_TRANSACTION_IF_SMALL;
}

bool call_scan_snapshot(struct call *c, const struct key_scan *wanted, bool reads_values,
                        bool *ret_lacks_names)
{
    struct listing l = {
        .scan = {.found = on_found, .done = on_done, .is_of_command = true, .is_snapshot = true},
        .call = c,
        .wanted = wanted,
        .left = UINT64_MAX,
        .reads_values = reads_values};
    bool is_good;

    CHECK(!call_scans_atomically(c));
    c->batch->purpose = PURPOSE_ATOMIC;
    l.prefix = key_space_join(wanted->database, wanted->prefix, l.prefix_room);
    l.needs_names = access_lacks_key(&c->batch->user->copied.access, ACCESS_READ, l.prefix) == 0;
    is_good = scan_store(&l, 0);
    *ret_lacks_names = l.first_alias != 0;
    return is_good;
}

bool call_scan(struct call *c, const struct key_scan *wanted)
{
    struct batch *b = c->batch;
    struct listing l = {
        .scan = {.found = on_found, .may_end = may_end, .done = on_done, .is_of_command = true},
        .call = c,
        .wanted = wanted,
        .left = wanted->limit,
        .is_merged = call_scans_atomically(c),
        .changed.memory = &b->memory};
    uint64_t limit;
    bool is_good;

    l.prefix = key_space_join(wanted->database, wanted->prefix, l.prefix_room);
    l.start = key_space_join(wanted->database, wanted->start, l.start_room);
    l.skips_start = wanted->skips_start || l.start.n > KEY_MAX;
    l.start.n = l.start.n < KEY_MAX ? l.start.n : KEY_MAX;
    if (l.prefix.n > KEY_MAX || call_has_failed(c)) {
        return !call_has_failed(c);
    }
    if (call_scans_atomically(c) && !batch_has_plant(b, GATEWAY_PLANT_SCAN_UNCHECKED)) {
        if (!join_transaction(b, l.prefix)) {
            return false;
        }
        l.scan.txn = &b->txn;
    }
    l.scan.is_random = wanted->starts_at_random;
    if (l.scan.is_random && l.is_merged && !draw_start(&l)) {
        return !call_has_failed(c);
    }
    if (l.is_merged) {
        gather_changes(&l);
    }
    l.needs_names = (call_scans_atomically(c) || (c->command->flags & COMMAND_NO_VALUE) == 0) &&
                    access_lacks_key(&b->user->copied.access, ACCESS_READ, l.prefix) == 0;
    l.weighs = l.scan.txn != nullptr && l.needs_names && c->writes &&
               c->scan_way == SCAN_IN_TRANSACTION_IF_SMALL;
    limit = l.left + l.skips_start;
    while ((is_good = scan_store(&l, limit)) && l.left > 0 &&
           (l.fetched_n == limit || l.first_alias != 0)) {
        l.start = (struct bytes){memcpy(l.start_room, l.last.p, l.last.n), l.last.n};
        limit = l.first_alias != 0 ? l.last_alias - l.first_alias + 1
                : l.reads_values   ? l.left + 1
                                   : 2 * limit;
        l.reads_values = l.first_alias != 0;
        l.scan.is_random = false;
        l.skips_start = !l.reads_values;
    }
    if (is_good) {
        report_changes(&l, (struct bytes){0});
    }
    elements_fini(&l.changed);
    return is_good;
}

/* ---- several databases at once ---- */

struct probe {
    struct scan scan; /* It comes first, so that the scan leads back here. */
    struct batch *batch;
    unsigned space;
    bool has_key;
    uint8_t prefix_room[KEY_SPACE_HEAD_LEN + ACCESS_PREFIXES_MAX];
};

static void on_probe_found(struct scan *s, const struct scan_entry *)
{
    ((struct probe *)s)->has_key = true;
}

static void on_probe_done(struct scan *s, enum avo_status status)
{
    batch_note_answer(((struct probe *)s)->batch, status == AVO_NOT_FOUND ? AVO_OK : status);
}

bool call_find_databases(struct call *c, struct bytes prefix, uint32_t wanted, uint32_t *databases)
{
    struct batch *b = c->batch;
    const unsigned n = (unsigned)__builtin_popcount(wanted);
    struct probe *probes = memory_take(&b->memory, n * sizeof(*probes));
    bool is_good = probes != nullptr;

    CHECK(call_scans_atomically(c) && prefix.n <= ACCESS_PREFIXES_MAX);
    for (unsigned d = 0; is_good && d < n; d++, wanted &= wanted - 1) {
        struct probe *p = &probes[d];

        p->space = (unsigned)__builtin_ctz(wanted);
        const struct bytes stored = key_space_join(p->space, prefix, p->prefix_room);

        p->batch = b;
        p->has_key = false;
        p->scan = (struct scan){.txn = &b->txn,
                                .options = {.prefix = stored.p, .prefix_len = stored.n, .limit = 1},
                                .is_of_command = true,
                                .found = on_probe_found,
                                .done = on_probe_done};
        is_good = !call_has_failed(c) && join_transaction(b, stored);
    }
    for (unsigned d = 0; is_good && d < n; d++) {
        scan_start(&probes[d].scan, b->engine, b->user);
        batch_expect_answer(b);
    }
    is_good = is_good && evaluation_wait(b) && !call_has_failed(c);
    for (unsigned d = 0; is_good && d < n; d++) {
        *databases |= (uint32_t)probes[d].has_key << probes[d].space;
    }
    memory_give(&b->memory, probes, n * sizeof(*probes));
    return is_good;
}
