// SPDX-License-Identifier: Apache-2.0
#include "client/forwarding/rivals.h"

#include "client/client.h"
#include "client/txn/transaction.h"
#include "client/txn/txn_internal.h"

static bool is_own_record(const struct txns *x, uint64_t name)
{
    for (const struct record *r = x->idle; r != NULL; r = r->next) {
        if (r->name == name) {
            return true;
        }
    }
    for (const struct txn *t = x->all; t != NULL; t = t->next) {
        if (t->notice.record == name) {
            return true;
        }
    }
    return false;
}

bool client_take_contended_key(struct avo_client *c, struct bytes *ret)
{
    const struct core_rival *rival = core_take_rival(c->core, ret);

    return rival != NULL && (c->txns == NULL || !is_own_record(c->txns, rival->record));
}

void client_txn_give_way(struct avo_txn *t, bool gives_way)
{
    t->life->rank.gives_way = gives_way;
}
