// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_READER_H
#define GATEWAY_RDB_READER_H

/*
 * Reads RDB files and the payloads of DUMP, which may be hostile, as items. Pure.
 *
 * It holds a few strings at a time, and 40 bytes for each pending entry of one consumer group.
 * A length that is only announced costs no memory. The checksum of a file comes last, so a caller
 * that must not act on a damaged file reads it twice.
 */

#include "gateway/rdb/format.h"
#include "gateway/rdb/item.h"

enum rdb_fault {
    RDB_OK,
    RDB_CUT,
    RDB_DAMAGED,
    RDB_UNSUPPORTED,
    RDB_NO_MEMORY,
    RDB_STOPPED, /* by the visitor */
};

/* What a file shows beside its data. */
enum rdb_trait {
    RDB_LACKS_CHECKSUM = 1,
    RDB_HAS_MODULE_SETTINGS = 2,
    RDB_HAS_PRODUCER_IDS = 4,
    RDB_IS_AOF_BASE = 8,
    RDB_IS_OF_CLUSTER = 16,
};

/* The name of an auxiliary field that only the importer writes, for a server that it scans. Its
 * value lists an index's name, what is unsupported in it, and its words (word_list.h). */
#define RDB_AUX_INDEX "avocado-index"

struct rdb_reader {
    /* Set by the caller; all else is zero at first. */
    struct memory *memory;
    struct bytes (*more)(void *arg); /* the next bytes of a file; none at its end */
    rdb_visitor *visit;
    void *arg;
    bool has_commands; /* They may follow the end. An append-only file of Redis 6 says so itself. */

    enum rdb_fault fault;
    const char *why; /* a clause, such as "a score is not a number" */
    uint64_t offset; /* bytes that were read */
    unsigned version;
    unsigned traits;
    bool is_in_key;          /* item.key is that of the fault */
    int64_t stream_database; /* where the commands that follow a primary's snapshot begin */
    struct rdb_item item;

    struct bytes window;
    uint64_t crc;
    int64_t deadline_base;
    char description[48];
    struct stream_id first_id;
    struct buffer key, strings[2], packed;
};

/* The first bytes of a file say that it is RDB. */
bool rdb_is_file(struct bytes first);
/* These return r->fault == RDB_OK. */
bool rdb_read_file(struct rdb_reader *r);
/* The value of a payload that rdb_payload_is_intact has accepted. */
bool rdb_read_payload(struct rdb_reader *r, struct bytes payload);
/* The same from `more`, up to the footer. The caller sets `version`. */
bool rdb_read_value(struct rdb_reader *r);
void rdb_reader_fini(struct rdb_reader *r);

/* Its version is known and its checksum is right. */
bool rdb_payload_is_intact(struct bytes payload);

#endif
