// SPDX-License-Identifier: Apache-2.0
/* Reads the views of a snapshot, and merges them into its keys (SNAP-5 to SNAP-7). */
#include "client/snapshot/snapshot_internal.h"

#include <stdlib.h>

enum {
    POLL_MS_MIN = 4,
    POLL_MS_MAX = 32,
    BUSY_LOG_BYTES = 16 << 10, /* After so much of an undo log the next READ leaves at once. */
    PAGES_BYTES = 4 << 20,     /* for one page of each view */
    PAGE_BYTES_MIN = 8 << 10,
    SPILL_ITEMS = 256,
};

static int compare(const struct snapshot_reader *s, struct view_position a,
                   const struct kept_position *b)
{
    return view_position_compare(a, position_of(b), s->queue.is_down);
}

static void keep(struct kept_position *to, struct view_position p)
{
    to->stage = p.stage;
    to->key_len = (uint16_t)p.key.n;
    if (p.key.n != 0) {
        memmove(to->key, p.key.p, p.key.n);
    }
}

/* ---- reading ---- */

static uint32_t page_bytes(const struct snapshot_reader *s)
{
    uint32_t share = PAGES_BYTES / s->sources_n;

    if (s->config.page_bytes != 0) {
        return s->config.page_bytes;
    }
    return share < PAGE_BYTES_MIN ? PAGE_BYTES_MIN : share < BATCH_BYTES ? share : BATCH_BYTES;
}

/* A view is at most two pages ahead, and one that is behind skips what is handed out. */
static uint64_t read_source(struct snapshot_reader *s, struct source *v, uint64_t now_ns)
{
    const bool wants_page = compare(s, position_of(&v->mark), &s->position) <= 0;

    if (!wants_page && now_ns < v->poll_ns) {
        return v->poll_ns;
    }
    if (compare(s, position_of(&v->after), &s->position) < 0) {
        keep(&v->after, position_of(&s->position));
    }
    snapshot_ask(s, v,
                 &(struct view_request){.step = VIEW_READ,
                                        .taken = v->taken,
                                        .page_bytes = wants_page ? page_bytes(s) : 0,
                                        .after = position_of(&v->after)});
    return UINT64_MAX;
}

uint64_t snapshot_merge_tick(struct snapshot_reader *s, uint64_t now_ns)
{
    const enum err err = snapshot_queue_spill(&s->queue, SPILL_ITEMS);
    uint64_t due_ns = err == ERR_BUSY ? now_ns : UINT64_MAX;

    if (err != OK && err != ERR_BUSY) {
        snapshot_fail(s, err);
    }
    for (const struct snapshot_part *p = s->parts; p < s->parts + s->parts_n; p++) {
        uint32_t sound_n = 0;

        for (struct source *v = s->sources + p->first; v < s->sources + p->first + p->n; v++) {
            uint64_t at_ns = v->is_closed || v->is_asked ? UINT64_MAX : read_source(s, v, now_ns);

            due_ns = at_ns < due_ns ? at_ns : due_ns;
            sound_n += v->failure == OK;
        }
        if (sound_n < p->majority) {
            snapshot_fail(s, snapshot_blame(s, p));
        }
    }
    return due_ns;
}

static void enqueue(struct snapshot_reader *s, const struct source *v, uint8_t stage,
                    struct bytes items, bool is_logged)
{
    enum err err =
        s->phase != SNAPSHOT_READING
            ? OK
            : snapshot_queue_add(&s->queue, (uint32_t)(v - s->sources), stage, items, is_logged);

    if (err != OK) {
        snapshot_fail(s, err);
    }
}

static enum err take_log(struct snapshot_reader *s, struct source *v, struct view_batch *m)
{
    for (uint32_t i = 0; i < m->logged_n; i++, v->taken++) {
        struct bytes entry = m->items;
        struct view_item item;
        uint8_t stage;

        TRY(view_item_decode(&m->items, &item));
        entry.n -= m->items.n;
        stage = txn_is_record_key(item.key) ? VIEW_RECORDS : VIEW_KEYS;
        enqueue(s, v, stage, entry, true);
    }
    return OK;
}

static enum err take_page(struct snapshot_reader *s, struct source *v, const struct view_batch *m)
{
    struct view_position last = position_of(&v->after);

    for (struct bytes rest = m->items; rest.n != 0;) {
        struct view_item item;

        TRY(view_item_decode(&rest, &item));
        if (view_position_compare((struct view_position){last.stage, item.key}, last,
                                  s->queue.is_down) <= 0) {
            return ERR_MALFORMED;
        }
        last.key = item.key;
    }
    enqueue(s, v, last.stage, m->items, false);
    keep(&v->mark, position_of(&v->after));
    keep(&v->after,
         m->page == VIEW_LAST_PAGE ? (struct view_position){.stage = last.stage + 1U} : last);
    if (v->after.stage >= VIEW_END) {
        snapshot_close(s, v, OK);
    }
    return OK;
}

enum err snapshot_merge_answer(struct snapshot_reader *s, uint64_t now_ns, struct source *v,
                               struct bytes body)
{
    struct view_batch m;
    size_t logged_bytes;

    TRY(view_batch_decode(body, &m));
    logged_bytes = m.items.n;
    TRY(take_log(s, v, &m));
    logged_bytes -= m.items.n;
    v->poll_every_ns = logged_bytes != 0 || v->poll_every_ns == 0     ? POLL_MS_MIN * SNAPSHOT_MS
                       : v->poll_every_ns < POLL_MS_MAX * SNAPSHOT_MS ? 2 * v->poll_every_ns
                                                                      : v->poll_every_ns;
    v->poll_ns = now_ns + (m.has_more || logged_bytes >= BUSY_LOG_BYTES ? 0 : v->poll_every_ns);
    if (m.page == VIEW_NO_PAGE) {
        return m.items.n == 0 ? OK : ERR_MALFORMED;
    }
    return take_page(s, v, &m);
}

/* ---- merging ---- */

/* Up to where a majority of the part has shown everything. */
static const struct kept_position *reach_of(const struct snapshot_reader *s,
                                            const struct snapshot_part *p)
{
    const uint32_t need = planted(s->config.plants, SNAPSHOT_PLANT_READS_ONE) ? 1 : p->majority;
    const struct source *v = &s->sources[p->first];
    const struct kept_position *best = &s->horizon;

    for (uint32_t i = 0; i < p->n; i++) {
        uint32_t n = 0;

        for (uint32_t k = 0; k < p->n; k++) {
            n += compare(s, position_of(&v[k].after), &v[i].after) >= 0;
        }
        best = n >= need && compare(s, position_of(&v[i].after), best) > 0 ? &v[i].after : best;
    }
    return best;
}

/* Returns whether it has moved. */
static bool raise_horizon(struct snapshot_reader *s)
{
    const struct kept_position *least = reach_of(s, &s->parts[0]);

    for (uint32_t i = 1; i < s->parts_n && least != &s->horizon; i++) {
        const struct kept_position *reach = reach_of(s, &s->parts[i]);

        least = compare(s, position_of(reach), least) < 0 ? reach : least;
    }
    keep(&s->horizon, position_of(least));
    return least != &s->horizon;
}

static int compare_numbers(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static enum err add_ticket(struct snapshot_reader *s, uint64_t ticket)
{
    if (s->tickets_n == s->tickets_room) {
        uint64_t *grown = reallocarray(s->tickets, 2 * s->tickets_room + 64, sizeof(ticket));

        TRY(grown != NULL ? OK : ERR_FULL);
        s->tickets = grown;
        s->tickets_room = 2 * s->tickets_room + 64;
    }
    s->tickets[s->tickets_n++] = ticket;
    return OK;
}

static void move_to(struct snapshot_reader *s, struct view_position p)
{
    if (s->position.stage == VIEW_RECORDS && p.stage != VIEW_RECORDS && s->tickets_n != 0) {
        qsort(s->tickets, s->tickets_n, sizeof(uint64_t), compare_numbers);
    }
    keep(&s->position, p);
}

/* SNAP-6 */
static const struct view_version *version_of(const struct snapshot_reader *s,
                                             const struct view_item *m)
{
    bool is_committed =
        m->ticket != 0 && s->tickets_n != 0 && s->position.stage == VIEW_KEYS &&
        !planted(s->config.plants, SNAPSHOT_PLANT_IGNORES_RECORDS) &&
        bsearch(&m->ticket, s->tickets, s->tickets_n, sizeof(uint64_t), compare_numbers) != NULL;

    return is_committed ? &m->committed : &m->held;
}

/* The greatest tag of one key, and what its holders say of its life. */
struct newest {
    struct tag tag;
    uint64_t ticket, lives_ms[NODES_MAX];
    uint32_t holders_n, majority;
    size_t value_len; /* in s->value */
    uint8_t kind;
};

static enum err weigh(struct snapshot_reader *s, const struct snapshot_queued *q,
                      struct newest *best)
{
    const struct view_version *version = version_of(s, &q->item);
    int order = best->holders_n == 0 ? 1 : tag_compare(q->item.tag, best->tag);

    if (order > 0) {
        if (version->value.n > s->value_room) {
            free(s->value);
            s->value = malloc(version->value.n);
            s->value_room = s->value == NULL ? 0 : version->value.n;
            TRY(s->value != NULL ? OK : ERR_FULL);
        }
        bytes_copy(s->value, version->value);
        *best = (struct newest){.tag = q->item.tag,
                                .ticket = q->item.ticket,
                                .majority = s->parts[s->sources[q->view].part].majority,
                                .kind = version->kind,
                                .value_len = version->value.n};
    }
    if (order >= 0 && best->holders_n < NODES_MAX) {
        best->lives_ms[best->holders_n++] = version->life_ms;
    }
    return OK;
}

/* Takes all items of the key at s->position. Only the first of each view counts (SNAP-4). */
static enum err merge_key(struct snapshot_reader *s, struct newest *ret)
{
    const struct snapshot_queued *q;
    uint32_t last_view = UINT32_MAX;

    ret->holders_n = 0;
    while ((q = snapshot_queue_first(&s->queue)) != NULL &&
           compare(s, (struct view_position){q->stage, q->item.key}, &s->position) == 0) {
        if (q->view != last_view || planted(s->config.plants, SNAPSHOT_PLANT_LAST_ENTRY)) {
            TRY(weigh(s, q, ret));
        }
        last_view = q->view;
        TRY(snapshot_queue_pop(&s->queue));
    }
    return OK;
}

/* SNAP-7 */
static uint64_t life_of(struct newest *m)
{
    if (m->lives_ms[0] != VIEW_FOREVER) {
        qsort(m->lives_ms, m->holders_n, sizeof(uint64_t), compare_numbers);
    }
    return m->lives_ms[(m->holders_n < m->majority ? m->holders_n : m->majority) - 1];
}

/* One step. OK leaves ret->key empty unless it has found a key. */
static enum err step(struct snapshot_reader *s, struct snapshot_key *ret)
{
    const struct snapshot_queued *q = snapshot_queue_first(&s->queue);
    const struct view_position at = q == NULL ? (struct view_position){.stage = VIEW_END}
                                              : (struct view_position){q->stage, q->item.key};
    struct newest best;
    uint64_t life_ms;

    if (q == NULL || compare(s, at, &s->horizon) > 0) {
        move_to(s, position_of(&s->horizon));
        return s->horizon.stage >= VIEW_END ? ERR_NOT_FOUND : raise_horizon(s) ? OK : ERR_BUSY;
    }
    if (compare(s, at, &s->position) <= 0) {
        return snapshot_queue_pop(&s->queue);
    }
    move_to(s, at);
    TRY(merge_key(s, &best));
    if (best.holders_n == 0 || at.stage == VIEW_RECORDS) {
        return best.holders_n == 0 || best.ticket == 0 ? OK : add_ticket(s, best.ticket);
    }
    life_ms = life_of(&best);
    if (life_ms != 0) {
        *ret = (struct snapshot_key){
            .key = position_of(&s->position).key,
            .value = {s->value, best.value_len},
            .tag = best.tag,
            .kind = best.kind,
            .expires_ms = life_ms == VIEW_FOREVER ? 0 : s->opened_ns / SNAPSHOT_MS + life_ms};
    }
    return OK;
}

enum err snapshot_reader_next(struct snapshot_reader *s, struct snapshot_key *ret)
{
    enum err err = s->phase == SNAPSHOT_READING && s->queue.spilling == NULL ? OK : ERR_BUSY;

    *ret = (struct snapshot_key){0};
    while (err == OK && ret->key.n == 0) {
        err = step(s, ret);
    }
    if (err != OK && err != ERR_BUSY && err != ERR_NOT_FOUND) {
        snapshot_fail(s, err);
    }
    return s->phase == SNAPSHOT_STOPPED ? ERR_UNAVAILABLE : err;
}
