// SPDX-License-Identifier: Apache-2.0
/* Scans that no application sees: the validation of ranges (TXN-9), and sweeps (TXN-12). */
#include "client/txn/txn_internal.h"

enum { WALKERS_MAX = 4 };

/* Reads the pages of one part after another. */
struct walker {
    struct job job;
    struct txn_range *range;
    uint32_t part;
    uint16_t next_n; /* 0: at the beginning of the part */
    uint8_t next[BOUND_MAX];
};

/* What one reading of a range has found. */
struct pass {
    uint64_t sums[BATCH_TOMBSTONE + 1];
    uint32_t gc[PARTS_MAX]; /* the earliest of the part's pages */
    bool has_page[PARTS_MAX];
};

struct txn_range {
    struct txn_range *next;
    struct txn *txn;
    struct pass before, now;
    uint32_t parts_n, next_part;
    uint16_t low_n, high_n;
    bool is_covered, has_spaces;
    uint8_t low[BOUND_MAX], high[BOUND_MAX];
    struct walker walkers[];
};

static uint16_t copy_bound(uint8_t to[static BOUND_MAX], struct bytes from)
{
    if (from.n != 0) {
        memcpy(to, from.p, from.n);
    }
    return (uint16_t)from.n;
}

/* Takes the next part of those from *next on. Returns false if there is none. */
static bool take_part(const struct txns *x, struct walker *w, uint32_t *next)
{
    uint32_t shard, group;

    w->next_n = 0;
    while (*next < core_parts(x->config.core)) {
        w->part = (*next)++;
        if (core_part(x->config.core, w->part, &shard, &group)) {
            return true;
        }
    }
    return false;
}

static enum err ask_page(struct txns *x, struct walker *w, struct scan_ask *m, uint32_t timeout_ms)
{
    uint8_t body[SCAN_ASK_MAX];
    struct core_request q = {.op = CLIENT_SCAN, .timeout_ms = timeout_ms};

    m->keys_max = BATCH_KEYS_MAX;
    m->bytes_max = BATCH_BYTES;
    m->low = w->next_n == 0 ? m->low : (struct bytes){w->next, w->next_n};
    q.value = (struct bytes){body, scan_ask_encode(m, false, (struct mbytes){body, sizeof(body)})};
    return core_part(x->config.core, w->part, &q.shard, &q.group) ? txn_job_submit(x, &w->job, &q)
                                                                  : ERR_CONFLICT;
}

static enum err take_page(struct walker *w, const struct core_completion *done,
                          struct scan_page *ret)
{
    TRY(done->status);
    if (scan_page_decode(done->value, false, ret) != OK ||
        (ret->more && bytes_compare(ret->next, (struct bytes){w->next, w->next_n}) <= 0)) {
        return ERR_UNAVAILABLE;
    }
    w->next_n = copy_bound(w->next, ret->next);
    return OK;
}

/* ---- ranges ---- */

static uint32_t walkers_for(uint32_t parts_n)
{
    return parts_n < WALKERS_MAX ? parts_n : WALKERS_MAX;
}

enum err txn_range_open(struct txn *t, struct txn_range **ret)
{
    uint32_t parts_n = core_parts(t->txns->config.core);
    struct txn_range *r;

    if (t->state != TXN_RUNNING) {
        return t->failure != OK ? t->failure : ERR_USAGE;
    }
    r = txn_alloc(t, sizeof(*r) + walkers_for(parts_n) * sizeof(struct walker));
    if (r == NULL) {
        txn_spoil(t, ERR_FULL);
        return ERR_FULL;
    }
    memset(r, 0, sizeof(*r));
    r->next = t->ranges;
    r->txn = t;
    r->parts_n = parts_n;
    t->ranges = *ret = r;
    return OK;
}

void txn_range_take_spaces(struct txn_range *r)
{
    r->has_spaces = true;
}

/* COL-12 */
static bool is_later(uint32_t gc, uint32_t than)
{
    return gc != than && gc != 0 && (than == 0 || gc - than < UINT32_C(1) << 31);
}

static void note_page(struct pass *p, uint32_t part, const struct scan_page *page)
{
    if (!p->has_page[part] || is_later(p->gc[part], page->gc)) {
        p->has_page[part] = true;
        p->gc[part] = page->gc;
    }
}

static void note_item(const struct txns *x, struct pass *p, const struct batch_item *item)
{
    uint8_t text[sizeof(uint64_t) + TAG_WIRE_LEN];
    struct writer w = {.to = {text, sizeof(text)}};

    put_u64(&w, siphash(x->digest_key, item->key));
    put_tag(&w, item->tag);
    p->sums[item->state] += siphash(x->digest_key, (struct bytes){text, sizeof(text)});
}

void txn_range_page(struct txn_range *r, uint32_t part, const struct scan_page *page)
{
    if (r->txn->state == TXN_RUNNING) { /* Otherwise it was fetched ahead in vain. */
        note_page(&r->before, part, page);
    }
}

void txn_range_item(struct txn_range *r, const struct batch_item *item)
{
    note_item(r->txn->txns, &r->before, item);
}

void txn_range_cover(struct txn_range *r, struct bytes low, struct bytes high)
{
    r->low_n = copy_bound(r->low, low);
    r->high_n = copy_bound(r->high, high);
    r->is_covered = (high.n == 0 || bytes_compare(low, high) < 0) &&
                    !txn_has_plant(r->txn, CORE_PLANT_TXN_NO_RANGES);
}

bool txn_ranges_next_prefix(const struct txn *t, const struct txn_range **at, struct bytes *ret)
{
    const struct txn_range *r = *at == NULL ? t->ranges : (*at)->next;
    size_t n = 0;

    while (r != NULL && !r->is_covered) {
        r = r->next;
    }
    if (r == NULL) {
        return false;
    }
    while (n < r->low_n && n < r->high_n && r->low[n] == r->high[n]) {
        n++;
    }
    /* The range from "ab" up to "ac" has the prefix "ab", and that from "a\xff" up to "b" has
     * the prefix "a\xff". */
    if (n + 1 == r->high_n && n < r->low_n && r->low[n] + 1 == r->high[n]) {
        do {
            n++;
        } while (n < r->low_n && r->low[n] == UINT8_MAX);
    }
    *at = r;
    *ret = (struct bytes){r->low, n};
    return true;
}

static enum err submit_page(struct txns *x, struct job *j)
{
    struct walker *w = (struct walker *)j;
    const struct txn_range *r = w->range;
    struct scan_ask m = {.versions = true,
                         .spaces = r->has_spaces,
                         .own = j->txn->rank.ticket,
                         .low = {r->low, r->low_n},
                         .high = {r->high, r->high_n}};

    return ask_page(x, w, &m, txn_time_left(j->txn));
}

static void page_came(struct txns *x, struct job *j, const struct core_completion *done);
static const struct job_kind read_page = {submit_page, page_came};

static void page_came(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct walker *w = (struct walker *)j;
    struct txn_range *r = w->range;
    struct txn *t = j->txn;
    struct scan_page page;
    struct batch_item item;
    enum err err = take_page(w, done, &page);

    if (err != OK) {
        txn_fail(t, err, done->lacks);
        return;
    }
    t->is_unproven |= is_later(page.dropped, r->before.gc[w->part]) &&
                      !is_later(page.dropped, page.gc) &&
                      !txn_has_plant(t, CORE_PLANT_TXN_ANY_DROP);
    note_page(&r->now, w->part, &page);
    while (batch_list_next(&page.list, &item)) {
        note_item(x, &r->now, &item);
    }
    if (page.more) { /* A range may be of any length, so the time counts for each page. */
        t->deadline_at_ns = x->now_ns + t->timeout_ms * UINT64_C(1000000);
    }
    if (page.more || take_part(x, w, &r->next_part)) {
        txn_job_start(x, t, j, &read_page);
    }
}

void txn_ranges_validate(struct txn *t)
{
    for (struct txn_range *r = t->ranges; r != NULL; r = r->next) {
        memset(&r->now, 0, sizeof(r->now));
        r->next_part = 0;
        for (uint32_t i = 0; r->is_covered && i < walkers_for(r->parts_n); i++) {
            r->walkers[i].range = r;
            if (take_part(t->txns, &r->walkers[i], &r->next_part)) {
                txn_job_start(t->txns, t, &r->walkers[i].job, &read_page);
            }
        }
    }
}

bool txn_ranges_hold(struct txn *t)
{
    for (struct txn_range *r = t->ranges; r != NULL; r = r->next) {
        if (!r->is_covered) {
            continue;
        }
        if (r->now.sums[BATCH_LIVE] != r->before.sums[BATCH_LIVE] ||
            r->parts_n != core_parts(t->txns->config.core)) {
            return false;
        }
        t->is_unproven |= r->now.sums[BATCH_TOMBSTONE] != r->before.sums[BATCH_TOMBSTONE];
        r->before = r->now;
    }
    return true;
}

/* ---- sweeps ---- */

struct listed {
    struct listed *next;
    uint32_t rmwc;
    uint8_t key[TXN_RECORD_KEY_LEN];
};

/* It scans all keys, clears the records that the sweep before has listed, and lists them anew. */
struct sweep {
    struct walker walker;
    struct event end;
    struct listed *records;
    uint32_t records_n, next_part, timeout_ms;
    bool clears, is_listing;
};

static void drop_listed(struct txns *x)
{
    struct listed *l = x->sweep->records;

    x->sweep->records = l->next;
    x->sweep->records_n--;
    heap_free(x->config.heap, l, sizeof(*l));
}

static void list_records(struct txns *x, struct batch_list *list)
{
    struct batch_item item;

    while (batch_list_next(list, &item)) {
        bool is_record = item.state == BATCH_LIVE && txn_is_record_key(item.key);
        struct listed *l = is_record ? heap_alloc(x->config.heap, sizeof(*l)) : NULL;

        if (l != NULL) { /* One that finds no room is left to a later sweep. */
            *l = (struct listed){.next = x->sweep->records, .rmwc = item.tag.rmwc};
            memcpy(l->key, item.key.p, sizeof(l->key));
            x->sweep->records = l;
            x->sweep->records_n++;
        }
    }
}

static void end_sweep(struct txns *x, enum err status)
{
    x->sweep->end.m.status = status;
    txn_tell(x, &x->sweep->end);
}

static enum err submit_sweep(struct txns *x, struct job *j)
{
    struct scan_ask m = {0};

    if (x->sweep->is_listing || txns_have_plant(x, CORE_PLANT_TXN_SWEEPS_EARLY)) {
        m.versions = m.records = true;
        m.low = (struct bytes){(const uint8_t *)TXN_RECORD_PREFIX, TXN_PREFIX_LEN};
    } else {
        m.spaces = true;
    }
    return ask_page(x, (struct walker *)j, &m, x->sweep->timeout_ms);
}

static enum err submit_clear(struct txns *x, struct job *j)
{
    const struct listed *l = x->sweep->records;
    const struct txn_step step = {.kind = TXN_CLEAR, .flags = TXN_FORCED, .notice.number = l->rmwc};
    struct core_request q = {.key = {l->key, sizeof(l->key)}, .timeout_ms = x->sweep->timeout_ms};

    return txn_job_submit_step(x, j, &q, &step);
}

static void was_swept(struct txns *x, struct job *j, const struct core_completion *done);
static void was_cleared(struct txns *x, struct job *j, const struct core_completion *done);
static const struct job_kind sweep_page = {submit_sweep, was_swept};
static const struct job_kind clear = {submit_clear, was_cleared};

static void begin_scan(struct txns *x, bool is_listing)
{
    struct sweep *s = x->sweep;

    s->is_listing = is_listing;
    s->next_part = 0;
    (void)take_part(x, &s->walker, &s->next_part); /* Part 0 always exists. */
    txn_job_start(x, NULL, &s->walker.job, &sweep_page);
}

static void clear_next(struct txns *x, struct job *j)
{
    if (x->sweep->records != NULL) {
        txn_job_start(x, NULL, j, &clear);
    } else {
        begin_scan(x, true);
    }
}

static void was_cleared(struct txns *x, struct job *j, const struct core_completion *done)
{
    if (done->status == OK || done->status == ERR_NOT_FOUND) {
        drop_listed(x);
        clear_next(x, j);
    } else {
        end_sweep(x, done->status);
    }
}

static void was_swept(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct sweep *s = x->sweep;
    struct scan_page page;
    enum err err = take_page(&s->walker, done, &page);

    if (err == OK && s->is_listing) {
        list_records(x, &page.list);
    }
    if (err == OK && (page.more || take_part(x, &s->walker, &s->next_part))) {
        txn_job_start(x, NULL, j, &sweep_page);
    } else if (err == OK && s->clears && !s->is_listing) {
        clear_next(x, j);
    } else {
        end_sweep(x, err);
    }
}

enum err txns_sweep(struct txns *x, bool clears, uint32_t timeout_ms, uint64_t user)
{
    struct sweep *s = x->sweep != NULL ? x->sweep : heap_zalloc(x->config.heap, sizeof(*s));

    if (s == NULL) {
        return ERR_FULL;
    }
    if (x->owes_sweep) {
        return ERR_BUSY;
    }
    s->clears = clears;
    s->timeout_ms = timeout_ms;
    s->end.m = (struct txn_event){.kind = TXN_SWEPT, .user = user};
    x->sweep = s;
    x->owes_sweep = true;
    x->promised_n++;
    begin_scan(x, false);
    return OK;
}

uint32_t txns_records_left(const struct txns *x)
{
    return x->sweep == NULL ? 0 : x->sweep->records_n;
}

void txns_sweep_fini(struct txns *x)
{
    while (txns_records_left(x) != 0) {
        drop_listed(x);
    }
    heap_free(x->config.heap, x->sweep, sizeof(*x->sweep));
}
