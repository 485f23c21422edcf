// SPDX-License-Identifier: Apache-2.0
/* Draws the options of a run's transactions, and its jobs. */
#include "sim/pick.h"
#include "sim/txn/txn_job.h"
#include "trusted/store/store.h"

enum { MS = 1000000, ACTIONS_MAX = 4, COMMIT_MESSAGES = 16 };

void txn_load_draw(struct swarm *s, struct prng *p)
{
    struct txn_swarm *t = &s->txn;

    t->clients_n = (uint32_t)PICK(p, 2, 3, TXN_CLIENTS_MAX);
    t->workers_n = (uint32_t)PICK(p, 3, 5, 7);
    t->keys_n = (uint32_t)PICK(p, 2, 2, 3, 4, 8);
    t->jobs_n = (s->ops_n + 1) / 2;
    t->plain_chance = (uint32_t)PICK(p, 0, 300, 600);
    t->snapshot_chance = (uint32_t)PICK(p, 100, 400);
    t->write_chance = (uint32_t)PICK(p, 400, 700);
    t->range_chance = (uint32_t)PICK(p, 0, 200, 700);
    t->replace_chance = (uint32_t)PICK(p, 0, 300, 800);
    t->delete_chance = (uint32_t)PICK(p, 0, 300, 600);
    t->vanish_chance = (uint32_t)PICK(p, 0, 30, 100);
    t->sweep_chance = (uint32_t)PICK(p, 0, 50, 400);
    t->stall_chance = (uint32_t)PICK(p, 0, 10, 40);
    t->stall_ns = PICK(p, 10, 100) * MS;
    t->cut_chance = (uint32_t)PICK(p, 0, 0, 30);
    t->inner_max = (uint32_t)PICK(p, 1, 4, 64, 64);
    t->restarts_max = (uint32_t)PICK(p, 0, 1, 4);
    t->think_ns = s->think_ns * PICK(p, 1, 2);
}

static struct action draw_action(const struct swarm *s, struct prng *p, const struct job *job)
{
    const struct txn_swarm *t = &s->txn;
    struct action a = {.kind = ACTION_GET, .key = (uint32_t)prng_below(p, t->keys_n)};
    bool may_expire = s->ttl_ms_max != 0 && t->replace_chance != 0;

    if (job->is_read_only || !prng_chance(p, t->write_chance, 1000)) {
        if (prng_chance(p, t->range_chance, 1000)) {
            a.kind = job->is_plain && prng_chance(p, 1, 2) ? ACTION_MGET : ACTION_SCAN;
            a.end = a.key + 1 + (uint32_t)prng_below(p, t->keys_n - a.key);
            a.key = (uint32_t)prng_below(p, a.key + 1);
        }
        return a;
    }
    a.kind = ACTION_APPEND;
    /* A plain append reads nothing, so the checker could not tell whether its key had expired. */
    if (prng_chance(p, t->replace_chance, 1000) || (may_expire && job->is_plain)) {
        a.kind = prng_chance(p, t->delete_chance, 1000) ? ACTION_DELETE : ACTION_PUT;
    }
    if (may_expire && a.kind != ACTION_DELETE && prng_chance(p, 2, 3)) {
        a.ttl_ms = 1 + (uint32_t)prng_below(p, s->ttl_ms_max);
    }
    return a;
}

void job_for_all_keys(const struct swarm *s, enum action_kind kind, struct job *ret)
{
    *ret = (struct job){.n = s->txn.keys_n, .timeout_ms = CLIENT_TIMEOUT_MS_MAX / 3};
    for (uint32_t key = 0; key < ret->n; key++) {
        ret->actions[key] = (struct action){.kind = kind, .key = key};
    }
}

/* A transfer between two accounts, a plain append, or an audit that reads all one by one. */
static void draw_contender(const struct swarm *s, struct prng *p, struct job *ret)
{
    uint32_t n = s->txn.keys_n, from = (uint32_t)prng_below(p, n);
    bool audits = prng_chance(p, 1, 30);

    job_for_all_keys(s, audits ? ACTION_GET : ACTION_APPEND, ret);
    ret->restarts_max = UINT32_MAX;
    if (!audits) {
        ret->is_plain = prng_chance(p, 1, 15);
        ret->n = ret->is_plain ? 1 : 2;
        ret->actions[0].key = from;
        ret->actions[1].key = (from + 1 + (uint32_t)prng_below(p, n - 1)) % n;
        ret->is_eager = prng_chance(p, 1, 2);
    }
}

/* One of the two keys always exists, so no snapshot may find both absent. */
static void draw_token(const struct swarm *s, struct prng *p, uint64_t worker, struct job *ret)
{
    job_for_all_keys(s, ACTION_GET, ret);
    ret->is_read_only = worker != 0;
    if (!ret->is_read_only) {
        uint64_t to = prng_below(p, 2);

        ret->actions[to].kind = ACTION_PUT;
        ret->actions[1 - to].kind = ACTION_DELETE;
    } else if (prng_chance(p, s->txn.range_chance, 1000)) {
        ret->actions[0] = (struct action){.kind = ACTION_SCAN, .key = 0, .end = 1};
        ret->actions[1] = (struct action){.kind = ACTION_SCAN, .key = 1, .end = 2};
    }
}

void job_draw(const struct swarm *s, struct prng *p, uint64_t worker, struct job *ret)
{
    if (s->txn.moves_token) {
        draw_token(s, p, worker, ret);
        return;
    }
    if (s->txn.contends) {
        draw_contender(s, p, ret);
        return;
    }
    *ret = (struct job){.restarts_max = s->txn.restarts_max, .timeout_ms = s->timeout_ms_max};
    ret->is_plain = prng_chance(p, s->txn.plain_chance, 1000);
    ret->is_read_only = !ret->is_plain && prng_chance(p, s->txn.snapshot_chance, 1000);
    ret->is_for_update = s->txn.update_chance != 0 && !ret->is_read_only &&
                         prng_chance(p, s->txn.update_chance, 1000);
    ret->is_eager = prng_chance(p, 1, 2);
    ret->gives_up = prng_chance(p, 1, 30);
    ret->n = ret->is_plain ? 1 : (uint32_t)PICK(p, 1, 2, 2, 3, 3, ACTIONS_MAX);
    if (prng_chance(p, 1, 8)) { /* The deadline falls into the commit. */
        ret->timeout_ms = 1 + (uint32_t)(prng_below(p, COMMIT_MESSAGES * s->delay_max_ns) / MS);
    }
    for (uint32_t i = 0; i < ret->n; i++) {
        ret->actions[i] = draw_action(s, p, ret);
    }
}

static uint32_t first_group_of(const struct run *r, uint32_t key)
{
    const struct sim_key name = job_key(key);
    const uint32_t group = run_group_of(r, (struct bytes){name.b, SIM_KEY_LEN});

    return r->swarm.groups_first == 0 ? group : group * r->swarm.groups_first / run_groups(r);
}

void job_keep_in_group(const struct run *r, struct job *job)
{
    CHECK(r->swarm.txn.range_chance == 0);
    for (struct action *a = job->actions; a < job->actions + job->n; a++) {
        while (first_group_of(r, a->key) != first_group_of(r, job->actions[0].key)) {
            a->key = (a->key + 1) % r->swarm.txn.keys_n;
        }
    }
}

bool job_draw_cover(struct run *r, struct prng *p, struct job *ret)
{
    uint32_t key = (uint32_t)prng_below(p, r->swarm.txn.keys_n);
    const struct sim_key name = job_key(key);
    const struct bytes bytes = {name.b, SIM_KEY_LEN};
    struct store *store =
        r->ops->store(r, (uint8_t)prng_below(p, r->swarm.hosts_n), run_group_of(r, bytes));
    struct value_head head;
    struct tag tag;

    *ret = (struct job){.is_plain = true, .n = 1, .timeout_ms = r->swarm.timeout_ms_max};
    ret->actions[0] = (struct action){.kind = ACTION_PUT, .key = key};
    return store != NULL && store_head(store, bytes, &tag, &head) == OK && head.is_intent;
}

bool job_keys_have_leases(struct run *r)
{
    for (uint32_t i = 0; i < r->swarm.txn.keys_n * r->swarm.hosts_n; i++) {
        struct sim_key name = job_key(i / r->swarm.hosts_n);
        struct bytes key = {name.b, SIM_KEY_LEN};
        struct store *store =
            r->ops->store(r, (uint8_t)(i % r->swarm.hosts_n), run_group_of(r, key));
        struct value_head head;
        struct tag tag;

        if (store != NULL && store_head(store, key, &tag, &head) == OK && head.ttl_ms != 0 &&
            !head.is_intent) {
            return true;
        }
    }
    return false;
}
