// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_NEAR_H
#define CLIENT_NEAR_H

/* What the gateway adds to the requests and results of avocado.h. It is not
 * exported. */

#include "client/avocado.h"

#include <stdbool.h>

/* Flags of a request for client_start. */
enum {
    /* GET: the nearest replica may answer alone. */
    CLIENT_READ_NEAR = 1 << 8,
    /* GET: what it finds survives a power cut (DUR-20), and absence has its proof (TXN-8), as in
     * a transaction. */
    CLIENT_READ_FLUSHED = 1 << 11,
    /* It is background work, and aborts no transaction for being slow (TXN-33). */
    CLIENT_YIELDS = 1 << 15,
    /* It aborts a transaction whose intent it meets at once, without waiting (TXN-13). */
    CLIENT_ABORTS_WRITER = 1 << 16,
    /* A write in a transaction: several gateways write the key through this one (CHK-11). */
    CLIENT_WRITES_SHARED_KEY = 1 << 17,
};

/* A flag of avo_watch beside AVO_WATCH_FROM_VERSION, after client_show_tombstones: the key is
 * absent, and `version` is the tag of its tombstone (WCH-13). */
enum { CLIENT_WATCH_FROM_TOMBSTONE = 1 << 8 };

/* The index of a reserved word of a write with a time to live. It may have the Unix
 * time in milliseconds from which that time counts (EXP-15). */
enum { CLIENT_SENT_DATE_WORD = 1 };

enum { CLIENT_NEAR_WORD = 1 }; /* the index of a reserved word of a result */
enum { CLIENT_RESULT_NEAR = 1, CLIENT_RESULT_SHARED = 2 }; /* its bits */

/* Whether one replica has answered this get alone. It may then be stale, or stand at a minority. */
static inline bool client_result_is_near(const struct avo_result *r)
{
    return (r->reserved[CLIENT_NEAR_WORD] & CLIENT_RESULT_NEAR) != 0;
}

/* Whether the replicas say that an executor writes the key of this get (CHK-11). */
static inline bool client_result_is_shared(const struct avo_result *r)
{
    return (r->reserved[CLIENT_NEAR_WORD] & CLIENT_RESULT_SHARED) != 0;
}

#endif
