// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/impatient.h"

#include "client/txn/txn.h"
#include "common/arithmetic.h"
#include "gateway/resp/word.h"
#include "sim/faults/faults.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

static const uint64_t MS = UINT64_C(1000000);

enum {
    ZONES = 3,
    OVERWRITING_N = 20, /* The other impatient clients never overwrite what they have sent. */
    IMPATIENT_N = OVERWRITING_N + 4,
    PATIENT_N = 6,
    CLIENTS_N = IMPATIENT_N + PATIENT_N,
    SESSIONS_N = 300, /* of each gateway; an impatient client takes a new one for each command */
    REQUESTS_MAX = 4000,
    LONG_VALUE_BYTES = 20000,
    TIMEOUT_MS_MIN = 20,
    NOTICE_MS =
        75, /* GW-58: by then a gateway has withdrawn the write of a client that has left. */
    SLACK_MS = 60,
    STALL_BEGINS_MS = 150,
    AUDIT_AFTER_MS = 3000,
    END_MS = 60000,
};

#define MARKER "<command "

/* In the text, @ stands for the client's number, $ for a value with the request's marker, and % for
 * a long one. Each client has the keys a@ and b@. */
static const struct form {
    const char *text;
    bool removes; /* The client goes on by writing its keys. */
    bool counts;  /* It increments the shared counter. */
} forms[] = {
    {"SET a@ $\n", false, false},
    {"SET a@ %\n", false, false},
    {"INCR a@\n", false, false},
    {"HSET a@ field $\n", false, false},
    {"MSET a@ $ b@ $\n", false, false},
    {"SET a@ $\nRPUSH b@ $\nAPPEND a@ $\nSET b@ $\n", false, false},
    {"MULTI\nHINCRBY shared n 1\nSET a@ $\nEXEC\n", false, true},
    {"EVAL \"redis.call('set', KEYS[1], ARGV[1]) return redis.call('hincrby', KEYS[2], 'n', 1)\" "
     "2 a@ shared $\n",
     false, true},
    {"DEL a@\n", true, false},
    {"FLUSHDB\n", true, false},
};
static const struct form increment = {"HINCRBY shared n 1\n", false, true};
static const struct form deletion = {"DEL a@ b@\n", true, false};
static const struct form overwrite = {"MSET a@ last b@ last\n", false, false};
static const struct form single_overwrite = {"SET a@ last\nSET b@ last\n", false, false};
static const struct form preset = {"MSET a@ first b@ first\n", false, false};
/* Nobody else writes the keys of this one, apart from adding to the list. */
static const struct form unrivalled = {
    "SET c@ first\nHSET d@ field 1\nRPUSH jobs @\nAPPEND c@ -last\n", false, false};
static const struct form rival = {"HSET d@ other 1\nRPUSH jobs rival\n", false, false};
static const struct form audit_unrivalled = {
    "EVAL \"return {redis.call('get', KEYS[1]), redis.call('hlen', KEYS[2]), "
    "#redis.call('lpos', KEYS[3], ARGV[1], 'count', 0)}\" 3 c@ d@ jobs @\n",
    false, false};
static const struct form audit = {"MGET a@ b@\n", false, false};
static const struct form audit_existence = {"EXISTS a@ b@\n", false, false};
static const struct form audit_counter = {"HINCRBY shared n 0\n", false, false};

enum { FORMS_N = countof(forms) };

struct request {
    const struct form *form;
    uint32_t client, gateway, session;
    uint32_t replies_n; /* that have yet to come */
    uint64_t sent_ns;
    bool has_unread_close; /* Its client has closed the connection to a paused gateway. */
    bool is_given_up;
    uint64_t silent_ns;        /* Its marker must not be sent from then on. 0: it still may be. */
    uint64_t cancelled_ns;     /* The same until the stall ends, if all gateways are cut off. */
    char reply[RESP_LINE_MAX]; /* the last one */
};

struct client {
    const struct form *plan[3], *last; /* The plan has what is left to do, and ends with NULL. */
    struct request *request;           /* or NULL */
    uint32_t gateway, session;
    uint64_t due_ns, timeout_ns;
    bool moves; /* It goes on at another gateway. */
};

struct impatient {
    struct impatient_setup setup;
    struct impatient_result result;
    struct trips *trips;
    struct run *run;
    struct prng prng;
    struct proxy *gateways[ZONES];
    uint32_t sessions_n[ZONES];
    struct client clients[CLIENTS_N];
    struct request requests[REQUESTS_MAX];
    uint32_t requests_n;
    uint64_t stall_ns, heal_ns; /* when the stall begins and ends */
};

static uint64_t now_ns(const struct impatient *s)
{
    return s->run->world.now_ns;
}

static __attribute__((format(printf, 2, 3))) void violate(struct impatient *s, const char *format,
                                                          ...)
{
    va_list arguments;

    if (s->result.violation[0] == '\0') {
        va_start(arguments, format);
        (void)vsnprintf(s->result.violation, sizeof(s->result.violation), format, arguments);
        va_end(arguments);
    }
}

/* ---- requests ---- */

static void append_value(struct buffer *to, uint32_t marker, size_t least_bytes)
{
    const size_t before = buffer_length(to);

    buffer_format(to, "\"");
    do {
        buffer_format(to, MARKER "%04u>", marker);
    } while (buffer_length(to) - before < least_bytes);
    buffer_format(to, "\"");
}

static bool flushes(uint32_t client)
{
    return client < OVERWRITING_N && client % FORMS_N == FORMS_N - 1;
}

static struct request *send_request(struct impatient *s, uint32_t client, const struct form *form)
{
    const struct client *c = &s->clients[client];
    struct proxy *gateway = s->gateways[c->gateway];
    struct buffer *text = &proxy_requests(gateway)->buffer;
    struct request *q = &s->requests[s->requests_n];

    CHECK(s->requests_n < REQUESTS_MAX);
    *q = (struct request){form, client, c->gateway, c->session, .sent_ns = now_ns(s)};
    if (flushes(client)) {
        buffer_format(text, "SELECT %u\r\n", 1 + client / FORMS_N);
        q->replies_n++;
    }
    for (const char *p = form->text; *p != '\0'; p++) {
        if (*p == '@') {
            buffer_format(text, "%u", client);
        } else if (*p == '$' || *p == '%') {
            append_value(text, s->requests_n, *p == '%' ? LONG_VALUE_BYTES : 0);
        } else {
            buffer_append(text, (struct bytes){(const uint8_t *)p, 1});
        }
        q->replies_n += *p == '\n';
    }
    s->requests_n++;
    proxy_send(gateway, c->session);
    return q;
}

/* Returns whether all replies have come. The first error stands for them all. */
static bool read_replies(struct impatient *s, struct request *q)
{
    struct buffer *replies = proxy_replies(s->gateways[q->gateway], q->session);
    struct bytes rest = buffer_bytes(replies), reply;

    while (q->replies_n > 0 && resp_take_value(&rest, &reply)) {
        q->replies_n--;
        if (q->reply[0] != '-') {
            (void)resp_describe(reply, RESP_LINE_MAX / 8, q->reply);
        }
    }
    if (rest.n < buffer_length(replies)) {
        buffer_drop(replies, buffer_length(replies) - rest.n);
    }
    return q->replies_n == 0;
}

static void connect_client(struct impatient *s, struct client *c)
{
    CHECK(s->sessions_n[c->gateway] < SESSIONS_N);
    c->session = s->sessions_n[c->gateway]++;
}

/* Outside of the stall: sends a request, and waits for its reply. */
static const char *call(struct impatient *s, uint32_t client, const struct form *form)
{
    struct request *q = send_request(s, client, form);

    while (!read_replies(s, q)) {
        trips_step(s->trips);
    }
    return q->reply;
}

static void on_datagram(void *context, struct bytes plaintext)
{
    enum { DIGITS = 4, MARKER_LEN = sizeof(MARKER) - 1 };
    struct impatient *s = context;
    const uint8_t *end = plaintext.p + plaintext.n, *p = plaintext.p;
    int64_t number;

    while ((p = memmem(p, (size_t)(end - p), MARKER, MARKER_LEN)) != NULL &&
           end - p >= MARKER_LEN + DIGITS) {
        p += MARKER_LEN;
        number = 0;
        for (size_t i = 0; i < DIGITS && p[i] >= '0' && p[i] <= '9'; i++) {
            number = 10 * number + p[i] - '0';
        }
        const struct request *q = &s->requests[number % REQUESTS_MAX];

        if (p[DIGITS - 1] >= '0' && q->silent_ns != 0 && now_ns(s) >= q->silent_ns) {
            violate(s, "the value of client %u was sent %llu ms after it was overwritten: %s",
                    q->client, (unsigned long long)((now_ns(s) - q->silent_ns) / MS),
                    q->form->text);
        } else if (p[DIGITS - 1] >= '0' && q->cancelled_ns != 0 && now_ns(s) >= q->cancelled_ns &&
                   now_ns(s) < s->heal_ns) {
            violate(s, "the value of client %u was sent without a verdict, after it had left: %s",
                    q->client, q->form->text);
        }
    }
}

/* ---- clients ---- */

static void give_up(struct impatient *s, struct client *c)
{
    struct request *q = c->request;

    q->has_unread_close = proxy_paused_until(s->gateways[q->gateway]) >= s->heal_ns;
    if (!q->has_unread_close) {
        proxy_hang_up(s->gateways[q->gateway], q->session);
    }
    if (s->setup.stall == IMPATIENT_GATEWAYS_CUT && now_ns(s) >= s->stall_ns) {
        q->cancelled_ns = greater(now_ns(s), q->sent_ns + NOTICE_MS * MS) + SLACK_MS * MS;
    }
    q->is_given_up = true;
    s->result.given_up_n++;
    c->request = NULL;
    c->gateway = c->moves ? 1 + (uint32_t)prng_below(&s->prng, ZONES - 1) : c->gateway;
    connect_client(s, c);
}

static void advance_plan(struct client *c)
{
    c->plan[0] = c->plan[1];
    c->plan[1] = c->plan[2];
    c->plan[2] = NULL;
}

/* The client's last command has been acknowledged. */
static void note_overwritten(struct impatient *s, uint32_t client)
{
    for (struct request *q = s->requests; q < s->requests + s->requests_n; q++) {
        if (q->client == client && q->is_given_up) {
            q->silent_ns = greater(now_ns(s), q->sent_ns + NOTICE_MS * MS) + SLACK_MS * MS;
        }
    }
}

static void serve_impatient(struct impatient *s, uint32_t number)
{
    struct client *c = &s->clients[number];

    if (c->request != NULL && read_replies(s, c->request)) {
        if (c->request->reply[0] == '-' && strstr(c->request->reply, "WRONGTYPE") == NULL) {
            violate(s, "client %u has got the error %s", number, c->request->reply);
        }
        if (c->plan[1] == NULL && number < OVERWRITING_N) {
            note_overwritten(s, number);
        }
        c->request = NULL;
        advance_plan(c);
    } else if (c->request != NULL && now_ns(s) >= c->due_ns && c->plan[1] != NULL &&
               now_ns(s) + (NOTICE_MS + SLACK_MS) * MS < s->heal_ns) {
        give_up(s, c);
        advance_plan(c);
    } else if (c->request != NULL || now_ns(s) < c->due_ns) {
        return;
    }
    if (c->plan[0] != NULL) {
        c->request = send_request(s, number, c->plan[0]);
        c->due_ns = now_ns(s) + c->timeout_ns;
        trips_wake_at(s->trips, c->due_ns);
    }
}

static void serve_patient(struct impatient *s, uint32_t number)
{
    struct client *c = &s->clients[number];

    if (c->request != NULL && read_replies(s, c->request)) {
        const bool is_stall_near = now_ns(s) < s->stall_ns + 20 * MS;

        if (c->request->reply[0] != ':') {
            violate(s, "a patient client has got the reply %s", c->request->reply);
        }
        c->request = NULL;
        c->due_ns = now_ns(s) + prng_below(&s->prng, (is_stall_near ? 2 : 400) * MS);
        trips_wake_at(s->trips, c->due_ns);
    } else if (c->request == NULL && now_ns(s) >= c->due_ns && now_ns(s) < s->heal_ns) {
        c->request = send_request(s, number, &increment);
    }
}

/* Returns whether any client still waits, or has something left to do. */
static bool serve_clients(struct impatient *s)
{
    bool is_busy = false;

    for (uint32_t i = 0; i < CLIENTS_N; i++) {
        if (i < IMPATIENT_N) {
            serve_impatient(s, i);
        } else {
            serve_patient(s, i);
        }
        is_busy |= s->clients[i].request != NULL || s->clients[i].plan[0] != NULL;
    }
    return is_busy;
}

static void run_until(struct impatient *s, uint64_t until_ns)
{
    trips_wake_at(s->trips, until_ns);
    while (now_ns(s) < until_ns) {
        (void)serve_clients(s);
        trips_step(s->trips);
    }
}

static void plan_impatient(struct impatient *s, uint32_t number)
{
    struct client *c = &s->clients[number];
    const struct form *form = &forms[number % FORMS_N];
    const bool repeats = prng_chance(&s->prng, 1, 2);

    c->last = prng_chance(&s->prng, 1, 2) ? &overwrite : &single_overwrite;
    if (!form->removes && prng_chance(&s->prng, 1, 2)) {
        c->last = &deletion;
    }
    c->plan[0] = form;
    c->plan[1] = repeats ? form : c->last;
    c->plan[2] = repeats ? c->last : NULL;
    if (number >= OVERWRITING_N) {
        c->plan[0] = &unrivalled;
        c->plan[1] = &rival;
        c->plan[2] = NULL;
    }
    c->moves = prng_chance(&s->prng, 1, 2);
    c->timeout_ns = (TIMEOUT_MS_MIN + 1 + prng_below(&s->prng, PICK(&s->prng, 200, 3000))) * MS;
    /* Some commands are caught halfway, and others begin within the stall. */
    c->due_ns = s->stall_ns - 3 * MS;
    c->due_ns += prng_below(&s->prng, (prng_chance(&s->prng, 2, 3) ? 4 : 1500) * MS);
    trips_wake_at(s->trips, c->due_ns);
}

/* ---- the stall ---- */

static void part_nodes(struct impatient *s, bool are_parted)
{
    for (uint32_t from = 0; from < ZONES; from++) {
        for (uint32_t to = 0; to < ZONES; to++) {
            faults_set_blocked(s->run, (uint8_t)from, (uint8_t)to, are_parted && from != to);
        }
    }
}

static void set_flushes(struct impatient *s, uint64_t ns)
{
    for (uint32_t i = 0; i < ZONES; i++) {
        replicas_of(s->run)->bad_disks.of[i].flush_ns = ns;
    }
}

static void cut_gateways(struct impatient *s, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        proxy_cut(s->gateways[i], UINT32_MAX, s->heal_ns);
    }
}

static void begin_stall(struct impatient *s)
{
    switch (s->setup.stall) {
    case IMPATIENT_GATEWAY_CUT:
        cut_gateways(s, 1);
        break;
    case IMPATIENT_TWO_GATEWAYS_CUT:
        cut_gateways(s, 2);
        break;
    case IMPATIENT_GATEWAYS_CUT:
        cut_gateways(s, ZONES);
        break;
    case IMPATIENT_ZONE_CUT:
        s->run->swarm.zones.cut_zone = 0;
        s->run->swarm.zones.cut_until_ns = s->heal_ns;
        break;
    case IMPATIENT_NODES_PARTED:
        part_nodes(s, true);
        break;
    case IMPATIENT_NODES_PAUSED:
        for (uint32_t i = 0; i < ZONES; i++) {
            s->run->paused_until_ns[i] = s->heal_ns;
        }
        s->run->paused_until_ns[prng_below(&s->prng, ZONES)] += prng_below(&s->prng, 1500 * MS);
        break;
    case IMPATIENT_DISKS_STALLED:
        set_flushes(s, s->heal_ns - s->stall_ns);
        break;
    case IMPATIENT_GATEWAY_PAUSED:
    case IMPATIENT_STALLS_N:
        proxy_pause(s->gateways[0], s->heal_ns);
        break;
    }
}

/* After a pause, a gateway reads the commands first, and the ends of their connections later. */
static void read_closes(struct impatient *s)
{
    run_until(s, s->heal_ns + 10 * MS);
    for (const struct request *q = s->requests; q < s->requests + s->requests_n; q++) {
        if (q->has_unread_close) {
            proxy_hang_up(s->gateways[q->gateway], q->session);
        }
    }
}

/* ---- the run ---- */

static void open_cluster(struct impatient *s)
{
    struct swarm swarm = trips_swarm(ZONES, MS);

    swarm.clients_n = ZONES;
    swarm.groups_n = 1;
    swarm.intent_clients = prng_chance(&s->prng, 1, 3) ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    swarm.durable = s->setup.stall == IMPATIENT_DISKS_STALLED || prng_chance(&s->prng, 1, 3);
    swarm.true_clocks_n = ZONES;
    swarm.hedge_ns = 5 * MS;
    swarm.in_flight_max = TXN_STEPS_MAX;
    swarm.txn.inner_max = 2 * TXN_STEPS_MAX;
    for (uint32_t i = 0; i < ZONES; i++) {
        swarm.zones.of_client[i] = (uint8_t)i;
    }
    s->trips = trips_open_planted(&swarm, s->setup.seed, s->setup.replica_plants);
    s->run = trips_run(s->trips);
    for (uint32_t i = 0; i < ZONES; i++) {
        const struct proxy_config config = {.habits.timeout_ms = GATEWAY_TIMEOUT_MS,
                                            .sessions_n = SESSIONS_N,
                                            .has_leaving_clients = true,
                                            .plants = s->setup.plants,
                                            .seed = prng_u64(&s->prng)};

        core_plant(replicas_of(s->run)->ends[FIRST_CLIENT + i].core, s->setup.plants);
        s->gateways[i] = trips_gateway(s->trips, i, config);
    }
    replicas_of(s->run)->wiretap = (struct wiretap){on_datagram, s};
}

static void open_clients(struct impatient *s)
{
    for (uint32_t i = 0; i < CLIENTS_N; i++) {
        struct client *c = &s->clients[i];

        /* A command at another gateway may be forwarded to the one that stalls. */
        c->gateway = i >= IMPATIENT_N || prng_chance(&s->prng, 1, 4) ? i % ZONES : 0;
        connect_client(s, c);
        if (i < OVERWRITING_N && forms[i % FORMS_N].removes) {
            (void)call(s, i, &preset);
        }
    }
    s->stall_ns = now_ns(s) + STALL_BEGINS_MS * MS;
    s->heal_ns = s->stall_ns + (1500 + prng_below(&s->prng, 8000)) * MS;
    for (uint32_t i = 0; i < IMPATIENT_N; i++) {
        plan_impatient(s, i);
    }
}

/* In these stalls the write reaches replicas that cannot complete it yet. When they can, it races
 * with the client's next command. Only the gateway that has withdrawn it keeps the two in order.
 * With a very short timeout, the next command comes before the withdrawal. */
static bool may_be_overtaken(const struct impatient *s, const struct client *c)
{
    if (c->timeout_ns < NOTICE_MS * MS) {
        return true;
    }
    return c->moves &&
           (s->setup.stall == IMPATIENT_NODES_PARTED || s->setup.stall == IMPATIENT_NODES_PAUSED ||
            s->setup.stall == IMPATIENT_DISKS_STALLED);
}

static void audit_keys(struct impatient *s, uint32_t number)
{
    const bool has_deleted = s->clients[number].last == &deletion;
    const char *found = call(s, number, has_deleted ? &audit_existence : &audit);

    if (strcmp(found, has_deleted ? ":0" : "*2 last last") != 0 &&
        !may_be_overtaken(s, &s->clients[number])) {
        violate(s,
                "a later command of client %u at gateway %u was undone by %s; the keys are now %s",
                number, s->clients[number].gateway, forms[number % FORMS_N].text, found);
    }
}

static void audit_effects(struct impatient *s, uint32_t number)
{
    const char *found = call(s, number, &audit_unrivalled);

    if (strcmp(found, "*3 first-last :2 :1") != 0) {
        violate(s, "the commands of client %u did not all run once, but have left %s", number,
                found);
    }
}

/* The simulator's clients close only their sending side, so they also read the replies that they
 * have given up on. Those must be true as well. */
static void audit_replies(struct impatient *s)
{
    long long certain_n = 0, unknown_n = 0;
    int64_t found_n = 0;

    for (struct request *q = s->requests; q < s->requests + s->requests_n; q++) {
        if (!read_replies(s, q)) {
            violate(s, "a command of client %u has no reply: %s", q->client, q->form->text);
        } else if (q->form->counts) {
            certain_n += q->reply[0] != '-';
            unknown_n += strstr(q->reply, "INDETERMINATE") != NULL;
        }
    }
    CHECK(word_to_integer(word_of(call(s, IMPATIENT_N, &audit_counter) + 1), &found_n));
    if (found_n < certain_n || found_n > certain_n + unknown_n) {
        violate(s, "the counter is %lld after %lld increments, and %lld of unknown outcome",
                (long long)found_n, certain_n, unknown_n);
    }
}

struct impatient_result impatient_run(const struct impatient_setup *setup)
{
    struct impatient *s = zeroed(1, sizeof(*s));
    struct impatient_result result;

    s->setup = *setup;
    s->prng.state = setup->seed;
    open_cluster(s);
    open_clients(s);
    run_until(s, s->stall_ns);
    begin_stall(s);
    run_until(s, s->stall_ns + 100 * MS);
    set_flushes(s, 0); /* Those that have begun take their time. */
    run_until(s, s->heal_ns);
    part_nodes(s, false);
    read_closes(s);
    while (serve_clients(s) && now_ns(s) < END_MS * MS) {
        trips_step(s->trips);
    }
    if (serve_clients(s)) {
        violate(s, "a client still waits after %d s", END_MS / 1000);
    } else {
        run_until(s, now_ns(s) + AUDIT_AFTER_MS * MS);
        audit_replies(s);
        for (uint32_t i = 0; i < IMPATIENT_N; i++) {
            (i < OVERWRITING_N ? audit_keys : audit_effects)(s, i);
        }
    }
    for (uint32_t i = 0; i < ZONES; i++) {
        s->result.forwarded_n += proxy_counters(s->gateways[i])->commands_forwarded;
    }
    result = s->result;
    replicas_of(s->run)->wiretap.sent = NULL;
    trips_close(s->trips);
    free(s);
    return result;
}
