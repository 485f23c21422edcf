// SPDX-License-Identifier: Apache-2.0
/* The records of the ledger: disks, marks, and journals that are kept. */
#include "trusted/membership/ledger.h"

#include "common/check.h"
#include "trusted/membership/keeping.h"

/* Removes one element of an array, and clears the slot that becomes free. */
static void remove_at(void *array, size_t size, uint32_t *n, size_t at)
{
    uint8_t *p = array;

    (*n)--;
    memmove(p + at * size, p + (at + 1) * size, (*n - at) * size);
    memset(p + *n * size, 0, size);
}

/* ---- former journals, DUR-30 ---- */

const struct ledger_cache *ledger_find_cache(const struct ledger *l, uint32_t node)
{
    for (uint32_t i = 0; i < l->caches_n; i++) {
        if (l->cache[i].node == node) {
            return &l->cache[i];
        }
    }
    return NULL;
}

void ledger_forget_cache(struct ledger *l, uint32_t node)
{
    const struct ledger_cache *cache = ledger_find_cache(l, node);

    if (cache != NULL) {
        remove_at(l->cache, sizeof(*cache), &l->caches_n, (size_t)(cache - l->cache));
        l->has_changed = true;
    }
}

/* A process that ends while it loads leaves its predecessor's journal, so that key stays. */
static void add_cache(struct ledger *l, const struct ledger_disk *d)
{
    if (ledger_find_cache(l, d->node) == NULL) {
        if (l->caches_n == CLUSTER_MAX) {
            ledger_forget_cache(l, l->cache[0].node);
        }
        l->cache[l->caches_n].node = d->node;
        l->cache[l->caches_n++].keys = d->keys;
    }
}

/* ---- keys, DUR-41 and DUR-42 ---- */

static uint64_t next_key_number(struct ledger *l)
{
    l->has_changed = true;
    return ++l->keys_drawn;
}

void ledger_note_marks_key(struct ledger *l)
{
    l->marks_key_number = next_key_number(l);
}

static bool is_outdated(const struct ledger *l, const struct ledger_key *key)
{
    return key->number < l->marks_key_number ||
           (key->is_inherited && !planted(l->plants, LEDGER_PLANT_HEIR_KEEPS_KEY));
}

bool ledger_is_rekeying(const struct ledger *l, const struct ledger_disk *d)
{
    return d->keys.has_former || is_outdated(l, &d->keys.present);
}

/* The keys of a closed disk stay as they are, because it may yet turn out to be an old copy. The
 * right one must then still open. */
bool ledger_begin_rekey(struct ledger *l, const struct config_register *r, struct ledger_disk *d)
{
    if (d->is_closed || d->keys.has_former || register_is_lost(r, d->incarnation) ||
        !is_outdated(l, &d->keys.present)) {
        return false;
    }
    d->keys.former = d->keys.present;
    d->keys.has_former = true;
    d->keys.present = (struct ledger_key){.number = next_key_number(l)};
    CHECK(d->keys.present.number > l->marks_key_number);
    return true;
}

void ledger_end_rekey(struct ledger *l, struct ledger_disk *d)
{
    if (d->keys.has_former && !d->is_closed) {
        d->keys.former = (struct ledger_key){0};
        d->keys.has_former = false;
        l->has_changed = true;
    }
}

/* ---- disks ---- */

struct ledger_disk *ledger_find(struct ledger *l, uint32_t incarnation)
{
    for (uint32_t i = 0; i < l->disks_n; i++) {
        if (l->disk[i].incarnation == incarnation) {
            return &l->disk[i];
        }
    }
    return NULL;
}

struct ledger_disk *ledger_add(struct ledger *l, const struct config_register *r,
                               const struct cluster_member *m, uint32_t flush_ms)
{
    ledger_forget_former(l, r);
    CHECK(l->disks_n < CLUSTER_MAX);
    l->disk[l->disks_n] =
        (struct ledger_disk){.node = m->node, .incarnation = m->incarnation, .flush_ms = flush_ms};
    l->disk[l->disks_n].keys.present.number = next_key_number(l);
    return &l->disk[l->disks_n++];
}

void ledger_remove(struct ledger *l, struct ledger_disk *d, bool keeps)
{
    if (keeps && !planted(l->plants, LEDGER_PLANT_LATE_ERASED)) {
        if (l->kept_n == LEDGER_KEPT_MAX) {
            ledger_discard(l, &l->kept[0]);
        }
        l->kept[l->kept_n] = (struct ledger_kept){.node = d->node, .id = d->incarnation};
        l->kept[l->kept_n++].keys = d->keys;
    }
    add_cache(l, d);
    remove_at(l->disk, sizeof(*d), &l->disks_n, (size_t)(d - l->disk));
    l->has_changed = true;
}

void ledger_forget_former(struct ledger *l, const struct config_register *r)
{
    for (uint32_t i = l->disks_n; i-- > 0;) {
        if (keeping_place(register_latest(r), l->disk[i].incarnation) < 0) {
            ledger_remove(l, &l->disk[i], l->disk[i].is_given_up);
        }
    }
}

/* ---- marks ---- */

/* DUR-13 */
static void check_gaps(struct ledger *l, const struct marks *shown)
{
    for (uint32_t i = l->gaps_n; i-- > 0;) {
        const struct ledger_gap *g = &l->gap[i];
        uint64_t mark = marks_get(shown, g->node);

        if (mark > g->ended && mark < mark_first(g->heir) &&
            !planted(l->plants, LEDGER_PLANT_WITNESS_IGNORED)) {
            l->losses.old_disk_node = g->node;
            l->losses.is_unannounced = l->has_changed = true;
            remove_at(l->gap, sizeof(*g), &l->gaps_n, i);
        }
    }
}

void ledger_take_marks(struct ledger *l, const struct marks *shown)
{
    check_gaps(l, shown);
    if (marks_merge(&l->marks, shown) && !planted(l->plants, LEDGER_PLANT_MARKS_UNSTORED)) {
        l->has_new_marks = true;
    }
}

void ledger_open(struct ledger *l, struct ledger_disk *d)
{
    d->is_closed = false;
    l->has_changed = true;
    if (d->ended == 0 || d->ended == mark_final(d->writer)) {
        return;
    }
    if (l->gaps_n == LEDGER_GAPS_MAX) {
        remove_at(l->gap, sizeof(l->gap[0]), &l->gaps_n, 0);
    }
    l->gap[l->gaps_n++] = (struct ledger_gap){d->node, d->incarnation, d->ended};
    check_gaps(l, &l->marks);
}

void ledger_hear(struct ledger *l, struct ledger_disk *d, uint64_t mark, uint64_t ended)
{
    d->is_loaded = true;
    d->ended = ended;
    ledger_forget_cache(l, d->node);
    ledger_take_marks(l, &(struct marks){.node = {d->node}, .mark = {mark}});
}

/* ---- journals that are kept, DUR-12 ---- */

uint32_t ledger_to_keep(const struct ledger *l, uint32_t node)
{
    for (const struct ledger_kept *k = l->kept; k < l->kept + l->kept_n; k++) {
        if (k->node == node && !k->is_aside) {
            return k->id;
        }
    }
    return 0;
}

void ledger_hear_kept(struct ledger *l, uint32_t node, uint32_t id)
{
    for (uint32_t i = l->kept_n; i-- > 0;) {
        struct ledger_kept *k = &l->kept[i];

        if (k->node == node && !k->is_aside && k->id == id) {
            k->is_aside = l->has_changed = true;
        } else if (k->node == node && !k->is_aside) {
            ledger_discard(l, k);
        }
    }
}

struct ledger_kept *ledger_find_kept(struct ledger *l, uint32_t id)
{
    for (uint32_t i = 0; i < l->kept_n; i++) {
        if (l->kept[i].id == id) {
            return &l->kept[i];
        }
    }
    return NULL;
}

void ledger_discard(struct ledger *l, struct ledger_kept *k)
{
    if (!k->is_aside) {
        ledger_forget_cache(l, k->node);
    }
    remove_at(l->kept, sizeof(*k), &l->kept_n, (size_t)(k - l->kept));
    l->has_changed = true;
}
