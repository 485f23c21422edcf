// SPDX-License-Identifier: Apache-2.0
#include "client/forwarding/ledgers.h"

#include "client/client.h"
#include "client/core/core_intent.h"
#include "client/txn/transaction.h"
#include "client/txn/txn_internal.h"
#include "trusted/crypto/aead.h"
#include "trusted/crypto/entropy.h"

enum avo_status client_txn_expect_version(struct avo_txn *t, struct bytes key,
                                          struct avo_tag version)
{
    const struct tag tag = {.ts = version.ts, .writer = version.writer, .rmwc = version.rmwc};
    const enum avo_status status = transaction_admit(t);

    if (status != AVO_OK || txn_expect_version(t->life, key, tag) == OK) {
        return status;
    }
    return transaction_admit(t); /* It says what has spoilt the transaction. */
}

void client_txn_avoid_intents(struct avo_txn *t)
{
    t->life->avoids_intents = true;
}

bool client_txn_has_met_writer(const struct avo_txn *t)
{
    return t->life->has_met_writer;
}

uint64_t client_txn_commit_proof(const struct avo_txn *t)
{
    return t->life->commit_proof;
}

void client_note_commit(struct avo_client *c, uint64_t proof, struct bytes key)
{
    core_note_commit(c->core, key, proof);
}

void client_draw_secret(uint8_t ret[static CLIENT_SECRET_LEN])
{
    entropy_fill(ret, CLIENT_SECRET_LEN);
}

static void expand_key(struct avo_client *c, const uint8_t *secret, struct aead_key *ret)
{
    SECRET_LOCAL key;

    _Static_assert(sizeof(key.b) == CLIENT_SECRET_LEN, "the secret is the key");
    memcpy(key.b, secret, sizeof(key.b));
    aead_key_init(c->aead, ret, &key);
}

void client_seal(struct avo_client *c, const uint8_t secret[static CLIENT_SECRET_LEN],
                 const uint8_t nonce[static AEAD_IV_LEN], struct bytes plain, uint8_t *to)
{
    struct aead_key key;

    expand_key(c, secret, &key);
    aead_seal(c->aead, &key, nonce, (struct bytes){0}, plain, to);
    aead_key_fini(c->aead, &key);
}

bool client_open_sealed(struct avo_client *c, const uint8_t secret[static CLIENT_SECRET_LEN],
                        const uint8_t nonce[static AEAD_IV_LEN], struct bytes sealed, uint8_t *to)
{
    struct aead_key key;
    enum err err;

    expand_key(c, secret, &key);
    err = aead_open(c->aead, &key, nonce, (struct bytes){0}, sealed, to);
    aead_key_fini(c->aead, &key);
    return err == OK;
}
