// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "common/siphash.h"
#include "trusted/abd/abd_listing.h"
#include "trusted/abd/batch/abd_batch.h"

/* The answering side of batches. Nothing is kept between two questions. */

/* Hands the answer's body over: it is valid until the next step. ABD-20: of several keys this
 * replica knows all or says nothing. */
static void answer_if(struct abd *a, enum err err, enum peer_answer_kind kind,
                      const struct writer *w, struct abd_out *out)
{
    if (err == OK) {
        CHECK(!w->failed);
        abd_lend(a, w->to.p, w->to.n);
        out->answer = (struct peer_answer){.kind = kind, .value = {w->to.p, w->len}};
    } else {
        heap_free(a->heap, w->to.p, w->to.n);
        abd_refuse(out, err);
    }
}

/* ---- RANGE ---- */

/* How far a walk over the range got. */
struct survey {
    uint64_t digest;
    size_t bytes;  /* of the items as a list */
    size_t hashed; /* bytes of values */
    uint16_t n;
    bool more; /* there is something beyond the last item */
    bool due;  /* a stopwatch has run out, which the asker must be told (EXP-4) */
    uint16_t last_n;
    uint8_t last[KEY_MAX];
    struct abd_buffer value;            /* one at a time, to be hashed */
    const struct node_listing *listing; /* SCAN-13: it is read in place of the store. */
};

/* SYNC-2: the hash of the value that the walk stands at. */
static enum err print_value(struct abd *a, const struct scan_ask *ask, struct store_walk *walk,
                            struct survey *survey, struct batch_item *m, struct abd_out *out)
{
    uint32_t len = walk->entry.value_len;
    enum err err;

    TRY(abd_buffer_room(a, &survey->value, len, out));
    err = store_walk_read(a->store, walk, (struct mbytes){survey->value.p, survey->value.cap});
    CHECK(err == OK || err == ERR_INTEGRITY);
    if (err == OK) {
        m->print = siphash(ask->secret,
                           value_shared(walk->entry.headed, (struct bytes){survey->value.p, len}));
    } else {
        m->state = BATCH_DAMAGED; /* SYNC-5: the asker sends it back */
    }
    survey->hashed += len;
    return OK;
}

/* Sets survey->more if the limits leave no room for an item of `len` bytes. */
static bool is_full(const struct scan_ask *ask, size_t len, struct survey *survey)
{
    survey->more =
        survey->n == ask->keys_max ||
        (survey->n > 0 && (survey->bytes + len > BATCH_BYTES || survey->hashed > BATCH_BYTES));
    return survey->more;
}

static void add_item(const struct scan_ask *ask, const struct batch_item *m, bool is_tombstone,
                     struct writer *w, struct survey *survey)
{
    const unsigned fields = ask->values ? BATCH_LISTED_PRINTS : BATCH_LISTED;

    survey->due |= m->state == BATCH_DUE;
    survey->digest += abd_scan_print(ask->secret, m->key, m->tag, is_tombstone, m->print);
    survey->n++;
    survey->last_n = (uint16_t)m->key.n;
    memcpy(survey->last, m->key.p, m->key.n);
    if (w != NULL) {
        batch_item_put(w, fields, m);
    }
}

static void survey_listing(const struct scan_ask *ask, struct writer *w, struct survey *survey)
{
    for (uint32_t i = 0; i < survey->listing->n; i++) {
        const struct listed_key *k = survey->listing->keys[i];
        struct batch_item m = {
            .state = k->is_tombstone ? BATCH_TOMBSTONE : BATCH_LIVE, .tag = k->tag, .key = k->key};
        const size_t len = batch_item_len(BATCH_LISTED, &m);

        if (is_full(ask, len, survey)) {
            return;
        }
        if (k->is_due) {
            m.state = BATCH_DUE;
        }
        survey->bytes += len;
        add_item(ask, &m, k->is_tombstone, w, survey);
    }
    survey->more = survey->listing->has_more;
}

/* One walk up to the limits; writes the items to `w` unless it is NULL. LOST (ABD-20). */
static enum err survey_range(struct abd *a, const struct scan_ask *ask, struct writer *w,
                             struct survey *ret, struct abd_out *out)
{
    unsigned fields = ask->values ? BATCH_LISTED_PRINTS : BATCH_LISTED;
    struct store_walk walk;
    enum err err;

    ret->digest = ret->bytes = ret->hashed = ret->n = ret->last_n = 0;
    ret->more = false;
    if (ret->listing != NULL) {
        survey_listing(ask, w, ret);
        return OK;
    }
    store_walk_begin(ask->low, ask->high, ask->down, &walk);
    while ((err = store_walk_next(a->store, &walk)) == OK) {
        struct batch_item m = {.state = walk.entry.tombstone ? BATCH_TOMBSTONE : BATCH_LIVE,
                               .tag = walk.entry.tag,
                               .key = walk.key};
        size_t len = batch_item_len(fields, &m);

        if (is_full(ask, len, ret)) {
            return OK;
        }
        if (ask->values && !walk.entry.tombstone) {
            TRY(print_value(a, ask, &walk, ret, &m, out));
        } else if (abd_walk_is_due(a, &walk)) {
            m.state = BATCH_DUE;
        }
        ret->bytes += len;
        add_item(ask, &m, walk.entry.tombstone, w, ret);
    }
    return err == ERR_LOST ? err : OK;
}

/* SCAN-3: all that stands here, or where the walk ended. */
static enum err list_range(struct abd *a, const struct scan_ask *range, struct survey *survey,
                           struct abd_out *out)
{
    struct scan_page page = {.more = survey->more, .values = range->values};
    struct writer w = {.to.n = PAGE_HEAD_MAX + survey->bytes};
    uint8_t next[BOUND_MAX];
    enum err err;

    w.to.p = abd_alloc(a, w.to.n, out);
    if (w.to.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memcpy(next, survey->last, survey->last_n);
    next[survey->last_n] = 0; /* upwards: the first key above the last one */
    page.next = (struct bytes){.p = next, .n = survey->last_n + (range->down ? 0U : 1U)};
    scan_page_put_head(&w, &page, survey->n);
    err = survey_range(a, range, &w, survey, out);
    if (err != OK) {
        heap_free(a->heap, w.to.p, w.to.n);
        return err;
    }
    answer_if(a, OK, PEER_LISTED, &w, out);
    return OK;
}

void abd_on_range(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct scan_ask range;
    struct survey survey = {0};
    enum err err;

    if (scan_ask_decode(in->ask->value, true, &range) != OK) {
        abd_refuse(out, ERR_MALFORMED);
        return;
    }
    if (range.spans_shards) {
        if (in->listing == NULL || in->listing->status != OK) {
            abd_refuse(out, ERR_BUSY);
            return;
        }
        survey.listing = in->listing;
    } else if (store_range_holder(a->store, range.low, range.high) != 0) {
        abd_refuse(out, ERR_BUSY); /* STG-4 */
        return;
    }
    err = survey_range(a, &range, NULL, &survey, out);
    if (err == OK && !survey.more && !survey.due && survey.n == range.count &&
        survey.digest == range.digest) {
        out->answer = (struct peer_answer){.kind = PEER_SAME};
    } else if (err == OK) {
        err = list_range(a, &range, &survey, out);
    }
    heap_free(a->heap, survey.value.p, survey.value.cap);
    if (err != OK) {
        abd_refuse(out, err);
    }
}

void abd_prefetch(struct abd *a, struct batch_list list)
{
    struct bytes keys[STORE_PREFETCH_MAX];
    struct batch_item m;
    size_t n = 0;

    if (list.n < 2 || !store_waits(a->store)) {
        return;
    }
    while (batch_list_next(&list, &m)) {
        keys[n++] = m.key;
        if (n == STORE_PREFETCH_MAX) {
            store_prefetch(a->store, keys, n);
            n = 0;
        }
    }
    store_prefetch(a->store, keys, n);
}

/* ---- TAGS ---- */

/* Begins an answer of `n` items, which take at most `bytes`. */
static enum err begin_list(struct abd *a, uint16_t n, size_t bytes, struct writer *w,
                           struct abd_out *out)
{
    w->to = (struct mbytes){abd_alloc(a, sizeof(n) + bytes, out), sizeof(n) + bytes};
    if (w->to.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    put_u16(w, n);
    return OK;
}

void abd_on_tags(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct batch_list list;
    struct batch_item m;
    struct writer w = {0};
    struct store_entry e;
    enum err err = batch_list_decode(in->ask->value, BATCH_TAGS, 1, &list);

    if (err == OK) {
        err = begin_list(a, list.n, list.n * (size_t)TAG_WIRE_LEN, &w, out);
        abd_prefetch(a, list);
    }
    while (err == OK && batch_list_next(&list, &m)) {
        err = abd_find(a, m.key, &e);
        put_tag(&w, abd_seen_tag(a, e.tag));
    }
    answer_if(a, err, PEER_TAGGED, &w, out);
}

/* ---- LOOK ---- */

/* What is said of one key. A newer value goes with its tag, read into the answer itself. */
static void put_looked(struct abd *a, struct bytes key, struct tag asked,
                       const struct store_entry *e, struct writer *w, struct abd_out *out)
{
    struct batch_item m = {.state = PEER_HOLDS_SAME, .tag = e->tag};
    struct store_entry read = *e;
    int c = tag_compare(e->tag, asked);
    bool damaged = c >= 0 && e->damaged;
    size_t at = w->len;

    if (!e->tombstone && !tag_is_zero(e->tag)) {
        abd_note_use(a, key);
    }
    if (c < 0) {
        m.state = PEER_HOLDS_OLDER;
    } else if (c > 0) {
        m.state = PEER_HOLDS_NEWER | (e->tombstone ? BATCH_LOOKED_TOMBSTONE : 0);
        m.name = abd_origin(a, key, e->tag);
        m.value.n = e->value_len; /* its bytes follow */
    }
    if (e->headed) {
        m.state |= (uint8_t)((c > 0 ? BATCH_LOOKED_HEADED : 0) |
                             (abd_is_due(a, key, HOLDS_RESPECTED) ? BATCH_LOOKED_DUE : 0));
    }
    if (m.value.n != 0 && !damaged) {
        size_t head = batch_item_len(BATCH_LOOKED, &m) - m.value.n;

        damaged =
            store_read(a->store, key, (struct mbytes){w->to.p + at + head, w->to.n - at - head},
                       &read) != OK;
        if (!damaged) {
            m.value.n = 0;
            batch_item_put(w, BATCH_LOOKED & ~BATCH_VALUE, &m);
            put_u32(w, read.value_len);
            w->len += read.value_len;
            return;
        }
    }
    m.value.n = 0;
    if (damaged) {
        /* ABD-12: say that a newer value exists, never an older one. */
        m.state = PEER_HOLDS_DAMAGED;
        if (!tag_is_zero(asked) && out->calls_n == 0) {
            abd_repair(a, key, out);
        }
    }
    batch_item_put(w, BATCH_LOOKED, &m);
}

/* Values that this answer has room for: all, or as many as fit, the first one in any case. */
static enum err looked_bytes(struct abd *a, struct batch_list list, uint16_t *ret_fit,
                             size_t *ret_bytes)
{
    struct batch_item m;

    *ret_fit = 0;
    *ret_bytes = 0;
    abd_prefetch(a, list);
    while (batch_list_next(&list, &m)) {
        struct store_entry e;
        uint32_t len;

        TRY(abd_find(a, m.key, &e));
        len = tag_compare(e.tag, m.tag) > 0 && !e.damaged ? e.value_len : 0;
        if (*ret_bytes > 0 && *ret_bytes + len > BATCH_BYTES / (list.n > BATCH_KEYS_MAX ? 4 : 1)) {
            break;
        }
        *ret_bytes += len;
        (*ret_fit)++;
    }
    return OK;
}

void abd_on_look(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct batch_list list;
    struct batch_item m;
    struct writer w = {0};
    uint16_t fit = 0;
    size_t bytes = 0;
    enum err err = batch_list_decode(in->ask->value, BATCH_LOOK, 1, &list);

    err = err == OK ? looked_bytes(a, list, &fit, &bytes) : err;
    if (err == OK) {
        bytes += list.n * (1UL + WRITE_NAME_LEN + TAG_WIRE_LEN + 4);
        err = begin_list(a, list.n, bytes, &w, out);
    }
    while (err == OK && batch_list_next(&list, &m)) {
        struct store_entry e;

        if (fit == 0) {
            batch_item_put(&w, BATCH_LOOKED, &(struct batch_item){.state = BATCH_LOOKED_SKIPPED});
            continue;
        }
        fit--;
        err = abd_find(a, m.key, &e);
        if (err == OK) {
            put_looked(a, m.key, m.tag, &e, &w, out);
        }
    }
    answer_if(a, err, PEER_LOOKED, &w, out);
}

/* ---- PUSH ---- */

/* ABD-3 for each key. */
void abd_on_push(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct batch_list list;
    struct batch_item m;
    struct writer w = {0};
    enum err err = batch_list_decode(in->ask->value, BATCH_PUSH, VALUE_HEADED + 1, &list);

    if (err == OK) {
        err = begin_list(a, list.n, list.n, &w, out);
        abd_prefetch(a, list);
    }
    while (err == OK && batch_list_next(&list, &m)) {
        const struct peer_ask one = {.key = m.key,
                                     .tag = m.tag,
                                     .tombstone = m.state == VALUE_TOMBSTONE,
                                     .headed = m.state == VALUE_HEADED,
                                     .value = m.value,
                                     .name = m.name};

        put_u8(&w, (uint8_t)abd_status_for_peer(abd_apply(a, &one, HOLDS_RESPECTED, out)));
    }
    answer_if(a, err, PEER_PUSHED, &w, out);
}
