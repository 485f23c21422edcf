// SPDX-License-Identifier: Apache-2.0
/*
 * TXN-28: while a gateway's commit is being settled, its further operations on those keys carry the
 * proof of that commit. A look then sees through the intent, and a write replaces it. So a SETTLE
 * is held back when a write is about to follow, and is not sent at all if that write succeeds.
 */
#include "client/core/core_internal.h"

static const uint64_t MS = UINT64_C(1000000);

static struct bytes key_of(const struct op *o)
{
    return (struct bytes){o->block, o->key_len};
}

static struct op **bucket_of(struct core *c, struct bytes key)
{
    return &c->settling[siphash(c->config.cluster, key) % CORE_SETTLING_BUCKETS];
}

/* The latest SETTLE of this key that is under way, or NULL. */
static struct op *find_settle(struct core *c, struct bytes key)
{
    struct op *s = c->settling_n == 0 ? NULL : *bucket_of(c, key);

    while (s != NULL && !bytes_equal(key_of(s), key)) {
        s = s->next_settling;
    }
    return s;
}

static bool is_held_back(const struct op *s)
{
    return s->state == OP_PAUSED && s->cause == OK;
}

/* However many operations ask for it, a SETTLE keeps two thirds of its time. */
static void hold_for(struct core *c, struct op *s, uint64_t ns)
{
    const uint64_t latest_ns = s->deadline_at_ns - 2 * s->share_ns;

    if (is_held_back(s)) {
        alarms_set(&c->alarms, s, c->now_ns + ns < latest_ns ? c->now_ns + ns : latest_ns);
    }
}

bool core_settle_release(struct core *c, struct bytes key, uint64_t ticket)
{
    struct op *s = find_settle(c, key);

    if (s != NULL) {
        hold_for(c, s, 0);
    }
    return s != NULL && s->inner->rank->ticket == ticket;
}

bool core_hurry_settle(struct core *c, struct bytes key)
{
    struct op *s = find_settle(c, key);

    if (s != NULL) {
        hold_for(c, s, 0);
    }
    return s != NULL;
}

/* It waits only until the application's next call, which may read the key for a write. */
static bool add_settle(struct core *c, struct op *s)
{
    struct op **bucket = bucket_of(c, key_of(s));

    s->is_settling = true;
    s->next_settling = *bucket;
    *bucket = s;
    c->settling_n++;
    if (s->inner->may_wait) {
        s->state = OP_PAUSED;
        hold_for(c, s, 1);
    }
    return s->inner->may_wait;
}

/* A repetition may be answered OK for an attempt that came before the intent. */
static bool can_settle(const struct op *o, const struct core_request *q)
{
    return o->op == CLIENT_RMW && o->rmw >= CLIENT_RMW_SET &&
           (o->rmw != CLIENT_RMW_TXN || txn_kind_of(q->value) == TXN_PLACE) &&
           (q->name == NULL || q->name->claim == 0);
}

/* The SETTLE of another gateway reaches all replicas within about so many round trips. */
enum { FOREIGN_TRIPS = 3 };

void core_note_commit(struct core *c, struct bytes key, uint64_t proof)
{
    const uint64_t hash = siphash(c->config.cluster, key);

    c->foreign_until_ns = c->now_ns + FOREIGN_TRIPS * core_round_trip_ns(c);
    c->foreign_commits[hash % CORE_SETTLING_BUCKETS] =
        (struct foreign_commit){hash, proof, c->foreign_until_ns};
}

static void add_foreign_proof(const struct core *c, struct op *o)
{
    const uint64_t hash = siphash(c->config.cluster, key_of(o));
    const struct foreign_commit *k = &c->foreign_commits[hash % CORE_SETTLING_BUCKETS];

    if (k->key_hash == hash && c->now_ns < k->until_ns) {
        o->has_proof = true;
        o->delta = (int64_t)k->proof;
    }
}

bool core_settle_begin(struct core *c, struct op *o, const struct core_request *q)
{
    struct op *s;

    if (q->inner != NULL && q->inner->commit_proof != 0) {
        return add_settle(c, o);
    }
    s = find_settle(c, key_of(o));
    if (s == NULL) {
        if (o->op == CLIENT_GET && q->inner == NULL) {
            add_foreign_proof(c, o);
        }
        return false;
    }
    o->has_proof = o->op == CLIENT_GET || (is_held_back(s) && can_settle(o, q));
    if (o->has_proof) {
        o->delta = (int64_t)s->inner->commit_proof;
    }
    if (o->op != CLIENT_GET) {
        hold_for(c, s, o->has_proof ? core_share_ns(c, s) : 0);
    } else if (q->may_read_near && !s->inner->awaits_write) {
        s->inner->awaits_write = true;
        hold_for(c, s, c->speed.near[s->group].majority_ns + MS);
    }
    return false;
}

static void remove_settle(struct core *c, struct op *s)
{
    struct op **at = bucket_of(c, key_of(s));

    while (*at != s) {
        at = &(*at)->next_settling;
    }
    *at = s->next_settling;
    s->is_settling = false;
    c->settling_n--;
}

/* A write that has succeeded stands above the intent at a majority, as a SETTLE would. */
void core_settle_end(struct core *c, struct op *o, enum err status)
{
    struct op *s = o->op == CLIENT_RMW && o->has_proof ? find_settle(c, key_of(o)) : NULL;

    if (o->is_settling) {
        remove_settle(c, o);
    } else if (s == NULL || s->inner->commit_proof != (uint64_t)o->delta) {
        return;
    } else if (status == OK) {
        core_finish(c, s, OK, OK);
    } else {
        hold_for(c, s, 0);
    }
}
