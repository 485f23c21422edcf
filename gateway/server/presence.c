// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/presence.h"

#include "common/arithmetic.h"
#include "gateway/engine/leftovers.h"
#include "os/clock.h"
#include "os/net/tcp_peer.h"

/* The first tick after this time comes before the kernel could send a probe anyway. */
enum { PROBE_AFTER_MS = 500 };

static uint64_t time_before(uint64_t ms, uint64_t ago_ms)
{
    return ms - lesser(ms, ago_ms);
}

/*
 * When the client's last bytes arrived. A gateway that has not run for a while reads them much
 * later. The kernel then knows their time to a few milliseconds, and that of the last packet, which
 * may be the close. Unless the whole machine has stood still, any time between those two will do.
 */
static uint64_t find_heard_us(const struct session *s, const struct stream *stream)
{
    enum { KERNEL_TICK_US = 10000, RESUMING_US = 100000 };
    const struct engine *e = s->engine;
    const bool was_read_late = engine_is_resuming(e) && s->heard_ms >= e->served_ms;
    uint64_t ago_us = 0, heard_us = s->heard_us;
    struct tcp_info info;

    if (stream->ring == nullptr && tcp_peer_info(stream->fd, &info)) {
        ago_us = (uint64_t)info.tcpi_last_data_recv * 1000;
        if (time_before(clock_now_ns() / 1000, ago_us) + KERNEL_TICK_US < heard_us) {
            const uint64_t close_ago_us = lesser((uint64_t)info.tcpi_last_ack_recv * 1000, ago_us);

            heard_us =
                lesser(heard_us, time_before(clock_now_ns() / 1000, (ago_us + close_ago_us) / 2));
        }
    }
    return was_read_late && ago_us < RESUMING_US ? e->served_ms * 1000 : heard_us;
}

void presence_note_leaving(struct session *s, const struct stream *stream)
{
    if (!s->leftover.has_left) {
        session_note_leaving(
            s, s->has_input_ended && session_is_quiet(s) ? s->heard_us : find_heard_us(s, stream));
    }
}

/* A blocking command waits on purpose, unless the gateway itself may be cut off. */
static bool is_late(const struct session *s)
{
    return session_wait_ms(s) >= PROBE_AFTER_MS && s->user != NULL &&
           (!call_may_block(STAILQ_FIRST(&s->calls)) || s->user->quorum != QUORUM_PRESENT);
}

/* A close that was lost does not show when the network returns, because the client's kernel still
 * answers probes until it has repeated that close. So the client must answer all the time. */
bool presence_check(struct presence *p, const struct session *s, const struct stream *stream)
{
    if (!p->has_ended && is_late(s)) {
        return stream_probe_peer(stream, &p->probe, s->engine->now_ms);
    }
    if (p->probe.is_on || p->keepalive_s != s->engine->copied.tcp_keepalive_s) {
        p->probe = (struct tcp_probe){0};
        p->keepalive_s = s->engine->copied.tcp_keepalive_s;
        stream_keep_alive(stream, p->keepalive_s);
    }
    return true;
}
