// SPDX-License-Identifier: Apache-2.0
/*
 * GW-5: read the key, evaluate on a copy, write if the version is still the same, else again. A
 * user's updates of one key take turns, for otherwise n of them would need n * n attempts.
 */
#include "gateway/commands/call.h"

struct update {
    struct ask ask; /* first, so that the ask leads back to the update */
    STAILQ_ENTRY(update) link;
    struct updates *queue;
    struct call *call;
    struct bytes key;
    struct update_steps steps;
    uint64_t since_ms;
    struct cell cell;
};

static void read_key(struct update *u);

static void end(struct update *u, bool stands)
{
    struct call *c = u->call;

    STAILQ_REMOVE_HEAD(u->queue, link);
    if (!STAILQ_EMPTY(u->queue)) {
        read_key(STAILQ_FIRST(u->queue));
    }
    if (u->steps.end != NULL) {
        u->steps.end(c, stands);
    }
    c->pending--;
    cell_fini(&u->cell);
    memory_give(&c->session->memory, u, sizeof(*u));
}

static void send_request(struct update *u, void (*done)(struct ask *, const struct avo_result *))
{
    u->ask.request.key = u->key.p;
    u->ask.request.key_len = u->key.n;
    u->ask.done = done;
    call_send(u->call, &u->ask);
}

static void on_written(struct ask *a, const struct avo_result *result)
{
    struct update *u = (struct update *)a;

    if (result_is_failure(result)) {
        call_fail(u->call, result->status);
        end(u, false);
    } else if (result->status == AVO_OK) {
        end(u, true);
    } else {
        u->call->session->engine->counters.updates_repeated++;
        buffer_clear(&u->call->reply.buffer);
        cell_fini(&u->cell);
        read_key(u);
    }
}

static void on_read(struct ask *a, const struct avo_result *result)
{
    struct update *u = (struct update *)a;
    struct session *s = u->call->session;

    if (result_is_failure(result)) {
        call_fail(u->call, result->status);
        end(u, false);
        return;
    }
    cell_init(&u->cell, &s->memory, s->user->value_max, result);
    if (!u->steps.evaluate(u->call, &u->cell) || s->memory.failed) {
        end(u, false);
    } else if (cell_commit_request(&u->cell, &u->ask.request)) {
        send_request(u, on_written);
    } else {
        end(u, true);
    }
}

static void read_key(struct update *u)
{
    u->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_RETURN_TTL};
    send_request(u, on_read);
    u->ask.since_ms = u->since_ms; /* waiting and all attempts share one deadline */
}

void update_key(struct call *c, struct bytes key, struct update_steps steps)
{
    struct session *s = c->session;
    struct update *u;

    if (c->cell != NULL) {
        (void)steps.evaluate(c, c->cell);
        return;
    }
    u = memory_take(&s->memory, sizeof(*u));
    if (u == NULL) {
        return;
    }
    memset(u, 0, sizeof(*u));
    u->queue = &s->user->updates[siphash(s->engine->secret, key) % USER_UPDATE_BUCKETS];
    u->call = c;
    u->key = key;
    u->steps = steps;
    u->since_ms = s->engine->now_ms;
    c->pending++;
    STAILQ_INSERT_TAIL(u->queue, u, link);
    if (STAILQ_FIRST(u->queue) == u) {
        read_key(u);
    }
}
