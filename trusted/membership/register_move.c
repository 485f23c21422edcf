// SPDX-License-Identifier: Apache-2.0
/* Nodes that move to an address at which another member was (CAS-63). No configuration may have two
 * members at one address and port (CFG-4), so the other member gets the address that was left. */
#include "common/check.h"
#include "trusted/membership/register_internal.h"

static bool is_at(const struct cluster_member *m, const struct cluster_member *other)
{
    return strcmp(m->address, other->address) == 0 && m->control_port == other->control_port &&
           m->data_port == other->data_port;
}

/* Whether another member than `node` has one of these ports. */
static bool is_taken(const struct cluster *c, const struct cluster_member *at, uint32_t node)
{
    const uint32_t ports = cluster_first_shards(c);

    for (const struct cluster_member *m = c->members; m < c->members + c->members_n; m++) {
        if (m->node != node && strcmp(m->address, at->address) == 0 &&
            (m->control_port == at->control_port ||
             (m->data_port < at->data_port + ports && at->data_port < m->data_port + ports))) {
            return true;
        }
    }
    return false;
}

static bool is_wished_at(const struct register_wish *w, const struct cluster_member *at)
{
    const struct cluster_member m = register_member(w, 0);

    return is_at(&m, at);
}

static bool is_member(const struct config_register *r, uint32_t node)
{
    bool is = false;

    for (uint32_t i = 0; i < r->current.members_n; i++) {
        is |= r->current.members[i].node == node;
    }
    return is;
}

uint32_t register_wished_at(const struct config_register *r, const struct register_wish *w)
{
    const struct cluster_member at = register_member(w, 0);

    for (uint32_t i = 0; is_member(r, w->node) && i < r->wishes_n; i++) {
        if (r->wishes[i].node != w->node && is_wished_at(&r->wishes[i], &at) &&
            is_member(r, r->wishes[i].node)) {
            return r->wishes[i].node;
        }
    }
    return 0;
}

void register_wish_exchange(struct config_register *r, uint32_t node, uint32_t other)
{
    uint32_t a = register_wish_of(r, node), b = register_wish_of(r, other);
    struct register_wish was;

    CHECK(a < CLUSTER_MAX && b < CLUSTER_MAX);
    was = r->wishes[a];
    r->wishes[a] = r->wishes[b];
    r->wishes[b] = was;
    r->wishes[a].node = node;
    r->wishes[b].node = other;
    r->version++;
}

bool register_gives_way(const struct config_register *r, const struct cluster_member *m,
                        const struct register_wish *w)
{
    return is_member(r, w->node) && is_wished_at(w, m);
}

void register_separate(struct config_register *r)
{
    for (uint32_t i = 0; i < r->next.members_n; i++) {
        struct cluster_member *m = &r->next.members[i];
        const struct register_wish *w = register_wish_find(r, m->node);
        const struct cluster_member *left = r->current.members;

        if ((w != NULL && is_wished_at(w, m)) || !is_taken(&r->next, m, m->node)) {
            continue;
        }
        /* The member that came here has left an address, or displaced one that has. */
        while (left < r->current.members + r->current.members_n && is_taken(&r->next, left, 0)) {
            left++;
        }
        CHECK(left < r->current.members + r->current.members_n);
        memcpy(m->address, left->address, sizeof(m->address));
        m->control_port = left->control_port;
        m->data_port = left->data_port;
    }
}
