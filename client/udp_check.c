// SPDX-License-Identifier: Apache-2.0
/* Names the UDP ports that do not answer although TCP to their node works (RPC-31). */
#include "client/client.h"
#include "client/core/core_reach.h"
#include "client/embed.h"
#include "os/clock.h"
#include "trusted/config/explain.h"

#include <stdio.h>

enum { UNANSWERED_MIN = 3 }; /* datagrams; fewer may just have been lost */

static const uint64_t MS = UINT64_C(1000000);
static const uint64_t GREET_NS = 100 * MS;

/* One session that falls silent is a node that hangs. If all do, it may as well be a firewall. */
static bool is_silent(const struct avo_client *c, const struct rpc_session_info *s)
{
    return s->rx_packets == 0 ? s->tx_packets >= UNANSWERED_MIN
                              : s->down && core_sessions_up(c->core) == 0;
}

bool client_udp_silent_at(const struct avo_client *c, size_t place, struct udp_silence *ret)
{
    struct udp_silence found = {0};
    struct rpc_session_info s;

    for (uint32_t shard = 0; c->core != NULL && shard < core_shards(c->core); shard++) {
        if (core_session_info(c->core, (uint32_t)place, shard, &s) && is_silent(c, &s)) {
            found.first_port = found.first_port == 0 ? s.addr.port : found.first_port;
            found.last_port = s.addr.port;
            found.has_answered = found.has_answered || s.rx_packets != 0;
            found.node = c->profile.members[place].node;
            found.address = c->profile.members[place].address;
        }
    }
    *ret = found;
    return found.address != NULL;
}

void udp_silence_explain(const struct udp_silence *s, struct explain *why)
{
    char ports[32];

    if (s->first_port == s->last_port) {
        (void)snprintf(ports, sizeof(ports), "port %u", s->first_port);
    } else {
        (void)snprintf(ports, sizeof(ports), "ports %u-%u", s->first_port, s->last_port);
    }
    explain(why, "no answer from node %u on UDP %s of %s%s", s->node, ports, s->address,
            s->has_answered ? " any more; the node hangs or is cut off, or UDP is blocked"
                            : ", although TCP connects; let UDP pass there and back");
}

bool client_udp_is_silent(const struct avo_client *c, struct explain *why)
{
    struct udp_silence s;

    for (size_t place = 0; place < c->profile.members_n; place++) {
        if (client_udp_silent_at(c, place, &s)) {
            udp_silence_explain(&s, why);
            return true;
        }
    }
    return false;
}

void client_name_silent_udp(struct avo_client *c)
{
    size_t n = strlen(c->last_error);
    struct explain why;

    if (client_udp_is_silent(c, &why)) {
        (void)snprintf(c->last_error + n, sizeof(c->last_error) - n, "; %s", why.text);
    }
}

bool client_udp_greet(struct avo_client *c)
{
    bool has_greeted = c->core != NULL && core_greet(c->core);

    if (has_greeted) {
        client_transmit(c, clock_now_ns());
    }
    return has_greeted;
}

static bool awaits_answer(const struct avo_client *c)
{
    struct rpc_session_info s;

    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        for (uint32_t shard = 0; shard < core_shards(c->core); shard++) {
            if (core_session_info(c->core, place, shard, &s) && s.rx_packets == 0) {
                return true;
            }
        }
    }
    return false;
}

static bool is_connecting(const struct avo_client *c, uint32_t nodes)
{
    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        const struct link *l = &c->links[place];

        if ((nodes >> place & 1) != 0 && c->profile.members[place].node != 0 && l->err == OK &&
            (l->state != LINK_STANDING || l->awaits_config)) {
            return true;
        }
    }
    return false;
}

void client_udp_check(struct avo_client *c, uint32_t places, uint32_t timeout_ms)
{
    uint64_t now_ns = clock_now_ns(), until_ns = now_ns + timeout_ms * MS, greet_at_ns = 0;
    uint32_t sessions = 0;

    for (; c->core != NULL && now_ns < until_ns; now_ns = clock_now_ns()) {
        client_serve(c, now_ns);
        if (now_ns >= greet_at_ns || core_sessions_up(c->core) != sessions) {
            sessions = core_sessions_up(c->core);
            greet_at_ns = now_ns + GREET_NS;
            (void)client_udp_greet(c);
        }
        if (!awaits_answer(c) && !is_connecting(c, places)) {
            return;
        }
        client_arm(c, now_ns);
        client_wait(c, now_ns, greet_at_ns < until_ns ? greet_at_ns : until_ns);
    }
}
