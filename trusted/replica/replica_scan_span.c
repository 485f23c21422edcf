// SPDX-License-Identifier: Apache-2.0
/* SCAN-13: the job that gathers the listing for a scan across shards, or for a peer's question
 * about one. The request is then admitted again, and the machine reads the listing. */
#include "trusted/abd/abd_listing.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"

enum {
    HEAP_SHARE = 16,
    WAIT_MS_MAX = 1000, /* STG-5 */
};

struct scan_branch {
    struct shard_task task; /* first, so that it leads back to the branch */
    struct shard_listing listing;
    enum err status;
};

struct span_scan {
    struct shard_job job;   /* first, so that it leads back to the scan */
    struct rpc_event event; /* Its body lies behind the rooms of the branches. */
    struct scan_ask ask;
    uint32_t wait_ms, branches_n;
    bool needs_flush;
    struct scan_branch branches[];
};

static size_t room_for_branch(const struct scan_ask *ask, uint32_t branches_n)
{
    const size_t all = lesser(ask->bytes_max, BATCH_BYTES) * (ask->values ? 2 : 1);

    return (all / branches_n + SHARD_LISTING_ROOM_MIN) & ~(_Alignof(struct listed_key) - 1);
}

/* Copies the request, because it lies in a datagram. NULL: there is no memory. */
static struct span_scan *new_scan(struct replica_group *g, const struct rpc_event *e,
                                  struct bytes body, const struct scan_ask *ask)
{
    struct replica *r = g->replica;
    const struct partitioning parts = replica_partitioning(r);
    const struct shard_run shards = partitioning_shards_of(&parts, g->number);
    const size_t room = room_for_branch(ask, shards.n);
    const size_t bytes =
        sizeof(struct span_scan) + shards.n * (sizeof(struct scan_branch) + room) + e->body.n;
    struct span_scan *scan = NULL;
    uint8_t *at;

    if (r->jobs.read_bytes <= heap_limit(r->heap) / HEAP_SHARE) {
        scan = heap_alloc_brief(r->heap, bytes);
    }
    if (scan == NULL) {
        return NULL;
    }
    *scan = (struct span_scan){.event = *e, .branches_n = shards.n};
    shard_job_init(&r->jobs.shard, &scan->job, JOB_SCAN, g->number, bytes);
    scan->job.epoch = r->members.epoch;
    r->jobs.read_bytes += bytes;
    at = (uint8_t *)(scan->branches + shards.n);
    for (uint32_t i = 0; i < shards.n; i++, at += room) {
        scan->branches[i] =
            (struct scan_branch){.task = {.job = &scan->job, .shard = (uint8_t)(shards.first + i)},
                                 .listing.room = {at, room}};
    }
    scan->event.body.p = memcpy(at, e->body.p, e->body.n);
    body.p = at + (body.p - e->body.p);
    CHECK(scan_ask_decode(body, replica_is_member(e->user), &scan->ask) == OK);
    return scan;
}

bool replica_span_scan_begin(struct replica_group *g, const struct rpc_event *e, struct bytes body,
                             uint32_t timeout_ms, bool needs_flush)
{
    struct replica *r = g->replica;
    struct span_scan *scan;
    struct scan_ask ask;

    if (r->jobs.listing != NULL || !replica_spans_shards(g) ||
        scan_ask_decode(body, replica_is_member(e->user), &ask) != OK || !ask.spans_shards) {
        return false;
    }
    scan = new_scan(g, e, body, &ask);
    if (scan == NULL) {
        return false;
    }
    scan->wait_ms = (uint32_t)lesser(timeout_ms / 2, WAIT_MS_MAX);
    scan->needs_flush = needs_flush;
    for (uint32_t i = 0; i < scan->branches_n; i++) {
        shard_task_post(&r->jobs.shard, &scan->branches[i].task);
    }
    return true;
}

void replica_span_scan_run_task(struct replica *r, struct shard_task *t)
{
    const struct span_scan *scan = (const struct span_scan *)t->job;
    struct replica_group *g = r->groups[t->job->group];
    struct scan_branch *b = (struct scan_branch *)t;

    if (g == NULL || !replica_group_votes(g) || replica_holds_back(g) || r->views.is_paused ||
        r->members.epoch != t->job->epoch) {
        b->status = ERR_BUSY;
        shard_task_return(&r->jobs.shard, t);
        return;
    }
    if (store_has_holds(g->store) &&
        replica_task_must_wait_for_range(g, t, &scan->ask, scan->wait_ms)) {
        replica_waiters_reset(r);
        return;
    }
    abd_set_time(g->abd, r->now_ns);
    b->status = abd_list_shard(g->abd, &scan->ask, replica_is_member(scan->event.user),
                               scan->branches_n, &b->listing);
    replica_waiters_reset(r);
    if (r->disk != NULL) {
        replica_hold_for_range(g, scan->needs_flush);
    }
    replica_return_when_flushed(r, t);
}

void replica_span_scan_continue(struct replica *r, struct shard_job *job)
{
    struct span_scan *scan = (struct span_scan *)job;
    struct shard_listing *shards[SHARDS_MAX];
    struct node_listing listing;

    listing.status = job->epoch == r->members.epoch ? OK : ERR_BUSY;
    for (uint32_t i = 0; i < scan->branches_n; i++) {
        shards[i] = &scan->branches[i].listing;
        if (scan->branches[i].status != OK) {
            listing.status = scan->branches[i].status;
        }
    }
    if (listing.status == OK) {
        abd_join_listings(scan->ask.down, shards, scan->branches_n, &listing);
    }
    r->jobs.listing = &listing;
    replica_on_request_again(r, &scan->event);
    r->jobs.listing = NULL;
    r->jobs.read_bytes -= job->bytes;
    shard_job_free(&r->jobs.shard, job);
}
