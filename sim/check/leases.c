// SPDX-License-Identifier: Apache-2.0
#include "sim/check/leases.h"

#include "common/check.h"
#include "sim/batches.h"
#include "sim/faults/cache.h"
#include "sim/pick.h"
#include "trusted/store/store.h"

enum {
    MS = 1000000,
    MEET_MS = 100, /* By then the replicas have met, and none misses a write. */
    SOWN_TTL_MS = 3600000,
    SOWN_LATE_MS = 200, /* Each copy adds the time that its page was under way. */
};

static const struct bytes sown_key = {(const uint8_t *)"leased", 6};

void leases_sow(struct run *r)
{
    if (r->swarm.ttl_ms_max == 0) {
        return;
    }
    r->history.ends_early = r->swarm.true_clocks_n == 0;
    /* A change of members can leave a replica behind, and the lease starts late there. */
    r->history.late_ns = r->swarm.dynamic ? 0 : (uint64_t)r->swarm.late_ms * MS;
    /* In a durable run timers.h judges the ends of leases instead. */
    for (uint8_t host = 0; !r->swarm.durable && host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, run_group_of(r, sown_key));
        uint64_t ahead_ms = prng_below(&r->faults, 300);
        const struct value_head head = {.watch.ends_ms = ahead_ms + SOWN_TTL_MS,
                                        .ttl_ms = SOWN_TTL_MS};
        const uint8_t value[VALUE_HEAD_LEN] = {0};
        bool applied;

        r->clock_ns[host] = (int64_t)(ahead_ms * MS);
        CHECK(store == NULL ||
              store_apply_headed(store, sown_key, (struct tag){.ts = 1, .writer = 1}, &head,
                                 (struct bytes){value, sizeof(value)}, &applied) == OK);
    }
    cache_sow(r);
}

static void draw_condition(struct run *r, struct history_op *op)
{
    struct prng *p = &r->work;
    uint64_t expect = history_guess(&r->history, op->key, p);
    const struct history_op *named = expect == 0 ? NULL : &r->history.ops[expect - 1];

    op->rmw = (enum client_rmw)PICK(p, CLIENT_RMW_SET, CLIENT_RMW_SET, CLIENT_RMW_SET,
                                    CLIENT_RMW_DELETE, CLIENT_RMW_EXPIRE);
    op->terms.flags = (uint8_t)PICK(p, 0, CLIENT_RETURN_OLD, CLIENT_RETURN_OLD);
    op->terms.when =
        (uint8_t)prng_below(p, named == NULL ? CLIENT_IF_VERSION : CLIENT_IF_VALUE + 1);
    op->expect = op->terms.when >= CLIENT_IF_VERSION ? expect : 0;
    if (op->terms.when == CLIENT_IF_VERSION && named != NULL &&
        (!named->returned || named->status != OK || named->tag.ts == 0)) {
        op->terms.when = CLIENT_IF_VALUE; /* Nobody was told its version. */
    }
}

void leases_draw(struct run *r, struct history_op *op)
{
    struct prng *p = &r->work;
    uint64_t ttl_ms;

    cache_press(r);
    if (r->swarm.ttl_ms_max == 0 || prng_chance(p, 1, 5) ||
        (r->swarm.late_ms != 0 && r->world.now_ns / MS < MEET_MS)) {
        return;
    }
    ttl_ms = 1 + prng_below(p, r->swarm.ttl_ms_max);
    if (op->op == CLIENT_GET) {
        op->terms.flags = (uint8_t)PICK(p, 0, 0, 0, CLIENT_RETURN_TTL);
    } else if (op->op == CLIENT_PUT) {
        op->terms.ttl_ms = ttl_ms;
    } else if (op->op == CLIENT_RMW) {
        if (op->flavour == HISTORY_REGISTER) {
            draw_condition(r, op);
        }
        op->terms.flags |= (uint8_t)(PICK(p, 0, CLIENT_RETURN_TTL, CLIENT_KEEP_TTL,
                                          CLIENT_TTL_IF_NEW, CLIENT_TTL_IF_NEW) &
                                     rmw_rules[op->rmw].term_flags);
        if (op->rmw != CLIENT_RMW_DELETE && (op->terms.flags & CLIENT_KEEP_TTL) == 0 &&
            prng_chance(p, 7, 8)) {
            op->terms.ttl_ms = ttl_ms;
        }
    }
}

static bool head_at(struct run *r, uint8_t host, struct bytes key, struct value_head *ret)
{
    struct store *store = r->ops->store(r, host, run_group_of(r, key));
    struct tag tag;

    return store != NULL && store_head(store, key, &tag, ret) == OK;
}

/* EXP-6: however often the key was copied, a true clock shows its true end. */
static void judge_sown(struct run *r, uint8_t host)
{
    struct value_head h;

    if (host >= r->swarm.hosts_n - r->swarm.true_clocks_n && head_at(r, host, sown_key, &h)) {
        int64_t late_ms = (int64_t)h.watch.ends_ms - r->clock_ns[host] / MS - SOWN_TTL_MS;

        if (late_ms < 0 || (r->swarm.late_ms != 0 && late_ms > SOWN_LATE_MS)) {
            run_fault(r, VERDICT_WRONG, "the end of a lease has moved by %d ms at host %u",
                      (int)late_ms, host);
        }
    }
}

const char *leases_want(struct run *r)
{
    for (uint8_t host = 0; r->swarm.ttl_ms_max != 0 && host < r->swarm.hosts_n; host++) {
        judge_sown(r, host);
        for (uint32_t i = 0; i < r->swarm.keys_n; i++) {
            struct sim_key key = sim_key(i);
            struct value_head h;

            if (head_at(r, host, (struct bytes){key.b, SIM_KEY_LEN}, &h)) {
                return "an expired key stays"; /* EXP-7 */
            }
        }
    }
    return cache_wants(r);
}
