// SPDX-License-Identifier: Apache-2.0
/* Measures the round trip to each node while the client is in use (CLI-34). A probe reads the
 * group's clock, which a replica answers at once and to any client. */
#include "client/core/core_internal.h"
#include "client/core/core_reach.h"
#include "common/arithmetic.h"

/* The first samples are taken beside handshakes and may be too long, so more follow soon. */
static const uint64_t PAUSE_MIN_NS = UINT64_C(4000000), PAUSE_MAX_NS = UINT64_C(1000000000);
/* Stands for the round trip until the first probe is answered. */
static const uint64_t UNANSWERED_NS = UINT64_C(125000000);

_Static_assert((int)CORE_CALLS_MAX <= (int)PROBE_COOKIE && (int)PROBE_COOKIE < (int)LOOK_COOKIE,
               "kept apart");

/* CLI-35. The limit is lower for a disk that already counts as slow, so that clients seldom
 * disagree. The fastest majority is never slow. */
static uint32_t find_slow_disks(const struct core *c, uint32_t group)
{
    const uint32_t voters = c->map.at[group];
    uint64_t flush_ns[CLUSTER_MAX], usual_ns;
    uint32_t slow = 0;

    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        const uint32_t *us = c->speed.probes[place].flush_us;

        flush_ns[place] = 1000 * lesser(us[0], us[1]);
    }
    usual_ns = outliers_nth(flush_ns, voters, core_majority(c, group));
    for (uint32_t left = usual_ns == 0 ? 0 : voters; left != 0; left &= left - 1) {
        const uint32_t place = (uint32_t)__builtin_ctz(left);
        const bool was_slow = (c->speed.near[group].slow_disks >> place & 1) != 0;

        if (flush_ns[place] > usual_ns + (was_slow ? usual_ns / 2 : usual_ns) + OUTLIER_SLACK_NS) {
            slow |= UINT32_C(1) << place;
        }
    }
    return slow;
}

static uint64_t majority_flush_ns(const struct core *c, uint32_t group)
{
    uint64_t flush_ns[CLUSTER_MAX];

    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        flush_ns[place] = UINT64_C(1000) * c->speed.probes[place].flush_us[0];
    }
    if (c->map.at[group] == 0) {
        return 0;
    }
    return outliers_nth(flush_ns, c->map.at[group], core_majority(c, group));
}

void core_find_near(struct core *c)
{
    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        const uint32_t voters = c->map.at[group], need = core_majority(c, group);
        const uint32_t nearest = outliers_near(c->speed.peers, voters, 1);

        c->speed.near[group] = (struct near){
            .one = nearest,
            .majority = outliers_near(c->speed.peers, voters, need),
            .slow_disks = c->has_probed_disk && c->spill ? find_slow_disks(c, group) : 0,
            .majority_ns = outliers_round_trip(c->speed.peers, voters, need),
            .flush_ns = majority_flush_ns(c, group)};
    }
    core_choose_first(c);
}

uint64_t core_round_trip_limit_ns(const struct core *c, uint32_t shard, uint32_t group)
{
    const uint32_t able = core_places_able(c, shard, group), need = core_majority(c, group);

    if (!core_has_seen_disks(c) || !c->spill || (uint32_t)__builtin_popcount(able) <= need) {
        return UINT64_MAX;
    }
    return 2 * outliers_round_trip(c->speed.peers, able, need) + HEDGE_MAX_NS;
}

static void probe(struct core *c, uint32_t place, uint32_t shard, uint32_t group)
{
    const struct client_request m = {.op = CLIENT_CLOCK, .timeout_ms = 1, .group = (uint8_t)group};
    struct rpc_question q = {.cookie = (uint64_t)PROBE_COOKIE << 24 | place};
    struct round_trip *trip = &c->speed.peers[place].round_trip;
    struct probe *p = &c->speed.probes[place];
    struct session *s = core_session(c, place, shard);

    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    if (core_has_room(s) && rpc_call(c->rpc, c->now_ns, s->index, &q, &p->call) == OK) {
        p->group = group;
        p->sent_at_ns = c->now_ns;
        p->absent_ns = c->speed.absent_ns;
        trip->ns = trip->ns == 0 ? UNANSWERED_NS : trip->ns;
        c->speed.probed |= UINT32_C(1) << place;
        s->in_rpc++;
    }
}

void core_probe_all(struct core *c)
{
    struct speed *s = &c->speed;
    uint32_t done = s->probed;

    if (!c->config.probes || planted(c->plants, CORE_PLANT_KEEPS_SLOW)) {
        s->probe_at_ns = c->now_ns + PAUSE_MAX_NS;
        return;
    }
    s->probe_pause_ns = s->probe_pause_ns == 0 ? PAUSE_MIN_NS : 2 * s->probe_pause_ns;
    s->probe_pause_ns = s->probe_pause_ns < PAUSE_MAX_NS ? s->probe_pause_ns : PAUSE_MAX_NS;
    s->probe_at_ns = c->now_ns + s->probe_pause_ns;
    for (uint32_t part = 0, shard, group; part < core_parts(c); part++) {
        uint32_t left = core_part(c, part, &shard, &group) ? core_places_able(c, shard, group) : 0;

        for (left &= ~done, done |= left; left != 0; left &= left - 1) {
            probe(c, (uint32_t)__builtin_ctz(left), shard, group);
        }
    }
    core_find_near(c);
}

uint64_t core_probe_wait_ns(struct core *c, uint32_t place, uint32_t shard, uint32_t group)
{
    const struct probe *p = &c->speed.probes[place];

    if (c->config.probes && (c->speed.probed >> place & 1) == 0) {
        probe(c, place, shard, group);
    }
    if ((c->speed.probed >> place & 1) == 0) {
        return UINT64_MAX;
    }
    return core_speed_clock(c) - (p->sent_at_ns - p->absent_ns);
}

static void end_probe(struct core *c, uint32_t place)
{
    const struct probe *p = &c->speed.probes[place];
    const uint32_t index = p->call.session;
    struct session *s = &c->sessions[index & INDEX_SLOT_MASK];

    c->speed.probed &= ~(UINT32_C(1) << place);
    s->progress_ns = greater(s->progress_ns, p->sent_at_ns - p->absent_ns);
    if (s->index == index && s->in_rpc > 0) {
        s->in_rpc--;
        core_pump(c, s);
    }
}

/* A refusal tells the round trip as well as a reading does. */
void core_probe_ended(struct core *c, const struct rpc_event *e)
{
    const uint32_t place = (uint32_t)e->cookie % CLUSTER_MAX;
    struct probe *p = &c->speed.probes[place];
    struct round_trip *trip = &c->speed.peers[place].round_trip;
    const uint64_t took_ns = c->now_ns - p->sent_at_ns;
    struct client_response m;

    if ((c->speed.probed >> place & 1) == 0) {
        return;
    }
    if (e->kind == RPC_EVENT_RESPONSE && client_response_decode(e->body, &m) == OK) {
        c->unserving[p->group] &= ~(UINT32_C(1) << place);
        c->unserving[p->group] |= (uint32_t)(m.status != OK) << place;
        c->has_probed_disk = m.status == OK ? m.tag.writer == 1 : c->has_probed_disk;
        p->flush_us[1] = p->flush_us[0];
        p->flush_us[0] = m.status == OK ? m.tag.rmwc >> 1 : 0;
    }
    /* An answer that has mostly waited for the application says nothing of the network. */
    if (e->kind == RPC_EVENT_RESPONSE && c->speed.absent_ns - p->absent_ns <= took_ns / 2) {
        round_trip_add(trip, took_ns, c->now_ns);
        c->speed.probe_at_ns = trip->jumped_ns != 0 ? 0 : c->speed.probe_at_ns;
        core_find_near(c);
    }
    end_probe(c, place);
}

void core_probe_down(struct core *c, uint32_t index)
{
    const uint32_t place = (index & INDEX_SLOT_MASK) / SHARDS_MAX;
    const struct rpc_call *call = &c->speed.probes[place].call;

    if ((c->speed.probed >> place & 1) != 0 && call->session == index) {
        rpc_cancel(c->rpc, call);
        end_probe(c, place);
    }
}

uint64_t core_round_trip_ns(const struct core *c)
{
    uint64_t ns = 0;

    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        ns = c->speed.near[group].majority_ns > ns ? c->speed.near[group].majority_ns : ns;
    }
    return ns;
}

uint64_t core_nearest_ns(const struct core *c)
{
    uint64_t most_ns = 0;

    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        const uint64_t ns = outliers_round_trip(c->speed.peers, c->map.at[group], 1);

        most_ns = ns > most_ns ? ns : most_ns;
    }
    return most_ns;
}

bool core_is_remote(const struct core *c)
{
    return core_nearest_ns(c) >= ROUND_TRIP_SLACK_NS;
}
