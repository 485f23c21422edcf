// SPDX-License-Identifier: Apache-2.0
/* Questions to one member that share an RPC. ABD-23, bundle_wire.h */
#include "common/check.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"

/*
 *    ask --> stage of the member --replica_transmit, or full--> bundle, lent to rpc --> answers
 *
 * A stage is filled in one turn and emptied at its end; nothing is delayed. What it was filled with
 * is then copied once more, to a block of its own size: many bundles can be under way when a member
 * is silent.
 */

/* One that is alone so far: its operation lends key and value as to any call. */
struct single {
    uint64_t cookie;
    uint8_t group, head_n;
    bool needs_flush;
    enum peer_ask_kind kind;
    uint8_t head[PEER_ASK_HEAD_MAX];
    struct bytes key, value;
};

struct replica_stage {
    uint32_t n;    /* in `body`; 0 and staged: there is one in `single` */
    uint8_t shard; /* whose session takes the questions */
    size_t len;
    struct single single;
    uint64_t cookies[BUNDLE_MAX]; /* as the transport knows them */
    uint8_t body[REPLICA_BUNDLE_BYTES];
};

struct replica_bundle {
    struct replica_bundle *prev, *next; /* of those under way */
    struct rpc_call call;
    uint32_t n, left_n; /* questions at first; those that somebody still waits for */
    uint8_t member;
    bool ending;
    size_t block_n;
    uint64_t cookies[];
};

static void bundle_free(struct replica *r, struct replica_bundle *b)
{
    *(b->prev == NULL ? &r->bundles : &b->prev->next) = b->next;
    if (b->next != NULL) {
        b->next->prev = b->prev;
    }
    heap_free(r->heap, b, b->block_n);
}

/* The call that the cookie belongs to, if it is still that. */
static struct replica_call *call_with(struct replica *r, uint8_t member, uint64_t wire,
                                      struct replica_group **ret_group, uint8_t *ret_place)
{
    struct replica_group *g = r->groups[replica_cookie_group(wire)];
    uint8_t place = g == NULL ? REPLICA_NOWHERE : g->place_of[member];
    struct replica_call *call;

    if (place == REPLICA_NOWHERE || g->calls[place] == NULL) {
        return NULL;
    }
    call = replica_call_of(g, place, wire);
    *ret_group = g;
    *ret_place = place;
    return call->cookie != 0 && replica_wire_cookie(g, call->cookie) == wire ? call : NULL;
}

static enum err send_single(struct replica *r, uint8_t member, uint32_t session,
                            const struct single *one)
{
    struct rpc_question q = {.cookie = one->cookie,
                             .head_len = (uint8_t)(1 + one->head_n),
                             .key = one->key,
                             .value = one->value};
    struct replica_group *g;
    uint8_t place;
    struct replica_call *call = call_with(r, member, one->cookie, &g, &place);

    if (call == NULL || call->way != REPLICA_CALL_STAGED) {
        return OK; /* taken back before it left */
    }
    q.head[0] = one->group;
    memcpy(q.head + 1, one->head, one->head_n);
    if (r->disk != NULL) {
        replica_hold_for_question(r, &(struct peer_ask){.kind = one->kind,
                                                        .needs_flush = one->needs_flush,
                                                        .key = one->key});
    }
    TRY(rpc_call(r->rpc, r->now_ns, session, &q, &call->u.call));
    call->way = REPLICA_CALL_ALONE;
    return OK;
}

static struct replica_bundle *bundle_make(struct replica *r, uint8_t member,
                                          const struct replica_stage *s)
{
    size_t cookies_n = s->n * sizeof(s->cookies[0]);
    size_t block_n = sizeof(struct replica_bundle) + cookies_n + s->len;
    struct replica_bundle *b = heap_alloc_brief(r->heap, block_n);

    if (b != NULL) {
        *b = (struct replica_bundle){
            .next = r->bundles, .n = s->n, .member = member, .block_n = block_n};
        memcpy(b->cookies, s->cookies, cookies_n);
        memcpy((uint8_t *)b->cookies + cookies_n, s->body, s->len);
        if (b->next != NULL) {
            b->next->prev = b;
        }
        r->bundles = b;
    }
    return b;
}

static enum err send_bundle(struct replica *r, uint8_t member, uint32_t session,
                            const struct replica_stage *s)
{
    struct replica_bundle *b = bundle_make(r, member, s);
    struct rpc_question q = {.cookie = REPLICA_BUNDLE_COOKIE | (uint64_t)(uintptr_t)b};
    enum err err;

    if (b == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    q.value = (struct bytes){.p = (uint8_t *)&b->cookies[b->n], .n = s->len};
    if (r->disk != NULL) {
        replica_hold_for_bundle(r, q.value);
    }
    err = rpc_call(r->rpc, r->now_ns, session, &q, &b->call);
    for (uint32_t i = 0; err == OK && i < b->n; i++) {
        struct replica_group *g;
        uint8_t place;
        struct replica_call *call = call_with(r, member, b->cookies[i], &g, &place);

        if (call != NULL && call->way == REPLICA_CALL_STAGED) {
            call->u.bundle = b;
            call->way = REPLICA_CALL_BUNDLED;
            b->left_n++;
        }
    }
    if (err == OK && b->left_n == 0) { /* all were taken back before they left */
        rpc_cancel(r->rpc, &b->call);
    }
    if (b->left_n == 0) {
        bundle_free(r, b);
    }
    return err;
}

static NOINLINE enum err send(struct replica *r, uint8_t member, const struct replica_stage *s)
{
    const uint32_t session = r->shards.peers[s->shard].member_session[member];
    enum err err;

    if (session == 0) {
        return ERR_CLOSED;
    }
    err = s->n == 0 ? send_single(r, member, session, &s->single)
                    : send_bundle(r, member, session, s);
    replica_hold_for_all(r);
    return err;
}

/* The item's head of `head_n` bytes stands in its place already. */
static ALWAYS_INLINE void close_item(struct replica_stage *s, uint64_t cookie, uint8_t group,
                                     size_t head_n, struct bytes key, struct bytes value)
{
    size_t n = head_n + key.n + value.n;
    uint8_t *to = bundle_begin_item(s->body + s->len, group, n) + head_n;

    s->len += BUNDLE_ITEM_HEAD + n;
    s->cookies[s->n++] = cookie;
    bytes_copy(to, key);
    bytes_copy(to + key.n, value);
}

/* Begins a bundle with the question that was alone. Returns false if that was taken back. */
static NOINLINE bool open_bundle(struct replica *r, uint8_t member, struct replica_stage *s)
{
    const struct single *one = &s->single;
    struct replica_group *g;
    uint8_t place;

    if (call_with(r, member, one->cookie, &g, &place) == NULL) {
        return false;
    }
    s->body[0] = BUNDLE_MARK;
    s->len = 1;
    memcpy(s->body + s->len + BUNDLE_ITEM_HEAD, one->head, one->head_n);
    close_item(s, one->cookie, one->group, one->head_n, one->key, one->value);
    return true;
}

bool replica_bundle_add(struct replica_group *g, const struct abd_call *c,
                        struct replica_call *call)
{
    struct replica *r = g->replica;
    uint8_t member = g->member_at[c->peer];
    struct replica_stage *s = r->stages[member];
    size_t n = c->ask.key.n + c->ask.value.n, room = replica_bundle_room(r);
    uint64_t cookie = replica_wire_cookie(g, c->cookie);

    if (!bundle_takes(c->ask.kind) || n > room / 4) { /* A long one goes without a copy. */
        return false;
    }
    if (s == NULL) {
        s = r->stages[member] = heap_alloc(r->heap, sizeof(*s));
        if (s == NULL) {
            return false;
        }
    }
    if ((r->staged >> member & 1) != 0 && (s->n != 0 || open_bundle(r, member, s))) {
        if (s->shard == g->shard && s->n < BUNDLE_MAX &&
            s->len + BUNDLE_ITEM_HEAD + PEER_ASK_HEAD_MAX + n <= room) {
            call->way = REPLICA_CALL_STAGED;
            close_item(s, cookie, g->cluster_number,
                       peer_ask_encode_head(&c->ask, s->body + s->len + BUNDLE_ITEM_HEAD),
                       c->ask.key, c->ask.value);
            return true;
        }
        if (send(r, member, s) != OK) {
            return false;
        }
    }
    r->staged |= UINT32_C(1) << member;
    s->n = 0;
    s->shard = g->shard;
    s->single.cookie = cookie;
    s->single.group = g->cluster_number;
    s->single.kind = c->ask.kind;
    s->single.needs_flush = c->ask.needs_flush;
    s->single.head_n = (uint8_t)peer_ask_encode_head(&c->ask, s->single.head);
    s->single.key = c->ask.key;
    s->single.value = c->ask.value;
    call->way = REPLICA_CALL_STAGED;
    return true;
}

void replica_bundle_cancel(struct replica *r, struct replica_call *call)
{
    struct replica_bundle *b = call->way == REPLICA_CALL_BUNDLED ? call->u.bundle : NULL;

    call->way = REPLICA_CALL_NONE;
    if (b != NULL && --b->left_n == 0 && !b->ending) {
        rpc_cancel(r->rpc, &b->call);
        bundle_free(r, b);
    }
}

/* The question has ended: an answer, or NULL. */
static void ended(struct replica *r, uint8_t member, uint64_t wire, const struct peer_answer *m)
{
    struct replica_group *g = r->groups[replica_cookie_group(wire)];

    if (g != NULL && g->place_of[member] != REPLICA_NOWHERE) {
        replica_group_answered(g, g->place_of[member], wire, m);
    }
}

/* What follows from it may be staged at once, so it is copied. */
static __attribute__((noinline)) void fail(struct replica *r, uint8_t member,
                                           const struct replica_stage *s)
{
    uint64_t cookies[BUNDLE_MAX];
    uint32_t n = s->n == 0 ? 1 : s->n;

    memcpy(cookies, s->n == 0 ? &s->single.cookie : s->cookies, n * sizeof(cookies[0]));
    for (uint32_t i = 0; i < n; i++) {
        ended(r, member, cookies[i], NULL);
    }
}

void replica_bundle_drop(struct replica *r, uint8_t member)
{
    if ((r->staged >> member & 1) != 0) {
        r->staged &= ~(UINT32_C(1) << member);
        fail(r, member, r->stages[member]);
    }
}

void replica_bundles_send(struct replica *r)
{
    while (r->staged != 0) {
        uint8_t member = (uint8_t)__builtin_ctz(r->staged);

        r->staged &= r->staged - 1;
        if (send(r, member, r->stages[member]) != OK) {
            fail(r, member, r->stages[member]);
        }
    }
}

void replica_bundle_ended(struct replica *r, const struct rpc_event *e)
{
    struct replica_bundle *b =
        (struct replica_bundle *)(uintptr_t)(e->cookie & ~REPLICA_BUNDLE_COOKIE);
    struct reader answers = {.rest = e->body, .failed = e->kind == RPC_EVENT_FAILED};
    const bool prefetches = replica_prefetch_pays(r);
    struct abd_expected run = {0};
    struct peer_answer m;

    b->ending = true;
    for (uint32_t i = 0; i < b->n; i++) {
        bool good = bundle_get_answer(&answers, &m) == OK;

        if (prefetches) {
            replica_prefetch_answer(r, &run, b->cookies + i, b->n - i);
        }
        r->requests_refused += e->kind != RPC_EVENT_FAILED && !good;
        ended(r, b->member, b->cookies[i], good ? &m : NULL);
    }
    bundle_free(r, b);
}

void replica_bundles_fini(struct replica *r)
{
    while (r->bundles != NULL) {
        bundle_free(r, r->bundles);
    }
    for (unsigned i = 0; i < CLUSTER_MAX; i++) {
        heap_free(r->heap, r->stages[i], sizeof(*r->stages[i]));
    }
}
