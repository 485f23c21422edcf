// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/once/abd_notes.h"

#include "common/check.h"

enum { FIRST_SHIFT = 64 - 5, KEY_STEP = 32, NEIGHBOURS = 16 };

_Static_assert(NEIGHBOURS <= 1 << (64 - FIRST_SHIFT), "the smallest table has as many heads");

static size_t heads_n(const struct abd_notes *t)
{
    return t->heads == NULL ? 0 : (size_t)1 << (64 - t->shift);
}

/* Timestamps are counted across all keys (ABD-4), so the key need not be hashed. Those of a burst
 * follow each other, and get neighbouring heads, which share cache lines. */
static struct abd_note **tag_head(const struct abd_notes *t, struct tag tag)
{
    uint64_t mixed =
        (tag.ts / NEIGHBOURS + ((uint64_t)tag.rmwc << 32)) * UINT64_C(0x9e3779b97f4a7c15);

    return &t->heads[mixed >> t->shift ^ tag.ts % NEIGHBOURS].by_tag;
}

static void link_by_lane(struct abd_notes *t, struct abd_note *n)
{
    struct abd_note **head = notes_lane_head(t, n->name.lane);

    n->next_by_lane = *head;
    *head = n;
}

static void link_by_tag(struct abd_notes *t, struct abd_note *n)
{
    struct abd_note **head = tag_head(t, n->passed);

    n->next_by_tag = *head;
    *head = n;
}

/* Without memory the table stays as it is, and its chains grow. */
static void grow(struct abd_notes *t)
{
    struct abd_note_heads *old = t->heads;
    size_t old_n = heads_n(t);
    uint8_t shift = old == NULL ? FIRST_SHIFT : (uint8_t)(t->shift - 1);
    size_t bytes = sizeof(*old) << (64 - shift);
    struct abd_note_heads *heads =
        old == NULL ? heap_alloc_brief(t->heap, bytes) : heap_alloc(t->heap, bytes);

    if (heads == NULL) {
        return;
    }
    t->heads = memset(heads, 0, bytes);
    t->shift = shift;
    for (size_t i = 0; i < old_n; i++) {
        for (struct abd_note *n = old[i].by_lane, *next; n != NULL; n = next) {
            next = n->next_by_lane;
            link_by_lane(t, n);
            if (n->is_unconfirmed) {
                link_by_tag(t, n);
            }
        }
    }
    heap_free(t->heap, old, old_n * sizeof(*old));
}

/* ---- what a note holds ---- */

void notes_set_passed(struct abd_notes *t, struct abd_note *n, struct tag tag, bool is_unconfirmed)
{
    if (n->is_unconfirmed) {
        struct abd_note **at = tag_head(t, n->passed);

        while (*at != n) {
            at = &(*at)->next_by_tag;
        }
        *at = n->next_by_tag;
        t->unconfirmed_n--;
    }
    n->passed = tag;
    n->is_unconfirmed = is_unconfirmed;
    if (is_unconfirmed) {
        link_by_tag(t, n);
        t->unconfirmed_n++;
    }
}

static void empty(struct abd_notes *t, struct abd_note *n)
{
    notes_set_passed(t, n, (struct tag){0}, false);
    notes_set_open(t, n, false);
    notes_set_data(t, n, NULL, 0, 0);
}

/* ---- notes come and go ---- */

__attribute__((noinline)) void notes_drop(struct abd_notes *t, struct abd_note *n)
{
    struct abd_note **at = notes_lane_head(t, n->name.lane);

    while (*at != n) {
        at = &(*at)->next_by_lane;
    }
    *at = n->next_by_lane;
    empty(t, n);
    notes_count(t, n, -(ptrdiff_t)(sizeof(*n) + n->key_cap));
    heap_free(t->heap, n, sizeof(*n) + n->key_cap);
    if (--t->n == 0) {
        heap_free(t->heap, t->heads, heads_n(t) * sizeof(*t->heads));
        t->heads = NULL;
        t->had_twins = false;
    }
}

void notes_fini(struct abd_notes *t)
{
    for (size_t i = 0; t->heads != NULL;) {
        if (t->heads[i].by_lane != NULL) {
            notes_drop(t, t->heads[i].by_lane);
        } else {
            i++;
        }
    }
}

static void move(struct abd_notes *to, struct abd_notes *from, struct abd_note *n)
{
    const ptrdiff_t bytes = (ptrdiff_t)(sizeof(*n) + n->key_cap + n->data_cap);
    const bool is_open = n->open_link != NULL, is_unconfirmed = n->is_unconfirmed;

    notes_set_open(from, n, false);
    notes_set_passed(from, n, n->passed, false);
    notes_count(from, n, -bytes);
    from->n--;
    link_by_lane(to, n);
    notes_set_open(to, n, is_open);
    notes_set_passed(to, n, n->passed, is_unconfirmed);
    notes_count(to, n, bytes);
    to->n++;
    to->had_twins = from->had_twins;
}

enum err notes_move(struct abd_notes *to, struct abd_notes *from, const struct slot_range *slots)
{
    for (size_t i = 0; i < heads_n(from); i++) {
        for (struct abd_note **at = &from->heads[i].by_lane, *n; (n = *at) != NULL;) {
            if (!slot_range_has(slots, note_key(n))) {
                at = &n->next_by_lane;
                continue;
            }
            if (2 * (size_t)to->n >= heads_n(to)) {
                grow(to);
            }
            if (to->heads == NULL) {
                return ERR_ENCLAVE_MEMORY;
            }
            *at = n->next_by_lane;
            move(to, from, n);
        }
    }
    if (from->n == 0) {
        heap_free(from->heap, from->heads, heads_n(from) * sizeof(*from->heads));
        from->heads = NULL;
    }
    return OK;
}

static __attribute__((noinline)) struct abd_note *
create(struct abd_notes *t, const struct write_name *name, size_t key_len, bool optional)
{
    size_t cap = (key_len + KEY_STEP - 1) / KEY_STEP * KEY_STEP;
    size_t bytes = sizeof(struct abd_note) + cap;
    struct abd_note *n = optional ? heap_alloc(t->heap, bytes) : heap_alloc_brief(t->heap, bytes);

    if (n != NULL && 2 * (size_t)t->n >= heads_n(t)) {
        grow(t);
    }
    if (n == NULL || t->heads == NULL) {
        heap_free(t->heap, n, bytes);
        return NULL;
    }
    memset(n, 0, sizeof(*n));
    n->name.lane = name->lane;
    n->name.number = name->number;
    n->key_cap = (uint16_t)cap;
    link_by_lane(t, n);
    notes_count(t, n, (ptrdiff_t)bytes);
    t->n++;
    return n;
}

static struct abd_note *in_lane(struct abd_note *n, uint64_t lane)
{
    while (n != NULL && n->name.lane != lane) {
        n = n->next_by_lane;
    }
    return n;
}

static struct abd_note *first_in_lane(const struct abd_notes *t, uint64_t lane)
{
    return t->heads == NULL ? NULL : in_lane(*notes_lane_head(t, lane), lane);
}

size_t notes_lane_bytes(const struct abd_notes *t, uint64_t lane)
{
    const struct abd_note *n = first_in_lane(t, lane);

    return n == NULL ? 0 : sizeof(*n) + n->key_cap + n->data_cap;
}

struct abd_note *notes_next_in_lane(const struct abd_note *n)
{
    return in_lane(n->next_by_lane, n->name.lane);
}

/* The rest of a chain is memory that nobody has prefetched, so it is read only if that can help. */
static struct abd_note *match(const struct abd_notes *t, struct abd_note *n,
                              const struct write_name *name, struct bytes key)
{
    while (n != NULL && !(is_same_write(&n->name, name) && bytes_equal(note_key(n), key))) {
        n = t->had_twins ? notes_next_in_lane(n) : NULL;
    }
    return n;
}

FLATTEN struct abd_note *notes_find(const struct abd_notes *t, const struct write_name *name,
                                    struct bytes key)
{
    return match(t, first_in_lane(t, name->lane), name, key);
}

FLATTEN enum err notes_need(struct abd_notes *t, const struct write_name *name, struct bytes key,
                            uint32_t epoch, bool optional, struct abd_note **ret)
{
    struct abd_note *former = first_in_lane(t, name->lane), *n;

    *ret = match(t, former, name, key);
    if (*ret != NULL) {
        return OK;
    }
    if (former != NULL && former->name.number >= name->number) {
        if (former->name.number > name->number || optional) {
            return former->name.number > name->number ? ERR_REPLAY : ERR_USAGE;
        }
        former = NULL;
        t->had_twins = true;
    }
    n = former != NULL && former->key_cap >= key.n && !is_write_id(&former->name)
            ? former
            : create(t, name, key.n, optional);
    if (n == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    if (former != NULL && former != n) {
        notes_drop(t, former);
    }
    empty(t, n);
    n->name.end_ms = name->end_ms;
    n->name.number = name->number;
    n->name.claim = 0;
    n->plan = (struct write_plan){0};
    n->epoch = epoch;
    n->fate = FATE_UNKNOWN;
    n->is_hearsay = n->is_final = n->is_tended = n->is_urgent = n->is_durable = false;
    n->is_withdrawn = false;
    n->age = n->waits_n = 0;
    n->key_len = (uint16_t)key.n;
    bytes_copy(n->key, key);
    *ret = n;
    return OK;
}

/* ---- other ways to a note ---- */

const struct abd_note *notes_of_value(const struct abd_notes *t, struct bytes key, struct tag tag)
{
    const struct abd_note *n = t->unconfirmed_n == 0 ? NULL : *tag_head(t, tag);

    while (n != NULL && (tag_compare(n->passed, tag) != 0 || !bytes_equal(note_key(n), key))) {
        n = n->next_by_tag;
    }
    return n;
}

struct abd_note *notes_next_lane(const struct abd_notes *t, uint64_t *cursor)
{
    struct abd_note *best = NULL;

    for (size_t i = *cursor >> t->shift; i < heads_n(t) && best == NULL; i++) {
        for (struct abd_note *n = t->heads[i].by_lane; n != NULL; n = n->next_by_lane) {
            uint64_t hash = notes_hash(t, n->name.lane);

            if (hash > *cursor && (best == NULL || hash < notes_hash(t, best->name.lane))) {
                best = n;
            }
        }
    }
    if (best != NULL) {
        *cursor = notes_hash(t, best->name.lane);
    }
    return best;
}
