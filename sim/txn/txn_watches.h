// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_WATCHES_H
#define SIM_TXN_TXN_WATCHES_H

/*
 * Watches of the keys of txn_load.h, through the real client (client/watch). Each keeps a copy of
 * the versions, as an application would. The values of events enter the history as reads, so they
 * cannot go back; and once the writes have ended every copy must become right without any help.
 */

#include "client/watch/watch.h"
#include "sim/txn/txn_job.h"

enum { MIRRORS_MAX = 3 }; /* of a client */

struct mirror {
    struct watcher *watcher; /* NULL: closed */
    bool is_prefix, is_keys_only, has_ended;
    uint32_t key;
    uint32_t known, unread; /* Keys, as bits. */
    struct tag versions[SERIAL_SEARCH_KEYS];
    uint64_t taken_ns[SERIAL_SEARCH_KEYS]; /* The read for the next event begins later. */
};

/* Of one client. All zero at first, and after the client has died. */
struct txn_watches {
    struct mirror mirrors[MIRRORS_MAX];
    bool is_reading;
};

/* Closes a watch, and opens it again where it was or opens another. */
void txn_watches_change(struct run *r, struct txn_watches *s, struct core *core, struct prng *p);
/* Takes events, and reads what they call for. Returns whether there was anything to do. */
bool txn_watches_serve(struct run *r, struct txn_watches *s, struct core *core,
                       struct txn_log *log);
/* False: it is no read of theirs. */
bool txn_watches_take(struct txn_watches *s, const struct core_completion *done);
/* Whether every copy has what a majority of the replicas holds, or something later. */
bool txn_watches_are_current(struct run *r, const struct txn_watches *s);

#endif
