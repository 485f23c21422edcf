// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/collection_layout.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "gateway/objects/collection_numbers.h"
#include "gateway/objects/storage.h"
#include "gateway/resp/word.h"

#include <math.h>

enum { SMALL_BYTES = 8 << 20 };

/* ---- encodings ---- */

/* Two byte strings in one piece, which needs no allocation if it is short. */
struct joined {
    struct bytes bytes;
    struct memory *memory;
    uint8_t *taken;
    uint8_t room[240];
};

static bool join(struct joined *j, struct memory *m, struct bytes head, struct bytes tail)
{
    size_t n = head.n + tail.n;

    j->memory = m;
    j->taken = n > sizeof(j->room) ? memory_take(m, n) : NULL;
    uint8_t *to = n > sizeof(j->room) ? j->taken : j->room;

    if (to == NULL) {
        return false;
    }
    bytes_copy(to, head);
    bytes_copy(to + head.n, tail);
    j->bytes = (struct bytes){to, n};
    return true;
}

static void joined_fini(struct joined *j)
{
    if (j->taken != NULL) {
        memory_give(j->memory, j->taken, j->bytes.n);
    }
}

static bool name_key(struct joined *j, const struct collection *s, struct bytes name)
{
    uint8_t head[POSITION_BYTES];

    put_big_endian(head, sizeof(head), name_position(name));
    return s->object != NULL && join(j, s->memory, (struct bytes){head, sizeof(head)}, name);
}

static bool score_key(struct joined *j, const struct collection *s, double score, struct bytes name)
{
    uint8_t head[SCORE_BYTES];

    put_big_endian(head, sizeof(head), score_code(score));
    return s->object != NULL && join(j, s->memory, (struct bytes){head, sizeof(head)}, name);
}

static ALWAYS_INLINE void get_element(enum avo_kind kind, struct bytes name, struct bytes stored,
                                      struct element *e)
{
    uint64_t deadline = 0, arrival = 0;

    if (kind == AVO_HASH && stored.n > 2 && stored.p[0] == 0x80 && stored.p[1] == 0) {
        stored = take_varint(behind(stored, 2), &deadline);
    }
    e->name = name;
    e->score = kind == AVO_ZSET ? score_of(stored) : 1;
    e->value = kind == AVO_ZSET ? (struct bytes){0} : take_varint(stored, &arrival);
    e->arrival = arrival;
    e->position = 0;
    e->deadline_ms = (int64_t)(deadline & ~SIGN);
}

static ALWAYS_INLINE uint64_t position_in(struct bytes key)
{
    const size_t n = key.n < sizeof(uint64_t) ? key.n : sizeof(uint64_t);

    return n < POSITION_BYTES ? 0 : get_big_endian(key) >> 8 * (n - POSITION_BYTES);
}

static ALWAYS_INLINE void decode_by_name(enum avo_kind kind, const struct entry *entries, size_t n,
                                         struct element *ret)
{
    for (const struct entry *e = entries; e < entries + n; e++, ret++) {
        const struct bytes key = e->key;

        get_element(kind, behind(key, POSITION_BYTES), e->value, ret);
        ret->position = position_in(key);
    }
}

/* Each kind gets a loop of its own. */
static void decode(enum avo_kind kind, unsigned tree, const struct entry *entries, size_t n,
                   struct element *ret)
{
    if (tree == BY_SCORE) {
        for (size_t i = 0; i < n; i++) {
            const struct bytes key = entries[i].key;

            ret[i] = (struct element){.name = behind(key, SCORE_BYTES), .score = score_of(key)};
        }
    } else if (kind == AVO_ZSET) {
        decode_by_name(AVO_ZSET, entries, n, ret);
    } else if (kind == AVO_HASH) {
        decode_by_name(AVO_HASH, entries, n, ret);
    } else {
        decode_by_name(AVO_SET, entries, n, ret);
    }
}

struct element collection_decode(enum avo_kind kind, unsigned tree, struct entry entry)
{
    struct element e;

    if (tree == BY_DEADLINE) {
        return (struct element){.name = behind(entry.key, DEADLINE_BYTES),
                                .deadline_ms = (int64_t)(get_big_endian(entry.key) & ~SIGN)};
    }
    decode(kind, tree, &entry, 1, &e);
    return e;
}

bool collection_encode(enum avo_kind kind, unsigned tree, const struct element *e,
                       struct buffer *room, struct entry *ret)
{
    uint8_t position[POSITION_BYTES], code[SCORE_BYTES], head[FIELD_HEAD_MAX];
    const struct bytes score = {code, sizeof(code)};
    size_t key_len;

    put_big_endian(position, sizeof(position), tree == BY_NAME ? name_position(e->name) : 0);
    put_big_endian(code, sizeof(code),
                   tree == BY_DEADLINE ? (uint64_t)e->deadline_ms : score_code(e->score));
    room->start = room->end = 0;
    buffer_append(room, tree == BY_NAME ? (struct bytes){position, sizeof(position)} : score);
    buffer_append(room, e->name);
    key_len = buffer_length(room);
    if (tree == BY_NAME) {
        buffer_append(room, kind == AVO_ZSET ? score : put_field_head(head, e->deadline_ms, 0));
        buffer_append(room, kind == AVO_HASH ? e->value : (struct bytes){0});
    }
    *ret = (struct entry){{room->p, key_len}, behind(buffer_bytes(room), key_len)};
    return !room->memory->failed;
}

/* ---- reading ---- */

static unsigned ranked_tree(const struct collection *s)
{
    return s->kind == AVO_ZSET ? BY_SCORE : BY_NAME;
}

uint64_t collection_count(const struct collection *s)
{
    return s->object == NULL ? 0 : tree_count(s->object, ranked_tree(s));
}

uint64_t collection_count_visible(const struct collection *s)
{
    const uint64_t n = collection_count(s);

    return s->hidden_until_ms == 0 ? n : n - lesser(n, hash_count_due(s, s->hidden_until_ms));
}

size_t collection_keep_visible(const struct collection *s, struct element *at, size_t n)
{
    size_t kept = 0;

    if (s->hidden_until_ms == 0) {
        return n;
    }
    for (size_t i = 0; i < n; i++) {
        if (!field_is_due(&at[i], s->hidden_until_ms)) {
            at[kept++] = at[i];
        }
    }
    return kept;
}

uint64_t collection_bytes(const struct collection *s)
{
    return s->object == NULL ? 0 : object_bytes(s->object);
}

bool collection_is_small(const struct collection *s)
{
    return s->object == NULL || !tree_has_inner_pages(s->object, BY_NAME) ||
           (collection_count(s) <= COLLECTION_SMALL && collection_bytes(s) <= SMALL_BYTES);
}

static bool find_stored(const struct collection *s, struct bytes name, struct element *ret)
{
    struct joined key;
    struct bytes stored;

    if (!name_key(&key, s, name)) {
        return false;
    }
    bool is_there = tree_find(s->object, BY_NAME, key.bytes, ret == NULL ? NULL : &stored);

    joined_fini(&key);
    if (is_there && ret != NULL) {
        get_element(s->kind, name, stored, ret);
    }
    return is_there;
}

static NOINLINE bool find_visible(const struct collection *s, struct bytes name,
                                  struct element *ret)
{
    struct element e;

    if (!find_stored(s, name, &e) || field_is_due(&e, s->hidden_until_ms)) {
        return false;
    }
    if (ret != nullptr) {
        *ret = e;
    }
    return true;
}

bool collection_find(const struct collection *s, struct bytes name, struct element *ret)
{
    return s->hidden_until_ms == 0 ? find_stored(s, name, ret) : find_visible(s, name, ret);
}

bool collection_at(const struct collection *s, uint64_t rank, struct element *ret)
{
    struct entry entry;

    if (s->object == NULL || !tree_at(s->object, ranked_tree(s), rank, &entry)) {
        return false;
    }
    decode(s->kind, ranked_tree(s), &entry, 1, ret);
    return true;
}

void collection_walk_begin(struct collection_walk *w, const struct collection *s, uint64_t rank,
                           uint64_t n, unsigned flags)
{
    w->kind = s->kind;
    tree_walk_begin(&w->entries, s->object, ranked_tree(s), rank, n, flags);
}

void position_walk_begin(struct collection_walk *w, const struct collection *s, uint64_t rank,
                         uint64_t n, unsigned flags)
{
    w->kind = s->kind;
    tree_walk_begin(&w->entries, s->object, BY_NAME, rank, n, flags);
}

size_t collection_walk_next(struct collection_walk *w, struct element *ret)
{
    if (!tree_walk_next(&w->entries)) {
        return 0;
    }
    decode(w->kind, w->entries.tree, w->entries.entries, w->entries.n, ret);
    return w->entries.n;
}

void collection_prefetch(const struct collection *s, uint64_t rank, uint64_t n)
{
    if (s->object != NULL && n > 1) {
        tree_prefetch(s->object, ranked_tree(s), rank, n);
    }
}

void collection_expect(const struct collection *s, uint64_t n, name_source *name_at,
                       const void *arg)
{
    for (uint64_t i = 0;
         i < n && n > 1 && s->object != NULL && tree_has_inner_pages(s->object, BY_NAME);) {
        uint8_t rooms[TREE_PREFETCH_KEYS_MAX][POSITION_BYTES + 1];
        struct bytes keys[TREE_PREFETCH_KEYS_MAX];
        size_t keys_n = 0;

        /* The position, with a high byte in the place of the name, leads to the same page. */
        for (; i < n && keys_n < TREE_PREFETCH_KEYS_MAX; i++, keys_n++) {
            put_big_endian(rooms[keys_n], POSITION_BYTES, name_position(name_at(arg, i)));
            rooms[keys_n][POSITION_BYTES] = UINT8_MAX;
            keys[keys_n] = (struct bytes){rooms[keys_n], sizeof(rooms[keys_n])};
        }
        tree_prefetch_keys(s->object, BY_NAME, keys, keys_n);
    }
}

static ALWAYS_INLINE uint64_t rank_of_head(const struct collection *s, unsigned tree, size_t n,
                                           uint64_t value)
{
    uint8_t head[sizeof(value)];

    put_big_endian(head, n, value);
    return s->object == NULL ? 0 : tree_rank(s->object, tree, (struct bytes){head, n});
}

uint64_t position_rank(const struct collection *s, uint64_t position)
{
    return position >> (8 * POSITION_BYTES) != 0
               ? collection_count(s)
               : rank_of_head(s, BY_NAME, POSITION_BYTES, position);
}

uint64_t zset_rank_of_score(const struct collection *s, double score, bool or_equal)
{
    if (isinf(score) && (score > 0) == or_equal) {
        return or_equal ? collection_count(s) : 0;
    }
    return rank_of_head(s, BY_SCORE, SCORE_BYTES, score_code(score) + or_equal);
}

uint64_t zset_rank(const struct collection *s, double score, struct bytes member)
{
    struct joined key;

    if (!score_key(&key, s, score, member)) {
        return 0;
    }
    uint64_t rank = tree_rank(s->object, BY_SCORE, key.bytes);

    joined_fini(&key);
    return rank;
}

/* ---- deadlines ---- */

struct meta {
    int64_t next_deadline_ms;
    uint64_t latest_arrival;
};

static struct meta meta_of(const struct object *o)
{
    struct reader r = {.rest = object_meta(o)};
    struct meta m = {0};

    if (r.rest.n == HASH_META_LEN) {
        m.next_deadline_ms = (int64_t)(get_u64(&r) & ~SIGN);
        m.latest_arrival = get_u64(&r);
    } else {
        (void)take_varint(r.rest, &m.latest_arrival);
    }
    return m;
}

struct bytes hash_meta(int64_t next_deadline_ms, uint64_t latest_arrival,
                       uint8_t to[static HASH_META_LEN])
{
    struct writer w = {.to = {to, HASH_META_LEN}};

    put_u64(&w, (uint64_t)next_deadline_ms);
    put_u64(&w, latest_arrival);
    to[w.len] = 0;
    return (struct bytes){to, HASH_META_LEN};
}

/* A hash whose deadlines are gone has the shorter format again. */
static void set_meta(struct object *o, struct meta m)
{
    uint8_t room[HASH_META_LEN];

    object_set_meta(o, m.next_deadline_ms == 0
                           ? put_varint(room, m.latest_arrival)
                           : hash_meta(m.next_deadline_ms, m.latest_arrival, room));
}

int64_t hash_next_deadline(const struct collection *s)
{
    return s->object == NULL || object_meta(s->object).n != HASH_META_LEN
               ? 0
               : meta_of(s->object).next_deadline_ms;
}

uint64_t hash_count_due(const struct collection *s, int64_t now_ms)
{
    return rank_of_head(s, BY_DEADLINE, DEADLINE_BYTES, (uint64_t)now_ms + 1);
}

static struct element by_deadline_at(const struct collection *s, uint64_t rank)
{
    struct entry entry = {0};

    (void)tree_at(s->object, BY_DEADLINE, rank, &entry);
    return collection_decode(AVO_HASH, BY_DEADLINE, entry);
}

static void update_next_deadline(const struct collection *s)
{
    set_meta(s->object,
             (struct meta){by_deadline_at(s, 0).deadline_ms, meta_of(s->object).latest_arrival});
}

static void index_deadline(const struct collection *s, const struct element *e, bool is_present)
{
    const int64_t next_ms = hash_next_deadline(s);
    uint8_t head[DEADLINE_BYTES];
    struct joined key;

    put_big_endian(head, sizeof(head), (uint64_t)e->deadline_ms);
    if (e->deadline_ms == 0 ||
        !join(&key, s->memory, (struct bytes){head, sizeof(head)}, e->name)) {
        return;
    }
    (void)(is_present ? tree_put(s->object, BY_DEADLINE, key.bytes, word_of(""))
                      : tree_remove(s->object, BY_DEADLINE, key.bytes));
    joined_fini(&key);
    if (next_ms == 0 || e->deadline_ms <= next_ms) {
        update_next_deadline(s);
    }
}

/* ---- writing ---- */

static void unlist_score(const struct collection *s, double score, struct bytes member)
{
    struct joined key;

    if (score_key(&key, s, score, member)) {
        (void)tree_remove(s->object, BY_SCORE, key.bytes);
        joined_fini(&key);
    }
}

static void put_score(const struct collection *s, struct bytes key, const struct element *e,
                      const struct element *old)
{
    struct joined listed;

    if (old != NULL && old->score == e->score) {
        return;
    }
    if (score_key(&listed, s, e->score, e->name)) {
        /* The name comes first, because its search has just been made. */
        (void)tree_put(s->object, BY_NAME, key, (struct bytes){listed.bytes.p, SCORE_BYTES});
        if (old != NULL) {
            unlist_score(s, old->score, e->name);
        }
        (void)tree_put(s->object, BY_SCORE, listed.bytes, word_of(""));
        joined_fini(&listed);
    }
}

static uint64_t next_arrival(const struct collection *s)
{
    struct meta m;

    if (collection_count(s) >= COLLECTION_SMALL) {
        return 0;
    }
    m = meta_of(s->object);
    m.latest_arrival++;
    set_meta(s->object, m);
    return m.latest_arrival;
}

static void put_value(const struct collection *s, struct bytes key, const struct element *e,
                      uint64_t arrival)
{
    uint8_t room[FIELD_HEAD_MAX];
    struct joined stored;

    if (join(&stored, s->memory, put_field_head(room, e->deadline_ms, arrival), e->value)) {
        (void)tree_put(s->object, BY_NAME, key, stored.bytes);
        joined_fini(&stored);
    }
}

bool collection_put(const struct collection *s, const struct element *e)
{
    struct joined key;
    struct bytes stored = {0};

    if (!name_key(&key, s, e->name)) {
        return false;
    }
    bool is_new = !tree_find(s->object, BY_NAME, key.bytes, &stored);
    struct element old;

    get_element(s->kind, e->name, stored, &old);
    if (s->kind == AVO_ZSET) {
        put_score(s, key.bytes, e, is_new ? NULL : &old);
    } else if (s->kind == AVO_HASH) {
        put_value(s, key.bytes, e, is_new ? next_arrival(s) : old.arrival);
        if (old.deadline_ms != e->deadline_ms) {
            index_deadline(s, &old, false);
            index_deadline(s, e, true);
        }
    } else if (is_new) {
        put_value(s, key.bytes, &(struct element){0}, next_arrival(s));
    }
    joined_fini(&key);
    return is_new || field_is_due(&old, s->hidden_until_ms);
}

static bool remove_name(const struct collection *s, struct bytes name)
{
    struct joined key;

    if (!name_key(&key, s, name)) {
        return false;
    }
    bool was_there = tree_remove(s->object, BY_NAME, key.bytes);

    joined_fini(&key);
    return was_there;
}

bool collection_remove(const struct collection *s, struct bytes name)
{
    struct element e;

    if (s->kind != AVO_ZSET && hash_next_deadline(s) == 0) {
        return remove_name(s, name);
    }
    if (!collection_find(s, name, &e) || !remove_name(s, name)) {
        return false;
    }
    if (s->kind == AVO_ZSET) {
        unlist_score(s, e.score, name);
    } else {
        index_deadline(s, &e, false);
    }
    return true;
}

static struct bytes name_by_deadline(const void *s, uint64_t rank)
{
    return by_deadline_at(s, rank).name;
}

void hash_remove_earliest(const struct collection *s, uint64_t n)
{
    tree_prefetch(s->object, BY_DEADLINE, 0, n);
    collection_expect(s, n, name_by_deadline, s);
    for (uint64_t i = 0; i < n && !object_has_failed(s->object); i++) {
        (void)remove_name(s, name_by_deadline(s, i));
    }
    tree_remove_range(s->object, BY_DEADLINE, 0, n);
    update_next_deadline(s);
}

struct ranks {
    const struct collection *collection;
    uint64_t first;
};

static struct bytes name_of_rank(const void *arg, uint64_t i)
{
    const struct ranks *ranks = arg;
    struct element e = {0};

    (void)collection_at(ranks->collection, ranks->first + i, &e);
    return e.name;
}

void collection_remove_range(const struct collection *s, uint64_t rank, uint64_t n)
{
    struct element e;

    if (n == 0) {
        return;
    }
    if (s->kind == AVO_ZSET && n == collection_count(s)) {
        tree_remove_range(s->object, BY_NAME, 0, tree_count(s->object, BY_NAME));
    } else if (s->kind == AVO_ZSET) {
        collection_prefetch(s, rank, n);
        collection_expect(s, n, name_of_rank, &(struct ranks){s, rank});
        for (uint64_t i = 0; i < n && collection_at(s, rank + i, &e); i++) {
            (void)remove_name(s, e.name);
        }
    }
    tree_remove_range(s->object, ranked_tree(s), rank, n);
}
