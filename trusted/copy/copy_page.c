// SPDX-License-Identifier: Apache-2.0
/* The voter that is copied from. It keeps nothing between two questions. */
#include "common/check.h"
#include "trusted/copy/copy_internal.h"

enum {
    END_BYTES = KEY_MAX + COPY_TRAILER_LEN,
    SHORT_MIDDLE = 512, /* fits a message beside the longest entry */
    NOTES_BYTES = 32 << 10,
};

/* A page in the making; `w` writes into its block. */
struct maker {
    const struct copy_member *from;
    struct copy_range_ask range; /* Other questions ask for everything and list nothing. */
    struct writer w;
    struct copy_page page;
    uint32_t need; /* of the entry that did not fit */
    struct reader list;
    struct copy_held held; /* the first listed key that the walk has not passed, if has_held */
    bool has_held;
    const uint8_t *secret; /* Not NULL: `list` has fingerprints (MEM-34). */
    uint32_t skipped;      /* items that were taken off it since the last match in the page */
};

static enum err open_block(struct maker *m, size_t n)
{
    m->page.block = heap_alloc_brief(m->from->heap, n + END_BYTES);
    if (m->page.block == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    m->page.block_n = n + END_BYTES;
    m->w.to = (struct mbytes){m->page.block, n};
    return OK;
}

/* Room for an entry of n bytes. The first one may be as long as the asker has room for. */
static enum err make_room(struct maker *m, size_t n, bool *ret_fits)
{
    if (m->page.block == NULL && n <= m->range.room) {
        size_t usual = copy_limits(m->from)->copy_bytes;

        usual = usual < m->range.room ? usual : m->range.room;
        TRY(open_block(m, n > usual ? n : usual));
    }
    *ret_fits = m->w.to.n - m->w.len >= n;
    m->need = *ret_fits ? 0 : (uint32_t)n;
    return OK;
}

/* Reads the value, or the head, of the key that the walk stands at. False: it does not open. */
static bool read_value(struct maker *m, struct store_walk *at, const struct copy_entry *e,
                       uint8_t *to)
{
    struct bytes first = {0};
    enum err err = e->is_timer
                       ? store_walk_first_chunk(m->from->store, at, &first)
                       : store_walk_read(m->from->store, at, (struct mbytes){to, e->value.n});

    CHECK(err == OK || err == ERR_INTEGRITY);
    if (err == OK && e->is_timer) {
        memcpy(to, first.p, VALUE_HEAD_LEN);
    }
    if (err == OK && at->entry.headed) {
        abd_copy_out_head(m->from->abd, to);
    }
    return err == OK;
}

static enum err add_entry(struct maker *m, struct store_walk *at, bool is_timer, bool follows,
                          bool *ret_fits)
{
    struct copy_entry e = {.tag = at->entry.tag,
                           .tombstone = at->entry.tombstone,
                           .damaged = at->entry.damaged,
                           .is_timer = is_timer,
                           .follows = follows,
                           .key = at->key};
    size_t head_n;

    if (!e.tombstone && !e.damaged) {
        e.value.n = is_timer ? VALUE_HEAD_LEN : at->entry.value_len;
    }
    e.name = abd_origin(m->from->abd, e.key, e.tag);
    head_n = COPY_ENTRY_HEAD_LEN + name_len(&e.name) + e.key.n;
    TRY(make_room(m, head_n + e.value.n, ret_fits));
    if (!*ret_fits) {
        return OK;
    }
    if (e.value.n > 0 && !read_value(m, at, &e, m->w.to.p + m->w.len + head_n)) {
        e.damaged = true;
        e.value.n = 0;
    }
    e.headed = at->entry.headed && !e.damaged && !is_timer;
    copy_entry_put_head(&m->w, &e);
    CHECK(!m->w.failed);
    if (e.damaged) {
        m->page.damaged = (struct bytes){m->w.to.p + m->w.len - e.key.n, e.key.n};
    }
    m->w.len += e.value.n; /* it is in its place already */
    return OK;
}

static enum err add_accepted(struct maker *m, const struct abd_rmw_item *item, bool *ret_fits)
{
    const struct copy_entry entry = {.tag = item->base,
                                     .accepted = true,
                                     .tombstone = item->tombstone,
                                     .headed = item->headed,
                                     .ballot = item->ballot,
                                     .op = item->op,
                                     .name = item->name,
                                     .key = item->key,
                                     .value = item->value};

    TRY(make_room(m,
                  COPY_ACCEPTED_HEAD_LEN + rmw_skips_len(item->op) + name_len(&item->name) +
                      item->key.n + item->value.n,
                  ret_fits));
    if (*ret_fits) {
        copy_entry_put_head(&m->w, &entry);
        put_bytes(&m->w, entry.value);
        CHECK(!m->w.failed);
    }
    return OK;
}

/* MEM-31: whether the asker holds the key with this tag or a greater one. Keys come in order. */
static bool is_held(struct maker *m, struct bytes key, struct tag tag)
{
    while (m->has_held) {
        int order = bytes_compare((struct bytes){m->held.key, m->held.key_len}, key);
        bool holds = order == 0 && (tag_compare(m->held.tag, tag) >= 0 ||
                                    planted(m->from->plants, ABD_PLANT_COPY_ANY_TAG));

        if (order <= 0) {
            m->has_held = copy_held_get(&m->list, &m->held);
        }
        if (order >= 0) {
            return holds;
        }
    }
    return false;
}

/* MEM-34: whether the key that the walk stands at has a value with this fingerprint. Without memory
 * to read it, it is sent like any other. */
static bool has_value(struct maker *m, struct store_walk *at, struct copy_hash h,
                      uint64_t fingerprint)
{
    const size_t n = at->entry.value_len;
    uint8_t *value = at->entry.tombstone ? NULL : heap_alloc_brief(m->from->heap, n + 1);
    const bool has =
        value != NULL && store_walk_read(m->from->store, at, (struct mbytes){value, n}) == OK &&
        (copy_fingerprint_value(h, at->entry.headed, (struct bytes){value, n}) == fingerprint ||
         planted(m->from->plants, ABD_PLANT_CACHE_ANY_VALUE));

    heap_free(m->from->heap, value, n + 1);
    return has;
}

enum listed { LISTED_NOT, LISTED_BY_TAG, LISTED_BY_VALUE };

/* Both sides go through their keys in order, so the item is usually the next one. */
static enum listed find_fingerprint(struct maker *m, struct store_walk *at)
{
    const struct copy_hash h = copy_hash_key(m->secret, at->key);
    struct reader list = m->list;

    for (uint32_t taken = 1; list.rest.n > 0; taken++) {
        const uint32_t hash = get_u32(&list);
        const uint64_t fingerprint = get_u64(&list);
        const bool is_by_value = hash == (copy_short_hash(h) | COPY_BY_VALUE);

        if (!is_by_value && hash != copy_short_hash(h)) {
            continue;
        }
        if (is_by_value ? !has_value(m, at, h, fingerprint)
                        : fingerprint != copy_fingerprint_tag(h, at->entry.tag) &&
                              !planted(m->from->plants, ABD_PLANT_COPY_ANY_TAG)) {
            break;
        }
        m->list = list;
        m->skipped += taken;
        return is_by_value ? LISTED_BY_VALUE : LISTED_BY_TAG;
    }
    return LISTED_NOT;
}

static enum listed find_listed(struct maker *m, struct store_walk *at)
{
    if (m->secret != NULL) {
        return find_fingerprint(m, at);
    }
    return is_held(m, at->key, at->entry.tag) ? LISTED_BY_TAG : LISTED_NOT;
}

static enum err add_match(struct maker *m, struct store_walk *at, enum listed listed, bool follows,
                          bool *ret_fits)
{
    struct copy_match match = {.skipped = m->skipped - 1,
                               .left_ms = COPY_NO_LEASE,
                               .headed = at->entry.headed,
                               .follows = follows};
    uint8_t bytes[COPY_MATCH_MAX];
    struct writer w = {.to = {bytes, sizeof(bytes)}};

    if (listed == LISTED_BY_VALUE) {
        match.tag = at->entry.tag;
        match.name = abd_origin(m->from->abd, at->key, at->entry.tag);
    }
    if (match.headed) {
        struct value_head head;

        if (!read_value(m, at, &(struct copy_entry){.is_timer = true}, bytes)) {
            return add_entry(m, at, false, follows, ret_fits); /* That reports the damage. */
        }
        head = value_head_decode(bytes);
        match.left_ms = head.ttl_ms == 0 ? COPY_NO_LEASE : head.watch.ends_ms;
        match.since = head.since;
        match.age_ms = head.watch.heard_ms;
    }
    copy_match_put(&w, &match);
    CHECK(!w.failed);
    TRY(make_room(m, w.len, ret_fits));
    if (*ret_fits) {
        put_bytes(&m->w, (struct bytes){bytes, w.len});
        m->skipped = 0;
    }
    return OK;
}

/* Adds what the asker lacks of the key that the walk stands at. *ret_goes_on: the page does.
 *
 * Where something was accepted for a key the page ends, for the two together could be too long; the
 * next page begins with it, if the key still stands as it did. An equal tag may be of the key's
 * next life, and its value is skipped then. That does no harm: it was written in this
 * configuration, so a majority of this configuration holds it. */
static enum err add_key(struct maker *m, const struct peer_ask *ask, struct store_walk *at,
                        bool *ret_goes_on)
{
    struct abd_rmw_item item;
    bool follows = abd_rmw_accepted(m->from->abd, at->key, at->entry.tag, &item);
    enum listed listed;

    if (copy_tag_is_cached(at->entry.tag)) {
        return OK; /* DUR-31: neither a copy nor a snapshot may contain it. */
    }
    if (m->w.len == 0 && bytes_equal(at->key, ask->key)) {
        if (tag_is_zero(ask->tag)) {
            return OK;
        }
        if (tag_compare(at->entry.tag, ask->tag) == 0) {
            return follows ? add_accepted(m, &item, ret_goes_on) : OK;
        }
    }
    listed = find_listed(m, at);
    if (listed == LISTED_BY_TAG &&
        (!at->entry.headed || planted(m->from->plants, ABD_PLANT_COPY_NO_TIMERS))) {
        return follows ? add_accepted(m, &item, ret_goes_on) : OK;
    }
    if (listed != LISTED_NOT && m->secret != NULL) {
        TRY(add_match(m, at, listed, follows, ret_goes_on));
    } else {
        TRY(add_entry(m, at, listed != LISTED_NOT, follows, ret_goes_on));
    }
    *ret_goes_on = *ret_goes_on && !follows;
    return OK;
}

static enum err add_keys(struct maker *m, const struct peer_ask *ask)
{
    const struct bytes high = m->range.high;
    uint8_t end[KEY_MAX + 1];
    struct store_walk at;
    enum err err = OK;

    bytes_copy(end, high);
    end[high.n] = 0; /* the first key above it */
    store_walk_begin(ask->key, (struct bytes){end, high.n == 0 ? 0 : high.n + 1}, false, &at);
    while (m->page.last && (err = store_walk_next(m->from->store, &at)) == OK) {
        const size_t len = m->w.len;

        TRY(add_key(m, ask, &at, &m->page.last));
        /* GROW-17: clients wait while a page is made. The next one begins behind its last entry. */
        if (m->w.len > len && at.skipped_n > 2 * copy_limits(m->from)->copy_keys &&
            ask->kind != PEER_COPY) {
            m->page.last = false;
        }
    }
    return err == ERR_LOST ? err : OK; /* ABD-20: who has lost keys cannot say that this is all */
}

static enum err add_range(struct maker *m, const struct peer_ask *ask)
{
    struct copy_range_page end = {0};
    uint8_t middle[KEY_MAX + 1];

    TRY(copy_range_ask_decode(ask->value, &m->range));
    m->list.rest = m->range.held;
    if (ask->kind == PEER_COPY_DIFF) {
        m->secret = get_bytes(&m->list, SIPHASH_KEY_LEN).p;
        TRY(m->list.failed || m->list.rest.n % COPY_FINGERPRINT_LEN != 0 ? ERR_MALFORMED : OK);
    } else {
        m->has_held = copy_held_get(&m->list, &m->held);
    }
    TRY(add_keys(m, ask));
    if (m->list.failed) {
        return ERR_MALFORMED;
    }
    if (m->page.block == NULL) {
        TRY(open_block(m, 0));
    }
    if (!m->page.last) {
        end.need = m->need;
        end.middle = store_middle(m->from->store, ask->key, m->range.high, middle);
    }
    if (end.middle.n > SHORT_MIDDLE && m->w.len > BATCH_BYTES) {
        end.middle.n = 0;
    }
    m->w.to.n = m->page.block_n;
    copy_range_page_put_end(&m->w, &end);
    CHECK(!m->w.failed);
    return OK;
}

static enum err add_absent(struct maker *m, const struct peer_ask *ask)
{
    struct abd_rmw_item item = {.key = ask->key};

    while (m->page.last && abd_rmw_absent(m->from->abd, item.key, &item)) {
        TRY(add_accepted(m, &item, &m->page.last));
    }
    return OK;
}

static enum err add_gc(struct maker *m)
{
    TRY(open_block(m, abd_gc_export_len(m->from->abd)));
    abd_gc_export(m->from->abd, &m->w);
    return OK;
}

static enum err add_notes(struct maker *m, uint64_t after)
{
    const struct abd_notes_page page = abd_notes_page(m->from->abd, after, NOTES_BYTES);

    TRY(open_block(m, page.bytes));
    m->page.last = page.is_last;
    return abd_notes_export(m->from->abd, &page, &m->w);
}

enum err copy_page_make(const struct copy_member *from, const struct peer_ask *ask,
                        struct copy_page *ret)
{
    struct maker m = {.from = from, .range.room = UINT32_MAX, .page.last = true};
    enum err err;

    if (ask->kind == PEER_COPY_GC) {
        err = add_gc(&m);
    } else if (ask->kind == PEER_COPY_NOTES) {
        err = add_notes(&m, ask->tag.ts);
    } else if (ask->kind == PEER_COPY_RANGE || ask->kind == PEER_COPY_DIFF) {
        err = add_range(&m, ask);
    } else {
        err = ask->kind == PEER_COPY ? add_keys(&m, ask) : add_absent(&m, ask);
    }
    if (err != OK) {
        heap_free(from->heap, m.page.block, m.page.block_n);
        return err;
    }
    m.page.entries = (struct bytes){m.page.block, m.w.len};
    *ret = m.page;
    return OK;
}
