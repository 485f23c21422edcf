// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_FORWARD_H
#define GATEWAY_FORWARD_FORWARD_H

/*
 * Forwarding: steps on keys that several gateways write run at one of them, the executor. Pure.
 * docs/internals/protocol/forwarding.md
 *
 *   forward.c    a user's state, and when its parts run
 *   pool.c       who the executor is (FWD-2, FWD-3)
 *   tags.c       who the executor of a hash tag is (FWD-13)
 *   tunnel.c     a stream of records through a replica (FWD-4)
 *   steps.c      which steps can travel, and their encoding (FWD-10)
 *   results.c    the encoding of their replies and effects
 *   ledger.c     the keys in which replies are stored, and their encryption (FWD-15)
 *   leases.c     how a sender creates, replaces and deletes its ledgers
 *   sender.c     steps from their departure to their replies
 *   recovery.c   what a sender does when it has lost the executor (FWD-9)
 *   executor.c   steps of other gateways, as sessions without a connection (FWD-11)
 *   commits.c    what an executor adds to a commit, and reports after it (FWD-16)
 */

#include "common/result.h"
#include "gateway/engine/hooks.h"

/* One request to a replica. Its owner embeds it. */
struct relay_call {
    /* The status is that of the answer, or ERR_CLOSED without one. It must not call the driver. */
    void (*done)(struct relay_call *call, enum err status, struct bytes answer);
    bool is_pending;
};

/* The replicas that can relay. Sets have a bit for each of the client's places. */
struct relay_view {
    uint32_t able, near;
    uint32_t nodes[CLUSTER_MAX];
};

enum { LEDGER_SECRET_LEN = 32 };

/* For AES-256-GCM. */
struct ledger_cipher {
    const uint8_t *secret;
    uint8_t nonce[AEAD_IV_LEN];
};

/* How forwarding reaches the replicas. None of these calls back into the engine. */
struct relay_driver {
    void (*view)(struct user *u, struct relay_view *ret);
    /* The request is borrowed until relay_call_end or `cancel`. ERR_BUSY: try again shortly. */
    enum err (*call)(struct user *u, uint32_t place, struct bytes request, struct relay_call *call);
    void (*cancel)(struct user *u, struct relay_call *call);
    /* TXN-28: the proof of a transaction that has committed with intents; otherwise 0. */
    uint64_t (*commit_proof)(const struct store_txn *txn);
    /* Another gateway's transaction has committed with this proof, and may have written the key. */
    void (*note_commit)(struct user *u, uint64_t proof, struct bytes key);

    void (*draw_secret)(uint8_t ret[static LEDGER_SECRET_LEN]);
    /* The sealed bytes are AEAD_TAG_LEN more than the plain ones. `open` returns false if they are
     * not authentic. */
    void (*seal)(struct user *u, const struct ledger_cipher *cipher, struct bytes plain,
                 uint8_t *to);
    bool (*open)(struct user *u, const struct ledger_cipher *cipher, struct bytes sealed,
                 uint8_t *to);
};

extern const struct forwarder forwarder;

/* ---- for the driver ---- */

void relay_call_end(struct relay_call *call, enum err status, struct bytes answer);
/* A replica has pushed a message of another gateway. */
void forwarding_receive(struct user *u, uint32_t place, struct bytes push);
/* Whether other gateways wait for this one, so that it should not end yet. */
bool forwarding_has_work(const struct engine *e);

/* ---- for the console ---- */

struct pool_status {
    uint64_t member, executor; /* They are equal at the executor. */
    uint64_t forwarded;        /* commands, ever */
    struct bytes last_key;     /* the start of the first key of one of the latest */
};

/* False: the user has no shared keys at present, or has not found the executor. */
bool forwarding_status(const struct user *u, struct pool_status *ret);

#endif
