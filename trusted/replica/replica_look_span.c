// SPDX-License-Identifier: Apache-2.0
/* A quorum read whose keys lie in several shards (ABD-29). It is a job of one step: each shard
 * shows its own keys, and the lead joins their parts of the answer. */
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"

enum {
    HEAP_SHARE = 16,
    WAIT_MS_MAX = 1000, /* STG-5 */
    /* A branch has this much room for each of its keys, and as much again. If its values need more,
     * the read is repeated with that. */
    USUAL_ROOM = 512,
};

/* Consecutive keys of one shard. */
struct look_branch {
    struct shard_task task; /* first, so that it leads back */
    uint32_t first, n;
    struct mbytes room;
    struct look_size size; /* of its items and times; 0: it could not read */
    uint32_t gc;
};

struct span_look {
    struct shard_job job; /* likewise */
    struct rpc_event event;
    struct client_request request; /* These two and `ask` point into this block. */
    struct look_ask ask;
    uint64_t allowed; /* the keys that the session may read */
    bool is_repeated;
    uint32_t branches_n;
    struct look_branch branches[];
};

_Static_assert(LOOK_KEYS_MAX <= 64, "a set of keys is one word");

/* ---- beginning ---- */

struct division {
    uint32_t branches_n;
    uint8_t shards[LOOK_KEYS_MAX], counts[LOOK_KEYS_MAX];
    uint32_t rooms[LOOK_KEYS_MAX];
};

static enum err divide(const struct replica_group *g, const struct look_ask *ask,
                       struct division *d)
{
    const struct partitioning parts = replica_partitioning(g->replica);

    for (uint32_t i = 0; i < ask->n; i++) {
        const struct key_place place = partitioning_place_of(&parts, ask->keys[i]);

        if (place.group != g->number) {
            return ERR_USAGE;
        }
        if (i == 0 || place.shard != d->shards[d->branches_n - 1]) {
            d->shards[d->branches_n++] = (uint8_t)place.shard;
        }
        d->counts[d->branches_n - 1]++;
    }
    /* CHK-8: a cursor means nothing to another shard. */
    if (ask->runs.n != 0 && ask->runs.n != (size_t)d->branches_n * CHECK_RUN_LEN) {
        return ERR_USAGE;
    }
    for (size_t i = 0; i * CHECK_RUN_LEN < ask->runs.n; i++) {
        if (ask->runs.p[i * CHECK_RUN_LEN] != d->shards[i]) {
            return ERR_USAGE;
        }
    }
    return OK;
}

/* A branch gets what it has wanted in the read before, as long as that fits into one answer. */
static void choose_rooms(const struct span_look *before, size_t limit, struct division *d)
{
    size_t used = 0;

    for (uint32_t i = 0; i < d->branches_n; i++) {
        d->rooms[i] = (d->counts[i] + 1U) * USUAL_ROOM;
        used += before == NULL ? 0 : before->branches[i].size.len;
    }
    for (uint32_t i = 0; before != NULL && i < d->branches_n; i++) {
        const struct look_size size = before->branches[i].size;

        if (used + size.wanted - size.len + LOOK_WITNESS_MAX +
                (size_t)LOOK_KEYS_MAX * LOOK_GC_LEN <=
            limit) {
            used += size.wanted - size.len;
            d->rooms[i] = (uint32_t)greater(d->rooms[i], size.wanted);
        }
    }
}

static enum err start(struct replica_group *g, const struct rpc_event *e,
                      const struct client_request *m, const struct look_ask *ask,
                      const struct span_look *before)
{
    struct replica *r = g->replica;
    struct division d = {0};
    size_t bytes = sizeof(struct span_look) + m->value.n;
    struct span_look *look;
    uint8_t *rest;

    TRY(divide(g, ask, &d));
    CHECK(before == NULL || before->branches_n == d.branches_n);
    choose_rooms(before, replica_look_limit(r, e->session, ask), &d);
    for (uint32_t i = 0; i < d.branches_n; i++) {
        bytes += sizeof(struct look_branch) + d.rooms[i];
    }
    if (r->jobs.read_bytes > heap_limit(r->heap) / HEAP_SHARE ||
        (look = heap_alloc_brief(r->heap, bytes)) == NULL) {
        return ERR_UNAVAILABLE;
    }
    shard_job_init(&r->jobs.shard, &look->job, JOB_LOOK, g->number, bytes);
    look->job.epoch = r->members.epoch;
    r->jobs.read_bytes += bytes;
    rest = memcpy(look->branches + d.branches_n, m->value.p, m->value.n);
    look->event = *e;
    look->event.body = (struct bytes){0};
    look->request = *m;
    look->request.value.p = rest;
    CHECK(look_ask_decode(look->request.value, &look->ask) == OK);
    look->allowed = replica_look_allowed(r, e, ask);
    look->is_repeated = before != NULL;
    look->branches_n = d.branches_n;
    rest += m->value.n;
    for (uint32_t i = 0, first = 0; i < d.branches_n; first += d.counts[i++]) {
        struct look_branch *b = &look->branches[i];

        *b = (struct look_branch){.task = {.job = &look->job, .shard = d.shards[i]},
                                  .first = first,
                                  .n = d.counts[i],
                                  .room = {rest, d.rooms[i]}};
        rest += b->room.n;
        shard_task_post(&r->jobs.shard, &b->task);
    }
    return OK;
}

enum err replica_span_look_begin(struct replica_group *g, const struct rpc_event *e,
                                 const struct client_request *m)
{
    const struct look_ask *ask = &g->replica->look_ask;

    if (!ask->spans_groups || !replica_spans_shards(g)) {
        return ERR_USAGE;
    }
    return start(g, e, m, ask, NULL);
}

/* ---- a branch ---- */

static struct bytes part_of(struct bytes all, const struct look_branch *b, size_t item_len)
{
    return all.n == 0 ? all : (struct bytes){all.p + b->first * item_len, b->n * item_len};
}

/* The lead's witness will speak for this shard. */
static bool may_show(const struct replica_group *g, const struct shard_job *job)
{
    return g != NULL && replica_group_votes(g) && !replica_holds_back(g) &&
           g->replica->members.epoch == job->epoch;
}

static bool waits(const struct replica_group *g, const struct span_look *look,
                  struct look_branch *b)
{
    return store_has_holds(g->store) &&
           replica_task_must_wait(g, &b->task, look->ask.keys + b->first, b->n,
                                  (uint32_t)lesser(look->request.timeout_ms / 2, WAIT_MS_MAX));
}

void replica_span_look_run_task(struct replica *r, struct shard_task *t)
{
    const struct span_look *look = (const struct span_look *)t->job;
    struct replica_group *g = r->groups[t->job->group];
    struct look_branch *b = (struct look_branch *)t;
    struct look_ask *own = &r->look_ask;

    if (!may_show(g, t->job)) {
        shard_task_return(&r->jobs.shard, t);
        return;
    }
    if (planted(r->plants, REPLICA_PLANT_BRANCH_PASSES_HOLDS)) {
        r->waiters.holders->horizon = 0;
    } else if (waits(g, look, b)) {
        replica_waiters_reset(r);
        return;
    }
    own->n = b->n;
    own->values = look->ask.values;
    own->times = look->ask.times;
    own->spans_groups = false;
    own->proofs = part_of(look->ask.proofs, b, LOOK_PROOF_LEN);
    own->known = part_of(look->ask.known, b, TAG_WIRE_LEN);
    own->copies = part_of(look->ask.copies, b, CHECK_COPY_LEN);
    if (own->copies.n != 0) {
        own->runs =
            (struct bytes){look->ask.runs.p + (b - look->branches) * CHECK_RUN_LEN, CHECK_RUN_LEN};
    }
    memcpy(own->keys, look->ask.keys + b->first, b->n * sizeof(own->keys[0]));
    b->gc = abd_gc_epoch(g->abd);
    b->size = replica_look_show(g, &look->request, look->allowed >> b->first, b->room);
    CHECK(b->size.len != 0);
    replica_waiters_reset(r);
    replica_return_when_flushed(r, t);
}

/* ---- the answer ---- */

static size_t times_len(const struct span_look *look, uint32_t keys_n)
{
    return look->ask.times ? (size_t)keys_n * LOOK_TIME_LEN : 0;
}

/* A branch that could not read says ASK for all its keys, and has the cursor 0. */
static void put_items(const struct span_look *look, const struct look_branch *b, struct writer *w)
{
    if (b->size.len != 0) {
        put_bytes(w, (struct bytes){b->room.p, b->size.len - times_len(look, b->n)});
        return;
    }
    if (look->ask.copies.n != 0) {
        put_u64(w, 0);
    }
    for (uint32_t i = 0; i < b->n; i++) {
        w->len += look_item_encode_head(&(struct look_item){.state = LOOK_ASK}, look->ask.values, 0,
                                        w->to.p + w->len);
    }
}

static struct bytes join(const struct replica_group *g, const struct span_look *look,
                         struct mbytes to)
{
    const struct look_branch *const end = look->branches + look->branches_n;
    struct writer w = {.to = to};

    w.len = replica_introduce(g, w.to.p);
    for (const struct look_branch *b = look->branches; b < end; b++) {
        for (uint32_t i = 0; i < b->n; i++) {
            put_u32(&w, b->gc);
        }
    }
    for (const struct look_branch *b = look->branches; b < end; b++) {
        put_items(look, b, &w);
    }
    for (const struct look_branch *b = look->branches; b < end && look->ask.times; b++) {
        const size_t len = times_len(look, b->n);

        if (b->size.len != 0) {
            put_bytes(&w, (struct bytes){b->room.p + b->size.len - len, len});
        }
        for (uint32_t i = 0; i < b->n && b->size.len == 0; i++) {
            put_u64(&w, 0);
        }
    }
    CHECK(!w.failed);
    return (struct bytes){w.to.p, w.len};
}

static bool lacks_room(const struct span_look *look)
{
    for (uint32_t i = 0; i < look->branches_n; i++) {
        if (look->branches[i].size.wanted > look->branches[i].room.n) {
            return true;
        }
    }
    return false;
}

/* The session may have ended, or lost rights, while a branch waited. */
static bool is_still_allowed(struct replica *r, struct span_look *look)
{
    const struct access *rules = replica_session_rules(r, look->event.session);

    if (rules == NULL || rules->rules_n == 0) {
        return rules != NULL;
    }
    look->event.user |= REPLICA_HAS_RULES;
    return replica_look_allowed(r, &look->event, &look->ask) == look->allowed;
}

/* The branches have waited for the flushes that the answer needs. */
static void respond(struct replica *r, const struct span_look *look, struct client_response answer)
{
    replica_hold_for_nothing(r);
    replica_respond(r, look->event.request, &answer);
    replica_hold_for_all(r);
}

static enum err answer(struct replica_group *g, const struct span_look *look)
{
    struct replica *r = g->replica;
    struct mbytes to = {r->look, LOOK_WITNESS_MAX + (size_t)look->ask.n * LOOK_GC_LEN};

    for (const struct look_branch *b = look->branches; b < look->branches + look->branches_n; b++) {
        to.n += b->size.len != 0 ? b->size.len : CHECK_CURSOR_LEN + (size_t)b->n * CHECK_ITEM_MAX;
    }
    if (to.n > sizeof(r->look) && (to.n > message_max_for(r->value_max) - MESSAGE_HEAD_MAX ||
                                   (to.p = heap_alloc_brief(r->heap, to.n)) == NULL)) {
        return ERR_UNAVAILABLE;
    }
    respond(r, look, (struct client_response){.value = join(g, look, to)});
    if (to.p != r->look) {
        heap_free(r->heap, to.p, to.n);
    }
    return OK;
}

void replica_span_look_continue(struct replica *r, struct shard_job *job)
{
    struct span_look *look = (struct span_look *)job;
    struct replica_group *g = r->groups[job->group];
    enum err err = may_show(g, job) && is_still_allowed(r, look) ? OK : ERR_UNAVAILABLE;

    r->jobs.read_bytes -= job->bytes;
    if (err == OK && !look->is_repeated && lacks_room(look)) {
        err = start(g, &look->event, &look->request, &look->ask, look);
    } else if (err == OK) {
        err = answer(g, look);
    }
    if (err != OK) {
        respond(r, look, (struct client_response){.status = err});
    }
    shard_job_free(&r->jobs.shard, job);
}
