// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_LIST_H
#define TRUSTED_RPC_RPC_LIST_H

#include <stdbool.h>
#include <stddef.h>

/* Intrusive circular list. A link that is in no list points to itself. */
struct rpc_link {
    struct rpc_link *prev, *next;
};

static inline void link_init(struct rpc_link *l)
{
    l->prev = l->next = l;
}

static inline bool link_empty(const struct rpc_link *l)
{
    return l->next == l;
}

static inline void link_take(struct rpc_link *l)
{
    l->prev->next = l->next;
    l->next->prev = l->prev;
    link_init(l);
}

/* Before `at`: at the tail of the list whose head is `at`. */
static inline void link_put(struct rpc_link *at, struct rpc_link *l)
{
    l->prev = at->prev;
    l->next = at;
    at->prev->next = l;
    at->prev = l;
}

#define LINK_OWNER(l, type, member) ((type *)(void *)((char *)(l) - offsetof(type, member)))

#endif
