// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/call.h"

void call_notify_in(struct call *c, unsigned database, enum event_class kind, const char *event,
                    struct bytes key)
{
    (void)c;
    (void)database;
    (void)kind;
    (void)event;
    (void)key;
}
