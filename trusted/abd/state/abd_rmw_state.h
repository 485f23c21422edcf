// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_RMW_STATE_H
#define TRUSTED_ABD_STATE_ABD_RMW_STATE_H

/* The state of read-modify-writes and transactions. */

#include "trusted/abd/abd.h"

enum { ABD_LANES_KEPT = 32, ABD_RIVALS = 64 };

/* RMW-30: a key that another coordinator is trying to write. A time of 0 means never. */
struct abd_rival {
    uint64_t lost_ns;     /* It has lost a round, and will prepare again. */
    uint64_t promised_ns; /* It has got this replica's promise, and has not used it yet. */
    uint64_t thwarted_ns; /* A hold has made an operation fail, which will be sent again. */
    uint32_t hash;
};

/* abd_direct.c. Bits are classes of keys (RMW-22). */
struct abd_direct {
    uint64_t leftovers[NODES_MAX]; /* as each member has reported them; all until it has */
    uint64_t barred;               /* These begin with PREPARE. */
    /* RMW-27: when each member began to leave proposals unanswered, and when that was last seen. */
    struct abd_silence {
        uint64_t since_ns, seen_ns; /* seen_ns is 0 if it has answered since */
    } silences[NODES_MAX];
};

struct abd_rmw_state {
    struct abd_acceptor *acceptor; /* NULL before the first read-modify-write */
    struct abd_memory *memory;     /* likewise */
    struct abd_list *lines;        /* RMW-14: by hash of the key; likewise */
    struct abd_direct direct;
    struct abd_rival rivals[ABD_RIVALS];     /* by hash of the key */
    struct write_name lanes[ABD_LANES_KEPT]; /* of convoys that have succeeded (RMW-25) */
    uint8_t lanes_n;
    uint8_t text[CLIENT_NUMBER_MAX];  /* what the last reply lends */
    uint8_t txn_text[TXN_NOTICE_LEN]; /* or, of a transaction; also a record that is proposed */
};

#endif
