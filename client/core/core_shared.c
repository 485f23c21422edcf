// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the keys that clients in other zones write too (CLI-35). Their read-modify-writes must meet
 * at one coordinator, or each would outbid the others. The versions in the answers tell how many
 * writes were not this client's, so replicas need not say anything.
 */
#include "client/core/core_internal.h"
#include "common/arithmetic.h"
#include "common/slots.h"

/* Two coordinators that meet at a key lose many round trips, and the detour that avoids it costs
 * one. So a key is contended if others write it once in four periods. */
enum { PERIODS_PER_WRITE = 4, HEAT = 16 };

static struct shared_key *entry_of(struct core *c, const struct op *o)
{
    return &c->speed.shared[o->key_hash / SLOTS_N % SHARED_KEYS];
}

bool core_is_contended(struct core *c, const struct op *o)
{
    const struct shared_key *k = entry_of(c, o);

    return k->heat != 0 && k->hash == o->key_hash;
}

/* Answers may overtake each other, so only the sum over a period counts. */
static void count(struct core *c, struct shared_key *k, int32_t foreign_n, uint64_t period_ns)
{
    foreign_n += k->foreign_n;
    if (c->now_ns - k->since_ns < period_ns) {
        foreign_n = foreign_n < INT16_MIN ? INT16_MIN : foreign_n;
        k->foreign_n = (int16_t)(foreign_n < INT16_MAX ? foreign_n : INT16_MAX);
        return;
    }
    if (foreign_n > 0 &&
        (uint64_t)foreign_n * PERIODS_PER_WRITE * period_ns >= c->now_ns - k->since_ns) {
        k->heat = HEAT;
    } else if (k->heat != 0) {
        k->heat--;
    }
    k->since_ns = c->now_ns;
    k->foreign_n = 0;
}

/* Returns whether the key has turned out to be contended since the operation was routed. */
static bool note_version(struct core *c, const struct op *o, const struct client_response *m)
{
    const uint32_t life = (uint32_t)m->tag.ts ^ m->tag.writer << 16;
    struct shared_key *k = entry_of(c, o);
    uint32_t step = m->tag.rmwc - k->rmwc;

    if (tag_is_zero(m->tag) || (m->status != OK && m->status != ERR_MISMATCH)) {
        return false;
    }
    if (k->hash != o->key_hash && k->heat != 0) {
        k->heat--;
    } else if (k->hash != o->key_hash) {
        *k = (struct shared_key){c->now_ns, o->key_hash, life, m->tag.rmwc, 0, 0};
    } else {
        if (k->life != life || step <= INT32_MAX) {
            k->rmwc = m->tag.rmwc;
        }
        step = k->life != life || step > INT32_MAX ? 0 : step < INT16_MAX ? step : INT16_MAX;
        k->life = life;
        count(c, k, (int32_t)step - (m->status == OK),
              CONTENDED_TRIPS * core_paxos_round_ns(c, o->group));
    }
    return !o->is_contended && core_is_contended(c, o);
}

/* Waiting for rivals makes coordinators look slow, and clients would never meet if each then
 * avoided its own. So those are readmitted whose ejection rivals can explain. */
static void excuse(struct core *c, const struct op *o)
{
    const uint64_t rival_ns = HEDGE_MAX_NS + RIVAL_TRIPS * core_paxos_round_ns(c, o->group);

    for (uint32_t left = c->map.at[o->group]; left != 0; left &= left - 1) {
        const uint32_t place = (uint32_t)__builtin_ctz(left);
        struct peer_speed *p = &c->speed.peers[place];

        c->speed.times[SPEED_RMW][place].excess_ns = 0;
        if (p->excess.kind == SPEED_RMW && p->excess.took_ns <= rival_ns) {
            p->until_ns = p->length_ns = 0;
            c->speed.outliers.ejected &= ~(UINT32_C(1) << place);
        }
    }
}

/* RMW-31: a write waits for at least three flushes. Waiting for rivals is no part of that, so the
 * estimate follows the fastest writes, and rises slowly. */
static void note_flushes(struct core *c, const struct op *o)
{
    enum { FLUSHES = 3, RISE = 16, FLUSH_NS_MAX = 100000000 };
    const uint64_t took_ns = core_speed_clock(c) - o->calls[0].began_ns;
    const uint64_t trip_ns = lesser(c->speed.near[o->group].majority_ns, took_ns);
    const uint64_t ns = lesser((took_ns - trip_ns) / FLUSHES, FLUSH_NS_MAX);
    uint64_t *flush_ns = &c->speed.flush_ns;

    *flush_ns = *flush_ns == 0 || ns < *flush_ns ? ns : *flush_ns + (ns - *flush_ns) / RISE;
}

bool core_has_met_rival(struct core *c, const struct op *o, const struct client_response *m)
{
    const bool has_zones = c->speed.near[o->group].majority_ns > ROUND_TRIP_SLACK_NS;
    const bool is_stale = m->status == ERR_MISMATCH &&
                          (o->terms.when == CLIENT_IF_VERSION || o->rmw == CLIENT_RMW_COMMIT);

    if (c->is_durable && o->key_hash != 0 && m->status == OK) {
        note_flushes(c, o);
    }
    if (o->key_hash != 0 ? !note_version(c, o, m) : !(is_stale && has_zones)) {
        return false;
    }
    excuse(c, o);
    return true;
}
