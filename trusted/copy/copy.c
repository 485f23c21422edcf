// SPDX-License-Identifier: Apache-2.0
/* The member that copies: the phases of its streams, and taking their pages over. */
#include "common/check.h"
#include "trusted/copy/copy_internal.h"
#include "trusted/store/store_slice.h"

enum { LIST_KEYS_MIN = 16 };
enum { SLICE_QUESTIONS = 2, SLICE_QUESTION_NS = 2000000, SLICE_WAIT_NS = 20000000 };

static const uint64_t COPY_RETRY_NS = UINT64_C(5000000);
static const uint64_t COPY_WAIT_NS = UINT64_C(200000000); /* for memory, or for a repair there */
/* The host takes 2 s to free the space that a former journal had reserved. */
static const uint64_t CACHE_WAIT_NS = UINT64_C(3000000000);

void copy_begin(struct copy *c, const struct copy_member *own, struct copy_budget *budget,
                uint8_t voters, uint8_t self)
{
    uint8_t n = (uint8_t)__builtin_popcount(voters);

    *c = (struct copy){.own = *own, .budget = budget};
    c->majority = (uint8_t)(n / 2 + 1);
    c->need = (uint8_t)(c->majority - (voters >> self & 1));
    c->number = abd_copy_number(own->abd);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        c->streams[i].witness = (uint8_t)(1U << i);
        c->streams[i].wanted = i != self && (voters >> i & 1) != 0;
        c->streams[i].list_keys = copy_limits(own)->copy_keys;
    }
}

void copy_from_all(struct copy *c, uint8_t places)
{
    c->need = (uint8_t)__builtin_popcount(places);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        struct copy_stream *s = &c->streams[i];

        s->witness = s->wanted ? s->witness : 0; /* EXP-6 counts voters only. */
        s->wanted = (places >> i & 1) != 0;
    }
}

bool copy_is_complete(const struct copy *c)
{
    return c->complete_n >= c->need;
}

/* A voter begins its repair when a page meets the damaged value, so the second pass gets it. */
enum err copy_waits_for(const struct copy *c)
{
    enum { PASSES_WITHOUT_REPAIR = 2 };
    unsigned usable_n = 0;

    if (c->err != OK && c->err != ERR_INTEGRITY) {
        return c->err;
    }
    for (const struct copy_stream *s = c->streams; s < c->streams + NODES_MAX; s++) {
        usable_n += s->wanted && s->passes_behind < PASSES_WITHOUT_REPAIR;
    }
    return usable_n < c->need ? ERR_INTEGRITY : OK;
}

/* The first stream brings the values, and so weighs more than those that only compare. */
uint64_t copy_finished_keys(const struct copy *c)
{
    uint64_t most = 0;

    for (const struct copy_stream *s = c->streams; s < c->streams + NODES_MAX; s++) {
        most = s->compared > most ? s->compared : most;
    }
    return c->need == 0 ? 0 : lesser(most, (most + c->compared / c->need) / 2);
}

void copy_swap(struct copy *c, uint8_t a, uint8_t b)
{
    uint8_t *p = (uint8_t *)&c->streams[a], *q = (uint8_t *)&c->streams[b];

    for (size_t i = 0; i < sizeof(c->streams[a]); i++) {
        uint8_t moved = p[i];

        p[i] = q[i];
        q[i] = moved;
    }
}

void copy_peer(struct copy *c, uint8_t peer, uint8_t member, bool up)
{
    c->streams[peer].member = member;
    c->streams[peer].up = up;
}

void copy_stop(struct copy *c)
{
    for (struct copy_stream *s = c->streams; s < c->streams + NODES_MAX; s++) {
        for (unsigned i = 0; i < s->ranges_n; i++) {
            if (s->ranges[i]->is_asked) {
                copy_range_end_question(c, s, s->ranges[i]);
            }
        }
        s->up = false;
    }
}

void copy_end(struct copy *c)
{
    copy_stop(c);
    for (struct copy_stream *s = c->streams; s < c->streams + NODES_MAX; s++) {
        while (s->ranges_n > 0) {
            copy_range_close(c, s, s->ranges[0]);
        }
    }
}

/* ---- questions ---- */

static bool is_at_work(const struct copy_stream *s)
{
    return s->wanted && s->up && s->phase != COPY_COMPLETE && (s->leads || !copy_is_by_ranges(s));
}

/* GROW-17: a question about a slice takes processor time rather than bandwidth, so more of them at
 * once would only queue in front of the clients. Questions to a stalled voter stop nobody. */
static bool awaits_other_slices(const struct copy *c, const struct copy_stream *s, uint64_t now_ns)
{
    return copy_is_by_ranges(s) && store_base(c->own.store) != c->own.store &&
           c->budget->asked_n >= SLICE_QUESTIONS + s->rtt_ns / SLICE_QUESTION_NS &&
           now_ns - c->budget->asked_ns < SLICE_WAIT_NS;
}

static enum err ask(struct copy *c, struct copy_stream *s, uint64_t now_ns,
                    struct copy_question *ret)
{
    if (awaits_other_slices(c, s, now_ns)) {
        s->not_before_ns = s->asked_n == 0 ? now_ns + COPY_RETRY_NS : s->not_before_ns;
        return ERR_BUSY;
    }
    if (s->ranges_n == 0) {
        if (copy_range_open(c, s, (struct bytes){s->behind_key, s->behind_len}) == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        s->behind = false;
        s->behind_len = 0;
    }
    return copy_range_ask(c, s, now_ns, ret);
}

bool copy_next(struct copy *c, uint64_t now_ns, struct copy_question *ret)
{
    copy_lead_review(c, now_ns);
    for (uint8_t i = 0; i < NODES_MAX && !copy_is_complete(c); i++) {
        struct copy_stream *s = &c->streams[i];
        enum err err =
            is_at_work(s) && s->not_before_ns <= now_ns ? ask(c, s, now_ns, ret) : ERR_BUSY;

        if (err == OK) {
            ret->peer = i;
            return true;
        }
        if (err != ERR_BUSY && s->asked_n == 0) {
            c->err = err;
            s->not_before_ns = now_ns + COPY_RETRY_NS;
        }
    }
    return false;
}

uint64_t copy_deadline(const struct copy *c)
{
    uint64_t at;

    if (copy_is_complete(c)) {
        return UINT64_MAX;
    }
    at = copy_lead_deadline(c);
    for (const struct copy_stream *s = c->streams; s < c->streams + NODES_MAX; s++) {
        if (is_at_work(s) && s->asked_n == 0 && s->not_before_ns < at) {
            at = s->not_before_ns;
        }
    }
    return at;
}

/* ---- entries ---- */

/* The stream will begin again in front of this page: not all of it could be taken over. */
static void come_back(struct copy_stream *s, const struct copy_range *r)
{
    const struct bytes after = copy_bound_bytes(&r->after);

    if (!s->behind || bytes_compare(after, (struct bytes){s->behind_key, s->behind_len}) < 0) {
        s->behind = true;
        s->behind_len = r->after.n;
        bytes_copy(s->behind_key, after);
    }
}

/* MISMATCH: its base is not here. */
static enum err take_accepted(struct copy *c, const struct copy_entry *e)
{
    const struct abd_rmw_item item = {.base = e->tag,
                                      .op = e->op,
                                      .name = e->name,
                                      .ballot = e->ballot,
                                      .tombstone = e->tombstone,
                                      .headed = e->headed,
                                      .key = e->key,
                                      .value = e->value};

    return abd_rmw_import(c->own.abd, &item);
}

static void count_compared(struct copy *c, struct copy_stream *s, bool counts)
{
    s->compared += counts;
    c->compared += counts;
}

static enum err take_value(struct copy *c, struct copy_stream *s, const struct copy_entry *e)
{
    const struct abd_copied copied = {.tag = e->tag,
                                      .tombstone = e->tombstone,
                                      .headed = e->headed,
                                      .key = e->key,
                                      .value = e->value,
                                      .name = e->name,
                                      .witness = s->witness,
                                      .witnesses_needed = c->majority,
                                      .copy = c->number};
    bool applied = false;
    enum err err;

    if (e->is_timer) {
        abd_copy_in_timer(c->own.abd, &copied);
        return OK;
    }
    err = abd_copy_in(c->own.abd, &copied, &applied);
    c->keys += applied;
    count_compared(c, s, applied);
    return err;
}

/* DUR-32: an entry never meets the cached value of its key, and the cache gives way if both do not
 * fit. */
static enum err make_way(struct copy *c, const struct copy_entry *e)
{
    TRY(copy_cache_drop(c->own.cache, c->own.store, e->key));
    if (store_admit(c->own.store, e->key, STORE_NEED_PEER, e->value.n) != OK) {
        copy_cache_clear(c->own.cache, c->own.store);
    }
    return OK;
}

/* An error means that the entry must come again. */
static enum err take(struct copy *c, struct copy_stream *s, const struct copy_range *r,
                     const struct copy_entry *e)
{
    struct store_entry own = {0};
    enum err err;

    if (copy_has_cache(c)) {
        TRY(make_way(c, e));
    }
    if (e->damaged) {
        if (store_find(c->own.store, e->key, &own) != OK || tag_compare(own.tag, e->tag) < 0) {
            come_back(s, r);
        }
        return OK;
    }
    err = e->accepted ? take_accepted(c, e) : take_value(c, s, e);
    c->bytes += e->accepted || e->is_timer ? 0 : e->value.n;
    if (e->accepted && err == ERR_MISMATCH) { /* The base is damaged there. */
        come_back(s, r);
        err = OK;
    }
    c->err = err;
    return err;
}

/* ---- what the voter says of the listed keys (MEM-34) ---- */

struct list_cursor {
    struct reader rest;
    struct copy_held item; /* that was read last */
};

static struct bytes key_at(const struct list_cursor *l)
{
    return (struct bytes){l->item.key, l->item.key_len};
}

/* Takes the entry as if the voter had sent it in full. Its value so far is the voter's head. */
static enum err confirm(struct copy *c, struct copy_stream *s, struct copy_entry e,
                        struct mbytes value)
{
    /* Writing over the cached value is cheaper than removing it first. But a name is compared with
     * the tag that is held, and a tag without a timestamp would lose. */
    const bool overwrites = !is_named(&e.name) && e.tag.ts != 0;
    const uint64_t keys = c->keys;

    TRY(store_read(c->own.store, e.key, value, &(struct store_entry){0}));
    if (e.headed) {
        TRY(value_head_is_legal((struct bytes){value.p, value.n}) ? OK : ERR_MALFORMED);
        memcpy(value.p, e.value.p, VALUE_STOPWATCH_LEN);
    }
    e.value = (struct bytes){value.p, value.n};
    if (!overwrites) {
        TRY(copy_cache_drop(c->own.cache, c->own.store, e.key));
    }
    TRY(take_value(c, s, &e));
    if (c->keys == keys) {
        return copy_cache_drop(c->own.cache, c->own.store, e.key);
    }
    c->own.cache->n -= overwrites && copy_has_cache(c);
    c->reused++;
    return OK;
}

/* BUSY: the value has left the cache since it was listed, so the page must come again. */
static enum err take_matched(struct copy *c, struct copy_stream *s, struct tag listed,
                             struct copy_entry e)
{
    struct store_entry own = {.tag = listed};
    struct mbytes value;

    if (copy_tag_is_cached(listed) && store_find(c->own.store, e.key, &own) != OK) {
        return ERR_BUSY;
    }
    if (!copy_tag_is_cached(own.tag)) {
        TRY(tag_compare(own.tag, e.tag) >= 0 ? OK : ERR_BUSY);
        count_compared(c, s, true);
        e.is_timer = true;
        return e.headed ? take_value(c, s, &e) : OK;
    }
    CHECK(tag_compare(own.tag, listed) == 0);
    value = (struct mbytes){heap_alloc_brief(c->own.heap, own.value_len + 1U), own.value_len};
    c->err = value.p == NULL ? ERR_ENCLAVE_MEMORY : confirm(c, s, e, value);
    heap_free(c->own.heap, value.p, value.n + 1);
    return c->err;
}

/* DUR-31: the voter has passed this item without confirming it. */
static enum err pass_item(struct copy *c, struct copy_stream *s, const struct list_cursor *l)
{
    if (!copy_tag_is_cached(l->item.tag)) {
        count_compared(c, s, true);
        return OK;
    }
    if (planted(c->own.plants, ABD_PLANT_CACHE_STAYS)) {
        (void)take_matched(c, s, l->item.tag,
                           (struct copy_entry){.key = key_at(l), .tag = {.ts = 1, .writer = 1}});
    }
    c->dropped++;
    return copy_cache_drop(c->own.cache, c->own.store, key_at(l));
}

/* An empty `high` is above all keys. */
static enum err pass_items(struct copy *c, struct copy_stream *s, struct list_cursor *l,
                           struct bytes high)
{
    while (copy_held_get(&l->rest, &l->item) &&
           (high.n == 0 || bytes_compare(key_at(l), high) <= 0)) {
        TRY(pass_item(c, s, l));
    }
    return OK;
}

/* *ret gets what moves the range on: key, tag and `follows`. */
static enum err take_match(struct copy *c, struct copy_stream *s, struct list_cursor *l,
                           struct reader *from, struct copy_entry *ret)
{
    uint8_t head[VALUE_HEAD_LEN];
    struct copy_entry e;
    struct copy_match m;

    TRY(c->secret != NULL && copy_match_get(from, &m) ? OK : ERR_MALFORMED);
    for (uint32_t i = 0; i < m.skipped; i++) {
        TRY(copy_held_get(&l->rest, &l->item) ? pass_item(c, s, l) : ERR_MALFORMED);
    }
    if (!copy_held_get(&l->rest, &l->item) || copy_tag_is_cached(m.tag) ||
        tag_is_zero(m.tag) == copy_tag_is_cached(l->item.tag)) {
        return ERR_MALFORMED;
    }
    *ret = (struct copy_entry){.key = key_at(l),
                               .tag = tag_is_zero(m.tag) ? l->item.tag : m.tag,
                               .headed = m.headed,
                               .follows = m.follows,
                               .name = m.name};
    value_head_encode(&(struct value_head){.watch = {.ends_ms = m.left_ms, .heard_ms = m.age_ms},
                                           .since = m.since},
                      head);
    e = *ret;
    e.value = (struct bytes){head, sizeof(head)};
    return take_matched(c, s, l->item.tag, e);
}

/* ---- pages ---- */

/* A list that is longer than a page reaches is sent in vain, and a short one shortens the page. */
static void adapt_list(const struct copy *c, struct copy_stream *s, const struct copy_range *r,
                       bool is_last)
{
    if (!is_last && s->list_keys >= 2 * LIST_KEYS_MIN) {
        s->list_keys /= 2;
    } else if (is_last && r->is_list_full && 2 * s->list_keys <= copy_limits(&c->own)->copy_keys) {
        s->list_keys *= 2;
    }
}

/* Takes the entries over and moves the range on. *ret_done: nothing is left of it. */
static enum err take_entries(struct copy *c, struct copy_stream *s, struct copy_range *r,
                             const struct peer_answer *m, struct bytes *ret_middle, bool *ret_done)
{
    struct copy_range_page page = {.entries = m->value};
    struct list_cursor list = {.rest.rest = r->held};
    struct copy_entry e = {0};
    struct copy_bound end;

    if (r->body.n > 0) {
        TRY(copy_range_page_decode(m->value, &page));
        adapt_list(c, s, r, m->last);
    }
    for (struct reader from = {.rest = page.entries}; from.rest.n > 0;) {
        if (copy_match_is_next(&from)) {
            TRY(take_match(c, s, &list, &from, &e));
        } else if (copy_entry_get(&from, &e) && !copy_tag_is_cached(e.tag)) {
            TRY(take(c, s, r, &e));
        } else {
            return ERR_MALFORMED;
        }
    }
    if (page.need > MESSAGE_MAX || (!m->last && e.key.n == 0 && page.need <= r->need)) {
        return ERR_MALFORMED; /* Such a page leads nowhere. */
    }
    r->need = page.need;
    copy_bound_set(&end, m->last ? r->reach : e.key);
    if (m->last || end.n > 0) {
        TRY(pass_items(c, s, &list, copy_bound_bytes(&end)));
    }
    if (end.n > 0) {
        r->after = end;
        r->again = !m->last && e.follows ? e.tag : (struct tag){0};
    }
    *ret_middle = page.middle;
    *ret_done = m->last && r->reach.n == 0;
    return OK;
}

static enum err take_page(struct copy *c, struct copy_stream *s, struct copy_range *r,
                          const struct peer_answer *m, struct bytes *ret_middle, bool *ret_done)
{
    const uint64_t put_off_n = abd_notes_put_off(c->own.abd);
    uint64_t end = r->again.ts;

    if (s->phase == COPY_ABSENT || s->phase == COPY_KEYS) {
        return take_entries(c, s, r, m, ret_middle, ret_done);
    }
    c->err = s->phase == COPY_GC ? abd_gc_import(c->own.abd, m->value)
                                 : abd_notes_import(c->own.abd, m->value, &end);
    TRY(c->err);
    r->again.ts = end;
    *ret_done = m->last;
    s->lacks_notes |= abd_notes_put_off(c->own.abd) != put_off_n;
    if (m->last && s->lacks_notes) { /* Each pass takes at least one more link of every chain. */
        s->lacks_notes = *ret_done = false;
        r->again.ts = 0;
    }
    return OK;
}

/* The next phase; or the keys again, if values are missing that the voter is about to repair. */
static void end_phase(struct copy *c, struct copy_stream *s, uint64_t now_ns)
{
    if (s->phase == COPY_KEYS && copy_has_cache(c)) {
        c->own.cache->n = 0; /* Its pages have confirmed or dropped every cached value. */
    }
    if (s->phase == COPY_KEYS && s->behind) {
        s->not_before_ns = now_ns + COPY_WAIT_NS;
        s->passes_behind++;
        copy_lead_yield(c, s, now_ns);
        return;
    }
    s->passes_behind = 0;
    s->phase++;
    s->behind_len = 0;
    if (s->phase == COPY_NOTES && !abd_has_notes(c->own.abd)) {
        s->phase++;
    }
    if (s->phase == COPY_COMPLETE) {
        c->complete_n++;
        c->err = OK;
    }
}

/* DUR-32, after a page that could not be taken. A shortage may pass by itself. */
static void review_cache(struct copy *c, uint64_t now_ns)
{
    if (c->short_until_ns == 0) {
        c->short_until_ns = now_ns + CACHE_WAIT_NS;
    }
    if (c->err == ERR_INTEGRITY || now_ns >= c->short_until_ns) {
        copy_cache_clear(c->own.cache, c->own.store);
    }
}

void copy_on_answer(struct copy *c, uint64_t now_ns, uint8_t peer, uint32_t ticket,
                    const struct peer_answer *m)
{
    struct copy_stream *s = &c->streams[peer];
    struct copy_range *r = copy_range_asked(s, ticket);
    bool is_page = m != NULL && m->kind == PEER_PAGE, is_done = false;
    struct bytes middle = {0};

    if (r == NULL) {
        return;
    }
    s->has_failed = !is_page || take_page(c, s, r, m, &middle, &is_done) != OK;
    copy_range_end_question(c, s, r);
    if (s->has_failed) {
        if (is_page && c->err != OK && copy_has_cache(c)) {
            review_cache(c, now_ns);
        }
        s->not_before_ns = now_ns + (is_page ? COPY_WAIT_NS : COPY_RETRY_NS);
        return;
    }
    s->progress_ns = now_ns;
    c->short_until_ns = 0;
    copy_lead_note_answer(s, now_ns - r->asked_ns);
    if (!is_done) {
        (void)copy_range_split(c, s, r, middle);
        return;
    }
    copy_range_close(c, s, r);
    if (s->ranges_n == 0) {
        end_phase(c, s, now_ns);
    }
}
