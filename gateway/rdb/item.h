// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_ITEM_H
#define GATEWAY_RDB_ITEM_H

/*
 * Data as a sequence of small items, free of encodings. The reader and objects produce them; the
 * writer and objects consume them. A key is
 *
 *   KEY ELEMENT* END                                   a string or a JSON document is one element
 *   KEY ENTRY* STREAM (GROUP (CONSUMER PENDING*)*)* END
 *
 * An item still holds what its KEY, STREAM, GROUP and CONSUMER said.
 */

#include "gateway/objects/collection_layout.h"
#include "gateway/objects/long_key.h"
#include "gateway/objects/sequence_layout.h"

enum rdb_what {
    RDB_KEY,
    RDB_ELEMENT,
    RDB_ENTRY,
    RDB_STREAM,
    RDB_GROUP,
    RDB_CONSUMER,
    RDB_PENDING,
    RDB_END,
    RDB_FUNCTION, /* between keys; the element's name is the code of a library */
    RDB_FOREIGN,  /* a whole key of a file, of a type that Avocado does not have */
    RDB_INDEX,    /* between keys; a search index, whose name is `key` */
};

struct rdb_index {
    struct bytes words,
        aliases;              /* word_list.h; the former are those of FT.CREATE behind the name */
    struct bytes unsupported; /* what it has that Avocado lacks, or empty */
    bool is_unreadable;       /* Its encoding is unknown, and no further index follows. */
};

struct rdb_item {
    enum rdb_what what;
    /* KEY. A payload has only the kind. */
    enum avo_kind kind;
    uint64_t database;
    struct bytes key;
    bool expires, has_deadlines; /* The latter: fields of this hash may expire. */
    int64_t expires_ms;          /* Unix time */
    const char *description;     /* of FOREIGN */
    bool is_binary_json;         /* likewise */
    /* ELEMENT */
    struct element element;
    /* ENTRY */
    struct stream_id id;
    const struct bytes *words;
    size_t words_n;
    /* STREAM */
    struct stream_id last_id, max_deleted_id;
    uint64_t entries_added;

    struct stream_group group;
    struct stream_consumer consumer;
    struct stream_pending pending;
    struct rdb_index index;
};

/* Whether the key is one element, from which no object is loaded. */
static inline bool kind_is_text(enum avo_kind kind)
{
    return kind == AVO_STRING || kind == KIND_JSON;
}

/* False stops the producer. */
typedef bool rdb_visitor(void *arg, const struct rdb_item *item);

#endif
