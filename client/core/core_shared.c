// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the keys that clients in other zones write too (CLI-35). Their read-modify-writes must meet
 * at one coordinator, or each would outbid the others. The versions in the answers tell how many
 * writes were not this client's, so replicas need not say anything.
 */
#include "client/core/core_internal.h"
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

/* How many versions the operation itself has made. A step is followed by its settlement. */
static int32_t own_versions(const struct op *o, enum err status)
{
    return status != OK ? 0 : o->rmw == CLIENT_RMW_TXN ? 2 : 1;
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

bool core_note_version(struct core *c, const struct op *o, const struct client_response *m)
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
        count(c, k, (int32_t)step - own_versions(o, m->status),
              CONTENDED_TRIPS * c->speed.near[o->group].majority_ns);
    }
    return !o->is_contended && core_is_contended(c, o);
}

/* A coordinator that is a round trip behind a busy one may never win an instance. The write can be
 * repeated at that one unless its answer is an old value, which may be lost then (ONCE-4). */
static bool may_starve(const struct core *c, const struct op *o)
{
    return o->key_hash != 0 && !o->is_contended && o->naming == OP_FIRST &&
           o->rmw != CLIENT_RMW_TXN && o->value_len <= CORE_TIMED_BYTES &&
           rmw_rule_of(o->rmw, &o->terms).result != RMW_RESULT_OLD_VALUE &&
           o->calls[0].place != core_meeting_place(c, o);
}

/* The mean keeps slow disks and long queues from turning every write into two. */
uint64_t core_starves_at(const struct core *c, const struct op *o, uint64_t at_ns)
{
    const uint64_t trip_ns = c->speed.near[o->group].majority_ns;
    const uint64_t mean_ns = c->speed.times[SPEED_RMW][o->calls[0].place].mean_ns;
    const uint64_t ns = HEDGE_MAX_NS + CONTENDED_TRIPS * (mean_ns > trip_ns ? mean_ns : trip_ns);

    return mean_ns != 0 && c->now_ns + ns < at_ns && may_starve(c, o) ? c->now_ns + ns : at_ns;
}

void core_note_overdue(struct core *c, struct op *o)
{
    if (may_starve(c, o)) {
        *entry_of(c, o) =
            (struct shared_key){.since_ns = c->now_ns, .hash = o->key_hash, .heat = HEAT};
        o->is_contended = true;
        o->start = core_meeting_place(c, o);
    }
}

/* A replica is also ejected for the rounds that it has lost to rivals, and clients would never meet
 * if each then avoided its own. So an ejection that rivals can explain does not count here. */
uint32_t core_ejected_for_contended(const struct core *c, const struct op *o)
{
    const uint64_t rival_ns = HEDGE_MAX_NS + RIVAL_TRIPS * c->speed.near[o->group].majority_ns;
    uint32_t ejected = c->speed.outliers.ejected;

    for (uint32_t left = ejected; left != 0; left &= left - 1) {
        const struct excess *e = &c->speed.peers[__builtin_ctz(left)].excess;

        if (e->kind == SPEED_RMW && e->took_ns <= rival_ns) {
            ejected &= ~(left & ~(left - 1));
        }
    }
    return ejected;
}
