// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/view_wire.h"

static const uint64_t MS = UINT64_C(1000000);
enum { FENCE_MS_MAX = 400, OPEN_PER_FENCED = 2, OWN_FENCE_MS = 500 };

struct own_fence {
    struct fence_name name;
    uint32_t connection; /* of its owner, whose commits may be led by another shard */
    uint64_t ends_ns;
    struct fenced_keys keys;
};

/* ---- sets of keys ---- */

static uint32_t bit_of(const struct replica *r, struct bytes key)
{
    /* The keys of a shard agree in the bits that give their slot. */
    return (uint32_t)(siphash(r->rule.cluster_id, key) >> 24) % FENCE_BITS;
}

static bool has_bit(const struct replica *r, const struct fenced_keys *set, struct bytes key)
{
    const uint32_t bit = bit_of(r, key);

    return (set->bits[bit / 8] >> bit % 8 & 1) != 0;
}

/* A prefix of database 0 does not cover the other key spaces. */
static bool has_prefix_of(const struct replica *r, const struct fenced_keys *set, struct bytes key)
{
    for (uint8_t i = 0; i < set->lengths_n; i++) {
        const struct bytes prefix = {key.p, set->lengths[i]};

        if (prefix.n <= key.n && key_space_of(prefix) == key_space_of(key) &&
            has_bit(r, set, prefix)) {
            return true;
        }
    }
    return false;
}

static void add_to(const struct replica *r, struct fenced_keys *set, struct bytes key,
                   bool is_prefix)
{
    const uint32_t bit = bit_of(r, key);
    uint8_t i = 0;

    set->bits[bit / 8] |= (uint8_t)(1U << bit % 8);
    while (i < set->lengths_n && set->lengths[i] != key.n) {
        i++;
    }
    if (is_prefix && i == set->lengths_n && i < FENCE_PREFIX_LENGTHS) {
        set->lengths[set->lengths_n++] = (uint16_t)key.n;
    }
}

/* Whether a session still exists, and may write this key of a database. */
static bool may_write(struct replica *r, uint32_t session, struct bytes key)
{
    const struct access *rules = replica_session_rules(r, session);

    return rules != NULL && key_space_of(key) < KEY_SPACE_DATABASES &&
           access_lacks_key(rules, ACCESS_WRITE, key) == 0;
}

/* ---- requests for fences ---- */

/* Lets the readers' fence last for `ms`, as far as the writers' share of the time allows. False: it
 * is the writers' turn. */
static bool extend_shared(struct replica *r, uint32_t ms)
{
    struct replica_fence *f = &r->fence;
    uint64_t ends_ns;

    if (r->now_ns >= f->ends_ns + OPEN_PER_FENCED * (f->ends_ns - f->began_ns)) {
        memset(&f->keys, 0, sizeof(f->keys));
        f->began_ns = r->now_ns;
    } else if (r->now_ns >= f->ends_ns) {
        return false;
    }
    /* A stream of short requests must not add up to a long fence. */
    ends_ns =
        lesser(r->now_ns + ms * MS, f->began_ns + lesser(2 * (uint64_t)ms, FENCE_MS_MAX) * MS);
    f->ends_ns = ends_ns > f->ends_ns ? ends_ns : f->ends_ns;
    f->until_ns = f->ends_ns > f->until_ns ? f->ends_ns : f->until_ns;
    return true;
}

static void drop_own(struct replica *r, struct own_fence **at)
{
    heap_free(r->heap, *at, sizeof(**at));
    *at = NULL;
}

static bool is_of_request(const struct replica *r, uint32_t session, struct fence_name name)
{
    return name.session == session && name.id == r->look_ask.fence_id;
}

/* Returns the slot of the request's own fence, or else an unused one, or NULL. A session gets at
 * most half of the slots. */
static struct own_fence **find_own(struct replica *r, uint32_t session)
{
    struct own_fence **unused = NULL;
    size_t taken_n = 0;

    for (struct own_fence **at = r->fence.own; at < r->fence.own + OWN_FENCES_MAX; at++) {
        if (*at != NULL && (*at)->ends_ns <= r->now_ns) {
            drop_own(r, at);
        }
        if (*at == NULL) {
            unused = at;
        } else if (is_of_request(r, session, (*at)->name)) {
            return at;
        } else {
            taken_n += (*at)->name.session == session;
        }
    }
    return taken_n < OWN_FENCES_MAX / 2 ? unused : NULL;
}

static bool was_lifted(const struct replica *r, uint32_t session)
{
    for (size_t i = 0; i < OWN_FENCES_MAX; i++) {
        if (is_of_request(r, session, r->fence.lifted[i])) {
            return true;
        }
    }
    return false;
}

/* `own` may be NULL. The readers' fence is no substitute then, for it would stop the owner too. */
static void add(struct replica *r, const struct rpc_event *e, struct own_fence **own, uint32_t ms,
                struct bytes key, bool is_prefix)
{
    if (!replica_access_may_read(r, e->user, e->session, key)) {
        return;
    }
    if (r->look_ask.fence_id == 0 || !may_write(r, e->session, key)) {
        if (extend_shared(r, ms)) {
            add_to(r, &r->fence.keys, key, is_prefix);
        }
    } else if (own != NULL &&
               (*own != NULL || (*own = heap_zalloc(r->heap, sizeof(**own))) != NULL)) {
        (*own)->name = (struct fence_name){r->look_ask.fence_id, e->session};
        (*own)->connection = replica_connection_of(e);
        add_to(r, &(*own)->keys, key, is_prefix);
    }
}

void replica_fence_serve(struct replica *r, const struct rpc_event *e, uint32_t ms)
{
    const struct look_ask *m = &r->look_ask;
    struct own_fence **own = m->fence_id == 0 ? NULL : find_own(r, e->session);
    struct bytes list = m->fence_id == 0 ? (struct bytes){0} : m->prefixes, prefix;

    if (m->fence_id != 0 && was_lifted(r, e->session)) {
        return;
    }
    if (m->fence_id != 0 && m->lifts_fence) {
        r->fence.lifted[r->fence.lifted_n++ % OWN_FENCES_MAX] =
            (struct fence_name){m->fence_id, e->session};
        if (own != NULL) {
            drop_own(r, own);
        }
        return;
    }
    for (uint32_t i = 0; i < m->n; i++) {
        add(r, e, own, ms, m->keys[i], false);
    }
    while (look_prefix_next(&list, &prefix)) {
        if (key_space_of(prefix) < KEY_SPACE_DATABASES) {
            add(r, e, own, ms, prefix, true);
        }
    }
    if (own != NULL && *own != NULL) {
        /* This is later than the end of any other fence. */
        r->fence.until_ns = (*own)->ends_ns = r->now_ns + OWN_FENCE_MS * MS;
    }
}

/* ---- writes ---- */

/* `own` is NULL for the readers' fence. An own fence leaves a read-modify-write of a named key to
 * the intent there. Keys can share a hash, so the owner's rights are checked again: it must not be
 * able to block a key that it may not write. */
static bool stops_key(struct replica *r, const struct own_fence *own, struct bytes key, bool is_rmw)
{
    if (own == NULL) {
        return has_prefix_of(r, &r->fence.keys, key) || has_bit(r, &r->fence.keys, key);
    }
    return (has_prefix_of(r, &own->keys, key) || (!is_rmw && has_bit(r, &own->keys, key))) &&
           may_write(r, own->name.session, key);
}

static bool stops_any(struct replica *r, const struct own_fence *own, struct bytes body)
{
    struct batch_list list;
    struct batch_item item;

    if (batch_list_decode(body, BATCH_MPUT, BATCH_TOMBSTONE + 1, &list) != OK) {
        return false;
    }
    while (batch_list_next(&list, &item)) {
        if (stops_key(r, own, item.key, false)) {
            return true;
        }
    }
    return false;
}

static bool stops_commit(struct replica *r, const struct own_fence *own, struct bytes items)
{
    struct reader reader = {.rest = items};

    for (struct commit_item m; commit_item_next(&reader, &m);) {
        if (commit_item_has(&m, COMMIT_WRITES) &&
            stops_key(r, own, m.key, commit_item_has(&m, COMMIT_HAS_BASE))) {
            return true;
        }
    }
    return false;
}

/* The reader waits for an intent that stands, so its transaction must be able to finish. */
static bool begins_intent(const struct replica_group *g, const struct client_request *m)
{
    struct value_head head;
    struct tag tag;

    return txn_kind_of(m->value) <= TXN_HOLD &&
           !(store_head(g->store, m->key, &tag, &head) == OK && head.is_intent);
}

static bool is_fenced(const struct replica_group *g, const struct own_fence *own,
                      const struct client_request *m)
{
    if (m->rmw == CLIENT_RMW_COMMIT) {
        return m->name.claim == 0 && stops_commit(g->replica, own, m->value);
    }
    if (m->op == CLIENT_MPUT) {
        return stops_any(g->replica, own, m->value);
    }
    return m->op >= CLIENT_PUT && m->op <= CLIENT_RMW &&
           stops_key(g->replica, own, m->key, m->op == CLIENT_RMW) &&
           (m->rmw != CLIENT_RMW_TXN || begins_intent(g, m));
}

static bool is_of_large_transaction(const struct client_request *m)
{
    struct txn_step step;

    if (m->op != CLIENT_RMW || m->rmw != CLIENT_RMW_TXN) {
        return false;
    }
    txn_step_decode(m->value, &step);
    return step.kind <= TXN_HOLD && step.notice.patience_ms == TXN_PATIENCE_MS_LARGE;
}

/* A gateway's locks order its own writes. Owners of fences do not stop each other's intents, or
 * both would wait for good; their ages decide between them (TXN-13). */
static bool is_fenced_by_another(const struct replica_group *g, uint32_t connection,
                                 const struct client_request *m)
{
    const struct replica *r = g->replica;
    bool is_stopped = false, is_owner = false;

    for (size_t i = 0; i < OWN_FENCES_MAX; i++) {
        const struct own_fence *f = r->fence.own[i];

        if (f != NULL && f->ends_ns > r->now_ns) {
            is_owner |= f->connection == connection;
            is_stopped = is_stopped || (f->connection != connection && is_fenced(g, f, m));
        }
    }
    return is_stopped && !(is_owner && is_of_large_transaction(m));
}

/* *ret_is_own says that the fence is that of a transaction, and not the readers'. */
static bool stops(struct replica_group *g, uint32_t connection, const struct client_request *m,
                  bool *ret_is_own)
{
    struct replica *r = g->replica;

    *ret_is_own = is_fenced_by_another(g, connection, m);
    if (!*ret_is_own && (r->now_ns >= r->fence.ends_ns || !is_fenced(g, NULL, m))) {
        return false;
    }
    r->fence.refused++;
    return true;
}

bool replica_fence_stops(struct replica_group *g, const struct rpc_event *e,
                         const struct client_request *m)
{
    struct client_response busy = {.status = ERR_BUSY};
    bool is_own;

    if (!stops(g, replica_connection_of(e), m, &is_own)) {
        return false;
    }
    if (is_own) {
        busy.tag = CLIENT_TAG_FENCED;
    }
    replica_respond(g->replica, e->request, &busy);
    return true;
}

bool replica_fence_stops_commit(struct replica_group *g, uint32_t connection, struct bytes items,
                                bool *ret_is_own)
{
    const struct client_request m = {.op = CLIENT_RMW, .rmw = CLIENT_RMW_COMMIT, .value = items};

    return stops(g, connection, &m, ret_is_own);
}

/* ---- barriers (TXN-34) ---- */

/* One that is lifted stays for a while, so that a late renewal does not bring it back. */
enum { BARRIERS_MAX = 256, LIFTED_MS = 1000 };

struct replica_barrier {
    struct replica_barrier *next;
    uint64_t id, ends_ns;
    uint32_t connection;
    uint16_t databases; /* Each has a bit. 0: it is lifted. */
    uint16_t prefix_n;
    uint8_t prefix[] __attribute__((counted_by(prefix_n)));
};

static_assert(KEY_SPACE_DATABASES <= 16, "each database has a bit");

static void drop_barriers(struct replica *r, uint64_t until_ns)
{
    for (struct replica_barrier **at = &r->fence.barriers, *b; (b = *at) != nullptr;) {
        if (b->ends_ns <= until_ns) {
            *at = b->next;
            heap_free(r->heap, b, sizeof(*b) + b->prefix_n);
        } else {
            at = &b->next;
        }
    }
}

static struct bytes prefix_of(const struct replica_barrier *b)
{
    return (struct bytes){b->prefix, b->prefix_n};
}

/* Finds the request's barrier, or makes it. Returns null if there is no room. */
static struct replica_barrier *take_barrier(struct replica *r, uint32_t connection,
                                            const struct view_request *q)
{
    size_t n = 0, own_n = 0;
    struct replica_barrier *b;

    for (b = r->fence.barriers; b != nullptr; b = b->next, n++) {
        if (b->id == q->id && bytes_equal(prefix_of(b), q->low)) {
            return b;
        }
        own_n += b->connection == connection && b->databases != 0;
    }
    if (n == BARRIERS_MAX || own_n >= BARRIER_PREFIXES_MAX ||
        (b = heap_zalloc(r->heap, sizeof(*b) + q->low.n)) == nullptr) {
        return nullptr;
    }
    b->prefix_n = (uint16_t)q->low.n;
    bytes_copy(b->prefix, q->low);
    b->id = q->id;
    b->databases = UINT16_MAX;
    b->next = r->fence.barriers;
    return r->fence.barriers = b;
}

enum err replica_barrier_serve(struct replica *r, const struct rpc_event *e,
                               const struct view_request *q)
{
    struct replica_barrier *b;

    if (!may_write(r, e->session, q->low)) {
        return ERR_POLICY;
    }
    drop_barriers(r, r->now_ns);
    if ((b = take_barrier(r, replica_connection_of(e), q)) == nullptr) {
        return ERR_FULL;
    }
    if (b->databases != 0) {
        b->connection = replica_connection_of(e);
        b->databases = (uint16_t)q->taken;
        b->ends_ns = r->now_ns + (uint64_t)(b->databases != 0 ? BARRIER_LEASE_MS : LIFTED_MS) * MS;
    }
    return OK;
}

static bool begins_with(struct bytes key, struct bytes prefix)
{
    return key.n >= prefix.n && bytes_equal((struct bytes){key.p, prefix.n}, prefix);
}

static bool bars_key(const struct replica_barrier *b, struct bytes key)
{
    return key_space_of(key) < KEY_SPACE_DATABASES &&
           (b->databases >> key_space_of(key) & 1) != 0 &&
           begins_with(key_space_strip(key), prefix_of(b)) && !txn_is_record_key(key);
}

/* It judges the database in which the range begins. */
static bool bars_range(const struct replica_barrier *b, struct bytes low, struct bytes high)
{
    const unsigned space = key_space_of(low);

    if (space >= KEY_SPACE_DATABASES || (b->databases >> space & 1) == 0) {
        return false;
    }
    return bars_key(b, low) || (bytes_compare(key_space_strip(low), prefix_of(b)) < 0 &&
                                (high.n == 0 || key_space_of(high) != space ||
                                 bytes_compare(key_space_strip(high), prefix_of(b)) > 0));
}

static bool bars_list(const struct replica_barrier *b, const struct client_request *m)
{
    struct batch_list list;
    struct batch_item item;
    bool is_barred = false;

    if (batch_list_decode(m->value, m->op == CLIENT_MPUT ? BATCH_MPUT : BATCH_MGET,
                          BATCH_TOMBSTONE + 1, &list) == OK) {
        while (!is_barred && batch_list_next(&list, &item)) {
            is_barred = bars_key(b, item.key);
        }
    }
    return is_barred;
}

static bool bars_read(struct replica *r, const struct replica_barrier *b,
                      const struct client_request *m)
{
    bool is_barred = false;

    if (look_ask_decode(m->value, &r->look_ask) == OK && !r->look_ask.is_fence) {
        for (uint32_t i = 0; !is_barred && i < r->look_ask.n; i++) {
            is_barred = bars_key(b, r->look_ask.keys[i]);
        }
    }
    return is_barred;
}

/* A read view that is open already shows the keys as they were before the barrier. */
static bool bars_view(const struct replica_barrier *b, struct bytes body)
{
    struct view_request q;

    if (view_request_decode(body, &q) != OK || q.step != VIEW_OPEN) {
        return false;
    }
    if ((q.flags & VIEW_PREFIX) != 0) {
        return begins_with(q.low, prefix_of(b)) || begins_with(prefix_of(b), q.low);
    }
    return bars_range(b, q.low, q.high);
}

static bool bars_commit(const struct replica_barrier *b, struct bytes items)
{
    struct reader reader = {.rest = items};
    bool is_barred = false;

    for (struct commit_item m; !is_barred && commit_item_next(&reader, &m);) {
        is_barred = bars_key(b, m.key);
    }
    return is_barred;
}

/* Transactions must be able to settle their intents, which the flush would otherwise wait for. */
static bool bars(struct replica *r, const struct replica_barrier *b, const struct client_request *m)
{
    struct scan_ask scan;

    if (m->op == CLIENT_LOOK) {
        return bars_read(r, b, m);
    }
    if (m->op == CLIENT_MGET || m->op == CLIENT_MPUT) {
        return bars_list(b, m);
    }
    if (m->op == CLIENT_SCAN) {
        return scan_ask_decode(m->value, false, &scan) == OK && bars_range(b, scan.low, scan.high);
    }
    if (m->op == CLIENT_VIEW) {
        return bars_view(b, m->value);
    }
    if (m->rmw == CLIENT_RMW_COMMIT) {
        return m->name.claim == 0 && bars_commit(b, m->value);
    }
    return m->key.n != 0 && bars_key(b, m->key) &&
           (m->rmw != CLIENT_RMW_TXN || txn_kind_of(m->value) <= TXN_HOLD);
}

bool replica_barrier_stops(struct replica *r, const struct rpc_event *e,
                           const struct client_request *m)
{
    const bool may_be_of_flush =
        m->op == CLIENT_SCAN || m->op == CLIENT_MPUT || m->op == CLIENT_DELETE;
    bool is_stopped = false;

    drop_barriers(r, r->now_ns);
    if (planted(r->plants, REPLICA_PLANT_BARRIER_OPEN)) {
        return false;
    }
    for (const struct replica_barrier *b = r->fence.barriers; b != nullptr; b = b->next) {
        /* Two flushes that stopped each other would both wait for good. */
        if (b->databases != 0 && may_be_of_flush && b->connection == replica_connection_of(e)) {
            return false;
        }
        is_stopped = is_stopped || (b->databases != 0 && bars(r, b, m));
    }
    if (is_stopped) {
        r->fence.refused++;
        replica_respond(r, e->request,
                        &(struct client_response){.status = ERR_BUSY, .tag = CLIENT_TAG_FENCED});
    }
    return is_stopped;
}

void replica_fence_fini(struct replica *r)
{
    for (size_t i = 0; i < OWN_FENCES_MAX; i++) {
        drop_own(r, &r->fence.own[i]);
    }
    drop_barriers(r, UINT64_MAX);
}
