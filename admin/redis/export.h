// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_EXPORT_H
#define ADMIN_REDIS_EXPORT_H

/*
 * Writes the records of a snapshot as an RDB file on standard output. An object with pages waits in
 * a spool until all records have come, because a snapshot lists the pages far from their root.
 */

#include "admin/objects/tool_client.h"
#include "admin/redis/outcome.h"
#include "gateway/rdb/writer.h"

struct rdb_export {
    /* The caller sets these, and zeroes the rest. */
    enum rdb_version target;
    broken_object_fn *broken; /* Is told of each object that is left out as broken. */
    void *context;

    struct outcome outcome;
    struct record_spool spool;
    struct buffer out; /* bytes that wait to be written */
    uint64_t crc;
    unsigned database; /* that the file has selected */
    int64_t began_ms;  /* Hash fields that have expired by this Unix time are left out. */
    bool has_expiring_fields, has_indexes;
};

/* The struct must stay at its address until rdb_export_close. */
void rdb_export_begin(struct rdb_export *e);
/* `expires_ms` is Unix time. Returns false after a failure, which `outcome` explains. */
bool rdb_export_add(struct rdb_export *e, const struct stored_record *r);
/* Reads the libraries of FUNCTION one by one, because the snapshot of a prefix has none. */
void rdb_export_fetch_libraries(struct rdb_export *e, struct tool_client *t);
/* Writes the objects with pages and the end of the file, without which Redis refuses it. */
void rdb_export_finish(struct rdb_export *e);
void rdb_export_close(struct rdb_export *e);

#endif
