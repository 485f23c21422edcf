// SPDX-License-Identifier: Apache-2.0
/*
 * A key waits in a queue for a while, so that one compaction serves all removals of that time. Each
 * user runs one at a time, with pauses, which bounds the cost however scattered the removals are.
 * A key that is forgotten here comes back with its next write, or through the scrub.
 */
#include "gateway/engine/pages/compaction.h"

#include "common/arithmetic.h"
#include "common/hash_table.h"
#include "gateway/engine/group.h"
#include "gateway/engine/internal_call.h"
#include "gateway/engine/pages/pages.h"
#include "gateway/resp/memory_buckets.h"

#include <stdcountof.h>

/* Times, as multiples or fractions of the engine's sweep_ms. */
constexpr uint64_t DELAY_PERIODS = 10;
constexpr uint64_t STEPS_PER_PERIOD = 2;
constexpr uint64_t KEYS_PER_PERIOD = 100;
constexpr size_t QUEUED_BYTES_MAX = 4 << 20; /* of one user */

struct queued_key {
    struct hash_node node; /* first */
    TAILQ_ENTRY(queued_key) link;
    uint64_t due_ms;
    bool is_unfinished;
    size_t key_len;
    uint8_t key[] __attribute__((counted_by(key_len)));
};

struct compaction {
    struct hash_table keys;
    TAILQ_HEAD(, queued_key) queues[2]; /* by is_unfinished; each in the order of due_ms */
    size_t bytes;
    uint64_t rests_until_ms;
    struct queued_key *running; /* It is in no queue, so that a new removal queues it again. */
};

static struct bytes key_of(const struct queued_key *k)
{
    return (struct bytes){k->key, k->key_len};
}

static void free_key(struct engine *e, struct compaction *c, struct queued_key *k)
{
    c->bytes -= sizeof(*k) + k->key_len;
    memory_give(&e->memory, k, sizeof(*k) + k->key_len);
}

static void dequeue(struct compaction *c, struct queued_key *k)
{
    hash_table_remove(&c->keys, &k->node);
    TAILQ_REMOVE(&c->queues[k->is_unfinished], k, link);
}

/* nullptr: out of memory. */
static struct compaction *state_of(struct engine *e, struct user *u)
{
    if (u->compaction == nullptr &&
        (u->compaction = memory_take(&e->memory, sizeof(*u->compaction))) != nullptr) {
        *u->compaction = (struct compaction){};
        TAILQ_INIT(&u->compaction->queues[false]);
        TAILQ_INIT(&u->compaction->queues[true]);
    }
    return u->compaction;
}

void compaction_schedule(struct engine *e, struct user *u, struct bytes key, bool is_unfinished)
{
    struct compaction *c = e->sweep_ms == 0 ? nullptr : state_of(e, u);
    const uint64_t hash = siphash(e->secret, key);
    struct queued_key *k;

    if (c == nullptr || planted(e->plants, GATEWAY_PLANT_NEVER_COMPACTS)) {
        return;
    }
    CHECK(key.n > 0);
    k = (struct queued_key *)hash_table_find(&c->keys, hash);
    if (k != nullptr && bytes_equal(key_of(k), key)) {
        if (!is_unfinished || k->is_unfinished) {
            return;
        }
        dequeue(c, k);
        free_key(e, c, k);
    }
    if (c->bytes > QUEUED_BYTES_MAX ||
        (k = memory_take(&e->memory, sizeof(*k) + key.n)) == nullptr) {
        return;
    }
    *k = (struct queued_key){.node.hash = hash, .is_unfinished = is_unfinished, .key_len = key.n};
    k->due_ms =
        e->now_ms + (is_unfinished ? e->sweep_ms / STEPS_PER_PERIOD : DELAY_PERIODS * e->sweep_ms);
    bytes_copy(k->key, key);
    c->bytes += sizeof(*k) + key.n;
    hash_table_add(&c->keys, memory_buckets(&e->memory), &k->node);
    TAILQ_INSERT_TAIL(&c->queues[is_unfinished], k, link);
    engine_wake_at(e, k->due_ms);
}

/* Another attempt cannot mend a lack of rights or a damaged object. */
static bool is_worth_retrying(struct bytes reply)
{
    const struct bytes code = {reply.p, lesser(reply.n, strlen("-ERR "))};

    return reply.n == 0 || (reply.p[0] == '-' && !bytes_equal(code, word_of("-ERR ")) &&
                            !bytes_equal(code, word_of("-NOPE")));
}

static void on_reply(struct internal_call *call, struct bytes reply)
{
    struct engine *e = call->session.engine;
    struct user *u = call->session.user;
    struct compaction *c = u->compaction;

    CHECK(c != nullptr && c->running != nullptr);
    if (is_worth_retrying(reply)) {
        compaction_schedule(e, u, key_of(c->running), false);
    }
    free_key(e, c, c->running);
    c->running = nullptr;
    c->rests_until_ms = e->now_ms + e->sweep_ms / KEYS_PER_PERIOD + 1;
    engine_wake_at(e, c->rests_until_ms);
}

static void tick_user(struct engine *e, struct user *u, struct compaction *c)
{
    struct queued_key *k = TAILQ_FIRST(&c->queues[false]), *other = TAILQ_FIRST(&c->queues[true]);
    struct internal_call *call;

    k = k == nullptr || (other != nullptr && other->due_ms < k->due_ms) ? other : k;
    if (k == nullptr) {
        hash_table_trim(&c->keys, memory_buckets(&e->memory));
    } else if (e->now_ms < greater(k->due_ms, c->rests_until_ms)) {
        engine_wake_at(e, greater(k->due_ms, c->rests_until_ms));
    } else if ((call = internal_call_start(e, u, "avocado.compact", key_of(k), sizeof(*call))) !=
               nullptr) {
        call->done = on_reply;
        dequeue(c, k);
        c->running = k;
    }
}

static void tick(struct engine *e)
{
    struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (e->sweep_ms != 0 && u->compaction != nullptr && u->compaction->running == nullptr &&
            u->replicas != 0 && !u->is_leaving) {
            tick_user(e, u, u->compaction);
        }
    }
}

/* A running compaction holds a reference to its user. An extra engine closes a user soon after its
 * last connection has moved away, so the main engine takes over the keys that still wait. */
static void end_user(struct engine *e, struct user *u)
{
    const bool has_heir = u->original != nullptr && e->group != nullptr && e->group->is_paused &&
                          !u->original->is_leaving;
    struct compaction *c = u->compaction;

    if (c == nullptr) {
        return;
    }
    CHECK(c->running == nullptr);
    for (size_t i = 0; i < countof(c->queues); i++) {
        for (struct queued_key *k; (k = TAILQ_FIRST(&c->queues[i])) != nullptr;) {
            if (has_heir) {
                compaction_schedule(e->group->engines[0], u->original, key_of(k), k->is_unfinished);
            }
            dequeue(c, k);
            free_key(e, c, k);
        }
    }
    hash_table_trim(&c->keys, memory_buckets(&e->memory));
    memory_give(&e->memory, c, sizeof(*c));
    u->compaction = nullptr;
}

/* Writing the object does the work. */
static void cmd_compact(struct call *c)
{
    struct cell *cell = call_cell(c, 0);
    struct object *o = nullptr;

    if (cell->kind == AVO_STRING || call_object(c, cell, cell->kind, false, &o)) {
        reply_integer(&c->reply, o != nullptr && object_compact(o));
    }
}

static const struct command rows[] = {
    {"avocado.compact", 2, KEYS_FIRST, COMMAND_READ | COMMAND_WRITE, CAT_KEYSPACE, cmd_compact,
     "key", "Rewrites some pages that still hold removed elements. Returns 0 if there were none."},
};

const struct family compaction_family = {"generic", FAMILY_COMMANDS(rows), .tick = tick,
                                         .end_user = end_user};
