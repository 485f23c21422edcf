// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/history.h"

#include "sim/check/order.h"
#include "sim/grow.h"

#include <stdcountof.h>
#include <stdio.h>

struct request *redis_history_add(struct redis_history *h, const struct request *q)
{
    h->requests = grow(h->requests, h->n, &h->cap, sizeof(*h->requests));
    h->requests[h->n] = *q;
    return &h->requests[h->n++];
}

/* ---- rights ---- */

struct revocation *redis_history_revocation(const struct redis_history *h, uint8_t gateway)
{
    for (size_t i = 0; i < h->revocations_n; i++) {
        if (h->revocations[i].gateway == gateway && h->revocations[i].until_ns == UINT64_MAX) {
            return &h->revocations[i];
        }
    }
    return NULL;
}

void redis_history_revoke(struct redis_history *h, uint8_t gateway, uint64_t now_ns)
{
    h->revocations =
        grow(h->revocations, h->revocations_n, &h->revocations_cap, sizeof(*h->revocations));
    h->revocations[h->revocations_n++] = (struct revocation){gateway, now_ns, UINT64_MAX};
}

static bool has_used_guarded_key(const struct request *q)
{
    bool has_used = false;

    for (size_t i = 0; q->outcome == OUTCOME_DONE && i < q->n; i++) {
        has_used = has_used || ((request_keys(q, i) >> GUARDED_KEY & 1) != 0 &&
                                q->commands[i].seen != SEEN_NOTHING);
    }
    return has_used;
}

/* A request is evaluated after its EXEC was sent, and after each element that it returns was. */
const char *redis_history_check_rights(const struct redis_history *h, const struct request *q)
{
    const uint64_t added_ns = h->added_ns[q->newest];
    const uint64_t earliest_ns = added_ns > q->call_ns ? added_ns : q->call_ns;
    bool has_lacked_rights = false;

    for (size_t i = 0; i < h->revocations_n; i++) {
        const struct revocation *v = &h->revocations[i];

        if (v->gateway != q->gateway) {
            continue;
        }
        if (v->from_ns < earliest_ns && v->until_ns > q->ret_ns && has_used_guarded_key(q)) {
            return "used a key after its rights were withdrawn";
        }
        has_lacked_rights = has_lacked_rights || v->until_ns >= q->sent_ns;
    }
    return q->outcome == OUTCOME_FORBIDDEN && !has_lacked_rights ? "was refused despite its rights"
                                                                 : NULL;
}

/* ---- the order ---- */

/* One atomic part of a request. */
struct part {
    size_t request, n;
    struct model_command commands[1 + REQUEST_COMMANDS_MAX];
};

struct parts {
    const struct redis_history *history;
    uint32_t keys_n; /* The other keys never exist. */
    struct part *parts;
    struct order_op *ops;
    size_t n, parts_cap, ops_cap;
};

/* No element is added twice. So one that is gone must not appear in a later reply. */
static bool has_lost_element(const struct parts *all, size_t op, const uint64_t *taken,
                             const struct element_set *before, const struct element_set *after)
{
    for (size_t word = 0; word < countof(after->words); word++) {
        const uint64_t gone = before->words[word] & ~after->words[word];

        for (size_t i = 0; gone != 0 && i < all->n; i++) {
            if (i != op && !order_has(taken, i) &&
                (all->history->requests[all->parts[i].request].shown.words[word] & gone) != 0) {
                return true;
            }
        }
    }
    return false;
}

static bool apply(const void *model, size_t op, const uint64_t *taken, struct bytes state,
                  struct mbytes *to)
{
    const struct parts *all = model;
    const struct part *part = &all->parts[op];
    static struct model m; /* On the stack it would be zeroed at each call. */
    struct element_set before, after;

    model_unpack(state, &m);
    before = model_elements(&m);
    for (size_t i = 0; i < part->n; i++) {
        if (!model_run(&m, &part->commands[i])) {
            return false;
        }
    }
    after = model_elements(&m);
    to->n = model_pack(&m, to->p);
    return !has_lost_element(all, op, taken, &before, &after);
}

static struct part *add_part(struct parts *all, size_t request, const struct order_op *op)
{
    all->parts = grow(all->parts, all->n, &all->parts_cap, sizeof(*all->parts));
    all->ops = grow(all->ops, all->n, &all->ops_cap, sizeof(*all->ops));
    all->ops[all->n] = *op;
    all->parts[all->n] = (struct part){.request = request};
    return &all->parts[all->n++];
}

/* GW-22: by itself SCAN, DBSIZE or RANDOMKEY is one operation for each key. The number of keys, and
 * that none was found, then say nothing about any one of them. */
static void add_key_by_key(struct parts *all, size_t request, const struct model_command *c,
                           const struct order_op *op)
{
    for (unsigned i = 0; i < MODEL_DATABASES * MODEL_KEYS; i++) {
        struct model_command one = {.verb = VERB_EXISTS,
                                    .database = (uint8_t)(i / MODEL_KEYS),
                                    .key = (uint8_t)(i % MODEL_KEYS),
                                    .seen = c->seen,
                                    .result = c->result >> i % MODEL_KEYS & 1};
        struct part *part;

        if (one.database != c->database || (one.key >= all->keys_n && one.result == 0) ||
            c->verb == VERB_COUNT_KEYS || (c->verb == VERB_ANY_KEY && one.result == 0)) {
            continue;
        }
        part = add_part(all, request, op);
        part->commands[part->n++] = one;
    }
}

static void add_request(struct parts *all, const struct redis_history *h, size_t index,
                        const struct order_op *op)
{
    const struct request *q = &h->requests[index];
    struct part *part;

    if (q->style == STYLE_LONE && (request_flags(q) & FORM_BY_KEY) != 0 &&
        q->commands[0].result != MODEL_ERROR) {
        add_key_by_key(all, index, &q->commands[0], op);
        return;
    }
    part = add_part(all, index, op);
    /* An EXEC runs only while the watched key is as it was read. */
    if (index > 0 && q[-1].is_watched) {
        part->commands[part->n++] = q[-1].commands[0];
    }
    for (size_t i = 0; i < q->n; i++) {
        part->commands[part->n++] = q->commands[i];
    }
}

/* A command that fails, or answers zero or nothing, has written nothing. */
static bool may_have_written(const struct request *q)
{
    for (const struct model_command *c = q->commands; c < q->commands + q->n; c++) {
        if (model_writes(c->verb) &&
            (c->seen != SEEN_RESULT || (c->result != 0 && c->result != MODEL_ERROR))) {
            return true;
        }
    }
    return false;
}

static enum order_presence presence_of(const struct request *q)
{
    if (q->outcome == OUTCOME_DONE) {
        return ORDER_REQUIRED;
    }
    return q->outcome == OUTCOME_UNKNOWN && request_writes(q) &&
                   (request_flags(q) & FORM_TOO_BIG) == 0
               ? ORDER_OPTIONAL
               : ORDER_EXCLUDED;
}

/* GW-4: a request follows the last one before it in its pipeline that has succeeded. */
static void divide(const struct redis_history *h, struct parts *all)
{
    size_t follows = 0, follows_n = 0;

    for (size_t i = 0; i < h->n; i++) {
        const struct request *q = &h->requests[i];
        const size_t first = all->n;
        struct order_op op = {.presence = presence_of(q),
                              .writes = may_have_written(q),
                              .call = q->call_ns,
                              .ret = q->ret_ns,
                              .likely_by = q->ret_ns,
                              .follows = follows};

        op.follows_n = follows_n = q->starts_pipeline ? 0 : follows_n;
        if (op.presence != ORDER_EXCLUDED) {
            add_request(all, h, i, &op);
        }
        if (op.presence == ORDER_REQUIRED && all->n > first) {
            follows = first;
            follows_n = all->n - first;
        }
    }
}

/* The keys that the command may use, with a bit for each key of each database. */
static uint32_t keys_of(const struct model_command *c)
{
    const uint32_t pair = 3U << (c->key & ~1U);

    if (c->verb >= VERB_FLUSH || (c->verb >= VERB_FOLLOW && c->verb <= VERB_ANY_KEY)) {
        return UINT32_MAX;
    }
    return c->verb == VERB_MOVE_KEY ? pair | pair << MODEL_KEYS : pair << c->database * MODEL_KEYS;
}

/* Tells a command what the replies to others show about the elements that it has added. If any of
 * them was seen, its part has taken effect by then. */
static void infer(const struct redis_history *h, struct model_command *c, struct order_op *op)
{
    for (const struct request *q = h->requests; q < h->requests + h->n; q++) {
        for (uint8_t e = c->fresh; c->verb != VERB_MOVE_FIRST && e != 0 && e < c->fresh + c->count;
             e++) {
            if (element_set_has(&q->shown, e) &&
                (op->presence == ORDER_OPTIONAL || q->ret_ns < op->ret)) {
                op->presence = ORDER_REQUIRED;
                op->ret = q->ret_ns;
            }
        }
        if (c->verb == VERB_ADD && q->predecessors[c->fresh] != 0) {
            c->predecessor = q->predecessors[c->fresh];
        }
    }
}

void redis_history_judge(struct run *r, struct redis_history *h)
{
    struct parts all = {.history = h, .keys_n = r->swarm.redis.keys_n};
    size_t stuck = 0;
    enum linear_verdict verdict;

    divide(h, &all);
    for (size_t i = 0; i < all.n; i++) {
        for (size_t j = 0; j < all.parts[i].n; j++) {
            infer(h, &all.parts[i].commands[j], &all.ops[i]);
            all.ops[i].keys |= keys_of(&all.parts[i].commands[j]);
        }
    }
    verdict = order_search(&(struct order_problem){.ops = all.ops,
                                                   .n = all.n,
                                                   .state_max = sizeof(struct model),
                                                   .apply = apply,
                                                   .model = &all},
                           &stuck);
    r->undecided = r->undecided || verdict == LINEAR_GAVE_UP;
    if (verdict == LINEAR_GAVE_UP && r->trace.verbose && stuck < all.n) {
        (void)printf("The search for an order gave up at R%zu.\n", all.parts[stuck].request);
    }
    if (verdict == LINEAR_NO && stuck < all.n) {
        run_fault(r, VERDICT_WRONG, "NOT STRICTLY SERIALIZABLE: no order gets past R%zu",
                  all.parts[stuck].request);
    }
    free(all.parts);
    free(all.ops);
    free(h->requests);
    free(h->revocations);
}
