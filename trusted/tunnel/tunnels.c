// SPDX-License-Identifier: Apache-2.0
#include "trusted/tunnel/tunnels.h"

enum {
    BUCKETS = 64,
    QUEUE_BYTES_MAX = 256 << 10, /* FWD-4 */
    TUNNELS_PER_SESSION = 8 + POOL_LIST_MAX,
};

static const uint64_t MEMBER_NS = UINT64_C(2000000000); /* FWD-3 */
static const uint64_t SENDER_NS = UINT64_C(2000000000); /* FWD-6 */
static const uint64_t IDLE_NS = UINT64_C(120000000000);

/* A session has at most one. */
struct member {
    struct member *next;
    struct pool_member m;
    struct pool_label label;
    uint64_t heard_ns, mixed_tags;
    uint32_t session;
    bool takes_tags;
    bool is_reported; /* as silent */
};

/* It is kept until its receiver has acknowledged the push. */
struct message {
    struct message *next;
    uint64_t cookie;
    struct rpc_call call;
    size_t size;
    uint8_t body[];
};

struct tunnel_end {
    uint32_t session;
    struct message *queue; /* of the messages for this end */
    size_t queued_bytes;
    uint64_t accepted_n;
};

enum { SENDER, EXECUTOR };

struct tunnel {
    struct tunnel *next;
    uint64_t id;
    uint64_t heard_ns; /* from the sender */
    struct tunnel_end ends[2];
    bool is_closed;
};

struct tunnels {
    struct heap *heap;
    struct tunnels_port port;
    size_t used, budget;
    uint64_t now_ns, pushes_n;
    struct member *members;
    struct tunnel *buckets[BUCKETS];
};

/* The second half of the budget is for what `is_urgent`, so that a few tunnels with long queues do
 * not stop the others. */
static void *take(struct tunnels *all, size_t size, bool is_urgent)
{
    void *p =
        all->used + size <= all->budget / (is_urgent ? 1 : 2) ? heap_alloc(all->heap, size) : NULL;

    all->used += p != NULL ? size : 0;
    return p;
}

static void give(struct tunnels *all, void *p, size_t size)
{
    all->used -= size;
    heap_free(all->heap, p, size);
}

static bool has_session(const struct tunnels *all, uint32_t session)
{
    return all->port.rules(all->port.arg, session) != NULL;
}

/* FWD-2. This is false if a session has ended. */
static bool have_same_rules(const struct tunnels *all, uint32_t a, uint32_t b)
{
    const struct access *of_a = all->port.rules(all->port.arg, a);
    const struct access *of_b = all->port.rules(all->port.arg, b);

    return of_a != NULL && of_b != NULL && memcmp(of_a, of_b, sizeof(*of_a)) == 0;
}

/* ---- pools, FWD-3 ---- */

static bool is_in_pool(const struct tunnels *all, const struct member *other, uint32_t session,
                       struct pool_label label)
{
    return pool_label_equal(other->label, label) && have_same_rules(all, other->session, session);
}

/* Also forgets the members whose time is over. NULL: the asker is no member. */
static struct member *renew(struct tunnels *all, uint32_t session, const struct tunnel_request *m)
{
    struct member *own = NULL;

    for (struct member **at = &all->members, *x; (x = *at) != NULL;) {
        if (x->session == session ? !pool_member_is_same(x->m, m->member)
                                  : all->now_ns - x->heard_ns > MEMBER_NS) {
            *at = x->next;
            give(all, x, sizeof(*x));
        } else {
            own = x->session == session ? x : own;
            at = &x->next;
        }
    }
    if (own == NULL && m->member.joined != 0 && (own = take(all, sizeof(*own), false)) != NULL) {
        *own = (struct member){.next = all->members, .session = session};
        all->members = own;
    }
    if (own != NULL) {
        own->m = m->member;
        own->label = m->label;
        own->takes_tags = m->takes_tags;
        own->mixed_tags = m->mixed_tags;
        own->heard_ns = all->now_ns;
    }
    return own;
}

/* FWD-13 */
static void list_executors_for_tags(const struct tunnels *all, uint32_t session,
                                    struct pool_label label, struct writer *answer)
{
    struct pool_list list = {0};
    uint64_t mixed_tags = 0;

    for (const struct member *x = all->members; x != NULL; x = x->next) {
        if (is_in_pool(all, x, session, label)) {
            mixed_tags |= x->mixed_tags;
            if (x->takes_tags && !x->is_reported) {
                pool_list_add(&list, x->m);
            }
        }
    }
    put_u64(answer, mixed_tags);
    for (uint32_t i = 0; i < list.n; i++) {
        pool_member_put(answer, list.members[i]);
    }
}

static void find_executor(struct tunnels *all, uint32_t session, const struct tunnel_request *m,
                          struct writer *answer)
{
    const struct member *own = renew(all, session, m);
    struct pool_member oldest = {0};

    for (struct member *x = all->members; x != NULL; x = x->next) {
        const bool is_silent = pool_member_is_same(x->m, m->silent);

        if ((is_silent || pool_member_is_older(x->m, oldest)) &&
            is_in_pool(all, x, session, m->label)) {
            x->is_reported |= is_silent;
            oldest = x->is_reported ? oldest : x->m;
        }
    }
    pool_member_put(answer, oldest);
    put_u8(answer, own != NULL && own->is_reported);
    list_executors_for_tags(all, session, m->label, answer);
}

/* ---- messages, FWD-4 ---- */

static enum err accept_message(struct tunnels *all, struct tunnel *t, struct tunnel_end *to,
                               struct bytes body)
{
    const size_t size = sizeof(struct message) + body.n;
    struct message *m =
        to->queued_bytes + size > QUEUE_BYTES_MAX ? NULL : take(all, size, to->queue == NULL);
    struct rpc_question q = {.head = {TUNNEL_PUSH}, .head_len = 1};

    if (m == NULL) {
        return ERR_BUSY;
    }
    q.cookie = TUNNELS_COOKIE | (++all->pushes_n * BUCKETS + t->id % BUCKETS);
    *m = (struct message){.next = to->queue, .cookie = q.cookie, .size = size};
    q.value = (struct bytes){memcpy(m->body, body.p, body.n), body.n};
    if (!all->port.push(all->port.arg, to->session, &q, &m->call)) {
        give(all, m, size);
        return ERR_BUSY;
    }
    to->queue = m;
    to->queued_bytes += size;
    to->accepted_n++;
    return OK;
}

static void remove_message(struct tunnels *all, struct tunnel_end *of, struct message **at)
{
    struct message *m = *at;

    *at = m->next;
    of->queued_bytes -= m->size;
    give(all, m, m->size);
}

static void drop_queue(struct tunnels *all, struct tunnel_end *of)
{
    while (of->queue != NULL) {
        if (all->port.cancel != NULL) {
            all->port.cancel(all->port.arg, &of->queue->call);
        }
        remove_message(all, of, &of->queue);
    }
}

/* ---- tunnels ---- */

static struct tunnel **find_tunnel(struct tunnels *all, uint64_t id)
{
    struct tunnel **at = &all->buckets[id % BUCKETS];

    while (*at != NULL && (*at)->id != id) {
        at = &(*at)->next;
    }
    return at;
}

static void remove_tunnel(struct tunnels *all, struct tunnel **at)
{
    struct tunnel *t = *at;

    *at = t->next;
    drop_queue(all, &t->ends[SENDER]);
    drop_queue(all, &t->ends[EXECUTOR]);
    give(all, t, sizeof(*t));
}

/* Removes the tunnels that their senders have left, and counts those of one session. */
static size_t sweep(struct tunnels *all, uint32_t session)
{
    size_t n = 0;

    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct tunnel **at = &all->buckets[i], *t; (t = *at) != NULL;) {
            if (!has_session(all, t->ends[SENDER].session) || all->now_ns - t->heard_ns > IDLE_NS ||
                (t->is_closed && t->ends[SENDER].queue == NULL)) {
                remove_tunnel(all, at);
            } else {
                n += t->ends[SENDER].session == session;
                at = &t->next;
            }
        }
    }
    return n;
}

static enum err open_tunnel(struct tunnels *all, uint32_t session, const struct tunnel_request *m,
                            struct bytes body)
{
    const struct member *x = all->members;
    struct tunnel **at, *t;

    while (x != NULL && (x->m.id != m->member.id || !is_in_pool(all, x, session, m->label))) {
        x = x->next;
    }
    if (x == NULL || x->session == session) {
        return ERR_NOT_FOUND;
    }
    if (sweep(all, session) >= TUNNELS_PER_SESSION || *(at = find_tunnel(all, m->tunnel)) != NULL ||
        (t = take(all, sizeof(*t), false)) == NULL) {
        return ERR_BUSY;
    }
    *t = (struct tunnel){.id = m->tunnel,
                         .heard_ns = all->now_ns,
                         .ends = {{.session = session}, {.session = x->session}}};
    *at = t;
    if (accept_message(all, t, &t->ends[EXECUTOR], body) != OK) {
        remove_tunnel(all, at);
        return ERR_BUSY;
    }
    return OK;
}

enum err tunnels_serve(struct tunnels *all, uint64_t now_ns, uint32_t session, struct bytes request,
                       struct writer *answer)
{
    struct tunnel_request m;
    struct tunnel *t;
    bool is_sender;

    all->now_ns = now_ns;
    TRY(tunnel_request_decode(request, &m));
    if (m.op == TUNNEL_FIND) {
        find_executor(all, session, &m, answer);
        return OK;
    }
    if (m.op == TUNNEL_OPEN) {
        return open_tunnel(all, session, &m, request);
    }
    t = *find_tunnel(all, m.tunnel);
    is_sender = t != NULL && t->ends[SENDER].session == session;
    if (m.op == TUNNEL_CLOSE && is_sender) { /* FWD-6 */
        t->is_closed = true;
        drop_queue(all, &t->ends[EXECUTOR]);
        put_u64(answer, t->ends[SENDER].accepted_n);
        return OK;
    }
    if (m.op == TUNNEL_CLOSE || t == NULL || t->is_closed ||
        (!is_sender && t->ends[EXECUTOR].session != session) ||
        !have_same_rules(all, t->ends[SENDER].session, t->ends[EXECUTOR].session)) {
        return ERR_NOT_FOUND;
    }
    t->heard_ns = is_sender ? now_ns : t->heard_ns;
    if (now_ns - t->heard_ns > SENDER_NS) { /* The sender may have told its clients of a failure. */
        return ERR_NOT_FOUND;
    }
    return accept_message(all, t, &t->ends[is_sender ? EXECUTOR : SENDER], request);
}

void tunnels_pushed(struct tunnels *all, uint64_t cookie)
{
    for (struct tunnel *t = all->buckets[cookie % BUCKETS]; t != NULL; t = t->next) {
        for (struct tunnel_end *end = t->ends; end < t->ends + 2; end++) {
            for (struct message **at = &end->queue; *at != NULL; at = &(*at)->next) {
                if ((*at)->cookie == cookie) {
                    remove_message(all, end, at);
                    return;
                }
            }
        }
    }
}

struct tunnels *tunnels_new(struct heap *heap, size_t budget, const struct tunnels_port *port)
{
    struct tunnels *all = heap_zalloc(heap, sizeof(*all));

    if (all != NULL) {
        all->heap = heap;
        all->budget = budget;
        all->port = *port;
    }
    return all;
}

void tunnels_free(struct tunnels *all)
{
    if (all == NULL) {
        return;
    }
    all->port.cancel = NULL;
    for (size_t i = 0; i < BUCKETS; i++) {
        while (all->buckets[i] != NULL) {
            remove_tunnel(all, &all->buckets[i]);
        }
    }
    for (struct member *x; (x = all->members) != NULL; give(all, x, sizeof(*x))) {
        all->members = x->next;
    }
    heap_free(all->heap, all, sizeof(*all));
}
