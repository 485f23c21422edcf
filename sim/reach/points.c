// SPDX-License-Identifier: Apache-2.0
#include "sim/reach/points.h"

#include "client/core/core.h"
#include "common/check.h"
#include "gateway/engine/engine.h"
#include "sim/shards.h"

#include <stdcountof.h>
#include <string.h>

const struct point points[] = {
    {"put in one round", POINT_COMMIT},
    {"put in two rounds", POINT_COMMIT},
    {"multi-put", POINT_COMMIT},
    {"Paxos round", POINT_COMMIT},
    {"direct proposal", POINT_COMMIT},
    {"combined proposal", POINT_COMMIT},
    {"staged commit", POINT_COMMIT},
    {"staged commit across workers", POINT_COMMIT},
    {"staged commit among five", POINT_COMMIT},
    {"staged commit in a chain", POINT_COMMIT},
    {"commit with intents", POINT_COMMIT},
    {"commit of leased pages", POINT_COMMIT},
    {"forwarded command", POINT_COMMIT},
    {"flagged key", POINT_COMMIT},

    {"quorum read", POINT_READ},
    {"coordinated get", POINT_READ},
    {"read with write-back", POINT_READ},
    {"multi-get", POINT_READ},
    {"scan", POINT_READ},
    {"scan across workers", POINT_READ},
    {"atomic read", POINT_READ},
    {"near read", POINT_READ},
    {"cached read", POINT_READ},
    {"confirmed check", POINT_READ},
    {"search", POINT_READ},
    {"listed prefix", POINT_READ},
    {"key that stays open", POINT_READ},
    {"validated read", POINT_READ},
    {"fenced read", POINT_READ},
    {"snapshot", POINT_READ},

    {"lost message", POINT_FAULT},
    {"forged datagram", POINT_FAULT},
    {"datagram above the MTU", POINT_FAULT},
    {"paused node", POINT_FAULT},
    {"lost node", POINT_FAULT},
    {"absent host", POINT_FAULT},
    {"lost zone", POINT_FAULT},
    {"lost machine", POINT_FAULT},
    {"power cut", POINT_FAULT},
    {"full disk", POINT_FAULT},
    {"stalled disk", POINT_FAULT},
    {"wrong clock", POINT_FAULT},
    {"tampered memory", POINT_FAULT},
    {"short memory", POINT_FAULT},
    {"failed allocation", POINT_FAULT},
    {"fault during a commit", POINT_FAULT},
    {"dead client", POINT_FAULT},
    {"failed gateway", POINT_FAULT},

    {"three or five replicas", POINT_OTHER},
    {"several workers", POINT_OTHER},
    {"disks", POINT_OTHER},
    {"several gateways", POINT_OTHER},
    {"new configuration", POINT_OTHER},
    {"orderly leave", POINT_OTHER},
    {"evicted member", POINT_OTHER},
    {"risen level", POINT_OTHER},
    {"split of groups", POINT_OTHER},
    {"split of shards", POINT_OTHER},
    {"return from disks", POINT_OTHER},
    {"key reused from a disk", POINT_OTHER},
    {"new key of a journal", POINT_OTHER},
    {"refused offer", POINT_OTHER},
    {"outbid proposal", POINT_OTHER},
    {"repeated write", POINT_OTHER},
    {"full deduplication table", POINT_OTHER},
    {"request sent back as busy", POINT_OTHER},
    {"conflict of a staged commit", POINT_OTHER},
    {"staged commit in doubt", POINT_OTHER},
    {"aborted transaction", POINT_OTHER},
    {"forbidden request", POINT_OTHER},
    {"expired key", POINT_OTHER},
    {"evicted key", POINT_OTHER},
    {"collected tombstone", POINT_OTHER},
    {"paged index", POINT_OTHER},
    {"large transaction", POINT_OTHER},
    {"patch", POINT_OTHER},
    {"notice of a watch", POINT_OTHER},
    {"delivered message", POINT_OTHER},
    {"recovered ledger", POINT_OTHER},
    {"moved connection", POINT_OTHER},
    {"written page", POINT_OTHER},
    {"swept page", POINT_OTHER},
    {"queued command", POINT_OTHER},
    {"slow subscriber", POINT_OTHER},
    {"logged access", POINT_OTHER},
    {"MULTI or script that scans", POINT_OTHER},
    {"MULTI or script above a limit", POINT_OTHER},
    {"slow script", POINT_OTHER},
    {"EXEC after a watched change", POINT_OTHER},
};

const size_t points_n = countof(points);

static_assert(countof(points) <= POINTS_MAX);

/* The product's marks name no run, so this is global. A process has one run at a time. */
static struct {
    const struct run *run; /* NULL between runs */
    uint64_t fault_until_ns;
    struct reach counts;
} state;

size_t point_index(const char *name)
{
    size_t i = 0;

    while (points[i].name[0] != name[0] || strcmp(points[i].name, name) != 0) {
        i++;
        CHECK(i < points_n);
    }
    return i;
}

static void add(const char *point, uint64_t times)
{
    state.counts.times[point_index(point)] += (uint32_t)times;
}

void reach_begin(const struct run *r)
{
    const uint8_t factor = run_factor(r, r->swarm.nodes_n);

    state.run = r;
    state.fault_until_ns = 0;
    state.counts = (struct reach){};
    add("three or five replicas", factor == 3 || factor == 5);
    add("several workers", run_shards(r) > 1);
    add("disks", r->swarm.durable);
    add("several gateways", r->swarm.redis.gateways_n > 1 || r->swarm.txn.gateway_chance != 0);
}

void reach_end(void)
{
    state.run = nullptr;
}

const struct reach *reach_counts(void)
{
    return &state.counts;
}

void reach_mark(const char *point)
{
    const size_t i = point_index(point);

    if (state.run == nullptr) {
        return;
    }
    const uint64_t now_ns = state.run->world.now_ns;

    state.counts.times[i]++;
    if (points[i].kind == POINT_FAULT) {
        state.fault_until_ns = now_ns + FAULT_WINDOW_MS * UINT64_C(1000000);
    } else if (now_ns < state.fault_until_ns) {
        state.counts.times_under_fault[i]++;
    }
}

void reach_add_abd(const struct abd_counters *c)
{
    add("refused offer", c->offers_denied);
    add("outbid proposal", c->rmw_outbid);
    add("repeated write", c->repetitions);
    add("full deduplication table", c->notes_full);
    add("conflict of a staged commit", c->commit_conflicts);
    add("staged commit in doubt", c->commits_doubted);
    add("aborted transaction", c->txn_aborts);
    add("expired key", c->expired);
    add("evicted key", c->evicted);
    add("collected tombstone", c->collected);
}

void reach_add_shard(const struct replica_report *report)
{
    reach_add_abd(&report->abd);
    add("key reused from a disk", report->reused_keys);
    add("forbidden request", report->requests_forbidden);
    add("paged index", report->store.page_outs);
    add("notice of a watch", report->watch_notices);
}

void reach_add_client(const struct core_counters *c)
{
    add("request sent back as busy", c->busy);
}

void reach_add_gateway(const struct engine_counters *c)
{
    add("forbidden request", c->commands_forbidden);
    add("recovered ledger", c->commits_inquired);
    add("moved connection", c->connections_moved);
    add("written page", c->pages_written);
    add("swept page", c->pages_swept);
    add("queued command", c->queue_time_ms + c->commands_overloaded);
    add("slow subscriber", c->subscriber_wait_ms + c->slow_subscribers_closed);
}
