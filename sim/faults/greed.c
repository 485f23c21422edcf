// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/greed.h"

#include "common/check.h"
#include "sim/faults/allocations.h"
#include "sim/replicas.h"
#include "trusted/wire/batch_wire.h"

static const uint64_t ms = UINT64_C(1000000);

enum {
    GREEDY_BURST = 15,
    GREEDY_LIFE_MS = 20000, /* The records must be gone within a minute after the faults. */
    MODEST_BURST = 12,
    MODEST_TIMEOUT_MS = 5000,
    BATCH_KEYS = 12,
};

/* The field `a` of EVENT_GREED. */
enum { CONNECT, FLOOD, WRITE };

static uint8_t greedy_end(const struct run *r)
{
    return (uint8_t)(replicas_own_first(replicas_of(r)) - GREED_CLIENTS);
}

static uint8_t modest_end(const struct run *r)
{
    return greedy_end(r) + 1;
}

static void schedule(struct run *r, uint64_t after_ns, uint32_t what)
{
    world_push(&r->world, r->world.now_ns + after_ns, EVENT_GREED, what, 0, NULL);
}

/* A client that still has too much under way leaves a write out. */
static void submit(struct run *r, uint8_t end, const struct core_request *q)
{
    enum err err = core_submit(replicas_of(r)->ends[end].core, r->world.now_ns, q);

    CHECK(err == OK || err == ERR_BUSY);
}

static void put(struct run *r, uint8_t end, uint8_t number, uint32_t timeout_ms,
                const struct write_name *name)
{
    const uint8_t key[] = {'g', end, number};

    submit(r, end,
           &(struct core_request){.op = CLIENT_PUT,
                                  .timeout_ms = timeout_ms,
                                  .key = {key, sizeof(key)},
                                  .value = {key, sizeof(key)},
                                  .name = name});
}

static void put_many(struct run *r, uint8_t end, uint32_t timeout_ms)
{
    uint8_t body[2 + BATCH_KEYS * 32];
    struct writer w = {.to = {body, sizeof(body)}};

    put_u16(&w, BATCH_KEYS);
    for (uint32_t i = 0; i < BATCH_KEYS; i++) {
        const uint8_t key[] = {'g', end, (uint8_t)i};

        batch_item_put(
            &w, BATCH_MPUT,
            &(struct batch_item){.key = {key, sizeof(key)}, .value = {key, sizeof(key)}});
    }
    CHECK(!w.failed);
    submit(r, end,
           &(struct core_request){
               .op = CLIENT_MPUT, .timeout_ms = timeout_ms, .value = {body, w.len}});
}

static void flood(struct run *r)
{
    static const uint8_t key = 'g';
    struct greed_state *g = &replicas_of(r)->greed;
    const uint8_t end = greedy_end(r), kind = r->swarm.greed;
    struct write_name name = {.number = kind == GREED_REPETITIONS};

    name.end_ms = g->clock_ms + (r->world.now_ns - g->read_at_ns) / ms + GREEDY_LIFE_MS;
    for (uint8_t i = 0; i < (uint8_t)GREEDY_BURST; i++) {
        name.lane = 2 * ++g->lanes_n + 1;
        if (kind == GREED_BATCHES && i < 2) {
            put_many(r, end, GREEDY_LIFE_MS);
        } else if (kind == GREED_CONNECTIONS) {
            put(r, end, i, GREEDY_LIFE_MS, NULL);
        } else if (kind != GREED_BATCHES && g->clock_ms != 0) {
            put(r, end, i, 100, &name);
        }
    }
    submit(r, end, &(struct core_request){.op = CLIENT_CLOCK, .timeout_ms = 100, .key = {&key, 1}});
    replicas_pump(r, end);
}

static void write_modestly(struct run *r)
{
    const uint8_t end = modest_end(r);

    for (uint8_t i = 0; i < (uint8_t)MODEST_BURST; i++) {
        put(r, end, i, MODEST_TIMEOUT_MS, NULL);
    }
    put_many(r, end, MODEST_TIMEOUT_MS);
    replicas_pump(r, end);
}

void greed_open(struct run *r)
{
    if (r->swarm.greed != GREED_NONE) {
        schedule(r, 0, CONNECT);
        schedule(r, 50 * r->swarm.greed_ns, WRITE); /* By then the tables are full. */
    }
}

void greed_event(struct run *r, const struct event *e)
{
    const uint8_t kind = r->swarm.greed;

    if (r->healed) {
        return;
    }
    if (e->a == WRITE) {
        write_modestly(r);
        schedule(r, 1 + prng_below(&r->faults, 20 * r->swarm.greed_ns), WRITE);
    } else if (e->a == FLOOD) {
        flood(r);
        schedule(r, r->swarm.greed_ns / 2, CONNECT);
    } else {
        if (kind == GREED_CONNECTIONS || kind == GREED_BATCHES) {
            replicas_replace_client(r, greedy_end(r));
        }
        schedule(r, r->swarm.greed_ns / 2, FLOOD);
    }
}

static void judge(struct run *r, const struct core_completion *done)
{
    enum err status = done->status;

    for (size_t i = 2; done->op == CLIENT_MPUT && i < done->value.n; i++) {
        status = status == OK ? (enum err)done->value.p[i] : status;
    }
    if (!done->has_end) {
        run_fault(r, VERDICT_WRONG, "a greedy client has cost a write of another its request id");
    } else if (status != OK && r->swarm.is_greed_alone && allocations_met()->failed_n == 0) {
        run_fault(r, VERDICT_NOT_LIVE, "a write ended %s (%s) beside a greedy client",
                  err_name(status), err_name(done->cause));
    }
}

void greed_serve(struct run *r, uint8_t end)
{
    struct replicas *c = replicas_of(r);
    struct core_completion done;

    if (r->swarm.greed == GREED_NONE || (end != greedy_end(r) && end != modest_end(r))) {
        return;
    }
    while (core_take(c->ends[end].core, &done) || core_take_batch(c->ends[end].core, &done)) {
        if (end == modest_end(r)) {
            judge(r, &done);
        } else if (done.op == CLIENT_CLOCK && done.status == OK) {
            c->greed.clock_ms = done.tag.ts;
            c->greed.read_at_ns = r->world.now_ns;
        }
    }
}
