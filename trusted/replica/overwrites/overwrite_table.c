// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/overwrites/overwrite_table.h"

#include "common/arithmetic.h"
#include "common/prefetch.h"

enum { WAYS = 7, TABLE_BYTES_MAX = 2 << 20, HEAP_SHARE = 64 };

struct overwrite_set {
    uint64_t fingerprints[WAYS], dates_us[WAYS];
    uint64_t forgotten_us; /* the latest date of a note that has been displaced */
    uint64_t next;         /* the way that is displaced next */
};

void overwrite_table_fini(struct overwrite_table *t, struct heap *heap)
{
    heap_free(heap, t->sets, t->sets_n * sizeof(*t->sets));
}

static void allocate(struct overwrite_table *t, struct heap *heap)
{
    const size_t n = lesser(heap_limit(heap) / HEAP_SHARE, TABLE_BYTES_MAX) / sizeof(*t->sets) + 1;

    t->sets = heap_alloc_own(heap, n * sizeof(*t->sets));
    if (t->sets != nullptr) {
        memset(t->sets, 0, n * sizeof(*t->sets));
        t->sets_n = n;
    }
}

static struct overwrite_set *set_of(const struct overwrite_table *t, uint64_t fingerprint)
{
    return &t->sets[(fingerprint >> 32) * t->sets_n >> 32];
}

static void add(struct overwrite_set *set, struct overwrite_note note)
{
    const size_t way = set->next;

    for (size_t i = 0; i < WAYS; i++) {
        if (set->fingerprints[i] == note.fingerprint) {
            set->dates_us[i] = greater(set->dates_us[i], note.date_us);
            return;
        }
    }
    set->forgotten_us = greater(set->forgotten_us, set->dates_us[way]);
    set->fingerprints[way] = note.fingerprint;
    set->dates_us[way] = note.date_us;
    set->next = way + 1 < WAYS ? way + 1 : 0;
}

static void take_notes(struct overwrite_table *t, struct reader *notes, uint64_t date_max_us)
{
    for (struct reader ahead = *notes; t->sets != nullptr && ahead.rest.n >= OVERWRITE_NOTE_LEN;) {
        prefetch(set_of(t, overwrite_note_get(&ahead).fingerprint), sizeof(*t->sets));
    }
    while (notes->rest.n >= OVERWRITE_NOTE_LEN) {
        struct overwrite_note note = overwrite_note_get(notes);

        note.date_us = lesser(note.date_us, date_max_us);
        if (t->sets != nullptr) {
            add(set_of(t, note.fingerprint), note);
        } else {
            t->forgotten_us = greater(t->forgotten_us, note.date_us);
        }
    }
}

static uint8_t verdict_on(const struct overwrite_table *t, struct overwrite_question q)
{
    const uint64_t fingerprint = overwrite_fingerprint(q.key, q.aspect);
    const struct overwrite_set *set = t->sets == nullptr ? nullptr : set_of(t, fingerprint);
    uint64_t forgotten_us = t->forgotten_us;

    for (size_t i = 0; set != nullptr && i < WAYS; i++) {
        if (set->fingerprints[i] == fingerprint && set->dates_us[i] > q.since_us) {
            return OVERWRITE_FOUND;
        }
        forgotten_us = greater(forgotten_us, set->forgotten_us);
    }
    return forgotten_us > q.since_us ? OVERWRITE_FORGOTTEN : 0;
}

enum err overwrite_table_serve(struct overwrite_table *t, struct heap *heap,
                               const struct overwrite_request *request, struct writer *answer)
{
    struct reader r = {.rest = request->body};
    const uint8_t step = get_u8(&r);

    if (access_lacks(request->rules, ACCESS_WRITE) != 0) {
        return ERR_POLICY;
    }
    if (r.rest.n > OVERWRITE_ITEMS_MAX) {
        return ERR_MALFORMED;
    }
    if (step == OVERWRITE_NOTE) {
        if (t->sets == nullptr) {
            allocate(t, heap);
        }
        take_notes(t, &r, request->date_max_us);
    }
    while (step == OVERWRITE_ASK && r.rest.n > 0 && !r.failed) {
        const struct overwrite_question q = overwrite_question_get(&r);

        if (q.key.n > 0 && access_lacks_key(request->rules, ACCESS_WRITE, q.key) != 0) {
            return ERR_POLICY;
        }
        put_u8(answer, verdict_on(t, q));
    }
    return reader_done(&r) && !answer->failed ? OK : ERR_MALFORMED;
}
