// SPDX-License-Identifier: Apache-2.0
/* What a read view shows: the items of keys, its undo log, and pages of the live store. */
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/key_space.h"

enum { LOG_READ_BYTES = 256 << 10 };

static uint8_t stage_of(struct bytes key)
{
    return txn_is_record_key(key) ? VIEW_RECORDS : VIEW_KEYS;
}

/* KND-5 */
static bool is_hidden(const struct view *v, struct bytes key)
{
    return key_space_of(key) != 0 && (v->flags & (VIEW_SPACES | VIEW_PREFIX)) == 0;
}

/* LOG-2 */
static bool is_forbidden(const struct view *v, struct bytes key)
{
    return key_is_of_access_log(key) && !v->shows_access_log;
}

static bool is_in_range(const struct view *v, struct bytes key)
{
    if (is_forbidden(v, key)) {
        return false;
    }
    if ((v->flags & VIEW_PREFIX) != 0) {
        return key_space_has_prefix(key, v->low);
    }
    return !is_hidden(v, key) && bytes_compare(key, v->low) >= 0 &&
           (v->high.n == 0 || bytes_compare(key, v->high) < 0);
}

static bool is_ahead(const struct view *v, struct view_position p)
{
    return view_position_compare(p, v->after, (v->flags & VIEW_DOWN) != 0) > 0;
}

bool view_needs(const struct view *v, struct bytes key)
{
    if (stage_of(key) == VIEW_RECORDS &&
        planted(v->group->replica->plants, REPLICA_PLANT_VIEW_LIVE_RECORDS)) {
        return false;
    }
    return is_ahead(v, (struct view_position){stage_of(key), key}) &&
           (stage_of(key) == VIEW_RECORDS || is_in_range(v, key));
}

/* ---- items ---- */

/* SNAP-6: a record shows no secret, and only the ticket of an attempt that is decided. */
static uint64_t committed_ticket(struct bytes record)
{
    struct reader r = {.rest = record};
    const uint8_t *secret = get_bytes(&r, SIPHASH_KEY_LEN).p;
    uint32_t number = get_u32(&r);

    return get_u8(&r) != 0 ? txn_word(secret, number, TXN_TICKET) : 0;
}

/* SNAP-6, SNAP-7 */
static void take_head(const struct view *v, struct view_item *m)
{
    const struct value_head h = value_head_decode(m->held.value.p);
    const struct abd *a = v->group->abd;
    struct txn_step intent;

    m->held.value = value_body(true, m->held.value);
    m->held.kind = h.kind;
    if (h.ttl_ms != 0) {
        m->held.life_ms = abd_time_left_at(&h, v->opened_ms);
    }
    if (!h.is_intent) {
        return;
    }
    txn_step_decode(m->held.value, &intent);
    m->held.value = intent.before;
    m->committed.life_ms = (intent.flags & TXN_KEEPS_TTL) != 0 ? m->held.life_ms
                           : intent.ttl_ms != 0
                               ? abd_commit_time_left_at(a, &h, intent.ttl_ms, v->opened_ms)
                               : VIEW_FOREVER;
    m->committed.life_ms = (intent.flags & TXN_DELETES) != 0 ? 0 : m->committed.life_ms;
    m->committed.value = intent.value;
    m->committed.kind = intent.flags >> TXN_KIND_SHIFT;
    m->held.life_ms = h.was_absent ? 0 : m->held.life_ms;
    m->ticket = intent.kind == TXN_PLACE ? intent.notice.ticket : 0;
}

/* How many bytes of the value have to be opened for its item. */
static size_t bytes_to_open(const struct view *v, struct bytes key, const struct store_entry *e)
{
    return (v->flags & VIEW_VALUES) != 0 || e->headed || txn_is_record_key(key) ? e->value_len : 0;
}

static size_t item_room(const struct view *v, struct bytes key, const struct store_entry *e)
{
    return VIEW_EXTENDED_ITEM_LEN + key.n + bytes_to_open(v, key, e);
}

/* `to` has item_room bytes. `walk` stands at the key, or is NULL. */
static enum err write_item(const struct view *v, struct bytes key, struct store_entry e,
                           struct store_walk *walk, uint8_t *to, size_t *ret_len)
{
    const struct mbytes value = {to + VIEW_EXTENDED_ITEM_LEN + key.n, bytes_to_open(v, key, &e)};
    struct view_item m = {.key = key, .tag = e.tag};

    if (value.n != 0) {
        TRY(walk != NULL ? store_walk_read(v->group->store, walk, value)
                         : store_read_with(v->group->store, key, HOLDS_BYPASSED, value, &e));
    }
    if (txn_is_record_key(key)) {
        m.ticket = committed_ticket((struct bytes){value.p, value.n});
    } else if (!e.tombstone && !key_space_has_markers(key_space_of(key))) { /* OBJ-8 */
        m.held = (struct view_version){.life_ms = VIEW_FOREVER, .value = {value.p, value.n}};
        if (e.headed) {
            take_head(v, &m);
        }
    }
    if ((v->flags & VIEW_VALUES) == 0) {
        m.held.value.n = m.committed.value.n = 0;
    }
    *ret_len = view_item_encode(&m, to);
    return OK;
}

/* ---- the undo log ---- */

enum err view_log(struct view *v, struct bytes key, const struct store_entry *held)
{
    struct replica *r = v->group->replica;
    size_t block_bytes = sizeof(struct view_entry) + item_room(v, key, held), len = 0;
    /* Not a brief block: a reader that stalls must not take the room of operations. */
    struct view_entry *entry = heap_alloc(r->heap, block_bytes);
    enum err err =
        entry == NULL ? ERR_ENCLAVE_MEMORY : write_item(v, key, *held, NULL, entry->item, &len);

    if (err != OK) {
        heap_free(r->heap, entry, block_bytes);
        return err;
    }
    entry->next = NULL;
    entry->block_bytes = (uint32_t)block_bytes;
    entry->len = (uint32_t)len;
    *v->log_end = entry;
    v->log_end = &entry->next;
    v->log_bytes += block_bytes;
    r->views.log_bytes += block_bytes;
    return OK;
}

void view_trim(struct view *v, uint64_t taken)
{
    struct replica *r = v->group->replica;

    for (; v->log != NULL && v->taken < taken; v->taken++) {
        struct view_entry *entry = v->log;

        v->log = entry->next;
        v->log_bytes -= entry->block_bytes;
        r->views.log_bytes -= entry->block_bytes;
        heap_free(r->heap, entry, entry->block_bytes);
    }
    v->log_end = v->log == NULL ? &v->log : v->log_end;
}

/* ---- reading ---- */

/* Items are added while they fit into `to`. */
struct batch_writer {
    struct view_batch batch;
    struct mbytes to;
    size_t len;
    size_t wanted; /* the room for the first item that did not fit */
};

static void add_log(const struct view *v, struct batch_writer *w)
{
    for (const struct view_entry *entry = v->log; entry != NULL; entry = entry->next) {
        if (entry->len > w->to.n - w->len) {
            w->wanted = entry->len;
            w->batch.has_more = true;
            return;
        }
        memcpy(w->to.p + w->len, entry->item, entry->len);
        w->len += entry->len;
        w->batch.logged_n++;
    }
}

/* The walk begins at the cursor, but never leaves the range of its stage. */
static void begin_walk(const struct view *v, struct store_walk *ret)
{
    static const uint8_t first[] = TXN_RECORD_PREFIX;
    static const uint8_t last[] = TXN_RECORD_PREFIX "\xff\xff\xff\xff\xff\xff\xff\xff";
    const bool is_down = (v->flags & VIEW_DOWN) != 0, of_keys = v->after.stage == VIEW_KEYS;
    struct bytes low = of_keys ? v->low : (struct bytes){first, TXN_PREFIX_LEN};
    struct bytes high = of_keys ? v->high : (struct bytes){last, sizeof(last)};

    if ((of_keys && (v->flags & VIEW_PREFIX) != 0) ||
        (!is_down && bytes_compare(v->after.key, low) > 0)) {
        low = v->after.key;
    } else if (is_down && v->after.key.n != 0 &&
               (high.n == 0 || bytes_compare(v->after.key, high) < 0)) {
        high = v->after.key;
    }
    store_walk_begin(low, high, is_down, ret);
}

enum { SEEK_MAX = KEY_SPACE_HEAD_LEN + KEY_MAX };

/* KND-8: the least place above `key`, which lacks the prefix, where keys with it may begin. 
 * Returns an empty one if there is none. */
static struct bytes next_start(struct bytes key, struct bytes prefix, uint8_t to[static SEEK_MAX])
{
    const unsigned space = key_space_of(key);
    const struct bytes rest = key_space_strip(key);

    if (bytes_compare(key, prefix) < 0 && bytes_compare(prefix, key_spaces_begin()) < 0) {
        return prefix;
    }
    /* A short owner and a page's id spell the prefix. All pages of that id are passed. */
    if (key_space_has_pages(space) && rest.n >= prefix.n && rest.n > PAGE_NAME_LEN &&
        memcmp(rest.p, prefix.p, prefix.n) == 0) {
        bytes_copy(to, key);
        memset(to + key.n - PAGE_NAME_LEN / 2, 0xff, PAGE_NAME_LEN / 2 + 1);
        return (struct bytes){to, key.n + 1};
    }
    for (unsigned s = space == 0 ? 1 : space;
         s < KEY_SPACE_PAGES + KEY_SPACE_DATABASES && prefix.n + KEY_SPACE_HEAD_LEN <= KEY_MAX;
         s++) {
        const struct bytes start = key_space_join(s, prefix, to);

        if ((s < KEY_SPACE_DATABASES || s == KEY_SPACE_INDEXES || s >= KEY_SPACE_PAGES) &&
            bytes_compare(start, key) > 0) {
            return start;
        }
    }
    prefix = bytes_compare(prefix, key_spaces_end()) > 0 ? prefix : key_spaces_end();
    return bytes_compare(prefix, key) > 0 ? prefix : (struct bytes){0};
}

/* Takes the next key that has the view's prefix. The walk borrows `seek`. */
static enum err walk_prefix(const struct view *v, struct store_walk *walk,
                            uint8_t seek[static SEEK_MAX])
{
    for (;;) {
        struct bytes start;

        TRY(store_walk_next(v->group->store, walk));
        if (key_space_has_prefix(walk->key, v->low)) {
            return OK;
        }
        start = next_start(walk->key, v->low, seek);
        if (start.n == 0) {
            return ERR_NOT_FOUND;
        }
        store_walk_begin(start, (struct bytes){0}, false, walk);
    }
}

/* Takes the next key, and passes all hidden ones in one step. */
static enum err walk_on(const struct view *v, struct store_walk *walk)
{
    const bool is_down = (v->flags & VIEW_DOWN) != 0;
    const struct bytes low = is_down ? v->low : key_spaces_end();
    const struct bytes high = is_down ? key_spaces_begin() : v->high;

    TRY(store_walk_next(v->group->store, walk));
    if (!is_hidden(v, walk->key)) {
        return OK;
    }
    if (high.n != 0 && bytes_compare(low, high) >= 0) {
        return ERR_NOT_FOUND;
    }
    store_walk_begin(low, high, is_down, walk);
    return store_walk_next(v->group->store, walk);
}

/* Takes the next key that the view shows. It passes a forbidden access log in one step. */
static enum err walk_visible(const struct view *v, struct store_walk *walk,
                             uint8_t seek[static SEEK_MAX])
{
    const bool by_prefix = (v->flags & VIEW_PREFIX) != 0 && v->after.stage == VIEW_KEYS;
    const bool is_down = (v->flags & VIEW_DOWN) != 0;
    const struct bytes none = {0};
    struct bytes low = v->low, high = v->high;

    TRY(by_prefix ? walk_prefix(v, walk, seek) : walk_on(v, walk));
    if (!is_forbidden(v, walk->key)) {
        return OK;
    }
    if (is_down) {
        high = key_space_join(KEY_SPACE_ACCESS_LOG, none, seek);
    } else {
        low = key_space_join(KEY_SPACE_ACCESS_LOG + 1, none, seek);
    }
    if (high.n != 0 && bytes_compare(low, high) >= 0) {
        return ERR_NOT_FOUND;
    }
    store_walk_begin(low, high, is_down, walk);
    return by_prefix ? walk_prefix(v, walk, seek) : walk_on(v, walk);
}

/* SNAP-5. Records among the keys are listed too, so that every page is bounded. */
static enum err add_page(const struct view *v, struct batch_writer *w, size_t page_bytes)
{
    const size_t begin = w->len;
    uint8_t seek[SEEK_MAX];
    struct store_walk walk;
    enum err err = OK;

    begin_walk(v, &walk);
    for (uint32_t n = 0; n < 4 * BATCH_KEYS_MAX && w->len - begin < page_bytes; n++) {
        size_t len;

        do {
            err = walk_visible(v, &walk, seek);
        } while (err == OK && (!is_ahead(v, (struct view_position){v->after.stage, walk.key}) ||
                               stage_of(walk.key) > v->after.stage));
        if (err != OK) {
            w->batch.page = VIEW_LAST_PAGE;
            return err == ERR_NOT_FOUND ? OK : err;
        }
        if (item_room(v, walk.key, &walk.entry) > w->to.n - w->len) {
            w->wanted = item_room(v, walk.key, &walk.entry);
            break;
        }
        TRY(write_item(v, walk.key, walk.entry, &walk, w->to.p + w->len, &len));
        w->len += len;
        w->batch.page = VIEW_PAGE;
    }
    return OK;
}

/* TOO_BIG: not even one item fits; *room is then what it takes. */
static enum err answer(const struct view *v, struct rpc_request to, size_t page_bytes, size_t *room)
{
    struct replica *r = v->group->replica;
    struct batch_writer w = {.to.n = VIEW_BATCH_HEAD_LEN + *room, .len = VIEW_BATCH_HEAD_LEN};
    enum err err = OK;

    w.to.p = heap_alloc_brief(r->heap, w.to.n);
    if (w.to.p == NULL) {
        replica_respond(r, to, &(struct client_response){.status = ERR_BUSY});
        return OK;
    }
    if (page_bytes == 0 || !planted(r->plants, REPLICA_PLANT_VIEW_PAGE_FIRST)) {
        add_log(v, &w);
    }
    if (!w.batch.has_more && page_bytes != 0 && v->after.stage != VIEW_END) {
        err = add_page(v, &w, page_bytes);
    }
    if (err == OK && w.len == VIEW_BATCH_HEAD_LEN && w.wanted != 0) {
        *room = w.wanted;
        err = ERR_TOO_BIG;
    } else if (err == OK) {
        view_batch_encode_head(&w.batch, w.to.p);
        replica_respond(r, to, &(struct client_response){.value = {w.to.p, w.len}});
    }
    heap_free(r->heap, w.to.p, w.to.n);
    return err;
}

enum err view_read(struct view *v, struct rpc_request to, const struct view_request *m)
{
    const uint32_t value_max = v->group->replica->value_max;
    size_t most = value_max < BATCH_BYTES      ? BATCH_BYTES
                  : value_max < LOG_READ_BYTES ? value_max
                                               : LOG_READ_BYTES;
    size_t room;
    enum err err;

    view_trim(v, m->taken);
    if (v->taken != m->taken) {
        return ERR_MALFORMED;
    }
    if (is_ahead(v, m->after)) {
        bytes_copy(v->after_bytes, m->after.key);
        v->after = (struct view_position){m->after.stage, {v->after_bytes, m->after.key.n}};
    }
    room = v->log_bytes + m->page_bytes < most ? v->log_bytes + m->page_bytes : most;
    err = answer(v, to, m->page_bytes, &room);
    return err == ERR_TOO_BIG ? answer(v, to, m->page_bytes, &room) : err;
}
