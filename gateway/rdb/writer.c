// SPDX-License-Identifier: Apache-2.0
#include "gateway/rdb/writer.h"

#include "gateway/objects/types.h"
#include "gateway/rdb/crc64.h"
#include "gateway/resp/word.h"

/* Redis' defaults for a node of a stream. */
enum { NODE_ENTRIES_MAX = 100, NODE_BYTES_MAX = 4096 };
enum { LISTPACK_FRAME = 7 };
static const int64_t REDIS_DEADLINE_MAX = (INT64_C(1) << 46) - 1; /* in the year 4199 */

void rdb_put_byte(struct buffer *to, uint8_t byte)
{
    buffer_append(to, (struct bytes){&byte, 1});
}

static void put_little_endian(struct buffer *to, uint64_t value, size_t n)
{
    buffer_append(to, (struct bytes){(const uint8_t *)&value, n});
}

static void put_big_endian(struct buffer *to, uint64_t value, size_t n)
{
    put_little_endian(to, __builtin_bswap64(value << (64 - 8 * n)), n);
}

void rdb_put_u64(struct buffer *to, uint64_t value)
{
    put_little_endian(to, value, 8);
}

void rdb_put_length(struct buffer *to, uint64_t n)
{
    if (n < 1 << 6) {
        rdb_put_byte(to, (uint8_t)n);
    } else if (n < 1 << 14) {
        put_big_endian(to, 0x4000 | n, 2);
    } else {
        rdb_put_byte(to, n <= UINT32_MAX ? 0x80 : 0x81);
        put_big_endian(to, n, n <= UINT32_MAX ? 4 : 8);
    }
}

void rdb_put_string(struct buffer *to, struct bytes string)
{
    rdb_put_length(to, string.n);
    buffer_append(to, string);
}

void rdb_put_document_head(struct buffer *to)
{
    rdb_put_length(to, rdb_json_id(RDB_JSON_TEXT));
    rdb_put_length(to, RDB_FIELD_STRING);
}

void rdb_put_footer(struct buffer *to, enum rdb_version version)
{
    put_little_endian(to, version, 2);
    rdb_put_u64(to, crc64(0, buffer_bytes(to)));
}

static void put_id(struct buffer *to, struct stream_id id)
{
    rdb_put_length(to, id.ms);
    rdb_put_length(to, id.seq);
}

static void put_raw_id(struct buffer *to, struct stream_id id)
{
    put_big_endian(to, id.ms, 8);
    put_big_endian(to, id.seq, 8);
}

static void empty(struct rdb_sequence *s)
{
    buffer_clear(&s->bytes);
    s->n = 0;
}

static void put_sequence(struct buffer *to, struct rdb_sequence *s)
{
    rdb_put_length(to, s->n);
    buffer_append(to, buffer_bytes(&s->bytes));
    empty(s);
}

/* ---- listpacks ---- */

static void end_element(struct rdb_sequence *pack, size_t n)
{
    uint8_t room[RDB_BACK_LENGTH_MAX];

    buffer_append(&pack->bytes, rdb_back_length(n, pack->has_old_back_lengths, room));
    pack->n++;
}

static void pack_integer(struct rdb_sequence *pack, uint64_t value)
{
    const size_t n = value < 0x80 ? 0 : value <= INT16_MAX ? 2 : 8;

    rdb_put_byte(&pack->bytes, n == 0 ? (uint8_t)value : n == 2 ? 0xf1 : 0xf4);
    put_little_endian(&pack->bytes, value, n);
    end_element(pack, 1 + n);
}

static void pack_string(struct rdb_sequence *pack, struct bytes string)
{
    const size_t head = string.n < 1 << 6 ? 1 : string.n < 1 << 12 ? 2 : 5;

    if (head == 5) {
        put_little_endian(&pack->bytes, (uint64_t)string.n << 8 | 0xf0, head);
    } else {
        put_big_endian(&pack->bytes, (head == 1 ? 0x80 : 0xe000) | string.n, head);
    }
    buffer_append(&pack->bytes, string);
    end_element(pack, head + string.n);
}

static void pack_all(struct rdb_sequence *pack, struct rdb_sequence *more)
{
    buffer_append(&pack->bytes, buffer_bytes(&more->bytes));
    pack->n += more->n;
    empty(more);
}

/* ---- streams, as read_stream.c describes them ---- */

static void end_node(struct rdb_writer *w)
{
    struct buffer *to = &w->elements.bytes;
    struct rdb_sequence pack = {.bytes.memory = to->memory};
    size_t size;

    if (w->node_entries == 0) {
        return;
    }
    pack_integer(&pack, w->node_entries);
    pack_integer(&pack, 0);
    pack_integer(&pack, w->master_fields.n);
    pack_all(&pack, &w->master_fields);
    pack_integer(&pack, 0);
    pack_all(&pack, &w->node);
    size = buffer_length(&pack.bytes) + LISTPACK_FRAME;

    rdb_put_length(to, RDB_ID_LEN);
    put_raw_id(to, w->node_id);
    rdb_put_length(to, size);
    put_little_endian(to, size, 4);
    put_little_endian(to, pack.n < UINT16_MAX ? pack.n : UINT16_MAX, 2);
    buffer_append(to, buffer_bytes(&pack.bytes));
    rdb_put_byte(to, 0xff);
    empty(&pack);
    w->elements.n++;
    w->node_entries = 0;
}

/* The first entry of a node gives it its id and its master fields. */
static bool has_master_fields(struct rdb_writer *w, const struct rdb_item *entry)
{
    struct rdb_sequence fields = {.bytes.memory = w->node.bytes.memory,
                                  .has_old_back_lengths = w->node.has_old_back_lengths};
    bool are_same = true;

    for (size_t i = 0; i < entry->words_n; i += 2) {
        pack_string(&fields, entry->words[i]);
    }
    if (w->node_entries == 0) {
        w->node_id = entry->id;
        pack_all(&w->master_fields, &fields);
    } else {
        are_same = bytes_equal(buffer_bytes(&fields.bytes), buffer_bytes(&w->master_fields.bytes));
        empty(&fields);
    }
    return are_same;
}

static void add_entry(struct rdb_writer *w, const struct rdb_item *entry)
{
    const bool is_same = has_master_fields(w, entry);
    const uint64_t before = w->node.n;

    pack_integer(&w->node, is_same ? RDB_ENTRY_SAME_FIELDS : 0);
    pack_integer(&w->node, entry->id.ms - w->node_id.ms);
    pack_integer(&w->node, entry->id.seq - w->node_id.seq);
    if (!is_same) {
        pack_integer(&w->node, entry->words_n / 2);
    }
    for (size_t i = is_same; i < entry->words_n; i += 1U + is_same) {
        pack_string(&w->node, entry->words[i]);
    }
    pack_integer(&w->node, w->node.n - before);
    if (w->length == 0) {
        w->first_id = entry->id;
    }
    w->last_id = entry->id;
    w->entries_added = ++w->length;
    if (++w->node_entries == NODE_ENTRIES_MAX || buffer_length(&w->node.bytes) >= NODE_BYTES_MAX) {
        end_node(w);
    }
}

static void end_consumer(struct rdb_writer *w)
{
    if (w->is_in_consumer) {
        put_sequence(&w->consumers.bytes, &w->owned);
    }
    w->is_in_consumer = false;
}

static void end_group(struct rdb_writer *w)
{
    end_consumer(w);
    if (w->is_in_group) {
        put_sequence(&w->groups.bytes, &w->pending);
        put_sequence(&w->groups.bytes, &w->consumers);
    }
    w->is_in_group = false;
}

static void add_group(struct rdb_writer *w, const struct stream_group *g)
{
    end_group(w);
    rdb_put_string(&w->groups.bytes, g->name);
    put_id(&w->groups.bytes, g->last_id);
    rdb_put_length(&w->groups.bytes, (uint64_t)g->entries_read);
    w->groups.n++;
    w->is_in_group = true;
}

static void add_consumer(struct rdb_writer *w, const struct stream_consumer *k)
{
    end_consumer(w);
    rdb_put_string(&w->consumers.bytes, k->name);
    rdb_put_u64(&w->consumers.bytes, (uint64_t)k->seen_ms);
    if (w->version >= RDB_REDIS_7_2) {
        rdb_put_u64(&w->consumers.bytes, (uint64_t)k->active_ms);
    }
    w->consumers.n++;
    w->is_in_consumer = true;
}

static void add_pending(struct rdb_writer *w, const struct stream_pending *p)
{
    put_raw_id(&w->pending.bytes, p->id);
    rdb_put_u64(&w->pending.bytes, (uint64_t)p->delivered_ms);
    rdb_put_length(&w->pending.bytes, p->deliveries);
    w->pending.n++;
    put_raw_id(&w->owned.bytes, p->id);
    w->owned.n++;
}

static void put_stream_tail(struct rdb_writer *w, struct buffer *to)
{
    end_group(w);
    rdb_put_length(to, w->length);
    put_id(to, w->last_id);
    put_id(to, w->first_id);
    put_id(to, w->max_deleted_id);
    rdb_put_length(to, w->entries_added);
    put_sequence(to, &w->groups);
}

/* ---- any kind ---- */

enum rdb_version rdb_target_named(struct bytes name)
{
    return word_is(name, "redis-7.0")   ? RDB_REDIS_7_0
           : word_is(name, "redis-7.4") ? RDB_REDIS_7_4
           : word_is(name, "redis-8.8") ? RDB_REDIS_NEWEST
           : word_is(name, "valkey-9")  ? RDB_VALKEY_9
                                        : RDB_ANY;
}

void rdb_writer_init(struct rdb_writer *w, struct memory *m, enum avo_kind kind,
                     enum rdb_version target, bool has_deadlines)
{
    *w = (struct rdb_writer){.kind = kind, .version = RDB_REDIS_5};
    if (kind == AVO_STREAM) {
        w->version = target >= RDB_REDIS_7_2 ? RDB_REDIS_7_2 : RDB_REDIS_7_0;
    } else if (has_deadlines) {
        w->version = target == RDB_VALKEY_9 ? RDB_VALKEY_9 : RDB_REDIS_7_4;
    }
    w->elements.has_old_back_lengths = target != RDB_ANY && target < RDB_REDIS_NEWEST;
    w->elements.bytes.memory = m;
    w->node = w->master_fields = w->groups = w->pending = w->consumers = w->owned = w->elements;
}

static void add_element(struct rdb_writer *w, const struct element *e)
{
    if (w->version == RDB_REDIS_7_4) {
        rdb_put_length(
            &w->elements.bytes,
            (uint64_t)(e->deadline_ms < REDIS_DEADLINE_MAX ? e->deadline_ms : REDIS_DEADLINE_MAX));
    }
    rdb_put_string(&w->elements.bytes, e->name);
    if (data_types[w->kind].extra == EXTRA_VALUE) {
        rdb_put_string(&w->elements.bytes, e->value);
    } else if (data_types[w->kind].extra == EXTRA_SCORE) {
        buffer_append(&w->elements.bytes,
                      (struct bytes){(const uint8_t *)&e->score, sizeof(e->score)});
    }
    if (w->version == RDB_VALKEY_9) {
        rdb_put_u64(&w->elements.bytes,
                    e->deadline_ms == 0 ? UINT64_MAX : (uint64_t)e->deadline_ms);
    }
    w->elements.n++;
}

void rdb_writer_add(struct rdb_writer *w, const struct rdb_item *item)
{
    if (item->what == RDB_ELEMENT) {
        add_element(w, &item->element);
    } else if (item->what == RDB_ENTRY) {
        add_entry(w, item);
    } else if (item->what == RDB_STREAM) {
        w->last_id = item->last_id;
        w->max_deleted_id = item->max_deleted_id;
        w->entries_added = item->entries_added;
    } else if (item->what == RDB_GROUP) {
        add_group(w, &item->group);
    } else if (item->what == RDB_CONSUMER) {
        add_consumer(w, &item->consumer);
    } else if (item->what == RDB_PENDING) {
        add_pending(w, &item->pending);
    }
}

size_t rdb_writer_size(const struct rdb_writer *w)
{
    return buffer_length(&w->elements.bytes) + buffer_length(&w->groups.bytes) +
           buffer_length(&w->pending.bytes) + buffer_length(&w->consumers.bytes);
}

void rdb_writer_finish_parts(struct rdb_writer *w, struct buffer *head, struct buffer *rest)
{
    end_node(w);
    rdb_put_byte(head, w->version == RDB_REDIS_7_2   ? RDB_STREAM_7_2
                       : w->version == RDB_REDIS_7_4 ? RDB_HASH_TTL
                       : w->version == RDB_VALKEY_9  ? RDB_HASH_TTL_VALKEY
                                                     : data_types[w->kind].rdb_type);
    if (w->version == RDB_REDIS_7_4) {
        rdb_put_u64(head, 1); /* Deadlines count from here, so they stand as they are. */
    }
    if (w->kind == KIND_JSON) {
        rdb_put_document_head(head);
    } else if (w->kind != AVO_STRING) {
        rdb_put_length(head, w->elements.n);
    }
    buffer_append(rest, buffer_bytes(&w->elements.bytes));
    empty(&w->elements);
    if (w->kind == AVO_STREAM) {
        put_stream_tail(w, rest);
    } else if (w->kind == KIND_JSON) {
        rdb_put_length(rest, RDB_FIELD_END);
    }
    put_little_endian(rest, w->version, 2);
}

void rdb_writer_finish(struct rdb_writer *w, struct buffer *to)
{
    rdb_writer_finish_parts(w, to, to);
    rdb_put_u64(to, crc64(0, buffer_bytes(to)));
}
