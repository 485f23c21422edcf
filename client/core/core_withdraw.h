// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_WITHDRAW_H
#define CLIENT_CORE_CORE_WITHDRAW_H

/*
 * CLI-51: withdraws writes that nobody waits for any more. From then on the client sends nothing
 * that could begin such a write. The operation still ends once, and with its true outcome: OK if
 * the write had already happened, UNAVAILABLE if it never will, and otherwise INDETERMINATE.
 */

#include "client/core/core_intent.h"

/* Selects operations by the `user` word of their requests. */
struct core_selection {
    bool (*includes)(void *context, uint64_t user);
    void *context;
};

/* Withdraws the selected writes of one key. Reads are not affected. */
void core_withdraw_writes(struct core *c, uint64_t now_ns, struct core_selection selection);
/* The same for multi-puts. */
void core_withdraw_batches(struct core *c, uint64_t now_ns, struct core_selection selection);
/* The same for the steps with which one transaction could still commit. */
void core_withdraw_steps(struct core *c, uint64_t now_ns, const struct core_rank *rank);

#endif
