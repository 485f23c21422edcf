// SPDX-License-Identifier: Apache-2.0
/* What members ask, and what they answer. */
#include "common/check.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"

static NOINLINE void answer_alone(struct replica *r, const struct replica_asker *to,
                                  const struct peer_answer *a)
{
    static const struct peer_answer no_memory = {.kind = PEER_REFUSED, .err = ERR_ENCLAVE_MEMORY};
    static const struct peer_answer busy = {.kind = PEER_REFUSED, .err = ERR_BUSY};
    struct mbytes room;
    size_t len;
    enum err err;

    err = rpc_reply_begin(r->rpc, to->request, peer_answer_len(a), &room);
    if (err == ERR_ENCLAVE_MEMORY || err == ERR_BUSY) { /* RPC-24: the peer asks again. */
        a = err == ERR_BUSY || rpc_has_bulk(r->rpc) ? &busy : &no_memory;
        err = rpc_reply_begin(r->rpc, to->request, peer_answer_len(a), &room);
    }
    if (err == OK) {
        CHECK(peer_answer_encode(a, room, &len) == OK);
        rpc_reply_send(r->rpc, to->request, len);
    }
}

void replica_answer(struct replica *r, const struct replica_asker *to, const struct peer_answer *a)
{
    if (to->bundle != NULL) {
        bundle_put_answer(to->bundle, a);
    } else {
        answer_alone(r, to, a);
    }
}

/* So long a replica that leaves goes on serving its peers (MEM-14). */
static const uint64_t LEAVE_PEERS_NS = UINT64_C(200000000);

static NOINLINE void refuse(struct replica *r, const struct replica_asker *to, enum err err)
{
    replica_answer(r, to, &(struct peer_answer){.kind = PEER_REFUSED, .err = err});
}

static void answer_after_flush(struct replica *r, const struct replica_asker *to,
                               const struct peer_ask *m, uint64_t flush_by_ns)
{
    replica_hold_for_answer(r, m, &r->out.answer);
    replica_answer(r, to, &r->out.answer);
    replica_hold_for_all(r);
    if (flush_by_ns != 0 && r->out.answer.kind == PEER_APPLIED) {
        replica_flush_postpone(r, flush_by_ns);
    }
}

/* A question, alone or of a bundle. `m` is NULL if it did not parse. */
static ALWAYS_INLINE void on_question(struct replica *r, const struct replica_asker *to,
                                      uint8_t group, const struct peer_ask *m)
{
    struct abd_in in = {.kind = ABD_IN_ASK, .now_ns = r->now_ns, .ask = m};
    struct replica_group *g = NULL;
    const struct abd_out *out = &r->out;
    struct abd_question_id asker;

    if (r->is_leaving && r->now_ns - r->leaving_at_ns >= LEAVE_PEERS_NS) { /* MEM-14 */
        refuse(r, to, ERR_CLOSED);
        return;
    }
    if (group >= GROUPS_MAX || m == NULL ||
        (m->value.n > r->value_max && !m->headed && m->kind != PEER_VERDICT &&
         m->kind != PEER_PREPARE && !peer_ask_is_copy(m->kind) && !peer_ask_is_batch(m->kind)) ||
        (to->bundle != NULL && !bundle_takes(m->kind))) {
        r->requests_refused++;
        refuse(r, to, ERR_MALFORMED);
        return;
    }
    if (PLANTS_BUILT) {
        r->kinds_asked |= UINT64_C(1) << m->kind;
    }
    group = replica_local_group(r, to->user, group);
    g = group < GROUPS_MAX ? r->groups[group] : NULL;
    in.peer = g == NULL ? REPLICA_NOWHERE : g->place_of[replica_member_of(to->user)];
    if (in.peer == REPLICA_NOWHERE) {
        r->requests_strayed++;
        refuse(r, to, ERR_EPOCH);
        return;
    }
    if (peer_ask_is_copy(m->kind)) {
        replica_on_copy(g, in.peer, m, to);
        return;
    }
    if (replica_holds_back(g)) {
        refuse(r, to, ERR_BUSY);
        return;
    }
    if (peer_ask_is_batch(m->kind)) {
        if (m->kind == PEER_RANGE &&
            replica_span_scan_begin(g, to->event, m->value, CLIENT_TIMEOUT_MS_MAX,
                                    m->needs_flush)) {
            return;
        }
        in.listing = r->jobs.listing;
        asker = replica_asker_of(to->request);
        in.asker = &asker;
    }
    const bool is_held_alone = to->bundle == NULL && r->disk != NULL;
    const uint64_t flush_by_ns = is_held_alone ? replica_flush_slack(r, m) : 0;

    abd_step(g->abd, &in, &r->out);
    if (!out->have_answer) { /* It waits for the branches of a commit, or for its path. */
        CHECK(in.asker != NULL && to->bundle == NULL);
    } else if (is_held_alone) {
        answer_after_flush(r, to, m, flush_by_ns);
    } else {
        replica_answer(r, to, &out->answer);
    }
    /* Nearly always the answer is all. */
    if ((out->calls_n | out->cancels_n) != 0 || out->have_reply || out->have_lazy ||
        out->have_late_answer || out->again || r->hosted_n > 1) {
        replica_carry_out(g);
    }
}

static ALWAYS_INLINE void answer_all(struct replica *r, const struct replica_asker *to,
                                     struct reader *items)
{
    struct peer_ask *ask = &r->bundle_asks[0];
    struct bytes body;
    uint8_t group;

    for (size_t i = 0; i < BUNDLE_MAX && bundle_next(items, &group, &body); i++) {
        on_question(r, to, group, peer_ask_decode(body, ask) == OK ? ask : NULL);
    }
}

/* The same, but questions are decoded and announced some time before their turn (STORE-28). */
static NOINLINE void answer_all_looking_ahead(struct replica *r, const struct replica_asker *to,
                                              struct reader *items)
{
    struct abd_expected run = {0};
    const struct peer_ask *asks[REPLICA_ASKS_AHEAD];
    uint8_t groups[REPLICA_ASKS_AHEAD];
    size_t n = 0;

    for (size_t i = 0; i < n + STORE_AHEAD; i++) {
        const size_t at = i % REPLICA_ASKS_AHEAD, due = (i - STORE_AHEAD) % REPLICA_ASKS_AHEAD;
        struct peer_ask *ask = &r->bundle_asks[at];
        struct bytes body;

        if (i == STORE_AHEAD) {
            abd_expect_begin(&run);
        }
        asks[at] = NULL;
        if (i == n && n < BUNDLE_MAX && bundle_next(items, &groups[at], &body)) {
            asks[at] = peer_ask_decode(body, ask) == OK ? ask : NULL;
            n++;
        }
        if (asks[at] != NULL) {
            abd_expect(replica_prefetch_group(r, groups[at])->abd, &run, ask->key);
        } else if (i < n || n > STORE_AHEAD) {
            /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `ask` points into `r`. */
            abd_expect(r->any_group->abd, &run, (struct bytes){0});
        }
        if (i >= STORE_AHEAD) {
            on_question(r, to, groups[due], asks[due]);
        }
    }
}

static NOINLINE void on_bundle(struct replica *r, const struct rpc_event *e)
{
    struct reader items = {.rest = {.p = e->body.p + 1, .n = e->body.n - 1}};
    struct writer w = {.to = {.p = r->bundle_answers, .n = sizeof(r->bundle_answers)}};
    struct replica_asker to = {.request = e->request, .user = e->user, .bundle = &w};
    struct mbytes room;
    enum err err;

    if (replica_prefetch_pays(r)) {
        answer_all_looking_ahead(r, &to, &items);
    } else {
        answer_all(r, &to, &items);
    }
    r->requests_refused += !reader_done(&items);
    if (w.len == 0) {
        bundle_put_answer(&w, &(struct peer_answer){.kind = PEER_REFUSED, .err = ERR_MALFORMED});
    }
    CHECK(!w.failed);
    err = rpc_reply_begin(r->rpc, e->request, w.len, &room);
    if (err == ERR_ENCLAVE_MEMORY || err == ERR_BUSY) {
        /* They have been executed and cannot be answered: nothing that could be taken for a no. */
        r->bundle_answers[0] = UINT8_MAX;
        w.len = 1;
        err = rpc_reply_begin(r->rpc, e->request, w.len, &room);
    }
    if (err == OK) {
        memcpy(room.p, r->bundle_answers, w.len);
        if (r->disk != NULL) {
            replica_hold_for_bundle(r, e->body);
        }
        rpc_reply_send(r->rpc, e->request, w.len);
        replica_hold_for_all(r);
    }
}

/* What a member asks begins with the number of the group, or with a mark. */
void replica_on_member_request(struct replica *r, const struct rpc_event *e)
{
    const struct replica_asker to = {.request = e->request, .user = e->user, .event = e};
    struct peer_ask m;

    if (bundle_is(e->body)) {
        on_bundle(r, e);
    } else if (e->body.n == 1 + SIPHASH_KEY_LEN && e->body.p[0] == TXN_ABSENCE_MARK) {
        replica_absence_hear(r, e);
    } else if (e->body.n == 1 && e->body.p[0] == PEER_DISK_FULL_MARK) {
        replica_space_on_notice(r, e);
    } else if (e->body.n == 0 ||
               peer_ask_decode((struct bytes){e->body.p + 1, e->body.n - 1}, &m) != OK) {
        on_question(r, &to, BUNDLE_MARK, NULL);
    } else {
        if (m.kind == PEER_COLLECT) {
            replica_lazy_send(r); /* Behind its barrier they would be refused. */
        }
        if (!peer_ask_is_stage(m.kind) || !replica_stage_must_wait(r, e, &m)) {
            on_question(r, &to, e->body.p[0], &m);
        }
    }
}

/* An answer that does not parse is no vote: the call has failed. */
void replica_on_member_answer(struct replica *r, const struct rpc_event *e)
{
    struct peer_answer m;
    struct replica_group *g;
    uint8_t place;
    bool good;

    if ((e->cookie & REPLICA_ERRAND_COOKIE) == REPLICA_ERRAND_COOKIE) {
        replica_errand_ended(r, e);
        return;
    }
    if ((e->cookie & REPLICA_BUNDLE_COOKIE) == REPLICA_BUNDLE_COOKIE) {
        replica_bundle_ended(r, e);
        return;
    }
    good = e->kind != RPC_EVENT_FAILED && peer_answer_decode(e->body, &m) == OK;
    g = r->groups[replica_cookie_group(e->cookie)];
    place = g == NULL ? REPLICA_NOWHERE : g->place_of[replica_member_of(e->user)];
    r->requests_refused += e->kind != RPC_EVENT_FAILED && !good;
    if (place != REPLICA_NOWHERE) {
        replica_group_answered(g, place, e->cookie, good ? &m : NULL);
    }
}
