// SPDX-License-Identifier: Apache-2.0
/* RPC-33: requests and answers that stay in their slots until the owner releases their ticket. */
#include "trusted/rpc/rpc_internal.h"

void rpc_hold(struct rpc *r, uint32_t ticket)
{
    r->ticket = ticket;
}

uint32_t rpc_hold_ticket(const struct rpc *r)
{
    return r->ticket;
}

bool rpc_has_held(const struct rpc *r)
{
    return !link_empty(&r->holding);
}

uint32_t rpc_count_holds(const struct rpc *r)
{
    return r->holds_n;
}

static void release_requests(struct rpc *r, struct rpc_session *s, uint32_t ticket)
{
    for (uint16_t slot = s->held_asks.head, next; slot != RPC_NIL; slot = next) {
        struct rpc_ask *a = ask_at(s, slot);

        CHECK(a->state == RPC_ASK_HELD);
        next = a->next;
        if (!seq_newer(a->ticket, ticket)) {
            rpc_ask_dequeue(s, &s->held_asks, a);
            rpc_ask_send(r, s, slot);
        }
    }
}

/* A slot stays in the queue when a newer request replaces its held answer, and is skipped here. */
static void release_answers(struct rpc *r, struct rpc_session *s, uint32_t ticket)
{
    uint16_t *link = &s->held_answers.head;

    s->held_answers.tail = RPC_NIL;
    while (*link != RPC_NIL) {
        const uint16_t slot = *link;
        struct rpc_answer *a = answer_at(s, slot);

        if (a->state == RPC_ANSWER_HELD && seq_newer(a->ticket, ticket)) {
            s->held_answers.tail = slot;
            link = &a->held_next;
            continue;
        }
        *link = a->held_next;
        a->is_in_held_queue = false;
        if (a->state == RPC_ANSWER_HELD) {
            rpc_answer_send(r, s, slot);
        }
    }
}

void rpc_release(struct rpc *r, uint64_t now_ns, uint32_t ticket)
{
    r->now_ns = now_ns;
    for (struct rpc_link *l = r->holding.next, *next; l != &r->holding; l = next) {
        struct rpc_session *s = LINK_OWNER(l, struct rpc_session, holding);

        next = l->next;
        release_answers(r, s, ticket);
        release_requests(r, s, ticket);
        if (s->held_answers.head == RPC_NIL && s->held_asks.head == RPC_NIL) {
            link_take(l);
        }
    }
}
