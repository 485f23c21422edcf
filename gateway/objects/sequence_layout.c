// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/sequence_layout.h"

#include "common/check.h"
#include "common/codec.h"
#include "gateway/objects/storage.h"

enum {
    NUMBER_LEN = 8,
    ID_LEN = 16,
    /* A word's length is one byte, or this byte and four more. */
    LONG_WORD = 0xff,
};

/* ---- keys and values ---- */

/* A number and an id, as in the keys of PENDING and OWNED. */
struct id_key {
    uint64_t big_endian[3];
};

static struct id_key key_for(uint64_t number, struct stream_id id)
{
    return (struct id_key){
        {__builtin_bswap64(number), __builtin_bswap64(id.ms), __builtin_bswap64(id.seq)}};
}

static struct bytes bytes_at(const void *p, size_t n)
{
    return (struct bytes){p, n};
}

static struct bytes with_number(const struct id_key *k)
{
    return bytes_at(k->big_endian, NUMBER_LEN + ID_LEN);
}

static struct bytes id_alone(const struct id_key *k)
{
    return bytes_at(k->big_endian + 1, ID_LEN);
}

static struct stream_id get_id(struct reader *r)
{
    const uint64_t ms = get_u64(r);

    return (struct stream_id){ms, get_u64(r)};
}

static struct stream_id id_in_key(struct bytes key, size_t offset)
{
    struct reader r = {.rest = key};
    struct stream_id id;

    (void)get_bytes(&r, offset);
    id = get_id(&r);
    return (struct stream_id){__builtin_bswap64(id.ms), __builtin_bswap64(id.seq)};
}

static struct buffer joined(const struct stream *s, struct bytes head, struct bytes tail)
{
    struct buffer b = {.memory = s->memory};

    buffer_append(&b, head);
    buffer_append(&b, tail);
    return b;
}

struct stream stream_open(struct object *o, struct memory *m)
{
    struct reader r = {.rest = object_meta(o)};
    struct stream s = {.object = o, .memory = m};

    s.last_id = get_id(&r);
    s.max_deleted_id = get_id(&r);
    s.entries_added = get_u64(&r);
    s.numbers = get_u64(&r);
    return s;
}

void stream_save(const struct stream *s)
{
    const uint64_t meta[] = {s->last_id.ms,         s->last_id.seq,   s->max_deleted_id.ms,
                             s->max_deleted_id.seq, s->entries_added, s->numbers};

    object_set_meta(s->object, bytes_at(meta, sizeof(meta)));
}

void stream_note_counters_set(struct stream *s)
{
    s->numbers += UINT64_C(1) << 32;
    stream_save(s);
}

void stream_renew_identity(struct stream *s, uint32_t random)
{
    s->numbers += (uint64_t)(random | 1) << 32;
    stream_save(s);
}

uint64_t stream_fingerprint(struct object *o, const uint8_t key[static SIPHASH_KEY_LEN])
{
    const struct stream s = stream_open(o, NULL);
    const uint64_t counters[] = {
        object_pages_id(o),  tree_count(o, STREAM_ENTRIES), s.last_id.ms,    s.last_id.seq,
        s.max_deleted_id.ms, s.max_deleted_id.seq,          s.entries_added, s.numbers >> 32};
    uint64_t hash = siphash(key, bytes_at(counters, sizeof(counters)));
    struct entry e;

    /* Without pages it has no id that tells it from an earlier stream under the same key. */
    for (uint64_t i = 0; object_pages_id(o) == 0 && tree_at(o, STREAM_ENTRIES, i, &e); i++) {
        const uint64_t parts[] = {hash, siphash(key, e.key), siphash(key, e.value)};

        hash = siphash(key, bytes_at(parts, sizeof(parts)));
    }
    return hash | 1;
}

static void give_number(struct stream *s, uint64_t *number)
{
    if (*number == 0) {
        *number = ++s->numbers;
        stream_save(s);
    }
}

/* ---- entries ---- */

struct entry stream_encode_entry(struct stream_id id, const struct bytes *words, size_t n,
                                 struct buffer *room)
{
    const struct id_key key = key_for(0, id);
    struct reader r = {0};
    struct entry e;

    buffer_append(room, id_alone(&key));
    for (size_t i = 0; i < n; i++) {
        const uint32_t length = (uint32_t)words[i].n;
        const uint8_t first = length < LONG_WORD ? (uint8_t)length : LONG_WORD;

        buffer_append(room, bytes_at(&first, 1));
        if (first == LONG_WORD) {
            buffer_append(room, bytes_at(&length, sizeof(length)));
        }
        buffer_append(room, words[i]);
    }
    r.rest = buffer_bytes(room);
    e.key = get_bytes(&r, ID_LEN);
    e.value = get_rest(&r);
    return e;
}

void stream_put_entry(struct stream *s, struct stream_id id, const struct bytes *words, size_t n)
{
    struct buffer room = {.memory = s->memory};
    const struct entry e = stream_encode_entry(id, words, n, &room);

    (void)tree_put(s->object, STREAM_ENTRIES, e.key, e.value);
    buffer_clear(&room);
}

void stream_append_entry(struct stream *s, struct stream_id id, const struct bytes *words, size_t n)
{
    struct buffer room = {.memory = s->memory};
    const struct entry e = stream_encode_entry(id, words, n, &room);

    tree_append(s->object, STREAM_ENTRIES, e.key, e.value);
    buffer_clear(&room);
}

static ALWAYS_INLINE struct bytes get_word(struct reader *r)
{
    const uint8_t first = get_u8(r);

    return get_bytes(r, first == LONG_WORD ? get_u32(r) : first);
}

struct bytes stream_next_word(struct stream_entry *e)
{
    struct reader r = {.rest = e->words};
    const struct bytes word = get_word(&r);

    e->words = r.rest;
    return word;
}

static struct stream_entry entry_of(struct stream_id id, struct bytes value)
{
    struct reader r = {.rest = value};
    size_t n = 0;

    while (r.rest.n > 0 && !r.failed) {
        (void)get_word(&r);
        n += !r.failed;
    }
    return (struct stream_entry){id, n - n % 2, value};
}

struct stream_entry stream_decode_entry(struct entry e)
{
    return entry_of(id_in_key(e.key, 0), e.value);
}

bool stream_remove_entry(struct stream *s, struct stream_id id)
{
    const struct id_key key = key_for(0, id);

    return tree_remove(s->object, STREAM_ENTRIES, id_alone(&key));
}

bool stream_find_entry(struct stream *s, struct stream_id id, struct stream_entry *ret)
{
    const struct id_key key = key_for(0, id);
    struct bytes value;

    if (!tree_find(s->object, STREAM_ENTRIES, id_alone(&key), &value)) {
        return false;
    }
    *ret = entry_of(id, value);
    return true;
}

bool stream_entry_at(struct stream *s, uint64_t rank, struct stream_entry *ret)
{
    struct entry e;

    if (!tree_at(s->object, STREAM_ENTRIES, rank, &e)) {
        return false;
    }
    *ret = stream_decode_entry(e);
    return true;
}

uint64_t stream_entries_below(struct stream *s, struct stream_id id)
{
    const struct id_key key = key_for(0, id);

    return tree_rank(s->object, STREAM_ENTRIES, id_alone(&key));
}

/* ---- groups ---- */

struct ranks stream_ranks(struct stream *s, unsigned tree, uint64_t number)
{
    const uint64_t own = __builtin_bswap64(number), next = __builtin_bswap64(number + 1);
    const uint64_t first = tree_rank(s->object, tree, bytes_at(&own, NUMBER_LEN));
    const uint64_t end = tree_rank(s->object, tree, bytes_at(&next, NUMBER_LEN));

    return (struct ranks){first, end > first ? end : first};
}

struct ranks stream_ranks_from(struct stream *s, unsigned tree, uint64_t number,
                               struct stream_id from)
{
    const struct id_key key = key_for(number, from);
    const uint64_t first = tree_rank(s->object, tree, with_number(&key));
    const uint64_t end = stream_ranks(s, tree, number).end;

    return (struct ranks){first, end > first ? end : first};
}

static uint64_t remove_all(struct stream *s, unsigned tree, uint64_t number)
{
    const struct ranks r = stream_ranks(s, tree, number);

    if (r.end > r.first) {
        tree_remove_range(s->object, tree, r.first, r.end - r.first);
    }
    return r.end - r.first;
}

void stream_put_group(struct stream *s, struct stream_group *g)
{
    uint64_t value[] = {0, g->last_id.ms, g->last_id.seq, (uint64_t)g->entries_read};

    give_number(s, &g->number);
    value[0] = g->number;
    (void)tree_put(s->object, STREAM_GROUPS, g->name, bytes_at(value, sizeof(value)));
}

static struct stream_group group_of(struct entry e)
{
    struct reader r = {.rest = e.value};
    struct stream_group g = {.name = e.key};

    g.number = get_u64(&r);
    g.last_id = get_id(&r);
    g.entries_read = (int64_t)get_u64(&r);
    return g;
}

bool stream_find_group(struct stream *s, struct bytes name, struct stream_group *ret)
{
    struct entry e = {.key = name};

    if (!tree_find(s->object, STREAM_GROUPS, name, &e.value)) {
        return false;
    }
    *ret = group_of(e);
    return true;
}

bool stream_group_at(struct stream *s, uint64_t rank, struct stream_group *ret)
{
    struct entry e;

    if (!tree_at(s->object, STREAM_GROUPS, rank, &e)) {
        return false;
    }
    *ret = group_of(e);
    return true;
}

void stream_remove_group(struct stream *s, const struct stream_group *g)
{
    struct stream_consumer k;

    for (struct ranks r = stream_ranks(s, STREAM_CONSUMERS, g->number);
         r.first < r.end && stream_consumer_at(s, r.first, &k); r.first++) {
        (void)remove_all(s, STREAM_OWNED, k.number);
    }
    (void)remove_all(s, STREAM_CONSUMERS, g->number);
    (void)remove_all(s, STREAM_PENDING, g->number);
    (void)tree_remove(s->object, STREAM_GROUPS, g->name);
}

/* ---- consumers ---- */

static struct buffer consumer_key(const struct stream *s, const struct stream_group *g,
                                  struct bytes name)
{
    const uint64_t number = __builtin_bswap64(g->number);

    return joined(s, bytes_at(&number, NUMBER_LEN), name);
}

void stream_put_consumer(struct stream *s, const struct stream_group *g, struct stream_consumer *k)
{
    struct buffer key = consumer_key(s, g, k->name);
    uint64_t value[] = {0, (uint64_t)k->seen_ms, (uint64_t)k->active_ms};

    give_number(s, &k->number);
    value[0] = k->number;
    (void)tree_put(s->object, STREAM_CONSUMERS, buffer_bytes(&key), bytes_at(value, sizeof(value)));
    buffer_clear(&key);
}

static struct stream_consumer consumer_of(struct bytes name, struct bytes value)
{
    struct reader r = {.rest = value};
    struct stream_consumer k = {.name = name};

    k.number = get_u64(&r);
    k.seen_ms = (int64_t)get_u64(&r);
    k.active_ms = (int64_t)get_u64(&r);
    return k;
}

bool stream_find_consumer(struct stream *s, const struct stream_group *g, struct bytes name,
                          struct stream_consumer *ret)
{
    struct buffer key = consumer_key(s, g, name);
    struct bytes value;
    const bool exists = tree_find(s->object, STREAM_CONSUMERS, buffer_bytes(&key), &value);

    buffer_clear(&key);
    if (exists) {
        *ret = consumer_of(name, value);
    }
    return exists;
}

bool stream_consumer_at(struct stream *s, uint64_t rank, struct stream_consumer *ret)
{
    struct reader key = {0};
    struct entry e;

    if (!tree_at(s->object, STREAM_CONSUMERS, rank, &e)) {
        return false;
    }
    key.rest = e.key;
    (void)get_u64(&key);
    *ret = consumer_of(get_rest(&key), e.value);
    return true;
}

uint64_t stream_remove_consumer(struct stream *s, const struct stream_group *g,
                                const struct stream_consumer *k)
{
    struct buffer name = consumer_key(s, g, k->name);
    struct entry e;

    for (struct ranks r = stream_ranks(s, STREAM_OWNED, k->number);
         r.first < r.end && tree_at(s->object, STREAM_OWNED, r.first, &e); r.first++) {
        const struct id_key key = key_for(g->number, id_in_key(e.key, NUMBER_LEN));

        (void)tree_remove(s->object, STREAM_PENDING, with_number(&key));
    }
    (void)tree_remove(s->object, STREAM_CONSUMERS, buffer_bytes(&name));
    buffer_clear(&name);
    return remove_all(s, STREAM_OWNED, k->number);
}

/* ---- pending entries ---- */

static struct stream_pending pending_of(struct stream_id id, struct bytes value)
{
    struct reader r = {.rest = value};
    struct stream_pending p = {.id = id};

    p.delivered_ms = (int64_t)get_u64(&r);
    p.deliveries = get_u64(&r);
    p.consumer = get_rest(&r);
    return p;
}

bool stream_find_pending(struct stream *s, const struct stream_group *g, struct stream_id id,
                         struct stream_pending *ret)
{
    const struct id_key key = key_for(g->number, id);
    struct bytes value;

    if (!tree_find(s->object, STREAM_PENDING, with_number(&key), &value)) {
        return false;
    }
    *ret = pending_of(id, value);
    return true;
}

bool stream_pending_at(struct stream *s, const struct stream_group *g, unsigned tree, uint64_t rank,
                       struct stream_pending *ret)
{
    struct entry e;

    if (!tree_at(s->object, tree, rank, &e)) {
        return false;
    }
    if (tree == STREAM_OWNED) {
        return stream_find_pending(s, g, id_in_key(e.key, NUMBER_LEN), ret);
    }
    *ret = pending_of(id_in_key(e.key, NUMBER_LEN), e.value);
    return true;
}

/* Takes a pending entry out of the index of its consumer. */
static void disown(struct stream *s, const struct stream_group *g, struct stream_id id)
{
    struct stream_consumer owner;
    struct stream_pending p;

    if (stream_find_pending(s, g, id, &p) && stream_find_consumer(s, g, p.consumer, &owner)) {
        const struct id_key key = key_for(owner.number, id);

        (void)tree_remove(s->object, STREAM_OWNED, with_number(&key));
    }
}

void stream_put_pending(struct stream *s, const struct stream_group *g,
                        const struct stream_consumer *k, const struct stream_pending *p)
{
    const struct id_key key = key_for(g->number, p->id), owned = key_for(k->number, p->id);
    const uint64_t numbers[] = {(uint64_t)p->delivered_ms, p->deliveries};
    struct buffer value = joined(s, bytes_at(numbers, sizeof(numbers)), k->name);

    disown(s, g, p->id);
    (void)tree_put(s->object, STREAM_PENDING, with_number(&key), buffer_bytes(&value));
    (void)tree_put(s->object, STREAM_OWNED, with_number(&owned), (struct bytes){0});
    buffer_clear(&value);
}

bool stream_remove_pending(struct stream *s, const struct stream_group *g, struct stream_id id)
{
    const struct id_key key = key_for(g->number, id);

    disown(s, g, id);
    return tree_remove(s->object, STREAM_PENDING, with_number(&key));
}
