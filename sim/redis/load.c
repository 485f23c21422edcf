// SPDX-License-Identifier: Apache-2.0
/* Runs the gateways and connections of the Redis clients, and the faults that concern them. */
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/redis/internal.h"
#include "sim/replicas.h"

#include <inttypes.h>
#include <stdio.h>

enum { LEASE_MS = 300 }; /* Some pauses are longer. */
enum { HEALED_SWEEP_MS = 1000, LAST_SWEEP_MS = 100, CALM_START_NS = 100000000, ROUND_TRIPS = 20 };
enum { OLD_GATEWAY = 0, OTHER_USER_GATEWAY = 1 };
enum { QUIET_THINKS = 16 }; /* Beside a busy gateway, the others wait so many times longer. */

static const uint64_t MS = UINT64_C(1000000);

/* The field `a` of EVENT_REDIS; `b` is a connection or a gateway. */
enum { NEXT_PIPELINE, SEND_EXEC, HANG_UP, DEATH, CHANGE_RIGHTS, FAILURE, SUBSCRIBERS, SEARCHER };

static void schedule(struct redis_load *l, uint64_t within_ns, uint32_t what, size_t whom)
{
    struct world *w = &l->run->world;

    world_push(w, w->now_ns + 1 + prng_below(&l->prng, within_ns), EVENT_REDIS, what,
               (uint32_t)whom, NULL);
}

static void plan_next_pipeline(struct redis_load *l, struct redis_connection *c)
{
    const size_t index = (size_t)(c - l->connections);
    const bool is_quiet = l->swarm->has_busy_gateway && c->gateway != 0;
    const uint64_t period_ns = 2 * l->swarm->think_ns * (is_quiet ? QUIET_THINKS : 1);
    struct world *w = &l->run->world;

    c->waits_for_ever = false;
    if (index < l->swarm->connections_n && l->swarm->sends_together) {
        world_push(w, (w->now_ns / period_ns + 1) * period_ns, EVENT_REDIS, NEXT_PIPELINE,
                   (uint32_t)index, NULL);
    } else if (index < l->swarm->connections_n) {
        schedule(l, period_ns, NEXT_PIPELINE, index);
    }
}

/* ---- gateways ---- */

static void watch_forwarding(struct redis_load *l, const struct proxy *proxy)
{
    const struct engine_counters *n = proxy_counters(proxy);
    uint8_t gateway = 0;

    while (l->gateways[gateway] != proxy) {
        gateway++;
    }
    if (n->commands_executed_for_others > l->executed_n[gateway] ||
        (l->swarm->fails_in_chains && n->batches_linked > l->linked_n[gateway])) {
        l->executor = gateway;
        if (l->swarm->failures != 0 && prng_chance(&l->prng, l->swarm->failure_chance, 1000)) {
            schedule(l, PICK(&l->prng, 1, 4, ROUND_TRIPS) * l->run->swarm.delay_max_ns, FAILURE, 0);
        }
    }
    l->executed_n[gateway] = n->commands_executed_for_others;
    l->linked_n[gateway] = n->batches_linked;
    if (n->commands_forwarded + n->commands_executed_for_others > 0 &&
        ((l->swarm->has_old_gateway && gateway == OLD_GATEWAY) ||
         (l->swarm->has_other_user && gateway == OTHER_USER_GATEWAY))) {
        run_fault(l->run, VERDICT_WRONG, "gateway %u has exchanged commands outside of its pool",
                  gateway);
    }
}

static void after_turn(struct run *r, struct proxy *gateway)
{
    struct redis_load *l = r->redis;

    watch_forwarding(l, gateway);
    if (l->subscribers != NULL) {
        subscribers_check_memory(r, gateway);
    }
    if (l->searchers != nullptr) {
        searchers_receive(l->searchers, gateway);
    }
    /* Frequent passes would only cost time now. But pages whose marker was lost need the scrub,
     * which may take 100 periods for a user with rules (OBJ-8). */
    if (r->healed) {
        proxy_set_sweep(gateway, l->stage == REDIS_PAGES ? LAST_SWEEP_MS : HEALED_SWEEP_MS);
    }
    for (size_t i = 0; i <= l->swarm->connections_n; i++) {
        struct redis_connection *c = &l->connections[i];
        const bool was_busy = connection_is_busy(c);

        if (l->gateways[c->gateway] != gateway) {
            continue;
        }
        connection_receive(l, c);
        if (c->has_hung_up && proxy_reconnect(gateway, c->session)) {
            connection_reset(l, c);
            plan_next_pipeline(l, c);
        } else if (was_busy && !connection_is_busy(c) && !c->has_hung_up) {
            plan_next_pipeline(l, c);
        }
    }
}

void load_apply_rights(struct redis_load *l, uint8_t gateway)
{
    struct access rights = {0};

    if (redis_history_revocation(&l->history, gateway) != NULL) {
        CHECK(access_add(&rights, "scan:r") == OK);
        CHECK(access_add(&rights, "read,write,scan:rz") == OK);
        for (unsigned key = GUARDED_KEY + 1; key < MODEL_KEYS; key++) {
            char rule[ACCESS_RULE_TEXT];

            (void)snprintf(rule, sizeof(rule), "read,write,scan:r%c", key_letter(key));
            CHECK(access_add(&rights, rule) == OK);
        }
    } else if (l->swarm->shares_database) {
        CHECK(access_add(&rights, "read,write,scan:r") == OK);
    }
    if (l->swarm->has_other_user && gateway == OTHER_USER_GATEWAY) {
        CHECK(access_add(&rights, "read:other") == OK);
    }
    proxy_set_rights(l->gateways[gateway], &rights);
}

static size_t sessions_for_commands(const struct redis_swarm *d)
{
    return d->connections_n / (d->has_busy_gateway ? 1 : d->gateways_n) + 1;
}

static uint8_t extra_end(const struct redis_load *l, uint8_t gateway)
{
    return (uint8_t)(replicas_gateways_first(l->run) + l->swarm->gateways_n + gateway);
}

static void add_engine(struct redis_load *l, uint8_t gateway, const struct proxy_config *of_main)
{
    struct proxy_config config = *of_main;

    config.end = extra_end(l, gateway);
    config.sessions_n = 0;
    config.seed = prng_u64(&l->prng);
    l->extras[gateway] = proxy_open(l->run, &config);
    proxy_add_engine(l->gateways[gateway], l->extras[gateway]);
}

static void close_gateway(struct redis_load *l, uint8_t gateway)
{
    if (l->extras[gateway] != NULL) {
        proxy_close(l->extras[gateway]);
    }
    proxy_close(l->gateways[gateway]);
    l->gateways[gateway] = l->extras[gateway] = NULL;
}

void load_start_gateway(struct redis_load *l, uint8_t gateway)
{
    const struct swarm *s = &l->run->swarm;
    const struct redis_swarm *d = l->swarm;
    const struct proxy_config config = {
        .end = (uint8_t)(replicas_gateways_first(l->run) + gateway),
        .habits.timeout_ms = gateway % 2 == 0 ? s->timeout_ms_max : s->timeout_ms_min,
        .habits.pipeline = gateway == 2 ? PIPELINE_SERIAL : PIPELINE_ORDERED,
        .sessions_n = sessions_for_commands(d) + (d->has_subscribers ? SUBSCRIBERS_SESSIONS : 0) +
                      (d->searchers_jobs_n > 0 ? SEARCHERS_SESSIONS : 0),
        .memory_max = d->has_subscribers ? SUBSCRIBERS_MEMORY : 0,
        .plants = l->run->client_plants,
        .seed = prng_u64(&l->prng),
        .page_bytes = d->page_bytes,
        .large_bytes = d->large_bytes,
        .lease_ms = LEASE_MS,
        .sweep_ms = d->sweep_ms,
        .computing_us = d->computing_us,
        .never_forwards = d->has_old_gateway && gateway == OLD_GATEWAY,
        .has_leaving_clients = d->hang_up_chance > 0,
        .move_chance = d->move_chance,
        .faults = {s->txn.stall_chance, s->txn.cut_chance, s->txn.stall_ns, d->pause_chance,
                   d->pause_ns, d->skew_us},
        .after_turn = after_turn};

    if ((d->failures & FAILURE_OF_MACHINE) != 0) {
        l->run->swarm.zones.of_client[config.end - FIRST_CLIENT] = gateway;
    }
    l->gateways[gateway] = proxy_open(l->run, &config);
    if (gateway < d->extras_n) {
        add_engine(l, gateway, &config);
    }
    load_apply_rights(l, gateway);
}

static void print_counters(const struct redis_load *l, uint8_t gateway)
{
    const struct engine_counters *n = proxy_counters(l->gateways[gateway]);

    if (l->run->trace.verbose) {
        (void)printf("Gateway %u has counted: forwarded %" PRIu64 ", returned %" PRIu64
                     ", lost %" PRIu64 ", inquired %" PRIu64 "\n",
                     gateway, n->commands_forwarded, n->commands_returned, n->executors_lost,
                     n->commits_inquired);
    }
}

void load_end_gateway(struct redis_load *l, uint8_t gateway)
{
    const uint8_t end = (uint8_t)(replicas_gateways_first(l->run) + gateway);

    trace_event(&l->run->trace, l->run->world.now_ns, "gateway ends", end, gateway, 0);
    print_counters(l, gateway);
    close_gateway(l, gateway);
    replicas_replace_client(l->run, end);
    if (gateway < l->swarm->extras_n) {
        replicas_replace_client(l->run, extra_end(l, gateway));
    }
}

/* ---- faults ---- */

static void restart_gateway(struct redis_load *l, uint8_t gateway)
{
    reach_mark("failed gateway");
    load_end_gateway(l, gateway);
    load_start_gateway(l, gateway);
    if (l->searchers != nullptr) {
        searchers_reconnect(l->searchers, gateway);
    }
    for (size_t i = 0; i <= l->swarm->connections_n; i++) {
        struct redis_connection *c = &l->connections[i];

        if (c->gateway == gateway) {
            if (connection_is_busy(c) || c->has_hung_up) {
                plan_next_pipeline(l, c);
            }
            connection_reset(l, c);
        }
    }
}

static void change_rights(struct redis_load *l, uint8_t gateway)
{
    struct revocation *present = redis_history_revocation(&l->history, gateway);

    trace_event(&l->run->trace, l->run->world.now_ns, present == NULL ? "revoke" : "grant", gateway,
                0, 0);
    if (present == NULL) {
        redis_history_revoke(&l->history, gateway, l->run->world.now_ns);
    } else {
        present->until_ns = l->run->world.now_ns;
    }
    load_apply_rights(l, gateway);
}

static void hang_up(struct redis_load *l, struct redis_connection *c)
{
    if (connection_is_busy(c) && !c->has_hung_up) {
        trace_event(&l->run->trace, l->run->world.now_ns, "hang up", (size_t)(c - l->connections),
                    0, 0);
        c->has_hung_up = true;
        proxy_hang_up(l->gateways[c->gateway], c->session);
    }
}

/* The pause may be shorter than the time for which senders wait, or many times longer. */
static void stop_gateway(struct redis_load *l, uint8_t gateway)
{
    const uint64_t now_ns = l->run->world.now_ns;
    const uint64_t longest_ns = l->swarm->is_calm ? 400 * MS : PICK(&l->prng, 400, 4000) * MS;
    const uint64_t pause_ns = prng_below(&l->prng, PICK(&l->prng, 60 * MS, longest_ns));

    if (prng_chance(&l->prng, 1, 3)) {
        restart_gateway(l, gateway);
    } else if (proxy_paused_until(l->gateways[gateway]) <= now_ns) {
        trace_event(&l->run->trace, now_ns, "gateway stops", gateway, (now_ns + pause_ns) / MS, 0);
        reach_mark("failed gateway");
        proxy_pause(l->gateways[gateway], now_ns + pause_ns);
    }
}

static void cut_gateway(struct redis_load *l, uint8_t gateway, uint8_t host)
{
    const uint32_t hosts = prng_chance(&l->prng, 1, 4) ? UINT32_MAX : 1U << host;
    const uint64_t until_ns = l->run->world.now_ns + prng_below(&l->prng, 300 * MS);

    trace_event(&l->run->trace, l->run->world.now_ns, "gateway is cut", gateway, hosts,
                until_ns / MS);
    reach_mark("failed gateway");
    proxy_cut(l->gateways[gateway], hosts, until_ns);
}

/* The CAS, which the simulator has as one keeper, may be on that machine too. */
static void lose_machine(struct redis_load *l, uint8_t machine)
{
    struct run *r = l->run;
    struct replicas *c = replicas_of(r);
    const uint64_t until_ns =
        r->world.now_ns + prng_below(&l->prng, PICK(&l->prng, 100, 1500) * MS);

    if (r->world.now_ns < r->swarm.zones.cut_until_ns || members_want(r) != NULL ||
        !members_has_room_for_ghost(c, c->runs[machine])) {
        return;
    }
    if (prng_chance(&l->prng, 1, 2)) {
        trace_event(&r->trace, r->world.now_ns, "machine is cut", machine, until_ns / MS, 0);
        reach_mark("lost machine");
        r->swarm.zones.cut_zone = machine;
        r->swarm.zones.cut_until_ns = l->cut_until_ns[machine] = until_ns;
    } else {
        trace_event(&r->trace, r->world.now_ns, "machine dies", machine, until_ns / MS, 0);
        reach_mark("lost machine");
        members_end(r, c->runs[machine], false);
        c->host_down_until_ns[machine] = until_ns;
        restart_gateway(l, machine);
    }
    if (prng_chance(&l->prng, 1, 3)) {
        r->ops->keeper_away(r);
    }
}

/* Each kind of failure has its own lot, so that several can happen at once. */
static void draw_failures(struct redis_load *l)
{
    const struct redis_swarm *d = l->swarm;
    struct prng *p = &l->prng;
    const uint8_t other = (uint8_t)prng_below(p, d->gateways_n);
    const uint8_t host = (uint8_t)prng_below(p, l->run->swarm.hosts_n);

    if ((d->failures & FAILURE_OF_EXECUTOR) != 0 && prng_chance(p, 1, 2)) {
        stop_gateway(l, l->executor);
    }
    if ((d->failures & FAILURE_OF_SENDER) != 0 && prng_chance(p, 1, 8)) {
        stop_gateway(l, other);
    }
    if ((d->failures & FAILURE_OF_LINK) != 0 && prng_chance(p, 1, 2)) {
        cut_gateway(l, prng_chance(p, 1, 2) ? l->executor : other, host);
    }
    if ((d->failures & FAILURE_OF_RELAY) != 0 && l->run->swarm.dynamic && prng_chance(p, 1, 2)) {
        members_restart(l->run, host);
    }
    if ((d->failures & FAILURE_OF_MACHINE) != 0) {
        lose_machine(l, prng_chance(p, 2, 3) ? l->executor : other);
    }
}

/* ---- events ---- */

static void send_next_pipeline(struct redis_load *l, size_t index)
{
    const struct redis_swarm *d = l->swarm;
    const uint64_t soon_ns = ROUND_TRIPS * l->run->swarm.delay_max_ns;
    struct redis_connection *c = &l->connections[index];
    const size_t first = l->history.n;
    bool holds_exec;

    l->pipelines_n++;
    draw_pipeline(l, c);
    holds_exec =
        l->history.requests[l->history.n - 1].style == STYLE_MULTI && prng_chance(&l->prng, 1, 2);
    connection_send(l, c, first, holds_exec);
    if (holds_exec) {
        schedule(l, soon_ns, SEND_EXEC, index);
    }
    if (prng_chance(&l->prng, d->hang_up_chance, 1000)) {
        schedule(l, soon_ns, HANG_UP, prng_below(&l->prng, d->connections_n));
    }
    if (prng_chance(&l->prng, d->death_chance, 1000)) {
        schedule(l, soon_ns, DEATH, c->gateway);
    }
    if (prng_chance(&l->prng, d->rights_chance, 1000)) {
        schedule(l, soon_ns, CHANGE_RIGHTS, c->gateway);
    }
}

static void step_subscribers(struct redis_load *l)
{
    if (subscribers_step(l->subscribers)) {
        world_push(&l->run->world, l->run->world.now_ns + MS, EVENT_REDIS, SUBSCRIBERS, 0, NULL);
    } else {
        subscribers_close(l->subscribers);
        l->subscribers = NULL;
    }
}

static bool has_pipelines(const struct redis_load *l)
{
    return l->pipelines_n < l->swarm->pipelines_n;
}

bool redis_load_has_jobs(const struct run *r)
{
    return r->redis != NULL &&
           (has_pipelines(r->redis) || r->redis->subscribers != NULL ||
            (r->redis->searchers != nullptr && searchers_have_jobs(r->redis->searchers)));
}

void redis_load_event(struct run *r, const struct event *e)
{
    struct redis_load *l = r->redis;

    if (e->a == NEXT_PIPELINE && has_pipelines(l)) {
        send_next_pipeline(l, e->b);
    } else if (e->a == SEND_EXEC) {
        connection_send_exec(l, &l->connections[e->b]);
    } else if (e->a == HANG_UP && !r->healed) {
        hang_up(l, &l->connections[e->b]);
    } else if (e->a == DEATH && !r->healed) {
        restart_gateway(l, (uint8_t)e->b);
    } else if (e->a == CHANGE_RIGHTS && !r->healed) {
        change_rights(l, (uint8_t)e->b);
    } else if (e->a == FAILURE && !r->healed) {
        draw_failures(l);
    } else if (e->a == SUBSCRIBERS) {
        step_subscribers(l);
    } else if (e->a == SEARCHER) {
        searchers_event(l->searchers, e->b);
    }
}

/* ---- life ---- */

void redis_load_open(struct run *r)
{
    const struct redis_swarm *d = &r->swarm.redis;
    struct redis_load *l;

    if (d->gateways_n == 0) {
        return;
    }
    CHECK(r->swarm.txn.gateway_chance == 0);
    r->redis = l = zeroed(1, sizeof(*l));
    l->run = r;
    l->swarm = d;
    l->prng.state = r->seed ^ 0x7265646973;
    l->naming = (struct naming){d->shares_database ? 0 : 1, r->swarm.value_limit,
                                r->swarm.value_limit == REQUEST_LARGE_BYTES};
    for (uint32_t i = 0; i < d->gateways_n; i++) {
        load_start_gateway(l, (uint8_t)i);
    }
    if (d->has_subscribers) {
        l->subscribers = subscribers_open(r, l->gateways, d->gateways_n, sessions_for_commands(d));
        step_subscribers(l);
    }
    if (d->searchers_jobs_n > 0) {
        l->searchers =
            searchers_open(r, l->gateways, d->gateways_n, sessions_for_commands(d), SEARCHER);
    }
    for (uint32_t i = 0; i <= d->connections_n; i++) {
        struct redis_connection *c = &l->connections[i];

        c->gateway = (uint8_t)(d->has_busy_gateway && i >= d->gateways_n ? 0 : i % d->gateways_n);
        c->session = d->has_busy_gateway ? i : i / d->gateways_n;
        if (i < d->connections_n) {
            c->is_tracking = prng_chance(&l->prng, d->tracking_chance, 1000);
            world_push(&r->world, d->is_calm ? CALM_START_NS : 0, EVENT_REDIS, NEXT_PIPELINE, i,
                       NULL);
        }
    }
}

static void mark_requests(const struct redis_history *h)
{
    for (const struct request *q = h->requests; q < h->requests + h->n; q++) {
        const unsigned flags = request_flags(q);

        if (q->outcome == OUTCOME_DONE && q->style != STYLE_LONE && (flags & FORM_SCANS) != 0) {
            reach_mark("MULTI or script that scans");
        }
        if (q->outcome == OUTCOME_DONE && (flags & FORM_SLOW) != 0) {
            reach_mark("slow script");
        }
        if (q->outcome == OUTCOME_DECLINED && (flags & FORM_TOO_BIG) != 0) {
            reach_mark("MULTI or script above a limit");
        } else if (q->outcome == OUTCOME_DECLINED && q > h->requests && q[-1].is_watched) {
            reach_mark("EXEC after a watched change");
        }
    }
}

void redis_load_close(struct run *r)
{
    struct redis_load *l = r->redis;

    if (l == NULL) {
        return;
    }
    mark_requests(&l->history);
    redis_history_judge(r, &l->history);
    subscribers_close(l->subscribers);
    searchers_close(l->searchers);
    for (uint32_t i = 0; i < l->swarm->gateways_n; i++) {
        if (l->gateways[i] != NULL) {
            close_gateway(l, (uint8_t)i);
        }
    }
    free(l);
    r->redis = NULL;
}
