// SPDX-License-Identifier: Apache-2.0
/* Cancels writes and commits (CLI-51). client/core/core_withdraw.c has the protocol. */
#include "client/withdraw.h"

#include "client/client.h"
#include "client/txn/txn.h"
#include "os/clock.h"

void client_withdraw(struct avo_client *c, bool (*is_unwanted)(void *context, uint64_t user),
                     void *context)
{
    const struct core_selection selection = {is_unwanted, context};
    const uint64_t now_ns = clock_now_ns();

    if (c->core == NULL) {
        return;
    }
    core_withdraw_writes(c->core, now_ns, selection);
    if (c->txns != NULL) {
        txns_withdraw(c->txns, now_ns, selection);
    }
    c->unsent++; /* Inquiries may be ready to leave. */
}

static bool is_same_user(void *context, uint64_t user)
{
    return *(const uint64_t *)context == user;
}

AVO_API void avo_cancel(struct avo_client *c, uint64_t user)
{
    if (c != NULL && !client_is_dead(c)) {
        client_withdraw(c, is_same_user, &user);
    }
}
