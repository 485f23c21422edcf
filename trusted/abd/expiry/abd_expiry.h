// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_EXPIRY_H
#define TRUSTED_ABD_EXPIRY_ABD_EXPIRY_H

/*
 * Keys that expire: docs/internals/protocol/expiry.md. Each replica times a lease on its own
 * stopwatch. One stopwatch that has run out raises a suspicion, a majority of them gives the
 * verdict, and a read-modify-write carries it out.
 */

#include "trusted/abd/rmw/abd_rmw.h"

/* A get has read a value with a lease, and goes on as a read-modify-write to have it judged. */
void abd_expiry_take_get(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Such a get without a client. It begins in a later step. BUSY, ENCLAVE_MEMORY. */
enum err abd_expiry_check(struct abd *a, struct bytes key, enum abd_asker asker, uint64_t until_ns,
                          struct abd_out *out, struct abd_op **ret);

#endif
