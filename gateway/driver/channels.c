// SPDX-License-Identifier: Apache-2.0
/* Carries a user's outbox to the broker of channels, and the broker's messages back. */
#include "client/channels/client_channels.h"
#include "gateway/commands/cluster/gateways.h"
#include "gateway/driver/internal.h"
#include "gateway/pubsub/outbox.h"
#include "gateway/resp/word.h"

static void take_events(struct user *u, struct channels *machine)
{
    struct channels_event event;

    while (channels_take(machine, outbox_wants_messages(u), &event)) {
        switch (event.kind) {
        case CHANNELS_DONE:
            outbox_list_done(u, event.bytes, event.is_listening);
            break;
        case CHANNELS_NOT_DONE:
        case CHANNELS_IN_DOUBT:
            outbox_list_failed(u, event.kind == CHANNELS_IN_DOUBT);
            break;
        case CHANNELS_MESSAGES:
            outbox_take_messages(u, event.bytes);
            break;
        case CHANNELS_FORGOTTEN:
            outbox_replay(u);
            break;
        case CHANNELS_LOST:
            outbox_lose_messages(u);
            break;
        }
    }
}

static void send_list(struct user *u, struct channels *machine)
{
    struct outbox_list list;

    if (outbox_begin_list(u, &list)) {
        channels_send(machine, buffer_bytes(&list.items),
                      (list.listens ? CHANNELS_LISTENS : 0U) |
                          (list.publishes ? CHANNELS_PUBLISHES : 0U) |
                          (list.replays ? CHANNELS_REPLAYS : 0U));
        buffer_clear(&list.items);
    }
}

/* Until the cluster has answered, the outbox waits as for any other answer. */
static void open_channels(struct driver_user *d)
{
    const struct engine *e = d->engine;
    struct user *u = &d->user;

    if (!client_has_channels(d->client)) {
        return;
    }
    if (!u->shares_channels) {
        u->shares_channels = true;
        outbox_replay(u);
    }
    if (outbox_is_due(u)) {
        d->channels = client_channels_open(d->client, siphash(e->secret, word_of("gateway")));
    }
}

void driver_serve_channels(struct driver_user *d)
{
    struct user *u = &d->user;
    struct channels *machine;
    unsigned dropped;

    if (d->channels == NULL) {
        open_channels(d);
    }
    if (d->channels == NULL) {
        if ((outbox_expire(u, false) & OUTBOX_DROPPED_LISTEN) != 0) {
            outbox_replay(u);
        }
        return;
    }
    machine = client_channels_machine(d->channels);
    channels_set_patience(machine, u->has_default_timeout ? u->habits.timeout_ms : 0);
    client_channels_update(d->channels, d->engine->now_us * 1000);
    take_events(u, machine);
    dropped = outbox_expire(u, channels_has_majority(machine));
    if ((dropped & OUTBOX_DROPPED_LISTEN) != 0) {
        channels_start_over(machine);
    }
    if ((dropped & OUTBOX_DROPPED_DOUBTS) != 0) {
        channels_give_up_doubts(machine);
    }
    if ((dropped & OUTBOX_DROPPED_PUBLISH) != 0) {
        channels_confess(machine);
    }
    if (outbox_is_due(u) && channels_is_ready(machine)) {
        send_list(u, machine);
    }
    d->is_due = d->is_due || avo_next_ms(d->client) == 0;
}

enum backlog driver_channels_backlog(const struct driver_user *d)
{
    const struct channels *machine =
        d->channels == NULL ? NULL : client_channels_machine(d->channels);
    const bool is_due = outbox_is_due(&d->user);

    if (machine == NULL) {
        return !is_due ? BACKLOG_NONE : client_has_channels(d->client) ? BACKLOG_NOW : BACKLOG_SOON;
    }
    if (channels_has_events(machine, outbox_wants_messages(&d->user)) ||
        (is_due && channels_is_ready(machine))) {
        return BACKLOG_NOW;
    }
    return channels_is_waiting(machine) ? BACKLOG_SOON : BACKLOG_NONE;
}

void driver_tick(struct driver_user *d, bool announces)
{
    if (client_has_channels(d->client)) {
        driver_serve_channels(d);
        pubsub_follow_setting(d->engine, &d->user);
        if (announces) {
            gateways_refresh(d->engine, &d->user);
        }
    }
}
