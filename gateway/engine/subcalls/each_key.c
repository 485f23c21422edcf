// SPDX-License-Identifier: Apache-2.0
/* Commands of several keys. They run on copies, unless there is one key or the user has chosen
 * `one-by-one`: then the keys go to the store in waves. */
#include "gateway/engine/call.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/string_limits.h"

enum { WAVE_MAX = 64 };

struct part {
    struct ask ask; /* first, so that the ask leads back to the part */
    struct each *each;
    struct reply reply;
};

struct each {
    enum avo_op op;
    enum avo_condition when;
    enum each_reply reply;
    enum avo_status failure;
    bool needs_batch; /* for a large string */
    size_t size, next, wave_n, succeeded, value_bytes;
    struct part parts[];
};

static void go_on(struct call *c, struct each *e);

static void on_part(struct ask *a, const struct avo_result *result)
{
    struct part *p = (struct part *)a;
    struct each *e = p->each;
    /* Copies answer in the order of the keys, and the store in any. */
    struct reply *reply = a->call->is_on_copies ? &a->call->reply : &p->reply;

    e->succeeded += result->status == AVO_OK;
    e->value_bytes += e->reply == EACH_VALUE && result->status == AVO_OK ? result->value_len : 0;
    if (result_is_failure(result) && string_needs_batch(a->call, result)) {
        e->needs_batch = true;
    } else if (!result_is_failure(result) || result->status == AVO_WRONG_KIND) {
        observer_of(a->call)->request_ended(a->call, &a->request, result);
    }
    if (result_is_failure(result) && result->status != AVO_WRONG_KIND) {
        e->failure = e->failure == AVO_INDETERMINATE ? e->failure : result->status;
    } else if (e->reply == EACH_VALUE && result->status == AVO_OK) {
        reply_bulk(reply, result_value(result));
    } else if (e->reply == EACH_VALUE) {
        reply_null(reply);
    }
    if (!a->call->is_on_copies && a->call->pending == 0) {
        go_on(a->call, e);
    }
}

/* A key that stands twice goes into two waves, so that the later one takes effect later. */
static bool fits_wave(const struct call *c, const struct each *e)
{
    if (e->next == c->keys.n || e->wave_n == WAVE_MAX || e->value_bytes > STEP_BYTES_MAX) {
        return false;
    }
    for (size_t i = e->next - e->wave_n; i < e->next && !c->is_on_copies; i++) {
        if (bytes_equal(call_key(c, i), call_key(c, e->next))) {
            return false;
        }
    }
    return true;
}

static void send_wave(struct call *c, struct each *e)
{
    while (fits_wave(c, e)) {
        const struct bytes *value = &c->argv[key_place(c->keys, e->next) + 1];
        const struct bytes key = call_stored_key(c, e->next++);
        struct part *p = &e->parts[e->wave_n++];

        p->each = e;
        p->reply = (struct reply){.buffer.memory = &c->session->memory, .resp3 = c->reply.resp3};
        p->ask.done = on_part;
        p->ask.request =
            (struct avo_request){.op = e->op, .when = e->when, .key = key.p, .key_len = key.n};
        if (e->op == AVO_PUT) {
            p->ask.request.value = value->p;
            p->ask.request.value_len = value->n;
        } else if (e->op == AVO_GET && e->reply != EACH_VALUE) {
            p->ask.request.flags = AVO_NO_VALUE;
        }
        call_send(c, e->next - 1, &p->ask);
    }
}

static void end(struct call *c, struct each *e)
{
    if (e->needs_batch && (e->op == AVO_GET ? e->failure == AVO_OK : c->keys.n == 1)) {
        string_retry_in_batch(c);
    } else if (e->failure != AVO_OK) {
        /* GW-6: once a key is written, no error may say that nothing was done. */
        call_fail(c, e->op != AVO_GET && e->succeeded > 0 ? AVO_INDETERMINATE : e->failure);
    } else if (e->reply == EACH_COUNT) {
        reply_integer(&c->reply, (int64_t)e->succeeded);
    } else if (e->reply == EACH_OK) {
        reply_ok(&c->reply);
    }
    memory_give(&c->session->memory, e, e->size);
}

/* A cell answers at once, so on copies this loop runs through all waves. */
static void go_on(struct call *c, struct each *e)
{
    while (c->is_on_copies || c->pending == 0) {
        for (size_t i = 0; i < e->wave_n; i++) {
            buffer_move(&c->reply.buffer, &e->parts[i].reply.buffer);
        }
        e->wave_n = 0;
        if (buffer_length(&c->reply.buffer) > STEP_BYTES_MAX || c->session->memory.failed) {
            e->failure = AVO_NO_MEMORY;
        }
        if (e->failure != AVO_OK || e->next == c->keys.n) {
            end(c, e);
            return;
        }
        send_wave(c, e);
    }
}

void each_key(struct call *c, enum avo_op op, enum avo_condition when, enum each_reply reply)
{
    size_t parts_n = c->keys.n < WAVE_MAX ? c->keys.n : WAVE_MAX;
    size_t size = sizeof(struct each) + parts_n * sizeof(struct part);
    struct each *e = memory_take(&c->session->memory, size);

    if (e == NULL) {
        return;
    }
    *e = (struct each){.op = op, .when = when, .reply = reply, .size = size};
    if (reply == EACH_VALUE) {
        reply_array(&c->reply, c->keys.n);
    }
    go_on(c, e);
}
