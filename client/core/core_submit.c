// SPDX-License-Identifier: Apache-2.0
/* Begins an operation. Watches and the helpers of transactions begin theirs here, too. */
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "client/watch/watch.h"
#include "common/check.h"
#include "common/slots.h"

size_t core_ops_max(const struct core *c)
{
    return (size_t)c->config.in_flight_max + c->config.inner_max + core_helps_max(c) +
           WATCH_READS_MAX;
}

/* The most frequent requests are recognised without building their message. */
static bool is_legal_and_plain(const struct core *c, const struct core_request *q)
{
    size_t value_max = q->op == CLIENT_PUT ? c->config.value_max : 0;
    const unsigned flags = q->op == CLIENT_GET ? CLIENT_ANY_KIND : 0;
    bool is_incr = q->op == CLIENT_RMW && q->rmw == CLIENT_RMW_INCR && q->expect_len == 0;

    return (q->op == CLIENT_GET || q->op == CLIENT_PUT || is_incr) && q->key.n - 1 < KEY_MAX &&
           q->value.n <= value_max && q->timeout_ms - 1 < CLIENT_TIMEOUT_MS_MAX &&
           (q->terms.ttl_ms | q->terms.when | q->terms.kind | (q->terms.flags & ~flags)) == 0;
}

static NOINLINE enum err check_request(const struct core *c, const struct core_request *q)
{
    const struct client_request m = {
        .op = q->op == CLIENT_CLOCK ? CLIENT_GET : q->op,
        .timeout_ms = q->timeout_ms,
        .key = q->key,
        .value = q->value,
        .rmw = q->rmw,
        .expect_len = q->expect_len,
        .delta = q->delta,
        .terms = q->terms,
        .group = (uint8_t)(client_op_is_batch(q->op) ? q->group : 0),
    };
    size_t value_max = c->config.value_max;

    if (q->op == CLIENT_LOOK && q->inner == NULL) { /* the core's own, but for fences */
        return ERR_USAGE;
    }
    if (client_op_is_batch(q->op)) {
        value_max = message_max_for(c->config.value_max) - MESSAGE_HEAD_MAX;
        if (q->shard >= c->config.shards_n || q->group >= c->map.groups_n) {
            return ERR_USAGE;
        }
    }
    if (q->key.n > KEY_MAX || client_request_size(&m) > value_max) {
        return ERR_TOO_BIG;
    }
    return client_request_is_legal(&m) ? OK : ERR_USAGE;
}

static NOINLINE void add_op(struct core *c)
{
    struct op **chunk = &c->chunks[c->ops_n / CORE_CHUNK_OPS];

    if (*chunk == NULL) {
        *chunk = heap_alloc(c->config.heap, CORE_CHUNK_BYTES);
    }
    if (*chunk != NULL) {
        struct op *o = core_op_at(c, c->ops_n);

        *o = (struct op){.index = c->ops_n++};
        op_list_push(&c->free, o);
    }
}

/* A free operation; NULL: all are in flight, or there is no memory for more. */
static struct op *free_op(struct core *c)
{
    if (c->free.head == NULL && c->ops_n < core_ops_max(c)) {
        add_op(c);
    }
    return c->free.head;
}

static void count_in(struct core *c, struct op *o, struct core_inner *inner)
{
    if (inner == NULL) {
        c->in_flight++;
        return;
    }
    o->inner = inner;
    o->needs_flush = true;
    o->is_read |= inner->is_repeatable;
    o->is_help = inner->is_help;
    o->terms.flags |= inner->needs_no_value ? CLIENT_NO_VALUE : 0;
    o->start = inner->only_at != 0 ? inner->only_at - 1 : o->start;
    /* STG-60: a retry may have taken the chain to a far home, where it would stay. It ends instead
     * if a new commit would go to a nearer one, because a link fails anywhere but at its home. */
    if (inner->link != NULL && inner->link->is_link &&
        ((c->speed.near[o->group].one >> inner->link->home & 1) != 0 || !core_can_start(c, o))) {
        o->start = inner->link->home;
    }
    c->inner_n += !inner->is_help && !inner->is_of_watch;
}

/* Field by field: gcc would build a literal on the stack first, and clear the room for the key. */
static void fill(const struct core *c, struct op *o, const struct core_request *q, uint8_t *block)
{
    const uint32_t generation = o->generation + 1;
    const uint64_t timeout_ns = q->timeout_ms * UINT64_C(1000000);

    memset(o, 0, offsetof(struct op, key_inline));
    o->op = q->op;
    o->generation = generation;
    o->deadline_at_ns = c->now_ns + timeout_ns;
    o->share_ns = timeout_ns / CORE_CALLS_MAX;
    o->no_memory_before = c->rpc_counters->no_memory;
    o->user = q->user;
    o->is_read = q->op == CLIENT_GET || q->op == CLIENT_SCAN || q->op == CLIENT_MGET ||
                 q->op == CLIENT_CLOCK || core_op_has_place(q->op);
    o->block = block;
    o->key_len = (uint32_t)q->key.n;
    o->value_len = (uint32_t)q->value.n;
    o->rmw = q->rmw;
    o->expect_len = q->expect_len;
    o->delta = q->delta;
    o->terms = q->terms;
    o->needs_flush = q->needs_flush;
    o->yields = q->yields;
    o->aborts_writer = q->aborts_writer;
    o->shard = q->shard;
    o->group = (uint8_t)q->group;
    bytes_copy(block, q->key);
    bytes_copy(block + q->key.n, q->value);
}

enum err core_submit(struct core *c, uint64_t now_ns, const struct core_request *q)
{
    struct op *o = free_op(c);
    uint8_t *block;

    TRY(is_legal_and_plain(c, q) ? OK : check_request(c, q));
    if (o == NULL || (q->inner == NULL && c->in_flight == c->config.in_flight_max)) {
        return o == NULL && c->ops_n < core_ops_max(c) ? ERR_FULL : ERR_BUSY;
    }
    block = o->key_inline;
    if (q->key.n + q->value.n > sizeof(o->key_inline)) {
        block = heap_alloc(c->config.heap, q->key.n + q->value.n);
    }
    if (block == NULL) {
        return ERR_FULL;
    }
    core_hear(c, now_ns);
    if (c->now_ns >= c->speed.probe_at_ns) {
        core_probe_all(c);
    }
    (void)op_list_pop(&c->free);
    fill(c, o, q, block);
    core_route(c, o);
    count_in(c, o, q->inner);
    core_name_begin(c, o, q->name);
    if (block != o->key_inline) {
        core_progress_begin(c, o);
    }
    c->counters.submitted++;
    if ((c->settling_n != 0 || q->inner != NULL || c->now_ns < c->foreign_until_ns) &&
        core_settle_begin(c, o, q)) {
        return OK;
    }
    o->tried |= q->late_places;
    if (o->op != CLIENT_GET || q->was_checked || !core_look_gather(c, o, q->may_read_near)) {
        core_dispatch(c, o);
    }
    return OK;
}
