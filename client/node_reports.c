// SPDX-License-Identifier: Apache-2.0
/* The dates and reports of nodes, for programs that do not wait for them. */
#include "client/client.h"
#include "client/embed.h"
#include "client/tenant.h"
#include "os/clock.h"

uint32_t client_node_at(const struct avo_client *c, size_t place)
{
    return c->profile.members[place].node;
}

void client_want_hot_keys(struct avo_client *c, size_t place, bool wants)
{
    c->links[place].wants_hot_keys = wants;
}

void client_ask_dates(struct avo_client *c, uint64_t clock_error_ms)
{
    c->env.wants_dates = true;
    c->env.clock_error_ms = clock_error_ms;
    for (size_t place = 0; place < c->profile.members_n; place++) {
        link_ask_date(&c->links[place], &c->env);
    }
}

void client_tell_acl_version(struct avo_client *c)
{
    for (size_t place = 0; place < c->profile.members_n; place++) {
        link_tell_acl_version(&c->links[place], &c->env, clock_now_ns());
    }
}

void client_node_dates(const struct avo_client *c, struct client_node_date *dates,
                       struct client_node_dates *ret)
{
    enum { NS_PER_MS = 1000000, ROUNDING_MS = 2 };

    *ret = (struct client_node_dates){.nodes_n = c->profile.members_n};
    for (const struct link *l = c->links; l < c->links + c->profile.members_n; l++) {
        const int64_t date_ms = (int64_t)l->date.date_ms;

        if (l->date.heard_ns != 0) {
            dates[ret->dates_n].least_ms =
                date_ms - (int64_t)(l->date.heard_ns / NS_PER_MS) - ROUNDING_MS;
            dates[ret->dates_n++].most_ms =
                date_ms - (int64_t)(l->date.asked_ns / NS_PER_MS) + ROUNDING_MS;
            ret->pending_n += l->state == LINK_STANDING && l->date_asked_ns > l->date.heard_ns;
        } else if (l->state != LINK_RESTING) {
            ret->pending_n++;
        }
    }
}

uint32_t client_ask_reports(struct avo_client *c)
{
    const uint64_t now_ns = clock_now_ns();
    uint32_t asked = 0;

    for (size_t place = 0; place < c->profile.members_n; place++) {
        struct link *l = &c->links[place];

        if (l->state == LINK_STANDING &&
            (l->wants_report || link_ask_report(l, &c->env, now_ns) == OK)) {
            asked |= UINT32_C(1) << place;
        }
    }
    return asked;
}

const char *client_take_report(struct avo_client *c, size_t place, size_t *ret_n)
{
    return place < c->profile.members_n ? link_report(&c->links[place], ret_n) : NULL;
}
