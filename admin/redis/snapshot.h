// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_SNAPSHOT_H
#define ADMIN_REDIS_SNAPSHOT_H

/* An RDB file that can be read several times. Every kind of source is first turned into one. */

#include "admin/redis/gateway_child.h"
#include "admin/redis/spool.h"
#include "gateway/rdb/reader.h"

struct snapshot {
    const char *name;
    int fd; /* of a regular file that is read from `offset` on; -1: the spool has the bytes */
    uint64_t offset;
    struct spool spool;
    /* Commands follow the RDB part, or stand in its place. Reading can find that out too. */
    bool is_append_only;
    /* A reading adds these to the dates of keys and of fields (deadlines.h). */
    int64_t skew_ms, field_skew_ms;

    /* Known after a reading. */
    uint64_t read_n, length; /* of the RDB part */
    int64_t stream_database;
    unsigned traits; /* enum rdb_trait */
};

/* Returns whether the outcome is good. */
bool snapshot_read(struct snapshot *s, struct gateway_child *g, rdb_visitor *visit, void *arg);
/* Copies the commands of an append-only file, after it has been read. */
void snapshot_copy_commands(struct snapshot *s, struct gateway_child *g, struct spool *to);
void snapshot_discard(struct snapshot *s);

/* ---- snapshot_file.c ---- */

/* Opens an RDB or append-only file, also a gzipped one or a pipe, or an append-only folder. */
void snapshot_open(struct snapshot *s, struct gateway_child *g, const char *path);
/* Whether that is what the path names. It consumes nothing of a pipe. */
bool snapshot_is_at(const char *path);
/* Whether a file with these first bytes is an append-only file without an RDB part. */
bool snapshot_begins_with_command(struct bytes first);

struct manifest_entry {
    char name[256];
    char type; /* 'b': the base; 'i': incremental; 'h': no longer needed */
};

/* Reads a line of an append-only folder's manifest. False: it is malformed. */
bool manifest_parse_line(struct bytes line, struct manifest_entry *ret);

#endif
