// SPDX-License-Identifier: Apache-2.0
#include "client/channels/client_channels.h"

#include "client/client.h"
#include "client/core/core_channels.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

struct client_channels {
    struct core_channels core; /* first, so that it leads back here */
    struct avo_client *client;
    struct channels *machine;
    uint64_t now_ns;
};

static void on_ended(struct core_channels *k, uint32_t place, enum err status, struct bytes body)
{
    channels_ended(((struct client_channels *)k)->machine, place, status, body);
}

static bool on_pushed(struct core_channels *k, struct bytes body)
{
    return channels_pushed(((struct client_channels *)k)->machine, body);
}

static bool call(void *arg, uint32_t place, struct bytes request)
{
    const struct client_channels *k = arg;

    k->client->unsent++;
    return core_channels_call(k->client->core, k->now_ns, place, request);
}

static void cancel(void *arg, uint32_t place)
{
    core_channels_cancel(((struct client_channels *)arg)->client->core, place);
}

static void acknowledge(void *arg)
{
    const struct client_channels *k = arg;

    k->client->unsent++;
    core_channels_acknowledge(k->client->core);
}

bool client_has_channels(const struct avo_client *c)
{
    return c->core != NULL;
}

struct client_channels *client_channels_open(struct avo_client *c, uint64_t gateway)
{
    struct client_channels *k = calloc(1, sizeof(*k));
    const struct channels_port port = {k, call, cancel, acknowledge};
    uint64_t seed;

    entropy_fill(&seed, sizeof(seed));
    if (k == NULL || (k->machine = channels_new(c->heap, &port, gateway, seed)) == NULL) {
        free(k);
        return NULL;
    }
    k->client = c;
    k->core.ended = on_ended;
    k->core.pushed = on_pushed;
    core_channels_attach(c->core, &k->core);
    return k;
}

void client_channels_close(struct client_channels *k)
{
    if (k != NULL) {
        channels_free(k->machine);
        core_channels_attach(k->client->core, NULL);
        free(k);
    }
}

struct channels *client_channels_machine(const struct client_channels *k)
{
    return k->machine;
}

void client_channels_update(struct client_channels *k, uint64_t now_ns)
{
    const struct avo_client *c = k->client;
    struct channels_view view = {.voters = core_voters(c->core, 0),
                                 .able = core_channels_able(c->core),
                                 .silent = core_channels_silent(c->core)};

    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        view.nodes[place] = c->profile.members[place].node;
    }
    k->now_ns = now_ns;
    channels_update(k->machine, now_ns, &view);
}
