// SPDX-License-Identifier: Apache-2.0
#ifndef FUZZ_FAKES_GATEWAY_RIG_H
#define FUZZ_FAKES_GATEWAY_RIG_H

/* The gateway's engine over a small store in memory, for its fuzzer and its unit tests. */

#include "gateway/engine/cell.h"
#include "gateway/engine/session.h"

enum { RIG_KEYS_MAX = 256, RIG_VALUE_MAX = 100, RIG_SESSIONS = 4 };

struct rig {
    struct engine engine;
    struct user user;                      /* its password is "secret" */
    struct session sessions[RIG_SESSIONS]; /* not logged in */
    struct allocator store_allocator;
    struct memory store_memory;
    size_t keys_n, keys_max;
    struct rig_key {
        struct buffer name;
        struct cell cell;
        uint64_t written;     /* `writes` at its last write */
    } *keys;                  /* sorted */
    uint64_t writes, commits; /* of keys; of transactions */
    uint64_t draws;
    uint32_t unread_n; /* An atomic read ends so many keys before its last. */
    LIST_HEAD(, rig_watch) watches;
    bool refuses_watches;
    bool has_lost_data; /* The passes of prefix checks say so (CHK-15). */
    bool (*serve_pass)(
        struct prefix_check *check); /* It may be NULL. False: the store serves it. */
};

struct rig *rig_new(void);
/* The same with other limits than RIG_KEYS_MAX and RIG_VALUE_MAX. */
struct rig *rig_new_with(size_t keys_max, size_t value_max);
/* Ends what is under way, and checks that no memory is left. */
void rig_free(struct rig *r);

/* Advances the sessions, and answers logins and scans, but no ask. */
void rig_advance(struct rig *r);
size_t rig_asks(const struct rig *r);
/* Answers the newest ask, so that what may overtake does: from the store, or with `fault`. */
void rig_answer(struct rig *r, enum avo_status fault);
/* Answers the asks that are there, and the writes that a transaction only buffers. */
void rig_answer_round(struct rig *r);
/* Puts a value as another client of the store would. */
void rig_put(struct rig *r, const char *key, const char *value);
void rig_put_bytes(struct rig *r, struct bytes key, const char *value);
/* This one does nothing if the store is full. */
void rig_put_value(struct rig *r, struct bytes key, struct bytes value);
/* Answers until nothing is left to do. Each pause of a batch takes a millisecond. */
void rig_answer_all(struct rig *r);
void rig_pass_time(struct rig *r, uint64_t ms);

/* gateway_rig_watch.c. rig_advance delivers the events; false: there were none. */
extern const struct watch_driver rig_watch_driver;
bool rig_serve_watches(struct rig *r);

/* Completes a relay driver with what ledgers need. Its cipher hides nothing, and checks only the
 * nonce. The rig's store ignores the leases of ledgers, which may lie in another rig. */
struct relay_driver;
void rig_add_ledgers(struct relay_driver *driver);

#endif
