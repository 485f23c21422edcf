// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_channels.h"

#include "client/core/core_internal.h"
#include "common/check.h"
#include "trusted/wire/channel_wire.h"

/* Waiting operations would take each slot that becomes free, and so hold up the heartbeat. */
enum { RESERVED_SLOTS = 2 };

void core_channels_attach(struct core *c, struct core_channels *k)
{
    c->channels = k;
}

uint32_t core_channels_able(const struct core *c)
{
    return core_places_able(c, 0, 0);
}

uint32_t core_channels_silent(const struct core *c)
{
    return c->silence.avoided;
}

bool core_channels_call(struct core *c, uint64_t now_ns, uint32_t place, struct bytes request)
{
    const struct client_request m = {.op = CLIENT_CHANNEL, .timeout_ms = 1, .value = request};
    struct rpc_question q = {.cookie = (uint64_t)CHANNELS_COOKIE << 24 | place, .value = request};
    struct session *s = core_session(c, place, 0);
    struct core_channels *k = c->channels;

    CHECK((k->called >> place & 1) == 0);
    s->reserved = s->reserved > RESERVED_SLOTS ? s->reserved : RESERVED_SLOTS;
    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    c->now_ns = now_ns > c->now_ns ? now_ns : c->now_ns;
    if (!s->up || rpc_call(c->rpc, c->now_ns, s->index, &q, &k->calls[place]) != OK) {
        return false;
    }
    k->called |= UINT32_C(1) << place;
    s->in_rpc++;
    return true;
}

static void end_call(struct core *c, uint32_t place)
{
    struct session *s = core_session(c, place, 0);

    c->channels->called &= ~(UINT32_C(1) << place);
    if (s->index == c->channels->calls[place].session && s->in_rpc > 0) {
        s->in_rpc--;
        core_pump(c, s);
    }
}

void core_channels_cancel(struct core *c, uint32_t place)
{
    rpc_cancel(c->rpc, &c->channels->calls[place]);
    end_call(c, place);
}

void core_channels_ended(struct core *c, const struct rpc_event *e)
{
    const uint32_t place = (uint32_t)e->cookie % CLUSTER_MAX;
    struct client_response m;

    if (c->channels == NULL || (c->channels->called >> place & 1) == 0) {
        return;
    }
    if (e->kind == RPC_EVENT_FAILED || client_response_decode(e->body, &m) != OK) {
        m = (struct client_response){.status = ERR_INDETERMINATE};
    }
    c->channels->ended(c->channels, place, m.status, m.value);
    end_call(c, place);
}

static void acknowledge(struct core *c, struct rpc_request push)
{
    struct mbytes room;

    if (rpc_reply_begin(c->rpc, push, 1, &room) == OK) {
        room.p[0] = 0;
        rpc_reply_send(c->rpc, push, 1);
    }
}

void core_channels_acknowledge(struct core *c)
{
    acknowledge(c, c->channels->push);
}

void core_channels_pushed(struct core *c, const struct rpc_event *e)
{
    if (c->channels == NULL || e->body.n == 0 || e->body.p[0] != CHANNEL_PUSH) {
        return;
    }
    if (c->channels->pushed(c->channels, e->body)) {
        c->channels->push = e->request;
    } else {
        acknowledge(c, e->request);
    }
}
