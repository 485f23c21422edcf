// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RMW_ABD_RECORD_H
#define TRUSTED_ABD_RMW_ABD_RECORD_H

/*
 * What an acceptor keeps: records of instances of Paxos (RMW-2), and floors of promises that were
 * forgotten. All of this needs abd_acceptor_need first, and `hash` is the abd_key_hash of the key.
 */

#include "trusted/abd/rmw/abd_rmw.h"

struct record {
    struct record *next;          /* of the same head */
    struct record *older, *newer; /* in order of last use */
    struct tag base;
    uint64_t promised;
    uint64_t ballot; /* accepted; 0: nothing */
    struct rmw_id op;
    struct write_name name;
    uint8_t *value;
    uint32_t value_len;
    uint32_t hash;
    uint16_t key_len;
    bool tombstone, headed;
    uint8_t small[CLIENT_NUMBER_MAX]; /* A value that fits may lie here. */
    uint8_t key[] __attribute__((counted_by(key_len)));
};

/* NULL: the key has none. */
struct record *record_find(const struct abd *a, struct bytes key, uint32_t hash);
/* RMW-3: the record of the instance, made when there is none. The key's tag must be the base here,
 * so that a record of any other base is dead. BUSY, ENCLAVE_MEMORY. */
enum err record_open(struct abd *a, struct bytes key, uint32_t hash, struct tag base,
                     struct record **ret);
void record_drop(struct abd *a, struct record *r);
/* EXP-8: takes back the first promise of an instance, which this replica has made to itself for a
 * ballot under which it has proposed nothing. */
void record_withdraw(struct abd *a, struct bytes key, struct tag base, uint64_t ballot);
/* Accepts the proposal, and the plan of its name. REPLAY, ENCLAVE_MEMORY. */
enum err record_accept(struct abd *a, struct record *r, const struct peer_ask *ask,
                       struct abd_out *out);

/* RMW-20: it has accepted nothing, and has promised nothing in this configuration. */
static inline bool record_is_untouched(const struct abd *a, const struct record *r)
{
    return r->ballot == 0 && !abd_ballot_is_current(r->promised, a->config.epoch);
}

/* The same of an instance, which need not have a record. */
bool abd_instance_is_untouched(const struct abd *a, struct bytes key, struct tag base);
/* RMW-22: the class of a key as a bit, which is the same at all members. */
uint64_t abd_key_class(struct bytes key);
/* The classes of keys with an open instance in which an earlier configuration has accepted. */
uint64_t abd_leftovers(struct abd *a);

#endif
