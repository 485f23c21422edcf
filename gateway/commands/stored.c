// SPDX-License-Identifier: Apache-2.0
/* Binds objects to the cells of a batch. */
#include "gateway/commands/evaluate.h"

void call_copy_value(struct call *c, struct cell *to, struct cell *from)
{
    (void)c;
    cell_delete(to);
    cell_set(to, buffer_bytes(&from->value));
    to->kind = from->kind;
}

void stored_end_command(struct call *c)
{
    (void)c;
}

void stored_flush(struct batch *b)
{
    (void)b;
}

void stored_conclude(struct batch *b)
{
    (void)b;
}
