// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_claimants.h"

#include "trusted/cas/cas_internal.h"

enum {
    GONE_S = 12,   /* A supervisor asks at least every 5 s. */
    OVERLAP_S = 3, /* The last request of a process may arrive after its end. */
    NAMED_S = 15,  /* After a reboot, the other members take some seconds to miss the node. */
};

static bool is_present(const struct cas *c, const struct cas_claimant *who)
{
    return who->last_s != 0 && c->clock.steady_s <= who->last_s + GONE_S;
}

static bool is_same(const struct cas_claimant *a, const struct cas_claimant *b)
{
    return a->run == b->run && a->runs == b->runs && strcmp(a->address, b->address) == 0;
}

/* Several claimants are examined one after the other. */
uint64_t cas_claimants_wait(struct cas *c, uint32_t node, const struct cas_claimant *who)
{
    struct cas_claimants *k = cas_troubles_claimants(c, node);

    if (k == NULL) {
        return 0;
    }
    if (!is_present(c, &k->waiting)) {
        k->waiting = *who;
        k->waiting.first_s = c->clock.steady_s;
    }
    if (!is_same(&k->waiting, who)) {
        return 0;
    }
    k->waiting.last_s = c->clock.steady_s;
    return k->waiting.last_s - k->waiting.first_s;
}

bool cas_claimants_is_copy(struct cas *c, uint32_t node, const struct cas_claimant *who)
{
    const struct cluster_member *m = cas_find_member(&c->cluster, node);
    const struct cas_claim *claim = m == NULL ? NULL : cas_find_claim(c, m->incarnation);
    const struct cas_claimants *k = cas_troubles_claimants(c, node);

    if (k == NULL || claim == NULL || !is_same(&k->waiting, who)) {
        return false;
    }
    /* The replica that is heard may be the claimant's own. Then only a second supervisor counts. */
    return (who->runs ? k->holder_s : claim->seen_s) > k->waiting.first_s + OVERLAP_S;
}

static void stop_waiting(struct cas_claimants *k, const struct cas_claimant *who)
{
    if (k->waiting.run == who->run && (who->run != 0 || is_same(&k->waiting, who))) {
        k->waiting = (struct cas_claimant){0};
    }
}

void cas_claimants_note_copy(struct cas *c, uint32_t node, const struct cas_claimant *who)
{
    struct cas_claimants *k = cas_troubles_claimants(c, node);

    if (k != NULL) {
        stop_waiting(k, who);
        k->copy = *who;
        k->copy.last_s = c->clock.steady_s;
    }
}

void cas_claimants_admit(struct cas *c, uint32_t node, const struct cas_claimant *who)
{
    struct cas_claimants *k = cas_troubles_claimants(c, node);

    if (k != NULL) {
        stop_waiting(k, who);
        k->holder_s = who->runs ? c->clock.steady_s : k->holder_s;
    }
}

void cas_claimants_note_seat(struct cas *c, int place)
{
    struct cas_claimant *who = &c->seat_claimant[place];

    if (!is_present(c, who)) {
        who->first_s = c->clock.steady_s;
    }
    who->last_s = c->clock.steady_s;
}

static void add(json_t *list, uint32_t node, const struct cas_claimant *who, bool is_copy)
{
    (void)json_array_append_new(list, json_pack("{s:I,s:s,s:b}", "node", (json_int_t)node,
                                                "address", who->address, "copy", is_copy));
}

static void add_unplaced(json_t *list, uint32_t node, const char *cas)
{
    (void)json_array_append_new(
        list, json_pack("{s:I,s:s,s:b}", "node", (json_int_t)node, "cas", cas, "copy", true));
}

/* Members of the CAS and nodes without a key do not enroll. */
static void add_others(const struct cas *c, json_t *list)
{
    for (size_t i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_claimant *who = &c->seat_claimant[i];

        if (is_present(c, who) && who->last_s > who->first_s + OVERLAP_S) {
            add_unplaced(list, 0, c->seats.at[i].address);
        }
    }
    for (size_t i = 0; i < CAS_SUPERVISORS_MAX; i++) {
        const struct cas_supervisor *s = &c->programs.supervisor[i];

        if (c->clock.steady_s < s->doubled_until_s && cas_fleet_find(&c->fleet, s->node) == NULL) {
            add_unplaced(list, s->node, s->address);
        }
    }
}

void cas_claimants_describe(struct cas *c, json_t *to)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const uint32_t node = c->cluster.members[i].node;
        const struct cas_claimants *k = cas_troubles_claimants(c, node);

        if (k != NULL && is_present(c, &k->copy)) {
            add(list, node, &k->copy, true);
        } else if (k != NULL && is_present(c, &k->waiting) &&
                   k->waiting.last_s >= k->waiting.first_s + NAMED_S) {
            add(list, node, &k->waiting, false);
        }
    }
    add_others(c, list);
    if (json_array_size(list) != 0) {
        (void)json_object_set(to, "claimants", list);
    }
    json_decref(list);
}
