// SPDX-License-Identifier: Apache-2.0
#include "client/quorum.h"

#include "client/client.h"
#include "client/core/core_reach.h"
#include "os/clock.h"

static bool is_majority(uint32_t voters, uint32_t places)
{
    return 2 * __builtin_popcount(voters & places) > __builtin_popcount(voters);
}

struct quorum_view client_quorum_view(const struct avo_client *c)
{
    const bool has_map = c->core != NULL && c->map_epoch != 0;
    const uint32_t groups_n = has_map ? core_groups(c->core) : 1;
    const uint32_t up = has_map ? core_places_up(c->core) : 0;
    const bool has_disks = has_map && core_has_seen_disks(c->core);
    struct quorum_view view = {.reaches_no_node = up == 0};
    uint32_t members = 0, closed = 0;

    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        members |= (uint32_t)(c->profile.members[place].node != 0) << place;
        closed |= (uint32_t)c->links[place].is_port_closed << place;
    }
    for (uint32_t group = 0; group < groups_n; group++) {
        const uint32_t voters = has_map ? core_voters(c->core, group) : members;
        const uint64_t bit = UINT64_C(1) << group;

        view.groups |= bit;
        if (is_majority(voters, up)) {
            continue;
        }
        view.unreached |= bit;
        if (!has_map || !core_has_serving_voter(c->core, group, up)) {
            view.silent |= bit;
            view.ended |= has_disks || is_majority(voters, ~closed) ? 0 : bit;
        }
    }
    return view;
}

void client_probe_groups(struct avo_client *c, uint64_t groups)
{
    if (c->core != NULL) {
        core_probe_groups(c->core, clock_now_ns(), groups);
        client_transmit(c, clock_now_ns());
    }
}

void client_expire_groups(struct avo_client *c, uint64_t groups)
{
    if (c->core != NULL) {
        core_expire_groups(c->core, clock_now_ns(), groups);
    }
}

void client_set_timeout(struct avo_client *c, uint32_t timeout_ms)
{
    c->options.timeout_ms = timeout_ms;
}
