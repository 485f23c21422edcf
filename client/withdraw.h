// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_WITHDRAW_H
#define CLIENT_WITHDRAW_H

/* CLI-51: avo_cancel for many operations at once, as a gateway needs it. It is not exported. */

#include "client/avocado.h"

#include <stdbool.h>

/* Cancels the writes and commits for whose `user` word the function returns true. */
void client_withdraw(struct avo_client *c, bool (*is_unwanted)(void *context, uint64_t user),
                     void *context);
/* Cancels the rest of a multi-put. avo_batch_wait then gives each item its outcome. */
void client_withdraw_batch(struct avo_batch *b);

#endif
