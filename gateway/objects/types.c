// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/types.h"

#include "gateway/objects/sequence_layout.h"
#include "gateway/rdb/format.h"

static bool list_element_at(const struct collection *s, uint64_t rank, struct element *ret)
{
    struct entry e = {0};
    const bool exists = tree_at(s->object, LIST_ELEMENTS, rank, &e);

    *ret = (struct element){.name = e.value};
    return exists;
}

static bool list_add(const struct collection *s, const struct element *e)
{
    list_append(s->object, e->name);
    return true;
}

const struct data_type data_types[DATA_TYPES] = {
    [AVO_STRING] = {"string", "string", .rdb_type = RDB_STRING},
    [AVO_LIST] = {"list", "list", "value", "listpack", "quicklist", EXTRA_NONE, 'l', RDB_LIST,
                  .is_sequence = true, .element_at = list_element_at, .add = list_add},
    [AVO_SET] = {"set", "set", "member", "listpack", "hashtable", EXTRA_NONE, 's', RDB_SET,
                 .element_at = collection_at, .add = collection_put},
    [AVO_ZSET] = {"zset", "zset", "member", "listpack", "skiplist", EXTRA_SCORE, 'z', RDB_ZSET,
                  .element_at = collection_at, .add = collection_put},
    [AVO_HASH] = {"hash", "hash", "field", "listpack", "hashtable", EXTRA_VALUE, 'h', RDB_HASH,
                  .element_at = collection_at, .add = collection_put},
    [AVO_STREAM] = {"stream", "stream", "id", "stream", "stream", EXTRA_NONE, 't', RDB_STREAM_7_0,
                    .is_sequence = true, .may_be_empty = true},
    /* It has no entries if it is all zeros. */
    [AVO_LARGE_STRING] = {"string", "large-string", NULL, "raw", "raw", .may_be_empty = true},
    [KIND_JSON] = {"ReJSON-RL", "json", NULL, "raw", "raw", EXTRA_NONE, 'd',
                   .rdb_type = RDB_MODULE},
    /* The gateway sees the inner kind instead, unless a native client has written the alias. */
    [KIND_ALIASED] = {"unknown", "long-key", NULL, "unknown", .paged_encoding = "unknown"},
};
