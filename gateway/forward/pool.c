// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-2 and FWD-3: a user registers with the voters, which name the member of its pool that has the
 * lowest rank. Ranks are counters and not times, so that no gateway's clock can make it the
 * executor. A member joins as a candidate, behind everybody, and then takes a rank just above that
 * of the executor that it finds.
 */
#include "common/level.h"
#include "gateway/forward/internal.h"

enum { ASK_MS = 500, ANSWER_LASTS_MS = 1200, MEMBER_MS = 10000 };

enum {
    AVOIDED_MS = 3000, /* By then the voters have forgotten a member that has ended. */
    WITHOUT_TAGS_MS = 60000,
};

/* It is part of the label, because gateways of two versions would misread each other's records. */
enum { TUNNEL_VERSION = 4 };

/* Candidates have this and more as their `joined`. */
static const uint64_t CANDIDATE = UINT64_C(1) << 63;

/* ---- the label ---- */

static uint64_t mix(const uint8_t *secret, uint64_t hash, struct bytes more)
{
    const uint64_t words[] = {hash, siphash(secret, more)};

    return siphash(secret, (struct bytes){(const uint8_t *)words, sizeof(words)});
}

/* Releases whose commands differ get different labels, so no executor misreads a command. */
static uint64_t label_word(const struct forwarding *f, uint64_t hash)
{
    const struct command_table *table = &f->engine->table;
    const struct pool *p = &f->pool;

    hash = mix(p->secret, hash, (struct bytes){(const uint8_t[]){TUNNEL_VERSION}, 1});
    hash = mix(p->secret, hash, (struct bytes){(const uint8_t *)&p->access, sizeof(p->access)});
    hash = mix(p->secret, hash, (struct bytes){p->denied.bits, sizeof(p->denied.bits)});
    if (p->has_default_timeout) { /* Steps run with the executor's timeout. */
        hash = mix(p->secret, hash, word_of("waits"));
    }
    for (size_t i = 0; i < table->n; i++) {
        hash = mix(p->secret, hash, word_of(table->rows[i].command->name));
        hash = mix(p->secret, hash, word_of(table->rows[i].command->syntax));
    }
    return hash;
}

bool pool_is_current(const struct forwarding *f)
{
    const struct pool *p = &f->pool;

    return f->user->may_forward &&
           memcmp(&p->access, &f->user->copied.access, sizeof(p->access)) == 0 &&
           memcmp(&p->denied, &f->user->copied.denied, sizeof(p->denied)) == 0 &&
           p->has_default_timeout == f->user->has_default_timeout &&
           memcmp(p->secret, f->engine->pool_secret, sizeof(p->secret)) == 0;
}

/* ---- answers ---- */

/* Whether the voter has left a question unanswered for longer than it should take. */
static bool is_mute(const struct forwarding *f, const struct pool_voter *v)
{
    return v->is_mute ||
           (v->find.call.is_pending && f->engine->now_us - v->asked_us >= forwarding_search_us(f));
}

static bool is_avoided(const struct pool *p, struct pool_member m)
{
    for (uint32_t i = 0; i < p->avoided.n; i++) {
        if (pool_member_is_same(m, p->avoided.members[i])) {
            return true;
        }
    }
    return pool_member_is_same(m, p->silent);
}

const struct pool_member *pool_find_executor(const struct pool *p, uint64_t id)
{
    for (uint32_t i = 0; id != p->executor.id && i < p->for_tags.n; i++) {
        if (p->for_tags.members[i].id == id) {
            return &p->for_tags.members[i];
        }
    }
    return id == p->executor.id ? &p->executor : NULL;
}

static void take_answer(struct pool *p, const struct pool_voter *v)
{
    if (!pool_member_is_same(v->oldest, p->silent) &&
        pool_member_is_older(v->oldest, p->executor)) {
        p->executor = v->oldest;
    }
    for (uint32_t i = 0; i < v->for_tags.n; i++) {
        if (!is_avoided(p, v->for_tags.members[i])) {
            pool_list_add(&p->for_tags, v->for_tags.members[i]);
        }
    }
    p->mixed.of_pool |= v->mixed_tags;
}

static void choose_executor(struct forwarding *f)
{
    struct pool *p = &f->pool;

    p->executor = (struct pool_member){0};
    p->for_tags.n = 0;
    p->mixed.of_pool = 0;
    if (f->engine->now_ms >= p->avoided_until_ms) {
        p->avoided.n = 0;
    }
    for (const struct pool_voter *v = p->voters; v < p->voters + CLUSTER_MAX; v++) {
        if (p->self.joined != 0 && !is_mute(f, v) &&
            f->engine->now_ms - v->answered_ms < ANSWER_LASTS_MS) {
            take_answer(p, v);
        }
    }
    f->user->scrubs_ledgers = !pool_has_other_executor(p);
    f->engine->are_batches_due = true;
}

static void begin_search(struct forwarding *f)
{
    f->pool.search_began_us = f->engine->now_us;
    f->pool.ask_at_ms = f->engine->now_ms;
    engine_wake_at(f->engine, f->pool.ask_at_ms);
}

bool pool_is_searching(const struct forwarding *f)
{
    const struct pool *p = &f->pool;
    bool is_asking = p->ask_at_ms <= f->engine->now_ms;

    if (p->self.joined == 0 || f->engine->now_us - p->search_began_us >= forwarding_search_us(f)) {
        return false;
    }
    for (const struct pool_voter *v = p->voters; v < p->voters + CLUSTER_MAX; v++) {
        is_asking |= v->find.call.is_pending && !is_mute(f, v);
    }
    return is_asking;
}

/* While the executor is another candidate, this one waits until that has taken its rank. */
static void take_rank(struct forwarding *f)
{
    struct pool *p = &f->pool;

    if (p->self.joined < CANDIDATE || p->executor.id == 0 || pool_is_searching(f) ||
        (!pool_has_other_executor(p) && !pool_member_is_same(p->executor, p->self)) ||
        (pool_has_other_executor(p) && p->executor.joined >= CANDIDATE / 2)) {
        return;
    }
    if (pool_has_other_executor(p) && p->executor.joined > p->last_rank) {
        p->last_rank = p->executor.joined;
    }
    p->self.joined = ++p->last_rank;
    if (!pool_has_other_executor(p)) {
        p->ask_at_ms = f->engine->now_ms; /* Until the voters know, a candidate can displace it. */
    }
}

static void join(struct forwarding *f)
{
    if (f->pool.self.joined != 0) { /* It was too slow, or has lost its nearest replica. */
        f->pool.takes_tags_from_ms = f->engine->now_ms + WITHOUT_TAGS_MS;
    }
    f->pool.self.joined = CANDIDATE + ++f->pool.last_rank;
    if (planted(f->engine->plants, GATEWAY_PLANT_RANKS_BY_CLOCK)) {
        f->pool.self.joined = (uint64_t)f->engine->unix_us;
    }
    for (size_t i = 0; i < CLUSTER_MAX; i++) {
        f->pool.voters[i].oldest = (struct pool_member){0};
    }
    begin_search(f);
}

static void on_found(struct relay_call *call, enum err status, struct bytes answer)
{
    struct pool_voter *v = (struct pool_voter *)call;
    struct forwarding *f = v->find.owner;
    struct reader r = {.rest = answer};
    const struct pool_member oldest = pool_member_get(&r);
    const bool was_reported = get_u8(&r) != 0;

    v->mixed_tags = r.rest.n != 0 ? get_u64(&r) : 0;
    for (v->for_tags.n = 0; r.rest.n != 0 && !r.failed;) {
        pool_list_add(&v->for_tags, pool_member_get(&r));
    }
    v->is_mute = status != OK || !reader_done(&r);
    if (v->is_mute) {
        return;
    }
    /* Several voters may report the same silence. A user joins again only for the first. */
    if (was_reported && f->pool.self.joined != 0 && v->asked_joined == f->pool.self.joined) {
        join(f);
    }
    v->oldest = oldest;
    v->answered_ms = f->engine->now_ms;
    v->took_us = f->engine->now_us - v->asked_us;
    choose_executor(f);
}

/* ---- questions ---- */

/* The place of `node` if that is among the best voters that answer, else of the first such one. */
static uint32_t choose_place(const struct forwarding *f, const struct relay_view *view,
                             uint32_t best, uint32_t node)
{
    uint32_t places = view->able, chosen = CLUSTER_MAX;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        places &= is_mute(f, &f->pool.voters[i]) ? ~(UINT32_C(1) << i) : UINT32_MAX;
    }
    places = (places & best) != 0 ? places & best : places;
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        if ((places >> i & 1) != 0 && (chosen == CLUSTER_MAX || view->nodes[i] == node)) {
            chosen = i;
        }
    }
    return chosen;
}

/* The executor's nearest voter relays its tunnels, so that a step crosses between zones only
 * once. */
uint32_t pool_choose_relay(const struct forwarding *f, struct pool_member executor)
{
    struct relay_view view;

    f->engine->relay_driver->view(f->user, &view);
    return choose_place(f, &view, view.able, executor.node);
}

/* Members that join together do not yet see each other. So they ask again soon. */
static uint64_t ask_interval_ms(const struct forwarding *f)
{
    const uint64_t age_us = f->engine->now_us - f->pool.search_began_us;
    const uint64_t least_us = forwarding_search_us(f);
    const uint64_t ms = (age_us > least_us ? age_us : least_us) / 1000 + 1;

    return ms < ASK_MS ? ms : ASK_MS;
}

static void ask_voter(struct forwarding *f, uint32_t place)
{
    struct pool *p = &f->pool;
    const struct tunnel_request m = {.op = TUNNEL_FIND,
                                     .label = p->label,
                                     .member = p->self,
                                     .silent = p->silent,
                                     .takes_tags = f->engine->now_ms >= p->takes_tags_from_ms,
                                     .mixed_tags = tags_mixed_here(f)};

    control_call_start(f, place, &m, &p->voters[place].find);
}

/* While slow disks hold up all writes, the replica that seems nearest changes all the time, and
 * each new executor would need new ledgers. The pool's own requests wait for no disk. So the user
 * keeps its node as long as that answers them about as fast as any other. */
static bool keeps_its_node(const struct forwarding *f, const struct relay_view *view)
{
    const struct pool *p = &f->pool;
    const uint32_t place = choose_place(f, view, view->able, p->self.node);

    if (place == CLUSTER_MAX || view->nodes[place] != p->self.node ||
        p->voters[place].answered_ms == 0) {
        return false;
    }
    for (const struct pool_voter *v = p->voters; v < p->voters + CLUSTER_MAX; v++) {
        if (v->answered_ms != 0 && !is_mute(f, v) && 2 * v->took_us < p->voters[place].took_us) {
            return false;
        }
    }
    return true;
}

static void ask_voters(struct forwarding *f)
{
    const uint64_t now_ms = f->engine->now_ms;
    struct pool *p = &f->pool;
    struct relay_view view;
    uint32_t nearest;

    f->engine->relay_driver->view(f->user, &view);
    nearest =
        choose_place(f, &view, keeps_its_node(f, &view) ? view.able : view.near, p->self.node);
    p->nearest = nearest < CLUSTER_MAX ? &p->voters[nearest] : NULL;
    /* A gateway without a local replica commits slowly. It joins again, so that another becomes the
     * executor. */
    if (nearest < CLUSTER_MAX && view.nodes[nearest] != p->self.node) {
        if (p->self.node != 0 && p->self.joined != 0) {
            join(f);
        }
        p->self.node = view.nodes[nearest];
    }
    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        struct pool_voter *v = &p->voters[place];

        v->node = view.nodes[place];
        if ((view.able >> place & 1) != 0) {
            v->asked_us = v->find.call.is_pending ? v->asked_us : f->engine->now_us;
            v->asked_joined = p->self.joined;
            v->find.call.done = on_found;
            v->find.owner = f;
            ask_voter(f, place);
        } else {
            v->oldest = (struct pool_member){0};
            v->is_mute = true;
        }
    }
    p->asked_ms = now_ms;
    p->ask_at_ms = now_ms + ask_interval_ms(f);
}

void pool_stay(struct forwarding *f)
{
    struct pool *p = &f->pool;

    if (p->self.id == 0 && f->user->may_forward) {
        p->access = f->user->copied.access;
        p->denied = f->user->copied.denied;
        p->has_default_timeout = f->user->has_default_timeout;
        memcpy(p->secret, f->engine->pool_secret, sizeof(p->secret));
        p->label = (struct pool_label){{label_word(f, 0), label_word(f, 1)}};
        p->self.id = forwarding_draw(f);
    }
    if (p->self.id != 0 && p->self.joined == 0) {
        join(f);
    }
    p->member_until_ms = f->engine->now_ms + user_period_ms(f->user, MEMBER_MS);
}

void pool_refresh(struct forwarding *f)
{
    struct pool *p = &f->pool;
    const uint64_t at_ms = p->asked_ms + forwarding_patience_ms(f);

    p->ask_at_ms = at_ms < p->ask_at_ms ? at_ms : p->ask_at_ms;
    engine_wake_at(f->engine, p->ask_at_ms);
}

void pool_report_silent(struct forwarding *f, struct pool_member m)
{
    f->pool.silent = m;
    pool_list_add(&f->pool.avoided, m);
    f->pool.avoided_until_ms = f->engine->now_ms + AVOIDED_MS;
    choose_executor(f);
    begin_search(f);
}

static void withdraw(struct forwarding *f)
{
    if (f->pool.self.joined != 0) {
        f->pool.self.joined = 0;
        ask_voters(f);
        choose_executor(f);
    }
}

void pool_leave(struct forwarding *f)
{
    withdraw(f);
    f->pool.self.id = 0;
}

/* Whether its nearest voter has fallen silent since it has last asked. */
static bool has_lost_its_node(const struct forwarding *f)
{
    const struct pool_voter *v = f->pool.nearest;

    return v != NULL && is_mute(f, v);
}

/* Whether the executor is beside the one that was reported, and their voter is silent too. Their
 * zone is then probably lost, and waiting for each of its gateways in turn would add up. */
static bool is_executor_in_lost_zone(const struct forwarding *f, struct pool_member executor)
{
    const struct pool *p = &f->pool;

    if (executor.id == 0 || executor.id == p->self.id || p->silent.id == 0 ||
        executor.node != p->silent.node || pool_is_searching(f)) {
        return false;
    }
    for (const struct pool_voter *v = p->voters; v < p->voters + CLUSTER_MAX; v++) {
        if (v->node == executor.node) {
            return is_mute(f, v);
        }
    }
    return false;
}

void pool_tick(struct forwarding *f)
{
    struct pool *p = &f->pool;

    if (f->engine->now_ms >= p->member_until_ms) {
        withdraw(f);
    }
    if (p->self.joined == 0) {
        return;
    }
    for (uint32_t i = 0; i < p->for_tags.n; i++) {
        if (is_executor_in_lost_zone(f, p->for_tags.members[i])) {
            pool_list_add(&p->avoided, p->for_tags.members[i]);
        }
    }
    if (is_executor_in_lost_zone(f, p->executor)) {
        pool_report_silent(f, p->executor);
    }
    take_rank(f);
    if (f->engine->now_ms >= p->ask_at_ms || has_lost_its_node(f)) {
        ask_voters(f);
    }
    choose_executor(f);
    engine_wake_at(f->engine, pool_is_searching(f) ? f->engine->now_ms + 1 : p->ask_at_ms);
}

void pool_fini(struct forwarding *f)
{
    for (size_t i = 0; i < CLUSTER_MAX; i++) {
        relay_call_cancel(f, &f->pool.voters[i].find.call);
    }
}
