// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SEARCH_DOCUMENTS_H
#define GATEWAY_COMMANDS_SEARCH_DOCUMENTS_H

/*
 * Reads and deletes documents for a command that runs on a fiber. The gateway sends itself a
 * command for each key, so the keys do not join that command's transaction, and no writer can make
 * it begin again. A function that returns false has replied, or the batch has failed.
 */

#include "gateway/engine/call.h"
#include "gateway/json/work.h"
#include "gateway/search/document.h"

enum document_type : uint8_t { DOCUMENT_HASH, DOCUMENT_JSON, DOCUMENT_DEFINITION };

struct document_query {
    enum document_type type;    /* The value of a definition is returned as `json`. */
    const struct bytes *fields; /* of a hash; NULL: all */
    size_t fields_n;
    size_t bytes_max; /* Once the documents have so many bytes, further keys are left unread. */
};

struct key_read {
    struct bytes name;
    /* The caller sets the rest to zeros. */
    bool is_done;
    struct avo_tag version;    /* of the value or tombstone; zero if there is neither */
    uint64_t due_ms;           /* It cannot expire or lose a field before this; 0: it never does. */
    struct document *document; /* NULL: it has none of that type. The caller frees it. */
};

/* Each read is linearizable. After a failure, no read has a document. */
bool documents_read(struct call *c, const struct document_query *query, struct key_read *reads,
                    size_t n);
/* The same for keys as the replicas know them, which may be aliases of long names (KND-11). */
bool documents_read_stored(struct call *c, const struct document_query *query,
                           struct key_read *reads, size_t n);
bool documents_delete(struct call *c, const struct bytes *names, size_t n);

/* Counts work for a command that runs on a fiber, and pauses that when its time slice is over. */
static inline struct work work_of_call(struct call *c, uint64_t steps_max)
{
    return (struct work){.steps_max = steps_max, .poll = call_poll_long, .context = c};
}

command_handler cmd_read_document;

#endif
