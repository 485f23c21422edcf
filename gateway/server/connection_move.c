// SPDX-License-Identifier: Apache-2.0
/* What a connection weighs, and how it follows its session to another engine (GW-70). */
#include "common/arithmetic.h"
#include "gateway/engine/group.h"
#include "gateway/server/connection_internal.h"

enum {
    /* A read by itself costs about as much as a few small commands in it. */
    BYTES_PER_WEIGHT = 8,
    READ_WEIGHT = 16,
    HALVING_PERIODS = 8,
    WEIGHT_MAX = 1 << 24,
};

/* The weight halves every few periods. */
static uint32_t weight_at(const struct connection *c, uint32_t period)
{
    const int32_t age =
        (int32_t)(period / HALVING_PERIODS) - (int32_t)(c->weighed_period / HALVING_PERIODS);

    if (age <= 0) {
        return c->weight;
    }
    return age < 32 ? c->weight >> age : 0;
}

void connection_note_request(struct connection *c, size_t bytes)
{
    struct gateway *g = c->gateway;

    g->turn.requests_n++;
    if (c->weighed_period != g->period) {
        g->turn.connections_n++;
        c->weight = weight_at(c, g->period);
        c->weighed_period = g->period;
    }
    c->weight = (uint32_t)lesser(c->weight + READ_WEIGHT + bytes / BYTES_PER_WEIGHT, WEIGHT_MAX);
}

uint64_t connection_weight(const struct session *s, uint32_t period)
{
    return weight_at((const struct connection *)s, period);
}

struct io_socket *connection_movable_socket(struct session *s)
{
    struct connection *c = (struct connection *)s;

    return io_can_move(&c->socket) ? &c->socket : NULL;
}

bool connection_may_leave(const struct session *s)
{
    const struct connection *c = (const struct connection *)s;

    return c->state == SERVING && !c->is_surplus && c->leaving_ms == 0 && session_may_leave(s);
}

void connection_follow_session(struct session *s)
{
    struct connection *c = (struct connection *)s;
    const bool was_holding = c->is_holding;
    const uint64_t held_ms = c->held_ms;

    connection_hold(c, false);
    c->gateway = (void *)((char *)s->engine - offsetof(struct gateway, engine));
    c->gateway->has_new_input = true; /* GW-73: its commands must not pass a closed connection. */
    connection_hold(c, was_holding);
    c->held_ms = held_ms;
    io_set_owner(&c->socket, c->gateway->io);
}
