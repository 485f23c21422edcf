// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_FORWARDING_RECEIPT_H
#define CLIENT_FORWARDING_RECEIPT_H

/*
 * FWD-7: a receipt names one commit before it is sent. Any client that has the receipt's bytes can
 * then make an inquiry, which tells whether the commit has happened, and otherwise prevents it for
 * good. This is not exported.
 */

#include "client/avocado.h"
#include "common/bytes.h"

struct receipt;

/* These return AVO_BUSY while they wait for the cluster. Call them again after avo_collect. */

/* For a conditional write, which must then be started by receipt_start_write. AVO_BUSY asks the
 * caller to call receipt_start_clock_read first. */
enum avo_status receipt_issue_for_write(struct avo_client *c, const struct avo_request *write,
                                        struct receipt **ret);
/* For a transaction that has all its writes, and is committed next. */
enum avo_status receipt_issue_for_txn(struct avo_txn *t, struct receipt **ret);
/* Its result comes through avo_collect. */
enum avo_status receipt_start_clock_read(struct avo_client *c, struct bytes key, uint64_t user);

struct bytes receipt_bytes(const struct receipt *r);
/* As avo_start. The write may also end AVO_CONFLICT, which means that nothing was done. If an
 * inquiry has prevented it, it may end AVO_MISMATCH or AVO_NOT_FOUND although its condition holds.
 */
enum avo_status receipt_start_write(struct receipt *r, const struct avo_request *write,
                                    uint64_t user);
/* For the receipt of a transaction, as txn_release_commit. */
void receipt_release_commit(struct receipt *r, bool may_commit);
/* Frees it, after its commit has ended or in its place. With `is_settled` the caller promises that
 * nobody needs to make an inquiry any more. Only then are its lane or its record used again. */
void receipt_close(struct receipt *r, bool is_settled);

/* The commit has succeeded, and may have written this key. Gets need not wait for its SETTLE. */
void receipt_note_commit(struct avo_client *c, struct bytes receipt, struct bytes key);

enum receipt_outcome { RECEIPT_UNKNOWN, RECEIPT_COMMITTED, RECEIPT_ABORTED };

/* Its result comes through avo_collect. AVO_USAGE: the bytes are no receipt. */
enum avo_status receipt_start_inquiry(struct avo_client *c, struct bytes receipt, uint64_t user);
/* RECEIPT_ABORTED is reliable only if the issuer has not closed the receipt with `is_settled`. */
enum receipt_outcome receipt_outcome(struct avo_client *c, struct bytes receipt,
                                     const struct avo_result *inquiry);

#endif
