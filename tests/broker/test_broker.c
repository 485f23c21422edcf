// SPDX-License-Identifier: Apache-2.0
/* Three replicas' brokers and two gateways' clients in a simulated network that delays, loses and
 * partitions. One client publishes rising numbers; the other listens.
 * PUB-1 to PUB-5, PUB-11, PUB-12, PUB-16 */
#include "client/channels/channels.h"
#include "sim/faults/replica_plants.h"
#include "trusted/broker/broker.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

enum { NODES = 3, CLIENTS = 2, PUBLISHER = 0, LISTENER = 1, BODY_MAX = 8192, MESSAGE_LEN = 500 };
enum { FAULTS_MS = 20000, CALM_MS = 14000, SEEDS = 20, HEAP_BYTES = 4 << 20, LATE_MS = 12000 };
enum { NUMBERS = 1 << 15, BURST = 3, SUSPICION_MS = 40, SESSION_END_MS = 1000, LOSS_MS = 8000 };

enum { SMALL_LOG_BYTES = 4096, LOG_BYTES_OF_A_SECOND = 256 << 10 };

struct packet {
    enum { NONE, OUT, BACK } way;
    uint64_t at_ms;
    size_t n;
    uint8_t body[BODY_MAX];
};

static struct world {
    struct prng prng;
    struct heap *heap;
    uint64_t now_ms, slow_ends_ms, whole_ms;
    unsigned broker_plants, client_plants;
    struct broker *brokers[NODES];
    struct channels *clients[CLIENTS];
    struct link {
        uint32_t client, node, session; /* 0: cut */
        uint64_t returns_ms;
        uint64_t silent_from_ms; /* From then on it carries nothing, but is not cut yet; 0: never */
        struct packet call, push;
        uint32_t listener;
    } links[CLIENTS][NODES], *pushing;
    uint32_t sessions_n;

    bool is_in_doubt, must_subscribe, is_subscribed, is_wrong;
    uint32_t next; /* The list under way has the numbers from `next` on. */
    uint32_t life; /* of the publisher */
    struct number {
        uint32_t life;
        bool is_heard, is_unanswered;
    } numbers[NUMBERS];
    uint32_t heard_n, last_heard;
    uint32_t owed;            /* The listener has to get this number, */
    uint64_t overdue_from_ms; /* and it has been published at this time; 0: not yet. */
    uint32_t losses;
    uint64_t busy_ends_ms;                   /* Until then the listener takes no messages. */
    struct channel_term term;                /* of the last request that has arrived */
    uint64_t published_ms, longest_pause_ms; /* of the publisher */
    uint32_t gone_session;                   /* of a listener that has died; 0: none has */
} w;

static size_t log_bytes = SMALL_LOG_BYTES;

static uint64_t now_ns(void)
{
    return w.now_ms * 1000000;
}

static void launch(struct packet *p, struct bytes head, struct bytes items)
{
    p->way = OUT;
    p->at_ms = w.now_ms + prng_below(&w.prng, 8);
    p->n = head.n + items.n;
    assert_true(p->n <= BODY_MAX);
    bytes_copy(p->body, head);
    bytes_copy(p->body + head.n, items);
}

static bool call(void *arg, uint32_t place, struct bytes request)
{
    struct link *l = (struct link *)arg + place;

    launch(&l->call, request, (struct bytes){0});
    return true;
}

static void cancel_call(void *arg, uint32_t place)
{
    ((struct link *)arg)[place].call.way = NONE;
}

static void answer_push(struct link *l)
{
    if (l->push.way == OUT && l->push.at_ms == UINT64_MAX) {
        l->push.way = BACK;
        l->push.at_ms = w.now_ms + prng_below(&w.prng, 8);
    }
}

static void acknowledge(void *arg)
{
    (void)arg;
    answer_push(w.pushing);
}

static const struct access *rules(void *arg, uint32_t session)
{
    static const struct access all;

    if (session == w.gone_session) {
        return &all;
    }
    return w.links[session % CLIENTS][((struct link *)arg)->node].session == session ? &all : NULL;
}

static bool push(void *arg, uint32_t listener, uint32_t session, struct bytes messages)
{
    struct link *l = arg;

    if (l->session == session) {
        l->listener = listener;
        launch(&l->push, (struct bytes){(const uint8_t[]){CHANNEL_PUSH}, 1}, messages);
        l->push.at_ms = l->push.at_ms < w.slow_ends_ms ? w.slow_ends_ms : l->push.at_ms;
    }
    return l->session == session;
}

static void cancel_push(void *arg, uint32_t listener)
{
    (void)listener;
    ((struct link *)arg)->push.way = NONE;
}

static void start_node(uint32_t node)
{
    broker_free(w.brokers[node]);
    w.brokers[node] = broker_new(
        &(struct broker_config){.heap = w.heap,
                                .budget = log_bytes,
                                .port = {&w.links[LISTENER][node], rules, push, cancel_push}});
    broker_plant(w.brokers[node], w.broker_plants);
}

static void cut(struct link *l, uint64_t ms)
{
    if (l->call.way != NONE) {
        channels_ended(w.clients[l->client], l->node, ERR_INDETERMINATE, (struct bytes){0});
    }
    if (l->push.way != NONE) {
        broker_pushed(w.brokers[l->node], now_ns(), l->listener, false);
    }
    l->call.way = l->push.way = NONE;
    l->session = 0;
    l->returns_ms = w.now_ms + ms;
    w.whole_ms = w.whole_ms > l->returns_ms ? w.whole_ms : l->returns_ms;
}

static void move_packets(struct link *l)
{
    struct broker *b = w.brokers[l->node];
    struct channel_request m;
    static uint8_t answer[BODY_MAX];

    if (l->silent_from_ms != 0) {
        if (w.now_ms == l->silent_from_ms + SESSION_END_MS) {
            l->silent_from_ms = 0;
            cut(l, FAULTS_MS);
        }
        return;
    }
    if (l->session == 0 && w.now_ms >= l->returns_ms) {
        l->session = ++w.sessions_n * CLIENTS + l->client;
    }
    if (l->call.way == BACK && w.now_ms >= l->call.at_ms) {
        l->call.way = NONE;
        channels_ended(w.clients[l->client], l->node, OK, (struct bytes){l->call.body, l->call.n});
    } else if (l->call.way == OUT && w.now_ms >= l->call.at_ms) {
        assert_int_equal(channel_request_decode((struct bytes){l->call.body, l->call.n}, &m), OK);
        w.term = m.term;
        launch(&l->call,
               (struct bytes){answer, broker_serve(b, now_ns(), l->session, &m,
                                                   (struct mbytes){answer, sizeof(answer)})},
               (struct bytes){0});
        l->call.way = BACK;
    }
    if (l->push.way == BACK && w.now_ms >= l->push.at_ms) {
        l->push.way = NONE;
        broker_pushed(b, now_ns(), l->listener, true);
    } else if (l->push.way == OUT && w.now_ms >= l->push.at_ms) {
        l->push.at_ms = UINT64_MAX;
        if (channels_pushed(w.clients[LISTENER], (struct bytes){l->push.body, l->push.n})) {
            w.pushing = l;
        } else {
            answer_push(l);
        }
    }
    broker_send(b);
}

/* ---- the judge: no number twice, and none is missing for long unless the listener is told ---- */

static void hear(struct bytes items)
{
    struct reader r = {.rest = items};
    struct channel_item m;

    while (channel_item_next(&r, &m)) {
        const uint32_t number = get_u32(&(struct reader){.rest = m.message});

        w.is_wrong |=
            w.numbers[number].is_heard ||
            (number < w.last_heard && w.numbers[number].life == w.numbers[w.last_heard].life);
        w.numbers[number].is_heard = true;
        w.last_heard = number;
        w.heard_n++;
    }
}

static void judge_delay(void)
{
    while (w.owed < w.next && (w.numbers[w.owed].is_heard || w.numbers[w.owed].is_unanswered)) {
        w.owed++;
        w.overdue_from_ms = 0;
    }
    if (w.is_subscribed && w.owed < w.next && w.overdue_from_ms == 0) {
        w.overdue_from_ms = w.now_ms;
    }
    w.is_wrong |= w.overdue_from_ms != 0 && w.now_ms - w.overdue_from_ms > LATE_MS;
}

static void note_progress(bool has_published)
{
    const uint64_t pause_ms = w.now_ms - w.published_ms;

    if (w.now_ms > LOSS_MS && pause_ms > w.longest_pause_ms) {
        w.longest_pause_ms = pause_ms;
    }
    if (has_published) {
        w.published_ms = w.now_ms;
    }
}

static void take_events(uint32_t client)
{
    struct channels_event e;

    while (channels_take(w.clients[client], w.now_ms >= w.busy_ends_ms, &e)) {
        if (client == PUBLISHER && e.kind == CHANNELS_DONE) {
            w.next += w.is_in_doubt ? BURST : (uint32_t)e.bytes.n / CHANNEL_RESULT_LEN;
            w.is_in_doubt = false;
            note_progress(e.bytes.n > 0);
        } else if (client == PUBLISHER) {
            w.is_in_doubt |= e.kind == CHANNELS_IN_DOUBT;
        } else if (e.kind == CHANNELS_DONE && e.is_listening) {
            w.owed = w.is_subscribed ? w.owed : w.next + BURST;
            w.is_subscribed = true;
            w.must_subscribe = false;
        } else if (e.kind == CHANNELS_MESSAGES) {
            hear(e.bytes);
        } else if (e.kind == CHANNELS_LOST) {
            w.is_subscribed = false;
            w.must_subscribe = true;
            w.overdue_from_ms = 0;
            w.losses++;
        } else {
            w.must_subscribe |= e.kind == CHANNELS_FORGOTTEN;
        }
    }
}

static void run_client(uint32_t client)
{
    struct channels_view view = {.voters = 7, .nodes = {1, 2, 3}};
    static uint8_t message[MESSAGE_LEN], room[BODY_MAX];
    struct channel_item item = {CHANNEL_LISTEN, CHANNEL_PLAIN, 1,
                                .name = {(const uint8_t *)"n", 1}};
    struct writer list = {.to = {room, sizeof(room)}};

    for (uint32_t node = 0; node < NODES; node++) {
        const struct link *l = &w.links[client][node];

        view.able |= (uint32_t)(l->session != 0) << node;
        if (l->silent_from_ms != 0 && w.now_ms > l->silent_from_ms + SUSPICION_MS) {
            view.silent |= UINT32_C(1) << node;
        }
    }
    channels_update(w.clients[client], now_ns(), &view);
    take_events(client);
    if (!channels_is_ready(w.clients[client]) || (client == LISTENER && !w.must_subscribe)) {
        return;
    }
    if (client == LISTENER) {
        channel_item_encode(&list, &item);
    }
    for (uint32_t i = 0; client == PUBLISHER && !w.is_in_doubt && i < BURST; i++) {
        assert_true(w.next + 2 * BURST < NUMBERS);
        w.numbers[w.next + i].life = w.life;
        put_u32(&(struct writer){.to = {message, sizeof(message)}}, w.next + i);
        item.op = CHANNEL_PUBLISH;
        item.message = (struct bytes){message, sizeof(message)};
        channel_item_encode(&list, &item);
    }
    channels_send(w.clients[client], (struct bytes){room, list.len},
                  client == PUBLISHER ? CHANNELS_PUBLISHES : CHANNELS_LISTENS);
}

static void start_client(uint32_t client)
{
    const struct channels_port port = {w.links[client], call, cancel_call, acknowledge};

    channels_free(w.clients[client]);
    w.clients[client] = channels_new(w.heap, &port, client + 1, prng_u64(&w.prng));
    channels_plant(w.clients[client], w.client_plants);
}

static void restart_publisher(void)
{
    start_client(PUBLISHER);
    for (uint32_t i = 0; i < BURST; i++) {
        w.numbers[w.next++].is_unanswered = true;
    }
    w.is_in_doubt = false;
    w.life++;
}

static void restart_node(uint32_t node, uint64_t ms)
{
    cut(&w.links[PUBLISHER][node], ms);
    cut(&w.links[LISTENER][node], ms);
    start_node(node);
}

/* Faults are rare, or the loss that one causes would excuse what the others hide. */
static void do_harm(void)
{
    const uint32_t node = (uint32_t)prng_below(&w.prng, NODES);
    struct link *l = &w.links[prng_below(&w.prng, CLIENTS)][node];
    const uint64_t harm = prng_below(&w.prng, 40000);

    /* A restart loses what the replica knew, so the other two have to know it (PUB-11). */
    if (harm <= 3 && w.now_ms < w.whole_ms + 1000) {
        return;
    }
    switch (harm) {
    case 0:
        restart_node(node, 500);
        break;
    case 1:
        restart_node(node, 20);
        break;
    case 2:
        restart_node(node, 500);
        restart_publisher();
        break;
    case 3: /* The listener comes too late for a new broker. */
        for (uint32_t i = 0; i < NODES; i++) {
            cut(&w.links[LISTENER][i], 3000);
        }
        restart_node(node, 500);
        break;
    case 4:
    case 5:
        cut(l, 20);
        break;
    case 6:
        w.slow_ends_ms = w.now_ms + 1500;
        break;
    case 7:
        cut(l, 30000);
        break;
    default:
        break;
    }
}

/* One at a time, and so also the broker. */
static void restart_nodes(void)
{
    if (w.now_ms % 3000 == 0) {
        restart_node((uint32_t)prng_below(&w.prng, NODES), prng_below(&w.prng, 1000));
    }
}

/* The second broker dies when the first has just restarted, and so becomes the third. The listener
 * is 150 ms slower than the publisher. */
static void restart_two_brokers(void)
{
    if (w.now_ms == 3000) {
        restart_node(0, 3000);
    } else if (w.now_ms == 6020) {
        for (uint32_t i = 0; i < NODES; i++) {
            cut(&w.links[LISTENER][i], 400);
        }
        restart_node(1, 3000);
    }
}

/* A third gateway listens, and loses power together with the broker. */
static void lose_brokers_machine(void)
{
    const struct channel_request heartbeat = {
        .term = w.term, .gateway = 9, .client = 9, .flags = CHANNEL_IS_LISTENER};
    uint8_t answer[CHANNEL_ANSWER_HEAD_LEN];

    if (w.now_ms != LOSS_MS) {
        return;
    }
    w.gone_session = UINT32_MAX;
    for (uint32_t node = 1; node < NODES; node++) {
        (void)broker_serve(w.brokers[node], now_ns(), w.gone_session, &heartbeat,
                           (struct mbytes){answer, sizeof(answer)});
    }
    w.links[PUBLISHER][0].silent_from_ms = w.links[LISTENER][0].silent_from_ms = w.now_ms;
}

/* The publisher is cut off with a list in doubt, which its owner gives up. It then reaches the
 * broker a second later than the other voters. */
static void cut_publisher_off(void)
{
    if (w.now_ms == LOSS_MS) {
        for (uint32_t node = 0; node < NODES; node++) {
            cut(&w.links[PUBLISHER][node], node == 0 ? 8000 : 7000);
        }
    } else if (w.now_ms == LOSS_MS + 1000 && w.is_in_doubt) {
        channels_give_up_doubts(w.clients[PUBLISHER]);
        for (uint32_t i = 0; i < BURST; i++) {
            w.numbers[w.next++].is_unanswered = true;
        }
        w.is_in_doubt = false;
    }
}

/* For 7 s the listener takes no push, although it runs, and it renews its session meanwhile. */
static void keep_listener_busy(void)
{
    if (w.now_ms == 3000) {
        w.busy_ends_ms = w.now_ms + 7000;
    } else if (w.now_ms == 6000) {
        cut(&w.links[LISTENER][0], 100);
    }
}

static bool is_correct(uint64_t seed, void (*harm)(void), unsigned broker_plants,
                       unsigned client_plants)
{
    void *region = aligned_alloc(4096, HEAP_BYTES);

    memset(&w, 0, sizeof(w));
    w.prng.state = seed;
    w.broker_plants = broker_plants;
    w.client_plants = client_plants;
    w.next = 1;
    w.must_subscribe = true;
    assert_int_equal(heap_init(region, HEAP_BYTES, &w.heap), OK);
    for (uint32_t i = 0; i < CLIENTS * NODES; i++) {
        w.links[i / NODES][i % NODES].client = i / NODES;
        w.links[i / NODES][i % NODES].node = i % NODES;
        start_node(i % NODES);
    }
    start_client(PUBLISHER);
    start_client(LISTENER);
    for (w.now_ms = 1; w.now_ms < FAULTS_MS + CALM_MS && !w.is_wrong; w.now_ms++) {
        if (w.now_ms < FAULTS_MS) {
            harm();
        }
        for (uint32_t i = 0; i < CLIENTS * NODES; i++) {
            move_packets(&w.links[i / NODES][i % NODES]);
        }
        run_client(PUBLISHER);
        run_client(LISTENER);
        judge_delay();
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        channels_free(w.clients[i]);
    }
    for (uint32_t i = 0; i < NODES; i++) {
        broker_free(w.brokers[i]);
    }
    heap_fini(w.heap);
    free(region);
    return !w.is_wrong;
}

static void a_listener_misses_nothing_unless_it_is_told(void **state)
{
    uint32_t losses = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        assert_true(is_correct(seed, do_harm, 0, 0));
        assert_true(w.heard_n > 10);
        losses += w.losses;
    }
    assert_true(losses > 0);
}

static void the_death_of_a_broker_costs_no_message(void **state)
{
    uint32_t losses_if_open = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        assert_true(is_correct(seed, restart_nodes, 0, 0));
        assert_true(w.heard_n > 1000);
        assert_int_equal(w.losses, 0);
    }
    for (uint64_t seed = 1; seed <= SEEDS && losses_if_open == 0; seed++) {
        assert_true(is_correct(seed, restart_nodes, BROKER_PLANT_OPENS_AT_ONCE, 0));
        losses_if_open += w.losses;
    }
    assert_true(losses_if_open > 0);
}

static void a_restarted_broker_waits_for_listeners_that_it_has_not_heard(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        assert_true(is_correct(seed, restart_two_brokers, 0, 0));
        assert_true(w.heard_n > 1000);
        assert_int_equal(w.losses, 0);
    }
}

static void a_lost_machine_holds_up_no_publisher(void **state)
{
    (void)state;
    log_bytes = LOG_BYTES_OF_A_SECOND; /* A full log would wait for the dead listener (PUB-5). */
    for (uint64_t seed = 1; seed <= 5; seed++) {
        assert_true(is_correct(seed, lose_brokers_machine, 0, 0));
        assert_int_equal(w.term.node, 2);
        assert_int_equal(w.losses, 0);
        assert_in_range(w.longest_pause_ms, SUSPICION_MS, 200);
    }
    log_bytes = SMALL_LOG_BYTES;
}

static void a_gateway_that_returns_disturbs_no_listener(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        assert_true(is_correct(seed, cut_publisher_off, 0, 0));
        assert_int_equal(w.term.node, 1);
        assert_int_equal(w.losses, 0);
    }
}

static void a_full_log_waits_for_a_listener_that_is_busy(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        assert_true(is_correct(seed, keep_listener_busy, 0, 0));
        assert_int_equal(w.term.round, 1);
        assert_int_equal(w.losses, 0);
    }
    assert_true(is_correct(1, keep_listener_busy, BROKER_PLANT_DROPS_SLOW, 0) && w.losses > 0);
    assert_true(is_correct(1, keep_listener_busy, 0, CHANNELS_PLANT_BUSY_IS_SILENT) &&
                w.losses > 0);
}

static void injected_bugs_are_found(void **state)
{
    static const unsigned plants[][2] = {
        {BROKER_PLANT_ANY_TERM, 0},         {BROKER_PLANT_DROPS_QUIETLY, 0},
        {BROKER_PLANT_UNFOUNDED, 0},        {BROKER_PLANT_SETTLES_EARLY, 0},
        {BROKER_PLANT_OWES_NOTHING, 0},     {BROKER_PLANT_HIDES_MISSED, 0},
        {0, CHANNELS_PLANT_DOUBT_STAYS},    {0, CHANNELS_PLANT_NO_REPEAT},
        {0, CHANNELS_PLANT_TAKES_REPEATED}, {0, CHANNELS_PLANT_HIDES_LOSS},
        {BROKER_PLANT_CARRIES_NOTHING, 0}};

    (void)state;
    for (size_t i = 0; i < countof(plants); i++) {
        uint64_t seed = 1;

        while (is_correct(seed, do_harm, plants[i][0], plants[i][1])) {
            if (++seed > UINT64_C(40) * SEEDS) {
                fail_msg("injected bug %zu was not found", i);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_listener_misses_nothing_unless_it_is_told),
        cmocka_unit_test(the_death_of_a_broker_costs_no_message),
        cmocka_unit_test(a_restarted_broker_waits_for_listeners_that_it_has_not_heard),
        cmocka_unit_test(a_lost_machine_holds_up_no_publisher),
        cmocka_unit_test(a_gateway_that_returns_disturbs_no_listener),
        cmocka_unit_test(a_full_log_waits_for_a_listener_that_is_busy),
        cmocka_unit_test(injected_bugs_are_found)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
