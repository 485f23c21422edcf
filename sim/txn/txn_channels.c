// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_channels.h"

#include "client/channels/channels.h"
#include "client/core/core_channels.h"
#include "sim/faults/plants.h"
#include "sim/grow.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

enum { BURST = 4, MESSAGE_LEN = 1 + 8 + 8 };

static const struct bytes CHANNEL = {(const uint8_t *)"t", 1};

struct subscriber {
    struct core_channels calls; /* first, so that it leads back here */
    struct run *run;
    struct core *core;
    struct channels *machine;
    uint64_t id; /* Each life of a client has another. */
    uint8_t place;
    bool is_listening, has_sent;
    uint32_t bursts_due;
    uint64_t published_n;
    uint64_t awaited; /* the first number of the liveness phase */
    struct heard {
        uint64_t id, number;
    } heard[TXN_CLIENTS_MAX];
};

static void on_ended(struct core_channels *k, uint32_t place, enum err status, struct bytes body)
{
    channels_ended(((struct subscriber *)k)->machine, place, status, body);
}

static bool on_pushed(struct core_channels *k, struct bytes body)
{
    return channels_pushed(((struct subscriber *)k)->machine, body);
}

static bool call(void *arg, uint32_t place, struct bytes request)
{
    struct subscriber *s = arg;
    const bool is_sent = core_channels_call(s->core, s->run->world.now_ns, place, request);

    s->has_sent |= is_sent;
    return is_sent;
}

static void cancel(void *arg, uint32_t place)
{
    core_channels_cancel(((struct subscriber *)arg)->core, place);
}

static void acknowledge(void *arg)
{
    core_channels_acknowledge(((struct subscriber *)arg)->core);
}

void txn_channels_open(struct run *r, struct txn_client *client, uint64_t seed)
{
    struct subscriber *s = zeroed(1, sizeof(*s));
    const struct channels_port port = {s, call, cancel, acknowledge};

    s->calls.ended = on_ended;
    s->calls.pushed = on_pushed;
    s->run = r;
    s->core = client->core;
    s->id = seed | 1;
    s->place = (uint8_t)(client->end - FIRST_CLIENT - r->swarm.clients_n);
    s->machine = channels_new(replicas_of(r)->ends[client->end].heap, &port, s->id, seed);
    CHECK(s->machine != NULL);
    channels_plant(s->machine,
                   r->plants == SIM_PLANT_TAKES_REPEATED ? CHANNELS_PLANT_TAKES_REPEATED : 0);
    core_channels_attach(s->core, &s->calls);
    client->subscriber = s;
}

void txn_channels_close(const struct txn_client *client)
{
    if (client->subscriber != NULL) {
        channels_free(client->subscriber->machine);
        core_channels_attach(client->core, NULL);
        free(client->subscriber);
    }
}

void txn_channels_publish(const struct txn_client *client)
{
    if (client->subscriber != NULL) {
        client->subscriber->bursts_due++;
    }
}

/* PUB-2, PUB-3 */
static void judge_messages(struct run *r, struct subscriber *s, struct bytes items)
{
    struct reader all = {.rest = items};
    struct channel_item item;

    while (channel_item_next(&all, &item)) {
        struct reader m = {.rest = item.message};
        const uint8_t from = get_u8(&m);
        const uint64_t id = get_u64(&m), number = get_u64(&m);

        if (item.message.n != MESSAGE_LEN || from >= TXN_CLIENTS_MAX || id == s->id) {
            run_fault(r, VERDICT_WRONG, "a message arrives that no other client has published");
            return;
        }
        trace_event(&r->trace, r->world.now_ns, "message", s->place, from, number);
        reach_mark("delivered message");
        if (s->heard[from].id == id && number <= s->heard[from].number) {
            run_fault(r, VERDICT_WRONG, "a message arrives twice or out of order");
        }
        s->heard[from] = (struct heard){id, number};
    }
}

static void send_list(struct subscriber *s)
{
    uint8_t items[BURST * (CHANNEL_ITEM_HEAD_LEN + 1 + MESSAGE_LEN)], message[MESSAGE_LEN];
    struct writer w = {.to = {items, sizeof(items)}};
    const bool publishes = s->is_listening;

    if (!publishes) {
        channel_item_encode(
            &w, &(struct channel_item){.op = CHANNEL_LISTEN, .number = 1, .name = CHANNEL});
    }
    for (int i = 0; publishes && i < BURST; i++) {
        struct writer m = {.to = {message, sizeof(message)}};

        put_u8(&m, s->place);
        put_u64(&m, s->id);
        put_u64(&m, ++s->published_n);
        channel_item_encode(&w, &(struct channel_item){.op = CHANNEL_PUBLISH,
                                                       .name = CHANNEL,
                                                       .message = {message, sizeof(message)}});
    }
    s->bursts_due -= publishes;
    channels_send(s->machine, (struct bytes){items, w.len},
                  publishes ? CHANNELS_PUBLISHES : CHANNELS_LISTENS);
}

bool txn_channels_serve(struct run *r, const struct txn_client *client)
{
    struct subscriber *s = client->subscriber;
    struct channels_view view;
    struct channels_event e;

    if (s == NULL) {
        return false;
    }
    view = (struct channels_view){.voters = core_voters(s->core, 0),
                                  .able = core_channels_able(s->core),
                                  .silent = core_channels_silent(s->core)};
    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        view.nodes[host] = registrar_node(host);
    }
    s->has_sent = false;
    channels_update(s->machine, r->world.now_ns, &view);
    if (!channels_take(s->machine, true, &e)) {
        if (channels_is_ready(s->machine) && (!s->is_listening || s->bursts_due != 0)) {
            send_list(s);
        }
        return s->has_sent;
    }
    if (e.kind == CHANNELS_MESSAGES) {
        judge_messages(r, s, e.bytes);
    } else if (e.kind == CHANNELS_DONE || e.kind == CHANNELS_FORGOTTEN) {
        s->is_listening = e.is_listening;
    }
    return true;
}

bool txn_channels_are_live(struct run *r, const struct txn_client *clients)
{
    struct subscriber *first = clients[0].subscriber;

    if (first == NULL || r->swarm.tight) {
        return true;
    }
    first->awaited = first->awaited != 0 ? first->awaited : first->published_n + 1;
    for (uint32_t i = 1; i < r->swarm.txn.clients_n; i++) {
        const struct heard *heard = &clients[i].subscriber->heard[0];

        if (heard->id != first->id || heard->number < first->awaited) {
            first->bursts_due = 1;
            return false;
        }
    }
    return true;
}
