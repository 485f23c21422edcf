// SPDX-License-Identifier: Apache-2.0
/* GW-42: while one step of a pipeline commits, the key of the next one is already being read. */
#include "client/near.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/internal.h"

struct early_read {
    struct ask ask;    /* first, so that the ask leads back to the read */
    struct call *step; /* NULL: the result is no longer wanted. */
    struct engine *engine;
    struct user *user;
    uint8_t writes_seen;
    bool has_arrived;
    struct avo_result result;
    struct buffer value;
    uint8_t key[];
};

/* A longer value is read again in its turn, when it counts against the limits of a batch. */
enum { VALUE_BYTES_MAX = 16 << 10 };

static uint8_t *writes_of(struct engine *e, uint64_t hash)
{
    return &e->key_writes[hash % sizeof(e->key_writes)];
}

static void release(struct early_read *r)
{
    if (r->step != NULL) {
        r->step->early_read = NULL;
    }
    buffer_clear(&r->value);
    memory_give(&r->engine->memory, r, sizeof(*r) + r->ask.request.key_len);
}

static void on_result(struct ask *a, const struct avo_result *result)
{
    struct early_read *r = (struct early_read *)a;

    r->user->references--;
    r->engine->background_n--;
    if (r->step != NULL && !result_is_failure(result) && result->value_len <= VALUE_BYTES_MAX) {
        buffer_append(&r->value, result_value(result));
        r->result = *result;
        r->result.value = buffer_bytes(&r->value).p;
        r->has_arrived = buffer_length(&r->value) == result->value_len;
    }
    if (!r->has_arrived) {
        release(r);
    }
}

void early_read_begin(struct call *c)
{
    struct engine *e = c->session->engine;
    struct user *u = c->session->user;
    struct early_read *r;
    struct bytes key;
    uint64_t hash;

    if (!c->writes || c->is_direct || !c->has_one_key || c->uses_n != 1 ||
        c->uses->need != NEED_VALUE || c->early_read != NULL || c->session->is_remote ||
        (e->now_ms < e->shared_until_ms && contention_is_shared(c))) {
        return;
    }
    key = c->uses->key;
    hash = siphash(e->secret, key);
    if (locks_find(&e->locks, key, hash) != NULL ||
        (r = memory_take(&e->memory, sizeof(*r) + key.n)) == NULL) {
        return;
    }
    *r = (struct early_read){.ask = {.done = on_result, .since_ms = e->now_ms, .kind = ASK_REQUEST},
                             .step = c,
                             .engine = e,
                             .user = u,
                             .writes_seen = *writes_of(e, hash),
                             .value.memory = &e->memory};
    r->ask.request =
        (struct avo_request){.op = AVO_GET,
                             .flags = AVO_ANY_KIND | CLIENT_READ_NEAR | CLIENT_PIPELINED,
                             .key = memcpy(r->key, key.p, key.n),
                             .key_len = key.n};
    STAILQ_INSERT_TAIL(&u->asks, &r->ask, link);
    u->references++;
    e->background_n++;
    c->early_read = r;
}

const struct avo_result *early_read_result(const struct call *c)
{
    const struct early_read *r = c->early_read;

    return r != NULL && r->has_arrived && r->writes_seen == *writes_of(r->engine, c->uses->hash)
               ? &r->result
               : NULL;
}

void early_read_drop(struct call *c)
{
    struct early_read *r = c->early_read;

    if (r->has_arrived) {
        release(r);
    } else {
        r->step = NULL;
        c->early_read = NULL;
    }
}

void early_read_note_write(const struct copy *k)
{
    ++*writes_of(k->batch->engine, k->lock->node.hash);
}
