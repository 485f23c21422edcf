// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_WRITER_H
#define GATEWAY_RDB_WRITER_H

/*
 * Makes the payload of DUMP from the items of one key. It uses the plain encodings, which every
 * Redis since 5 reads and packs as its own settings say. The caller checks memory->failed. Pure.
 */

#include "gateway/rdb/format.h"
#include "gateway/rdb/item.h"

/* RDB puts a count before what it counts, so a sequence is collected until it is complete. */
struct rdb_sequence {
    struct buffer bytes;
    uint64_t n;
    bool has_old_back_lengths; /* if it is a listpack */
};

struct rdb_writer {
    enum avo_kind kind;
    enum rdb_version version;
    struct rdb_sequence elements; /* of a stream: its nodes */

    struct rdb_sequence node, master_fields, groups, pending, consumers, owned;
    struct stream_id node_id, first_id, last_id, max_deleted_id;
    uint64_t node_entries, length, entries_added;
    bool is_in_group, is_in_consumer;
};

#define RDB_TARGET_NAMES "redis-7.0, redis-7.4, redis-8.8 or valkey-9"
/* RDB_ANY: the name is none of those. */
enum rdb_version rdb_target_named(struct bytes name);

/* `target` is the server that will read it. RDB_ANY and RDB_REDIS_7_0 leave out when a consumer was
 * active. Only with `has_deadlines` do the fields of a hash keep theirs. */
void rdb_writer_init(struct rdb_writer *w, struct memory *m, enum avo_kind kind,
                     enum rdb_version target, bool has_deadlines);
/* Takes the items between KEY and END. */
void rdb_writer_add(struct rdb_writer *w, const struct rdb_item *item);
/* About the bytes so far. */
size_t rdb_writer_size(const struct rdb_writer *w);
/* Fills `to`, which is empty, and frees the writer. */
void rdb_writer_finish(struct rdb_writer *w, struct buffer *to);
/* The same for a caller that has been taking `elements.bytes` away. The payload is then the head,
 * what was taken, the rest, and the checksum of these three. */
void rdb_writer_finish_parts(struct rdb_writer *w, struct buffer *head, struct buffer *rest);

/* ---- for the records of a file ---- */

void rdb_put_byte(struct buffer *to, uint8_t byte);
void rdb_put_u64(struct buffer *to, uint64_t value); /* little-endian */
void rdb_put_length(struct buffer *to, uint64_t n);
void rdb_put_string(struct buffer *to, struct bytes string);
/* What comes before the text of a JSON document, which is a string. RDB_FIELD_END follows that. */
void rdb_put_document_head(struct buffer *to);
/* Makes a payload of all that `to` holds. */
void rdb_put_footer(struct buffer *to, enum rdb_version version);

#endif
