// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/presence.h"

#include "common/arithmetic.h"
#include "gateway/engine/abandon.h"
#include "os/clock.h"
#include "os/net/tcp_peer.h"

/* The first tick after this time comes before the kernel could send a probe anyway. */
enum { PROBE_AFTER_MS = 500 };

static uint64_t time_before(uint64_t ms, uint64_t ago_ms)
{
    return ms - lesser(ms, ago_ms);
}

/*
 * The event loop may notice the last data and the close much later than they have arrived. If the
 * gateway has sent nothing since that data, the close is the last packet, and the kernel knows the
 * times of both. The end of TLS is data too, so there it knows only the time of the close.
 */
static struct close_time find_close_time(const struct presence *p, const struct gateway *g,
                                         const struct stream *stream, enum connection_end end)
{
    const uint64_t now_ms = g->engine.now_ms;
    uint64_t earliest_ms = time_before(now_ms, g->last_turn_ms), latest_ms = now_ms;
    struct tcp_info info;

    if (end == END_CLOSED && stream->ring == NULL && tcp_peer_info(stream->fd, &info)) {
        const uint64_t packet_ms = time_before(clock_now_ms(), info.tcpi_last_ack_recv);

        latest_ms = packet_ms;
        if (info.tcpi_last_data_sent < info.tcpi_last_data_recv) {
            earliest_ms = lesser(earliest_ms, packet_ms);
        } else if (p->has_tls) {
            earliest_ms = packet_ms;
        } else {
            return (struct close_time){
                packet_ms, time_before(info.tcpi_last_data_recv, info.tcpi_last_ack_recv)};
        }
    }
    if (engine_is_resuming(&g->engine)) { /* The client may have waited for the whole pause. */
        return (struct close_time){latest_ms, UINT64_MAX};
    }
    return (struct close_time){latest_ms, time_before(earliest_ms, p->read_began_ms)};
}

void presence_note_end(struct presence *p, const struct gateway *g, struct session *s,
                       const struct stream *stream, enum connection_end end)
{
    /* A reset discards the input that is not read yet, so no client can expect all of it to run. */
    const bool has_lost_input = end == END_BROKEN && session_room(s) == 0;

    if (p->has_ended) {
        return;
    }
    p->has_ended = true;
    /* A client that closes with replies unread causes a reset, so this one still means to read. */
    if (session_is_quiet(s) || (end == END_CLOSED && s->backlog.length > 0)) {
        session_end_input(s);
    } else if (end == END_DROPPED || has_lost_input) {
        session_note_close(s, (struct close_time){g->engine.now_ms, UINT64_MAX});
    } else {
        session_note_close(s, find_close_time(p, g, stream, end));
    }
}

/* A blocking command waits on purpose, unless the gateway itself may be cut off. */
static bool is_late(const struct session *s)
{
    return abandon_wait_ms(s) >= PROBE_AFTER_MS && s->user != NULL &&
           (!call_may_block(STAILQ_FIRST(&s->calls)) || s->user->quorum != QUORUM_PRESENT);
}

/* A close that was lost does not show when the network returns, because the client's kernel still
 * answers probes until it has repeated that close. So the client must answer all the time. */
bool presence_check(struct presence *p, const struct session *s, const struct stream *stream)
{
    if (!p->has_ended && is_late(s)) {
        return stream_probe_peer(stream, &p->probe, s->engine->now_ms);
    }
    if (p->probe.is_on || p->keepalive_s != s->engine->tcp_keepalive_s) {
        p->probe = (struct tcp_probe){0};
        p->keepalive_s = s->engine->tcp_keepalive_s;
        stream_keep_alive(stream, p->keepalive_s);
    }
    return true;
}
