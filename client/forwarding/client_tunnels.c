// SPDX-License-Identifier: Apache-2.0
#include "client/forwarding/client_tunnels.h"

#include "client/client.h"
#include "client/core/core_tunnels.h"

#include <stdlib.h>

struct client_tunnels {
    struct avo_client *client;
    struct core_tunnels core;
};

bool client_has_tunnels(const struct avo_client *c)
{
    return c->core != NULL;
}

struct client_tunnels *client_tunnels_open(struct avo_client *c,
                                           const struct client_tunnels_hooks *hooks)
{
    struct client_tunnels *k = calloc(1, sizeof(*k));

    if (k != NULL) {
        k->client = c;
        k->core.ended = hooks->ended;
        k->core.pushed = hooks->pushed;
        k->core.arg = hooks->arg;
        core_tunnels_attach(c->core, &k->core);
    }
    return k;
}

void client_tunnels_close(struct client_tunnels *k)
{
    if (k != NULL) {
        core_tunnels_attach(k->client->core, NULL);
        free(k);
    }
}

uint32_t client_tunnels_view(const struct client_tunnels *k, uint32_t *ret_near,
                             uint32_t ret_nodes[static CLUSTER_MAX])
{
    const struct profile *p = &k->client->profile;

    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        ret_nodes[place] = place < p->members_n ? p->members[place].node : 0;
    }
    return core_tunnels_able(k->client->core, ret_near);
}

enum err client_tunnels_call(struct client_tunnels *k, uint64_t now_ns, uint32_t place,
                             struct bytes request, void *call)
{
    TRY(core_tunnels_call(k->client->core, now_ns, place, request, call));
    k->client->unsent++;
    return OK;
}

void client_tunnels_cancel(struct client_tunnels *k, const void *call)
{
    core_tunnels_cancel(k->client->core, call);
}
