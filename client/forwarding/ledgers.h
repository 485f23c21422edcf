// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_FORWARDING_LEDGERS_H
#define CLIENT_FORWARDING_LEDGERS_H

/* FWD-15: what gateways need to store replies for each other. This is not exported. */

#include "client/avocado.h"
#include "common/bytes.h"
#include "common/limits.h"

enum { CLIENT_SECRET_LEN = 32 };

/* The transaction commits only if the key still has this version, which a majority must have had.
 * Unlike avo_txn_expect, this sends no read and never holds the key. */
enum avo_status client_txn_expect_version(struct avo_txn *t, struct bytes key,
                                          struct avo_tag version);
/* Before the commit: if replicas decline to stage it, it ends with a conflict, without intents. */
void client_txn_avoid_intents(struct avo_txn *t);
/* STG-61: whether its commit was a link, and has failed for another writer of its keys. */
bool client_txn_has_met_writer(const struct avo_txn *t);
/* TXN-28: for a transaction that has committed. It is 0 unless that has used intents. */
uint64_t client_txn_commit_proof(const struct avo_txn *t);
/* Another client's commit may have written the key. Gets need not wait for its SETTLE. */
void client_note_commit(struct avo_client *c, uint64_t proof, struct bytes key);

void client_draw_secret(uint8_t ret[static CLIENT_SECRET_LEN]);
/* As aead_seal and aead_open, with a secret of client_draw_secret as the key. */
void client_seal(struct avo_client *c, const uint8_t secret[static CLIENT_SECRET_LEN],
                 const uint8_t nonce[static AEAD_IV_LEN], struct bytes plain, uint8_t *to);
bool client_open_sealed(struct avo_client *c, const uint8_t secret[static CLIENT_SECRET_LEN],
                        const uint8_t nonce[static AEAD_IV_LEN], struct bytes sealed, uint8_t *to);

#endif
