// SPDX-License-Identifier: Apache-2.0
/* PUB-11, PUB-12: every voter remembers which clients listen, which hold messages, and in which
 * epoch each has last let go of one. A majority of these records outlives the broker. */
#include "common/arithmetic.h"
#include "trusted/broker/broker_internal.h"

static const uint64_t MS = UINT64_C(1000000);

enum { KEPT_MS = 30000 };

/* Nobody can settle what `others` holds, so it counts until it is too old to matter. */
static void merge_into_others(struct broker *b, struct peer *p)
{
    struct peer *o = &b->others;

    channel_epoch_raise(&o->latest, p->latest);
    channel_epoch_raise(&o->past, p->past);
    if (p->settled < p->issued) {
        o->issued = 1;
        o->issued_ns = greater(o->issued_ns, p->issued_ns);
    }
    if (p->settled < p->owed) {
        o->owed = 1;
        o->owed_ns = greater(o->owed_ns, p->owed_ns);
    }
    *p = b->peers[--b->peers_n];
}

static struct peer *find_or_add(struct broker *b, const struct channel_request *m)
{
    struct peer *oldest = b->peers;

    for (struct peer *p = b->peers; p < b->peers + b->peers_n; p++) {
        if (p->id == m->client) {
            return p;
        }
        oldest = p->heard_ns < oldest->heard_ns ? p : oldest;
    }
    if (b->peers_n == BROKER_PEERS_MAX) {
        merge_into_others(b, oldest);
    }
    b->peers[b->peers_n] = (struct peer){.id = m->client, .gateway = m->gateway};
    return &b->peers[b->peers_n++];
}

/* Serials and epochs only rise, so a request that was overtaken changes none of them. */
struct peer *peers_note(struct broker *b, uint32_t session, const struct channel_request *m)
{
    struct peer *p = find_or_add(b, m);

    p->session = session;
    p->heard_ns = b->now_ns;
    p->listens = (m->flags & CHANNEL_IS_LISTENER) != 0;
    p->is_awaited = p->listens && (!b->serves || (m->flags & CHANNEL_IS_ENTIRE) == 0);
    if (m->issued > p->issued) {
        p->issued = m->issued;
        p->issued_ns = b->now_ns;
    }
    p->settled = greater(p->settled, m->settled);
    channel_epoch_raise(&p->latest, m->latest);
    channel_epoch_raise(&p->past, m->past);
    return p;
}

void peers_sweep(struct broker *b)
{
    for (uint32_t i = b->peers_n; i-- > 0;) {
        if (b->now_ns - b->peers[i].heard_ns > KEPT_MS * MS) {
            merge_into_others(b, &b->peers[i]);
        }
    }
}

static void begin_term(struct peer *p)
{
    p->past = p->latest;
    p->owed = p->issued;
    p->owed_ns = p->issued_ns;
    p->is_awaited = p->listens;
    p->is_carried = false;
}

void peers_begin_term(struct broker *b)
{
    begin_term(&b->others);
    for (uint32_t i = 0; i < b->peers_n; i++) {
        begin_term(&b->peers[i]);
    }
}

bool peer_is_awaited(const struct broker *b, const struct peer *p)
{
    return p->is_awaited && b->now_ns - p->heard_ns <= BROKER_SILENCE_MS * MS;
}

bool peers_are_awaited(const struct broker *b, bool counts_carried)
{
    for (const struct peer *p = b->peers; p < b->peers + b->peers_n; p++) {
        if (peer_is_awaited(b, p) && (counts_carried || !p->is_carried)) {
            return true;
        }
    }
    return false;
}

static void tell_of(const struct broker *b, const struct peer *p, struct channel_answer *answer,
                    struct channel_epoch *latest)
{
    const uint64_t ms = (b->now_ns - p->owed_ns) / MS;

    channel_epoch_raise(&answer->missed, p->past);
    channel_epoch_raise(latest, p->latest);
    if (p->settled < p->owed && ms < answer->owed_ms &&
        !planted(b->plants, BROKER_PLANT_OWES_NOTHING)) {
        answer->owed_ms = (uint32_t)ms;
    }
}

struct channel_epoch peers_tell(const struct broker *b, uint64_t gateway,
                                struct channel_answer *answer)
{
    struct channel_epoch latest = {0};

    answer->owed_ms = UINT32_MAX;
    tell_of(b, &b->others, answer, &latest);
    for (const struct peer *p = b->peers; p < b->peers + b->peers_n; p++) {
        if (p->gateway != gateway) {
            tell_of(b, p, answer, &latest);
        }
    }
    return latest;
}
