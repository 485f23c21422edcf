// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/call.h"

void call_block(struct call *c, uint64_t timeout_ms)
{
    (void)c;
    (void)timeout_ms;
}
