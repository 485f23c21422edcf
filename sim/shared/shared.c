// SPDX-License-Identifier: Apache-2.0
#include "sim/shared/shared.h"

#include "client/txn/txn.h"
#include "sim/grow.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <stdio.h>

static const uint64_t MS = UINT64_C(1000000);

enum {
    ZONES = 3,
    HOP_NS = 20000,
    ZONE_DISTANCE_NS = SHARED_RTT_NS - 2 * HOP_NS, /* Two hops come on top. */
    TIMEOUT_MS = 900,                              /* of native clients */
    AUDIT_TIMEOUT_MS = 20000,
    SWEEP_MS = 1000,
    TRUE_TIME_MS = 86400000, /* It leaves room for clocks that are behind. */
    IN_FLIGHT_MAX = 2048,
    NO_GATEWAY = SHARED_INSTANCES,
};

enum client_state {
    CLIENT_IDLE,      /* It writes its next request at `due_ns`. */
    CLIENT_SENDING,   /* The request reaches the gateway then. */
    CLIENT_WAITING,   /* The gateway has it. */
    CLIENT_RECEIVING, /* The reply reaches the client then. */
    CLIENT_GONE,
};

struct client {
    struct workload_client workload;
    struct workload_request request;
    struct reply text;
    enum client_state state;
    uint32_t gateway;
    uint64_t began_ns, due_ns;
    bool has_succeeded;
};

struct gateway {
    struct proxy *proxy; /* NULL: it is a native client, or was killed. */
    bool is_disturbed, is_revoked;
    struct engine_counters before; /* When shared_run began. */
};

struct shared {
    struct shared_setup setup;
    struct trips *trips;
    struct run *run;
    struct prng prng;
    struct tally tally;
    struct allocator allocator;
    struct memory memory;
    struct gateway gateways[SHARED_INSTANCES];
    struct client *clients;
    uint32_t only_gateway; /* Unless it is NO_GATEWAY, other gateways' clients begin nothing. */
    bool is_closing;
    /* These belong to one call of shared_run. */
    struct shared_result result;
    uint32_t done_n[SHARED_INSTANCES];
    uint64_t *latencies_ns;
    size_t latencies_n, latencies_cap;
};

static uint64_t now_ns(const struct shared *s)
{
    return s->run->world.now_ns;
}

/* ---- clients ---- */

static size_t session_of(const struct shared *s, const struct client *c)
{
    return c->workload.number / s->setup.gateways_n;
}

static bool is_native(const struct shared *s, uint32_t gateway)
{
    return gateway >= s->setup.gateways_n - s->setup.native_n;
}

static bool is_measured(const struct shared *s, const struct client *c)
{
    return !s->gateways[c->gateway].is_disturbed;
}

static uint64_t draw_hop_ns(struct shared *s, const struct client *c)
{
    const bool crosses_zones = s->setup.is_far && c->workload.number % ZONES != 0;

    return HOP_NS / 2 + prng_below(&s->prng, HOP_NS) + s->setup.client_delay_ns +
           (crosses_zones ? ZONE_DISTANCE_NS / 2 : 0);
}

static void enter_state(struct shared *s, struct client *c, enum client_state state,
                        uint64_t due_ns)
{
    c->state = state;
    c->due_ns = due_ns > now_ns(s) ? due_ns : now_ns(s);
    trips_wake_at(s->trips, c->due_ns);
}

static void write_request(struct shared *s, struct client *c)
{
    struct workload_writer w = {&c->text, &s->tally, &s->prng, .client = &c->workload};

    if (s->is_closing || s->gateways[c->gateway].is_revoked ||
        (s->only_gateway != NO_GATEWAY && c->gateway != s->only_gateway)) {
        c->state = CLIENT_GONE;
        return;
    }
    workloads[s->setup.workload].next(&w);
    c->request = w.request;
    c->began_ns = now_ns(s) + (c->request.follows_work ? SHARED_RTT_NS : 0);
    enter_state(s, c, CLIENT_SENDING, c->began_ns + draw_hop_ns(s, c));
}

static void take_last_reply(struct shared *s, struct client *c, struct bytes reply)
{
    const struct resp_token first = resp_first(reply);
    enum tally_outcome outcome = TALLY_DONE;

    if (first.kind == '-') {
        outcome = memmem(reply.p, reply.n, "INDETERMINATE", strlen("INDETERMINATE")) != NULL
                      ? TALLY_UNKNOWN
                      : TALLY_FAILED;
        if (is_measured(s, c) && s->result.errors_n++ == 0) {
            (void)snprintf(s->result.first_error, SHARED_ERROR_MAX, "%.*s", (int)first.text.n,
                           (const char *)first.text.p);
        }
    }
    c->has_succeeded = outcome == TALLY_DONE;
    tally_record(&s->tally, &c->request.effect, outcome, reply);
    workload_take_reply(&c->workload, reply);
    enter_state(s, c, CLIENT_RECEIVING, now_ns(s) + draw_hop_ns(s, c));
}

/* Spells the answer of a native increment as a gateway would. */
static void on_native_answer(void *context, size_t user, enum err status, struct bytes value)
{
    struct shared *s = context;
    char reply[SHARED_ERROR_MAX];
    const int n =
        status == OK
            ? snprintf(reply, sizeof(reply), ":%.*s\r\n", (int)value.n, (const char *)value.p)
            : snprintf(reply, sizeof(reply), "-%s native status %d\r\n",
                       status == ERR_INDETERMINATE ? "INDETERMINATE" : "ERR", (int)status);

    take_last_reply(s, &s->clients[user], (struct bytes){(const uint8_t *)reply, (size_t)n});
}

static void deliver_request(struct shared *s, struct client *c)
{
    struct proxy *proxy = s->gateways[c->gateway].proxy;
    const struct core_request increment = {
        .op = CLIENT_RMW,
        .rmw = CLIENT_RMW_INCR,
        .delta = 1,
        .timeout_ms = TIMEOUT_MS,
        .user = c->workload.number,
        .key = {(const uint8_t *)WORKLOAD_COUNTER_KEY, sizeof(WORKLOAD_COUNTER_KEY) - 1}};

    c->state = CLIENT_WAITING;
    if (is_native(s, c->gateway)) {
        trips_submit(s->trips, c->gateway, &increment,
                     (struct trips_listener){on_native_answer, s});
    } else {
        buffer_append(&proxy_requests(proxy)->buffer, buffer_bytes(&c->text.buffer));
        proxy_send(proxy, session_of(s, c));
    }
    buffer_clear(&c->text.buffer);
}

static void read_replies(struct shared *s, struct client *c)
{
    struct buffer *replies = proxy_replies(s->gateways[c->gateway].proxy, session_of(s, c));
    struct bytes rest = buffer_bytes(replies), reply;

    while (resp_take_value(&rest, &reply)) {
        CHECK(c->request.replies_n > 0);
        if (--c->request.replies_n == 0) {
            take_last_reply(s, c, reply);
        }
    }
    if (rest.n < buffer_length(replies)) {
        buffer_drop(replies, buffer_length(replies) - rest.n);
    }
}

static void note_latency(struct shared *s, const struct client *c)
{
    s->latencies_ns =
        grow(s->latencies_ns, s->latencies_n, &s->latencies_cap, sizeof(*s->latencies_ns));
    s->latencies_ns[s->latencies_n++] = now_ns(s) - c->began_ns;
}

static void end_request(struct shared *s, struct client *c)
{
    if (is_measured(s, c)) {
        note_latency(s, c);
        s->result.requests_n++;
        s->done_n[c->workload.number % SHARED_INSTANCES] +=
            c->has_succeeded && (c->request.ends_job || !workloads[s->setup.workload].has_jobs);
    }
    enter_state(s, c, CLIENT_IDLE, c->began_ns + SHARED_RTT_NS);
}

/* Serves all clients, and lets time pass until the next event. Returns whether any is left. */
static bool step(struct shared *s)
{
    bool has_clients = false;

    for (struct client *c = s->clients; c < s->clients + s->setup.clients_n; c++) {
        const bool is_due = c->due_ns <= now_ns(s);

        if (c->state == CLIENT_WAITING && !is_native(s, c->gateway)) {
            read_replies(s, c);
        } else if (c->state == CLIENT_IDLE && is_due) {
            write_request(s, c);
        } else if (c->state == CLIENT_SENDING && is_due) {
            deliver_request(s, c);
        } else if (c->state == CLIENT_RECEIVING && is_due) {
            end_request(s, c);
        }
        has_clients = has_clients || c->state != CLIENT_GONE;
    }
    trips_step(s->trips);
    return has_clients;
}

/* ---- figures ---- */

static int compare_times(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static double percentile(const struct shared *s, size_t percent)
{
    const size_t index = (s->latencies_n - 1) * percent / 100;

    return (double)s->latencies_ns[index] / (double)SHARED_RTT_NS;
}

static void sum_up_clients(struct shared *s, uint32_t trips)
{
    struct shared_result *r = &s->result;
    uint32_t done_n = 0, least_n = UINT32_MAX, instances_n = 0;

    for (const struct client *c = s->clients; c < s->clients + s->setup.clients_n; c++) {
        if (is_measured(s, c) && c->state == CLIENT_WAITING) {
            note_latency(s, c);
        }
    }
    if (s->latencies_n > 0) {
        qsort(s->latencies_ns, s->latencies_n, sizeof(*s->latencies_ns), compare_times);
        r->p50 = percentile(s, 50);
        r->p99 = percentile(s, 99);
        r->longest = percentile(s, 100);
    }
    for (uint32_t i = 0; i < SHARED_INSTANCES && i < s->setup.clients_n; i++) {
        if (is_measured(s, &s->clients[i]) && s->clients[i].state != CLIENT_GONE) {
            done_n += s->done_n[i];
            least_n = s->done_n[i] < least_n ? s->done_n[i] : least_n;
            instances_n++;
        }
    }
    r->rate = (double)done_n / trips;
    r->slowest_share = done_n == 0 ? 0 : (double)least_n * instances_n / done_n;
}

static void sum_up_gateways(struct shared *s)
{
    for (const struct gateway *g = s->gateways; g < s->gateways + SHARED_INSTANCES; g++) {
        if (g->proxy != NULL) {
            const struct engine_counters *n = proxy_counters(g->proxy);

            s->result.batches += n->batches - g->before.batches;
            s->result.most_batches =
                greater(s->result.most_batches, n->batches - g->before.batches);
            s->result.conflicts += n->updates_repeated - g->before.updates_repeated;
            s->result.forwarded += n->commands_forwarded - g->before.commands_forwarded;
            s->result.executors_lost += n->executors_lost - g->before.executors_lost;
        }
    }
}

struct shared_result shared_run(struct shared *s, uint32_t trips)
{
    const uint64_t until_ns = now_ns(s) + (uint64_t)trips * SHARED_RTT_NS;
    const uint64_t datagrams_n = replicas_of(s->run)->datagrams.n;

    s->result = (struct shared_result){0};
    s->latencies_n = 0;
    memset(s->done_n, 0, sizeof(s->done_n));
    for (struct gateway *g = s->gateways; g < s->gateways + SHARED_INSTANCES; g++) {
        if (g->proxy != NULL) {
            g->before = *proxy_counters(g->proxy);
        }
    }
    trips_wake_at(s->trips, until_ns);
    while (now_ns(s) < until_ns) {
        (void)step(s);
    }
    sum_up_clients(s, trips);
    sum_up_gateways(s);
    s->result.datagrams = (double)(replicas_of(s->run)->datagrams.n - datagrams_n) /
                          (s->result.requests_n > 0 ? s->result.requests_n : 1);
    return s->result;
}

/* ---- faults ---- */

struct run *shared_cluster(const struct shared *s)
{
    return s->run;
}

struct proxy *shared_gateway(const struct shared *s, uint32_t gateway)
{
    return s->gateways[gateway].proxy;
}

static uint64_t executed_for_others(const struct gateway *g)
{
    return g->proxy == NULL ? 0
                            : proxy_counters(g->proxy)->commands_executed_for_others -
                                  g->before.commands_executed_for_others;
}

uint32_t shared_executor(const struct shared *s)
{
    uint32_t executor = 0;

    for (uint32_t i = 1; i < s->setup.gateways_n; i++) {
        if (executed_for_others(&s->gateways[i]) > executed_for_others(&s->gateways[executor])) {
            executor = i;
        }
    }
    return executor;
}

void shared_kill_gateway(struct shared *s, uint32_t gateway)
{
    for (struct client *c = s->clients; c < s->clients + s->setup.clients_n; c++) {
        if (c->gateway != gateway) {
            continue;
        }
        if (c->state == CLIENT_WAITING || c->state == CLIENT_SENDING) {
            tally_record(&s->tally, &c->request.effect,
                         c->state == CLIENT_WAITING ? TALLY_UNKNOWN : TALLY_FAILED,
                         (struct bytes){0});
        }
        c->state = CLIENT_GONE;
    }
    trips_kill_gateway(s->trips, gateway);
    s->gateways[gateway] = (struct gateway){.is_disturbed = true};
}

void shared_pause_gateway(struct shared *s, uint32_t gateway, uint32_t trips)
{
    s->gateways[gateway].is_disturbed = true;
    proxy_pause(s->gateways[gateway].proxy, now_ns(s) + (uint64_t)trips * SHARED_RTT_NS);
}

void shared_cut_gateway(struct shared *s, uint32_t gateway, uint32_t trips)
{
    proxy_cut(s->gateways[gateway].proxy, 1U << gateway % ZONES,
              now_ns(s) + (uint64_t)trips * SHARED_RTT_NS);
}

void shared_revoke_gateway(struct shared *s, uint32_t gateway)
{
    const uint64_t until_ns = now_ns(s) + TIMEOUT_MS * MS;
    struct access rights = {0};

    while (!proxy_has_suspended_remote(s->gateways[gateway].proxy)) {
        CHECK(now_ns(s) < until_ns);
        (void)step(s);
    }
    CHECK(access_add(&rights, "read:other") == OK);
    proxy_set_rights(s->gateways[gateway].proxy, &rights);
    s->gateways[gateway].is_disturbed = s->gateways[gateway].is_revoked = true;
}

void shared_kill_replica_beside(struct shared *s, uint32_t gateway)
{
    process_end(s->run, replicas_of(s->run)->runs[gateway % ZONES], true);
}

void shared_kill_machine(struct shared *s, uint32_t gateway)
{
    shared_kill_gateway(s, gateway);
    process_end(s->run, replicas_of(s->run)->runs[gateway % ZONES], false);
}

void shared_kill_zone(struct shared *s, uint32_t gateway)
{
    for (uint32_t other = gateway % ZONES; other < s->setup.gateways_n; other += ZONES) {
        if (other != gateway) {
            shared_kill_gateway(s, other);
        }
    }
    shared_kill_machine(s, gateway);
}

void shared_cut_zone(struct shared *s, uint32_t gateway, uint32_t trips)
{
    struct zones *z = &s->run->swarm.zones;

    z->cut_zone = (uint8_t)(gateway % ZONES);
    z->cut_until_ns = now_ns(s) + (uint64_t)trips * SHARED_RTT_NS;
    for (uint32_t other = z->cut_zone; other < s->setup.gateways_n; other += ZONES) {
        s->gateways[other].is_disturbed = true;
    }
}

void shared_leave_alone(struct shared *s, uint32_t gateway)
{
    s->only_gateway = gateway;
}

/* ---- life ---- */

/* Sends a request on the spare connection of a gateway, and waits for its replies. None may be an
 * error. Returns the last one, which is valid until the next call. */
static struct bytes call(struct shared *s, struct proxy *proxy,
                         void (*write)(struct workload_writer *w))
{
    const size_t session = s->setup.clients_n / s->setup.gateways_n + 1;
    struct workload_client client = {0};
    struct workload_writer w = {proxy_requests(proxy), &s->tally, &s->prng, .client = &client};
    struct buffer *replies = proxy_replies(proxy, session);
    struct bytes reply = {0};

    buffer_clear(replies);
    write(&w);
    proxy_send(proxy, session);
    for (size_t read = 0; w.request.replies_n > 0;) {
        struct bytes rest = buffer_bytes(replies);

        if (bytes_slice(rest, read, rest.n - read, &rest) && resp_take_value(&rest, &reply)) {
            CHECK(reply.p[0] != '-');
            read += reply.n;
            w.request.replies_n--;
        } else {
            trips_step(s->trips);
        }
    }
    return reply;
}

/* A gateway's first transaction opens a record, which is not what is measured. */
static void warm_up(struct workload_writer *w)
{
    workload_command(w, "mset s:warm 1 s:up 2");
}

static void open_cluster(struct shared *s)
{
    struct swarm swarm = trips_swarm(ZONES, s->setup.is_one_zone ? 0 : ZONE_DISTANCE_NS);

    swarm.clients_n = s->setup.gateways_n;
    swarm.users_n = s->setup.users_n;
    swarm.intent_clients = s->setup.uses_intents ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    swarm.groups_n = 1;
    swarm.durable = s->setup.is_durable;
    swarm.delay_min_ns = s->setup.reorders ? HOP_NS / 2 : HOP_NS;
    swarm.delay_max_ns = UINT64_C(2) * HOP_NS - swarm.delay_min_ns;
    swarm.true_clocks_n = ZONES;
    swarm.hedge_ns = 5 * MS;
    swarm.sync_ns = swarm.collect_ns = 20 * MS;
    swarm.collect_again_ns = 1000 * MS; /* as in a node */
    swarm.in_flight_max = IN_FLIGHT_MAX;
    swarm.txn.inner_max = 2 * TXN_STEPS_MAX;
    for (uint32_t i = 0; i < s->setup.gateways_n; i++) {
        swarm.zones.of_client[i] = (uint8_t)(i % ZONES);
        swarm.day_offset_ns[i] = (uint64_t)(TRUE_TIME_MS + s->setup.skew_ms[i]) * MS;
    }
    s->trips = trips_open_planted(&swarm, s->setup.seed, s->setup.replica_plants);
    s->run = trips_run(s->trips);
}

static void open_gateway(struct shared *s, uint32_t number)
{
    const struct access rights = replicas_rights(s->run, (uint8_t)(FIRST_CLIENT + number));
    const struct proxy_config config = {.habits.timeout_ms = GATEWAY_TIMEOUT_MS,
                                        .sessions_n = s->setup.clients_n / s->setup.gateways_n + 2,
                                        .plants = s->setup.plants,
                                        .seed = prng_u64(&s->prng),
                                        .sweep_ms = SWEEP_MS,
                                        .never_forwards =
                                            number >= s->setup.gateways_n - s->setup.old_n};

    core_plant(replicas_of(s->run)->ends[FIRST_CLIENT + number].core, s->setup.plants);
    s->gateways[number].proxy = trips_gateway(s->trips, number, config);
    proxy_set_rights(s->gateways[number].proxy, &rights);
    proxy_set_skew(s->gateways[number].proxy, s->setup.skew_ms[number] * 1000);
    (void)call(s, s->gateways[number].proxy, warm_up);
    trips_pass(s->trips, 10 * MS); /* The next one meets no conflict. */
}

struct shared *shared_open(const struct shared_setup *setup)
{
    const struct workload *workload = &workloads[setup->workload];
    struct shared *s = zeroed(1, sizeof(*s));

    CHECK(SHARED_INSTANCES % setup->gateways_n == 0 && setup->native_n < setup->gateways_n);
    CHECK(setup->native_n == 0 || setup->workload == WORKLOAD_COUNTER ||
          setup->workload == WORKLOAD_TWO_KEYS);
    s->setup = *setup;
    if (setup->clients_n == 0) {
        s->setup.clients_n = SHARED_INSTANCES * (workload->has_jobs ? 2 : 4);
    }
    s->prng.state = setup->seed;
    s->only_gateway = NO_GATEWAY;
    s->allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    s->memory = (struct memory){.allocator = &s->allocator, .limit = SIZE_MAX};
    open_cluster(s);
    for (uint32_t i = 0; !is_native(s, i); i++) {
        open_gateway(s, i);
    }
    if (workload->fill != NULL) {
        (void)call(s, s->gateways[0].proxy, workload->fill);
    }
    trips_pass(s->trips, 100 * MS);
    s->clients = zeroed(s->setup.clients_n, sizeof(*s->clients));
    for (uint32_t i = 0; i < s->setup.clients_n; i++) {
        s->clients[i] = (struct client){.workload.number = i,
                                        .text.buffer.memory = &s->memory,
                                        .gateway = i % setup->gateways_n};
        enter_state(s, &s->clients[i], CLIENT_IDLE,
                    now_ns(s) + prng_below(&s->prng, SHARED_RTT_NS));
    }
    return s;
}

const char *shared_close(struct shared *s)
{
    const uint64_t until_ns = now_ns(s) + AUDIT_TIMEOUT_MS * MS;
    const struct gateway *auditor = s->gateways;
    const char *violation;

    s->is_closing = true;
    while (step(s) && now_ns(s) < until_ns) {
    }
    if (now_ns(s) >= until_ns) {
        s->tally.violation = "a request has no reply";
    }
    while (auditor->proxy == NULL || auditor->is_revoked) {
        auditor++;
    }
    violation = tally_close(&s->tally, call(s, auditor->proxy, workloads[s->setup.workload].audit));
    for (uint32_t i = 0; i < s->setup.clients_n; i++) {
        buffer_clear(&s->clients[i].text.buffer);
    }
    trips_close(s->trips);
    free(s->latencies_ns);
    free(s->clients);
    free(s);
    return violation;
}
