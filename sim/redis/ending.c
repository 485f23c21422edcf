// SPDX-License-Identifier: Apache-2.0
/*
 * The liveness phase of the Redis clients. An audit reads all keys again and again, until every
 * blocked command has been served and no tracking client caches an old value. Then all keys are
 * deleted, and the sweep must leave no page.
 */
#include "sim/redis/internal.h"

enum { FAILURES_MAX = 12, TIMEOUT_MS = 20000 };

static const uint64_t STAGE_NS =
    UINT64_C(20000000000); /* The cluster gets it back after a stage. */

static struct redis_connection *auditor(struct redis_load *l)
{
    return &l->connections[l->swarm->connections_n];
}

static void send_for_all_keys(struct redis_load *l, enum model_verb verb)
{
    l->last_pipeline = l->history.n;
    for (unsigned database = 0; database < MODEL_DATABASES; database++) {
        draw_for_all_keys(l, verb, (uint8_t)database);
    }
    connection_send(l, auditor(l), l->last_pipeline, false);
}

static bool has_last_pipeline_succeeded(struct redis_load *l)
{
    const struct request *q = &l->history.requests[l->last_pipeline];

    l->failures_n =
        q[0].outcome == OUTCOME_DONE && q[1].outcome == OUTCOME_DONE ? 0 : l->failures_n + 1;
    if (l->failures_n > FAILURES_MAX) {
        run_fault(l->run, VERDICT_NOT_LIVE, "R%zu failed after the network healed",
                  l->last_pipeline);
    }
    return l->failures_n == 0;
}

static uint64_t audited_digest(const struct redis_load *l, unsigned database, unsigned key)
{
    return l->history.requests[l->last_pipeline + database].commands[key].result;
}

static bool has_stale_cache(const struct redis_load *l, const struct redis_connection *c)
{
    for (unsigned i = 0; i < MODEL_DATABASES * MODEL_KEYS; i++) {
        const struct cached_read *read = &c->cache[i / MODEL_KEYS][i % MODEL_KEYS];

        if (read->is_valid && read->digest != audited_digest(l, i / MODEL_KEYS, i % MODEL_KEYS)) {
            return true;
        }
    }
    return false;
}

/* Adds an element only if the waiter has nothing to take. Else it could hide a lost wake-up. */
static void feed(struct redis_load *l, const struct request *waiter)
{
    const uint8_t key = waiter->commands[0].key;
    struct request q = {.style = STYLE_LONE, .database = waiter->database};

    if (audited_digest(l, q.database, key) != 0 ||
        (waiter->commands[0].verb == VERB_POP_EITHER &&
         audited_digest(l, q.database, model_partner(key)) != 0) ||
        l->elements_n + 5 > MODEL_ELEMENTS_MAX) {
        return;
    }
    draw_command(l, &q, form_for(VERB_ADD, waiter->commands[0].type), key);
    (void)redis_history_add(&l->history, &q);
    connection_send(l, auditor(l), l->history.n - 1, false);
}

/* Returns what the audit finds wanting, or NULL. */
static const char *judge_audit(struct redis_load *l)
{
    if (!has_last_pipeline_succeeded(l)) {
        return "the keys of Redis clients cannot be read";
    }
    for (const struct redis_connection *c = l->connections; c < auditor(l); c++) {
        if (connection_is_busy(c)) {
            const struct request waiter = l->history.requests[c->next];

            feed(l, &waiter);
            return "a blocked Redis command is not served";
        }
    }
    for (const struct redis_connection *c = l->connections; c < auditor(l); c++) {
        if (has_stale_cache(l, c)) {
            return "a tracking Redis client keeps an old value";
        }
    }
    return NULL;
}

static bool is_quiet(struct redis_load *l)
{
    for (const struct redis_connection *c = l->connections; c <= auditor(l); c++) {
        if (connection_is_busy(c) && !(c->waits_for_ever && c->next + 1 == c->end)) {
            return false;
        }
    }
    return true;
}

static void lift_restrictions(struct redis_load *l)
{
    for (uint32_t i = 0; i < l->swarm->gateways_n; i++) {
        struct revocation *present = redis_history_revocation(&l->history, (uint8_t)i);

        if (present != NULL) {
            present->until_ns = l->run->world.now_ns;
            load_apply_rights(l, (uint8_t)i);
        }
        proxy_set_timeout(l->gateways[i], TIMEOUT_MS);
    }
}

static void take_step(struct redis_load *l)
{
    struct run *r = l->run;

    switch (l->stage) {
    case REDIS_AUDIT:
        lift_restrictions(l);
        send_for_all_keys(l, VERB_READ);
        l->stage = run_may_stay_broken(r) || r->swarm.tight ? REDIS_CLOSE : REDIS_JUDGE_AUDIT;
        break;
    case REDIS_JUDGE_AUDIT:
        l->wanted = judge_audit(l);
        l->stage = l->wanted != NULL ? REDIS_AUDIT : REDIS_PAGES;
        if (l->stage == REDIS_PAGES) {
            r->settle_by_ns += STAGE_NS;
            send_for_all_keys(l, VERB_DELETE);
        }
        break;
    case REDIS_PAGES:
        l->wanted = "the pages of deleted keys stay";
        if (!has_last_pipeline_succeeded(l)) {
            send_for_all_keys(l, VERB_DELETE);
        } else if (proxy_sees_no_pages(l->gateways[0])) {
            l->stage = REDIS_CLOSE;
        }
        break;
    case REDIS_CLOSE:
        for (uint32_t i = 0; i < l->swarm->gateways_n; i++) {
            load_end_gateway(l, (uint8_t)i);
        }
        r->settle_by_ns += STAGE_NS;
        l->stage = REDIS_DONE;
        break;
    case REDIS_DONE:
        break;
    }
}

bool redis_load_has_gateways(const struct run *r)
{
    return r->redis != NULL && r->redis->stage != REDIS_DONE;
}

const char *redis_load_wants(struct run *r)
{
    struct redis_load *l = r->redis;

    if (!redis_load_has_gateways(r)) {
        return NULL;
    }
    if (l->searchers != nullptr && searchers_are_waiting(l->searchers)) {
        return "no search succeeds";
    }
    if (is_quiet(l)) {
        take_step(l);
    }
    return l->wanted != NULL ? l->wanted : "a Redis command has no reply";
}

/* ---- the last phase (minority.h) ---- */

static void reopen_gateway(struct redis_load *l)
{
    const uint8_t gateway = auditor(l)->gateway;

    load_start_gateway(l, gateway);
    proxy_set_timeout(l->gateways[gateway], TIMEOUT_MS);
    for (struct redis_connection *c = l->connections; c <= auditor(l); c++) {
        connection_reset(l, c);
    }
}

void redis_load_start_last(struct run *r, enum minority_step step)
{
    static const enum model_verb verbs[MINORITY_DONE] = {VERB_ADD, VERB_DELETE, VERB_ADD,
                                                         VERB_READ};
    struct redis_load *l = r->redis;
    enum model_verb verb = verbs[step];

    if (l->gateways[auditor(l)->gateway] == NULL) {
        reopen_gateway(l);
    }
    /* The model has only so many elements. */
    if (verb == VERB_ADD &&
        l->elements_n + MODEL_DATABASES * l->swarm->keys_n > MODEL_ELEMENTS_MAX) {
        verb = VERB_DELETE;
    }
    send_for_all_keys(l, verb);
}

enum minority_outcome redis_load_last_outcome(const struct run *r)
{
    const struct request *q = &r->redis->history.requests[r->redis->last_pipeline];

    if (connection_is_busy(auditor(r->redis))) {
        return MINORITY_PENDING;
    }
    if (q[0].outcome == OUTCOME_DONE && q[1].outcome == OUTCOME_DONE) {
        return MINORITY_SUCCEEDED;
    }
    return MINORITY_FAILED;
}
